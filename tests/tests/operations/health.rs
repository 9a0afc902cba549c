//! Tests `ringslot health`, and the probes of the admin port, against nodes in each state.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use ringslot_tests::certificates::Authority;
use ringslot_tests::reply::encode;
use ringslot_tests::server::{Server, Setup, TempDir, free_port};
use ringslot_tests::{http, nodes, process, replicas, tools, wait};
use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};

const DEADLINE: Duration = Duration::from_secs(60);

/// Returns the exit code and the line of `ringslot health`.
fn health(port: u16, options: &[&str]) -> (i32, String) {
    let answer = tools::run(&[&["health", "--port", &port.to_string()], options].concat());
    assert_eq!(answer.text.lines().count(), 1, "{answer:?}");
    (answer.code, answer.text.trim_end().to_owned())
}

/// Waits until a node gives this line, and checks the exit codes with and without `--ready`.
#[track_caller]
fn await_state(port: u16, line: &str) {
    let wanted = [0, i32::from(!line.starts_with("ready"))].map(|code| (code, line.to_owned()));
    wait::until_ok(line, DEADLINE, || match [health(port, &[]), health(port, &["--ready"])] {
        found if found == wanted => Ok(()),
        found => Err(format!("{found:?}")),
    });
}

/// Checks that the admin port gives this line, with the status that goes with it, and has metrics in this state.
#[track_caller]
fn assert_state_by_http(port: u16, line: &str) {
    for (path, is_good) in [("/health/live", true), ("/health/ready", line.starts_with("ready"))] {
        let response = http::get(port, path, &[]);
        assert_eq!((response.status, response.body.trim_end()), (if is_good { 200 } else { 503 }, line));
    }
    let (metrics, is_ready) = (
        http::get(port, "/metrics", &[&http::login("default", "secret")]).body,
        u8::from(line.starts_with("ready")),
    );
    assert!(
        metrics.contains("\nredis_up 1\n") && metrics.contains(&format!("\nringslot_ready {is_ready}\n")),
        "{metrics}"
    );
}

const BUSY: &str = "alive, not ready: a script keeps the node busy";
const LOADING: &str = "alive, not ready: the node is loading its data";
const PRIMARY: &str = "ready: the node is a primary";

#[test]
fn a_node_is_found_by_its_port_and_by_its_directory() {
    let server = Setup::subject(2).start();
    await_state(server.port(), PRIMARY);
    let by_directory = |dir: &str| tools::run(&["health", "--ready", "--timeout", "60", "--dir", dir]);
    assert_eq!(by_directory(&format!("{}/.", server.dir().display())).code, 0);
    let other = TempDir::new("health");
    for dir in [other.path(), &other.path().join("missing")] {
        let answer = by_directory(&dir.to_string_lossy());
        assert!(answer.code == 1 && answer.text.starts_with("not alive: "), "{answer:?}");
    }
}

#[test]
fn a_probe_needs_no_password_no_certificate_and_no_place_among_the_clients() {
    let authority = Authority::new("health");
    let setup = Setup::subject(1).tls(&authority).with("requirepass", "secret").with("admin-tls", "no");
    let (server, admin_port) = http::start(setup);
    let mut client = server.client();
    client.call(&["AUTH", "secret"]).ok();
    client.call(&["CONFIG", "SET", "maxclients", "1"]).ok();
    await_state(server.port(), PRIMARY);
    assert_state_by_http(admin_port, PRIMARY);
}

#[test]
fn a_node_that_is_out_of_descriptors_is_alive() {
    let server = Setup::subject(1).start();
    let most = process::open_files(server.pid()) + 10;
    let limit = Rlimit { current: Some(most as u64), ..getrlimit(Resource::Nofile) };
    prlimit(Pid::from_raw(server.pid() as i32), Resource::Nofile, limit).expect("the node is ours");
    let connect = |_| TcpStream::connect(("127.0.0.1", server.port())).expect("the kernel takes it");
    let _clients: Vec<TcpStream> = (0..30).map(connect).collect();
    let is_full = || (process::open_files(server.pid()) >= most).then_some(());
    wait::until(DEADLINE, is_full).expect("the clients take all descriptors");
    await_state(server.port(), PRIMARY);
}

#[test]
fn a_dead_node_is_not_alive_until_it_runs_again() {
    let server = Setup::subject(1).start();
    let port = server.port();
    let stopped = server.crash();
    assert_eq!(health(port, &[]), (1, format!("not alive: no such node runs here (--port {port})")));
    let _server = stopped.start_again();
    await_state(port, PRIMARY);
}

#[track_caller]
fn await_silence(server: &Server) {
    wait::until_ok("the probe gives up", DEADLINE, || match health(server.port(), &["--timeout", "1"]) {
        (1, line) if line.starts_with("not alive: the node has not answered within 1s") => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn a_frozen_process_is_not_alive_until_it_goes_on() {
    let server = Setup::subject(1).start();
    process::freeze(server.pid());
    await_silence(&server);
    process::thaw(server.pid());
    await_state(server.port(), PRIMARY);
}

#[test]
fn a_node_with_a_core_that_hangs_is_not_alive() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    client.send(&["DEBUG", "SLEEP", "600"]).expect("the node runs");
    await_silence(&server);
}

#[test]
fn a_busy_node_is_alive_and_not_ready() {
    let (server, admin_port) = http::start(Setup::subject(2).with("busy-reply-threshold", "10"));
    let mut client = server.client();
    client.send(&["EVAL", "while true do end", "0"]).expect("the node runs");
    await_state(server.port(), BUSY);
    assert_state_by_http(admin_port, BUSY);
    server.client().call(&["SCRIPT", "KILL"]).ok();
    await_state(server.port(), PRIMARY);
}

#[test]
fn a_loading_node_is_alive_and_not_ready() {
    let (dir, port, admin_port) = (TempDir::new("health"), free_port(), free_port());
    // This load never ends.
    fs::write(dir.path().join("appendonly.aof"), encode(&["EVAL", "while true do end", "0"]))
        .expect("our own");
    let setup = Setup::subject(2).with("appendonly", "yes").with("admin-port", &admin_port.to_string());
    let _node = setup.spawn_in(port, dir.path());
    await_state(port, LOADING);
    assert_state_by_http(admin_port, LOADING);
}

#[test]
fn a_replica_is_ready_while_it_follows_its_primary() {
    let primary = Setup::subject(1).with("repl-diskless-sync-delay", "0").start();
    let replica = Setup::subject(2).start();
    replicas::follow(&mut replica.client(), primary.port());
    await_state(replica.port(), "ready: the replica has its primary's data");
    let _stopped = primary.crash();
    await_state(replica.port(), "alive, not ready: the replica has no link to its primary");
}

#[test]
fn a_replica_in_a_full_sync_is_not_ready() {
    let primary = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let replica = Setup::subject(1).start();
    replicas::follow(&mut replica.client(), primary.local_addr().expect("it is bound").port());
    let (mut link, _) = primary.accept().expect("the replica connects");
    for line in BufReader::new(link.try_clone().expect("a socket")).lines().map_while(Result::ok) {
        match line.as_str() {
            "PING" => link.write_all(b"+PONG\r\n").expect("the replica listens"),
            "REPLCONF" => link.write_all(b"+OK\r\n").expect("the replica listens"),
            "PSYNC" => break,
            _ => {}
        }
    }
    write!(link, "+FULLRESYNC {} 0\r\n$1000\r\nREDIS0011", "a".repeat(40)).expect("the replica listens");
    await_state(replica.port(), "alive, not ready: the replica is in a full sync");
}

#[test]
fn a_cluster_node_is_ready_with_slots_or_with_the_data_of_a_primary() {
    let [primary, other] =
        [(); 2].map(|()| Setup::subject(1).cluster().with("repl-diskless-sync-delay", "0").start());
    await_state(primary.port(), "alive, not ready: the cluster is down, or has not formed yet");
    nodes::own_all_slots(&primary);
    await_state(primary.port(), "ready: the node serves its slots");
    other.client().call(&["CLUSTER", "MEET", "127.0.0.1", &primary.port().to_string()]).ok();
    await_state(other.port(), "alive, not ready: the node has no slots and no primary");
    nodes::add_replica(&other, &primary);
    await_state(other.port(), "ready: the replica has its primary's data");
}
