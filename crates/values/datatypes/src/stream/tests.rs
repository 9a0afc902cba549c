//! The lag of groups, and nodes from outside.

use super::*;
use proptest::prelude::*;

mod cases;

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

/// The nodes are small, so that few entries make many of them.
const LIMITS: Limits = Limits { node_bytes: 0, node_entries: 4 };

fn id(number: u64) -> StreamId {
    StreamId::new(number / 3, number % 3)
}

fn pairs(a: u64) -> Pairs {
    let text = |text: &str| text.as_bytes().to_vec();
    match a % 5 {
        0 => vec![(text("field"), text(&a.to_string()))],
        1 => vec![(text("field"), text("value")), (text("7"), text(""))],
        2 => vec![(text("field"), vec![b'x'; 300])],
        3 => vec![(text("7"), text("-5")), (text("field"), text("07"))],
        _ => vec![(text("field"), text("1")), (text("8"), text("2"))],
    }
}

fn slices(pairs: &Pairs) -> impl Iterator<Item = (&[u8], &[u8])> + Clone {
    pairs.iter().map(|(field, value)| (&field[..], &value[..]))
}

fn pairs_of(entry: &Entry<'_>) -> Pairs {
    let pairs: Pairs =
        entry.fields().map(|(f, v)| (f.to_bytes().into_owned(), v.to_bytes().into_owned())).collect();
    assert_eq!(pairs.len(), entry.pairs());
    pairs
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]
    /// Whatever is deleted and trimmed, the lag is the number of entries still to be delivered, or unknown.
    #[test]
    fn lag_counts_what_is_left_to_be_delivered(
        deletes_ahead in any::<bool>(),
        steps in proptest::collection::vec((0u8..16, 0u64..200, 0u64..40), 1..300),
    ) {
        let mut stream = Stream::new();
        stream.create_group(b"from the start", StreamId::MIN, None);
        for (number, (kind, a, b)) in steps.into_iter().enumerate() {
            let name = [&b"from the start"[..], b"a", b"b"][(b % 3) as usize];
            let safe = stream.groups().map(|(_, group)| group.last_id()).min().unwrap();
            match kind {
                0..=6 => {
                    let pairs = pairs(a);
                    stream.add(NewId::Auto, slices(&pairs), LIMITS, number as u64 / 4).unwrap();
                }
                7 if deletes_ahead || id(a) <= safe => {
                    stream.delete([id(a)]);
                }
                8 => {
                    stream.trim(Trim::MinId(id(a)), a % 2 == 0, 0);
                }
                9 => {
                    stream.create_group(name, id(a), None);
                }
                _ => {
                    let Some(mut group) = stream.group_mut(name) else { continue };
                    let (consumer, _) = group.see_consumer(b"c", 0);
                    drop(group);
                    stream.read_new(name, consumer, 1 + b as usize, kind % 2 == 0, 0, |_| ());
                }
            }
            for (name, group) in stream.groups() {
                let left = stream.iter().filter(|entry| entry.id() > group.last_id()).count() as i64;
                let lag = stream.counters().lag(group.last_id(), group.entries_read());
                prop_assert!(lag.is_none() || lag == Some(left), "{name:?}: {lag:?}, not {left}");
                // For a group that reads from the start the lag is known while no entry ahead of it is deleted,
                // except where its last entry is the deleted one.
                let blind = deletes_ahead
                    || name != b"from the start"
                    || group.last_id() == stream.counters().max_deleted_id;
                prop_assert!(lag.is_some() || blind);
            }
        }
    }

    #[test]
    fn what_is_no_node_is_refused(
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
        cut in any::<bool>(),
    ) {
        let stream = some_stream();
        let (master, bytes) = stream.nodes().next().unwrap();
        let mut bytes = bytes.to_vec();
        let at = at.index(bytes.len());
        if cut {
            bytes.truncate(at);
        } else {
            bytes[at] = byte;
        }
        let mut other = Stream::new();
        if other.restore_node(master, bytes) {
            // A payload that passes the checks can be read, trimmed and added to.
            let len = other.iter().inspect(|entry| assert_eq!(pairs_of(entry).len(), entry.pairs())).count() as u64;
            prop_assert_eq!(other.range_reversed(StreamId::MIN, StreamId::MAX).count() as u64, len);
            other.trim(Trim::MaxLen(1), false, 0);
            other.counters.last_id = StreamId::new(u64::MAX, 0);
            other.add(NewId::Auto, [(&b"f"[..], &b"v"[..])].into_iter(), Limits::default(), 0).unwrap();
        }
    }
}

fn some_stream() -> Stream {
    let mut stream = Stream::new();
    for number in 0..6 {
        let pairs = pairs(number);
        stream.add(NewId::Given(id(number + 1)), slices(&pairs), Limits::default(), 0).unwrap();
    }
    stream.delete([id(3)]);
    stream
}
