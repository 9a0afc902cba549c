//! The only active core writes the AOF and feeds the replicas by itself. Tests what happens if the disk or a replica stands still then.

use ringslot_tests::active_cores::await_active;
use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::replicas::{differences, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{preload, process, wait};
use std::fs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// While the file `stall` is there, a core's write to the AOF waits, and makes the file `stalled`.
const LIBRARY: &str = r#"
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t write(int fd, const void *bytes, size_t length) {
    char link[32], file[4096] = "", thread[17] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    prctl(PR_GET_NAME, thread);
    if (!strncmp(thread, "core-", 5) && readlink(link, file, sizeof file - 1) > 0 && strstr(file, ".incr.aof")) {
        while (access(FOLDER "/stall", F_OK) == 0) {
            close(open(FOLDER "/stalled", O_CREAT | O_WRONLY, 0600));
            usleep(1000);
        }
    }
    return syscall(SYS_write, fd, bytes, length);
}
"#;

/// No fsync takes any time. While the file `stall` is there, that of a core waits, until the file `fail` makes it fail.
const FSYNC_LIBRARY: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

int fdatasync(int fd) {
    char thread[17] = "";
    prctl(PR_GET_NAME, thread);
    while (!strncmp(thread, "core-", 5) && access(FOLDER "/stall", F_OK) == 0) {
        close(open(FOLDER "/stalled", O_CREAT | O_WRONLY, 0600));
        usleep(1000);
        if (unlink(FOLDER "/fail") == 0) {
            unlink(FOLDER "/stall");
            errno = EIO;
            return -1;
        }
    }
    return 0;
}
"#;

struct Disk(TempDir);

impl Disk {
    fn start(setup: Setup) -> (Disk, Server) {
        Disk::start_with(LIBRARY, setup)
    }

    fn start_with(source: &str, setup: Setup) -> (Disk, Server) {
        let dir = TempDir::new("stall");
        let library = preload::compile(&format!("#define FOLDER {:?}{source}", dir.path()), dir.path());
        let server = setup.with("appendonly", "yes").env("LD_PRELOAD", &library).start();
        (Disk(dir), server)
    }

    /// Counts `busy` up until a core's write stalls. Returns the value whose reply is missing. From now on, cores park and wake all the time.
    fn stall(&self, server: &Server, writer: &mut Client) -> i64 {
        self.stall_by(&["SET"], server, writer)
    }

    /// Does the same with a command that has these words in front of `busy` and its value.
    fn stall_by(&self, words: &[&str], server: &Server, writer: &mut Client) -> i64 {
        writer.call(&["DEBUG", "ACTIVE-CORES", "random"]).ok();
        fs::write(self.0.path().join("stall"), "").expect("our own directory");
        let is_stalled = || self.0.path().join("stalled").exists();
        let mut value = 0;
        wait::until_ok("a core writes", PATIENCE, || {
            value += 1;
            writer.send(&[words, &["busy", &value.to_string()]].concat()).expect("it is taken");
            let is_written = || {
                fs::read_dir(server.dir().join("appendonlydir")).expect("an AOF").any(|file| {
                    let bytes = fs::read(file.expect("a file").path()).unwrap_or_default();
                    String::from_utf8_lossy(&bytes)
                        .contains(&format!("busy\r\n${}\r\n{value}\r\n", value.to_string().len()))
                })
            };
            wait::until(PATIENCE, || (is_stalled() || is_written()).then_some(())).expect("one of the two");
            is_stalled().then_some(value).ok_or_else(|| format!("{:?}", writer.try_read()))
        })
    }

    fn resume(&self) {
        ["stall", "stalled"]
            .iter()
            .for_each(|name| fs::remove_file(self.0.path().join(name)).expect("it is there"));
    }
}

#[test]
fn what_does_not_depend_on_a_stalled_write_goes_on() {
    for (cores, engine) in [(1, "auto"), (1, "epoll"), (3, "auto"), (3, "epoll")] {
        let (disk, server) = Disk::start(Setup::subject(cores).with("io-engine", engine));
        let (replica, large) = (Setup::subject(1).start(), "x".repeat(8 << 20));
        let mut clients: Vec<Client> = (0..12).map(|_| server.client()).collect();
        let (mut writer, mut reader, mut of_replica) = (server.client(), server.client(), replica.client());
        writer.call(&["MSET", "a", "1", "b", "2", "c", "3", "large", &large]).ok();
        follow(&mut of_replica, server.port());
        wait_in_sync(&mut writer, &mut of_replica);

        let value = disk.stall(&server, &mut writer).to_string();
        await_active(&mut reader, cores as u64);
        reader.send(&["GET", "busy"]).expect("it is taken");
        clients.extend((0..12).map(|_| server.client()));
        for client in &mut clients {
            assert_eq!(client.call(&["PING"]).text(), "PONG");
            assert_eq!(["a", "b", "c"].map(|key| client.call(&["GET", key]).text()), ["1", "2", "3"]);
        }
        assert!(clients[0].call(&["GET", "large"]).text() == large);
        for at in [1, 1, 23] {
            assert!(clients[at].call(&["ECHO", &large]).text() == large);
        }
        for mut client in clients.drain(6..18) {
            client.call(&["QUIT"]).ok();
            assert_eq!(client.read_to_close().expect("the end"), b"");
        }
        wait::until(PATIENCE, || (of_replica.call(&["GET", "busy"]).text() == value).then_some(()))
            .expect("the replica has it");
        let (mut writer, mut reader) =
            (writer.with_deadline(Duration::from_millis(1)), reader.with_deadline(Duration::from_millis(1)));
        assert!(writer.try_read().is_err() && reader.try_read().is_err(), "the write is not in the file");

        disk.resume();
        writer.with_deadline(PATIENCE).try_read().expect("a reply").ok();
        assert_eq!(reader.with_deadline(PATIENCE).try_read().expect("a reply").text(), value);
        for (count, client) in (1..).zip(&mut clients) {
            assert_eq!(client.call(&["INCR", "after"]), Value::Integer(count));
        }
        let server = server.crash().start_again();
        let mut client = server.client();
        assert_eq!(["busy", "after"].map(|key| client.call(&["GET", key]).text()), [value, "12".into()]);
    }
}

#[test]
fn a_core_answers_no_write_whose_fsync_stalls_or_fails() {
    for (engine, fails) in [("auto", false), ("auto", true), ("epoll", false), ("epoll", true)] {
        let setup = Setup::subject(2).with("io-engine", engine).with("appendfsync", "always");
        let (disk, server) = Disk::start_with(FSYNC_LIBRARY, setup);
        let (mut writer, mut other) = (server.client(), server.client());
        other.call(&["DEBUG", "ACTIVE-CORES", "1"]).ok();
        await_active(&mut other, 1);
        other.call(&["SET", "quiet", "1"]).ok();
        fs::write(disk.0.path().join("stall"), "").expect("our own directory");
        let mut count = 0;
        wait::until_ok("a core fsyncs", PATIENCE, || {
            count += 1;
            writer.send(&["INCR", "busy"]).expect("it is taken");
            let mut outcome = || match writer.has_reply() {
                true => Some(Err(format!("{:?}", writer.try_read()))),
                false => disk.0.path().join("stalled").exists().then_some(Ok(())),
            };
            wait::until(PATIENCE, &mut outcome).expect("one of the two")
        });
        assert_eq!(other.call(&["GET", "quiet"]).text(), "1");
        assert!(!writer.has_reply(), "the write is not on the disk");
        if fails {
            fs::write(disk.0.path().join("fail"), "").expect("our own directory");
            assert_eq!(writer.read_to_close().expect("the end"), b"");
            wait::until(PATIENCE, || (!other.call(&["SET", "quiet", "2"]).is_error()).then_some(()))
                .expect("the node has a new AOF");
        } else {
            disk.resume();
            assert_eq!(writer.try_read().expect("a reply").integer(), count);
        }
        let server = server.crash().start_again();
        assert_eq!(server.client().call(&["GET", "busy"]).text(), count.to_string());
    }
}

#[test]
fn clients_that_would_move_and_a_replica_that_returns_do_not_wait_for_a_stalled_write() {
    for engine in ["auto", "epoll"] {
        let (disk, server) = Disk::start(Setup::subject(2).with("io-engine", engine));
        let replica = Setup::subject(1).start();
        let mut clients: Vec<Client> = (0..16).map(|_| server.client()).collect();
        let (mut writer, mut of_replica) = (server.client(), replica.client());
        follow(&mut of_replica, server.port());
        wait_in_sync(&mut writer, &mut of_replica);

        disk.stall(&server, &mut writer);
        await_active(&mut clients[0], 2);
        for (number, client) in clients.iter_mut().enumerate() {
            // The two keys belong to different cores.
            (0..300).for_each(|_| assert_eq!(client.call(&["EXISTS", ["a", "b"][number / 8]]).integer(), 0));
        }
        assert_eq!(clients[0].call(&["CLIENT", "LIST", "TYPE", "normal"]).text().lines().count(), 17);
        for returns in 1..=4 {
            assert_eq!(of_replica.call(&["CLIENT", "KILL", "TYPE", "master"]), Value::Integer(1));
            let mut is_back = || {
                info(&mut clients[0], "stats", "sync_partial_ok") == returns.to_string()
                    && info(&mut of_replica, "replication", "master_link_status") == "up"
            };
            wait::until(PATIENCE, || is_back().then_some(())).expect("the replica is back");
        }
        disk.resume();
        writer.try_read().expect("a reply").ok();
    }
}

#[test]
fn only_reads_of_the_stalled_write_wait_after_cores_have_parked_or_woken() {
    let (disk, server) = Disk::start(Setup::subject(4));
    let (mut writer, mut clients) = (server.client(), [(); 4].map(|()| server.client()));
    writer.call(&["MSET", "a", "1", "b", "2", "c", "3"]).ok();
    clients.iter_mut().for_each(|client| client.call(&["CLIENT", "TRACKING", "ON"]).ok());
    let value = disk.stall(&server, &mut writer).to_string();
    let readers = [1, 4, 1].map(|cores| {
        await_active(&mut clients[0], cores);
        let mut reader = server.client().with_deadline(Duration::from_millis(1));
        reader.send(&["GET", "busy"]).expect("it is taken");
        for client in &mut clients {
            assert_eq!(["a", "b", "c"].map(|key| client.call(&["GET", key]).text()), ["1", "2", "3"]);
        }
        assert!(reader.try_read().is_err(), "the write is not in the file");
        reader.with_deadline(PATIENCE)
    });
    disk.resume();
    assert!(readers.into_iter().all(|mut reader| reader.try_read().expect("a reply").text() == value));
}

#[test]
fn a_read_waits_also_if_the_stalled_key_is_not_the_first_of_a_command() {
    for (write, read) in
        [(&["SET"][..], &["MGET", "a", "busy"][..]), (&["MSET", "a", "1"], &["MGET", "busy"])]
    {
        let (disk, server) = Disk::start(Setup::subject(1));
        let (mut writer, mut reader, mut other) = (server.client(), server.client(), server.client());
        let value = disk.stall_by(write, &server, &mut writer).to_string();
        reader.send(read).expect("it is taken");
        (0..3).for_each(|_| assert_eq!(other.call(&["PING"]).text(), "PONG"));
        let mut reader = reader.with_deadline(Duration::from_millis(1));
        assert!(reader.try_read().is_err(), "{read:?} has shown a write that is not in the file");
        disk.resume();
        let values = reader.with_deadline(PATIENCE).try_read().expect("a reply");
        assert_eq!(values.items().last().expect("a value").text(), value);
    }
}

#[test]
fn a_redirect_does_not_tell_of_a_deletion_that_is_not_written() {
    let (disk, source) = Disk::start(Setup::subject(1).cluster());
    let target = Setup::subject(1).cluster().start();
    let (mut writer, mut deleter, mut reader) = (source.client(), source.client(), source.client());
    writer.call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]).ok();
    writer.call(&["CLUSTER", "MEET", "127.0.0.1", &target.port().to_string()]).ok();
    let id = target.client().call(&["CLUSTER", "MYID"]).text();
    let slot = writer.call(&["CLUSTER", "KEYSLOT", "leaves"]).integer().to_string();
    for command in [&["SET", "leaves", "1"][..], &["CLUSTER", "SETSLOT", &slot, "MIGRATING", &id]] {
        wait::until(PATIENCE, || (!writer.call(command).is_error()).then_some(()))
            .expect("the cluster is up");
    }

    disk.stall(&source, &mut writer);
    deleter.send(&["DEL", "leaves"]).expect("it is taken");
    let mut observer = source.client();
    let calls =
        |client: &mut Client, name: &str| client.call(&["INFO", "commandstats"]).text().contains(name);
    wait::until(PATIENCE, || calls(&mut observer, "cmdstat_del:").then_some(())).expect("DEL has run");
    reader.send(&["GET", "leaves"]).expect("it is taken");
    wait::until(PATIENCE, || calls(&mut observer, "cmdstat_get:").then_some(())).expect("GET is refused");
    let mut reader = reader.with_deadline(Duration::from_millis(50));
    assert!(reader.try_read().is_err(), "the deletion is not in the file");

    disk.resume();
    let redirect = reader.with_deadline(PATIENCE).try_read().expect("a reply");
    assert!(matches!(&redirect, Value::Error(text) if text.starts_with("ASK ")), "{redirect:?}");
}

#[test]
fn a_replica_that_stands_still_gets_each_byte_once() {
    let authority = Authority::new("stalls");
    for has_tls in [false, true] {
        let setup = || match has_tls {
            true => Setup::subject(2).tls(&authority).with("tls-replication", "yes"),
            false => Setup::subject(2),
        };
        let (server, replica) = (setup().start(), setup().start());
        let (mut client, mut of_replica) = (server.client(), replica.client());
        follow(&mut of_replica, server.port());
        wait_in_sync(&mut client, &mut of_replica);
        process::freeze(replica.pid());
        for number in 0..600 {
            client
                .call(&["APPEND", &format!("key:{}", number % 50), &format!("{number:05}").repeat(6_000)])
                .integer();
            // A core that is busy leaves the stream to another thread.
            std::thread::sleep(Duration::from_millis(1));
        }
        process::thaw(replica.pid());
        wait_in_sync(&mut client, &mut of_replica);
        assert!(differences(&mut client, &mut of_replica).is_empty());
        assert_eq!(
            ["sync_full", "sync_partial_ok"].map(|field| info(&mut client, "stats", field)),
            ["1", "0"]
        );
    }
}
