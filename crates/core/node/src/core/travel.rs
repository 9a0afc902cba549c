//! Batches: how commands for slots of other cores get there, in order (rule R8).
//!
//! ```text
//!     A (connection)      B                     C
//!     run, run, depart -> run, run, ----------> run
//!     <----------------------- Done(replies, session) --'
//! ```
//!
//! A connection has one batch out, so its commands take effect in the order in which they were sent,
//! on whatever cores. This is how commands for one other core travel, and those that cannot be divided
//! (`divide.rs`).
//!
//! 1. A batch owns its bytes; it is in one place: in a message, in a tour, or parked (`crate::waits`).
//! 2. After a disconnect the batch runs to its end, unless it has waited (`crate::message::presence`); its replies are dropped at home.

use crate::clients::access;
use crate::clients::cluster_cache::{Cached, Key};
use crate::clients::unsent_pops;
use crate::connection::flow::Deferred;
use crate::connection::{Connection, Whereabouts};
use crate::control::{ControlRequest, ToReplication};
use crate::core::Core;
use crate::core::plan::Detour;
use crate::core::step::{Holding, Step};
use crate::ids::ConnId;
use crate::message::Message;
use crate::message::batch::{Batch, BatchFlow};
use crate::message::errand::Ran;
use crate::output::{Answer, Output};
use crate::replication::log_backlog;
use crate::table;
use crate::waits::Wait;
use commands::Run;
use commands::table::Trait;
use engine::Found;
use resp::{Args, OwnedBatch, Reply};
use state::clients::{RunsAt, Session};
use state::error::CommandError;

impl Core {
    /// Makes a batch of the rest of a connection's commands. It may go once the connection is back in its place.
    pub(crate) fn depart(&mut self, connection: &mut Connection, commands: OwnedBatch) -> Box<Batch> {
        connection.whereabouts = Whereabouts::Away;
        connection.flow.departed = commands.memory() + connection.session.queued_memory();
        // What is queued may be long, and is not copied.
        let transaction = connection.session.transaction.take();
        let pops = connection.session.pops.take_spare();
        Box::new(Batch {
            origin: self.id,
            conn: connection.id,
            session: Session { transaction, shown: Default::default(), pops, ..connection.session.clone() },
            commands,
            next: 0,
            found: None,
            reply: Reply::new(connection.session.protocol),
            flow: BatchFlow { reserved: connection.session.reply_room, ..BatchFlow::default() },
            highest: connection.highest,
            reach: None,
            wait: None,
            atomic: false,
            mixed: Default::default(),
            transaction: None,
            work: None,
            asked_us: 0,
            presence: connection.presence.share(),
            delay: connection.delay,
            waiting: Default::default(),
        })
    }

    /// Sends the last command that a connection has sent to the core of its keys. Most requests without pipelines go this way.
    pub(crate) fn hop(&mut self, connection: &mut Connection, args: Args<'_>, found: Found, core: u8) {
        let mut commands = self.spare.take_batch();
        commands.push(args);
        let mut batch = self.depart(connection, commands);
        batch.found = Some(found);
        // A client that blocks would keep the buffer.
        if found.row.is_some_and(|(_, row)| row.ends_at_once()) {
            batch.reply.reuse(self.spare.take(0));
        }
        self.outbox.send(core, Message::Batch(batch));
    }

    /// Runs a batch's next commands, as far as this core can, and sends it on.
    pub(crate) fn travel(&mut self, mut batch: Box<Batch>) {
        self.note_wait(&mut batch, None);
        if batch.wait.as_ref().is_some_and(|wait| wait.is_parked) {
            // Its command has been tried where the connection is.
            return self.go_home(batch);
        }
        log_backlog::limit_turn(&mut self.engine);
        if batch.atomic && batch.has_lanes() {
            return self.enter_lanes(batch);
        }
        if batch.atomic && self.must_lock(&batch) {
            return self.ask_locks(batch);
        }
        loop {
            if batch.transaction.is_some() {
                match self.go_on_in_transaction(batch) {
                    Some(goes_on) => batch = goes_on,
                    None => return,
                }
            }
            // Commands that are answered in steps, and transactions, end elsewhere.
            self.flow.count_batch(&mut batch, &mut self.engine);
            if batch.is_over() {
                if self.memory.awaits_eviction(&batch.session, &self.engine) {
                    return self.park(batch, Wait::Eviction);
                }
                break;
            }
            if batch.work.as_ref().is_some_and(|work| work.is_under_way()) {
                return self.go_on(batch);
            }
            if batch.is_unwanted(self.engine.now()) {
                return self.drop_commands(batch);
            }
            batch.delay.go_on();
            let holding = if batch.has_all_keys() { Holding::AllKeys } else { Holding::Nothing };
            match self.step(&mut batch, holding) {
                Step::Answered => self.locks.has_entered(),
                Step::Unanswered if batch.work.is_some() => {}
                Step::Unanswered => break,
                Step::Detour(detour) => match self.take_detour(batch, detour) {
                    Some(goes_on) => batch = goes_on,
                    None => return,
                },
            }
        }
        self.go_home(batch);
    }

    /// Sends a batch on, or parks it, because its next command cannot run here and now. The batch comes back if it goes on here.
    fn take_detour(&mut self, mut batch: Box<Batch>, detour: Detour) -> Option<Box<Batch>> {
        let run =
            || table().find(batch.commands.args(batch.next)).expect("a planned command has a row").1.run;
        match detour {
            Detour::Wait(gate @ Wait::Gate(_)) if batch.has_all_keys() => self.wait_without_keys(batch, gate),
            Detour::Wait(wait) => self.park(batch, wait),
            Detour::Travel(_) | Detour::Lock if batch.next < batch.mixed.until => {
                self.borrow_for_mixed(batch)
            }
            Detour::Travel(core) => self.outbox.send(core, Message::Batch(batch)),
            Detour::Lock if self.script_needs_all_keys(&batch) => {
                self.need_all_keys(&mut batch);
                return Some(batch);
            }
            Detour::AllKeys => return Some(batch),
            Detour::Lock | Detour::Reach => self.ask_locks(batch),
            Detour::Home if batch.origin != self.id => self.go_home(batch),
            Detour::Home => match run() {
                Run::Transaction(_) if !runs_on_cluster(&batch.session) => self.begin_transaction(batch),
                Run::EveryCore(tour) => return self.start_tour(batch, tour),
                Run::Cluster(_) => return self.ask_cluster(batch),
                _ => self.ask_control(batch),
            },
        }
        None
    }

    /// Brings a batch to its connection.
    pub(crate) fn go_home(&mut self, batch: Box<Batch>) {
        match batch.origin == self.id {
            true => self.batch_is_home(batch),
            false => self.outbox.send(batch.origin, Message::Done(batch)),
        }
    }

    /// A batch is at its connection's core: what only this core can run goes on, else it ends.
    pub(crate) fn batch_is_home(&mut self, mut batch: Box<Batch>) {
        if batch.wait.as_ref().is_some_and(|wait| wait.is_parked) {
            return self.parked_is_home(batch);
        }
        if !batch.is_over() {
            return self.travel(batch);
        }
        let deferred = batch.take_deferred();
        for big in batch.commands.take_bigs() {
            self.engine.keyspace.discard_buffer(big);
        }
        if batch.conn == ConnId::PUT_BACK {
            self.publishers.handle_errand_ran(batch.conn);
            return unsent_pops::log_refused(&batch, &mut self.outbox);
        }
        if let Some(ticket) = batch.conn.errand() {
            self.publishers.handle_errand_ran(batch.conn);
            return self.outbox.tell(ToReplication::Ran(Ran::of(ticket, batch)));
        }
        if let Some(ticket) = batch.conn.inquiry() {
            return self.outbox.ask(Output::Answer(ticket, Box::new(Answer::Replies(batch.reply))));
        }
        if batch.session.gets_pushes() {
            self.deliver_here();
        }
        let Some(mut connection) = self.connections.remove(&batch.conn) else { return };
        connection.whereabouts = Whereabouts::Ready;
        connection.missed.clear();
        connection.inherit(batch.delay, self.engine.now());
        connection.take_replies(&mut batch);
        connection.highest = batch.highest;
        let has_lost_rights = access::has_lost_rights(&mut batch.session, self.engine.config());
        connection.take_session(&mut batch.session);
        connection.session.has_awaited_eviction = false;
        self.spare.keep_batch(std::mem::take(&mut batch.commands));
        if has_lost_rights {
            // The client gets its replies, unless these may contain messages that its user must not read.
            connection.session.close = true;
            if connection.session.gets_pushes() && !connection.stage.is_gone() {
                self.end_connection(&mut connection);
            }
        }
        connection.out.set_protocol(connection.session.protocol);
        if connection.session.close {
            connection.stage.close_after_replies();
            connection.input.take();
        } else if let Some(Deferred { commands, needs }) = deferred.filter(|_| connection.is_listed()) {
            self.defer(&mut connection, commands, needs);
        }
        self.note_replies(&mut connection);
        if !connection.input.is_empty() {
            self.agenda.make_runnable(&mut connection);
        }
        self.put_back(connection);
    }

    /// Answers a batch's next command from the cache, or has it wait for the bus. The batch comes back if it goes on at once.
    fn ask_cluster(&mut self, mut batch: Box<Batch>) -> Option<Box<Batch>> {
        let (index, row) =
            table().find(batch.commands.args(batch.next)).expect("a planned command has a row");
        if row.has(Trait::ListsSlots) {
            batch.session.has_read_slots = true;
        } else if row.has(Trait::ListsNodes) {
            batch.session.has_read_slots &= batch.session.sees_cores_in_nodes();
        }
        // A bus that stands still outdates nothing, and its last map may name this node in place of a successor.
        let uses_cache = self.connections.contains_key(&batch.conn) && !self.engine.facts().is_bus_stalled();
        let key = Key::of((index, row), &batch.session).filter(|_| uses_cache);
        match key.and_then(|key| self.cluster_cache.look_up(key, batch.conn, &self.engine.facts().node.bus)) {
            None => self.ask_control(batch),
            Some(Cached::Asked(_)) => {
                batch.asked_us = self.engine.now().unix_us;
                self.park(batch, Wait::ControlPlane);
            }
            Some(Cached::Reply(mut cached)) => {
                self.answer(&mut batch, |_, reply| {
                    reply.append(cached.take_segments());
                    true
                });
                return self.pass_report(batch, false);
            }
        }
        None
    }

    /// Asks the control plane about a batch's next command.
    pub(crate) fn ask_control(&mut self, mut batch: Box<Batch>) {
        batch.asked_us = self.engine.now().unix_us;
        if !self.connections.contains_key(&batch.conn) && batch.conn.inquiry().is_none() {
            return;
        }
        let mut command = OwnedBatch::new();
        command.push(batch.commands.args(batch.next));
        let routing = self.engine.facts().routing.clone();
        let Batch { conn, highest, ref session, .. } = *batch;
        let request =
            ControlRequest { core: self.id, conn, session: session.clone(), command, routing, highest };
        self.outbox.tell(Box::new(request));
        self.park(batch, Wait::ControlPlane);
    }

    /// The control plane answered a connection's command.
    pub(crate) fn control_replied(&mut self, conn: ConnId, answer: Reply) {
        for other in self.cluster_cache.handle_reply(conn, &answer) {
            self.control_replied(other, answer.clone());
        }
        if let Some(batch) = self.take_answered(conn) {
            self.go_on_with_answer(batch, answer);
        }
    }

    /// The control plane has ended a connection's WAIT or WAITAOF with an error.
    pub(crate) fn control_unblocked(&mut self, conn: ConnId, why: &CommandError) {
        let Some(mut batch) = self.take_answered(conn) else { return };
        let has_ended = self.connections.get(&conn).is_some_and(|it| it.stage.has_left());
        if batch.transaction.is_none() && has_ended {
            // The commands behind it were to run only after the WAIT or WAITAOF.
            (batch.work, batch.session.close) = (None, true);
            return self.travel(batch);
        }
        if batch.session.is_plain && *why == CommandError::NoLongerPrimary {
            // The client takes its command to the successor.
            batch.work = None;
            return self.travel(batch);
        }
        let mut answer = Reply::new(batch.session.protocol);
        why.write(&mut answer);
        self.go_on_with_answer(batch, answer);
    }

    fn go_on_with_answer(&mut self, mut batch: Box<Batch>, mut answer: Reply) {
        let args = batch.commands.args(batch.next);
        let has = |what: Trait| self.engine.find(args).row.is_some_and(|(_, row)| row.has(what));
        let run = self.engine.find(args).row.map(|(_, row)| row.run);
        let shows_role = matches!(run, Some(Run::Replication(_))) && !has(Trait::WaitsForReplicas);
        let is_report = shows_role || matches!(run, Some(Run::Cluster(_) | Run::Transaction(_)));
        let ends_transaction = has(Trait::EndsTransaction);
        if !has(Trait::WaitsForReplicas) {
            let took_us = self.engine.now().unix_us.saturating_sub(batch.asked_us);
            batch.session.spent_ns += took_us * 1_000;
        }
        let failed = answer.is_error_at(resp::Mark::default());
        self.engine.count_errors_in(&answer);
        batch.work = None;
        self.answer(&mut batch, |_, reply| {
            reply.append(answer.take_segments());
            !failed
        });
        if ends_transaction {
            batch.session.end_transaction();
        }
        if batch.transaction.is_none() {
            batch.session.close |= access::has_lost_rights(&mut batch.session, self.engine.config());
        }
        let goes_on = if is_report { self.pass_report(batch, shows_role) } else { Some(batch) };
        goes_on.into_iter().for_each(|batch| self.travel(batch));
    }
}

/// Whether EXEC of this session runs as one request to the cluster.
fn runs_on_cluster(session: &Session) -> bool {
    let watched = session.watched.as_deref();
    session.transaction.as_ref().is_some_and(|queued| queued.runs_at(watched, false) == RunsAt::Cluster)
}
