//! Eviction: makes room by removing the keys that will be missed least.
//!
//! ```text
//!     a sample of all databases and slots (`evict/sample.rs`) --> its last eighth --> of these, what is above the bar goes
//! ```
//!
//! The *merit* of a key says how good it is that the key goes. Merits of different cores can be compared. The *bar* is a
//! merit near that of the best victims, here or on another core. It keeps keys in use from going just because fewer than an
//! eighth of the keys are unused, or because the unused ones are elsewhere.

mod sample;
mod search;

use crate::keyspace::Keyspace;
use crate::notes::Noted;
use crate::record::Record;
use crate::value::LFU_CREDIT;
pub(crate) use sample::Sample;
use sample::{Candidate, count_in};
use slot::Slot;
use std::cmp::Reverse;

/// At most one of so many keys of a sample is removed.
const SHARE: usize = 8;
/// The same for the adaptive policy. It takes longer to judge a key, and makes up for that with fewer samples.
pub(crate) const ADAPTIVE_SHARE: usize = 6;
/// The bar follows the last of so many best victims of a sample. A single key that is far from all others would let each
/// sample yield only one victim.
const LEADING: usize = 4;
/// Bytes that may be removed beyond what is asked for, so that the next need finds room.
const SPARE: i64 = 64 << 10;
/// Where other cores do the same, that is at most one of so many parts of what a core uses.
const SPARE_PART: i64 = 128;

/// Which keys are worth least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Worth {
    /// The keys that were used longest ago.
    Recency,
    /// The keys that are used least often.
    Frequency {
        /// `lfu-decay-time`, minutes.
        decay_minutes: u32,
    },
    /// The keys that bring the fewest hits for their bytes ([`Keyspace::set_adaptive`]).
    Hits,
    /// The keys that expire next.
    Expiry,
    /// Any keys.
    Chance,
}

/// Which keys may be removed, and which of them first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Victims {
    /// Which keys are worth least.
    pub worth: Worth,
    /// Whether only keys with an expiry may go.
    pub only_volatile: bool,
}

/// What [`Keyspace::evict`] is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Demand {
    /// How many bytes have to be freed.
    pub bytes: i64,
    /// How many keys may be looked at, about.
    pub steps: usize,
    /// The least merit of keys that go, because other cores have better victims ([`Victims::bar`]).
    pub bar: u64,
}

/// What the eviction of a key frees and costs outside of the keyspace, as in indexes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Beside {
    /// The bytes that are freed.
    pub bytes: i64,
    /// The work, in the steps of a [`Demand`].
    pub steps: usize,
}

impl From<()> for Beside {
    fn from((): ()) -> Beside {
        Beside::default()
    }
}

/// What [`Keyspace::evict`] has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Evicted {
    /// How many keys were removed.
    pub keys: u64,
    /// How many keys were looked at.
    pub steps: usize,
    /// Whether there is no key that may go.
    pub found_none: bool,
    /// Whether keys that may go are so rare that they have to be searched for, which takes many calls.
    pub are_rare: bool,
    /// The merit of the best victims of the last sample, if one was drawn; 0 if it was empty.
    pub merit: Option<u64>,
}

impl Victims {
    fn merit(self, record: Record, now_ms: u64, keys: &mut Keyspace) -> u64 {
        match self.worth {
            Worth::Recency => record.clock().idle_seconds(now_ms).into(),
            Worth::Frequency { decay_minutes } => {
                let clock = record.clock();
                let rarity = 0xFF - clock.frequency(now_ms, decay_minutes);
                u64::from(rarity) << 32 | u64::from(clock.idle_minutes(now_ms))
            }
            Worth::Expiry => u64::MAX - record.expiry().unwrap_or(u64::MAX),
            // The policy judges a whole sample at a time.
            Worth::Hits => 0,
            Worth::Chance => keys.random_number(),
        }
    }

    /// Returns the least merit with which a key may go while there are victims of the merit `best`.
    pub fn bar(self, best: u64, now_ms: u64) -> u64 {
        match self.worth {
            // Unused for two thirds as long.
            Worth::Recency => best - best / 3,
            // The same counter. Below that of a new key, a step is a minute of decay and no access.
            Worth::Frequency { .. } => {
                let rarity = best >> 32;
                (rarity - u64::from(rarity > u64::from(0xFF - LFU_CREDIT))) << 32
            }
            // Four times as many hits.
            Worth::Hits => best / 4,
            // Half as much time more to live.
            Worth::Expiry => best.saturating_sub((u64::MAX - best).saturating_sub(now_ms) / 2),
            Worth::Chance => 0,
        }
    }
}

/// Keeps the best share of the candidates, the best first. Returns the merit that the bar follows, if there are any.
fn rank(candidates: &mut Vec<Candidate>, worth: Worth) -> Option<u64> {
    let share = if worth == Worth::Hits { ADAPTIVE_SHARE } else { SHARE };
    let last = candidates.len().div_ceil(share).checked_sub(1)?;
    candidates.select_nth_unstable_by_key(last, |candidate| Reverse((candidate.merit, candidate.lot)));
    candidates.truncate(last + 1);
    candidates.sort_unstable_by_key(|candidate| Reverse((candidate.merit, candidate.lot)));
    Some(candidates[last.min(LEADING - 1)].merit)
}

impl Keyspace {
    /// Returns whether a slot may have keys that can go. A hash of which only fields expire counts like a key with an expiry.
    pub fn may_have_victims(&self, slot: Slot, victims: Victims) -> bool {
        self.databases.iter().flatten().any(|database| count_in(&database.slots[slot.index()], victims) > 0)
    }

    /// Returns the merit of the best victims, by one sample; 0 if it has none. Only slots that `home` accepts are visited.
    pub fn merit_of_victims(&mut self, victims: Victims, now_ms: u64, home: impl Fn(Slot) -> bool) -> u64 {
        let mut sample = std::mem::take(&mut self.eviction_sample);
        sample.draw(self, victims, now_ms, &home, false);
        let merit = rank(&mut sample.candidates, victims.worth);
        sample.candidates.clear();
        self.eviction_sample = sample;
        merit.unwrap_or(0)
    }

    /// Removes keys until the bytes of the demand are free, and a little more. Ends earlier when its steps are used up,
    /// when a sample is empty, or when the best victims are below its bar. Only slots that `home` accepts are visited. `f` is
    /// told of each key before it goes, and may return what goes with it.
    pub fn evict<B: Into<Beside>>(
        &mut self,
        victims: Victims,
        now_ms: u64,
        demand: Demand,
        home: impl Fn(Slot) -> bool,
        mut f: impl FnMut(u16, &[u8]) -> B,
    ) -> Evicted {
        let mut evicted = Evicted::default();
        self.tell_growth();
        let used = self.own_memory();
        let has_all = self.slices().count_ones() == u32::from(self.setup().cores);
        let spare = if has_all { SPARE } else { (self.used_memory() / SPARE_PART).clamp(0, SPARE) };
        let (mut sample, mut beside) = (std::mem::take(&mut self.eviction_sample), 0);
        while used - self.own_memory() + beside < demand.bytes && evicted.steps < demand.steps {
            let drawn = sample.draw(self, victims, now_ms, &home, true);
            evicted.steps += drawn.steps;
            evicted.are_rare = drawn.are_rare;
            let Some(best) = rank(&mut sample.candidates, victims.worth) else {
                (evicted.found_none, evicted.merit) = (drawn.found_none, Some(0));
                break;
            };
            evicted.merit = Some(best);
            let bar = victims.bar(best, now_ms).max(demand.bar);
            for Candidate { merit, db, record, .. } in sample.candidates.drain(..) {
                if merit < bar || used - self.own_memory() + beside >= demand.bytes + spare {
                    break;
                }
                let Beside { bytes, steps } = f(db, record.key()).into();
                (beside, evicted.steps) = (beside + bytes, evicted.steps + steps);
                self.note(Noted::Evicted, db, record.key());
                let place = self.locate(record.key());
                self.adaptive.iter_mut().for_each(|adaptive| adaptive.note_evicted(db, place, record));
                self.remove_victim(db, place, record);
                evicted.keys += 1;
            }
            self.adaptive.iter_mut().for_each(|adaptive| adaptive.leave_traces());
            if best < demand.bar {
                break;
            }
        }
        self.eviction_sample = sample;
        self.note_room_made();
        evicted
    }
}

#[cfg(test)]
mod tests;
