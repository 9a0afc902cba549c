//! Tests clusters with several databases: routing, slots that move or are deleted, files, replicas and backups.

use std::process::Command;

use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_synchronization, join_halves, my_id, own_all_slots,
};
use ringslot_tests::pair::Pair;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{differences, info, stored_keys, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::script::Script;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::{run, run_ok};
use ringslot_tests::values::args;
use ringslot_tests::{wait, with_peers};

fn node(program: &Program) -> Setup {
    Setup::of(program).cores(2).cluster().with("cluster-databases", "4").with("repl-diskless-sync-delay", "0")
}

fn ours() -> Setup {
    node(&Program::subject())
}

/// Starts two primaries. The first has the slots of the hash tags `06S` (0), `Qi` (1) and `b` (3300).
fn halves(first: Setup, second: Setup) -> (Server, Server) {
    let (first, second) = (first.start(), second.start());
    join_halves(&first, &second);
    (first, second)
}

fn alone(setup: Setup) -> Server {
    let server = setup.start();
    own_all_slots(&server);
    server
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

/// Sends commands with semicolons between them on a new connection. Returns the first error, or else the last reply.
fn say(server: &Server, commands: &str) -> String {
    fn shown(reply: &Value) -> String {
        match reply {
            Value::Integer(number) => number.to_string(),
            Value::Array(items) => items.iter().map(shown).collect::<Vec<_>>().join(" "),
            text => text.text(),
        }
    }
    let replies = server.client().pipeline(&commands.split("; ").map(args).collect::<Vec<_>>());
    shown(replies.iter().find(|reply| reply.is_error()).or(replies.last()).expect("a reply"))
}

/// Writes as many keys with this hash tag into each database as its number says.
fn fill(server: &Server, tag: &str) {
    for (db, number) in (1..4).flat_map(|db| (0..db).map(move |number| (db, number))) {
        assert_eq!(say(server, &format!("SELECT {db}; SET {{{tag}}}{number} {db}")), "OK");
    }
}

/// Returns how many keys each database has.
fn sizes(server: &Server) -> String {
    (0..4).map(|db| say(server, &format!("SELECT {db}; DBSIZE"))).collect::<Vec<_>>().join(" ")
}

#[test]
fn keys_of_a_moving_slot_are_looked_for_in_the_database_of_their_command() {
    let (source, target) = halves(ours(), ours());
    let (from, to) = (my_id(&mut source.client()), my_id(&mut target.client()));
    fill(&source, "b");
    assert_eq!(say(&target, &format!("CLUSTER SETSLOT 3300 IMPORTING {from}")), "OK");
    assert_eq!(say(&source, &format!("CLUSTER SETSLOT 3300 MIGRATING {to}")), "OK");
    let migrate =
        |db, keys| format!("SELECT {db}; MIGRATE 127.0.0.1 {}  {db} 60000 KEYS {keys}", target.port());
    assert_eq!(say(&source, &migrate(1, "{b}0")), "OK");
    let ask = &format!("ASK 3300 {}", address(&target))[..];
    let (again, not_local) = ("TRYAGAIN", "ERR Script attempted to access a non local key");
    let script = |db| format!("EVAL redis.call('SELECT',{db})return(redis.call('GET',KEYS[1])) 1 {{b}}0");
    for (server, commands, reply) in [
        (&source, "GET {b}0", ask),
        (&source, "SELECT 1; GET {b}0", ask),
        (&source, "SELECT 2; GET {b}0", "2"),
        (&source, "SELECT 2; MGET {b}0 {b}2", again),
        (&source, "SELECT 3; MGET {b}0 {b}2", "3 3"),
        (&source, "MULTI; SELECT 2; GET {b}0; SELECT 3; GET {b}0; EXEC", "OK 2 OK 3"),
        (&source, "SELECT 2; MULTI; SELECT 1; GET {b}0; EXEC", ask),
        (&source, "SELECT 2; MULTI; SELECT 4; GET {b}0; EXEC", "ERR DB index is out of range 2"),
        (&source, &format!("SELECT 2; {}", script(3)), "3"),
        (&source, &format!("SELECT 2; {}", script(1)), not_local),
        (&source, "SELECT 2; MOVE {b}0 1", again),
        (&source, "SELECT 2; COPY {b}0 {b}0 REPLACE DB 1", again),
        (&source, "SELECT 2; COPY {b}0 {b}1 DB 2", "0"),
        (&source, "SELECT 3; CLUSTER COUNTKEYSINSLOT 3300", "3"),
        (&source, "SELECT 1; CLUSTER COUNTKEYSINSLOT 3300", "0"),
        (&source, "CLUSTER SLOT-STATS SLOTSRANGE 3300 3300", "3300 key-count 5"),
        (&source, &format!("CLUSTER SETSLOT 3300 NODE {to}"), "ERR Can't assign hashslot 3300"),
        (&source, "CLUSTER RESET", "ERR CLUSTER RESET can't be called"),
        (&source, "CLUSTER FLUSHSLOTS", "ERR DB must be empty"),
        (
            &source,
            "ACL SETUSER u on nopass +@all db=0,1,2; ACL DRYRUN u CLUSTER FLUSHSLOT 1",
            "User u has no",
        ),
        (&source, "CLUSTERSCAN 0-{b}-0", again),
        (&target, "ASKING; CLUSTERSCAN 0-{b}-0", again),
        (&target, "SELECT 1; CLUSTER GETKEYSINSLOT 3300 9", "{b}0"),
        (&target, "SELECT 1; ASKING; GET {b}0", "1"),
        (&target, "SELECT 1; ASKING; MOVE {b}0 2", again),
        (&target, "SELECT 1; ASKING; MULTI; GET {b}0; SELECT 2; GET {b}0; EXEC", again),
        (&target, &format!("SELECT 1; ASKING; {}", script(2)), not_local),
    ] {
        let said = say(server, commands);
        assert!(said.starts_with(reply), "{commands}: {said}");
    }
    for (db, keys) in [(2, "{b}0 {b}1"), (3, "{b}0 {b}1 {b}2")] {
        assert_eq!(say(&source, &migrate(db, keys)), "OK");
    }
    for server in [&target, &source] {
        assert_eq!(say(server, &format!("CLUSTER SETSLOT 3300 NODE {to}")), "OK");
    }
    assert_eq!(say(&target, "SELECT 3; MOVE {b}2 0"), "1");
    assert_eq!([sizes(&source), sizes(&target)], ["0 0 0 0", "1 1 2 2"]);
}

#[test]
fn a_slot_is_not_closed_over_keys_that_were_left_in_other_databases() {
    let (source, target) = halves(ours(), ours());
    let (from, to) = (my_id(&mut source.client()), my_id(&mut target.client()));
    fill(&source, "b");
    // This is what redis-cli does, which sees only database 0.
    assert_eq!(say(&target, &format!("CLUSTER SETSLOT 3300 IMPORTING {from}")), "OK");
    assert_eq!(say(&source, &format!("CLUSTER SETSLOT 3300 MIGRATING {to}")), "OK");
    assert_eq!(say(&target, &format!("CLUSTER SETSLOT 3300 NODE {to}")), "OK");
    source.await_log("still has keys in 1 slot(s)");
    let said = say(&source, "CLUSTER SETSLOT 3300 STABLE");
    assert!(said.starts_with("ERR Hash slot 3300 still has keys here"), "{said}");
    assert!(say(&source, "CLUSTER NODES").contains(&format!("[3300-<-{to}]")));
    for (db, keys) in [(1, "{b}0"), (2, "{b}0 {b}1"), (3, "{b}0 {b}1 {b}2")] {
        let migrate = format!("SELECT {db}; MIGRATE 127.0.0.1 {}  {db} 60000 KEYS {keys}", target.port());
        assert_eq!(say(&source, &migrate), "OK");
    }
    assert_eq!([say(&source, "CLUSTER SETSLOT 3300 STABLE"), sizes(&target)], ["OK", "0 1 2 3"]);
}

#[test]
fn migrate_sends_no_key_to_a_target_that_lacks_its_database() {
    let (source, target) = (alone(ours()), alone(ours().with("cluster-databases", "2")));
    fill(&source, "b");
    assert_eq!(say(&target, "SET {b}0 0"), "OK");
    let migrate = |db| {
        say(&source, &format!("SELECT {db}; MIGRATE 127.0.0.1 {} {{b}}0 {db} 60000 REPLACE", target.port()))
    };
    let refused = "ERR Target instance replied with error: ERR DB index is out of range";
    // The connection is new at first, and in database 1 at last.
    assert_eq!([migrate(3), migrate(1), migrate(2)], [refused, "OK", refused]);
    assert_eq!([say(&target, "GET {b}0"), say(&target, "SELECT 1; GET {b}0")], ["0", "1"]);
    assert_eq!(sizes(&source), "0 0 2 3");
}

#[test]
fn deleted_and_lost_slots_leave_no_key_in_any_database() {
    deleted_and_lost_slots_reach_a_replica(&Program::subject());
}

with_peers!(deleted_and_lost_slots_reach_a_replica: valkey);
fn deleted_and_lost_slots_reach_a_replica(program: &Program) {
    let (primary, other) =
        halves(ours().with("appendonly", "yes").with("shutdown-on-sigterm", "now"), ours());
    let replica = node(program).start();
    fill(&primary, "b");
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    // The replica serves no key before gossip has told it of the other primary.
    wait::until_ok("the replica knows all slots", AGREE, || agree(&[&primary, &other, &replica]));
    ["06S", "Qi"].into_iter().for_each(|tag| fill(&primary, tag));
    assert_eq!(say(&primary, "SELECT 2; MULTI; CLUSTER FLUSHSLOT 0; SET {b}after 1; EXEC"), "OK OK");
    assert_eq!(sizes(&primary), "0 2 5 6");
    let (from, to) = (my_id(&mut primary.client()), my_id(&mut other.client()));
    assert_eq!(
        say(&other, &format!("CLUSTER SETSLOT 1 IMPORTING {from}; CLUSTER SETSLOT 1 NODE {to}")),
        "OK"
    );
    wait::until(AGREE, || (sizes(&primary) == "0 1 3 3").then_some(())).expect("the lost slot is deleted");
    wait_in_sync(&mut primary.client(), &mut replica.client());
    assert_eq!(stored_keys(&mut replica.client()), 7);
    assert!(differences(&mut primary.client(), &mut replica.client()).is_empty());

    assert_eq!(say(&replica, "CLUSTER REPLICATE NO ONE"), "OK");
    assert_eq!(say(&replica, "INFO keyspace").trim(), "# Keyspace");
    wait::until_ok("the replica has left", AGREE, || agree(&[&primary, &other, &replica]));
    let primary = primary.stop().start_again();
    assert_eq!(sizes(&primary), "0 1 3 3");
}

with_peers!(a_replica_leaves_a_primary_of_another_kind);
fn a_replica_leaves_a_primary_of_another_kind(program: &Program) {
    let start = |program| Setup::of(program).cluster().with("repl-diskless-sync-delay", "0");
    let (primary, replica) = (alone(start(program)), start(&Program::subject()).start());
    assert_eq!(say(&primary, "SET k v"), "OK");
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    assert_eq!(say(&replica, "CLUSTER REPLICATE NO ONE; DBSIZE"), "0");
    wait::until_ok("the replica has left", AGREE, || agree(&[&primary, &replica]));
    wait::until(AGREE, || (primary.client().call(&["CLUSTER", "SHARDS"]).items().len() == 2).then_some(()))
        .expect("it has a shard of its own");
    assert_eq!(say(&primary, "GET k"), "v");
}

#[test]
fn files_keep_all_databases_and_a_node_with_fewer_does_not_start() {
    let kinds = [("snapshot-format", "rdb"), ("snapshot-format", "native"), ("appendonly", "yes")];
    std::thread::scope(|scope| {
        for (directive, value) in kinds {
            scope.spawn(move || {
                let server = alone(ours().with(directive, value));
                fill(&server, "b");
                assert_eq!(say(&server, "SAVE"), "OK");
                let stopped = server.stop().with("cluster-databases", "3");
                let said = stopped.refusal();
                assert!(said.contains("database 3"), "{value}: {said}");
                assert_eq!(
                    sizes(&stopped.with("cluster-databases", "4").start_again()),
                    "0 1 2 3",
                    "{value}"
                );
            });
        }
    });
}

#[test]
fn a_replica_with_fewer_databases_stops_and_says_why() {
    let (primary, early) = (alone(ours()), ours().with("cluster-databases", "2").start());
    add_replica(&early, &primary);
    await_synchronization(&early);
    assert_eq!(say(&primary, "SELECT 3; SET k v"), "OK");
    early.await_log("is for database 3, and this node has 2");
    assert_eq!(say(&early, "INFO keyspace").trim(), "# Keyspace");
    let late = ours().with("cluster-databases", "2").start();
    add_replica(&late, &primary);
    late.await_log("'cluster-databases'");
    assert_eq!(info(&mut late.client(), "replication", "master_link_status"), "down");
}

#[test]
fn a_backup_has_all_databases() {
    let (first, second) = halves(ours(), ours());
    fill(&first, "b");
    fill(&second, "a");
    let directory = TempDir::new("databases");
    let [backup, export] =
        ["backup", "export.rdb"].map(|name| directory.path().join(name).display().to_string());
    run_ok(&["backup", "--from", &address(&first), "--to", &backup]);
    run_ok(&["check", &backup]);
    run_ok(&["export", "--from", &address(&first), "--to", &export]);
    let (target, small) = (alone(ours()), alone(ours().with("cluster-databases", "3")));
    run_ok(&["restore", "--from", &export, "--to", &address(&target)]);
    assert_eq!(sizes(&target), "0 1 2 3");
    run_ok(&["restore", "--from", &backup, "--to", &address(&target), "--merge"]);
    assert_eq!([sizes(&target), say(&target, "SELECT 3; GET {a}0")], ["0 2 4 6", "3"]);
    let refused = run(&["restore", "--from", &backup, "--to", &address(&small)]);
    assert!(refused.code != 0 && refused.text.contains("database 3"), "{}", refused.text);
}

with_peers!(valkey_cli_moves_slots_with_all_their_databases: valkey);
fn valkey_cli_moves_slots_with_all_their_databases(valkey: &Program) {
    let (ours, theirs) = halves(ours(), node(valkey));
    ["06S", "Qi", "b"].into_iter().for_each(|tag| fill(&ours, tag));
    for (from, to, left) in [(&ours, &theirs, "0 1 2 3"), (&theirs, &ours, "0 0 0 0")] {
        let (source, target) = (my_id(&mut from.client()), my_id(&mut to.client()));
        let options = format!(
            "--cluster reshard {} --cluster-from {source} --cluster-to {target} --cluster-slots 2 --cluster-yes",
            address(from)
        );
        let output = Command::new(valkey.path.with_file_name("valkey-cli")).args(options.split(' ')).output();
        assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
        wait::until_ok("the slots have moved", AGREE, || agree(&[from, to]));
        assert_eq!(sizes(from), left);
    }
    assert_eq!([sizes(&ours), say(&ours, "SELECT 2; GET {Qi}1")], ["0 3 6 9", "2"]);
}

with_peers!(replicas_follow_an_atomic_migration_in_all_databases: valkey);
fn replicas_follow_an_atomic_migration_in_all_databases(valkey: &Program) {
    let (source, target) = halves(node(valkey), node(valkey));
    let replicas = [&source, &target].map(|primary| {
        let replica = ours().with("cluster-allow-replica-migration", "no").start();
        add_replica(&replica, primary);
        await_synchronization(&replica);
        replica
    });
    ["06S", "Qi", "b"].into_iter().for_each(|tag| fill(&source, tag));
    let to = my_id(&mut target.client());
    assert_eq!(
        say(&source, &format!("CLUSTER FLUSHSLOT 1; CLUSTER MIGRATESLOTS SLOTSRANGE 0 0 NODE {to}")),
        "OK"
    );
    wait::until(AGREE, || (sizes(&source) == "0 1 2 3").then_some(())).expect("the slot moves");
    for (primary, replica) in [&source, &target].into_iter().zip(&replicas) {
        wait_in_sync(&mut primary.client(), &mut replica.client());
        assert_eq!(say(replica, "DEBUG DIGEST"), say(primary, "DEBUG DIGEST"));
        wait::until(AGREE, || (sizes(replica) == "0 1 2 3").then_some(())).expect("it shows the keys");
    }
}

/// Returns a case file with random commands on a few keys in four databases.
fn random_cases(seed: u64) -> String {
    const COMMANDS: [&str; 20] = [
        "SELECT D",
        "SELECT D",
        "SELECT D",
        "SET K D",
        "SET K D",
        "RPUSH K D",
        "INCR K",
        "GET K",
        "DEL K",
        "EXISTS K",
        "MOVE K D",
        "MOVE K D",
        "COPY K K DB D",
        "COPY K K REPLACE DB D",
        "RENAME K K",
        "DBSIZE",
        "CLUSTER COUNTKEYSINSLOT 3300",
        "CLUSTER SLOT-STATS SLOTSRANGE 3300 3300",
        "WATCH K",
        "SWAPDB D D",
    ];
    let mut random = Random::new(seed);
    let mut text = "@cluster\n@server cluster-databases 4\n== random\n".to_owned();
    let mut add = |line: &str, random: &mut Random| {
        let word = |word| match word {
            "D" => random.below(5).to_string(),
            "K" => format!("{{{}}}{}", if random.one_in(12) { "a" } else { "b" }, random.below(3)),
            word => word.to_owned(),
        };
        text += &(line.split(' ').map(word).collect::<Vec<_>>().join(" ") + "\n");
    };
    for _ in 0..1000 {
        match random.below(60) {
            0 => add(["FLUSHDB", "CLUSTER FLUSHSLOT 3300"][random.below(2)], &mut random),
            1..=6 => ["MULTI", "SELECT D", "SET {b}0 D", "SELECT D", "MOVE {b}0 D", "EXEC"]
                .into_iter()
                .for_each(|line| add(line, &mut random)),
            _ => add(COMMANDS[random.below(COMMANDS.len())], &mut random),
        }
    }
    text
}

with_peers!(random_commands_on_databases_have_the_same_replies: valkey);
fn random_commands_on_databases_have_the_same_replies(valkey: &Program) {
    for (cores, protocol) in [(1, 2), (4, 3)] {
        let script = Script::parse(&random_cases(cores as u64)).expect("our own cases");
        let pair = Pair::beside(valkey, &script, cores);
        pair.run_section(&script.sections[0], protocol).check("random commands on databases");
    }
}
