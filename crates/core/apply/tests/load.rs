//! What a node writes for a full synchronisation or to a file, another one loads, however its bytes come. Both formats have the same
//! cases.

use crate::harness::{self, Node};
use apply::FileWriter;
use apply::joiner::Joiner;
use apply::load::{Facts, Loader};
use fastrand::Rng;
use node::{Cut, FromControl, KeysHere, LoadError, SnapshotFormat, ToControl, ToReplication};
use rdb::file::{EntryWriter, Origin, Usage};
use rdb::{Corrupt, ValueRef};

const ID: &str = "0123456789012345678901234567890123456789";

const ORIGIN: Origin = Origin {
    redis_version: "7.2.0",
    created_s: 1_700_000_000,
    used_memory: 1,
    replication: Some((1, ID, 77)),
    is_aof_base: false,
};

const FORMATS: [SnapshotFormat; 2] = [SnapshotFormat::Rdb(12), SnapshotFormat::Native];

const FUNCTIONS: [&[u8]; 2] = [b"#!lua name=a\n", b"#!lua name=b\n"];

/// All keys of a node as a payload.
fn payload(node: &mut Node, format: SnapshotFormat) -> Vec<u8> {
    let (mut payload, mut frame) = (Vec::new(), FileWriter::new(format));
    frame.begin(&ORIGIN, 16, FUNCTIONS.into_iter(), Vec::new(), &mut payload);
    node.told.clear();
    node.control(0, FromControl::Cut(Cut { id: 1, keep_log: false, snapshot: Some(format), exported: None }));
    let mut joiner = Joiner::new(1, node.cores.len() as u8);
    while !joiner.is_complete() {
        for (_, told) in std::mem::take(&mut node.told) {
            if let ToControl::Replication(ToReplication::Snapshot(part)) = told {
                joiner.handle_part(part);
            }
        }
        while let Some(part) = joiner.poll_part() {
            frame.part(&part.bytes);
            payload.extend_from_slice(&part.bytes);
            let taken = FromControl::SnapshotTaken { id: part.id, bytes: part.bytes.len() };
            node.control(part.core, taken);
        }
        (0..node.cores.len()).for_each(|core| node.play(core as u8, |_| ()));
    }
    frame.end(&mut payload);
    payload
}

/// Loads a payload that comes in pieces.
fn load(node: &mut Node, number: u64, payload: &[u8], piece: usize) -> Result<Facts, LoadError> {
    load_beside(KeysHere::Stay, node, number, payload, piece)
}

fn load_beside(
    here: KeysHere,
    node: &mut Node,
    number: u64,
    payload: &[u8],
    piece: usize,
) -> Result<Facts, LoadError> {
    let mut loader = Loader::new(number, node.cores.len() as u8, here);
    let (mut pieces, mut result) = (payload.chunks(piece), Ok(()));
    while !loader.is_over() {
        if !loader.is_full() && !loader.is_read() && result.is_ok() {
            result = match pieces.next() {
                Some(piece) => loader.handle_bytes(piece),
                None => Err(LoadError::Corrupt(Corrupt::Truncated)),
            };
            result.is_err().then(|| loader.abandon());
        }
        while let Some((core, part)) = loader.poll_part() {
            node.control(core, FromControl::Load(Box::new(part)));
        }
        (0..node.cores.len()).for_each(|core| node.play(core as u8, |_| ()));
        for (_, told) in std::mem::take(&mut node.told) {
            let ToControl::Replication(ToReplication::Loaded(loaded)) = told else { continue };
            if let Err(error) = loader.handle_loaded(loaded) {
                result = Err(error);
                loader.abandon();
            }
        }
    }
    result.map(|()| loader.facts().clone())
}

const LATER: &str = "1900000000000";

fn fill(node: &mut Node, random: &mut Rng) {
    node.ask(0, &["SELECT", "0"]);
    for number in 0..random.u64(..3000) {
        let (key, value) = (format!("key:{number}"), random.u64(..1 << 40).to_string());
        let words: Vec<&str> = match random.u64(..12) {
            0 => vec!["RPUSH", &key, &value, "a", "b"],
            1 => vec!["SADD", &key, &value, "a", "b"],
            2 => vec!["HSET", &key, &value, "a"],
            3 => vec!["ZADD", &key, &value, "a"],
            4 => vec!["XADD", &key, "1-1", "a", &value],
            5 => vec!["SELECT", ["0", "0", "1", "15"][random.u64(..4) as usize]],
            6 => vec!["SET", &key, &value, "PXAT", "1700000000003"],
            _ => vec!["SET", &key, &value],
        };
        node.ask(0, &words);
    }
    // Longer than a part, and than a step.
    let words: Vec<String> = (0..40_000).map(|number| format!("member {number}")).collect();
    let mut many = vec!["RPUSH", "many"];
    many.extend(words.iter().map(String::as_str));
    node.ask(0, &many);
    node.ask(0, &["SET", "long", &words.concat()]);
    node.ask(0, &["SELECT", "0"]);
    // Collections without a compact encoding, whose order is not the same in each node.
    let pairs: Vec<String> = (0..20_000).flat_map(|n| [n.to_string(), format!("value of {n}")]).collect();
    let pairs: Vec<&str> = pairs.iter().map(String::as_str).collect();
    node.ask(0, &[&["SADD", "table:set"], &pairs[..]].concat());
    node.ask(0, &[&["HSET", "table:hash"], &pairs[..]].concat());
    node.ask(0, &["HPEXPIREAT", "table:hash", LATER, "FIELDS", "2", "7", "19999"]);
    node.ask(0, &[&["ZADD", "table:zset"], &pairs[..]].concat());
    for (n, value) in pairs.iter().take(300).enumerate() {
        node.ask(0, &["XADD", "stream", &format!("{}-1", n + 1), "field", value]);
    }
    node.ask(0, &["XGROUP", "CREATE", "stream", "group", "0"]);
    node.ask(0, &["XREADGROUP", "GROUP", "group", "consumer", "COUNT", "200", "STREAMS", "stream", ">"]);
    node.ask(0, &["HSET", "small", "stays", "1", "goes", "2"]);
    node.ask(0, &["HPEXPIREAT", "small", LATER, "FIELDS", "1", "goes"]);
    node.ask(0, &["PEXPIREAT", "table:set", LATER]);
}

/// What clients read of a node, in an order that does not depend on the node.
fn answers(node: &mut Node) -> Vec<Vec<String>> {
    node.ask(0, &["SELECT", "0"]);
    let mut ask = |words: &str| {
        let words: Vec<&str> = words.split(' ').collect();
        let mut lines: Vec<String> = node.ask(0, &words).lines().map(str::to_owned).collect();
        lines.sort_unstable();
        lines
    };
    let questions = [
        "SMEMBERS table:set",
        "PEXPIRETIME table:set",
        "HGETALL table:hash",
        "HPEXPIRETIME table:hash FIELDS 3 7 8 19999",
        "HPEXPIRETIME small FIELDS 2 stays goes",
        "ZRANGE table:zset 0 -1 WITHSCORES",
        "XPENDING stream group",
        "XRANGE stream - +",
    ];
    questions.into_iter().map(&mut ask).collect()
}

/// The keys of a node, but for the collections that [`answers`] reads.
fn contents(node: &Node) -> harness::Contents {
    let mut contents = node.contents();
    contents.retain(|(_, key), _| !key.starts_with(b"table:"));
    contents
}

#[test]
fn a_node_loads_what_another_wrote() {
    for seed in 0..12 {
        let mut random = Rng::with_seed(seed);
        let mut cores = || [1, 2, 3, 13][random.u64(..4) as usize];
        let (mut from, mut to) = (Node::new(cores()), Node::new(cores()));
        fill(&mut from, &mut random);
        assert!(answers(&mut from).iter().all(|lines| !lines.is_empty() && !lines[0].starts_with('-')));
        for (number, format) in (1..).step_by(2).zip(FORMATS) {
            let payload = payload(&mut from, format);
            let most = 8 << random.u64(..16);
            // Each piece is followed by a turn of all cores, so there may not be too many.
            let piece = (1 + random.u64(..most) as usize).max(payload.len() / 5000);
            // A load that was cut leaves nothing that the next one minds.
            let cut = random.u64(..payload.len() as u64) as usize;
            let error = load(&mut to, number, &payload[..cut], piece);
            assert_eq!(error, Err(LoadError::Corrupt(Corrupt::Truncated)));
            to.ask(0, &["FLUSHALL"]);
            let facts = load(&mut to, number + 1, &payload, piece).expect("what we write is right");
            assert!(contents(&to) == contents(&from), "seed {seed}, {format:?}");
            assert!(answers(&mut to) == answers(&mut from), "seed {seed}, {format:?}");
            let is_native = format == SnapshotFormat::Native;
            let expected = Facts {
                is_native,
                version: if is_native { String::new() } else { "7.2.0".to_owned() },
                stream_db: 1,
                replication_id: Some(ID.to_owned()),
                offset: Some(77),
                functions: FUNCTIONS.map(<[u8]>::to_vec).to_vec(),
                ..Facts::default()
            };
            assert_eq!(facts, expected);
            to.ask(0, &["FLUSHALL"]);
        }
    }
}

/// A file that has these keys.
fn file(format: SnapshotFormat, keys: &[(u16, &str)]) -> Vec<u8> {
    file_of(format, keys.iter().map(|&(db, key)| (db, key, "v", None)))
}

/// A file that has these keys, with their strings and expiry times.
fn file_of<'a>(
    format: SnapshotFormat,
    keys: impl IntoIterator<Item = (u16, &'a str, &'a str, Option<u64>)>,
) -> Vec<u8> {
    let (mut payload, mut frame) = (Vec::new(), FileWriter::new(format));
    frame.begin(&ORIGIN, 16, std::iter::empty(), Vec::new(), &mut payload);
    let start = payload.len();
    let (mut rdb, mut native) = (EntryWriter::new(10), native_snapshot::EntryWriter::new(0));
    for (db, key, value, expiry) in keys {
        let (key, value) = (key.as_bytes(), ValueRef::String(value.as_bytes()));
        if format == SnapshotFormat::Native {
            native.begin(db, key, expiry, Usage::Unknown, value, &mut payload);
            native.step(value, usize::MAX, &mut payload);
        } else {
            rdb.begin(db, key, expiry, Usage::Unknown, value, &mut payload);
            rdb.step(value, usize::MAX, &mut payload);
        }
    }
    native.end_part(&mut payload);
    frame.part(&payload[start..]);
    frame.end(&mut payload);
    payload
}

#[test]
fn a_key_may_come_twice_only_with_the_same_value_and_expiry() {
    let refused = Err(LoadError::Duplicate);
    for format in [SnapshotFormat::Rdb(10), SnapshotFormat::Native] {
        for (value, expiry, expected) in
            [("v", None, Ok(())), ("w", None, refused.clone()), ("v", Some(1 << 50), refused.clone())]
        {
            let mut node = Node::new(2);
            let twice = file_of(format, [(0, "a", "v", None), (0, "b", "v", None), (0, "a", value, expiry)]);
            assert_eq!(load_beside(KeysHere::None, &mut node, 1, &twice, 10).map(drop), expected);
        }
    }
}

#[test]
fn what_cannot_be_here_ends_a_load() {
    for (format, checksum) in [
        (SnapshotFormat::Rdb(10), LoadError::Corrupt(Corrupt::Checksum)),
        (SnapshotFormat::Native, LoadError::Native(native_snapshot::Corrupt::Checksum)),
    ] {
        for cores in 1..3 {
            let mut node = Node::new(cores);
            assert!(load(&mut node, 1, &file(format, &[(0, "a"), (1, "a")]), 10).is_ok());
            node.ask(0, &["FLUSHALL"]);
            let twice = file(format, &[(0, "a"), (0, "b"), (0, "a")]);
            assert_eq!(load(&mut node, 2, &twice, 10), Err(LoadError::Duplicate));
            let elsewhere = file(format, &[(16, "a")]);
            assert_eq!(load(&mut node, 3, &elsewhere, 10), Err(LoadError::Database(16)));
            let mut wrong = file(format, &[(0, "c")]);
            let last = wrong.len() - 1;
            wrong[last] ^= 1;
            assert_eq!(load(&mut node, 4, &wrong, 10), Err(checksum.clone()));
        }
    }
}

#[test]
fn a_damaged_native_file_is_refused_or_ends_too_early() {
    let mut node = Node::new(2);
    let whole = file(SnapshotFormat::Native, &[(0, "a"), (0, "b"), (3, "c")]);
    for at in 0..whole.len() {
        let mut wrong = whole.clone();
        wrong[at] ^= 0x40;
        assert!(load(&mut node, 1 + at as u64, &wrong, 50).is_err(), "byte {at}");
        node.ask(0, &["FLUSHALL"]);
    }
}

#[test]
fn the_beginning_of_a_file_has_its_facts() {
    for format in FORMATS {
        let file = file(format, &[(0, "a")]);
        for piece in [1, 7, 4096] {
            let mut pieces = file.chunks(piece);
            let next = || Ok::<_, ()>(pieces.next().unwrap_or_default().to_vec());
            let facts = Facts::read(next).expect("there is no other error");
            assert_eq!((facts.offset, facts.replication_id.as_deref()), (Some(77), Some(ID)), "{format:?}");
        }
    }
    assert_eq!(Facts::read(|| Ok::<_, ()>(Vec::new())), Ok(Facts::default()));
}

#[test]
fn a_load_replaces_the_keys_that_are_to_go() {
    for format in FORMATS {
        let (mut node, value) = (Node::new(2), "v".repeat(1000));
        node.ask(0, &["MSET", "a", "old", "b", "old"]);
        // Each core gets several parts, and only its first one removes keys.
        let keys: Vec<String> = (0..3000).map(|number| format!("{number}{value}")).collect();
        let payload = file_of(format, keys.iter().map(|key| (0, key.as_str(), "v", None)));
        load_beside(KeysHere::Go, &mut node, 1, &payload, 4096).expect("a whole file");
        assert_eq!(
            (node.ask(0, &["EXISTS", "a", "b"]), node.ask(0, &["DBSIZE"])),
            (":0\r\n".into(), ":3000\r\n".into())
        );
    }
}

#[test]
fn a_file_tells_of_indexes_imports_and_a_repair_in_pieces_of_any_size() {
    let (name, slots) = ("n".repeat(migration::NAME_LEN), [slot::slot_of(b"a")].into_iter().collect());
    let ranges = migration::SlotRanges::from_set(&slots);
    let mut imports = Facts::default().imports;
    for name in [name.clone(), "e".repeat(migration::NAME_LEN), "too short".into()] {
        imports.note(Some(&migration::Step::Establish { source: ID.into(), name, ranges: ranges.clone() }));
    }
    let ended = "e".repeat(migration::NAME_LEN);
    imports.note(Some(&migration::Step::Finish { name: ended, has_succeeded: true, message: String::new() }));
    assert!(imports.iter().eq([(name.as_str(), &ranges)]));
    for format in FORMATS {
        let (mut payload, mut frame) = (Vec::new(), FileWriter::new(format).without_checksum());
        frame.begin(&ORIGIN, 16, std::iter::empty(), vec![b"*definition".to_vec()], &mut payload);
        if let FileWriter::Rdb(writer) = &mut frame {
            writer.imports(&imports.for_file(), &mut payload);
            writer.repaired(&mut payload);
        }
        frame.end(&mut payload);
        let facts = load(&mut Node::new(1), 1, &payload, 1).expect("a whole file");
        assert_eq!(facts.indexes, [b"*definition"]);
        assert_eq!([facts.imports == imports, facts.is_repaired], [!facts.is_native; 2]);
    }
    let given_up = migration::Step::Finish { name, has_succeeded: false, message: "why".into() };
    assert_eq!((imports.give_up("why"), imports.iter().count()), (vec![given_up], 0));
}

#[test]
fn a_migration_of_redis_is_noticed() {
    for (task, are_used) in [(&b"\x00"[..], false), (b"\x01t", true)] {
        let payload = [b"REDIS0012\xfa\x10cluster-asm-task", task, b"\xff\0\0\0\0\0\0\0\0"].concat();
        assert_eq!(
            load(&mut Node::new(1), 1, &payload, 100).expect("a whole file").imports.are_used,
            are_used
        );
    }
}

#[test]
fn a_value_of_an_unknown_module_is_left_out_only_on_request() {
    let payload =
        b"REDIS0011\x07\x01m\x81\x00\x01\x02\x03\x04\x05\x06\x07\x00\x00\x01k\x01v\xff\0\0\0\0\0\0\0\0";
    let loader = || Loader::new(1, 1, KeysHere::Stay);
    assert!(loader().handle_bytes(payload).is_err());
    let mut loader = loader().leave_out(Default::default());
    loader.handle_bytes(payload).expect("the rest is whole");
    assert_eq!((loader.keys(), loader.position(), loader.is_read()), (1, payload.len() as u64, true));
}

#[test]
fn a_load_takes_no_answer_of_another_one_and_is_abandoned_once() {
    let mut node = Node::new(1);
    let [mut earlier, mut later] = [1, 2].map(|number| Loader::new(number, 1, KeysHere::Stay));
    for loader in [&mut earlier, &mut later] {
        loader.abandon();
        loader.abandon();
    }
    let (core, part) = earlier.poll_part().expect("a last part");
    assert!(earlier.poll_part().is_none());
    node.control(core, FromControl::Load(Box::new(part)));
    node.settle();
    let loaded = |(_, told)| {
        if let ToControl::Replication(ToReplication::Loaded(loaded)) = told { Some(loaded) } else { None }
    };
    later.handle_loaded(node.told.drain(..).find_map(loaded).expect("an answer")).expect("it is passed over");
    assert!(!later.is_over());
}
