//! This node, as the executor of the admin port sees it.

use super::Asker;
use crate::assembly::Access;
use crate::control::stream::{tls_to, Stream};
use crate::encryption::Tls;
use crate::health::{self, Verdict};
use crate::messages::Inbound;
use commands::facts::NodeFacts;
use config::Config;
use node::{Answer, Inquiry};
use runtime::control::Ctx;
use runtime::mailbox::{mailbox, Notify, Receiver, Sender};
use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// For how long the cores are waited for.
const PATIENCE: Duration = Duration::from_secs(3);
/// The most inquiries that the cores have, with those that nobody waits for any more.
const MOST_INQUIRIES: usize = 32;
/// The most probes that wait for the next verdict. A node whose cores do not answer so many is not alive.
const MOST_PROBES: usize = 1024;

/// The way to the cores, the configuration and other nodes.
pub struct Node {
    /// The executor.
    pub cx: Ctx,
    /// Facts of the node.
    pub facts: Arc<NodeFacts>,
    access: Access,
    /// Takes the probes, each as the mailbox for its verdict.
    probes: Sender<Sender<Verdict>>,
    /// Each inquiry that a core has holds a clone.
    inquiries: Arc<()>,
    last_ticket: Cell<u64>,
}

impl Node {
    pub(super) fn start(cx: Ctx, access: Access, facts: Arc<NodeFacts>) -> Rc<Node> {
        let (probes, waiting) = mailbox(MOST_PROBES, Notify::Task);
        cx.spawn_kept(answer_probes(cx.clone(), access.cores.clone(), waiting));
        Rc::new(Node { cx, facts, access, probes, inquiries: Arc::default(), last_ticket: Cell::new(0) })
    }

    /// Returns the configuration in force.
    pub fn config(&self) -> Arc<Config> {
        self.access.config.get()
    }

    pub(super) fn tls(&self) -> &Tls {
        &self.access.tls
    }

    /// Returns the state of the node, or `None` if a core does not answer in time.
    pub async fn health(&self) -> Option<Verdict> {
        let (probe, mut verdict) = mailbox(1, Notify::Task);
        self.probes.try_push(probe).ok()?;
        self.cx.timeout(PATIENCE, verdict.recv()).await?
    }

    /// Connects to the client port of another node. `timeout` holds for the connection, and again for the handshake.
    pub async fn connect(&self, ip: &str, port: u16, by_tls: bool, timeout: Duration) -> io::Result<Stream> {
        let address = ip.parse().map_err(|_| io::Error::other("it has no address"))?;
        let tls = by_tls.then(|| tls_to(self.tls(), ip)).transpose()?;
        Stream::connect(&self.cx, SocketAddr::new(address, port), tls, timeout).await
    }

    /// Has a core answer an inquiry; the cores take turns. Returns `None` if there is no answer in time.
    pub(super) async fn inquire(&self, inquiry: Inquiry) -> Option<Answer> {
        if Arc::strong_count(&self.inquiries) > MOST_INQUIRIES {
            return None;
        }
        self.last_ticket.update(|ticket| ticket + 1);
        let (ticket, cores) = (self.last_ticket.get(), &self.access.cores);
        let (reply_to, mut answer) = mailbox(1, Notify::Task);
        let message = Inbound::Inquiry(ticket, Box::new(inquiry), Asker::new(reply_to, &self.inquiries));
        let asking = async {
            cores[ticket as usize % cores.len()].push(message).await.ok()?;
            answer.recv().await
        };
        self.cx.timeout(PATIENCE, asking).await?
    }
}

/// Asks the cores for their verdict, once for all probes that have come meanwhile.
async fn answer_probes(cx: Ctx, cores: Vec<Sender<Inbound>>, mut waiting: Receiver<Sender<Verdict>>) {
    while let Some(first) = waiting.recv().await {
        let mut probes = vec![first];
        waiting.drain(&mut probes);
        let Some(verdict) = health::ask(&cores).await else { return };
        // A probe may have given up.
        probes.iter().for_each(|probe| probe.try_push(verdict).unwrap_or_default());
        cx.sleep(health::PAUSE).await;
    }
}
