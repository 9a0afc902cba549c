//! Keys that somebody wants to hear of when they change: blocked clients and WATCH (rule R7).
//!
//! ```text
//!     a client waits for a key     --> its slot lists what is touched there --> `node` looks who waits for that very key
//!     a client has sent WATCH key  --> the key has a watcher                --> its mark is set at once
//! ```
//!
//! Watchers go with their slot from core to core. While nobody wants to hear of any key, this costs one comparison a
//! change.
//!
//! 1. A client that watches no longer drops its [`Mark`]. Nobody tells the keyspace: watchers without a client are looked
//!    for whenever there are twice as many watchers as after the last look, whenever their key changes or is watched, and
//!    in some slots at each tick.
//! 2. A watcher whose mark is set has done its work, and is removed in the same way.

use slot::{Slot, SlotSet};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

/// A key that was made, changed or removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Touched {
    /// The database of the key.
    pub db: u16,
    /// The slot of the key.
    pub slot: Slot,
    /// The key itself.
    pub key: Vec<u8>,
}

/// Tells a client whether one of the keys that it watches has changed.
#[derive(Clone, Debug, Default)]
pub struct Mark(Arc<AtomicBool>);

impl Mark {
    /// Whether a watched key has changed. A core that has the key's slot knows of all changes that happened before.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Notes that a watched key has changed, or may have.
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A client that watches a key.
#[derive(Clone, Debug)]
pub(crate) struct Watcher {
    db: u16,
    /// The key had expired when it was watched, but is still stored. Its removal changes nothing.
    is_stale: bool,
    mark: Weak<AtomicBool>,
    /// Set while changes of the key may be undone.
    deferred: Option<Deferred>,
}

impl Watcher {
    fn set_mark(&self) {
        self.mark.upgrade().map(Mark).iter().for_each(Mark::set);
    }

    fn is_of(&self, db: u16, mark: &Mark) -> bool {
        self.db == db && self.mark.as_ptr() == Arc::as_ptr(&mark.0)
    }

    /// Whether a client still has to hear of a change (rules 1 and 2).
    fn is_needed(&self) -> bool {
        self.mark.upgrade().is_some_and(|mark| !Mark(mark).is_set())
    }
}

/// The watchers of one slot.
#[derive(Debug, Default)]
struct Watchers {
    by_key: HashMap<Box<[u8]>, Vec<Watcher>>,
    count: usize,
}

impl Watchers {
    /// Forgets the watchers that are not needed.
    fn forget_old(&mut self) {
        self.by_key.retain(|_, watchers| {
            watchers.retain(Watcher::is_needed);
            !watchers.is_empty()
        });
        self.by_key.shrink_to(2 * self.by_key.len());
        self.count = self.by_key.values().map(Vec::len).sum();
    }

    fn append(&mut self, other: Watchers) {
        if self.count == 0 {
            *self = other;
            return;
        }
        self.count += other.count;
        other.by_key.into_iter().for_each(|(key, more)| self.by_key.entry(key).or_default().extend(more));
    }
}

/// What a watcher keeps while changes of its key may be undone.
#[derive(Clone, Copy, Debug)]
struct Deferred {
    /// Whether the watcher was stale before.
    was_stale: bool,
    /// Whether its mark has to be set if the changes last.
    has_changed: bool,
}

/// Watchers are counted with this many more before the first look for those without a client.
const FEW: usize = 64;
/// So many watchers are looked at in a tick, on average.
const TIDIED: usize = 4096;

/// The slots of a core whose changes somebody wants to hear of.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// Slots that are waited for, and slots that have watchers.
    slots: SlotSet,
    /// How many slots that are.
    count: usize,
    waited: SlotSet,
    touched: Vec<Touched>,
    watchers: HashMap<Slot, Watchers>,
    /// How many watchers there are, and with how many of them the next look for old ones is due.
    watching: usize,
    look_at: usize,
    /// The index of the slot at which [`Watch::tidy`] goes on, and how many watchers it may look at.
    tidied: (usize, usize),
    /// The keys that have watchers whose marks are deferred.
    deferred: Vec<(Slot, Box<[u8]>)>,
}

/// What [`Watch::leave`] returns: the interest in one slot.
#[derive(Debug, Default)]
pub(crate) struct Interest {
    is_waited: bool,
    touched: Vec<Touched>,
    watchers: Option<Watchers>,
}

impl Interest {
    pub fn is_none(&self) -> bool {
        !self.is_waited && self.touched.is_empty() && self.watchers.is_none()
    }
}

impl Watch {
    #[inline]
    pub fn is_on(&self, slot: Slot) -> bool {
        self.count > 0 && self.slots.contains(slot)
    }

    /// A client waits for a key of this slot, or none does any more.
    pub fn set(&mut self, slot: Slot, on: bool) {
        if on {
            self.waited.insert(slot);
        } else {
            self.waited.remove(slot);
        }
        self.note_slot(slot);
    }

    fn note_slot(&mut self, slot: Slot) {
        let on = self.waited.contains(slot) || self.watchers.contains_key(&slot);
        let changed = if on { self.slots.insert(slot) } else { self.slots.remove(slot) };
        match (changed, on) {
            (true, true) => self.count += 1,
            (true, false) => self.count -= 1,
            (false, _) => {}
        }
    }

    /// A key of a slot that [`Watch::is_on`] was made, changed or removed.
    #[cold]
    pub fn note(&mut self, db: u16, slot: Slot, key: &[u8], is_removed: bool) {
        if let Some(watchers) = self.of_key(slot, key) {
            for watcher in watchers.iter_mut().filter(|watcher| watcher.db == db) {
                match (std::mem::take(&mut watcher.is_stale) && is_removed, &mut watcher.deferred) {
                    (true, _) => {}
                    (false, Some(deferred)) => deferred.has_changed = true,
                    (false, None) => watcher.set_mark(),
                }
            }
            self.forget_old_of(slot, key);
        }
        self.note_for_waiters(db, slot, key);
    }

    fn of_key(&mut self, slot: Slot, key: &[u8]) -> Option<&mut Vec<Watcher>> {
        self.watchers.get_mut(&slot)?.by_key.get_mut(key)
    }

    /// Lists a key as touched if a client waits for a key of its slot. Its watchers are not told.
    pub fn note_for_waiters(&mut self, db: u16, slot: Slot, key: &[u8]) {
        let same = |touched: &Touched| touched.db == db && touched.key == key;
        if self.waited.contains(slot) && !self.touched.last().is_some_and(same) {
            self.touched.push(Touched { db, slot, key: key.to_vec() });
        }
    }

    /// Sets no mark for changes of this key before [`Watch::settle`]. The slot has to stay here until then.
    pub fn defer(&mut self, db: u16, slot: Slot, key: &[u8]) {
        let Some(watchers) = self.of_key(slot, key) else { return };
        for watcher in watchers.iter_mut().filter(|watcher| watcher.db == db) {
            watcher.deferred.get_or_insert(Deferred { was_stale: watcher.is_stale, has_changed: false });
        }
        self.deferred.push((slot, key.into()));
    }

    /// Sets the deferred marks, unless the changes `are_undone`.
    pub fn settle(&mut self, are_undone: bool) {
        while let Some((slot, key)) = self.deferred.pop() {
            for watcher in self.of_key(slot, &key).into_iter().flatten() {
                match watcher.deferred.take() {
                    Some(Deferred { was_stale, .. }) if are_undone => watcher.is_stale = was_stale,
                    Some(Deferred { has_changed: true, .. }) => watcher.set_mark(),
                    _ => {}
                }
            }
        }
    }

    /// Adds a watcher of a key, and returns whether it is a new one. `is_stale`: the key is stored, but has expired.
    pub fn add(&mut self, db: u16, slot: Slot, key: &[u8], is_stale: bool, mark: &Mark) -> bool {
        if self.watching >= self.look_at {
            self.forget_old();
        }
        self.forget_old_of(slot, key);
        let of_slot = self.watchers.entry(slot).or_default();
        let watchers = of_slot.by_key.entry(key.into()).or_default();
        if watchers.iter().any(|watcher| watcher.is_of(db, mark)) {
            return false;
        }
        watchers.push(Watcher { db, is_stale, mark: Arc::downgrade(&mark.0), deferred: None });
        of_slot.count += 1;
        self.watching += 1;
        self.note_slot(slot);
        true
    }

    /// Whether a client's key had expired already when the client began to watch it.
    pub fn is_stale(&self, db: u16, slot: Slot, key: &[u8], mark: &Mark) -> bool {
        let watchers = self.watchers.get(&slot).and_then(|of_slot| of_slot.by_key.get(key));
        watchers.into_iter().flatten().any(|watcher| watcher.is_of(db, mark) && watcher.is_stale)
    }

    /// Forgets the watchers that are not needed.
    fn forget_old(&mut self) {
        for of_slot in self.watchers.values_mut() {
            of_slot.forget_old();
        }
        let empty: Vec<Slot> =
            self.watchers.extract_if(|_, of_slot| of_slot.count == 0).map(|(slot, _)| slot).collect();
        empty.into_iter().for_each(|slot| self.note_slot(slot));
        self.watching = self.watchers.values().map(|of_slot| of_slot.count).sum();
        self.look_at = FEW.max(2 * self.watching);
    }

    /// Does the same for the next slots. A slot with many watchers waits until as many ticks have paid for it.
    pub fn tidy(&mut self) {
        if self.watchers.is_empty() {
            return;
        }
        let (from, mut credit) = (self.tidied.0, self.tidied.1 + TIDIED);
        let next: Vec<Slot> = self.slots.iter().skip_while(|slot| slot.index() < from).collect();
        for slot in next {
            let Some(of_slot) = self.watchers.get_mut(&slot) else { continue };
            let before = of_slot.count;
            if before > credit {
                self.tidied = (slot.index(), credit);
                return;
            }
            of_slot.forget_old();
            (credit, self.watching) = (credit - before, self.watching - before + of_slot.count);
            if of_slot.count == 0 {
                self.watchers.remove(&slot);
                self.note_slot(slot);
            }
        }
        (self.tidied, self.look_at) = ((0, 0), self.look_at.min(FEW.max(2 * self.watching)));
    }

    /// Does the same for one key.
    fn forget_old_of(&mut self, slot: Slot, key: &[u8]) {
        let Some(of_slot) = self.watchers.get_mut(&slot) else { return };
        let Some(watchers) = of_slot.by_key.get_mut(key) else { return };
        let gone = watchers.extract_if(.., |watcher| !watcher.is_needed()).count();
        if watchers.is_empty() {
            of_slot.by_key.remove(key);
        }
        of_slot.count -= gone;
        self.watching -= gone;
        if of_slot.count == 0 {
            self.watchers.remove(&slot);
            self.note_slot(slot);
        }
    }

    /// All keys of a slot are gone, and nobody here will hear of them again.
    pub fn lose(&mut self, slot: Slot) {
        let of_slot = self.watchers.get(&slot).into_iter().flat_map(|of_slot| of_slot.by_key.values());
        of_slot.flatten().for_each(Watcher::set_mark);
    }

    /// A database gets other contents. `before` and `after` tell of a key whether it is stored there, and whether it has
    /// expired; none if it is not stored.
    pub fn replace(
        &mut self,
        db: u16,
        before: impl Fn(Slot, &[u8]) -> Option<bool>,
        after: impl Fn(Slot, &[u8]) -> Option<bool>,
    ) {
        for (slot, of_slot) in &mut self.watchers {
            for (key, watchers) in &mut of_slot.by_key {
                for watcher in watchers.iter_mut().filter(|watcher| watcher.db == db) {
                    let was_there = before(*slot, key).is_some() && !watcher.is_stale;
                    let new = after(*slot, key);
                    watcher.is_stale = new == Some(true);
                    if was_there || new == Some(false) {
                        watcher.set_mark();
                    }
                }
            }
        }
    }

    /// Returns how many keys have a watcher that is needed.
    pub fn count_keys(&self) -> usize {
        let databases = |watchers: &Vec<Watcher>| {
            let needed = watchers.iter().filter(|watcher| watcher.is_needed());
            needed.map(|watcher| watcher.db).collect::<std::collections::BTreeSet<_>>().len()
        };
        self.watchers.values().flat_map(|of_slot| of_slot.by_key.values()).map(databases).sum()
    }

    /// Whether anybody watches a key.
    pub fn has_watchers(&self) -> bool {
        !self.watchers.is_empty()
    }

    #[inline]
    pub fn has_touched(&self) -> bool {
        !self.touched.is_empty()
    }

    pub fn take(&mut self, of: impl Fn(Slot) -> bool) -> Vec<Touched> {
        self.touched.extract_if(.., |touched| of(touched.slot)).collect()
    }

    /// Forgets a slot that goes to another core, which is told who is interested in it.
    pub fn leave(&mut self, slot: Slot) -> Interest {
        if !self.is_on(slot) && self.touched.is_empty() {
            return Interest::default();
        }
        debug_assert!(self.deferred.iter().all(|(of, _)| *of != slot), "a script keeps its slots");
        let interest = Interest {
            is_waited: self.waited.remove(slot),
            touched: self.touched.extract_if(.., |touched| touched.slot == slot).collect(),
            watchers: self.watchers.remove(&slot),
        };
        self.watching -= interest.watchers.as_ref().map_or(0, |watchers| watchers.count);
        self.note_slot(slot);
        interest
    }

    /// Takes over what [`Watch::leave`] returned, for a slot that arrives.
    pub fn join(&mut self, slot: Slot, mut interest: Interest) {
        if interest.is_none() {
            return;
        }
        if interest.is_waited {
            self.waited.insert(slot);
        }
        self.touched.append(&mut interest.touched);
        if let Some(watchers) = interest.watchers {
            self.watching += watchers.count;
            self.watchers.entry(slot).or_default().append(watchers);
        }
        self.note_slot(slot);
    }

    /// Does what [`Watch::leave`] does, for many slots at once. `slots` is not called if nobody is interested in any key.
    pub fn split_off(&mut self, slots: impl FnOnce() -> SlotSet) -> Option<Box<Watch>> {
        if self.count == 0 && self.touched.is_empty() {
            return None;
        }
        let (slots, mut part) = (slots(), Box::<Watch>::default());
        debug_assert!(self.deferred.iter().all(|(of, _)| !slots.contains(*of)), "a script keeps its slots");
        for (here, there) in [(&mut self.slots, &mut part.slots), (&mut self.waited, &mut part.waited)] {
            there.clone_from(here);
            there.intersect_with(&slots);
            here.difference_with(&slots);
        }
        self.count = self.slots.len();
        part.touched = self.take(|slot| slots.contains(slot));
        part.watchers = self.watchers.extract_if(|slot, _| slots.contains(*slot)).collect();
        part.watching = part.watchers.values().map(|of_slot| of_slot.count).sum();
        self.watching -= part.watching;
        Some(part)
    }

    /// Takes over what [`Watch::split_off`] returned.
    pub fn merge(&mut self, part: Option<Box<Watch>>) {
        let Some(mut part) = part else { return };
        self.slots.union_with(&part.slots);
        self.waited.union_with(&part.waited);
        self.count = self.slots.len();
        self.touched.append(&mut part.touched);
        self.watching += part.watching;
        part.watchers
            .drain()
            .for_each(|(slot, watchers)| self.watchers.entry(slot).or_default().append(watchers));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: Slot = Slot::MIN;

    #[test]
    #[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
    fn the_watchers_of_clients_that_have_watched_several_keys_are_forgotten() {
        let mut watch = Watch::default();
        for client in 0..10_000 {
            let mark = Mark::default();
            for key in ["a", "b"] {
                assert!(watch.add(0, SLOT, format!("{key}{client}").as_bytes(), false, &mark));
            }
        }
        assert!(watch.watching <= FEW, "{}", watch.watching);
    }

    #[test]
    fn the_watchers_of_a_slot_that_returns_join_those_that_are_there() {
        let (mut watch, marks) = (Watch::default(), [(); 2].map(|()| Mark::default()));
        watch.add(0, SLOT, b"k", false, &marks[0]);
        let interest = watch.leave(SLOT);
        watch.add(0, SLOT, b"k", false, &marks[1]);
        watch.join(SLOT, interest);
        assert_eq!(watch.watching, 2);
        watch.note(0, SLOT, b"k", false);
        assert!(marks.iter().all(Mark::is_set));
    }

    #[test]
    #[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
    fn the_watchers_of_a_client_that_has_left_are_forgotten_in_ticks() {
        let (mut watch, stays, leaves) = (Watch::default(), Mark::default(), Mark::default());
        watch.add(0, Slot::MAX, b"k", false, &stays);
        (0..10_000).for_each(|key| _ = watch.add(0, SLOT, key.to_string().as_bytes(), false, &leaves));
        drop(leaves);
        let left = [(); 3].map(|()| {
            watch.tidy();
            watch.watching
        });
        assert_eq!((left, watch.is_on(SLOT), watch.is_on(Slot::MAX)), ([10_001, 10_001, 1], false, true));
    }

    #[test]
    fn a_key_has_one_watcher_for_each_client_and_database_until_it_changes() {
        let (mut watch, marks) = (Watch::default(), [(); 2].map(|()| Mark::default()));
        let added =
            [(0, 0), (0, 0), (1, 0), (1, 1)].map(|(db, at)| watch.add(db, SLOT, b"k", false, &marks[at]));
        assert_eq!(added, [true, false, true, true]);
        watch.note(0, SLOT, b"k", false);
        assert_eq!((marks.each_ref().map(Mark::is_set), watch.watching), ([true, false], 1));
        watch.note(1, SLOT, b"k", false);
        assert!(marks[1].is_set() && !watch.is_on(SLOT));
    }

    #[test]
    fn the_interest_in_slots_that_are_split_off_goes_with_them() {
        let (mut here, mut there, mark) = (Watch::default(), Watch::default(), Mark::default());
        here.add(0, Slot::MAX, b"watched", false, &mark);
        for slot in [Slot::MIN, Slot::MAX] {
            here.set(slot, true);
            here.note(0, slot, slot.to_string().as_bytes(), false);
        }
        there.merge(here.split_off(|| SlotSet::of_home(1, 2)));
        for (watch, own, other) in [(&mut here, Slot::MIN, Slot::MAX), (&mut there, Slot::MAX, Slot::MIN)] {
            assert!(watch.is_on(own) && !watch.is_on(other));
            assert_eq!(
                watch.take(|_| true),
                [Touched { db: 0, slot: own, key: own.to_string().into_bytes() }]
            );
        }
        there.note(0, Slot::MAX, b"watched", false);
        assert!(mark.is_set());
    }
}
