//! Finds out whether a full sync would destroy writes of this node. The decision is that of [`Offered`].
//!
//! `+FULLRESYNC` does not tell where the primary's history has forked from its former one. So the node asks by a second
//! connection, which works with every kind of primary and leaves the handshake as Redis has it.

use super::Replication;
use crate::control::dial::{Dialer, Exchange, address_of};
use peer_client::{Client, Patience, Purpose, login_of_node};
use replication::Offered;
use resp::Response;
use std::io;
use std::time::Duration;

/// How long the primary gets for its answer. Its snapshot is not read meanwhile.
const PATIENCE: Duration = Duration::from_secs(2);
/// The most bytes of the answers. INFO has a line for each replica.
const LONGEST: usize = 1 << 20;
/// The questions, until one is answered. Redis and Valkey know only the second.
const QUESTIONS: [&[&str]; 2] = [&["REPLCONF", "history", "1"], &["INFO", "replication"]];

impl Replication {
    /// Returns whether the primary's snapshot is known to have all writes of this node.
    pub(super) async fn is_covered_by(&self, mut offered: Offered) -> bool {
        if self.log.has_backlog() && !offered.has_all_of(&self.log.history()) {
            let late = || Err(io::ErrorKind::TimedOut.into());
            match self.env.cx.timeout(PATIENCE, self.ask_for_history()).await.unwrap_or_else(late) {
                Ok(info) => offered.handle_info(&String::from_utf8_lossy(&info)),
                Err(error) => tracing::info!("The master does not tell its former replication ID: {error}"),
            }
        }
        offered.has_all_of(&self.log.history())
    }

    async fn ask_for_history(&self) -> io::Result<Vec<u8>> {
        let (cx, config) = (&self.env.cx, self.env.config());
        let (host, port) = self.with_primary(|primary| (primary.host.clone(), primary.port));
        let dialer = Dialer::new(Purpose::Replication, cx, &config, &self.env.tls);
        let mut stream = dialer.connect(&host, address_of(&host, port).await?, PATIENCE).await?;
        let mut exchange = Exchange::new(cx, &mut stream, Patience::Unlimited, LONGEST);
        login_of_node(&config).iter().for_each(|login| exchange.client.log_in(login));
        for question in QUESTIONS {
            exchange.client.request(question);
            if let Some(Response::Text(info)) = exchange.call(Client::poll_replies).await?.pop() {
                return Ok(info);
            }
        }
        Err(io::Error::other("it refuses INFO"))
    }
}
