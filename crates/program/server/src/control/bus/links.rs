//! The links of the cluster bus: a socket for each, with one task that reads and one that writes.
//!
//! All tasks send events to the driver. What waits on one link is bounded by `pacing.rs` and by [`MOST_QUEUED`].
//!
//! Every link that the state machine knows has the protection that the configuration demands. A new link is checked before
//! the machine hears of it, and the others when the configuration changes.

use super::Driver;
use super::opener::{Opened, Opener};
use super::pacing::Outflow;
use super::protection::{Demands, Protection, lacking};
use super::socket::Socket;
use crate::messages::{LinkEvent, ToBus};
use cluster::{LinkEnd, LinkId};
use config::Config;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use runtime::control::Task;
use runtime::mailbox::{Notify, Receiver, Sender, mailbox};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Messages that may wait on one link. A link with more is closed.
const MOST_QUEUED: usize = 500_000;
/// Bytes that are read from a link, or written to it, at once.
const PIECE: usize = 64 * 1024;

/// An open link.
pub(super) struct Link {
    /// Messages for the task that writes.
    queue: Sender<Arc<[u8]>>,
    pub(super) outflow: Outflow,
    protection: Protection,
    socket: Socket,
    /// The tasks that read and write. They end when the link is dropped, and that closes the socket.
    _tasks: [Task<()>; 2],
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
        self.give_up(link);
    }

    /// Closes a link with a reset. Returns whether it was open.
    fn give_up(&mut self, link: LinkId) -> bool {
        self.links.remove(&link).inspect(|open| open.socket.give_up()).is_some()
    }

    /// Closes the links that a new configuration does not allow. The state machine makes its own again at the next tick.
    pub(super) fn protect_links(&mut self, now_ms: u64, config: &Config) {
        self.opener.demand(Demands::of(config));
        let unfit = self.links.iter().filter(|(_, link)| !self.opener.allows(&link.protection));
        let mut closed: Vec<LinkId> = unfit.map(|(&id, _)| id).collect();
        // The order of a hash table would differ between two runs of a simulator's seed.
        closed.sort();
        for &link in &closed {
            self.give_up(link);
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
                    open.outflow.note_written(bytes);
                    self.cluster.handle_link_writable_info(link, open.outflow.bytes());
                }
            }
            LinkEvent::Closed(link, end) => {
                if self.give_up(link) {
                    self.cluster.handle_link_closed(now_ms, link, end);
                }
            }
        }
    }

    /// Starts the two tasks of a new link.
    fn open(&mut self, link: LinkId, (stream, protection): Opened) {
        let (queue, outbound) = mailbox(MOST_QUEUED, Notify::Task);
        let peer = stream.peer_addr();
        let socket = Socket::new(stream);
        let tasks = [
            self.cx.spawn(write(link, socket.clone(), outbound, self.events.clone())),
            self.cx.spawn(read(link, peer, socket.clone(), Rc::clone(&self.opener))),
        ];
        self.links
            .insert(link, Link { queue, outflow: Outflow::default(), protection, socket, _tasks: tasks });
    }

    /// Queues a message on a link, if it is open. Closes the link if too much waits.
    pub(super) fn send(&mut self, link: LinkId, bytes: Arc<[u8]>) {
        let Some(open) = self.links.get_mut(&link) else { return };
        let len = bytes.len();
        let is_overfull = open.outflow.is_overfull() && self.config.cluster_link_sendbuf_limit() == 0;
        if is_overfull || open.queue.try_push(bytes).is_err() {
            tracing::warn!("a cluster link took no messages for too long and is closed");
            self.give_up(link);
            self.cluster.handle_link_closed(self.clock.now_ms(), link, LinkEnd::Broken);
            return;
        }
        open.outflow.note_queued(len);
        self.cluster.handle_link_writable_info(link, open.outflow.bytes());
    }
}

/// Gives the driver what comes on a link. Ends the link if the other node uses a protection that this one lacks.
async fn read(link: LinkId, peer: SocketAddr, mut socket: Socket, opener: Rc<Opener>) {
    let (mut buffer, mut is_first) = (vec![0; PIECE], true);
    let end = loop {
        let bytes = match socket.read(&mut buffer).await {
            Ok(0) => break socket.end(),
            Ok(count) => &buffer[..count],
            Err(error) => {
                if error.kind() == io::ErrorKind::InvalidData {
                    opener.log_refusal(peer, error);
                }
                break socket.end();
            }
        };
        if let Some(why) = std::mem::take(&mut is_first).then(|| lacking(bytes)).flatten() {
            opener.log_refusal(peer, why);
            break LinkEnd::Broken;
        }
        if !opener.tell(LinkEvent::Bytes(link, bytes.to_vec())).await {
            return;
        }
    };
    opener.tell(LinkEvent::Closed(link, end)).await;
}

/// Writes the messages of a link in pieces: short ones together, and long ones so that the driver sees them move.
async fn write(link: LinkId, mut socket: Socket, mut queue: Receiver<Arc<[u8]>>, events: Sender<ToBus>) {
    let mut joined = Vec::new();
    while let Some(first) = queue.recv().await {
        let mut last = Some(first);
        joined.clear();
        while let Some(short) = last.take_if(|message| joined.len() + message.len() <= PIECE) {
            joined.extend_from_slice(&short);
            last = queue.try_pop();
        }
        for piece in joined.chunks(PIECE).chain(last.as_deref().unwrap_or_default().chunks(PIECE)) {
            let (event, goes_on) = match socket.write_all(piece).await {
                Ok(()) => (LinkEvent::Written(link, piece.len()), true),
                // The other node's last messages may still be unread, and an end in order says that none is missing. So the reader tells it.
                Err(_) if socket.end() == LinkEnd::InOrder => std::future::pending().await,
                Err(_) => (LinkEvent::Closed(link, LinkEnd::Broken), false),
            };
            if events.push(ToBus::Link(event)).await.is_err() || !goes_on {
                return;
            }
        }
    }
}

fn address_text(address: SocketAddr) -> String {
    address.ip().to_canonical().to_string()
}
