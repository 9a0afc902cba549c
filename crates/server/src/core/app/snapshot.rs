//! A core writes its part of a snapshot between its turns.

use super::App;
use crate::core::snapshot_pace;
use runtime::clock::mono_us;
use runtime::data::Io;

impl App {
    /// Goes on with a snapshot for a moment, unless this core rests. Whether there is more to write now.
    pub(super) fn write_snapshot(&mut self, io: &mut dyn Io) -> bool {
        let since_us = mono_us();
        if self.state.snapshot_pace.rests_until(since_us).is_some() {
            return false;
        }
        io.submit();
        let mut more = true;
        for _ in 0..snapshot_pace::STEPS {
            more = self.core.write_snapshot();
            if !more || mono_us() >= since_us + snapshot_pace::BURST_US {
                break;
            }
        }
        self.push_control();
        more && (self.lines.is_snapshot_urgent() || !self.state.snapshot_pace.rest(mono_us()))
    }
}
