//! Tests that a connection with a long pipeline does not hold up the other connections of its core.
//!
//! All clients increment one counter, so the replies tell the order in which the server has run the commands. The server
//! is frozen while requests are sent, so that order does not depend on how quick the clients are. Redis would fail here:
//! it executes everything that one read has brought.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;

use ringslot_tests::client::Client;
use ringslot_tests::process;
use ringslot_tests::reply::encode;
use ringslot_tests::server::{Server, Setup};

/// How many commands of a pipeline may run while another client waits: four turns of 256.
const MOST_IN_A_ROW: usize = 1024;
/// How many times a pipeline increments the counter. The buffers of a socket can hold all requests, and all replies.
const INCREMENTS: usize = 4000;

/// Starts a server on which all clients share a core, whatever `RINGSLOT_TEST_CORES` says.
fn server() -> Server {
    Setup::subject(1).with("cores", "1").start()
}

/// Returns a client that the server has accepted.
fn accepted(server: &Server) -> Client {
    let mut client = server.client();
    client.call(&["PING"]);
    client
}

#[test]
fn two_pipelines_that_arrive_together_take_turns() {
    let server = server();
    let mut clients = [accepted(&server), accepted(&server)];
    process::freeze(server.pid());
    for client in &mut clients {
        client.send_raw(&b"INCR n\r\n".repeat(INCREMENTS)).expect("the socket takes the pipeline");
    }
    process::thaw(server.pid());
    for client in &mut clients {
        let mut last = 0;
        for _ in 0..INCREMENTS {
            let place = client.try_read().expect("a reply").integer() as usize;
            let others = place - last - 1;
            assert!(others <= MOST_IN_A_ROW, "{others} commands of the other client ran in a row");
            last = place;
        }
    }
}

#[test]
fn a_command_that_arrives_during_a_pipeline_does_not_wait_for_its_end() {
    let server = server();
    let mut other = accepted(&server);
    other.call(&["SETRANGE", "b", "1000000", "x"]);
    let mut greedy = TcpStream::connect(("127.0.0.1", server.port())).expect("the server listens");
    // BITCOUNT makes the pipeline slow, so that the server is frozen in the middle of it.
    greedy.write_all(&b"INCR n\r\nBITCOUNT b\r\n".repeat(INCREMENTS)).expect("the socket takes the pipeline");
    let mut replies = vec![0];
    greedy.read_exact(&mut replies).expect("the first reply");
    process::freeze(server.pid());
    greedy.set_nonblocking(true).expect("an open socket");
    let end = greedy.read_to_end(&mut replies).expect_err("the connection stays open");
    assert_eq!(end.kind(), ErrorKind::WouldBlock);
    let answered = replies.iter().filter(|byte| **byte == b'\n').count();
    other.send_raw(&encode(&["INCR", "n"])).expect("the socket takes a command");
    process::thaw(server.pid());
    let before = 2 * (other.try_read().expect("a reply").integer() as usize - 1);
    assert!(before <= answered + MOST_IN_A_ROW, "sent after {answered} commands, and run after {before}");
}
