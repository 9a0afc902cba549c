//! The keys of a core that take most memory.
//!
//! ```text
//!     a value gets more than 512 bytes --> Memory::grown --> Keyspace::changed: above the bound? --> list
//!     half of the list is gone         --> a walk over all keys fills it again
//! ```
//!
//! 1. Every key that takes more than the bound is in the list, but for what a walk has yet to find.
//! 2. A key that finds the list full takes the place of the smallest, whose size is the bound from then on.
//! 3. The list has places instead of names, so it allocates nothing. Sizes are measured again when they are asked for, and
//!    keys that are gone leave the list then.
//! 4. What a slot has in the list goes with the slot to other cores.
//!
//! Changes of small values cost one comparison. A core that runs a command on another core's keys may miss a big key that the
//! command makes, if it has a full list of bigger ones.

use crate::cursor::Cursor;
use crate::keyspace::{Keyspace, follow_swap};
use crate::place::{Place, hash};
use crate::record::Record;
use crate::value::ValueType;
use slot::{SLOTS, Slot};

/// Keys that take at most so many bytes are never listed.
const LEAST_BIG: usize = 1024;
/// The most keys in the list.
const LISTED: usize = 128;
/// Keys that a tick looks at while the list is being filled again.
const STEP: usize = 1000;

/// A key in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    db: u16,
    place: Place,
    bytes: usize,
}

impl Listed {
    /// Returns the order in which keys are listed.
    fn order(&self) -> (u64, u16) {
        (self.place.hash, self.db)
    }
}

/// The list.
pub(crate) struct Biggest {
    /// The keys, in the order of their hashes.
    keys: Vec<Listed>,
    bound: i64,
    /// Where the walk goes on, if there is one.
    walk: Option<(u16, Cursor)>,
}

/// Which keys a list may lack: those up to its bound, and those that its walk has not reached.
#[derive(Clone, Copy)]
pub(crate) struct Coverage {
    bound: i64,
    walk: Option<(u16, Cursor)>,
}

impl Default for Biggest {
    fn default() -> Biggest {
        Biggest { keys: Vec::new(), bound: LEAST_BIG as i64, walk: None }
    }
}

impl Biggest {
    /// Returns the bytes above which a value is of interest.
    #[inline(always)]
    pub fn bound(&self) -> i64 {
        self.bound
    }

    /// Whether a listed key of this size stays in the list.
    fn keeps(&self, bytes: usize) -> bool {
        bytes > LEAST_BIG && bytes as i64 >= self.bound
    }

    /// Lists a key, if it is big enough.
    fn note(&mut self, key: Listed) {
        let at = match self.keys.binary_search_by_key(&key.order(), Listed::order) {
            Ok(at) => return self.keys[at].bytes = key.bytes,
            Err(at) => at,
        };
        if key.bytes as i64 <= self.bound {
            return;
        }
        self.keys.insert(at, key);
        if self.keys.len() > LISTED {
            let smallest = (0..self.keys.len()).min_by_key(|&at| self.keys[at].bytes).expect("it has keys");
            self.bound = self.keys.remove(smallest).bytes as i64;
        }
    }

    /// Two databases have exchanged their contents.
    pub fn swap(&mut self, a: u16, b: u16) {
        self.keys.iter_mut().for_each(|key| follow_swap(&mut key.db, a, b));
        self.keys.sort_unstable_by_key(Listed::order);
    }

    /// Takes out the keys of slots that leave this core.
    pub fn leave(&mut self, leaves: impl Fn(Slot) -> bool) -> Vec<Listed> {
        self.keys.extract_if(.., |key| leaves(key.place.slot)).collect()
    }

    pub fn coverage(&self) -> Coverage {
        Coverage { bound: self.bound, walk: self.walk }
    }

    /// Keeps rule 1 true for a slice that comes from a list with this coverage.
    pub fn limit_coverage(&mut self, other: Coverage) {
        self.bound = self.bound.max(other.bound);
        let walks = self.walk.into_iter().chain(other.walk);
        self.walk = walks.min_by_key(|(db, cursor)| (*db, cursor.slot(), cursor.prefix()));
    }

    /// Adds the keys of slots that have come.
    pub fn join(&mut self, keys: Vec<Listed>) {
        keys.into_iter().for_each(|key| self.note(key));
    }
}

/// A big key.
#[derive(Clone, Copy)]
pub struct BigKey<'a> {
    /// The database of the key.
    pub db: u16,
    /// The key itself.
    pub key: &'a [u8],
    /// The key with its value.
    pub entry: crate::Entry<'a>,
    /// The bytes that the key and its value take.
    pub bytes: usize,
}

impl Keyspace {
    /// Lists the record that has just changed, if it has become big.
    #[cold]
    pub(crate) fn note_big(&mut self, db: u16, slot: Slot, record: Record) {
        self.memory.grown = 0;
        let (entry, seed) = (record.entry(), self.setup().hash_seed);
        let place = Place { slot, hash: hash(seed, entry.key()) };
        self.biggest.note(Listed { db, place, bytes: entry.memory() });
    }

    /// Returns the record at a place.
    pub(crate) fn record_at(&self, db: u16, place: Place) -> Option<Record> {
        let seed = self.setup().hash_seed;
        self.table(db, place.slot)?.find_if(place.hash, |record| hash(seed, record.key()) == place.hash)
    }

    /// Returns the biggest keys, in any order.
    pub fn biggest(&self) -> impl Iterator<Item = BigKey<'_>> {
        self.biggest.keys.iter().filter_map(|listed| {
            let entry = self.entry(self.record_at(listed.db, listed.place)?);
            let bytes = entry.memory();
            self.biggest.keeps(bytes).then(|| BigKey { db: listed.db, key: entry.key(), entry, bytes })
        })
    }

    /// Returns how many bytes, without compression, a key may have that is missing in [`Keyspace::biggest`] because the list is full.
    /// No such key is expected to compress better than all listed ones.
    pub fn most_unlisted(&self) -> usize {
        let unpacked =
            |big: BigKey<'_>| self.biggest.bound as usize * big.entry.uncompressed_memory() / big.bytes;
        self.biggest().map(unpacked).fold(self.biggest.bound as usize, usize::max)
    }

    /// Returns the bytes of the largest value that is no string, without compression and as far as it is listed.
    pub fn largest_collection(&self) -> usize {
        let collections = self.biggest().filter(|big| big.entry.value_type() != ValueType::String);
        collections.map(|big| big.entry.uncompressed_memory()).max().unwrap_or(0)
    }

    /// Returns whether [`Keyspace::look_for_big`] is in the middle of a walk.
    pub fn looks_for_big(&self) -> bool {
        self.biggest.walk.is_some()
    }

    /// Removes keys from the list that are gone or small, and looks for others if few are left. To be called in each tick.
    /// The walk passes over slots that are lent.
    pub fn look_for_big(&mut self) {
        let mut keys = std::mem::take(&mut self.biggest.keys);
        keys.retain_mut(|key| {
            key.bytes = self.record_at(key.db, key.place).map_or(0, |record| record.entry().memory());
            self.biggest.keeps(key.bytes)
        });
        self.biggest.keys = keys;
        let is_short = self.biggest.keys.len() < LISTED / 2 && self.biggest.bound > LEAST_BIG as i64;
        if self.biggest.walk.is_none() && is_short {
            (self.biggest.walk, self.biggest.bound) = (Some((0, Cursor::START)), LEAST_BIG as i64);
        }
        let mut left = STEP;
        while let Some((db, cursor)) = self.biggest.walk.filter(|_| left > 0) {
            let (bound, mut found) = (self.biggest.bound as usize, Vec::new());
            let next = self.scan(db, cursor, 0..SLOTS, left, |entry| {
                left = left.saturating_sub(1);
                let bytes = entry.memory();
                if bytes > bound {
                    found.push(Listed { db, place: self.locate(entry.key()), bytes });
                }
            });
            self.biggest.join(found);
            self.biggest.walk = match next {
                Cursor::START => (db + 1 < self.setup().databases).then_some((db + 1, Cursor::START)),
                next => Some((db, next)),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::Setup;
    use crate::tests::two_cores;
    use crate::value::{AccessClock, Form, NewValue};

    fn keyspace() -> Keyspace {
        Keyspace::new(Setup { core: 0, cores: 2, databases: 2, hash_seed: 5 })
    }

    fn set(keys: &mut Keyspace, db: u16, name: &str, bytes: usize) {
        let at = keys.locate(name.as_bytes());
        let value = vec![b'x'; bytes];
        keys.insert(db, at, name.as_bytes(), NewValue::Copy(&value, Form::Raw), None, AccessClock::new(0));
    }

    fn remove(keys: &mut Keyspace, db: u16, name: &str) {
        let at = keys.locate(name.as_bytes());
        assert!(keys.remove(db, at, name.as_bytes()));
    }

    /// Returns the names of the biggest keys, the biggest first.
    fn top(keys: &Keyspace, count: usize) -> Vec<String> {
        let mut all: Vec<BigKey<'_>> = keys.biggest().collect();
        all.sort_by_key(|key| std::cmp::Reverse(key.bytes));
        all.iter().take(count).map(|key| String::from_utf8_lossy(key.key).into_owned()).collect()
    }

    #[test]
    fn the_biggest_keys_are_listed_at_once_and_after_others_are_gone() {
        let mut keys = keyspace();
        let count: usize = if cfg!(miri) { 220 } else { 3_000 };
        // Big and small values in any order.
        for n in (0..count).map(|n| n * 1_009 % count) {
            // The biggest ones are so large that each byte counts.
            let more = if n + 130 >= count { 64 << 10 } else { 0 };
            set(&mut keys, (n % 2) as u16, &format!("key:{n}"), 100 + 10 * n + more);
        }
        let names = |from: usize| (from - 20..from).rev().map(|n| format!("key:{n}")).collect::<Vec<_>>();
        assert_eq!(top(&keys, 20), names(count));
        for n in count - 100..count {
            remove(&mut keys, (n % 2) as u16, &format!("key:{n}"));
        }
        // Each database takes a few ticks.
        (0..20).for_each(|_| keys.look_for_big());
        assert_eq!(top(&keys, 20), names(count - 100));
        assert!(keys.biggest.keys.len() <= LISTED);
    }

    #[test]
    fn keys_that_grow_and_shrink_are_measured() {
        let mut keys = keyspace();
        set(&mut keys, 0, "a", 3_000);
        set(&mut keys, 0, "b", 20_000);
        set(&mut keys, 0, "small", 300);
        assert_eq!(top(&keys, 9), ["b", "a"]);
        let at = keys.locate(b"a");
        keys.append(0, at, b"a", &[b'x'; 50_000]);
        set(&mut keys, 0, "b", 10);
        assert_eq!(top(&keys, 9), ["a"]);
        keys.swap_db(0, 1, 0);
        assert_eq!(keys.biggest().map(|key| key.db).collect::<Vec<_>>(), [1]);
        keys.flush_all();
        assert_eq!(top(&keys, 9), [""; 0]);
    }

    #[test]
    fn keys_are_listed_where_their_slot_is() {
        let (mut keys, mut other) = two_cores(keyspace().setup());
        set(&mut keys, 0, "{a}1", 3_000);
        other.attach(keys.detach(slot::slot_of(b"a")));
        set(&mut other, 0, "{a}2", 4_000);
        assert_eq!((top(&keys, 9), top(&other, 9)), (vec![], vec!["{a}2".to_string(), "{a}1".to_string()]));
        keys.attach(other.detach(slot::slot_of(b"a")));
        assert_eq!((top(&keys, 9), top(&other, 9)), (vec!["{a}2".to_string(), "{a}1".to_string()], vec![]));
    }

    #[test]
    fn keys_that_are_stored_in_bulk_are_listed() {
        let mut keys = keyspace();
        let mut bulk = crate::Bulk::new(&mut keys);
        for n in 0..100 {
            let (name, value) = (format!("key:{n}"), vec![b'x'; if n % 10 == 0 { 70_000 + n } else { 5 }]);
            let at = bulk.keyspace().locate(name.as_bytes());
            bulk.insert(0, at, name.as_bytes(), NewValue::Copy(&value, Form::Raw), None, AccessClock::new(0));
        }
        drop(bulk);
        assert_eq!(top(&keys, 2), ["key:90", "key:80"]);
        assert_eq!(keys.biggest().count(), 10);
    }
}
