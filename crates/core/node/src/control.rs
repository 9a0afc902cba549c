//! What a core and the control plane tell each other. Each part of the control plane has a type of its own for what it
//! hears.
//!
//! ```text
//!     core --ToAdmin--------> configuration, files, memory       \
//!          --ToCluster------> the cluster and its bus             } --FromControl--> core
//!          --ToReplication--> links to replicas and to a primary /
//! ```

use crate::ids::ConnId;
use crate::message::errand::{Errand, Ran};
use crate::message::load::{LoadPart, Loaded};
use crate::message::migrate::{Shipment, Shipped};
use crate::message::tour::Cut;
use commands::{Run, Table};
use config::Config;
use engine::SnapshotPart;
use resp::{OwnedBatch, Reply};
use slot::Slot;
use state::clients::Session;
use state::error::CommandError;
use state::facts::ProcessFacts;
use state::pushes::subscribers::{Published, Push};
use state::replication::ReplicationFacts;
use std::sync::Arc;

/// A command that the control plane answers.
#[derive(Debug)]
pub struct ControlRequest {
    /// The core that asks.
    pub core: u8,
    /// For whom.
    pub conn: ConnId,
    /// The client.
    pub session: Session,
    /// Exactly one command.
    pub command: OwnedBatch,
    /// The routing map of that core, in a cluster.
    pub routing: Option<Arc<cluster::RoutingMap>>,
    /// No write of the client has a higher log number.
    pub highest: u64,
}

/// A command that asks another node for its part of a query.
#[derive(Debug)]
pub struct PartRequest {
    /// The name of the query.
    pub query: u64,
    /// The id of its index.
    pub index: u64,
    /// The node.
    pub node: cluster::NodeId,
    /// The command.
    pub command: Vec<Vec<u8>>,
    /// For how long the reply is of use, in milliseconds.
    pub timeout_ms: u64,
    /// Tells that the reply is of no use any more.
    pub cancel: state::searches::Cancel,
}

/// The result of a [`PartRequest`].
#[derive(Debug)]
pub struct PartReply {
    /// The name of the query.
    pub query: u64,
    /// The node.
    pub node: cluster::NodeId,
    /// Its reply, or why there is none.
    pub reply: Result<resp::Response, String>,
}

/// From the control plane to a core.
pub enum FromControl {
    /// The answer to a [`ControlRequest`].
    Reply(ConnId, Reply),
    /// Another answer to one: WAIT or WAITAOF has not reached its end, for this reason.
    Unblocked(ConnId, CommandError),
    /// Another answer to one: the client is a replica, whose connection is to be given away.
    HandOver(ConnId),
    /// Another answer to one: the facts of replication that came before this are those to go on with.
    Informed(ConnId),
    /// The answer to a [`Shipment`].
    Shipped(ConnId, Shipped),
    /// A new configuration, with a number to acknowledge.
    Config(u64, Arc<Config>),
    /// A new routing map; its version is acknowledged.
    Routing(Arc<cluster::RoutingMap>),
    /// A chunk of memory that the keyspace has asked for.
    Chunk(keyspace::Chunk),
    /// Readings of the operating system.
    Process(ProcessFacts),
    /// The ledger of `config-cluster` has the changes of libraries up to this version.
    LibrariesShared(u64),
    /// The other nodes have the changes of indexes up to this version, or have had their time.
    DefinitionsShared(u64),
    /// The answer to a [`PartRequest`].
    Part(Box<PartReply>),
    /// How many connections to other servers are kept for MIGRATE.
    MigrateConnections(usize),
    /// Another node has these slots under a newer epoch: their keys go. A routing map without them came
    /// before.
    DropSlots(Arc<slot::SlotSet>),
    /// Answer with [`ToReplication::Dropped`] and this number when all keys of the slots before are gone, and that is logged.
    AwaitDrops(u64),
    /// Have these commands run.
    Run(Box<Errand>),
    /// Take a cut through all cores. To any one core, and one cut at a time.
    Cut(Cut),
    /// The receiver of a snapshot has taken so many bytes: there is room for more.
    SnapshotTaken {
        /// Which.
        id: u64,
        /// Bytes of [`SnapshotPart::bytes`].
        bytes: usize,
    },
    /// Nobody wants this snapshot any more.
    EndSnapshot(u64),
    /// Store these keys of a full synchronisation.
    Load(Box<LoadPart>),
    /// Whom the node follows and who follows it, with a number to acknowledge.
    Role(u64, Arc<ReplicationFacts>),
    /// Hold all writes back for this holder; with a number to acknowledge.
    HoldWrites(HeldBy, u64),
    /// This holder lets writes run again. They do so unless the other one holds them, too.
    ReleaseWrites(HeldBy),
    /// Hold the writes to these slots back, and those to no others; with a number to acknowledge.
    HoldSlots(u64, Arc<slot::SlotSet>),
    /// Let MIGRATE take no more keys of these slots, but those of all others. Answer with [`ToReplication::MigrateStopped`] and
    /// this number when it has none left.
    StopMigrate(u64, Arc<slot::SlotSet>),
    /// No other slots than these are exported any more ([`Cut::exported`]).
    KeepExports(Arc<slot::SlotSet>),
    /// Tell under this number how many keys the core holds, in one slot or in all. While all cores hold writes back,
    /// the sum is what there is.
    CountKeys(u64, Option<Slot>),
    /// A question of the hub with this number, which [`ToReplication::Keys`] answers.
    TellKeys(u64),
    /// Messages have come from another node. Answer when all cores have read what clients have sent to them.
    AwaitSubscribers,
    /// Give these to clients of this core. They come from another node.
    Push(Vec<Arc<Push>>),
    /// Tell clients that have asked for it about slots on their way.
    SlotsMove(Arc<cluster::SlotNotice>),
}

/// From a core to the control plane.
#[derive(Debug)]
pub enum ToControl {
    /// To the admin executor, which keeps the configuration.
    Admin(ToAdmin),
    /// To the cluster.
    Cluster(ToCluster),
    /// To replication.
    Replication(ToReplication),
}

/// From a core to the admin executor, which keeps the configuration, reads and writes files, and gives memory.
#[derive(Debug)]
pub enum ToAdmin {
    /// A client's command is to be answered.
    Request(Box<ControlRequest>),
    /// These keys are to be sent to another server.
    Ship(Box<Shipment>),
    /// This configuration is in force here.
    ConfigApplied(u64),
    /// The core needs a chunk of memory soon.
    ChunkNeeded,
    /// The samples for a dictionary of compression are complete.
    Train(Box<keyspace::Training>),
    /// A client has changed libraries, and its reply waits for [`FromControl::LibrariesShared`].
    LibrariesChanged,
    /// A client has changed indexes, and its reply waits for [`FromControl::DefinitionsShared`].
    DefinitionsChanged,
}

/// From a core to the cluster.
#[derive(Debug)]
pub enum ToCluster {
    /// A client's command is to be answered.
    Request(Box<ControlRequest>),
    /// This routing map is in force here (rule R3).
    RoutingApplied(u64),
    /// Another node is to be asked for its part of a query.
    AskForPart(Box<PartRequest>),
    /// Clients have published these.
    Publish(Vec<Published>),
    /// The answer to [`FromControl::AwaitSubscribers`].
    SubscribersKnown,
    /// Writes are held back here.
    WritesHeld(WritesHeld),
    /// The core has so many keys.
    KeysCounted {
        /// The number of the question.
        version: u64,
        /// How many.
        keys: u64,
        /// The slots in which they are.
        slots: Box<slot::SlotSet>,
    },
}

/// From a core to replication.
#[derive(Debug)]
pub enum ToReplication {
    /// A client's command is to be answered.
    Request(Box<ControlRequest>),
    /// This client waits no more for the answer to its [`ControlRequest`]: it is gone, or was unblocked.
    EndWait {
        /// Which.
        conn: ConnId,
        /// The client is told so by an error.
        with_error: bool,
    },
    /// The history gets a new name (DEBUG CHANGE-REPL-ID).
    ChangeReplicationId,
    /// The links to replicas or to the primary with these client ids are to be closed (CLIENT KILL).
    KillLinks(Vec<u64>),
    /// An errand has ended.
    Ran(Ran),
    /// All cores have taken this cut.
    CutTaken(u64),
    /// The answer to [`FromControl::TellKeys`].
    Keys {
        /// The number of the question.
        version: u64,
        /// How many keys the core has.
        count: u64,
    },
    /// The core begins to write its keys for a snapshot.
    SnapshotBegins {
        /// The id of the snapshot.
        id: u64,
        /// How many keys the core has.
        keys: u64,
        /// How many changes the core has counted since the process started.
        changes: u64,
    },
    /// A piece of a snapshot.
    Snapshot(SnapshotPart),
    /// All keys of a database were deleted here.
    Flushed {
        /// Whether those of all databases were.
        all: bool,
    },
    /// The answer to [`FromControl::AwaitDrops`].
    Dropped {
        /// The number of the question.
        version: u64,
        /// This core's last log number.
        highest: u64,
    },
    /// No MIGRATE has a key of the slots of the [`FromControl::StopMigrate`] with this number.
    MigrateStopped(u64),
    /// A part of a full synchronisation is stored, or cannot be.
    Loaded(Loaded),
    /// These facts of replication are in force here.
    RoleApplied {
        /// Their number.
        version: u64,
        /// This core's last log number: what clients write from here on has a higher one.
        highest: u64,
    },
    /// Writes are held back here.
    WritesHeld(WritesHeld),
    /// The writes to the slots of [`FromControl::HoldSlots`] are held back here.
    SlotsHeld(WritesHeld),
}

/// A part of the control plane that holds writes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HeldBy {
    /// The cluster, which gets [`ToCluster::WritesHeld`].
    Cluster,
    /// Replication, which gets [`ToReplication::WritesHeld`].
    Replication,
    /// The exports of slots, which hold only these and get [`ToReplication::SlotsHeld`].
    Export,
}

/// The answer to [`FromControl::HoldWrites`] or [`FromControl::HoldSlots`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WritesHeld {
    /// The number of the demand.
    pub version: u64,
    /// This core's last log number: while writes are held there is no higher one.
    pub highest: u64,
}

impl From<ToAdmin> for ToControl {
    fn from(message: ToAdmin) -> ToControl {
        ToControl::Admin(message)
    }
}

impl From<ToCluster> for ToControl {
    fn from(message: ToCluster) -> ToControl {
        ToControl::Cluster(message)
    }
}

impl From<ToReplication> for ToControl {
    fn from(message: ToReplication) -> ToControl {
        ToControl::Replication(message)
    }
}

impl From<Box<ControlRequest>> for ToControl {
    /// The row of its command tells which part of the control plane answers a request.
    fn from(request: Box<ControlRequest>) -> ToControl {
        match Table::standard().find(request.command.args(0)).map(|(_, row)| row.run) {
            Some(Run::Cluster(_) | Run::Transaction(_)) => ToCluster::Request(request).into(),
            // A command that has been to every core wants new facts from there ([`FromControl::Informed`]).
            Some(Run::Replication(_) | Run::EveryCore(_)) => ToReplication::Request(request).into(),
            _ => ToAdmin::Request(request).into(),
        }
    }
}

impl ToControl {
    /// The request in it, if it is one.
    pub(crate) fn request_mut(&mut self) -> Option<&mut ControlRequest> {
        match self {
            ToControl::Admin(ToAdmin::Request(request))
            | ToControl::Cluster(ToCluster::Request(request))
            | ToControl::Replication(ToReplication::Request(request)) => Some(request),
            _ => None,
        }
    }
}
