//! Counts the memory of a core, and gives eviction (`evict.rs`) and defragmentation (`waste.rs`) their figures.

use crate::memory::compress::ValueRoom;
use crate::memory::evict::{Eviction, Step, leeway, startup_memory};
use crate::memory::indexes::Unfreed;
use crate::memory::reach::Writes;
use crate::memory::waste::{Waste, bytes_of_further_cores};
use crate::outbox::Outbox;
use crate::pushes::Pushes;
use crate::waits::locks::Locks;
use cluster::LogLevel;
use engine::Engine;
use slot::Homes;
use state::clients::Session;
use state::flow::budget::{Limits, WhenFull};
use state::statistics::LatencyEvent;

/// Bytes that the system must have left for commands that need memory: more than a core uses from tick to tick.
const SYSTEM_RESERVE: usize = 64 << 20;

/// What a core knows of its memory, and of that of the others.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    core: u8,
    /// How many cores are active.
    pub active_cores: u8,
    /// The bytes of the core's connections without their buffers. They count for `maxmemory` like keys.
    pub of_connections: i64,
    pub eviction: Eviction,
    waste: Waste,
    value_room: ValueRoom,
    pub(super) unfreed: Unfreed,
    system_is_short: bool,
}

impl Memory {
    pub fn new(core: u8, active_cores: u8) -> Memory {
        Memory { core, active_cores, ..Memory::default() }
    }

    /// Returns how many bytes the core uses, without the buffers of requests.
    pub fn used(&self, engine: &Engine) -> i64 {
        let of_indexes = engine.facts().indexes.memory() as i64;
        let of_listeners = if self.core == 0 { engine.facts().node.audience.memory() as i64 } else { 0 };
        engine.keyspace.used_memory()
            + of_indexes
            + of_listeners
            + self.of_connections
            + startup_memory(self.core)
    }

    /// Returns this core's part in the node's sum of [`Memory::used`]. Keys that move between cores do not change the parts.
    pub fn counted(&self, engine: &Engine) -> i64 {
        self.used(engine) + engine.keyspace.moved_memory() + self.eviction.moved()
    }

    /// Returns how many bytes of the node count for `maxmemory`.
    pub(super) fn used_by_node(&self, engine: &Engine) -> i64 {
        self.lasting_in_node(engine) + engine.facts().node.budget.balance().counted()
    }

    fn lasting_in_node(&self, engine: &Engine) -> i64 {
        // Right after the start, core 0 may not have told its part.
        (self.counted(engine) + self.eviction.elsewhere().used).max(startup_memory(0))
    }

    /// Returns whether keys may have to be evicted soon.
    pub fn is_near_limit(&self, engine: &Engine) -> bool {
        let limit = engine.settings().maxmemory as i64;
        limit != 0 && self.eviction.is_near(self.used_by_node(engine), limit)
    }

    /// Returns whether the node is so far above its limit that eviction takes precedence over commands.
    pub fn is_far_above_limit(&self, engine: &Engine) -> bool {
        let settings = engine.settings();
        settings.victims.is_some()
            && self.eviction.is_far_above(self.used_by_node(engine), settings.maxmemory as i64)
    }

    /// Returns whether the operating system has hardly any memory left.
    pub fn system_is_short(&self) -> bool {
        self.system_is_short
    }

    /// Returns whether a client's next command has to wait until the other cores have had a turn to evict keys. As in Redis, a
    /// client-side cache then hears of the keys that its large write has displaced before it gets a later reply.
    #[inline]
    pub fn awaits_eviction(&self, session: &Session, engine: &Engine) -> bool {
        session.tracker.is_some()
            && !session.has_awaited_eviction
            && self.eviction.elsewhere().has_victims
            && !engine.facts().replication.is_replica
            && self.is_far_above_limit(engine)
    }

    fn eviction_step<'a>(&self, engine: &'a mut Engine, locks: &'a Locks, homes: &Homes) -> Step<'a> {
        Step { used: self.used_by_node(engine), engine, locks, others: homes.holders() & !(1 << self.core) }
    }

    /// Brings up to date the merit of this core's victims, and its part of `maxmemory`.
    pub fn review_eviction(&mut self, engine: &mut Engine, locks: &Locks, homes: &Homes) {
        let mut step = self.eviction_step(engine, locks, homes);
        self.eviction.look_at_victims(&mut step);
        self.eviction.measure_room(step);
    }

    /// Takes the size of the process into account, once a second.
    pub fn look_at_process(&mut self, engine: &mut Engine) {
        let (resident, limit) = (engine.facts().process.rss as i64, engine.settings().maxmemory as i64);
        let (facts, budget) = (&engine.facts().replication, &engine.facts().node.budget);
        let backlog = facts.backlog_memory;
        let for_aof = facts.persistence.journal.as_ref().map_or(0, |journal| journal.buffered);
        // Evicting keys would not make any of this go sooner.
        let garbage = engine.keyspace.garbage_memory() as i64 * i64::from(self.active_cores);
        let waiting = (backlog + facts.queued + for_aof) as i64
            + (budget.total() - budget.balance().counted()).max(0)
            + garbage;
        let of_cores = bytes_of_further_cores(engine.keyspace.setup().cores);
        self.eviction.handle_resident(resident - waiting - of_cores, limit);
        self.waste.handle_resident(resident, self.used_by_node(engine), waiting, engine);
    }

    /// Takes the size of the process into account at a tick, while buffers displace keys.
    pub fn look_at_buffers(&mut self, engine: &mut Engine) {
        let budget = &engine.facts().node.budget;
        let counted = budget.balance().counted();
        if counted > 0 && engine.settings().victims.is_some() {
            self.eviction.handle_large_buffers();
            self.waste.handle_tight(self.used_by_node(engine), budget.total() - counted, engine);
        }
    }

    /// Asks whether the system has memory left. An allocation that it refuses ends the process, so commands that need
    /// memory are refused before.
    pub fn look_at_system(&mut self, outbox: &mut Outbox) {
        let is_short = !keyspace::has_room(SYSTEM_RESERVE);
        if is_short != std::mem::replace(&mut self.system_is_short, is_short) {
            let text = match is_short {
                true => "The system has no memory left: commands that need some are refused",
                false => "The system has memory again: commands that need some are served",
            };
            outbox.log(LogLevel::Warning, text.into());
        }
    }

    /// Evicts keys if the node is above `maxmemory`. Shuts a gate for commands that need memory if that is not possible,
    /// or if the system has no memory to give.
    pub fn make_room(&mut self, engine: &mut Engine, locks: &Locks, homes: &Homes, pushes: &mut Pushes) {
        engine.keyspace.follow_time();
        if engine.keyspace.has_compression() {
            self.tell_room_for_values(engine);
        }
        self.tell_limit(engine);
        if engine.settings().maxmemory == 0
            && !engine.gates().out_of_memory
            && !engine.gates().is_eviction_behind
            && !self.system_is_short
            && !self.eviction.is_evicting()
        {
            return;
        }
        let step = self.eviction_step(engine, locks, homes);
        let mut room = self.eviction.make_room(step);
        if room.writes == Writes::AreRefused
            && engine.keyspace.has_compression()
            && self.value_room.handle_refusal(engine)
        {
            self.tell_room_for_values(engine);
            room.writes = self.eviction.make_room(self.eviction_step(engine, locks, homes)).writes;
        }
        if room.freed.is_some_and(|freed| freed > 0) {
            self.value_room.handle_eviction(engine);
        }
        if room.freed.is_some() {
            note_latency(LatencyEvent::EvictionCycle, engine);
            // Clients that keep these keys in their caches hear of it before they get any later reply.
            self.eviction.handle_heard(pushes.pass_on_eviction(engine));
        }
        let vacated = engine.keyspace.take_vacated();
        if vacated > 0 {
            self.waste.handle_vacated(vacated, self.used_by_node(engine), self.active_cores, engine);
        }
        engine.set_out_of_memory(self.system_is_short || room.writes == Writes::AreRefused);
        engine.set_eviction_behind(room.writes == Writes::Wait);
    }

    fn tell_room_for_values(&mut self, engine: &mut Engine) {
        let used = self.used_by_node(engine) + self.eviction.unused(engine);
        self.value_room.tell(used, self.active_cores, engine);
    }

    /// Tells the commands and the buffer budget what the keys leave of the limit.
    #[inline]
    pub fn tell_limit(&self, engine: &mut Engine) {
        let (settings, is_replica) = (engine.settings(), engine.facts().replication.is_replica);
        let (limit, lasting) = (settings.maxmemory, self.lasting_in_node(engine));
        let when_full = match settings.victims {
            None => WhenFull::Refuses,
            Some(_) if is_replica && engine.config().replica_ignore_maxmemory() => WhenFull::HasNoVictims,
            Some(_) if engine.gates().out_of_memory && !self.eviction.elsewhere().has_victims => {
                WhenFull::HasNoVictims
            }
            Some(_) => WhenFull::Evicts,
        };
        let limits =
            Limits { maxmemory: limit as i64, overdraft: settings.buffer_overdraft as i64, when_full };
        engine.facts().node.budget.set_limits(limits, lasting);
        engine.set_free_memory(limit as i64 - lasting, self.active_cores);
        engine.set_room((limit != 0).then(|| self.room_to_reserve(limit, engine)));
    }

    /// Returns how many bytes a command may take at once. Where keys are evicted, half of the limit can be made free.
    fn room_to_reserve(&self, limit: u64, engine: &Engine) -> u64 {
        let soon_free = if engine.keyspace.may_compress_more() { leeway(limit as i64) } else { 0 };
        let free = (limit as i64 + soon_free - self.used_by_node(engine)).max(0) as u64;
        engine.settings().victims.map_or(free, |_| free.max(limit / 2))
    }

    /// Does some of the defragmentation that is owed for vacated memory. Returns whether there is more.
    pub fn pay_for_waste(&mut self, engine: &mut Engine, locks: &Locks) -> bool {
        let Some(steps) = self.waste.due_steps().filter(|_| !locks.exclusive()) else { return false };
        self.waste.handle_defragmented(steps, defragment(steps, engine, locks));
        self.waste.due_steps().is_some()
    }
}

/// Goes on with defragmentation for about so many steps. Returns whether the round is over, or none is needed.
pub(crate) fn defragment(steps: usize, engine: &mut Engine, locks: &Locks) -> bool {
    engine.begin_measuring();
    let progress = engine.keyspace.defragment(steps, |slot| !locks.is_held(slot));
    note_latency(LatencyEvent::DefragmentCycle, engine);
    progress.done
}

/// Tells the latency monitor of an event that has lasted since the stopwatch was begun.
fn note_latency(event: LatencyEvent, engine: &mut Engine) {
    let ns = engine.stopwatch.lap();
    engine.note_event(event, ns);
}
