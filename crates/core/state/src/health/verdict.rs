//! Decides whether a node that is alive is ready for clients.

use super::DiskTrouble;
use crate::facts::{CoreFacts, DiskFault};
use crate::replication::LinkState;
use cluster::{ClusterState, PlainRoute};
use config::Config;
use std::fmt;

/// How the answer of a node that is ready begins.
pub const READY: &str = "ready: ";
/// How the answer of any other node begins.
pub const NOT_READY: &str = "alive, not ready: ";

/// The state of a node that is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A primary in standalone mode.
    Serves,
    /// A primary with slots, in a cluster that is up.
    ServesSlots,
    /// A replica that follows its primary's stream.
    Follows,
    /// A witness, in a cluster that is up.
    Witness,
    /// The node was told to stop.
    Stopping,
    /// The node loads its own files, or the data of its primary.
    Loading,
    /// The node has loaded its data, and queries still wait for the indexes.
    Indexing,
    /// The node could not write to its directory at the start, and still refuses writes.
    Unwritable,
    /// Clients get `-BUSY`.
    Busy,
    /// Clients get `-CLUSTERDOWN`.
    ClusterDown,
    /// Writes wait, because the cluster bus stands still.
    BusStalled,
    /// A primary without slots, such as a new node that is about to become a replica.
    NoSlots,
    /// A replica in a full sync.
    Syncing,
    /// A replica without a link to its primary.
    LinkDown,
    /// A replica that has stopped at a command that it cannot apply.
    StreamStopped,
    /// The disk has trouble. The node is ready if that blocks nothing.
    Disk(DiskTrouble),
    /// The plain port refuses every client.
    CannotRelay,
}

impl Verdict {
    /// Returns the state of the node by its role alone.
    fn of_role(facts: &CoreFacts, config: &Config) -> Verdict {
        let (replication, routing) = (&facts.replication, facts.routing.as_deref());
        let is_replica = !facts.role().is_primary();
        let link = replication.shown_primary(config, routing).map(|primary| primary.link);
        match routing {
            _ if facts.node.stop.is_set() => Verdict::Stopping,
            _ if replication.loading => Verdict::Loading,
            _ if facts.node.scripts.stuck().is_some() => Verdict::Busy,
            _ if facts.is_bus_stalled() => Verdict::BusStalled,
            Some(map) if map.state != ClusterState::Ok => Verdict::ClusterDown,
            _ if is_replica && replication.stopped_by.is_some() => Verdict::StreamStopped,
            _ if is_replica => match link {
                Some(LinkState::Connected) => Verdict::Follows,
                Some(LinkState::Sync) => Verdict::Syncing,
                _ => Verdict::LinkDown,
            },
            Some(map) if map.mine.is_empty() => Verdict::NoSlots,
            Some(_) => Verdict::ServesSlots,
            None => Verdict::Serves,
        }
    }

    /// Returns the state of the node as one core knows it.
    pub fn of(facts: &CoreFacts, config: &Config) -> Verdict {
        // A core refuses writes up to a tick before the disk is judged.
        let trouble = match facts.replication.persistence.refusal(config) {
            Some(DiskFault::Journal(_)) => Some(DiskTrouble::AofFails),
            Some(DiskFault::Snapshot) => Some(DiskTrouble::SnapshotFails),
            None => facts.node.health.disk().trouble,
        };
        let cannot_relay = match facts.plain_route() {
            Some(PlainRoute::At(..)) => facts.node.health.cannot_relay(),
            // The cluster is up, but this node does not reach the primary.
            Some(PlainRoute::Nowhere) => {
                facts.routing.as_ref().is_some_and(|map| map.state == cluster::ClusterState::Ok)
            }
            route => route == Some(&PlainRoute::SeveralShards),
        };
        let of_role = match Verdict::of_role(facts, config) {
            Verdict::NoSlots if config.cluster_witness() => Verdict::Witness,
            verdict => verdict,
        };
        match (of_role, trouble) {
            (Verdict::Stopping | Verdict::Loading, _) => of_role,
            (Verdict::Serves, Some(DiskTrouble::SnapshotFails)) if facts.node.start.starts_unable_to_save => {
                Verdict::Unwritable
            }
            (_, Some(trouble)) if trouble.blocks() => Verdict::Disk(trouble),
            _ if !of_role.is_ready() => of_role,
            _ if facts.node.index_status.is_restoring() => Verdict::Indexing,
            _ if cannot_relay => Verdict::CannotRelay,
            _ => trouble.map_or(of_role, Verdict::Disk),
        }
    }

    /// Returns the state of a node from those that its cores know. The node is ready only if all of them say so.
    pub fn of_all(cores: impl IntoIterator<Item = Verdict>) -> Option<Verdict> {
        cores.into_iter().min_by_key(|verdict| verdict.is_ready())
    }

    /// Returns whether clients should be sent to the node.
    pub fn is_ready(self) -> bool {
        matches!(self, Verdict::Serves | Verdict::ServesSlots | Verdict::Follows | Verdict::Witness)
            || matches!(self, Verdict::Disk(trouble) if !trouble.blocks())
    }

    /// Returns the name in INFO, and the reason for people.
    pub fn texts(self) -> (&'static str, &'static str) {
        match self {
            Verdict::Disk(trouble) => trouble.texts(),
            Verdict::CannotRelay => ("cannot_relay", "the clients of the plain port cannot be relayed"),
            Verdict::Serves => ("serves", "the node is a primary"),
            Verdict::ServesSlots => ("serves_slots", "the node serves its slots"),
            Verdict::Follows => ("follows", "the replica has its primary's data"),
            Verdict::Witness => ("witness", "the node is a witness"),
            Verdict::Stopping => ("stopping", "the node is shutting down"),
            Verdict::Loading => ("loading", "the node is loading its data"),
            Verdict::Indexing => ("indexing", "the node is indexing the data that it has loaded"),
            Verdict::Unwritable => ("unwritable", "the node cannot write to its directory"),
            Verdict::Busy => ("busy", "a script keeps the node busy"),
            Verdict::ClusterDown => ("cluster_down", "the cluster is down, or has not formed yet"),
            Verdict::BusStalled => ("bus_stalled", "the cluster bus stands still"),
            Verdict::NoSlots => ("no_slots", "the node has no slots and no primary"),
            Verdict::Syncing => ("syncing", "the replica is in a full sync"),
            Verdict::LinkDown => ("link_down", "the replica has no link to its primary"),
            Verdict::StreamStopped => {
                ("stream_stopped", "replication has stopped at a command that the replica cannot apply")
            }
        }
    }
}

impl fmt::Display for Verdict {
    /// Writes the answer to a probe.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_ready() { READY } else { NOT_READY }, self.texts().1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replication::{PrimaryFacts, ReplicationFacts};

    fn replica(link: LinkState, stopped_by: Option<&str>) -> CoreFacts {
        let replication = ReplicationFacts {
            is_replica: true,
            primary: Some(PrimaryFacts { link, ..PrimaryFacts::default() }),
            stopped_by: stopped_by.map(String::from),
            ..ReplicationFacts::default()
        };
        CoreFacts { replication: replication.into(), ..CoreFacts::default() }
    }

    #[test]
    fn a_replica_is_ready_only_while_it_follows_the_stream() {
        assert_eq!(
            Verdict::of_role(&replica(LinkState::Connected, None), &Config::default()),
            Verdict::Follows
        );
        assert_eq!(Verdict::of_role(&replica(LinkState::Sync, None), &Config::default()), Verdict::Syncing);
        assert_eq!(
            Verdict::of_role(&replica(LinkState::Handshake, None), &Config::default()),
            Verdict::LinkDown
        );
        assert_eq!(
            Verdict::of_role(&replica(LinkState::Connected, Some("FOO")), &Config::default()),
            Verdict::StreamStopped
        );
    }

    #[test]
    fn a_node_that_stops_is_not_ready() {
        let facts = CoreFacts::default();
        assert_eq!(Verdict::of_role(&facts, &Config::default()), Verdict::Serves);
        facts.node.stop.set(Some(1));
        assert_eq!(Verdict::of_role(&facts, &Config::default()), Verdict::Stopping);
    }

    #[test]
    fn one_core_that_is_not_ready_decides() {
        let cores = [Verdict::Serves, Verdict::Loading, Verdict::Serves];
        assert_eq!(Verdict::of_all(cores), Some(Verdict::Loading));
    }
}
