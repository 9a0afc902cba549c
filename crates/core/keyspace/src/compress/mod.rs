//! Compression of values in memory. The crate `compression` has the codec and decides; this module applies that to records.
//!
//! ```text
//!     a write --> the record gets a tag --> where memory is tight: compressed after the command      (commands.rs)
//!     a use   --> the tag gets warmer --> when it is hot: the value becomes uncompressed             (commands.rs)
//!     a round --> each tag cools, and its value is compressed or left                                (walk.rs, recode.rs)
//!     a read  --> the uncompressed bytes, beside the record                                          (decompressed.rs)
//! ```
//!
//! 1. Compression changes no value: no watcher, index, log or snapshot hears of it.
//! 2. Values leave the keyspace uncompressed, except for the nodes of lists and streams, which need no dictionary.
//! 3. Until compression is first turned on, each hook costs one comparison.

mod commands;
mod decompressed;
mod recode;
#[cfg(test)]
mod tests;
mod walk;

use crate::keyspace::Keyspace;
use crate::record::{Draft, Record, Tag};
use crate::value::{NewValue, ValueType};
use commands::Commands;
pub(crate) use commands::Purpose;
use compression::{AtLimit, Compressor, Effort, Learner, Policy, Room, Settings, State, Training};
use datatypes::collection::Large;
pub(crate) use decompressed::Decompressed;
use std::sync::Arc;
pub use walk::Stepped;
use walk::Walk;

/// Compressed copies may exceed `maxmemory` by one of so many parts, because they have another dictionary than their originals.
const COPIES_LEEWAY: i64 = 32;
/// Copies come so fast that they may exceed it by so many bytes before compression has learned from them.
const COPIES_AHEAD: i64 = 64 << 20;
/// A cache that is not full expects more copies for so long after the last one.
const COPIES_MS: u64 = 2_000;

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

/// What a core knows of its node's memory at the beginning of a turn.
#[derive(Clone, Copy, Debug)]
pub struct Usage {
    /// The bytes that the node uses.
    pub used: i64,
    /// The bytes that it may use.
    pub limit: i64,
    /// Whether it makes room by eviction.
    pub may_evict: bool,
    /// Whether it has lately done so.
    pub has_evicted: bool,
    /// Whether it is building an index, which has had room beside compressed values if the node has loaded them.
    pub is_indexing: bool,
    /// Where its values come from.
    pub source: Source,
    /// How many cores may be growing as fast as this one.
    pub active_cores: u8,
    /// The time, unix milliseconds.
    pub now_ms: u64,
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
    /// What it has heard then, and what it used itself.
    heard: Option<(Usage, i64)>,
    /// The least effort with which values are compressed at present.
    effort: Effort,
    /// Whether clients leave many replies unread.
    do_replies_pile_up: bool,
    policy: Policy,
    compressor: Compressor,
    walk: Walk,
    commands: Commands,
    /// The bytes of new values of which the learner has not heard.
    new_bytes: u64,
    training: Option<Training>,
    /// Memory for a key, and for a value in both forms.
    buffers: [Vec<u8>; 3],
}

impl Compression {
    fn active_cores(&self) -> u8 {
        self.heard.map_or(1, |(usage, _)| usage.active_cores.max(1))
    }

    fn source(&self) -> Source {
        self.heard.map(|(usage, _)| usage.source).unwrap_or_default()
    }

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
            && !self.policy.room.is_ample();
        if !(has_compressed || is_candidate && (self.is_wanted(is_list) || must_not_grow)) {
            return None;
        }
        let Some(old) = old else { return Some(Tag::new(State::Young)) };
        let heat = self.policy.heat_after_replacing(old.state, old.heat);
        // On a full node, a value must not grow when it loses a part.
        let effort = if self.policy.room.is_full() { old.effort } else { Effort::Quick };
        let state = if old.state == State::Hot { State::Hot } else { State::Young };
        Some(Tag { state, heat, effort, ..old })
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

    /// Takes the memory of the node. To be called in each turn.
    pub fn set_usage(&mut self, usage: Usage) {
        let Usage { used, limit, source, now_ms, .. } = usage;
        let (before, is_on) = (self.compression.source(), self.compression.policy.settings().of_values);
        self.compression.heard = Some((usage, self.own_memory()));
        self.compression.policy.room = Room { used, limit, ..Room::default() };
        let has_got_copies = std::mem::take(&mut self.compression.has_got_copy)
            || self.compression.policy.room.is_tight() && (before != Source::Clients || usage.is_indexing);
        self.review_copies(has_got_copies);
        let at_limit = match source {
            Source::Primary => AtLimit::Follows,
            Source::Clients if usage.may_evict && self.is_filled_by_copies() => AtLimit::KeepsCopies,
            Source::Clients if usage.may_evict => AtLimit::Evicts,
            Source::Clients | Source::Load => AtLimit::Refuses,
        };
        let does_not_fit = source == Source::Clients && used > limit && self.is_filled_by_copies();
        let Compression { policy, effort, walk, .. } = &mut self.compression;
        policy.room.at_limit = at_limit;
        policy.budget.handle_time(now_ms);
        if does_not_fit && *effort == Effort::Quick {
            policy.note_uncompressed();
        }
        *effort = if does_not_fit { Effort::Thorough } else { Effort::Quick };
        // A dictionary should be there before a load needs it. The end of a file may have other data than its beginning.
        let is_learning_load = source == Source::Load && used > limit / 8;
        let was_learning_load = std::mem::replace(&mut walk.is_learning_load, is_learning_load);
        let asks = is_learning_load && !was_learning_load || before == Source::Load && source != Source::Load;
        if asks && is_on {
            self.learner().ask();
        }
        if asks || has_got_copies && is_on && self.compression.policy.room.is_full() {
            self.look_at_learner();
        }
        self.look_at_dictionary();
        self.tell_whether_settled();
    }

    /// Notes that a copy is about to be stored, whether it can be compressed or not. The other cores hear of it before they see its bytes.
    #[inline]
    pub(crate) fn note_copy(&mut self) {
        if self.compression.is_active && !self.compression.commands.has_taken {
            self.compression.has_got_copy = true;
            self.review_copies(true);
        }
    }

    /// Decides whether the node still awaits copies, or is full of them.
    fn review_copies(&self, has_got_copies: bool) {
        let (node, policy) = (self.memory.node(), &self.compression.policy);
        let Some((Usage { now_ms, has_evicted, .. }, _)) = self.compression.heard else { return };
        let Some(last_ms) = has_got_copies.then_some(now_ms).or_else(|| node.last_copy_ms()) else { return };
        let is_awaited = policy.room.is_full() || now_ms.abs_diff(last_ms) < COPIES_MS;
        node.set_last_copy_ms((is_awaited && policy.settings().of_values && !has_evicted).then_some(last_ms));
    }

    /// Takes into account how this core has grown in its turn. A transaction or a pipeline can fill the node within one.
    #[inline]
    fn review_room(&mut self) {
        if let Some((usage, own)) = self.compression.heard {
            let grown = (self.own_memory() - own).max(0) * i64::from(usage.active_cores);
            self.compression.policy.room.used = usage.used + grown;
        }
    }

    /// Sets whether clients leave many replies unread. Long strings that they read then become uncompressed, and are sent by reference.
    #[inline]
    pub fn set_replies_pile_up(&mut self, do_so: bool) {
        self.compression.do_replies_pile_up = do_so;
    }

    /// Returns how many bytes of a list or stream that is being loaded need no compression.
    pub fn room_for_loading(&self) -> usize {
        let policy = &self.compression.policy;
        let bytes =
            if policy.settings().of_values && !policy.is_eager() { policy.room.ample_bytes() } else { 0 };
        bytes as usize / usize::from(self.setup().cores)
    }

    fn all_slices(&self) -> u64 {
        u64::MAX >> (64 - self.setup().cores)
    }

    fn tell_whether_settled(&self) {
        let policy = &self.compression.policy;
        let is_unsettled = match policy.room.at_limit {
            AtLimit::KeepsCopies => policy.needs_round(),
            _ => policy.is_unsettled(),
        };
        self.learner().set_unsettled(self.setup().core, self.slices() != 0 && is_unsettled);
    }

    /// Returns whether compression may soon free memory on some core, so that the node should neither evict nor refuse yet.
    #[inline]
    pub fn may_compress_more(&self) -> bool {
        let policy = &self.compression.policy;
        policy.settings().of_values
            && !policy.settings().is_test
            && policy.room.at_limit != AtLimit::Evicts
            && self.learner().may_free_memory(self.is_filled_by_copies())
    }

    /// Returns whether copies have filled the node, which has not evicted keys since. They may take a little more than their originals.
    pub fn is_filled_by_copies(&self) -> bool {
        self.compression.policy.room.is_tight() && self.memory.node().last_copy_ms().is_some()
    }

    /// Returns by how many bytes copies may take the node above its `limit`.
    pub fn leeway_of_copies(&self, limit: i64) -> i64 {
        let is_learning = self.is_filled_by_copies() && self.may_compress_more();
        (limit / COPIES_LEEWAY).max(if is_learning { COPIES_AHEAD } else { 0 })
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

    /// Frees the uncompressed copies of compressed values that were read. Who reads many keys outside of a command calls this between them.
    #[inline]
    pub fn forget_uncompressed_copies(&mut self) {
        self.memory.decompressed.clear();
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
