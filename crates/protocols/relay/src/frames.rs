//! What a primary sends on a link that it has accepted: frames of a kind (one byte), a length (eight, little-endian) and bytes.
//!
//! ```text
//!     Replies ("+OK" to RELAY first) ..    State or Listener    Input ..    End
//! ```

/// The bytes of a header.
pub const HEADER: usize = 9;

/// What a frame has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    /// Bytes for the client.
    Replies = b'R',
    /// The client's session. No replies follow, and the relay has to close its sending side.
    State = b'S',
    /// The same for a client that subscribes to something.
    Listener = b'L',
    /// Bytes of the client that have not run.
    Input = b'I',
    /// No bytes: all input has come back.
    End = b'E',
}

/// Returns the header of a frame with so many bytes.
pub fn header(kind: Kind, length: usize) -> [u8; HEADER] {
    let mut header = [kind as u8; HEADER];
    header[1..].copy_from_slice(&(length as u64).to_le_bytes());
    header
}

/// Appends a frame.
pub(crate) fn write(into: &mut Vec<u8>, kind: Kind, bytes: &[u8]) {
    into.extend_from_slice(&header(kind, bytes.len()));
    into.extend_from_slice(bytes);
}

/// A header has an unknown kind.
#[derive(Debug, PartialEq, Eq)]
pub struct NoFrame;

/// Reads frames in pieces, as their bytes come.
#[derive(Debug, Default)]
pub struct Reader {
    header: [u8; HEADER],
    filled: usize,
    /// The bytes of the frame that have not come.
    left: u64,
}

impl Reader {
    /// Takes the next piece of a frame from `bytes`. Returns `None` when they are used up. A frame without bytes is one empty piece.
    pub fn next<'a>(&mut self, bytes: &mut &'a [u8]) -> Result<Option<(Kind, &'a [u8])>, NoFrame> {
        if self.left == 0 {
            let (part, rest) = bytes.split_at(bytes.len().min(HEADER - self.filled));
            self.header[self.filled..][..part.len()].copy_from_slice(part);
            (self.filled, *bytes) = ((self.filled + part.len()) % HEADER, rest);
            if part.is_empty() || self.filled != 0 {
                return Ok(None);
            }
            self.left = u64::from_le_bytes(self.header[1..].try_into().expect("eight bytes"));
        }
        let kinds = [Kind::Replies, Kind::State, Kind::Listener, Kind::Input, Kind::End];
        let kind = kinds.into_iter().find(|&kind| kind as u8 == self.header[0]).ok_or(NoFrame)?;
        if self.left > 0 && bytes.is_empty() {
            return Ok(None);
        }
        let (piece, rest) = bytes.split_at(self.left.min(bytes.len() as u64) as usize);
        (self.left, *bytes) = (self.left - piece.len() as u64, rest);
        Ok(Some((kind, piece)))
    }
}
