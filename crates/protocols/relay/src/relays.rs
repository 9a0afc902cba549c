//! The relayed clients of one core, and the links of other nodes whose clients have left it.

use crate::absent::Absent;
use crate::client::{Client, Link, News, Stage};
use crate::frames::{self, Kind};
use crate::links::Links;
use crate::side::{Outbox, Side};
use crate::{Account, Conn, Failure, KEPT, NOT_NOW, Output, Route};
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

/// How long a former or lost primary may be silent before its link is given up, microseconds.
const ACCOUNT_US: u64 = 3_000_000;
/// How long a connection that ends may take none of its last bytes.
const CLOSING_US: u64 = 10_000_000;
/// How long a new client that has closed waits for its link.
const GIVEN_UP_US: u64 = 2_000_000;
/// How often deadlines are looked at.
const REVIEW_US: u64 = 100_000;

/// The errors of a primary that concern a new client, and the one that it gets for all others.
const PASSED_ON: [&str; 2] = [FULL, "DENIED "];
const REFUSAL: &str = "ERR this node cannot relay to the primary. Its log tells why";
const FULL: &str = "ERR max number of clients";

/// No client chooses the number of its connection, so the hash needs no key.
type ByConn<T> = FxHashMap<Conn, T>;

/// A link on which this node, as a former primary, sends an account.
#[derive(Debug)]
struct Return {
    side: Side,
    unsent: Vec<u8>,
    has_ended: bool,
    until_us: u64,
}

/// A linked client on its way to the relays of another core.
#[derive(Debug)]
pub struct MovingClient(Client);

/// The relays of one core. Times are microseconds on the monotonic clock.
#[derive(Debug, Default)]
pub struct Relays {
    clients: ByConn<Client>,
    /// The client of each link that has one.
    owners: ByConn<Conn>,
    returns: BTreeMap<Conn, Return>,
    links: Links,
    absent: Absent,
    /// The id of this node.
    node: Vec<u8>,
    /// The clients without a link, listeners first. Some may have ended.
    waiting: VecDeque<Conn>,
    /// The clients that have a deadline.
    watched: BTreeSet<Conn>,
    /// The clients to which something has happened since the last flush.
    touched: Vec<Conn>,
    patience_us: u64,
    review_us: u64,
    is_stopping: bool,
    out: Outbox,
}

impl Relays {
    /// Returns whether there is no socket, and nothing to do.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.clients.is_empty()
            && self.returns.is_empty()
            && self.links.spares.is_empty()
            && self.absent.deadline_us().is_none()
            && self.out.outputs.is_empty()
    }

    /// Returns whether a socket is one of these.
    #[inline]
    pub fn has(&self, conn: Conn) -> bool {
        !self.is_idle()
            && (self.clients.contains_key(&conn)
                || self.owners.contains_key(&conn)
                || self.returns.contains_key(&conn)
                || self.absent.has(conn)
                || self.links.spares.iter().any(|(spare, _)| *spare == conn))
    }

    /// Returns how many clients are relayed, or wait for a primary.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Returns how many connections have come from outside, and count for `maxclients`.
    pub fn connections(&self) -> usize {
        self.clients.len() + self.returns.len()
    }

    /// Says which id this node has.
    pub fn set_node(&mut self, id: &[u8]) {
        id.clone_into(&mut self.node);
    }

    /// Says where clients are served, and how long they wait for that.
    pub fn set_route(&mut self, route: Route, patience_us: u64, now_us: u64) {
        self.patience_us = patience_us;
        if route == self.links.route {
            return;
        }
        self.links.set_route(route, &mut self.out);
        let given_up = self.clients.iter().filter(|(_, client)| client.has_given_up());
        for conn in given_up.map(|(&conn, _)| conn).collect::<BTreeSet<Conn>>() {
            self.begin_closing(conn, now_us);
        }
        let mut linked: Vec<Conn> = self.owners.values().copied().collect();
        linked.sort_unstable();
        for conn in linked {
            match self.clients[&conn].stage {
                Stage::Greeting if self.links.route != Route::Nowhere && self.is_in_doubt(conn) => {
                    self.wait(conn, now_us)
                }
                // The primary may have counted this subscriber already.
                Stage::Greeting => {}
                _ => self.watch_link(conn, now_us),
            }
        }
    }

    /// Takes a client of this node that its core does not serve. The socket receives, and no send is under way.
    pub fn handle_client(&mut self, conn: Conn, account: Account, now_us: u64) {
        if account.is_new {
            self.links.expect_more(now_us);
        }
        self.clients.insert(conn, Client::new(conn, account));
        self.wait(conn, now_us);
        self.hurry(conn, now_us);
    }

    /// Takes the link of another node, whose client this node serves no more. The socket is as for [`Relays::handle_client`].
    pub fn handle_return(&mut self, conn: Conn, account: Account, now_us: u64) {
        let mut unsent = Vec::new();
        frames::write(
            &mut unsent,
            if account.listens { Kind::Listener } else { Kind::State },
            &account.state,
        );
        frames::write(&mut unsent, Kind::Input, &account.input);
        let (side, until_us) = (Side::new(conn), now_us + CLOSING_US);
        self.returns.insert(conn, Return { side, unsent, has_ended: false, until_us });
        if account.has_ended {
            self.handle_half_closed(conn, now_us);
        }
    }

    /// Notes that a subscriber has left for which the successor of this node waits.
    pub fn handle_absent(&mut self, now_us: u64) {
        self.absent.add(now_us);
    }

    /// Takes the answer to [`Output::Dial`]: a link, and its local address.
    pub fn handle_dialed(&mut self, ticket: u64, dialed: Result<(Conn, SocketAddr), Failure>, now_us: u64) {
        match (self.links.end_dial(ticket), dialed) {
            (true, Ok(link)) => self.links.spares.push(link),
            (false, Ok((link, _))) => self.out.push(Output::Close(link)),
            (false, Err(_)) => {}
            (true, Err(Failure::Unreachable(why))) => {
                self.links.note_failure(now_us);
                self.links.warn(now_us, &why, &mut self.out);
            }
            (true, Err(Failure::Refused(error))) => {
                while let Some(conn) = self.waiting.pop_front() {
                    self.refuse(conn, &error, now_us);
                }
                self.links.note_failure(now_us);
            }
        }
    }

    /// Takes bytes that have come on a socket.
    pub fn handle_received(&mut self, conn: Conn, bytes: &[u8], now_us: u64) {
        if let Some(client) = self.clients.get_mut(&conn) {
            if client.stage != Stage::Closing && !client.account.has_ended {
                self.out.append(&mut client.account.input, bytes);
                self.touch(conn);
            }
        } else if let Some(&owner) = self.owners.get(&conn) {
            self.receive_on_link(owner, bytes, now_us);
        } else if let Some(back) = self.returns.get_mut(&conn) {
            frames::write(&mut back.unsent, Kind::Input, bytes);
        } else if self.absent.has(conn) {
            self.absent.handle_answer(bytes, &mut self.links, now_us, &mut self.out);
        } else {
            self.handle_closed(conn, now_us);
        }
    }

    /// Notes that a send has ended, and takes its buffer back.
    pub fn handle_sent(&mut self, conn: Conn, buffer: Vec<u8>, now_us: u64) {
        self.out.reuse(buffer);
        if let Some(client) = self.clients.get_mut(&conn) {
            client.side.is_sending = false;
            self.touch(conn);
        } else if let Some(&owner) = self.owners.get(&conn) {
            let link = self.clients.get_mut(&owner).and_then(|client| client.link.as_mut());
            link.into_iter().for_each(|link| link.side.is_sending = false);
            self.touch(owner);
        } else if let Some(back) = self.returns.get_mut(&conn) {
            (back.side.is_sending, back.until_us) = (false, now_us + CLOSING_US);
        }
    }

    /// Notes that the other side of a socket sends nothing more.
    pub fn handle_half_closed(&mut self, conn: Conn, now_us: u64) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.account.has_ended = true;
            self.hurry(conn, now_us);
        } else if let Some(back) = self.returns.get_mut(&conn) {
            if !std::mem::replace(&mut back.has_ended, true) {
                frames::write(&mut back.unsent, Kind::End, &[]);
            }
        } else {
            self.handle_closed(conn, now_us);
        }
    }

    /// Notes that a socket has failed. What a client has sent still goes to its primary.
    pub fn handle_closed(&mut self, conn: Conn, now_us: u64) {
        if let Some(client) = self.clients.get_mut(&conn) {
            (client.is_gone, client.account.has_ended, client.replies) = (true, true, Vec::new());
            self.hurry(conn, now_us);
        } else if let Some(&owner) = self.owners.get(&conn) {
            let Client { link, stage, .. } = &self.clients[&owner];
            let ended_here =
                link.iter().filter(|link| link.has_ended_sending && link.route == self.links.route);
            self.links.vacated.extend(ended_here.map(|link| link.source));
            match stage {
                Stage::Greeting => self.try_again(owner, now_us),
                _ => self.begin_closing(owner, now_us),
            }
        } else if let Some(at) = self.links.spares.iter().position(|&(spare, _)| spare == conn) {
            self.out.push(Output::Close(self.links.spares.remove(at).0));
            self.links.note_failure(now_us);
        } else if self.absent.has(conn) {
            self.absent.handle_answer(b"", &mut self.links, now_us, &mut self.out);
        } else if self.returns.remove(&conn).is_some() {
            self.out.push(Output::Close(conn));
        }
    }

    /// Takes out up to `most` of the clients that were used since the last flush, each with its socket and that of its link. `place`
    /// may change a number that is kept for the client, and returns the core to which the client goes, if any.
    pub fn take_moving(
        &mut self,
        most: usize,
        mut place: impl FnMut(&mut u32) -> Option<u8>,
    ) -> Vec<(u8, [Conn; 2], MovingClient)> {
        let take = |&conn: &Conn| {
            let client = self.clients.get_mut(&conn)?;
            let (link, core) = (client.movable_link()?, place(&mut client.placement)?);
            self.owners.remove(&link);
            Some((core, [conn, link], MovingClient(self.clients.remove(&conn)?)))
        };
        self.touched.iter().filter_map(take).take(most).collect()
    }

    /// Takes a client from another core. Its socket and that of its link have these names here, and receive.
    pub fn handle_moved(
        &mut self,
        [conn, link]: [Conn; 2],
        MovingClient(mut client): MovingClient,
        now_us: u64,
    ) {
        client.link.iter_mut().for_each(|it| it.side = Side::new(link));
        (client.side, client.is_touched, client.placement) = (Side::new(conn), false, 0);
        self.clients.insert(conn, client);
        self.owners.insert(link, conn);
        self.watch_link(conn, now_us);
        if self.is_stopping {
            self.handle_half_closed(conn, now_us);
        }
    }

    /// Ends all clients, each after the replies to what it has sent so far.
    pub fn stop(&mut self, now_us: u64) {
        self.is_stopping = true;
        self.set_route(Route::Nowhere, 0, now_us);
        for conn in self.clients.keys().copied().collect::<BTreeSet<Conn>>() {
            self.handle_half_closed(conn, now_us);
        }
    }

    /// Does all that has become possible. To be called at the end of a turn, and at the deadline.
    pub fn flush(&mut self, now_us: u64) {
        if now_us >= self.review_us {
            self.review_us = now_us + REVIEW_US;
            self.review(now_us);
        }
        self.place_waiting(now_us);
        let mut touched = std::mem::take(&mut self.touched);
        touched.drain(..).for_each(|conn| self.flush_client(conn, now_us));
        self.touched = touched;
        self.absent.flush(&self.node, &mut self.links, now_us, &mut self.out);
        self.links.balance(self.wanted_links(), now_us, &mut self.out);
        let out = &mut self.out;
        self.returns.retain(|&conn, back| {
            back.side.send(&mut back.unsent, true, out);
            back.side.pause(back.unsent.len() >= KEPT, out);
            let is_over = back.has_ended && !back.side.is_sending || now_us >= back.until_us;
            out.outputs.extend(is_over.then_some(Output::Close(conn)));
            !is_over
        });
    }

    /// Returns the next thing for the shell to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.out.outputs.pop_front()
    }

    /// Returns when [`Relays::flush`] is due although nothing happens.
    pub fn deadline_us(&self, now_us: u64) -> Option<u64> {
        let review = (!self.watched.is_empty() || !self.returns.is_empty()).then_some(self.review_us);
        let links = self.links.deadline_us(self.wanted_links(), now_us);
        [review, links, self.absent.deadline_us()].into_iter().flatten().min()
    }

    fn wanted_links(&self) -> usize {
        self.waiting.len() + usize::from(self.absent.wants_link())
    }

    fn touch(&mut self, conn: Conn) {
        if self.clients.get_mut(&conn).is_some_and(|client| !std::mem::replace(&mut client.is_touched, true))
        {
            self.touched.push(conn);
        }
    }

    /// Shortens the wait of a client if it has given up.
    fn hurry(&mut self, conn: Conn, now_us: u64) {
        let client = &self.clients[&conn];
        let latest_us = if client.has_given_up() { now_us + GIVEN_UP_US } else { u64::MAX };
        self.set_deadline(conn, client.until_us.map(|until_us| until_us.min(latest_us)));
    }

    fn set_deadline(&mut self, conn: Conn, until_us: Option<u64>) {
        self.touch(conn);
        self.clients.get_mut(&conn).into_iter().for_each(|client| client.until_us = until_us);
        match until_us {
            Some(_) => self.watched.insert(conn),
            None => self.watched.remove(&conn),
        };
    }

    /// Returns whether a client's link leads to a node that is not known as the primary.
    fn is_in_doubt(&self, conn: Conn) -> bool {
        let is_elsewhere = |link: &Link| link.route != self.links.route;
        self.clients[&conn].link.iter().any(is_elsewhere)
    }

    /// Gives a link time for its account if the route may lead elsewhere now.
    fn watch_link(&mut self, conn: Conn, now_us: u64) {
        let is_awaited = self.is_in_doubt(conn) || self.clients[&conn].stage == Stage::Returning;
        self.set_deadline(conn, is_awaited.then_some(now_us + ACCOUNT_US));
    }

    fn receive_on_link(&mut self, conn: Conn, bytes: &[u8], now_us: u64) {
        let client = self.clients.get_mut(&conn).expect("a link ends with its client");
        let news = client.receive(bytes, &mut self.out);
        let (stage, has_deadline) = (client.stage, client.until_us.is_some());
        self.touch(conn);
        match news {
            News::None if stage == Stage::Greeting || stage == Stage::Linked && !has_deadline => {}
            News::None => self.watch_link(conn, now_us),
            News::Accepted => {
                self.links.note_accepted();
                self.watch_link(conn, now_us);
            }
            News::Refused(error) if error.starts_with(NOT_NOW) => self.try_again(conn, now_us),
            News::Refused(error) => self.refuse(conn, &error, now_us),
            News::Returned => {
                self.set_deadline(conn, None);
                self.wait(conn, now_us);
            }
            News::Broken => self.begin_closing(conn, now_us),
        }
    }

    /// Closes the link of a client, and gives it a new stage.
    fn unlink(&mut self, conn: Conn, stage: Stage) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        client.stage = stage;
        if let Some(link) = client.link.take() {
            self.owners.remove(&link.side.conn);
            self.out.push(Output::Close(link.side.conn));
        }
        self.touch(conn);
    }

    /// Lets a client wait for a primary. One that has been waiting keeps its deadline.
    fn wait(&mut self, conn: Conn, now_us: u64) {
        self.unlink(conn, Stage::Waiting);
        let client = &self.clients[&conn];
        match client.account.listens {
            true => self.waiting.push_front(conn),
            false => self.waiting.push_back(conn),
        }
        self.set_deadline(conn, client.until_us.or(Some(now_us + self.patience_us)));
    }

    fn try_again(&mut self, conn: Conn, now_us: u64) {
        self.links.note_failure(now_us);
        self.wait(conn, now_us);
    }

    /// Ends a client that the primary does not take. Only a new one gets an error: another would take it for a reply.
    fn refuse(&mut self, conn: Conn, error: &str, now_us: u64) {
        self.links.warn(now_us, error, &mut self.out);
        self.links.is_full |= error.starts_with(FULL);
        if self.clients.get(&conn).is_some_and(|client| client.account.listens) {
            self.absent.add(now_us);
        }
        if let Some(client) =
            self.clients.get_mut(&conn).filter(|client| client.account.is_new && !client.is_gone)
        {
            let told = if PASSED_ON.iter().any(|start| error.starts_with(start)) { error } else { REFUSAL };
            client.replies.extend_from_slice(format!("-{told}\r\n").as_bytes());
        }
        self.begin_closing(conn, now_us);
    }

    fn begin_closing(&mut self, conn: Conn, now_us: u64) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.account = Account::default();
            self.unlink(conn, Stage::Closing);
            self.set_deadline(conn, Some(now_us + CLOSING_US));
        }
    }

    /// Gives up the clients whose time is over. A link that is not read may have its account in the socket.
    fn review(&mut self, now_us: u64) {
        let is_late = |conn: &&Conn| self.clients[conn].until_us.is_some_and(|until_us| now_us >= until_us);
        for conn in self.watched.iter().filter(is_late).copied().collect::<Vec<_>>() {
            let client = &self.clients[&conn];
            match client.stage {
                Stage::Closing => self.handle_closed(conn, now_us),
                _ if client.link.as_ref().is_some_and(|link| link.side.is_paused) => {
                    self.watch_link(conn, now_us)
                }
                _ => self.begin_closing(conn, now_us),
            }
        }
        let clients = &self.clients;
        self.waiting.retain(|conn| clients.get(conn).is_some_and(|client| client.stage == Stage::Waiting));
    }

    /// Gives the clients that wait a link, or back to this node.
    fn place_waiting(&mut self, now_us: u64) {
        while let Some(&conn) = self.waiting.front() {
            match (
                self.clients.get_mut(&conn).filter(|client| client.stage == Stage::Waiting),
                &self.links.route,
            ) {
                (None, _) => {}
                (Some(_), route) if self.is_stopping || *route == Route::Refused => {
                    self.begin_closing(conn, now_us)
                }
                (Some(_), Route::Here) => {
                    self.waiting.clone().into_iter().for_each(|conn| self.touch(conn));
                    break;
                }
                (Some(client), route) => {
                    let route = route.clone();
                    let Some(link) = self.links.take(now_us) else { break };
                    client.greet(link, route, &self.node, &mut self.out);
                    self.owners.insert(link.0, conn);
                }
            }
            self.waiting.pop_front();
        }
    }

    fn flush_client(&mut self, conn: Conn, now_us: u64) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        client.is_touched = false;
        client.flush(&mut self.out);
        let is_done = client.account.has_ended && client.account.input.is_empty() && !client.account.listens;
        let output = match client.stage {
            _ if !client.is_answered() => return,
            Stage::Closing => Output::Close(conn),
            Stage::Waiting if is_done || client.is_gone => {
                if client.account.listens {
                    self.absent.add(now_us);
                }
                Output::Close(conn)
            }
            Stage::Waiting if self.links.route == Route::Here => {
                client.side.pause(false, &mut self.out);
                Output::Serve(conn, Box::new(std::mem::take(&mut client.account)))
            }
            _ => return,
        };
        self.out.push(output);
        self.clients.remove(&conn);
        self.watched.remove(&conn);
    }
}
