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
//! 3. A node that compresses its values has more of them, so its replicas take longer to get them all. The blocks that wait
//!    meanwhile are compressed, too.

use compression::{Compressor, Effort, LONGEST};
use std::cell::{OnceCell, RefCell};
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// A block has a sixteenth of the backlog's size, within these limits.
const SMALLEST_BLOCK: u64 = 16 << 10;
const LARGEST_BLOCK: u64 = LONGEST as u64;
/// A call compresses blocks for about so many nanoseconds: more for each byte that has come since the last one, up to a limit.
const COMPRESSING_NS: RangeInclusive<u64> = 500_000..=20_000_000;
const NS_FOR_A_BYTE: u64 = 12;
/// So many compressed blocks that were read last keep their bytes, one for each replica that is behind.
const OPEN_BLOCKS: usize = 8;

#[derive(Debug)]
struct Block {
    /// The offset of the first byte.
    start: u64,
    /// The bytes, unless they are compressed and nobody reads them. There are never more than the capacity with which the block was made.
    bytes: OnceCell<Vec<u8>>,
    /// Their length and their frame, if they are compressed.
    frame: Option<(usize, Box<[u8]>)>,
}

impl Block {
    fn len(&self) -> u64 {
        self.frame.as_ref().map_or_else(|| self.bytes.get().map_or(0, Vec::len), |(len, _)| *len) as u64
    }

    /// Returns how many bytes compression saves.
    fn saved(&self) -> u64 {
        self.frame.as_ref().map_or(0, |(len, frame)| len - frame.len()) as u64
    }

    /// Returns the bytes, if there is room for more.
    fn with_room(&mut self) -> Option<&mut Vec<u8>> {
        self.bytes.get_mut().filter(|bytes| self.frame.is_none() && bytes.len() < bytes.capacity())
    }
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
    /// The offset up to which compression has come, and what it saves.
    compressed_until: u64,
    saved: u64,
    /// The bytes that have come since it has last gone on.
    new: u64,
    /// The first offsets of the compressed blocks that have their bytes, in the order in which they were read.
    open: RefCell<VecDeque<u64>>,
}

impl Backlog {
    /// Returns an empty backlog, whose first byte will have this offset.
    pub fn new(first: u64, size: u64) -> Backlog {
        Backlog {
            size,
            first,
            len: 0,
            blocks: VecDeque::new(),
            whole_from: first,
            compressed_until: first,
            saved: 0,
            new: 0,
            open: RefCell::default(),
        }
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
        let Some(block) = self.index_of(from).map(|at| &self.blocks[at]) else { return &[] };
        let bytes = block.bytes.get_or_init(|| {
            let ((len, frame), mut bytes) = (block.frame.as_ref().expect("a block has one form"), Vec::new());
            compression::decompress(frame, None, *len, &mut bytes);
            self.open.borrow_mut().push_back(block.start);
            bytes
        });
        bytes.get((from - block.start) as usize..).unwrap_or_default()
    }

    /// Returns the index of the last block that begins at or before an offset.
    fn index_of(&self, offset: u64) -> Option<usize> {
        self.blocks.partition_point(|block| block.start <= offset).checked_sub(1)
    }

    /// Returns how many bytes of memory the kept bytes take.
    pub fn memory(&self) -> u64 {
        self.len - self.saved
    }

    /// Returns how many bytes compression saves in the blocks from this offset on.
    pub fn saved_from(&self, from: u64) -> u64 {
        let before = self.blocks.iter().take_while(|block| block.start < from.min(self.compressed_until));
        if from < self.compressed_until { self.saved - before.map(Block::saved).sum::<u64>() } else { 0 }
    }

    /// Adds bytes at the end.
    pub fn append(&mut self, mut bytes: &[u8]) {
        self.new += bytes.len() as u64;
        while !bytes.is_empty() {
            let Some(last) = self.blocks.back_mut().and_then(Block::with_room) else {
                let capacity = (self.size / 16).clamp(SMALLEST_BLOCK, LARGEST_BLOCK) as usize;
                let (start, bytes) = (self.first + self.len, Vec::with_capacity(capacity).into());
                self.blocks.push_back(Block { start, bytes, frame: None });
                continue;
            };
            let (now, later) = bytes.split_at((last.capacity() - last.len()).min(bytes.len()));
            last.extend_from_slice(now);
            self.len += now.len() as u64;
            bytes = later;
        }
    }

    /// Rules 1 and 2: drops what it need not keep, except for the bytes from `needed` on.
    pub fn trim(&mut self, needed: u64) {
        while let Some(block) = self.blocks.front() {
            let bytes = block.len();
            if self.len - bytes < self.size || block.start + bytes > needed {
                break;
            }
            (self.first, self.len, self.saved) =
                (self.first + bytes, self.len - bytes, self.saved - block.saved());
            self.blocks.pop_front();
        }
        while self.open.get_mut().len() > OPEN_BLOCKS {
            if let Some(at) = self.open.get_mut().pop_front().and_then(|start| self.index_of(start)) {
                self.blocks[at].bytes.take();
            }
        }
    }

    /// Rule 3: compresses some of the blocks that lie more than so many bytes before the end.
    pub fn compress_some(&mut self, but_last: u64) {
        let (mut compressor, until) = (Compressor::default(), self.first + self.len.saturating_sub(but_last));
        let owed_ns = std::mem::take(&mut self.new).saturating_mul(NS_FOR_A_BYTE);
        let most_ns = owed_ns.clamp(*COMPRESSING_NS.start(), *COMPRESSING_NS.end());
        while let Some(at) = self.index_of(self.compressed_until.max(self.first)) {
            let block = &mut self.blocks[at];
            let (end, mut frame) = (block.start + block.len(), Vec::new());
            if end >= until || compressor.cost_ns >= most_ns {
                return;
            }
            self.compressed_until = end;
            if block
                .bytes
                .get()
                .is_some_and(|bytes| compressor.compress(bytes, None, Effort::Quick, &mut frame))
            {
                block.frame = block.bytes.take().map(|bytes| (bytes.len(), frame.as_slice().into()));
                self.saved += block.saved();
            }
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

    #[test]
    fn compressed_blocks_take_less_memory_and_few_of_them_keep_their_bytes() {
        let (mut backlog, stream) = (Backlog::new(1, 1), b"*3 SET session:17 {\"user\":17}".repeat(40_000));
        backlog.append(&stream);
        backlog.compress_some(SMALLEST_BLOCK);
        assert!(
            backlog.memory() < backlog.len() / 10
                && backlog.saved_from(1) == backlog.len() - backlog.memory()
        );
        assert!(
            backlog.saved_from(600_000) < backlog.saved_from(1) / 3 * 2
                && backlog.saved_from(backlog.len()) == 0
        );
        let mut read = Vec::new();
        while read.len() < stream.len() {
            read.extend_from_slice(backlog.read(1 + read.len() as u64));
            backlog.trim(1);
        }
        let is_open = |block: &&Block| block.frame.is_some() && block.bytes.get().is_some();
        assert!(read == stream && backlog.blocks.iter().filter(is_open).count() == OPEN_BLOCKS);
        backlog.trim(u64::MAX);
        assert_eq!(backlog.memory(), backlog.len());
    }

    proptest! {
        /// After any appending, trimming, compressing and resizing, each byte that is kept is the one that was written there, and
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
                backlog.compress_some(behind / 2);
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
