//! Tests Ringslot as the source of atomic slot migrations, with Ringslot and Valkey as targets.
//!
//! A twin is a node with all slots that gets the same commands as the source. The target has to end with the twin's keys.

use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::nodes::{self, add_replica, agree, await_synchronization, join_halves, moved_to, my_id};
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{count, differences, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::{args, make};
use ringslot_tests::{wait, with_peers};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

/// How long a move may take. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(300);
/// The slots that move, and hash tags of three of them. The slot of `{c}` stays with the source.
const MOVING: &str = "0 4000";
const TAGS: [&str; 3] = ["{h12860}", "{b}", "{f}"];
/// Unix milliseconds that no test lives to see.
const LATE: u64 = 4_000_000_000_000;

fn node(program: &Program) -> Setup {
    let setup = Setup::of(program).cores(3).cluster().with("cluster-databases", "3");
    setup.with("repl-diskless-sync-delay", "0").with("cluster-allow-replica-migration", "no")
}

fn ours() -> Setup {
    node(&Program::subject()).with("cluster-allow-cross-slot", "yes")
}

fn joined(first: Setup, second: Setup) -> (Server, Server) {
    let (first, second) = (first.start(), second.start());
    join_halves(&first, &second);
    (first, second)
}

fn twin() -> Server {
    let twin = ours().start();
    nodes::own_all_slots(&twin);
    twin
}

fn replica_of(primary: &Server, setup: Setup) -> Server {
    let replica = setup.start();
    add_replica(&replica, primary);
    await_synchronization(&replica);
    replica
}

fn call(client: &mut Client, command: &str) -> Value {
    client.call(&args(command))
}

/// Runs commands, none of which may fail.
#[track_caller]
fn run(client: &mut Client, commands: &[Vec<Vec<u8>>]) {
    for (reply, command) in client.pipeline(commands).iter().zip(commands) {
        assert!(!reply.is_error(), "{}: {reply:?}", String::from_utf8_lossy(&command[0]));
    }
}

/// Returns the commands that a text has between its commas.
fn commands(text: &str) -> Vec<Vec<Vec<u8>>> {
    text.replace("LATE", &LATE.to_string()).split(',').map(|command| args(command.trim())).collect()
}

/// Gives a node values of all types in all databases. Those that are named `huge` move in pieces.
fn fill(server: &Server, hash_megabytes: usize) {
    let (mut random, mut client) = (Random::new(7), server.client().with_deadline(PATIENCE));
    for number in 0..90 {
        let key = format!("{}{number}", TAGS[number % 3]);
        run(&mut client, &commands(&format!("SELECT {}, SET {key}plain {number}", number / 30)));
        // Some of these depend on the time.
        let made = make(&mut random, &key).into_iter().filter(|command| !command[0].starts_with(b"X"));
        client.pipeline(&made.collect::<Vec<_>>());
        if number % 4 == 0 {
            call(&mut client, &format!("PEXPIREAT {key} {}", LATE + number as u64));
        }
    }
    let text = "v".repeat(1000);
    let for_each = |count: usize, line: &str| {
        commands(
            &(1..=count)
                .map(|n| line.replace('#', &n.to_string()).replace('$', &text))
                .collect::<Vec<_>>()
                .join(","),
        )
    };
    run(&mut client, &commands("SELECT 0"));
    for thousand in 0..hash_megabytes {
        run(&mut client, &for_each(1000, &format!("HSET {{b}}huge:hash {thousand}:# $")));
    }
    let huge = "RPUSH {f}huge:list #$, SADD {f}huge:set #$, ZADD {b}huge:zset #.1 #$, APPEND {f}huge:text #$, XADD {b}huge:stream #-1 f $";
    run(&mut client, &for_each(400, huge));
    run(
        &mut client,
        &for_each(5, "XADD {b}stream #-1 f v, HSET {b}hash # v, RPUSH {b}list #, SADD {b}set #"),
    );
    for stream in ["{b}stream", "{b}huge:stream"] {
        let groups = "XGROUP CREATE KEY g 0, XREADGROUP GROUP g reader COUNT 300 STREAMS KEY >, XGROUP CREATE KEY late $, \
                      XGROUP CREATECONSUMER KEY g idle, XACK KEY g 2-1, XDEL KEY 2-1";
        run(&mut client, &commands(&groups.replace("KEY", stream)));
    }
    let times = "HPEXPIREAT {b}hash LATE FIELDS 2 1 2, HPEXPIREAT {b}huge:hash LATE FIELDS 2 0:7 0:900, \
                 PEXPIREAT {f}huge:list LATE, SET {b}expiring v PXAT LATE, ZADD {b}huge:zset -inf low";
    run(&mut client, &commands(times));
}

#[track_caller]
fn assert_equal(twin: &Server, other: &Server) {
    let port = other.port();
    let [mut one, mut other] = [twin, other].map(|server| server.client().with_deadline(PATIENCE));
    let found = differences(&mut one, &mut other);
    assert!(found.is_empty(), "port {port}: {:.2000}", format!("{found:?}"));
    for question in commands(
        "SELECT 0, HPEXPIRETIME {b}hash FIELDS 3 1 2 3, HPEXPIRETIME {b}huge:hash FIELDS 3 0:7 0:8 0:900",
    ) {
        assert_eq!(one.call(&question), other.call(&question));
    }
}

/// Returns how many keys a node has in all databases, shown or not.
fn stored(server: &Server) -> u64 {
    ringslot_tests::replicas::stored_keys(&mut server.client())
}

/// Returns the fields of a node's newest job.
fn newest_job(client: &mut Client) -> BTreeMap<String, Value> {
    let jobs = call(client, "CLUSTER GETSLOTMIGRATIONS");
    jobs.items()[0].items().chunks(2).map(|field| (field[0].text(), field[1].clone())).collect()
}

/// Waits until the newest job has this state, and returns its message. Panics if the job ends in another one.
#[track_caller]
fn await_state(client: &mut Client, state: &str) -> String {
    let has_state = |job: &BTreeMap<String, Value>| {
        [state, "success", "failed", "cancelled"].contains(&&*job["state"].text())
    };
    let job =
        wait::until_ok(state, PATIENCE, || Some(newest_job(client)).filter(has_state).ok_or(String::new()));
    assert_eq!(job["state"].text(), state, "{job:?}");
    job["message"].text()
}

fn begin(client: &mut Client, target: &Server) {
    call(client, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {MOVING} NODE {}", my_id(&mut target.client())))
        .ok();
}

/// Begins a job whose snapshot gets no further until [`go_on`].
fn begin_slowly(client: &mut Client, target: &Server) {
    call(client, "CONFIG SET rdb-key-save-delay 1000000000").ok();
    begin(client, target);
    await_state(client, "snapshotting");
}

fn go_on(client: &mut Client) {
    call(client, "CONFIG SET rdb-key-save-delay 0").ok();
}

#[test]
fn all_kinds_of_writes_during_the_snapshot_arrive_once() {
    writes_during_the_snapshot_arrive_once(&Program::subject());
}

with_peers!(writes_during_the_snapshot_arrive_once: valkey);
fn writes_during_the_snapshot_arrive_once(theirs: &Program) {
    let ((source, target), twin) = (joined(ours().with("appendonly", "yes"), node(theirs)), twin());
    let replica = replica_of(&source, ours());
    let with_both = |text: &str| [&source, &twin].map(|server| run(&mut server.client(), &commands(text)));
    [&source, &twin].into_iter().for_each(|server| fill(server, 1));
    // Groups name entries that are gone.
    with_both("XDEL {b}stream 3-1, XDEL {b}huge:stream 200-1 400-1, XTRIM {b}huge:stream MINID 5");
    with_both("RPUSH {c}list x y z, SADD {c}set 1 x, SET {c}text t, SET {f}brief v");
    let mut client = source.client();
    begin_slowly(&mut client, &target);
    let [mut served, mut waiting, mut subscriber] = [(); 3].map(|()| source.client());
    served.send(&args("BLMOVE {b}queue {b}list LEFT RIGHT 0")).expect("it is sent");
    waiting.send(&args("BLPOP {f}never 0")).expect("it is sent");
    call(&mut subscriber, "SSUBSCRIBE {b}channel");
    wait::until(PATIENCE, || (count(&mut client, "clients", "blocked_clients") == 2).then_some(()))
        .expect("both wait");
    with_both("RPUSH {b}queue job");
    assert_eq!(served.try_read().expect("it is served").text(), "job");
    call(&mut twin.client(), "LMOVE {b}queue {b}list LEFT RIGHT");
    with_both(
        "INCR {b}counter, APPEND {b}1plain more, SET {c}stays 1, PEXPIRE {f}brief 1, SPUBLISH {b}other text, \
         MULTI, INCR {b}counter, SELECT 1, RPUSH {f}new a, INCR {c}counter, EXEC, MOVE {f}new 2",
    );
    with_both(
        "MSET {b}m 1 {c}m 2 {f}m 3, LMOVE {c}list {b}list LEFT LEFT, RPOPLPUSH {b}list {c}list, SMOVE {c}set {b}set x, \
         SUNIONSTORE {f}union {b}set {c}set, SUNIONSTORE {c}union {b}set {c}set, RENAME {c}text {f}text, \
         RENAME {b}4plain {c}gone, COPY {c}set {b}copy DB 1, COPY {b}hash {f}hash, DEL {b}7plain {c}m, \
         SORT {c}list ALPHA STORE {b}sorted, LMPOP 2 {c}none {b}list LEFT",
    );
    for server in [&source, &twin] {
        let script = "redis.call('incr', KEYS[1]) redis.call('incr', '{f}undeclared') return redis.call('incr', '{c}n')";
        assert_eq!(server.client().call(&["EVAL", script, "1", "{b}counter"]), Value::Integer(1));
    }
    assert_eq!(call(&mut client, "CLUSTER SETSLOT 5000 STABLE").text(), "ERR Slot export in progress.");
    assert!(!call(&mut client, "BGSAVE SCHEDULE").is_error());
    go_on(&mut client);

    // Writes go on through the pause, until they are redirected.
    let writes = commands(&["INCR {f}steady, INCR {c}steady, RPUSH {f}huge:list last"; 8].join(","));
    loop {
        let replies = client.pipeline(&writes);
        let done = writes.iter().zip(&replies).filter(|(_, reply)| !reply.is_error());
        run(&mut twin.client(), &done.map(|(write, _)| write.clone()).collect::<Vec<_>>());
        if let Some(error) = replies.iter().find(|reply| reply.is_error()) {
            break assert_eq!(moved_to(error), Some(target.port()), "{error:?}");
        }
        assert_ne!(newest_job(&mut client)["state"].text(), "failed", "{:?}", newest_job(&mut client));
    }
    await_state(&mut client, "success");
    assert_eq!(moved_to(&waiting.try_read().expect("it is redirected")), Some(target.port()));
    assert_eq!(subscriber.try_read().expect("it is told").items()[0].text(), "sunsubscribe");

    // The key has expired, and must not go between the two counts.
    call(&mut twin.client(), "DEL {f}brief");
    let before = stored(&twin);
    call(&mut twin.client(), "CLUSTER FLUSHSLOT 7365").ok();
    let left = before - stored(&twin);
    assert_equal(&twin, &target);
    for question in commands("XPENDING {b}stream g, XPENDING {b}huge:stream g") {
        assert_eq!(twin.client().call(&question), target.client().call(&question));
    }
    wait::until_ok("the source and its replica delete the keys", PATIENCE, || {
        let kept = [&source, &replica].map(stored);
        (kept == [left; 2]).then_some(()).ok_or(format!("they have {kept:?} keys, and {left} should stay"))
    });
    wait::until(PATIENCE, || (count(&mut client, "persistence", "rdb_saves") > 0).then_some(()))
        .expect("it saves");
    drop((target, replica));
    let source = source.stop().start_again();
    wait::until(PATIENCE, || (stored(&source) == left).then_some(())).expect("the AOF has the deletions");
}

#[test]
fn keys_that_are_evicted_during_the_snapshot_do_not_arrive() {
    let (source, target) = joined(ours().with("maxmemory-policy", "volatile-random"), ours());
    let mut client = source.client();
    run(&mut client, &commands("SET {b}kept 1, SET {b}old 1 PXAT LATE"));
    begin_slowly(&mut client, &target);
    run(&mut client, &commands("SET {f}new 1 PXAT LATE, APPEND {b}old 2, CONFIG SET maxmemory 1"));
    wait::until(PATIENCE, || (stored(&source) == 1).then_some(())).expect("both are evicted");
    go_on(&mut client);
    await_state(&mut client, "success");
    assert_eq!(call(&mut target.client(), "KEYS *").items(), [Value::Bulk("{b}kept".into())]);
}

#[test]
fn a_job_that_ends_early_leaves_the_slots_with_the_source() {
    let (source, target) = joined(ours(), ours());
    let mut client = source.client();
    let endings = [
        ("CLUSTER CANCELSLOTMIGRATIONS", "cancelled", "", "Cancelled by user"),
        ("FLUSHALL", "failed", "Data was flushed", "Data was flushed"),
    ];
    for (command, state, message, told) in endings {
        call(&mut client, "SET {b}key 1").ok();
        begin_slowly(&mut client, &target);
        let again = format!("CLUSTER MIGRATESLOTS SLOTSRANGE 4000 4001 NODE {}", my_id(&mut target.client()));
        assert_eq!(call(&mut client, &again).text(), "ERR I am already migrating slot 4000.");
        call(&mut client, command).ok();
        assert_eq!(await_state(&mut client, state), message);
        assert_eq!(
            await_state(&mut target.client(), "failed"),
            format!("The source has ended the job: {told}")
        );
    }
    call(&mut client, "SET {b}key 1").ok();
    begin_slowly(&mut client, &target);
    drop(target);
    assert!(await_state(&mut client, "failed").starts_with("Connection lost to target."));
    go_on(&mut client);
    run(
        &mut client,
        &commands(
            "INCR {b}key, SAVE, CLUSTER SETSLOT 0 STABLE, CONFIG SET cluster-slot-migration-log-max-len 2",
        ),
    );
    assert_eq!(call(&mut client, "CLUSTER GETSLOTMIGRATIONS").items().len(), 2);
    let keeps_log = |client: &mut Client| count(client, "replication", "repl_backlog_active") == 1;
    wait::until(PATIENCE, || (!keeps_log(&mut client)).then_some(()))
        .expect("only the jobs have needed the log");
}

#[test]
fn the_source_shows_why_the_target_has_given_up() {
    let (source, target) = joined(ours(), ours());
    let [mut client, mut at_target] = [&source, &target].map(Server::client);
    // The source is still sending when the target gives up.
    let value = "v".repeat(2 << 20);
    (0..8).for_each(|number| client.call(&["SET", &format!("{{b}}{number}"), &value]).ok());
    call(&mut at_target, "CONFIG SET maxmemory 8mb").ok();
    begin(&mut client, &target);
    let why = "Ran out of memory (OOM) during slot import";
    assert_eq!(await_state(&mut client, "failed"), format!("The target has ended the job: {why}"));
    assert_eq!(await_state(&mut at_target, "failed"), why);

    for command in ["CLUSTER MIGRATION CANCEL ALL", "FLUSHALL"] {
        begin_slowly(&mut client, &target);
        assert!(!call(&mut at_target, command).is_error());
        let why = await_state(&mut at_target, if command == "FLUSHALL" { "failed" } else { "cancelled" });
        assert_eq!(await_state(&mut client, "failed"), format!("The target has ended the job: {why}"));
    }
}

#[test]
fn the_source_logs_in_by_tls_as_a_replica_would() {
    let authority = Authority::new("nodes");
    let setup = || ours().tls(&authority).with("tls-cluster", "yes").with("tls-replication", "yes");
    let (source, target) = joined(setup(), setup());
    let (mut client, mut at_target) = (source.client(), target.client());
    run(&mut at_target, &commands("ACL SETUSER mover on >secret +@all ~*"));
    run(&mut client, &commands("SET {b}key 1, CONFIG SET masteruser mover masterauth wrong"));
    begin(&mut client, &target);
    assert!(await_state(&mut client, "failed").starts_with("Failed to AUTH to target node: -WRONGPASS"));
    call(&mut client, "CONFIG SET masterauth secret").ok();
    begin(&mut client, &target);
    await_state(&mut client, "success");
    assert_eq!(call(&mut at_target, "GET {b}key").text(), "1");
    let job = newest_job(&mut client);
    assert_eq!(["keys_done", "keys_expected"].map(|field| job[field].integer()), [1, 1]);
}

with_peers!(wrong_migrations_are_refused_alike: valkey);
fn wrong_migrations_are_refused_alike(theirs: &Program) {
    let pairs = [&Program::subject(), theirs].map(|program| joined(node(program), node(program)));
    let lines = "MIGRATESLOTS x 1 2, MIGRATESLOTS SLOTSRANGE NODE OTHER, MIGRATESLOTS SLOTSRANGE 1 2 3, MIGRATESLOTS SLOTSRANGE 1 2, \
                 MIGRATESLOTS SLOTSRANGE 1 99999 NODE OTHER, MIGRATESLOTS SLOTSRANGE 5 2 NODE OTHER, \
                 MIGRATESLOTS SLOTSRANGE 8000 9000 NODE OTHER, MIGRATESLOTS SLOTSRANGE 9000 9000 NODE OTHER, \
                 MIGRATESLOTS SLOTSRANGE 1 5 3 7 NODE OTHER, MIGRATESLOTS SLOTSRANGE 1 1 NODE OTHER SLOTSRANGE 1 1 NODE OTHER, \
                 MIGRATESLOTS SLOTSRANGE 1 1 NODE x, MIGRATESLOTS SLOTSRANGE 1 1 NODE UNKNOWN, MIGRATESLOTS SLOTSRANGE 1 1 NODE MYSELF, \
                 MIGRATESLOTS SLOTSRANGE 1 1 NODE OTHER more, CANCELSLOTMIGRATIONS, GETSLOTMIGRATIONS, \
                 SETSLOT 1 MIGRATING OTHER, MIGRATESLOTS SLOTSRANGE 2 2 NODE OTHER, SETSLOT 9000 IMPORTING OTHER, \
                 MIGRATESLOTS SLOTSRANGE 2 2 NODE OTHER, SETSLOT 1 STABLE, SETSLOT 9000 STABLE, \
                 DELSLOTS 7, MIGRATESLOTS SLOTSRANGE 6 8 NODE OTHER";
    for line in lines.split(", ") {
        let [ours, theirs] = pairs.each_ref().map(|(source, target)| {
            let [myself, other] = [source, target].map(|server| my_id(&mut server.client()));
            let line =
                line.replace("OTHER", &other).replace("MYSELF", &myself).replace("UNKNOWN", &"0".repeat(40));
            call(&mut source.client(), &format!("CLUSTER {line}"))
        });
        assert_eq!(ours, theirs, "{line}");
    }
}

// RINGSLOT_HASH_MEGABYTES=300 gives the long form.
with_peers!(valkey_cli_moves_slots_from_valkey_and_back: valkey);
fn valkey_cli_moves_slots_from_valkey_and_back(theirs: &Program) {
    let megabytes =
        std::env::var("RINGSLOT_HASH_MEGABYTES").map_or(2, |text| text.parse().expect("a number"));
    let ((valkey, ringslot), twin) = (joined(node(theirs), ours()), twin());
    let shards = [valkey, ringslot].map(|primary| {
        let [ours, theirs] = [ours(), node(theirs)].map(|setup| replica_of(&primary, setup));
        [primary, ours, theirs]
    });
    [&shards[0][0], &twin].into_iter().for_each(|server| fill(server, megabytes));
    for (from, to) in [(&shards[0], &shards[1]), (&shards[1], &shards[0])] {
        wait::until_ok("all agree", PATIENCE, || agree(&shards.iter().flatten().collect::<Vec<_>>()));
        let [source, target] = [from, to].map(|shard| my_id(&mut shard[0].client()));
        // The tool takes the lowest slots of the source.
        let line = format!(
            "--cluster reshard 127.0.0.1:{} --cluster-from {source} --cluster-to {target} --cluster-slots 4001 --cluster-yes \
             --cluster-use-atomic-slot-migration",
            from[0].port()
        );
        let output = Command::new(theirs.path.with_file_name("valkey-cli"))
            .args(line.split(' '))
            .output()
            .expect("it runs");
        // The tool exits with 0 after a failure, too.
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && !said.contains("failed"), "{said}");
        await_state(&mut from[0].client(), "success");
        to[1..].iter().for_each(|replica| wait_in_sync(&mut to[0].client(), &mut replica.client()));
        to.iter().for_each(|server| assert_equal(&twin, server));
        wait::until(PATIENCE, || from.iter().all(|server| stored(server) == 0).then_some(()))
            .expect("the old shard is empty");
    }
}
