//! A core's side of the plain port: it moves the bytes of the clients that another node serves. The decisions are those of [`Relays`].

use super::send::send;
use super::{shell, App};
use crate::core::encrypted::Link;
use crate::messages::{Dialed, ToAdmin};
use node::{Core, Leaver};
use relay::{Failure, Output, Relays};
use runtime::data::{ConnId, Io};

/// The relays of a core, and what they and the node were told last.
#[derive(Default)]
pub(super) struct Relayed {
    pub all: Relays,
    routing_version: u64,
    counted: usize,
    connections: usize,
}

impl Relayed {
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

    fn follow_route(&mut self, now_us: u64) {
        let Some(map) = &self.core.facts().routing else { return };
        if std::mem::replace(&mut self.state.relays.routing_version, map.version) != map.version {
            self.state.relays.all.set_node(map.nodes[0].id.as_bytes());
            self.state.relays.all.set_route(
                self.core.route(),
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
