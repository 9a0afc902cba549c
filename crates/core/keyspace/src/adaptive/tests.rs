//! The misses of a full cache on generated loads, beside those of LRU and LFU.

use super::*;
use crate::{Access, Demand, Expired, ExpiryChange, Form, NewValue, Setup, Touch, Victims, View, Worth};

const NOW_MS: u64 = 1_700_000_000_000;
/// About so many keys fit, with values of so many bytes.
const KEYS: u64 = 3_000;
const VALUE: usize = 1_000;
const REQUESTS: u64 = 150_000;

#[derive(Clone, Copy)]
struct Policy(Touch, Worth);

const ADAPTIVE: Policy = Policy(Touch::Adaptive, Worth::Hits);
const LRU: Policy = Policy(Touch::Lru, Worth::Recency);
const LFU: Policy =
    Policy(Touch::Lfu { log_factor: 10, decay_minutes: 0 }, Worth::Frequency { decay_minutes: 0 });

struct Cache {
    keys: Keyspace,
    policy: Policy,
    limit: i64,
    now_ms: u64,
    size_of: fn(u64) -> usize,
}

impl Cache {
    fn new(policy: Policy, limit: i64) -> Cache {
        let keys = Keyspace::new(Setup { core: 0, cores: 1, databases: 1, hash_seed: 5 });
        let mut cache = Cache { keys, policy: LRU, limit, now_ms: NOW_MS, size_of: |_| VALUE };
        cache.switch(policy);
        cache
    }

    fn switch(&mut self, policy: Policy) {
        self.keys.set_adaptive((policy.1 == Worth::Hits).then_some(false), AccessClock::lru(self.now_ms));
        self.keys.set_room(self.limit, self.limit);
        self.policy = policy;
    }

    fn view(&mut self) -> View<'_> {
        View::new(&mut self.keys, 0, self.now_ms, Access { touch: self.policy.0, expired: Expired::Remove })
    }

    fn set(&mut self, number: u64) {
        let (name, value) = (number.to_string(), vec![0; (self.size_of)(number)]);
        let mut view = self.view();
        view.set(&view.locate(name.as_bytes()), NewValue::Copy(&value, Form::Raw), ExpiryChange::Clear);
        let demand = Demand { bytes: self.keys.memory().used - self.limit, steps: usize::MAX, bar: 0 };
        let victims = Victims { worth: self.policy.1, only_volatile: false };
        self.keys.evict(victims, self.now_ms, demand, |_| true, |_, _| {});
        while self.keys.background(1_000) {}
    }

    /// Reads a key, and writes it if it is missing. Returns whether it was.
    fn misses(&mut self, number: u64) -> bool {
        self.now_ms += 100;
        let (name, mut view) = (number.to_string(), self.view());
        let is_missing = view.find(&view.locate(name.as_bytes())).is_none();
        if is_missing {
            self.set(number);
        }
        is_missing
    }

    fn replay(&mut self, load: impl Fn(u64) -> u64) -> f64 {
        (0..REQUESTS).filter(|&at| self.misses(load(at))).count() as f64 / REQUESTS as f64
    }

    fn counter(&self, number: u64) -> Option<u8> {
        let name = number.to_string();
        let entry = self.keys.find(0, self.keys.locate(name.as_bytes()), name.as_bytes())?;
        Some(entry.clock().adaptive_counter())
    }
}

const LIMIT: i64 = KEYS as i64 * 1_200;

/// Returns a number below one that looks random.
fn uniform(at: u64) -> f64 {
    (crate::hash(1, &at.to_le_bytes()) >> 11) as f64 / (1_u64 << 53) as f64
}

/// Returns the nth of 50,000 keys with a probability near 1 / n^exponent.
fn zipf(exponent: f64, at: u64) -> u64 {
    let power = 1.0 - exponent;
    (1.0 + uniform(at) * (50_000_f64.powf(power) - 1.0)).powf(1.0 / power) as u64
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn no_load_has_many_more_misses_than_with_lru_or_lfu() {
    type Load = fn(u64) -> u64;
    let loads: [(&str, Load); 8] = [
        ("Zipf 0.7", |at| zipf(0.7, at)),
        ("Zipf 1.2", |at| zipf(1.2, at)),
        ("a steady scan", |at| if at % 3 == 0 { 100_000 + at } else { zipf(0.99, at) }),
        ("whole scans", |at| if at / 12_000 % 3 == 2 { 100_000 + at } else { zipf(0.99, at) }),
        ("a short loop", |at| at % (KEYS * 3 / 2)),
        ("a long loop", |at| at % (KEYS * 4)),
        ("a set that jumps", |at| at / 30_000 * 100_000 + zipf(0.99, at)),
        ("a set that slides", |at| at / 10 + (uniform(at) * KEYS as f64 * 0.8) as u64),
    ];
    for (name, load) in loads {
        let [adaptive, lru, lfu] = [ADAPTIVE, LRU, LFU].map(|policy| Cache::new(policy, LIMIT).replay(load));
        assert!(adaptive <= 1.03 * lru.min(lfu), "{name}: {adaptive} beside {lru} and {lfu}");
    }
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn large_values_have_to_bring_more_hits() {
    let [adaptive, lru, lfu] = [ADAPTIVE, LRU, LFU].map(|policy| {
        let size_of = |key: u64| (100.0 * 1000_f64.powf(uniform(!key))) as usize;
        Cache { size_of, ..Cache::new(policy, 8 * LIMIT) }.replay(|at| zipf(0.99, at))
    });
    assert!(adaptive <= 0.9 * lru.min(lfu), "{adaptive} beside {lru} and {lfu}");
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn the_estimate_is_near_the_misses_with_that_memory() {
    let mut cache = Cache::new(ADAPTIVE, LIMIT);
    cache.replay(|at| zipf(0.8, at));
    for (estimate, size) in cache.keys.misses().ratios().expect("there were reads").into_iter().zip(SIZES) {
        let real = Cache::new(ADAPTIVE, (LIMIT as f64 * size) as i64).replay(|at| zipf(0.8, at));
        assert!((estimate - real).abs() < 0.03, "{size} times: {estimate} for {real}");
    }
    cache.switch(LRU);
    assert_eq!(cache.keys.misses().ratios(), None);
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn the_misses_stay_the_same_when_the_clock_wraps() {
    let [usual, wrapping] = [NOW_MS, (0xFF_FFFF - 500 * 256) * 1_000].map(|now_ms| {
        let mut cache = Cache { now_ms, ..Cache::new(LRU, LIMIT) };
        cache.switch(ADAPTIVE);
        cache.replay(|at| zipf(0.9, at))
    });
    assert_eq!(usual, wrapping);
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn a_key_keeps_what_it_has_earned_through_an_overwrite_and_an_eviction() {
    let mut cache = Cache::new(ADAPTIVE, LIMIT);
    for number in 0..3 * KEYS {
        cache.set(number + 1);
        if number % 500 == 0 {
            cache.misses(0);
        }
    }
    cache.set(0);
    assert_eq!(cache.counter(0), Some(13));
    let gone: Vec<u64> = (KEYS..3 * KEYS).filter(|&number| cache.counter(number).is_none()).collect();
    let mut is_known = |number: &&u64| cache.misses(**number) && cache.counter(**number) == Some(7);
    assert!(gone[gone.len() - 100..].iter().filter(|number| is_known(number)).count() > 50);
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn keys_in_use_outlast_a_change_from_lru() {
    let mut cache = Cache::new(LRU, LIMIT);
    (0..2 * KEYS).for_each(|number| cache.set(number));
    cache.now_ms += 86_400_000;
    (0..KEYS / 10).for_each(|number| assert!(cache.misses(number) || cache.counter(number).is_some()));
    cache.switch(ADAPTIVE);
    (0..KEYS / 4).for_each(|number| cache.set(2 * KEYS + number));
    let left = (0..KEYS / 10).filter(|&number| cache.counter(number).is_some()).count() as u64;
    assert!(left > KEYS / 11, "{left}");
}

#[test]
fn a_key_with_the_clock_of_lru_counts_as_new() {
    let mut cache = Cache::new(LRU, LIMIT);
    cache.now_ms += 100_000;
    cache.set(1);
    cache.switch(ADAPTIVE);
    assert_eq!(cache.counter(1), Some(5));
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn the_traces_give_way_to_a_lower_limit() {
    let mut cache = Cache::new(ADAPTIVE, LIMIT);
    (0..3 * KEYS).for_each(|number| cache.set(number));
    let bytes = |cache: &Cache| cache.keys.adaptive.as_ref().expect("the policy").bytes();
    assert!(bytes(&cache) > KEYS as i64);
    cache.keys.set_room(6_400, 6_400);
    assert_eq!(bytes(&cache), 100);
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn a_large_value_is_not_evicted_to_make_room_for_itself() {
    let mut cache = Cache::new(ADAPTIVE, LIMIT);
    cache.size_of = |number| if number % 500 == 499 { 300 * VALUE } else { VALUE };
    for number in 0..5 * KEYS {
        cache.set(number);
        assert!(number % 500 != 499 || cache.counter(number).is_some(), "{number}");
    }
}

/// Keys from this number on have large values.
const LARGE: u64 = 1 << 30;

/// Returns a full cache of small keys, in which the large ones have so many bytes.
fn with_large_keys<const BYTES: usize>() -> Cache {
    let mut cache = Cache::new(ADAPTIVE, LIMIT / 2);
    cache.size_of = |number| if number >= LARGE { BYTES } else { VALUE / 5 };
    (0..20_000).for_each(|at| _ = cache.misses(zipf(0.7, at)));
    cache
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn a_large_key_stays_while_it_is_busy_and_through_a_pause() {
    let mut cache = with_large_keys::<{ LIMIT as usize / 10 }>();
    cache.set(LARGE);
    for at in 20_000..40_000 {
        assert!(!cache.misses(LARGE), "{at}");
        cache.misses(zipf(0.7, at));
    }
    cache.set(LARGE);
    (100_000..100_000 + KEYS).for_each(|number| cache.set(number));
    assert!(cache.counter(LARGE).is_some());
    (200_000..200_000 + 20 * KEYS).for_each(|number| cache.set(number));
    assert!(cache.counter(LARGE).is_none(), "a key that nobody uses goes in the end");
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn fresh_large_values_stay_until_they_are_read() {
    for (mut cache, later) in [(with_large_keys::<30_000>(), 4), (with_large_keys::<3_000>(), 20)] {
        for number in 0..300 {
            cache.set(LARGE + number);
            (0..20).for_each(|at| _ = cache.misses(zipf(0.7, number * 20 + at)));
            assert!(number < later || !cache.misses(LARGE + number - later), "{number}");
        }
    }
}

#[test]
#[cfg_attr(miri, ignore = "it takes its many keys, and nothing unsafe")]
fn large_values_that_nobody_reads_leave_the_keys_in_use() {
    let mut cache = with_large_keys::<30_000>();
    (0..300).for_each(|number| cache.set(LARGE + number));
    assert!((1..=50).filter(|&number| cache.counter(number).is_some()).count() >= 48);
}

#[test]
#[cfg_attr(miri, ignore = "it computes for long, and runs nothing unsafe")]
fn time_that_passes_for_bytes_hardly_ages_what_was_learned() {
    let [by_keys, by_bytes] = [0.0, 8.0].map(|grown| {
        let (mut model, mut round) = (Model::new(0), Round::new(0));
        let busy = Uses { class: 2, tick: 0 };
        (0..1_000).for_each(|_| round.note_hit(busy, 0));
        for now in (8..=2_400).step_by(8) {
            round.note_sampled(Uses { class: 0, tick: now }, now);
            model.note_grown(grown);
            model.learn(&mut round, 100, now);
        }
        model.costs.merit(busy, 0, 1)
    });
    assert!(10 * by_bytes < by_keys, "{by_bytes} and {by_keys}");
}
