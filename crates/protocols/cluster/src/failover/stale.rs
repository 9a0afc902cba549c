//! `cluster-stale-failover no`: a replica that has missed writes gets no vote. Its promotion would erase them on the primary, too,
//! when that comes back.
//!
//! ```text
//!     replica    follows -----x down . . . . . . . . . . . . back: has offset 700, needs 900
//!     primary    heartbeats:    700 . . 850 . . 900 --x down
//! ```
//!
//! 1. Only a heartbeat of the primary makes a replica stale. One that answers has a node timeout to get its link back, because it may
//!    report the crash of its primary before the last heartbeat of that arrives. So the last writes of a primary, which no replica has,
//!    keep nobody from its place.
//! 2. A former primary of the shard has another history, so its offset tells nothing. It is stale until it has followed. So is a
//!    replica that was away while its primary was replaced, or restarted with older data.
//! 3. The offsets are in nodes.conf, as `missed1 <replica>:<offset>`.
//! 4. Old data is better than none: the rule ends when a new node has taken the primary's address.
//!
//! With sync commit, the record decides who may lead.

use crate::NodeId;
use crate::membership::nodes::{Node, NodeKey};
use crate::membership::reports::Reports;
use crate::step::{Step, View};
use std::collections::BTreeMap;

/// The replicas that do not follow their primaries.
#[derive(Debug, Default)]
pub(crate) struct StaleReplicas {
    /// The tick of the first heartbeat of its primary at which a replica did not follow.
    absent_since: BTreeMap<NodeId, u64>,
    /// The offset that a replica has to reach.
    missed: BTreeMap<NodeId, u64>,
}

impl StaleReplicas {
    /// Reads the value of a variable `missed1`.
    pub fn read(&mut self, value: &str) -> Option<()> {
        let (id, offset) = value.split_once(':')?;
        self.missed.insert(NodeId::parse(id.as_bytes())?, offset.parse().ok()?);
        Some(())
    }

    pub fn write_variables(&self, out: &mut String) {
        self.missed.iter().for_each(|(id, offset)| out.push_str(&format!(" missed1 {id}:{offset}")));
    }

    /// Returns the offset that a replica needs to replace its primary; 0 if any will do.
    pub fn needed_by(&self, cx: &View<'_>, replica: NodeKey) -> u64 {
        self.missed
            .get(&cx.nodes[replica].id)
            .filter(|_| awaits_primary(cx, replica))
            .map_or(0, |&offset| offset)
    }

    /// Returns whether this node, or one that reports to it, knows that it has missed writes.
    pub fn is_stale(&self, cx: &View<'_>, reports: &Reports) -> bool {
        let told = cx.others().filter_map(|(key, _)| reports.of(cx, key)).map(|report| report.missed);
        !cx.facts.has_record && cx.facts.offset < told.fold(self.needed_by(cx, cx.myself), u64::max)
    }

    /// Notes the heartbeat of a node that may be a primary (rule 1).
    pub fn note_heartbeat(&mut self, cx: &mut Step<'_>, reports: &Reports, primary: NodeKey) {
        let leader = &cx.view.nodes[primary];
        let is_copy = |(_, node): &(NodeKey, &Node)| {
            leader.owns_slots() && node.shard == leader.shard && !node.owns_slots()
        };
        for (key, node) in cx.view.nodes.iter().filter(is_copy) {
            if node.is_replica() && reports.follows(cx, key) {
                self.absent_since.remove(&node.id);
                cx.todo.save |= self.missed.remove(&node.id).is_some();
                continue;
            }
            let since = *self.absent_since.entry(node.id).or_insert(cx.ticks);
            if key != cx.myself && !cx.answers(key) || cx.ticks >= since + cx.timeout_ticks() {
                let has_gone_back = self.missed.get(&node.id).is_some_and(|&missed| missed > leader.offset);
                let has_other_history = node.replica_of() != Some(primary) || has_gone_back;
                let offset = if has_other_history { u64::MAX } else { leader.offset };
                let before = self.missed.insert(node.id, offset);
                cx.todo.save |= before != Some(offset);
                // The offset rises with each heartbeat, but any one above the replica's makes it stale.
                cx.todo.lasting |= (before.unwrap_or(0)..offset).contains(&node.offset);
            }
        }
    }

    /// Forgets the nodes that have slots, or say that they follow.
    pub fn tick(&mut self, cx: &mut Step<'_>, reports: &Reports) {
        let is_absent = |id: &NodeId| {
            let says_it_follows =
                |key| (key == cx.myself || reports.of(cx, key).is_some()) && reports.follows(cx, key);
            cx.nodes.find(id).is_some_and(|key| !cx.nodes[key].owns_slots() && !says_it_follows(key))
        };
        let before = self.missed.len();
        self.absent_since.retain(|id, _| is_absent(id));
        self.missed.retain(|id, _| is_absent(id));
        cx.todo.save |= self.missed.len() != before;
    }
}

/// Returns whether the primary of a replica is down and may come back, so that the replica must not lead with older data.
pub(crate) fn awaits_primary(cx: &View<'_>, replica: NodeKey) -> bool {
    let may_come_back = |primary: NodeKey| {
        primary != cx.myself && !cx.answers(primary) && !is_replaced(cx, &cx.nodes[primary])
    };
    !cx.settings.allows_stale_failover && cx.nodes[replica].replica_of().is_some_and(may_come_back)
}

/// Returns whether another node answers at the host name and the port of this one (rule 4).
fn is_replaced(cx: &View<'_>, gone: &Node) -> bool {
    let has_its_name =
        |node: &Node| node.hostname == gone.hostname && (gone.no_address || node.bus_port == gone.bus_port);
    !gone.hostname.is_empty()
        && cx.others().any(|(key, node)| node.id != gone.id && has_its_name(node) && cx.answers(key))
}
