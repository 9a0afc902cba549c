//! A snapshot is the keys as they were at its cut, whatever commands do meanwhile; with the log behind the cut it
//! gives the keys as they are.

use crate::harness::{Node, key_of};
use apply::applier::{Applier, Rules};
use apply::joiner::Joiner;
use commands::TypeLimits;
use commands::dump::value::{limits, to_store};
use fastrand::Rng;
use keyspace::{AccessClock, OwnedRecord};
use node::{
    Cut, FromControl, SnapshotFormat, SnapshotPart, SnapshotState, SnapshotTally, ToControl, ToReplication,
};
use rdb::file::{Entry, EntryReader};
use replication::Merge;

const FORMATS: [SnapshotFormat; 2] = [SnapshotFormat::Rdb(12), SnapshotFormat::Native];
const SCRIPT: &str =
    "redis.call('swapdb', 1, 2) redis.call('set', ARGV[1], 1) redis.call('select', 1) redis.call('flushdb')";

fn random_command(node: &mut Node, random: &mut Rng) {
    let core = random.u64(..node.cores.len() as u64) as u8;
    let key = |random: &mut Rng| format!("key:{}", random.u64(..300));
    let (a, b, value) = (key(random), key(random), random.u64(..1000).to_string());
    let words: Vec<&str> = match random.u64(..26) {
        0 => vec!["MSET", &a, &value, &b, &value],
        1 => vec!["RENAME", &a, &b],
        2 => vec!["COPY", &a, &b, "DB", "2", "REPLACE"],
        3 => vec!["MOVE", &a, "1"],
        4 => vec!["DEL", &a, &b],
        5 => vec!["SELECT", ["0", "0", "1", "2"][random.u64(..4) as usize]],
        6 => vec!["PEXPIREAT", &a, "1700000000003"],
        7..=9 => vec!["APPEND", &a, &value],
        10 => vec!["DEL", &a],
        11..=13 => vec!["RPUSH", &a, &value, "x"],
        14..=15 => vec!["HSET", &a, &value, "x"],
        16 => vec!["SUNIONSTORE", &a, &b, &a],
        17 => vec!["SADD", &a, &value],
        18 if random.u64(..60) == 0 => vec!["FLUSHDB"],
        21 if random.u64(..200) == 0 => vec!["FLUSHALL"],
        22 if random.u64(..10) == 0 => vec!["SWAPDB", "0", ["1", "2", "5"][random.u64(..3) as usize]],
        23 if random.u64(..20) == 0 => vec!["EVAL", SCRIPT, "0", &a],
        19 => vec!["MGET", &a, &b],
        20 => vec!["SORT", &a, "BY", "nosort", "GET", "key:*"],
        _ => vec!["SET", &a, &value],
    };
    node.ask(core, &words);
}

/// What was told of the snapshot since the last look.
fn parts(node: &mut Node) -> Vec<SnapshotPart> {
    let told = std::mem::take(&mut node.told).into_iter();
    told.filter_map(|(_, told)| {
        if let ToControl::Replication(ToReplication::Snapshot(part)) = told { Some(part) } else { None }
    })
    .collect()
}

fn tally(parts: &[SnapshotPart]) -> SnapshotTally {
    let mut sum = SnapshotTally::default();
    parts.iter().for_each(|part| sum.add(part.tally));
    sum
}

/// Some lists of half a megabyte, among the keys that commands change.
fn huge_lists(node: &mut Node) {
    let element = "huge".repeat(250);
    let mut words = vec!["RPUSH", ""];
    words.extend(std::iter::repeat_n(&element[..], 500));
    for key in ["key:1", "key:2", "key:3", "key:4"] {
        words[1] = key;
        node.ask(0, &words);
    }
}

/// Stores an entry in an empty node. A key may be there once.
fn store(node: &mut Node, entry: Entry<'_>) {
    let Entry { database, key, expiry, value, .. } = entry;
    let record = OwnedRecord { value: to_store(value), expiry, clock: AccessClock::default() };
    let keyspace = node.cores[0].keyspace_mut();
    let place = keyspace.locate(key);
    let before = keyspace.put(database as u16, place, key, record);
    assert_eq!(before, keyspace::Replaced::New, "{:?}", String::from_utf8_lossy(key));
}

/// Puts what a snapshot says into an empty node.
fn load(node: &mut Node, format: SnapshotFormat, parts: Vec<SnapshotPart>, cores: u8) {
    let types = TypeLimits::of(&config::Config::default(), 7);
    let limits = limits(&types, &config::Config::default());
    let mut joiner = Joiner::new(9, cores);
    parts.into_iter().for_each(|part| joiner.handle_part(part));
    let (mut rdb, mut native) = (EntryReader::new(), native_snapshot::EntryReader::new(0, 1));
    while let Some(part) = joiner.poll_part() {
        if format == SnapshotFormat::Native {
            native.feed(part.bytes);
            while let Some(entry) = native.next_entry(&limits, &mut usize::MAX.clone()).expect("well formed")
            {
                store(node, entry);
            }
            continue;
        }
        rdb.feed(part.bytes);
        while let Some(entry) = rdb.next_entry(&limits, &mut usize::MAX.clone()).expect("well formed") {
            store(node, entry);
        }
        assert_eq!(rdb.is_between_entries(), part.state != SnapshotState::Within);
    }
    assert!(joiner.is_complete() && native.is_between_entries());
}

#[test]
fn with_the_log_behind_its_cut_it_gives_the_keys_as_they_are() {
    assert_eq!(check_among_random_commands(140, false), 0);
}

#[test]
fn slices_may_move_at_any_time() {
    let moves = check_among_random_commands(20, true);
    assert!(moves > 100, "slices have moved {moves} times");
}

/// Makes a snapshot for each seed, and checks it with its log. Returns how often unfinished slices have moved.
fn check_among_random_commands(seeds: u64, parks: bool) -> u64 {
    let (mut in_steps, mut moves) = (0, 0);
    for seed in 0..seeds {
        let format = FORMATS[seed as usize % 2];
        let mut random = Rng::with_seed(seed);
        let mut node = Node::new(if parks { 3 } else { 1 } + random.u64(..3) as u8);
        if parks {
            // These keys make the snapshot last for many changes of the active cores.
            (0..600).for_each(|i| drop(node.ask(0, &["SETRANGE", &format!("long:{i}"), "1000", "x"])));
        }
        let before = random.u64(..if parks { 400 } else { 2000 });
        (0..before).for_each(|_| random_command(&mut node, &mut random));
        if random.u64(..3) > 0 {
            huge_lists(&mut node);
        }
        node.tick_until_settled();
        node.told.clear();
        let at_the_cut = node.contents();
        let cut = Cut { id: 9, keep_log: true, snapshot: Some(format), exported: None };
        node.control(0, FromControl::Cut(cut));

        let mut snapshot = parts(&mut node);
        while !tally(&snapshot).is_complete(node.cores.len() as u8) {
            if parks && random.u64(..4) == 0 {
                let active = 1 + random.u64(..node.cores.len() as u64) as u8;
                node.turn(0, |core| core.set_wanted_cores(active));
            }
            random_command(&mut node, &mut random);
            snapshot.extend(parts(&mut node));
        }
        moves += tally(&snapshot).moves;
        // The parts of a core may be overtaken by those of the cores that have got its slices.
        snapshot.sort_by_key(|part| part.core ^ (seed / 4) as u8);
        in_steps += snapshot.iter().filter(|part| part.state == SnapshotState::Within).count();
        let mut copy = Node::new(1);
        load(&mut copy, format, snapshot, node.cores.len() as u8);
        let written = copy.contents();
        for (key, held) in &written {
            assert_eq!(at_the_cut.get(key), Some(held), "seed {seed}: {key:?} is not as it was");
        }
        for (key, held) in &at_the_cut {
            assert!(written.contains_key(key) || held.0.is_some(), "seed {seed}: {key:?} is missing");
        }

        (0..100).for_each(|_| random_command(&mut node, &mut random));
        node.tick_until_settled();
        let mut stream = Vec::new();
        let mut merge = Merge::starting_at(9);
        std::mem::take(&mut node.log).into_iter().for_each(|sealed| merge.push(sealed));
        while merge.poll(|bytes| stream.extend_from_slice(bytes)).is_some() {}
        assert_eq!(merge.waiting(), 0);
        let mut applier = Applier::new(Rules { cores: 1, databases: 16, skips: false }, 0, 0);
        applier.handle_bytes(&stream).expect("well formed");
        while let Some(step) = applier.poll_step() {
            let apply::applier::Step::Run(core, errand) = step else { panic!("{step:?}") };
            copy.control(core, FromControl::Run(Box::new(errand)));
            for (_, told) in std::mem::take(&mut copy.told) {
                if let ToControl::Replication(ToReplication::Ran(ran)) = told {
                    applier.handle_ran(ran).expect("well formed");
                }
            }
        }
        assert_eq!(applier.problems().first, None, "seed {seed}");
        assert_eq!(copy.contents(), node.contents(), "seed {seed}");
    }
    assert!(in_steps > 0, "huge values are written in steps");
    moves
}

#[test]
fn a_core_with_many_slices_is_no_further_ahead_than_a_core_with_one() {
    let (mut node, mut random, format) = (Node::new(8), Rng::with_seed(1), SnapshotFormat::Native);
    node.play(0, |core| core.set_wanted_cores(1));
    let value: String = (0..10_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
    (0..1000).for_each(|i| drop(node.ask(0, &["SET", &format!("key:{i}"), &value])));
    let at_the_cut = node.contents();
    node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: Some(format), exported: None }));
    node.settle();
    let mut snapshot = parts(&mut node);
    assert_eq!(snapshot.iter().map(|part| part.bytes.len()).sum::<usize>() >> 20, 4);

    // The cores that were parked at the cut write the rest.
    node.play(0, |core| core.set_wanted_cores(8));
    node.settle();
    snapshot.extend(parts(&mut node));
    let mut copy = Node::new(1);
    load(&mut copy, format, snapshot, 8);
    assert!(copy.contents() == at_the_cut);
}

#[test]
fn a_slow_receiver_stops_the_walk_and_not_the_node() {
    for format in FORMATS {
        let mut node = Node::new(1);
        let mut random = Rng::with_seed(1);
        // It cannot be compressed much.
        let value: String = (0..10_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
        (0..1000).for_each(|i| drop(node.ask(0, &["SET", &format!("key:{i}"), &value])));
        node.told.clear();
        node.control(
            0,
            FromControl::Cut(Cut { id: 1, keep_log: true, snapshot: Some(format), exported: None }),
        );
        let size = |parts: &[SnapshotPart]| parts.iter().map(|part| part.bytes.len()).sum::<usize>();
        (0..1000).for_each(|_| drop(node.ask(0, &["PING"])));
        let first = parts(&mut node);
        assert!(size(&first) < 5 << 20, "{}", size(&first));
        node.control(0, FromControl::SnapshotTaken { id: 1, bytes: size(&first) });
        (0..1000).for_each(|_| drop(node.ask(0, &["PING"])));
        assert!(size(&parts(&mut node)) > 3 << 20);
        node.control(0, FromControl::EndSnapshot(1));
        (0..10).for_each(|_| drop(node.ask(0, &["PING"])));
        assert!(parts(&mut node).is_empty());
    }
}

#[test]
fn a_receiver_that_takes_nothing_costs_a_copy_of_the_huge_values_that_are_written_to() {
    for format in FORMATS {
        let (mut node, mut random) = (Node::new(1), Rng::with_seed(1));
        let element: String = (0..10_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
        let keys: Vec<String> = (0..20).map(|i| format!("key:{i}")).collect();
        for key in &keys {
            node.ask(0, &[&["RPUSH", key][..], &[&element[..]; 100]].concat());
        }
        node.told.clear();
        let at_the_cut = node.contents();
        node.control(
            0,
            FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: Some(format), exported: None }),
        );
        let mut snapshot = Vec::new();
        let mut size_after = |node: &mut Node, keys: &[String]| {
            for key in keys {
                let mut reply = node.ask(0, &["RPUSH", key, "x"]);
                (0..200).for_each(|_| reply += &node.ask(0, &["PING"]));
                assert!(reply.starts_with(":101\r\n"), "{reply}");
            }
            (0..1000).for_each(|_| drop(node.ask(0, &["PING"])));
            snapshot.extend(parts(node));
            snapshot.iter().map(|part| part.bytes.len()).sum::<usize>()
        };
        assert!(size_after(&mut node, &[]) < 5 << 20);
        assert!(size_after(&mut node, &keys[..5]) < 11 << 20);
        size_after(&mut node, &keys[5..]);
        node.control(0, FromControl::SnapshotTaken { id: 9, bytes: usize::MAX });
        size_after(&mut node, &[]);
        let mut copy = Node::new(1);
        load(&mut copy, format, snapshot, 1);
        assert!(copy.contents() == at_the_cut);
    }
}

#[test]
fn a_script_that_needs_all_keys_does_not_meet_one_busy_key_after_the_other() {
    let (mut node, mut random, format) = (Node::new(2), Rng::with_seed(1), FORMATS[0]);
    let element: String = (0..10_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
    for key in (0..40).map(|i| format!("key:{i}")) {
        node.ask(0, &[&["RPUSH", &key][..], &[&element[..]; 100]].concat());
    }
    node.told.clear();
    let at_the_cut = node.contents();
    node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: Some(format), exported: None }));
    (0..6).for_each(|turn| node.play(turn % 2, |_| ()));
    node.ask(0, &["EVAL", "for i = 1, 20 do redis.call('incr', 'k' .. i) end", "0"]);
    for core in (0..2).cycle().take(2000) {
        node.control(core, FromControl::SnapshotTaken { id: 9, bytes: 1 << 30 });
    }
    (0..20).for_each(|turn| node.play(turn % 2, |core| core.handle_timer()));
    assert!(node.ask(0, &["GET", "k1"]).ends_with("$1\r\n1\r\n"));
    let snapshot = parts(&mut node);
    // A list that is read in steps takes some 30 of them.
    assert!(snapshot.iter().filter(|part| part.state == SnapshotState::Within).count() < 400);
    let mut copy = Node::new(1);
    load(&mut copy, format, snapshot, 2);
    assert!(copy.contents() == at_the_cut);
}

#[test]
fn scripts_and_transactions_wait_until_a_huge_value_is_written_in_steps() {
    const PUSH: &str = "return redis.call('rpush', KEYS[1], 'x')";
    const PUSH_AND_COUNT: &str = "redis.call('dbsize') return redis.call('rpush', KEYS[1], 'x')";
    let (huge, other) = (key_of(1, "huge"), key_of(0, "other"));
    let (huge, other, neighbour) = (&huge[..], &other[..], &format!("{{{huge}}}neighbour")[..]);
    let writes: [&[&[&str]]; 7] = [
        &[&["EVAL", PUSH, "1", huge]],
        &[&["EVAL", PUSH, "2", huge, other]],
        &[&["EVAL", PUSH_AND_COUNT, "2", huge, other]],
        &[&["MULTI"], &["SET", other, "x"], &["RPUSH", huge, "x"], &["EXEC"]],
        &[&["MULTI"], &["DBSIZE"], &["EVAL", PUSH, "1", huge], &["EXEC"]],
        &[&["LMOVE", huge, other, "LEFT", "LEFT"]],
        &[&["MSETNX", other, "x", neighbour, "x"]],
    ];
    let mut random = Rng::with_seed(1);
    let element: String = (0..10_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
    for (commands, client) in writes.iter().flat_map(|commands| [(commands, 0), (commands, 1)]) {
        // The walk is so slow that only the commands make it write.
        let mut node = Node::started_with(2, None, &["--rdb-key-save-delay", "1000000000"]);
        node.ask(0, &[&["RPUSH", huge][..], &[&element[..]; 50]].concat());
        node.tick_until_settled();
        node.told.clear();
        let (at_the_cut, snapshot) = (node.contents(), Some(FORMATS[0]));
        node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, snapshot, exported: None }));
        let mut replies: String = commands.iter().map(|words| node.ask(client, words)).collect();
        node.play_ticks(100);
        replies += &node.text(client);
        assert!(
            !replies.lines().any(|line| line.starts_with("-ERR")) && node.contents() != at_the_cut,
            "{commands:?}: {replies}"
        );
        node.pass_ms(100_000_000);
        node.play_ticks(100);
        let snapshot = parts(&mut node);
        let largest = snapshot.iter().map(|part| part.bytes.len()).max();
        assert!(largest < Some(200_000), "{commands:?} of client {client}: {largest:?}");
        let mut copy = Node::new(1);
        load(&mut copy, FORMATS[0], snapshot, 2);
        assert!(copy.contents() == at_the_cut, "{commands:?}");
    }
}

#[test]
fn a_script_begins_again_when_a_huge_value_that_it_has_not_named_is_written_in_steps() {
    const PUSH: &str =
        "local n = redis.call('incr', KEYS[1]) return {n, redis.call('rpush', '{a}huge', 'x')}";
    let mut random = Rng::with_seed(1);
    let element: String = (0..10_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
    for (cores, client) in [(1, 0), (2, 0), (2, 1)] {
        let mut node = Node::started_with(cores, None, &["--rdb-key-save-delay", "1000000000"]);
        (0..18).for_each(|_| _ = node.ask(0, &[&["RPUSH", "{a}huge"][..], &[&element[..]; 50]].concat()));
        node.tick_until_settled();
        node.told.clear();
        let (at_the_cut, snapshot) = (node.contents(), Some(FORMATS[0]));
        node.control(0, FromControl::Cut(Cut { id: 9, keep_log: true, snapshot, exported: None }));
        let reply = node.ask(client, &["EVAL", PUSH, "1", "{a}count"]);
        node.play_ticks(1_000);
        assert_eq!(reply + &node.text(client), "*2\r\n:1\r\n:901\r\n");
        node.tell(|| FromControl::SnapshotTaken { id: 9, bytes: usize::MAX });
        node.pass_ms(100_000_000);
        node.play_ticks(100);
        let snapshot = parts(&mut node);
        assert!(snapshot.iter().all(|part| part.bytes.len() < 200_000));
        let mut copy = Node::new(1);
        load(&mut copy, FORMATS[0], snapshot, cores);
        assert!(copy.contents() == at_the_cut);
    }
}

#[test]
fn slots_that_are_lent_to_be_read_are_not_written_at_once() {
    for format in FORMATS {
        let mut node = Node::new(2);
        let mut random = Rng::with_seed(1);
        let keys: Vec<String> = (0..1000).map(|i| format!("key:{i}")).collect();
        let value: String = (0..5_000).map(|_| char::from(33 + random.u64(..94) as u8)).collect();
        keys.iter().for_each(|key| drop(node.ask(0, &["SET", key, &value])));
        node.tick_until_settled();
        node.told.clear();
        node.control(
            0,
            FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: Some(format), exported: None }),
        );
        let mut words = vec!["MGET"];
        words.extend(keys.iter().map(String::as_str));
        node.ask(0, &words);
        let mut snapshot = parts(&mut node);
        let size = snapshot.iter().map(|part| part.bytes.len()).sum::<usize>();
        assert!(size < 1 << 20, "{size} bytes, where a core has some 2.5 million");
        // The walk gets on although every look at it finds slots lent.
        while snapshot.iter().filter(|part| part.state == SnapshotState::Complete).count() < 2 {
            node.ask(1, &words);
            snapshot.extend(parts(&mut node));
        }
        let mut copy = Node::new(1);
        load(&mut copy, format, snapshot, 2);
        assert_eq!(copy.contents(), node.contents());
    }
}

/// Makes a snapshot of small and huge values, in two databases. `event` comes at once, and again in each turn.
fn assert_unharmed_by(event: impl Fn(&mut Node)) {
    for (format, cores) in FORMATS.into_iter().zip([1, 3]) {
        let mut node = Node::new(cores);
        for db in ["1", "0"] {
            node.ask(0, &["SELECT", db]);
            (0..2_000).for_each(|i| drop(node.ask(0, &["SET", &format!("{{{}}}{i}", i % 40), db])));
            huge_lists(&mut node);
        }
        node.tick_until_settled();
        node.told.clear();
        let at_the_cut = node.contents();
        node.control(
            0,
            FromControl::Cut(Cut { id: 9, keep_log: true, snapshot: Some(format), exported: None }),
        );
        let mut snapshot = parts(&mut node);
        for turn in 0.. {
            if snapshot.iter().filter(|part| part.state == SnapshotState::Complete).count() == cores.into() {
                assert!(turn > 0, "the snapshot has met the event");
                break;
            }
            assert!(turn < 20_000, "the snapshot ends");
            event(&mut node);
            node.ask(0, &["SET", &format!("{{{}}}{turn}", turn % 40), "new"]);
            (0..cores)
                .for_each(|core| node.control(core, FromControl::SnapshotTaken { id: 9, bytes: 1 << 30 }));
            snapshot.extend(parts(&mut node));
        }
        let mut copy = Node::new(1);
        load(&mut copy, format, snapshot, cores);
        assert!(copy.contents() == at_the_cut);
    }
}

#[test]
fn flushes_and_exchanges_change_nothing_in_it() {
    for words in [&["FLUSHDB"][..], &["FLUSHALL"], &["SWAPDB", "0", "1"], &["EVAL", SCRIPT, "0", "k"]] {
        assert_unharmed_by(|node| drop(node.ask(0, words)));
    }
}

#[test]
fn slots_that_leave_stay_in_it() {
    let all = std::sync::Arc::new(slot::SlotSet::full());
    assert_unharmed_by(|node| {
        (0..node.cores.len() as u8).for_each(|core| node.control(core, FromControl::DropSlots(all.clone())))
    });
}
