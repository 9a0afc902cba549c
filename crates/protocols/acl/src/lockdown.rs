//! Closes a node that lacks the password of its cluster.
//!
//! With `acl-cluster` or `config-cluster`, a client of one node changes all nodes. Passwords from files are in no ledger, so one
//! forgotten `requirepass` would open the cluster. A node is *open* if a client without a password may change users or directives.
//!
//! ```text
//!     an open node, each second:   ringslot-users 1 | end                              --> all nodes
//!     a closed node:               ringslot-users 1 | user 0 "default" "on" .. | end   --> the node that has asked
//!     an open node:                ringslot-users 1 | gone 0 "default" | end           --> the node that has asked
//! ```
//!
//! 1. An open node takes the most common `default` of the answers, once more than half of the nodes, or of the primaries with slots,
//!    are closed. So one node with a password does not lock an open cluster.
//! 2. That user is in no ledger, so the files still decide at the next start.
//! 3. A node that an operator has opened does not ask for [`GRACE_S`] seconds, and one that an operator has closed does not answer. The
//!    operator may be on the way from node to node.
//! 4. When an open node starts or joins, anonymous changes wait until most nodes are known to be open, or for [`HEARING`] questions.
//!    Nodes that are down or old never answer, and a cluster without a password has to work with them.
//! 5. A node is *wary* once it is closed, or gets more closed answers than open ones, and stays so over restarts. While it is open, it
//!    refuses anonymous changes. That ends when most nodes are known to be open, when an operator opens the node, or when it is alone
//!    and looks for no cluster. So an anonymous client must not make it forget other nodes either.

use crate::sharing::{Book, Entry, Ledger, Message, USER};
use crate::{DEFAULT, User};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Rule 3.
const GRACE_S: u32 = 60;
/// Rule 4.
const HEARING: u32 = 40;
/// The time between the questions of rule 4.
pub const ASK_AGAIN: Duration = Duration::from_millis(50);

/// What a node does with a change of users, directives or functions that comes from the user `default`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The change is made.
    Take,
    /// The node has not heard its cluster yet (rule 4).
    Wait,
    /// The node lacks the password of its cluster (rule 5).
    Refuse,
}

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
    is_wary: bool,
    /// Whether the node knows other nodes. It assumes so until it is told.
    knows_others: bool,
    /// How many questions of rule 4 are left.
    hearing: u32,
    /// The closed answers of this second or this hearing, each with whether its sender has slots.
    answers: BTreeMap<N, (Arc<Entry>, bool)>,
    /// The nodes that have answered in that time that they are open.
    open_nodes: BTreeSet<N>,
    last_answer: Option<Arc<Entry>>,
}

impl<N: Ord> Lockdown<N> {
    /// Begins at the start of a node.
    pub fn new(is_open: bool, was_wary: bool) -> Lockdown<N> {
        Lockdown {
            is_open,
            grace_s: 0,
            is_wary: was_wary || !is_open,
            knows_others: true,
            hearing: HEARING,
            answers: BTreeMap::new(),
            open_nodes: BTreeSet::new(),
            last_answer: None,
        }
    }

    /// Returns what the next start has to know (rule 5).
    pub fn is_wary(&self) -> bool {
        self.is_wary
    }

    /// Returns what to do with an anonymous change.
    pub fn verdict(&self) -> Verdict {
        match self.is_open && self.grace_s == 0 {
            true if self.hearing > 0 => Verdict::Wait,
            true if self.is_wary => Verdict::Refuse,
            _ => Verdict::Take,
        }
    }

    /// Returns whether a closed node has this `default`. A client that sets it knows the password.
    pub fn is_default_of_cluster(&self, default: &User) -> bool {
        default.has_password()
            && self.last_answer.as_ref().is_some_and(|it| it.words() == Some(&default.rules()[..]))
    }

    /// Takes whether the node knows other nodes, and whether it looks for a cluster by itself.
    pub fn handle_membership(&mut self, knows_others: bool, joins: bool) {
        match (std::mem::replace(&mut self.knows_others, knows_others), knows_others) {
            (false, true) => self.hearing = HEARING,
            (true, false) => {
                self.is_wary = !self.is_open || joins && self.is_wary;
                self.hearing = if joins { self.hearing } else { 0 };
            }
            _ => {}
        }
    }

    /// The node has loaded its data. Until then it could not hear other nodes.
    pub fn handle_loaded(&mut self) {
        if self.knows_others {
            self.hearing = HEARING;
        }
    }

    /// [`ASK_AGAIN`] has passed, while changes wait.
    pub fn handle_pause(&mut self) {
        if self.hearing == 1 {
            self.weigh_answers();
        }
        self.hearing = self.hearing.saturating_sub(1);
    }

    fn weigh_answers(&mut self) {
        self.is_wary |= self.knows_others && self.answers.len() > self.open_nodes.len();
        self.answers.clear();
        self.open_nodes.clear();
    }

    /// Returns the question to be sent, if the node has one.
    pub fn question(&self) -> Option<Message<N>> {
        (self.is_open && self.grace_s == 0)
            .then(|| Message { to: None, text: Ledger::new(Book::Users).to_text() })
    }

    /// The node has a new configuration, from a lockdown or else from an operator.
    pub fn handle_users(&mut self, is_open: bool, is_lockdown: bool) {
        if self.is_open != is_open {
            let grace_s = if is_lockdown { 0 } else { GRACE_S };
            *self = Lockdown {
                grace_s,
                hearing: 0,
                knows_others: self.knows_others,
                ..Lockdown::new(is_open, false)
            };
        }
    }

    /// A second has passed.
    pub fn handle_tick(&mut self) {
        self.grace_s = self.grace_s.saturating_sub(1);
        if self.hearing == 0 {
            self.weigh_answers();
        }
    }

    /// Takes a message, while this `default` is in force. A message of another version is ignored.
    pub fn handle_message(&mut self, from: Origin<N>, text: &[u8], default: &User) -> Option<Reaction<N>> {
        let contents = Book::Users.read(text).ok()?;
        match &contents.entries[..] {
            [] if self.is_open || self.grace_s == 0 => {
                let mut answer = Ledger::new(Book::Users);
                answer.put(&[Entry::new(USER, 0, DEFAULT, (!self.is_open).then(|| default.rules()))]);
                Some(Reaction::Answer(Message { to: Some(vec![from.node]), text: answer.to_text() }))
            }
            [entry] if !self.is_open || self.grace_s > 0 || entry.name() != DEFAULT => None,
            [entry] if entry.words().is_none() => {
                self.open_nodes.insert(from.node);
                if 2 * (self.open_nodes.len() + 1) > from.nodes {
                    (self.is_wary, self.hearing) = (false, 0);
                }
                None
            }
            [entry] => {
                self.last_answer = Some(Arc::clone(entry));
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
    const OPEN: &[u8] = include_bytes!("../samples/lockdown-open-1");

    /// Hands over a message of one of seven nodes, of which the first three have slots.
    fn hear(lockdown: &mut Lockdown<u8>, node: u8, text: &[u8]) -> Option<Reaction<u8>> {
        let from = Origin { node, has_slots: node < 3, nodes: 7, primaries: 3 };
        lockdown.handle_message(from, text, &User::default_with(Some(b"pw")))
    }

    #[test]
    fn open_nodes_ask_and_all_answer_in_version_1() {
        let (mut open, mut closed) = (Lockdown::new(true, false), Lockdown::new(false, false));
        assert_eq!(
            [open.question(), closed.question()],
            [Some(Message { to: None, text: QUESTION.into() }), None]
        );
        let answer = |text: &[u8]| Some(Reaction::Answer(Message { to: Some(vec![4]), text: text.into() }));
        assert_eq!(
            [hear(&mut open, 4, QUESTION), hear(&mut closed, 4, QUESTION)],
            [OPEN, ANSWER].map(answer)
        );
        assert!((0..6).all(|node| hear(&mut closed, node, ANSWER).is_none()));
    }

    #[test]
    fn only_a_majority_of_the_nodes_or_of_the_primaries_closes_a_node() {
        for (nodes, closes) in [(&[0, 0, 3, 4][..], false), (&[0, 1], true), (&[0, 3, 4, 5], true)] {
            let mut open = Lockdown::new(true, false);
            assert_eq!(
                nodes.iter().any(|node| hear(&mut open, *node, ANSWER).is_some()),
                closes,
                "{nodes:?}"
            );
        }
    }

    #[test]
    fn anonymous_changes_need_a_cluster_without_signs_of_a_password() {
        use Verdict::*;
        for (was_wary, answers, at_once, at_last) in [
            (false, &[][..], Wait, Take),
            (false, &[ANSWER], Wait, Refuse),
            (false, &[ANSWER, OPEN], Wait, Take),
            (true, &[], Wait, Refuse),
            (true, &[OPEN, OPEN], Wait, Refuse),
            (true, &[ANSWER, OPEN, OPEN, OPEN], Take, Take),
        ] {
            let mut open = Lockdown::new(true, was_wary);
            (2..).zip(answers).for_each(|(node, text)| assert_eq!(hear(&mut open, node, text), None));
            assert_eq!(open.verdict(), at_once);
            (0..HEARING).for_each(|_| open.handle_pause());
            (0..2).for_each(|_| open.handle_tick());
            assert_eq!(open.verdict(), at_last);
            open.handle_membership(false, false);
            assert_eq!(open.verdict(), Take);
        }
    }

    #[test]
    fn only_a_node_that_is_alone_and_seeks_no_cluster_takes_changes_from_its_start() {
        use Verdict::*;
        for (knows_others, joins, at_once, at_last) in
            [(false, false, Take, Take), (false, true, Wait, Refuse), (true, false, Wait, Refuse)]
        {
            let mut open = Lockdown::<u8>::new(true, true);
            open.handle_membership(knows_others, joins);
            open.handle_loaded();
            assert_eq!(open.verdict(), at_once);
            (0..HEARING).for_each(|_| open.handle_pause());
            assert_eq!(open.verdict(), at_last);
        }
    }

    #[test]
    fn a_node_that_seeks_a_cluster_and_has_never_had_a_password_takes_changes_after_its_hearing() {
        let mut open = Lockdown::<u8>::new(true, false);
        open.handle_membership(false, true);
        (0..HEARING).for_each(|_| open.handle_pause());
        assert_eq!(open.verdict(), Verdict::Take);
    }

    #[test]
    fn an_operator_has_time_to_change_all_nodes() {
        for (is_open, text) in [(true, ANSWER), (false, QUESTION)] {
            let mut lockdown = Lockdown::new(!is_open, false);
            lockdown.handle_users(is_open, false);
            for second in 0..=GRACE_S {
                assert_eq!((0..2).any(|node| hear(&mut lockdown, node, text).is_some()), second == GRACE_S);
                lockdown.handle_tick();
            }
        }
    }
}
