//! Connections that must not be served end with a clear line in the log, and other clients go on.

use super::{CORES, lines_with, served};
use rcgen::{ExtendedKeyUsagePurpose, date_time_ymd};
use ringslot_tests::certificates::{Authority, Certificate};
use ringslot_tests::client::Client;
use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::needs::installed;
use ringslot_tests::nodes::{redis_cli, redis_cli_ok};
use ringslot_tests::replicas::count;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::{process, wait};
use rustls::version::{TLS12, TLS13};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// Reads until the server has closed the connection.
fn await_close(mut socket: TcpStream) {
    socket.set_read_timeout(Some(PATIENCE)).expect("a socket");
    if let Err(error) = socket.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
}

/// Waits until the log tells of at least so many failures for a reason, by lines and by counts. Returns their number.
fn await_failures(server: &Server, why: &str, least: u32) -> u32 {
    wait::until_ok(why, PATIENCE, || {
        let log = server.log();
        let counts = log.lines().filter_map(|line| line.split_once(why)).map(|(_, rest)| {
            rest.strip_prefix(" (").map_or(1, |more| more.split(' ').next().unwrap().parse().unwrap())
        });
        Some(counts.sum()).filter(|sum| *sum >= least).ok_or(log.clone())
    })
}

#[test]
fn each_wrong_certificate_has_its_own_line() {
    let (ca, other) = (Authority::new("ca"), Authority::new("other"));
    let for_servers =
        ca.issue_with("a", |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    let stolen = Certificate { key_file: ca.issue("thief").key_file, ..ca.issue("b") };
    let cases = [
        (None, "showed no certificate"),
        (Some(ca.issue_expired("c")), "certificate has expired"),
        (Some(ca.issue_with("d", |it| it.not_before = date_time_ymd(3000, 1, 1))), "is not valid yet"),
        (Some(other.issue("e")), "signed by an unknown CA"),
        (Some(for_servers), "is not meant for this use"),
        (Some(stolen), "does not have its key"),
    ];
    for (cores, version) in CORES.into_iter().flat_map(|cores| [(cores, &TLS12), (cores, &TLS13)]) {
        let server = Setup::subject(cores).tls(&ca).start();
        let mut good = server.client();
        for (certificate, why) in &cases {
            let config = Arc::new(ca.trusted_by(certificate.as_ref()).config(&[version]));
            let refusal = match Client::connect_tls(server.port(), config) {
                Ok(mut client) => client.try_read().expect_err(why).to_string(),
                Err(error) => error.to_string(),
            };
            assert!(refusal.contains("received fatal alert"), "{why}: {refusal}");
            let log = server.await_log(why);
            let line = log.lines().find(|line| line.contains(why)).expect("it is there");
            assert!(line.contains("TLS handshake with a client failed (127.0.0.1:"), "{line}");
            assert_eq!(good.call(&["PING"]).text(), "PONG");
        }
        assert_eq!(
            count(&mut good, "stats", "total_connections_received"),
            2,
            "the start's PING, and this one"
        );
    }
}

#[test]
fn plain_text_runs_no_command_and_does_not_fill_the_log() {
    const WHY: &str = "the peer sent plain text instead of TLS";
    let ca = Authority::new("ca");
    let servers = CORES.map(|cores| Setup::subject(cores).tls(&ca).start());
    for server in &servers {
        for _ in 0..200 {
            let mut socket = TcpStream::connect(("127.0.0.1", server.port())).expect("it listens");
            socket.write_all(b"SET k secret-value\r\n").expect("it is taken");
            await_close(socket);
        }
        assert_eq!(server.client().call(&["DBSIZE"]).integer(), 0);
    }
    for server in &servers {
        assert_eq!(await_failures(server, WHY, 200), 200);
        assert!(lines_with(server, WHY) < 20);
        assert_eq!(lines_with(server, "secret-value"), 0);
    }
}

#[test]
#[ignore = "needs thousands of open files: make test-all"]
fn a_thousand_half_open_handshakes_end_and_keep_nobody_out() {
    const WHY: &str = "it was not done within 10 seconds";
    let _files = process::raise_open_files(2500).unwrap_or_else(|why| panic!("{why}"));
    let ca = Authority::new("ca");
    let config = Arc::new(ca.trusted_by(None).config(rustls::ALL_VERSIONS));
    let mut hello = Vec::new();
    let session = rustls::ClientConnection::new(config, "localhost".try_into().expect("a name"));
    session.expect("a session").write_tls(&mut hello).expect("a vector");
    let servers = CORES.map(|cores| Setup::subject(cores).tls(&ca).start());
    let mut sockets = Vec::new();
    for server in &servers {
        let mut old = server.client();
        for number in 0..1000 {
            // They stop before their first message, within it, and behind it.
            let mut socket = TcpStream::connect(("127.0.0.1", server.port())).expect("it listens");
            socket.write_all(&hello[..[0, 50, hello.len()][number % 3]]).expect("it is taken");
            sockets.push(socket);
            if number % 100 == 99 {
                assert_eq!(old.call(&["INCR", "n"]).integer(), number as i64 / 100 + 1);
                assert_eq!(server.client().call(&["PING"]).text(), "PONG");
            }
        }
    }
    sockets.into_iter().for_each(await_close);
    for server in &servers {
        server.await_log(WHY);
        assert!(lines_with(server, "TLS handshake") < 20, "{}", server.log());
        assert_eq!(server.client().call(&["GET", "n"]).text(), "10");
    }
}

#[test]
fn handshakes_far_beyond_maxclients_make_room_for_new_ones() {
    let ca = Authority::new("ca");
    let servers = CORES.map(|cores| Setup::subject(cores).tls(&ca).with("maxclients", "20").start());
    let mut idle = Vec::new();
    for server in &servers {
        idle.extend((0..300).map(|_| TcpStream::connect(("127.0.0.1", server.port())).expect("it listens")));
        assert_eq!(server.client().call(&["PING"]).text(), "PONG");
    }
    for server in &servers {
        await_failures(server, "too many handshakes are under way, and this was the oldest", 230);
    }
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn protected_mode_refuses_a_client_of_another_address_by_tls() {
    in_own_network(|| {
        let added = Command::new(installed("ip")).args("address add 192.0.2.1/32 dev lo".split(' ')).status();
        assert!(added.expect("it runs").success());
        let ca = Authority::new("ca");
        let credentials = ca.trusted_by(Some(&ca.issue("client")));
        for cores in CORES {
            let server = Setup::subject(cores).tls(&ca).with("bind", "*").start();
            let (port, mut local) = (server.port().to_string(), server.client());
            let options = [&credentials.options()[..], &["-h", "192.0.2.1", "-p", &port]].concat();
            redis_cli(&[&options[..], &["SET", "k", "v"]].concat());
            assert_eq!(count(&mut local, "stats", "rejected_connections"), 1);
            assert_eq!(local.call(&["DBSIZE"]).integer(), 0);
            local.call(&["CONFIG", "SET", "protected-mode", "no"]).ok();
            assert_eq!(redis_cli_ok(&[&options[..], &["SET", "k", "v"]].concat()).trim(), "OK");
        }
    });
}

#[test]
fn a_damaged_record_ends_only_its_connection() {
    let ca = Authority::new("ca");
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        let (mut client, mut other) = (server.client(), server.client());
        assert_eq!(client.call(&["PING"]).text(), "PONG");
        client.tls().sock.write_all(&[&[23, 3, 3, 0, 40][..], &[7; 40]].concat()).expect("it is taken");
        let error = client.try_read().expect_err("no reply").to_string();
        assert!(error.contains("BadRecordMac"), "{error}");
        server.await_log("TLS connection of a client failed");
        assert_eq!(other.call(&["PING"]).text(), "PONG");
    }
}

#[test]
fn tls_auth_clients_says_who_needs_a_certificate() {
    let (ca, other) = (Authority::new("ca"), Authority::new("other"));
    let clients = [None, Some(other.issue("a")), Some(ca.issue("b"))].map(|own| ca.trusted_by(own.as_ref()));
    for cores in CORES {
        let server = Setup::subject(cores).tls(&ca).start();
        for (value, wanted) in
            [("no", [true; 3]), ("optional", [true, false, true]), ("yes", [false, false, true])]
        {
            server.client().call(&["CONFIG", "SET", "tls-auth-clients", value]).ok();
            assert_eq!(
                clients.each_ref().map(|client| served(server.port(), client).is_ok()),
                wanted,
                "{value}"
            );
        }
    }
}
