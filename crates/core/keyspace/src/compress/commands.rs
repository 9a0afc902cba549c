//! What commands do to tagged values: they warm them, make hot ones uncompressed, and pay for that from the budget.
//!
//! A command may hold the record that it has looked up. So a value changes its form before the lookup returns, or after the command.

use super::shape_of;
use crate::entry::Entry;
use crate::keyspace::Keyspace;
use crate::place::{Place, hash};
use crate::record::{Draft, Record, Tag};
use crate::value::{INLINE_MAX, ValueType};
use compression::{Seen, Settings, State, Verdict, decompression_ns, estimated_ns};
use datatypes::stored::Recoding;
use slot::Slot;
use std::cell::RefCell;

/// A command pays for the nodes of a list or stream with so many nanoseconds, and so many more for each byte of its arguments.
const NODES_NS: u64 = 300_000;
const NODES_NS_FOR_A_BYTE: u64 = 24;
/// The most that one command spends on making nodes uncompressed that it has read.
const MOST_OPENING_NS: u64 = 10_000_000;
/// So many values of a command may wait for its end.
const MOST_WAITING: usize = 16;
/// A longer list of waiting keys is not kept.
const WAITING_KEPT: usize = 1024;

/// Why a command has looked a value up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The command reads the value.
    Read,
    /// The command may replace the value without reading it.
    Write,
    /// The command asks only for the length, which costs nothing.
    Length,
}

/// What the last commands have left to do.
#[derive(Default)]
pub(super) struct Commands {
    /// The keys whose values are to change their form, each with the bytes of the commands that have written it.
    waiting: Vec<(u16, Place, usize)>,
    /// Whether these are compressed even without a budget.
    is_forced: bool,
    /// The bytes of the command's arguments, until a key waits with them.
    sent: usize,
    /// What the core used after the last write.
    used_at_write: i64,
    /// The keys whose values queries have read.
    queried: RefCell<Vec<(u16, Place)>>,
    /// Whether the value that is being stored is its old one with a change.
    is_changing_part: bool,
    /// Whether the command has taken a value out, so that what it stores is no copy from elsewhere.
    pub has_taken: bool,
    /// Whether the command brings a key of another node, or a piece of one.
    brings_copy: bool,
    /// [`estimated_ns`] when the command has met its first compressed value.
    since_ns: Option<u64>,
    /// The hot, long list or stream that it has used last, and how many of its bytes were compressed then.
    long: Option<(u16, Place, i64)>,
    /// The long value whose nodes are being made uncompressed.
    opening: Option<(u16, Place, Recoding)>,
    /// The state of the generator of random numbers for heat.
    draws: u32,
}

impl Commands {
    fn wait(&mut self, db: u16, place: Place) {
        let sent = std::mem::take(&mut self.sent);
        match self.waiting.last_mut() {
            Some(last) if (last.0, last.1) == (db, place) => last.2 += sent,
            _ => self.waiting.push((db, place, sent)),
        }
    }

    fn random(&mut self) -> u8 {
        self.draws = self.draws.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (self.draws >> 24) as u8
    }
}

impl Keyspace {
    /// Gives a value that is about to be stored its tag.
    #[inline]
    pub(crate) fn add_tag(&mut self, draft: &mut Draft<'_>, old: Option<Record>) {
        if self.compression.is_active && draft.tag.is_none() {
            draft.tag = self.compression.tag_for(draft, old.and_then(Record::tag));
            let is_part = old.is_some() && draft.value_type() != ValueType::String;
            let commands = &mut self.compression.commands;
            commands.is_changing_part = draft.tag.is_some() && (commands.is_changing_part || is_part);
        }
    }

    /// Returns the record of a string that is uncompressed, because some of its bytes are about to be changed.
    #[inline]
    pub(crate) fn open_string(&mut self, db: u16, place: Place, record: Record) -> Record {
        let Some(tag) = record.tag() else { return record };
        self.compression.commands.is_changing_part = true;
        match tag.state {
            State::Compressed => self.retag(db, place, record, Some(Tag { state: State::Young, ..tag })),
            _ => record,
        }
    }

    /// Notes that a command takes a value out of its key.
    #[inline]
    pub(crate) fn note_taken(&mut self) {
        self.compression.commands.has_taken = true;
    }

    /// To be called before a command that writes, and whose arguments have so many bytes. It may bring a key of another node, or a piece
    /// of one, which cannot make room by being evicted.
    #[inline]
    pub fn prepare_compression_for_write(&mut self, sent: usize, brings_copy: bool) {
        (self.compression.commands.sent, self.compression.commands.brings_copy) = (sent, brings_copy);
        if brings_copy {
            self.note_copy();
        }
    }

    /// Does the same as [`Keyspace::find`] for a query, which reads the value. That counts as its use when the step has ended.
    #[inline]
    pub fn find_for_query(&self, db: u16, place: Place, key: &[u8]) -> Option<Entry<'_>> {
        let entry = self.find(db, place, key)?;
        if entry.record.is_tagged() {
            let mut queried = self.compression.commands.queried.borrow_mut();
            if queried.len() < WAITING_KEPT && queried.last() != Some(&(db, place)) {
                queried.push((db, place));
            }
        }
        Some(entry)
    }

    /// Notes the use of the values that queries have read, and pays for it.
    #[cold]
    fn note_queried(&mut self) {
        let mut queried = self.compression.commands.queried.take();
        for (db, place) in queried.drain(..) {
            if let Some(record) = self.tagged_at(db, place) {
                self.compression
                    .policy
                    .budget
                    .spend(record.header().map_or(0, |it| decompression_ns(it.len)));
                self.note_tagged_use(db, place, record, Purpose::Read);
            }
        }
        self.compression.commands.queried.replace(queried);
    }

    /// Returns the record at a place that was noted earlier, if this core still has it and it is tagged.
    fn tagged_at(&self, db: u16, place: Place) -> Option<Record> {
        self.record_at(db, place).filter(|record| !record.is_lent() && record.is_tagged())
    }

    /// Notes that a command uses the value of a tagged record. Returns the record that has it from now on.
    #[inline(never)]
    pub(crate) fn note_tagged_use(
        &mut self,
        db: u16,
        place: Place,
        record: Record,
        purpose: Purpose,
    ) -> Record {
        self.memory.decompressed.clear();
        let counts = |tag: &Tag| tag.state != State::Incompressible && purpose != Purpose::Length;
        let Some(old) = record.tag().filter(counts) else { return record };
        if old.state == State::Hot && old.heat.is_hot() && !shape_of(record).1 {
            self.compression.policy.note_use();
            return record;
        }
        let mut tag = old;
        let Some(mut seen) = self.look_at(record, tag) else { return record };
        let has_compressed = tag.state == State::Compressed || seen.stored < seen.uncompressed;
        if has_compressed {
            self.review_room();
        }
        let cores = self.compression.active_cores();
        let super::Compression { policy, commands, do_replies_pile_up, .. } = &mut self.compression;
        seen.heat = policy.heat_after_use(&seen, commands.random());
        tag.heat = seen.heat;
        if seen.heat.is_hot() && !matches!(tag.state, State::Hot | State::Compressed) && policy.admit(&seen) {
            tag.state = State::Hot;
        }
        if tag != old {
            record.set_tag(tag);
        }
        if !has_compressed {
            return record;
        }
        commands.since_ns.get_or_insert_with(estimated_ns);
        if !policy.is_kept_whole(&seen) {
            commands.long = seen.heat.is_hot().then(|| (db, place, record.entry().savings().uncompressed));
            return record;
        }
        let is_wanted = seen.heat.is_hot() && policy.may_open(&seen, cores);
        // A long string is sent by reference, unless it is compressed.
        let spares_copy =
            *do_replies_pile_up && seen.uncompressed > INLINE_MAX && policy.room.keeps_hot_values();
        if purpose == Purpose::Read && !seen.has_nodes && (is_wanted || spares_copy) {
            return self.make_hot(db, place, record, seen);
        }
        if is_wanted {
            commands.wait(db, place);
        }
        record
    }

    /// Makes a value uncompressed that is compressed as a whole. Returns its new record.
    fn make_hot(&mut self, db: u16, place: Place, record: Record, seen: Seen) -> Record {
        let super::Compression { policy, commands, .. } = &mut self.compression;
        policy.count_as_hot(seen.uncompressed);
        if policy.settings().is_test {
            commands.wait(db, place);
        }
        let tag = record.tag().map(|tag| Tag { state: State::Hot, heat: tag.heat.warmed(), ..tag });
        self.retag(db, place, record, tag)
    }

    /// Notes that a record was made or changed.
    #[inline(never)]
    pub(crate) fn note_written(&mut self, db: u16, slot: Slot, record: Record) {
        let is_changing_part = std::mem::take(&mut self.compression.commands.is_changing_part);
        let Some(mut tag) = record.tag().filter(|tag| tag.state != State::Compressed) else { return };
        let used = self.own_memory();
        let super::Compression { policy, commands, is_storing_copy, .. } = &mut self.compression;
        let grown = (used - std::mem::replace(&mut commands.used_at_write, used)).max(0) as usize;
        let is_copy = *is_storing_copy || commands.brings_copy;
        let Settings { list_depth, is_test, .. } = policy.settings();
        let has_depth = list_depth > 0 && shape_of(record).0;
        // A hot value has no new node to compress unless it has grown.
        if tag.state == State::Hot && tag.heat.is_warm() && grown == 0 && !has_depth && !is_test {
            return policy.note_use();
        }
        let Some(seen) = self.look_at(record, tag) else { return };
        self.review_room();
        let (seed, grown) = (self.setup().hash_seed, grown.min(seen.stored));
        let super::Compression { policy, commands, new_bytes, .. } = &mut self.compression;
        let is_part = !is_copy && (is_changing_part || seen.has_nodes);
        if is_part {
            tag.heat = tag.heat.warmed();
        }
        let is_hot = tag.state == State::Hot || (is_part || tag.heat.is_hot()) && policy.admit(&seen);
        let is_hot = is_hot && !is_test;
        record.set_tag(Tag { state: if is_hot { State::Hot } else { State::Young }, ..tag });
        // A round tells the learner only of the values that it finds young.
        if is_hot && !seen.has_nodes {
            *new_bytes += if tag.state == State::Hot { grown } else { seen.uncompressed } as u64;
        }
        if is_hot && (grown == 0 || policy.is_kept_whole(&seen)) && !has_depth {
            return policy.count_as_hot(grown);
        }
        // A change that has found no room for the whole value must not leave it so.
        let is_forced = policy.must_compress() || is_part && !is_hot || commands.brings_copy;
        let has_time = policy.budget.has_spare() && !(is_hot && policy.leaves_hot_nodes());
        let is_at_once = policy.is_eager() && (is_forced || has_time);
        if !is_at_once {
            policy.note_uncompressed();
        }
        if is_at_once || has_depth {
            commands.is_forced |= is_forced || has_depth;
            commands.wait(db, Place { slot, hash: hash(seed, record.key()) });
        }
    }

    /// To be called after each command. The key that was used last waits, because the next command often writes it again.
    #[inline]
    pub fn compress_after_command(&mut self) {
        if self.compression.is_active {
            let super::Compression { policy, commands, .. } = &mut self.compression;
            policy.budget.handle_command();
            (commands.has_taken, commands.brings_copy, commands.sent) = (false, false, 0);
            self.end_commands(usize::from(!self.compression.policy.settings().is_test));
        }
    }

    /// To be called before a command opens a key, so that one with many keys does not leave all of them uncompressed.
    #[inline(always)]
    pub(crate) fn compress_within_command(&mut self) {
        if self.compression.commands.waiting.len() > MOST_WAITING {
            self.end_commands(0);
        }
    }

    /// To be called before slots leave, and after writes that no command has made.
    #[inline]
    pub(crate) fn compress_all_written(&mut self) {
        if self.compression.is_active {
            self.end_commands(0);
        }
    }

    /// Pays for what commands have decompressed, and deals with the values that wait, but for so many last ones.
    #[inline(never)]
    fn end_commands(&mut self, but: usize) {
        self.memory.decompressed.clear();
        if !self.compression.commands.queried.get_mut().is_empty() {
            self.note_queried();
        }
        if let Some(since_ns) = self.compression.commands.since_ns.take() {
            self.pay_for_reads(estimated_ns() - since_ns);
        }
        if self.compression.commands.waiting.len() <= but {
            return;
        }
        let mut waiting = std::mem::take(&mut self.compression.commands.waiting);
        for (db, place, sent) in waiting.drain(..waiting.len() - but) {
            if let Some((record, tag)) =
                self.tagged_at(db, place).and_then(|record| Some((record, record.tag()?)))
            {
                self.change_form(db, place, record, tag, sent);
            }
        }
        waiting.shrink_to(WAITING_KEPT);
        let commands = &mut self.compression.commands;
        commands.is_forced &= !waiting.is_empty();
        commands.waiting = waiting;
    }

    /// Gives a value that has waited the form that its state asks for. Commands of `sent` bytes have written it.
    fn change_form(&mut self, db: u16, place: Place, record: Record, tag: Tag, sent: usize) {
        let Some(seen) = self.look_at(record, tag) else { return };
        self.review_room();
        let cores = self.compression.active_cores();
        let super::Compression { policy, commands, compressor, new_bytes, .. } = &mut self.compression;
        let is_forced = commands.is_forced || policy.settings().is_test;
        let (begun_ns, is_hot) = (compressor.cost_ns, tag.state == State::Hot && !policy.settings().is_test);
        let opens = tag.heat.is_hot() && policy.may_open(&seen, cores) && !policy.settings().is_test;
        let has_depth = shape_of(record).0 && policy.settings().list_depth > 0;
        match tag.state {
            State::Compressed if opens => _ = self.make_hot(db, place, record, seen),
            State::Compressed | State::Incompressible => {}
            _ if is_hot && policy.is_kept_whole(&seen) && !has_depth => {
                let mut all = self.opening_of(record);
                if opens && seen.has_nodes {
                    self.rework_nodes(place.slot, record, |nodes, it| nodes.recode(&mut all, it, u64::MAX));
                }
            }
            _ if !(is_forced || policy.budget.has_spare()) => policy.note_uncompressed(),
            _ if seen.has_nodes => {
                let verdict =
                    if is_hot || !policy.is_eager() { Verdict::KeepEnds } else { Verdict::Compress };
                let until_ns = begun_ns + NODES_NS + sent as u64 * NODES_NS_FOR_A_BYTE;
                if !self.compress_ends(place.slot, record, verdict, until_ns) {
                    self.compression.policy.note_uncompressed();
                }
            }
            _ if policy.is_eager() => {
                *new_bytes += seen.uncompressed as u64;
                self.compress(db, place, record, tag);
            }
            _ => policy.note_uncompressed(),
        }
        if !is_forced {
            self.compression.policy.budget.spend(self.compression.compressor.cost_ns - begun_ns);
        }
    }

    /// Takes the time of a command's reads from the budget. If that is short, a hot, long list or stream whose nodes were read and left
    /// compressed has twice as many made uncompressed. Nobody knows which ones were read, so that goes from front to back, and only if all fit.
    fn pay_for_reads(&mut self, ns: u64) {
        let super::Compression { policy, commands, compressor, .. } = &mut self.compression;
        policy.budget.spend(ns);
        let Some((db, place, before)) = commands.long.take().filter(|_| policy.budget.is_short()) else {
            return;
        };
        let (begun_ns, opening) = (compressor.cost_ns, commands.opening.take());
        let find =
            |keys: &Keyspace, db, place| keys.tagged_at(db, place).filter(|record| shape_of(*record).1);
        let Some(read) = find(self, db, place) else { return };
        let opened = (before - read.entry().savings().uncompressed).max(0) as usize;
        let wasted_ns = ns.saturating_sub(2 * decompression_ns(opened));
        let (db, place, mut recoding) = opening.unwrap_or_else(|| (db, place, self.opening_of(read)));
        self.review_room();
        let fits = |&record: &Record| {
            let seen = record.tag().and_then(|tag| self.look_at(record, tag));
            seen.is_some_and(|seen| {
                self.compression.policy.room.has_space_for(seen.uncompressed, seen.stored)
            })
        };
        let Some(record) = find(self, db, place).filter(fits) else { return };
        let is_done = wasted_ns > 0
            && self.rework_nodes(place.slot, record, |nodes, compressor| {
                nodes.recode(&mut recoding, compressor, begun_ns + (2 * wasted_ns).min(MOST_OPENING_NS))
            });
        let super::Compression { policy, commands, compressor, .. } = &mut self.compression;
        commands.opening = (!is_done).then_some((db, place, recoding));
        policy.budget.spend(compressor.cost_ns - begun_ns);
        policy.note_uncompressed();
    }
}
