//! The log of one core: the changes that its commands made, sealed under the numbers of the node's order (rule R1).
//!
//! ```text
//!     command, command | entry 812: commands | command | end of the turn: a number is drawn | replies leave
//!                      '-- 812, with the other cores     '-- 815, alone
//! ```
//!
//! 1. Every number is sealed by the core that has drawn it. If that is the owner of an entry, it joins the parts of all cores that take
//!    part. So no number is missing, and the merge only ever waits for the next one.
//! 2. A core seals in the order of its numbers. Changes that it made before an entry go with its part of that entry.
//! 3. A part that comes too late is empty, and its changes go under the core's next number. This happens when the entry
//!    waited for a tour, or for a slot that another core had borrowed and changed under a higher number. Both batches say so,
//!    because a journal must have all parts of a change or none.
//! 4. While the log is not read, numbers are drawn and no bytes are kept.
//! 5. The bytes that wait to be taken are counted. Above a limit, the core holds writes back.

use crate::log::{Sealed, Unit};
use crate::sync::{Changed, Shown, SlotNumbers};
use resp::{format_integer, write_command};
use slot::Slot;
use std::collections::VecDeque;

/// The most bytes of memory that are kept for the next transaction.
const KEPT_FOR_TRANSACTIONS: usize = 1 << 20;

/// A batch begins with room for half as much again as the last ones had, up to this many bytes and units.
const EXPECTED_BYTES: usize = 768 << 10;
const EXPECTED_UNITS: usize = 1024;

/// The log of one core.
#[derive(Debug, Default)]
pub struct CoreLog {
    /// Whether the log is read.
    pub wanted: bool,
    changed: bool,
    units: Vec<Unit>,
    bytes: Vec<u8>,
    /// How many units and bytes the next batch has room for.
    expected: (usize, usize),
    published: VecDeque<Sealed>,
    published_bytes: usize,
    last: u64,
    /// How many late parts of entries are among the changes without a number.
    owed: u32,
    /// How many parts have become late since the last number.
    late: u32,
    /// Changes from now on need a higher number than this, because another core has changed keys of this core's slots
    /// under it.
    floor: u64,
    /// The highest of these numbers for which it is unknown which slots have changed.
    of_any_slot: u64,
    /// Whether a transaction runs, and what it has changed so far.
    in_transaction: bool,
    /// Whether replicas do not get what changes.
    is_muted: bool,
    transaction: Option<Unit>,
    transaction_bytes: Vec<u8>,
    /// The pairs of databases that the transaction has exchanged, in their order.
    exchanges: Vec<(u16, u16)>,
    /// The place among an entry's commands of the command that runs now; 0 if it belongs to no entry.
    tag: u32,
    /// The number of each slot's last change, while replies depend on it.
    slots: Option<SlotNumbers>,
}

impl CoreLog {
    /// Notes that a command has changed something in `db`. If the log is read, `write_commands` is called: it writes
    /// complete commands and returns how many.
    pub fn append(&mut self, db: u16, write_commands: impl FnOnce(&mut Vec<u8>) -> u32) {
        self.append_in(Changed::AnySlot, db, write_commands);
    }

    /// Does the same as [`CoreLog::append`], for a command that has `changed` only these keys.
    pub fn append_in(&mut self, changed: Changed, db: u16, write_commands: impl FnOnce(&mut Vec<u8>) -> u32) {
        if self.is_muted {
            return;
        }
        if let Some(slots) = &mut self.slots {
            slots.handle_change(changed);
        }
        if self.in_transaction {
            let unit = self.transaction.get_or_insert(Unit { db, last_db: db, ..Unit::default() });
            if self.wanted {
                if unit.last_db != db {
                    write_command(&mut self.transaction_bytes, [&b"SELECT"[..], &format_integer(db.into())]);
                    (unit.commands, unit.last_db) = (unit.commands + 1, db);
                }
                unit.commands += write_commands(&mut self.transaction_bytes);
            }
            return;
        }
        self.changed = true;
        if !self.wanted {
            return;
        }
        if self.units.is_empty() {
            self.units.reserve(self.expected.0);
            self.bytes.reserve(self.expected.1);
        }
        let before = self.bytes.len();
        let commands = write_commands(&mut self.bytes);
        let len = self.bytes.len() - before;
        self.units.push(Unit { db, last_db: db, commands, len, cut: None, tag: self.tag });
    }

    /// Notes that two databases were exchanged, for [`CoreLog::append_ahead`].
    pub fn handle_exchange(&mut self, a: u16, b: u16) {
        if self.in_transaction {
            self.exchanges.push((a, b));
        }
    }

    /// Logs a command in front of the transaction that runs, if one does. The command stays when that is undone, or muted.
    /// `db` is the number that its database has now. The log gets the one that it had before the transaction.
    pub fn append_ahead(&mut self, db: u16, command: &[u8]) {
        let db = self.exchanges.iter().rfold(db, |db, &(a, b)| match db {
            db if db == a => b,
            db if db == b => a,
            db => db,
        });
        let before = (std::mem::take(&mut self.in_transaction), std::mem::take(&mut self.is_muted));
        self.append(db, |bytes| {
            bytes.extend_from_slice(command);
            1
        });
        (self.in_transaction, self.is_muted) = before;
    }

    /// Begins or ends to keep the number of each slot's last change. Earlier changes count for all slots.
    pub fn keep_slot_numbers(&mut self, keeps: bool) {
        let earlier = if self.changed { Shown::LATEST } else { self.last.max(self.floor) };
        self.slots = keeps.then(|| self.slots.take().unwrap_or_else(|| SlotNumbers::after(earlier)));
    }

    /// Returns whether the number of each slot's last change is kept.
    #[inline]
    pub fn keeps_slot_numbers(&self) -> bool {
        self.slots.is_some()
    }

    /// Returns what a change of this key concerns. Its slot is computed only if that matters.
    #[inline]
    pub fn change_of(&self, key: &[u8]) -> Changed {
        self.slots.as_ref().map_or(Changed::AnySlot, |_| Changed::Slot(slot::slot_of(key)))
    }

    /// Returns a number that is not below that of the last change of a slot that is here, whichever core has made it.
    #[inline]
    pub fn number_of(&self, slot: Slot) -> u64 {
        self.slots.as_ref().map_or(Shown::LATEST, |slots| slots.of(slot).max(self.of_any_slot))
    }

    /// What is appended from here on takes effect as a whole, and gets its number after [`CoreLog::end_transaction`].
    pub fn begin_transaction(&mut self) {
        self.in_transaction = true;
    }

    /// Forgets what the transaction has changed since [`CoreLog::begin_transaction`]: it was undone.
    pub fn drop_transaction(&mut self) {
        self.in_transaction = false;
        self.exchanges.clear();
        self.transaction = None;
        self.clear_transaction();
    }

    /// Returns whether a transaction runs. Its changes get a number only when it has ended.
    pub fn has_transaction(&self) -> bool {
        self.in_transaction
    }

    /// Returns how many bytes the changes of the transaction that runs have so far.
    pub fn transaction_len(&self) -> usize {
        self.transaction_bytes.len()
    }

    fn clear_transaction(&mut self) {
        self.transaction_bytes.clear();
        self.transaction_bytes.shrink_to(KEPT_FOR_TRANSACTIONS);
    }

    /// Leaves changes out of the log from here on, or no longer (`redis.set_repl`). Returns whether it did before.
    pub fn set_muted(&mut self, is_muted: bool) -> bool {
        std::mem::replace(&mut self.is_muted, is_muted)
    }

    /// See [`CoreLog::begin_transaction`].
    pub fn end_transaction(&mut self) {
        self.in_transaction = false;
        self.exchanges.clear();
        let Some(unit) = self.transaction.take() else { return };
        self.changed = true;
        if self.wanted {
            let len = self.transaction_bytes.len();
            self.units.push(Unit { len, tag: self.tag, ..unit });
            self.bytes.append(&mut self.transaction_bytes);
        }
        self.clear_transaction();
    }

    /// Adds a cut. It gets a number of its own, or that of the turn.
    pub fn append_cut(&mut self, id: u64) {
        self.changed = true;
        self.units.push(Unit { cut: Some(id), ..Unit::default() });
    }

    /// Sets the tag of the changes that follow: that of an entry's command, or 0.
    pub fn set_tag(&mut self, tag: u32) {
        self.tag = tag;
    }

    /// Makes the latest changes with tags ordinary ones of this core, because it seals no part of their entry. With their tags, they
    /// would count as effects of the next entry, and stand behind later changes.
    pub fn drop_tags(&mut self) {
        self.units.iter_mut().rev().take_while(|unit| unit.tag != 0).for_each(|unit| unit.tag = 0);
    }

    /// Returns the highest number under which another core has changed keys that are here.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// Gives all later changes of this core higher numbers than this one.
    pub fn raise(&mut self, number: u64) {
        self.floor = self.floor.max(number);
        self.of_any_slot = self.of_any_slot.max(number);
    }

    /// Returns the number of the last change of each of these slots, which leave for another core, if such numbers are kept.
    pub fn give_slots(&self, slots: impl Iterator<Item = Slot>) -> Option<Vec<(Slot, u64)>> {
        self.keeps_slot_numbers().then(|| slots.map(|slot| (slot, self.number_of(slot))).collect())
    }

    /// Does the same as [`CoreLog::raise`] for the result of another core's [`CoreLog::give_slots`]. That core has sealed its changes
    /// up to `highest`. Reads of quiet slots go on without waiting for these.
    pub fn take_slots(&mut self, given: Option<Vec<(Slot, u64)>>, highest: u64) {
        let Some((slots, given)) = self.slots.as_mut().zip(given) else { return self.raise(highest) };
        given.into_iter().for_each(|(slot, number)| slots.raise(slot, number.min(highest)));
        self.floor = self.floor.max(highest);
    }

    /// Notes that commands of an entry, or parts of them, have to wait here. To be called before the part of the entry is
    /// sealed.
    pub fn delay(&mut self, parts: u32) {
        if self.wanted && !canary::is_planted(canary::Bug::LogPassesLateCommands) {
            self.late += parts;
        }
    }

    /// Notes that one of these parts is done, whether it has changed something or not.
    pub fn complete(&mut self) {
        if self.wanted {
            (self.owed, self.changed) = (self.owed + 1, true);
        }
    }

    /// Seals this core's part of an entry with commands into `part`, which is empty. If the commands come too late, the log waits for
    /// them even if they have only read: they may have seen a change with a higher number.
    ///
    /// Returns a number that is not below that of any change on this core so far, or [`Shown::LATEST`] if one has no number yet.
    pub fn seal_part(&mut self, number: u64, part: &mut Sealed) -> u64 {
        self.changed |= self.wanted;
        self.seal_in_order(number, part);
        if self.changed || self.in_transaction { Shown::LATEST } else { self.last.max(self.floor) }
    }

    /// Seals the number of one of this core's entries to which no other core adds a part.
    pub fn seal_entry(&mut self, number: u64) {
        let mut sealed = Sealed::default();
        self.seal_in_order(number, &mut sealed);
        self.publish(sealed);
    }

    /// Joins the parts of one of this core's entries.
    pub fn seal_joined<'a>(&mut self, number: u64, parts: impl Iterator<Item = &'a Sealed> + Clone) {
        if self.wanted {
            self.publish(Sealed::join(number, parts));
        }
    }

    /// Moves the changes without a number into an empty batch, unless it is too late for this number (rule 3).
    fn seal_in_order(&mut self, number: u64, into: &mut Sealed) {
        if number > self.floor.max(self.last) {
            return self.seal_into(number, into);
        }
        self.units.iter_mut().for_each(|unit| unit.tag = 0);
        let is_late = u32::from(self.changed && self.wanted);
        self.owed += is_late;
        (into.number, into.late) = (number, std::mem::take(&mut self.late) + is_late);
    }

    /// Gives the changes this number. The log goes on in the memory of the empty batch that gets them.
    fn seal_into(&mut self, number: u64, into: &mut Sealed) {
        self.give_number(number);
        if !self.units.is_empty() {
            let follow = |expected: usize, last: usize| (expected + last * 3 / 2) / 2 + 1;
            let (units, bytes) =
                (follow(self.expected.0, self.units.len()), follow(self.expected.1, self.bytes.len()));
            self.expected = (units.min(EXPECTED_UNITS), bytes.min(EXPECTED_BYTES));
            std::mem::swap(&mut self.units, &mut into.units);
            std::mem::swap(&mut self.bytes, &mut into.bytes);
        }
        (into.number, into.late, into.completes) =
            (number, std::mem::take(&mut self.late), std::mem::take(&mut self.owed));
    }

    /// Returns whether there are changes without a number.
    pub fn is_open(&self) -> bool {
        self.changed
    }

    /// Returns how many bytes the changes without a number have.
    #[inline]
    pub fn open_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Ends a turn. If a number was drawn for it, seals the changes under that number. Returns the core's last number.
    pub fn seal(&mut self, number: Option<u64>) -> u64 {
        if let Some(number) = number {
            // The changes may have gone with a part of an entry meanwhile. The number is sealed even then.
            let mut sealed = Sealed::default();
            self.seal_into(number, &mut sealed);
            self.publish(sealed);
        }
        assert!(!self.changed, "what was changed has a number");
        self.last
    }

    fn give_number(&mut self, number: u64) {
        (self.changed, self.last) = (false, number);
        // The changes of a transaction that goes on get a later number.
        if let Some(slots) = self.slots.as_mut().filter(|_| !self.in_transaction) {
            slots.handle_seal(number);
        }
    }

    fn publish(&mut self, sealed: Sealed) {
        if self.wanted {
            self.published_bytes += sealed.bytes.len();
            self.published.push_back(sealed);
        }
    }

    /// Takes the oldest batch that the merge has not got yet.
    pub fn poll_sealed(&mut self) -> Option<Sealed> {
        let sealed = self.published.pop_front()?;
        self.published_bytes -= sealed.bytes.len();
        Some(sealed)
    }

    /// Puts back a batch that could not be handed over.
    pub fn unpoll_sealed(&mut self, sealed: Sealed) {
        self.published_bytes += sealed.bytes.len();
        self.published.push_front(sealed);
    }

    /// Returns how many sealed bytes wait to be taken.
    pub fn kept(&self) -> usize {
        self.published_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_that_waits_is_missing_until_it_is_done() {
        let mut log = CoreLog { wanted: true, ..CoreLog::default() };
        log.delay(2);
        let mut part = Sealed::default();
        log.seal_part(5, &mut part);
        log.seal_joined(5, [&part].into_iter());
        log.complete();
        assert!(log.is_open(), "the next number tells of it");
        log.seal(Some(7));
        log.complete();
        log.seal(Some(8));
        let counts = |sealed: Sealed| (sealed.number, sealed.late, sealed.completes);
        let sealed: Vec<_> = std::iter::from_fn(|| log.poll_sealed()).map(counts).collect();
        assert_eq!(sealed, [(5, 2, 0), (7, 0, 1), (8, 0, 1)]);
    }

    #[test]
    fn a_part_tells_the_number_of_its_changes_only_if_they_have_one() {
        let mut log = CoreLog { wanted: true, ..CoreLog::default() };
        let mut seal = |floor, number| {
            log.raise(floor);
            log.append(0, |_| 1);
            log.seal_part(number, &mut Sealed::default())
        };
        assert_eq!([seal(0, 5), seal(7, 6), seal(7, 8)], [5, Shown::LATEST, 8]);
        log.begin_transaction();
        assert_eq!(log.seal_part(9, &mut Sealed::default()), Shown::LATEST);
    }
}
