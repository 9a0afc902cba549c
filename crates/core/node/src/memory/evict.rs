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
//! The cores read each other's bytes at different moments. So bytes that move with a slice or a loan stay in the sender's part of the
//! sum: no core can see them twice, or miss them. A parked core has no victims, and leaves eviction to the others.
//!
//! Victims that are rare are searched for in steps. Commands that need memory run meanwhile, until the leeway is used up.
//! Victims in locked slots are evicted at the moment at which these are released. `reach.rs` says what writes do meanwhile.
//!
//! The allocator takes more than the keys need, because blocks of freed values stay between others. If the whole process is
//! more than a tenth above the limit, keys make room for that, too.
//!
//! A key that goes takes its documents out of the indexes at once, and their bytes count as freed.
//!
//! A volatile policy keeps *headroom* below the limit for the build of an index. No command is refused for that. When the victims have
//! run out, the build pauses and gets no headroom, or each new key with an expiry would be evicted at once.
//!
//! While compression may still free memory, the node refuses no write and evicts no key for a copy, until the leeway is used up. Nor does a
//! cache begin to evict for copies that take a little more memory than their originals.
//!
//! As in Redis, a node may be above its limit for a while: eviction that takes long is done in steps, beside the commands.

use crate::memory::reach::{OutOfReach, Writes};
use crate::memory::waste::PROCESS_BYTES;
use crate::waits::locks::Locks;
use engine::Engine;
use keyspace::{Demand, Victims, Worth};
use state::searches;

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
/// A core's share is at least one of so many parts of an equal share. Its own bytes may be too few: keys that a script has stored
/// count for the core of the script.
const LEAST_SHARE: i64 = 4;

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
/// For so many seconds, the process may still have the pages of a load's buffers, or of clients' large ones. No key makes room for them.
const AFTER_BUFFERS_S: u8 = 3;

/// The memory of a node without any key. It counts as used, as in Redis, and is the same for any number of cores, so that a limit
/// holds the same keys on every machine.
const NODE_BYTES: i64 = 1 << 20;

/// Returns a core's part of [`NODE_BYTES`].
pub(crate) fn startup_memory(core: u8) -> i64 {
    if core == 0 { NODE_BYTES } else { 0 }
}

/// What the other cores use, and may give.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Elsewhere {
    /// Bytes.
    pub used: i64,
    /// Whether some of them may have keys that can be evicted.
    pub has_victims: bool,
    /// The highest merit of their victims.
    pub merit: u64,
}

/// The merit of a core that has not looked at its victims, because it knows of no limit that is near, or of no policy.
/// The others wait for it.
const UNKNOWN: u64 = u64::MAX;

/// The parts of a core on which eviction works.
pub(crate) struct Step<'a> {
    pub engine: &'a mut Engine,
    pub locks: &'a Locks,
    /// The bytes of all cores that count for `maxmemory`.
    pub used: i64,
    /// The other cores that have keys, one bit each.
    pub others: u64,
}

/// The result of [`Eviction::make_room`].
pub(crate) struct Room {
    pub writes: Writes,
    /// How many bytes of keys were freed, if the core has tried to evict keys.
    pub freed: Option<i64>,
}

impl Room {
    const ACCEPT: Room = Room { writes: Writes::Run, freed: None };
    const REFUSE: Room = Room { writes: Writes::AreRefused, freed: None };

    /// Returns the result of a core that cannot look for victims at present: it refuses writes if it has done so `last` time.
    fn as_before(last: Writes) -> Room {
        if last == Writes::AreRefused { Room::REFUSE } else { Room::ACCEPT }
    }

    /// Returns the result while all writes are held. Unless they ran `last` time, they wait until the core has looked for victims again.
    fn after_hold(last: Writes) -> Room {
        Room { writes: if last == Writes::Run { Writes::Run } else { Writes::Wait }, freed: None }
    }
}

/// Decides when a core evicts keys, and how many.
#[derive(Debug, Default)]
pub(crate) struct Eviction {
    elsewhere: Elsewhere,
    /// Whether slices may have moved since `elsewhere` was read. No core shows the victims of a slice that is on its way.
    may_miss_victims: bool,
    /// Bytes that have left this core with slices, less those that have come.
    moved: i64,
    /// Bytes of the process that no core uses, as far as keys have to make room for them.
    unused: i64,
    /// For how many more seconds the size of the process says nothing about the keys.
    after_buffers_s: u8,
    /// The last result of [`Eviction::make_room`], and the policy that it was for.
    last: Writes,
    policy: Option<Victims>,
    /// Whether this core had no key that could go when it looked last.
    has_no_victims: bool,
    /// The merit of this core's best victims, and how many bytes its keys used when it has looked at them.
    merit: Option<(u64, i64)>,
    /// The fewest bytes that the node has used since it was last within its limit.
    least_used: Option<i64>,
    /// What the node used, and the merit elsewhere, when this core last woke the others for their better victims.
    left_at: Option<(i64, u64)>,
    /// What the other cores used when this one had evicted its share and began to wait for theirs.
    waits_for: Option<i64>,
    /// Whether clients have heard of the keys that were evicted last.
    is_heard: bool,
    /// Whether eviction goes on in the next turn.
    is_evicting: bool,
    /// Whether it goes on when a slot is released.
    awaits_slots: bool,
    pub out_of_reach: OutOfReach,
    /// Whether other cores have to be woken, so that they evict keys.
    needs_others: bool,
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

/// Returns the part of one of so many `cores` in `excess` bytes that the node uses too many, if the core uses `used` bytes.
fn share(excess: i64, limit: i64, used: i64, cores: u32) -> i64 {
    let by_bytes = (i128::from(excess) * i128::from(used) / i128::from(limit + excess)) as i64;
    by_bytes.max(excess / i64::from(cores) / LEAST_SHARE)
}

/// Returns by how many bytes a node may grow while eviction is put off.
pub(super) fn leeway(limit: i64) -> i64 {
    (limit / LEEWAY).max(LEEWAY_BYTES)
}

/// Returns for how many unused bytes keys have to make room during the next second. `before` is what it was, `resident` is the
/// memory of the process.
fn unused(before: i64, resident: i64, limit: i64) -> i64 {
    let excess = resident - limit - limit / 10 - PROCESS_BYTES;
    // Memory follows eviction slowly, and not byte by byte.
    (before + excess / 4).clamp(0, limit / MOST_UNUSED)
}

/// Returns the headroom of a node that is `excess` bytes above its limit. Forgets a lack of victims when none are needed.
fn headroom(engine: &Engine, excess: i64, limit: i64) -> i64 {
    let status = &engine.facts().node.index_status;
    let wanted = match engine.settings().victims {
        Some(Victims { only_volatile: true, .. }) => searches::Room::headroom(status, limit),
        _ => 0,
    };
    if wanted == 0 || excess + wanted <= 0 {
        status.set_lacks_victims(false);
    }
    if status.lacks_victims() { 0 } else { wanted }
}

impl Eviction {
    pub fn elsewhere(&self) -> Elsewhere {
        self.elsewhere
    }

    /// Returns the merit of this core's next victims, unless it is known to have none. Higher is better.
    pub fn merit(&self) -> Option<u64> {
        (!self.has_no_victims).then(|| self.merit.map_or(UNKNOWN, |(merit, _)| merit))
    }

    /// Returns whether eviction goes on in the next turn.
    pub fn is_evicting(&self) -> bool {
        self.is_evicting
    }

    /// Returns whether eviction goes on when a slot is released.
    #[inline]
    pub fn awaits_slots(&self) -> bool {
        self.awaits_slots
    }

    /// Returns whether other cores have to be woken, so that they evict keys.
    pub fn needs_others(&self) -> bool {
        self.needs_others
    }

    /// Returns whether keys may have to be evicted soon, if the node uses `used` bytes.
    pub fn is_near(&self, used: i64, limit: i64) -> bool {
        limit != 0 && used + self.unused > limit - limit / NEAR
    }

    /// Returns whether eviction takes precedence over commands, if the node uses `used` bytes.
    pub fn is_far_above(&self, used: i64, limit: i64) -> bool {
        limit != 0 && used + self.unused - limit > limit / FAR_ABOVE
    }

    /// Returns the bytes of the process that nobody uses, as far as keys have to make room for them.
    pub fn unused(&self, engine: &Engine) -> i64 {
        engine.settings().victims.map_or(0, |_| self.unused)
    }

    /// Returns how many bytes have left this core with slices, less those that have come.
    pub fn moved(&self) -> i64 {
        self.moved
    }

    pub fn handle_elsewhere(&mut self, elsewhere: Elsewhere, are_slices_moving: bool) {
        (self.elsewhere, self.may_miss_victims) = (elsewhere, are_slices_moving);
    }

    /// Notes that slices of so many bytes have left, or have come if the number is negative. The core has other victims then.
    pub fn handle_moved(&mut self, bytes: i64) {
        self.moved += bytes;
        self.may_miss_victims = true;
        (self.merit, self.has_no_victims, self.left_at, self.waits_for) = (None, false, None, None);
    }

    /// Takes the size of the process, once a second.
    pub fn handle_resident(&mut self, resident: i64, limit: i64) {
        let most = if self.after_buffers_s > 0 { self.unused } else { i64::MAX };
        self.unused = unused(self.unused, resident, limit).min(most);
        self.after_buffers_s = self.after_buffers_s.saturating_sub(1);
    }

    /// Notes that keys make room for the buffers of clients.
    pub fn handle_large_buffers(&mut self) {
        self.after_buffers_s = AFTER_BUFFERS_S;
    }

    /// Notes that the node is loading its data. The leeway counts from the end of that.
    fn handle_loading(&mut self) {
        (self.unused, self.after_buffers_s, self.least_used) = (0, AFTER_BUFFERS_S, None);
    }

    /// Ends the wait for the shares of other cores, which may be stuck.
    pub fn handle_tick(&mut self) {
        self.waits_for = None;
    }

    /// Notes whether clients have been told of the keys that were just evicted.
    pub fn handle_heard(&mut self, is_heard: bool) {
        self.is_heard = is_heard;
    }

    /// Has the other cores woken, so that they look at the node's memory.
    pub fn wake_others(&mut self) {
        self.needs_others = true;
    }

    /// Returns [`Eviction::needs_others`], and clears it.
    pub fn poll_need_of_others(&mut self) -> bool {
        std::mem::take(&mut self.needs_others)
    }

    /// Brings [`Eviction::merit`] up to date, which only other cores need.
    pub(crate) fn look_at_victims(&mut self, Step { engine, locks, used, others }: &mut Step<'_>) {
        let is_needed = *others != 0 && self.is_near(*used, engine.settings().maxmemory as i64);
        let Some(victims) = engine.settings().victims.filter(|_| is_needed) else {
            self.merit = None;
            return;
        };
        // During a script or a loan of all keys, the keyspace may have the keys of other cores, or lack its own.
        if !locks.exclusive() && !engine.has_script() {
            let merit = engine.merit_of_victims(victims, |slot| locks.is_held(slot));
            self.merit = Some((merit, engine.keyspace.used_memory()));
        }
    }

    /// Tells the estimate of misses which part of `maxmemory` is this core's. Each core gets an equal share of what is free.
    pub(crate) fn measure_room(&self, Step { engine, used, others, .. }: Step<'_>) {
        let (limit, cores) = (engine.settings().maxmemory as i64, i64::from(others.count_ones()) + 1);
        let for_keys = (engine.keyspace.used_memory() + (limit - used - self.unused) / cores).max(0);
        let in_all =
            i128::from(for_keys) * i128::from(limit) / i128::from((limit - NODE_BYTES).max(for_keys).max(1));
        engine.keyspace.set_room(if limit == 0 { i64::MAX } else { for_keys }, in_all as i64);
    }

    /// Evicts keys if the node is above `maxmemory`.
    pub(crate) fn make_room(&mut self, step: Step<'_>) -> Room {
        let policy = step.engine.settings().victims;
        // Another policy has other victims. The other cores must not refuse writes before this one has looked again.
        self.has_no_victims &= std::mem::replace(&mut self.policy, policy) == policy;
        let room = self.find_room(step);
        self.last = room.writes;
        room
    }

    fn find_room(&mut self, mut step: Step<'_>) -> Room {
        let limit = step.engine.settings().maxmemory as i64;
        if step.engine.facts().replication.loading {
            self.handle_loading();
        }
        let excess = step.used + self.unused(step.engine) - limit;
        let of_keys = step.engine.keyspace.used_memory();
        (self.is_evicting, self.awaits_slots) = (false, false);
        if self.merit.is_none_or(|(_, then)| of_keys - then > then.abs() / GROWN) {
            self.look_at_victims(&mut step);
        }
        let headroom = headroom(step.engine, excess, limit);
        if excess + headroom <= 0 {
            (self.least_used, self.left_at, self.waits_for) = (None, None, None);
            self.out_of_reach.handle_relief();
            // Keys that come from here on may be such that can go.
            self.has_no_victims = false;
        }
        if limit == 0 || excess + headroom <= 0 {
            return Room::ACCEPT;
        }
        let mut room = self.evict(Step { engine: &mut *step.engine, ..step }, excess + headroom, limit);
        let status = &step.engine.facts().node.index_status;
        if room.freed.is_some_and(|freed| freed > 0) {
            status.set_lacks_victims(false);
        }
        if headroom > 0 {
            if room.freed.is_some()
                && self.has_no_victims
                && !self.elsewhere.has_victims
                && !self.may_miss_victims
            {
                status.set_lacks_victims(true);
            }
            if excess <= room.freed.unwrap_or(0) {
                room.writes = Writes::Run;
            }
        }
        room
    }

    /// Returns the keys that this core may evict for `excess` bytes, or the result of a core that evicts none at present.
    fn victims(
        &mut self,
        Step { engine, locks, used, .. }: &Step<'_>,
        excess: i64,
        limit: i64,
    ) -> Result<Victims, Room> {
        let replication = &engine.facts().replication;
        // With sync commit, a replica has to keep what it has acknowledged.
        let is_copy = engine.gates().sync == engine::SyncGate::Replica;
        if replication.is_replica && (is_copy || engine.config().replica_ignore_maxmemory()) {
            return Err(Room::ACCEPT);
        }
        // A node that cannot evict would never get back what other writes take meanwhile. Its copies have their own admission.
        let keeps_copies = engine.settings().victims.is_some()
            && engine.keyspace.is_filled_by_copies()
            && excess <= engine.keyspace.leeway_of_copies(limit);
        if engine.keyspace.may_compress_more() && (self.overrun(*used, limit) <= 0 || keeps_copies) {
            self.leave_to_others(*used);
            return Err(Room::ACCEPT);
        }
        let Some(victims) = engine.settings().victims else { return Err(Room::REFUSE) };
        if keeps_copies || replication.loading {
            return Err(Room::ACCEPT);
        }
        // While a script or a transaction runs, or writes are held, nothing may change.
        if engine.has_script() || locks.exclusive() {
            return Err(Room::as_before(self.last));
        }
        if engine.gates().hold_writes() || engine.awaits_term() {
            return Err(Room::after_hold(self.last));
        }
        Ok(victims)
    }

    /// Evicts this core's part of `excess` bytes.
    fn evict(&mut self, step: Step<'_>, excess: i64, limit: i64) -> Room {
        let victims = match self.victims(&step, excess, limit) {
            Ok(victims) => victims,
            Err(room) => return room,
        };
        let Step { engine, locks, used, others } = step;
        let (elsewhere, is_far) = (self.elsewhere, excess > limit / FAR_ABOVE);
        let (now_ms, before) = (engine.now().unix_ms(), engine.keyspace.used_memory());
        let of_indexes = engine.facts().indexes.memory() as i64;
        let (merit, overrun) = (self.merit.map(|(merit, _)| merit), self.overrun(used, limit));
        // Writes wait only for bytes that every core takes for too many. The cores may differ about those that nobody uses.
        let behind = overrun.min(used - limit - leeway(limit));
        if behind <= 0 {
            self.out_of_reach.handle_relief();
        }
        if engine.snapshots.may_free_removed() && overrun <= 0 {
            // Flushed keys make room as soon as the snapshot has written them.
            return Room::ACCEPT;
        }
        let is_parked = engine.keyspace.slices() == 0;
        if self.may_miss_victims && (overrun <= 0 || is_parked) {
            // The best victims may be between two cores, so eviction waits.
            return Room::as_before(self.last);
        }
        if is_parked {
            // No write makes a parked core grow, so none waits here.
            return Room { writes: self.handle_lack_of_victims(used, 0, engine), freed: None };
        }
        let bar = self.bar(victims, now_ms);
        let are_worse = merit.is_some_and(|merit| merit < bar) && !self.has_no_victims;
        if are_worse && overrun <= 0 {
            self.leave_to_others(used);
            return Room::ACCEPT;
        }
        let have_as_good = merit.is_none_or(|merit| elsewhere.merit >= victims.bar(merit, now_ms));
        let is_shared = is_far && elsewhere.has_victims && have_as_good && !are_worse;
        if is_shared && self.waits_for == Some(elsewhere.used) {
            return Room::ACCEPT;
        }
        let (wanted, bar) = match () {
            () if are_worse => (overrun.min(excess), 0),
            () if is_shared => (share(excess, limit, before + of_indexes, others.count_ones() + 1), bar),
            () => (excess, bar),
        };
        let bytes = match elsewhere.has_victims && overrun <= 0 {
            true if is_far => wanted.min(1 + limit / UNTOLD),
            // All other cores may be freeing the same bytes at this moment.
            true => wanted.min(1 + limit / UNTOLD / i64::from(others.count_ones().max(1))),
            false => wanted,
        };
        engine.begin_measuring();
        engine.look_at_audience();
        let tenacity = engine.config().maxmemory_eviction_tenacity();
        let budget = match is_far {
            true if self.is_heard && overrun <= 0 => HEARD_STEPS,
            true => FAR_ABOVE_US * STEPS_IN_A_US as usize,
            false => steps(tenacity),
        };
        engine.snapshot_work().before_removals();
        let (demand, own_before) = (Demand { bytes, steps: budget, bar }, engine.keyspace.own_memory());
        let evicted = engine.evict(victims, now_ms, demand, overrun > 0, |slot| locks.is_held(slot));
        let freed = own_before - engine.keyspace.own_memory();
        let is_enough = freed + of_indexes - engine.facts().indexes.memory() as i64 >= wanted;
        self.waits_for = (is_enough && wanted < excess).then_some(elsewhere.used);
        let lacks_victims = evicted.found_none || evicted.are_rare && overrun > 0;
        self.awaits_slots = lacks_victims && self.out_of_reach.are_locked(victims, engine, locks);
        self.has_no_victims = lacks_victims && !self.awaits_slots;
        self.merit = evicted.merit.map(|merit| (merit, engine.keyspace.used_memory())).or(self.merit);
        self.is_evicting = !is_enough && !evicted.found_none;
        self.needs_others |= self.waits_for.is_some();
        if evicted.keys > 0 && excess > leeway(limit) {
            // Other cores may sleep while their writes wait.
            engine.facts().node.fullness.note_late_eviction(now_ms);
            self.wake_others();
        }
        engine.snapshot_work().after_removals();
        let writes = match lacks_victims && !is_enough {
            true => self.handle_lack_of_victims(used - freed, behind - freed, engine),
            false => Writes::Run,
        };
        Room { writes, freed: Some(freed) }
    }

    /// Leaves eviction to other cores, or puts it off until slots are released or slices have arrived. Returns what writes do meanwhile, if
    /// the node is so many bytes `behind` the end of the leeway.
    fn handle_lack_of_victims(&mut self, used: i64, behind: i64, engine: &Engine) -> Writes {
        if self.elsewhere.has_victims {
            self.leave_to_others(used);
        }
        match self.elsewhere.has_victims || self.awaits_slots || self.may_miss_victims {
            true if behind <= 0 => Writes::Run,
            true => self
                .out_of_reach
                .handle_overrun(engine.facts().node.fullness.late_eviction_ms(), engine.now().unix_ms()),
            false => Writes::AreRefused,
        }
    }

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
        used - least - leeway(limit)
    }

    /// Has the other cores woken for their better victims, unless they know all of it: cores that wait for a third one
    /// would wake each other for ever.
    fn leave_to_others(&mut self, used: i64) {
        let now = (used, self.elsewhere.merit);
        self.needs_others |= self.left_at.replace(now) != Some(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_core_has_a_share_even_if_its_keys_count_for_another() {
        assert_eq!([1_000, 0, -500].map(|used| share(1_600, 400, used, 4)), [800, 100, 100]);
    }

    #[test]
    fn no_key_makes_room_for_the_buffers_of_a_load() {
        let mut eviction = Eviction::default();
        eviction.handle_resident(1 << 30, 1 << 20);
        eviction.handle_loading();
        let is_unused = [(); 4].map(|()| {
            eviction.handle_resident(1 << 30, 1 << 20);
            eviction.unused > 0
        });
        assert_eq!(is_unused, [false, false, false, true]);
    }

    #[test]
    fn keys_do_not_make_room_twice_for_the_buffers_of_clients() {
        let mut eviction = Eviction::default();
        for _ in 0..10 {
            eviction.handle_large_buffers();
            eviction.handle_resident(1 << 30, 1 << 20);
        }
        assert_eq!(eviction.unused, 0);
    }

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
