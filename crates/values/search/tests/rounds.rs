//! Rows are ranked first and loaded later, and cursors hold little.

use crate::support::{Node, Random, Stored, bytes_of, show, split};
use resp::{Protocol, Response};
use search::{Answer, Need, STEP};

const BODY: usize = 4000;

fn put(node: &mut Node, at: usize, n: usize, body: &str) {
    let (n, group, v) = (n.to_string(), format!("g{}", at % 7), [b'0' + (at % 70) as u8]);
    let text = ["red", "red red fox", "fox red"][at % 3];
    let v = std::str::from_utf8(&v).unwrap();
    node.put(
        key(at).as_bytes(),
        Stored::hash(&["n", &n, "g", &group, "t", text, "v", v, "body", body]),
        None,
    );
}

fn key(at: usize) -> String {
    format!("doc:{at:05}")
}

fn with_documents(count: usize, body: usize) -> Node {
    let schema = "i SCHEMA n NUMERIC g TAG t TEXT v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2";
    let mut node = Node::new(&split(schema), 3).unwrap();
    (0..count).for_each(|at| put(&mut node, at, at, &"x".repeat(body)));
    node
}

fn items(response: &Response) -> &[Response] {
    let Response::Array(items) = response else { panic!("{response:?} is no array") };
    items
}

fn text(response: &Response) -> String {
    let Response::Text(text) = response else { panic!("{response:?} is no string") };
    String::from_utf8_lossy(text).into_owned()
}

/// Returns the keys of a reply of FT.SEARCH.
fn keys(reply: &[u8]) -> Vec<String> {
    items(&resp::read_response(&mut &reply[..]).unwrap())[1..].iter().step_by(2).map(text).collect()
}

/// Reads a cursor to its end, and returns the first value of each row. All batches but the last have to be full.
fn read_all(node: &mut Node, line: &str, count: usize, between: &mut dyn FnMut(&mut Node)) -> Vec<String> {
    let command = split(&format!("{line} WITHCURSOR COUNT {count}"));
    let (mut answer, mut all) =
        (node.run_in(Protocol::Resp2, &command, STEP, &mut |_| {}).unwrap(), Vec::new());
    loop {
        let reply = resp::read_response(&mut &bytes_of(&mut answer)[..]).unwrap();
        let rows = &items(&items(&reply)[0])[1..];
        all.extend(rows.iter().map(|row| text(&items(row)[1])));
        if items(&reply)[1] == Response::Integer(0) {
            return all;
        }
        assert_eq!(rows.len(), count);
        between(node);
        answer.begin_batch(None, Protocol::Resp2);
        node.complete(&mut answer, STEP, &mut |_| {}).unwrap();
    }
}

/// Returns the reply that reading all rows while they are ranked gives.
fn in_one_round(node: &mut Node, line: &str) -> Vec<u8> {
    let request = node.request(&split(line)).unwrap();
    let (mut sum, mut left) = (search::Statistics::default(), 0b111);
    node.indexes.iter().for_each(|index| _ = sum.count(&request, index));
    let mut run = search::Run::new(request.clone(), Some(&sum), search::Round::Whole.into());
    let index_of = &|slice: u8| &node.indexes[usize::from(slice)];
    let corpus =
        search::Corpus { index_of, slices: 3, documents: &node.keys, now_ms: 0, has_room: &|_| true };
    while left != 0 {
        run.step(&corpus, &mut left, STEP).unwrap();
    }
    let mut answer = Answer::new(request, Protocol::Resp2, search::PAGE_ROWS);
    answer.handle_parts(run.into_parts().collect());
    assert_eq!(answer.step(usize::MAX), Ok(Need::Nothing));
    bytes_of(&mut answer)
}

#[test]
fn a_deep_page_holds_keys_and_loads_only_its_documents() {
    let mut node = with_documents(1200, BODY);
    for line in [
        "FT.SEARCH i * LIMIT 1100 10",
        "FT.SEARCH i * SORTBY n DESC WITHSORTKEYS LIMIT 1100 10",
        "FT.SEARCH i red|fox WITHSCORES RETURN 1 body LIMIT 1100 10",
        "FT.SEARCH i red WITHSCORES SCORER BM25STD.NORM LIMIT 1100 10",
        "FT.SEARCH i '*=>[KNN 1150 @v $v]' SORTBY n PARAMS 2 v m DIALECT 2 LIMIT 1100 10",
        "FT.AGGREGATE i * LOAD * SORTBY 2 @n DESC LIMIT 1100 10",
        "FT.AGGREGATE i * LOAD 1 @body FILTER @n>5 APPLY upper(@body) AS up SORTBY 1 @g LIMIT 1100 10",
        "FT.AGGREGATE i * LOAD 1 @body SORTBY 1 @n MAX 1110 APPLY strlen(@body) AS size LIMIT 1100 50",
        "FT.AGGREGATE i * LOAD * SORTBY 1 @n MAX 1150 FILTER @n>9 SORTBY 1 @g MAX 10",
    ] {
        let expected = in_one_round(&mut node, line);
        assert!(expected.len() > 10 * BODY, "{line}");
        for (has_old_node, budget) in [(false, STEP), (false, 50), (true, STEP)] {
            (node.has_old_node, node.most_held) = (has_old_node, 0);
            assert!(node.run(&split(line), budget, &mut |_| {}).unwrap() == expected, "{line}");
            assert!(has_old_node || node.most_held < 1200 * BODY / 8, "{line}: {}", node.most_held);
        }
    }
    node.rounds = 0;
    node.ask(&split("FT.SEARCH i * SORTBY n")).unwrap();
    assert_eq!(node.rounds, 1, "a small page needs no second round");
}

#[test]
fn a_page_is_whole_whatever_happens_to_its_documents_before_they_are_loaded() {
    let command = split("FT.SEARCH i '@n:[0 5000]' SORTBY n LIMIT 200 3");
    type Change = fn(&mut Node);
    let changes: [(Change, [usize; 3]); 4] = [
        (|node| node.delete(key(201).as_bytes()), [200, 202, 203]),
        (|node| put(node, 201, 9000, "does not match"), [200, 202, 203]),
        (|node| put(node, 201, 4000, "comes later"), [200, 202, 203]),
        (|node| put(node, 201, 201, "is newer"), [200, 201, 202]),
    ];
    for (change, expected) in changes {
        let mut node = with_documents(300, BODY);
        let mut between = |node: &mut Node| {
            if node.rounds == 1 {
                change(node)
            }
        };
        let reply = node.run(&command, STEP, &mut between).unwrap();
        assert_eq!(keys(&reply), expected.map(key));
        assert!(reply == node.ask(&command).unwrap());
    }
}

#[test]
fn a_page_whose_documents_change_before_each_round_holds_only_its_surroundings() {
    for line in [
        "FT.SEARCH i * SORTBY n LIMIT 1000 10",
        "FT.SEARCH i * SORTBY n DESC LIMIT 1195 10",
        "FT.AGGREGATE i * LOAD * SORTBY 2 @n DESC LIMIT 1000 10",
    ] {
        // The long stride takes the page out of every window.
        for (stride, has_old_node) in [(1, false), (1, true), (5000, false)] {
            let (mut node, mut seen) = (Node { has_old_node, ..with_documents(1200, BODY) }, 0);
            let mut between = |node: &mut Node| {
                if std::mem::replace(&mut seen, node.rounds) != seen {
                    (0..1200).for_each(|at| put(node, at, at + seen * stride, &"x".repeat(BODY)));
                }
            };
            let reply = node.run(&split(line), STEP, &mut between).unwrap();
            let is_small = node.most_held < 1200 * BODY / 8;
            assert!(is_small || has_old_node || stride > 1, "{line}: {}", node.most_held);
            assert!(reply == in_one_round(&mut node, line), "{line}");
        }
    }
}

#[test]
fn a_cursor_takes_rows_in_batches() {
    let command = split("FT.AGGREGATE i * LOAD 1 __key WITHCURSOR COUNT 3");
    let mut node = with_documents(4, 1);
    let mut answer = node.run_in(Protocol::Resp2, &command, STEP, &mut |_| {}).unwrap();
    let first = "[[4 [__key doc:00000] [__key doc:00001] [__key doc:00002]] 1]";
    assert_eq!(show(&bytes_of(&mut answer)), first);
    assert!(answer.has_at_hand(None));
    answer.begin_batch(None, Protocol::Resp2);
    node.complete(&mut answer, 1, &mut |_| {}).unwrap();
    assert_eq!(show(&bytes_of(&mut answer)), "[[4 [__key doc:00003]] 0]");
}

#[test]
fn a_cursor_in_the_order_of_keys_holds_one_page() {
    let mut node = with_documents(6000, 100);
    for (query, expected) in [
        ("* LOAD 2 __key body", Vec::from_iter(0..6000)),
        ("* LOAD 1 __key LIMIT 1500 3000", Vec::from_iter(1500..4500)),
        ("* LOAD 1 __key LIMIT 0 2048", Vec::from_iter(0..2048)),
        ("fox LOAD 1 __key FILTER @n%2==0", (0..6000).filter(|at| at % 3 > 0 && at % 2 == 0).collect()),
    ] {
        for has_old_node in [false, true] {
            (node.has_old_node, node.most_held) = (has_old_node, 0);
            let all = read_all(&mut node, &format!("FT.AGGREGATE i {query}"), 250, &mut |_| {});
            assert!(all == expected.iter().copied().map(key).collect::<Vec<_>>(), "{query}");
            let is_small = node.most_held < 800_000 || query.contains("1500");
            assert!(has_old_node || is_small, "{query}: {}", node.most_held);
        }
    }
}

#[test]
fn a_cursor_gives_each_lasting_document_once_while_others_change() {
    for order in ["", "SORTBY 1 @n MAX 9999"] {
        let (mut node, mut batch) = (with_documents(2500, 300), 0);
        let mut between = |node: &mut Node| {
            batch += 1;
            // One that was read moves to the end of the order, one that was not to its beginning, and one goes.
            put(node, batch, 9000, "read");
            put(node, 2400 - batch, 0, "unread");
            node.delete(key(2500 - batch).as_bytes());
        };
        let all =
            read_all(&mut node, &format!("FT.AGGREGATE i * LOAD 2 __key body {order}"), 100, &mut between);
        assert!(all[..2470] == (0..2470).map(key).collect::<Vec<_>>(), "{order}");
        assert!(all.is_sorted_by(|a, b| a < b), "{order}");
    }
}

#[test]
fn groups_are_merged_sorted_and_reduced_in_steps() {
    let mut node = with_documents(3000, 1);
    for (stages, expected) in [
        (
            "GROUPBY 1 @n REDUCE SUM 1 @n AS s SORTBY 2 @s DESC MAX 2",
            "[3000 [n 2999 s 2999] [n 2998 s 2998]]",
        ),
        ("GROUPBY 0 REDUCE COUNT_DISTINCT 1 @n AS c REDUCE QUANTILE 2 @n 0.5 AS q", "[1 [c 3000 q 1499]]"),
        ("GROUPBY 1 @n FILTER @n<2000 GROUPBY 0 REDUCE COUNT 0 AS c", "[1 [c 2000]]"),
    ] {
        let request = node.request(&split(&format!("FT.AGGREGATE i * {stages}"))).unwrap();
        let mut answer = Answer::new(request, Protocol::Resp2, search::PAGE_ROWS);
        node.do_round(&mut answer, 500, &mut |_| {}).unwrap();
        let steps = (1..).find(|_| answer.step(500) != Ok(Need::Step));
        assert!(steps > Some(5), "{stages}: {steps:?}");
        assert_eq!(show(&bytes_of(&mut answer)), expected);
    }
    let list = show(&node.ask(&split("FT.AGGREGATE i * GROUPBY 0 REDUCE TOLIST 1 @n AS l")).unwrap());
    assert_eq!(list, format!("[1 [l [{}]]]", (0..3000).map(|n| n.to_string()).collect::<Vec<_>>().join(" ")));
}

#[test]
fn a_narrow_range_of_vectors_takes_no_more_steps_in_a_larger_graph() {
    let schema = "i SCHEMA v VECTOR HNSW 10 TYPE UINT8 DIM 4 DISTANCE_METRIC L2 M 6 EF_CONSTRUCTION 16";
    let (mut node, mut random) = (Node::new(&split(schema), 1).unwrap(), Random(1));
    node.put(b"near", Stored::hash(&["v", "aaab"]), None);
    let command = split("FT.SEARCH i '@v:[VECTOR_RANGE 2 $v]' PARAMS 2 v aaaa DIALECT 2");
    let [small, large] = [0..1500, 1500..9000].map(|numbers| {
        for at in numbers {
            let vector = [(); 4].map(|()| random.below(256) as u8);
            node.put(key(at).as_bytes(), Stored::hash(&[&b"v"[..], &vector]), None);
        }
        while node.indexes[0].has_work() {
            node.indexes[0].step(STEP);
        }
        let mut steps = 0;
        assert_eq!(keys(&node.run(&command, 500, &mut |_| steps += 1).unwrap()), ["near"]);
        steps
    });
    assert!(large <= small + 1, "{small} and {large} steps");
}
