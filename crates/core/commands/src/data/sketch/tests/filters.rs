//! Bloom and Cuckoo filters.

use super::{WRONG_TYPE, bulk, check, payload};
use crate::testing::TestNode;

#[test]
fn bloom_filters_take_items_and_grow() {
    check(
        &mut TestNode::new(),
        "BF.EXISTS b a -> :0
        BF.CARD b -> :0
        BF.INFO b -> -ERR not found
        BF.INSERT b CAPACITY 10 NOCREATE ITEMS a -> -ERR not found
        BF.ADD b a -> :1
        BF.ADD b a -> :0
        BF.INFO b -> *10 +Capacity :100 +Size :240 +Number of filters :1 +Number of items inserted :1 +Expansion rate :2
        BF.MADD b a b b -> *3 :0 :1 :0
        BF.INSERT b nocreate items ITEMS -> *1 :1
        BF.MEXISTS b a x ITEMS -> *3 :1 :0 :1
        BF.RESERVE b 0.01 10 -> -ERR item exists
        BF.RESERVE large 0.001 2000 -> +OK
        BF.INFO large size -> *1 :4056
        BF.INSERT grows ERROR 0.001 CAPACITY 2 EXPANSION 3 ITEMS a b c -> *3 :1 :1 :1
        BF.INFO grows CAPACITY -> *1 :8
        BF.INFO grows FILTERS -> *1 :2
        BF.CARD grows -> :3
        BF.DEBUG grows -> *3 $6 size:3 $56 bytes:8 bits:64 hashes:11 capacity:2 size:2 ratio:0.0005 ..
        BF.RESERVE fixed 0.001 2 NONSCALING -> +OK
        BF.MADD fixed a b c a -> *4 :1 :1 -ERR non scaling filter is full :0
        BF.ADD fixed c -> -ERR non scaling filter is full
        BF.INFO fixed EXPANSION -> *1 $-1",
    );
}

#[test]
fn cuckoo_filters_take_items_and_give_them_up() {
    check(
        &mut TestNode::new(),
        "CF.COUNT c a -> :0
        CF.DEL c a -> -Not found
        CF.COMPACT c -> -Not found
        CF.INFO c -> -ERR not found
        CF.INSERTNX c CAPACITY 1000 NOCREATE ITEMS a -> -ERR not found
        CF.ADD c a -> :1
        CF.INFO c -> *16 +Size :1080 +Number of buckets :512 +Number of filters :1 +Number of items inserted :1 ..
        CF.ADDNX c a -> :0
        CF.INSERT c ITEMS a a a a -> *4 :1 :1 :1 :1
        CF.INSERTNX c ITEMS a b b -> *3 :0 :1 :0
        CF.COUNT c a -> :5
        CF.DEL c b -> :1
        CF.DEL c b -> :0
        CF.MEXISTS c a b -> *2 :1 :0
        CF.INFO c -> *16 +Size :2120 +Number of buckets :512 +Number of filters :2 ..
        CF.RESERVE c 8 -> -ERR item exists
        CF.RESERVE fixed 2 BUCKETSIZE 1 EXPANSION 0 -> +OK
        CF.INSERT fixed ITEMS 1 1 1 1 -> *4 :1 :1 :-1 :-1
        CF.ADD fixed 1 -> -Filter is full
        CF.RESERVE small 2 BUCKETSIZE 1 -> +OK
        CF.INSERT small ITEMS 1 1 1 -> *3 :1 :1 :1
        CF.DEL small 1 -> :1
        CF.COMPACT small -> +OK
        CF.INFO small -> *16 +Size :58 +Number of buckets :2 +Number of filters :1 +Number of items inserted :2 \
            +Number of items deleted :0 +Bucket size :1 +Expansion rate :1 +Max iterations :20",
    );
}

#[test]
fn wrong_arguments_make_no_filter() {
    check(
        &mut TestNode::new(),
        "BF.RESERVE k 0 10 -> -ERR error rate..
        BF.RESERVE k 1 10 -> -ERR error rate..
        BF.RESERVE k 1e-61 10 -> -ERR error rate..
        BF.RESERVE k 0.1 0 -> -ERR capacity..
        BF.RESERVE k 0.1 1 EXPANSION -> -ERR syntax error
        BF.RESERVE k 0.1 1 EXPANSION 32769 -> -ERR expansion..
        BF.RESERVE k 0.1 1 EXPANSION 2 NONSCALING -> -ERR nonscaling..
        BF.INSERT k CAPACITY 5 ITEMS -> -ERR syntax error
        BF.INSERT k ERROR nan ITEMS a -> -ERR error rate..
        BF.INSERT k OTHER ITEMS a -> -ERR syntax error
        CF.RESERVE k 3 -> -ERR capacity must be at least..
        CF.RESERVE k 1000 BUCKETSIZE 256 -> -ERR BUCKETSIZE..
        CF.RESERVE k 1000 MAXITERATIONS 0 -> -ERR MAXITERATIONS..
        CF.RESERVE k 1000 EXPANSION -1 -> -ERR expansion..
        CF.INSERT k CAPACITY 0 ITEMS a -> -ERR capacity..
        EXISTS k -> :0",
    );
}

#[test]
fn resp3_has_booleans_and_maps() {
    check(
        &mut TestNode::resp3(),
        "BF.ADD b a -> #t
        BF.INSERT b ITEMS a b -> *2 #f #t
        BF.MEXISTS b a x -> *2 #t #f
        BF.INFO b ITEMS -> %1 +Number of items inserted :2
        CF.INSERT c ITEMS a -> *1 #t
        CF.INSERTNX c ITEMS a b -> *2 :0 :1
        CF.DEL c x -> #f
        CF.INFO c -> %8 ..",
    );
}

#[test]
fn the_log_has_the_parameters_and_only_the_items_that_were_taken() {
    let (mut primary, mut replica) = (TestNode::new(), TestNode::new());
    for (name, value) in [("bf-error-rate", "0.001"), ("bf-initial-size", "1"), ("cf-initial-size", "4")] {
        primary.configure(name, value);
    }
    primary.configure("cf-max-expansions", "2");
    for name in ["bf-expansion-factor", "cf-bucket-size", "cf-max-iterations", "cf-max-expansions"] {
        replica.configure(name, "1");
    }
    replica.leave_room(0);
    replica.follow_a_primary();
    let cuckoo = "BUCKETSIZE 2 MAXITERATIONS 20 EXPANSION 1";
    for (room, line, log) in [
        (99, "BF.ADD b a", "BF.RESERVE b 0.001 1 EXPANSION 2 ; BF.MADD b a"),
        (99, "BF.ADD b a", ""),
        (99, "BF.ADD b b", "BF.ADD b b"),
        (0, "BF.MADD b c d a e", "BF.MADD b c"),
        (0, "BF.ADD b d", ""),
        (16, "BF.MADD b d e f g h", "BF.MADD b d e f g"),
        (99, "BF.RESERVE r 0.5 5", "BF.RESERVE r 0.5 5 EXPANSION 2"),
        (99, "BF.INSERT f NONSCALING ITEMS a b", "BF.RESERVE f 0.001 1 NONSCALING ; BF.MADD f a"),
        (
            9_999,
            "CF.INSERT c ITEMS a a a a a a a",
            &format!("CF.RESERVE c 4 {cuckoo} ; CF.INSERT c ITEMS a a a a a a a"),
        ),
        (99, "CF.INSERT c ITEMS a a", "CF.INSERT c ITEMS a"),
        (99, "CF.ADD c a", ""),
        (
            99,
            "CF.INSERTNX n CAPACITY 1 ITEMS a a b",
            &format!("CF.RESERVE n 4 {cuckoo} ; CF.INSERT n ITEMS a b"),
        ),
        (0, "CF.INSERTNX n ITEMS a c d e b", "CF.INSERT n ITEMS c d"),
    ] {
        primary.leave_room(room);
        primary.check_log(line, log);
        log.split_terminator(" ; ").for_each(|command| _ = replica.run(command));
        let key = line.split(' ').nth(1).expect("a key");
        assert_eq!(payload(&mut primary, key), payload(&mut replica, key), "{line}");
    }
    check(&mut primary, "BF.ADD b z -> -OOM command..");
}

#[test]
fn chunks_make_an_equal_filter() {
    let mut node = TestNode::new();
    check(&mut node, "BF.INSERT BF CAPACITY 1 ITEMS a b -> *2 :1 :1\nCF.INSERT CF ITEMS a a a a a -> *5..");
    for (kind, end) in [("BF", "*2 :0 $0 "), ("CF", "*2 :0 $-1")] {
        let (mut iterator, load) = (String::from("0"), format!("{kind}.LOADCHUNK"));
        node.run("DEL copy");
        node.run(&format!("{kind}.ADD copy old"));
        for _ in 0..3 {
            let reply = node.run_args(&[&format!("{kind}.SCANDUMP"), kind, &iterator]);
            iterator = String::from_utf8_lossy(&reply[5..]).lines().next().expect("an iterator").into();
            let mut load = |key: &str| {
                node.run_args(&[load.as_bytes(), key.as_bytes(), iterator.as_bytes(), &bulk(&reply)])
            };
            assert_eq!(load("copy"), b"+OK\r\n");
            assert!(load(if kind == "BF" { "CF" } else { "BF" }).starts_with(WRONG_TYPE.as_bytes()));
        }
        node.check(&format!("{kind}.SCANDUMP {kind} {iterator}"), end);
        assert_eq!(payload(&mut node, "copy"), payload(&mut node, kind));
    }
    check(
        &mut node,
        r#"BF.LOADCHUNK BF 9 "\x01\b\x00\x80\x00\x04 \x00" -> -ERR the chunk is not from Ringslot's..
        BF.LOADCHUNK BF 1 "RSlot-BF\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00" -> -ERR the chunk is damaged..
        BF.LOADCHUNK none 2 "RSlot-BF\x01\x02\x00\x00\x00\x00\x00\x00\x00\x00" -> -ERR not found
        BF.SCANDUMP BF -1 -> -ERR value is not an integer..
        BF.SCANDUMP none 0 -> -ERR not found
        CF.RESERVE empty 4 -> +OK
        CF.SCANDUMP empty 0 -> *2 :0 $-1"#,
    );
}
