//! What a voter keeps for each record, and how it answers (rule 4). The caller saves it before an answer leaves.

use super::message::{Message, Standing};
use super::record::{Ballot, Record, Stage};
use crate::{NodeId, ShardId};
use std::fmt;

/// The most records for which a node votes. A cluster has a thousand shards at most.
const MAX_VOTES: usize = 4096;
/// How many ended records are remembered for nodes that have missed the end.
const MAX_ENDED: usize = 256;

/// What a voter keeps for one record.
#[derive(Debug)]
pub(crate) struct Vote {
    name: u64,
    promised: Ballot,
    record: Option<Record>,
}

#[derive(Debug, Default)]
pub(crate) struct Votes {
    /// The oldest is the first.
    all: Vec<Vote>,
    is_unsaved: bool,
}

impl Votes {
    pub fn iter(&self) -> impl Iterator<Item = &Vote> {
        self.all.iter()
    }

    pub fn record(&self, name: u64) -> Option<&Record> {
        self.all.iter().find(|vote| vote.name == name)?.record.as_ref()
    }

    /// Returns the record of this name if the mode has ended.
    pub fn ended(&self, name: u64) -> Option<&Record> {
        self.record(name).filter(|record| record.stage == Stage::Ended)
    }

    /// Returns the record of the shard that has this primary, unless the mode has ended.
    pub fn of_primary(&self, shard: ShardId, primary: NodeId) -> Option<&Record> {
        let mut records = self.all.iter().rev().filter_map(|vote| vote.record.as_ref());
        records.find(|record| record.stage != Stage::Ended && record.shard == shard && record.names(primary))
    }

    /// Returns the nodes that have made the records which list this voter.
    pub fn makers_listing(&self, voter: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        let records = self.all.iter().filter_map(|vote| vote.record.as_ref());
        records
            .filter(move |record| record.all_voters().any(|listed| listed == voter))
            .map(|record| record.ballot.node)
    }

    /// Adds a vote from nodes.conf.
    pub fn restore(&mut self, vote: Vote) {
        self.all.push(vote);
    }

    /// Answers the first round, or the second if there is a `proposed` record. Returns `None` if there is no room.
    pub fn vote(&mut self, name: u64, ballot: Ballot, proposed: Option<Record>) -> Option<Message> {
        if let Some(ended) = self.ended(name) {
            return Some(Message::Tell(ended.clone(), Standing::Voter));
        }
        let vote = self.find_or_add(name, ballot)?;
        if ballot != vote.promised && ballot.number <= vote.promised.number {
            return Some(Message::Refused { name, promised: vote.promised });
        }
        let mut is_new = std::mem::replace(&mut vote.promised, ballot) != ballot;
        let answer = match proposed {
            None => Message::Promise { name, ballot, record: vote.record.clone() },
            Some(record) => {
                is_new |= vote.record.as_ref() != Some(&record);
                vote.record = (!canary::is_planted(canary::Bug::VoterForgetsRecord)).then_some(record);
                Message::Stored { name, ballot }
            }
        };
        self.is_unsaved |= is_new;
        Some(answer)
    }

    /// Keeps a draft, or a record that a majority has stored, unless there is something newer. Returns whether there was room.
    pub fn keep(&mut self, record: Record) -> bool {
        let Some(vote) = self.find_or_add(record.name, record.ballot) else { return false };
        if vote.record.as_ref().is_none_or(|kept| record.supersedes(kept)) {
            if record.ballot.number >= vote.promised.number {
                vote.promised = record.ballot;
            }
            vote.record = Some(record);
            self.is_unsaved = true;
        }
        true
    }

    /// Remembers that a record has ended.
    pub fn end(&mut self, record: &Record) {
        if self.ended(record.name).is_some() {
            return;
        }
        self.all.retain(|vote| vote.name != record.name);
        let is_ended = |vote: &&Vote| vote.record.as_ref().is_some_and(|record| record.stage == Stage::Ended);
        let ended: Vec<u64> = self.all.iter().filter(is_ended).map(|vote| vote.name).collect();
        if ended.len() >= MAX_ENDED {
            self.all.retain(|vote| vote.name != ended[0]);
        }
        self.all.push(Vote { name: record.name, promised: record.ballot, record: Some(record.ended()) });
        self.is_unsaved = true;
    }

    /// Returns whether something has changed since the last call.
    pub fn take_unsaved(&mut self) -> bool {
        std::mem::take(&mut self.is_unsaved)
    }

    fn find_or_add(&mut self, name: u64, promised: Ballot) -> Option<&mut Vote> {
        if self.all.len() < MAX_VOTES && self.all.iter().all(|vote| vote.name != name) {
            self.all.push(Vote { name, promised, record: None });
            self.is_unsaved = true;
        }
        self.all.iter_mut().find(|vote| vote.name == name)
    }
}

impl Vote {
    /// Reads `<name>;<promised ballot>`, which `;<record>` may follow.
    pub fn parse(text: &str) -> Option<Vote> {
        let mut parts = text.splitn(3, ';');
        let (name, promised) = (parts.next()?.parse().ok()?, Ballot::parse(parts.next()?)?);
        let record = match parts.next() {
            Some(record) => Some(Record::parse(record).filter(|record| record.name == name)?),
            None => None,
        };
        Some(Vote { name, promised, record })
    }
}

impl fmt::Display for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{};{}", self.name, self.promised)?;
        self.record.iter().try_for_each(|record| write!(f, ";{record}"))
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::samples::*;
    use super::*;

    #[test]
    fn a_number_is_promised_to_one_node_and_lower_ones_are_refused() {
        let (mut votes, promised) = (Votes::default(), ballot(5, 'a'));
        for is_new in [true, false] {
            assert_eq!(
                votes.vote(7, promised, None),
                Some(Message::Promise { name: 7, ballot: promised, record: None })
            );
            assert_eq!(votes.take_unsaved(), is_new);
        }
        for other in [ballot(5, 'b'), ballot(4, 'a')] {
            for proposed in [None, Some(record(other, "b"))] {
                assert_eq!(votes.vote(7, other, proposed), Some(Message::Refused { name: 7, promised }));
            }
        }
        assert_eq!((votes.record(7).cloned(), votes.take_unsaved()), (None, false));
    }

    #[test]
    fn a_stored_record_is_told_with_each_later_promise() {
        let (mut votes, stored) = (Votes::default(), record(ballot(5, 'a'), "ab"));
        votes.vote(7, stored.ballot, None);
        votes.take_unsaved();
        votes.vote(7, stored.ballot, Some(stored.clone()));
        assert!(votes.take_unsaved());
        assert!(votes.keep(Record { stage: Stage::Draft, ..record(ballot(0, 'a'), "") }));
        let later = ballot(6, 'b');
        assert_eq!(
            votes.vote(7, later, None),
            Some(Message::Promise { name: 7, ballot: later, record: Some(stored) })
        );
    }

    #[test]
    fn a_record_that_is_kept_never_lowers_a_promise_and_is_not_replaced_by_an_older_one() {
        let mut votes = Votes::default();
        for (kept, asked, promised) in [(5, 4, 5), (3, 9, 9), (7, 8, 9)] {
            votes.keep(record(ballot(kept, 'a'), "a"));
            votes.vote(7, ballot(asked, 'a'), Some(record(ballot(asked, 'a'), "a")));
            assert_eq!(votes.record(7).map(|record| record.ballot.number), Some(promised));
        }
    }

    #[test]
    fn an_ended_record_takes_no_ballot() {
        let (mut votes, last) = (Votes::default(), record(ballot(5, 'a'), "ab"));
        votes.vote(7, last.ballot, Some(last.clone()));
        assert_eq!(votes.of_primary(last.shard, node('b')), Some(&last));
        votes.end(&last);
        assert_eq!(votes.vote(7, ballot(9, 'b'), None), Some(Message::Tell(last.ended(), Standing::Voter)));
        assert_eq!(votes.of_primary(last.shard, node('a')), None);
    }

    #[test]
    fn the_table_has_bounds() {
        let mut votes = Votes::default();
        (0..2 * MAX_ENDED as u64).for_each(|name| votes.end(&Record { name, ..record(ballot(1, 'a'), "a") }));
        assert_eq!(votes.iter().count(), MAX_ENDED);
        let answered = (1000..6000).filter_map(|name| votes.vote(name, ballot(1, 'a'), None)).count();
        assert_eq!(answered, MAX_VOTES - MAX_ENDED);
    }
}
