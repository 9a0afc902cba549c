//! Finds the end of the RDB file with which an append-only file may begin.
//!
//! The reader of RDB files says in which piece the file ends, and not where in it. So a second reader follows one piece
//! behind, and gets the last piece byte by byte.

use rdb::Corrupt;
use rdb::file::{FileReader, Piece};

/// How RDB files begin.
const MAGICS: [&[u8]; 2] = [b"REDIS", b"VALKEY"];
/// The longest string that a node loads. The writer may have had any `proto-max-bulk-len`.
const LONGEST_STRING: usize = u32::MAX as usize;
/// Bytes that the readers get at once. The last ones are read byte by byte, which takes a millisecond.
const PIECE: usize = 16 << 10;

/// Returns whether a file begins with an RDB file, or `None` if that takes more bytes.
pub(crate) fn is_rdb(start: &[u8]) -> Option<bool> {
    if MAGICS.iter().any(|magic| start.starts_with(magic)) {
        return Some(true);
    }
    (!MAGICS.iter().any(|magic| magic.starts_with(start))).then_some(false)
}

/// Follows an RDB file to its end.
pub(crate) struct Preamble {
    ahead: FileReader,
    behind: FileReader,
}

impl Preamble {
    pub fn new() -> Preamble {
        Preamble { ahead: FileReader::new(LONGEST_STRING), behind: FileReader::new(LONGEST_STRING) }
    }

    /// Reads the next bytes. Returns how many of them belong to the RDB file, and whether it has ended.
    pub fn feed(&mut self, bytes: &[u8]) -> Result<(usize, bool), Corrupt> {
        let mut taken = 0;
        for piece in bytes.chunks(PIECE) {
            if ends_in(&mut self.ahead, piece)? {
                for byte in piece {
                    taken += 1;
                    if ends_in(&mut self.behind, std::slice::from_ref(byte))? {
                        break;
                    }
                }
                return Ok((taken, true));
            }
            ends_in(&mut self.behind, piece)?;
            taken += piece.len();
        }
        Ok((taken, false))
    }
}

fn ends_in(reader: &mut FileReader, piece: &[u8]) -> Result<bool, Corrupt> {
    reader.feed(piece);
    while let Some(piece) = reader.next_piece()? {
        if piece == Piece::End {
            return Ok(true);
        }
    }
    Ok(false)
}
