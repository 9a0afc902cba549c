//! A CA leaves `tls-ca-cert-file`: each kind of link of its certificates ends, and all other links stay.

use super::{CORES, served};
use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::http::{self, Connection};
use ringslot_tests::nodes::{self, join_halves, my_id};
use ringslot_tests::replicas::{count, follow, info, wait_in_sync};
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::wait;
use std::fs;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// A CA that stays and one that is revoked.
struct Cas {
    kept: Authority,
    revoked: Authority,
    /// The file with the first alone. The file of that authority has both, so that all clients trust all nodes.
    after: String,
}

impl Cas {
    fn new() -> Cas {
        let [kept, revoked] = ["kept", "revoked"].map(Authority::new);
        let [first, second] =
            [&kept, &revoked].map(|ca| fs::read_to_string(&ca.cert_file).expect("its file"));
        let after = kept.write("after.crt", &first);
        fs::write(&kept.cert_file, first + &second).expect("its file");
        Cas { kept, revoked, after }
    }

    /// Sets up a node that trusts both CAs, with a certificate of one.
    fn node(&self, by: &Authority) -> Setup {
        let setup = Setup::subject(2).tls(&self.kept).certified(&self.kept, &by.issue("node"));
        setup.with("tls-cluster", "yes").with("tls-replication", "yes").with("repl-diskless-sync-delay", "0")
    }

    /// Starts two nodes, of which the one with this number has a certificate of the CA that stays.
    fn pair(&self, trusted: usize, change: fn(Setup) -> Setup) -> [Server; 2] {
        [0, 1].map(|number| {
            change(self.node(if number == trusted { &self.kept } else { &self.revoked })).start()
        })
    }

    fn revoke(&self, client: &mut Client) {
        client.call(&["CONFIG", "SET", "tls-ca-cert-file", &self.after]).ok();
    }
}

#[track_caller]
fn await_info(client: &mut Client, section: &str, field: &str, wanted: &str) {
    wait::until_ok(field, PATIENCE, || match info(client, section, field) {
        found if found == wanted => Ok(()),
        found => Err(found),
    });
}

#[test]
fn its_clients_are_closed_whatever_they_do() {
    let cas = Cas::new();
    for cores in CORES {
        let server = cas.node(&cas.kept).cores(cores).start();
        let credentials = cas.kept.trusted_by(Some(&cas.revoked.issue("client")));
        let connect = || served(server.port(), &credentials).expect("its CA is trusted");
        let mut others: Vec<Client> = (0..20).map(|_| server.client()).collect();
        let mut silent: Vec<Client> = (0..20).map(|_| connect()).collect();
        silent[0].call(&["SUBSCRIBE", "channel"]);
        silent[1].call(&["MONITOR"]);
        silent[2].send(&args("BLPOP list 0")).expect("it is sent");
        let (mut writer, mut deaf, mut revoker) = (connect(), connect(), connect());
        deaf.call(&args("SETRANGE huge 30000000 x"));
        deaf.send(&args("GET huge")).expect("it is sent");

        // The client that revokes its own CA gets its answer.
        cas.revoke(&mut revoker);
        assert!(writer.try_call(&args("SET key value")).is_err());
        for client in silent.iter_mut().chain([&mut revoker]) {
            client.read_to_close().expect("the node closes the connection");
        }
        await_info(&mut others[0], "clients", "connected_clients", "20");
        assert!(others.iter_mut().all(|client| client.call(&args("EXISTS key")).integer() == 0));
        assert!(served(server.port(), &credentials).is_err());
        server.await_log("the peer's certificate is not trusted any more");
    }
}

#[test]
fn a_reload_of_changed_files_ends_connections_of_the_admin_port() {
    let cas = Cas::new();
    let (_server, port) = http::start(cas.node(&cas.kept).with("tls-auto-reload-interval", "1"));
    let [mut kept, mut revoked] = [&cas.kept, &cas.revoked].map(|ca| {
        let mut connection = Connection::with_tls(port, &cas.kept.trusted_by(Some(&ca.issue("prometheus"))));
        assert!(connection.get("/metrics", &[]).body.contains("connected_clients"));
        connection
    });
    fs::rename(&cas.after, &cas.kept.cert_file).expect("our own files");
    assert!(revoked.read().is_none());
    assert!(kept.get("/metrics", &[]).body.contains("connected_clients"));
}

#[test]
fn replication_ends_from_either_side() {
    let cas = Cas::new();
    for judge in [0, 1] {
        let servers = cas.pair(judge, |setup| setup);
        let mut clients = servers.each_ref().map(Server::client);
        let [primary, replica] = &mut clients;
        follow(replica, servers[0].port());
        wait_in_sync(primary, replica);
        cas.revoke(&mut clients[judge]);
        let [primary, replica] = &mut clients;
        primary.call(&args("SET key value")).ok();
        await_info(primary, "replication", "connected_slaves", "0");
        await_info(replica, "replication", "master_link_status", "down");
        assert_eq!(replica.call(&args("EXISTS key")).integer(), 0);
    }
}

#[test]
fn the_bus_and_a_slot_migration_end_from_either_side() {
    let cas = Cas::new();
    for judge in [0, 1] {
        let servers = cas.pair(judge, Setup::cluster);
        join_halves(&servers[0], &servers[1]);
        let mut clients = servers.each_ref().map(Server::client);
        let ids = clients.each_mut().map(my_id);
        let await_job = |client: &mut Client, state: &str| {
            wait::until_ok(state, PATIENCE, || {
                let jobs = client.call(&args("CLUSTER GETSLOTMIGRATIONS"));
                let fields = jobs.items().first().map_or(&[][..], |job| job.items());
                let found =
                    fields.chunks(2).any(|field| field[0].text() == "state" && field[1].text() == state);
                found.then_some(()).ok_or(format!("{jobs:?}"))
            });
        };
        clients[0].call(&args("MSET {b}1 1 {b}2 2")).ok();
        clients[0].call(&args("CONFIG SET rdb-key-save-delay 1000000000")).ok();
        clients[0].call(&args(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 0 4000 NODE {}", ids[1]))).ok();
        await_job(&mut clients[0], "snapshotting");
        cas.revoke(&mut clients[judge]);
        clients.iter_mut().for_each(|client| await_job(client, "failed"));
        wait::until_ok("no link of the bus is left", PATIENCE, || {
            match clients[judge].call(&args("CLUSTER LINKS")) {
                links if links.items().is_empty() => Ok(()),
                links => Err(format!("{links:?}")),
            }
        });
        assert_eq!(nodes::nodes(&mut clients[judge]).map(|all| all.len()), Ok(2));
        assert_eq!(clients[0].call(&args("EXISTS {b}1 {b}2")).integer(), 2);
    }
}

#[test]
fn migrate_does_not_use_its_cached_connection() {
    let cas = Cas::new();
    let [source, target] = cas.pair(0, |setup| setup);
    let (mut client, port) = (source.client(), target.port().to_string());
    client.call(&args("MSET first 1 second 2")).ok();
    client.call(&["MIGRATE", "127.0.0.1", &port, "first", "0", "30000"]).ok();
    cas.revoke(&mut client);
    assert!(client.call(&["MIGRATE", "127.0.0.1", &port, "second", "0", "30000"]).is_error());
    assert_eq!(target.client().call(&args("EXISTS first second")).integer(), 1);
    assert_eq!(count(&mut client, "stats", "migrate_cached_sockets"), 0);
}
