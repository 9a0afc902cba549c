//! Questions that are asked by a PING: only a PONG to a later PING of the same link answers them.

use crate::LinkId;
use crate::machine::Cluster;
use crate::membership::nodes::{Node, NodeKey};
use crate::view::View;
use slot::SlotSet;
use std::collections::BTreeMap;

/// The ticks after which an unanswered ping is repeated. The target of a move leaves some unanswered.
const REPEAT_TICKS: u64 = 5;

/// Pings that were sent since a question arose, and whether the nodes have some of the slots in the headers of their answers.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// The link to each node, and which ping of that link was the first.
    asked: BTreeMap<NodeKey, (LinkId, u64)>,
    has_slots: BTreeMap<NodeKey, bool>,
    /// The tick at which [`Cluster::ask_missing`] repeats its pings.
    repeat_at: u64,
}

impl Answers {
    /// Notes a PONG, the `count`th on its link.
    pub fn note(&mut self, key: NodeKey, link: LinkId, count: u64, has_slots: bool) {
        if self.asked.get(&key).is_some_and(|&(asked_on, first)| asked_on == link && count >= first) {
            self.has_slots.insert(key, has_slots);
        }
    }

    pub fn of(&self, key: NodeKey) -> Option<bool> {
        self.has_slots.get(&key).copied()
    }

    /// Returns whether this node and those that have answered are a majority of the voters.
    pub fn have_quorum(&self, cx: &View<'_>) -> bool {
        cx.has_quorum(|key, _| key == cx.myself || self.of(key).is_some())
    }
}

impl Cluster {
    /// Pings a node for its answer to a question.
    pub(crate) fn ask(&mut self, now_ms: u64, key: NodeKey, answers: &mut Answers) {
        let Some(link) = self.nodes[key].outbound.filter(|&link| self.links.is_up(link)) else { return };
        self.ping(now_ms, key);
        if answers.asked.get(&key).is_none_or(|&(asked_on, _)| asked_on != link) {
            answers.asked.insert(key, (link, self.links.get(link).map_or(0, |link| link.pings)));
        }
    }

    /// Asks the selected nodes that have not answered. However often this is called, a link gets a further ping only after a pause.
    pub(crate) fn ask_missing(
        &mut self,
        now_ms: u64,
        answers: &mut Answers,
        selects: impl Fn(&Node) -> bool,
    ) {
        let repeats = self.ticks >= answers.repeat_at;
        if repeats {
            answers.repeat_at = self.ticks + REPEAT_TICKS;
        }
        let is_due = |&(key, node): &(NodeKey, &Node)| {
            let is_asked = answers.asked.get(&key).is_some_and(|&(link, _)| node.outbound == Some(link));
            selects(node) && answers.of(key).is_none() && (repeats || !is_asked)
        };
        let due: Vec<NodeKey> = self.others().filter(is_due).map(|(key, _)| key).collect();
        due.into_iter().for_each(|key| self.ask(now_ms, key, answers));
    }

    /// Notes a PONG on a link of ours, with the slots in its header.
    pub(crate) fn note_answer(&mut self, sender: NodeKey, link: LinkId, slots: &SlotSet) {
        let Some(count) = self.links.get(link).map(|link| link.pongs) else { return };
        self.moves.exports.note_answer(sender, link, count, slots);
        self.election.targets.note(sender, link, count, false);
        self.election.voters.note(sender, link, count, false);
        self.late_failover.note_answer(sender, link, count);
        self.standstill.iter_mut().for_each(|standstill| standstill.answers.note(sender, link, count, false));
    }
}
