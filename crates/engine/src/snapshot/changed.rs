//! The keys that were changed or made since a cut, and that the walk has not passed yet.
//!
//! Each write during a snapshot asks for its key here, so the layout is made for few cache misses: an array of slots, and for
//! each slot one table by the hash that the key has anyway, and one buffer with the keys.

use keyspace::Key;
use slot::Slot;

/// How many places a new table has.
const FIRST_PLACES: usize = 8;

/// How many slots get their room together. There may be thousands of databases.
const GROUP: usize = 128;

/// The changed keys of all databases.
#[derive(Default)]
pub(super) struct Changed {
    /// The slots of all databases in a row, in groups. A group without changed keys may be empty or missing.
    groups: Vec<Vec<Keys>>,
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

/// Returns the group of a slot, and its place there.
fn group_of(db: u16, slot: usize) -> (usize, usize) {
    ((usize::from(db) * usize::from(slot::SLOTS) + slot) / GROUP, slot % GROUP)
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
    /// Returns whether a slot has changed keys.
    pub fn has_any(&self, db: u16, slot: Slot) -> bool {
        self.keys(db, slot).is_some()
    }

    pub fn contains(&self, db: u16, key: &Key<'_>) -> bool {
        self.keys(db, key.place.slot).is_some_and(|keys| keys.contains(key))
    }

    /// Adds a key. Returns whether it is new.
    pub fn insert(&mut self, db: u16, key: &Key<'_>) -> bool {
        let (group, at) = group_of(db, key.place.slot.index());
        if self.groups.len() <= group {
            self.groups.resize_with(group + 1, Vec::new);
        }
        self.groups[group].resize_with(GROUP, Keys::default);
        let keys = &mut self.groups[group][at];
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
        let (group, at) = group_of(db, slot.index());
        self.groups.get_mut(group).and_then(|group| group.get_mut(at)).map(std::mem::take).unwrap_or_default()
    }

    /// Forgets the keys of some slots.
    pub fn forget(&mut self, db: u16, slots: std::ops::Range<usize>) {
        let known = (self.groups.len() * GROUP).saturating_sub(usize::from(db) * usize::from(slot::SLOTS));
        for (group, at) in (slots.start..slots.end.min(known)).map(|slot| group_of(db, slot)) {
            if let Some(keys) = self.groups.get_mut(group).and_then(|group| group.get_mut(at)) {
                *keys = Keys::default();
            }
        }
    }

    fn keys(&self, db: u16, slot: Slot) -> Option<&Keys> {
        let (group, at) = group_of(db, slot.index());
        self.groups.get(group)?.get(at).filter(|keys| keys.count > 0)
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
        let mut changed = Changed::default();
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
        let mut changed = Changed::default();
        let all = [(0, 1), (0, 2), (0, 3), (2, 2)].map(|(db, slot)| (db, key(b"k", slot, 0)));
        assert!(all.iter().all(|(db, key)| changed.insert(*db, key)));
        changed.forget(0, 0..3);
        changed.forget(1, 0..3);
        assert_eq!(all.map(|(db, key)| changed.contains(db, &key)), [false, false, true, true]);
    }
}
