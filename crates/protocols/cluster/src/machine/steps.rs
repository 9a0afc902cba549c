//! Runs steps of the sub-machines, and carries out their actions (`step.rs`).

use super::Cluster;
use crate::failover::behind::Behind;
use crate::failover::came_back::CameBack;
use crate::failover::evidence::StoredOffset;
use crate::failover::histories::Histories;
use crate::failover::last_copy::LastCopy;
use crate::failover::manual_failover::ManualFailover;
use crate::failover::sick_primary::SickPrimary;
use crate::failover::stale::StaleReplicas;
use crate::failover::stopped::StoppedReplicas;
use crate::forming::Forming;
use crate::forming::discovery::Discovery;
use crate::forming::spread::Spread;
use crate::membership::crashes::Crashes;
use crate::membership::reports::Reports;
use crate::moves::SlotMoves;
use crate::step::{Action, Step};
use crate::sync::SyncCommit;
use crate::view::{Facts, View};
use crate::voters::Voters;

/// Borrows the fields of the view one by one, so that the sub-machines can be borrowed beside them.
macro_rules! view_of {
    ($cluster:ident) => {
        View {
            facts: $cluster.shared_facts(),
            settings: &$cluster.settings,
            myself: $cluster.myself,
            nodes: &$cluster.nodes,
            slots: &$cluster.slots,
            links: &$cluster.links,
            routing: &$cluster.routing,
            saves: &$cluster.saves,
            candidates: &$cluster.candidates,
            slots_in_question: &$cluster.stray_keys.in_question,
            state: $cluster.evaluation.state(),
            ticks: $cluster.ticks,
            current_epoch: $cluster.current_epoch,
        }
    };
}

/// The sub-machines, for the length of a step.
pub(crate) struct Parts<'a> {
    pub behind: &'a mut Behind,
    pub comeback: Option<&'a mut CameBack>,
    pub crashes: &'a mut Crashes,
    pub discovery: &'a mut Discovery,
    pub stored_offset: &'a mut StoredOffset,
    pub forming: &'a mut Forming,
    pub histories: &'a Histories,
    pub last_copy: &'a mut LastCopy,
    pub moves: &'a mut SlotMoves,
    pub reports: &'a mut Reports,
    pub sick_primary: &'a mut SickPrimary,
    pub spread: &'a mut Spread,
    pub stale: &'a mut StaleReplicas,
    pub stopped: &'a mut StoppedReplicas,
    pub sync: &'a mut SyncCommit,
    pub voters: &'a mut Voters,
}

impl Cluster {
    pub(crate) fn view(&self) -> View<'_> {
        view_of!(self)
    }

    /// Runs one step, and then carries out its actions.
    pub(crate) fn step<T>(&mut self, run: impl FnOnce(Parts<'_>, &mut Step<'_>) -> T) -> T {
        let mut step =
            Step { view: view_of!(self), todo: &mut self.todo, rng: &mut self.rng, actions: Vec::new() };
        let parts = Parts {
            behind: &mut self.behind,
            comeback: self.comeback.as_mut(),
            crashes: &mut self.crashes,
            discovery: &mut self.discovery,
            stored_offset: &mut self.stored_offset,
            forming: &mut self.forming,
            histories: &self.histories,
            last_copy: &mut self.last_copy,
            moves: &mut self.moves,
            reports: &mut self.reports,
            sick_primary: &mut self.sick_primary,
            spread: &mut self.spread,
            stale: &mut self.stale,
            stopped: &mut self.stopped,
            sync: &mut self.sync,
            voters: &mut self.voters,
        };
        let result = run(parts, &mut step);
        for action in step.actions {
            self.carry_out(action);
        }
        result
    }

    fn shared_facts(&self) -> Facts {
        Facts {
            offset: self.replication.offset,
            has_data: self.replication.has_data(),
            follows: self.replication.is_linked && self.replication.has_data(),
            has_replicas: self.replication.has_replicas,
            is_leaving: self.is_stopping || self.last_copy.is_leaving(),
            came_back: self.came_back(),
            may_be_replaced: self.standstill.is_some(),
            is_standing: !self.election.is_idle(),
            is_in_manual_failover: !matches!(self.manual, ManualFailover::None) || self.awaits_outcome(),
            is_told_to_lead: self.is_told_to_lead(),
            is_being_promoted: self.is_being_promoted(),
            has_new_role: self.todo.role,
            is_role_applied: self.is_role_applied(),
            is_announcing: self.todo.announce || self.announce_at.is_some(),
            writes_paused: self.writes_paused,
            is_exporting: !self.moves.exports.is_empty(),
            is_importing: !self.moves.imports.is_empty(),
            is_growing: self.forming.is_growing(),
            has_record: self.sync.has_record(),
        }
    }

    fn carry_out(&mut self, action: Action) {
        match action {
            Action::Stage(output) => self.stage(output),
            Action::StageAfterSave(output) => self.staged.push((output, true)),
            Action::Emit(output) => self.emit(output),
            Action::Send { to, message, waits } => {
                if let Some(link) = self.nodes.get(to).and_then(|node| node.outbound) {
                    self.send_module([link], message, waits);
                }
            }
            Action::SendOn(links, message) => self.send_module(links, message, false),
            Action::Broadcast(message) => {
                let links: Vec<_> = self.others().filter_map(|(_, node)| node.outbound).collect();
                self.send_module(links, message, false);
            }
            Action::Forget(key) => self.delete_node(key),
            Action::Replicate(primary) => self.become_replica_of(primary),
            Action::FollowSuccessor(successor) => self.follow_successor(successor),
            Action::Lead(promotion) => self.lead(promotion),
            Action::EndElection => self.election = Default::default(),
            Action::EndManualFailover => self.end_manual_failover(),
            Action::Found(range) => self.found(range),
            Action::ServeEmpty(slots) => self.serve_empty(&slots),
            Action::Assign(slots, owner) => self.assign_slots(&slots, owner),
            Action::Claim(slots) => self.claim_for_record(&slots),
            Action::TakeBack(slots) => self.take_back(&slots),
            Action::TakeImport { slots, source, epoch } => self.take_import(&slots, source, epoch),
            Action::EndOffer { slots, was_granted } => self.end_offer(slots, was_granted),
            Action::EndImport(number) => self.end_import(number),
            Action::NoteAtomicMove(slots) => self.step(|parts, cx| parts.moves.atomic.note_move(cx, &slots)),
            Action::LetReplicasVote => self.step(|parts, cx| parts.voters.begin(cx)),
            Action::SetElectorate(electorate) if electorate == *self.nodes.electorate() => {}
            Action::SetElectorate(electorate) => {
                self.nodes.set_electorate(electorate);
                self.election.ask_anew();
                // The gossip of this message lets all voters know each other.
                (self.todo.state, self.todo.announce) = (true, true);
            }
            Action::SortOutKeys => {
                self.step(|parts, cx| parts.sync.sort_out_keys(cx, parts.moves.atomic.slots()))
            }
        }
    }
}
