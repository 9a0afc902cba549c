//! Which commands get `OOM`. Workers have to be able to drain a queue that has filled the node.
//!
//! 1. A node without eviction refuses a write that would take it above `maxmemory`. The write has to leave as much free as it brings,
//!    so that the small writes of a worker fit afterwards. A script or a transaction is asked once, for all that it brings.
//! 2. A command that only moves an element to another list also runs a little above `maxmemory`.
//! 3. With compression, so do RESTORE, imports and the tools: the keys of a full node have to fit into another one, whose
//!    dictionary may be a little worse.

use super::{Caller, Request};
use crate::Engine;
use commands::dump::pieces::DRAFT;
use commands::table::Trait;
use resp::Args;
use state::clients::Session;

/// With fewer free bytes, the writes of one turn could fill the node, so each is looked at.
const NEARLY_FULL: i64 = 16 << 20;
/// The most bytes that rule 1 asks for. The buffer budget counts the arguments of a larger command.
const MOST_NEEDED: usize = 1 << 20;
/// Rule 2 holds up to one of so many parts of `maxmemory` above it.
const LEEWAY: i64 = 64;

/// What the keys left of `maxmemory` when the core has last looked.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FreeMemory {
    bytes: i64,
    /// What the keys of this core took then.
    own_bytes: i64,
    /// How many cores may be taking memory at this moment.
    pub active_cores: u8,
}

impl Engine {
    /// Sets how many bytes the keys of the node leave of `maxmemory`. So many `active_cores` may be using them up.
    #[inline]
    pub fn set_free_memory(&mut self, bytes: i64, active_cores: u8) {
        self.free_memory = FreeMemory { bytes, own_bytes: self.keyspace.own_memory(), active_cores };
        self.gates.is_nearly_full = self.settings.maxmemory != 0
            && self.settings.victims.is_none()
            && !self.facts.replication.is_replica
            && bytes - self.facts.node.budget.balance().counted() < NEARLY_FULL
            && !self.keyspace.may_compress_more();
    }

    /// Returns whether a command that needs memory is refused, on a node that is full or nearly so.
    #[cold]
    pub(super) fn lacks_memory(&self, session: &Session, request: &Request<'_>) -> bool {
        let FreeMemory { bytes, own_bytes, active_cores } = self.free_memory;
        let grown = self.keyspace.own_memory() - own_bytes;
        let (free, limit) =
            (bytes - grown.max(grown * i64::from(active_cores)), self.settings.maxmemory as i64);
        if request.row.has(Trait::MovesElement) && limit != 0 {
            return free < -limit / LEEWAY;
        }
        if self.config.value_compression() && limit != 0 && is_copy(session, request) {
            return free < -self.keyspace.leeway_of_copies(limit);
        }
        let of_whole = match request.caller {
            Caller::Script(rights) => rights.argument_bytes,
            Caller::Exec => session.queued_memory(),
            _ => 0,
        };
        let needed = (2 * request.args.sent_len().max(of_whole)).min(MOST_NEEDED) as i64;
        self.gates.out_of_memory || free - self.facts.node.budget.balance().counted() < needed
    }
}

/// Rule 3: returns whether a command brings a key of another node, or a piece of one.
fn is_copy(session: &Session, request: &Request<'_>) -> bool {
    request.row.has(Trait::StoresCopy) || is_part_of_copy(session, request.args)
}

/// Returns whether a command belongs to an import of slots, or adds to the draft of a key.
#[inline]
pub(crate) fn is_part_of_copy(session: &Session, args: Args<'_>) -> bool {
    session.is_import() || args.iter().nth(1).is_some_and(|key| key.starts_with(DRAFT.as_bytes()))
}
