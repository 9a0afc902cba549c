//! Tests Ringslot as a replica in clusters of Valkey and Redis that move slots atomically, and the commands that delete slots.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, await_synchronization, join_halves, my_id, own_all_slots};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{Stream, count, info, stored_keys, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{wait, with_peers};
use std::time::Duration;

/// How long a move or a failover may take. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
/// The hash tag of slot 0, which the first of two primaries owns.
const FIRST: &str = "{h12860}";
/// A key of the second primary.
const OF_SECOND: &str = "a";
const NAME: &str = "0123456789012345678901234567890123456789";

fn node(program: &Program) -> Setup {
    Setup::of(program)
        .cores(2)
        .cluster()
        .with("repl-diskless-sync-delay", "0")
        .with("cluster-allow-replica-migration", "no")
}

fn replica_of(primary: &Server, setup: Setup) -> Server {
    let replica = setup.start();
    add_replica(&replica, primary);
    await_synchronization(&replica);
    replica
}

fn two_primaries(program: &Program) -> (Server, Server) {
    let (first, second) = (node(program).start(), node(program).start());
    join_halves(&first, &second);
    (first, second)
}

/// Returns how many keys a node has, shown or not.
fn stored(server: &Server) -> u64 {
    stored_keys(&mut server.client())
}

fn call(client: &mut Client, command: &str) -> Value {
    client.call(&args(command))
}

#[track_caller]
fn take_over(replica: &Server) {
    call(&mut replica.client(), "CLUSTER FAILOVER FORCE").ok();
    let is_primary = || call(&mut replica.client(), "CLUSTER NODES").text().contains("myself,master");
    wait::until(PATIENCE, || is_primary().then_some(())).expect("the replica takes over");
}

#[test]
fn a_replica_applies_and_hides_an_import_and_its_journal_does_the_same() {
    let (_first, target) = two_primaries(&Program::subject());
    let replica = replica_of(&target, node(&Program::subject()).with("appendonly", "yes"));
    let (mut writer, mut client) = (target.client(), replica.client());
    writer.call(&["SET", OF_SECOND, "1"]).ok();
    wait::until(PATIENCE, || (count(&mut client, "persistence", "aof_rewrites") > 0).then_some(()));
    // One value is read at once, and the other in steps.
    for (key, length) in [("short", 10), ("long", 400_000)] {
        let elements: Vec<String> =
            (0..length / 10).map(|number: u64| (number.pow(3) * 7919).to_string()).collect();
        writer.call(&[&["RPUSH".to_owned(), "{a}".to_owned()], &elements[..]].concat());
        let mut payload = call(&mut writer, "DUMP {a}").bytes().to_vec();
        let footer = payload.len() - 8;
        payload[footer..].fill(0);
        assert!(
            writer.call(&[&b"RESTORE"[..], b"{a}2", b"0", &payload]).is_error(),
            "clients need a checksum"
        );
        let key = format!("{FIRST}{key}");
        writer.call(&[&b"DEBUG"[..], b"REPLICATE", b"RESTORE", key.as_bytes(), b"0", &payload]).ok();
    }
    call(&mut writer, "DEL {a}");
    wait_in_sync(&mut writer, &mut client);
    assert_eq!(call(&mut client, "DBSIZE"), Value::Integer(3), "so far, MIGRATE may have brought the keys");
    call(&mut writer, "DEBUG REPLICATE CLUSTER SYNCSLOTS CONF SLOT-INFO 0:2:0").ok();
    wait_in_sync(&mut writer, &mut client);
    assert_eq!(stored(&replica), 3);
    let own = Value::Array(vec![Value::Bulk(OF_SECOND.into())]);
    wait::until(PATIENCE, || (call(&mut client, "DBSIZE") == Value::Integer(1)).then_some(()))
        .expect("they are hidden");
    assert!(info(&mut client, "keyspace", "db0").starts_with("keys=1,"));
    assert_eq!(count(&mut client, "memory", "hidden_keys"), 2);
    assert_eq!(call(&mut client, "KEYS *"), own);
    assert_eq!(call(&mut client, "SCAN 0 COUNT 100").items()[1], own);
    assert_eq!(call(&mut client, "CLUSTER COUNTKEYSINSLOT 0"), Value::Integer(0));
    (0..20).for_each(|_| assert_eq!(call(&mut client, "RANDOMKEY").text(), OF_SECOND));

    call(&mut writer, "DEBUG REPLICATE TRIMSLOTS RANGES 2 0 0 5 9").ok();
    wait_in_sync(&mut writer, &mut client);
    assert_eq!((stored(&replica), count(&mut client, "replication", "stream_stopped")), (1, 0));
    drop(target);
    assert_eq!(stored(&replica.stop().start_again()), 1);
}

#[test]
fn a_replica_that_takes_over_ends_the_open_imports() {
    let primary = node(&Program::subject()).start();
    own_all_slots(&primary);
    let replica = replica_of(&primary, node(&Program::subject()));
    let mut writer = primary.client();
    let other = NAME.replace('0', "f");
    for name in [NAME, &other] {
        call(
            &mut writer,
            &format!("DEBUG REPLICATE CLUSTER SYNCSLOTS ESTABLISH SOURCE {NAME} NAME {name} SLOTSRANGE 0 0"),
        )
        .ok();
    }
    call(&mut writer, &format!("DEBUG REPLICATE CLUSTER SYNCSLOTS FINISH STATE SUCCESS NAME {other}")).ok();
    wait_in_sync(&mut writer, &mut replica.client());
    let id = info(&mut writer, "replication", "master_replid");
    drop(primary);
    call(&mut replica.client(), "CLUSTER FAILOVER TAKEOVER").ok();
    let offset = info(&mut replica.client(), "replication", "second_repl_offset");
    let mut sibling = replica.client();
    assert!(sibling.call(&["PSYNC", &id, &offset]).text().starts_with("CONTINUE"));
    let words: Vec<String> =
        sibling.try_read().expect("the stream").items().iter().map(Value::text).collect();
    let end = format!(
        "CLUSTER SYNCSLOTS FINISH STATE FAILED NAME {NAME} MESSAGE A failover occurred during slot import"
    );
    assert_eq!(words.join(" "), end);
}

#[test]
fn slots_that_a_client_deletes_reach_replicas_as_keys() {
    let primary = node(&Program::subject()).start();
    own_all_slots(&primary);
    let (mut client, mut watcher) = (primary.client(), primary.client());
    let first = format!("{FIRST}key");
    for key in [&*first, OF_SECOND, "b"] {
        client.call(&["SET", key, "1"]).ok();
    }
    watcher.call(&["WATCH", OF_SECOND]).ok();
    let mut stream = Stream::attach(primary.port());
    call(&mut client, "CLUSTER FLUSHSLOT 15495 ASYNC").ok();
    call(&mut client, "CLUSTER FLUSHSLOT 15495").ok();
    call(&mut watcher, "MULTI").ok();
    assert!(!matches!(call(&mut watcher, "EXEC"), Value::Array(_)), "the watched key has changed");
    assert_eq!(call(&mut client, "TRIMSLOTS RANGES 1 0 0").text(), "ERR the slot 0 is served by this node");
    call(&mut client, "CLUSTER DELSLOTS 0").ok();
    call(&mut client, "TRIMSLOTS RANGES 1 0 0").ok();
    assert_eq!(stored(&primary), 1);
    let changes = std::iter::repeat_with(|| stream.next_command())
        .filter(|command| !command.eq_ignore_ascii_case("ping"));
    assert_eq!(changes.take(3).collect::<Vec<_>>(), ["SELECT 0", "DEL a", &format!("DEL {first}")]);
}

with_peers!(wrong_deletions_of_slots_are_refused_alike: valkey, redis_8);
fn wrong_deletions_of_slots_are_refused_alike(theirs: &Program) {
    let servers = [node(&Program::subject()).start(), node(theirs).start()];
    servers.iter().for_each(own_all_slots);
    let flush = ["0", "0 x", "99999", "0 sync x", ""].map(|rest| format!("CLUSTER FLUSHSLOT {rest}"));
    let trim = ["1 0 0", "2 0 0", "x 0 0", "0 0 0", "1 5 2", "1 5 99999", "2 1 5 3 7", "1 0"];
    let trim = trim.map(|rest| format!("TRIMSLOTS RANGES {rest}"));
    for command in if is_valkey(&servers[1]) { &flush[..] } else { &trim[..] } {
        let [ours, theirs] = servers.each_ref().map(|server| call(&mut server.client(), command.trim_end()));
        assert_eq!(ours, theirs, "{command}");
    }
}

fn is_valkey(server: &Server) -> bool {
    !info(&mut server.client(), "server", "valkey_version").is_empty()
}

/// Begins to move slot 0.
fn begin_move(source: &Server, target: &Server) {
    let reply = match is_valkey(source) {
        true => call(
            &mut source.client(),
            &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {}", my_id(&mut target.client())),
        ),
        false => call(&mut target.client(), "CLUSTER MIGRATION IMPORT 0 0"),
    };
    assert!(!reply.is_error(), "{reply:?}");
}

/// Moves slot 0, and waits until the source has deleted its keys.
fn move_slot(source: &Server, target: &Server) {
    let keys = call(&mut source.client(), "CLUSTER COUNTKEYSINSLOT 0").integer() as u64;
    let left = stored(source) - keys;
    begin_move(source, target);
    wait::until(PATIENCE, || (stored(source) == left).then_some(())).expect("the slot moves");
}

with_peers!(replicas_of_both_sides_follow_a_slot_there_and_back: valkey, redis_8);
fn replicas_of_both_sides_follow_a_slot_there_and_back(theirs: &Program) {
    let (first, second) = two_primaries(theirs);
    let replicas = [&first, &second].map(|primary| replica_of(primary, node(&Program::subject())));
    let mut client = first.client();
    client.call(&[
        "FUNCTION",
        "LOAD",
        "#!lua name=lib\nredis.register_function('f', function() return 1 end)",
    ]);
    for command in
        ["SADD KEYset m", "ZADD KEYzset 1 m", "RPUSH KEYlist a b", "SET KEYgone 1 EX 9999", "XADD KEYs * f v"]
    {
        assert!(!call(&mut client, &command.replace("KEY", FIRST)).is_error());
    }
    let assert_equal = || {
        for (primary, replica) in [&first, &second].into_iter().zip(&replicas) {
            wait_in_sync(&mut primary.client(), &mut replica.client());
            let [theirs, ours] = [primary, replica].map(|server| call(&mut server.client(), "DEBUG DIGEST"));
            assert_eq!((stored(replica), ours), (stored(primary), theirs));
        }
    };
    move_slot(&first, &second);
    assert_equal();
    assert_eq!(call(&mut second.client(), &format!("DEL {FIRST}gone")), Value::Integer(1));
    move_slot(&second, &first);
    assert_equal();
    assert_eq!(replicas.each_ref().map(stored), [4, 0]);
}

with_peers!(a_replica_synchronizes_during_an_import_and_ends_it_when_it_takes_over: valkey);
fn a_replica_synchronizes_during_an_import_and_ends_it_when_it_takes_over(theirs: &Program) {
    let (source, target) = two_primaries(theirs);
    let sibling = replica_of(&target, node(theirs).with("cluster-replica-no-failover", "yes"));
    let mut client = source.client();
    client.call(&["SET", &format!("{FIRST}key"), "1"]).ok();
    target.client().call(&["SET", OF_SECOND, "1"]).ok();
    call(&mut client, "DEBUG SLOTMIGRATION PREVENT-PAUSE 1").ok();
    begin_move(&source, &target);
    let imported = || call(&mut sibling.client(), "CLUSTER COUNTKEYSINSLOT 0");
    wait::until(PATIENCE, || (imported() == Value::Integer(1)).then_some(())).expect("the key arrives");

    let replica = replica_of(&target, node(&Program::subject()));
    wait::until(PATIENCE, || (call(&mut replica.client(), "DBSIZE") == Value::Integer(1)).then_some(()));
    assert_eq!(stored(&replica), 2);
    let id = my_id(&mut replica.client());
    for voter in [&source, &target, &sibling] {
        let knows = || {
            call(&mut voter.client(), "CLUSTER NODES")
                .text()
                .lines()
                .any(|line| line.starts_with(&id) && line.contains("slave"))
        };
        wait::until(PATIENCE, || knows().then_some(())).expect("all know the replica");
    }
    take_over(&replica);
    wait::until_ok("the import is over for the other replica", PATIENCE, || {
        let jobs = call(&mut sibling.client(), "CLUSTER GETSLOTMIGRATIONS");
        let jobs = jobs.items().iter().flat_map(Value::items).filter(|field| matches!(field, Value::Bulk(_)));
        let jobs = jobs.map(Value::text).collect::<Vec<_>>().join(" ");
        let is_over = !jobs.contains("occurring-on-primary")
            && imported() == Value::Integer(0)
            && stored(&replica) == 1;
        is_over.then_some(()).ok_or(jobs)
    });
}

#[test]
fn a_sketch_moves_although_no_client_could_send_it() {
    let (source, target) = two_primaries(&Program::subject());
    call(&mut target.client(), "CONFIG SET proto-max-bulk-len 1mb").ok();
    call(&mut source.client(), &format!("BF.RESERVE {FIRST} 0.01 3000000")).ok();
    let mut adding = args(&format!("BF.MADD {FIRST}"));
    adding.extend((0..200_000).map(|item| item.to_string().into_bytes()));
    assert!(!source.client().call(&adding).is_error());
    assert!(call(&mut source.client(), &format!("DUMP {FIRST}")).bytes().len() > 1 << 20);
    move_slot(&source, &target);
    assert_eq!(call(&mut target.client(), &format!("BF.EXISTS {FIRST} 77")).integer(), 1);
}
