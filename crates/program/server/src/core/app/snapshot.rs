//! A core writes its part of a snapshot between its turns.

use super::App;
use runtime::clock::mono_us;
use runtime::data::Io;

impl App {
    /// Goes on with a snapshot for a moment, unless this core rests. Whether there is more to write now.
    pub(super) fn write_snapshot(&mut self, io: &mut dyn Io) -> bool {
        let (pace, since_us) = (&mut self.state.snapshot_pace, mono_us());
        pace.look(since_us, || runtime::thread::awake().waited_us);
        if pace.begin(since_us).is_none() {
            return false;
        }
        // The replies of this turn leave first, and their time is not the snapshot's.
        io.submit();
        let began_us = mono_us();
        let Some(burst) = pace.begin(began_us) else { return false };
        let mut steps = 1;
        let more = loop {
            let more = self.core.write_snapshot();
            if !more || burst.is_over(steps, mono_us()) {
                break more;
            }
            steps += 1;
        };
        self.push_control();
        let is_urgent = self.lines.is_snapshot_urgent() || self.core.is_snapshot_awaited();
        let now_us = mono_us();
        self.load_watch.iter_mut().for_each(|watch| watch.note_snapshot(now_us - began_us));
        more && self.state.snapshot_pace.end(burst, is_urgent, now_us)
    }
}
