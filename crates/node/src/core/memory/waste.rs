//! Memory that the process has and nobody uses: keeps defragmentation as fast as eviction.
//!
//! Evicted keys leave holes all over the pages. If the new values have another size, they do not fit there, and the process
//! grows as fast as clients write. The defragmentation of the ticks is much too slow for that.
//!
//! 1. A core looks at the size of the process each second, and whenever it has evicted a small part of its keys.
//! 2. While much is wasted, each evicted byte is paid for with a step of defragmentation, at the end of the turn.

use crate::core::Core;
use commands::LatencyEvent;

/// Memory that the process may take beyond its keys and clients: its program, threads and tables.
pub(crate) const PROCESS_BYTES: i64 = 64 << 20;
/// Much is wasted when more than this part of the used memory comes on top of it.
const MUCH: i64 = 16;
/// A core looks at the process when it has evicted this part of its memory, and at least so many bytes.
const LOOK_AFTER: i64 = 128;
const LOOK_AFTER_BYTES: i64 = 1 << 20;
/// Steps of defragmentation that are worth a call, and the most of one turn: some five milliseconds.
const LEAST_STEPS: usize = 4_000;
const MOST_STEPS: usize = 200_000;

/// What a core knows of the waste.
#[derive(Debug, Default)]
pub(crate) struct Waste {
    is_much: bool,
    /// The fewest bytes that were wasted since the waste has last grown.
    lowest: i64,
    /// Bytes that were evicted since the last look.
    evicted: i64,
    /// Steps of defragmentation that eviction has to pay.
    owed: usize,
}

impl Core {
    /// Has records moved together if the process, which takes `resident` bytes, wastes much.
    pub(crate) fn look_at_waste(&mut self, resident: i64) {
        let used = self.used_by_node();
        let (waste, wasted) = (&mut self.waste, resident - used - PROCESS_BYTES);
        (waste.is_much, waste.lowest, waste.evicted) = (wasted > used / MUCH, waste.lowest.min(wasted), 0);
        self.engine.keyspace.set_thrifty(waste.is_much && self.engine.settings.maxmemory != 0);
        if !waste.is_much {
            return;
        }
        if wasted - waste.lowest > used / (2 * MUCH) {
            waste.lowest = wasted;
            self.engine.keyspace.expect_sparse_pages();
        }
        self.engine.keyspace.gather_large(self.engine.facts.node.shell.is_sparse);
    }

    /// Notes that keys of so many bytes were evicted.
    pub(crate) fn note_evicted(&mut self, bytes: i64) {
        self.waste.evicted += bytes;
        if self.waste.evicted >= LOOK_AFTER_BYTES.max(self.engine.keyspace.used_memory() / LOOK_AFTER) {
            let shell = self.engine.facts.node.shell;
            self.look_at_waste((shell.resident_bytes)() as i64);
            if self.waste.is_much {
                (shell.give_memory_back)();
            }
        }
        if self.waste.is_much {
            self.waste.owed += usize::try_from(bytes).unwrap_or(0);
        }
    }

    /// Does some of the defragmentation that eviction owes. Returns whether there is more.
    pub(crate) fn pay_for_eviction(&mut self) -> bool {
        if self.waste.owed < LEAST_STEPS || self.locks.exclusive() {
            return false;
        }
        let steps = self.waste.owed.min(MOST_STEPS);
        self.waste.owed = if self.defragment(steps) { 0 } else { self.waste.owed - steps };
        self.waste.owed >= LEAST_STEPS
    }

    /// Goes on with defragmentation for about so many steps. Returns whether the round is over, or none is needed.
    pub(crate) fn defragment(&mut self, steps: usize) -> bool {
        let locks = &self.locks;
        self.engine.begin_measuring();
        let progress = self.engine.keyspace.defragment(steps, |slot| !locks.is_held(slot));
        self.note_event(LatencyEvent::DefragmentCycle);
        progress.done
    }
}
