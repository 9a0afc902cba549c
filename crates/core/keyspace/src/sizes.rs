//! How many values there are of each type and size (INFO keysizes).
//!
//! Writes keep no such counts, so they are made when somebody asks, from a bounded number of keys:
//!
//! 1. A core with at most [`MOST_KEYS`] keys looks at all of them.
//! 2. Otherwise the listed big keys (`biggest.rs`) count as they are, because a sample would miss them. The others are
//!    estimated from a sample, in which each database and slot has its share.

use crate::entry::Entry;
use crate::keyspace::Keyspace;
use crate::value::ValueType;
use slot::Slot;
use std::collections::{BTreeMap, BTreeSet};

/// So many keys are looked at, about. That takes a millisecond or two.
const MOST_KEYS: usize = 10_000;

/// The counts of some cores.
#[derive(Debug, Default)]
pub struct Sizes {
    /// The number of values by their database, their type, and the greatest power of two within their size; 0 for empty
    /// strings. The size is in bytes for strings, and otherwise in elements. Streams and further types are left out.
    counts: BTreeMap<(u16, u8, u64), u64>,
    /// Whether some counts come from a sample.
    pub is_estimated: bool,
}

/// Returns the type of a value and the class of its size.
fn class_of(entry: Entry<'_>) -> Option<(u8, u64)> {
    let size = entry.length()?;
    Some((entry.value_type() as u8, size.checked_ilog2().map_or(0, |power| 1 << power)))
}

impl Sizes {
    /// Returns the classes of sizes that a type has in a database, each with its number of values, the smallest first.
    pub fn of(&self, db: u16, value_type: ValueType) -> impl Iterator<Item = (u64, u64)> + '_ {
        let of_type = (db, value_type as u8, 0)..=(db, value_type as u8, u64::MAX);
        self.counts.range(of_type).map(|((.., size), count)| (*size, *count))
    }

    fn add(&mut self, db: u16, (value_type, size): (u8, u64), count: u64) {
        *self.counts.entry((db, value_type, size)).or_default() += count;
    }
}

impl Keyspace {
    /// Adds the counts of this core, for the slots that `is_counted` accepts.
    pub fn count_sizes(&self, is_counted: impl Fn(Slot) -> bool + Copy, sizes: &mut Sizes) {
        let keys_of = |db| self.count_keys_in(db, is_counted).keys as usize;
        let keys: Vec<usize> = (0..self.setup().databases).map(keys_of).collect();
        let all: usize = keys.iter().sum();
        sizes.is_estimated |= all > MOST_KEYS;
        let mut big = BTreeSet::new();
        for key in self.biggest().filter(|big| is_counted(slot::slot_of(big.key))) {
            let class = self.find(key.db, self.locate(key.key), key.key).and_then(class_of);
            class.into_iter().for_each(|class| sizes.add(key.db, class, 1));
            big.insert((key.db, key.key));
        }
        for (db, keys) in (0..).zip(keys).filter(|(_, keys)| *keys > 0) {
            let wanted = (keys * MOST_KEYS).div_ceil(all).min(keys);
            let (mut sample, mut seen, mut passed) = (BTreeMap::new(), 0, 0);
            for table in self.tables_in(db, is_counted) {
                let before = passed * wanted / keys;
                passed += table.keys as usize;
                table.visit_some(0, passed * wanted / keys - before, |record| {
                    if !big.contains(&(db, record.key())) {
                        seen += 1;
                        class_of(record.entry())
                            .into_iter()
                            .for_each(|class| *sample.entry(class).or_insert(0) += 1);
                    }
                });
            }
            let others = (keys - big.iter().filter(|(of, _)| *of == db).count()) as u64;
            for (class, count) in sample {
                sizes.add(db, class, (count * others + seen / 2) / seen);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::Setup;
    use crate::value::{AccessClock, Form, NewValue};

    fn store(keyspace: &mut Keyspace, db: u16, prefix: &str, keys: usize, bytes: usize) {
        for key in (0..keys).map(|number| format!("{prefix}{number}").into_bytes()) {
            let (at, value) = (keyspace.locate(&key), vec![b'x'; bytes]);
            keyspace.insert(db, at, &key, NewValue::Copy(&value, Form::Raw), None, AccessClock::new(0));
        }
    }

    fn strings(keyspace: &Keyspace, db: u16) -> (Vec<(u64, u64)>, bool) {
        let mut sizes = Sizes::default();
        keyspace.count_sizes(|_| true, &mut sizes);
        (sizes.of(db, ValueType::String).collect(), sizes.is_estimated)
    }

    #[test]
    #[cfg_attr(miri, ignore = "it has many keys")]
    fn few_keys_are_counted_and_many_estimated_without_losing_the_big_ones() {
        let mut keyspace = Keyspace::new(Setup { core: 0, cores: 1, databases: 2, hash_seed: 5 });
        store(&mut keyspace, 0, "empty", 3, 0);
        store(&mut keyspace, 0, "big", 2, 5_000);
        store(&mut keyspace, 1, "other", 1, 7);
        assert_eq!(strings(&keyspace, 0), (vec![(0, 3), (4096, 2)], false));

        store(&mut keyspace, 0, "{one slot}", 20_000, 8);
        store(&mut keyspace, 0, "spread", 30_000, 100);
        let (counts, is_estimated) = strings(&keyspace, 0);
        let count = |size| counts.iter().find(|class| class.0 == size).expect("the class").1;
        assert!(
            is_estimated && count(8).abs_diff(20_000) < 200 && count(64).abs_diff(30_000) < 200,
            "{counts:?}"
        );
        assert_eq!((count(4096), strings(&keyspace, 1).0), (2, vec![(4, 1)]));
    }
}
