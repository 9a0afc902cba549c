//! The state of sync commit as the cores and operators see it.

use super::SyncCommit;
use super::record::{Stage, list};
use super::{HEARD, Part, Shard, SyncRole, SyncStatus};
use crate::LogLevel;
use crate::step::{Step, View};

/// For how many ticks a change may take before the status says that the shard waits for it.
const SLOW_CHANGE: u64 = 10;

impl SyncCommit {
    /// Brings the status up to date, and with it whether this node serves.
    pub(super) fn review_status(&mut self, cx: &mut Step<'_>, has_open_moves: bool) {
        let status = self.sync_status(cx, has_open_moves);
        let awaits_record = !status.is_on && self.wants_record(cx) && !self.has_served;
        // In a manual failover, clients wait until they can be redirected.
        let is_deposed = status.is_on && !status.leads && cx.me().owns_slots() && !cx.facts.writes_paused;
        if self.holds_clients != (awaits_record || is_deposed) {
            self.holds_clients = awaits_record || is_deposed;
            cx.todo.state = true;
        }
        if status == self.status {
            return;
        }
        // A list of nodes after a colon changes with each answer.
        let gist =
            |why: &Option<String>| why.as_deref().and_then(|why| why.split(':').next()).map(str::to_owned);
        if let Some(why) =
            status.waits_for.as_ref().filter(|_| gist(&status.waits_for) != gist(&self.status.waits_for))
        {
            cx.log(LogLevel::Notice, format!("Sync commit: {why}"));
        }
        self.status = status;
        cx.todo.routing = true;
    }

    fn sync_status(&self, cx: &View<'_>, has_open_moves: bool) -> SyncStatus {
        let role = self.orders.as_ref().map_or(&SyncRole::Off, |orders| &orders.role);
        let Some(shard) = self.shard.as_ref().filter(|_| *role != SyncRole::Off) else {
            return SyncStatus {
                waits_for: self.why_mode_waits(cx, has_open_moves),
                ..SyncStatus::default()
            };
        };
        let leader = self.leader();
        let record = leader.map_or(shard.known(), |leader| &leader.settled);
        SyncStatus {
            is_on: true,
            leads: leader.is_some(),
            lacks_replicas: leader.is_some_and(|leader| leader.following() < cx.settings.min_sync_replicas),
            term: shard.term.map_or(0, |term| term.number),
            members: record.members.iter().copied().collect(),
            copy: self.report.copy,
            is_member: self.own_copy(cx).is_some_and(|own| record.members.contains(&own)),
            voters: record.voters.iter().copied().collect(),
            waits_for: self
                .why_change_waits(cx, shard)
                .or_else(|| self.why_shard_waits(cx, shard))
                .or_else(|| self.why_transfer_waits(cx)),
        }
    }

    fn why_mode_waits(&self, cx: &View<'_>, has_open_moves: bool) -> Option<String> {
        if !self.wants_record(cx) {
            return None;
        }
        if self.shard.is_none() && has_open_moves {
            return Some("The mode begins when no slot is open, or moves to or from this node.".to_owned());
        }
        let Some(node) = self.objectors(cx).next() else {
            let slow = self.shard.as_ref().and_then(|shard| self.why_change_waits(cx, shard));
            return slow.or_else(|| Some("The mode is being turned on.".to_owned()));
        };
        Some(format!(
            "The mode begins when node {} has agreed. All primaries and this shard's replicas must be up, and know sync commit.",
            node.id
        ))
    }

    fn why_change_waits(&self, cx: &View<'_>, shard: &Shard) -> Option<String> {
        let (_, voters) = shard.proposer.question().filter(|_| cx.ticks >= shard.began_at + SLOW_CHANGE)?;
        Some(format!(
            "The in-sync set cannot change until more voters answer. These have not: {}.",
            list(voters).replace(',', " ")
        ))
    }

    fn why_shard_waits(&self, cx: &View<'_>, shard: &Shard) -> Option<String> {
        let min = cx.settings.min_sync_replicas;
        let primary = &cx.nodes[cx.primary_or_myself()];
        let loader = self.loader(cx).filter(|_| self.is_outsider(cx));
        let is_away = primary.has_failed() || loader.is_some_and(|node| node.id == primary.id);
        let has_leader = cx.is_replica() && !is_away && !self.has_primary_resigned();
        let has_other_record = self.report.offered.is_some_and(|term| term.record != shard.known().name);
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
            Part::Idle if self.own_copy(cx).is_none() => "This node's data is being loaded.".to_owned(),
            Part::Idle if self.is_outsider(cx) => match shard.live_member.filter(|&(_, tick)| cx.ticks < tick + HEARD) {
                Some((member, _)) => format!("This copy is not in the in-sync set. Node {member} is, and has to take over."),
                None if !cx.is_replica() && shard.known().holdings.kept().is_empty() => {
                    "This shard has no slots. This node leads unless a member answers.".to_owned()
                }
                None => match loader {
                    Some(node) => format!("Node {} is loading its data, and may have writes that this copy lacks.", node.id),
                    None => "No copy of the in-sync set is up. If all are lost, CLUSTER SYNC ACCEPT-LOSS makes this node serve \
                             what it has."
                        .to_owned(),
                },
            },
            Part::Idle if cx.facts.came_back => {
                "This node has started again, and leads unless a member has more data. Such a member has to take over.".to_owned()
            }
            Part::Idle if cx.is_replica() => "The primary does not lead, and a member has to be elected.".to_owned(),
            _ if shard.known().stage == Stage::Ending => "The mode is being turned off.".to_owned(),
            _ => "This node leads when the voters have stored its new term.".to_owned(),
        })
    }
}
