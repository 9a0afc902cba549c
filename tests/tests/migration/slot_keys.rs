//! Tests that keys stay with their slot when nodes crash during a move, and that no node keeps stale copies.

use ringslot_tests::client::{Address, Client};
use ringslot_tests::nodes::{AGREE, add_replica, agree, await_synchronization, line_of, my_id, redis_cli_ok};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{info, stored_keys, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{wait, with_peers, with_reference_and_peers};

/// The slot of the hash tag `{b}`, which is the first primary's.
const SLOT: &str = "3300";
/// How many keys the slot has.
const KEYS: usize = 50;

/// Returns the setup of a node. One of two primaries is no majority, so the tests order each failover themselves.
fn setup(program: &Program) -> Setup {
    Setup::of(program)
        .cores(2)
        .cluster()
        .with("cluster-node-timeout", "15000")
        .with("repl-diskless-sync-delay", "0")
}

fn with_aof() -> Setup {
    setup(&Program::subject()).with("appendonly", "yes").with("appendfsync", "always")
}

fn id(server: &Server) -> String {
    my_id(&mut server.client())
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

fn await_agreement(servers: &[&Server]) {
    wait::until_ok("the nodes agree", AGREE, || agree(servers));
}

/// Joins two primaries, of which the second has the greater epoch, and fills [`SLOT`].
fn pair(first: Setup, second: Setup) -> [Server; 2] {
    let servers = [first.start(), second.start()];
    for (server, epoch, range) in [(&servers[0], "1", ["0", "8191"]), (&servers[1], "2", ["8192", "16383"])] {
        server.client().call(&["CLUSTER", "SET-CONFIG-EPOCH", epoch]).ok();
        server.client().call(&["CLUSTER", "ADDSLOTSRANGE", range[0], range[1]]).ok();
    }
    let mut client = servers[0].client();
    client.call(&["CLUSTER", "MEET", "127.0.0.1", &servers[1].port().to_string()]).ok();
    await_agreement(&servers.each_ref());
    (0..KEYS).for_each(|number| client.call(&["SET", &key(number), "value"]).ok());
    servers
}

fn replica_of(primary: &Server, other: &Server, setup: Setup) -> Server {
    let replica = setup.start();
    add_replica(&replica, primary);
    await_synchronization(&replica);
    await_agreement(&[primary, other, &replica]);
    replica
}

fn key(number: usize) -> String {
    format!("{{b}}:{number}")
}

/// Returns how many keys a node has, in all slots, with those that a replica hides.
fn count(server: &Server) -> usize {
    stored_keys(&mut server.client()) as usize
}

#[track_caller]
fn await_count(server: &Server, keys: usize) {
    wait::until_ok("the number of keys", AGREE, || match count(server) {
        found if found == keys => Ok(()),
        found => Err(format!("{found} and not {keys}\n{}", server.log_tail())),
    });
}

/// Opens the slot, and moves so many of its keys.
fn begin_move(source: &Server, target: &Server, keys: usize) {
    target.client().call(&["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &id(source)]).ok();
    let mut client = source.client();
    client.call(&["CLUSTER", "SETSLOT", SLOT, "MIGRATING", &id(target)]).ok();
    let port = target.port().to_string();
    (0..keys)
        .for_each(|number| client.call(&["MIGRATE", "127.0.0.1", &port, &key(number), "0", "5000"]).ok());
}

/// Gives the slot to a node, without its keys.
fn take_slot(winner: &Server) {
    winner.client().call(&["CLUSTER", "SETSLOT", SLOT, "NODE", &id(winner)]).ok();
}

/// Makes a replica take the place of its primary, which is gone, and waits until the other primary knows.
fn take_over(replica: &Server, other: &Server) {
    wait::until_ok("the replica accepts", AGREE, || {
        match replica.client().call(&["CLUSTER", "FAILOVER", "TAKEOVER"]) {
            Value::Error(error) => Err(error),
            _ => Ok(()),
        }
    });
    wait::until_ok("the replica has taken over", AGREE, || match line_of(other, &id(replica))? {
        line if line.is("master") && !line.slots.is_empty() => Ok(()),
        line => Err(format!("{line:?}")),
    });
}

/// Reads a key as a cluster client does that begins at this node.
fn get(entry: &Server, key: &str) -> Result<Value, String> {
    let (mut client, mut redirections) = (entry.client(), Vec::new());
    while redirections.len() < 4 {
        // The port of a killed node accepts connections for a moment, and then resets them.
        let error = match client.try_call(&["GET", key]).map_err(|why| why.to_string())? {
            Value::Error(error) => error,
            value => return Ok(value),
        };
        let port =
            error.rsplit(':').next().and_then(|port| port.parse().ok()).ok_or_else(|| error.clone())?;
        client = Client::connect(&Address::Port(port)).map_err(|why| format!("{error}: {why}"))?;
        if error.starts_with("ASK") {
            client.try_call(&["ASKING"]).map_err(|why| why.to_string())?.ok();
        }
        redirections.push(error);
    }
    Err(format!("{redirections:?}"))
}

/// Waits until all keys are served. No node may say meanwhile that one of them does not exist.
#[track_caller]
fn assert_all_are_served(entry: &Server) {
    for key in (0..KEYS).map(key) {
        let value = wait::until_ok("the key is served", AGREE, || get(entry, &key));
        assert_eq!(value, Value::Bulk(b"value".to_vec()), "{key}");
    }
}

/// Waits until a node that has started again takes the cluster for up.
fn await_service(server: &Server) {
    wait::until_ok("the node serves", AGREE, || get(server, "a"));
}

/// Waits until a node shows the slot as being imported from another.
#[track_caller]
fn await_import(server: &Server, from: &Server) {
    let mark = format!("[{SLOT}-<-{}]", id(from));
    wait::until_ok("the slot is open", AGREE, || match line_of(server, &id(server))? {
        line if line.slots.contains(&mark) => Ok(()),
        line => Err(format!("{line:?}")),
    });
}

fn target_dies_after_the_move(replica: &Program) {
    let ours = Program::subject();
    let [source, target] = pair(setup(&ours), setup(&ours));
    let replica = replica_of(&target, &source, setup(replica));
    begin_move(&source, &target, KEYS);
    wait_in_sync(&mut target.client(), &mut replica.client());
    let target_id = id(&target);
    for server in [&target, &source] {
        server.client().call(&["CLUSTER", "SETSLOT", SLOT, "NODE", &target_id]).ok();
    }
    let stopped = target.crash();
    take_over(&replica, &source);
    assert_all_are_served(&source);
    let target = stopped.start_again();
    await_agreement(&[&source, &target, &replica]);
    assert_eq!(line_of(&source, &target_id).expect("it is known").primary, Some(id(&replica)));
    assert_eq!(line_of(&source, &id(&replica)).expect("it is known").slots, [SLOT, "8192-16383"]);
}

#[test]
fn our_replica_has_a_slot_whose_target_dies_after_the_move() {
    target_dies_after_the_move(&Program::subject());
}

with_reference_and_peers!(a_redis_replica_has_a_slot_whose_target_dies_after_the_move);
fn a_redis_replica_has_a_slot_whose_target_dies_after_the_move(peer: &Program) {
    target_dies_after_the_move(peer);
}

#[test]
fn a_replica_that_has_missed_the_claim_finds_the_slot_of_its_keys() {
    let ours = Program::subject();
    let [source, target] = pair(setup(&ours), setup(&ours));
    let replica = replica_of(&target, &source, setup(&ours));
    begin_move(&source, &target, KEYS);
    await_count(&replica, KEYS);
    // The source is told first, and the target never.
    source.client().call(&["CLUSTER", "SETSLOT", SLOT, "NODE", &id(&target)]).ok();
    drop(target.crash());
    take_over(&replica, &source);
    assert_all_are_served(&source);
}

fn target_dies_during_the_move(target: &Program) {
    let [source, target] = pair(setup(&Program::subject()), setup(target));
    let replica = replica_of(&target, &source, with_aof());
    begin_move(&source, &target, 20);
    await_count(&replica, 20);
    drop(target.crash());
    take_over(&replica, &source);
    assert_all_are_served(&source);
    let replica = replica.crash().start_again();
    assert_all_are_served(&source);
    assert_eq!(count(&replica), 20);
}

#[test]
fn the_successor_of_our_target_serves_the_keys_that_have_moved() {
    target_dies_during_the_move(&Program::subject());
}

with_reference_and_peers!(the_successor_of_a_redis_target_serves_the_keys_that_have_moved);
fn the_successor_of_a_redis_target_serves_the_keys_that_have_moved(peer: &Program) {
    target_dies_during_the_move(peer);
}

fn source_dies_during_the_move(source: &Program) {
    let ours = Program::subject();
    let [source, target] = pair(setup(source), setup(&ours));
    let replica = replica_of(&source, &target, setup(&ours));
    begin_move(&source, &target, 20);
    await_count(&replica, KEYS - 20);
    drop(source.crash());
    take_over(&replica, &target);
    assert_all_are_served(&replica);
}

#[test]
fn the_successor_of_a_source_sends_clients_to_the_keys_that_have_moved() {
    source_dies_during_the_move(&Program::subject());
}

with_peers!(the_successor_of_a_valkey_source_sends_clients_to_the_keys_that_have_moved: valkey);
fn the_successor_of_a_valkey_source_sends_clients_to_the_keys_that_have_moved(peer: &Program) {
    source_dies_during_the_move(peer);
}

/// The nodes.conf of a target's successor lacks the import if Redis or an earlier version has written it.
#[test]
fn a_target_that_has_forgotten_its_import_keeps_the_keys_at_a_start() {
    let [source, target] = pair(setup(&Program::subject()), with_aof());
    begin_move(&source, &target, 20);
    target.client().call(&["CLUSTER", "SETSLOT", SLOT, "STABLE"]).ok();
    target.client().call(&["CLUSTER", "SAVECONFIG"]).ok();
    let target = target.crash().start_again();
    await_import(&target, &source);
    assert_all_are_served(&source);
    assert_eq!(count(&target), 20);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_source_keeps_its_keys_when_the_target_claims_the_slot_too_early() {
    let [source, target] = pair(with_aof(), setup(&Program::subject()));
    begin_move(&source, &target, 30);
    take_slot(&target);
    await_import(&source, &target);
    let source = source.crash().start_again();
    await_import(&source, &target);
    assert_eq!(count(&source), KEYS - 30);
    await_service(&source);
    redis_cli_ok(&["--cluster", "fix", &address(&target), "--cluster-yes"]);
    await_agreement(&[&source, &target]);
    assert_all_are_served(&source);
}

/// Checks that a node has one file of stray keys, and that all keys are served once it is restored.
#[track_caller]
fn assert_stray_keys_come_back(node: &Server, owner: &Server) {
    let paths =
        std::fs::read_dir(node.dir()).expect("it is there").map(|entry| entry.expect("an entry").path());
    let files: Vec<_> = paths.filter(|path| path.to_string_lossy().contains("stray-keys-")).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    await_service(owner);
    let from = files[0].to_str().expect("text");
    ringslot_tests::tools::run_ok(&["restore", "--from", from, "--to", &address(owner), "--merge"]);
    assert_all_are_served(owner);
    assert_eq!(count(owner), KEYS, "the file has no keys of other slots");
}

#[test]
fn a_primary_saves_the_keys_of_a_slot_that_is_taken_from_it() {
    let [loser, winner] = pair(with_aof(), setup(&Program::subject()));
    loser.client().call(&["SET", "{h12860}", "stays"]).ok();
    take_slot(&winner);
    await_count(&loser, 1);
    assert_stray_keys_come_back(&loser, &winner);
}

#[test]
fn stray_keys_that_wait_for_another_snapshot_hold_up_no_failover() {
    let ours = Program::subject();
    let [loser, winner] = pair(setup(&ours), setup(&ours));
    let replica = replica_of(&loser, &winner, setup(&ours));
    await_count(&replica, KEYS);
    loser.client().call(&["CONFIG", "SET", "rdb-key-save-delay", "1000000000"]).ok();
    assert!(!loser.client().call(&["BGSAVE"]).is_error());
    wait::until_ok("the snapshot has begun", AGREE, || {
        let keys = info(&mut loser.client(), "persistence", "current_save_keys_total");
        (keys != "0").then_some(()).ok_or(keys)
    });
    take_slot(&winner);
    await_import(&loser, &winner);
    wait::until_ok("the replica has heard the claim", AGREE, || match line_of(&replica, &id(&winner))? {
        line if line.slots.iter().any(|slots| slots == SLOT) => Ok(()),
        line => Err(format!("{line:?}")),
    });
    take_over(&replica, &winner);
    await_synchronization(&loser);
}

#[test]
fn a_restarted_primary_saves_the_keys_of_a_slot_that_was_closed_in_the_middle_of_its_move() {
    let [source, target] = pair(setup(&Program::subject()), with_aof());
    begin_move(&source, &target, KEYS / 2);
    for node in [&source, &target] {
        node.client().call(&["CLUSTER", "SETSLOT", SLOT, "STABLE"]).ok();
    }
    target.client().call(&["CLUSTER", "SAVECONFIG"]).ok();
    let target = target.crash().start_again();
    await_service(&target);
    await_count(&target, 0);
    assert_stray_keys_come_back(&target, &source);
}

#[test]
fn a_primary_deletes_the_keys_of_a_slot_that_it_has_lost_while_it_was_down() {
    // A ping that only the replica has would make it take over.
    let [loser, winner] =
        pair(with_aof().with("repl-ping-replica-period", "3600"), setup(&Program::subject()));
    let replica = replica_of(&loser, &winner, setup(&Program::subject()));
    // These commands make the load long, and the keys of the slot come after them.
    let mut client = loser.client();
    client.call(&["EVAL", "for i = 1, 100000 do redis.call('INCR', KEYS[1]) end", "1", "{h12860}"]);
    (0..KEYS).for_each(|number| client.call(&["SET", &key(number), "late"]).ok());
    wait_in_sync(&mut client, &mut replica.client());
    let stopped = loser.crash();
    take_slot(&winner);
    let loser = stopped.start_again();
    await_agreement(&[&loser, &winner, &replica]);
    // The counter is left.
    await_count(&loser, 1);
    await_count(&replica, 1);

    // The AOF has the deletions: the keys do not come back with the slot.
    loser.client().call(&["CLUSTER", "SETSLOT", SLOT, "IMPORTING", &id(&winner)]).ok();
    take_slot(&loser);
    loser.client().call(&["SET", "{h12860}", "written after the deletions"]).ok();
    assert_eq!(count(&loser.crash().start_again()), 1);
}

#[test]
fn a_primary_deletes_the_keys_of_a_moved_slot_that_an_old_snapshot_has() {
    let ours = Program::subject();
    let [source, target] = pair(setup(&ours).with("enable-debug-command", "yes"), setup(&ours));
    source.client().call(&["SET", "{h12860}", "stays"]).ok();
    source.client().call(&["SAVE"]).ok();
    begin_move(&source, &target, KEYS);
    take_slot(&target);
    await_agreement(&[&source, &target]);
    source.client().call(&["CLUSTER", "SAVECONFIG"]).ok();
    let source = source.crash().start_again();
    await_count(&source, 1);
    source.client().call(&["DEBUG", "RELOAD", "NOSAVE"]).ok();
    await_count(&source, 1);
    assert_eq!(source.client().call(&["KEYS", "*"]).items(), [Value::Bulk(b"{h12860}".to_vec())]);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_node_without_its_nodes_conf_keeps_its_keys_whoever_claims_their_slot() {
    let [first, second] = pair(with_aof(), setup(&Program::subject()));
    let old_id = id(&first);
    let stopped = first.crash();
    std::fs::remove_file(stopped.dir().join("nodes.conf")).expect("the node has written it");
    let first = stopped.start_again();
    first.await_log("that no node claims");
    second.client().call(&["CLUSTER", "FORGET", &old_id]).ok();
    second.client().call(&["CLUSTER", "ADDSLOTSRANGE", "0", "8191"]).ok();
    first.client().call(&["CLUSTER", "MEET", "127.0.0.1", &second.port().to_string()]).ok();
    await_import(&first, &second);
    first.client().call(&["CLUSTER", "SAVECONFIG"]).ok();
    let first = first.crash().start_again();
    await_service(&first);
    redis_cli_ok(&["--cluster", "fix", &address(&second), "--cluster-yes"]);
    assert_all_are_served(&second);
}

#[test]
fn a_successor_deletes_the_keys_of_a_slot_that_its_shard_has_lost() {
    let ours = Program::subject();
    let [loser, winner] = pair(setup(&ours), setup(&ours));
    let replica = replica_of(&loser, &winner, with_aof());
    await_count(&replica, KEYS);
    let lost_id = id(&loser);
    drop(loser.crash());
    take_slot(&winner);
    wait::until_ok("the replica has heard the claim", AGREE, || match line_of(&replica, &id(&winner))? {
        line if line.slots.contains(&SLOT.to_owned()) => Ok(()),
        line => Err(format!("{line:?}")),
    });
    take_over(&replica, &winner);
    await_count(&replica, 0);
    assert_eq!(line_of(&replica, &id(&replica)).expect("it knows itself").slots, ["0-3299", "3301-8191"]);
    winner.client().call(&["CLUSTER", "FORGET", &lost_id]).ok();
    replica.client().call(&["CLUSTER", "FORGET", &lost_id]).ok();
    assert_stray_keys_come_back(&replica, &winner);
}

with_peers!(a_successor_deletes_the_keys_of_an_atomic_import_that_has_not_ended: redis_8);
fn a_successor_deletes_the_keys_of_an_atomic_import_that_has_not_ended(peer: &Program) {
    let [source, target] = pair(setup(peer), setup(peer));
    let replica = replica_of(&target, &source, setup(&Program::subject()));
    // The source sends the keys slowly, so that the import lasts. Their values are too long to wait in a buffer.
    let mut client = source.client();
    (0..10 * KEYS).for_each(|number| client.call(&["SET", &key(number), &"x".repeat(64 << 10)]).ok());
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "200000"]).ok();
    assert!(!target.client().call(&["CLUSTER", "MIGRATION", "IMPORT", SLOT, SLOT]).is_error());
    wait::until(AGREE, || (count(&replica) > 0).then_some(())).expect("keys of the import reach the replica");
    drop(target.crash());
    take_over(&replica, &source);
    await_count(&replica, 0);
    assert_eq!(count(&source), 10 * KEYS);
}
