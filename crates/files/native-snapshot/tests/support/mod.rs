//! Snapshots for the tests: writing keys, and reading a file on several cores.

#![allow(dead_code)]

pub mod sealed;
#[path = "../../../rdb/tests/support/mod.rs"]
mod values;

use datatypes::stream::{Stream, StreamId};
use native_snapshot::{Corrupt, EntryReader, EntryWriter, Facts, FileReader, FileWriter, Piece};
use rdb::Value;
use rdb::file::Usage;
pub use values::limits;

/// A key to be written.
#[derive(Clone)]
pub struct Key {
    pub database: u16,
    pub name: Vec<u8>,
    pub expiry: Option<u64>,
    pub usage: Usage,
    pub value: Value,
}

/// A key in a form that can be compared: database, name, expiry and usage, encoding, and contents.
pub type Shown = (u64, Vec<u8>, String, &'static str, (usize, Vec<u8>), Vec<String>);

/// What a file has. The keys are in the order of their names.
#[derive(Debug, PartialEq, Eq)]
pub struct Found {
    pub facts: Facts,
    pub keys: Vec<Shown>,
}

/// Writes keys to a file. Each writer gets its share of the keys, and writes a step of `budget` bytes when it is its
/// turn.
pub fn write(facts: &Facts, keys: &[Key], writers: usize, budget: usize) -> Vec<u8> {
    let (mut file, mut bytes) = (FileWriter::new(), Vec::new());
    file.begin(facts, &mut bytes);
    let mut lanes: Vec<_> = (0..writers)
        .map(|number| (EntryWriter::new(number as u32), keys.iter().skip(number).step_by(writers), None))
        .collect();
    while !lanes.is_empty() {
        lanes.retain_mut(|(writer, keys, current)| {
            let (mut part, mut is_last) = (Vec::new(), false);
            match current.take().or_else(|| {
                let key: &Key = keys.next()?;
                let Key { database, name, expiry, usage, value } = key;
                writer.begin(*database, name, *expiry, *usage, value.as_ref(), &mut part);
                Some(key)
            }) {
                Some(key) if writer.step(key.value.as_ref(), budget, &mut part) => (),
                Some(key) => {
                    *current = Some(key);
                    // A part may end within a value.
                    writer.end_part(&mut part);
                }
                None => {
                    writer.end_part(&mut part);
                    is_last = true;
                }
            }
            file.part(&part).expect("our own frames are right");
            bytes.extend_from_slice(&part);
            !is_last
        });
    }
    let mut newer = rdb::Newer::default();
    keys.iter().for_each(|key| newer.count(key.value.as_ref()));
    if let Some(start) = file.start_for(newer) {
        bytes[..start.len()].copy_from_slice(&start);
    }
    file.end(&mut bytes);
    bytes
}

/// Reads a file that comes in pieces of `size` bytes, with so many cores. Each of them reads in steps of `budget`
/// bytes.
pub fn read(bytes: &[u8], size: usize, cores: u8, budget: usize) -> Result<Found, Corrupt> {
    let mut file = FileReader::new();
    let mut readers: Vec<EntryReader> = (0..cores).map(|core| EntryReader::new(core, cores)).collect();
    let (mut facts, mut keys, mut is_whole) = (None, Vec::new(), false);
    for piece in bytes.chunks(size) {
        file.feed(piece);
        while let Some(piece) = file.next_piece()? {
            match piece {
                Piece::Facts(found) => facts = Some(found),
                Piece::Frame(frame) => {
                    for core in frame.homes(cores) {
                        let reader = &mut readers[usize::from(core)];
                        reader.feed(Vec::new());
                        reader.feed(frame.bytes().to_vec());
                        read_keys(reader, budget, &mut keys)?;
                    }
                }
                Piece::End => is_whole = true,
            }
        }
    }
    if !is_whole || !readers.iter().all(EntryReader::is_between_entries) {
        return Err(Corrupt::Truncated);
    }
    keys.sort();
    Ok(Found { facts: facts.expect("a file begins with them"), keys })
}

fn read_keys(reader: &mut EntryReader, budget: usize, keys: &mut Vec<Shown>) -> Result<(), Corrupt> {
    loop {
        let mut left = budget;
        match reader.next_entry(&limits(), &mut left)? {
            Some(entry) => {
                let value = &entry.value;
                keys.push(shown(entry.database, entry.key, entry.expiry, entry.usage, value));
            }
            None if left > 0 => return Ok(()),
            None => (),
        }
    }
}

/// Returns the form in which keys are compared.
pub fn shown(database: u64, name: &[u8], expiry: Option<u64>, usage: Usage, value: &Value) -> Shown {
    let (encoding, groups) = match value {
        Value::String(_) | Value::Extension(_) => ("", Vec::new()),
        Value::List(list) => (list.as_ref().encoding(), Vec::new()),
        Value::Set(set) => (set.as_ref().encoding(), Vec::new()),
        Value::SortedSet(set) => (set.as_ref().encoding(), Vec::new()),
        Value::Hash(hash) => (hash.as_ref().encoding(), Vec::new()),
        Value::Stream(stream) => ("stream", shown_groups(stream)),
    };
    let facts = format!("{expiry:?} {usage:?}");
    (database, name.to_vec(), facts, encoding, values::contents(value.as_ref()), groups)
}

/// Returns the counters of a stream, and everything that clients see of its groups.
fn shown_groups(stream: &Stream) -> Vec<String> {
    let mut lines = vec![format!("{:?}", stream.counters())];
    for (name, group) in stream.groups() {
        lines.push(format!("{name:?} {:?} {:?}", group.last_id(), group.entries_read()));
        let pending = group.pending(StreamId::MIN, StreamId::MAX, None);
        lines.extend(pending.map(|delivery| format!("{delivery:?}")));
        for (_, consumer) in group.consumers() {
            let (seen, active) = (consumer.seen_time(), consumer.active_time());
            lines.push(format!("{:?} {seen} {active:?}", consumer.name()));
        }
    }
    if let Some(producers) = stream.producers() {
        lines.push(format!("{:?} {} {}", producers.window(), producers.added, producers.duplicates));
        lines.extend(
            producers.iter().map(|(name, one)| format!("{name:?} {:?}", Vec::from_iter(one.messages()))),
        );
    }
    lines
}

/// Returns keys as [`read`] finds them.
pub fn expected(keys: &[Key]) -> Vec<Shown> {
    let mut keys: Vec<Shown> = keys
        .iter()
        .map(|key| shown(key.database.into(), &key.name, key.expiry, key.usage, &key.value))
        .collect();
    keys.sort();
    keys
}

/// Returns a string, small and large collections of each type, and a stream with groups. Tables have one element, so
/// that their order cannot change.
pub fn one_of_each() -> Vec<Key> {
    use datatypes::hash::{Hash, SetExpiry};
    use datatypes::list::{End, List};
    use datatypes::set::Set;
    use datatypes::sorted_set::{Conditions, SortedSet};
    use datatypes::stream::NewId;

    let limits = limits();
    let long = [b'l'; 100];
    let list = |words: &[&[u8]]| {
        let mut list = List::new();
        list.push(words.iter().copied(), End::Back, &limits.list);
        Value::List(list)
    };
    let set = |words: &[&[u8]]| {
        let mut set = Set::new();
        words.iter().for_each(|word| assert!(set.add(word, &limits.set)));
        Value::Set(set)
    };
    let sorted_set = |words: &[&[u8]]| {
        let mut set = SortedSet::new();
        for (rank, word) in words.iter().enumerate() {
            let score = rank as f64 - 1.5;
            set.add(word, score, Conditions::default(), &limits.sorted_set).expect("a number");
        }
        Value::SortedSet(set)
    };
    let hash = |words: &[&[u8]], expiry| {
        let mut hash = Hash::new();
        words.iter().for_each(|word| assert!(hash.set(word, word, expiry, 0, &limits.hash)));
        Value::Hash(hash)
    };
    let stream = {
        let mut stream = Stream::new();
        for now_ms in 5..8 {
            let pairs = [(&b"field"[..], &b"value"[..])];
            stream
                .add(NewId::Auto, pairs.into_iter(), Default::default(), now_ms)
                .expect("there are more ids");
        }
        stream.delete([StreamId::new(6, 0)]);
        assert!(stream.create_group(b"read", StreamId::new(7, 0), Some(3)));
        assert!(stream.create_group(b"new", StreamId::MIN, None));
        let mut group = stream.group_mut(b"read").expect("just created");
        group.see_consumer(b"idle", 40);
        let consumer = group.restore_consumer(b"busy", 50, Some(49)).expect("a new name");
        for ms in [5, 7] {
            assert!(group.restore_pending(StreamId::new(ms, 0), 49, 2));
            assert!(group.restore_owner(consumer, StreamId::new(ms, 0)));
        }
        drop(group);
        Value::Stream(stream)
    };
    let values = [
        ("string", Value::String(b"text".to_vec())),
        ("integer", Value::String(b"-12".to_vec())),
        ("long string", Value::String(vec![b's'; 40_000])),
        ("list", list(&[b"1", b"b"])),
        ("large list", list(&[&[b'e'; 9000], b"b", b"c"])),
        ("intset", set(&[b"1", b"70000"])),
        ("set", set(&[b"1", b"b"])),
        ("large set", set(&[&long])),
        ("sorted set", sorted_set(&[b"a", b"b"])),
        ("large sorted set", sorted_set(&[&long, b"b"])),
        ("hash", hash(&[b"a", b"b"], SetExpiry::End)),
        ("large hash", hash(&[&long], SetExpiry::End)),
        ("expiring hash", hash(&[b"a", b"b"], SetExpiry::At(5_000_000_000_000))),
        ("large expiring hash", hash(&[&long], SetExpiry::At(5_000_000_000_000))),
        ("stream", stream),
    ];
    let key = |(number, (name, value)): (usize, (&str, Value))| Key {
        database: number as u16 % 2,
        name: name.into(),
        expiry: (number % 3 == 0).then_some(4_102_444_800_000),
        usage: [Usage::Unknown, Usage::Idle(77), Usage::Frequency(5)][number % 3],
        value,
    };
    values.into_iter().enumerate().map(key).collect()
}

/// Returns facts with everything.
pub fn facts() -> Facts {
    Facts {
        created_ms: 1_700_000_000_123,
        databases: 16,
        replication: Some(native_snapshot::Replication {
            id: "0123456789abcdef".repeat(2),
            offset: 98_765,
            database: 1,
        }),
        functions: vec![b"#!lua name=a\n".to_vec(), b"#!lua name=b\n".to_vec()],
        indexes: Vec::new(),
    }
}
