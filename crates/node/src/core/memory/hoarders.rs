//! Closes clients that hold passing memory which the node needs (`commands::passing`).
//!
//! | the client | is closed |
//! |---|---|
//! | leaves long replies unread, or sends only a part of a long command | after two seconds without a byte if others wait for room, and after ten if only the node is above its room |
//! | reads long replies slowly | after two seconds in which all scripts and pops wait for that ([`Overdrawn::Far`]) |
//! | is a subscriber that takes nothing | after ten seconds if unsent messages cost keys, and after two if others also wait for room |
//! | is the subscriber that is furthest behind | at once, if unsent messages take most of the room and none is left |
//!
//! A client that waits for the node is never closed for that, and neither is one with CLIENT NO-EVICT.

use crate::connection::{Connection, Moved};
use crate::core::Core;
use crate::message::ConnId;
use crate::output::Output;
use cluster::LogLevel;
use commands::passing::{Overdrawn, Passing, Use, SMALL};

/// For how many ticks a client may stand still while others need its memory, and while nobody waits. A core that is held up has
/// no ticks, so its clients are not blamed for that.
const SHORT_PATIENCE: u32 = 20;
const LONG_PATIENCE: u32 = 100;

/// Returns after how many ticks without a byte a client is closed, if it holds memory that is needed.
fn patience(connection: &Connection, passing: &Passing) -> Option<u32> {
    if !connection.may_be_evicted() {
        return None;
    }
    if connection.unsent.bytes() > SMALL && connection.in_flight > 0 && passing.has_many_unsent() {
        return Some(if passing.is_awaited() { SHORT_PATIENCE } else { LONG_PATIENCE });
    }
    let sends = connection.receives_apart() || connection.grows_input() && !connection.holdings.is_starved;
    if connection.holdings.bytes() == 0 || connection.in_flight == 0 && !sends {
        return None;
    }
    // Such a client may read as soon as it has had the pass, and has written everything.
    let has_pass = connection.holdings.has_pass();
    let wants_to_write = connection.receive_paused && !has_pass;
    match () {
        () if passing.is_overdrawn() || passing.is_awaited() && !wants_to_write => Some(SHORT_PATIENCE),
        () if connection.writes_before_reading() && !has_pass && !passing.is_awaited() => None,
        () => (is_short(passing) || has_pass && passing.is_pass_wanted()).then_some(LONG_PATIENCE),
    }
}

fn is_short(passing: &Passing) -> bool {
    passing.is_awaited() || passing.total() > passing.most() || passing.has_many_unsent()
}

impl Core {
    /// At a tick: asks whether anything has moved for the clients that hold memory which is needed.
    pub(crate) fn look_for_hoarders(&mut self) {
        self.pushes.set_backlog(&self.engine.facts().node.passing, self.id, longest_backlog(self));
        self.close_slowest_subscribers();
        let passing = &self.engine.facts().node.passing;
        if !is_short(passing) && !passing.is_pass_wanted() {
            return;
        }
        for connection in self.connections.values_mut() {
            match patience(connection, passing).filter(|_| !connection.stall.is_held(self.held.told_us())) {
                Some(_) => {
                    connection.holdings.still_ticks += 1;
                    self.outputs.push_back(Output::AskMoved(connection.id));
                }
                None => connection.holdings.still_ticks = 0,
            }
        }
    }

    /// Closes a client that has stood still for too long. `before` is what had moved at the last look.
    pub(crate) fn close_if_hoarding(&mut self, connection: &mut Connection, before: Option<Moved>) {
        // A subscriber may send PING from time to time, and read nothing.
        let is_still = match connection.unsent.is_empty() {
            true => before == connection.moved,
            false => before.map(|moved| moved.taken) == connection.moved.map(|moved| moved.taken),
        };
        let passing = &self.engine.facts().node.passing;
        let holds_all_up = connection.in_flight > 0 && passing.review_overdraft() == Overdrawn::Far;
        match patience(connection, passing).filter(|_| is_still || holds_all_up) {
            Some(ticks) if connection.holdings.still_ticks >= ticks => self.close_for_memory(connection),
            Some(_) => {}
            None => connection.holdings.still_ticks = 0,
        }
    }

    /// Closes the subscribers that are furthest behind, while unsent messages take too much.
    pub(crate) fn close_slowest_subscribers(&mut self) {
        // Another core may have slower ones, which hold the same messages and more.
        let is_due = |passing: &Passing, bytes: usize| {
            bytes > SMALL && passing.has_too_many_unsent() && 2 * bytes >= passing.longest_backlog()
        };
        if !is_due(&self.engine.facts().node.passing, self.pushes.backlog()) {
            return;
        }
        let mut slowest: Vec<(usize, ConnId)> = backlogs(self).collect();
        slowest.sort_unstable();
        while let Some((_, conn)) =
            slowest.pop_if(|(bytes, _)| is_due(&self.engine.facts().node.passing, *bytes))
        {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            self.close_for_memory(&mut connection);
            self.put_back(connection);
        }
        self.pushes.set_backlog(&self.engine.facts().node.passing, self.id, longest_backlog(self));
    }

    pub(crate) fn close_for_memory(&mut self, connection: &mut Connection) {
        self.log(
            LogLevel::Warning,
            "Closing client whose buffers take memory that maxmemory does not leave",
            connection,
        );
        self.engine.totals_mut().evicted_clients += 1;
        self.end_connection(connection);
    }
}

/// Returns the bytes of unsent messages of each client that has some and may be closed.
fn backlogs(core: &Core) -> impl Iterator<Item = (usize, ConnId)> + '_ {
    let behind = core.connections.values().filter(|it| !it.unsent.is_empty() && it.may_be_evicted());
    behind.map(|connection| (connection.unsent.bytes(), connection.id))
}

fn longest_backlog(core: &Core) -> usize {
    match core.facts().node.passing.held(Use::Unsent) {
        0 => 0,
        _ => backlogs(core).map(|(bytes, _)| bytes).max().unwrap_or(0),
    }
}
