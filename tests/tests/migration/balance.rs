//! Tests `ringslot rebalance`, `ringslot drain`, and a cluster that grows by itself.

use ringslot_tests::nodes::{self, AGREE, add_replica, agree, await_synchronization, join_halves, my_id};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::scripts::{Load, tell_all};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{tools, wait, with_peers};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How long a change of the cluster may take. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(300);

fn node(program: &Program) -> Setup {
    Setup::of(program).cluster().with("repl-diskless-sync-delay", "0")
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

/// Returns how many slots a node says that it has.
fn slots(server: &Server) -> usize {
    let line = nodes::line_of(server, &my_id(&mut server.client())).expect("it knows itself");
    let size = |range: &String| {
        let ends: Vec<usize> = range.split('-').map(|end| end.parse().expect("a slot")).collect();
        ends[ends.len() - 1] - ends[0] + 1
    };
    line.slots.iter().map(size).sum()
}

fn keys(server: &Server) -> i64 {
    server.client().call(&["DBSIZE"]).integer()
}

/// Writes those of so many keys that a node serves.
fn fill(server: &Server, count: usize, bytes: usize) {
    let write = |number| vec!["SET".to_owned(), format!("key:{number}"), "v".repeat(bytes)];
    server.client().pipeline(&(0..count).map(write).collect::<Vec<_>>());
}

/// Returns two nodes with half of the slots each.
fn halves(first: Setup, second: Setup) -> [Server; 2] {
    let servers = [first.start(), second.start()];
    join_halves(&servers[0], &servers[1]);
    servers
}

#[track_caller]
fn refusal(args: &[&str]) -> String {
    let answer = tools::run(args);
    assert_eq!(answer.code, 1, "{}", answer.text);
    answer.text
}

with_peers!(slots_are_balanced_and_drained: valkey);

#[test]
#[ignore = "needs Redis: make test-all"]
fn slots_are_balanced_and_drained_among_our_nodes() {
    slots_are_balanced_and_drained(&Program::subject());
}

/// The first node runs this program.
fn slots_are_balanced_and_drained(program: &Program) {
    let [first, second] = halves(node(program), node(&Program::subject()));
    [&first, &second].into_iter().for_each(|server| fill(server, 3000, 10));
    let third = node(&Program::subject()).start();
    nodes::redis_cli_ok(&["--cluster", "add-node", &address(&third), &address(&first)]);
    let all = [&first, &second, &third];
    wait::until_ok("all agree", AGREE, || agree(&all));
    let rebalance = ["rebalance", "--cluster", &address(&first)];

    let plan = tools::run_ok(&[&rebalance[..], &["--dry-run"]].concat());
    assert!(plan.contains(&format!("{}: 0 -> 5461 slots", address(&third))), "{plan}");
    assert_eq!(slots(&third), 0);
    assert!(tools::run_ok(&rebalance).ends_with("5461 slots have moved.\n"));
    assert_eq!(tools::run_ok(&rebalance), "No slot has to move.\n");
    assert!(all.iter().all(|server| (5461..=5462).contains(&slots(server)) && keys(server) > 900));

    let drain = ["drain", &address(&third)];
    assert!(tools::run_ok(&drain).ends_with("5461 slots have moved.\n"));
    assert_eq!([slots(&first), slots(&second)], [8192, 8192]);
    wait::until_ok("the drained node is a replica", PATIENCE, || {
        let role = third.client().call(&["ROLE"]).items()[0].text();
        (role == "slave").then_some(()).ok_or(role).and_then(|()| agree(&all))
    });
    assert_eq!(keys(&first) + keys(&second), 3000);
    assert!(tools::run_ok(&drain).ends_with("whose slots stay.\nNo slot has to move.\n"));
    assert!(refusal(&["drain", &address(&first), &address(&second)]).contains("No shard is left"));
    assert!(refusal(&["drain", &"a".repeat(40), "--cluster", &address(&first)]).contains("is not a node of"));
}

#[test]
fn memory_is_balanced_and_no_target_is_overfilled() {
    let [full, empty] = halves(node(&Program::subject()), node(&Program::subject()));
    fill(&full, 2000, 20_000);
    let (before, limit) =
        (keys(&full), |bytes| empty.client().call(&["CONFIG", "SET", "maxmemory", bytes]).ok());
    let rebalance = ["rebalance", "--by", "memory", "--cluster", &address(&full)];
    limit("10mb");
    for command in [&rebalance[..], &["drain", &address(&full)]] {
        assert!(refusal(command).contains(&format!("{} has no room", address(&empty))));
    }
    assert_eq!(slots(&full), 8192);
    limit("100mb");
    tools::run_ok(&rebalance);
    assert_eq!(keys(&full) + keys(&empty), before);
    assert!((keys(&full) - keys(&empty)).abs() < before / 20, "{} and {}", keys(&full), keys(&empty));
    assert_eq!(tools::run_ok(&rebalance), "No slot has to move.\n");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn nothing_moves_where_a_node_lacks_atomic_migration() {
    let [ours, theirs] = halves(node(&Program::subject()), node(&Program::reference()));
    let text = refusal(&["drain", &address(&ours)]);
    assert!(text.contains(&format!("{} lacks atomic slot migration", address(&theirs))), "{text}");
    assert!(text.contains("redis-cli --cluster rebalance") && slots(&ours) == 8192, "{text}");
}

/// Starts a drain, and returns when its source has a migration that does not end.
fn stalled_drain(source: &Server) -> Child {
    let mut client = source.client();
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "1000000000"]).ok();
    let mut command = Command::new(Program::subject().path);
    let tool = command.args(["drain", &address(source)]).stdout(Stdio::null()).spawn().expect("it starts");
    wait::until_ok("a migration runs", PATIENCE, || {
        let jobs = client.call(&["CLUSTER", "GETSLOTMIGRATIONS"]);
        let runs = jobs
            .items()
            .first()
            .is_some_and(|job| job.items().iter().any(|one| *one == Value::Bulk(b"snapshotting".to_vec())));
        runs.then_some(()).ok_or(format!("{jobs:?}"))
    });
    tool
}

#[test]
fn an_interrupted_drain_goes_on_when_it_is_started_again() {
    let [source, target] = halves(node(&Program::subject()), node(&Program::subject()));
    fill(&source, 3000, 10);
    let (before, mut tool) = (keys(&source), stalled_drain(&source));
    tool.kill().and_then(|()| tool.wait()).expect("it is ours");
    source.client().call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    tools::run_ok(&["drain", &address(&source)]);
    assert_eq!((slots(&target), keys(&target)), (16384, before));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_drain_survives_the_death_of_its_source() {
    let start = || node(&Program::subject()).with("cluster-node-timeout", "3000").start();
    let [source, second, third, replica] = [(); 4].map(|()| start());
    nodes::create(&[&source, &second, &third]);
    add_replica(&replica, &source);
    await_synchronization(&replica);
    wait::until_ok("all agree", AGREE, || agree(&[&source, &second, &third, &replica]));
    fill(&source, 3000, 10);
    wait_in_sync(&mut source.client(), &mut replica.client());
    let (before, mut tool) = (keys(&source), stalled_drain(&source));
    source.crash();
    assert!(tool.wait().expect("it is ours").success());
    assert_eq!([slots(&second), slots(&third)], [8192, 8192]);
    assert_eq!(keys(&second) + keys(&third), before);
}

/// Waits until the nodes agree on so many equal shards, and each other node is a replica with a link.
#[track_caller]
fn await_shards(servers: &[Server], shards: usize) {
    wait::until_ok("the shards are equal", PATIENCE, || {
        agree(&servers.iter().collect::<Vec<_>>())?;
        let sizes: Vec<usize> = servers.iter().map(slots).filter(|&size| size > 0).collect();
        let tells =
            |server: &Server, command: &[&str], text| server.client().call(command).text().contains(text);
        let linked =
            servers.iter().filter(|server| tells(server, &["INFO", "replication"], "link_status:up"));
        let is_done = sizes.len() == shards
            && sizes.iter().all(|size| size.abs_diff(16384 / shards) <= 2)
            && linked.count() == servers.len() - shards
            && !servers.iter().any(|server| tells(server, &["CLUSTER", "INFO"], "cluster_growing"));
        is_done.then_some(()).ok_or(format!("{sizes:?}"))
    });
}

#[test]
#[ignore = "needs Python: make test-all"]
fn a_cluster_grows_to_five_shards_and_shrinks_to_three_while_clients_see_no_error() {
    let with_shards = |shards| node(&Program::subject()).with("cluster-shards", shards);
    let mut servers = vec![with_shards("3").start()];
    let seed = address(&servers[0]);
    let joining = |shards| with_shards(shards).with("cluster-join", &seed).start();
    servers.extend((1..6).map(|_| joining("3")));
    await_shards(&servers, 3);
    let mut loads = Load::both(servers[0].port(), 2_000);
    let mut check = |order: &str| {
        for tally in tell_all(&mut loads, order, PATIENCE) {
            assert_eq!((tally.errors, tally.lost), (0, 0), "{order}: {tally:?}");
        }
    };
    ["fill", "count", "run", "steady"].into_iter().for_each(&mut check);

    servers.extend((6..10).map(|_| joining("5")));
    await_shards(&servers, 5);
    let has_one_replica = |server: &Server| server.client().call(&["ROLE"]).items()[2].items().len() == 1;
    assert!(servers.iter().filter(|server| slots(server) > 0).all(has_one_replica));
    check("steady");

    servers.iter().for_each(|server| server.client().call(&["CONFIG", "SET", "cluster-shards", "3"]).ok());
    let drained: Vec<String> = servers[6..].iter().filter(|server| slots(server) > 0).map(address).collect();
    tools::run_ok(&["drain", &drained[0], &drained[1]]);
    await_shards(&servers, 3);
    ["steady", "rest", "verify"].into_iter().for_each(&mut check);
    assert_eq!(servers.iter().filter(|server| slots(server) > 0).map(keys).sum::<i64>(), 4_000);
}

/// Waits until each primary with slots leads a set of so many copies, and waits for nothing.
#[track_caller]
fn await_in_sync(servers: &[Server], members: &str) {
    for server in servers.iter().filter(|server| slots(server) > 0) {
        wait::until_ok("the shard is in sync", PATIENCE, || {
            let field = |name| info(&mut server.client(), "replication", &format!("sync_commit_{name}"));
            let seen = ["leads", "members", "waits_for"].map(field);
            (seen == ["1", members, ""]).then_some(()).ok_or(format!("{seen:?}"))
        });
    }
}

#[test]
fn a_cluster_with_sync_commit_grows_and_shrinks() {
    let with_shards =
        |shards| node(&Program::subject()).with("sync-commit", "yes").with("cluster-shards", shards);
    let mut servers = vec![with_shards("2").start()];
    let seed = address(&servers[0]);
    let joining = |shards| with_shards(shards).with("cluster-join", &seed).start();
    let all_keys =
        |servers: &[Server]| servers.iter().filter(|server| slots(server) > 0).map(keys).sum::<i64>();
    servers.extend((1..4).map(|_| joining("2")));
    await_shards(&servers, 2);
    await_in_sync(&servers, "2");
    servers.iter().for_each(|server| fill(server, 3000, 10));

    servers.extend((4..6).map(|_| joining("3")));
    await_shards(&servers, 3);
    await_in_sync(&servers, "2");
    assert_eq!(all_keys(&servers), 3000);

    // The successor has the slots that came, and gives them away.
    servers.iter().for_each(|server| server.client().call(&["CONFIG", "SET", "cluster-shards", "2"]).ok());
    let replica = servers[4..].iter().find(|server| slots(server) == 0).expect("the new shard has a replica");
    wait::until_ok("the replica takes over", PATIENCE, || {
        // On a busy machine, a manual failover may be called off.
        let reply = replica.client().call(&["CLUSTER", "FAILOVER"]);
        wait::until(Duration::from_secs(6), || (slots(replica) > 0).then_some(())).ok_or(reply.text())
    });
    await_shards(&servers, 3);
    tools::run_ok(&["drain", &address(replica)]);
    await_shards(&servers, 2);
    assert_eq!(all_keys(&servers), 3000);
}

#[test]
fn a_shard_is_not_founded_without_the_replica_that_its_writes_need() {
    let with_shards = |shards| {
        let setup = node(&Program::subject()).with("sync-commit", "yes").with("min-sync-replicas", "1");
        setup.with("cluster-shards", shards)
    };
    let mut servers = vec![with_shards("1").start()];
    let seed = address(&servers[0]);
    let joining = |shards| with_shards(shards).with("cluster-join", &seed).start();
    servers.push(joining("1"));
    await_shards(&servers, 1);
    await_in_sync(&servers, "2");

    servers.push(joining("2"));
    wait::until_ok("the new node waits", PATIENCE, || {
        let info = servers[2].client().call(&["CLUSTER", "INFO"]).text();
        assert_eq!(slots(&servers[2]), 0);
        info.contains("cluster_waits_for:more new nodes").then_some(()).ok_or(info)
    });
    servers.push(joining("2"));
    await_shards(&servers, 2);
    await_in_sync(&servers, "2");
}

#[test]
fn with_sync_commit_a_drained_node_is_no_voter_and_may_go_at_once() {
    let setup = node(&Program::subject()).with("sync-commit", "yes");
    let [kept, drained] = halves(setup.clone(), setup.clone());
    let voters = || info(&mut kept.client(), "replication", "sync_commit_voters");
    wait::until_ok("both vote", PATIENCE, || (voters() == "2").then_some(()).ok_or_else(voters));
    tools::run_ok(&["drain", &address(&drained)]);
    drained.crash();
    assert_eq!(voters(), "1");
    let replica = setup.start();
    add_replica(&replica, &kept);
    await_in_sync(&[kept], "2");
}

#[test]
fn with_sync_commit_slots_move_only_atomically_and_within_the_mode() {
    let servers = halves(node(&Program::subject()), node(&Program::subject()));
    let [mut client, mut other] = servers.each_ref().map(Server::client);
    let target = my_id(&mut other);
    client.call(&["CONFIG", "SET", "sync-commit", "yes"]).ok();
    await_in_sync(&servers[..1], "1");
    client.call(&["SET", "b", "1"]).ok();
    for command in [
        format!("CLUSTER SETSLOT 3300 MIGRATING {target}"),
        format!("CLUSTER SETSLOT 9000 IMPORTING {target}"),
        format!("CLUSTER SETSLOT 1 NODE {target}"),
        format!("MIGRATE 127.0.0.1 {} b 0 1000", servers[1].port()),
        "CLUSTER DELSLOTS 1".to_owned(),
    ] {
        let reply = client.call(&args(&command)).text();
        assert!(
            reply.starts_with("ERR With sync commit, slots move only by CLUSTER MIGRATESLOTS"),
            "{command}: {reply}"
        );
    }

    let migrate = |from: &Server, slot: &str, to: &Server, end: &str| {
        let (mut client, target) = (from.client(), my_id(&mut to.client()));
        client.call(&["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", &target]).ok();
        wait::until_ok(end, PATIENCE, || {
            let job = client.call(&["CLUSTER", "GETSLOTMIGRATIONS"]).items()[0].clone();
            let has_ended =
                |one: &Value| matches!(one, Value::Bulk(text) if String::from_utf8_lossy(text).contains(end));
            job.items().iter().any(has_ended).then_some(()).ok_or(format!("{job:?}"))
        });
    };
    migrate(&servers[0], "3300", &servers[1], "both shards must be in the mode");
    migrate(&servers[1], "9000", &servers[0], "both shards must be in the mode");
    assert_eq!(client.call(&["INCR", "b"]).integer(), 2);

    other.call(&["CONFIG", "SET", "sync-commit", "yes"]).ok();
    await_in_sync(&servers, "1");
    migrate(&servers[0], "3300", &servers[1], "success");
    assert_eq!(other.call(&["INCR", "b"]).integer(), 3);
    migrate(&servers[1], "3300", &servers[0], "success");
    assert_eq!(client.call(&["INCR", "b"]).integer(), 4);
}
