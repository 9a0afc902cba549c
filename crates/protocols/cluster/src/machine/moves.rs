//! The events of slot moves: what the shell's exports and imports ask, and how these meet sync commit and the table of slots.

use super::Cluster;
use crate::membership::nodes::NodeKey;
use crate::moves::imports::{Grant, UNHEARD_EPOCHS};
use crate::sync::Admission;
use crate::{LogLevel, NodeId, Output, SlotState};
use slot::{Slot, SlotSet};

impl Cluster {
    /// Returns whether the node with this id owns a slot.
    pub fn has_slots(&self, id: NodeId) -> bool {
        self.nodes.find(&id).is_some_and(|key| !self.nodes[key].slots.is_empty())
    }

    /// Returns the address at which this node asks another one as a client.
    pub fn asking_address(&self, id: &NodeId) -> Option<(String, u16)> {
        let node = &self.nodes[self.nodes.find(id)?];
        Some((node.ip.clone(), self.settings.asking_port(node)))
    }

    /// Returns whether a node is known, and is not taken for down.
    pub fn is_reachable(&self, id: &NodeId) -> bool {
        self.nodes
            .find(id)
            .is_some_and(|key| !self.nodes[key].is_suspected() && !self.nodes[key].has_failed())
    }

    /// Returns the number of the last change of this node's claim that its replicas have to hear of. The reply to the
    /// command that has made it waits until [`Cluster::confirmed_claim_version`] is there.
    pub fn claim_version(&self) -> u64 {
        self.moves.gained.last()
    }

    /// Returns the number up to which no change of this node's claim waits for its replicas any more.
    pub fn confirmed_claim_version(&self) -> u64 {
        self.moves.gained.confirmed()
    }

    /// Notes a CLUSTER SETSLOT in the stream of our primary.
    pub fn handle_slot_of_primary(&mut self, slot: Slot, state: SlotState) {
        self.moves.open.handle_slot_of_primary(slot, state);
    }

    /// Notes that the job with this name begins to copy the keys of these slots to the target. Returns `false` if a slot is not
    /// ours, or is still in an earlier offer.
    pub fn offer_slots(&mut self, now_ms: u64, name: &str, slots: &SlotSet, target: NodeId) -> bool {
        let is_offered = self.step(|parts, cx| {
            let is_offered = !parts.sync.unheld_slots(cx).intersects(slots)
                && parts.moves.exports.offer(cx, slots, target);
            if is_offered {
                parts.moves.atomic.note_move(cx, slots);
                parts.sync.note_export(cx, name, slots, target);
                parts.moves.notices.note_begun(target, slots);
            }
            is_offered
        });
        if is_offered {
            self.finish_turn(now_ms);
        }
        is_offered
    }

    /// Ends the offer of these slots, unless they have been granted.
    pub fn withdraw_slots(&mut self, now_ms: u64, slots: &SlotSet) {
        self.moves.exports.withdraw(slots);
        self.sync.forget_export(slots);
        self.todo.membership();
        self.finish_turn(now_ms);
    }

    /// Asks to let the target take these slots. No write to them may run until [`Output::Handover`] allows it.
    pub fn grant_slots(&mut self, now_ms: u64, slots: &SlotSet) {
        self.step(|parts, cx| {
            if parts.moves.exports.grant(cx, slots, parts.sync.must_give(slots)) {
                parts.sync.give_slots(cx, slots);
            }
        });
        self.finish_turn(now_ms);
    }

    /// Begins the import with this number, for the job with this name. [`Output::Takeover`] tells how it goes on.
    pub fn begin_import(&mut self, now_ms: u64, number: u64, name: &str, slots: &SlotSet, source: &[u8]) {
        self.step(|parts, cx| {
            if let Some(source) = parts.moves.imports.begin(cx, number, slots, source) {
                parts.moves.atomic.note_move(cx, slots);
                parts.sync.note_import(cx, number, name, slots, source);
            }
        });
        self.finish_turn(now_ms);
    }

    /// Takes the slots of an import. The source has granted them under `epoch`, `age_ms` after it was asked, and so many
    /// replicas have all keys.
    pub fn take_slots(&mut self, now_ms: u64, number: u64, epoch: u64, age_ms: u64, replicas: usize) {
        if self.sync.admission_of(number) == Admission::Ordinary {
            let (grant, offered) = (Grant { epoch, age_ms, replicas }, self.moves.exports.offered_slots());
            self.step(|parts, cx| parts.moves.imports.take(cx, number, grant, &offered));
        } else if self.moves.imports.goes_on(number) {
            self.sync.take_gift(number);
        }
        self.finish_turn(now_ms);
    }

    /// Gives up an import that has asked for its slots, unless it is taking them. [`Output::Takeover`] tells which it is.
    pub fn withdraw_import(&mut self, now_ms: u64, number: u64) {
        let is_taking = self.sync.admission_of(number) == Admission::Taking;
        if !is_taking && self.step(|parts, cx| parts.moves.imports.withdraw(cx, number)) {
            self.sync.refuse_gift(number);
        }
        self.finish_turn(now_ms);
    }

    /// Ends an import that has failed. Its keys are deleted.
    pub fn end_import(&mut self, number: u64) {
        self.moves.imports.end(number);
        self.sync.forget_import(number);
    }

    /// Repeats our open slots and those of atomic moves for a node, if there are some and it is our replica.
    pub(crate) fn repeat_open_slots(&mut self, key: NodeKey) {
        self.step(|parts, cx| {
            parts.moves.atomic.repeat(cx, key);
            parts.moves.open.repeat(cx, key);
        });
    }

    pub(super) fn tick_moves(&mut self, now_ms: u64) {
        self.reclaim_slots();
        self.step(|parts, cx| parts.moves.exports.tick(cx, now_ms));
        for (at, keys) in self.moves.exports.questions(&self.view()) {
            let mut answers = std::mem::take(self.moves.exports.answers_mut(at));
            keys.into_iter().for_each(|key| self.ask(now_ms, key, &mut answers));
            *self.moves.exports.answers_mut(at) = answers;
        }
        self.step(|parts, cx| {
            parts.moves.atomic.tick(cx);
            parts.moves.notices.tick(cx, now_ms, &parts.moves.exports);
        });
    }

    /// Moves exports and imports on. Called at the end of each turn.
    pub(super) fn review_moves(&mut self) {
        self.step(|parts, cx| {
            parts.sync.review_exports(cx);
            parts.moves.exports.review(cx);
        });
        if !self.moves.imports.is_empty() {
            let (offered, claimed, map) =
                (self.moves.exports.offered_slots(), self.claimed_slots(), self.routing_map());
            self.step(|parts, cx| {
                parts.moves.imports.review(cx, &offered, |number| parts.sync.admission_of(number));
                parts.moves.imports.review_unclaimed(cx, &claimed, &map.mine);
            });
        }
    }

    /// Asks the replicas about gained slots when it is time to, and looks for their answers. Called at the end of each turn.
    pub(super) fn confirm_gains(&mut self, now_ms: u64) {
        self.end_round_of_gains();
        if self.moves.gained.is_round_due(&self.view()) {
            let replicas: Vec<NodeKey> = self.view().replicas().map(|(key, _)| key).collect();
            replicas.into_iter().for_each(|key| self.ping(now_ms, key));
            self.step(|parts, cx| parts.moves.gained.begin_round(cx));
            self.end_round_of_gains();
        }
    }

    pub(super) fn take_back(&mut self, slots: &SlotSet) {
        self.current_epoch = self.current_epoch.saturating_add(UNHEARD_EPOCHS);
        self.seize_slots(slots);
    }

    pub(super) fn take_import(&mut self, slots: &SlotSet, source: NodeKey, epoch: u64) {
        self.assign_slots(slots, Some(self.myself));
        self.current_epoch = self.current_epoch.max(epoch);
        self.draw_epoch();
        self.todo.membership();
        self.todo.save_first();
        let (count, from, epoch) = (slots.len(), self.nodes[source].label(), self.my_config_epoch());
        self.log(
            LogLevel::Notice,
            format!("Took over {count} slot(s) from {from}. configEpoch set to {epoch}"),
        );
    }

    pub(super) fn end_offer(&mut self, mut slots: Box<SlotSet>, was_granted: bool) {
        self.todo.membership();
        slots.difference_with(&self.me().slots);
        let heir = slots.iter().find_map(|slot| self.slots.owner(slot));
        let Some(heir) = heir.filter(|_| was_granted && !self.is_replica()) else { return };
        let next = self.primary_to_follow(self.myself, heir, self.settings.allow_replica_migration);
        if !next.is_some_and(|next| self.follow_unless_keys_are_left(next)) {
            self.stage(Output::DropKeys(slots));
        }
    }

    /// Takes back the slots that an operator has moved away, and that no node has claimed in time.
    fn reclaim_slots(&mut self) {
        let lost = self.step(|parts, cx| parts.moves.given.take_unclaimed(cx));
        if lost.is_empty() {
            return;
        }
        self.slots.migrating_to.extend(lost.iter().filter_map(|&(slot, target)| Some((slot, target?))));
        self.seize_slots(&lost.iter().map(|&(slot, _)| slot).collect());
        let text = format!(
            "{} slot(s) were moved to another node, which does not claim them: they are ours again, and open. \
             'redis-cli --cluster fix' ends their move.",
            lost.len()
        );
        self.log(LogLevel::Warning, text);
    }

    fn end_round_of_gains(&mut self) {
        let unanswered = self.moves.gained.end_round_if_over(&self.links, self.ticks);
        for &(id, ping) in &unanswered {
            // A ping that the replica has dropped must not make all later rounds wait.
            self.links.get_mut(id).expect("just seen").pongs = ping;
        }
        if !unanswered.is_empty() {
            let text = format!("{} replica(s) did not confirm the new slots of this node", unanswered.len());
            self.log(LogLevel::Warning, text);
        }
    }
}
