//! One core's share of the keys.
//!
//! ```text
//!     database -> group of slots -> Table (32 bytes) -> segments -> records
//! ```
//!
//! 1. What is dropped at once (by FLUSHALL, with a slot, or as a huge value) is put aside as garbage (`garbage.rs`),
//!    which [`Keyspace::background`] frees step by step.
//! 2. A slot that is lent or borrowed is a slot as any other. Its tables come and go by pointer (rule R5), and its
//!    blocks stay in the pages in which they were made (rule R11).

use crate::adaptive::Adaptive;
use crate::biggest::Biggest;
use crate::compress::{Compression, Decompressed};
use crate::cursor::Cursor;
use crate::database::{Database, GROUP};
use crate::defragment::Defragmenter;
use crate::entry::Entry;
use crate::evict::Sample;
use crate::expire::{ExpiryWalk, Gone};
use crate::garbage::Garbage;
use crate::lend::LentSlot;
use crate::memory::{Memory, NodeMemory};
use crate::notes::{Noted, Notes};
use crate::observer::{Change, Observer};
use crate::pin::{Pin, Pinned, Pins};
use crate::place::{Key, Place, hash, locate_in};
use crate::record::{Boxed, Draft, Record, Unlinked};
use crate::table::Table;
use crate::tally::Tally;
use crate::value::{AccessClock, Form, INLINE_MAX, NewValue, OwnedRecord, Progress, Replaced, ValueRef};
use crate::volatile::Volatility;
use crate::watch::Watch;
use datatypes::collection::Large;
use datatypes::hash::HashRef;
use datatypes::repack::IsSparse;
use datatypes::set::SetRef;
use datatypes::sorted_set::SortedSetRef;
use slot::Slot;
use std::ops::Range;
use std::sync::Arc;

pub use crate::chunk::Chunk;
pub use crate::memory::FreeChain;
pub use crate::watch::{Mark, Touched};

/// The settings of a keyspace.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// The core that owns the keyspace.
    pub core: u8,
    /// How many cores the node has.
    pub cores: u8,
    /// How many databases there are.
    pub databases: u16,
    /// The seed of the hash, the same for all cores of a node.
    pub hash_seed: u64,
}

/// How much memory a keyspace uses, and for what. Records and segments are counted for the slice in whose pages they lie.
/// While keys are lent, only the sum over all cores has a meaning.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryUse {
    /// Bytes in use: records, tables and large values.
    pub used: i64,
    /// Bytes of the blocks in which records lie.
    pub records: i64,
    /// Bytes of segments and nodes.
    pub tables: i64,
    /// Bytes of values and records in the general allocator.
    pub large: i64,
    /// Bytes taken from the system for records and tables and not given back.
    pub mapped: i64,
    /// Bytes of `mapped` that are in no use: free blocks and pages.
    pub unused: i64,
}

/// Counters of a keyspace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Reads that found their key.
    pub hits: u64,
    /// Reads that did not find their key.
    pub misses: u64,
    /// Keys that expired.
    pub expired: u64,
    /// Values that were freed step by step.
    pub lazily_freed: u64,
    /// What defragmentation has moved.
    pub moves: Moves,
}

/// How many blocks defragmentation has looked at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moves {
    /// Blocks that were moved: records, and parts of tables.
    pub moved: u64,
    /// Blocks that stayed where they were.
    pub kept: u64,
    /// Keys whose records were moved.
    pub moved_keys: u64,
    /// Keys whose records stayed where they were.
    pub kept_keys: u64,
}

impl std::ops::AddAssign for Moves {
    fn add_assign(&mut self, other: Moves) {
        self.moved += other.moved;
        self.kept += other.kept;
        self.moved_keys += other.moved_keys;
        self.kept_keys += other.kept_keys;
    }
}

impl Moves {
    /// Counts a part of a table.
    pub(crate) fn count(&mut self, is_moved: bool) {
        self.moved += u64::from(is_moved);
        self.kept += u64::from(!is_moved);
    }

    /// Counts the record of a key.
    pub(crate) fn count_key(&mut self, is_moved: bool) {
        self.count(is_moved);
        self.moved_keys += u64::from(is_moved);
        self.kept_keys += u64::from(!is_moved);
    }
}

/// A key that expired. The log and notifications need it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredKey {
    /// The database of the key.
    pub db: u16,
    /// The slot of the key.
    pub slot: Slot,
    /// The key itself.
    pub key: Vec<u8>,
}

/// One core's share of the keys of all databases.
pub struct Keyspace {
    setup: Setup,
    pub(crate) memory: Memory,
    pub(crate) databases: Vec<Option<Box<Database>>>,
    pub(crate) garbage: Garbage,
    pub(crate) expiry_walk: ExpiryWalk,
    pub(crate) replacements: u64,
    pub(crate) eviction_sample: Sample,
    pub(crate) defragmenter: Defragmenter,
    pub(crate) stats: Stats,
    pub(crate) expired: Vec<ExpiredKey>,
    /// The state of the generator of [`Keyspace::random_number`].
    random: u64,
    /// The buffer in which small collections are changed.
    pub(crate) scratch: Vec<u8>,
    pub(crate) watch: Watch,
    pub(crate) notes: Notes,
    pub(crate) observer: Observer,
    pub(crate) pins: Pins,
    pub(crate) biggest: Biggest,
    pub(crate) tally: Tally,
    pub(crate) compression: Compression,
    /// The adaptive policy of eviction, while it is in force.
    pub(crate) adaptive: Option<Box<Adaptive>>,
}

impl Keyspace {
    /// Makes an empty keyspace that exchanges no keys with others. This is cheap: memory is taken with the first key that
    /// needs it.
    pub fn new(setup: Setup) -> Keyspace {
        Keyspace::in_node(&NodeMemory::default(), setup)
    }

    /// Makes an empty keyspace for a core of a node. Panics if that core has had one.
    pub fn in_node(node: &NodeMemory, setup: Setup) -> Keyspace {
        Keyspace {
            setup,
            memory: Memory::new(node, setup.core, setup.cores),
            databases: (0..setup.databases).map(|_| None).collect(),
            garbage: Garbage::default(),
            expiry_walk: ExpiryWalk::default(),
            replacements: 0,
            eviction_sample: Sample::default(),
            defragmenter: Defragmenter::new(setup.core, setup.hash_seed),
            stats: Stats::default(),
            expired: Vec::new(),
            random: setup.hash_seed ^ u64::from(setup.core) << 56,
            scratch: Vec::new(),
            watch: Watch::default(),
            notes: Notes::default(),
            observer: Observer::default(),
            pins: Pins::default(),
            biggest: Biggest::default(),
            tally: Tally::new(node.tally(), setup.databases),
            compression: Compression::default(),
            adaptive: None,
        }
    }

    /// Returns a number for the logarithmic counters of LFU. The setup determines the sequence (splitmix64).
    pub(crate) fn random_number(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ self.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// Returns the settings.
    pub fn setup(&self) -> Setup {
        self.setup
    }

    /// Returns the place of a key.
    #[inline]
    pub fn locate(&self, key: &[u8]) -> Place {
        locate_in(self.setup.hash_seed, key)
    }

    #[inline]
    pub(crate) fn table(&self, db: u16, slot: Slot) -> Option<&Table> {
        let database = self.databases.get(usize::from(db))?.as_ref()?;
        Some(&database.slots[slot.index()])
    }

    /// Prefetches the root of the key's table: the first stage of a batch.
    #[inline]
    pub fn prefetch_root(&self, db: u16, at: Place) {
        if let Some(table) = self.table(db, at.slot) {
            crate::table::prefetch(std::ptr::from_ref(table).cast());
        }
    }

    /// Prefetches the cache line in which the key's table entry is: the second stage of a batch.
    #[inline]
    pub fn prefetch_entry(&self, db: u16, at: Place) {
        if let Some(table) = self.table(db, at.slot) {
            table.prefetch(at.hash);
        }
    }

    /// Prefetches what the insertion of a key reads of its table.
    #[inline]
    pub(crate) fn prefetch_insertion(&self, db: u16, at: Place) {
        if let Some(table) = self.table(db, at.slot) {
            table.prefetch_insertion(at.hash);
        }
    }

    /// Prefetches the key's record: the third stage of a batch, once the entries had time to arrive.
    #[inline]
    pub fn prefetch_record(&self, db: u16, at: Place) {
        if let Some(table) = self.table(db, at.slot) {
            table.prefetch_record(at.hash);
        }
    }

    /// Prefetches what a large collection keeps of these members (or fields), which are about to be looked up: the
    /// fourth stage, for several commands in a row on one key.
    pub fn prefetch_members<'m>(&self, db: u16, key: Key<'_>, members: impl Iterator<Item = &'m [u8]>) {
        let Some(record) = self.find_record(db, key.place, key.bytes).filter(|record| record.is_boxed())
        else {
            return;
        };
        let dict = match self.entry(record).value() {
            ValueRef::Hash(HashRef::Large(hash)) => hash.dict(),
            ValueRef::Set(SetRef::Large(set)) => set.dict(),
            ValueRef::SortedSet(SortedSetRef::Large(set)) => {
                return set.prefetch(members, crate::table::prefetch);
            }
            _ => return,
        };
        dict.prefetch(members, crate::table::prefetch);
    }

    #[inline]
    pub(crate) fn find_record(&self, db: u16, at: Place, key: &[u8]) -> Option<Record> {
        self.table(db, at.slot)?.find(at.hash, key)
    }

    /// Returns the entry of a key, expired or not.
    #[inline]
    pub fn find(&self, db: u16, at: Place, key: &[u8]) -> Option<Entry<'_>> {
        self.find_record(db, at, key).map(|record| self.entry(record))
    }

    /// Sets the access clock of a key. Returns whether the key is there.
    pub fn set_clock(&mut self, db: u16, at: Place, key: &[u8], clock: AccessClock) -> bool {
        self.find_record(db, at, key).map(|record| record.set_clock(clock)).is_some()
    }

    /// Inserts a key or overwrites its value.
    pub fn insert(
        &mut self,
        db: u16,
        at: Place,
        key: &[u8],
        value: NewValue<'_>,
        expiry: Option<u64>,
        clock: AccessClock,
    ) -> Replaced {
        let draft = Draft::new(key, value, expiry, clock);
        match self.find_record(db, at, key) {
            Some(old) => {
                self.replace_record(db, at, old, draft);
                Replaced::Old
            }
            None => {
                self.insert_record(db, at, draft);
                Replaced::New
            }
        }
    }

    pub(crate) fn database(&mut self, db: u16) -> &mut Database {
        self.databases[usize::from(db)].get_or_insert_with(Database::new)
    }

    /// Inserts a key that is not there.
    pub(crate) fn insert_record(&mut self, db: u16, at: Place, mut draft: Draft<'_>) -> Record {
        self.add_tag(&mut draft, None);
        self.adaptive.iter_mut().for_each(|adaptive| adaptive.prefetch_trace(db, at));
        let new = Unlinked::create(self.memory.of(at.slot), draft);
        let record = self.link(db, at, new);
        if self.adaptive.is_some() {
            self.note_inserted(db, at, record);
        }
        record
    }

    /// Puts a new record into its table, which has no record of this key.
    #[inline]
    fn link(&mut self, db: u16, at: Place, new: Unlinked) -> Record {
        let (seed, record) = (self.setup.hash_seed, new.record());
        let Keyspace { memory, databases, .. } = self;
        let database = databases[usize::from(db)].get_or_insert_with(Database::new);
        database.slots[at.slot.index()].insert(memory.of(at.slot), &|key| hash(seed, key), at.hash, new);
        database.groups[at.slot.index() / GROUP] += 1;
        database.keys += 1;
        self.index_labels(db, at, record, true);
        self.changed(db, at.slot, record, Volatility::default());
        record
    }

    /// Does the same as [`Keyspace::link`]. A table that is full gets more room, because many keys will follow.
    #[inline]
    pub(crate) fn link_one_of_many(&mut self, db: u16, at: Place, new: Unlinked) {
        let Keyspace { memory, databases, .. } = self;
        if let Some(database) = &mut databases[usize::from(db)] {
            database.slots[at.slot.index()].make_room(memory.of(at.slot), at.hash);
        }
        self.link(db, at, new);
    }

    /// Notes that a record was made or that its value has changed. `before` tells as what the key was counted.
    #[inline(always)]
    pub(crate) fn changed(&mut self, db: u16, slot: Slot, record: Record, before: Volatility) {
        self.note_due(db, slot, record, before);
        self.touched(db, slot, record, false);
        if self.memory.grown > self.biggest.bound() {
            self.note_big(db, slot, record);
        }
        if record.is_tagged() {
            self.note_written(db, slot, record);
        }
    }

    /// Tells who waits for the key of a record, watches or observes it, that the record changes or is removed.
    #[inline]
    pub(crate) fn touched(&mut self, db: u16, slot: Slot, record: Record, is_removed: bool) {
        if self.watch.is_on(slot) {
            self.watch.note(db, slot, record.key(), is_removed);
        }
        if self.observer.is_on(db) {
            self.observer.note_key(slot, record.key());
        }
    }

    /// Removes some of the watchers whose clients have disconnected or stopped watching. Call this in each tick.
    pub fn tidy_watchers(&mut self) {
        self.watch.tidy();
    }

    /// Returns how many keys are watched. This looks at each watcher.
    pub fn watched_keys(&self) -> usize {
        self.watch.count_keys()
    }

    /// Sets a client's mark once this key changes. Returns `false` if the client watches the key already.
    pub fn watch_key(&mut self, db: u16, key: &Key<'_>, now_ms: u64, mark: &Mark) -> bool {
        let entry = self.find(db, key.place, key.bytes);
        let is_stale = entry.and_then(|entry| entry.expiry()).is_some_and(|expiry| expiry < now_ms);
        self.watch.add(db, key.place.slot, key.bytes, is_stale, mark)
    }

    /// Keeps changes of a key from its watchers until [`Keyspace::settle_watchers`], because they may be undone.
    pub fn defer_watchers(&mut self, db: u16, key: &Key<'_>) {
        if self.watch.is_on(key.place.slot) {
            self.watch.defer(db, key.place.slot, key.bytes);
        }
    }

    /// Tells watchers of the changes that were kept from them, unless these `are_undone`.
    pub fn settle_watchers(&mut self, are_undone: bool) {
        self.watch.settle(are_undone);
    }

    /// Whether a watched key has expired since, and is still stored.
    pub fn has_expired_since(&self, db: u16, key: &Key<'_>, now_ms: u64, mark: &Mark) -> bool {
        let entry = self.find(db, key.place, key.bytes);
        entry.and_then(|entry| entry.expiry()).is_some_and(|expiry| expiry < now_ms)
            && !self.watch.is_stale(db, key.place.slot, key.bytes, mark)
    }

    /// Starts or stops listing the keys of a slot whose values change ([`Keyspace::take_touched`]).
    pub fn watch_slot(&mut self, slot: Slot, on: bool) {
        self.watch.set(slot, on);
    }

    /// Returns whether [`Keyspace::take_touched`] would return any keys.
    #[inline]
    pub fn has_touched(&self) -> bool {
        self.watch.has_touched()
    }

    /// Returns the keys of watched slots that were made, changed or removed since the last call, oldest first, for the
    /// slots that `of` accepts. The keys of a slot that is lent stay listed and travel with it.
    pub fn take_touched(&mut self, of: impl Fn(Slot) -> bool) -> Vec<Touched> {
        self.watch.take(of)
    }

    /// Overwrites the value of a key. Nothing of `draft` may lie in `old`.
    pub(crate) fn replace_record(&mut self, db: u16, at: Place, old: Record, mut draft: Draft<'_>) {
        self.add_tag(&mut draft, Some(old));
        self.index_labels(db, at, old, false);
        let before = old.volatility();
        if self.pins.has(db, at, old) {
            self.keep_pinned(db, at, old);
        }
        // SAFETY: the table gets the new record below, and only compares the old one.
        #[allow(unsafe_code)]
        let (record, boxed) = unsafe { old.replace(self.memory.of(at.slot), draft) };
        self.garbage.discard(boxed);
        if record != old {
            self.database(db).slots[at.slot.index()].repoint(at.hash, old, record);
        }
        self.index_labels(db, at, record, true);
        self.changed(db, at.slot, record, before);
        self.note_stored(db, at, Some(record));
    }

    /// Counts a record as volatile if something of it expires, and else no longer.
    #[inline(always)]
    pub(crate) fn note_due(&mut self, db: u16, slot: Slot, record: Record, before: Volatility) {
        let of_parts = record.due_of_parts();
        let due = record.due_with(of_parts);
        if before.is_volatile() || due.is_some() {
            record.set_parts_expire(of_parts.is_some());
            self.note_expiry(db, slot, before.is_volatile(), due);
            if before.parts || of_parts.is_some() {
                self.database(db).recount_parts(slot, before, record.volatility());
            }
            if record.expiry().is_some() {
                self.eviction_sample.search.note_victim();
            }
        }
    }

    /// Keeps count of the keys that will expire, whole or in part, and of the earliest time.
    fn note_expiry(&mut self, db: u16, slot: Slot, before: bool, after: Option<u64>) {
        let database = self.database(db);
        if let Some(at) = after {
            database.expect_expiry(slot, at);
        }
        if before != after.is_some() {
            let table = &mut database.slots[slot.index()];
            let change = if after.is_some() { 1 } else { -1 };
            table.volatile = table.volatile.wrapping_add_signed(change);
            database.volatile = database.volatile.wrapping_add_signed(change as isize);
            let group = &mut database.volatile_groups[slot.index() / GROUP];
            *group = group.wrapping_add_signed(change as isize);
        }
    }

    /// Sets or clears the expiry of a key. Returns whether the key is there.
    pub fn set_expiry(&mut self, db: u16, at: Place, key: &[u8], expiry: Option<u64>) -> bool {
        let Some(record) = self.find_record(db, at, key) else { return false };
        self.set_record_expiry(db, &Key { bytes: key, place: at }, record, expiry);
        true
    }

    pub(crate) fn set_record_expiry(&mut self, db: u16, key: &Key<'_>, record: Record, expiry: Option<u64>) {
        let at = key.place;
        match (record.expiry(), expiry) {
            (None, None) => {}
            (Some(_), Some(to)) => {
                record.set_expiry(to);
                self.changed(db, at.slot, record, record.volatility());
            }
            _ => {
                // With an expiry, or without, the record has another size. So it is made anew with the same value.
                let (clock, mut bytes) = (record.clock(), Vec::new());
                let (value, tag) = match self.copy_compressed(record, &mut bytes) {
                    Some(tag) => (record.with_bytes(&bytes), Some(tag)),
                    None => (record.take_value(self.memory.of(at.slot)).into_new(&mut bytes), None),
                };
                self.replace_record(
                    db,
                    at,
                    record,
                    Draft { tag, ..Draft::new(key.bytes, value, expiry, clock) },
                );
            }
        }
    }

    /// Appends `tail` to a string, which becomes [`Form::Raw`]. Returns its new length, or `None` if there is no such
    /// key.
    pub fn append(&mut self, db: u16, at: Place, key: &[u8], tail: &[u8]) -> Option<usize> {
        let len = self.find(db, at, key)?.length()?;
        self.write_range(db, at, key, len, tail)
    }

    /// Writes `bytes` into a string at `offset`, with zeros in any gap; the string becomes
    /// [`Form::Raw`]. Returns its new length, or `None` if there is no such key.
    pub fn write_range(
        &mut self,
        db: u16,
        at: Place,
        key: &[u8],
        offset: usize,
        bytes: &[u8],
    ) -> Option<usize> {
        let record = self.find_record(db, at, key)?;
        Some(self.write_record(db, &Key { bytes: key, place: at }, record, offset, bytes))
    }

    pub(crate) fn write_record(
        &mut self,
        db: u16,
        key: &Key<'_>,
        record: Record,
        offset: usize,
        bytes: &[u8],
    ) -> usize {
        let record = self.open_string(db, key.place, record);
        let string = record.entry().string();
        let (old, end) = (string.bytes.len(), offset + bytes.len());
        let len = old.max(end);
        if string.shared.is_some() {
            record.edit_box(self.memory.of(key.place.slot), |buffer| {
                if len > buffer.capacity() {
                    buffer.reserve_exact(with_room(len) - buffer.len());
                }
                buffer.resize(len, 0);
                buffer[offset..end].copy_from_slice(bytes);
            });
            self.changed(db, key.place.slot, record, record.volatility());
        } else if end <= old {
            record.overwrite(offset, bytes);
            self.changed(db, key.place.slot, record, record.volatility());
        } else {
            // A value that leaves its record gets room to grow; one that stays inline gets none. Zeros from the system
            // cost nothing before they are touched, so a far offset causes no pause. A new value has not shown that it grows.
            let mut buffer = vec![0; if len > INLINE_MAX && old > 0 { with_room(len) } else { len }];
            buffer.truncate(len);
            buffer[..old].copy_from_slice(string.bytes);
            buffer[offset..end].copy_from_slice(bytes);
            let value = match len > INLINE_MAX {
                true => NewValue::Shared(Arc::new(buffer), Form::Raw),
                false => NewValue::Copy(&buffer, Form::Raw),
            };
            let (expiry, clock) = (record.expiry(), record.clock());
            self.replace_record(db, key.place, record, Draft::new(key.bytes, value, expiry, clock));
        }
        len
    }

    /// Removes a key. Returns whether it was there. [`Keyspace::background`] frees a huge value.
    pub fn remove(&mut self, db: u16, at: Place, key: &[u8]) -> bool {
        let Some(record) = self.find_record(db, at, key) else { return false };
        self.remove_record(db, at, record);
        true
    }

    /// Removes a key that was found.
    pub(crate) fn remove_record(&mut self, db: u16, at: Place, record: Record) {
        self.index_labels(db, at, record, false);
        if self.pins.has(db, at, record) {
            self.keep_pinned(db, at, record);
        }
        let boxed = self.unlink(db, at, record).free(self.memory.of(at.slot));
        self.garbage.discard(boxed);
    }

    /// Does the same for a key that no command names, so that a snapshot may lack it.
    pub(crate) fn remove_victim(&mut self, db: u16, at: Place, record: Record) {
        if self.garbage.kept.is_some() && !self.pins.has(db, at, record) {
            self.index_labels(db, at, record, false);
            let removed = self.take_key(db, at, record);
            self.garbage.kept.get_or_insert_default().keys.push(removed);
        }
        self.remove_record(db, at, record);
    }

    /// Removes a key that no command names, as eviction does, and notes it as deleted. Returns whether it was there.
    pub fn remove_unnamed(&mut self, db: u16, key: &[u8]) -> bool {
        let at = self.locate(key);
        let Some(record) = self.find_record(db, at, key) else { return false };
        self.remove_victim(db, at, record);
        self.note(Noted::Emptied, db, key);
        true
    }

    /// Removes a record from its table.
    fn unlink(&mut self, db: u16, at: Place, record: Record) -> Unlinked {
        self.touched(db, at.slot, record, true);
        let before = record.volatility();
        if before.is_volatile() {
            self.note_expiry(db, at.slot, true, None);
        }
        if before.parts {
            self.database(db).recount_parts(at.slot, before, Volatility::default());
        }
        let Keyspace { memory, databases, garbage, .. } = self;
        let database = databases[usize::from(db)].as_mut().expect("the record was found in it");
        let table = &mut database.slots[at.slot.index()];
        let unlinked = table.remove(memory.of(at.slot), at.hash, record);
        if table.is_hollow() {
            garbage.tables.push((at.slot, std::mem::replace(table, Table::EMPTY)));
        }
        database.groups[at.slot.index() / GROUP] -= 1;
        database.keys -= 1;
        unlinked
    }

    /// Removes a key and returns its value, expiry and clock.
    pub fn take(&mut self, db: u16, at: Place, key: &[u8]) -> Option<OwnedRecord> {
        let record = self.find_record(db, at, key)?;
        Some(self.take_record(db, at, record))
    }

    pub(crate) fn take_record(&mut self, db: u16, at: Place, record: Record) -> OwnedRecord {
        let (expiry, clock) = (record.expiry(), record.clock());
        self.index_labels(db, at, record, false);
        let unlinked = self.unlink(db, at, record);
        let value = record.take_value(self.memory.of(at.slot));
        let nothing = unlinked.free(self.memory.of(at.slot));
        debug_assert!(nothing.is_none());
        OwnedRecord { value, expiry, clock }
    }

    /// Stores a record that was taken or copied under a key.
    pub fn put(&mut self, db: u16, at: Place, key: &[u8], record: OwnedRecord) -> Replaced {
        let mut bytes = Vec::new();
        self.insert(db, at, key, record.value.into_new(&mut bytes), record.expiry, record.clock)
    }

    /// Returns the number of keys in a database.
    pub fn len(&self, db: u16) -> usize {
        self.databases[usize::from(db)].as_ref().map_or(0, |database| database.keys)
    }

    /// Returns whether a database has no key.
    pub fn is_empty(&self, db: u16) -> bool {
        self.len(db) == 0
    }

    /// Returns the databases that have keys, in ascending order.
    pub fn databases_with_keys(&self) -> Vec<u16> {
        (0..self.setup.databases).filter(|&db| !self.is_empty(db)).collect()
    }

    /// Returns the number of keys in a database that have an expiry, or fields with one.
    pub fn volatile_len(&self, db: u16) -> usize {
        self.databases[usize::from(db)].as_ref().map_or(0, |database| database.volatile)
    }

    /// Returns the number of keys of a slot in a database.
    pub fn slot_len(&self, db: u16, slot: Slot) -> usize {
        self.table(db, slot).map_or(0, |table| table.keys as usize)
    }

    /// Returns the first slot with keys in a database whose number is at least `from`.
    pub fn next_slot_with_keys(&self, db: u16, from: u16) -> Option<Slot> {
        self.databases[usize::from(db)].as_ref()?.next_with_keys(from)
    }

    /// Goes on with an iteration over the keys of `slots`: shows at least `budget` of them, if there are as many, and
    /// all keys of one hash prefix together. Returns the cursor at which to go on. At the end of `slots` this is the
    /// start of the slot after them, and [`Cursor::START`] after the last slot of all.
    pub fn scan(
        &self,
        db: u16,
        cursor: Cursor,
        slots: Range<u16>,
        budget: usize,
        mut f: impl FnMut(Entry<'_>),
    ) -> Cursor {
        let end = Cursor::at_slot(slots.end);
        let (Some(first), Some(Some(database))) = (cursor.slot(), self.databases.get(usize::from(db))) else {
            return end;
        };
        // A scan may show all values, so it keeps the uncompressed bytes of one at a time.
        let (seed, mut decompressed) = (self.setup.hash_seed, Decompressed::new(self.memory.node()));
        let (mut seen, mut prefix) = (0, cursor.prefix());
        let mut from = first.get().max(slots.start);
        while from < slots.end {
            let Some(slot) = database.next_with_keys(from).filter(|slot| slot.get() < slots.end) else {
                break;
            };
            from = slot.get() + 1;
            if slot != first {
                prefix = 0;
            }
            if seen >= budget {
                return Cursor::within(slot, prefix);
            }
            let table = &database.slots[slot.index()];
            let next = table.walk(&|key| hash(seed, key), prefix, budget - seen, |_, record| {
                seen += 1;
                f(decompressed.entry(record));
                decompressed.clear();
            });
            if next >> crate::cursor::PREFIX_BITS == 0 {
                return Cursor::within(slot, next);
            }
        }
        end
    }

    /// Goes on with an iteration up to the next cursor whose lowest `bits` are 0, and returns that one.
    pub fn round_up(&self, db: u16, cursor: Cursor, bits: u32, mut f: impl FnMut(Entry<'_>)) -> Cursor {
        let (Some(slot), Some(Some(database))) = (cursor.slot(), self.databases.get(usize::from(db))) else {
            return cursor;
        };
        let (seed, mut decompressed) = (self.setup.hash_seed, Decompressed::new(self.memory.node()));
        let (mut at, end) = (cursor.prefix(), cursor.prefix().next_multiple_of(1 << bits));
        while at < end {
            at = database.slots[slot.index()].walk(&|key| hash(seed, key), at, 1, |hash, record| {
                if Cursor::of(Place { slot, hash }).prefix() < end {
                    f(decompressed.entry(record));
                    decompressed.clear();
                }
            });
        }
        Cursor::within(slot, end)
    }

    /// Returns a random key of a database, if it has any. The slot is drawn by its number of keys, then a key in it.
    pub fn random(&self, db: u16, random: &mut dyn FnMut() -> u64) -> Option<Entry<'_>> {
        let database = self.databases[usize::from(db)].as_ref().filter(|database| database.keys > 0)?;
        let mut nth = (random() % database.keys as u64) as usize;
        let group = database.groups.iter().position(|&keys| match nth.checked_sub(keys) {
            Some(rest) => {
                nth = rest;
                false
            }
            None => true,
        })?;
        for table in database.slots.of_group(group) {
            match nth.checked_sub(table.keys as usize) {
                Some(rest) => nth = rest,
                None => return table.random(random).map(|record| self.entry(record)),
            }
        }
        None
    }

    /// Returns up to `max` keys of a slot.
    pub fn keys_in_slot(&self, db: u16, slot: Slot, max: usize) -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        let seed = self.setup.hash_seed;
        if let Some(table) = self.table(db, slot) {
            table.walk(&|key| hash(seed, key), 0, max, |_, record| {
                if keys.len() < max {
                    keys.push(record.key().to_vec());
                }
            });
        }
        keys
    }

    /// Removes all keys of a slot in all databases. [`Keyspace::background`] frees them.
    pub fn drop_slot(&mut self, slot: Slot) {
        for (db, table) in self.take_slot(slot) {
            self.garbage.discard_table(self.memory.id(), db, slot, table);
        }
    }

    /// Removes all keys of a slot. Returns their tables, each with its database.
    pub(crate) fn take_slot(&mut self, slot: Slot) -> Vec<(u16, Table)> {
        self.keep_all_pinned(|_, of| of == slot);
        self.watch.lose(slot);
        self.replacements += 1;
        let LentSlot { parts, labels, pins, large, .. } = self.take_out(slot);
        self.garbage.labels.extend(labels.into_iter().map(|(_, labels)| labels));
        self.memory.join_large(slot, large);
        self.pins.join(pins);
        self.observer.note(0, Change::Slot(slot));
        parts
    }

    /// Empties a database at once. [`Keyspace::background`] frees the memory.
    pub fn flush_db(&mut self, db: u16) {
        self.keep_all_pinned(|of, _| of == db);
        self.tell_watchers(db, None, 0);
        self.observer.note(db, Change::All);
        self.replacements += 1;
        if self.len(db) > 0 {
            self.note_flushed();
            if self.compression.is_active && self.databases_with_keys() == [db] {
                self.retire_dictionary(false);
            }
        }
        let Some(database) = &mut self.databases[usize::from(db)] else { return };
        let mut from = 0;
        while let Some(slot) = database.next_with_keys(from) {
            self.garbage.discard_table(self.memory.id(), db, slot, database.exchange(slot, Table::EMPTY));
            self.garbage.labels.extend(database.labels.take(slot));
            from = slot.get() + 1;
        }
    }

    /// Counts how often a database or a slot has got other keys at once, or none. [`Keyspace::take_touched`] does not list those.
    pub fn replacements(&self) -> u64 {
        self.replacements
    }

    /// Empties all databases.
    pub fn flush_all(&mut self) {
        (0..self.setup.databases).for_each(|db| self.flush_db(db));
        self.retire_dictionary(true);
    }

    /// Tells clients that watch keys of a database that it gets the contents of another one, or none.
    fn tell_watchers(&mut self, db: u16, other: Option<u16>, now_ms: u64) {
        if !self.watch.has_watchers() {
            return;
        }
        let mut watch = std::mem::take(&mut self.watch);
        let is_expired_in = |db: u16, slot: Slot, key: &[u8]| {
            let entry = self.find(db, Place { slot, ..self.locate(key) }, key)?;
            Some(entry.expiry().is_some_and(|expiry| expiry < now_ms))
        };
        watch.replace(
            db,
            |slot, key| is_expired_in(db, slot, key),
            |slot, key| other.and_then(|other| is_expired_in(other, slot, key)),
        );
        self.watch = watch;
    }

    /// Exchanges the contents of two databases.
    pub fn swap_db(&mut self, a: u16, b: u16, now_ms: u64) {
        if a == b {
            return;
        }
        self.tell_watchers(a, Some(b), now_ms);
        self.tell_watchers(b, Some(a), now_ms);
        self.observer.note(a.min(b), Change::All);
        self.revisit_begun_tables();
        self.replacements += 1;
        self.databases.swap(usize::from(a), usize::from(b));
        self.biggest.swap(a, b);
        self.pins.swap(a, b);
    }

    /// Removes expired keys, and expired fields of hashes, in at most about `budget` steps. A step looks at one record;
    /// the removal of a field takes several. Only slots that `home` accepts are visited: those that are at home and not
    /// locked. `f` sees what was removed.
    pub fn active_expire(
        &mut self,
        now_ms: u64,
        budget: usize,
        home: impl Fn(Slot) -> bool,
        f: impl FnMut(u16, Slot, Gone<'_>),
    ) -> Progress {
        self.compress_all_written();
        let mut walk = std::mem::take(&mut self.expiry_walk);
        let progress = walk.step(self, now_ms, budget, home, f);
        self.expiry_walk = walk;
        progress
    }

    pub(crate) fn table_mut(&mut self, db: u16, slot: Slot) -> Option<&mut Table> {
        let database = self.databases.get_mut(usize::from(db))?.as_mut()?;
        database.slots.get_mut(slot.index())
    }

    /// Moves records and tables out of sparse pages and out of pages of other cores, in at most about `budget` steps (a
    /// step looks at one record), and gives emptied memory back to the system. Only slots that `home` accepts are
    /// touched.
    pub fn defragment(&mut self, budget: usize, home: impl Fn(Slot) -> bool) -> Progress {
        let Keyspace { memory, databases, defragmenter, .. } = self;
        defragmenter.step(memory, databases, budget, home)
    }

    /// Returns the bytes that removed, replaced and shrunken values have left since the last call.
    #[inline]
    pub fn take_vacated(&mut self) -> i64 {
        std::mem::take(&mut self.memory.vacated)
    }

    /// Lets [`Keyspace::defragment`] give all free pages back to the system, also if they are few (MEMORY PURGE).
    pub fn give_free_pages_back(&mut self) {
        self.defragmenter.ask_for_trim();
    }

    /// Lets the next round of [`Keyspace::defragment`] give back all that it can, because the keys have shrunk for good.
    pub fn defragment_thoroughly(&mut self) {
        self.defragmenter.ask_to_be_thorough();
    }

    /// Lets [`Keyspace::defragment`] move large records out of sparse pages of the general allocator. The caller repeats this
    /// while that allocator wastes much memory.
    pub fn repack_large(&mut self, is_sparse: IsSparse) {
        self.defragmenter.repack(is_sparse);
    }

    /// Sets whether the memory of long strings goes back to the system as soon as they are removed. That makes the next ones
    /// slower.
    pub fn set_thrifty(&mut self, is_thrifty: bool) {
        self.garbage.is_thrifty = is_thrifty;
    }

    /// Makes the next [`Keyspace::repack_large`] count although earlier rounds have gained little: the waste has grown.
    pub fn expect_sparse_pages(&mut self) {
        self.defragmenter.skip_none();
    }

    /// Returns whether [`Keyspace::defragment`] has begun something that it has not ended.
    pub fn is_defragmenting(&self) -> bool {
        self.defragmenter.is_busy()
    }

    /// Frees what FLUSHALL, dropped slots, huge values and other cores left, in at most about `budget` steps. A step
    /// frees one record; a piece of a huge value ends the call. Returns whether there is more to do.
    pub fn background(&mut self, budget: usize) -> bool {
        let Keyspace { memory, garbage, .. } = self;
        if garbage.step() {
            return true;
        }
        let mut freed = memory.take_back(budget);
        loop {
            if freed >= budget {
                return true;
            }
            // The table is taken out while the values of its records are added to the garbage.
            let Some((slot, mut table)) = garbage.tables.pop() else { return false };
            let before = freed;
            let more = table.drop_segment(memory.of(slot), |memory, record| {
                freed += 1;
                garbage.discard(record.free(memory));
            });
            table.keys -= (freed - before) as u32;
            garbage.freed += (freed - before) as u64;
            freed += 1;
            if more {
                garbage.tables.push((slot, table));
            }
        }
    }

    /// Frees a large collection: at once if that is quick, else by [`Keyspace::background`].
    pub fn discard(&mut self, large: Large) {
        self.garbage.discard(Some(Boxed::Large(large)));
    }

    /// Begins to read a value in steps ([`Pin`]). Returns `None` if there is no such key, or if its value is small and
    /// must be read at once.
    pub fn pin(&mut self, db: u16, key: &Key<'_>) -> Option<Pin> {
        self.find_record(db, key.place, key.bytes).filter(|record| record.is_boxed())?;
        Some(self.pins.add(self.setup.core, db, key.place, key.bytes))
    }

    /// Returns the pinned value.
    pub fn pinned(&self, pin: &Pin) -> Pinned<'_> {
        match self.pins.find(pin) {
            None => Pinned::Away,
            Some(Ok(kept)) => Pinned::Here(kept.as_ref()),
            Some(Err((db, place, key))) => match self.find_record(db, place, key) {
                Some(record) => Pinned::Here(self.entry(record).value()),
                None => Pinned::Taken,
            },
        }
    }

    /// Ends the reading of a value in steps. The slot of the value must be here.
    pub fn unpin(&mut self, pin: Pin) {
        if let Some(value) = self.pins.remove(&pin) {
            self.free_value(value);
        }
    }

    /// Hands a value over to its pins, because its key is about to lose it.
    #[cold]
    fn keep_pinned(&mut self, db: u16, at: Place, record: Record) {
        // The record is empty while a command has the value and is about to store another in its place.
        if record.is_boxed() && !record.is_lent() {
            let removed = self.take_key(db, at, record);
            self.pins.keep(db, at, record.key(), &removed.value);
            if let Some(kept) = &mut self.garbage.kept {
                kept.keys.push(removed);
            }
        }
    }

    fn keep_all_pinned(&mut self, of: impl Fn(u16, Slot) -> bool) {
        for (db, place, key) in self.pins.keys(of) {
            if let Some(record) = self.find_record(db, place, &key) {
                self.keep_pinned(db, place, record);
            }
        }
    }

    /// Frees a buffer that held something for the keyspace: at once if that is quick, else by [`Keyspace::background`].
    /// If there are other owners, the last of them frees it.
    pub fn discard_buffer(&mut self, buffer: Arc<Vec<u8>>) {
        self.garbage.discard(Some(Boxed::Buffer(buffer)));
    }

    /// Returns an empty buffer of this capacity for a value that a client sends, if that of a former value is at hand.
    pub fn reuse_buffer(&mut self, capacity: usize) -> Option<Vec<u8>> {
        self.garbage.reusable.take(capacity)
    }

    /// To be called at every tick: gives the buffers that were kept for reuse to [`Keyspace::background`] when no huge values come.
    pub fn age_buffers(&mut self) {
        self.garbage.reusable.handle_tick();
    }

    /// Returns the blocks that were freed here and belong to slices elsewhere. Each chain must be sent to the holder of its slice.
    pub fn take_foreign_frees(&mut self) -> impl Iterator<Item = FreeChain> + '_ {
        self.memory.take_foreign()
    }

    /// Takes back blocks of this core that another core freed. [`Keyspace::background`] takes back the rest of a long
    /// chain. If its slice has left, [`Keyspace::take_foreign_frees`] returns the chain again.
    pub fn give_back(&mut self, chain: FreeChain) {
        self.memory.give_back(chain);
    }

    /// Returns how much memory the keyspace uses, and for what.
    pub fn memory(&self) -> MemoryUse {
        MemoryUse { used: self.used_memory(), ..self.memory.usage() }
    }

    /// Returns [`MemoryUse::used`], without a look at each slice.
    #[inline]
    pub fn used_memory(&self) -> i64 {
        self.memory.used() + self.adaptive.as_ref().map_or(0, |adaptive| adaptive.bytes())
    }

    /// Returns how many bytes of large values have passed from this core's count to those of others, less those that came and those of
    /// records that were freed here in the memory of others. A loan that ends does not change the sum of this and [`Keyspace::used_memory`].
    #[inline]
    pub fn moved_memory(&self) -> i64 {
        self.memory.moved
    }

    /// Returns that sum, which changes only by what this core allocates and frees, and when slices move.
    #[inline]
    pub fn own_memory(&self) -> i64 {
        self.used_memory() + self.moved_memory()
    }

    /// Returns whether a control thread should populate a chunk. There is no further request until
    /// [`Keyspace::supply_chunk`] has brought it.
    pub fn poll_chunk_request(&mut self) -> bool {
        self.memory.poll_chunk_request()
    }

    /// Keeps a chunk for later use.
    pub fn supply_chunk(&mut self, chunk: Chunk) {
        self.memory.supply(chunk);
    }

    /// Returns the counters since the last reset.
    pub fn stats(&self) -> Stats {
        Stats { lazily_freed: self.garbage.freed, moves: self.defragmenter.moves, ..self.stats }
    }

    /// Returns how many values [`Keyspace::background`] has yet to free.
    pub fn waiting_to_be_freed(&self) -> usize {
        self.garbage.waiting()
    }

    /// Sets the counters to zero (CONFIG RESETSTAT).
    pub fn reset_stats(&mut self) {
        self.stats = Stats::default();
        self.forget_misses();
        (self.garbage.freed, self.defragmenter.moves) = (0, Moves::default());
    }

    /// Returns the keys that views found expired and removed since the last call.
    pub fn take_expired(&mut self) -> Vec<ExpiredKey> {
        std::mem::take(&mut self.expired)
    }

    /// Returns whether [`Keyspace::take_expired`] would return any keys.
    #[inline]
    pub fn has_expired(&self) -> bool {
        !self.expired.is_empty()
    }
}

/// Makes the number of a database follow its contents when the databases `a` and `b` are exchanged.
pub fn follow_swap(db: &mut u16, a: u16, b: u16) {
    if *db == a {
        *db = b;
    } else if *db == b {
        *db = a;
    }
}

/// Returns the capacity for a growing value: only an eighth more, because reserved memory counts as used.
fn with_room(len: usize) -> usize {
    len + len / 8
}

impl Keyspace {
    /// Frees all keys. Returns the blocks that belong to other cores.
    pub(crate) fn dismantle(&mut self) -> Vec<FreeChain> {
        std::mem::take(&mut self.garbage.dropped).into_iter().for_each(|dropped| self.free_table(dropped));
        (0..self.setup.databases).for_each(|db| self.flush_db(db));
        while self.background(usize::MAX) {}
        self.memory.take_foreign().collect()
    }
}

impl Drop for Keyspace {
    /// Frees what lies outside of the node's pages: boxed values and large records.
    fn drop(&mut self) {
        let _ = self.dismantle();
    }
}
