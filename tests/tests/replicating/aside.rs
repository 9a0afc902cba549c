//! A full sync puts the files aside that have writes which the primary lacks.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use ringslot_tests::disk::Disk;
use ringslot_tests::namespaces::with_own_mounts;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, TempDir};
use ringslot_tests::tools::run_ok;
use ringslot_tests::wait;

const DEADLINE: Duration = Duration::from_secs(60);
const SAVES: (&str, &str) = ("save", "3600 1");
const AOF: (&str, &str) = ("appendonly", "yes");
/// A snapshot with this setting does not end.
const STALLS: (&str, &str) = ("rdb-key-save-delay", "1000000000");

fn node(directives: &[(&str, &str)]) -> Server {
    server(Program::subject(), 2, directives)
}

fn call(server: &Server, line: &str) -> Value {
    server.client().call(&line.split(' ').collect::<Vec<_>>())
}

fn primary() -> Server {
    let primary = node(&[]);
    call(&primary, "SET shared new").ok();
    primary
}

fn sync(replica: &Server, primary: &Server) {
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut primary.client(), &mut replica.client());
}

/// Returns the numbers of sets and of failures.
fn counts(server: &Server) -> [u64; 2] {
    ["aside_sets", "aside_failures"].map(|field| count(&mut server.client(), "persistence", field))
}

pub fn sets(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).expect("it is there").flatten().map(|entry| entry.path());
    let mut sets: Vec<_> = paths.filter(|path| path.to_string_lossy().contains(".aside-")).collect();
    sets.sort();
    sets
}

/// Starts a node in a copy of a set, as the manual says.
pub fn open(set: &Path) -> (Server, TempDir) {
    let place = TempDir::new("rescue");
    let copy = place.path().join("old");
    assert!(Command::new("cp").arg("-r").args([set, &copy]).status().expect("cp runs").success());
    (node(&[("dir", &copy.to_string_lossy()), AOF]), place)
}

#[test]
fn an_operator_gets_the_keys_back() {
    let other_names = [AOF, ("appendfilename", "a.aof"), ("appenddirname", "a"), ("dbfilename", "a.rdb")];
    for directives in [&[SAVES][..], &[SAVES, ("snapshot-format", "native")], &other_names] {
        let (primary, former) = (primary(), node(directives));
        call(&former, "MSET own precious shared old").ok();
        sync(&former, &primary);
        assert_eq!((counts(&former), call(&former, "EXISTS own").integer()), ([1, 0], 0));
        let set = &sets(former.dir())[0];
        let name = set.file_name().expect("it has one").to_string_lossy();
        former.await_log(&format!("{name} for 604800 seconds"));
        assert!(
            info(&mut former.client(), "persistence", "aside_set0")
                .starts_with(&format!("name={name},bytes="))
        );
        assert_eq!(set.join("appendonlydir").exists(), directives.contains(&AOF));

        let (rescue, place) = open(set);
        let [from, to] = [&rescue, &primary].map(|server| format!("127.0.0.1:{}", server.port()));
        let backup = place.path().join("backup").display().to_string();
        run_ok(&["backup", "--from", &from, "--to", &backup]);
        run_ok(&["restore", "--from", &backup, "--to", &to, "--merge"]);
        assert_eq!(["GET own", "GET shared"].map(|line| call(&primary, line).text()), ["precious", "new"]);
    }
}

#[test]
fn the_oldest_and_the_newest_set_stay_for_their_time() {
    let (primary, former) = (primary(), node(&[AOF]));
    for round in 1..=3 {
        call(&former, "REPLICAOF NO ONE").ok();
        call(&former, &format!("SET own {round}")).ok();
        sync(&former, &primary);
    }
    let former = former.crash().start_again();
    wait::until(DEADLINE, || (counts(&former) == [2, 0]).then_some(())).expect("a start finds them");
    let found = sets(former.dir());
    assert_eq!(found.iter().map(|set| call(&open(set).0, "GET own").text()).collect::<Vec<_>>(), ["1", "3"]);

    // The first of these cannot be deleted, because it has a directory. The others are not this node's sets.
    let others = ["dump.rdb.aside-1", "dump.rdb.aside-1.keep", "other.rdb.aside-1"]
        .map(|name| former.dir().join(name));
    others.iter().for_each(|other| fs::create_dir_all(other.join("notes")).expect("there is room"));
    call(&former, "CONFIG SET repl-aside-ttl 1").ok();
    wait::until(DEADLINE, || (counts(&former) == [0, 0]).then_some(())).expect("they expire");
    assert_eq!(sets(former.dir()), others);
}

/// Lets a replica fall out of the backlog, at first of the same history and then of one with a new id.
fn fall_behind(program: Program, rights: &str) {
    let primary = server(program, 1, &[("repl-backlog-size", "16384")]);
    call(&primary, &format!("ACL SETUSER copy on >secret {rights}")).ok();
    call(&primary, "SET shared 1").ok();
    let replica = node(&[SAVES, ("masteruser", "copy"), ("masterauth", "secret")]);
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let nowhere = silent.local_addr().expect("it has one").port();
    sync(&replica, &primary);
    for is_promoted in [false, true] {
        follow(&mut replica.client(), nowhere);
        if is_promoted {
            follow(&mut primary.client(), nowhere);
            call(&primary, "REPLICAOF NO ONE").ok();
        }
        let offset = count(&mut primary.client(), "replication", "master_repl_offset");
        wait::until(DEADLINE, || {
            call(&primary, &format!("SET shared {}", "x".repeat(50_000))).ok();
            let first = count(&mut primary.client(), "replication", "repl_backlog_first_byte_offset");
            (first > offset + 1).then_some(())
        })
        .expect("the backlog moves on");
        sync(&replica, &primary);
    }
    assert_eq!(count(&mut primary.client(), "stats", "sync_full"), 3);
    assert_eq!(counts(&replica), [0, 0]);
}

#[test]
fn the_snapshot_has_the_new_keys_after_a_full_sync() {
    let (primary, replica) = (primary(), node(&[SAVES]));
    sync(&replica, &primary);
    wait::until(DEADLINE, || replica.dir().join("dump.rdb").exists().then_some(())).expect("it is saved");
    assert_eq!(call(&replica.crash().start_again(), "GET shared").text(), "new");
}

#[test]
fn a_replica_that_is_empty_or_behind_keeps_nothing() {
    fall_behind(Program::subject(), "+psync +replconf +ping");
}

#[test]
fn a_node_that_cannot_keep_its_data_logs_the_loss_and_syncs() {
    let primary = primary();
    for (directives, why) in [
        (&[][..], "this node has no persistence"),
        (&[SAVES, ("repl-aside-ttl", "0")], "repl-aside-ttl is 0"),
        (&[SAVES, STALLS, ("repl-timeout", "1")], "nothing was written for repl-timeout"),
    ] {
        let former = node(directives);
        call(&former, "MSET a 1 b 2 c 3 d 4").ok();
        sync(&former, &primary);
        former.await_log(&format!("cannot be put aside: {why}"));
        assert_eq!((counts(&former), sets(former.dir())), ([0, 1], Vec::new()));
    }
}

#[test]
fn a_node_that_is_promoted_while_it_saves_has_its_keys() {
    let (primary, former) = (primary(), node(&[SAVES, STALLS]));
    call(&former, "MSET a 1 b 2 c 3 d 4").ok();
    follow(&mut former.client(), primary.port());
    former.await_log("Background saving started");
    call(&former, "REPLICAOF NO ONE").ok();
    call(&former, "SET e 5").ok();
    call(&former, "CONFIG SET rdb-key-save-delay 0").ok();
    sync(&former, &primary);
    assert_eq!(counts(&former), [1, 0]);
    assert_eq!(call(&open(&sets(former.dir())[0]).0, "DBSIZE").integer(), 5);
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_set_does_not_take_the_room_of_the_new_data() {
    with_own_mounts(|| {
        let (disk, primary) = (Disk::mount(8), node(&[("rdbcompression", "no")]));
        let former = disk.setup().with("appendonly", "yes").with("rdbcompression", "no").start();
        for server in [&primary, &former] {
            call(server, &format!("SET key {}", "x".repeat(1_000_000))).ok();
        }
        disk.fill_but_for(2_500_000);
        sync(&former, &primary);
        former.await_log("cannot be put aside: no room");
        former.await_log("Background AOF rewrite finished successfully");
        assert_eq!((counts(&former), sets(disk.path())), ([0, 1], Vec::new()));
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_set_gives_way_to_the_next_rewrite() {
    with_own_mounts(|| {
        let (disk, primary) = (Disk::mount(8), node(&[("rdbcompression", "no")]));
        let former = disk.setup().with("appendonly", "yes").with("rdbcompression", "no").start();
        for server in [&primary, &former] {
            call(server, &format!("SET key {}", "x".repeat(1_000_000))).ok();
        }
        sync(&former, &primary);
        former.await_log("Background AOF rewrite finished successfully");
        assert_eq!(counts(&former), [1, 0]);
        disk.fill_but_for(500_000);
        former.await_log("has to go before its time");
        wait::until(DEADLINE, || (counts(&former) == [0, 0]).then_some(())).expect("it is deleted");
        let rewrites = || count(&mut former.client(), "persistence", "aof_rewrites");
        let before = rewrites();
        call(&former, "BGREWRITEAOF");
        let is_done = || {
            rewrites() > before && count(&mut former.client(), "persistence", "aof_rewrite_in_progress") == 0
        };
        wait::until(DEADLINE, || is_done().then_some(())).expect("the rewrite ends");
        assert_eq!(info(&mut former.client(), "persistence", "aof_last_bgrewrite_status"), "ok");
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_set_gives_way_to_a_snapshot_that_has_outgrown_the_last_one() {
    with_own_mounts(|| {
        let (disk, primary) = (Disk::mount(8), node(&[("rdbcompression", "no")]));
        let former = disk.setup().with("save", "3600 1").with("rdbcompression", "no").start();
        call(&former, &format!("SET key {}", "x".repeat(2_000_000))).ok();
        sync(&former, &primary);
        call(&former, "REPLICAOF NO ONE").ok();
        call(&former, "SAVE").ok();
        disk.fill_but_for(500_000);
        call(&former, &format!("SET key {}", "y".repeat(1_000_000))).ok();
        assert_eq!(counts(&former), [1, 0]);
        call(&former, "BGSAVE");
        wait::until(DEADLINE, || (counts(&former) == [0, 0]).then_some(())).expect("it is deleted");
        call(&former, "SAVE").ok();
    });
}

mod peers {
    use super::*;

    #[test]
    #[ignore = "needs Valkey or a newer Redis: make test-all"]
    fn a_replica_that_is_behind_valkey_keeps_nothing() {
        fall_behind(Program::peer("valkey"), "+psync +replconf +ping +info");
    }
}
