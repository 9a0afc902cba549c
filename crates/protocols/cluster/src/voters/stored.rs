//! The variables about voters in nodes.conf. The digit in a name is the version of its value.
//!
//! ```text
//!     voters1 <record>;<last ballot number>
//!     votersVote1 <name>;<promised ballot>[;<record>]
//! ```

use super::Voters;
use crate::LoadProblem;
use crate::sync::{Proposer, Record, Stage, Vote};
use std::fmt::Write;

const RECORD: &str = "voters1";
const VOTE: &str = "votersVote1";

impl Voters {
    /// Reads a variable, if it is one about voters. A node that forgot one of a later version could serve without a majority.
    pub fn read(&mut self, name: &str, value: &str) -> Result<(), LoadProblem> {
        let bad = || LoadProblem::Voters(name.to_owned());
        match name {
            RECORD => self.proposer = Some(parse_proposer(value).ok_or_else(bad)?),
            VOTE => self.votes.restore(Vote::parse(value).ok_or_else(bad)?),
            _ if name.starts_with("voters") => return Err(bad()),
            _ => {}
        }
        Ok(())
    }

    /// Appends the variables, each after a space.
    pub fn write_variables(&self, out: &mut String) {
        self.proposer.iter().for_each(|it| _ = write!(out, " {RECORD} {};{}", it.known, it.last_number));
        self.votes.iter().for_each(|vote| _ = write!(out, " {VOTE} {vote}"));
    }
}

fn parse_proposer(text: &str) -> Option<Proposer> {
    let (record, last_number) = text.split_once(';')?;
    let record = Record::parse(record).filter(|record| !matches!(record.stage, Stage::On | Stage::Ended))?;
    Some(Proposer::new(record, last_number.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use crate::{Cluster, LoadProblem, Settings};

    /// The file of a replica that is one of three voters.
    const STORED: &str = include_str!("samples/nodes-1.conf");

    fn load(text: &str, is_witness: bool) -> Result<Cluster, LoadProblem> {
        Cluster::load(text.as_bytes(), Settings { is_witness, ..Settings::default() }, 1, 1)
            .map_err(|error| error.problem)
    }

    #[test]
    fn a_stored_file_is_read_and_written_back() {
        let cluster = load(STORED, false).expect("a good file");
        assert_eq!(
            String::from_utf8(cluster.nodes_conf()).expect("text").lines().last(),
            STORED.lines().last()
        );
        assert!(cluster.info_text().contains("cluster_voters:3\r\n") && cluster.me().is_voter());
    }

    #[test]
    fn a_node_does_not_start_with_variables_that_it_cannot_read() {
        for (from, to) in [("voters1", "voters2"), ("votersVote1", "votersVote2"), (":voters:", ":maybe:")] {
            assert!(
                matches!(load(&STORED.replacen(from, to, 1), false), Err(LoadProblem::Voters(_))),
                "{to}"
            );
        }
    }

    #[test]
    fn a_replica_does_not_start_as_a_witness() {
        assert!(matches!(load(STORED, true), Err(LoadProblem::Witness)));
    }
}
