//! A client's connection to a simulated node.

use crate::client::{encode, read};
use crate::model::Answer;
use runtime::simulated::{End, HostId, Read, World};
use std::net::SocketAddr;

/// A connection that sends commands and reads their answers.
pub(super) struct Connection {
    end: End,
    received: Vec<u8>,
    is_over: bool,
}

impl Connection {
    /// Connects from a host. Without `from`, that is a host outside of the cluster. Returns `None` if the connection is
    /// refused.
    pub fn open(world: &World, from: Option<HostId>, to: SocketAddr) -> Option<Connection> {
        // No host of a cluster has a number as high as this, so no cut concerns the connection.
        let end = world.connect(from.unwrap_or(HostId(1_000)), to)?;
        Some(Connection { end, received: Vec::new(), is_over: false })
    }

    pub fn send(&mut self, command: &[&str]) {
        let command: Vec<String> = command.iter().map(|argument| argument.to_string()).collect();
        self.send_all([&command[..]]);
    }

    /// Sends commands in one piece.
    pub fn send_all<'a>(&mut self, commands: impl IntoIterator<Item = &'a [String]>) {
        let request: Vec<u8> = commands.into_iter().flat_map(encode).collect();
        self.is_over |= self.end.write(&request) != Some(request.len());
    }

    /// Returns the next answer, if it is complete.
    pub fn answer(&mut self) -> Option<Answer> {
        loop {
            match self.end.read(usize::MAX) {
                Read::Bytes(bytes) => self.received.extend_from_slice(&bytes),
                Read::Nothing => break,
                Read::End => {
                    self.is_over = true;
                    break;
                }
            }
        }
        let (answer, len) = read(&self.received)?;
        self.received.drain(..len);
        Some(answer)
    }

    /// Returns whether the connection has ended.
    pub fn is_over(&self) -> bool {
        self.is_over
    }
}
