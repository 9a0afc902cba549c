//! Tests `cluster-core-ports`: cluster clients find the port of each slot's core, and send their commands there.

mod every_address;

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use ringslot_tests::client::Client;
use ringslot_tests::launcher::free_row;
use ringslot_tests::nodes::{
    AGREE, add_replica, await_synchronization, commands_of_cores, create, own_all_slots, redis_cli_ok, slots,
};
use ringslot_tests::program::Program;
use ringslot_tests::proxy::Proxy;
use ringslot_tests::reply::{Framer, Value};
use ringslot_tests::scripts::{ioredis, redis_py};
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{wait, with_reference_and_peers};

const CORES: usize = 2;
/// How many consecutive slots one core has.
const ROW: i64 = 128;

/// Returns the core of a slot.
fn core_of(slot: i64) -> i64 {
    slot / ROW % CORES as i64
}

/// Sets up a node with two cores. `base` is the first core's own port.
fn setup(base: u16) -> Setup {
    let setup = Setup::subject(CORES).cluster().with("cluster-core-ports", "yes");
    setup.with("cluster-core-base-port", &base.to_string()).with("cluster-announce-ip", "127.0.0.1")
}

/// Returns the first slot, the last slot and the port of each range in CLUSTER SLOTS.
fn ranges(server: &Server) -> Vec<(i64, i64, i64)> {
    let all = slots(&mut server.client()).expect("CLUSTER SLOTS");
    all.into_iter().map(|(first, last, port, _)| (first, last, port)).collect()
}

/// Parses the commands that a client has sent.
fn commands(mut bytes: &[u8]) -> Vec<Vec<Vec<u8>>> {
    let mut all = Vec::new();
    while let Some(end) = Framer::default().end(bytes).expect("commands") {
        let command = Value::parse(&bytes[..end]).expect("a command");
        all.push(command.items().iter().map(|arg| arg.bytes().to_vec()).collect());
        bytes = &bytes[end..];
    }
    all
}

/// Runs a client's script, with a proxy before each port of the node. Each command on a key of the script must come by
/// the port of the core that has the key.
#[track_caller]
fn reaches_each_key_at_its_core(prefix: &str, mut script: Command) {
    let (base, announced) = (free_row(CORES as u16), free_row(CORES as u16));
    let server = setup(base).with("cluster-announce-core-base-port", &announced.to_string()).start();
    own_all_slots(&server);
    let wires = [0, 1].map(|core| Proxy::at(announced + core, base + core));
    let shared = Proxy::to(server.port());

    let output = script.args([&shared.port().to_string(), "10000", "2"]).output().expect("a program");
    let text = [&output.stdout[..], &output.stderr].concat();
    assert!(output.status.success(), "{}\n{}", output.status, String::from_utf8_lossy(&text));

    let mut client = server.client();
    let (all, crossed) = commands_of_cores(&mut client);
    assert!(all > 30_000 && crossed * 100 < all, "{crossed} of {all} commands crossed cores");
    let mut keyed = |wire: &Proxy| -> Vec<i64> {
        let commands = wire.asked().iter().flat_map(|bytes| commands(bytes)).collect::<Vec<_>>();
        let keys = commands
            .iter()
            .filter_map(|command| command.get(1).filter(|key| key.starts_with(prefix.as_bytes())));
        let questions: Vec<_> =
            keys.map(|key| vec![b"CLUSTER".to_vec(), b"KEYSLOT".to_vec(), key.clone()]).collect();
        client.pipeline(&questions).iter().map(Value::integer).collect()
    };
    let [first, second] = wires.each_ref().map(&mut keyed);
    assert!(first.iter().all(|&slot| core_of(slot) == 0), "a command for the second core came to the first");
    assert!(second.iter().all(|&slot| core_of(slot) == 1), "a command for the first core came to the second");
    assert!(first.len() > 15_000 && second.len() > 15_000, "{} and {}", first.len(), second.len());
    assert_eq!(keyed(&shared), [0; 0], "the node's own port is for finding the others");
}

#[test]
#[ignore = "needs Python: make test-all"]
fn redis_py_reaches_each_key_at_its_core() {
    reaches_each_key_at_its_core("redis-py:", redis_py("redis_py_cluster.py"));
}

#[test]
#[ignore = "needs Node.js: make test-all"]
fn ioredis_reaches_each_key_at_its_core() {
    reaches_each_key_at_its_core("ioredis:", ioredis("ioredis_cluster.mjs"));
}

#[test]
fn a_port_leads_to_its_core_and_serves_all_slots() {
    let base = free_row(2);
    let server = setup(base).start();
    own_all_slots(&server);
    let ports = [0, 1].map(|core| i64::from(base + core));
    let rows = (0..16384).step_by(ROW as usize);
    let wanted: Vec<_> = rows.map(|first| (first, first + ROW - 1, ports[core_of(first) as usize])).collect();
    assert_eq!(ranges(&server), wanted);
    // These two keys are on different cores.
    server.client().call(&["SET", "e", "1"]).ok();
    server.client().call(&["SET", "a", "2"]).ok();
    for port in [base, base + 1, server.port()] {
        let mut client = Client::to_port(port);
        assert!(client.call(&["CLIENT", "INFO"]).text().contains(&format!(" laddr=127.0.0.1:{port} ")));
        assert_eq!(client.call(&["GET", "e"]).text(), "1");
        assert_eq!(client.call(&["GET", "a"]).text(), "2");
        let count = if port == server.port() { 2 } else { 1 };
        assert_eq!(client.call(&["DBSIZE"]).integer(), count);
    }
    let nodes = server.client().call(&["CLUSTER", "NODES"]).text();
    let address = format!("127.0.0.1:{}@{} ", server.port(), server.port() + 10_000);
    assert!(nodes.contains(&address) && nodes.lines().count() == 1, "{nodes}");
}

/// Waits until each of the servers names these ports for a slot in CLUSTER SLOTS: the primary's, then the replicas'.
#[track_caller]
fn await_ports(servers: &[&Server], slot: i64, wanted: &[u16]) {
    for server in servers {
        wait::until_ok("the node names the ports", AGREE, || {
            let reply = server.client().call(&["CLUSTER", "SLOTS"]);
            let mut ranges = reply.items().iter().map(Value::items);
            let range = ranges.find(|range| (range[0].integer()..=range[1].integer()).contains(&slot));
            let nodes = &range.ok_or("the slot has no owner")?[2..];
            let ports: Vec<u16> = nodes.iter().map(|node| node.items()[1].integer() as u16).collect();
            (ports == wanted).then_some(()).ok_or(format!("{ports:?}, not {wanted:?}"))
        });
    }
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn redis_py_reaches_the_right_core_on_every_node() {
    let bases = [(); 3].map(|()| free_row(2));
    let servers = bases.map(|base| setup(base).start());
    let all = servers.each_ref();
    create(&all);
    for (slot, base) in [0, 8192, 16128].into_iter().zip(bases) {
        await_ports(&all, slot, &[base]);
    }
    assert!(ranges(all[0]) == ranges(all[1]) && ranges(all[0]) == ranges(all[2]));

    let mut script = redis_py("redis_py_cluster.py");
    let output = script.args([&all[0].port().to_string(), "3000", "6"]).output().expect("a program");
    let text = [&output.stdout[..], &output.stderr].concat();
    assert!(output.status.success(), "{}\n{}", output.status, String::from_utf8_lossy(&text));
    for server in all {
        let (ran, crossed) = commands_of_cores(&mut server.client());
        assert!(ran > 3000 && crossed * 20 < ran, "{crossed} of {ran} commands crossed cores");
    }
}

#[test]
fn a_replica_is_named_with_the_ports_that_it_has_after_each_start() {
    let (base, replica_base, later_base) = (free_row(2), free_row(3), free_row(3));
    let (primary, replica) = (setup(base).start(), setup(replica_base).cores(3).start());
    own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    primary.client().call(&["SET", "a", "1"]).ok();
    // The slot of that key is on the second core of two, and of three.
    let slot = 15495;
    await_ports(&[&primary, &replica], slot, &[base + 1, replica_base + 1]);
    await_ports(&[&primary, &replica], 2 * ROW, &[base, replica_base + 2]);

    for (from, to) in [(replica.port(), primary.port()), (replica_base, base + 1)] {
        let moved = Value::Error(format!("MOVED {slot} 127.0.0.1:{to}"));
        wait::until_ok("the cores know the ports", AGREE, || {
            let reply = Client::to_port(from).call(&["GET", "a"]);
            (reply == moved).then_some(()).ok_or(format!("{reply:?}, not {moved:?}"))
        });
    }
    let mut client = Client::to_port(replica_base + 1);
    client.call(&["READONLY"]).ok();
    wait::until(Duration::from_secs(20), || (client.call(&["GET", "a"]).text() == "1").then_some(()))
        .expect("the replica gets the key");

    let replica = replica.crash().with("cluster-core-base-port", &later_base.to_string()).start_again();
    await_ports(&[&primary, &replica], slot, &[base + 1, later_base + 1]);
    let replica = replica.crash().with("cluster-core-ports", "no").start_again();
    await_ports(&[&primary, &replica], slot, &[base + 1, replica.port()]);
    primary.client().call(&["CONFIG", "SET", "cluster-announce-core-base-port", "7100"]).ok();
    await_ports(&[&primary, &replica], slot, &[7101, replica.port()]);
}

#[test]
fn a_redirection_names_only_listed_ports() {
    let bases = [free_row(2), free_row(2)];
    let [source, target] = bases.map(|base| setup(base).start());
    // The target has slots only on its first core. The slot of the key `a` would be on its second.
    source.client().call(&["CLUSTER", "ADDSLOTSRANGE", "0", "11297", "11299", "16383"]).ok();
    target.client().call(&["CLUSTER", "ADDSLOTS", "11298"]).ok();
    source.client().call(&["CLUSTER", "MEET", "127.0.0.1", &target.port().to_string()]).ok();
    await_ports(&[&source, &target], 11298, &[bases[1]]);
    let mut client = source.client();
    let moved = |port: u16| Value::Error(format!("MOVED 11298 127.0.0.1:{port}"));
    wait::until(AGREE, || (client.call(&["GET", "d"]) == moved(target.port())).then_some(()))
        .expect("it is up");
    client.call(&["CLUSTER", "SLOTS"]);
    assert_eq!(client.call(&["GET", "d"]), moved(bases[1]), "at the ordinary port, after CLUSTER SLOTS");

    let id = target.client().call(&["CLUSTER", "MYID"]).text();
    client.call(&["CLUSTER", "SETSLOT", "15495", "MIGRATING", &id]).ok();
    assert_eq!(client.call(&["GET", "a"]).text(), format!("ASK 15495 127.0.0.1:{}", bases[1]));

    let (target_port, _target) = (target.port(), target.crash());
    wait::until(AGREE, || client.call(&["CLUSTER", "NODES"]).text().contains("disconnected").then_some(()))
        .expect("the link is closed");
    assert_eq!(client.call(&["GET", "d"]), moved(bases[1]), "after CLUSTER NODES by cores");
    client.call(&["CLIENT", "SETINFO", "lib-name", "redis-py"]).ok();
    client.call(&["CLUSTER", "NODES"]);
    assert_eq!(client.call(&["GET", "d"]), moved(target_port), "after CLUSTER NODES by nodes");
    assert_eq!(Client::to_port(bases[0]).call(&["GET", "d"]), moved(bases[1]));
}

with_reference_and_peers!(other_servers_ignore_the_ports);
fn other_servers_ignore_the_ports(peer: &Program) {
    let bases = [free_row(2), free_row(2)];
    let theirs = Setup::of(peer).cluster().start();
    let [first, last] = bases.map(|base| setup(base).start());
    // `create` would wait until the nodes give the same answer to CLUSTER SLOTS.
    let [a, b, c] = [&first, &theirs, &last].map(|server| format!("127.0.0.1:{}", server.port()));
    redis_cli_ok(&["--cluster", "create", &a, &b, &c, "--cluster-yes"]);
    for (slot, of_core, owner) in
        [(0, bases[0], &first), (8192, theirs.port(), &theirs), (16383, bases[1] + 1, &last)]
    {
        await_ports(&[&first, &last], slot, &[of_core]);
        await_ports(&[&theirs], slot, &[owner.port()]);
    }
    let (info, log) = (theirs.client().call(&["CLUSTER", "INFO"]).text(), theirs.log().to_lowercase());
    assert!(info.contains("cluster_stats_messages_module_received"), "{info}");
    assert!(!log.contains("module message") && !log.contains("packet"), "{log}");
}

#[test]
fn bind_and_port_take_the_ports_of_cores_along() {
    let base = free_row(2);
    let server = setup(base).start();
    let mut client = server.client();
    let mut set = |args: [&str; 2]| client.call(&["CONFIG", "SET", args[0], args[1]]).ok();
    let serves = |ip: &str| {
        let all = [base, base + 1].map(|port| std::net::TcpStream::connect((ip, port)).is_ok());
        assert_eq!(all[0], all[1]);
        all[0]
    };
    assert!(serves("127.0.0.1") && !serves("127.0.0.2"));
    set(["bind", "127.0.0.2"]);
    assert!(serves("127.0.0.2") && !serves("127.0.0.1"));
    set(["bind", "127.0.0.1 127.0.0.2"]);
    assert!(serves("127.0.0.2") && serves("127.0.0.1"));
    set(["port", "0"]);
    assert!(!serves("127.0.0.2") && !serves("127.0.0.1"));
    set(["port", &server.port().to_string()]);
    assert!(serves("127.0.0.2") && serves("127.0.0.1"));
}

#[test]
fn the_directives_are_told_and_hold_from_the_start() {
    let base = free_row(2);
    let server = setup(base).start();
    let mut client = server.client();
    let told = client.call(&["CONFIG", "GET", "cluster-*core*"]);
    let told: Vec<String> = told.items().iter().map(Value::text).collect();
    let base = base.to_string();
    assert_eq!(
        told,
        [
            "cluster-announce-core-base-port",
            "0",
            "cluster-core-base-port",
            &base,
            "cluster-core-ports",
            "yes"
        ]
    );
    for (name, value) in [("cluster-core-ports", "no"), ("cluster-core-base-port", "7100")] {
        let why = format!(
            "ERR CONFIG SET failed (possibly related to argument '{name}') - can't set immutable config"
        );
        assert_eq!(client.call(&["CONFIG", "SET", name, value]), Value::Error(why));
    }
}

#[test]
fn a_start_that_fails_tells_which_ports_are_wrong() {
    let base = free_row(2);
    let taken = TcpListener::bind(("127.0.0.1", base + 1)).expect("a free port");
    let port = free_row(1);
    for (first, said) in [
        (base, format!("Failed listening on port {} (core 1), aborting. Could not create", base + 1)),
        (port - 1, format!("{} to {port}, include {port}, which is this node's port.", port - 1)),
        (port + 10_000, format!("include {}, which is this node's cluster-port.", port + 10_000)),
        (65535, "65535 to 65536, end above 65535.".to_owned()),
    ] {
        let dir = TempDir::new("core-ports");
        let output = setup(first).command(port, dir.path()).output().expect("the program is there");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(!output.status.success() && text.contains(&said), "{said}\n{text}");
        assert!(text.contains("Set cluster-core-base-port."), "{text}");
    }
    drop(taken);
}
