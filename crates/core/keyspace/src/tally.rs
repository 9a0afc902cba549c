//! How many keys the node has, without stopping a core.
//!
//! A sum of what each core has would miss the slots that are lent, and would count a key twice that RENAME takes from a core that
//! was counted to one that was not. So the cores add up their *changes*:
//!
//! ```text
//!     a core's counts now - those of its last report --> the node's tally
//! ```
//!
//! 1. Keys that come from another core, or leave for one, are no change.
//! 2. A core reports before keys leave it. So the tally never has a change of a key without the earlier ones.
//! 3. A core reports between commands, and all databases at once. So a command that moves a key is in the tally whole or not at all.
//! 4. While a script is suspended, its core reports the counts from before that script.
//!
//! Writes do nothing for the tally. It is up to date when each core has reported.

use crate::database::Database;
use crate::keyspace::Keyspace;
use crate::table::Table;
use crate::volatile::PartlyVolatile;
use slot::Slot;
use std::ops::{Add, Sub};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The counts of some keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyCounts {
    /// All keys.
    pub keys: u64,
    /// Keys with an expiry.
    pub expires: u64,
    /// Hashes that have a field with an expiry.
    pub volatile_hashes: u64,
}

impl KeyCounts {
    fn new(keys: usize, volatile: usize, partly: PartlyVolatile) -> KeyCounts {
        let expires = volatile as u64 - u64::from(partly.lasting);
        KeyCounts { keys: keys as u64, expires, volatile_hashes: partly.hashes.into() }
    }

    fn of(table: &Table) -> KeyCounts {
        KeyCounts::new(table.keys as usize, table.volatile as usize, table.partly)
    }

    fn of_database(database: &Option<Box<Database>>) -> KeyCounts {
        database
            .as_ref()
            .map_or_else(KeyCounts::default, |it| KeyCounts::new(it.keys, it.volatile, it.partly))
    }

    fn join(self, other: KeyCounts, join: fn(u64, u64) -> u64) -> KeyCounts {
        KeyCounts {
            keys: join(self.keys, other.keys),
            expires: join(self.expires, other.expires),
            volatile_hashes: join(self.volatile_hashes, other.volatile_hashes),
        }
    }
}

impl Add for KeyCounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.join(other, u64::add)
    }
}

impl Sub for KeyCounts {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.join(other, u64::sub)
    }
}

/// The sum of what the cores have reported, by database.
pub(crate) type NodeTally = Arc<Mutex<Vec<KeyCounts>>>;

/// One core's part of the tally.
pub(crate) struct Tally {
    node: NodeTally,
    /// By database: what the node's tally has for the slots that are here.
    reported: Vec<KeyCounts>,
    /// By database: the counts of rule 4, or none.
    before_script: Vec<KeyCounts>,
}

fn lock(node: &NodeTally, databases: usize) -> MutexGuard<'_, Vec<KeyCounts>> {
    let mut sums = node.lock().unwrap_or_else(PoisonError::into_inner);
    sums.resize(databases, KeyCounts::default());
    sums
}

impl Tally {
    pub fn new(node: &NodeTally, databases: u16) -> Tally {
        let reported = vec![KeyCounts::default(); databases.into()];
        Tally { node: Arc::clone(node), reported, before_script: Vec::new() }
    }

    /// Adds to the node's tally how the counts of each database differ from the last report. Takes no lock if they do not.
    fn report(&mut self, counts: impl Iterator<Item = KeyCounts>) {
        let (mut sums, databases) = (None, self.reported.len());
        for (db, now) in counts.enumerate() {
            let before = std::mem::replace(&mut self.reported[db], now);
            if now != before {
                let sums = sums.get_or_insert_with(|| lock(&self.node, databases));
                sums[db] = sums[db] + now - before;
            }
        }
    }

    /// Notes that these tables have come from another core, each with its database.
    pub fn handle_arrival(&mut self, tables: &[(u16, Table)]) {
        self.before_script.clear();
        for (db, table) in tables {
            self.reported[usize::from(*db)] = self.reported[usize::from(*db)] + KeyCounts::of(table);
        }
    }

    /// Notes that these tables leave for another core. Their changes have to be reported.
    pub fn handle_departure(&mut self, tables: &[(u16, Table)]) {
        for (db, table) in tables {
            self.reported[usize::from(*db)] = self.reported[usize::from(*db)] - KeyCounts::of(table);
        }
    }
}

impl Keyspace {
    /// Counts the keys of a database that are here.
    pub fn count_keys(&self, db: u16) -> KeyCounts {
        KeyCounts::of_database(&self.databases[usize::from(db)])
    }

    /// Does the same for the slots that `is_counted` accepts.
    pub fn count_keys_in(&self, db: u16, is_counted: impl Fn(Slot) -> bool) -> KeyCounts {
        self.tables_in(db, is_counted).map(KeyCounts::of).fold(KeyCounts::default(), Add::add)
    }

    /// Returns the tables of a database that have keys, and whose slots are wanted.
    pub(crate) fn tables_in(
        &self,
        db: u16,
        is_wanted: impl Fn(Slot) -> bool,
    ) -> impl Iterator<Item = &Table> {
        let next = move |from| self.next_slot_with_keys(db, from);
        let slots = std::iter::successors(next(0), move |slot| next(slot.get() + 1));
        slots.filter(move |&slot| is_wanted(slot)).filter_map(move |slot| self.table(db, slot))
    }

    /// Reports this core's changes, and returns the node's tally by database.
    pub fn count_keys_of_node(&mut self) -> Vec<KeyCounts> {
        match self.tally.before_script.is_empty() {
            true => self.report_changes(),
            false => self.tally.report(self.tally.before_script.clone().into_iter()),
        }
        lock(&self.tally.node, self.databases.len()).clone()
    }

    /// Keeps the changes from here on out of the tally (rule 4), or lets them count. They also count when keys come or leave.
    #[inline]
    pub fn hide_changes_from_tally(&mut self, hides: bool) {
        self.tally.before_script.clear();
        if hides {
            self.tally.before_script.extend(self.databases.iter().map(KeyCounts::of_database));
        }
    }

    /// Adds what has changed since the last report to the node's tally.
    pub(crate) fn report_changes(&mut self) {
        self.tally.before_script.clear();
        self.tally.report(self.databases.iter().map(KeyCounts::of_database));
    }

    /// Runs something that does nothing but take keys from another core, or give keys away.
    pub(crate) fn hand_over_keys<R>(&mut self, hand_over: impl FnOnce(&mut Keyspace) -> R) -> R {
        self.report_changes();
        let result = hand_over(self);
        (0..self.setup().databases).for_each(|db| self.tally.reported[usize::from(db)] = self.count_keys(db));
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::Setup;
    use crate::tests::two_cores;
    use crate::value::{AccessClock, Form, NewValue};

    fn set(keys: &mut Keyspace, key: &[u8], expiry: Option<u64>) {
        keys.insert(1, keys.locate(key), key, NewValue::Copy(b"v", Form::Raw), expiry, AccessClock::new(0));
    }

    #[test]
    fn keys_count_once_wherever_they_are() {
        let (mut home, mut other) = two_cores(Setup { core: 0, cores: 2, databases: 2, hash_seed: 5 });
        let counts = |keys, expires| [KeyCounts::default(), KeyCounts { keys, expires, volatile_hashes: 0 }];
        let mut tags = (0..).map(|n| format!("{{{n}}}"));
        let tag = tags.find(|tag| home.holds(slot::slot_of(tag.as_bytes()))).expect("a tag");
        let [a, b] = ["a", "b"].map(|name| format!("{tag}{name}").into_bytes());
        let slot = slot::slot_of(&a);
        set(&mut home, &a, Some(9));
        let lent = home.detach(slot);
        assert_eq!(other.count_keys_of_node(), counts(1, 1));
        other.attach(lent);
        set(&mut other, &b, None);
        let lent = other.detach(slot);
        assert_eq!(home.count_keys_of_node(), counts(2, 1));
        home.attach(lent);
        let hull = other.borrow_all(home.lend_all());
        assert!(other.remove(1, other.locate(&a), &a));
        let lent = other.return_all(hull);
        assert_eq!(home.count_keys_of_node(), counts(1, 0));
        home.take_back_all(lent);
        assert_eq!(home.count_keys_of_node(), counts(1, 0));
        home.drop_slot(slot);
        assert_eq!(home.count_keys_of_node(), counts(0, 0));
    }
}
