//! The keys of a core that are accessed most, for HOTKEYS.
//!
//! ```text
//!     sampled accesses --> live window --hotkeys-window-seconds have passed--> last window --> HOTKEYS GET
//! ```
//!
//! Windows end when something looks: an access, or HOTKEYS. A window in which nothing has looked for twice its length is
//! dropped, because its counts belong to no window of that length.

use super::top_list::TopList;
use config::Config;
use std::mem;

/// The least room of a list. Few keys would displace each other all the time.
const LEAST_ROOM: usize = 64;

/// The directives `hotkeys-*`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HotKeyRules {
    /// How many keys HOTKEYS shows; 0 turns it off.
    pub top: usize,
    /// How many of 100 accesses are counted.
    pub percentage: u64,
    /// The length of a window, in microseconds.
    pub window_us: u64,
}

impl HotKeyRules {
    /// Returns the rules in a configuration.
    pub fn of(config: &Config) -> HotKeyRules {
        HotKeyRules {
            top: config.hotkeys_top_k(),
            percentage: config.hotkeys_sampling_percentage(),
            window_us: config.hotkeys_window_seconds() * 1_000_000,
        }
    }
}

/// The last window and the live one.
#[derive(Clone, Debug, Default)]
pub struct HotKeys {
    rules: HotKeyRules,
    live: TopList,
    live_since_us: u64,
    last: TopList,
    /// How long the last window was, and how many of 100 accesses were counted in it.
    last_us: u64,
    last_percentage: u64,
}

impl HotKeys {
    /// Counts an access. `hash` is the keyed hash of the name.
    pub fn add(&mut self, db: u16, hash: u64, name: &[u8]) {
        self.live.add(db, hash, name);
    }

    /// Ends the live window if its time has passed, or if the rules have changed.
    pub fn turn(&mut self, rules: HotKeyRules, now_us: u64) {
        if rules != self.rules {
            // What was counted by other rules is dropped. The last window stays.
            self.rules = rules;
            self.live = TopList::new(if rules.top == 0 { 0 } else { rules.top.max(LEAST_ROOM) });
            self.live_since_us = now_us;
            if rules.top == 0 {
                self.last = TopList::default();
            }
            return;
        }
        let passed_us = now_us.saturating_sub(self.live_since_us);
        if passed_us < rules.window_us {
            return;
        }
        if passed_us < 2 * rules.window_us {
            mem::swap(&mut self.live, &mut self.last);
            (self.last_us, self.last_percentage) = (passed_us, rules.percentage);
            self.live.clear();
            if self.live.room() != self.last.room() {
                self.live = TopList::new(self.last.room());
            }
        } else {
            self.live.clear();
            self.last.clear();
        }
        self.live_since_us = now_us;
    }

    /// Returns the keys of the last window, each with its database and accesses a second.
    pub fn rates(&self) -> impl Iterator<Item = (u16, &[u8], u64)> {
        let weight = (self.last_us * self.last_percentage).max(1);
        self.last.seen().map(move |(db, name, seen)| {
            let scaled = u128::from(seen) * 100 * 1_000_000;
            (db, name, ((scaled + u128::from(weight / 2)) / u128::from(weight)) as u64)
        })
    }

    /// Drops all that was counted (HOTKEYS RESET, FLUSHALL).
    pub fn reset(&mut self, now_us: u64) {
        self.live.clear();
        self.last.clear();
        self.live_since_us = now_us;
    }

    /// Drops the keys that `keep` does not accept (FLUSHDB, slots that leave the node).
    pub fn retain(&mut self, keep: impl Fn(u16, &[u8]) -> bool) {
        self.live.retain(&keep);
        self.last.retain(&keep);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: HotKeyRules = HotKeyRules { top: 16, percentage: 10, window_us: 1_000_000 };

    fn rates(keys: &HotKeys) -> Vec<(u16, String, u64)> {
        keys.rates().map(|(db, name, rate)| (db, String::from_utf8_lossy(name).into_owned(), rate)).collect()
    }

    fn after(count: u32) -> HotKeys {
        let mut keys = HotKeys::default();
        keys.turn(RULES, 5_000_000);
        (0..count).for_each(|_| keys.add(3, 9, b"a"));
        keys
    }

    #[test]
    fn a_window_is_shown_when_it_has_ended() {
        let mut keys = after(50);
        keys.turn(RULES, 5_999_999);
        assert_eq!(rates(&keys), []);
        keys.turn(RULES, 6_250_000);
        // 50 samples are 500 accesses in 1.25 seconds.
        assert_eq!(rates(&keys), [(3, "a".to_string(), 400)]);
        keys.turn(RULES, 7_250_000);
        assert_eq!(rates(&keys), []);
    }

    #[test]
    fn a_window_that_lasted_too_long_is_dropped() {
        let mut keys = after(50);
        keys.turn(RULES, 7_000_000);
        assert_eq!(rates(&keys), []);
    }

    #[test]
    fn other_rules_leave_the_last_window() {
        let mut keys = after(10);
        keys.turn(RULES, 6_000_000);
        keys.turn(HotKeyRules { percentage: 100, ..RULES }, 6_100_000);
        assert_eq!(rates(&keys), [(3, "a".to_string(), 100)]);
        keys.turn(HotKeyRules { top: 0, ..RULES }, 6_200_000);
        assert_eq!(rates(&keys), []);
    }

    #[test]
    fn keys_can_be_dropped() {
        let mut keys = after(10);
        keys.add(0, 8, b"b");
        keys.turn(RULES, 6_000_000);
        keys.retain(|db, _| db != 3);
        assert_eq!(rates(&keys), [(0, "b".to_string(), 10)]);
        keys.reset(6_000_000);
        assert_eq!(rates(&keys), []);
    }
}
