//! Tests a system without free memory: clients get errors, and the server continues.

use std::fs;

use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::{Server, Setup};
use rustix::process::{Pid, Resource, Rlimit, prlimit};

const MIB: u64 = 1 << 20;

/// Starts a server that may take only `more` bytes of address space beyond what it has after its start.
fn start(more: u64) -> Server {
    let server = Setup::subject(1).start();
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid())).expect("it lives");
    let line = status.lines().find_map(|line| line.strip_prefix("VmSize:")).expect("VmSize is always there");
    let kib: u64 = line.trim().trim_end_matches(" kB").parse().expect("a number of KiB");
    let limit = Some(kib * 1024 + more);
    let pid = Pid::from_raw(server.pid() as i32);
    prlimit(pid, Resource::As, Rlimit { current: limit, maximum: limit }).expect("our own child");
    server
}

#[test]
fn what_would_take_more_than_there_is_gets_an_error() {
    let refused = Value::Error("OOM insufficient memory".into());
    let server = start(300 * MIB);
    let mut client = server.client();
    assert_eq!(client.call(&["SETRANGE", "film", "400000000", "x"]), refused);
    assert_eq!(client.call(&["SETBIT", "film", "4000000000", "1"]), refused);
    assert_eq!(client.call(&["BITFIELD", "film", "SET", "u8", "4000000000", "1"]), refused);
    assert_eq!(client.call(&["EXISTS", "film"]), Value::Integer(0));

    // After this error, the connection is closed: only the announced value could follow.
    let mut uploading = server.client();
    uploading.send_raw(b"*3\r\n$3\r\nSET\r\n$4\r\nfilm\r\n$500000000\r\nfirst bytes").expect("it is taken");
    assert_eq!(uploading.read_to_close().expect("closed"), b"-OOM insufficient memory\r\n");
    assert_eq!(client.call(&["SET", "film", "short"]), Value::Simple("OK".into()));
}

#[test]
fn writes_are_refused_before_the_last_memory_is_gone() {
    let server = start(400 * MIB);
    let mut client = server.client();
    let value = vec![b'x'; 400];
    let mut written = 0;
    let refusal = loop {
        let sets = (written..written + 1000).flat_map(|i| encode(&[&b"SET"[..], &key(i), &value]));
        client.send_raw(&sets.collect::<Vec<u8>>()).expect("it is taken");
        let replies: Vec<Value> = (0..1000).map(|_| client.try_read().expect("it lives")).collect();
        written += 1000;
        if let Some(error) = replies.into_iter().find(Value::is_error) {
            break error.text();
        }
        assert!(written < 2_000_000, "800 MB went into 400 MB");
    };
    assert!(refusal.starts_with("OOM "), "{refusal}");
    assert_eq!(client.call(&[&b"GET"[..], &key(0)]), Value::Bulk(value));
    assert_eq!(client.call(&[&b"DEL"[..], &key(0)]), Value::Integer(1));
    server.await_log("The system has no memory left");
}

fn key(number: usize) -> Vec<u8> {
    format!("key:{number}").into_bytes()
}
