//! Gives the parts of `crate::replication` their events, and carries out what follows for the core's clients.

use super::Core;
use crate::control::{FromControl, HeldBy};
use crate::message::batch::Batch;
use crate::message::errand::Errand;
use crate::pushes::publishers::publishes_events;
use crate::replication::{log_backlog, roles, short_errand};
use crate::waits::{Event, Queue};
use commands::Now;
use engine::BusLoad;
use replication::Allowance;
use state::error::CommandError;
use state::replication::ReplicationFacts;
use state::statistics::WaitReason;
use std::sync::Arc;

impl Core {
    /// Returns whether replies tell which changes they show.
    pub fn notes_shown(&self) -> bool {
        self.engine.notes_shown()
    }

    /// Tells whether the log of all cores waits for one of them, and is long. Looked at when the next turn begins.
    pub fn set_log_behind(&mut self, is_behind: bool) {
        self.roles.log_backlog.is_behind = is_behind;
    }

    /// Tells how fast clients may write while a replica is behind. Looked at when the next turn begins.
    #[inline]
    pub fn set_allowance(&mut self, allowance: Allowance) {
        self.roles.throttle.allowance = allowance;
    }

    /// Tells whether the cluster bus keeps up with what clients publish.
    pub fn set_bus_load(&mut self, load: BusLoad) {
        self.engine.set_bus_load(load);
        if self.parked.has(Queue::Gate) {
            self.run_ready();
        }
    }

    /// Has writes wait until the core has applied this version of the routing map. Looked at when the next turn begins.
    pub fn set_routing_for_writes(&mut self, version: u64) {
        self.roles.has_new_lease |= self.engine.set_routing_for_writes(version);
    }

    /// Returns whether this core takes its node for a replica.
    pub fn is_replica(&self) -> bool {
        self.engine.facts().replication.is_replica
    }

    /// Returns whether this core refuses clients because data is being loaded.
    pub fn is_loading(&self) -> bool {
        self.engine.facts().replication.loading
    }

    /// Derives the gates anew.
    pub(crate) fn set_gates(&mut self) {
        self.roles.set_gates(&mut self.plain, &mut self.engine);
    }

    /// Takes new facts of replication.
    pub(crate) fn take_role(&mut self, version: u64, facts: Arc<ReplicationFacts>) {
        if !facts.has_rules_of(&self.engine.facts().replication, self.engine.config()) {
            self.reports.note_rules(version);
        }
        if let Some(facts) = self.roles.handle_facts(version, facts, &self.engine) {
            self.apply_facts(version, facts);
        }
    }

    fn apply_facts(&mut self, version: u64, facts: Arc<ReplicationFacts>) {
        self.engine.set_replication(facts);
        self.roles.note_applied(version);
        self.reports.note_applied(self.engine.facts(), Some(version));
        self.set_gates();
    }

    /// Applies a new role, if there is one. Nothing of the core is locked or lent.
    pub(crate) fn apply_pending_role(&mut self) {
        let Some((version, facts)) = self.roles.pending.role.take() else { return };
        let (was_replica, is_replica) = (self.is_replica(), facts.is_replica);
        self.apply_facts(version, facts);
        // In a cluster, the routing map is the last to show the role.
        if was_replica && !is_replica && self.engine.facts().routing.is_none() {
            self.end_stranded_clients();
        }
        if is_replica && !was_replica {
            for conn in roles::blocked_in_vain(&self.connections, &self.engine) {
                self.end_wait_of(conn, CommandError::no_longer_primary());
            }
        }
        if self.engine.gates().redirects {
            self.redirect_waiters();
        }
    }

    /// Closes the clients that would not notice that the node has become a primary.
    pub(crate) fn end_stranded_clients(&mut self) {
        for conn in self.roles.promotion.handle_promoted(&self.connections, &self.engine) {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            connection.stage.close_after_replies();
            self.put_back(connection);
        }
    }

    /// Begins and ends the holds of writes that the control plane has asked for. Nothing of the core is locked or lent.
    pub(crate) fn apply_pending_holds(&mut self) {
        for (by, demand) in std::mem::take(&mut self.roles.pending.holds) {
            match demand {
                Some(version) => self.roles.holds.begin(by, version),
                None => {
                    self.roles.holds.release(by);
                    // The other holder's demand may wait for a MIGRATE that is among these.
                    self.wake(Event::AskGatesAgain);
                }
            }
            self.set_gates();
            self.relocation
                .set_handing_over(self.roles.holds.is_of_cluster() && self.config().has_plain_port());
            self.brief_if_due();
        }
        for (version, slots) in std::mem::take(&mut self.roles.pending.held_slots) {
            self.engine.hold_slots(slots);
            self.roles.holds.begin_for_slots(version);
            self.wake(Event::AskGatesAgain);
        }
    }

    /// Another core has no writes in the order, and puts none there while this demand is in force.
    pub(crate) fn handle_writes_done(&mut self, by: HeldBy, version: u64) {
        self.roles.holds.count_done(by, version);
        self.brief_if_due();
    }

    fn brief_if_due(&mut self) {
        if let Some(hold) = self.roles.holds.poll_briefing(self.cores) {
            self.plain.brief_successor(hold, &self.connections, &mut self.engine);
        }
    }

    /// At the seal: tells the control plane how far its requests are.
    pub(crate) fn answer_replication(&mut self) {
        self.roles.answer(self.highest, &mut self.outbox);
        if self.roles.holds.are_unanswered() {
            let is_done = !self.entries.may_write() && !self.relocation.delays_hand_over();
            self.roles.holds.answer(is_done, self.cores, self.highest, &mut self.outbox);
        }
        if self.roles.pending.drops.is_empty() {
            self.roles.awaited_drops.answer(self.highest, &self.engine, &mut self.outbox);
        }
    }

    /// At the beginning of a turn: holds writes back while the log is long, or lets those go on that have waited for it.
    pub(crate) fn look_at_log(&mut self) {
        let has_changed = self.roles.log_backlog.review(&self.engine);
        if !self.engine.set_turn_full(false) && !has_changed {
            return;
        }
        self.bring_short_writes_forward(log_backlog::bytes_that_pass(&self.engine));
        if has_changed {
            self.set_gates();
        }
        // Writes that have waited go first. Otherwise new ones could fill every turn.
        self.review_gates();
        self.run_what_has_waited();
    }

    /// At the beginning of a turn: holds writes back for a slow replica, and lets those go on whose turn it is.
    #[cold]
    pub(crate) fn look_at_throttle(&mut self) {
        let (gate, now_ms) = (&mut self.roles.throttle, self.engine.now().unix_ms());
        let portion = gate.poll_portion(now_ms, || self.parked.waits_for(WaitReason::SlowReplica));
        self.engine.set_throttled(gate.shut_until_ms().is_some());
        if let Some(portion) = portion {
            self.bring_short_writes_forward(portion.bytes / 2);
            self.departures.append(&mut portion.take(&mut self.parked));
            self.run_ready();
        }
    }

    /// Without this, a SET would wait until the log has taken all large writes before it, which may be gigabytes.
    fn bring_short_writes_forward(&mut self, bytes: usize) {
        let has_left = |batch: &Batch| {
            let connection = self.connections.get(&batch.conn).filter(|_| batch.origin == self.id);
            connection.is_some_and(|connection| connection.stage.has_left())
        };
        self.parked.bring_short_forward(Queue::Gate, bytes, has_left);
    }

    /// Stores some keys of a load, if the core holds its own slice alone and no slot is locked. Returns whether there is more to do now.
    pub(crate) fn load_some(&mut self) -> bool {
        if self.homes.slices_of(self.id) != 1 << self.id {
            // A snapshot may keep a key busy, and so its slice in place.
            self.engine.snapshot_work().break_off();
            self.end_unread();
            return false;
        }
        self.locks.idle() && self.loader.store_some(&mut self.engine, &mut self.outbox)
    }

    /// Returns whether another thread may run this errand at this time.
    pub fn is_short_errand(&self, errand: &Errand, now: Now) -> bool {
        let is_free = |slot| self.homes.of(slot) == self.id && !self.waiters.has_slot(slot);
        !errand.alone
            && errand.lanes.is_empty()
            && !errand.is_import
            && !publishes_events(&self.engine)
            && self.is_at_rest(now)
            && short_errand::is_short(errand, &self.engine.keyspace, is_free)
    }

    /// Runs an errand that [`Core::is_short_errand`] has allowed. Returns whether work in the background is left.
    pub fn run_short_errand(&mut self, errand: Box<Errand>) -> bool {
        self.handle_control(FromControl::Run(errand));
        // What indexing costs is not known before.
        self.engine.keyspace.has_changes() || self.work_some()
    }

    /// Returns whether the sealed turn of a short errand has left something for the core's own thread.
    pub fn needs_own_turn(&self) -> bool {
        // A push waits for the end of the client's last send, of which only the core's own thread learns.
        let has_pushes = self.has_pushes() || self.pushes.has_delivered();
        let sends = !self.agenda.replying.is_empty()
            || !self.outbox.outputs.is_empty()
            || !self.outbox.messages.is_empty();
        let goes_on = self.is_due_in_order() || !self.agenda.runnable.is_empty() || self.hearing.has_more();
        has_pushes
            || sends
            || goes_on
            || self.has_leavers()
            || self.memory.eviction.needs_others()
            || self.client_limit.needs_others()
            || self.flow.cores_with_victims != 0
    }
}
