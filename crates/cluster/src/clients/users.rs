//! Carries the messages of `acl-cluster` between nodes, in MODULE messages that other servers ignore.
//!
//! Not here: what they say (`acl::sharing`). The shell sends and takes them only while its bus is authenticated and encrypted.

use crate::machine::Cluster;
use crate::wire::protocols::ModuleMessage;
use crate::{LinkId, NodeId};

impl Cluster {
    /// Whether this node knows another node, or is meeting one.
    pub fn knows_others(&self) -> bool {
        self.others().next().is_some()
    }

    /// Sends a message about users to these nodes, or to all. A node without a link does not get it.
    pub fn send_users(&mut self, now_ms: u64, to: Option<&[NodeId]>, payload: Vec<u8>) {
        let receivers = self.others().filter(|(_, node)| to.is_none_or(|to| to.contains(&node.id)));
        let links: Vec<LinkId> = receivers.filter_map(|(_, node)| node.outbound).collect();
        self.send_module(links, ModuleMessage::Users(payload), false);
        self.finish_turn(now_ms);
    }
}
