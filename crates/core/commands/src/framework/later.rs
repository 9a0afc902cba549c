//! Commands that cannot be answered in one go: what a handler asks `node` to do instead.
//!
//! ```text
//!     handler --> Later::Key(Wait)       no key has what it wants yet: `node` lets the command wait (`blocking.rs`)
//!             --> Later::Steps(Steps)    it would occupy its core for long: `node` does it in steps
//! ```
//!
//! A handler that asks for this has replied nothing and changed nothing.

use crate::framework::dump::portable::{Portable, Rewriting};
use crate::framework::dump::value::to_write;
use crate::framework::{Exec, Wait};
use keyspace::ValueRef;
use rdb::dump::COMMON_VERSION;
use rdb::{Corrupt, Dump, Limits, Restore, Value};
use resp::Args;
use std::sync::Arc;

/// Why a command is not answered yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Later {
    /// The command waits for a key.
    Key(Wait),
    /// The command is done in steps.
    Steps(Steps),
    /// The command only reads, and waits until there is room for a reply of so many bytes.
    Room(usize),
}

/// The work that `node` does in steps for a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Steps {
    /// Write the value of the command's first key as a payload, which is the reply.
    Dump,
    /// Read the command's payload (argument 3). Then the handler runs again and finds the value in
    /// [`Exec::restored`].
    Restore,
    /// Send the command's keys to another server.
    Migrate(Box<Migration>),
}

/// The arguments of MIGRATE, except for the keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Migration {
    /// Name or address of the target.
    pub host: Vec<u8>,
    /// The port, as the client wrote it.
    pub port: Vec<u8>,
    /// The database on the target.
    pub db: i64,
    /// How long the target may take for each answer, in milliseconds.
    pub timeout_ms: u64,
    /// Whether the keys also stay here.
    pub copy: bool,
    /// Whether existing keys on the target are replaced.
    pub replace: bool,
    /// The password, and the user if one is named.
    pub auth: Option<(Option<Vec<u8>>, Vec<u8>)>,
}

/// Payloads and values of more bytes than this are written and read in steps.
pub const STEPS_FROM: usize = 64 << 10;
/// The approximate number of bytes in one piece of a payload.
const PIECE: usize = 1 << 20;

impl Exec<'_> {
    /// Asks `node` to do the command in steps. Returns false, and asks nothing, where that is not allowed, for
    /// example in a transaction.
    pub(crate) fn take_steps(&mut self, steps: Steps) -> bool {
        if self.may_take_steps {
            *self.later = Some(Later::Steps(steps));
        }
        self.may_take_steps
    }
}

/// A payload that is being written. It is kept in pieces, so that it is never copied as a whole.
pub struct Dumping {
    dump: Dump,
    pieces: Vec<Arc<Vec<u8>>>,
    piece: Vec<u8>,
}

impl Dumping {
    /// Makes a payload to which nothing has been written.
    pub fn new() -> Dumping {
        Dumping { dump: Dump::new(COMMON_VERSION), pieces: Vec::new(), piece: Vec::new() }
    }

    /// Writes about `budget` bytes more, and returns whether the payload is complete. The value must be the
    /// same at each step.
    pub fn step(&mut self, value: ValueRef<'_>, budget: usize) -> bool {
        let done = self.dump.step(to_write(value), budget, &mut self.piece);
        if done || self.piece.len() >= PIECE {
            self.pieces.push(Arc::new(std::mem::take(&mut self.piece)));
        } else if self.piece.capacity() < PIECE && self.piece.len() > STEPS_FROM / 2 {
            // The payload is going to be long: with this much room the piece grows without being copied.
            self.piece.reserve_exact(PIECE + STEPS_FROM);
        }
        done
    }

    /// Returns the payload. It must be complete.
    pub fn into_pieces(self) -> Vec<Arc<Vec<u8>>> {
        self.pieces
    }
}

impl Default for Dumping {
    fn default() -> Dumping {
        Dumping::new()
    }
}

/// The result of reading a payload.
pub struct Restored {
    /// The value, or what is wrong with the payload.
    pub(crate) value: Result<Value, Corrupt>,
    /// What is logged in place of the payload.
    pub(crate) portable: Option<Portable>,
}

/// A payload that is being read.
#[derive(Default)]
pub struct Restoring {
    restore: Restore,
    /// The complete value, while it is written again for the log.
    rewriting: Option<Box<(Value, Rewriting)>>,
}

impl Restoring {
    /// Does about `budget` bytes more of the work for a RESTORE, whose changes may be logged. Returns the result once the
    /// payload is read or has turned out to be damaged, else `None`. The arguments must be the same at each step.
    pub fn step(
        &mut self,
        args: Args<'_>,
        is_logged: bool,
        limits: &Limits,
        budget: usize,
    ) -> Option<Restored> {
        let (key, payload) = (args.get(1), args.get(3));
        if let Some((value, rewriting)) = self.rewriting.as_deref_mut() {
            let is_over = rewriting.step(key, value, budget);
            let (value, rewriting) = *self.rewriting.take_if(|_| is_over)?;
            return Some(Restored { value: Ok(value), portable: rewriting.finish() });
        }
        let value = self.restore.step(payload, limits, budget).transpose()?;
        let logged = value.as_ref().ok().filter(|_| is_logged);
        match (logged.and_then(|value| Rewriting::begin(key, payload, value)), value) {
            (Some(rewriting), Ok(value)) => {
                self.rewriting = Some(Box::new((value, rewriting)));
                None
            }
            (_, value) => Some(Restored { value, portable: None }),
        }
    }
}
