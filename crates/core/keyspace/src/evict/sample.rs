//! A sample of the keys that may be evicted, in which no part of a database counts more than another.
//!
//! ```text
//!     the keys of a database, slot after slot    ....####..........####..........####..........####......
//!                                                    '-- a run: 16 neighbours. Runs are evenly spread, and begin anywhere
//! ```
//!
//! Neighbours often have the same use: they share a hash tag or a database. So a sample has many runs. Within a run, the
//! records are fetched into the cache side by side.
//!
//! 1. Each database has runs by its number of keys. Unless victims are chosen by chance it has at least one, because a few
//!    keys may take most of the memory.
//! 2. No key is in a sample twice.
//! 3. The work for a sample is bounded. So it may be empty although some keys may go; `search.rs` finds those.

use super::search::Search;
use super::{Victims, Worth};
use crate::database::{Database, GROUP};
use crate::keyspace::Keyspace;
use crate::record::Record;
use crate::table::Table;
use slot::Slot;

/// Keys of a sample, about.
pub(super) const KEYS: usize = 256;
/// How many keys are looked at for a sample at most, about, and for a step of the search.
pub(super) const MOST_STEPS: usize = 4096;
/// Keys of a run.
const RUN: usize = 16;

/// A key that may go.
pub(super) struct Candidate {
    /// How good it is that the key goes: the largest first.
    pub merit: u64,
    /// Decides between equal merits. Otherwise their order in the sample would, which is that of the slots.
    pub lot: u32,
    pub db: u16,
    pub record: Record,
}

/// The lists of a sample. They are empty between two calls of the keyspace, and keep their memory.
#[derive(Default)]
pub(crate) struct Sample {
    pub(super) candidates: Vec<Candidate>,
    /// The slots that runs meet, with their databases and how many records are wanted of each.
    picks: Vec<(u16, Slot, usize)>,
    /// The search for rare victims, which goes on from call to call.
    pub(crate) search: Search,
}

/// What [`Sample::draw`] tells beside the candidates.
pub(super) struct Drawn {
    /// How many keys were looked at.
    pub steps: usize,
    /// Whether the runs have met no victim.
    pub are_rare: bool,
    /// Whether it is known that no key may go.
    pub found_none: bool,
}

/// The runs in one database. The *rank* of a key is how many keys stand before it.
#[derive(Clone, Copy)]
struct Runs {
    /// The distance from one run to the next.
    stride: usize,
    /// How far before the first key the first run begins.
    offset: usize,
}

impl Runs {
    /// Returns how many keys below a rank are in runs, and a constant more.
    fn below(self, rank: usize) -> usize {
        let at = rank + self.offset;
        at / self.stride * RUN + (at % self.stride).min(RUN)
    }

    /// Returns the first rank from this one on that is in a run.
    fn next(self, rank: usize) -> usize {
        match (rank + self.offset) % self.stride {
            ..RUN => rank,
            behind => rank + self.stride - behind,
        }
    }
}

/// Returns how many keys of a table may go, at most.
pub(super) fn count_in(table: &Table, victims: Victims) -> usize {
    (if victims.only_volatile { table.volatile } else { table.keys }) as usize
}

/// Returns how many keys of a database may go, at most: in all, and in each group of slots.
pub(super) fn counts_of(database: &Database, victims: Victims) -> (usize, &[usize]) {
    match victims.only_volatile {
        true => (database.volatile, &database.volatile_groups),
        false => (database.keys, &database.groups),
    }
}

impl Sample {
    /// Fills the list of candidates, which is empty. If the runs meet no victim and `searches` is set, the search takes a
    /// step.
    pub(super) fn draw(
        &mut self,
        keys: &mut Keyspace,
        victims: Victims,
        now_ms: u64,
        home: &impl Fn(Slot) -> bool,
        searches: bool,
    ) -> Drawn {
        let all: usize = keys.databases.iter().flatten().map(|database| counts_of(database, victims).0).sum();
        if all == 0 || self.search.rests(victims, now_ms, all) {
            return Drawn { steps: 0, are_rare: true, found_none: true };
        }
        let random = keys.random_number() as usize;
        let stride = (all / (KEYS / RUN)).max(RUN);
        for (db, database) in keys.databases.iter().enumerate() {
            let Some(database) = database else { continue };
            let stride = match victims.worth {
                Worth::Chance => stride,
                _ => stride.min(counts_of(database, victims).0).max(RUN),
            };
            self.pick(db as u16, database, victims, Runs { stride, offset: random % stride }, home);
        }
        let mut steps = self.collect(keys, victims);
        // The runs may have met only locked slots, or keys that may not go. Then any victims will do.
        let are_rare = self.candidates.is_empty();
        if !are_rare {
            self.search.note_victim();
        } else if searches {
            steps += self.search.go_on(keys, victims, (now_ms, all), home, &mut self.candidates);
        }
        let mut lot = (random >> 32) as u32;
        for candidate in &mut self.candidates {
            lot = lot.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            candidate.lot = lot;
        }
        let candidates = self.candidates.iter_mut();
        match keys.adaptive.as_deref_mut().filter(|_| victims.worth == Worth::Hits) {
            Some(adaptive) => candidates.for_each(|it| it.merit = adaptive.judge(it.record)),
            None => candidates.for_each(|it| it.merit = victims.merit(it.record, now_ms, keys)),
        }
        Drawn { steps, are_rare, found_none: self.search.found_none }
    }

    /// Lists the slots of a database that the runs meet, and has their tables fetched.
    fn pick(
        &mut self,
        db: u16,
        database: &Database,
        victims: Victims,
        runs: Runs,
        home: &impl Fn(Slot) -> bool,
    ) {
        let (mut group_end, mut next) = (0, runs.next(0));
        for (group, &count) in counts_of(database, victims).1.iter().enumerate() {
            let mut rank = group_end;
            group_end += count;
            for index in group * GROUP..(group + 1) * GROUP {
                if next >= group_end {
                    break;
                }
                let (table, from) = (&database.slots[index], rank);
                let count = count_in(table, victims);
                rank += count;
                if next >= rank {
                    continue;
                }
                next = runs.next(rank);
                let slot = Slot::new(index as u16).expect("a database has a table for each slot");
                if home(slot) {
                    table.prefetch(0);
                    table.prefetch(u64::MAX);
                    // Keys that may not go stand between the others.
                    let wanted = (runs.below(rank) - runs.below(from)) as u64 * u64::from(table.keys);
                    self.picks.push((db, slot, wanted.div_ceil(count as u64) as usize));
                }
            }
        }
    }

    /// Makes candidates of what was picked. Returns how many keys were looked at.
    fn collect(&mut self, keys: &mut Keyspace, victims: Victims) -> usize {
        let Sample { candidates, picks, .. } = self;
        let most = match picks.iter().map(|(.., count)| count).sum::<usize>() {
            ..=MOST_STEPS => MOST_STEPS,
            _ => (MOST_STEPS / picks.len()).max(RUN),
        };
        // The candidates before `known` are keys that may go. The records of the others are being fetched.
        let (mut steps, mut known) = (0, 0);
        for (db, slot, count) in picks.drain(..) {
            let random = keys.random_number();
            let table = keys.table(db, slot).expect("it was picked");
            table.visit_some(random, count.min(most), |record| {
                steps += 1;
                record.prefetch();
                candidates.push(Candidate { merit: 0, lot: 0, db, record });
                if candidates.len() - known == KEYS {
                    known = sift(candidates, known, victims);
                }
            });
        }
        sift(candidates, known, victims);
        steps
    }
}

/// Takes the keys that may not go out of the candidates from this one on. Returns how many candidates are left.
pub(super) fn sift(candidates: &mut Vec<Candidate>, from: usize, victims: Victims) -> usize {
    if victims.only_volatile {
        candidates.extract_if(from.., |candidate| candidate.record.expiry().is_none()).for_each(drop);
    }
    candidates.len()
}
