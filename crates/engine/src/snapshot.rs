//! The keys as they were at a cut, written out while commands go on changing them (rule R2).
//!
//! ```text
//!     database 0, slot 0 ..... written ..... | walk --> ...... not yet ......
//!                                            before a command changes a key here: what it holds is written now
//! ```
//!
//! 1. A key is written once, as it was at the cut: by the walk, by the first command that would change it, or
//!    with its slot when that is lent to be changed (who runs a command on a lent slot needs no snapshot of its own).
//!    For a slot that is lent to be read the walk waits, and once it is back there writes all of it, so that it gets on
//!    however often the slot is lent.
//! 2. A key that was made after the cut is not written: whoever changes a key that is not there notes that, too.
//! 3. What is flushed, evicted or dropped with its slot is written all the same (`removals.rs`), and SWAPDB changes nothing
//!    (`databases.rs`). Only what has expired since the cut may be missing: whoever reads the snapshot would remove it.
//! 4. A huge value is read in steps ([`Reading`]): writes of its key wait meanwhile, everybody else goes on. It is
//!    written at once where its slot is lent, and up to [`HUGE_IN_DEMAND`] while somebody waits for all keys.
//! 5. The walk stops while the receiver has not taken [`SNAPSHOT_AHEAD`] bytes. Commands do not wait for the receiver: what
//!    they are about to change is written all the same, also a huge value. By rule 1 that is at most one copy of each
//!    changed key. Only with [`MOST_AHEAD`] bytes on their way, no further huge value is begun.
//! 6. A snapshot may be of some slots only. The others count as written, and the walk leaves them out.
//!
//! The parts of all cores together are the entries of one file: in any order, but for a part that ends within an entry
//! (`apply::joiner`).

mod changed;
mod databases;
mod expiries;
mod removals;
mod writer;

use super::{Engine, LentCore};
use crate::{Hold, Reading};
use canary::{is_planted, Bug};
use changed::Changed;
use commands::dump::value::{to_write, usage};
use commands::facts::Scale;
use commands::table::Trait;
use commands::Command;
use config::Config;
use databases::Databases;
use expiries::Expiries;
use keyspace::{AccessClock, Cursor, Entry, Key, Keyspace, OwnedValue, Pinned, Place, ValueRef};
use rdb::file::Usage;
use removals::Removals;
use resp::Args;
use slot::{Slot, SlotSet};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use writer::EntryWriter;

pub use writer::SnapshotFormat;

/// Bytes that may be on their way to the receiver.
pub const SNAPSHOT_AHEAD: usize = 4 << 20;
/// The same while commands wait for huge values. Only a slow disk lets so much wait.
const MOST_AHEAD: usize = 256 << 20;
/// A part goes when it has so many bytes.
const PART: usize = 32 << 10;
/// Bytes of memory whose keys a step of the walk writes, about. Where strings are compressed a step takes some ten
/// microseconds.
const WALKED: usize = 2 << 10;
/// Bytes of a huge value that a step writes.
const STEP: usize = 32 << 10;
/// Keys looked at between two looks at how much that was.
const KEYS: usize = 2;
/// What the walk counts for a key that it passes over, in bytes.
const PASSED: usize = 32;
/// A value that takes more memory is read in steps.
const HUGE: usize = 256 << 10;
/// The same while scripts or transactions wait for all keys: some ten milliseconds.
const HUGE_IN_DEMAND: usize = 8 << 20;

/// A piece of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPart {
    /// The cut's name.
    pub id: u64,
    /// The core that wrote it.
    pub core: u8,
    /// Entries in the format of the snapshot, with their databases.
    pub bytes: Vec<u8>,
    /// How many entries were begun since the last part.
    pub keys: u64,
    /// How many of them need a newer format, whether the snapshot has it or not.
    pub newer: rdb::Newer,
    /// Whether this core will send more.
    pub state: SnapshotState,
}

/// How far a core is with a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotState {
    /// More will follow.
    More,
    /// More will follow, and it goes on in the middle of an entry: nothing may come between.
    Within,
    /// This part is the last.
    Complete,
    /// The snapshot cannot be finished, because other data is loaded, or a huge value has got away. Another cut is needed.
    Broken,
}

/// The result of one step of writing a huge value.
pub enum Written {
    /// Something, and there is more.
    Some,
    /// Nothing: the value is away with its slot, which wakes this core when it is back; or the snapshot has ended.
    Nothing,
    /// The rest.
    All(Reading),
}

/// Where a huge value is.
enum Source {
    /// Under its key, which is busy.
    Key(Reading),
    /// Its key was removed. It takes memory until it is written, so it does not wait for the receiver.
    Removed(Arc<OwnedValue>),
}

impl Source {
    fn is_urgent(&self, is_awaited: impl Fn(&Hold) -> bool) -> bool {
        match self {
            Source::Key(reading) => is_awaited(&reading.hold),
            Source::Removed(_) => true,
        }
    }
}

/// A huge value that is being written.
struct Huge {
    source: Source,
    db: u16,
    key: Vec<u8>,
    expiry: Option<u64>,
    usage: Usage,
    /// The beginning of the value is written.
    begun: bool,
    /// All of it is written, and expiry times of its fields are noted from here on.
    noting: Option<u64>,
}

/// The snapshot that a core is writing. It names databases by their numbers at the cut.
pub struct Snapshot {
    pub(crate) id: u64,
    config: Arc<Config>,
    scale: Scale,
    /// The time of this turn.
    pub now_ms: u64,
    writer: EntryWriter,
    expiries: Expiries,
    /// Where the walk goes on; nothing when it has been everywhere.
    at: Option<(u16, Cursor)>,
    /// Keys that the walk has not passed, and that were changed or made since the cut.
    changed: Changed,
    databases: Databases,
    removals: Removals,
    /// The slots that are wanted, in ascending order.
    wanted: Vec<Range<u16>>,
    /// Slots that are not wanted, or that were written because they were lent.
    ahead: SlotSet,
    /// Slots that are lent to be read, and not written yet.
    away: BTreeSet<Slot>,
    /// Huge values behind the walk that are not yet written; the first of them may be written in part.
    huge: VecDeque<Huge>,
    huge_writer: EntryWriter,
    part: Vec<u8>,
    /// Entries that were begun and not sent.
    keys: u64,
    newer: rdb::Newer,
    /// Bytes of memory that were walked over in this step.
    walked: usize,
    outstanding: usize,
    /// When it began, and how many keys were written since, for `rdb-key-save-delay`.
    begun_us: u64,
    written: u64,
}

impl Snapshot {
    /// Whether the walk has passed this place, or has nothing to write there.
    fn is_behind(&self, db: u16, place: Place) -> bool {
        let at = (db, Cursor::of(place));
        self.at.is_none_or(|walk| at < walk) || self.skips(db, place.slot)
    }

    fn skips(&self, db: u16, slot: Slot) -> bool {
        self.ahead.contains(slot) || self.removals.is_replaced(db, slot)
    }

    /// Whether all keys are written, but for huge values.
    fn is_walked(&self) -> bool {
        self.at.is_none() && self.removals.is_empty()
    }

    /// Writes an entry of the keyspace as a whole; compressed where no command waits for it.
    fn write(&mut self, db: u16, entry: Entry<'_>, compresses: bool) {
        self.write_entry(db, entry, compresses);
        self.expiries.note(self.databases.now(db), entry.key(), entry.value());
    }

    /// Does the same for any entry.
    fn write_entry(&mut self, db: u16, entry: Entry<'_>, compresses: bool) {
        self.writer.set_compresses(compresses && self.config.rdbcompression());
        self.writer.set_huge(entry.memory() > HUGE);
        self.write_value(db, entry.key(), entry.expiry(), entry.clock(), entry.value());
    }

    fn write_value(
        &mut self,
        db: u16,
        key: &[u8],
        expiry: Option<u64>,
        clock: AccessClock,
        value: ValueRef<'_>,
    ) {
        let (value, usage) = (to_write(value), usage(&self.config, self.now_ms, clock));
        self.writer.begin(db, key, expiry, usage, value, &mut self.part);
        while !self.writer.step(value, STEP, &mut self.part) {}
        self.keys += 1;
        self.newer.count(value);
        self.written += 1;
    }

    /// A command is about to change a key of the database that has the number `now`.
    fn before_change(&mut self, keyspace: &Keyspace, now: u16, key: &Key<'_>) {
        let db = self.databases.at_cut(now);
        if self.is_behind(db, key.place) || !self.changed.insert(db, key) {
            return;
        }
        if let Some(entry) = keyspace.find(now, key.place, key.bytes) {
            self.write(db, entry, false);
        }
    }

    /// Whether a key of the database that has the number `now` is still to be written as it was.
    fn is_missing(&self, now: u16, key: &Key<'_>) -> bool {
        let db = self.databases.at_cut(now);
        !self.is_behind(db, key.place) && !self.changed.contains(db, key)
    }

    /// Writes some keys from `from` on, up to the end of `slots`, but those that are written already, and huge ones if
    /// `huge` takes them. It does in the walk's own steps; otherwise somebody waits, and nothing is compressed.
    fn walk(
        &mut self,
        keyspace: &Keyspace,
        db: u16,
        from: Cursor,
        slots: Range<u16>,
        keys: usize,
        mut huge: Option<&mut Vec<Vec<u8>>>,
    ) -> Cursor {
        let changed = std::mem::take(&mut self.changed);
        let next = keyspace.scan(self.databases.now(db), from, slots, keys, |entry| {
            let slot = slot::slot_of(entry.key());
            self.walked += PASSED;
            let key = || Key { bytes: entry.key(), place: keyspace.locate(entry.key()) };
            let is_changed = changed.has_any(db, slot) && changed.contains(db, &key());
            if !is_changed && !self.skips(db, slot) {
                match &mut huge {
                    Some(huge) if entry.memory() > self.scale.of(HUGE) => huge.push(entry.key().to_vec()),
                    _ => {
                        self.walked += entry.memory();
                        self.write(db, entry, huge.is_some());
                    }
                }
            }
        });
        self.changed = changed;
        next
    }

    /// Takes the walk somewhat further; what was changed behind it need not be remembered. The huge values that it
    /// met.
    fn advance(&mut self, keyspace: &Keyspace, (db, cursor): (u16, Cursor)) -> Vec<Vec<u8>> {
        let mut huge = Vec::new();
        let end = self.next_away(cursor).map_or(slot::SLOTS, Slot::get);
        let here = cursor.slot().map_or(slot::SLOTS, Slot::get);
        let wanted = self.wanted.get(self.wanted.partition_point(|range| range.end <= here));
        let slots = wanted.map_or(end..end, |range| range.start..range.end.min(end));
        let next = self.walk(keyspace, db, cursor, slots, KEYS, Some(&mut huge));
        self.at = match next == Cursor::START {
            false => Some((db, next)),
            true if db + 1 < keyspace.setup().databases => Some((db + 1, Cursor::START)),
            true => None,
        };
        let index = |cursor: Cursor| cursor.slot().map_or(usize::from(slot::SLOTS), Slot::index);
        let passed_to = if next == Cursor::START { slot::SLOTS.into() } else { index(next) };
        self.changed.forget(db, index(cursor)..passed_to);
        huge
    }

    /// The first slot from a cursor on that is lent to be read.
    fn next_away(&self, cursor: Cursor) -> Option<Slot> {
        self.away.range(cursor.slot()?..).next().copied()
    }

    /// Whether the walk must wait for the slot where it is.
    fn waits(&self) -> bool {
        self.at.is_some_and(|(_, cursor)| cursor.slot().is_some() && cursor.slot() == self.next_away(cursor))
    }

    /// Writes what is missing of a slot in all databases.
    fn finish_slot(&mut self, keyspace: &Keyspace, slot: Slot) {
        let start = Cursor::at_slot(slot.get());
        for db in 0..keyspace.setup().databases {
            let from = match self.at {
                Some((at, cursor)) if at == db => start.max(cursor),
                Some((at, _)) if at < db => start,
                _ => continue,
            };
            if from.slot() == Some(slot) {
                self.walk(keyspace, db, from, slot.get()..slot.get() + 1, usize::MAX, None);
            }
        }
        self.ahead.insert(slot);
        (0..keyspace.setup().databases)
            .for_each(|db| self.changed.forget(db, slot.index()..slot.index() + 1));
    }
}

impl Engine {
    /// The keys of these slots are to be written as they are now. An older snapshot is given up.
    pub fn begin_snapshot(&mut self, id: u64, format: SnapshotFormat, slots: &SlotSet) {
        self.give_up_snapshot();
        let mut ahead = SlotSet::full();
        ahead.difference_with(slots);
        let core = u32::from(self.keyspace.setup().core);
        self.snapshot = Some(Box::new(Snapshot {
            id,
            config: Arc::clone(&self.config),
            scale: self.facts.node.scale,
            now_ms: self.now.unix_ms(),
            writer: EntryWriter::new(format, 2 * core),
            expiries: Expiries::new(format, self.log.wanted),
            at: Some((0, Cursor::START)),
            changed: Changed::default(),
            databases: Databases::default(),
            removals: Removals::default(),
            wanted: slots.ranges().map(|(first, last)| first.get()..last.get() + 1).collect(),
            ahead,
            away: BTreeSet::new(),
            huge: VecDeque::new(),
            huge_writer: EntryWriter::new(format, 2 * core + 1),
            part: Vec::new(),
            keys: 0,
            newer: Default::default(),
            walked: 0,
            outstanding: 0,
            begun_us: self.now.unix_us,
            written: 0,
        }));
    }

    /// Nobody wants it any more.
    pub fn end_snapshot(&mut self, id: u64) {
        if let Some(missed) = self.lent_snapshot.as_mut().filter(|missed| missed.id == id) {
            missed.is_ended = true;
        }
        if self.snapshot.as_ref().is_some_and(|snapshot| snapshot.id == id) {
            self.give_up_snapshot();
        }
    }

    /// Forgets a snapshot. What it was reading is let go as soon as it is here.
    fn give_up_snapshot(&mut self) -> Option<u64> {
        let snapshot = self.snapshot.take()?;
        for huge in snapshot.huge {
            match huge.source {
                Source::Key(reading) => self.unread.push(reading),
                Source::Removed(value) => self.keyspace.free_value(value),
            }
        }
        snapshot.removals.free(&mut self.keyspace);
        Some(snapshot.id)
    }

    /// The receiver has taken some of it.
    pub fn snapshot_taken(&mut self, id: u64, bytes: usize) {
        if let Some(missed) = self.lent_snapshot.as_mut().filter(|missed| missed.id == id) {
            missed.taken += bytes;
        }
        if let Some(snapshot) = self.snapshot.as_mut().filter(|snapshot| snapshot.id == id) {
            snapshot.outstanding -= bytes.min(snapshot.outstanding);
        }
    }

    /// A command that may change these keys is about to run.
    #[cold]
    pub fn write_before(&mut self, db: u16, row: &Command, args: Args<'_>) {
        // MOVE and COPY name the other database in one of their arguments.
        let (count, reaches) = (self.keyspace.setup().databases, row.has(Trait::ReachesOtherDatabases));
        let named = args.iter().take_while(|_| reaches).filter_map(resp::parse_integer);
        let others = named.filter_map(|number| u16::try_from(number).ok()).filter(|other| *other < count);
        let databases = others.chain([db]);
        // Keys that cannot be found are for the handler to refuse.
        let _ = row.for_each_key(args, |at| {
            let key = Key { bytes: args.get(at), place: self.keyspace.locate(args.get(at)) };
            // A slot that another core lent alone was written there.
            self.write_key_before(databases.clone(), &key);
        });
        self.send_part(PART);
    }

    fn write_key_before(&mut self, databases: impl Iterator<Item = u16>, key: &Key<'_>) {
        if let (Some(snapshot), keyspace) = self.snapshot_of(key.place.slot) {
            databases.for_each(|db| snapshot.before_change(keyspace, db, key));
        }
    }

    /// Returns the snapshot of a slot's home, if it is here, and the keys.
    fn snapshot_of(&mut self, slot: Slot) -> (Option<&mut Snapshot>, &Keyspace) {
        let Engine { keyspace, snapshot, guests, .. } = self;
        let keyspace::Setup { core, cores, .. } = keyspace.setup();
        let snapshot = match slot::home_of(slot, cores) {
            home if home == core => snapshot.as_deref_mut(),
            home => guests.iter_mut().find(|guest| guest.home() == home).and_then(LentCore::snapshot),
        };
        (snapshot, keyspace)
    }

    /// A slot is about to be lent, to be changed or only to be read.
    pub fn write_before_lending(&mut self, slot: Slot, changed: bool) {
        if let Some(snapshot) = self.snapshot.as_mut().filter(|s| s.at.is_some() && !s.ahead.contains(slot)) {
            if !changed {
                snapshot.away.insert(slot);
                return;
            }
            snapshot.finish_slot(&self.keyspace, slot);
            self.send_part(PART);
        }
    }

    /// A slot is back.
    pub fn write_after_lending(&mut self, slot: Slot) {
        let Some(snapshot) = &mut self.snapshot else { return };
        let waited = snapshot.waits();
        if snapshot.away.remove(&slot) && waited && !snapshot.waits() {
            snapshot.finish_slot(&self.keyspace, slot);
            self.send_part(PART);
        }
    }

    /// The contents of two databases were exchanged.
    pub fn after_exchange(&mut self, a: u16, b: u16) {
        if is_planted(Bug::ExchangeBreaksSnapshot) {
            self.break_snapshot();
        }
        self.log.handle_exchange(a, b);
        let guests = self.guests.iter_mut().filter_map(LentCore::snapshot);
        guests.chain(self.snapshot.as_deref_mut()).for_each(|snapshot| snapshot.databases.exchange(a, b));
    }

    /// The keys are about to change in a way that the snapshot cannot follow.
    pub fn break_snapshot(&mut self) {
        if let Some(id) = self.give_up_snapshot() {
            self.push_part(id, Vec::new(), SnapshotState::Broken);
        }
    }

    /// Whether a snapshot is being made whose receiver takes more, and whose next key is due.
    pub fn may_write_snapshot(&self) -> bool {
        self.snapshot.as_ref().is_some_and(|snapshot| {
            // Tests of Redis slow snapshots down by it, so that they see one that is being made.
            let delay_us = u64::try_from(self.config.rdb_key_save_delay()).unwrap_or(0);
            let due_us = snapshot.begun_us + (snapshot.written + 1).saturating_mul(delay_us);
            let is_due = delay_us == 0 || snapshot.is_walked() || due_us <= self.now.unix_us;
            snapshot.outstanding < snapshot.scale.of(SNAPSHOT_AHEAD) && is_due
        })
    }

    /// Takes the walk a short step further: the database where it is, and the keys of huge values that it has met there.
    /// None if it waits for a slot that is lent: the slot wakes this core when it is back.
    pub fn walk_on(&mut self) -> Option<(u16, Vec<Vec<u8>>)> {
        let snapshot = self.snapshot.as_mut().filter(|it| !it.waits() || !it.removals.is_empty())?;
        snapshot.walked = 0;
        let most = snapshot.scale.of(WALKED);
        if !snapshot.removals.is_empty() {
            while snapshot.walked < most && !snapshot.removals.is_empty() && snapshot.huge.is_empty() {
                snapshot.write_removed(&mut self.keyspace);
            }
            return Some((0, Vec::new()));
        }
        while let Some(at) = snapshot.at.filter(|_| snapshot.walked < most && !snapshot.waits()) {
            let huge = snapshot.advance(&self.keyspace, at);
            if !huge.is_empty() {
                return Some((snapshot.databases.now(at.0), huge));
            }
        }
        Some((0, Vec::new()))
    }

    /// Whether a huge value is small enough to be written at once while somebody waits for all keys.
    pub fn is_soon_written(&self, db: u16, key: &[u8]) -> bool {
        let entry = self.keyspace.find(db, self.keyspace.locate(key), key);
        entry.is_some_and(|entry| entry.memory() <= self.facts.node.scale.of(HUGE_IN_DEMAND))
    }

    /// Writes a key at once, as large as it may be.
    pub fn write_whole(&mut self, db: u16, key: &[u8]) {
        let entry = self.keyspace.find(db, self.keyspace.locate(key), key);
        if let (Some(snapshot), Some(entry)) = (&mut self.snapshot, entry) {
            snapshot.write(snapshot.databases.at_cut(db), entry, true);
        }
    }

    /// Whether a command would change a huge value of this core that is still to be written.
    pub fn lacks_huge(&self, db: u16, key: &Key<'_>) -> bool {
        let is_missing = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.is_missing(db, key));
        let entry = || self.keyspace.find(db, key.place, key.bytes);
        is_missing && entry().is_some_and(|entry| entry.memory() > self.facts.node.scale.of(HUGE))
    }

    /// A huge value is to be written in steps while it is read.
    pub fn add_huge(&mut self, db: u16, key: Vec<u8>, reading: Reading) {
        let place = self.keyspace.locate(&key);
        let entry = self.keyspace.find(db, place, &key).map(|entry| (entry.expiry(), entry.clock()));
        let (Some(snapshot), Some((expiry, clock))) = (&mut self.snapshot, entry) else {
            return self.unread.push(reading);
        };
        let (db, noted) = (snapshot.databases.at_cut(db), Key { bytes: &key, place });
        if !snapshot.is_behind(db, place) {
            snapshot.changed.insert(db, &noted);
        }
        let (source, usage) = (Source::Key(reading), usage(&snapshot.config, snapshot.now_ms, clock));
        snapshot.huge.push_back(Huge { source, db, key, expiry, usage, begun: false, noting: None });
    }

    /// Whether huge values are to be written before the walk goes on.
    pub fn has_huge(&self) -> bool {
        self.snapshot.as_ref().is_some_and(|snapshot| !snapshot.huge.is_empty())
    }

    /// Whether a huge value is still to be written whose hold `is_awaited`, and whether there is room for that.
    pub fn may_hurry(&self, is_awaited: impl Fn(&Hold) -> bool) -> bool {
        self.snapshot.as_ref().is_some_and(|snapshot| {
            snapshot.huge.iter().any(|huge| huge.source.is_urgent(&is_awaited))
                && (snapshot.outstanding < MOST_AHEAD || snapshot.huge[0].begun)
        })
    }

    /// Writes a step of the huge value that is begun, or else of one whose hold `is_awaited`, or else of the first.
    pub fn write_huge(&mut self, is_awaited: impl Fn(&Hold) -> bool) -> Written {
        // Entries that are written already must not come into the middle of this value.
        self.send_part(1);
        let Engine { keyspace, snapshot: Some(snapshot), .. } = self else { return Written::Some };
        if let Some(next) =
            snapshot.huge.iter().position(|huge| huge.begun || huge.source.is_urgent(&is_awaited))
        {
            snapshot.huge.swap(0, next);
        }
        let Some(huge) = snapshot.huge.front_mut() else { return Written::Some };
        let pinned = match &huge.source {
            Source::Key(reading) => keyspace.pinned(&reading.pin),
            Source::Removed(value) => Pinned::Here((**value).as_ref()),
        };
        let stored = match pinned {
            Pinned::Here(value) => value,
            Pinned::Away => return Written::Nothing,
            Pinned::Taken => {
                self.break_snapshot();
                return Written::Nothing;
            }
        };
        if let Some(cursor) = huge.noting {
            huge.noting = match huge.source {
                Source::Key(_) => {
                    snapshot.expiries.note_some(snapshot.databases.now(huge.db), &huge.key, stored, cursor)
                }
                Source::Removed(_) => None,
            };
            let done = snapshot.huge.pop_front_if(|huge| huge.noting.is_none());
            self.log_expiries();
            match done.map(|huge| huge.source) {
                Some(Source::Key(reading)) => return Written::All(reading),
                Some(Source::Removed(value)) => self.keyspace.free_value(value),
                None => {}
            }
            return Written::Some;
        }
        let (value, mut bytes) = (to_write(stored), Vec::new());
        if !std::mem::replace(&mut huge.begun, true) {
            snapshot.keys += 1;
            snapshot.newer.count(value);
            snapshot.huge_writer.set_huge(true);
            snapshot.huge_writer.begin_part();
            snapshot.huge_writer.begin(huge.db, &huge.key, huge.expiry, huge.usage, value, &mut bytes);
        }
        let done = snapshot.huge_writer.step(value, snapshot.scale.of(STEP), &mut bytes);
        if done {
            snapshot.huge_writer.finish(&mut bytes);
            huge.noting = Some(0);
        }
        snapshot.outstanding += bytes.len();
        let id = snapshot.id;
        self.push_part(id, bytes, if done { SnapshotState::More } else { SnapshotState::Within });
        Written::Some
    }

    /// Logs when fields expire that the snapshot has without their times.
    fn log_expiries(&mut self) {
        let guests = self.guests.iter_mut().filter_map(LentCore::snapshot);
        for snapshot in guests.chain(self.snapshot.as_deref_mut()) {
            for (db, command) in snapshot.expiries.take() {
                self.log.append_ahead(db, &command);
            }
        }
    }

    /// Sends what the walk has written, if it is enough.
    pub fn send_written(&mut self) {
        self.send_part(PART);
    }

    /// Sends what is written, if it is enough or the last, and if no entry is in its middle.
    fn send_part(&mut self, enough: usize) {
        self.log_expiries();
        let Some(snapshot) = &mut self.snapshot else { return };
        let complete = snapshot.is_walked() && snapshot.huge.is_empty();
        let is_within = snapshot.huge.front().is_some_and(|huge| huge.begun);
        if is_within || (snapshot.part.len() < snapshot.scale.of(enough) && !complete) {
            return;
        }
        if complete {
            snapshot.writer.finish(&mut snapshot.part);
        }
        // The next part has room for the step of the walk that fills it.
        let room = if snapshot.part.len() >= PART && !complete { PART + 2 * WALKED } else { 0 };
        let bytes = std::mem::replace(&mut snapshot.part, Vec::with_capacity(room));
        snapshot.writer.begin_part();
        snapshot.outstanding += bytes.len();
        let state = if complete { SnapshotState::Complete } else { SnapshotState::More };
        let id = snapshot.id;
        self.push_part(id, bytes, state);
        if complete {
            self.snapshot = None;
        }
    }

    fn push_part(&mut self, id: u64, bytes: Vec<u8>, state: SnapshotState) {
        let core = self.keyspace.setup().core;
        let (keys, newer) = self.snapshot.as_mut().map_or_else(Default::default, |snapshot| {
            (std::mem::take(&mut snapshot.keys), std::mem::take(&mut snapshot.newer))
        });
        self.parts.push_back(SnapshotPart { id, core, bytes, keys, newer, state });
    }
}
