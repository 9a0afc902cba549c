//! The gates at which commands wait: which commands wait for each reason, and what goes on meanwhile.
//!
//! | reason | who waits | commands with locks | imports | expiry, eviction |
//! |---|---|---|---|---|
//! | `ClientPause` | writes, or all commands | wait | wait | stop |
//! | `Failover`, `Lease`, `LogBacklog`, `AofStart` | writes | wait | wait | stop |
//! | `FullTurn` | writes | go on | wait | go on |
//! | `SlowReplica` | writes, once for each batch | wait | wait | go on |
//! | `Migration` | writes to the held slots | wait | wait | go on in other slots |
//! | `ClusterBus` | publishers; scripts if the bus is far behind | wait | wait | go on |
//! | `Indexes` | writes of documents, or all that need memory | wait | wait | go on |
//! | `Eviction` | all that need memory | wait | wait | go on |
//! | `Buffers` | pops and scripts whose replies were long (`overdraft.rs`) | wait | go on | go on |
//!
//! Shares of the order and the primary's stream wait for none of these. `Loading` and `SyncLeader` belong to gates that may also refuse
//! (`gates.rs`), and so does the `Failover` of a plain port.

use super::{BusLoad, Caller, Gates, IndexGate, Loading, PlainGate, Request, Shut, SyncGate};
use crate::Engine;
use commands::table::{Categories, Flags, Trait};
use commands::{Command, Run};
use resp::Args;
use state::clients::Session;
use state::flow::budget::Overdrawn;
use state::statistics::WaitReason;

/// The reasons for which the node holds all changes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeldWrites(u8);

impl HeldWrites {
    /// Nothing is held.
    pub const NONE: HeldWrites = HeldWrites(0);
    const REASONS: [WaitReason; 4] =
        [WaitReason::Failover, WaitReason::Lease, WaitReason::LogBacklog, WaitReason::AofStart];

    /// Returns the set with one more reason, if that `holds`.
    pub fn with(self, reason: WaitReason, holds: bool) -> HeldWrites {
        let at =
            HeldWrites::REASONS.iter().position(|it| *it == reason).expect("such a reason holds all changes");
        HeldWrites(self.0 | u8::from(holds) << at)
    }

    /// Returns the first reason, if there is any.
    #[inline]
    pub fn reason(self) -> Option<WaitReason> {
        HeldWrites::REASONS.get(self.0.trailing_zeros() as usize).copied()
    }
}

impl Gates {
    /// Whether writes wait, of clients and of the core's own.
    #[inline]
    pub fn hold_writes(&self) -> bool {
        self.held_writes != HeldWrites::NONE || self.pause.until_ms != 0
    }

    /// Whether commands wait for the node's disk, its replicas, its bus, its indexes, eviction, a hand-over or the next turn.
    pub fn wait_for_node(&self) -> bool {
        self.held_writes != HeldWrites::NONE
            || self.turn_is_full
            || self.is_throttled
            || self.slots_held
            || self.sync.lets_wait()
            || self.bus != BusLoad::KeepsUp
            || self.indexes != IndexGate::Open
            || self.is_eviction_behind
    }

    /// Returns a bit for each condition that holds, and at whose end the commands at the gates have to ask again.
    pub fn conditions(&self) -> u32 {
        let conditions = [
            self.pause.until_ms != 0,
            self.turn_is_full,
            self.is_throttled,
            self.slots_held,
            self.bus >= BusLoad::Behind,
            self.bus == BusLoad::FarBehind,
            self.indexes >= IndexGate::Documents,
            self.indexes == IndexGate::Memory,
            self.is_eviction_behind,
            self.overdrawn >= Overdrawn::Large,
            self.overdrawn == Overdrawn::All,
            matches!(self.loading, Loading::Since(_)),
            self.loading == Loading::Over,
            self.sync == SyncGate::Pause,
            self.sync == SyncGate::Doubt,
            self.plain == PlainGate::Open,
            self.plain == PlainGate::Pause,
            self.plain == PlainGate::Away,
        ];
        conditions.into_iter().fold(u32::from(self.held_writes.0), |bits, holds| bits << 1 | u32::from(holds))
    }
}

impl Engine {
    /// Fails with the first reason of the table for which a command with these flags waits.
    pub(super) fn meet_waits(
        &self,
        session: &Session,
        request: &Request<'_>,
        flags: Flags,
    ) -> Result<(), Shut> {
        let gates = &self.gates;
        let (is_paused, held) = (gates.pause.until_ms != 0, gates.held_writes.reason());
        let may_write = || {
            let mut may_write = flags.has(Flags::WRITE);
            request.for_each_command(session, |_, row, args| may_write |= self.may_replicate(row, args));
            may_write
        };
        Err(Shut::Waits(match held {
            _ if is_paused && (may_write() || !gates.pause.writes_only && !session.is_inquiry) => {
                WaitReason::ClientPause
            }
            Some(reason) if may_write() => reason,
            _ if gates.turn_is_full && !request.has_locks && may_write() => WaitReason::FullTurn,
            _ if gates.slots_held && self.changes_held_slot(session, request) => WaitReason::Migration,
            _ if gates.bus != BusLoad::KeepsUp && self.waits_for_bus(session, request) => {
                WaitReason::ClusterBus
            }
            _ if gates.indexes != IndexGate::Open && self.waits_for_indexes(session, request) => {
                WaitReason::Indexes
            }
            _ if gates.is_eviction_behind && self.waits_for_memory(session, request) => WaitReason::Eviction,
            _ if gates.overdrawn != Overdrawn::No && self.waits_for_room(session, request) => {
                WaitReason::Buffers
            }
            _ if gates.is_throttled && !session.has_passed_throttle && may_write() => WaitReason::SlowReplica,
            _ => return Ok(()),
        }))
    }

    /// Whether a command may change a key of a slot that is held, or all keys. Reads count if they are held, too.
    #[cold]
    fn changes_held_slot(&self, session: &Session, request: &Request<'_>) -> bool {
        let (Some(held), mut changes) = (&self.exports.held, false) else { return false };
        request.for_each_command(session, |_, row, args| match row.run {
            Run::EveryCore(_) => changes |= row.is_write(),
            // A new shard has got the libraries as they were when the hold began.
            Run::Here(_) | Run::Script(_) if row.is_write() => changes = true,
            Run::Keys(_) | Run::Script(_)
                if self.holds_reads() || row.may_write() && !self.calls_reader(row, args) =>
            {
                changes |= self.may_name_other_slots(row);
                row.for_each_slot(args, |slot| changes |= held.contains(slot));
            }
            _ => {}
        });
        changes || self.holds_reads() && self.shows_any(session, request, held)
    }

    /// Whether a command that is no write may yet write or publish.
    fn may_replicate(&self, row: &Command, args: Args<'_>) -> bool {
        row.flags.has(Flags::MAY_REPLICATE) && !self.calls_reader(row, args)
    }

    /// Whether a command waits while the bus is behind. A script that only reads cannot publish.
    fn waits_for_bus(&self, session: &Session, request: &Request<'_>) -> bool {
        let (holds_scripts, mut waits) = (self.gates.bus == BusLoad::FarBehind, false);
        request.for_each_command(session, |_, row, args| {
            let is_held_script = holds_scripts && matches!(row.run, Run::Script(_));
            waits |= row.has(Trait::Publishes) || is_held_script && self.may_replicate(row, args);
        });
        waits
    }

    /// Whether a command may need memory. A script does not tell.
    fn may_need_memory(&self, row: &Command, args: Args<'_>) -> bool {
        row.flags.has(Flags::DENYOOM) || matches!(row.run, Run::Script(_)) && self.may_replicate(row, args)
    }

    /// Whether a command waits until memory is freed. A transaction does so as a whole.
    #[cold]
    fn waits_for_memory(&self, session: &Session, request: &Request<'_>) -> bool {
        let mut waits = false;
        request.for_each_command(session, |_, row, args| waits |= self.may_need_memory(row, args));
        waits && !matches!(request.caller, Caller::Queue)
    }

    /// Whether a command waits while indexes are behind. A transaction does so as a whole.
    #[cold]
    fn waits_for_indexes(&self, session: &Session, request: &Request<'_>) -> bool {
        const OF_DOCUMENTS: Categories = Categories::HASH.or(Categories::JSON).or(Categories::KEYSPACE);
        if self.gates.indexes == IndexGate::Memory {
            return self.waits_for_memory(session, request);
        }
        let mut waits = false;
        request.for_each_command(session, |db, row, args| {
            let is_of_documents = matches!(row.run, Run::Keys(_)) && row.categories.has(OF_DOCUMENTS);
            if (is_of_documents || matches!(row.run, Run::Script(_))) && self.may_need_memory(row, args) {
                let _ = row.for_each_key(args, |at| waits |= self.keyspace.observes(db, args.get(at)));
            }
        });
        waits && !matches!(request.caller, Caller::Queue)
    }
}
