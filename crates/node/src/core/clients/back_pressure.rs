//! Clients that are held back, and for how long.
//!
//! ```text
//!     replies unsent >= replies_room ---> the client's commands wait     \   every 10 ms: has it taken anything?
//!     its commands waiting > input_room ---> receiving stops             /      yes: back to the usual room
//!                                                                               not for 100 ms: twice as much
//! ```
//!
//! A client that reads while it writes is held back now and then, and costs the node a megabyte. One that writes all of
//! its commands before it reads a reply waits for the node while the node waits for it. It takes nothing, and room is
//! made until it has written everything.
//!
//! 1. Nobody is held back for good. At [`REPLIES_MOST`], or above `client-query-buffer-limit` where the commands wait for
//!    a key or for the end of a pause, the connection is closed, and the log says so.
//! 2. The kernel is asked how much has moved only for clients that are held back, or that `timeout` is about to end.
//! 3. `client-output-buffer-limit` ends a client as soon as its replies are above it, whatever room there is.
//! 4. A client that waits for the node gets no room: that wait ends without it (`stall.rs`).
//! 5. With `maxmemory`, room grows by quarters, and only within that of the node (`commands::passing`). When that gets tight, a client
//!    that has to write on gets room for its commands instead, if these are shorter than their replies.
//! 6. Such clients share half of the room. Beyond that they take turns with the pass: if all grew together, none might finish.

use crate::connection::{Connection, Moved, Whereabouts, REPLIES_KEPT};
use crate::core::{table, Core};
use crate::message::ConnId;
use crate::output::Output;
use cluster::LogLevel;

/// How often clients that are held back are looked at, milliseconds.
const LOOK_MS: u64 = 10;
/// How long a client takes nothing before it gets more room. One that reads slowly takes a sixteenth of its socket's buffer
/// at a time, and nothing in between.
const STILL_US: u64 = 100_000;
/// Replies that are kept for a client that does not read, bytes, unless `client-output-buffer-limit` allows more.
pub(crate) const REPLIES_MOST: usize = 1 << 30;
/// How long a client with so many replies, or one that has closed its sending side, may read nothing.
const PATIENCE_US: u64 = 10_000_000;

/// The clients of a core that are held back, or have more room than usual.
#[derive(Debug, Default)]
pub(crate) struct Held {
    clients: Vec<ConnId>,
    look_at_ms: Option<u64>,
    /// When the shell has last told whose replies it holds, unix microseconds.
    told_us: u64,
}

impl Held {
    /// Returns when the shell has last told whose replies it holds, unix microseconds.
    pub fn told_us(&self) -> u64 {
        self.told_us
    }
}

impl Core {
    /// Tells whose replies wait for the AOF or for sync commit. To be called before each tick.
    pub fn set_held_replies(&mut self, conns: impl Iterator<Item = ConnId>) {
        let now_us = self.engine.now().unix_us;
        self.held.told_us = now_us;
        for conn in conns {
            let Some(connection) = self.connections.get_mut(&conn) else { continue };
            let buffers = connection.buffers();
            connection.stall.handle_held(buffers, now_us);
            // The client is neither idle nor slow.
            (connection.taken_us, connection.last_us) = (now_us, now_us);
        }
    }

    /// Has a client looked at until it is no longer held back.
    pub(crate) fn hold_back(&mut self, connection: &mut Connection) {
        if !connection.is_looked_at {
            connection.is_looked_at = true;
            self.held.clients.push(connection.id);
            self.held.look_at_ms.get_or_insert(self.engine.now().unix_ms() + LOOK_MS);
        }
    }

    /// When the core wants a turn at the latest, unix milliseconds: to look at clients that are held back, to run what it
    /// has made room for, or because the first wait for a key is over.
    pub fn next_wait_ms(&self) -> Option<u64> {
        if !self.runnable.is_empty() || self.engine.gates().turn_is_full {
            return Some(self.engine.now().unix_ms());
        }
        // A core that applies a change wakes no other.
        let reports = self.parked.has(crate::wait::Queue::Report).then(|| self.engine.now().unix_ms() + 1);
        [
            reports,
            self.next_move_ms().map(|ms| self.engine.now().unix_ms() + ms),
            self.blocked.first_deadline(),
            self.held.look_at_ms,
            self.next_look_for_room_ms().map(|ms| self.engine.now().unix_ms() + ms),
            self.plain.next_look_ms(self.engine.now()),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// At the beginning of a turn: asks how much has moved for those who are held back, if it is time.
    pub(crate) fn look_at_held(&mut self) {
        if self.held.look_at_ms.is_none_or(|at| at > self.engine.now().unix_ms()) {
            return;
        }
        let Core { held, connections, outputs, room, .. } = self;
        held.clients.retain(|conn| {
            let Some(connection) = connections.get_mut(conn) else { return false };
            if connection.is_held_back() {
                outputs.push_back(Output::AskMoved(*conn));
            } else if connection.is_ready() && connection.output_bytes() < room.replies_kept() {
                connection.take_usual_room(room.replies_kept());
                connection.is_looked_at = false;
            }
            connection.is_looked_at
        });
        held.look_at_ms = (!held.clients.is_empty()).then_some(self.engine.now().unix_ms() + LOOK_MS);
    }

    /// The answer to [`Output::AskMoved`]: so many bytes have come on the connection, and so many has the client taken.
    pub fn handle_moved(&mut self, conn: ConnId, received: u64, taken: u64) {
        let Some(mut connection) = self.connections.remove(&conn) else { return };
        let now_us = self.engine.now().unix_us;
        let before = connection.moved.replace(Moved { received, taken });
        if before != connection.moved {
            connection.last_us = now_us;
        }
        if before.is_none_or(|before| before.taken != taken) {
            connection.taken_us = now_us;
            connection.take_usual_room(self.room.replies_kept());
        } else if connection.is_held_back() && now_us.saturating_sub(connection.taken_us) >= STILL_US {
            self.make_room(&mut connection);
        }
        if self.has_memory_limit() {
            self.close_if_hoarding(&mut connection, before);
        }
        if self.is_idle_too_long(&connection) {
            self.end_idle(&mut connection);
        }
        self.put_back(connection);
    }

    /// Lets a client go on that cannot go on by itself, or ends it.
    fn make_room(&mut self, connection: &mut Connection) {
        let is_patient = self.engine.now().unix_us.saturating_sub(connection.taken_us) <= PATIENCE_US;
        if connection.half_closed && !is_patient {
            // Its connection is kept for its replies alone.
            self.log(LogLevel::Verbose, "Closing client that has closed and reads no replies", connection);
            return self.end_connection(connection);
        }
        if connection.placement.is_leaving() {
            return;
        }
        let is_at_gate =
            matches!(connection.whereabouts, Whereabouts::Away) && self.engine.gates().wait_for_node();
        if is_at_gate || connection.stall.is_held(self.held.told_us) {
            return;
        }
        if self.has_memory_limit() && connection.session.is_admitted(self.engine.config().users()) {
            return self.make_room_within_limit(connection);
        }
        if !connection.runs_here() {
            connection.input_room = 2 * connection.input.len();
            return;
        }
        let most = match connection.session.is_admitted(self.engine.config().users()) {
            true => REPLIES_MOST.max(self.engine.settings().output_limits.normal.hard_bytes as usize),
            // A stranger gets errors, and those are short.
            false => REPLIES_KEPT,
        };
        let unsent = connection.output_bytes();
        if unsent < most {
            (connection.replies_room, connection.has_more_room) = ((2 * unsent).min(most), true);
            self.make_runnable(connection);
        } else if !is_patient {
            self.log(
                LogLevel::Warning,
                "Closing client that sends commands and reads no replies",
                connection,
            );
            self.end_connection(connection);
        }
    }

    /// Rule 5: does the same with the room that `maxmemory` leaves.
    fn make_room_within_limit(&mut self, connection: &mut Connection) {
        let passing = &self.engine.facts().node.passing;
        let (unsent, input) = (connection.output_bytes(), connection.input.len());
        let Moved { received, taken } = connection.moved.unwrap_or_default();
        let are_replies_shorter = taken + (unsent as u64) < received.saturating_sub(input as u64);
        let shared = passing.room() - passing.most() / 2;
        let fits = |bytes: usize, room: i64| (bytes / 4) as i64 <= room;
        let shorter = if are_replies_shorter { connection.made_memory() } else { input };
        let mut room = shared;
        if connection.writes_before_reading() && !fits(shorter, shared) {
            let held = connection.holdings.bytes();
            if connection.holdings.has_pass()
                || !passing.is_awaited() && connection.holdings.take_pass(passing)
            {
                room = passing.most() - passing.most() / 8 - held as i64;
            } else if passing.is_modest(held) && fits(shorter, passing.room() - passing.most() / 8) {
                room = passing.room();
            } else {
                // The client waits for its turn.
                connection.last_us = self.engine.now().unix_us;
                return;
            }
        }
        let room_for_replies = if are_replies_shorter { room } else { shared };
        let has_room_for_input =
            fits(input, if connection.waits_for_reader() { room } else { passing.room_for_input() });
        if connection.waits_for_reader()
            && unsent < REPLIES_MOST
            && fits(connection.made_memory(), room_for_replies)
        {
            (connection.replies_room, connection.has_more_room) = (unsent + unsent / 4, true);
            self.make_runnable(connection);
        } else if !connection.receive_paused || connection.holdings.is_starved {
            // The client has written everything, or waits for its turn.
        } else if has_room_for_input && input < self.engine.settings().limits.max_query {
            (connection.input_room, connection.has_more_room) = (input + input / 4, true);
        } else if (connection.waits_for_reader() || matches!(connection.whereabouts, Whereabouts::Blocked(_)))
            && self.engine.now().unix_us.saturating_sub(connection.last_us) > PATIENCE_US
        {
            self.close_for_memory(connection);
        }
    }

    /// Writes a line about a client to the log.
    pub(crate) fn log(&mut self, level: LogLevel, what: &str, connection: &Connection) {
        let session = &connection.session;
        let text = format!(
            "{what}: id={} addr={} laddr={} name={} db={} qbuf={} omem={} cmd={}",
            session.id,
            session.peer,
            session.local,
            String::from_utf8_lossy(session.name.as_deref().unwrap_or_default()),
            session.db,
            connection.query_bytes(),
            connection.output_bytes(),
            table().name_at(session.last_command).unwrap_or("NULL"),
        );
        self.outputs.push_back(Output::Log(level, text));
    }
}
