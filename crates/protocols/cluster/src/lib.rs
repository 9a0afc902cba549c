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
//!    is repeated.
//! 2. The shell hands every `Routing` version to all data cores, and calls [`Cluster::handle_routing_applied`] when all
//!    of them have applied it. Only then does this node claim the slots that it gained in that version on the bus. It
//!    stops claiming lost slots at once (rule R3 of the architecture). The operator's commands (`verbs`) return the
//!    version that must be applied before their reply is sent.
//! 3. Until the cores have applied the first version, the machine connects to no node and refuses links, so that a node
//!    that restarts never says that it has lost its slots. A shell that has data to load says so before
//!    ([`Cluster::await_keys`]); then the machine waits for the end of the load, too.
//!
//! The folders:
//!
//! - `wire`: bytes ([`codec`], [`packet_reader`]), and the [`Protocol`]s between Ringslot nodes
//! - `membership`: nodes, links, pings, gossip and failure detection. `receive.rs` has what each message does, in order
//! - `ownership`: claims to slots, epochs, the data cores' map, and keys in slots of other nodes
//! - `failover`: replicas, elections, manual failovers and the handover at a stop
//! - `storage`: nodes.conf; `operator`: the subcommands of CLUSTER; `clients`: addresses, ports, publications and ledgers
//! - `forming`, `moves`, `sync` and `voters`: a cluster that forms itself, slots that move, sync commit, and the voters of a small
//!   cluster. These are sub-machines with private state (`step.rs`), and `machine` gives them their events
//!
//! Section numbers in the comments are those of the table in `docs/internals/cluster-bus.md`.
//!
//! Not here: copying data. The outputs `Follow` and `Lead` tell the shell which node to copy from and when to stop.

mod clients;
mod error;
mod failover;
mod fnv;
mod forming;
mod machine;
mod membership;
mod moves;
mod node_id;
mod operator;
mod output;
mod ownership;
mod rng;
mod settings;
mod step;
mod storage;
mod sync;
mod view;
mod voters;
mod wire;

pub use clients::client_address::{ClientAddresses, ClientKind, Family};
pub use clients::core_ports::CorePorts;
pub use clients::plain::{PlainPrimary, PlainRoute};
pub use error::ClusterError;
pub use failover::best_copy::HistoryId;
pub use failover::manual_failover::FailoverKind;
pub use failover::replication::{Files, Position, Replication};
pub use forming::balance;
pub use machine::Cluster;
pub use membership::links::{LinkEnd, LinkId};
pub use moves::exports::Handover;
pub use moves::imports::{ImportError, LEASE_MS, Takeover};
pub use moves::notices::{SlotMove, SlotNotice};
pub use moves::open_slots::SlotState;
pub use node_id::{NodeId, ShardId};
pub use operator::listing::ListedNode;
pub use operator::views::{
    Direction, HELP, Lines, LinkView, NodeHealth, NodeView, ShardNodeView, ShardView, SlotRangeView,
};
pub use output::{LogLevel, Output};
pub use ownership::routing::{ClusterState, RoutingMap, RoutingNode, UNASSIGNED};
pub use settings::{EndpointType, Seed, Settings};
pub use storage::nodes_conf::{LoadError, LoadProblem};
pub use sync::{Member, Progress, SyncOrders, SyncReport, SyncRole, SyncStatus, Term};
pub use wire::flags::{MessageFlags, NodeFlags};
pub use wire::protocols::Protocol;
pub use wire::{codec, packet_reader};
