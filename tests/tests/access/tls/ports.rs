//! Where a node listens by TLS, and which ports it names to which client.

use super::{CORES, served};
use ringslot_tests::certificates::Authority;
use ringslot_tests::client::{Address, Client};
use ringslot_tests::launcher::free_row;
use ringslot_tests::nodes::{self, AGREE, my_id, own_all_slots, slots};
use ringslot_tests::replicas::info;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, free_port};
use ringslot_tests::wait;
use std::collections::BTreeSet;

/// Starts a node that has a TLS port beside its plain one. Returns that port, too.
fn with_both_ports(setup: Setup, ca: &Authority) -> (Server, u16) {
    let port = free_port();
    (setup.certified(ca, &ca.issue("server")).with("tls-port", &port.to_string()).start(), port)
}

fn is_plain(port: u16) -> bool {
    Client::connect(&Address::Port(port)).is_ok_and(|mut client| client.try_call(&["PING"]).is_ok())
}

#[test]
fn config_set_opens_swaps_and_closes_the_ports() {
    let ca = Authority::new("ca");
    let (own, credentials) = (ca.issue("server"), ca.trusted_by(Some(&ca.issue("client"))));
    for cores in CORES {
        let server = Setup::subject(cores).start();
        let (first, second) = (server.port(), free_port());
        let (one, two) = (first.to_string(), second.to_string());
        let mut admin = server.client();
        let mut set = |pairs: &[&str]| admin.call(&[&["CONFIG", "SET"], pairs].concat());
        // Each of the cores may get the connection.
        let check = |port: u16, plain: bool, tls: bool| {
            (0..8)
                .for_each(|_| assert_eq!((is_plain(port), served(port, &credentials).is_ok()), (plain, tls)))
        };

        assert!(set(&["tls-port", &two]).is_error());
        server.await_log("No tls-cert-file configured!");
        set(&["tls-cert-file", &own.cert_file]).ok();
        set(&["tls-key-file", &own.key_file, "tls-ca-cert-file", &ca.cert_file]).ok();
        assert!(set(&["tls-port", &one]).is_error());
        set(&["tls-port", &two]).ok();
        let mut client = served(second, &credentials).expect("the port is open");
        assert!(is_plain(first) && !is_plain(second));
        assert_eq!(info(&mut client, "server", "listener2"), format!("name=tls,bind=127.0.0.1,port={two}"));

        set(&["port", &two, "tls-port", &one]).ok();
        check(first, false, true);
        assert!(is_plain(second));
        set(&["port", "0"]).ok();
        check(second, false, false);
        assert_eq!(info(&mut client, "server", "tcp_port"), one);
        set(&["bind", "127.0.0.2"]).ok();
        check(first, false, false);
        set(&["bind", "127.0.0.1"]).ok();
        check(first, false, true);
        set(&["tls-port", "0", "port", &one]).ok();
        assert!(is_plain(first));
        assert_eq!(client.call(&["PING"]).text(), "PONG");
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn each_client_is_told_the_ports_that_fit_its_connection() {
    let ca = Authority::new("ca");
    let credentials = ca.trusted_by(Some(&ca.issue("client")));
    for cores in CORES {
        let [(here, here_tls), (between, _), (there, there_tls)] =
            [(); 3].map(|()| with_both_ports(Setup::subject(cores).cluster(), &ca));
        nodes::create(&[&here, &between, &there]);
        let mut clients =
            [(here.client(), there.port()), (served(here_tls, &credentials).expect("TLS"), there_tls)];
        let (id_here, id_there) = (my_id(&mut here.client()), my_id(&mut there.client()));
        // The slot of "a" is 15495, which is there. That of "b" is 3300.
        here.client().call(&["CLUSTER", "SETSLOT", "3300", "MIGRATING", &id_there]).ok();
        for (client, port) in &mut clients {
            let moved = Value::Error(format!("MOVED 15495 127.0.0.1:{port}"));
            let asked = Value::Error(format!("ASK 3300 127.0.0.1:{port}"));
            let replies = client
                .pipeline(&["a", "b"].repeat(20).iter().map(|key| vec!["GET", key]).collect::<Vec<_>>());
            assert!(replies.chunks(2).all(|pair| pair == [moved.clone(), asked.clone()]), "{replies:?}");
            assert_eq!(slots(client).expect("slots")[2].2, i64::from(*port));
            let nodes = client.call(&["CLUSTER", "NODES"]).text();
            assert!(nodes.contains(&format!("{id_there} 127.0.0.1:{port}@")), "{nodes}");
            let shards = client.call(&["CLUSTER", "SHARDS"]);
            let node = shards.items()[2].items()[3].items()[0].items();
            assert_eq!((node[2].text(), node[3].integer()), ("port".into(), there.port().into()));
            assert_eq!((node[4].text(), node[5].integer()), ("tls-port".into(), there_tls.into()));
            client.call(&["HELLO", "3"]);
            client.call(&["CLIENT", "MAINT_NOTIFICATIONS", "ON"]).ok();
        }
        there.client().call(&["CLUSTER", "SETSLOT", "3300", "IMPORTING", &id_here]).ok();
        for server in [&there, &here] {
            server.client().call(&["CLUSTER", "SETSLOT", "3300", "NODE", &id_there]).ok();
        }
        for (client, port) in &mut clients {
            let push = wait::until_ok("SMIGRATED", AGREE, || {
                let push = String::from_utf8_lossy(&client.read_bytes().expect("a push")).into_owned();
                push.contains("SMIGRATED").then(|| push.clone()).ok_or(push)
            });
            assert!(push.contains(&format!("127.0.0.1:{port}\r\n")), "{push}");
        }
    }
}

#[test]
fn the_ports_of_cores_have_tls_if_the_node_has() {
    let ca = Authority::new("ca");
    let (credentials, base) = (ca.trusted_by(Some(&ca.issue("client"))), free_row(4));
    let setup = Setup::subject(4).cluster().with("cluster-core-ports", "yes");
    let (server, tls_port) = with_both_ports(setup.with("cluster-core-base-port", &base.to_string()), &ca);
    own_all_slots(&server);
    let named = |client: &mut Client| -> BTreeSet<u16> {
        slots(client).expect("slots").iter().map(|range| range.2 as u16).collect()
    };
    assert_eq!(named(&mut server.client()), [server.port()].into());
    let mut client = served(tls_port, &credentials).expect("TLS");
    assert_eq!(named(&mut client), (base..base + 4).collect());
    (0..100).for_each(|key| client.call(&["SET", &key.to_string(), "v"]).ok());
    client.call(&["CONFIG", "SET", "port", "0"]).ok();
    let keys = |port| served(port, &credentials).expect("a core's port").call(&["DBSIZE"]).integer();
    assert_eq!((base..base + 4).map(keys).sum::<i64>(), 100);
    assert!(!is_plain(base));
}
