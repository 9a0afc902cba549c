//! Whether a replica may stand for election with the data that it has.
//!
//! 1. A replica without a whole data set does not stand, not even when an operator says so: it would win the slots
//!    without their data, and the others would delete their copies. If the replica is loading its primary's data, this
//!    ends by itself.
//! 2. A primary that seems to have crashed and still feeds us is behind a firewall, and may acknowledge writes until its node
//!    timeout. We stand when its stream has ended, or when that time is over.
//! 3. A copy has to be recent enough: not too old, and before the node timeout with all that the primary has stored (`evidence.rs`).
//!    A copy that is at least as good as a sibling's recent one is recent, too. Otherwise the worse one would win. `behind.rs` has a
//!    further wait.

use crate::failover::best_copy;
use crate::failover::replication::Replication;
use crate::machine::Cluster;
use crate::membership::nodes::{Health, NodeKey};
use canary::{Bug, is_planted};

impl Cluster {
    /// Returns why this replica must not lead with the data that it has (rule 1), or `None` if it may.
    pub(super) fn lacks_data(&self) -> Option<&'static str> {
        let Replication { last_heard_ms, .. } = self.replication;
        match () {
            () if self.sync.is_outsider(&self.view()) => {
                Some("This replica is not in the in-sync set of sync commit.")
            }
            () if !self.replication.has_data() && !self.sync.is_member(&self.view()) => Some(
                "This replica has no whole data set: its synchronization with the master is not finished.",
            ),
            // In a manual failover the primary holds its writes for a replica that has all its data. This one has not.
            () if self.manual.is_coordinated() && last_heard_ms == 0 => {
                Some("This replica has not synchronized with its master yet.")
            }
            () => None,
        }
    }

    /// Rule 2. With sync commit, the primary acknowledges nothing that its successor lacks.
    pub(super) fn may_primary_still_write(&self, now_ms: u64, primary: NodeKey) -> bool {
        let Health::Failed { since_ms } = self.nodes[primary].health else { return false };
        // The primary's own timeout begins with its next ping, which may be half a timeout away.
        let until_ms = since_ms.saturating_add(self.settings.node_timeout_ms.saturating_mul(3) / 2);
        // A link that drops its packets stays open, too. After a node timeout of silence on it and on the bus, it shows nothing.
        let is_silent = now_ms.saturating_sub(self.replication.last_heard_ms) > self.settings.node_timeout_ms
            && !self.crashes.is_early(&self.view(), primary, now_ms);
        self.crashes.has_crashed(primary)
            && self.replication.is_linked
            && !is_silent
            && !self.sync.is_on()
            && now_ms < until_ms
    }

    /// Rule 3: returns why this replica's copy is not recent enough to replace its primary, or `None` if it is.
    fn outdated_by(&self, now_ms: u64, primary: NodeKey) -> Option<&'static str> {
        let waits = self.behind.waits(&self.view());
        match () {
            // Old data is better than none. A member lacks nothing.
            () if self.election.primary_is_empty || self.sync.is_member(&self.view()) => None,
            () if waits.is_some() => waits,
            () if self.is_data_too_old(now_ms) => Some(
                "Disconnected from master for longer than allowed. Please check the \
                 'cluster-replica-validity-factor' configuration option.",
            ),
            () if self.crashes.is_early(&self.view(), primary, now_ms) && !self.has_all_stored() => {
                Some("The files of the master may have more writes, so it has the node timeout to come back.")
            }
            () => None,
        }
    }

    /// Rule 3: like [`Cluster::outdated_by`], but a sibling can vouch for this replica.
    pub(super) fn lacks_recent_copy(&self, now_ms: u64, primary: NodeKey) -> Option<&'static str> {
        let vouches = |&key: &NodeKey| {
            let node = &self.nodes[key];
            node.copy.is_recent && self.view().answers(key) && !best_copy::is_better(node, self.me())
        };
        self.outdated_by(now_ms, primary)
            .filter(|_| self.me().copy.history.is_none() || !self.siblings().iter().any(vouches))
    }

    /// Returns whether this replica's primary has failed, and its copy is recent enough without a sibling's word.
    pub(crate) fn has_recent_copy(&self, now_ms: u64) -> bool {
        self.me().replica_of().is_some_and(|primary| {
            self.nodes[primary].has_failed()
                && self.lacks_data().is_none()
                && self.outdated_by(now_ms, primary).is_none()
        })
    }

    fn has_all_stored(&self) -> bool {
        self.evidence.has_all_stored(&self.view(), self.replication.last_heard_ms)
            || is_planted(Bug::FastWithoutEvidence)
    }

    /// Returns whether this node may declare a crashed primary failed before the node timeout, because it can take its place,
    /// and waiting would keep no write. A sibling may have writes that this node lacks, until it has told that its stream has ended.
    pub(crate) fn may_declare_crash(&self, now_ms: u64, primary: NodeKey) -> bool {
        let is_willing = !self.settings.no_failover && !self.is_stopping && !self.replication.is_sick;
        let loses_nothing = || {
            (self.evidence.is_fresh(now_ms) || is_planted(Bug::FastWithoutEvidence))
                && self.has_all_stored()
                && !self.behind.is_known()
                && self.competitors().iter().all(|&key| self.nodes[key].copy.is_unlinked)
        };
        self.me().replica_of() == Some(primary)
            && is_willing
            && (self.sync.is_member(&self.view()) || loses_nothing())
    }

    /// Returns whether our data is too old to stand for election (section 8.2). The time that it took to find the
    /// primary failed does not count.
    fn is_data_too_old(&self, now_ms: u64) -> bool {
        let timeout = self.settings.node_timeout_ms;
        let factor = u64::from(self.settings.replica_validity_factor);
        let age = now_ms
            .saturating_sub(self.replication.last_heard_ms.max(self.behind.fresh_until_ms(&self.view())));
        let age = if age > timeout { age - timeout } else { age };
        factor != 0
            && age > self.settings.ping_replica_period_ms.saturating_add(timeout.saturating_mul(factor))
    }
}
