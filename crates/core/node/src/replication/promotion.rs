//! Clients that have to connect again when their node becomes a primary (`promotion-closes-dotnet-clients`).
//!
//! StackExchange.Redis sends no write to a node that it knows as a replica, not even after a redirection to that node. It asks for
//! the role once a minute, and when it connects. So a promoted node closes its connections.
//!
//! 1. They are closed when INFO and CLUSTER NODES both show the new role.
//! 2. A command that has begun is answered first, and no later one runs.
//! 3. A connection may be on its way between two cores. The core at which it arrives looks at it, too.

use crate::connection::{Connection, Connections, select};
use crate::ids::ConnId;
use engine::Engine;
use state::clients::Session;

/// When this core last saw its node become a primary.
#[derive(Debug, Default)]
pub(crate) struct Promotion {
    at_us: Option<u64>,
}

impl Promotion {
    /// Notes that the node has become a primary. Returns the clients that would not notice, and have to be closed.
    pub fn handle_promoted(&mut self, connections: &Connections, engine: &Engine) -> Vec<ConnId> {
        if !engine.config().promotion_closes_dotnet_clients() {
            return Vec::new();
        }
        self.at_us = Some(engine.now().unix_us);
        select(connections, |connection| self.strands(connection))
    }

    /// Returns whether a client still takes this node for a replica, and will not notice that it is none.
    pub fn strands(&self, connection: &Connection) -> bool {
        let session = &connection.session;
        self.at_us.is_some_and(|at_us| connection.since_us <= at_us)
            && !session.is_plain
            && is_dotnet(session)
    }
}

/// Returns whether a client is StackExchange.Redis. NRedisStack uses that library under its own name. Versions without CLIENT
/// SETINFO have it in the default name of their connections.
fn is_dotnet(session: &Session) -> bool {
    let has = |text: Option<&[u8]>, part: &str| {
        text.is_some_and(|text| text.windows(part.len()).any(|window| window == part.as_bytes()))
    };
    let (library, name) = (session.lib_name.as_deref(), session.name.as_deref());
    has(library, "SE.Redis") || has(library, "NRedisStack") || has(name, "(SE.Redis-v")
}
