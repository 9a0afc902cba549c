//! Clients that have closed their sending side and may still read, as `cat commands | nc host port` does.
//!
//! ```text
//!     end of what the client sends --> all that was received runs --> all replies leave --> the connection is closed
//!         |-- a command waits for a key or for replicas: closed as soon as the replies before it are out
//!         |-- a command is paused, or a blocking pop is held for long (`presence.rs`): closed, and the rest does not run
//!         |-- a gate has been shut for a second, and such clients keep new ones out: closed, and the rest does not run
//!         |-- its replies wait for the disk, and the node is short of places: the shell closes it
//!         '-- the client takes no replies for ten seconds (`crate::flow`), or is above a limit: closed
//! ```
//!
//! A client that has gone altogether looks the same until the first reply to it fails. Then `Core::handle_closed` is called.

use crate::clients::connection::{Connection, Whereabouts};
use crate::clients::stage::Stage;
use crate::core::{Core, LINGERING};
use crate::message::{Batch, ConnId, Message};
use crate::output::Output;
use crate::replication::hand_over::{end_of_wait, is_blocked};
use crate::waits::Queue;
use cluster::LogLevel;

/// For so many ticks, the commands of closed clients wait at a gate in any case: most gates open sooner.
const GATE_TICKS: u32 = 10;

impl Core {
    /// The client sends nothing more. What was received is executed and answered before the connection is closed.
    pub fn handle_half_closed(&mut self, conn: ConnId) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        connection.stage.handle_half_closed();
        // Older facts about the client's reading do not count: its ten seconds begin with the next look.
        connection.flow.pace.forget_progress();
        if connection.big.take().is_some() {
            // The rest of this value never comes.
            connection.input.take();
        }
        self.put_back(connection);
    }

    /// Returns whether a client has closed its sending side, or `None` if its connection is closed altogether.
    pub fn is_half_closed(&self, conn: ConnId) -> Option<bool> {
        self.connections
            .get(&conn)
            .filter(|connection| !connection.stage.is_gone())
            .map(|connection| connection.stage.is_half_closed())
    }

    /// Decides how a half-closed connection goes on whenever something has happened on it.
    #[cold]
    pub(crate) fn advance_half_closed(&mut self, connection: &mut Connection) {
        if let (true, Whereabouts::Waiting(batch)) = (is_blocked(connection), &mut connection.whereabouts) {
            // Replies to the commands before the one that waits.
            connection.out.append(batch.reply.take_segments());
            connection.session.shown.add(batch.session.shown);
            self.note_replies(connection);
            // Only the control plane knows whether a WAIT has to wait. `Core::control_unblocked` closes the connection if it has.
            self.control.extend(end_of_wait(connection, true));
        }
        let is_answered = connection.output_bytes() == 0;
        if connection.is_handed_over()
            || is_answered && matches!(connection.whereabouts, Whereabouts::Blocked(_))
        {
            // Redis closes at once, and what stands behind the command that waits is not run.
            connection.stage = Stage::Ended;
            self.outputs.push_back(Output::Close(connection.id));
        } else if !is_answered {
            self.flow.watch(connection, &self.engine);
        } else if connection.is_ready() && !connection.runnable {
            // The rest of the input is no whole command.
            connection.stage.close_after_replies();
        }
    }

    /// Keeps account of connections whose client is gone, or may be, and that have commands left to run. New clients wait
    /// while there are too many.
    #[cold]
    pub(crate) fn count_lingering(&mut self, connection: &mut Connection) {
        if connection.stage.is_gone() {
            // The error tells `Core::control_unblocked` that a WAIT has not reached its end.
            self.control.extend(end_of_wait(connection, true));
        }
        // A half-closed client with unsent replies may only be a slow reader, and holds nobody up.
        let lingers = connection.stage.is_gone() || connection.output_bytes() == 0;
        let lingered = std::mem::replace(&mut connection.lingers, lingers);
        self.lingering = self.lingering + usize::from(lingers) - usize::from(lingered);
        if self.lingering > LINGERING && !self.accept_paused {
            self.accept_paused = true;
            self.outputs.push_back(Output::PauseAccept);
        }
        self.accept_again();
    }

    /// Has all cores give up on the closed clients of this one, if these keep new clients out or have much of `maxclients`.
    /// A new client may be the one that ends the pause, or the replica for which writes wait.
    pub(crate) fn look_for_abandoned(&mut self) {
        let share = self.engine.config().maxclients() as usize / self.homes.holders().count_ones() as usize;
        if !self.accept_paused && self.lingering <= share / 4 {
            return;
        }
        let mut closed: Vec<_> = self.connections.values().filter(|it| it.lingers).map(|it| it.id).collect();
        closed.sort_unstable();
        for core in 0..self.cores {
            match core == self.id {
                true => self.end_abandoned(core, &closed),
                false => self.send(core, Message::Abandoned(closed[..].into())),
            }
        }
    }

    /// Ends the batches of these clients of a core, if they wait at a gate that does not open. `closed` is sorted.
    pub(crate) fn end_abandoned(&mut self, origin: u8, closed: &[ConnId]) {
        if self.parked.gate_ticks < GATE_TICKS {
            return;
        }
        let is_abandoned = |batch: &Batch| {
            !batch.has_begun() && batch.origin == origin && closed.binary_search(&batch.conn).is_ok()
        };
        let abandoned = self.parked.take_if(Queue::Gate, is_abandoned);
        if let count @ 1.. = abandoned.len() {
            let text =
                format!("Dropping the waiting commands of {count} closed clients, to let new clients in");
            self.outputs.push_back(Output::Log(LogLevel::Warning, text));
        }
        abandoned.into_iter().for_each(|batch| self.drop_commands(batch));
    }

    /// Ends a batch before its next command, and its connection behind the replies so far.
    #[cold]
    pub(crate) fn drop_commands(&mut self, mut batch: Box<Batch>) {
        if let Some(wait) = batch.wait.take() {
            self.leave_queues(batch.conn, &wait);
        }
        (batch.work, batch.transaction) = (None, None);
        (batch.session.in_exec, batch.session.close) = (false, true);
        self.departures.push_back(batch);
    }

    /// Takes new connections again once few enough linger.
    pub(crate) fn accept_again(&mut self) {
        if self.accept_paused && self.lingering <= LINGERING / 2 {
            self.accept_paused = false;
            self.outputs.push_back(Output::ResumeAccept);
        }
    }
}
