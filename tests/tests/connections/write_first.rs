//! Tests clients that write a complete pipeline before they read any of its replies.
//!
//! Redis serves such clients, and many batch jobs work in this way. Each pipeline here is larger than the buffers of
//! two sockets. So a server that stops reading commands until the client reads replies would never finish.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::process;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};

const MIB: u64 = 1 << 20;
const PATIENCE: Duration = Duration::from_secs(60);

/// Opens a connection whose reads and writes fail when no byte moves for long.
fn connect(server: &Server) -> TcpStream {
    let stream = TcpStream::connect(("127.0.0.1", server.port())).expect("the server listens");
    stream.set_read_timeout(Some(PATIENCE)).expect("a deadline");
    stream.set_write_timeout(Some(PATIENCE)).expect("a deadline");
    stream
}

/// Reads `expected` this number of times.
fn read_replies(mut stream: &TcpStream, expected: &[u8], times: usize) {
    let mut chunk = expected.repeat((1 << 16) / expected.len() + 1);
    let mut left = expected.len() * times;
    while left > 0 {
        let size = chunk.len().min(left);
        let read = stream.read_exact(&mut chunk[..size]);
        read.unwrap_or_else(|error| panic!("{left} bytes of replies are missing: {error}"));
        let whole = chunk[..size].chunks(expected.len()).all(|reply| reply == &expected[..reply.len()]);
        assert!(whole, "a reply is not {}", String::from_utf8_lossy(expected));
        left -= size;
    }
}

/// Sends a command that waits, and `rest` after it. Then another client calls `let_go`, which ends the wait. Returns
/// the connection of the first client.
fn run_behind(server: &Server, first: &[u8], rest: &[u8], let_go: impl FnOnce(&mut Client)) -> TcpStream {
    let mut client = connect(server);
    client.write_all(first).expect("the first command is taken");
    client.write_all(rest).expect("what stands behind it is taken while it waits");
    let_go(&mut server.client());
    client
}

#[test]
fn gets_are_served() {
    const ROUNDS: usize = 200_000;
    // On a server with two cores, their slots are on different ones.
    let keys = ["page:0", "page:1", "page:2", "page:3"];
    let value = vec![b'x'; 200];
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        for key in keys {
            server.client().call(&[&b"SET"[..], key.as_bytes(), &value]).ok();
        }
        let round: Vec<u8> = keys.iter().flat_map(|key| encode(&["GET", key])).collect();
        let mut client = connect(&server);
        client.write_all(&round.repeat(ROUNDS)).unwrap_or_else(|error| panic!("{cores} cores: {error}"));
        read_replies(&client, &[&b"$200\r\n"[..], &value, b"\r\n"].concat(), ROUNDS * keys.len());
    }
}

#[test]
fn what_stands_behind_a_command_that_waits_is_served() {
    const COMMANDS: usize = 300;
    let set = encode(&[&b"SET"[..], b"page", &vec![b'x'; 100_000]]);
    for cores in [1, 2] {
        let server = Setup::subject(cores).start();
        let waits = encode(&["BLPOP", "queue", "0"]);
        let client = run_behind(&server, &waits, &set.repeat(COMMANDS), |other| {
            assert_eq!(other.call(&["RPUSH", "queue", "job"]), Value::Integer(1));
        });
        read_replies(&client, b"*2\r\n$5\r\nqueue\r\n$3\r\njob\r\n", 1);
        read_replies(&client, b"+OK\r\n", COMMANDS);

        server.client().call(&["CLIENT", "PAUSE", "600000", "WRITE"]).ok();
        let client = run_behind(&server, &set, &set.repeat(COMMANDS), |other| {
            other.call(&["CLIENT", "UNPAUSE"]).ok();
        });
        read_replies(&client, b"+OK\r\n", COMMANDS + 1);
    }
}

#[test]
fn a_client_that_sends_too_much_while_it_waits_is_closed_and_the_log_says_so() {
    let server = Setup::subject(1).with("client-query-buffer-limit", "2mb").start();
    let mut client = connect(&server);
    client.write_all(&encode(&["BLPOP", "queue", "0"])).expect("it is taken");
    let set = encode(&[&b"SET"[..], b"page", &vec![b'x'; 100_000]]);
    client.write_all(&set.repeat(300)).expect_err("30 MB are more than it may send");
    server.await_log("Closing client that reached max query buffer length: id=");
    assert_eq!(server.client().call(&["EXISTS", "page"]), Value::Integer(0));
}

#[test]
fn a_client_that_reads_while_it_writes_costs_little() {
    const COMMANDS: usize = 100_000;
    let value = vec![b'x'; 10_000];
    let server = Setup::subject(1).start();
    let mut other = server.client();
    other.call(&[&b"SET"[..], b"page", &value]).ok();
    let before = process::resident_bytes(server.pid());
    let client = connect(&server);
    let mut peak = 0;
    std::thread::scope(|scope| {
        scope.spawn(|| (&client).write_all(&encode(&["GET", "page"]).repeat(COMMANDS)).expect("it is taken"));
        let expected = [&b"$10000\r\n"[..], &value, b"\r\n"].concat();
        for _ in 0..100 {
            read_replies(&client, &expected, COMMANDS / 100);
            peak = peak.max(process::resident_bytes(server.pid()));
        }
    });
    let cost = peak.saturating_sub(before) / MIB;
    println!("{cost} MiB for a client that is sent 1,000 MB");
    // The usual cost is half of this. The rest is for a busy machine and for the overhead of the allocator.
    assert!(cost < 100, "{cost} MiB for a client that reads");
}
