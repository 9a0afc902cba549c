//! Storing many keys in a row, as a load does it.
//!
//! ```text
//!     key --> record, in new memory --> waits while its table entry comes from memory --> table
//! ```
//!
//! The keys of a file may come in any order, so nearly each of them needs a part of a table that is in no cache. Here
//! [`AHEAD`] keys wait for these parts at the same time, rather than one after the other.

use crate::Entry;
use crate::keyspace::Keyspace;
use crate::memory::MAX_SLAB;
use crate::place::Place;
use crate::record::{Draft, Unlinked};
use crate::value::{AccessClock, NewValue};

/// How many keys wait: enough to hide the time that memory takes.
const AHEAD: usize = 16;

/// Stores keys in a keyspace. The keys that still wait are stored when the value is dropped.
pub struct Bulk<'k> {
    keyspace: &'k mut Keyspace,
    /// The keys that wait, in a ring: the oldest is at `next` once the ring is full.
    waiting: Vec<(u16, Place, Unlinked)>,
    next: usize,
    replaced: usize,
    are_same: fn(Entry<'_>, Entry<'_>) -> bool,
}

impl<'k> Bulk<'k> {
    /// Begins to store keys.
    pub fn new(keyspace: &'k mut Keyspace) -> Bulk<'k> {
        keyspace.compression.is_storing_copy = true;
        Bulk { keyspace, waiting: Vec::with_capacity(AHEAD), next: 0, replaced: 0, are_same: |_, _| false }
    }

    /// Lets a key not count as having overwritten another one if `are_same` holds for the two.
    pub fn ignore_repetitions(&mut self, are_same: fn(Entry<'_>, Entry<'_>) -> bool) {
        self.are_same = are_same;
    }

    /// Returns the keyspace, in which the last keys may not be found yet.
    pub fn keyspace(&self) -> &Keyspace {
        self.keyspace
    }

    /// Stores a key, or overwrites its value.
    #[inline]
    pub fn insert(
        &mut self,
        db: u16,
        at: Place,
        key: &[u8],
        value: NewValue<'_>,
        expiry: Option<u64>,
        clock: AccessClock,
    ) {
        self.keyspace.prefetch_insertion(db, at);
        let mut draft = Draft::new(key, value, expiry, clock);
        self.keyspace.add_tag(&mut draft, None);
        let record = Unlinked::create(self.keyspace.memory.of(at.slot), draft);
        if self.waiting.len() < AHEAD {
            return self.waiting.push((db, at, record));
        }
        let oldest = std::mem::replace(&mut self.waiting[self.next], (db, at, record));
        self.next = (self.next + 1) % AHEAD;
        self.link(oldest);
    }

    /// Stores the keys that wait. Returns how many keys have overwritten others.
    pub fn finish(mut self) -> usize {
        self.link_all();
        self.replaced
    }

    fn link_all(&mut self) {
        self.waiting.rotate_left(std::mem::take(&mut self.next));
        for waiting in std::mem::take(&mut self.waiting) {
            self.link(waiting);
        }
    }

    fn link(&mut self, (db, at, new): (u16, Place, Unlinked)) {
        let record = new.record();
        if let Some(old) = self.keyspace.find_record(db, at, record.key()) {
            let is_repetition = (self.are_same)(self.keyspace.entry(old), self.keyspace.entry(record));
            self.replaced += usize::from(!is_repetition);
            self.keyspace.remove_record(db, at, old);
        }
        if record.is_boxed() || record.size() > MAX_SLAB {
            // The record got its memory a while ago, and another one was looked at since.
            self.keyspace.memory.grown = i64::MAX;
        }
        self.keyspace.link_one_of_many(db, at, new);
    }
}

impl Drop for Bulk<'_> {
    fn drop(&mut self) {
        self.link_all();
        self.keyspace.compression.is_storing_copy = false;
        self.keyspace.compress_all_written();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::Setup;
    use crate::value::Form;

    /// Keys that come in bulk are the same as keys that come one by one, and the last value of a key counts.
    #[test]
    fn all_keys_are_there_in_the_end() {
        let setup = Setup { core: 0, cores: 1, databases: 2, hash_seed: 3 };
        let mut keyspace = Keyspace::new(setup);
        let count = if cfg!(miri) { 200u32 } else { 30_000 };
        // All keys of a database share a slot, so that its table grows and splits.
        let name = |number: u32| format!("{{tag}}{number}").into_bytes();
        let mut bulk = Bulk::new(&mut keyspace);
        for (db, text) in [(0, "old"), (1, "other"), (0, "new")] {
            for number in 0..count {
                let (key, expiry) = (name(number), (number % 3 == 0).then_some(5_000));
                let value = NewValue::Copy(text.as_bytes(), Form::Auto);
                let at = bulk.keyspace().locate(&key);
                bulk.insert(db, at, &key, value, expiry, AccessClock::new(0));
            }
        }
        assert_eq!(bulk.finish(), count as usize);
        for (db, text) in [(0, "new"), (1, "other")] {
            assert_eq!(keyspace.len(db), count as usize);
            assert_eq!(keyspace.volatile_len(db), count.div_ceil(3) as usize);
            for number in 0..count {
                let key = name(number);
                let entry = keyspace.find(db, keyspace.locate(&key), &key).expect("it was stored");
                assert_eq!(entry.string().bytes, text.as_bytes());
            }
        }
        // A key that waits is stored when the bulk is dropped.
        let mut bulk = Bulk::new(&mut keyspace);
        let at = bulk.keyspace().locate(b"last");
        bulk.insert(0, at, b"last", NewValue::Copy(b"", Form::Auto), None, AccessClock::new(0));
        drop(bulk);
        assert!(keyspace.find(0, at, b"last").is_some());
    }
}
