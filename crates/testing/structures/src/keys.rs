//! The keys of a node beside an ordered map. The lives of the table, the allocator and compact collections are lives of these keys,
//! with different names, values and mixes of operations.
//!
//! ```text
//!     commands.rs     what clients do to keys and strings
//!     background.rs   expiry, defragmentation, compression and freeing, in steps of any size
//!     this file       loans, pins, scans, and keys that leave at once
//! ```
//!
//! All work that has steps stays unfinished while other operations run.

mod background;
mod commands;
mod cores;
mod removed;
mod value;

pub use commands::Names;
pub use cores::SEED;
pub use value::{Record, Value};

use crate::draw::Draw;
use cores::{Cores, DATABASES};
use keyspace::{
    Access, AccessClock, Cursor, Demand, Key, Keyspace, OwnedValue, Pin, Pinned, Victims, View, Worth,
    locate_in,
};
use removed::{Name, Unnamed, Unread};
use slot::{SLOTS_IN_A_ROW, Slot, slot_of};
use std::collections::{BTreeMap, BTreeSet};

/// The keys of a database, each with the number of the command that has made it.
type Database = BTreeMap<Vec<u8>, (u64, Record)>;

/// A scan that goes on between other operations.
struct Scan {
    db: u16,
    cursor: Cursor,
    /// The keys that commands up to this number have made must be shown, if they stay.
    owed_up_to: u64,
    shown: BTreeSet<Vec<u8>>,
}

pub struct Keys {
    pub cores: Cores,
    pub now_ms: u64,
    model: [Database; DATABASES as usize],
    commands: u64,
    scan: Option<Scan>,
    /// Each pin with the name of its key, and the value that it has to show.
    pins: Vec<(Pin, Vec<u8>, Value)>,
    unread: Unread,
    unnamed: Unnamed,
}

impl Keys {
    pub fn new(cores: u8) -> Keys {
        Keys {
            cores: Cores::new(cores),
            now_ms: 1_000_000,
            model: Default::default(),
            commands: 0,
            scan: None,
            pins: Vec::new(),
            unread: Unread::default(),
            unnamed: Unnamed::default(),
        }
    }

    /// Runs a command on one key. `run` changes the key and its model alike.
    pub fn command<T>(
        &mut self,
        db: u16,
        name: &[u8],
        run: impl FnOnce(&mut View<'_>, &Key<'_>, &mut Option<Record>) -> T,
    ) -> T {
        let (key, model) =
            (Key { bytes: name, place: locate_in(SEED, name) }, &mut self.model[usize::from(db)]);
        let mut old = model.remove(name);
        let has_expired = old.take_if(|(_, record)| record.has_expired(self.now_ms)).is_some();
        let (made, mut record) = old.unzip();
        record.iter_mut().for_each(|record| record.clock = AccessClock::lru(self.now_ms));

        let core = self.cores.at(key.place.slot);
        let mut view = View::new(core, db, self.now_ms, Access::default());
        assert_eq!(view.find_for_write(&key).is_some(), record.is_some());
        let result = run(&mut view, &key, &mut record);
        assert_eq!(core.take_expired().len(), usize::from(has_expired));
        core.compress_after_command();
        core.keep_pace_with_garbage();

        self.commands += 1;
        model.extend(record.map(|record| (name.to_vec(), (made.unwrap_or(self.commands), record))));
        result
    }

    /// Returns whether commands that would change or move the value of a key have to wait.
    pub fn is_busy(&self, name: &[u8]) -> bool {
        self.pins.iter().any(|(_, pinned, _)| pinned == name)
    }

    pub fn names(&self) -> impl Iterator<Item = (u16, &[u8])> {
        (0..).zip(&self.model).flat_map(|(db, keys)| keys.keys().map(move |name| (db, &name[..])))
    }

    /// Returns a key. Those that are pinned come more often.
    pub fn any_name(&self, draw: &mut Draw) -> Option<Name> {
        if let Some((_, pinned, _)) = self.pins.last().filter(|_| draw.flag()) {
            return self.names().find(|(_, name)| name == pinned).map(|(db, name)| (db, name.to_vec()));
        }
        let nth = draw.below(self.model.iter().map(Database::len).sum());
        self.names().nth(nth).map(|(db, name)| (db, name.to_vec()))
    }

    fn any_slot(&self, draw: &mut Draw) -> Slot {
        self.any_name(draw).map_or(Slot::MIN, |(_, name)| slot_of(&name))
    }

    /// Lends slots, ends loans, or moves slices.
    pub fn move_between_cores(&mut self, draw: &mut Draw) {
        let to = self.cores.any(draw);
        match draw.below(7) {
            0 => self.cores.end_loans(),
            1 => self.cores.lend(self.any_slot(draw), to),
            2 => {
                let slots: Vec<Slot> =
                    self.names().take(draw.size(300)).map(|(_, name)| slot_of(name)).collect();
                slots.into_iter().for_each(|slot| self.cores.lend(slot, to));
            }
            3 if self.pins.is_empty() => self.cores.lend_all(to),
            // All other cores park.
            4 => (0..self.cores.all.len() as u8).for_each(|slice| self.cores.move_slice(slice, to)),
            _ => self.cores.move_slice(self.cores.any(draw) as u8, to),
        }
    }

    /// Pins one of the large values, or gives a pin back.
    pub fn pin(&mut self, draw: &mut Draw) {
        if !self.pins.is_empty() && draw.flag() {
            return self.unpin();
        }
        self.cores.return_all();
        let skipped = draw.size(self.model[0].len());
        for (name, (_, record)) in self.model[0].iter().skip(skipped).take(100) {
            let key = Key { bytes: name, place: locate_in(SEED, name) };
            if let Some(pin) = self.cores.at(key.place.slot).pin(0, &key) {
                return self.pins.push((pin, name.clone(), record.value.clone()));
            }
        }
    }

    fn unpin(&mut self) {
        let (pin, name, expected) = self.pins.remove(0);
        let holder = self.cores.holder(slot_of(&name));
        for (number, core) in self.cores.all.iter().enumerate() {
            match core.pinned(&pin) {
                Pinned::Here(value) => {
                    assert!(number == holder && Value::of(value) == expected, "a pin keeps its value")
                }
                Pinned::Away => assert_ne!(number, holder),
                Pinned::Taken => panic!("no command has moved the value"),
            }
        }
        self.cores.all[holder].unpin(pin);
    }

    /// Takes steps of a scan, each within a row of slots.
    pub fn scan(&mut self, draw: &mut Draw) {
        self.cores.return_slots();
        let db = draw.below(DATABASES.into()) as u16;
        let new = || Scan { db, cursor: Cursor::START, owed_up_to: self.commands, shown: BTreeSet::new() };
        let mut scan = self.scan.take().unwrap_or_else(new);
        let (model, budget, bits) =
            (&self.model[usize::from(scan.db)], 1 + draw.size(500), draw.pick(&[0, 0, 22, 33]));
        for _ in 0..=draw.size(1000) {
            let slot = scan.cursor.slot().expect("a cursor is within the slots");
            let (core, end) = (self.cores.at(slot), (slot.get() + 1).next_multiple_of(SLOTS_IN_A_ROW as u16));
            let mut show = |entry: keyspace::Entry<'_>| {
                model[entry.key()].1.assert_is(entry);
                assert!(scan.shown.insert(entry.key().to_vec()), "a scan shows a key once");
            };
            let next = core.scan(scan.db, scan.cursor, slot.get()..end, budget, &mut show);
            let next = core.round_up(scan.db, next, bits, &mut show);
            if next == Cursor::START {
                let mut owed = model.iter().filter(|(_, (made, _))| *made <= scan.owed_up_to);
                return assert!(owed.all(|(name, _)| scan.shown.contains(name)), "the scan has missed a key");
            }
            assert!(std::mem::replace(&mut scan.cursor, next) < next);
        }
        self.scan = Some(scan);
    }

    /// Reads random keys, and the keys of a slot in two ways.
    pub fn sample(&mut self, draw: &mut Draw) {
        let (slot, db, mut rng) = (self.any_slot(draw), draw.below(DATABASES.into()) as u16, draw.rng());
        let (core, model) = (self.cores.at(slot), &self.model[usize::from(db)]);
        for _ in 0..10 {
            match core.random(db, &mut || rng.u64(..)) {
                Some(entry) => model[entry.key()].1.assert_is(entry),
                None => assert!(core.is_empty(db)),
            }
        }
        let in_slot: BTreeSet<&Vec<u8>> = model.keys().filter(|name| slot_of(name) == slot).collect();
        let most = draw.size(2 * in_slot.len());
        let listed: BTreeSet<Vec<u8>> = core.keys_in_slot(db, slot, most).into_iter().collect();
        assert_eq!((core.slot_len(db, slot), listed.len()), (in_slot.len(), most.min(in_slot.len())));
        assert!(listed.iter().all(|name| in_slot.contains(name)));

        // A client may begin a scan at any cursor.
        let mut cursors: Vec<Cursor> = in_slot.iter().map(|name| Cursor::of(core.locate(name))).collect();
        cursors.sort_unstable();
        for two in cursors.windows(2).filter(|two| two[0] < two[1]).take(500) {
            let (from, mut shown) = (Cursor::new(two[0].get() + 1), Vec::new());
            core.scan(db, from, slot.get()..slot.get() + 1, 1, |entry| {
                shown.push(Cursor::of(core.locate(entry.key())))
            });
            assert_eq!(shown.iter().min(), Some(&two[1]));
        }
    }

    pub fn swap_databases(&mut self) {
        self.cores.return_slots();
        self.cores.with_keys().iter_mut().for_each(|core| core.swap_db(0, 1, self.now_ms));
        self.model.swap(0, 1);
        self.scan.iter_mut().for_each(|scan| scan.owed_up_to = 0);
    }

    /// Evicts keys, drops a slot or flushes a database, perhaps during a snapshot.
    pub fn remove_at_once(&mut self, draw: &mut Draw) {
        let is_kept = draw.flag();
        if is_kept {
            while self.unread.read(&mut self.cores, 1000, draw.flag()) {}
            self.cores.all.iter_mut().for_each(Keyspace::keep_removed);
        }
        let slot = self.any_slot(draw);
        let copies = self.copy_some(slot, draw);
        let names_if = |is_meant: &dyn Fn(u16, &[u8]) -> bool| -> Vec<Name> {
            self.names()
                .filter(|&(db, name)| is_meant(db, name))
                .map(|(db, name)| (db, name.to_vec()))
                .collect()
        };
        let gone = match draw.below(6) {
            0 => {
                let flushed = draw.below(DATABASES.into()) as u16;
                let gone = names_if(&|db, _| db == flushed);
                self.cores.with_keys().iter_mut().for_each(|core| core.flush_db(flushed));
                gone
            }
            kind @ (1 | 2) => {
                let gone = names_if(&|_, name| slot_of(name) == slot);
                if kind == 1 {
                    self.cores.at(slot).drop_slot(slot);
                } else {
                    self.cores.at(slot).drop_slot_for_naming(slot);
                    gone.iter().for_each(|name| self.unnamed.expect(name.clone()));
                }
                gone
            }
            3 => {
                let gone = self.any_name(draw);
                gone.iter()
                    .for_each(|(db, name)| assert!(self.cores.at(slot_of(name)).remove_unnamed(*db, name)));
                gone.into_iter().collect()
            }
            _ => self.evict(slot, draw),
        };
        let with_record = |(db, name): Name| {
            let (_, record) = self.model[usize::from(db)].remove(&name).expect("a key goes once");
            ((db, name), record)
        };
        let gone = gone.into_iter().map(with_record).collect();
        if is_kept {
            self.unread = Unread::take(&mut self.cores, gone);
        }
        // Clients often make the same keys again.
        copies.into_iter().for_each(|((db, name), value, record)| self.put(db, &name, value, record));
    }

    /// Returns copies of some keys of a slot.
    fn copy_some(&mut self, slot: Slot, draw: &mut Draw) -> Vec<(Name, OwnedValue, Record)> {
        let (core, mut copies) = (self.cores.at(slot), Vec::new());
        for (db, model) in (0..).zip(&self.model) {
            for name in core.keys_in_slot(db, slot, draw.pick(&[0, 20])) {
                let entry = core.find(db, core.locate(&name), &name).expect("it was just listed");
                let (value, record) = (entry.to_owned_record().value, model[&name].1.clone());
                copies.push(((db, name), value, record));
            }
        }
        copies
    }

    /// Evicts keys on the core that has a slot, and returns their names.
    fn evict(&mut self, slot: Slot, draw: &mut Draw) -> Vec<Name> {
        let worth = draw.pick(&[Worth::Recency, Worth::Expiry, Worth::Chance]);
        let victims = Victims { worth, only_volatile: worth == Worth::Expiry || draw.flag() };
        let demand = Demand { bytes: draw.size(1 << 20) as i64, steps: draw.size(5000), bar: 0 };
        let ((core, home), mut gone) = (self.cores.for_background(self.cores.holder(slot)), Vec::new());
        core.evict(victims, self.now_ms, demand, home, |db, name| {
            assert!(home(slot_of(name)));
            assert!(!victims.only_volatile || self.model[usize::from(db)][name].1.expiry.is_some());
            gone.push((db, name.to_vec()));
        });
        gone
    }

    /// To be called after each operation: checks the invariants of all cores and the numbers of keys.
    pub fn check(&mut self, draw: &mut Draw) {
        self.cores.all.iter().for_each(Keyspace::check_invariants);
        for (db, model) in (0..).zip(&self.model) {
            assert_eq!(self.cores.all.iter().map(|core| core.len(db)).sum::<usize>(), model.len());
            draw.spend(model.len() / 32);
        }
    }

    /// Compares all keys with the model, by reads that are no commands.
    pub fn compare(&mut self, draw: &mut Draw) {
        for (db, model) in (0..).zip(&self.model) {
            for (name, (_, record)) in model {
                let place = locate_in(SEED, name);
                record.assert_is(
                    self.cores.at(place.slot).find(db, place, name).expect("the model has the key"),
                );
            }
            draw.spend(model.len() / 32);
        }
    }

    /// Finishes all that was removed, and checks the memory of the whole node.
    pub fn check_memory(&mut self, draw: &mut Draw) {
        while self.unread.read(&mut self.cores, 1000, draw.flag()) {}
        self.unnamed.name_all(&mut self.cores);
        self.cores.come_to_rest();
        Keyspace::check_memory_of_node(&self.cores.all);
    }

    /// Ends the life. Without keys, no memory and no dictionary may be left.
    pub fn end(mut self, draw: &mut Draw) {
        self.compare(draw);
        self.check_memory(draw);
        self.check(draw);
        self.cores.all.iter_mut().for_each(Keyspace::flush_all);
        while !self.pins.is_empty() {
            self.unpin();
        }
        self.check_memory(draw);
        for core in &mut self.cores.all {
            while core.is_defragmenting() {
                core.defragment(usize::MAX, |_| true);
            }
            core.defragment_thoroughly();
            // The first call may begin behind some slices.
            (0..2).for_each(|_| assert!(core.defragment(usize::MAX, |_| true).done));
            core.check_invariants();
            assert_eq!((core.memory().mapped, core.garbage_memory(), core.dictionaries()), (0, 0, 0));
        }
    }
}
