//! When a core releases the free pages that the allocator keeps for its thread: once, after a load has ended. With many cores,
//! these pages add up to more than an empty node takes.

/// Fewer commands leave too little behind.
const COMMANDS: u64 = 32;
/// After so many ticks without a command, the other cores have freed what they had of this core's memory.
const IDLE_TICKS: u8 = 5;

#[derive(Debug, Default)]
pub struct PageRelease {
    /// The core's count of commands at the last tick, and at the last release.
    at_tick: u64,
    at_release: u64,
    idle_ticks: u8,
}

impl PageRelease {
    /// Takes the count of commands that the core has parsed or run. Returns whether the pages are to be released.
    pub fn handle_tick(&mut self, commands: u64) -> bool {
        let is_idle = std::mem::replace(&mut self.at_tick, commands) == commands;
        self.idle_ticks = if is_idle { self.idle_ticks.saturating_add(1) } else { 0 };
        let is_due = self.idle_ticks == IDLE_TICKS && commands.abs_diff(self.at_release) >= COMMANDS;
        if is_due {
            self.at_release = commands;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_released_once_after_a_load() {
        let mut release = PageRelease::default();
        assert!(!(1..=10).any(|tick| release.handle_tick(tick * 5_000)));
        let releases =
            [50_000, 50_001, 60_000].map(|count| (0..300).filter(|_| release.handle_tick(count)).count());
        assert_eq!(releases, [1, 0, 1]);
    }
}
