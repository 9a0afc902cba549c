//! Random changes and queries, against a model that scans all documents.

use crate::support::{Node, Random, Stored, split};
use resp::Response;
use slot::slot_of;
use std::collections::{BTreeMap, BTreeSet};

const SCHEMA: &str = "i PREFIX 1 doc: SCHEMA t TEXT u TEXT NOSTEM g TAG INDEXMISSING n NUMERIC v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2";
const WORDS: [&str; 8] = ["walk", "walks", "walked", "wall", "tall", "ball", "bell", "longer_than_eight"];
const TAGS: [&str; 5] = ["red", "rest", "blue", "category_one", "category_two"];

type Fields = BTreeMap<String, String>;

enum Query {
    Word(&'static str, &'static str),
    Prefix(&'static str),
    Suffix(&'static str),
    Phrase(&'static str, &'static str),
    Tag(&'static str),
    TagPrefix(&'static str),
    Range(usize, usize),
    Missing,
    Not(Box<Query>),
    And(Box<Query>, Box<Query>),
    Or(Box<Query>, Box<Query>),
}

impl Query {
    fn random(random: &mut Random, depth: usize) -> Query {
        let inner = |random: &mut Random| Box::new(Query::random(random, depth - 1));
        match random.below(if depth == 0 { 9 } else { 16 }) {
            0 => Query::Word(random.pick(&["t", "u", "t|u"]), random.pick(&WORDS)),
            1 => Query::Prefix(&random.pick(&WORDS)[..3]),
            2 => Query::Suffix(random.pick(&["ll", "ked"])),
            3 => Query::Phrase(random.pick(&WORDS), random.pick(&WORDS)),
            4 | 5 => Query::Tag(random.pick(&TAGS)),
            6 => Query::TagPrefix(&random.pick(&TAGS)[..2]),
            7 => Query::Range(random.below(30), random.below(60)),
            8 => Query::Missing,
            9 | 10 => Query::Not(inner(random)),
            11..=13 => Query::And(inner(random), inner(random)),
            _ => Query::Or(inner(random), inner(random)),
        }
    }

    fn text(&self) -> String {
        match self {
            Query::Word(fields, word) => format!("@{fields}:{word}"),
            Query::Prefix(prefix) => format!("{prefix}*"),
            Query::Suffix(suffix) => format!("*{suffix}"),
            Query::Phrase(a, b) => format!("\"{a} {b}\""),
            Query::Tag(tag) => format!("@g:{{{tag}}}"),
            Query::TagPrefix(prefix) => format!("@g:{{{prefix}*}}"),
            Query::Range(low, high) => format!("@n:[{low} ({high}]"),
            Query::Missing => "ismissing(@g)".into(),
            Query::Not(inner) => format!("-({})", inner.text()),
            Query::And(a, b) => format!("({} {})", a.text(), b.text()),
            Query::Or(a, b) => format!("({} | {})", a.text(), b.text()),
        }
    }

    fn matches(&self, fields: &Fields) -> bool {
        let items =
            |name: &str| fields.get(name).map_or(Vec::new(), |value| value.split([' ', ',']).collect());
        let words = || [items("t"), items("u")].concat();
        match self {
            Query::Word(names, word) => names.split('|').any(|name| {
                let has_stem =
                    |other: &&str| name == "t" && word.starts_with("walk") && other.starts_with("walk");
                items(name).iter().any(|other| other == word || has_stem(other))
            }),
            Query::Prefix(prefix) => words().iter().any(|word| word.starts_with(prefix)),
            Query::Suffix(suffix) => words().iter().any(|word| word.ends_with(suffix)),
            Query::Phrase(a, b) => {
                ["t", "u"].iter().any(|name| items(name).windows(2).any(|pair| pair == [*a, *b]))
            }
            Query::Tag(tag) => items("g").contains(tag),
            Query::TagPrefix(prefix) => items("g").iter().any(|tag| tag.starts_with(prefix)),
            Query::Range(low, high) => number(fields).is_some_and(|number| (*low..*high).contains(&number)),
            Query::Missing => !fields.contains_key("g"),
            Query::Not(inner) => !inner.matches(fields),
            Query::And(a, b) => a.matches(fields) && b.matches(fields),
            Query::Or(a, b) => a.matches(fields) || b.matches(fields),
        }
    }
}

fn number(fields: &Fields) -> Option<usize> {
    fields.get("n").map(|text| text.parse().unwrap())
}

/// Makes a random change. What it is follows from the random numbers alone, so that two nodes can get the same.
fn change(node: &mut Node, random: &mut Random, keys: usize, expires: bool) {
    let at = random.below(keys);
    let key = format!("doc:{{{}}}:{at}", at % 12).into_bytes();
    let (slot, now_ms) = (slot_of(&key), node.keys.now_ms);
    match random.below(400) {
        0 => {
            node.keys.values.retain(|key, _| slot_of(key) != slot);
            node.index_of(slot).remove_slot(slot);
        }
        1..=30 => node.index_of(slot).step(random.below(2000)),
        31..=40 => node.keys.now_ms += 1,
        41..=100 => node.delete(&key),
        _ => {
            let mut some = |all: &[&str], glue| {
                (0..=random.below(3)).map(|_| random.pick(all)).collect::<Vec<_>>().join(glue)
            };
            let (t, u, g) = (some(&WORDS, " "), some(&WORDS, " "), some(&TAGS, ","));
            let (n, v) =
                (random.below(50).to_string(), char::from(b'a' + random.below(26) as u8).to_string());
            let all = [("t", t), ("u", u), ("g", g), ("n", n), ("v", v)]
                .into_iter()
                .filter(|_| random.below(6) > 0);
            let pairs: Vec<String> =
                all.chain([("other", "x".into())]).flat_map(|(name, value)| [name.into(), value]).collect();
            let mut value = Stored::hash(&pairs);
            if let (Stored::Hash(hash), true) = (&mut value, expires && random.below(20) == 0) {
                hash.set_expiry(
                    pairs[random.below(pairs.len())].as_bytes(),
                    now_ms + 1 + random.below(3) as u64,
                    now_ms,
                );
            }
            let expiry = (random.below(8) == 0).then(|| now_ms + 1 + random.below(4) as u64);
            node.put(&key, value, expiry);
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns the documents that match, by a scan of the keys.
fn scan(node: &Node, query: &Query) -> BTreeMap<String, Fields> {
    use search::{Content, Documents};
    let read =
        |key: &Vec<u8>| match node.keys.content(key).filter(|_| node.keys.is_visible(slot_of(key), key))? {
            Content::Hash(hash, now_ms) => Some((
                text(key),
                hash.iter(now_ms)
                    .map(|(name, value)| (text(&name.to_bytes()), text(&value.to_bytes())))
                    .collect(),
            )),
            Content::Json(_) => None,
        };
    node.keys
        .values
        .keys()
        .filter_map(read)
        .filter(|(_, fields): &(_, Fields)| !fields.is_empty() && query.matches(fields))
        .collect()
}

/// Returns the total and the hits of a reply, without distances.
fn hits(bytes: &[u8]) -> (usize, Vec<(String, Fields)>) {
    let Ok(Response::Array(items)) = resp::read_response(&mut &bytes[..]) else {
        panic!("the reply is an array")
    };
    let string =
        |item: &Response| if let Response::Text(bytes) = item { text(bytes) } else { panic!("{item:?}") };
    let hit = |hit: &[Response]| {
        let Response::Array(pairs) = &hit[1] else { panic!("{hit:?}") };
        let fields = pairs.chunks(2).map(|pair| (string(&pair[0]), string(&pair[1])));
        (string(&hit[0]), fields.filter(|(name, _)| name != "__v_score").collect())
    };
    let Response::Integer(total) = items[0] else { panic!("the reply begins with the total") };
    (total as usize, items[1..].chunks(2).map(hit).collect())
}

fn command(name: &str, query: &str, options: &str) -> Vec<Vec<u8>> {
    split(&format!("FT.{name} i '{query}' {options} DIALECT 2"))
}

#[test]
fn answers_are_those_of_a_scan_on_one_index_and_on_six() {
    for seed in 0..12 {
        let (keys, expires) = ([20, 200, 1500][seed as usize % 3], seed % 2 == 0);
        let mut nodes = [1, 6].map(|indexes| Node::new(&split(SCHEMA), indexes).unwrap());
        let mut random = Random(seed);
        for round in 0..25 {
            for node in &mut nodes {
                let mut random = Random(seed * 1000 + round);
                (0..if round == 0 { 2 * keys } else { 40 })
                    .for_each(|_| change(node, &mut random, keys, expires));
                node.keys.invisible = (round % 7 == 6).then(|| slot_of(b"3"));
                // The statistics of scores have the documents of a removed slot until these are gone.
                while round % 2 == 0 && node.indexes.iter().any(|index| index.has_work()) {
                    node.indexes.iter_mut().for_each(|index| index.step(500));
                }
            }
            let query = Query::random(&mut random, round as usize % 4);
            let (text, all) = (query.text(), Vec::from_iter(scan(&nodes[0], &query)));
            let (offset, count, budget) =
                (random.below(3), random.pick(&[0, 1, 5, 60, 5000]), random.pick(&[1, 300, 20_000]));
            let limit = format!("LIMIT {offset} {count}");
            let page = |sorted: &[(String, Fields)]| {
                (sorted.len(), sorted.iter().skip(offset).take(count).cloned().collect())
            };
            let mut ask = |name: &str, query: &str, options: &str| {
                let command = command(name, query, options);
                let [one, three] =
                    nodes.each_mut().map(|node| node.run(&command, budget, &mut |_| {}).unwrap());
                assert!(one == three, "seed {seed}, round {round}: {query} {options}");
                one
            };

            let by_key = ask("SEARCH", &text, &format!("SCORER DOCSCORE {limit}"));
            assert_eq!(hits(&by_key), page(&all), "seed {seed}, round {round}: {text}");
            for (direction, sign) in [("ASC", 1), ("DESC", -1)] {
                let mut sorted = all.clone();
                sorted.sort_by_key(|(_, fields)| {
                    number(fields).map_or(i64::MAX, |number| sign * number as i64)
                });
                let reply = ask("SEARCH", &text, &format!("SORTBY n {direction} {limit}"));
                assert_eq!(hits(&reply), page(&sorted), "seed {seed}, round {round}: {text} {direction}");
            }
            let mut nearest: Vec<_> =
                all.iter().filter(|(_, fields)| fields.contains_key("v")).cloned().collect();
            nearest.sort_by_key(|(_, fields)| fields["v"].as_bytes()[0].abs_diff(b'm'));
            nearest.truncate(7);
            let reply = ask(
                "SEARCH",
                &format!("({text})=>[KNN 7 @v $v]"),
                &format!("SORTBY __v_score {limit} PARAMS 2 v m"),
            );
            assert_eq!(hits(&reply), page(&nearest), "seed {seed}, round {round}: {text}");

            let sum: usize = all.iter().filter_map(|(_, fields)| number(fields)).sum();
            let reply = crate::support::show(&ask(
                "AGGREGATE",
                &text,
                "GROUPBY 0 REDUCE COUNT 0 AS c REDUCE SUM 1 @n AS s",
            ));
            assert_eq!(
                reply,
                if all.is_empty() { "[0]".into() } else { format!("[1 [c {} s {sum}]]", all.len()) }
            );
            let reducers = "REDUCE AVG 1 @n REDUCE QUANTILE 2 @n 0.9 REDUCE TOLIST 1 @v REDUCE FIRST_VALUE 3 @t BY @n REDUCE RANDOM_SAMPLE 2 @u 2";
            ask("AGGREGATE", &text, &format!("APPLY split(@g) AS tag GROUPBY 1 @tag {reducers}"));
            if round % 2 == 0 {
                ask(
                    "SEARCH",
                    &text,
                    &format!(
                        "WITHSCORES SCORER {} {limit}",
                        random.pick(&["BM25STD", "BM25STD.NORM", "TFIDF"])
                    ),
                );
            }
        }
    }
}

#[test]
fn what_matches_all_the_time_is_found_once_while_documents_change() {
    for seed in 0..400 {
        let (mut random, keys) = (Random(seed), [8, 40, 150][seed as usize % 3]);
        let mut node = Node::new(&split(SCHEMA), 1 + seed as usize % 2).unwrap();
        (0..2 * keys).for_each(|_| change(&mut node, &mut random, keys, true));
        let query = Query::random(&mut random, seed as usize % 3);
        let mut always: BTreeSet<_> = scan(&node, &query).into_keys().collect();
        let mut between = |node: &mut Node| {
            for _ in 0..random.below(3) {
                change(node, &mut random, keys, true);
                let now = scan(node, &query);
                always.retain(|key| now.contains_key(key));
            }
        };
        let count = if seed % 5 < 2 { 3 } else { 1000 };
        let command = command("SEARCH", &query.text(), &format!("SCORER DOCSCORE LIMIT 0 {count}"));
        let answer = node.run(&command, [1, 12, 60, 150][seed as usize % 4], &mut between).unwrap();
        let (total, hits) = hits(&answer);
        assert!(total >= always.len(), "seed {seed}");
        assert!(hits.windows(2).all(|pair| pair[0].0 < pair[1].0), "seed {seed}");
        assert!(hits.iter().all(|(_, fields)| query.matches(fields)), "seed {seed}");
        for key in always.iter().filter(|key| hits.len() < count || **key <= hits[count - 1].0) {
            assert!(hits.iter().any(|(found, _)| found == key), "seed {seed}: {} misses {key}", query.text());
        }
    }
}

#[test]
fn a_run_begins_again_on_an_index_that_has_replaced_its_own() {
    let (mut node, mut random) = (Node::new(&split(SCHEMA), 1).unwrap(), Random(1));
    (0..100).for_each(|_| change(&mut node, &mut random, 50, false));
    let (query, mut steps) = (Query::Tag("red"), 0);
    let mut between = |node: &mut Node| {
        steps += 1;
        if steps == 5 {
            *node = Node::new(&split(SCHEMA), 1).unwrap();
            (0..30).for_each(|_| change(node, &mut random, 50, false));
        }
    };
    let answer = node.run(&command("SEARCH", &query.text(), "LIMIT 0 100"), 1, &mut between).unwrap();
    assert_eq!(hits(&answer).1, Vec::from_iter(scan(&node, &query)));
}

/// Returns how many steps a query takes, and its reply.
fn steps_of(node: &mut Node, query: &str, options: &str) -> (usize, Vec<u8>) {
    let mut steps = 1;
    let answer = node.run(&command("SEARCH", query, options), 1000, &mut |_| steps += 1).unwrap();
    (steps, answer)
}

#[test]
fn a_query_costs_what_it_returns() {
    let mut node = Node::new(&split(SCHEMA), 1).unwrap();
    for at in 0..30_000 {
        let tags = format!("{},user{}", TAGS[at % 2], at / 10);
        let value = Stored::hash(&["g", &tags, "n", &at.to_string(), "t", &format!("word{at}"), "v", "a"]);
        node.put(format!("doc:{at}").as_bytes(), value, None);
    }
    let cheap = [
        ("@g:{red}", ""),
        ("*", "LIMIT 0 0"),
        ("-@g:{red}", "SORTBY n DESC"),
        ("@n:[0 inf] *ord* @g:{user7}", ""),
        ("@g:{user7}=>[KNN 3 @v $v]", "PARAMS 2 v m"),
    ];
    for (query, options) in cheap {
        assert_eq!(steps_of(&mut node, query, options).0, 1, "{query}");
    }
    let (steps, reply) = steps_of(&mut node, "*ord*", "LIMIT 0 1");
    assert!(steps > 30 && hits(&reply).0 == 30_000);
}

#[test]
fn a_graph_finds_the_nearest_in_one_step_and_never_an_expired_one() {
    let schema =
        "i SCHEMA g TAG v VECTOR HNSW 10 TYPE INT8 DIM 4 DISTANCE_METRIC L2 EF_CONSTRUCTION 40 EF_RUNTIME 20";
    let (mut node, mut random) = (Node::new(&split(schema), 1).unwrap(), Random(7));
    let mut vector = || (0..4).map(|_| char::from(b'A' + random.below(58) as u8)).collect::<String>();
    for at in 0..5000 {
        let value = Stored::hash(&["g", TAGS[at % 2], "v", &vector()]);
        node.put(at.to_string().as_bytes(), value, (at % 3 == 0).then_some(5));
    }
    while node.indexes[0].has_work() {
        node.indexes[0].step(search::STEP);
    }
    node.keys.now_ms = 5;
    let mut found = 0;
    for _ in 0..20 {
        let options = format!("PARAMS 2 v {}", vector());
        let (steps, reply) = steps_of(&mut node, "@g:{red}=>[KNN 5 @v $v]", &options);
        let exact =
            hits(&steps_of(&mut node, "@g:{red}=>[KNN 5 @v $v HYBRID_POLICY ADHOC_BF]", &options).1).1;
        let (total, near) = hits(&reply);
        assert_eq!((steps, total), (1, 5));
        assert!(near.iter().all(|(key, _)| matches!(key.parse::<usize>().unwrap() % 6, 2 | 4)));
        found += near.iter().filter(|hit| exact.contains(hit)).count();
    }
    assert!(found >= 90, "{found} of 100");

    // Neither another field nor an expiry links the vector again.
    let (value, _) = node.keys.values.remove(&b"1"[..]).unwrap();
    let Stored::Hash(hash) = &value else { unreachable!() };
    let same = hash.as_ref().get(b"v", 0).unwrap().to_bytes();
    node.put(b"1", Stored::hash(&[&b"g"[..], b"new", b"v", &same]), Some(99));
    assert!(!node.indexes[0].has_work());
}

#[test]
fn many_graphs_in_one_run_find_the_nearest_also_if_one_has_them_all() {
    let schema = "i SCHEMA v VECTOR HNSW 8 TYPE INT8 DIM 4 DISTANCE_METRIC L2 EF_CONSTRUCTION 20";
    let (mut node, mut random) = (Node::new(&split(schema), 16).unwrap(), Random(7));
    let mut vector =
        |first: u8, width| (0..4).map(|_| char::from(first + random.below(width) as u8)).collect::<String>();
    for at in 0..3000 {
        let (key, vector) = if at < 100 {
            (format!("{{a}}{at}"), vector(b'0', 10))
        } else {
            (at.to_string(), vector(b'A', 58))
        };
        node.put(key.as_bytes(), Stored::hash(&["v", &vector]), None);
    }
    node.indexes.iter_mut().for_each(|index| index.step(usize::MAX));
    for (first, width) in [(b'0', 10), (b'A', 58)] {
        let mut found = 0;
        for _ in 0..10 {
            let options = format!("PARAMS 2 v {}", vector(first, width));
            let mut nearest = |query| hits(&steps_of(&mut node, query, &options).1).1;
            let (near, exact) = (nearest("*=>[KNN 10 @v $v]"), nearest("*=>[KNN 10 @v $v EF_RUNTIME 3000]"));
            found += near.iter().filter(|hit| exact.contains(hit)).count();
        }
        assert!(found >= 90, "{found} of 100");
    }
}
