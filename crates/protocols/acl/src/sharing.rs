//! `acl-cluster`: one definition of each user for all nodes of a cluster, by a [`Ledger`].
//!
//! 1. A node that cannot read the rules of a user turns that user off, and passes the entry on as it is.
//! 2. A change takes no password of which its node did not know (`guard.rs`).
//! 3. An edit of a node's configuration is a change, too (`edits.rs`).
//!
//! Not here: which change wins, and how it reaches the other nodes (`ledger`).

mod edits;
mod entries;
mod guard;

pub use edits::{Conflict, Edits};
pub use entries::{Change, USER};
pub use ledger::{Book, Damaged, Entry, Ledger, Message};

use crate::{Context, User, Users};
use ledger::Exchange;
use std::sync::Arc;

/// A node's part in the sharing of users. `N` names a node.
#[derive(Debug)]
pub struct Sharing<N> {
    exchange: Exchange<N>,
    /// Since when the node has slots or hears of other nodes, in unix milliseconds.
    member_since_ms: Option<u64>,
    warnings: Vec<String>,
}

impl<N: Clone + Ord> Sharing<N> {
    /// Begins with the ledger that the node has stored.
    pub fn new(ledger: Ledger) -> Sharing<N> {
        Sharing { exchange: Exchange::new(ledger), member_since_ms: None, warnings: Vec::new() }
    }

    /// Returns the ledger.
    pub fn ledger(&self) -> &Ledger {
        self.exchange.ledger()
    }

    /// Returns whether other nodes have been heard, and all of them last had this ledger.
    pub fn is_agreed(&self) -> bool {
        self.exchange.is_agreed()
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.exchange.handle_tick();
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
        let mut contents = Book::Users.read(text)?;
        let member_since_ms = *self.member_since_ms.get_or_insert(now_ms);
        let mut answers = Vec::new();
        for entry in &mut contents.entries {
            let Some(answer) = guard::answer(entry, self.ledger(), users, member_since_ms) else { continue };
            self.warnings.push(format!(
                "The user '{}' keeps its password: another node has changed it without knowing that password",
                entry.name().escape_ascii()
            ));
            answers.push(Arc::clone(&answer));
            *entry = answer;
        }
        self.exchange.send_to_all(&answers);
        Ok(self.exchange.handle_message(from, contents))
    }

    /// Takes a change of the users with these names that was made on this node, and sends it to the others.
    pub fn publish(&mut self, names: &[Arc<[u8]>], change: Change<'_>) {
        self.exchange.publish(&change.entries(self.ledger(), names));
    }

    /// Returns lines for the log.
    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }

    /// Returns the messages to be sent.
    pub fn take_messages(&mut self) -> Vec<Message<N>> {
        self.exchange.take_messages()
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
        let Some(rules) = entry.words() else {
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
                Some((_, old)) if new.takes_any_password() && !entries::is_meant_to_open(entry) => {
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
