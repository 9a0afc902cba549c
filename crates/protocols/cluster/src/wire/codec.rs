//! The messages of the bus (section 1).
//!
//! ```text
//!     full    | header 2256 | gossip 104 * count | extensions, 8-byte multiples |   PING PONG MEET
//!             | header 2256 | body by type                                      |   all others
//!     light   | header 16   | u32 channel len | u32 message len | both          |   PUBLISH, Valkey 8 only
//! ```
//!
//! 1. All numbers are big endian. The id of a module is opaque bytes.
//! 2. `totlen` is checked: a message whose length is not exactly what its type and counts demand is dropped, and its
//!    link kept ([`DecodeError`], rules 1.7.2 to 1.7.4). The [`packet_reader`](crate::wire::packet_reader) finds the errors
//!    that end a link: a wrong signature or an impossible length (1.7.1, 1.7.5).
//! 3. Decoding never panics and allocates no more than the length of its input.
//! 4. Decoding a message and encoding it again gives the same bytes, except for padding and unused fields, which become
//!    zero.
//!
//! A name field that does not hold a valid name is `None` from here on, so no other code need check names.
//!
//! This file has the types of messages. `codec/decode.rs` reads them, and `codec/encode.rs` writes them.

mod decode;
mod encode;

pub(crate) use decode::is_light;
pub use decode::kind_of;

use crate::{Family, MessageFlags, NodeFlags, NodeId, ShardId};
use slot::SlotSet;

/// The length of a full header. Every message has one, except those with a light header.
pub const HEADER_LEN: usize = 2256;
/// The length of a light header.
pub const LIGHT_HEADER_LEN: usize = 16;
/// The length of a gossip entry.
pub const GOSSIP_LEN: usize = 104;
/// The first bytes of every message.
pub const SIGNATURE: &[u8; 4] = b"RCmb";

const VERSION: u16 = 1;
const LIGHT_BIT: u16 = 0x8000;
const IP_LEN: usize = 46;
const BITMAP_LEN: usize = 2048;
const EXTENSION_HEADER_LEN: usize = 8;

/// Where the fields of the full header are (1.1).
mod at {
    pub const TOTLEN: usize = 4;
    pub const VERSION: usize = 8;
    pub const PORT: usize = 10;
    pub const TYPE: usize = 12;
    pub const COUNT: usize = 14;
    pub const CURRENT_EPOCH: usize = 16;
    pub const CONFIG_EPOCH: usize = 24;
    pub const OFFSET: usize = 32;
    pub const SENDER: usize = 40;
    pub const MYSLOTS: usize = 80;
    pub const SLAVEOF: usize = 2128;
    pub const MYIP: usize = 2168;
    pub const EXTENSIONS: usize = 2214;
    pub const PPORT: usize = 2246;
    pub const CPORT: usize = 2248;
    pub const FLAGS: usize = 2250;
    pub const STATE: usize = 2252;
    pub const MFLAGS: usize = 2253;
}

/// The numbers of the message types (1.2).
pub mod kind {
    #![allow(missing_docs)]
    pub const PING: u16 = 0;
    pub const PONG: u16 = 1;
    pub const MEET: u16 = 2;
    pub const FAIL: u16 = 3;
    pub const PUBLISH: u16 = 4;
    pub const AUTH_REQUEST: u16 = 5;
    pub const AUTH_ACK: u16 = 6;
    pub const UPDATE: u16 = 7;
    pub const MFSTART: u16 = 8;
    pub const MODULE: u16 = 9;
    pub const PUBLISHSHARD: u16 = 10;
    /// How many types there are.
    pub const COUNT: usize = 11;

    /// The names in CLUSTER INFO, by number.
    pub const NAMES: [&str; COUNT] = [
        "ping",
        "pong",
        "meet",
        "fail",
        "publish",
        "auth-req",
        "auth-ack",
        "update",
        "mfstart",
        "module",
        "publishshard",
    ];
}

/// The contents of one frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Packet {
    /// A message whose header tells everything about its sender.
    Full(Box<Message>),
    /// A message with a light header. Only its link tells which node has sent it.
    Light(Publication, Recipients),
}

/// A message with a full header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// Facts about the sender.
    pub header: Header,
    /// The contents, by type.
    pub body: Body,
}

/// What every full message tells about its sender (1.1).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The highest epoch that the sender knows.
    pub current_epoch: u64,
    /// The version of the claim to `slots`.
    pub config_epoch: u64,
    /// The sender's replication offset.
    pub offset: u64,
    /// The sender's name, or `None` if the field holds no valid name.
    pub sender: Option<NodeId>,
    /// The slots of the sender; from a replica, those of its primary.
    pub slots: SlotSet,
    /// The role that the sender says it has.
    pub role: ClaimedRole,
    /// The address that the sender wants to be known by. If it is empty, use that of its socket.
    pub ip: Vec<u8>,
    /// The sender's client port: that for TLS if the bus runs over TLS, and otherwise the unencrypted one.
    pub port: u16,
    /// The sender's other client port, or 0.
    pub other_port: u16,
    /// The sender's bus port.
    pub bus_port: u16,
    /// The sender's flags.
    pub flags: NodeFlags,
    /// Whether the sender thinks that the cluster is down.
    pub state_is_fail: bool,
    /// The flags of this message.
    pub message_flags: MessageFlags,
}

/// The role in the `slaveof` field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimedRole {
    /// The field is all zeros.
    Primary,
    /// The field holds something else.
    Replica {
        /// The name of the primary, or `None` if the field holds no valid name.
        of: Option<NodeId>,
    },
}

/// The contents of a message, by type (1.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Asks whether the node is alive.
    Ping(Heartbeat),
    /// Answers a ping or a MEET.
    Pong(Heartbeat),
    /// Asks the node to add the sender to its cluster.
    Meet(Heartbeat),
    /// Tells that a majority has found this node failed.
    Fail(Option<NodeId>),
    /// A published message for the subscribers at other nodes.
    Publish(Publication, Recipients),
    /// Asks for a vote.
    AuthRequest,
    /// Grants a vote.
    AuthAck,
    /// Tells the receiver that a claim which it has sent is out of date, and gives the newer claim.
    Update {
        /// The version of the newer claim.
        config_epoch: u64,
        /// The node that makes the claim.
        node: Option<NodeId>,
        /// The claimed slots.
        slots: Box<SlotSet>,
    },
    /// A replica asks its primary to pause writes and hand over.
    ManualFailoverStart,
    /// A message between the modules of two nodes.
    Module {
        /// The module's id.
        id: [u8; 8],
        /// The module's own message type.
        kind: u8,
        /// The data of the module.
        payload: Vec<u8>,
    },
    /// A type that this version does not know. Only its header is used.
    Unknown {
        /// The number of the type.
        kind: u16,
        /// The bytes after the header.
        body: Vec<u8>,
    },
}

/// The nodes that a publication is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recipients {
    /// All nodes of the cluster.
    Cluster,
    /// The nodes of one shard.
    Shard,
}

/// A message that a client has published to a channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publication {
    /// The channel.
    pub channel: Vec<u8>,
    /// The message.
    pub message: Vec<u8>,
}

/// The contents of PING, PONG and MEET.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    /// What the sender knows of other nodes. It is empty if any entry was malformed (1.7.4).
    pub gossip: Vec<GossipEntry>,
    /// How many entries were dropped because one was malformed.
    pub gossip_dropped: u16,
    /// More facts about the sender.
    pub extensions: Vec<Extension>,
}

/// What the sender knows of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipEntry {
    /// The node's name.
    pub node: NodeId,
    /// When the sender sent a ping that is still unanswered, in unix seconds; 0 if there is none.
    pub ping_sent_s: u32,
    /// When the sender received the last pong, in unix seconds.
    pub pong_received_s: u32,
    /// The node's address.
    pub ip: Vec<u8>,
    /// The node's client port, of the same kind as in the header.
    pub port: u16,
    /// The node's bus port.
    pub bus_port: u16,
    /// The node's flags, as the sender sees them.
    pub flags: NodeFlags,
    /// The node's other client port, or 0.
    pub other_port: u16,
}

/// A fact about the sender for which the header has no field (1.5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Extension {
    /// Type 0: the sender's host name.
    Hostname(Vec<u8>),
    /// Type 1: the sender's name for people.
    HumanNodename(Vec<u8>),
    /// Type 2: an operator has removed this node. The receiver shall not add it again because of gossip.
    ForgottenNode {
        /// The removed node.
        node: NodeId,
        /// For how many seconds gossip may not add the node.
        ttl_s: u64,
    },
    /// Type 3: the sender's shard.
    ShardId(ShardId),
    /// Types 4 and 5: the sender's address for clients that come by IPv4, or by IPv6.
    ClientAddress(Family, Vec<u8>),
    /// Type 8: the sender's availability zone.
    Zone(Vec<u8>),
    /// Another type, or one of those above with unexpected contents.
    Unknown {
        /// The number of the type.
        kind: u16,
        /// The data, with its padding.
        data: Vec<u8>,
    },
}

/// Why a whole frame is not a message. The frame is dropped, and its link kept (1.7.2 to 1.7.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The frame is shorter than its header, or `totlen` is not its length. The packet reader lets no such frame
    /// through.
    #[error("a packet of {0} bytes holds no message")]
    Frame(usize),
    /// The message has another version of the protocol.
    #[error("version {0} of the protocol is not understood")]
    Version(u16),
    /// The message does not have the length that its type and counts demand.
    #[error("type {kind} of length {found}, expected {expected}")]
    Length {
        /// The type of the message.
        kind: u16,
        /// The length it should have.
        expected: u64,
        /// The length that it has.
        found: usize,
    },
    /// An extension's length is below 8 or no multiple of it.
    #[error("an extension of {0} bytes is not padded properly")]
    ExtensionPadding(u32),
    /// An extension reaches beyond the message.
    #[error("an extension of {0} bytes exceeds the message")]
    ExtensionOverrun(u32),
    /// A message has a light header, and its type cannot.
    #[error("type {0} cannot have a light header")]
    LightType(u16),
}

impl Body {
    /// Returns the number of the message type.
    pub fn kind(&self) -> u16 {
        match self {
            Body::Ping(_) => kind::PING,
            Body::Pong(_) => kind::PONG,
            Body::Meet(_) => kind::MEET,
            Body::Fail(_) => kind::FAIL,
            Body::Publish(_, recipients) => publish_kind(*recipients),
            Body::AuthRequest => kind::AUTH_REQUEST,
            Body::AuthAck => kind::AUTH_ACK,
            Body::Update { .. } => kind::UPDATE,
            Body::ManualFailoverStart => kind::MFSTART,
            Body::Module { .. } => kind::MODULE,
            Body::Unknown { kind, .. } => *kind,
        }
    }
}

impl Extension {
    /// Returns the number of the extension type.
    pub fn kind(&self) -> u16 {
        match self {
            Extension::Hostname(_) => 0,
            Extension::HumanNodename(_) => 1,
            Extension::ForgottenNode { .. } => 2,
            Extension::ShardId(_) => 3,
            Extension::ClientAddress(Family::Ipv4, _) => 4,
            Extension::ClientAddress(Family::Ipv6, _) => 5,
            Extension::Zone(_) => 8,
            Extension::Unknown { kind, .. } => *kind,
        }
    }
}

fn publish_kind(recipients: Recipients) -> u16 {
    match recipients {
        Recipients::Cluster => kind::PUBLISH,
        Recipients::Shard => kind::PUBLISHSHARD,
    }
}

#[cfg(test)]
mod tests;
