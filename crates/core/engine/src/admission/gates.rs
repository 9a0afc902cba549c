//! The gates: reasons in the state of a node to refuse a command, or to let it wait.

use super::{Caller, HeldWrites, KeysAre, Request, Shut};
use crate::Engine;
use crate::shown::has_data;
use commands::table::{Flags, Trait};
use commands::{Command, Run};
use replication::sync::Stage;
use resp::{Args, Protocol};
use slot::SlotSet;
use state::clients::Session;
use state::error::CommandError;
use state::facts::DiskFault;
use state::flow::budget::Overdrawn;
use state::replication::FailoverState;
use state::statistics::WaitReason;

/// A gate, named for what it looks at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gate {
    /// A client of a plain port is served only by a primary that stays one.
    Plain,
    /// CLUSTER needs a node in cluster mode.
    ClusterMode,
    /// The cluster serves, and the command's slot is this node's: otherwise MOVED, CROSSSLOT or CLUSTERDOWN.
    Slots,
    /// The keys in a slot that is moving are on this node: otherwise ASK or TRYAGAIN.
    MovingKeys,
    /// A standalone replica sends a client to its primary, if the client follows redirections.
    Redirect,
    /// A subscriber that speaks RESP2 may use few commands.
    Subscribed,
    /// `maxmemory`.
    Memory,
    /// The AOF or the last snapshot could not be written.
    Disk,
    /// `min-replicas-to-write`.
    Replicas,
    /// `replica-read-only`.
    ReadOnly,
    /// `replica-serve-stale-data`.
    Stale,
    /// Data is being loaded.
    Loading,
    /// A script has passed `busy-reply-threshold`.
    BusyScript,
    /// With sync commit, only a leader serves data.
    Sync,
    /// CLIENT PAUSE, and writes and messages that the node holds back (`waits.rs`).
    Pause,
    /// Some commands cannot be queued.
    InTransaction,
    /// EXEC needs a MULTI.
    AfterMulti,
    /// EXEC needs a transaction of which no command was refused.
    AllQueued,
    /// Some commands cannot be called by a script.
    InScript,
    /// A script that has promised only to read does not write.
    ReadOnlyScript,
    /// `script-memory-limit` bounds what a script writes.
    ScriptLog,
    /// A script with a header stays in one slot of a cluster. No script goes on to change a slot that is held.
    ScriptSlot,
}

impl Gate {
    /// The gates that only scripts meet. They may be shut while all others are open.
    pub(super) const OF_SCRIPTS: [Gate; 4] =
        [Gate::InScript, Gate::ReadOnlyScript, Gate::ScriptLog, Gate::ScriptSlot];

    /// Whether EXEC answers a refusal at this gate with EXECABORT and the reason.
    pub(super) fn discards_transaction(self) -> bool {
        !matches!(self, Gate::AfterMulti | Gate::AllQueued | Gate::Slots | Gate::MovingKeys | Gate::Redirect)
    }
}

/// CLIENT PAUSE as a core knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pause {
    /// Unix milliseconds of its end; 0 when there is none.
    pub until_ms: u64,
    /// Reads pass.
    pub writes_only: bool,
}

/// Whether data is being loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Loading {
    /// No: the keys may be read.
    #[default]
    No,
    /// Since this moment, unix milliseconds. Commands wait, as they do in Redis, which takes none while it loads little.
    Since(u64),
    /// For so long that commands are refused.
    Long,
    /// The load is over, and another core may not know that yet. All commands wait, so that no client sees the end of a load
    /// before another one is refused.
    Over,
}

/// What sync commit does to commands with data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncGate {
    /// The commands run.
    #[default]
    Open,
    /// The node is a replica. It does not know what is committed, and serves no command with keys.
    Replica,
    /// The node is a primary that does not lead.
    Down,
    /// The in-sync set has fewer replicas than `min-sync-replicas`.
    NoReplicas,
    /// The node is about to serve, or to hand over: the commands wait.
    Pause,
    /// Another shard may serve some of the node's slots. Commands that would show their keys without naming them wait.
    Doubt,
    /// That has lasted for long: they are refused.
    LongDoubt,
}

impl SyncGate {
    /// Whether commands wait until the gate changes.
    pub fn lets_wait(self) -> bool {
        matches!(self, SyncGate::Pause | SyncGate::Doubt)
    }
}

/// What the node does with the commands of clients of a plain port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PlainGate {
    /// They run.
    #[default]
    Open,
    /// They wait, because a replica may be about to take over.
    Pause,
    /// They do not run here: their clients leave the core.
    Away,
}

/// Whether the cluster bus keeps up with what clients publish.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum BusLoad {
    /// Nobody waits.
    #[default]
    KeepsUp,
    /// Commands and transactions that publish wait.
    Behind,
    /// Scripts wait, too, since they do not tell whether they publish.
    FarBehind,
}

/// Which writes wait until indexes have done their work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum IndexGate {
    /// None.
    #[default]
    Open,
    /// Commands that may add documents wait, because too many vectors are not linked yet.
    Documents,
    /// All commands that need memory wait, because too much memory is not freed yet.
    Memory,
}

/// The state of the gates that are the same for all clients, each true where it is shut.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gates {
    /// No memory is left for commands that need some.
    pub out_of_memory: bool,
    /// So little memory is left that it depends on a command's size whether it is refused.
    pub is_nearly_full: bool,
    /// Eviction is behind, and this core has no key that it could evict now: commands that need memory wait.
    pub is_eviction_behind: bool,
    /// Replies have overdrawn the buffer budget: commands wait that may make long ones, and cannot wait afterwards.
    pub overdrawn: Overdrawn,
    /// What is written could not be kept on the disk: no writes.
    pub disk: Option<DiskFault>,
    /// The disk hangs, and only Sentinel could let a replica take over: PING is refused.
    pub disk_stalls: bool,
    /// Too few replicas follow closely: no writes.
    pub no_replicas: bool,
    /// A replica takes no writes of its clients.
    pub read_only: bool,
    /// The node is a replica outside of a cluster: it redirects the clients that have asked for that.
    pub redirects: bool,
    /// A replica without its primary does not answer from old data.
    pub stale: bool,
    /// The data is being loaded.
    pub loading: Loading,
    /// A script takes long, and whether it is a function.
    pub busy_script: Option<bool>,
    /// A script took long on some core when this turn began. Commands without keys may be refused because of it.
    pub stuck_somewhere: bool,
    /// Writes wait: the node hands over, or whoever reads the log is behind.
    pub held_writes: HeldWrites,
    /// New writes of clients wait for the next turn, because this one has changed enough. That can be so in every turn, so eviction,
    /// expiry and commands that have been admitted go on. That includes those with locks, which may always come late in a turn.
    pub turn_is_full: bool,
    /// Writes of clients wait for their turn, because a replica is behind. Eviction and expiry go on.
    pub is_throttled: bool,
    /// Writes to some slots wait: these are about to move.
    pub slots_held: bool,
    /// Sync commit.
    pub sync: SyncGate,
    /// The background work of indexes.
    pub indexes: IndexGate,
    /// The plain port.
    pub plain: PlainGate,
    /// The cluster bus.
    pub bus: BusLoad,
    /// CLIENT PAUSE.
    pub pause: Pause,
}

impl Gates {
    /// All are open.
    pub const OPEN: Gates = Gates {
        out_of_memory: false,
        is_nearly_full: false,
        is_eviction_behind: false,
        overdrawn: Overdrawn::No,
        disk: None,
        disk_stalls: false,
        no_replicas: false,
        read_only: false,
        redirects: false,
        stale: false,
        loading: Loading::No,
        busy_script: None,
        stuck_somewhere: false,
        held_writes: HeldWrites::NONE,
        turn_is_full: false,
        is_throttled: false,
        slots_held: false,
        sync: SyncGate::Open,
        indexes: IndexGate::Open,
        plain: PlainGate::Open,
        bus: BusLoad::KeepsUp,
        pause: Pause { until_ms: 0, writes_only: false },
    };
}

impl Engine {
    /// Asks one gate about a command that has these flags.
    #[inline(always)]
    pub(super) fn meet(
        &self,
        gate: Gate,
        session: &Session,
        request: &Request<'_>,
        flags: Flags,
    ) -> Result<(), Shut> {
        let Request { row, caller, .. } = *request;
        let (gates, writes) = (&self.gates, flags.has(Flags::WRITE));
        let error = match gate {
            Gate::Plain if session.is_plain && gates.plain != PlainGate::Open => {
                return Err(Shut::Waits(WaitReason::Failover));
            }
            // Another core may have sent this client away already.
            Gate::Plain if gates.plain == PlainGate::Pause && row.has(Trait::BringsClient) => {
                return Err(Shut::Waits(WaitReason::Failover));
            }
            Gate::ClusterMode
                if matches!(row.run, Run::Cluster(_))
                    && (self.facts.routing.is_none() || session.is_plain) =>
            {
                CommandError::not_a_cluster()
            }
            Gate::Slots => return Ok(self.check_slots(session, request)?),
            Gate::MovingKeys if request.keys == KeysAre::Here => {
                return Ok(self.look_for_keys(session, request)?);
            }
            Gate::Redirect if gates.redirects && session.follows_redirects => {
                let mut writes = writes;
                request.for_each_command(session, |_, row, args| {
                    writes = writes || self.calls_writer(row, args)
                });
                return self.redirect(session, writes, flags.has(Flags::READONLY));
            }
            Gate::Subscribed
                if session.protocol == Protocol::Resp2
                    && session.is_subscribed()
                    && !row.runs_while_subscribed() =>
            {
                CommandError::only_in_subscribed_mode(row.name)
            }
            Gate::Memory
                if (gates.out_of_memory || gates.is_nearly_full)
                    && flags.has(Flags::DENYOOM)
                    && self.lacks_memory(session, request) =>
            {
                CommandError::OutOfMemory
            }
            Gate::Disk => match gates.disk {
                // Sentinel learns from PING that this node cannot keep its data, and lets a replica take over.
                Some(fault) if writes || row.has(Trait::ChecksHealth) && !session.in_script => {
                    CommandError::disk_fault(fault)
                }
                None if gates.disk_stalls && row.has(Trait::ChecksHealth) && !session.in_script => {
                    CommandError::disk_stalls()
                }
                _ => return Ok(()),
            },
            Gate::Replicas if gates.no_replicas && writes => CommandError::NoReplicas,
            Gate::ReadOnly if gates.read_only && writes => CommandError::ReadOnly,
            Gate::ReadOnly if session.is_import() && !self.facts.role().is_primary() => {
                CommandError::ReadOnly
            }
            Gate::Stale if gates.stale && !flags.has(Flags::STALE) => CommandError::MasterDown,
            // A share comes from a core that has opened already.
            Gate::Loading if gates.loading == Loading::Over => match caller {
                Caller::Share => return Ok(()),
                _ => return Err(Shut::Waits(WaitReason::Loading)),
            },
            Gate::Loading if gates.loading != Loading::No && !flags.has(Flags::LOADING) => {
                match gates.loading {
                    // A command of the order cannot wait for the end of a load.
                    Loading::Since(_) if !matches!(caller, Caller::Share) => {
                        return Err(Shut::Waits(WaitReason::Loading));
                    }
                    _ => CommandError::Loading,
                }
            }
            Gate::BusyScript => match self.script_in_the_way(session, request, flags) {
                Some(is_function) => CommandError::busy_script(is_function),
                None => return Ok(()),
            },
            Gate::Sync if gates.sync != SyncGate::Open => return self.meet_sync_gate(session, request),
            Gate::Pause => return self.meet_waits(session, request, flags),
            Gate::InTransaction if flags.has(Flags::NO_MULTI) => CommandError::not_in_transaction(),
            Gate::AfterMulti if session.transaction.is_none() => CommandError::without_multi("EXEC"),
            Gate::AllQueued if session.transaction.as_ref().is_some_and(|queued| queued.has_failed) => {
                CommandError::exec_aborted()
            }
            _ if Gate::OF_SCRIPTS.contains(&gate) => return Ok(self.meet_in_script(gate, request)?),
            _ => return Ok(()),
        };
        Err(error.into())
    }

    /// Returns what [`Gates::sync`] has to be. The cluster and the hub tell the cores of a change one after the other.
    /// `role_changes` says whether writes are held for a failover, after which clients are redirected.
    pub fn sync_gate(&self, role_changes: bool) -> SyncGate {
        let Some(routing) = &self.facts.routing else { return SyncGate::Open };
        let (status, facts) = (&routing.sync, &self.facts.replication);
        match facts.sync.periods.stage() {
            Stage::Off if !status.is_on => SyncGate::Open,
            _ if self.facts.role().follows() => SyncGate::Replica,
            _ if status.is_on && !status.leads && role_changes => SyncGate::Pause,
            _ if status.is_on && !status.leads => SyncGate::Down,
            _ if status.lacks_replicas => SyncGate::NoReplicas,
            Stage::Serves if routing.in_doubt.is_empty() => SyncGate::Open,
            Stage::Serves if status.waits_for.is_none() => SyncGate::Doubt,
            Stage::Serves => SyncGate::LongDoubt,
            Stage::Off | Stage::Waits | Stage::Pauses => SyncGate::Pause,
        }
    }

    #[cold]
    fn meet_sync_gate(&self, session: &Session, request: &Request<'_>) -> Result<(), Shut> {
        let (mut shows, mut has_keys) = (false, false);
        request.for_each_command(session, |_, row, _| shows |= has_data(row) && !session.is_inquiry);
        request.for_each_key(session, |_, _| has_keys = true);
        match self.gates.sync {
            SyncGate::Replica if shows && has_keys => Err(CommandError::ClusterDown.into()),
            SyncGate::Down if shows => Err(CommandError::ClusterDown.into()),
            SyncGate::NoReplicas if shows => Err(CommandError::NoReplicas.into()),
            // A command of the order cannot wait. Its reply does.
            SyncGate::Pause if shows && !matches!(request.caller, Caller::Share) => {
                Err(Shut::Waits(WaitReason::SyncLeader))
            }
            SyncGate::Doubt if self.shows_slot_in_doubt(session, request) => {
                Err(Shut::Waits(WaitReason::SyncLeader))
            }
            SyncGate::LongDoubt if self.shows_slot_in_doubt(session, request) => {
                Err(CommandError::TryAgain.into())
            }
            _ => Ok(()),
        }
    }

    fn shows_slot_in_doubt(&self, session: &Session, request: &Request<'_>) -> bool {
        self.facts.routing.as_ref().is_some_and(|routing| self.shows_any(session, request, &routing.in_doubt))
    }

    /// Whether the reply to a request may depend on keys of these slots that its commands do not name.
    pub(super) fn shows_any(&self, session: &Session, request: &Request<'_>, slots: &SlotSet) -> bool {
        let mut shows = matches!(request.caller, Caller::Exec) && session.watched.is_some();
        request.for_each_command(session, |_, row, args| shows |= self.shows_unnamed_keys(row, args, slots));
        shows && !session.is_inquiry && !matches!(request.caller, Caller::Share)
    }

    /// Whether a command may show keys of these slots that it does not name, as KEYS and DBSIZE do.
    pub(super) fn shows_unnamed_keys(&self, row: &Command, args: Args<'_>, slots: &SlotSet) -> bool {
        match row.run {
            Run::EveryCore(_) => has_data(row),
            Run::Slot(slot_of, _) => slot_of(args).is_some_and(|slot| slots.contains(slot)),
            _ => row.reach.is_some() && self.settings.cross_slot || self.may_name_other_slots(row),
        }
    }

    /// Whether the further keys of a command may be in any slot. That takes a node that has all slots.
    pub(super) fn may_name_other_slots(&self, row: &Command) -> bool {
        row.further.is_some()
            && self.settings.cross_slot
            && self.facts.routing.as_ref().is_some_and(|routing| routing.mine == SlotSet::full())
    }

    /// Checks that a command which writes or reads keys need not go to the primary of this standalone replica.
    pub(super) fn redirect(&self, session: &Session, writes: bool, reads: bool) -> Result<(), Shut> {
        let facts = &self.facts.replication;
        let is_due =
            self.gates.redirects && session.follows_redirects && (writes || reads && !session.readonly);
        match facts.primary.as_ref().filter(|_| is_due) {
            None => Ok(()),
            // The other node is still a replica, and would send the client back. The end of the hold wakes the command.
            Some(_)
                if facts.failover == FailoverState::InProgress
                    && self.gates.held_writes != HeldWrites::NONE =>
            {
                Err(Shut::Waits(WaitReason::Failover))
            }
            Some(primary) => Err(CommandError::redirect(&primary.host, primary.port).into()),
        }
    }

    /// Tells whether a command is refused because a script takes long, and whether that script is a function.
    fn script_in_the_way(&self, session: &Session, request: &Request<'_>, flags: Flags) -> Option<bool> {
        let Gates { busy_script, stuck_somewhere, .. } = self.gates;
        let keys = if matches!(request.caller, Caller::Client) { request.keys } else { KeysAre::NotSought };
        // WATCH passes, unless it would wait for the end of the script. `Engine::refuse` answers it then.
        let passes = flags.has(Flags::ALLOW_BUSY) && keys != KeysAre::Locked;
        // The commands behind SELECT and the like may be served, and must not run in another database.
        if passes || request.row.is_for_session {
            return None;
        }
        // A script on this core does not concern the keys of other cores.
        let here = busy_script.filter(|_| keys != KeysAre::OnOtherCore);
        if here.is_some() || !stuck_somewhere {
            return here;
        }
        // A script on any core concerns commands without keys. It may have ended in this turn, and its client may know that.
        let mut has_keys = false;
        request.for_each_key(session, |_, _| has_keys = true);
        self.facts.node.scripts.stuck().filter(|_| !has_keys)
    }
}
