//! Clients that have closed their sending side and may still read, as `cat commands | nc host port` does.
//!
//! ```text
//!     end of what the client sends --> all that was received runs --> all replies leave --> the connection is closed
//!         |-- a command waits for a key or for replicas: closed as soon as the replies before it are out
//!         |-- a command is paused, or a blocking pop is held for long (`presence.rs`): closed, and the rest does not run
//!         |-- a gate has been shut or memory has lacked for a second, and such clients keep new ones out: closed, and the rest does not run
//!         |-- the reply to a pop is held, and the client seems to have given it up (`unsent_pops.rs`): closed, and the pop goes back
//!         |-- its replies wait for the disk, and the node is short of places: the shell closes it
//!         '-- the client takes no replies for ten seconds (`crate::flow`), or is above a limit: closed
//! ```
//!
//! A client that has gone altogether looks the same until the first reply to it fails. Then `Core::handle_closed` is called.

use crate::TICK_MS;
use crate::clients::agenda::Agenda;
use crate::connection::stage::Stage;
use crate::connection::{Connection, Connections, Whereabouts, select};
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::outbox::Outbox;
use crate::output::Output;
use crate::replication::hand_over::{end_of_wait, is_blocked};
use crate::waits::{Parked, Queue};
use cluster::LogLevel;
use engine::Engine;
use std::collections::VecDeque;

/// For so many ticks, the commands of closed clients wait at a gate in any case: most gates open sooner.
const GATE_TICKS: u32 = 10;
/// With more lingering connections, a core accepts no new ones. Clients that send and close without waiting for replies would
/// otherwise heap up work that everybody waits behind.
const MOST_LINGERING: usize = 128;

/// Decides how a half-closed connection goes on, whenever something has happened on it. Returns whether replies wait for its client.
#[cold]
pub(crate) fn advance(
    connection: &mut Connection,
    agenda: &mut Agenda,
    engine: &mut Engine,
    outbox: &mut Outbox,
) -> bool {
    if let (true, Whereabouts::Waiting(batch)) = (is_blocked(connection), &mut connection.whereabouts) {
        // Replies to the commands before the one that waits.
        connection.out.append(batch.reply.take_segments());
        connection.session.shown.add(batch.session.shown);
        connection.session.pops.append(&mut batch.session.pops);
        agenda.note_replies(connection, engine);
        // Only the control plane knows whether a WAIT has to wait. `Core::control_unblocked` closes the connection if it has.
        outbox.control.extend(end_of_wait(connection, true));
    }
    let is_answered = connection.output_bytes() == 0;
    if connection.is_handed_over() || is_answered && matches!(connection.whereabouts, Whereabouts::Blocked(_))
    {
        // Redis closes at once, and what stands behind the command that waits is not run.
        connection.stage = Stage::Ended;
        outbox.ask(Output::Close(connection.id));
        return false;
    }
    if is_answered && connection.is_ready() && !connection.runnable {
        // The rest of the input is no whole command.
        connection.stage.close_after_replies();
    }
    !is_answered
}

/// Counts the connections whose client is gone, or may be, and that have commands left to run.
#[derive(Debug, Default)]
pub(crate) struct Lingering {
    count: usize,
    keeps_out: bool,
}

impl Lingering {
    /// Returns whether there are so many that the core accepts no new clients.
    #[inline]
    pub fn keeps_out(&self) -> bool {
        self.keeps_out
    }

    /// Counts a connection whose client has closed it, or its sending side.
    #[cold]
    pub fn count(&mut self, connection: &mut Connection, outbox: &mut Outbox) {
        if connection.stage.is_gone() {
            // The error tells `Core::control_unblocked` that a WAIT has not reached its end.
            outbox.control.extend(end_of_wait(connection, true));
        }
        // A half-closed client with unsent replies may only be a slow reader, and holds nobody up.
        let lingers = connection.stage.is_gone() || connection.output_bytes() == 0;
        let lingered = std::mem::replace(&mut connection.lingers, lingers);
        self.count = self.count + usize::from(lingers) - usize::from(lingered);
        self.review(outbox);
    }

    /// Notes that a connection has left the core.
    pub fn forget(&mut self, connection: &Connection, outbox: &mut Outbox) {
        self.count -= usize::from(connection.lingers);
        self.review(outbox);
    }

    fn review(&mut self, outbox: &mut Outbox) {
        let keeps_out = self.count > if self.keeps_out { MOST_LINGERING / 2 } else { MOST_LINGERING };
        if std::mem::replace(&mut self.keeps_out, keeps_out) != keeps_out {
            outbox.ask(if keeps_out { Output::PauseAccept } else { Output::ResumeAccept });
        }
    }

    /// Returns these connections, sorted, if they keep new clients out or take a quarter of the core's `share` of `maxclients`.
    /// A new client may be the one that ends the pause, or the replica for which writes wait.
    pub fn abandoned(&self, connections: &Connections, share: usize) -> Option<Vec<ConnId>> {
        let mut closed =
            (self.keeps_out || self.count > share / 4).then(|| select(connections, |it| it.lingers))?;
        closed.sort_unstable();
        Some(closed)
    }
}

/// Takes out the batches of these clients of the core `origin`, if they wait at a gate that does not open. `closed` is sorted.
pub(crate) fn take_abandoned(
    parked: &mut Parked,
    origin: u8,
    closed: &[ConnId],
    outbox: &mut Outbox,
) -> VecDeque<Box<Batch>> {
    if parked.gate_ticks < GATE_TICKS {
        return VecDeque::new();
    }
    let is_abandoned = |batch: &Batch| {
        !batch.has_begun() && batch.origin == origin && closed.binary_search(&batch.conn).is_ok()
    };
    let abandoned = parked.take_if(Queue::Gate, is_abandoned);
    log_dropped(abandoned.len(), outbox);
    abandoned
}

/// Returns those of these clients of this core whose reads have waited for as long for memory.
pub(crate) fn abandoned_reads(
    closed: &[ConnId],
    connections: &Connections,
    now_ms: u64,
    outbox: &mut Outbox,
) -> Vec<ConnId> {
    let is_stuck = |it: &Connection| {
        let waits = matches!(&it.whereabouts, Whereabouts::Deferred(deferred) if deferred.needs > 0);
        waits && now_ms.abs_diff(it.flow.deferred_ms) >= u64::from(GATE_TICKS) * TICK_MS
    };
    let stuck: Vec<_> = closed.iter().copied().filter(|conn| is_stuck(&connections[conn])).collect();
    log_dropped(stuck.len(), outbox);
    stuck
}

fn log_dropped(clients: usize, outbox: &mut Outbox) {
    if clients > 0 {
        let text =
            format!("Dropping the waiting commands of {clients} closed clients, to let new clients in");
        outbox.log(LogLevel::Warning, text);
    }
}
