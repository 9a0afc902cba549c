//! Keys that have left at once, and that a snapshot has yet to read or the log has yet to name.

use super::cores::Cores;
use super::value::{Record, Value};
use keyspace::{Keyspace, RemovedKey, RemovedTable};
use std::collections::{BTreeMap, BTreeSet};

/// The database and the name of a key.
pub type Name = (u16, Vec<u8>);

/// What a snapshot has got of the keys that were removed while it ran.
#[derive(Default)]
pub struct Unread {
    tables: Vec<RemovedTable>,
    owed: BTreeMap<Name, Record>,
    /// The keys that came apart from their tables.
    apart: BTreeSet<Name>,
}

impl Unread {
    /// Takes what the cores have kept, which has to be these keys.
    pub fn take(cores: &mut Cores, owed: BTreeMap<Name, Record>) -> Unread {
        let mut unread = Unread { owed, ..Unread::default() };
        for core in &mut cores.all {
            let removed = core.take_removed();
            unread.tables.extend(removed.tables);
            removed.keys.into_iter().for_each(|key| unread.receive(core, key));
        }
        unread
    }

    fn receive(&mut self, core: &mut Keyspace, key: RemovedKey) {
        let record =
            Record { value: Value::of(key.value.as_ref().as_ref()), expiry: key.expiry, clock: key.clock };
        let name = (key.db, key.key);
        assert!(self.owed.remove(&name) == Some(record), "a removed key is kept as it was, once");
        self.apart.insert(name);
        core.free_value(key.value);
    }

    /// Reads about so many keys, in their table or by taking them out. Returns whether there was a table.
    pub fn read(&mut self, cores: &mut Cores, budget: usize, takes: bool) -> bool {
        let Some(mut table) = self.tables.pop() else {
            assert!(self.owed.is_empty(), "{} removed keys were not kept", self.owed.len());
            return false;
        };
        let (core, db) = (cores.at(table.slot), table.db);
        let is_apart = |key: &keyspace::Key<'_>| self.apart.contains(&(db, key.bytes.to_vec()));
        let taken = core.read_removed(&mut table, budget, is_apart, |entry| {
            if !takes {
                self.owed.remove(&(db, entry.key().to_vec())).expect("a key is read once").assert_is(entry);
            }
            takes
        });
        taken.into_iter().for_each(|key| self.receive(core, key));
        match table.is_read() {
            true => core.free_table(table),
            false => self.tables.push(table),
        }
        true
    }
}

/// How often each key of the dropped slots has yet to be named.
#[derive(Default)]
pub struct Unnamed(BTreeMap<Name, usize>);

impl Unnamed {
    pub fn expect(&mut self, name: Name) {
        *self.0.entry(name).or_default() += 1;
    }

    pub fn name_some(&mut self, core: &mut Keyspace, most: usize) {
        core.name_dropped(most, |db, keys| {
            for key in keys {
                let left = self.0.get_mut(&(db, key.to_vec())).filter(|left| **left > 0);
                *left.expect("a dropped key is named once") -= 1;
            }
        });
    }

    pub fn name_all(&mut self, cores: &mut Cores) {
        for core in &mut cores.all {
            while core.has_unnamed() {
                self.name_some(core, 1000);
            }
        }
        assert!(std::mem::take(&mut self.0).values().all(|&left| left == 0), "each dropped key is named");
    }
}
