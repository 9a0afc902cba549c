//! A timer in the ring that outlasts many sleeps.
//!
//! A sleep with a time limit sets a timer of the kernel and takes it back, which costs a lone client a twentieth of its
//! request. Most sleeps end at the same deadline, the core's next tick. So that deadline gets one operation, and these sleeps
//! need no limit.

use io_uring::{opcode, squeue, types};
use std::time::Duration;

/// All times are those of the monotonic clock, in microseconds.
#[derive(Default)]
pub(super) struct Alarm {
    /// When the operation that is under way will end.
    at_us: Option<u64>,
    /// The kernel reads this when it takes the operation.
    duration: Box<types::Timespec>,
}

impl Alarm {
    /// Returns the operation that sets the alarm, unless it is set. It points to memory of the alarm.
    pub(super) fn set(&mut self, at_us: u64, now_us: u64) -> Option<squeue::Entry> {
        if self.at_us.is_some() {
            return None;
        }
        self.at_us = Some(at_us);
        *self.duration = Duration::from_micros(at_us.saturating_sub(now_us)).into();
        Some(opcode::Timeout::new(&raw const *self.duration).build())
    }

    /// Returns whether the alarm ends a sleep by this time.
    pub(super) fn rings_by(&self, deadline_us: u64) -> bool {
        self.at_us.is_some_and(|at_us| at_us <= deadline_us)
    }

    /// Notes that the operation has ended.
    pub(super) fn has_rung(&mut self) {
        self.at_us = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_operation_is_under_way_at_a_time_and_serves_later_deadlines_only() {
        let mut alarm = Alarm::default();
        assert!(!alarm.rings_by(u64::MAX));
        assert!(alarm.set(500, 100).is_some() && alarm.set(300, 100).is_none());
        assert_eq!([499, 500, 900].map(|at| alarm.rings_by(at)), [false, true, true]);
        alarm.has_rung();
        assert!(!alarm.rings_by(900) && alarm.set(900, 600).is_some());
    }
}
