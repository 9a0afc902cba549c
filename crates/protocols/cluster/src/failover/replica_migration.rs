//! Replica migration: a primary that has lost its last working replica gets one from a primary that has several
//! (section 10).
//!
//! ```text
//!     A: a1 a2 a3     B: b1 fails     -->     A: a2 a3     B: a1
//! ```
//!
//! Every replica decides for itself whether it moves. All follow the same rules, so that only one does: among the
//! replicas of the primaries with the most replicas, the one with the smallest name.
//!
//! 1. Only primaries that once had replicas get one (`migrate_to`), and only after five seconds without, because after
//!    a failover the other replicas need a moment to follow the new primary. A primary that waits for a successor gets one, too.
//! 2. A primary keeps `cluster-migration-barrier` working replicas. One without data, link or health does not count. A replica
//!    whose link to its primary is down does not leave: it may be the last one with the data.

use super::best_copy;
use crate::machine::Cluster;
use crate::membership::nodes::{Node, NodeKey};
use crate::{ClusterState, LogLevel};
use std::collections::BTreeMap;

const DELAY_MS: u64 = 5000;

/// How many replicas a primary has.
#[derive(Clone, Copy, Default)]
struct Replicas {
    /// Replicas that have not failed.
    kept: usize,
    /// Replicas that are also fit, and that this node does not suspect.
    working: usize,
}

impl Cluster {
    pub(crate) fn consider_migration(&mut self, now_ms: u64) {
        let Some(primary) = self.me().replica_of() else { return };
        let replicas = self.count_replicas();
        self.note_orphans(now_ms, &replicas);
        let of = |primary: NodeKey| replicas.get(&primary).copied().unwrap_or_default();
        let most = replicas.values().map(|replicas| replicas.kept).max().unwrap_or(0);
        if !self.settings.allow_replica_migration
            || !self.replication.is_linked
            || self.state() != ClusterState::Ok
            || most < 2
            || of(primary).kept < most
            || of(primary).working <= self.settings.migration_barrier as usize
        {
            return;
        }
        let is_due = |node: &Node| {
            !node.slots.is_empty() && node.orphaned_since_ms.is_some_and(|since| now_ms > since + DELAY_MS)
        };
        let Some((target, _)) = self.nodes.iter().find(|(_, node)| is_due(node)) else { return };
        let is_candidate = |node: &Node| node.replica_of().is_some_and(|primary| of(primary).kept == most);
        let first = self.nodes.iter().filter(|(_, node)| is_candidate(node)).map(|(_, node)| node.id).min();
        // A member of an in-sync set has itself dropped first.
        if first == Some(self.my_id()) && !self.step(|parts, cx| parts.sync.leave_set(cx)) {
            let text = format!("Migrating to orphaned master {}", self.nodes[target].id);
            self.log(LogLevel::Notice, text);
            self.become_replica_of(target);
        }
    }

    fn count_replicas(&self) -> BTreeMap<NodeKey, Replicas> {
        let mut replicas: BTreeMap<NodeKey, Replicas> = BTreeMap::new();
        for (key, node) in self.nodes.iter().filter(|(_, node)| !node.has_failed()) {
            let Some(primary) = node.replica_of() else { continue };
            let count = replicas.entry(primary).or_default();
            count.kept += 1;
            count.working +=
                usize::from(!node.is_suspected() && (best_copy::is_fit(node) || key == self.myself));
        }
        replicas
    }

    fn note_orphans(&mut self, now_ms: u64, replicas: &BTreeMap<NodeKey, Replicas>) {
        let leaving: Vec<NodeKey> = self
            .others()
            .map(|(key, _)| key)
            .filter(|&key| self.reports.is_leaving(&self.view(), key))
            .collect();
        for (key, node) in self.nodes.iter_mut() {
            let wants_one = node.migrate_to || leaving.contains(&key);
            let is_orphaned =
                node.is_primary() && !node.has_failed() && wants_one && !replicas.contains_key(&key);
            node.orphaned_since_ms = is_orphaned.then(|| node.orphaned_since_ms.unwrap_or(now_ms));
        }
    }
}
