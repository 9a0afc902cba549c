//! Lets a cluster form itself while its nodes start in any order, crash, are cut off and have failing disks.
//!
//! 1. The nodes found one cluster, once, and it serves all slots.
//! 2. In every fourth seed a node then loses its disk. It has to be a replica again, and its old name gone, without an operator.

use super::{Fleet, PRIMARIES, SECOND_US};
use runtime::simulated::Crash;
use std::collections::BTreeSet;

impl Fleet {
    /// Runs the scenario.
    pub(super) fn form_among_faults(&mut self) -> Result<(), String> {
        self.settings.shards = PRIMARIES;
        let mut ranges = BTreeSet::new();
        while self.hosts.iter().any(|host| host.name.is_empty()) {
            self.make_or_end_a_fault();
            self.pass_and_note(&mut ranges)?;
        }
        // The founding takes about a second from here, and so these faults meet each of its steps.
        self.end_all_faults();
        for _ in 0..self.random(12) {
            self.pass_and_note(&mut ranges)?;
            self.make_or_end_a_fault();
        }
        self.end_all_faults();
        self.wait_for_shards()?;
        self.pass_and_note(&mut ranges)?;
        if ranges.iter().ne(["0-5460", "10923-16383", "5461-10922"]) {
            return Err(format!("the nodes have claimed {ranges:?}"));
        }
        let founded = |host: usize| self.world.on(self.hosts[host].id, founding_ballot);
        let ballots: BTreeSet<Option<String>> = (0..self.hosts.len()).map(founded).collect();
        if ballots.len() != 1 || ballots.contains(&None) {
            return Err(format!("the nodes have founded {ballots:?}"));
        }
        self.start_writers(160_000);
        self.pass(2 * SECOND_US)?;
        if self.seed.is_multiple_of(4) {
            let (secured, lost) = (self.secured_values(), self.any_host());
            self.crash(lost, Crash::PowerLoss);
            self.world.replace_disk(self.hosts[lost].id);
            self.hosts[lost].promises.forget_all(self.world.now_us());
            self.start(lost);
            self.wait_for_shards()?;
            self.check_still_held(&secured)?;
        }
        self.final_checks()
    }

    /// Lets a moment pass, and notes the slots that the nodes claim then.
    fn pass_and_note(&mut self, ranges: &mut BTreeSet<String>) -> Result<(), String> {
        let pause = self.random(SECOND_US / 2);
        self.pass(pause)?;
        for host in 0..self.hosts.len() {
            ranges.extend(self.own_line(host).into_iter().flat_map(|line| line.slots));
        }
        Ok(())
    }

    /// Waits until the cluster is healthy, and every node has slots or is a replica.
    pub(super) fn wait_for_shards(&mut self) -> Result<(), String> {
        for _ in 0..10 {
            self.wait_until_healthy()?;
            let primaries = (0..self.hosts.len()).filter(|&host| self.is_primary(host)).count();
            if primaries == self.settings.shards + usize::from(self.settings.witness.is_some()) {
                return Ok(());
            }
        }
        Err("a node has neither slots nor a primary".to_owned())
    }
}

/// Returns the variable `founded` of the running host's nodes.conf.
fn founding_ballot() -> Option<String> {
    let text = String::from_utf8(runtime::control::read_file("nodes.conf".as_ref()).ok()?).ok()?;
    Some(text.split_once(" founded ")?.1.trim().to_owned())
}
