//! Reading a file of either format: its first bytes tell which one it is.

use node::{LoadError, LoadFormat, MAX_STRING};
use rdb::file::LeftOut;

/// A piece of a file.
pub(crate) enum Piece<'a> {
    Rdb(rdb::file::Piece<'a>),
    Native(native_snapshot::Piece<'a>),
}

/// Divides a file into pieces.
pub(crate) enum FileReader {
    /// The first bytes, which are too few to tell the format.
    Start {
        start: Vec<u8>,
        /// What to leave out of an RDB file, if anything.
        left_out: Option<LeftOut>,
    },
    Rdb(Box<rdb::file::FileReader>),
    Native(native_snapshot::FileReader),
}

impl FileReader {
    /// Returns a reader that leaves out of an RDB file what an [`Inspector`](rdb::file::Inspector) has left out, if it did.
    pub fn new(left_out: Option<LeftOut>) -> FileReader {
        FileReader::Start { start: Vec::new(), left_out }
    }

    /// Returns the format of the file. Returns `None` if too few bytes have come to tell it.
    pub fn format(&self) -> Option<LoadFormat> {
        match self {
            FileReader::Start { .. } => None,
            FileReader::Rdb(_) => Some(LoadFormat::Rdb),
            FileReader::Native(_) => Some(LoadFormat::Native),
        }
    }

    /// Adds the next bytes.
    pub fn feed(&mut self, bytes: &[u8]) {
        match self {
            FileReader::Start { start, left_out } => {
                start.extend_from_slice(bytes);
                if start.len() < native_snapshot::MAGIC.len() {
                    return;
                }
                let start = std::mem::take(start);
                *self = match start.starts_with(native_snapshot::MAGIC) {
                    true => FileReader::Native(native_snapshot::FileReader::new()),
                    false => {
                        let reader = rdb::file::FileReader::new(MAX_STRING);
                        FileReader::Rdb(Box::new(match left_out.take() {
                            Some(left_out) => reader.leave_out(left_out),
                            None => reader,
                        }))
                    }
                };
                self.feed(&start);
            }
            FileReader::Rdb(reader) => reader.feed(bytes),
            FileReader::Native(reader) => reader.feed(bytes),
        }
    }

    /// Returns how many bytes were fed and not read.
    pub fn unread(&self) -> usize {
        match self {
            FileReader::Start { start, .. } => start.len(),
            FileReader::Rdb(reader) => reader.unread(),
            FileReader::Native(reader) => reader.unread(),
        }
    }

    /// Returns the next piece, or `None` if more bytes are needed or the file has ended.
    pub fn next_piece(&mut self) -> Result<Option<Piece<'_>>, LoadError> {
        Ok(match self {
            FileReader::Start { .. } => None,
            FileReader::Rdb(reader) => reader.next_piece()?.map(Piece::Rdb),
            FileReader::Native(reader) => reader.next_piece()?.map(Piece::Native),
        })
    }
}
