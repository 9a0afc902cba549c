//! The state of sync commit as the cores and operators see it.

use super::record::{list, Stage};
use super::{Part, Shard, SyncRole, SyncStatus, HEARD};
use crate::machine::Cluster;
use crate::LogLevel;

/// For how many ticks a change may take before the status says that the shard waits for it.
const SLOW_CHANGE: u64 = 10;

impl Cluster {
    /// Brings the status up to date, and with it whether this node serves.
    pub(super) fn review_status(&mut self) {
        let status = self.sync_status();
        let awaits_record = !status.is_on && self.wants_record() && !self.sync.has_served;
        // In a manual failover, clients wait until they can be redirected.
        let is_deposed = status.is_on && !status.leads && self.me().owns_slots() && !self.writes_paused;
        if self.sync.holds_clients != (awaits_record || is_deposed) {
            self.sync.holds_clients = awaits_record || is_deposed;
            self.todo.state = true;
        }
        if status == self.sync.status {
            return;
        }
        // A list of nodes after a colon changes with each answer.
        let gist =
            |why: &Option<String>| why.as_deref().and_then(|why| why.split(':').next()).map(str::to_owned);
        if let Some(why) =
            status.waits_for.as_ref().filter(|_| gist(&status.waits_for) != gist(&self.sync.status.waits_for))
        {
            self.log(LogLevel::Notice, format!("Sync commit: {why}"));
        }
        self.sync.status = status;
        self.todo.routing = true;
    }

    fn sync_status(&self) -> SyncStatus {
        let role = self.sync.orders.as_ref().map_or(&SyncRole::Off, |orders| &orders.role);
        let Some(shard) = self.sync.shard.as_ref().filter(|_| *role != SyncRole::Off) else {
            return SyncStatus { waits_for: self.why_mode_waits(), ..SyncStatus::default() };
        };
        let leader = self.sync.leader();
        let record = leader.map_or(shard.known(), |leader| &leader.settled);
        SyncStatus {
            is_on: true,
            leads: leader.is_some(),
            lacks_replicas: leader.is_some_and(|leader| leader.following() < self.settings.min_sync_replicas),
            term: shard.term.map_or(0, |term| term.number),
            members: record.members.iter().copied().collect(),
            copy: self.sync.report.copy,
            is_member: self.own_copy().is_some_and(|own| record.members.contains(&own)),
            voters: record.all_voters().collect(),
            waits_for: self
                .why_change_waits(shard)
                .or_else(|| self.why_shard_waits(shard))
                .or_else(|| self.why_transfer_waits()),
        }
    }

    fn why_mode_waits(&self) -> Option<String> {
        if !self.wants_record() {
            return None;
        }
        if self.sync.shard.is_none() && self.has_open_moves() {
            return Some("The mode begins when no slot is open, or moves to or from this node.".to_owned());
        }
        let Some(node) = self.objectors().next() else {
            let slow = self.sync.shard.as_ref().and_then(|shard| self.why_change_waits(shard));
            return slow.or_else(|| Some("The mode is being turned on.".to_owned()));
        };
        Some(format!(
            "The mode begins when node {} has agreed. All primaries and this shard's replicas must be up, and know sync commit.",
            node.id
        ))
    }

    fn why_change_waits(&self, shard: &Shard) -> Option<String> {
        let (_, voters) = shard.proposer.question().filter(|_| self.ticks >= shard.began_at + SLOW_CHANGE)?;
        Some(format!(
            "The in-sync set cannot change until more voters answer. These have not: {}.",
            list(voters).replace(',', " ")
        ))
    }

    fn why_shard_waits(&self, shard: &Shard) -> Option<String> {
        let min = self.settings.min_sync_replicas;
        let primary = &self.nodes[self.primary_or_myself()];
        let has_leader = self.is_replica() && !primary.has_failed() && !self.has_primary_resigned();
        let has_other_record = self.sync.report.offered.is_some_and(|term| term.record != shard.known().name);
        Some(match &shard.part {
            Part::Leader(leader) if leader.following() < min => {
                format!("min-sync-replicas is {min}, and {} replica(s) of the in-sync set follow.", leader.following())
            }
            Part::Leader(leader) => format!("Replica {} does not follow, and is being dropped.", leader.missing().next()?),
            Part::Successor(_) => "This node leads when the lease of the former primary is over.".to_owned(),
            Part::Idle if has_other_record => {
                "The primary has another record than this node. CLUSTER SYNC OFF FORCE makes this node forget its own.".to_owned()
            }
            Part::Idle if has_leader => return None,
            Part::Idle if self.own_copy().is_none() => "This node's data is being loaded.".to_owned(),
            Part::Idle if self.is_outsider() => match shard.live_member.filter(|&(_, tick)| self.ticks < tick + HEARD) {
                Some((member, _)) => format!("This copy is not in the in-sync set. Node {member} is, and has to take over."),
                None if !self.is_replica() && shard.known().holdings.kept().is_empty() => {
                    "This shard has no slots. This node leads unless a member answers.".to_owned()
                }
                None => "No copy of the in-sync set is up. If all are lost, CLUSTER SYNC ACCEPT-LOSS makes this node serve \
                         what it has."
                    .to_owned(),
            },
            Part::Idle if self.came_back() => {
                "This node has started again, and leads unless a member has more data. Such a member has to take over.".to_owned()
            }
            Part::Idle if self.is_replica() => "The primary does not lead, and a member has to be elected.".to_owned(),
            _ if shard.known().stage == Stage::Ending => "The mode is being turned off.".to_owned(),
            _ => "This node leads when the voters have stored its new term.".to_owned(),
        })
    }
}
