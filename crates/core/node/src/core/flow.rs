//! Gives flow control (`crate::flow`) its events, and carries out its verdicts.

use super::Core;
use crate::clients::idle;
use crate::connection::flow::Deferred;
use crate::connection::pace::{Cause, Moved, Verdict};
use crate::connection::{Connection, Whereabouts};
use crate::flow::limit::ClientMemory;
use crate::ids::ConnId;
use cluster::LogLevel;
use resp::OwnedBatch;

impl Core {
    /// Tells whose replies wait for the AOF or for sync commit. To be called before each tick.
    pub fn set_held_replies(&mut self, conns: impl Iterator<Item = ConnId>) {
        let now_us = self.engine.now().unix_us;
        for conn in conns {
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            connection.flow.pace.handle_held(now_us);
            connection.last_us = now_us;
        }
    }

    /// The answer to [`Output::AskMoved`](crate::Output::AskMoved): so many bytes have come on the connection, and so many has the client taken.
    pub fn handle_moved(&mut self, conn: ConnId, received: u64, taken: u64) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        let verdict = self.flow.handle_moved(&mut connection, Moved { received, taken }, &self.engine);
        self.follow_verdict(&mut connection, verdict);
        idle::end_if_idle(&mut connection, &mut self.engine, &mut self.outbox);
        self.put_back(connection);
    }

    /// Returns whether `maxmemory-clients` is set, so that the cores have to know of each other's clients.
    pub fn has_client_limit(&self) -> bool {
        self.engine.settings().maxmemory_clients != 0
    }

    /// Returns what the clients of this core take.
    pub fn client_memory(&self) -> ClientMemory {
        self.client_limit.here
    }

    /// Sets what the clients of the other cores take.
    pub fn set_clients_elsewhere(&mut self, clients: ClientMemory) {
        self.client_limit.elsewhere = clients;
    }

    /// At the beginning of a turn: closes the clients that take too much, and lets those go on for which there is memory.
    #[inline]
    pub(crate) fn look_at_flow(&mut self) {
        self.flow.review(&mut self.engine);
        self.close_victims();
        self.flow.ask_for_progress(
            &mut self.connections,
            self.engine.now().unix_ms(),
            &mut self.outbox.outputs,
        );
        let mut from = 0;
        while self.flow.waiting() > 0 {
            let Some(conn) = self.flow.next_served(&mut from, &self.engine) else { break };
            self.review_connection(conn);
        }
    }

    /// Closes clients at the hard limit of the buffer budget, and at `maxmemory-clients`.
    #[inline]
    pub(crate) fn close_victims(&mut self) {
        if self.flow.is_tight() {
            self.flow
                .poll_victims(&self.engine)
                .into_iter()
                .for_each(|conn| self.evict(conn, Cause::Budget.line()));
        }
        let limit = self.engine.settings().maxmemory_clients;
        if self.client_limit.is_above(limit) {
            for conn in self.client_limit.poll_victims(&self.connections, limit) {
                self.evict(conn, (LogLevel::Notice, "Evicting client"));
            }
        }
    }

    #[cold]
    fn evict(&mut self, conn: ConnId, (level, what): (LogLevel, &str)) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        if connection.may_be_evicted() {
            self.engine.totals_mut().evicted_clients += 1;
            connection.log(level, what, &mut self.outbox);
            self.end_connection(&mut connection);
        }
        self.put_back(connection);
    }

    #[inline]
    pub(crate) fn follow_verdict(&mut self, connection: &mut Connection, verdict: Verdict) {
        match verdict {
            Verdict::Wait => {}
            Verdict::Run => self.agenda.make_runnable(connection),
            Verdict::Close(cause) => {
                let (level, what) = cause.line();
                let totals = self.engine.totals_mut();
                totals.evicted_clients += u64::from(cause == Cause::Budget);
                totals.closed_for_input += u64::from(cause == Cause::QueryLimit);
                totals.closed_for_output += u64::from(cause == Cause::OutputLimit);
                connection.log(level, what, &mut self.outbox);
                self.end_connection(connection);
            }
        }
    }

    /// Keeps commands at their connection, until it may go on and `needs` bytes are reserved for the first reply.
    #[cold]
    pub(crate) fn defer(&mut self, connection: &mut Connection, commands: OwnedBatch, needs: usize) {
        if connection.session.gets_pushes() {
            // A cache must not get a value without the news that it has changed.
            self.push_unsent(connection);
        }
        connection.flow.departed = commands.memory();
        connection.flow.deferred_ms = self.engine.now().unix_ms();
        connection.whereabouts = Whereabouts::Deferred(Box::new(Deferred { commands, needs }));
    }

    /// Runs the deferred commands of a connection, if they may go on.
    #[cold]
    pub(crate) fn run_deferred(&mut self, connection: &mut Connection) {
        let Some(commands) = connection.take_deferred() else { return };
        if connection.session.gets_pushes() {
            self.push_behind_reply(connection);
            self.push_unsent(connection);
        }
        if connection.stage.runs_commands() {
            self.execute_owned(connection, commands);
        }
        self.note_replies(connection);
        if !connection.input.is_empty() {
            self.agenda.make_runnable(connection);
        }
    }
}
