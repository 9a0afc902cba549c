//! Tests what the tools take as their files, and `ringslot restore` with values that are too large for one command.

use std::fs;
use std::path::Path;

use ringslot_tests::client::Client;
use ringslot_tests::nodes::{add_replica, await_synchronization, line_of, my_id, own_all_slots};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{differences, server};
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::{run, run_ok};
use ringslot_tests::wait;
use ringslot_tests::{with_peers, with_reference_and_peers};
use std::time::Duration;

/// A target with this limit takes no RESTORE of the large values.
const LOW_LIMIT: (&str, &str) = ("proto-max-bulk-len", "1mb");
/// How many elements a large value has.
const ELEMENTS: usize = 300;

pub(super) fn ours(directives: &[(&str, &str)]) -> Server {
    server(Program::subject(), 2, directives)
}

pub(super) fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

pub(super) fn text(path: &Path) -> &str {
    path.to_str().expect("our own name")
}

pub(super) fn call(client: &mut Client, line: &str) {
    let reply = client.call(&line.split(' ').collect::<Vec<_>>());
    assert!(!reply.is_error(), "{reply:?}");
}

/// Sends a command for each element of a large value. In the line, `#` stands for its number and `@` for 4 KB.
fn repeat(client: &mut Client, line: &str) {
    for number in 1..=ELEMENTS {
        call(
            client,
            &line.replace('#', &number.to_string()).replace('@', &format!("{number:4000}").replace(' ', "x")),
        );
    }
}

/// Returns a directory with a backup of the server.
pub(super) fn back_up(server: &Server) -> TempDir {
    let directory = TempDir::new("restore");
    run_ok(&["backup", "--from", &address(server), "--to", text(&directory.path().join("backup"))]);
    directory
}

pub(super) fn restore(backup: &TempDir, to: &Server, options: &[&str]) -> (i32, String) {
    let (from, to) = (backup.path().join("backup"), address(to));
    let answer = run(&[&["restore", "--from", text(&from), "--to", &to], options].concat());
    (answer.code, answer.text)
}

#[track_caller]
fn assert_same(one: &Server, other: &Server) {
    let differences = differences(&mut one.client(), &mut other.client());
    assert!(differences.is_empty(), "{differences:?}");
}

/// Returns the pending entries of a group: id, consumer and number of deliveries.
fn pending(server: &Server, key: &str) -> Vec<(String, String, i64)> {
    let all = server.client().call(&["XPENDING", key, "group", "-", "+", "1000"]);
    all.items()
        .iter()
        .map(|one| one.items())
        .map(|one| (one[0].text(), one[1].text(), one[3].integer()))
        .collect()
}

fn fill_with_large_values(client: &mut Client) {
    for line in [
        "RPUSH list @ #",
        "SADD {a}set @",
        "ZADD }sorted #.1e-9 @",
        "HSET hash # @",
        "XADD stream # f @",
        "SET k# v",
    ] {
        repeat(client, line);
    }
    for line in [
        "PEXPIRE list 100000000",
        "ZADD }sorted inf last -inf first",
        "XGROUP CREATE stream group 0",
        "XGROUP CREATE stream idle $",
        "XREADGROUP GROUP group one COUNT 10 STREAMS stream >",
        "XREADGROUP GROUP group other COUNT 5 STREAMS stream >",
        "XCLAIM stream group other 0 9",
        "XDEL stream 7 300",
        "XTRIM stream MINID 3",
    ] {
        call(client, line);
    }
}

#[test]
fn large_values_are_restored_into_a_node_of_a_cluster() {
    let (from, to) = (ours(&[]), Setup::subject(2).cluster().with(LOW_LIMIT.0, LOW_LIMIT.1).start());
    fill_with_large_values(&mut from.client());
    let (at_once, backup) = (Setup::subject(2).cluster().start(), back_up(&from));
    for node in [&to, &at_once] {
        own_all_slots(node);
        let (code, said) = restore(&backup, node, &[]);
        assert_eq!(code, 0, "{said}");
    }
    assert_same(&to, &at_once);
    assert_eq!(pending(&to, "stream"), pending(&from, "stream"));
}

with_reference_and_peers!(large_values_are_restored_in_pieces);
fn large_values_are_restored_in_pieces(peer: &Program) {
    let (from, to) = (ours(&[]), server(peer.clone(), 1, &[("client-query-buffer-limit", "1mb")]));
    fill_with_large_values(&mut from.client());
    repeat(&mut from.client(), "APPEND string @");
    let backup = back_up(&from);
    let (code, said) = restore(&backup, &to, &[]);
    assert!(code == 0 && said.contains("Restored keys: 306."), "{said}");
    assert_same(&from, &to);
    assert_eq!(pending(&to, "stream"), pending(&from, "stream"));

    call(&mut to.client(), "LTRIM list 0 0");
    let (code, said) = restore(&backup, &to, &["--merge"]);
    assert!(code == 0 && said.contains("stay as they are: 306."), "{said}");
    assert_eq!(to.client().call(&["LLEN", "list"]).integer(), 1);
    assert_eq!(restore(&backup, &to, &["--replace"]).0, 0);
    assert_same(&from, &to);
}

#[test]
fn the_fields_of_a_large_hash_keep_their_expiry_here() {
    the_fields_of_a_large_hash_keep_their_expiry(&Program::subject());
}

with_peers!(the_fields_of_a_large_hash_keep_their_expiry: valkey, redis_8);
fn the_fields_of_a_large_hash_keep_their_expiry(target: &Program) {
    let (from, to) = (ours(&[]), server(target.clone(), 1, &[LOW_LIMIT]));
    repeat(&mut from.client(), "HSETEX hash EX 9999# FIELDS 1 # @");
    call(&mut from.client(), "HPERSIST hash FIELDS 1 2");
    let (code, said) = restore(&back_up(&from), &to, &[]);
    assert_eq!(code, 0, "{said}");
    let times = ["HPEXPIRETIME", "hash", "FIELDS", "3", "1", "2", "300"];
    assert_eq!(to.client().call(&times), from.client().call(&times));
}

#[test]
fn a_value_that_the_target_cannot_hold_costs_only_its_own_key() {
    let (from, to) = (ours(&[]), ours(&[LOW_LIMIT]));
    repeat(&mut from.client(), "SET k# v");
    repeat(&mut from.client(), "APPEND string @");
    repeat(&mut from.client(), "RPUSH list @");
    from.client().call(&["RPUSH", "list", &"x".repeat(2 << 20)]);
    let (code, said) = restore(&back_up(&from), &to, &[]);
    assert!(code == 1 && said.contains("    string\n") && said.contains("    list\n"), "{said}");
    assert_eq!(said.matches("proto-max-bulk-len").count(), 2, "{said}");
    assert_eq!(to.client().call(&["DBSIZE"]).integer(), ELEMENTS as i64, "no part of the two values stays");
}

#[test]
fn a_snapshot_of_any_format_is_restored_unless_it_is_damaged() {
    for format in ["rdb", "native", "valkey"] {
        let (from, to) = (ours(&[("snapshot-format", format)]), ours(&[]));
        let mut client = from.client();
        repeat(&mut client, "SET k# # EX 99999");
        call(&mut client, "SELECT 3");
        repeat(&mut client, "RPUSH list #");
        call(&mut client, "SAVE");
        let (file, cut) = (from.dir().join("dump.rdb"), from.dir().join("cut.rdb"));
        let bytes = fs::read(&file).expect("a snapshot");
        fs::write(&cut, &bytes[..bytes.len() - 20]).expect("our own directory");
        let refused = run(&["restore", "--from", text(&cut), "--to", &address(&to)]);
        assert!(refused.code == 1 && refused.text.contains("Nothing was restored"), "{}", refused.text);
        run_ok(&["restore", "--from", text(&file), "--to", &address(&to)]);
        assert_same(&from, &to);
    }
}

#[test]
fn an_append_only_file_is_not_taken_for_a_snapshot() {
    let (from, to) = (ours(&[]), ours(&[]));
    call(&mut from.client(), "SET k old");
    call(&mut from.client(), "SAVE");
    let (command, file) = (&b"*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"[..], from.dir().join("appendonly.aof"));
    for start in [fs::read(from.dir().join("dump.rdb")).expect("a snapshot"), Vec::new()] {
        fs::write(&file, [&start, command].concat()).expect("our own directory");
        let refused = run(&["restore", "--from", text(&file), "--to", &address(&to)]);
        assert!(refused.code == 1 && refused.text.contains("append-only file"), "{}", refused.text);
    }
    assert_eq!(to.client().call(&["DBSIZE"]).integer(), 0);
}

#[test]
fn a_slash_at_the_end_of_a_path_changes_nothing_for_a_directory() {
    let (from, directory) = (ours(&[]), TempDir::new("slash"));
    let with_slash = |name: &str| format!("{}/{name}/", text(directory.path()));
    run_ok(&["backup", "--from", &address(&from), "--to", &with_slash("monday")]);
    run_ok(&["restore", "--from", &with_slash("monday"), "--to", &address(&from)]);
    let refused = run(&["export", "--from", &address(&from), "--to", &with_slash("tuesday")]);
    assert!(refused.code == 1 && refused.text.contains("name a file"), "{}", refused.text);
    let names = fs::read_dir(directory.path()).expect("a directory").flatten().map(|entry| entry.file_name());
    assert_eq!(names.collect::<Vec<_>>(), ["monday"]);
}

#[test]
fn a_backup_is_checked_by_its_directory_or_its_manifest() {
    let from = ours(&[]);
    repeat(&mut from.client(), "SET k# v");
    let directory = back_up(&from);
    let backup = directory.path().join("backup");
    let (manifest, file) =
        (backup.join("manifest.json"), backup.join(format!("127.0.0.1-{}.rdb", from.port())));
    let assert_told = |code: i32, told: &str| {
        for path in [&backup, &manifest] {
            let answer = run(&["check", text(path)]);
            assert!(answer.code == code && answer.text.contains(told), "{}", answer.text);
            assert_eq!(answer.text.contains("DAMAGED"), told.contains("DAMAGED"), "{}", answer.text);
        }
    };
    assert_told(0, "files: 1, keys: 300");
    run_ok(&["restore", "--merge", "--from", text(&manifest), "--to", &address(&from)]);
    // A whole file of another snapshot.
    call(&mut from.client(), "DEL k1");
    call(&mut from.client(), "SAVE");
    fs::copy(from.dir().join("dump.rdb"), &file).expect("our own file");
    assert_told(1, "DAMAGED: 127.0.0.1");
    fs::remove_file(&file).expect("our own file");
    assert_told(1, "MISSING: 127.0.0.1");
    fs::write(&manifest, "{").expect("our own file");
    assert_told(1, "DAMAGED, or not the manifest");
}

#[test]
fn the_export_of_a_cluster_node_says_that_it_has_one_shard() {
    let node = || Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0").start();
    let (primary, replica, alone, directory) = (node(), node(), ours(&[]), TempDir::new("export"));
    call(&mut primary.client(), "CLUSTER ADDSLOTSRANGE 0 99");
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    // The bus may be behind the synchronisation.
    let id = my_id(&mut primary.client());
    wait::until_ok("the replica knows the slots", Duration::from_secs(60), || {
        match line_of(&replica, &id)? {
            line if line.slots == ["0-99"] => Ok(()),
            line => Err(format!("{line:?}")),
        }
    });
    let export = |server: &Server| {
        let file = directory.path().join(server.port().to_string());
        run_ok(&["export", "--from", &address(server), "--to", text(&file)])
    };
    for said in [export(&primary), export(&replica)] {
        assert!(said.contains("only the keys of its own shard, with 100 of 16384 slots (0-99)"), "{said}");
    }
    assert!(!export(&alone).contains("shard"));
}

#[test]
fn a_restore_fails_if_the_target_evicts_keys_here() {
    a_restore_fails_if_the_target_evicts_keys(&Program::subject());
}

with_peers!(a_restore_fails_if_the_target_evicts_keys: valkey);
fn a_restore_fails_if_the_target_evicts_keys(target: &Program) {
    let limits = [("maxmemory", "8mb"), ("maxmemory-policy", "allkeys-lru")];
    let (from, to) = (ours(&[]), server(target.clone(), 1, &limits));
    repeat(&mut from.client(), "SETRANGE k# 50000 v");
    let backup = back_up(&from);
    let (code, said) = restore(&backup, &to, &[]);
    assert!(code == 1 && said.contains(&format!("{} has evicted", address(&to))), "{said}");
    call(&mut to.client(), "CONFIG SET maxmemory 0");
    assert_eq!(restore(&backup, &to, &["--merge"]).0, 0);
    assert_eq!(to.client().call(&["DBSIZE"]).integer(), ELEMENTS as i64);
}

#[test]
fn a_series_names_its_latest_backup_and_follows_no_link() {
    let node = ours(&[]);
    let (at, series) = (address(&node), node.dir().join("series"));
    let backup = || run(&["backup", "--from", &at, "--to", text(&series), "--keep", "1"]);
    assert_eq!(backup().code, 0);
    let [latest, _] =
        [run(&["check", text(&series)]), run(&["restore", "--from", text(&series), "--to", &at])].map(
            |answer| {
                assert_ne!(answer.code, 0);
                answer
                    .text
                    .split_once("the latest: ")
                    .expect(&answer.text)
                    .1
                    .lines()
                    .next()
                    .expect("a path")
                    .to_owned()
            },
        );
    std::os::unix::fs::symlink(&latest, series.join("next.partial")).expect("our own directory");
    let refused = backup();
    assert!(refused.code == 1 && refused.text.contains("symbolic link"), "{refused:?}");
    assert_eq!(run(&["check", &latest]).code, 0);
}

#[test]
fn a_url_is_not_taken_for_a_local_path() {
    let node = ours(&[]);
    let at = address(&node);
    for line in [
        format!("backup --from {at} --to s3://bucket/monday"),
        format!("backup --from {at} --to store:daily --keep 1"),
        format!("backup --from {at} --to daily --keep 1 --copy-to bucket/daily"),
        format!("export --from {at} --to -"),
        format!("restore --from s3://bucket/monday --to {at}"),
        "check s3://bucket/monday".to_owned(),
    ] {
        let answer = run(&line.split(' ').collect::<Vec<_>>());
        assert!(answer.code != 0 && answer.text.contains("path of this machine"), "{line}: {answer:?}");
    }
}

#[test]
fn an_export_names_what_another_server_refuses_or_does_not_get() {
    let node = ours(&[]);
    let mut client = node.client();
    repeat(&mut client, "JSON.SET document# $ 1");
    for line in [
        "FT.CREATE idx SCHEMA f TAG",
        "SET plain v",
        "HSETEX tokens EX 9999 FIELDS 1 a 1",
        "TS.ADD load 1 1 DUPLICATE_POLICY last",
        "SELECT 2",
        "BF.ADD seen a",
    ] {
        call(&mut client, line);
    }
    // The file is converted for the first version, and kept as it comes for the second.
    for version in ["11", "13"] {
        let file = node.dir().join(version);
        let options = ["--rdb-version", version, "--allow-loss"];
        let said =
            run_ok(&[&["export", "--from", &address(&node), "--to", text(&file)], &options[..]].concat());
        for told in
            ["300 keys have the type ReJSON-RL", "\"seen\" in database 2", "\"idx\"", "own format RSlot-TS-"]
        {
            assert!(said.contains(told), "{told}: {said}");
        }
        assert_eq!(said.matches("\"document").count(), 20, "{said}");
        assert_eq!((said.contains("\"tokens\""), said.contains("plain")), (version == "11", false), "{said}");
    }
}
