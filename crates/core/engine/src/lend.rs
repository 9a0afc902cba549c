//! Keys on their way to another core, with their indexes and the state of a running snapshot.
//!
//! ```text
//!     for good:     give_slice --> take_slice
//!     for a while:  lend_all --> borrow_all .. commands of one client .. return_all --> take_back_all
//! ```
//!
//! A snapshot that the lender is writing goes with its keys: what is changed is written to it before, as at home.

use super::Engine;
use crate::script::{KEEPER, Stateful};
use crate::snapshot::{SliceSnapshot, Snapshot};
use keyspace::LentKeys;
use state::searches::LentIndexes;

/// A slice that moves to another core. It must arrive there.
#[must_use]
pub struct Slice {
    keys: keyspace::Slice,
    indexes: LentIndexes,
    snapshot: Option<SliceSnapshot>,
}

impl Slice {
    /// Returns which slice it is.
    pub fn number(&self) -> u8 {
        self.keys.number()
    }
}

/// The keys of one core, with their indexes and the snapshot that it is writing. They must come back to it.
#[must_use]
pub struct LentCore {
    keys: LentKeys,
    /// Empty while the borrower uses the indexes.
    indexes: LentIndexes,
    snapshot: Option<Box<Snapshot>>,
    /// The variables of libraries, if the core is their [`KEEPER`]. Empty while the borrower uses them.
    stateful: Stateful,
}

impl LentCore {
    /// Returns the core whose keys they are.
    pub fn home(&self) -> u8 {
        self.keys.home()
    }

    /// Returns the slices that the core holds.
    pub fn slices(&self) -> u64 {
        self.keys.slices()
    }

    /// Returns the snapshot that the core is writing.
    pub(crate) fn snapshot(&mut self) -> Option<&mut Snapshot> {
        self.snapshot.as_deref_mut()
    }
}

impl Engine {
    /// Returns whether a slice of this core can move at present. The caller checks that none of its slots is locked or lent.
    pub fn may_give_slice(&self, slice: u8) -> bool {
        self.keyspace.may_give_slice(slice)
            && !self.has_borrowed_keys()
            && !self.snapshots.keeps_slice(&self.keyspace, slice)
    }

    /// Takes out a slice that may move.
    pub fn give_slice(&mut self, slice: u8) -> Slice {
        let indexes = self.facts.indexes.give_slice(slice, &mut self.keyspace);
        let snapshot = self.snapshot_work().give_walk(slice);
        Slice { keys: self.keyspace.give_slice(slice), indexes, snapshot }
    }

    /// Takes over a slice from another core.
    pub fn take_slice(&mut self, Slice { keys, indexes, snapshot }: Slice) {
        let number = keys.number();
        self.follow_catalog();
        self.facts.indexes.take_slice(indexes, &mut self.keyspace);
        self.keyspace.take_slice(keys);
        snapshot.into_iter().for_each(|snapshot| self.snapshot_work().take_walk(number, snapshot));
    }

    /// Has a core without slices observe the keys of all indexes, before it gets any key. Tours that change the indexes may have
    /// left it out.
    #[inline]
    pub fn follow_catalog(&mut self) {
        if self.keyspace.slices() == 0 && !self.has_borrowed_keys() {
            self.facts.indexes.follow(&self.facts.node.definitions.catalog(), &mut self.keyspace);
        }
    }

    /// Takes out all keys of this core. No slot of it may be lent, and no key busy.
    pub fn lend_all(&mut self) -> LentCore {
        let indexes = self.facts.indexes.lend(self.keyspace.slices());
        let stateful = std::mem::take(&mut self.scripts.stateful);
        LentCore { keys: self.keyspace.lend_all(), indexes, snapshot: self.snapshots.lend(), stateful }
    }

    /// Takes over all keys of another core, until [`Engine::return_all`].
    pub fn borrow_all(&mut self, LentCore { keys, indexes, snapshot, mut stateful }: LentCore) {
        if keys.home() == KEEPER {
            std::mem::swap(&mut self.scripts.stateful, &mut stateful);
        }
        self.follow_catalog();
        self.facts.indexes.borrow(indexes);
        let hull = self.keyspace.borrow_all(keys);
        self.guests.push(LentCore { keys: hull, indexes: LentIndexes::default(), snapshot, stateful });
    }

    /// Gives back what was borrowed from other cores.
    pub fn return_all(&mut self) -> Vec<LentCore> {
        let guests = std::mem::take(&mut self.guests);
        let give_back = |LentCore { keys, snapshot, mut stateful, .. }| {
            if keys.home() == KEEPER {
                std::mem::swap(&mut self.scripts.stateful, &mut stateful);
            }
            let indexes = self.facts.indexes.give_back(keys.slices());
            LentCore { keys: self.keyspace.return_all(keys), indexes, snapshot, stateful }
        };
        guests.into_iter().map(give_back).collect()
    }

    /// Takes this core's keys back.
    pub fn take_back_all(&mut self, lent: LentCore) {
        self.scripts.stateful = lent.stateful;
        self.keyspace.take_back_all(lent.keys);
        let catalog = self.facts.node.definitions.catalog();
        self.facts.indexes.take_back(lent.indexes, &catalog, &mut self.keyspace);
        self.snapshot_work().take_back(lent.snapshot);
    }

    /// Returns whether all keys of other cores are here.
    #[inline]
    pub fn has_borrowed_keys(&self) -> bool {
        !self.guests.is_empty()
    }

    /// Returns whether this core holds or has borrowed every slice of the node.
    pub fn has_all_slices(&self) -> bool {
        let here = self.guests.iter().fold(self.keyspace.slices(), |here, guest| here | guest.slices());
        here.count_ones() == u32::from(self.keyspace.setup().cores)
    }

    /// Returns whether a snapshot may lack keys that are here.
    #[inline]
    pub(crate) fn has_snapshot(&self) -> bool {
        self.snapshots.is_open() || self.has_borrowed_keys()
    }
}
