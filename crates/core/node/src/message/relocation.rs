//! What cores tell each other while a connection moves between them. `relocation` has the protocol.

use crate::connection::Connection;
use crate::ids::ConnId;
use cross_core::order::Place;
use state::pushes::subscribers::{Push, Seat};
use std::any::Any;
use std::sync::Arc;

/// A connection on its way to another core.
#[derive(Debug)]
pub struct Newcomer {
    /// The connection, with what the client has sent and is not executed.
    pub connection: Box<Connection>,
    /// The connection's socket, as the shell gave it to [`crate::Core::handle_detached`]. The node does not look at it.
    pub socket: Box<dyn Any + Send>,
}

/// What cores tell each other about a move.
#[derive(Debug)]
pub enum MoveMessage {
    /// To the old core: the move of this connection has ended.
    Arrived(ConnId),
    /// To all cores: put the pushes that you have made into the order. These are the old and new seats of the clients.
    Flush(Arc<[(Seat, Seat)]>),
    /// The answer to [`MoveMessage::Flush`].
    Flushed,
    /// To the new core: the pushes that the old core got for this connection.
    Missed(ConnId, Vec<Missed>),
    /// To the new core: a client of the relays, which only the shell knows.
    Relayed(Box<dyn Any + Send>),
}

/// The way by which a push has come to a core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Via {
    /// The core has made the push, and delivers it at once.
    OwnCore,
    /// An entry of the order, at this place.
    Entry(Place),
    /// The cluster bus.
    Bus,
}

/// A push for a client that is moving.
pub type Missed = (Via, Arc<Push>);
