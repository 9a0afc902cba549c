//! Tests TLS between nodes, and from the tools to nodes: the bus, replication, MIGRATE, backups and the local cluster.

use std::fs;
use std::time::Duration;

use ringslot_tests::certificates::{Authority, Certificate, Credentials};
use ringslot_tests::client::{Address, Client};
use ringslot_tests::launcher::Launcher;
use ringslot_tests::nodes::{self, AGREE, agree, await_synchronization, line_of, redis_cli_ok};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{differences, follow, info, wait_in_sync};
use ringslot_tests::scripts::{Load, tell_all};
use ringslot_tests::server::{Server, Setup, TempDir, free_port};
use ringslot_tests::{tools, wait, with_peers, with_reference_and_peers};

/// How long the clients may take for an order.
const CLIENTS: Duration = Duration::from_secs(120);

/// Returns the setup of a server that speaks nothing but TLS.
fn by_tls(program: &Program, ca: &Authority) -> Setup {
    let setup = Setup::of(program).tls(ca).with("tls-cluster", "yes").with("tls-replication", "yes");
    setup.with("repl-diskless-sync-delay", "0")
}

fn client_of(ca: &Authority) -> Credentials {
    ca.trusted_by(Some(&ca.issue("operator")))
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

fn meet(from: &Server, to: &Server) {
    from.client().call(&["CLUSTER", "MEET", "127.0.0.1", &to.port().to_string()]).ok();
}

#[track_caller]
fn await_agreement(servers: &[Server]) {
    wait::until_ok("all agree", AGREE, || agree(&servers.iter().collect::<Vec<_>>()));
}

/// Joins nodes by `redis-cli --tls --cluster create`.
#[track_caller]
fn create(servers: &[Server], credentials: &Credentials, replicas: &str) {
    let addresses: Vec<String> = servers.iter().map(address).collect();
    let mut args = credentials.options();
    args.extend(["--cluster", "create"]);
    args.extend(addresses.iter().map(String::as_str));
    args.extend(["--cluster-replicas", replicas, "--cluster-yes"]);
    redis_cli_ok(&args);
    await_agreement(servers);
}

/// Returns the id of the primary of a node, if the node is a replica.
fn primary_of(server: &Server) -> Option<String> {
    line_of(server, &nodes::my_id(&mut server.client())).expect("it knows itself").primary
}

/// Returns the certificates of these authorities as one text.
fn bundle(authorities: &[&Authority]) -> String {
    authorities.iter().map(|ca| fs::read_to_string(&ca.cert_file).expect("its own file")).collect()
}

/// Runs six nodes through a resharding, a change of their CA and failovers, under redis-py and ioredis. The first three
/// programs become the primaries, and the first `crashes` of them crash.
fn six_nodes_survive(programs: [&Program; 6], crashes: usize) {
    let [clients, old, new] = ["clients", "old", "new"].map(Authority::new);
    let trusted = |authorities: &[&Authority]| clients.write("trusted.crt", &bundle(authorities));
    let [before, during, after] =
        [trusted(&[&clients, &old]), trusted(&[&clients, &old, &new]), trusted(&[&clients, &new])];
    // The clients trust the old and the new certificates of the nodes.
    fs::copy(&during, &clients.cert_file).expect("our own files");
    let start = |program| {
        let setup = by_tls(program, &clients).cluster().certified(&old, &old.issue("node"));
        setup.with("tls-ca-cert-file", &before).with("cluster-node-timeout", "3000").start()
    };
    let (mut servers, credentials) = (Vec::from(programs.map(start)), client_of(&clients));
    create(&servers, &credentials, "1");
    servers[3..].iter().for_each(await_synchronization);
    let mut loads = Load::both_by_tls(servers[2].port(), 2_000, &credentials);
    tell_all(&mut loads, "fill", CLIENTS);
    tell_all(&mut loads, "run", CLIENTS);

    // Keys move in both directions.
    let ids: Vec<String> = servers.iter().map(|server| nodes::my_id(&mut server.client())).collect();
    let entry = address(&servers[0]);
    for (from, to) in [(0, 1), (1, 0)] {
        let mut args = credentials.options();
        args.extend(["--cluster", "reshard", &entry, "--cluster-from", &ids[from], "--cluster-to", &ids[to]]);
        args.extend(["--cluster-slots", "8", "--cluster-yes"]);
        redis_cli_ok(&args);
        await_agreement(&servers);
        let migrations = info(&mut servers[from].client(), "commandstats", "cmdstat_migrate");
        assert!(migrations.contains("failed_calls=0"), "{migrations}");
    }

    let Certificate { cert_file, key_file } = new.issue("node");
    for step in [
        &["CONFIG", "SET", "tls-ca-cert-file", &during][..],
        &["CONFIG", "SET", "tls-cert-file", &cert_file, "tls-key-file", &key_file],
        &["CONFIG", "SET", "tls-ca-cert-file", &after],
    ] {
        servers.iter().for_each(|server| server.client().call(step).ok());
    }
    for order in ["steady", "rest", "verify"] {
        for tally in tell_all(&mut loads, order, CLIENTS) {
            assert_eq!((tally.errors, tally.lost), (0, 0), "{tally:?}");
        }
    }

    // The links of a node that starts again need the new certificates at both ends.
    for (number, id) in ids.iter().enumerate().take(crashes) {
        tell_all(&mut loads, "run", CLIENTS);
        let is_successor = |server: &&Server| primary_of(server).as_ref() == Some(id);
        let successor = servers.iter().find(is_successor).expect("each primary has a replica").port();
        let crashed = servers.remove(number).crash();
        let successor = servers.iter().position(|server| server.port() == successor).expect("it runs");
        wait::until_ok("the replica takes over", AGREE, || {
            primary_of(&servers[successor]).map_or(Ok(()), Err)
        });
        tell_all(&mut loads, "steady", CLIENTS);
        tell_all(&mut loads, "rest", CLIENTS);
        let renewed = crashed.with("tls-cert-file", &cert_file).with("tls-key-file", &key_file);
        let returned = renewed.with("tls-ca-cert-file", &after).start_again();
        let (mut primary, mut replica) = (servers[successor].client(), returned.client());
        wait_in_sync(&mut primary, &mut replica);
        assert_eq!(differences(&mut primary, &mut replica).len(), 0);
        servers.insert(number, returned);
        await_agreement(&servers);
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn six_nodes_survive_a_resharding_new_certificates_and_a_failover() {
    six_nodes_survive([&Program::subject(); 6], 1);
}

with_peers!(a_mixed_cluster_survives_a_resharding_new_certificates_and_failovers: valkey, redis_7);
fn a_mixed_cluster_survives_a_resharding_new_certificates_and_failovers(theirs: &Program) {
    let ours = &Program::subject();
    six_nodes_survive([ours, theirs, ours, theirs, ours, theirs], 2);
}

with_peers!(nodes_with_two_ports_tell_each_other_both: valkey, redis_7);
fn nodes_with_two_ports_tell_each_other_both(theirs: &Program) {
    let (ca, plain) = (Authority::new("ca"), [free_port(), free_port()]);
    let start = |program, port: u16| by_tls(program, &ca).cluster().with("port", &port.to_string()).start();
    let servers = [start(&Program::subject(), plain[0]), start(theirs, plain[1])];
    meet(&servers[0], &servers[1]);
    for (teller, about) in [(0, 1), (1, 0)] {
        let id = nodes::my_id(&mut servers[about].client());
        wait::until_ok("each kind of client gets its port", AGREE, || {
            let for_plain = nodes::nodes(&mut Client::to_port(plain[teller]))?.get(&id).map(|line| line.port);
            let ports = (for_plain, line_of(&servers[teller], &id)?.port);
            (ports == (Some(plain[about]), servers[about].port())).then_some(()).ok_or(format!("{ports:?}"))
        });
    }
}

#[test]
fn only_holders_of_a_certificate_speak_on_the_bus() {
    let (ours, ca, foreign) = (Program::subject(), Authority::new("ca"), Authority::new("foreign"));
    // The bus demands a certificate even if clients need none.
    let member = by_tls(&ours, &ca).cluster().with("tls-auth-clients", "no").start();
    let showing = |own: Certificate| {
        let setup = by_tls(&ours, &ca).cluster().with("tls-client-cert-file", &own.cert_file);
        setup.with("tls-client-key-file", &own.key_file).start()
    };
    let plain = Setup::subject(1).cluster().start();
    let (unknown, expired) = (showing(foreign.issue("node")), showing(ca.issue_expired("node")));
    [&plain, &unknown, &expired].into_iter().for_each(|stranger| meet(stranger, &member));
    meet(&member, &plain);
    let anonymous = Client::connect(&Address::Tls(member.port() + 10_000, ca.trusted_by(None)));
    for why in
        ["plain text instead of TLS", "signed by an unknown CA", "has expired", "showed no certificate"]
    {
        member.await_log(why);
    }
    drop(anonymous);
    plain.await_log("it uses tls-cluster, and this node does not");
    unknown.await_log("the peer refused our certificate");
    let received = nodes::info(&mut member.client(), "cluster_stats_messages_received");
    assert_eq!(received.as_deref(), Ok("0"));
}

#[test]
fn with_a_secret_a_certificate_is_not_enough() {
    let ca = Authority::new("ca");
    let start = |secret| by_tls(&Program::subject(), &ca).cluster().with("cluster-secret", secret).start();
    let secret = "2f1c8e0b7a6d4c35b9e1f0a8d7c6b5a4";
    let (members, stranger) = ([start(secret), start(secret)], start(""));
    meet(&stranger, &members[0]);
    stranger.await_log("it uses cluster-secret, and this node does not");
    nodes::own_all_slots(&members[0]);
    meet(&members[1], &members[0]);
    await_agreement(&members);
}

#[test]
fn a_primary_that_stops_asks_its_replica_by_tls_to_take_over() {
    let ca = Authority::new("ca");
    let [primary, replica] = [(); 2].map(|()| by_tls(&Program::subject(), &ca).cluster().start());
    nodes::own_all_slots(&primary);
    nodes::add_replica(&replica, &primary);
    await_synchronization(&replica);
    wait::until_ok("both agree", AGREE, || agree(&[&primary, &replica]));
    wait::until_ok("the primary knows that the replica has data", AGREE, || {
        let slots = format!("{:?}", primary.client().call(&["CLUSTER", "SLOTS"]));
        slots.contains(&format!("Integer({})", replica.port())).then_some(()).ok_or(slots)
    });
    primary.stop();
    // No other primary could elect the replica after the end.
    wait::until_ok("the replica has taken over", AGREE, || primary_of(&replica).map_or(Ok(()), Err));
}

#[test]
fn tls_is_turned_on_in_a_running_cluster_as_the_manual_says() {
    let (ca, tls_ports) = (Authority::new("ca"), [free_port(), free_port()]);
    let servers = [(); 2].map(|()| Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0").start());
    nodes::own_all_slots(&servers[0]);
    nodes::add_replica(&servers[1], &servers[0]);
    await_synchronization(&servers[1]);
    let [mut primary, mut replica] = servers.each_ref().map(Server::client);
    let Certificate { cert_file, key_file } = ca.issue("node");
    let files = ["tls-cert-file", &cert_file, "tls-key-file", &key_file, "tls-ca-cert-file", &ca.cert_file];
    let early = primary.call(&[&["CONFIG", "SET", "tls-cluster", "yes"], &files[..]].concat());
    assert!(format!("{early:?}").contains("tls-cluster needs tls-port"), "{early:?}");
    for (client, port) in [&mut primary, &mut replica].into_iter().zip(tls_ports) {
        client.call(&[&["CONFIG", "SET", "tls-port", &port.to_string()], &files[..]].concat()).ok();
    }
    wait::until_ok("the replica knows both TLS ports", AGREE, || {
        let file =
            fs::read_to_string(servers[1].dir().join("nodes.conf")).map_err(|error| error.to_string())?;
        (!file.contains("tls-port=0")).then_some(()).ok_or(file)
    });
    for directive in ["tls-replication", "tls-cluster"] {
        replica.call(&["CONFIG", "SET", directive, "yes"]).ok();
        primary.call(&["CONFIG", "SET", directive, "yes"]).ok();
    }
    servers[1].await_log("cluster bus links are closed");
    await_agreement(&servers);
    wait::until_ok("the replica uses the TLS port", AGREE, || {
        match info(&mut replica, "replication", "master_port") {
            port if port == tls_ports[0].to_string() => Ok(()),
            port => Err(port),
        }
    });
    primary.call(&["SET", "key", "value"]).ok();
    wait_in_sync(&mut primary, &mut replica);
    assert_eq!(info(&mut primary, "stats", "sync_full"), "1");
}

with_reference_and_peers!(replication_runs_by_tls_in_both_directions);
fn replication_runs_by_tls_in_both_directions(theirs: &Program) {
    let ca = Authority::new("ca");
    let servers = [by_tls(theirs, &ca).start(), by_tls(&Program::subject(), &ca).cores(2).start()];
    let [mut primary, mut replica] = servers.each_ref().map(Server::client);
    primary.call(&["DEBUG", "POPULATE", "2000", "key", "500"]).ok();
    follow(&mut replica, servers[0].port());
    for (round, other) in [1, 0].into_iter().enumerate() {
        wait_in_sync(&mut primary, &mut replica);
        primary.call(&["SET", &format!("large:{round}"), &"x".repeat(600_000)]).ok();
        wait_in_sync(&mut primary, &mut replica);
        assert_eq!(differences(&mut primary, &mut replica).len(), 0);
        let link = info(&mut primary, "replication", "slave0");
        assert!(link.contains(&format!("port={},", servers[other].port())), "{link}");
        // FAILOVER connects to the port that the replica has told.
        primary.call(&["FAILOVER"]).ok();
        std::mem::swap(&mut primary, &mut replica);
    }
    wait_in_sync(&mut primary, &mut replica);

    // A full sync goes in the other direction, too.
    let late = by_tls(theirs, &ca).start();
    follow(&mut late.client(), servers[1].port());
    wait_in_sync(&mut replica, &mut late.client());
    assert_eq!(differences(&mut replica, &mut late.client()).len(), 0);
}

#[test]
fn a_replica_refuses_a_primary_with_an_unknown_certificate() {
    let (ours, ca, foreign) = (Program::subject(), Authority::new("ca"), Authority::new("foreign"));
    let (primary, replica) = (by_tls(&ours, &foreign).start(), by_tls(&ours, &ca).start());
    follow(&mut replica.client(), primary.port());
    replica.await_log("signed by an unknown CA");
    assert_eq!(info(&mut replica.client(), "replication", "master_link_status"), "down");
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn the_tools_back_up_a_local_cluster_and_restore_and_export_it_by_tls() {
    let (ca, dir) = (Authority::new("ca"), TempDir::new("tls-tools"));
    let (credentials, path) = (client_of(&ca), |name: &str| dir.path().join(name).display().to_string());
    let tls = credentials.options();
    let cluster = Launcher::with_options(dir.path(), 3, &tls);
    let port = cluster.ports()[0].to_string();
    cluster.wait_for("redis-cli --tls --cacert", 1);
    for key in ["a", "b", "c"] {
        assert_eq!(redis_cli_ok(&[&tls[..], &["-c", "-p", &port, "SET", key, "1"]].concat()).trim(), "OK");
    }
    let (from, backup, file) = (format!("127.0.0.1:{port}"), path("backup"), path("export.rdb"));
    let text = tools::run_ok(&[&["backup", "--from", &from, "--to", &backup], &tls[..]].concat());
    assert!(text.contains("3 files, 3 keys"), "{text}");

    let target = Setup::subject(1).tls(&ca).start();
    let to = address(&target);
    tools::run_ok(&[&["restore", "--from", &backup, "--to", &to], &tls[..]].concat());
    assert_eq!(target.client().call(&["DBSIZE"]).integer(), 3);

    let (foreign, export) = (Authority::new("foreign"), ["export", "--from", &to, "--to", &file]);
    let distrustful = foreign.trusted_by(credentials.own.as_ref());
    for (credentials, why) in
        [(&distrustful, "unknown CA"), (&ca.trusted_by(None), "refused our certificate")]
    {
        let answer = tools::run(&[&export[..], &credentials.options()].concat());
        assert!(answer.code != 0 && answer.text.contains(why), "{answer:?}");
    }
    tools::run_ok(&[&export[..], &distrustful.options(), &["--insecure", "--sni", "node.example"]].concat());
    assert!(fs::read(&file).is_ok_and(|bytes| bytes.starts_with(b"REDIS0011")));
}
