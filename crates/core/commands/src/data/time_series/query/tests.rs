//! What dashboards ask, and what that may cost. `tests/tests/commands/series_queries.rs` has several cores and shards.

use crate::testing::{TestNode, check};
use resp::OwnedBatch;
use state::searches::series::Round;
use state::searches::{Job, Query, Step, Task};
use std::sync::Arc;

const TOO_LARGE: &str = "-ERR TSDB: the result would take more than 512 MB";

fn new_node() -> TestNode {
    let mut node = TestNode::new();
    // The engine sets this, and a query checks the rights to it.
    node.session.last_command = crate::TABLE.find_name(b"ts.mrange").expect("a command").0;
    node
}

#[test]
fn the_queries_of_grafana_are_answered() {
    check(
        &mut new_node(),
        "TS.ADD a 10 1 LABELS kind heat -> :10
        TS.ADD b 10 4 LABELS kind heat -> :10
        ts.range a 0 90 0 -> *1 *2 :10 +1
        ts.mrange 0 90 0 WITHLABELS FILTER kind=(heat,cold) -> *2 *3 $1 a *1 *2 $4 kind $4 heat *1 *2 :10 +1 *3 $1 b..
        ts.mrevrange 0 90 5000 FILTER kind=heat GROUPBY kind REDUCE avg -> *1 *3 $9 kind=heat *0 *1 *2 :10 +2.5
        ts.mrange 0 90 AGGREGATION last 50 FILTER kind=heat GROUPBY kind REDUCE std.p -> *1 *3 $9 kind=heat *0 *1 *2 :0 +1.5
        ts.mget WITHLABELS FILTER kind=heat -> *2 *3 $1 a *1 *2 $4 kind $4 heat *2 :10 +1..
        ts.mrange 0 90 0 0 FILTER kind=heat -> -ERR syntax error
        ts.mrange 0 90 WITHLABEL FILTER kind=heat -> -ERR syntax error",
    );
}

#[test]
fn a_series_counts_once_in_its_group_and_a_group_may_be_empty() {
    check(
        &mut new_node(),
        "TS.ADD a 1 5 LABELS room x room y floor 1 -> :1
        TS.ADD b 1 7 LABELS room y -> :1
        TS.CREATE c LABELS room y floor 2 -> +OK
        TS.MRANGE - + FILTER room=(x,y) GROUPBY floor REDUCE sum -> *2 *3 $7 floor=1 *0 *1 *2 :1 +5 *3 $7 floor=2 *0 *0",
    );
}

#[test]
fn a_result_is_limited_without_maxmemory_and_what_is_reduced_does_not_count() {
    let mut node = new_node();
    let long = "x".repeat(2_000);
    for host in 0..100 {
        node.run(&format!("TS.ADD {host} 1 1 LABELS app shop note {long}"));
        node.run(&format!("TS.ADD {host} 200 1"));
    }
    node.run("TS.ADD 0 9000 1");
    // The limit is 128 KB.
    node.shrink_limits(12);
    let sixteen = ["sum"; 16].join(",");
    for line in [
        "TS.MRANGE 0 200 AGGREGATION avg 1 EMPTY FILTER app=shop",
        "TS.MRANGE - + AGGREGATION avg 1 EMPTY FILTER app=shop GROUPBY app REDUCE sum",
        "TS.MGET WITHLABELS FILTER app=shop",
        &format!("TS.MGET SELECTED_LABELS {long} FILTER app=shop"),
        &format!("TS.REVRANGE 0 - + AGGREGATION {sixteen} 1 EMPTY"),
    ] {
        assert!(node.run(line).starts_with(TOO_LARGE), "{line}");
    }
    let sum = node.run("TS.MRANGE 0 200 AGGREGATION sum 1 EMPTY FILTER app=shop GROUPBY app REDUCE sum");
    assert!(sum.starts_with("*1 *3 $8 app=shop *0 *200 *2 :1 +100 *2 :2 +0"), "{sum}");
    node.check("TS.QUERYLABELS VALUES note", &format!("*1 $2000 {long}"));
    (10_000..20_000).for_each(|time| _ = node.run(&format!("TS.ADD 0 {time} 0.125")));
    assert!(node.run("TS.READ 0 -").starts_with(TOO_LARGE));
}

#[test]
fn times_are_found_and_samples_are_counted_across_chunks() {
    let mut node = new_node();
    node.check("TS.CREATE k CHUNK_SIZE 48 RETENTION 1800", "+OK");
    (1..=1_000).for_each(|at| _ = node.run(&format!("TS.ADD k {} {}", 2 * at, at * at)));
    check(
        &mut node,
        "TS.RANGE k 0 1999 FILTER_BY_TS 198 200 200 202 501 1000 2000 -> *3 *2 :200 +10000 *2 :202 +10201 *2 :1000 +250000
        TS.REVRANGE k 201 + FILTER_BY_TS 200 202 204 2000 -> *3 *2 :2000 +1000000 *2 :204 +10404 *2 :202 +10201",
    );
    for from in (190..260).chain(1_950..2_000) {
        let count = (2_000 - from.max(200)) / 2 + 1;
        for (least, waits) in [(count, false), (count + 1, true)] {
            node.run(&format!("TS.READ k {from} BLOCK 0 {least}"));
            assert_eq!(node.take_wait().is_some(), waits, "{least} from {from}");
        }
    }
}

/// Returns how many small steps the job of a command takes.
fn steps(node: &mut TestNode, line: &str) -> usize {
    let words = OwnedBatch::of(&Vec::from_iter(line.split(' ')));
    let selection = super::request::selection(words.args(0), 0).expect("it is valid");
    let task = Task::Series(Arc::new(selection), Arc::new(Round::First));
    let (mut job, mut steps) = (Job::new(Query::of_series(task, None, u64::MAX).ask, 1), 0);
    node.with_visit(|visit| {
        let (indexes, budget, keyspace) =
            (&mut visit.facts.indexes, &visit.facts.node.budget, &mut *visit.keyspace);
        let mut step = Step { indexes, keyspace, routing: None, budget, now_ms: 0, deleted: &mut |_| () };
        while job.left() != 0 {
            job.step(&mut step, 50);
            steps += 1;
        }
    });
    steps
}

#[test]
fn the_rarest_expression_decides_the_work_wherever_it_stands() {
    let mut node = new_node();
    for id in 0..2_000 {
        node.run(&format!("TS.CREATE {{site}}{id} LABELS metric cpu half {} id {id}", id % 2));
    }
    assert!(steps(&mut node, "TS.QUERYINDEX metric=cpu") > 500);
    for (filter, keys) in [
        ("metric=cpu id=7", "*1 $7 {site}7"),
        ("id=7 metric=cpu", "*1 $7 {site}7"),
        ("half!=0 metric=(cpu,disk) half=(0,1) id=(7,8,9,none)", "*2 $7 {site}7 $7 {site}9"),
        ("metric=cpu half=0 id=7", "*0"),
    ] {
        let line = format!("TS.QUERYINDEX {filter}");
        node.check(&line, keys);
        assert!(steps(&mut node, &line) < 6, "{filter}");
    }
    let listed = Vec::from_iter((1_000..3_000).map(|id| id.to_string())).join(",");
    let line = format!("TS.QUERYINDEX half=1 id=({listed})");
    assert!(node.run(&line).starts_with("*500 ") && steps(&mut node, &line) < 500);
}
