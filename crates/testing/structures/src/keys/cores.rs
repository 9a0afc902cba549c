//! The keyspaces of a node, between which slots are lent and slices move.

use crate::draw::Draw;
use keyspace::{Keyspace, LentKeys, NodeMemory, Setup};
use slot::Slot;
use std::collections::BTreeMap;

/// The seed of the keys' hash.
pub const SEED: u64 = 11;
pub const DATABASES: u16 = 2;

pub struct Cores {
    pub all: Vec<Keyspace>,
    /// The borrower of each slot that is lent.
    lent: BTreeMap<Slot, usize>,
    /// The core that has borrowed all keys, with what it needs to give them back.
    runner: Option<(usize, Vec<LentKeys>)>,
}

impl Cores {
    pub fn new(cores: u8) -> Cores {
        let node = NodeMemory::default();
        let setup = |core| Setup { core, cores, databases: DATABASES, hash_seed: SEED };
        let all = (0..cores).map(|core| Keyspace::in_node(&node, setup(core))).collect();
        Cores { all, lent: BTreeMap::new(), runner: None }
    }

    pub fn any(&self, draw: &mut Draw) -> usize {
        draw.below(self.all.len())
    }

    fn home(&self, slot: Slot) -> usize {
        self.all.iter().position(|core| core.holds(slot)).expect("each slice has a holder")
    }

    /// Returns the core that has the keys of a slot.
    pub fn holder(&self, slot: Slot) -> usize {
        let borrower = self.runner.as_ref().map(|(runner, _)| runner).or(self.lent.get(&slot));
        borrower.copied().unwrap_or_else(|| self.home(slot))
    }

    pub fn at(&mut self, slot: Slot) -> &mut Keyspace {
        let holder = self.holder(slot);
        &mut self.all[holder]
    }

    /// Returns the cores on which a command for all keys runs.
    pub fn with_keys(&mut self) -> &mut [Keyspace] {
        match self.runner {
            Some((runner, _)) => &mut self.all[runner..=runner],
            None => &mut self.all,
        }
    }

    /// Returns a core, and the test for the slots in which its background work may be done.
    pub fn for_background(&mut self, core: usize) -> (&mut Keyspace, impl Fn(Slot) -> bool + Copy + use<'_>) {
        let has_keys = self.runner.as_ref().is_none_or(|&(runner, _)| runner == core);
        let (keyspace, lent) = (&mut self.all[core], &self.lent);
        let (slices, cores) = (if has_keys { keyspace.slices() } else { 0 }, keyspace.setup().cores);
        (keyspace, move |slot| slices >> slot::home_of(slot, cores) & 1 == 1 && !lent.contains_key(&slot))
    }

    pub fn lend(&mut self, slot: Slot, to: usize) {
        self.return_all();
        let home = self.home(slot);
        if to != home && !self.lent.contains_key(&slot) {
            let keys = self.all[home].detach(slot);
            self.all[to].attach(keys);
            self.lent.insert(slot, to);
        }
    }

    pub fn return_slots(&mut self) {
        for (slot, borrower) in std::mem::take(&mut self.lent) {
            let keys = self.all[borrower].detach(slot);
            self.at(slot).attach(keys);
        }
    }

    /// Lends all keys to one core. No value may be pinned.
    pub fn lend_all(&mut self, to: usize) {
        self.end_loans();
        let hulls = (0..self.all.len()).filter(|&core| core != to).map(|core| {
            let keys = self.all[core].lend_all();
            self.all[to].borrow_all(keys)
        });
        self.runner = Some((to, hulls.collect()));
    }

    pub fn return_all(&mut self) {
        let Some((runner, hulls)) = self.runner.take() else { return };
        for hull in hulls {
            let keys = self.all[runner].return_all(hull);
            self.all[usize::from(keys.home())].take_back_all(keys);
        }
    }

    pub fn end_loans(&mut self) {
        self.return_slots();
        self.return_all();
    }

    fn holder_of_slice(&self, slice: u8) -> usize {
        self.all.iter().position(|core| core.slices() >> slice & 1 == 1).expect("each slice has a holder")
    }

    /// Moves a slice, unless one of its values is pinned.
    pub fn move_slice(&mut self, slice: u8, to: usize) {
        self.end_loans();
        let from = self.holder_of_slice(slice);
        if self.all[from].may_give_slice(slice) {
            let slice = self.all[from].give_slice(slice);
            self.all[to].take_slice(slice);
        }
    }

    /// Sends the blocks that a core has freed for others: to their holders, or to one core, as if their slices had just left that.
    pub fn send_frees(&mut self, from: usize, to: Option<usize>) {
        for chain in self.all[from].take_foreign_frees().collect::<Vec<_>>() {
            let to = to.unwrap_or_else(|| self.holder_of_slice(chain.owner()));
            self.all[to].give_back(chain);
        }
    }

    /// Ends all loans, and frees all that waits to be freed.
    pub fn come_to_rest(&mut self) {
        self.end_loans();
        // The second pass takes back the long chains of the first.
        for core in (0..2).flat_map(|_| 0..self.all.len()).collect::<Vec<_>>() {
            while self.all[core].background(usize::MAX) {}
            self.send_frees(core, None);
        }
    }
}
