//! A data core's thread: joins the pure `node::Core` to its ring.
//!
//! The order of a turn is the node's (rules R1 and R6): answers and requests of other cores, then what
//! clients sent, then the seal, and only then replies and messages leave. Before anything runs that has come, the core has
//! done its shares of the node's order (`follow`).
//!
//!     callbacks of the ring --> Core::handle_*        end_of_turn: mesh -> run_runnable -> entries -> seal
//!                                                       -> messages, verbs, sends, control -> wakes
//!
//! 1. A request for which a ring has no room waits in the mesh, in order; there is at most one for each
//!    connection (rule R8). What the control plane has no room for waits here.
//! 2. The shared words are those of rule R11: the order's last number and one line a core.
//! 3. A connection with TLS has a handshake or a link (`encrypted`), through which its bytes pass in both directions.
//! 4. A connection belongs to the node or to the relays (`relays.rs`), which get the same calls.

mod abandoned;
mod encryption;
mod log;
mod relays;
mod send;
mod short_errand;
mod snapshot;
mod sync_commit;

use super::active_cores::LoadWatch;
use super::coalesce::{COALESCE_US, Coalesce};
use super::encrypted::{End, Handshakes, Link, Links};
use super::lines::Lines;
use super::load::Load;
use super::memory_sums::MemoryAccount;
use super::memory_watch::MemoryWatch;
use super::page_release::PageRelease;
use super::snapshot_pace::SnapshotPace;
use crate::admin_port::Asker;
use crate::control::log::{Desk, LogInbox};
use crate::encryption::Tls;
use crate::health::Verdict;
use crate::listening::ClearPorts;
use crate::messages::{Inbound, ToAdmin, ToBus, ToHub};
use canary::{Bug, is_planted};
use cluster::LogLevel;
use cross_core::order::Order;
use node::TICK_MS;
use node::{Core, FromControl, Message, Newcomer, Output, Replies, Share, ToCluster, ToControl};
use replication::HeldReplies;
use resp::{Protocol, Reply};
use runtime::control::Socket;
use runtime::data::{CloseReason, ConnId, CoreApp, Io, Peer, Sent, Turn};
use runtime::free_processors::FreeProcessors;
use runtime::mailbox::{Receiver, Refused, Sender};
use runtime::mesh::Endpoints;
use std::collections::{HashMap, VecDeque};
use std::mem::ManuallyDrop;
use std::sync::Arc;

/// Requests taken from one peer in a turn.
const REQUESTS_A_TURN: usize = 64;
/// Messages for the control plane from which on writes and messages of clients wait.
const CONTROL_KEPT: usize = 64;
/// How long a stop waits for batches and replies that are under way, microseconds.
const STOP_GRACE_US: u64 = 2_000_000;

/// The application of a core: everything that the core's thread owns.
pub struct App {
    /// The core. It is not dropped when the thread ends: to free every key would take long, and the process ends anyway.
    pub core: ManuallyDrop<Core>,
    /// This core's ends of the rings between cores.
    pub mesh: Endpoints<Message, Share>,
    /// From the control plane.
    pub inbox: Receiver<Inbound>,
    /// To the cluster's executor; none in standalone mode.
    pub bus: Option<Sender<ToBus>>,
    /// To the admin executor.
    pub admin: Sender<ToAdmin>,
    /// To the hub.
    pub hub: Sender<ToHub>,
    /// Takes the core's changes, for replicas and the AOF.
    pub log: Arc<LogInbox>,
    /// Where the core does that by itself, as far as `State::load` allows.
    pub desk: Arc<Desk>,
    /// Tells whether a processor is free for the threads that do it otherwise. Only core 0 has this.
    pub processors: Option<FreeProcessors>,
    /// The order that all cores follow, and its numbers (rule R1).
    pub order: Arc<Order>,
    /// One line a core (rule R11).
    pub lines: Arc<Lines>,
    /// Tells how full the node is.
    pub memory: MemoryWatch,
    /// Lets the load decide how many cores are active. A node with one core has none.
    pub(crate) load_watch: Option<LoadWatch>,
    /// Rings the core when a mailbox has room again.
    pub bell: runtime::data::Bell,
    /// The certificates in force.
    pub tls: Arc<Tls>,
    /// The ports whose clients come without TLS.
    pub(crate) clear_ports: ClearPorts,
    /// Clients of TLS ports that the node does not know yet.
    pub(crate) handshakes: Handshakes,
    /// Things of the shell's own.
    pub state: State,
}

/// Messages and connections that have to wait outside of the node.
#[derive(Default)]
pub struct State {
    turn_begun: bool,
    account: MemoryAccount,
    mail: bool,
    /// Messages that were taken from the rings, until the core has done what stands before them in the order.
    taken: Vec<(u8, Message)>,
    control: VecDeque<ToControl>,
    /// Replies that wait for the commit point.
    held_replies: HeldReplies<Replies>,
    /// Replies and publications that wait for sync commit.
    unconfirmed: sync_commit::Waiting,
    /// The clients that have closed their side while their replies wait.
    abandoned: abandoned::Abandoned,
    /// Connections of replicas that are being given away, with what they sent last.
    leaving: HashMap<node::ConnId, Vec<u8>>,
    /// Replicas' connections, and the request for a round trip, for which the hub had no room yet.
    given: VecDeque<ToHub>,
    /// The askers of the open inquiries, by ticket.
    askers: HashMap<u64, Asker>,
    /// The connections with TLS.
    links: Links,
    /// The clients of the plain port that another node serves.
    relays: relays::Relayed,
    /// The buffer into which connections with TLS decrypt.
    cleartext: Vec<u8>,
    stopping_since_us: Option<u64>,
    /// When the next tick is due, on the monotonic clock; 0 before the first.
    tick_at_us: u64,
    /// Whether the core has no ticks, because it is parked and has nothing to do.
    dozes: bool,
    /// When the core has last looked at the lease of the bus, unix milliseconds.
    lease_seen_ms: u64,
    /// Whether this turn has had a tick.
    has_ticked: bool,
    /// On core 0: to how many cores the kernel gives new connections, or 0 if it has to be told.
    accepting_cores: u32,
    /// Before the next turn is over (DEBUG SLEEP), microseconds.
    sleep_us: u64,
    /// When this core goes on with a snapshot.
    snapshot_pace: SnapshotPace,
    /// When this core releases the free pages of its thread.
    page_release: PageRelease,
    /// How much work this core does at the desk.
    load: Load,
    /// Whether its last work at the desk was a write, which the replicas may lack.
    has_written: bool,
    /// Whether this core sleeps for several pipelines.
    coalesce: Coalesce,
}

/// What a connection needs on the core to which it moves.
type Luggage = (Socket, Option<Box<Link>>);

impl App {
    fn begin(&mut self) {
        if !self.state.turn_begun {
            self.state.turn_begun = true;
            let now = commands_now();
            self.look_at_memory(now);
            self.begin_at(now);
        }
    }

    fn look_at_memory(&mut self, now: node::Now) {
        if self.core.has_memory_limit() || self.core.has_client_limit() {
            let used = self.exchange_memory();
            self.memory.note_turn(used, now.unix_ms());
        } else if self.mesh.cores() > 1 && self.has_outdated_memory() {
            self.exchange_memory();
        }
    }

    fn begin_at(&mut self, now: node::Now) {
        // The lease has a clock of its own, which a busy core reads once in a millisecond.
        if self.bus.is_some()
            && std::mem::replace(&mut self.state.lease_seen_ms, now.unix_ms()) != now.unix_ms()
        {
            let version = self.core.facts().node.bus.routing_for_writes(runtime::clock::boot_us());
            self.core.set_routing_for_writes(version);
        }
        self.core.count_held_replies(
            now,
            self.state.held_replies.count(),
            self.state.unconfirmed.count_replies(),
        );
        self.core.set_allowance(self.lines.allowance());
        self.core.begin_turn(now);
        let is_behind = self.lines.is_log_behind() || self.is_control_behind();
        self.core.set_log_behind(is_behind);
        self.core.set_bus_load(self.lines.bus_load());
        if self.mesh.cores() > 1 {
            let has_stand_in = self.desk.has_stand_in(usize::from(self.core.id()));
            let crowded = self.mesh.crowded();
            self.core.set_crowded(crowded);
            let has_backlog = crowded != 0 || !self.state.control.is_empty();
            self.core.hold_moves(has_stand_in || has_backlog || self.state.stopping_since_us.is_some());
        }
    }

    /// Returns whether the other cores have to know this one's memory when its turn ends. With a limit, they would evict the same
    /// bytes again. Without one, a limit may be set before the next tick of a core that has just parked, woken or grown.
    fn must_tell_memory(&self) -> bool {
        self.core.has_memory_limit()
            || self.core.is_parked()
            || !self.state.account.shows_victims()
            || self.has_outdated_memory()
    }

    fn has_outdated_memory(&self) -> bool {
        self.state.account.is_outdated(self.lines.memory(), self.core.counted_memory())
    }

    /// Tells the other cores how much memory this one uses, and learns the same of them. Returns how much all of them use.
    fn exchange_memory(&mut self) -> i64 {
        let (core, account, sums) = (&mut *self.core, &mut self.state.account, self.lines.memory());
        let (used, clients) = (core.counted_memory(), core.has_client_limit().then(|| core.client_memory()));
        let elsewhere = account.exchange(sums, core.id(), used, core.merit_of_victims());
        core.set_elsewhere(elsewhere);
        core.set_clients_elsewhere(account.exchange_clients(sums, core.id(), clients));
        used + elsewhere.used + core.facts().node.budget.balance().counted()
    }

    /// Returns the cores that may not have read all that clients have sent to them, one bit each.
    fn unread(&self, io: &dyn Io) -> u64 {
        let cores = &self.core.facts().node.client_cores;
        let reading = cores.reading();
        // This core has read all that was there when its turn began.
        let awake = || reading & !self.mesh.asleep(reading) & !(1 << io.core());
        let unread = awake();
        // A core may wake and take its events while it is looked at.
        unread | io.with_news(reading & !unread, cores.with_clients()) | awake()
    }

    /// Does what stands in the order before something that has just come.
    #[inline]
    fn follow(&mut self) {
        if self.mesh.has_shares() || self.core.has_shares() {
            let now = self.order.now();
            self.catch_up(now);
        }
    }

    /// Does this core's shares of all entries up to a number that was the last one just now.
    fn catch_up(&mut self, now: u64) {
        let App { core, mesh, .. } = self;
        mesh.drain_shares(|share| core.handle_share(share));
        core.catch_up(now);
    }

    /// Gives the other cores their shares of this turn's entries, and does this core's own.
    fn enter(&mut self) {
        let App { core, mesh, order, .. } = self;
        while let Some((to, share)) = core.poll_share() {
            mesh.push_share(usize::from(to), share);
        }
        mesh.publish_shares();
        if let Some(now) = core.enter(order) {
            self.catch_up(now);
        }
    }

    /// Seals what this turn has changed.
    fn seal(&mut self) {
        let number = self.core.needs_number().then(|| self.order.draw());
        if let Some(number) = number.filter(|_| self.mesh.cores() > 1) {
            self.catch_up(number);
        }
        self.core.seal_as(number);
    }

    /// Hands over what this turn has to say to clients of several cores. It stands in the order behind what the turn has
    /// changed.
    fn post(&mut self) {
        let App { core, mesh, order, .. } = self;
        let Some(post) = core.take_post() else { return };
        for (to, share) in post.shares() {
            match to == core.id() {
                true => core.handle_share(share),
                false => mesh.push_share(usize::from(to), share),
            }
        }
        mesh.publish_shares();
        post.enter(order, |lost| core.give_up_number(lost));
    }

    fn read_mail(&mut self, io: &mut dyn Io) {
        if !std::mem::take(&mut self.state.mail) {
            return;
        }
        while let Some(message) = self.inbox.try_pop() {
            self.follow();
            match message {
                Inbound::Node(message) | Inbound::Figures(message) => {
                    self.memory.handle_control(&message);
                    self.core.handle_control(message);
                }
                Inbound::Listen(change, clear_ports) => {
                    io.change_listeners(change);
                    self.state.accepting_cores = 0;
                    self.clear_ports.change_to(clear_ports);
                }
                Inbound::Wake => {}
                Inbound::ReleasePages => runtime::memory::release_own_pages(),
                Inbound::BusHasCaughtUp => {
                    // Parked publishers get a turn, even if the clients of a quicker core have used up the room.
                    self.core.set_bus_load(node::BusLoad::KeepsUp);
                    self.core.set_bus_load(self.lines.bus_load());
                }
                Inbound::Health(reply_to) => {
                    reply_to.try_push(Verdict::of(self.core.facts(), self.core.config())).unwrap_or_default()
                }
                Inbound::Inquiry(ticket, inquiry, asker) => {
                    self.state.askers.insert(ticket, asker);
                    self.core.handle_inquiry(ticket, *inquiry);
                }
                Inbound::HangUp(conn) => {
                    self.core.handle_closed(conn);
                    // Otherwise its command would be under way until the grace is over.
                    self.core.handle_control(FromControl::Reply(conn, Reply::new(Protocol::Resp2)));
                }
                Inbound::Dialed(ticket, dialed) => self.take_dialed(io, ticket, *dialed),
                Inbound::Stop => {
                    self.state.stopping_since_us.get_or_insert(runtime::clock::mono_us());
                    self.state.relays.all.stop(io.now().mono_us);
                }
            }
        }
    }

    /// Hands messages to the other cores, in order, as far as there is room.
    fn push_messages(&mut self) {
        while let Some((to, message)) = self.core.poll_message() {
            match message.is_answer() {
                true => self.mesh.push_answer(to.into(), message),
                false => self.mesh.push_request(to.into(), message),
            }
        }
    }

    /// Whether the control plane has fallen behind: clients publish faster than the bus sends.
    fn is_control_behind(&self) -> bool {
        self.state.control.len() + self.state.unconfirmed.publications() >= CONTROL_KEPT
    }

    fn push_control(&mut self) {
        while let Some(message) = self.core.poll_control() {
            let message = match message {
                ToControl::Cluster(ToCluster::Publish(_)) => {
                    // The publisher's next CLUSTER INFO counts these messages.
                    self.core.facts().node.bus.note_change();
                    self.hold_published(message)
                }
                _ => Some(message),
            };
            self.state.control.extend(message);
        }
        self.route_controls();
    }

    /// Hands the messages for the control plane over, in order, as far as there is room.
    fn route_controls(&mut self) {
        while let Some(message) = self.state.control.pop_front() {
            if let Err(message) = self.route_control(message) {
                self.state.control.push_front(message);
                break;
            }
        }
        while let Some(given) = self.state.given.pop_front() {
            if let Err(given) = push(&self.hub, given, &self.bell) {
                self.state.given.push_front(given);
                break;
            }
        }
    }

    /// Brings a message to the mailbox of its receiver, if there is room.
    #[expect(clippy::result_large_err, reason = "a box would be an allocation for each errand of a replica")]
    fn route_control(&self, message: ToControl) -> Result<(), ToControl> {
        let core = self.core.id();
        match (message, &self.bus) {
            (ToControl::Cluster(message), Some(bus)) => push(bus, ToBus::Core { core, message }, &self.bell)
                .map_err(|refused| match refused {
                    ToBus::Core { message, .. } => message.into(),
                    _ => unreachable!("a mailbox gives the same message back"),
                }),
            (ToControl::Cluster(message), None) => unreachable!("{message:?}: there is no cluster"),
            (ToControl::Replication(message), _) => {
                push(&self.hub, ToHub::Core { core, message }, &self.bell).map_err(|refused| match refused {
                    ToHub::Core { message, .. } => message.into(),
                    _ => unreachable!("a mailbox gives the same message back"),
                })
            }
            (ToControl::Admin(message), _) => push(&self.admin, ToAdmin::Core { core, message }, &self.bell)
                .map_err(|refused| match refused {
                    ToAdmin::Core { message, .. } => message.into(),
                    _ => unreachable!("a mailbox gives the same message back"),
                }),
        }
    }

    fn do_outputs(&mut self, io: &mut dyn Io) {
        while let Some(output) = self.core.poll_output() {
            match output {
                Output::PauseReceive(conn) => self.pause(io, shell(conn), true),
                Output::ResumeReceive(conn) => self.pause(io, shell(conn), false),
                Output::ReceiveBig { conn, received, whole } => match self.state.links.get(shell(conn)) {
                    Some(link) => link.receive_huge(io, shell(conn), received, whole),
                    None => {
                        let from = received.len();
                        io.receive_direct(shell(conn), received, from, whole - from);
                    }
                },
                Output::ShortOfMemory(is_short) => {
                    io.receive_sparingly(is_short);
                    runtime::memory::note_short(is_short);
                }
                Output::PauseAccept => io.pause_accept(),
                Output::ResumeAccept => io.resume_accept(),
                Output::EndWithSend(conn) => match self.state.links.get(shell(conn)) {
                    Some(link) => link.end_with_next_send(),
                    None => io.end_with_next_send(shell(conn)),
                },
                Output::Close(conn) => self.close(io, shell(conn)),
                Output::HandOver { conn, received } => {
                    self.state.leaving.insert(conn, received);
                    io.hand_over(shell(conn));
                }
                Output::Detach(conn) => io.hand_over(shell(conn)),
                Output::Adopt(newcomer) => {
                    let Newcomer { connection, socket } = *newcomer;
                    let (socket, link): Luggage = *socket.downcast().expect("`on_handed_over` has packed it");
                    let conn = io.adopt(socket);
                    self.core.handle_adopted(node_conn(conn), connection);
                    if let Some(link) = link {
                        self.adopt_link(io, conn, link);
                    }
                }
                Output::AdoptRelayed(client) => self.adopt_relayed(io, client),
                Output::AskMoved(conn) => {
                    let moved = io.bytes_moved(shell(conn));
                    self.core.handle_moved(conn, moved.received, moved.sent);
                }
                Output::Answer(ticket, answer) => {
                    self.state.askers.remove(&ticket).expect("it came with the inquiry").answer(*answer)
                }
                Output::Log(level, text) => log(level, &text),
                Output::Sleep(us) => self.state.sleep_us = us,
            }
        }
    }

    fn pause(&mut self, io: &mut dyn Io, conn: ConnId, is_paused: bool) {
        match self.state.links.get(conn) {
            Some(link) => link.pause(io, conn, is_paused),
            None if is_paused => io.pause_receive(conn),
            None => io.resume_receive(conn),
        }
    }

    fn close(&mut self, io: &mut dyn Io, conn: ConnId) {
        if let Some(mut link) = self.state.links.remove(conn) {
            link.say_goodbye(io, conn);
        }
        io.close(conn);
    }

    /// Has new connections arrive at active cores. Core 0 does that for all.
    #[inline]
    fn steer_connections(&mut self, io: &mut dyn Io) {
        let cores = self.core.relocation().active().trailing_ones();
        if std::mem::replace(&mut self.state.accepting_cores, cores) != cores && io.core() == 0 {
            io.steer_connections(cores);
        }
    }

    /// Tells the other cores how many clients this one has.
    fn count_connections(&mut self, io: &dyn Io) {
        let relayed = self.state.relays.all.connections();
        self.lines.set_connections(io.core(), self.core.net_connections() + relayed as i64);
        self.state.relays.count_connections(&self.core, self.core.connections() + relayed);
    }

    /// Tells the owner of a connection that a send has ended.
    #[inline]
    fn tell_sent(&mut self, io: &dyn Io, conn: ConnId, buffer: Vec<u8>) {
        match self.state.relays.all.has(conn.to_u64()) {
            true => self.state.relays.all.handle_sent(conn.to_u64(), buffer, io.now().mono_us),
            false => self.core.handle_sent(node_conn(conn), Some(buffer)),
        }
    }

    /// Tells the owner of a connection that nothing more comes, if that is so.
    fn tell_end(&mut self, io: &dyn Io, conn: ConnId, end: Option<End>) {
        let Some(end) = end else { return };
        self.begin();
        let (relays, now_us) = (&mut self.state.relays.all, io.now().mono_us);
        match (end, relays.has(conn.to_u64())) {
            (End::Closed, false) => self.core.handle_half_closed(node_conn(conn)),
            (End::Broken, false) => self.core.handle_closed(node_conn(conn)),
            (End::Closed, true) => relays.handle_half_closed(conn.to_u64(), now_us),
            (End::Broken, true) => relays.handle_closed(conn.to_u64(), now_us),
        }
    }

    /// Holds this core up, a turn after it was asked to: its word to the other cores is out by then, so that all of them
    /// sleep at the same time. Replies wait.
    fn sleep(&mut self) {
        if let us @ 1.. = std::mem::take(&mut self.state.sleep_us) {
            std::thread::sleep(std::time::Duration::from_micros(us));
            self.core.begin_turn(commands_now());
        }
    }

    /// Sets the next tick, or none. A deadline of the ring, unlike a turn's own, also holds while turn follows turn without sleep.
    fn set_tick(&mut self, io: &mut dyn Io, is_needed: bool) {
        let at_us = is_needed.then(|| io.now().mono_us + TICK_MS * 1_000);
        self.state.tick_at_us = at_us.unwrap_or(u64::MAX);
        io.set_deadline(at_us);
        if std::mem::replace(&mut self.state.dozes, !is_needed) == is_needed {
            self.lines.set_dozing(io.core(), !is_needed);
            // Mail may have come without the bell.
            self.state.mail = true;
        }
    }

    fn needs_ticks(&self) -> bool {
        self.core.needs_ticks()
            || self.has_unsent()
            || !self.state.unconfirmed.is_empty()
            || self.handshakes.count() > 0
    }

    /// Returns whether something waits here for another thread or another node.
    fn has_unsent(&self) -> bool {
        !self.state.control.is_empty() || !self.state.relays.all.is_idle() || self.mesh.has_waiting_requests()
    }

    /// When the core wants a turn at the latest, on the monotonic clock. The node counts whole
    /// milliseconds of the wall clock, and a wait is over when its millisecond is reached.
    fn next_wait(&self, io: &dyn Io) -> Option<u64> {
        let now_us = io.now().mono_us;
        let left_us = |at_ms: u64| at_ms.saturating_mul(1_000).saturating_sub(self.core.now().unix_us);
        let wait = self.core.next_wait_ms().map(|at_ms| now_us.saturating_add(left_us(at_ms)));
        let relays = self.state.relays.all.deadline_us(now_us);
        wait.into_iter().chain(self.state.snapshot_pace.rests_until(now_us)).chain(relays).min()
    }

    /// Returns how many clients a stop should wait for, or `None` while something else is under way.
    fn unfinished(&self) -> Option<i64> {
        let is_quiet = !self.core.is_sending() && !self.has_unsent();
        self.core.clients_under_way().filter(|_| is_quiet)
    }

    /// Counts this turn for the number of active cores. Returns whether cores are to park or wake.
    #[inline]
    fn watch_load(&mut self, io: &mut dyn Io, has_backlog: bool) -> bool {
        let App { load_watch: Some(watch), core, desk, .. } = self else { return false };
        let me = usize::from(core.id());
        watch.note_turn(core, io, has_backlog, || desk.has_stand_in(me))
    }

    #[inline]
    fn idle_turn(&self, io: &mut dyn Io) -> Turn {
        let State { coalesce, held_replies, unconfirmed, .. } = &self.state;
        let connections = || self.lines.sockets();
        if let Some(requests) = coalesce.requests(io.now().mono_us, connections) {
            // What releases the replies that are held is a single event.
            if held_replies.count() == 0 && unconfirmed.is_empty() {
                io.coalesce(requests, COALESCE_US);
            }
        }
        Turn::Idle { deadline: self.next_wait(io) }
    }

    fn stop_turn(&mut self, io: &dyn Io, since_us: u64, runnable: bool) -> Turn {
        let me = usize::from(self.core.id());
        self.lines.set_unfinished(me, self.unfinished().filter(|_| !runnable));
        let over = io.now().mono_us.saturating_sub(since_us) > STOP_GRACE_US;
        if over && !self.lines.all_quiet() {
            tracing::warn!("Core {me} stops although commands or replies are still under way");
        }
        match over || self.lines.all_quiet() {
            true => Turn::Stop,
            false => Turn::Idle { deadline: Some(io.now().mono_us + 1_000) },
        }
    }

    /// Tells the node of a new client. Returns false if the client is refused.
    fn welcome(&mut self, io: &mut dyn Io, conn: ConnId, peer: Peer) -> bool {
        self.begin();
        let address = |address: Option<std::net::SocketAddr>, none: &str| -> Arc<str> {
            address.map_or_else(|| Arc::from(none), |address| Arc::from(address.to_string()))
        };
        let is_local =
            peer.unix || peer.remote.is_some_and(|remote| remote.ip().to_canonical().is_loopback());
        let path = self.lines.unix_path();
        let plain_ports = [self.core.config().plain_port(), self.core.config().tls_plain_port()];
        let is_plain = peer.local.is_some_and(|local| plain_ports.contains(&local.port()));
        let refusal = self.core.refusal(self.lines.connections(), is_local);
        let refusal = refusal
            .or_else(|| is_plain.then(|| node::plain::refusal(self.core.facts(), self.core.config()))?);
        let is_served = refusal.is_none();
        self.core.handle_accepted(
            node_conn(conn),
            address(peer.remote, &format!("{path}:0")),
            address(peer.local, &format!("{path}:0")),
            is_local,
            refusal,
        );
        if peer.unix {
            self.core.handle_unix(node_conn(conn));
        }
        if is_plain {
            self.core.handle_plain(node_conn(conn));
        }
        self.count_connections(io);
        is_served
    }

    #[inline]
    fn on_cleartext(&mut self, io: &mut dyn Io, conn: ConnId, bytes: &[u8]) {
        if self.state.relays.all.has(conn.to_u64()) {
            self.load_watch.iter_mut().for_each(LoadWatch::note_relayed);
            self.state.relays.all.handle_received(conn.to_u64(), bytes, io.now().mono_us);
        } else if self.state.stopping_since_us.is_none() {
            self.state.snapshot_pace.note_received(io.now().mono_us);
            self.begin();
            self.follow();
            let before = self.core.parsed();
            self.core.handle_received(node_conn(conn), bytes);
            self.state.coalesce.handle_received(conn.slot(), self.core.parsed() - before, io.now().mono_us);
        }
    }

    fn on_huge(&mut self, conn: ConnId, value: Vec<u8>) {
        self.begin();
        self.follow();
        self.core.handle_big_received(node_conn(conn), value);
    }
}

impl CoreApp for App {
    fn on_accept(&mut self, io: &mut dyn Io, conn: ConnId, peer: Peer) {
        self.state.coalesce.handle_connected(io.now().mono_us);
        if self.handshakes.count() > 0 {
            self.make_room_for_connection(io);
        }
        match peer.remote.zip(peer.local) {
            Some((remote, local)) if !self.clear_ports.has(local.port()) => {
                self.handshakes.handle_accepted(io, conn, peer, remote)
            }
            _ => drop(self.welcome(io, conn, peer)),
        }
    }

    fn on_data(&mut self, io: &mut dyn Io, conn: ConnId, bytes: &[u8]) {
        if self.state.links.get(conn).is_some() {
            self.on_cipher(io, conn, bytes);
        } else if self.handshakes.has(conn) {
            self.handshakes.handle_received(io, conn, bytes);
        } else {
            self.on_cleartext(io, conn, bytes);
        }
    }

    fn on_direct(&mut self, _io: &mut dyn Io, conn: ConnId, buffer: Vec<u8>) {
        self.on_huge(conn, buffer);
    }

    fn on_sent(&mut self, io: &mut dyn Io, conn: ConnId, result: Result<Sent, i32>) {
        self.begin();
        match result {
            Ok(sent) if self.state.links.get(conn).is_some() => self.on_cipher_sent(io, conn, sent),
            Ok(_) if self.handshakes.has(conn) => self.on_handshake_sent(io, conn),
            Ok(Sent::Bytes(buffer)) => self.tell_sent(io, conn, buffer),
            Ok(Sent::Segments(_)) => self.core.handle_sent(node_conn(conn), None),
            Err(_) => {} // on_closed follows
        }
    }

    fn on_closed(&mut self, io: &mut dyn Io, conn: ConnId, reason: CloseReason) {
        self.begin();
        match reason {
            _ if self.handshakes.has(conn) => self.on_handshake_closed(io, conn, reason),
            CloseReason::PeerClosed => self.tell_end(io, conn, Some(End::Closed)),
            CloseReason::Error(_) => self.tell_end(io, conn, Some(End::Broken)),
        }
    }

    fn on_handed_over(&mut self, _io: &mut dyn Io, conn: ConnId, socket: Socket, mut received: Vec<u8>) {
        let link = self.take_link(conn, &mut received);
        let conn = node_conn(conn);
        let Some(mut all) = self.state.leaving.remove(&conn) else {
            self.begin();
            if self.state.relays.is_moving(conn.0) {
                return self.state.relays.handle_detached(&mut self.core, conn.0, (socket, link), received);
            }
            return self.core.handle_detached(conn, Box::<Luggage>::new((socket, link)), &received);
        };
        all.extend(received);
        let (core, tls) = (self.core.id(), link.map(|link| link.session));
        self.state.given.push_back(ToHub::Replica { core, conn, socket, tls, received: all });
    }

    fn on_wake(&mut self, _io: &mut dyn Io) {
        self.state.mail = true;
    }

    fn on_timer(&mut self, io: &mut dyn Io, now: runtime::clock::Now) {
        self.begin();
        // A turn's own deadline (`next_wait`) may have passed, and not that of the tick.
        if now.mono_us >= self.state.tick_at_us {
            // A stand-in would read the times of its own thread.
            if !self.desk.has_stand_in(io.core()) {
                let awake = runtime::thread::awake();
                io.note_awake(awake, usize::from(self.core.active_cores()) == self.mesh.cores());
                self.review_desk_work(now.mono_us, awake);
                self.load_watch.iter_mut().for_each(|watch| watch.note_tick(awake));
                self.core.set_awake(awake.ran_us, awake.waited_us);
                self.core.set_in_kernel(awake.system_us);
            }
            self.close_abandoned();
            self.tell_of_held_replies();
            self.core.handle_timer();
            let commands = self.core.parsed() + self.core.facts().totals.commands;
            // Core 0 never parks, and will need its pages again.
            if io.core() != 0 && self.state.page_release.handle_tick(commands) {
                runtime::memory::release_own_pages();
            }
            let used = self.exchange_memory();
            self.memory.note_tick(used);
            // A parked core may have ticks for its clients, but serves no key while the active cores are stuck.
            if !self.core.is_parked() {
                self.lines.beat(io.core());
            }
            self.handshakes.handle_timer(io);
            self.follow_certificates(io, now.mono_us);
            self.lines.set_handshakes(io.core(), self.handshakes.count() as u64);
            // Figures may have been left just when the core stopped dozing.
            self.state.mail = true;
            self.state.has_ticked = true;
        }
    }

    fn end_of_turn(&mut self, io: &mut dyn Io) -> Turn {
        self.begin();
        self.sleep();
        // Mail comes without the bell while the core has no ticks.
        self.state.mail |= self.state.tick_at_us == 0 || self.state.dozes;
        self.read_mail(io);
        if self.handshakes.has_steps() {
            self.shake_hands(io);
        }
        if self.state.links.has_review() {
            self.review_links(io);
        }
        let mut taken = std::mem::take(&mut self.state.taken);
        self.mesh.drain(REQUESTS_A_TURN, |from, _lane, message| taken.push((from as u8, message)));
        self.follow();
        for (from, message) in taken.drain(..) {
            self.core.handle_message(from, message);
        }
        self.state.taken = taken;
        if self.core.wants_to_publish() {
            if self.core.has_memory_limit() {
                // The cores that are asked to evict keys have to know what this turn has stored.
                self.exchange_memory();
            }
            let unread = self.unread(io);
            self.core.set_unread(unread);
        }
        let runnable = self.core.run_runnable();
        if self.mesh.cores() > 1 {
            self.enter();
        }
        let more =
            self.core.work_some() || runnable || self.handshakes.has_steps() || self.state.links.has_review();
        self.seal();
        self.post();
        self.steer_connections(io);
        self.count_connections(io);
        self.lines.set_changes(io.core(), self.core.changes());
        let to_evict = self.core.take_need_of_others();
        if self.mesh.cores() > 1 && (to_evict != 0 || self.must_tell_memory()) {
            self.exchange_memory();
        }
        let was_behind = self.is_control_behind();
        // What a client has published leaves before the client's next commands do.
        self.push_control();
        self.push_messages();
        self.do_outputs(io);
        let sleeps = self.state.sleep_us > 0;
        if !sleeps {
            self.send_replies(io);
        }
        if self.core.has_leavers() || !self.state.relays.all.is_idle() {
            self.relay(io);
        }
        self.push_control();
        self.push_log();
        let sleepers = slot::ones(self.mesh.publish()).filter(|_| !is_planted(Bug::SenderWakesNobody));
        sleepers.for_each(|peer| io.peer_wake(peer.into()));
        slot::ones(to_evict).for_each(|peer| io.peer_wake(peer.into()));
        if self.desk.has_work() {
            self.work_at_desk(io);
        }
        let more = self.watch_load(io, runnable) || more;
        let writes = self.core.may_write_snapshot() && !sleeps && self.write_snapshot(io);
        self.state.turn_begun = false;
        if std::mem::take(&mut self.state.has_ticked) || self.state.tick_at_us == 0 || self.state.dozes {
            self.set_tick(io, more || self.needs_ticks());
        }
        match self.state.stopping_since_us {
            Some(since_us) => self.stop_turn(io, since_us, runnable),
            None if self.core.has_pushes() || self.core.is_due_in_order() => Turn::MoreWork,
            None if more || writes || sleeps || was_behind && !self.is_control_behind() => Turn::MoreWork,
            None => self.idle_turn(io),
        }
    }
}

fn push<T>(to: &Sender<T>, message: T, bell: &runtime::data::Bell) -> Result<(), T> {
    match to.push_from_core(message, bell) {
        Ok(()) => Ok(()),
        Err(Refused::Full(message)) => Err(message),
        // The other side is gone because the process ends.
        Err(Refused::Closed(_)) => Ok(()),
    }
}

/// Writes a core's line to the log, which never waits.
fn log(level: LogLevel, text: &str) {
    match level {
        LogLevel::Debug => tracing::trace!("{text}"),
        LogLevel::Verbose => tracing::debug!("{text}"),
        LogLevel::Notice => tracing::info!("{text}"),
        LogLevel::Warning => tracing::warn!("{text}"),
    }
}

/// The wall clock, for one turn.
pub fn commands_now() -> node::Now {
    node::Now { unix_us: runtime::clock::unix_us() }
}

fn node_conn(conn: ConnId) -> node::ConnId {
    node::ConnId(conn.to_u64())
}

fn shell(conn: node::ConnId) -> ConnId {
    ConnId::from_u64(conn.0)
}
