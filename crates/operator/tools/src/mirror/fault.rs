//! What goes wrong, and whether the mirror can outlast it.

use crate::error_codes::is_passing;
use crate::terminal::printable_message;
use std::error::Error;
use std::fmt::Display;
use std::io;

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
