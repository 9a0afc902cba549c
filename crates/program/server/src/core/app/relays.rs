//! A core's side of the plain port: it moves the bytes of the clients that another node serves. The decisions are those of [`Relays`].

use super::send::send;
use super::{App, Luggage, shell};
use crate::core::encrypted::Link;
use crate::messages::{Dialed, ToAdmin};
use node::Core;
use node::plain::{self, Leaver};
use relay::{Conn, Failure, MovingClient, Output, Relays};
use runtime::data::{ConnId, Io};
use std::any::Any;

/// The most clients whose sockets a core gives up at a time.
const MOST_MOVING: usize = 32;

/// A relayed client that moves to another core.
struct Moving {
    to: u8,
    client: MovingClient,
    /// The client's connection and its link, on the old core.
    conns: [Conn; 2],
    /// Their sockets, once the loop has given them up, and what it has received meanwhile.
    sockets: [Option<(Luggage, Vec<u8>)>; 2],
}

/// The relays of a core, and what they and the node were told last.
#[derive(Default)]
pub(super) struct Relayed {
    pub all: Relays,
    routing_version: u64,
    counted: usize,
    connections: usize,
    moving: Vec<Moving>,
}

impl Relayed {
    /// Returns whether the loop is giving up sockets of relayed clients.
    pub fn awaits_sockets(&self) -> bool {
        !self.moving.is_empty()
    }

    /// Returns whether this socket is one of them.
    pub fn is_moving(&self, conn: Conn) -> bool {
        self.moving.iter().any(|it| it.conns.contains(&conn))
    }

    /// Takes such a socket. With the second one, the client leaves.
    pub fn handle_detached(&mut self, core: &mut Core, conn: Conn, socket: Luggage, received: Vec<u8>) {
        let Some(at) = self.moving.iter().position(|it| it.conns.contains(&conn)) else { return };
        let Moving { to, conns, ref mut sockets, .. } = self.moving[at];
        sockets[usize::from(conn == conns[1])] = Some((socket, received));
        if sockets.iter().all(Option::is_some) {
            core.send_relayed(to, Box::new(self.moving.swap_remove(at)));
        }
    }

    /// Begins the moves of the clients that were used in this turn and belong on another core.
    fn begin_moves(&mut self, core: &Core, io: &mut dyn Io) {
        let place = |placement: &mut u32| core.relocation().place_relayed(placement);
        for (to, conns, client) in self.all.take_moving(MOST_MOVING - self.moving.len(), place) {
            conns.into_iter().for_each(|conn| io.hand_over(ConnId::from_u64(conn)));
            self.moving.push(Moving { to, client, conns, sockets: [None, None] });
        }
    }

    /// Tells a node with a plain port how many connections this core has.
    #[inline]
    pub fn count_connections(&mut self, core: &Core, connections: usize) {
        if connections != self.connections && core.facts().plain_route().is_some() {
            let before = std::mem::replace(&mut self.connections, connections);
            core.facts().node.hand_over.count_connections(before, connections);
        }
    }
}

impl App {
    /// Takes the clients that leave the core, and does what the relays ask for.
    #[inline(never)]
    pub(super) fn relay(&mut self, io: &mut dyn Io) {
        let now_us = io.now().mono_us;
        // A core that stops drops what it receives, so it could give no true account.
        if self.state.stopping_since_us.is_none() {
            self.follow_route(now_us);
            for leaver in self.core.take_leavers() {
                if let Leaver::Own(conn, _) | Leaver::Relayed(conn, _) = leaver {
                    self.pause(io, shell(conn), false);
                }
                match leaver {
                    Leaver::Absent => self.state.relays.all.handle_absent(now_us),
                    Leaver::Relayed(conn, account) => {
                        self.state.relays.all.handle_return(conn.0, account, now_us)
                    }
                    Leaver::Own(conn, account) => {
                        self.state.relays.all.handle_client(conn.0, account, now_us)
                    }
                }
            }
        }
        if self.mesh.cores() > 1 {
            self.state.relays.begin_moves(&self.core, io);
        }
        self.state.relays.all.flush(now_us);
        while let Some(output) = self.state.relays.all.poll_output() {
            self.do_relay_output(io, output);
        }
        self.do_outputs(io);
        let Relayed { all, counted, .. } = &mut self.state.relays;
        if *counted != all.clients() {
            self.core
                .facts()
                .node
                .hand_over
                .count_relayed(std::mem::replace(counted, all.clients()), all.clients());
        }
        self.count_connections(io);
    }

    /// Takes a relayed client from another core.
    pub(super) fn adopt_relayed(&mut self, io: &mut dyn Io, moving: Box<dyn Any + Send>) {
        let Moving { client, sockets, .. } = *moving.downcast().expect("`handle_detached` has sent it");
        let now_us = io.now().mono_us;
        if self.state.stopping_since_us.is_none() {
            self.follow_route(now_us);
        }
        let adopted = sockets.map(|socket| {
            let ((socket, tls), received) = socket.expect("a client leaves with both sockets");
            (io.adopt(socket), tls, received)
        });
        self.state.relays.all.handle_moved(adopted.each_ref().map(|it| it.0.to_u64()), client, now_us);
        for (conn, tls, received) in adopted {
            self.state.relays.all.handle_received(conn.to_u64(), &received, now_us);
            tls.into_iter().for_each(|link| self.adopt_link(io, conn, link));
        }
    }

    fn follow_route(&mut self, now_us: u64) {
        let Some(map) = &self.core.facts().routing else { return };
        if std::mem::replace(&mut self.state.relays.routing_version, map.version) != map.version {
            self.state.relays.all.set_node(map.nodes[0].id.as_bytes());
            self.state.relays.all.set_route(
                plain::route(self.core.facts()),
                self.core.config().plain_patience_ms() * 1_000,
                now_us,
            );
        }
    }

    fn do_relay_output(&mut self, io: &mut dyn Io, output: Output) {
        let socket = ConnId::from_u64;
        match output {
            Output::Send(conn, bytes, awaited) => {
                send(io, &mut self.state.links, socket(conn), bytes.into(), awaited)
            }
            Output::Pause(conn, is_paused) => self.pause(io, socket(conn), is_paused),
            Output::EndSending(conn) => io.shutdown_write(socket(conn)),
            Output::Close(conn) => self.close(io, socket(conn)),
            Output::Serve(conn, account) => self.core.handle_returned(node::ConnId(conn), *account),
            Output::Warn(text) => {
                tracing::warn!("{text}");
                self.core.facts().node.health.note_relay_failure();
            }
            Output::Absent(count) => {
                self.core.facts().node.hand_over.note_absent(count, self.core.now().unix_ms())
            }
            Output::Dial(ticket, host, port, source) => {
                if super::push(
                    &self.admin,
                    ToAdmin::Dial { core: self.core.id(), ticket, to: (host, port, source) },
                    &self.bell,
                )
                .is_err()
                {
                    self.take_dialed(io, ticket, Err(Failure::Unreachable("this node is too busy".into())));
                }
            }
        }
    }

    /// Gives the relays a new link, or the reason why there is none.
    pub(super) fn take_dialed(&mut self, io: &mut dyn Io, ticket: u64, dialed: Result<Dialed, Failure>) {
        let dialed = dialed.map(|Dialed { socket, source, remote, tls }| {
            let conn = io.adopt(socket);
            tls.into_iter()
                .for_each(|session| self.state.links.insert(conn, Box::new(Link::new(session, remote))));
            (conn.to_u64(), source)
        });
        self.state.relays.all.handle_dialed(ticket, dialed, io.now().mono_us);
    }
}
