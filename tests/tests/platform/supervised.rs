//! Tests what a node tells its service manager, and how it ends.

use std::io::ErrorKind;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use ringslot_tests::client::{Address, Client};
use ringslot_tests::process;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Setup, TempDir, free_port};
use ringslot_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

const DEADLINE: Duration = Duration::from_secs(20);

/// A node that is killed when this value is dropped.
struct Node {
    child: Child,
    port: u16,
    dir: TempDir,
}

impl Node {
    fn start(setup: Setup, prepare: impl FnOnce(&mut Command)) -> Node {
        let (port, dir) = (free_port(), TempDir::new("supervised"));
        let log = std::fs::File::create(dir.path().join("log")).expect("a file in our own directory");
        let mut command = setup.command(port, dir.path());
        command.env_remove("NOTIFY_SOCKET").env_remove("UPSTART_JOB").stdin(Stdio::null()).stdout(log);
        prepare(&mut command);
        Node { child: command.spawn().expect("the program is there"), port, dir }
    }

    fn client(&self) -> Client {
        let connect = || Client::connect(&Address::Port(self.port)).ok();
        wait::until(DEADLINE, connect).unwrap_or_else(|| panic!("no connection\n{}", self.log()))
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }

    fn wait_end(&mut self) {
        let status = process::wait_end(&mut self.child, DEADLINE).unwrap_or_else(|| panic!("{}", self.log()));
        assert!(status.success(), "{status}\n{}", self.log());
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn hear(socket: &UnixDatagram) -> String {
    socket.set_read_timeout(Some(DEADLINE)).expect("a good time");
    let mut bytes = [0; 500];
    match socket.recv(&mut bytes) {
        // The end of another test's server can interrupt a call with a timeout.
        Err(error) if error.kind() == std::io::ErrorKind::Interrupted => hear(socket),
        result => String::from_utf8_lossy(&bytes[..result.expect("a message in time")]).into_owned(),
    }
}

/// Checks that a node sends messages to the service manager's socket when it starts and when it ends.
fn check_systemd(socket: &UnixDatagram, name: &str, setup: Setup, replica: bool) {
    // A supervised node stays in the foreground, even with this directive.
    let setup = setup.with("daemonize", "yes");
    let mut node = Node::start(setup, |command| {
        command.env("NOTIFY_SOCKET", name);
    });
    assert_eq!(hear(socket), "STATUS=Ringslot is loading...\n");
    let state = if replica { " in read-only mode. Waiting for MASTER <-> REPLICA sync" } else { "" };
    assert_eq!(hear(socket), format!("STATUS=Ready to accept connections{state}\n"));
    assert_eq!(hear(socket), "READY=1\n");
    // After READY=1, the node has to accept clients.
    let mut client = Client::connect(&Address::Port(node.port)).expect("it listens");
    assert_eq!(client.call(&["PING"]), Value::Simple("PONG".into()));
    assert!(client.call(&["INFO", "server"]).text().contains("process_supervised:systemd\r\n"));
    process::terminate(node.child.id());
    assert_eq!(hear(socket), "STOPPING=1\n");
    node.wait_end();
    socket.set_nonblocking(true).expect("a socket can");
    assert_eq!(socket.recv(&mut [0; 10]).expect_err("no more messages").kind(), ErrorKind::WouldBlock);
    socket.set_nonblocking(false).expect("a socket can");
}

#[test]
fn systemd_hears_of_start_and_end() {
    let dir = TempDir::new("notify");
    let path = dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a free path");
    let path = path.to_str().expect("plain letters");
    check_systemd(&socket, path, Setup::subject(1).with("supervised", "systemd"), false);
    check_systemd(&socket, path, Setup::subject(2).with("supervised", "auto"), false);
    let replica = Setup::subject(1).with("supervised", "auto").with("replicaof", "127.0.0.1 1");
    check_systemd(&socket, path, replica, true);
}

#[test]
fn a_node_is_ready_when_its_data_is_loaded() {
    const KEYS: i64 = 300_000;
    let server = Setup::subject(1).start();
    let sets: Vec<_> =
        (0..KEYS).map(|number| ["SET".to_owned(), format!("key:{number}"), "v".to_owned()]).collect();
    sets.chunks(1000).for_each(|sets| {
        server.client().pipeline(&sets.iter().map(|set| set.to_vec()).collect::<Vec<_>>());
    });
    server.client().call(&["SAVE"]).ok();
    let stopped = server.stop();

    let socket_dir = TempDir::new("notify");
    let path = socket_dir.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a free path");
    let dir = stopped.dir().to_str().expect("plain letters");
    let node = Node::start(Setup::subject(1).with("supervised", "systemd").with("dir", dir), |command| {
        command.env("NOTIFY_SOCKET", &path);
    });
    while hear(&socket) != "READY=1\n" {}
    assert_eq!(node.client().call(&["DBSIZE"]), Value::Integer(KEYS));
}

#[test]
fn the_socket_may_have_an_abstract_name() {
    let name = format!("ringslot-notify-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).expect("a short name");
    let socket = UnixDatagram::bind_addr(&address).expect("a free name");
    check_systemd(&socket, &format!("@{name}"), Setup::subject(1).with("supervised", "systemd"), false);
}

#[test]
fn without_a_manager_the_node_runs_and_says_so() {
    for (mode, said) in [
        ("systemd", "systemd supervision error: NOTIFY_SOCKET not found!"),
        ("upstart", "upstart supervision requested, but UPSTART_JOB not found!"),
    ] {
        let node = Node::start(Setup::subject(1).with("supervised", mode), |_| {});
        assert_eq!(node.client().call(&["PING"]), Value::Simple("PONG".into()));
        assert!(node.log().contains(said), "{}", node.log());
    }
}

#[test]
fn upstart_finds_the_process_stopped_and_continues_it() {
    let setup = Setup::subject(1).with("supervised", "upstart");
    let node = Node::start(setup, |command| {
        command.env("UPSTART_JOB", "ringslot");
    });
    let stat = format!("/proc/{}/stat", node.child.id());
    wait::until_ok("the process stops itself", DEADLINE, || {
        let text = std::fs::read_to_string(Path::new(&stat)).map_err(|error| error.to_string())?;
        match text.rsplit_once(") ") {
            Some((_, rest)) if rest.starts_with('T') => Ok(()),
            _ => Err(text),
        }
    });
    kill_process(Pid::from_child(&node.child), Signal::CONT).expect("our own child");
    assert_eq!(node.client().call(&["PING"]), Value::Simple("PONG".into()));
}

#[test]
fn an_idle_node_ends_without_waiting_for_anybody() {
    for (cores, command) in [(1, true), (2, true), (1, false), (2, false)] {
        let mut node = Node::start(Setup::subject(cores), |_| {});
        // The first client waits for a key, the second has sent a part of a command, and the third does nothing.
        let mut clients = [node.client(), node.client(), node.client()];
        clients.iter_mut().for_each(|client| drop(client.call(&["PING"])));
        clients[0].send(&["BLPOP", "k", "0"]).expect("the server reads");
        clients[1].send_raw(b"*2\r\n$3\r\nGET\r\n$1").expect("the server reads");
        match command {
            true => node.client().send(&["SHUTDOWN", "NOSAVE"]).expect("the server reads"),
            false => process::terminate(node.child.id()),
        }
        node.wait_end();
        assert!(!node.log().contains("still under way"), "{}", node.log());
    }
}
