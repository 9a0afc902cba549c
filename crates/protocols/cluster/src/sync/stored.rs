//! The variables of sync commit in nodes.conf. The digit in a name is the version of its value.
//!
//! ```text
//!     syncShard1 <record>;<last ballot number>;<lease>[;<term>]      this node's shard
//!     syncVote1 <name>;<promised ballot>[;<record>]                  one for each record that this node stores
//!     syncImports1 <job>.<offset>,...                                the last imports of this node's shard
//! ```

use super::leader::SPARE_BALLOTS;
use super::record::{Ballot, Record, Stage};
use super::transfers::Marks;
use super::votes::{Vote, Votes};
use super::{Shard, SyncCommit};
use crate::LoadProblem;
use std::fmt::Write;

const SHARD: &str = "syncShard1";
const VOTE: &str = "syncVote1";
const IMPORTS: &str = "syncImports1";

/// What has been read of the variables.
#[derive(Debug, Default)]
pub(crate) struct Stored {
    shard: Option<Shard>,
    votes: Votes,
    marks: Marks,
}

impl Stored {
    /// Reads a variable, if it is one of sync commit. A node that forgot one of a later version could lose writes.
    pub fn read(&mut self, name: &str, value: &str) -> Result<(), LoadProblem> {
        let bad = || LoadProblem::Sync(name.to_owned());
        match name {
            SHARD => self.shard = Some(parse_shard(value).ok_or_else(bad)?),
            VOTE => self.votes.restore(Vote::parse(value).ok_or_else(bad)?),
            IMPORTS => self.marks = Marks::parse(value).ok_or_else(bad)?,
            _ if name.starts_with("syncShard") || name.starts_with("syncVote") => return Err(bad()),
            _ => {}
        }
        Ok(())
    }
}

fn parse_shard(text: &str) -> Option<Shard> {
    let mut parts = text.splitn(4, ';');
    let mut shard = Shard::new(Record::parse(parts.next()?).filter(|record| record.stage != Stage::Ended)?);
    shard.proposer.last_number = parts.next()?.parse().ok()?;
    shard.lease_ms = parts.next()?.parse().ok()?;
    if let Some(term) = parts.next() {
        shard.term = Some(Ballot::parse(term)?);
    }
    Some(shard)
}

impl SyncCommit {
    pub fn from_stored(Stored { shard, votes, marks }: Stored) -> SyncCommit {
        // Rule 3. The first tick comes at once.
        let lease_ticks = shard.as_ref().map_or(0, Shard::lease_ticks);
        let old_leases_end = if lease_ticks == 0 { 0 } else { lease_ticks + 1 };
        SyncCommit { shard, votes, marks, old_leases_end, ..SyncCommit::default() }
    }

    /// Appends the variables, each after a space.
    pub fn write_variables(&self, out: &mut String) {
        if let Some(shard) = &self.shard {
            let last_number =
                shard.proposer.last_number.saturating_add(self.leader().map_or(0, |_| SPARE_BALLOTS));
            let _ = write!(out, " {SHARD} {};{last_number};{}", shard.known(), shard.lease_ms);
            shard.term.into_iter().for_each(|term| _ = write!(out, ";{term}"));
        }
        self.votes.iter().for_each(|vote| _ = write!(out, " {VOTE} {vote}"));
        if !self.marks.is_empty() {
            let _ = write!(out, " {IMPORTS} {}", self.marks);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::samples::*;
    use crate::{Cluster, LoadProblem, Output, Settings, SyncRole, Term};

    /// The file of a replica that is a member, and a voter for two other shards and an ended record.
    const STORED: &str = include_str!("samples/nodes-1.conf");

    fn load(text: &str) -> Result<Cluster, LoadProblem> {
        Cluster::load(text.as_bytes(), Settings { sync_commit_lease_ms: 0, ..Settings::default() }, 1, 1)
            .map_err(|error| error.problem)
    }

    #[test]
    fn a_stored_file_is_read_and_written_back() {
        let mut cluster = load(STORED).expect("a good file");
        let written = String::from_utf8(cluster.nodes_conf()).expect("text");
        assert_eq!(written.lines().last(), STORED.lines().last());
        let Some(Output::Sync(orders)) = cluster.poll_output() else { panic!("the orders come first") };
        assert_eq!(orders.role, SyncRole::Follower(Term { record: 7, number: 3 }));
        assert_eq!(cluster.routing_map().sync.members, [member('a'), member('b')]);
        assert_eq!(
            cluster.sync.old_leases_end, 23,
            "the lease of two seconds counts, and not the present one"
        );
    }

    #[test]
    fn a_node_does_not_start_with_variables_that_it_cannot_read() {
        for (from, to) in
            [("syncShard1", "syncShard2"), ("syncVote1", "syncVote2"), (":on:", ":maybe:"), ("8;", "x;")]
        {
            assert!(matches!(load(&STORED.replacen(from, to, 1)), Err(LoadProblem::Sync(_))), "{to}");
        }
    }
}
