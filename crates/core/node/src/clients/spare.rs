//! Buffers of replies that were sent, for the next ones: what was used last is still in the processor's cache, and a long
//! reply that grows in a buffer of its own is copied several times on the way.
//!
//! A client whose last replies were long gets a long one. Others do not: it would stay with them as long as they do not
//! read.
//!
//! The memory of short commands that have travelled is kept in the same way.

use resp::OwnedBatch;

/// About as many buffers as connections that are answered in one turn.
const SMALL: usize = 64;
const SMALL_BYTES: usize = 64 * 1024;
/// Fewer are kept of the long ones, and none that is longer than this.
const LARGE: usize = 16;
const LARGE_BYTES: usize = 512 * 1024;
/// About as many commands as are on other cores at one time, and the memory of each.
const BATCHES: usize = 256;
const BATCH_BYTES: usize = 1024;

/// The buffers of one core.
#[derive(Default)]
pub struct SpareBuffers {
    small: Vec<Vec<u8>>,
    large: Vec<Vec<u8>>,
    batches: Vec<OwnedBatch>,
    /// Whether a buffer has come back since the last tick.
    is_used: bool,
}

impl SpareBuffers {
    /// One for replies of about so many bytes. A short one may as well grow by itself.
    pub fn take(&mut self, expected: usize) -> Vec<u8> {
        match expected > SMALL_BYTES {
            true => self.large.pop().unwrap_or_else(|| Vec::with_capacity(expected.min(LARGE_BYTES))),
            false => self.small.pop().unwrap_or_default(),
        }
    }

    /// Keeps a buffer, or gives it back where it is not wanted.
    pub fn keep(&mut self, buffer: Vec<u8>) -> Option<Vec<u8>> {
        self.is_used = true;
        let (buffers, most) = match buffer.capacity() > SMALL_BYTES {
            true => (&mut self.large, LARGE),
            false => (&mut self.small, SMALL),
        };
        if buffers.len() >= most || buffer.capacity() > LARGE_BYTES {
            return Some(buffer);
        }
        buffers.push(buffer);
        None
    }

    /// Returns an empty batch.
    pub fn take_batch(&mut self) -> OwnedBatch {
        self.batches.pop().unwrap_or_default()
    }

    /// Keeps the memory of a batch, if it is small.
    pub fn keep_batch(&mut self, mut batch: OwnedBatch) {
        if self.batches.len() < BATCHES && batch.memory() <= BATCH_BYTES {
            batch.clear_for_reuse();
            self.batches.push(batch);
        }
    }

    /// Frees all buffers if nothing was sent since the last tick.
    pub fn handle_tick(&mut self) {
        if !std::mem::take(&mut self.is_used) {
            self.small.clear();
            self.large.clear();
            self.batches.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_buffers_go_to_long_replies() {
        let mut spare = SpareBuffers::default();
        assert!(spare.keep(Vec::with_capacity(100)).is_none());
        assert!(spare.keep(Vec::with_capacity(100_000)).is_none());
        assert!(spare.keep(Vec::with_capacity(LARGE_BYTES + 1)).is_some());
        assert_eq!(spare.take(5).capacity(), 100);
        assert_eq!(spare.take(5).capacity(), 0);
        assert_eq!(spare.take(70_000).capacity(), 100_000);
        assert_eq!(spare.take(70_000).capacity(), 70_000);
        (0..1000).for_each(|_| drop(spare.keep(Vec::with_capacity(100_000))));
        assert_eq!(spare.large.len(), LARGE);
    }

    #[test]
    fn buffers_are_freed_after_a_tick_without_replies() {
        let mut spare = SpareBuffers::default();
        assert!(spare.keep(Vec::with_capacity(100)).is_none());
        for kept in [1, 0] {
            spare.handle_tick();
            assert_eq!(spare.small.len(), kept);
        }
    }
}
