//! The check of a heap's invariants.

use super::{Block, Heap, bin_of, head_of, next_block};
use crate::chunk::CHUNK;
use std::collections::BTreeSet;
use std::ptr::null_mut;

impl Heap {
    /// Panics unless the rules of the heap hold, and its counts are the sums over its chunks. Returns whether a chunk is being evacuated.
    pub(in crate::memory) fn check_invariants(&self, owner: u8) -> bool {
        let granule = self.holds.granule();
        let (mut used, mut resident, mut binned, mut has_evacuation) = (0, 0, BTreeSet::new(), false);
        assert_eq!(self.owner, owner);
        for base in self.chunks.iter().flatten() {
            // SAFETY: the chunk is ours. Each block is checked to end within it before the next one is read.
            unsafe {
                let head = head_of(base.as_ptr());
                assert_eq!(((*head).owner, (*head).holds), (owner, self.holds));
                let (mut next, mut live) = (Some(base.as_ptr().add(granule).cast::<Block>()), 0);
                let (mut prev_size, mut follows_free) = (0, false);
                while let Some(block) = next {
                    let end = block.addr() % CHUNK + usize::from((*block).size) * granule;
                    assert!((*block).size > 0 && end <= CHUNK && (*block).prev_size == prev_size);
                    if (*block).used {
                        assert!(end <= (*head).reached, "a block in use is resident");
                        live += u32::from((*block).size);
                    } else {
                        assert!(!follows_free, "free neighbours are joined");
                        binned.extend((!(*head).evacuating).then_some(block));
                    }
                    (prev_size, follows_free, next) =
                        ((*block).size, !(*block).used, next_block(block, granule));
                }
                assert_eq!((*head).live, live);
                used += live as usize * granule;
                resident += (*head).reached;
                has_evacuation |= (*head).evacuating;
            }
        }
        assert_eq!((self.used, self.resident), (used as i64, resident));
        for (bin, &first) in self.bins.iter().enumerate() {
            assert_eq!(self.bin_map[bin / 64] >> (bin % 64) & 1 == 0, first.is_null());
            let (mut prev, mut block) = (null_mut(), first);
            while !block.is_null() {
                assert!(binned.remove(&block), "a bin has only blocks that may be allocated, each once");
                // SAFETY: the block is free and ours, by the assertion.
                unsafe {
                    assert_eq!((bin_of((*block).size.into()), (*block).prev), (bin, prev));
                    (prev, block) = (block, (*block).next);
                }
            }
        }
        assert!(binned.is_empty(), "a free block is in its bin");
        has_evacuation
    }
}
