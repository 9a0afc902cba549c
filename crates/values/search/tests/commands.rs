//! Commands and their replies, one line each.

use crate::support::{Node, Stored, bytes_of, show, slices, split};
use resp::{Protocol, Reply};
use search::{Definition, Family, Figures, InfoOptions, Part, Status};

pub fn node(definition: &str, documents: &[&str]) -> Node {
    let mut node = Node::new(&split(definition), 2).unwrap();
    for document in documents {
        let (key, rest) = document.split_once(' ').unwrap();
        let value = if rest.starts_with('{') {
            Stored::json(rest.as_bytes())
        } else {
            Some(Stored::hash(&split(rest)))
        };
        node.put(key.as_bytes(), value.unwrap(), None);
    }
    node
}

pub fn shop() -> Node {
    let schema = "i SCHEMA title TEXT WEIGHT 2 SORTABLE body TEXT INDEXEMPTY tags TAG INDEXMISSING INDEXEMPTY code TAG CASESENSITIVE \
        price NUMERIC place GEO v VECTOR FLAT 6 TYPE INT8 DIM 1 DISTANCE_METRIC L2 secret NUMERIC NOINDEX";
    let documents = [
        "a title 'Red apples' body 'the apples are running low' tags 'fruit, Dark Red' code Ab price 3 place 13.4,52.5 v a secret 2",
        "b title 'green pear' body 'low on red pears today' tags fruit,green code ab price 5.5 place 2.35,48.85 v c secret 1",
        "c title Äpfel body '' tags '' price -1 v f",
        "d title 'red wine' body 'a\\-b run' price 20",
        "bad title red price cheap",
    ];
    node(schema, &documents)
}

fn reply(node: &mut Node, line: &str) -> String {
    node.ask(&split(line)).map_or_else(|error| error.to_string(), |bytes| show(&bytes))
}

#[track_caller]
pub fn check(node: &mut Node, line: &str, expected: &str) {
    let reply = reply(node, line);
    let is_that_error = expected.starts_with("ERR") && reply.starts_with(expected);
    assert!(reply == expected || is_that_error, "{line}\n    gives {reply}\n      not {expected}");
}

/// Checks which keys each query finds.
#[track_caller]
pub fn finds(node: &mut Node, options: &str, cases: &[(&str, &str)]) {
    for (query, expected) in cases {
        let mut command = split(&format!("FT.SEARCH i query NOCONTENT SCORER DOCSCORE {options}"));
        command[2] = query.as_bytes().to_vec();
        match node.ask(&command).map(|bytes| show(&bytes)) {
            Ok(reply) => assert_eq!(
                reply.trim_end_matches(']').split_once(' ').map_or("", |it| it.1),
                *expected,
                "{query}"
            ),
            Err(error) => {
                assert!(expected.starts_with("ERR") && error.text().starts_with(expected), "{query}: {error}")
            }
        }
    }
}

#[test]
fn a_parameter_finds_the_document_with_its_text() {
    let texts = [
        "red fox",
        "Wi-Fi",
        "O'Brien",
        "hello?",
        " otter ",
        "up\\-down",
        "state of the",
        "@x:{y} | -z*",
        "“我用redis编程”",
    ];
    for (language, text) in ["english", "chinese"].into_iter().flat_map(|it| texts.map(|text| (it, text))) {
        let mut node = node(&format!("i LANGUAGE {language} SCHEMA t TEXT"), &["other t 'red badger'"]);
        node.put(b"typed", Stored::hash(&["t", text]), None);
        for query in ["$q", "@t:$q", "@t:($q)", "$q*", "*$q", "*$q*", "%$q%", "$q=>{$slop:0;$inorder:true}"] {
            let mut command = split(&format!("FT.SEARCH i {query} NOCONTENT DIALECT 2 PARAMS 2 q"));
            command.push(text.into());
            assert_eq!(show(&node.ask(&command).unwrap()), "[1 typed]", "{query} with {text} in {language}");
        }
    }
}

#[test]
fn a_parameter_is_one_clause_without_operators() {
    let cases = [
        ("$two", "a"),
        ("-$two", "b c d"),
        ("@body:$two", "a"),
        ("@title:$two", ""),
        ("$two=>{$inorder: true}", ""),
        ("($two)=>{$slop: 0}", ""),
        ("$begun*", "d"),
        ("$begun", ""),
        ("$either", ""),
        ("red $star", ""),
        ("$escaped", "d"),
    ];
    let options = "DIALECT 2 PARAMS 10 two 'low apple' begun 'red wi' either pear|wine star * escaped a-b";
    finds(&mut shop(), options, &cases);
}

#[test]
fn words() {
    let cases = [
        ("RED", "a b d"),
        ("äpfel", "c"),
        ("@title:red", "a d"),
        ("@title|body:pear", "b"),
        ("run", "a d"),
        ("\"run\"", "d"),
        ("the", ""),
        ("the pear", "b"),
        ("\"apples are running\"", "a"),
        ("\"apples apples\"", ""),
        ("'red wine'", "d"),
        ("a\\-b", "d"),
        ("app* | *ine", "a d"),
        ("*pfe*", "c"),
        ("w'?pf*l'", "c"),
        ("%wino%", "d"),
        ("%%gren%%", "a b d"),
        ("red ~wine", "a b d"),
        ("(pears low)=>{$slop: 0}", ""),
        ("(green today)=>{$slop: 9}", "b"),
        ("(green today)=>{$slop: 2}", ""),
        ("(pears low)=>{$slop: 1; $inorder: false}", "b"),
        ("(pears red)=>{$slop: 1; $inorder: true;}", ""),
        ("@body:\"\"", "c"),
        ("@title:''", "ERR Use `INDEXEMPTY`"),
        ("$word", "b"),
        ("$other", "ERR No such parameter `other`"),
        ("@nothing:red", "ERR Unknown field at offset 0 near nothing"),
        ("(red", "ERR Syntax error at offset 4"),
    ];
    finds(&mut shop(), "DIALECT 2 PARAMS 2 word Pear", &cases);
    finds(&mut shop(), "VERBATIM", &[("run", "d")]);
    finds(&mut shop(), "INFIELDS 1 body", &[("red", "b")]);
    finds(&mut shop(), "SLOP 1 INORDER", &[("low red", "b"), ("red low", "")]);
}

#[test]
fn dialects_bind_differently() {
    for (query, first, second) in [
        ("@title:red low", "", "a"),
        ("-red low", "c d", ""),
        ("red apples | \"green\" pear", "b", "a b"),
        ("@title:wine|low", "d", "a b d"),
        ("(@tags:{green})| -(@price:[(3 +inf])", "a b c", "a b c"),
        ("-(@tags:{green}) (@price:[0 10])", "a", "a"),
        ("@nothing:{a} | wine", "d", "ERR Unknown field"),
    ] {
        finds(&mut shop(), "", &[(query, first)]);
        finds(&mut shop(), "DIALECT 2", &[(query, second)]);
    }
}

#[test]
fn tags_numbers_places_and_vectors() {
    let cases = [
        ("@tags:{ dark red | GREEN }", "a b"),
        ("@tags:{\"dark red\"}", "a"),
        ("@tags:{dark\\ r*}", "a"),
        ("@tags:{*ee*}", "b"),
        ("@tags:{''}", "c"),
        ("@code:{Ab}", "a"),
        ("ismissing(@tags)", "d"),
        ("ismissing(@code)", "ERR 'ismissing' requires"),
        ("@price:[-inf (3]", "c"),
        ("@price:[($n inf]", "b d"),
        ("@price:[5.5]", "b"),
        ("@price>=$n @price<20", "a b"),
        ("@price!=3", "b c d"),
        ("@price:[1 x]", "ERR Syntax error at offset 10 near x]"),
        ("@price:{3}", "ERR Syntax error"),
        ("@secret:[0 9]", ""),
        ("@place:[13 52 100 km]", "a"),
        ("@place:[13 52 20000 mi]", "a b"),
        ("@v:[VECTOR_RANGE 4 $v]", "b c"),
        ("*=>[KNN 2 @v $v]", "b c"),
        ("@tags:{fruit}=>[KNN $n @v $v EF_RUNTIME 5]=>{$YIELD_DISTANCE_AS: d}", "b a"),
        ("*=>[KNN 0 @v $v]", ""),
        ("*=>[KNN 2 @v $long]", "ERR Error parsing vector similarity query: query vector blob size (2)"),
    ];
    finds(&mut shop(), "DIALECT 2 PARAMS 6 n 3 v d long dd", &cases);
    finds(&mut shop(), "FILTER price (3 +inf INKEYS 2 d a", &[("*", "d")]);
    finds(&mut shop(), "GEOFILTER place 2 49 50 km", &[("*", "b")]);
}

#[test]
fn hits() {
    let node = &mut shop();
    check(node, "FT.SEARCH i wine", "[1 d [title red wine body a\\-b run price 20]]");
    check(
        node,
        "FT.SEARCH i * SORTBY title RETURN 4 price AS p code LIMIT 0 2",
        "[4 b [p 5.5 code ab] a [p 3 code Ab]]",
    );
    check(node, "FT.SEARCH i * SORTBY secret DESC WITHSORTKEYS RETURN 0", "[4 a #2 b #1 c nil d nil]");
    check(node, "FT.SEARCH i red NOCONTENT", "[3 d a b]");
    check(
        node,
        "FT.SEARCH i 'red | pear=>{$weight: 0.1}' NOCONTENT SCORER DISMAX WITHSCORES",
        "[3 a 2 d 2 b 1]",
    );
    check(node, "FT.SEARCH i * LIMIT 0 0", "[4]");
    check(
        node,
        "FT.SEARCH i '*=>[KNN 2 @v $v AS d]' SORTBY price RETURN 1 d PARAMS 2 v d DIALECT 2",
        "[2 c [d 4] b [d 1]]",
    );
    check(node, "FT.SEARCH i * SORTBY nothing", "ERR Property `nothing` not loaded nor in schema");
    check(node, "FT.SEARCH i * EXPLAINSCORE", "ERR EXPLAINSCORE is not supported");
    let mut answer = node
        .run_in(Protocol::Resp3, &split("FT.SEARCH i @code:{ab} WITHSCORES RETURN 1 price"), 1, &mut |_| {})
        .unwrap();
    let results = "results [{id b score 1 extra_attributes {price 5.5} values []}]";
    assert_eq!(
        show(&bytes_of(&mut answer)),
        format!("{{attributes [] format STRING {results} total_results 1 warning []}}")
    );
}

#[test]
fn scores_are_those_that_clients_expect() {
    let alice = "b t 'Quick alice was beginning to get very tired of sitting by her quick sister on the bank, and of having nothing to do.'";
    let node = &mut node("i SCHEMA t TEXT", &["a t 'The quick brown fox jumps over the lazy dog'", alice]);
    for (scorer, hit) in [
        ("BM25STD", "b 0.2292"),
        ("BM25STD.NORM", "b 1"),
        ("TFIDF", "a 1"),
        ("TFIDF.DOCNORM", "a 0.14285714285714285"),
        ("BM25", "b 0.22471909420069797"),
        ("DISMAX", "b 2"),
        ("HAMMING", "a 0"),
    ] {
        let reply = reply(node, &format!("FT.SEARCH i quick WITHSCORES NOCONTENT LIMIT 0 1 SCORER {scorer}"));
        assert!(reply.starts_with(&format!("[2 {hit}")), "{scorer}: {reply}");
    }
}

#[test]
fn json_documents() {
    let schema = "i ON JSON SCHEMA $.name AS name TEXT $.tags[*] AS tags TAG $.on AS on TAG $.n AS n NUMERIC \
        $.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE";
    let a =
        r#"a {"name":["red fox","den"],"tags":["x,y","z"],"on":true,"n":[7,1],"v":[1,0],"more":{"k":null}}"#;
    let node = &mut node(schema, &[a, r#"b {"name":null,"n":4,"v":[0,1.5]}"#, r#"c {"n":"4"}"#, "hash n 4"]);
    let cases = [
        ("*", "a b"),
        ("@tags:{x\\,y} @on:{true}", "a"),
        ("@n:[0 2]", "a"),
        ("fox den", "a"),
        ("\"fox den\"", ""),
    ];
    finds(node, "", &cases);
    check(node, "FT.SEARCH i @n:[4] DIALECT 2", r#"[1 b [$ {"name":null,"n":4,"v":[0,1.5]}]]"#);
    check(
        node,
        "FT.SEARCH i fox RETURN 6 tags on $.more AS m $.none",
        r#"[1 a [tags x,y on 1 m {"k":null}]]"#,
    );
    check(node, "FT.SEARCH i fox RETURN 1 tags DIALECT 3", r#"[1 a [tags ["x,y","z"]]]"#);
    check(node, "FT.SEARCH i * SORTBY n LIMIT 0 1 NOCONTENT", "[2 b]");
    check(node, "FT.AGGREGATE i * LOAD 3 $.v[1] AS y APPLY @y*2 AS z", "[2 [y 0 z 0] [y 1.5 z 3]]");
}

#[test]
fn options_of_an_index() {
    let schema = "i PREFIX 2 p: q: FILTER '@n > 1 && !startswith(@__key, \"q:x\")' LANGUAGE_FIELD lang SCORE_FIELD s PAYLOAD_FIELD load \
        STOPWORDS 1 Foo SCHEMA t TEXT";
    let documents = [
        "p:1 n 2 t 'the Kinder' lang german s 0.5 load x",
        "q:1 n 2 t 'foo kinder'",
        "q:x n 2",
        "p:2 n 1",
        "r n 2",
    ];
    let node = &mut node(schema, &documents);
    finds(node, "", &[("*", "q:1 p:1"), ("the", "p:1"), ("foo", ""), ("kind", "p:1")]);
    check(node, "FT.SEARCH i the WITHPAYLOADS", "[1 p:1 x [n 2 t the Kinder lang german s 0.5]]");
    finds(
        &mut self::node("i LANGUAGE chinese SCHEMA t TEXT", &["a t 我喜欢编程"]),
        "",
        &[("编程", "a"), ("程编", "")],
    );
}

#[test]
fn definitions_are_refused_by_name() {
    for (line, error) in [
        ("i SCHEMA", "ERR Fields arguments are missing"),
        ("i TEMPORARY 5 SCHEMA t TEXT", "ERR TEMPORARY is not supported"),
        ("i SCHEMA t TEXT PHONETIC dm:en", "ERR PHONETIC is not supported"),
        ("i SCHEMA g GEOSHAPE", "ERR GEOSHAPE is not supported"),
        ("i SCHEMA t TEXT t TAG", "ERR Duplicate field in schema - t"),
        ("i ON JSON SCHEMA $[ TEXT", "ERR Invalid JSONPath `$[`"),
        ("i SCHEMA v VECTOR HNSW 2 DIM 4", "ERR Missing mandatory parameter"),
    ] {
        assert!(Definition::parse(slices(&split(line))).unwrap_err().text().starts_with(error), "{line}");
    }
    let definition = Definition::parse(slices(&split("i SCHEMA t TEXT"))).unwrap();
    let altered = definition.altered(Family::Redis, slices(&split("i SCHEMA ADD nostem TAG"))).unwrap();
    assert_eq!(Definition::parse(slices(&altered.arguments())), Ok(altered));
}

#[test]
fn info_has_the_schema_and_the_failures() {
    let (node, mut figures, mut bytes) = (shop(), Figures::default(), Vec::new());
    node.indexes.iter().for_each(|index| figures.add(&index.figures()));
    figures.encode(&mut bytes);
    let info = |protocol| {
        let mut reply = Reply::new(protocol);
        let status = Status { figures: Figures::decode(&bytes).unwrap(), ..Status::default() };
        search::write_info(&node.definition, &status, InfoOptions::default(), Family::Redis, &mut reply);
        show(&reply.to_vec())
    };
    for part in [
        "[index_name i index_options [] index_definition [key_type HASH prefixes [] default_score 1] attributes [[",
        "[identifier title attribute title type TEXT WEIGHT 2 SORTABLE]",
        "type VECTOR algorithm FLAT data_type INT8 dim 1 distance_metric L2]",
        "num_docs 4",
        "hash_indexing_failures 1 indexing 0 percent_indexed 1",
        "last indexing error Invalid numeric value in field `price` last indexing error key bad]",
    ] {
        assert!(info(Protocol::Resp2).contains(part), "{part}");
    }
    assert!(
        info(Protocol::Resp3)
            .contains("{identifier code attribute code type TAG SEPARATOR , flags [CASESENSITIVE]}")
    );
}

#[test]
fn pipelines() {
    let node = &mut shop();
    for (steps, expected) in [
        ("FILTER @price>4 SORTBY 2 @price DESC MAX 1", "[2 [price 20]]"),
        (
            "LOAD 1 * GROUPBY 0 REDUCE COLLECT 5 FIELDS * LIMIT 3 1 AS c",
            "[1 [c [[title red wine body a\\-b run price 20]]]]",
        ),
        ("LOAD 1 * FILTER @price>10", "[1 [price 20]]"),
        ("LIMIT 1 1 SORTBY 1 @price", "[4 [price 3]]"),
        ("LOAD * FILTER @price==20", "[1 [price 20 title red wine body a\\-b run]]"),
        (
            "GROUPBY 1 @code REDUCE COUNT 0",
            "[3 [code Ab __generated_aliascount 1] [code ab __generated_aliascount 1] [code nil __generated_aliascount 2]]",
        ),
        (
            "APPLY split(@tags) AS t GROUPBY 1 @t REDUCE MAX 1 price AS m FILTER @t=='fruit'",
            "[1 [t fruit m 5.5]]",
        ),
        (
            "GROUPBY 0 REDUCE QUANTILE 2 @price 0.5 AS q REDUCE COUNT_DISTINCTISH 1 @code AS d",
            "[1 [q 3 d 2]]",
        ),
        (
            "GROUPBY 0 REDUCE COLLECT 11 FIELDS 2 @__key @code SORTBY 2 @price DESC LIMIT 0 2 AS c",
            "[1 [c [[__key d] [__key b code ab]]]]",
        ),
        (
            "GROUPBY 1 @code REDUCE COUNT 0 AS c GROUPBY 1 @c REDUCE TOLIST 1 @code AS l",
            "[2 [c 1 l [Ab ab]] [c 2 l []]]",
        ),
        ("GROUPBY 1 @code APPLY @price AS p", "ERR Property `price` not loaded nor in schema"),
        ("GROUPBY 0 REDUCE MEDIAN 1 @price", "ERR No such reducer: MEDIAN"),
    ] {
        check(node, &format!("FT.AGGREGATE i * {steps}"), expected);
    }
    check(node, "FT.AGGREGATE i 'wine run' APPLY matched_terms() AS m", "[1 [m [wine run]]]");
    let hybrid = "FT.AGGREGATE i '(~pear)=>[KNN 2 @v $v AS d]' ADDSCORES SCORER BM25STD.NORM APPLY @__score-@d AS s PARAMS 2 v a DIALECT 2";
    check(node, hybrid, "[2 [__score 0 d 0 s 0] [__score 1 d 4 s -3]]");
}

#[test]
fn expressions() {
    let node = &mut shop();
    for (expression, expected) in [
        ("1 + 2 * 3 ^ 2 % 4 - -1", "4"),
        ("2^3^2", "512"),
        ("8/2/2 == 2 && !(1 > 2) || 0", "1"),
        ("\"a\" * 2", "nil"),
        ("\"10\" > 9", "1"),
        ("upper(substr(\"hällo\", 0, 3))", "HÄ"),
        ("format(\"%s%% of %s\", 1.5, strlen(\"abc\"))", "1.5% of 3"),
        ("case(exists(NULL), 1, to_number(\"2\"))", "2"),
        ("timefmt(month(1700000000))", "2023-11-01T00:00:00Z"),
        ("timefmt(1e300)", "nil"),
        ("timefmt(0, \"%!\")", "nil"),
        ("parsetime(\"2023-11-14\", \"%F\") == day(1700000000)", "1"),
        ("parsetime(\"2023-11-14T22:13:20Z\")", "1700000000"),
        ("dayofweek(0) + monthofyear(0) + dayofyear(0) + dayofmonth(0) + year(0)", "1975"),
        ("floor(geodistance(\"13.4,52.5\", 2.35, 48.85) / 1000)", "877"),
    ] {
        check(
            node,
            &format!("FT.AGGREGATE i wine APPLY '{expression}' AS x"),
            &format!("[1 [x {expected}]]"),
        );
    }
}

#[test]
fn a_key_in_two_parts_is_returned_once() {
    let mut node = node("i SCHEMA n NUMERIC", &["a n 1"]);
    for index in &mut node.indexes {
        index.update(b"a", slot::slot_of(b"a"), Stored::hash(&["n", "1"]).content(0), None);
    }
    check(&mut node, "FT.SEARCH i *", "[1 a [n 1]]");
    assert!(Part::decode(&[1; 40]).is_none());
}

#[test]
fn limits_are_errors() {
    let node = &mut shop();
    let nested = |depth: usize| format!("{}red{}", "(low ".repeat(depth), ")".repeat(depth));
    finds(node, "DIALECT 2", &[(&nested(127), "a b")]);
    for query in
        [nested(100_000), "-".repeat(1000), "red ".repeat(5000), "r* ".repeat(300), "x".repeat(2 << 20)]
    {
        finds(node, "DIALECT 2", &[(&query, "ERR Limit exceeded")]);
    }
    check(node, &format!("FT.AGGREGATE i * FILTER {}", "(".repeat(1000)), "ERR Limit exceeded");
    check(node, &format!("FT.AGGREGATE i wine APPLY 0{} AS x", "+1".repeat(30_000)), "[1 [x 30000]]");
    let doubling = "APPLY format(\"%s%s\",@title,@title) AS title ".repeat(40);
    check(node, &format!("FT.AGGREGATE i * {doubling}"), "ERR Limit exceeded");
    node.put(b"d", Stored::hash(&["title", &"x ".repeat(1_000_001)]), None);
    finds(node, "", &[("*", "a b c")]);
}
