//! The log number of the last change of each slot, so that a read of a quiet slot need not wait for other slots' writes.

use super::Shown;
use slot::{SLOT_COUNT, Slot};

/// The keys that a logged command has changed.
#[derive(Clone, Copy, Debug)]
pub enum Changed {
    /// The command only carries a message to the replicas.
    NoKey,
    /// All of the keys are in this slot.
    Slot(Slot),
    /// The keys may be in any slot.
    AnySlot,
}

/// The numbers of one core's changes.
#[derive(Debug)]
pub struct SlotNumbers {
    /// By slot. [`Shown::LATEST`] stands for a change that has no number yet.
    last: Box<[u64]>,
    /// The same for the last change that may concern any slot.
    of_all: u64,
    /// The slot of each change that has no number yet. If these are too many, further changes count for all slots.
    open: Vec<Slot>,
}

impl SlotNumbers {
    /// Begins after a change with this number, which may concern any slot.
    pub fn after(of_all: u64) -> SlotNumbers {
        SlotNumbers { last: vec![0; SLOT_COUNT].into(), of_all, open: Vec::new() }
    }

    /// Returns the number of the last change of a slot.
    #[inline]
    pub fn of(&self, slot: Slot) -> u64 {
        self.last[slot.index()].max(self.of_all)
    }

    /// Notes a change of a slot, or of any.
    pub fn handle_change(&mut self, changed: Changed) {
        match changed {
            Changed::NoKey => {}
            // The old number is not read, because that would mostly wait for a miss of the cache.
            Changed::Slot(slot) if self.open.len() < SLOT_COUNT => {
                self.last[slot.index()] = Shown::LATEST;
                self.open.push(slot);
            }
            Changed::Slot(_) | Changed::AnySlot => self.of_all = Shown::LATEST,
        }
    }

    /// Notes that another core has changed a slot under this number.
    pub fn raise(&mut self, slot: Slot, number: u64) {
        self.last[slot.index()] = self.last[slot.index()].max(number);
    }

    /// Gives the changes without a number this one.
    pub fn handle_seal(&mut self, number: u64) {
        self.open.drain(..).for_each(|slot| self.last[slot.index()] = number);
        if self.of_all == Shown::LATEST {
            self.of_all = number;
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::CoreLog;
    use crate::sync::{Changed, Shown};
    use slot::{Slot, slot_of};

    fn log() -> (CoreLog, Slot, Slot) {
        let mut log = CoreLog::default();
        log.keep_slot_numbers(true);
        (log, slot_of(b"a"), slot_of(b"b"))
    }

    #[test]
    fn a_slot_has_the_number_of_its_own_last_change_or_of_one_for_all() {
        let (mut log, a, b) = log();
        log.append_in(Changed::Slot(a), 0, |_| 1);
        assert_eq!((log.number_of(a), log.number_of(b)), (Shown::LATEST, 0));
        log.seal(Some(3));
        assert_eq!((log.number_of(a), log.number_of(b)), (3, 0));
        log.append(0, |_| 1);
        assert_eq!(log.number_of(b), Shown::LATEST);
        log.seal_entry(5);
        assert_eq!((log.number_of(a), log.number_of(b)), (5, 5));
    }

    #[test]
    fn a_change_is_not_forgotten_while_no_numbers_are_kept() {
        let (mut log, a, _) = log();
        log.append_in(Changed::Slot(a), 0, |_| 1);
        for number in [Shown::LATEST, 3] {
            log.keep_slot_numbers(false);
            log.keep_slot_numbers(true);
            assert_eq!(log.number_of(a), number);
            log.seal(Some(3));
        }
    }

    #[test]
    fn what_another_core_has_changed_counts_for_all_slots() {
        let (mut log, a, _) = log();
        log.raise(7);
        assert_eq!(log.number_of(a), 7);
    }

    #[test]
    fn slots_take_their_numbers_to_another_core() {
        let ((mut old, a, b), mut new) = (log(), log().0);
        old.append_in(Changed::Slot(b), 0, |_| 1);
        old.seal(Some(2));
        old.append_in(Changed::Slot(a), 0, |_| 1);
        new.take_slots(old.give_slots([a, b].into_iter()), old.seal(Some(7)));
        assert_eq!([a, b, slot_of(b"c")].map(|slot| new.number_of(slot)), [7, 2, 0]);
        assert_eq!(new.floor(), 7);
        new.take_slots(CoreLog::default().give_slots([b].into_iter()), 9);
        assert_eq!(new.number_of(b), 9);
    }

    #[test]
    fn a_late_part_and_an_open_transaction_get_a_later_number() {
        let (mut log, a, b) = log();
        log.raise(4);
        log.append_in(Changed::Slot(a), 0, |_| 1);
        log.seal_entry(4);
        assert_eq!(log.number_of(a), Shown::LATEST);
        log.begin_transaction();
        log.append_in(Changed::Slot(b), 0, |_| 1);
        log.seal(Some(6));
        assert_eq!(log.number_of(b), Shown::LATEST);
        log.end_transaction();
        log.seal(Some(8));
        assert_eq!((log.number_of(a), log.number_of(b)), (8, 8));
    }
}
