//! Questions that are asked by a PING: only a PONG to a later PING of the same link answers them.

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::LinkId;
use slot::SlotSet;
use std::collections::BTreeMap;

/// Pings that were sent since a question arose, and whether the nodes have some of the slots in the headers of their answers.
#[derive(Debug, Default)]
pub(crate) struct Answers {
    /// The link to each node, and which ping of that link was the first.
    asked: BTreeMap<NodeKey, (LinkId, u64)>,
    has_slots: BTreeMap<NodeKey, bool>,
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

    /// Notes a PONG on a link of ours, with the slots in its header.
    pub(crate) fn note_answer(&mut self, sender: NodeKey, link: LinkId, slots: &SlotSet) {
        let Some(count) = self.links.get(link).map(|link| link.pongs) else { return };
        self.moves.exports.note_answer(sender, link, count, slots);
        self.election.targets.note(sender, link, count, false);
        self.late_failover.note_answer(sender, link, count);
    }
}
