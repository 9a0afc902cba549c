//! Tests full synchronisations that fail, and what clients see during successful ones.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::server::Server;
use ringslot_tests::{process, wait};

const DEADLINE: Duration = Duration::from_secs(60);

/// Starts a primary that sends this payload to every replica, and returns its port.
fn primary_with(payload: Vec<u8>) -> u16 {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
    let port = listener.local_addr().expect("it has one").port();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let payload = payload.clone();
            // The thread ends when the replica disconnects.
            std::thread::spawn(move || serve(socket, &payload));
        }
    });
    port
}

fn serve(mut socket: TcpStream, payload: &[u8]) -> std::io::Result<()> {
    let mut input = BufReader::new(socket.try_clone()?);
    while let Some(command) = next_command(&mut input)? {
        let reply = match &*command[0].to_ascii_uppercase() {
            "PING" => "+PONG\r\n".to_string(),
            "PSYNC" => format!("+FULLRESYNC {} 100\r\n${}\r\n", "a".repeat(40), payload.len()),
            _ if command[1].eq_ignore_ascii_case("ack") => continue,
            _ => "+OK\r\n".to_string(),
        };
        socket.write_all(reply.as_bytes())?;
        if reply.starts_with("+FULL") {
            socket.write_all(payload)?;
        }
    }
    Ok(())
}

/// Returns the next command, or `None` at the end of the connection.
fn next_command(input: &mut BufReader<TcpStream>) -> std::io::Result<Option<Vec<String>>> {
    let mut count = || -> std::io::Result<Option<usize>> {
        let mut line = String::new();
        input.read_line(&mut line)?;
        Ok(line.get(1..).and_then(|number| number.trim().parse().ok()))
    };
    let Some(many) = count()? else { return Ok(None) };
    let mut args = Vec::new();
    for _ in 0..many {
        let mut line = String::new();
        input.read_line(&mut line)?;
        let length: usize = line[1..].trim().parse().expect("a length");
        let mut arg = vec![0; length + 2];
        input.read_exact(&mut arg)?;
        args.push(String::from_utf8_lossy(&arg[..length]).into_owned());
    }
    Ok(Some(args))
}

/// Returns an RDB file of this version, with a string at the key "new" and the bytes `more`.
fn file(version: &str, more: &[u8], checksum: [u8; 8]) -> Vec<u8> {
    let start = [b"REDIS", version.as_bytes(), b"\xfe\x00\x00\x03new\x01v"].concat();
    [&start[..], more, b"\xff", &checksum].concat()
}

#[test]
fn a_replica_keeps_its_data_when_it_cannot_read_the_primarys() {
    for (payload, reason) in [
        (file("0099", b"", [0; 8]), "its RDB version is 99"),
        (file("0010", b"\x07\x03mod\x81", [0; 8]), "the key '*redacted*' in database 0 needs a module"),
        (file("0010", b"\xf7\x81", [0; 8]), "it has data of a module"),
        (file("0010", b"", [1; 8]), "the checksum is wrong"),
        (file("0010", b"\xfe\x20\x00\x01k\x01v", [0; 8]), "keys in database 32"),
    ] {
        let replica = server(Program::subject(), 2, &[]);
        let mut client = replica.client();
        client.call(&["SET", "old", "value"]).ok();
        follow(&mut client, primary_with(payload));
        // The second pause is longer than the first.
        wait::until_ok("it tells what is wrong", DEADLINE, || {
            let log = replica.log();
            let told = |text: &str| log.lines().any(|line| line.contains(reason) && line.contains(text));
            match told("The next try is in 2 seconds") && told("The next try is in 4 seconds") {
                true => Ok(()),
                false => Err(log),
            }
        });
        assert_eq!(client.call(&["GET", "old"]).text(), "value", "{reason}");
        assert_eq!(client.call(&["DBSIZE"]).integer(), 1, "{reason}");
        assert_eq!(info(&mut client, "replication", "master_link_status"), "down", "{reason}");
    }
}

#[test]
fn a_replica_takes_data_that_it_can_read() {
    let replica = server(Program::subject(), 2, &[]);
    let mut client = replica.client();
    client.call(&["SET", "old", "value"]).ok();
    follow(&mut client, primary_with(file("0010", b"", [0; 8])));
    wait::until_ok("it has the new data", DEADLINE, || match client.call(&["GET", "new"]).text() {
        text if text == "v" => Ok(()),
        other => Err(other),
    });
    assert_eq!(client.call(&["DBSIZE"]).integer(), 1);
}

#[test]
fn nobody_sees_a_small_load() {
    let (primary, replica) = (server(Program::subject(), 2, &[]), server(Program::subject(), 2, &[]));
    let (mut one, mut other) = (primary.client(), replica.client());
    (0..100).for_each(|key| one.call(&["SET", &format!("key:{key}"), "value"]).ok());
    follow(&mut other, primary.port());
    wait::until_ok("it is in sync, and has answered all the time", DEADLINE, || {
        let answers = other.pipeline(&vec![vec!["GET", "key:1"]; 100]);
        if let Some(error) = answers.iter().find(|answer| answer.is_error()) {
            panic!("a client was told {}", error.text());
        }
        match answers.iter().all(|answer| answer.text() == "value") {
            true => Ok(()),
            false => Err("the key is not there yet".to_string()),
        }
    });
    wait_in_sync(&mut one, &mut other);
    other.call(&["HELLO", "2"]).items().chunks(2).for_each(|pair| {
        if pair[0].text() == "role" {
            assert_eq!(pair[1].text(), "replica");
        }
    });
}

#[test]
fn a_restarted_replica_goes_on_in_the_database_of_the_stream() {
    for storage in [("appendonly", "yes"), ("save", "3600 1")] {
        let primary = server(Program::subject(), 2, &[]);
        let replicaof = format!("127.0.0.1 {}", primary.port());
        let replica = server(Program::subject(), 2, &[storage, ("replicaof", &replicaof)]);
        let mut writer = primary.client();
        wait_in_sync(&mut writer, &mut replica.client());
        writer.call(&["SELECT", "5"]).ok();
        writer.call(&["SET", "before", "1"]).ok();
        wait_in_sync(&mut writer, &mut replica.client());
        await_no_snapshot(&mut replica.client());
        let replica = replica.stop().start_again();
        wait_in_sync(&mut writer, &mut replica.client());
        writer.call(&["SET", "after", "2"]).ok();
        let mut reader = replica.client();
        wait_in_sync(&mut writer, &mut reader);
        assert_eq!(info(&mut writer, "stats", "sync_partial_ok"), "1", "{storage:?}");
        reader.call(&["SELECT", "5"]).ok();
        assert_eq!(reader.call(&["GET", "after"]).text(), "2", "{storage:?}");
    }
}

/// Waits until no save and no AOF rewrite is under way or scheduled.
fn await_no_snapshot(client: &mut Client) {
    let fields = ["rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"];
    wait::until_ok("no snapshot is written", DEADLINE, || {
        let busy = fields.into_iter().find(|field| info(client, "persistence", field) != "0");
        busy.map_or(Ok(()), |field| Err(field.to_owned()))
    });
}

/// Starts a node whose snapshots take long enough to meet something else.
fn with_many_keys(directives: &[(&str, &str)]) -> Server {
    let node = server(Program::subject(), 2, directives);
    node.client().call(&["DEBUG", "POPULATE", "200000"]).ok();
    await_no_snapshot(&mut node.client());
    node
}

#[test]
fn a_full_sync_that_comes_during_debug_reload_follows_it() {
    let primary = server(Program::subject(), 1, &[]);
    primary.client().call(&["SET", "new", "1"]).ok();
    let replica = with_many_keys(&[]);
    let (mut client, mut reloader) = (replica.client(), replica.client().with_deadline(DEADLINE));
    process::freeze(primary.pid());
    follow(&mut client, primary.port());
    reloader.send(&["DEBUG", "RELOAD"]).expect("it is connected");
    replica.await_log("Background saving started");
    process::thaw(primary.pid());
    reloader.try_read().expect("it is answered").ok();
    wait_in_sync(&mut primary.client(), &mut client);
    assert_eq!(client.call(&["KEYS", "*"]).items().len(), 1);
}

#[test]
fn snapshots_that_wait_for_debug_reload_are_all_made() {
    let (primary, replica) = (with_many_keys(&[("appendonly", "yes")]), server(Program::subject(), 1, &[]));
    let mut client = primary.client().with_deadline(DEADLINE);
    assert!(!client.call(&["BGSAVE"]).is_error() && !client.call(&["BGREWRITEAOF"]).is_error());
    follow(&mut replica.client(), primary.port());
    primary.await_log("asks for synchronization");
    client.call(&["DEBUG", "RELOAD"]).ok();
    wait_in_sync(&mut client, &mut replica.client());
    await_no_snapshot(&mut client);
}

#[test]
fn a_replica_that_restarts_after_a_rewrite_goes_on_in_the_database_of_the_stream() {
    for format in ["native", "rdb"] {
        let primary = server(Program::subject(), 2, &[]);
        let source = format!("127.0.0.1 {}", primary.port());
        let directives = [("appendonly", "yes"), ("snapshot-format", format), ("replicaof", &source)];
        let (replica, mut writer) = (server(Program::subject(), 2, &directives), primary.client());
        let mut reader = replica.client();
        let await_rewrite = |reader: &mut Client| {
            wait::until_ok("no rewrite runs", DEADLINE, || {
                let states = ["aof_rewrite_in_progress", "aof_rewrite_scheduled"];
                let states = states.map(|field| count(reader, "persistence", field));
                (states == [0, 0]).then_some(()).ok_or(format!("{states:?}"))
            })
        };
        wait_in_sync(&mut writer, &mut reader);
        await_rewrite(&mut reader);
        writer.call(&["SELECT", "5"]).ok();
        writer.call(&["SET", "before", "1"]).ok();
        wait_in_sync(&mut writer, &mut reader);
        assert!(!reader.call(&["BGREWRITEAOF"]).is_error());
        await_rewrite(&mut reader);
        let stopped = replica.stop();
        writer.call(&["SET", "after", "1"]).ok();
        let replica = stopped.start_again();
        let mut reader = replica.client();
        wait_in_sync(&mut writer, &mut reader);
        assert_eq!(count(&mut writer, "stats", "sync_partial_ok"), 1);
        reader.call(&["SELECT", "5"]).ok();
        assert_eq!(reader.call(&["EXISTS", "before", "after"]).integer(), 2, "{format}");
    }
}
