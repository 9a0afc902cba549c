//! Tests what a node does when its disk is full or cannot be written: clients may read and not write, the log tells the way
//! out, and the node goes on when there is space again.
//!
//! The disks are small file systems in memory. Each test mounts them in a namespace of its own, so any user can run it.

use ringslot_tests::client::{Client, ClientError};
use ringslot_tests::disk::Disk;
use ringslot_tests::namespaces::with_own_mounts;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{follow, info, wait_in_sync};
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::wait;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
use std::fs;
use std::ops::Range;
use std::os::unix::fs::symlink;

use std::time::Duration;

/// How long a node may take to notice that its disk works again. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
const MIB: usize = 1 << 20;
/// The length of a value.
const VALUE: usize = 48_000;
/// More values than any of the disks can hold.
const MANY: usize = 1000;
const JOURNAL_REFUSAL: &str = "MISCONF Errors writing to the AOF file: No space left on device";
const SNAPSHOT_REFUSAL: &str = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to \
                                disk. Commands that may modify the data set are disabled, because this instance is \
                                configured to report errors during writes if RDB snapshotting fails \
                                (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the \
                                RDB error.";

/// Returns the value of a key. No snapshot can make it much shorter.
fn value(number: usize) -> String {
    let mut random = Random::new(number as u64);
    (0..VALUE / 16).map(|_| format!("{:016x}", random.next_u64())).collect()
}

/// Writes these values.
fn write(client: &mut Client, numbers: Range<usize>) {
    numbers.for_each(|number| client.call(&["SET", &format!("key:{number}"), &value(number)]).ok());
}

/// Writes values until the journal cannot be written. Returns how many the node has accepted.
fn write_until_full(server: &Server) -> usize {
    let mut writer = server.client();
    for number in 0..MANY {
        match writer.try_call(&["SET", &format!("key:{number}"), &value(number)]) {
            Ok(Value::Error(refusal)) => {
                assert_eq!(refusal, JOURNAL_REFUSAL);
                return number;
            }
            Ok(_) => {}
            // A reply that waits for a disk when it fails never comes.
            Err(ClientError::Closed(_) | ClientError::Io(_)) => return number,
            Err(error) => panic!("value {number} is neither accepted nor refused: {error}"),
        }
    }
    panic!("{MANY} values were accepted on a full disk");
}

/// Waits until the node refuses writes, and returns the refusal.
fn await_refusal(client: &mut Client) -> String {
    wait::until_ok("writes are refused", PATIENCE, || match client.call(&["DEL", "none"]) {
        Value::Error(refusal) => Ok(refusal),
        reply => Err(format!("{reply:?}")),
    })
}

fn await_failed_rewrite(client: &mut Client) {
    wait::until(PATIENCE, || {
        (info(client, "persistence", "aof_last_bgrewrite_status") == "err").then_some(())
    })
    .expect("the rewrite fails");
}

/// Checks that scripts may read and not write.
fn assert_scripts_cannot_write(client: &mut Client, refusal: &str) {
    let mut run = |script: &str| client.call(&["EVAL", script, "1", "script"]).text();
    assert!(run("return redis.call('INCR', KEYS[1])").starts_with(refusal));
    assert!(run("#!lua\nreturn redis.call('INCR', KEYS[1])").starts_with(refusal));
    assert_eq!(run("#!lua flags=no-writes\nreturn redis.call('EXISTS', KEYS[1])"), "0");
    assert_eq!(run("return redis.call('EXISTS', KEYS[1])"), "0");
}

/// Waits until the node accepts writes again.
fn await_writes(client: &mut Client) {
    wait::until_ok("writes are accepted again", PATIENCE, || match client.call(&["SET", "again", "1"]) {
        Value::Error(refusal) => Err(refusal),
        _ => Ok(()),
    });
}

/// Checks that a node has the first `count` values.
fn assert_has(server: &Server, count: usize) {
    let mut client = server.client();
    let missing = (0..count)
        .map(|number| (number, client.call(&["STRLEN", &format!("key:{number}")])))
        .find(|(_, length)| *length != Value::Integer(VALUE as i64));
    assert_eq!(missing, None, "of {count} accepted values, this one is missing");
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_full_disk_stops_the_journal_until_there_is_space() {
    with_own_mounts(|| {
        for appendfsync in ["always", "everysec", "no"] {
            let disk = Disk::mount(8);
            disk.occupy(4 * MIB);
            let setup = disk.setup().with("appendonly", "yes").with("auto-aof-rewrite-percentage", "0");
            let server = setup.with("appendfsync", appendfsync).start();
            let accepted = write_until_full(&server);
            let mut client = server.client();
            assert_eq!(await_refusal(&mut client), JOURNAL_REFUSAL, "{appendfsync}");
            assert_eq!(
                client.call(&["STRLEN", "key:0"]),
                Value::Integer(VALUE as i64),
                "{appendfsync}: clients may read"
            );
            assert_eq!(info(&mut client, "persistence", "aof_last_write_status"), "err", "{appendfsync}");
            assert_scripts_cannot_write(&mut client, JOURNAL_REFUSAL);
            let log = server.await_log("free some space");
            assert!(log.contains("No space left"), "{appendfsync}: {log}");

            disk.free();
            await_writes(&mut client);
            assert_eq!(info(&mut client, "persistence", "aof_last_write_status"), "ok", "{appendfsync}");
            // A crash may take the last write.
            let server = server.stop().start_again();
            assert_has(&server, accepted);
            assert_eq!(server.client().call(&["GET", "again"]).text(), "1", "{appendfsync}");
        }
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn kept_aofs_leave_half_of_the_disk_free_and_give_way_to_other_files() {
    with_own_mounts(|| {
        let disk = Disk::mount(16);
        let setup = disk.setup().with("appendonly", "yes").with("aof-timestamp-enabled", "yes");
        let server = setup.with("aof-keep-hours", "24").start();
        let mut client = server.client();
        let await_field = |field: &str, is_right: &dyn Fn(usize) -> bool| {
            wait::until_ok(field, PATIENCE, || {
                let value = info(&mut server.client(), "persistence", field);
                is_right(value.parse().expect("a number")).then_some(()).ok_or(value)
            })
        };
        for rewrites in 1..=20 {
            write(&mut client, 0..MIB / VALUE / 2);
            client.call(&["BGREWRITEAOF"]);
            await_field("aof_rewrites", &|done| done == rewrites);
            std::thread::sleep(std::time::Duration::from_millis(200));
        }
        await_field("aof_kept_bytes", &|bytes| (6 * MIB..=8 * MIB).contains(&bytes));
        server.await_log("only half of the free disk space");
        disk.occupy(6 * MIB);
        await_field("aof_kept_bytes", &|bytes| (3 * MIB..=5 * MIB).contains(&bytes));
        write(&mut client, 0..MIB / VALUE);
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn what_was_accepted_before_the_disk_was_full_survives_a_crash() {
    with_own_mounts(|| {
        let disk = Disk::mount(8);
        disk.occupy(4 * MIB);
        let setup = disk.setup().with("appendonly", "yes").with("appendfsync", "always");
        let server = setup.with("auto-aof-rewrite-percentage", "0").start();
        let accepted = write_until_full(&server);
        let stopped = server.crash();
        disk.free();
        assert_has(&stopped.start_again(), accepted);
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_write_that_has_met_a_full_disk_is_not_acknowledged_behind_a_command_that_waits() {
    with_own_mounts(|| {
        let script = ["EVAL", "return redis.call('SET', KEYS[1], string.rep('x', 9000))", "1", "key"];
        for write in [encode(&["SET", "key", &"x".repeat(9000)]), encode(&script)] {
            let disk = Disk::mount(8);
            let server = disk.setup().with("appendonly", "yes").with("appendfsync", "always").start();
            let mut writer = server.client();
            writer.call(&["SET", "first", "1"]).ok();
            disk.fill();
            // Behind CLIENT LIST, the commands run as one batch, whose replies leave together.
            writer
                .send_raw(&[encode(&["CLIENT", "LIST"]), write, encode(&["WAIT", "1", "0"])].concat())
                .unwrap();
            let mut operator = server.client();
            server.await_log("free some space");
            assert_eq!(await_refusal(&mut operator), JOURNAL_REFUSAL);
            // A read of the key is answered once the node has given up on the disk.
            wait::until(PATIENCE, || server.client().try_call(&["STRLEN", "key"]).ok())
                .expect("reads are served");
            for line in operator.call(&["CLIENT", "LIST"]).text().lines() {
                operator.call(&["CLIENT", "UNBLOCK", &line[3..line.find(' ').unwrap()]]);
            }
            assert!(matches!(writer.try_read(), Err(ClientError::Closed(_) | ClientError::Io(_))));
        }
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_rewrite_that_finds_no_space_leaves_the_journal_as_it_is() {
    with_own_mounts(|| {
        let disk = Disk::mount(8);
        let setup = disk.setup().with("appendonly", "yes").with("appendfsync", "always");
        let server = setup.with("auto-aof-rewrite-percentage", "0").start();
        let mut client = server.client();
        // The journal has more than half of the disk, so there is no room for another copy.
        let count = 5 * MIB / VALUE;
        write(&mut client, 0..count);
        client.call(&["BGREWRITEAOF"]);
        await_failed_rewrite(&mut client);
        await_writes(&mut client);
        let server = server.crash().start_again();
        assert_has(&server, count);
        assert_eq!(server.client().call(&["GET", "again"]).text(), "1");
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_full_disk_stops_snapshots_until_there_is_space() {
    with_own_mounts(|| {
        let disk = Disk::mount(8);
        let server = disk.setup().with("save", "3600 1").start();
        let mut client = server.client();
        client.call(&["SET", "first", "1"]).ok();
        client.call(&["SAVE"]).ok();
        let snapshot = fs::read(disk.path().join("dump.rdb")).expect("it was written");
        disk.occupy(7 * MIB);
        let count = 3 * MIB / VALUE;
        write(&mut client, 0..count);
        assert!(client.call(&["SAVE"]).is_error());
        assert!(client.call(&["SHUTDOWN"]).is_error());
        // The callers have learned of these failures, so no write is refused for them.
        assert_eq!(info(&mut client, "persistence", "rdb_last_bgsave_status"), "ok");
        client.call(&["SET", "accepted", "1"]).ok();
        client.call(&["BGSAVE"]);
        await_refusal(&mut client);
        assert_eq!(info(&mut client, "persistence", "rdb_last_bgsave_status"), "err");
        assert_eq!(client.call(&["SET", "refused", "1"]).text(), SNAPSHOT_REFUSAL);
        assert_eq!(client.call(&["PING"]).text(), SNAPSHOT_REFUSAL, "Sentinel lets a replica take over");
        assert_scripts_cannot_write(&mut client, SNAPSHOT_REFUSAL);
        assert_eq!(client.call(&["GET", "first"]).text(), "1", "clients may read");
        assert_eq!(fs::read(disk.path().join("dump.rdb")).ok(), Some(snapshot), "the last snapshot stays");
        let files = fs::read_dir(disk.path()).expect("it is mounted").count();
        assert_eq!(files, 2, "an unfinished snapshot does not stay");
        server.await_log("No space left");

        disk.free();
        client.call(&["SAVE"]).ok();
        client.call(&["SET", "again", "1"]).ok();
        assert_has(&server.crash().start_again(), count);
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_directory_that_may_only_be_read_stops_snapshots() {
    with_own_mounts(|| {
        let disk = Disk::mount(8);
        let server = disk.setup().with("save", "3600 1").start();
        let mut client = server.client();
        client.call(&["SET", "first", "1"]).ok();
        disk.remount("ro");
        client.call(&["BGSAVE"]);
        assert_eq!(await_refusal(&mut client), SNAPSHOT_REFUSAL);
        for (directive, off, on) in [("stop-writes-on-bgsave-error", "no", "yes"), ("save", "", "3600 1")] {
            client.call(&["CONFIG", "SET", directive, off]).ok();
            client.call(&["SET", "accepted", "1"]).ok();
            client.call(&["CONFIG", "SET", directive, on]).ok();
            assert_eq!(client.call(&["SET", "refused", "1"]).text(), SNAPSHOT_REFUSAL, "{directive}");
        }
        assert_eq!(client.call(&["GET", "first"]).text(), "1", "clients may read");
        disk.remount("rw");
        client.call(&["SAVE"]).ok();
        client.call(&["SET", "again", "1"]).ok();
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_node_starts_on_a_full_disk_and_writes_when_there_is_space() {
    with_own_mounts(|| {
        let disk = Disk::mount(8);
        let server = disk.setup().start();
        write(&mut server.client(), 0..50);
        server.client().call(&["SAVE"]).ok();
        let stopped = server.stop();
        disk.fill();
        let server = stopped.with("appendonly", "yes").start_again();
        assert_has(&server, 50);
        let mut client = server.client();
        assert_eq!(await_refusal(&mut client), JOURNAL_REFUSAL);
        let server = server.stop().start_again();
        disk.free();
        await_writes(&mut server.client());
        let server = server.stop().start_again();
        assert_has(&server, 50);
        assert_eq!(server.client().call(&["GET", "again"]).text(), "1");
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_journal_begins_although_there_is_no_room_for_a_copy_of_the_snapshot() {
    with_own_mounts(|| {
        let (disk, count) = (Disk::mount(8), 3 * MIB / VALUE);
        let server = disk.setup().start();
        write(&mut server.client(), 0..count);
        server.client().call(&["SAVE"]).ok();
        disk.fill_but_for(MIB);
        let server = server.stop().with("appendonly", "yes").start_again();
        await_writes(&mut server.client());
        server.await_log("hard link");
        assert_has(&server.stop().start_again(), count);
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_snapshot_behind_a_symbolic_link_is_the_base_if_there_is_no_room_for_a_copy() {
    with_own_mounts(|| {
        let (disk, count) = (Disk::mount(8), 3 * MIB / VALUE);
        let server = disk.setup().with("save", "").start();
        write(&mut server.client(), 0..count);
        server.client().call(&["SAVE"]).ok();
        let stopped = server.stop();
        fs::rename(disk.path().join("dump.rdb"), disk.path().join("real.rdb")).expect("a snapshot");
        symlink("real.rdb", disk.path().join("dump.rdb")).expect("our own directory");
        disk.fill_but_for(MIB);
        let server = stopped.with("appendonly", "yes").start_again();
        server.await_log("hard link");
        assert_has(&server.stop().start_again(), count);
    });
}

#[test]
fn a_base_that_is_a_hard_link_to_the_snapshot_gets_a_copy_of_its_own() {
    let server = Setup::subject(1).with("save", "").start();
    write(&mut server.client(), 0..3);
    server.client().call(&["SAVE"]).ok();
    let stopped = server.stop().with("appendonly", "yes").start_again().stop();
    let (dump, base) =
        (stopped.dir().join("dump.rdb"), stopped.dir().join("appendonlydir/appendonly.aof.1.base.rdb"));
    fs::remove_file(&base).and_then(|()| fs::hard_link(&dump, &base)).expect("both are there");
    let snapshot = fs::read(&dump).expect("a snapshot");
    let server = stopped.start_again();
    write(&mut server.client(), 3..6);
    let stopped = server.stop();
    assert!(fs::read(&dump).expect("a snapshot") == snapshot);
    fs::write(&dump, "another file, copied onto the snapshot").expect("our own file");
    assert_has(&stopped.start_again(), 6);
}

#[test]
fn the_torn_end_of_a_single_old_file_is_cut_before_it_becomes_the_base() {
    let stopped = Setup::subject(1).start().stop();
    let commands = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*3\r\n$3\r\nSE";
    fs::write(stopped.dir().join("appendonly.aof"), commands).expect("our own directory");
    let server = stopped.with("appendonly", "yes").start_again().stop().start_again();
    assert_eq!(server.client().call(&["GET", "k"]).text(), "v");
    assert!(server.dir().join("appendonlydir/appendonly.aof.cut-27").exists());
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn the_journal_may_be_on_another_file_system() {
    with_own_mounts(|| {
        for is_old_file in [false, true] {
            let disk = Disk::mount(8);
            let server = Setup::subject(2).with("save", "").start();
            write(&mut server.client(), 0..3);
            server.client().call(&["SAVE"]).ok();
            let stopped = server.stop();
            if is_old_file {
                fs::rename(stopped.dir().join("dump.rdb"), stopped.dir().join("appendonly.aof"))
                    .expect("a snapshot");
            }
            symlink(disk.path(), stopped.dir().join("appendonlydir")).expect("our own directory");
            // No process has this number.
            let leftover = disk.path().join("temp-rewriteaof-bg-99999999.1.aof");
            fs::write(&leftover, "a part of a base").expect("there is space");
            let server = stopped.with("appendonly", "yes").start_again();
            assert!(!leftover.exists());
            let mut client = server.client();
            write(&mut client, 3..6);
            assert!(!client.call(&["BGREWRITEAOF"]).is_error());
            let base = disk.path().join("appendonly.aof.2.base.rdb");
            wait::until(PATIENCE, || base.exists().then_some(())).expect("the rewrite ends");
            write(&mut client, 6..9);
            assert_has(&server.stop().start_again(), 9);
        }
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_promoted_replica_acknowledges_nothing_before_its_journal_has_a_base() {
    with_own_mounts(|| {
        let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
        write(&mut primary.client(), 0..50);
        let disk = Disk::mount(8);
        let setup = disk.setup().with("appendonly", "yes").with("appendfsync", "always");
        let replica = setup.with("repl-diskless-load", "swapdb").start();
        let mut client = replica.client();
        await_writes(&mut client);
        // There is room for an increment, and none for a base.
        disk.occupy(7 * MIB);
        follow(&mut client, primary.port());
        wait_in_sync(&mut primary.client(), &mut client);
        client.call(&["REPLICAOF", "NO", "ONE"]).ok();
        assert_eq!(client.call(&["SET", "refused", "1"]).text(), JOURNAL_REFUSAL);
        assert_eq!(client.call(&["PUBLISH", "channel", "message"]), Value::Integer(0));
        disk.free();
        await_writes(&mut client);
        let server = replica.crash().start_again();
        assert_has(&server, 50);
        assert_eq!(server.client().call(&["GET", "again"]).text(), "1");
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_rewrite_that_fails_without_appendonly_leaves_nothing_behind() {
    with_own_mounts(|| {
        let (disk, other) = (Disk::mount(8), Disk::mount(8));
        let server = disk.setup().with("enable-protected-configs", "yes").start();
        let mut client = server.client();
        client.call(&["SET", "first", "1"]).ok();
        disk.remount("ro");
        client.call(&["BGREWRITEAOF"]);
        await_failed_rewrite(&mut client);
        assert_eq!(info(&mut client, "persistence", "aof_rewrite_in_progress"), "0");
        let dir = other.path().display().to_string();
        client.call(&["CONFIG", "SET", "dir", &dir]).ok();
        client.call(&["CONFIG", "SET", "appendonly", "yes"]).ok();
        let server = server.stop().with("dir", &dir).with("appendonly", "yes").start_again();
        assert_eq!(server.client().call(&["GET", "first"]).text(), "1");
    });
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_replica_with_diskless_load_needs_no_disk() {
    with_own_mounts(|| {
        let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
        write(&mut primary.client(), 0..50);
        for policy in ["swapdb", "on-empty-db"] {
            let disk = Disk::mount(1);
            let replica = disk.setup().with("repl-diskless-load", policy).start();
            disk.remount("ro");
            follow(&mut replica.client(), primary.port());
            wait_in_sync(&mut primary.client(), &mut replica.client());
            assert_has(&replica, 50);
        }
    });
}

/// This test needs no disk of its own.
#[test]
fn a_rewrite_that_can_open_no_file_leaves_a_journal_that_loads() {
    let server = Setup::subject(2).with("appendonly", "yes").start();
    let mut client = server.client();
    client.call(&["SET", "first", "1"]).ok();
    let pid = Pid::from_raw(server.pid() as i32);
    let none = Rlimit { current: Some(3), ..getrlimit(Resource::Nofile) };
    let before = prlimit(pid, Resource::Nofile, none).expect("the node is ours");
    client.call(&["BGREWRITEAOF"]);
    await_failed_rewrite(&mut client);
    client.call(&["SET", "again", "1"]).ok();
    prlimit(pid, Resource::Nofile, before).expect("the node is ours");
    client.call(&["BGREWRITEAOF"]);
    server.await_log("Background AOF rewrite finished successfully");
    let server = server.stop().start_again();
    assert_eq!(server.client().call(&["EXISTS", "first", "again"]), Value::Integer(2));
}

/// This test needs no disk of its own.
#[test]
fn a_rewrite_makes_the_directory_of_the_journal_again() {
    let server = Setup::subject(2).with("appendonly", "yes").with("appendfsync", "everysec").start();
    let mut client = server.client();
    client.call(&["SET", "first", "1"]).ok();
    fs::remove_dir_all(server.dir().join("appendonlydir")).expect("our own directory");
    client.call(&["BGREWRITEAOF"]);
    let log = server.await_log("The AOF can be written again");
    assert!(log.contains("No such file or directory"), "{log}");
    await_writes(&mut client);
    let server = server.stop().start_again();
    assert_eq!(server.client().call(&["EXISTS", "first", "again"]), Value::Integer(2));
}
