//! Writing the beginning and the end of a file.

use crate::frame::{self, Frame, Split};
use crate::{Corrupt, Facts, MAGIC, VERSION, WITH_EXTENSIONS, WITH_PRODUCERS, v1};
use rdb::Newer;

/// Writes the bytes before and after the parts, and counts what is in the parts.
#[derive(Default)]
pub struct FileWriter {
    /// The version with which the file is begun.
    version: u32,
    frames: u64,
    keys: u64,
}

impl FileWriter {
    /// Returns a writer for a new file.
    pub fn new() -> FileWriter {
        FileWriter::default()
    }

    /// Appends the bytes before the first part.
    pub fn begin(&mut self, facts: &Facts, into: &mut Vec<u8>) {
        into.extend_from_slice(MAGIC);
        self.version = if facts.indexes.is_empty() { VERSION } else { WITH_EXTENSIONS };
        into.extend_from_slice(&self.version.to_le_bytes());
        facts.write(into);
        self.frames = 1;
    }

    /// Returns the bytes that have to replace the first ones of a file with such values, if it needs a newer version for them.
    pub fn start_for(&self, newer: Newer) -> Option<Vec<u8>> {
        let version = match newer {
            Newer { extensions: 1.., .. } => WITH_EXTENSIONS,
            Newer { with_producers: 1.., .. } => WITH_PRODUCERS,
            _ => return None,
        };
        (version > self.version).then(|| [&MAGIC[..], &version.to_le_bytes()].concat())
    }

    /// Counts the frames and keys of a part, which the caller writes to the file unchanged. The time does not depend on
    /// the length of the frames. Fails if the part does not consist of whole frames.
    pub fn part(&mut self, mut bytes: &[u8]) -> Result<(), Corrupt> {
        while !bytes.is_empty() {
            let Split::Whole(frame, rest) = Frame::split(bytes)? else { return Err(Corrupt::Truncated) };
            self.frames += 1;
            self.keys += u64::from(frame.keys());
            bytes = rest;
        }
        Ok(())
    }

    /// Appends the bytes after the last part.
    pub fn end(self, into: &mut Vec<u8>) {
        let end = v1::End { frames: self.frames, keys: self.keys };
        frame::write(v1::Contents::End, &[], 0, &end, into);
    }
}
