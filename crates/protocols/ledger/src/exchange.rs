//! How the changes of a ledger reach the other nodes.
//!
//! ```text
//!     a change --> its entries --> the nodes that send digests
//!     each second: the digest --> all nodes --it differs--> a summary of what the receiver has --> the entries that it lacks
//! ```
//!
//! 1. Any message may be lost: digests find what is missing, also on a node that was down or is new.
//! 2. Only nodes that send digests get entries.
//! 3. A node asks one other node in a second, so that a new node does not get each library from all of them.
//! 4. Users are small, and their format has no summary: a digest that differs is answered with all of them.
//! 5. A cluster without indexes sends nothing about them. So their entries go to all nodes, and their owner says when a digest is due.

use crate::{Book, Contents, Entry, Ledger};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Digests in a row that differ before a node acts. One or two may have crossed a change on its way.
const PATIENCE: u32 = 3;
/// Ticks without a digest after which a node is forgotten.
const SILENCE: u32 = 5;
/// Bytes of entries after which a message ends.
const MESSAGE_BYTES: usize = 256 << 10;

/// A message for the bus.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message<N> {
    /// The receivers; `None` means all nodes.
    pub to: Option<Vec<N>>,
    /// The contents.
    pub text: Vec<u8>,
}

/// What is known of another node that has this ledger.
#[derive(Clone, Debug)]
struct Peer {
    /// Ticks since its last digest.
    silent: u32,
    /// How many more of its digests may differ.
    patience: u32,
    digest: u128,
}

/// A node's ledger, and its part in keeping all of them equal. `N` names a node.
#[derive(Debug)]
pub struct Exchange<N> {
    ledger: Ledger,
    peers: BTreeMap<N, Peer>,
    messages: Vec<Message<N>>,
    /// Whether a node has been asked since the last tick (rule 3).
    has_asked: bool,
}

impl<N: Clone + Ord> Exchange<N> {
    /// Begins with the ledger that the node has stored.
    pub fn new(ledger: Ledger) -> Exchange<N> {
        Exchange { ledger, peers: BTreeMap::new(), messages: Vec::new(), has_asked: false }
    }

    /// Returns the ledger.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Returns whether other nodes have been heard, and all of them last had this ledger.
    pub fn is_agreed(&self) -> bool {
        !self.peers.is_empty() && self.peers.values().all(|peer| peer.digest == self.ledger.digest())
    }

    /// Returns whether these nodes have been heard, and all that were heard last had this ledger.
    pub fn is_agreed_by(&self, nodes: &[N]) -> bool {
        nodes.iter().all(|node| self.peers.contains_key(node)) && (self.peers.is_empty() || self.is_agreed())
    }

    /// Returns whether some other node last had this ledger.
    pub fn has_copy(&self) -> bool {
        self.peers.values().any(|peer| peer.digest == self.ledger.digest())
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.has_asked = false;
        self.peers.values_mut().for_each(|peer| peer.silent += 1);
        self.peers.retain(|_, peer| peer.silent <= SILENCE);
        if self.ledger.book != Book::Indexes {
            self.send_digest();
        }
    }

    /// Sends the digest to all nodes.
    pub fn send_digest(&mut self) {
        self.messages.push(Message { to: None, text: self.ledger.book.write_digest(self.ledger.digest()) });
    }

    /// Takes the message of another node. Returns the entries that are new here.
    pub fn handle_message(&mut self, from: N, contents: Contents) -> Vec<Arc<Entry>> {
        if let Some(digest) = contents.digest {
            self.compare(from.clone(), digest);
        }
        if let Some(summary) = contents.summary {
            let is_lacking =
                |entry: &&Arc<Entry>| summary.get(&entry.key()).is_none_or(|rank| entry.rank() > *rank);
            let lacking: Vec<Arc<Entry>> = self.ledger.entries().filter(is_lacking).cloned().collect();
            self.send(Some(vec![from]), &lacking);
        }
        self.ledger.merge(contents.entries)
    }

    /// Takes entries that this node has made, and sends them to the others.
    pub fn publish(&mut self, entries: &[Arc<Entry>]) {
        self.ledger.put(entries);
        self.send_to_all(entries);
    }

    /// Sends entries to the other nodes.
    pub fn send_to_all(&mut self, entries: &[Arc<Entry>]) {
        self.send((self.ledger.book != Book::Indexes).then(|| self.peers.keys().cloned().collect()), entries);
    }

    /// Returns the messages to be sent.
    pub fn take_messages(&mut self) -> Vec<Message<N>> {
        std::mem::take(&mut self.messages)
    }

    fn compare(&mut self, from: N, digest: u128) {
        let peer = self.peers.entry(from.clone()).or_insert(Peer { silent: 0, patience: 1, digest });
        let differs = digest != self.ledger.digest();
        *peer = Peer {
            silent: 0,
            patience: if differs { peer.patience.saturating_sub(1) } else { PATIENCE },
            digest,
        };
        match self.ledger.book {
            _ if peer.patience > 0 => {}
            Book::Users => {
                peer.patience = PATIENCE;
                let all: Vec<Arc<Entry>> = self.ledger.entries().cloned().collect();
                self.send(Some(vec![from]), &all);
            }
            _ if self.has_asked => {}
            book => {
                // Every other node has its turn before this one is asked again.
                let others = self.peers.values().filter(|peer| peer.patience == 0).count() as u32;
                self.peers.insert(from.clone(), Peer { silent: 0, patience: PATIENCE.max(others), digest });
                self.has_asked = true;
                self.messages.push(Message { to: Some(vec![from]), text: book.write_summary(&self.ledger) });
            }
        }
    }

    fn send(&mut self, to: Option<Vec<N>>, mut entries: &[Arc<Entry>]) {
        while !entries.is_empty() && !to.as_ref().is_some_and(Vec::is_empty) {
            let mut bytes = 0;
            let is_full = |entry: &Arc<Entry>| {
                bytes += entry.len();
                bytes >= MESSAGE_BYTES
            };
            let count = entries.iter().position(is_full).map_or(entries.len(), |last| last + 1);
            let (these, rest) = entries.split_at(count);
            self.messages.push(Message { to: to.clone(), text: self.ledger.book.write(these) });
            entries = rest;
        }
    }
}
