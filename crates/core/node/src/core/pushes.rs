//! The moments at which a core delivers pushes. `crate::pushes::deliver` has the rules, which are cited here.

use super::Core;
use crate::clients::scratch::Scratch;
use crate::connection::{Connection, Whereabouts, select};
use crate::control::ToCluster;
use crate::ids::ConnId;
use crate::message::errand::Errand;
use crate::message::relocation::Via;
use crate::pushes::Post;
use crate::pushes::deliver::{self, Delivery, copy_unsent};
use crate::pushes::hearing::Waiter;
use crate::waits::{Event, Wait};
use cluster::SlotNotice;
use cross_core::order::Place;
use resp::OwnedBatch;
use state::pushes::subscribers::{Push, Receivers};
use state::statistics::WaitReason;
use std::sync::Arc;

impl Core {
    fn delivery(&mut self) -> Delivery<'_> {
        let Core { pushes, missed_pushes, connections, flow, client_limit, memory, engine, .. } = self;
        Delivery { pushes, missed_pushes, connections, flow, client_limit, memory, engine }
    }

    /// Passes on what commands have said to clients and to other nodes. `by` is the id of the client that has sent them, or 0.
    #[inline]
    pub(crate) fn pass_on(&mut self, by: u64) {
        self.pushes.pass_on(by, &mut self.engine);
    }

    /// Takes the pushes of this turn that other cores have to deliver, too. To be called when the turn is sealed. They stay
    /// here while one of these cores has no room.
    pub fn take_post(&mut self) -> Option<Post> {
        self.pushes.take_post(self.id, self.entries.crowded)
    }

    /// Delivers the pushes of an entry at its place.
    pub(crate) fn deliver_post(&mut self, place: Place, from: u8, pushes: &[Arc<Push>]) {
        match from == self.id {
            // Caches have been told at once.
            true => {
                let others: Vec<_> = pushes.iter().filter(|push| !push.is_invalidation()).cloned().collect();
                self.deliver(Via::Entry(place), &others);
            }
            false => self.deliver(Via::Entry(place), pushes),
        }
    }

    /// Whether pushes wait for a later turn.
    pub fn has_pushes(&self) -> bool {
        !self.pushes.is_empty()
    }

    /// Gives pushes to the clients of this core that are among their receivers.
    pub(crate) fn deliver(&mut self, via: Via, pushes: &[Arc<Push>]) {
        let core = self.id;
        // Later, closing a subscriber would free nothing: the caller still has the new pushes.
        self.close_victims();
        self.pushes.note_delivery();
        for group in pushes.chunk_by(|a, b| Receivers::are_same_on(core, &a.to, &b.to)) {
            self.deliver_together(via, group, group[0].to.on(core));
        }
    }

    /// Delivers what this core alone has to. To be called before a client that may get some of it is told anything else.
    #[inline]
    pub(crate) fn deliver_here(&mut self) {
        if let Some(pushes) = self.pushes.take_here() {
            self.deliver(Via::OwnCore, &pushes);
            self.pushes.reuse(pushes);
        }
    }

    /// Gives a connection the pushes that came while its command was running.
    #[inline]
    pub(crate) fn push_behind_reply(&mut self, connection: &mut Connection) {
        if self.collect_pushes(connection) {
            self.push_unsent(connection);
        }
    }

    /// Adds the pushes that came while a connection was not in its place to its unsent ones. Returns whether there may have been any.
    #[inline]
    fn collect_pushes(&mut self, connection: &mut Connection) -> bool {
        if connection.session.gets_pushes() {
            self.deliver_here();
        }
        let are_kept = self.pushes.has_any_for_running();
        if are_kept {
            self.delivery().give_kept(connection);
        }
        are_kept
    }

    /// Gives a connection all pushes that it has not got, before its next command runs.
    pub(crate) fn push_unsent(&mut self, connection: &mut Connection) {
        copy_unsent(connection, usize::MAX);
        self.note_replies(connection);
    }

    /// Brings a connection up to date that goes back to its place. What came while its commands were under way leaves in one
    /// piece with their replies: a client looks at what it has received before it trusts its cache. Without replies, pushes stay
    /// references (rule 4).
    #[inline]
    pub(crate) fn refill(&mut self, connection: &mut Connection) {
        self.collect_pushes(connection);
        if connection.has_replies && !connection.unsent.is_empty() {
            copy_unsent(connection, usize::MAX);
        }
        self.pushes.note(connection);
    }

    /// Tells clients that have asked for it about slots on their way.
    pub(crate) fn tell_of_moves(&mut self, notice: &Arc<SlotNotice>) {
        self.slot_notices.handle_notice(notice);
        let conns =
            select(&self.connections, |it| it.session.hears_of_moves && !self.slot_notices.has_heard(it.id));
        self.tell_clients_of_moves(notice, &conns);
    }

    /// At the end of a turn: gives the cluster what clients have published, and forgets the pushes for connections that
    /// have ended.
    pub(crate) fn publish(&mut self) {
        self.deliver_here();
        for push in self.pushes.take_for_ended() {
            let Some(news) = deliver::of_broken_redirect(&push) else { continue };
            self.engine.add_pushes([news]);
            self.pass_on(0);
            self.deliver_here();
        }
        if let Some(published) = self.pushes.take_published() {
            self.outbox.tell(ToCluster::Publish(published));
        }
    }

    /// Delivers pushes that have the same receivers here.
    pub(crate) fn deliver_together(&mut self, via: Via, pushes: &[Arc<Push>], conns: &[u64]) {
        for too_slow in self.delivery().give(via, pushes, conns) {
            self.review_connection(too_slow);
        }
    }

    /// Tells these clients about slots on their way, if they have asked for that.
    pub(crate) fn tell_clients_of_moves(&mut self, notice: &Arc<SlotNotice>, conns: &[ConnId]) {
        for push in deliver::of_moving_slots(notice, conns, &self.connections, self.id) {
            self.deliver(Via::OwnCore, &[push]);
        }
    }

    /// Returns whether somebody wants to publish. The shell then calls [`Core::set_unread`] before [`Core::run_runnable`].
    pub fn wants_to_publish(&self) -> bool {
        self.hearing.has_new()
    }

    /// Tells which cores may not have read all that clients have sent to them, one bit each.
    pub fn set_unread(&mut self, cores: u64) {
        self.hearing.set_unread(cores);
    }

    /// Keeps the parsed commands of a connection if they have to wait for the other cores to read. Returns whether it did.
    pub(crate) fn await_subscribers(
        &mut self,
        connection: &mut Connection,
        bytes: &[u8],
        scratch: &Scratch,
    ) -> bool {
        let found = scratch.found.iter().enumerate();
        let commands = found.filter_map(|(at, found)| Some((found.row?.1, scratch.batch.args(bytes, at))));
        let waits = self.hearing.admitted != Some(connection.id)
            && self.publishers.handle_commands((connection.id, &connection.session), commands, &self.engine);
        if waits {
            let commands = scratch.batch.to_owned(bytes, 0);
            (connection.whereabouts, connection.flow.departed) = (Whereabouts::Away, commands.memory());
            self.hearing.wait(Waiter::Commands(connection.id, commands, self.now().unix_us));
        }
        waits
    }

    /// Starts an errand. A core that has been busy gets one before it has read what its clients have sent meanwhile.
    pub(crate) fn start_errand(&mut self, errand: Errand) {
        let batch = errand.start(self.id);
        match !self.is_loading() && self.publishers.handle_errand(batch.conn, &batch.commands, &self.engine) {
            true => self.park(batch, Wait::Subscribers),
            false => self.departures.push_back(batch),
        }
    }

    /// Lets publishers go on whose subscribers are all known (`crate::pushes::hearing`). To be called when the turn's input is read.
    pub(crate) fn go_on_publishing(&mut self) {
        if !self.hearing.is_empty() {
            let heard = self.hearing.answer_requests(self.round, &self.relocation, &mut self.outbox);
            self.let_publish(heard);
        }
        if self.hearing.has_new() {
            self.relocation.show(self.connections.len());
            let heard = self.hearing.ask_cores(self.round, &self.homes, &self.engine, &mut self.outbox);
            self.let_publish(heard);
        }
        self.publishers.end_marks(&self.connections);
    }

    /// Lets those go on that have waited for the cores to read.
    pub(crate) fn let_publish(&mut self, heard: Vec<Waiter>) {
        for waiter in heard {
            match waiter {
                Waiter::Commands(conn, commands, since_us) => {
                    let waited_us = self.now().unix_us.saturating_sub(since_us);
                    self.engine.totals_mut().waits.count(WaitReason::OtherCores, waited_us);
                    self.run_heard(conn, commands);
                }
                Waiter::Batch(batch) => self.wake(Event::Heard(batch)),
                Waiter::Bus => self.outbox.tell(ToCluster::SubscribersKnown),
            }
            self.run_ready();
        }
    }

    /// Runs commands that have waited. Those that flow control puts off wait anew.
    fn run_heard(&mut self, conn: ConnId, commands: OwnedBatch) {
        let mut connection = self.connections.remove(&conn).expect("it stays until its last command has run");
        self.defer(&mut connection, commands, 0);
        self.hearing.admitted = Some(conn);
        self.run_deferred(&mut connection);
        self.hearing.admitted = None;
        self.put_back(connection);
    }
}
