//! Reads all messages on the bus, and checks that no node votes twice in an epoch, and that no two nodes are elected in
//! one.
//!
//! A node that takes over a slot chooses an epoch without an election, so for a moment it may have the same epoch as an
//! elected node. `checks.rs` checks that no two primaries have the same epoch when the cluster has recovered.

use super::Fleet;
use cluster::codec::{Body, ClaimedRole, Message, Packet};
use cluster::packet_reader::PacketReader;
use cluster::{MessageFlags, NodeId};
use runtime::simulated::HostId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

/// The longest message that a node may send.
const LONGEST: usize = 1 << 20;

/// The messages on the bus, and the votes and elections in them.
#[derive(Default)]
pub(super) struct Votes {
    streams: BTreeMap<(SocketAddr, SocketAddr), PacketReader>,
    tally: Tally,
}

/// All votes and elections so far.
#[derive(Default)]
struct Tally {
    /// The candidate that got a vote, by voter and epoch.
    given: BTreeMap<(NodeId, u64), HostId>,
    /// The nodes that have asked for votes, each with the epoch.
    candidates: BTreeSet<(NodeId, u64)>,
    /// The node that was elected in each epoch.
    winners: BTreeMap<u64, NodeId>,
    /// The highest current epoch that each node has announced, and so must have on disk.
    announced: BTreeMap<NodeId, u64>,
}

impl Votes {
    /// Returns how many elections had a winner.
    pub fn won(&self) -> u64 {
        self.tally.winners.len() as u64
    }

    /// Returns the highest current epoch that a node has announced. That is 0 on a bus with a secret, which is not read.
    pub fn announced_epoch(&self, name: &str) -> u64 {
        NodeId::parse(name.as_bytes()).and_then(|id| self.tally.announced.get(&id).copied()).unwrap_or(0)
    }
}

impl Tally {
    /// Adds the vote or the election in a message. Fails if another one contradicts it.
    fn count(&mut self, message: &Message, to: HostId) -> Result<(), String> {
        let header = &message.header;
        let Some(sender) = header.sender else { return Ok(()) };
        // The messages of a manual failover do not wait for the disk.
        if !header.message_flags.has(MessageFlags::PAUSED)
            && !header.message_flags.has(MessageFlags::FORCEACK)
        {
            let announced = self.announced.entry(sender).or_default();
            *announced = header.current_epoch.max(*announced);
        }
        match message.body {
            Body::AuthRequest => drop(self.candidates.insert((sender, header.current_epoch))),
            Body::AuthAck => {
                let epoch = header.current_epoch;
                let candidate = *self.given.entry((sender, epoch)).or_insert(to);
                if candidate != to {
                    return Err(format!("{sender} votes in epoch {epoch} for {candidate:?} and {to:?}"));
                }
            }
            _ => {}
        }
        let epoch = header.config_epoch;
        if header.role == ClaimedRole::Primary && self.candidates.contains(&(sender, epoch)) {
            let winner = *self.winners.entry(epoch).or_insert(sender);
            if winner != sender {
                return Err(format!("epoch {epoch} is won by {winner} and {sender}"));
            }
        }
        Ok(())
    }
}

impl Fleet {
    /// Checks the messages that were sent on the bus since the last call.
    pub(super) fn watch_votes(&mut self) -> Result<(), String> {
        let Votes { streams, tally } = &mut self.votes;
        for heard in self.world.take_heard() {
            let stream = streams.entry(heard.way).or_default();
            stream.feed(&heard.bytes);
            while let Some(frame) = stream.next_frame(LONGEST).map_err(|error| error.to_string())? {
                if let Ok(Packet::Full(message)) = Packet::decode(&frame) {
                    tally.count(&message, heard.to)?;
                }
            }
        }
        Ok(())
    }
}
