//! The one rule that says which copy of a shard's data is best. Elections, hand-overs, restarts and spreading ask it.
//!
//! 1. A copy of the shard's data is better than none. The keys of another shard are none.
//! 2. In one history, the higher offset is better. Of two histories, the one that began later is better, whatever the offsets are.
//! 3. Redis, Valkey and older versions name no history. If one of two nodes does not, the offsets of their headers decide.
//! 4. Of equally good copies, the one on a sound node goes first, and then the one with the smaller node id.
//!
//! `histories.rs` knows where this node's own copy stands, and `copy_messages.rs` tells that to the shard.

use crate::fnv;
use crate::membership::nodes::{Node, NodeKey};
use canary::{Bug, is_planted};
use std::cmp::Ordering;

/// A short form of a replication id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistoryId(pub u64);

impl HistoryId {
    /// The history of a primary without replicas and without an AOF. Its offset counts no writes, and its snapshots name no id.
    pub const UNCOUNTED: HistoryId = HistoryId(0);

    /// Returns the short form of a replication id. It is stored and sent, so the function must not change.
    pub fn of(replication_id: &str) -> HistoryId {
        HistoryId(fnv::hash(replication_id.bytes().map(u64::from)))
    }
}

/// A history in which a primary has taken writes, with its place among the histories of its shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct History {
    pub id: HistoryId,
    /// The config epoch of that primary.
    pub epoch: u64,
    /// Orders the histories of one epoch: a primary that restarts begins a new history, and keeps its epoch.
    pub count: u64,
}

impl History {
    pub fn age_order(&self) -> (u64, u64) {
        (self.epoch, self.count)
    }

    pub fn is(&self, other: &History) -> bool {
        self.id == other.id && self.id != HistoryId::UNCOUNTED
    }

    /// Reads what `Display` writes.
    pub fn parse(text: &str) -> Option<History> {
        let [id, epoch, count] = text.split(':').collect::<Vec<_>>()[..] else { return None };
        let id = HistoryId(u64::from_str_radix(id, 16).ok()?);
        Some(History { id, epoch: epoch.parse().ok()?, count: count.parse().ok()? })
    }
}

impl std::fmt::Display for History {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:x}:{}:{}", self.id.0, self.epoch, self.count)
    }
}

/// What a node has told its shard about its copy. A node that tells nothing has the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DataCopy {
    /// The history of the data that the node has, or that it is loading from its primary.
    pub history: Option<History>,
    /// The offset in that history.
    pub offset: u64,
    /// Whether the node is a replica without a working link to its primary.
    pub is_unlinked: bool,
    /// Whether the node's disk would keep it from taking writes.
    pub is_sick: bool,
    /// Whether that disk is only slow, and reports no errors.
    pub is_slow: bool,
    /// Whether the node's primary has failed, and the copy is recent enough to replace it.
    pub is_recent: bool,
    /// Whether the node's primary has failed, and the node reaches too few voters to be elected.
    pub is_cut_off: bool,
    /// Whether the node has `cluster-replica-no-failover`. The flag in its headers is also set while it stops.
    pub never_stands: bool,
    /// Whether the node is a replica that has not finished building its indexes.
    pub lacks_indexes: bool,
    /// Whether the node is in its first election, or has won and not told so yet.
    pub is_taking_over: bool,
}

/// Compares the data of two nodes of a shard (rules 1 to 3).
pub(crate) fn compare(one: &Node, other: &Node) -> Ordering {
    match (one.copy.history, other.copy.history) {
        _ if is_planted(Bug::HistoriesIgnored) => one.offset.cmp(&other.offset),
        (Some(ours), Some(theirs)) if ours.is(&theirs) => one.copy.offset.cmp(&other.copy.offset),
        // The histories of a primary that names none have no order within its epoch.
        (Some(ours), Some(theirs)) => (ours.age_order(), one.offset).cmp(&(theirs.age_order(), other.offset)),
        // A node that is loading its primary's data has offset 0 in its headers.
        _ => (one.offset, one.copy.offset > 0 && one.offset == 0)
            .cmp(&(other.offset, other.copy.offset > 0 && other.offset == 0)),
    }
}

/// Returns whether one node has a better copy than the other.
pub(crate) fn is_better(one: &Node, other: &Node) -> bool {
    compare(one, other).is_gt()
}

/// Orders the nodes that could succeed a primary that takes no more writes (rule 4). The greater one goes first.
pub(crate) fn precedence(one: &Node, other: &Node) -> Ordering {
    compare(one, other).then((other.copy.is_sick, other.id).cmp(&(one.copy.is_sick, one.id)))
}

/// Returns whether a replica is sound and follows its primary. Of one that tells nothing, the bus shows only that it has data.
pub(crate) fn is_fit(replica: &Node) -> bool {
    replica.offset > 0 && !replica.copy.is_unlinked && !replica.copy.is_sick
}

/// Returns the best successor of a primary that hands over. That primary waits until its successor has all writes, so all replicas
/// that follow it are equally good, and health comes before their offsets. So do whole indexes, for which it does not wait.
pub(crate) fn best_for_hand_over<'a>(replicas: impl Iterator<Item = (NodeKey, &'a Node)>) -> Option<NodeKey> {
    let fitness = |node: &Node| (is_fit(node), is_fit(node) && !node.copy.lacks_indexes);
    replicas
        .max_by(|(_, one), (_, other)| fitness(one).cmp(&fitness(other)).then(precedence(one, other)))
        .map(|(key, _)| key)
}

/// Returns whether a replica has its primary's stream up to this offset.
pub(crate) fn has_reached(replica: &Node, primary: &Node, offset: u64) -> bool {
    let has_its_history = match (replica.copy.history, primary.copy.history) {
        (Some(ours), Some(theirs)) => ours.is(&theirs),
        _ => !replica.copy.is_unlinked,
    };
    has_its_history && replica.offset >= offset
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use crate::{NodeId, ShardId};

    fn node(history: &str, offset: u64) -> Node {
        let (mut rng, history) = (Rng::new(offset), History::parse(history));
        let copy = DataCopy { history, offset: history.map_or(0, |_| offset), ..DataCopy::default() };
        Node { offset, copy, ..Node::new(NodeId::random(&mut rng), ShardId::random(&mut rng), 0) }
    }

    #[test]
    fn offsets_count_only_within_a_history() {
        let ascending =
            [("", 0), ("a:5:1", 100), ("a:5:1", 900), ("b:5:2", 200), ("c:6:0", 50), ("0:6:1", 10)];
        let nodes = ascending.map(|(history, offset)| node(history, offset));
        for (at, one) in nodes.iter().enumerate() {
            nodes.iter().enumerate().for_each(|(to, other)| assert_eq!(compare(one, other), at.cmp(&to)));
        }
        assert!(is_better(&node("a:5:1", 900), &node("a:7:1", 100)), "a history outlasts a new epoch");
    }

    #[test]
    fn with_a_node_that_names_no_history_the_offsets_decide() {
        assert!(
            is_better(&node("", 900), &node("b:5:2", 200)) && is_better(&node("b:5:2", 200), &node("", 100))
        );
    }

    #[test]
    fn health_decides_only_between_equal_copies() {
        let mut sick = node("a:5:1", 100);
        sick.copy.is_sick = true;
        assert!(
            precedence(&node("a:5:1", 100), &sick).is_gt() && precedence(&node("a:5:1", 99), &sick).is_lt()
        );
    }

    #[test]
    fn a_high_offset_of_another_history_has_reached_nothing() {
        let primary = node("b:5:2", 200);
        assert!(
            has_reached(&node("b:5:2", 200), &primary, 200)
                && !has_reached(&node("a:5:1", 900), &primary, 200)
        );
    }

    #[test]
    fn the_short_form_of_an_id_stays() {
        assert_eq!(HistoryId::of("a"), HistoryId(0xaf63_dc4c_8601_ec8c));
    }
}
