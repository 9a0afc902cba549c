//! The messages that the data cores and the parts of the control plane send each other.

use crate::admin_port::Asker;
use crate::health::Verdict;
use crate::listening::{Addresses, ClearPorts};
use crate::supervision::Supervisor;
use cluster::{LinkEnd, LinkId};
use node::{ConnId, FromControl};
use runtime::control::Socket;
use runtime::data::ListenerChange;
use runtime::mailbox::Sender;
use std::io;
use std::sync::Arc;

/// Leaves a periodic message with a core without waking it, in place of the last one of its kind.
pub fn leave_figures(core: &Sender<Inbound>, figures: FromControl) {
    let kind = std::mem::discriminant(&figures);
    let is_outdated =
        |old: &Inbound| matches!(old, Inbound::Figures(old) if std::mem::discriminant(old) == kind);
    // A core that dozes reads all other mail at once, so there is room.
    drop(core.replace_quietly(Inbound::Figures(figures), is_outdated));
}

/// A message to a data core.
pub enum Inbound {
    /// The core's node handles this message.
    Node(FromControl),
    /// The same for a periodic message that was left with a core that dozes ([`leave_figures`]).
    Figures(FromControl),
    /// The core changes the addresses at which it listens for clients, and which of their ports are without TLS.
    Listen(ListenerChange, ClearPorts),
    /// The node is about to stop because of this client's SHUTDOWN. The client gets no reply.
    HangUp(ConnId),
    /// The core looks at what other threads show it without a message.
    Wake,
    /// The core releases the free pages that the allocator keeps for its thread.
    ReleasePages,
    /// The cluster bus has caught up with what clients have published.
    BusHasCaughtUp,
    /// The core tells whether the node is ready for clients. The mailbox has room for its answer.
    Health(Sender<Verdict>),
    /// The core answers this inquiry of the admin port, which has this ticket.
    Inquiry(u64, Box<node::Inquiry>, Asker),
    /// The core gets the link to the primary that it has asked for under this ticket.
    Dialed(u64, Box<Result<Dialed, relay::Failure>>),
    /// The core answers the commands that it has read, and ends.
    Stop,
}

/// A connection to the primary, on which this node has logged in.
pub struct Dialed {
    /// The socket.
    pub socket: Socket,
    /// Its local address.
    pub source: std::net::SocketAddr,
    /// The address of the primary.
    pub remote: std::net::SocketAddr,
    /// The TLS session, if there is one. It has taken all bytes that were received.
    pub tls: Option<tls::Session>,
}

/// A message to the admin executor.
pub enum ToAdmin {
    /// A core needs a link for a client of the plain port. The answer is [`Inbound::Dialed`].
    Dial {
        /// The core.
        core: u8,
        /// The ticket of the answer.
        ticket: u64,
        /// The host of the primary, its port, and the local address that the link should have.
        to: (String, u16, Option<std::net::SocketAddr>),
    },
    /// A core sends this message.
    Core {
        /// The core.
        core: u8,
        /// Its message.
        message: node::ToAdmin,
    },
    /// The cluster's executor uses the configuration with this number.
    BusConfigApplied(u64),
    /// The node's place in its cluster has changed.
    Membership(Membership),
    /// The node now follows the primary with this host and port, or none. The directive `replicaof` has to show it.
    Follows(Option<(String, u16)>),
    /// The cores are about to listen at these addresses. This comes before the first CONFIG SET, which may change their listeners.
    Listens(Addresses),
    /// The node has started. This service manager has to be told when it stops.
    Started(Supervisor),
    /// Another node has sent this message about users (`acl-cluster`).
    Users(cluster::NodeId, Vec<u8>),
    /// Another node has sent this message about directives and libraries (`config-cluster`).
    Settings(cluster::NodeId, Vec<u8>),
    /// The answer to [`ToHub::ChangeLibraries`]: the first error, if there was one.
    LibrariesChanged(Option<String>),
    /// Another node has sent this message about the definitions of indexes.
    Indexes(cluster::NodeId, Vec<u8>),
    /// The answer to [`ToHub::ChangeIndexes`]: the first error, if there was one.
    IndexesChanged(Option<String>),
    /// Another node asks for the user `default`, or answers.
    Lockdown(Box<acl::lockdown::Origin<cluster::NodeId>>, Vec<u8>),
    /// A node that has not heard its cluster has to repeat its question for the user `default`.
    AskAgain,
    /// The stored data is loaded.
    Restored,
    /// A second has passed.
    Second,
    /// The process got SIGTERM or SIGINT. The configuration says how to end it.
    Signal {
        /// Whether the signal was SIGINT.
        is_interrupt: bool,
    },
    /// The cluster has found a successor for this node, or there is none. The node has to go on with its stop.
    HandedOver {
        /// Whether this node still is a primary with slots.
        leads: bool,
        /// When it last was one, on the monotonic clock.
        led_us: Option<u64>,
    },
    /// The stop has brought all data to the disk that it has to.
    Stored,
    /// The stop has to look again whether clients are left to be redirected, or messages to be sent.
    Redirecting,
    /// Everything that had to come before the end is done. The process has to end when its clients are redirected.
    Stop,
    /// The last snapshot could not be written, so the node does not stop.
    StopFailed,
    /// The answer to [`ToHub::AbortStop`]: the hub prepares no stop, and writes run.
    StopAborted,
    /// The node cannot go on, for this reason. The process has to end with an error.
    Failed(String),
}

/// A message to the replication hub.
pub enum ToHub {
    /// A core sends this message.
    Core {
        /// The core.
        core: u8,
        /// Its message.
        message: node::ToReplication,
    },
    /// A core hands over the connection of a replica, or of the source of an import.
    Replica {
        /// The core.
        core: u8,
        /// The id that the connection had on the core.
        conn: ConnId,
        /// The socket of the connection.
        socket: Socket,
        /// The TLS session, if the replica came by TLS. Its handshake is done, it has taken all bytes that the core has
        /// received, and it may have output.
        tls: Option<tls::Session>,
        /// Cleartext that the core has received and not read.
        received: Vec<u8>,
    },
    /// The configuration has changed.
    Config(Arc<config::Config>),
    /// The cluster asks for this.
    Cluster(ForCluster),
    /// These commands give the node the cluster's libraries. They have to run if it is a primary.
    ChangeLibraries(resp::OwnedBatch),
    /// These do the same for the cluster's indexes.
    ChangeIndexes(resp::OwnedBatch),
    /// The cluster tells the exports of slots this.
    Exports(ForExports),
    /// The cluster tells the import with this number this.
    Import(u64, cluster::Takeover),
    /// An operator ends the import with this name, or all.
    CancelImports(Option<String>),
    /// A core has replies that wait for a round trip to the replicas (sync commit).
    RoundAsked,
    /// The keys of these slots of other nodes have to be written to a file. [`ToBus::KeysSaved`] is the answer.
    SaveKeys(Box<slot::SlotSet>),
    /// The cluster has made this node a replica, so its imports write nothing more.
    DemoteImports,
    /// The connection of the replica with this number has ended, for this reason.
    ReplicaEnded(u64, String),
    /// The node is about to stop. The hub has to send [`ToAdmin::Stop`] when all replicas have everything and the data is
    /// saved, or [`ToAdmin::StopFailed`].
    Stopping(config::Shutdown),
    /// The node does not stop after all. The hub has to send [`ToAdmin::StopAborted`].
    AbortStop,
}

/// A message to the cluster's executor.
pub enum ToBus {
    /// A core sends this message.
    Core {
        /// The core.
        core: u8,
        /// Its message.
        message: node::ToCluster,
    },
    /// The configuration has changed. The answer is [`ToAdmin::BusConfigApplied`] with this number.
    Config(u64, Arc<config::Config>),
    /// The answer to [`ToAdmin::Membership`].
    MembershipApplied,
    /// This message about users has to be sent to other nodes (`acl-cluster`).
    Users(ledger::Message<cluster::NodeId>),
    /// This message about directives and libraries has to be sent (`config-cluster`).
    Settings(ledger::Message<cluster::NodeId>),
    /// This message about the definitions of indexes has to be sent.
    Indexes(ledger::Message<cluster::NodeId>),
    /// This question for the user `default`, or this answer, has to be sent.
    Lockdown(ledger::Message<cluster::NodeId>),
    /// Something has happened on a link of the bus.
    Link(LinkEvent),
    /// The replica at this address did not accept CLUSTER FAILOVER.
    FailoverRefused(String, u16),
    /// The save of nodes.conf with this number has ended.
    Saved(u64, io::Result<()>),
    /// The process is about to end. The cluster has to find a successor, and then to send
    /// [`ToAdmin::HandedOver`].
    HandOver {
        /// How long a replica may take. With 0, none is asked.
        timeout_s: u32,
        /// Whether the node goes on, and tries again, while it has the last current copy of its shard.
        keeps_copy: bool,
    },
    /// The process is about to end, and needs no successor.
    Stopping,
    /// The process ends next. The bus answers when it has sent what it can.
    Drain(Sender<()>),
    /// The process does not end after all, and needs no successor.
    Stay,
    /// The primary has opened or closed a slot.
    SlotOfPrimary(slot::Slot, cluster::SlotState),
    /// The current state of replication.
    Replication(cluster::Replication),
    /// The current state of sync commit.
    Sync(cluster::SyncReport),
    /// Stored data has been loaded, and all cores know it.
    Loaded,
    /// Whether the keys of these slots are in a file.
    KeysSaved(Box<slot::SlotSet>, bool),
    /// Another node has given this reply to CLUSTER NODES.
    NodesTold(String),
    /// A host name has these addresses, or none.
    Resolved(String, Vec<std::net::IpAddr>),
    /// This node no longer follows a primary.
    Led,
    /// The primary offers a data set without keys, so the hub has refused its full synchronisation.
    PrimaryIsEmpty,
    /// Writes are held, and the replication stream ends at this offset.
    StreamEnds(u64),
    /// The target of an export asks for these slots. The answers are [`ForExports::Handover`].
    GrantSlots(Arc<slot::SlotSet>),
    /// The export of these slots has ended in this way.
    ExportEnded(Arc<slot::SlotSet>, Box<migration::Job>),
    /// The import with this number asks for this.
    Import(u64, FromImport),
    /// A hundred milliseconds have passed.
    Tick,
}

/// What the cluster asks of the replication hub.
pub enum ForCluster {
    /// The cores hold all writes; their last log number is this one. The hub has to wait until the stream has
    /// everything up to this number, to send its offset ([`ToBus::StreamEnds`]), and to append nothing more.
    FinalOffset(u64),
    /// The hub has to send [`ToBus::Replication`] as soon as the primary's stream is applied up to this offset.
    AwaitOffset(u64),
    /// The stream must not stay empty: at offset 0, the bus cannot tell a replica with data from one without.
    BeginStream,
    /// The cores may write again, and the stream may grow.
    Resume,
    /// Whether the hub has to refuse replicas that ask for synchronisation.
    RefuseReplicas(bool),
    /// The hub has to obey these orders of sync commit, and to send [`ToBus::Sync`].
    Sync(cluster::SyncOrders),
    /// The node has to follow this primary.
    Follow {
        /// The primary's address.
        ip: String,
        /// The primary's client port.
        port: u16,
        /// The primary's node id.
        id: String,
        /// Whether the primary's first full synchronisation may leave this node without keys.
        accepts_empty: bool,
    },
    /// The node has to follow no primary. The hub sends [`ToBus::Led`] when that is done.
    Lead {
        /// Whether the node keeps its keys. Otherwise all are deleted.
        keeps_data: bool,
    },
}

/// What the cluster tells the exports of slots.
pub enum ForExports {
    /// An operator asks for this.
    Order(commands::exec::ExportOrder),
    /// The cores have been sent this routing map.
    Routing(Arc<cluster::RoutingMap>),
    /// The hand-over of these slots has come to this step.
    Handover(Box<slot::SlotSet>, cluster::Handover),
}

/// What an import of slots asks of the cluster. The answers are [`ToHub::Import`].
pub enum FromImport {
    /// An import begins.
    Begin {
        /// The name of its job.
        name: String,
        /// The slots that are to come.
        slots: Arc<slot::SlotSet>,
        /// The id of their owner.
        source: String,
    },
    /// With sync commit: the source is asked for the slots. The stream has all their keys at this offset.
    Asked(u64),
    /// After `Asked`: the link is lost.
    Unanswered,
    /// After `Asked`: the import is to end, unless it is taking its slots.
    Withdraw,
    /// The source has granted the slots.
    Take {
        /// The epoch that it has told.
        epoch: u64,
        /// How many replicas have all keys.
        replicas: usize,
        /// When it was asked for the slots, on the monotonic clock.
        asked_ms: u64,
    },
    /// The import is over. If it has failed, its keys are deleted.
    End,
}

/// Something that has happened on a link of the bus.
pub enum LinkEvent {
    /// Another node has connected to this one. The driver keeps the stream under this number.
    Accepted(u64),
    /// This node has connected to another one. The driver keeps the stream under this number.
    Connected(LinkId, u64),
    /// The connection for this link could not be made.
    ConnectFailed(LinkId),
    /// The host of a node has refused a link, because nobody listens at its port.
    ConnectRefused(LinkId),
    /// These bytes have come by a link.
    Bytes(LinkId, Vec<u8>),
    /// This number of bytes has been written to a link.
    Written(LinkId, usize),
    /// A link is closed or broken.
    Closed(LinkId, LinkEnd),
}

/// Whether a node is a part of a cluster yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Membership {
    /// Whether it knows another node. One that it is still meeting does not count.
    pub knows_others: bool,
    /// Whether it is a primary with slots.
    pub has_slots: bool,
    /// Whether it has data of its own, and may change it.
    pub may_change_data: bool,
}

impl Membership {
    /// Returns whether the node knows no other node and has no slots.
    pub fn is_alone(self) -> bool {
        !self.knows_others && !self.has_slots
    }
}
