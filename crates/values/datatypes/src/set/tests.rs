//! The encodings of sets, with low limits, and their memory.

use super::*;

const LIMITS: Limits = Limits { intset_entries: 12, listpack_entries: 8, listpack_value: 6, hash_seed: 77 };

fn numbers(seed: u64) -> impl FnMut() -> u64 {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    move || {
        state ^= state >> 12;
        state ^= state << 25;
        state ^= state >> 27;
        state.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }
}

fn set_of(members: &[&str]) -> Set {
    let mut set = Set::new();
    for member in members {
        set.add(member.as_bytes(), &LIMITS);
    }
    set
}

fn integers(count: usize) -> Set {
    let mut set = Set::new();
    for n in 0..count {
        set.add(n.to_string().as_bytes(), &LIMITS);
    }
    set
}

#[test]
fn encodings_change_where_redis_changes_them() {
    let encoding = |set: &Set| set.as_ref().encoding();
    assert_eq!(encoding(&integers(12)), "intset");
    assert_eq!(encoding(&integers(13)), "hashtable");
    assert_eq!(encoding(&set_of(&["1", "a"])), "listpack");
    assert_eq!(encoding(&set_of(&["1", "sixsix"])), "listpack");
    assert_eq!(encoding(&set_of(&["1", "sevense"])), "hashtable");
    // This integer has too many digits for a listpack.
    assert_eq!(encoding(&set_of(&["1234567", "a"])), "hashtable");
    assert_eq!(encoding(&set_of(&["-123456", "a"])), "hashtable");
    let mut set = integers(7);
    set.add(b"a", &LIMITS);
    assert_eq!((encoding(&set), set.len()), ("listpack", 8));
    assert!(!set.add(b"3", &LIMITS));
    assert_eq!(encoding(&set), "listpack");
    set.add(b"100", &LIMITS);
    assert_eq!((encoding(&set), set.len()), ("hashtable", 9));
    let mut set = integers(8);
    set.add(b"a", &LIMITS);
    assert_eq!((encoding(&set), set.len()), ("hashtable", 9));
}

#[test]
fn announced_members_choose_the_encoding() {
    let first = |member: &str, count| Set::for_members(member.as_bytes(), count, &LIMITS).as_ref().encoding();
    assert_eq!(first("1", 12), "intset");
    assert_eq!(first("1", 13), "hashtable");
    assert_eq!(first("a", 8), "listpack");
    assert_eq!(first("a", 9), "hashtable");
    let mut set = integers(3);
    set.prepare_for(12, &LIMITS);
    assert_eq!(set.as_ref().encoding(), "intset");
    set.prepare_for(13, &LIMITS);
    assert_eq!((set.as_ref().encoding(), set.len()), ("hashtable", 3));
    // Between the two limits, an integer asks for an intset and any other member for a listpack.
    let limits = Limits { intset_entries: 2, listpack_entries: 5, ..LIMITS };
    assert_eq!(Set::for_members(b"1", 3, &limits).as_ref().encoding(), "listpack");
}

#[test]
fn popping_nearly_all_makes_a_new_set() {
    let mut large = set_of(&["a"]);
    for n in 0..40 {
        large.add(n.to_string().as_bytes(), &LIMITS);
    }
    let pop = |set: &mut Set, count| set.pop_many(count, &LIMITS, &mut numbers(1), &mut |_| {}).is_some();
    let mut set = large.clone();
    assert!(!pop(&mut set, 30));
    assert_eq!((set.as_ref().encoding(), set.len()), ("hashtable", 11));
    let mut set = large.clone();
    assert!(pop(&mut set, 35));
    assert_eq!((set.as_ref().encoding(), set.len()), ("listpack", 6));
    let mut set = large.clone();
    assert!(pop(&mut set, 41));
    assert!(set.is_empty());
}

#[test]
fn stored_results_have_the_encodings_of_redis() {
    let large = |members: &[&str]| {
        let mut set = set_of(members);
        set.prepare_for(100, &LIMITS);
        set
    };
    let (ints, mixed) = (set_of(&["1", "2", "3"]), set_of(&["1", "2", "a", "b", "c"]));
    let of = |set: Set| set.as_ref().encoding();
    assert_eq!(of(intersection(&[ints.as_ref(), mixed.as_ref()], &LIMITS, |_| ())), "intset");
    assert_eq!(
        of(intersection(&[mixed.as_ref(), large(&["1", "2", "x", "y", "z", "v"]).as_ref()], &LIMITS, |_| ())),
        "intset"
    );
    assert_eq!(
        of(intersection(&[mixed.as_ref(), large(&["1", "2", "a"]).as_ref()], &LIMITS, |_| ())),
        "listpack"
    );
    assert_eq!(of(union(&[large(&["1", "2"]).as_ref()], &LIMITS, |_| ())), "intset");
    assert_eq!(of(union(&[ints.as_ref(), large(&["a"]).as_ref()], &LIMITS, |_| ())), "listpack");
    // With few other sets each member is looked up in them, and only integers remain.
    let strings = set_of(&["a", "b", "c"]);
    assert_eq!(of(difference(mixed.as_ref(), &[strings.as_ref()], &LIMITS, |_| ())), "intset");
    // With many small other sets, the result is what remains of a copy of the first, and keeps its
    // encoding.
    let (a, b, c) = (set_of(&["a"]), set_of(&["b"]), set_of(&["c"]));
    assert_eq!(
        of(difference(mixed.as_ref(), &[a.as_ref(), b.as_ref(), c.as_ref()], &LIMITS, |_| ())),
        "listpack"
    );
}

#[test]
fn large_sets_account_for_their_memory() {
    let limits = Limits::with_seed(3);
    let mut set = Set::new();
    for n in 0..100_000 {
        set.add(format!("member:{n:09}").as_bytes(), &limits);
    }
    let Set::Large(mut large) = set else { panic!("it is large") };
    let overhead = large.memory() as f64 / 100_000.0 - 16.0;
    assert!((5.0..15.0).contains(&overhead), "{overhead} bytes beyond a member");
    while !large.dismantle(100) {}
    assert!(large.memory() < 100_000, "{}", large.memory());
}
