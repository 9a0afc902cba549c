//! The place of a key in a view: the key is looked up once, then its value can be read and changed.
//!
//!     view.open(key) --> Spot --entry()--> the value to judge by --set / append / remove / ..--> done
//!
//! A command that must see a value before it writes another (INCR, APPEND, SETRANGE, GETSET) would
//! otherwise look the key up twice. A spot borrows the view, so the record cannot move meanwhile.

use crate::entry::Entry;
use crate::keyspace::Keyspace;
use crate::notes::Noted;
use crate::place::Key;
use crate::record::{Draft, Record};
use crate::value::{AccessClock, Form, NewValue, OwnedRecord, Replaced};
use crate::view::ExpiryChange;

/// The place of a key, whether the key is there or not.
pub struct Spot<'v> {
    pub(crate) keyspace: &'v mut Keyspace,
    pub(crate) db: u16,
    pub(crate) key: Key<'v>,
    pub(crate) record: Option<Record>,
    /// The access clock for a value that is written here.
    pub(crate) clock: AccessClock,
}

impl Spot<'_> {
    /// Returns the key's entry, if the key is there.
    #[inline]
    pub fn entry(&self) -> Option<Entry<'_>> {
        self.record.map(|record| self.keyspace.entry(record))
    }

    /// Stores a value in place of any other.
    #[inline]
    pub fn set(mut self, value: NewValue<'_>, expiry: ExpiryChange) -> Replaced {
        let expiry = match expiry {
            ExpiryChange::Clear => None,
            ExpiryChange::At(at) => Some(at),
            ExpiryChange::Keep => self.record.and_then(Record::expiry),
        };
        let clock = self.clock;
        self.store(Draft::new(self.key.bytes, value, expiry, clock))
    }

    /// Stores a record that was taken, or copied with [`Entry::to_owned_record`]. The key counts as new even if it was
    /// there, because Redis deletes a key before it puts another in its place.
    pub fn put(mut self, record: OwnedRecord) -> Replaced {
        let OwnedRecord { value, expiry, clock } = record;
        let mut bytes = Vec::new();
        let draft = Draft::new(self.key.bytes, value.into_new(&mut bytes), expiry, clock);
        self.keyspace.note_copy();
        self.keyspace.compression.is_storing_copy = true;
        let replaced = self.store(draft);
        self.keyspace.compression.is_storing_copy = false;
        if replaced == Replaced::Old {
            self.keyspace.note(Noted::Made, self.db, self.key.bytes);
        }
        replaced
    }

    #[inline]
    pub(crate) fn store(&mut self, draft: Draft<'_>) -> Replaced {
        match self.record {
            Some(old) => {
                self.keyspace.replace_record(self.db, self.key.place, old, draft);
                Replaced::Old
            }
            None => {
                self.insert(draft);
                Replaced::New
            }
        }
    }

    /// Makes the key, which is not there.
    #[inline]
    fn insert(&mut self, draft: Draft<'_>) -> Record {
        self.keyspace.note(Noted::Made, self.db, self.key.bytes);
        self.keyspace.insert_record(self.db, self.key.place, draft)
    }

    /// Appends `tail` to a string, which becomes [`Form::Raw`]. If there is no key, `tail` is stored as
    /// SET does it. Returns the new length.
    pub fn append(self, tail: &[u8]) -> usize {
        match self.record {
            Some(record) => {
                let len = record.entry().length().expect("a string has one");
                self.keyspace.write_record(self.db, &self.key, record, len, tail)
            }
            None => {
                self.set(NewValue::Copy(tail, Form::Auto), ExpiryChange::Clear);
                tail.len()
            }
        }
    }

    /// Writes into a string, with zeros in any gap. If there is no key, it is made. The string becomes
    /// [`Form::Raw`]. Returns its new length.
    pub fn write_range(mut self, offset: usize, bytes: &[u8]) -> usize {
        let record = match self.record {
            Some(record) => record,
            None => {
                let (value, clock) = (NewValue::Copy(b"", Form::Raw), self.clock);
                let draft = Draft::new(self.key.bytes, value, None, clock);
                self.insert(draft)
            }
        };
        self.record = Some(record);
        self.keyspace.write_record(self.db, &self.key, record, offset, bytes)
    }

    /// Makes a string [`Form::Raw`], if the key is there. Its bytes stay, so that is no change of the key.
    pub fn make_raw(self) {
        self.record.into_iter().for_each(Record::make_raw);
    }

    /// Sets or clears the expiry. Returns whether the key is there.
    pub fn set_expiry(self, expiry: Option<u64>) -> bool {
        if let Some(record) = self.record {
            self.keyspace.set_record_expiry(self.db, &self.key, record, expiry);
        }
        self.record.is_some()
    }

    /// Removes the key. Returns whether it was there.
    pub fn remove(self) -> bool {
        self.keyspace.note_stored(self.db, self.key.place, None);
        if let Some(record) = self.record {
            self.keyspace.remove_record(self.db, self.key.place, record);
        }
        self.record.is_some()
    }

    /// Removes the key and returns its value, expiry and clock (RENAME, MOVE, GETDEL).
    pub fn take(self) -> Option<OwnedRecord> {
        self.keyspace.note_stored(self.db, self.key.place, None);
        self.record.map(|record| self.keyspace.take_record(self.db, self.key.place, record))
    }
}
