//! Files with wrong bytes and right checksums. They must be read or refused, in whatever pieces they come.

use crate::support::sealed::{check, contents, seal};
use crate::support::{Key, facts, one_of_each, write};
use native_snapshot::v1::Entries;
use proptest::prelude::*;
use proptest::sample::Index;
use rkyv::rancor::Failure;
use std::ops::Range;
use std::sync::OnceLock;

/// Returns right files: one with all keys, and one for each key.
fn originals() -> &'static [Vec<u8>] {
    static ORIGINALS: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    ORIGINALS.get_or_init(|| {
        let is_short = |key: &Key| !key.name.starts_with(b"long") && key.name != b"large list";
        let keys: Vec<Key> = one_of_each().into_iter().filter(is_short).collect();
        let one = |key: &Key| write(&Default::default(), std::slice::from_ref(key), 1, usize::MAX);
        let mut files: Vec<Vec<u8>> = keys.iter().map(one).collect();
        files.push(write(&facts(), &keys, 2, usize::MAX));
        files
    })
}

/// One wrong thing in a file.
#[derive(Clone, Debug)]
enum Fault {
    Bit(Index, u8),
    Byte(Index, u8),
    Cut(Index, usize),
    Insert(Index, Vec<u8>),
    Repeat(Index, usize),
    /// An item of a column, in a frame that is right otherwise.
    Item(Index, Item),
}

/// Another item for a column.
#[derive(Clone, Debug)]
enum Item {
    /// The kind from elsewhere in the column.
    Kind(Index, Index),
    Count(Index, u32),
    Number(Index, u64),
}

fn fault() -> impl Strategy<Value = Fault> {
    let at = any::<Index>;
    let telling = prop::sample::select(vec![0, 1, 2, 3, 0x10, 0x3f, 0x40, 0x7f, 0x80, 0xf0, 0xfe, 0xff]);
    prop_oneof![
        3 => (at(), 0..8u8).prop_map(|(at, bit)| Fault::Bit(at, bit)),
        5 => (at(), telling).prop_map(|(at, byte)| Fault::Byte(at, byte)),
        1 => (at(), 1..20usize).prop_map(|(at, count)| Fault::Cut(at, count)),
        1 => (at(), prop::collection::vec(any::<u8>(), 1..10)).prop_map(|(at, bytes)| Fault::Insert(at, bytes)),
        1 => (at(), 1..40usize).prop_map(|(at, count)| Fault::Repeat(at, count)),
        9 => (at(), item()).prop_map(|(at, item)| Fault::Item(at, item)),
    ]
}

fn item() -> impl Strategy<Value = Item> {
    let at = any::<Index>;
    let number = prop_oneof![0..5u64, any::<u64>(), Just(u64::MAX), (0..64u32).prop_map(|bit| 1 << bit)];
    prop_oneof![
        (at(), at()).prop_map(|(at, from)| Item::Kind(at, from)),
        (at(), prop_oneof![0..40u32, Just(u32::MAX)]).prop_map(|(at, count)| Item::Count(at, count)),
        (at(), number).prop_map(|(at, number)| Item::Number(at, number)),
    ]
}

impl Item {
    fn apply(&self, entries: &mut Entries) {
        match self {
            Item::Kind(at, from) if !entries.kinds.is_empty() => {
                *at.get_mut(&mut entries.kinds) = *from.get(&entries.kinds);
            }
            Item::Count(at, count) if !entries.counts.is_empty() => *at.get_mut(&mut entries.counts) = *count,
            Item::Number(at, number) if !entries.numbers.is_empty() => {
                *at.get_mut(&mut entries.numbers) = *number;
            }
            _ => (),
        }
    }
}

impl Fault {
    fn apply(&self, file: &mut Vec<u8>) {
        let end = |from: usize, count: usize| (from + count).min(file.len());
        match self {
            Fault::Bit(at, bit) => *at.get_mut(file) ^= 1 << bit,
            Fault::Byte(at, byte) => *at.get_mut(file) = *byte,
            Fault::Cut(at, count) => {
                let from = at.index(file.len());
                file.drain(from..end(from, *count));
            }
            Fault::Insert(at, bytes) => {
                let from = at.index(file.len());
                file.splice(from..from, bytes.iter().copied());
            }
            Fault::Repeat(at, count) => {
                let from = at.index(file.len());
                let piece = file[from..end(from, *count)].to_vec();
                file.splice(from..from, piece);
            }
            Fault::Item(at, item) => {
                let frames: Vec<Range<usize>> = contents(file).collect();
                let Some(range) = frames.get(at.index(frames.len().max(1))) else { return };
                let Ok(mut entries) = rkyv::from_bytes::<Entries, Failure>(&file[range.clone()]) else {
                    return;
                };
                item.apply(&mut entries);
                let changed = rkyv::to_bytes::<Failure>(&entries).expect("a vector takes all bytes");
                // After another fault there may be bytes between the columns.
                if changed.len() == range.len() {
                    file[range.clone()].copy_from_slice(&changed);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    #[test]
    fn what_is_wrong_is_read_or_refused(
        original in any::<Index>(),
        faults in prop::collection::vec(fault(), 1..4),
        is_sealed in prop::bool::weighted(0.9),
    ) {
        let mut file = original.get(originals()).clone();
        faults.iter().for_each(|fault| fault.apply(&mut file));
        if is_sealed {
            seal(&mut file);
        }
        check(&file);
    }
}

#[test]
fn what_is_right_stays_right_when_it_is_sealed() {
    for original in originals() {
        let mut file = original.clone();
        seal(&mut file);
        assert!(&file == original && check(&file));
    }
}
