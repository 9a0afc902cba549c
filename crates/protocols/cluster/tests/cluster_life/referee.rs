//! The referee: it checks rules that no member may ever break, in every test of this crate that runs whole clusters.
//!
//! 1. A node votes once an epoch: not again after a crash, and not for the same candidate either.
//! 2. An epoch has one winner.
//! 3. The epoch of a node's own claims never goes back.
//!
//! The referee also notes which member acknowledged which write, for tests that count lost writes.

use cluster::codec::{kind, kind_of};
use cluster::{NodeId, Protocol};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Referee {
    /// The candidate that got the vote, by voter and epoch.
    votes: BTreeMap<(NodeId, u64), usize>,
    winners: BTreeMap<u64, usize>,
    claims: BTreeMap<NodeId, u64>,
    writes: u64,
    /// How many MODULE messages each member has sent to each module.
    modules: BTreeMap<(usize, Vec<u8>), u64>,
    /// The acknowledged writes, each with the member that acknowledged it.
    pub acknowledged: BTreeMap<u64, usize>,
    /// For each record of sync commit, how many writes are committed, and the last of them.
    pub committed: BTreeMap<u64, (usize, u64)>,
}

const LAST_WON: &str = " after successful failover";

impl Referee {
    pub fn message(&mut self, from: usize, to: usize, bytes: &[u8]) {
        // Only these fields are decoded, because there are many messages.
        let number = |at: usize| u64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
        let id = NodeId::parse(&bytes[40..80]).expect("a member has a name");
        let (current_epoch, config_epoch) = (number(16), number(24));
        if kind_of(bytes) == Some(kind::AUTH_ACK) {
            let before = self.votes.insert((id, current_epoch), to);
            assert!(before.is_none_or(|it| it == to), "{from} voted for two nodes in epoch {current_epoch}");
        }
        if kind_of(bytes) == Some(kind::MODULE) {
            *self.modules.entry((from, bytes[2256..2264].to_vec())).or_default() += 1;
        }
        let is_primary = bytes[2128..2168].iter().all(|&byte| byte == 0);
        // A probe is a bare header with a made-up name, and claims nothing.
        let is_probe = kind_of(bytes) == Some(kind::PING) && bytes.len() == 2256;
        if is_primary && !is_probe {
            let claimed = self.claims.entry(id).or_default();
            assert!(config_epoch >= *claimed, "the epoch of {from} went back from {claimed}");
            *claimed = config_epoch;
        }
    }

    /// Returns how many messages of a protocol a member has sent.
    pub fn sent(&self, from: usize, protocol: Protocol) -> Option<u64> {
        self.modules.get(&(from, protocol.module().to_vec())).copied()
    }

    pub fn log(&mut self, index: usize, text: &str) {
        let won = text.strip_prefix("configEpoch set to ").and_then(|rest| rest.strip_suffix(LAST_WON));
        if let Some(epoch) = won {
            let epoch = epoch.parse().expect("an epoch");
            let before = self.winners.insert(epoch, index);
            assert_eq!(before, None, "{index} won epoch {epoch} as well");
        }
    }

    /// Returns how many elections were won.
    pub fn elections(&self) -> usize {
        self.winners.len()
    }

    pub fn next_write(&mut self, index: usize) -> u64 {
        self.writes += 1;
        self.acknowledged.insert(self.writes, index);
        self.writes
    }
}
