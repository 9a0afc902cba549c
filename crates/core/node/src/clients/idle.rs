//! Clients of which nothing is heard: `timeout` closes idle ones, and the soft limit of `client-output-buffer-limit` slow readers.

use crate::connection::{Connection, Connections, select};
use crate::ids::ConnId;
use crate::outbox::Outbox;
use crate::output::Output;
use cluster::LogLevel;
use engine::Engine;

/// Returns the clients that seem to have sent and read nothing for `timeout`.
pub(crate) fn suspects(connections: &Connections, engine: &Engine) -> Vec<ConnId> {
    match engine.config().timeout() {
        0 => Vec::new(),
        _ => select(connections, |it| is_idle_too_long(it, engine)),
    }
}

/// Closes such a client. While a large value is being received or sent, only the shell knows of its progress, and is asked first.
pub(crate) fn look_at(connection: &mut Connection, engine: &mut Engine, outbox: &mut Outbox) {
    match connection.in_flight > 0 || connection.receives_apart() || connection.flow.pace.is_paused() {
        true => outbox.ask(Output::AskMoved(connection.id)),
        false => end_if_idle(connection, engine, outbox),
    }
}

/// Closes a client if it has been idle for `timeout`.
pub(crate) fn end_if_idle(connection: &mut Connection, engine: &mut Engine, outbox: &mut Outbox) {
    if is_idle_too_long(connection, engine) {
        connection.log(LogLevel::Verbose, "Closing idle client", outbox);
        connection.end(engine, outbox);
    }
}

/// Clients that wait for a key or for the end of a pause are not idle. Nor are subscribers, monitors, and those that become replicas.
fn is_idle_too_long(connection: &Connection, engine: &Engine) -> bool {
    let timeout_us = u64::from(engine.config().timeout()) * 1_000_000;
    let idle_us = engine.now().unix_us.saturating_sub(connection.last_us);
    let waits_for_client = connection.is_ready()
        && connection.session.subscriptions.is_none()
        && connection.session.monitor.is_none();
    timeout_us != 0 && idle_us > timeout_us && waits_for_client && !connection.stage.is_gone()
}

/// Returns the clients whose unsent replies are above the soft limit.
pub(crate) fn slow_readers(connections: &Connections, engine: &Engine) -> Vec<ConnId> {
    let settings = engine.settings();
    if settings.output_limits.has_no_soft_limit() {
        return Vec::new();
    }
    select(connections, |connection| {
        let soft = settings.output_limit_of(&connection.session).soft_bytes;
        soft != 0 && connection.output_bytes() as u64 >= soft
    })
}
