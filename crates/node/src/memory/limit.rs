//! Counts the memory of a core, and joins the core to eviction (`evict.rs`) and to defragmentation (`waste.rs`).

use crate::core::Core;
use crate::memory::evict::{startup_memory, Elsewhere, Eviction, Step};
use crate::memory::waste::bytes_of_further_cores;
use commands::budget::{Limits, WhenFull};
use commands::{LatencyEvent, Session};

impl Core {
    /// Returns whether `maxmemory` is set, so that the cores have to know of each other.
    pub fn has_memory_limit(&self) -> bool {
        self.engine.settings().maxmemory != 0
    }

    /// Returns how many bytes the core uses, without the buffers of requests.
    pub fn used_memory(&self) -> i64 {
        let facts = self.engine.facts();
        let of_search = facts.indexes.memory();
        let of_listeners = if self.id == 0 { facts.node.audience.memory() as i64 } else { 0 };
        self.engine.keyspace.used_memory()
            + of_search as i64
            + of_listeners
            + self.clients.lasting
            + startup_memory(self.id)
    }

    /// Returns this core's part in the node's sum of [`Core::used_memory`]. Keys that move between cores do not change the parts.
    pub fn counted_memory(&self) -> i64 {
        self.used_memory() + self.engine.keyspace.moved_memory() + self.eviction.moved()
    }

    /// Returns how many bytes of the node count for `maxmemory`.
    pub(crate) fn used_by_node(&self) -> i64 {
        self.lasting_in_node() + self.facts().node.budget.balance().counted()
    }

    fn lasting_in_node(&self) -> i64 {
        // Right after the start, core 0 may not have told its part.
        (self.counted_memory() + self.eviction.elsewhere().used).max(startup_memory(0))
    }

    /// Returns the merit of this core's next victims, unless it has no key that can be evicted. Higher is better.
    pub fn merit_of_victims(&self) -> Option<u64> {
        self.eviction.merit().filter(|_| !self.is_parked())
    }

    /// Sets what the other cores use.
    pub fn set_elsewhere(&mut self, elsewhere: Elsewhere) {
        self.eviction.handle_elsewhere(elsewhere, self.is_changing_cores());
    }

    /// Returns the cores that have to be woken, so that they evict keys or clients of theirs, one bit each.
    #[inline]
    pub fn take_need_of_others(&mut self) -> u64 {
        let for_keys = if self.eviction.poll_need_of_others() { self.homes.holders() } else { 0 };
        let for_clients = if self.clients.poll_need_of_others() { self.homes.all_cores() } else { 0 };
        (for_keys | for_clients | std::mem::take(&mut self.flow.cores_with_victims)) & !(1 << self.id)
    }

    /// Returns whether keys may have to be evicted soon.
    pub(crate) fn is_near_limit(&self) -> bool {
        self.has_memory_limit()
            && self.eviction.is_near(self.used_by_node(), self.engine.settings().maxmemory as i64)
    }

    /// Returns whether the node is so far above its limit that eviction takes precedence over commands.
    pub(crate) fn is_far_above_limit(&self) -> bool {
        let settings = self.engine.settings();
        settings.victims.is_some()
            && self.eviction.is_far_above(self.used_by_node(), settings.maxmemory as i64)
    }

    /// Returns whether a client's next command has to wait until the other cores have had a turn to evict keys. As in Redis, a cache
    /// then hears of the keys that its large write has displaced before it gets a later reply.
    #[inline]
    pub(crate) fn awaits_eviction(&self, session: &Session) -> bool {
        session.tracker.is_some()
            && !session.may_publish
            && self.eviction.elsewhere().has_victims
            && !self.is_replica()
            && self.is_far_above_limit()
    }

    fn eviction_step(&mut self) -> (&mut Eviction, Step<'_>) {
        let (used, others) = (self.used_by_node(), self.homes.holders() & !(1 << self.id));
        (&mut self.eviction, Step { engine: &mut self.engine, locks: &self.locks, used, others })
    }

    /// Brings up to date the merit of this core's victims, and its part of `maxmemory`.
    pub(crate) fn review_eviction(&mut self) {
        let (eviction, mut step) = self.eviction_step();
        eviction.look_at_victims(&mut step);
        eviction.measure_room(step);
    }

    /// Takes the size of the process into account, once a second.
    pub(crate) fn look_at_process(&mut self) {
        let (resident, limit) =
            (self.engine.facts().process.rss as i64, self.engine.settings().maxmemory as i64);
        let (facts, budget) = (&self.engine.facts().replication, &self.engine.facts().node.budget);
        let backlog = facts.backlog.map_or(0, |(_, length)| length);
        let journal = facts.persistence.journal.as_ref().map_or(0, |journal| journal.buffered);
        // Evicting keys would not make any of this go sooner.
        let garbage = self.engine.keyspace.garbage_memory() as i64 * i64::from(self.active_cores());
        let waiting = (backlog + facts.queued + journal) as i64
            + (budget.total() - budget.balance().counted()).max(0)
            + garbage;
        self.eviction.handle_resident(resident - waiting - bytes_of_further_cores(self.cores), limit);
        self.waste.handle_resident(resident, self.used_by_node(), waiting, &mut self.engine);
    }

    /// Evicts keys if the node is above `maxmemory`. Shuts the gate for commands that need memory if that is not possible,
    /// or if the system has no memory to give.
    pub(crate) fn look_at_memory(&mut self) {
        let limit = self.engine.settings().maxmemory;
        self.engine.keyspace.follow_time();
        self.look_at_limit();
        if limit == 0
            && !self.engine.gates().out_of_memory
            && !self.system_is_short
            && !self.eviction.is_evicting()
        {
            return;
        }
        let (eviction, step) = self.eviction_step();
        let room = eviction.make_room(step);
        if room.freed.is_some() {
            self.note_event(LatencyEvent::EvictionCycle);
            // Clients that keep these keys in their caches hear of it before they get any later reply.
            let is_heard = self.pass_on_eviction();
            self.eviction.handle_heard(is_heard);
        }
        let vacated = self.engine.keyspace.take_vacated();
        if vacated > 0 {
            self.waste.handle_vacated(vacated, self.used_by_node(), self.active_cores(), &mut self.engine);
        }
        self.engine.set_out_of_memory(self.system_is_short || room.is_full);
    }

    /// Tells the commands and the buffer budget what the keys leave of the limit.
    #[inline]
    pub(crate) fn look_at_limit(&mut self) {
        let settings = self.engine.settings();
        let (limit, lasting) = (settings.maxmemory, self.lasting_in_node());
        let when_full = match settings.victims {
            None => WhenFull::Refuses,
            Some(_) if self.is_replica() && self.engine.config().replica_ignore_maxmemory() => {
                WhenFull::HasNoVictims
            }
            Some(_) if self.engine.gates().out_of_memory && !self.eviction.elsewhere().has_victims => {
                WhenFull::HasNoVictims
            }
            Some(_) => WhenFull::Evicts,
        };
        let limits =
            Limits { maxmemory: limit as i64, overdraft: settings.buffer_overdraft as i64, when_full };
        self.facts().node.budget.set_limits(limits, lasting);
        self.engine.set_free_memory(limit as i64 - lasting, self.active_cores());
        self.engine.set_room((limit != 0).then(|| self.room_to_reserve(limit)));
    }

    /// Returns how many bytes a command may take at once. Where keys are evicted, half of the limit can be made free.
    fn room_to_reserve(&self, limit: u64) -> u64 {
        let free = (limit as i64 - self.used_by_node()).max(0) as u64;
        self.engine.settings().victims.map_or(free, |_| free.max(limit / 2))
    }

    /// Does some of the defragmentation that is owed for vacated memory. Returns whether there is more.
    pub(crate) fn pay_for_waste(&mut self) -> bool {
        let Some(steps) = self.waste.due_steps().filter(|_| !self.locks.exclusive()) else { return false };
        let is_over = self.defragment(steps);
        self.waste.handle_defragmented(steps, is_over);
        self.waste.due_steps().is_some()
    }

    /// Goes on with defragmentation for about so many steps. Returns whether the round is over, or none is needed.
    pub(crate) fn defragment(&mut self, steps: usize) -> bool {
        let locks = &self.locks;
        self.engine.begin_measuring();
        let progress = self.engine.keyspace.defragment(steps, |slot| !locks.is_held(slot));
        self.note_event(LatencyEvent::DefragmentCycle);
        progress.done
    }
}
