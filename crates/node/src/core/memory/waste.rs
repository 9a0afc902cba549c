//! Memory that the process has and nobody uses: keeps defragmentation as fast as eviction.
//!
//! Evicted keys leave holes all over the pages. If the new values have another size, they do not fit there, and the process
//! grows as fast as clients write. The defragmentation of the ticks is much too slow for that.
//!
//! 1. A core looks at the size of the process each second, and whenever it has evicted a small part of its keys.
//! 2. While much is wasted, each evicted byte is paid for with a step of defragmentation, at the end of the turn.

use engine::Engine;

/// Memory that the process may take beyond its keys and clients: its program, threads and tables.
pub(crate) const PROCESS_BYTES: i64 = 64 << 20;
/// What each further core adds to that: its stack, its buffers and its partly used pages.
const CORE_BYTES: i64 = 1 << 20;
/// Much is wasted when more than this part of the used memory comes on top of it.
const MUCH: i64 = 16;
/// A core looks at the process when it has evicted this part of its memory, and at least so many bytes.
const LOOK_AFTER: i64 = 128;
const LOOK_AFTER_BYTES: i64 = 1 << 20;
/// Steps of defragmentation that are worth a call, and the most of one turn: some five milliseconds.
const LEAST_STEPS: usize = 4_000;
const MOST_STEPS: usize = 200_000;

/// Returns what the process may take beyond [`PROCESS_BYTES`] because it has several cores. Evicting keys would not free it.
pub(super) fn bytes_of_further_cores(cores: u8) -> i64 {
    i64::from(cores - 1) * CORE_BYTES
}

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

impl Waste {
    /// Has records moved together if the process wastes much. It takes `resident` bytes, of which the cores use `used`.
    pub fn handle_resident(&mut self, resident: i64, used: i64, engine: &mut Engine) {
        let wasted = resident - used - PROCESS_BYTES - bytes_of_further_cores(engine.keyspace.setup().cores);
        (self.is_much, self.lowest, self.evicted) = (wasted > used / MUCH, self.lowest.min(wasted), 0);
        engine.keyspace.set_thrifty(self.is_much && engine.settings().maxmemory != 0);
        if !self.is_much {
            return;
        }
        if wasted - self.lowest > used / (2 * MUCH) {
            self.lowest = wasted;
            engine.keyspace.expect_sparse_pages();
        }
        engine.keyspace.gather_large(engine.facts().node.shell.is_sparse);
    }

    /// Notes that keys of so many bytes were evicted, after which the cores use `used` bytes.
    pub fn handle_evicted(&mut self, bytes: i64, used: i64, engine: &mut Engine) {
        self.evicted += bytes;
        if self.evicted >= LOOK_AFTER_BYTES.max(engine.keyspace.used_memory() / LOOK_AFTER) {
            let shell = engine.facts().node.shell;
            self.handle_resident((shell.resident_bytes)() as i64, used, engine);
            if self.is_much {
                (shell.give_memory_back)();
            }
        }
        if self.is_much {
            self.owed += usize::try_from(bytes).unwrap_or(0);
        }
    }

    /// Returns how many steps of defragmentation this turn should take, if any.
    pub fn due_steps(&self) -> Option<usize> {
        (self.owed >= LEAST_STEPS).then(|| self.owed.min(MOST_STEPS))
    }

    /// Notes that so many steps were taken. Nothing is owed once the round `is_over`.
    pub fn handle_defragmented(&mut self, steps: usize, is_over: bool) {
        self.owed = if is_over { 0 } else { self.owed - steps };
    }
}
