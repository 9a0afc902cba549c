//! The record of a shard, and its text in nodes.conf and on the bus.
//!
//! ```text
//!     <name>:<shard>:<number>.<node>:<stage>:<node>.<copy>,...:<voter>,...:<next voter>,...:<holdings>
//!
//!     draft --> on --> ending --> ended
//!       '----------------^
//! ```

use super::Member;
use super::holdings::Holdings;
use crate::{NodeId, ShardId};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

/// The most copies in a set. Further replicas follow without being members.
pub(crate) const MAX_MEMBERS: usize = 16;
/// The most voters in a list.
pub(crate) const MAX_VOTERS: usize = 9;

/// Names one attempt to change a record. Voters promise each number to one node only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ballot {
    pub number: u64,
    pub node: NodeId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The primary wants to turn the mode on. The record has no members.
    Draft,
    On,
    /// A node has proposed to end the mode. Whoever finds this stage proposes it again.
    Ending,
    /// A majority has stored `Ending`. No node proposes this stage, and no ballot beats it.
    Ended,
    /// The record is no shard's, and has the voters of a small cluster (`voters.rs`).
    Voters,
}

const STAGES: [(Stage, &str); 5] = [
    (Stage::Draft, "draft"),
    (Stage::On, "on"),
    (Stage::Ending, "ending"),
    (Stage::Ended, "ended"),
    (Stage::Voters, "voters"),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    /// A random number. A shard id would not do: CLUSTER RESET SOFT can leave two shards with the same.
    pub name: u64,
    pub shard: ShardId,
    pub ballot: Ballot,
    pub stage: Stage,
    pub members: BTreeSet<Member>,
    pub voters: BTreeSet<NodeId>,
    /// The list that is to replace `voters`, or nothing.
    pub next_voters: BTreeSet<NodeId>,
    pub holdings: Arc<Holdings>,
}

impl Record {
    /// Returns whether this record is newer than another one of the same name.
    pub fn supersedes(&self, other: &Record) -> bool {
        other.stage != Stage::Ended && (self.stage == Stage::Ended || self.ballot > other.ballot)
    }

    /// Returns whether these nodes are a majority of each list.
    pub fn has_majorities(&self, nodes: &BTreeSet<NodeId>) -> bool {
        let is_majority = |list: &BTreeSet<NodeId>| 2 * list.intersection(nodes).count() > list.len();
        is_majority(&self.voters) && (self.next_voters.is_empty() || is_majority(&self.next_voters))
    }

    /// Returns the voters of both lists.
    pub fn all_voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.union(&self.next_voters).copied()
    }

    /// Returns whether this copy may change the record. Without members, nothing has been promised to clients.
    pub fn admits(&self, copy: Member) -> bool {
        self.members.is_empty()
            || self.members.contains(&copy)
            || canary::is_planted(canary::Bug::OutsiderLeads)
    }

    /// Returns whether this node has made the record, or has a copy in it.
    pub fn names(&self, node: NodeId) -> bool {
        self.ballot.node == node || self.members.iter().any(|member| member.node == node)
    }

    /// Returns what is kept of the record when the mode has ended.
    pub fn ended(&self) -> Record {
        let (members, voters, next_voters, holdings) = Default::default();
        Record { stage: Stage::Ended, members, voters, next_voters, holdings, ..self.clone() }
    }

    pub fn parse(text: &str) -> Option<Record> {
        let [name, shard, ballot, stage, members, voters, next, holdings] =
            text.split(':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let member = |text: &str| {
            let (node, copy) = text.split_once('.')?;
            Some(Member { node: parse_node(node)?, copy: copy.parse().ok()? })
        };
        let record = Record {
            name: name.parse().ok()?,
            shard: ShardId::parse(shard.as_bytes())?,
            ballot: Ballot::parse(ballot)?,
            stage: STAGES.iter().find(|(_, word)| *word == stage)?.0,
            members: parse_list(members, MAX_MEMBERS, member)?,
            voters: parse_list(voters, MAX_VOTERS, parse_node)?,
            next_voters: parse_list(next, MAX_VOTERS, parse_node)?,
            holdings: Arc::new(Holdings::parse(holdings)?),
        };
        record.is_whole().then_some(record)
    }

    /// Returns whether the record has the lists that its stage needs. No node reads any other, also not in its own nodes.conf.
    pub fn is_whole(&self) -> bool {
        match self.stage {
            Stage::Draft | Stage::Voters => self.members.is_empty() && !self.voters.is_empty(),
            Stage::On => !self.members.is_empty() && !self.voters.is_empty(),
            Stage::Ending => !self.voters.is_empty(),
            Stage::Ended => true,
        }
    }
}

impl Ballot {
    pub fn parse(text: &str) -> Option<Ballot> {
        let (number, node) = text.split_once('.')?;
        Some(Ballot { number: number.parse().ok()?, node: parse_node(node)? })
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.number, self.node)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stage = STAGES.iter().find(|(stage, _)| *stage == self.stage).map_or("", |(_, word)| word);
        let members = list(self.members.iter().map(|Member { node, copy }| format!("{node}.{copy}")));
        let (voters, next) = (list(&self.voters), list(&self.next_voters));
        write!(
            f,
            "{}:{}:{}:{stage}:{members}:{voters}:{next}:{}",
            self.name, self.shard, self.ballot, self.holdings
        )
    }
}

/// Joins items with commas.
pub(super) fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

fn parse_node(text: &str) -> Option<NodeId> {
    NodeId::parse(text.as_bytes())
}

fn parse_list<T: Ord>(text: &str, most: usize, item: impl Fn(&str) -> Option<T>) -> Option<BTreeSet<T>> {
    let items: BTreeSet<T> = text.split_terminator(',').take(most + 1).map(item).collect::<Option<_>>()?;
    (text.split_terminator(',').count() <= most).then_some(items)
}

/// Short ways to write values in tests: a node is a letter, and its copy has the name 1.
#[cfg(test)]
pub(super) mod samples {
    use super::*;

    pub fn node(letter: char) -> NodeId {
        parse_node(&letter.to_string().repeat(NodeId::LEN)).expect("a letter")
    }

    pub fn nodes(letters: &str) -> BTreeSet<NodeId> {
        letters.chars().map(node).collect()
    }

    pub fn member(letter: char) -> Member {
        Member { node: node(letter), copy: 1 }
    }

    pub fn members(letters: &str) -> BTreeSet<Member> {
        letters.chars().map(member).collect()
    }

    pub fn ballot(number: u64, letter: char) -> Ballot {
        Ballot { number, node: node(letter) }
    }

    /// Returns the record with the name 7, which the voters x, y and z store.
    pub fn record(ballot: Ballot, letters: &str) -> Record {
        Record {
            name: 7,
            shard: ShardId::parse(&[b's'; NodeId::LEN]).expect("letters"),
            ballot,
            stage: Stage::On,
            members: members(letters),
            voters: nodes("xyz"),
            next_voters: nodes(""),
            holdings: Arc::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::samples::*;
    use super::*;

    #[test]
    fn two_lists_need_a_majority_each() {
        let mut record = record(ballot(1, 'a'), "a");
        assert!(record.has_majorities(&nodes("xy")) && !record.has_majorities(&nodes("xab")));
        record.next_voters = nodes("xuvw");
        assert!(!record.has_majorities(&nodes("xyu")) && !record.has_majorities(&nodes("xuvw")));
        assert!(record.has_majorities(&nodes("xyuv")));
    }

    #[test]
    fn no_ballot_beats_the_end() {
        let (old, new) = (record(ballot(1, 'b'), "a"), record(ballot(2, 'a'), "a"));
        assert!(new.supersedes(&old) && !old.supersedes(&new) && !new.supersedes(&new));
        assert!(old.ended().supersedes(&new) && !new.supersedes(&old.ended()));
    }

    #[test]
    fn a_text_that_breaks_a_bound_or_lacks_a_part_is_no_record() {
        let good = record(ballot(1, 'a'), "ab");
        assert_eq!(Record::parse(&good.to_string()), Some(good.clone()));
        assert_eq!(Record::parse(&good.ended().to_string()), Some(good.ended()));
        for bad in [
            Record { members: members("abcdefghijklmnopq"), ..good.clone() },
            Record { members: members(""), ..good.clone() },
            Record { voters: nodes("abcdefghij"), ..good.clone() },
            Record { voters: nodes(""), ..good.clone() },
            Record { stage: Stage::Draft, ..good.clone() },
        ] {
            assert_eq!(Record::parse(&bad.to_string()), None, "{bad}");
        }
    }
}
