//! When this node changes its shard's record, what it proposes, and how it comes to lead (rules 3 and 5).
//!
//! ```text
//!     replica   elected --change--> link ended, leases over --Lead--> primary, term saved, leader
//!     primary   at its start, or deposed --change--> the same, without Lead
//! ```
//!
//! The successor waits after its change. If it ended its link first, a primary that is up would drop it during the wait.
//! It does not make itself the only member before it leads, because it may die first. The leader then drops its predecessor at once.

use super::SyncCommit;
use super::leader::{Leader, keep_minimum};
use super::message::{Message, Standing};
use super::record::{Record, Stage, list};
use super::{HEARD, Member, Part, Shard};
use crate::failover::replication::Promotion;
use crate::machine::TICK_MS;
use crate::step::{Action, Step, View};
use crate::{LogLevel, NodeId};
use canary::{Bug, is_planted};
use std::sync::Arc;

/// For how many ticks a node leaves the shard to another one whose record it has found. That node may be about to claim the slots.
const COURTESY: u64 = 20;
/// The fewest ticks that a replica, or an operator's request, has for its change. Otherwise that is two node timeouts.
const MIN_PATIENCE: u64 = 20;

/// Why a node that does not lead changes the record.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Candidacy {
    /// How a replica becomes a primary afterwards.
    pub promotion: Option<Promotion>,
    /// The offset at which the primary has paused for a manual failover.
    pub paused_at: Option<u64>,
    /// Whether an operator has said that this copy is to be the only member, whatever it lacks.
    pub accepts_loss: bool,
    /// The tick at which the node gives up, unless it is needed. A primary that is a member never does.
    pub until: Option<u64>,
    /// Whether the proposal turns the mode on.
    pub is_first: bool,
}

impl Candidacy {
    /// Returns the primary that has to leave the set. One that has handed over stays, unless all replies would wait for its disk.
    fn replaced(&self, cx: &View<'_>) -> Option<NodeId> {
        let primary = &cx.nodes[cx.me().replica_of()?];
        (self.paused_at.is_none() || primary.copy.is_sick).then_some(primary.id)
    }
}

/// A node whose change has succeeded, and that does not lead yet.
#[derive(Debug)]
pub(super) struct Successor {
    record: Record,
    own: Member,
    /// `None` on a primary, and once the shell has been told to lead.
    promotion: Option<Promotion>,
    pub paused_at: Option<u64>,
    /// The primary that has to leave the set.
    replaced: Option<NodeId>,
    /// The version of the orders to end the link; `None` when that is done and the leases are over.
    awaits: Option<u64>,
}

impl SyncCommit {
    /// Makes this replica a primary: at once, or after a change of the record if its shard has one. `paused_at` is the final offset of a
    /// primary that holds its writes.
    pub fn promote(&mut self, cx: &mut Step<'_>, promotion: Promotion, paused_at: Option<u64>) {
        if self.shard.is_none() {
            return cx.act(Action::Lead(promotion));
        }
        if !self.is_promoted(cx) {
            let until = Some(self.deadline(cx));
            self.stand(
                cx,
                Candidacy { promotion: Some(promotion), paused_at, until, ..Candidacy::default() },
            );
        }
    }

    /// Returns whether this node has a change or a term under way. A replica then is about to lead.
    pub fn has_part(&self) -> bool {
        self.shard.as_ref().is_some_and(|shard| !matches!(shard.part, Part::Idle))
    }

    /// Returns whether this node is about to become a primary. Unlike the view, this knows the changes of the present step.
    pub(super) fn is_promoted(&self, cx: &View<'_>) -> bool {
        cx.facts.is_told_to_lead || cx.is_replica() && self.has_part()
    }

    /// Returns whether another replica of this shard has changed the record, and may still be waiting for the leases or its disk.
    /// Another change would only end its term.
    pub fn awaits_successor(&self, cx: &View<'_>) -> bool {
        let Some(shard) = &self.shard else { return false };
        let is_recent = shard.learned_at.is_some_and(|tick| cx.ticks < tick + shard.lease_ticks() + COURTESY);
        cx.nodes.find(&shard.known().ballot.node).is_some_and(|key| {
            let node = &cx.nodes[key];
            let is_live = key != cx.myself && cx.answers(key);
            is_live
                && node.replica_of() == Some(cx.primary_or_myself())
                && (is_recent || node.copy.is_taking_over)
        })
    }

    /// Returns whether a member has to take over from this node, whatever the offsets are.
    pub fn must_make_way(&self, cx: &View<'_>) -> bool {
        self.is_on() && self.own_copy(cx).is_some() && self.is_outsider(cx)
    }

    /// Returns the tick by which a change that begins now is given up.
    pub(super) fn deadline(&self, cx: &View<'_>) -> u64 {
        cx.ticks + (cx.settings.node_timeout_ms / TICK_MS * 2).max(MIN_PATIENCE)
    }

    pub(super) fn stand(&mut self, cx: &View<'_>, candidacy: Candidacy) {
        if let Some(shard) = &mut self.shard {
            shard.proposer.give_up();
            (shard.part, shard.next_try, shard.began_at) = (Part::Candidate(candidacy), 0, cx.ticks);
        }
    }

    /// Ends this node's term, or its attempt to begin one.
    pub(super) fn step_down(&mut self, cx: &mut Step<'_>) {
        if cx.is_replica() && self.has_part() {
            // The votes are used up.
            cx.act(Action::EndElection);
            cx.act(Action::EndManualFailover);
        }
        let Some(shard) = &mut self.shard else { return };
        shard.proposer.give_up();
        shard.told.clear();
        if let Part::Leader(leader) = std::mem::replace(&mut shard.part, Part::Idle) {
            cx.log(
                LogLevel::Notice,
                format!("Sync commit: this node no longer leads in term {}", leader.term),
            );
            self.end_transfers(cx);
            // The shell must not take a later `Off` for a reason to send the replies that it holds.
            self.give_orders(cx);
        }
    }

    /// Takes the next step of this node's part, if one is due.
    pub fn review_part(&mut self, cx: &mut Step<'_>) {
        let Some(shard) = self.shard.as_mut() else { return };
        if shard.term.is_some()
            && cx.nodes[cx.myself].is_replica()
            && shard.lease_ms < cx.settings.sync_commit_lease_ms
        {
            shard.lease_ms = cx.settings.sync_commit_lease_ms;
            cx.todo.save_first();
        }
        if let Some(leader) = self.leader_mut().filter(|_| !cx.saves.is_due() && !cx.todo.fsync) {
            leader.note_saved();
        }
        let Some(shard) = self.shard.as_ref().filter(|_| cx.routing.started()) else { return };
        let is_renamed = |own: Member| self.own_copy(cx).is_some_and(|now| now != own);
        match &shard.part {
            Part::Idle if cx.ticks >= shard.next_try && self.must_stand(cx) => {
                self.stand(cx, Candidacy::default())
            }
            Part::Candidate(candidacy)
                if candidacy.until.is_some_and(|until| cx.ticks >= until)
                    && !self.is_needed(cx, candidacy) =>
            {
                cx.log(
                    LogLevel::Warning,
                    "Sync commit: no majority of the voters has answered in time".to_owned(),
                );
                self.step_down(cx);
            }
            Part::Successor(Successor { own, .. }) | Part::Leader(Leader { own, .. }) if is_renamed(*own) => {
                self.step_down(cx)
            }
            Part::Successor(_) => self.succeed(cx),
            _ => {}
        }
        self.begin_change(cx);
    }

    /// Returns whether this replica was elected, and its primary still cannot serve. With slow disks, its change may take any time,
    /// and another attempt would take as long.
    fn is_needed(&self, cx: &View<'_>, candidacy: &Candidacy) -> bool {
        let has_no_leader = cx.nodes[cx.primary_or_myself()].has_failed() || self.has_primary_resigned();
        matches!(candidacy.promotion, Some(Promotion::Elected(_)))
            && (has_no_leader || cx.facts.is_in_manual_failover)
            && !is_planted(Bug::CandidateIsHasty)
    }

    /// Returns whether this node is a primary that needs a change of its own before it can serve, or can forget a draft.
    fn must_stand(&self, cx: &View<'_>) -> bool {
        let awaits_consent = self.is_founder(cx) && self.objectors(cx).next().is_some();
        let may_change = !self.is_outsider(cx) || self.is_vacant(cx);
        !cx.is_replica() && may_change && !awaits_consent && !cx.facts.came_back && !self.awaits_successor(cx)
    }

    /// Returns whether the record has no keys to keep, and no member is up. Then any copy is complete.
    fn is_vacant(&self, cx: &View<'_>) -> bool {
        self.shard.as_ref().is_some_and(|shard| {
            let heard_at = shard.live_member.map_or(0, |(_, tick)| tick);
            cx.ticks >= heard_at + HEARD && shard.known().holdings.kept().is_empty()
        })
    }

    fn begin_change(&mut self, cx: &mut Step<'_>) {
        let Some(shard) = &self.shard else { return };
        let is_wanted = match &shard.part {
            Part::Candidate(_) => true,
            // A change that was cut short may have left a record that this leader does not want any more.
            Part::Leader(leader) => {
                shard.proposer.last_number > leader.settled.ballot.number
                    || self.requests.wants_end()
                    || self.transfers.wants_change()
                    || leader.wants_change(self.fewest_replicas(cx))
            }
            Part::Idle | Part::Successor(_) => false,
        };
        if !is_wanted
            || shard.proposer.is_changing()
            || cx.ticks < shard.next_try
            || self.own_copy(cx).is_none()
        {
            return;
        }
        let (id, ticks) = (cx.my_id(), cx.ticks);
        let Some(shard) = &mut self.shard else { return };
        shard.proposer.begin(id);
        (shard.began_at, shard.next_try) = (ticks, ticks + 1);
        cx.todo.save_first();
        self.ask_voters(cx);
    }

    /// Sends the question of this round to the voters that have not answered.
    pub(super) fn ask_voters(&mut self, cx: &mut Step<'_>) {
        if is_planted(Bug::VotersFromGossip) {
            let seen =
                self.primaries(cx).into_iter().filter(|primary| primary.answers).map(|primary| primary.id);
            let seen = seen.chain([cx.my_id()]).collect();
            if let Some(shard) = &mut self.shard {
                (shard.proposer.known.voters, shard.proposer.known.next_voters) = (seen, Default::default());
            }
        }
        let Some((message, voters)) = self.shard.as_ref().and_then(|shard| shard.proposer.question()) else {
            return;
        };
        voters.iter().for_each(|&voter| self.send_sync(cx, voter, &message));
        let is_given_up = |voter: &NodeId| cx.nodes.find(voter).is_none() && voters.contains(voter);
        if let Some(voter) =
            self.only_other_voter(cx).filter(is_given_up).filter(|_| !voters.contains(&cx.my_id()))
        {
            self.answer_for(cx, voter, &message);
        }
    }

    /// Returns the other voter, if the record has two and this node is one of them.
    pub fn only_other_voter(&self, cx: &View<'_>) -> Option<NodeId> {
        let voters = &self.known()?.voters;
        voters
            .iter()
            .copied()
            .find(|&id| id != cx.my_id())
            .filter(|_| voters.len() == 2 && voters.contains(&cx.my_id()))
    }

    /// Counts the other one of two voters, which an operator has forgotten. No change has succeeded without this node's vote, and
    /// none will.
    fn answer_for(&mut self, cx: &mut Step<'_>, voter: NodeId, question: &Message) {
        let Some(Shard { proposer, .. }) = &mut self.shard else { return };
        let is_in_next_list =
            |record: &Record| record.next_voters.contains(&voter) && record.next_voters != record.voters;
        match question {
            Message::Ask { ballot, .. }
                if !is_in_next_list(&proposer.known) && proposer.handle_promise(voter, *ballot) =>
            {
                self.propose(cx)
            }
            Message::Store(record) if !is_in_next_list(record) => proposer
                .handle_stored(voter, record.ballot)
                .into_iter()
                .for_each(|record| self.settle(cx, record)),
            _ => {}
        }
    }

    /// Takes a record of our shard that another node has told.
    pub(super) fn learn_record(&mut self, cx: &mut Step<'_>, record: Record) {
        let is_foreign = record.ballot.node != cx.my_id();
        let Some(shard) = &mut self.shard else { return };
        if !shard.proposer.learn(record) {
            return;
        }
        shard.learned_at = Some(cx.ticks);
        cx.todo.save_first();
        // A replica that stands expects the record of its primary.
        let expects_it = matches!(shard.part, Part::Candidate(Candidacy { until: Some(_), .. }));
        if is_foreign && !expects_it {
            shard.next_try = cx.ticks + COURTESY;
            if !matches!(shard.part, Part::Idle) {
                self.step_down(cx);
            }
        }
        self.ask_voters(cx);
    }

    /// Begins the second round, with what follows from the newest record.
    pub(super) fn propose(&mut self, cx: &mut Step<'_>) {
        let Some(next) = self.next_record(cx) else { return self.step_down(cx) };
        let may_lack_keys = self.is_outsider(cx) && self.leader().is_none();
        let Some(returns) = (if may_lack_keys { self.returns_of_lost_imports(cx) } else { Some(Vec::new()) })
        else {
            // The next tick begins another change.
            return self.shard.iter_mut().for_each(|shard| shard.proposer.give_up());
        };
        let holdings = self.propose_holdings(cx, &returns);
        let Some(shard) = &mut self.shard else { return };
        if let Part::Candidate(candidacy) = &mut shard.part {
            candidacy.is_first = shard.proposer.known.stage == Stage::Draft;
        }
        shard.proposer.propose(Record { shard: cx.nodes[cx.myself].shard, holdings, ..next });
        self.ask_voters(cx);
    }

    /// Derives the next record from the newest one. Returns `None` if this node may not change it.
    fn next_record(&self, cx: &View<'_>) -> Option<Record> {
        let shard = self.shard.as_ref()?;
        let (newest, min) = (shard.known(), self.fewest_replicas(cx));
        let own = self.leader().map(|leader| leader.own).or(self.own_copy(cx))?;
        let accepts_loss = matches!(shard.part, Part::Candidate(candidacy)
            if candidacy.accepts_loss || !newest.admits(own) && !cx.is_replica() && self.is_vacant(cx));
        if !newest.admits(own) && !accepts_loss {
            return None;
        }
        let alone = || Record { stage: Stage::On, members: [own].into(), ..newest.clone() };
        Some(match (&shard.part, newest.stage) {
            (Part::Idle | Part::Successor(_), _) => return None,
            (_, Stage::Draft) if self.is_founder(cx) => alone(),
            (Part::Leader(leader), Stage::On) if !self.requests.wants_end() => {
                leader.next_record(newest, min)
            }
            (Part::Candidate(_), Stage::On) if accepts_loss => alone(),
            (Part::Candidate(candidacy), Stage::On) => {
                let replaced = candidacy.replaced(cx);
                let is_gone = |member: &Member| member.node == own.node || Some(member.node) == replaced;
                let others = newest.members.iter().copied().filter(|&member| member != own);
                let staying = others.clone().filter(|member| !is_gone(member));
                let members =
                    keep_minimum(own, staying, others.filter(is_gone), min.max(replaced.iter().len()));
                Record { members, ..newest.clone() }
            }
            _ => Record { stage: Stage::Ending, ..newest.clone() },
        })
    }

    /// Goes on after a change of this node has succeeded.
    pub(super) fn settle(&mut self, cx: &mut Step<'_>, record: Record) {
        let version = self.next_version();
        let own = self.own_copy(cx).filter(|own| record.members.contains(own));
        let Some(shard) = &mut self.shard else { return };
        shard.next_try = 0;
        match (&mut shard.part, own) {
            (part, _) if record.stage == Stage::Ending => {
                let promotion =
                    if let Part::Candidate(candidacy) = part { candidacy.promotion } else { None };
                *part = Part::Idle;
                self.end_transfers(cx);
                self.end_everywhere(cx, &record);
                promotion.into_iter().for_each(|promotion| cx.act(Action::Lead(promotion)));
            }
            (Part::Leader(leader), _) => {
                let has_other_members = leader.settled.members != record.members;
                let holdings = Arc::clone(&record.holdings);
                let is_former = |voter: &NodeId| record.all_voters().all(|listed| listed != *voter);
                let former: Vec<NodeId> = leader.settled.all_voters().filter(is_former).collect();
                let keep = Message::Keep(record.clone());
                leader.settle(record, version);
                cx.todo.save_first();
                shard.told.clear();
                if has_other_members {
                    self.log_members(cx);
                }
                // A former voter may be waiting for this, before it stops.
                former.into_iter().for_each(|voter| self.send_sync(cx, voter, &keep));
                self.tell_shard(cx);
                self.settle_transfers(cx, holdings);
            }
            (Part::Candidate(candidacy), Some(own))
                if shard.term.is_none_or(|term| term.number < record.ballot.number) =>
            {
                let Candidacy { promotion, paused_at, is_first, .. } = *candidacy;
                let replaced = candidacy.replaced(cx);
                // One save has the term and the new role, when the term begins.
                shard.term = Some(record.ballot);
                // The shard goes on serving while the mode begins: no node has led it before.
                match is_first {
                    true => self.begin_term(cx, record, own, None),
                    false => {
                        shard.part = Part::Successor(Successor {
                            record,
                            own,
                            promotion,
                            paused_at,
                            replaced,
                            awaits: Some(version),
                        })
                    }
                }
            }
            _ => self.step_down(cx),
        }
    }

    /// Rule 3: lets a successor lead when its link is ended and all leases are over.
    fn succeed(&mut self, cx: &mut Step<'_>) {
        let (is_replica, is_told) = (cx.is_replica(), cx.facts.is_told_to_lead);
        let Some(Shard { part: Part::Successor(successor), .. }) = &mut self.shard else {
            return;
        };
        // A primary that pauses has given up all leases, and this process has had bytes of it since.
        let are_old_leases_over = cx.ticks >= self.old_leases_end
            || successor.paused_at.is_some()
            || is_planted(Bug::SuccessorSkipsWait);
        let is_fenced = |version: &mut u64| self.report.version >= *version && self.report.is_fenced;
        successor.awaits.take_if(|version| is_fenced(version) && are_old_leases_over);
        if successor.awaits.is_some() || is_told {
            return;
        }
        let (record, own, replaced) = (successor.record.clone(), successor.own, successor.replaced);
        // A primary that has become a replica meanwhile has no slots to inherit.
        let has_primary = cx.nodes[cx.myself].replica_of().is_some_and(|key| cx.nodes[key].is_primary());
        match successor.promotion.take().filter(|_| has_primary) {
            _ if !is_replica => self.begin_term(cx, record, own, replaced),
            Some(promotion) => cx.act(Action::Lead(promotion)),
            None => self.step_down(cx),
        }
    }

    fn begin_term(&mut self, cx: &mut Step<'_>, record: Record, own: Member, replaced: Option<NodeId>) {
        let (version, term) = (self.next_version(), record.ballot.number);
        self.begin_transfers(cx, &record);
        let Some(shard) = &mut self.shard else { return };
        let replaced = replaced.filter(|&node| record.names(node));
        let mut leader = Leader::new(record, own, version);
        replaced.into_iter().for_each(|node| leader.handle_leave(node));
        shard.part = Part::Leader(leader);
        shard.told.clear();
        shard.consents.clear();
        shard.outsiders.clear();
        (shard.lease_ms, shard.has_resigned, shard.term_save) = (0, false, cx.saves.asked + 1);
        cx.todo.save_first();
        cx.log(LogLevel::Notice, format!("Sync commit: this node leads in term {term}"));
        self.log_members(cx);
    }

    /// Ends the mode, and tells all nodes: each of them may have been a voter.
    pub(super) fn end_everywhere(&mut self, cx: &mut Step<'_>, record: &Record) {
        self.end_record(cx, record);
        let tell = Message::Tell(record.ended(), Standing::Voter);
        let nodes: Vec<NodeId> = cx.others().map(|(_, node)| node.id).collect();
        nodes.into_iter().for_each(|id| self.send_sync(cx, id, &tell));
    }

    /// Notes that the mode has ended in the shard that had this record.
    pub(super) fn end_record(&mut self, cx: &mut Step<'_>, record: &Record) {
        self.votes.end(record);
        self.save_votes(cx);
        if self.known().is_some_and(|known| known.name == record.name) {
            self.forget_record(cx);
            cx.log(LogLevel::Notice, "Sync commit is off in this shard".to_owned());
        }
    }

    fn log_members(&mut self, cx: &mut Step<'_>) {
        if let Some(record) = self.known() {
            let nodes = list(record.members.iter().map(|member| member.node));
            cx.log(LogLevel::Notice, format!("Sync commit: the in-sync set is {nodes}"));
        }
    }
}
