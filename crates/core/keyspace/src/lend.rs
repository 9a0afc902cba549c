//! Keys on their way to another core: those of one slot, or all of a core.
//!
//! ```text
//!     detach(slot) --LentSlot--> attach            a few words for each database, whatever the slot holds
//!     lend_all()   --LentKeys--> borrow_all .. return_all --LentKeys--> take_back_all
//! ```
//!
//! Tables come and go by pointer (rule R5); their blocks stay in the pages in which they were made (rule R11). Who
//! waits for keys, or watches them, goes with them, and so do their changes. A keyspace panics if it is given keys of another node.

use crate::biggest::Listed;
use crate::database::{Database, GROUP};
use crate::keyspace::Keyspace;
use crate::labels::SlotLabels;
use crate::memory::MemoryId;
use crate::observer::Change;
use crate::pin;
use crate::table::Table;
use crate::watch::{Interest, Watch};
use canary::{Bug, is_planted};
use slot::{Slot, SlotSet};

/// The keys of one slot in all databases, on their way to another core. They must arrive at one: a `LentSlot` that is
/// dropped leaks its memory.
#[must_use]
pub struct LentSlot {
    node: MemoryId,
    slot: Slot,
    pub(crate) parts: Vec<(u16, Table)>,
    pub(crate) labels: Vec<(u16, SlotLabels)>,
    interest: Interest,
    /// By how many bytes a borrower has changed the large values.
    pub(crate) large: i64,
    pub(crate) pins: Vec<pin::Entry>,
    big: Vec<Listed>,
    changes: Vec<Change>,
}

impl LentSlot {
    /// Returns which slot it is.
    pub fn slot(&self) -> Slot {
        self.slot
    }
}

/// All keys of a core, on their way to another core or back. Like a `LentSlot`, they must arrive.
#[must_use]
pub struct LentKeys {
    node: MemoryId,
    /// The core whose keys they are.
    home: u8,
    slices: u64,
    /// Bytes of large values that the receiver has to count, each with a slot of their row.
    large: Vec<(Slot, i64)>,
    /// Tables that are not freed yet. They go to the core that has their pages.
    garbage: Vec<(Slot, Table)>,
    databases: Vec<Option<Box<Database>>>,
    /// Who waits for the keys or watches them, if anybody does.
    watch: Option<Box<Watch>>,
    big: Vec<Listed>,
    changes: Vec<Change>,
    /// The borrower's [`Keyspace::replacements`] when the keys came, and whether there have been more since.
    replacements: u64,
    are_replaced: bool,
}

impl LentKeys {
    /// Returns the core whose keys they are.
    pub fn home(&self) -> u8 {
        self.home
    }

    /// Returns the slices of that core, one bit each.
    pub fn slices(&self) -> u64 {
        self.slices
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.databases.iter().flatten().all(|database| database.keys == 0)
    }
}

/// Returns the first slot of each row of some slices.
fn rows_of(slices: u64, cores: u8) -> impl Iterator<Item = Slot> {
    slot::ones(slices).flat_map(move |slice| slot::rows_of(slice, cores))
}

impl Keyspace {
    /// Takes a slot out of all databases, so that it can be sent to another core.
    pub fn detach(&mut self, slot: Slot) -> LentSlot {
        self.report_changes();
        let lent = self.take_out(slot);
        self.tally.handle_departure(&lent.parts);
        lent
    }

    /// Takes a slot out of all databases. Its keys count as deleted.
    pub(crate) fn take_out(&mut self, slot: Slot) -> LentSlot {
        self.compress_all_written();
        let (mut parts, mut labels) = (Vec::new(), Vec::new());
        for (db, database) in self.databases.iter_mut().enumerate() {
            if let Some(database) = database.as_mut().filter(|db| db.slots[slot.index()].keys > 0) {
                parts.push((db as u16, database.exchange(slot, Table::EMPTY)));
                labels.extend(database.labels.take(slot).map(|labels| (db as u16, labels)));
            }
        }
        let (interest, pins) = (self.watch.leave(slot), self.pins.leave(slot));
        LentSlot {
            node: self.memory.id(),
            slot,
            parts,
            labels,
            interest,
            large: if self.holds(slot) { 0 } else { self.memory.take_large(slot) },
            pins,
            big: self.biggest.leave(|of| of == slot),
            changes: self.observer.leave(|of| of == slot, false),
        }
    }

    /// Takes over a slot that arrives from another core, or comes back.
    pub fn attach(&mut self, lent: LentSlot) {
        self.memory.accept(lent.node);
        self.note_arrival(false);
        self.memory.join_large(lent.slot, lent.large);
        self.watch.join(lent.slot, lent.interest);
        self.pins.join(lent.pins);
        self.biggest.join(lent.big);
        self.observer.join(lent.changes);
        self.tally.handle_arrival(&lent.parts);
        for (db, labels) in lent.labels {
            *self.database(db).labels.of_mut(lent.slot) = labels;
        }
        for (db, table) in lent.parts {
            let before = self.database(db).exchange(lent.slot, table);
            assert!(before.keys == 0, "a slot is held by one core at a time");
        }
    }

    /// Takes out all keys of this core. No slot of it may be lent, and no value may be read in steps.
    pub fn lend_all(&mut self) -> LentKeys {
        assert!(self.pins.is_empty(), "whoever reads a value in steps keeps its key busy");
        self.compress_all_written();
        if is_planted(Bug::LoanRestartsExpiry) {
            self.expiry_walk.begin_anew();
        }
        LentKeys {
            watch: self.watch.split_off(SlotSet::full),
            databases: self.hand_over_keys(|keys| keys.databases.iter_mut().map(Option::take).collect()),
            big: self.biggest.leave(|_| true),
            changes: self.take_changes(),
            ..self.hull(self.slices())
        }
    }

    fn hull(&self, slices: u64) -> LentKeys {
        LentKeys {
            node: self.memory.id(),
            home: self.setup().core,
            slices,
            large: Vec::new(),
            garbage: Vec::new(),
            databases: Vec::new(),
            watch: None,
            big: Vec::new(),
            changes: Vec::new(),
            replacements: self.replacements,
            are_replaced: false,
        }
    }

    /// Takes out the keys of a slice that gets another home.
    pub(crate) fn split_off_keys(&mut self, slice: u8) -> LentKeys {
        let databases = self.databases.iter().map(|_| None).collect();
        let garbage = self.take_garbage(1 << slice);
        self.return_all(LentKeys { databases, garbage, ..self.hull(1 << slice) })
    }

    fn take_garbage(&mut self, slices: u64) -> Vec<(Slot, Table)> {
        let is_theirs = self.slots_of(slices);
        self.garbage.tables.extract_if(.., |(slot, _)| is_theirs(*slot)).collect()
    }

    /// Takes over all that comes with keys, but for their tables.
    fn join(&mut self, lent: &mut LentKeys) {
        self.memory.accept(lent.node);
        self.note_arrival(false);
        self.watch.merge(lent.watch.take());
        self.biggest.join(std::mem::take(&mut lent.big));
        self.observer.join(std::mem::take(&mut lent.changes));
        self.garbage.tables.append(&mut lent.garbage);
        lent.large.drain(..).for_each(|(slot, bytes)| self.memory.join_large(slot, bytes));
    }

    /// Takes over all keys of another core, until [`Keyspace::return_all`]. What comes back is an empty hull, which has to
    /// be given to that function.
    pub fn borrow_all(&mut self, mut lent: LentKeys) -> LentKeys {
        self.join(&mut lent);
        lent.replacements = self.replacements;
        self.hand_over_keys(|keys| keys.exchange_rows(&mut lent));
        lent
    }

    /// Gives another core's keys back to what [`Keyspace::borrow_all`] has returned.
    pub fn return_all(&mut self, mut lent: LentKeys) -> LentKeys {
        self.compress_all_written();
        self.memory.accept(lent.node);
        let (cores, is_theirs) = (self.setup().cores, self.slots_of(lent.slices));
        lent.watch = self.watch.split_off(|| {
            let mut slots = SlotSet::new();
            slot::ones(lent.slices).for_each(|slice| slots.union_with(&SlotSet::of_home(slice, cores)));
            slots
        });
        let large = rows_of(lent.slices, cores).map(|first| (first, self.memory.take_large(first)));
        lent.large = large.filter(|(_, bytes)| *bytes != 0).collect();
        lent.big = self.biggest.leave(is_theirs);
        lent.changes = self.observer.leave(is_theirs, true);
        lent.are_replaced = lent.replacements != self.replacements;
        if lent.are_replaced {
            lent.garbage = self.take_garbage(lent.slices);
        }
        self.hand_over_keys(|keys| keys.exchange_rows(&mut lent));
        lent
    }

    /// Takes this core's keys back.
    pub fn take_back_all(&mut self, mut lent: LentKeys) {
        self.join(&mut lent);
        debug_assert!(lent.home == self.setup().core, "they belong to core {}", lent.home);
        self.hand_over_keys(|keys| keys.databases = lent.databases);
        if lent.are_replaced {
            self.replacements += 1;
            self.revisit_begun_tables();
        }
    }

    /// Exchanges the tables of all groups of slots in the slices of `lent`.
    fn exchange_rows(&mut self, lent: &mut LentKeys) {
        let cores = self.setup().cores;
        for (mine, theirs) in self.databases.iter_mut().zip(&mut lent.databases) {
            let has_keys = |db: &Option<Box<Database>>| db.as_ref().is_some_and(|db| db.keys > 0);
            if !has_keys(mine) && !has_keys(theirs) {
                continue;
            }
            let (mine, theirs) =
                (mine.get_or_insert_with(Database::new), theirs.get_or_insert_with(Database::new));
            for first in rows_of(lent.slices, cores) {
                mine.exchange_group(theirs, first.index() / GROUP);
            }
        }
    }
}
