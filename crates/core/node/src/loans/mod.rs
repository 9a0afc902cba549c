//! The loans of one core: the slots that it borrows for its batches, and who waits to take several of its own (rule R5).
//!
//! ```text
//!     batch --> collected in this turn --> a loan: all homes are asked --> all have answered: the batches run
//!         '---> follows a loan that is under way and has all its slots --> collected when that loan ends
//! ```
//!
//! Many loans can become complete in one turn. Those that find the turn's log full keep their slots, and run in the next turns, in their order.
//!
//! Not here: lending and running (`loans/lend.rs`). Pure: no time, no messages.

pub(crate) mod lend;
pub(crate) mod mixed;

use crate::message::Lent;
use crate::message::batch::Batch;
use crate::order::share::{ChangedKey, Loan};
use crate::waits::locks::Delayed;
use keyspace::LentSlot;
use slot::Slot;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

/// Batches that one loan serves.
const SHARED: usize = 64;
/// Bytes of commands, from which on a loan serves no further batch. All its batches run in one turn.
const SHARED_BYTES: usize = 1 << 20;

/// The slots and keys that the next commands of a batch need.
#[derive(Debug)]
pub struct Wanted {
    /// Their slots in locking order.
    pub slots: Vec<(u8, Slot)>,
    /// The keys that they may change.
    pub changed: Vec<ChangedKey>,
    /// The first command that is not covered.
    pub until: usize,
    /// The size of the covered commands.
    pub bytes: usize,
}

impl Wanted {
    /// What the commands of a batch in front of `until` want. `slots` may have any order, and repetitions.
    pub fn new(batch: &Batch, until: usize, mut slots: Vec<(u8, Slot)>, changed: Vec<ChangedKey>) -> Wanted {
        slots.sort_unstable();
        slots.dedup();
        let queued = batch.session.transaction.as_ref().map_or(0, |transaction| transaction.memory());
        let bytes = queued + (batch.next..until).map(|i| batch.commands.args(i).sent_len()).sum::<usize>();
        Wanted { slots, changed, until, bytes }
    }
}

/// A loan with what the homes have answered.
pub struct Borrowed {
    /// The slots.
    pub loan: Arc<Loan>,
    /// The batches that use it, each with its first command that is not covered.
    pub batches: Vec<(Box<Batch>, usize)>,
    /// The slots of other cores.
    pub lent: Vec<(Slot, LentSlot)>,
    /// A core that has refused.
    pub refused: Option<u8>,
    /// Whether this core's slots are locked.
    pub has_own: bool,
    /// Batches that came too late for this loan, and need no other slots.
    followers: Vec<(Box<Batch>, Wanted)>,
    /// How many cores have not answered.
    missing: usize,
}

/// A taker of several slots of this core.
pub enum Taker {
    /// They are to be lent.
    Loan(Arc<Loan>),
    /// A command of a share, and its slots.
    Command(Delayed, Vec<Slot>),
    /// The late commands of a lane, by its number.
    Lane(u64),
}

/// The loans of one core.
#[derive(Default)]
pub struct Loans {
    /// Batches for which slots are to be borrowed at the end of this turn.
    collected: VecDeque<(Box<Batch>, Wanted)>,
    borrowed: BTreeMap<u64, Borrowed>,
    /// The loans that all homes have answered, and that have not run yet.
    complete: VecDeque<Borrowed>,
    /// Whether those went before other writes when that was last asked.
    had_precedence: bool,
    takers: HashMap<u64, Taker>,
}

impl Loans {
    /// Whether nobody borrows slots of several cores.
    pub fn are_over(&self) -> bool {
        self.borrowed.is_empty()
            && self.complete.is_empty()
            && self.takers.is_empty()
            && self.collected.is_empty()
    }

    /// Whether batches wait for a loan that has not been asked for.
    #[inline]
    pub fn has_collected(&self) -> bool {
        !self.collected.is_empty()
    }

    /// Keeps a batch that can share a loan with others.
    pub fn wait(&mut self, batch: Box<Batch>, wanted: Wanted) {
        let has_all = |borrowed: &&mut Borrowed| {
            wanted.slots.iter().all(|slot| borrowed.loan.slots.binary_search(slot).is_ok())
        };
        match self.borrowed.values_mut().find(has_all) {
            Some(borrowed) => borrowed.followers.push((batch, wanted)),
            None => self.collected.push_back((batch, wanted)),
        }
    }

    /// Takes as many of the collected batches as one loan serves.
    pub fn take_collected(&mut self) -> Vec<(Box<Batch>, Wanted)> {
        let (mut count, mut bytes) = (0, 0);
        while count < self.collected.len().min(SHARED) && bytes < SHARED_BYTES {
            bytes += self.collected[count].1.bytes;
            count += 1;
        }
        self.collected.drain(..count).collect()
    }

    /// Begins a loan of all slots that these batches want. Each of its homes has to be asked.
    pub fn begin(&mut self, id: u64, runner: u8, wanting: Vec<(Box<Batch>, Wanted)>) -> Arc<Loan> {
        let mut loan = Loan { id, runner, slots: Vec::new(), changed: Vec::new() };
        let mut batches = Vec::with_capacity(wanting.len());
        for (batch, Wanted { slots, changed, until, .. }) in wanting {
            loan.slots.extend(slots);
            loan.changed.extend(changed);
            batches.push((batch, until));
        }
        loan.slots.sort_unstable();
        loan.slots.dedup();
        let (missing, loan) = (loan.homes().count(), Arc::new(loan));
        let (lent, followers) = (Vec::new(), Vec::new());
        let borrowed = Borrowed {
            loan: Arc::clone(&loan),
            batches,
            lent,
            refused: None,
            has_own: false,
            followers,
            missing,
        };
        self.borrowed.insert(id, borrowed);
        loan
    }

    /// A home has lent its slots, or refuses.
    pub fn handle_lent(&mut self, home: u8, lent: Lent) {
        let borrowed = self.borrowed.get_mut(&lent.loan).expect("it waits for this");
        borrowed.missing -= 1;
        borrowed.lent.extend(lent.slots);
        match lent.refused {
            true => borrowed.refused = Some(home),
            false => borrowed.has_own |= home == borrowed.loan.runner,
        }
        if borrowed.missing == 0 {
            self.collected.extend(borrowed.followers.drain(..));
            self.complete.extend(self.borrowed.remove(&lent.loan));
        }
    }

    /// Returns whether the loans that wait go before the other writes that wait. They do so every other time.
    pub fn poll_precedence(&mut self) -> bool {
        self.had_precedence = !self.had_precedence && !self.complete.is_empty();
        self.had_precedence
    }

    /// Takes the oldest loan that all its homes have answered.
    pub fn pop_complete(&mut self) -> Option<Borrowed> {
        self.complete.pop_front()
    }

    /// Remembers who waits for several slots of this core under this name.
    pub fn add_taker(&mut self, name: u64, taker: Taker) {
        self.takers.insert(name, taker);
    }

    /// Returns the taker of this name, who has all slots now.
    pub fn remove_taker(&mut self, name: u64) -> Taker {
        self.takers.remove(&name).expect("the taker has waited")
    }
}
