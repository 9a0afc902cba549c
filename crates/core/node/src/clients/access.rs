//! Connections and their users: a login by certificate, clients that lose their rights, and clients that do not log in.
//!
//! Admission checks each command. What is here ends connections, which last longer than a command.
//!
//! 1. A client is closed when its user is deleted, or loses the right to something that the node sends it: a channel, MONITOR
//!    or broadcasts of tracking. The core does that before it acknowledges the new users.
//! 2. A batch may log in or subscribe on a core that has older users than the connection's own. It is looked at when it is home.
//!
//! Not here: the links of replicas and imports, whose sockets the control plane has.

use crate::connection::{Connection, Connections, Whereabouts, select};
use crate::ids::ConnId;
use crate::outbox::Outbox;
use crate::table;
use cluster::LogLevel;
use commands::Run;
use commands::revocation;
use config::Config;
use engine::Engine;
use state::clients::Session;
use state::clients::acl_log::{Attempt, Refused};
use state::error::Way;

/// Milliseconds that every client has to log in, however many others have not.
const GRACE_MS: u64 = 1_000;

/// Logs a client in that has shown a valid certificate with this name, if there is such a user and it is on.
pub(crate) fn log_in_by_certificate(session: &mut Session, name: &[u8], engine: &Engine) {
    let (config, facts, now) = (engine.config(), engine.facts(), engine.now());
    match config.users().find(name).filter(|(_, user)| user.is_on()) {
        Some((user, _)) => session.log_in(user, config.users()),
        None => {
            let attempt = Attempt { refused: Refused::Certificate, object: b"", user: name, way: Way::Sent };
            facts.node.acl_log.add(attempt, session, now.unix_ms(), config.acllog_max_len());
        }
    }
}

/// Rule 1: returns the clients that have lost their rights by a change of the users.
pub(crate) fn without_rights(connections: &Connections, config: &Config) -> Vec<ConnId> {
    select(connections, |it| {
        !it.stage.is_gone()
            && !waits_for_configuration(it)
            && revocation::has_lost_rights(&it.session, config)
    })
}

/// Returns the clients that came in without a password. They are closed when the node takes the password of its cluster.
pub(crate) fn of_default_user(connections: &Connections) -> Vec<ConnId> {
    select(connections, |it| !it.stage.is_gone() && it.session.is_of_default_user())
}

/// Rule 2: returns whether a session has lost its rights while it was on other cores.
#[inline]
pub(crate) fn has_lost_rights(session: &mut Session, config: &Config) -> bool {
    session.rights_version < config.users().version() && {
        session.rights_version = config.users().version();
        revocation::has_lost_rights(session, config)
    }
}

/// Returns the clients to close because they have not logged in: after `auth-timeout`, and the oldest ones while there are more
/// than `max-unauthenticated-clients`. To be called once a second.
pub(crate) fn poll_strangers(
    connections: &mut Connections,
    engine: &Engine,
    outbox: &mut Outbox,
) -> Vec<ConnId> {
    let (config, now_ms) = (engine.config(), engine.now().unix_ms());
    if !config.users().need_login() {
        return Vec::new();
    }
    let mut strangers = Vec::new();
    for connection in connections.values_mut().filter(|connection| !connection.stage.is_gone()) {
        match connection.session.authenticated {
            true => connection.stranger_since_ms = None,
            false => {
                let age_ms = now_ms.saturating_sub(*connection.stranger_since_ms.get_or_insert(now_ms));
                strangers.push((age_ms, std::cmp::Reverse(connection.session.id), connection.id));
            }
        }
    }
    strangers.sort_unstable();
    let (count, of_node) = (strangers.len() as u32, config.max_unauthenticated_clients());
    let most =
        engine.facts().node.client_cores.room_for_unauthenticated(outbox.core(), count, of_node) as usize;
    let timeout_ms = Some(u64::from(config.auth_timeout()) * 1_000).filter(|&ms| ms != 0).unwrap_or(u64::MAX);
    let is_ended = |newer: usize, age_ms: u64| age_ms >= if newer < most { timeout_ms } else { GRACE_MS };
    let ended = strangers.into_iter().enumerate().filter(|(newer, (age_ms, ..))| is_ended(*newer, *age_ms));
    let ended: Vec<ConnId> = ended.map(|(_, (.., conn))| conn).collect();
    if !ended.is_empty() {
        let text = format!(
            "Closing {} clients that have not logged in: see auth-timeout and max-unauthenticated-clients",
            ended.len()
        );
        outbox.log(LogLevel::Notice, text);
    }
    ended
}

/// Whether the client's own command may be the one that changes the users. It gets its reply before it is closed.
fn waits_for_configuration(connection: &Connection) -> bool {
    let Whereabouts::Waiting(batch) = &connection.whereabouts else { return false };
    let row = table().find(batch.commands.args(batch.next));
    row.is_some_and(|(_, row)| matches!(row.run, Run::Control(_)))
}
