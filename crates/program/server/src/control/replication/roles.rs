//! Changes the role of the node. Each change is an operation.
//!
//! ```text
//!     follow: writes wait --> all earlier ones in the stream --> writes are refused --> the log ends --> a link
//!     lead:   writes wait --> all of the stream applied --> a new id --> the log begins --> writes run
//! ```
//!
//! So a node that was a primary knows exactly where its history ends, and can continue from there as a replica. A node
//! that becomes a primary has all of its writes in the stream, from the first one.

use super::Replication;
use super::primary::Primary;
use super::standing::{OwnHistory, Standing};
use crate::control::hub::holds::HeldFor;
use crate::messages::{ToAdmin, ToBus};
use apply::load::Facts;
use replication::ReplicationId;
use runtime::clock::unix_ms;
use state::error::CommandError;
use std::rc::Rc;

impl Replication {
    /// Makes this node a replica of this primary.
    pub async fn follow(self: &Rc<Self>, host: String, port: u16, id: Option<String>, accepts_empty: bool) {
        self.become_replica(Primary { host, port, id, accepts_empty, ..Primary::default() }).await;
    }

    /// Makes this node a primary, and tells the cluster.
    pub async fn lead(&self, keeps_data: bool) {
        self.become_primary(keeps_data).await;
        self.begin_term().await;
        self.tell_cluster_in_order();
        self.env.tell_bus(ToBus::Led);
    }

    /// Continues the history to which stored data belongs, so that replicas, or this node as a replica, need no full
    /// synchronisation. `follows` says whether the node will be a replica.
    pub async fn go_on_with(&self, facts: Facts, follows: bool) {
        let id = facts.replication_id.as_ref().and_then(|id| ReplicationId::parse(id.as_bytes()));
        let known = id.filter(|id| *id != ReplicationId::NONE).zip(facts.offset);
        if let Some((id, offset)) = known {
            self.log.adopt_history(id, offset);
            // The replicas get time to come back.
            self.downstream.borrow_mut().timers.alone_since_ms = unix_ms();
            self.upstream.borrow_mut().db = facts.stream_db;
        }
        self.log.load_imports(facts.imports);
        if !follows {
            self.begin_own_history(known.is_some(), "Process restarted").await;
            // A repair has left writes out, which only a full sync brings back.
            self.downstream.borrow_mut().has_unknown_id = known.is_some() && !facts.is_repaired;
        }
    }

    /// Ends the log and the history, unless a replica has come meanwhile, or an export reads them.
    pub async fn forget_history(&self) {
        let is_read = self.has_replicas()
            || self.storage.has_aof()
            || self.exports.needs_log()
            || self.has_sync_commit();
        if self.has_primary() || is_read || !self.log.has_backlog() {
            return;
        }
        self.log.end().await;
        self.log.end_history();
        // A replica that has just connected has to synchronise again.
        self.disconnect_replicas("nobody had followed for long");
        tracing::info!("Replication backlog freed, as nobody follows this node");
    }

    /// Makes this node a replica of another primary. Its writes as a primary, and those of the old primary's stream,
    /// are complete before.
    pub(super) async fn become_replica(self: &Rc<Self>, primary: Primary) {
        self.end_term();
        // The data of the old primary may be the last copy, and the new primary may continue from it.
        self.loading.wait_for_end().await;
        tracing::info!("REPLICAOF {}:{} enabled", primary.host, primary.port);
        if self.has_writers_beside_aof() {
            tracing::warn!(
                "replica-read-only is no: what clients write to this replica is not in its AOF, and is lost by a restart"
            );
        }
        self.tell_admin(Some((primary.host.clone(), primary.port))).await;
        if self.has_primary() {
            self.end_link().await;
        } else {
            // The hold waits for writes, which may wait for a value that a slow replica is getting.
            self.snapshots.give_up_full_sync("this node follows another now");
            self.holds.hold(HeldFor::Role).await;
        }
        let was_primary = self.upstream.borrow_mut().primary.replace(primary).is_none();
        if was_primary {
            self.upstream.borrow_mut().first_primary = None;
            self.end_primary().await;
            // Replies may wait for the disk, and nothing more of this node's own is written that would let them go.
            self.storage.feed_commit_point();
        }
        let task = self.env.cx.spawn(Rc::clone(self).keep_link());
        self.with_primary(|primary| primary.task = Some(task));
    }

    /// Makes this node a primary, if it is a replica. Its history gets a new id, and its log begins.
    pub(super) async fn become_primary(&self, keeps_data: bool) {
        // If REPLICAOF is part of a transaction that has closed all cores, this also opens them.
        self.holds.hold(HeldFor::Role).await;
        self.end_replica(keeps_data).await;
        self.holds.release(HeldFor::Role);
    }

    /// Ends the role of a primary: clients cannot write any more, and the log ends when the stream has all writes.
    /// Clients in WAIT get an error.
    async fn end_primary(&self) {
        let highest = self.cores.applied(self.cores.tell()).await;
        self.holds.release(HeldFor::Role);
        self.downstream.borrow_mut().stops = Default::default();
        let waits = self.downstream.borrow_mut().waits.remove(|_| true);
        waits.iter().for_each(|wait| self.refuse_wait(wait, &CommandError::no_longer_primary()));
        if self.log.is_kept() {
            self.env.until(|| self.log.stream().has_passed(highest)).await;
            self.log.end().await;
            // A primary that was replaced while it was down can continue under the id of its files, which its successor knows.
            let has_unknown_id = std::mem::take(&mut self.downstream.borrow_mut().has_unknown_id);
            // Then, or without a log of its own, the stream goes on in the database that the files tell.
            if !(has_unknown_id && self.log.take_back_branch()) {
                self.upstream.borrow_mut().db = 0;
            }
        }
    }

    async fn end_replica(&self, keeps_data: bool) {
        if keeps_data {
            self.loading.wait_for_end().await;
        }
        if !self.has_primary() {
            if self.upstream.borrow_mut().first_primary.take().is_some() {
                self.cores.applied(self.cores.tell()).await;
            }
            return;
        }
        self.end_link().await;
        self.snapshots.give_up_full_sync("this node follows nobody any more");
        if !keeps_data {
            self.storage.lose_copy("all keys are deleted");
            self.cores.run_everywhere(&[b"FLUSHALL"]).await;
            // Other nodes take an offset above 0 for a sign that this node has data.
            self.log.reset_history();
        } else if let Some(command) = &self.upstream.borrow().standing.stopped_by {
            let command = command.shown(&self.env.config());
            tracing::warn!("This node becomes a master without its master's last writes: {command}");
        }
        if self.upstream.borrow().standing.needs_new_aof(keeps_data, self.has_writers_beside_aof()) {
            self.storage.restart_aof();
        }
        self.begin_own_history(self.log.has_backlog(), &cluster::ImportError::Failover.to_string()).await;
        // The data counts as complete and current.
        self.upstream.borrow_mut().primary = None;
        self.upstream.borrow_mut().standing = Standing::default();
        self.loading.set_whole_data(true);
        self.downstream.borrow_mut().timers.alone_since_ms = unix_ms();
        self.cores.applied(self.cores.tell()).await;
        // The replicas connect again, and so learn the new id.
        self.disconnect_replicas("the replication ID has changed");
        self.tell_admin(None).await;
        self.storage.feed_commit_point();
        self.snapshots.consider();
        self.env.node.hub_counters.promotions.add(keeps_data.into());
        tracing::info!("MASTER MODE enabled");
    }

    /// Ends the link to the primary first, so that nothing more comes, and waits until all that came is applied.
    async fn end_link(&self) {
        drop(self.with_primary(|primary| primary.task.take()));
        self.drain_received().await;
    }

    /// Begins the log, if something reads it. This node's own writes belong to a history of its own. Imports that are
    /// open fail for the reason `why`.
    async fn begin_own_history(&self, has_backlog: bool, why: &str) {
        match OwnHistory::choose(has_backlog, self.storage.has_aof()) {
            Some(OwnHistory::Branch) => {
                self.log.branch_history();
                // The replicas would count further bytes to the old id.
                self.downstream
                    .borrow_mut()
                    .replicas
                    .values_mut()
                    .for_each(|replica| replica.is_outdated = true);
            }
            Some(OwnHistory::Begin) => self.log.begin_history(),
            None => return self.log.give_up_imports(why, false),
        }
        self.log.give_up_imports(why, true);
        self.log.begin(self.env.new_number()).await;
    }

    /// Whether clients may write to this node as a replica, which its AOF then lacks.
    fn has_writers_beside_aof(&self) -> bool {
        !self.env.config().replica_read_only() && self.storage.has_aof()
    }

    /// Tells the admin executor which primary this node follows, so that CONFIG GET and CONFIG REWRITE show it. In a
    /// cluster that is in nodes.conf instead.
    async fn tell_admin(&self, primary: Option<(String, u16)>) {
        if !self.env.config().cluster_enabled() {
            let _ = self.env.admin.push(ToAdmin::Follows(primary)).await;
        }
    }
}
