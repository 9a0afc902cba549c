//! What each message of sync commit does, and what a voter of an election adds to its vote.

use super::SyncCommit;
use super::message::{Message, Standing};
use super::record::{Ballot, Record, Stage};
use super::{Part, REPEAT, Shard};
use crate::membership::nodes::NodeKey;
use crate::step::{Action, Step, View};
use canary::{Bug, is_planted};

impl SyncCommit {
    /// Returns whether this node, as a voter, knows that the shard of this primary has a record.
    pub fn has_record_of(&self, cx: &View<'_>, primary: NodeKey) -> bool {
        self.votes.of_primary(cx.nodes[primary].shard, cx.nodes[primary].id).is_some()
    }

    /// Tells a candidate the record of its primary's shard, ahead of our vote. Returns whether it may have the vote: a node
    /// that does not know sync commit would lead without a change of the record.
    pub fn brief_candidate(&mut self, cx: &mut Step<'_>, candidate: NodeKey, primary: NodeKey) -> bool {
        let record = self.votes.of_primary(cx.nodes[primary].shard, cx.nodes[primary].id);
        let Some(record) = record.cloned() else { return true };
        self.send_sync(cx, cx.nodes[candidate].id, &Message::Tell(record, Standing::Voter));
        cx.nodes[candidate].knows_sync
    }

    pub(super) fn save_votes(&mut self, cx: &mut Step<'_>) {
        if self.votes.take_unsaved() {
            cx.todo.save_first();
        }
    }

    /// Handles a message of another node, or of this one.
    pub fn handle_sync(&mut self, cx: &mut Step<'_>, sender: NodeKey, message: Message) {
        let from = cx.nodes[sender].id;
        let own_name = self.known().map(|record| record.name);
        self.note_for_inquiry(cx, sender, &message);
        match (message, &mut self.shard) {
            (Message::Hello, _) => self.send_sync(cx, from, &Message::Here),
            (Message::Offer { draft, to_replica }, _) => self.consider_offer(cx, sender, draft, to_replica),
            (Message::Keep(record), _) if record.stage == Stage::On => {
                let name = record.name;
                if self.votes.keep(record) {
                    self.save_votes(cx);
                    self.send_sync(cx, from, &Message::Consent { name });
                }
            }
            (Message::Ask { name, ballot }, _) => self.answer_round(cx, sender, name, ballot, None),
            (Message::Store(record), _) if matches!(record.stage, Stage::On | Stage::Ending) => {
                self.answer_round(cx, sender, record.name, record.ballot, Some(record))
            }
            (Message::Query { name }, _) => {
                if own_name == Some(name) {
                    self.tell_intact_imports(cx, sender, name);
                }
                let stored =
                    self.votes.record(name).map(|record| Message::Tell(record.clone(), Standing::Voter));
                let own = self.own_tell(cx).filter(|_| own_name == Some(name) && sender != cx.myself);
                own.into_iter().chain(stored).for_each(|tell| self.send_sync(cx, from, &tell));
            }
            (Message::Tell(record, standing), _) if record.stage != Stage::Voters => {
                self.handle_tell(cx, sender, record, standing)
            }
            (Message::Consent { name }, Some(shard)) if own_name == Some(name) => {
                _ = shard.consents.insert(from)
            }
            (Message::Promise { name, ballot, record }, Some(_)) if own_name == Some(name) => {
                record
                    .into_iter()
                    .filter(|record| !matches!(record.stage, Stage::Ended | Stage::Voters))
                    .for_each(|record| self.learn_record(cx, record));
                if self.shard.as_mut().is_some_and(|shard| shard.proposer.handle_promise(from, ballot)) {
                    self.propose(cx);
                }
            }
            (Message::Stored { name, ballot }, Some(shard)) if own_name == Some(name) => shard
                .proposer
                .handle_stored(from, ballot)
                .into_iter()
                .for_each(|record| self.settle(cx, record)),
            (Message::Refused { name, promised }, Some(shard)) if own_name == Some(name) => {
                let is_lost = shard.proposer.handle_refused(promised);
                if is_lost {
                    // Rivals draw different moments. A change has two rounds, each of which may take as long as this one has.
                    let has_rival =
                        cx.nodes.find(&promised.node).is_some_and(|key| key != cx.myself && cx.answers(key));
                    let took =
                        if has_rival { (cx.ticks - shard.began_at).min(2 * cx.timeout_ticks()) } else { 0 };
                    shard.next_try = cx.ticks + 1 + cx.rng.below((REPEAT + 4 * took) as usize) as u64;
                }
            }
            (Message::Imported { job, offset }, Some(_))
                if cx.nodes[cx.myself].replica_of() == Some(sender) =>
            {
                self.marks.note(job, offset);
                cx.todo.save();
            }
            (Message::AcceptLoss { name }, Some(Shard { part: Part::Idle, .. }))
                if own_name == Some(name) =>
            {
                self.may_accept_loss(cx).into_iter().for_each(|()| self.stand_despite_loss(cx))
            }
            // The leader decides by itself about a member that stops.
            (Message::Leave, _)
                if cx.nodes[sender].is_stopping() && !is_planted(Bug::StoppingMemberIsDropped) => {}
            (Message::Leave, _) => self.leader_mut().into_iter().for_each(|leader| leader.handle_leave(from)),
            _ => {}
        }
    }

    fn answer_round(
        &mut self,
        cx: &mut Step<'_>,
        sender: NodeKey,
        name: u64,
        ballot: Ballot,
        proposed: Option<Record>,
    ) {
        let from = cx.nodes[sender].id;
        let answer = if ballot.node == from { self.votes.vote(name, ballot, proposed) } else { None };
        self.save_votes(cx);
        answer.into_iter().for_each(|answer| self.send_sync(cx, from, &answer));
    }

    fn handle_tell(&mut self, cx: &mut Step<'_>, sender: NodeKey, record: Record, standing: Standing) {
        let (from, name) = (cx.nodes[sender].id, record.name);
        let is_own = self.known().is_some_and(|known| known.name == name);
        if record.stage == Stage::Ended {
            if is_own || self.votes.record(name).is_some() {
                self.end_record(cx, &record);
            }
            return;
        }
        if let Some(ended) = self.votes.ended(name) {
            return self.send_sync(cx, from, &Message::Tell(ended.clone(), Standing::Voter));
        }
        if standing == Standing::Voter && cx.facts.is_standing {
            self.send_sync(cx, from, &Message::Here);
        }
        match is_own {
            true => self.learn_record(cx, record),
            false if self.is_of_own_shard(cx, sender, &record, standing) => self.adopt_record(cx, record),
            false => return,
        }
        self.note_standing(cx, sender, standing);
    }

    /// Returns whether a record that this node has not known is that of its shard.
    fn is_of_own_shard(&self, cx: &View<'_>, sender: NodeKey, record: &Record, standing: Standing) -> bool {
        let has_our_id = record.shard == cx.me().shard;
        match (cx.me().replica_of(), standing) {
            _ if self.is_on() => false,
            (Some(primary), Standing::Voter) => {
                self.shard.is_none() && has_our_id && record.names(cx.nodes[primary].id)
            }
            (Some(primary), _) => sender == primary,
            (None, Standing::Voter) => false,
            // This node has taken over without having heard of the record.
            (None, _) => {
                has_our_id && record.stage != Stage::Draft && cx.nodes[sender].replica_of() == Some(cx.myself)
            }
        }
    }

    fn note_standing(&mut self, cx: &mut Step<'_>, sender: NodeKey, standing: Standing) {
        let (from, ticks, came_back) = (cx.nodes[sender].id, cx.ticks, cx.facts.came_back);
        let is_primary = cx.me().replica_of() == Some(sender);
        let Some(shard) = self.shard.as_mut().filter(|_| standing != Standing::Voter) else { return };
        shard.standings_at.retain(|&key, _| cx.nodes.get(key).is_some());
        shard.standings_at.insert(sender, ticks);
        match standing {
            Standing::Outsider => _ = shard.live_member.take_if(|(node, _)| *node == from),
            _ => shard.live_member = Some((from, ticks)),
        }
        // A record that has the node's new copy may be on its way to it. So only a primary that waits for members takes note.
        match standing == Standing::Outsider && came_back {
            true => shard.outsiders.insert(from),
            false => shard.outsiders.remove(&from),
        };
        if is_primary {
            shard.has_resigned = standing == Standing::Outsider;
        }
        let Standing::Leader(number) = standing else { return };
        if shard.term.is_some_and(|term| term.number >= number) {
            return;
        }
        if is_primary {
            // Rule 10. The leases of older terms are over, because this leader has waited for them.
            (shard.term, shard.term_save) = (Some(Ballot { number, node: from }), cx.saves.asked + 1);
            shard.lease_ms = cx.settings.sync_commit_lease_ms;
            cx.todo.save_first();
            // An offset at which the primary has paused belongs to the former term.
            if !matches!(shard.part, Part::Idle) {
                self.step_down(cx);
            }
            cx.act(Action::EndManualFailover);
        } else if cx.nodes[cx.primary_or_myself()].slots.is_empty() && cx.nodes[sender].is_primary() {
            // In a shard without slots, no claim tells of a successor.
            cx.act(Action::FollowSuccessor(sender));
        }
    }
}
