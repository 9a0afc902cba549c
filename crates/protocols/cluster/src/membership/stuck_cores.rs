//! Stuck data cores: while our heartbeats go out, the others believe that this node serves, so it must fall silent when
//! it does not.
//!
//! The bus has a thread of its own, which would go on answering pings for ever while the data cores do nothing. A core
//! that is busy for long, with a script or a huge value, is no reason to fail the node. But when none of the data cores
//! has got anything done for [`STUCK_TIMEOUTS`] node timeouts, the node falls silent, and a replica takes over as if
//! the node had crashed.
//!
//! ```text
//!     answering --all cores stuck--> silent --one core goes on--> new links: pings, and news of who serves our slots
//! ```
//!
//! 1. A silent node sends nothing and accepts no connection. It also counts itself with a minority at once. So cores
//!    that go on find a routing map in which the cluster is down, and refuse commands until we have had time to hear of
//!    a successor (`health.rs`).
//! 2. A silent node does not stand for election, because no vote could reach it.
//!
//! `standstill.rs` has the opposite case, a bus that stands still while the cores serve.

use crate::machine::Cluster;
use crate::{LinkId, LogLevel};

/// For how many node timeouts all data cores may be stuck.
const STUCK_TIMEOUTS: u64 = 4;

impl Cluster {
    /// Tells for how long no data core has got anything done. Call this before each tick.
    pub fn handle_cores(&mut self, now_ms: u64, stuck_ms: u64) {
        let is_silent = stuck_ms > self.settings.node_timeout_ms.saturating_mul(STUCK_TIMEOUTS);
        if is_silent == self.is_silent {
            return;
        }
        self.is_silent = is_silent;
        self.todo.state = true;
        let links: Vec<LinkId> = self.links.iter().map(|(id, _)| id).collect();
        links.into_iter().for_each(|link| self.close_link(link));
        let text = match is_silent {
            true => format!(
                "No data core has got anything done for {stuck_ms} ms: not answering the cluster any more, so that a \
                 replica can take over."
            ),
            false => "Data cores go on: answering the cluster again.".to_owned(),
        };
        self.log(LogLevel::Warning, text);
        self.finish_turn(now_ms);
    }
}
