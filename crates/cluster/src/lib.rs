//! A member of a Redis Cluster, without its sockets: nodes, slots, epochs, gossip, failure
//! detection, votes and nodes.conf, byte-compatible with Redis 7.0, 7.2 and Valkey 7.2, 8.0.
//!
//! ```text
//!                 handle_*  what the world did          verbs  what an operator asked
//!                     |                                   |
//!     bytes ----> PacketReader -> codec -> Cluster (nodes, slots, epochs, links) <---- tick, 100 ms
//!                                              |
//!                     poll_output: Save, Routing, Connect, Send, Close, Publish, Log
//! ```
//!
//! The machine ([`Cluster`]) owns no socket, file, clock or random source. The time `now_ms` (unix milliseconds) and a
//! seed are arguments, and [`Cluster::poll_output`] returns what the machine wants done. The program around it, called
//! the *shell*, does these things. The same machine runs with real sockets and in a simulator.
//!
//! Rules for the shell:
//!
//! 1. The shell carries out the outputs **in order, and begins each before the next**. A `Save` may take long, because
//!    the outputs that depend on it come out only after [`Cluster::handle_saved`]: a vote or a new epoch that a crash
//!    makes us forget could be given twice. Saves end in the order in which they were asked for, and a save that fails
//!    ends the process.
//! 2. The shell hands every `Routing` version to all data cores, and calls [`Cluster::handle_routing_applied`] when all
//!    of them have applied it. Only then does this node claim the slots that it gained in that version on the bus. It
//!    stops claiming lost slots at once (rule R3 of the architecture). The operator's commands (`verbs`) return the
//!    version that must be applied before their reply is sent.
//! 3. Until the cores have applied the first version, the machine connects to no node and refuses links, so that a node
//!    that restarts never says that it has lost its slots. A shell that has data to load says so before
//!    ([`Cluster::await_keys`]); then the machine waits for the end of the load, too.
//!
//! The files, by topic:
//!
//! - bytes: [`codec`], [`packet_reader`]; tables: `nodes`, `links`
//! - messages: `receive` (what each message does, in order), `handshake`, `ping` (what is sent, and when), `gossip`
//! - a cluster that forms itself: `discovery` (names and probes), `forming` (founding, later nodes, growing),
//!   [`balance`] (which slots move where)
//! - failures: `failure_detection`, `stuck_cores` (stuck data cores), `health` (whether the cluster is up)
//! - slots: `epochs`, `slots`, `routing` (the data cores' map), `stray_keys` (keys in slots of other nodes)
//! - moving slots: `resharding`, `given_slots` (slots moved to another node), `gained_slots` (slots moved here),
//!   `open_slots` (what replicas are told), `inheritance` (what a successor does)
//! - atomic migration: `handover` (the source), `takeover` (the target), `atomic_slots` (what replicas are told)
//! - replicas: `replication` (which node this one follows), `election`, `voting`, `manual_failover`, `succession`,
//!   `replica_migration`
//! - sync commit: `sync` (the record of a shard's in-sync set, and who may lead)
//! - files: `nodes_conf`, `disk` (which outputs wait for nodes.conf)
//! - operators: `verbs` (CLUSTER subcommands that change something), `views` (CLUSTER NODES, INFO, SLOTS, SHARDS and
//!   LINKS), `blacklist` (CLUSTER FORGET), `client_address`, `core_ports`
//! - clients of a cluster: `listing` (reads CLUSTER NODES)
//!
//! Section numbers in the comments are those of the table in `docs/internals/cluster-bus.md`.
//!
//! Not here: copying data. The outputs `Follow` and `Lead` tell the shell which node to copy from and when to stop.

mod answers;
mod atomic_slots;
pub mod balance;
mod blacklist;
mod client_address;
pub mod codec;
mod core_ports;
mod discovery;
mod disk;
mod election;
mod epochs;
mod error;
mod failure_detection;
mod flags;
mod forming;
mod gained_slots;
mod given_slots;
mod gossip;
mod handover;
mod handshake;
mod health;
mod inheritance;
mod late_failover;
mod links;
mod listing;
mod machine;
mod maintenance;
mod manual_failover;
mod moves;
mod node_id;
mod nodes;
mod nodes_conf;
mod open_slots;
mod output;
pub mod packet_reader;
mod ping;
mod ports;
mod protocols;
mod publish;
mod receive;
mod replica_migration;
mod replication;
mod resharding;
mod rng;
mod routing;
mod settings;
mod slots;
mod step;
mod stray_keys;
mod stuck_cores;
mod succession;
mod sync;
mod takeover;
mod text;
mod users;
mod verbs;
mod view;
mod views;
mod voting;

pub use client_address::{ClientAddresses, ClientKind, Family};
pub use core_ports::CorePorts;
pub use error::ClusterError;
pub use flags::{MessageFlags, NodeFlags};
pub use handover::Handover;
pub use links::LinkId;
pub use listing::ListedNode;
pub use machine::Cluster;
pub use maintenance::{SlotMove, SlotNotice};
pub use manual_failover::FailoverKind;
pub use node_id::{NodeId, ShardId};
pub use nodes_conf::{LoadError, LoadProblem};
pub use open_slots::SlotState;
pub use output::{LogLevel, Output};
pub use protocols::Protocol;
pub use replication::Replication;
pub use routing::{ClusterState, RoutingMap, RoutingNode, UNASSIGNED};
pub use settings::{EndpointType, Seed, Settings};
pub use sync::{Member, Progress, SyncOrders, SyncReport, SyncRole, SyncStatus, Term};
pub use takeover::{ImportError, Takeover, LEASE_MS};
pub use views::{
    Direction, Lines, LinkView, NodeHealth, NodeView, ShardNodeView, ShardView, SlotRangeView, HELP,
};
