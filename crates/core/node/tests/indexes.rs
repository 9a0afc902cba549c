//! The builds of indexes: their steps, their memory, and what waits for them.

use crate::harness::Node;
use node::{Core, FromControl};
use state::health::Verdict;
use state::replication::ReplicationFacts;
use std::sync::Arc;

/// A graph that is cheap to build.
const GRAPH: &str = "v VECTOR HNSW 10 TYPE UINT8 DIM 8 DISTANCE_METRIC L2 M 4 EF_CONSTRUCTION 8";
const LARGE: &str = "FT.CREATE i PREFIX 1 d: SCHEMA v VECTOR FLAT 6 TYPE FLOAT64 DIM 512 DISTANCE_METRIC L2";
const COUNT: &str = "FT.SEARCH i * LIMIT 0 0";

fn started(cores: u8) -> Node {
    let mut node = Node::new(cores);
    node.shares_memory = true;
    node
}

fn taken(node: &mut Node, client: u8) -> String {
    node.text(client).replace("\r\n", " ").trim_end().to_owned()
}

/// Returns the reply as soon as it is there, and the turns that each core has taken for it.
fn timed(node: &mut Node, client: u8, command: &str) -> (String, usize) {
    node.receive(client, format!("{command}\r\n").as_bytes());
    for turns in 0..100_000 {
        match taken(node, client) {
            reply if reply.is_empty() => _ = node.step(),
            reply => return (reply, turns),
        }
    }
    panic!("{command} gets no reply");
}

fn reply(node: &mut Node, command: &str) -> String {
    timed(node, 0, command).0
}

/// Has a script write the documents from 1 to `count`, with fields that are given in Lua.
fn fill(node: &mut Node, count: usize, fields: &str) {
    let script = format!("for i = 1, {count} do redis.call('HSET', 'd:' .. i, {fields}) end");
    assert_eq!(reply(node, &format!("EVAL \"{script}\" 0")), "$-1");
}

fn fill_with_vectors(node: &mut Node, count: usize) {
    fill(node, count, "'tag', 't' .. i % 2, 'n', i, 'v', redis.sha1hex(i):sub(1, 8)");
}

fn used(node: &Node) -> i64 {
    node.cores.iter().map(Core::used_memory).sum()
}

fn keys(node: &Node) -> usize {
    node.cores.iter().map(Core::keys).sum()
}

/// Sets `maxmemory` and its policy.
fn limit(node: &mut Node, bytes: i64, policy: &str) {
    let directives =
        ["--cluster-enabled", "no", "--maxmemory", &bytes.to_string(), "--maxmemory-policy", policy];
    let config = Arc::new(Node::started_with(1, None, &directives).cores[0].config().clone());
    (0..node.cores.len() as u8).for_each(|core| node.configure(core, &config));
    node.settle();
}

fn is_ready(node: &Node) -> bool {
    Verdict::of(node.cores[0].facts(), node.cores[0].config()).is_ready()
}

fn set_loading(node: &mut Node, loading: bool) {
    for core in 0..node.cores.len() as u8 {
        let role =
            FromControl::Role(node.now_us, Arc::new(ReplicationFacts { loading, ..Default::default() }));
        node.turn(core, |core| core.handle_control(role));
    }
}

/// Makes an index as the last step of a load does.
fn load_index(node: &mut Node, create: &str) {
    assert_eq!(reply(node, create), "+OK");
    set_loading(node, true);
    node.settle();
    assert!(node.cores.iter().all(|core| !core.facts().indexes.is_scanning()), "a scan waits for the load");
    set_loading(node, false);
}

#[test]
fn an_altered_index_keeps_its_graph_and_only_a_query_of_the_new_field_waits() {
    let mut node = started(1);
    assert_eq!(reply(&mut node, &format!("FT.CREATE i SCHEMA tag TAG {GRAPH}")), "+OK");
    fill_with_vectors(&mut node, 4_000);
    node.settle();
    assert_eq!(reply(&mut node, "FT.ALTER i SCHEMA ADD n NUMERIC none TAG INDEXMISSING"), "+OK");
    assert_eq!(reply(&mut node, "FT.SEARCH i @tag:{t1} LIMIT 0 0"), "*1 :2000");
    assert!(node.cores[0].facts().indexes.is_scanning() && is_ready(&node));
    assert_eq!(reply(&mut node, "FT.SEARCH i * SORTBY n DESC LIMIT 0 1 NOCONTENT"), "*2 :4000 $6 d:4000");
    assert!(node.cores.iter().all(|core| !core.facts().indexes.is_building()), "no vector is linked again");

    assert_eq!(reply(&mut node, "FT.ALTER i SCHEMA ADD other TAG INDEXMISSING"), "+OK");
    assert_eq!(reply(&mut node, "FT.SEARCH i \"ismissing(@other) @n:[1 10]\" LIMIT 0 0 DIALECT 2"), "*1 :10");
}

#[test]
fn a_node_is_ready_when_it_has_scanned_what_it_has_loaded_and_needs_no_graph_for_that() {
    let mut node = started(2);
    fill_with_vectors(&mut node, 6_000);
    load_index(&mut node, &format!("FT.CREATE i SCHEMA tag TAG {GRAPH}"));
    assert!(!is_ready(&node));
    while !is_ready(&node) {
        assert!(node.step());
    }
    let (found, turns) = timed(&mut node, 0, "FT.SEARCH i @tag:{t1} LIMIT 0 0");
    assert!(found == "*1 :3000" && turns < 5, "{found} after {turns} turns");
    // The first characters of the SHA1 of "1".
    let nearest = "FT.SEARCH i \"*=>[KNN 1 @v $v]\" PARAMS 2 v 356a192b NOCONTENT DIALECT 2";
    assert_eq!(reply(&mut node, nearest), "*2 :1 $3 d:1");
    let status = Arc::clone(&node.cores[0].facts().node.index_status);
    assert!(status.is_unfinished() && reply(&mut node, "FT.INFO i").contains("+indexing :1"));
    node.settle();
    assert!(!status.is_unfinished() && reply(&mut node, "FT.INFO i").contains("+indexing :0"));

    assert_eq!(reply(&mut node, "FT.CREATE other SCHEMA n NUMERIC"), "+OK");
    assert!(status.is_unfinished() && is_ready(&node));
}

#[test]
fn a_build_pauses_at_the_limit_and_goes_on_when_there_is_room() {
    let mut node = started(2);
    fill(&mut node, 1_000, "'v', string.rep('a', 4096)");
    node.settle();
    let most = used(&node) * 12 / 10;
    limit(&mut node, most, "noeviction");
    assert_eq!(reply(&mut node, LARGE), "+OK");
    assert!(reply(&mut node, COUNT).starts_with("-OOM the index is incomplete"));
    assert!(
        reply(&mut node, "EVAL \"return redis.call('FT.SEARCH', 'i', '*')\" 0").contains("OOM the index")
    );
    node.settle();
    assert!(used(&node) < most + most / 20 && is_ready(&node));
    assert!(reply(&mut node, "FT.INFO i").contains("does not fit into maxmemory"));

    limit(&mut node, most * 2, "noeviction");
    assert!(reply(&mut node, "FT.INFO i").contains("num_docs :1000 "));
    assert_eq!(reply(&mut node, COUNT), "*1 :1000");
}

#[test]
fn what_has_fitted_is_built_again_and_what_has_not_leaves_the_node_ready() {
    let loaded = |most| {
        let mut node = started(1);
        fill(&mut node, 2_000, "'v', string.rep('a', 4096)");
        limit(&mut node, most, "noeviction");
        load_index(&mut node, LARGE);
        node.settle();
        assert!(is_ready(&node));
        (reply(&mut node, COUNT), used(&node))
    };
    let (_, all) = loaded(0);
    assert_eq!(loaded(all - 1).0, "*1 :2000");
    let (answer, used) = loaded(all * 3 / 4);
    assert!(answer.starts_with("-OOM") && used < all * 9 / 10, "{answer} with {used} of {all} bytes");
}

#[test]
fn a_build_evicts_keys_with_an_expiry_and_pauses_below_the_limit_when_they_run_out() {
    for (cores, volatile) in [(1, 0), (1, 100), (1, 2_000), (4, 0), (4, 100), (4, 2_000)] {
        let mut node = started(cores);
        fill(&mut node, 1_000, "'v', string.rep('a', 4096)");
        let script =
            format!("for i = 1, {volatile} do redis.call('SETEX', i, 999, string.rep('a', 4096)) end");
        assert_eq!(reply(&mut node, &format!("EVAL \"{script}\" 0")), "$-1");
        node.settle();
        let most = used(&node) * 12 / 10;
        limit(&mut node, most, "volatile-lru");
        assert_eq!(reply(&mut node, LARGE), "+OK");
        let (answer, expected) = (reply(&mut node, COUNT), if volatile > 100 { "*1 :1000" } else { "-OOM" });
        node.settle();
        assert!(answer.starts_with(expected) && used(&node) < most, "{cores}, {volatile}: {answer}");
        assert_eq!(reply(&mut node, "SETEX lock 999 1"), "+OK");
        node.play_ticks(3);
        assert_eq!(reply(&mut node, "GET lock"), "$1 1");
    }
}

#[test]
fn what_has_fitted_on_one_core_is_built_again_on_many() {
    let loaded = |cores, most, fields: &str| {
        let mut node = started(cores);
        fill(&mut node, 4_000, fields);
        limit(&mut node, most, "noeviction");
        load_index(&mut node, "FT.CREATE i SCHEMA t TEXT NOSTEM");
        node.settle();
        (reply(&mut node, COUNT), used(&node))
    };
    let common = WORDS.replace("......", "...");
    let (_, on_one) = loaded(1, 0, &common);
    let (answer, on_many) = loaded(16, on_one, &common);
    assert!(answer == "*1 :4000" && on_many > on_one * 3 / 2, "{answer}: {on_one}, {on_many}");
    // No two slices have the same word, so the cores are no excuse.
    assert!(loaded(16, loaded(1, 0, WORDS).1 / 2, WORDS).0.starts_with("-OOM"));
}

/// Documents whose index is several times as large as they are.
const WORDS: &str =
    "'t', (redis.sha1hex(i) .. redis.sha1hex(-i) .. redis.sha1hex(i + 0.5)):gsub('......', '%0 ') .. ''";

#[test]
fn eviction_counts_what_the_index_frees() {
    for cores in [1, 3] {
        let mut node = started(cores);
        assert_eq!(reply(&mut node, "FT.CREATE i SCHEMA t TEXT NOSTEM"), "+OK");
        fill(&mut node, 2_000, WORDS);
        node.settle();
        let most = used(&node) * 9 / 10;
        limit(&mut node, most, "allkeys-lru");
        node.play_ticks(5);
        node.settle();
        assert!(used(&node) <= most && keys(&node) > 1_200, "{} keys are left", keys(&node));
        assert_eq!(reply(&mut node, COUNT), format!("*1 :{}", keys(&node)));
    }
}

#[test]
fn a_build_evicts_keys_but_does_not_empty_the_cache() {
    let mut node = started(1);
    fill(&mut node, 2_000, "'v', string.rep('a', 4096)");
    let most = used(&node);
    limit(&mut node, most, "allkeys-lru");
    assert_eq!(reply(&mut node, LARGE), "+OK");
    assert_eq!(reply(&mut node, COUNT), format!("*1 :{}", keys(&node)));
    assert!(keys(&node) > 900);

    for name in ["a", "b", "c", "d", "e", "f"] {
        assert_eq!(reply(&mut node, &LARGE.replace(" i ", &format!(" {name} "))), "+OK");
        node.settle();
    }
    assert!(keys(&node) > 400 && used(&node) <= most, "{} keys are left", keys(&node));
    assert!(reply(&mut node, "FT.SEARCH f *").starts_with("-OOM the index is incomplete"));
}

#[test]
fn documents_that_go_together_are_gone_at_once_and_leave_their_graph_in_steps() {
    let mut node = started(1);
    assert_eq!(reply(&mut node, &format!("FT.CREATE i SCHEMA tag TAG {GRAPH}")), "+OK");
    fill_with_vectors(&mut node, 2_000);
    node.settle();
    let before = node.cores[0].facts().indexes.memory();
    let most: Vec<String> = (1..=1_800).map(|number| format!("d:{number}")).collect();
    assert_eq!(reply(&mut node, &format!("DEL {}", most.join(" "))), ":1800");
    assert!(node.cores[0].facts().indexes.memory() < before / 3);
    assert_eq!(reply(&mut node, "HSET d:1 tag t1"), ":1");
    assert_eq!(reply(&mut node, "FT.SEARCH i @tag:{t1} LIMIT 0 0"), "*1 :101");
    assert!((0..).take_while(|_| node.step()).count() > 100);
    assert_eq!(node.cores[0].facts().node.index_status.to_be_freed(), 0);
    assert!(reply(&mut node, "FT.INFO i").contains("num_docs :201 "));
}

#[test]
fn writers_of_documents_wait_for_a_graph_that_is_behind_and_nobody_else_does() {
    let mut node = started(2);
    assert_eq!(reply(&mut node, &format!("FT.CREATE i PREFIX 1 d: SCHEMA {GRAPH}")), "+OK");
    fill_with_vectors(&mut node, 5_000);
    (0..3).for_each(|_| _ = node.step());
    for command in ["SET d:other 1", "HSET other v 1", "HGET d:1 n", "DEL d:2", COUNT] {
        assert!(timed(&mut node, 1, command).1 < 4, "{command}");
    }
    let (answer, turns) = timed(&mut node, 1, "HSET d:new v abcdefgh");
    assert!(answer == ":1" && turns > 5, "{answer} after {turns} turns");
    assert!(!node.cores[0].facts().node.index_status.is_behind());
}
