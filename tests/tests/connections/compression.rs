//! Tests `value-compression` with realistic data: what fits once fits again, and no client can tell.

use ringslot_tests::client::Client;
use ringslot_tests::mirror::Mirror;
use ringslot_tests::nodes::{my_id, own_all_slots};
use ringslot_tests::process::{freeze, peak_resident_bytes, thaw};
use ringslot_tests::replicas::{count, follow, info, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup, TempDir};
use ringslot_tests::{tools, wait};
use std::time::Duration;
use workloads::realistic::{Command, DataSet};

const PATIENCE: Duration = Duration::from_secs(240);
const MIB: u64 = 1 << 20;
const LIMIT: u64 = 64 * MIB;
const PAGE: usize = 200_000;

fn node() -> Setup {
    Setup::subject(4)
        .with("value-compression", "yes")
        .with("maxmemory", &LIMIT.to_string())
        .with("repl-diskless-sync-delay", "0")
}

fn client_of(server: &Server) -> Client {
    server.client().with_deadline(PATIENCE)
}

fn address(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port())
}

fn data(name: &str) -> DataSet {
    DataSet::named(name).expect("a data set")
}

/// Sends commands in pipelines. Returns false as soon as one is refused for lack of memory.
fn send(client: &mut Client, commands: impl Iterator<Item = Command>) -> bool {
    let mut commands = commands.peekable();
    while commands.peek().is_some() {
        for reply in client.pipeline(&commands.by_ref().take(100).collect::<Vec<_>>()) {
            if reply.is_error() {
                assert!(reply.text().starts_with("OOM"), "{reply:?}");
                return false;
            }
        }
    }
    true
}

/// Returns pieces of data without end: one huge queue, cached pages and replies, and jobs in hashes.
fn pieces() -> impl Iterator<Item = Vec<Command>> {
    let mut kinds = [("celery", 100), ("html", 100), ("api", 30), ("bullmq", 30)]
        .map(|(name, items)| (data(name).items(1), items));
    std::iter::repeat_with(move || {
        kinds.iter_mut().flat_map(|(all, items)| all.take(*items).flatten()).collect()
    })
}

/// Writes until the node refuses that, and checks that it holds three times its limit then. Returns the digest.
fn fill(server: &Server) -> String {
    let mut client = client_of(server);
    assert!(!send(&mut client, pieces().flatten()));
    let [used, plain, stored] = ["used_memory", "compressed_plain_bytes", "compressed_stored_bytes"]
        .map(|field| memory(server, field));
    assert!(used - stored + plain > 3 * LIMIT, "{used} bytes are used, of which {stored} stand for {plain}");
    let digest = client.call(&["DEBUG", "DIGEST"]).text();
    assert_holds(server, &digest);
    digest
}

fn memory(server: &Server, field: &str) -> u64 {
    count(&mut client_of(server), "memory", field)
}

/// Checks that a node has the data with this digest, and has never been far above its limit.
#[track_caller]
fn assert_holds(server: &Server, digest: &str) {
    let mut client = client_of(server);
    let evicted = count(&mut client, "stats", "evicted_keys");
    assert_eq!(evicted, 0, "{}", client.call(&["INFO", "memory"]).text());
    assert_eq!(client.call(&["DEBUG", "DIGEST"]).text(), digest);
    let peak = peak_resident_bytes(server.pid());
    assert!(peak < LIMIT * 115 / 100 + 100 * MIB, "{} MiB", peak / MIB);
}

#[track_caller]
fn await_memory(server: &Server, field: &str, is_reached: impl Fn(u64) -> bool) {
    wait::until_ok(field, PATIENCE, || {
        let now = memory(server, field);
        is_reached(now).then_some(()).ok_or(format!("it is {now}"))
    });
}

#[test]
fn a_full_node_restarts_from_its_files_as_a_cache_without_losing_a_key() {
    let server = node().with("appendonly", "yes").with("auto-aof-rewrite-percentage", "0").start();
    let digest = fill(&server);
    let mut server = server.stop().with("maxmemory-policy", "allkeys-lru").start_again();
    assert_holds(&server, &digest);
    for format in ["rdb", "native"] {
        client_of(&server).call(&["CONFIG", "SET", "snapshot-format", format]).ok();
        client_of(&server).call(&["SAVE"]).ok();
        server = server.stop().with("appendonly", "no").start_again();
        await_memory(&server, "used_memory", |used| used <= LIMIT);
        assert_holds(&server, &digest);
    }
}

#[test]
fn a_full_node_that_has_just_started_refuses_writes_at_its_limit() {
    let server = node().start();
    fill(&server);
    client_of(&server).call(&["SAVE"]).ok();
    let server = server.stop().start_again();
    assert!(!send(&mut client_of(&server), data("opaque").items(1).flatten()));
    await_memory(&server, "used_memory", |used| used < LIMIT + 8 * MIB);
}

#[test]
fn a_cache_with_an_index_restarts_without_losing_a_key() {
    let server = node().start();
    let mut client = client_of(&server);
    let index = "FT.CREATE all SCHEMA vector VECTOR FLAT 6 TYPE FLOAT32 DIM 128 DISTANCE_METRIC L2";
    client.call(&index.split(' ').collect::<Vec<_>>()).ok();
    let hashes = data("express").items(1).flatten().take(30_000).map(|set| {
        let (vector, body) = (1_f32.to_le_bytes().repeat(128), set[2].repeat(3));
        vec!["HSET".into(), set[1].clone(), "vector".into(), vector, "body".into(), body]
    });
    assert!(send(&mut client, hashes));
    let digest = client.call(&["DEBUG", "DIGEST"]).text();
    client.call(&["SAVE"]).ok();
    let server = server.stop().with("maxmemory-policy", "allkeys-adaptive").start_again();
    await_memory(&server, "used_memory", |used| used < LIMIT / 4 * 3);
    assert_holds(&server, &digest);
}

#[test]
fn a_full_node_fills_replicas_by_its_stream_and_by_a_snapshot() {
    // The first replica may lag far behind.
    let primary = node().with("client-output-buffer-limit", "replica 1gb 0 0").start();
    let (early, late) = (node().start(), node().start());
    follow(&mut client_of(&early), primary.port());
    wait_in_sync(&mut client_of(&primary), &mut client_of(&early));
    let mut client = client_of(&primary);
    for piece in pieces() {
        if !send(&mut client, piece.into_iter()) {
            break;
        }
        client.call(&["WAIT", "1", "0"]);
    }
    follow(&mut client_of(&late), primary.port());
    let digest = client.call(&["DEBUG", "DIGEST"]).text();
    for replica in [&early, &late] {
        wait_in_sync(&mut client, &mut client_of(replica));
        assert_holds(replica, &digest);
    }
    assert_holds(&primary, &digest);
}

#[test]
fn a_full_node_is_restored_and_mirrored_into_one_with_the_same_settings() {
    let (source, dir) = (node().start(), TempDir::new("backup"));
    let digest = fill(&source);
    let (backup, restored) = (dir.path().join("backup"), node().start());
    let backup = backup.to_str().expect("a plain path");
    tools::run_ok(&["backup", "--from", &address(&source), "--to", backup]);
    tools::run_ok(&["restore", "--from", backup, "--to", &address(&restored)]);
    assert_holds(&restored, &digest);

    let mirrored = node().start();
    let mut mirror = Mirror::between(&source, &mirrored, &[]);
    mirror.deadline = PATIENCE;
    mirror.following().finish();
    assert_holds(&mirrored, &digest);
}

#[test]
fn one_queue_that_fills_a_node_is_restored_into_one_with_the_same_settings() {
    let (source, restored, dir) = (node().start(), node().start(), TempDir::new("backup"));
    assert!(!send(&mut client_of(&source), data("celery").items(1).flatten()));
    let backup = dir.path().join("backup").display().to_string();
    tools::run_ok(&["backup", "--from", &address(&source), "--to", &backup]);
    tools::run_ok(&["restore", "--from", &backup, "--to", &address(&restored)]);
    assert_holds(&restored, &client_of(&source).call(&["DEBUG", "DIGEST"]).text());
}

#[test]
fn reading_a_queue_that_is_larger_than_a_cache_evicts_nothing() {
    let cache = node().start();
    let mut client = client_of(&cache);
    let mut pushes = data("celery").items(1).flatten().peekable();
    let queue = pushes.peek().expect("a command")[1].clone();
    while memory(&cache, "compressed_plain_bytes") < 2 * LIMIT {
        assert!(send(&mut client, pushes.by_ref().take(1000)));
    }
    client.call(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]).ok();
    let digest = client.call(&["DEBUG", "DIGEST"]).text();
    for _ in 0..10 {
        assert!(!client.call(&[&b"LPOS"[..], &queue, b"absent"]).is_error());
    }
    assert_holds(&cache, &digest);
}

#[test]
fn a_pass_that_measures_and_dumps_each_value_leaves_it_compressed() {
    let server = node().start();
    let mut client = client_of(&server);
    for number in 0..100 {
        client.call(&["SET", &format!("page:{number}"), &format!("<p>{number}</p>").repeat(12_000)]).ok();
    }
    wait::until_ok("the pages are compressed", PATIENCE, || match memory(&server, "compressed_values") {
        100 => Ok(()),
        values => Err(format!("{values} are")),
    });
    for key in (0..100).map(|number| format!("page:{number}")) {
        assert!(!client.call(&["STRLEN", &key]).is_error() && !client.call(&["DUMP", &key]).is_error());
    }
    assert_eq!(memory(&server, "compressed_values"), 100);
}

#[test]
fn all_slots_of_a_full_node_move_to_one_with_the_same_settings() {
    move_all_slots(node());
}

#[test]
fn all_slots_of_a_full_node_move_to_a_cache_that_loses_no_key() {
    move_all_slots(node().with("maxmemory-policy", "allkeys-adaptive"));
}

fn move_all_slots(target: Setup) {
    let (source, target) = (node().cluster().start(), target.cluster().start());
    own_all_slots(&source);
    let digest = fill(&source);
    let (mut client, id) = (client_of(&source), my_id(&mut target.client()));
    client.call(&["CLUSTER", "MEET", "127.0.0.1", &target.port().to_string()]).ok();
    wait::until_ok("the move begins", PATIENCE, || {
        let is_known = target.client().call(&["CLUSTER", "INFO"]).text().contains("cluster_state:ok");
        let reply = is_known
            .then(|| client.call(&["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "16383", "NODE", &id]));
        reply.as_ref().filter(|reply| !reply.is_error()).map(drop).ok_or(format!("{reply:?}"))
    });
    wait::until_ok("the move ends", PATIENCE, || {
        let jobs = client.call(&["CLUSTER", "GETSLOTMIGRATIONS"]);
        let has = |word: &str| jobs.items()[0].items().contains(&Value::Bulk(word.into()));
        assert!(!has("failed"), "{jobs:?}");
        has("success").then_some(()).ok_or("it goes on".to_string())
    });
    assert_holds(&target, &digest);
}

#[test]
fn neither_reads_nor_deletions_nor_the_end_of_compression_make_a_full_node_grow() {
    let server = node().start();
    let mut client = client_of(&server);
    let keys: Vec<Vec<u8>> = data("hash-long").items(1).take(20_000).map(|item| item[0][1].clone()).collect();
    assert!(send(&mut client, data("hash-long").items(1).take(keys.len()).flatten()));
    assert!(!send(&mut client, pieces().flatten()));
    let before = memory(&server, "used_memory");
    let mut for_all = |line: &str| {
        let command = |key: &Vec<u8>| {
            line.split(' ').map(|word| if word == "@" { key.clone() } else { word.into() }).collect()
        };
        assert!(send(&mut client, keys.iter().map(command)), "{line}");
        let now = memory(&server, "used_memory");
        assert!(now < before + 2 * MIB, "{line}: from {before} to {now}");
    };
    (0..8).for_each(|_| for_all("HGETALL @"));
    ["EXPIRE @ 100000", "HDEL @ price", "PERSIST @"].into_iter().for_each(&mut for_all);
    client_of(&server)
        .call(&["CONFIG", "SET", "value-compression", "no", "maxmemory-policy", "allkeys-lru"])
        .ok();
    ["HDEL @ stock", "HGETALL @"].into_iter().for_each(&mut for_all);
    assert!(memory(&server, "compressed_plain_bytes") > 2 * LIMIT);
}

#[test]
fn a_running_node_begins_and_ends_compression_and_forgets_its_dictionary() {
    let server = Setup::subject(4).with("min-active-cores", "1").with("random-active-cores", "yes").start();
    let mut client = client_of(&server);
    for name in ["express", "documents", "hash-short", "sidekiq", "stream"] {
        assert!(send(&mut client, data(name).commands(1, 4 << 20)));
    }
    let (digest, plain) = (client.call(&["DEBUG", "DIGEST"]).text(), memory(&server, "used_memory"));
    client.call(&["SAVE"]).ok();
    let report = tools::run_ok(&["check", server.dir().join("dump.rdb").to_str().expect("a plain path")]);

    client.call(&["CONFIG", "SET", "value-compression", "yes"]).ok();
    await_memory(&server, "used_memory", |used| used < plain * 6 / 10);
    let keys = client.call(&["DBSIZE"]).integer() as u64;
    await_memory(&server, "compressed_values", |values| values == keys);
    assert_eq!(client.call(&["DEBUG", "DIGEST"]).text(), digest);
    assert!(info(&mut client, "cpu", "used_cpu_compression").parse::<f64>().expect("seconds") > 0.0);
    let line = report.lines().find(|line| line.contains("memory: about")).expect("an estimate");
    let estimates = line.split(' ').filter_map(|word| word.parse::<f64>().ok());
    for (estimate, used) in estimates.zip([plain, memory(&server, "used_memory")]) {
        assert!((estimate - (used / MIB) as f64).abs() < 3.0, "{line}, but {used} bytes");
    }

    client.call(&["CONFIG", "SET", "value-compression", "no"]).ok();
    await_memory(&server, "compressed_stored_bytes", |bytes| bytes == 0);
    assert_eq!(client.call(&["DEBUG", "DIGEST"]).text(), digest);
    client.call(&["CONFIG", "SET", "value-compression", "yes"]).ok();
    await_memory(&server, "compression_dictionaries", |count| count > 0);
    client.call(&["FLUSHALL"]).ok();
    await_memory(&server, "compression_dictionaries", |count| count == 0);
}

#[test]
fn list_compress_depth_works_by_itself() {
    let server = Setup::subject(2).with("list-compress-depth", "1").start();
    let mut client = client_of(&server);
    let jobs: Vec<Command> = data("celery").commands(1, 8 << 20).collect();
    assert!(send(&mut client, jobs.iter().cloned()));
    let key = &jobs[0][1][..];
    assert!(client.call(&[&b"MEMORY"[..], b"USAGE", key]).integer() < 4 << 20);
    for job in jobs.iter().filter(|job| job[1] == key) {
        assert_eq!(client.call(&[&b"RPOP"[..], key]).bytes(), job[2]);
    }
}

/// Returns a full cache of pages of 200 KB, all compressed, and the number of its pages.
fn cache_of_pages() -> (Server, usize) {
    let server = node().start();
    let mut client = client_of(&server);
    let text: Vec<u8> = data("html").items(1).flatten().take(2000).flat_map(|set| set[2].clone()).collect();
    let set = |page: usize| {
        let from = page * 7919 % (text.len() - PAGE);
        vec![b"SET".to_vec(), format!("page:{page}").into(), text[from..from + PAGE].to_vec()]
    };
    let pages = (0..).take_while(|&page| !client.call(&set(page)).is_error()).count();
    client.call(&["CONFIG", "SET", "maxmemory-policy", "allkeys-lru"]).ok();
    assert!(pages * PAGE > 2 * LIMIT as usize, "{pages} pages");
    (server, pages)
}

#[test]
fn clients_that_read_large_values_slowly_get_them_by_reference() {
    let (server, pages) = cache_of_pages();
    let (mut readers, gets): (Vec<Client>, usize) = ((0..60).map(|_| client_of(&server)).collect(), 100);
    for (number, reader) in readers.iter_mut().enumerate() {
        let page = |get: usize| format!("page:{}", pages - 1 - (number * 7 + get) % 200);
        (0..gets).for_each(|get| reader.send(&["GET", &page(get)]).expect("the node reads"));
    }
    for _ in 0..gets {
        for reader in &mut readers {
            let reply = reader.read_bytes().expect("the client is served");
            assert!(reply.len() > PAGE || reply == b"$-1\r\n");
        }
    }
    let peak = peak_resident_bytes(server.pid());
    assert!(peak < 2 * LIMIT + 50 * MIB, "{} MiB", peak / MIB);
    assert_eq!(count(&mut client_of(&server), "stats", "evicted_clients"), 0);
}

#[test]
fn values_that_are_read_in_parts_become_uncompressed_in_a_full_cache() {
    let (server, pages) = cache_of_pages();
    let (mut client, key) = (client_of(&server), format!("page:{}", pages - 1));
    let usage = |client: &mut Client| client.call(&["MEMORY", "USAGE", &key]).integer() as usize;
    assert!(usage(&mut client) < PAGE / 2);
    client.pipeline(&vec![vec!["GETBIT", &key, "7"]; 3]);
    assert!(usage(&mut client) >= PAGE);
    wait::until_ok("it is compressed again", PATIENCE, || match usage(&mut client) {
        bytes if bytes < PAGE / 2 => Ok(()),
        bytes => Err(format!("it takes {bytes} bytes")),
    });
}

#[test]
fn a_node_without_victims_compresses_all_that_it_can_before_it_refuses_writes() {
    let server = node().with("maxmemory-policy", "volatile-lru").start();
    assert!(!send(&mut client_of(&server), data("celery").items(1).flatten()));
    let stored = memory(&server, "compressed_stored_bytes");
    assert!(stored > LIMIT / 10 * 9, "{stored} bytes are compressed");
}

#[test]
fn the_writes_that_wait_for_a_replica_count_in_their_compressed_size() {
    let primary = node().with("client-output-buffer-limit", "replica 40mb 0 0").start();
    let (replica, mut client) = (node().start(), client_of(&primary));
    follow(&mut client_of(&replica), primary.port());
    wait_in_sync(&mut client, &mut client_of(&replica));
    freeze(replica.pid());
    assert!(send(&mut client, data("api").commands(1, 64 << 20)));
    thaw(replica.pid());
    wait_in_sync(&mut client, &mut client_of(&replica));
    assert_eq!(["sync_full", "sync_partial_ok"].map(|field| count(&mut client, "stats", field)), [1, 0]);
    assert_holds(&replica, &client.call(&["DEBUG", "DIGEST"]).text());
}
