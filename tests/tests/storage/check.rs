//! Tests `ringslot check` on files that Redis has written, and on native snapshots, whole and damaged.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};

use ringslot_tests::program::Program;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::{run, run_ok};

fn text(path: &Path) -> &str {
    path.to_str().expect("our own name")
}

/// Starts a Redis server with some keys.
fn redis(directives: &[(&str, &str)]) -> Server {
    start(&Program::reference(), directives)
}

/// Starts a server with some keys.
fn start(program: &Program, directives: &[(&str, &str)]) -> Server {
    let setup = directives.iter().fold(Setup::of(program), |setup, (name, value)| setup.with(name, value));
    let server = setup.start();
    let mut client = server.client();
    for number in 0..1000 {
        client.call(&["SET", &format!("key:{number}"), &"x".repeat(number)]).ok();
    }
    client.call(&["EXPIRE", "key:1", "10000"]);
    client.call(&["RPUSH", "list", "a", "b"]);
    client.call(&["FUNCTION", "LOAD", "#!lua name=mylib\nredis.register_function('f', function() end)"]);
    server
}

fn cut(path: &Path, bytes: u64) {
    let file = OpenOptions::new().write(true).open(path).expect("a file");
    let length = file.metadata().expect("a file").len();
    file.set_len(length - bytes).expect("it can be cut");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_snapshot_is_described_and_its_whole_keys_are_rescued() {
    let server = redis(&[]);
    server.client().call(&["SAVE"]).ok();
    let file = server.dir().join("dump.rdb");
    let said = run_ok(&["check", text(&file)]);
    for fact in [
        "RDB file of version 10",
        "Redis 7.0",
        "keys: 1001 (lists 1, strings 1000), expiring: 1",
        "mylib",
        "whole",
    ] {
        assert!(said.contains(fact), "{fact}: {said}");
    }
    assert_eq!(run_ok(&["check", text(server.dir())]), said, "the working directory has this file");

    let stopped = server.stop();
    cut(&file, 1_000);
    let damaged = run(&["check", text(&file)]);
    assert_eq!(damaged.code, 1, "{}", damaged.text);
    assert!(
        damaged.text.contains("DAMAGED at offset") && damaged.text.contains("ends too early"),
        "{}",
        damaged.text
    );
    let repaired = run_ok(&["check", text(&file), "--repair", "--yes"]);
    assert!(repaired.contains("The damaged file stays as it is"), "{repaired}");
    fs::rename(stopped.dir().join("dump.rdb.repaired"), &file).expect("the new file");
    run_ok(&["check", text(&file)]);
    let keys = stopped.start_again().client().call(&["DBSIZE"]).integer();
    assert!((900..1001).contains(&keys), "{keys}");
}

#[test]
fn a_native_snapshot_is_described_and_its_whole_keys_are_rescued() {
    let server = start(&Program::subject(), &[("snapshot-format", "native")]);
    server.client().call(&["SAVE"]).ok();
    let file = server.dir().join("dump.rdb");
    let said = run_ok(&["check", text(&file)]);
    for fact in ["native snapshot", "keys: 1001 (lists 1, strings 1000), expiring: 1", "mylib", "whole"] {
        assert!(said.contains(fact), "{fact}: {said}");
    }
    let stopped = server.stop();

    let whole = fs::read(&file).expect("the snapshot");
    let middle = whole.len() / 2;
    let mut changed = whole.clone();
    changed[middle] ^= 1;
    let mutated = [
        ("a changed byte", changed),
        ("a cut end", whole[..whole.len() - 1_000].to_vec()),
        ("missing bytes", [&whole[..middle], &whole[middle + 100..]].concat()),
        ("other bytes in between", [&whole[..middle], b"RINGSLOT", &whole[middle..]].concat()),
    ];
    for (what, bytes) in mutated {
        fs::write(&file, &bytes).expect("it can be changed");
        let damaged = run(&["check", text(&file)]);
        assert!(
            damaged.code == 1 && damaged.text.contains("DAMAGED from offset"),
            "{what}: {}",
            damaged.text
        );
        let repaired = run_ok(&["check", text(&file), "--repair", "--yes"]);
        assert!(repaired.contains("The damaged file stays as it is"), "{what}: {repaired}");
        assert_eq!(fs::read(&file).expect("it is there"), bytes, "{what}");
        let new = stopped.dir().join("dump.rdb.repaired");
        run_ok(&["check", text(&new)]);
        fs::rename(&new, &file).expect("the new file");
    }
    let keys = stopped.start_again().client().call(&["DBSIZE"]).integer();
    assert!((200..1001).contains(&keys), "{keys}");
}

#[test]
fn a_damaged_value_of_many_frames_is_one_range() {
    let server = Setup::subject(1).with("snapshot-format", "native").with("save", "").start();
    server.client().call(&["SET", "long", &"x".repeat(3 << 20)]).ok();
    server.client().call(&["SAVE"]).ok();
    let file = server.dir().join("dump.rdb");
    let _stopped = server.stop();
    let mut bytes = fs::read(&file).expect("the snapshot");
    bytes[100_000] ^= 1;
    fs::write(&file, &bytes).expect("it can be changed");
    let damaged = run(&["check", text(&file)]);
    assert_eq!(damaged.text.matches("DAMAGED").count(), 1, "{}", damaged.text);
}

#[test]
fn native_snapshots_without_a_key_that_can_be_read_stay_as_they_are() {
    let directory = TempDir::new("check");
    let file = directory.path().join("dump.rdb");
    for rest in [&b""[..], b"\x01", b"\x01\0\0\0", b"\x02\0\0\0", &[0; 5000], &[1; 5000], &[0xff; 5000]] {
        let bytes = [b"RINGSLOT", rest].concat();
        fs::write(&file, &bytes).expect("a file");
        let answer = run(&["check", text(&file), "--repair", "--yes"]);
        assert!(answer.code == 1 && answer.text.contains("nothing can be repaired"), "{}", answer.text);
        assert_eq!(fs::read(&file).expect("it is there"), bytes);
    }
}

/// Returns the manifest of a server with an append-only file, and its last increment.
fn journal(server: &Server) -> (PathBuf, PathBuf) {
    let directory = server.dir().join("appendonlydir");
    (directory.join("appendonly.aof.manifest"), directory.join("appendonly.aof.1.incr.aof"))
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn append_only_files_are_checked_and_repaired() {
    let server = redis(&[("appendonly", "yes"), ("appendfsync", "always")]);
    let (manifest, increment) = journal(&server);
    let whole = run_ok(&["check", text(&manifest)]);
    assert!(
        whole.contains("appendonly.aof.1.base.rdb: RDB file") && whole.contains("commands: 100"),
        "{whole}"
    );
    assert_eq!(run_ok(&["check", text(manifest.parent().expect("a directory"))]), whole);
    assert_eq!(run_ok(&["check", text(server.dir())]), whole);
    let stopped = server.stop();

    cut(&increment, 10);
    let torn = run(&["check", text(&manifest)]);
    assert!(torn.code == 1 && torn.text.contains("TORN END"), "{}", torn.text);
    let asked = run(&["check", text(&manifest), "--repair"]);
    assert!(asked.code == 1 && asked.text.contains("[y/N]"), "nobody has said yes: {}", asked.text);
    run_ok(&["check", text(&manifest), "--repair", "--yes"]);
    assert!(increment.with_extension("aof.damaged").exists(), "the copy");

    // A command in the middle is damaged.
    let mut bytes = fs::read(&increment).expect("the increment");
    let at = bytes.windows(7).position(|window| window == b"key:500").expect("the key");
    bytes[at - 3] = b'X';
    fs::write(&increment, bytes).expect("it can be changed");
    let damaged = run(&["check", text(&increment)]);
    assert!(damaged.code == 1 && damaged.text.contains("leave out only"), "{}", damaged.text);
    run_ok(&["check", text(&manifest), "--repair", "--yes"]);
    let server = stopped.start_again();
    let mut client = server.client();
    assert_eq!(client.call(&["EXISTS", "key:499", "key:500", "key:501"]).integer(), 2);
}

#[test]
fn anything_else_is_refused_and_stays_as_it_is() {
    let directory = TempDir::new("check");
    let nothing = run(&["check", text(directory.path())]);
    assert!(nothing.code == 2 && nothing.text.contains("name the file"), "{}", nothing.text);
    assert_eq!(run(&["check", "/no/such/file"]).code, 2);
    assert_eq!(run(&["check"]).code, 2);
    for (name, bytes) in [
        ("notes.txt", &b"Dear diary"[..]),
        ("dump.rdb", b""),
        ("short.rdb", b"REDIS"),
        ("a.manifest", b"x\n"),
    ] {
        let file = directory.path().join(name);
        fs::write(&file, bytes).expect("a file");
        let answer = run(&["check", text(&file), "--repair", "--yes"]);
        assert_eq!(answer.code, 1, "{name}: {}", answer.text);
        assert_eq!(fs::read(&file).expect("it is there"), bytes, "{name}");
    }
}
