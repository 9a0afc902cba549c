//! Tests what clients see of sync commit: which replies wait, and what a failover or a restart keeps.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ringslot_tests::client::{Client, ClientError};
use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_synchronization, create, moved_to, own_all_slots,
};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::count;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{wait, with_peers};

/// A node timeout that no test reaches, and one that tests wait for.
pub const NEVER: &str = "600000";
const SOON: &str = "2000";

pub fn setup(timeout: &str) -> Setup {
    let setup = Setup::subject(2).cluster().with("cluster-node-timeout", timeout);
    setup.with("sync-commit", "yes").with("repl-diskless-sync-delay", "0")
}

/// Waits until INFO has all these lines.
#[track_caller]
pub fn await_info(server: &Server, lines: &[&str]) {
    wait::until_ok("INFO has the lines", AGREE, || {
        let info = server.client().call(&["INFO", "everything"]).text();
        match lines.iter().all(|line| info.contains(line)) {
            true => Ok(()),
            false => Err(format!("{lines:?}\n{info}\n{}", server.log_tail())),
        }
    });
}

#[track_caller]
pub fn await_members(leader: &Server, members: usize) {
    await_info(leader, &["sync_commit_leads:1", &format!("sync_commit_members:{members}")]);
}

/// Repeats a command until it gets no error, and returns its reply.
#[track_caller]
pub fn served(server: &Server, command: &[&str]) -> Value {
    wait::until_ok("the command is served", AGREE, || match server.client().try_call(command) {
        Ok(reply) if !reply.is_error() => Ok(reply),
        other => Err(format!("{other:?}\n{}", server.log_tail())),
    })
}

/// Returns a primary with all slots, and a replica in its in-sync set.
pub fn shard(setup: Setup) -> (Server, Server) {
    let (primary, replica) = (setup.clone().start(), setup.start());
    own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_members(&primary, 2);
    (primary, replica)
}

/// Returns three primaries, of which the first has the keys `{b}..`, and a replica in the in-sync set of that one.
fn cluster(setup: &Setup) -> (Vec<Server>, Server) {
    let (primaries, replica): (Vec<_>, _) =
        ((0..3).map(|_| setup.clone().start()).collect(), setup.clone().start());
    create(&primaries.iter().collect::<Vec<_>>());
    add_replica(&replica, &primaries[0]);
    for server in [&primaries[0], &replica] {
        await_info(server, &["sync_commit_members:2", "sync_commit_voters:3"]);
    }
    // Only primaries that know the replica can vote for it.
    let all: Vec<&Server> = primaries.iter().chain([&replica]).collect();
    wait::until_ok("all know the replica", AGREE, || agree(&all));
    (primaries, replica)
}

/// Returns a client that has sent these commands in one piece.
fn sent(server: &Server, commands: &[&[&str]]) -> Client {
    let mut client = server.client();
    client
        .send_raw(&commands.iter().flat_map(|command| encode(command)).collect::<Vec<_>>())
        .expect("it is sent");
    client
}

/// Checks that a client has got nothing so far.
#[track_caller]
fn waits(client: Client) -> Client {
    let mut client = client.with_deadline(Duration::from_millis(50));
    assert_eq!(client.try_read(), Err(ClientError::Timeout(Vec::new())));
    client.with_deadline(AGREE)
}

#[track_caller]
fn next(client: &mut Client) -> Value {
    client.try_read().expect("a reply")
}

#[test]
fn a_reply_waits_for_the_replica_only_if_it_shows_a_change_that_the_replica_lacks() {
    let (primary, replica) = shard(setup(NEVER).with("notify-keyspace-events", "K$"));
    // The pipeline of these reads is divided between both cores.
    let quiet: Vec<_> = (0..8).map(|i| vec!["GET".to_owned(), format!("quiet{i}")]).collect();
    served(&primary, &["SET", "quiet0", "v"]);
    let mut subscriber = primary.client();
    subscriber.call(&["SUBSCRIBE", "__keyspace@0__:a"]);
    freeze(replica.pid());

    let writer = sent(&primary, &[&["INCR", "a"]]);
    await_info(&primary, &["cmdstat_incr:calls=1,"]);
    let mut other = primary.client();
    assert_eq!(other.pipeline(&quiet)[0].text(), "v");
    assert_eq!(other.call(&["PING"]).text(), "PONG");
    assert!(other.call(&["GET", "a", "b"]).is_error());
    let divided: Vec<Vec<&str>> =
        quiet.iter().map(|get| vec!["GET", &get[1]]).chain([vec!["GET", "a"]]).collect();
    let readers = [
        sent(&primary, &[&["GET", "a"]]),
        sent(&primary, &[&["DBSIZE"]]),
        sent(&primary, &[&["EVAL", "return redis.call('GET', KEYS[1])", "1", "a"]]),
        sent(&primary, &[&["BLPOP", "list", "0.01"]]),
        sent(&primary, &[&["PUBLISH", "news", "x"]]),
        sent(&primary, &divided.iter().map(Vec::as_slice).collect::<Vec<_>>()),
    ];
    let (mut writer, mut subscriber, mut readers) = (waits(writer), waits(subscriber), readers.map(waits));

    thaw(replica.pid());
    assert_eq!(next(&mut writer).integer(), 1);
    assert_eq!(next(&mut subscriber).items()[2].text(), "incrby");
    let one = Value::Bulk(b"1".to_vec());
    let first =
        [one.clone(), Value::Integer(2), one, Value::Null, Value::Integer(0), Value::Bulk(b"v".to_vec())];
    assert_eq!(readers.each_mut().map(next), first);
}

#[test]
fn the_pushes_of_a_transaction_that_takes_many_turns_wait_for_the_replica() {
    let (primary, replica) = shard(setup(NEVER).cores(1).with("notify-keyspace-events", "K$"));
    served(&primary, &["SET", "a", "old"]);
    let mut subscribers = ["__keyspace@0__:a", "news"].map(|channel| {
        let mut subscriber = primary.client();
        subscriber.call(&["SUBSCRIBE", channel]);
        subscriber
    });
    freeze(replica.pid());
    let long = ["EVAL", "for i = 1, 20000000 do end", "0"];
    let _writer =
        sent(&primary, &[&["MULTI"], &["SET", "a", "new"], &["PUBLISH", "news", "sent"], &long, &["EXEC"]]);
    await_info(&primary, &["cmdstat_eval:calls=1,"]);
    subscribers = subscribers.map(waits);
    thaw(replica.pid());
    assert_eq!(subscribers.each_mut().map(|subscriber| next(subscriber).items()[2].text()), ["set", "sent"]);
}

#[test]
fn a_change_of_all_keys_is_not_shown_on_any_core_before_the_replica_has_it() {
    let (primary, replica) = shard(setup(NEVER));
    // These keys are on different cores.
    let keys = ["a", "b"];
    keys.iter().for_each(|key| _ = served(&primary, &["SET", key, "v"]));
    freeze(replica.pid());
    let flusher = sent(&primary, &[&["FLUSHALL"]]);
    await_info(&primary, &["cmdstat_flushall:calls=1,"]);
    let mut readers = keys.map(|key| waits(sent(&primary, &[&["GET", key]])));
    let mut flusher = waits(flusher);
    thaw(replica.pid());
    next(&mut flusher).ok();
    assert_eq!(readers.each_mut().map(next), [Value::Null, Value::Null]);
}

#[test]
fn no_end_of_a_session_or_of_a_wait_lets_a_reply_pass() {
    let (primary, replica) = shard(setup(NEVER));
    served(&primary, &["SET", "k", "v"]);
    let blocked = sent(&primary, &[&["BLPOP", "list", "0"]]);
    await_info(&primary, &["blocked_clients:1"]);
    freeze(replica.pid());
    let mut writers = vec![sent(&primary, &[&["RPUSH", "list", "x"]])];
    for set in [["SET", "a", "v"], ["SET", "b", "v"]] {
        let pipelines: [&[&[&str]]; 5] = [
            &[&set, &["QUIT"]],
            &[&set, &["RESET"]],
            &[&set, &["WAIT", "0", "0"]],
            &[&set, &["BLPOP", "never", "0"]],
            &[&["CLIENT", "REPLY", "OFF"], &set, &["CLIENT", "REPLY", "ON"]],
        ];
        writers.extend(pipelines.map(|pipeline| sent(&primary, pipeline)));
    }
    await_info(&primary, &["cmdstat_rpush:calls=1,", "cmdstat_set:calls=11,"]);
    let (mut blocked, writers) = (waits(blocked), writers.into_iter().map(waits).collect::<Vec<_>>());
    thaw(replica.pid());
    assert_eq!(next(&mut blocked).items()[1].text(), "x");
    writers.into_iter().for_each(|mut writer| assert!(!next(&mut writer).is_error()));
}

#[test]
fn without_a_lease_each_read_waits_for_the_replica() {
    let (primary, replica) = shard(setup(NEVER).with("sync-commit-lease", "0"));
    served(&primary, &["SET", "k", "v"]);
    freeze(replica.pid());
    let mut reader = waits(sent(&primary, &[&["GET", "k"]]));
    thaw(replica.pid());
    assert_eq!(next(&mut reader).text(), "v");
}

#[test]
fn a_replica_that_has_not_heard_of_the_mode_serves_no_keys() {
    let (primary, replica) = (setup(NEVER).start(), setup(NEVER).start());
    own_all_slots(&primary);
    served(&primary, &["SET", "k", "v"]);
    let (mut client, id) = (replica.client(), primary.client().call(&["CLUSTER", "MYID"]).text());
    client.call(&["CLUSTER", "MEET", "127.0.0.1", &primary.port().to_string()]).ok();
    wait::until_ok("both agree", AGREE, || agree(&[&primary, &replica]));
    freeze(primary.pid());
    client.call(&["CLUSTER", "REPLICATE", &id]).ok();
    client.call(&["READONLY"]).ok();
    let reply = client.call(&["GET", "k"]);
    thaw(primary.pid());
    assert_eq!(moved_to(&reply), Some(primary.port()), "{reply:?}");
}

#[test]
fn a_replica_serves_no_keys_and_nobody_loads_old_data() {
    let (primary, replica) = shard(setup(NEVER).with("enable-debug-command", "yes"));
    served(&primary, &["SET", "k", "v"]);
    let mut client = replica.client();
    assert_eq!(client.call(&["DBSIZE"]).integer(), 1, "the write was there before its reply");
    client.call(&["READONLY"]).ok();
    assert_eq!(moved_to(&client.call(&["GET", "k"])), Some(primary.port()));
    for server in [&primary, &replica] {
        assert!(server.client().call(&["DEBUG", "RELOAD", "NOSAVE"]).text().contains("sync commit"));
    }
}

#[test]
fn a_replica_evicts_nothing_that_it_has_acknowledged() {
    let (primary, replica) = shard(setup(NEVER).with("maxmemory-policy", "allkeys-random"));
    replica.client().call(&["CONFIG", "SET", "replica-ignore-maxmemory", "no", "maxmemory", "1"]).ok();
    (0..20).for_each(|number| _ = served(&primary, &["SET", &number.to_string(), "v"]));
    assert_eq!(replica.client().call(&["DBSIZE"]).integer(), 20);
}

#[test]
fn replies_that_wait_for_a_replica_evict_no_key() {
    const KEYS: usize = 1_000;
    let (primary, replica) =
        shard(setup(NEVER).with("maxmemory", "20mb").with("maxmemory-policy", "allkeys-lru"));
    let sets: Vec<_> =
        (0..KEYS).map(|key| vec!["SET".to_owned(), key.to_string(), "x".repeat(4_000)]).collect();
    served(&primary, &["SET", "n", "0"]);
    primary.client().pipeline(&sets).iter().for_each(|reply| reply.ok());
    freeze(replica.pid());
    // Each client asks for 4 MB, and all together for several times the limit.
    let pipeline: Vec<&[&str]> = [&["INCR", "n"][..]].into_iter().chain([&["GET", "7"][..]; KEYS]).collect();
    let clients: Vec<Client> = (0..24).map(|_| sent(&primary, &pipeline).with_deadline(AGREE)).collect();
    let mut operator = primary.client();
    let is_held = || (count(&mut operator, "memory", "mem_not_counted_for_evict") > 8 << 20).then_some(());
    wait::until(AGREE, is_held).expect("the replies of the clients wait");
    let clients: Vec<Client> = clients.into_iter().map(waits).collect();
    let gets = operator.call(&["INFO", "commandstats"]).text();
    let gets =
        gets.split_once("cmdstat_get:calls=").and_then(|(_, rest)| rest.split(',').next()?.parse().ok());
    assert!(gets.is_some_and(|gets: usize| gets < clients.len() * KEYS / 2), "{gets:?} commands have run");
    assert_eq!(count(&mut operator, "stats", "evicted_keys"), 0);
    operator.call(&["CONFIG", "SET", "maxmemory", "0"]).ok();
    thaw(replica.pid());
    for mut client in clients {
        (0..=KEYS).for_each(|_| assert!(!next(&mut client).is_error()));
    }
}

#[test]
fn a_successor_has_the_delivery_counts_and_the_consumers_that_were_shown() {
    let (primary, replica) = shard(setup(NEVER).with("sync-commit-lease", "100"));
    served(&primary, &["XADD", "s", "1-0", "job", "bad"]);
    served(&primary, &["XGROUP", "CREATE", "s", "g", "0"]);
    for from in [">", "0", "0"] {
        served(&primary, &["XREADGROUP", "GROUP", "g", "worker", "STREAMS", "s", from]);
    }
    served(&primary, &["XREADGROUP", "GROUP", "g", "idle", "BLOCK", "1", "STREAMS", "s", ">"]);
    let shown = |server| {
        let deliveries =
            served(server, &["XPENDING", "s", "g", "-", "+", "1"]).items()[0].items()[3].integer();
        (deliveries, served(server, &["XINFO", "CONSUMERS", "s", "g"]).items().len())
    };
    assert_eq!(shown(&primary), (3, 2));
    replica.client().call(&["CLUSTER", "FAILOVER", "TAKEOVER"]).ok();
    assert_eq!(shown(&replica), (3, 2));
}

#[test]
fn a_silent_replica_is_dropped_unless_the_set_has_to_keep_it() {
    let (primary, replica) = shard(setup(SOON));
    freeze(replica.pid());
    assert_eq!(primary.client().with_deadline(AGREE).call(&["INCR", "k"]).integer(), 1);
    await_members(&primary, 1);

    primary.client().call(&["CONFIG", "SET", "min-sync-replicas", "1"]).ok();
    await_info(&primary, &["sync_commit_lacks_replicas:1"]);
    for command in [&["INCR", "k"][..], &["GET", "k"], &["DBSIZE"]] {
        assert!(primary.client().call(command).text().starts_with("NOREPLICAS "), "{command:?}");
    }
    thaw(replica.pid());
    assert_eq!(served(&primary, &["GET", "k"]).text(), "1");
}

#[test]
fn a_write_that_cannot_be_confirmed_ends_its_connection_without_a_reply() {
    let (primary, replica) = shard(setup(NEVER).with("min-sync-replicas", "1"));
    served(&primary, &["SET", "k", "1"]);
    freeze(replica.pid());
    let mut writer = sent(&primary, &[&["INCR", "k"]]).with_deadline(AGREE);
    await_info(&primary, &["cmdstat_incr:calls=1,"]);
    primary.client().call(&["CONFIG", "SET", "cluster-node-timeout", "200"]).ok();
    assert_eq!(writer.try_read(), Err(ClientError::Closed(Vec::new())));
    thaw(replica.pid());
}

#[test]
fn the_end_of_the_mode_lets_held_replies_leave_and_it_can_begin_again() {
    let (primary, replica) = shard(setup(NEVER));
    let mut operator = primary.client();
    served(&primary, &["SET", "k", "1"]);
    freeze(replica.pid());
    let mut writer = waits(sent(&primary, &[&["INCR", "k"]]));
    operator.call(&["CONFIG", "SET", "sync-commit", "no"]).ok();
    operator.call(&["CLUSTER", "SYNC", "OFF"]).ok();
    assert_eq!(next(&mut writer).integer(), 2);
    assert_eq!(writer.call(&["INCR", "k"]).integer(), 3);

    thaw(replica.pid());
    operator.call(&["CONFIG", "SET", "sync-commit", "yes"]).ok();
    await_members(&primary, 2);
    assert_eq!(writer.call(&["INCR", "k"]).integer(), 4);
}

#[test]
fn the_only_member_leads_again_if_its_files_have_all_that_it_has_acknowledged() {
    let mut server = setup(SOON).with("sync-commit-lease", "100").with("appendonly", "yes").start();
    own_all_slots(&server);
    await_members(&server, 1);
    assert_eq!(served(&server, &["INCR", "k"]).integer(), 1);
    server = server.crash().start_again();
    assert_eq!(served(&server, &["INCR", "k"]).integer(), 2);

    server.client().call(&["CONFIG", "SET", "appendonly", "no", "save", "3600 1"]).ok();
    server = server.stop().with("appendonly", "no").start_again();
    assert_eq!(served(&server, &["INCR", "k"]).integer(), 3);

    // The snapshot lacks the last write.
    server = server.crash().start_again();
    await_info(&server, &["loading:0", "sync_commit_is_member:0", "ACCEPT-LOSS"]);
    for command in [&["GET", "k"][..], &["DBSIZE"]] {
        assert!(server.client().call(command).text().starts_with("CLUSTERDOWN "), "{command:?}");
    }
    server.client().call(&["CLUSTER", "SYNC", "ACCEPT-LOSS"]).ok();
    assert_eq!(served(&server, &["GET", "k"]).text(), "2");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_primary_that_wakes_after_its_successor_has_written_shows_no_old_value() {
    let (primaries, replica) = cluster(&setup(SOON));
    let old = &primaries[0];
    served(old, &["SET", "{b}k", "old"]);
    await_members(old, 2);
    let mut reader = old.client().with_deadline(AGREE);
    reader.call(&["PING"]);
    freeze(old.pid());
    assert_eq!(served(&replica, &["SET", "{b}k", "new", "GET"]).text(), "old");
    reader.send(&["GET", "{b}k"]).expect("it is sent");
    thaw(old.pid());
    let reply = reader.try_read();
    assert!(matches!(reply, Ok(Value::Error(_)) | Err(ClientError::Closed(_))), "{reply:?}");
    await_members(&replica, 2);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_manual_failover_answers_every_command_and_keeps_every_write() {
    let (primaries, replica) = cluster(&setup(NEVER));
    let (old, written) = (&primaries[0], AtomicU64::new(0));
    let is_given_up = AtomicBool::new(false);
    served(old, &["SET", "{b}k", "0"]);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let (mut client, pipeline) =
                    (old.client().with_deadline(AGREE), [vec!["GET", "{b}k"], vec!["INCR", "{b}k"]]);
                while let [_, Value::Integer(_)] = client.pipeline(&pipeline)[..] {
                    written.fetch_add(1, Ordering::Relaxed);
                    assert!(!is_given_up.load(Ordering::Relaxed), "{}", replica.log_tail());
                }
                assert_eq!(moved_to(&client.call(&["GET", "{b}k"])), Some(replica.port()));
            });
        }
        wait::until(AGREE, || (written.load(Ordering::Relaxed) > 50).then_some(()));
        // On a busy machine, a manual failover may be called off.
        let has_ended = wait::until(AGREE, || {
            replica.client().call(&["CLUSTER", "FAILOVER"]);
            let is_primary =
                || replica.client().call(&["INFO", "replication"]).text().contains("role:master");
            wait::until(Duration::from_secs(12), || is_primary().then_some(()))
        });
        is_given_up.store(has_ended.is_none(), Ordering::Relaxed);
    });
    // The lease would last five minutes if the old primary had not given it up.
    assert_eq!(served(&replica, &["GET", "{b}k"]).text(), written.into_inner().to_string());
    await_members(&replica, 2);
    assert_eq!(count(&mut replica.client(), "stats", "sync_full"), 0);
}

with_peers!(a_replica_without_the_mode_does_not_keep_the_slots_that_it_takes: valkey);

fn a_replica_without_the_mode_does_not_keep_the_slots_that_it_takes(program: &Program) {
    let (primary, _member) = shard(setup(NEVER));
    let stranger = Setup::of(program).cluster().start();
    add_replica(&stranger, &primary);
    await_synchronization(&stranger);
    served(&primary, &["SET", "k", "v"]);
    stranger.client().call(&["CLUSTER", "FAILOVER", "TAKEOVER"]).ok();
    await_info(&stranger, &["role:slave", &format!("master_port:{}", primary.port())]);
    assert_eq!(served(&primary, &["SET", "k", "w", "GET"]).text(), "v");
    await_members(&primary, 2);
}
