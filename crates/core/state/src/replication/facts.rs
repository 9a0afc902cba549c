//! Facts of replication: this node's primary, its replicas, and the state of the links to them.

use crate::facts::PersistenceFacts;
use replication::ReplicationId;
use replication::sync::{Delay, Periods};
use std::sync::Arc;

/// The facts of replication and persistence that the cores know. Only the control plane changes them, and sends each
/// new version to all cores.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReplicationFacts {
    /// Whether this node follows a primary.
    pub is_replica: bool,
    /// Whether data is being loaded, from a file of this node or from its primary.
    pub loading: bool,
    /// Whether a load is over, and not all cores have confirmed that they know it.
    pub load_is_ending: bool,
    /// The progress of loading.
    pub load: LoadFacts,
    /// Whether the link to the primary is up.
    pub link_up: bool,
    /// Replicas that acknowledged within `min-replicas-max-lag`.
    pub good_replicas: u32,
    /// The value of `min-replicas-max-lag` by which they were counted.
    pub counted_lag_s: Option<u32>,
    /// The primary that this node follows, if any.
    pub primary: Option<PrimaryFacts>,
    /// The replicas that follow this node.
    pub replicas: Vec<ReplicaRow>,
    /// The Redis and Valkey replicas that this node has stopped: the address of each, and what it lacks.
    pub stopped_replicas: Vec<(String, String)>,
    /// The links by which this node imports slots.
    pub imports: Vec<LinkClient>,
    /// The replication id of this node's history.
    pub id: ReplicationId,
    /// The previous replication id, and the highest offset for which a replica may use it.
    pub former: Option<(ReplicationId, u64)>,
    /// The replication offset: how many bytes the stream has had so far.
    pub offset: u64,
    /// The first byte of the stream in the backlog, and how many bytes it has; `None` without a backlog.
    pub backlog: Option<(u64, u64)>,
    /// The memory that these bytes take.
    pub backlog_memory: u64,
    /// The progress of FAILOVER.
    pub failover: FailoverState,
    /// How many commands of the primary's stream failed here.
    pub stream_commands_failed: u64,
    /// How many commands of the primary's stream this node does not know.
    pub stream_commands_unknown: u64,
    /// The command at which replication has stopped, until this node has all data anew or is a primary.
    pub stopped_by: Option<String>,
    /// Whether the primary has told of an atomic slot migration since the last full synchronisation.
    pub has_atomic_moves: bool,
    /// How many bytes wait to be sent to replicas before the stream: snapshots, and answers to PSYNC.
    pub queued: u64,
    /// How much the links to the primary and to replicas carry.
    pub traffic: Traffic,
    /// To how many bytes a second a replica slows writes down; 0 if none does.
    pub throttle_rate: u64,
    /// The node's snapshots and its journal.
    pub persistence: PersistenceFacts,
    /// The state of sync commit.
    pub sync: SyncFacts,
}

impl ReplicationFacts {
    /// Returns how many replicas have acknowledged within this many seconds. A core gets a new limit before the count that
    /// belongs to it, and then counts for itself.
    pub fn replicas_within(&self, lag_s: u32, now_ms: u64) -> u32 {
        if self.counted_lag_s.is_none_or(|counted_s| counted_s == lag_s) {
            return self.good_replicas;
        }
        let is_recent = |row: &ReplicaRow| now_ms.saturating_sub(row.heard_ms) <= u64::from(lag_s) * 1000;
        self.replicas.iter().filter(|row| row.state == "online" && is_recent(row)).count() as u32
    }
}

/// The data side of sync commit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncFacts {
    /// Whether the node leads, and which of its replies may still leave.
    pub periods: Periods,
    /// On a leader, the offset up to which all awaited copies hold the stream.
    pub committed_offset: u64,
    /// On a leader, the nodes of these copies, and how slow each is.
    pub awaited: Vec<(cluster::NodeId, Delay)>,
    /// Whether the node leads, and answers reads without a round trip.
    pub has_lease: bool,
}

/// How many bytes the links of replication have carried in the last second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes that came from the primary.
    pub received: u64,
    /// Bytes that were sent to replicas.
    pub sent: u64,
}

/// The progress of loading data; all fields are zero if nothing is loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadFacts {
    /// When loading began, in unix milliseconds.
    pub started_ms: u64,
    /// Number of bytes to load.
    pub total: u64,
    /// Number of bytes loaded so far.
    pub loaded: u64,
}

/// The primary that a node follows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PrimaryFacts {
    /// The node id of the primary, once the cluster has had replication follow it.
    pub id: Option<cluster::NodeId>,
    /// The name or address of the primary.
    pub host: String,
    /// The port of the primary.
    pub port: u16,
    /// The state of the link.
    pub link: LinkState,
    /// When the primary last sent something, in unix milliseconds.
    pub heard_ms: u64,
    /// The offset up to which the primary's stream has been received.
    pub received: u64,
    /// The offset up to which the stream has been applied.
    pub processed: u64,
    /// The length of the snapshot that is being received, if known, and how many bytes have arrived.
    pub snapshot: (Option<u64>, u64),
    /// When the link went down, in unix milliseconds; `None` if it never was up.
    pub down_since_ms: Option<u64>,
    /// When the link last came up, in unix milliseconds.
    pub up_since_ms: u64,
    /// How many times the node has begun to connect since the link was last lost.
    pub attempts: u64,
    /// The connection to the primary, as a client.
    pub client: LinkClient,
}

/// The connection to a replica, to the primary or to the source of an import, as CLIENT LIST and CLIENT KILL know it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LinkClient {
    /// The id of the client. A replica keeps the one that it had before PSYNC.
    pub id: u64,
    /// The address of the other end.
    pub peer: Arc<str>,
    /// The address of this end.
    pub local: Arc<str>,
    /// The name that the other end has set (CLIENT SETNAME).
    pub name: Option<Arc<[u8]>>,
    /// The user as which a replica has logged in.
    pub user: acl::UserId,
    /// The command with which that user has begun the link.
    pub command: &'static str,
    /// When the link began, in unix milliseconds.
    pub since_ms: u64,
    /// How many bytes wait to be sent.
    pub unsent: u64,
}

impl LinkClient {
    /// Returns the link that a client begins with this command.
    pub fn of(session: &crate::clients::Session, command: &'static str, since_ms: u64) -> LinkClient {
        let crate::clients::Session { id, peer, local, name, user, .. } = session.clone();
        LinkClient { id, peer, local, name, user, command, since_ms, unsent: 0 }
    }
}

impl PrimaryFacts {
    /// Returns the primary of a node that starts as a replica, with this configuration and this first routing map.
    pub fn at_start(config: &config::Config, routing: Option<&cluster::RoutingMap>) -> Option<PrimaryFacts> {
        let (host, port) = match routing {
            None => {
                config.replicaof().map(|(host, port)| (String::from_utf8_lossy(host).into_owned(), port))?
            }
            Some(map) if !map.is_replica => return None,
            Some(map) => {
                let primary = map.primary.and_then(|index| map.nodes.get(usize::from(index)));
                let by_tls = config.tls_replication();
                primary
                    .map(|node| (node.endpoint.clone(), if by_tls { node.tls_port } else { node.port }))
                    .unwrap_or_default()
            }
        };
        Some(PrimaryFacts { host, port, ..PrimaryFacts::default() })
    }

    /// Returns when this node's data was last up to date, in unix milliseconds; 0 if this primary has never sent
    /// any. A connection attempt or an answer to it does not make the data newer.
    pub fn data_as_of_ms(&self) -> u64 {
        match self.link {
            LinkState::Connected => self.heard_ms,
            _ => self.down_since_ms.unwrap_or(0),
        }
    }
}

/// The state of the link to a primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LinkState {
    /// There is no link. The next attempt follows soon.
    #[default]
    Connect,
    /// The connection is being made.
    Connecting,
    /// Both sides tell each other about themselves.
    Handshake,
    /// All data is being transferred.
    Sync,
    /// The link is up, and this node follows the stream.
    Connected,
}

impl LinkState {
    /// Returns the name of the state in the reply of ROLE.
    pub fn name(self) -> &'static str {
        match self {
            LinkState::Connect => "connect",
            LinkState::Connecting => "connecting",
            LinkState::Handshake => "handshake",
            LinkState::Sync => "sync",
            LinkState::Connected => "connected",
        }
    }
}

/// A replica of this node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReplicaRow {
    /// The address that the replica announces to clients.
    pub address: String,
    /// The port that the replica announces.
    pub port: i64,
    /// The state as INFO names it: `wait_bgsave`, `send_bulk` or `online`.
    pub state: &'static str,
    /// The offset that the replica has acknowledged.
    pub offset: u64,
    /// When the replica last sent something, in unix milliseconds.
    pub heard_ms: u64,
    /// The connection to the replica, as a client.
    pub client: LinkClient,
}

/// The progress of FAILOVER.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailoverState {
    /// No failover is in progress.
    #[default]
    None,
    /// Writes wait until a replica has received everything.
    WaitingForSync,
    /// The replica has been asked to take over.
    InProgress,
}

impl FailoverState {
    /// Returns the name of the state in INFO.
    pub fn name(self) -> &'static str {
        match self {
            FailoverState::None => "no-failover",
            FailoverState::WaitingForSync => "waiting-for-sync",
            FailoverState::InProgress => "failover-in-progress",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_as_old_as_the_last_moment_of_a_link_that_was_up() {
        let mut primary =
            PrimaryFacts { heard_ms: 900, link: LinkState::Handshake, ..PrimaryFacts::default() };
        assert_eq!(primary.data_as_of_ms(), 0);
        primary.link = LinkState::Connected;
        assert_eq!(primary.data_as_of_ms(), 900);
        (primary.link, primary.down_since_ms, primary.heard_ms) = (LinkState::Connecting, Some(950), 1000);
        assert_eq!(primary.data_as_of_ms(), 950);
    }
}
