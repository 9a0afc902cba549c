//! Which values are compressed. A core walks over its values in rounds, and asks about each.
//!
//! ```text
//!     written --> young --a round--> uncompressed --a round--> compressed, or incompressible
//!                   '-------------------+--> hot <--- costly to use, or changed in part ----'
//! ```
//!
//! The rules stand in docs/reference/memory.md. `heat.rs`, `room.rs` and `budget.rs` have their figures.

use crate::budget::Budget;
use crate::codec::{LONGEST, decompression_ns};
use crate::heat::Heat;
use crate::room::Room;

/// The bytes of the values that stay hot on a core of a full node which cannot evict keys.
const ALLOWANCE: usize = 128 << 10;
/// Without ample room or eviction, reads make one of so many parts of the limit hot.
const HOT_PARTS: usize = 32;
/// The bytes of a node of a list or a stream, about.
const NODE: usize = 8 << 10;

/// What the operator has asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `value-compression`.
    pub of_values: bool,
    /// `list-compress-depth`: so many nodes at each end of a list stay uncompressed, and the others are compressed. 0 is off.
    pub list_depth: usize,
    /// For tests: every value is compressed at once, and the dictionary changes all the time.
    pub is_test: bool,
}

impl Settings {
    /// Returns whether anything is to be compressed.
    pub fn is_on(self) -> bool {
        self.of_values || self.list_depth > 0
    }
}

/// Where a value is on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum State {
    /// It was written since the last round.
    Young,
    /// A round has passed it since.
    Uncompressed,
    /// The value stays uncompressed while it is warm.
    Hot,
    /// It has not shrunk enough.
    Incompressible,
    /// It is compressed.
    Compressed,
}

impl State {
    /// All states, by number.
    pub const ALL: [State; 5] =
        [State::Young, State::Uncompressed, State::Hot, State::Incompressible, State::Compressed];
}

/// A value that is judged.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    /// Its state. A list or a stream is never compressed or incompressible as a whole.
    pub state: State,
    /// Its heat.
    pub heat: Heat,
    /// Its bytes without compression.
    pub uncompressed: usize,
    /// Its bytes as it is stored.
    pub stored: usize,
    /// Whether it consists of nodes, which are compressed one by one.
    pub has_nodes: bool,
    /// Whether it was compressed, or tried, with another dictionary than it would be now.
    pub is_outdated: bool,
    /// Whether compression is better put off: the key expires soon, or the first dictionary is being made.
    pub should_wait: bool,
}

/// What becomes of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Its bytes stay as they are, and it gets this state.
    Leave(State),
    /// It is compressed.
    Compress,
    /// It is hot, and has nodes. Only those at its ends stay uncompressed.
    KeepEnds,
    /// It becomes uncompressed, and is no longer looked after.
    Release,
}

/// What a round has seen.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    /// The bytes of the values that the round has left hot, and of those that have become hot meanwhile.
    hot: usize,
    admitted: usize,
    /// Whether values were left uncompressed that are not hot.
    has_uncompressed: bool,
    /// Whether a further round may come to another verdict.
    has_unfinished: bool,
}

/// The policy of one core.
#[derive(Debug, Default)]
pub struct Policy {
    settings: Settings,
    /// The memory of the node.
    pub room: Room,
    /// The time of the core.
    pub budget: Budget,
    last: Tally,
    this: Tally,
}

impl Policy {
    /// Returns the settings.
    #[inline]
    pub fn settings(&self) -> Settings {
        self.settings
    }

    /// Takes new settings.
    pub fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
        self.note_uncompressed();
    }

    /// Returns whether values are compressed when they are written, as far as there is time.
    #[inline]
    pub fn is_eager(&self) -> bool {
        self.room.is_tight() || self.settings.is_test
    }

    /// Returns whether they are, whatever that costs.
    #[inline]
    pub fn must_compress(&self) -> bool {
        self.room.is_pressing() || self.settings.is_test
    }

    /// Returns whether the node would compress values as they are written, but can make room without that.
    #[inline]
    fn has_choice(&self) -> bool {
        self.is_eager() && !self.must_compress()
    }

    /// Returns whether the nodes of hot lists and streams stay as they are. Those of a queue would often be popped at once.
    #[inline]
    pub fn leaves_hot_nodes(&self) -> bool {
        self.budget.is_busy() && self.has_choice()
    }

    /// Notes that there may be uncompressed values which no round has seen.
    #[inline]
    pub fn note_uncompressed(&mut self) {
        (self.this.has_uncompressed, self.this.has_unfinished) = (true, true);
    }

    /// Notes that a value was used.
    #[inline]
    pub fn note_use(&mut self) {
        self.this.has_unfinished = true;
    }

    /// Returns the heat of a value after a use. On a core that is short of time, any value is hot at its second one.
    #[inline]
    pub fn heat_after_use(&mut self, seen: &Seen, random: u8) -> Heat {
        self.note_use();
        let read = if seen.has_nodes { seen.uncompressed.min(NODE) } else { seen.uncompressed };
        let is_short = self.budget.is_short() || self.settings.is_test && random < 64;
        seen.heat.used(if is_short && seen.heat.is_used { u64::MAX } else { decompression_ns(read) }, random)
    }

    /// Returns the heat of a value that replaces one in this state. Compressing a value that is written again and again is wasted, so
    /// only a core with time to spare does that, and a hot value stays so while the writes go on.
    #[inline]
    pub fn heat_after_replacing(&self, old: State, heat: Heat) -> Heat {
        match old {
            State::Hot => heat.warmed(),
            State::Young if self.has_choice() && !self.budget.has_spare() => Heat::HOT,
            _ => heat,
        }
    }

    /// Returns whether a value may become hot, and counts it then.
    #[inline]
    pub fn admit(&mut self, seen: &Seen) -> bool {
        // Without compression, no round would compress the value again.
        let has_room =
            if self.settings.of_values { self.room.takes_hot_values() } else { self.room.lets_values_grow() };
        let fits = has_room || seen.heat.is_hot() && self.this.admitted + self.claim_of(seen) <= ALLOWANCE;
        let is_admitted = fits && !self.settings.is_test;
        if is_admitted {
            self.count_as_hot(self.claim_of(seen));
        }
        is_admitted
    }

    /// Returns whether a read may make a hot value uncompressed. So many `cores` share what a node without ample room allows for that.
    pub fn may_open(&self, seen: &Seen, cores: u8) -> bool {
        let share =
            if self.room.is_full() { 0 } else { self.room.limit as usize / HOT_PARTS / usize::from(cores) };
        let hot = (self.last.hot + self.last.admitted).max(self.this.hot) + self.this.admitted;
        self.room.lets_values_grow() || hot + seen.uncompressed <= share.max(ALLOWANCE)
    }

    /// Notes that so many more bytes are hot.
    #[inline]
    pub fn count_as_hot(&mut self, bytes: usize) {
        self.this.admitted += bytes;
        self.note_use();
    }

    /// Returns whether all of a hot value is uncompressed, and not only the nodes at its ends.
    #[inline]
    pub fn is_kept_whole(&self, seen: &Seen) -> bool {
        !seen.has_nodes || seen.uncompressed <= LONGEST && self.room.keeps_hot_values()
    }

    /// Returns the bytes of a value that are uncompressed if it is hot.
    #[inline]
    fn claim_of(&self, seen: &Seen) -> usize {
        if self.is_kept_whole(seen) { seen.uncompressed } else { seen.uncompressed.min(2 * NODE) }
    }

    /// Returns whether a round may have something to do.
    pub fn wants_round(&self) -> bool {
        (self.last.has_unfinished || self.this.has_unfinished)
            && (self.settings.is_on() || self.room.is_ample())
    }

    /// Returns whether a round would free memory now.
    pub fn needs_round(&self) -> bool {
        self.would_free(!self.room.keeps_hot_values())
    }

    /// Returns whether a round would free memory if the node were full, and could evict no key.
    pub fn is_unsettled(&self) -> bool {
        self.would_free(true)
    }

    fn would_free(&self, with_hot: bool) -> bool {
        let is_so =
            |tally: &Tally| tally.has_uncompressed || with_hot && tally.hot + tally.admitted > 3 * ALLOWANCE;
        self.settings.of_values && (is_so(&self.last) || is_so(&self.this))
    }

    /// Begins a round. It will see all values that are there by now.
    pub fn begin_round(&mut self) {
        let Tally { has_uncompressed, has_unfinished, admitted, .. } = std::mem::take(&mut self.this);
        self.last.has_uncompressed |= has_uncompressed;
        self.last.has_unfinished |= has_unfinished;
        self.last.admitted += admitted;
    }

    /// Ends a round.
    pub fn end_round(&mut self) {
        self.last = std::mem::take(&mut self.this);
    }

    /// Judges a value that a round meets. Unless the round `ages` the values, it follows the last one too closely to tell anything.
    pub fn judge(&mut self, seen: Seen, is_wanted: bool, ages: bool) -> Verdict {
        let verdict = match is_wanted {
            true => self.judge_wanted(seen, ages),
            false if self.room.is_ample() => Verdict::Release,
            false => Verdict::Leave(seen.state),
        };
        let is_left_uncompressed =
            is_wanted && matches!(verdict, Verdict::Leave(State::Young | State::Uncompressed));
        self.this.has_uncompressed |= is_left_uncompressed;
        self.this.has_unfinished |=
            is_left_uncompressed || seen.heat.level > 0 || !is_wanted && verdict != Verdict::Release;
        verdict
    }

    fn judge_wanted(&mut self, seen: Seen, ages: bool) -> Verdict {
        let hot = self.this.hot + self.claim_of(&seen);
        let may_stay = !self.settings.is_test && (self.room.keeps_hot_values() || hot <= ALLOWANCE / 2 * 3);
        match seen.state {
            State::Hot if may_stay && seen.heat.is_warm() => {
                self.this.hot = hot;
                match self.is_kept_whole(&seen) {
                    true => Verdict::Leave(State::Hot),
                    false if self.leaves_hot_nodes() => {
                        self.note_uncompressed();
                        Verdict::Leave(State::Hot)
                    }
                    false => Verdict::KeepEnds,
                }
            }
            State::Compressed | State::Incompressible if !seen.is_outdated => Verdict::Leave(seen.state),
            State::Compressed | State::Incompressible => Verdict::Compress,
            _ if self.is_eager() => Verdict::Compress,
            State::Young if !ages => Verdict::Leave(State::Young),
            State::Young => Verdict::Leave(State::Uncompressed),
            _ if seen.should_wait || !ages => Verdict::Leave(State::Uncompressed),
            _ => Verdict::Compress,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::room::AtLimit;

    const ON: Settings = Settings { of_values: true, list_depth: 0, is_test: false };
    const LIMIT: i64 = 64 << 20;

    /// Values of 1,000 bytes that shrink to 300.
    struct Values {
        policy: Policy,
        all: Vec<Seen>,
    }

    impl Values {
        fn new(count: usize, state: State, level: u8) -> Values {
            let mut policy = Policy::default();
            policy.set_settings(ON);
            let seen = Seen {
                state,
                heat: Heat { level, is_used: false },
                uncompressed: 1000,
                stored: 1000,
                has_nodes: false,
                is_outdated: false,
                should_wait: false,
            };
            Values { policy, all: vec![seen; count] }
        }

        /// Makes a round, and returns how many values are uncompressed then.
        fn round(&mut self) -> usize {
            self.policy.begin_round();
            for seen in &mut self.all {
                seen.state = match self.policy.judge(*seen, self.policy.settings.of_values, true) {
                    Verdict::Leave(state) => state,
                    Verdict::Compress => State::Compressed,
                    Verdict::KeepEnds => State::Hot,
                    Verdict::Release => State::Uncompressed,
                };
                seen.heat = seen.heat.cooled();
            }
            self.policy.end_round();
            self.all.iter().filter(|seen| seen.state != State::Compressed).count()
        }
    }

    #[test]
    fn cold_values_are_compressed_by_the_second_round_and_then_no_round_is_wanted() {
        let mut values = Values::new(1000, State::Young, 0);
        assert_eq!((values.round(), values.policy.is_unsettled()), (1000, true));
        assert_eq!(
            (values.round(), values.policy.is_unsettled(), values.policy.wants_round()),
            (0, false, false)
        );
    }

    #[test]
    fn hot_values_are_compressed_when_they_have_cooled() {
        let mut values = Values::new(1000, State::Hot, 15);
        assert_eq!([(); 5].map(|()| values.round()), [1000, 1000, 1000, 0, 0]);
        assert!(!values.policy.wants_round());
    }

    #[test]
    fn one_round_settles_a_full_node_and_a_full_cache_keeps_its_hot_values() {
        for (at_limit, left) in [(AtLimit::Refuses, ALLOWANCE / 2 * 3 / 1000), (AtLimit::Evicts, 20_000)] {
            let mut values = Values::new(20_000, State::Hot, 15);
            values.round();
            assert!(values.policy.is_unsettled() && !values.policy.needs_round());
            values.policy.room = Room { used: LIMIT, limit: LIMIT, at_limit };
            assert_eq!(values.policy.needs_round(), at_limit == AtLimit::Refuses);
            assert_eq!((values.round(), values.policy.needs_round()), (left, false));
        }
    }

    #[test]
    fn on_a_core_that_is_short_of_time_a_value_is_hot_at_its_second_use() {
        for is_short in [false, true] {
            let Values { mut policy, mut all } = Values::new(1, State::Compressed, 0);
            policy.budget.spend(is_short.into());
            let is_hot = [(); 2].map(|()| {
                all[0].heat = policy.heat_after_use(&all[0], 0);
                all[0].heat.is_hot()
            });
            assert_eq!(is_hot, [false, is_short]);
        }
    }

    #[test]
    fn without_compression_only_a_cache_lets_changed_values_fill_it() {
        for (at_limit, is_admitted) in [(AtLimit::Refuses, false), (AtLimit::Evicts, true)] {
            let Values { mut policy, all } = Values::new(1, State::Young, 0);
            policy.set_settings(Settings::default());
            policy.room = Room { used: LIMIT / 10 * 9, limit: LIMIT, at_limit };
            assert_eq!(policy.admit(&all[0]), is_admitted);
        }
    }

    #[test]
    fn without_compression_values_become_uncompressed_only_in_ample_room() {
        let mut values = Values::new(100, State::Compressed, 0);
        values.policy.set_settings(Settings::default());
        for (percent, uncompressed) in [(100, 0), (85, 0), (80, 100)] {
            values.policy.room =
                Room { used: LIMIT * percent / 100, limit: LIMIT, at_limit: AtLimit::Evicts };
            assert_eq!(values.policy.wants_round(), uncompressed > 0);
            assert_eq!(values.round(), uncompressed, "{percent} %");
        }
    }
}
