//! What each message of sync commit does, and what a voter of an election adds to its vote.

use super::message::{Message, Standing};
use super::record::{Ballot, Record, Stage};
use super::{Part, Shard, REPEAT};
use crate::machine::Cluster;
use crate::nodes::NodeKey;

impl Cluster {
    /// Handles the message of another node.
    pub(crate) fn receive_sync(&mut self, sender: NodeKey, message: Message) {
        if let Some(node) = self.nodes.get_mut(sender).filter(|node| !node.in_handshake) {
            node.knows_sync = true;
            self.handle_sync(sender, message);
        }
    }

    /// Returns whether this node, as a voter, knows that the shard of this primary has a record.
    pub(crate) fn has_record_of(&self, primary: NodeKey) -> bool {
        self.sync.votes.of_primary(self.nodes[primary].shard, self.nodes[primary].id).is_some()
    }

    /// Tells a candidate the record of its primary's shard, ahead of our vote. Returns whether it may have the vote: a node
    /// that does not know sync commit would lead without a change of the record.
    pub(crate) fn brief_candidate(&mut self, candidate: NodeKey, primary: NodeKey) -> bool {
        let record = self.sync.votes.of_primary(self.nodes[primary].shard, self.nodes[primary].id);
        let Some(record) = record.cloned() else { return true };
        self.send_sync(self.nodes[candidate].id, &Message::Tell(record, Standing::Voter));
        self.nodes[candidate].knows_sync
    }

    pub(super) fn save_votes(&mut self) {
        if self.sync.votes.take_unsaved() {
            self.todo.save_first();
        }
    }

    pub(super) fn handle_sync(&mut self, sender: NodeKey, message: Message) {
        let from = self.nodes[sender].id;
        let own_name = self.sync.known().map(|record| record.name);
        self.note_for_inquiry(sender, &message);
        match (message, &mut self.sync.shard) {
            (Message::Hello, _) => self.send_sync(from, &Message::Here),
            (Message::Offer { draft, to_replica }, _) => self.consider_offer(sender, draft, to_replica),
            (Message::Keep(record), _) if record.stage == Stage::On => {
                let name = record.name;
                if self.sync.votes.keep(record) {
                    self.save_votes();
                    self.send_sync(from, &Message::Consent { name });
                }
            }
            (Message::Ask { name, ballot }, _) => self.answer_round(sender, name, ballot, None),
            (Message::Store(record), _) if matches!(record.stage, Stage::On | Stage::Ending) => {
                self.answer_round(sender, record.name, record.ballot, Some(record))
            }
            (Message::Query { name }, _) => {
                if own_name == Some(name) {
                    self.tell_intact_imports(sender, name);
                }
                let stored =
                    self.sync.votes.record(name).map(|record| Message::Tell(record.clone(), Standing::Voter));
                let own = self.own_tell().filter(|_| own_name == Some(name) && sender != self.myself);
                own.into_iter().chain(stored).for_each(|tell| self.send_sync(from, &tell));
            }
            (Message::Tell(record, standing), _) => self.handle_tell(sender, record, standing),
            (Message::Consent { name }, Some(shard)) if own_name == Some(name) => {
                _ = shard.consents.insert(from)
            }
            (Message::Promise { name, ballot, record }, Some(_)) if own_name == Some(name) => {
                record
                    .into_iter()
                    .filter(|record| record.stage != Stage::Ended)
                    .for_each(|record| self.learn_record(record));
                if self.sync.shard.as_mut().is_some_and(|shard| shard.proposer.handle_promise(from, ballot)) {
                    self.propose();
                }
            }
            (Message::Stored { name, ballot }, Some(shard)) if own_name == Some(name) => {
                shard.proposer.handle_stored(from, ballot).into_iter().for_each(|record| self.settle(record))
            }
            (Message::Refused { name, promised }, Some(shard)) if own_name == Some(name) => {
                let is_lost = shard.proposer.handle_refused(promised);
                if is_lost {
                    // Rivals draw different moments.
                    shard.next_try = self.ticks + 1 + self.rng.below(REPEAT as usize) as u64;
                }
            }
            (Message::Imported { job, offset }, Some(_))
                if self.nodes[self.myself].replica_of() == Some(sender) =>
            {
                self.sync.marks.note(job, offset);
                self.todo.save();
            }
            (Message::AcceptLoss { name }, Some(Shard { part: Part::Idle, .. }))
                if own_name == Some(name) =>
            {
                self.may_accept_loss().into_iter().for_each(|()| self.stand_despite_loss())
            }
            (Message::Leave, _) => {
                self.sync.leader_mut().into_iter().for_each(|leader| leader.handle_leave(from))
            }
            _ => {}
        }
    }

    fn answer_round(&mut self, sender: NodeKey, name: u64, ballot: Ballot, proposed: Option<Record>) {
        let from = self.nodes[sender].id;
        let answer = if ballot.node == from { self.sync.votes.vote(name, ballot, proposed) } else { None };
        self.save_votes();
        answer.into_iter().for_each(|answer| self.send_sync(from, &answer));
    }

    fn handle_tell(&mut self, sender: NodeKey, record: Record, standing: Standing) {
        let (from, name) = (self.nodes[sender].id, record.name);
        let is_own = self.sync.known().is_some_and(|known| known.name == name);
        if record.stage == Stage::Ended {
            if is_own || self.sync.votes.record(name).is_some() {
                self.end_record(&record);
            }
            return;
        }
        if let Some(ended) = self.sync.votes.ended(name) {
            return self.send_sync(from, &Message::Tell(ended.clone(), Standing::Voter));
        }
        if standing == Standing::Voter && !self.election.is_idle() {
            self.send_sync(from, &Message::Here);
        }
        match is_own {
            true => self.learn_record(record),
            false if self.is_of_own_shard(sender, &record, standing) => self.adopt_record(record),
            false => return,
        }
        self.note_standing(sender, standing);
    }

    /// Returns whether a record that this node has not known is that of its shard.
    fn is_of_own_shard(&self, sender: NodeKey, record: &Record, standing: Standing) -> bool {
        let has_our_id = record.shard == self.me().shard;
        match (self.me().replica_of(), standing) {
            _ if self.sync.is_on() => false,
            (Some(primary), Standing::Voter) => {
                self.sync.shard.is_none() && has_our_id && record.names(self.nodes[primary].id)
            }
            (Some(primary), _) => sender == primary,
            (None, Standing::Voter) => false,
            // This node has taken over without having heard of the record.
            (None, _) => {
                has_our_id
                    && record.stage != Stage::Draft
                    && self.nodes[sender].replica_of() == Some(self.myself)
            }
        }
    }

    fn note_standing(&mut self, sender: NodeKey, standing: Standing) {
        let (from, ticks, came_back) = (self.nodes[sender].id, self.ticks, self.came_back());
        let is_primary = self.me().replica_of() == Some(sender);
        let Some(shard) = self.sync.shard.as_mut().filter(|_| standing != Standing::Voter) else { return };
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
            shard.resigned_at = (standing == Standing::Outsider).then_some(ticks);
        }
        let Standing::Leader(number) = standing else { return };
        if shard.term.is_some_and(|term| term.number >= number) {
            return;
        }
        if is_primary {
            // Rule 10. The leases of older terms are over, because this leader has waited for them.
            (shard.term, shard.term_save) = (Some(Ballot { number, node: from }), self.saves.asked + 1);
            shard.lease_ms = self.settings.sync_commit_lease_ms;
            self.todo.save_first();
            // An offset at which the primary has paused belongs to the former term.
            if !matches!(shard.part, Part::Idle) {
                self.step_down();
            }
            self.end_manual_failover();
        } else if self.nodes[self.primary_or_myself()].slots.is_empty() && self.nodes[sender].is_primary() {
            // In a shard without slots, no claim tells of a successor.
            self.follow_successor(sender);
        }
    }
}
