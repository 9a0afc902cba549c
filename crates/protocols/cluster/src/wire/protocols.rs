//! The protocols between Ringslot nodes. Each travels in MODULE messages to a module of its name.
//!
//! Redis and Valkey have no such modules, and ignore the messages. Each payload begins with its version. A message of another
//! version, or one that cannot be read, is ignored.

use crate::failover::copy_messages::CopyMessage;
use crate::failover::stopped::StoppedMessage;
use crate::membership::loads::Loads;
use crate::membership::reports::Report;
use crate::moves::{atomic_slots, notices, open_slots};
use crate::wire::codec::Body;
use crate::{CorePorts, forming, sync, voters};

/// A protocol between Ringslot nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Notices for clients about slots that move.
    Notice,
    /// The open slots of a primary, for its replicas.
    OpenSlots,
    /// The slots of a primary's atomic migrations, for its replicas.
    AtomicSlots,
    /// The ports of a node's cores.
    CorePorts,
    /// The users of `acl-cluster`.
    Users,
    /// The status of a node while a cluster forms itself.
    Status,
    /// The requests of a shard that grows.
    Growth,
    /// The records of sync commit.
    Sync,
    /// Hand-overs of slots with sync commit.
    Transfer,
    /// The voters of a small cluster.
    Voters,
    /// Where a node runs, and what it has under way.
    Report,
    /// The directives and libraries of `config-cluster`.
    Settings,
    /// The definitions of indexes.
    Indexes,
    /// Where a node's copy of the data stands, for the other nodes of its shard.
    Copy,
    /// The user `default`, for a node that lacks the password of its cluster.
    Lockdown,
    /// That a node loads its data.
    Loads,
    /// The Redis and Valkey replicas that a primary has stopped.
    Stopped,
}

impl Protocol {
    /// All protocols.
    pub const ALL: [Protocol; 17] = {
        use Protocol::*;
        [
            Notice,
            OpenSlots,
            AtomicSlots,
            CorePorts,
            Users,
            Status,
            Growth,
            Sync,
            Transfer,
            Voters,
            Report,
            Settings,
            Indexes,
            Copy,
            Lockdown,
            Loads,
            Stopped,
        ]
    };

    /// Returns the name of the module to which the messages are addressed.
    pub fn module(self) -> [u8; 8] {
        *match self {
            Protocol::Notice => b"RINGSLOT",
            Protocol::OpenSlots => b"RINGOPEN",
            Protocol::AtomicSlots => b"RINGMOVE",
            Protocol::CorePorts => b"RINGPORT",
            Protocol::Users => b"RINGUSER",
            Protocol::Status => b"RINGFORM",
            Protocol::Growth => b"RINGGROW",
            Protocol::Sync => b"RINGSYNC",
            Protocol::Transfer => b"RINGDEED",
            Protocol::Voters => b"RINGVOTE",
            Protocol::Report => b"RINGSELF",
            Protocol::Settings => b"RINGCONF",
            Protocol::Indexes => b"RINGINDX",
            Protocol::Copy => b"RINGCOPY",
            Protocol::Lockdown => b"RINGLOCK",
            Protocol::Loads => b"RINGLOAD",
            Protocol::Stopped => b"RINGSTOP",
        }
    }
}

/// A message of the [`Protocol`] with the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ModuleMessage {
    Notice(notices::Message),
    OpenSlots(open_slots::Moves),
    AtomicSlots(Box<atomic_slots::Message>),
    CorePorts(CorePorts),
    /// Only the shell can read these four.
    Users(Vec<u8>),
    Settings(Vec<u8>),
    Indexes(Vec<u8>),
    Lockdown(Vec<u8>),
    Status(forming::Status),
    Growth(forming::GrowthMessage),
    Sync(sync::Message),
    Transfer(sync::TransferMessage),
    Voters(voters::Message),
    Report(Report),
    Copy(CopyMessage),
    Loads(Loads),
    Stopped(StoppedMessage),
}

impl ModuleMessage {
    pub fn decode(module: [u8; 8], payload: Vec<u8>) -> Option<ModuleMessage> {
        Some(match Protocol::ALL.into_iter().find(|protocol| protocol.module() == module)? {
            Protocol::Notice => Self::Notice(notices::Message::decode(&payload)?),
            Protocol::OpenSlots => Self::OpenSlots(open_slots::Moves::decode(&payload)?),
            Protocol::AtomicSlots => Self::AtomicSlots(Box::new(atomic_slots::Message::decode(&payload)?)),
            Protocol::CorePorts => Self::CorePorts(CorePorts::decode(&payload)),
            Protocol::Users => Self::Users(payload),
            Protocol::Settings => Self::Settings(payload),
            Protocol::Indexes => Self::Indexes(payload),
            Protocol::Lockdown => Self::Lockdown(payload),
            Protocol::Status => Self::Status(forming::Status::decode(&payload)?),
            Protocol::Growth => Self::Growth(forming::GrowthMessage::decode(&payload)?),
            Protocol::Sync => Self::Sync(sync::Message::decode(&payload)?),
            Protocol::Transfer => Self::Transfer(sync::TransferMessage::decode(&payload)?),
            Protocol::Voters => Self::Voters(voters::Message::decode(&payload)?),
            Protocol::Copy => Self::Copy(CopyMessage::decode(&payload)?),
            Protocol::Loads => Self::Loads(Loads::decode(&payload)?),
            Protocol::Stopped => Self::Stopped(StoppedMessage::decode(&payload)?),
            Protocol::Report => Self::Report(Report::decode(&payload)?),
        })
    }

    pub fn into_body(self) -> Body {
        let (protocol, payload) = match self {
            Self::Notice(message) => (Protocol::Notice, message.encode()),
            Self::OpenSlots(moves) => (Protocol::OpenSlots, moves.encode()),
            Self::AtomicSlots(message) => (Protocol::AtomicSlots, message.encode()),
            Self::CorePorts(ports) => (Protocol::CorePorts, ports.encode()),
            Self::Users(payload) => (Protocol::Users, payload),
            Self::Settings(payload) => (Protocol::Settings, payload),
            Self::Indexes(payload) => (Protocol::Indexes, payload),
            Self::Lockdown(payload) => (Protocol::Lockdown, payload),
            Self::Status(status) => (Protocol::Status, status.encode()),
            Self::Growth(message) => (Protocol::Growth, message.encode()),
            Self::Sync(message) => (Protocol::Sync, message.encode()),
            Self::Transfer(message) => (Protocol::Transfer, message.encode()),
            Self::Voters(message) => (Protocol::Voters, message.encode()),
            Self::Copy(message) => (Protocol::Copy, message.encode()),
            Self::Loads(loads) => (Protocol::Loads, loads.encode()),
            Self::Stopped(message) => (Protocol::Stopped, message.encode()),
            Self::Report(report) => (Protocol::Report, report.encode()),
        };
        Body::Module { id: protocol.module(), kind: 0, payload }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_on_the_bus_lists_each_protocol() {
        let page =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/internals/cluster-bus.md"));
        let listed: Vec<&[u8]> = page
            .lines()
            .filter_map(|line| line.strip_prefix("| MODULE to `"))
            .map(|rest| &rest.as_bytes()[..8])
            .collect();
        assert_eq!(listed, Protocol::ALL.map(Protocol::module));
    }
}
