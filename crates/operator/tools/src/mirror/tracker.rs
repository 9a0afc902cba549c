//! Decides for each write of the source whether it is replayed, skipped, or answered by a dump of its keys. There is no I/O here.
//!
//! ```text
//!     slot    stale --a sweep begins--> swept --it ends at an offset--> current --a gap, a move, lost writes--> stale
//!               '--a snapshot is loaded---------------------------------^
//!     key     (as its slot) --a write in doubt--> due --DUMP between two offsets--> dumped --the stream passes--> (as its slot)
//! ```
//!
//! 1. A dump has all writes up to the offset before it, and none beyond the offset after it. A write between the two makes the key
//!    due again.
//! 2. A sweep reads keys at unknown moments, so each write up to the offset of its end makes its keys due.
//! 3. Offsets are those of the stream of the slot's primary. A slot that changes its stream becomes stale.
//! 4. Memory is bounded: what does not fit for a key is remembered for its whole slot.

#[cfg(test)]
mod simulation;

use super::key::Key;
use slot::{SLOT_COUNT, Slot, SlotSet};
use std::collections::{BTreeMap, BTreeSet};

/// What a key takes here besides the two copies of its name.
const KEY_OVERHEAD: usize = 200;

/// What is to be done with a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The target has the value that the source had just before the write.
    Replay,
    /// The target has the write, or gets it with the whole slot.
    Skip,
    /// The key has to be dumped.
    Dump,
}

/// The offsets of the source's stream before and after a dump.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Between {
    pub before: u64,
    pub after: u64,
}

#[derive(Clone, Copy)]
struct Tracked {
    /// The last dump, or `None` while the key is due.
    dumped: Option<Between>,
    /// The key is not dumped again before this time, so that a large key that changes often does not keep the source busy.
    rests_until_ms: u64,
    /// While the key is due, the target may lack its writes from this time on.
    due_since_ms: u64,
}

pub struct Tracker {
    stale: SlotSet,
    swept: SlotSet,
    /// For each current slot, the last offset whose writes may be in the target already.
    unsure_until: Vec<u64>,
    keys: BTreeMap<Slot, BTreeMap<Key, Tracked>>,
    /// The keys that are due, by the end of their rest.
    due: BTreeSet<(u64, Key)>,
    bytes: usize,
    most_bytes: usize,
    /// All writes before this unix time have been judged.
    judged_to_ms: u64,
}

impl Tracker {
    /// Returns a tracker whose slots are all stale.
    pub fn new(most_bytes: usize) -> Tracker {
        Tracker {
            stale: SlotSet::full(),
            swept: SlotSet::new(),
            unsure_until: vec![0; SLOT_COUNT],
            keys: BTreeMap::new(),
            due: BTreeSet::new(),
            bytes: 0,
            most_bytes,
            judged_to_ms: 0,
        }
    }

    pub fn stale(&self) -> &SlotSet {
        &self.stale
    }

    pub fn swept(&self) -> &SlotSet {
        &self.swept
    }

    pub fn due_keys(&self) -> usize {
        self.due.len()
    }

    pub fn has_due_keys(&self, slot: Slot) -> bool {
        self.keys.get(&slot).is_some_and(|keys| keys.values().any(|tracked| tracked.dumped.is_none()))
    }

    /// Returns the slots in which the target may lack a write that has been judged.
    pub fn unsettled(&self) -> SlotSet {
        let mut slots: SlotSet = self.keys.keys().copied().filter(|&slot| self.has_due_keys(slot)).collect();
        slots.union_with(&self.stale);
        slots.union_with(&self.swept);
        slots
    }

    /// Notes that all writes before a unix time have been judged. Returns up to when the target has them all, if that is known.
    pub fn handle_judged(&mut self, to_ms: u64) -> Option<u64> {
        self.judged_to_ms = to_ms;
        let due = self.keys.values().flat_map(BTreeMap::values).filter(|tracked| tracked.dumped.is_none());
        let synced_ms = due.map(|tracked| tracked.due_since_ms).fold(to_ms, u64::min);
        (synced_ms > 0 && self.stale.is_empty() && self.swept.is_empty()).then_some(synced_ms)
    }

    /// Returns what a write that ends at `offset` means for one of its keys.
    pub fn verdict(&self, slot: Slot, database: u64, name: &[u8], offset: u64) -> Verdict {
        if self.stale.contains(slot) {
            return Verdict::Skip;
        }
        let tracked = self.keys.get(&slot).and_then(|keys| keys.get(&Key::new(database, name)));
        match tracked.map(|tracked| tracked.dumped) {
            Some(Some(dump)) if offset <= dump.before => Verdict::Skip,
            Some(dump) if dump.is_none_or(|dump| offset <= dump.after) => Verdict::Dump,
            _ if self.swept.contains(slot) || offset <= self.unsure_until[slot.index()] => Verdict::Dump,
            _ => Verdict::Replay,
        }
    }

    /// Returns up to `most` keys whose dump is due. They stay due until [`Tracker::handle_dump`].
    pub fn poll_due(&self, now_ms: u64, most: usize) -> Vec<Key> {
        self.due
            .iter()
            .take_while(|(at_ms, _)| *at_ms <= now_ms)
            .take(most)
            .map(|(_, key)| key.clone())
            .collect()
    }

    /// Notes that the target may have another value of a key than the source.
    pub fn doubt_key(&mut self, key: Key) {
        let slot = key.slot();
        if !self.stale.contains(slot) {
            let old = self.remove(&key);
            let rests_until_ms = old.map_or(0, |old| old.rests_until_ms);
            let due_since_ms =
                old.filter(|old| old.dumped.is_none()).map_or(self.judged_to_ms, |old| old.due_since_ms);
            self.insert(key, Tracked { dumped: None, rests_until_ms, due_since_ms });
            if self.bytes > self.most_bytes {
                self.doubt_slot(slot);
            }
        }
    }

    /// Notes that any key of these slots may differ.
    pub fn doubt_slots(&mut self, slots: &SlotSet) {
        slots.iter().for_each(|slot| self.doubt_slot(slot));
    }

    pub fn doubt_slot(&mut self, slot: Slot) {
        self.stale.insert(slot);
        self.swept.remove(slot);
        self.unsure_until[slot.index()] = 0;
        for (key, tracked) in self.keys.remove(&slot).unwrap_or_default() {
            self.bytes -= cost(&key);
            self.due.remove(&(tracked.rests_until_ms, key));
        }
    }

    /// Notes that a due key was dumped, or with `None` that this has failed.
    pub fn handle_dump(&mut self, key: Key, dumped: Option<Between>, rests_until_ms: u64) {
        match (self.remove(&key), dumped) {
            (None, _) => {}
            (Some(_), Some(dump)) if self.bytes > self.most_bytes / 2 => {
                self.extend_unsure(key.slot(), dump.after)
            }
            (Some(old), _) => self.insert(
                key,
                Tracked { dumped, rests_until_ms: rests_until_ms.max(old.rests_until_ms), ..old },
            ),
        }
    }

    /// Lets the keys that are due be dumped at once.
    pub fn end_rests(&mut self) {
        for (_, key) in self.due.split_off(&(1, Key::new(0, b""))) {
            let old = self.remove(&key).expect("a key that is due is tracked");
            self.insert(key, Tracked { rests_until_ms: 0, ..old });
        }
    }

    /// Notes that these slots get the keys of a snapshot, before any write of the stream behind it.
    pub fn handle_snapshot(&mut self, slots: &SlotSet) {
        self.doubt_slots(slots);
        self.stale.difference_with(slots);
    }

    /// Notes that the stream of these slots begins again at a checkpoint. The target may have any of its writes up to `offset`.
    pub fn handle_checkpoint(&mut self, slots: &SlotSet, offset: u64) {
        self.handle_snapshot(slots);
        slots.iter().for_each(|slot| self.extend_unsure(slot, offset));
    }

    /// Notes that a sweep of these stale slots begins.
    pub fn begin_sweep(&mut self, slots: &SlotSet) {
        self.stale.difference_with(slots);
        self.swept.union_with(slots);
    }

    /// Notes that the sweep has ended when the stream of these slots was at `offset`.
    pub fn end_sweep(&mut self, slots: &SlotSet, offset: u64) {
        for slot in slots.iter() {
            if self.swept.remove(slot) {
                self.extend_unsure(slot, offset);
            }
        }
    }

    /// Notes that the stream of these slots goes on from `offset` at another primary, which may lack later writes of the old one.
    pub fn handle_failover(&mut self, slots: &SlotSet, offset: u64) {
        for slot in slots.iter() {
            if self.swept.contains(slot) || self.unsure_until[slot.index()] > offset {
                self.doubt_slot(slot);
            }
        }
        self.dumped_keys(slots, |dump, _| dump.after > offset)
            .into_iter()
            .for_each(|key| self.doubt_key(key));
    }

    /// Forgets the dumps that the stream of these slots has passed.
    pub fn handle_progress(&mut self, slots: &SlotSet, offset: u64, now_ms: u64) {
        for key in
            self.dumped_keys(slots, |dump, rests_until_ms| dump.after <= offset && rests_until_ms <= now_ms)
        {
            self.remove(&key);
        }
    }

    fn dumped_keys(&self, slots: &SlotSet, is_wanted: impl Fn(Between, u64) -> bool) -> Vec<Key> {
        let keys = self.keys.iter().filter(|(slot, _)| slots.contains(**slot)).flat_map(|(_, keys)| keys);
        let wanted =
            keys.filter(|(_, one)| one.dumped.is_some_and(|dump| is_wanted(dump, one.rests_until_ms)));
        wanted.map(|(key, _)| key.clone()).collect()
    }

    fn extend_unsure(&mut self, slot: Slot, offset: u64) {
        let until = &mut self.unsure_until[slot.index()];
        *until = offset.max(*until);
    }

    fn insert(&mut self, key: Key, tracked: Tracked) {
        self.bytes += cost(&key);
        if tracked.dumped.is_none() {
            self.due.insert((tracked.rests_until_ms, key.clone()));
        }
        self.keys.entry(key.slot()).or_default().insert(key, tracked);
    }

    fn remove(&mut self, key: &Key) -> Option<Tracked> {
        let slot = key.slot();
        let keys = self.keys.get_mut(&slot)?;
        let (key, tracked) = keys.remove_entry(key)?;
        if keys.is_empty() {
            self.keys.remove(&slot);
        }
        self.bytes -= cost(&key);
        self.due.remove(&(tracked.rests_until_ms, key));
        Some(tracked)
    }
}

fn cost(key: &Key) -> usize {
    2 * key.name.len() + KEY_OVERHEAD
}
