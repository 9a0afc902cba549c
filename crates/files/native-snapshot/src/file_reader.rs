//! Reading the frames of a file. The contents of entries are for the cores.

use crate::frame::{Frame, Split};
use crate::v1::{ArchivedContents, ArchivedEnd};
use crate::{Corrupt, Facts, MAGIC, START, VERSION, WITH_EXTENSIONS};

/// A piece of a file.
pub enum Piece<'a> {
    /// What the file tells about itself. This comes first.
    Facts(Facts),
    /// A frame with entries, for the cores that hold its slots.
    Frame(Frame<'a>),
    /// The end of the file. All frames and keys are there.
    End,
}

/// Divides a file into frames.
#[derive(Default)]
pub struct FileReader {
    bytes: Vec<u8>,
    /// How many of the `bytes` are read.
    at: usize,
    frames: u64,
    keys: u64,
    is_begun: bool,
    is_at_end: bool,
}

impl FileReader {
    /// Returns a reader at the beginning of a file.
    pub fn new() -> FileReader {
        FileReader::default()
    }

    /// Adds more bytes of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.bytes.drain(..self.at);
        self.at = 0;
        self.bytes.extend_from_slice(bytes);
    }

    /// Returns how many bytes were fed and not read.
    pub fn unread(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// Returns the next piece, or `None` if more bytes are needed or the file is at its end. A file without a
    /// [`Piece::End`] is not complete. After an error the reader must not be used again.
    pub fn next_piece(&mut self) -> Result<Option<Piece<'_>>, Corrupt> {
        if !self.is_begun && !self.begin()? || self.is_at_end {
            return Ok(None);
        }
        let Split::Whole(frame, _) = Frame::split(&self.bytes[self.at..])? else { return Ok(None) };
        self.at += frame.bytes().len();
        // Only the first frame has facts.
        if (frame.contents() == ArchivedContents::Facts) != (self.frames == 0) {
            return Err(Corrupt::Frame);
        }
        if frame.contents() == ArchivedContents::End {
            let end = frame.open::<ArchivedEnd>(ArchivedContents::End)?;
            if (end.frames.to_native(), end.keys.to_native()) != (self.frames, self.keys) {
                return Err(Corrupt::Missing);
            }
            self.is_at_end = true;
            return Ok(Some(Piece::End));
        }
        // No core would get the frame.
        if frame.contents() == ArchivedContents::Entries && frame.slots().next().is_none() {
            return Err(Corrupt::Frame);
        }
        self.frames += 1;
        self.keys += u64::from(frame.keys());
        Ok(Some(match frame.contents() {
            ArchivedContents::Facts => Piece::Facts(Facts::read(&frame)?),
            _ => Piece::Frame(frame),
        }))
    }

    /// Reads the magic and the version. Returns whether they are there.
    fn begin(&mut self) -> Result<bool, Corrupt> {
        let known = self.bytes.len().min(MAGIC.len());
        if self.bytes[..known] != MAGIC[..known] {
            return Err(Corrupt::Magic);
        }
        let Some(version) = self.bytes.get(MAGIC.len()..START) else { return Ok(false) };
        let version = u32::from_le_bytes(version.try_into().expect("it has four bytes"));
        if !(VERSION..=WITH_EXTENSIONS).contains(&version) {
            return Err(Corrupt::Version(version));
        }
        (self.at, self.is_begun) = (START, true);
        Ok(true)
    }
}
