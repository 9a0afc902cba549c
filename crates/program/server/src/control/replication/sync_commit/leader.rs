//! Leads a shard in sync commit.
//!
//! ```text
//!     a term:      the log is kept --> all cores serve --> replicas greet again, and are told the term --> replies leave
//!     hand-over:   reads wait, too --> all earlier replies are confirmed --> the lease is given up --> the stream ends
//! ```
//!
//! 1. Only links that were made in a term count for it. The replication id needs no change: a node that is promoted or started
//!    has given its history a new one.
//! 2. The cores are shown nothing of a term before all of them know that the replies of earlier terms are void.
//! 3. A snapshot for a backup, or for a replica without a copy, is a read: it needs a leader with a lease or a round trip.
//! 4. A leader whose disk is sick may never confirm its last replies. It hands over without settling them, so they become void.

use super::Replication;
use crate::control::hub::operations::Operation;
use cluster::{Member, NodeId};
use futures_lite::future::or;
use replication::sync::{CopyFacts, InSync, Term};
use replication::{Feeder, Hold, ReplicaStage};
use runtime::clock::boot_us;
use state::health::DiskTrouble;
use std::rc::Rc;
use std::time::Duration;

/// How long a leader with a sick disk waits for its replies to be confirmed (rule 4).
const LAST_CONFIRMATION: Duration = Duration::from_millis(100);

impl Replication {
    /// Leads in this term, and awaits these copies.
    pub(super) fn lead_in(&self, term: Term, awaited: &[Member]) {
        if self.sync.borrow().led != Some(term) {
            self.end_term();
            self.sync.borrow_mut().led = Some(term);
            self.log.open_term();
            self.env.operations.push(Operation::BeginTerm);
        }
        self.log.change_copies(|copies| copies.set_awaited(awaited, boot_us()));
    }

    /// Begins the term that the cluster has ordered, if this node is a primary. The caller has to be an operation.
    pub async fn begin_term(&self) {
        let term = self.sync.borrow().led;
        let is_due = || {
            term.is_some() && self.sync.borrow().led == term && !self.is_replica() && !self.log.is_leading()
        };
        if is_due() && !self.log.is_kept() {
            match self.log.has_backlog() {
                true => self.log.branch_history(),
                false => self.log.begin_history(),
            }
            self.log.begin(self.env.new_number()).await;
        }
        if !is_due() {
            return;
        }
        self.sync.borrow_mut().periods.serve();
        let first = self.cores.applied(self.cores.tell()).await;
        if is_due() {
            self.disconnect_copies("a new term begins", |_| true);
            self.log.begin_term(first);
            self.report_sync();
        }
    }

    /// Stops leading. The caller tells the cores.
    pub(in super::super) fn end_term(&self) {
        let mut sync = self.sync.borrow_mut();
        if sync.led.take().is_none() {
            return;
        }
        if sync.periods.leads() {
            sync.periods.wait();
        }
        let hand_over = sync.hand_over.take();
        drop((sync, hand_over));
        self.log.end_term();
        self.disconnect_if("this node does not lead any more", |feeder| {
            feeder.facts().copy.is_some() || feeder.stage() == ReplicaStage::Waiting
        });
    }

    /// Returns whether a replica, which may name its copy, may synchronise. A follower passes the data of its leader on.
    pub(in super::super) fn may_feed(&self, is_copy: bool) -> bool {
        !self.has_sync_commit() || self.log.is_leading() || !is_copy && self.has_primary()
    }

    /// Begins the round trip for which a snapshot has to wait (rule 3). Returns its number, or 0 if none is needed.
    pub(in super::super) fn ask_round_for_snapshot(&self) -> u64 {
        if self.log.copies(|copies| boot_us() < copies.confirmed().lease_until_us) != Some(false) {
            return 0;
        }
        let round = self.env.lines.ask_round();
        self.log.handle_round_asked();
        round
    }

    /// Returns the last round trip for which no snapshot waits any more.
    pub(in super::super) fn confirmed_round(&self) -> u64 {
        self.log.copies(|copies| copies.confirmed().round).unwrap_or(u64::MAX)
    }

    /// Takes the link with this number, of a replica that has named its copy. Returns the term that the replica has to be told.
    pub(in super::super) fn link_copy(&self, link: u64, facts: &CopyFacts) -> Option<Term> {
        let (term, node) = self.sync.borrow().led.zip(NodeId::parse(facts.node.as_bytes()))?;
        self.disconnect_copies("it has connected again", |other| other.node == facts.node);
        self.log
            .change_copies(|copies| copies.handle_link(&Member { node, copy: facts.copy }, link, boot_us()));
        Some(term)
    }

    /// Passes on what the replica of a link has acknowledged for its copy.
    pub(in super::super) fn take_held(&self, link: u64) {
        let held = self.downstream.borrow_mut().replicas.get_mut(&link).and_then(|replica| {
            Some((replica.feeder.poll_held()?, replica.feeder.facts().copy.as_ref()?.lease_ms))
        });
        let Some((offset, lease_ms)) = held else { return };
        let handle = |copies: &mut InSync<Member>| {
            copies.handle_held(link, offset, lease_ms.saturating_mul(1_000), boot_us())
        };
        if self.log.change_copies(handle) == Some(true) {
            self.report_sync();
        }
    }

    fn disconnect_copies(&self, why: &str, is_meant: impl Fn(&CopyFacts) -> bool) {
        self.disconnect_if(why, |feeder| feeder.facts().copy.as_ref().is_some_and(&is_meant));
    }

    fn disconnect_if(&self, why: &str, is_meant: impl Fn(&Feeder) -> bool) {
        let down = self.downstream.borrow();
        let meant = down.replicas.iter().filter(|(_, replica)| is_meant(&replica.feeder));
        let links: Vec<u64> = meant.map(|(link, _)| *link).collect();
        drop(down);
        links.into_iter().for_each(|link| self.replica_ended(link, why));
    }

    /// Ends the stream for a manual failover. The cores hold all writes, and their last log number is this one.
    pub(in super::super) fn end_stream_at(self: &Rc<Self>, number: u64) {
        if self.sync.borrow().led.is_none() {
            return self.log.hold(Hold::Until(number));
        }
        let task = self.env.cx.spawn(Rc::clone(self).give_up_lease(number));
        let earlier = self.sync.borrow_mut().hand_over.replace(task);
        drop(earlier);
    }

    async fn give_up_lease(self: Rc<Self>, number: u64) {
        self.env.until(|| self.log.is_leading()).await;
        self.sync.borrow_mut().periods.pause();
        // Reads that stand in the order run before their cores take the next facts.
        self.cores.applied(self.cores.tell()).await;
        self.sync.borrow_mut().periods.divide();
        let number = self.cores.applied(self.cores.tell()).await.max(number);
        let gives_up = async {
            self.env.until(|| self.env.node.health.disk().trouble.is_some_and(DiskTrouble::blocks)).await;
            self.env.cx.sleep(LAST_CONFIRMATION).await;
            false
        };
        if or(self.log.confirm(number), gives_up).await {
            self.sync.borrow_mut().periods.settle();
            self.cores.tell();
        }
        // The end of the term would have ended this task.
        self.log.change_copies(InSync::give_up_lease);
        self.log.hold(Hold::Until(number));
        self.log.tell_final_offset();
    }

    /// Lets the stream grow again, and a leader serve, because the manual failover is over.
    pub(in super::super) fn resume_stream(&self) {
        self.log.hold(Hold::No);
        let hand_over = self.sync.borrow_mut().hand_over.take();
        if hand_over.is_some() && self.log.is_leading() {
            self.sync.borrow_mut().periods.serve();
            self.cores.tell();
            self.log.ping_if_wanted();
        }
    }
}
