//! Replication: feeds this node's replicas, follows this node's primary, and changes between the two roles.
//!
//! ```text
//!     Log --> a writer for each replica <-- Snapshots                     (feed.rs, full_sync.rs, foreign.rs; WAIT: waits.rs)
//!     how far the replicas are --> how fast clients may write             (throttle.rs)
//!     cores <--errands-- Applier <-- reader <-- the primary               (follow.rs, replace.rs, halt.rs, primary.rs)
//!     REPLICAOF, FAILOVER, the cluster --> operations, one at a time      (roles.rs, failover.rs, cluster.rs)
//!     the cluster's orders --> terms, and what the copies hold            (sync_commit/)
//! ```
//!
//! 1. When a task of a connection ends, it sends [`ToHub::ReplicaEnded`]. Only the hub's own task removes connections.
//! 2. When the link to the primary is lost, the node tries each second to connect again, and logs the reason once for
//!    each try.
//!
//! The decisions are those of `crates/protocols/replication`, and of `offer.rs`, `standing.rs` and `timers.rs` here. The other files have
//! the sockets and the clock.

mod cluster;
mod failover;
mod feed;
mod follow;
mod foreign;
mod fork;
mod full_sync;
mod halt;
mod offer;
mod primary;
mod replace;
mod roles;
mod standing;
mod sync_commit;
mod throttle;
mod timers;
mod waits;

pub use failover::Handover;
pub use feed::{Attach, uncompressed_lag};

use self::feed::Replica;
use self::primary::Primary;
use self::standing::Standing;
use self::sync_commit::SyncCommit;
use self::timers::Timers;
use self::waits::Waiter;
use super::export::Exports;
use super::hub::Base;
use super::hub::cores::Cores;
use super::hub::env::Env;
use super::hub::holds::WriteHolds;
use super::hub::outbox::Client;
use super::hub::signal::Signal;
use super::log::Log;
use super::snapshot::Snapshots;
use super::storage::{Loading, Storage};
use crate::messages::ToHub;
use apply::foreign::Stops;
use commands::revocation::is_revoked;
use replication::{ReplicaStage, Throttle, Waits};
use runtime::mailbox::Sender;
use state::replication::{FailoverState, LinkClient, LinkState, PrimaryFacts, ReplicaRow, ReplicationFacts};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

/// Why the link of a replica or of an import ends when the users change.
pub const REVOKED: &str = "its user is deleted, is off, or has lost the right to this link";

/// The links of a node to its replicas and to its primary.
pub struct Replication {
    env: Rc<Env>,
    cores: Rc<Cores>,
    log: Rc<Log>,
    holds: Rc<WriteHolds>,
    loading: Rc<Loading>,
    snapshots: Rc<Snapshots>,
    storage: Rc<Storage>,
    exports: Rc<Exports>,
    /// The hub's mailbox (rule 1).
    events: Sender<ToHub>,
    downstream: RefCell<Downstream>,
    upstream: RefCell<Upstream>,
    sync: RefCell<SyncCommit>,
    /// Wakes the writers of the replicas.
    to_send: Signal,
}

/// What concerns the replicas of this node.
#[derive(Default)]
struct Downstream {
    replicas: BTreeMap<u64, Replica>,
    /// Replicas whose connections the cores are handing over.
    arriving: HashMap<Client, Attach>,
    /// The links of imports by their client ids, which CLIENT LIST shows beside those of replicas.
    imports: BTreeMap<u64, LinkClient>,
    /// Whether the cluster lets no replica synchronise.
    refuses_replicas: bool,
    /// Whether the history has the id that it got at the start, and no replica has heard that.
    has_unknown_id: bool,
    stops: Stops,
    waits: Waits<Waiter>,
    /// The offset of the stream after the last request for acknowledgements.
    asked_at: u64,
    timers: Timers,
    throttle: Throttle,
}

/// What concerns the primary of this node.
#[derive(Default)]
struct Upstream {
    primary: Option<Primary>,
    /// The primary of a node that has started as a replica, until it follows one or leads. For clients it is a replica all
    /// that time.
    first_primary: Option<PrimaryFacts>,
    standing: Standing,
    /// The database in which the primary's stream continues.
    db: u16,
    /// The offset of the primary's stream for which a manual failover waits.
    awaited_offset: Option<u64>,
    /// Whether no more of the primary's stream is applied for now.
    is_paused: bool,
    /// How many commands of the primary's streams failed here, and how many this version does not know.
    commands_failed: u64,
    commands_unknown: u64,
    /// The state of the command FAILOVER.
    failover: FailoverState,
    is_failover_aborted: bool,
}

impl Replication {
    pub fn new(
        base: &Base,
        storage: &Rc<Storage>,
        events: Sender<ToHub>,
        first_primary: Option<PrimaryFacts>,
    ) -> Self {
        Replication {
            env: Rc::clone(&base.env),
            cores: Rc::clone(&base.cores),
            log: Rc::clone(&base.log),
            holds: Rc::clone(&base.holds),
            loading: Rc::clone(&base.loading),
            snapshots: Rc::clone(&base.snapshots),
            storage: Rc::clone(storage),
            exports: Rc::clone(&base.exports),
            events,
            downstream: RefCell::default(),
            upstream: RefCell::new(Upstream { first_primary, ..Upstream::default() }),
            sync: RefCell::default(),
            to_send: Signal::default(),
        }
    }

    /// Returns whether this node follows a primary.
    pub fn has_primary(&self) -> bool {
        self.upstream.borrow().primary.is_some()
    }

    /// Returns whether this node follows a primary, or will when it has loaded its data.
    pub fn is_replica(&self) -> bool {
        self.has_primary() || self.upstream.borrow().first_primary.is_some()
    }

    /// Returns whether this node gets the stream of a primary.
    pub fn is_linked(&self) -> bool {
        let is_up = |primary: &Primary| primary.link == state::replication::LinkState::Connected;
        self.upstream.borrow().primary.as_ref().is_some_and(is_up)
    }

    /// Returns whether a replica is connected.
    pub fn has_replicas(&self) -> bool {
        !self.downstream.borrow().replicas.is_empty()
    }

    /// Returns the facts that INFO and ROLE show, and that the cores use.
    pub fn facts(&self) -> ReplicationFacts {
        let (down, up, history) = (self.downstream.borrow(), self.upstream.borrow(), self.log.history());
        let now_ms = runtime::clock::unix_ms();
        let max_lag_s = self.env.config().min_replicas_max_lag();
        let max_lag_ms = u64::from(max_lag_s) * 1000;
        let good = |replica: &&Replica| {
            replica.feeder.stage() == ReplicaStage::Online && replica.feeder.lag_ms(now_ms) <= max_lag_ms
        };
        let row = |replica: &Replica| ReplicaRow {
            address: replica.address(),
            port: replica.feeder.facts().port,
            state: replica.state(),
            offset: replica.feeder.received(),
            heard_ms: now_ms - replica.feeder.lag_ms(now_ms),
            client: LinkClient {
                unsent: replica.queued() + replica.feeder.pending(&history),
                ..replica.client.clone()
            },
        };
        let processed = up.standing.processed(history.offset(), self.loading.has_whole_data());
        ReplicationFacts {
            is_replica: self.is_replica(),
            loading: self.loading.is_under_way(),
            load_is_ending: self.loading.is_ending(),
            load: self.loading.facts(),
            link_up: up.primary.as_ref().is_some_and(|primary| primary.link == LinkState::Connected),
            good_replicas: down.replicas.values().filter(good).count() as u32,
            counted_lag_s: Some(max_lag_s),
            primary: up
                .primary
                .as_ref()
                .map(|primary| primary.facts(processed))
                .or_else(|| up.first_primary.clone()),
            replicas: down.replicas.values().map(row).collect(),
            stopped_replicas: Vec::from_iter(
                down.stops.shown(foreign::now_ms()).map(|(name, lack)| (name.to_owned(), lack.to_string())),
            ),
            imports: down.imports.values().cloned().collect(),
            id: history.id(),
            former: history.former(),
            offset: history.offset(),
            backlog: history.backlog().map(|backlog| (backlog.first(), backlog.len())),
            backlog_memory: history.backlog().map_or(0, |backlog| backlog.memory()),
            failover: up.failover,
            stream_commands_failed: up.commands_failed,
            stream_commands_unknown: up.commands_unknown,
            stopped_by: up.standing.stopped_by.as_ref().map(|problem| problem.shown(&self.env.config())),
            has_atomic_moves: self.log.imports().are_used,
            queued: down.replicas.values().map(Replica::queued).sum(),
            traffic: down.timers.traffic,
            throttle_rate: down.throttle.allowance().rate,
            persistence: self.storage.facts(),
            sync: self.sync_facts(),
        }
    }

    /// Has CLIENT LIST and CLIENT KILL know the link of an import, or forget it.
    pub fn list_import(&self, link: &LinkClient, is_open: bool) {
        match is_open {
            true => self.downstream.borrow_mut().imports.insert(link.id, link.clone()),
            false => self.downstream.borrow_mut().imports.remove(&link.id),
        };
        self.cores.tell();
    }

    /// Closes the links of replicas and backups whose users have lost the right to them.
    pub fn end_revoked_links(&self) {
        let config = self.env.config();
        let revoked =
            |(key, replica): (&u64, &Replica)| is_revoked(&replica.client, config.users()).then_some(*key);
        let ended: Vec<u64> = self.downstream.borrow().replicas.iter().filter_map(revoked).collect();
        ended.into_iter().for_each(|replica| self.replica_ended(replica, REVOKED));
    }

    /// Closes the link to a replica or to the primary that has this client id, if it is still there.
    pub fn kill_link(self: &Rc<Self>, id: u64) {
        let has_id = |(key, replica): (&u64, &Replica)| (replica.client.id == id).then_some(*key);
        let replica = self.downstream.borrow().replicas.iter().find_map(has_id);
        match replica {
            Some(replica) => self.replica_ended(replica, "CLIENT KILL"),
            None if self.with_primary(|primary| primary.client.id == id) => self.restart_link("CLIENT KILL"),
            None => {}
        }
    }
}
