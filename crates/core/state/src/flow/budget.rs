//! The buffer budget: the memory that requests take while they are under way, for the whole node.
//!
//! Whatever holds such memory has a [`Claim`] or a [`Holding`]. This file has the counters that the cores share, and [`Balance`] has
//! the rule. No core waits for a change of a counter: clients that wait are looked at again every few milliseconds.
//!
//! Not here: what happens to a connection (`node::flow`).

mod balance;
mod holders;
mod line;
mod long_kinds;

pub use balance::{Balance, LITTLE, Limits, Overdrawn, SMALL, WhenFull};
pub use holders::{Buffers, Holding};
pub use line::{Line, Ticket};
pub use long_kinds::LongKinds;

use balance::ENDLESS;
use holders::Holders;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicU8};

/// What a claim holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Use {
    /// The results of a query, a cursor, or the wait of a blocked client for very many keys.
    #[default]
    Query,
    /// Commands that are being received, or have not run.
    Input,
    /// Replies and messages that are not sent, and replies that are about to be made. A message counts once for all subscribers.
    Replies,
    /// The part of the replies whose data has left the keys, as by LPOP.
    Popped,
    /// Strings that replies send by reference. They take no memory of their own until their keys are changed.
    Shared,
    /// Messages on their way to other cores.
    Posted,
}

/// The buffer budget of a node. Any core writes any field.
#[derive(Debug, Default)]
pub struct Budget {
    maxmemory: AtomicI64,
    overdraft: AtomicI64,
    when_full: AtomicU8,
    /// What the keys leave of `maxmemory`, about.
    free: AtomicI64,
    held: [AtomicI64; Use::Posted as usize + 1],
    /// The bytes of the strings that were replaced while replies had them, or more.
    replaced: AtomicI64,
    holders: Holders,
    /// The reads that wait for memory.
    pub line: Arc<Line>,
    /// The kinds of commands whose replies have been long.
    pub long_kinds: LongKinds,
    /// For each core, the bytes of its largest collection.
    largest_values: [[AtomicI64; 32]; 2],
}

/// A query has asked for more memory than it may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoRoom;

impl Budget {
    /// Sets the limits, and how many bytes the keys, indexes and connections take. Small changes write nothing.
    #[inline]
    pub fn set_limits(&self, limits: Limits, lasting: i64) {
        let free = (limits.maxmemory - lasting).max(0);
        if self.limits() != limits || (self.free.load(Relaxed) - free).abs() > limits.maxmemory / 256 {
            self.free.store(free, Relaxed);
            self.maxmemory.store(limits.maxmemory, Relaxed);
            self.overdraft.store(limits.overdraft, Relaxed);
            self.when_full.store(limits.when_full as u8, Relaxed);
        }
    }

    #[inline]
    fn limits(&self) -> Limits {
        Limits {
            maxmemory: self.maxmemory.load(Relaxed),
            overdraft: self.overdraft.load(Relaxed),
            when_full: WhenFull::ALL[usize::from(self.when_full.load(Relaxed))],
        }
    }

    /// Returns the figures of this moment, from which all decisions follow.
    #[inline]
    pub fn balance(&self) -> Balance {
        let (limits, popped, replaced) = (self.limits(), self.held(Use::Popped), self.replaced());
        let [largest_command, largest_reply, largest_holder] = self.holders.largest();
        Balance {
            limits,
            free: if limits.maxmemory == 0 { ENDLESS } else { self.free.load(Relaxed) },
            queries: self.held(Use::Query),
            input: self.held(Use::Input),
            replies: self.held(Use::Replies) + popped + replaced,
            popped,
            largest_command,
            largest_reply,
            largest_holder,
            is_overdue: self.line.is_overdue(),
        }
    }

    /// Returns how many bytes the claims of one use hold.
    #[inline]
    pub fn held(&self, of: Use) -> i64 {
        self.held[of as usize].load(Relaxed)
    }

    /// Returns how many bytes all buffers and queries take.
    pub fn total(&self) -> i64 {
        let Balance { queries, input, replies, .. } = self.balance();
        queries + input + replies + self.held(Use::Posted)
    }

    /// Returns an empty claim for a query or a cursor.
    pub fn claim(self: &Arc<Budget>) -> Claim {
        Claim { owner: Some(Arc::clone(self)), of: Use::Query, bytes: 0 }
    }

    /// Notes that strings of so many bytes were replaced while replies had them.
    #[inline]
    pub fn handle_replaced(&self, bytes: usize) {
        if bytes > 0 {
            self.replaced.fetch_add(bytes as i64, Relaxed);
        }
    }

    /// Forgets replaced strings that no reply can have any more.
    pub fn handle_tick(&self) {
        if self.replaced.load(Relaxed) > self.held(Use::Shared) {
            self.replaced.fetch_min(self.held(Use::Shared), Relaxed);
        }
    }

    /// Returns whether replies keep so many replaced strings alive that a string which is sent by reference counts like a copy.
    pub fn has_many_replaced(&self) -> bool {
        self.replaced() > self.overdraft.load(Relaxed) / 8
    }

    #[inline]
    fn replaced(&self) -> i64 {
        self.replaced.load(Relaxed).min(self.held(Use::Shared))
    }

    /// Sets the bytes of a core's largest collection, and returns those of the node's.
    pub fn exchange_largest_value(&self, core: u8, bytes: usize) -> usize {
        let of_cores = self.largest_values.as_flattened();
        of_cores[usize::from(core)].store(bytes as i64, Relaxed);
        of_cores.iter().map(|bytes| bytes.load(Relaxed)).max().unwrap_or(0) as usize
    }

    #[inline]
    fn add(&self, of: Use, bytes: i64) {
        if bytes != 0 {
            self.held[of as usize].fetch_add(bytes, Relaxed);
        }
    }
}

/// Some bytes of the budget that belong to no single client. They are given back when the claim is dropped.
#[derive(Debug, Default)]
pub struct Claim {
    owner: Option<Arc<Budget>>,
    of: Use,
    bytes: usize,
}

impl Claim {
    /// Returns how many bytes the claim holds.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Makes a query's claim hold so many bytes. Fails, and changes nothing, if it grows beyond the allowance. Queries always have
    /// the share, whatever the buffers of clients take.
    pub fn resize(&mut self, bytes: usize) -> Result<(), NoRoom> {
        let more = i64::try_from(bytes).unwrap_or(ENDLESS).min(ENDLESS) - self.bytes as i64;
        if let Some(owner) = self.owner.as_ref().filter(|_| more > 0) {
            let balance = owner.balance();
            if balance.queries + more > balance.share() && owner.total() + more > balance.allowance() {
                return Err(NoRoom);
            }
        }
        self.set(bytes);
        Ok(())
    }

    /// Makes the claim hold so many bytes for a use, whether they fit or not.
    #[inline]
    pub fn hold(&mut self, owner: &Arc<Budget>, of: Use, bytes: usize) {
        if bytes == self.bytes && (of == self.of || bytes == 0) {
            return;
        }
        if of != self.of {
            self.set(0);
            self.of = of;
        }
        self.owner.get_or_insert_with(|| Arc::clone(owner));
        self.set(bytes);
    }

    fn set(&mut self, bytes: usize) {
        let more = bytes as i64 - std::mem::replace(&mut self.bytes, bytes) as i64;
        if let Some(owner) = &self.owner {
            owner.add(self.of, more);
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const MB: usize = 1 << 20;

    /// Returns the budget of a cache with the usual overdraft of a small one.
    pub fn cache(limit_mb: i64, lasting_mb: i64) -> Arc<Budget> {
        let budget = Arc::new(Budget::default());
        let limits = Limits { maxmemory: limit_mb << 20, overdraft: 128 << 20, when_full: WhenFull::Evicts };
        budget.set_limits(limits, lasting_mb << 20);
        budget
    }

    #[test]
    fn queries_get_what_is_free_or_the_share() {
        for (lasting_mb, most_mb) in [(100, 924), (1024, 64), (2000, 64)] {
            let budget = cache(1024, lasting_mb);
            let (mut first, mut second) = (budget.claim(), budget.claim());
            assert_eq!(first.resize(most_mb * MB), Ok(()));
            assert_eq!((second.resize(1), second.bytes()), (Err(NoRoom), 0));
            assert_eq!(budget.balance().counted(), (most_mb * MB) as i64);
            drop(first);
            assert_eq!((second.resize(1), second.resize(usize::MAX)), (Ok(()), Err(NoRoom)));
        }
        assert_eq!(cache(0, 5000).claim().resize(1 << 40), Ok(()));
    }

    #[test]
    fn buffers_leave_the_share_to_queries() {
        let (budget, mut replies) = (cache(1024, 1024), Claim::default());
        replies.hold(&budget, Use::Replies, 500 * MB);
        assert_eq!(budget.claim().resize(64 * MB), Ok(()));
    }

    #[test]
    fn strings_that_are_sent_by_reference_count_when_they_are_replaced() {
        let (budget, mut shared) = (cache(1024, 1024), Claim::default());
        shared.hold(&budget, Use::Shared, 500 * MB);
        assert_eq!(budget.total(), 0);
        budget.handle_replaced(100 * MB);
        assert_eq!((budget.total(), budget.has_many_replaced()), (100 << 20, true));
        shared.hold(&budget, Use::Shared, MB);
        budget.handle_tick();
        shared.hold(&budget, Use::Shared, 500 * MB);
        assert_eq!((budget.total(), budget.has_many_replaced()), (1 << 20, false));
    }
}
