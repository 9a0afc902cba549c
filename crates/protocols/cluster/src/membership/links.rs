//! The TCP links to other nodes: at most one that we made to each node, and one that it made to us (section 3.1).
//!
//! ```text
//!     outbound   Connect -> connecting --handle_connected--> up -> gone
//!                carries our pings and every other message that we begin
//!     inbound    handle_inbound -> of an unknown node --a known node speaks--> its link -> gone
//!                carries only our pongs, and the offsets of `evidence.rs`
//! ```
//!
//! 1. The machine forgets a link that it closes at once, and ignores later events of it.
//! 2. Messages are sent only on links that are up. A message for a link that is still connecting is dropped: the first
//!    ping of the new link says the same.
//! 3. Links of unknown nodes ("strangers") are bounded in number (the oldest is closed) and in the length of their
//!    messages.

use crate::CorePorts;
use crate::membership::nodes::NodeKey;
use crate::wire::packet_reader::PacketReader;
use std::collections::BTreeMap;

/// The name of a link. The machine numbers the links that it makes, and the shell those that it accepts; one bit keeps
/// the two apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(u64);

const OUTBOUND_BIT: u64 = 1 << 63;

impl LinkId {
    /// Returns the name of the `number`th link that the shell has accepted. `number` is below 2^63.
    pub fn inbound(number: u64) -> LinkId {
        LinkId(number & !OUTBOUND_BIT)
    }

    pub(crate) fn outbound(number: u64) -> LinkId {
        LinkId(number | OUTBOUND_BIT)
    }

    /// Whether the machine asked for this link.
    pub fn is_outbound(self) -> bool {
        self.0 & OUTBOUND_BIT != 0
    }

    /// Returns the number, for logs and tables.
    pub fn get(self) -> u64 {
        self.0
    }
}

/// How a link has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkEnd {
    /// The other side has closed it, with TCP's FIN.
    InOrder,
    /// By a reset, or by any other error.
    Broken,
}

/// How many inbound links may be open on which no known node has spoken. A cluster that is joining needs a few; more of
/// them is a port scan or an attack.
pub(crate) const MAX_STRANGERS: usize = 1024;
/// The longest message that we accept from an unknown node: a MEET with as much gossip as its count can express.
pub(crate) const MAX_STRANGER_MESSAGE: usize = 8 << 20;
/// An inbound link carries little but pongs. If this much is unsent, its peer sends pings and never reads.
pub(crate) const MAX_INBOUND_UNSENT: u64 = 64 << 20;

#[derive(Debug, Default)]
pub(crate) struct Link {
    /// The node at the other end. An inbound link has none until a known node has spoken on it, and a probe never.
    pub node: Option<NodeKey>,
    pub up: bool,
    pub created_ms: u64,
    /// The address of the other end, without port.
    pub peer_ip: String,
    /// Our own address on this link.
    pub local_ip: String,
    /// Bytes that the shell has queued and not yet handed to the socket.
    pub unsent: u64,
    pub reader: PacketReader,
    /// How many PINGs and MEETs we have sent on this link, and how many of them are answered.
    pub pings: u64,
    pub pongs: u64,
    /// The ports of our cores as we have told them on this link, and those of the other end (`core_ports.rs`).
    pub core_ports_told: CorePorts,
    pub core_ports_heard: CorePorts,
    /// Whether the other end has told of its copy since its last heartbeat (`copy_messages.rs`).
    pub has_told_copy: bool,
}

impl Link {
    /// Returns a link that we begin to make.
    pub fn outbound(node: Option<NodeKey>, peer_ip: String, now_ms: u64) -> Link {
        Link { node, created_ms: now_ms, peer_ip, ..Link::default() }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Links {
    links: BTreeMap<LinkId, Link>,
    last_id: u64,
}

impl Links {
    pub fn new_id(&mut self) -> LinkId {
        self.last_id += 1;
        LinkId::outbound(self.last_id)
    }

    pub fn insert(&mut self, id: LinkId, link: Link) {
        self.links.insert(id, link);
    }

    pub fn remove(&mut self, id: LinkId) -> Option<Link> {
        self.links.remove(&id)
    }

    pub fn get(&self, id: LinkId) -> Option<&Link> {
        self.links.get(&id)
    }

    pub fn get_mut(&mut self, id: LinkId) -> Option<&mut Link> {
        self.links.get_mut(&id)
    }

    pub fn is_up(&self, id: LinkId) -> bool {
        self.links.get(&id).is_some_and(|link| link.up)
    }

    pub fn iter(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.links.iter().map(|(&id, link)| (id, link))
    }

    /// Returns the oldest link of an unknown node, if there are as many as we allow.
    pub fn stranger_to_evict(&self) -> Option<LinkId> {
        let strangers = || self.iter().filter(|(id, link)| !id.is_outbound() && link.node.is_none());
        if strangers().count() < MAX_STRANGERS {
            return None;
        }
        strangers().min_by_key(|(id, link)| (link.created_ms, *id)).map(|(id, _)| id)
    }
}
