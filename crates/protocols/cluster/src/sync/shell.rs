//! What the machine and the shell tell each other in sync commit. Both tell a whole state, and not events.
//!
//! ```text
//!     machine --Output::Sync(SyncOrders)--> shell: holds replies, feeds or follows
//!             <--set_sync_report(SyncReport)--'
//! ```
//!
//! The shell obeys every version of the orders, in their order. It sends a report after each, and whenever the report changes.
//! A node whose shard has never had a record gets no orders, and sends no report.

use crate::NodeId;

/// The time in which one node leads a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    /// The name of the shard's record.
    pub record: u64,
    /// The number of the ballot with which the leader began. No two leaders of a record have the same.
    pub number: u64,
}

/// One node's data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The node that has the copy.
    pub node: NodeId,
    /// The name of the copy. A copy that may have lost something has another one.
    pub copy: u64,
}

/// What the shell has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyncOrders {
    /// Each version has a greater number than the one before.
    pub version: u64,
    /// The name of this node, which it tells its leader.
    pub node: NodeId,
    /// The name of the shard's record. The name of a copy is valid for one record: with another one, or none, it ends.
    pub record: Option<u64>,
    /// The part of this node.
    pub role: SyncRole,
    /// Whether this node follows, and its copy is in the in-sync set as far as it knows.
    pub is_member: bool,
}

/// The part of a node in its shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SyncRole {
    /// The mode is off: replicate as Redis does, but take no data from a primary that names a term.
    #[default]
    Off,
    /// Commit nothing, feed no replica, and take no data.
    Waiting,
    /// Take data only from a primary that names exactly this term, which is in nodes.conf.
    Follower(Term),
    /// Like `Waiting`. End the link, let a load end, wait until every lease that this process has given is over, and then
    /// report [`SyncReport::is_fenced`].
    Successor {
        /// The offset at which the leader has given up its lease. A node whose stream ends exactly there does not wait.
        paused_at: Option<u64>,
    },
    /// Serve. A new term begins a new replication id, and forgets all acknowledgements.
    Leader {
        /// The term, which is in nodes.conf.
        term: Term,
        /// The copies that must hold a write before it is committed, beside this node's own.
        awaited: Vec<Member>,
    },
}

/// What the shell knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncReport {
    /// The version of the last orders that the shell has obeyed.
    pub version: u64,
    /// The name of this node's copy; `None` until the stored data is loaded.
    pub copy: Option<u64>,
    /// The term that the primary names, while the link waits because the orders have another one.
    pub offered: Option<Term>,
    /// Whether [`SyncRole::Successor`] is done.
    pub is_fenced: bool,
    /// On a leader, every copy that is awaited or has a link.
    pub replicas: Vec<(Member, Progress)>,
    /// On a leader, whether no client has needed the other copies lately.
    pub is_idle: bool,
    /// Whether the disk is full or fails, so that writes get `-MISCONF`.
    pub refuses_writes: bool,
}

/// How far a replica is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// The copy is not awaited, and would make replies wait for long.
    Behind,
    /// The copy is not awaited, and answers within half a node timeout. Waiting for it is better than refusing clients.
    Slow,
    /// The copy has nearly caught up and may be awaited. Or it is awaited, and neither of the next two holds.
    Near,
    /// The copy is awaited, and has acknowledged all that the stream had when the shell began to await it.
    InSync,
    /// The copy is awaited. For half a node timeout it has had no link, or has left bytes unacknowledged.
    Lagging,
}

/// The state of sync commit in a node's shard, for the cores and for operators.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncStatus {
    /// Whether the mode is on.
    pub is_on: bool,
    /// Whether this node leads.
    pub leads: bool,
    /// Whether this node leads, and fewer members than `min-sync-replicas` follow it.
    pub lacks_replicas: bool,
    /// The number of the last term in which this node has led or followed, or 0.
    pub term: u64,
    /// The in-sync set, with the leader's copy, as far as this node knows.
    pub members: Vec<Member>,
    /// The name of this node's copy.
    pub copy: Option<u64>,
    /// Whether this node's copy is in that set.
    pub is_member: bool,
    /// The nodes that store the record. A new list is shown only when no majority of the old one is needed.
    pub voters: Vec<NodeId>,
    /// What the shard, or the start of the mode, waits for: a sentence on one line.
    pub waits_for: Option<String>,
}
