//! The TLS connections of one core, between the ring and the node. The ring sees cipher text only, and the node cleartext.
//!
//! ```text
//!     accepted on a TLS port --> Handshakes --done--> Links: the node hears of the client --> closed, or handed over
//!                                    '--failed, too slow, too many--> a line in the log
//! ```
//!
//! 1. The node knows nothing of a client before its handshake is done and the last message of that has been sent. From then on
//!    only replies and the closing record are sent, so the ring has a send under way only if the node has one.
//! 2. A link leaves the core together with its socket.
//!
//! Not here: what the node is told, and when (`app/encryption.rs`).

mod handshakes;
mod link;
mod review;

pub use handshakes::{Done, Handshakes};
pub use link::{End, Link};

use resp::Segments;
use review::Review;
use runtime::data::{ConnId, Io};

/// Buffers for cipher text are kept for the next replies: so many, of this size at most.
const SPARE_BUFFERS: usize = 256;
const SPARE_BYTES: usize = 20 << 10;

/// The links of a core, by the slots of their connections. Without TLS the table stays empty.
#[derive(Default)]
pub struct Links {
    table: Vec<Option<(ConnId, Box<Link>)>>,
    spare: Vec<Vec<u8>>,
    review: Review,
}

impl Links {
    /// Returns the link of a connection, if it is one with TLS.
    #[inline]
    pub fn get(&mut self, conn: ConnId) -> Option<&mut Link> {
        let (owner, link) = self.table.get_mut(conn.slot())?.as_mut()?;
        (*owner == conn).then_some(link)
    }

    pub fn insert(&mut self, conn: ConnId, link: Box<Link>) {
        if self.table.len() <= conn.slot() {
            self.table.resize_with(conn.slot() + 1, || None);
        }
        // The link may have been in its handshake, or between two cores, while the CAs changed.
        if link.session.is_in_doubt() {
            self.review.begin_at(conn.slot());
        }
        self.table[conn.slot()] = Some((conn, link));
    }

    pub fn remove(&mut self, conn: ConnId) -> Option<Box<Link>> {
        self.table.get_mut(conn.slot())?.take_if(|(owner, _)| *owner == conn).map(|(_, link)| link)
    }

    /// Begins to send replies on a connection that has a link.
    #[inline(never)]
    pub fn send(&mut self, io: &mut dyn Io, conn: ConnId, replies: Segments, awaited: bool) {
        let buffer = self.spare.pop().unwrap_or_default();
        if let Some(link) = self.get(conn) {
            link.send(io, conn, replies, awaited, buffer);
        }
    }

    /// Goes on after the ring has sent `buffer`. When all replies are out, returns the buffer in which the node gave them.
    pub fn handle_sent(&mut self, io: &mut dyn Io, conn: ConnId, buffer: Vec<u8>) -> Option<Vec<u8>> {
        let link = self.get(conn)?;
        let Some(replies) = link.take_sent() else {
            link.send_step(io, conn, buffer);
            return None;
        };
        if self.spare.len() < SPARE_BUFFERS && buffer.capacity() <= SPARE_BYTES {
            self.spare.push(buffer);
        }
        Some(replies)
    }
}
