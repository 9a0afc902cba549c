//! A hash whose fields expire beside an ordered map, while time goes on.

use crate::copies;
use crate::draw::{Draw, Elements};
use crate::scan::Scan;
use crate::upkeep::Upkeep;
use datatypes::hash::{ExpirySet, Hash, IncrementError, LATEST_EXPIRY, Limits, Persisted, SetExpiry};
use datatypes::listpack::Item;
use fastrand::Rng;
use std::collections::{BTreeMap, BTreeSet};

/// The longest strings of a listpack, of 64 flat fields, and of a bucket.
const FIELDS: [usize; 5] = [6, 12, 64, 128, 254];
/// The last is the longest value of a flat hash.
const VALUES: [usize; 6] = [6, 12, 64, 128, 254, 8192];

/// A value and its expiry.
type Stored = (Vec<u8>, Option<u64>);

struct Life {
    hash: Hash,
    /// The fields that are stored, also those that have expired.
    model: BTreeMap<Vec<u8>, Stored>,
    limits: Limits,
    fields: Elements,
    values: Elements,
    /// The number of different fields.
    pool: usize,
    now_ms: u64,
    scan: Scan,
    upkeep: Upkeep,
}

/// Plays one input.
pub fn check(input: &[u8]) {
    let draw = &mut Draw::new(input);
    let mut life = Life {
        hash: Hash::new(),
        model: BTreeMap::new(),
        limits: limits(draw.below(256) as u64, draw),
        fields: draw.elements(&FIELDS),
        values: draw.elements(&VALUES),
        pool: draw.pick(&[8, 60, 70, 600, 5000, 200_000]),
        now_ms: 1_700_000_000_000,
        scan: Scan::default(),
        upkeep: Upkeep::new(),
    };
    while !draw.is_over() {
        match draw.below(18) {
            0..4 => life.set(draw),
            4 | 5 => life.each_field(draw, |life, field, _| life.remove(field)),
            6 | 7 => {
                let span = draw.size(5000) as u64;
                life.each_field(draw, |life, field, rng| {
                    life.expire(field, life.now_ms - 1 + rng.u64(..=span))
                });
            }
            8 => life.each_field(draw, |life, field, _| life.persist(field)),
            9 => life.each_field(draw, Life::increment),
            10 | 11 => life.wait(draw),
            12 => life.remove_expired(draw),
            13 => life.scan(draw),
            14 => life.sample(draw),
            _ => life.copy(draw),
        }
        life.compare();
        draw.spend(life.hash.len() / 4);
    }
    copies::dismantle(life.hash, draw);
}

fn limits(hash_seed: u64, draw: &mut Draw) -> Limits {
    let listpack_entries = draw.pick(&[512, 128, 128, 0, 8, 64]);
    Limits { listpack_entries, listpack_value: draw.pick(&[64, 64, 6, 1000]), hash_seed }
}

fn is_live((_, expiry): &Stored, now_ms: u64) -> bool {
    expiry.is_none_or(|at_ms| at_ms >= now_ms)
}

impl Life {
    fn live(&self, field: &[u8]) -> Option<&Stored> {
        self.model.get(field).filter(|stored| is_live(stored, self.now_ms))
    }

    fn live_fields(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.model.iter().filter(|(_, stored)| is_live(stored, self.now_ms)).map(|(field, _)| field)
    }

    fn has(&self, field: Item<'_>, value: Item<'_>) -> bool {
        self.live(&field.to_bytes()).is_some_and(|stored| value.is(&stored.0))
    }

    fn compare(&self) {
        let (hash, live) = (self.hash.as_ref(), self.live_fields().count());
        hash.check_invariants();
        assert_eq!((hash.len(), hash.entries().count()), (self.model.len(), self.model.len()));
        for entry in hash.entries() {
            let (value, expiry) = &self.model[&*entry.field.to_bytes()];
            assert!(entry.value.is(value) && entry.expiry == *expiry, "{entry:?}");
        }
        assert_eq!(hash.next_expiry(), self.model.values().filter_map(|stored| stored.1).min());
        assert_eq!((hash.live_len(usize::MAX, self.now_ms), hash.iter(self.now_ms).count()), (live, live));
    }

    fn is_table(&self) -> bool {
        self.hash.as_ref().encoding() == "hashtable"
    }

    /// Returns the fields for a repeated operation. A listpack is searched for each, so it gets fewer.
    fn batch(&self, draw: &mut Draw) -> Vec<Vec<u8>> {
        let mut fields = draw.batch(&self.fields, self.pool);
        if !matches!(self.hash, Hash::Large(_)) {
            fields.truncate(2 * self.pool.min(300));
        }
        fields
    }

    /// Reads some fields, and changes each of them.
    fn each_field(&mut self, draw: &mut Draw, change: impl Fn(&mut Life, &[u8], &mut Rng)) {
        let mut rng = draw.rng();
        for field in self.batch(draw) {
            let (hash, stored) = (self.hash.as_ref(), self.live(&field));
            assert_eq!(hash.get(&field, self.now_ms), stored.map(|stored| Item::Str(&stored.0)));
            assert_eq!(hash.expiry(&field, self.now_ms), stored.map(|stored| stored.1));
            change(self, &field, &mut rng);
        }
    }

    fn set(&mut self, draw: &mut Draw) {
        let (how, span, mut rng) = (draw.below(5), draw.size(5000) as u64, draw.rng());
        let fields = self.batch(draw);
        let values: Vec<_> = fields.iter().map(|_| self.values.get(rng.usize(..self.pool))).collect();
        draw.spend(values.iter().map(Vec::len).sum::<usize>() / 256);
        if draw.flag() {
            let pairs = fields.iter().zip(&values);
            self.hash.prepare_for(pairs.flat_map(|(field, value)| [&field[..], &value[..]]), &self.limits);
        }
        for (field, value) in fields.into_iter().zip(values) {
            let old = self.live(&field).map(|stored| stored.1);
            let at_ms = if how == 4 { LATEST_EXPIRY - span } else { self.now_ms + rng.u64(..=span) };
            let (set, expiry) = match how {
                0 => (SetExpiry::End, None),
                1 => (SetExpiry::Keep, old.flatten()),
                _ => (SetExpiry::At(at_ms), Some(at_ms)),
            };
            let stays_table = self.is_table() || field.len().max(value.len()) > self.limits.listpack_value;
            assert_eq!(self.hash.set(&field, &value, set, self.now_ms, &self.limits), old.is_none());
            self.model.insert(field, (value, expiry));
            assert_eq!(self.is_table(), stays_table || self.model.len() > self.limits.listpack_entries);
        }
    }

    /// Removes a field from the model.
    fn forget(&mut self, field: &[u8]) -> Option<Stored> {
        self.scan.forget(field);
        self.model.remove(field)
    }

    fn remove(&mut self, field: &[u8]) {
        assert_eq!(self.hash.remove(field, self.now_ms), self.live(field).is_some());
        self.forget(field);
    }

    fn expire(&mut self, field: &[u8], at_ms: u64) {
        let expected = match self.live(field).cloned() {
            None => ExpirySet::NoField,
            Some(_) if at_ms <= self.now_ms => {
                self.forget(field);
                ExpirySet::Deleted
            }
            Some((value, _)) => {
                self.model.insert(field.to_vec(), (value, Some(at_ms)));
                ExpirySet::Set
            }
        };
        assert_eq!(self.hash.set_expiry(field, at_ms, self.now_ms), expected);
    }

    fn persist(&mut self, field: &[u8]) {
        let stored = self.model.get_mut(field).filter(|stored| is_live(stored, self.now_ms));
        let expected = match stored.map(|stored| stored.1.take()) {
            None => Persisted::NoField,
            Some(None) => Persisted::NoExpiry,
            Some(Some(_)) => Persisted::Done,
        };
        assert_eq!(self.hash.persist(field, self.now_ms), expected);
    }

    fn increment(&mut self, field: &[u8], rng: &mut Rng) {
        let (old, expiry) = self.live(field).cloned().unwrap_or((b"0".to_vec(), None));
        let sum = if rng.u8(..16) == 0 && old.len() < 30 && !old.iter().any(u8::is_ascii_alphabetic) {
            let expected = datatypes::increment_float(&old, b"0.5");
            assert_eq!(self.hash.increment_float(field, b"0.5", self.now_ms, &self.limits), expected);
            expected.ok()
        } else {
            let (by, old) = (rng.i64(..) >> rng.u32(..64), datatypes::parse_i64(&old));
            let old = old.ok_or(IncrementError::NotAnInteger);
            let expected = old.and_then(|old| old.checked_add(by).ok_or(IncrementError::Overflow));
            assert_eq!(self.hash.increment(field, by, self.now_ms, &self.limits), expected);
            expected.ok().map(|sum| sum.to_string().into_bytes())
        };
        self.model.extend(sum.map(|sum| (field.to_vec(), (sum, expiry))));
    }

    fn wait(&mut self, draw: &mut Draw) {
        self.now_ms += draw.size(5000) as u64;
        let expired = self.model.iter().filter(|(_, stored)| !is_live(stored, self.now_ms));
        expired.for_each(|(field, _)| self.scan.forget(field));
    }

    /// Removes expired fields, which must come in the order of their expiries.
    fn remove_expired(&mut self, draw: &mut Draw) {
        let mut times: Vec<u64> = self.model.values().filter_map(|stored| stored.1).collect();
        times.retain(|&at_ms| at_ms < self.now_ms);
        times.sort_unstable();
        let (most, mut removed) = (if draw.flag() { usize::MAX } else { draw.size(times.len()) }, Vec::new());
        let count = self.hash.expire_fields(self.now_ms, most, &mut |field| {
            removed.push(self.model.remove(field).and_then(|stored| stored.1).expect("the field expires"));
        });
        times.truncate(most);
        assert_eq!((count, removed), (times.len(), times));
    }

    fn scan(&mut self, draw: &mut Draw) {
        let mut scan = std::mem::take(&mut self.scan);
        scan.go_on(draw, self.live_fields(), |cursor, count, shown| {
            self.hash.as_ref().scan(cursor, count, self.now_ms, &mut |field, value| {
                assert!(self.has(field, value));
                shown(&field.to_bytes());
            })
        });
        self.scan = scan;
    }

    fn sample(&mut self, draw: &mut Draw) {
        let (hash, live, mut rng) = (self.hash.as_ref(), self.live_fields().count(), draw.rng());
        let (count, random, mut shown) = (draw.size(live + 1), &mut || rng.u64(..), BTreeSet::new());
        hash.sample(count, self.now_ms, random, &mut |field, value| {
            assert!(self.has(field, value) && shown.insert(field.to_bytes().into_owned()));
        });
        assert_eq!(shown.len(), count.min(live));
        let drawn = hash.draws(count, self.now_ms).map(|draws| draws.next(random));
        for pair in [drawn, hash.random(self.now_ms, random)] {
            assert!(pair.map_or(live == 0, |(field, value)| self.has(field, value)));
        }
    }

    fn copy(&mut self, draw: &mut Draw) {
        match draw.below(6) {
            0 => self.hash = self.hash.as_ref().copied(),
            1 => self.upkeep.step(&mut self.hash, draw),
            2 | 3 if !self.hash.is_empty() => {
                if draw.below(4) == 1 {
                    self.limits = limits(self.limits.hash_seed, draw);
                }
                let limits = rdb::Limits { hash: self.limits, ..rdb::Limits::with_seed(0) };
                let (value, version) = (rdb::ValueRef::Hash(self.hash.as_ref()), draw.pick(&[12, 80]));
                let loaded = copies::loaded_in_steps(value, version, &limits, draw);
                let rdb::Value::Hash(hash) = loaded else { panic!("the type has changed") };
                self.hash = hash;
            }
            _ => self.hash = copies::stored(std::mem::take(&mut self.hash), draw),
        }
    }
}
