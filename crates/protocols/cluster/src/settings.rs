//! The cluster's part of the configuration. All of it may change at run time.

use crate::{ClientAddresses, CorePorts};

/// What clients get as the address of a node (`cluster-preferred-endpoint-type`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EndpointType {
    /// The node's IP address.
    #[default]
    Ip,
    /// The node's host name, or `?` if it has announced none.
    Hostname,
    /// No address: the client keeps the address that it used.
    UnknownEndpoint,
}

/// One entry of `cluster-join`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seed {
    /// An address, or a name that may have many.
    pub host: String,
    /// The bus port of the nodes there.
    pub bus_port: u16,
}

/// The configuration of the machine (section 15). The directives have the same names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a node may be silent before it is suspected.
    pub node_timeout_ms: u64,
    /// How long a node may go without a ping; 0 means half the node timeout.
    pub ping_interval_ms: u64,
    /// Whether the whole cluster is down when a single slot has no owner.
    pub require_full_coverage: bool,
    /// Whether reads are served while the cluster is down.
    pub allow_reads_when_down: bool,
    /// Whether shard channels are served while the cluster is down.
    pub allow_pubsubshard_when_down: bool,
    /// Whether a primary that lost its last slot follows the node that took it (7.2).
    pub allow_replica_migration: bool,
    /// How many working replicas a primary keeps when others move to primaries without any.
    pub migration_barrier: u32,
    /// How many node timeouts a replica's data may be old when it stands for election; 0 means any age.
    pub replica_validity_factor: u32,
    /// How often a primary pings its replicas. Without writes, a replica's data may look as old as this.
    pub ping_replica_period_ms: u64,
    /// `cluster-replica-no-failover`. Our flags tell it to the other nodes.
    pub no_failover: bool,
    /// `shutdown-timeout`: for how long the shell lets a primary that stops wait for a successor.
    pub shutdown_timeout_ms: u64,
    /// `cluster-blacklist-ttl`: for how many seconds CLUSTER FORGET keeps a node out.
    pub blacklist_ttl_s: u64,
    /// The port of ordinary clients; 0 if there is none.
    pub client_port: u16,
    /// The port of TLS clients; 0 if there is none.
    pub tls_port: u16,
    /// Whether the bus runs over TLS.
    pub tls_cluster: bool,
    /// Whether a replica connects to the TLS port of its primary.
    pub tls_replication: bool,
    /// The port on which we accept bus links (`cluster-port`); 0 means the client port + 10000, or with `tls_cluster` the
    /// TLS port + 10000.
    pub bus_port: u16,
    /// The address that other nodes shall use, if not the one that their sockets show.
    pub announce_ip: Option<String>,
    /// The port that other nodes shall use; 0 means the client port.
    pub announce_port: u16,
    /// The TLS port that other nodes shall use; 0 means the TLS port of clients.
    pub announce_tls_port: u16,
    /// The bus port that other nodes shall use; 0 means `bus_port`.
    pub announce_bus_port: u16,
    /// The ports of our cores, as clients reach them.
    pub core_ports: CorePorts,
    /// The addresses that clients shall use, where they differ from those of the bus.
    pub announce_client_addresses: ClientAddresses,
    /// Our host name, for clients.
    pub announce_hostname: Option<String>,
    /// A name for people, which logs show.
    pub announce_human_nodename: Option<String>,
    /// What clients get as the address of a node.
    pub preferred_endpoint_type: EndpointType,
    /// A link with more unsent bytes than this is closed; 0 means that none is.
    pub link_sendbuf_limit: u64,
    /// The longest message that we accept from a known node. A longer one ends the link.
    pub max_message_bytes: usize,
    /// Where this node looks for other nodes.
    pub join: Vec<Seed>,
    /// How many shards a new cluster gets, at most one for each slot; 0 means that this node founds none.
    pub shards: u16,
    /// How many replicas each shard of a new cluster gets.
    pub replicas: u16,
    /// Whether replicas and witnesses vote while there are fewer than three shards. With `None` they do if the cluster has formed
    /// itself, or has had `Some(true)`.
    pub replicas_vote: Option<bool>,
    /// Whether this node only votes, and holds no data. This does not change at run time.
    pub is_witness: bool,
    /// Whether a crash of a primary is noticed before the node timeout (`cluster-fast-failover`).
    pub notices_crashes: bool,
    /// Whether this node has a plain port. This does not change at run time.
    pub has_plain_port: bool,
    /// `availability-zone`.
    pub zone: String,
    /// A text that the nodes of one machine have in common, also in different containers.
    pub machine: String,
    /// If the AOF has every acknowledged write, one word for what it outlasts. The same word after a restart means that none is lost.
    pub aof_outlasts: Option<String>,
    /// The version of the program.
    pub release: String,
    /// `cluster-spread`.
    pub spreads: bool,
    /// `cluster-stale-failover`.
    pub allows_stale_failover: bool,
    /// `cluster-replace-lost-shards`.
    pub replaces_lost_shards: bool,
    /// `shutdown-keeps-last-copy`.
    pub keeps_last_copy: bool,
    /// With fewer replicas, a primary refuses writes.
    pub min_replicas_to_write: usize,
    /// Whether this node, as a primary, turns sync commit on for its shard.
    pub sync_commit: bool,
    /// How many replicas the in-sync set keeps, even dead ones.
    pub min_sync_replicas: usize,
    /// The longest lease that this node gives its leader.
    pub sync_commit_lease_ms: u64,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            node_timeout_ms: 15_000,
            ping_interval_ms: 0,
            require_full_coverage: true,
            allow_reads_when_down: false,
            allow_pubsubshard_when_down: true,
            allow_replica_migration: true,
            migration_barrier: 1,
            replica_validity_factor: 10,
            ping_replica_period_ms: 10_000,
            no_failover: false,
            shutdown_timeout_ms: 10_000,
            blacklist_ttl_s: 60,
            client_port: 6379,
            tls_port: 0,
            tls_cluster: false,
            tls_replication: false,
            bus_port: 0,
            announce_ip: None,
            announce_port: 0,
            announce_tls_port: 0,
            announce_bus_port: 0,
            core_ports: CorePorts::default(),
            announce_client_addresses: ClientAddresses::default(),
            announce_hostname: None,
            announce_human_nodename: None,
            preferred_endpoint_type: EndpointType::Ip,
            link_sendbuf_limit: 0,
            max_message_bytes: 1 << 30,
            join: Vec::new(),
            shards: 0,
            replicas: 1,
            replicas_vote: None,
            is_witness: false,
            notices_crashes: false,
            has_plain_port: false,
            zone: String::new(),
            machine: String::new(),
            aof_outlasts: None,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            spreads: true,
            allows_stale_failover: true,
            replaces_lost_shards: false,
            keeps_last_copy: false,
            min_replicas_to_write: 0,
            sync_commit: false,
            min_sync_replicas: 0,
            sync_commit_lease_ms: 7_500,
        }
    }
}

/// The bus port is the client port plus this number, unless the configuration names one.
pub(crate) const BUS_PORT_OFFSET: u16 = 10_000;

impl Settings {
    /// Returns the bus port that we tell the other nodes. A client port above 55535 needs an explicit bus port.
    pub fn announced_bus_port(&self) -> u16 {
        match (self.announce_bus_port, self.bus_port) {
            (0, 0) => self.ports_for_bus(self.client_port, self.tls_port).0.saturating_add(BUS_PORT_OFFSET),
            (0, bus_port) => bus_port,
            (announced, _) => announced,
        }
    }

    /// Returns the client port that we tell the other nodes.
    pub fn announced_port(&self) -> u16 {
        if self.announce_port != 0 { self.announce_port } else { self.client_port }
    }

    /// Returns the TLS port that we tell the other nodes.
    pub fn announced_tls_port(&self) -> u16 {
        if self.announce_tls_port != 0 { self.announce_tls_port } else { self.tls_port }
    }

    /// Returns whether this node finds its part in a cluster by itself.
    pub(crate) fn forms(&self) -> bool {
        !self.join.is_empty() || self.shards != 0
    }

    /// Returns whether this node sends reports (`membership/reports.rs`).
    pub(crate) fn reports(&self) -> bool {
        self.forms() || self.keeps_last_copy || !self.allows_stale_failover
    }

    pub(crate) fn ping_interval(&self) -> u64 {
        if self.ping_interval_ms != 0 { self.ping_interval_ms } else { self.node_timeout_ms / 2 }
    }
}
