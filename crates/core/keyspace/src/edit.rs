//! Changing a collection: it is taken out of its record, and put back when the guard is dropped.
//!
//! ```text
//!     spot.edit::<Hash>() --> Edit (a Hash) --commands change it--> drop: stored, or its key removed
//!     small: its bytes are copied to the keyspace's scratch buffer and back
//!     large: the box is lent by the record, which points at nothing meanwhile
//! ```
//!
//! 1. When a collection becomes empty, its key is removed. If there was no key and the collection stays empty, no key
//!    is made.
//! 2. A collection that was not changed is not written, and clients that watch its key are not told. `DerefMut` and
//!    [`Edit::change_if`] mark it as changed. [`Edit::quietly`] changes a stream without that mark.

use crate::keyspace::Keyspace;
use crate::record::{Draft, Record};
use crate::spot::Spot;
use crate::value::{NewValue, Replaced};
use datatypes::collection::{Collection, Parts};
use datatypes::stream::{Stream, StreamLarge};
use std::ops::{Deref, DerefMut};

/// A scratch buffer with a larger capacity is not kept.
const SCRATCH_KEPT: usize = 64 << 10;

/// The key holds a value of another type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WrongType;

/// What became of the key of an [`Edit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stored {
    /// The key is as it was, there or not.
    Unchanged,
    /// The key was made.
    Made,
    /// The value was changed.
    Changed,
    /// The value became empty, so the key was removed.
    Removed,
}

/// A collection under a key, to be changed. Dropping the guard stores the collection.
pub struct Edit<'v, T: Collection> {
    spot: Spot<'v>,
    /// `None` once the collection is stored.
    value: Option<T>,
    changed: bool,
    /// The bytes that the core used before the edit.
    used: i64,
}

// A command calls two functions that are compiled for its type: [`View::edit`](crate::View::edit) and [`Edit::store`].
// The functions that these call are inlined, so that the type is known there and only one arm of each match is left.

impl<'v> Spot<'v> {
    /// Takes the collection out to be changed, or an empty one if there is no key. Fails if the key holds another type.
    #[inline(always)]
    pub fn edit<T: Collection>(self) -> Result<Edit<'v, T>, WrongType> {
        let Keyspace { memory, scratch, .. } = &mut *self.keyspace;
        let used = memory.used();
        let value = match self.record {
            None => T::empty_in(std::mem::take(scratch)),
            Some(record) if record.value_type() != T::TYPE => return Err(WrongType),
            Some(record) => match record.lend(T::TYPE, memory.of(self.key.place.slot), scratch) {
                Parts::Compact(form, bytes) => T::from_compact(form, bytes),
                Parts::Large(large) => T::from_large(large),
            },
        };
        Ok(Edit { spot: self, value: Some(value), changed: false, used })
    }
}

impl<T: Collection> Edit<'_, T> {
    /// Returns whether the key was there before the edit.
    pub fn was_there(&self) -> bool {
        self.spot.record.is_some()
    }

    /// Lets `change` change the collection, and returns what `change` returned: whether it did. If it returns false,
    /// the collection must be as it was.
    #[inline]
    pub fn change_if(&mut self, change: impl FnOnce(&mut T) -> bool) -> bool {
        let value = self.value.as_mut().expect("the value is there until it is stored");
        let did = change(value);
        self.changed |= did;
        did
    }

    /// Stores the collection, and returns what became of the key.
    pub fn store(mut self) -> Stored {
        self.put_back()
    }

    fn put_back(&mut self) -> Stored {
        let Some(mut value) = self.value.take() else { return Stored::Unchanged };
        let record = self.spot.record;
        if self.changed && value.is_gone() {
            return match record {
                Some(record) => {
                    self.spot.keyspace.remove_record(self.spot.db, self.spot.key.place, record);
                    Stored::Removed
                }
                None => Stored::Unchanged,
            };
        }
        if self.changed {
            value.tidy();
        }
        match (value.into_parts(), record) {
            (Parts::Large(large), Some(record)) if record.is_boxed() => {
                let memory = self.spot.keyspace.memory.of(self.spot.key.place.slot);
                record.return_large(memory, large);
                memory.vacated += (self.used - memory.used()).max(0);
                if self.changed {
                    let (db, slot) = (self.spot.db, self.spot.key.place.slot);
                    self.spot.keyspace.changed(db, slot, record, record.volatility());
                    Stored::Changed
                } else {
                    Stored::Unchanged
                }
            }
            (Parts::Compact(_, bytes), _) if !self.changed => {
                self.spot.keyspace.scratch = bytes;
                Stored::Unchanged
            }
            (_, None) if !self.changed => Stored::Unchanged,
            (parts, _) => self.write(parts),
        }
    }

    fn write(&mut self, parts: Parts) -> Stored {
        let mut bytes = Vec::new();
        let value = match parts {
            Parts::Compact(form, own) => {
                bytes = own;
                NewValue::Compact(T::TYPE, form, &bytes)
            }
            Parts::Large(large) => NewValue::Large(large),
        };
        let expiry = self.spot.record.and_then(Record::expiry);
        let draft = Draft::new(self.spot.key.bytes, value, expiry, self.spot.clock);
        let stored = match self.spot.store(draft) {
            Replaced::Old => Stored::Changed,
            Replaced::New => Stored::Made,
        };
        if bytes.capacity() <= SCRATCH_KEPT {
            self.spot.keyspace.scratch = bytes;
        }
        stored
    }
}

impl Edit<'_, Stream> {
    /// Returns the stream for changes of its groups, about which neither clients that watch the key nor clients that
    /// wait for it are told. The changes last although the stream is not written, for a stream has no compact form.
    #[inline]
    pub fn quietly(&mut self) -> &mut StreamLarge {
        self.value.as_mut().expect("the value is there until it is stored")
    }

    /// Stores a stream whose producers were changed [quietly](Edit::quietly), so that active expiry knows their time.
    pub fn store_producers(mut self) {
        if let (Stored::Unchanged, Some(record)) = (self.put_back(), self.spot.record) {
            self.spot.keyspace.note_due(self.spot.db, self.spot.key.place.slot, record, record.volatility());
        }
    }

    /// Lets clients that wait for the key look at it again. Clients that watch it are not told.
    pub fn wake_waiters(&mut self) {
        let Spot { keyspace, db, key, .. } = &mut self.spot;
        keyspace.watch.note_for_waiters(*db, key.place.slot, key.bytes);
    }
}

impl<T: Collection> Deref for Edit<'_, T> {
    type Target = T;

    #[inline]
    fn deref(&self) -> &T {
        self.value.as_ref().expect("the value is there until it is stored")
    }
}

impl<T: Collection> DerefMut for Edit<'_, T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut T {
        self.changed = true;
        self.value.as_mut().expect("the value is there until it is stored")
    }
}

impl<T: Collection> Drop for Edit<'_, T> {
    #[inline]
    fn drop(&mut self) {
        if self.value.is_some() {
            self.put_back();
        }
    }
}

#[cfg(test)]
mod tests;
