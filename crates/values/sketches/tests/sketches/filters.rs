//! Bloom and Cuckoo filters, and their chunks.

use crate::support::{any, fields, item, reloaded};
use datatypes::extension::Value;
use proptest::collection::vec;
use proptest::prelude::{prop_assert, prop_assert_eq, proptest};
use sketches::chunks::{self, BadChunk, Chunked};
use sketches::{Bloom, Cuckoo, MAX_ARRAY, Refused, bloom, cuckoo};
use std::collections::{BTreeMap, BTreeSet};

pub fn bloom(error_rate: f64, capacity: u64, expansion: u32) -> Bloom {
    Bloom::new(bloom::Shape { error_rate, capacity, expansion }, &mut any).unwrap()
}

pub fn cuckoo(capacity: u64, bucket_size: u8, iterations: u16, expansion: u16) -> Cuckoo {
    Cuckoo::new(cuckoo::Shape { capacity, bucket_size, iterations, expansion }, &mut any).unwrap()
}

/// Returns the share of items that were never added and are found.
fn false_positives(contains: impl Fn(&[u8]) -> bool) -> f64 {
    (0..200_000).filter(|number| contains(&item(-1 - number))).count() as f64 / 200_000.0
}

/// Returns a copy that was made through chunks.
fn through_chunks<T: Chunked + Clone>(value: &T) -> T {
    let (mut iterator, first) = chunks::next(value, 0).unwrap();
    let mut copy = chunks::begin::<T>(chunks::body::<T>(iterator, &first).unwrap(), &mut any).unwrap();
    let copy: &mut T = copy.downcast_mut().unwrap();
    while let Some((next, chunk)) = chunks::next(value, iterator) {
        assert!(chunk.len() < 2 << 20);
        chunks::fill(copy, next, chunks::body::<T>(next, &chunk).unwrap()).unwrap();
        iterator = next;
    }
    assert!((copy.format(), fields(copy)) == (value.format(), fields(value)));
    copy.clone()
}

proptest! {
    #[test]
    fn a_bloom_filter_has_all_that_was_added(
        capacity in 1..30u64,
        expansion in 0..4u32,
        steps in vec((0..10u8, vec(0..400u32, 1..5)), 0..80),
    ) {
        let mut filter = bloom(0.01, capacity, expansion);
        let (mut replica, mut model, mut new) = (filter.clone(), BTreeSet::new(), 0);
        for (step, numbers) in steps {
            let items: Vec<_> = numbers.iter().map(item).collect();
            match step {
                0 => replica = reloaded(&replica),
                1 => replica = through_chunks(&replica),
                2 => {
                    let undo = replica.before_adding(items.iter().map(Vec::as_slice), usize::MAX).unwrap();
                    items.iter().for_each(|item| _ = replica.add(item, &mut any));
                    undo.apply(&mut replica);
                }
                _ => for item in items {
                    let (was_there, has_room) = (filter.contains(&item), step != 3);
                    if let Ok(is_new) = filter.add(&item, &mut |_| has_room) {
                        prop_assert_eq!(is_new, !was_there);
                        prop_assert_eq!(replica.add(&item, &mut any), Ok(is_new));
                        new += u64::from(is_new);
                        model.insert(item);
                    }
                },
            }
            prop_assert_eq!((fields(&filter), filter.memory()), (fields(&replica), replica.memory()));
        }
        prop_assert!(model.iter().all(|item| filter.contains(item)));
        prop_assert_eq!(filter.items(), new);
    }

    #[test]
    fn a_cuckoo_filter_has_all_that_was_added_and_not_deleted(
        (capacity, bucket_size, iterations, expansion) in (1..40u64, 1..5u8, 1..40u16, 0..4u16),
        steps in vec((0..20u8, 0..150u32), 0..400),
    ) {
        let mut filter = cuckoo(capacity, bucket_size, iterations, expansion);
        let (mut replica, mut model) = (filter.clone(), BTreeMap::<Vec<u8>, u64>::new());
        for (step, number) in steps {
            let item = item(number);
            match step {
                0 => replica = through_chunks(&reloaded(&replica)),
                1 => [&mut filter, &mut replica].into_iter().for_each(Cuckoo::compact),
                2 => {
                    let added = replica.before_adding(&item);
                    _ = replica.add(&item, 6, &mut any);
                    let deleted = replica.before_deleting(b"item7");
                    replica.delete(b"item7");
                    deleted.apply(&mut replica);
                    added.apply(&mut replica);
                }
                3..9 => if let Some((item, count)) = model.range_mut(item..).find(|(_, count)| **count > 0) {
                    prop_assert!(filter.delete(item) && replica.delete(item));
                    *count -= 1;
                },
                _ => if filter.add(&item, 5, &mut any).is_ok() {
                    prop_assert_eq!(replica.add(&item, usize::MAX, &mut any), Ok(()));
                    *model.entry(item).or_default() += 1;
                },
            }
            prop_assert_eq!((fields(&filter), filter.memory()), (fields(&replica), replica.memory()));
        }
        prop_assert_eq!(filter.items(), model.values().sum::<u64>());
        for (item, &count) in &model {
            prop_assert!(filter.count(item) >= count && (count == 0 || filter.contains(item)));
        }
        for (item, count) in model {
            prop_assert!((0..count).all(|_| filter.delete(&item)));
        }
        filter.compact();
        prop_assert_eq!(fields(&filter), fields(&cuckoo(capacity, bucket_size, iterations, expansion)));
    }
}

#[test]
fn a_bloom_filter_keeps_its_error_rate() {
    for error_rate in [0.1, 0.01, 0.001] {
        for (capacity, expansion) in [(30_000, 2), (2000, 2), (10_000, 1), (30_000, 0)] {
            let mut filter = bloom(error_rate, capacity, expansion);
            (0..30_000).for_each(|number| _ = filter.add(&item(number), &mut any).unwrap());
            let measured = false_positives(|item| filter.contains(item));
            assert!(measured <= error_rate, "{error_rate} {capacity} {expansion}: {measured}");
        }
    }
}

#[test]
fn a_cuckoo_filter_fills_well_and_keeps_its_error_rate() {
    for (bucket_size, iterations, least_fill) in [(1, 20, 0.3), (2, 20, 0.6), (4, 500, 0.93)] {
        let mut filter = cuckoo(1 << 16, bucket_size, iterations, 0);
        let added = (0..).take_while(|number| filter.add(&item(number), 1, &mut any).is_ok()).count();
        assert!(added as f64 / 65_536.0 > least_fill, "{bucket_size}: {added}");
        assert!((0..added).all(|number| filter.contains(&item(number))));
        assert!(false_positives(|item| filter.contains(item)) < 2.0 * f64::from(bucket_size) / 255.0);
    }
}

#[test]
fn filters_stop_growing_at_their_limits() {
    let mut filter = bloom(bloom::MIN_ERROR_RATE, 1, 1);
    let refusal = (0..).find_map(|number| filter.add(&item(number), &mut any).err());
    assert_eq!((refusal, reloaded(&filter).filters().len()), (Some(Refused::Full), bloom::MAX_FILTERS));

    let mut filter = cuckoo(2, 1, u16::MAX, 1);
    let refusal = (0..).find_map(|_| filter.add(b"a", usize::MAX, &mut any).err());
    assert_eq!((refusal, through_chunks(&filter).filters()), (Some(Refused::Full), cuckoo::MAX_FILTERS));
}

#[test]
fn a_further_sub_filter_is_at_most_the_largest_array() {
    let mut asked = Vec::new();
    let mut room = |bytes| {
        asked.push(bytes);
        false
    };
    let mut filter = bloom(0.01, 20_000, bloom::MAX_EXPANSION);
    assert_eq!((0..).find_map(|number| filter.add(&item(number), &mut room).err()), Some(Refused::NoMemory));
    let mut filter = cuckoo(3 << 14, 3, 1, cuckoo::MAX_EXPANSION);
    assert_eq!((0..).find_map(|_| filter.add(b"a", 2, &mut room).err()), Some(Refused::NoMemory));
    assert_eq!(asked, [MAX_ARRAY - 8, MAX_ARRAY / 4 * 3]);
}

#[test]
fn chunks_are_short_and_fit_only_their_place() {
    let mut filter = bloom(0.01, 2_000_000, 2);
    (0..1000).for_each(|number| _ = filter.add(&item(number), &mut any));
    through_chunks(&filter);
    let (iterator, chunk) = chunks::next(&filter, 1).unwrap();
    assert_eq!(chunks::body::<Bloom>(iterator + 1, &chunk), Err(BadChunk::Broken));
    assert_eq!(chunks::body::<Cuckoo>(iterator, &chunk), Err(BadChunk::Foreign));
    assert_eq!(chunks::fill(&mut bloom(0.01, 10, 2), iterator, &chunk[17..]), Err(BadChunk::Broken));
    assert_eq!(chunks::next(&filter, u64::MAX), None);
    let first = chunks::next(&filter, 0).unwrap().1;
    let refusal = chunks::begin::<Bloom>(&first[17..], &mut |bytes| bytes < 2_000_000).err();
    assert_eq!(refusal, Some(BadChunk::Refused(Refused::NoMemory)));
}
