use super::*;
use crate::scenario::{MiniNode, replica};
use state::replication::ReplicationFacts;
use std::sync::Arc;

fn fields(text: &str) -> Vec<(String, String)> {
    let text = config::arguments::split(text.as_bytes()).expect("one quoted word").remove(0);
    let text = String::from_utf8(text).expect("text");
    text.lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(a, b)| (a.to_string(), b.to_string()))
        .collect()
}

fn titles(text: &str) -> Vec<&str> {
    text.split("# ").skip(1).map(|rest| rest.split("\\r").next().expect("a title")).collect()
}

#[test]
fn sections_are_those_asked_for_in_their_own_order() {
    let mut node = MiniNode::new(&[]);
    let all = [
        "Server",
        "Clients",
        "Memory",
        "Persistence",
        "Stats",
        "Replication",
        "CPU",
        "Modules",
        "Errorstats",
        "Cluster",
        "Keyspace",
    ];
    assert_eq!(titles(&node.run("INFO")), all);
    assert_eq!(titles(&node.run("INFO default")), all);
    assert_eq!(titles(&node.run("INFO DEFAULT nosuch server")), all);
    assert_eq!(titles(&node.run("INFO keyspace CPU Clients clients")), ["Clients", "CPU", "Keyspace"]);
    assert_eq!(titles(&node.run("INFO commandstats")), ["Commandstats"]);
    assert_eq!(titles(&node.run("INFO default commandstats")).len(), all.len() + 1);
    // `all` adds TLS, Throttling, Cores, Waits, Stops, Sharding, Commandstats and Latencystats.
    assert_eq!(titles(&node.run("INFO all")).len(), all.len() + 8);
    assert_eq!(titles(&node.run("INFO everything nosuch")).len(), all.len() + 8);
    assert_eq!(node.run("INFO nosuch"), "\"\"");
    assert_eq!(node.run("INFO cluster"), "\"# Cluster\\r\\ncluster_enabled:0\\r\\n\"");
    assert_eq!(
        node.run("INFO cluster keyspace"),
        "\"# Cluster\\r\\ncluster_enabled:0\\r\\n\\r\\n# Keyspace\\r\\n\""
    );
}

#[test]
fn memory_of_the_program_is_not_counted_as_fragmentation() {
    let mut node = MiniNode::new(&[]);
    node.facts(0).process.rss = 20 << 20;
    let all = fields(&node.run("INFO memory"));
    let (_, ratio) = all.iter().find(|(name, _)| name == "mem_fragmentation_ratio").expect("a field");
    let ratio: f64 = ratio.parse().expect("a number");
    assert!((0.5..10.0).contains(&ratio), "{ratio}");
}

#[test]
fn counters_of_all_cores_are_added() {
    let mut node = MiniNode::new(&[]);
    let get = Table::standard().find_name(b"get").expect("built").0;
    for core in 0..2 {
        let totals = &mut node.facts(core).totals;
        totals.commands = 100;
        totals.clients = 2;
        totals.errors_by_code.insert("ERR".to_string(), 3);
        totals.errors_by_code.insert("A:B#".to_string(), 1);
        let counters = &mut totals.by_command[usize::from(get)];
        (counters.calls, counters.ns, counters.failed) = (4, 6_500, 1);
    }
    for key in ["a", "b", "c", "d", "e", "{x}"] {
        node.run(&format!("SET {key} 1 PX 60000"));
    }
    node.run("SELECT 3");
    node.run("SET k v");
    node.run("GET k");
    node.run("GET nosuch");
    let all = fields(&node.run("INFO everything"));
    let is = |name: &str, value: &str| {
        let found: Vec<_> = all.iter().filter(|(field, _)| field == name).map(|(_, value)| value).collect();
        assert_eq!(found, [value], "{name}");
    };
    is("redis_version", "8.8.0");
    is("redis_mode", "standalone");
    is("uptime_in_seconds", "100000");
    is("uptime_in_days", "1");
    is("cores", "2");
    is("total_commands_processed", "200");
    is("connected_clients", "4");
    is("keyspace_hits", "1");
    is("keyspace_misses", "1");
    is("cmdstat_get", "calls=8,usec=13,usec_per_call=1.62,rejected_calls=0,failed_calls=2");
    is("errorstat_ERR", "count=6");
    is("errorstat_A_B_", "count=2");
    is("db0", "keys=6,expires=6,avg_ttl=60000,keys_with_volatile_items=0");
    is("db3", "keys=1,expires=0,avg_ttl=0,keys_with_volatile_items=0");
    is("master_replid", &"0".repeat(40));
    assert!(all.iter().all(|(name, _)| name != "db1" && name != "cmdstat_set"));

    assert_eq!(node.run("CONFIG RESETSTAT"), "+OK");
    let all = fields(&node.run("INFO everything"));
    let value = |name: &str| all.iter().find(|(field, _)| field == name).map(|(_, value)| value.as_str());
    assert_eq!(value("total_commands_processed"), Some("0"));
    assert_eq!(value("keyspace_hits"), Some("0"));
    assert_eq!(value("connected_clients"), Some("4"), "they are still there");
    assert_eq!(value("cmdstat_get"), None);
    assert_eq!(value("errorstat_ERR"), None);
    assert_eq!(value("db0"), Some("keys=6,expires=6,avg_ttl=60000,keys_with_volatile_items=0"));
}

#[test]
fn each_core_has_a_line_of_its_own() {
    let mut node = MiniNode::new(&[]);
    for (core, busy, on_cpu) in [(0, 0.98765, 0.5), (1, 0.0, 0.0)] {
        let facts = node.facts(core);
        (facts.busy, facts.on_cpu) = (busy, on_cpu);
        facts.totals.clients = 2 + core as u64;
        facts.totals.commands = 1000;
        facts.totals.ops_per_second = 50;
        facts.totals.entries = 7;
        facts.totals.commands_from_cores = 300 * core as u64;
    }
    let lines = "core0:clients=2,commands=1000,ops_per_sec=50,busy_perc=98.77,cpu_perc=50.00,entries=7,commands_from_cores=0,clients_from_cores=0\\r\\n\
                 core1:clients=3,commands=1000,ops_per_sec=50,busy_perc=0.00,cpu_perc=0.00,entries=7,commands_from_cores=300,clients_from_cores=0\\r\\n";
    assert_eq!(node.run("INFO cores"), format!("\"# Cores\\r\\n{lines}\""));
    assert!(node.run("INFO everything").contains(lines));

    assert_eq!(node.run("CONFIG RESETSTAT"), "+OK");
    let all = fields(&node.run("INFO cores"));
    let (core, line) = &all[0];
    assert_eq!(core, "core0");
    assert_eq!(
        line,
        "clients=2,commands=0,ops_per_sec=50,busy_perc=98.77,cpu_perc=50.00,entries=0,commands_from_cores=0,clients_from_cores=0"
    );
}

/// Returns the replication section without its title.
fn replication_of(facts: ReplicationFacts) -> String {
    let mut node = MiniNode::new(&[("min-replicas-to-write", "1")]);
    node.facts(0).replication = Arc::new(facts);
    let all = fields(&node.run("INFO replication"));
    all.iter().map(|(name, value)| format!("{name}:{value}\n")).collect()
}

#[test]
fn a_primary_shows_its_replicas() {
    let (id, former) = ([b'a'; 40], [b'b'; 40]);
    let facts = ReplicationFacts {
        replicas: vec![replica(6380, "online"), replica(0, "wait_bgsave")],
        good_replicas: 1,
        id: ReplicationId::parse(&id).expect("a name"),
        former: ReplicationId::parse(&former).map(|former| (former, 31)),
        offset: 50,
        backlog: Some((21, 30)),
        ..ReplicationFacts::default()
    };
    let expected = format!(
        "role:master\nconnected_slaves:2\nmin_slaves_good_slaves:1\nmin_slaves_to_write:1\n\
         slave0:ip=10.0.0.7,port=6380,state=online,offset=40,lag=2\n\
         slave1:ip=10.0.0.7,port=0,state=wait_bgsave,offset=40,lag=0\n\
         master_failover_state:no-failover\nmaster_replid:{}\nmaster_replid2:{}\nmaster_repl_offset:50\n\
         second_repl_offset:31\nrepl_backlog_active:1\nrepl_backlog_size:1048576\n\
         repl_backlog_first_byte_offset:21\nrepl_backlog_histlen:30\n",
        "a".repeat(40),
        "b".repeat(40)
    );
    assert_eq!(replication_of(facts), expected);
}

#[test]
fn the_progress_of_loading_is_shown() {
    let mut node = MiniNode::new(&[]);
    assert!(node.run("INFO persistence").contains("loading:0"));
    let load = LoadFacts { started_ms: 1_699_999_990_000, total: 4000, loaded: 1000 };
    node.facts(0).replication = Arc::new(ReplicationFacts { loading: true, load, ..Default::default() });
    let all = fields(&node.run("INFO persistence"));
    let tells = |name: &str| all.iter().find(|(field, _)| *field == name).map(|(_, value)| value.to_string());
    assert_eq!(tells("loading").as_deref(), Some("1"));
    assert_eq!(tells("loading_start_time").as_deref(), Some("1699999990"));
    assert_eq!(tells("loading_loaded_perc").as_deref(), Some("25.00"));
    assert_eq!(tells("loading_eta_seconds").as_deref(), Some("29"));
}

#[test]
fn a_replica_shows_the_directives_that_sentinel_reads() {
    let mut node = MiniNode::new(&[("replica-priority", "7"), ("replica-announced", "no")]);
    let primary = PrimaryFacts {
        host: "db".to_string(),
        port: 6379,
        link: LinkState::Connected,
        heard_ms: 0,
        received: 0,
        processed: 0,
        snapshot: (None, 0),
        ..PrimaryFacts::default()
    };
    node.facts(0).replication = Arc::new(ReplicationFacts { primary: Some(primary), ..Default::default() });
    let info = node.run("INFO replication");
    assert!(info.contains("slave_priority:7") && info.contains("replica_announced:0"), "{info}");
}

#[test]
fn a_replica_shows_its_primary() {
    let mut primary = PrimaryFacts {
        host: "db".to_string(),
        port: 6379,
        link: LinkState::Sync,
        heard_ms: 1_699_999_999_000,
        received: 7,
        processed: 5,
        snapshot: (Some(400), 100),
        ..PrimaryFacts::default()
    };
    let of = |primary: &PrimaryFacts| {
        let facts = ReplicationFacts { primary: Some(primary.clone()), ..ReplicationFacts::default() };
        let text = replication_of(facts);
        text.split_once("connected_slaves").expect("it follows").0.to_string()
    };
    let attempts =
        "master_current_sync_attempts:0\nmaster_total_sync_attempts:0\ntotal_disconnect_time_sec:0\n";
    let (begin, end) = (
        "role:slave\nmaster_host:db\nmaster_port:6379\n",
        "slave_priority:100\nslave_read_only:1\nreplica_announced:1\n",
    );
    assert_eq!(
        of(&primary),
        format!(
            "{begin}master_link_status:down\nmaster_last_io_seconds_ago:-1\nmaster_sync_in_progress:1\n\
             slave_read_repl_offset:7\nslave_repl_offset:5\nmaster_sync_total_bytes:400\n\
             master_sync_read_bytes:100\nmaster_sync_left_bytes:300\nmaster_sync_perc:25.00\n\
             master_sync_last_io_seconds_ago:1\n{attempts}master_link_down_since_seconds:-1\n{end}"
        )
    );
    (primary.link, primary.up_since_ms) = (LinkState::Connected, primary.heard_ms);
    assert_eq!(
        of(&primary),
        format!(
            "{begin}master_link_status:up\nmaster_last_io_seconds_ago:1\nmaster_sync_in_progress:0\n\
             slave_read_repl_offset:7\nslave_repl_offset:5\n{attempts}master_link_up_since_seconds:1\n{end}"
        )
    );
}

#[test]
fn memory_freed_for_another_core_is_subtracted() {
    let totals = |used_memory| Totals { used_memory, ..Totals::default() };
    let mut sum = totals(5000);
    sum.add(&totals(-1000));
    assert_eq!(sum.used_memory, 4000);
}

#[test]
fn bytes_are_formatted_with_a_unit() {
    for (bytes, text) in [
        (0, "0B"),
        (1023, "1023B"),
        (1024, "1.00K"),
        (1_048_575, "1024.00K"),
        (1_048_576, "1.00M"),
        (1_572_864, "1.50M"),
        (1 << 30, "1.00G"),
        (1 << 40, "1.00T"),
        (1 << 50, "1.00P"),
    ] {
        assert_eq!(human(bytes), text);
    }
}

#[test]
fn each_place_where_the_node_listens_has_a_line() {
    let listeners = |settings: &[(&str, &str)]| {
        let all = fields(&MiniNode::new(settings).run("INFO server"));
        let found = all.into_iter().filter(|(name, _)| name.starts_with("listener"));
        found.map(|(name, text)| format!("{name} {text}")).collect::<Vec<_>>()
    };
    assert_eq!(listeners(&[]), ["listener0 name=tcp,bind=*,bind=-::*,port=6379"]);
    assert_eq!(
        listeners(&[("bind", "127.0.0.1"), ("port", "7000"), ("unixsocket", "/run/node")]),
        ["listener0 name=tcp,bind=127.0.0.1,port=7000", "listener1 name=unix,bind=/run/node"]
    );
}
