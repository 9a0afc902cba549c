//! Whose majority counts: for failures, for elections, and for whether a node may serve.

use crate::NodeId;
use crate::membership::nodes::{Node, NodeKey, Nodes};
use std::collections::BTreeSet;

/// The groups of nodes of which a quorum has a majority each. By default that is one group, as in Redis: the primaries with slots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Electorate {
    /// The lists of a small cluster (`voters.rs`). There are two while one replaces the other.
    pub lists: Vec<BTreeSet<NodeId>>,
    /// Whether the lists count alone.
    pub omits_primaries: bool,
}

impl Electorate {
    pub fn lists(&self, id: &NodeId) -> bool {
        self.lists.iter().any(|list| list.contains(id))
    }

    /// Returns whether the nodes that agree are a quorum. `giver` counts as a primary with slots, also if it has none left.
    pub fn is_met(
        &self,
        nodes: &Nodes,
        giver: Option<NodeKey>,
        agrees: impl Fn(NodeKey, &Node) -> bool,
    ) -> bool {
        let is_majority = |list: &BTreeSet<NodeId>| {
            let known = list.iter().filter_map(|id| nodes.find(id));
            2 * known.filter(|&key| agrees(key, &nodes[key])).count() > list.len()
        };
        let has_primaries = || {
            let counts = |&(key, node): &(NodeKey, &Node)| {
                (node.owns_slots() || Some(key) == giver) && agrees(key, node)
            };
            2 * nodes.iter().filter(counts).count()
                > nodes.iter().filter(|(_, node)| node.owns_slots()).count()
        };
        self.lists.iter().all(is_majority) && (self.omits_primaries || has_primaries())
    }
}
