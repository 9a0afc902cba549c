//! What works on plain connections works by TLS.

use super::CORES;
use ringslot_tests::certificates::Authority;
use ringslot_tests::client::{Client, ClientError};
use ringslot_tests::nodes::redis_cli_ok;
use ringslot_tests::process;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::count;
use ringslot_tests::reply::{Value, encode};
use ringslot_tests::server::Setup;
use rustls::version::{TLS12, TLS13};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Returns bytes in which a piece at a wrong place shows.
fn pattern(length: usize) -> Vec<u8> {
    let mut random = Random::new(length as u64);
    let block: Vec<u8> = (0..65_521).map(|_| random.below(256) as u8).collect();
    let mut bytes = block.repeat(length / block.len() + 1);
    bytes.truncate(length);
    bytes
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn pipelines_and_pushes_work_with_both_versions() {
    let ca = Authority::new("ca");
    let credentials = ca.trusted_by(Some(&ca.issue("client")));
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        for version in [&TLS12, &TLS13] {
            let config = Arc::new(credentials.config(&[version]));
            let connect = || Client::connect_tls(server.port(), config.clone()).expect("a handshake");
            let (mut client, mut subscriber) = (connect(), connect());
            assert_eq!(client.tls().conn.protocol_version(), Some(version.version));
            client.call(&["FLUSHALL"]).ok();
            let commands: Vec<_> =
                (0..5000).map(|n| vec!["INCR".to_owned(), format!("k{}", n % 50)]).collect();
            let wanted: Vec<_> = (0..5000).map(|n| Value::Integer(n / 50 + 1)).collect();
            assert_eq!(client.pipeline(&commands), wanted);

            subscriber.call(&["SUBSCRIBE", "news"]);
            assert_eq!(client.call(&["PUBLISH", "news", "hello"]), Value::Integer(1));
            assert_eq!(subscriber.try_read().expect("a message").items()[2].text(), "hello");
            subscriber.call(&["UNSUBSCRIBE"]);
            if version == &TLS13 {
                client.tls().conn.refresh_traffic_keys().expect("TLS 1.3 changes keys");
            }
            assert_eq!(client.call(&["GET", "k0"]).text(), "100");
        }
        let port = server.port().to_string();
        let cli = [&credentials.options()[..], &["-p", &port, "GET", "k1"]].concat();
        assert_eq!(redis_cli_ok(&cli).trim(), "100");
    }
}

#[test]
fn values_of_all_sizes_pass_in_both_directions() {
    let ca = Authority::new("ca");
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        let mut client = server.client();
        let values =
            [0, 1, 16_384, 16_385, 100_000, (256 << 10) - 11, 256 << 10, 1 << 20, 20 << 20].map(pattern);
        let keys: Vec<Vec<u8>> = (0..values.len()).map(|n| format!("k{n}").into_bytes()).collect();
        // One write, so that a record has the end of one value and the next command.
        let sets: Vec<Vec<&[u8]>> = keys.iter().zip(&values).map(|(k, v)| vec![b"SET", &k[..], v]).collect();
        client.pipeline(&sets).iter().for_each(Value::ok);
        let gets: Vec<Vec<&[u8]>> = keys.iter().map(|key| vec![b"GET", &key[..]]).collect();
        let all = client.call(&[&[b"MGET".to_vec()], &keys[..]].concat());
        for replies in [&client.pipeline(&gets)[..], all.items()] {
            assert!(replies.iter().map(Value::bytes).eq(values.iter().map(Vec::as_slice)));
        }
    }
}

#[test]
fn clients_that_do_not_read_a_huge_value_take_no_copy_of_it() {
    const SIZE: usize = 32 << 20;
    let ca = Authority::new("ca");
    let server = Setup::subject(1).tls(&ca).start();
    let mut client = server.client();
    client.call(&[b"SET", &b"k"[..], &pattern(SIZE)]).ok();
    let before = process::resident_bytes(server.pid());
    let mut readers: Vec<Client> = (0..8).map(|_| server.client()).collect();
    for reader in &mut readers {
        reader.send(&["GET", "k"]).expect("it is taken");
        reader.tls().sock.peek(&mut [0]).expect("the reply begins");
    }
    assert_eq!(client.call(&["PING"]).text(), "PONG");
    let grown = process::resident_bytes(server.pid()).saturating_sub(before);
    assert!(grown < SIZE as u64, "{grown} bytes more");
    assert!(readers[0].try_read().expect("the value").bytes() == pattern(SIZE));
}

#[test]
fn a_client_that_has_closed_its_side_gets_all_replies_and_a_clean_end() {
    let ca = Authority::new("ca");
    let config = Arc::new(ca.trusted_by(Some(&ca.issue("client"))).config(&[&TLS13]));
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        for (notifies, shuts_down) in [(true, false), (false, true), (true, true)] {
            // The commands and the end leave together with the last message of the handshake.
            let mut socket = TcpStream::connect(("127.0.0.1", server.port())).expect("it listens");
            socket.set_read_timeout(Some(PATIENCE)).expect("a socket");
            let name = "localhost".try_into().expect("a name");
            let mut session = rustls::ClientConnection::new(config.clone(), name).expect("a session");
            session.write_tls(&mut socket).expect("it is taken");
            while session.is_handshaking() {
                assert_ne!(session.read_tls(&mut socket).expect("the server's messages"), 0);
                session.process_new_packets().expect("a good server");
            }
            session.writer().write_all(&encode(&["ECHO", "x"]).repeat(2000)).expect("it has room");
            if notifies {
                session.send_close_notify();
            }
            while session.wants_write() {
                session.write_tls(&mut socket).expect("it is taken");
            }
            if shuts_down {
                socket.shutdown(Shutdown::Write).expect("a socket");
            }
            let mut replies = Vec::new();
            rustls::Stream::new(&mut session, &mut socket).read_to_end(&mut replies).expect("close_notify");
            assert_eq!(replies, b"$1\r\nx\r\n".repeat(2000));
        }
        let (mut client, mut replies) = (server.client(), Vec::new());
        client.send_raw(b"PING\r\nQUIT\r\nPING\r\n").expect("it is taken");
        client.tls().read_to_end(&mut replies).expect("close_notify");
        assert_eq!(replies, b"+PONG\r\n+OK\r\n");
    }
}

#[test]
fn a_client_beyond_maxclients_is_told_so_by_tls() {
    let ca = Authority::new("ca");
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        let mut first = server.client();
        first.call(&["CONFIG", "SET", "maxclients", "1"]).ok();
        assert_eq!(server.client().read_to_close(), Ok(b"-ERR max number of clients reached\r\n".to_vec()));
        assert_eq!(count(&mut first, "stats", "rejected_connections"), 1);
    }
}

#[test]
fn a_subscriber_that_does_not_read_is_closed_at_its_limit() {
    let ca = Authority::new("ca");
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        let (mut publisher, mut subscriber) = (server.client(), server.client());
        publisher.call(&["CONFIG", "SET", "client-output-buffer-limit", "pubsub 2mb 0 0"]).ok();
        subscriber.call(&["SUBSCRIBE", "news"]);
        let message = pattern(300_000);
        let is_gone = |_| publisher.call(&[b"PUBLISH", &b"news"[..], &message]) == Value::Integer(0);
        assert!((0..1000).any(is_gone));
        server.await_log("overcoming of output buffer limits");
        let end = std::iter::repeat_with(|| subscriber.try_read()).find_map(Result::err);
        assert!(matches!(end, Some(ClientError::Closed(_))), "{end:?}");
    }
}
