//! The names that occur most in a long sequence, found with little memory (the Space-Saving algorithm).
//!
//! ```text
//!     name is listed        --> its count grows
//!     the list has room     --> count 1
//!     the list is full      --> the name takes the place and the count of the one with the lowest, and adds 1
//! ```
//!
//! 1. A name that makes up more than 1/N of the sequence is in a list of N names.
//! 2. What a name has inherited is kept beside its count: [`TopList::seen`] tells only of occurrences that were seen.
//! 3. Names are copied only when they enter the list, into memory that is used again. Crates for this task allocate each
//!    time that a name enters, which is nearly each time where no name is frequent.

/// The longest name that is listed, in bytes.
const MOST_BYTES: usize = 1024;

/// A list of the most frequent names.
#[derive(Clone, Debug, Default)]
pub struct TopList {
    /// The most names that are listed.
    room: usize,
    /// The hash of each name with its database. The hash is keyed, so no client can make two names equal.
    hashes: Vec<u64>,
    /// The count of each name, and how much of it was inherited.
    counts: Vec<u32>,
    inherited: Vec<u32>,
    /// The names with their databases. Behind those of the list there may be old ones, whose memory is used again.
    names: Vec<(u16, Vec<u8>)>,
}

impl TopList {
    /// Makes an empty list for so many names.
    pub fn new(room: usize) -> TopList {
        TopList { room, ..TopList::default() }
    }

    /// Returns the most names that are listed.
    pub fn room(&self) -> usize {
        self.room
    }

    /// Counts an occurrence of a name. `hash` is the keyed hash of the name alone.
    pub fn add(&mut self, db: u16, hash: u64, name: &[u8]) {
        let hash = hash ^ u64::from(db);
        if let Some(at) = self.hashes.iter().position(|&listed| listed == hash) {
            self.counts[at] = self.counts[at].saturating_add(1);
            return;
        }
        if name.len() > MOST_BYTES || self.room == 0 {
            return;
        }
        let at = match self.hashes.len() {
            len if len < self.room => {
                self.hashes.push(hash);
                self.counts.push(0);
                self.inherited.push(0);
                if self.names.len() == len {
                    self.names.push(Default::default());
                }
                len
            }
            _ => {
                let lowest = self.counts.iter().copied().min().expect("the list is full");
                let at = self.counts.iter().position(|&count| count == lowest).expect("just seen");
                (self.hashes[at], self.inherited[at]) = (hash, lowest);
                at
            }
        };
        self.counts[at] = self.counts[at].saturating_add(1);
        let (of, bytes) = &mut self.names[at];
        *of = db;
        bytes.clear();
        bytes.extend_from_slice(name);
    }

    /// Returns each name with its database, and how often it occurred since it has entered the list.
    pub fn seen(&self) -> impl Iterator<Item = (u16, &[u8], u32)> {
        let counts = self.counts.iter().zip(&self.inherited).map(|(count, inherited)| count - inherited);
        self.names.iter().zip(counts).map(|((db, name), seen)| (*db, &name[..], seen))
    }

    /// Empties the list, and keeps its memory.
    pub fn clear(&mut self) {
        self.hashes.clear();
        self.counts.clear();
        self.inherited.clear();
    }

    /// Removes the names that `keep` does not accept.
    pub fn retain(&mut self, keep: impl Fn(u16, &[u8]) -> bool) {
        for at in (0..self.hashes.len()).rev() {
            let (db, name) = &self.names[at];
            if !keep(*db, name) {
                let last = self.hashes.len() - 1;
                self.hashes.swap_remove(at);
                self.counts.swap_remove(at);
                self.inherited.swap_remove(at);
                self.names.swap(at, last);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Numbers from 0 on, of which the n-th is n times as rare as the first (Zipf).
    fn zipf(count: usize, names: usize) -> impl Iterator<Item = usize> {
        let sums: Vec<f64> = (1..=names)
            .scan(0.0, |sum, n| {
                *sum += 1.0 / n as f64;
                Some(*sum)
            })
            .collect();
        let mut state = 7_u64;
        (0..count).map(move |_| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let drawn = (state >> 11) as f64 / (1_u64 << 53) as f64 * sums[names - 1];
            sums.partition_point(|sum| *sum < drawn)
        })
    }

    fn add(list: &mut TopList, db: u16, name: &str) {
        let hash =
            name.bytes().fold(7_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        list.add(db, hash, name.as_bytes());
    }

    fn sorted(list: &TopList) -> Vec<(u32, String)> {
        let name = |(_, name, seen): (u16, &[u8], u32)| (seen, String::from_utf8_lossy(name).into_owned());
        let mut all: Vec<(u32, String)> = list.seen().map(name).collect();
        all.sort_by_key(|(seen, _)| std::cmp::Reverse(*seen));
        all
    }

    #[test]
    fn the_most_frequent_of_many_names_are_found() {
        let mut list = TopList::new(64);
        let mut counts = vec![0; 100_000];
        for n in zipf(100_000, 100_000) {
            counts[n] += 1;
            add(&mut list, 0, &format!("key:{n}"));
        }
        let top = sorted(&list);
        assert_eq!(top.len(), 64);
        // These are above the 64th part of all, and have never left the list since they came.
        for (n, (seen, name)) in top.iter().take(4).enumerate() {
            assert_eq!(*name, format!("key:{n}"), "{top:?}");
            assert!((counts[n] * 9 / 10..=counts[n]).contains(seen), "{seen} of {}", counts[n]);
        }
    }

    #[test]
    fn no_name_seems_frequent_where_none_is() {
        let mut list = TopList::new(16);
        (0..100_000).for_each(|n| add(&mut list, 0, &format!("key:{n}")));
        assert!(sorted(&list).iter().all(|(seen, _)| *seen == 1));
    }

    #[test]
    fn memory_is_bounded() {
        let mut list = TopList::new(16);
        let long = "x".repeat(MOST_BYTES - 8);
        (0..1_000).for_each(|n| add(&mut list, 0, &format!("{n}{long}")));
        (0..9).for_each(|_| add(&mut list, 0, &"y".repeat(MOST_BYTES + 1)));
        assert!(sorted(&list).iter().all(|(_, name)| name.ends_with('x')));
        let bytes: usize = list.names.iter().map(|(_, name)| name.capacity()).sum();
        assert!(list.names.len() == 16 && bytes <= 16 * 2 * MOST_BYTES, "{bytes}");
        list.clear();
        assert_eq!(list.seen().count(), 0);
        add(&mut list, 0, "a");
        assert_eq!((sorted(&list), list.names.len()), (vec![(1, "a".to_string())], 16));
    }

    #[test]
    fn names_are_apart_by_database_and_can_be_removed() {
        let mut list = TopList::new(4);
        [(0, "a"), (1, "a"), (0, "b"), (0, "a"), (1, "c")]
            .iter()
            .for_each(|(db, name)| add(&mut list, *db, name));
        assert_eq!(
            list.seen().map(|(db, _, seen)| (db, seen)).collect::<Vec<_>>(),
            [(0, 2), (1, 1), (0, 1), (1, 1)]
        );
        list.retain(|db, _| db == 0);
        assert_eq!(sorted(&list), [(2, "a".to_string()), (1, "b".to_string())]);
        add(&mut list, 0, "b");
        assert_eq!(sorted(&list), [(2, "a".to_string()), (2, "b".to_string())]);
    }
}
