//! Opens the connections of the bus, and does their handshakes. The state machine hears of a connection only after that.
//!
//! ```text
//!     accept, or connect --> [handshake of TLS] --> [handshake of cluster-secret] --> Accepted, or Connected
//! ```
//!
//! 1. Each handshake is a task of its own, so heartbeats go on between them.
//! 2. The handshakes of a connection have [`HANDSHAKE_TIME`] together. `handshakes.rs` bounds the number of those that
//!    other hosts begin, and the sessions bound their bytes.
//! 3. The configuration may change during a handshake. So the driver compares the result with what is demanded then.

use super::handshakes::Handshakes;
use super::protection::{Demands, Protection};
use crate::control::stream::{Stream, tls_for_bus, tls_to};
use crate::encryption::Tls;
use crate::messages::{LinkEvent, ToBus};
use cluster::LinkId;
use futures_lite::future::or;
use runtime::control::{Ctx, TcpListener, TcpStream, resolve};
use runtime::mailbox::{Notify, Sender, mailbox};
use std::cell::RefCell;
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long the handshakes of a connection may take.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// The pause after a failed attempt to connect to a name, which spares the name server.
const NAME_PAUSE: Duration = Duration::from_millis(500);
/// The pause after a failed accept, as when descriptors are used up. Meanwhile other tasks can close theirs.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A connection that is ready for messages, and what its other end has proved.
pub(super) type Opened = (Stream, Protection);

/// What the tasks that open connections share with the driver.
pub(super) struct Opener {
    cx: Ctx,
    events: Sender<ToBus>,
    tls: Arc<Tls>,
    demands: RefCell<Demands>,
    /// A handshake ends when its sender is dropped.
    handshakes: RefCell<Handshakes<Sender<()>>>,
    /// The last number, and the connections that the driver has not taken yet. An event only has a connection's number: a
    /// stream cannot leave its thread, and the queue of events is for all threads.
    opened: RefCell<(u64, HashMap<u64, Opened>)>,
}

impl Opener {
    pub fn new(cx: Ctx, events: Sender<ToBus>, tls: Arc<Tls>, demands: Demands) -> Rc<Opener> {
        let (demands, handshakes) = (RefCell::new(demands), RefCell::new(Handshakes::new()));
        Rc::new(Opener { cx, events, tls, demands, handshakes, opened: RefCell::default() })
    }

    /// Sets what connections need from now on.
    pub fn demand(&self, demands: Demands) {
        self.demands.replace(demands);
    }

    /// Returns whether a link with this protection may be used.
    pub fn allows(&self, protection: &Protection) -> bool {
        self.demands.borrow().are_met_by(protection)
    }

    /// Returns the connection of an event, or closes it if it may not be used (rule 3).
    pub fn take(&self, number: u64) -> Option<Opened> {
        self.opened.borrow_mut().1.remove(&number).filter(|(_, protection)| self.allows(protection))
    }

    /// Logs why a link is refused or closed. The same reason is logged once in some seconds.
    pub fn log_refusal(&self, peer: SocketAddr, why: impl std::fmt::Display) {
        self.tls.log_failure("No cluster bus link with another node", peer, why);
    }

    /// Accepts the connections of other nodes, and tells the driver of each that is ready.
    pub async fn accept(self: Rc<Self>, listener: TcpListener) {
        let mut is_failing = false;
        loop {
            let stream = match listener.accept().await {
                Ok(stream) => Stream::from(stream),
                // The other side has gone already.
                Err(error)
                    if matches!(error.kind(), ErrorKind::NotConnected | ErrorKind::ConnectionAborted) =>
                {
                    self.cx.yield_now().await;
                    continue;
                }
                Err(error) => {
                    if !std::mem::replace(&mut is_failing, true) {
                        tracing::warn!("accepting a cluster link failed: {error}");
                    }
                    self.cx.sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            is_failing = false;
            if self.demands.borrow().are_any() {
                self.cx.spawn_kept(Rc::clone(&self).admit(stream));
                self.cx.yield_now().await;
            } else if !self.tell(LinkEvent::Accepted(self.keep((stream, Protection::default())))).await {
                return;
            }
        }
    }

    /// Connects to another node within `timeout`, and tells the driver whether that and the handshakes have worked.
    pub async fn connect(self: Rc<Self>, link: LinkId, (ip, port): (String, u16), timeout: Duration) {
        let connected = match ip.parse() {
            Ok(ip) => self.cx.connect(SocketAddr::new(ip, port), timeout).await,
            Err(_) => self.connect_by_name(&ip, port, timeout).await,
        };
        let opened = match connected {
            Ok(stream) => {
                let peer = stream.peer_addr();
                self.protect(stream.into(), true).await.inspect_err(|why| self.log_refusal(peer, why))
            }
            Err(error) => Err(error),
        };
        let event = match opened {
            Ok(opened) => LinkEvent::Connected(link, self.keep(opened)),
            Err(error) => {
                tracing::debug!("Connection with cluster node at {ip}:{port} failed: {error}");
                match error.kind() {
                    ErrorKind::ConnectionRefused => LinkEvent::ConnectRefused(link),
                    _ => LinkEvent::ConnectFailed(link),
                }
            }
        };
        self.tell(event).await;
    }

    /// Connects to a node that has a name in `cluster-announce-ip`. The name is resolved for each attempt.
    async fn connect_by_name(&self, name: &str, port: u16, timeout: Duration) -> io::Result<TcpStream> {
        let connect = async {
            let ip =
                *resolve(name).await?.first().ok_or_else(|| io::Error::other("its name has no address"))?;
            self.cx.connect(SocketAddr::new(ip, port), timeout).await
        };
        let connected = connect.await;
        if connected.is_err() {
            self.cx.sleep(NAME_PAUSE).await;
        }
        connected
    }

    /// Does the handshakes of a connection that has come in, unless a newer one displaces it.
    async fn admit(self: Rc<Self>, stream: Stream) {
        let peer = stream.peer_addr();
        let (place, mut loses_place) = mailbox(1, Notify::Task);
        let number = self.handshakes.borrow_mut().begin(peer.ip(), place);
        let displaced = async {
            loses_place.recv().await;
            Err(io::Error::other("too many handshakes are under way"))
        };
        let opened = or(self.protect(stream, false), displaced).await;
        self.handshakes.borrow_mut().end(peer.ip(), number);
        match opened {
            Ok(opened) => drop(self.tell(LinkEvent::Accepted(self.keep(opened))).await),
            // Health checks connect and say nothing.
            Err(why) if why.kind() == ErrorKind::UnexpectedEof => tracing::debug!("{peer}: {why}"),
            Err(why) => self.log_refusal(peer, why),
        }
    }

    /// Does the handshakes that the configuration demands.
    async fn protect(&self, mut stream: Stream, is_outbound: bool) -> io::Result<Opened> {
        let Demands { tls, keys } = self.demands.borrow().clone();
        let shake_hands = async {
            if tls {
                let host = stream.peer_addr().ip().to_string();
                let session = if is_outbound { tls_to(&self.tls, &host)? } else { tls_for_bus(&self.tls)? };
                stream = stream.with_tls(session).await?;
            }
            let session = match (keys.first(), is_outbound) {
                (None, _) => return Ok((stream, Protection { tls, key: None })),
                (Some(key), true) => noise::Session::connect(key, runtime::random_bytes()?),
                (Some(_), false) => noise::Session::accept(&keys, runtime::random_bytes()?),
            };
            let (stream, key) = stream.with_secret(session).await?;
            Ok((stream, Protection { tls, key: Some(key) }))
        };
        let late = || Err(io::Error::new(ErrorKind::TimedOut, "it has not finished its handshake in time"));
        self.cx.timeout(HANDSHAKE_TIME, shake_hands).await.unwrap_or_else(late)
    }

    /// Keeps a connection for the driver, and returns its number.
    fn keep(&self, opened: Opened) -> u64 {
        let (last, all) = &mut *self.opened.borrow_mut();
        *last += 1;
        all.insert(*last, opened);
        *last
    }

    /// Sends the driver an event. Returns `false` if the driver has ended.
    pub async fn tell(&self, event: LinkEvent) -> bool {
        self.events.push(ToBus::Link(event)).await.is_ok()
    }
}
