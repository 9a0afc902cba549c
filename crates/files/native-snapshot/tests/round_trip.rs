//! Keys with values of every type are written by several writers and read by several cores. They must be the same, in
//! the same encoding.

use crate::support::{Key, expected, facts, limits, one_of_each, read, write};
use datatypes::hash::{Hash, SetExpiry};
use datatypes::list::{End, List};
use datatypes::set::Set;
use datatypes::sorted_set::{Conditions, SortedSet};
use datatypes::stream::{self, NewId, Stream, StreamId};
use native_snapshot::{Corrupt, Facts};
use proptest::prelude::*;
use proptest::sample::Index;
use rdb::Value;
use rdb::file::Usage;

/// A string as collections hold them.
fn word() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => any::<i64>().prop_map(|number| number.to_string().into_bytes()),
        4 => prop::collection::vec(any::<u8>(), 0..30),
        1 => (0..9000usize).prop_map(|len| vec![b'w'; len]),
    ]
}

/// Few words of any length, or many short ones.
fn words() -> impl Strategy<Value = Vec<Vec<u8>>> {
    prop_oneof![
        prop::collection::vec(word(), 1..20),
        prop::collection::vec((0..100_000i64).prop_map(|number| number.to_string().into_bytes()), 1..700),
        prop::collection::vec(prop::collection::vec(any::<u8>(), 1..12), 1..700),
    ]
}

/// The contents of a value.
#[derive(Clone, Debug)]
enum Recipe {
    String(Vec<u8>),
    LongString(usize),
    List(Vec<Vec<u8>>),
    Set(Vec<Vec<u8>>),
    SortedSet(Vec<Vec<u8>>, Vec<f64>),
    Hash(Vec<Vec<u8>>, Vec<Option<u64>>),
    Stream { entries: Vec<Entry>, deleted: Vec<Index>, groups: Vec<Vec<Index>> },
}

/// Milliseconds, and fields with values.
type Entry = (u64, Vec<(Vec<u8>, Vec<u8>)>);

fn recipe() -> impl Strategy<Value = Recipe> {
    let scores = prop::collection::vec(any::<f64>(), 1..20);
    let times = prop::collection::vec(prop::option::of(1..5000u64), 1..5);
    let entries = prop::collection::vec((0..3u64, prop::collection::vec((word(), word()), 1..4)), 0..100);
    let deleted = prop::collection::vec(any::<Index>(), 0..30);
    let groups = prop::collection::vec(prop::collection::vec(any::<Index>(), 0..40), 0..4);
    prop_oneof![
        3 => word().prop_map(Recipe::String),
        1 => (0..200_000usize).prop_map(Recipe::LongString),
        1 => words().prop_map(Recipe::List),
        1 => words().prop_map(Recipe::Set),
        1 => (words(), scores).prop_map(|(words, scores)| Recipe::SortedSet(words, scores)),
        2 => (words(), times).prop_map(|(words, times)| Recipe::Hash(words, times)),
        1 => (entries, deleted, groups)
            .prop_map(|(entries, deleted, groups)| Recipe::Stream { entries, deleted, groups }),
    ]
}

impl Recipe {
    fn value(&self) -> Value {
        match self {
            Recipe::String(text) => Value::String(text.clone()),
            Recipe::LongString(length) => Value::String(vec![b's'; *length]),
            Recipe::List(words) => {
                let mut list = List::new();
                list.push(words.iter().map(|word| &word[..]), End::Back, &limits().list);
                // A list that just fits into a listpack may be a larger one until it is loaded, as in Redis.
                list.choose_encoding(&limits().list);
                Value::List(list)
            }
            Recipe::Set(words) => {
                let mut set = Set::new();
                for word in words {
                    set.add(word, &limits().set);
                }
                Value::Set(set)
            }
            Recipe::SortedSet(words, scores) => {
                let mut set = SortedSet::new();
                for (word, score) in words.iter().zip(scores.iter().cycle()) {
                    // NaN is refused. A listpack has no -0, and the sum turns it into 0.
                    let score = if score.is_nan() { 0.5 } else { *score + 0.0 };
                    set.add(word, score, Conditions::default(), &limits().sorted_set)
                        .expect("it is a number");
                }
                Value::SortedSet(set)
            }
            Recipe::Hash(words, times) => {
                let mut hash = Hash::new();
                for (word, time) in words.iter().zip(times.iter().cycle()) {
                    let expiry = time.map_or(SetExpiry::End, SetExpiry::At);
                    hash.set(word, &word[word.len() / 2..], expiry, 0, &limits().hash);
                }
                Value::Hash(hash)
            }
            Recipe::Stream { entries, deleted, groups } => Value::Stream(stream(entries, deleted, groups)),
        }
    }
}

fn stream(entries: &[Entry], deleted: &[Index], groups: &[Vec<Index>]) -> Stream {
    let mut stream = Stream::new();
    let mut ids = vec![StreamId::new(1, 1)];
    for (ms, pairs) in entries {
        let pairs = pairs.iter().map(|(field, value)| (&field[..], &value[..]));
        let id = stream.add(NewId::Auto, pairs, stream::Limits::default(), 5 + ms);
        ids.push(id.expect("there are more ids"));
    }
    stream.delete(deleted.iter().map(|index| *index.get(&ids)).collect::<Vec<_>>());
    for (number, pending) in groups.iter().enumerate() {
        let name = number.to_string().into_bytes();
        let entries_read = Some(number as u64).filter(|number| number % 2 == 0);
        assert!(stream.create_group(&name, ids[0], entries_read));
        let mut group = stream.group_mut(&name).expect("just created");
        for (at, index) in pending.iter().enumerate() {
            let id = *index.get(&ids);
            let consumer = group.see_consumer(format!("c{}", at % 3).as_bytes(), at as i64).0;
            if group.pending_one(id).is_none() {
                assert!(group.restore_pending(id, at as i64, 1 + at as u64));
                assert!(group.restore_owner(consumer, id));
            }
        }
    }
    stream
}

/// Everything of a key but its value.
type Head = (u16, Vec<u8>, Option<u64>, Usage);

fn head() -> impl Strategy<Value = Head> {
    let usage = prop_oneof![
        Just(Usage::Unknown),
        any::<u64>().prop_map(Usage::Idle),
        any::<u8>().prop_map(Usage::Frequency),
    ];
    let name = prop_oneof![9 => prop::collection::vec(any::<u8>(), 0..20), 1 => Just(vec![b'k'; 100_000])];
    (0..3u16, name, prop::option::of(any::<u64>()), usage)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn keys_come_back(
        keys in prop::collection::vec((head(), recipe()), 0..20),
        writers in 1..4usize,
        write_budget in prop_oneof![Just(1), 1..100_000usize],
        cores in 1..6u8,
        piece in 1000..1_000_000usize,
        read_budget in prop_oneof![Just(1), 1..100_000usize],
    ) {
        let key = |((database, name, expiry, usage), recipe): (Head, Recipe)| {
            Key { database, name, expiry, usage, value: recipe.value() }
        };
        let keys: Vec<Key> = keys.into_iter().map(key).collect();
        let file = write(&Facts::default(), &keys, writers, write_budget);
        let found = read(&file, piece, cores, read_budget);
        prop_assert!(found.is_ok(), "{found:?}");
        let found = found.expect("just asked");
        prop_assert_eq!(found.facts, Facts::default());
        prop_assert!(found.keys == expected(&keys));
    }
}

#[test]
fn a_file_that_is_cut_or_lacks_a_frame_is_refused() {
    let keys = one_of_each();
    let file = write(&facts(), &keys, 1, 1);
    assert_eq!(read(&file, 100, 3, 1).expect("it is whole").keys, expected(&keys));
    for length in (0..file.len()).step_by(97).chain([file.len() - 1]) {
        assert_eq!(read(&file[..length], usize::MAX, 1, usize::MAX), Err(Corrupt::Truncated), "{length}");
    }

    let mut reader = native_snapshot::FileReader::new();
    reader.feed(&file);
    let mut frames = Vec::new();
    while let Some(piece) = reader.next_piece().expect("it is whole") {
        if let native_snapshot::Piece::Frame(frame) = piece {
            frames.push(frame.bytes().to_vec());
        }
    }
    assert!(frames.len() > 5);
    for frame in frames {
        let at = file.windows(frame.len()).position(|window| window == frame).expect("it is in the file");
        let lacking = [&file[..at], &file[at + frame.len()..]].concat();
        assert!(read(&lacking, usize::MAX, 2, usize::MAX).is_err());
    }
}

#[test]
fn other_files_are_refused() {
    let file = write(&facts(), &[], 1, 1);
    assert_eq!(read(b"REDIS0011", 1, 1, 1), Err(Corrupt::Magic));
    let newer = [&file[..8], &4u32.to_le_bytes(), &file[12..]].concat();
    assert_eq!(read(&newer, 5, 1, 1), Err(Corrupt::Version(4)));
}
