//! The replies are those of Redis 8's documentation, and of the tests of its clients.

use crate::testing::TestNode;
use replication::Product;

const DOCUMENT: &str = r#"JSON.SET d $ '{"a":[1,2,3],"s":"é","n":2,"b":true,"o":{"a":"x","n":1.5}}'"#;
const NO_KEY: &str = "-ERR could not perform this operation on a key that doesn't exist";

/// Returns a reply that is one string.
fn bulk(text: &str) -> String {
    format!("${} {text}", text.len())
}

/// Runs cases on a node that has [`DOCUMENT`]. A reply that begins with `=` is a string.
#[track_caller]
fn check(mut node: TestNode, cases: &[(&str, &str)]) {
    node.check(DOCUMENT, "+OK");
    for (line, reply) in cases {
        node.check(line, &reply.strip_prefix('=').map_or(reply.to_string(), bulk));
    }
}

#[test]
fn values_are_read() {
    check(
        TestNode::new(),
        &[
            ("TYPE d", "+ReJSON-RL"),
            ("JSON.GET d .o", r#"={"a":"x","n":1.5}"#),
            ("JSON.GET d NOESCAPE $..a", r#"=[[1,2,3],"x"]"#),
            ("JSON.GET d ..n", "=2"),
            ("JSON.GET d $.none", "=[]"),
            ("JSON.GET d .none", "-ERR Path '.none' does not exist"),
            ("JSON.GET d .n s .n", r#"={".n":2,"s":"é"}"#),
            ("JSON.GET d .none $.n", r#"={".none":[],"$.n":[2]}"#),
            ("JSON.GET d '$.a.sum() * 2'", "=[12]"),
            ("JSON.GET d INDENT _ NEWLINE / SPACE + $.o", r#"=[/_{/__"a":+"x",/__"n":+1.5/_}/]"#),
            ("JSON.GET d $.none NEWLINE /", "=[]"),
            ("JSON.GET d INDENT", "-ERR syntax error"),
            ("JSON.GET d $[", "-ERR invalid JSONPath at position 3"),
            ("JSON.GET none", "$-1"),
            ("SET string v", "+OK"),
            ("JSON.MGET d none string $.n", "*3 $3 [2] $-1 $-1"),
            ("JSON.MGET d .none", "*1 $-1"),
            ("JSON.RESP d .o", "*5 +{ $1 a $1 x $1 n $3 1.5"),
        ],
    );
}

#[test]
fn facts_are_told_for_each_match() {
    check(
        TestNode::new(),
        &[
            (r#"JSON.RESP d '$["a","b"]'"#, "*2 *4 +[ :1 :2 :3 +true"),
            ("JSON.TYPE d $..n", "*2 $7 integer $6 number"),
            ("JSON.TYPE d", "=object"),
            ("JSON.TYPE d .none", "$-1"),
            ("JSON.ARRLEN d $..a", "*2 :3 $-1"),
            ("JSON.ARRLEN d", "-WRONGTYPE wrong type of path value - expected array but found object"),
            ("JSON.ARRLEN none", "$-1"),
            ("JSON.ARRLEN none $", NO_KEY),
            ("JSON.ARRLEN d .a more", "-ERR syntax error"),
            ("JSON.STRLEN d s", ":2"),
            ("JSON.OBJLEN d", ":5"),
            ("JSON.OBJLEN d .none", "$-1"),
            ("JSON.OBJKEYS d $.o", "*1 *2 $1 a $1 n"),
            ("JSON.ARRINDEX d $..a 3", "*2 :2 $-1"),
            ("JSON.ARRINDEX d a 3.0", ":-1"),
            ("JSON.ARRINDEX d a 3 0 -1", ":-1"),
            ("JSON.ARRINDEX d a 3 -1 0", ":2"),
            ("JSON.DEBUG MEMORY d $.a", "*1 :7"),
            ("JSON.DEBUG MEMORY none", ":0"),
            ("COMMAND GETKEYS JSON.DEBUG MEMORY d $", "*1 $1 d"),
            ("COMMAND GETKEYS JSON.MGET a b $", "*2 $1 a $1 b"),
            ("COMMAND GETKEYS JSON.MSET a $ 1 b $ 2", "*2 $1 a $1 b"),
        ],
    );
}

#[test]
fn values_are_set_merged_and_removed() {
    check(
        TestNode::new(),
        &[
            ("JSON.SET d $ 1 NX", "$-1"),
            ("JSON.SET none $ 1 XX", "$-1"),
            ("JSON.SET none $.a 1", "-ERR new objects must be created at the root"),
            ("JSON.SET d $ 1 NX XX", "-ERR syntax error"),
            ("JSON.SET d $ [1.5] FORMAT JSON", "-ERR the option FORMAT of JSON commands is not supported"),
            ("JSON.SET d $ [1,", "-ERR EOF while parsing a value at line 1 column 3"),
            ("JSON.SET d $.n 1 NX", "$-1"),
            ("JSON.SET d $.new 1 XX", "$-1"),
            ("JSON.SET d $.x.y 1", "$-1"),
            ("JSON.SET d $.a[3] 1", "-ERR array index out of range"),
            ("JSON.SET d .a[-4] 1 NX", "-ERR array index out of range"),
            ("JSON.MERGE d $.none[0] 1", "-ERR array index out of range"),
            ("JSON.MSET d $.a[3] 1", "-ERR array index out of range"),
            ("JSON.SET d $.a[3] 1 XX", "$-1"),
            ("JSON.SET d $.a[0] 1 NX", "$-1"),
            ("JSON.SET d $.a[?(@>9)] 1", "-ERR wrong static path"),
            ("JSON.MERGE d $..none 1", "-ERR wrong static path"),
            ("JSON.SET d $.o.new {} NX", "+OK"),
            ("JSON.SET d $..a 0", "+OK"),
            (r#"JSON.MERGE d $ '{"s":null,"o":{"new":{"x":1,"y":null}},"b":[null]}'"#, "+OK"),
            ("JSON.MERGE d $.m 8", "+OK"),
            ("JSON.GET d", r#"={"a":0,"n":2,"b":[null],"o":{"a":0,"n":1.5,"new":{"x":1}},"m":8}"#),
            ("JSON.CLEAR d $.*", ":4"),
            ("JSON.GET d", r#"={"a":0,"n":0,"b":[],"o":{},"m":0}"#),
            ("JSON.FORGET d $.none", ":0"),
            ("JSON.DEL d .a", ":1"),
            ("JSON.DEL d $..*", ":4"),
            ("EXISTS d", ":0"),
            ("JSON.DEL d", ":0"),
            ("JSON.CLEAR d", NO_KEY),
            ("JSON.MERGE d $ {}", "+OK"),
            ("JSON.DEL d $.none", ":0"),
            ("JSON.DEL d", ":1"),
        ],
    );
}

#[test]
fn fpha_makes_arrays_of_floats() {
    check(
        TestNode::new(),
        &[
            ("JSON.SET f $ [[1,4e3],[5,6.0]] NX FPHA FP16", "+OK"),
            ("JSON.SET f $ [1.5] FPHA FP64 NX", "$-1"),
            ("JSON.SET f $[1] [7,0.5] fpha bf16 XX", "+OK"),
            ("JSON.SET f $ [1e5] FPHA FP16", "-ERR value out of range"),
            ("JSON.SET f $[0] [1e39] FPHA FP32", "-ERR value out of range"),
            ("JSON.SET f $ [1.5] FPHA FP8", "-ERR syntax error"),
            ("JSON.SET f $ [1.5] FPHA", "-ERR syntax error"),
            ("JSON.GET f", "=[[1.0,4000.0],[7.0,0.5]]"),
        ],
    );
}

#[test]
fn values_are_changed_in_place() {
    check(
        TestNode::new(),
        &[
            ("JSON.NUMINCRBY d $..n 1", "=[3,2.5]"),
            ("JSON.NUMMULTBY d ..n 2", "=5.0"),
            ("JSON.NUMPOWBY d $.* 2", "=[null,null,36,null,null]"),
            (
                "JSON.NUMINCRBY d .s 1",
                "-WRONGTYPE wrong type of path value - expected a number but found string",
            ),
            (
                "JSON.NUMINCRBY d .n true",
                "-WRONGTYPE wrong type of path value - expected a number but found boolean",
            ),
            ("JSON.NUMPOWBY d $..n 99", "-ERR numeric overflow"),
            ("JSON.NUMMULTBY d $..n 1e308", "-ERR result is not a number"),
            ("JSON.NUMINCRBY d $.a[0,0] 1", "=[2,2]"),
            ("JSON.TOGGLE d $.b", "*1 :0"),
            ("JSON.TOGGLE d .b", "=true"),
            ("JSON.TOGGLE d .s", "-ERR Path '.s' is not a bool"),
            (r#"JSON.STRAPPEND d $..* '"\n"'"#, "*10 $-1 :3 $-1 $-1 $-1 $-1 $-1 $-1 :2 $-1"),
            ("JSON.ARRAPPEND d $..a 4 [5]", "*2 :5 $-1"),
            ("JSON.ARRINSERT d .a -1 0", ":6"),
            ("JSON.ARRINSERT d $..* 2 0", "-ERR index out of bounds"),
            ("JSON.ARRPOP d .a", "=[5]"),
            ("JSON.ARRPOP d $.a -99", "*1 $1 2"),
            ("JSON.ARRTRIM d .a 1 -2", ":2"),
            ("JSON.GET d", r#"={"a":[3,4],"s":"é\n","n":36,"b":true,"o":{"a":"x\n","n":5.0}}"#),
            ("JSON.ARRTRIM d .a 2 1", ":0"),
            ("JSON.ARRPOP d .a", "$-1"),
            ("JSON.ARRPOP d .none", "-ERR Path '.none' does not exist"),
            ("JSON.ARRPOP none", NO_KEY),
        ],
    );
}

#[test]
fn resp3_has_numbers_and_nested_types() {
    check(
        TestNode::resp3(),
        &[
            ("JSON.NUMINCRBY d $..n 1", "*2 :3 ,2.5"),
            ("JSON.NUMINCRBY d .n 1", "*1 :4"),
            ("JSON.TYPE d $.n", "*1 *1 $7 integer"),
            ("JSON.TYPE d .n", "*1 $7 integer"),
            ("JSON.TYPE none", "*1 _"),
            ("JSON.RESP d .o.n", ",2.5"),
            ("JSON.ARRLEN d $..a", "*2 :3 _"),
        ],
    );
}

#[test]
fn mset_sets_all_or_nothing() {
    check(
        TestNode::new(),
        &[
            ("JSON.MSET d $.n 1 d", "-ERR wrong number of arguments for 'json.mset' command"),
            ("JSON.MSET d $.o 7 e $ {} d $.new 1 d $.o.n 1", "-ERR Path '$.o.n' does not exist"),
            ("JSON.MSET d $ 7 e $.a 1", "-ERR new objects must be created at the root"),
            ("JSON.MGET d e .", r#"*2 $59 {"a":[1,2,3],"s":"é","n":2,"b":true,"o":{"a":"x","n":1.5}} $-1"#),
            ("JSON.MSET d $.n 7 e $ {} e $.a [] d $.o 1", "+OK"),
            (r#"JSON.MGET d e '$["n","o","a"]'"#, "*2 $13 [7,1,[1,2,3]] $4 [[]]"),
        ],
    );
}

#[test]
fn other_types_are_refused() {
    let mut node = TestNode::new();
    node.check("SET k v", "+OK");
    for line in [
        "JSON.SET k $ 1",
        "JSON.MSET k $ 1",
        "JSON.MERGE k $ 1",
        "JSON.DEL k",
        "JSON.GET k",
        "JSON.TOGGLE k $",
    ] {
        node.check(line, "-WRONGTYPE Operation against a key holding the wrong kind of value");
    }
}

#[test]
fn a_key_keeps_its_expiry_in_every_form() {
    let mut node = TestNode::new();
    let long = format!("'\"{}\"'", "x".repeat(20_000));
    node.check(DOCUMENT, "+OK");
    node.check("EXPIRE d 100", ":1");
    for line in [
        "SET d $.s LONG",
        "DEL d $.s",
        "SET d $ LONG",
        "SET d $ LONG",
        "MSET d $ {}",
        "MERGE d $ LONG",
        "MERGE d $ 1",
    ] {
        assert!(!node.run(&format!("JSON.{}", line.replace("LONG", &long))).starts_with('-'), "{line}");
        node.check("TTL d", ":100");
    }
}

#[test]
fn only_a_change_is_logged_and_has_an_event() {
    let mut node = TestNode::new();
    for (line, expected) in [
        (DOCUMENT, "new json.set"),
        ("JSON.SET d $.n 1 NX", ""),
        ("JSON.TOGGLE d $.n", ""),
        ("JSON.TOGGLE d $.b", "json.toggle"),
        ("JSON.MSET d $.n 1 e $ [1]", "json.mset new json.mset"),
        ("JSON.ARRPOP e", "json.arrpop"),
        ("JSON.ARRPOP e", ""),
        ("JSON.DEL e", "json.del del"),
        ("JSON.DEL d $.*", "json.del del"),
    ] {
        let (dirty, events) = node.events(line);
        let names: Vec<_> = events.iter().map(|one| one.event.name()).collect();
        assert_eq!((names.join(" ").as_str(), dirty > 0), (expected, !expected.is_empty()), "{line}");
    }
}

#[test]
fn a_replica_has_no_limit_on_work() {
    let mut node = TestNode::new();
    node.check(&format!("JSON.SET d $ {}0{}", "[".repeat(60), "]".repeat(60)), "+OK");
    let line = "JSON.DEL d $..[?$..[?$..[?@..x]]]";
    node.check(line, "-ERR the path needs too much work for a document of this size");
    node.follow_a_primary();
    node.check(line, ":0");
}

#[test]
fn a_write_that_differs_in_valkey_fails_only_in_its_stream() {
    let mut node = TestNode::new();
    node.check(DOCUMENT, "+OK");
    node.follow(Product::Valkey);
    node.check("JSON.ARRTRIM d .a 0 1", ":2");
    assert!(node.run("JSON.ARRTRIM d .a 1 -1").contains("another effect on the Valkey primary"));
    node.follow_a_primary();
    node.check("JSON.ARRTRIM d .a 1 -1", ":1");
}

#[test]
fn a_pattern_is_compiled_once_for_all_documents() {
    let mut node = TestNode::new();
    node.check(r#"JSON.SET d $ '["A"]'"#, "+OK");
    let line = format!(r#"JSON.MGET {}'$[?(@ =~ "(?i)^[a-m]")]'"#, "d ".repeat(50));
    node.check(&line, &format!("*50{}", r#" $5 ["A"]"#.repeat(50)));
}

#[test]
fn a_write_that_differs_in_redis_json_fails_in_its_stream() {
    let (none, stack, both) = ([false, false], [true, false], [true, true]);
    for (line, expected) in [
        ("JSON.SET d $.a[-11] 0", none),
        ("JSON.SET d $.a[-12] 0", both),
        ("JSON.DEL d $.a[?(@>1)]", none),
        ("JSON.DEL d $.a[?(@>0)]", stack),
        ("JSON.DEL d $.o[?(@>0)]", stack),
        ("JSON.DEL d $.a[?($.a[*]==@)].x", stack),
        ("JSON.DEL d $.n[?(@==2)]", both),
        ("JSON.DEL d $.n[?(@==3)]", none),
        ("JSON.DEL d $.a[?(@.x==@.y)]", both),
        ("JSON.DEL d $[?(@>false)]", both),
        ("JSON.DEL d $.a[?(false)]", both),
        ("JSON.NUMINCRBY d $.a..[?(@==1)] 1", both),
        ("JSON.NUMINCRBY d $.a[0,0] 1", both),
        ("JSON.NUMINCRBY d $..* 1", none),
        ("JSON.NUMINCRBY d $.n 9223372036854775807", both),
        ("JSON.NUMPOWBY d $.n -1", both),
        ("JSON.SET d $..* [1]", both),
        (r#"JSON.SET d '$["a\\b"]' 1"#, both),
        (r#"JSON.SET d '$[" a"]' 1"#, both),
        (r#"JSON.DEL d '$.a[?(@ == " x")]'"#, both),
        (r#"JSON.SET d '$["a b" ]' 1"#, none),
        ("JSON.MSET d $.x {} d $.x.y 1", both),
        ("JSON.MSET d $.x {} d $.xy 1", none),
    ] {
        let fails = [Product::RedisBefore8, Product::Redis].map(|product| {
            let mut node = TestNode::new();
            node.check(DOCUMENT, "+OK");
            node.check("JSON.SET d $.a [0,1,2,3,4,5,6,7,8,9,10]", "+OK");
            node.follow(product);
            node.run(line).contains("another effect in RedisJSON")
        });
        assert_eq!(fails, expected, "{line}");
    }
}

#[test]
fn the_arguments_tell_whether_an_mset_is_the_same_in_redis_json() {
    for (line, expected) in [
        ("JSON.MSET d $.a 1 d $.b[-1] 1 e $ 1", true),
        ("JSON.MSET d $.x {} d $.x.y 1", false),
        ("JSON.MSET d $.a 1 e $..b 1", false),
        ("JSON.MSET d $[ 1", false),
    ] {
        let batch = resp::OwnedBatch::of(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(
            super::portable::is_portable_mset(batch.args(0), json::Origin::Ringslot),
            expected,
            "{line}"
        );
    }
}

#[test]
fn a_write_is_logged_so_that_redis_json_does_the_same() {
    let mut node = TestNode::new();
    node.check(DOCUMENT, "+OK");
    for (line, log) in [
        ("JSON.NUMINCRBY d $..n 1", "JSON.NUMINCRBY d $..n 1"),
        ("JSON.SET d .a[-2] 5", "JSON.SET d .a[-2] 5"),
        ("JSON.NUMINCRBY d $.a[0,0] 1", r#"JSON.SET d $["a"][0] 2"#),
        ("JSON.DEL d $.a[?(@<5)]", r#"JSON.DEL d $["a"][2] ; JSON.DEL d $["a"][0]"#),
        ("JSON.ARRAPPEND d $[?(@[0])] 6 7", r#"JSON.ARRAPPEND d $["a"] 6 7"#),
        ("JSON.ARRTRIM d $[?(@[0])] 1 1", r#"JSON.ARRTRIM d $["a"] 1 1"#),
        ("JSON.SET d $.*.new 1 NX", r#"JSON.SET d $["o"]["new"] 1"#),
        ("JSON.MERGE d $.a@b 1", r#"JSON.MERGE d $["a@b"] 1"#),
        (
            "JSON.MSET d $.x {} d $.x.y 1 e $ 1",
            r#"JSON.SET d $["x"] {} ; JSON.SET d $["x"]["y"] 1 ; JSON.SET e $ 1"#,
        ),
        ("JSON.SET d $ [1,2.5] FPHA FP32", "JSON.SET d $ [1.0,2.5]"),
        ("JSON.DEL d $.*", "JSON.DEL d"),
        ("JSON.SET d $ {}", "JSON.SET d $ {}"),
        (r#"JSON.SET d '$[" a"]' 1"#, r#"JSON.SET d $ {" a":1}"#),
        ("JSON.SET d $ {}", "JSON.SET d $ {}"),
        (r#"JSON.SET d '$["\n"]' 1"#, r#"JSON.SET d $ {"\n":1}"#),
    ] {
        node.check_log(line, log);
    }
}

#[test]
fn an_emptied_document_stays_if_it_does_on_the_primary() {
    for (product, name, ttl) in [
        (Some(Product::RedisBefore8), "JSON.DEL", ":100"),
        (Some(Product::Valkey), "JSON.FORGET", ":100"),
        (Some(Product::Redis), "JSON.DEL", ":-2"),
        (Some(Product::Ringslot), "JSON.DEL", ":-2"),
        (Some(Product::Ringslot), "jSoN.DEL", ":100"),
        (None, "jSoN.DEL", ":-2"),
    ] {
        let mut node = TestNode::new();
        node.check("JSON.SET d $ [1]", "+OK");
        node.check("EXPIRE d 100", ":1");
        product.into_iter().for_each(|product| node.follow(product));
        node.check_log(
            &format!("{name} d $[0]"),
            if ttl == ":-2" { "JSON.DEL d" } else { "JSON.SET d $ []" },
        );
        node.check("TTL d", ttl);
    }
}
