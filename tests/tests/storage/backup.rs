//! Tests `ringslot backup`, `restore` and `export` with nodes of Ringslot and Redis, and with sync commit.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use ringslot_tests::client::Client;
use ringslot_tests::counters::Counters;
use ringslot_tests::nodes::{
    AGREE, add_replica, agree, await_in_sync_set, create, info, my_id, redis_cli_ok, slots,
};
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::differences;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::{run, run_ok};
use ringslot_tests::values::make;
use ringslot_tests::wait;
use ringslot_tests::with_reference_and_peers;

const LUA: &str = "#!lua name=mylib\nredis.register_function('answer', function() return 42 end)";

fn alone(program: &Program) -> Server {
    Setup::of(program).with("repl-diskless-sync-delay", "0").start()
}

fn cluster(programs: &[Program], has_sync_commit: bool) -> Vec<Server> {
    let node = |program: &Program| {
        let setup = Setup::of(program).cluster().with("repl-diskless-sync-delay", "0");
        if has_sync_commit { setup.with("sync-commit", "yes") } else { setup }.start()
    };
    let servers: Vec<Server> = programs.iter().map(node).collect();
    match &servers[..] {
        // redis-cli makes no cluster of two primaries.
        [one, other] => join(one, other),
        servers => create(&servers.iter().collect::<Vec<_>>()),
    }
    servers
}

/// Makes a cluster of two nodes, and waits until both serve.
fn join(one: &Server, other: &Server) {
    for (server, epoch, first, last) in [(one, "1", "0", "8191"), (other, "2", "8192", "16383")] {
        server.client().call(&["CLUSTER", "SET-CONFIG-EPOCH", epoch]).ok();
        server.client().call(&["CLUSTER", "ADDSLOTSRANGE", first, last]).ok();
    }
    one.client().call(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()]).ok();
    wait::until_ok("both nodes serve", AGREE, || {
        let states = [one, other].map(|server| info(&mut server.client(), "cluster_state"));
        match states.iter().all(|state| state.as_deref() == Ok("ok")) {
            true => agree(&[one, other]),
            false => Err(format!("{states:?}")),
        }
    });
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

fn text(path: &Path) -> &str {
    path.to_str().expect("our own name")
}

#[test]
fn an_index_stays_if_the_backup_has_another_under_the_name_of_its_alias() {
    let (server, dir) = (Setup::subject(1).start(), TempDir::new("backup"));
    let (mut client, backup) = (server.client(), dir.path().join("backup"));
    client.call(&["FT.CREATE", "books", "SCHEMA", "shelf", "TAG"]).ok();
    run_ok(&["backup", "--from", &address(&server), "--to", text(&backup)]);
    client.call(&["FT.DROPINDEX", "books"]).ok();
    client.call(&["FT.CREATE", "later", "SCHEMA", "shelf", "TAG"]).ok();
    client.call(&["FT.ALIASADD", "books", "later"]).ok();
    run_ok(&["restore", "--from", text(&backup), "--to", &address(&server), "--replace"]);
    let names: Vec<String> = client.call(&["FT._LIST"]).items().iter().map(Value::text).collect();
    assert_eq!(names, ["books", "later"]);
}

#[test]
fn an_index_keeps_its_synonyms_and_its_tags_on_a_node_that_announces_valkey() {
    let (server, dir) = (Setup::subject(1).start(), TempDir::new("backup"));
    let (mut client, backup) = (server.client(), dir.path().join("backup"));
    client.call(&["FT.CREATE", "notes", "ON", "JSON", "SCHEMA", "$.t", "AS", "t", "TAG", "$.w", "TEXT"]).ok();
    client.call(&["FT.SYNUPDATE", "notes", "group", "big", "large"]).ok();
    client.call(&["JSON.SET", "note", "$", r#"{"t":"a,b","w":"big"}"#]).ok();
    run_ok(&["backup", "--from", &address(&server), "--to", text(&backup)]);
    client.call(&["FLUSHALL"]).ok();
    crate::commands::like_valkey::announce_valkey(&mut client);
    run_ok(&["restore", "--from", text(&backup), "--to", &address(&server)]);
    let totals = ["large", "@t:{a,b}", "@t:{a}"]
        .map(|query| crate::commands::search::total(&mut client, "notes", query));
    assert_eq!(totals, [1, 1, 0]);
}

/// Returns which of the keys are on any of the servers. Panics if a server has a key twice or one that is not its own.
fn present(servers: &[Server], keys: usize) -> Vec<bool> {
    let mut found = vec![false; keys];
    for server in servers {
        let mut client = server.client();
        let Value::Array(names) = client.call(&["KEYS", "*"]) else { panic!("no list of keys") };
        for name in names {
            let number: usize = name.text().strip_prefix("key:").expect("our key").parse().expect("a number");
            assert!(!std::mem::replace(&mut found[number], true), "key {number} is there twice");
        }
    }
    found
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_mixed_cluster_under_load_is_restored_into_more_and_fewer_primaries() {
    back_up_under_load(Program::reference(), false);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn with_sync_commit_a_cluster_under_load_is_restored_into_more_and_fewer_primaries() {
    back_up_under_load(Program::subject(), true);
}

fn back_up_under_load(theirs: Program, has_sync_commit: bool) {
    const KEYS: usize = 400_000;
    let ours = Program::subject();
    let servers = cluster(&[ours.clone(), theirs.clone(), ours.clone()], has_sync_commit);
    let _member = has_sync_commit.then(|| {
        let replica = Setup::of(&ours).cluster().with("sync-commit", "yes").start();
        add_replica(&replica, &servers[0]);
        await_in_sync_set(&replica, 2);
        replica
    });
    let (directory, stop, acknowledged) =
        (TempDir::new("backup"), AtomicBool::new(false), AtomicUsize::new(0));
    let backup = directory.path().join("monday");
    let before = std::thread::scope(|threads| {
        threads.spawn(|| {
            let mut counters = Counters::new(servers[0].port(), (0..KEYS).map(|key| format!("key:{key}")));
            for first in (0..KEYS).step_by(100) {
                if stop.load(Ordering::Relaxed) {
                    return;
                }
                counters.count_up(first..first + 100);
                acknowledged.store(first + 100, Ordering::Relaxed);
            }
        });
        let written = || (acknowledged.load(Ordering::Relaxed) > 20_000).then_some(());
        wait::until(AGREE, written).expect("the writer gets ahead");
        let before = acknowledged.load(Ordering::Relaxed);
        let answer = run(&["backup", "--from", &address(&servers[2]), "--to", text(&backup)]);
        stop.store(true, Ordering::Relaxed);
        assert_eq!(answer.code, 0, "{}", answer.text);
        before
    });
    assert!(before < KEYS, "the writer was still writing");
    let manifest = fs::read_to_string(backup.join("manifest.json")).expect("a manifest");
    assert_eq!(manifest.matches("\"sha256\"").count(), 3, "{manifest}");

    for programs in [vec![ours.clone(), theirs.clone()], vec![ours.clone(); 5]] {
        let target = cluster(&programs, has_sync_commit);
        let report = run_ok(&["restore", "--from", text(&backup), "--to", &address(&target[1])]);
        let found = present(&target, KEYS);
        assert!(found[..before].iter().all(|found| *found), "an acknowledged write is missing: {report}");
        let restored = found.iter().filter(|found| **found).count();
        assert!(report.contains(&format!("Restored keys: {restored}.")), "{report}");

        let again = run(&["restore", "--from", text(&backup), "--to", &address(&target[0])]);
        assert!(again.code == 1 && again.text.contains("has keys"), "{}", again.text);
        let merged = run_ok(&["restore", "--merge", "--from", text(&backup), "--to", &address(&target[0])]);
        assert!(merged.contains(&format!("stay as they are: {restored}.")), "{merged}");
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn slots_that_move_are_in_the_backup() {
    const KEYS: usize = 20_000;
    let servers = cluster(&vec![Program::subject(); 3], false);
    let mut counters = Counters::new(servers[0].port(), (0..KEYS).map(|key| format!("key:{key}")));
    counters.count_up(0..KEYS);
    let ids: Vec<String> = servers.iter().map(|server| my_id(&mut server.client())).collect();
    let mut has_followed = false;
    let (directory, entry, stop) = (TempDir::new("moving"), address(&servers[0]), AtomicBool::new(false));
    std::thread::scope(|threads| {
        threads.spawn(|| {
            for from in (0..3).cycle() {
                if stop.load(Ordering::Relaxed) {
                    return;
                }
                let (from, to) = (&ids[from], &ids[(from + 1) % 3]);
                let slots = ["--cluster-slots", "300", "--cluster-yes"];
                let ends = ["--cluster-from", from, "--cluster-to", to];
                redis_cli_ok(&[&["--cluster", "reshard", &entry], &ends[..], &slots].concat());
                wait::until_ok("the nodes agree", AGREE, || agree(&servers.iter().collect::<Vec<_>>()));
            }
        });
        for round in 0..4 {
            let backup = directory.path().join(format!("{round}"));
            let answer = run(&["backup", "--from", &entry, "--to", text(&backup)]);
            let target = [alone(&Program::subject())];
            let restored = run(&["restore", "--from", text(&backup), "--to", &address(&target[0])]);
            has_followed |= !answer.text.contains(" 3 files");
            let is_complete =
                answer.code == 0 && restored.code == 0 && !present(&target, KEYS).contains(&false);
            stop.store(!is_complete || round == 3, Ordering::Relaxed);
            assert!(is_complete, "{}{}", answer.text, restored.text);
        }
    });
    assert!(has_followed, "no slot has moved while snapshots began");
}

#[test]
fn with_sync_commit_slots_that_move_are_in_the_backup() {
    const KEYS: usize = 5_000;
    let servers = cluster(&vec![Program::subject(); 2], true);
    Counters::new(servers[0].port(), (0..KEYS).map(|key| format!("key:{key}"))).count_up(0..KEYS);
    let (directory, entry) = (TempDir::new("moving"), address(&servers[0]));
    for (round, (from, to)) in [(0, 1), (1, 0), (0, 1), (1, 0)].into_iter().enumerate() {
        let (id, backup) = (my_id(&mut servers[to].client()), directory.path().join(format!("{round}")));
        wait::until_ok("the move begins", AGREE, || {
            let reply = servers[from].client().call(&[
                "CLUSTER",
                "MIGRATESLOTS",
                "SLOTSRANGE",
                "0",
                "4000",
                "NODE",
                &id,
            ]);
            (!reply.is_error()).then_some(()).ok_or(reply.text())
        });
        run_ok(&["backup", "--from", &entry, "--to", text(&backup)]);
        let target = [alone(&Program::subject())];
        run_ok(&["restore", "--from", text(&backup), "--to", &address(&target[0])]);
        assert!(!present(&target, KEYS).contains(&false), "round {round}");
        wait::until_ok("the slots have moved", AGREE, || {
            let owners = slots(&mut servers[from].client())?;
            (owners[0].3 == id).then_some(()).ok_or(format!("{owners:?}"))
        });
    }
}

/// Writes values of all types into several databases.
fn fill(client: &mut Client, databases: &[&str]) {
    for (number, database) in databases.iter().enumerate() {
        client.call(&["SELECT", database]).ok();
        for seed in 0..300 {
            let key = format!("k{seed}");
            for command in make(&mut Random::new(seed + number as u64 * 1000), &key) {
                assert!(!client.call(&command).is_error());
            }
            if seed % 3 == 0 {
                client.call(&["PEXPIRE", &key, &(10_000_000 + seed).to_string()]);
            }
        }
    }
    client.call(&["SELECT", "0"]).ok();
    assert!(!client.call(&["FUNCTION", "LOAD", LUA]).is_error());
}

with_reference_and_peers!(all_types_go_from_ringslot_to_redis_and_back);
fn all_types_go_from_ringslot_to_redis_and_back(peer: &Program) {
    let (ours, theirs) = (Program::subject(), peer.clone());
    let directory = TempDir::new("types");
    let mut from = alone(&ours);
    fill(&mut from.client(), &["0", "9"]);
    for (number, program) in [theirs, ours].iter().enumerate() {
        let to = alone(program);
        let backup = directory.path().join(number.to_string());
        run_ok(&["backup", "--from", &address(&from), "--to", text(&backup)]);
        run_ok(&["restore", "--from", text(&backup), "--to", &address(&to)]);
        let differences = differences(&mut from.client(), &mut to.client());
        assert!(differences.is_empty(), "{differences:?}");
        assert_eq!(to.client().call(&["FCALL", "answer", "0"]).integer(), 42);
        from = to;
    }
}

with_reference_and_peers!(redis_loads_an_exported_file);
fn redis_loads_an_exported_file(peer: &Program) {
    let (from, to) = (alone(&Program::subject()), alone(peer));
    fill(&mut from.client(), &["0"]);
    let stopped = to.stop();
    let file = stopped.dir().join("dump.rdb");
    let said = run_ok(&["export", "--from", &address(&from), "--to", text(&file), "--rdb-version", "10"]);
    assert!(said.contains("300 keys") && said.contains("REDIS0010"), "{said}");
    let again = run(&["export", "--from", &address(&from), "--to", text(&file)]);
    assert!(again.code == 1 && again.text.contains("exists"), "{}", again.text);
    let to = stopped.start_again();
    let differences = differences(&mut from.client(), &mut to.client());
    assert!(differences.is_empty(), "{differences:?}");
    assert_eq!(to.client().call(&["FCALL", "answer", "0"]).integer(), 42);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn fields_keep_their_expiry_where_the_version_allows_it() {
    let from = alone(&Program::subject());
    from.client().call(&["HSET", "h", "a", "1", "b", "2"]);
    from.client().call(&["HEXPIRE", "h", "10000", "FIELDS", "1", "a"]);
    let directory = TempDir::new("fields");
    let file = |version: &str| directory.path().join(version);
    let export = |version| {
        run_ok(&[
            "export",
            "--from",
            &address(&from),
            "--to",
            text(&file(version)),
            "--rdb-version",
            version,
            "--allow-loss",
        ])
    };
    assert!(export("11").contains("fields of 1 hashes expire"));
    assert!(!export("12").contains("expire"));
    run_ok(&["backup", "--from", &address(&from), "--to", text(&file("all"))]);
    let to = alone(&Program::subject());
    run_ok(&["restore", "--from", text(&file("all")), "--to", &address(&to)]);
    assert!(to.client().call(&["HTTL", "h", "FIELDS", "1", "a"]).items()[0].integer() > 0);

    let old = alone(&Program::reference());
    let answer = run(&["restore", "--from", text(&file("all")), "--to", &address(&old)]);
    assert!(answer.code == 1 && answer.text.contains("NOT restored: 1"), "{}", answer.text);
}

#[test]
fn a_failed_backup_leaves_nothing_and_a_changed_one_is_refused() {
    let (from, directory) = (alone(&Program::subject()), TempDir::new("failed"));
    from.client().call(&["SET", "a", "1"]).ok();
    from.client().call(&["CONFIG", "SET", "requirepass", "secret"]).ok();
    let backup = directory.path().join("backup");
    let args = ["backup", "--from", &address(&from), "--to", text(&backup)];
    assert_eq!(run(&args).code, 1, "it needs a password");
    assert_eq!(fs::read_dir(directory.path()).expect("a directory").count(), 0);
    let password = directory.path().join("password");
    fs::write(&password, "secret\n").expect("a file");
    run_ok(&[&args[..], &["--password-file", text(&password)]].concat());

    let to = alone(&Program::subject());
    let file = backup.join(format!("127.0.0.1-{}.rdb", from.port()));
    let mut bytes = fs::read(&file).expect("the node's file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(&file, bytes).expect("it can be changed");
    let answer = run(&["restore", "--from", text(&backup), "--to", &address(&to)]);
    assert!(answer.code == 1 && answer.text.contains("Nothing was restored"), "{}", answer.text);
    assert_eq!(to.client().call(&["DBSIZE"]).integer(), 0);
}
