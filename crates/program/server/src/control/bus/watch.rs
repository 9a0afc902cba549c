//! Checks whether the data cores still work. `stuck_cores.rs` in `cluster` tells what happens when they do not.

use crate::core::lines::Lines;
use std::sync::Arc;

/// The ticks of the cores when they were last counted, and for how long there have been no new ones.
pub(super) struct Watch {
    lines: Arc<Lines>,
    beats: u64,
    still_ms: u64,
}

impl Watch {
    pub fn new(lines: Arc<Lines>) -> Watch {
        Watch { lines, beats: 0, still_ms: 0 }
    }

    /// Returns for how many milliseconds all cores have been stuck. Has to be called every `tick_ms`. That time is
    /// counted by calls, not by a clock: when the whole process was stopped for a while, its cores were not stuck.
    pub fn tick(&mut self, tick_ms: u64) -> u64 {
        let beats = self.lines.beats();
        self.still_ms = if beats == self.beats { self.still_ms + tick_ms } else { 0 };
        self.beats = beats;
        self.still_ms
    }

    /// Returns how many bytes of the cores count for `maxmemory`.
    pub fn used_memory(&self) -> u64 {
        self.lines.memory().used()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_core_that_goes_on_is_enough() {
        let lines = Arc::new(Lines::new(2, String::new()));
        let mut watch = Watch::new(Arc::clone(&lines));
        assert_eq!([watch.tick(100), watch.tick(100)], [100, 200]);
        for core in [1, 1, 0] {
            lines.beat(core);
            assert_eq!(watch.tick(100), 0);
        }
        assert_eq!(watch.tick(100), 100);
    }
}
