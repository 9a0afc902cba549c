//! A pinned value stays as it was, in every way in which its key can lose it.

use super::*;
use crate::tests::two_cores;
use crate::{Access, AccessClock, ExpiryChange, Form, Key, Keyspace, NewValue, Setup, View};
use datatypes::hash::{Hash, Limits, SetExpiry};

const LIMITS: Limits = Limits { listpack_entries: 4, listpack_value: 64, hash_seed: 3 };
const NOW: u64 = 1_000;

fn keyspace() -> Keyspace {
    Keyspace::new(Setup { core: 0, cores: 1, databases: 2, hash_seed: 3 })
}

fn key<'k>(keys: &Keyspace, name: &'k str) -> Key<'k> {
    Key { bytes: name.as_bytes(), place: keys.locate(name.as_bytes()) }
}

fn fill(keys: &mut Keyspace, name: &str, fields: u32) {
    let key = key(keys, name);
    let mut view = View::new(keys, 0, NOW, Access::default());
    let mut hash = view.edit::<Hash>(&key).unwrap();
    for field in 0..fields {
        hash.set(field.to_string().as_bytes(), b"value", SetExpiry::End, 0, &LIMITS);
    }
}

fn fields(keys: &Keyspace, pin: &Pin) -> usize {
    match keys.pinned(pin) {
        Pinned::Here(ValueRef::Hash(hash)) => hash.iter(0).count(),
        _ => 0,
    }
}

/// The pin shows the old value, whatever happens to the key.
#[test]
fn a_pinned_value_outlives_its_key() {
    type Fate = fn(&mut Keyspace, &Key<'_>);
    let fates: [(&str, Fate); 8] = [
        ("it stays", |_, _| {}),
        ("removed", |keys, key| assert!(keys.remove(0, key.place, key.bytes))),
        ("overwritten", |keys, key| {
            View::new(keys, 0, NOW, Access::default()).set(
                key,
                NewValue::Copy(b"new", Form::Auto),
                ExpiryChange::Clear,
            );
        }),
        ("its database emptied", |keys, _| keys.flush_db(0)),
        ("all emptied", |keys, _| keys.flush_all()),
        ("its slot dropped", |keys, key| keys.drop_slot(key.place.slot)),
        ("its database exchanged and emptied", |keys, _| {
            keys.swap_db(0, 1, 0);
            keys.flush_db(1);
        }),
        ("expired", |keys, key| {
            assert!(keys.set_expiry(0, key.place, key.bytes, Some(NOW)));
            assert!(View::new(keys, 0, NOW + 1, Access::default()).find(key).is_none());
        }),
    ];
    for (fate, happens) in fates {
        let mut keys = keyspace();
        fill(&mut keys, "h", 100);
        let key = key(&keys, "h");
        let (first, second) = (keys.pin(0, &key).unwrap(), keys.pin(0, &key).unwrap());
        happens(&mut keys, &key);
        while keys.background(1000) {}
        assert_eq!((fields(&keys, &first), fields(&keys, &second)), (100, 100), "{fate}");
        keys.unpin(first);
        assert_eq!(fields(&keys, &second), 100, "{fate}");
        keys.unpin(second);
        let _ = keys.dismantle();
        assert_eq!(keys.memory().used, 0, "{fate}");
    }
}

#[test]
fn a_pin_travels_with_its_slot() {
    let (mut home, mut other) = two_cores(keyspace().setup());
    fill(&mut home, "h", 100);
    let key = key(&home, "h");
    let pin = home.pin(0, &key).unwrap();
    other.attach(home.detach(key.place.slot));
    assert!(matches!(home.pinned(&pin), Pinned::Away));
    assert!(other.remove(0, key.place, key.bytes));
    home.attach(other.detach(key.place.slot));
    assert_eq!(fields(&home, &pin), 100);
    home.unpin(pin);
    assert!(home.is_empty(0));
    let _ = home.dismantle();
    other.take_foreign_frees().for_each(|chain| home.give_back(chain));
    while home.background(1000) {}
}

#[test]
fn what_is_taken_elsewhere_is_told() {
    let mut keys = keyspace();
    fill(&mut keys, "h", 100);
    let key = key(&keys, "h");
    let pin = keys.pin(0, &key).unwrap();
    assert!(keys.take(0, key.place, key.bytes).is_some());
    assert!(matches!(keys.pinned(&pin), Pinned::Taken));
    keys.unpin(pin);
}

#[test]
fn small_values_and_missing_ones_are_not_pinned() {
    let mut keys = keyspace();
    let key = key(&keys, "s");
    assert!(keys.pin(0, &key).is_none());
    keys.insert(0, key.place, b"s", NewValue::Copy(b"small", Form::Auto), None, AccessClock::default());
    assert!(keys.pin(0, &key).is_none());
}

#[test]
fn fields_of_a_pinned_hash_expire_later() {
    let mut keys = keyspace();
    fill(&mut keys, "h", 100);
    let key = key(&keys, "h");
    let mut view = View::new(&mut keys, 0, NOW, Access::default());
    let mut hash = view.edit::<Hash>(&key).unwrap();
    hash.set_expiry(b"7", NOW + 1, NOW);
    drop(hash);
    let pin = keys.pin(0, &key).unwrap();
    let mut gone = 0;
    keys.active_expire(NOW + 10, 10_000, |_| true, |_, _, _| gone += 1);
    assert_eq!((gone, fields(&keys, &pin)), (0, 100));
    keys.unpin(pin);
    keys.active_expire(NOW + 10, 10_000, |_| true, |_, _, _| gone += 1);
    assert_eq!(gone, 1);
}
