//! Cores park and wake, and clients notice nothing but the numbers in INFO.

use std::collections::BTreeSet;
use std::time::Duration;

use ringslot_tests::active_cores::{self, await_active, force};
use ringslot_tests::client::Client;
use ringslot_tests::launcher::{Launcher, free_row};
use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_synchronization, commands_of_cores, is_primary, join_halves,
    own_all_slots, slots,
};
use ringslot_tests::replicas::{count, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::together::numbered;
use ringslot_tests::wait;

const PATIENCE: Duration = Duration::from_secs(60);
const KEYS: usize = 400;
/// The numbers of active cores through which a test goes.
const STEPS: [u64; 4] = [4, 3, 2, 1];

/// Sets up a node with four cores that may park, whatever the environment says.
fn setup() -> Setup {
    Setup::subject(4).with("cores", "4").with("min-active-cores", "1").with("repl-diskless-sync-delay", "0")
}

/// Starts a node, and waits until it has parked by itself.
fn parked(setup: Setup) -> (Server, Client) {
    let server = setup.start();
    let mut client = server.client();
    await_active(&mut client, 1);
    (server, client)
}

/// Sends a command for each key, whose number takes the place of `#`. None may fail.
#[track_caller]
fn for_each_key(client: &mut Client, command: &str) -> Vec<Value> {
    let command =
        |number: usize| command.split(' ').map(|word| word.replace('#', &number.to_string())).collect();
    let replies = client.pipeline(&(0..KEYS).map(command).collect::<Vec<Vec<String>>>());
    assert_eq!(replies.iter().find(|reply| reply.is_error()), None);
    replies
}

#[track_caller]
fn await_info(client: &mut Client, section: &str, field: &str, value: &str) {
    wait::until_ok(field, PATIENCE, || {
        let found = info(client, section, field);
        (found == value).then_some(()).ok_or(found)
    });
}

fn digest(client: &mut Client) -> Value {
    client.call(&["DEBUG", "DIGEST"])
}

#[test]
fn the_suites_do_not_fall_back_to_one_core() {
    let dir = TempDir::new("parking");
    let (server, cluster) = (Setup::subject(2).with("cores", "2").start(), Launcher::start(dir.path(), 3, 2));
    for mut client in [server.client(), Client::to_port(cluster.ports()[0])] {
        match active_cores::directive() {
            Some(active_cores::ALL) => assert_eq!(count(&mut client, "server", "active_cores"), 2),
            Some(_) => [1, 2, 1].into_iter().for_each(|cores| await_active(&mut client, cores)),
            None => await_active(&mut client, 1),
        }
    }
    if std::env::var_os("RINGSLOT_TEST_ACTIVE_CORES").is_none() {
        let mut client = server.client();
        for_each_key(&mut client, "SET key:# #");
        assert!(commands_of_cores(&mut client).1 > 0, "no command has crossed cores");
        assert_eq!(count(&mut client, "server", "active_cores_changes"), 0);
    }
}

#[test]
fn the_directive_sets_the_least_number_and_debug_overrides_it() {
    let (_server, mut client) = parked(setup());
    for (value, cores) in [("2", 2), ("all", 4), ("3", 3), ("1000", 4), ("1", 1)] {
        client.call(&["CONFIG", "SET", "min-active-cores", value]).ok();
        assert_eq!(client.call(&["CONFIG", "GET", "min-active-cores"]).items()[1].text(), value);
        await_active(&mut client, cores);
    }
    for value in ["0", "-1", "some", "", "1025"] {
        assert!(client.call(&["CONFIG", "SET", "min-active-cores", value]).is_error(), "{value}");
        assert!(client.call(&["DEBUG", "ACTIVE-CORES", value]).is_error(), "{value}");
    }
    assert!(client.call(&["DEBUG", "ACTIVE-CORES", "5"]).is_error());
    force(&mut client, 3);
    client.call(&["DEBUG", "ACTIVE-CORES", "auto"]).ok();
    await_active(&mut client, 1);
}

#[test]
fn heavy_commands_wake_cores_if_there_are_processors_and_these_park_again() {
    wakes_cores_and_these_park_again(|key| vec!["LCS", key, key, "LEN"]);
}

#[test]
fn steady_heavy_scripts_wake_cores() {
    // The first script ends in one step, and the second takes about ten.
    for script in [
        "for _ = 1, 5e4 do end return redis.call('STRLEN', KEYS[1])",
        "for _ = 1, 2e6 do end return redis.call('STRLEN', KEYS[1])",
    ] {
        wakes_cores_and_these_park_again(|key| vec!["EVAL", script, "1", key]);
    }
}

/// Lets clients repeat a command that returns the length of its key's value, until the controller wakes cores.
fn wakes_cores_and_these_park_again(command: impl Fn(&str) -> Vec<&str> + Sync) {
    let (server, mut client) = parked(setup());
    force(&mut client, 1);
    for_each_key(&mut client, "SETRANGE text:# 999 x");
    client.call(&["DEBUG", "ACTIVE-CORES", "auto"]).ok();
    let has_processors = std::thread::available_parallelism().expect("Linux tells it").get() > 1;
    let before = count(&mut client, "server", "active_cores_changes");
    // Worker 0 watches, and ends the others, which send without a pause.
    numbered(9, u64::MAX, |number, rounds| {
        let (mut client, key) = (server.client(), format!("text:{number}"));
        if number == 0 {
            return wait::until_ok("cores wake", PATIENCE, || {
                let has_woken = count(&mut client, "server", "active_cores_changes") > before;
                (has_woken == has_processors).then_some(()).ok_or(format!("woken: {has_woken}"))
            });
        }
        while rounds.goes_on() {
            assert_eq!(client.call(&command(&key)).integer(), 1000);
        }
    });
    await_active(&mut client, 1);
}

#[test]
fn keys_their_ttls_and_a_scan_survive() {
    let (_server, mut client) = parked(setup());
    for command in ["SET text:# # EX 1000", "HSET hash:# field #", "ZADD sorted:# # member"] {
        for_each_key(&mut client, command);
    }
    let state = |client: &mut Client| {
        (digest(client), client.call(&["DBSIZE"]), for_each_key(client, "PEXPIRETIME text:#"))
    };
    let (before, mut cursor, mut seen) = (state(&mut client), "0".to_owned(), BTreeSet::new());
    let mut steps = STEPS.into_iter();
    loop {
        let reply = client.call(&["SCAN", &cursor, "COUNT", "150"]);
        seen.extend(reply.items()[1].items().iter().map(Value::text));
        cursor = reply.items()[0].text();
        if cursor == "0" {
            break;
        }
        if let Some(cores) = steps.next() {
            force(&mut client, cores);
            assert!(state(&mut client) == before, "with {cores} cores");
        }
    }
    assert_eq!((seen.len(), steps.len()), (3 * KEYS, 0));
    for_each_key(&mut client, "PEXPIRE text:# 200");
    force(&mut client, 2);
    await_info(&mut client, "stats", "expired_keys", &KEYS.to_string());
}

#[test]
fn no_write_is_lost_or_repeated_while_cores_come_and_go() {
    let (server, mut client) = parked(setup());
    client.call(&["DEBUG", "ACTIVE-CORES", "random"]).ok();
    numbered(4, 1, |number, _| {
        let (mut client, mut round) = (server.client(), 0);
        wait::until_ok("cores park and wake", PATIENCE, || {
            round += 1;
            assert_eq!(
                for_each_key(&mut client, &format!("INCR {number}:#")),
                vec![Value::Integer(round); KEYS]
            );
            let changes = count(&mut client, "server", "active_cores_changes");
            (changes > 6).then_some(()).ok_or(format!("{changes} changes"))
        });
    });
}

#[test]
fn blocked_clients_subscribers_and_watchers_are_served_after_a_change() {
    let (server, mut client) = parked(setup());
    let keys: Vec<String> = (0..12).map(|number| format!("{number}:queue")).collect();
    for cores in STEPS {
        let begin = |key: &String| {
            let [mut blocked, mut subscriber, mut watcher] = [(); 3].map(|()| server.client());
            blocked.send(&["BLPOP", key, "0"]).expect("it is sent");
            subscriber.call(&["SUBSCRIBE", &format!("{key}:{cores}")]);
            watcher.call(&["WATCH", key]).ok();
            [blocked, subscriber, watcher]
        };
        let waiting: Vec<_> = keys.iter().map(begin).collect();
        await_info(&mut client, "clients", "blocked_clients", &keys.len().to_string());
        force(&mut client, cores);
        for (key, [mut blocked, mut subscriber, mut watcher]) in keys.iter().zip(waiting) {
            assert_eq!(client.call(&["RPUSH", key, "job"]).integer(), 1);
            assert_eq!(blocked.try_read().expect("a reply").items()[1].text(), "job");
            assert_eq!(client.call(&["PUBLISH", &format!("{key}:{cores}"), "news"]).integer(), 1);
            assert_eq!(subscriber.try_read().expect("a message").items()[2].text(), "news");
            assert_eq!(watcher.pipeline(&[vec!["MULTI"], vec!["EXEC"]])[1], Value::Null);
        }
    }
}

/// Changes all keys with each number of cores, while a snapshot is held back by `rdb-key-save-delay`.
fn write_during_snapshot(client: &mut Client) {
    await_info(client, "persistence", "rdb_bgsave_in_progress", "1");
    for cores in STEPS {
        force(client, cores);
        for_each_key(client, "INCR changed:#");
    }
    assert_eq!(info(client, "persistence", "rdb_bgsave_in_progress"), "1");
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
    await_info(client, "persistence", "rdb_bgsave_in_progress", "0");
}

fn with_slow_snapshots() -> (Server, Client) {
    let (server, mut client) = parked(setup().with("rdb-key-save-delay", "200000"));
    for_each_key(&mut client, "MSET changed:# # a:# # b:# # c:# #");
    (server, client)
}

#[test]
fn a_snapshot_shows_the_moment_of_its_start() {
    let (server, mut client) = with_slow_snapshots();
    let before = digest(&mut client);
    assert!(!client.call(&["BGSAVE"]).is_error());
    write_during_snapshot(&mut client);
    let server = server.crash().start_again();
    await_active(&mut server.client(), 1);
    assert_eq!(digest(&mut server.client()), before);
}

#[test]
fn a_replica_gets_all_keys_and_writes() {
    let ((primary, mut writer), (_replica, mut reader)) = (with_slow_snapshots(), parked(setup()));
    follow(&mut reader, primary.port());
    write_during_snapshot(&mut writer);
    for cores in [2, 1] {
        wait_in_sync(&mut writer, &mut reader);
        force(&mut reader, cores);
        for_each_key(&mut writer, "COPY changed:# a:# REPLACE");
        for_each_key(&mut writer, "INCR changed:#");
    }
    wait_in_sync(&mut writer, &mut reader);
    assert_eq!(digest(&mut reader), digest(&mut writer));
    assert_eq!(count(&mut writer, "stats", "sync_full"), 1);
}

#[test]
fn the_ports_of_parked_cores_serve_their_slots() {
    let base = free_row(4);
    let setup =
        setup().cluster().with("cluster-core-ports", "yes").with("cluster-core-base-port", &base.to_string());
    let (server, mut client) = parked(setup.with("cluster-announce-ip", "127.0.0.1"));
    own_all_slots(&server);
    let ranges = slots(&mut client).expect("CLUSTER SLOTS");
    let core_of = |slot: &Value| {
        ranges.iter().find(|range| slot.integer() <= range.1).expect("a range").2 as u16 - base
    };
    let homes: Vec<u16> =
        for_each_key(&mut client, "CLUSTER KEYSLOT key:#").iter().map(core_of).take(60).collect();
    assert_eq!(homes.iter().collect::<BTreeSet<_>>().len(), 4);
    let mut of_cores = [0, 1, 2, 3].map(|core| Client::to_port(base + core));
    for (round, cores) in (1..).zip([1, 4, 2]) {
        force(&mut client, cores);
        assert_eq!(slots(&mut client).expect("CLUSTER SLOTS"), ranges);
        for (number, &core) in homes.iter().enumerate() {
            assert_eq!(
                of_cores[usize::from(core)].call(&["INCR", &format!("key:{number}")]).integer(),
                round
            );
        }
    }
}

#[test]
fn a_primary_whose_only_active_core_is_stuck_is_replaced() {
    let setup = setup().cluster().with("cluster-node-timeout", "500").with("cluster-replicas-vote", "yes");
    let [primary, other, replica] = [(); 3].map(|()| setup.clone().start());
    join_halves(&primary, &other);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    wait::until_ok("all know the replica", AGREE, || agree(&[&primary, &other, &replica]));
    let mut client = primary.client();
    force(&mut client, 1);
    client.send(&["DEBUG", "SLEEP-CORE", "100", "0"]).expect("it is sent");
    wait::until_ok("the replica leads", PATIENCE, || {
        is_primary(&replica).then_some(()).ok_or(replica.log_tail())
    });
}
