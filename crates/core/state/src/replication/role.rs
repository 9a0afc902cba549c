//! The role of a node, as one core knows it.
//!
//! In a cluster a core hears of a new role twice: from replication, and by the routing map.
//!
//! ```text
//!     promotion   Replica --replication leads--> Changing --the map has the slots--> Primary
//!     demotion    Primary --the map lacks the slots--> Changing --replication follows--> Replica
//! ```
//!
//! Clients see a primary only while both agree, because only then are their writes served.

use super::{PrimaryFacts, ReplicationFacts};
use cluster::RoutingMap;
use config::Config;
use std::borrow::Cow;

/// The role that ROLE, INFO, HELLO, the health probes and the gates go by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The node takes writes.
    Primary,
    /// The node follows no primary, and its routing map is that of a replica. Clients see a replica whose link is down.
    Changing,
    /// The node follows a primary.
    Replica,
}

impl Role {
    /// Returns the role of a node with these facts and this map. A standalone node has no map.
    #[inline]
    pub fn of(replication: &ReplicationFacts, routing: Option<&RoutingMap>) -> Role {
        match routing {
            _ if replication.is_replica => Role::Replica,
            Some(map) if map.is_replica => Role::Changing,
            _ => Role::Primary,
        }
    }

    /// Returns whether clients see a primary.
    #[inline]
    pub fn is_primary(self) -> bool {
        self == Role::Primary
    }

    /// Returns whether the node's changes come from a primary's stream, and not from its own log.
    #[inline]
    pub fn follows(self) -> bool {
        self == Role::Replica
    }
}

impl ReplicationFacts {
    /// Returns the primary that clients are told of, or `None` on a primary. Until replication follows the primary that the routing
    /// map names, that node is shown without a link.
    pub fn shown_primary(
        &self,
        config: &Config,
        routing: Option<&RoutingMap>,
    ) -> Option<Cow<'_, PrimaryFacts>> {
        let named = routing.and_then(|map| map.nodes.get(usize::from(map.primary?))).map(|node| node.id);
        let followed = self.primary.as_ref().and_then(|primary| primary.id);
        let follows_another = named.zip(followed).is_some_and(|(named, followed)| named != followed);
        if Role::of(self, routing) != Role::Changing && !follows_another {
            return self.primary.as_ref().map(Cow::Borrowed);
        }
        let unlinked = PrimaryFacts::at_start(config, routing)?;
        Some(Cow::Owned(PrimaryFacts { received: self.offset, processed: self.offset, ..unlinked }))
    }

    /// Returns whether a core treats commands alike with these facts and with the others. Offsets and times make no difference.
    pub fn has_rules_of(&self, other: &ReplicationFacts, config: &Config) -> bool {
        let gates = |facts: &ReplicationFacts| {
            let ReplicationFacts { is_replica, loading, link_up, good_replicas, failover, .. } = *facts;
            (
                is_replica,
                loading,
                link_up,
                good_replicas,
                failover,
                facts.sync.periods,
                facts.persistence.refusal(config),
            )
        };
        gates(self) == gates(other) && self.link_ids().eq(other.link_ids())
    }

    /// Returns the client ids of the links, which CLIENT LIST and CLIENT KILL know.
    fn link_ids(&self) -> impl Iterator<Item = u64> + '_ {
        let replicas = self.replicas.iter().map(|replica| &replica.client);
        self.primary
            .iter()
            .map(|primary| &primary.client)
            .chain(replicas)
            .chain(&self.imports)
            .map(|link| link.id)
    }
}
