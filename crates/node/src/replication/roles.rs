//! Requests of replication to a core: to be a replica or a primary, and to take cuts.
//!
//! ```text
//!     Role(replica)  --> no lease is out, no tour inside --> writes refused --> seal --> RoleApplied { highest }
//!     Cut            --> all cores are closed: log and snapshot begin at one number (R2)
//! ```
//!
//! 1. An answer tells the core's last log number. No client's write of this core has a higher one afterwards, so
//!    a receiver of all cores' answers, and the log up to the highest of them, has everything (rule R3).
//!    The role changes while writes are held (`write_pause.rs`), so no write meets two roles.
//! 2. Facts that change no rule (who is connected, how far replicas are) apply at once.

use crate::clients::connection::Whereabouts;
use crate::control::{HeldBy, ToCluster, ToReplication};
use crate::core::Core;
use crate::message::{Batch, Cut};
use crate::plain;
use crate::replication::own_keys::OwnKeys;
use crate::replication::promotion::Promotion;
use crate::replication::write_pause::Holds;
use crate::waits::Queue;
use commands::budget::Use;
use commands::facts::{FailoverState, ReplicationFacts};
use commands::statistics::WaitReason;
use commands::{CommandError, Session};
use engine::{BusLoad, Gates, HeldWrites, Loading, SyncGate};
use replication::sync::Stage;
use slot::{Slot, SlotSet};
use std::sync::Arc;

/// Bytes of the log that wait to be taken, above which writes are held back.
const LOG_KEPT: usize = 64 << 20;
/// Bytes of one turn's changes, above which further writes wait for the next turn. The backlog and the AOF each copy the changes of a
/// turn as a whole, so the writes that have piled up during a pause would otherwise take several times their memory.
const LOG_A_TURN: usize = 8 << 20;

/// How long commands wait for a load before they are refused, milliseconds. Looked at when facts come.
const SHORT_LOAD_MS: u64 = 200;

/// Changes that wait until nothing of this core is locked or lent.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    role: Option<(u64, Arc<ReplicationFacts>)>,
    /// Holds of writes with the numbers of their demands, and releases, in order.
    pub holds: Vec<(HeldBy, Option<u64>)>,
    /// The slots whose writes are to wait, with the numbers of the demands, in order.
    pub held_slots: Vec<(u64, Arc<SlotSet>)>,
    /// Questions for the number of keys.
    counts: Vec<(u64, Option<Slot>)>,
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
    /// Questions that are answered when the removal of all lost slots is logged.
    pub awaited_drops: Vec<u64>,
    /// Writes are held back because the log is not read fast enough: this core's, or that of all cores.
    log_is_long: bool,
    log_is_behind: bool,
    /// Whether the lease of the bus has run out, or has begun again, since the last turn.
    pub has_new_lease: bool,
    /// This node is a replica that takes writes of its clients.
    pub takes_own_keys: bool,
    pub own_keys: OwnKeys,
    pub promotion: Promotion,
}

impl Core {
    /// New facts of replication.
    pub(crate) fn take_role(&mut self, version: u64, facts: Arc<ReplicationFacts>) {
        let old = &self.engine.facts().replication;
        if !facts.has_rules_of(old, self.engine.config()) {
            self.reports.note_rules(version);
        }
        let ends_failover = old.failover == FailoverState::InProgress && facts.failover != old.failover;
        if facts.is_replica == old.is_replica && !ends_failover && self.roles.pending.role.is_none() {
            return self.apply_facts(version, facts);
        }
        self.roles.pending.role = Some((version, facts));
    }

    fn apply_facts(&mut self, version: u64, facts: Arc<ReplicationFacts>) {
        self.engine.set_replication(facts);
        self.roles.applied.push(version);
        self.reports.note_applied(self.engine.facts(), Some(version));
        self.set_gates();
    }

    /// How many keys are here, once no slot is lent.
    pub(crate) fn count_keys(&mut self, version: u64, slot: Option<Slot>) {
        self.roles.pending.counts.push((version, slot));
    }

    /// Applies what waited for a core of which nothing is locked or lent.
    pub(crate) fn apply_pending(&mut self) {
        if let Some((version, facts)) = self.roles.pending.role.take() {
            let demoted = facts.is_replica && !self.engine.facts().replication.is_replica;
            let promoted = !facts.is_replica && self.engine.facts().replication.is_replica;
            self.apply_facts(version, facts);
            // In a cluster, the routing map is the last to show the role.
            if promoted && self.engine.facts().routing.is_none() {
                self.end_stranded_clients();
            }
            if demoted {
                self.end_waits_of_a_primary();
            }
            if self.engine.gates().redirects {
                self.redirect_waiters();
            }
        }
        for (by, demand) in std::mem::take(&mut self.roles.pending.holds) {
            self.set_hold(by, demand);
        }
        for (version, slots) in std::mem::take(&mut self.roles.pending.held_slots) {
            self.hold_slots(version, slots);
        }
        if let Some(version) = self.roles.pending.keys_for_hub.take() {
            self.tell(ToReplication::Keys { version, count: self.keys() as u64 });
        }
        for (version, slot) in std::mem::take(&mut self.roles.pending.counts) {
            let (keyspace, databases) = (&self.engine.keyspace, self.engine.keyspace.databases_with_keys());
            let keys_in = |slot: Slot| databases.iter().map(|&db| keyspace.slot_len(db, slot)).sum::<usize>();
            let has_keys = |slot: &Slot| keys_in(*slot) > 0;
            let (keys, slots) = match slot {
                Some(slot) => (keys_in(slot), Some(slot).into_iter().filter(has_keys).collect()),
                None => (self.keys(), Slot::all().filter(has_keys).collect()),
            };
            self.tell(ToCluster::KeysCounted { version, keys: keys as u64, slots: Box::new(slots) });
        }
    }

    /// At the seal: answers with the number that was drawn, or the last one.
    pub(crate) fn answer_roles(&mut self) {
        for version in self.roles.applied.drain(..) {
            self.control.push_back(ToReplication::RoleApplied { version, highest: self.highest }.into());
        }
    }

    /// Returns whether replies tell which changes they show.
    pub fn notes_shown(&self) -> bool {
        self.engine.notes_shown()
    }

    pub(crate) fn sync_gate(&self) -> SyncGate {
        self.engine.sync_gate(self.roles.holds.are_in_force())
    }

    /// Derives the gates from roles, settings and the length of the log.
    pub(crate) fn set_gates(&mut self) {
        let is_replica = self.is_replica();
        self.plain.review_listeners(&mut self.engine, self.roles.holds.are_in_force(), is_replica);
        let (facts, settings) = (&self.engine.facts().replication, self.engine.settings());
        let (before, role) = (*self.engine.gates(), self.engine.facts().role());
        let (now_ms, sync) = (self.engine.now().unix_ms(), self.sync_gate());
        let is_read_only = settings.replica_read_only || sync == SyncGate::Replica;
        let good_replicas = facts.replicas_within(self.engine.config().min_replicas_max_lag(), now_ms);
        // An AOF that is turned off ends only when it has all earlier changes.
        let has_aof = self.engine.config().appendonly() || facts.persistence.journal.is_some();
        let replies_wait = facts.sync.periods.stage() != Stage::Off || has_aof;
        let is_in_doubt = self.engine.facts().routing.as_ref().is_some_and(|map| map.holds_writes);
        let gates = Gates {
            sync,
            plain: plain::gate(&self.engine, self.roles.holds.is_of_cluster()),
            disk: facts.persistence.refusal(self.engine.config()).filter(|_| role.is_primary()),
            disk_stalls: facts.persistence.is_stalled
                && !facts.replicas.is_empty()
                && role.is_primary()
                && !self.engine.config().cluster_enabled(),
            no_replicas: role.is_primary() && good_replicas < settings.min_replicas,
            read_only: !role.is_primary() && is_read_only,
            redirects: role.follows() && !self.engine.config().cluster_enabled(),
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
                .with(WaitReason::Failover, self.roles.holds.are_in_force() || self.plain.awaits_listeners())
                .with(WaitReason::Lease, is_in_doubt || self.engine.facts().is_bus_stalled())
                .with(WaitReason::LogBacklog, self.roles.log_is_long)
                .with(
                    WaitReason::AofStart,
                    !role.follows() && facts.persistence.holds_writes(self.engine.config()),
                ),
            ..before
        };
        self.engine.set_gates(gates);
        self.engine.log.keep_slot_numbers(replies_wait && !role.follows());
        self.roles.takes_own_keys = role.follows() && !is_read_only;
    }

    /// Tells whether the log of all cores waits for one of them, and is long. Looked at when the next turn begins.
    pub fn set_log_behind(&mut self, is_behind: bool) {
        self.roles.log_is_behind = is_behind;
    }

    /// Tells whether the cluster bus keeps up with what clients publish.
    pub fn set_bus_load(&mut self, load: BusLoad) {
        self.engine.set_bus_load(load);
        if self.parked.has(Queue::Gate) {
            self.run_ready();
        }
    }

    /// Has writes wait until the core has applied this version of the routing map. Looked at when the next turn begins.
    pub fn set_routing_for_writes(&mut self, version: u64) {
        self.roles.has_new_lease |= self.engine.set_routing_for_writes(version);
    }

    /// Returns whether this core takes its node for a replica.
    pub fn is_replica(&self) -> bool {
        self.engine.facts().replication.is_replica
    }

    /// Returns whether this core refuses clients because data is being loaded.
    pub fn is_loading(&self) -> bool {
        self.engine.facts().replication.loading
    }

    /// Holds writes back while the log waits for too long to be read.
    pub(crate) fn look_at_log(&mut self) {
        let (kept, node) = (self.engine.log.kept(), &self.engine.facts().node);
        let in_backlog = node.budget.balance().most_in_backlog();
        let most = in_backlog.min(node.scale.of(LOG_KEPT));
        let has_too_many_posted = node.budget.held(Use::Posted) as usize > in_backlog;
        let is_long = self.roles.log_is_behind
            || has_too_many_posted
            || kept > if self.roles.log_is_long { most / 2 } else { most };
        let was_full = self.engine.set_turn_full(false);
        let has_changed = std::mem::replace(&mut self.roles.log_is_long, is_long) != is_long;
        if was_full || has_changed {
            // Otherwise a SET would wait until the log has taken all large writes before it, which may be gigabytes.
            let (id, bytes) = (self.id(), self.engine.facts().node.scale.of(LOG_A_TURN / 8));
            let has_left = |batch: &Batch| {
                let connection = self.connections.get(&batch.conn).filter(|_| batch.origin == id);
                connection.is_some_and(|connection| connection.stage.has_left())
            };
            self.parked.bring_short_forward(Queue::Gate, bytes, has_left);
        }
        if has_changed {
            self.set_gates();
        }
        if was_full || has_changed {
            // Writes that have waited go first. Otherwise new ones could fill every turn.
            self.review_gates();
            self.run_what_has_waited();
        }
    }

    /// Holds writes back for the rest of the turn, if that has changed enough.
    #[inline]
    pub(crate) fn look_at_open_log(&mut self) {
        let bytes = self.engine.log.open_bytes();
        if bytes > 0 && bytes > self.engine.facts().node.scale.of(LOG_A_TURN) {
            self.engine.set_turn_full(true);
        }
    }

    /// This core's part of a cut.
    pub(crate) fn cut(&mut self, cut: &Cut) {
        self.want_log(cut.keep_log);
        if let Some(format) = cut.snapshot {
            self.engine.snapshot_work().begin(
                cut.id,
                format,
                cut.exported.as_deref().unwrap_or(&SlotSet::full()),
            );
            let keys = match &cut.exported {
                Some(slots) => {
                    self.engine.add_exported(slots);
                    let (keyspace, databases) =
                        (&self.engine.keyspace, self.engine.keyspace.databases_with_keys());
                    databases
                        .iter()
                        .flat_map(|&db| slots.iter().map(move |slot| keyspace.slot_len(db, slot)))
                        .sum()
                }
                None => self.keys(),
            };
            let (keys, changes) = (keys as u64, self.engine.facts().totals.dirty);
            self.tell(ToReplication::SnapshotBegins { id: cut.id, keys, changes });
        }
        if self.id == 0 && cut.keep_log {
            self.engine.log.append_cut(cut.id);
        }
    }

    /// A primary that becomes a replica has nobody left who could serve those who wait for keys. Outside of a cluster, a
    /// client is redirected instead if it has asked for that, and one that has sent READONLY goes on reading.
    fn end_waits_of_a_primary(&mut self) {
        let stays = |batch: &Batch| {
            let reads = || {
                self.engine.find(batch.commands.args(batch.next)).row.is_some_and(|(_, row)| !row.is_write())
            };
            let Session { follows_redirects, readonly, is_plain, .. } = batch.session;
            is_plain || self.engine.gates().redirects && (follows_redirects || readonly && reads())
        };
        let blocked =
            |whereabouts: &Whereabouts| matches!(whereabouts, Whereabouts::Blocked(batch) if !stays(batch));
        let waiting: Vec<_> =
            self.connections.values().filter(|c| blocked(&c.whereabouts)).map(|c| c.id).collect();
        for conn in waiting {
            self.end_wait_of(conn, CommandError::no_longer_primary());
        }
    }
}
