//! The handshake: how two nodes get to know each other (section 3.3).
//!
//! ```text
//!     A: CLUSTER MEET B        A adds a node with a random name, in handshake, that needs a MEET
//!     A  --MEET-->  B          B adds a node with a random name, in handshake, at the address of A's socket
//!     A  <--PONG--  B          A gives its entry the name in the header: B is a member
//!     A  <--PING--  B          on a link that B makes
//!     A  --PONG-->  B          B gives its entry the name in the header: A is a member
//! ```
//!
//! 1. We tell nobody of a node whose name is made up, and drop it if it does not answer in time.
//! 2. Only a reply on a link that we made ourselves proves which node is at an address.
//! 3. If we know the name in the reply already, we drop the made-up entry, and perhaps change the known node's address.
//! 4. If another node answers on the link to a member, the member's address is wrong. We then have no address for it
//!    until we hear from it again.
//! 5. A takes the slots and the gossip of B's first PONG, and sends the nodes in that gossip a MEET, too. A may copy B's data a moment
//!    later, and has to be able to replace B even if that never speaks again.

use crate::machine::Cluster;
use crate::membership::nodes::{Node, NodeKey, Role};
use crate::wire::codec::{Header, Heartbeat};
use crate::wire::text;
use crate::{LinkId, LogLevel, NodeFlags, NodeId, ShardId};

/// How many handshakes unknown nodes may have under way. A handshake ends after the node timeout at the latest, and a
/// node that was refused tries again.
const MAX_HANDSHAKES: usize = 512;

/// Whether to go on with the heartbeat that is being handled.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proceed {
    On,
    /// The link has been closed, so the rest of the heartbeat does not count.
    LinkClosed,
}

impl Cluster {
    /// Begins a handshake with the node at this address, unless one is under way. Returns `false` if the node table is
    /// full.
    pub(crate) fn begin_handshake(&mut self, now_ms: u64, ip: String, port: u16, bus_port: u16) -> bool {
        self.is_handshake_under_way(&ip, port, bus_port)
            || self.add_handshake(now_ms, ip, port, 0, bus_port, true)
    }

    fn is_handshake_under_way(&self, ip: &str, port: u16, bus_port: u16) -> bool {
        self.nodes.iter().any(|(_, node)| {
            let (its_port, _) = self.settings.ports_for_bus(node.port, node.tls_port);
            node.in_handshake && node.ip == ip && its_port == port && node.bus_port == bus_port
        })
    }

    /// Answers a MEET of an unknown node by a handshake of our own (the second line of the picture).
    pub(crate) fn meet_back(&mut self, now_ms: u64, link: LinkId, header: &Header) {
        let ip = self.address_of(link, header);
        let strangers = self.nodes.iter().filter(|(_, node)| node.in_handshake).count();
        if ip.is_empty()
            || header.bus_port == 0
            || strangers >= MAX_HANDSHAKES
            || self.is_handshake_under_way(&ip, header.port, header.bus_port)
        {
            return;
        }
        self.add_handshake(now_ms, ip, header.port, header.other_port, header.bus_port, false);
    }

    /// Rule 5: greets the nodes of this gossip by MEET, unless we have a link to them.
    pub(crate) fn meet_gossiped(&mut self, heartbeat: &Heartbeat) {
        for entry in &heartbeat.gossip {
            let key = self.nodes.find(&entry.node).filter(|&key| key != self.myself);
            if let Some(node) = key.and_then(|key| self.nodes.get_mut(key)) {
                node.needs_meet |= node.outbound.is_none() && node.pong_received_ms == 0;
            }
        }
    }

    fn add_handshake(
        &mut self,
        now_ms: u64,
        ip: String,
        port: u16,
        other_port: u16,
        bus_port: u16,
        meet: bool,
    ) -> bool {
        if self.nodes.is_full() {
            self.log(LogLevel::Warning, "The node table is full, a new node is not added".to_owned());
            return false;
        }
        let mut node = Node::new(NodeId::random(&mut self.rng), ShardId::random(&mut self.rng), now_ms);
        node.in_handshake = true;
        node.needs_meet = meet;
        node.ip = ip;
        (node.port, node.tls_port) = self.settings.ports_from_bus(port, other_port);
        node.bus_port = bus_port;
        self.nodes.insert(node);
        true
    }

    /// Checks that a heartbeat on a link that we made comes from the node that we expect there (3.3, steps 4 and 6).
    pub(crate) fn check_identity(
        &mut self,
        link: LinkId,
        expected: NodeKey,
        sender: Option<NodeKey>,
        header: &Header,
    ) -> Proceed {
        let Some(node) = self.nodes.get(expected) else { return Proceed::LinkClosed };
        if !node.in_handshake {
            if header.sender == Some(node.id) {
                return Proceed::On;
            }
            let text = format!("PONG contains mismatching sender ID. About node {}", node.label());
            self.log(LogLevel::Debug, text);
            self.lose_address(expected, link);
            return Proceed::LinkClosed;
        }
        let Some(id) = header.sender else {
            self.delete_node(expected);
            return Proceed::LinkClosed;
        };
        if let Some(known) = sender.or_else(|| self.nodes.find(&id)) {
            let text = format!(
                "Handshake: we already know node {}, updating the address if needed.",
                self.nodes[known].label()
            );
            self.log(LogLevel::Verbose, text);
            if known != self.myself {
                self.update_address(known, link, header);
            }
            self.delete_node(expected);
            return Proceed::LinkClosed;
        }
        self.nodes.rename(expected, id);
        if let Some(node) = self.nodes.get_mut(expected) {
            node.in_handshake = false;
            node.role =
                if header.flags.has(NodeFlags::SLAVE) { Role::Replica { of: None } } else { Role::Primary };
        }
        self.log(LogLevel::Debug, format!("Handshake with node {id} completed."));
        self.todo.membership();
        Proceed::On
    }

    /// Rule 4, before anything in a header counts for the member to which we have made this link.
    pub(crate) fn is_from_another_node(&mut self, link: LinkId, header: &Header) -> bool {
        let expected = self.links.get(link).and_then(|found| found.node).filter(|_| link.is_outbound());
        let member = expected.filter(|&key| self.nodes.get(key).is_some_and(|node| !node.in_handshake));
        member.is_some_and(|key| self.check_identity(link, key, None, header) == Proceed::LinkClosed)
    }

    fn lose_address(&mut self, key: NodeKey, link: LinkId) {
        if let Some(node) = self.nodes.get_mut(key) {
            node.no_address = true;
            node.ip.clear();
            node.port = 0;
            node.tls_port = 0;
            node.bus_port = 0;
        }
        self.close_link(link);
        self.todo.membership();
    }

    /// Corrects the address of a known node that speaks on a link other than ours to it.
    pub(crate) fn update_address(&mut self, key: NodeKey, link: LinkId, header: &Header) {
        let ip = self.address_of(link, header);
        let Some(node) = self.nodes.get(key) else { return };
        if node.outbound == Some(link) || ip.is_empty() {
            return;
        }
        let (port, tls_port) = self.settings.ports_from_bus(header.port, header.other_port);
        if node.ip == ip && node.port == port && node.tls_port == tls_port && node.bus_port == header.bus_port
        {
            return;
        }
        let text = format!("Address updated for node {}, now {ip}:{}", node.label(), header.port);
        self.set_address(key, ip, port, tls_port, header.bus_port);
        self.log(LogLevel::Notice, text);
    }

    /// Returns the address that the sender announces, or else the one that its socket shows.
    fn address_of(&self, link: LinkId, header: &Header) -> String {
        let announced = text::accept(&header.ip, text::is_address).filter(|ip| !ip.is_empty());
        announced.or_else(|| self.links.get(link).map(|link| link.peer_ip.clone())).unwrap_or_default()
    }

    /// Returns whether a member has reached this node, which has `cluster-join`, at a new address, and none uses the old one.
    pub(crate) fn has_moved(&self, link: LinkId) -> bool {
        let is_old = |link: LinkId| self.links.get(link).is_some_and(|link| link.local_ip == self.me().ip);
        let uses_old =
            |node: &Node| !node.is_suspected() && !node.has_failed() && node.inbound.is_some_and(is_old);
        !self.settings.join.is_empty() && !is_old(link) && !self.others().any(|(_, node)| uses_old(node))
    }

    /// Learns our own address from the socket by which another node has reached us, because no message tells it
    /// (section 3.4, step 3).
    pub(crate) fn learn_my_address(&mut self, link: LinkId, replaces: bool) {
        if self.settings.announce_ip.is_some() || !(replaces || self.me().ip.is_empty()) {
            return;
        }
        let Some(local) = self.links.get(link).map(|link| link.local_ip.clone()) else { return };
        if local.is_empty() || local == self.me().ip || !text::is_address(local.as_bytes()) {
            return;
        }
        self.log(LogLevel::Notice, format!("IP address for this node updated to {local}"));
        self.me_mut().ip = local;
        self.todo.save();
        self.todo.routing = true;
    }
}
