//! Which values are compressed. A core walks over its values in rounds, and asks about each.
//!
//! ```text
//!     written --> young --a round--> uncompressed --a round--> compressed, or incompressible
//!                   '--- read often ------+--> hot <--- read often, and the node has room ------'
//! ```
//!
//! 1. The hottest values stay uncompressed, within an *allowance*: a tenth of the values' uncompressed size. A busy core with ample room
//!    has more use for time than for memory, and allows a third.
//! 2. Where memory is tight, a value is compressed as soon as it is written, and the allowance is a tenth of their stored size.
//! 3. Before a node first evicts a key or refuses a write, its hot values are compressed, too.
//! 4. Reads make a node grow only if it has ample room, or evicts keys anyway.
//! 5. When compression is turned off, values become uncompressed as far as the room is ample.

/// The allowance of a full node's core, and the least one of a core with room.
const LEAST_ALLOWANCE: usize = 128 << 10;
const SMALL_ALLOWANCE: usize = 2 << 20;
/// The bytes that stay uncompressed at the two ends of a list or a stream that is in use, about.
const ENDS: usize = 16 << 10;
/// A value that is less hot is never hot enough: this takes some three uses.
const LEAST_HOT: u8 = 3;
/// An uncompressed value stays hot although it is so much below the threshold.
const HYSTERESIS: u8 = 2;
const LEVELS: usize = 16;
/// A core is busy from this load on.
const BUSY: f64 = 0.6;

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

/// How much memory a node has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Room {
    /// Less than 13/16 are used.
    #[default]
    Ample,
    /// Less than 7/8 are used. The gap keeps values from being decompressed and compressed in turn.
    Scarce,
    /// Less than 63/64 are used, or the node is loading.
    Tight,
    /// The node is about to evict keys or to refuse writes.
    Full,
    /// The node is a full cache.
    Evicting,
}

impl Room {
    /// Returns the room of a node that uses so many bytes, and has lately evicted keys or not.
    pub fn of(used: i64, limit: i64, has_evicted: bool) -> Room {
        match limit - used {
            free if free > limit / 16 * 3 => Room::Ample,
            free if free > limit / 8 => Room::Scarce,
            _ if has_evicted => Room::Evicting,
            free if free > limit / 64 => Room::Tight,
            _ => Room::Full,
        }
    }

    /// Returns by how many bytes such a node can grow before its room is tight.
    pub fn slack(used: i64, limit: i64) -> i64 {
        (limit - limit / 8 - used).max(0)
    }

    /// Rule 4: returns whether hot values may become uncompressed.
    pub fn lets_values_grow(self) -> bool {
        matches!(self, Room::Ample | Room::Evicting)
    }

    /// Returns whether rule 2 holds.
    #[inline]
    pub fn is_tight(self) -> bool {
        !matches!(self, Room::Ample | Room::Scarce)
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
    /// It is uncompressed, and counts for the allowance.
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

/// How often a value is used, in five bits. Two levels more stand for twice as many uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heat {
    /// The level, below 16.
    pub level: u8,
    /// Whether the value was used since the last round.
    pub is_used: bool,
}

impl Heat {
    /// Returns the heat after one more use. `random` is any number, all equally likely.
    #[inline]
    pub fn used(self, random: u8) -> Heat {
        /// The chance to leave each level, of 256.
        const CHANCE: [u16; LEVELS] = [256, 181, 128, 91, 64, 45, 32, 23, 16, 11, 8, 6, 4, 3, 2, 0];
        let rises = u16::from(random) < CHANCE[usize::from(self.level) % LEVELS];
        Heat { level: self.level + u8::from(rises), is_used: true }
    }

    /// Returns the heat after a round.
    pub fn cooled(self) -> Heat {
        Heat {
            level: if self.is_used { self.level.saturating_sub(1) } else { self.level / 2 },
            is_used: false,
        }
    }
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
    /// It is hot, and becomes uncompressed.
    Decompress,
    /// It is hot, and has nodes. Only those at its ends stay uncompressed.
    KeepEnds,
    /// It becomes uncompressed, and is no longer looked after.
    Release,
}

/// What a round has seen.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    /// The bytes that the values of each heat would take of the allowance.
    by_heat: [usize; LEVELS],
    uncompressed: usize,
    stored: usize,
    /// The bytes of the values that the round has left hot, and of those that writes have made hot meanwhile.
    hot: usize,
    admitted: usize,
    /// Whether values were left uncompressed that are not hot.
    has_uncompressed: bool,
    /// Whether a further round may come to another verdict.
    has_unfinished: bool,
    was_busy: bool,
}

/// The policy of one core.
#[derive(Debug, Default)]
pub struct Policy {
    settings: Settings,
    room: Room,
    allowance: usize,
    /// The heat from which on values are hot.
    threshold: u8,
    last: Tally,
    this: Tally,
}

impl Policy {
    /// Returns the settings.
    #[inline]
    pub fn settings(&self) -> Settings {
        self.settings
    }

    /// Returns the room.
    #[inline]
    pub fn room(&self) -> Room {
        self.room
    }

    /// Takes new settings.
    pub fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
        self.note_uncompressed();
        self.choose_threshold();
    }

    /// Takes the room that the node has.
    #[inline]
    pub fn set_room(&mut self, room: Room) {
        if std::mem::replace(&mut self.room, room) != room {
            self.choose_threshold();
        }
    }

    /// Takes a tick. The core was busy for this part of the last second. That counts until the end of the next round.
    pub fn handle_load(&mut self, load: f64) {
        self.this.was_busy |= load > BUSY;
    }

    /// Returns whether values are compressed when they are written.
    #[inline]
    pub fn is_eager(&self) -> bool {
        self.room.is_tight() || self.settings.is_test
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

    /// Returns whether a round may have something to do.
    pub fn wants_round(&self) -> bool {
        (self.last.has_unfinished || self.this.has_unfinished)
            && (self.settings.is_on() || self.room == Room::Ample)
    }

    /// Returns whether a round would free memory if the node were full.
    pub fn is_unsettled(&self) -> bool {
        let is_so =
            |tally: &Tally| tally.has_uncompressed || tally.hot + tally.admitted > 3 * LEAST_ALLOWANCE;
        self.settings.of_values && (is_so(&self.last) || is_so(&self.this))
    }

    /// Begins a round. It will see all values that are there by now.
    pub fn begin_round(&mut self) {
        let Tally { has_uncompressed, has_unfinished, admitted, was_busy, .. } =
            std::mem::take(&mut self.this);
        self.this.was_busy = was_busy;
        self.last.has_uncompressed |= has_uncompressed;
        self.last.has_unfinished |= has_unfinished;
        self.last.admitted += admitted;
    }

    /// Ends a round.
    pub fn end_round(&mut self) {
        self.last = std::mem::take(&mut self.this);
        self.choose_threshold();
    }

    fn choose_threshold(&mut self) {
        self.allowance = match self.room {
            _ if self.settings.is_test || !self.settings.of_values => 0,
            Room::Ample if self.last.was_busy => (self.last.uncompressed / 3).max(SMALL_ALLOWANCE),
            Room::Ample | Room::Scarce => (self.last.uncompressed / 10).max(SMALL_ALLOWANCE),
            Room::Tight | Room::Evicting => (self.last.stored / 10).max(LEAST_ALLOWANCE),
            Room::Full => LEAST_ALLOWANCE,
        };
        // The hysteresis needs the rest of the allowance.
        let fits = |level: &u8| {
            self.last.by_heat[usize::from(*level)..].iter().sum::<usize>() <= self.allowance / 3 * 2
        };
        self.threshold = (LEAST_HOT..LEVELS as u8).find(fits).unwrap_or(LEVELS as u8 - 1);
    }

    /// Returns the bytes that a value takes of the allowance if it is hot.
    fn claim_of(&self, seen: &Seen) -> usize {
        match seen.has_nodes && seen.uncompressed > self.allowance / 4 {
            true => seen.uncompressed.min(ENDS),
            false => seen.uncompressed,
        }
    }

    /// Judges a value that a round meets. Unless the round `ages` the values, it follows the last one too closely to tell anything.
    pub fn judge(&mut self, seen: Seen, is_wanted: bool, ages: bool) -> Verdict {
        let verdict = match is_wanted {
            true => self.judge_wanted(seen, ages),
            false if self.room == Room::Ample => Verdict::Release,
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
        if seen.state == State::Incompressible {
            return if seen.is_outdated { Verdict::Compress } else { Verdict::Leave(seen.state) };
        }
        let (claim, is_uncompressed) = (self.claim_of(&seen), seen.state != State::Compressed);
        self.this.by_heat[usize::from(seen.heat.level) % LEVELS] += claim;
        (self.this.uncompressed, self.this.stored) =
            (self.this.uncompressed + seen.uncompressed, self.this.stored + seen.stored);
        let may_grow = self.room.lets_values_grow();
        let is_hot = match seen.state {
            State::Hot => {
                seen.heat.level + HYSTERESIS >= self.threshold
                    && self.this.hot + claim <= self.allowance / 2 * 3
            }
            _ => {
                seen.heat.level >= self.threshold
                    && self.this.hot + claim <= self.allowance
                    && (is_uncompressed || may_grow)
            }
        };
        if is_hot {
            self.this.hot += claim;
            return match seen.has_nodes {
                true if claim < seen.uncompressed => Verdict::KeepEnds,
                _ if may_grow && seen.stored < seen.uncompressed => Verdict::Decompress,
                _ if is_uncompressed => Verdict::Leave(State::Hot),
                _ => Verdict::Leave(State::Compressed),
            };
        }
        match seen.state {
            State::Compressed if !seen.is_outdated => Verdict::Leave(State::Compressed),
            State::Compressed => Verdict::Compress,
            _ if self.is_eager() => Verdict::Compress,
            State::Young if !ages => Verdict::Leave(State::Young),
            State::Young => Verdict::Leave(State::Uncompressed),
            _ if seen.should_wait || !ages => Verdict::Leave(State::Uncompressed),
            _ => Verdict::Compress,
        }
    }

    /// Judges a value that has just been written, if [`Policy::is_eager`].
    pub fn judge_written(&mut self, seen: Seen) -> Verdict {
        let claim = if seen.has_nodes { seen.uncompressed.min(ENDS) } else { seen.uncompressed };
        if seen.state != State::Hot {
            if seen.heat.level < self.threshold || self.this.admitted + claim > self.allowance {
                return Verdict::Compress;
            }
            self.this.admitted += claim;
        }
        match seen.has_nodes {
            true => Verdict::KeepEnds,
            false => Verdict::Leave(State::Hot),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::learner::mix;

    const ON: Settings = Settings { of_values: true, list_depth: 0, is_test: false };

    /// Values of 1,000 bytes that shrink to 300.
    struct Values {
        policy: Policy,
        all: Vec<(State, Heat)>,
        draws: u64,
    }

    impl Values {
        fn new(count: usize) -> Values {
            let mut policy = Policy::default();
            policy.set_settings(ON);
            Values { policy, all: vec![(State::Young, Heat::default()); count], draws: 0 }
        }

        fn round(&mut self) {
            self.policy.begin_round();
            for (state, heat) in &mut self.all {
                let stored = if *state == State::Compressed { 300 } else { 1000 };
                let seen = Seen {
                    state: *state,
                    heat: *heat,
                    uncompressed: 1000,
                    stored,
                    has_nodes: false,
                    is_outdated: false,
                    should_wait: false,
                };
                *state = match self.policy.judge(seen, self.policy.settings.of_values, true) {
                    Verdict::Leave(state) => state,
                    Verdict::Compress => State::Compressed,
                    Verdict::Decompress | Verdict::KeepEnds => State::Hot,
                    Verdict::Release => State::Uncompressed,
                };
                *heat = heat.cooled();
            }
            self.policy.end_round();
        }

        /// Reads values by Zipf's law, and makes a round. Returns the part of the reads that have met a compressed value.
        fn read(&mut self, reads: usize) -> f64 {
            let mut met = 0;
            for _ in 0..reads {
                self.draws += 1;
                let (random, count) = (mix(self.draws), self.all.len());
                let rank = (count as f64).powf((random >> 11) as f64 / (1u64 << 53) as f64) as usize;
                let (state, heat) = &mut self.all[rank * 7919 % count];
                met += usize::from(*state == State::Compressed);
                *heat = heat.used(random as u8);
            }
            self.policy.note_use();
            self.round();
            met as f64 / reads as f64
        }

        fn uncompressed(&self) -> usize {
            self.all.iter().filter(|(state, _)| *state != State::Compressed).count()
        }
    }

    #[test]
    fn cold_values_are_compressed_by_the_second_round_and_then_no_round_is_wanted() {
        let mut values = Values::new(1000);
        values.round();
        assert_eq!((values.uncompressed(), values.policy.is_unsettled()), (1000, true));
        values.round();
        assert_eq!(
            (values.uncompressed(), values.policy.is_unsettled(), values.policy.wants_round()),
            (0, false, false)
        );
    }

    #[test]
    fn the_hottest_tenth_becomes_uncompressed_and_is_compressed_again_when_it_cools() {
        let mut values = Values::new(100_000);
        (0..2).for_each(|_| values.round());
        let met = (0..8).map(|_| values.read(500_000)).last();
        assert!(
            met < Some(0.25) && (5_000..15_000).contains(&values.uncompressed()),
            "{met:?}, {}",
            values.uncompressed()
        );
        (0..6).for_each(|_| values.round());
        assert_eq!((values.uncompressed(), values.policy.wants_round()), (0, false));
    }

    #[test]
    fn a_busy_core_keeps_more_values_uncompressed_while_it_has_ample_room() {
        let mut values = Values::new(100_000);
        let mut uncompressed_at = |load, room| {
            values.policy.set_room(room);
            for _ in 0..6 {
                values.policy.handle_load(load);
                values.read(1_000_000);
            }
            values.uncompressed()
        };
        assert!((20_000..50_000).contains(&uncompressed_at(1.0, Room::Ample)));
        assert!(uncompressed_at(1.0, Room::Scarce) <= 15_000 && uncompressed_at(0.3, Room::Ample) <= 15_000);
    }

    #[test]
    fn reads_make_no_value_uncompressed_unless_the_node_has_room_or_evicts() {
        for (room, grows) in
            [(Room::Scarce, false), (Room::Tight, false), (Room::Full, false), (Room::Evicting, true)]
        {
            let mut values = Values::new(20_000);
            (0..2).for_each(|_| values.round());
            values.policy.set_room(room);
            (0..3).for_each(|_| _ = values.read(100_000));
            assert_eq!(values.uncompressed() > 0, grows, "{room:?}");
        }
    }

    #[test]
    fn one_round_of_a_full_node_settles_it() {
        let mut values = Values::new(20_000);
        (0..3).for_each(|_| _ = values.read(100_000));
        assert!(values.policy.is_unsettled());
        values.policy.set_room(Room::Full);
        values.read(100_000);
        assert!(!values.policy.is_unsettled() && values.uncompressed() * 1000 <= 2 * LEAST_ALLOWANCE);
    }

    #[test]
    fn without_compression_values_become_uncompressed_only_in_ample_room() {
        let mut values = Values::new(100);
        (0..2).for_each(|_| values.round());
        values.policy.set_settings(Settings::default());
        for (room, uncompressed) in [(Room::Evicting, 0), (Room::Scarce, 0), (Room::Ample, 100)] {
            values.policy.set_room(room);
            assert_eq!(values.policy.wants_round(), uncompressed > 0);
            values.round();
            assert_eq!(values.uncompressed(), uncompressed, "{room:?}");
        }
    }
}
