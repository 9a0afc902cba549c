//! Makes a link to the primary for a core that relays a client: connects, does the handshake of TLS, and logs in.

use super::dial::{Dialer, Exchange, address_of};
use crate::encryption::Tls;
use crate::messages::{Dialed, Inbound};
use config::Config;
use peer_client::{Client, Patience, Purpose, login_of_node};
use relay::Failure;
use runtime::control::Ctx;
use runtime::mailbox::Sender;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long each step may take.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The bytes that the reply to a login may have.
const MOST_BYTES: usize = 4096;

/// Makes a link, and gives the core the result under its ticket.
pub async fn dial(
    cx: Ctx,
    (config, tls): (Arc<Config>, Arc<Tls>),
    (host, port, source): (String, u16, Option<SocketAddr>),
    (core, ticket): (Sender<Inbound>, u64),
) {
    let dialed = match connect(&cx, &config, &tls, &host, port, source).await {
        Ok(answer) => answer.map_err(|line| Failure::Refused(line.trim_start_matches('-').to_owned())),
        Err(error) => Err(Failure::Unreachable(error.to_string())),
    };
    let _ = core.push(Inbound::Dialed(ticket, Box::new(dialed))).await;
}

/// Returns the link, or the line with which the primary has refused it.
async fn connect(
    cx: &Ctx,
    config: &Config,
    tls: &Arc<Tls>,
    host: &str,
    port: u16,
    source: Option<SocketAddr>,
) -> io::Result<Result<Dialed, String>> {
    let remote = address_of(host, port).await?;
    let socket = cx.connect_reusing(source, remote, TIMEOUT).await?;
    let source = socket.local_addr();
    let mut stream = Dialer::new(Purpose::Relay, cx, config, tls).secure(host, socket, TIMEOUT).await?;
    if let Some(login) = login_of_node(config) {
        let mut exchange = Exchange::new(cx, &mut stream, Patience::ForReplies(TIMEOUT), MOST_BYTES);
        exchange.client.log_in(&login);
        if let Err(line) = exchange.call(Client::poll_status).await? {
            return Ok(Err(line));
        }
    }
    let (socket, tls) = stream.into_parts()?;
    socket.set_keepalive(commands::carried::link_keepalive_s(config))?;
    Ok(Ok(Dialed { socket: socket.into_socket()?, source, remote, tls }))
}
