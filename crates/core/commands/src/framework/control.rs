//! The contexts of handlers that run on the control plane, and the tasks that they give to the shell.
//!
//! ```text
//!     ClusterExec        CLUSTER ..             where the cluster's state is, on the bus thread
//!     ControlExec        CONFIG SET, SHUTDOWN   where the configuration is changed
//!     ReplicationExec    REPLICAOF, WAIT        where the links to the primary and to replicas are
//! ```

use crate::framework::Now;
use slot::{Slot, SlotSet};
use state::clients::Session;
use state::error::CommandError;
use std::sync::Arc;

/// The context of a cluster command.
pub struct ClusterExec<'a> {
    /// The cluster.
    pub cluster: &'a mut cluster::Cluster,
    /// The client's session.
    pub session: &'a Session,
    /// The configuration in force.
    pub config: &'a Arc<config::Config>,
    /// Facts of the node.
    pub node: &'a state::facts::NodeFacts,
    /// The time.
    pub now: Now,
    /// The time for the cluster, which is ahead of `now` once the wall clock has been set back.
    pub cluster_ms: u64,
    /// The slots that have keys, if the command has asked and runs again: see [`ClusterExec::has_keys`].
    pub counted: Option<SlotSet>,
    /// The keys that the command wants to have counted.
    pub to_count: Option<ToCount>,
    /// The routing version that all cores must have applied before the reply leaves (rule R3).
    pub after_routing: Option<u64>,
    /// Whether the reply also waits until the node has become a primary, if it is about to.
    pub after_promotion: bool,
    /// Whether the reply waits until the changes are saved in nodes.conf.
    pub after_save: bool,
    /// A host name that the reply waits for, and the error that replaces the reply if the name has no address.
    pub after_lookup: Option<(String, state::error::CommandError)>,
    /// What the command asks of the exports of slots.
    pub exports: Vec<ExportOrder>,
    /// What the command asks of the imports of slots. The shell sends the reply when that is done.
    pub import: Option<ImportOrder>,
}

/// What an operator asks of the exports of slots.
#[derive(Debug)]
pub enum ExportOrder {
    /// Run this job.
    Begin {
        /// The job, which is in the node's list.
        job: Box<migration::Job>,
        /// The address of its target.
        ip: String,
        /// The target's client port: with `tls-replication`, that for TLS.
        port: u16,
        /// The libraries of functions that the target gets, if it is a new shard.
        libraries: Option<state::scripting::functions::Libraries>,
    },
    /// End the job with this name, or all.
    Cancel(Option<String>),
}

/// What an operator asks of the imports of slots.
#[derive(Debug)]
pub enum ImportOrder {
    /// Ask the owner of these slots to migrate them to this node, and reply with the name of the job.
    Fetch {
        /// The slots.
        ranges: migration::SlotRanges,
        /// The address of their owner.
        ip: String,
        /// The port at which nodes ask the owner as clients.
        port: u16,
    },
    /// End the job with this name, or all.
    Cancel(Option<String>),
}

/// Keys that a cluster command wants to have counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ToCount {
    /// The keys of one slot.
    Slot(Slot),
    /// All keys of the node.
    All,
}

impl ToCount {
    /// Returns the slot, or `None` for all keys.
    pub fn slot(self) -> Option<Slot> {
        match self {
            ToCount::Slot(slot) => Some(slot),
            ToCount::All => None,
        }
    }
}

impl ClusterExec<'_> {
    /// Returns whether there are keys, or `None` if it is not known yet, because only the data cores know it. The
    /// handler must then return at once without having changed anything, and runs again when the keys are
    /// counted. No client can write between the count and the moment when the command's changes take effect.
    pub fn has_keys(&mut self, keys: ToCount) -> Option<bool> {
        if self.counted.is_none() {
            self.to_count = Some(keys);
        }
        let counted = self.counted.as_ref()?;
        Some(keys.slot().map_or(!counted.is_empty(), |slot| counted.contains(slot)))
    }
}

/// A task of the shell for a control command. Tasks are done in order before the reply leaves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlAction {
    /// Send the changed configuration to every core and to the cluster, and wait until all have it.
    PublishConfig,
    /// The command has changed or deleted these users. This comes before [`ControlAction::PublishConfig`].
    ShareUsers(Vec<Arc<[u8]>>),
    /// The command has set these directives, perhaps to the values that they had. This comes before [`ControlAction::PublishConfig`].
    ShareDirectives(Vec<config::Id>),
    /// Replace the users by those of the ACL file, and publish them (ACL LOAD).
    LoadUsers,
    /// Write the ACL file (ACL SAVE).
    SaveUsers,
    /// Write the configuration file anew (CONFIG REWRITE).
    RewriteConfig,
    /// Stop the node (SHUTDOWN). No reply is sent.
    Stop(config::Shutdown),
    /// Go on with a node that is about to stop (SHUTDOWN ABORT).
    AbortStop,
}

/// The context of a control command.
pub struct ControlExec<'a> {
    /// The configuration, which the command may change.
    pub config: &'a mut config::Config,
    /// Facts of the node.
    pub node: &'a Arc<state::facts::NodeFacts>,
    /// The client's session.
    pub session: &'a Session,
    /// The time.
    pub now: Now,
    /// The tasks for the shell.
    pub actions: &'a mut Vec<ControlAction>,
}

/// A task of the shell for a replication command. The reply leaves when the task is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicationAction {
    /// Follow this primary.
    Follow {
        /// The primary's name or address.
        host: String,
        /// The primary's port.
        port: u16,
    },
    /// Become a primary.
    Lead,
    /// Take over the client's connection, because the client is a replica. No reply is sent.
    Attach {
        /// The replication id that the replica follows and the first byte that it wants; `None` if it uses the old
        /// protocol (SYNC).
        known: Option<(Vec<u8>, i64)>,
        /// Whether the replica was this node's primary and hands over to it. Then this node first becomes a primary.
        takes_over: bool,
    },
    /// Take over the client's connection, because it is the link of an atomic slot migration to this node.
    Import {
        /// The id of the source.
        source: String,
        /// The name of the job.
        name: String,
        /// Its slots.
        ranges: migration::SlotRanges,
    },
    /// Reply with the number of replicas that have what the client wrote, as soon as there are enough.
    Wait {
        /// How many replicas are enough.
        replicas: u64,
        /// Whether the replicas must have it on disk.
        on_disk: bool,
        /// Whether this node must have it on disk, too.
        here: bool,
        /// When to reply even if there are too few, in unix milliseconds.
        until_ms: Option<u64>,
    },
    /// Hand over to a replica that has received everything.
    Failover {
        /// The replica's address and port, if the client has chosen one.
        to: Option<(String, i64)>,
        /// Whether to hand over even if the replica has not received everything in time.
        force: bool,
        /// How long to wait for the replica.
        timeout_ms: Option<u64>,
    },
    /// Stop a failover that is in progress.
    AbortFailover,
    /// Write a snapshot to the disk.
    Save {
        /// Whether the reply leaves when the snapshot is complete.
        waits: bool,
    },
    /// Give up the snapshot that is being written, or that waits to be.
    CancelSave,
    /// Rewrite the journal.
    RewriteJournal,
}

/// The context of a replication command.
pub struct ReplicationExec<'a> {
    /// The node's current primary and replicas.
    pub facts: &'a state::replication::ReplicationFacts,
    /// The routing map of the client's core, in a cluster.
    pub routing: Option<&'a cluster::RoutingMap>,
    /// The client's session.
    pub session: &'a Session,
    /// The configuration in force.
    pub config: &'a config::Config,
    /// The time.
    pub now: Now,
    /// The changes that clients have sent to the ports of cores.
    pub repeats: &'a state::clients::repeats::Repeats,
    /// The task for the shell.
    pub action: Option<ReplicationAction>,
}

/// Reads an argument that names a slot.
pub(crate) fn parse_slot(arg: &[u8]) -> Result<Slot, CommandError> {
    let number = resp::parse_integer(arg).and_then(|number| u16::try_from(number).ok());
    number.and_then(Slot::new).ok_or_else(CommandError::bad_slot)
}
