//! Single properties of sorted sets. The crate `structures` compares long lives with a naive set.

use super::*;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const LIMITS: Limits = Limits { listpack_entries: 128, listpack_value: 64, hash_seed: 7 };

fn elements(set: &SortedSet) -> Vec<(Vec<u8>, f64)> {
    collected(set.as_ref().iter())
}

fn collected<'a>(iter: impl Iterator<Item = (Item<'a>, f64)>) -> Vec<(Vec<u8>, f64)> {
    iter.map(|(member, score)| (member.to_bytes().into_owned(), score)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn an_iterator_of_both_ends_meets_in_the_middle(
        count in 0..400u32,
        from in 0..420usize,
        length in 0..420usize,
        large: bool,
        turns in proptest::collection::vec((any::<bool>(), 0..4usize), 0..400),
    ) {
        let limits = Limits { listpack_entries: if large { 0 } else { 1000 }, listpack_value: 64, hash_seed: 7 };
        let mut set = SortedSet::new();
        for number in 0..count {
            set.add(format!("member:{number:05}").as_bytes(), 1.0, Conditions::default(), &limits).unwrap();
        }
        let all = elements(&set);
        let start = from.min(all.len());
        let end = (from + length).min(all.len());
        let mut expected = all[start..end].iter();
        let mut iter = set.as_ref().range(from..from + length);
        for (back, skip) in turns {
            prop_assert_eq!(iter.len(), expected.len());
            let (found, wanted) = if back {
                (iter.nth_back(skip), expected.nth_back(skip))
            } else {
                (iter.nth(skip), expected.nth(skip))
            };
            prop_assert_eq!(found.is_some(), wanted.is_some());
            if let (Some((member, score)), Some(wanted)) = (found, wanted) {
                prop_assert!(member.is(&wanted.0) && score == wanted.1);
            }
        }
        let (rest, wanted) = (collected(iter), expected.cloned().collect::<Vec<_>>());
        prop_assert_eq!(rest, wanted);
    }
}

/// Returns numbers that look random, from a seed (xorshift).
fn random(state: &mut u64) -> u64 {
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    *state
}

#[test]
fn a_leaf_that_goes_to_its_left_neighbour_whole_leaves_no_separator_behind() {
    let lengths = [[5; 127].as_slice(), &[89; 20], &[239; 8], &[89; 100]].concat();
    let members: Vec<String> = lengths.iter().enumerate().map(|(at, len)| format!("{at:.<len$}")).collect();
    let mut set = SortedSet::new();
    for (at, member) in members.iter().enumerate() {
        set.add(member.as_bytes(), at as f64, Conditions::default(), &LIMITS).unwrap();
    }
    for at in (20..137).chain([140]) {
        assert_eq!(set.remove(members[at].as_bytes()), Some(at as f64));
        set.as_ref().check_invariants();
    }
}

#[test]
fn elements_in_order_leave_full_leaves() {
    for descending in [false, true] {
        let mut set = LargeSortedSet::new(5);
        for number in 0..20_000u32 {
            let number = if descending { 20_000 - number } else { number };
            set.insert(format!("member:{number:09}").as_bytes(), f64::from(number));
        }
        set.tree.check();
        // Each element has 28 bytes in its leaf, and a cell of 8 bytes in the index.
        assert!(set.memory() < 20_000 * 41, "{}", set.memory());
    }
}

#[test]
fn a_large_set_is_dismantled_in_steps() {
    let mut set = LargeSortedSet::new(5);
    for number in 0..20_000u32 {
        set.insert(format!("member:{number:09}").as_bytes(), f64::from(number % 1000));
    }
    let mut steps = 0;
    let mut memory = set.memory();
    while !set.dismantle(20) {
        assert!(set.memory() <= memory);
        memory = set.memory();
        steps += 1;
    }
    assert!(steps > 10, "{steps}");
    assert!(set.memory() < 1000, "{}", set.memory());
}

#[test]
fn a_set_becomes_large_where_redis_makes_it_large() {
    let limits = LIMITS;
    let mut set = SortedSet::new();
    for number in 0..128 {
        set.add(number.to_string().as_bytes(), 1.0, Conditions::default(), &limits).unwrap();
    }
    assert_eq!(set.as_ref().encoding(), "listpack");
    set.add(b"0", 2.0, Conditions::default(), &limits).unwrap();
    assert_eq!(set.as_ref().encoding(), "listpack");
    set.add(b"another", 1.0, Conditions { only_existing: true, ..Default::default() }, &limits).unwrap();
    assert_eq!(set.as_ref().encoding(), "listpack");
    set.add(b"another", 1.0, Conditions::default(), &limits).unwrap();
    assert_eq!(set.as_ref().encoding(), "skiplist");
    set.remove(b"another");
    assert_eq!(set.as_ref().encoding(), "skiplist");

    let mut set = SortedSet::new();
    set.add(&[b'x'; 64], 1.0, Conditions::default(), &limits).unwrap();
    assert_eq!(set.as_ref().encoding(), "listpack");
    set.add(&[b'x'; 65], 1.0, Conditions::default(), &limits).unwrap();
    assert_eq!(set.as_ref().encoding(), "skiplist");

    assert_eq!(SortedSet::for_members(&[b'x'; 64], 128, &limits).as_ref().encoding(), "listpack");
    assert_eq!(SortedSet::for_members(b"x", 129, &limits).as_ref().encoding(), "skiplist");
    assert_eq!(SortedSet::for_members(&[b'x'; 65], 1, &limits).as_ref().encoding(), "skiplist");
    let mut set = SortedSet::new();
    set.prepare_for(128, &limits);
    assert_eq!(set.as_ref().encoding(), "listpack");
    set.prepare_for(129, &limits);
    assert_eq!(set.as_ref().encoding(), "skiplist");
}

#[test]
fn a_listpack_holds_scores_as_redis_writes_them() {
    let mut set = SortedSet::new();
    for (member, score) in
        [("b", 1.5), ("a", 1.0), ("10", -0.0), ("inf", f64::INFINITY), ("big", 1e19), ("c", 1.0)]
    {
        set.add(member.as_bytes(), score, Conditions::default(), &LIMITS).unwrap();
    }
    let SortedSet::Listpack(bytes) = &set else { panic!("six elements") };
    // The bytes are two lengths, then for each element its encoding, its bytes and its size.
    let mut expected = vec![54, 0, 0, 0, 12, 0];
    expected.extend_from_slice(&[10, 1, 0, 1]);
    expected.extend_from_slice(&[0x81, b'a', 2, 1, 1]);
    expected.extend_from_slice(&[0x81, b'c', 2, 1, 1]);
    expected.extend_from_slice(&[0x81, b'b', 2, 0x83, b'1', b'.', b'5', 4]);
    expected.extend_from_slice(&[0x83, b'b', b'i', b'g', 4, 0x85, b'1', b'e', b'+', b'1', b'9', 6]);
    expected.extend_from_slice(&[0x83, b'i', b'n', b'f', 4, 0x83, b'i', b'n', b'f', 4]);
    expected.push(0xff);
    expected[0] = expected.len() as u8;
    assert_eq!(bytes, &expected);
    assert_eq!(set.as_ref().score(b"10").map(f64::to_bits), Some(0.0f64.to_bits()));
    assert!(SortedSet::from_listpack(expected.clone(), &LIMITS).is_some());
}

#[test]
fn listpacks_from_outside_are_checked() {
    let pack = |items: &[&str]| {
        let mut pack = listpack::create();
        for item in items {
            listpack::push_back(&mut pack, item.as_bytes());
        }
        pack
    };
    let limits = Limits { listpack_entries: 2, listpack_value: 64, hash_seed: 7 };
    let accepted = |items: &[&str]| SortedSet::from_listpack(pack(items), &limits);
    assert!(accepted(&[]).is_some());
    // Redis 7.0 wrote 17 digits.
    let set = accepted(&["a", "0.10000000000000001", "b", "inf"]).unwrap();
    assert_eq!(set.as_ref().score(b"a"), Some(0.1));
    assert_eq!(accepted(&["a", "1", "b", "2", "c", "3"]).unwrap().as_ref().encoding(), "skiplist");
    for bad in [
        &["a"][..],
        &["a", "1", "a", "2"],
        &["b", "1", "a", "1"],
        &["a", "2", "b", "1"],
        &["a", "nan"],
        &["a", "x"],
    ] {
        assert!(accepted(bad).is_none(), "{bad:?}");
    }
    assert!(SortedSet::from_listpack(b"nonsense".to_vec(), &limits).is_none());
}

#[test]
fn infinities_that_meet_are_no_score() {
    for entries in [0, 128] {
        let limits = Limits { listpack_entries: entries, listpack_value: 64, hash_seed: 7 };
        let mut set = SortedSet::new();
        let all = Conditions::default();
        assert_eq!(set.add(b"a", f64::NAN, all, &limits), Err(NotANumber));
        assert_eq!(set.increment(b"a", f64::INFINITY, all, &limits), Ok(Added::New(f64::INFINITY)));
        assert_eq!(set.increment(b"a", f64::NEG_INFINITY, all, &limits), Err(NotANumber));
        assert_eq!(set.as_ref().score(b"a"), Some(f64::INFINITY));
        let greater = Conditions { only_greater: true, ..all };
        assert_eq!(set.add(b"a", 1.0, greater, &limits), Ok(Added::Refused));
        assert_eq!(set.add(b"b", 1.0, greater, &limits), Ok(Added::New(1.0)));
    }
}

#[test]
fn members_of_many_scores_are_ranged_in_a_listpack_as_redis_walks() {
    let mut set = SortedSet::new();
    for (member, score) in [("b", 1.0), ("d", 2.0), ("a", 3.0), ("c", 4.0)] {
        set.add(member.as_bytes(), score, Conditions::default(), &LIMITS).unwrap();
    }
    let ranks = |min: &str, max: &str, reverse| {
        let range = LexRange::parse(min.as_bytes(), max.as_bytes()).unwrap();
        set.as_ref().ranks_by_lex(&range, reverse)
    };
    assert_eq!(ranks("[b", "[c", false), 0..1);
    assert_eq!(ranks("[b", "[c", true), 3..4);
    assert_eq!(ranks("-", "+", false), 0..4);
    // The first member is above the end of the range.
    assert_eq!(ranks("-", "[a", false), 0..0);
}

#[test]
fn random_elements_are_all_as_likely() {
    let mut set = SortedSet::new();
    for number in 0..10u32 {
        set.add(&[b'a' + number as u8], f64::from(number), Conditions::default(), &LIMITS).unwrap();
    }
    let mut counts = [0; 10];
    let mut state = 9;
    for _ in 0..10_000 {
        let (_, score) = set.as_ref().random(&mut || random(&mut state)).unwrap();
        counts[score as usize] += 1;
    }
    assert!(counts.iter().all(|count| (850..1150).contains(count)), "{counts:?}");
    assert!(SortedSet::new().as_ref().random(&mut || 5).is_none());

    let mut counts = [0; 10];
    for _ in 0..3000 {
        let mut seen = BTreeSet::new();
        set.as_ref().sample(4, &mut || random(&mut state), &mut |member, score| {
            assert!(seen.insert(member.to_bytes().into_owned()));
            counts[score as usize] += 1;
        });
        assert_eq!(seen.len(), 4);
    }
    assert!(counts.iter().all(|count| (1080..1320).contains(count)), "{counts:?}");
    let mut told = 0;
    set.as_ref().sample(11, &mut || 0, &mut |_, _| told += 1);
    assert_eq!(told, 10);
}

#[test]
fn whoever_stays_during_a_scan_is_told() {
    for (limits, large) in [(LIMITS, false), (Limits { listpack_entries: 0, ..LIMITS }, true)] {
        let mut set = SortedSet::new();
        let count = if large { 5000 } else { 100 };
        for number in 0..count {
            set.add(format!("stays:{number}").as_bytes(), 1.0, Conditions::default(), &limits).unwrap();
        }
        let mut told = BTreeMap::new();
        let mut cursor = 0;
        let mut turn = 0;
        loop {
            cursor = set.as_ref().scan(cursor, 10, &mut |member, score| {
                told.insert(member.to_bytes().into_owned(), score);
            });
            if cursor == 0 {
                break;
            }
            // Between the calls the set grows, and members that stay get new scores.
            for number in 0..20 {
                let member = format!("comes:{turn}:{number}");
                set.add(member.as_bytes(), 0.0, Conditions::default(), &limits).unwrap();
            }
            let member = format!("stays:{}", turn % count);
            set.add(member.as_bytes(), 2.0, Conditions::default(), &limits).unwrap();
            turn += 1;
        }
        for number in 0..count {
            assert!(told.contains_key(format!("stays:{number}").as_bytes()), "{number}");
        }
        assert!(turn > 0 || !large);
    }
}

#[test]
fn an_element_of_a_million_costs_little() {
    // The test uses 100,000 elements instead of a million; the cost per element hardly depends on
    // the number.
    let mut set = LargeSortedSet::new(5);
    let mut state = 11;
    for number in 0..100_000u32 {
        set.insert(format!("member:{number:09}").as_bytes(), random(&mut state) as f64);
    }
    let overhead = set.memory() / 100_000 - 24;
    assert!(overhead <= 22, "{overhead}");
    // The cost stays low when half of the elements, or nearly all of them, are removed.
    for (kept, most) in [(2, 30), (10, 34)] {
        for number in (0..100_000u32).filter(|number| number % kept != 0) {
            set.remove(format!("member:{number:09}").as_bytes());
        }
        let overhead = set.memory() / set.len() - 24;
        assert!(overhead <= most, "{overhead} with one element of {kept}");
        set.tree.check();
    }
}

#[test]
fn the_record_of_a_member_is_prefetched() {
    let mut set = LargeSortedSet::new(5);
    let members: Vec<Vec<u8>> = (0..40).map(|number| format!("member:{number}").into_bytes()).collect();
    let fetched = |set: &LargeSortedSet| {
        let addresses = std::cell::RefCell::new(BTreeSet::new());
        set.prefetch(members.iter().map(Vec::as_slice), |address| {
            addresses.borrow_mut().insert(address);
        });
        addresses.into_inner()
    };
    let without = fetched(&set).len();
    for member in &members[..20] {
        set.insert(member, 1.0);
    }
    assert!(fetched(&set).len() >= without + 20, "each record has an address of its own");
}

/// The fuzzer's sets have two levels of inner nodes at most.
#[test]
#[cfg_attr(miri, ignore = "it takes its many members, and nothing unsafe")]
fn a_set_with_three_levels_of_inner_nodes_shrinks_in_order() {
    const COUNT: usize = 200_000;
    let (mut set, member) = (SortedSet::new(), |number: usize| format!("{number:060}").into_bytes());
    for number in (0..COUNT).map(|number| number * 7919 % COUNT) {
        set.add(&member(number), (number / 3) as f64, Conditions::default(), &LIMITS).unwrap();
    }
    for step in [2, 8, 32, 128, 4096] {
        (0..COUNT).filter(|number| number % step != 0).for_each(|number| _ = set.remove(&member(number)));
        set.as_ref().check_invariants();
        let expected = (0..COUNT).step_by(step).map(|number| (member(number), (number / 3) as f64));
        assert!(elements(&set).into_iter().eq(expected), "each {step}th");
    }
}
