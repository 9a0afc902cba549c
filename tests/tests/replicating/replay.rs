//! Tests what a node does with a command of its primary or of its journal that it cannot apply.

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, await_synchronization, my_id, own_all_slots};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup, Stopped};
use ringslot_tests::values::args;
use ringslot_tests::{tools, wait, with_peers};
use std::fs;
use std::time::Duration;

/// How long a replica may take to get a command. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
const INCREMENT: &str = "appendonly.aof.1.incr.aof";

/// Commands that cannot be applied, and what the operator is told of the last of each. On another core than that of the key
/// `a`, a later write of it could pass them.
const IMPOSSIBLE: [(&[&str], &str, &str); 6] = [
    (&["NOSUCH a"], "NOSUCH", "is unknown to this version"),
    (&["SET a new NOSUCH old"], "SET", "fails with 'ERR syntax error'"),
    (&["RESTORE b 0 damaged"], "RESTORE", "fails with 'ERR DUMP payload version or checksum are wrong'"),
    (&["LPUSH a x"], "LPUSH", "fails with 'WRONGTYPE"),
    (&["SELECT 20", "SET a 20"], "SET", "is for database 20, and this node has 16"),
    (
        &["BF.RESERVE {a}f 0.0001 1 NONSCALING", "BF.MADD {a}f a b"],
        "BF.MADD",
        "fails with 'ERR non scaling filter is full",
    ),
];

fn replicate(primary: &mut Client, command: &str) {
    primary.call(&args(&format!("DEBUG REPLICATE {command}"))).ok();
}

/// Waits until replication has stopped, and returns why.
#[track_caller]
fn await_stop(replica: &mut Client) -> String {
    let reason = || Some(info(replica, "replication", "stream_stopped_reason")).filter(|why| !why.is_empty());
    wait::until(PATIENCE, reason).expect("replication stops")
}

/// Returns a primary with the key `a`, and its replica.
fn pair(cores: usize, directives: &[(&str, &str)]) -> (Server, Server) {
    let (primary, replica) =
        (server(Program::subject(), 1, &[]), server(Program::subject(), cores, directives));
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
    primary.client().call(&["SET", "a", "old"]).ok();
    wait_in_sync(&mut primary.client(), &mut replica.client());
    (primary, replica)
}

#[test]
fn a_replica_stops_and_says_why_until_an_operator_lets_it_synchronize() {
    for (number, (commands, name, reason)) in IMPOSSIBLE.into_iter().enumerate() {
        let (primary, replica) = pair(1 + number % 2, &[]);
        let (mut writer, mut client) = (primary.client(), replica.client());
        commands.iter().for_each(|command| replicate(&mut writer, command));
        writer.call(&["SET", "a", "later"]).ok();
        let why = await_stop(&mut client);
        assert!(why.starts_with(&format!("the command {name} at offset ")) && why.contains(reason), "{why}");
        replica.await_log(&format!("Replication has stopped: {why}"));
        // The replica would try again after a second.
        assert_eq!(writer.call(&["WAIT", "1", "1500"]), Value::Integer(0), "{why}");
        for (field, value) in
            [("master_link_status", "down"), ("slave_priority", "0"), ("stream_stopped", "1")]
        {
            assert_eq!(info(&mut client, "replication", field), value, "{why}");
        }
        assert_eq!(client.call(&["GET", "a"]).text(), "old", "{why}");
        assert_eq!(
            count(&mut writer, "stats", "sync_full") + count(&mut writer, "stats", "sync_partial_ok"),
            1
        );

        follow(&mut client, primary.port());
        wait_in_sync(&mut writer, &mut client);
        assert_eq!(client.call(&["GET", "a"]).text(), "later", "{why}");
        assert_eq!(count(&mut client, "replication", "stream_stopped"), 0, "{why}");
        assert_eq!(count(&mut client, "replication", "slave_priority"), 100, "{why}");
    }
}

#[test]
fn users_data_is_in_the_log_and_in_info_only_on_request() {
    let (primary, replica) = pair(1, &[("timeout", "1"), ("loglevel", "verbose")]);
    let mut idle = replica.client();
    idle.call(&["CLIENT", "SETNAME", "private"]).ok();
    replica.await_log("name=*redacted*");
    replica.client().call(&["CONFIG", "SET", "timeout", "0"]).ok();
    let mut client = replica.client();
    replicate(&mut primary.client(), "XGROUP SETID private:key private:group 0");
    let why = await_stop(&mut client);
    assert!(!why.contains("private") && why.contains("hide-user-data-from-log no"), "{why}");
    replica.await_log("Replication has stopped");
    assert!(!replica.log().contains("private"), "{}", replica.log());
    client.call(&["CONFIG", "SET", "hide-user-data-from-log", "no"]).ok();
    wait::until(PATIENCE, || await_stop(&mut client).contains("private:key").then_some(())).expect("the key");
}

#[test]
fn only_the_directive_lets_a_replica_skip() {
    let (primary, replica) = pair(2, &[]);
    let (mut writer, mut client) = (primary.client(), replica.client());
    replicate(&mut writer, "NOSUCH a");
    await_stop(&mut client);
    client.call(&["CONFIG", "SET", "replay-errors", "skip"]).ok();
    wait_in_sync(&mut writer, &mut client);
    for command in ["NOSUCH a", "LPUSH a x"] {
        replicate(&mut writer, command);
    }
    writer.call(&["SET", "a", "later"]).ok();
    wait_in_sync(&mut writer, &mut client);
    assert_eq!(client.call(&["GET", "a"]).text(), "later");
    let counts = ["stream_commands_unknown", "stream_commands_failed"]
        .map(|field| count(&mut client, "replication", field));
    assert_eq!(counts, [2, 1]);
    replica.await_log("goes on with other data than its master: the command");

    client.call(&["CONFIG", "SET", "replay-errors", "stop"]).ok();
    // The hub has the new configuration when it answers.
    client.call(&["ROLE"]);
    replicate(&mut writer, "OTHER a");
    assert!(await_stop(&mut client).contains("OTHER"));
}

/// Some commands behind the one that failed may have run, so no offset describes the data.
#[test]
fn a_replica_that_has_stopped_gets_all_data_after_a_restart() {
    for files in [[("appendonly", "yes")], [("save", "3600 1")]] {
        let (primary, replica) = pair(2, &files);
        let mut writer = primary.client();
        replicate(&mut writer, "LPUSH a x");
        writer.call(&["SET", "a", "later"]).ok();
        await_stop(&mut replica.client());
        wait::until(PATIENCE, || {
            (count(&mut replica.client(), "persistence", "aof_rewrite_in_progress") == 0).then_some(())
        });
        let replica = replica.stop().start_again();
        let mut client = replica.client();
        assert_eq!(client.call(&["GET", "a"]).text(), "old");
        follow(&mut client, primary.port());
        wait_in_sync(&mut writer, &mut client);
        assert_eq!(
            (client.call(&["GET", "a"]).text(), count(&mut writer, "stats", "sync_full")),
            ("later".into(), 2)
        );
    }
}

#[test]
fn a_replica_that_has_stopped_keeps_its_writes_when_it_is_made_a_primary() {
    let (primary, replica) = pair(2, &[("appendonly", "yes"), ("appendfsync", "always")]);
    for command in ["MULTI", "RPUSH list x", "LPUSH a x", "EXEC"] {
        replicate(&mut primary.client(), command);
    }
    let mut client = replica.client();
    await_stop(&mut client);
    client.call(&["REPLICAOF", "NO", "ONE"]).ok();
    client.call(&["LSET", "list", "0", "y"]).ok();
    assert_eq!(replica.crash().start_again().client().call(&["LINDEX", "list", "0"]).text(), "y");
}

#[test]
fn a_replica_that_has_stopped_is_refused_a_failover() {
    let start = || Setup::subject(2).cluster().with("repl-diskless-sync-delay", "0").start();
    let (primary, replica) = (start(), start());
    own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    let (mut writer, mut client) = (primary.client(), replica.client());
    for command in ["SELECT 2", "SET a 2"] {
        replicate(&mut writer, command);
    }
    assert!(await_stop(&mut client).ends_with("is for database 2, and this node has 1"));
    assert_eq!(client.call(&["DBSIZE"]), Value::Integer(0));
    let has_primary_alone =
        |slots: Value| slots.items().first().is_some_and(|range| range.items().len() == 3);
    wait::until(PATIENCE, || has_primary_alone(client.call(&["CLUSTER", "SLOTS"])).then_some(()))
        .expect("clients are not sent to the replica");
    for how in ["CLUSTER FAILOVER", "CLUSTER FAILOVER FORCE", "CLUSTER FAILOVER TAKEOVER"] {
        assert!(client.call(&args(how)).is_error(), "{how}");
    }
    client.call(&["CLUSTER", "REPLICATE", &my_id(&mut writer)]).ok();
    await_synchronization(&replica);
    assert_eq!(count(&mut client, "replication", "stream_stopped"), 0);
}

with_peers!(a_replica_takes_the_options_for_fields_as_its_primary_does: valkey, redis_8);
fn a_replica_takes_the_options_for_fields_as_its_primary_does(theirs: &Program) {
    let (primary, replica) = (server(theirs.clone(), 1, &[]), server(Program::subject(), 2, &[]));
    let (mut writer, mut client) = (primary.client(), replica.client());
    follow(&mut client, primary.port());
    wait_in_sync(&mut writer, &mut client);
    let mut accepted = 0;
    for command in [
        "HSETEX h FIELDS 1 f 2 EX 900",
        "HSETEX h FIELDS 2 f 2 g 2 KEEPTTL",
        "HSETEX h EX 10 EX 900 FIELDS 1 g 2",
        "HEXPIRE h 900 FIELDS 2 f g NX",
        "HEXPIRE h FIELDS 1 g 900",
        "HEXPIRE h NX 900 FIELDS 1 g",
        "HEXPIRE h 9000 XX GT FIELDS 2 f g",
        "HEXPIRE h 900 XX LT FIELDS 2 f g",
        "HGETEX h FIELDS 1 g EX 900",
    ] {
        for command in ["HSET h f 1 g 1", "HEXPIRE h 5000 FIELDS 1 f"] {
            writer.call(&args(command));
        }
        accepted += usize::from(!writer.call(&args(command)).is_error());
        assert_eq!(writer.call(&["WAIT", "1", "60000"]), Value::Integer(1), "{command}");
        for question in ["HMGET h f g", "HPEXPIRETIME h FIELDS 2 f g"].map(args) {
            assert_eq!(client.call(&question), writer.call(&question), "{command}");
        }
    }
    assert!(accepted >= 3);
}

/// Returns a stopped node whose journal has these commands, and the offset of the last one.
fn with_commands(commands: &[&str]) -> (Stopped, usize) {
    let stopped = Setup::subject(2).start().crash().with("appendonly", "yes");
    let directory = stopped.dir().join("appendonlydir");
    // The command stands behind more than one block of the file, and behind a value that is received apart.
    let mut bytes = encode(&["SET", "long", &"x".repeat(3 << 20)]);
    bytes.extend(b"#TS:1700000000\r\n");
    let mut offset = 0;
    for command in ["SET a old"].iter().chain(commands) {
        offset = bytes.len();
        bytes.extend(encode(&args(command)));
    }
    bytes.extend([encode(&["SELECT", "0"]), encode(&["SET", "z", "later"])].concat());
    fs::create_dir(&directory).expect("our own directory");
    fs::write(directory.join(INCREMENT), bytes).expect("our own file");
    fs::write(directory.join("appendonly.aof.manifest"), format!("file {INCREMENT} seq 1 type i\n"))
        .expect("our own");
    (stopped, offset)
}

#[test]
fn a_start_stops_at_such_a_command_unless_the_directive_skips_it() {
    for (commands, name, reason) in IMPOSSIBLE {
        let (stopped, offset) = with_commands(commands);
        let problem = format!("the command {name} at offset {offset} {reason}");
        let text = stopped.refusal();
        assert!(
            text.contains(&format!("{INCREMENT}: {problem}")) && text.contains("replay-errors skip"),
            "{text}"
        );

        let server = stopped.with("replay-errors", "skip").start_again();
        server.await_log(&format!("The first: {problem}"));
        let values = server.client().call(&["MGET", "a", "z"]);
        assert_eq!(values.items().iter().map(Value::text).collect::<Vec<_>>(), ["old", "later"]);
    }
}

/// The commands are as Redis 8.8 and Valkey 9.1 write them. The keys that they use have expired since.
#[test]
fn a_journal_of_a_newer_server_gives_its_data() {
    let (stopped, _) = with_commands(&[
        "MSETEX 4 a old b old c old d old PXAT 1000",
        "SET a new IFEQ old XX",
        "BITOP DIFF bits b none",
        "MSETEX 2 b 1 c 2 XX EX 100 PXAT 4102444800000",
        "SET d new IFDNE 0000000000000000",
        "DELEX long",
        "HSETEX h PXAT 1000 FIELDS 1 f v",
        "HPERSIST h anything 1 f",
        "GEOADD places 10 40 inside 20 40 outside",
        "PEXPIREAT places 1000",
        "GEOSEARCHSTORE found places BYPOLYGON 3 9 39 14 39 12 44",
        "ZUNIONSTORE counts 2 places found AGGREGATE COUNT",
    ]);
    let server = stopped.start_again();
    for (question, answer) in [
        ("MGET a b c d bits", "new 1 2 new old"),
        ("HMGET h f", "v"),
        ("ZRANGE counts 0 -1 WITHSCORES", "outside 1 inside 2"),
        ("KEYS l*", ""),
    ] {
        let reply = server.client().call(&args(question));
        assert_eq!(reply.items().iter().map(Value::text).collect::<Vec<_>>().join(" "), answer, "{question}");
    }
}

#[test]
fn check_tells_of_commands_that_no_node_could_apply() {
    let check =
        |stopped: &Stopped| tools::run(&["check", &stopped.dir().join("appendonlydir").to_string_lossy()]);
    for (commands, name, reason) in &IMPOSSIBLE[..3] {
        let (stopped, offset) = with_commands(commands);
        let answer = check(&stopped);
        let line = format!("CANNOT BE LOADED: the command {name} at offset {offset} {reason}");
        assert!(
            answer.code == 1 && answer.text.contains(&line) && !answer.text.contains("whole"),
            "{}",
            answer.text
        );
    }
    let need_keys = [
        "RENAME a b",
        "RPUSH list x",
        "LSET list 0 y",
        "XGROUP CREATE s g 0 MKSTREAM",
        "XGROUP CREATECONSUMER s g c",
        "XCLAIM s g c 0 1-1 FORCE JUSTID",
        "XSETID s 5-5",
        "CLUSTER SYNCSLOTS ACK",
        "TRIMSLOTS RANGES 1 0 0",
        "SELECT 20",
        "SET a 1",
        "MOVE a 0",
        "SWAPDB 0 20",
    ];
    let (stopped, _) = with_commands(&need_keys);
    let answer = check(&stopped);
    assert!(answer.code == 0 && answer.text.contains("it selects database 20"), "{}", answer.text);
    assert_eq!(stopped.with("databases", "21").start_again().client().call(&["GET", "z"]).text(), "later");
}
