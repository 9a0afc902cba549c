//! The codes of error replies, and which of them pass.

/// The code of the reply that stands for a broken connection. The command may have run.
pub const LOST: &str = "LOST";
/// The code of the reply that stands for a database which the node does not have.
pub const NO_DATABASE: &str = "NODATABASE";
/// Codes that concern one slot while it moves.
const OF_SLOT: [&str; 2] = ["ASK", "TRYAGAIN"];
/// Codes after which the nodes have to be asked for their roles and slots again.
const OF_NODE: [&str; 11] = [
    LOST,
    "MOVED",
    "REDIRECT",
    "READONLY",
    "CLUSTERDOWN",
    "MASTERDOWN",
    "LOADING",
    "BUSY",
    "NOREPLICAS",
    "MISCONF",
    "UNBLOCKED",
];

/// Returns the first word of an error reply.
pub fn code(error: &str) -> &str {
    error.split(' ').next().unwrap_or_default()
}

/// Returns whether the same command may succeed later.
pub fn is_passing(error: &str) -> bool {
    concerns_node(error) || OF_SLOT.contains(&code(error))
}

/// Returns whether an error reply shows that the node has changed, or is in trouble.
pub fn concerns_node(error: &str) -> bool {
    OF_NODE.contains(&code(error))
}
