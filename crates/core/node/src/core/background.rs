//! Work that a core does by itself, in bounded steps: expiry, compression, defragmentation, freeing, idle clients.
//!
//! The shell calls `handle_timer` each [`crate::TICK_MS`] milliseconds, and `work_some` at the end of each turn. A snapshot
//! has a call of its own ([`Core::write_snapshot`]): it takes long, and whatever comes goes first.
//! Every step is bounded by a count, so that no client waits for it; what is not done goes on the next time.
//!
//! Nothing here touches a slot that is locked or lent (rule R11).

use super::Core;
use crate::core::missed::Missed;
use crate::memory::evict::startup_memory;
use crate::memory::{compress_some, defragment};
use crate::replication::hand_over::is_shown_blocked;
use crate::replication::lost_slots;
use crate::waits::{Event, Queue};
use keyspace::ExpiryPlace;
use state::statistics::{LatencyEvent, WaitReason};

/// Entries that one tick of the expiry cycle looks at, at most: about two milliseconds.
const EXPIRE_STEPS: usize = 50_000;
/// Entries looked at between two looks at how many of them had expired.
const EXPIRE_BATCH: usize = 2_000;
/// For so many microseconds after its last traffic, INFO counts a client as active.
const ACTIVE_US: u64 = 512_000;
/// Entries that defragmentation looks at in a tick: about a millisecond, and some seconds for a million keys.
const DEFRAGMENT_STEPS: usize = 40_000;
/// Steps of freeing a turn: some thirty microseconds.
const FREE_STEPS: usize = 1_000;
/// Idle connections looked at a second: all of ten thousand, within a millisecond.
const TIMEOUT_EVERY_MS: u64 = 1_000;

/// When what was done last.
#[derive(Debug, Default)]
pub(crate) struct Upkeep {
    second_ms: u64,
    commands_then: u64,
    /// Bytes received and sent, and turns, at `second_ms`.
    moved_then: [u64; 3],
    /// For how long this core's thread ran and did not sleep, microseconds: up to the last tick, and at `second_ms`.
    ran_us: u64,
    ran_us_then: u64,
    awake_us: u64,
    awake_us_then: u64,
    timeouts_ms: u64,
    /// The furthest place that active expiry has reached.
    expiry_place: ExpiryPlace,
    pub missed: Missed,
    /// Whether the last tick has found no keys to remove or to move.
    was_idle: bool,
}

impl Core {
    /// Does what was missed. The core has just opened.
    pub(crate) fn make_up_for_closure(&mut self) {
        let Missed { has_tick, snapshot_steps } = std::mem::take(&mut self.upkeep.missed);
        if has_tick {
            self.review_eviction();
            self.look_after_keys();
        }
        if self.cores == 1 {
            // Where there are several cores, the turn that opens one does this.
            self.look_at_memory();
        }
        self.memory.pay_for_waste(&mut self.engine, &self.locks);
        if self.has_indexing() {
            self.step_in_indexes();
        }
        if self.engine.keyspace.has_unnamed() {
            lost_slots::log_some(&self.locks, &mut self.engine);
        }
        (0..snapshot_steps).take_while(|_| self.write_snapshot()).for_each(drop);
    }

    /// For how long this core's thread has run so far, and waited for a processor, microseconds. To be told before each
    /// tick.
    pub fn set_awake(&mut self, ran_us: u64, waited_us: u64) {
        let awake_us = ran_us + waited_us;
        self.engine.totals_mut().awake_us += awake_us.saturating_sub(self.upkeep.awake_us);
        (self.upkeep.ran_us, self.upkeep.awake_us) = (ran_us, awake_us);
    }

    /// For which part of the time that this core's thread has run it was in the kernel, microseconds.
    pub fn set_in_kernel(&mut self, system_us: u64) {
        let totals = self.engine.totals_mut();
        (totals.system_us, totals.user_us) = (system_us, self.upkeep.ran_us.saturating_sub(system_us));
    }

    /// A tick.
    pub fn handle_timer(&mut self) {
        self.upkeep.was_idle = false;
        for cut in self.tours.take_cuts() {
            self.start_cut(cut);
        }
        self.wake(Event::Tick);
        self.look_for_abandoned();
        self.review_eviction();
        self.engine.keyspace.age_buffers();
        self.entries.handle_tick();
        if self.cores > 1 && self.engine.reply_room().is_bounded() && !self.locks.exclusive() {
            self.flow.exchange_largest_value(&self.engine);
        }
        let waits_at_gate = self.flow.is_tight() && self.parked.waits_for(WaitReason::Buffers);
        self.flow.handle_tick(
            &mut self.connections,
            &mut self.engine,
            waits_at_gate.then_some(self.parked.gate_ticks),
            &mut self.outbox.outputs,
        );
        // Core 0 never parks, and will need its buffers again.
        if self.id != 0 {
            self.spare.handle_tick();
        }
        if self.engine.facts().cron_is_paused {
            self.engine.facts().node.stalls.note_expiry(self.id);
            return self.run_ready();
        }
        let now_ms = self.engine.now().unix_ms();
        if self.busy.end_want(now_ms) {
            self.wake(Event::AskGatesAgain);
        }
        self.engine.look_at_audience();
        self.engine.forget_flushed_scripts();
        self.engine.forget_removed_libraries();
        if self.id == 0 {
            let node = &self.engine.facts().node;
            node.cursors.end_idle(&node.definitions, now_ms);
            node.cursors.make_room_for_keys(&node.budget);
        }
        self.memory.eviction.handle_tick();
        if self.flow.is_tight() {
            self.memory.look_at_buffers(&mut self.engine);
        }
        self.count_operations(now_ms);
        if self.engine.keyspace.has_compression() {
            self.engine.keyspace.handle_compression_tick(now_ms);
        }
        self.memory.look_at_system(&mut self.outbox);
        if self.has_memory_limit() || self.has_client_limit() {
            self.memory.of_connections = self.client_limit.measure(&mut self.connections);
        }
        if now_ms.saturating_sub(self.upkeep.timeouts_ms) >= TIMEOUT_EVERY_MS {
            self.upkeep.timeouts_ms = now_ms;
            self.end_silent_clients();
        }
        if self.locks.exclusive() {
            self.upkeep.missed.note_tick();
            self.trim_caches();
        } else {
            self.look_after_keys();
        }
        self.run_ready();
    }

    /// Returns whether the core needs ticks. A parked core without clients needs none once its figures show that it is idle.
    #[inline]
    pub fn needs_ticks(&self) -> bool {
        !self.is_parked()
            || !self.connections.is_empty()
            || self.facts().totals.ops_per_second != 0
            || self.facts().totals.commands > self.upkeep.commands_then
            || self.facts().totals.waits != self.facts().totals.told_waits
            || !self.upkeep.was_idle
            || self.flow.is_tight()
            || !self.roles.own_keys.is_empty()
            || !self.is_at_rest(self.now())
    }

    /// Has INFO visit this core again, if it has been leaving the core out.
    pub(crate) fn outdate_counters(&mut self) {
        if self.engine.set_at_rest(false) {
            self.facts().node.active_cores.parked_counters.outdate(self.id);
        }
    }

    /// Does the part of a tick for which the core has to be open.
    pub(crate) fn look_after_keys(&mut self) {
        let now_ms = self.engine.now().unix_ms();
        let mut is_stuck = false;
        if self.engine.facts().active_expire {
            match self.engine.facts().replication.is_replica {
                true => {
                    self.roles.own_keys.expire(&self.locks, &mut self.engine, &self.homes, &mut self.outbox)
                }
                // Every key is this node's own now.
                false => self.roles.own_keys.clear(),
            }
            let came_back = self.engine.facts().routing.as_ref().is_some_and(|map| map.came_back);
            if self.engine.may_expire() && !came_back {
                self.engine.stopwatch.begin();
                let has_removed = self.expire_cycle(now_ms);
                let ns = self.engine.stopwatch.lap();
                self.engine.note_event(LatencyEvent::ExpireCycle, ns);
                self.engine.totals_mut().expire_ns += ns;
                let (place, furthest) = (self.engine.keyspace.expiry_place(), self.upkeep.expiry_place);
                (is_stuck, self.upkeep.expiry_place) =
                    (!has_removed && place <= furthest, place.max(furthest));
            }
        }
        if !is_stuck {
            self.engine.facts().node.stalls.note_expiry(self.id);
        }
        self.trim_caches();
        self.engine.keyspace.tidy_watchers();
        self.engine.keyspace.look_for_big();
        self.upkeep.was_idle = defragment(DEFRAGMENT_STEPS, &mut self.engine, &self.locks)
            && !self.engine.keyspace.looks_for_big();
    }

    /// At the end of a turn: goes on with a command that takes steps, frees a little of what FLUSHALL and the like
    /// left, and goes on with a load. Whether there is more, so that the shell does not sleep.
    pub fn work_some(&mut self) -> bool {
        let works = self.go_on_with_script() || self.do_some_job();
        // The next command finds room, and its client has heard of what was evicted.
        self.look_at_memory();
        let frees = self.engine.keyspace.background(FREE_STEPS)
            | self.memory.pay_for_waste(&mut self.engine, &self.locks);
        if self.engine.snapshots.has_ended_readings() {
            self.end_unread();
        }
        let loads = self.loader.is_active() && self.load_some();
        let drops = self.engine.keyspace.has_unnamed() && lost_slots::log_some(&self.locks, &mut self.engine);
        let indexes = self.has_indexing() && self.search_some();
        let compresses = self.engine.keyspace.has_compression()
            && compress_some(&mut self.engine, &self.locks, &mut self.outbox);
        works || frees || loads || compresses || drops || indexes || self.memory.eviction.is_evicting()
    }

    /// Whether this core has indexes, or has to do with queries.
    #[inline]
    fn has_indexing(&self) -> bool {
        !self.engine.facts().indexes.is_empty()
            || !self.searches.is_empty()
            || self.engine.keyspace.has_changes()
    }

    /// Keeps the table of tracked keys within its limit, which may have been lowered.
    pub(crate) fn trim_caches(&mut self) {
        if self.id == 0 {
            self.engine.trim_tracked_keys();
        }
        self.pass_on(0);
    }

    fn count_operations(&mut self, now_ms: u64) {
        let passed = now_ms.saturating_sub(self.upkeep.second_ms);
        if passed >= 1_000 {
            let commands = self.engine.facts().totals.commands;
            let done = commands.saturating_sub(self.upkeep.commands_then);
            self.engine.totals_mut().ops_per_second = done * 1_000 / passed;
            self.upkeep.commands_then = commands;
            let totals = self.engine.totals_mut();
            let moved = [totals.net_input, totals.net_output, totals.turns];
            let then = std::mem::replace(&mut self.upkeep.moved_then, moved);
            let each_second = |at: usize| moved[at].saturating_sub(then[at]) * 1_000 / passed;
            totals.input_per_second = each_second(0);
            totals.output_per_second = each_second(1);
            totals.turns_per_second = each_second(2);
            let Upkeep { ran_us, ran_us_then, awake_us, awake_us_then, .. } = self.upkeep;
            let part = |us: u64| (us as f64 / (passed * 1_000) as f64).min(1.0);
            self.engine.set_load(
                part(awake_us.saturating_sub(awake_us_then)),
                part(ran_us.saturating_sub(ran_us_then)),
            );
            (self.upkeep.ran_us_then, self.upkeep.awake_us_then) = (ran_us, awake_us);
            self.upkeep.second_ms = now_ms;
            self.tell_waits(now_ms);
        }
    }

    /// Adds the waits since the last call to those of the node's last minute.
    fn tell_waits(&mut self, now_ms: u64) {
        let totals = self.engine.totals_mut();
        let after = totals.waits;
        let before = std::mem::replace(&mut totals.told_waits, after);
        if before != after {
            self.facts().node.recent_waits.add(now_ms, &before, &after);
        }
    }

    /// Removes expired keys and fields; goes on only while it finds many. Returns whether it has found any.
    fn expire_cycle(&mut self, now_ms: u64) -> bool {
        let (mut steps, scale) = (0, self.engine.facts().node.scale);
        while steps < scale.of(EXPIRE_STEPS) {
            let progress =
                self.engine.expire_some(now_ms, scale.of(EXPIRE_BATCH), |slot| self.locks.is_held(slot));
            let finds_many = progress.changed * 10 >= (progress.steps - progress.neutral).max(1);
            if progress.done || !finds_many {
                return steps > 0 || progress.changed > 0;
            }
            steps += scale.of(EXPIRE_BATCH);
        }
        self.engine.totals_mut().expire_limited += 1;
        true
    }

    /// Brings the counters that are computed on demand up to date, for INFO. Those that need a look at every client stay as they
    /// are unless it `shows_clients`.
    pub(crate) fn refresh_totals(&mut self, shows_clients: bool) {
        if shows_clients {
            self.memory.of_connections = self.client_limit.measure(&mut self.connections);
            self.engine.measure_scripts();
            let (watched_keys, now_us) =
                (self.engine.keyspace.watched_keys() as u64, self.engine.now().unix_us);
            // The counters of a parked core are kept for later, and its gates stop nobody.
            let obstacle = self.parked.write_obstacle(&self.engine).filter(|_| !self.is_parked());
            let totals = self.engine.totals_mut();
            totals.write_obstacle = obstacle;
            (totals.watched_keys, totals.watching_clients, totals.active_clients) = (watched_keys, 0, 0);
            totals.paused_clients = self.parked.count(Queue::Gate) as u64;
            (totals.blocked_clients, totals.max_input, totals.max_output) = (totals.paused_clients, 0, 0);
            for connection in self.connections.values() {
                totals.blocked_clients += u64::from(is_shown_blocked(connection));
                totals.watching_clients += u64::from(connection.session.watched_keys() > 0);
                totals.active_clients += u64::from(now_us.saturating_sub(connection.last_us) < ACTIVE_US);
                totals.max_input = totals.max_input.max(connection.query_bytes() as u64);
                totals.max_output = totals.max_output.max(connection.output_bytes() as u64);
            }
            (totals.blocking_keys, totals.blocking_keys_on_deletion) = self.waiters.count_keys();
        }
        // The first core tells what the cores have in common.
        let budget = (self.id == 0).then_some(&self.engine.facts().node.budget);
        let (total, queries, counted) =
            budget.map_or((0, 0, 0), |it| (it.total(), it.balance().queries, it.balance().counted()));
        let buffers = self.client_limit.unclaimed + (total - queries).max(0);
        let (used, transient) =
            (self.used_memory(), buffers + queries + self.engine.keyspace.garbage_memory() as i64);
        let totals = self.engine.totals_mut();
        totals.clients = self.connections.len() as u64;
        totals.moved_clients = self.relocation.moved_away();
        totals.own_keys = self.roles.own_keys.len() as u64;
        totals.timed_clients = self.blocked.count_timed() as u64;
        totals.client_memory = (self.memory.of_connections + buffers) as u64;
        totals.used_memory = used + transient;
        totals.excused_memory = transient - counted;
        totals.startup_memory = startup_memory(self.id);
    }
}
