//! Shows the [`Watchdog`] all background jobs, and tells the log and INFO which of them are stalled.

use super::Hub;
use super::watchdog::{News, Sighting, Watchdog};
use migration::{Job, State};
use state::replication::{LinkState, ReplicationFacts};
use state::statistics::JobKind;
use std::hash::{DefaultHasher, Hash, Hasher};

impl Hub {
    pub(super) fn look_for_stalls(&self, facts: &ReplicationFacts, watchdog: &mut Watchdog) {
        let node = &self.env.node;
        let counted = |kind, id, count| Sighting { kind, id, mark: [count, 0, 0] };
        let active = slot::ones(node.active_cores.homes(node.cores).holders());
        let expiry = active.map(|core| counted(JobKind::Expiry, core.into(), node.stalls.expiry_of(core)));
        let load = facts.loading.then(|| counted(JobKind::Load, facts.load.started_ms, facts.load.loaded));
        // Before its first byte, a replica may wait for another snapshot of its primary.
        let received =
            facts.primary.as_ref().filter(|primary| primary.link == LinkState::Sync && !facts.loading);
        let received = received.map(|primary| primary.snapshot.1).filter(|bytes| *bytes > 0);
        let jobs = expiry
            .chain(load)
            .chain(received.map(|bytes| counted(JobKind::FullSync, 0, bytes)))
            .chain(self.snapshots.sighting())
            .chain(node.migrations.open().into_iter().filter_map(|job| of_migration(&job)));
        for news in watchdog.handle_jobs(runtime::clock::mono_us() / 1000, jobs) {
            match news {
                News::Stalled(kind, seconds) => {
                    tracing::warn!(
                        "The background job '{}' has made no progress for {seconds} seconds",
                        kind.name()
                    )
                }
                News::Over(kind) => {
                    tracing::info!("The background job '{}' is not stalled any more", kind.name())
                }
            }
        }
        node.stalls.set_stalled(watchdog.stalled());
    }
}

/// Returns how far a migration is, unless it waits for another snapshot of its source, or is the work of this node's primary.
fn of_migration(job: &Job) -> Option<Sighting> {
    let waits = match job.state {
        State::WaitingToSnapshot | State::OccurringOnPrimary => true,
        State::WaitingForAck | State::ReceivingSnapshot => job.progress.bytes_done == 0,
        _ => false,
    };
    let mut name = DefaultHasher::new();
    job.name.hash(&mut name);
    let mark = [job.state as u64, job.progress.bytes_done, job.remaining_bytes];
    (!waits).then(|| Sighting { kind: JobKind::Migration, id: name.finish(), mark })
}
