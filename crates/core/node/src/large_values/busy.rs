//! Busy keys: those whose value is being read in steps, or is on its way to another node (rule R13).
//!
//! ```text
//!     hold(key) --> reads pass, writes wait in the key's queue --release--> the queue goes on, in order
//! ```
//!
//! Where a write waits that stands in the node's order, reads wait, too: others may have seen what came after it. Where
//! anybody waits, so do commands that may hold the key themselves: otherwise clients that read it again and again would keep
//! writers waiting for ever.
//!
//! 1. A key may be held several times; its writers wait for the last release.
//! 2. A hold is on a name, not on a value: the key may expire or be flushed meanwhile, and writers still wait.
//! 3. A command that waits here holds no lock (`loans/lend.rs` sees to it), so that holders never wait for waiters.
//!
//! Nearly always no key is busy, and then this costs one comparison a write.
//! Not here: reading (`large_values/jobs.rs`). Pure: no time, no messages.

use crate::waits::locks::Waiter;
use commands::Command;
use engine::{BusyKey, Hold};
use resp::Args;
use slot::SlotSet;
use std::collections::{HashMap, HashSet, VecDeque};

#[derive(Debug, Default)]
struct Held {
    holds: usize,
    waiting: VecDeque<Waiter>,
    /// The MIGRATE that has the key, if one has.
    migration: Option<u64>,
}

/// The busy keys of one core.
#[derive(Debug, Default)]
pub struct Busy {
    keys: HashMap<Vec<u8>, Vec<(u16, Held)>>,
    holds: HashMap<u64, (u16, Vec<u8>)>,
    last: u64,
    /// The migrations for whose end a command of the node's order waits. What comes behind that command must not find
    /// their other keys either.
    awaited: HashSet<u64>,
    /// Until this time, unix milliseconds, no command may begin to hold a key, because a transaction or a script waits until no
    /// key of the core is busy.
    wanted_until_ms: u64,
    /// The same time, but it stays when this core has given its keys: another core may have called the transaction off.
    in_demand_until_ms: u64,
}

/// How long a core keeps its keys free for a transaction that was called off. Until then it has been tried again.
const WANTED_MS: u64 = 1_000;

impl Busy {
    /// Whether no key is busy.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether every command may run at once, also one that would hold a key.
    #[inline]
    pub fn is_calm(&self) -> bool {
        self.is_empty() && !self.are_none_wanted()
    }

    /// Lets no command begin to hold a key for a while.
    pub fn want_none(&mut self, now_ms: u64) {
        self.wanted_until_ms = now_ms + WANTED_MS;
        self.in_demand_until_ms = self.wanted_until_ms;
    }

    /// Whether a busy key has lately called off a transaction or a script.
    pub fn is_in_demand(&self, now_ms: u64) -> bool {
        now_ms < self.in_demand_until_ms
    }

    /// Whether commands that may hold a key wait.
    pub fn are_none_wanted(&self) -> bool {
        self.wanted_until_ms != 0
    }

    /// Lets commands hold keys again, if whoever wanted them free has had them by this time, or is gone. Returns whether some may
    /// have waited for that.
    pub fn end_want(&mut self, now_ms: u64) -> bool {
        let is_over = self.are_none_wanted() && now_ms >= self.wanted_until_ms;
        if is_over {
            self.wanted_until_ms = 0;
        }
        is_over
    }

    /// Whether writes of this key wait.
    pub fn is_held(&self, db: u16, key: &[u8]) -> bool {
        self.held(Some(db), key).is_some()
    }

    /// Whether a command waits for the key of this hold, or for all keys of the core.
    pub fn is_awaited(&self, hold: &Hold) -> bool {
        let (db, key) = &self.holds[&hold.0];
        self.are_none_wanted() || self.is_behind(*db, key, true)
    }

    /// Returns the slots of the busy keys.
    pub fn slots(&self) -> impl Iterator<Item = slot::Slot> + '_ {
        self.keys.keys().map(|key| slot::slot_of(key))
    }

    /// Whether a MIGRATE has a key of one of these slots.
    pub fn migrates_any(&self, slots: &SlotSet) -> bool {
        self.keys.iter().any(|(key, of_name)| {
            of_name.iter().any(|(_, held)| held.migration.is_some()) && slots.contains(slot::slot_of(key))
        })
    }

    /// The database in which a key of this name is busy: this one, or any.
    pub fn held(&self, db: Option<u16>, key: &[u8]) -> Option<u16> {
        let of_name = self.keys.get(key)?;
        of_name.iter().map(|(of, _)| *of).find(|of| db.is_none_or(|db| db == *of))
    }

    /// The first key for which this command must wait, of those that are busy in a database, or in any: which of its
    /// arguments it is, and where it is busy.
    #[cold]
    pub fn first_of(
        &self,
        row: &Command,
        writes: bool,
        db: Option<u16>,
        args: Args<'_>,
    ) -> Option<(usize, u16)> {
        let mut first = None;
        // Keys that cannot be found are for the handler to refuse.
        let _ = row.for_each_key(args, |at| {
            let key = args.get(at);
            let waits = |db: &u16| writes || self.is_behind(*db, key, row.takes_steps());
            let held = self.held(db, key).filter(waits);
            first = first.or_else(|| held.map(|db| (at, db)));
        });
        first
    }

    /// Returns the keys, with their databases, that may not be read because a command of the node's order waits for them.
    pub fn outdated(&self) -> impl Iterator<Item = (u16, &[u8])> {
        let all = self.keys.iter().flat_map(|(key, of_name)| of_name.iter().map(|(db, _)| (*db, &key[..])));
        all.filter(|(db, key)| self.is_behind(*db, key, false))
    }

    /// Returns all busy keys. Nearly always there are none, and nothing is allocated.
    pub fn all(&self) -> Vec<BusyKey> {
        let of_name = |(key, of_name): (&Vec<u8>, &Vec<(u16, Held)>)| -> Vec<BusyKey> {
            let busy = |(db, _): &(u16, Held)| BusyKey {
                db: *db,
                key: key.clone(),
                reads_wait: self.is_behind(*db, key, false),
            };
            of_name.iter().map(busy).collect()
        };
        self.keys.iter().flat_map(of_name).collect()
    }

    /// Whether a command that stands in the node's order waits for this key or its migration, or `anybody` for this key.
    fn is_behind(&self, db: u16, key: &[u8], anybody: bool) -> bool {
        let of_db = self.keys.get(key).and_then(|of_name| of_name.iter().find(|(of, _)| *of == db));
        of_db.is_some_and(|(_, held)| {
            held.waiting.iter().any(|waiter| anybody || matches!(waiter, Waiter::Command(_)))
                || held.migration.is_some_and(|migration| self.awaited.contains(&migration))
        })
    }

    /// Makes a key busy.
    pub fn hold(&mut self, db: u16, key: &[u8]) -> Hold {
        self.hold_for(None, db, key)
    }

    /// Makes a key busy. A migration takes only keys that are not, and releases all that it has on a core at once.
    pub fn hold_for(&mut self, migration: Option<u64>, db: u16, key: &[u8]) -> Hold {
        self.last += 1;
        self.holds.insert(self.last, (db, key.to_vec()));
        let of_name = self.keys.entry(key.to_vec()).or_default();
        let at = of_name.iter().position(|(of, _)| *of == db).unwrap_or_else(|| {
            of_name.push((db, Held { migration, ..Held::default() }));
            of_name.len() - 1
        });
        of_name[at].1.holds += 1;
        Hold(self.last)
    }

    /// The database and name of a held key: SWAPDB may have changed the former.
    pub fn key(&self, hold: &Hold) -> (u16, &[u8]) {
        let (db, key) = &self.holds[&hold.0];
        (*db, key)
    }

    /// Parks somebody whose next command must wait for a busy key.
    pub fn wait(&mut self, db: u16, key: &[u8], waiter: Waiter) {
        let of_name = self.keys.get_mut(key).expect("the key is busy");
        let (_, held) = of_name.iter_mut().find(|(of, _)| *of == db).expect("the key is busy");
        self.awaited.extend(held.migration.filter(|_| matches!(waiter, Waiter::Command(_))));
        held.waiting.push_back(waiter);
    }

    /// Ends a hold. Whoever waited may go on, if it was the last.
    pub fn release(&mut self, hold: Hold) -> VecDeque<Waiter> {
        let (db, key) = self.holds.remove(&hold.0).expect("it is held");
        let of_name = self.keys.get_mut(&key).expect("it is held");
        let at = of_name.iter().position(|(of, _)| *of == db).expect("it is held");
        of_name[at].1.holds -= 1;
        if of_name[at].1.holds > 0 {
            return VecDeque::new();
        }
        let (_, held) = of_name.swap_remove(at);
        if of_name.is_empty() {
            self.keys.remove(&key);
        }
        if let Some(migration) = held.migration {
            self.awaited.remove(&migration);
        }
        held.waiting
    }

    /// Takes everybody out who waits: what they wait for may have become another's business.
    pub fn take_waiting(&mut self) -> VecDeque<Waiter> {
        self.awaited.clear();
        let held = self.keys.values_mut().flatten();
        held.flat_map(|(_, held)| std::mem::take(&mut held.waiting)).collect()
    }

    /// Two databases are exchanged: held keys go with their values. Nobody may wait.
    pub fn swap(&mut self, a: u16, b: u16) {
        self.keys.values_mut().flatten().for_each(|(db, _)| keyspace::follow_swap(db, a, b));
        self.holds.values_mut().for_each(|(db, _)| keyspace::follow_swap(db, a, b));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_busy_until_its_last_hold_ends() {
        let mut busy = Busy::default();
        let (first, second) = (busy.hold(0, b"k"), busy.hold(0, b"k"));
        let other = busy.hold(1, b"k");
        assert_eq!(
            (busy.held(Some(0), b"k"), busy.held(Some(0), b"x"), busy.held(Some(2), b"k")),
            (Some(0), None, None)
        );
        assert!(busy.release(first).is_empty());
        assert_eq!(busy.held(Some(0), b"k"), Some(0));
        busy.release(second);
        assert_eq!((busy.held(Some(0), b"k"), busy.held(None, b"k")), (None, Some(1)));
        busy.release(other);
        assert!(busy.is_empty() && busy.holds.is_empty());
    }

    #[test]
    fn holds_follow_exchanged_databases() {
        let mut busy = Busy::default();
        let hold = busy.hold(0, b"k");
        busy.swap(0, 3);
        assert_eq!(busy.key(&hold), (3, &b"k"[..]));
        assert_eq!((busy.held(Some(3), b"k"), busy.held(Some(0), b"k")), (Some(3), None));
        busy.release(hold);
        assert!(busy.is_empty());
    }
}
