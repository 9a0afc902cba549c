//! The rings between the cores of a node.
//!
//! ```text
//!     core a                          core b
//!     push_request(b) --requests a>b--> drain        a limited number in each turn
//!     drain           <--answers b>a--- push_answer  all of them, before the requests
//!     push_share(b)   --shares a>b----> drain_shares only while b is not `crowded`
//! ```
//!
//! Each ordered pair of cores can have a ring for requests, one for answers, and one for shares: what stands in an order that
//! all cores follow, and is looked at on its own before anything else. Answers are what a peer has already counted on: grants,
//! returns, replies.
//!
//! 1. No core waits for room (rule R6). What does not fit stays in a queue at the sender. A connection has one request under
//!    way, so the connections bound these queues.
//! 2. Pushed messages become visible at `publish`, once a turn. No core sleeps on one (`cross_core::sleep`).
//! 3. A peer with which a core exchanges nothing costs it neither a ring nor an instruction (`rings.rs`).
//!
//! Not here: how a sleeper is woken (`data::Io::peer_wake`), and what the messages mean (`node`).

mod rings;

use cross_core::sleep::{Flags, cores_in};
use rings::{Port, Rings};
use std::sync::Arc;

/// So many shares fit at least, while their receiver is not `crowded`.
pub const SHARES_FREE: usize = 256;

/// Deals each core its [`Endpoints`], for messages `T` and shares `S`.
pub struct Mesh<T, S> {
    endpoints: Vec<Option<Endpoints<T, S>>>,
}

impl<T, S> Mesh<T, S> {
    /// Joins up to 64 cores by rings that grow to `capacity` places.
    pub fn new(cores: usize, capacity: usize) -> Mesh<T, S> {
        let flags = Arc::new(Flags::new(cores));
        let (requests, answers, shares) =
            (Port::for_cores(cores), Port::for_cores(cores), Port::for_cores(cores));
        let endpoints = |core| Endpoints {
            core,
            cores,
            flags: Arc::clone(&flags),
            requests: Rings::new(core, &requests, capacity),
            answers: Rings::new(core, &answers, capacity),
            shares: Rings::new(core, &shares, capacity.max(2 * SHARES_FREE)),
            not_woken: 0,
            maybe_crowded: 0,
            first: 0,
        };
        Mesh { endpoints: (0..cores).map(endpoints).map(Some).collect() }
    }

    /// Returns the ends of one core, to be moved to its thread. Each can be taken once.
    pub fn take(&mut self, core: usize) -> Endpoints<T, S> {
        self.endpoints[core].take().expect("each core takes its endpoints once")
    }
}

/// One core's ends of all its rings. A core that sends to itself panics.
pub struct Endpoints<T, S> {
    core: usize,
    cores: usize,
    flags: Arc<Flags>,
    requests: Rings<T>,
    answers: Rings<T>,
    shares: Rings<S>,
    /// The peers for which shares have been published since the last `publish`.
    not_woken: u64,
    /// The peers that were crowded at the last look, or have got shares since.
    maybe_crowded: u64,
    /// The peer that is served first. It moves on at each drain, so that none is always last.
    first: usize,
}

/// How a message arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// The message came by `push_request`.
    Request,
    /// The message came by `push_answer`.
    Answer,
}

impl<T, S> Endpoints<T, S> {
    /// Returns the number of this core.
    pub fn core(&self) -> usize {
        self.core
    }

    /// Returns how many cores the mesh has.
    pub fn cores(&self) -> usize {
        self.cores
    }

    /// Queues a request for a peer.
    pub fn push_request(&mut self, to: usize, message: T) {
        self.requests.push(to, message);
    }

    /// Queues what a peer counts on: an answer, a grant or a return.
    pub fn push_answer(&mut self, to: usize, message: T) {
        self.answers.push(to, message);
    }

    /// Queues a share for a peer that was not [`crowded`](Self::crowded) in this turn.
    ///
    /// # Panics
    /// If the peer has no room.
    pub fn push_share(&mut self, to: usize, share: S) {
        self.maybe_crowded |= 1 << to;
        assert!(self.shares.push(to, share), "there is room for the shares of a turn");
    }

    /// Shows the peers the shares that were pushed. The next [`publish`](Self::publish) tells which of them sleep.
    #[inline]
    pub fn publish_shares(&mut self) {
        self.not_woken |= self.shares.publish();
    }

    /// Shows the peers everything that was pushed in this turn. Returns those that the caller has to wake, one bit each.
    #[inline]
    pub fn publish(&mut self) -> u64 {
        self.publish_shares();
        match std::mem::take(&mut self.not_woken) | self.answers.publish() | self.requests.publish() {
            0 => 0,
            receivers => self.flags.take(receivers),
        }
    }

    /// Returns the peers with little room for shares, one bit each.
    pub fn crowded(&mut self) -> u64 {
        let crowded = cores_in(self.maybe_crowded).filter(|&peer| self.shares.room(peer) < SHARES_FREE);
        self.maybe_crowded = crowded.fold(0, |peers, peer| peers | 1 << peer);
        self.maybe_crowded
    }

    /// Returns whether shares have arrived that are not drained.
    #[inline]
    pub fn has_shares(&self) -> bool {
        self.shares.has_arrivals()
    }

    /// Hands out all shares that have arrived.
    pub fn drain_shares(&mut self, mut each: impl FnMut(S)) {
        self.shares.drain(0, usize::MAX, |_, share| each(share));
    }

    /// Hands out what has arrived: all answers first, which free what others wait for, and then at most `limit` requests of each peer.
    #[inline]
    pub fn drain(&mut self, limit: usize, mut each: impl FnMut(usize, Lane, T)) {
        if self.answers.has_arrivals() || self.requests.has_arrivals() {
            self.answers.drain(self.first, usize::MAX, |from, message| each(from, Lane::Answer, message));
            self.requests.drain(self.first, limit, |from, message| each(from, Lane::Request, message));
            self.first = (self.first + 1) % self.cores;
        }
    }

    /// Returns whether requests wait for room in a ring.
    pub fn has_waiting_requests(&self) -> bool {
        self.requests.has_unpublished()
    }

    /// Returns whether the core has to have another turn: messages wait to be drained, or answers for room in a ring.
    pub fn has_work(&self) -> bool {
        self.answers.has_arrivals()
            || self.requests.has_arrivals()
            || self.shares.has_arrivals()
            || self.answers.has_unpublished()
    }

    /// Returns whether the core may sleep. If so, the next sender wakes it.
    pub fn may_sleep(&self) -> bool {
        self.flags.raise(self.core, || self.has_work())
    }

    /// Tells the senders that the core is awake again.
    pub fn woke(&self) {
        self.flags.lower(self.core);
    }

    /// Returns those of the given cores that sleep, one bit each.
    pub fn asleep(&self, cores: u64) -> u64 {
        self.flags.asleep(cores)
    }
}

#[cfg(test)]
mod tests;
