//! An operator who takes the manual's steps for a shard that is down, and the rule that they lose no write which a running or a
//! loading node has.
//!
//! The operator chooses the node with the highest `master_repl_offset`, and sends it the forced steps until one is accepted.

use super::Run;
use super::seconds;
use super::site::Site;
use super::writers::Write;
use crate::fleet::SECOND_US;
use crate::model::Answer;

const FORCED_STEPS: [&[&str]; 3] = [
    &["CLUSTER", "SYNC", "ACCEPT-LOSS"],
    &["CLUSTER", "FAILOVER", "FORCE"],
    &["CLUSTER", "FAILOVER", "TAKEOVER"],
];

/// The tokens that a node had when a forced step was accepted. Those of a node that loads are known when it has loaded them.
struct Holder {
    host: usize,
    copy: Option<Vec<u8>>,
    step: String,
}

#[derive(Default)]
pub(super) struct Operator {
    holders: Vec<Holder>,
}

impl Operator {
    /// Notes the copies of the nodes whose load has ended.
    pub fn watch(&mut self, site: &Site) {
        for holder in self.holders.iter_mut().filter(|holder| site.nodes[holder.host].runs()) {
            holder.copy.get_or_insert_with(|| site.copy_of(holder.host));
        }
    }

    /// Fails if a forced step has given this lost write up although a node had it.
    pub fn check_loss(&self, write: &Write) -> Result<(), String> {
        let has_had = |holder: &&Holder| holder.copy.as_ref().is_some_and(|copy| write.is_in(copy));
        self.holders.iter().find(has_had).map_or(Ok(()), |Holder { host, step, .. }| {
            Err(format!("the manual's steps lose a write that host {host} has: {step}"))
        })
    }
}

impl Run {
    /// Takes the manual's steps for a shard.
    pub(super) fn force_service(&mut self, shard: usize) -> Result<(), String> {
        self.await_keys()?;
        let nodes: Vec<usize> = self.site.members(shard).filter(|&it| self.site.nodes[it].is_up()).collect();
        let mut offsets = Vec::new();
        for &host in &nodes {
            let Some(Answer::Bulk(Some(info))) = self.ask(host, &["INFO", "replication"])? else { continue };
            let offset = info.lines().find_map(|line| line.strip_prefix("master_repl_offset:"));
            offsets.extend(offset.and_then(|offset| offset.parse::<u64>().ok()).map(|offset| (offset, host)));
        }
        let Some((_, chosen)) = offsets.into_iter().max() else { return Ok(()) };
        for command in FORCED_STEPS {
            let site = &self.site;
            let step = format!("host {chosen} takes {} at {}", command.join(" "), seconds(site.now_us()));
            let holder = |&host: &usize| {
                let copy = site.nodes[host].runs().then(|| site.copy_of(host));
                Holder { host, copy, step: step.clone() }
            };
            let before = self.operator.holders.len();
            self.operator.holders.extend(nodes.iter().map(holder));
            let answer = self.ask(chosen, command)?;
            self.site.log(chosen, format!("answers {} with {answer:?}", command.join(" ")));
            if !matches!(answer, Some(Answer::Error(_))) {
                break;
            }
            self.operator.holders.truncate(before);
        }
        Ok(())
    }

    /// Sends a node a command. Returns the answer if it comes within a second.
    pub(super) fn ask(&mut self, host: usize, command: &[&str]) -> Result<Option<Answer>, String> {
        let Some(mut connection) = self.site.connect_operator(host) else { return Ok(None) };
        connection.send(command);
        let end_us = self.site.now_us() + SECOND_US;
        while self.site.now_us() < end_us {
            self.pass(SECOND_US / 1_000)?;
            if let Some(answer) = connection.answer() {
                return Ok(Some(answer));
            }
        }
        self.site.keep_open(connection);
        Ok(None)
    }
}
