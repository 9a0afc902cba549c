//! The adaptive policy of eviction: keys go that bring the fewest hits for their bytes, as far as the past tells.
//!
//! ```text
//!     a hit --> the key's class and tick (uses.rs), and a count of this core --each round--> the node's model (model.rs)
//!     eviction --> a sample, judged by the core's copy of the model's costs --> traces of the victims (traces.rs)
//!     a large key --> spared while it is in use, and judged by its own hits (large.rs)
//!     a sample of all keys --> the misses with other amounts of memory (curve.rs)
//! ```
//!
//! 1. Time is counted in work: a tick passes when the node has inserted 1/256 as many keys as may be evicted, or when a full
//!    node has grown by 1/256 of its bytes, whichever comes first.
//! 2. The cores share the time and the model, so their merits can be compared. A read touches nothing that is shared.

mod curve;
mod large;
mod model;
#[cfg(test)]
mod tests;
mod traces;
mod uses;

pub use curve::{Misses, SIZES};

use crate::evict::ADAPTIVE_SHARE;
use crate::keyspace::Keyspace;
use crate::place::Place;
use crate::record::Record;
use crate::value::AccessClock;
use curve::{Curve, Facts};
use large::{Growth, Large};
use model::{Costs, Model, Round};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use traces::Traces;
use uses::Uses;

/// How many ticks pass while as many keys are inserted as there are.
const TICKS: u16 = 256;
/// The node's time has so many bits below a tick.
const FRACTION: u32 = 32;
/// There are so many traces for each key, but they take at most one of so many parts of the keys' memory.
const TRACES_A_KEY: usize = 2;
const TRACES_PART: usize = 64;
/// What the cores of a node share.
#[derive(Default)]
pub(crate) struct Shared {
    /// How many keys may be evicted, as far as the cores have told it.
    keys: AtomicI64,
    time: AtomicU64,
    /// There is a model while a core has the policy.
    model: Mutex<Option<(Box<Model>, u8)>>,
}

/// The policy on one core.
pub(crate) struct Adaptive {
    shared: Arc<Shared>,
    only_volatile: bool,
    tick: u16,
    /// How many keys this core has told, how many it has inserted since, and after how many it tells again.
    keys: usize,
    inserted: u64,
    tells_after: u64,
    round: Round,
    costs: Costs,
    traces: Traces,
    /// The id and the class of each victim that has no trace yet.
    victims: Vec<(u64, u32)>,
    has_evicted: bool,
    large: Large,
    growth: Growth,
    curve: Curve,
}

/// Returns a number for a key that has nothing to do with its place in a table.
#[inline]
fn id_of(db: u16, place: Place) -> u64 {
    let mixed = (place.hash ^ u64::from(db)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed ^ mixed >> 32
}

#[inline]
fn bytes_of(record: Record) -> usize {
    if record.is_boxed() { record.entry().memory() } else { record.size() }
}

/// Returns how many traces there may be beside keys with so many bytes.
fn most_traces(bytes: i64) -> usize {
    bytes.max(0) as usize / TRACES_PART / size_of::<u16>()
}

fn facts_of(record: Record) -> Facts {
    Facts { bytes: record.entry().memory(), expiry: record.expiry() }
}

impl Adaptive {
    /// If this is the first core with the policy, the node's time begins at `tick`.
    fn new(shared: &Arc<Shared>, only_volatile: bool, tick: u16) -> Adaptive {
        let mut of_node = shared.model.lock().unwrap_or_else(PoisonError::into_inner);
        let (model, users) = of_node.get_or_insert_with(|| {
            shared.time.store(u64::from(tick) << FRACTION, Relaxed);
            (Box::new(Model::new(tick)), 0)
        });
        *users += 1;
        let tick = (shared.time.load(Relaxed) >> FRACTION) as u16;
        Adaptive {
            shared: Arc::clone(shared),
            only_volatile,
            tick,
            keys: 0,
            inserted: 0,
            tells_after: 1,
            round: Round::new(tick),
            costs: model.costs.clone(),
            traces: Traces::default(),
            victims: Vec::new(),
            has_evicted: false,
            large: Large::default(),
            growth: Growth::default(),
            curve: Curve::new(only_volatile),
        }
    }

    /// Returns how good it is that a key of a sample goes.
    #[inline(always)]
    pub fn judge(&mut self, record: Record) -> u64 {
        let (uses, tick) = (Uses::of(record.clock()), self.tick);
        self.round.note_sampled(uses, tick);
        let bytes = bytes_of(record);
        self.large.merit(self.costs.merit(uses, tick, bytes), record, bytes, tick)
    }

    #[inline]
    pub fn note_evicted(&mut self, db: u16, place: Place, record: Record) {
        self.traces.prefetch(id_of(db, place));
        self.victims.push((id_of(db, place), Uses::of(record.clock()).class));
    }

    /// Leaves the traces of a sample's victims. Their places have been fetched meanwhile.
    pub fn leave_traces(&mut self) {
        self.has_evicted |= !self.victims.is_empty();
        self.victims.drain(..).for_each(|(id, class)| self.traces.leave(id, class));
    }

    /// Prefetches the trace of a key that is about to be inserted.
    #[inline]
    pub fn prefetch_trace(&mut self, db: u16, place: Place) {
        self.traces.prefetch(id_of(db, place));
    }

    /// Returns how many bytes count for `maxmemory`.
    pub fn bytes(&self) -> i64 {
        self.traces.bytes() as i64
    }
}

impl Drop for Adaptive {
    fn drop(&mut self) {
        self.shared.keys.fetch_sub(self.keys as i64, Relaxed);
        let mut of_node = self.shared.model.lock().unwrap_or_else(PoisonError::into_inner);
        of_node.take_if(|(_, users)| {
            *users -= 1;
            *users == 0
        });
    }
}

impl AccessClock {
    /// Returns the counter of a key under the adaptive policy. A key with the clock of another policy counts as new.
    pub fn adaptive_counter(self) -> u8 {
        Uses::of(self).counter()
    }
}

impl Keyspace {
    /// Turns the adaptive policy on, for all keys or `only_volatile` ones, or off. `now` is the clock that a new key has got until now:
    /// by it, the clocks of the last policy keep their order.
    pub fn set_adaptive(&mut self, only_volatile: Option<bool>, now: AccessClock) {
        if self.adaptive.as_ref().map(|adaptive| adaptive.only_volatile) != only_volatile {
            let (shared, tick) = (self.memory.node().adaptive(), Uses::of(now).tick);
            self.adaptive = only_volatile.map(|only| Box::new(Adaptive::new(shared, only, tick)));
            self.adapt_to_slices();
        }
    }

    /// Returns how many cores would hold slices if each had as many as this one.
    fn equal_cores(&self) -> u8 {
        (self.setup().cores / self.slices().count_ones().max(1) as u8).max(1)
    }

    /// Fits the policy to the slices that the keyspace holds. The traces of a slice do not move with it.
    pub(crate) fn adapt_to_slices(&mut self) {
        let (used, cores, is_parked) = (self.memory.used(), self.equal_cores(), self.slices() == 0);
        let Some(adaptive) = &mut self.adaptive else { return };
        adaptive.curve.set_cores(cores);
        adaptive.traces.shrink(most_traces(used));
        if is_parked {
            // Counts fade with further reads, which a parked core does not get.
            adaptive.curve.forget_misses();
            adaptive.curve.forget_keys();
        }
        self.tell_work();
    }

    /// Returns the clock of a new key under a policy that counts uses, with this counter if it brings one.
    pub fn counting_clock(&self, now_ms: u64, counter: Option<u8>) -> AccessClock {
        match (&self.adaptive, counter) {
            (Some(adaptive), _) => Uses::with_counter(counter.unwrap_or(0), adaptive.tick).clock(),
            (None, Some(counter)) => {
                AccessClock::new(AccessClock::lfu(now_ms).get() & !0xFF | u32::from(counter))
            }
            (None, None) => AccessClock::lfu(now_ms),
        }
    }

    /// Takes the node's time. To be called in each turn.
    #[inline]
    pub fn follow_time(&mut self) {
        let is_behind =
            |adaptive: &Adaptive| (adaptive.shared.time.load(Relaxed) >> FRACTION) as u16 != adaptive.tick;
        if self.adaptive.as_deref().is_some_and(is_behind) {
            self.tell_work();
        }
    }

    /// Moves the node's time on by this core's insertions, and ends a round if that is due.
    #[inline(never)]
    fn tell_work(&mut self) {
        let (used, cores) = (self.memory.used(), u64::from(self.equal_cores()));
        let Keyspace { adaptive: Some(adaptive), databases, .. } = self else { return };
        let Adaptive {
            shared,
            only_volatile,
            tick,
            keys,
            inserted,
            tells_after,
            round,
            costs,
            traces,
            has_evicted,
            large,
            growth,
            ..
        } = &mut **adaptive;
        let here: usize =
            databases.iter().flatten().map(|of| if *only_volatile { of.volatile } else { of.keys }).sum();
        let more = here as i64 - std::mem::replace(keys, here) as i64;
        let all = (shared.keys.fetch_add(more, Relaxed) + more).max(TICKS.into()) as u64;
        let passed = (std::mem::take(inserted) << FRACTION) / all * u64::from(TICKS);
        large.set_keys(here, used);
        growth.note_passed(passed);
        *tick = (shared.time.fetch_add(passed, Relaxed).wrapping_add(passed) >> FRACTION) as u16;
        *tells_after = (all / u64::from(TICKS) / cores).clamp(8, 1 << 16);
        if round.is_over(*tick) {
            let mut of_node = shared.model.lock().unwrap_or_else(PoisonError::into_inner);
            let (model, _) = of_node.as_mut().expect("this core has the policy");
            model.note_grown(growth.poll_ticks());
            model.learn(round, here, *tick);
            costs.clone_from(&model.costs);
            drop(of_node);
            if *has_evicted {
                traces.fit((here * TRACES_A_KEY).min(most_traces(used)));
            }
        }
    }

    /// Moves the node's time on by what the keys have grown since the last eviction. To be called before an eviction.
    pub(crate) fn tell_growth(&mut self) {
        let (used, cores) = (self.memory.used(), self.equal_cores());
        let Some(Adaptive { shared, growth, .. }) = self.adaptive.as_deref_mut() else { return };
        if let passed @ 1.. = growth.poll_passed(used, cores) {
            shared.time.fetch_add(passed, Relaxed);
            self.follow_time();
        }
    }

    /// Notes that an eviction has ended.
    pub(crate) fn note_room_made(&mut self) {
        let used = self.memory.used();
        self.adaptive.iter_mut().for_each(|adaptive| adaptive.growth.set_used(used));
    }

    /// Counts a use of a key.
    #[inline]
    pub(crate) fn note_use(&mut self, record: Record) {
        let Some(adaptive) = &mut self.adaptive else { return };
        let (uses, tick) = (Uses::of(record.clock()), adaptive.tick);
        if !adaptive.only_volatile || record.expiry().is_some() {
            adaptive.round.note_hit(uses, tick);
        }
        large::note_hit(record, uses.age(tick));
        record.set_clock(uses.used(tick, || self.random_number()).clock());
    }

    /// Counts a read of a client, which has found this record or none.
    #[inline]
    pub(crate) fn note_read(&mut self, db: u16, place: Place, now_ms: u64, found: Option<Record>) {
        if let Some(adaptive) = &mut self.adaptive {
            adaptive.curve.note_read(id_of(db, place), now_ms, || found.map(facts_of));
        }
    }

    /// Counts a key that was inserted, and gives it what it had earned if it was evicted before.
    #[inline(never)]
    pub(crate) fn note_inserted(&mut self, db: u16, place: Place, record: Record) {
        let Some(adaptive) = &mut self.adaptive else { return };
        let is_new = Uses::of(record.clock()).class == 0;
        if let Some(class) = adaptive.traces.take(id_of(db, place)).filter(|_| is_new) {
            record.set_clock(Uses::returned(class, adaptive.tick).clock());
        }
        adaptive.inserted += 1;
        if adaptive.inserted >= adaptive.tells_after {
            self.tell_work();
        }
        self.note_stored(db, place, Some(record));
    }

    /// Notes that a key has this record now, or that a client has deleted it.
    #[inline]
    pub(crate) fn note_stored(&mut self, db: u16, place: Place, record: Option<Record>) {
        let Some(Adaptive { curve, .. }) = self.adaptive.as_deref_mut() else { return };
        match (id_of(db, place), record) {
            (id, _) if !curve.has(id) => {}
            (id, Some(record)) => curve.note_stored(id, facts_of(record)),
            (id, None) => curve.note_removed(id),
        }
    }

    /// Notes that a database was emptied. The estimate of misses forgets the keys of all of them.
    pub(crate) fn note_flushed(&mut self) {
        self.adaptive.iter_mut().for_each(|adaptive| adaptive.curve.forget_keys());
    }

    /// Tells the policy how many bytes of `maxmemory` are this core's: for its keys, and in all. To be called in each tick.
    pub fn set_room(&mut self, for_keys: i64, in_all: i64) {
        let (used, cores) = (self.memory.used(), usize::from(self.equal_cores()));
        let Some(adaptive) = &mut self.adaptive else { return };
        adaptive.curve.set_room(for_keys as f64, in_all as f64);
        adaptive.large.set_room((for_keys.max(0) as usize).saturating_mul(cores));
        // No round ends while writes are refused.
        adaptive.traces.shrink(most_traces(used.min(for_keys)));
    }

    /// Returns the estimate of misses, which has no reads under other policies.
    pub fn misses(&self) -> Misses {
        self.adaptive.as_ref().map(|adaptive| adaptive.curve.misses()).unwrap_or_default()
    }

    /// Lets the estimate of misses count anew.
    pub fn forget_misses(&mut self) {
        self.adaptive.iter_mut().for_each(|adaptive| adaptive.curve.forget_misses());
    }
}
