//! A database as a command sees it at a given time: without expired keys, and with every read counted.
//!
//! [`Keyspace`] stores keys and knows no time; a [`View`] adds it. The first command that meets a key whose
//! expiry has passed removes the key and lists it ([`Keyspace::take_expired`]), so that its removal is logged
//! and notified. Where a key must not expire by itself (on a replica, while clients are paused), it is hidden
//! but stays. While a log is being read it is shown as any other key.

use crate::compress::Purpose;
use crate::edit::{Edit, WrongType};
use crate::entry::Entry;
use crate::keyspace::{ExpiredKey, Keyspace};
use crate::notes::Noted;
use crate::place::Key;
use crate::record::Record;
use crate::spot::Spot;
use crate::value::{AccessClock, NewValue, OwnedRecord, Readable, Replaced, ValueType};
use datatypes::collection::Collection;

/// How a read changes the access clock of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Touch {
    /// The clock stays as it is (CLIENT NO-TOUCH). A new value gets the time.
    No,
    /// The clock stays as it is under a policy that counts uses. A new key gets the counter that new keys have.
    NoLfu,
    /// The clock becomes the time.
    Lru,
    /// The clock stays as it is. It becomes the time when the value changes ([`View::note_modified`]).
    Lrm,
    /// The clock counts one access more, with a probability that falls with their number.
    Lfu {
        /// `lfu-log-factor`.
        log_factor: u32,
        /// `lfu-decay-time`, minutes.
        decay_minutes: u32,
    },
    /// The adaptive policy counts a use ([`Keyspace::set_adaptive`]).
    Adaptive,
}

/// What happens to a key whose expiry has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expired {
    /// The key is removed and listed.
    Remove,
    /// The key is hidden but stays: another node, or a later moment, decides its removal.
    Hide,
    /// The key is shown as if it had no expiry.
    Show,
}

/// How a view treats the keys that it meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access {
    /// How reads change the access clock.
    pub touch: Touch,
    /// What happens to expired keys.
    pub expired: Expired,
}

impl Default for Access {
    fn default() -> Access {
        Access { touch: Touch::Lru, expired: Expired::Remove }
    }
}

/// What happens to the expiry of a key that is overwritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryChange {
    /// The expiry stays as it is (KEEPTTL). A new key has none.
    Keep,
    /// The key has none.
    Clear,
    /// The key expires at this time, in unix ms.
    At(u64),
}

/// A database as a command sees it at a given time.
pub struct View<'k> {
    keyspace: &'k mut Keyspace,
    db: u16,
    now_ms: u64,
    access: Access,
}

impl<'k> View<'k> {
    /// Makes a view of a database at a time.
    #[inline]
    pub fn new(keyspace: &'k mut Keyspace, db: u16, now_ms: u64, access: Access) -> View<'k> {
        View { keyspace, db, now_ms, access }
    }

    /// Returns the number of the database.
    pub fn db(&self) -> u16 {
        self.db
    }

    /// Returns the time of the view, in unix ms.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// Returns whether keys are shown after their expiry. If so, no key expires by itself in this view.
    pub fn shows_expired(&self) -> bool {
        self.access.expired == Expired::Show
    }

    /// Returns the keyspace below the view.
    pub fn keyspace(&mut self) -> &mut Keyspace {
        self.keyspace
    }

    /// Returns a view of another database at the same time and with the same access.
    #[inline]
    pub fn in_db(&mut self, db: u16) -> View<'_> {
        View { keyspace: self.keyspace, db, now_ms: self.now_ms, access: self.access }
    }

    /// Returns a key with its place. A caller that knows the place already builds the [`Key`] from it.
    #[inline]
    pub fn locate<'a>(&self, key: &'a [u8]) -> Key<'a> {
        Key { bytes: key, place: self.keyspace.locate(key) }
    }

    /// Reads a key: counts a hit or a miss, and updates the access clock.
    #[inline(always)]
    pub fn find(&mut self, key: &Key<'_>) -> Option<Entry<'_>> {
        let found = self.find_counted::<true>(key);
        if found.is_none() {
            self.keyspace.note(Noted::Missed, self.db, key.bytes);
        }
        found.map(|record| self.keyspace.entry(record))
    }

    /// Does the same as [`View::find`], but notes no miss. The two are apart because this function would keep the key in
    /// registers for the note, which would cost each hit ten instructions.
    #[inline(never)]
    fn find_counted<const READS_VALUE: bool>(&mut self, key: &Key<'_>) -> Option<Record> {
        let Some(record) = self.live(key) else {
            self.keyspace.stats.misses += 1;
            if self.access.touch == Touch::Adaptive {
                self.keyspace.note_read(self.db, key.place, self.now_ms, None);
            }
            return None;
        };
        self.keyspace.stats.hits += 1;
        let record = self.touch(key, record, if READS_VALUE { Purpose::Read } else { Purpose::Length });
        if self.access.touch == Touch::Adaptive {
            self.keyspace.note_read(self.db, key.place, self.now_ms, Some(record));
        }
        Some(record)
    }

    /// Reads a key as [`View::find`] does, and returns its [`Entry::length`], or 0 if there is none. Fails if its value has another type.
    #[inline]
    pub fn length(&mut self, key: &Key<'_>, value_type: ValueType) -> Result<usize, WrongType> {
        match self.find_counted::<false>(key).map(|record| self.keyspace.entry(record)) {
            Some(entry) => entry.length().filter(|_| entry.value_type() == value_type).ok_or(WrongType),
            None => {
                self.keyspace.note(Noted::Missed, self.db, key.bytes);
                Ok(0)
            }
        }
    }

    /// Reads a key as [`View::find`] does. Fails if its value has another type than `R`.
    #[inline]
    pub fn read<'a, R: Readable<'a>>(&'a mut self, key: &Key<'_>) -> Result<Option<R>, WrongType> {
        match self.find(key) {
            Some(entry) => R::of(entry.value()).map(Some).ok_or(WrongType),
            None => Ok(None),
        }
    }

    /// Looks a key up as [`View::open`] does and takes its collection out to be changed, or an empty one if
    /// there is no key. Fails if the key holds another type.
    pub fn edit<'a, T: Collection>(&'a mut self, key: &Key<'a>) -> Result<Edit<'a, T>, WrongType> {
        self.open(key).edit()
    }

    /// Reads a key that is about to be changed: updates the access clock, but counts no hit or miss.
    pub fn find_for_write(&mut self, key: &Key<'_>) -> Option<Entry<'_>> {
        let found = self.live(key)?;
        let record = self.touch(key, found, Purpose::Write);
        Some(self.keyspace.entry(record))
    }

    /// Looks a key up so that its value can be read and then changed. Updates the access clock if the key is
    /// there, but counts no hit or miss.
    #[inline(always)]
    pub fn open<'a>(&'a mut self, key: &Key<'a>) -> Spot<'a> {
        self.keyspace.compress_within_command();
        let record = self.live(key).map(|record| self.touch(key, record, Purpose::Write));
        let clock = match (self.access.touch, record) {
            (Touch::Lru | Touch::Lrm | Touch::No, _) => AccessClock::lru(self.now_ms),
            // A key keeps its frequency when its value changes.
            (_, Some(record)) => record.clock(),
            (_, None) => self.keyspace.counting_clock(self.now_ms, None),
        };
        Spot { keyspace: self.keyspace, db: self.db, key: *key, record, clock }
    }

    /// Sets the access clock of a key that a command has changed, if that clock is the time of the last change.
    #[inline]
    pub fn note_modified(&mut self, db: u16, key: Key<'_>) {
        if self.access.touch == Touch::Lrm {
            self.stamp(db, key);
        }
    }

    #[cold]
    fn stamp(&mut self, db: u16, key: Key<'_>) {
        self.keyspace.set_clock(db, key.place, key.bytes, AccessClock::lru(self.now_ms));
    }

    /// Reads a key without updating its access clock: counts a hit or a miss (TTL, TYPE, OBJECT).
    #[inline]
    pub fn look(&mut self, key: &Key<'_>) -> Option<Entry<'_>> {
        let found = self.count_look(key);
        if found.is_none() {
            self.keyspace.note(Noted::Missed, self.db, key.bytes);
        }
        found.map(|record| self.keyspace.entry(record))
    }

    #[inline]
    fn count_look(&mut self, key: &Key<'_>) -> Option<Record> {
        let found = self.live(key);
        let stats = &mut self.keyspace.stats;
        *(if found.is_some() { &mut stats.hits } else { &mut stats.misses }) += 1;
        found
    }

    /// Reads a key and changes nothing: no counter, no clock, and an expired key stays (DEBUG, SCAN's TYPE
    /// filter).
    pub fn peek(&self, key: &Key<'_>) -> Option<Entry<'_>> {
        let entry = self.keyspace.find(self.db, key.place, key.bytes)?;
        (!self.is_expired(&entry)).then_some(entry)
    }

    /// Returns whether a key is there. Counts a hit or a miss, but does not update the access clock (EXISTS).
    pub fn exists(&mut self, key: &Key<'_>) -> bool {
        self.look(key).is_some()
    }

    /// Does the same as [`View::exists`], but a missing key gives no event (OBJECT).
    pub fn exists_unnoted(&mut self, key: &Key<'_>) -> bool {
        self.count_look(key).is_some()
    }

    /// Returns whether an entry that a scan met must not be shown.
    pub fn is_expired(&self, entry: &Entry<'_>) -> bool {
        self.access.expired != Expired::Show && entry.expiry().is_some_and(|expiry| expiry < self.now_ms)
    }

    /// Stores a value in place of any other.
    #[inline]
    pub fn set(&mut self, key: &Key<'_>, value: NewValue<'_>, expiry: ExpiryChange) -> Replaced {
        self.open(key).set(value, expiry)
    }

    /// Appends `tail` to a string. If there is no key, `tail` is stored as SET does it. Returns the new
    /// length.
    pub fn append(&mut self, key: &Key<'_>, tail: &[u8]) -> usize {
        self.open(key).append(tail)
    }

    /// Writes into a string, with zeros in any gap. If there is no key, it is made. Returns the new length.
    pub fn write_range(&mut self, key: &Key<'_>, offset: usize, bytes: &[u8]) -> usize {
        self.open(key).write_range(offset, bytes)
    }

    /// Removes a key. Returns whether it was there.
    pub fn remove(&mut self, key: &Key<'_>) -> bool {
        self.open(key).remove()
    }

    /// Sets or clears the expiry of a key, and does not update its access clock. Returns whether the key is
    /// there.
    pub fn set_expiry(&mut self, key: &Key<'_>, expiry: Option<u64>) -> bool {
        let found = self.live(key);
        if let Some(record) = found {
            self.keyspace.set_record_expiry(self.db, key, record, expiry);
        }
        found.is_some()
    }

    /// Removes a key and returns its value, expiry and clock (RENAME, MOVE, GETDEL).
    pub fn take(&mut self, key: &Key<'_>) -> Option<OwnedRecord> {
        self.keyspace.note_stored(self.db, key.place, None);
        self.keyspace.note_taken();
        let record = self.live(key)?;
        Some(self.keyspace.take_record(self.db, key.place, record))
    }

    /// Stores a record under a key. The record was taken, or copied with [`Entry::to_owned_record`].
    pub fn put(&mut self, key: &Key<'_>, record: OwnedRecord) -> Replaced {
        self.open(key).put(record)
    }

    /// Returns the record of a key, unless the key has expired. Then it is removed, hidden or shown, as the
    /// access says.
    #[inline]
    fn live(&mut self, key: &Key<'_>) -> Option<Record> {
        let record = self.keyspace.find_record(self.db, key.place, key.bytes)?;
        match record.expiry() {
            Some(expiry) if expiry < self.now_ms && self.access.expired != Expired::Show => {
                self.expire(key, record);
                None
            }
            _ => Some(record),
        }
    }

    #[cold]
    fn expire(&mut self, key: &Key<'_>, record: Record) {
        if self.access.expired == Expired::Remove {
            self.keyspace.remove_record(self.db, key.place, record);
            self.keyspace.stats.expired += 1;
            let name = ExpiredKey { db: self.db, slot: key.place.slot, key: key.bytes.to_vec() };
            self.keyspace.expired.push(name);
            self.keyspace.note(Noted::Expired, self.db, key.bytes);
        }
    }

    /// Notes the use of a record. Returns the record that has its value from now on.
    #[inline]
    fn touch(&mut self, key: &Key<'_>, mut record: Record, purpose: Purpose) -> Record {
        if record.is_tagged() {
            record = self.keyspace.note_tagged_use(self.db, key.place, record, purpose);
        }
        match self.access.touch {
            Touch::No | Touch::NoLfu | Touch::Lrm => {}
            Touch::Lru => record.set_clock(AccessClock::lru(self.now_ms)),
            Touch::Adaptive => self.keyspace.note_use(record),
            Touch::Lfu { log_factor, decay_minutes } => {
                let random = self.keyspace.random_number();
                let clock = record.clock().lfu_accessed(self.now_ms, log_factor, decay_minutes, random);
                record.set_clock(clock);
            }
        }
        record
    }
}
