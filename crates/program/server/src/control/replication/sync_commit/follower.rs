//! Follows a leader in sync commit, and ends that before this node succeeds it.
//!
//! 1. Data is taken only by a link whose term the cluster has saved. A link that names another one waits for new orders.
//! 2. A link acknowledges for the name that it has told. With another name or lease, the node greets again.
//! 3. Each acknowledgement of new bytes grants a lease. A successor has no link, and waits for the end of these.

use super::{Replication, named};
use canary::{Bug, is_planted};
use cluster::SyncRole;
use replication::sync::{CopyFacts, Term};
use runtime::clock::boot_us;
use state::replication::LinkState;
use std::rc::Rc;
use std::time::Duration;

/// How long a link waits for the orders to follow in its term.
const OFFERED: Duration = Duration::from_secs(5);

/// What both ends of the link to the primary have told.
#[derive(Default)]
pub struct SyncLink {
    pub copy: Option<CopyFacts>,
    pub term: Option<Term>,
    /// The last offset that the link has acknowledged for the copy.
    held: Option<u64>,
}

impl Replication {
    /// Waits until this node may connect to its primary, and notes what it will tell.
    pub(in super::super) async fn prepare_sync_link(&self) {
        self.report_sync();
        let has_record = || self.sync.borrow().orders.as_ref().is_some_and(|orders| orders.record.is_some());
        self.env.until(|| !self.succeeds() && (!has_record() || self.storage.copy_name().is_some())).await;
        let copy = self.copy_facts();
        self.with_primary(|primary| primary.sync = SyncLink { copy, ..SyncLink::default() });
    }

    /// Takes the term that the primary names, and gives the cluster time to save it.
    pub(in super::super) async fn await_term(&self, term: Term) {
        self.with_primary(|primary| primary.sync.term = Some(term));
        self.report_sync();
        self.env.cx.timeout(OFFERED, self.env.until(|| self.may_follow(Some(term)))).await;
    }

    /// Fails unless the link may bring data (rule 1).
    pub(in super::super) fn check_term(&self) -> Result<(), String> {
        match self.may_follow(self.with_primary(|primary| primary.sync.term)) {
            true => Ok(()),
            false => Err("it does not lead in the term that this node follows".to_owned()),
        }
    }

    /// Returns the offset that this node's copy holds, if the link acknowledges for it, and whether that is news. The caller has to
    /// acknowledge news, which grant a lease.
    pub(in super::super) fn poll_held(&self) -> Option<(u64, bool)> {
        let is_member = self.sync.borrow().orders.as_ref()?.is_member;
        if !self.storage.may_acknowledge(is_member) {
            return None;
        }
        let mut up = self.upstream.borrow_mut();
        let link = &mut up.primary.as_mut().filter(|primary| primary.link == LinkState::Connected)?.sync;
        let (copy, term) = link.copy.as_ref().zip(link.term)?;
        if self.storage.copy_name() != Some(copy.copy) || !self.may_follow(Some(term)) {
            return None;
        }
        let held = self.log.offset().min(self.storage.held().map_or(u64::MAX, |held| held.offset));
        let is_new = link.held.replace(held) != Some(held);
        if is_new {
            self.sync.borrow_mut().grant.handle_acknowledged(copy.lease_ms, boot_us());
        }
        Some((held, is_new))
    }

    /// Ends a link that the orders do not allow. With a `new_role`, a node without a link does not wait for its next try.
    pub(super) fn check_sync_link(self: &Rc<Self>, new_role: bool) {
        let copy = self.copy_facts();
        // Without its task, the link is being ended for a change of the role.
        let is_outdated = self.with_primary(|primary| match primary.link {
            _ if primary.task.is_none() => false,
            LinkState::Connect => new_role,
            _ if primary.sync.copy != copy || self.succeeds() => true,
            LinkState::Connecting | LinkState::Handshake => false,
            LinkState::Sync | LinkState::Connected => !self.may_follow(primary.sync.term),
        });
        if is_outdated {
            self.restart_link_after(Duration::ZERO, "this node's part in sync commit has changed");
        }
    }

    /// Returns the term in which the link waits.
    pub(super) fn offered_term(&self) -> Option<Term> {
        let named =
            self.with_primary(|primary| primary.sync.term.filter(|_| primary.link == LinkState::Handshake));
        named.filter(|_| !self.may_follow(named))
    }

    /// Returns whether this node is a successor whose data does not change any more, and whose leader has no lease.
    pub(super) fn is_fenced(&self) -> bool {
        let SyncRole::Successor { paused_at } = *self.sync_role() else { return false };
        let has_link =
            self.with_primary(|primary| primary.link != LinkState::Connect || primary.applier.is_some());
        let is_over = self.sync.borrow().grant.is_over(paused_at, self.log.offset(), boot_us());
        // A name that is not told yet may be a new one, and the cluster would take the copy for the member.
        let is_known = !self.loading.is_under_way() && self.storage.copy_name().is_some();
        !has_link && is_known && (is_over || is_planted(Bug::SuccessorSkipsWait))
    }

    fn succeeds(&self) -> bool {
        matches!(*self.sync_role(), SyncRole::Successor { .. })
    }

    fn may_follow(&self, term: Option<Term>) -> bool {
        match *self.sync_role() {
            SyncRole::Off => term.is_none(),
            SyncRole::Follower(saved) => term == Some(named(saved)),
            _ => false,
        }
    }

    fn copy_facts(&self) -> Option<CopyFacts> {
        let (copy, node) = (self.storage.copy_name()?, self.sync.borrow().orders.as_ref()?.node);
        Some(CopyFacts { node: node.to_string(), copy, lease_ms: self.env.config().sync_commit_lease_ms() })
    }
}
