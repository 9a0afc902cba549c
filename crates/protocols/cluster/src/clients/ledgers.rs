//! Carries the messages of `acl-cluster`, `config-cluster` and indexes between nodes, in MODULE messages that other servers ignore.
//!
//! Not here: what they say (`ledger`). The shell sends and takes the first two only while its bus is authenticated and encrypted.

use crate::machine::Cluster;
use crate::wire::protocols::ModuleMessage;
use crate::{ClusterState, LinkId, NodeId};

impl Cluster {
    /// Whether this node knows another node. One that it is still meeting does not count.
    pub fn knows_others(&self) -> bool {
        self.others().next().is_some()
    }

    /// Returns the number of nodes, and how many of them are primaries with slots. This node counts.
    pub fn count_members(&self) -> (usize, usize) {
        let primaries = self.others().filter(|(_, node)| node.owns_slots()).count();
        (self.others().count() + 1, primaries + usize::from(self.leads()))
    }

    /// Returns whether this node has data of its own, and may change it. A primary that does not serve may be about to be replaced.
    pub fn may_change_data(&self) -> bool {
        !self.is_replica() && !self.settings.is_witness && (!self.leads() || self.state() == ClusterState::Ok)
    }

    /// Sends a message about users to these nodes, or to all. A node without a link does not get it.
    pub fn send_users(&mut self, now_ms: u64, to: Option<&[NodeId]>, payload: Vec<u8>) {
        self.send_of_ledger(now_ms, to, ModuleMessage::Users(payload));
    }

    /// Does the same with a message about directives and libraries.
    pub fn send_settings(&mut self, now_ms: u64, to: Option<&[NodeId]>, payload: Vec<u8>) {
        self.send_of_ledger(now_ms, to, ModuleMessage::Settings(payload));
    }

    /// Does the same with a message about the definitions of indexes.
    pub fn send_indexes(&mut self, now_ms: u64, to: Option<&[NodeId]>, payload: Vec<u8>) {
        self.send_of_ledger(now_ms, to, ModuleMessage::Indexes(payload));
    }

    /// Does the same with a question for the user `default`, or with an answer.
    pub fn send_lockdown(&mut self, now_ms: u64, to: Option<&[NodeId]>, payload: Vec<u8>) {
        self.send_of_ledger(now_ms, to, ModuleMessage::Lockdown(payload));
    }

    fn send_of_ledger(&mut self, now_ms: u64, to: Option<&[NodeId]>, message: ModuleMessage) {
        let receivers = self.others().filter(|(_, node)| to.is_none_or(|to| to.contains(&node.id)));
        let links: Vec<LinkId> = receivers.filter_map(|(_, node)| node.outbound).collect();
        self.send_module(links, message, false);
        self.finish_turn(now_ms);
    }
}
