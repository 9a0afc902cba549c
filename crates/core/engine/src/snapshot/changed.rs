//! The keys that were changed or made since a cut, and that the walk has not passed yet.
//!
//! Each write during a snapshot asks for its key here, so the layout is made for few cache misses: an array of slots, and for
//! each slot one table by the hash that the key has anyway, and one buffer with the keys.

use keyspace::Key;
use slot::{SLOTS_IN_A_ROW as ROW, Slot};

/// How many places a new table has.
const FIRST_PLACES: usize = 8;

/// The changed keys of one slice in all databases.
pub(super) struct Changed {
    /// The slice's rows of slots, one database after the other. A row without changed keys may be empty or missing, since there may
    /// be thousands of databases.
    rows: Vec<Vec<Keys>>,
    slice: u8,
    cores: u8,
    /// How many rows the slice has in a database.
    rows_of_database: usize,
}

/// The changed keys of one slot.
#[derive(Default)]
pub(super) struct Keys {
    /// A table with linear probing. Its length is a power of two, and a quarter at least is free.
    places: Vec<Noted>,
    count: usize,
    bytes: Vec<u8>,
}

/// A key in a table. The default is a free place.
#[derive(Clone, Copy, Default)]
struct Noted {
    /// The low bits of the key's hash, with the highest one set.
    tag: u32,
    length: u32,
    at: usize,
}

fn tag_of(key: &Key<'_>) -> u32 {
    key.place.hash as u32 | 1 << 31
}

impl Keys {
    pub fn contains(&self, key: &Key<'_>) -> bool {
        self.count > 0 && self.places[self.probe(tag_of(key), |bytes| bytes == key.bytes)].tag != 0
    }

    /// Returns the first place for a tag that is free, or whose key `is_same`.
    fn probe(&self, tag: u32, is_same: impl Fn(&[u8]) -> bool) -> usize {
        let mask = self.places.len() - 1;
        let mut place = tag as usize & mask;
        loop {
            let noted = self.places[place];
            if noted.tag == 0 || noted.tag == tag && is_same(&self.bytes[noted.at..][..noted.length as usize])
            {
                return place;
            }
            place = (place + 1) & mask;
        }
    }

    fn grow(&mut self) {
        let places = vec![Noted::default(); FIRST_PLACES.max(2 * self.places.len())];
        for noted in std::mem::replace(&mut self.places, places).into_iter().filter(|noted| noted.tag != 0) {
            let place = self.probe(noted.tag, |_| false);
            self.places[place] = noted;
        }
    }
}

impl Changed {
    pub fn new(slice: u8, cores: u8) -> Changed {
        Changed { rows: Vec::new(), slice, cores, rows_of_database: slot::rows_of(slice, cores).count() }
    }

    /// Returns whether a slot has changed keys.
    pub fn has_any(&self, db: u16, slot: Slot) -> bool {
        self.keys(db, slot).is_some()
    }

    pub fn contains(&self, db: u16, key: &Key<'_>) -> bool {
        self.keys(db, key.place.slot).is_some_and(|keys| keys.contains(key))
    }

    /// Adds a key. Returns whether it is new.
    pub fn insert(&mut self, db: u16, key: &Key<'_>) -> bool {
        let (row, at) = self.place_of(db, key.place.slot);
        if self.rows.len() <= row {
            self.rows.resize_with(row + 1, Vec::new);
        }
        self.rows[row].resize_with(ROW, Keys::default);
        let keys = &mut self.rows[row][at];
        if 4 * keys.count >= 3 * keys.places.len() {
            keys.grow();
        }
        let tag = tag_of(key);
        let place = keys.probe(tag, |bytes| bytes == key.bytes);
        let is_new = keys.places[place].tag == 0;
        if is_new {
            let length = u32::try_from(key.bytes.len()).expect("a key has less than 4 GB");
            keys.places[place] = Noted { tag, length, at: keys.bytes.len() };
            keys.bytes.extend_from_slice(key.bytes);
            keys.count += 1;
        }
        is_new
    }

    /// Returns the keys of a slot, and forgets them.
    pub fn take(&mut self, db: u16, slot: Slot) -> Keys {
        let (row, at) = self.place_of(db, slot);
        self.rows.get_mut(row).and_then(|row| row.get_mut(at)).map(std::mem::take).unwrap_or_default()
    }

    /// Forgets the keys of some slots, which may include slots of other slices.
    pub fn forget(&mut self, db: u16, slots: std::ops::Range<usize>) {
        if slots.is_empty() || self.rows.len() <= usize::from(db) * self.rows_of_database {
            return;
        }
        for first in
            (slots.start / ROW..slots.end.div_ceil(ROW)).filter_map(|row| Slot::new((row * ROW) as u16))
        {
            let (row, _) = self.place_of(db, first);
            let within = slots.start.saturating_sub(first.index())..ROW.min(slots.end - first.index());
            let row = self.rows.get_mut(row).filter(|_| slot::home_of(first, self.cores) == self.slice);
            row.and_then(|row| row.get_mut(within)).unwrap_or_default().fill_with(Keys::default);
        }
    }

    fn keys(&self, db: u16, slot: Slot) -> Option<&Keys> {
        let (row, at) = self.place_of(db, slot);
        self.rows.get(row)?.get(at).filter(|keys| keys.count > 0)
    }

    /// Returns the row of a slot of the slice, and its place there.
    fn place_of(&self, db: u16, slot: Slot) -> (usize, usize) {
        let row = (slot.index() / ROW) as u8 / self.cores;
        (usize::from(db) * self.rows_of_database + usize::from(row), slot.index() % ROW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use keyspace::Place;

    fn key(bytes: &[u8], slot: u16, hash: u64) -> Key<'_> {
        Key { bytes, place: Place { slot: Slot::new(slot).expect("a slot"), hash } }
    }

    #[test]
    fn keys_are_told_apart_although_their_hashes_are_equal() {
        let mut changed = Changed::new(0, 3);
        let names: Vec<Vec<u8>> = (0..200).map(|length| vec![b'k'; length]).collect();
        let keys = || names.iter().map(|name| key(name, 7, name.len() as u64 % 5 * 63));
        for key in keys() {
            assert!(!changed.contains(1, &key));
            assert!(changed.insert(1, &key));
        }
        assert!(keys().all(|key| changed.contains(1, &key) && !changed.contains(0, &key)));
        assert!(keys().all(|key| !changed.insert(1, &key)));
    }

    #[test]
    fn only_the_named_slots_of_one_database_are_forgotten() {
        let mut changed = Changed::new(0, 3);
        let all = [(0, 1), (0, 2), (0, 3), (2, 2)].map(|(db, slot)| (db, key(b"k", slot, 0)));
        assert!(all.iter().all(|(db, key)| changed.insert(*db, key)));
        changed.forget(0, 0..3);
        changed.forget(1, 0..3);
        changed.forget(2, 3..1000);
        assert_eq!(all.map(|(db, key)| changed.contains(db, &key)), [false, false, true, true]);
    }
}
