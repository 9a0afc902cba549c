//! Tests that a node keeps its data on the disk: snapshots, the journal, and what a restart makes of both.
//!
//! Redis reads and writes the same files. Redis 7.0 cannot read the RDB version that Ringslot writes. So it gets the
//! commands of the journal alone, and the peers get all files.

use ringslot_tests::client::Client;
use ringslot_tests::crashes::{self, Options, Policy};
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{count, differences, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, Stopped, TempDir, free_port, refusal};
use ringslot_tests::tools::run_ok;
use ringslot_tests::values::{args, make};
use ringslot_tests::wait;
use ringslot_tests::{with_peers, with_reference_and_peers};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How long a snapshot, a start or a synchronisation may take. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
/// How many keys a filled server has.
const KEYS: usize = 400;
const LIBRARY: &str = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)";
const JOURNAL: &str = "appendonlydir";
const OLD_JOURNAL: &str = "appendonly.aof";
const DUMP: &str = "dump.rdb";

/// Returns the settings of a node with a journal.
fn with_journal(cores: usize, appendfsync: &str) -> Setup {
    Setup::subject(cores).with("appendonly", "yes").with("appendfsync", appendfsync)
}

/// Creates keys of all types in some databases, with and without expiry. The function library is there only once.
fn fill(client: &mut Client, seed: u64) {
    let mut random = Random::new(seed);
    for number in 0..KEYS {
        client.call(&["SELECT", ["0", "0", "3", "9"][random.below(4)]]).ok();
        let key = format!("key:{seed}:{number}");
        let commands = make(&mut random, &key);
        for (command, reply) in commands.iter().zip(client.pipeline(&commands)) {
            assert!(!reply.is_error(), "{}: {reply:?}", String::from_utf8_lossy(&command[0]));
        }
        if random.one_in(4) {
            client.call(&["PEXPIREAT", &key, &format!("41024448{:05}", random.below(100_000))]);
        }
    }
    assert!(!client.call(&["FUNCTION", "LOAD", "REPLACE", LIBRARY]).is_error());
    client.call(&["SELECT", "0"]).ok();
}

/// Checks that both servers have the same keys and functions.
#[track_caller]
fn assert_same(ours: &Server, theirs: &Server, what: &str) {
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    let different = differences(&mut ours, &mut theirs);
    assert!(different.is_empty(), "{what}: {} keys differ: {:?}", different.len(), different.first());
    for question in ["DEBUG DIGEST", "FUNCTION LIST WITHCODE"] {
        let question = args(question);
        assert_eq!(ours.call(&question), theirs.call(&question), "{what}");
    }
    assert_ne!(ours.call(&["DEBUG", "DIGEST"]).text(), "0".repeat(40), "{what}: there are keys");
}

/// Returns the digest of all keys.
fn digest(server: &Server) -> String {
    server.client().call(&["DEBUG", "DIGEST"]).text()
}

/// Removes all data of a stopped server.
fn remove_data(stopped: &Stopped) {
    let _ = fs::remove_dir_all(stopped.dir().join(JOURNAL));
    for name in [OLD_JOURNAL, DUMP] {
        let _ = fs::remove_file(stopped.dir().join(name));
    }
}

/// Copies a file, or a directory of files.
fn copy(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).expect("our own directory");
        for entry in fs::read_dir(from).expect("it is there").flatten() {
            copy(&entry.path(), &to.join(entry.file_name()));
        }
    } else {
        fs::copy(from, to).unwrap_or_else(|error| panic!("copy {}: {error}", from.display()));
    }
}

/// Returns the files of a server's journal whose names have this ending, in their order.
fn journal_files(dir: &Path, ending: &str) -> Vec<PathBuf> {
    let files =
        fs::read_dir(dir.join(JOURNAL)).expect("there is a journal").flatten().map(|file| file.path());
    let mut files: Vec<PathBuf> = files.filter(|file| file.to_string_lossy().ends_with(ending)).collect();
    files.sort();
    files
}

/// Returns the last file of the journal, to which a node appends.
fn last_increment(dir: &Path) -> PathBuf {
    journal_files(dir, ".incr.aof").pop().expect("a journal has an increment")
}

fn read(file: &Path) -> Vec<u8> {
    fs::read(file).unwrap_or_else(|error| panic!("read {}: {error}", file.display()))
}

/// Returns where a text stands for the last time.
fn find_last(bytes: &[u8], text: &[u8]) -> usize {
    bytes.windows(text.len()).rposition(|window| window == text).expect("the text is there")
}

fn joined(files: &[PathBuf]) -> Vec<u8> {
    files.iter().flat_map(|file| read(file)).collect()
}

fn contains(bytes: &[u8], part: &str) -> bool {
    bytes.windows(part.len()).any(|window| window == part.as_bytes())
}

#[test]
fn acknowledged_writes_survive_crashes() {
    for (policy, cycles) in
        [(Policy::Always, 6), (Policy::EverySec, 4), (Policy::No, 2), (Policy::Snapshots, 3)]
    {
        for cores in [1, 2] {
            let report = crashes::run(&Options {
                seed: cores as u64,
                cycles: cycles / cores,
                cores,
                policy,
                longest_ms: 500,
                filler: 20_000,
                ..Options::default()
            });
            println!("{policy:?} on {cores} cores: {report}");
            assert_eq!(report.failure, None);
        }
    }
}

with_reference_and_peers!(files_of_redis_are_loaded);
fn files_of_redis_are_loaded(peer: &Program) {
    let mut theirs = Setup::of(peer).with("appendonly", "yes").start();
    let mut client = theirs.client();
    fill(&mut client, 1);
    client.call(&["SAVE"]).ok();
    client.call(&["BGREWRITEAOF"]);
    wait::until(PATIENCE, || {
        (info(&mut client, "persistence", "aof_rewrite_in_progress") == "0").then_some(())
    })
    .expect("the rewrite ends");
    fill(&mut client, 2);
    // A rewrite that is interrupted leaves two increments.
    client.call(&["CONFIG", "SET", "rdb-key-save-delay", "1000000"]).ok();
    client.call(&["BGREWRITEAOF"]);
    fill(&mut client, 3);
    let stopped = theirs.crash();
    let (bases, increments) =
        (journal_files(stopped.dir(), ".base.rdb"), journal_files(stopped.dir(), ".incr.aof"));
    assert_eq!((bases.len(), increments.len()), (1, 2));
    let files = TempDir::new("files");
    copy(&stopped.dir().join(JOURNAL), &files.path().join(JOURNAL));
    copy(&stopped.dir().join(DUMP), &files.path().join(DUMP));
    let preamble = joined(&[bases, increments].concat());
    theirs = stopped.start_again();

    let stopped = with_journal(2, "everysec").start().stop();
    remove_data(&stopped);
    copy(&files.path().join(JOURNAL), &stopped.dir().join(JOURNAL));
    let ours = stopped.start_again();
    assert_same(&ours, &theirs, "a journal of several files");
    // What the node adds to such a journal is there after another start.
    ours.client().call(&["SET", "added", "here"]).ok();
    theirs.client().call(&["SET", "added", "here"]).ok();
    let ours = ours.stop().start_again();
    assert_same(&ours, &theirs, "a journal that was continued");
    theirs.client().call(&["DEL", "added"]);

    let stopped = ours.stop();
    remove_data(&stopped);
    fs::write(stopped.dir().join(OLD_JOURNAL), &preamble).expect("our own directory");
    let ours = stopped.start_again();
    assert_same(&ours, &theirs, "one file that begins with RDB");
    assert!(!ours.dir().join(OLD_JOURNAL).exists(), "the file has moved into the directory of the journal");

    let stopped = Setup::subject(2).start().stop();
    copy(&files.path().join(DUMP), &stopped.dir().join(DUMP));
    let ours = stopped.start_again();
    let stopped = Setup::of(peer).start().stop();
    copy(&files.path().join(DUMP), &stopped.dir().join(DUMP));
    assert_same(&ours, &stopped.start_again(), "a snapshot");
}

with_reference_and_peers!(a_journal_of_commands_alone_is_loaded);
fn a_journal_of_commands_alone_is_loaded(peer: &Program) {
    let theirs = Setup::of(peer)
        .with("appendonly", "yes")
        .with("aof-use-rdb-preamble", "no")
        .with("aof-timestamp-enabled", "yes")
        .start();
    let mut client = theirs.client();
    fill(&mut client, 4);
    client.call(&["BGREWRITEAOF"]);
    wait::until(PATIENCE, || {
        (info(&mut client, "persistence", "aof_rewrite_in_progress") == "0").then_some(())
    })
    .expect("the rewrite ends");
    fill(&mut client, 5);
    let stopped = theirs.crash();
    let files =
        [journal_files(stopped.dir(), ".base.aof"), journal_files(stopped.dir(), ".incr.aof")].concat();
    assert_eq!(files.len(), 2);
    let old = joined(&files);
    let theirs = stopped.start_again();
    for cores in [1, 2] {
        let stopped = with_journal(cores, "everysec").start().stop();
        remove_data(&stopped);
        fs::write(stopped.dir().join(OLD_JOURNAL), &old).expect("our own directory");
        assert_same(&stopped.start_again(), &theirs, "a single file of commands");
    }
}

/// Returns a filled node, and a copy of its journal and its snapshot.
fn our_files() -> (Server, TempDir) {
    let ours = with_journal(2, "everysec").start();
    fill(&mut ours.client(), 6);
    ours.client().call(&["SAVE"]).ok();
    let files = TempDir::new("files");
    let stopped = ours.stop();
    copy(stopped.dir(), files.path());
    (stopped.start_again(), files)
}

with_reference_and_peers!(redis_loads_the_commands_of_our_journal);
fn redis_loads_the_commands_of_our_journal(peer: &Program) {
    let (ours, files) = our_files();
    let theirs = Setup::of(peer).with("appendonly", "yes").start().stop();
    remove_data(&theirs);
    let commands = joined(&journal_files(files.path(), ".incr.aof"));
    fs::write(theirs.dir().join(OLD_JOURNAL), commands).expect("our own directory");
    assert_same(&ours, &theirs.start_again(), "the commands of our journal");
}

with_peers!(redis_loads_our_files);
fn redis_loads_our_files(peer: &Program) {
    let (ours, files) = our_files();
    let theirs = Setup::of(peer).with("appendonly", "yes").start().stop();
    remove_data(&theirs);
    copy(&files.path().join(JOURNAL), &theirs.dir().join(JOURNAL));
    assert_same(&ours, &theirs.start_again(), "our journal");
    let theirs = Setup::of(peer).start().stop();
    copy(&files.path().join(DUMP), &theirs.dir().join(DUMP));
    assert_same(&ours, &theirs.start_again(), "our snapshot");

    // After a rewrite, the keys are in the base of the journal.
    let mut client = ours.client();
    client.call(&["BGREWRITEAOF"]);
    wait::until(PATIENCE, || {
        let fields = ["aof_rewrite_scheduled", "aof_rewrite_in_progress"];
        fields.iter().all(|field| info(&mut client, "persistence", field) == "0").then_some(())
    })
    .expect("the rewrite ends");
    fill(&mut client, 7);
    let stopped = ours.stop();
    let theirs = Setup::of(peer).with("appendonly", "yes").start().stop();
    remove_data(&theirs);
    copy(&stopped.dir().join(JOURNAL), &theirs.dir().join(JOURNAL));
    assert_same(&stopped.start_again(), &theirs.start_again(), "our rewritten journal");
}

#[test]
fn an_aof_with_an_apostrophe_in_its_name_is_loaded_also_from_a_manifest_without_quotes() {
    let server = with_journal(1, "everysec").with("appendfilename", "it's.aof").start();
    server.client().call(&["SET", "key", "kept"]).ok();
    let stopped = server.crash().start_again().crash();
    let manifest = stopped.dir().join(JOURNAL).join("it's.aof.manifest");
    let unquoted = fs::read_to_string(&manifest).expect("a manifest").replace('"', "");
    fs::write(&manifest, unquoted).expect("our own directory");
    assert_eq!(stopped.start_again().client().call(&["GET", "key"]).text(), "kept");
}

#[test]
fn a_torn_tail_is_cut_off() {
    let server = with_journal(2, "always").start();
    let mut client = server.client();
    for number in 0..100 {
        client.call(&["SET", &format!("key:{number}"), "value"]).ok();
    }
    let (port, stopped) = (server.port(), server.crash());
    let file = last_increment(stopped.dir());
    let bytes = read(&file);
    fs::write(&file, &bytes[..bytes.len() - 3]).expect("our own file");
    let strict = with_journal(2, "always").with("aof-load-truncated", "no");
    let text = refusal("a torn tail", &strict, port, stopped.dir());
    assert!(text.contains("aof-load-truncated"), "{text}");
    assert_eq!(read(&file).len(), bytes.len() - 3, "a refused file is not changed");

    let server = stopped.start_again();
    let mut client = server.client();
    assert_eq!(client.call(&["DBSIZE"]), Value::Integer(99));
    assert_eq!(client.call(&["EXISTS", "key:99"]), Value::Integer(0));
    let log = server.await_log("cut off");
    let name = file.file_name().expect("a file has a name").to_string_lossy();
    let line =
        log.lines().find(|line| line.contains("cut off")).unwrap_or_else(|| panic!("nothing of it: {log}"));
    assert!(line.contains(&*name) && line.contains("offset"), "{line}");
    let kept = find_last(&bytes, b"#RS:1:");
    let saved = read(&file.with_file_name(format!("{name}.cut-{kept}")));
    assert_eq!(saved, bytes[kept..bytes.len() - 3], "what is cut off is saved");
    client.call(&["SET", "key:99", "again"]).ok();
    let server = server.crash().start_again();
    assert_eq!(server.client().call(&["GET", "key:99"]).text(), "again");
    assert_eq!(server.client().call(&["DBSIZE"]), Value::Integer(100));
}

/// Writes three keys, each in a frame of its own, with a command between the first two. Returns the stopped node, its last
/// increment, and that file's contents. No frame says that an earlier one is on the disk.
fn unsynced_journal(between: &str) -> (Stopped, PathBuf, Vec<u8>) {
    let server = with_journal(2, "no").start();
    let file = last_increment(server.dir());
    for command in ["SET first 1", between, "SET second 2", "SET third 3"] {
        let written = read(&file).len();
        server.client().call(&args(command)).ok();
        wait::until(PATIENCE, || (read(&file).len() > written + 80).then_some(())).expect("it is written");
    }
    let stopped = server.stop();
    let bytes = read(&file);
    (stopped, file, bytes)
}

#[test]
fn a_wrong_byte_in_front_of_whole_frames_is_not_cut_off() {
    let (stopped, file, mut bytes) = unsynced_journal("SET damaged 1");
    let at = find_last(&bytes, b"damaged");
    bytes[at] = b'D';
    fs::write(&file, &bytes).expect("our own file");
    let text = refusal("a wrong byte", &with_journal(2, "no"), free_port(), stopped.dir());
    assert!(text.contains("Bad file format") && text.contains("ringslot check"), "{text}");
    assert_eq!(read(&file), bytes, "a refused file is not changed");
}

#[test]
fn a_flushall_can_be_removed_by_hand() {
    let (stopped, file, mut bytes) = unsynced_journal("FLUSHALL");
    let command = b"*1\r\n$8\r\nFLUSHALL\r\n";
    let at = find_last(&bytes, command);
    bytes.drain(at..at + command.len());
    let line = find_last(&bytes[..at], b"#RS:");
    let length = bytes[line..].iter().position(|&byte| byte == b'\n').expect("the line ends") + 1;
    bytes.drain(line..line + length);
    fs::write(&file, &bytes).expect("our own file");
    run_ok(&["check", &stopped.dir().join(JOURNAL).display().to_string()]);
    let server = stopped.start_again();
    assert_eq!(server.client().call(&["EXISTS", "first", "second", "third"]), Value::Integer(3));
}

#[test]
fn the_first_journal_shares_nothing_with_the_snapshot() {
    let server = Setup::subject(2).start();
    server.client().call(&["SET", "key", "value"]).ok();
    server.client().call(&["SAVE"]).ok();
    let stopped = server.stop();
    let (dump, journal) = (stopped.dir().join(DUMP), stopped.dir().join(JOURNAL));
    let snapshot = read(&dump);
    // What an earlier start has left under the names of new files may be the snapshot itself.
    fs::create_dir(&journal).expect("our own directory");
    fs::hard_link(&dump, journal.join("appendonly.aof.1.incr.aof")).expect("our own directory");
    std::os::unix::fs::symlink(&dump, journal.join("temp-appendonly.aof.manifest"))
        .expect("our own directory");
    let stopped = stopped.with("appendonly", "yes").start_again().stop();
    assert_eq!(read(&dump), snapshot);
    fs::write(&dump, "overwritten in place").expect("our own file");
    assert_eq!(stopped.start_again().client().call(&["GET", "key"]).text(), "value");
}

#[test]
fn a_node_does_not_start_with_a_hole_in_its_journal() {
    let server = with_journal(2, "always").start();
    let mut client = server.client();
    for number in 0..100 {
        client.call(&["SET", &format!("key:{number}"), "value"]).ok();
    }
    let (port, stopped) = (server.port(), server.crash());
    let file = last_increment(stopped.dir());
    let good = read(&file);
    let at = good.windows(6).position(|bytes| bytes == b"key:50").expect("the key is there");
    let mut bad = good.clone();
    bad[at] ^= 1;
    fs::write(&file, &bad).expect("our own file");
    let text = refusal("a hole", &with_journal(2, "always"), port, stopped.dir());
    let name = file.file_name().expect("a file has a name").to_string_lossy();
    assert!(text.contains(&*name), "{text}");
    let offset =
        text.split_once("at offset ").and_then(|(_, rest)| rest.split(' ').next()?.parse::<usize>().ok());
    assert!(offset.is_some_and(|offset| offset <= at && at < offset + 200), "{at}: {text}");
    assert_eq!(read(&file), bad, "a refused file is not changed");

    fs::write(&file, &good).expect("our own file");
    assert_eq!(stopped.start_again().client().call(&["DBSIZE"]), Value::Integer(100));
}

#[test]
fn a_node_does_not_start_with_a_missing_file_of_its_journal() {
    let server = with_journal(1, "always").start();
    server.client().call(&["SET", "key", "value"]).ok();
    let (port, stopped) = (server.port(), server.crash());
    for ending in [".base.rdb", ".incr.aof"] {
        let file = journal_files(stopped.dir(), ending).pop().expect("it is there");
        let moved = stopped.dir().join("moved");
        fs::rename(&file, &moved).expect("our own files");
        let text = refusal("a missing file", &with_journal(1, "always"), port, stopped.dir());
        let name = file.file_name().expect("a file has a name").to_string_lossy();
        assert!(text.contains(&*name), "{text}");
        fs::rename(&moved, &file).expect("our own files");
    }
    assert_eq!(stopped.start_again().client().call(&["GET", "key"]).text(), "value");
}

#[test]
fn a_node_does_not_start_with_a_broken_snapshot() {
    let server = Setup::subject(2).start();
    fill(&mut server.client(), 7);
    server.client().call(&["SAVE"]).ok();
    let (expected, port, stopped) = (digest(&server), server.port(), server.crash());
    let file = stopped.dir().join(DUMP);
    let good = read(&file);
    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 1;
    let cases = [
        ("a wrong byte", flipped),
        ("half a file", good[..good.len() / 2].to_vec()),
        ("no checksum", good[..good.len() - 8].to_vec()),
        ("an empty file", Vec::new()),
        ("another format", b"This is no snapshot, but a text.".to_vec()),
        ("a version of the future", [b"REDIS9999", &good[9..]].concat()),
    ];
    for (what, bytes) in cases {
        fs::write(&file, &bytes).expect("our own file");
        let text = refusal(what, &Setup::subject(2), port, stopped.dir());
        assert!(text.contains(DUMP), "{what}: {text}");
        assert_eq!(read(&file), bytes, "{what}: a refused file is not changed");
    }
    fs::write(&file, &good).expect("our own file");
    assert_eq!(digest(&stopped.start_again()), expected);
}

#[test]
fn types_that_are_not_here_are_refused_by_name_or_skipped() {
    let mut file = b"REDIS0011\xfe\x00".to_vec();
    file.extend_from_slice(b"\x00\x04text\x05value");
    // A value of a module: the name and version of its type, in 64 bits, and nothing more.
    file.extend_from_slice(b"\x07\x06filter\x81\x00\x01\x02\x03\x04\x05\x06\x07\x00");
    // Without a checksum.
    file.extend_from_slice(b"\x00\x05later\x01v\xff\0\0\0\0\0\0\0\0");

    let server = Setup::subject(2).start();
    let (port, stopped) = (server.port(), server.crash());
    fs::write(stopped.dir().join(DUMP), &file).expect("our own file");
    let text = refusal("a value of a module", &Setup::subject(2), port, stopped.dir());
    assert!(!text.contains("filter") && text.contains("rdb-unknown-types"), "{text}");
    let telling = Setup::subject(2).with("hide-user-data-from-log", "no");
    assert!(refusal("a value of a module", &telling, port, stopped.dir()).contains("the key 'filter'"));

    let server = stopped.with("rdb-unknown-types", "skip").start_again();
    assert_eq!(server.client().call(&["GET", "text"]).text(), "value");
    assert_eq!(server.client().call(&["DBSIZE"]).integer(), 2);
    server.await_log("keys left out: 1; the key '*redacted*' in database 0");
    server.client().call(&["SAVE"]).ok();
    assert_eq!(server.crash().start_again().client().call(&["DBSIZE"]).integer(), 2);
}

#[test]
fn a_journal_begins_with_the_last_snapshot() {
    let server = with_journal(2, "always").start();
    fill(&mut server.client(), 8);
    server.client().call(&["SAVE"]).ok();
    let expected = digest(&server);
    let stopped = server.crash();
    fs::remove_dir_all(stopped.dir().join(JOURNAL)).expect("it is there");
    let server = stopped.start_again();
    assert_eq!(digest(&server), expected);
    server.client().call(&["SET", "later", "1"]).ok();
    let expected = digest(&server);
    // The journal has everything, so the snapshot is not needed for the next start.
    let stopped = server.crash();
    fs::remove_file(stopped.dir().join(DUMP)).expect("it is there");
    assert_eq!(digest(&stopped.start_again()), expected);
}

#[test]
fn a_journal_can_begin_while_clients_write() {
    let server = Setup::subject(2).in_config_file().start();
    let mut client = server.client();
    fill(&mut client, 9);
    client.call(&["CONFIG", "SET", "appendonly", "yes", "appendfsync", "always"]).ok();
    fill(&mut client, 10);
    client.call(&["CONFIG", "REWRITE"]).ok();
    wait::until(PATIENCE, || (count(&mut client, "persistence", "aof_rewrites") > 0).then_some(()))
        .expect("the journal gets its base");
    fill(&mut client, 11);
    let expected = digest(&server);
    let server = server.crash().start_again();
    assert_eq!(digest(&server), expected);
}

#[test]
fn incomplete_files_of_killed_nodes_are_removed() {
    let stopped = Setup::subject(1).start().crash();
    // No process has so high a number.
    let old = ["temp-4194305.3.rdb", "temp-rewriteaof-bg-4194305.4.aof"];
    let running = format!("temp-{}.3.rdb", std::process::id());
    let others = ["temp-4194305.rdb", "temporary.rdb", &running];
    for name in old.iter().chain(&others) {
        fs::write(stopped.dir().join(name), "a part").expect("our own file");
    }
    let server = stopped.start_again();
    assert!(old.iter().all(|name| !server.dir().join(name).exists()), "{}", server.log());
    assert!(others.iter().all(|name| server.dir().join(name).exists()), "{}", server.log());
}

#[test]
fn a_save_point_writes_a_snapshot() {
    let server = Setup::subject(2).with("save", "1 10").start();
    let mut client = server.client();
    for number in 0..10 {
        client.call(&["SET", &format!("key:{number}"), "value"]).ok();
    }
    wait::until(PATIENCE, || {
        (count(&mut client, "persistence", "rdb_changes_since_last_save") == 0).then_some(())
    })
    .expect("the snapshot is written");
    assert_eq!(info(&mut client, "persistence", "rdb_last_bgsave_status"), "ok");
    let server = server.crash().start_again();
    assert_eq!(server.client().call(&["DBSIZE"]), Value::Integer(10));
}

#[test]
fn rdb_key_save_delay_slows_a_snapshot_down() {
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        let mut client = server.client();
        (0..20).for_each(|number| client.call(&["SET", &format!("key:{number}"), "x"]).ok());
        client.call(&["CONFIG", "SET", "rdb-key-save-delay", "100000000"]).ok();
        assert!(!client.call(&["BGSAVE"]).is_error());
        std::thread::sleep(Duration::from_millis(500));
        assert_eq!(info(&mut client, "persistence", "rdb_bgsave_in_progress"), "1", "{cores} cores");
        client.call(&["CONFIG", "SET", "rdb-key-save-delay", "0"]).ok();
        wait::until(PATIENCE, || {
            (info(&mut client, "persistence", "rdb_bgsave_in_progress") == "0").then_some(())
        })
        .expect("the snapshot ends");
        assert_eq!(info(&mut client, "persistence", "rdb_last_bgsave_status"), "ok");
    }
}

#[test]
fn a_save_point_waits_for_a_long_script() {
    let server = Setup::subject(2).with("busy-reply-threshold", "50").start();
    let mut client = server.client();
    client.call(&["SET", "before", "1"]).ok();
    let mut callers = [server.client(), server.client()];
    // The two connections are on different cores, so one of the scripts keeps the core that begins snapshots busy.
    callers
        .iter_mut()
        .for_each(|caller| caller.send(&["EVAL", "while true do end", "0"]).expect("it is sent"));
    client.call(&["CONFIG", "SET", "save", "1 1"]);
    std::thread::sleep(Duration::from_secs(2));
    for caller in &mut callers {
        wait::until(PATIENCE, || {
            client.call(&["SCRIPT", "KILL"]);
            caller.try_read().ok()
        })
        .expect("the script ends");
    }
    wait::until(PATIENCE, || {
        (info(&mut client, "persistence", "rdb_changes_since_last_save") == "0").then_some(())
    })
    .expect("the snapshot is written after that");
    let server = server.crash().start_again();
    assert_eq!(server.client().call(&["GET", "before"]).text(), "1");
}

#[test]
fn shutdown_saves_if_it_should() {
    let cases = [
        ("SHUTDOWN", "3600 1", true),
        ("SHUTDOWN", "", false),
        ("SHUTDOWN SAVE", "", true),
        ("SHUTDOWN NOSAVE", "3600 1", false),
    ];
    for (command, save, is_saved) in cases {
        let server = Setup::subject(2).with("save", save).start();
        let mut client = server.client();
        client.call(&["SET", "key", "value"]).ok();
        client.send(&args(command)).expect("the server reads");
        let stopped = server.into_stopped();
        assert!(stopped.status.success(), "{command}: {}", stopped.status);
        assert_eq!(stopped.dir().join(DUMP).exists(), is_saved, "{command} with save '{save}'");
        let found = stopped.start_again().client().call(&["EXISTS", "key"]).integer();
        assert_eq!(found, i64::from(is_saved), "{command} with save '{save}'");
    }
    let server = Setup::subject(2).with("save", "3600 1").start();
    server.client().call(&["SET", "key", "value"]).ok();
    assert_eq!(server.stop().start_again().client().call(&["EXISTS", "key"]), Value::Integer(1), "SIGTERM");
}

/// The snapshot that is under way does not have the last writes, so it cannot be the final one.
#[test]
fn a_stop_saves_what_was_written_during_another_snapshot() {
    let server = Setup::subject(1).with("save", "3600 1").start();
    let mut client = server.client();
    let script = "for i = 1, 200000 do redis.call('SET', 'key:' .. i, string.rep('v', 100)) end return 1";
    assert_eq!(client.call(&["EVAL", script, "0"]), Value::Integer(1));
    assert!(!client.call(&["BGSAVE"]).is_error());
    client.call(&["SET", "late", "1"]).ok();
    let server = server.stop().start_again();
    assert_eq!(server.client().call(&["EXISTS", "late"]), Value::Integer(1));
}

#[test]
fn restarted_nodes_go_on_with_a_partial_synchronisation() {
    let kept = |setup: Setup| setup.with("repl-diskless-sync-delay", "0");
    let with_snapshots = |cores| kept(Setup::subject(cores).with("save", "3600 1"));
    for (what, primary, replica) in [
        ("snapshots", with_snapshots(2), with_snapshots(1)),
        ("journals", kept(with_journal(2, "always")), kept(with_journal(1, "everysec"))),
    ] {
        let primary = primary.start();
        let replica = replica.with("replicaof", &format!("127.0.0.1 {}", primary.port())).start();
        fill(&mut primary.client(), 12);
        wait_in_sync(&mut primary.client(), &mut replica.client());
        let replica = replica.stop();
        primary.client().call(&["SET", "while", "the replica is away"]).ok();
        let replica = replica.start_again();
        wait_in_sync(&mut primary.client(), &mut replica.client());
        let stats = |server: &Server| {
            let mut client = server.client();
            ["sync_full", "sync_partial_ok"].map(|field| count(&mut client, "stats", field))
        };
        assert_eq!(stats(&primary), [1, 1], "the replica has {what}");
        assert_same(&primary, &replica, what);

        let primary = primary.stop().start_again();
        wait_in_sync(&mut primary.client(), &mut replica.client());
        assert_eq!(stats(&primary), [0, 1], "the primary has {what}");
        primary.client().call(&["SET", "after", "the restart"]).ok();
        wait_in_sync(&mut primary.client(), &mut replica.client());
        assert_same(&primary, &replica, what);
    }
}

/// A replica receives many commands at once. Its journal has to name the database of each.
#[test]
fn the_journal_of_a_replica_has_every_key_in_its_database() {
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    let replica = with_journal(1, "everysec").start();
    let mut client = primary.client();
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut client, &mut replica.client());
    for block in 0..60 {
        let commands = (0..200).flat_map(|number| {
            let (db, key) = (number % 16, format!("key:{block}:{number}"));
            [format!("SELECT {db}"), format!("SET {key} value"), format!("PEXPIREAT {key} 4102444800000")]
        });
        let replies = client.pipeline(&commands.map(|command| args(&command)).collect::<Vec<_>>());
        assert!(replies.iter().all(|reply| !reply.is_error()));
    }
    wait_in_sync(&mut client, &mut replica.client());
    let expected = digest(&replica);
    assert_eq!(expected, digest(&primary));
    // REPLICAOF is not kept, so the node has nothing but its journal.
    let replica = replica.stop().start_again();
    let keyspace = |server: &Server| server.client().call(&["INFO", "keyspace"]).text();
    assert_eq!(digest(&replica), expected, "{}\n{}", keyspace(&primary), keyspace(&replica));
}

/// The journal of a replica has only what its primary has sent.
#[test]
fn a_replica_that_clients_may_write_to_has_their_writes_in_its_journal_once_it_is_a_primary() {
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    let replica = with_journal(2, "always").with("replica-read-only", "no").start();
    let mut client = replica.client();
    follow(&mut client, primary.port());
    wait_in_sync(&mut primary.client(), &mut client);
    client.call(&["SET", "counter", "100"]).ok();
    client.call(&["REPLICAOF", "NO", "ONE"]).ok();
    assert_eq!(client.call(&["INCR", "counter"]), Value::Integer(101));
    let replica = replica.crash().start_again();
    assert_eq!(replica.client().call(&["GET", "counter"]).text(), "101");
}

#[test]
fn a_reply_leaves_when_the_write_is_in_the_journal() {
    for (cores, appendfsync) in [(1, "always"), (2, "always"), (1, "everysec"), (2, "everysec"), (2, "no")] {
        let server = with_journal(cores, appendfsync).start();
        let mut client = server.client();
        let file = last_increment(server.dir());
        for number in 0..50 {
            let value = format!("value {number}.");
            client.call(&["SET", &format!("key:{number}"), &value]).ok();
            assert!(contains(&read(&file), &value), "the journal has the write when its reply is there");
        }
        if appendfsync != "no" {
            assert_eq!(client.call(&["WAITAOF", "1", "0", "0"]).items()[0], Value::Integer(1));
        }
    }
}

#[test]
fn the_journal_gets_all_writes_although_replies_do_not_wait_for_it() {
    let server = with_journal(2, "everysec").with("aof-write-before-reply", "no").start();
    let mut client = server.client();
    client.call(&["SET", "key", "value"]).ok();
    assert_eq!(client.call(&["WAITAOF", "1", "0", "0"]).items()[0], Value::Integer(1));
    assert_eq!(server.crash().start_again().client().call(&["GET", "key"]).text(), "value");
}

#[test]
fn a_stop_without_a_snapshot_ends_a_script_that_has_written() {
    let mut server = with_journal(2, "everysec").with("busy-reply-threshold", "100").start();
    let (mut stuck, mut operator) = (server.client(), server.client());
    stuck.call(&["SET", "a", "before"]).ok();
    stuck
        .send(&["EVAL", "redis.call('SET', KEYS[1], 'half') while true do end", "1", "a"])
        .expect("it reads");
    wait::until(PATIENCE, || operator.call(&["PING"]).is_error().then_some(())).expect("the script is stuck");
    operator.send(&["SHUTDOWN", "NOSAVE"]).expect("it reads");
    assert!(server.wait_end(PATIENCE).is_some_and(|status| status.success()));
    assert_eq!(server.into_stopped().start_again().client().call(&["GET", "a"]).text(), "before");
}

/// The journal cannot have all of the MSET before the script has ended.
#[test]
fn a_stuck_script_is_told_of_and_killed_although_replies_wait_for_the_journal() {
    for appendfsync in ["everysec", "always"] {
        let server = with_journal(2, appendfsync).with("busy-reply-threshold", "500").start();
        let (mut stuck, mut writer, mut killer) = (server.client(), server.client(), server.client());
        stuck.send(&["EVAL", "while true do end", "1", "a"]).expect("it reads");
        std::thread::sleep(Duration::from_millis(100));
        writer.send(&["MSET", "a", "1", "d", "1"]).expect("it reads");
        wait::until_ok("a new client is told of the script", PATIENCE, || {
            let reply = server.client().with_deadline(Duration::from_millis(500)).try_call(&["PING"]);
            matches!(&reply, Ok(reply) if reply.text().starts_with("BUSY"))
                .then_some(())
                .ok_or(format!("{reply:?}"))
        });
        if appendfsync == "everysec" {
            killer.call(&["SET", "d", "of the other core"]).ok();
            assert!(contains(&read(&last_increment(server.dir())), "of the other core"));
        }
        killer.call(&["SCRIPT", "KILL"]).ok();
        assert!(stuck.try_read().expect("the script has ended").is_error());
        writer.try_read().expect("the write is answered");
    }
}

#[test]
fn waitaof_waits_for_the_journals_of_both_nodes() {
    let primary = with_journal(2, "everysec").with("repl-diskless-sync-delay", "0").start();
    let replica = with_journal(1, "everysec").start();
    follow(&mut replica.client(), primary.port());
    let mut client = primary.client();
    wait_in_sync(&mut client, &mut replica.client());
    client.call(&["SET", "key", "a value that both have"]).ok();
    let both = Value::Array(vec![Value::Integer(1), Value::Integer(1)]);
    assert_eq!(client.call(&["WAITAOF", "1", "1", "0"]), both);
    for server in [&primary, &replica] {
        assert!(contains(&read(&last_increment(server.dir())), "a value that both have"));
    }
    let without = Setup::subject(1).start();
    let refused = without.client().call(&["WAITAOF", "1", "0", "0"]).text();
    assert_eq!(refused, "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");
}

#[test]
fn waitaof_and_info_know_of_each_write_that_was_acknowledged() {
    let server = with_journal(2, "always").start();
    let mut client = server.client();
    client.call(&["WAITAOF", "1", "0", "0"]);
    let mut sizes = std::collections::BTreeSet::new();
    for round in 0..10 {
        client.call(&["SET", "key", "value"]).ok();
        assert_eq!(client.call(&["WAITAOF", "0", "0", "0"]).items()[0], Value::Integer(1));
        client.call(&["SET", "key", "value"]).ok();
        assert!(
            sizes.insert(count(&mut client, "persistence", "aof_current_size")),
            "the AOF has grown in round {round}"
        );
    }
}

#[test]
fn reloading_changes_nothing() {
    for cores in [1, 2] {
        let server = with_journal(cores, "everysec").start();
        let mut client = server.client();
        fill(&mut client, 13);
        client.call(&["BGREWRITEAOF"]);
        fill(&mut client, 14);
        let expected = digest(&server);
        for command in ["DEBUG RELOAD", "DEBUG LOADAOF", "DEBUG RELOAD", "DEBUG LOADAOF"] {
            assert_eq!(client.call(&args(command)).text(), "OK", "{command} on {cores} cores");
            assert_eq!(digest(&server), expected, "{command} on {cores} cores");
        }
        client.call(&["SET", "later", "1"]).ok();
        let expected = digest(&server);
        assert_eq!(digest(&server.stop().start_again()), expected, "a start after that on {cores} cores");
    }
}

#[test]
fn a_reload_that_keeps_the_data_refuses_a_library_that_is_there_unless_it_merges() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    client.call(&[
        "FUNCTION",
        "LOAD",
        "#!lua name=one\nredis.register_function('one', function() return 1 end)",
    ]);
    assert!(client.call(&args("DEBUG RELOAD NOFLUSH")).text().contains("Error trying to load the RDB"));
    client.call(&args("DEBUG RELOAD NOFLUSH MERGE")).ok();
    assert_eq!(client.call(&args("FCALL one 0")).integer(), 1);
}

#[test]
fn a_huge_value_is_saved_once_although_a_command_names_its_key_twice() {
    for line in ["LMOVE list list LEFT RIGHT", "DEL list list", "SORT list ALPHA STORE list"] {
        let server = Setup::subject(1).with("rdb-key-save-delay", "100000000").start();
        let mut client = server.client();
        client.pipeline(&vec![vec!["RPUSH", "list", &"v".repeat(1_000)]; 1_000]);
        let expected = digest(&server);
        client.call(&["BGSAVE"]);
        let is_saving = |client: &mut Client| info(client, "persistence", "rdb_bgsave_in_progress") == "1";
        wait::until(PATIENCE, || is_saving(&mut client).then_some(())).expect("the snapshot begins");
        assert!(!client.call(&args(line)).is_error());
        client.call(&args("CONFIG SET rdb-key-save-delay 0")).ok();
        wait::until(PATIENCE, || (!is_saving(&mut client)).then_some(())).expect("the snapshot ends");
        assert_eq!(digest(&server.crash().start_again()), expected, "{line}");
    }
}

#[test]
fn a_journal_that_ends_and_begins_at_once_has_all_keys() {
    let server = with_journal(2, "always").in_config_file().start();
    let mut client = server.client();
    for number in 0..20 {
        client.call(&["CONFIG", "SET", "appendonly", "no"]).ok();
        client.call(&["CONFIG", "SET", "appendonly", "yes"]).ok();
        wait::until(PATIENCE, || {
            (count(&mut client, "persistence", "aof_rewrite_in_progress") == 0).then_some(())
        })
        .expect("the journal gets its base");
        client.call(&["SET", &format!("key{number}"), ""]).ok();
    }
    let server = server.crash().start_again();
    assert_eq!(server.client().call(&["DBSIZE"]).integer(), 20);
}

#[test]
fn a_journal_that_cannot_begin_is_refused() {
    let server = Setup::subject(1).start();
    let mut client = server.client();
    fs::write(server.dir().join(JOURNAL), "no directory").expect("our own directory");
    assert_eq!(
        client.call(&["CONFIG", "SET", "appendonly", "yes"]).text(),
        "ERR CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check server logs."
    );
    assert_eq!(client.call(&["CONFIG", "GET", "appendonly"]).items()[1].text(), "no");
}
