//! Decides how much of the work on the log a core does by itself, at the desk. The last tick counts.
//!
//! | the core | it takes the changes of a turn up to |
//! |---|---|
//! | is the only active one | 512 KB, or 64 KB if it is busy and another processor is free |
//! | is one of several | none: a wake-up of the hub serves many requests then, and all cores would share the desk |
//!
//! To hand a turn's changes to other threads takes three wake-ups. That is worth it only for much work, and with a processor for it.
//! The only active core also fsyncs by itself while most of its replies wait for the AOF in any case.

/// A core is busy if it was awake for more than this part of the time.
const BUSY: f64 = 0.7;
/// So much of another processor has to be free for the threads of the log.
const FREE: f64 = 0.5;
/// The writes of so many bytes take about as long as the wake-ups, and about half a millisecond.
const FEW_BYTES: usize = 64 << 10;
const MANY_BYTES: usize = 512 << 10;

/// All times are microseconds.
#[derive(Debug, Default)]
pub struct Load {
    /// The time of the last tick, and how long the thread had been awake until then.
    last: (u64, u64),
    desk_bytes: usize,
    /// The replies since the last tick, and those of them that had to wait for the AOF.
    replies: usize,
    held: usize,
    mostly_waits: bool,
    is_alone: bool,
}

impl Load {
    /// Returns the size from which the changes of a turn go to the hub.
    pub fn desk_bytes(&self) -> usize {
        self.desk_bytes
    }

    /// Returns whether the core would do the fsyncs of `appendfsync always` by itself.
    pub fn takes_fsyncs(&self) -> bool {
        self.is_alone && self.mostly_waits
    }

    /// Counts the replies of a turn, and how many of them wait for the AOF.
    #[inline]
    pub fn note_replies(&mut self, replies: usize, held: usize) {
        (self.replies, self.held) = (self.replies + replies, self.held + held);
    }

    /// Takes the time of the monotonic clock, how long the core's thread has been awake so far, and whether no other core is active.
    /// `free` returns how many processors were idle since its last call, and is called only if that matters.
    pub fn handle_tick(&mut self, now_us: u64, awake_us: u64, is_alone: bool, free: impl FnOnce() -> f64) {
        let (at_us, before_us) = std::mem::replace(&mut self.last, (now_us, awake_us));
        let awake = (awake_us.saturating_sub(before_us) as f64 / (now_us - at_us).max(1) as f64).min(1.0);
        self.desk_bytes = match (is_alone, awake > BUSY) {
            // The idle time of the core's own processor is of no use to other threads.
            (true, true) if free() - (1.0 - awake) >= FREE => FEW_BYTES,
            (true, _) => MANY_BYTES,
            (false, _) => 0,
        };
        if self.replies > 0 {
            self.mostly_waits = 2 * self.held > self.replies;
        }
        (self.replies, self.held, self.is_alone) = (0, 0, is_alone);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_gives_work_away_only_if_it_is_busy_and_another_thread_can_run() {
        for (awake_us, is_alone, free, expected) in [
            (70, true, 8.0, MANY_BYTES),
            (100, true, 0.4, MANY_BYTES),
            (75, true, 0.7, MANY_BYTES),
            (100, true, 0.5, FEW_BYTES),
            (10, false, 0.0, 0),
        ] {
            let mut load = Load::default();
            load.handle_tick(1_000, 1_000, false, || 0.0);
            load.handle_tick(1_100, 1_000 + awake_us, is_alone, || free);
            assert_eq!(load.desk_bytes(), expected, "{awake_us} {is_alone} {free}");
        }
    }

    #[test]
    fn a_core_takes_no_fsyncs_beside_many_readers_or_other_cores() {
        let mut load = Load::default();
        let ticks =
            [(10, 6, true), (0, 0, true), (0, 0, false), (10, 5, true)].map(|(replies, held, is_alone)| {
                load.note_replies(replies, held);
                load.handle_tick(0, 0, is_alone, || 0.0);
                load.takes_fsyncs()
            });
        assert_eq!(ticks, [true, true, false, false]);
    }
}
