//! Finds out whether the primary takes the clients of this node's plain port, by relaying a client that sends nothing.
//!
//! A node that is not ready gets no clients, so their fate could not tell when it is ready again.
//!
//! 1. A check begins with each new primary and each new configuration, and when a client could not be relayed.
//! 2. A check is repeated until it succeeds. One failure does not count, because the primary may be about to change.
//! 3. A primary without a plain port leaves this node ready. Otherwise a rolling restart that adds the port would stop at its first node.

use crate::control::dial::{Dialer, Exchange, address_of};
use crate::encryption::Tls;
use cluster::{NodeId, PlainRoute, RoutingMap};
use config::Config;
use futures_lite::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use peer_client::{Client, Patience, Purpose, login_of_node};
use runtime::control::{Ctx, Task};
use state::error::CommandError;
use state::health::Health;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The pause before each attempt.
const PAUSE: Duration = Duration::from_secs(1);
/// How long an attempt may take.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The bytes that a reply may have.
const MOST_BYTES: usize = 4096;
/// The state of a new client on this machine.
const STATE: &[u8] = b"*2\r\n$4\r\nflag\r\n$5\r\nlocal\r\n";

/// The last check, with the route and the configuration that it was for.
#[derive(Default)]
pub(super) struct RelayCheck {
    route: Option<PlainRoute>,
    config: Option<Arc<Config>>,
    task: Option<Task<()>>,
}

impl RelayCheck {
    /// Begins a check if one is due (rule 1).
    pub fn handle_tick(
        &mut self,
        cx: &Ctx,
        routing: &RoutingMap,
        config: &Arc<Config>,
        tls: &Arc<Tls>,
        health: &Arc<Health>,
    ) {
        let route = &routing.plain;
        if self.route != *route {
            *self = RelayCheck { route: route.clone(), ..RelayCheck::default() };
            health.set_cannot_relay(false);
        }
        let Some(PlainRoute::At(host, port)) = route else { return };
        if self.config.replace(Arc::clone(config)).is_none_or(|last| !Arc::ptr_eq(&last, config)) {
            let dialer = Dialer::new(Purpose::Relay, cx, config, tls);
            let (myself, config) = (routing.nodes[0].id, Arc::clone(config));
            let check = Check { cx: cx.clone(), dialer, config, myself, host: host.clone(), port: *port };
            self.task = Some(cx.spawn(check.run(Arc::clone(health))));
        }
    }
}

struct Check {
    cx: Ctx,
    dialer: Dialer,
    config: Arc<Config>,
    myself: NodeId,
    host: String,
    port: u16,
}

impl Check {
    /// Keeps the node's health up to date, until the task is dropped.
    async fn run(self, health: Arc<Health>) {
        let (mut failures, mut is_due) = (0_u64, true);
        loop {
            self.cx.sleep(PAUSE).await;
            if !health.take_relay_failure() && !is_due {
                continue;
            }
            let result = self.cx.timeout(TIMEOUT, self.attempt()).await;
            let error = result.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())).err();
            is_due = error.is_some();
            failures = if is_due { failures + 1 } else { 0 };
            let why = error.map(|error| error.to_string()).unwrap_or_default();
            let stays_ready = !is_due || why == CommandError::relay_without_port().to_string();
            if failures != 1 {
                health.set_cannot_relay(!stays_ready);
            }
            if failures == 2 {
                let state =
                    if stays_ready { "refuses the clients of its plain port" } else { "is not ready" };
                tracing::warn!(
                    "This node {state}, because it cannot relay to {}:{}: {why}",
                    self.host,
                    self.port
                );
            }
        }
    }

    /// Fails unless the primary accepts a client.
    async fn attempt(&self) -> io::Result<()> {
        let address = address_of(&self.host, self.port).await?;
        let mut stream = self.dialer.connect(&self.host, address, TIMEOUT).await?;
        let mut exchange = Exchange::new(&self.cx, &mut stream, Patience::ForReplies(TIMEOUT), MOST_BYTES);
        if let Some(login) = login_of_node(&self.config) {
            exchange.client.log_in(&login);
            exchange.call(Client::poll_status).await?.map_err(io::Error::other)?;
        }
        exchange.write(&relay::Purpose::New(STATE).greeting(self.myself.as_bytes())).await?;
        // The answer is an error, or a frame with +OK.
        let mut line = Vec::new();
        BufReader::new(stream.take(MOST_BYTES as u64)).read_until(b'\n', &mut line).await?;
        match line.trim_ascii_end() {
            [] => Err(io::ErrorKind::UnexpectedEof.into()),
            [b'-', error @ ..] => Err(io::Error::other(String::from_utf8_lossy(error))),
            _ => Ok(()),
        }
    }
}
