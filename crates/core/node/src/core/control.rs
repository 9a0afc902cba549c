//! The messages of the control plane to a core, and the changes that wait until nothing of the core is locked or lent.

use super::Core;
use crate::clients::access;
use crate::connection::Whereabouts;
use crate::control::{FromControl, ToAdmin, ToCluster, ToReplication};
use crate::ids::ConnId;
use crate::message::relocation::Via;
use crate::output::Output;
use crate::pushes::deliver;
use crate::pushes::hearing::Waiter;
use crate::replication::{cut, lost_slots};
use crate::searches::Searches;
use crate::waits::Event;
use cluster::RoutingMap;
use config::Config;
use std::sync::Arc;

impl Core {
    /// Something came from the control plane.
    pub fn handle_control(&mut self, message: FromControl) {
        let Some(message) = self.parking.handle_control(message) else { return };
        match message {
            FromControl::Reply(conn, reply) if conn.errand().is_some() => {
                self.engine.handle_reply_to_script(reply)
            }
            FromControl::Reply(conn, reply) => self.control_replied(conn, reply),
            FromControl::Unblocked(conn, why) if conn.errand().is_some() => {
                let mut reply = resp::Reply::default();
                why.write(&mut reply);
                self.engine.handle_reply_to_script(reply)
            }
            FromControl::Unblocked(conn, why) => self.control_unblocked(conn, &why),
            FromControl::HandOver(conn) => self.hand_over(conn),
            FromControl::Informed(conn) => self.informed(conn),
            FromControl::Shipped(conn, shipped) => self.shipped(conn, shipped),
            FromControl::Config(number, config) => {
                self.apply_config(config);
                self.outbox.tell(ToAdmin::ConfigApplied(number));
            }
            FromControl::Routing(map) => {
                self.reports.note_routing(map.version);
                self.roles.pending.routing = Some(map);
            }
            FromControl::LibrariesShared(version) => {
                self.unshared.libraries = version;
                self.agenda.replying.extend(self.unshared.release());
            }
            FromControl::DefinitionsShared(version) => {
                self.unshared.definitions = version;
                self.agenda.replying.extend(self.unshared.release());
            }
            FromControl::Part(part) => self.tell_searches(Searches::handle_part, *part),
            FromControl::Chunk(chunk) => self.engine.keyspace.supply_chunk(chunk),
            FromControl::Process(process) => {
                self.engine.set_process(process);
                self.memory.look_at_process(&mut self.engine);
            }
            FromControl::MigrateConnections(count) => self.engine.set_migrate_connections(count),
            FromControl::DropSlots(slots) => self.roles.pending.drops.push(slots),
            FromControl::AwaitDrops(version) => self.roles.awaited_drops.push(version),
            FromControl::Run(errand) => self.start_errand(*errand),
            FromControl::Cut(cut) => self.start_cut(cut),
            FromControl::SnapshotTaken { id, bytes } => self.engine.snapshots.handle_taken(id, bytes),
            FromControl::EndSnapshot(id) => self.engine.snapshot_work().end(id),
            FromControl::Load(part) => self.loader.handle_part(*part, &self.engine, &mut self.outbox),
            FromControl::Role(version, facts) => self.take_role(version, facts),
            FromControl::HoldWrites(by, version) => self.roles.pending.holds.push((by, Some(version))),
            FromControl::ReleaseWrites(by) => self.roles.pending.holds.push((by, None)),
            FromControl::HoldSlots(version, slots) => self.roles.pending.held_slots.push((version, slots)),
            FromControl::StopMigrate(version, slots) => {
                self.migrations.stop(version, slots);
                self.wake(Event::AskGatesAgain);
            }
            FromControl::KeepExports(slots) => self.engine.keep_exported(&slots),
            FromControl::CountKeys(version, slot) => self.roles.pending.counts.push((version, slot)),
            FromControl::TellKeys(version) => self.roles.pending.keys_for_hub = Some(version),
            FromControl::Push(pushes) => {
                self.missed_pushes.count_from_bus(pushes.len());
                self.deliver(Via::Bus, &pushes);
            }
            FromControl::AwaitSubscribers => self.hearing.wait(Waiter::Bus),
            FromControl::SlotsMove(notice) => self.tell_of_moves(&notice),
        }
        self.run_ready();
    }

    fn apply_config(&mut self, config: Arc<Config>) {
        let has_other_users = config.users().version() != self.engine.config().users().version();
        let is_lockdown = config.users().lockdowns() > self.engine.config().users().lockdowns();
        self.outbox.hides_user_data = config.hides_user_data();
        self.engine.set_config(config);
        if is_lockdown {
            self.end_clients(access::of_default_user(&self.connections));
        }
        if has_other_users {
            self.end_clients(access::without_rights(&self.connections, self.engine.config()));
        }
        self.set_gates();
        self.trim_caches();
        self.review_eviction();
        self.memory.tell_limit(&mut self.engine);
        self.flow.review(&mut self.engine);
    }

    /// Applies a new routing map or role, and drops lost slots, once no slot is lent or locked (rule R3). Until
    /// then nobody new is let in, so that steady traffic cannot put it off. Whether it did.
    pub(crate) fn apply_changes(&mut self) -> bool {
        let is_pending = !self.roles.pending.is_empty();
        if !is_pending || !self.locks.close() {
            // A hold waits for shares, which may stand behind the transaction that has the core.
            if self.locks.exclusive()
                && !self.order.is_visited
                && (is_pending || self.roles.holds.are_awaited())
            {
                self.open_for_control();
            }
            return false;
        }
        self.apply_pending_role();
        self.apply_pending_holds();
        if let Some(version) = self.roles.pending.keys_for_hub.take() {
            self.outbox.tell(ToReplication::Keys { version, count: self.keys() as u64 });
        }
        for (version, slot) in std::mem::take(&mut self.roles.pending.counts) {
            self.outbox.tell(cut::count_keys(version, slot, &self.engine.keyspace));
        }
        if let Some(map) = self.roles.pending.routing.take() {
            self.apply_routing(map);
        }
        if self.is_loading() {
            // The load may bring more of these keys, and nothing is logged during it. The cluster asks again afterwards.
            self.roles.pending.drops.clear();
        }
        for slots in std::mem::take(&mut self.roles.pending.drops) {
            lost_slots::drop_keys(&slots, self.id, &mut self.engine);
        }
        lost_slots::log_urgent(self.roles.holds.are_in_force(), &mut self.engine);
        self.pass_on(0);
        self.locks.open();
        true
    }

    fn apply_routing(&mut self, map: Arc<RoutingMap>) {
        self.outbox.tell(ToCluster::RoutingApplied(map.version));
        lost_slots::invalidate(&map, self.id, &self.homes, &mut self.engine);
        let was_replica = self.engine.facts().routing.as_ref().is_some_and(|old| old.is_replica);
        if was_replica && !map.is_replica {
            self.end_stranded_clients();
        }
        let before = self.engine.facts().routing.clone();
        let changes_gates = was_replica != map.is_replica
            || self.engine.facts().is_bus_stalled()
            || before.as_ref().is_some_and(|old| old.holds_writes) != map.holds_writes;
        self.engine.set_routing(map);
        self.reports.note_applied(self.engine.facts(), None);
        self.follow_plain_route(before.as_ref().and_then(|old| old.plain.as_ref()));
        if changes_gates || self.engine.gates().sync != self.roles.sync_gate(&self.engine) {
            self.set_gates();
        }
        deliver::end_foreign_channels(&self.connections, self.id, &mut self.engine);
        self.redirect_waiters();
        self.wake(Event::KeysChangeHands);
        // Writes that are held for a failover are redirected now. The hold ends only when nodes.conf is on disk.
        if self.roles.holds.are_in_force() || self.engine.gates().slots_held {
            self.wake(Event::AskGatesAgain);
        }
    }

    /// The control plane takes this connection: once its replies are out.
    pub(crate) fn hand_over(&mut self, conn: ConnId) {
        let Some(mut batch) = self.take_answered(conn) else { return };
        let mut connection = self.connections.remove(&conn).expect("it had the batch");
        connection.take_replies(&mut batch);
        connection.whereabouts = Whereabouts::HandedOver;
        if connection.big.is_some() {
            // No replica sends a huge value behind PSYNC.
            self.end_connection(&mut connection);
        }
        self.note_replies(&mut connection);
        self.put_back(connection);
    }

    /// Passes on what commands have asked of the shell and of the control plane.
    pub(crate) fn pass_on_requests(&mut self) {
        let requests = self.engine.take_requests();
        if let us @ 1.. = requests.sleep_us {
            self.outbox.ask(Output::Sleep(us));
        }
        if requests.has_changed_libraries {
            self.outbox.tell(ToAdmin::LibrariesChanged);
        }
        if requests.has_changed_definitions {
            self.outbox.tell(ToAdmin::DefinitionsChanged);
        }
        if requests.changes_replication_id {
            self.outbox.tell(ToReplication::ChangeReplicationId);
        }
    }
}
