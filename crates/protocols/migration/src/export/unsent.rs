//! The writes that wait for the target. Those that wait long may be compressed, as for a replica.
//!
//! They leave in pieces of whole commands, because the job's own messages may come between two pieces.

use replication::Backlog;
use std::collections::VecDeque;

/// The bytes of a piece, about.
const PIECE: u64 = 1 << 20;

#[derive(Debug)]
pub(super) struct Unsent {
    bytes: Backlog,
    /// The offset of the first byte that has not left.
    from: u64,
    /// The offsets at which full pieces end.
    ends: VecDeque<u64>,
}

impl Unsent {
    pub fn new() -> Unsent {
        Unsent { bytes: Backlog::new(0, PIECE), from: 0, ends: VecDeque::new() }
    }

    fn end(&self) -> u64 {
        self.bytes.first() + self.bytes.len()
    }

    /// Returns the bytes that have yet to leave.
    pub fn len(&self) -> u64 {
        self.end() - self.from
    }

    /// Returns the memory that they take.
    pub fn memory(&self) -> u64 {
        self.len() - self.bytes.saved_from(self.from)
    }

    /// Adds whole commands. If more than `uncompressed` bytes wait, some of the others are compressed.
    pub fn push(&mut self, commands: &[u8], uncompressed: Option<u64>) {
        self.bytes.append(commands);
        if self.end() - self.ends.back().unwrap_or(&self.from) >= PIECE {
            self.ends.push_back(self.end());
        }
        if let Some(last) = uncompressed.filter(|&last| self.len() > last) {
            self.bytes.compress_some(last);
        }
    }

    /// Returns the next piece, which is empty if nothing waits.
    pub fn take(&mut self) -> Vec<u8> {
        let until = self.ends.pop_front().unwrap_or(self.end());
        let mut piece = Vec::with_capacity((until - self.from) as usize);
        while self.from < until {
            let bytes = self.bytes.read(self.from);
            let bytes = &bytes[..bytes.len().min((until - self.from) as usize)];
            piece.extend_from_slice(bytes);
            self.from += bytes.len() as u64;
        }
        self.bytes.trim(self.from);
        piece
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_that_wait_long_take_less_memory_and_leave_as_whole_commands() {
        let command = |number: usize| format!("SET session:{number} {}\n", "abc".repeat(number % 700));
        for uncompressed in [None, Some(PIECE)] {
            let (mut unsent, mut sent) = (Unsent::new(), Vec::new());
            (0..10_000).for_each(|number| unsent.push(command(number).as_bytes(), uncompressed));
            assert_eq!(unsent.memory() < unsent.len() / 4, uncompressed.is_some());
            while unsent.len() > 0 {
                let piece = unsent.take();
                assert!(piece.ends_with(b"\n") && piece.len() < 2 * PIECE as usize);
                sent.extend(piece);
            }
            assert!(sent == (0..10_000).map(command).collect::<String>().as_bytes());
            assert_eq!((unsent.take(), unsent.memory()), (Vec::new(), 0));
        }
    }
}
