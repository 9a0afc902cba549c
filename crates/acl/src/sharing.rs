//! `acl-cluster`: one definition of each user for all nodes of a cluster.
//!
//! Each node has a [`Ledger`] with the last change of each user. Of two changes the later one wins, so ledgers that have got
//! the same changes are equal, whatever the order was.
//!
//! ```text
//!     ACL SETUSER --> ledger --the changed entries--> the nodes that share users
//!     each second: digest of the ledger --> all nodes --it differs: all entries--> the sender
//! ```
//!
//! 1. Any message may be lost: digests find what is missing, also on a node that was down or is new.
//! 2. Only nodes that send digests get entries.
//! 3. A node that cannot read the rules of a user turns that user off, and passes the entry on as it is.
//! 4. A change takes no password of which its node did not know (`guard.rs`).
//!
//! Not here: the bus, which must be authenticated and encrypted; the file.

mod guard;
mod ledger;

pub use ledger::{Change, Damaged, Entry, Ledger};

use crate::{Context, User, Users};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Digests in a row that differ before a node gets all entries. One or two may have crossed a change on its way.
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

/// What is known of another node that shares users.
#[derive(Clone, Debug)]
struct Peer {
    /// Ticks since its last digest.
    silent: u32,
    /// How many more of its digests may differ before it gets all entries.
    patience: u32,
}

/// A node's part in the sharing of users. `N` names a node.
#[derive(Debug)]
pub struct Sharing<N> {
    ledger: Ledger,
    peers: BTreeMap<N, Peer>,
    messages: Vec<Message<N>>,
    /// Since when the node has slots or hears of other nodes, in unix milliseconds.
    member_since_ms: Option<u64>,
    warnings: Vec<String>,
}

impl<N: Clone + Ord> Sharing<N> {
    /// Begins with the ledger that the node has stored.
    pub fn new(ledger: Ledger) -> Sharing<N> {
        Sharing {
            ledger,
            peers: BTreeMap::new(),
            messages: Vec::new(),
            member_since_ms: None,
            warnings: Vec::new(),
        }
    }

    /// Returns the ledger.
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.silent += 1);
        self.peers.retain(|_, peer| peer.silent <= SILENCE);
        self.messages.push(Message { to: None, text: ledger::write_digest(self.ledger.digest()) });
    }

    /// The node serves slots, so its users are those of a cluster.
    pub fn handle_slots(&mut self, now_ms: u64) {
        self.member_since_ms.get_or_insert(now_ms);
    }

    /// Takes the message of another node, while these users are in force. Returns the entries that are new here, for [`apply`].
    pub fn handle_message(
        &mut self,
        now_ms: u64,
        from: N,
        text: &[u8],
        users: &Users,
    ) -> Result<Vec<Arc<Entry>>, Damaged> {
        let mut contents = ledger::read(text)?;
        let member_since_ms = *self.member_since_ms.get_or_insert(now_ms);
        let mut answers = Vec::new();
        for entry in &mut contents.entries {
            let Some(answer) = guard::answer(entry, &self.ledger, users, member_since_ms) else { continue };
            self.warnings.push(format!(
                "The user '{}' keeps its password: another node has changed it without knowing that password",
                entry.name().escape_ascii()
            ));
            answers.push(Arc::clone(&answer));
            *entry = answer;
        }
        self.send(self.peers.keys().cloned().collect(), &answers);
        if let Some(digest) = contents.digest {
            let peer = self.peers.entry(from.clone()).or_insert(Peer { silent: 0, patience: 1 });
            let differs = digest != self.ledger.digest();
            *peer = Peer { silent: 0, patience: if differs { peer.patience - 1 } else { PATIENCE } };
            if peer.patience == 0 {
                peer.patience = PATIENCE;
                let all: Vec<Arc<Entry>> = self.ledger.entries().cloned().collect();
                self.send(vec![from], &all);
            }
        }
        Ok(self.ledger.merge(contents.entries))
    }

    /// Takes a change of the users with these names that was made on this node, and sends it to the others.
    pub fn publish(&mut self, names: &[Arc<[u8]>], change: Change<'_>) {
        let entries = self.ledger.record(names, change);
        self.send(self.peers.keys().cloned().collect(), &entries);
    }

    /// Returns lines for the log.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Returns the messages to be sent.
    pub fn take_messages(&mut self) -> Vec<Message<N>> {
        std::mem::take(&mut self.messages)
    }

    fn send(&mut self, to: Vec<N>, mut entries: &[Arc<Entry>]) {
        while !entries.is_empty() && !to.is_empty() {
            let mut bytes = 0;
            let is_full = |entry: &Arc<Entry>| {
                bytes += entry.len();
                bytes >= MESSAGE_BYTES
            };
            let count = entries.iter().position(is_full).map_or(entries.len(), |last| last + 1);
            let (these, rest) = entries.split_at(count);
            self.messages.push(Message { to: Some(to.clone()), text: ledger::write(these) });
            entries = rest;
        }
    }
}

/// Makes the users what the entries say. Returns a line for the log about each entry that is not followed, or that takes a
/// password away.
pub fn apply<'a>(
    entries: impl IntoIterator<Item = &'a Arc<Entry>>,
    users: &mut Users,
    context: Context<'_>,
) -> Vec<String> {
    let context = Context { keeps_unknown_names: true, ..context };
    let mut complaints = Vec::new();
    for entry in entries {
        let (name, shown) = (entry.name(), entry.name().escape_ascii());
        let Some(rules) = entry.rules() else {
            users.remove(name);
            continue;
        };
        let result = User::new(name, context).and_then(|new| {
            let mut new = new.with_rules(rules, context).unwrap_or_else(|bad| {
                let why = bad.without_secrets();
                complaints.push(format!(
                    "The cluster's rules for the user '{shown}' cannot be read, so it is off: {why}"
                ));
                User::without_rights(name.into(), false)
            });
            let is_closed_default = name == crate::DEFAULT && users.need_login();
            match users.find(name).filter(|(_, old)| old.has_password() || is_closed_default) {
                Some((_, old)) if new.takes_any_password() && !entry.is_meant_to_open() => {
                    complaints.push(format!(
                        "The cluster has the user '{shown}' without a password. On this node it stays closed"
                    ));
                    new = new.with_passwords_of(old);
                    if new.takes_any_password() {
                        new = new.turned_off();
                    }
                }
                Some((_, old)) if old.takes_more_passwords_than(&new) || new.takes_any_password() => {
                    complaints.push(format!(
                        "The user '{shown}' has the passwords that the cluster has given it, in place of those of this node"
                    ));
                }
                _ => {}
            }
            users.put(new)
        });
        if let Err(problem) = result {
            complaints.push(format!("The cluster's user '{shown}' cannot be added: {problem}"));
        }
    }
    complaints
}
