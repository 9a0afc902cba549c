//! Measures the load of one core.
//!
//! The length of a turn costs no system call, but leaves out the kernel's work on the sockets, and includes waits for a disk. So it only
//! decides whether the times of the thread are worth asking for. A core with little load never asks.

use runtime::thread::Awake;

/// The least time between two readings. A core takes one at the end of a turn, and never wakes for that.
pub const READING_US: u64 = 10_000;
/// A core has little load while its turns take less than one of so many parts of the time.
const LIGHT_PART: u64 = 16;
/// The kernel moves about so many bytes in a microsecond. With large values, that is nearly all of the work.
const BYTES_PER_US: u64 = 2_048;
/// In a turn of this length, even the commands of a single pipeline or errand count as waiting for each other.
const LONG_TURN_US: u64 = 1_000;

/// What a core has done since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reading {
    /// The time of the monotonic clock.
    pub at_us: u64,
    /// How many readings the core has taken.
    pub number: u64,
    /// The CPU time of the thread.
    pub ran_us: u64,
    /// The time for which the thread has waited for a processor.
    pub waited_us: u64,
    /// The time in which the core has written snapshots.
    pub snapshot_us: u64,
    /// The time in which requests have waited for each other.
    pub queued_us: u64,
    /// The commands that have run, for clients and for errands.
    pub commands: u64,
}

/// The counters of a core at the end of a turn. CONFIG RESETSTAT sets them back.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    /// The pieces of input from clients, and the commands from other cores.
    pub requests: u64,
    /// The commands that have run. Each step of a long script counts as one.
    pub commands: u64,
    /// The bytes from and to clients.
    pub bytes: u64,
}

/// Adds the turns of a core up to readings.
#[derive(Debug, Default)]
pub struct Meter {
    reading: Reading,
    counts: Counts,
    /// The pieces of relayed input in this turn.
    relayed: u64,
    /// The length of all turns since the last reading, and of those with several requests.
    turns_us: u64,
    queued_turns_us: u64,
    /// The count of bytes at the last reading.
    bytes: u64,
    /// The times of the thread at the last reading, if the meter has asked for them.
    awake: Option<Awake>,
    /// The times of the thread at the last tick.
    at_tick: Awake,
}

impl Meter {
    /// Counts a turn. `has_backlog` says that commands are left for the next one.
    #[inline]
    pub fn note_turn(&mut self, length_us: u64, counts: Counts, has_backlog: bool) {
        let before = std::mem::replace(&mut self.counts, counts);
        let relayed = std::mem::take(&mut self.relayed);
        let requests = counts.requests.saturating_sub(before.requests) + relayed;
        let commands = counts.commands.saturating_sub(before.commands) + relayed;
        self.reading.commands += commands;
        self.turns_us += length_us;
        if has_backlog || requests > 1 || commands > 1 && length_us >= LONG_TURN_US {
            self.queued_turns_us += length_us;
        }
    }

    /// Counts input that is relayed to or from another node. It stands for commands, which this node does not parse.
    pub fn note_relayed(&mut self) {
        self.relayed += 1;
    }

    /// Counts work on a snapshot between two turns.
    pub fn note_snapshot(&mut self, length_us: u64) {
        self.reading.snapshot_us += length_us;
    }

    /// Takes the times of the thread that a tick has read.
    pub fn note_tick(&mut self, awake: Awake) {
        self.at_tick = awake;
    }

    /// Returns whether it is time for a reading.
    #[inline]
    pub fn is_due(&self, now_us: u64) -> bool {
        now_us >= self.reading.at_us + READING_US
    }

    /// Takes a reading. `ask` returns the times of the core's thread, if they can be had.
    pub fn read(&mut self, now_us: u64, ask: impl FnOnce() -> Option<Awake>) -> Reading {
        let passed_us = now_us - std::mem::replace(&mut self.reading.at_us, now_us);
        let turns_us = std::mem::take(&mut self.turns_us);
        let bytes = self.counts.bytes.saturating_sub(std::mem::replace(&mut self.bytes, self.counts.bytes));
        let awake = if (turns_us + bytes / BYTES_PER_US) * LIGHT_PART >= passed_us { ask() } else { None };
        match (std::mem::replace(&mut self.awake, awake), awake) {
            (Some(before), Some(after)) => {
                self.reading.ran_us += after.ran_us.saturating_sub(before.ran_us);
                self.reading.waited_us += after.waited_us.saturating_sub(before.waited_us);
            }
            // A burst has begun. Its turns count as far as the thread has run since the last tick.
            (None, Some(after)) => {
                self.reading.ran_us += turns_us.min(after.ran_us.saturating_sub(self.at_tick.ran_us))
            }
            // The thread may have been blocked, so this estimate must not make the core look saturated.
            (_, None) => self.reading.ran_us += turns_us.min(passed_us / 2),
        }
        let queued = std::mem::take(&mut self.queued_turns_us) as f64 / turns_us.max(1) as f64;
        self.reading.queued_us += (queued * passed_us as f64) as u64;
        self.reading.number += 1;
        self.reading
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_with_little_load_makes_no_system_call() {
        let mut meter = Meter::default();
        (1..=10).for_each(|count| {
            meter.note_turn(20, Counts { requests: count, commands: 16 * count, bytes: 999 * count }, false)
        });
        let reading = meter.read(READING_US, || panic!("the meter asks the kernel"));
        assert_eq!((reading.ran_us, reading.queued_us, reading.commands), (200, 0, 160));
    }

    #[test]
    fn a_blocked_thread_does_not_count_as_running() {
        let mut meter = Meter::default();
        let ran = [1, 2].map(|number| {
            meter.note_turn(READING_US, Counts::default(), true);
            meter.read(number * READING_US, || Some(Awake { ran_us: number, ..Awake::default() })).ran_us
        });
        assert_eq!(ran, [1, 2]);
    }

    #[test]
    fn the_first_turn_of_a_burst_counts_whole() {
        let (mut meter, ran) = (Meter::default(), |ran_us| Awake { ran_us, ..Awake::default() });
        meter.note_tick(ran(500));
        meter.note_turn(30_000, Counts::default(), false);
        assert_eq!(meter.read(31_000, || Some(ran(32_000))).ran_us, 30_000);
    }

    #[test]
    fn the_commands_of_a_long_errand_wait_for_each_other_and_survive_a_reset() {
        let mut meter = Meter::default();
        meter.note_turn(3_000, Counts { requests: 0, commands: 5_000, bytes: 0 }, false);
        meter.note_turn(1_000, Counts::default(), false);
        let reading = meter.read(READING_US, || None);
        assert_eq!((reading.queued_us, reading.commands), (READING_US * 3 / 4, 5_000));
    }
}
