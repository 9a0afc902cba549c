//! The rounds of a core over its values.
//!
//! 1. A round *ages* the values if the last such round began [`ROUND_MS`] ago. A round for samples, for a new dictionary or for a
//!    node that must compress begins at once.
//! 2. A step ends when its estimated time is used up. A list or a stream may take many steps.
//! 3. There is no round while nothing can have changed. A slot that is lent waits for the next one.

use super::{Source, shape_of};
use crate::cursor::{Cursor, PREFIX_BITS};
use crate::keyspace::Keyspace;
use crate::place::{Place, hash};
use crate::record::{Record, Tag};
use crate::value::INLINE_MAX;
use compression::{DictionaryId, Sampling, Seen, State, Urgency, Verdict};
use datatypes::stored::Recoding;
use slot::Slot;

const ROUND_MS: u64 = 4_000;
/// A key that expires so soon is not worth compressing.
const SOON_MS: u64 = 20_000;
/// The records that are fetched together.
const BATCH: usize = 32;
/// About how many nanoseconds it takes to enter a table, and to look at a record.
const TABLE_NS: u64 = 150;
const RECORD_NS: u64 = 40;
const TEST_NS: u64 = 1_000;
/// When rounds have freed this part of a core's memory, the holes are closed.
const WORTH_DEFRAGMENTING: i64 = 16;

/// The rounds of a core.
#[derive(Default)]
pub(super) struct Walk {
    round: Option<Round>,
    now_ms: u64,
    /// When the last round has begun that ages the values.
    aged_ms: u64,
    /// Whether the next round begins at once.
    is_hurried: bool,
    /// Whether the node is loading, and has so much by now that it may need a dictionary.
    pub is_learning_load: bool,
    /// How often the dictionary had changed when the core has last looked.
    changes: u64,
    /// Whether the last round has met a tagged record.
    has_met_tags: bool,
    /// What the core used after the last step, and what the steps have freed since the holes were last closed.
    used_then: i64,
    freed: i64,
    batch: Vec<(u64, Record)>,
}

struct Round {
    db: u16,
    cursor: Cursor,
    ages: bool,
    has_met_tags: bool,
    sampling: Option<Sampling>,
    /// The list or stream whose nodes are being recoded, with its database.
    within: Option<(u16, Place, Verdict, Recoding)>,
}

/// What a step has achieved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stepped {
    /// Whether the next turn has a step to take.
    pub has_more: bool,
    /// Whether so much has been freed that the allocators should give their free pages back.
    pub has_freed_much: bool,
}

impl Walk {
    /// Lets the next round begin at once.
    pub fn hurry(&mut self) {
        self.is_hurried = true;
    }

    pub fn has_met_tags(&self) -> bool {
        self.has_met_tags || self.round.as_ref().is_some_and(|round| round.has_met_tags)
    }
}

impl Keyspace {
    /// Takes a tick.
    pub fn handle_compression_tick(&mut self, now_ms: u64) {
        self.compression.policy.budget.handle_time(now_ms);
        self.compression.walk.now_ms = now_ms;
        self.look_at_learner();
    }

    /// Tells the learner what is new, and lets it begin an attempt.
    pub(super) fn look_at_learner(&mut self) {
        let (settings, new_bytes) =
            (self.compression.policy.settings(), std::mem::take(&mut self.compression.new_bytes));
        if !settings.of_values {
            return self.learner().stop();
        }
        self.learner().handle_new(new_bytes);
        if settings.is_test && new_bytes > 0 {
            self.learner().ask();
        }
        let urgency = match self.compression.source() {
            Source::Load if !self.compression.walk.is_learning_load => return,
            Source::Load => Urgency::Loading,
            _ if self.compression.policy.room.is_pressing() => Urgency::Pressing,
            _ => Urgency::Usual,
        };
        self.learner().begin_if_due(self.compression.walk.now_ms, self.all_slices(), urgency);
    }

    /// Has all values compressed anew if the dictionary has changed.
    pub(super) fn look_at_dictionary(&mut self) {
        let changes = self.learner().shelf.changes();
        if std::mem::replace(&mut self.compression.walk.changes, changes) != changes {
            self.compression.policy.note_uncompressed();
            self.compression.walk.hurry();
        }
    }

    /// Returns whether ticks will bring work for compression.
    pub fn is_compressing(&self) -> bool {
        let super::Compression { is_active, walk, policy, .. } = &self.compression;
        *is_active && self.slices() != 0 && (walk.round.is_some() || policy.wants_round())
    }

    /// To be called at the end of each turn: takes the step that is due. Only slots that `home` accepts are touched.
    pub fn compress_some(&mut self, home: impl Fn(Slot) -> bool) -> Stepped {
        self.compress_all_written();
        let is_test = self.compression.policy.settings().is_test;
        if is_test {
            self.look_at_learner();
        }
        let (room, before) = (self.compression.policy.room, self.own_memory());
        let (is_sampling, is_loading) =
            (self.learner().misses(self.slices()), self.compression.source() == Source::Load);
        if is_loading && !is_sampling && !self.compression.policy.is_eager() {
            return Stepped::default();
        }
        let super::Compression { policy, walk, .. } = &mut self.compression;
        let (is_needed, budget) = (policy.needs_round() || is_sampling, &mut policy.budget);
        let is_pressed = is_needed && room.is_pressing();
        let is_hurried = is_pressed && room.is_full() || is_loading && is_sampling;
        match is_pressed {
            true => budget.handle_growth((before - walk.used_then).max(0) as u64),
            false => budget.drop_owed(),
        }
        walk.used_then = before;
        budget.handle_turn();
        // A test gets a step in each turn, also where no time passes.
        let slice_ns = budget.slice_ns(is_hurried).max(if is_test { TEST_NS } else { 0 });
        if slice_ns == 0 {
            return Stepped {
                has_more: walk.round.is_some() && budget.has_time_left(false),
                has_freed_much: false,
            };
        }
        let Some(mut round) = walk.round.take().or_else(|| self.begin_round(is_pressed)) else {
            self.compression.policy.budget.drop_owed();
            return Stepped::default();
        };
        let begun_ns = self.compression.compressor.cost_ns;
        let is_over = self.go_on(&mut round, begun_ns + slice_ns, home);
        let after = self.own_memory();
        let super::Compression { policy, walk, compressor, .. } = &mut self.compression;
        policy.budget.handle_step((compressor.cost_ns - begun_ns).max(TABLE_NS), is_hurried);
        (walk.used_then, walk.freed) = (after, walk.freed + before - after);
        let has_more = policy.budget.has_time_left(is_hurried);
        if !is_over {
            walk.round = Some(round);
            return Stepped { has_more, has_freed_much: false };
        }
        Stepped { has_more, has_freed_much: self.end_round(round) }
    }

    /// Does the rounds that are due at this time, and trains dictionaries, without a pause. This is for tools and tests.
    pub fn compress_at_once(&mut self, now_ms: u64) {
        self.compress_all_written();
        self.handle_compression_tick(now_ms);
        while let Some(mut round) = self.compression.walk.round.take().or_else(|| self.begin_round(false)) {
            self.go_on(&mut round, u64::MAX, |_| true);
            self.end_round(round);
            self.poll_training().into_iter().for_each(compression::Training::run);
            self.look_at_dictionary();
        }
    }

    /// Rules 1 and 3: returns a new round, if one is due.
    fn begin_round(&mut self, is_urgent: bool) -> Option<Round> {
        let (slices, wants_round) = (self.slices(), self.compression.policy.wants_round());
        let is_sampling = self.learner().misses(slices);
        let walk = &mut self.compression.walk;
        let ages = walk.now_ms.abs_diff(walk.aged_ms) >= ROUND_MS;
        if slices == 0 || !(is_sampling || wants_round && (ages || is_urgent || walk.is_hurried)) {
            return None;
        }
        (walk.aged_ms, walk.is_hurried) = (if ages { walk.now_ms } else { walk.aged_ms }, false);
        self.compression.policy.begin_round();
        let sampling = self.learner().begin_round(slices);
        Some(Round { db: 0, cursor: Cursor::START, ages, has_met_tags: false, sampling, within: None })
    }

    /// Ends a round. Returns whether the rounds have freed much.
    fn end_round(&mut self, round: Round) -> bool {
        self.compression.policy.end_round();
        if let Some(sampling) = round.sampling {
            let training =
                self.learner().end_round(sampling, self.slices(), self.compression.policy.settings().is_test);
            self.compression.training = training.or(self.compression.training.take());
        }
        self.look_at_learner();
        self.tell_whether_settled();
        let walk = &mut self.compression.walk;
        (walk.has_met_tags, walk.freed) = (round.has_met_tags, walk.freed.max(0));
        let has_freed_much = walk.freed > self.memory.used() / WORTH_DEFRAGMENTING;
        if has_freed_much {
            walk.freed = 0;
            self.defragment_thoroughly();
        }
        has_freed_much
    }

    /// Goes on until the compressor's cost reaches `until_ns`. Returns whether the round is over.
    fn go_on(&mut self, round: &mut Round, until_ns: u64, home: impl Fn(Slot) -> bool) -> bool {
        while self.compression.compressor.cost_ns < until_ns {
            if round.within.is_some() {
                self.go_on_within(round, until_ns, &home);
                continue;
            }
            if round.db == self.setup().databases {
                return true;
            }
            let from = round.cursor.slot().expect("the cursor is within the slots");
            let Some(slot) = self.next_slot_with_keys(round.db, from.get()) else {
                (round.db, round.cursor) = (round.db + 1, Cursor::START);
                continue;
            };
            self.compression.compressor.cost_ns += TABLE_NS;
            let prefix = match home(slot) && self.holds(slot) {
                true => self.go_on_in_table(
                    round,
                    slot,
                    if slot == from { round.cursor.prefix() } else { 0 },
                    until_ns,
                ),
                false => {
                    self.compression.policy.note_use();
                    1 << PREFIX_BITS
                }
            };
            round.cursor = if prefix >> PREFIX_BITS == 0 {
                Cursor::within(slot, prefix)
            } else {
                Cursor::at_slot(slot.get() + 1)
            };
            if prefix >> PREFIX_BITS != 0 && round.cursor == Cursor::START {
                round.db += 1;
            }
        }
        false
    }

    /// Visits some records of a table, from a hash prefix on. Returns the prefix at which to go on.
    fn go_on_in_table(&mut self, round: &mut Round, slot: Slot, from: u64, until_ns: u64) -> u64 {
        let (seed, mut batch) = (self.setup().hash_seed, std::mem::take(&mut self.compression.walk.batch));
        let table = self.table(round.db, slot).expect("the slot has keys");
        let mut next =
            table.walk(&|key| hash(seed, key), from, BATCH, |hash, record| batch.push((hash, record)));
        batch.sort_unstable_by_key(|(hash, _)| *hash);
        let mut last = None;
        for (hash, record) in batch.drain(..) {
            let prefix = hash >> (64 - PREFIX_BITS);
            if last.replace(prefix).is_some_and(|last| last < prefix)
                && (round.within.is_some() || self.compression.compressor.cost_ns >= until_ns)
            {
                next = prefix;
                break;
            }
            self.visit(round, Place { slot, hash }, record);
        }
        self.compression.walk.batch = batch;
        next
    }

    fn visit(&mut self, round: &mut Round, place: Place, record: Record) {
        self.compression.compressor.cost_ns += RECORD_NS;
        let is_wanted = self.compression.is_wanted(shape_of(record).0);
        round.has_met_tags |= record.is_tagged();
        // A value that is older than the setting counts as cold.
        let Some(tag) = record.tag().or(is_wanted.then(|| Tag::new(State::Uncompressed))) else { return };
        let Some(mut seen) = self.look_at(record, tag) else { return };
        if !seen.has_nodes {
            seen.is_outdated =
                seen.uncompressed <= INLINE_MAX && tag.dictionary != self.learner().shelf.current();
            self.offer_sample(round, place, record, &seen);
            let is_learning =
                self.learner().is_busy() && self.learner().shelf.current() == DictionaryId::NONE;
            let expires_soon = record.expiry().is_some_and(|at| at < self.compression.walk.now_ms + SOON_MS);
            seen.is_outdated |= tag.state == State::Compressed && tag.effort < self.compression.effort;
            seen.should_wait = expires_soon || is_learning && seen.uncompressed <= INLINE_MAX;
        }
        let verdict = self.compression.policy.judge(seen, is_wanted, round.ages);
        let state = match verdict {
            Verdict::Leave(state) => state,
            Verdict::KeepEnds => State::Hot,
            Verdict::Compress | Verdict::Release => State::Uncompressed,
        };
        if tag.state == State::Young && state != State::Young && !seen.has_nodes {
            self.compression.new_bytes += seen.uncompressed as u64;
        }
        let tag = Tag { state, heat: if round.ages { tag.heat.cooled() } else { tag.heat }, ..tag };
        if seen.has_nodes {
            let record = self.retag(round.db, place, record, Some(tag));
            let recoding = self.recoding_for(record, verdict);
            round.within = (recoding.kept < usize::MAX || recoding.opens)
                .then_some((round.db, place, verdict, recoding));
            return;
        }
        match verdict {
            Verdict::Leave(_) if record.is_tagged() => record.set_tag(tag),
            Verdict::Leave(_) => {}
            Verdict::Compress => self.compress(round.db, place, record, tag),
            Verdict::Release => _ = self.retag(round.db, place, record, None),
            Verdict::KeepEnds => unreachable!("the value has no nodes"),
        }
    }

    /// Gives the learner a value if it wants it.
    fn offer_sample(&mut self, round: &mut Round, place: Place, record: Record, seen: &Seen) {
        let Some(sampling) = round.sampling.as_mut().filter(|_| seen.uncompressed <= INLINE_MAX) else {
            return;
        };
        sampling.passed += seen.uncompressed as u64;
        let (learner, uncompressed) = (self.memory.node().learner(), &mut self.compression.buffers[1]);
        if let Some(draw) = learner.draw(sampling, place.hash).filter(|_| !record.is_boxed()) {
            record.read_uncompressed(&learner.shelf, uncompressed);
            learner.add_sample(sampling, draw, uncompressed);
            self.compression.compressor.cost_ns += compression::decompression_ns(uncompressed.len());
        }
    }

    /// Goes on with the nodes of a list or stream, unless its key has gone or the node has no more room for uncompressed ones.
    fn go_on_within(&mut self, round: &mut Round, until_ns: u64, home: impl Fn(Slot) -> bool) {
        let Some((db, place, verdict, mut recoding)) = round.within.take() else { return };
        let room = self.compression.policy.room;
        let found = home(place.slot).then(|| self.record_at(db, place)).flatten();
        let may_go_on = recoding.kept < usize::MAX || room.is_ample();
        let Some(record) = found.filter(|&record| may_go_on && record.is_tagged() && shape_of(record).1)
        else {
            return self.compression.policy.note_use();
        };
        if !self.rework_nodes(place.slot, record, |nodes, compressor| {
            nodes.recode(&mut recoding, compressor, until_ns)
        }) {
            round.within = Some((db, place, verdict, recoding));
        } else if verdict == Verdict::Release {
            // The list may have changed between two steps, so that some of its nodes were missed.
            match record.entry().savings().stored {
                0 => _ = self.retag(db, place, record, None),
                _ => self.compression.policy.note_use(),
            }
        }
    }
}
