//! A dict beside an ordered map.

use crate::draw::{Draw, Elements};
use crate::scan::Scan;
use datatypes::dict::{Dict, keyed_hash};
use datatypes::repack::Repacking;
use std::collections::{BTreeMap, BTreeSet};

/// The longest entries of a bucket, and the longest keys that are stored without their hash.
const KEYS: [usize; 5] = [8, 20, 127, 254, 1024];
/// The last is a size of the allocator, with which a value gets a block of its own.
const VALUES: [usize; 5] = [0, 8, 127, 254, 2048];

struct Life {
    dict: Dict,
    model: BTreeMap<Vec<u8>, Vec<u8>>,
    keys: Elements,
    /// The number of different keys.
    pool: usize,
    scan: Scan,
    repacking: Repacking,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let mut life = Life {
        dict: Dict::new(draw.below(256) as u64),
        model: BTreeMap::new(),
        keys: draw.elements(&KEYS),
        pool: draw.pick(&[30, 300, 5000, 5000, 200_000]),
        scan: Scan::default(),
        repacking: Repacking::new(|_| true),
    };
    while !draw.is_over() {
        match draw.below(14) {
            0..4 => life.put(draw),
            4 => life.put_colliding(draw),
            5 | 6 => draw.batch(&life.keys, life.pool).iter().for_each(|key| life.remove(key)),
            7 => life.remove_scanned(draw),
            8 => life.pop(draw),
            9 => life.scan(draw),
            10 => life.scan_in_waves(draw),
            11 => life.sample(draw),
            _ => life.copy(draw),
        }
        life.dict.check_invariants();
        assert_eq!((life.dict.iter().count(), life.dict.len()), (life.model.len(), life.model.len()));
        assert!(life.dict.iter().all(|(key, value)| life.model[key] == value));
        draw.spend(life.dict.len() / 8);
    }
    let steps = 1 + draw.size(100);
    assert!((0..life.dict.memory()).any(|_| life.dict.dismantle(steps)), "freeing ends");
}

impl Life {
    fn put(&mut self, draw: &mut Draw) {
        let (values, replaces, mut rng) = (draw.elements(&VALUES), draw.below(4) > 0, draw.rng());
        for key in draw.batch(&self.keys, self.pool) {
            let (value, old) = (values.get(rng.usize(..self.pool)), self.model.get(&key));
            assert_eq!(self.dict.get(&key), old.map(Vec::as_slice));
            let put = if replaces { Dict::insert } else { Dict::add };
            assert_eq!(put(&mut self.dict, &key, &value), old.is_none());
            if replaces || old.is_none() {
                self.model.insert(key, value);
            }
        }
    }

    /// Puts keys whose hashes agree in their low bits, so that a bucket gets huge or crowded.
    fn put_colliding(&mut self, draw: &mut Draw) {
        let (bits, count, value) = (draw.below(11), draw.size(255), vec![7; draw.pick(&[0, 246, 245, 247])]);
        let (seed, keys) = (self.dict.seed(), (0u64..).map(u64::to_le_bytes));
        for key in keys.filter(|key| keyed_hash(seed, key).trailing_zeros() as usize >= bits).take(count) {
            assert_eq!(
                self.dict.insert(&key, &value),
                self.model.insert(key.to_vec(), value.clone()).is_none()
            );
        }
        draw.spend(count + (count << bits) / 64);
    }

    fn remove(&mut self, key: &[u8]) {
        self.scan.forget(key);
        assert_eq!(self.dict.remove(key), self.model.remove(key).is_some());
    }

    /// Removes the entries that a scan shows, which leaves many buckets empty beside full ones.
    fn remove_scanned(&mut self, draw: &mut Draw) {
        let (cursor, count) =
            (draw.pick(&[0, 0, 1 << 30, 12_345, 3 << 30]), self.dict.len() * draw.below(17) / 16);
        let mut keys = Vec::new();
        self.dict.scan(cursor, count, &mut |key, _| keys.push(key.to_vec()));
        keys.iter().for_each(|key| self.remove(key));
    }

    fn pop(&mut self, draw: &mut Draw) {
        let mut rng = draw.rng();
        for _ in 0..draw.repeats().min(self.dict.len() + 1) {
            let has_entries = !self.model.is_empty();
            let has_popped = self.dict.pop_random(&mut || rng.u64(..), &mut |key, value| {
                self.scan.forget(key);
                assert_eq!(self.model.remove(key).as_deref(), Some(value));
            });
            assert_eq!(has_popped, has_entries);
        }
    }

    fn scan(&mut self, draw: &mut Draw) {
        self.scan.go_on(draw, self.model.keys(), |cursor, count, shown| {
            self.dict.scan(cursor, count, &mut |key, value| {
                assert_eq!(self.model[key], value);
                shown(key);
            })
        });
    }

    /// Lets many keys come and go between the calls of a scan, so that the bucket of its cursor is split and joined.
    fn scan_in_waves(&mut self, draw: &mut Draw) {
        let (waves, height) = (1 + draw.size(8), draw.size((4 * self.dict.len() + 200).min(2000)));
        let keys: Vec<Vec<u8>> = (0..height).map(|number| format!("wave {number}").into_bytes()).collect();
        for _ in 0..waves {
            for key in &keys {
                assert_eq!(self.dict.insert(key, b""), self.model.insert(key.clone(), Vec::new()).is_none());
            }
            self.scan(draw);
            keys.iter().for_each(|key| self.remove(key));
            self.scan(draw);
        }
        draw.spend(waves * height / 2);
    }

    fn sample(&mut self, draw: &mut Draw) {
        let (count, mut rng, mut shown) = (draw.size(self.dict.len() + 1), draw.rng(), BTreeSet::new());
        self.dict.sample(count, &mut || rng.u64(..), &mut |key, value| {
            assert!(self.model[key] == value && shown.insert(key.to_vec()));
        });
        assert_eq!(shown.len(), count.min(self.dict.len()));
        let random = self.dict.random(&mut || rng.u64(..));
        assert!(random.map_or(self.model.is_empty(), |(key, value)| self.model[key] == value));
        self.dict.prefetch(shown.iter().map(Vec::as_slice), |_| ());
    }

    fn copy(&mut self, draw: &mut Draw) {
        match draw.below(3) {
            0 => self.dict = self.dict.clone(),
            1 => _ = self.repacking.step(draw.size(1 << 20), |repacking| self.dict.repack(repacking)),
            _ => {
                // In the order of a cursor, the first entries all go to the same bucket.
                let mut copy = Dict::new(self.dict.seed());
                self.dict.scan(0, usize::MAX, &mut |key, value| assert!(copy.add(key, value)));
                draw.spend(copy.len() / 4);
                self.dict = copy;
            }
        }
    }
}
