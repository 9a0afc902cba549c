//! Gives a record another stored form of the same value.

#![allow(unsafe_code)]

use super::{Compression, shape_of};
use crate::keyspace::Keyspace;
use crate::place::Place;
use crate::record::{Boxed, Draft, Header, Record, Tag};
use crate::value::{INLINE_MAX, NewValue, ValueRef};
use compression::{Dictionary, DictionaryId, Effort, Seen, State, Verdict};
use datatypes::list::ListRef;
use datatypes::stored::{Nodes, Recoding};
use datatypes::stream::StreamRef;
use slot::Slot;
use std::sync::Arc;

/// Buffers that have grown beyond this are not kept.
const BUFFER_KEPT: usize = 64 << 10;

impl Keyspace {
    /// Returns what the policy has to know of a value, if that can be compressed. A round adds what only it needs.
    #[inline]
    pub(super) fn look_at(&self, record: Record, tag: Tag) -> Option<Seen> {
        let entry = record.entry();
        let (stored, saved) = match record.is_boxed().then(|| entry.value()) {
            None => (entry.untagged().len(), None),
            Some(ValueRef::Str(string)) => (string.bytes.len(), None),
            Some(ValueRef::List(ListRef::Large(list))) => (list.memory(), Some(list.savings().saved())),
            Some(ValueRef::Stream(StreamRef::Large(it))) => (it.memory(), Some(it.savings().saved())),
            Some(_) => return None,
        };
        let (uncompressed, has_nodes) = match saved {
            Some(saved) => (stored + saved, true),
            None if tag.state == State::Compressed => (record.header()?.len, false),
            None => (stored, false),
        };
        (has_nodes || tag.state == State::Compressed || self.compression.compressor.takes(uncompressed))
            .then_some(Seen {
                state: tag.state,
                heat: tag.heat,
                uncompressed,
                stored,
                has_nodes,
                is_outdated: false,
                should_wait: false,
            })
    }

    /// Stores a value that a record has already, in another form. Returns the record that has it from now on.
    fn rewrite(
        &mut self,
        db: u16,
        place: Place,
        old: Record,
        value: NewValue<'_>,
        tag: Option<Tag>,
    ) -> Record {
        let (key, has_parts) = (&mut self.compression.buffers[0], old.volatility().parts);
        key.clear();
        key.extend_from_slice(old.key());
        let draft = Draft { tag, ..Draft::new(key, value, old.expiry(), old.clock()) };
        // SAFETY: the table gets the new record below, and only compares the old one.
        let (record, boxed) = unsafe { old.replace(self.memory.of(place.slot), draft) };
        key.shrink_to(BUFFER_KEPT);
        self.garbage.discard(boxed);
        record.set_parts_expire(has_parts);
        if record != old {
            self.database(db).slots[place.slot.index()].repoint(place.hash, old, record);
        }
        if self.memory.grown > self.biggest.bound() {
            self.note_big(db, place.slot, record);
        }
        record
    }

    /// Gives a record another tag, or none. A value that is compressed as a whole becomes uncompressed.
    pub(crate) fn retag(&mut self, db: u16, place: Place, record: Record, tag: Option<Tag>) -> Record {
        if let Some(tag) = tag.filter(|_| record.is_tagged() && !record.is_compressed()) {
            record.set_tag(tag);
            return record;
        }
        self.compression.compressor.cost_ns +=
            compression::decompression_ns(record.header().map_or(0, |header| header.len));
        let (orphaned, mut bytes) = (self.memory.orphaned, Vec::new());
        let value = record.take_value(self.memory.of(place.slot)).into_new(&mut bytes);
        // The record keeps a buffer that replies may share.
        self.memory.orphaned = orphaned;
        self.rewrite(db, place, record, value, tag)
    }

    /// Compresses a string or a compact collection with the current dictionary, or notes that it does not shrink.
    pub(super) fn compress(&mut self, db: u16, place: Place, record: Record, tag: Tag) {
        // Compressing a string frees nothing while replies send it by reference.
        let is_sent = self.compression.do_replies_pile_up
            && record.is_boxed()
            && record.entry().string().shared.is_some_and(|buffer| Arc::strong_count(buffer) > 1);
        if is_sent || self.pins.has(db, place, record) {
            return self.compression.policy.note_use();
        }
        let tag = Tag { effort: tag.effort.max(self.compression.effort), ..tag };
        let Compression { compressor, buffers: [_, uncompressed, stored], .. } = &mut self.compression;
        let (shelf, entry, mut stored) =
            (&self.memory.node().learner().shelf, record.entry(), std::mem::take(stored));
        let uncompressed = match record.is_boxed() {
            true => entry.string().bytes,
            false if record.is_compressed() => {
                record.read_uncompressed(shelf, uncompressed);
                compressor.cost_ns += compression::decompression_ns(uncompressed.len());
                uncompressed
            }
            false => entry.untagged(),
        };
        let elements = record.read_bytes(uncompressed).length().unwrap_or(0);
        stored.clear();
        Header { len: uncompressed.len(), elements, due: record.due_of_parts() }
            .write(record.value_type(), &mut stored);
        let outcome = shelf.with_current(|current| {
            // A long string gains little by a dictionary, and would have to be compressed again with each new one.
            let dictionary = current.filter(|_| uncompressed.len() <= INLINE_MAX);
            match compressor.compress(uncompressed, dictionary, tag.effort, &mut stored) {
                true => Some((
                    State::Compressed,
                    dictionary.map_or(Some(DictionaryId::NONE), Dictionary::add_user)?,
                )),
                false => Some((State::Incompressible, dictionary.map_or(DictionaryId::NONE, Dictionary::id))),
            }
        });
        match outcome.map(|(state, dictionary)| Tag { state, dictionary, ..tag }) {
            Some(tag) if tag.state == State::Compressed => {
                _ = self.rewrite(db, place, record, record.with_bytes(&stored), Some(tag))
            }
            Some(tag) => _ = self.retag(db, place, record, Some(tag)),
            // The dictionary has just been retired.
            None => self.compression.policy.note_uncompressed(),
        }
        if stored.capacity() <= BUFFER_KEPT {
            self.compression.buffers[2] = stored;
        }
    }

    /// Copies the stored bytes of a value, if that is compressed, for a record that takes its place. Returns the tag for that.
    pub(crate) fn copy_compressed(&self, record: Record, into: &mut Vec<u8>) -> Option<Tag> {
        let tag = record.tag().filter(|tag| tag.state == State::Compressed)?;
        self.learner()
            .shelf
            .with(tag.dictionary, |it| it.map(|it| it.add_user().expect("the record is one")));
        into.extend_from_slice(record.entry().untagged());
        Some(tag)
    }

    /// Returns the recoding that makes all nodes of a list or stream uncompressed, as far as `list-compress-depth` allows.
    pub(super) fn opening_of(&self, record: Record) -> Recoding {
        let depth = if shape_of(record).0 { self.compression.policy.settings().list_depth } else { 0 };
        Recoding::new(if depth > 0 { depth } else { usize::MAX }, true, Effort::Quick)
    }

    /// Returns what a verdict means for the nodes of a list or stream.
    pub(super) fn recoding_for(&self, record: Record, verdict: Verdict) -> Recoding {
        let (is_list, effort) = (shape_of(record).0, record.tag().map(|tag| tag.effort).unwrap_or_default());
        let depth = if is_list { self.compression.policy.settings().list_depth } else { 0 };
        let may_grow = self.compression.policy.room.lets_values_grow();
        match verdict {
            Verdict::Release => Recoding::new(usize::MAX, true, effort),
            _ if depth > 0 => Recoding::new(depth, may_grow, effort),
            Verdict::Compress => Recoding::new(0, false, effort),
            Verdict::KeepEnds => Recoding::new(1, may_grow, effort),
            Verdict::Leave(_) => Recoding::new(usize::MAX, false, effort),
        }
    }

    /// Lets `work` recode the nodes of a tagged list or stream. Returns whether it is done.
    pub(super) fn rework_nodes(
        &mut self,
        slot: Slot,
        record: Record,
        work: impl FnOnce(&mut dyn Nodes, &mut compression::Compressor) -> bool,
    ) -> bool {
        let (memory, compressor) = (self.memory.of(slot), &mut self.compression.compressor);
        let before = memory.used();
        let is_done = record.rework(memory, |boxed| match boxed {
            Boxed::Large(large) => large.nodes().is_none_or(|nodes| work(nodes, compressor)),
            Boxed::Buffer(_) => true,
        });
        memory.vacated += (before - memory.used()).max(0);
        is_done.unwrap_or(true)
    }

    /// Compresses the nodes that writes have left at the ends of a list or stream. Returns whether the time was enough.
    pub(super) fn compress_ends(
        &mut self,
        slot: Slot,
        record: Record,
        verdict: Verdict,
        until_ns: u64,
    ) -> bool {
        let recoding = self.recoding_for(record, verdict);
        self.rework_nodes(slot, record, |nodes, compressor| {
            nodes.compress_ends(&recoding, compressor, until_ns)
        })
    }
}
