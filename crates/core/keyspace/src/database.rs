//! The tables of one database, in groups of neighbouring slots.
//!
//! All slots of a group have the same home core. A group gets its tables with its first key, and goes to another core by one
//! pointer. Its counters let a walk pass it without a look at its tables.

use crate::labels::Labels;
use crate::table::Table;
use crate::volatile::{PartlyVolatile, Volatility};
use slot::{SLOT_COUNT, Slot};
use std::ops::{Index, IndexMut};

/// How many slots a group has.
pub(crate) const GROUP: usize = slot::SLOTS_IN_A_ROW;
pub(crate) const GROUPS: usize = SLOT_COUNT / GROUP;

/// A table for each slot, by the slot's index.
pub(crate) struct Tables([Option<Box<[Table; GROUP]>>; GROUPS]);

impl Tables {
    /// Returns a table, unless its group never had a key.
    #[inline]
    pub fn get_mut(&mut self, index: usize) -> Option<&mut Table> {
        self.0[index / GROUP].as_mut().map(|group| &mut group[index % GROUP])
    }

    /// Returns the tables of a group, or none if it never had a key.
    pub fn of_group(&self, group: usize) -> &[Table] {
        self.0[group].as_ref().map_or(&[], |tables| &tables[..])
    }

    /// Returns the tables of all groups that ever had a key, each with its slot.
    pub fn numbered(&self) -> impl Iterator<Item = (Slot, &Table)> {
        let numbered = (0..GROUPS).flat_map(|group| (group * GROUP..).zip(self.of_group(group)));
        numbered.filter_map(|(index, table)| Some((Slot::new(index as u16)?, table)))
    }
}

impl Index<usize> for Tables {
    type Output = Table;

    #[inline]
    fn index(&self, index: usize) -> &Table {
        self.0[index / GROUP].as_ref().map_or(&Table::EMPTY, |group| &group[index % GROUP])
    }
}

impl IndexMut<usize> for Tables {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut Table {
        &mut self.0[index / GROUP].get_or_insert_with(new_group)[index % GROUP]
    }
}

#[cold]
fn new_group() -> Box<[Table; GROUP]> {
    Box::new([Table::EMPTY; GROUP])
}

/// The tables of one database.
pub(crate) struct Database {
    pub slots: Tables,
    pub labels: Labels,
    /// How many keys each group has, so that the slot of the nth key is found quickly.
    pub groups: [usize; GROUPS],
    /// The same for the keys that will expire, whole or in part.
    pub volatile_groups: [usize; GROUPS],
    /// The same for the keys whose parts will expire.
    pub partly_groups: [PartlyVolatile; GROUPS],
    /// For each group, a time that is not behind the `next_expiry` of any of its tables.
    next_expiries: [u64; GROUPS],
    pub keys: usize,
    pub volatile: usize,
    pub partly: PartlyVolatile,
}

impl Database {
    #[cold]
    pub fn new() -> Box<Database> {
        Box::new(Database {
            slots: Tables([const { None }; GROUPS]),
            labels: Labels::NONE,
            groups: [0; GROUPS],
            volatile_groups: [0; GROUPS],
            partly_groups: [PartlyVolatile::NONE; GROUPS],
            next_expiries: [u64::MAX; GROUPS],
            keys: 0,
            volatile: 0,
            partly: PartlyVolatile::NONE,
        })
    }

    /// Puts a table in the place of a slot's table, which it returns.
    pub fn exchange(&mut self, slot: Slot, table: Table) -> Table {
        let old = std::mem::replace(&mut self.slots[slot.index()], table);
        self.keys = self.keys + table.keys as usize - old.keys as usize;
        let group = &mut self.groups[slot.index() / GROUP];
        *group = *group + table.keys as usize - old.keys as usize;
        self.volatile = self.volatile + table.volatile as usize - old.volatile as usize;
        let group = &mut self.volatile_groups[slot.index() / GROUP];
        *group = *group + table.volatile as usize - old.volatile as usize;
        self.partly = self.partly + table.partly - old.partly;
        let group = &mut self.partly_groups[slot.index() / GROUP];
        *group = *group + table.partly - old.partly;
        if table.volatile > 0 {
            self.expect_expiry(slot, table.next_expiry);
        }
        old
    }

    /// Exchanges a group with that of another database.
    pub fn exchange_group(&mut self, other: &mut Database, group: usize) {
        let keys = (self.groups[group], other.groups[group]);
        let volatile = (self.volatile_groups[group], other.volatile_groups[group]);
        std::mem::swap(&mut self.slots.0[group], &mut other.slots.0[group]);
        self.labels.exchange_group(&mut other.labels, group);
        std::mem::swap(&mut self.next_expiries[group], &mut other.next_expiries[group]);
        let partly = (self.partly_groups[group], other.partly_groups[group]);
        (other.partly_groups[group], self.partly_groups[group]) = partly;
        self.partly = self.partly + partly.1 - partly.0;
        other.partly = other.partly + partly.0 - partly.1;
        (other.groups[group], self.groups[group]) = keys;
        (other.volatile_groups[group], self.volatile_groups[group]) = volatile;
        self.keys = self.keys + keys.1 - keys.0;
        other.keys = other.keys + keys.0 - keys.1;
        self.volatile = self.volatile + volatile.1 - volatile.0;
        other.volatile = other.volatile + volatile.0 - volatile.1;
    }

    /// Counts a key anew that has or had parts with an expiry.
    #[inline(never)]
    pub fn recount_parts(&mut self, slot: Slot, before: Volatility, after: Volatility) {
        let (table, group) = (&mut self.slots[slot.index()], &mut self.partly_groups[slot.index() / GROUP]);
        for counts in [&mut table.partly, group, &mut self.partly] {
            *counts = *counts + after.counts() - before.counts();
        }
    }

    /// Returns the first slot with keys whose number is at least `from`.
    pub fn next_with_keys(&self, from: u16) -> Option<Slot> {
        let from = usize::from(from);
        let groups = (from / GROUP..GROUPS).filter(|&group| self.groups[group] > 0);
        let mut slots = groups.flat_map(|group| from.max(group * GROUP)..(group + 1) * GROUP);
        slots.find(|&index| self.slots[index].keys > 0).and_then(|index| Slot::new(index as u16))
    }

    /// Notes that something in a slot may expire at this time.
    #[inline]
    pub fn expect_expiry(&mut self, slot: Slot, at: u64) {
        let table = &mut self.slots[slot.index()];
        table.next_expiry = if table.volatile == 0 { at } else { table.next_expiry.min(at) };
        let of_group = &mut self.next_expiries[slot.index() / GROUP];
        *of_group = at.min(*of_group);
    }

    /// Returns whether the time of a table in a group may be past.
    pub fn may_be_due(&self, group: usize, now_ms: u64) -> bool {
        self.next_expiries[group] < now_ms
    }

    /// Lets a group's time follow those of its tables, which have become later.
    pub fn review_expiry(&mut self, group: usize) {
        let volatile = self.slots.of_group(group).iter().filter(|table| table.volatile > 0);
        self.next_expiries[group] = volatile.map(|table| table.next_expiry).min().unwrap_or(u64::MAX);
    }

    /// Panics unless the counts and times of the groups and of the database agree with those of the tables.
    pub fn check_invariants(&self) {
        for group in 0..GROUPS {
            let (mut keys, mut volatile, mut partly) = (0, 0, PartlyVolatile::NONE);
            for table in self.slots.of_group(group) {
                assert!(!table.is_hollow() && table.volatile <= table.keys);
                assert!(table.volatile == 0 || self.next_expiries[group] <= table.next_expiry);
                keys += table.keys as usize;
                volatile += table.volatile as usize;
                partly = partly + table.partly;
            }
            let counted = (self.groups[group], self.volatile_groups[group], self.partly_groups[group]);
            assert_eq!(counted, (keys, volatile, partly));
        }
        assert_eq!((self.keys, self.volatile), (self.groups.iter().sum(), self.volatile_groups.iter().sum()));
        assert_eq!(self.partly, self.partly_groups.iter().fold(PartlyVolatile::NONE, |sum, it| sum + *it));
    }
}
