//! Runs a cluster with `sync-commit yes` through faults, and checks that no write is lost and no read is stale.
//!
//! ```text
//!     seed -> settings -> the cluster forms -> a plot of faults -> they end -> the cluster is whole --> audit of all replies
//!                                                  ^---------------------------------'
//! ```
//!
//! 1. The history of each key is linearizable. With wild clocks and a lease, reads may be stale, and nothing else may happen.
//! 2. Each member holds what its leader has acknowledged.
//! 3. After the faults every shard serves, unless no member has kept its copy. Only then does an operator accept the loss.
//! 4. With `min-sync-replicas 0`, a dead replica stops the writes of its shard for less than a node timeout.
//!
//! The seed chooses the AOF, the lease, the minimum, the clocks, the number of nodes, and how the mode begins.

mod checks;
mod clients;
mod faults;
mod group_commit;
mod moves;
mod old_files;
mod plots;
mod relays;
mod small;

use super::host::Host;
use super::settings::SyncCommit;
use super::{Fleet, PRIMARIES, SECOND_US, Summary};
use crate::Failure;
use canary::Bug;
use clients::Clients;
pub use group_commit::run_group_commit;
pub use plots::Plot;
pub use small::run_small;
use std::collections::{BTreeMap, BTreeSet};

/// How many plots a run has, unless one is named.
const PLOTS: usize = 2;

/// The bugs that break a rule of sync commit, in the order of the rules. Each has the plot that finds it.
pub const SYNC_CANARIES: [(Bug, Plot); 17] = [
    (Bug::RepliesUncommitted, Plot::LeaderCutOff),
    (Bug::ReadsUncommitted, Plot::LeaderCutOff),
    (Bug::ReadsWithoutLease, Plot::QuietLeaderCutOff),
    (Bug::LeaseClockReadEarly, Plot::LeaderPaused),
    (Bug::SuccessorSkipsWait, Plot::QuietLeaderCutOff),
    (Bug::VoterForgetsRecord, Plot::DroppedReplicaStands),
    (Bug::OutsiderLeads, Plot::DroppedReplicaStands),
    (Bug::DropsMemberEarly, Plot::LeaderCutOff),
    (Bug::JoinsBehind, Plot::Rejoin),
    (Bug::VotersFromGossip, Plot::VoterReplaced),
    (Bug::CopyKeepsName, Plot::Restarts),
    (Bug::WatermarkIgnored, Plot::SpoiledAof),
    (Bug::ForkIgnored, Plot::LeaderCutOff),
    (Bug::HandsOverUncommitted, Plot::UnheardTarget),
    (Bug::TakesBackUnasked, Plot::UnansweredSource),
    (Bug::ClaimTakesSlots, Plot::FalseClaim),
    (Bug::LeadsWithLess, Plot::OldFiles),
];

/// What a run of sync commit does. The seed chooses all else.
#[derive(Clone, Copy, Debug, Default)]
pub struct SyncRun {
    /// The only plot. Then the clocks are good, and the directives of the mode have their defaults.
    pub plot: Option<Plot>,
    /// Leaves the mode off, to show that the checks can fail.
    pub is_off: bool,
}

impl SyncRun {
    /// Runs a seed, and returns its numbers.
    pub fn run(self, seed: u64) -> Result<Summary, Failure> {
        Fleet::cluster(seed).run_scenario(|fleet| fleet.live_with_sync_commit(self))
    }
}

/// What a run of sync commit remembers.
#[derive(Default)]
pub(super) struct SyncState {
    pub clients: Clients,
    /// Whether monotonic clocks may stop, or run at any rate. Otherwise their rates differ by less than a tenth.
    has_wild_clocks: bool,
    /// The hosts whose copies may have lost something since the cluster was last whole.
    pub shaken: BTreeSet<usize>,
    /// The term in which each host was last seen to lead, and since when, microseconds.
    terms: BTreeMap<usize, (u64, u64)>,
    /// The host that was seen to lead a shard in a term. A shard is named by its first slot.
    leaders: BTreeMap<(slot::Slot, u64), usize>,
}

impl SyncState {
    /// Returns whether this is a run of sync commit. Its keys are not those of writers, so the checks of those do not apply.
    pub fn is_audited(&self) -> bool {
        !self.clients.account.tags.is_empty()
    }
}

impl Fleet {
    fn live_with_sync_commit(&mut self, run: SyncRun) -> Result<(), String> {
        let is_free = run.plot.is_none();
        self.sync.has_wild_clocks = is_free && self.random(4) == 0;
        let mode = SyncCommit {
            has_lease: !is_free || self.random(if self.sync.has_wild_clocks { 2 } else { 6 }) != 0,
            min_replicas: u64::from(is_free && self.random(5) == 0),
        };
        self.log(format!("{run:?}, {mode:?}, wild clocks: {}", self.sync.has_wild_clocks));
        self.sync.clients = Clients::new(&self.world);
        self.form_in_mode((!run.is_off).then_some(mode))?;
        for _ in 0..if is_free { PLOTS } else { 1 } {
            self.play(run.plot.unwrap_or_else(|| Plot::ALL[self.random(Plot::ALL.len() as u64) as usize]))?;
            self.end_sync_faults();
            self.wait_until_whole()?;
            self.audit()?;
        }
        self.wait_until_healthy()?;
        self.summary.failovers = self.votes.won();
        self.replicas_are_equal()
    }

    /// Forms a cluster: by `cluster-join`, or by hand with the mode, or by hand without it. Then the mode is turned on under load.
    fn form_in_mode(&mut self, mode: Option<SyncCommit>) -> Result<(), String> {
        let way = self.random(4);
        self.settings.sync_commit = mode.filter(|_| way != 0);
        // There may be a second replica for the first shard, or a fourth shard without slots.
        let more = if way == 1 { 0 } else { self.random(3) as usize };
        self.hosts.extend((0..more).map(|_| Host::new(self.world.add_host())));
        for host in 0..self.hosts.len() {
            self.set_good_clock(host);
        }
        if way == 1 {
            self.settings.shards = PRIMARIES;
            self.start_all();
            self.wait_for_shards()?;
        } else {
            self.form_shards(self.hosts.len() / 2)?;
        }
        self.sync.clients.begin_era(&self.world);
        if let Some(mode) = mode.filter(|_| way == 0) {
            self.settings.sync_commit = Some(mode);
            for host in 0..self.hosts.len() {
                for (name, value) in mode.directives() {
                    self.expect_ok(host, &["CONFIG", "SET", name, &value])?;
                }
                self.pass(self.random(SECOND_US / 10))?;
            }
        }
        self.wait_until_whole()
    }
}
