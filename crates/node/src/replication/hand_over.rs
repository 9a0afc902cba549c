//! Clients that replication has to do with: those that wait for replicas, and those that are some.
//!
//! ```text
//!     PSYNC --Request--> control plane --HandOver--> all replies out --Output::HandOver--> the socket is its business
//!     WAIT  --Request--> control plane --Reply-----> goes on
//!             '--gone, CLIENT UNBLOCK: EndWait--^
//! ```

use crate::clients::connection::{Connection, Whereabouts};
use crate::control::{ToControl, ToReplication};
use crate::core::{table, Core};
use crate::message::ConnId;
use crate::output::Output;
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

impl Core {
    /// The control plane takes this connection: once its replies are out.
    pub(crate) fn hand_over(&mut self, conn: ConnId) {
        let Some(mut batch) = self.take_answered(conn) else { return };
        let mut connection = self.connections.remove(&conn).expect("it had the batch");
        connection.take_replies(&mut batch);
        connection.whereabouts = Whereabouts::HandedOver;
        if connection.big.is_some() {
            // No replica sends a huge value behind PSYNC.
            self.end_connection(&mut connection);
        }
        self.note_replies(&mut connection);
        self.put_back(connection);
    }

    /// Passes on what commands have asked of the shell and of the control plane.
    pub(crate) fn pass_on_requests(&mut self) {
        let requests = self.engine.take_requests();
        if let us @ 1.. = requests.sleep_us {
            self.outputs.push_back(Output::Sleep(us));
        }
        if requests.has_changed_libraries {
            self.tell(crate::control::ToAdmin::LibrariesChanged);
        }
        if requests.has_changed_definitions {
            self.tell(crate::control::ToAdmin::DefinitionsChanged);
        }
        if requests.changes_replication_id {
            self.tell(ToReplication::ChangeReplicationId);
        }
    }
}
