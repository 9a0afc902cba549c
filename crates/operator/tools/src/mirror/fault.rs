//! What goes wrong, and whether the mirror can outlast it.

use crate::terminal::printable_message;
use std::error::Error;
use std::fmt::Display;
use std::io;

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

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// The mirror waits and tries again, as during a failover.
    #[error("{0}")]
    Passing(String),
    /// The mirror stops.
    #[error("{0}")]
    Fatal(String),
}

pub type Step<T = ()> = Result<T, Fault>;

impl Fault {
    /// Returns the fault for an error reply. `what` says what has failed.
    pub fn of_reply(what: impl Display, error: &str) -> Fault {
        // Some errors quote the arguments, which are the data of users.
        let reason = error.split(", with args").next().unwrap_or_default();
        let text = format!("{what}: {}", printable_message(reason));
        match is_passing(error) {
            true => Fault::Passing(text),
            false => Fault::Fatal(text),
        }
    }
}

/// The errors of connections.
impl From<Box<dyn Error>> for Fault {
    fn from(error: Box<dyn Error>) -> Fault {
        Fault::Passing(error.to_string())
    }
}

/// The errors of temporary files.
impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Fault {
        Fault::Fatal(format!("cannot use a temporary file: {error}. Name another place with --spool-dir."))
    }
}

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
