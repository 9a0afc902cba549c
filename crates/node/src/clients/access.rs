//! Connections and their users: a login by certificate, clients that lose their rights, and clients that do not log in.
//!
//! Admission checks each command. What is here ends connections, which last longer than a command.
//!
//! 1. A client is closed when its user is deleted, or loses the right to something that the node sends it: a channel, MONITOR
//!    or broadcasts of tracking. The core does that before it acknowledges the new users.
//! 2. A batch may log in or subscribe on a core that has older users than the connection's own. It is looked at when it is home.
//!
//! Not here: the links of replicas and imports, whose sockets the control plane has.

use crate::clients::connection::{Connection, Whereabouts};
use crate::core::{table, Core};
use crate::message::ConnId;
use crate::output::Output;
use cluster::LogLevel;
use commands::acl_log::{Attempt, Refused};
use commands::error::Way;
use commands::Run;

/// Milliseconds that every client has to log in, however many others have not.
const GRACE_MS: u64 = 1_000;

impl Core {
    /// The client has shown a valid certificate with this name. It becomes the user of that name, if there is one that is on.
    pub fn handle_certified(&mut self, conn: ConnId, name: &[u8]) {
        let Some(connection) = self.connections.get_mut(&conn) else { return };
        let (config, facts, now) = (self.engine.config(), self.engine.facts(), self.engine.now());
        match config.users().find(name).filter(|(_, user)| user.is_on()) {
            Some((user, _)) => connection.session.log_in(user, config.users()),
            None => {
                let attempt =
                    Attempt { refused: Refused::Certificate, object: b"", user: name, way: Way::Sent };
                facts.node.acl_log.add(attempt, &connection.session, now.unix_ms(), config.acllog_max_len());
            }
        }
    }

    /// The users have changed: closes the clients that have lost their rights.
    pub(crate) fn end_clients_without_rights(&mut self) {
        let config = self.engine.config();
        let has_lost = |connection: &&Connection| {
            !connection.stage.is_gone()
                && !waits_for_configuration(connection)
                && connection.session.has_lost_rights(config)
        };
        let ended = self
            .connections
            .values()
            .map(|connection| &**connection)
            .filter(has_lost)
            .map(|c| c.id)
            .collect();
        self.end_clients(ended);
    }

    /// The node has taken the password of its cluster: closes the clients that came in without it.
    pub(crate) fn end_clients_of_default(&mut self) {
        let ended =
            self.connections.values().filter(|it| !it.stage.is_gone() && it.session.is_of_default_user());
        self.end_clients(ended.map(|it| it.id).collect());
    }

    /// Whether a session that has been away has lost its rights meanwhile.
    #[inline]
    pub(crate) fn has_lost_rights(&self, session: &mut commands::Session) -> bool {
        let users = self.engine.config().users();
        session.rights_version < users.version() && {
            session.rights_version = users.version();
            session.has_lost_rights(self.engine.config())
        }
    }

    /// Ends a client whose batch is home. It gets its replies, unless there may be messages among them that it must not have.
    pub(crate) fn end_without_rights(&mut self, connection: &mut Connection) {
        connection.session.close = true;
        if connection.session.gets_pushes() && !connection.stage.is_gone() {
            self.end_connection(connection);
        }
    }

    /// Once a second: closes clients that have not logged in within `auth-timeout`, and the oldest of them while they are more
    /// than `max-unauthenticated-clients`.
    pub(crate) fn end_strangers(&mut self) {
        let (config, now_ms) = (self.engine.config(), self.engine.now().unix_ms());
        if !config.users().need_login() {
            return;
        }
        let mut strangers = Vec::new();
        for connection in self.connections.values_mut().filter(|connection| !connection.stage.is_gone()) {
            match connection.session.authenticated {
                true => connection.stranger_since_ms = None,
                false => {
                    let since_ms = *connection.stranger_since_ms.get_or_insert(now_ms);
                    strangers.push((
                        now_ms.saturating_sub(since_ms),
                        std::cmp::Reverse(connection.session.id),
                        connection.id.0,
                    ));
                }
            }
        }
        strangers.sort_unstable();
        let (count, of_node) = (strangers.len() as u32, config.max_unauthenticated_clients());
        let most =
            self.engine.facts().node.client_cores.room_for_unauthenticated(self.id, count, of_node) as usize;
        let timeout_ms =
            Some(u64::from(config.auth_timeout()) * 1_000).filter(|&ms| ms != 0).unwrap_or(u64::MAX);
        let is_ended = |newer: usize, age_ms: u64| age_ms >= if newer < most { timeout_ms } else { GRACE_MS };
        let ended =
            strangers.into_iter().enumerate().filter(|(newer, (age_ms, ..))| is_ended(*newer, *age_ms));
        let ended: Vec<ConnId> = ended.map(|(_, (.., conn))| ConnId(conn)).collect();
        if !ended.is_empty() {
            let text = format!(
                "Closing {} clients that have not logged in: see auth-timeout and max-unauthenticated-clients",
                ended.len()
            );
            self.outputs.push_back(Output::Log(LogLevel::Notice, text));
            self.end_clients(ended);
        }
    }
}

/// Whether the client's own command may be the one that changes the users. It gets its reply before it is closed.
fn waits_for_configuration(connection: &Connection) -> bool {
    let Whereabouts::Waiting(batch) = &connection.whereabouts else { return false };
    let row = table().find(batch.commands.args(batch.next));
    row.is_some_and(|(_, row)| matches!(row.run, Run::Control(_)))
}
