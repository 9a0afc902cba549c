//! The errors of the plain port and of RELAY.

use super::{CommandError, fixed};

impl CommandError {
    /// A client of a plain port sends a command that is about one node.
    pub fn not_on_plain_port() -> CommandError {
        fixed("ERR This command is not allowed on the plain port. Use the ordinary port of a node")
    }

    /// A client comes to a plain port while several shards have slots.
    pub fn plain_port_with_shards() -> CommandError {
        fixed("ERR plain-port needs a cluster of one shard, and this one has several")
    }

    /// RELAY is sent to a node without a plain port.
    pub fn relay_without_port() -> CommandError {
        fixed("ERR RELAY needs plain-port or tls-plain-port on this node")
    }

    /// RELAY is sent by a user that is not that of the nodes.
    pub fn relay_of_stranger() -> CommandError {
        fixed(
            "NOPERM RELAY is for the user of masteruser. Without that, it is for a default user that may do everything",
        )
    }

    /// RELAY is sent to a node that does not serve.
    pub fn relay_to_replica() -> CommandError {
        fixed("TRYAGAIN This node does not serve as the primary")
    }

    /// RELAY names a node that is unknown here, or in state PFAIL or FAIL.
    pub fn relay_is_lost() -> CommandError {
        fixed("TRYAGAIN This node does not reach the relay on the cluster bus")
    }

    /// RELAY has an unknown version, or a state that cannot be read.
    pub fn bad_relay_state() -> CommandError {
        fixed("ERR RELAY has a state that this node cannot read")
    }

    /// The client of RELAY has a user, a channel or a database that it cannot have here.
    pub fn relay_state_is_unfit() -> CommandError {
        fixed("ERR The user of the client does not exist here or lacks a right, or its database is missing")
    }

    /// The client of RELAY subscribes to something, and writes have gone on without it.
    pub fn listener_is_late() -> CommandError {
        fixed("ERR The subscriber may have missed messages")
    }
}
