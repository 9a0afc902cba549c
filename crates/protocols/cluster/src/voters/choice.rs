//! Which nodes should be the voters (rule 3).

use super::peers::Peers;
use crate::NodeId;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::View;
use crate::sync::MAX_VOTERS;
use slot::SLOT_COUNT;
use std::collections::BTreeSet;

/// With so many shards, the primaries alone can outvote one of them.
pub(super) const SHARDS: usize = 3;
/// With fewer voters, the loss of any one would stop the cluster.
pub(super) const FEWEST_VOTERS: usize = 3;
/// For how many ticks slots may lack an owner, or a primary may not show that it knows lists, before that counts as lasting.
const PATIENCE: u64 = 50;

/// For how many ticks in a row something has been the case.
#[derive(Debug, Default)]
pub(super) struct Choice {
    uncovered: u64,
    has_stranger: u64,
}

/// Returns whether a primary with slots is not known to stop serving when it loses the majority of a list.
fn has_stranger(cx: &View<'_>, peers: &Peers, counts: impl Fn(NodeKey) -> bool) -> bool {
    cx.others()
        .any(|(key, node)| node.owns_slots() && !node.is_listed && !peers.has_heard(node.id) && counts(key))
}

impl Choice {
    pub fn tick(&mut self, cx: &View<'_>, peers: &Peers) {
        let count = |ticks: &mut u64, is_so: bool| *ticks = if is_so { *ticks + 1 } else { 0 };
        count(&mut self.uncovered, cx.served_slots() < SLOT_COUNT);
        count(&mut self.has_stranger, has_stranger(cx, peers, |key| cx.answers(key)));
    }

    /// Returns the list that should follow the present one, where `None` stands for the primaries. Returns nothing while it is too
    /// early to tell.
    pub fn wanted(
        &self,
        cx: &View<'_>,
        peers: &Peers,
        listed: Option<&BTreeSet<NodeId>>,
    ) -> Option<Option<BTreeSet<NodeId>>> {
        // During a failover, a shard may seem to have no primary.
        if cx.served_slots() < SLOT_COUNT && self.uncovered < PATIENCE {
            return None;
        }
        let has_stranger = match listed {
            Some(_) => self.has_stranger >= PATIENCE,
            None => has_stranger(cx, peers, |_| true),
        };
        let answers = |key| key == cx.myself || cx.answers(key);
        let choice = match cx.settings.replicas_vote == Some(false)
            || !(1..SHARDS).contains(&cx.size())
            || has_stranger
        {
            true => None,
            false => Some(next_list(cx, peers, listed.unwrap_or(&BTreeSet::new())))
                .filter(|list| list.len() >= FEWEST_VOTERS),
        };
        // A change would stop the cluster unless most of the new voters answer.
        let (all, answering) = match &choice {
            Some(list) => (
                list.len(),
                list.iter().filter_map(|id| cx.nodes.find(id)).filter(|&key| answers(key)).count(),
            ),
            None => {
                (cx.size(), cx.nodes.iter().filter(|&(key, node)| node.owns_slots() && answers(key)).count())
            }
        };
        // The first list needs each primary.
        let may_begin = listed.is_some() || cx.has_quorum(|key, _| answers(key));
        (2 * answering > all && may_begin).then_some(choice)
    }
}

/// Returns the listed nodes that are not forgotten, and newcomers, each in the place of a silent voter if there is one. That one is a
/// newcomer if it comes back. To wait until it counts as failed would let a rolling replacement stop the next voter first.
fn next_list(cx: &View<'_>, peers: &Peers, listed: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let known = || listed.iter().filter_map(|id| cx.nodes.find(id)).map(|key| (key, &cx.nodes[key]));
    let is_able = |&(key, node): &(NodeKey, &Node)| {
        (cx.is_placed(key) || node.is_witness)
            && (key == cx.myself || cx.answers(key) && peers.has_heard(node.id))
    };
    let mut newcomers: Vec<&Node> = cx
        .nodes
        .iter()
        .filter(is_able)
        .map(|(_, node)| node)
        .filter(|node| !listed.contains(&node.id))
        .collect();
    newcomers.sort_by_key(|node| (!node.owns_slots(), !node.is_witness, node.id));
    let mut list: BTreeSet<NodeId> = known().map(|(_, node)| node.id).collect();
    // The place of a forgotten voter is taken first. One whose address another node has will not come back.
    let silent = known().filter(|&(key, _)| key != cx.myself && !cx.answers(key));
    let mut silent: Vec<&Node> = silent.map(|(_, node)| node).collect();
    silent.sort_by_key(|node| (node.no_address, node.has_failed(), !node.owns_slots()));
    for newcomer in newcomers {
        if list.len() >= listed.len() {
            silent.pop().inspect(|silent| _ = list.remove(&silent.id));
        }
        if list.len() < MAX_VOTERS {
            list.insert(newcomer.id);
        }
    }
    list
}
