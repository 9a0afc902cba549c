//! What is good in a damaged file is found, and nothing that was not written.

use crate::support::{Shown, expected, facts, limits, one_of_each, shown, write};
use native_snapshot::{Salvaged, Salvager};
use proptest::prelude::*;
use proptest::sample::Index;

/// Returns the keys of a file, how many ranges are damaged, and the number of keys that the end of the file tells.
fn salvage(file: &[u8], size: usize) -> (Vec<Shown>, usize, Option<u64>) {
    let (mut reader, mut found) = (Salvager::new(limits()), (Vec::new(), 0, None));
    for piece in file.chunks(size).chain([&[][..]]) {
        reader.feed(piece);
        while let Some(piece) = reader.next_piece() {
            match piece {
                Salvaged::Facts(found) => assert_eq!(found, facts()),
                Salvaged::Entry(entry) => {
                    found.0.push(shown(entry.database, entry.key, entry.expiry, entry.usage, &entry.value));
                }
                Salvaged::Damage(range, _) => {
                    assert!(range.start < range.end && range.end <= file.len() as u64, "{range:?}");
                    found.1 += 1;
                }
                Salvaged::End { keys } => found.2 = Some(keys),
            }
        }
    }
    found.0.sort();
    found
}

/// Returns a file with many frames of two writers, some of which have a part of a value.
fn original() -> Vec<u8> {
    write(&facts(), &one_of_each(), 2, 1)
}

#[test]
fn a_whole_file_has_no_damage() {
    let keys = expected(&one_of_each());
    let count = keys.len() as u64;
    for size in [100, usize::MAX] {
        assert_eq!(salvage(&original(), size), (keys.clone(), 0, Some(count)));
    }
}

#[test]
fn a_damaged_frame_costs_only_its_own_keys() {
    let (keys, mut file) = (expected(&one_of_each()), original());
    let at = file.windows(8).position(|window| window == b"large li").expect("a key");
    file[at] ^= 1;
    let (found, damage, end) = salvage(&file, usize::MAX);
    assert!(found.len() + 3 >= keys.len() && found.len() < keys.len(), "{} keys", found.len());
    assert!(damage > 0 && end == Some(keys.len() as u64));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn nothing_is_found_that_was_not_written(
        faults in prop::collection::vec((any::<Index>(), 0..3u8, 1..200usize), 1..4),
        size in prop::sample::select(vec![1_000, usize::MAX]),
    ) {
        let mut file = original();
        for (at, kind, count) in faults {
            // The magic stays: without it, the file would not be taken for one.
            let at = 12 + at.index(file.len() - 12);
            let end = (at + count).min(file.len());
            match kind {
                0 => file[at] ^= count as u8,
                1 => drop(file.drain(at..end)),
                _ => drop(file.splice(at..at, vec![count as u8; count])),
            }
        }
        let keys = expected(&one_of_each());
        let (found, ..) = salvage(&file, size);
        prop_assert!(found.iter().all(|key| keys.contains(key)));
    }
}
