//! Clients that have to connect again when their node becomes a primary (`promotion-closes-dotnet-clients`).
//!
//! StackExchange.Redis sends no write to a node that it knows as a replica, not even after a redirection to that node. It asks for
//! the role once a minute, and when it connects. So a promoted node closes its connections.
//!
//! 1. They are closed when INFO and CLUSTER NODES both show the new role.
//! 2. A command that has begun is answered first, and no later one runs.
//! 3. A connection may be on its way between two cores. The core at which it arrives looks at it, too.

use crate::clients::connection::Connection;
use crate::core::Core;
use commands::Session;

/// When this core last saw its node become a primary.
#[derive(Debug, Default)]
pub(crate) struct Promotion {
    at_us: Option<u64>,
}

impl Promotion {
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

impl Core {
    /// The node has become a primary: closes the connections of clients that would not notice.
    pub(crate) fn end_stranded_clients(&mut self) {
        if !self.engine.config().promotion_closes_dotnet_clients() {
            return;
        }
        self.roles.promotion.at_us = Some(self.engine.now().unix_us);
        let stranded =
            self.connections.values().filter(|connection| self.roles.promotion.strands(connection));
        for conn in stranded.map(|connection| connection.id).collect::<Vec<_>>() {
            let Some(mut connection) = self.connections.remove(&conn) else { continue };
            connection.stage.close_after_replies();
            self.put_back(connection);
        }
    }
}
