//! The one report of changed keys, from which indexes follow the database 0.
//!
//! ```text
//!     a command, a load, expiry, eviction, a script's undo --> Change::Key
//!     a slot is dropped                                    --> Change::Slot
//!     FLUSHDB, FLUSHALL, SWAPDB, a full sync               --> Change::All
//! ```
//!
//! 1. A change names a key, and no value. Its reader looks at the key as it is by then, so one change stands for all earlier ones.
//! 2. The changes of a slot travel with it. So they end up where the slot is at home, and none is listed for a slot that is away.
//! 3. Without prefixes nothing is listed, and a write costs one comparison.

use crate::keyspace::Keyspace;
use slot::Slot;

/// What has happened to the observed keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// This key was made, changed or removed.
    Key(Slot, Box<[u8]>),
    /// All keys of this slot were removed.
    Slot(Slot),
    /// The database has other keys, or none.
    All,
}

/// The observed prefixes, and the changes that are not taken yet, oldest first.
#[derive(Default)]
pub(crate) struct Observer {
    /// Sorted, and none begins with another.
    prefixes: Vec<Vec<u8>>,
    changes: Vec<Change>,
}

impl Observer {
    #[inline]
    pub fn is_on(&self, db: u16) -> bool {
        !self.prefixes.is_empty() && db == 0
    }

    fn has_prefix_of(&self, key: &[u8]) -> bool {
        let before = self.prefixes.partition_point(|prefix| prefix.as_slice() <= key);
        before.checked_sub(1).is_some_and(|at| key.starts_with(&self.prefixes[at]))
    }

    #[inline(never)]
    pub fn note_key(&mut self, slot: Slot, key: &[u8]) {
        if self.has_prefix_of(key)
            && !matches!(self.changes.last(), Some(Change::Key(_, last)) if **last == *key)
        {
            self.changes.push(Change::Key(slot, key.into()));
        }
    }

    pub fn note(&mut self, db: u16, change: Change) {
        if self.is_on(db) {
            self.changes.push(change);
        }
    }

    /// Takes out the changes of the slots that go to another core. If these are all slots of that core, it also hears of
    /// [`Change::All`].
    pub fn leave(&mut self, goes: impl Fn(Slot) -> bool, is_whole_core: bool) -> Vec<Change> {
        let is_theirs =
            |change: &mut Change| matches!(*change, Change::Key(slot, _) | Change::Slot(slot) if goes(slot));
        let mut theirs: Vec<Change> = self.changes.extract_if(.., is_theirs).collect();
        theirs.extend((is_whole_core && self.has_change_of_all()).then_some(Change::All));
        theirs
    }

    pub fn has_change_of_all(&self) -> bool {
        self.changes.contains(&Change::All)
    }

    pub fn join(&mut self, mut changes: Vec<Change>) {
        self.changes.append(&mut changes);
    }
}

impl Keyspace {
    /// Lists the changes of keys in the database 0 that begin with one of these prefixes, and of no others.
    pub fn observe(&mut self, mut prefixes: Vec<Vec<u8>>) {
        prefixes.sort();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
        self.observer.prefixes = prefixes;
    }

    /// Returns whether the changes of this key are listed.
    pub fn observes(&self, db: u16, key: &[u8]) -> bool {
        self.observer.is_on(db) && self.observer.has_prefix_of(key)
    }

    /// Returns whether [`Keyspace::take_changes`] has any.
    #[inline]
    pub fn has_changes(&self) -> bool {
        !self.observer.changes.is_empty()
    }

    /// Returns the changes since the last call, oldest first, of the slots that are here.
    pub fn take_changes(&mut self) -> Vec<Change> {
        std::mem::take(&mut self.observer.changes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AccessClock, Form, NewValue, NodeMemory, Setup};

    fn keyspaces() -> [Keyspace; 2] {
        let node = NodeMemory::default();
        [0, 1].map(|core| {
            let mut keyspace = Keyspace::in_node(&node, Setup { core, cores: 2, databases: 2, hash_seed: 1 });
            keyspace.observe(vec![b"a:long".to_vec(), b"c".to_vec(), b"a:".to_vec()]);
            keyspace
        })
    }

    fn set(keyspace: &mut Keyspace, db: u16, key: &str) -> Change {
        let (key, value) = (key.as_bytes(), NewValue::Copy(b"v", Form::Auto));
        keyspace.insert(db, keyspace.locate(key), key, value, None, AccessClock::new(0));
        Change::Key(slot::slot_of(key), key.into())
    }

    #[test]
    fn only_keys_of_the_first_database_with_a_prefix_are_listed() {
        let [mut keyspace, _] = keyspaces();
        let changes = ["a:z", "a:z", "a", "b", "c1"].map(|key| set(&mut keyspace, 0, key));
        set(&mut keyspace, 1, "a:other");
        keyspace.flush_db(1);
        assert_eq!(keyspace.take_changes(), [changes[0].clone(), changes[4].clone()]);

        let slot = slot::slot_of(b"c1");
        keyspace.remove(0, keyspace.locate(b"a:z"), b"a:z");
        keyspace.drop_slot(slot);
        keyspace.swap_db(1, 0, 0);
        keyspace.flush_all();
        assert_eq!(
            keyspace.take_changes(),
            [changes[0].clone(), Change::Slot(slot), Change::All, Change::All]
        );
    }

    #[test]
    fn changes_come_home_with_their_slots() {
        let [mut borrower, mut home] = keyspaces();
        let mut keys = (0..).map(|number| format!("c{number}"));
        let key = keys
            .find(|key| slot::home_of(slot::slot_of(key.as_bytes()), 2) == 1)
            .expect("both cores have keys");
        let slot = slot::slot_of(key.as_bytes());

        borrower.attach(home.detach(slot));
        let change = set(&mut borrower, 0, &key);
        home.attach(borrower.detach(slot));
        assert!(!borrower.has_changes());

        let hull = borrower.borrow_all(home.lend_all());
        assert!(!home.has_changes());
        borrower.flush_db(0);
        home.take_back_all(borrower.return_all(hull));
        assert_eq!(
            (home.take_changes(), borrower.take_changes()),
            (vec![change, Change::All], vec![Change::All])
        );
    }
}
