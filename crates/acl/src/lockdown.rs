//! Closes a node that lacks the password of its cluster.
//!
//! With `acl-cluster` or `config-cluster`, a client of one node changes all nodes. Passwords from files are in no ledger, so one
//! forgotten `requirepass` would open the cluster. A node is *open* if a client without a password may change users or directives.
//!
//! ```text
//!     an open node, each second:   ringslot-users 1 | end                              --> all nodes
//!     a closed node:               ringslot-users 1 | user 0 "default" "on" .. | end   --> the node that has asked
//! ```
//!
//! 1. An open node takes the most common `default` of the answers, once more than half of the nodes, or of the primaries with slots,
//!    have answered. So one node with a password does not lock an open cluster.
//! 2. That user is in no ledger, so the files still decide at the next start.
//! 3. A node that was opened or closed while it runs neither asks nor answers for [`GRACE_S`] seconds. The operator may be on the
//!    way from node to node.

use crate::sharing::{Book, Entry, Ledger, Message, USER};
use crate::{User, DEFAULT};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Rule 3.
const GRACE_S: u32 = 60;

/// The sender of a message, and the size of the cluster as the receiver knows it.
#[derive(Clone, Copy, Debug)]
pub struct Origin<N> {
    /// The sender.
    pub node: N,
    /// Whether the sender is a primary with slots.
    pub has_slots: bool,
    /// The number of nodes, with the receiver.
    pub nodes: usize,
    /// How many of them are primaries with slots.
    pub primaries: usize,
}

/// What a node has to do about a message.
#[derive(Debug, PartialEq, Eq)]
pub enum Reaction<N> {
    /// Send this answer.
    Answer(Message<N>),
    /// Make `default` what this entry says.
    Close(Arc<Entry>),
}

/// A node's part in the protocol. `N` names a node.
#[derive(Debug)]
pub struct Lockdown<N> {
    is_open: bool,
    grace_s: u32,
    /// The answers since the last tick, each with whether its sender has slots.
    answers: BTreeMap<N, (Arc<Entry>, bool)>,
}

impl<N: Ord> Lockdown<N> {
    /// Begins at the start of a node.
    pub fn new(is_open: bool) -> Lockdown<N> {
        Lockdown { is_open, grace_s: 0, answers: BTreeMap::new() }
    }

    /// Returns the question to be sent, if the node has one.
    pub fn question(&self) -> Option<Message<N>> {
        (self.is_open && self.grace_s == 0)
            .then(|| Message { to: None, text: Ledger::new(Book::Users).to_text() })
    }

    /// The node has a new configuration.
    pub fn handle_users(&mut self, is_open: bool) {
        if std::mem::replace(&mut self.is_open, is_open) != is_open {
            self.grace_s = GRACE_S;
        }
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.grace_s = self.grace_s.saturating_sub(1);
        self.answers.clear();
    }

    /// Takes a message, while this `default` is in force. A message of another version is ignored.
    pub fn handle_message(&mut self, from: Origin<N>, text: &[u8], default: &User) -> Option<Reaction<N>> {
        let contents = Book::Users.read(text).ok().filter(|_| self.grace_s == 0)?;
        match &contents.entries[..] {
            [] if !self.is_open => {
                let mut answer = Ledger::new(Book::Users);
                answer.put(&[Entry::new(USER, 0, DEFAULT, Some(default.rules()))]);
                Some(Reaction::Answer(Message { to: Some(vec![from.node]), text: answer.to_text() }))
            }
            [entry] if self.is_open && entry.name() == DEFAULT && entry.words().is_some() => {
                self.answers.insert(from.node, (Arc::clone(entry), from.has_slots));
                let primaries = self.answers.values().filter(|(_, has_slots)| *has_slots).count();
                if 2 * self.answers.len() <= from.nodes && 2 * primaries <= from.primaries {
                    return None;
                }
                let all = || self.answers.values().map(|(entry, _)| entry);
                all()
                    .max_by_key(|entry| all().filter(|it| it.rank() == entry.rank()).count())
                    .cloned()
                    .map(Reaction::Close)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUESTION: &[u8] = b"ringslot-users 1\nend\n";
    const ANSWER: &[u8] = include_bytes!("../samples/lockdown-1");

    /// Hands over a message of one of seven nodes, of which the first three have slots.
    fn hear(lockdown: &mut Lockdown<u8>, node: u8, text: &[u8]) -> Option<Reaction<u8>> {
        let from = Origin { node, has_slots: node < 3, nodes: 7, primaries: 3 };
        lockdown.handle_message(from, text, &User::default_with(Some(b"pw")))
    }

    #[test]
    fn open_nodes_ask_and_closed_ones_answer_in_version_1() {
        let (mut open, mut closed) = (Lockdown::new(true), Lockdown::new(false));
        assert_eq!(
            [open.question(), closed.question()],
            [Some(Message { to: None, text: QUESTION.into() }), None]
        );
        let answer = Reaction::Answer(Message { to: Some(vec![4]), text: ANSWER.into() });
        assert_eq!([hear(&mut open, 4, QUESTION), hear(&mut closed, 4, QUESTION)], [None, Some(answer)]);
        assert!((0..6).all(|node| hear(&mut closed, node, ANSWER).is_none()));
    }

    #[test]
    fn only_a_majority_of_the_nodes_or_of_the_primaries_closes_a_node() {
        for (nodes, closes) in [(&[0, 0, 3, 4][..], false), (&[0, 1], true), (&[0, 3, 4, 5], true)] {
            let mut open = Lockdown::new(true);
            assert_eq!(
                nodes.iter().any(|node| hear(&mut open, *node, ANSWER).is_some()),
                closes,
                "{nodes:?}"
            );
        }
    }

    #[test]
    fn an_operator_has_time_to_change_all_nodes() {
        for (is_open, text) in [(true, ANSWER), (false, QUESTION)] {
            let mut lockdown = Lockdown::new(!is_open);
            lockdown.handle_users(is_open);
            for second in 0..=GRACE_S {
                assert_eq!((0..2).any(|node| hear(&mut lockdown, node, text).is_some()), second == GRACE_S);
                lockdown.handle_tick();
            }
        }
    }
}
