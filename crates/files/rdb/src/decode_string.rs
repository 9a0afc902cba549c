//! Reading a long string in pieces.
//!
//! Only a string can be one huge element. Its bytes go directly into the buffer that the keyspace will keep. If the
//! string is compressed, it is decompressed one run at a time.
//!
//! 1. The announced length may be false. Above [`RESERVED_AT_ONCE`], memory for the whole string is reserved only when
//!    that many bytes have come.

use crate::Corrupt;
use crate::lzf;
use crate::read::{Reader, StringForm};

/// Strings longer than this are read in pieces.
const LONG: usize = 64 << 10;
/// The longest string for which memory is reserved at once.
const RESERVED_AT_ONCE: usize = 1 << 20;
/// How many bytes are read at a time.
const PIECE: usize = 32 << 10;
/// How many compressed bytes are read at a time. They may give 88 times as many.
const COMPRESSED_PIECE: usize = 2 << 10;

/// The state of reading a long string.
pub(crate) struct LongString {
    text: Vec<u8>,
    /// The length of the whole string.
    length: usize,
    /// How many bytes of the input are not read yet.
    left: usize,
    is_compressed: bool,
}

impl LongString {
    /// Reads the prefix of a string. If the string is not long, returns `None` and reads nothing.
    pub(crate) fn start(input: &mut Reader<'_>) -> Result<Option<LongString>, Corrupt> {
        let at = input.position();
        let (left, length, is_compressed) = match input.string_form()? {
            StringForm::Uncompressed(length) => (length, length, false),
            StringForm::Compressed(left, length) => (left, length, true),
            StringForm::Integer(_) => (0, 0, false),
        };
        if length <= LONG {
            input.set_position(at);
            return Ok(None);
        }
        if is_compressed && !lzf::is_possible(left, length) {
            return Err(Corrupt::Lzf);
        }
        Ok(Some(LongString { text: Vec::new(), length, left, is_compressed }))
    }

    /// Reads a piece. Returns the string if that was the last.
    pub(crate) fn advance(&mut self, input: &mut Reader<'_>) -> Result<Option<Vec<u8>>, Corrupt> {
        self.read(input)?;
        if self.left > 0 {
            return Ok(None);
        }
        if self.text.len() != self.length {
            return Err(Corrupt::Lzf);
        }
        Ok(Some(std::mem::take(&mut self.text)))
    }

    fn read(&mut self, input: &mut Reader<'_>) -> Result<(), Corrupt> {
        let start = input.position();
        let at_once = if self.is_compressed { COMPRESSED_PIECE } else { PIECE };
        let piece = input.take(self.left.min(at_once).min(input.remaining().max(1)))?;
        self.make_room()?;
        if !self.is_compressed {
            self.text.extend_from_slice(piece);
            self.left -= piece.len();
            return Ok(());
        }
        let before = self.text.len();
        let rest = lzf::expand(piece, 0, self.length, &mut self.text).ok_or(Corrupt::Lzf)?;
        let read = piece.len() - rest.len();
        input.set_position(start + read);
        input.note_expanded(self.text.len() - before);
        self.left -= read;
        match read {
            // The last run is not complete.
            0 if piece.len() == self.left => Err(Corrupt::Lzf),
            0 => Err(input.truncated(1)),
            _ => Ok(()),
        }
    }

    /// Reserves memory for the whole string, if its length can be believed by now.
    fn make_room(&mut self) -> Result<(), Corrupt> {
        let may_reserve = self.length <= RESERVED_AT_ONCE || self.text.len() >= RESERVED_AT_ONCE;
        if may_reserve && self.text.capacity() < self.length {
            let more = self.length - self.text.len();
            self.text.try_reserve_exact(more).map_err(|_| Corrupt::TooLong(self.length as u64))?;
        }
        Ok(())
    }
}
