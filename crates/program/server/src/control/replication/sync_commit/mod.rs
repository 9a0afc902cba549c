//! Obeys the cluster's orders of sync commit, and reports how far the copies are.
//!
//! ```text
//!     orders --> Leader: a term, whose replicas' acknowledgements go to the log        (leader.rs)
//!            --> Follower, Waiting, Successor: which link may bring data, and its lease   (follower.rs)
//! ```
//!
//! The name of this node's copy is kept by storage. Without orders, nothing here has an effect.

mod follower;
mod leader;

pub use follower::SyncLink;

use super::Replication;
use crate::messages::ToBus;
use cluster::{Progress, SyncOrders, SyncReport, SyncRole};
use replication::sync::{self, Grant, Periods, Stage};
use runtime::clock::boot_us;
use runtime::control::Task;
use state::health::DiskTrouble;
use state::replication::SyncFacts;
use std::cell::Ref;
use std::rc::Rc;

/// A leader is idle if no reply has waited for the replicas for so many microseconds. That is longer than a tick of the cores.
const IDLE_US: u64 = 250_000;

/// The part of this node in sync commit.
#[derive(Default)]
pub struct SyncCommit {
    orders: Option<SyncOrders>,
    /// The last report that the cluster has got.
    reported: SyncReport,
    periods: Periods,
    /// The term that the log has.
    led: Option<sync::Term>,
    /// The task that prepares a manual failover. It ends when it is dropped.
    hand_over: Option<Task<()>>,
    grant: Grant,
}

/// Returns a term as a link names it.
fn named(term: cluster::Term) -> sync::Term {
    sync::Term { record: term.record, number: term.number }
}

impl Replication {
    /// Returns whether the mode is on.
    pub fn has_sync_commit(&self) -> bool {
        *self.sync_role() != SyncRole::Off
    }

    fn sync_role(&self) -> Ref<'_, SyncRole> {
        Ref::map(self.sync.borrow(), |sync| {
            sync.orders.as_ref().map_or(&SyncRole::Off, |orders| &orders.role)
        })
    }

    /// Obeys a new version of the orders.
    pub(super) fn obey(self: &Rc<Self>, orders: SyncOrders) {
        let (role, periods) = (orders.role.clone(), self.sync.borrow().periods);
        let has_other_role = *self.sync_role() != role;
        self.storage.set_record(orders.record);
        self.sync.borrow_mut().orders = Some(orders);
        match role {
            SyncRole::Leader { term, awaited } => self.lead_in(named(term), &awaited),
            SyncRole::Off => {
                self.sync.borrow_mut().periods.end();
                self.end_term();
            }
            _ if periods.stage() == Stage::Off => {
                self.sync.borrow_mut().periods.wait();
                self.end_term();
            }
            _ => self.end_term(),
        }
        if self.sync.borrow().periods != periods {
            self.cores.tell();
        }
        self.check_sync_link(has_other_role);
        self.report_sync();
    }

    /// Keeps the lease, and lets the cluster know what the time has changed.
    pub(super) fn handle_sync_tick(self: &Rc<Self>) {
        if self.log.ping_if_wanted() {
            self.log.store_offset();
        }
        self.check_sync_link(false);
        self.report_sync();
    }

    /// Sends the cluster a report, unless it has the same. If its mailbox is full, the next tick does.
    pub fn report_sync(&self) {
        let Some(version) = self.sync.borrow().orders.as_ref().map(|orders| orders.version) else { return };
        let told = |(member, progress)| match progress {
            sync::Progress::Behind => (member, Progress::Behind),
            sync::Progress::Slow => (member, Progress::Slow),
            sync::Progress::Near => (member, Progress::Near),
            sync::Progress::InSync => (member, Progress::InSync),
            sync::Progress::Lagging => (member, Progress::Lagging),
        };
        let report = SyncReport {
            version,
            copy: self.storage.copy_name(),
            offered: self
                .offered_term()
                .map(|term| cluster::Term { record: term.record, number: term.number }),
            is_fenced: self.is_fenced(),
            replicas: self
                .log
                .copies(|copies| copies.progress(boot_us()).map(told).collect())
                .unwrap_or_default(),
            refuses_writes: matches!(
                self.env.node.health.disk().trouble,
                Some(DiskTrouble::AofFails | DiskTrouble::SnapshotFails)
            ),
            is_idle: boot_us() >= self.env.lines.unconfirmed_us() + IDLE_US,
        };
        let mut sync = self.sync.borrow_mut();
        let Some(bus) = self.env.bus.as_ref().filter(|_| sync.reported != report) else { return };
        if bus.try_push(ToBus::Sync(report.clone())).is_ok() {
            sync.reported = report;
        }
    }

    /// Returns the facts that the cores use, and that INFO shows.
    pub(super) fn sync_facts(&self) -> SyncFacts {
        let periods = self.sync.borrow().periods;
        let of_leader = self.log.copies(|copies| SyncFacts {
            periods,
            committed_offset: copies.offset(),
            awaited: copies.delays(boot_us()).map(|(member, delay)| (member.node, delay)).collect(),
            has_lease: boot_us() < copies.confirmed().lease_until_us,
        });
        of_leader.unwrap_or(SyncFacts { periods, ..SyncFacts::default() })
    }
}
