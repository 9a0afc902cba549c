//! The backlog: the last bytes of the stream. All replicas are sent bytes from the same copy.
//!
//! ```text
//!     first                                                        end
//!     [ block ][ block ][ block ][ block ][ block, being filled ...
//!          ^ a slow replica        ^ others: each feeder knows only the offset that it sends next
//! ```
//!
//! 1. At least the last `size` bytes are kept, or all if there have been fewer.
//! 2. Only whole blocks are dropped, and none that a replica still needs. The output buffer limits deal with replicas
//!    that are too slow, not the backlog.

use std::collections::VecDeque;

/// A block has a sixteenth of the backlog's size, within these limits.
const SMALLEST_BLOCK: u64 = 16 << 10;
const LARGEST_BLOCK: u64 = 1 << 20;

#[derive(Debug)]
struct Block {
    /// The offset of the first byte.
    start: u64,
    /// The bytes. There are never more than the capacity with which the block was made.
    bytes: Vec<u8>,
}

/// The last bytes of the stream; see the top of this file.
#[derive(Debug)]
pub struct Backlog {
    size: u64,
    /// The offset of the first byte that is kept; if there is none yet, that of the next byte.
    first: u64,
    len: u64,
    blocks: VecDeque<Block>,
    /// The first offset from which a reader gets only whole changes.
    whole_from: u64,
}

impl Backlog {
    /// Returns an empty backlog, whose first byte will have this offset.
    pub fn new(first: u64, size: u64) -> Backlog {
        Backlog { size, first, len: 0, blocks: VecDeque::new(), whole_from: first }
    }

    /// Notes that the bytes so far end within a change.
    pub fn mark_torn(&mut self) {
        self.whole_from = self.first + self.len;
    }

    /// Returns whether a reader that begins at this offset would see a part of a change.
    pub fn is_torn_from(&self, from: u64) -> bool {
        from < self.whole_from
    }

    /// Returns the offset of the first byte; if there is none yet, that of the next byte.
    pub fn first(&self) -> u64 {
        self.first
    }

    /// Returns how many bytes are kept.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Returns whether no byte is kept.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns how many bytes are always kept.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the bytes from this offset on, as far as they lie in one piece. At the end of the stream there are none.
    ///
    /// # Panics
    /// If the offset is before the first byte. `trim` keeps the bytes that a replica still needs.
    pub fn read(&self, from: u64) -> &[u8] {
        assert!(from >= self.first, "bytes that are needed are kept");
        let behind = self.blocks.partition_point(|block| block.start <= from);
        match behind.checked_sub(1).map(|at| &self.blocks[at]) {
            Some(block) => block.bytes.get((from - block.start) as usize..).unwrap_or_default(),
            None => &[],
        }
    }

    pub(crate) fn append(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let room = self.blocks.back().map_or(0, |block| block.bytes.capacity() - block.bytes.len());
            if room == 0 {
                let capacity = (self.size / 16).clamp(SMALLEST_BLOCK, LARGEST_BLOCK) as usize;
                let start = self.first + self.len;
                self.blocks.push_back(Block { start, bytes: Vec::with_capacity(capacity) });
                continue;
            }
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            let block = self.blocks.back_mut().expect("one with room");
            block.bytes.extend_from_slice(now);
            self.len += now.len() as u64;
            bytes = later;
        }
    }

    pub(crate) fn trim(&mut self, needed: u64) {
        while let Some(block) = self.blocks.front() {
            let bytes = block.bytes.len() as u64;
            if self.len - bytes < self.size || block.start + bytes > needed {
                return;
            }
            self.first += bytes;
            self.len -= bytes;
            self.blocks.pop_front();
        }
    }

    pub(crate) fn resize(&mut self, size: u64) {
        self.size = size;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn it_begins_where_it_is_told() {
        let mut backlog = Backlog::new(101, 1 << 20);
        assert_eq!((backlog.first(), backlog.len(), backlog.read(101)), (101, 0, &[][..]));
        backlog.append(b"abc");
        assert_eq!((backlog.first(), backlog.read(102), backlog.read(104)), (101, &b"bc"[..], &[][..]));
    }

    #[test]
    fn what_is_needed_stays_beyond_the_size() {
        let mut backlog = Backlog::new(1, 1);
        backlog.append(&[7; 100_000]);
        backlog.trim(20_000);
        assert_eq!(backlog.first(), 1 + SMALLEST_BLOCK);
        assert!(!backlog.read(20_000).is_empty());
        backlog.trim(u64::MAX);
        assert!(backlog.len() <= SMALLEST_BLOCK && !backlog.is_empty());
    }

    proptest! {
        /// After any appending, trimming and resizing, each byte that is kept is the one that was written there, and
        /// the last ones are kept.
        #[test]
        fn it_holds_the_end_of_the_stream(
            steps in prop::collection::vec((0_usize..40_000, 0_u64..200_000, 1_u64..100_000), 1..40),
            first in 1_u64..1_000_000,
        ) {
            let mut stream = Vec::new();
            let mut backlog = Backlog::new(first, 50_000);
            for (bytes, behind, size) in steps {
                let more: Vec<u8> = (0..bytes).map(|at| ((stream.len() + at) / 7) as u8).collect();
                backlog.append(&more);
                stream.extend(more);
                let end = first + stream.len() as u64;
                let needed = end.saturating_sub(behind).max(backlog.first());
                let before = backlog.len();
                backlog.trim(needed);
                prop_assert!(backlog.first() <= needed);
                prop_assert!(backlog.len() >= backlog.size().min(before));
                prop_assert_eq!(backlog.first() + backlog.len(), end);
                let mut read = Vec::new();
                loop {
                    let piece = backlog.read(backlog.first() + read.len() as u64);
                    if piece.is_empty() { break }
                    read.extend_from_slice(piece);
                }
                prop_assert!(stream.ends_with(&read) && read.len() as u64 == backlog.len());
                backlog.resize(size);
            }
        }
    }
}
