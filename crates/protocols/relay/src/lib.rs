//! Brings the clients of a plain port to the primary, and to its successor. Pure: the shell has the sockets and the clock.
//!
//! ```text
//!     client --bytes--> relay --RELAY version state, then the bytes--> primary
//!            <--bytes--       <--frames: replies .. state, input, end--
//! ```
//!
//! Each client has a link of its own, and the relay parses no commands. A primary that makes way stops the client between two
//! commands, and sends an [`Account`]. Its own clients get one, too.
//!
//! 1. No byte of a client is sent before the primary has accepted the link. Until then the link has the rights of a node.
//! 2. Bytes are sent a second time only if a whole account has given them back. A link that ends without one ends its client.
//! 3. Each direction stops receiving at [`KEPT`] bytes. For a client that does not read during a hand-over, that is [`MOST_CARRIED`].
//! 4. The commands of a client that has closed go to the primary of that moment, or nowhere. Otherwise a dead worker would take a job.
//! 5. A silent link ends when its node is not known as the primary any more, also if no successor is known.
//!
//! Not here: what a state says (`commands`), and when a client leaves its node (`node`).

mod absent;
mod client;
pub mod frames;
mod greeting;
mod links;
mod relays;
mod side;
#[cfg(test)]
mod tests;

pub use greeting::{Greeting, Purpose};
pub use relays::{MovingClient, Relays};

use std::net::SocketAddr;

/// The error with which a node says that it is not the primary.
const NOT_NOW: &str = "TRYAGAIN";
/// The bytes that wait in one direction before receiving stops.
pub const KEPT: usize = 64 << 10;
/// The most bytes of an account. A client with a longer one is closed.
pub const MOST_CARRIED: usize = 16 << 20;

/// The shell's name of a socket.
pub type Conn = u64;

/// All that another node needs to go on with a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// The client's session.
    pub state: Vec<u8>,
    /// What the client has sent, and has not run.
    pub input: Vec<u8>,
    /// Whether the client subscribes to something. The successor's writes wait for it.
    pub listens: bool,
    /// Whether no command of the client has run, so that an error may greet it.
    pub is_new: bool,
    /// Whether the other side has closed its sending side.
    pub has_ended: bool,
}

/// Where clients are served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Route {
    /// No primary is known. Clients wait.
    #[default]
    Nowhere,
    /// On this node.
    Here,
    /// On the node with this host and port.
    At(String, u16),
    /// No node can serve them, and waiting does not help.
    Refused,
}

/// Why no link was made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The primary cannot be reached, for this reason.
    Unreachable(String),
    /// The primary has sent this error.
    Refused(String),
}

/// What the shell has to do.
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send these bytes, and answer with [`Relays::handle_sent`]. That is urgent if the flag is set.
    Send(Conn, Vec<u8>, bool),
    /// Stop receiving (`true`), or receive again.
    Pause(Conn, bool),
    /// Close the sending side.
    EndSending(Conn),
    /// Close the socket.
    Close(Conn),
    /// Connect to this host and port, log in, and answer with [`Relays::handle_dialed`] under this ticket. Use the given local
    /// address if it can be had.
    Dial(u64, String, u16, Option<SocketAddr>),
    /// Tell this node that so many subscribers of its former primary will not come.
    Absent(u32),
    /// Give this client to the node's core.
    Serve(Conn, Box<Account>),
    /// Write a warning to the log.
    Warn(String),
}
