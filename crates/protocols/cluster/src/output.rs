//! What the machine asks the shell to do.

use crate::{Handover, LinkId, RoutingMap, SlotNotice, Takeover};
use slot::SlotSet;
use std::sync::Arc;

/// One thing to do. The shell carries out outputs in order; only a `Save` may still be under way when the next one
/// begins.
#[derive(Clone, Debug)]
pub enum Output {
    /// Write nodes.conf: write a temporary file beside it, then rename that over it. Answer with `handle_saved` when it
    /// is done; if it fails, repeat it. Outputs that depend on the save come out only after the answer. If
    /// several saves wait, carry out the last alone, with `fsync` if any of them has it.
    Save {
        /// The number of this save. Each save has a greater one than the save before.
        version: u64,
        /// The contents of the whole file.
        text: Vec<u8>,
        /// Whether the file must survive a power cut, and not only the end of the process.
        fsync: bool,
    },
    /// Hand this version to all data cores. Answer with `handle_routing_applied` when all have applied it; later
    /// outputs need not wait for that.
    Routing(Arc<RoutingMap>),
    /// Delete the keys of these slots, because another node owns them. A `Routing` without these slots came before.
    /// While data is being loaded, do nothing: `handle_keys_loaded` finds these keys again.
    DropKeys(Box<SlotSet>),
    /// Write the keys of these slots to a new file, and answer with `handle_keys_saved`.
    SaveKeys(Box<SlotSet>),
    /// Find out which of these slots have keys on this node, and answer with `handle_keys_found`.
    FindKeys(Box<SlotSet>),
    /// Move these slots to this node, as CLUSTER MIGRATESLOTS does.
    Export(Box<SlotSet>, crate::NodeId),
    /// Tell the job that has asked to grant these slots.
    Handover(Box<SlotSet>, Handover),
    /// Tell the import with this number.
    Takeover(u64, Takeover),
    /// Replicate this primary until told otherwise, and reconnect whenever the link is lost. If this node already
    /// replicates this primary, its address has changed: continue there.
    Follow {
        /// The address of the primary.
        ip: String,
        /// The client port of the primary: with `tls_replication`, that for TLS.
        port: u16,
        /// The name of the primary. If another node has its address, do not take that node's data.
        id: crate::NodeId,
        /// Whether the first full synchronisation may bring no keys although this node has some. If it may not, and for
        /// every later synchronisation, do not accept an empty data set, and call `handle_primary_is_empty` instead.
        accepts_empty: bool,
    },
    /// Stop replicating. Answer with `handle_led` when all received changes are applied, and tell which slots have keys.
    Lead {
        /// Whether the keys are kept. If not, delete all of them.
        keeps_data: bool,
    },
    /// Hold the writes of all clients, and let nothing expire. Answer with `handle_writes_paused` when no write runs
    /// any more and the replication stream has all earlier ones. Nothing is added to the stream until `ResumeWrites`.
    /// If writes are held already, answer again; one `ResumeWrites` ends both.
    PauseWrites,
    /// Call `set_replication` as soon as the stream of the primary is applied up to this offset, and not only at the next
    /// tick: the primary holds its writes meanwhile.
    AwaitOffset(u64),
    /// Let clients write again.
    ResumeWrites,
    /// Send `CLUSTER FAILOVER` to this replica of ours, or `CLUSTER FAILOVER FORCE` if `force` is set, as a client that
    /// has logged in as a replica would (`masteruser`, `masterauth`). The machine sees the failover itself on the bus;
    /// call `handle_failover_refused` only if the replica did not accept the command.
    AskFailover {
        /// The address of the replica.
        ip: String,
        /// The client port of the replica: that for TLS if `Settings::asks_by_tls`.
        port: u16,
        /// Whether the replica should take over without our help.
        force: bool,
    },
    /// Send `CLUSTER NODES` to this node, logged in as for `AskFailover`. Answer with `handle_nodes_told` if it replies.
    AskNodes {
        /// The address of the node.
        ip: String,
        /// The client port of the node, as for `AskFailover`.
        port: u16,
    },
    /// Refuse replicas that want to synchronise from this node (`true`), or accept them again (`false`).
    RefuseReplicas(bool),
    /// Obey these orders of sync commit, and answer with `set_sync_report`.
    Sync(crate::SyncOrders),
    /// Find the addresses of a host name. Answer with `handle_resolved`, also if it has none.
    Resolve(String),
    /// Connect to a node's bus port. Answer with `handle_connected`, `handle_connect_refused` or `handle_connect_failed`.
    Connect {
        /// The name that the new link will have.
        link: LinkId,
        /// An address, or a host name if the node announces one.
        ip: String,
        /// The bus port of the node.
        port: u16,
    },
    /// Queue a message on a link. One message may go to many links, which share its bytes.
    Send {
        /// The link.
        link: LinkId,
        /// A whole message.
        bytes: Arc<[u8]>,
    },
    /// Close a link and drop what is queued on it. Give no answer: the machine has forgotten the link already.
    Close {
        /// The link.
        link: LinkId,
    },
    /// Deliver a message of another node to our own subscribers only.
    Publish {
        /// Whether the channel is a shard channel.
        shard: bool,
        /// The channel.
        channel: Vec<u8>,
        /// The message.
        message: Vec<u8>,
    },
    /// Tell clients that have asked for it about slots on their way.
    SlotsMove(Arc<SlotNotice>),
    /// Pass on a message of `acl-cluster`.
    Users {
        /// The node that has sent it.
        from: crate::NodeId,
        /// What it says.
        payload: Vec<u8>,
    },
    /// Another node asks for the user `default`, or answers.
    Lockdown {
        /// The sender.
        from: crate::NodeId,
        /// What `acl::lockdown` reads.
        payload: Vec<u8>,
    },
    /// Another node has sent a message about the definitions of indexes.
    Indexes {
        /// The sender.
        from: crate::NodeId,
        /// What the ledger reads.
        payload: Vec<u8>,
    },
    /// Another node has sent a message about directives and libraries (`config-cluster`).
    Settings {
        /// The sender.
        from: crate::NodeId,
        /// What the ledger reads.
        payload: Vec<u8>,
    },
    /// Write a line to the log.
    Log {
        /// How important the line is.
        level: LogLevel,
        /// The line.
        text: String,
    },
}

/// Redis's log levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// For developers.
    Debug,
    /// Much detail, useful at times.
    Verbose,
    /// Facts that an operator wants to see.
    Notice,
    /// Problems that an operator must see.
    Warning,
}
