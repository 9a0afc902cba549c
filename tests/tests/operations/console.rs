//! Tests the console: its page in a browser, what it shows to which user, and what it knows of other kinds of nodes.

use std::net::TcpListener;
use std::time::Duration;

use ringslot_tests::certificates::Authority;
use ringslot_tests::client::Client;
use ringslot_tests::http::{get, login, start};
use ringslot_tests::launcher::{Launcher, free_row};
use ringslot_tests::needs::installed;
use ringslot_tests::nodes::{self, AGREE, agree};
use ringslot_tests::program::Program;
use ringslot_tests::scripts::{ioredis, run_checks};
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{replicas, wait, with_reference_and_peers};
use serde_json::Value;

use crate::access::acl::say;

const DEADLINE: Duration = Duration::from_secs(60);

/// Asks for a subject until its JSON is as wanted, and returns that.
#[track_caller]
fn await_json(port: u16, subject: &str, headers: &[&str], is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait::until_ok(subject, DEADLINE, || {
        let response = get(port, &format!("/api/{subject}"), headers);
        serde_json::from_str(&response.body).ok().filter(&is_wanted).ok_or(response.body)
    })
}

/// Returns a field of each row, as sorted texts.
fn column(rows: &Value, field: &str) -> Vec<String> {
    let rows = rows.as_array().into_iter().flatten();
    let mut texts: Vec<String> = rows.filter_map(|row| Some(row.pointer(field)?.as_str()?.into())).collect();
    texts.sort();
    texts
}

/// Makes a cluster of two nodes. The first has the key `b`, and the second has `a`.
#[track_caller]
fn join(first: &Server, second: &Server) {
    first.client().call(&["CLUSTER", "ADDSLOTSRANGE", "0", "8191"]).ok();
    second.client().call(&["CLUSTER", "ADDSLOTSRANGE", "8192", "16383"]).ok();
    first.client().call(&["CLUSTER", "MEET", "127.0.0.1", &second.port().to_string()]).ok();
    wait::until_ok("both agree", AGREE, || agree(&[first, second]));
}

#[test]
#[ignore = "needs Chromium: make test-all"]
fn a_browser_shows_a_resharding_a_failover_and_an_outage_and_data_stays_text() {
    let (dir, console) = (TempDir::new("console"), free_row(6).to_string());
    let cluster = Launcher::with_options(dir.path(), 6, &["--replicas", "1", "--admin-port", &console]);
    let address = format!("http://127.0.0.1:{console}/");
    cluster.wait_for(&format!("The console is at {address}"), 1);
    let mut script = ioredis("console.mjs");
    script.env("CONSOLE", address).env("CHROMIUM", installed("chromium"));
    run_checks(70, script.arg("node").args(cluster.ports().iter().map(u16::to_string)));
}

#[test]
fn the_local_cluster_passes_over_a_taken_admin_port_and_has_load_in_its_history() {
    let (dir, first) = (TempDir::new("console"), free_row(3));
    let _taken = TcpListener::bind(("127.0.0.1", first)).expect("the port is ours");
    let options = ["--nodes", "2", "--load", "--admin-port", &first.to_string()];
    let cluster = Launcher::with_options(dir.path(), 2, &options);
    cluster.wait_for(&format!("The console is at http://127.0.0.1:{}/", first + 1), 1);
    // The second node has taken these samples before anybody has looked.
    let mut other = Client::to_port(cluster.ports()[1]);
    wait::until(DEADLINE, || (other.call(&["STATSHISTORY"]).items().len() >= 2).then_some(()))
        .expect("samples");
    let known =
        |values: &Value| values.as_array().into_iter().flatten().filter(|value| !value.is_null()).count();
    let subject = format!("history?node={}", nodes::my_id(&mut other));
    let history = await_json(first + 1, &subject, &[], |history| known(&history["p99_us"]) > 0);
    assert!(known(&history["ops_of_primaries"]) >= 2 && history["without_history"][0].is_null(), "{history}");
    let is_used = |slots: &Value| slots["load"].as_array().is_some_and(|load| load.iter().any(|us| us != 0));
    await_json(first + 1, "slots", &[], is_used);
}

#[test]
fn the_arguments_of_slow_commands_need_the_login_that_values_need() {
    let (server, port) = start(Setup::subject(1).with("slowlog-log-slower-than", "0"));
    let mut client = server.client();
    client.call(&["SET", "k", "private"]).ok();
    client.call(&["CONFIG", "SET", "slowlog-log-slower-than", "-1"]).ok();
    client.call(&["ACL", "SETUSER", "all", "on", ">secret", "+@all", "~*", "&*"]).ok();
    let shows_arguments = |headers: &[&str]| {
        await_json(port, "keys", headers, |keys| !keys["slow"]["rows"][0].is_null())
            .to_string()
            .contains("private")
    };
    assert!(shows_arguments(&[&login("all", "secret")]));
    assert!(!shows_arguments(&[]) && !shows_arguments(&[&login("default", "any")]));
    for (value, is_shown) in [("yes", true), ("no", false)] {
        client.call(&["CONFIG", "SET", "admin-show-values", value]).ok();
        assert_eq!(shows_arguments(&[]), is_shown);
    }
}

#[test]
fn each_user_sees_what_acl_allows_on_all_nodes_of_a_cluster_with_tls() {
    let ca = Authority::new("console");
    let setup = || Setup::subject(1).cluster().tls(&ca).with("tls-cluster", "yes");
    let ((first, port), second) = (start(setup().with("admin-tls", "no")), setup().start());
    join(&first, &second);
    let manual = include_str!("../../../docs/manual/monitoring.md");
    let rules =
        manual.lines().find_map(|line| line.trim().strip_prefix("ACL SETUSER console ")).expect("a user");
    let [mut here, mut there] = [first.client(), second.client()];
    for (client, key) in [(&mut here, "b"), (&mut there, "a")] {
        client.call(&["CONFIG", "SET", "slowlog-log-slower-than", "0"]).ok();
        client.call(&["SET", key, &"private ".repeat(1000)]).ok();
        client.call(&["CONFIG", "SET", "slowlog-log-slower-than", "-1"]).ok();
        for (user, more) in [("all", "on"), ("some", "resetkeys ~a -client|list"), ("none", "-@all")] {
            client.call(&format!("ACL SETUSER {user} {rules} {more}").split(' ').collect::<Vec<_>>()).ok();
        }
    }
    here.call(&["ACL", "SETUSER", "local", "on", ">secret", "+@all", "~*"]).ok();
    let [all, some, none, local] = ["all", "some", "none", "local"].map(|user| login(user, "secret"));

    let is_whole = |keys: &Value| ["hot", "big", "slow"].iter().all(|list| keys[list]["gaps"][0].is_null());
    let keys = await_json(port, "keys", &[&all], |keys| {
        is_whole(keys) && column(&keys["big"]["rows"], "/name") == ["a", "b"]
    });
    assert!(keys.to_string().contains("private"), "{keys}");
    await_json(port, "browse", &[&all], |page| column(&page["rows"], "/name") == ["a", "b"]);
    await_json(port, "value?key=61", &[&all], |value| value["rows"].to_string().contains("private"));
    await_json(port, "slots", &[&all], |slots| slots["keys"][15_495] == 1);
    await_json(port, "history", &[&all], |history| {
        history["without_history"].as_array().map(Vec::len) == Some(1)
    });
    let of_second = format!("clients?node={}", nodes::my_id(&mut there));
    await_json(port, &of_second, &[&all], |clients| {
        column(&clients["largest"], "/user").contains(&"all".into())
    });

    let keys = await_json(port, "keys", &[&some], |keys| {
        is_whole(keys) && column(&keys["big"]["rows"], "/name") == ["a"]
    });
    assert!(!keys.to_string().contains("private") && !keys["slow"]["rows"][0].is_null(), "{keys}");
    for (user, subject) in
        [(&some, of_second.as_str()), (&none, "nodes"), (&none, "timeline"), (&none, "keys")]
    {
        let ask =
            || Some(get(port, &format!("/api/{subject}"), &[user])).filter(|response| response.status != 503);
        assert_eq!(wait::until(DEADLINE, ask).map(|response| response.status), Some(403), "{subject}");
    }
    assert!(there.call(&["ACL", "LOG"]).items().is_empty(), "nothing that is forbidden was tried");

    await_json(port, "nodes", &[&local], |json| {
        column(&json["nodes"], "/silence") == ["it refuses the login with WRONGPASS"]
    });
    await_json(port, "keys", &[&all], is_whole);
    here.call(&["ACL", "SETUSER", "all", "resetkeys", "~other"]).ok();
    let keys = await_json(port, "keys", &[&all], |_| true);
    assert!(keys["big"]["rows"][0].is_null(), "a change of a user holds at once: {keys}");
}

/// Gives a node the users `monitor` and `node` of `ringslot init`, with the password `pw`.
fn add_users_of_init(server: &Server) {
    let page = include_str!("../../../docs/manual/production.md");
    let mut client = server.client();
    for user in ["monitor", "node"] {
        let rules = page.lines().find_map(|line| line.strip_prefix(&format!("user {user} on #SECRET ")));
        say(&mut client, &format!("ACL SETUSER {user} on >pw {}", rules.expect("the user"))).ok();
    }
    say(&mut client, "CONFIG SET masteruser node masterauth pw").ok();
}

#[test]
fn the_user_monitor_sees_keys_and_slow_commands_but_no_value_and_none_of_its_own() {
    let setup = || Setup::subject(1).cluster();
    let ((first, port), second) = (start(setup()), setup().start());
    join(&first, &second);
    let monitor = login("monitor", "pw");
    [&first, &second].into_iter().for_each(add_users_of_init);
    // The first login of a connection comes before its greeting.
    await_json(port, "nodes", &[&monitor], |json| column(&json["nodes"], "/figures/product").len() == 2);
    let mut clients = [first.client(), second.client()];
    for (client, key) in clients.iter_mut().zip(["b", "a"]) {
        say(client, "SLOWLOG RESET").ok();
        say(client, "CONFIG SET slowlog-log-slower-than 0").ok();
        client.call(&["SET", key, &"private ".repeat(1000)]).ok();
    }
    let keys = await_json(port, "keys", &[&monitor], |keys| {
        ["hot", "big", "slow"].iter().all(|list| keys[list]["gaps"][0].is_null())
            && column(&keys["big"]["rows"], "/name") == ["a", "b"]
    });
    assert!(!keys.to_string().contains("private") && keys["big"]["rows"][0]["link"].is_null(), "{keys}");
    assert!(column(&keys["slow"]["rows"], "/user").contains(&"default".into()), "{keys}");
    assert_eq!(get(port, "/api/value?key=62", &[&monitor]).status, 403);
    for subject in ["history", "slots", "clients"] {
        await_json(port, subject, &[&monitor], |_| true);
    }
    for client in &mut clients {
        let log = say(client, "SLOWLOG GET -1 WITHUSER");
        // A connection that has timed out on a busy machine logs in anew.
        let mut asked = log.items().iter().filter(|entry| entry.items()[3].items()[0].text() != "AUTH");
        assert!(asked.all(|entry| entry.items()[6].text() == "default"), "{log:?}");
    }
}

#[test]
fn a_console_that_opens_after_a_crash_has_the_past_of_the_dead_node() {
    let setup = || Setup::subject(1).cluster().with("cluster-node-timeout", "1000");
    let ((first, port), (second, _)) = (start(setup()), start(setup()));
    [&first, &second].into_iter().for_each(add_users_of_init);
    let mut other = second.client();
    let (id, address) = (nodes::my_id(&mut other), format!("127.0.0.1:{}", second.port()));
    join(&first, &second);
    // The second question comes after the node's first sample, and the third after that answer has been kept.
    let mut calls = || {
        let info = say(&mut other, "INFO commandstats").text();
        info.split_once("cmdstat_statshistory:calls=")?.1.split(',').next()?.parse::<u32>().ok()
    };
    wait::until(DEADLINE, || calls().filter(|&calls| calls >= 3)).expect("the first node copies the history");
    second.crash();
    let monitor = login("monitor", "pw");
    let past = await_json(port, &format!("history?node={id}"), &[&monitor], |_| true);
    assert!(past["memory_of_primaries"].as_array().expect("steps").iter().any(Value::is_u64), "{past}");
    let sums = await_json(port, "history", &[&monitor], |sums| sums["lacking"][179] == 1);
    assert!(column(&sums["lacking_nodes"], "").contains(&address), "{sums}");
}

#[test]
fn the_local_cluster_suggests_to_kill_a_primary_whose_console_it_has_not_named() {
    for (options, victim, survivor) in [("--nodes 2", 1, 0), ("--nodes 1 --replicas 1", 0, 1)] {
        let (dir, first) = (TempDir::new("console"), free_row(2));
        let options = format!("{options} --admin-port {first}");
        let cluster = Launcher::with_options(dir.path(), 2, &options.split(' ').collect::<Vec<_>>());
        let log = cluster.wait_for(&format!("The console is at http://127.0.0.1:{}/", first + survivor), 1);
        let pid = replicas::info(&mut Client::to_port(cluster.ports()[victim]), "server", "process_id");
        let cli = format!("redis-cli -c -p {} ", cluster.ports()[usize::from(survivor)]);
        assert!(log.contains(&format!("kill -9 {pid} ")) && log.contains(&cli), "{log}");
    }
}

#[test]
fn a_cluster_without_a_majority_is_down() {
    let setup = || Setup::subject(1).cluster().with("cluster-node-timeout", "1000");
    let ((first, port), second) = (start(setup()), setup().start());
    await_json(port, "nodes", &[], |json| json["findings"][0]["title"] == "The cluster has no slots yet");
    join(&first, &second);
    await_json(port, "nodes", &[], |json| {
        json["service"]["state"] == "up" && json["service"]["slots_served"] == 16384
    });
    let lost = format!("127.0.0.1:{}", second.port());
    second.crash();
    let title = "The cluster is down: no majority of its voters answers";
    let json = await_json(port, "nodes", &[], |json| json["findings"][0]["title"] == title);
    assert!(first.client().call(&["GET", "b"]).text().starts_with("CLUSTERDOWN"));
    assert!(
        json["findings"][0]["severity"] == "critical" && json["findings"][0]["places"][0] == lost,
        "{json}"
    );
    assert!(json["service"]["state"] == "down" && json["service"]["slots_served"] == 0, "{json}");
}

#[test]
fn host_names_zones_hits_and_directives_that_differ_are_shown() {
    let setup = |name: &str, hz| {
        let named = Setup::subject(1).cluster().with("cluster-announce-hostname", &format!("{name}.example"));
        named.with("availability-zone", name).with("masterauth", &format!("secret-{name}")).with("hz", hz)
    };
    let ((first, port), second) = (start(setup("a", "10")), setup("b", "20").start());
    join(&first, &second);
    let json = await_json(port, "nodes", &[], |json| {
        second.client().call(&["GET", "a"]);
        let has_misses = |node: &Value| node["figures"]["rates"]["misses"].as_f64() > Some(0.0);
        column(&json["nodes"], "/zone") == ["a", "b"]
            && json["nodes"].as_array().is_some_and(|nodes| nodes.iter().any(has_misses))
            && !json["directives"]["differences"][0].is_null()
    });
    assert_eq!(column(&json["nodes"], "/hostname"), ["a.example", "b.example"]);
    assert_eq!(column(&json["directives"]["differences"], "/name"), ["hz"]);
    assert_eq!(column(&json["directives"]["differences"][0]["values"], "/value"), ["10", "20"]);
    assert!(
        column(&json["findings"], "/title").contains(&"Directives differ between nodes".into()),
        "{json}"
    );
    assert!(!json.to_string().contains("secret"), "{json}");

    for server in [&first, &second] {
        server.client().call(&["ACL", "SETUSER", "plain", "on", ">pw", "+@all", "-config|get"]).ok();
    }
    let json = await_json(port, "nodes", &[&login("plain", "pw")], |json| {
        column(&json["directives"]["gaps"], "/reason") == ["the user may not run CONFIG GET"; 2]
    });
    assert!(json["directives"]["differences"][0].is_null(), "{json}");
}

with_reference_and_peers!(a_node_of_another_kind_is_shown_with_what_it_tells);
fn a_node_of_another_kind_is_shown_with_what_it_tells(theirs: &Program) {
    let ((ours, port), theirs) = (start(Setup::subject(1).cluster()), Setup::of(theirs).cluster().start());
    join(&ours, &theirs);
    theirs.client().call(&["SET", "a", "1"]).ok();
    let product =
        if theirs.client().call(&["INFO"]).text().contains("valkey_version") { "Valkey" } else { "Redis" };
    let mut products = ["Ringslot", product];
    products.sort();
    let json = await_json(port, "nodes", &[], |json| column(&json["nodes"], "/figures/product") == products);
    assert!(column(&json["findings"], "/title").contains(&"A shard has no working replica".into()), "{json}");
    await_json(port, "browse", &[], |page| {
        column(&page["gaps"], "/reason") == ["only Ringslot nodes show their keys"]
    });
    let subject = format!("history?node={}", nodes::my_id(&mut theirs.client()));
    await_json(port, &subject, &[], |history| history["memory_of_primaries"][179].as_u64() > Some(0));
}

#[test]
fn a_node_that_announces_a_host_name_has_figures() {
    let (first, port) = start(Setup::subject(1).cluster());
    let second = Setup::subject(1).cluster().with("cluster-announce-ip", "localhost").start();
    first.client().call(&["CLUSTER", "MEET", "127.0.0.1", &second.port().to_string()]).ok();
    let named = format!("localhost:{}", second.port());
    await_json(port, "nodes", &[], |json| {
        column(&json["nodes"], "/address").contains(&named)
            && column(&json["nodes"], "/figures/product").len() == 2
    });
}

#[test]
fn a_standalone_node_shows_its_replica_without_a_connection_to_it() {
    let ((primary, port), replica) =
        (start(Setup::subject(1).with("repl-diskless-sync-delay", "0")), Setup::subject(1).start());
    let mut client = replica.client();
    replicas::follow(&mut client, primary.port());
    let mut connections = || replicas::info(&mut client, "stats", "total_connections_received");
    let before = connections();
    let json = await_json(port, "nodes", &[], |json| json["nodes"][1]["link"] == "up");
    assert_eq!(json["nodes"][1]["address"], format!("127.0.0.1:{}", replica.port()));
    await_json(port, "keys", &[], |_| true);
    assert_eq!(connections(), before);
}

#[test]
fn what_a_node_asks_itself_is_neither_monitored_nor_logged() {
    let (server, _) = start(Setup::subject(1).cluster().with("slowlog-log-slower-than", "0"));
    let [mut monitor, mut client] = [server.client(), server.client()];
    monitor.call(&["MONITOR"]).ok();
    client.call(&["CONFIG", "RESETSTAT"]).ok();
    let mut has_asked = || client.call(&["INFO", "commandstats"]).text().contains("cmdstat_cluster|nodes");
    wait::until(DEADLINE, || has_asked().then_some(())).expect("the node asks itself");
    client.call(&["ECHO", "end"]);
    let lines = std::iter::repeat_with(|| monitor.try_read().expect("a line").text());
    assert!(lines.take_while(|line| !line.contains("ECHO")).all(|line| !line.contains("CLUSTER")));
    let log = client.call(&["SLOWLOG", "GET", "-1"]);
    assert!(log.items().iter().all(|entry| entry.items()[3].items()[0].text() != "CLUSTER"), "{log:?}");
}
