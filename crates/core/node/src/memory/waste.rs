//! Memory that the process has and nobody uses: keeps defragmentation as fast as the writes.
//!
//! Keys that are evicted, deleted or overwritten leave holes all over the pages. If the new values have another size, they do not
//! fit there, and the process grows as fast as clients write. The defragmentation of the ticks is much too slow for that.
//!
//! 1. A core looks at the size of the process each second, and whenever its keys have vacated a small part of `maxmemory`.
//! 2. While much is wasted, looks begin rounds of defragmentation, and ask the allocators for their free pages. Both become rare
//!    unless the waste grows, however fast clients write.
//! 3. While that waste takes the process beyond `maxmemory`, each vacated byte is paid for with a step of defragmentation, at the
//!    end of the turn. Why it was vacated makes no difference: a replica gets its primary's evictions as deletions.
//! 4. Buffers of clients grow for a while after keys were evicted for them, and need whole pages. So while the buffer budget is tight,
//!    each tick looks, and a round is finished at once.

use engine::Engine;

/// Memory that the process may take beyond its keys and clients: its program, threads and tables.
pub(crate) const PROCESS_BYTES: i64 = 64 << 20;
/// What each further core adds to that: its stack, its buffers and its partly used pages.
const CORE_BYTES: i64 = 1 << 20;
/// What the process may gain after its start without any waste: buffers, and the pages of the program.
const LATER_BYTES: i64 = 8 << 20;
/// Much is wasted when more than this part of the used memory comes on top of it.
const MUCH: i64 = 16;
/// A core looks at the process when it has vacated this part of its share of `maxmemory`, and at least so many bytes.
const LOOK_AFTER: i64 = 128;
const LOOK_AFTER_BYTES: i64 = 1 << 20;
/// For so many looks after the waste has grown, writes can begin rounds and ask for free pages.
const EAGER_LOOKS: u64 = 32;
/// The most seconds between two requests of a core for free pages, while much is wasted.
const ASK_EVERY: u64 = 64;
/// Steps of defragmentation that are worth a call, and the most of one turn: some five milliseconds.
const LEAST_STEPS: usize = 4_000;
const MOST_STEPS: usize = 200_000;

/// Returns what the process may take beyond [`PROCESS_BYTES`] because it has several cores. Evicting keys would not free it.
pub(crate) fn bytes_of_further_cores(cores: u8) -> i64 {
    i64::from(cores - 1) * CORE_BYTES
}

/// What a core knows of the waste.
#[derive(Debug, Default)]
pub(crate) struct Waste {
    /// Whether rule 3 holds.
    is_urgent: bool,
    /// Whether much is wasted even beyond the allowance for the process, on a node with a limit.
    is_costly: bool,
    /// Bytes of the process that `maxmemory` does not count, such as the replication backlog.
    uncounted: i64,
    /// What the process took beside its keys and clients at the first look.
    at_start: Option<i64>,
    /// The fewest bytes that were wasted since the waste has last grown, and the looks that have acted since then.
    lowest: i64,
    looks: u64,
    /// Bytes that were vacated since the last look.
    vacated: i64,
    /// Steps of defragmentation that are still to be paid.
    owed: usize,
}

impl Waste {
    /// Notes that the process takes `resident` bytes. The cores use `used` of them, and `maxmemory` leaves out `uncounted`.
    pub fn handle_resident(&mut self, resident: i64, used: i64, uncounted: i64, engine: &mut Engine) {
        self.uncounted = uncounted;
        self.at_start = self.at_start.or((resident > used).then_some(resident - used));
        if self.look(resident, used, engine) {
            self.act(self.looks.is_power_of_two() || self.looks.is_multiple_of(ASK_EVERY), engine);
        }
    }

    /// Notes that keys have vacated so many bytes, after which the cores use `used` bytes.
    pub fn handle_vacated(&mut self, bytes: i64, used: i64, active_cores: u8, engine: &mut Engine) {
        self.vacated += bytes;
        let share = || engine.settings().maxmemory as i64 / i64::from(active_cores);
        if self.vacated >= LOOK_AFTER_BYTES && self.vacated >= share() / LOOK_AFTER {
            self.look((engine.facts().node.shell.resident_bytes)() as i64, used, engine);
            if self.is_urgent && self.looks < EAGER_LOOKS {
                self.act(true, engine);
            }
        }
        if self.is_urgent {
            self.owed += usize::try_from(bytes).unwrap_or(0);
        }
    }

    /// Rule 4: looks at the process at a tick. The cores use `used` bytes, and buffers take so many `excused` bytes beside these.
    pub fn handle_tight(&mut self, used: i64, excused: i64, engine: &mut Engine) {
        let resident = (engine.facts().node.shell.resident_bytes)() as i64;
        if self.look(resident - excused, used, engine) && self.is_costly {
            self.act(true, engine);
            self.owed = self.owed.max(used as usize);
        }
    }

    /// Judges the size of the process, and returns whether it wastes much.
    fn look(&mut self, resident: i64, used: i64, engine: &mut Engine) -> bool {
        let limit = engine.settings().maxmemory as i64;
        let of_process = PROCESS_BYTES + bytes_of_further_cores(engine.keyspace.setup().cores);
        self.is_costly = limit != 0 && resident - of_process - used > used / MUCH;
        self.is_urgent = self.is_costly && resident - of_process - self.uncounted > limit;
        engine.keyspace.set_thrifty(self.is_costly);
        // The allowance for the process would hide waste that is as large as the data of a small node.
        let unavoidable =
            self.at_start.map_or(of_process, |bytes| of_process.min(bytes + LATER_BYTES + self.uncounted));
        let wasted = resident - unavoidable - used;
        let is_much = wasted > used / MUCH;
        (self.lowest, self.vacated) = (self.lowest.min(wasted), 0);
        if is_much && wasted - self.lowest > used / (2 * MUCH) {
            (self.lowest, self.looks) = (wasted, 0);
            engine.keyspace.expect_sparse_pages();
        }
        is_much
    }

    /// Has records moved together.
    fn act(&mut self, asks_for_pages: bool, engine: &mut Engine) {
        let shell = engine.facts().node.shell;
        self.looks += 1;
        if asks_for_pages {
            (shell.give_memory_back)();
        }
        engine.keyspace.repack_large(shell.is_sparse);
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
