//! One socket of a relay, and what all of them share: the outputs and spare buffers.

use crate::{Conn, Output};
use std::collections::VecDeque;

/// Buffers are kept for the next bytes: so many, of this size at most.
const SPARE_BUFFERS: usize = 256;
const SPARE_BYTES: usize = 16 << 10;

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    pub outputs: VecDeque<Output>,
    spare: Vec<Vec<u8>>,
}

impl Outbox {
    pub fn push(&mut self, output: Output) {
        self.outputs.push_back(output);
    }

    /// Appends bytes to a buffer. One that has no memory gets that of an earlier send.
    pub fn append(&mut self, to: &mut Vec<u8>, bytes: &[u8]) {
        if to.capacity() == 0 && !bytes.is_empty() {
            *to = self.spare.pop().unwrap_or_default();
        }
        to.extend_from_slice(bytes);
    }

    pub fn reuse(&mut self, mut buffer: Vec<u8>) {
        if self.spare.len() < SPARE_BUFFERS && (1..=SPARE_BYTES).contains(&buffer.capacity()) {
            buffer.clear();
            self.spare.push(buffer);
        }
    }
}

/// A socket, and what the shell has been told about it.
#[derive(Debug)]
pub(crate) struct Side {
    pub conn: Conn,
    pub is_sending: bool,
    pub is_paused: bool,
}

impl Side {
    pub fn new(conn: Conn) -> Side {
        Side { conn, is_sending: false, is_paused: false }
    }

    /// Sends all bytes of a buffer, unless a send is under way.
    pub fn send(&mut self, bytes: &mut Vec<u8>, is_awaited: bool, out: &mut Outbox) {
        if !self.is_sending && !bytes.is_empty() {
            self.is_sending = true;
            out.push(Output::Send(self.conn, std::mem::take(bytes), is_awaited));
        }
    }

    pub fn pause(&mut self, is_paused: bool, out: &mut Outbox) {
        if std::mem::replace(&mut self.is_paused, is_paused) != is_paused {
            out.push(Output::Pause(self.conn, is_paused));
        }
    }
}
