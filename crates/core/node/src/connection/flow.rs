//! What flow control keeps in a connection. The folder `flow` applies the rules to all connections of a core.

use crate::connection::pace::Pace;
use resp::{OwnedBatch, Reply};
use state::flow::budget::{Holding, SMALL, Ticket};

/// Buffers with more spare bytes have pages of their own, which take no memory until they are used.
const MOST_SPARE: usize = 16 << 20;

/// The memory of some replies, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplyMemory {
    /// What they take themselves.
    pub own: usize,
    /// The unused part of a long buffer. The allocator may have given it pages that are resident already.
    pub spare: usize,
    /// Their part of the strings that they send by reference.
    pub shared: usize,
}

impl ReplyMemory {
    /// Returns the memory of these replies.
    #[inline]
    pub fn of(reply: &Reply) -> ReplyMemory {
        let shared = reply.shared_memory();
        ReplyMemory { own: reply.memory().saturating_sub(shared), spare: spare_bytes(reply), shared }
    }
}

#[inline]
pub(crate) fn spare_bytes(reply: &Reply) -> usize {
    match reply.copied() {
        ..=SMALL => 0,
        used => (reply.capacity() - used).min(MOST_SPARE),
    }
}

/// Commands that are parsed, and wait until their client has read replies, or until there is memory for the next one.
#[derive(Debug)]
pub struct Deferred {
    /// The commands.
    pub commands: OwnedBatch,
    /// The bytes that have to be reserved for the reply to the first of them, or 0.
    pub needs: usize,
}

/// The flow control of one connection.
#[derive(Debug, Default)]
pub struct Flow {
    /// Whether its commands run, and whether it is read.
    pub pace: Pace,
    /// Its part of the budget.
    pub holding: Holding,
    /// Its place among the reads that wait for memory.
    pub(crate) ticket: Option<Ticket>,
    /// When its commands were last deferred, unix milliseconds.
    pub deferred_ms: u64,
    /// Whether it is in `FlowControl::watched`.
    pub(crate) is_watched: bool,
    /// The bytes of the commands that have left the connection. They count as its input until they are answered.
    pub departed: usize,
    /// How many commands were parsed since its last long reply.
    pub short_run: usize,
}
