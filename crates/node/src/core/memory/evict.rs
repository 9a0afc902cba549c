//! `maxmemory`: makes room before commands that need it.
//!
//! The limit is one for the node. Each core knows what the others use, so a core with more data may use more. Above the
//! limit, every core that has a turn evicts some of its own keys. Commands that need memory are refused when nobody has a
//! key that may go. Far above the limit, as after CONFIG SET, each core evicts its share, and waits for the others to do the same:
//! otherwise each of them would make all the room.
//!
//! The policy is one for the node, too. Each core shows the merit of its best victims. A core whose victims are clearly worse
//! than another's wakes the others and leaves eviction to them. If memory keeps growing, because they are slow or stuck, it
//! evicts its own keys all the same. Far below the limit no core looks at its victims.
//!
//! Victims that are rare are searched for in steps. Commands that need memory run meanwhile, until the leeway is used up.
//!
//! The allocator takes more than the keys need, because blocks of freed values stay between others. If the whole process is
//! more than a tenth above the limit, keys make room for that, too.
//!
//! What clients are told of evicted keys does not count while it waits to be sent: more keys would go for it, and so on. Nor does what
//! waits for a slow disk or replica.
//!
//! As in Redis, a node may be above its limit for a while: eviction that takes long is done in steps, beside the commands.

use super::background::may_remove;
use super::background::CORE_BYTES;
use super::waste::PROCESS_BYTES;
use crate::core::Core;
use commands::{write_command, LatencyEvent, Removal, Session};
use engine::Engine;
use keyspace::{Demand, Victims, Worth};

/// How many records are looked at in a microsecond, about.
const STEPS_IN_A_US: u64 = 20;
/// With this `maxmemory-eviction-tenacity`, there is no limit on the time of a turn.
const TENACIOUS: u32 = 100;
/// If the limit is exceeded by more than one of so many parts, eviction takes precedence over commands.
const FAR_ABOVE: i64 = 64;
/// For how long it does in each turn, microseconds.
const FAR_ABOVE_US: usize = 5_000;
/// The steps of a turn while clients hear of the keys that go, and memory does not grow. A client is sent some 32 KB in a turn,
/// and one that falls far behind is closed.
const HEARD_STEPS: usize = 3_000;
/// While other cores evict, too, and memory does not grow, a core frees at most one of so many parts of the limit at a time. The others
/// learn of it only afterwards: if its thread is held up meanwhile, they free the same bytes again.
const UNTOLD: i64 = 64;

/// While a core leaves eviction to others, the node may grow by one of so many parts of the limit, and at least by so many
/// bytes.
const LEEWAY: i64 = 32;
const LEEWAY_BYTES: i64 = 4 << 20;
/// A core looks at its victims between two ticks when its keys have grown by one of so many parts.
const GROWN: i64 = 8;
/// The node is near its limit when less than one of so many parts is free.
const NEAR: i64 = 4;

/// Keys make room for what nobody uses up to this part of `maxmemory`.
const MOST_UNUSED: i64 = 5;

/// What the other cores use, and may give.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Elsewhere {
    /// Bytes.
    pub used: i64,
    /// Whether some of them may have keys that can be evicted.
    pub has_victims: bool,
    /// The highest [`Core::merit_of_victims`] of these.
    pub merit: u64,
}

/// The merit of a core that has not looked at its victims, because it knows of no limit that is near, or of no policy.
/// The others wait for it.
const UNKNOWN: u64 = u64::MAX;

/// How full the node is.
#[derive(Debug, Default)]
pub(crate) struct Fullness {
    elsewhere: Elsewhere,
    /// Bytes of the process that no core uses, as far as keys have to make room for them.
    unused: i64,
    /// Whether this core had no key that could go when it looked last.
    has_no_victims: bool,
    /// The merit of this core's best victims, and how many bytes its keys used when it has looked at them.
    merit: Option<(u64, i64)>,
    /// The fewest bytes that the node has used since it was last within its limit.
    least_used: Option<i64>,
    /// What the node used, and the merit elsewhere, when this core last woke the others for their better victims.
    left_at: Option<(i64, u64)>,
    /// What the other cores used when this one had evicted its share and began to wait for theirs.
    pub waits_for: Option<i64>,
    /// Whether clients have heard of the keys that were evicted last.
    is_heard: bool,
    /// Whether eviction goes on in the next turn.
    pub is_evicting: bool,
    /// Whether other cores have to evict keys or clients, because this one has none that may go.
    pub needs_others: bool,
}

/// Returns for how many steps eviction may go on in a turn: its time grows with the tenacity as in Redis.
fn steps(tenacity: u32) -> usize {
    let us = match tenacity {
        0..=10 => 50.0 * f64::from(tenacity),
        11..TENACIOUS => 500.0 * 1.15_f64.powi(tenacity as i32 - 10),
        _ => return usize::MAX,
    };
    us as usize * STEPS_IN_A_US as usize
}

/// Returns the part of a core in `excess` bytes that the node uses too many, if the core uses `used` bytes.
fn share(excess: i64, limit: i64, used: i64) -> i64 {
    (i128::from(excess) * i128::from(used) / i128::from(limit + excess)) as i64
}

impl Fullness {
    /// Returns the least merit of keys that this core may evict, in view of the victims of other cores.
    fn bar(&self, victims: Victims, now_ms: u64) -> u64 {
        match self.elsewhere {
            Elsewhere { has_victims: false, .. } => 0,
            Elsewhere { merit: UNKNOWN, .. } if victims.worth != Worth::Chance => UNKNOWN,
            Elsewhere { merit, .. } => victims.bar(merit, now_ms),
        }
    }

    /// Returns by how many bytes the node has outgrown its leeway since it was last within the limit. It uses `used` bytes.
    fn overrun(&mut self, used: i64, limit: i64) -> i64 {
        let least = *self.least_used.insert(self.least_used.map_or(used, |least| least.min(used)));
        used - least - (limit / LEEWAY).max(LEEWAY_BYTES)
    }

    /// Has the other cores woken for their better victims, unless they know all of it: cores that wait for a third one
    /// would wake each other for ever.
    fn leave_to_others(&mut self, used: i64) {
        let now = (used, self.elsewhere.merit);
        self.needs_others |= self.left_at.replace(now) != Some(now);
    }
}

/// Returns for how many unused bytes keys have to make room during the next second. `before` is what it was, `resident` is the
/// memory of the process.
fn unused(before: i64, resident: i64, limit: i64) -> i64 {
    let excess = resident - limit - limit / 10 - PROCESS_BYTES;
    // Memory follows eviction slowly, and not byte by byte.
    (before + excess / 4).clamp(0, limit / MOST_UNUSED)
}

impl Core {
    /// Brings the part of unused memory up to date, once a second. Where much of it is the allocator's, records are moved
    /// together.
    pub(crate) fn look_at_process(&mut self) {
        let (resident, limit) = (self.engine.facts.process.rss as i64, self.engine.settings.maxmemory as i64);
        let facts = &self.engine.facts.replication;
        let backlog = facts.backlog.map_or(0, |(_, length)| length);
        let journal = facts.persistence.journal.as_ref().map_or(0, |journal| journal.buffered);
        // The clients of the other cores wait for the same disk and the same replicas.
        let waiting =
            (backlog + facts.queued + journal) as i64 + self.clients.excused * i64::from(self.cores);
        self.fullness.unused = unused(self.fullness.unused, resident - waiting, limit);
        self.look_at_waste(resident);
    }

    /// Returns how many bytes all cores use, as far as they count for `maxmemory`.
    pub(crate) fn used_by_node(&self) -> i64 {
        self.used_memory() + self.fullness.elsewhere.used
    }

    /// Returns how many bytes the core uses, as far as they count for `maxmemory`.
    pub fn used_memory(&self) -> i64 {
        let facts = &self.engine.facts;
        let of_search = facts.indexes.memory() + if self.id == 0 { facts.node.cursors.memory() } else { 0 };
        self.engine.keyspace.used_memory() + of_search as i64 + self.client_memory().total
            - self.clients.excused
            + CORE_BYTES
    }

    /// Returns whether `maxmemory` is set, so that the cores have to know of each other.
    pub fn has_memory_limit(&self) -> bool {
        self.engine.settings.maxmemory != 0
    }

    /// Returns whether this core may have keys that can be evicted.
    pub fn has_victims(&self) -> bool {
        !self.fullness.has_no_victims
    }

    /// Returns how good it is that this core's next victims go. Higher is better.
    pub fn merit_of_victims(&self) -> u64 {
        self.fullness.merit.map_or(UNKNOWN, |(merit, _)| merit)
    }

    /// Returns whether keys may have to be evicted soon.
    pub(crate) fn is_near_limit(&self) -> bool {
        let limit = self.engine.settings.maxmemory as i64;
        limit != 0 && self.used_by_node() + self.fullness.unused > limit - limit / NEAR
    }

    /// Brings [`Core::merit_of_victims`] up to date, which only other cores need.
    pub(crate) fn look_at_victims(&mut self) {
        let is_needed = self.cores > 1 && self.is_near_limit();
        let Core { engine, locks, fullness, .. } = self;
        let Some(victims) = engine.settings.victims.filter(|_| is_needed) else {
            fullness.merit = None;
            return;
        };
        // Otherwise the keys may be those of other cores, or be there.
        if !locks.exclusive() && !engine.has_script() {
            let merit = engine.keyspace.merit_of_victims(victims, engine.now.unix_ms(), |slot| {
                may_remove(locks, &engine.facts.routing, slot)
            });
            fullness.merit = Some((merit, engine.keyspace.used_memory()));
        }
    }

    /// Tells the estimate of misses which part of `maxmemory` is this core's. It gets an equal share of what is free.
    pub(crate) fn measure_room(&mut self) {
        let (limit, cores) = (self.engine.settings.maxmemory as i64, i64::from(self.cores));
        let others = self.fullness.elsewhere.used.max((cores - 1) * CORE_BYTES);
        let free = limit - self.used_memory() - others - self.fullness.unused;
        let for_keys = (self.engine.keyspace.used_memory() + free / cores).max(0);
        let in_all = i128::from(for_keys) * i128::from(limit)
            / i128::from((limit - cores * CORE_BYTES).max(for_keys).max(1));
        self.engine.keyspace.set_room(if limit == 0 { i64::MAX } else { for_keys }, in_all as i64);
    }

    /// Returns whether the other cores have to be woken, so that they evict keys or clients of theirs.
    pub fn take_need_of_others(&mut self) -> bool {
        std::mem::take(&mut self.fullness.needs_others)
    }

    /// Returns for how many bytes the next turn would evict keys at most.
    pub(crate) fn excess_memory(&self) -> usize {
        if !self.has_memory_limit() || self.engine.settings.victims.is_none() {
            return 0;
        }
        (self.used_by_node() + self.fullness.unused - self.engine.settings.maxmemory as i64).max(0) as usize
    }

    /// Returns whether the node is so far above its limit that eviction takes precedence over commands.
    pub(crate) fn is_far_above_limit(&self) -> bool {
        self.excess_memory() as i64 > self.engine.settings.maxmemory as i64 / FAR_ABOVE
    }

    /// Returns whether a client's next command has to wait until the other cores have had a turn to evict keys. As in Redis, a cache
    /// then hears of the keys that its large write has displaced before it gets a later reply.
    #[inline]
    pub(crate) fn awaits_eviction(&self, session: &Session) -> bool {
        session.tracker.is_some()
            && !session.may_publish
            && self.fullness.elsewhere.has_victims
            && !self.is_replica()
            && self.is_far_above_limit()
    }

    /// Sets what the other cores use.
    pub fn set_elsewhere(&mut self, elsewhere: Elsewhere) {
        self.fullness.elsewhere = elsewhere;
    }

    /// Evicts keys if the node is above `maxmemory`. Shuts the gate for commands that need memory if that is not possible,
    /// or if the system has no memory to give.
    pub(crate) fn look_at_memory(&mut self) {
        let limit = self.engine.settings.maxmemory;
        self.fullness.is_evicting = false;
        self.engine.keyspace.follow_time();
        self.engine.facts.room = (limit != 0).then(|| self.room_to_reserve(limit));
        if limit == 0 && !self.engine.gates.out_of_memory && !self.system_is_short {
            return;
        }
        let unused = self.engine.settings.victims.map_or(0, |_| self.fullness.unused);
        let excess = self.used_by_node() + unused - limit as i64;
        let used = self.engine.keyspace.used_memory();
        if self.fullness.merit.is_none_or(|(_, then)| used - then > then.abs() / GROWN) {
            self.look_at_victims();
        }
        if excess <= 0 {
            (self.fullness.least_used, self.fullness.left_at, self.fullness.waits_for) = (None, None, None);
            // Keys that come from here on may be such that can go.
            self.fullness.has_no_victims = false;
        }
        let is_full = limit != 0 && excess > 0 && !self.evict(excess, limit as i64);
        self.engine.gates.out_of_memory = self.system_is_short || is_full;
    }

    /// Returns how many bytes a command may take at once. Where keys are evicted, half of the limit can be made free.
    fn room_to_reserve(&self, limit: u64) -> u64 {
        let free = (limit as i64 - self.used_by_node()).max(0) as u64;
        self.engine.settings.victims.map_or(free, |_| free.max(limit / 2))
    }

    /// Evicts keys that use so many bytes. Returns false if commands that need memory have to be refused.
    fn evict(&mut self, excess: i64, limit: i64) -> bool {
        let used = self.used_by_node();
        let Core { engine, locks, fullness, .. } = self;
        let replication = &engine.facts.replication;
        // With sync commit, a replica has to keep what it has acknowledged.
        let is_copy = engine.gates.sync == engine::SyncGate::Replica;
        if replication.is_replica && (is_copy || engine.config.replica_ignore_maxmemory()) {
            return true;
        }
        let Some(victims) = engine.settings.victims else { return false };
        // While a script or a transaction runs, or writes wait, nothing may change.
        let is_held = engine.gates.hold_writes() || engine.awaits_term();
        if replication.loading || is_held || engine.has_script() || locks.exclusive() {
            return true;
        }
        let (elsewhere, is_far) = (fullness.elsewhere, excess > limit / FAR_ABOVE);
        let (now_ms, before) = (engine.now.unix_ms(), engine.keyspace.used_memory());
        let (merit, overrun) = (fullness.merit.map(|(merit, _)| merit), fullness.overrun(used, limit));
        if engine.may_free_removed() && overrun <= 0 {
            // Flushed keys make room as soon as the snapshot has written them.
            return true;
        }
        let bar = fullness.bar(victims, now_ms);
        let are_worse = merit.is_some_and(|merit| merit < bar) && !fullness.has_no_victims;
        if are_worse && overrun <= 0 {
            fullness.leave_to_others(used);
            return true;
        }
        let have_as_good = merit.is_none_or(|merit| elsewhere.merit >= victims.bar(merit, now_ms));
        let is_shared = is_far && elsewhere.has_victims && have_as_good && !are_worse;
        if is_shared && fullness.waits_for == Some(elsewhere.used) {
            return true;
        }
        let (wanted, bar) = match () {
            () if are_worse => (overrun.min(excess), 0),
            () if is_shared => (share(excess, limit, before), bar),
            () => (excess, bar),
        };
        let bytes = match is_far && elsewhere.has_victims && overrun <= 0 {
            true => wanted.min(1 + limit / UNTOLD),
            false => wanted,
        };
        engine.begin_measuring();
        engine.look_at_audience();
        let tenacity = engine.config.maxmemory_eviction_tenacity();
        let budget = match is_far {
            true if fullness.is_heard && overrun <= 0 => HEARD_STEPS,
            true => FAR_ABOVE_US * STEPS_IN_A_US as usize,
            false => steps(tenacity),
        };
        engine.before_removals();
        let Engine { keyspace, log, facts, config, .. } = engine;
        let removal = Removal::Evicted.command(config);
        let evicted = keyspace.evict(
            victims,
            now_ms,
            Demand { bytes, steps: budget, bar },
            |slot| may_remove(locks, &facts.routing, slot),
            |db, key| {
                log.append_in(log.change_of(key), db, |bytes| {
                    write_command(bytes, [removal, key]);
                    1
                });
            },
        );
        facts.totals.evicted += evicted.keys;
        let freed = before - keyspace.used_memory();
        let is_enough = freed >= wanted;
        fullness.waits_for = (is_enough && wanted < excess).then_some(elsewhere.used);
        fullness.has_no_victims = evicted.found_none;
        fullness.merit = evicted.merit.map(|merit| (merit, before - freed)).or(fullness.merit);
        fullness.is_evicting = !is_enough && !evicted.found_none;
        let is_left_to_others = !is_enough && evicted.found_none && elsewhere.has_victims;
        fullness.needs_others |= fullness.waits_for.is_some() || is_left_to_others;
        self.engine.after_removals();
        self.note_event(LatencyEvent::EvictionCycle);
        self.note_evicted(freed);
        // Clients that keep these keys in their caches hear of it before they get any later reply.
        self.fullness.is_heard = self.pass_on_eviction();
        let may_find_more = !(evicted.found_none || evicted.are_rare && overrun > 0);
        is_enough || may_find_more || is_left_to_others && !is_far
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Keys take three quarters of the memory that the process has, whatever is evicted.
    #[test]
    fn keys_make_room_for_what_the_allocator_wastes() {
        const LIMIT: i64 = 1 << 30;
        let mut before = 0;
        for _ in 0..60 {
            before = unused(before, (LIMIT - before) * 4 / 3, LIMIT);
        }
        let resident = (LIMIT - before) * 4 / 3;
        assert!(resident <= LIMIT + LIMIT / 10 + PROCESS_BYTES + LIMIT / 1000, "{resident}");
        assert!(before <= LIMIT / MOST_UNUSED);

        // Something else takes all memory: most keys stay.
        (0..60).for_each(|_| before = unused(before, 10 * LIMIT, LIMIT));
        assert_eq!(before, LIMIT / MOST_UNUSED);
        (0..60).for_each(|_| before = unused(before, LIMIT, LIMIT));
        assert_eq!(before, 0);
    }
}
