//! Forgotten nodes (section 4). After CLUSTER FORGET on one node alone, the gossip of the others would bring the
//! forgotten node back. So gossip may not add it for `cluster-blacklist-ttl`, and every ping tells the others the same
//! (FORGOTTEN_NODE): one FORGET is enough among nodes of 7.2 and later. MEET still brings the node back.

use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::{LogLevel, NodeId};

/// The longest time for which another node's message can keep a node out, unless `cluster-blacklist-ttl` is longer.
const MAX_TTL_S: u64 = 24 * 3600;
/// How many nodes can be kept out. If there are more, the one whose time ends first is dropped. Each takes 56 bytes in
/// every ping.
const MAX_ENTRIES: usize = 256;

impl Cluster {
    pub(crate) fn is_blacklisted(&self, now_ms: u64, id: &NodeId) -> bool {
        self.blacklist.get(id).is_some_and(|&until_s| until_s >= now_ms / 1000)
    }

    pub(crate) fn blacklist_node(&mut self, now_ms: u64, id: NodeId, ttl_s: u64) {
        let now_s = now_ms / 1000;
        self.blacklist.retain(|_, &mut until_s| until_s >= now_s);
        self.blacklist.insert(id, now_s.saturating_add(ttl_s));
        if self.blacklist.len() > MAX_ENTRIES {
            let first = self.blacklist.iter().min_by_key(|&(_, until_s)| *until_s).map(|(&id, _)| id);
            if let Some(first) = first {
                self.blacklist.remove(&first);
            }
        }
    }

    /// Returns the forgotten nodes, each with the seconds for which it is still kept out.
    pub(crate) fn blacklisted_nodes(&self, now_ms: u64) -> Vec<(NodeId, u64)> {
        let now_s = now_ms / 1000;
        self.blacklist
            .iter()
            .filter_map(|(&id, &until_s)| until_s.checked_sub(now_s).map(|ttl_s| (id, ttl_s)))
            .collect()
    }

    /// Forgets a node because the FORGOTTEN_NODE extension of another node says so: an operator removed it there.
    pub(crate) fn forget_for_other_node(&mut self, now_ms: u64, teller: NodeKey, id: NodeId, ttl_s: u64) {
        let is_ours = |key| key == self.myself || self.me().replica_of() == Some(key);
        let Some(key) = self.nodes.find(&id).filter(|&key| !is_ours(key)) else { return };
        let text = format!("Node {id} is forgotten, as told by {}", self.nodes[teller].label());
        self.log(LogLevel::Notice, text);
        self.blacklist_node(now_ms, id, ttl_s.min(MAX_TTL_S.max(self.settings.blacklist_ttl_s)));
        self.delete_node(key);
        self.todo.membership();
    }
}
