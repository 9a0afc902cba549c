//! Whether the commands of a batch still run if their client has left while they waited.
//!
//! | the batch has waited | the client has closed | the node has ended the client (CLIENT KILL, limits) |
//! |---|---|---|
//! | [`Delay::None`] | they run | they run |
//! | [`Delay::Turn`] | they run | they are dropped |
//! | [`Delay::Held`] | they run; after a second only up to a blocking pop, whose element nobody might get | they are dropped |
//! | [`Delay::Memory`] | they run; after a second only up to any pop, script or transaction | they are dropped |
//! | [`Delay::Pause`] | they are dropped, as in Redis | they are dropped |
//!
//! A client that has closed may still read (`clients/half_closed.rs`), so back pressure must not cut off its pipeline.
//!
//! The batch may wait on any core, and a message could come behind the end of its wait. So it shares a flag with its connection.
//! Only a batch that has waited reads the flag. What a closed client has sent behind it has waited as long, and inherits its delay.

use crate::message::batch::{Batch, Work};
use commands::table::Flags;
use commands::{Now, Table};
use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

/// After so many milliseconds, a client that has closed is taken to have given up its pop.
const PATIENCE_MS: u64 = 1_000;

const CLOSED: u8 = 1;
const ENDED: u8 = 2;

/// Whether a client has left. A connection has no flag before its first batch, and a batch without a client never has one.
#[derive(Debug, Default)]
pub struct Presence(Option<Arc<AtomicU8>>);

impl Presence {
    /// Returns the same flag, for a batch.
    pub fn share(&mut self) -> Presence {
        Presence(Some(Arc::clone(self.0.get_or_insert_default())))
    }

    /// The client has closed by itself, or the node has ended it.
    pub fn leave(&self, by_itself: bool) {
        if let Some(flag) = &self.0 {
            flag.fetch_max(if by_itself { CLOSED } else { ENDED }, Ordering::Release);
        }
    }
}

/// For what a batch has waited. Of several delays, the later one in this list counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Delay {
    /// For nothing.
    #[default]
    None,
    /// For its turn among the commands of other clients.
    Turn,
    /// For a key, or at a gate that the node has shut for its disk, its replicas or its bus. Of several beginnings, in unix
    /// milliseconds, the earliest counts.
    Held(Reverse<u64>),
    /// The same, for the buffer budget. Other clients are served meanwhile, so a worker times out and comes back.
    Memory(Reverse<u64>),
    /// For the end of CLIENT PAUSE, or of a hold that has lasted for a second, as in a failover that does not get on.
    Pause,
}

impl Delay {
    /// The batch goes on. If there was a pause, the client has outlasted it.
    #[inline]
    pub fn go_on(&mut self) {
        if *self == Delay::Pause {
            *self = Delay::Turn;
        }
    }

    /// Whether a client that has closed is taken to have given up its pops.
    pub fn is_too_long(self, now: Now) -> bool {
        let (Delay::Held(since_ms) | Delay::Memory(since_ms)) = self else { return false };
        now.unix_ms().abs_diff(since_ms.0) >= PATIENCE_MS
    }
}

impl Batch {
    /// Whether the next command, or its transaction, has done a part of its work. To read the payload of RESTORE is none.
    pub(crate) fn has_begun(&self) -> bool {
        self.work.as_deref().is_some_and(|work| !matches!(work, Work::Restored(_)))
            || self.transaction.as_ref().is_some_and(|running| running.has_begun())
    }

    /// Whether the next command and those behind it are to be dropped. There has to be a next command.
    #[inline]
    pub(crate) fn is_unwanted(&self, now: Now) -> bool {
        if self.delay == Delay::None || self.has_begun() {
            return false;
        }
        match self.presence.0.as_ref().map(|flag| flag.load(Ordering::Acquire)) {
            Some(ENDED) => true,
            Some(CLOSED) => self.delay == Delay::Pause || self.delay.is_too_long(now) && self.pops_next(),
            _ => false,
        }
    }

    /// Whether the next command is one like BLPOP or XREADGROUP, outside of a transaction. After a wait for memory, LPOP and scripts count, too.
    fn pops_next(&self) -> bool {
        let Some((_, row)) = Table::standard().find(self.commands.args(self.next)) else { return false };
        matches!(self.delay, Delay::Memory(_)) && row.makes_long_reply_once()
            || self.session.transaction.is_none() && row.flags.has(Flags::BLOCKING) && row.is_write()
    }
}
