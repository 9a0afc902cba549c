//! Indexes on a node: in files, backups and replicas, and beside users, cursors and `maxmemory`. The crate `search` tests the
//! language, and the simulator compares queries with a scan.

use ringslot_tests::client::Client;
use ringslot_tests::replicas::{count, follow, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::Setup;
use ringslot_tests::values::args;
use ringslot_tests::wait;
use std::time::Duration;

pub const CREATE: &str = "FT.CREATE books PREFIX 1 book: SCHEMA title TEXT shelf TAG year NUMERIC";

/// Gives the books a vector: the four digits of their year.
pub const ADD_VECTOR: &str =
    "FT.ALTER books SCHEMA ADD year AS v VECTOR FLAT 6 TYPE UINT8 DIM 4 DISTANCE_METRIC L2";

pub fn call(client: &mut Client, line: &str) -> Value {
    client.call(&args(line))
}

/// Returns the command that writes a book.
pub fn book(at: usize) -> Vec<Vec<u8>> {
    let words = ["rivers", "running", "stones", "night", "glass"];
    let title = format!("{},{},{}", words[at % 5], words[at % 3], "long,".repeat(at % 7));
    args(&format!("HSET book:{at} title {title} shelf s{} year {}", at % 10, 1900 + at % 100))
}

fn add_books(client: &mut Client, numbers: std::ops::Range<usize>) {
    let replies = client.pipeline(&numbers.map(book).collect::<Vec<_>>());
    assert_eq!(replies.into_iter().find(Value::is_error), None);
}

pub fn total(client: &mut Client, index: &str, query: &str) -> i64 {
    call(client, &format!("FT.SEARCH {index} {query} LIMIT 0 0")).items()[0].integer()
}

#[test]
fn answers_do_not_depend_on_the_number_of_cores() {
    let [one, four] = [1, 4].map(|cores| {
        let server = Setup::subject(cores).start();
        let mut client = server.client();
        add_books(&mut client, 0..300);
        call(&mut client, CREATE).ok();
        add_books(&mut client, 300..600);
        [
            "FT.SEARCH books run|glass WITHSCORES LIMIT 5 20",
            "FT.SEARCH books @shelf:{s3} SORTBY year DESC RETURN 1 year",
            "FT.AGGREGATE books rivers GROUPBY 1 @shelf REDUCE AVG 1 @year AS mean SORTBY 2 @shelf ASC",
        ]
        .map(|line| call(&mut client, line))
    });
    assert!(one.iter().all(|reply| reply.items().len() > 4), "{one:?}");
    assert_eq!(one, four);
}

#[test]
fn indexes_and_aliases_are_in_files_and_on_replicas() {
    for format in ["rdb", "native"] {
        let setup = Setup::subject(3).with("repl-diskless-sync-delay", "0").with("snapshot-format", format);
        let (primary, replica) = (setup.with("appendonly", "yes").start(), Setup::subject(2).start());
        let (mut client, mut copy) = (primary.client(), replica.client());
        call(&mut copy, "FT.CREATE stale SCHEMA a TAG").ok();
        call(&mut client, CREATE).ok();
        call(&mut client, "FT.ALIASADD shop books").ok();
        call(&mut client, "FT.SYNUPDATE shop dark night dusk").ok();
        add_books(&mut client, 0..200);
        follow(&mut copy, primary.port());
        wait_in_sync(&mut client, &mut copy);
        for line in [
            "FT.ALTER books SCHEMA ADD language TAG",
            "FT.SYNUPDATE shop dark SKIPINITIALSCAN Gloom",
            "HSET book:1 language nl",
            r#"JSON.SET note:1 $ {"tags":["a","b"]}"#,
            "FT.CREATE notes ON JSON PREFIX 1 note: SCHEMA $.tags[*] AS tags TAG",
            "FT.CREATE tens PREFIX 1 book:19 SCHEMA shelf TAG",
            "FT.DROPINDEX tens DD",
        ] {
            assert!(!call(&mut client, line).is_error(), "{line}");
        }
        let check = |client: &mut Client| {
            assert_eq!(
                call(client, "FT._LIST").items().iter().map(Value::text).collect::<Vec<_>>(),
                ["books", "notes"]
            );
            let totals = [("shop", "*"), ("shop", "@language:{nl}"), ("notes", "@tags:{b}")]
                .map(|(index, query)| total(client, index, query));
            assert_eq!((totals, call(client, "DBSIZE").integer()), ([189, 1, 1], 190), "{format}");
            assert_eq!(["night", "dusk", "gloom"].map(|word| total(client, "books", word)), [38; 3]);
            assert_eq!(call(client, "FT.SYNDUMP shop").items().len(), 6);
        };
        wait_in_sync(&mut client, &mut copy);
        check(&mut client);
        check(&mut copy);

        let primary = primary.crash().start_again();
        check(&mut primary.client());
        call(&mut primary.client(), "SAVE").ok();
        let primary = primary.stop().with("appendonly", "no").start_again();
        let mut client = primary.client();
        check(&mut client);
        call(&mut client, "FLUSHALL").ok();
        assert_eq!(call(&mut client, "FT.INFO shop"), Value::Error("Unknown index name".into()));
    }
}

#[test]
fn a_user_needs_every_key_that_an_index_may_have() {
    let server = Setup::subject(2).start();
    let mut admin = server.client();
    call(&mut admin, CREATE).ok();
    call(&mut admin, "FT.ALIASADD shop books").ok();
    call(&mut admin, ADD_VECTOR).ok();
    add_books(&mut admin, 0..3);
    for (rules, reads, deletes) in [
        ("~book:1*", false, false),
        ("~book:", false, false),
        ("~book:?*", false, false),
        ("%W~book:*", false, false),
        ("%R~b*", true, false),
        ("~book:*", true, true),
    ] {
        call(&mut admin, &format!("ACL SETUSER app reset on nopass +@all {rules}")).ok();
        let mut client = server.client();
        call(&mut client, "AUTH app any").ok();
        let script = "EVAL return(redis.call('ft.search','books','*')) 0";
        for line in [
            "FT.SEARCH shop *",
            "FT.AGGREGATE books * LOAD *",
            "FT.HYBRID shop SEARCH * VSIM @v 1900",
            "FT.INFO books",
            "FT.ALIASUPDATE shop books",
            "FT.ALIASLIST books",
            "FT.SYNUPDATE shop light glass",
            "FT.SYNDUMP shop",
            script,
        ] {
            assert_eq!(call(&mut client, line).is_error(), !reads, "{rules}: {line}");
        }
        let replies = client.pipeline(&["MULTI", "FT.SEARCH books *", "EXEC"].map(args));
        assert_eq!(replies[2].items()[0].is_error(), !reads, "{rules}");
        assert_eq!(call(&mut client, "FT.DROPINDEX books DD").is_error(), !deletes, "{rules}");
        assert_eq!(call(&mut admin, "DBSIZE").integer(), if deletes { 0 } else { 3 });
    }
    assert!(
        format!(
            "{:?}",
            call(&mut admin, "ACL LOG 1").items()[0].items().iter().map(Value::text).collect::<Vec<_>>()
        )
        .contains("book:*")
    );
}

#[test]
fn an_index_lists_its_own_aliases() {
    let server = Setup::subject(1).start();
    let mut client = server.client();
    for line in [CREATE, "FT.CREATE other SCHEMA a TAG", "FT.ALIASADD shop books", "FT.ALIASADD all books"] {
        call(&mut client, line).ok();
    }
    assert_eq!(call(&mut client, "FT.ALIASLIST other"), Value::Array(vec![]));
    for line in ["FT.ALIASLIST shop", "FT.ALIASLIST none"] {
        assert_eq!(call(&mut client, line), Value::Error("Unknown index name".into()));
    }
    call(&mut client, "HELLO 3");
    let aliases = ["all", "shop"].map(|alias| Value::Bulk(alias.into()));
    assert_eq!(call(&mut client, "FT.ALIASLIST books"), Value::Set(aliases.into()));
}

#[test]
fn an_alias_is_not_taken_from_an_index_of_other_keys() {
    let server = Setup::subject(1).start();
    let mut client = server.client();
    for line in [
        CREATE,
        "FT.ALIASADD shop books",
        "ACL SETUSER app on nopass +@search ~own:*",
        "AUTH app any",
        "FT.CREATE own PREFIX 1 own: SCHEMA a TAG",
    ] {
        call(&mut client, line).ok();
    }
    assert!(call(&mut client, "FT.ALIASUPDATE shop own").text().starts_with("NOPERM"));
    assert!(call(&mut client, "FT._PURGE 1 run 0 0 a a a a FT.DROPINDEX own").text().starts_with("NOPERM"));
}

#[test]
fn a_cursor_gives_each_row_once_to_its_user() {
    let server = Setup::subject(3).start();
    let (mut client, mut other) = (server.client(), server.client());
    call(&mut client, CREATE).ok();
    add_books(&mut client, 0..25);
    call(&mut client, "ACL SETUSER other on nopass +@all ~*").ok();
    call(&mut other, "AUTH other any").ok();
    let (mut reply, mut years) =
        (call(&mut client, "FT.AGGREGATE books * LOAD 1 @year WITHCURSOR COUNT 10"), Vec::new());
    loop {
        years.extend(reply.items()[0].items()[1..].iter().map(|row| row.items()[1].text()));
        let read = match reply.items()[1].integer() {
            0 => break,
            id => format!("FT.CURSOR READ books {id}"),
        };
        assert_eq!(call(&mut other, &read), Value::Error("Cursor not found".into()));
        reply = call(&mut server.client(), &read);
    }
    years.sort();
    assert_eq!(years, (1900..1925).map(|year| year.to_string()).collect::<Vec<_>>());
}

#[test]
fn a_cursor_outlives_a_full_batch_with_the_last_rows() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    call(&mut client, CREATE).ok();
    add_books(&mut client, 0..2);
    let id = call(&mut client, "FT.AGGREGATE books * WITHCURSOR COUNT 2").items()[1].integer();
    let last = call(&mut client, &format!("FT.CURSOR READ books {id}"));
    let rows = last.items()[0].items();
    assert_eq!((rows.len(), rows[0].integer(), last.items()[1].integer()), (1, 0, 0));
}

/// Returns the command that writes a book with a text of so many bytes.
pub fn thick_book(at: usize, bytes: usize) -> Vec<Vec<u8>> {
    args(&format!("HSET book:{at} year {at} text {}", "x".repeat(bytes)))
}

/// Reads a cursor to its end, and returns the first value of each row. `between` is called before each read.
pub fn read_all(client: &mut Client, line: &str, mut between: impl FnMut()) -> Vec<String> {
    let (mut reply, mut values) = (call(client, line), Vec::new());
    loop {
        assert!(!reply.is_error(), "{line}: {reply:?}");
        values.extend(reply.items()[0].items()[1..].iter().map(|row| row.items()[1].text()));
        match reply.items()[1].integer() {
            0 => return values,
            id => {
                between();
                reply = call(client, &format!("FT.CURSOR READ books {id}"));
            }
        }
    }
}

#[test]
fn queries_and_cursors_evict_no_keys() {
    let server = Setup::subject(2).with("maxmemory-policy", "allkeys-lru").start();
    let mut client = server.client();
    call(&mut client, CREATE).ok();
    client.pipeline(&(0..2000).map(|at| thick_book(at, 10_000)).collect::<Vec<_>>());
    let limit = count(&mut client, "memory", "used_memory") * 5 / 4;
    call(&mut client, &format!("CONFIG SET maxmemory {limit}")).ok();

    let page = call(&mut client, "FT.SEARCH books * SORTBY year LIMIT 1990 5");
    assert_eq!((page.items().len(), page.items()[1].text().as_str()), (11, "book:1990"));
    for line in [
        "FT.SEARCH books * LIMIT 0 2000",
        "FT.AGGREGATE books * LOAD 1 text GROUPBY 1 @year REDUCE TOLIST 1 @text",
    ] {
        assert!(call(&mut client, line).text().starts_with("OOM The query needs more memory"), "{line}");
    }
    let line = "FT.AGGREGATE books * LOAD * SORTBY 1 @year MAX 2000 WITHCURSOR COUNT 50";
    assert_eq!(read_all(&mut client, line, || ()), (0..2000).map(|at| at.to_string()).collect::<Vec<_>>());
    let refusal =
        (0..200).map(|_| call(&mut client, line)).find(Value::is_error).expect("cursors have a share");
    assert!(refusal.text().starts_with("OOM"), "{refusal:?}");
    assert_eq!(call(&mut client, "FT.SEARCH books * SORTBY year LIMIT 0 1").items().len(), 3);
    assert_eq!(call(&mut client, "DBSIZE").integer(), 2000);
}

#[test]
fn a_full_cache_has_room_for_as_many_cursors_on_any_number_of_cores() {
    let [one, eight] = [1, 8].map(|cores| {
        let setup = Setup::subject(cores).with("min-active-cores", "all").with("maxmemory", "20mb");
        let server = setup.with("maxmemory-policy", "allkeys-lru").start();
        let mut client = server.client();
        call(&mut client, CREATE).ok();
        for first in (0..20_000).step_by(100) {
            client.pipeline(&(first..first + 100).map(|at| thick_book(at, 1000)).collect::<Vec<_>>());
        }
        let line = "FT.AGGREGATE books * LOAD * WITHCURSOR COUNT 10";
        (0..100).take_while(|_| !call(&mut client, line).is_error()).count()
    });
    assert!(one >= 20 && eight >= one * 3 / 4, "{one} and {eight} cursors");
}

#[test]
fn cursors_end_when_the_keys_need_their_memory() {
    let server = Setup::subject(2).with("maxmemory", "100mb").start();
    let mut client = server.client();
    call(&mut client, CREATE).ok();
    add_books(&mut client, 0..10_000);
    let of_keys = count(&mut client, "memory", "used_memory");
    let line = "FT.AGGREGATE books * LOAD * SORTBY 1 @year MAX 10000 WITHCURSOR COUNT 1";
    let cursors: Vec<i64> = (0..20).map(|_| call(&mut client, line).items()[1].integer()).collect();
    let limit = (of_keys + count(&mut client, "memory", "used_memory")) / 2;
    call(&mut client, &format!("CONFIG SET maxmemory {limit}")).ok();
    wait::until_ok("a write finds room", Duration::from_secs(30), || match call(&mut client, "SET k v") {
        reply if reply.is_error() => Err(format!("{reply:?}")),
        _ => Ok(()),
    });
    let left =
        cursors.iter().filter(|id| !call(&mut client, &format!("FT.CURSOR DEL books {id}")).is_error());
    assert!((1..20).contains(&left.count()));
}

#[test]
fn the_work_of_a_query_is_its_time_and_ends_at_its_timeout() {
    let server = Setup::subject(2).with("slowlog-log-slower-than", "1000").start();
    let mut client = server.client();
    call(&mut client, CREATE).ok();
    add_books(&mut client, 0..1000);
    // Some ten million operations take far more than a millisecond on any machine.
    let long =
        format!("FT.AGGREGATE books * APPLY 0{} AS n GROUPBY 0 REDUCE SUM 1 @n", "+@year".repeat(5000));
    assert!(!call(&mut client, &long).is_error());
    let log = call(&mut client, "SLOWLOG GET 1");
    assert_eq!(log.items()[0].items()[3].items()[0].text(), "FT.AGGREGATE");

    let hurried = format!("{long} TIMEOUT 1");
    let replies = client.pipeline(&["MULTI", &hurried, "FT.SEARCH books * LIMIT 0 0", "EXEC"].map(args));
    assert_eq!(replies[3].items()[0], Value::Error("Timeout limit was reached".into()));
    assert_eq!(replies[3].items()[1].items()[0].integer(), 1000);
}

#[test]
fn a_transaction_and_a_script_read_a_cursor() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    call(&mut client, CREATE).ok();
    client.pipeline(&(0..100).map(|at| thick_book(at, 10_000)).collect::<Vec<_>>());
    let first = call(&mut client, "FT.AGGREGATE books * LOAD * SORTBY 1 @year MAX 100 WITHCURSOR COUNT 40");
    let id = first.items()[1].integer();
    let replies = client.pipeline(&["MULTI", &format!("FT.CURSOR READ books {id}"), "EXEC"].map(args));
    let rows = replies[2].items()[0].items()[0].items();
    assert_eq!((rows.len(), rows[40].items()[1].text().as_str()), (41, "79"));
    let last = call(&mut client, &format!("EVAL return(redis.call('ft.cursor','read','books','{id}')) 0"));
    assert_eq!((last.items()[0].items().len(), last.items()[1].integer()), (21, 0));
}

#[test]
fn an_index_counts_for_maxmemory_and_loses_evicted_keys() {
    let server = Setup::subject(2).with("maxmemory-policy", "allkeys-random").start();
    let mut client = server.client();
    add_books(&mut client, 0..30_000);
    let without = count(&mut client, "memory", "used_memory");
    call(&mut client, CREATE).ok();
    assert_eq!(total(&mut client, "books", "*"), 30_000, "a query waits for the scan");
    assert!(count(&mut client, "memory", "used_memory") > without + 30_000 * 40);

    call(&mut client, &format!("CONFIG SET maxmemory {without}")).ok();
    add_books(&mut client, 0..2_000);
    call(&mut client, "CONFIG SET maxmemory 0").ok();
    let keys = call(&mut client, "DBSIZE").integer();
    assert!((3_000..30_000).contains(&keys), "{keys} keys are left");
    assert_eq!(total(&mut client, "books", "*"), keys);
}

#[test]
fn info_has_the_places_that_node_redis_4_reads_and_cursors_have_small_ids() {
    let server = Setup::subject(2).start();
    let mut client = server.client();
    call(&mut client, &CREATE.replace("SCHEMA", "STOPWORDS 1 long SCHEMA")).ok();
    add_books(&mut client, 0..5);
    let open = |_| call(&mut client, "FT.AGGREGATE books * WITHCURSOR COUNT 1").items()[1].integer();
    let ids: std::collections::BTreeSet<i64> = (0..40).map(open).collect();
    assert!(ids.len() == 40 && ids.iter().all(|id| (1..1 << 31).contains(id)), "{ids:?}");

    let info = call(&mut client, "FT.INFO books");
    let names = [8, 20, 30, 38, 40, 42, 44, 46, 48].map(|at| info.items()[at].text()).join(" ");
    let expected = "num_docs total_inverted_index_blocks records_per_doc_avg hash_indexing_failures indexing \
        percent_indexed gc_stats cursor_stats stopwords_list";
    assert_eq!(names, expected);
    assert_eq!((info.items()[45].items().len(), info.items()[47].items()[7].integer()), (14, 40));
}
