//! The shell's part in sync commit, and what the referee checks of it in every test:
//!
//! 1. A leader that may serve has every write that was committed under its record.
//! 2. Two nodes never hold a lease for one record at the same time.

use crate::world::World;
use cluster::{Member, Progress, SyncOrders, SyncReport, SyncRole, Term};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub struct SyncData {
    orders: Option<SyncOrders>,
    /// The name of the record, and that of the copy.
    copy: Option<(u64, u64)>,
    offered: Option<Term>,
    /// When the last lease that this process has given is over.
    given_until: u64,
    /// On a leader, each copy that has a link or is awaited.
    feeds: BTreeMap<Member, Feed>,
    /// When the leader last paused for a manual failover. Earlier acknowledgements give no lease.
    paused_ms: u64,
    /// Whether a leader tells that it has no clients.
    pub is_idle: bool,
}

#[derive(Debug, Default)]
struct Feed {
    acknowledged: usize,
    heard_ms: u64,
    /// When the leader began to await the copy, and how many writes it had then.
    awaited: Option<(u64, usize)>,
}

impl SyncData {
    pub fn restarted(&self, keeps_data: bool) -> SyncData {
        SyncData { copy: self.copy.filter(|_| keeps_data), ..SyncData::default() }
    }

    pub fn role(&self) -> &SyncRole {
        self.orders.as_ref().map_or(&SyncRole::Off, |orders| &orders.role)
    }

    fn term(&self) -> Option<Term> {
        match self.role() {
            SyncRole::Leader { term, .. } => Some(*term),
            _ => None,
        }
    }
}

impl World {
    pub fn obey(&mut self, index: usize, orders: SyncOrders) {
        let (now, data) = (self.now, &mut self.members[index].data);
        let (length, sync) = (data.writes().len(), &mut data.sync);
        if sync.copy.map(|(record, _)| record) != orders.record {
            sync.copy = orders.record.map(|record| (record, now));
        }
        let former = sync.term();
        sync.orders = Some(orders.clone());
        if former != sync.term() {
            sync.feeds.clear();
        }
        if let SyncRole::Leader { awaited, .. } = &orders.role {
            sync.feeds.retain(|member, feed| feed.awaited.is_none() || awaited.contains(member));
            for &member in awaited {
                sync.feeds.entry(member).or_default().awaited.get_or_insert((now, length));
            }
        }
    }

    /// Returns whether `replica` may take the data of `source`, and if so acknowledges all of it.
    pub fn may_copy(&mut self, source: usize, replica: usize) -> bool {
        let (now, lease) = (self.now, self.members[replica].settings.sync_commit_lease_ms);
        let [theirs, mine] =
            self.members.get_disjoint_mut([source, replica]).expect("two members").map(|m| &mut m.data);
        let (length, term) = (theirs.writes().len(), theirs.sync.term());
        mine.is_trusting |= term.is_some();
        let follows = term.is_some_and(|term| *mine.sync.role() == SyncRole::Follower(term));
        mine.sync.offered = term.filter(|_| !follows);
        if let (true, Some(orders), Some((_, copy))) = (follows, &mine.sync.orders, mine.sync.copy) {
            let member = Member { node: orders.node, copy };
            theirs.sync.feeds.retain(|other, feed| {
                *other == member || other.node != member.node || feed.awaited.is_some()
            });
            let feed = theirs.sync.feeds.entry(member).or_default();
            (feed.acknowledged, feed.heard_ms) = (length, now);
            mine.sync.given_until = now + lease * 11 / 10;
        }
        follows || (*theirs.sync.role() == SyncRole::Off && *mine.sync.role() == SyncRole::Off)
    }

    /// Commits what all awaited copies have, and tells the machine.
    pub fn report_sync(&mut self, index: usize) {
        if self.members[index].data.is_paused() {
            self.members[index].data.sync.paused_ms = self.now;
        }
        self.judge_leader(index);
        let (now, member) = (self.now, &self.members[index]);
        let (sync, patience) = (&member.data.sync, member.settings.node_timeout_ms / 2);
        let Some(orders) = &sync.orders else { return };
        let progress = |feed: &Feed| match feed.awaited {
            None if now < feed.heard_ms + 100 => Progress::Near,
            None => Progress::Behind,
            Some((since, _)) if now > feed.heard_ms.max(since) + patience => Progress::Lagging,
            Some((_, length)) if feed.heard_ms > 0 && feed.acknowledged >= length => Progress::InSync,
            Some(_) => Progress::Near,
        };
        let is_fenced = matches!(orders.role, SyncRole::Successor { paused_at }
            if now >= sync.given_until || paused_at == Some(member.data.offset()));
        let report = SyncReport {
            version: orders.version,
            copy: sync.copy.map(|(_, name)| name),
            offered: sync.offered,
            is_fenced,
            replicas: sync.feeds.iter().map(|(member, feed)| (*member, progress(feed))).collect(),
            is_idle: sync.is_idle,
            refuses_writes: member.disk.is_full,
        };
        self.with_node(index, |cluster, now| cluster.set_sync_report(now, report));
    }

    /// Returns the record for which a member may answer reads now.
    fn lease(&self, index: usize) -> Option<u64> {
        let member = &self.members[index];
        let (sync, lease) = (&member.data.sync, member.settings.sync_commit_lease_ms);
        let is_fresh = |feed: &Feed| feed.heard_ms > sync.paused_ms && self.now < feed.heard_ms + lease;
        let has_lease =
            self.is_up(index) && sync.feeds.values().all(|feed| feed.awaited.is_none() || is_fresh(feed));
        sync.term().filter(|_| has_lease).map(|term| term.record)
    }

    fn judge_leader(&mut self, index: usize) {
        let Some(record) = self.lease(index) else { return };
        let rival =
            (0..self.members.len()).find(|&other| other != index && self.lease(other) == Some(record));
        assert_eq!(rival, None, "{index} has a lease, too\n{}", self.describe());
        let data = &self.members[index].data;
        let awaited = data.sync.feeds.values().filter(|feed| feed.awaited.is_some());
        let length = awaited.map(|feed| feed.acknowledged).min().unwrap_or(data.writes().len());
        // Writes are numbered, so the last one stands for all before it.
        let (count, last) = self.referee.committed.get(&record).copied().unwrap_or_default();
        assert!(
            count == 0 || data.writes().get(count - 1) == Some(&last),
            "{index} has lost writes\n{}",
            self.describe()
        );
        if length > count {
            self.referee.committed.insert(record, (length, data.writes()[length - 1]));
        }
    }
}
