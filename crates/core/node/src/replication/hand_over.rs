//! Clients that replication has to do with: those that wait for replicas, and those that are some.
//!
//! ```text
//!     PSYNC --Request--> control plane --HandOver--> all replies out --Output::HandOver--> the socket is its business
//!     WAIT  --Request--> control plane --Reply-----> goes on
//!             '--gone, CLIENT UNBLOCK: EndWait--^
//! ```

use crate::connection::{Connection, Whereabouts};
use crate::control::{ToControl, ToReplication};
use crate::table;
use commands::table::{Flags, Trait};

/// Whether a client is blocked, in Redis's sense: by a command that may wait for long.
pub(crate) fn is_blocked(connection: &Connection) -> bool {
    match &connection.whereabouts {
        Whereabouts::Blocked(_) => true,
        Whereabouts::Waiting(batch) => {
            let found = table().find(batch.commands.args(batch.next));
            found.is_some_and(|(_, row)| row.flags.has(Flags::BLOCKING))
        }
        _ => false,
    }
}

/// Whether INFO and CLIENT LIST show a client as blocked. They also do while its SHUTDOWN waits, which nothing unblocks.
pub(crate) fn is_shown_blocked(connection: &Connection) -> bool {
    let Whereabouts::Waiting(batch) = &connection.whereabouts else { return is_blocked(connection) };
    let found = table().find(batch.commands.args(batch.next));
    is_blocked(connection) || found.is_some_and(|(_, row)| row.has(Trait::StopsNode))
}

/// Returns the message for the control plane when a client stops waiting for its answer.
pub(crate) fn end_of_wait(connection: &Connection, with_error: bool) -> Option<ToControl> {
    let waits = matches!(connection.whereabouts, Whereabouts::Waiting(_));
    waits.then(|| ToReplication::EndWait { conn: connection.id, with_error }.into())
}
