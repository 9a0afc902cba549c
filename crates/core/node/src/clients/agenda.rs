//! The connections for which a core has work: commands to run, or replies to send.

use crate::clients::ending::free_buffer;
use crate::connection::Connection;
use crate::ids::ConnId;
use crate::message::batch::Batch;
use engine::Engine;
use std::collections::VecDeque;

/// Two lists of connections. Some of them may have ended meanwhile.
#[derive(Debug, Default)]
pub(crate) struct Agenda {
    /// The connections whose input runs at the end of the turn.
    pub runnable: VecDeque<ConnId>,
    /// The connections with replies that the shell can take.
    pub replying: Vec<ConnId>,
    /// The batches that put back the pops of connections that have ended. A turn may be sealed by then.
    pub put_backs: VecDeque<Box<Batch>>,
}

impl Agenda {
    /// Has the input of a connection run at the end of the turn.
    pub fn make_runnable(&mut self, connection: &mut Connection) {
        if !connection.runnable {
            connection.runnable = true;
            self.runnable.push_back(connection.id);
        }
    }

    /// Has the replies of a connection sent, or drops them if its client is gone.
    pub fn note_replies(&mut self, connection: &mut Connection, engine: &mut Engine) {
        if connection.stage.is_gone() {
            let (replies, _) = connection.out.take_segments().into_parts();
            free_buffer(replies, engine);
        } else if connection.in_flight > 0 {
            connection.has_later_replies = true;
        } else if !connection.has_replies && !connection.out.is_empty() {
            connection.has_replies = true;
            self.replying.push(connection.id);
        }
    }
}
