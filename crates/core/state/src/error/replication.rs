//! The errors of the replication commands, with Redis's texts.

use super::{CommandError, first_bytes, fixed};
use std::borrow::Cow;

impl CommandError {
    /// PSYNC FAILOVER is sent to a primary.
    pub fn failover_to_primary() -> CommandError {
        fixed("ERR PSYNC FAILOVER can't be sent to a master.")
    }

    /// PSYNC FAILOVER is sent to a replica with another replication id.
    pub fn failover_with_wrong_id() -> CommandError {
        fixed("ERR PSYNC FAILOVER replid must match my replid.")
    }

    /// PSYNC is sent while this node hands over to a replica.
    pub fn no_sync_in_failover() -> CommandError {
        fixed("NOMASTERLINK Can't SYNC while failing over")
    }

    /// PSYNC is sent to a replica that has no link to its primary.
    pub fn no_sync_without_primary() -> CommandError {
        fixed("NOMASTERLINK Can't SYNC while not connected with my master")
    }

    /// With sync commit, PSYNC is sent to a node that does not lead its shard.
    pub fn no_sync_without_term() -> CommandError {
        fixed("NOMASTERLINK Can't SYNC while not leading my shard")
    }

    /// PSYNC comes from a replica that is stopped, because it lacks this. After any other code, it would try SYNC.
    pub fn no_sync_while_lacking(what: impl std::fmt::Display) -> CommandError {
        CommandError::Text(Cow::Owned(format!("NOMASTERLINK Can't SYNC with a replica that lacks {what}")))
    }

    /// PSYNC asks for a part of the data, but the replica cannot read a snapshot of unknown length.
    pub fn filter_without_eof() -> CommandError {
        fixed("ERR Filtered replica requires EOF capability")
    }

    /// The value of REPLCONF rdb-filter-only has a quote that is not closed.
    pub fn no_snapshot_parts() -> CommandError {
        fixed("ERR Missing rdb-filter-only values")
    }

    /// REPLICAOF is not possible in a cluster.
    pub fn replicaof_in_cluster() -> CommandError {
        fixed("ERR REPLICAOF not allowed in cluster mode.")
    }

    /// REPLICAOF is sent while this node hands over to a replica.
    pub fn replicaof_in_failover() -> CommandError {
        fixed("ERR REPLICAOF not allowed while failing over.")
    }

    /// REPLICAOF NO ONE is sent to a replica that is about to stop.
    pub fn promotion_while_stopping() -> CommandError {
        fixed("ERR This replica is shutting down")
    }

    /// The port of REPLICAOF is not a port number.
    pub fn bad_primary_port() -> CommandError {
        fixed("ERR Invalid master port")
    }

    /// WAIT is sent to a replica.
    pub fn wait_on_replica() -> CommandError {
        fixed(
            "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if \
             a replica is configured to be writable (which is not the default) writes to replicas are \
             just local and are not propagated.",
        )
    }

    /// WAITAOF is sent to a replica.
    pub fn waitaof_on_replica() -> CommandError {
        fixed(
            "ERR WAITAOF cannot be used with replica instances. Please also note that writes to \
             replicas are just local and are not propagated.",
        )
    }

    /// WAITAOF asks for this node's own disk, but there is no append-only file.
    pub fn waitaof_without_aof() -> CommandError {
        fixed("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.")
    }

    /// FAILOVER is not possible in a cluster.
    pub fn failover_in_cluster() -> CommandError {
        fixed("ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.")
    }

    /// FAILOVER ABORT is sent while no failover is in progress.
    pub fn no_failover() -> CommandError {
        fixed("ERR No failover in progress.")
    }

    /// The TIMEOUT of FAILOVER is not positive.
    pub fn bad_failover_timeout() -> CommandError {
        fixed("ERR FAILOVER timeout must be greater than 0")
    }

    /// FAILOVER is sent while another failover is in progress.
    pub fn failover_under_way() -> CommandError {
        fixed("ERR FAILOVER already in progress.")
    }

    /// FAILOVER is sent to a replica.
    pub fn failover_on_replica() -> CommandError {
        fixed("ERR FAILOVER is not valid when server is a replica.")
    }

    /// FAILOVER is sent to a node without replicas.
    pub fn failover_without_replicas() -> CommandError {
        fixed("ERR FAILOVER requires connected replicas.")
    }

    /// FAILOVER has FORCE without TO and TIMEOUT.
    pub fn failover_force_alone() -> CommandError {
        fixed("ERR FAILOVER with force option requires both a timeout and target HOST and IP.")
    }

    /// The target of FAILOVER is not a replica of this node.
    pub fn failover_to_no_replica() -> CommandError {
        fixed("ERR FAILOVER target HOST and PORT is not a replica.")
    }

    /// The target of FAILOVER is still being synchronised.
    pub fn failover_to_offline() -> CommandError {
        fixed("ERR FAILOVER target replica is not online.")
    }

    /// The address in REPLCONF ip-address is too long.
    pub fn replica_address_too_long(bytes: usize) -> CommandError {
        let text = format!("ERR REPLCONF ip-address provided by replica instance is too long: {bytes} bytes");
        CommandError::Text(Cow::Owned(text))
    }

    /// REPLCONF rdb-filter-only names an unknown part.
    pub fn unknown_snapshot_part(part: &[u8]) -> CommandError {
        let part = first_bytes(part, usize::MAX);
        CommandError::Bytes([b"ERR Unsupported rdb-filter-only option: ", part].concat())
    }

    /// A replica takes this node for another.
    pub fn another_node() -> CommandError {
        CommandError::Bytes(b"WRONGNODE This node has another id".to_vec())
    }

    /// REPLCONF has an unknown option.
    pub fn unknown_replconf_option(option: &[u8]) -> CommandError {
        CommandError::Bytes([b"ERR Unrecognized REPLCONF option: ", first_bytes(option, usize::MAX)].concat())
    }
}
