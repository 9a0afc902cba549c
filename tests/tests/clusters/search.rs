//! Indexes in a cluster: any node answers for all shards, and all primaries have the same definitions.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use crate::access::acl_cluster::join;
use crate::commands::search::{ADD_VECTOR, CREATE, book, call, read_all, thick_book, total};
use ringslot_tests::certificates::Authority;
use ringslot_tests::nodes::{self, add_replica, await_synchronization, join_halves};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::{count, wait_in_sync};
use ringslot_tests::reply::Value;
use ringslot_tests::server::{Server, Setup};
use ringslot_tests::values::args;
use ringslot_tests::{process, wait};

const PATIENCE: Duration = Duration::from_secs(60);

fn node() -> Setup {
    Setup::subject(2).cluster().with("repl-diskless-sync-delay", "0")
}

fn two_shards(setup: &Setup) -> [Server; 2] {
    let servers = [(); 2].map(|()| setup.clone().start());
    join_halves(&servers[0], &servers[1]);
    servers
}

/// Sends each command to all nodes, of which one takes it.
fn write(servers: &[&Server], commands: &[Vec<Vec<u8>>]) {
    let replies = servers.iter().flat_map(|server| server.client().pipeline(commands));
    assert_eq!(replies.filter(|reply| !reply.is_error()).count(), commands.len());
}

fn add_books(servers: &[&Server], count: usize) {
    write(servers, &(0..count).map(book).collect::<Vec<_>>());
}

fn names(server: &Server) -> Vec<String> {
    call(&mut server.client(), "FT._LIST").items().iter().map(Value::text).collect()
}

#[track_caller]
fn await_names(servers: &[&Server], wanted: &[&str]) {
    wait::until_ok("the same indexes", PATIENCE, || {
        let all: Vec<Vec<String>> = servers.iter().map(|server| names(server)).collect();
        all.iter().all(|names| names == wanted).then_some(()).ok_or(format!("{all:?}"))
    });
}

#[track_caller]
fn refusal(server: &Server, line: &str) -> String {
    let reply = call(&mut server.client(), line);
    assert!(reply.is_error(), "{line}: {reply:?}");
    reply.text()
}

#[test]
fn each_node_answers_as_a_single_node_does() {
    let ([a, b], replica, single) = (two_shards(&node()), node().start(), Setup::subject(1).start());
    add_replica(&replica, &a);
    await_synchronization(&replica);
    wait::until_ok("one cluster", PATIENCE, || nodes::agree(&[&a, &b, &replica]));
    for (servers, first) in [(&[&a, &b][..], &b), (&[&single], &single)] {
        add_books(servers, 600);
        call(&mut first.client(), CREATE).ok();
        call(&mut first.client(), "FT.ALIASADD shop books").ok();
    }
    await_names(&[&a], &["books"]);
    wait::until(PATIENCE, || (!call(&mut replica.client(), "FT.INFO shop").is_error()).then_some(()))
        .expect("the alias");
    for line in [
        "FT.SEARCH shop run|glass WITHSCORES LIMIT 5 20",
        "FT.SEARCH books @shelf:{s3} SORTBY year DESC RETURN 1 year",
        "FT.SEARCH books * LIMIT 0 0",
        "FT.SEARCH books @year:[1 DIALECT 2",
        "FT.AGGREGATE books rivers GROUPBY 1 @shelf REDUCE AVG 1 @year AS mean SORTBY 2 @shelf ASC",
    ] {
        let expected = call(&mut single.client(), line);
        [&a, &b, &replica]
            .iter()
            .for_each(|server| assert_eq!(call(&mut server.client(), line), expected, "{line}"));
    }
    let info = call(&mut replica.client(), "FT.INFO books");
    let documents = info.items().chunks(2).find(|pair| pair[0].text() == "num_docs").expect("a count");
    assert_eq!(documents[1].integer(), 600);

    let replies =
        a.client().pipeline(&["MULTI", "FT.SEARCH books *", "FT.DROPINDEX books DD", "EXEC"].map(args));
    assert!(replies[3].items().iter().all(|reply| reply.text().contains("serves all slots")), "{replies:?}");
    assert!(refusal(&a, "EVAL return(redis.call('ft.search','books','*')) 0").contains("serves all slots"));

    call(&mut b.client(), "FLUSHALL").ok();
    assert_eq!(total(&mut b.client(), "books", "*"), call(&mut a.client(), "DBSIZE").integer());
    call(&mut b.client(), "FT.DROPINDEX shop DD").ok();
    await_names(&[&a, &b, &replica], &[]);
    wait_in_sync(&mut a.client(), &mut replica.client());
    assert_eq!([&a, &replica].map(|server| call(&mut server.client(), "DBSIZE").integer()), [0, 0]);
}

#[test]
fn a_hybrid_search_gives_the_same_on_shards_on_one_core_and_in_a_transaction() {
    let ([a, b], single) = (two_shards(&node()), Setup::subject(1).start());
    for servers in [&[&a, &b][..], &[&single]] {
        add_books(servers, 300);
        for line in [CREATE, ADD_VECTOR, "FT.ALIASADD shop books"] {
            call(&mut servers[0].client(), line).ok();
        }
    }
    for options in [
        "COMBINE RRF 2 CONSTANT 1 LIMIT 3 10",
        "KNN 2 K 30 FILTER @shelf:{s3} COMBINE LINEAR 2 WINDOW 40 LOAD 3 @__key @__score @title",
        "RANGE 2 RADIUS 30 COMBINE RRF 2 WINDOW 200 GROUPBY 1 @shelf REDUCE SUM 1 @__score SORTBY 1 @shelf",
    ] {
        let line = format!("FT.HYBRID shop SEARCH $q VSIM @v $v {options} PARAMS 4 q run,long v 1955");
        let expected = call(&mut single.client(), &line);
        assert_eq!(expected.items()[3].items().len(), 10, "{line}");
        let transaction = single.client().pipeline(&["MULTI", &line, "EXEC"].map(args));
        for reply in
            [&call(&mut a.client(), &line), &call(&mut b.client(), &line), &transaction[2].items()[0]]
        {
            // The last element is the time.
            assert_eq!(reply.items()[..7], expected.items()[..7], "{line}");
        }
    }
}

#[test]
fn the_only_shard_of_a_cluster_searches_in_transactions_and_drops_indexes_with_its_keys() {
    let (primary, replica) = (node().start(), node().start());
    assert!(refusal(&primary, CREATE).starts_with("CLUSTERDOWN"));
    nodes::own_all_slots(&primary);
    add_replica(&replica, &primary);
    await_synchronization(&replica);
    let mut client = primary.client();
    let replies = client
        .pipeline(&["MULTI", CREATE, "HSET book:1 year 1", "FT.SEARCH books * LIMIT 0 0", "EXEC"].map(args));
    assert_eq!(replies[4].items()[2].items()[0].integer(), 1);
    await_names(&[&replica], &["books"]);
    call(&mut client, "FLUSHALL").ok();
    call(&mut client, "FT.CREATE other SCHEMA a TAG").ok();
    wait_in_sync(&mut client, &mut replica.client());
    assert_eq!([names(&primary), names(&replica)], [["other"]; 2]);
}

#[test]
fn a_flush_of_all_shards_drops_the_indexes() {
    let [a, b] = two_shards(&node());
    for _ in 0..3 {
        call(&mut a.client(), CREATE).ok();
        call(&mut a.client(), "FT.ALIASADD shop books").ok();
        await_names(&[&a, &b], &["books"]);
        call(&mut a.client(), "FLUSHALL").ok();
        assert_eq!([names(&a), names(&b)], [["books"]; 2]);
        call(&mut b.client(), "FLUSHDB").ok();
        await_names(&[&a, &b], &[]);
    }
}

#[test]
fn nodes_that_were_down_or_are_new_get_the_definitions() {
    let patient = node().with("cluster-node-timeout", "600000").with("cluster-fast-failover", "no");
    let [a, b] = two_shards(&patient.with("appendonly", "yes"));
    call(&mut a.client(), "FT.CREATE gone SCHEMA a TAG").ok();
    await_names(&[&b], &["gone"]);
    let b = b.crash();
    call(&mut a.client(), "FT.DROPINDEX gone").ok();
    call(&mut a.client(), CREATE).ok();
    assert!(refusal(&a, "FT.SEARCH books *").starts_with("CLUSTERDOWN The query lacks a shard"));
    let (a, b, new) = (a.crash().start_again(), b.start_again(), node().start());
    join(&new, &a);
    await_names(&[&a, &b, &new], &["books"]);

    // The files of a backup have the definitions, and no ledger.
    let (stopped, new) = ([a, b].map(Server::crash), new.crash());
    stopped.iter().for_each(|node| drop(std::fs::remove_file(node.dir().join("nodes.conf.indexes"))));
    drop(std::fs::remove_file(new.dir().join("nodes.conf.indexes")));
    let ([a, b], new) = (stopped.map(|node| node.start_again()), new.start_again());
    await_names(&[&a, &b, &new], &["books"]);

    let a = a.crash();
    std::fs::write(a.dir().join("nodes.conf.indexes"), "ringslot-indexes 1\n").expect("written");
    assert!(a.refusal().contains("The cluster's indexes cannot be read from nodes.conf.indexes"));
}

#[test]
fn a_full_primary_takes_a_definition_and_stores_it() {
    let [a, b] = two_shards(&node());
    add_books(&[&a, &b], 50);
    call(&mut b.client(), "CONFIG SET maxmemory 1").ok();
    call(&mut a.client(), CREATE).ok();
    assert_eq!(total(&mut a.client(), "books", "*"), 50);
    let is_stored = || std::fs::read_to_string(b.dir().join("nodes.conf.indexes")).ok();
    assert!(wait::until(PATIENCE, is_stored).is_some_and(|text| text.contains("\"books\"")));
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn each_document_counts_once_while_slots_move() {
    const BOOKS: i64 = 12_000;
    let [a, b] = two_shards(&node());
    add_books(&[&a, &b], BOOKS as usize);
    call(&mut a.client(), CREATE).ok();
    let ([from, to], goes_on) =
        ([&a, &b].map(|server| nodes::my_id(&mut server.client())), AtomicBool::new(true));
    let search = |server: &Server| {
        let (mut client, mut rounds) = (server.client(), 0);
        while goes_on.load(SeqCst) || rounds == 0 {
            // The first two take many steps.
            assert_eq!(total(&mut client, "books", "rivers|running|stones|night|glass"), BOOKS);
            let sum = call(&mut client, "FT.AGGREGATE books * GROUPBY 0 REDUCE SUM 1 @year AS years");
            assert_eq!(sum.items()[1].items()[1].text(), (BOOKS * 19_495 / 10).to_string());
            assert_eq!(total(&mut client, "books", "@shelf:{s1}"), BOOKS / 10);
            rounds += 1;
        }
    };
    let move_slots = || {
        let address = format!("127.0.0.1:{}", a.port());
        let reshard = ["--cluster", "reshard", &address, "--cluster-yes", "--cluster-slots", "150"];
        nodes::redis_cli_ok(&[&reshard[..], &["--cluster-from", &from, "--cluster-to", &to]].concat());
        call(&mut a.client(), &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 1000 5000 NODE {to}")).ok();
        wait::until_ok("the atomic move", PATIENCE, || {
            let line = nodes::line_of(&a, &from)?;
            (line.slots == ["150-999", "5001-8191"]).then_some(()).ok_or(format!("{line:?}"))
        });
    };
    std::thread::scope(|scope| {
        [&a, &b].into_iter().for_each(|server| drop(scope.spawn(move || search(server))));
        let moved = scope.spawn(move_slots).join();
        goes_on.store(false, SeqCst);
        moved.expect("the slots move");
    });
    [&a, &b].into_iter().for_each(search);
}

#[test]
fn a_cursor_streams_from_other_shards_and_follows_their_slots() {
    const BOOKS: usize = 1500;
    let [a, b] = two_shards(&node());
    call(&mut a.client(), CREATE).ok();
    write(&[&a, &b], &(0..BOOKS).map(|at| thick_book(at, 8000)).collect::<Vec<_>>());
    let (mut client, [from, to]) = (a.client(), [&b, &a].map(|server| nodes::my_id(&mut server.client())));
    let sent = || count(&mut b.client(), "stats", "total_net_output_bytes");
    let before = sent();
    let page = call(&mut client, "FT.SEARCH books * SORTBY year LIMIT 1400 10");
    assert_eq!((page.items().len(), page.items()[19].text().as_str()), (21, "book:1409"));
    let id = call(&mut client, "FT.AGGREGATE books * LOAD * WITHCURSOR COUNT 50").items()[1].integer();
    assert!(sent() - before < 1_500_000, "the other shard has 6 MB");

    let read = format!("FT.CURSOR READ books {id} COUNT 500");
    let replies = client.pipeline(&["MULTI", &read, "EXEC", &read].map(args));
    assert!(replies[2].items()[0].text().contains("serves all slots"));
    assert_eq!(replies[3].items()[0].items().len(), 501, "the cursor outlasts the refusal");

    let mut reads = 0;
    let move_slots = || {
        reads += 1;
        if reads == 2 {
            call(&mut b.client(), &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 8192 12000 NODE {to}")).ok();
        } else if reads == 8 {
            wait::until_ok("the atomic move", PATIENCE, || {
                let line = nodes::line_of(&a, &from)?;
                (line.slots == ["12001-16383"]).then_some(()).ok_or(format!("{line:?}"))
            });
        }
    };
    let mut keys: Vec<String> = (0..BOOKS).map(|at| format!("book:{at}")).collect();
    keys.sort();
    assert!(
        read_all(&mut client, "FT.AGGREGATE books * LOAD 2 __key text WITHCURSOR COUNT 100", move_slots)
            == keys
    );
}

#[test]
fn a_silent_shard_is_an_error() {
    let [a, b] = two_shards(&node());
    call(&mut a.client(), CREATE).ok();
    process::freeze(b.pid());
    assert_eq!(refusal(&a, "FT.SEARCH books * TIMEOUT 100"), "Timeout limit was reached");
    process::thaw(b.pid());
    assert_eq!(total(&mut a.client(), "books", "*"), 0);
}

#[test]
#[ignore = "needs Redis: make test-all"]
fn a_shard_without_search_is_an_error() {
    let (ours, redis) = (node().start(), Setup::of(&Program::reference()).cluster().start());
    join_halves(&ours, &redis);
    call(&mut ours.client(), CREATE).ok();
    assert!(refusal(&ours, "FT.SEARCH books *").ends_with("ERR unknown command 'FT._PART'"));
}

#[test]
fn nodes_ask_each_other_by_tls_and_with_the_rights_of_masteruser() {
    let authority = Authority::new("search");
    let setup = node().tls(&authority).with("tls-cluster", "yes");
    let [a, b] = two_shards(&setup);
    add_books(&[&a, &b], 50);
    let everywhere = |line: &str| [&a, &b].iter().for_each(|server| call(&mut server.client(), line).ok());
    everywhere("ACL SETUSER node on >secret +cluster|syncslots ~other:*");
    everywhere("CONFIG SET masteruser node masterauth wrong");
    call(&mut a.client(), CREATE).ok();
    assert!(refusal(&a, "FT.SEARCH books *").contains("WRONGPASS"));
    everywhere("CONFIG SET masterauth secret");
    assert!(refusal(&a, "FT.SEARCH books *").contains("NOPERM"));
    everywhere("ACL SETUSER node %R~*");
    assert_eq!(total(&mut a.client(), "books", "*"), 50);
    assert!(refusal(&a, "FT.DROPINDEX books DD").contains("NOPERM"));
    assert_eq!(names(&a), ["books"]);
    for rules in ["-ft._part", "+cluster|syncslots -cluster"] {
        everywhere(&format!("ACL SETUSER node {rules}"));
        assert!(refusal(&a, "FT.SEARCH books *").contains("NOPERM"), "{rules}");
    }
}

#[test]
fn synonyms_and_the_dialect_of_the_asked_node_hold_on_all_shards() {
    let [a, b] = two_shards(&node());
    crate::commands::like_valkey::announce_valkey(&mut a.client());
    call(&mut a.client(), CREATE).ok();
    add_books(&[&a, &b], 100);
    let found = |server: &Server| {
        call(&mut server.client(), "FT.SEARCH books @shelf:{$s} PARAMS 2 s s3 LIMIT 0 0").items()[0].integer()
    };
    assert_eq!([found(&a), found(&b)], [10, 0]);

    call(&mut b.client(), "FT.SYNUPDATE books dark night dusk").ok();
    for server in [&a, &b] {
        let hits = call(&mut server.client(), "FT.SEARCH books dusk LIMIT 0 50 RETURN 1 title HIGHLIGHT");
        let marked =
            hits.items()[1..].chunks(2).filter(|hit| hit[1].items()[1].text().starts_with("<b>night</b>,"));
        assert_eq!((hits.items()[0].integer(), marked.count()), (20, 20));
    }
}
