//! `cluster-replace-lost-shards`: a new node serves slots empty whose data no node has any more, as in a cache without disks.
//!
//! 1. The names of `cluster-join` stand for all nodes that exist. If a known node answers at each of their addresses, no other node
//!    can come back with data. A node that is only down or cut off keeps its address, and its shard waits for it.
//! 2. A replica with data that has lost its primary may be elected. Nothing is replaced meanwhile.
//! 3. The new node does not know which slots were one shard. It takes its part of those that nobody serves, and the next new node
//!    the next part.

use super::discovery::Discovery;
use super::status::Stage;
use super::{Forming, SECOND};
use crate::LogLevel;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Action, Step, View};
use slot::{Slot, SlotSet};

/// Returns the slots that no node serves which answers.
fn unserved(cx: &View<'_>) -> SlotSet {
    Slot::all().filter(|&slot| cx.slots.owner(slot).is_none_or(|owner| !cx.answers(owner))).collect()
}

impl Forming {
    /// Takes slots of a lost shard if it is time to. Returns what this node waits for, or nothing if all slots are served.
    pub(super) fn replace_lost_shard(&mut self, cx: &mut Step<'_>, discovery: &Discovery) -> Option<String> {
        let slots = unserved(cx);
        let since = self.lost.take().filter(|(lost, _)| **lost == slots).map_or(cx.ticks, |(_, tick)| tick);
        if slots.is_empty() {
            return None;
        }
        let answering = || cx.others().filter(|&(key, _)| cx.answers(key));
        let is_orphan = |(_, node): &(NodeKey, &Node)| {
            node.is_replica()
                && node.offset > 0
                && node.replica_of().is_none_or(|primary| !cx.answers(primary))
        };
        if let Some((_, node)) = answering().find(is_orphan) {
            return Some(format!("node {} to replace its primary", node.id));
        }
        if let Some(address) = discovery.unanswered_address(cx) {
            return Some(format!(
                "an answer from {address}, which may have the data of {} slots",
                slots.len()
            ));
        }
        self.stage = Stage::Joining;
        let is_ahead = |&(key, node): &(NodeKey, &Node)| {
            let status = self.status_if_waiting(cx, key);
            status.is_some_and(|status| status.stage == Stage::Joining) && node.id < cx.my_id()
        };
        if let Some((_, node)) = answering().find(is_ahead) {
            return Some(format!("node {} to join first", node.id));
        }
        if cx.ticks < since + cx.timeout_ticks().max(2 * SECOND) {
            self.lost = Some((Box::new(slots), since));
            return Some("a node timeout, before it serves the slots of a lost shard".to_owned());
        }
        let serving = answering().filter(|(_, node)| node.owns_slots()).count();
        let missing = usize::from(cx.settings.shards).saturating_sub(serving).max(1);
        let part: SlotSet = slots.iter().take(slots.len().div_ceil(missing)).collect();
        let text =
            format!("No node has the data of {} slots any more. This node serves them empty.", part.len());
        cx.log(LogLevel::Warning, text);
        if serving == 0 {
            cx.act(Action::LetReplicasVote);
        }
        cx.act(Action::ServeEmpty(Box::new(part)));
        Some("its slots".to_owned())
    }
}
