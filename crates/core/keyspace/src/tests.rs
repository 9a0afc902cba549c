//! Random operations on a keyspace and on its naive twin must give the same answers.

use crate::twin::Twin;
use crate::{
    Access, AccessClock, Cursor, ExpiryChange, Form, Key, Keyspace, Mark, NewValue, NodeMemory, Replaced,
    Setup, Touch, View, locate_in,
};
use slot::{SLOTS, Slot};
use std::collections::{BTreeMap, BTreeSet};

const SEED: u64 = 11;

/// Returns `count`, or under Miri, which takes a thousand times as long, `under_miri`.
pub(crate) fn many(count: u64, under_miri: u64) -> u64 {
    if cfg!(miri) { under_miri } else { count }
}

fn keyspace() -> Keyspace {
    Keyspace::new(Setup { core: 0, cores: 2, databases: 2, hash_seed: SEED })
}

/// Returns the keyspaces of cores 0 and 1 of a new node.
pub(crate) fn two_cores(setup: Setup) -> (Keyspace, Keyspace) {
    let node = NodeMemory::default();
    (
        Keyspace::in_node(&node, Setup { core: 0, ..setup }),
        Keyspace::in_node(&node, Setup { core: 1, ..setup }),
    )
}

/// The keyspaces of all cores of a node.
pub(crate) struct Cores(pub Vec<Keyspace>);

impl Cores {
    pub fn new(cores: u8) -> Cores {
        let node = NodeMemory::default();
        let setup = |core| Setup { core, cores, databases: 2, hash_seed: SEED };
        Cores((0..cores).map(|core| Keyspace::in_node(&node, setup(core))).collect())
    }

    fn holder(&self, slice: u8) -> usize {
        self.0.iter().position(|keys| keys.slices() >> slice & 1 == 1).expect("each slice has a holder")
    }

    pub fn move_slice(&mut self, slice: u8, to: usize) {
        let from = self.holder(slice);
        let slice = self.0[from].give_slice(slice);
        self.0[to].take_slice(slice);
    }

    fn move_slot(&mut self, slot: Slot, from: usize, to: usize) {
        if from != to {
            let lent = self.0[from].detach(slot);
            self.0[to].attach(lent);
        }
    }

    /// Gives a core the freed blocks of another one, whether it holds their slices or not.
    fn send_frees(&mut self, from: usize, to: usize) {
        let chains: Vec<_> = self.0[from].take_foreign_frees().collect();
        chains.into_iter().for_each(|chain| self.0[to].give_back(chain));
    }
}

struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }
}

/// Scans a database and returns all its keys. Panics if a key is shown twice.
fn scanned(keys: &Keyspace, db: u16, budget: usize) -> BTreeMap<Vec<u8>, (Vec<u8>, Option<u64>)> {
    let (mut cursor, mut all) = (Cursor::START, BTreeMap::new());
    loop {
        cursor = keys.scan(db, cursor, 0..SLOTS, budget, |entry| {
            let value = entry.string();
            let old = all.insert(entry.key().to_vec(), (value.bytes().to_vec(), entry.expiry()));
            assert!(old.is_none(), "a key is shown once");
        });
        if cursor == Cursor::START {
            return all;
        }
    }
}

pub(crate) fn insert(keys: &mut Keyspace, db: u16, key: &[u8], value: &[u8], expiry: Option<u64>) {
    let at = keys.locate(key);
    keys.insert(db, at, key, NewValue::Copy(value, Form::Auto), expiry, AccessClock::new(1));
}

/// Does random operations on a keyspace and its twin, with keys of `names` different names. With `tagged` all
/// are in one slot. With several cores, slices move and slots are lent meanwhile.
fn duel(seed: u64, count: u8, steps: usize, names: u64, tagged: bool) {
    let (mut random, mut cores, mut twin) = (Random(seed | 1), Cores::new(count), Twin::new(2));
    for step in 0..steps {
        let db = random.below(2) as u16;
        let n = random.below(names);
        let name =
            if tagged { format!("{{t}}{n}") } else { format!("key:{n}{}", "x".repeat((n % 40) as usize)) };
        let key = name.as_bytes();
        let at = locate_in(SEED, key);
        let len = match random.below(50) {
            0 => random.below(40_000),
            1..=5 => random.below(700),
            _ => random.below(40),
        };
        let value = vec![b'a' + (step % 26) as u8; len as usize];
        let [one, other] = [(); 2].map(|()| random.below(count.into()) as usize);
        match random.below(many(100, 20)) {
            0 => cores.move_slice(one as u8, other),
            1..=5 => cores.send_frees(one, other),
            _ => {}
        }
        let home = cores.holder(slot::home_of(at.slot, count));
        let runner = if random.below(4) == 0 { one } else { home };
        cores.move_slot(at.slot, home, runner);
        let keys = &mut cores.0[runner];
        match random.below(10) {
            0..=4 => {
                let expiry = (random.below(3) == 0).then(|| random.below(1000));
                let (new, clock) = (NewValue::Copy(&value, Form::Auto), AccessClock::new(step as u32));
                let a = keys.insert(db, at, key, new.clone(), expiry, clock);
                assert_eq!(a, twin.insert(db, at, key, &new, expiry, clock));
            }
            5..=7 => assert_eq!(keys.remove(db, at, key), twin.remove(db, at, key).is_some()),
            8 => {
                let expiry = (random.below(2) == 0).then(|| random.below(1000));
                let there = twin.find_mut(db, at, key).map(|record| record.expiry = expiry).is_some();
                assert_eq!(keys.set_expiry(db, at, key, expiry), there);
            }
            _ => {
                let offset = random.below(100) as usize;
                let len = keys.write_range(db, at, key, offset, &value);
                let expected = twin.find_mut(db, at, key).map(|record| {
                    record.bytes.resize(record.bytes.len().max(offset + value.len()), 0);
                    record.bytes[offset..offset + value.len()].copy_from_slice(&value);
                    record.form = Form::Raw;
                    record.bytes.len()
                });
                assert_eq!(len, expected);
            }
        }
        match (keys.find(db, at, key), twin.find(db, at, key)) {
            (None, None) => {}
            (Some(entry), Some(record)) => {
                let string = entry.string();
                assert_eq!((entry.key(), string.bytes()), (key, &record.bytes[..]));
                assert_eq!(
                    (string.form(), entry.expiry(), entry.clock()),
                    (record.form, record.expiry, record.clock)
                );
            }
            (found, _) => panic!("{name} is {} there", if found.is_some() { "wrongly" } else { "not" }),
        }
        if (step as u64).is_multiple_of(many(1000, 100)) {
            keys.repack_large(|_| true);
            keys.defragment(many(10_000, 100_000) as usize, |_| true);
        }
        cores.move_slot(at.slot, runner, home);
    }
    (0..count).for_each(|slice| cores.move_slice(slice, 0));
    for core in 1..count.into() {
        while cores.0[core].background(100) {}
        cores.send_frees(core, 0);
    }
    cores.0.iter().for_each(Keyspace::check_invariants);
    let elsewhere: i64 = cores.0[1..].iter().map(Keyspace::used_memory).sum();
    let keys = &mut cores.0[0];
    for db in 0..2 {
        assert_eq!((keys.len(db), keys.volatile_len(db)), (twin.len(db), twin.volatile_len(db)));
        let expected: BTreeMap<_, _> = twin
            .iter(db)
            .map(|(key, record)| (key.to_vec(), (record.bytes.clone(), record.expiry)))
            .collect();
        assert_eq!(scanned(keys, db, many(7, 5_000) as usize), expected);
    }
    assert!(keys.dismantle().is_empty());
    let memory = keys.memory();
    assert_eq!((memory.used + elsewhere, memory.records, memory.tables), (0, 0, 0));
}

#[test]
fn random_operations_agree_with_the_twin() {
    let steps = many(60_000, 150) as usize;
    duel(1, 1, steps, 50, false);
    duel(2, 1, steps, 20_000, false);
    duel(3, 1, steps, 5_000, true);
}

#[test]
fn random_operations_agree_with_the_twin_while_slices_move() {
    let steps = many(15_000, 100) as usize;
    duel(4, 3, steps, 2_000, true);
    duel(6, 5, steps, 3_000, false);
}

/// A scan shows every key that is there from its beginning to its end exactly once, whatever other keys come
/// and go.
#[test]
fn a_scan_shows_what_stays_exactly_once() {
    let mut random = Random(99);
    let (stays, others, rounds) = (many(2000, 100), many(20_000, 500), many(20, 4));
    for round in 0..rounds {
        let mut keys = keyspace();
        let name = |n: u64| if round % 2 == 0 { format!("{{t}}{n}") } else { format!("k{n}") };
        let stay: BTreeSet<String> = (0..stays).map(name).collect();
        stay.iter().for_each(|key| insert(&mut keys, 0, key.as_bytes(), b"v", None));
        let (mut cursor, mut seen) = (Cursor::START, BTreeMap::<Vec<u8>, u32>::new());
        let growing = round % 4 < 2;
        let mut extra = 10_000;
        if !growing {
            (10_000..10_000 + others).for_each(|n| insert(&mut keys, 0, name(n).as_bytes(), b"w", None));
        }
        loop {
            cursor = keys
                .scan(0, cursor, 0..SLOTS, 10, |entry| *seen.entry(entry.key().to_vec()).or_default() += 1);
            assert!(cursor.get() < 1 << 53);
            if cursor == Cursor::START {
                break;
            }
            for _ in 0..random.below(60) {
                if growing {
                    insert(&mut keys, 0, name(extra).as_bytes(), b"w", None);
                } else {
                    let key = name(10_000 + random.below(others));
                    let at = keys.locate(key.as_bytes());
                    keys.remove(0, at, key.as_bytes());
                }
                extra += 1;
            }
            keys.defragment(500, |_| true);
        }
        for key in &stay {
            assert_eq!(seen.get(key.as_bytes()), Some(&1), "{key} in round {round}");
        }
    }
}

/// Slots go to another core and come back changed, freed blocks return by chains, and no key or memory is
/// lost.
#[test]
fn lent_slots_come_back_with_what_was_done_to_them() {
    let (mut home, mut runner) = two_cores(keyspace().setup());
    let name = |n: u64| format!("key:{n}");
    let count = many(3000, 600);
    (0..count).for_each(|n| insert(&mut home, 0, name(n).as_bytes(), b"before", None));
    let slots: BTreeSet<Slot> = (0..count).map(|n| slot::slot_of(name(n).as_bytes())).collect();
    for slot in slots {
        let keys = home.keys_in_slot(0, slot, 100);
        runner.attach(home.detach(slot));
        assert_eq!((home.slot_len(0, slot), runner.slot_len(0, slot)), (0, keys.len()));
        for (i, key) in keys.iter().enumerate() {
            match i % 2 {
                0 => insert(&mut runner, 0, key, b"a value of another size", Some(5)),
                _ => {
                    let at = runner.locate(key);
                    runner.remove(0, at, key);
                }
            }
        }
        home.attach(runner.detach(slot));
        let chains: Vec<_> = runner.take_foreign_frees().collect();
        chains.into_iter().for_each(|chain| home.give_back(chain));
    }
    assert_eq!(runner.len(0), 0);
    let all = scanned(&home, 0, 100);
    assert_eq!((all.len(), home.volatile_len(0)), (home.len(0), home.len(0)));
    assert!(all.values().all(|value| value.0 == b"a value of another size"));
    home.flush_all();
    while home.background(1000) {}
    let chains: Vec<_> = home.take_foreign_frees().collect();
    chains.into_iter().for_each(|chain| runner.give_back(chain));
    assert!(runner.background(10), "a long chain is taken back in steps");
    while runner.background(10) {}
    assert_eq!((home.memory().used, runner.memory().used), (0, 0));
}

#[test]
fn active_expiry_removes_what_is_due_and_nothing_else() {
    let mut keys = keyspace();
    let (count, scale) = (many(5000, 100), many(1, 50));
    for n in (0..count).map(|n| n * scale) {
        let expiry = (n % 3 != 0).then_some(n);
        insert(&mut keys, 0, format!("{{t}}{n}").as_bytes(), b"v", expiry);
        insert(&mut keys, 1, format!("k{n}").as_bytes(), b"v", expiry);
    }
    for now in [100, 2500, 2600, 10_000] {
        let mut gone = 0;
        loop {
            let progress = keys.active_expire(now, 100, |_| true, |_, _, _| gone += 1);
            if progress.done {
                break;
            }
        }
        let left = (0..count).map(|n| n * scale).filter(|n| n % 3 == 0 || *n >= now).count();
        assert_eq!((keys.len(0), keys.len(1)), (left, left), "at {now}, {gone} gone");
    }
    assert_eq!(keys.volatile_len(0), 0);
}

#[test]
fn big_values_are_kept_by_reference_and_freed() {
    let mut keys = keyspace();
    let at = keys.locate(b"big");
    let buffer = std::sync::Arc::new(vec![7u8; 3 << 20]);
    keys.insert(0, at, b"big", NewValue::Shared(buffer.clone(), Form::Auto), None, AccessClock::new(0));
    {
        let string = keys.find(0, at, b"big").unwrap().string();
        assert!(std::sync::Arc::ptr_eq(string.shared().unwrap(), &buffer));
    }
    // A reply still holds the old bytes, so the change makes a copy.
    keys.append(0, at, b"big", b"tail");
    assert_eq!(buffer.len(), 3 << 20);
    assert!(keys.remove(0, at, b"big"));
    while keys.background(1) {}
    assert_eq!(std::sync::Arc::strong_count(&buffer), 1);
    assert_eq!(keys.memory().used, 0);
}

#[test]
fn a_removed_value_stays_whole_for_the_reply_that_has_it() {
    for (len, is_thrifty) in [(3 << 20, false), (3 << 20, true), (100 << 10, true)] {
        let (mut keys, buffer) = (keyspace(), std::sync::Arc::new(vec![7u8; len]));
        let at = keys.locate(b"big");
        keys.set_thrifty(is_thrifty);
        keys.insert(0, at, b"big", NewValue::Shared(buffer.clone(), Form::Auto), None, AccessClock::new(0));
        assert!(keys.remove(0, at, b"big"));
        keys.check_invariants();
        while keys.background(1) {}
        assert_eq!((keys.garbage_memory(), keys.take_orphaned()), (0, len));
        assert!(std::sync::Arc::into_inner(buffer) == Some(vec![7u8; len]));
    }
}

#[test]
#[cfg_attr(miri, ignore = "it fills megabytes")]
fn a_heap_counts_a_populated_chunk_as_resident() {
    let mut keys = keyspace();
    keys.supply_chunk(crate::Chunk::populate().expect("the system has memory"));
    // The first chunk is in small pages.
    (0..220u64).for_each(|n| insert(&mut keys, 0, format!("{{t}}{n}").as_bytes(), &[1; 10_000], None));
    keys.check_invariants();
    assert!(keys.memory().mapped > 4_000_000, "{:?}", keys.memory());
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys; the twin's duel defragments too")]
fn deleting_most_keys_gives_memory_back() {
    let mut keys = keyspace();
    (0..300_000u64).for_each(|n| insert(&mut keys, 0, format!("k{n}").as_bytes(), &[b'v'; 64], None));
    let full = keys.memory().mapped;
    for n in (0..300_000u64).filter(|n| n % 3 != 0) {
        let key = format!("k{n}");
        let at = keys.locate(key.as_bytes());
        assert!(keys.remove(0, at, key.as_bytes()));
    }
    let sparse = keys.memory();
    for _ in 0..1000 {
        keys.defragment(10_000, |_| true);
    }
    let dense = keys.memory();
    assert_eq!((keys.len(0), scanned(&keys, 0, 1000).len()), (100_000, 100_000));
    assert!(dense.used <= sparse.used);
    assert!(dense.mapped * 2 < full, "{full} bytes before, {} after, {} dense", sparse.mapped, dense.mapped);
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys")]
fn free_pages_are_kept_for_later_until_somebody_asks_for_them() {
    let mut keys = Cores::new(1).0.remove(0);
    (0..30_000u64).for_each(|n| insert(&mut keys, 0, format!("k{n}").as_bytes(), &[b'v'; 64], None));
    keys.flush_db(0);
    assert_eq!((keys.waiting_to_be_freed(), keys.stats().lazily_freed), (30_000, 0));
    while keys.background(1000) {}
    assert_eq!((keys.waiting_to_be_freed(), keys.stats().lazily_freed), (0, 30_000));
    let full = keys.memory().mapped;
    while !keys.defragment(10_000, |_| true).done {}
    assert_eq!(keys.memory().mapped, full);
    keys.give_free_pages_back();
    while !keys.defragment(10_000, |_| true).done {}
    assert!(keys.memory().mapped * 2 < full, "{full} bytes before, {} after", keys.memory().mapped);
}

/// A round looks at the chunks of a large slab in several steps, also at those that a control thread has populated.
#[test]
#[cfg_attr(miri, ignore = "it takes its many keys")]
fn a_slab_of_many_chunks_is_moved_together_and_given_back() {
    let mut cores = Cores::new(1);
    let (name, count) = (|n: u32| format!("{{{}}}{n}", n % 100).into_bytes(), 280_000);
    for n in 0..count {
        let keys = &mut cores.0[0];
        insert(keys, 0, &name(n), &[n as u8; 490], None);
        if keys.poll_chunk_request() {
            keys.supply_chunk(crate::Chunk::populate().expect("the system has memory"));
        }
    }
    let (keys, full) = (&mut cores.0[0], count as i64 * 504);
    assert!(keys.memory.arena(0).slab.chunks() > 64);
    (0..count).filter(|n| n % 7 != 0).for_each(|n| assert!(keys.remove(0, keys.locate(&name(n)), &name(n))));
    while !keys.defragment(1000, |_| true).done {}
    keys.check_invariants();
    assert!(keys.memory().mapped < full / 5, "{:?}", keys.memory());
    for n in (0..count).step_by(7) {
        assert_eq!(keys.find(0, keys.locate(&name(n)), &name(n)).unwrap().string().bytes(), [n as u8; 490]);
    }
    // Whole free pages go back unasked.
    keys.flush_all();
    while keys.background(1000) {}
    while !keys.defragment(1000, |_| true).done {}
    assert!(keys.memory().mapped < full / 20, "{:?}", keys.memory());
    Keyspace::check_memory_of_node(&cores.0);
}

/// What a parked core writes into a borrowed slot lies in the common arena, which gives its memory back by itself.
#[test]
#[cfg_attr(miri, ignore = "it fills megabytes")]
fn the_common_arena_shrinks_while_its_records_are_freed() {
    let (mut cores, slot) = (Cores::new(2), slot::slot_of(b"t"));
    cores.move_slice(1, 0);
    cores.move_slot(slot, 0, 1);
    let name = |n: u32| format!("{{t}}{n}").into_bytes();
    (0..2000).for_each(|n| insert(&mut cores.0[1], 0, &name(n), &[n as u8; 10_000], None));
    cores.move_slot(slot, 1, 0);
    let keys = &mut cores.0[0];
    let full = keys.memory.mapped_in_common();
    (1..2000).for_each(|n| assert!(keys.remove(0, keys.locate(&name(n)), &name(n))));
    assert!(keys.memory.mapped_in_common() < full / 3 && full > 20_000_000);
    assert_eq!(keys.find(0, keys.locate(&name(0)), &name(0)).unwrap().string().bytes(), [0; 10_000]);
    keys.check_invariants();
}

#[test]
fn large_records_leave_sparse_pages() {
    let mut keys = keyspace();
    // The longest are buffers of their own, to which records point.
    let value = |n: u64| vec![n as u8; 400 + 400 * n as usize];
    (0..60).for_each(|n| insert(&mut keys, 0, format!("k{n}").as_bytes(), &value(n), None));
    let before = keys.memory().used;
    let moved = |keys: &mut Keyspace| {
        while !keys.defragment(10_000, |_| true).done {}
        keys.stats().moves.moved
    };
    assert_eq!(moved(&mut keys), 0, "nobody has asked");
    keys.repack_large(|_| false);
    assert_eq!(moved(&mut keys), 0, "all pages are full");
    keys.repack_large(|_| true);
    assert_eq!(moved(&mut keys), 0, "a round that gains nothing is not repeated at once");
    keys.repack_large(|_| true);
    let buffers = (0..60).filter(|&n| value(n).len() > crate::value::INLINE_MAX).count();
    assert_eq!(moved(&mut keys), buffers as u64, "the others lie in the arena");
    assert_eq!(keys.memory().used, before);
    for n in 0..60 {
        let key = format!("k{n}");
        let at = keys.locate(key.as_bytes());
        let entry = keys.find(0, at, key.as_bytes()).expect("it is there");
        assert!(matches!(entry.value(), crate::ValueRef::Str(text) if text.bytes() == value(n)), "{n}");
    }
}

fn view(keys: &mut Keyspace, now_ms: u64) -> View<'_> {
    View::new(keys, 0, now_ms, Access::default())
}

/// As in Redis, a key is there in the very millisecond at which it expires, and gone after it.
#[test]
fn a_key_lives_through_the_millisecond_of_its_expiry() {
    let mut keys = keyspace();
    insert(&mut keys, 0, b"k", b"v", Some(1000));
    let mut at_expiry = view(&mut keys, 1000);
    let key = at_expiry.locate(b"k");
    assert!(at_expiry.find(&key).is_some() && at_expiry.peek(&key).is_some());
    while !keys.active_expire(1000, 100, |_| true, |_, _, _| ()).done {}
    assert_eq!(keys.len(0), 1);
    let mut after = view(&mut keys, 1001);
    let key = after.locate(b"k");
    assert!(after.peek(&key).is_none() && after.find(&key).is_none());
    assert_eq!(keys.len(0), 0);
}

/// A walk that had to leave a slot in the middle comes back to it.
#[test]
fn active_expiry_returns_to_a_slot_that_it_had_to_leave() {
    for by_swap in [false, true] {
        let mut keys = keyspace();
        for n in 0..many(5000, 60) {
            insert(&mut keys, 0, format!("{{t}}{n}").as_bytes(), b"v", Some(10 + n % 7));
        }
        assert!(!keys.active_expire(100, 50, |_| true, |_, _, _| ()).done);
        assert!(!keys.is_empty(0));
        if by_swap {
            keys.swap_db(0, 1, 0);
        } else {
            // The slot is locked for a moment.
            assert!(keys.active_expire(100, 50, |_| false, |_, _, _| ()).done);
        }
        for _ in 0..many(1000, 30) {
            keys.active_expire(100, 50, |_| true, |_, _, _| ());
        }
        assert_eq!((keys.len(0), keys.len(1)), (0, 0), "by swap: {by_swap}");
    }
}

/// Everything large is freed in steps: a large value that is overwritten, expired or removed, and the table
/// of a large slot whose last key is removed.
#[test]
fn nothing_large_is_freed_in_one_step() {
    let big = || NewValue::Shared(std::sync::Arc::new(vec![7u8; 64 << 20]), Form::Auto);
    let mut keys = keyspace();
    let at = keys.locate(b"big");
    for overwrite in [true, false] {
        keys.insert(0, at, b"big", big(), None, AccessClock::new(0));
        if overwrite {
            insert(&mut keys, 0, b"big", b"small", None);
        } else {
            assert!(keys.remove(0, at, b"big"));
        }
        let mut calls = 0;
        while keys.background(1000) {
            calls += 1;
        }
        assert!(calls >= 8, "64 MB were freed in {calls} calls");
    }
    let count = many(200_000, 1500);
    for n in 0..count {
        insert(&mut keys, 0, format!("{{t}}{n}").as_bytes(), b"v", None);
    }
    for n in 0..count {
        let key = format!("{{t}}{n}");
        let at = keys.locate(key.as_bytes());
        assert!(keys.remove(0, at, key.as_bytes()));
    }
    assert!(
        keys.background(many(10, 2) as usize),
        "a table of hundreds of segments was freed with its last key"
    );
    while keys.background(10) {}
    assert_eq!(keys.memory().used, 0);
}

/// The counter of a new key starts at 5, grows more slowly the higher it is, loses one in each decay time,
/// and stays when the value changes.
#[test]
#[cfg_attr(miri, ignore = "a hundred thousand reads, and nothing unsafe that others do not do")]
fn frequencies_grow_by_logarithms_and_decay_by_minutes() {
    let mut keys = keyspace();
    let touch = Touch::Lfu { log_factor: 10, decay_minutes: 1 };
    let access = Access { touch, ..Access::default() };
    // The 16 bits of minutes start again at 0 here.
    let start = 65_536 * 60_000 - 60_000;
    let mut view = View::new(&mut keys, 0, start, access);
    let key = view.locate(b"k");
    view.set(&key, NewValue::Copy(b"v", Form::Auto), ExpiryChange::Clear);
    assert_eq!(view.peek(&key).unwrap().clock(), AccessClock::lfu(start));
    assert_eq!(view.peek(&key).unwrap().clock().frequency(start, 1), 5);
    // Redis's documentation has these numbers for factor 10: about 10 after 100 hits, 18 after 1,000, 142
    // after 100,000.
    let mut seen = Vec::new();
    for n in 1..=100_000 {
        view.find(&key);
        if [100, 1000, 100_000].contains(&n) {
            seen.push(view.peek(&key).unwrap().clock().frequency(start, 1));
        }
    }
    assert!(
        (8..14).contains(&seen[0]) && (14..25).contains(&seen[1]) && (125..160).contains(&seen[2]),
        "{seen:?}"
    );
    let before = view.peek(&key).unwrap().clock();
    assert!(view.look(&key).is_some());
    assert_eq!(view.peek(&key).unwrap().clock(), before);
    view.set(&key, NewValue::Copy(b"longer than it was", Form::Auto), ExpiryChange::Clear);
    let after = view.peek(&key).unwrap().clock();
    assert!(after.frequency(start, 1) - before.frequency(start, 1) <= 1);
    // Where the minutes start again, Redis counts one less.
    assert_eq!(after.frequency(start + 11 * 60_000, 1), after.frequency(start, 1) - 10);
    assert_eq!(after.frequency(start + 11 * 60_000, 5), after.frequency(start, 1) - 2);
    assert_eq!(after.frequency(start + 11 * 60_000, 0), after.frequency(start, 1));
    assert_eq!(after.frequency(start + 1000 * 60_000, 1), 0);
}

#[test]
fn a_spot_changes_what_it_found() {
    let mut keys = keyspace();
    let mut view = view(&mut keys, 1000);
    let key = view.locate(b"k");
    let shown = |view: &View, len: usize| {
        let entry = view.peek(&key).unwrap();
        let string = entry.string();
        assert_eq!(string.bytes().len(), len);
        (string.bytes().to_vec(), string.form(), entry.expiry())
    };
    assert!(view.open(&key).entry().is_none());
    assert_eq!(view.open(&key).append(b"12"), 2);
    assert_eq!(shown(&view, 2), (b"12".to_vec(), Form::Auto, None));
    assert!(view.open(&key).set_expiry(Some(5000)));
    assert_eq!(view.open(&key).append(b"34"), 4);
    assert_eq!(shown(&view, 4), (b"1234".to_vec(), Form::Raw, Some(5000)));
    let spot = view.open(&key);
    assert_eq!(spot.entry().unwrap().expiry(), Some(5000));
    assert_eq!(spot.set(NewValue::Copy(b"5", Form::Auto), ExpiryChange::Keep), Replaced::Old);
    assert_eq!(shown(&view, 1), (b"5".to_vec(), Form::Auto, Some(5000)));
    assert_eq!(view.open(&key).write_range(100_000, b"far"), 100_003);
    assert_eq!(shown(&view, 100_003).2, Some(5000));
    let taken = view.open(&key).take().unwrap();
    assert!(!view.open(&key).remove());
    assert_eq!(view.open(&key).put(taken), Replaced::New);
    assert_eq!(&shown(&view, 100_003).0[100_000..], b"far");
    assert!(view.open(&key).remove() && !view.exists(&key));
    assert_eq!(view.open(&key).write_range(3, b"x"), 4);
    assert_eq!(shown(&view, 4), (b"\0\0\0x".to_vec(), Form::Raw, None));
}

/// RANDOMKEY reaches every key in every slot, also after slots came and went and most keys of a table were
/// removed.
#[test]
fn a_lent_slot_outlives_the_keyspace_in_whose_pages_it_lies() {
    let (mut home, mut runner) = two_cores(keyspace().setup());
    insert(&mut home, 0, b"key", b"value", None);
    let lent = home.detach(slot::slot_of(b"key"));
    drop(home);
    runner.attach(lent);
    assert_eq!(scanned(&runner, 0, 10)[&b"key"[..]].0, b"value");
}

#[test]
#[should_panic(expected = "these keys belong to another node")]
fn a_slot_of_another_node_is_refused() {
    let lent = keyspace().detach(Slot::MIN);
    keyspace().attach(lent);
}

#[test]
#[should_panic(expected = "core 0 has a keyspace already")]
fn a_core_has_one_keyspace() {
    let (node, setup) = (NodeMemory::default(), keyspace().setup());
    drop(Keyspace::in_node(&node, setup));
    Keyspace::in_node(&node, setup);
}

#[test]
fn random_keys_come_from_everywhere() {
    let mut keys = keyspace();
    let count = many(20_000, 100);
    for n in 0..count {
        insert(&mut keys, 0, format!("{{t}}{n}").as_bytes(), b"v", None);
    }
    for n in 10..count {
        let key = format!("{{t}}{n}");
        let at = keys.locate(key.as_bytes());
        keys.remove(0, at, key.as_bytes());
    }
    (0..40u64).for_each(|n| insert(&mut keys, 0, format!("k{n}").as_bytes(), b"v", None));
    let lent: Vec<_> = Slot::all().map(|slot| keys.detach(slot)).collect();
    let mut random = Random(77);
    assert!(keys.random(0, &mut || random.below(u64::MAX)).is_none());
    lent.into_iter().for_each(|slot| keys.attach(slot));
    let mut seen = BTreeMap::<Vec<u8>, u32>::new();
    for _ in 0..many(20_000, 600) {
        let entry = keys.random(0, &mut || random.below(u64::MAX)).unwrap();
        *seen.entry(entry.key().to_vec()).or_default() += 1;
    }
    assert_eq!(seen.len(), 50, "{seen:?}");
}

/// Keys and records that are too large for the slab survive every change of size and encoding.
#[test]
fn large_keys_and_records_are_as_good_as_small_ones() {
    let mut keys = Keyspace::new(Setup { core: 0, cores: 1, databases: 2, hash_seed: SEED });
    for key_len in [0, 127, 128, 480, 520, 16_383, 16_384, 3 << 20].into_iter().take(many(8, 5) as usize) {
        let key = vec![b'k'; key_len];
        let mut view = view(&mut keys, 1000);
        let at = view.locate(&key);
        for len in [0, 1, 30, 500, 127, 128, 16_384, 16_385, 3, 70_000, 20] {
            let value = vec![b'0' + (len % 10) as u8; len];
            view.set(&at, NewValue::Copy(&value, Form::Auto), ExpiryChange::Keep);
            for expiry in [Some(2000), Some(3000), None, Some(4000)] {
                assert!(view.set_expiry(&at, expiry));
                let entry = view.peek(&at).unwrap();
                let string = entry.string();
                assert!(entry.key() == key && string.bytes() == value && entry.expiry() == expiry);
            }
            assert_eq!(view.append(&at, b"tail"), len + 4);
            let held = view.peek(&at).unwrap().to_owned_record();
            view.in_db(1).put(&at, held);
            let moved = view.take(&at).unwrap();
            assert!(view.peek(&at).is_none());
            view.put(&at, moved);
            for db in [0, 1] {
                let view = view.in_db(db);
                let string = view.peek(&at).unwrap().string();
                assert!(string.bytes()[..len] == value && &string.bytes()[len..] == b"tail");
            }
        }
    }
    keys.dismantle().into_iter().for_each(drop);
    assert_eq!(keys.memory().used, 0);
}

/// The nodes and segments of a large slot are moved too, and with them all of a heap's chunk.
#[test]
#[cfg_attr(miri, ignore = "it takes its many keys; `table.rs` moves a heap's chunk too")]
fn a_hollow_slot_is_moved_together() {
    let mut keys = keyspace();
    let name = |n: u64| format!("{{t}}{n}");
    (0..300_000u64).for_each(|n| insert(&mut keys, 0, name(n).as_bytes(), b"0123456789abcdef", Some(n)));
    let full = keys.memory();
    for n in (0..300_000u64).filter(|n| n % 4 != 0) {
        let at = keys.locate(name(n).as_bytes());
        assert!(keys.remove(0, at, name(n).as_bytes()));
    }
    while !keys.defragment(100, |_| true).done {}
    let dense = keys.memory();
    assert!(dense.mapped * 5 < full.mapped * 2, "{full:?}, {dense:?}");
    assert!(dense.unused < dense.used, "{dense:?}");
    assert_eq!(scanned(&keys, 0, 50).len(), 75_000);
    for n in 0..300_000u64 {
        let at = keys.locate(name(n).as_bytes());
        let found = keys.find(0, at, name(n).as_bytes()).map(|entry| entry.expiry());
        assert_eq!(found, (n % 4 == 0).then_some(Some(n)));
    }
}

/// Bytes that are written into a string where it lies change it as any other command does (WATCH).
#[test]
fn writing_into_a_string_tells_who_watches_it() {
    let mut keys = keyspace();
    for len in [3, 20_000] {
        insert(&mut keys, 0, b"k", &vec![b'x'; len], None);
        let (at, mark) = (keys.locate(b"k"), Mark::default());
        keys.watch_key(0, &Key { bytes: b"k", place: at }, 0, &mark);
        keys.write_range(0, at, b"k", 1, b"y");
        assert!(mark.is_set(), "{len} bytes");
    }
}
