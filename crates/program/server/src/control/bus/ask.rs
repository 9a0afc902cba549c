//! Asks another node as an operator would, over its client port, for what the bus has no message.
//!
//! ```text
//!     connect, [AUTH], CLUSTER FAILOVER [FORCE] --> the log      (`cluster::succession`)
//!     connect, [AUTH], CLUSTER NODES ------------> its text      (`cluster::inheritance`)
//!     connect, [AUTH], CLUSTER MIGRATESLOTS -----> a job         (CLUSTER MIGRATION IMPORT)
//! ```
//!
//! The state machine sees a failover on the bus, so it gets an event only if the replica refuses.

use super::Driver;
use crate::control::dial::{Dialer, Exchange};
use crate::messages::ToBus;
use peer_client::{Client, Patience, Polled, Purpose, login_of_node};
use resp::{Login, Response};
use runtime::control::Ctx;
use runtime::mailbox::Sender;
use std::io;
use std::time::Duration;

/// How long to wait for the connection, and for each answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes that the answers of a connection may have. CLUSTER NODES of the largest cluster has less.
const MOST_BYTES: usize = 8 << 20;

/// What a task needs to ask one node.
pub(super) struct Asker {
    cx: Ctx,
    dialer: Dialer,
    login: Option<Login>,
    ip: String,
    port: u16,
    events: Sender<ToBus>,
}

impl Driver {
    /// Returns an asker of the node at this address.
    pub(super) fn asker(&self, ip: String, port: u16) -> Asker {
        let dialer = Dialer::new(Purpose::Ask, &self.cx, &self.config, &self.tls);
        let login = login_of_node(&self.config);
        Asker { cx: self.cx.clone(), dialer, login, ip, port, events: self.events.clone() }
    }
}

impl Asker {
    /// Sends CLUSTER FAILOVER to a replica, and tells the driver if the replica refuses.
    pub async fn failover(self, force: bool) {
        let command: &[&str] =
            if force { &["CLUSTER", "FAILOVER", "FORCE"] } else { &["CLUSTER", "FAILOVER"] };
        let answer = self.order(command).await;
        let Asker { ip, port, events, .. } = self;
        match answer {
            Ok(()) => tracing::info!("{ip}:{port} accepted CLUSTER FAILOVER"),
            Err(error) => {
                tracing::warn!("{ip}:{port} did not accept CLUSTER FAILOVER: {error}");
                let _ = events.push(ToBus::FailoverRefused(ip, port)).await;
            }
        }
    }

    /// Sends CLUSTER NODES, and gives the driver the reply.
    pub async fn nodes(self) {
        match self.text_of(&["CLUSTER", "NODES"]).await {
            Ok(text) => drop(self.events.push(ToBus::NodesTold(text)).await),
            // The state machine asks again.
            Err(error) => tracing::debug!("{}:{} did not answer CLUSTER NODES: {error}", self.ip, self.port),
        }
    }

    /// Asks the owner of slots to migrate them to the node with this id. Fails if it refuses.
    pub async fn migrate_slots(self, ranges: &migration::SlotRanges, target: &str) -> io::Result<()> {
        let slots: Vec<String> = ranges.arguments().collect();
        let words =
            ["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE"].into_iter().chain(slots.iter().map(String::as_str));
        self.order(&words.chain(["NODE", target]).collect::<Vec<_>>()).await
    }

    /// Sends a command. Fails unless its reply is a status.
    async fn order(&self, command: &[&str]) -> io::Result<()> {
        self.ask(command, Client::poll_status).await?.map_err(io::Error::other)
    }

    /// Sends a command, and returns its reply. Fails unless that is a text.
    async fn text_of(&self, command: &[&str]) -> io::Result<String> {
        match self.ask(command, Client::poll_replies).await?.pop() {
            Some(Response::Text(text)) => Ok(String::from_utf8_lossy(&text).into_owned()),
            Some(Response::Error(error)) => Err(io::Error::other(format!("-{error}"))),
            _ => Err(io::Error::other("the reply is no text")),
        }
    }

    /// Logs in as a replica would, sends a command, and returns what `poll` reads. Fails if the login is refused, or if there
    /// is no answer in time.
    async fn ask<T>(&self, command: &[&str], poll: fn(&mut Client) -> Polled<T>) -> io::Result<T> {
        let mut stream = self.dialer.connect_to_ip(&self.ip, self.port, TIMEOUT).await?;
        let mut exchange = Exchange::new(&self.cx, &mut stream, Patience::ForReplies(TIMEOUT), MOST_BYTES);
        if let Some(login) = &self.login {
            exchange.client.log_in(login);
            exchange.call(Client::poll_status).await?.map_err(io::Error::other)?;
        }
        exchange.client.request(command);
        Ok(exchange.call(poll).await?)
    }
}
