//! What a core asks of its shell, beside sending replies and messages.

use crate::ids::ConnId;
use crate::message::relocation::Newcomer;
use cluster::LogLevel;
use commands::report::Report;
use replication::sync::Shown;
use resp::{Reply, Segments};

/// A request to the shell.
#[derive(Debug)]
pub enum Output {
    /// Receive nothing more of this connection.
    PauseReceive(ConnId),
    /// Receive again.
    ResumeReceive(ConnId),
    /// Receive more of a big value straight into the buffer `received`, until that has `whole` bytes.
    ReceiveBig {
        /// Whose.
        conn: ConnId,
        /// The part that has come already.
        received: Vec<u8>,
        /// How long the buffer is to become.
        whole: usize,
    },
    /// The buffer budget has become tight, or is not any more. Meanwhile, receive little of each connection in a turn, and keep no
    /// freed buffers.
    ShortOfMemory(bool),
    /// Take no new connections.
    PauseAccept,
    /// Take new connections again.
    ResumeAccept,
    /// The next send of this connection is its last. The client should learn of the end together with these bytes.
    EndWithSend(ConnId),
    /// Close this connection; nothing more is heard of it.
    Close(ConnId),
    /// Give this connection to the control plane, which feeds replicas, with the bytes that were received and not read.
    HandOver {
        /// Which.
        conn: ConnId,
        /// Bytes that the client sent after its last command.
        received: Vec<u8>,
    },
    /// Take this connection's socket out of the ring for another core, and give it to [`crate::Core::handle_detached`].
    Detach(ConnId),
    /// Receive on this socket, which another core's shell has detached, and tell [`crate::Core::handle_adopted`] the
    /// connection's new name.
    Adopt(Box<Newcomer>),
    /// Go on relaying this client, which another core's shell has given to [`crate::Core::send_relayed`].
    AdoptRelayed(Box<dyn std::any::Any + Send>),
    /// Say how many bytes have passed on this connection, by [`crate::Core::handle_moved`].
    AskMoved(ConnId),
    /// Give this to the admin port, which has asked under this ticket ([`crate::Core::handle_inquiry`]).
    Answer(u64, Box<Answer>),
    /// Write this line to the log.
    Log(LogLevel, String),
    /// Hold this core for so long (DEBUG SLEEP), microseconds.
    Sleep(u64),
}

/// Replies and pushes of one connection, to be sent in one piece.
#[derive(Debug)]
pub struct Replies {
    /// The connection.
    pub conn: ConnId,
    /// The bytes.
    pub segments: Segments,
    /// Whether something waits for the end of the send, so that the shell must tell of it promptly.
    pub is_awaited: bool,
    /// What has to be confirmed before they leave (sync commit).
    pub shown: Shown,
    /// Whether they have popped elements. Then they leave only if [`crate::Core::release_pops`] allows it.
    pub has_pops: bool,
    /// Whether they go to another node, which relays them.
    pub is_relayed: bool,
    /// Whether they are the first that go to that node on this connection.
    pub begins_relay: bool,
}

/// The answer to an [`crate::Inquiry`].
#[derive(Debug)]
pub enum Answer {
    /// The replies, one after the other.
    Replies(Reply),
    /// The node's report.
    Report(Report),
}
