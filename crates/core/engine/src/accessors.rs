//! What the node may read of the engine's state, and the few ways in which it changes that state between commands.

use crate::{BusLoad, Clock, Engine, Gates, Pause, Settings, Stopwatch};
use commands::{Effects, Now};
use config::Config;
use state::clients::Transaction;
use state::facts::{CoreFacts, ProcessFacts};
use state::replication::ReplicationFacts;
use state::statistics::Totals;
use std::mem::{replace, take};
use std::sync::Arc;

/// What commands have asked of the shell and of the control plane.
pub struct Requests {
    /// For how long the core's thread is to sleep (DEBUG SLEEP).
    pub sleep_us: u64,
    /// Whether libraries of functions have changed.
    pub has_changed_libraries: bool,
    /// Whether definitions of indexes have changed.
    pub has_changed_definitions: bool,
    /// Whether the node is to take another replication id.
    pub changes_replication_id: bool,
}

impl Engine {
    /// Returns the time that commands see.
    #[inline]
    pub fn now(&self) -> Now {
        self.now
    }

    /// Returns the configuration in force.
    #[inline]
    pub fn config(&self) -> &Arc<Config> {
        &self.config
    }

    /// Returns the settings that nearly every command needs.
    #[inline]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the facts about the core and the node.
    #[inline]
    pub fn facts(&self) -> &CoreFacts {
        &self.facts
    }

    /// Returns the state of the gates.
    #[inline]
    pub fn gates(&self) -> &Gates {
        &self.gates
    }

    /// Returns who listens to commands, and what is waiting to be told.
    #[inline]
    pub fn effects(&self) -> &Effects {
        &self.effects
    }

    /// Returns the core's counters, to which the node adds its own figures. They are statistics, which INFO shows.
    #[inline]
    pub fn totals_mut(&mut self) -> &mut Totals {
        &mut self.facts.totals
    }

    /// Draws a random number.
    #[inline]
    pub fn random_bits(&mut self) -> u64 {
        self.random.u64(..)
    }

    /// Begins a turn of the core at this time.
    #[inline]
    pub fn begin_turn(&mut self, now: Now) {
        self.now = now;
        self.gates.stuck_somewhere = self.facts.node.scripts.stuck().is_some();
        self.facts.totals.turns += 1;
        self.stopwatch.stop();
        self.look_at_audience();
    }

    /// Sets the time that commands see. A transaction that takes several turns keeps the time of its first.
    #[inline]
    pub fn set_now(&mut self, now: Now) {
        self.now = now;
    }

    /// Sets the clock by which commands are measured.
    pub fn set_clock(&mut self, clock: Clock) {
        self.stopwatch = Stopwatch::new(clock);
    }

    /// Sets whether changes are kept for replicas or the AOF.
    pub fn set_log_wanted(&mut self, wanted: bool) {
        (self.log.wanted, self.effects.wanted) = (wanted, wanted);
    }

    /// Sets the gates, which the node has derived from its role and its settings.
    pub fn set_gates(&mut self, gates: Gates) {
        self.gates = gates;
    }

    /// Begins, changes or ends CLIENT PAUSE.
    pub fn set_pause(&mut self, pause: Pause) {
        self.gates.pause = pause;
    }

    /// Sets whether the cluster bus keeps up.
    #[inline]
    pub fn set_bus_load(&mut self, load: BusLoad) {
        self.gates.bus = load;
    }

    /// Sets whether new writes wait for the next turn. Returns whether they did.
    #[inline]
    pub fn set_turn_full(&mut self, is_full: bool) -> bool {
        replace(&mut self.gates.turn_is_full, is_full)
    }

    /// Sets whether writes wait for a slow replica.
    pub fn set_throttled(&mut self, is_throttled: bool) {
        self.gates.is_throttled = is_throttled;
    }

    /// Sets whether commands that need memory are refused.
    #[inline]
    pub fn set_out_of_memory(&mut self, is_out: bool) {
        (self.gates.out_of_memory, self.facts.is_out_of_memory) = (is_out, is_out);
    }

    /// Sets whether commands that need memory wait for eviction.
    #[inline]
    pub fn set_eviction_behind(&mut self, is_behind: bool) {
        self.gates.is_eviction_behind = is_behind;
    }

    /// Sets how many bytes commands may reserve in this turn, if there is a `maxmemory`.
    #[inline]
    pub fn set_room(&mut self, bytes: Option<u64>) {
        self.facts.most_for_keys =
            bytes.map(|bytes| self.keyspace.own_memory().saturating_add_unsigned(bytes));
    }

    /// Sets the facts of replication and persistence.
    pub fn set_replication(&mut self, facts: Arc<ReplicationFacts>) {
        self.facts.replication = facts;
    }

    /// Sets the version of the routing map that writes need. Returns whether it has changed.
    #[inline]
    pub fn set_routing_for_writes(&mut self, version: u64) -> bool {
        replace(&mut self.facts.routing_for_writes, version) != version
    }

    /// Sets the facts of the process.
    pub fn set_process(&mut self, process: ProcessFacts) {
        self.facts.process = process;
    }

    /// Sets how many connections MIGRATE keeps open.
    pub fn set_migrate_connections(&mut self, count: usize) {
        self.facts.migrate_connections = count;
    }

    /// Sets the parts of the last second for which the core's thread was awake, and for which it ran.
    pub fn set_load(&mut self, busy: f64, on_cpu: f64) {
        (self.facts.busy, self.facts.on_cpu) = (busy, on_cpu);
    }

    /// Sets whether the core is parked and at rest, so that INFO may leave it out. Returns whether it was.
    #[inline]
    pub fn set_at_rest(&mut self, is_at_rest: bool) -> bool {
        replace(&mut self.facts.is_at_rest, is_at_rest)
    }

    /// Forgets which keys were accessed most.
    pub fn reset_hot_keys(&mut self) {
        self.facts.hot_keys.reset(self.now.unix_us);
    }

    /// Takes what commands have asked for since the last call.
    #[inline]
    pub fn take_requests(&mut self) -> Requests {
        Requests {
            sleep_us: take(&mut self.facts.sleep_us),
            has_changed_libraries: take(&mut self.facts.has_changed_libraries),
            has_changed_definitions: take(&mut self.facts.has_changed_definitions),
            changes_replication_id: take(&mut self.facts.changes_replication_id),
        }
    }

    /// Takes the id of the last entry in the slow log whose client is on another core.
    #[inline]
    pub fn take_slow_entry(&mut self) -> Option<i64> {
        self.slow_entry.take()
    }

    /// Takes the transaction that a client of a writable replica has just run.
    pub fn take_last_transaction(&mut self) -> Option<Box<Transaction>> {
        self.last_transaction.take()
    }

    /// Returns `Some` if a database was emptied since the last call, and in it whether all databases were.
    #[inline]
    pub fn take_flushed(&mut self) -> Option<bool> {
        self.flushed.take()
    }
}
