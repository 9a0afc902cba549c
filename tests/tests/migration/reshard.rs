//! Tests moving slots between nodes with redis-cli while clients write.

use ringslot_tests::client::Client;
use ringslot_tests::counters::Counters;
use ringslot_tests::nodes::{AGREE, agree, create, my_id, redis_cli, redis_cli_ok};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::count;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::wait;
use ringslot_tests::with_reference_and_peers;
use std::sync::atomic::{AtomicBool, Ordering};

/// How many slots are moved, beginning with slot 0.
const SLOTS: i64 = 12;
/// How many keys each hash tag has.
const KEYS: usize = 40;

fn node(program: &Program) -> Server {
    Setup::of(program).cluster().with("cluster-node-timeout", "5000").start()
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

/// Returns hash tags whose slots are moved.
fn tags(client: &mut Client) -> Vec<String> {
    let names = (0..).map(|number| format!("t{number}"));
    names.filter(|tag| client.call(&["CLUSTER", "KEYSLOT", tag]).integer() < SLOTS).take(6).collect()
}

with_reference_and_peers!(slots_move_between_ringslot_and_redis_under_load_and_no_write_is_lost);
fn slots_move_between_ringslot_and_redis_under_load_and_no_write_is_lost(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let servers = [node(&ours), node(&ours), node(&theirs)];
    create(&servers.each_ref());
    let ids: Vec<String> = servers.iter().map(|server| my_id(&mut server.client())).collect();
    let tags = tags(&mut servers[0].client());
    let keys = |writer: usize| -> Vec<String> {
        tags.iter().flat_map(|tag| (0..KEYS).map(move |n| format!("{writer}:{{{tag}}}:{n}"))).collect()
    };
    let stop = AtomicBool::new(false);
    std::thread::scope(|threads| {
        let writers: Vec<_> = (0..2)
            .map(|writer| {
                let (stop, mut counters) = (&stop, Counters::new(servers[writer].port(), keys(writer)));
                threads.spawn(move || {
                    while !stop.load(Ordering::Relaxed) {
                        counters.count_up(0..counters.len());
                    }
                    counters
                })
            })
            .collect();
        // Each node gives the slots to the next one: from Ringslot to Ringslot, to Redis, and back.
        for from in 0..3 {
            redis_cli_ok(&[
                "--cluster",
                "reshard",
                &address(&servers[0]),
                "--cluster-from",
                &ids[from],
                "--cluster-to",
                &ids[(from + 1) % 3],
                "--cluster-slots",
                &SLOTS.to_string(),
                "--cluster-yes",
            ]);
            wait::until_ok("the nodes agree on who has the slots", AGREE, || agree(&servers.each_ref()));
        }
        stop.store(true, Ordering::Relaxed);
        for writer in writers {
            let mut counters = writer.join().expect("every write was served");
            counters.count_up(0..counters.len());
        }
    });
}

with_reference_and_peers!(migrate_moves_keys_to_redis_and_back);
fn migrate_moves_keys_to_redis_and_back(peer: &Program) {
    let (ours, theirs) = (Setup::subject(2).start(), Setup::of(peer).start());
    let (mut here, mut there) = (ours.client(), theirs.client());
    let (to, back) = (theirs.port().to_string(), ours.port().to_string());
    let ok = Value::Simple("OK".into());
    let error = |text: &str| Value::Error(text.into());
    here.call(&["MSET", "a", "1", "b", "2", "c", "3"]).ok();
    here.call(&["PEXPIRE", "b", "100000"]);
    let listed = ["MIGRATE", "127.0.0.1", &to, "", "0", "5000", "KEYS", "a", "none", "b", "c"];
    assert_eq!(here.call(&listed), ok);
    assert_eq!(here.call(&["EXISTS", "a", "b", "c"]).integer(), 0);
    assert_eq!(count(&mut here, "stats", "migrate_cached_sockets"), 1, "the connection is kept");
    assert_eq!(there.call(&["MGET", "a", "b", "c"]).items().len(), 3);
    assert!((1..=100_000).contains(&there.call(&["PTTL", "b"]).integer()));
    assert_eq!(here.call(&listed), Value::Simple("NOKEY".into()));
    assert_eq!(there.call(&["MIGRATE", "127.0.0.1", &back, "a", "3", "5000"]), ok);
    here.call(&["SELECT", "3"]).ok();
    assert_eq!(here.call(&["GET", "a"]).text(), "1");
    let one = |db: &'static str, option: &'static str| ["MIGRATE", "127.0.0.1", &to, "a", db, "5000", option];
    assert_eq!(here.call(&one("0", "COPY")), ok);
    let taken = "ERR Target instance replied with error: BUSYKEY Target key name already exists.";
    assert_eq!(here.call(&one("0", "COPY")), error(taken));
    assert_eq!(
        here.call(&one("99", "COPY")),
        error("ERR Target instance replied with error: ERR DB index is out of range")
    );
    assert_eq!(here.call(&["EXISTS", "a"]).integer(), 1, "what was refused stays");
    assert_eq!(here.call(&one("0", "REPLACE")), ok);
    assert_eq!(here.call(&["EXISTS", "a"]).integer(), 0);
    here.call(&["SET", "a", "2"]).ok();
    drop(there);
    let _stopped = theirs.stop();
    assert_eq!(here.call(&one("0", "REPLACE")), error("IOERR error or timeout connecting to the client"));
    assert_eq!(here.call(&["GET", "a"]).text(), "2");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn redis_cli_adds_fills_and_removes_a_node() {
    let program = Program::subject();
    let servers = [node(&program), node(&program), node(&program)];
    create(&servers.each_ref());
    let added = node(&program);
    redis_cli_ok(&["--cluster", "add-node", &address(&added), &address(&servers[0])]);
    let all = [&servers[0], &servers[1], &servers[2], &added];
    wait::until_ok("the new node is known", AGREE, || agree(&all));
    let mut counters = Counters::new(servers[0].port(), (0..200).map(|number| format!("key:{number}")));
    counters.count_up(0..200);
    let (id, first) = (my_id(&mut added.client()), my_id(&mut servers[0].client()));
    let reshard = |from: &str, to: &str| {
        let (entry, slots) = (address(&servers[1]), "40");
        let args = ["--cluster", "reshard", &entry, "--cluster-from", from, "--cluster-to", to];
        redis_cli_ok(&[&args[..], &["--cluster-slots", slots, "--cluster-yes"]].concat());
        wait::until_ok("the nodes agree", AGREE, || agree(&all));
    };
    reshard(&first, &id);
    reshard(&id, &first);
    redis_cli_ok(&["--cluster", "del-node", &address(&servers[0]), &id]);
    wait::until_ok("the node is forgotten", AGREE, || agree(&servers.each_ref()));
    let calls = redis_cli_ok(&["--cluster", "call", &address(&servers[0]), "DBSIZE"]);
    assert_eq!(calls.matches("127.0.0.1").count(), 3, "{calls}");
    let keys: i64 = servers.iter().map(|server| server.client().call(&["DBSIZE"]).integer()).sum();
    assert_eq!(keys, 200);
    counters.count_up(0..200);
}

/// This repairs an interrupted `reshard`, which is the most common problem, and tests the commands of redis-cli that
/// copy whole data sets.
#[test]
#[ignore = "needs Redis: make test-all"]
fn redis_cli_imports_saves_and_mends_a_slot_left_half_moved() {
    let program = Program::subject();
    let servers = [node(&program), node(&program), node(&program)];
    create(&servers.each_ref());
    let entry = address(&servers[0]);
    let alone = Setup::of(&Program::reference()).start();
    let mut source = alone.client();
    (0..50).for_each(|n| source.call(&["SET", &format!("{{b}}:{n}"), "1"]).ok());
    let from = address(&alone);
    redis_cli_ok(&["--cluster", "import", &entry, "--cluster-from", &from, "--cluster-copy"]);
    let again = redis_cli(&["--cluster", "import", &entry, "--cluster-from", &from]);
    assert!(String::from_utf8_lossy(&again.stdout).contains("BUSYKEY"), "{again:?}");
    redis_cli_ok(&["--cluster", "import", &entry, "--cluster-from", &from, "--cluster-replace"]);
    assert_eq!(source.call(&["DBSIZE"]).integer(), 0, "they have moved");

    // "b" is in the first third of the slots. Most of its keys have moved when the move stops, so redis-cli gives the slot
    // to the second node. That node's claim may reach the first one before redis-cli does.
    let [mut here, mut there] = [&servers[0], &servers[1]].map(Server::client);
    let slot = here.call(&["CLUSTER", "KEYSLOT", "b"]).integer().to_string();
    there.call(&["CLUSTER", "SETSLOT", &slot, "IMPORTING", &my_id(&mut here)]).ok();
    here.call(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &my_id(&mut there)]).ok();
    let port = servers[1].port().to_string();
    for n in 0..30 {
        here.call(&["MIGRATE", "127.0.0.1", &port, &format!("{{b}}:{n}"), "0", "5000"]).ok();
    }
    redis_cli_ok(&["--cluster", "fix", &entry, "--cluster-yes"]);
    wait::until_ok("the slot has one owner", AGREE, || agree(&servers.each_ref()));
    let names = (0..50).map(|n| format!("{{b}}:{n}"));
    let found = names.filter(|name| there.call(&["GET", name]) == Value::Bulk(b"1".to_vec()));
    assert_eq!(found.count(), 50, "all keys are with the slot");
    redis_cli_ok(&["--cluster", "check", &entry]);

    let backup = TempDir::new("backup");
    redis_cli_ok(&["--cluster", "backup", &entry, &backup.path().to_string_lossy()]);
    assert_eq!(
        std::fs::read_dir(backup.path()).expect("a directory").count(),
        4,
        "three data sets and a list"
    );
}
