//! Which nodes know lists of voters, and which of them have to be told the record.
//!
//! A node is told on each new link and after each change, until it answers with that record. Other servers never answer, so the pauses grow.

use super::Stamp;
use crate::membership::nodes::NodeKey;
use crate::step::View;
use crate::{LinkId, NodeId};
use std::collections::BTreeMap;

/// The first pause in ticks, and the longest for a node that has answered before and for one that has not.
const FIRST_PAUSE: u64 = 2;
const LONGEST_PAUSES: (u64, u64) = (20, 600);

#[derive(Debug, Default)]
pub(super) struct Peers(BTreeMap<NodeId, Peer>);

#[derive(Debug, Default)]
struct Peer {
    is_heard: bool,
    /// The link on which the node is being told, and the record.
    told: (Option<LinkId>, Option<Stamp>),
    /// The tick at which it is told next and the pause after that, until it has answered.
    next: Option<(u64, u64)>,
}

impl Peers {
    /// Returns whether this process has had a message about voters from the node.
    pub fn has_heard(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|peer| peer.is_heard)
    }

    /// Notes that a node has told its record, in a question or in an answer.
    pub fn note_heard(&mut self, id: NodeId, stamp: Option<Stamp>, asks: bool) {
        let peer = self.0.entry(id).or_default();
        peer.is_heard = true;
        peer.next.take_if(|_| !asks && stamp >= peer.told.1);
    }

    /// Returns the nodes that have to be told this record now.
    pub fn take_due(&mut self, cx: &View<'_>, stamp: Option<Stamp>) -> Vec<NodeKey> {
        self.0.retain(|id, _| cx.nodes.find(id).is_some());
        let mut due = Vec::new();
        for (key, node) in cx.others().filter(|&(key, _)| cx.is_linked(key)) {
            let peer = self.0.entry(node.id).or_default();
            if std::mem::replace(&mut peer.told, (node.outbound, stamp)) != peer.told {
                peer.next = Some((cx.ticks, FIRST_PAUSE));
            }
            if let Some((_, pause)) = peer.next.filter(|&(tick, _)| cx.ticks >= tick) {
                let longest = if peer.is_heard { LONGEST_PAUSES.0 } else { LONGEST_PAUSES.1 };
                peer.next = Some((cx.ticks + pause, (2 * pause).min(longest)));
                due.push(key);
            }
        }
        due
    }
}
