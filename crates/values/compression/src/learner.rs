//! Decides when a node needs a new dictionary, and collects the samples for it from all cores.
//!
//! ```text
//!     idle --due--> sampling --each slice has had a round--> training, on a control thread --> idle
//! ```
//!
//! 1. A dictionary is due when an eighth of the data is new. After attempts that have gained nothing, the next ones wait longer.
//! 2. The samples are the values whose keys draw the lowest numbers. So they stand for all data, and no key counts twice.
//! 3. A new dictionary is adopted if it is clearly better on samples that it was not made of. All values then change to it. So a
//!    node that learns from the same data anew, as after a restart, needs no more memory.
//! 4. A *stale* dictionary is replaced even by a worse one, or by none: after a day, and when FLUSHDB has left a core no keys.

use crate::codec::{Effort, append_frame, looks_random};
use crate::shelf::{Dictionary, DictionaryId, Shelf};
use crate::time::measured;
use crate::train::{Samples, train};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The bytes of all samples, and of one, at most.
const SAMPLED: usize = 4 << 20;
const LONGEST_SAMPLE: usize = 8 << 10;
/// Fewer samples make no dictionary.
const LEAST_SAMPLES: usize = 100;
/// One of so many samples is kept back to judge the new dictionary.
const KEPT_BACK: usize = 8;
/// The new dictionary has to save one of so many bytes.
const GAIN: usize = 32;
/// So many bytes have to be new at least.
const LEAST_NEW: u64 = 256 << 10;
/// The wait after an attempt doubles so often.
const MOST_MISSES: u32 = 6;
/// About how long a training takes.
const TRAINING_NS: u64 = 100_000_000;
const STALE_AFTER_MS: u64 = 24 * 3_600_000;

/// Mixes the bits of a number (splitmix64).
pub(crate) fn mix(number: u64) -> u64 {
    let mixed = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}

/// How soon a node needs a dictionary for new data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
    /// The node can wait after attempts that have gained nothing.
    Usual,
    /// The node is short of memory.
    Pressing,
    /// The node is loading, and tries again each time that its data has doubled.
    Loading,
}

/// The samples so far, each with the number that its key has drawn.
#[derive(Default)]
struct Pool {
    bytes: Vec<u8>,
    samples: Vec<(u64, Range<usize>)>,
}

impl Pool {
    /// Removes the samples that have not drawn less than `bar`.
    fn keep_below(&mut self, bar: u64) {
        let mut end = 0;
        self.samples.retain(|(draw, _)| *draw < bar);
        for (_, range) in &mut self.samples {
            self.bytes.copy_within(range.clone(), end);
            *range = end..end + range.len();
            end = range.end;
        }
        self.bytes.truncate(end);
    }
}

#[derive(Default)]
struct State {
    /// Counts the attempts. Samples and dictionaries of an earlier one are dropped.
    attempt: u64,
    pool: Pool,
    /// The bytes of the values that the latest sampling has passed.
    passed: u64,
    misses: u32,
    /// When the last attempt has begun, and the one that has made the current dictionary.
    begun_ms: u64,
    adopted_ms: u64,
    is_stale: bool,
}

/// The dictionaries of a node, and the search for a better one.
#[derive(Default)]
pub struct Learner {
    /// The dictionaries.
    pub shelf: Shelf,
    state: Mutex<State>,
    /// The bytes of the values that are new since the last attempt has begun.
    new: AtomicU64,
    /// The slices whose samples are missing, and the number below which a key has to draw.
    missing: AtomicU64,
    bar: AtomicU64,
    is_asked: AtomicBool,
    is_busy: AtomicBool,
    /// The cores that could free memory by compression, one bit each.
    unsettled: AtomicU64,
}

/// A round of a core in which it collects samples.
#[derive(Clone, Copy, Debug)]
pub struct Sampling {
    attempt: u64,
    /// The bytes of the values that the round has passed.
    pub passed: u64,
}

impl Learner {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that values of so many bytes have come.
    pub fn handle_new(&self, bytes: u64) {
        self.new.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Makes the next attempt due at once.
    pub fn ask(&self) {
        self.is_asked.store(true, Ordering::Release);
    }

    /// Rule 4: has the dictionary replaced soon by one that is learned from now on.
    pub fn make_stale(&self) {
        let mut state = self.state();
        self.end_attempt(&mut state);
        state.is_stale = self.shelf.current() != DictionaryId::NONE;
    }

    /// Drops the dictionary and all samples. Values that need a dictionary keep it until they are freed.
    pub fn forget(&self) {
        let mut state = self.state();
        self.end_attempt(&mut state);
        *state = State { attempt: state.attempt, ..State::default() };
        self.is_asked.store(false, Ordering::Release);
        self.shelf.replace(None);
    }

    /// Stops learning. The dictionary goes with the last value that needs it.
    pub fn stop(&self) {
        if !self.shelf.is_current_used() {
            self.forget();
        } else if self.is_busy() {
            self.end_attempt(&mut self.state());
        }
    }

    fn end_attempt(&self, state: &mut State) {
        (state.attempt, state.pool) = (state.attempt + 1, Pool::default());
        self.missing.store(0, Ordering::Relaxed);
        self.is_busy.store(false, Ordering::Release);
    }

    /// Begins an attempt if one is due. The node has these `slices`.
    pub fn begin_if_due(&self, now_ms: u64, slices: u64, urgency: Urgency) {
        let mut state = self.state();
        state.is_stale |=
            self.shelf.current() != DictionaryId::NONE && now_ms.abs_diff(state.adopted_ms) > STALE_AFTER_MS;
        let has_waited = urgency != Urgency::Usual || now_ms.abs_diff(state.begun_ms) >= 1000 << state.misses;
        let enough = if urgency == Urgency::Loading { state.passed } else { state.passed / 8 };
        let has_changed = self.new.load(Ordering::Relaxed) >= enough.max(LEAST_NEW);
        let is_asked = self.is_asked.load(Ordering::Acquire);
        if self.is_busy() || !(is_asked || has_waited && (has_changed || state.is_stale)) {
            return;
        }
        (state.attempt, state.begun_ms, state.passed) = (state.attempt + 1, now_ms, 0);
        self.new.store(0, Ordering::Relaxed);
        self.bar.store(u64::MAX, Ordering::Relaxed);
        self.missing.store(slices, Ordering::Relaxed);
        self.is_busy.store(true, Ordering::Release);
        self.is_asked.store(false, Ordering::Release);
    }

    /// Returns whether an attempt is under way.
    pub fn is_busy(&self) -> bool {
        self.is_busy.load(Ordering::Acquire)
    }

    /// Returns whether the samples of one of these slices are missing.
    pub fn misses(&self, slices: u64) -> bool {
        self.missing.load(Ordering::Relaxed) & slices != 0
    }

    /// Returns the sampling for a round over these slices, if it is wanted.
    pub fn begin_round(&self, slices: u64) -> Option<Sampling> {
        let state = self.state();
        self.misses(slices).then_some(Sampling { attempt: state.attempt, passed: 0 })
    }

    /// Returns the number that the key with this hash draws, if its value is wanted as a sample.
    #[inline]
    pub fn draw(&self, sampling: &Sampling, hash: u64) -> Option<u64> {
        Some(mix(hash.wrapping_add(sampling.attempt))).filter(|&draw| draw < self.bar.load(Ordering::Relaxed))
    }

    /// Adds a sample whose key has drawn this number.
    pub fn add_sample(&self, sampling: &Sampling, draw: u64, value: &[u8]) {
        let sample = &value[..value.len().min(LONGEST_SAMPLE)];
        if looks_random(sample) {
            return;
        }
        let mut state = self.state();
        if state.attempt != sampling.attempt || !self.misses(u64::MAX) {
            return;
        }
        let (pool, mut bar) = (&mut state.pool, self.bar.load(Ordering::Relaxed));
        while pool.bytes.len() + sample.len() > SAMPLED {
            bar /= 2;
            self.bar.store(bar, Ordering::Relaxed);
            pool.keep_below(bar);
        }
        if draw < bar {
            // Only the pages that are written take memory.
            pool.bytes.reserve_exact(SAMPLED - pool.bytes.len());
            pool.samples.push((draw, pool.bytes.len()..pool.bytes.len() + sample.len()));
            pool.bytes.extend_from_slice(sample);
        }
    }

    /// Ends the round of a core that has these slices. Returns the training if these were the last ones. With `is_test`, any samples
    /// become the dictionary as they are.
    pub fn end_round(self: &Arc<Self>, sampling: Sampling, slices: u64, is_test: bool) -> Option<Training> {
        let mut state = self.state();
        if state.attempt != sampling.attempt || !self.misses(slices) {
            return None;
        }
        state.passed += sampling.passed;
        let is_complete = self.missing.fetch_and(!slices, Ordering::Relaxed) & !slices == 0;
        is_complete.then(|| Training {
            learner: Arc::clone(self),
            attempt: state.attempt,
            pool: std::mem::take(&mut state.pool),
            is_test,
        })
    }

    /// Sets whether a core could free memory by compression.
    pub fn set_unsettled(&self, core: u8, is_unsettled: bool) {
        if (self.unsettled.load(Ordering::Relaxed) >> core & 1 == 1) != is_unsettled {
            self.unsettled.fetch_xor(1 << core, Ordering::Relaxed);
        }
    }

    /// Returns whether compression may soon free memory. An attempt counts only if it is the first, or if it `may_gain_much`.
    pub fn may_free_memory(&self, may_gain_much: bool) -> bool {
        // In this order, because each of them is set before the one to its left is cleared.
        let is_learning = self.is_asked.load(Ordering::Acquire) || self.is_busy();
        is_learning && (may_gain_much || self.shelf.current() == DictionaryId::NONE)
            || self.unsettled.load(Ordering::Relaxed) != 0
    }
}

/// The work of making a dictionary. It takes about a tenth of a second, so it is not for a data core.
pub struct Training {
    learner: Arc<Learner>,
    attempt: u64,
    pool: Pool,
    is_test: bool,
}

impl std::fmt::Debug for Training {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a training with {} samples", self.pool.samples.len())
    }
}

impl Training {
    /// Makes a dictionary, and adopts it if rule 3 or 4 says so.
    pub fn run(mut self) {
        self.pool.samples.sort_unstable_by_key(|(draw, _)| *draw);
        self.pool.samples.dedup_by_key(|(draw, _)| *draw);
        let (new, is_better) = measured(TRAINING_NS, || self.make());
        let mut state = self.learner.state();
        if state.attempt != self.attempt {
            return;
        }
        if (is_better || state.is_stale) && self.learner.shelf.replace(new) {
            (state.misses, state.adopted_ms, state.is_stale) = (0, state.begun_ms, false);
            // No core has seen the new dictionary yet. Core 0 never parks, and stands for all until it has.
            self.learner.unsettled.fetch_or(1, Ordering::Relaxed);
        } else if self.pool.samples.len() >= LEAST_SAMPLES {
            state.misses = (state.misses + 1).min(MOST_MISSES);
        }
    }

    /// Returns a new dictionary, and whether it is clearly better than the current one.
    fn make(&self) -> (Option<Dictionary>, bool) {
        let Pool { bytes, samples } = &self.pool;
        if self.is_test {
            // A first byte of its own keeps zstd from taking the samples for a dictionary with tables.
            return (Some(Dictionary::new(&[b"ringslot", &bytes[..bytes.len().min(1024)]].concat())), true);
        }
        let part = |is_kept_back: bool| {
            let chosen =
                samples.iter().enumerate().filter(move |(at, _)| (at % KEPT_BACK == 0) == is_kept_back);
            chosen.map(|(_, (_, range))| &bytes[range.clone()])
        };
        let trained = (samples.len() >= LEAST_SAMPLES).then(|| train(&Samples::of(part(false)))).flatten();
        let Some(new) = trained.map(|bytes| Dictionary::new(&bytes)) else { return (None, false) };
        let size_with = |dictionary: Option<&Dictionary>| -> usize {
            part(true)
                .map(|sample| {
                    append_frame(sample, dictionary, Effort::Quick, &mut Vec::new()).min(sample.len())
                })
                .sum()
        };
        let before = self.learner.shelf.with_current(size_with);
        let is_better = size_with(Some(&new)) < before - before / GAIN;
        (Some(new), is_better)
    }
}

impl Drop for Training {
    /// Ends the attempt, also if the training has never run.
    fn drop(&mut self) {
        let mut state = self.learner.state();
        if state.attempt == self.attempt {
            self.learner.end_attempt(&mut state);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::{session, token};

    fn order(seed: u64) -> Vec<u8> {
        format!(
            "<order currency='EUR' state='shipped' carrier='parcel service' reference='{}'/>",
            token(seed)
        )
        .into_bytes()
    }

    /// Lets two cores sample 3,000 values, if an attempt is due.
    fn sample(learner: &Arc<Learner>, now_ms: u64, value: fn(u64) -> Vec<u8>) -> Option<Training> {
        learner.begin_if_due(now_ms, 0b11, Urgency::Usual);
        let mut trainings = [0b01, 0b10].into_iter().filter_map(|slices| {
            let sampling = learner.begin_round(slices)?;
            for key in (0..1500).map(|at| 2 * at + slices) {
                learner.add_sample(&sampling, learner.draw(&sampling, key)?, &value(key));
            }
            learner.end_round(sampling, slices, false)
        });
        trainings.next()
    }

    fn learns(learner: &Arc<Learner>, now_ms: u64, value: fn(u64) -> Vec<u8>) -> bool {
        let before = learner.shelf.changes();
        learner.handle_new(LEAST_NEW);
        sample(learner, now_ms, value).expect("an attempt is due").run();
        assert!(!learner.is_busy());
        learner.shelf.changes() != before
    }

    #[test]
    fn a_dictionary_is_replaced_when_the_data_has_changed_or_it_is_old() {
        let learner = Arc::<Learner>::default();
        assert!(sample(&learner, 10_000, session).is_none(), "nothing is new");
        assert!(learns(&learner, 10_000, session));
        assert!(!learns(&learner, 11_000, session));
        learner.handle_new(LEAST_NEW);
        assert!(sample(&learner, 12_000, order).is_none(), "the wait has doubled");
        assert!(learns(&learner, 13_000, order));
        assert!(learns(&learner, 14_000 + STALE_AFTER_MS, order));
        assert_eq!(learner.shelf.count(), 1);
    }

    #[test]
    fn nothing_is_learned_from_samples_of_flushed_keys() {
        let learner = Arc::<Learner>::default();
        assert!(learns(&learner, 10_000, session));
        learner.ask();
        let training = sample(&learner, 10_000, order).expect("it was asked for");
        learner.forget();
        training.run();
        assert_eq!(learner.shelf.count(), 0);
    }

    #[test]
    fn samples_are_bounded_and_come_from_the_whole_round() {
        let learner = Arc::<Learner>::default();
        learner.ask();
        learner.begin_if_due(0, 1, Urgency::Usual);
        let sampling = learner.begin_round(1).expect("it was asked for");
        for key in 0..20_000 {
            if let Some(draw) = learner.draw(&sampling, key) {
                learner.add_sample(&sampling, draw, &[u8::from(key < 10_000); 1000]);
            }
        }
        let bytes = learner.end_round(sampling, 1, false).expect("the only slice").pool.bytes.clone();
        let early = bytes.iter().filter(|&&byte| byte == 1).count();
        assert!(
            (SAMPLED / 2..=SAMPLED).contains(&bytes.len())
                && early.abs_diff(bytes.len() / 2) < bytes.len() / 10
        );
        assert!(!learner.is_busy(), "a training that is dropped ends the attempt");
    }
}
