//! Active expiry: a walk over the slots removes keys that have expired and that no command has met.
//!
//! Each table knows a time before which none of its keys expires, nor a field of a hash in it. The walk skips tables
//! whose time has not come, and whole groups of them. While it goes through a table it learns that table's next time:
//!
//!     next_expiry: old --walk begins--> never --insertions lower it--> ... --walk ends--> the earliest seen
//!
//! 1. The walk is bounded: it stops between two entries of different hash prefixes, and goes on there the next time.
//! 2. Nothing makes the walk begin a table anew, or it might never reach the end of a large one. If it has to leave a table
//!    (the slot is locked or lent), it goes on there in the next round. When databases are exchanged, the tables that it has
//!    begun get the time 0, so that no key is forgotten.
//! 3. As in Redis, a key has expired once its time is past, not when it is reached.
//! 4. A hash with expired fields loses as many of them as the budget allows, and its key with the last field. If some
//!    expired fields are left, the walk stays at that hash prefix and goes on with them the next time.
//! 5. The same holds for the messages that a stream remembers of its producers. Nobody is told when they are removed.

use crate::ValueType;
use crate::database::GROUP;
use crate::edit::Stored;
use crate::keyspace::Keyspace;
use crate::notes::Noted;
use crate::place::{Key, Place, hash};
use crate::record::Record;
use crate::spot::Spot;
use crate::value::Progress;
use datatypes::hash::Hash;
use datatypes::stream::Stream;
use slot::{SLOTS, Slot};
use std::collections::BTreeMap;

/// What active expiry removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gone<'a> {
    /// A key with its value.
    Key(&'a [u8]),
    /// Fields of a hash. If they were its last ones, the key is removed too, as after an HDEL of them.
    Fields {
        /// The key of the hash.
        key: &'a [u8],
        /// The names of the removed fields.
        fields: &'a [Vec<u8>],
    },
}

/// A call removes at least so many expired fields of a hash, even if less of its budget is left.
const FIELDS_AT_LEAST: usize = 16;
/// The removal of a field counts for so many steps: it takes a microsecond, and a look at a record takes a part of
/// that.
const FIELD_STEPS: usize = 8;
/// To decompress so many bytes of a hash, and to compress them again, counts for a step.
const RECODED_IN_A_STEP: usize = 24;

/// How far the walk is in a table.
#[derive(Clone, Copy, Debug)]
struct Begun {
    /// The hash prefix at which the walk goes on.
    prefix: u64,
    /// The earliest expiry that it has seen.
    earliest: u64,
}

/// A place of the walk. A later place is greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiryPlace {
    round: u64,
    db: u16,
    slot: u16,
    prefix: u64,
}

/// The state of the walk.
#[derive(Debug, Default)]
pub(crate) struct ExpiryWalk {
    round: u64,
    db: u16,
    slot: u16,
    /// The tables that the walk has begun and not ended, by database and slot.
    begun: BTreeMap<(u16, u16), Begun>,
}

impl Keyspace {
    /// Returns where active expiry goes on.
    pub fn expiry_place(&self) -> ExpiryPlace {
        let ExpiryWalk { round, db, slot, ref begun } = self.expiry_walk;
        ExpiryPlace { round, db, slot, prefix: begun.get(&(db, slot)).map_or(0, |begun| begun.prefix) }
    }

    /// Has the walk visit the tables again that it has begun, because they may be in other databases now (rule 2).
    pub(crate) fn revisit_begun_tables(&mut self) {
        for &(_, slot) in self.expiry_walk.begun.keys() {
            let slot = Slot::new(slot).expect("the walk stays below the number of slots");
            let databases = self.databases.iter_mut().flatten();
            databases
                .filter(|db| db.slots[slot.index()].volatile > 0)
                .for_each(|db| db.expect_expiry(slot, 0));
        }
    }
}

/// How far the walk is in the tables of a slice that moves.
pub(crate) struct BegunTables(BTreeMap<(u16, u16), Begun>);

impl ExpiryWalk {
    /// Takes out what the walk knows of slots that get another home.
    pub fn leave(&mut self, leaves: impl Fn(Slot) -> bool) -> BegunTables {
        let all = std::mem::take(&mut self.begun).into_iter();
        let (gone, kept) = all.partition(|((_, slot), _)| Slot::new(*slot).is_some_and(&leaves));
        self.begun = kept;
        BegunTables(gone)
    }

    /// Takes over what [`ExpiryWalk::leave`] returned.
    pub fn join(&mut self, tables: BegunTables) {
        self.begun.extend(tables.0);
    }

    /// Returns the time from which the walk looks at a place again, whatever the time of its table is.
    pub fn next_visit(&self, db: u16, place: Place) -> u64 {
        match self.begun.get(&(db, place.slot.get())) {
            Some(begun) if crate::Cursor::of(place).prefix() < begun.prefix => begun.earliest,
            // The walk will come to the place.
            Some(_) => 0,
            None => u64::MAX,
        }
    }

    /// Forgets how far the walk is in its tables: a planted bug.
    pub fn begin_anew(&mut self) {
        self.begun.values_mut().for_each(|begun| begun.prefix = 0);
    }

    /// Does what [`Keyspace::active_expire`] says. The progress is done when the walk has visited all slots once.
    pub fn step(
        &mut self,
        keys: &mut Keyspace,
        now_ms: u64,
        budget: usize,
        home: impl Fn(Slot) -> bool,
        mut f: impl FnMut(u16, Slot, Gone<'_>),
    ) -> Progress {
        let mut progress = Progress::default();
        let databases = keys.setup().databases;
        let slots = usize::from(databases) * usize::from(SLOTS);
        let mut visited = 0;
        while visited < slots {
            if keys.volatile_len(self.db) == 0 {
                visited += usize::from(SLOTS - self.slot);
                self.next_database(databases);
                continue;
            }
            let slot = Slot::new(self.slot).expect("the walk stays below the number of slots");
            if slot.index().is_multiple_of(GROUP) && !self.may_be_due(keys, slot.index() / GROUP, now_ms) {
                visited += GROUP;
                self.advance(GROUP as u16, databases);
                continue;
            }
            if self.is_due(keys, slot, now_ms) && home(slot) {
                if progress.steps >= budget {
                    return progress;
                }
                if !self.walk(keys, slot, now_ms, budget, &mut progress, &mut f) {
                    return progress;
                }
            }
            if slot.index() % GROUP == GROUP - 1 {
                keys.database(self.db).review_expiry(slot.index() / GROUP);
            }
            visited += 1;
            self.advance(1, databases);
        }
        progress.done = true;
        progress
    }

    /// Returns whether a group of the walk's database may have a table that is due.
    fn may_be_due(&self, keys: &Keyspace, group: usize, now_ms: u64) -> bool {
        let [first, end] = [group, group + 1].map(|group| (self.db, (group * GROUP) as u16));
        keys.databases[usize::from(self.db)].as_ref().is_some_and(|db| db.may_be_due(group, now_ms))
            || !self.begun.is_empty() && self.begun.range(first..end).next().is_some()
    }

    fn is_due(&self, keys: &Keyspace, slot: Slot, now_ms: u64) -> bool {
        let is_begun = || self.begun.contains_key(&(self.db, self.slot));
        keys.table(self.db, slot)
            .is_some_and(|table| table.volatile > 0 && (table.next_expiry < now_ms || is_begun()))
    }

    /// Goes on in a slot. Returns whether the walk came to the slot's end.
    fn walk(
        &mut self,
        keys: &mut Keyspace,
        slot: Slot,
        now_ms: u64,
        budget: usize,
        progress: &mut Progress,
        f: &mut impl FnMut(u16, Slot, Gone<'_>),
    ) -> bool {
        let seed = keys.setup().hash_seed;
        let Some(table) = keys.table_mut(self.db, slot) else { return true };
        let Begun { prefix, mut earliest } = self.begun.remove(&(self.db, self.slot)).unwrap_or_else(|| {
            table.next_expiry = u64::MAX;
            Begun { prefix: 0, earliest: u64::MAX }
        });
        let mut due = Vec::new();
        let left = budget.saturating_sub(progress.steps).max(1);
        let next = table.walk(&|key| hash(seed, key), prefix, left, |hash, record| {
            progress.steps += 1;
            match record.due() {
                Some(expiry) if expiry < now_ms => due.push((hash, record)),
                Some(expiry) => earliest = earliest.min(expiry),
                None => progress.neutral += 1,
            }
        });
        let (mut left_over, mut recoding) = (false, 0);
        for (hash, record) in due {
            if recoding > budget {
                left_over = true;
                break;
            }
            let place = Place { slot, hash };
            if record.expiry().is_some_and(|expiry| expiry < now_ms) {
                f(self.db, slot, Gone::Key(record.key()));
                keys.note(Noted::Expired, self.db, record.key());
                keys.remove_record(self.db, place, record);
                keys.stats.expired += 1;
                progress.changed += 1;
                continue;
            }
            if keys.pins.has(self.db, place, record) {
                // A command reads the value in steps, so its parts are removed later.
                earliest = record.due().map_or(earliest, |due| earliest.min(due));
                continue;
            }
            let most = (budget.saturating_sub(progress.steps) / FIELD_STEPS).max(FIELDS_AT_LEAST);
            let key = record.key().to_vec();
            recoding += record.header().map_or(0, |header| header.len / RECODED_IN_A_STEP);
            let (removed, next_due) = if record.value_type() == ValueType::Stream {
                expire_messages(keys, self.db, Key { bytes: &key, place }, record, now_ms, most)
            } else {
                let (fields, next_due) = expire_fields(keys, self.db, place, &key, record, now_ms, most);
                f(self.db, slot, Gone::Fields { key: &key, fields: &fields });
                (fields.len(), next_due)
            };
            // This moves no record but that of this key.
            keys.compress_all_written();
            progress.steps += removed * FIELD_STEPS;
            progress.changed += removed;
            match next_due {
                Some(at) if at < now_ms => left_over = true,
                Some(at) => earliest = earliest.min(at),
                None => {}
            }
        }
        (progress.steps, progress.neutral) = (progress.steps + recoding, progress.neutral + recoding);
        let prefix = if left_over { prefix } else { next };
        let has_more = keys.table_mut(self.db, slot).is_some_and(|table| table.volatile > 0);
        if has_more && prefix >> crate::cursor::PREFIX_BITS == 0 {
            self.begun.insert((self.db, self.slot), Begun { prefix, earliest });
            return false;
        }
        keys.database(self.db).expect_expiry(slot, earliest);
        true
    }

    fn advance(&mut self, slots: u16, databases: u16) {
        self.slot += slots;
        if self.slot == SLOTS {
            self.next_database(databases);
        }
    }

    fn next_database(&mut self, databases: u16) {
        (self.db, self.slot) = ((self.db + 1) % databases, 0);
        self.round += u64::from(self.db == 0);
    }
}

/// Removes up to `most` expired fields of a hash. Returns their names, and the time at which something of the key
/// expires next.
fn expire_fields(
    keys: &mut Keyspace,
    db: u16,
    place: Place,
    key: &[u8],
    record: Record,
    now_ms: u64,
    most: usize,
) -> (Vec<Vec<u8>>, Option<u64>) {
    let (clock, expiry) = (record.clock(), record.expiry());
    let spot = Spot { keyspace: keys, db, key: Key { bytes: key, place }, record: Some(record), clock };
    let mut hash = spot.edit::<Hash>().expect("only fields of hashes are due");
    let mut fields = Vec::new();
    hash.expire_fields(now_ms, most, &mut |field| fields.push(field.to_vec()));
    let left = hash.as_ref().next_expiry();
    let next_due = match hash.is_empty() {
        true => None,
        false => left.into_iter().chain(expiry).min(),
    };
    let stored = hash.store();
    if !fields.is_empty() {
        keys.note(Noted::FieldsExpired, db, key);
    }
    if stored == Stored::Removed {
        keys.note(Noted::Emptied, db, key);
    }
    (fields, next_due)
}

/// Removes up to `most` expired messages of a stream's producers. Returns their number, and the time at which something of
/// the key expires next.
fn expire_messages(
    keys: &mut Keyspace,
    db: u16,
    key: Key<'_>,
    record: Record,
    now_ms: u64,
    most: usize,
) -> (usize, Option<u64>) {
    let spot = Spot { keyspace: keys, db, key, record: Some(record), clock: record.clock() };
    let mut stream = spot.edit::<Stream>().expect("the caller has seen its type");
    let removed = stream.quietly().expire_messages(now_ms, most);
    stream.store_producers();
    (removed, record.due())
}

#[cfg(test)]
mod tests;
