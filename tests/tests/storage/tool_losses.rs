//! No tool exits with 0 after it has left out, skipped or deleted something that the user has not given up.

use std::fs;
use std::path::{Path, PathBuf};

use ringslot_tests::nodes::own_all_slots;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::tools::{Answer, run, run_ok};

use super::restore::{address, back_up, call, ours, restore, text};

fn export(node: &Server, file: &Path, options: &[&str]) -> Answer {
    run(&[&["export", "--from", &address(node), "--to", text(file)], options].concat())
}

fn listed(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(directory).expect("a directory").map(|one| one.expect("a name").path()).collect();
    paths.sort();
    paths
}

fn load_library(node: &Server, name: &str, function: &str, result: u8) {
    let code =
        format!("#!lua name={name}\nredis.register_function('{function}', function() return {result} end)");
    assert_eq!(node.client().call(&["FUNCTION", "LOAD", "REPLACE", &code]).text(), name);
}

#[test]
fn an_export_has_the_oldest_version_that_holds_its_data() {
    let (node, directory) = (ours(&[]), TempDir::new("export"));
    let idempotent = ["XADD", "events", "IDMP", "shop", "order", "*", "f", "v"];
    for (command, header) in [
        (&["SET", "plain", "v"][..], "REDIS0011"),
        (&["HSETEX", "tokens", "EX", "9999", "FIELDS", "1", "ada", "1"], "REDIS0012"),
        (&idempotent, "REDIS0012"),
    ] {
        assert!(!node.client().call(command).is_error());
        let file = directory.path().join(command[0]);
        let answer = export(&node, &file, &[]);
        assert!(answer.code == 0 && !answer.text.contains("WARNING"), "{answer:?}");
        assert!(fs::read(&file).expect("a file").starts_with(header.as_bytes()), "{answer:?}");
    }
    assert_eq!(listed(directory.path()).len(), 3);
    for file in ["HSETEX", "XADD"] {
        let copy = ours(&[]);
        run_ok(&["restore", "--from", text(&directory.path().join(file)), "--to", &address(&copy)]);
        assert!(copy.client().call(&["HTTL", "tokens", "FIELDS", "1", "ada"]).items()[0].integer() > 0);
        let is_remembered = copy.client().call(&idempotent) == node.client().call(&idempotent);
        assert_eq!(is_remembered, file == "XADD");
    }
}

#[test]
fn an_export_to_a_version_that_loses_data_needs_consent() {
    let (node, directory) = (ours(&[]), TempDir::new("export"));
    let file = directory.path().join("dump.rdb");
    for (command, versions, needed) in [
        ("HSETEX tokens EX 9999 FIELDS 1 ada 1", ["10", "11"], "12"),
        ("XADD events IDMP shop order * f v", ["12", "80"], "13"),
    ] {
        call(&mut node.client(), command);
        for version in versions {
            let refused = export(&node, &file, &["--rdb-version", version]);
            assert!(
                refused.code == 1 && refused.text.contains(&format!("--rdb-version {needed}")),
                "{refused:?}"
            );
            assert!(listed(directory.path()).is_empty());
        }
    }
    assert_eq!(export(&node, &file, &["--rdb-version", "11", "--allow-loss"]).code, 0);
}

#[test]
fn the_backups_of_another_server_stay() {
    let of_cluster = || {
        let node = Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0").start();
        own_all_slots(&node);
        node
    };
    let (servers, series) = ([ours(&[]), ours(&[]), of_cluster(), of_cluster()], TempDir::new("series"));
    for (before, server) in servers.iter().enumerate() {
        call(&mut server.client(), "SET k v");
        for _ in 0..3 {
            let said =
                run_ok(&["backup", "--from", &address(server), "--to", text(series.path()), "--keep", "2"]);
            assert_eq!(said.contains("of another server"), before > 0, "{said}");
        }
    }
    let backups = listed(series.path()).into_iter().filter(|path| path.is_dir());
    let files: Vec<PathBuf> = backups.flat_map(|backup| listed(&backup)).collect();
    for server in &servers {
        let name = format!("127.0.0.1-{}.rdb", server.port());
        assert_eq!(files.iter().filter(|file| file.ends_with(&name)).count(), 2, "{files:?}");
    }
}

#[test]
fn a_backup_clears_away_only_what_a_backup_has_left() {
    let node = ours(&[]);
    let (to, partial) = (node.dir().join("monday"), node.dir().join("monday.partial"));
    fs::create_dir(&partial).expect("our own directory");
    for name in ["10.0.0.1-6379.rdb", "dump.rdb"] {
        fs::write(partial.join(name), "data").expect("our own directory");
    }
    let back_up = || run(&["backup", "--from", &address(&node), "--to", text(&to)]);
    let refused = back_up();
    assert!(
        refused.code == 1 && refused.text.contains("dump.rdb") && listed(&partial).len() == 2,
        "{refused:?}"
    );
    fs::remove_file(partial.join("dump.rdb")).expect("our own file");
    assert_eq!((back_up().code, listed(&to).len()), (0, 2));
}

#[test]
fn a_restore_skips_another_definition_of_the_same_name_only_with_merge() {
    let define = |node: &Server, variant: u8| {
        load_library(node, "prices", "price", variant);
        call(
            &mut node.client(),
            &format!("FT.CREATE books SCHEMA title TEXT shelf{variant} TAG year NUMERIC SORTABLE"),
        );
        call(&mut node.client(), &format!("FT.CREATE other{variant} SCHEMA f TAG"));
        call(&mut node.client(), &format!("FT.ALIASADD current other{variant}"));
    };
    let [from, equal, other] = [1, 1, 2].map(|variant| {
        let node = ours(&[]);
        define(&node, variant);
        node
    });
    let backup = back_up(&from);
    let (code, said) = restore(&backup, &equal, &[]);
    assert!(code == 0 && !said.contains("differs"), "{said}");
    for (options, wanted, price) in [(&[][..], 1, 2), (&["--merge"], 0, 2), (&["--replace"], 0, 1)] {
        let (code, said) = restore(&backup, &other, options);
        let named = ["library prices", "index books", "alias current"].map(|subject| said.contains(subject));
        assert_eq!((code, named), (wanted, [price == 2; 3]), "{said}");
        assert_eq!(other.client().call(&["FCALL", "price", "0"]).integer(), price);
    }
}

#[test]
fn a_restore_fails_if_another_library_has_a_function_of_the_backup() {
    let (from, to) = (ours(&[]), ours(&[]));
    load_library(&from, "prices", "price", 1);
    load_library(&to, "offers", "price", 2);
    let (code, said) = restore(&back_up(&from), &to, &["--merge"]);
    assert!(code == 1 && said.contains("library prices"), "{said}");
}

#[test]
fn a_restore_fails_if_a_key_is_there_before_its_turn() {
    // The second key of that name stands for one that a client writes after the target was found empty.
    let (node, keys) = (ours(&[]), b"REDIS0011\xfe\x00\x00\x01k\x01a\x00\x01k\x01b\xff\0\0\0\0\0\0\0\0");
    let file = node.dir().join("twice");
    fs::write(&file, keys).expect("our own directory");
    let answer = run(&["restore", "--from", text(&file), "--to", &address(&node)]);
    assert!(answer.code == 1 && answer.text.contains("other clients have written 1 keys"), "{answer:?}");
}

#[test]
fn a_check_fails_for_a_snapshot_that_a_node_refuses() {
    let directory = TempDir::new("check");
    let file = directory.path().join("dump.rdb");
    let of_module =
        b"REDIS0011\xfe\x00\x07\x06filter\x81\x00\x01\x02\x03\x04\x05\x06\x07\x00\xff\0\0\0\0\0\0\0\0";
    fs::write(&file, of_module).expect("our own directory");
    let answer = run(&["check", text(&file)]);
    assert!(answer.code == 1 && answer.text.contains("cannot load everything"), "{answer:?}");
}

#[test]
fn a_check_of_a_data_directory_reads_files_of_any_name() {
    let node =
        ours(&[("appendonly", "yes"), ("appendfsync", "always"), ("appenddirname", "journal"), ("save", "")]);
    for line in ["SET k v", "SAVE"] {
        call(&mut node.client(), line);
    }
    let stopped = node.stop();
    let directory = stopped.dir();
    fs::copy(directory.join("dump.rdb"), directory.join("6379.rdb")).expect("our own directory");
    run_ok(&["check", text(directory)]);
    for name in ["6379.rdb", "journal/appendonly.aof.1.incr.aof"] {
        let (file, whole) = (directory.join(name), fs::read(directory.join(name)).expect("a file"));
        fs::write(&file, &whole[..whole.len() - 3]).expect("our own file");
        let answer = run(&["check", text(directory), "--repair", "--yes"]);
        assert!(answer.code == 1 && answer.text.contains(name), "{answer:?}");
        assert_eq!(fs::read(&file).expect("a file").len(), whole.len() - 3);
        fs::write(&file, whole).expect("our own file");
    }
}

#[test]
fn a_check_reads_the_commands_behind_a_native_snapshot() {
    let (node, directory) = (ours(&[("snapshot-format", "native")]), TempDir::new("check"));
    call(&mut node.client(), "SAVE");
    fs::copy(node.dir().join("dump.rdb"), directory.path().join("a.1.base.rdb")).expect("our own directory");
    let manifest = "file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n";
    fs::write(directory.path().join("a.manifest"), manifest).expect("our own directory");
    let check = || run(&["check", text(directory.path())]).code;
    assert_eq!(check(), 1, "the increment is missing");
    for (commands, code) in [("*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n", 0), ("*2\r\n$3\r\nDEL\r\nnonsense\r\n", 1)] {
        fs::write(directory.path().join("a.1.incr.aof"), commands).expect("our own directory");
        assert_eq!(check(), code);
    }
}
