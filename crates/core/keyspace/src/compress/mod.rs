//! Compression of values in memory. The crate `compression` has the codec and decides; this module applies that to records.
//!
//! ```text
//!     a write --> the record gets a tag --> where memory is tight: compressed after the command      (this file)
//!     a use   --> the tag gets warmer
//!     a round --> each tag cools, and its value is compressed, made uncompressed, or left            (walk.rs, recode.rs)
//!     a read  --> the uncompressed bytes, beside the record                                          (decompressed.rs)
//! ```
//!
//! 1. Compression changes no value: no watcher, index, log or snapshot hears of it.
//! 2. Values leave the keyspace uncompressed, except for the nodes of lists and streams, which need no dictionary.
//! 3. Until compression is first turned on, each hook costs one comparison.

mod decompressed;
mod recode;
#[cfg(test)]
mod tests;
mod walk;

use crate::keyspace::Keyspace;
use crate::place::{Place, hash};
use crate::record::{Draft, Record, Tag};
use crate::value::{NewValue, ValueType};
use compression::{Compressor, Effort, Learner, Policy, Room, Settings, State, Training, Verdict};
use datatypes::collection::Large;
pub(crate) use decompressed::Decompressed;
use slot::Slot;
use std::sync::Arc;
pub use walk::Stepped;
use walk::Walk;

/// Compressed copies may exceed `maxmemory` by one of so many parts, because they have another dictionary than their originals.
pub const COPIES_LEEWAY: i64 = 32;
/// A command pays for the nodes of a list or stream with so many nanoseconds, and so many more for each byte that it has added.
const NODES_NS: u64 = 200_000;
const NODES_NS_FOR_A_BYTE: u64 = 16;
/// So many values that a command has written may wait for its end.
const MOST_WRITTEN: usize = 16;
/// A longer list of written keys is not kept.
const WRITTEN_KEPT: usize = 1024;

/// Counts of compressed values. Values go from core to core, so only the sum over all cores has a meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Compressed {
    /// The values that are compressed, whole or in part.
    pub values: i64,
    /// The bytes that the compressed parts would take without compression.
    pub uncompressed: i64,
    /// The bytes that they take.
    pub stored: i64,
}

impl std::ops::AddAssign for Compressed {
    fn add_assign(&mut self, other: Compressed) {
        self.values += other.values;
        self.uncompressed += other.uncompressed;
        self.stored += other.stored;
    }
}

/// Where the values of a node come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// From clients.
    #[default]
    Clients,
    /// From its primary.
    Primary,
    /// From a file, or a full sync.
    Load,
}

/// The state of compression on one core.
#[derive(Default)]
pub(crate) struct Compression {
    /// Whether compression has ever been on, so that records may have tags.
    pub is_active: bool,
    /// Whether the value that is being stored has had another key, or comes from another node.
    pub is_storing_copy: bool,
    /// Whether there was such a value since the core has last heard of the room.
    has_got_copy: bool,
    source: Source,
    policy: Policy,
    compressor: Compressor,
    walk: Walk,
    /// The keys that commands have written, and that are to be compressed now.
    written: Vec<(u16, Place)>,
    /// What the core used when these were last compressed.
    used_then: i64,
    /// What the core may use before the room is tight, if that is known. A transaction or a pipeline can get there within a turn.
    tight_from: Option<i64>,
    /// The bytes of new values of which the learner has not heard.
    new_bytes: u64,
    /// The state of the generator of random numbers for heat.
    draws: u32,
    training: Option<Training>,
    /// Memory for a key, and for a value in both forms.
    buffers: [Vec<u8>; 3],
}

impl Compression {
    /// Returns whether the settings ask for the compression of a value, which is or is no large list.
    fn is_wanted(&self, is_large_list: bool) -> bool {
        let settings = self.policy.settings();
        settings.of_values || is_large_list && settings.list_depth > 0
    }

    /// Returns the tag for an uncompressed value that takes the place of one with the tag `old`.
    fn tag_for(&self, draft: &Draft<'_>, old: Option<Tag>) -> Option<Tag> {
        let (is_candidate, is_list, has_compressed) = match &draft.value {
            NewValue::Large(large @ (Large::List(_) | Large::Stream(_))) => {
                (true, matches!(large, Large::List(_)), large.savings().stored > 0)
            }
            NewValue::Large(_) => (false, false, false),
            _ => (self.compressor.takes(draft.inline().len()), false, false),
        };
        // Turning compression off must not make a node grow that has no room.
        let must_not_grow = (old.is_some() || self.is_storing_copy && self.walk.has_met_tags())
            && self.policy.room() != Room::Ample;
        if !(has_compressed || is_candidate && (self.is_wanted(is_list) || must_not_grow)) {
            return None;
        }
        let old = old.unwrap_or(Tag::new(State::Young));
        // A replica has to be as fast as its primary. On a full node, a value must not grow when it loses a part.
        let effort = match () {
            () if self.is_storing_copy || self.source == Source::Load => Effort::Thorough,
            () if self.policy.room() == Room::Full => old.effort,
            () => Effort::Quick,
        };
        Some(Tag { state: if old.state == State::Hot { State::Hot } else { State::Young }, effort, ..old })
    }
}

/// Returns whether a record has a large list, and whether it has a list or stream that consists of nodes.
fn shape_of(record: Record) -> (bool, bool) {
    let value_type = record.is_boxed().then(|| record.value_type());
    (value_type == Some(ValueType::List), matches!(value_type, Some(ValueType::List | ValueType::Stream)))
}

impl Keyspace {
    fn learner(&self) -> &Arc<Learner> {
        self.memory.node().learner()
    }

    /// Sets what is to be compressed.
    pub fn set_compression(&mut self, settings: Settings) {
        let before = self.compression.policy.settings();
        if settings == before {
            return;
        }
        self.compression.is_active = true;
        self.compression.compressor.is_forced = settings.is_test;
        self.compression.policy.set_settings(settings);
        self.compression.walk.hurry();
        if settings.of_values && !before.of_values {
            self.learner().ask();
        }
        self.tell_whether_settled();
    }

    /// Returns whether compression has ever been on. If not, none of the calls for it is needed.
    #[inline]
    pub fn has_compression(&self) -> bool {
        self.compression.is_active
    }

    /// Sets how much memory the node has left, and where its values come from. To be called in each turn. The room becomes tight by
    /// itself when this core has grown by `slack` bytes.
    pub fn set_room_for_values(&mut self, room: Room, slack: i64, source: Source) {
        self.compression.tight_from = Some(self.own_memory().saturating_add(slack));
        let before = std::mem::replace(&mut self.compression.source, source);
        let has_loaded = before == Source::Load && source != Source::Load;
        let is_on = self.compression.policy.settings().of_values;
        let has_got_copies = std::mem::take(&mut self.compression.has_got_copy) || before != Source::Clients;
        let is_filled = is_on && matches!(room, Room::Tight | Room::Full);
        if has_got_copies || !is_filled {
            self.memory.node().set_filled_by_copies(is_filled);
        }
        if has_loaded && is_on {
            // The end of a file may have other data than its beginning.
            self.learner().ask();
        }
        self.compression.policy.set_room(if source == Source::Load && is_on { Room::Tight } else { room });
        if has_loaded || has_got_copies && is_on && room == Room::Full {
            self.look_at_learner();
        }
        self.look_at_dictionary();
        self.tell_whether_settled();
    }

    fn all_slices(&self) -> u64 {
        u64::MAX >> (64 - self.setup().cores)
    }

    fn tell_whether_settled(&self) {
        self.learner()
            .set_unsettled(self.setup().core, self.slices() != 0 && self.compression.policy.is_unsettled());
    }

    /// Returns whether compression may soon free memory on some core, so that the node should neither evict nor refuse yet.
    #[inline]
    pub fn may_compress_more(&self) -> bool {
        let policy = &self.compression.policy;
        policy.settings().of_values
            && !policy.settings().is_test
            && policy.room() != Room::Evicting
            && self.learner().may_free_memory(self.is_filled_by_copies())
    }

    /// Returns whether copies have filled the node, which has not evicted keys since. They may take a little more than their originals.
    pub fn is_filled_by_copies(&self) -> bool {
        self.memory.node().is_filled_by_copies()
    }

    /// Returns the counts of compressed values.
    pub fn compressed(&self) -> Compressed {
        self.memory.compressed
    }

    /// Returns how many dictionaries the node has.
    pub fn dictionaries(&self) -> usize {
        self.learner().shelf.count()
    }

    /// Returns the work for a control thread, if the samples for a new dictionary are complete.
    #[inline]
    pub fn poll_training(&mut self) -> Option<Training> {
        self.compression.training.take()
    }

    /// Gives a value that is about to be stored its tag.
    #[inline]
    pub(crate) fn add_tag(&self, draft: &mut Draft<'_>, old: Option<Record>) {
        if self.compression.is_active && draft.tag.is_none() {
            draft.tag = self.compression.tag_for(draft, old.and_then(Record::tag));
        }
    }

    /// Notes that a command uses the value of a tagged record. Unless the use `counts`, the value gets no warmer.
    #[inline(never)]
    pub(crate) fn note_tagged_use(&mut self, record: Record, counts: bool) {
        self.memory.decompressed.clear();
        if let Some(tag) = record.tag().filter(|_| counts) {
            let Compression { draws, policy, .. } = &mut self.compression;
            *draws = draws.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            record.set_tag(Tag { heat: tag.heat.used((*draws >> 24) as u8), ..tag });
            policy.note_use();
        }
    }

    /// Notes that a record was made or changed.
    #[inline(never)]
    pub(crate) fn note_written(&mut self, db: u16, slot: Slot, record: Record) {
        let Some(tag) = record.tag().filter(|tag| tag.state != State::Compressed) else { return };
        let ((is_list, has_nodes), seed) = (shape_of(record), self.setup().hash_seed);
        if !has_nodes && tag.state != State::Hot {
            record.set_tag(Tag { state: State::Young, ..tag });
        }
        self.compression.has_got_copy |= self.compression.is_storing_copy;
        let used = self.own_memory();
        let Compression { policy, written, tight_from, .. } = &mut self.compression;
        if !policy.room().is_tight() && tight_from.is_some_and(|from| used > from) {
            policy.set_room(Room::Tight);
        }
        let is_at_once = policy.is_eager() || is_list && policy.settings().list_depth > 0;
        if !policy.is_eager() {
            policy.note_uncompressed();
        }
        if is_at_once {
            let key = (db, Place { slot, hash: hash(seed, record.key()) });
            if written.last() != Some(&key) {
                written.push(key);
            }
        }
    }

    /// To be called after each command. The key that was written last waits, because the next command often writes it again.
    #[inline]
    pub fn compress_after_command(&mut self) {
        if self.compression.is_active {
            self.compression.walk.handle_command();
            self.compress_written(usize::from(!self.compression.policy.settings().is_test));
        }
    }

    /// To be called before a command opens a key, so that one with many keys does not leave all of them uncompressed.
    #[inline(always)]
    pub(crate) fn compress_within_command(&mut self) {
        if self.compression.written.len() > MOST_WRITTEN {
            self.compress_written(0);
        }
    }

    /// Frees the uncompressed copies of compressed values that were read. Who reads many keys outside of a command calls this between them.
    #[inline]
    pub fn forget_uncompressed_copies(&mut self) {
        self.memory.decompressed.clear();
    }

    /// To be called before slots leave, and after writes that no command has made.
    #[inline]
    pub(crate) fn compress_all_written(&mut self) {
        if self.compression.is_active {
            self.compress_written(0);
        }
    }

    /// Compresses the values that were written, but for so many last ones.
    #[inline(never)]
    fn compress_written(&mut self, but: usize) {
        self.memory.decompressed.clear();
        if self.compression.written.len() <= but {
            return;
        }
        let grown = (self.own_memory() - self.compression.used_then).max(0) as u64;
        let until_ns = self.compression.compressor.cost_ns + grown * NODES_NS_FOR_A_BYTE;
        let mut written = std::mem::take(&mut self.compression.written);
        for (db, place) in written.drain(..written.len() - but) {
            let found =
                self.record_at(db, place).filter(|record| !record.is_lent() && !record.is_compressed());
            if let Some((record, tag)) = found.and_then(|record| Some((record, record.tag()?))) {
                self.compress_now(db, place, record, tag, until_ns);
            }
        }
        written.shrink_to(WRITTEN_KEPT);
        (self.compression.written, self.compression.used_then) = (written, self.own_memory());
    }

    fn compress_now(&mut self, db: u16, place: Place, record: Record, tag: Tag, until_ns: u64) {
        let Some(seen) = self.look_at(record, tag) else { return };
        let Compression { policy, new_bytes, compressor, .. } = &mut self.compression;
        let verdict = if policy.is_eager() { policy.judge_written(seen) } else { Verdict::KeepEnds };
        let tag = Tag {
            state: if policy.is_eager() && verdict != Verdict::Compress { State::Hot } else { tag.state },
            ..tag
        };
        record.set_tag(tag);
        if seen.has_nodes {
            let until_ns = until_ns.max(compressor.cost_ns) + NODES_NS;
            if !self.compress_ends(place.slot, record, verdict, until_ns) {
                self.compression.policy.note_uncompressed();
            }
        } else if verdict == Verdict::Compress {
            *new_bytes += seen.uncompressed as u64;
            self.compress(db, place, record, tag);
        }
    }

    /// Notes that slots have arrived, in which another core may have written.
    #[inline]
    pub(crate) fn note_arrival(&mut self, is_slice: bool) {
        if self.compression.is_active {
            self.memory.decompressed.clear();
            match is_slice || !self.compression.policy.is_eager() {
                true => self.compression.policy.note_uncompressed(),
                false => self.compression.policy.note_use(),
            }
            self.tell_whether_settled();
        }
    }

    /// Notes that a slice has left.
    pub(crate) fn note_departure(&mut self) {
        if self.compression.is_active {
            self.tell_whether_settled();
        }
    }

    /// Retires the dictionary, because all keys of this core are gone, or all keys of the node.
    pub(crate) fn retire_dictionary(&mut self, are_all_gone: bool) {
        match are_all_gone {
            _ if !self.compression.is_active => {}
            true => self.learner().forget(),
            false => self.learner().make_stale(),
        }
    }
}
