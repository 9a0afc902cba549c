//! The flags of nodes and of messages, as the protocol has them (sections 1.3 and 1.4). The machine itself keeps a
//! node's role and health in types of their own, and makes these flags only for messages and texts.

/// What the sender knows of a node. Headers and gossip have these flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeFlags(pub u16);

impl NodeFlags {
    /// The node is a primary.
    pub const MASTER: NodeFlags = NodeFlags(0x001);
    /// The node is a replica.
    pub const SLAVE: NodeFlags = NodeFlags(0x002);
    /// The sender suspects the node.
    pub const PFAIL: NodeFlags = NodeFlags(0x004);
    /// A majority has agreed that the node has failed.
    pub const FAIL: NodeFlags = NodeFlags(0x008);
    /// The node is the sender itself.
    pub const MYSELF: NodeFlags = NodeFlags(0x010);
    /// The sender does not know the node's true name yet.
    pub const HANDSHAKE: NodeFlags = NodeFlags(0x020);
    /// The sender does not know the node's address.
    pub const NOADDR: NodeFlags = NodeFlags(0x040);
    /// The sender has to send a MEET to the node.
    pub const MEET: NodeFlags = NodeFlags(0x080);
    /// The node is a primary that has, or had, replicas.
    pub const MIGRATE_TO: NodeFlags = NodeFlags(0x100);
    /// The node never stands for election.
    pub const NOFAILOVER: NodeFlags = NodeFlags(0x200);
    /// The node reads publications with light headers (Valkey 8). Only headers have this flag.
    pub const LIGHT: NodeFlags = NodeFlags(0x800);

    /// The names in nodes.conf and CLUSTER NODES, in the order in which they are written.
    pub const NAMES: [(NodeFlags, &'static str); 8] = [
        (NodeFlags::MYSELF, "myself"),
        (NodeFlags::MASTER, "master"),
        (NodeFlags::SLAVE, "slave"),
        (NodeFlags::PFAIL, "fail?"),
        (NodeFlags::FAIL, "fail"),
        (NodeFlags::HANDSHAKE, "handshake"),
        (NodeFlags::NOADDR, "noaddr"),
        (NodeFlags::NOFAILOVER, "nofailover"),
    ];

    /// Returns whether every flag of `other` is set.
    pub fn has(self, other: NodeFlags) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns whether any flag of `other` is set.
    pub fn any(self, other: NodeFlags) -> bool {
        self.0 & other.0 != 0
    }

    /// Returns these flags and those of `other`.
    #[must_use]
    pub const fn with(self, other: NodeFlags) -> NodeFlags {
        NodeFlags(self.0 | other.0)
    }

    /// Adds the flags of `other` if `condition` is true.
    #[must_use]
    pub fn with_if(self, condition: bool, other: NodeFlags) -> NodeFlags {
        if condition { self.with(other) } else { self }
    }

    /// Returns these flags without those of `other`.
    #[must_use]
    pub const fn without(self, other: NodeFlags) -> NodeFlags {
        NodeFlags(self.0 & !other.0)
    }

    /// Returns the names of the flags, joined by commas, or `noflags` if there are none.
    pub fn names(self) -> String {
        let names: Vec<&str> =
            NodeFlags::NAMES.iter().filter(|(flag, _)| self.has(*flag)).map(|&(_, name)| name).collect();
        if names.is_empty() { "noflags".to_owned() } else { names.join(",") }
    }
}

/// Flags of a single message: the first of the header's three `mflags` bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MessageFlags(pub u8);

impl MessageFlags {
    /// The sender is a primary that has paused its clients for a manual failover. Its offset is final.
    pub const PAUSED: MessageFlags = MessageFlags(0x01);
    /// The sender asks for votes although its primary is up, for a manual failover.
    pub const FORCEACK: MessageFlags = MessageFlags(0x02);
    /// The message has extensions after the gossip.
    pub const EXT_DATA: MessageFlags = MessageFlags(0x04);
    /// Ringslot only: the sender has `cluster-fast-failover yes`. On FAIL it says that the node has crashed, and need not have
    /// been silent for the node timeout. Other servers ignore this flag.
    pub const NOTICES_CRASHES: MessageFlags = MessageFlags(0x80);

    /// Returns whether every flag of `other` is set.
    pub fn has(self, other: MessageFlags) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns these flags and those of `other`.
    #[must_use]
    pub fn with(self, other: MessageFlags) -> MessageFlags {
        MessageFlags(self.0 | other.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stand_in_the_order_of_redis() {
        assert_eq!(NodeFlags(0x3ff).names(), "myself,master,slave,fail?,fail,handshake,noaddr,nofailover");
        assert_eq!(NodeFlags(0x180).names(), "noflags");
    }
}
