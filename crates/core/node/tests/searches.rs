//! Indexes and queries, while slices move between the cores.

use crate::harness::Node;
use node::Core;

const CREATE: &str = "FT.CREATE i PREFIX 1 doc: SCHEMA text TEXT tag TAG number NUMERIC";
const QUERIES: [&str; 7] = [
    "FT.SEARCH i common WITHSCORES",
    "FT.SEARCH i word7",
    "FT.SEARCH i @tag:{t1} LIMIT 3 5",
    "FT.SEARCH i @tag:{t2} SORTBY number DESC",
    "FT.SEARCH i missing",
    "FT.AGGREGATE i * GROUPBY 1 @tag REDUCE SUM 1 @number",
    "EVAL \"return redis.call('FT.SEARCH', 'i', 'word3')\" 0",
];

fn send(node: &mut Node, client: u8, command: &str) {
    node.receive(client, format!("{command}\r\n").as_bytes());
}

fn reply(node: &mut Node, client: u8, command: &str) -> String {
    send(node, client, command);
    node.settle();
    node.text(client).replace("\r\n", " ")
}

fn with_documents(cores: u8, count: usize) -> Node {
    let mut node = Node::new(cores);
    let fill = "redis.call('HSET', 'doc:' .. i, 'text', 'common word' .. i % 50, 'tag', 't' .. i % 3, 'number', i % 97)";
    assert_eq!(reply(&mut node, 0, &format!("EVAL \"for i = 1, {count} do {fill} end\" 0")), "$-1 ");
    node
}

/// Begins a change, although long work may have asked for all cores.
fn want(node: &mut Node, cores: u8) {
    node.now_us += 2_000_000;
    node.turn(0, |core| core.set_wanted_cores(cores));
}

fn change(node: &mut Node, cores: u8) {
    want(node, cores);
    node.settle();
    assert_eq!(node.cores[0].active_cores(), cores);
}

fn index_memory(node: &Node) -> Vec<usize> {
    node.cores.iter().map(|core: &Core| core.facts().indexes.memory()).collect()
}

#[test]
fn answers_are_those_of_one_core_wherever_the_slices_are() {
    let (mut alone, mut node) = (with_documents(1, 300), with_documents(7, 300));
    assert_eq!([&mut alone, &mut node].map(|node| reply(node, 0, CREATE)), ["+OK "; 2]);
    let memory: usize = index_memory(&node).iter().sum();
    for (steps, active) in [1, 7, 3, 2, 1, 4, 7, 1].into_iter().enumerate() {
        // The queries come at each stage of a change, and from each core.
        want(&mut node, active);
        (0..steps).for_each(|_| _ = node.step());
        (0..).zip(QUERIES).for_each(|(client, query)| send(&mut node, client, query));
        node.settle();
        for (client, query) in (0..).zip(QUERIES) {
            assert_eq!(
                node.text(client).replace("\r\n", " "),
                reply(&mut alone, 0, query),
                "{query} on {active}"
            );
        }
        assert!(reply(&mut node, 6, "FT.INFO i").contains("num_docs :300 "));
        assert_eq!(index_memory(&node)[..active.into()].iter().sum::<usize>(), memory);
    }
    assert_eq!(reply(&mut node, 0, "FT.DROPINDEX i DD\r\nDBSIZE"), "+OK :0 ");
    assert_eq!(index_memory(&node), [0; 7]);
}

#[test]
fn a_cursor_follows_its_documents_while_cores_park_and_wake() {
    let mut node = with_documents(4, 1_200);
    assert_eq!(reply(&mut node, 0, CREATE), "+OK ");
    for order in ["", "SORTBY 2 @number DESC MAX 9999"] {
        let mut command = format!("FT.AGGREGATE i * LOAD 2 __key text {order} WITHCURSOR COUNT 250");
        let mut keys = Vec::new();
        for (client, active) in (0..).zip([1, 4, 2, 1, 3]) {
            want(&mut node, active);
            let batch = reply(&mut node, client, &command);
            keys.extend(batch.split(' ').filter(|word| word.starts_with("doc:")).map(str::to_owned));
            command = format!("FT.CURSOR READ i {}", batch.rsplit(':').next().unwrap());
        }
        assert_eq!((keys.len(), command.as_str()), (1_200, "FT.CURSOR READ i 0 "));
        assert_eq!(std::collections::BTreeSet::from_iter(keys).len(), 1_200);
    }
    assert_eq!(node.cores[0].facts().node.budget.balance().counted(), 0);

    reply(&mut node, 0, "FT.AGGREGATE i * WITHCURSOR COUNT 1");
    assert!(node.cores[0].facts().node.budget.balance().counted() > 0);
    assert_eq!(reply(&mut node, 0, "FT.DROPINDEX i"), "+OK ");
    node.play_ticks(1);
    assert_eq!(node.cores[0].facts().node.budget.balance().counted(), 0, "a cursor ends with its index");
}

#[test]
fn a_core_indexes_by_a_definition_that_was_made_while_it_was_parked() {
    let mut node = with_documents(4, 20);
    change(&mut node, 2);
    assert_eq!(reply(&mut node, 0, CREATE), "+OK ");
    for (active, first) in [(2, 100), (4, 200)] {
        change(&mut node, active);
        (1..=20).for_each(|at| {
            assert_eq!(reply(&mut node, 3, &format!("COPY doc:{at} doc:{}", first + at)), ":1 ")
        });
    }
    assert_eq!(reply(&mut node, 0, "FT.SEARCH i common LIMIT 0 0"), "*1 :60 ");
}

#[test]
fn a_long_build_and_a_long_query_wake_the_cores_and_a_short_query_does_not() {
    let mut node = with_documents(4, 5_000);
    change(&mut node, 1);
    assert_eq!(reply(&mut node, 0, CREATE), "+OK ");
    assert_eq!(node.cores[0].active_cores(), 4);

    change(&mut node, 1);
    assert!(reply(&mut node, 0, "FT.SEARCH i word7").contains(" :100 "));
    assert_eq!(node.cores[0].active_cores(), 1);

    let ones = ["(@number-@number+1)"; 40].join("*");
    let long = format!("FT.AGGREGATE i * TIMEOUT 0 APPLY {ones} AS one GROUPBY 0 REDUCE SUM 1 @one AS sum");
    send(&mut node, 0, &long);
    while node.cores[0].active_cores() < 4 {
        assert!(node.step(), "the query wakes the cores");
    }
    assert!(node.cores[3].under_way().contains(&"queries"), "the query has spread");
    want(&mut node, 2);
    node.settle();
    assert!(node.text(0).ends_with("sum\r\n$4\r\n5000\r\n"));
}
