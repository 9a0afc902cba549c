//! Single cases: prefetching, the cost of scans, the sizes of buckets, fair draws and memory.

use super::*;
use std::collections::HashSet;

#[test]
fn a_prefetch_asks_for_all_that_a_look_up_reads() {
    let mut dict = Dict::new(7);
    let keys: Vec<Vec<u8>> = (0..2000).map(|number| format!("key:{number:060}").into_bytes()).collect();
    keys.iter().for_each(|key| assert!(dict.insert(key, b"value")));
    for keys in keys.chunks(AHEAD) {
        let asked = std::cell::RefCell::new(HashSet::new());
        dict.prefetch(keys.iter().map(Vec::as_slice), |at| {
            asked.borrow_mut().insert(at.addr());
        });
        for key in keys {
            let place = dict.find(key);
            let bucket = dict.bucket(place.address);
            assert!(asked.borrow().contains(&ptr::from_ref(bucket).addr()));
            assert!(asked.borrow().contains(&bucket.front().addr()));
            // The first entry with this key's tag is usually the key's.
            let same_tag = (0..bucket.count()).find(|&index| bucket.tag(index) == tag_of(place.hash));
            if same_tag == place.index {
                let (stored, _) = dict.bucket(place.address).get(place.index.unwrap(), &dict.longs);
                assert!(
                    asked.borrow().contains(&(stored.as_ptr().addr() - 2)),
                    "two lengths stand before it"
                );
            }
        }
    }
    // These are more keys than a core looks up together, and then an empty dict.
    dict.prefetch(keys.iter().map(Vec::as_slice), |_| ());
    Dict::new(1).prefetch(keys.iter().map(Vec::as_slice), |_| ());
}

/// Returns random numbers from a seed (xorshift64*).
fn numbers(seed: u64) -> impl FnMut() -> u64 {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    move || {
        state ^= state >> 12;
        state ^= state << 25;
        state ^= state >> 27;
        state.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }
}

#[test]
fn a_scan_of_an_unchanged_dict_tells_each_entry_once() {
    let mut dict = Dict::new(5);
    for n in 0..10_000u32 {
        dict.insert(&n.to_le_bytes(), b"");
    }
    let mut told = Vec::new();
    let (mut cursor, mut calls) = (0, 0);
    loop {
        let before = told.len();
        cursor = dict.scan(cursor, 10, &mut |key, _| told.push(key.to_vec()));
        assert!(told.len() - before < 10 + 2 * ENTRIES_SPLIT * 4, "a call is bounded");
        calls += 1;
        if cursor == 0 {
            break;
        }
    }
    assert!(calls > 200);
    assert_eq!(told.len(), 10_000);
    assert_eq!(told.into_iter().collect::<HashSet<_>>().len(), 10_000);
}

/// Clients empty a large set in this way: they remove the members that a scan shows.
#[test]
fn removing_what_a_scan_shows_makes_no_huge_buckets() {
    for value_len in [0, 60] {
        let mut dict = Dict::new(5);
        for n in 0..200_000u32 {
            dict.insert(&n.to_le_bytes(), &vec![b'v'; value_len]);
        }
        let full = dict.memory();
        let mut draw = numbers(1);
        let (mut cursor, mut calls, mut most) = (0, 0, 0);
        loop {
            let mut told = Vec::new();
            cursor = dict.scan(cursor, 50, &mut |key, _| told.push(key.to_vec()));
            for key in told {
                assert!(dict.remove(&key), "what is told for the second time was not removed");
            }
            let fullest = dict.pages.iter().flatten().map(|bucket| bucket.used()).max();
            assert!(fullest < Some(2 * BYTES_MOST), "a bucket of {fullest:?} bytes");
            calls += 1;
            if calls % 50 == 0 || dict.len() < 2000 {
                dict.check_invariants();
                let mut draws = 0;
                let random = dict.random(&mut || {
                    draws += 1;
                    draw()
                });
                assert_eq!(random.is_some(), !dict.is_empty());
                most = most.max(draws);
            }
            if cursor == 0 {
                break;
            }
        }
        assert_eq!(dict.len(), 0);
        assert!(dict.memory() < full / 20, "{} bytes of {full} for nothing", dict.memory());
        assert!(most <= DRAWS_MOST + 1, "{most} draws of one entry");
    }
}

#[test]
fn filling_in_the_order_of_a_cursor_makes_no_huge_buckets() {
    let mut from = Dict::new(5);
    for n in 0..200_000u32 {
        from.insert(format!("member:{n:09}").as_bytes(), b"");
    }
    let mut to = Dict::new(5);
    let mut cursor = 0;
    let mut fullest = 0;
    loop {
        cursor = from.scan(cursor, 1000, &mut |key, value| {
            assert!(to.add(key, value));
            let address = to.address(keyed_hash(5, key));
            fullest = fullest.max(to.bucket(address).used());
        });
        if cursor == 0 {
            break;
        }
    }
    assert!(fullest < 3 * HUGE, "a bucket of {fullest} bytes");
    to.check_invariants();
    assert_eq!(to.len(), 200_000);
    assert!(to.memory() < from.memory() * 5 / 4, "{} instead of {}", to.memory(), from.memory());
}

#[test]
fn the_first_entries_of_a_cursor_over_hundreds_of_millions_overflow_no_bucket() {
    let is_early = |key: &[u8; 4]| keyed_hash(5, key).trailing_zeros() >= 15;
    let keys: Vec<[u8; 4]> = (0u32..).map(u32::to_le_bytes).filter(is_early).take(7000).collect();
    let mut dict = Dict::new(5);
    keys.iter().for_each(|key| assert!(dict.add(key, &[7; 200])));
    dict.check_invariants();
    assert!(keys.iter().all(|key| dict.get(key) == Some(&[7; 200][..])));
}

#[test]
fn any_cursor_is_taken() {
    let mut dict = Dict::new(5);
    for n in 0..100u32 {
        dict.insert(&n.to_le_bytes(), b"");
    }
    for cursor in [1, 77, u64::from(u32::MAX), 1 << 32, u64::MAX] {
        let next = dict.scan(cursor, 10, &mut |_, _| {});
        assert!(next == 0 || next > cursor);
    }
}

#[test]
fn chance_is_fair() {
    let mut dict = Dict::new(11);
    // The dict grows, shrinks and grows again, so that `fullest` comes from an earlier state.
    for n in 0..5000u32 {
        dict.insert(&n.to_le_bytes(), b"");
    }
    for n in 300..5000u32 {
        dict.remove(&n.to_le_bytes());
    }
    let mut draw = numbers(3);
    let mut counts = vec![0u32; 300];
    for _ in 0..300 * 400 {
        let (key, _) = dict.random(&mut draw).expect("it is not empty");
        counts[u32::from_le_bytes(key.try_into().expect("four bytes")) as usize] += 1;
    }
    // Chi-square with 299 degrees of freedom has the mean 299 and the standard deviation 24.
    let chi: f64 = counts.iter().map(|&n| (f64::from(n) - 400.0).powi(2) / 400.0).sum();
    assert!((180.0..430.0).contains(&chi), "chi-square {chi}");
}

#[test]
fn samples_have_no_entry_twice_and_are_fair() {
    let mut dict = Dict::new(11);
    for n in 0..60u32 {
        dict.insert(&n.to_le_bytes(), b"");
    }
    let mut draw = numbers(4);
    for count in [0, 1, 7, 20, 21, 40, 59, 60, 61] {
        let mut counts = [0u32; 60];
        for _ in 0..2000 {
            let mut told = HashSet::new();
            dict.sample(count, &mut draw, &mut |key, _| {
                counts[u32::from_le_bytes(key.try_into().expect("four bytes")) as usize] += 1;
                assert!(told.insert(key.to_vec()));
            });
            assert_eq!(told.len(), count.min(60));
        }
        let expected = 2000.0 * count.min(60) as f64 / 60.0;
        assert!(
            counts.iter().all(|&n| (f64::from(n) - expected).abs() < 6.0 * expected.sqrt() + 1.0),
            "{counts:?}"
        );
    }
}

#[test]
fn memory_is_given_back_with_the_entries() {
    let mut dict = Dict::new(1);
    for n in 0..20_000u32 {
        dict.insert(format!("member:{n:09}").as_bytes(), b"");
    }
    let full = dict.memory();
    let overhead = full as f64 / 20_000.0 - 16.0;
    assert!(overhead < 15.0, "{overhead} bytes beyond the member");
    for n in 0..19_900u32 {
        assert!(dict.remove(format!("member:{n:09}").as_bytes()));
        if n % 1000 == 0 {
            dict.check_invariants();
        }
    }
    assert!(dict.memory() < full / 30, "{} of {full}", dict.memory());
}

#[test]
fn dismantling_is_bounded() {
    let mut dict = Dict::new(1);
    for n in 0..5000u32 {
        dict.insert(&n.to_le_bytes(), &vec![1; if n % 10 == 0 { 1000 } else { 10 }]);
    }
    let pieces = dict.buckets + 500;
    let mut calls = 0;
    while !dict.dismantle(50) {
        calls += 1;
    }
    assert!((pieces / 50..pieces / 50 + 10).contains(&calls), "{calls} calls for {pieces} pieces");
    assert!(dict.memory() < 256 * 24 + 4096, "{}", dict.memory());
    assert_eq!(dict.len(), 0);
}

#[test]
fn a_bucket_that_is_hit_all_the_time_takes_long_entries() {
    // These keys share the low bits of their hash, which a secret seed makes improbable.
    let mut dict = Dict::new(9);
    let mut added = Vec::new();
    for n in 0.. {
        let key = u32::to_le_bytes(n).repeat(4);
        if keyed_hash(9, &key) % 1024 == 5 {
            assert!(dict.insert(&key, &[7; 200]));
            added.push(key);
            if added.len() == 400 {
                break;
            }
        }
    }
    dict.check_invariants();
    assert!(added.iter().all(|key| dict.get(key) == Some(&[7; 200][..])));
    for key in &added {
        assert!(dict.remove(key));
    }
    assert_eq!(dict.longs.memory(), 0);
}

#[test]
fn keys_with_one_hash_make_few_buckets() {
    let mut dict = Dict::new(9);
    // Splits begin when the bucket is huge, and go on with each change.
    (0..1000).for_each(|nth| _ = dict.insert(&colliding(9, nth % 100), &[7; 200]));
    dict.check_invariants();
    assert!(dict.len() == 100 && dict.buckets <= 8 * 100 + SPLITS_MOST, "{} buckets", dict.buckets);
}
