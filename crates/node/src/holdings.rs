//! The passing memory of one connection (`commands::passing`), and the commands that wait at it for room.
//!
//! 1. Small buffers have no claim, so most commands touch nothing that cores share.
//! 2. Commands that have left for other cores count as the connection's input until they are answered.
//! 3. A connection keeps the pass for one large command and its reply.

use crate::message::Batch;
use commands::passing::{Claim, Pass, Passing, Use, SMALL};
use resp::OwnedBatch;
use std::sync::Arc;

/// After so many commands without a long reply, a client is expected to get none.
const SHORT_RUN: usize = 256;
/// Bytes of unsent replies that count as long for this.
const LONG: usize = 256 << 10;

/// Commands that are parsed, and wait until their client has read replies, or until there is room for the next one.
#[derive(Debug)]
pub struct Rest {
    /// The commands.
    pub commands: OwnedBatch,
    /// The bytes that have to be reserved for the reply to the first of them, or 0.
    pub needs: usize,
}

/// The memory of the replies that a batch has made.
#[derive(Debug, Default)]
pub struct BatchRoom {
    /// The bytes that its connection has reserved for them.
    pub reserved: usize,
    /// The bytes beyond these.
    pub claim: Claim,
    /// How long the replies were when they were counted last.
    pub counted: usize,
    /// Set if the batch goes home before its next command: what that [needs](Rest::needs).
    pub rests: Option<usize>,
}

impl Batch {
    /// Whether the batch may take its next command back to its connection, to wait there for room.
    pub fn may_rest(&self) -> bool {
        let is_of_client = self.conn.errand().is_none() && self.conn.inquiry().is_none();
        let has_begun = self.session.in_exec || self.wait.is_some() || self.work.is_some();
        is_of_client && !has_begun && !self.atomic && self.transaction.is_none()
    }

    /// Takes the commands that have not run, if they are to rest at the connection.
    #[inline]
    pub fn take_rest(&mut self) -> Option<Rest> {
        let needs = self.room.rests.filter(|_| self.next < self.commands.len())?;
        let mut commands = OwnedBatch::new();
        (self.next..self.commands.len()).for_each(|at| commands.push(self.commands.args(at)));
        Some(Rest { commands, needs })
    }
}

/// What a connection holds.
#[derive(Debug, Default)]
pub struct Holdings {
    input: Claim,
    replies: Claim,
    modest: Claim,
    pass: Option<Pass>,
    /// The bytes of the commands that have left the connection.
    pub departed: usize,
    /// Whether nothing is received, because there is no room for more of the command that has begun.
    pub is_starved: bool,
    /// Whether the connection is in its core's queue for room.
    pub is_queued: bool,
    /// For how many ticks it has held memory that is needed, and nothing has moved.
    pub still_ticks: u32,
    /// How many commands were parsed since the last long reply.
    pub short_run: usize,
}

impl Holdings {
    /// Returns whether the connection holds nothing, and waits for nothing.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.bytes() == 0 && self.pass.is_none() && !self.is_starved
    }

    /// Returns how many bytes are claimed.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.input.bytes() + self.replies.bytes()
    }

    /// Returns whether the connection has the pass.
    pub fn has_pass(&self) -> bool {
        self.pass.is_some()
    }

    /// Returns whether the client's replies have been short for long.
    #[inline]
    pub fn expects_short_replies(&self) -> bool {
        self.short_run >= SHORT_RUN
    }

    /// Takes the pass if it is free. Returns whether the connection has it.
    pub fn take_pass(&mut self, passing: &Arc<Passing>) -> bool {
        self.pass = self.pass.take().or_else(|| passing.take_pass());
        self.has_pass()
    }

    /// Rule 3: gives the pass back if the connection is done with it, now that it takes so many bytes.
    pub fn review_pass(&mut self, input: usize, replies: usize) {
        if replies <= SMALL && (input <= SMALL || input < self.input.bytes() / 2) {
            self.give_pass_back();
        }
    }

    /// Gives the pass back, if the connection has it.
    pub fn give_pass_back(&mut self) {
        self.pass = None;
    }

    /// Claims so many bytes of input and of replies.
    pub fn hold(&mut self, passing: &Arc<Passing>, input: usize, replies: usize) {
        let of = |usual| if self.pass.is_some() { Use::Oversize } else { usual };
        self.input.hold(passing, of(Use::Input), if input > SMALL { input } else { 0 });
        self.replies.hold(passing, of(Use::Replies), if replies > SMALL { replies } else { 0 });
        let is_modest = replies > SMALL && self.pass.is_none() && passing.is_modest(replies);
        self.modest.hold(passing, Use::Modest, if is_modest { replies } else { 0 });
        if replies > LONG {
            self.short_run = 0;
        }
    }
}
