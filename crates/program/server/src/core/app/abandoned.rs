//! Closes the clients that have gone while their replies wait for the AOF or for sync commit.
//!
//! A library closes a connection whose command has timed out, and opens another. Until a reply is sent, such a client looks like one
//! that has only closed its sending side. So it keeps its place while the node has plenty of them.

use super::App;
use node::ConnId;
use std::collections::BTreeMap;

/// For how many ticks the replies of each half-closed client have been held.
#[derive(Default)]
pub(super) struct Abandoned(BTreeMap<ConnId, u32>);

impl Abandoned {
    /// Takes the half-closed clients whose replies are held at a tick. Returns those that have to make room.
    fn handle_tick(
        &mut self,
        closed: impl Iterator<Item = ConnId>,
        clients: u64,
        maxclients: u64,
    ) -> Vec<ConnId> {
        self.0 =
            closed.map(|conn| (conn, self.0.get(&conn).map_or(0, |ticks| ticks.saturating_add(1)))).collect();
        let patience = match clients * 100 / maxclients.max(1) {
            ..50 => return Vec::new(),
            50..80 => 10,
            80.. => 1,
        };
        self.0.iter().filter(|(_, ticks)| **ticks >= patience).map(|(conn, _)| *conn).collect()
    }
}

impl App {
    /// Closes such clients if their places are needed, and drops the replies that nobody will get. Called at each tick.
    pub(super) fn close_abandoned(&mut self) {
        let App { core, state, lines, .. } = self;
        let held = state.held_replies.iter().chain(state.unconfirmed.replies()).map(|replies| replies.conn);
        let closed = held.filter(|&conn| core.is_half_closed(conn) == Some(true));
        for conn in
            state.abandoned.handle_tick(closed, lines.connections(), core.config().maxclients().into())
        {
            core.handle_closed(conn);
        }
        // Replies that wait for sync commit are dropped after two node timeouts.
        state.held_replies.retain(|replies| core.is_half_closed(replies.conn).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fuller_the_node_is_the_sooner_a_client_goes() {
        for (clients, tick) in [(49, None), (50, Some(10)), (100, Some(1))] {
            let mut abandoned = Abandoned::default();
            let goes = |_: &u32| abandoned.handle_tick([ConnId(7)].into_iter(), clients, 100) == [ConnId(7)];
            assert_eq!((0..100).find(goes), tick);
        }
    }
}
