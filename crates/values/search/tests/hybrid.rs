//! FT.HYBRID. A vector is a letter, so the distance is the square of the difference between two letters.

use crate::support::{Node, Stored, bytes_of, show, split};
use resp::Protocol;
use search::STEP;

const SCHEMA: &str = "i SCHEMA t TEXT g TAG n NUMERIC v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2";

/// The word `red` finds a, b and e in this order. The nearest to `d` are d, c, b and a.
fn shop(indexes: usize) -> Node {
    let mut node = Node::new(&split(SCHEMA), indexes).unwrap();
    for line in [
        "a t red,red,red g x n 1 v a",
        "b t red,red g y n 2 v b",
        "c t fox g x n 3 v c",
        "d g y n 4 v d",
        "e t red g x",
    ] {
        let words = split(line);
        node.put(&words[0], Stored::hash(&words[1..]), None);
    }
    node
}

/// Returns the total and the rows, or the error.
fn ask(node: &mut Node, line: &str, budget: usize, between: &mut dyn FnMut(&mut Node)) -> String {
    match node.run(&split(&format!("FT.HYBRID i {line}")), budget, between).map(|bytes| show(&bytes)) {
        Ok(reply) => {
            let inner =
                reply.strip_prefix("[total_results ").unwrap().strip_suffix(" warnings [] execution_time 0]");
            inner.unwrap().replacen(" results", "", 1)
        }
        Err(error) => error.to_string(),
    }
}

#[track_caller]
fn check(line: &str, expected: &str) {
    for (indexes, budget) in [(1, STEP), (3, 1)] {
        assert_eq!(ask(&mut shop(indexes), line, budget, &mut |_| {}), expected, "{line}");
    }
}

#[test]
fn rrf_adds_the_reciprocal_ranks_within_the_window() {
    // 1/61 + 1/64
    check("SEARCH red VSIM @v $v LIMIT 0 1 PARAMS 2 v d", "5 [[__key a __score 0.032018442623]]");
    check("SEARCH red VSIM @v d COMBINE RRF LIMIT 0 1", "5 [[__key a __score 0.032018442623]]");
    check(
        "SEARCH red VSIM @v d COMBINE RRF 4 CONSTANT 0 WINDOW 2 YIELD_SCORE_AS s",
        "4 [[__key a s 1] [__key d s 1] [__key b s 0.5] [__key c s 0.5]]",
    );
    check("SEARCH none VSIM @v z RANGE 2 RADIUS 1", "0 []");
}

#[test]
fn linear_weighs_the_score_and_the_similarity() {
    check(
        "SEARCH red SCORER DISMAX YIELD_SCORE_AS t VSIM @v d KNN 2 K 3 YIELD_SCORE_AS v \
         COMBINE LINEAR 6 ALPHA 1 BETA 10 YIELD_SCORE_AS s LOAD 1 @n",
        "5 [[s 10 v 1 n 4] [s 5 v 0.5 n 3] [s 4 t 2 v 0.2 n 2] [s 3 t 3 n 1] [s 1 t 1]]",
    );
    check(
        "SEARCH @g:{y} VSIM @v d KNN 2 K 1 COMBINE LINEAR 0",
        "2 [[__key d __score 0.7] [__key b __score 0]]",
    );
    check("SEARCH red SCORER BM25STD.NORM VSIM @v a COMBINE LINEAR LIMIT 0 1", "5 [[__key a __score 1]]");
}

#[test]
fn json_documents_are_ranked_by_angles_in_a_field_of_any_name() {
    for metric in ["COSINE", "IP"] {
        let schema = format!(
            "i ON JSON SCHEMA $.t AS t TEXT $.v VECTOR HNSW 6 TYPE INT8 DIM 2 DISTANCE_METRIC {metric}"
        );
        let mut node = Node::new(&split(&schema), 3).unwrap();
        for (key, vector) in [("a", [-1, 0]), ("b", [0, 1]), ("c", [1, 0])] {
            let document = format!(r#"{{"t":"{key}","v":{vector:?}}}"#);
            node.put(key.as_bytes(), Stored::json(document.as_bytes()).unwrap(), None);
        }
        let line = "SEARCH none VSIM @$.v $a-] YIELD_SCORE_AS s LOAD 4 @t $.v[0] AS x PARAMS 2 a-] \x01\0";
        assert_eq!(
            ask(&mut node, line, STEP, &mut |_| {}),
            "3 [[s 1 t c x 1] [s 0.5 t b x 0] [s 0 t a x -1]]"
        );
    }
}

#[test]
fn the_filter_of_vsim_restricts_only_the_vectors() {
    for vectors in [
        "KNN 4 K 1 EF_RUNTIME 5 FILTER @g:{y}",
        "KNN 2 K 1 FILTER 3 @g:{y} POLICY ADHOC",
        "FILTER @n==2 POLICY BATCHES BATCH_SIZE 5",
        "RANGE 4 RADIUS 4 EPSILON 0.1 FILTER 1 @n==4|@n==2",
    ] {
        check(&format!("SEARCH fox VSIM @v a {vectors} LOAD 1 @__key"), "2 [[__key b] [__key c]]");
    }
}

#[test]
fn steps_run_on_the_fused_rows() {
    for (steps, expected) in [
        ("LOAD * LIMIT 0 1", "5 [[t red,red,red g x n 1 v a]]"),
        ("LOAD 1 * LIMIT 1 1", "5 [[g y n 4 v d]]"),
        ("LOAD 6 @__key AS k @__score AS s NOSORT LIMIT 0 1", "5 [[k a s 1.25]]"),
        ("LIMIT 0 2 LOAD 1 @n APPLY 0-@n AS m SORTBY 1 @m", "5 [[n 4 m -4] [n 3 m -3]]"),
        ("LOAD 1 @g FILTER @__score>1", "1 [[g x __score 1.25]]"),
        ("GROUPBY 1 @g REDUCE MAX 1 @__score AS s SORTBY 1 @s", "2 [[g y s 1] [g x s 1.25]]"),
        ("LIMIT 0 0", "5 []"),
    ] {
        check(&format!("SEARCH red VSIM @v d COMBINE RRF 2 CONSTANT 0 {steps}"), expected);
    }
}

#[test]
fn resp3_has_maps() {
    let command = split("FT.HYBRID i SEARCH fox VSIM @v c KNN 2 K 1 LOAD 1 @n");
    let mut answer = shop(1).run_in(Protocol::Resp3, &command, STEP, &mut |_| {}).unwrap();
    assert_eq!(
        show(&bytes_of(&mut answer)),
        "{total_results 1 results [{n 3}] warnings [] execution_time 0}"
    );
}

#[test]
fn mistakes_are_named() {
    for (line, expected) in [
        ("red VSIM @v a", "expected SEARCH at `red`"),
        ("SEARCH red", "expected VSIM at the end"),
        ("SEARCH red SCORER BEST VSIM @v a", "SCORER: `BEST`"),
        ("SEARCH '*=>[KNN 1 @v $v]' VSIM @v $v PARAMS 2 v a", "not allowed in the SEARCH"),
        ("SEARCH red VSIM @t a", "`t` is not a VECTOR field"),
        ("SEARCH red VSIM @v $v", "No such parameter `v`"),
        ("SEARCH red VSIM @v aa", "blob size (2)"),
        ("SEARCH red VSIM @v a KNN 2 RADIUS 1", "Unknown argument `RADIUS`"),
        ("SEARCH red VSIM @v a RANGE 0", "RADIUS is missing"),
        ("SEARCH red VSIM @v a FILTER red)|(fox", "Syntax error at offset 3"),
        ("SEARCH red VSIM @v a COMBINE RRF 2 ALPHA 1", "Unknown argument `ALPHA`"),
        ("SEARCH red VSIM @v a COMBINE RRF 2 CONSTANT -1", "CONSTANT: `-1`"),
        ("SEARCH red VSIM @v a COMBINE RRF 2 WINDOW 1000001", "Limit exceeded"),
        ("SEARCH red YIELD_SCORE_AS s VSIM @v a YIELD_SCORE_AS s", "`s` specified more than once"),
        ("SEARCH red VSIM @v a SORTBY 1 @other", "`other` not loaded"),
        ("SEARCH red VSIM @v a WITHCURSOR", "WITHCURSOR in FT.HYBRID is not supported"),
    ] {
        let reply = ask(&mut shop(1), line, STEP, &mut |_| {});
        assert!(reply.starts_with("ERR") && reply.contains(expected), "{line}: {reply}");
    }
}

#[test]
fn a_search_that_begins_again_counts_each_document_once() {
    const BODY: usize = 1000;
    // Each search finds half of the documents, and needs several rounds to load them.
    let line = "SEARCH @g:{0} VSIM @v a FILTER @g:{1} LOAD * LOAD 2 @__key @__score LIMIT 0 20";
    let filled = || {
        let mut node = Node::new(&split(SCHEMA), 3).unwrap();
        for at in 10..30 {
            let fields = split(&format!("g {} v a body {}", at % 2, "x".repeat(BODY)));
            node.put(at.to_string().as_bytes(), Stored::hash(&fields), None);
        }
        node
    };
    for key in [b"26", b"27"] {
        let mut node = filled();
        let with = ask(&mut node, line, 50, &mut |_| {});
        assert!(node.rounds > 4 && node.most_held > 20 * BODY);
        let rounds = node.rounds;
        node.delete(key);
        let without = ask(&mut node, line, 50, &mut |_| {});
        for round in 1..rounds {
            let reply = ask(&mut filled(), line, 50, &mut |node| {
                if node.rounds == round {
                    node.delete(key);
                }
            });
            assert!(reply == without || round > 1 && reply == with, "after round {round}: {reply}");
        }
    }
}
