//! What a client of a plain port leaves behind and takes along when it follows the primary. The rules are those of `crate::plain`.

use crate::TICK_MS;
use crate::connection::{Connection, Connections, Whereabouts, select};
use crate::ids::ConnId;
use crate::message::batch::Batch;
use crate::outbox::Outbox;
use crate::plain::{PlainClients, has_lost_relay};
use cluster::{LogLevel, PlainRoute};
use commands::carried;
use engine::{Engine, PlainGate};
use relay::Account;
use state::clients::Session;
use state::plain::hand_over;
use state::pushes::subscribers::Seat;

/// Returns the connection of a client that comes back with its account. It is closed if it cannot go on here.
pub(crate) fn restore(
    conn: ConnId,
    account: Account,
    engine: &mut Engine,
    outbox: &mut Outbox,
) -> Option<Box<Connection>> {
    let (config, node, now) = (engine.config(), &engine.facts().node, engine.now());
    let seat = Seat { core: outbox.core(), conn: conn.0 };
    let place = Session { id: node.new_client_id(), seat, ..Session::nobody() };
    let mut connection = Box::new(Connection::new(conn, place, now.unix_us));
    match carried::restore(
        &account.state,
        &connection.session,
        (config, node),
        now.unix_ms(),
        &mut connection.out,
    ) {
        Ok(session) => connection.session = session,
        Err(error) => {
            node.hand_over.note_absent(account.listens.into(), now.unix_ms());
            connection.log(LogLevel::Warning, &format!("Closing client of the plain port ({error})"), outbox);
            connection.end(engine, outbox);
            return None;
        }
    }
    connection.input.push(&account.input);
    if account.has_ended {
        connection.stage.handle_half_closed();
    }
    Some(connection)
}

/// Keeps a batch at its connection, for the account. The connection takes its replies so far, and the client's state.
pub(crate) fn stop(connection: &mut Connection, mut batch: Box<Batch>) {
    connection.take_replies(&mut batch);
    // What is queued may be long, and is not copied.
    let transaction = batch.session.transaction.take();
    connection.take_session(&mut batch.session.clone());
    batch.session.transaction = transaction;
    connection.out.set_protocol(connection.session.protocol);
    connection.whereabouts = Whereabouts::Stopped(batch);
}

/// Rule 3: lets a blocked client whose time is over wait on, and returns its new deadline if it does. With sync commit, a primary
/// that makes way could not confirm that there is still nothing.
pub(crate) fn put_off_timeout(connection: &mut Connection, engine: &Engine) -> Option<u64> {
    let Whereabouts::Blocked(batch) = &mut connection.whereabouts else { return None };
    let is_paused = batch.session.is_plain && engine.gates().plain == PlainGate::Pause;
    let wait = batch.wait.as_mut().filter(|_| is_paused)?;
    wait.until_ms = Some(engine.now().unix_ms() + TICK_MS);
    wait.until_ms
}

/// Rule 5: returns the links that have to be closed, because the node that relays them is lost.
pub(crate) fn links_of_lost_relays(
    connections: &Connections,
    engine: &Engine,
    outbox: &mut Outbox,
) -> Vec<ConnId> {
    let lost = select(connections, |it| !it.stage.is_gone() && has_lost_relay(engine, &it.session));
    if !lost.is_empty() {
        let text = format!("Closing {} relayed clients, because their node is lost", lost.len());
        outbox.log(LogLevel::Notice, text);
    }
    lost
}

impl PlainClients {
    /// Puts the notes for a successor into the log, before the hold of writes with this number is answered.
    pub fn brief_successor(&mut self, hold: u64, connections: &Connections, engine: &mut Engine) {
        if !matches!(engine.facts().plain_route(), Some(PlainRoute::Here(_))) {
            return;
        }
        let (listeners, setup) = (self.announce(connections), engine.keyspace.setup());
        let (node, now_ms) = (&engine.facts().node, engine.now().unix_ms());
        for note in hand_over::notes(node, hold, (setup.core, setup.cores), listeners, now_ms) {
            engine.log.append(0, |bytes| {
                resp::write_command(bytes, [&b"ECHO"[..], &note]);
                1
            });
        }
    }
}
