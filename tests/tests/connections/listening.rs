//! Tests where clients can connect, and how many: `bind`, `port` and `maxclients`, at the start and after CONFIG SET.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::process;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Setup, TempDir, free_port};

fn at(ip: &str, port: u16) -> SocketAddr {
    SocketAddr::new(ip.parse().expect("an address"), port)
}

/// Returns whether a server answers PING at this address. Returns false if the connection is refused.
fn serves(address: SocketAddr) -> bool {
    let mut stream = match TcpStream::connect(address) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => return false,
        connected => connected.unwrap_or_else(|error| panic!("{address}: {error}")),
    };
    stream.set_read_timeout(Some(Duration::from_secs(20))).expect("a good time");
    stream.write_all(b"PING\r\n").expect("the server reads");
    let mut reply = [0; 7];
    stream.read_exact(&mut reply).unwrap_or_else(|error| panic!("{address}: {error}"));
    &reply == b"+PONG\r\n"
}

fn set(client: &mut Client, args: &[&str]) -> Value {
    client.call(&[&["CONFIG", "SET"], args].concat())
}

fn failed(argument: &str, why: &str) -> Value {
    Value::Error(format!("ERR CONFIG SET failed (possibly related to argument '{argument}') - {why}"))
}

#[test]
fn config_set_bind_closes_the_old_address_before_it_answers() {
    for cores in [1, 3] {
        let server = Setup::subject(cores).start();
        let port = server.port();
        let mut client = server.client();
        for _ in 0..10 {
            set(&mut client, &["bind", "127.0.0.2"]).ok();
            // Each core has a listener of its own, and the kernel chooses one, so one try is not enough.
            (0..8).for_each(|_| assert!(!serves(at("127.0.0.1", port)), "{cores} cores"));
            (0..8).for_each(|_| assert!(serves(at("127.0.0.2", port)), "{cores} cores"));
            set(&mut client, &["bind", "127.0.0.1 -192.0.2.1"]).ok();
            assert!(serves(at("127.0.0.1", port)) && !serves(at("127.0.0.2", port)));
        }
        set(&mut client, &["bind", ""]).ok();
        assert!(!serves(at("127.0.0.1", port)));
        assert_eq!(client.call(&["PING"]), Value::Simple("PONG".into()), "who is connected stays");
    }
}

/// In its own network, no other machine can reach the servers of this test, which listen on all addresses.
#[test]
#[ignore = "needs namespaces: make test-all"]
fn a_node_goes_from_one_address_to_all_and_back() {
    in_own_network(|| {
        let server = Setup::subject(2).start();
        let port = server.port();
        let mut client = server.client();
        for all in ["*", "* -::*", "0.0.0.0"] {
            set(&mut client, &["bind", all]).ok();
            (0..8).for_each(|_| assert!(serves(at("127.0.0.1", port)) && serves(at("127.0.0.2", port))));
            set(&mut client, &["bind", "localhost"]).ok();
            (0..8).for_each(|_| assert!(serves(at("127.0.0.1", port)) && !serves(at("127.0.0.2", port))));
        }
        // This is the default value.
        let default = Setup::subject(2).with("bind", "* -::*").start();
        assert!(serves(at("127.0.0.2", default.port())));
    });
}

#[test]
fn config_set_port_moves_the_node() {
    let server = Setup::subject(2).start();
    let (old, new) = (server.port(), free_port());
    let mut client = server.client();
    set(&mut client, &["port", &new.to_string()]).ok();
    assert!(serves(at("127.0.0.1", new)) && !serves(at("127.0.0.1", old)));
    set(&mut client, &["port", "0"]).ok();
    assert!(!serves(at("127.0.0.1", new)) && !serves(at("127.0.0.1", old)));
    set(&mut client, &["port", &old.to_string()]).ok();
    (0..8).for_each(|_| assert!(serves(at("127.0.0.1", old))));
}

/// Each change takes the port that another one is about to leave.
#[test]
fn clients_change_the_port_at_once() {
    let server = Setup::subject(2).start();
    let ports = [server.port(), free_port(), free_port()].map(|port| port.to_string());
    let mut clients = ports.each_ref().map(|_| server.client());
    // A connection that has not been accepted yet would end with its listener.
    clients.iter_mut().for_each(|client| assert_eq!(client.call(&["PING"]).text(), "PONG"));
    std::thread::scope(|scope| {
        for (first, client) in clients.iter_mut().enumerate() {
            let ports = ports.iter().cycle().skip(first).take(60);
            scope.spawn(move || ports.for_each(|port| set(client, &["port", port]).ok()));
        }
    });
}

#[test]
fn where_the_new_address_cannot_be_had_nothing_changes() {
    let (server, other) = (Setup::subject(2).start(), Setup::subject(2).start());
    let port = server.port();
    let mut client = server.client();
    let taken = other.port().to_string();
    let no_port = "Unable to listen on this port. Check server logs.";
    let no_address = "Failed to bind to specified addresses.";
    assert_eq!(set(&mut client, &["timeout", "77", "port", &taken]), failed("port", no_port));
    assert_eq!(set(&mut client, &["bind", "127.0.0.1 192.0.2.1"]), failed("bind", no_address));
    assert_eq!(set(&mut client, &["bind", "127.0.0.1 127.0.0.1"]), failed("bind", no_address));
    // The server's own listener prevents a check of all addresses at once, and another node has one of them.
    set(&mut other.client(), &["bind", "127.0.0.3", "port", &port.to_string()]).ok();
    assert_eq!(set(&mut client, &["bind", "*"]), failed("bind", no_address));
    (0..8).for_each(|_| assert!(serves(at("127.0.0.1", port))));
    let values = client.call(&["CONFIG", "GET", "port", "bind", "timeout"]);
    let values: Vec<String> = values.items().iter().map(Value::text).collect();
    assert!(values.contains(&port.to_string()) && values.contains(&"0".into()), "{values:?}");
    assert!(values.contains(&"127.0.0.1".into()), "{values:?}");
}

#[test]
fn a_start_that_fails_names_the_address() {
    let server = Setup::subject(1).start();
    let start = |bind: &str, port: u16| {
        let dir = TempDir::new("bind");
        let setup = Setup::subject(1).with("bind", bind);
        let output = setup.command(port, dir.path()).output().expect("the program is there");
        assert!(!output.status.success(), "bind {bind}");
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat()
    };
    for (bind, port, said) in [
        ("127.0.0.2 192.0.2.1", free_port(), "socket 192.0.2.1:PORT: bind: Cannot assign requested address"),
        ("127.0.0.1", server.port(), "socket 127.0.0.1:PORT: bind: Address already in use"),
        ("-192.0.2.1", free_port(), "Configured to not listen anywhere, exiting."),
        ("", free_port(), "Configured to not listen anywhere, exiting."),
    ] {
        let (text, said) = (start(bind, port), said.replace("PORT", &port.to_string()));
        assert!(text.contains(&said), "bind {bind}: {text}");
    }
}

#[test]
fn a_cluster_node_does_without_an_address_that_may_be_missing() {
    let server = Setup::subject(1).cluster().with("bind", "127.0.0.1 -192.0.2.1").start();
    assert!(serves(at("127.0.0.1", server.port())));
    TcpStream::connect(at("127.0.0.1", server.port() + 10_000)).expect("the bus listens");
}

#[test]
fn config_set_maxclients_lets_more_in_than_were_planned() {
    for cores in [1, 2] {
        let server = Setup::subject(cores).with("maxclients", "10").start();
        let mut client = server.client();
        set(&mut client, &["maxclients", "400"]).ok();
        let mut clients: Vec<Client> = (0..300).map(|_| server.client()).collect();
        for client in &mut clients {
            assert_eq!(client.call(&["PING"]), Value::Simple("PONG".into()));
        }
        let refused = set(&mut client, &["timeout", "5", "maxclients", "4294967295"]);
        let Value::Error(text) = &refused else { panic!("{refused:?}") };
        let before = "ERR CONFIG SET failed (possibly related to argument 'maxclients') - The operating system is not \
                      able to handle the specified number of clients, try with ";
        let possible = text.strip_prefix(before).unwrap_or_else(|| panic!("{text}"));
        assert_eq!(client.call(&["CONFIG", "GET", "maxclients"]).items()[1].text(), "400");
        assert_eq!(client.call(&["CONFIG", "GET", "timeout"]).items()[1].text(), "0");
        set(&mut client, &["maxclients", possible]).ok();
    }
}

#[test]
fn a_huge_maxclients_costs_nothing_until_clients_come() {
    let resident = |maxclients: &str| {
        let server = Setup::subject(2).with("maxclients", maxclients).start();
        assert_eq!(server.client().call(&["PING"]), Value::Simple("PONG".into()));
        process::resident_bytes(server.pid())
    };
    let (few, many) = (resident("100"), resident("5000000"));
    // The node keeps one free chunk of 16 MiB for its keys, and sometimes two.
    assert!(many < few + (24 << 20), "{few} bytes for a hundred clients, {many} for millions");
}

/// Returns whether the kernel sends keepalive probes on this connection.
fn has_keepalive(client: &TcpStream) -> bool {
    let ends = [client.peer_addr(), client.local_addr()].map(|end| end.expect("it is connected").port());
    let [server, client] = ends.map(|port| format!(":{port:04X}"));
    let table = std::fs::read_to_string("/proc/net/tcp").expect("the kernel tells");
    let fields = |line: &str| line.split_whitespace().map(String::from).collect::<Vec<_>>();
    let mut lines = table.lines().map(fields);
    let line = lines.find(|fields| fields[1].ends_with(&server) && fields[2].ends_with(&client));
    // Timer 2 is the one for keepalive.
    line.expect("it is connected")[5].starts_with("02:")
}

#[test]
fn config_set_tcp_keepalive_holds_for_later_connections() {
    let server = Setup::subject(2).start();
    let connect = || {
        let mut stream = TcpStream::connect(at("127.0.0.1", server.port())).expect("it listens");
        stream.write_all(b"PING\r\n").expect("the server reads");
        stream.read_exact(&mut [0; 7]).expect("an answer");
        stream
    };
    let mut client = server.client();
    for (seconds, wanted) in [("0", false), ("100", true), ("0", false)] {
        set(&mut client, &["tcp-keepalive", seconds]).ok();
        (0..6).for_each(|_| assert_eq!(has_keepalive(&connect()), wanted, "tcp-keepalive {seconds}"));
    }
}
