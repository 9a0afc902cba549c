//! Decides when the mirror may report that the switch is safe. There is no I/O here.
//!
//! The source has to be without writes for a while, and the target has to have everything up to the end of that time. Without PSYNC,
//! a comparison that began after the last write has to be complete, too.

use super::key::Key;
use std::time::{Duration, Instant};

/// How long the source has to be without writes.
const QUIET: Duration = Duration::from_secs(1);

pub struct Ending {
    /// When the operator has asked for the end, or the last write was seen.
    quiet_since: Instant,
    written: Option<Key>,
    has_compared: bool,
    /// When the rests of large keys are ended next.
    hurries_at: Instant,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Next {
    Wait,
    Compare,
    Finish,
}

impl Ending {
    pub fn new(now: Instant) -> Ending {
        Ending { quiet_since: now, written: None, has_compared: false, hurries_at: now + QUIET }
    }

    /// Returns a key that shows that writers are still at work.
    pub fn written(&self, now: Instant) -> Option<&Key> {
        self.written.as_ref().filter(|_| now < self.quiet_since + QUIET)
    }

    pub fn handle_write(&mut self, key: Key, now: Instant) {
        *self = Ending { written: Some(key), ..Ending::new(now) };
    }

    /// Returns true once for each second without writes. A dump delays no client then, and the switch waits for it.
    pub fn poll_hurry(&mut self, now: Instant) -> bool {
        let is_due = now >= self.hurries_at;
        if is_due {
            self.hurries_at = now + QUIET;
        }
        is_due
    }

    /// Returns the next step, given that the target has all changes that were seen before `caught_up_to`.
    pub fn poll(&mut self, caught_up_to: Instant, uses_events: bool) -> Next {
        match caught_up_to >= self.quiet_since + QUIET {
            false => Next::Wait,
            true if uses_events && !std::mem::replace(&mut self.has_compared, true) => Next::Compare,
            true => Next::Finish,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_during_the_last_comparison_calls_for_another_one() {
        let start = Instant::now();
        let mut ending = Ending::new(start);
        assert_eq!([0, 1].map(|times| ending.poll(start + QUIET * times, true)), [Next::Wait, Next::Compare]);
        ending.handle_write(Key::new(0, b"k"), start + QUIET * 2);
        let steps = [2, 3, 4].map(|times| ending.poll(start + QUIET * times, true));
        assert_eq!(steps, [Next::Wait, Next::Compare, Next::Finish]);
    }
}
