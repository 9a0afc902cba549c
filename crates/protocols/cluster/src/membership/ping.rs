//! Pings: which node gets one and when (sections 3.2 and 4), and how our messages are built.
//!
//! Each tenth of a second:
//!
//! 1. Handshakes that were not answered in time are dropped. Every node without a link gets a new one.
//! 2. Once a second, five random nodes are compared, and the one that we have not heard from for longest is pinged.
//! 3. Every node is checked. A dead link is closed. A node that we have not heard from for half the node timeout is
//!    pinged. A node that has left a ping unanswered for the whole node timeout, and has sent nothing else meanwhile,
//!    is suspected.
//!
//! A link that is still connecting counts as an unanswered ping: otherwise a host that drops all packets would never be
//! suspected. So does a node that has lost its address to another node: nobody can ping it, and its replicas wait until
//! a majority says that it is gone.

use crate::machine::Cluster;
use crate::membership::links::{Link, MAX_INBOUND_UNSENT};
use crate::membership::nodes::{Health, Node, NodeKey};
use crate::wire::codec::{Body, ClaimedRole, Extension, Header, Heartbeat, Message};
use crate::{Family, LinkId, LogLevel, MessageFlags, NodeFlags, Output};

/// The shortest time that a handshake may take. Usually that is the node timeout.
const MIN_HANDSHAKE_MS: u64 = 1000;
const RANDOM_PING_CANDIDATES: usize = 5;

impl Cluster {
    /// Connects to every node without a link, and drops handshakes that take too long (section 3.2).
    pub(crate) fn reconnect(&mut self, now_ms: u64) {
        let handshake_ms = self.settings.node_timeout_ms.max(MIN_HANDSHAKE_MS);
        for key in self.nodes.keys() {
            let Some(node) = self.nodes.get(key) else { continue };
            // nodes.conf may name a node only as the primary of another: then we have no address.
            if key == self.myself || node.no_address || node.ip.is_empty() {
                continue;
            }
            if node.in_handshake && now_ms.saturating_sub(node.created_ms) > handshake_ms {
                self.delete_node(key);
            } else if node.outbound.is_none() {
                self.connect(now_ms, key);
            }
        }
    }

    pub(crate) fn connect(&mut self, now_ms: u64, key: NodeKey) {
        let link = self.links.new_id();
        let Some(node) = self.nodes.get_mut(key) else { return };
        node.outbound = Some(link);
        let (ip, port) = (node.ip.clone(), node.bus_port);
        self.links.insert(link, Link::outbound(Some(key), ip.clone(), now_ms));
        self.stage(Output::Connect { link, ip, port });
    }

    /// Sends the first message on a link that we made. It is sent at once, so that a reconnection costs no time of the
    /// node timeout.
    pub(crate) fn send_first_message(&mut self, now_ms: u64, link: LinkId) {
        let Some(key) = self.links.get(link).and_then(|link| link.node) else { return self.send_probe(link) };
        let Some(node) = self.nodes.get_mut(key) else { return };
        // A stranger may have the address of a member that has been silent.
        node.needs_meet &= node.in_handshake || node.health == Health::Online;
        let body: fn(Heartbeat) -> Body = if node.needs_meet { Body::Meet } else { Body::Ping };
        // A ping that was lost with the last link is still unanswered, and keeps its time.
        if node.ping_sent_ms == 0 && !(node.needs_meet && node.in_handshake) {
            node.ping_sent_ms = now_ms;
        }
        self.repeat_open_slots(key);
        self.heartbeat(now_ms, link, body);
    }

    /// Pings one of a few random nodes: the one whose last answer is oldest (section 4).
    pub(crate) fn ping_a_random_node(&mut self, now_ms: u64) {
        let mut oldest: Option<(u64, NodeKey)> = None;
        for _ in 0..RANDOM_PING_CANDIDATES {
            let key = self.nodes.random(&mut self.rng);
            let node = &self.nodes[key];
            if key == self.myself
                || node.in_handshake
                || node.ping_sent_ms != 0
                || !self.view().is_linked(key)
            {
                continue;
            }
            if oldest.is_none_or(|(pong_ms, _)| node.pong_received_ms < pong_ms) {
                oldest = Some((node.pong_received_ms, key));
            }
        }
        if let Some((_, key)) = oldest {
            self.ping(now_ms, key);
        }
    }

    /// Pings, disconnects or suspects the nodes that have been silent for too long (section 4).
    pub(crate) fn check_every_node(&mut self, now_ms: u64) {
        let timeout = self.settings.node_timeout_ms;
        let interval = self.settings.ping_interval();
        for key in self.nodes.keys() {
            let Some(node) = self.nodes.get_mut(key) else { continue };
            if key == self.myself || node.in_handshake {
                continue;
            }
            if node.no_address && node.ping_sent_ms == 0 {
                node.ping_sent_ms = now_ms;
            }
            let pong_age = now_ms.saturating_sub(node.pong_received_ms);
            if node.ping_sent_ms == 0
                && (pong_age > interval || self.crashes.has_crashed(key) || self.awaits_steady_answers(key))
            {
                if self.view().is_linked(key) {
                    self.ping(now_ms, key);
                    continue;
                }
                if let Some(node) = self.nodes.get_mut(key).filter(|node| node.outbound.is_some()) {
                    node.ping_sent_ms = now_ms;
                }
            }
            let Some(node) = self.nodes.get(key) else { continue };
            if node.ping_sent_ms == 0 {
                continue;
            }
            let ping_age = now_ms.saturating_sub(node.ping_sent_ms);
            let data_age = now_ms.saturating_sub(node.data_received_ms);
            if let Some(link) = node.outbound {
                let link_age = self.links.get(link).map_or(0, |link| now_ms.saturating_sub(link.created_ms));
                if link_age > timeout
                    && ping_age > timeout / 2
                    && (data_age > timeout / 2 || self.forming.is_chatty(&self.view(), key))
                {
                    // Perhaps only this connection is dead, and the node is not.
                    self.close_link(link);
                }
            }
            if self.nodes[key].is_silent_for(now_ms, timeout) {
                self.suspect(now_ms, key);
            }
        }
        // The route of the plain port depends on suspicions and on links.
        self.todo.routing |= self.view().plain_route(&self.crashes) != self.routing_map().plain;
    }

    pub(crate) fn close_overfull_links(&mut self) {
        let limit = self.settings.link_sendbuf_limit;
        let overfull: Vec<_> = self
            .links
            .iter()
            .filter(|(id, link)| {
                (limit != 0 && link.unsent > limit) || (!id.is_outbound() && link.unsent > MAX_INBOUND_UNSENT)
            })
            .map(|(id, link)| (id, link.unsent, link.node))
            .collect();
        for (id, unsent, key) in overfull {
            let node =
                key.and_then(|key| self.nodes.get(key)).map_or(String::new(), |node| node.id.to_string());
            let direction = if id.is_outbound() { "to" } else { "from" };
            self.log(
                LogLevel::Warning,
                format!(
                    "Freeing cluster link({direction} node {node}, used memory: {unsent}) due to exceeding send buffer \
                     memory limit."
                ),
            );
            self.close_link(id);
            self.stats.links_over_limit += 1;
        }
    }

    /// Pings a node, if there is a link to it. If an earlier ping is still unanswered, the time of that one keeps
    /// counting.
    pub(crate) fn ping(&mut self, now_ms: u64, key: NodeKey) {
        if !self.view().is_linked(key) {
            return;
        }
        let Some(node) = self.nodes.get_mut(key) else { return };
        if node.ping_sent_ms == 0 {
            node.ping_sent_ms = now_ms;
        }
        if let Some(link) = node.outbound {
            self.repeat_open_slots(key);
            self.heartbeat(now_ms, link, Body::Ping);
        }
    }

    /// Sends a PING, PONG or MEET with gossip and extensions.
    pub(crate) fn heartbeat(&mut self, now_ms: u64, link: LinkId, body: fn(Heartbeat) -> Body) {
        self.tell_core_ports(link);
        self.tell_copy(link);
        let heartbeat = Heartbeat {
            gossip: self.pick_gossip(),
            gossip_dropped: 0,
            extensions: self.extensions(now_ms, link),
        };
        let mut message = self.message(body(heartbeat));
        message.header.message_flags = message.header.message_flags.with(MessageFlags::EXT_DATA);
        if self.settings.notices_crashes {
            message.header.message_flags = message.header.message_flags.with(MessageFlags::NOTICES_CRASHES);
        }
        self.replace_unsaved_facts(&mut message.header);
        self.send(link, message.body.kind(), message.encode().into());
    }

    /// Sends a PONG to the nodes that `to` selects, to tell them of a change at once.
    pub(crate) fn broadcast_pong(&mut self, now_ms: u64, to: impl Fn(NodeKey, &Node) -> bool) {
        let links: Vec<LinkId> = self
            .others()
            .filter(|&(key, node)| to(key, node))
            .filter_map(|(_, node)| node.outbound.filter(|&link| self.links.is_up(link)))
            .collect();
        for link in links {
            self.heartbeat(now_ms, link, Body::Pong);
        }
    }

    /// Sends a message on the link that we made to this node, if there is one.
    pub(crate) fn send_to(&mut self, key: NodeKey, body: Body) {
        let Some(link) = self.nodes.get(key).and_then(|node| node.outbound) else { return };
        let message = self.message(body);
        self.send(link, message.body.kind(), message.encode().into());
    }

    /// Builds a message with our header. A replica's header has the slots and the epoch of its primary.
    pub(crate) fn message(&self, body: Body) -> Message {
        let myself = self.me();
        let primary = &self.nodes[self.primary_or_myself()];
        let is_primary = primary.id == myself.id;
        let asks_anyway = self.manual.is_ready() || self.must_replace_live_primary();
        let message_flags = match (&body, self.paused_offset()) {
            (Body::AuthRequest, _) if asks_anyway => MessageFlags::FORCEACK,
            (_, Some(_)) => MessageFlags::PAUSED,
            _ => MessageFlags::default(),
        };
        let (port, other_port) = self.settings.ports_for_bus(myself.port, myself.tls_port);
        let flags = myself.flags().with(NodeFlags::MYSELF).with(NodeFlags::LIGHT);
        let header = Header {
            current_epoch: self.current_epoch,
            config_epoch: primary.config_epoch,
            offset: self.paused_offset().unwrap_or(self.replication.offset),
            sender: Some(myself.id),
            slots: if is_primary { self.claimed_slots() } else { primary.slots.clone() },
            role: match is_primary {
                true => ClaimedRole::Primary,
                false => ClaimedRole::Replica { of: Some(primary.id) },
            },
            ip: match &self.settings.announce_ip {
                Some(_) => myself.ip.clone().into_bytes(),
                None => Vec::new(),
            },
            port,
            other_port,
            bus_port: myself.bus_port,
            flags: flags.with_if(self.is_stopping && !is_primary, NodeFlags::NOFAILOVER),
            state_is_fail: self.evaluation.is_fail(),
            message_flags,
        };
        Message { header, body }
    }

    /// Returns the extensions of our heartbeats (section 1.5), in the order in which Redis writes them.
    fn extensions(&self, now_ms: u64, link: LinkId) -> Vec<Extension> {
        let myself = self.me();
        let mut extensions = Vec::new();
        if !myself.hostname.is_empty() {
            extensions.push(Extension::Hostname(myself.hostname.clone().into_bytes()));
        }
        if !myself.human_nodename.is_empty() {
            extensions.push(Extension::HumanNodename(myself.human_nodename.clone().into_bytes()));
        }
        let addresses = &myself.client_addresses;
        for (family, address) in [(Family::Ipv4, &addresses.ipv4), (Family::Ipv6, &addresses.ipv6)] {
            if !address.is_empty() {
                extensions.push(Extension::ClientAddress(family, address.clone().into_bytes()));
            }
        }
        // Redis would log a warning for each zone. It is told from Valkey and Ringslot by its lack of light headers.
        let receiver = self.links.get(link).and_then(|link| self.nodes.get(link.node?));
        let is_redis = receiver.is_some_and(|node| node.data_received_ms > 0 && !node.reads_light);
        if !myself.zone.is_empty() && !is_redis {
            extensions.push(Extension::Zone(myself.zone.clone().into_bytes()));
        }
        let blacklisted_nodes = self.blacklisted_nodes(now_ms);
        extensions.extend(
            blacklisted_nodes.into_iter().map(|(node, ttl_s)| Extension::ForgottenNode { node, ttl_s }),
        );
        extensions.push(Extension::ShardId(self.shard_to_tell()));
        extensions
    }
}
