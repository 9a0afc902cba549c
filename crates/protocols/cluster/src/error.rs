//! The errors of the CLUSTER subcommands, with the texts of Redis (section 13). The reply writer adds the code `ERR`.

use crate::NodeId;

/// Why an operator's request was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// A slot argument is not a slot.
    #[error("Invalid or out of range slot")]
    InvalidSlot,
    /// ADDSLOTS names a slot that has an owner.
    #[error("Slot {0} is already busy")]
    SlotBusy(u16),
    /// DELSLOTS names a slot that has no owner.
    #[error("Slot {0} is already unassigned")]
    SlotUnassigned(u16),
    /// A request names a slot twice.
    #[error("Slot {0} specified multiple times")]
    SlotRepeated(u16),
    /// The first slot of a range is greater than the last.
    #[error("start slot number {first} is greater than end slot number {last}")]
    RangeReversed {
        /// The first slot of the range.
        first: u16,
        /// The last slot of the range.
        last: u16,
    },
    /// No node has this id. The text is the argument as it was given.
    #[error("Unknown node {0}")]
    UnknownNode(String),
    /// SETSLOT MIGRATING or IMPORTING names a node that we do not know.
    #[error("I don't know about node {0}")]
    UnknownOtherEnd(String),
    /// SETSLOT names a replica.
    #[error("Target node is not a master")]
    TargetNotAPrimary,
    /// SETSLOT was sent to a replica.
    #[error("Please use SETSLOT only with masters.")]
    SetslotOnReplica,
    /// SETSLOT, MIGRATE, DELSLOTS or FLUSHSLOTS would move a slot or its keys without the shard's record.
    #[error(
        "With sync commit, slots move only by CLUSTER MIGRATESLOTS, 'ringslot rebalance' or 'ringslot drain'"
    )]
    MovesOnlyAtomically,
    /// SETSLOT MIGRATING names a slot that is not ours.
    #[error("I'm not the owner of hash slot {0}")]
    NotTheOwner(u16),
    /// SETSLOT IMPORTING names a slot that is ours.
    #[error("I'm already the owner of hash slot {0}")]
    OwnerAlready(u16),
    /// SETSLOT NODE gives away a slot that still has keys here.
    #[error("Can't assign hashslot {0} to a different node while I still hold keys for this hash slot.")]
    SlotHasKeys(u16),
    /// SETSLOT STABLE would give up keys in a slot of another node, and this node has several databases.
    #[error(
        "Hash slot {0} still has keys here, perhaps in another database. \
         'valkey-cli --cluster fix' moves them to the owner, and CLUSTER FLUSHSLOT deletes them."
    )]
    OpenSlotHasKeys(u16),
    /// A witness would get slots, a primary or a replica.
    #[error("Node {0} is a witness, and holds no data")]
    Witness(NodeId),
    /// Slots would leave a node that has a plain port.
    #[error("plain-port needs a cluster of one shard. Start all nodes without it before slots move")]
    HasPlainPort,
    /// FORGET names this node.
    #[error("I tried hard but I can't forget myself...")]
    ForgetMyself,
    /// FORGET names the primary that we replicate.
    #[error("Can't forget my master!")]
    ForgetPrimary,
    /// REPLICATE names this node.
    #[error("Can't replicate myself")]
    ReplicateMyself,
    /// REPLICATE names a replica.
    #[error("I can only replicate a master, not a replica.")]
    ReplicateReplica,
    /// REPLICATE was sent to a primary with slots or keys.
    #[error("To set a master the node must be empty and without assigned slots.")]
    ReplicateNeedsEmptyNode,
    /// FAILOVER was sent to a primary.
    #[error("You should send CLUSTER FAILOVER to a replica")]
    FailoverOnPrimary,
    /// FAILOVER was sent to a replica that does not know its primary.
    #[error("I'm a replica but my master is unknown to me")]
    FailoverWithoutPrimary,
    /// FAILOVER without an option was sent while the primary cannot be reached.
    #[error("Master is down or failed, please use CLUSTER FAILOVER FORCE")]
    FailoverNeedsForce,
    /// FAILOVER was sent to a replica that is about to stop.
    #[error("This replica is shutting down")]
    FailoverWhileStopping,
    /// FAILOVER was sent to a replica that does not have its primary's data yet. Redis would let it lead without the
    /// data.
    #[error(
        "This replica has no complete copy of its master's data. Please wait until master_link_status is up"
    )]
    FailoverWithoutData,
    /// FAILOVER was sent to a replica whose copy may lack acknowledged writes.
    #[error(
        "This replica is not in the in-sync set of sync commit. If every copy of the set is lost, use CLUSTER SYNC ACCEPT-LOSS"
    )]
    FailoverOfOutsider,
    /// SYNC ACCEPT-LOSS was sent to a node whose shard is not in the mode.
    #[error("Sync commit is off in this shard")]
    SyncIsOff,
    /// SYNC ACCEPT-LOSS was sent while a member is up.
    #[error("Node {0} is up and in the in-sync set, so there is no loss to accept")]
    NoLossToAccept(NodeId),
    /// A forced step could give up the data that a node is loading.
    #[error(
        "Node {0} is loading its data, and may have writes that this command would give up. \
         Wait until it has loaded them. If that never ends, stop that node first"
    )]
    NodeLoads(NodeId),
    /// The same, and the node does not say so. It may be of an older version.
    #[error(
        "Node {0} closes its links without an answer, as a node does that is loading its data. \
         Wait until it answers, or stop that node first. Otherwise this refusal ends after forty node timeouts"
    )]
    NodeSeemsToLoad(NodeId),
    /// SYNC OFF was sent to a node that would turn the mode on again.
    #[error(
        "This node would turn sync commit on again. Set sync-commit to no on all nodes of the shard first"
    )]
    SyncIsWanted,
    /// SYNC OFF was sent to a node that does not lead.
    #[error(
        "CLUSTER SYNC OFF needs the primary that serves the shard. If most voters are lost for good, add FORCE"
    )]
    SyncOffWithoutLeading,
    /// SYNC OFF was sent while the record has a hand-over, or is about to.
    #[error("Sync commit cannot end while slots move to or from this shard")]
    SyncOffWhileSlotsMove,
    /// Another request still waits for the record.
    #[error("Another request is waiting for a change of the in-sync set")]
    SyncRequestOpen,
    /// The change that a request needs has not succeeded.
    #[error(
        "The voters of sync commit have not confirmed the change, or another node has made one. It may still take effect"
    )]
    RecordNotChanged,
    /// REPLICATE was sent to a member, and its leader has not dropped it.
    #[error(
        "This replica is in the in-sync set of sync commit, and its master has not let it go. \
         The master may be down, or min-sync-replicas may keep the replica"
    )]
    MemberNotDropped,
    /// REPLICAS names a replica.
    #[error("The specified node is not a master")]
    NotAPrimary,
    /// MEET names something that is not an address.
    #[error("Invalid node address specified: {ip}:{port}")]
    InvalidAddress {
        /// The address as it was given.
        ip: String,
        /// The port as it was given.
        port: String,
    },
    /// FLUSHSLOTS was sent to a node with keys.
    #[error("DB must be empty to perform CLUSTER FLUSHSLOTS.")]
    FlushNeedsEmptyDb,
    /// RESET was sent to a primary with keys.
    #[error("CLUSTER RESET can't be called with master nodes containing keys")]
    ResetNeedsEmptyDb,
    /// SET-CONFIG-EPOCH has a negative number.
    #[error("Invalid config epoch specified: {0}")]
    InvalidEpoch(i64),
    /// SET-CONFIG-EPOCH was sent to a node that knows other nodes.
    #[error("The user can assign a config epoch only when the node does not know any other node.")]
    EpochWithOthersKnown,
    /// SET-CONFIG-EPOCH was sent to a node that has an epoch already.
    #[error("Node config epoch is already non-zero")]
    EpochAlreadySet,
    /// The node table is full. Redis has no such limit, and so no text for it.
    #[error("Too many cluster nodes are known")]
    TooManyNodes,
    /// Too many calls of MEET wait for the addresses of their names.
    #[error("Too many host names are being resolved")]
    TooManyNames,
}

impl ClusterError {
    pub(crate) fn unknown_node(argument: &[u8]) -> ClusterError {
        ClusterError::UnknownNode(String::from_utf8_lossy(argument).into_owned())
    }

    /// Returns the error for a valid node id that we do not know.
    pub fn no_such_node(id: &NodeId) -> ClusterError {
        ClusterError::UnknownNode(id.to_string())
    }
}
