//! Expired fields of hashes, compared with a simple model. The expiry of whole keys is tested in the
//! keyspace's own tests.

use super::*;
use crate::tests::{many, two_cores};
use crate::{Access, Cursor, Expired, ExpiryChange, Form, NewValue, Setup, Touch, ValueRef, View};
use datatypes::hash::{ExpirySet, Limits, SetExpiry};
use std::collections::BTreeMap;

type Fields = BTreeMap<Vec<u8>, Option<u64>>;
/// The expiry and the fields of each key.
type Model = BTreeMap<Vec<u8>, (Option<u64>, Fields)>;

/// The keys that were removed, or fields of them.
type Removed = Vec<(Vec<u8>, Option<Vec<u8>>)>;

/// No key expires by access with this, so that only the walk removes keys.
const SHOW: Access = Access { touch: Touch::Lru, expired: Expired::Show };

fn limits() -> Limits {
    Limits { listpack_entries: 8, listpack_value: 64, hash_seed: 3 }
}

fn keyspace() -> Keyspace {
    Keyspace::new(Setup { core: 0, cores: 2, databases: 2, hash_seed: 9 })
}

fn random(state: &mut u64, bound: u64) -> u64 {
    *state = state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
    (*state >> 33) % bound
}

/// Walks until all slots were visited. Returns what was removed, and in how many calls.
fn walk(keys: &mut Keyspace, now_ms: u64, budget: usize) -> (Removed, usize) {
    let (mut gone, mut calls) = (Vec::new(), 0);
    loop {
        let progress = keys.active_expire(
            now_ms,
            budget,
            |_| true,
            |_, _, what| match what {
                Gone::Key(key) => gone.push((key.to_vec(), None)),
                Gone::Fields { key, fields } => {
                    assert!(!fields.is_empty(), "what is due is removed");
                    gone.extend(fields.iter().map(|field| (key.to_vec(), Some(field.clone()))));
                }
            },
        );
        calls += 1;
        assert!(progress.steps <= 2 * budget + 2_000, "{} steps", progress.steps);
        if progress.done {
            return (gone, calls);
        }
    }
}

/// Scans the keyspace: its keys must be those of the model, and its counts must be right.
fn check(keys: &Keyspace, model: &Model) {
    let (mut cursor, mut found, mut volatile) = (Cursor::START, Model::new(), 0);
    loop {
        cursor = keys.scan(0, cursor, 0..SLOTS, 100, |entry| {
            let ValueRef::Hash(hash) = entry.value() else { panic!("a hash") };
            volatile += usize::from(entry.expiry().is_some() || hash.next_expiry().is_some());
            let fields = hash.entries().map(|entry| (entry.field.to_bytes().into_owned(), entry.expiry));
            found.insert(entry.key().to_vec(), (entry.expiry(), fields.collect()));
        });
        if cursor == Cursor::START {
            break;
        }
    }
    assert_eq!(&found, model);
    assert_eq!(keys.volatile_len(0), volatile);
    let hashes = || model.values().filter(|(_, fields)| fields.values().any(Option::is_some));
    let counts = keys.count_keys(0);
    assert_eq!(counts.volatile_hashes as usize, hashes().count());
    assert_eq!(volatile - counts.expires as usize, hashes().filter(|(expiry, _)| expiry.is_none()).count());
}

#[test]
fn hashes_lose_the_fields_that_expire_and_no_others() {
    for seed in 1..if cfg!(miri) { 2 } else { 20 } {
        let mut state = seed;
        let (mut keys, mut other) = two_cores(keyspace().setup());
        let (mut model, mut now) = (Model::new(), 1_000);
        for _ in 0..if cfg!(miri) { 25 } else { 3_000 } {
            let name = format!("{{t{}}}{}", random(&mut state, 2), random(&mut state, 8)).into_bytes();
            let field = format!("f{}", random(&mut state, 14)).into_bytes();
            let at = now + random(&mut state, 200);
            let mut view = View::new(&mut keys, 0, now, SHOW);
            let key = view.locate(&name);
            match random(&mut state, 20) {
                0..=5 => {
                    view.edit::<Hash>(&key).unwrap().set(&field, b"v", SetExpiry::End, 0, &limits());
                    model.entry(name).or_default().1.insert(field, None);
                }
                6..=9 => {
                    let mut hash = view.edit::<Hash>(&key).unwrap();
                    let there = model.get_mut(&name).and_then(|(_, fields)| fields.get_mut(&field));
                    let expected = if there.is_some() { ExpirySet::Set } else { ExpirySet::NoField };
                    assert_eq!(hash.set_expiry(&field, at, 0), expected);
                    there.into_iter().for_each(|expiry| *expiry = Some(at));
                }
                10 => {
                    view.edit::<Hash>(&key).unwrap().persist(&field, 0);
                    let there = model.get_mut(&name).and_then(|(_, fields)| fields.get_mut(&field));
                    there.into_iter().for_each(|expiry| *expiry = None);
                }
                11 | 12 => {
                    view.edit::<Hash>(&key).unwrap().remove(&field, 0);
                    model.entry(name).or_default().1.remove(&field);
                    model.retain(|_, (_, fields)| !fields.is_empty());
                }
                13 => {
                    let expiry = (random(&mut state, 2) == 0).then_some(at);
                    view.set_expiry(&key, expiry);
                    model.entry(name).and_modify(|(old, _)| *old = expiry);
                }
                14 => {
                    view.remove(&key);
                    model.remove(&name);
                }
                15 => {
                    let to = format!("{{t0}}{}", random(&mut state, 8)).into_bytes();
                    if let Some(record) = view.take(&key) {
                        let to = view.locate(&to);
                        view.put(&to, record);
                    }
                    if let Some(value) = model.remove(&name) {
                        model.insert(to, value);
                    }
                }
                16 => {
                    other.attach(keys.detach(key.place.slot));
                    keys.attach(other.detach(key.place.slot));
                }
                _ => {
                    now += random(&mut state, 60);
                    let (gone, _) = walk(&mut keys, now, 1 + random(&mut state, 50) as usize);
                    let is_past = |at: Option<u64>| at.is_some_and(|at| at < now);
                    for (key, field) in gone {
                        let (expiry, fields) = model.get_mut(&key).expect("it was there");
                        match field {
                            None => {
                                assert!(is_past(*expiry));
                                model.remove(&key);
                            }
                            Some(field) => {
                                assert!(!is_past(*expiry), "the whole key goes");
                                assert!(is_past(fields.remove(&field).expect("it was there")));
                            }
                        }
                        model.retain(|_, (_, fields)| !fields.is_empty());
                    }
                    for (expiry, fields) in model.values() {
                        assert!(!is_past(*expiry) && !fields.values().any(|at| is_past(*at)), "none stays");
                    }
                    check(&keys, &model);
                }
            }
        }
        check(&keys, &model);
        keys.flush_all();
        assert_eq!(keys.volatile_len(0), 0);
    }
}

/// Makes a large hash of so many fields, which expire at 1,000.
fn expiring(keys: &mut Keyspace, name: &[u8], fields: usize) {
    let mut view = View::new(keys, 0, 0, SHOW);
    let key = view.locate(name);
    let mut hash = view.edit::<Hash>(&key).unwrap();
    for i in 0..fields {
        hash.set(format!("f{i}").as_bytes(), b"v", SetExpiry::At(1_000), 0, &limits());
    }
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many fields")]
fn many_expired_fields_go_in_bounded_steps() {
    let mut keys = keyspace();
    expiring(&mut keys, b"{t}h", 10_000);
    expiring(&mut keys, b"{t}g", 3);
    assert_eq!(walk(&mut keys, 1_000, 100), (Vec::new(), 1), "not before their time is past");
    let (gone, calls) = walk(&mut keys, 1_001, 100);
    assert_eq!((gone.len(), keys.len(0), keys.volatile_len(0)), (10_003, 0, 0));
    assert!((400..=700).contains(&calls), "{calls} calls");
}

#[test]
fn a_hash_that_is_overwritten_is_volatile_no_more() {
    let mut keys = keyspace();
    expiring(&mut keys, b"large", 100);
    expiring(&mut keys, b"small", 2);
    assert_eq!(keys.volatile_len(0), 2);
    for name in [&b"large"[..], b"small"] {
        let mut view = View::new(&mut keys, 0, 0, SHOW);
        let key = view.locate(name);
        view.set(&key, NewValue::Copy(b"v", Form::Auto), ExpiryChange::Clear);
    }
    assert_eq!(keys.volatile_len(0), 0);
    assert_eq!(walk(&mut keys, 5_000, 100), (Vec::new(), 1));
    assert_eq!(keys.len(0), 2);
}

#[test]
fn messages_of_producers_expire_in_steps_and_their_memory_is_counted() {
    use datatypes::stream::{StreamId, Window};
    let mut keys = keyspace();
    let mut view = View::new(&mut keys, 0, 0, SHOW);
    let key = view.locate(b"s");
    let mut stream = view.edit::<Stream>(&key).expect("there is no key");
    let producers = stream.producers_mut(Window::DEFAULT);
    (0..1_000u16)
        .for_each(|number| producers.record(&number.to_le_bytes(), b"m", StreamId::new(number.into(), 0)));
    drop(stream);
    let full = keys.memory().used;
    assert_eq!((walk(&mut keys, 100_000, 64).1, keys.volatile_len(0), keys.memory().used), (1, 1, full));
    let (gone, calls) = walk(&mut keys, 200_000, 64);
    assert!(gone.is_empty() && calls > 10, "{calls}");
    assert_eq!((keys.len(0), keys.volatile_len(0)), (1, 0));
    assert!(keys.memory().used + 500_000 < full);
}

/// Makes strings in one slot, of which every hundredth expires at 1,000, and the others at 9,000.
fn mostly_lasting(keys: &mut Keyspace, tag: &str) {
    let mut view = View::new(keys, 0, 0, SHOW);
    for i in 0..if cfg!(miri) { 100 } else { 1_000 } {
        let name = format!("{{{tag}}}{i}");
        let key = view.locate(name.as_bytes());
        view.set(&key, NewValue::Copy(b"v", Form::Auto), ExpiryChange::Clear);
        view.set_expiry(&key, Some(if i % 100 == 0 { 1_000 } else { 9_000 }));
    }
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys")]
fn the_walk_ends_a_large_table_whatever_comes_between_its_steps() {
    let tag = (0..).map(|n| format!("t{n}")).find(|tag| slot::home_of(slot::slot_of(tag.as_bytes()), 2) == 0);
    let (tag, lend_all) = (tag.unwrap(), |keys: &mut Keyspace, other: &mut Keyspace, swaps: bool| {
        let hull = other.borrow_all(keys.lend_all());
        if swaps {
            other.swap_db(0, 1, 0);
        }
        keys.take_back_all(other.return_all(hull));
    });
    for between in ["lock", "loan of the slot", "loan of all", "swap", "swap elsewhere"] {
        let ((mut keys, mut other), slot) = (two_cores(keyspace().setup()), slot::slot_of(tag.as_bytes()));
        mostly_lasting(&mut keys, &tag);
        let all = keys.len(0);
        for step in 0..200 {
            keys.active_expire(2_000, 50, |_| true, |_, _, _| {});
            match between {
                "lock" => drop(keys.active_expire(2_000, 50, |_| false, |_, _, _| {})),
                "loan of the slot" => {
                    other.attach(keys.detach(slot));
                    keys.active_expire(2_000, 50, |_| false, |_, _, _| {});
                    keys.attach(other.detach(slot));
                }
                "swap" => keys.swap_db(0, 1, 0),
                _ => lend_all(&mut keys, &mut other, between == "swap elsewhere" && step == 1),
            }
        }
        assert_eq!(keys.len(0) + keys.len(1), all - all / 100, "{between}");
        walk(&mut keys, 9_001, 50);
        walk(&mut keys, 9_001, 50);
        assert_eq!(keys.len(0) + keys.len(1), 0, "{between}");
    }
}

/// The walk passes groups of tables by their times, which have to follow the tables wherever these go.
#[test]
fn no_key_outlives_a_round_whatever_has_happened_to_its_table() {
    for mut state in 0..many(30, 1) {
        let (mut keys, mut other) = two_cores(keyspace().setup());
        let tags: Vec<String> = (0..)
            .map(|tag| format!("{{{tag}}}"))
            .filter(|tag| slot::slot_of(tag.as_bytes()).get() < 128)
            .take(3)
            .collect();
        let (mut now_ms, mut expiries) = (0, Vec::new());
        for number in 0..400 {
            let key = format!("{}{number}", tags[random(&mut state, 3) as usize]);
            let (place, db) = (keys.locate(key.as_bytes()), random(&mut state, 2) as u16);
            let expiry = now_ms + random(&mut state, 100);
            keys.insert(
                db,
                place,
                key.as_bytes(),
                NewValue::Copy(b"v", Form::Auto),
                Some(expiry),
                crate::AccessClock::new(1),
            );
            expiries.push(expiry);
            now_ms += 1;
            let step = |keys: &mut Keyspace, is_locked: bool| {
                keys.active_expire(now_ms, 5, |slot| !is_locked || slot != place.slot, |_, _, _| {});
            };
            match random(&mut state, 8) {
                0 => keys.swap_db(0, 1, now_ms),
                1 => {
                    other.attach(keys.detach(place.slot));
                    step(&mut keys, true);
                    keys.attach(other.detach(place.slot));
                }
                2 => {
                    let hull = other.borrow_all(keys.lend_all());
                    other.swap_db(0, db, now_ms);
                    keys.take_back_all(other.return_all(hull));
                }
                3 => {
                    // The first call may begin in the middle of a table.
                    (0..2).for_each(|_| drop(walk(&mut keys, now_ms, usize::MAX / 4)));
                    expiries.retain(|expiry| *expiry >= now_ms);
                    assert_eq!(keys.len(0) + keys.len(1), expiries.len());
                }
                choice => step(&mut keys, choice == 4),
            }
        }
    }
}
