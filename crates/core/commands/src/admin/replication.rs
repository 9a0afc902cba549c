//! Replication commands: which node follows which, and how far its data is.
//!
//! Most of these commands run on the control plane, where the links are ([`ReplicationExec`]). A handler reads the
//! arguments, refuses what is not possible, and returns the action to take. The shell takes the action (it gives
//! all cores a new role, for example, or waits for replicas) and sends the replies that depend on it.
//!
//! ```text
//!     a replica connects:  PING, AUTH   REPLCONF ...          PSYNC
//!                          any core     any core: `Session`   control plane --takes the connection--> stream
//! ```

use crate::framework::table::{Categories, Command, Flags, Run, Trait};
use crate::framework::words::is;
use crate::framework::{Exec, ReplicationAction, ReplicationExec, blocking};
use rdb::FIRST_VALKEY_VERSION;
use rdb::file::{FIELD_EXPIRY, PRODUCERS};
use replication::Without;
use replication::sync::CopyFacts;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use state::replication::{FailoverState, LinkState};
use std::sync::Arc;

type Result = std::result::Result<(), CommandError>;

const REPLICAOF: &[Flags] = &[Flags::NO_ASYNC_LOADING, Flags::ADMIN, Flags::NOSCRIPT, Flags::STALE];
const SYNC: &[Flags] = &[Flags::NO_ASYNC_LOADING, Flags::ADMIN, Flags::NO_MULTI, Flags::NOSCRIPT];
/// Hints for WAIT and WAITAOF: each shard counts its own replicas, and the smallest count is the result.
const SMALLEST: &[&str] = &["request_policy:all_shards", "response_policy:agg_min"];

/// REPLICAOF and the other replication commands.
pub const TABLE: &[Command] = &[
    Command::running("failover", Run::Replication(failover)).arity(-1).flags(&[
        Flags::ADMIN,
        Flags::NOSCRIPT,
        Flags::STALE,
    ]),
    Command::running("psync", Run::Replication(psync)).arity(-3).flags(SYNC),
    Command::running("replconf", Run::Here(replconf)).arity(-1).flags(&[
        Flags::ADMIN,
        Flags::NOSCRIPT,
        Flags::LOADING,
        Flags::STALE,
        Flags::ALLOW_BUSY,
    ]),
    Command::running("replicaof", Run::Replication(replicaof)).arity(3).flags(REPLICAOF),
    Command::running("role", Run::Replication(role))
        .arity(1)
        .flags(&[Flags::NOSCRIPT, Flags::LOADING, Flags::STALE, Flags::FAST])
        .acl(Categories::ADMIN.or(Categories::DANGEROUS)),
    Command::running("slaveof", Run::Replication(replicaof)).arity(3).flags(REPLICAOF),
    Command::running("sync", Run::Replication(sync)).arity(1).flags(SYNC),
    Command::running("wait", Run::Replication(wait))
        .with_trait(Trait::WaitsForReplicas)
        .arity(3)
        .flags(&[Flags::BLOCKING])
        .acl(Categories::CONNECTION)
        .tips(SMALLEST),
    Command::running("waitaof", Run::Replication(waitaof))
        .with_trait(Trait::WaitsForReplicas)
        .arity(4)
        .flags(&[Flags::BLOCKING])
        .acl(Categories::CONNECTION)
        .tips(SMALLEST),
];

/// The longest address that a replica may announce, in bytes.
const ADDRESS: usize = 255;

fn integer(arg: &[u8]) -> std::result::Result<i64, CommandError> {
    parse_integer(arg).ok_or(CommandError::NotInteger)
}

/// REPLCONF option value [option value ...]. A replica sends it to tell about itself.
///
/// ACK and GETACK belong in a replication stream. From any other client they get no reply.
fn replconf(cx: &mut Exec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    if args.len().is_multiple_of(2) {
        return Err(CommandError::Syntax);
    }
    let facts = Arc::make_mut(cx.session.replica.get_or_insert_default());
    for at in (1..args.len()).step_by(2) {
        let (option, value) = (args.get(at), args.get(at + 1));
        match option.to_ascii_lowercase().as_slice() {
            b"listening-port" => facts.port = integer(value)?,
            b"ip-address" if value.len() > ADDRESS => {
                return Err(CommandError::replica_address_too_long(value.len()));
            }
            b"ip-address" => {
                // The address is a column of INFO.
                let is_separator = |letter: char| letter.is_control() || ",=".contains(letter);
                facts.address = Some(String::from_utf8_lossy(value).replace(is_separator, "_"));
            }
            // Unknown capabilities are ignored, because nothing here depends on them.
            b"capa" => match value.to_ascii_lowercase().as_slice() {
                b"eof" => facts.eof = true,
                b"psync2" => facts.psync2 = true,
                // Ringslot sends the first two, in this order, and Redis 8 the third.
                b"rdb12" => (facts.rdb_version, facts.is_ringslot) = (FIELD_EXPIRY, true),
                b"rdb13" | b"rdb-channel-repl" => facts.rdb_version = PRODUCERS,
                _ => {}
            },
            // Valkey sends its version since 8. Ringslot sends one, too, and reads the files of both families.
            b"version" if matches!(facts.rdb_version, FIELD_EXPIRY | PRODUCERS) => {}
            b"version" => facts.rdb_version = rdb_version_of_valkey(value),
            // A Valkey primary needs the id to wait for its replicas in CLUSTER SETSLOT.
            b"set-cluster-node-id" => {}
            // Ringslot's own. The replica's primary may have left this address to this node.
            b"expect-node-id" => {
                let myself = cx.facts.routing.as_ref().map(|routing| routing.nodes[0].id);
                if myself.is_none_or(|id| id.as_bytes() != value) {
                    return Err(CommandError::another_node());
                }
            }
            // Ringslot's own, for sync commit.
            b"sync-copy" => facts.copy = Some(CopyFacts::parse(value).ok_or(CommandError::Syntax)?),
            // Ringslot's own, with the version of the reply. The user of a replica may lack the right to INFO.
            b"history" if value == b"1" => {
                let history = &cx.facts.replication;
                reply.bulk(replication::Offered::info(history.id, history.former).as_bytes());
                return Ok(());
            }
            b"ack" | b"getack" => return Ok(()),
            b"rdb-only" => match integer(value)? {
                only @ 0..=1 => facts.snapshot_only = only == 1,
                _ => return Err(CommandError::not_between(0, 1)),
            },
            b"rdb-filter-only" => facts.without = without(value)?,
            _ => return Err(CommandError::unknown_replconf_option(option)),
        }
    }
    // By this a replica of Ringslot knows that its primary is not Valkey. Valkey only looks whether the reply is an error.
    reply.simple(if args.try_get(1).is_some_and(|option| is(option, "version")) {
        "OK Ringslot"
    } else {
        "OK"
    });
    Ok(())
}

/// Returns the version of RDB files for a release of Valkey, which is like `9.1.0`.
fn rdb_version_of_valkey(release: &[u8]) -> u16 {
    match release.split(|&byte| byte == b'.').next().and_then(parse_integer) {
        Some(9..) => FIRST_VALKEY_VERSION,
        _ => 11,
    }
}

/// Reads the list of parts that a replica wants in its snapshot. Returns what the snapshot leaves out.
fn without(parts: &[u8]) -> std::result::Result<Without, CommandError> {
    let mut without = Without { keys: true, functions: true };
    for part in config::arguments::split(parts).ok_or_else(CommandError::no_snapshot_parts)? {
        match is(&part, "functions") {
            true => without.functions = false,
            false => return Err(CommandError::unknown_snapshot_part(&part)),
        }
    }
    Ok(without)
}

/// `PSYNC replicationid offset [FAILOVER]`
fn psync(cx: &mut ReplicationExec<'_>, args: Args<'_>, _: &mut Reply) -> Result {
    let id = args.get(1);
    let takes_over = args.try_get(3).is_some_and(|option| is(option, "failover"));
    if takes_over {
        if cx.facts.primary.is_none() {
            return Err(CommandError::failover_to_primary());
        }
        if !cx.facts.id.is(id) {
            return Err(CommandError::failover_with_wrong_id());
        }
    }
    attach(cx, Some((id, args.get(2))), takes_over)
}

/// SYNC
fn sync(cx: &mut ReplicationExec<'_>, _: Args<'_>, _: &mut Reply) -> Result {
    attach(cx, None, false)
}

fn attach(cx: &mut ReplicationExec<'_>, known: Option<(&[u8], &[u8])>, takes_over: bool) -> Result {
    cx.session.may_manage_node()?;
    if cx.facts.failover != FailoverState::None {
        return Err(CommandError::no_sync_in_failover());
    }
    if cx.facts.primary.is_some() && !cx.facts.link_up && !takes_over {
        return Err(CommandError::no_sync_without_primary());
    }
    let filters = cx.session.replica.as_deref().is_some_and(|facts| facts.without != Without::default());
    if filters && !cx.session.replica.as_deref().is_some_and(|facts| facts.eof) {
        return Err(CommandError::filter_without_eof());
    }
    let known = match known {
        Some((id, offset)) => Some((id.to_vec(), integer(offset)?)),
        None => None,
    };
    cx.action = Some(ReplicationAction::Attach { known, takes_over });
    Ok(())
}

/// REPLICAOF host port | NO ONE
fn replicaof(cx: &mut ReplicationExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.may_manage_node()?;
    if cx.config.cluster_enabled() {
        return Err(CommandError::replicaof_in_cluster());
    }
    if cx.facts.failover != FailoverState::None {
        return Err(CommandError::replicaof_in_failover());
    }
    let (host, port) = (args.get(1), args.get(2));
    if is(host, "no") && is(port, "one") {
        if cx.facts.primary.is_some() {
            cx.action = Some(ReplicationAction::Lead);
        }
        reply.simple("OK");
        return Ok(());
    }
    let port = parse_integer(port)
        .and_then(|port| u16::try_from(port).ok())
        .ok_or_else(CommandError::bad_primary_port)?;
    let same = |primary: &state::replication::PrimaryFacts| {
        primary.port == port && host.eq_ignore_ascii_case(primary.host.as_bytes())
    };
    if cx.facts.primary.as_ref().is_some_and(same) && cx.facts.stopped_by.is_none() {
        reply.simple("OK Already connected to specified master");
        return Ok(());
    }
    cx.action = Some(ReplicationAction::Follow { host: String::from_utf8_lossy(host).into_owned(), port });
    reply.simple("OK");
    Ok(())
}

/// ROLE
fn role(cx: &mut ReplicationExec<'_>, _: Args<'_>, reply: &mut Reply) -> Result {
    match cx.facts.shown_primary(cx.config, cx.routing) {
        Some(primary) => {
            reply.array(5);
            reply.bulk(b"slave");
            reply.bulk(primary.host.as_bytes());
            reply.integer(primary.port.into());
            reply.bulk(primary.link.name().as_bytes());
            reply.integer(if primary.link == LinkState::Connected { primary.processed as i64 } else { -1 });
        }
        None => {
            let online: Vec<_> =
                cx.facts.replicas.iter().filter(|replica| replica.state == "online").collect();
            reply.array(3);
            reply.bulk(b"master");
            reply.integer(cx.facts.offset as i64);
            reply.array(online.len());
            for replica in online {
                reply.array(3);
                reply.bulk(replica.address.as_bytes());
                reply.bulk_integer(replica.port);
                reply.bulk_integer(replica.offset as i64);
            }
        }
    }
    Ok(())
}

/// WAIT numreplicas timeout. The reply is the number of replicas that have received what this client wrote.
fn wait(cx: &mut ReplicationExec<'_>, args: Args<'_>, _: &mut Reply) -> Result {
    if cx.facts.primary.is_some() {
        return Err(CommandError::wait_on_replica());
    }
    let replicas = integer(args.get(1))?.max(0) as u64;
    let until_ms = end_of_wait(cx, args.get(2))?;
    cx.action = Some(ReplicationAction::Wait { replicas, on_disk: false, here: false, until_ms });
    Ok(())
}

/// WAITAOF numlocal numreplicas timeout. The reply says whether this client's writes are on this node's disk, and
/// on the disks of how many replicas.
fn waitaof(cx: &mut ReplicationExec<'_>, args: Args<'_>, _: &mut Reply) -> Result {
    let local = match integer(args.get(1))? {
        local @ 0..=1 => local == 1,
        _ => return Err(CommandError::not_between(0, 1)),
    };
    let replicas = u64::try_from(integer(args.get(2))?).map_err(|_| CommandError::not_positive())?;
    let until_ms = end_of_wait(cx, args.get(3))?;
    if cx.facts.primary.is_some() {
        return Err(CommandError::waitaof_on_replica());
    }
    if local && !cx.config.appendonly() {
        return Err(CommandError::waitaof_without_aof());
    }
    cx.action = Some(ReplicationAction::Wait { replicas, on_disk: true, here: local, until_ms });
    Ok(())
}

/// Returns when a WAIT or WAITAOF with this timeout ends at the latest. A transaction or a script waits for nobody.
fn end_of_wait(cx: &ReplicationExec<'_>, timeout: &[u8]) -> std::result::Result<Option<u64>, CommandError> {
    let until_ms = blocking::until_of_milliseconds(timeout, cx.now.unix_ms())?;
    Ok(if cx.session.in_exec { Some(cx.now.unix_ms()) } else { until_ms })
}

/// `FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]`. A replica takes over, and no write is lost.
fn failover(cx: &mut ReplicationExec<'_>, args: Args<'_>, reply: &mut Reply) -> Result {
    cx.session.may_manage_node()?;
    if cx.config.cluster_enabled() {
        return Err(CommandError::failover_in_cluster());
    }
    reply.simple("OK");
    if args.len() == 2 && is(args.get(1), "abort") {
        if cx.facts.failover == FailoverState::None {
            return Err(CommandError::no_failover());
        }
        cx.action = Some(ReplicationAction::AbortFailover);
        return Ok(());
    }
    let (mut to, mut force, mut timeout_ms) = (None, false, None);
    let mut at = 1;
    while at < args.len() {
        let left = args.len() - at - 1;
        if is(args.get(at), "timeout") && left >= 1 && timeout_ms.is_none() {
            let ms = u64::try_from(integer(args.get(at + 1))?).ok().filter(|&ms| ms > 0);
            timeout_ms = Some(ms.ok_or_else(CommandError::bad_failover_timeout)?);
            at += 1;
        } else if is(args.get(at), "to") && left >= 2 && to.is_none() {
            to = Some((String::from_utf8_lossy(args.get(at + 1)).into_owned(), integer(args.get(at + 2))?));
            at += 2;
        } else if is(args.get(at), "force") && !force {
            force = true;
        } else {
            return Err(CommandError::Syntax);
        }
        at += 1;
    }
    if cx.facts.failover != FailoverState::None {
        return Err(CommandError::failover_under_way());
    }
    if cx.facts.primary.is_some() {
        return Err(CommandError::failover_on_replica());
    }
    if cx.facts.replicas.is_empty() {
        return Err(CommandError::failover_without_replicas());
    }
    if force && (timeout_ms.is_none() || to.is_none()) {
        return Err(CommandError::failover_force_alone());
    }
    if let Some((host, port)) = &to {
        let is_it = |replica: &&state::replication::ReplicaRow| {
            replica.address.eq_ignore_ascii_case(host) && replica.port == *port
        };
        let replica =
            cx.facts.replicas.iter().find(is_it).ok_or_else(CommandError::failover_to_no_replica)?;
        if replica.state != "online" {
            return Err(CommandError::failover_to_offline());
        }
    }
    cx.action = Some(ReplicationAction::Failover { to, force, timeout_ms });
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::{MiniNode, replica};
    use replication::ReplicationId;
    use state::replication::{LinkState, PrimaryFacts};

    fn of_a_replica() -> MiniNode {
        let mut node = MiniNode::new(&[]);
        let primary =
            PrimaryFacts { host: "Db".to_string(), port: 6379, processed: 41, ..PrimaryFacts::default() };
        node.replication.primary = Some(primary);
        node.replication.is_replica = true;
        node.replication.id = ReplicationId::parse(&[b'a'; 40]).expect("a name");
        node
    }

    #[test]
    fn a_replica_refuses_what_only_a_primary_can_do() {
        let mut node = of_a_replica();
        for (line, reply) in [
            ("ROLE", "[\"slave\" \"Db\" :6379 \"connect\" :-1]"),
            ("REPLICAOF db 6379", "+OK Already connected to specified master"),
            (
                "WAIT 0 0",
                "-ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a \
                 replica is configured to be writable (which is not the default) writes to replicas are just local \
                 and are not propagated.",
            ),
            (
                "WAITAOF 1 0 0",
                "-ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are \
                 just local and are not propagated.",
            ),
            ("FAILOVER", "-ERR FAILOVER is not valid when server is a replica."),
            ("PSYNC ? -1", "-NOMASTERLINK Can't SYNC while not connected with my master"),
            ("PSYNC ? -1 FAILOVER", "-ERR PSYNC FAILOVER replid must match my replid."),
        ] {
            assert_eq!(node.run(line), reply, "{line}");
        }
        node.run(&format!("PSYNC {} 42 failover", "A".repeat(40)));
        let known = Some((vec![b'A'; 40], 42));
        assert_eq!(node.replication_action, Some(ReplicationAction::Attach { known, takes_over: true }));
        assert_eq!(node.run("REPLICAOF NO ONE"), "+OK");
        assert_eq!(node.replication_action, Some(ReplicationAction::Lead));
        node.replication.link_up = true;
        node.replication.primary.as_mut().expect("it has one").link = LinkState::Connected;
        assert_eq!(node.run("ROLE"), "[\"slave\" \"Db\" :6379 \"connected\" :41]");
        node.run("SYNC");
        let sync = ReplicationAction::Attach { known: None, takes_over: false };
        assert_eq!(node.replication_action, Some(sync));
    }

    #[test]
    fn a_primary_hands_over_to_one_of_its_replicas() {
        let mut node = MiniNode::new(&[]);
        node.replication.replicas = vec![replica(6380, "online"), replica(6381, "wait_bgsave")];
        assert_eq!(node.run("ROLE"), "[\"master\" :0 [[\"10.0.0.7\" \"6380\" \"40\"]]]");
        for (line, reply) in [
            ("FAILOVER TO 10.0.0.7 1", "-ERR FAILOVER target HOST and PORT is not a replica."),
            ("FAILOVER TO 10.0.0.7 6381", "-ERR FAILOVER target replica is not online."),
            (
                "FAILOVER TO 10.0.0.7 6380 FORCE",
                "-ERR FAILOVER with force option requires both a timeout and target HOST and IP.",
            ),
        ] {
            assert_eq!(node.run(line), reply, "{line}");
        }
        assert_eq!(node.run("FAILOVER TO 10.0.0.7 6380 FORCE TIMEOUT 100"), "+OK");
        let to = Some(("10.0.0.7".to_string(), 6380));
        let failover = ReplicationAction::Failover { to, force: true, timeout_ms: Some(100) };
        assert_eq!(node.replication_action, Some(failover));
        node.replication.failover = FailoverState::WaitingForSync;
        for (line, reply) in [
            ("FAILOVER", "-ERR FAILOVER already in progress."),
            ("REPLICAOF NO ONE", "-ERR REPLICAOF not allowed while failing over."),
            ("PSYNC ? -1", "-NOMASTERLINK Can't SYNC while failing over"),
            ("FAILOVER ABORT", "+OK"),
        ] {
            assert_eq!(node.run(line), reply, "{line}");
        }
    }

    #[test]
    fn facts_sent_by_replconf_are_kept() {
        let mut node = MiniNode::new(&[]);
        node.run("REPLCONF listening-port 6380 ip-address 10.0.0.7 capa EOF capa rdb12");
        let facts = node.session.replica.clone().expect("facts");
        assert_eq!((facts.port, facts.address.as_deref()), (6380, Some("10.0.0.7")));
        assert!(facts.eof && !facts.psync2 && facts.rdb_version == 12);
        node.run("REPLCONF ip-address a,port=1");
        assert_eq!(node.session.replica.clone().expect("facts").address.as_deref(), Some("a_port_1"));
        let long = node.run(&format!("REPLCONF ip-address {}", "x".repeat(256)));
        assert_eq!(long, "-ERR REPLCONF ip-address provided by replica instance is too long: 256 bytes");
        node.run("REPLCONF capa x rdb-filter-only functions");
        assert_eq!(node.run("PSYNC ? -1"), "none");
        let mut other = MiniNode::new(&[]);
        other.run("REPLCONF rdb-filter-only functions");
        assert_eq!(other.run("PSYNC ? -1"), "-ERR Filtered replica requires EOF capability");
    }
}
