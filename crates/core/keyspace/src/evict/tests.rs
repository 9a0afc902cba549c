//! What eviction takes, and what it leaves.

use super::*;
use crate::{Access, AccessClock, Expired, Form, NewValue, Setup, Touch, View};
use datatypes::hash::{Hash, Limits, SetExpiry};
use std::collections::BTreeSet;

const NOW_MS: u64 = 1_700_000_000_000;
const KEYS: u64 = if cfg!(miri) { 300 } else { 20_000 };

fn keyspace() -> Keyspace {
    Keyspace::new(Setup { core: 0, cores: 1, databases: 2, hash_seed: 5 })
}

fn name(number: u64) -> Vec<u8> {
    format!("key:{number}").into_bytes()
}

fn insert(keys: &mut Keyspace, db: u16, number: u64, expiry: Option<u64>, clock: AccessClock) {
    let key = name(number);
    let place = keys.locate(&key);
    keys.insert(db, place, &key, NewValue::Copy(&[b'x'; 30], Form::Auto), expiry, clock);
}

fn all_of(bytes: i64) -> Demand {
    Demand { bytes, steps: usize::MAX, bar: 0 }
}

/// Evicts until a part of the keys is gone, and returns the numbers of those.
fn evict(keys: &mut Keyspace, victims: Victims, parts: i64) -> BTreeSet<u64> {
    let (mut gone, needed) = (BTreeSet::new(), keys.memory().records / parts);
    let evicted = keys.evict(
        victims,
        NOW_MS,
        all_of(needed),
        |_| true,
        |_, key| {
            let number = std::str::from_utf8(&key[4..]).expect("digits").parse().expect("a number");
            assert!(gone.insert(number), "{number} goes twice");
        },
    );
    assert_eq!(evicted.keys, gone.len() as u64);
    gone
}

/// Returns the mean of some numbers, as a part of all.
fn mean(numbers: &BTreeSet<u64>) -> f64 {
    numbers.iter().sum::<u64>() as f64 / numbers.len() as f64 / KEYS as f64
}

#[test]
fn what_was_used_long_ago_goes_first() {
    let mut keys = keyspace();
    for number in 0..KEYS {
        insert(
            &mut keys,
            (number % 2) as u16,
            number,
            None,
            AccessClock::lru(NOW_MS - 1000 * (KEYS - number)),
        );
    }
    let gone = evict(&mut keys, Victims { worth: Worth::Recency, only_volatile: false }, 10);
    assert!(!gone.is_empty() && mean(&gone) < 0.1, "{}", mean(&gone));
    assert_eq!(keys.len(0) + keys.len(1) + gone.len(), KEYS as usize);
}

#[test]
#[cfg_attr(miri, ignore = "needs many keys")]
fn keys_that_were_used_in_the_same_second_go_from_all_slots_alike() {
    let mut keys = keyspace();
    (0..KEYS).for_each(|number| insert(&mut keys, 0, number, None, AccessClock::lru(NOW_MS)));
    let gone = evict(&mut keys, Victims { worth: Worth::Recency, only_volatile: false }, 5);
    let mut by_eighth = [0; 8];
    gone.iter().for_each(|&number| by_eighth[keys.locate(&name(number)).slot.index() / 2048] += 1);
    assert!(
        by_eighth.iter().all(|&count| count > gone.len() / 10 && count < gone.len() / 6),
        "{by_eighth:?}"
    );
}

#[test]
fn what_is_rarely_used_goes_first() {
    let mut keys = keyspace();
    for number in 0..KEYS {
        let counter = (number * 250 / KEYS) as u32;
        insert(
            &mut keys,
            0,
            number,
            None,
            AccessClock::new(AccessClock::lfu(NOW_MS).get() & !0xFF | counter),
        );
    }
    let worth = Worth::Frequency { decay_minutes: 1 };
    let gone = evict(&mut keys, Victims { worth, only_volatile: false }, 10);
    assert!(!gone.is_empty() && mean(&gone) < 0.1, "{}", mean(&gone));
}

#[test]
fn only_keys_with_an_expiry_go_if_only_they_may() {
    let mut keys = keyspace();
    for number in 0..KEYS {
        let expiry = (number % 5 == 0).then_some(NOW_MS + 1000 * number);
        insert(&mut keys, 0, number, expiry, AccessClock::lru(NOW_MS));
    }
    let gone = evict(&mut keys, Victims { worth: Worth::Expiry, only_volatile: true }, 50);
    assert!(!gone.is_empty() && gone.iter().all(|number| number % 5 == 0));
    assert!(mean(&gone) < 0.2, "those that expire next go first: {}", mean(&gone));
    let rest = evict(&mut keys, Victims { worth: Worth::Chance, only_volatile: true }, 1);
    assert_eq!((gone.len() + rest.len()) as u64, KEYS.div_ceil(5), "all that may go");
    let victims = Victims { worth: Worth::Recency, only_volatile: true };
    assert!(keys.evict(victims, NOW_MS, all_of(1), |_| true, |_, _| {}).found_none);
}

#[test]
fn what_is_locked_stays() {
    let mut keys = keyspace();
    (0..KEYS).for_each(|number| insert(&mut keys, 1, number, None, AccessClock::lru(NOW_MS)));
    let locked = keys.locate(&name(7)).slot;
    let victims = Victims { worth: Worth::Chance, only_volatile: false };
    let evicted = keys.evict(victims, NOW_MS, all_of(i64::MAX / 2), |slot| slot != locked, |_, _| {});
    assert!(evicted.found_none);
    assert_eq!(keys.len(1), keys.slot_len(1, locked));
}

const POLICIES: [Victims; 4] = [
    Victims { worth: Worth::Recency, only_volatile: false },
    Victims { worth: Worth::Recency, only_volatile: true },
    Victims { worth: Worth::Frequency { decay_minutes: 1 }, only_volatile: false },
    Victims { worth: Worth::Expiry, only_volatile: true },
];

/// Stores a key that the policy takes for hot or for cold.
fn insert_as(keys: &mut Keyspace, victims: Victims, db: u16, key: &str, is_hot: bool) {
    let clock = match victims.worth {
        Worth::Frequency { .. } => AccessClock::new(AccessClock::lfu(NOW_MS).get() + u32::from(is_hot)),
        _ => AccessClock::lru(NOW_MS - if is_hot { 0 } else { 2_000 }),
    };
    let expiry = Some(NOW_MS + if is_hot { 3_600_000 } else { 600_000 });
    let place = keys.locate(key.as_bytes());
    keys.insert(db, place, key.as_bytes(), NewValue::Copy(&[b'x'; 30], Form::Auto), expiry, clock);
}

#[test]
#[cfg_attr(miri, ignore = "needs many keys")]
fn hot_keys_stay_wherever_the_cold_ones_are() {
    // The database, the beginning of the name, and the number of hot keys and of cold keys.
    let layouts = [
        [(1, "hot", 2_000), (0, "cold", 18_000)],
        [(0, "hot", 20_000), (1, "cold", 400)],
        [(0, "{hot}", 4_000), (0, "cold", 16_000)],
        [(0, "hot", 16_000), (0, "{cold}", 4_000)],
        [(0, "{hot}", 10_000), (0, "{cold}", 10_000)],
    ];
    for (victims, layout) in POLICIES.into_iter().flat_map(|victims| layouts.map(|layout| (victims, layout)))
    {
        let mut keys = keyspace();
        for (db, name, count) in layout {
            for number in 0..count {
                insert_as(&mut keys, victims, db, &format!("{name}:{number}"), name.contains("hot"));
            }
        }
        let [(.., hot), (.., cold)] = layout;
        let needed = keys.memory().records / (hot + cold) * cold / 3;
        let evicted = keys.evict(
            victims,
            NOW_MS,
            all_of(needed),
            |_| true,
            |_, key| assert!(String::from_utf8_lossy(key).contains("cold"), "{victims:?} {layout:?}"),
        );
        assert!(evicted.keys as i64 > cold / 8, "{victims:?} {layout:?}: {evicted:?}");
    }
}

#[test]
fn nothing_goes_while_another_core_has_better_victims() {
    for victims in POLICIES {
        let [mut hot, mut cold] = [true, false].map(|is_hot| {
            let mut keys = keyspace();
            (0..100).for_each(|number| insert_as(&mut keys, victims, 0, &format!("key:{number}"), is_hot));
            keys
        });
        let evict = |keys: &mut Keyspace, other: &mut Keyspace| {
            let bar = victims.bar(other.merit_of_victims(victims, NOW_MS, |_| true), NOW_MS);
            keys.evict(victims, NOW_MS, Demand { bar, ..all_of(1) }, |_| true, |_, _| {})
        };
        let spared = evict(&mut hot, &mut cold);
        assert!(spared.keys == 0 && !spared.found_none, "{victims:?}: {spared:?}");
        assert!(evict(&mut cold, &mut hot).keys > 0, "{victims:?}");
    }
}

#[test]
fn the_only_slot_that_is_not_locked_is_found() {
    let mut keys = keyspace();
    (0..KEYS).for_each(|number| insert(&mut keys, 1, number, None, AccessClock::lru(NOW_MS)));
    let free = keys.locate(&name(7)).slot;
    keys.evict(POLICIES[0], NOW_MS, all_of(i64::MAX / 2), |slot| slot == free, |_, _| {});
    assert_eq!(keys.slot_len(1, free), 0);
}

/// Returns keys of which none may go, but all slots seem to have victims: their hashes have a field that expires.
fn hashes_with_expiring_fields() -> Keyspace {
    let mut keys = keyspace();
    let limits = Limits { listpack_entries: 8, listpack_value: 64, hash_seed: 3 };
    let mut view = View::new(&mut keys, 0, NOW_MS, Access { touch: Touch::Lru, expired: Expired::Show });
    for name in (0..KEYS).map(name) {
        let key = view.locate(&name);
        let mut hash = view.edit::<Hash>(&key).expect("it is new");
        hash.set(b"f", b"v", SetExpiry::End, 0, &limits);
        hash.set_expiry(b"f", 2 * NOW_MS, 0);
    }
    assert_eq!(keys.volatile_len(0), KEYS as usize);
    keys
}

/// Evicts one key, in calls of bounded work. Returns what the last call has done.
fn search(keys: &mut Keyspace, now_ms: u64) -> Evicted {
    let calls = (0..200).map(|_| keys.evict(POLICIES[1], now_ms, all_of(1), |_| true, |_, _| {}));
    let mut calls = calls.inspect(|evicted| assert!(evicted.steps < 3 * sample::MOST_STEPS, "{evicted:?}"));
    calls.find(|evicted| evicted.keys > 0 || evicted.found_none).expect("the search ends")
}

#[test]
#[cfg_attr(miri, ignore = "needs many keys")]
fn a_rare_victim_of_a_large_slot_is_found_in_small_steps() {
    let mut keys = keyspace();
    let store = |keys: &mut Keyspace, number: u64, expiry| {
        let key = format!("{{tag}}{number}").into_bytes();
        let value = NewValue::Copy(b"x", Form::Auto);
        keys.insert(0, keys.locate(&key), &key, value, expiry, AccessClock::lru(NOW_MS));
    };
    (0..3 * KEYS).for_each(|number| store(&mut keys, number, None));
    for number in 0..10 {
        store(&mut keys, number, Some(NOW_MS + 1000));
        assert_eq!(search(&mut keys, NOW_MS).keys, 1);
    }
    assert!(search(&mut keys, NOW_MS).found_none);
}

#[test]
#[cfg_attr(miri, ignore = "needs many keys")]
fn a_search_that_has_found_nothing_rests_until_a_key_gets_an_expiry() {
    let mut keys = hashes_with_expiring_fields();
    assert!(search(&mut keys, NOW_MS).found_none);
    let again = search(&mut keys, NOW_MS + 1);
    assert!(again.found_none && again.steps == 0, "{again:?}");
    assert!(keys.set_expiry(0, keys.locate(&name(7)), &name(7), Some(NOW_MS + 1000)));
    assert_eq!(search(&mut keys, NOW_MS + 1).keys, 1);
    assert!(search(&mut keys, NOW_MS + 1).found_none);
    // Writes are refused during the next round, too.
    let later = search(&mut keys, NOW_MS + 60_000);
    assert!(later.found_none && later.steps > 0, "{later:?}");
}
