//! Which node serves the clients of a plain port. They use any keys together, so that is a primary with all slots.

use crate::membership::crashes::Crashes;
use crate::membership::nodes::{Health, Node};
use crate::view::View;
use crate::{ClusterError, ClusterState, LinkId, NodeId};
use slot::SLOT_COUNT;
use std::collections::BTreeMap;

/// Where the clients of this node's plain port are served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlainRoute {
    /// On this node.
    Here(PlainPrimary),
    /// On the node with this host, at this port: that for replicas.
    At(String, u16),
    /// No primary serves at present, or this node does not reach it.
    Nowhere,
    /// Several shards have slots.
    SeveralShards,
}

/// What the node knows that serves the clients of plain ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainPrimary {
    /// Its config epoch.
    pub epoch: u64,
    /// The nodes that may relay clients to it: all that have not crashed, and are not in state PFAIL or FAIL. Each has its inbound link of the bus, which is
    /// another one after a restart.
    pub relays: BTreeMap<NodeId, Option<LinkId>>,
}

impl View<'_> {
    /// Returns the route, or `None` if this node has no plain port.
    pub(crate) fn plain_route(&self, crashes: &Crashes) -> Option<PlainRoute> {
        let is_online = |node: &Node| node.health == Health::Online;
        let mut owners = self.nodes.iter().filter(|(_, node)| node.owns_slots());
        self.settings.has_plain_port.then(|| match (owners.next(), owners.next()) {
            (_, Some(_)) => PlainRoute::SeveralShards,
            (Some((key, node)), _) if node.slots.len() == SLOT_COUNT => match key == self.myself {
                true if self.state == ClusterState::Ok => {
                    let online =
                        self.others().filter(|&(key, other)| is_online(other) && !crashes.is_gone(self, key));
                    let relays = online.map(|(_, other)| (other.id, other.inbound)).collect();
                    PlainRoute::Here(PlainPrimary { epoch: node.config_epoch, relays })
                }
                false if is_online(node) && !node.ip.is_empty() => {
                    PlainRoute::At(node.ip.clone(), self.settings.replication_port(node))
                }
                _ => PlainRoute::Nowhere,
            },
            _ => PlainRoute::Nowhere,
        })
    }

    /// Refuses to give slots away while this node has a plain port.
    pub(crate) fn may_give_slots(&self) -> Result<(), ClusterError> {
        match self.settings.has_plain_port {
            true => Err(ClusterError::HasPlainPort),
            false => Ok(()),
        }
    }
}
