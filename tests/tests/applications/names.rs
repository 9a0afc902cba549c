//! Compares the names in INFO, CLIENT LIST and the Lua API with those of Valkey and Redis, and the values behind the newer ones.

use crate::access::acl::say;
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, follow, info, server, wait_in_sync};
use ringslot_tests::server::Setup;
use ringslot_tests::{nodes, wait, with_peers};
use std::collections::BTreeSet;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

/// The names that Ringslot lacks, and why. `*` stands for any end. The manual has each as it stands here, without what is before a dot.
const LEFT_OUT: &[(&str, &str)] = &[
    ("gcc_version atomicvar_api monotonic_clock", "they describe the build of a C program"),
    ("clients_hz allocator_muzzy", "there is no timer for clients, and no jemalloc"),
    (
        "io_thread_* io_threaded_* master_client_io_thread slave0.io-thread client.io-thread",
        "there are no I/O threads",
    ),
    ("slot_migration_fork_in_progress", "there is no fork"),
    ("engines_* engine_*", "Lua is the only language, and no module"),
    (
        "replicas_waiting_psync replicas_repl_buffer_* mem_replicas_repl_buffer replica_full_sync_buffer_* \
         mem_replica_full_sync_buffer slave0.type",
        "a full sync has one connection, so a replica buffers no stream",
    ),
    (
        "mem_cluster_slot_* mem_overhead_db_hashtable_rehashing mem_clients_normal_* client.omem-*",
        "this memory is not counted apart",
    ),
    ("current_active_defrag_time", "defragmentation has no beginning that all cores share"),
    ("expired_keys_with_volatile_items_stale_perc", "no sample looks at fields"),
    (
        "avg_pipeline_length* eventloop_cycles_with_clients_processing total_client_processing_events \
         client.avg-pipeline-len-* client.read-events",
        "they describe the steps of Redis's event loop",
    ),
    (
        "cluster_nodes_* cluster_voting_nodes_* cluster_stats_bytes_* cluster_stats_pubsub_bytes_* cluster_stats_module_bytes_*",
        "CLUSTER INFO has the fields of Redis, and CLUSTER NODES tells which nodes have failed",
    ),
    ("db0.subexpiry", "redis_exporter ignores a line with a fifth column"),
    ("script.__redis__err__handler script.__server__err__handler", "errors are handled outside of Lua"),
];

/// Lua that defines `names(table)`, which lists the keys of a table and of the tables in it.
const WALK: &str = "local function names(top) local all = {} for name, value in pairs(top) do all[#all + 1] = name \
    if type(value) == 'table' and name ~= '_G' then for inner in pairs(value) do all[#all + 1] = name .. '.' .. inner end end \
    end return all end";

fn names_in_info(client: &mut Client) -> Vec<String> {
    let mut names = Vec::new();
    for (name, value) in
        say(client, "INFO everything keysizes").text().lines().filter_map(|it| it.split_once(':'))
    {
        // The rest of these names depends on what clients have sent.
        let rows = ["cmdstat_", "errorstat_", "latency_percentiles_usec_"];
        let name = rows.into_iter().find(|row| name.starts_with(row)).unwrap_or(name);
        let columns = value.split(',').filter_map(|column| column.split_once('='));
        names.extend(columns.map(|(column, _)| format!("{name}.{column}")).chain([name.to_owned()]));
    }
    names
}

/// Returns all names of a primary, its replica and a node of a cluster.
fn names(program: &Program, directives: &[(&str, &str)]) -> BTreeSet<String> {
    let directives = [directives, &[("appendonly", "yes"), ("slowlog-log-slower-than", "-1")]].concat();
    let [primary, replica] = [(); 2].map(|()| server(program.clone(), 1, &directives));
    let mut client = primary.client();
    for line in ["SET a 1 EX 9000", "HSET h a 1", "RPUSH l 1", "SADD s 1", "ZADD z 1 a", "NOSUCH"] {
        say(&mut client, line);
    }
    follow(&mut replica.client(), primary.port());
    wait_in_sync(&mut client, &mut replica.client());
    let member = Setup::of(program).cluster().start();
    let mut names: BTreeSet<String> =
        [&primary, &replica, &member].iter().flat_map(|it| names_in_info(&mut it.client())).collect();
    if program.is_subject {
        // Valkey's section `cluster_info` repeats this reply, which no core has here.
        let of_cluster = say(&mut member.client(), "CLUSTER INFO").text();
        names.extend(of_cluster.lines().filter_map(|line| Some(line.split_once(':')?.0.to_owned())));
    }
    let lines = ["CLIENT INFO", "CLIENT LIST"].map(|line| say(&mut client, line).text()).concat();
    names.extend(lines.split_whitespace().filter_map(|it| Some(format!("client.{}", it.split_once('=')?.0))));
    let library = format!(
        "#!lua name=names\n{WALK} local at_load = redis redis.register_function('function', function() return names(_G) end) \
         redis.register_function('library', function() return names(at_load) end)"
    );
    assert_eq!(client.call(&["FUNCTION", "LOAD", &library]).text(), "names");
    let script = format!("{WALK} return names(_G)");
    for (place, call) in [
        ("script", ["EVAL", &script]),
        ("function", ["FCALL", "function"]),
        ("library", ["FCALL", "library"]),
    ] {
        let found = client.call(&[call[0], call[1], "0"]);
        names.extend(found.items().iter().map(|name| format!("{place}.{}", name.text())));
    }
    names
}

fn is_meant(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start))
}

#[test]
#[ignore = "needs Valkey or a newer Redis: make test-all"]
fn each_name_of_the_peers_is_here_or_left_out_for_a_reason() {
    let zone = ("availability-zone", "a");
    let ours =
        [&[][..], &[("announce-server", "valkey 9.1.0"), zone]].map(|it| names(&Program::subject(), it));
    let theirs = [names(&Program::peer("redis_8"), &[]), names(&Program::peer("valkey"), &[zone])];
    assert!(theirs.iter().all(|it| {
        ["role", "client.id", "script.bit.bor", "library.log"].iter().all(|name| it.contains(*name))
    }));
    let missing: Vec<&String> =
        theirs.iter().zip(&ours).flat_map(|(theirs, ours)| theirs.difference(ours)).collect();
    let patterns: Vec<&str> = LEFT_OUT.iter().flat_map(|(names, _why)| names.split_whitespace()).collect();
    let unexplained: Vec<_> =
        missing.iter().filter(|name| !patterns.iter().any(|it| is_meant(it, name))).collect();
    assert!(unexplained.is_empty(), "add these names, or a reason: {unexplained:?}");
    let page = include_str!("../../../docs/reference/differences.md");
    for pattern in patterns {
        assert!(missing.iter().any(|name| is_meant(pattern, name)), "{pattern} is not missing");
        let shown = pattern.split_once('.').map_or(pattern, |(_, name)| name);
        assert!(page.contains(&format!("`{shown}`")), "the manual lacks {shown}");
    }
}

fn own_fields(client: &mut Client, names: &[&str]) -> Vec<String> {
    let line = say(client, "CLIENT INFO").text();
    line.split_whitespace()
        .filter(|it| names.iter().any(|name| it.starts_with(name)))
        .map(String::from)
        .collect()
}

with_peers!(watches_and_traffic_are_counted: valkey, redis_8);
fn watches_and_traffic_are_counted(peer: &Program) {
    let [ours, theirs] = [Program::subject(), peer.clone()].map(|program| {
        let server = server(program, 2, &[]);
        let (mut clients, mut seen) = ([(); 3].map(|()| server.client()), Vec::new());
        let large = format!("SET large {}", "x".repeat(3 << 20));
        for (who, line) in [
            (0, "WATCH a b c a"),
            (1, "WATCH c d"),
            (1, "SELECT 1"),
            (1, "WATCH c"),
            (2, "SET a 1"),
            (1, "UNWATCH"),
            (2, &large),
        ] {
            say(&mut clients[who], line).ok();
            let counts = ["watching_clients", "total_watched_keys"]
                .map(|it| count(&mut server.client(), "clients", it));
            seen.push(format!(
                "{counts:?} {:?}",
                own_fields(&mut clients[who], &["watch", "tot-net-in", "tot-cmds"])
            ));
        }
        seen.extend(own_fields(&mut clients[0], &["watch"]));
        let mut fresh = server.client();
        say(&mut fresh, "GET a");
        seen.extend(own_fields(&mut fresh, &["tot-net-out"]));
        seen
    });
    assert_eq!(ours, theirs);
}

#[track_caller]
fn await_counts(client: &mut Client, expected: &[(&str, u64)]) {
    wait::until_ok("the counts", PATIENCE, || {
        let found: Vec<_> =
            expected.iter().map(|&(name, _)| (name, count(client, "everything", name))).collect();
        (found == expected).then_some(()).ok_or(format!("{found:?}"))
    });
}

#[test]
fn closed_clients_expiry_and_slow_commands_are_counted() {
    let limits = [("client-query-buffer-limit", "1mb"), ("client-output-buffer-limit", "normal 200kb 0 0")];
    let server = server(Program::subject(), 2, &limits);
    let mut client = server.client();
    for line in ["SET k v PX 1", "HSET h a 1 b 1 c 1", "HPEXPIRE h 50 FIELDS 2 a b", "SETRANGE big 900000 x"]
    {
        assert!(!say(&mut client, line).is_error(), "{line}");
    }
    assert!(server.client().try_call(&["MGET", "big", "big"]).is_err());
    assert!(
        server.client().try_call(&["SET", "k", &"x".repeat(2 << 20)]).map_or(true, |reply| reply.is_error())
    );
    let closed = ["client_query_buffer_limit_disconnections", "client_output_buffer_limit_disconnections"];
    await_counts(
        &mut client,
        &[(closed[0], 1), (closed[1], 1), ("expired_keys_active", 1), ("expired_subkeys_active", 2)],
    );
    await_counts(&mut client, &[("expired_subkeys", 2), ("active_clients", 1)]);
    assert!(count(&mut client, "memory", "used_memory_peak_time") > 1_700_000_000);
    for line in [
        "CONFIG SET slowlog-log-slower-than 20000",
        "DEBUG SLEEP 0.03",
        "CONFIG SET slowlog-log-slower-than -1",
        "SLOWLOG RESET",
    ] {
        say(&mut client, line).ok();
    }
    let [max, sum] = ["max", "sum"].map(|it| {
        info(&mut client, "stats", &format!("slowlog_commands_time_ms_{it}"))
            .parse::<f64>()
            .expect("a number")
    });
    assert!(count(&mut client, "stats", "slowlog_commands_count") > 0 && 20.0 <= max && max <= sum);
    say(&mut client, "CONFIG RESETSTAT").ok();
    await_counts(&mut client, &[(closed[0], 0), (closed[1], 0), ("slowlog_commands_count", 0)]);
}

#[test]
fn links_and_moved_slots_are_counted() {
    let [primary, replica] = [(); 2].map(|()| server(Program::subject(), 1, &[]));
    let mut client = replica.client();
    follow(&mut client, primary.port());
    wait_in_sync(&mut primary.client(), &mut client);
    say(&mut primary.client(), "CLIENT KILL TYPE replica");
    await_counts(&mut client, &[("master_total_sync_attempts", 2), ("master_current_sync_attempts", 1)]);

    let [source, target] = [(); 2].map(|()| Setup::subject(1).cluster().start());
    nodes::join_halves(&source, &target);
    let mut client = source.client();
    await_counts(&mut client, &[("cluster_connections", 2)]);
    let value: String =
        (0..5000_u64).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_string()).collect();
    client.call(&["SET", "b", &value]).ok();
    say(
        &mut client,
        &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 3300 3300 NODE {}", nodes::my_id(&mut target.client())),
    )
    .ok();
    for (node, way) in [(&source, "export"), (&target, "import")] {
        let bytes = || count(&mut node.client(), "stats", &format!("total_net_cluster_slot_{way}_bytes"));
        wait::until(PATIENCE, || (bytes() > 30_000).then_some(())).expect(way);
    }
}

/// Scripts that follow each other. `MT` is the setting, and `MARKED` begins a call that marks a table.
const ARRAYS: &str = r#"return {MT()}
    return cjson.encode(cjson.decode('{"a":[]}'))
    return {MT(true), MT(), MT('off'), MT(nil), MT('on')}
    return MT(1)
    return MT(true, 1)
    return cjson.encode(cjson.decode('[[],{},[[]],[1,null,[]],{"a":[]}]'))
    return {cjson.encode(getmetatable(cjson.decode('[1]'))), type(getmetatable(cjson.decode('{}')))}
    local t = cjson.decode('[[],[]]') return tostring(getmetatable(t[1]) == getmetatable(t[2]))
    local t = cjson.decode('[1,2]') t.a = 1 t[300] = 1 return cjson.encode(t)
    local t = cjson.decode('[1,2,3,4]') t[2] = nil return cjson.encode(t)
    local t = cjson.decode('[1]') table.remove(t) return {cjson.encode(t), cjson.encode(setmetatable(t, nil))}
    local t = cjson.decode('[]') table.insert(t, 5) return {t, cmsgpack.pack(t), cjson.encode(t)}
    return {cjson.encode(cjson.new().decode('[]')), cjson.new().encode(cjson.decode('[]'))}
    return #cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))
    return cjson.decode(('['):rep(1001) .. (']'):rep(1001))
    return cjson.decode('[[1,]')
    local t = cjson.decode('[]') t[1] = t return cjson.encode(t)
    local t = cjson.decode('[]') MT(false) return {cjson.encode(t), cjson.encode(cjson.decode('[]'))}
    return {cjson.encode(MARKED false})), cjson.encode(MARKED 0})), cjson.encode(MARKED true, __metatable = 1}))}
    return cjson.encode(setmetatable({1, nil, 3}, {__is_cjson_array = true, __index = function() return 7 end}))
    return cjson.encode(setmetatable({}, setmetatable({}, {__index = function(_, name) return cjson.new().encode(name) end})))
    return cjson.encode(setmetatable({}, setmetatable({}, {__index = function() error('no') end})))
    local t = {} setmetatable(t, setmetatable({}, {__index = function() return cjson.encode(t) end})) return {(pcall(cjson.encode, t))}"#;

with_peers!(cjson_keeps_empty_arrays: redis_8);
fn cjson_keeps_empty_arrays(peer: &Program) {
    let servers = [Program::subject(), peer.clone()].map(|it| server(it, 1, &[]));
    for line in ARRAYS.lines() {
        let script = line
            .replace("MT", "cjson.decode_array_with_array_mt")
            .replace("MARKED", "setmetatable({a = 1}, {__is_cjson_array =");
        let [ours, theirs] =
            servers.each_ref().map(|it| format!("{:?}", it.client().call(&["EVAL", &script, "0"])));
        assert_eq!(ours, theirs, "{script}");
    }
}
