//! This node, as the executor of the admin port sees it.

use super::Asker;
use crate::assembly::Access;
use crate::control::dial::Dialer;
use crate::control::stream::Stream;
use crate::encryption::Tls;
use crate::health::{self, Verdict};
use crate::messages::Inbound;
use config::Config;
use node::{Answer, Inquiry};
use peer_client::Purpose;
use runtime::control::{Ctx, resolve};
use runtime::mailbox::{Notify, Receiver, Sender, mailbox};
use state::facts::NodeFacts;
use std::cell::Cell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// For how long the cores are waited for.
const PATIENCE: Duration = Duration::from_secs(3);
/// The most inquiries that the cores have, with those that nobody waits for any more.
const MOST_INQUIRIES: usize = 32;
/// The most probes that wait for the next verdict. A node whose cores do not answer so many is not alive.
const MOST_PROBES: usize = 1024;
/// The most lookups of host names, with those that nobody waits for any more. Each has a thread.
const MOST_LOOKUPS: usize = 32;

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
    /// Each lookup that is under way holds a clone.
    lookups: Rc<()>,
}

impl Node {
    pub(super) fn start(cx: Ctx, access: Access, facts: Arc<NodeFacts>) -> Rc<Node> {
        let (probes, waiting) = mailbox(MOST_PROBES, Notify::Task);
        cx.spawn_kept(answer_probes(cx.clone(), access.clone(), waiting));
        let (inquiries, last_ticket, lookups) = Default::default();
        Rc::new(Node { cx, facts, access, probes, inquiries, last_ticket, lookups })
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

    /// Connects to the client port of another node. `timeout` holds for the connection, and again for the handshake of TLS.
    pub async fn connect(&self, host: &str, port: u16, timeout: Duration) -> io::Result<Stream> {
        let address = match host.parse() {
            Ok(address) => address,
            Err(_) => self.look_up(host.to_owned()).await?,
        };
        let dialer = Dialer::new(Purpose::Console, &self.cx, &self.config(), &self.access.tls);
        dialer.connect(host, SocketAddr::new(address, port), timeout).await
    }

    /// Returns the address of a name in `cluster-announce-ip`: the first one, to which the bus connects, too.
    async fn look_up(&self, name: String) -> io::Result<IpAddr> {
        if Rc::strong_count(&self.lookups) > MOST_LOOKUPS {
            return Err(io::Error::other("too many host names are being looked up"));
        }
        let ((tell, mut told), count) = (mailbox(1, Notify::Task), Rc::clone(&self.lookups));
        // A lookup cannot be cancelled, so a task of its own counts it until its end.
        self.cx.spawn_kept(async move {
            tell.try_push(resolve(&name).await).unwrap_or_default();
            drop(count);
        });
        let found = told.recv().await.transpose()?.unwrap_or_default();
        found.first().copied().ok_or_else(|| io::Error::other("its name has no address"))
    }

    /// Has a core answer an inquiry; the active cores take turns. Returns `None` if there is no answer in time.
    pub(super) async fn inquire(&self, inquiry: Inquiry) -> Option<Answer> {
        if Arc::strong_count(&self.inquiries) > MOST_INQUIRIES {
            return None;
        }
        self.last_ticket.update(|ticket| ticket + 1);
        let (ticket, active) =
            (self.last_ticket.get(), self.facts.active_cores.homes(self.facts.cores).holders());
        let core = slot::ones(active).nth(ticket as usize % active.count_ones() as usize)?;
        let (reply_to, mut answer) = mailbox(1, Notify::Task);
        let message = Inbound::Inquiry(ticket, Box::new(inquiry), Asker::new(reply_to, &self.inquiries));
        let asking = async {
            self.access.cores[usize::from(core)].push(message).await.ok()?;
            answer.recv().await
        };
        self.cx.timeout(PATIENCE, asking).await?
    }
}

/// Asks the cores for their verdict, once for all probes that have come meanwhile.
async fn answer_probes(cx: Ctx, access: Access, mut waiting: Receiver<Sender<Verdict>>) {
    while let Some(first) = waiting.recv().await {
        let mut probes = vec![first];
        waiting.drain(&mut probes);
        let Some(verdict) = health::ask(&access).await else { return };
        // A probe may have given up.
        probes.iter().for_each(|probe| probe.try_push(verdict).unwrap_or_default());
        cx.sleep(health::PAUSE).await;
    }
}
