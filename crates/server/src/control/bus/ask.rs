//! Asks another node as an operator would, over its client port, for what the bus has no message.
//!
//!     connect, [AUTH], CLUSTER FAILOVER [FORCE] --> the log      (`cluster::succession`)
//!     connect, [AUTH], CLUSTER NODES ------------> its text      (`cluster::inheritance`)
//!     connect, [AUTH], CLUSTER MIGRATESLOTS -----> a job         (CLUSTER MIGRATION IMPORT)
//!
//! The state machine sees a failover on the bus, so it gets an event only if the replica refuses.

use super::Driver;
use crate::control::stream::{tls_to, Stream};
use crate::encryption::Tls;
use crate::messages::ToBus;
use config::Config;
use futures_lite::io::BufReader;
use futures_lite::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt};
use runtime::control::Ctx;
use runtime::mailbox::Sender;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long to wait for the connection, and for each answer.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Bytes that the answers of a connection may have. CLUSTER NODES of the largest cluster has less.
const MOST_BYTES: u64 = 8 << 20;

/// What a task needs to ask one node.
pub(super) struct Asker {
    cx: Ctx,
    config: Arc<Config>,
    /// The certificates, if `port` is one for TLS.
    tls: Option<Arc<Tls>>,
    ip: String,
    port: u16,
    events: Sender<ToBus>,
}

impl Driver {
    /// Returns an asker of the node at this address.
    pub(super) fn asker(&self, ip: String, port: u16) -> Asker {
        let tls = self.cluster.settings().asks_by_tls().then(|| Arc::clone(&self.tls));
        Asker {
            cx: self.cx.clone(),
            config: Arc::clone(&self.config),
            tls,
            ip,
            port,
            events: self.events.clone(),
        }
    }
}

impl Asker {
    /// Sends CLUSTER FAILOVER to a replica, and tells the driver if the replica refuses.
    pub async fn failover(self, force: bool) {
        let command: &[&[u8]] =
            if force { &[b"CLUSTER", b"FAILOVER", b"FORCE"] } else { &[b"CLUSTER", b"FAILOVER"] };
        let answer = self.ask(command).await;
        let Asker { ip, port, events, .. } = self;
        match answer {
            Ok(_) => tracing::info!("{ip}:{port} accepted CLUSTER FAILOVER"),
            Err(error) => {
                tracing::warn!("{ip}:{port} did not accept CLUSTER FAILOVER: {error}");
                let _ = events.push(ToBus::FailoverRefused(ip, port)).await;
            }
        }
    }

    /// Sends CLUSTER NODES, and gives the driver the reply.
    pub async fn nodes(self) {
        match self.ask(&[b"CLUSTER", b"NODES"]).await {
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
        self.ask(&words.chain(["NODE", target]).map(str::as_bytes).collect::<Vec<_>>()).await.map(drop)
    }

    /// Logs in as a replica would, sends a command, and returns the text of its reply. Fails if one of the two is
    /// refused, or if there is no answer in time.
    async fn ask(&self, command: &[&[u8]]) -> io::Result<String> {
        let Asker { cx, config, ip, port, .. } = self;
        let address = ip.parse().map_err(|_| io::Error::other("it has no address"))?;
        let tls = self.tls.as_ref().map(|tls| tls_to(tls, ip)).transpose()?;
        let stream = Stream::connect(cx, SocketAddr::new(address, *port), tls, TIMEOUT).await?;
        let (reader, mut writer) = stream.split();
        let mut reader = BufReader::new(reader.take(MOST_BYTES));
        let login =
            |password| [&b"AUTH"[..]].into_iter().chain(config.masteruser()).chain([password]).collect();
        let mut text = String::new();
        for command in config.masterauth().map(login).into_iter().chain([command.to_vec()]) {
            let (mut bytes, is_login) = (Vec::new(), command[0] == b"AUTH");
            resp::write_command(&mut bytes, command);
            writer.write_all(&bytes).await?;
            let timeout = async {
                cx.sleep(TIMEOUT).await;
                Err(io::ErrorKind::TimedOut.into())
            };
            text = futures_lite::future::or(read_text(&mut reader, is_login), timeout).await?;
        }
        Ok(text)
    }
}

/// Reads a status or a bulk string. Fails with any other reply, and with one that is cut short.
async fn read_text(reader: &mut (impl AsyncBufRead + Unpin), is_login: bool) -> io::Result<String> {
    let mut line = String::new();
    reader.read_line(&mut line).await?;
    let line = line.trim_end();
    if let Some(status) = line.strip_prefix('+') {
        return Ok(status.to_owned());
    }
    if is_login && !line.is_empty() {
        return Err(io::Error::other(resp::refusal_of_login(line)));
    }
    let length = line.strip_prefix('$').and_then(|length| length.parse().ok());
    let length: u64 =
        length.filter(|&length| length <= MOST_BYTES).ok_or_else(|| io::Error::other(line.to_owned()))?;
    let mut bytes = vec![0; length as usize];
    reader.read_exact(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
