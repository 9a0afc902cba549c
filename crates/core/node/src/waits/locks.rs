//! Slots of one core that are lent or taken, who waits for them, and the core as a whole (rules R4 and R5).
//!
//! A taker that wants several slots gets its places in all of their queues at one moment. On every core that moment is
//! the place of its entry in the node's order, so no two takers wait for each other.
//!
//!     slot   free ----- one holds ------ others wait, first come first served
//!     core   open ----- a tour is coming: nobody is let in ----- no slot is held: it has the core
//!
//! 1. A slot's queue is not empty only while the slot is held or a script has the core (between two calls of
//!    [`Locks::next_ready`], that is: releases are followed by it until it has nothing).
//! 2. Commands that need only free slots of this core pass without a lock: they run to completion.
//! 3. A lock covers the slot in all databases.
//!
//! Not here: what holders do (`loans/lend.rs`, `tours/visit.rs`). Pure: no time, no messages.

use crate::message::batch::Batch;
use crate::order::share::Closing;
use slot::Slot;
use std::collections::{HashMap, VecDeque};

/// A command of a share that could not run at its place: its share is kept until it has.
#[derive(Clone, Copy, Debug)]
pub struct Delayed {
    /// The number of the share among those that the core keeps.
    pub share: u64,
    /// The command's place in the share.
    pub command: usize,
}

/// Somebody who waits, or whose turn has come.
#[derive(Debug)]
pub enum Waiter {
    /// A batch: its next command may be free to run.
    Batch(Box<Batch>),
    /// One command of a share.
    Command(Delayed),
    /// Somebody who wants several slots; when his turn has come, he has them all.
    Taker(u64),
}

/// The next one to go on after a release.
pub enum Ready {
    /// A batch, command or taker that waited for slots or for the core.
    Waiter(Waiter),
    /// A command of a share whose key was busy. The key's slot is here, and all who hold it or wait for it came later.
    Freed(Delayed),
    /// A tour that has this core.
    Tour(Closing),
}

/// The locks of one core.
#[derive(Default)]
pub struct Locks {
    /// Slots that somebody holds, with who waits for each.
    held: HashMap<Slot, VecDeque<Waiter>>,
    /// Queues of slots that were released and are not yet looked through.
    released: VecDeque<(Slot, VecDeque<Waiter>)>,
    /// The slot whose first waiter goes on now, with one command: those behind him come before his next one.
    entering: Option<Slot>,
    /// Takers that wait for so many more slots.
    missing: HashMap<u64, usize>,
    /// Commands of shares whose keys are not busy any more.
    freed: VecDeque<Delayed>,
    /// Whether slots were released since [`Locks::poll_release`].
    has_released: bool,
    gate: Gate,
}

/// The one that has the core as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holder {
    /// A script that takes long.
    Script,
    /// The tour of this name.
    Tour(u64),
}

/// Which of those who wait for the core as a whole may go on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Admits {
    /// The core has done its shares.
    #[default]
    All,
    /// The core has done the shares that were there at [`Locks::mark_overdue`].
    Overdue,
    /// Shares come first.
    Nobody,
}

#[derive(Default)]
struct Gate {
    /// A tour waits until no slot is held.
    wanted: Option<Closing>,
    /// The one that has the core.
    holder: Option<Holder>,
    /// No slot is lent until something has been done for which all must be here.
    closed: bool,
    /// Waiters for the core as a whole.
    queue: VecDeque<Waiter>,
    /// How many at the front of the queue have waited for a whole tour.
    overdue: usize,
    /// Commands of shares that may go on: before any later share.
    late: VecDeque<Delayed>,
}

impl Locks {
    /// Whether a command on this slot must wait.
    #[inline]
    pub fn blocks(&self, slot: Slot) -> bool {
        self.is_shut() || self.is_taken(slot)
    }

    /// Whether others wait for a slot that was released.
    #[cold]
    fn has_waiters(&self, slot: Slot) -> bool {
        self.entering != Some(slot)
            && self.released.iter().any(|(of, queue)| *of == slot && !queue.is_empty())
    }

    /// The one who waited for a slot has run his command.
    pub fn has_entered(&mut self) {
        self.entering = None;
    }

    /// Whether no slot [`Locks::blocks`].
    #[inline]
    pub fn are_free(&self) -> bool {
        self.held.is_empty() && self.released.is_empty() && !self.is_shut()
    }

    /// Whether commands wait for a tour, and with them whatever comes later in the order.
    #[inline]
    pub fn is_shut(&self) -> bool {
        self.gate.holder.is_some() || self.gate.wanted.is_some()
    }

    /// Whether a tour or a script has the core.
    #[inline]
    pub fn exclusive(&self) -> bool {
        self.gate.holder.is_some()
    }

    /// Whether this one has the core. A core that a script has refuses tours, which visit it nevertheless.
    pub fn has_core(&self, holder: Holder) -> bool {
        self.gate.holder == Some(holder)
    }

    /// Whether no slot is to be lent now.
    pub fn is_closed(&self) -> bool {
        self.gate.closed
    }

    /// Whether somebody waits for the core as a whole.
    pub fn is_core_awaited(&self) -> bool {
        !self.gate.queue.is_empty() || !self.gate.late.is_empty()
    }

    /// Whether nothing is locked and nobody waits.
    #[inline]
    pub fn idle(&self) -> bool {
        self.held.is_empty()
            && self.released.is_empty()
            && !self.is_shut()
            && self.gate.queue.is_empty()
            && self.gate.late.is_empty()
            && self.freed.is_empty()
    }

    /// Whether somebody holds this slot.
    #[inline]
    pub fn is_held(&self, slot: Slot) -> bool {
        !self.held.is_empty() && self.held.contains_key(&slot)
    }

    /// Returns the slots that somebody holds.
    pub fn held_slots(&self) -> impl Iterator<Item = Slot> + '_ {
        self.held.keys().copied()
    }

    /// Whether any slot is held or waited for.
    pub fn has_taken_slots(&self) -> bool {
        !self.held.is_empty() || self.released.iter().any(|(_, queue)| !queue.is_empty())
    }

    /// Returns the slots that are held or waited for.
    pub fn taken_slots(&self) -> impl Iterator<Item = Slot> + '_ {
        self.held_slots().chain(self.released.iter().map(|(slot, _)| *slot))
    }

    /// Whether a slot is held, or was released and is still waited for.
    #[inline]
    pub fn is_taken(&self, slot: Slot) -> bool {
        self.is_held(slot) || (!self.released.is_empty() && self.has_waiters(slot))
    }

    /// Parks a batch whose next command wants `slot`, which [`Locks::blocks`].
    pub fn wait(&mut self, slot: Slot, batch: Box<Batch>) {
        let is_shut = self.is_shut();
        let released = self.released.iter_mut().find(|(of, queue)| *of == slot && !queue.is_empty());
        let queue = self.held.get_mut(&slot).or(released.map(|(_, queue)| queue)).filter(|_| !is_shut);
        queue.unwrap_or(&mut self.gate.queue).push_back(Waiter::Batch(batch));
    }

    /// Parks somebody until no tour has the core, and, but for commands of shares, until slots may be lent again.
    pub fn wait_for_core(&mut self, waiter: Waiter) {
        match waiter {
            Waiter::Command(delayed) => self.gate.late.push_back(delayed),
            waiter => self.gate.queue.push_back(waiter),
        }
    }

    /// The key for which a command of a share has waited is free. The command goes on before all others.
    pub fn free(&mut self, delayed: Delayed) {
        self.freed.push_back(delayed);
    }

    /// Locks slots for somebody. Whether he has them all; if not, [`Locks::next_ready`] tells when he has.
    pub fn take(&mut self, taker: u64, slots: impl Iterator<Item = Slot>) -> bool {
        let mut missing = 0;
        for slot in slots {
            // Waiters for a slot that has just been released come first, on all slots alike.
            let released = self.released.iter_mut().find(|(of, queue)| *of == slot && !queue.is_empty());
            match self.held.get_mut(&slot).or(released.map(|(_, queue)| queue)) {
                Some(queue) => {
                    queue.push_back(Waiter::Taker(taker));
                    missing += 1;
                }
                None => drop(self.held.insert(slot, VecDeque::new())),
            }
        }
        if missing > 0 {
            self.missing.insert(taker, missing);
        }
        missing == 0
    }

    /// A script has the core from now on. To be released by [`Locks::release_core`].
    pub fn take_core(&mut self) {
        assert!(!self.is_shut(), "it has run, so nobody had the core");
        self.gate.holder = Some(Holder::Script);
    }

    /// Takes out the batches that wait for the core.
    pub fn take_waiting(&mut self) -> Vec<Box<Batch>> {
        let mut batches = Vec::new();
        self.gate.overdue = 0;
        for waiter in std::mem::take(&mut self.gate.queue) {
            match waiter {
                Waiter::Batch(batch) => batches.push(batch),
                waiter => self.gate.queue.push_back(waiter),
            }
        }
        batches
    }

    /// Marks all who wait for the core as overdue, unless some still are. Returns whether it did.
    pub fn mark_overdue(&mut self) -> bool {
        let marks = self.gate.overdue == 0;
        if marks {
            self.gate.overdue = self.gate.queue.len();
        }
        marks
    }

    /// A tour is coming: nobody else is let in. [`Locks::next_ready`] tells when it has the core.
    pub fn request_core(&mut self, tour: Closing) {
        assert!(!self.is_shut(), "tours come one after the other");
        self.gate.wanted = Some(tour);
    }

    /// The one that had this core is done with it.
    pub fn release_core(&mut self) {
        let holder = self.gate.holder.take();
        assert!(holder.is_some(), "only the holder releases, once");
    }

    /// Lets no slot be lent until [`Locks::open`]. Whether all are here, and nothing is locked.
    pub fn close(&mut self) -> bool {
        self.gate.closed = true;
        self.held.is_empty() && self.released.is_empty() && self.gate.holder.is_none()
    }

    /// The opposite of [`Locks::close`].
    pub fn open(&mut self) {
        self.gate.closed = false;
    }

    /// Locks a free slot for a waiter that is claimed from another core. To be released by [`Locks::release`].
    pub fn claim(&mut self, slot: Slot) {
        let before = self.held.insert(slot, VecDeque::new());
        assert!(before.is_none() && self.gate.holder.is_none(), "only a free slot is claimed");
    }

    /// Releases these slots.
    pub fn release(&mut self, slots: impl Iterator<Item = Slot>) {
        self.has_released = true;
        for slot in slots {
            let queue = self.held.remove(&slot).expect("only the holder releases, once");
            if !queue.is_empty() {
                self.released.push_back((slot, queue));
            }
        }
    }

    /// Returns whether slots were released since the last call.
    pub fn poll_release(&mut self) -> bool {
        std::mem::take(&mut self.has_released)
    }

    /// Takes a batch out of the queues of released slots. While a script has the core, no taker gets a slot: the script may be
    /// using it. A batch goes on, to wait for the core or to be answered with BUSY.
    fn next_batch(&mut self) -> Option<Waiter> {
        self.released.iter_mut().find_map(|(_, queue)| {
            queue.remove(queue.iter().position(|waiter| matches!(waiter, Waiter::Batch(_)))?)
        })
    }

    /// The next one whose turn has come after a release. To be called until it has none, before any
    /// other command of this core is looked at.
    #[inline]
    pub fn next_ready(&mut self, admits: Admits) -> Option<Ready> {
        self.entering = None;
        if self.idle() { None } else { self.find_ready(admits) }
    }

    fn find_ready(&mut self, admits: Admits) -> Option<Ready> {
        if self.has_core(Holder::Script) {
            return self.next_batch().map(Ready::Waiter);
        }
        if let Some(delayed) = self.freed.pop_front_if(|_| self.gate.holder.is_none()) {
            return Some(Ready::Freed(delayed));
        }
        while let Some((slot, mut queue)) = self.released.pop_front() {
            if let Some(later) = self.held.get_mut(&slot) {
                // Taken meanwhile by one of the queue: the rest waits on, before newcomers.
                queue.append(later);
                *later = queue;
                continue;
            }
            let Some(first) = queue.pop_front() else { continue };
            let Waiter::Taker(taker) = first else {
                self.released.push_front((slot, queue));
                self.entering = Some(slot);
                return Some(Ready::Waiter(first));
            };
            self.held.insert(slot, queue);
            let missing = self.missing.get_mut(&taker).expect("he waits for this slot");
            *missing -= 1;
            if *missing == 0 {
                self.missing.remove(&taker);
                return Some(Ready::Waiter(first));
            }
        }
        if self.held.is_empty()
            && let Some(tour) = self.gate.wanted.take()
        {
            self.gate.holder = Some(Holder::Tour(tour.tour));
            return Some(Ready::Tour(tour));
        }
        let is_shut = self.is_shut();
        if let Some(delayed) = self.gate.late.pop_front_if(|_| !is_shut) {
            return Some(Ready::Waiter(Waiter::Command(delayed)));
        }
        let may_enter = admits == Admits::All || admits == Admits::Overdue && self.gate.overdue > 0;
        if !may_enter || is_shut || self.gate.closed {
            return None;
        }
        self.gate.overdue = self.gate.overdue.saturating_sub(1);
        self.gate.queue.pop_front().map(Ready::Waiter)
    }
}
