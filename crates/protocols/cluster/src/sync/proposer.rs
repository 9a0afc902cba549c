//! The two rounds of Paxos by which a node changes its shard's record (rule 4).
//!
//! ```text
//!     begin --Ask--> promises of a majority of the newest record --propose, Store--> a majority of the proposed one
//!                    a higher ballot, or a newer record: the change is over
//! ```
//!
//! A ballot that is not answered is repeated, and not raised. So a node that can send but not receive blocks nobody.
//! Not here: what the next record is. The caller saves `known` and `last_number` before a message leaves.

use super::message::Message;
use super::record::{Ballot, Record};
use crate::NodeId;
use std::collections::BTreeSet;

#[derive(Debug)]
pub(crate) struct Proposer {
    /// The newest record that this node has seen. A majority need not have stored it.
    pub known: Record,
    /// The highest number of a ballot that this node has drawn, or has been refused for.
    pub last_number: u64,
    change: Option<Change>,
}

#[derive(Debug)]
struct Change {
    ballot: Ballot,
    /// `None` in the first round.
    proposed: Option<Record>,
    answered: BTreeSet<NodeId>,
}

impl Proposer {
    pub fn new(known: Record, last_number: u64) -> Proposer {
        Proposer { known, last_number, change: None }
    }

    pub fn is_changing(&self) -> bool {
        self.change.is_some()
    }

    /// Returns the message of this round, and the voters that have not answered it.
    pub fn question(&self) -> Option<(Message, Vec<NodeId>)> {
        let Change { ballot, proposed, answered } = self.change.as_ref()?;
        let voters = proposed.as_ref().unwrap_or(&self.known).all_voters();
        let ask = Message::Ask { name: self.known.name, ballot: *ballot };
        Some((
            proposed.clone().map_or(ask, Message::Store),
            voters.filter(|voter| !answered.contains(voter)).collect(),
        ))
    }

    /// Begins a change with a new ballot, unless a broken node has used up the numbers.
    pub fn begin(&mut self, node: NodeId) {
        let Some(number) = self.last_number.max(self.known.ballot.number).checked_add(1) else { return };
        self.last_number = number;
        self.change =
            Some(Change { ballot: Ballot { number, node }, proposed: None, answered: BTreeSet::new() });
    }

    pub fn give_up(&mut self) {
        self.change = None;
    }

    /// Takes a record that another node has told. Returns whether it is news.
    pub fn learn(&mut self, record: Record) -> bool {
        let is_news = record.name == self.known.name && record.supersedes(&self.known);
        if is_news {
            self.change.take_if(|change| {
                record.ballot != change.ballot && record.ballot.number >= change.ballot.number
            });
            self.known = record;
        }
        is_news
    }

    /// Counts a promise, whose record was given to [`Proposer::learn`] before. Returns whether the first round is over.
    pub fn handle_promise(&mut self, voter: NodeId, ballot: Ballot) -> bool {
        let is_open = |change: &&mut Change| change.ballot == ballot && change.proposed.is_none();
        let Some(change) = self.change.as_mut().filter(is_open) else { return false };
        change.answered.insert(voter);
        self.known.has_majorities(&change.answered)
    }

    /// Begins the second round.
    pub fn propose(&mut self, record: Record) {
        if let Some(change) = &mut self.change {
            change.proposed = Some(Record { ballot: change.ballot, ..record });
            change.answered.clear();
        }
    }

    /// Counts a voter that has stored the proposal. Returns the record when the change has succeeded.
    pub fn handle_stored(&mut self, voter: NodeId, ballot: Ballot) -> Option<Record> {
        let change = self.change.as_mut().filter(|change| change.ballot == ballot)?;
        let proposed = change.proposed.as_ref()?;
        change.answered.insert(voter);
        if !proposed.has_majorities(&change.answered) {
            return None;
        }
        self.known = self.change.take()?.proposed?;
        Some(self.known.clone())
    }

    /// Handles a refusal. Returns whether it ends the change.
    pub fn handle_refused(&mut self, promised: Ballot) -> bool {
        self.last_number = self.last_number.max(promised.number);
        self.change
            .take_if(|change| change.ballot != promised && change.ballot.number <= promised.number)
            .is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::samples::*;
    use super::*;

    fn begun() -> (Proposer, Ballot) {
        let mut proposer = Proposer::new(record(ballot(3, 'a'), "ab"), 4);
        proposer.begin(node('b'));
        (proposer, ballot(5, 'b'))
    }

    fn missing(proposer: &Proposer) -> BTreeSet<NodeId> {
        proposer.question().expect("a change is under way").1.into_iter().collect()
    }

    #[test]
    fn each_round_needs_a_majority_of_its_own() {
        let (mut proposer, own) = begun();
        assert!(!proposer.handle_promise(node('x'), own) && !proposer.handle_promise(node('x'), own));
        assert!(!proposer.handle_promise(node('y'), ballot(4, 'b')), "an answer to an earlier ballot");
        assert_eq!(proposer.handle_stored(node('y'), own), None);
        assert!(proposer.handle_promise(node('z'), own));
        proposer.propose(record(ballot(3, 'a'), "b"));
        assert!(!proposer.handle_promise(node('y'), own), "a ballot has one proposal");
        assert_eq!(missing(&proposer), nodes("xyz"));
        assert_eq!(proposer.handle_stored(node('y'), own), None);
        assert_eq!(proposer.handle_stored(node('x'), own), Some(record(own, "b")));
        assert!(!proposer.is_changing() && proposer.known.ballot == own);
    }

    #[test]
    fn the_voters_of_a_newer_record_are_asked_too() {
        let (mut proposer, own) = begun();
        proposer.handle_promise(node('x'), own);
        assert!(proposer.learn(Record { next_voters: nodes("uvx"), ..record(ballot(4, 'a'), "ab") }));
        assert!(!proposer.handle_promise(node('y'), own));
        assert_eq!(missing(&proposer), nodes("uvz"));
        assert!(proposer.handle_promise(node('u'), own));
    }

    #[test]
    fn a_higher_ballot_ends_the_change_and_the_next_one_is_above_it() {
        let (mut proposer, _) = begun();
        assert!(!proposer.handle_refused(ballot(4, 'a')), "a late refusal of an earlier ballot");
        assert!(proposer.handle_refused(ballot(5, 'a')));
        proposer.begin(node('b'));
        assert!(proposer.learn(record(ballot(9, 'a'), "ab")) && !proposer.is_changing());
        proposer.begin(node('b'));
        assert_eq!(proposer.last_number, 10);
        proposer.handle_refused(ballot(u64::MAX, 'a'));
        proposer.begin(node('b'));
        assert!(!proposer.is_changing());
    }
}
