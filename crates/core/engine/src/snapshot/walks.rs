//! The unfinished walks of the slices that a core holds. The core goes through one slice after the other.

use super::SnapshotTally;
use super::output::Output;
use super::walk::Walk;
use keyspace::{Keyspace, RemovedTable};
use slot::{Slot, home_of, ones};

/// The walks of a core.
pub(super) struct Walks {
    /// A place for each slice of the node.
    all: Vec<Option<Box<Walk>>>,
    /// The slices that have a walk, and those whose walk has removed tables.
    open: u64,
    with_removed: u64,
    tally: SnapshotTally,
}

impl Walks {
    pub fn new(cores: u8) -> Walks {
        Walks {
            all: (0..cores).map(|_| None).collect(),
            open: 0,
            with_removed: 0,
            tally: SnapshotTally::default(),
        }
    }

    pub fn len(&self) -> usize {
        self.open.count_ones() as usize
    }

    pub fn is_empty(&self) -> bool {
        self.open == 0
    }

    /// Returns whether removed tables wait to be written.
    pub fn has_removed(&self) -> bool {
        self.with_removed != 0
    }

    pub fn tally(&self) -> SnapshotTally {
        self.tally
    }

    pub fn get(&self, slot: Slot) -> Option<&Walk> {
        self.all[usize::from(self.slice_of(slot))].as_deref()
    }

    pub fn get_mut(&mut self, slot: Slot) -> Option<&mut Walk> {
        let slice = self.slice_of(slot);
        self.all[usize::from(slice)].as_deref_mut()
    }

    /// Keeps the walk of a slice, or counts it if it is finished.
    pub fn put(&mut self, slice: u8, walk: Box<Walk>) {
        if walk.is_finished() {
            return self.tally.add(SnapshotTally { finished: 1, moves: walk.moves, given: 0 });
        }
        self.open |= 1 << slice;
        self.with_removed |= u64::from(walk.has_removed()) << slice;
        self.all[usize::from(slice)] = Some(walk);
    }

    /// Takes out the walk of a slice that moves to another core.
    pub fn give(&mut self, slice: u8) -> Option<Box<Walk>> {
        let mut walk = self.take(slice)?;
        walk.moves += 1;
        self.tally.given += 1;
        Some(walk)
    }

    /// Does the same as [`Walk::take_table`], with the walk of the table's slice.
    pub fn take_table(&mut self, db: u16, table: RemovedTable) -> Option<RemovedTable> {
        let slice = self.slice_of(table.slot);
        let Some(walk) = self.get_mut(table.slot) else { return Some(table) };
        let left = walk.take_table(db, table);
        self.with_removed |= u64::from(left.is_none()) << slice;
        left
    }

    /// Walks over about `budget` bytes, of removed tables if there are any. Returns the keys of the huge values that it has met,
    /// with the present number of their database. Returns `None` if all walks wait for slots that are lent.
    pub fn step(
        &mut self,
        keyspace: &mut Keyspace,
        output: &mut Output,
        mut budget: usize,
    ) -> Option<(u16, Vec<Vec<u8>>)> {
        let mut has_walked = self.is_empty();
        for slice in ones(if self.has_removed() { self.with_removed } else { self.open }) {
            let mut walk = self.take(slice).expect("an open slice has a walk");
            has_walked |= walk.has_removed() || !walk.waits();
            let met = if walk.has_removed() { None } else { walk.advance(keyspace, output, &mut budget) };
            while budget > 0 && walk.has_removed() && !output.has_huge() {
                budget = budget.saturating_sub(walk.write_removed(keyspace, output));
            }
            self.put(slice, walk);
            if let Some((db, keys)) = met {
                return Some((output.databases.now(db), keys));
            }
            if budget == 0 {
                break;
            }
        }
        has_walked.then(Default::default)
    }

    /// Frees the removed tables of a snapshot that is given up.
    pub fn free(self, keyspace: &mut Keyspace) {
        self.all.into_iter().flatten().for_each(|walk| walk.free(keyspace));
    }

    fn take(&mut self, slice: u8) -> Option<Box<Walk>> {
        self.open &= !(1 << slice);
        self.with_removed &= self.open;
        self.all[usize::from(slice)].take()
    }

    fn slice_of(&self, slot: Slot) -> u8 {
        home_of(slot, self.all.len() as u8)
    }
}
