//! The problems that the console knows, in words.

use serde::Serialize;

/// How much a problem matters. The worst is the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// No slot is served. This comes before all other critical problems.
    #[serde(rename = "critical")]
    Outage,
    /// Clients get errors, or data is at risk.
    Critical,
    Warning,
    /// The state passes by itself, or may be intended.
    Note,
}

/// Something that is wrong, and what to do about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Problem {
    pub severity: Severity,
    pub title: &'static str,
    pub advice: &'static str,
    /// For how long the state is normal.
    #[serde(skip)]
    pub patience_ms: u64,
}

const fn problem(severity: Severity, patience_s: u64, title: &'static str, advice: &'static str) -> Problem {
    Problem { severity, title, advice, patience_ms: patience_s * 1000 }
}

use Severity::{Critical, Note, Outage, Warning};

pub const DOWN_WITHOUT_MAJORITY: Problem = problem(
    Outage,
    0,
    "The cluster is down: no majority of its voters answers",
    "Clients of this node get CLUSTERDOWN, and no replica is elected without a majority. Start these nodes again, or repair the \
     network. If this node is cut off, the others may be serving: open the console of one of them. Only if the nodes are lost for \
     good, send CLUSTER FAILOVER TAKEOVER to a replica of each lost primary. Sync commit must be turned off by force first.",
);
pub const DOWN_WHILE_LOADING: Problem = problem(
    Outage,
    0,
    "The cluster is down while a node is loading its data",
    "Wait: that node may have the only complete copy, so forced steps are refused meanwhile. Its INFO persistence has the progress.",
);
pub const DOWN_WITHOUT_COVERAGE: Problem = problem(
    Outage,
    0,
    "The cluster is down: some slots have no working primary",
    "Clients get CLUSTERDOWN for all keys until every slot is served; the next problems tell what to do. With \
     cluster-require-full-coverage no, the other shards would go on.",
);
pub const DOWN: Problem = problem(
    Outage,
    0,
    "The cluster is down: no primary serves its slots",
    "After a start or a partition, primaries refuse clients for some seconds. If this lasts, read their logs, and look at the voters \
     in CLUSTER INFO: lost voters count for the majority even after CLUSTER FORGET, until you send CLUSTER FAILOVER TAKEOVER.",
);
pub const UNSERVED: Problem = problem(
    Critical,
    2,
    "A primary does not serve its slots",
    "Clients get errors for its keys until it is back or a replica has taken over. Check its process and the network.",
);
pub const REFUSES: Problem = problem(
    Critical,
    6,
    "A node answers CLUSTERDOWN while others serve",
    "It may reach too few other nodes, or have another cluster-require-full-coverage. Read its CLUSTER NODES and its log.",
);
pub const NOT_FORMED: Problem = problem(
    Outage,
    0,
    "The cluster has no slots yet",
    "Create it with redis-cli --cluster create. If the nodes form it themselves, CLUSTER INFO tells what they wait for.",
);
pub const UNCOVERED: Problem = problem(
    Critical,
    2,
    "Slots have no owner",
    "Their keys cannot be used, and by default the whole cluster refuses commands. If a node that is down has these keys, start it. \
     Otherwise run redis-cli --cluster fix, which may serve the slots empty.",
);
pub const SHARD_LOST: Problem = problem(
    Critical,
    0,
    "A primary has failed, and no replica can take over",
    "Its slots are not served. Start the node again with its directory.",
);
pub const AWAITS_FAILOVER: Problem = problem(
    Critical,
    0,
    "A primary has failed",
    "A replica should take over within seconds. If none does, read its log, and start the primary again. Only if the primary's data is \
     lost for good, send CLUSTER FAILOVER FORCE to the replica with the highest offset, which gives up the writes that it lacks.",
);
pub const FAILED: Problem = problem(
    Warning,
    0,
    "A node has failed",
    "It has no slots. Start it again. If it is lost for good, remove it with CLUSTER FORGET on the other nodes.",
);
pub const BACK_AND_LOADING: Problem = problem(
    Warning,
    0,
    "A node has started again, and is loading its data",
    "It does not serve, vote or take over until that has ended. Its INFO persistence has the progress.",
);
pub const SUSPECTED: Problem = problem(
    Warning,
    0,
    "A node does not answer on the cluster bus",
    "Check its process and the network. No failover happens until most primaries agree that it has failed.",
);
pub const SILENT: Problem = problem(
    Warning,
    0,
    "A node gives no figures",
    "Check that the node runs, that its client port can be reached, and that it has your user with the right to INFO.",
);
pub const NO_REPLICA: Problem = problem(
    Warning,
    0,
    "A shard has no working replica",
    "If its primary fails, its slots are not served. Add a replica with redis-cli --cluster add-node --cluster-slave.",
);
pub const NOT_SPREAD: Problem = problem(
    Warning,
    0,
    "The loss of one host or zone would stop the cluster or a shard",
    "A better layout exists. If the cluster does not move to it by itself, move roles with CLUSTER FAILOVER, and replicas with \
     CLUSTER REPLICATE.",
);
pub const SHARDS_DIFFER: Problem = problem(
    Warning,
    3,
    "The nodes disagree on cluster-shards",
    "A new node may get the wrong role, or no slots. Set the same number on all nodes. A node with a plain port refuses more than 1, and \
     gives no slots away: see \"Give up the one address\" in the manual.",
);
pub const OLD_SHARD_NUMBERS: Problem = problem(
    Note,
    0,
    "Some nodes have an old cluster-shards",
    "The cluster has all shards that its nodes ask for. Set the same number on all nodes. Pods of the Helm chart get it when they restart.",
);
pub const NEW_NODE_WAITS: Problem = problem(
    Warning,
    10,
    "A new node gets no role, or not all its slots",
    "Look the reason up under \"a new node gets no role\" in the manual. If a migration has failed, the log of the node that has the slots \
     tells why, such as a plain port.",
);
pub const STOP_WAITS: Problem = problem(
    Warning,
    0,
    "A node was told to stop, and the cluster still needs it",
    "It goes on so that no data is lost. Do not kill it: start or repair the nodes that are down.",
);
pub const STALE_REPLICA: Problem = problem(
    Warning,
    0,
    "A replica has missed writes, and is not elected",
    "The voters refuse it, because its promotion would erase these writes. Bring back its primary, so that it can catch up. \
     If the primary is lost for good, send CLUSTER FAILOVER FORCE to the replica.",
);
pub const DIRECTIVES_DIFFER: Problem = problem(
    Warning,
    0,
    "Directives differ between nodes",
    "A failover or a move of slots changes what clients get. Look under Nodes in the console for the values, and set the same on all nodes.",
);
pub const LIMITS_DIFFER: Problem = problem(
    Note,
    0,
    "The nodes have different memory limits",
    "That is expected if maxmemory is a percentage and their machines differ. Look under Nodes in the console for the values.",
);
pub const OPEN_SLOT: Problem = problem(
    Warning,
    30,
    "A slot stays half moved",
    "That is normal for a slot with much data. If no resharding runs, finish the move with redis-cli --cluster fix.",
);
pub const STREAM_STOPPED: Problem = problem(
    Critical,
    0,
    "Replication has stopped at a command that the replica cannot apply",
    "The replica's data grows old. INFO replication names the command. Upgrade the replica, or stop using the command.",
);
pub const REPLICA_STOPPED: Problem = problem(
    Critical,
    0,
    "A primary has stopped a Redis or Valkey replica at a write that the replica does not know",
    "The replica's data grows old, so do not promote it. Replace it, or delete the keys that it cannot hold.",
);
pub const LINK_DOWN: Problem = problem(
    Warning,
    3,
    "A replica has no link to its primary",
    "The replica's log tells why. Check the primary, the network, and masterauth.",
);
pub const SYNCING: Problem = problem(
    Note,
    0,
    "A replica is in a full sync",
    "It cannot take over until that has ended. If full syncs repeat, raise repl-backlog-size.",
);
pub const STANDBY_LAGS: Problem = problem(
    Warning,
    0,
    "The standby is far behind its source",
    "A promotion would lose the writes of that time. The log of the mirror tells whether it copies, waits or has stopped.",
);
pub const STANDBY_UNKNOWN: Problem = problem(
    Warning,
    3,
    "The mirror has not told the standby its lag",
    "That is normal during the first copy. Otherwise check that the mirror runs, and read its log.",
);
pub const LAGGING: Problem = problem(
    Warning,
    10,
    "A replica is far behind its primary",
    "A failover would lose these writes. Check the replica's load and the network.",
);
pub const SYNC_STOPS_SHARD: Problem = problem(
    Critical,
    2,
    "Sync commit keeps a shard from serving",
    "Bring back the nodes that it waits for. If every in-sync copy is lost for good, CLUSTER SYNC ACCEPT-LOSS goes on with another one.",
);
pub const SYNC_WAITS: Problem = problem(
    Warning,
    5,
    "Sync commit waits",
    "Check the nodes that it waits for, and the cluster bus to them.",
);
pub const SLOW_MEMBER: Problem = problem(
    Warning,
    5,
    "A replica slows the writes of its shard",
    "With sync commit, each write waits for its answer. Check its disk, and then its load and the network to it.",
);
pub const SINGLE_COPY: Problem = problem(
    Warning,
    5,
    "A primary has the only in-sync copy of its shard",
    "No replica can take over. Start or add one, and read its log if it does not catch up.",
);
pub const LACKS_REPLICAS: Problem = problem(
    Critical,
    2,
    "A primary has too few replicas to take writes",
    "Writes get NOREPLICAS. Start or repair its replicas, or lower min-replicas-to-write.",
);
pub const PAUSED: Problem = problem(
    Critical,
    5,
    "CLIENT PAUSE holds up the writes of a primary",
    "Writes wait until the pause ends. If no maintenance needs it, send CLIENT UNPAUSE.",
);
pub const FULL: Problem = problem(
    Critical,
    0,
    "A primary has reached maxmemory",
    "Writes get OOM. Raise maxmemory, delete keys, choose a maxmemory-policy that evicts, or add a shard. A volatile policy evicts \
     only keys with a TTL.",
);
pub const OUT_OF_MEMORY: Problem = problem(
    Critical,
    0,
    "A primary has no memory for writes",
    "Writes get OOM. If the log says that the system has no memory left, give the process more. Otherwise raise maxmemory.",
);
pub const REFUSES_WRITES: Problem = problem(
    Critical,
    0,
    "A primary is refusing writes",
    "Clients get these errors. For OOM raise maxmemory, for NOREPLICAS start replicas, and for MISCONF check the disk.",
);
pub const WRITES_HELD: Problem = problem(
    Critical,
    5,
    "The writes of a primary are held up",
    "Read its log, and look the reason up under \"Why clients wait\" in the manual. FAILOVER ABORT ends a failover, and SHUTDOWN ABORT \
     a shutdown.",
);
pub const REPLIES_HELD: Problem = problem(
    Critical,
    5,
    "The writes of a primary wait for a replica that does not confirm them",
    "Repair the replica whose lag_ms grows in INFO replication of the primary. To go on without that replica, the primary needs a \
     majority of voters that answer and can write nodes.conf.",
);
pub const LACKS_SYNC_REPLICAS: Problem = problem(
    Critical,
    2,
    "A primary has fewer in-sync replicas than min-sync-replicas",
    "Clients get NOREPLICAS. Start or repair its replicas. With a lower min-sync-replicas it serves at once, and new writes have fewer copies.",
);
pub const BUSY_SCRIPT: Problem = problem(
    Critical,
    0,
    "A script or function does not end, and clients get BUSY",
    "The node's log names it. Send SCRIPT KILL, or FUNCTION KILL. UNKILLABLE means that it has written: if it will never end, the node \
     has to stop. First promote a replica, with CLUSTER FAILOVER FORCE in a cluster; without sync commit, that loses the writes that it \
     lacks. Then send SHUTDOWN NOSAVE, and start the node again. With neither a replica nor an AOF, that loses all writes since the last \
     snapshot.",
);
pub const AT_MAXCLIENTS: Problem = problem(
    Critical,
    0,
    "A node has reached maxclients, and refuses new clients",
    "Stop the application that leaks connections, or raise maxclients. If you cannot connect, ss -tn on its host shows who is connected.",
);
pub const HOLDS_ALL: Problem = problem(
    Critical,
    0,
    "A node lets all commands wait",
    "Look for CLIENT PAUSE ALL, which ends only when its time is over, or for a long command or script.",
);
pub const REFUSES_WHILE_LOADING: Problem = problem(
    Critical,
    0,
    "A node refuses clients while it loads its data",
    "Wait, and do not restart it. INFO persistence has the progress.",
);
pub const CROSS_SLOT_RULES: Problem = problem(
    Note,
    0,
    "Compaction rules link time series of different slots",
    "That works only with one shard. Before you add a shard or remove the plain port, give both keys of each rule the same hash tag. \
     See \"Growing\" in the manual.",
);
pub const BROKEN_RULES: Problem = problem(
    Warning,
    0,
    "Compaction rules link time series of different slots, which this node does not allow",
    "As a primary, it refuses each sample that closes a bucket of these series. Give both keys of each rule the same hash tag. See \
     \"Growing\" in the manual.",
);
pub const PRIMARY_LOADS: Problem = problem(
    Critical,
    2,
    "A primary is loading its data",
    "Clients get LOADING until that has ended. INFO persistence has the progress.",
);
pub const HANGS: Problem = problem(
    Critical,
    0,
    "A primary does not answer in time",
    "Its clients probably wait, too. Look for a frozen process, a long command or CLIENT PAUSE, and check the network.",
);
pub const LOADING: Problem = problem(
    Note,
    0,
    "A node is loading its data",
    "It serves clients when that has ended. INFO persistence has the progress.",
);
pub const AOF_FAILS: Problem = problem(
    Critical,
    0,
    "The AOF cannot be written",
    "The disk is full or failing, and writes are refused. Make room or replace it; the node's log has the error.",
);
pub const SNAPSHOT_FAILS: Problem = problem(
    Critical,
    0,
    "The last snapshot has failed",
    "The disk is full or failing, and writes may be refused. The node's log has the error. Repair it, then send BGSAVE.",
);
pub const DISK_STALLS: Problem = problem(
    Critical,
    0,
    "The disk does not answer",
    "Writes wait, or a power cut would lose them. Check the volume. INFO persistence tells for how long it has hung.",
);
pub const NODES_CONF_FAILS: Problem = problem(
    Critical,
    0,
    "nodes.conf cannot be written",
    "The node cannot vote or take over. Make room or replace the disk; the node's log has the error.",
);
pub const CANNOT_RELAY: Problem = problem(
    Critical,
    0,
    "The plain port refuses its clients",
    "The cluster must have one shard, whose primary lets masteruser run RELAY. The node's log has the primary's answer.",
);
pub const JOB_STALLS: Problem = problem(
    Critical,
    0,
    "A background job makes no progress",
    "Look for a slow disk, a slow replica or a script that does not end. INFO persistence tells for how long it has stalled.",
);
pub const REWRITE_FAILS: Problem = problem(
    Warning,
    0,
    "The last rewrite of the AOF has failed",
    "The AOF keeps growing. The node's log has the error. Repair it, then send BGREWRITEAOF.",
);
pub const NEAR_MAXMEMORY: Problem = problem(
    Warning,
    0,
    "Memory is near maxmemory",
    "At the limit, writes are refused. Raise maxmemory, choose a maxmemory-policy that evicts, or add a shard.",
);
pub const NEAR_MACHINE: Problem = problem(
    Critical,
    0,
    "A node has nearly all memory of its machine or container",
    "The kernel may kill the node. Set a lower maxmemory, or add a shard.",
);
pub const NEAR_MAXCLIENTS: Problem = problem(
    Warning,
    0,
    "Connections are near maxclients",
    "At the limit, new clients are refused. Look under Clients in the console for who has them, or raise maxclients.",
);
pub const HOT_CORE: Problem = problem(
    Warning,
    5,
    "One core is busy while the others have time",
    "Look under Keys in the console for a hot key, which more cores do not help. Without one, open more connections.",
);
pub const ALL_CORES: Problem = problem(
    Warning,
    5,
    "All cores of a node are busy",
    "Look under Keys in the console for slow commands. Otherwise give the node more cores, or add a shard.",
);
pub const ACTIVE_CORES: Problem = problem(
    Warning,
    5,
    "The active cores are busy, and waking more has not helped",
    "Look under Keys in the console for a hot key or slow commands. Otherwise free processors on the machine, or add a shard.",
);
pub const STARVED: Problem = problem(
    Warning,
    5,
    "A core waits for a processor",
    "Give the node fewer cores or a higher CPU quota, or run less other work on its machine.",
);
pub const SCRIPTS_STOP_CORES: Problem = problem(
    Warning,
    0,
    "Scripts stop all cores of a node",
    "Declare all keys of the script in KEYS, or give them one hash tag, as with a BullMQ prefix in braces: {bull}. Then send \
     SCRIPT FLUSH, because the node remembers such scripts. A script also stops all cores if it calls KEYS, DBSIZE or INFO, and a \
     function if its library keeps state in variables.",
);
pub const TRANSACTIONS_STOP_CORES: Problem = problem(
    Warning,
    0,
    "Transactions stop all cores of a node",
    "Send the named command outside of MULTI. If a script is named, give all keys of the transaction and of the script one hash \
     tag. Then send SCRIPT FLUSH, because the node remembers such scripts.",
);
pub const COMMANDS_STOP_CORES: Problem = problem(
    Warning,
    0,
    "Commands stop all cores of a node",
    "Send these commands less often. Use SCAN in place of KEYS, and INFO keyspace in place of DBSIZE. Give a time series and the \
     destinations of its rules one hash tag.",
);
pub const NODE_STOPS_CORES: Problem = problem(
    Note,
    0,
    "Replication, a load or an import stops all cores of a node",
    "If a replica falls behind by that, give the keys of each transaction and script on its primary one hash tag.",
);
