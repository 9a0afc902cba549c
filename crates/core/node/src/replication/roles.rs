//! The role of the node as a core sees it, and the gates that follow from it.
//!
//! ```text
//!     Role(replica)  --> no loan is out, no tour inside ---> writes refused --> seal --> RoleApplied { highest }
//! ```
//!
//! 1. An answer tells the core's last log number. No client's write of this core has a higher one afterwards, so
//!    a receiver of all cores' answers, and the log up to the highest of them, has everything (rule R3).
//!    The role changes while writes are held (`write_pause.rs`), so no write meets two roles.
//! 2. Facts that change no rule (who is connected, how far replicas are) apply at once.

use crate::connection::{Connections, Whereabouts, select};
use crate::control::{HeldBy, ToReplication};
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::outbox::Outbox;
use crate::plain::{self, PlainClients};
use crate::replication::log_backlog::LogBacklog;
use crate::replication::lost_slots::AwaitedDrops;
use crate::replication::own_keys::OwnKeys;
use crate::replication::promotion::Promotion;
use crate::replication::throttle::ThrottleGate;
use crate::replication::write_pause::Holds;
use engine::{Engine, Gates, HeldWrites, Loading, SyncGate};
use replication::sync::Stage;
use slot::{Slot, SlotSet};
use state::clients::Session;
use state::replication::{FailoverState, ReplicationFacts};
use state::statistics::WaitReason;
use std::sync::Arc;

/// How long commands wait for a load before they are refused, milliseconds. Looked at when facts come.
const SHORT_LOAD_MS: u64 = 200;

/// Changes that wait until nothing of this core is locked or lent.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    /// New facts of replication, with their version.
    pub role: Option<(u64, Arc<ReplicationFacts>)>,
    /// Holds of writes with the numbers of their demands, and releases, in order.
    pub holds: Vec<(HeldBy, Option<u64>)>,
    /// The slots whose writes are to wait, with the numbers of the demands, in order.
    pub held_slots: Vec<(u64, Arc<SlotSet>)>,
    /// Questions for the number of keys.
    pub counts: Vec<(u64, Option<Slot>)>,
    /// The hub's last such question.
    pub keys_for_hub: Option<u64>,
    /// A new routing map.
    pub routing: Option<Arc<cluster::RoutingMap>>,
    /// Slots that another node has taken over.
    pub drops: Vec<Arc<SlotSet>>,
}

impl Pending {
    pub fn is_empty(&self) -> bool {
        (self.role.is_none() && self.holds.is_empty() && self.counts.is_empty())
            && (self.routing.is_none() && self.drops.is_empty() && self.held_slots.is_empty())
            && self.keys_for_hub.is_none()
    }
}

/// The part of this core in the node's role.
#[derive(Debug, Default)]
pub(crate) struct Roles {
    pub pending: Pending,
    /// Versions of the facts that are answered at the end of this turn.
    applied: Vec<u64>,
    pub holds: Holds,
    pub awaited_drops: AwaitedDrops,
    pub log_backlog: LogBacklog,
    pub throttle: ThrottleGate,
    /// Whether the lease of the bus has run out, or has begun again, since the last turn.
    pub has_new_lease: bool,
    /// This node is a replica that takes writes of its clients.
    pub takes_own_keys: bool,
    pub own_keys: OwnKeys,
    pub promotion: Promotion,
}

impl Roles {
    /// Takes new facts of replication. Those that change the role wait until nothing of the core is locked or lent, and the others
    /// come back, to be applied at once (rule 2).
    pub fn handle_facts(
        &mut self,
        version: u64,
        facts: Arc<ReplicationFacts>,
        engine: &Engine,
    ) -> Option<Arc<ReplicationFacts>> {
        let old = &engine.facts().replication;
        let ends_failover = old.failover == FailoverState::InProgress && facts.failover != old.failover;
        if facts.is_replica == old.is_replica && !ends_failover && self.pending.role.is_none() {
            return Some(facts);
        }
        self.pending.role = Some((version, facts));
        None
    }

    /// Notes that the core uses this version of the facts.
    pub fn note_applied(&mut self, version: u64) {
        self.applied.push(version);
    }

    /// At the seal: answers the control plane. `highest` is the core's last log number.
    pub fn answer(&mut self, highest: u64, outbox: &mut Outbox) {
        for version in self.applied.drain(..) {
            outbox.tell(ToReplication::RoleApplied { version, highest });
        }
    }

    /// Returns what sync commit lets clients do.
    pub fn sync_gate(&self, engine: &Engine) -> SyncGate {
        engine.sync_gate(self.holds.are_in_force())
    }

    /// Derives the gates from the role, the settings, the holds and the length of the log.
    pub fn set_gates(&mut self, plain: &mut PlainClients, engine: &mut Engine) {
        plain.review_listeners(engine, self.holds.are_in_force(), engine.facts().replication.is_replica);
        let (facts, settings) = (&engine.facts().replication, engine.settings());
        let (before, role) = (*engine.gates(), engine.facts().role());
        let (now_ms, sync) = (engine.now().unix_ms(), self.sync_gate(engine));
        let is_read_only = settings.replica_read_only || sync == SyncGate::Replica;
        let good_replicas = facts.replicas_within(engine.config().min_replicas_max_lag(), now_ms);
        // An AOF that is turned off ends only when it has all earlier changes.
        let has_aof = engine.config().appendonly() || facts.persistence.journal.is_some();
        let replies_wait = facts.sync.periods.stage() != Stage::Off || has_aof;
        let is_in_doubt = engine.facts().routing.as_ref().is_some_and(|map| map.holds_writes);
        let gates = Gates {
            sync,
            plain: plain::gate(engine, self.holds.is_of_cluster()),
            disk: facts.persistence.refusal(engine.config()).filter(|_| role.is_primary()),
            disk_stalls: facts.persistence.is_stalled
                && !facts.replicas.is_empty()
                && role.is_primary()
                && !engine.config().cluster_enabled(),
            no_replicas: role.is_primary() && good_replicas < settings.min_replicas,
            read_only: !role.is_primary() && is_read_only,
            redirects: role.follows() && !engine.config().cluster_enabled(),
            stale: role.follows() && !facts.link_up && !settings.serve_stale_data,
            loading: match before.loading {
                _ if !facts.loading && facts.load_is_ending => Loading::Over,
                _ if !facts.loading => Loading::No,
                Loading::No | Loading::Over => Loading::Since(now_ms),
                // A clock that is set back ends the wait as well.
                Loading::Since(since) if now_ms.checked_sub(since).is_some_and(|ms| ms < SHORT_LOAD_MS) => {
                    Loading::Since(since)
                }
                Loading::Since(_) | Loading::Long => Loading::Long,
            },
            held_writes: HeldWrites::NONE
                .with(WaitReason::Failover, self.holds.are_in_force() || plain.awaits_listeners())
                .with(WaitReason::Lease, is_in_doubt || engine.facts().is_bus_stalled())
                .with(WaitReason::LogBacklog, self.log_backlog.is_long())
                .with(
                    WaitReason::AofStart,
                    !role.follows() && facts.persistence.holds_writes(engine.config()),
                ),
            ..before
        };
        engine.set_gates(gates);
        if role.follows() && engine.notes_shown() {
            // Its new primary may give this node other keys.
            engine.facts().node.flushes.note_all();
        }
        engine.set_replies_wait(replies_wait && !role.follows());
        self.takes_own_keys = role.follows() && !is_read_only;
    }
}

/// Returns the blocked clients that nobody could serve after a primary has become a replica. Outside of a cluster, a client is
/// redirected instead if it has asked for that, and one that has sent READONLY goes on reading.
pub(crate) fn blocked_in_vain(connections: &Connections, engine: &Engine) -> Vec<ConnId> {
    let stays = |batch: &Batch| {
        let reads =
            || engine.find(batch.commands.args(batch.next)).row.is_some_and(|(_, row)| !row.is_write());
        let Session { follows_redirects, readonly, is_plain, .. } = batch.session;
        is_plain || engine.gates().redirects && (follows_redirects || readonly && reads())
    };
    select(connections, |it| matches!(&it.whereabouts, Whereabouts::Blocked(batch) if !stays(batch)))
}
