//! Tests what operators do while clients write: nothing hangs, and no acknowledged write is lost.

use ringslot_tests::client::Client;
use ringslot_tests::replicas::{count, differences, follow, wait_in_sync};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::wait;
use std::fs;
use std::sync::Arc;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

/// How long the node may take for anything. The machine may be busy.
const PATIENCE: Duration = Duration::from_secs(60);
/// How many clients write.
const WRITERS: usize = 5;

/// Calls `act` while other clients write. Returns the keys whose writes were acknowledged.
fn write_during(server: &Server, act: impl FnOnce(&mut Client) + Send) -> Vec<String> {
    thread::scope(|scope| {
        let acting = Arc::new(scope.spawn(|| act(&mut server.client())));
        let write = |writer: usize, acting: &ScopedJoinHandle<'_, ()>| {
            let (mut client, mut written) = (server.client(), Vec::new());
            while !acting.is_finished() {
                let key = format!("key:{writer}:{}", written.len());
                match client.try_call(&["SET", &key, ""]) {
                    Ok(reply) if reply.text() == "OK" => written.push(key),
                    // The node refuses writes while it loads data.
                    Ok(_) => {}
                    // The node has ended.
                    Err(_) => break,
                }
            }
            written
        };
        let begin = |writer: usize| {
            let acting = Arc::clone(&acting);
            scope.spawn(move || write(writer, &acting))
        };
        let writers: Vec<_> = (0..WRITERS).map(begin).collect();
        writers.into_iter().flat_map(|writer| writer.join().expect("the writer ends")).collect()
    })
}

/// Waits until other clients have written something.
fn await_writes(client: &mut Client) {
    let mut keys = || client.call(&["DBSIZE"]).integer();
    let before = keys();
    wait::until(PATIENCE, || (keys() > before).then_some(())).expect("others write");
}

fn assert_has(server: &Server, written: &[String], what: &str) {
    let mut client = server.client();
    let lost = written.iter().filter(|key| client.call(&["EXISTS", key]).integer() == 0).count();
    assert!(!written.is_empty() && lost == 0, "{what}: {lost} of {} keys are lost", written.len());
}

fn with_journal() -> Setup {
    Setup::subject(2).with("appendonly", "yes")
}

#[test]
fn data_is_loaded_again() {
    for command in ["DEBUG LOADAOF", "DEBUG RELOAD"] {
        let server = with_journal().start();
        let written = write_during(&server, |client| {
            for _ in 0..20 {
                await_writes(client);
                client.call(&args(command)).ok();
            }
        });
        assert_has(&server, &written, command);
    }
}

#[test]
fn a_replica_loads_its_data_again() {
    let (primary, replica) = (Setup::subject(2).start(), with_journal().start());
    let (mut client, mut of_replica) = (primary.client(), replica.client());
    follow(&mut of_replica, primary.port());
    wait_in_sync(&mut client, &mut of_replica);
    write_during(&primary, |client| {
        for command in ["DEBUG RELOAD", "DEBUG LOADAOF"].repeat(5) {
            await_writes(client);
            of_replica.call(&args(command)).ok();
        }
    });
    wait_in_sync(&mut client, &mut of_replica);
    assert_eq!(differences(&mut client, &mut of_replica).len(), 0);
}

#[test]
fn the_snapshot_gets_another_name_while_it_is_loaded_again() {
    let server = Setup::subject(2).with("enable-protected-configs", "yes").start();
    let mut client = server.client();
    client.call(&["SET", "k", ""]).ok();
    thread::scope(|scope| {
        let renaming = scope.spawn(|| {
            let mut client = server.client();
            for name in ["one.rdb", "other.rdb"].repeat(50) {
                client.call(&["CONFIG", "SET", "dbfilename", name]);
            }
        });
        while !renaming.is_finished() {
            client.call(&["DEBUG", "RELOAD"]).ok();
            assert_eq!(client.call(&["DBSIZE"]).integer(), 1);
        }
    });
}

#[test]
fn the_journal_ends() {
    let server = with_journal().with("appendfsync", "no").start();
    write_during(&server, |client| {
        await_writes(client);
        client.call(&["CONFIG", "SET", "appendonly", "no"]).ok();
        // A snapshot begins when the journal has ended.
        client.call(&["SAVE"]).ok();
    });
}

#[test]
fn replies_do_not_wait_for_a_disk_that_is_not_asked() {
    let server = with_journal().start();
    write_during(&server, |client| {
        for _ in 0..50 {
            client.call(&["CONFIG", "SET", "appendfsync", "always"]).ok();
            await_writes(client);
            client.call(&["CONFIG", "SET", "appendfsync", "no"]).ok();
        }
    });
}

#[test]
fn a_transaction_asks_the_node_about_itself() {
    let server = with_journal().start();
    write_during(&server, |client| {
        for question in ["INFO", "ROLE", "DEBUG RELOAD"].repeat(20) {
            let commands = ["MULTI", "SET own 1", question, "DBSIZE", "EXEC"].map(args);
            let replies = client.pipeline(&commands);
            assert_eq!(replies[4].items().len(), 3, "{question}");
        }
    });
}

#[test]
fn a_transaction_changes_the_role_twice() {
    let server = with_journal().start();
    let mut client = server.client();
    let commands =
        ["MULTI", "SET k 1", "REPLICAOF 127.0.0.1 1", "SET k 2", "REPLICAOF NO ONE", "GET k", "EXEC"];
    let replies = client.pipeline(&commands.map(args));
    assert_eq!(replies[6].items()[4].text(), "2");
    client.call(&["SET", "k", "3"]).ok();
}

/// Before the first snapshot of a new journal is complete, a start would load the old one.
#[test]
fn a_stop_waits_for_a_journal_that_has_just_begun() {
    let server = with_journal().in_config_file().start();
    let mut client = server.client();
    client.call(&["CONFIG", "SET", "appendonly", "no"]).ok();
    (0..100).for_each(|number| client.call(&["SET", &format!("key{number}"), ""]).ok());
    client.call(&["CONFIG", "SET", "appendonly", "yes"]).ok();
    let server = server.stop().start_again();
    assert_eq!(server.client().call(&["DBSIZE"]).integer(), 100);
}

#[test]
fn a_stop_does_not_wait_for_writes_that_it_holds() {
    let mut server = Setup::subject(2).with("save", "3600 1").start();
    write_during(&server, |client| {
        await_writes(client);
        client.send(&["SHUTDOWN"]).expect("the node reads");
        client.read_to_close().expect("the node ends the connection");
    });
    assert!(server.wait_end(PATIENCE).expect("the node ends").success());
    assert!(!server.log().contains("still under way"), "{}", server.log());
}

#[test]
fn files_go_to_another_directory() {
    let server = with_journal().with("enable-protected-configs", "yes").start();
    let mut client = server.client();
    let directory = server.dir().join("other");
    fs::create_dir(&directory).expect("our own directory");
    let path = directory.to_str().expect("text");
    let refused = client.call(&["CONFIG", "SET", "dir", "missing"]).text();
    assert!(refused.ends_with("'dir') - No such file or directory"), "{refused}");
    client.call(&["SET", "k", "1"]).ok();
    client.call(&["CONFIG", "SET", "dir", "other"]).ok();
    assert_eq!(client.call(&["CONFIG", "GET", "dir"]).items()[1].text(), path);
    client.call(&["SAVE"]).ok();
    wait::until(PATIENCE, || {
        (count(&mut client, "persistence", "aof_rewrite_in_progress") == 0).then_some(())
    })
    .expect("the journal gets its base");
    client.call(&["SET", "k", "2"]).ok();
    assert!(directory.join("dump.rdb").exists() && !server.dir().join("dump.rdb").exists());
    let server = server.stop().with("dir", path).start_again();
    assert_eq!(server.client().call(&["GET", "k"]).text(), "2");
}
