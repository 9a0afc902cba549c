//! Single cases, with low limits: encodings, the order of triples, expired fields and memory.

use super::*;
use std::collections::BTreeSet;

const LIMITS: Limits = Limits { listpack_entries: 8, listpack_value: 6, hash_seed: 77 };

fn numbers(seed: u64) -> impl FnMut() -> u64 {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    move || {
        state ^= state >> 12;
        state ^= state << 25;
        state ^= state >> 27;
        state.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }
}

fn hash_of(fields: usize) -> Hash {
    let mut hash = Hash::new();
    for n in 0..fields {
        hash.set(format!("f{n}").as_bytes(), b"v", SetExpiry::End, 0, &LIMITS);
    }
    hash
}

#[test]
fn encodings_change_where_redis_changes_them() {
    let encoding = |hash: &Hash| hash.as_ref().encoding();
    assert_eq!(encoding(&hash_of(8)), "listpack");
    assert_eq!(encoding(&hash_of(9)), "hashtable");
    let set = |field: &str, value: &str| {
        let mut hash = hash_of(1);
        hash.set(field.as_bytes(), value.as_bytes(), SetExpiry::End, 0, &LIMITS);
        encoding(&hash)
    };
    assert_eq!(set("sixsix", "sixsix"), "listpack");
    assert_eq!(set("sevense", "v"), "hashtable");
    assert_eq!(set("f0", "sevense"), "hashtable");
    let expect = |arguments: &[&str]| {
        let mut hash = hash_of(1);
        hash.prepare_for(arguments.iter().map(|argument| argument.as_bytes()), &LIMITS);
        encoding(&hash)
    };
    assert_eq!(expect(&["a"; 16]), "listpack");
    assert_eq!(expect(&["a"; 18]), "hashtable");
    assert_eq!(expect(&["a", "sevense"]), "hashtable");

    let mut hash = hash_of(8);
    assert_eq!(hash.set_expiry(b"no", 50, 10), ExpirySet::NoField);
    assert_eq!(encoding(&hash), "listpack");
    assert_eq!(hash.set_expiry(b"f3", 50, 10), ExpirySet::Set);
    assert_eq!(encoding(&hash), "listpackex");
    assert_eq!(hash.persist(b"f3", 10), Persisted::Done);
    assert_eq!(encoding(&hash), "listpackex");
    hash.set(b"f9", b"v", SetExpiry::End, 10, &LIMITS);
    assert_eq!(encoding(&hash), "hashtable");
}

#[test]
fn triples_stand_in_the_order_of_their_expiries() {
    let mut hash = hash_of(5);
    let order = |hash: &Hash| -> Vec<(Vec<u8>, Option<u64>)> {
        hash.as_ref().entries().map(|entry| (entry.field.to_bytes().into_owned(), entry.expiry)).collect()
    };
    let of = |list: &[(&str, u64)]| -> Vec<(Vec<u8>, Option<u64>)> {
        list.iter().map(|(field, at)| (field.as_bytes().to_vec(), (*at != 0).then_some(*at))).collect()
    };
    hash.set_expiry(b"f3", 500, 0);
    hash.set_expiry(b"f1", 300, 0);
    hash.set_expiry(b"f4", 500, 0);
    assert_eq!(order(&hash), of(&[("f1", 300), ("f3", 500), ("f4", 500), ("f0", 0), ("f2", 0)]));
    hash.persist(b"f1", 0);
    hash.set(b"f3", b"w", SetExpiry::End, 0, &LIMITS);
    hash.set(b"f4", b"w", SetExpiry::Keep, 0, &LIMITS);
    hash.set(b"f5", b"w", SetExpiry::At(400), 0, &LIMITS);
    assert_eq!(order(&hash), of(&[("f5", 400), ("f4", 500), ("f0", 0), ("f2", 0), ("f1", 0), ("f3", 0)]));
    // The bytes are a listpack of triples.
    let Hash::ListpackEx(bytes) = &hash else { panic!("it has expiries") };
    let items: Vec<_> =
        Listpack::new(bytes).iter().take(4).map(|item| item.to_bytes().into_owned()).collect();
    assert_eq!(items, [&b"f5"[..], b"w", b"400", b"f4"]);
}

#[test]
fn a_field_goes_after_its_last_millisecond() {
    for fields in [3, 30] {
        let mut hash = hash_of(fields);
        hash.set_expiry(b"f1", 100, 0);
        assert!(hash.as_ref().contains(b"f1", 100));
        assert!(!hash.as_ref().contains(b"f1", 101));
        assert_eq!(hash.as_ref().expiry(b"f1", 101), None);
        assert_eq!((hash.len(), hash.as_ref().iter(101).count()), (fields, fields - 1));
        // A field that is set again is a new one, and its old expiry is gone.
        assert!(hash.set(b"f1", b"again", SetExpiry::Keep, 101, &LIMITS));
        assert_eq!(hash.as_ref().expiry(b"f1", 200), Some(None));
    }
}

#[test]
fn a_large_hash_in_which_all_fields_are_expired_has_no_random_one() {
    let mut hash = hash_of(100);
    for n in 0..100 {
        hash.set_expiry(format!("f{n}").as_bytes(), 100, 0);
    }
    assert!(hash.as_ref().random(100, &mut numbers(1)).is_some());
    assert!(hash.as_ref().random(101, &mut numbers(1)).is_none());
    hash.set(b"f7", b"v", SetExpiry::End, 101, &LIMITS);
    for seed in 0..20 {
        let (field, _) = hash.as_ref().random(101, &mut numbers(seed)).expect("one is left");
        assert!(field.is(b"f7"));
    }
}

#[test]
fn random_fields_cost_few_draws_while_others_have_expired() {
    let mut hash = hash_of(5_000);
    (0..5_000).step_by(2).for_each(|n| _ = hash.set_expiry(format!("f{n}").as_bytes(), 100, 0));
    let (hash, mut random, mut draws) = (hash.as_ref(), numbers(1), 0);
    let mut draw = || {
        draws += 1;
        random()
    };
    let mut fields = BTreeSet::new();
    hash.sample(5, 101, &mut draw, &mut |field, _| assert!(fields.insert(field.to_bytes().into_owned())));
    assert_eq!(fields.len(), 5);
    let repeating = hash.draws(5, 101).expect("half of the fields are left");
    fields.extend((0..5).map(|_| repeating.next(&mut draw).0.to_bytes().into_owned()));
    assert!(fields.iter().all(|field| hash.contains(field, 101)));
    assert!(draws < 200, "{draws}");
    assert_eq!([7, usize::MAX].map(|most| hash.live_len(most, 101)), [7, 2_500]);
}

#[test]
fn large_hashes_account_for_their_memory() {
    let limits = Limits::with_seed(3);
    let mut hash = Hash::new();
    for n in 0..50_000 {
        let field = format!("field::{n:09}");
        hash.set(field.as_bytes(), field.as_bytes(), SetExpiry::End, 0, &limits);
    }
    let Hash::Large(mut large) = hash else { panic!("it is large") };
    let overhead = large.memory() as f64 / 50_000.0 - 32.0;
    assert!((5.0..18.0).contains(&overhead), "{overhead} bytes beyond field and value");
    let before = large.memory();
    large.set_expiry(b"field::000000001", Some(5));
    assert!(large.memory() > before + 16);
    for n in 0..1000 {
        large.set_expiry(format!("field::{n:09}").as_bytes(), Some(5 + n));
    }
    let mut steps = 0;
    while !large.dismantle(100) {
        steps += 1;
    }
    assert!(steps > 20, "{steps} steps");
    assert!(large.memory() < 100_000, "{}", large.memory());
}

#[test]
fn expired_fields_leave_a_flat_hash() {
    let (mut hash, limits, mut removed) = (Hash::new(), Limits::with_seed(1), Vec::new());
    for (field, at_ms) in [(b"late", 9), (b"soon", 5)] {
        hash.set(field, &[7; 100], SetExpiry::At(at_ms), 0, &limits);
    }
    assert_eq!(hash.expire_fields(6, 10, &mut |field| removed.extend_from_slice(field)), 1);
    assert!(matches!(hash, Hash::FlatEx(_)) && removed == b"soon" && hash.len() == 1);
}
