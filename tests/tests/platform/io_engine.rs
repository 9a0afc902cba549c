//! Tests which engine a node takes where io_uring cannot be used, and how it says so. What a node does with epoll is tested
//! by all suites, with `make test ENGINE=epoll`.

use ringslot_tests::containers::{Refusal, refusing_io_uring, suites_use_epoll};
use ringslot_tests::launcher::Launcher;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir, free_port, refusal};
use ringslot_tests::{client::Client, nodes, process, tools};

const FALLBACK: &str = "Using epoll, because io_uring cannot be used.";

/// The words by which a node under a filter tells why it has no io_uring.
struct Obstacle {
    reason: &'static str,
    what: &'static str,
    told: &'static str,
    mend: &'static str,
}

/// On an old kernel a node does not try io_uring, and so does not notice the filter.
fn obstacle() -> Obstacle {
    match process::has_linux(6, 1) {
        true => Obstacle {
            reason: "refused",
            what: "io_uring",
            told: "io_uring is refused by this system",
            mend: "seccomp=deploy/seccomp.json",
        },
        false => Obstacle { reason: "too_old", what: "kernel", told: "Linux 6.1", mend: "a newer kernel" },
    }
}

fn with_engine(engine: &str) -> Setup {
    Setup::subject(2).with("io-engine", engine)
}

/// Returns `multiplexing_api` and `io_engine_reason` of INFO.
fn engine_of(client: &mut Client) -> [String; 2] {
    let Value::Bulk(info) = client.call(&["INFO", "server"]) else { panic!("INFO is a text") };
    let info = String::from_utf8_lossy(&info);
    ["multiplexing_api:", "io_engine_reason:"].map(|name| {
        info.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap_or_else(|| panic!("{name} {info}"))
            .to_owned()
    })
}

/// Returns how often the log of a start tells of the fallback.
fn fallback_lines(server: &Server) -> usize {
    server.await_log("Ringslot is starting").matches(FALLBACK).count()
}

#[test]
fn by_default_a_node_takes_io_uring_unless_the_run_refuses_it() {
    let server = with_engine("auto").start();
    let (expected, lines) =
        if suites_use_epoll() { (["epoll", obstacle().reason], 1) } else { (["io_uring", "available"], 0) };
    assert_eq!(engine_of(&mut server.client()), expected);
    assert_eq!(fallback_lines(&server), lines);
    let changed = server.client().call(&["CONFIG", "SET", "io-engine", "epoll"]);
    assert!(matches!(&changed, Value::Error(text) if text.contains("immutable")), "{changed:?}");
}

#[test]
fn where_io_uring_is_refused_auto_takes_epoll_and_says_why() {
    for filter in [Refusal::Forbidden, Refusal::Absent] {
        let server = refusing_io_uring(filter, || with_engine("auto").start());
        assert_eq!(engine_of(&mut server.client()), ["epoll", obstacle().reason]);
        assert_eq!(fallback_lines(&server), 1);
        let log = server.log();
        assert!(log.contains(obstacle().mend) && !log.contains("has no io_uring"), "{log}");
        assert!(server.stop().status.success());
    }
}

#[test]
fn where_io_uring_is_refused_uring_fails_with_the_reason() {
    let dir = TempDir::new("uring");
    let said = refusing_io_uring(Refusal::Forbidden, || {
        refusal("no io_uring", &with_engine("uring"), free_port(), dir.path())
    });
    assert!(said.contains("io-engine is uring, but") && said.contains(obstacle().told), "{said}");
}

#[test]
fn epoll_makes_no_call_of_io_uring() {
    refusing_io_uring(Refusal::Kill, || {
        let start = || with_engine("epoll").cluster().with("appendonly", "yes").start();
        let (primary, replica) = (start(), start());
        nodes::own_all_slots(&primary);
        nodes::add_replica(&replica, &primary);
        nodes::await_synchronization(&replica);
        let mut client = primary.client();
        assert_eq!(engine_of(&mut client), ["epoll", "configured"]);
        assert_eq!(client.call(&["SET", "key", "value"]), Value::Simple("OK".into()));
        assert_eq!(client.call(&["WAIT", "1", "0"]), Value::Integer(1));
        assert_eq!(client.call(&["SAVE"]), Value::Simple("OK".into()));
        assert_eq!(fallback_lines(&primary), 0);
        assert!(replica.stop().status.success() && primary.stop().status.success());
        assert!(tools::run_ok(&["doctor", "--io-engine", "epoll"]).contains(" with epoll\n"));
    });
}

/// In a user namespace even root has no right to lock more than its limit. One limit is too low for any ring, one for an
/// executor, and one for the rings of all cores.
#[test]
#[ignore = "needs namespaces: make test-all"]
fn with_little_locked_memory_auto_takes_epoll() {
    let subject = ringslot_tests::program::Program::subject();
    for limit_kib in ["0", "256", "600"] {
        let output = ringslot_tests::namespaces::unshare_user()
            .args(["sh", "-c", r#"ulimit -l "$1" && exec "$0" doctor --cores 2"#])
            .arg(&subject.path)
            .arg(limit_kib)
            .output()
            .expect("util-linux is installed");
        let text = String::from_utf8_lossy(&output.stdout);
        let finding = if suites_use_epoll() { "] io_uring\n" } else { "] locked memory\n" };
        assert!(
            output.status.success() && text.contains(" with epoll\n") && text.contains(finding),
            "{output:?}"
        );
    }
}

#[test]
fn doctor_tells_of_the_fallback_and_fails_only_for_uring() {
    refusing_io_uring(Refusal::Forbidden, || {
        let (text, what) = (tools::run_ok(&["doctor"]), obstacle().what);
        assert!(
            text.contains(&format!("[could be better] {what}")) && text.contains("It uses epoll"),
            "{text}"
        );
        let answer = tools::run(&["doctor", "--io-engine", "uring"]);
        assert!(answer.code == 1 && answer.text.contains(&format!("[FATAL] {what}")), "{}", answer.text);
    });
}

#[test]
fn a_local_cluster_runs_where_io_uring_is_refused() {
    let dir = TempDir::new("no-uring");
    let mut cluster = refusing_io_uring(Refusal::Forbidden, || Launcher::start(dir.path(), 3, 1));
    for port in cluster.ports() {
        assert_eq!(engine_of(&mut Client::to_port(port)), ["epoll", obstacle().reason]);
    }
    assert!(cluster.interrupt().success());
}
