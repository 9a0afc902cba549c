//! Tests `aof-timestamp-enabled`, `aof-keep-hours`, and `ringslot restore` to an earlier moment.

mod model;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::restore::{address, call, ours, text};
use ringslot_tests::cluster::Cluster;
use ringslot_tests::nodes::{AGREE, await_synchronization, my_id};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, wait_in_sync};
use ringslot_tests::router::slot_of;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::{Answer, run, run_ok};
use ringslot_tests::values::args;
use ringslot_tests::{wait, with_peers};

fn timed() -> Setup {
    let directives = [
        ("appendonly", "yes"),
        ("aof-timestamp-enabled", "yes"),
        ("aof-keep-hours", "24"),
        ("repl-diskless-sync-delay", "0"),
    ];
    directives.iter().fold(Setup::subject(2), |setup, (name, value)| setup.with(name, value))
}

fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64
}

fn send(server: &Server, lines: &[&str]) {
    let mut client = server.client();
    lines.iter().for_each(|line| call(&mut client, line));
}

fn ask(server: &Server, line: &str) -> String {
    server.client().call(&args(line)).text()
}

fn keys(server: &Server, db: u16) -> Vec<String> {
    let mut client = server.client();
    call(&mut client, &format!("SELECT {db}"));
    let mut keys: Vec<String> = client.call(&["KEYS", "*"]).items().iter().map(|key| key.text()).collect();
    keys.sort();
    keys
}

fn listed(directory: &Path, part: &str) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .expect("it is a directory")
        .map(|entry| entry.expect("it can be read").path());
    let mut paths: Vec<PathBuf> = paths
        .filter(|path| text(path.strip_prefix(directory).expect("it is there")).contains(part))
        .collect();
    paths.sort();
    paths
}

fn aof_of(server: &Server) -> PathBuf {
    server.dir().join("appendonlydir")
}

/// Waits until the AOF of each node has a time that is not before this second.
fn await_second(servers: &[&Server], second: u64) {
    for server in servers {
        wait::until_ok("the AOF has the time", AGREE, || {
            let last = listed(&aof_of(server), ".incr.").into_iter().filter_map(|file| {
                let bytes = fs::read(file).ok()?;
                String::from_utf8_lossy(&bytes).rsplit_once("#TS:")?.1.lines().next()?.parse::<u64>().ok()
            });
            let last = last.max();
            (last >= Some(second)).then_some(()).ok_or(format!("{last:?}"))
        });
    }
}

/// Returns a second between the commands so far and the next ones. The nodes have served for a whole second before it.
fn next_moment(servers: &[&Server]) -> String {
    let second = now_ms() / 1000 + 2;
    await_second(servers, second);
    format!("@{second}")
}

fn rewrite(server: &Server) {
    let before = count(&mut server.client(), "persistence", "aof_rewrites");
    send(server, &["BGREWRITEAOF"]);
    await_field(server, "aof_rewrites", |rewrites| rewrites > before);
}

fn await_field(server: &Server, field: &str, is_right: impl Fn(u64) -> bool) -> u64 {
    wait::until_ok(field, AGREE, || {
        let value = count(&mut server.client(), "persistence", field);
        is_right(value).then_some(value).ok_or(value.to_string())
    })
}

fn restore(from: &[&Path], to: &Server, options: &[&str]) -> Answer {
    let from: Vec<&str> = from.iter().map(|path| text(path)).collect();
    run(&[&["restore", "--to", &address(to)], options, &["--from"], &from].concat())
}

#[track_caller]
fn restored(from: &[&Path], to: &Server, options: &[&str]) -> String {
    let answer = restore(from, to, options);
    assert_eq!(answer.code, 0, "{}", answer.text);
    answer.text
}

#[track_caller]
fn assert_refused(from: &[&Path], to: &Server, options: &[&str], reason: &str) {
    let (before, answer) = (ask(to, "DEBUG DIGEST"), restore(from, to, options));
    let has_reason = answer.text.contains(reason) && answer.text.contains("Nothing was restored.");
    assert!(answer.code == 1 && has_reason, "{reason}: {answer:?}");
    assert_eq!(ask(to, "DEBUG DIGEST"), before);
}

#[test]
fn an_instance_inside_the_data_directory_is_restored_only_if_it_is_named() {
    let (first, team) = (timed().start(), timed().start());
    send(&first, &["SET ours 1", "FLUSHALL"]);
    next_moment(&[&first]);
    send(&team, &["SET theirs 1", "FLUSHALL"]);
    next_moment(&[&team]);
    let several = TempDir::new("host");
    for (target, link) in [
        (team.dir(), first.dir().join("team")),
        (team.dir(), several.path().join("team")),
        (first.dir(), several.path().join("6379")),
    ] {
        std::os::unix::fs::symlink(target, link).expect("our own directory");
    }
    let inner = first.dir().join("team");
    for (from, key) in [(first.dir(), "ours"), (several.path(), "ours"), (&inner, "theirs")] {
        let target = Setup::subject(1).start();
        let text = restored(&[from], &target, &["--before-flush"]);
        assert_eq!(text.contains("another instance"), key == "ours", "{text}");
        assert_eq!(keys(&target, 0), [key]);
    }
}

#[test]
fn deleted_keys_come_back_across_a_rewrite_and_a_restart_and_others_stay_as_they_are() {
    let server = timed().start();
    let later = now_ms() + 3_600_000;
    send(
        &server,
        &["SET cart:0 other", "SELECT 5", "HSET cart:1 a 1", "SET session:1 open", "RPUSH draft x"],
    );
    rewrite(&server);
    send(
        &server,
        &["SELECT 5", "RENAME draft cart:2", &format!("PEXPIREAT cart:2 {later}"), "SET cart:3 old PX 3000"],
    );
    let moment = next_moment(&[&server]);
    send(&server, &["SELECT 5", "DEL cart:1 cart:2 session:1", "SET cart:4 new", "SELECT 0", "DEL cart:0"]);
    let server = server.crash().start_again();
    rewrite(&server);
    wait::until_ok("the TTL is over", AGREE, || {
        (keys(&server, 5) == ["cart:4"]).then_some(()).ok_or("not yet".into())
    });

    let options = ["--at", &moment, "--db", "5", "--match", "cart:*", "--merge"];
    assert!(
        restored(&[server.dir()], &server, &[&options[..], &["--dry-run"]].concat())
            .contains("The moment is ")
    );
    assert_eq!(keys(&server, 5), ["cart:4"]);
    restored(&[server.dir()], &server, &options);
    assert_eq!(
        (keys(&server, 5), keys(&server, 0)),
        (["cart:1", "cart:2", "cart:4"].map(String::from).into(), vec![])
    );
    let replies = server.client().pipeline(&[args("SELECT 5"), args("PEXPIRETIME cart:2")]);
    assert_eq!(replies[1].integer() as u64, later);

    await_field(&server, "aof_kept_count", |count| count == 2);
    let since = await_field(&server, "aof_restorable_since", |since| since > 0);
    let target = ours(&[]);
    assert_refused(&[server.dir()], &target, &["--at", &format!("@{}", since - 1)], "The files do not cover");
    restored(&[server.dir()], &target, &["--at", &format!("@{since}")]);
    assert!(run(&["status", "--no-wait", "--cluster", &address(&server)]).text.contains("can go back 0 h "));
    send(&server, &["CONFIG SET aof-keep-hours 0"]);
    await_field(&server, "aof_kept_count", |count| count == 0);
    assert_eq!(listed(&aof_of(&server), ".kept-").len(), 0);
    send(&server, &["CONFIG SET aof-keep-hours 1"]);
    rewrite(&server);
    assert_eq!(listed(&aof_of(&server), ".kept-").len(), 1);
    let server = server.stop().with("aof-keep-hours", "0").with("aof-timestamp-enabled", "no").start_again();
    assert_eq!(listed(&aof_of(&server), ".kept-").len(), 0);
}

#[test]
fn a_flush_is_undone_from_the_files_of_a_replica_with_its_indexes() {
    let (primary, replica) = (ours(&[]), timed().start());
    follow(&mut replica.client(), primary.port());
    await_synchronization(&replica);
    await_field(&replica, "aof_rewrites", |rewrites| rewrites > 0);
    let library = "#!lua name=kept\nredis.register_function('one', function() return 1 end)";
    primary.client().call(&["FUNCTION", "LOAD", library]);
    send(
        &primary,
        &["FT.CREATE words PREFIX 1 doc: SCHEMA text TEXT", "HSET doc:1 text hello", "SET count 5"],
    );
    send(&primary, &["SELECT 1", "SET cached 1", "MULTI", "SET last 1", "flushall async", "EXEC"]);
    let between = next_moment(&[&replica]);
    send(
        &primary,
        &["INCR count", "SET gone 1", "SELECT 1", "SET page 1", "FLUSHDB", "SELECT 0", "DEL gone"],
    );
    wait_in_sync(&mut primary.client(), &mut replica.client());
    rewrite(&replica);

    let list = run_ok(&["restore", "--list-flushes", "--from", text(replica.dir())]);
    let lines: Vec<Vec<&str>> = list
        .lines()
        .map(|line| line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect())
        .collect();
    assert_eq!(
        lines.iter().map(|line| &line[1..3]).collect::<Vec<_>>(),
        [["FLUSHALL", "replica"], ["FLUSHDB 1", "replica"]]
    );
    restored(&[replica.dir()], &primary, &["--before-flush", "--merge"]);
    assert_eq!((keys(&primary, 0), keys(&primary, 1)), (vec!["count".into()], vec!["page".into()]));
    restored(&[replica.dir()], &primary, &["--before-flush", lines[0][0], "--merge"]);
    assert_eq!(keys(&primary, 1), ["cached", "last", "page"]);
    assert_eq!(ask(&primary, "GET count"), "1");
    wait::until_ok("the index has the key", AGREE, || {
        let found = primary.client().call(&args("FT.SEARCH words hello NOCONTENT"));
        (found.items().len() == 2).then_some(()).ok_or(format!("{found:?}"))
    });
    assert_refused(
        &[replica.dir()],
        &primary,
        &["--before-flush", "@1", "--merge"],
        "The files have no flush at",
    );

    let target = ours(&[]);
    assert!(restored(&[replica.dir()], &target, &["--at", &between]).contains("a replica then"));
    assert_eq!((keys(&target, 1), target.client().call(&args("FCALL one 0")).integer()), (vec![], 1));
}

#[test]
fn damaged_and_missing_files_and_moments_without_times_change_nothing() {
    let (server, target) = (timed().start(), ours(&[]));
    send(&server, &["SET in-the-base value"]);
    rewrite(&server);
    send(&server, &["SET in-a-frame value"]);
    let moment = next_moment(&[&server]);
    rewrite(&server);
    send(&server, &["CONFIG SET aof-timestamp-enabled no", "SET untimed value"]);
    let untimed = format!("@{}", now_ms() / 1000 + 1);
    std::thread::sleep(Duration::from_secs(1));
    send(&server, &["CONFIG SET aof-timestamp-enabled yes"]);
    let last = next_moment(&[&server]);
    let (aof, stopped) = (aof_of(&server), server.stop());
    let (from, at) = ([stopped.dir()], ["--at", &moment]);

    assert_refused(&from, &target, &["--at", &untimed], "with a gap from");
    assert_refused(&from, &target, &["--at", "@4000000000"], "The files do not cover");
    assert_refused(&[target.dir()], &target, &at, "there is no AOF");
    assert_refused(&from, &target, &["--at", &moment, "--max-memory", "1kb"], "--max-memory");
    let kept = listed(&aof, ".kept-").pop().expect("a rewrite has kept it");
    let [base, increment, manifest] =
        [".base.", ".incr.", ".manifest"].map(|part| listed(&kept, part).remove(0));
    for (file, damaged) in
        [(&base, "in-the-base"), (&increment, "in-a-frame"), (&increment, ":time,"), (&manifest, "seq")]
    {
        let whole = fs::read(file).expect("it is there");
        let mut changed = whole.clone();
        changed[whole
            .windows(damaged.len())
            .position(|bytes| bytes == damaged.as_bytes())
            .expect("the file has it")
            + 1] ^= 2;
        for bytes in [&changed[..], &whole[..whole.len() / 3], &[]] {
            fs::write(file, bytes).expect("it can be written");
            let is_only_short = file == &increment && bytes.len() < whole.len();
            assert_refused(&from, &target, &at, if is_only_short { "do not cover" } else { text(file) });
        }
        fs::remove_file(file).expect("it is there");
        assert_refused(&from, &target, &at, if file == &manifest { "with a gap from" } else { text(file) });
        fs::write(file, whole).expect("it can be written");
    }
    restored(&from, &target, &at);
    assert_eq!(keys(&target, 0), ["in-a-frame", "in-the-base"]);
    fs::remove_dir_all(kept).expect("it is there");
    restored(&from, &target, &["--at", &last, "--merge"]);
    assert_eq!(keys(&target, 0), ["in-a-frame", "in-the-base", "untimed"]);
}

#[test]
fn a_slot_that_moves_key_by_key_comes_from_both_nodes_and_a_flush_from_its_shard() {
    let (cluster, target) = (Cluster::join([timed(), timed()]), ours(&[]));
    let [source, importer] = &cluster.servers[..] else { unreachable!("there are two") };
    let slot = slot_of(b"b");
    send(source, &["SET {b}stays 1", "SET {b}moves 1"]);
    send(
        importer,
        &["SET a 1", &format!("CLUSTER SETSLOT {slot} IMPORTING {}", my_id(&mut source.client()))],
    );
    send(source, &[&format!("CLUSTER SETSLOT {slot} MIGRATING {}", my_id(&mut importer.client()))]);
    send(source, &[&format!("MIGRATE 127.0.0.1 {} {{b}}moves 0 20000", importer.port())]);
    let moment = next_moment(&[source, importer]);
    let both = [source.dir(), importer.dir()];
    assert_refused(&both[..1], &target, &["--at", &moment], &format!("the slots {slot} 8192-16383"));
    restored(&both, &target, &["--at", &moment]);
    assert_eq!(keys(&target, 0), ["a", "{b}moves", "{b}stays"]);

    send(&target, &["FLUSHALL"]);
    send(source, &["FLUSHALL"]);
    assert_refused(&both[..1], &target, &["--before-flush"], "--partial restores the other slots");
    for (from, options) in
        [(&both[..1], &["--before-flush", "--partial"]), (&both[..], &["--before-flush", "--merge"])]
    {
        let told = restored(from, &target, options);
        assert_eq!(told.contains("had no such flush"), from.len() == 2, "{told}");
        assert_eq!(keys(&target, 0), ["{b}stays"]);
    }
}

#[test]
fn the_files_of_another_instance_are_left_out() {
    let [first, second] = [0, 1].map(|_| Cluster::join([timed()]));
    let (server, other, stranger) = (&first.servers[0], &second.servers[0], ours(&[]));
    send(server, &["SET ours 1"]);
    send(other, &["SET theirs 1"]);
    let moment = next_moment(&[server, other]);
    send(server, &["FLUSHALL"]);
    send(other, &["FLUSHDB"]);
    let both = [server.dir(), other.dir()];
    for options in [&["--at", &moment][..], &["--before-flush"]] {
        assert_refused(&both, &stranger, options, "are of different clusters");
    }
    assert!(restored(&both, server, &["--before-flush"]).contains("is of another cluster"));
    std::os::unix::fs::symlink(other.dir(), server.dir().join("team")).expect("our own directory");
    restored(&both[..1], other, &["--at", &moment]);
    assert_eq!([keys(server, 0), keys(other, 0)], [["ours"], ["theirs"]]);
}

#[test]
fn the_indexes_that_a_flush_has_dropped_in_a_cluster_of_one_shard_come_back() {
    let cluster = Cluster::join([timed()]);
    let server = &cluster.servers[0];
    send(server, &["FT.CREATE a SCHEMA t TEXT", "FT.CREATE b SCHEMA t TEXT", "FT.CREATE c SCHEMA t TEXT"]);
    send(server, &["FT.DROPINDEX c", "FLUSHALL"]);
    restored(&[server.dir()], server, &["--before-flush"]);
    assert_eq!(server.client().call(&["FT._LIST"]).items().len(), 2);
}

#[test]
fn the_last_flush_of_the_chosen_database_is_undone_also_without_times() {
    let server = timed().start();
    send(&server, &["SELECT 5", "SET cart 1", "FLUSHDB", "SELECT 1", "SET page 1", "FLUSHDB"]);
    restored(&[server.dir()], &server, &["--before-flush", "--db", "5"]);
    assert_eq!((keys(&server, 5), keys(&server, 1)), (vec!["cart".into()], vec![]));

    send(&server, &["CONFIG SET aof-timestamp-enabled no", "SET untimed 1", "FLUSHALL"]);
    assert!(run_ok(&["restore", "--list-flushes", "--from", text(server.dir())]).contains("no time"));
    assert_refused(&[server.dir(); 2], &server, &["--before-flush"], "has no time");
    restored(&[server.dir()], &server, &["--before-flush"]);
    assert_eq!([keys(&server, 0), keys(&server, 5)], [["untimed"], ["cart"]]);
}

#[test]
fn the_largest_key_needs_room_for_its_copies() {
    let (server, target) = (timed().start(), ours(&[]));
    send(&server, &["SETRANGE large 20000000 x", "SET small 1", "FLUSHALL"]);
    let options = ["--before-flush", "--max-memory", "55mb"];
    assert_refused(&[server.dir()], &target, &options, "--max-memory");
    restored(&[server.dir()], &target, &[&options[..], &["--match", "small"]].concat());
    assert_eq!(keys(&target, 0), ["small"]);
}

#[test]
fn a_repair_leaves_the_times_between_whole_frames_alone() {
    let server = timed().start();
    send(&server, &["SET damaged value", "SET a 1"]);
    for line in ["SET b 2", "SET c 3"] {
        await_second(&[&server], now_ms() / 1000 + 1);
        send(&server, &[line]);
    }
    let (increment, stopped) = (listed(&aof_of(&server), ".incr.").remove(0), server.stop());
    let damaged = fs::read_to_string(&increment).expect("it is text").replace("damaged", "Damaged");
    fs::write(&increment, &damaged).expect("it can be written");
    run(&["check", text(stopped.dir()), "--repair", "--yes"]);
    let repaired = fs::read_to_string(&increment).expect("it is text");
    let behind = |file: &str| file.split_once("$1\r\na\r\n").expect("the file has the key").1.to_owned();
    assert!(!repaired.contains("Damaged") && behind(&repaired) == behind(&damaged), "{repaired}");
    let server = stopped.start_again();
    assert_eq!(keys(&server, 0), ["a", "b", "c"]);
    assert_refused(
        &[server.dir()],
        &server,
        &["--at", &next_moment(&[&server]), "--merge"],
        "a repair has left out commands",
    );
}

/// `RINGSLOT_OLD_BINARY` may name the program of the last release, which then loads the files, too.
fn other_servers_load_an_aof_with_times(peer: &Program) {
    let released = std::env::var_os("RINGSLOT_OLD_BINARY").map(|path| Program::at(Path::new(&path)));
    let server = timed().start();
    send(&server, &["SET a 1", "MULTI", "INCR a", "RPUSH b x", "EXEC"]);
    rewrite(&server);
    await_second(&[&server], now_ms() / 1000 + 1);
    send(&server, &["INCR a"]);
    let (aof, _stopped) = (aof_of(&server), server.stop());
    for program in released.iter().chain([peer]) {
        let copy = TempDir::new("times");
        assert!(
            std::process::Command::new("cp")
                .arg("-r")
                .arg(&aof)
                .arg(copy.path())
                .status()
                .is_ok_and(|it| it.success())
        );
        let setup = Setup::of(program).with("appendonly", "yes");
        let mut other = setup.spawn_in(ringslot_tests::server::free_port(), copy.path());
        other.await_up().expect("it loads the files");
        assert_eq!([ask(&other, "GET a"), ask(&other, "LINDEX b 0")], ["3", "x"], "{program}");
    }
}

with_peers!(other_servers_load_an_aof_with_times);
