//! Which node serves the clients of a plain port. They use any keys together, so that is a primary with all slots.

use crate::view::View;
use crate::{ClusterError, ClusterState};
use slot::SLOT_COUNT;

/// Where the clients of this node's plain port are served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlainRoute {
    /// On this node, which has this config epoch.
    Here(u64),
    /// On the node with this host, at this port: that for replicas.
    At(String, u16),
    /// No primary serves at present.
    Nowhere,
    /// Several shards have slots.
    SeveralShards,
}

impl View<'_> {
    /// Returns the route, or `None` if this node has no plain port.
    pub(crate) fn plain_route(&self) -> Option<PlainRoute> {
        let mut owners = self.nodes.iter().filter(|(_, node)| node.owns_slots());
        self.settings.has_plain_port.then(|| match (owners.next(), owners.next()) {
            (_, Some(_)) => PlainRoute::SeveralShards,
            (Some((key, node)), _) if node.slots.len() == SLOT_COUNT => match key == self.myself {
                true if self.state == ClusterState::Ok => PlainRoute::Here(node.config_epoch),
                false if !node.has_failed() && !node.ip.is_empty() => {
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
