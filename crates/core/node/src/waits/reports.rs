//! Decides when a report may reach its client: the reply to ROLE, INFO or a subcommand of CLUSTER.
//!
//! The control plane tells the cores of a change one after the other, and the client's next command may run on any of them.
//!
//! 1. A report waits until all cores have applied what its own core has been told (rule R3). The control plane sends a change
//!    before any reply that shows it, so that covers the report.
//! 2. After a demotion, a report of the role also waits until replication follows. By then the role is in nodes.conf.
//! 3. A stuck core or disk delays reports for [`PATIENCE_MS`], and then no more until it has moved.

use canary::{Bug, is_planted};
use state::facts::{Applied, CoreFacts, Versions};
use state::replication::Role;

/// Rule 3.
const PATIENCE_MS: u64 = 500;

/// What the reports of one core wait for.
#[derive(Debug)]
pub(crate) struct Reports {
    core: u8,
    cores: u8,
    /// The last versions that this core was told and that change what commands meet.
    told: Versions,
    /// The version of the facts of replication that this core uses.
    replication: u64,
    role: Role,
    is_being_demoted: bool,
    /// How far all cores were when reports last began to wait, and when that was, in unix milliseconds.
    lag: Option<(Versions, u64)>,
}

impl Reports {
    pub fn new(core: u8, cores: u8) -> Reports {
        Reports {
            core,
            cores,
            told: Versions::default(),
            replication: 0,
            role: Role::Replica,
            is_being_demoted: false,
            lag: None,
        }
    }

    /// Notes that a routing map has come.
    pub fn note_routing(&mut self, version: u64) {
        self.told.routing = version;
    }

    /// Notes that facts of replication have come which change what commands meet.
    pub fn note_rules(&mut self, version: u64) {
        self.told.replication = version;
    }

    /// Shows the other cores what this one uses. `replication` is the version of new facts of replication, if it has such.
    pub fn note_applied(&mut self, facts: &CoreFacts, replication: Option<u64>) {
        let before = std::mem::replace(&mut self.role, facts.role());
        self.is_being_demoted = self.role == Role::Changing && (self.is_being_demoted || before.is_primary());
        self.replication = replication.unwrap_or(self.replication);
        let routing = facts.routing.as_ref().map_or(0, |map| map.version);
        facts.node.applied.set(self.core, Versions { routing, replication: self.replication }, self.role);
    }

    /// Returns whether reports have to wait. `are_waiting` says that some do already, so that their time does not begin anew.
    pub fn must_wait(&mut self, applied: &Applied, now_ms: u64, shows_role: bool, are_waiting: bool) -> bool {
        let reached = applied.reached(self.cores, self.told);
        if reached == self.told && !(shows_role && self.is_being_demoted) || is_planted(Bug::ReportsAhead) {
            return false;
        }
        let lag = self.lag.filter(|&(then, _)| are_waiting || then == reached);
        let since_ms = lag.map_or(now_ms, |(_, since_ms)| since_ms);
        self.lag = Some((reached, since_ms));
        now_ms.abs_diff(since_ms) < PATIENCE_MS
    }
}
