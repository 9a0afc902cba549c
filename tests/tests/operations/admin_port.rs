//! Tests the admin port: who may read it, its limits, and metrics with hostile names. `health.rs` tests its probes, and
//! tests/deploy/monitoring.py has Prometheus scrape it.

use std::io::Write;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::Duration;

use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::http::{Connection, get, login, start};
use ringslot_tests::namespaces::in_own_network;
use ringslot_tests::needs::installed;
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Setup, TempDir, free_port, refusal};
use ringslot_tests::{nodes, process, replicas, wait};

const DEADLINE: Duration = Duration::from_secs(60);
const MOST_CONNECTIONS: usize = 64;

/// Returns the value of a series, which is given as it is written.
fn value(metrics: &str, series: &str) -> Option<f64> {
    metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok())
}

/// Runs a command whose arguments have no spaces.
#[track_caller]
fn run(client: &mut Client, line: &str) -> Value {
    let reply = client.call(&line.split(' ').collect::<Vec<_>>());
    assert!(!reply.is_error(), "{line}: {reply:?}");
    reply
}

#[test]
fn the_port_has_a_thread_only_if_it_is_set_and_must_be_free() {
    let has_thread = |pid| process::threads(pid).iter().any(|thread| thread.contains("http"));
    assert!(!has_thread(Setup::subject(1).start().pid()));
    assert!(has_thread(start(Setup::subject(1)).0.pid()));
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("it is bound").port();
    let setup = Setup::subject(1).with("admin-port", &port.to_string());
    let log = refusal("a port that is taken", &setup, free_port(), TempDir::new("admin").path());
    assert!(log.contains(&format!("Failed listening on port {port} (admin-port)")), "{log}");
}

#[test]
#[ignore = "needs namespaces: make test-all"]
fn other_machines_need_admin_bind_and_a_password() {
    in_own_network(|| {
        let added = Command::new(installed("ip")).args("address add 192.0.2.1/32 dev lo".split(' ')).status();
        assert!(added.expect("it runs").success());
        let (_local, port) = start(Setup::subject(1));
        assert!(Connection::to("192.0.2.1", port).is_err());
        let (server, port) = start(Setup::subject(1).with("admin-bind", "*"));
        let mut other = Connection::to("192.0.2.1", port).expect("it listens there");
        let host = format!("Host: 192.0.2.1:{port}");
        assert_eq!(other.get("/health/ready", &[&host]).status, 200);
        assert!(other.get("/metrics", &[&host]).body.contains("protected mode"));
        run(&mut server.client(), "CONFIG SET requirepass secret");
        assert_eq!(other.get("/metrics", &[&host, &login("", "secret")]).status, 200);
    });
}

#[test]
fn each_request_logs_in_against_the_users_in_force() {
    let (server, port) = start(Setup::subject(2).with("requirepass", "secret"));
    let (mut client, mut connection) = (server.client(), Connection::to_port(port));
    run(&mut client, "AUTH secret");
    for path in ["/metrics", "/", "/missing"] {
        let response = connection.get(path, &[]);
        assert_eq!(response.status, 401, "{path}");
        assert!(response.header("WWW-Authenticate").is_some_and(|way| way.starts_with("Basic ")));
    }
    assert_eq!(connection.get("/missing", &[&login("default", "secret")]).status, 404);
    assert!(run(&mut client, "ACL LOG").items().is_empty(), "a browser asks without a login first");
    for (change, status) in [
        ("SETUSER watcher on >a:b +info", 200),
        ("SETUSER watcher -info", 403),
        ("SETUSER watcher +info off", 401),
        ("SETUSER watcher on resetpass >other", 401),
        ("SETUSER watcher >a:b", 200),
        ("DELUSER watcher", 401),
    ] {
        run(&mut client, &format!("ACL {change}"));
        assert_eq!(connection.get("/metrics", &[&login("watcher", "a:b")]).status, status, "{change}");
    }
    let log = run(&mut client, "ACL LOG");
    let entries: Vec<&[Value]> = log.items().iter().map(Value::items).collect();
    assert_eq!(entries.iter().map(|entry| entry[1].integer()).sum::<i64>(), 3);
    assert_eq!([3, 9].map(|at| entries[0][at].text()), ["auth", "watcher"]);
    assert!(entries[0][13].text().contains(" name=admin-port "), "{log:?}");
}

#[test]
fn metrics_show_a_user_what_its_commands_would() {
    let (server, port) = start(Setup::subject(2).cluster());
    let mut client = server.client();
    run(&mut client, "ACL SETUSER watcher on >secret +info");
    let has = |name: &str| get(port, "/metrics", &[&login("watcher", "secret")]).body.contains(name);
    for (command, name) in [
        ("cluster|info", "redis_cluster_state"),
        ("slowlog|len", "redis_slowlog_length"),
        ("latency|histogram", "ringslot_command_duration_seconds"),
    ] {
        assert!(has("redis_up 1") && !has(name), "{name}");
        run(&mut client, &format!("ACL SETUSER watcher +{command}"));
        assert!(has(name), "{name}");
    }
    assert!(run(&mut client, "ACL LOG").items().is_empty());
}

#[test]
fn https_has_the_certificates_of_the_node_and_probes_need_none() {
    let (ca, other) = (Authority::new("ca"), Authority::new("other"));
    let (server, port) = start(Setup::subject(1).tls(&ca));
    let mut client = server.client();
    let mut anonymous = Connection::with_tls(port, &ca.trusted_by(None));
    assert_eq!(anonymous.get("/health/live", &[]).status, 200);
    assert_eq!(anonymous.get("/metrics", &[]).status, 403);
    let watcher = ca.trusted_by(Some(&ca.issue("watcher")));
    let metrics = Connection::with_tls(port, &watcher).get("/metrics", &[]).body;
    assert!(
        value(&metrics, "ringslot_tls_certificate_remaining_seconds{certificate=\"server\"}") > Some(0.0)
    );
    let untrusted = ca.trusted_by(Some(&other.issue("watcher")));
    for mut refused in [Connection::with_tls(port, &untrusted), Connection::to_port(port)] {
        let _ = refused.send(b"GET /health/live HTTP/1.0\r\n\r\n");
        assert!(refused.read().is_none());
    }

    run(&mut client, "CONFIG SET tls-auth-clients optional tls-auth-clients-user CN requirepass secret");
    assert_eq!(anonymous.get("/metrics", &[&login("default", "secret")]).status, 200);
    let mut certified = Connection::with_tls(port, &watcher);
    assert_eq!(certified.get("/metrics", &[]).status, 401);
    run(&mut client, "ACL SETUSER watcher on +info");
    assert_eq!(certified.get("/metrics", &[]).status, 200);
    for (change, status) in [
        ("ACL SETUSER watcher off", 401),
        ("ACL SETUSER watcher on", 200),
        ("CONFIG SET tls-auth-clients-user off", 401),
    ] {
        run(&mut client, change);
        assert_eq!(certified.get("/metrics", &[]).status, status, "{change}");
    }
}

#[test]
fn admin_tls_decides_against_the_port_of_clients() {
    let ca = Authority::new("ca");
    let (_server, port) = start(Setup::subject(1).tls(&ca).with("admin-tls", "no"));
    assert_eq!(get(port, "/metrics", &[]).status, 200);
    let (_server, port) =
        start(Setup::subject(1).certified(&ca, &ca.issue("server")).with("admin-tls", "yes"));
    assert_eq!(Connection::with_tls(port, &ca.trusted_by(None)).get("/health/live", &[]).status, 200);
}

#[test]
fn a_web_page_from_elsewhere_reads_nothing() {
    let (server, port) = start(Setup::subject(1));
    let from_elsewhere =
        ["Host: rebound.example", "Origin: http://other.example", "Sec-Fetch-Site: cross-site"];
    for path in ["/", "/metrics", "/health/live"] {
        assert_eq!(from_elsewhere.map(|header| get(port, path, &[header]).status), [403; 3], "{path}");
    }
    run(&mut server.client(), "CONFIG SET admin-hosts *.example");
    let response = get(port, "/metrics", &from_elsewhere[..1]);
    assert_eq!((response.status, response.header("X-Content-Type-Options")), (200, Some("nosniff")));
    assert!(response.head.contains("frame-ancestors 'none'") && !response.head.contains("Access-Control"));
}

#[test]
fn huge_and_malformed_requests_get_a_refusal() {
    let (_server, port) = start(Setup::subject(1));
    let long = "a".repeat(500_000);
    for (request, status) in [
        (format!("GET /{long}"), 431),
        (format!("GET / HTTP/1.1\r\nCookie: {long}\r\n\r\n"), 431),
        (format!("GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 500000\r\n\r\n{long}"), 413),
        ("DELETE /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n".into(), 405),
        ("*1\r\n$8\r\nFLUSHALL\r\n".into(), 400),
        ("\0".repeat(10), 400),
    ] {
        let mut connection = Connection::to_port(port);
        // The node may have closed the connection before it has all bytes.
        let _ = connection.send(request.as_bytes());
        assert_eq!(connection.read().map(|response| response.status), Some(status), "{request:.40}");
        assert!(connection.read().is_none());
    }
    let mut connection = Connection::to_port(port);
    connection
        .send(b"HEAD /metrics HTTP/1.1\r\nHost: localhost\r\n\r\nGET /health/live HTTP/1.0\r\n\r\n")
        .expect("open");
    assert_eq!(connection.read_head().map(|response| response.status), Some(200));
    assert_eq!(connection.read().expect("a second response").body, "ready: the node is a primary\n");
    assert!(connection.read().is_none());
}

#[test]
fn slow_strangers_lock_nobody_out_and_are_closed() {
    let (server, port) = start(Setup::subject(2).with("requirepass", "secret"));
    let (mut client, mut scraper, login) = (server.client(), Connection::to_port(port), login("", "secret"));
    run(&mut client, "AUTH secret");
    assert_eq!(scraper.get("/metrics", &[&login]).status, 200);
    let files = process::open_files(server.pid());
    let slow = |_| {
        let mut connection = Connection::to_port(port);
        connection.send(b"GET /metrics HTTP/1.1\r\nHost: local").expect("it is open");
        connection
    };
    let mut strangers: Vec<Connection> = (0..3 * MOST_CONNECTIONS).map(slow).collect();
    let mut silent = Connection::to_port(port);
    assert_eq!(get(port, "/metrics", &[&login]).status, 200);
    // The node opens a few files of /proc from time to time.
    assert!(process::open_files(server.pid()) <= files + MOST_CONNECTIONS + 8);
    let metrics = scraper.get("/metrics", &[&login]).body;
    assert_eq!(value(&metrics, "redis_connected_clients"), Some(1.0));
    run(&mut client, "SET key value");
    let last = strangers.last_mut().expect("there are many");
    assert_eq!(last.read().map(|response| response.status), Some(408));
    assert!(silent.read().is_none());
}

#[test]
fn a_client_that_takes_no_responses_is_closed() {
    let (_server, port) = start(Setup::subject(1));
    let mut connection = Connection::to_port(port);
    let requests = "GET /missing HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(1000);
    wait::until_ok("the node closes the connection", 3 * DEADLINE, || {
        match connection.send(requests.as_bytes()) {
            Err(error) if error.kind() != std::io::ErrorKind::WouldBlock => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

#[test]
fn a_scrape_is_no_client_and_passes_a_pause() {
    let (server, port) = start(Setup::subject(2).cluster().with("slowlog-log-slower-than", "-1"));
    nodes::own_all_slots(&server);
    let mut client = server.client();
    run(&mut client, "CONFIG SET maxclients 1");
    run(&mut client, "CONFIG RESETSTAT");
    run(&mut client, "CLIENT PAUSE 600000 ALL");
    (0..2).for_each(|_| drop(get(port, "/metrics", &[])));
    let metrics = get(port, "/metrics", &[]).body;
    for (series, wanted) in [
        ("redis_cluster_state", Some(1.0)),
        ("redis_connections_received_total", Some(0.0)),
        ("redis_blocked_clients", Some(0.0)),
        ("redis_commands_total{cmd=\"client|pause\"}", Some(1.0)),
        ("ringslot_command_duration_seconds_bucket{cmd=\"client|pause\",le=\"+Inf\"}", Some(1.0)),
    ] {
        assert_eq!(value(&metrics, series), wanted, "{series}");
    }
    // Each sample of the node's history is an INFO and a LATENCY HISTOGRAM, and one may be under way.
    let calls = |name| value(&metrics, &format!("redis_commands_total{{cmd=\"{name}\"}}")).unwrap_or(0.0);
    assert!(calls("info") <= calls("latency|histogram") + 1.0, "{metrics}");
}

#[test]
fn a_node_whose_cores_hang_says_so_to_all_who_ask() {
    let (server, port) = start(Setup::subject(2));
    let mut client = server.client();
    client.send(&["DEBUG", "SLEEP", "600"]).expect("the node runs");
    wait::until_ok("the cores hang", DEADLINE, || match get(port, "/health/live", &[]) {
        response if response.status == 503 && response.body.starts_with("not alive: ") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    let mut connections: Vec<Connection> = (0..40).map(|_| Connection::to_port(port)).collect();
    connections.iter_mut().for_each(|one| one.send(b"GET /metrics HTTP/1.0\r\n\r\n").expect("it is open"));
    for response in connections.iter_mut().map(|one| one.read().expect("a response")) {
        assert!(response.status == 503 || value(&response.body, "redis_up") == Some(0.0), "{response:?}");
    }
}

#[test]
#[ignore = "needs Prometheus: make test-all"]
fn names_that_clients_choose_stay_inside_their_labels() {
    let (server, port) = start(Setup::subject(2).with("repl-diskless-sync-delay", "0"));
    let mut client = server.client();
    let long = "é".repeat(1000);
    let names: [&[u8]; 6] =
        [b"<script>", b"\"}1\\", b"a\xff", b"a\xfe", b"\"}\nredis_up{a=\"\0", long.as_bytes()];
    let mut links = Vec::new();
    for name in names {
        client.call(&[b"SET", name, name]).ok();
        client.call(&[b"CLIENT", &b"SETNAME"[..], name]);
        assert!(client.call(&[&b"EVAL"[..], b"return {err = ARGV[1] .. ' text'}", b"0", name]).is_error());
        // Two replicas announce each address.
        for mut link in [server.client(), server.client()] {
            link.call(&[&b"REPLCONF"[..], b"ip-address", name]);
            link.send(&["PSYNC", "?", "-1"]).expect("the node runs");
            links.push(link);
        }
    }
    wait::until_ok("all replicas are there", DEADLINE, || {
        (replicas::count(&mut client, "replication", "connected_slaves") == 12)
            .then_some(())
            .ok_or_else(String::new)
    });
    let metrics = get(port, "/metrics", &[]).body;
    assert_eq!(value(&metrics, "redis_errors_total{err=\"\\\"}1\\\\\"}"), Some(1.0), "{metrics}");
    assert_eq!(value(&metrics, "redis_errors_total{err=\"a\u{fffd}\"}"), Some(2.0), "{metrics}");
    assert!(metrics.contains("redis_connected_slave_offset_bytes{slave_ip=\"<script>\""), "{metrics}");
    let mut series: Vec<&str> = metrics.lines().filter_map(|line| Some(line.rsplit_once(' ')?.0)).collect();
    assert_eq!(series.iter().filter(|line| line.split('{').next() == Some("redis_up")).count(), 1);
    series.sort_unstable();
    assert_eq!(series.windows(2).find(|pair| pair[0] == pair[1]), None);

    let mut promtool = Command::new(installed("promtool"));
    let mut promtool = promtool.args(["check", "metrics"]).stdin(Stdio::piped()).spawn().expect("it runs");
    promtool.stdin.take().expect("a pipe").write_all(metrics.as_bytes()).expect("it reads");
    assert!(promtool.wait().expect("it ends").success(), "{metrics}");
}
