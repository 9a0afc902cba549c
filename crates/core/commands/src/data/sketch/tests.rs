//! The replies follow Redis's documentation and the tests of its clients. This file has what holds for all five types.

mod counts;
mod filters;

use crate::framework::patch::{Call, Patch};
use crate::framework::{Table, TypeLimits};
use crate::testing::{TestNode, check};
use resp::OwnedBatch;

const WRONG_TYPE: &str = "-WRONGTYPE Operation against a key holding the wrong kind of value";

/// Returns the payload of DUMP.
fn payload(node: &mut TestNode, key: &str) -> Vec<u8> {
    bulk(&node.run_args(&["DUMP", key]))
}

/// Returns the string with which a reply ends.
fn bulk(reply: &[u8]) -> Vec<u8> {
    let string = &reply[reply.iter().position(|&byte| byte == b'$').expect("a string")..];
    let body = string.splitn(2, |&byte| byte == b'\n').nth(1).expect("a length");
    body[..body.len().saturating_sub(2)].to_vec()
}

/// Makes the keys `bf`, `cf`, `cms`, `topk` and `tdigest`.
fn with_all_types() -> TestNode {
    let mut node = TestNode::new();
    check(
        &mut node,
        "BF.ADD bf a -> :1
        CF.ADD cf a -> :1
        CMS.INITBYDIM cms 10 2 -> +OK
        CMS.INCRBY cms a 1 -> *1 :1
        TOPK.RESERVE topk 2 -> +OK
        TOPK.ADD topk a -> *1 $-1
        TDIGEST.CREATE tdigest -> +OK
        TDIGEST.ADD tdigest 1 -> +OK",
    );
    node
}

#[test]
fn each_type_has_its_name_and_survives_dump_and_copy() {
    let mut node = with_all_types();
    for (key, name) in [
        ("bf", "MBbloom--"),
        ("cf", "MBbloomCF"),
        ("cms", "CMSk-TYPE"),
        ("topk", "TopK-TYPE"),
        ("tdigest", "TDIS-TYPE"),
    ] {
        let dumped = payload(&mut node, key);
        assert_eq!(node.run_args(&[b"RESTORE", &b"restored"[..], b"0", &dumped, b"REPLACE"]), b"+OK\r\n");
        node.check("COPY restored copied REPLACE", ":1");
        node.check("TYPE copied", &format!("+{name}"));
        assert_eq!(payload(&mut node, "copied"), dumped);
    }
}

#[test]
fn no_arguments_make_a_command_panic_or_change_a_key_of_another_type() {
    let mut node = with_all_types();
    node.check("SET string 1", "+OK");
    let words = ["1", "0", "-1", "0.5", "ITEMS", "cms", "tdigest", "9223372036854775807"];
    for row in super::TABLE {
        let own = row.name.split('.').next().expect("a prefix");
        for key in ["string", "bf", "cf", "cms", "topk", "tdigest"] {
            let before = payload(&mut node, key);
            for choice in 0..words.len().pow(3) {
                let rest = [0, 1, 2].map(|place| words[choice / words.len().pow(place) % words.len()]);
                (0..=3).for_each(|len| _ = node.run_args(&[&[row.name, key], &rest[..len]].concat()));
            }
            assert!(key == own || payload(&mut node, key) == before, "{} {key}", row.name);
        }
    }
    for line in [
        "BF.ADD cf a",
        "CF.RESERVE bf 8",
        "CMS.MERGE cms 1 bf",
        "TOPK.LIST string",
        "TDIGEST.MERGE bf 1 tdigest",
    ] {
        node.check(line, WRONG_TYPE);
    }
    check(&mut node, "BF.EXISTS string a -> :0\nCF.MEXISTS bf a -> *1 :0");
}

#[test]
fn changes_have_events() {
    let mut node = with_all_types();
    for (line, expected) in [
        ("BF.MADD new a", "new bf.reserve bf.add"),
        ("BF.ADD bf a", ""),
        ("CF.ADDNX cf a", ""),
        ("CF.COMPACT cf", ""),
        ("CF.DEL cf b", ""),
        ("CF.DEL cf a", "cf.del"),
        ("CF.COMPACT cf", "cf.compact"),
        ("CF.INSERT cf ITEMS a", "cf.add"),
        ("CMS.INITBYPROB other 0.1 0.1", "new cms.init"),
        ("CMS.INCRBY cms a 1", "cms.incrby"),
        ("CMS.MERGE cms 1 cms", "cms.merge"),
        ("TOPK.INCRBY topk a 2", "topk.add"),
        ("TDIGEST.MERGE merged 1 tdigest", "new tdigest.merge"),
        ("TDIGEST.QUANTILE tdigest 0.5", ""),
        ("TDIGEST.RESET tdigest", "tdigest.reset"),
    ] {
        let (changes, happened) = node.events(line);
        let names: Vec<_> = happened.iter().map(|one| one.event.name()).collect();
        assert_eq!((names.join(" ").as_str(), changes > 0), (expected, !expected.is_empty()), "{line}");
    }
}

#[test]
fn sizes_above_the_limit_or_the_room_are_refused() {
    let mut node = TestNode::new();
    node.leave_room(1000);
    for line in [
        "BF.RESERVE k 0.01 #",
        "BF.INSERT k CAPACITY # ITEMS a",
        "CF.RESERVE k #",
        "CF.INSERT k CAPACITY # ITEMS a",
        "CMS.INITBYDIM k # 2",
        "TOPK.RESERVE k 1 # 2 0.9",
    ] {
        node.check(
            &line.replace('#', "1000000000"),
            "-ERR the sketch would need an array of more than 512 MB",
        );
        check(&mut node, &format!("{} -> -OOM command..", line.replace('#', "10000")));
    }
    check(&mut node, "TOPK.RESERVE k 100 -> -OOM..\nTDIGEST.CREATE k -> -OOM..\nEXISTS k -> :0");
    node.follow_a_primary();
    node.check("BF.RESERVE k 0.01 10000", "+OK");
}

#[test]
fn a_merge_names_its_keys_and_keeps_the_expiry() {
    let mut node = with_all_types();
    check(
        &mut node,
        "COMMAND GETKEYS CMS.MERGE d 2 a b WEIGHTS 1 2 -> *3 $1 d $1 a $1 b
        COMMAND GETKEYS TDIGEST.MERGE d 1 a OVERRIDE -> *2 $1 d $1 a
        EXPIRE cms 100 -> :1
        CMS.MERGE cms 1 cms -> +OK
        TTL cms -> :100",
    );
}

#[test]
fn a_patch_undoes_a_command_on_a_large_sketch() {
    let mut node = TestNode::new();
    check(
        &mut node,
        "BF.RESERVE bf 1e-30 3000 -> +OK\nCF.RESERVE cf 65536 -> +OK\nCMS.INITBYDIM cms 10000 3 -> +OK",
    );
    (0..2999).for_each(|item| _ = node.run(&format!("BF.ADD bf {item}")));
    (0..4).for_each(|_| node.check("CF.ADD cf a", ":1"));
    let limits = TypeLimits::of(&config::Config::default(), 0);
    for line in [
        "BF.ADD bf a",
        "BF.MADD bf a b c",
        "BF.INSERT bf ITEMS a b",
        "CF.ADD cf a",
        "CF.ADDNX cf b",
        "CF.DEL cf a",
        "CMS.INCRBY cms a 1 a 2",
    ] {
        let words: Vec<_> = line.split(' ').collect();
        let (batch, before) = (OwnedBatch::of(&words), payload(&mut node, words[1]));
        let call = Call {
            args: batch.args(0),
            now_ms: 0,
            is_copy: false,
            announced: Default::default(),
            limits: &limits,
        };
        let changes =
            Table::standard().find(call.args).and_then(|(_, row)| row.changes).expect("it has them");
        let key = node.with_keys(|keys| keys.locate(words[1].as_bytes()));
        let patch = node.with_keys(|keys| Patch::before(changes, &call, 1, keys.peek(&key)?)).expect(line);
        assert!(node.dirty(line) > 0 && payload(&mut node, words[1]) != before, "{line}");
        node.with_keys(|keys| patch.apply(keys.keyspace(), 0, &key, &limits));
        assert!(payload(&mut node, words[1]) == before, "{line}");
    }
}
