//! Asks other nodes for their parts of queries, at their client ports.
//!
//! ```text
//!     core --AskForPart--> a new task: take an idle link, or connect and log in; send the command --Part--> core
//! ```
//!
//! 1. A link serves one request at a time. A node gets [`MOST_LINKS`] for one index, and further requests wait. So an index that is
//!    being built holds up no other. As many idle links are kept.
//! 2. The other node may have closed an idle link. So a request that fails on one is sent again.
//! 3. A request is given up when its node is taken for down, so that the query can ask the successor, and when its query is
//!    cancelled.

use super::Driver;
use crate::control::dial::{Dialer, Exchange};
use crate::control::hub::signal::Signal;
use crate::control::stream::Stream;
use crate::messages::Inbound;
use cluster::NodeId;
use config::Config;
use futures_lite::future::or;
use node::{FromControl, PartReply, PartRequest};
use peer_client::{Client, Patience, Purpose, login_of_node};
use resp::{Login, Response};
use runtime::clock::mono_us;
use runtime::control::Ctx;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

/// Rule 1.
const MOST_LINKS: usize = 32;
/// For how long an idle link is kept.
const IDLE_US: u64 = 10_000_000;
/// How long to wait for a connection, and for the answer to its login.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The longest wait for a part. The other node ends its work at the query's own time.
const LONGEST_MS: u64 = 24 * 3_600_000;
/// The most bytes of a reply.
const MOST_BYTES: usize = 64 << 20;

/// The links to one node.
#[derive(Default)]
struct Links {
    /// Each with the time of its last use, on the monotonic clock.
    idle: RefCell<Vec<(Stream, u64)>>,
    /// How many are in use for each index.
    in_use: RefCell<BTreeMap<u64, usize>>,
    /// Wakes the requests that wait for a link, when another request ends.
    freed: Signal,
    /// Whether the node was taken for down at the last tick.
    is_down: Cell<bool>,
    /// Has the requests look whether they are given up.
    tick: Signal,
}

/// The links to all nodes that have lately been asked.
#[derive(Default)]
pub(super) struct PartLinks(RefCell<BTreeMap<NodeId, Rc<Links>>>);

impl PartLinks {
    /// Closes links that have been idle for long, and ends the requests to nodes that are down.
    pub fn handle_tick(&self, is_reachable: impl Fn(&NodeId) -> bool) {
        self.0.borrow_mut().retain(|node, links| {
            let (mut idle, is_reachable) = (links.idle.borrow_mut(), is_reachable(node));
            idle.retain_mut(|(stream, used_us)| {
                is_reachable && mono_us() < *used_us + IDLE_US && stream.check_trust().is_ok()
            });
            links.is_down.set(!is_reachable);
            links.tick.notify();
            !idle.is_empty() || Rc::strong_count(links) > 1
        });
    }

    /// Closes the idle links if the next configuration has another login.
    pub fn follow(&self, config: &Config, next: &Config) {
        if login_of_node(config) != login_of_node(next) {
            self.0.borrow().values().for_each(|links| links.idle.borrow_mut().clear());
        }
    }
}

/// A place among the links that are in use for an index.
struct Place<'a>(&'a Links, u64);

impl Links {
    async fn place_for(&self, index: u64) -> Place<'_> {
        while self.in_use.borrow().get(&index) == Some(&MOST_LINKS) {
            self.freed.changed().await;
        }
        *self.in_use.borrow_mut().entry(index).or_default() += 1;
        Place(self, index)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let Place(links, index) = *self;
        let mut in_use = links.in_use.borrow_mut();
        if let Some(count @ 2..) = in_use.remove(&index) {
            in_use.insert(index, count - 1);
        }
        links.freed.notify();
    }
}

/// What a task needs for one request.
struct Errand {
    cx: Ctx,
    dialer: Dialer,
    login: Option<Login>,
    address: Option<(String, u16)>,
    links: Rc<Links>,
}

impl Driver {
    /// Starts a task that asks a node, and gives the result to a core.
    pub(super) fn ask_for_part(&self, core: u8, request: PartRequest) {
        let PartRequest { query, index, node, command, timeout_ms, cancel } = request;
        let errand = Errand {
            cx: self.cx.clone(),
            dialer: Dialer::new(Purpose::Search, &self.cx, &self.config, &self.tls),
            login: login_of_node(&self.config),
            address: self.cluster.asking_address(&node).filter(|_| self.cluster.is_reachable(&node)),
            links: Rc::clone(self.part_links.0.borrow_mut().entry(node).or_default()),
        };
        let core = self.cores[usize::from(core)].clone();
        self.cx.spawn_kept(async move {
            let given_up = async {
                while !cancel.is_set() {
                    errand.links.tick.changed().await;
                    if errand.links.is_down.get() {
                        return Err(down());
                    }
                }
                Err(io::ErrorKind::TimedOut.into())
            };
            let time = Duration::from_millis(timeout_ms.min(LONGEST_MS) + 1);
            let reply = errand.cx.timeout(time, or(errand.ask(index, &command), given_up)).await;
            let reply =
                reply.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())).map_err(|it| it.to_string());
            drop(
                core.push(Inbound::Node(FromControl::Part(Box::new(PartReply { query, node, reply })))).await,
            );
        });
    }
}

fn down() -> io::Error {
    io::Error::other("it is down")
}

impl Errand {
    async fn ask(&self, index: u64, command: &[Vec<u8>]) -> io::Result<Response> {
        let ((ip, port), links) = (self.address.as_ref().ok_or_else(down)?, &*self.links);
        let _place = links.place_for(index).await;
        let idle =
            links.idle.borrow_mut().pop().filter(|(it, _)| it.is_encrypted() == self.dialer.tls.is_some());
        if let Some((stream, _)) = idle
            && let Ok(reply) = self.call(stream, command).await
        {
            return Ok(reply);
        }
        let mut stream = self.dialer.connect_to_ip(ip, *port, TIMEOUT).await?;
        if let Some(login) = &self.login {
            let mut exchange =
                Exchange::new(&self.cx, &mut stream, Patience::ForReplies(TIMEOUT), MOST_BYTES);
            exchange.client.log_in(login);
            if let Err(refusal) = exchange.call(Client::poll_status).await? {
                return Ok(Response::Error(refusal.trim_start_matches('-').to_owned()));
            }
        }
        self.call(stream, command).await
    }

    /// Sends the command, and keeps the link unless the reply is an error.
    async fn call(&self, mut stream: Stream, command: &[Vec<u8>]) -> io::Result<Response> {
        let mut exchange = Exchange::new(&self.cx, &mut stream, Patience::Unlimited, MOST_BYTES);
        exchange.client.request(command);
        let reply = exchange.call(Client::poll_replies).await?.pop().expect("there was one request");
        if !matches!(reply, Response::Error(_)) && self.links.idle.borrow().len() < MOST_LINKS {
            self.links.idle.borrow_mut().push((stream, mono_us()));
        }
        Ok(reply)
    }
}
