//! Values that are read in steps: a snapshot, DUMP or MIGRATE of a huge value takes many turns.
//!
//! ```text
//!     pin(key) --> Pin --pinned()--> the value, the same at every look --unpin()--> freed
//!                       its key is removed, expires, is overwritten or flushed: the pin keeps the old value
//!                       its slot is lent: the pin travels with it, and shows no value until it is back
//! ```
//!
//! 1. Commands that would change the value itself must wait. The node holds them back, and the active expiry
//!    passes over the expired fields of a pinned hash.
//! 2. Only boxed values are pinned. Other values are small and are read at once.

use crate::keyspace::follow_swap;
use crate::place::Place;
use crate::record::Record;
use crate::value::{OwnedValue, ValueRef};
use slot::Slot;
use std::sync::Arc;

/// A value that is being read in steps. The pin must be given back to the keyspace that made it.
#[derive(Debug, PartialEq, Eq, Hash)]
#[must_use = "a value stays pinned until the pin is given back"]
pub struct Pin(u64);

/// What a pin shows at the moment.
pub enum Pinned<'k> {
    /// The value.
    Here(ValueRef<'k>),
    /// The slot is lent to another core.
    Away,
    /// A command has moved the value to another key (RENAME), although it should have waited.
    Taken,
}

/// What the keyspace knows of a pinned value.
pub(crate) struct Entry {
    number: u64,
    db: u16,
    place: Place,
    key: Vec<u8>,
    /// The value, once its key has lost it. All pins of the value share it.
    kept: Option<Arc<OwnedValue>>,
}

/// The database, place and key of a value.
type Whereabouts<'a> = (u16, Place, &'a [u8]);

impl Entry {
    fn is_at(&self, db: u16, place: Place, key: &[u8]) -> bool {
        self.db == db && self.place == place && self.key == key && self.kept.is_none()
    }
}

/// The pinned values of one core's slots. There are few at a time.
#[derive(Default)]
pub(crate) struct Pins {
    entries: Vec<Entry>,
    last: u64,
}

impl Pins {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn add(&mut self, core: u8, db: u16, place: Place, key: &[u8]) -> Pin {
        self.last += 1;
        // The number is unique in the node: each core numbers its own pins.
        let number = self.last << 8 | u64::from(core);
        self.entries.push(Entry { number, db, place, key: key.to_vec(), kept: None });
        Pin(number)
    }

    /// Returns the value that the pin keeps, or else where the value is. Returns `None` if the slot is lent.
    pub fn find(&self, pin: &Pin) -> Option<Result<&OwnedValue, Whereabouts<'_>>> {
        let entry = self.entries.iter().find(|entry| entry.number == pin.0)?;
        Some(entry.kept.as_deref().ok_or((entry.db, entry.place, &entry.key)))
    }

    /// Forgets a pin. Returns the value that the pin kept.
    pub fn remove(&mut self, pin: &Pin) -> Option<Arc<OwnedValue>> {
        let at = self.entries.iter().position(|entry| entry.number == pin.0)?;
        self.entries.swap_remove(at).kept
    }

    #[inline]
    pub fn has(&self, db: u16, place: Place, record: Record) -> bool {
        !self.is_empty() && self.entries.iter().any(|entry| entry.is_at(db, place, record.key()))
    }

    pub fn has_any_in(&self, is_meant: impl Fn(Slot) -> bool) -> bool {
        self.entries.iter().any(|entry| is_meant(entry.place.slot))
    }

    /// Gives the pins of a key the value that the key is about to lose.
    pub fn keep(&mut self, db: u16, place: Place, key: &[u8], value: &Arc<OwnedValue>) {
        for entry in self.entries.iter_mut().filter(|entry| entry.is_at(db, place, key)) {
            entry.kept = Some(Arc::clone(value));
        }
    }

    /// Returns the keys that still have their pinned value, of the databases and slots that `of` accepts.
    pub fn keys(&self, of: impl Fn(u16, Slot) -> bool) -> Vec<(u16, Place, Vec<u8>)> {
        let attached =
            self.entries.iter().filter(|entry| entry.kept.is_none() && of(entry.db, entry.place.slot));
        attached.map(|entry| (entry.db, entry.place, entry.key.clone())).collect()
    }

    /// Follows the exchange of two databases.
    pub fn swap(&mut self, a: u16, b: u16) {
        self.entries.iter_mut().for_each(|entry| follow_swap(&mut entry.db, a, b));
    }

    /// Returns the pins of a slot that goes to another core, and forgets them.
    pub fn leave(&mut self, slot: Slot) -> Vec<Entry> {
        match self.is_empty() {
            true => Vec::new(),
            false => self.entries.extract_if(.., |entry| entry.place.slot == slot).collect(),
        }
    }

    /// Takes over the pins of a slot that arrives.
    pub fn join(&mut self, mut entries: Vec<Entry>) {
        self.entries.append(&mut entries);
    }
}

#[cfg(test)]
mod tests;
