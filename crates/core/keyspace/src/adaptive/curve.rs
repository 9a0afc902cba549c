//! Estimates the misses of a cache with less and with more memory, by miniature simulations (Waldspurger and others, 2017).
//!
//! ```text
//!     the keys whose hash begins with so many zeros --> four small caches with the same policy: 1/2, 1, 2 and 4 times the room
//! ```
//!
//! 1. The sample shrinks as the keys grow, so its memory is fixed.
//! 2. Misses of the sample are set against the reads of all keys. So it matters little whether a very hot key is in the sample.
//! 3. The small caches tell how the misses change. How many there are now is known from the real cache.
//! 4. Clients that miss a key at the same moment wait for one query of their database, so that is one miss.

use super::model::{Model, Round};
use super::traces::Traces;
use super::uses::Uses;
use super::{ADAPTIVE_SHARE, TICKS};
use std::cmp::Reverse;
use std::collections::HashMap;

/// The sizes of the small caches, as multiples of `maxmemory`.
pub const SIZES: [f64; 4] = [0.5, 1.0, 2.0, 4.0];
/// The most keys that the small caches have together, on all cores and at least on each.
const KEYS: (usize, usize) = (4096, 1024);
/// The sample has one key in eight at most.
const LEAST_ZEROS: u32 = 3;
/// Keys that a small cache compares to find its victims.
const COMPARED: usize = 128;
/// Misses of one key within so many milliseconds are one.
const SAME_MISS_MS: u64 = 100;
/// Counts lose half of their weight after so many reads, or after so many for each key if that is more.
const HALF_LIFE: (f64, f64) = (4e6, 32.0);

/// Reads, and the misses among them that a sample lets expect.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Misses {
    reads: f64,
    real: f64,
    simulated: [f64; 4],
}

impl Misses {
    /// Adds those of another core.
    pub fn add(&mut self, other: &Misses) {
        (self.reads, self.real) = (self.reads + other.reads, self.real + other.real);
        self.simulated.iter_mut().zip(other.simulated).for_each(|(sum, more)| *sum += more);
    }

    /// Returns the part of the reads that would miss with each of the [`SIZES`], unless there have been none.
    pub fn ratios(&self) -> Option<[f64; 4]> {
        let [half, same, double, quadruple] = self.simulated;
        let fewer = |misses: f64| if same > misses { self.real * misses / same } else { self.real };
        let misses =
            [self.real + (half - same).max(0.0), self.real, fewer(double), fewer(quadruple.min(double))];
        (self.reads > 0.0).then(|| misses.map(|misses| (misses / self.reads).min(1.0)))
    }
}

/// What the small caches have to know of a value.
#[derive(Clone, Copy)]
pub(super) struct Facts {
    pub bytes: usize,
    pub expiry: Option<u64>,
}

struct Key {
    id: u64,
    facts: Facts,
    /// For each small cache that has the key.
    uses: [Option<Uses>; 4],
}

/// One small cache.
struct Small {
    bytes: usize,
    keys: usize,
    /// The time, in ticks.
    progress: f64,
    model: Model,
    round: Round,
    traces: Traces,
    /// After a search without a victim, the number of keys at which the next one is made.
    searches_at: usize,
}

impl Small {
    fn new() -> Small {
        let (model, round) = (Model::new(0), Round::new(0));
        Small { bytes: 0, keys: 0, progress: 0.0, model, round, traces: Traces::default(), searches_at: 0 }
    }

    fn tick(&self) -> u16 {
        self.progress as u64 as u16
    }

    fn insert(&mut self, id: u64, bytes: usize) -> Uses {
        (self.bytes, self.keys) = (self.bytes + bytes, self.keys + 1);
        self.progress += (f64::from(TICKS) / self.keys as f64).min(1.0);
        let tick = self.tick();
        if self.round.is_over(tick) {
            self.model.learn(&mut self.round, self.keys, tick);
        }
        self.traces.take(id).map_or(Uses { class: 0, tick }, |class| Uses::returned(class, tick))
    }

    fn remove(&mut self, bytes: usize) {
        (self.bytes, self.keys) = (self.bytes - bytes, self.keys - 1);
    }
}

/// The small caches of one core.
pub(super) struct Curve {
    /// With how many zeros the id of a key in the sample begins.
    zeros: u32,
    most_keys: usize,
    only_volatile: bool,
    /// The bytes for keys that this core would have with each of the sizes.
    rooms: [f64; 4],
    keys: Vec<Key>,
    places: HashMap<u64, usize>,
    smalls: [Small; 4],
    /// Keys that were missed and not written yet, and when.
    missed: [(u64, u64); 64],
    misses: Misses,
    /// The reads that `misses` does not have yet.
    reads: u64,
    /// The time of the last read of a key in the sample, unix milliseconds.
    now_ms: u64,
    /// The key at which the next search for victims begins.
    hand: usize,
    compared: Vec<(Reverse<u64>, u64)>,
}

impl Curve {
    pub fn new(only_volatile: bool) -> Curve {
        Curve {
            zeros: LEAST_ZEROS,
            most_keys: KEYS.0,
            only_volatile,
            rooms: [f64::MAX; 4],
            keys: Vec::new(),
            places: HashMap::new(),
            smalls: std::array::from_fn(|_| Small::new()),
            missed: [(0, 0); 64],
            misses: Misses::default(),
            reads: 0,
            now_ms: 0,
            hand: 0,
            compared: Vec::new(),
        }
    }

    /// Sets how many cores share the keys of the node.
    pub fn set_cores(&mut self, cores: u8) {
        self.most_keys = (KEYS.0 / usize::from(cores)).max(KEYS.1);
    }

    /// Sets the bytes that keys have on this core, and how many of `maxmemory` are this core's in all.
    pub fn set_room(&mut self, for_keys: f64, in_all: f64) {
        self.rooms = SIZES.map(|size| (for_keys + (size - 1.0) * in_all).max(0.0));
        let keys = self.smalls[1].keys as f64 * self.weight();
        self.misses.reads += std::mem::take(&mut self.reads) as f64;
        if self.misses.reads > 2.0 * HALF_LIFE.0.max(HALF_LIFE.1 * keys) {
            let Misses { reads, real, simulated } = &mut self.misses;
            simulated.iter_mut().chain([reads, real]).for_each(|count| *count /= 2.0);
        }
    }

    pub fn misses(&self) -> Misses {
        Misses { reads: self.misses.reads + self.reads as f64, ..self.misses }
    }

    pub fn forget_misses(&mut self) {
        (self.misses, self.reads) = (Misses::default(), 0);
    }

    /// Empties the small caches.
    pub fn forget_keys(&mut self) {
        self.retain(|_| false);
        self.zeros = LEAST_ZEROS;
    }

    /// Returns whether a key is in the sample.
    #[inline]
    pub fn has(&self, id: u64) -> bool {
        id.leading_zeros() >= self.zeros
    }

    /// Returns for how many keys each one of the sample stands.
    fn weight(&self) -> f64 {
        (1_u64 << self.zeros) as f64
    }

    /// Notes a read of any key. `found` tells of its value in the real cache, if it has one.
    #[inline]
    pub fn note_read(&mut self, id: u64, now_ms: u64, found: impl FnOnce() -> Option<Facts>) {
        self.reads += 1;
        if self.has(id) {
            self.simulate_read(id, now_ms, found());
        }
    }

    #[cold]
    fn simulate_read(&mut self, id: u64, now_ms: u64, found: Option<Facts>) {
        self.now_ms = now_ms;
        let mut weight = self.weight();
        if found.is_none() {
            let missed = &mut self.missed[id as usize % 64];
            match missed.0 == id && now_ms.abs_diff(missed.1) < SAME_MISS_MS {
                true => weight = 0.0,
                false => *missed = (id, now_ms),
            }
            self.misses.real += weight;
            if self
                .places
                .get(&id)
                .is_some_and(|&at| self.keys[at].facts.expiry.is_some_and(|at| at < now_ms))
            {
                self.note_removed(id);
            }
        }
        let mut key = self.places.get(&id).map(|&at| &mut self.keys[at]);
        for (size, small) in self.smalls.iter_mut().enumerate() {
            match key.as_mut().and_then(|key| key.uses[size].as_mut()) {
                Some(uses) => {
                    small.round.note_hit(*uses, small.tick());
                    *uses = uses.used(small.tick(), || self.reads);
                }
                None => self.misses.simulated[size] += weight,
            }
        }
        found.into_iter().for_each(|facts| self.note_stored(id, facts));
    }

    /// Notes that a key of the sample has this value. Small caches that lack the key get it.
    #[cold]
    pub fn note_stored(&mut self, id: u64, facts: Facts) {
        self.missed[id as usize % 64] = (0, 0);
        let at = *self.places.entry(id).or_insert_with(|| {
            self.keys.push(Key { id, facts, uses: [None; 4] });
            self.keys.len() - 1
        });
        let key = &mut self.keys[at];
        let before = std::mem::replace(&mut key.facts, facts);
        for (small, uses) in self.smalls.iter_mut().zip(&mut key.uses) {
            match uses {
                Some(_) => small.bytes = small.bytes + facts.bytes - before.bytes,
                None => *uses = Some(small.insert(id, facts.bytes)),
            }
        }
        (0..SIZES.len()).for_each(|size| self.make_room(size));
        if self.keys.len() > self.most_keys && self.zeros < 63 {
            self.zeros += 1;
            let zeros = self.zeros;
            self.retain(|key| key.id.leading_zeros() >= zeros);
        }
    }

    /// Notes that a key of the sample is deleted, whether the real cache had it or not.
    #[cold]
    pub fn note_removed(&mut self, id: u64) {
        (0..SIZES.len()).for_each(|size| self.remove(id, size));
    }

    fn make_room(&mut self, size: usize) {
        while self.smalls[size].bytes as f64 * self.weight() > self.rooms[size] {
            let Curve { smalls, keys, compared, hand, only_volatile, now_ms, .. } = self;
            let small = &mut smalls[size];
            if small.keys < small.searches_at {
                return;
            }
            let tick = small.tick();
            for _ in 0..keys.len() {
                // Neighbours have come at the same time, so the hand takes long steps.
                *hand = (*hand + 7919) % keys.len();
                let Key { id, facts, uses } = keys[*hand];
                let Some(uses) = uses[size].filter(|_| facts.expiry.is_some() || !*only_volatile) else {
                    continue;
                };
                small.round.note_sampled(uses, tick);
                let is_over = facts.expiry.is_some_and(|at| at < *now_ms);
                let merit = if is_over { u64::MAX } else { small.model.costs.merit(uses, tick, facts.bytes) };
                compared.push((Reverse(merit), id));
                if compared.len() == COMPARED {
                    break;
                }
            }
            small.searches_at = if compared.is_empty() { small.keys + small.keys / 8 + 1 } else { 0 };
            small.traces.fit(2 * small.keys);
            compared.sort_unstable();
            let mut victims = std::mem::take(compared);
            victims.truncate(victims.len().div_ceil(ADAPTIVE_SHARE).min(1 + small.keys / 32));
            for (_, id) in victims.drain(..) {
                let uses = self.keys[self.places[&id]].uses[size].expect("it was compared");
                self.smalls[size].traces.leave(id, uses.class);
                self.remove(id, size);
            }
            self.compared = victims;
            // The values have grown, or the room has shrunk: a larger sample fits.
            if size + 1 == SIZES.len() && self.keys.len() < self.most_keys / 8 && self.zeros > LEAST_ZEROS {
                self.zeros -= 1;
            }
        }
    }

    /// Takes a key out of one small cache, and forgets it if that was the last.
    fn remove(&mut self, id: u64, size: usize) {
        let Some(&at) = self.places.get(&id) else { return };
        let key = &mut self.keys[at];
        key.uses[size].take().inspect(|_| self.smalls[size].remove(key.facts.bytes));
        if key.uses == [None; 4] {
            self.keys.swap_remove(at);
            self.places.remove(&id);
            self.keys.get(at).and_then(|moved| self.places.insert(moved.id, at));
        }
    }

    fn retain(&mut self, stays: impl Fn(&Key) -> bool) {
        let gone: Vec<u64> = self.keys.iter().filter(|key| !stays(key)).map(|key| key.id).collect();
        gone.into_iter().for_each(|id| self.note_removed(id));
        self.smalls.iter_mut().for_each(|small| small.searches_at = 0);
    }
}
