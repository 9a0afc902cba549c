//! The links of the cluster bus: a socket for each, with one task that reads and one that writes.
//!
//! All tasks send events to the driver. What waits on one link is bounded by `cluster-link-sendbuf-limit` and by
//! [`MOST_QUEUED`].
//!
//! Every link that the state machine knows has the protection that the configuration demands. A new link is checked before
//! the machine hears of it, and the others when the configuration changes.

use super::opener::{Opened, Opener};
use super::protection::{lacking, Demands, Protection};
use super::Driver;
use crate::control::stream::{ReadHalf, WriteHalf};
use crate::messages::{LinkEvent, ToBus};
use cluster::{LinkEnd, LinkId};
use config::Config;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use runtime::control::Task;
use runtime::mailbox::{mailbox, Notify, Receiver, Sender};
use std::cell::Cell;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Messages that may wait on one link. A link with more is closed.
const MOST_QUEUED: usize = 10_000;
/// Bytes read from a link at once.
const READ: usize = 64 * 1024;

/// How a link ends, as far as its two tasks know. The kernel tells a reset only to the first call that meets it: to the
/// other task, it then looks like an end in order.
type SharedEnd = Rc<Cell<LinkEnd>>;

/// An open link.
pub(super) struct Link {
    /// Messages for the task that writes.
    queue: Sender<Arc<[u8]>>,
    queued_bytes: usize,
    protection: Protection,
    /// The tasks that read and write. They end when the link is dropped, and that closes the socket.
    _tasks: [Task<()>; 2],
}

impl Link {
    /// Returns how many bytes the other node has yet to take.
    pub(super) fn queued_bytes(&self) -> u64 {
        self.queued_bytes as u64
    }
}

impl Driver {
    /// Begins to make a link that the state machine has asked for.
    pub(super) fn connect(&mut self, link: LinkId, ip: String, port: u16) {
        let timeout = Duration::from_millis(self.config.cluster_node_timeout().clamp(100, 5_000));
        self.connecting.insert(link);
        self.cx.spawn_kept(Rc::clone(&self.opener).connect(link, (ip, port), timeout));
    }

    /// Closes a link that the state machine has forgotten. One that is being made is closed when it is ready.
    pub(super) fn close(&mut self, link: LinkId) {
        self.connecting.remove(&link);
        self.links.remove(&link);
    }

    /// Closes the links that a new configuration does not allow. The state machine makes its own again at the next tick.
    pub(super) fn protect_links(&mut self, now_ms: u64, config: &Config) {
        self.opener.demand(Demands::of(config));
        let unfit = self.links.iter().filter(|(_, link)| !self.opener.allows(&link.protection));
        let mut closed: Vec<LinkId> = unfit.map(|(&id, _)| id).collect();
        // The order of a hash table would differ between two runs of a simulator's seed.
        closed.sort();
        for &link in &closed {
            self.links.remove(&link);
            self.cluster.handle_link_closed(now_ms, link, LinkEnd::Broken);
        }
        if !closed.is_empty() {
            tracing::info!(
                "cluster-secret or tls-cluster has changed: {} cluster bus links are closed",
                closed.len()
            );
        }
    }

    /// Tells the state machine what has happened on a link.
    pub(super) fn handle_link_event(&mut self, now_ms: u64, event: LinkEvent) {
        match event {
            LinkEvent::Accepted(number) => {
                let Some(opened) = self.opener.take(number) else { return };
                self.next_inbound += 1;
                let link = LinkId::inbound(self.next_inbound);
                let (peer, local) = (address_text(opened.0.peer_addr()), address_text(opened.0.local_addr()));
                self.open(link, opened);
                self.cluster.handle_inbound(now_ms, link, &peer, &local);
            }
            LinkEvent::Connected(link, number) => {
                let is_wanted = self.connecting.remove(&link);
                let Some(opened) = self.opener.take(number).filter(|_| is_wanted) else {
                    return self.cluster.handle_connect_failed(now_ms, link);
                };
                let local = address_text(opened.0.local_addr());
                self.open(link, opened);
                self.cluster.handle_connected(now_ms, link, &local);
            }
            LinkEvent::ConnectFailed(link) => {
                self.connecting.remove(&link);
                self.cluster.handle_connect_failed(now_ms, link);
            }
            LinkEvent::ConnectRefused(link) => {
                self.connecting.remove(&link);
                self.cluster.handle_connect_refused(now_ms, link);
            }
            LinkEvent::Bytes(link, bytes) => {
                if self.links.contains_key(&link) {
                    self.cluster.ignore_messages(self.facts.debug.dropped_messages());
                    self.cluster.handle_bytes(now_ms, link, &bytes);
                }
            }
            LinkEvent::Written(link, bytes) => {
                if let Some(open) = self.links.get_mut(&link) {
                    open.queued_bytes -= bytes;
                    self.cluster.handle_link_writable_info(link, open.queued_bytes as u64);
                }
            }
            LinkEvent::Closed(link, end) => {
                if self.links.remove(&link).is_some() {
                    self.cluster.handle_link_closed(now_ms, link, end);
                }
            }
        }
    }

    /// Starts the two tasks of a new link.
    fn open(&mut self, link: LinkId, (stream, protection): Opened) {
        let (queue, outbound) = mailbox(MOST_QUEUED, Notify::Task);
        let peer = stream.peer_addr();
        let (reader, writer) = stream.split();
        let end = SharedEnd::new(Cell::new(LinkEnd::InOrder));
        let tasks = [
            self.cx.spawn(write(link, writer, outbound, self.events.clone(), Rc::clone(&end))),
            self.cx.spawn(read(link, peer, reader, Rc::clone(&self.opener), end)),
        ];
        self.links.insert(link, Link { queue, queued_bytes: 0, protection, _tasks: tasks });
    }

    /// Queues a message on a link, if it is open. Closes the link if too many messages wait.
    pub(super) fn send(&mut self, link: LinkId, bytes: Arc<[u8]>) {
        let Some(open) = self.links.get_mut(&link) else { return };
        let len = bytes.len();
        if open.queue.try_push(bytes).is_err() {
            tracing::warn!("a cluster link took no messages for too long and is closed");
            self.links.remove(&link);
            self.cluster.handle_link_closed(self.clock.now_ms(), link, LinkEnd::Broken);
            return;
        }
        open.queued_bytes += len;
        self.cluster.handle_link_writable_info(link, open.queued_bytes as u64);
    }
}

/// Gives the driver what comes on a link. Ends the link if the other node uses a protection that this one lacks.
async fn read(link: LinkId, peer: SocketAddr, mut stream: ReadHalf, opener: Rc<Opener>, end: SharedEnd) {
    let (mut buffer, mut is_first) = (vec![0; READ], true);
    loop {
        let bytes = match stream.read(&mut buffer).await {
            Ok(0) => break,
            Ok(count) => &buffer[..count],
            Err(error) => {
                if error.kind() == io::ErrorKind::InvalidData {
                    opener.log_refusal(peer, error);
                }
                end.set(LinkEnd::Broken);
                break;
            }
        };
        if let Some(why) = std::mem::take(&mut is_first).then(|| lacking(bytes)).flatten() {
            opener.log_refusal(peer, why);
            end.set(LinkEnd::Broken);
            break;
        }
        if !opener.tell(LinkEvent::Bytes(link, bytes.to_vec())).await {
            return;
        }
    }
    opener.tell(LinkEvent::Closed(link, end.get())).await;
}

async fn write(
    link: LinkId,
    mut stream: WriteHalf,
    mut queue: Receiver<Arc<[u8]>>,
    events: Sender<ToBus>,
    end: SharedEnd,
) {
    while let Some(bytes) = queue.recv().await {
        let event = match stream.write_all(&bytes).await {
            Ok(()) => LinkEvent::Written(link, bytes.len()),
            // A reset that follows the other side's FIN is told as a broken pipe.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => LinkEvent::Closed(link, end.get()),
            Err(_) => {
                end.set(LinkEnd::Broken);
                LinkEvent::Closed(link, LinkEnd::Broken)
            }
        };
        if events.push(ToBus::Link(event)).await.is_err() {
            return;
        }
    }
}

fn address_text(address: SocketAddr) -> String {
    address.ip().to_canonical().to_string()
}
