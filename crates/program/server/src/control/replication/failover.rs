//! FAILOVER, outside of clusters: a replica takes this node's place, and no write is lost.
//!
//! ```text
//!     writes wait --> a replica has acknowledged everything --> this node follows it --> the replica becomes a primary
//!          |                        |                           (PSYNC id offset FAILOVER)
//!          |                        |                                  |
//!          '------------------------'-- ABORT, or no time left --------'-- the replica refuses --> the old roles
//! ```
//!
//! Before the node stops, the first two steps are done as well, for all replicas.
//!
//! FAILOVER is an operation like any other change of the role, so no other change comes between its steps. Afterwards, the
//! writes that have waited are refused as on any replica. If no replica has taken over, they run.

use super::primary::Primary;
use super::{Attach, Replica, Replication};
use crate::control::hub::holds::HeldFor;
use crate::control::hub::operations::Operation;
use crate::control::hub::outbox::Client;
use replication::GET_ACK;
use state::replication::{FailoverState, LinkState};
use std::rc::Rc;

/// The arguments of FAILOVER.
#[derive(Clone, Debug)]
pub struct Handover {
    /// The address and port of the replica that has to take over. `None` allows any replica.
    to: Option<(String, i64)>,
    /// Whether this replica takes over when the time is up, even if it lacks writes.
    force: bool,
    /// When the time is up, unix milliseconds.
    until_ms: Option<u64>,
}

impl Replication {
    /// Orders a failover.
    pub fn fail_over(&self, to: Option<(String, i64)>, force: bool, timeout_ms: Option<u64>) {
        let until_ms = timeout_ms.map(|ms| runtime::clock::unix_ms().saturating_add(ms));
        self.upstream.borrow_mut().failover = FailoverState::WaitingForSync;
        self.env.operations.push(Operation::HandOver(Handover { to, force, until_ms }));
    }

    /// Gives up the failover that is ordered or under way.
    pub fn abort_failover(&self) {
        self.upstream.borrow_mut().is_failover_aborted = true;
    }

    /// Lets a replica take this node's place. If that fails, the node is a primary again.
    pub async fn hand_over(self: &Rc<Self>, handover: Handover) {
        self.holds.hold(HeldFor::Failover).await;
        match self.successor(&handover).await {
            Ok((host, port)) => {
                tracing::info!("Failover target {host}:{port} is synced, failing over.");
                self.upstream.borrow_mut().failover = FailoverState::InProgress;
                self.become_replica(Primary {
                    host,
                    port,
                    takes_over: true,
                    accepts_empty: true,
                    ..Primary::default()
                })
                .await;
                let is_accepted =
                    || self.with_primary(|new| matches!(new.link, LinkState::Connected | LinkState::Sync));
                let may_accept = || self.with_primary(|new| !new.has_refused);
                self.env.until(|| is_accepted() || self.is_failover_aborted() || !may_accept()).await;
                if !is_accepted() {
                    tracing::info!("FAILOVER aborted: the replica did not take over");
                    self.become_primary(true).await;
                }
            }
            Err(why) => tracing::info!("FAILOVER aborted: {why}"),
        }
        self.upstream.borrow_mut().failover = FailoverState::None;
        self.upstream.borrow_mut().is_failover_aborted = false;
        self.cores.tell();
        self.holds.release(HeldFor::Failover);
    }

    /// Takes the place of this node's primary, which has asked for it. The old primary becomes a replica of this node.
    pub async fn take_over(&self, client: Client, attach: Attach) {
        tracing::info!("Failover request received: this node takes over");
        self.become_primary(true).await;
        self.fetch_connection(client, attach);
    }

    /// Holds writes for a stop, and waits until all online replicas have acknowledged everything.
    pub async fn feed_all(&self) {
        self.holds.hold(HeldFor::Stop).await;
        let offset = self.log.offset();
        // Without this request, replicas acknowledge only once a second.
        self.log.append_unstored(GET_ACK);
        self.wake_writers();
        self.await_acknowledged(offset).await;
    }

    /// Does the same as [`Replication::feed_all`], and leaves the stream as the last snapshot has seen it.
    pub async fn await_fed(&self) {
        self.holds.hold(HeldFor::Stop).await;
        self.await_acknowledged(self.log.offset()).await;
    }

    async fn await_acknowledged(&self, offset: u64) {
        let has_all = |replica: &Replica| replica.feeder.is_silent() || replica.feeder.received() >= offset;
        self.env.until(|| self.downstream.borrow().online().all(has_all)).await;
    }

    /// Waits for a replica that has acknowledged everything, and returns its address and port. Fails if the failover is
    /// aborted, or if the time is up and none is forced.
    async fn successor(&self, handover: &Handover) -> Result<(String, u16), &'static str> {
        let is_late = || handover.until_ms.is_some_and(|until| until <= runtime::clock::unix_ms());
        let found = || self.caught_up(handover.to.as_ref());
        self.env.until(|| found().is_some() || self.is_failover_aborted() || is_late()).await;
        let forced = handover.to.clone().filter(|_| handover.force && !self.is_failover_aborted());
        match found().or(forced) {
            Some((host, port)) => Ok((host, u16::try_from(port).map_err(|_| "its port is none")?)),
            None if self.is_failover_aborted() => Err("Failover manually aborted"),
            None => Err("Replica never caught up before timeout"),
        }
    }

    /// Returns the address and port of a replica that has acknowledged the whole stream, if there is one. It has to be
    /// the `wanted` one, if that is given.
    fn caught_up(&self, wanted: Option<&(String, i64)>) -> Option<(String, i64)> {
        let down = self.downstream.borrow();
        let has_all = down.online().filter(|replica| replica.feeder.received() == self.log.offset());
        let mut places = has_all.map(|replica| (replica.address(), replica.feeder.facts().port));
        places.find(|(address, port)| {
            wanted.is_none_or(|(host, at)| host.eq_ignore_ascii_case(address) && at == port)
        })
    }

    fn is_failover_aborted(&self) -> bool {
        self.upstream.borrow().is_failover_aborted
    }
}
