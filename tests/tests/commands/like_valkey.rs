//! Search and JSON on a node that announces Valkey. The forms are those that GLIDE, mem0 and Haystack read.

use super::search::{call, total};
use ringslot_tests::client::Client;
use ringslot_tests::replicas::{follow, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;

pub fn announce_valkey(client: &mut Client) {
    client.call(&["CONFIG", "SET", "announce-server", "valkey 9.1.0"]).ok();
}

/// Shows a reply that may have only arrays, texts, integers and nulls.
fn flat(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(flat).collect::<Vec<_>>().join(" ")),
        Value::Integer(number) => format!(":{number}"),
        Value::Null => "null".into(),
        Value::Map(_) | Value::Set(_) | Value::Double(_) => panic!("Valkey sends no {value:?}"),
        text => text.text(),
    }
}

#[track_caller]
fn check(client: &mut Client, cases: &[(&str, &str)]) {
    for (line, expected) in cases {
        assert_eq!(flat(&call(client, line)), *expected, "{line}");
    }
}

#[test]
fn search_answers_with_arrays_and_the_errors_of_valkey() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    announce_valkey(&mut client);
    call(&mut client, "HELLO 3");
    let create =
        "FT.CREATE i SCHEMA u TAG n NUMERIC v VECTOR HNSW 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2 SORTABLE";
    check(
        &mut client,
        &[
            ("FT.INFO i", "Index with name 'i' not found in database 0"),
            (create, "OK"),
            (create, "Index i in database 0 already exists."),
            ("HSET a u ada n 3 v a", ":3"),
            ("FT._LIST", "[i]"),
            ("FT.SEARCH i @u:{$u} PARAMS 2 u ada NOCONTENT ALLSHARDS CONSISTENT", "[:1 a]"),
            ("FT.SEARCH i @u:{$u} PARAMS 2 u ada NOCONTENT DIALECT 1", "[:0]"),
            (
                "FT.SEARCH i @u:{ada}=>[KNN\t1\t@v\t$v] PARAMS 2 v c RETURN 3 __v_score AS score",
                "[:1 a [__v_score 4]]",
            ),
            ("FT.SEARCH i * SORTBY n WITHSORTKEYS", "[:1 a #3 [n 3 u ada v a]]"),
            ("FT.AGGREGATE i * GROUPBY 1 @u REDUCE COUNT 0 AS all", "[:1 [u ada all 1]]"),
            ("FT.INFO i PRIMARY", "ERR PRIMARY option is not valid in this configuration"),
            ("FT.INFO i SOON", "ERR Unknown argument `SOON`"),
            ("FT.ALIASDEL none", "Alias does not exist"),
        ],
    );
    let info = flat(&call(&mut client, "FT.INFO i LOCAL SOMESHARDS"));
    for part in [
        "type TAG SEPARATOR , CASESENSITIVE 0]",
        "index [dimensions :1 distance_metric L2 data_type UINT8 algorithm [name HNSW m :16",
        "num_docs :1",
        "mutation_queue_size 0",
    ] {
        assert!(info.contains(part), "{part}: {info}");
    }
}

#[test]
fn json_is_read_as_in_valkey() {
    let server = Setup::subject(1).start();
    let mut client = server.client();
    announce_valkey(&mut client);
    call(&mut client, "HELLO 3");
    check(
        &mut client,
        &[
            (r#"JSON.SET d $ {"a":1.5,"b":{"a":[7,8]}}"#, "OK"),
            ("JSON.TYPE d .a", "number"),
            ("JSON.TYPE none $", "null"),
            ("JSON.ARRLEN none $", "null"),
            ("JSON.ARRLEN d ..a", ":2"),
            ("JSON.OBJLEN d $..", "[:2 :1 null]"),
            ("JSON.OBJLEN d .c", "ERR Path '.c' does not exist"),
            ("JSON.OBJKEYS d $.*", "[[] [a]]"),
            ("JSON.GET d $a", "[1.5]"),
            ("JSON.ARRINDEX d .b.a 8 -5 -1", ":1"),
            ("JSON.RESP d", "[{ [a 1.5] [b [{ [a [[ :7 :8]]]]]"),
            ("JSON.DEBUG FIELDS d", ":5"),
            ("JSON.DEBUG FIELDS d $..a", "[:1 :2]"),
            ("JSON.DEBUG DEPTH d", ":3"),
            ("JSON.DEBUG MEMORY none", "null"),
            ("JSON.DEL d $..", "ERR invalid JSONPath at position 4"),
        ],
    );
    assert!(call(&mut client, "INFO modules").text().contains("module:name=json,"));
}

#[test]
fn a_write_means_the_same_on_a_replica_that_announces_another_server() {
    let document = r#"{"s":"x","b":true,"f":1.5,"l":[[1,2],[3]],"o":{"p":{"n":1},"q":{}}}"#;
    // Each write, and what the document then has in Redis and in Valkey.
    let writes = [
        ("JSON.CLEAR d $[\"s\",\"b\",\"f\"]", r#""s":"x","b":true,"f":0,"#, r#""s":"","b":false,"f":0.0,"#),
        ("JSON.NUMINCRBY d .f 0.5", r#""f":2.0,"#, r#""f":2,"#),
        ("JSON.ARRTRIM d $.l -1 5", r#""l":[[3]]"#, r#""l":[[1,2],[3]]"#),
        ("JSON.ARRTRIM d $.l 0 -1", r#""l":[[1,2],[3]]"#, r#""l":[]"#),
        ("JSON.SET d $.o.*.n 2", r#"{"n":2},"q":{}"#, r#"{"n":2},"q":{"n":2}"#),
        ("JSON.MSET d $s 2", r#""$s":2"#, r#"{"s":2"#),
        ("JSON.SET d $s 2", r#""$s":2"#, r#"{"s":2"#),
        ("JSON.DEL d $.*", "null", "{}"),
    ];
    for is_valkey in [false, true] {
        let setup = Setup::subject(1).with("repl-diskless-sync-delay", "0");
        let (primary, replica) = (setup.clone().start(), setup.start());
        let (mut client, mut copy) = (primary.client(), replica.client());
        announce_valkey(if is_valkey { &mut client } else { &mut copy });
        follow(&mut copy, primary.port());
        wait_in_sync(&mut client, &mut copy);
        for (write, in_redis, in_valkey) in writes {
            call(&mut client, &format!("JSON.SET d $ {document}")).ok();
            assert!(!call(&mut client, write).is_error(), "{write}");
            wait_in_sync(&mut client, &mut copy);
            let [here, there] = [&mut client, &mut copy].map(|client| flat(&call(client, "JSON.GET d")));
            assert!(
                here == there && here.contains(if is_valkey { in_valkey } else { in_redis }),
                "{write}: {here} {there}"
            );
        }
        call(&mut client, "FT.CREATE i ON JSON SCHEMA $.t AS t TAG").ok();
        call(&mut client, "FT.ALTER i SCHEMA ADD $.t AS u TAG").ok();
        call(&mut client, "FT.CREATE j ON JSON SCHEMA $.t AS t TAG").ok();
        call(&mut client, r#"JSON.SET d $ {"t":"a,b"}"#).ok();
        wait_in_sync(&mut client, &mut copy);
        for client in [&mut client, &mut copy] {
            let totals = [("i", "@u:{a}"), ("j", "@t:{a}")].map(|(index, query)| total(client, index, query));
            assert_eq!(totals, [i64::from(is_valkey); 2]);
        }
    }
}

#[test]
fn a_legacy_path_answers_for_the_first_array_and_numbers_come_as_text() {
    let server = Setup::subject(1).start();
    let mut client = server.client();
    announce_valkey(&mut client);
    call(&mut client, "HELLO 3");
    check(
        &mut client,
        &[
            ("JSON.SET d $ [[],[1],[2,3],4e300]", "OK"),
            ("JSON.ARRPOP d [*]", "1"),
            ("JSON.ARRAPPEND d [*] 5", ":1"),
            ("JSON.NUMINCRBY d [2][0] 1.5", "3.5"),
            ("JSON.NUMMULTBY d $[3,0] 2", "[8e+300,null]"),
        ],
    );
}
