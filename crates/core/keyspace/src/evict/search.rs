//! The search for victims that are too rare for a sample: one key with an expiry among a million of the same slot, or among
//! hashes of which only fields expire.
//!
//!     a round through all slots that may have victims, in steps --none in a whole round--> a rest --> the next round
//!
//! 1. Only a whole round without a victim shows that no key may go.
//! 2. Only a long round is followed by a rest. The rest ends when a key gets an expiry, or when more keys may go.
//! 3. One step finds no key twice.

use super::Victims;
use super::sample::{Candidate, KEYS, MOST_STEPS, count_in, counts_of, sift};
use crate::database::GROUP;
use crate::keyspace::Keyspace;
use slot::Slot;
use std::ops::Range;

/// A rest lasts a millisecond for so many keys of the round. So the rounds take about 1 % of the time.
const KEYS_FOR_A_MS: usize = 200;

/// Where the search is, and what it knows.
#[derive(Default)]
pub(crate) struct Search {
    /// The database, the slot and the hash prefix at which the round goes on.
    db: usize,
    slot: usize,
    prefix: u64,
    /// How many keys the round has looked at.
    steps: usize,
    /// Whether a victim was found or made during the round.
    has_met_victim: bool,
    /// Whether the round has left out a slot that was locked.
    has_gaps: bool,
    /// Whether the last round had no victim, and none is known since.
    pub(super) found_none: bool,
    /// The time of the rest in unix ms, and how many keys counted as possible victims at its start.
    rest: Option<(Range<u64>, usize)>,
}

impl Search {
    /// Notes that there is a key that may go.
    #[inline]
    pub(crate) fn note_victim(&mut self) {
        (self.has_met_victim, self.found_none, self.rest) = (true, false, None);
    }

    /// Returns whether it is known that no key may go. `all` keys count as possible victims.
    pub(super) fn rests(&self, victims: Victims, now_ms: u64, all: usize) -> bool {
        victims.only_volatile
            && self.rest.as_ref().is_some_and(|(time, then)| time.contains(&now_ms) && all <= *then)
    }

    /// Takes a step, and puts what it finds into `candidates`, which is empty. Returns how many keys were looked at.
    pub(super) fn go_on(
        &mut self,
        keys: &Keyspace,
        victims: Victims,
        (now_ms, all): (u64, usize),
        home: &impl Fn(Slot) -> bool,
        candidates: &mut Vec<Candidate>,
    ) -> usize {
        self.rest = None;
        let mut steps = 0;
        while steps < MOST_STEPS && candidates.len() < KEYS {
            if self.db < keys.databases.len() {
                steps += self.visit_next(keys, victims, home, candidates);
            } else if !candidates.is_empty() {
                break;
            } else if self.has_met_victim {
                *self = Search::default();
            } else {
                let rests = self.steps > KEYS && !self.has_gaps;
                let rest = rests.then(|| (now_ms..now_ms + (self.steps / KEYS_FOR_A_MS) as u64, all));
                *self = Search { found_none: true, rest, ..Search::default() };
                break;
            }
        }
        steps
    }

    /// Looks at one segment of a table, or passes what has no victims. Returns how many keys were looked at.
    fn visit_next(
        &mut self,
        keys: &Keyspace,
        victims: Victims,
        home: &impl Fn(Slot) -> bool,
        candidates: &mut Vec<Candidate>,
    ) -> usize {
        let (Some(database), Some(slot)) = (&keys.databases[self.db], Slot::new(self.slot as u16)) else {
            (self.db, self.slot, self.prefix) = (self.db + 1, 0, 0);
            return 0;
        };
        if counts_of(database, victims).1[self.slot / GROUP] == 0 {
            (self.slot, self.prefix) = ((self.slot / GROUP + 1) * GROUP, 0);
            return 0;
        }
        let (table, db, known) = (&database.slots[self.slot], self.db as u16, candidates.len());
        let next = match count_in(table, victims) {
            0 => None,
            _ if !home(slot) => {
                self.has_gaps = true;
                None
            }
            _ => table.visit_segment(self.prefix, |record| {
                record.prefetch();
                candidates.push(Candidate { merit: 0, lot: 0, db, record });
            }),
        };
        (self.slot, self.prefix) = next.map_or((self.slot + 1, 0), |prefix| (self.slot, prefix));
        let steps = candidates.len() - known;
        self.steps += steps;
        if sift(candidates, known, victims) > known {
            self.note_victim();
        }
        steps
    }
}
