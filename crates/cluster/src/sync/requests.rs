//! What operators ask of sync commit, and how a member leaves its set.
//!
//! A request that needs a change of the record is answered later, by [`Cluster::take_sync_answer`]. One is open at a time.

use super::changes::Candidacy;
use super::message::Message;
use super::{Part, HEARD};
use crate::machine::Cluster;
use crate::nodes::NodeKey;
use crate::replication::Promotion;
use crate::{ClusterError, LogLevel};

/// For how many ticks a replica that stops waits to be dropped. `min-sync-replicas` may keep it.
const FAREWELL: u64 = 20;

#[derive(Debug, Default)]
pub(super) struct Requests {
    open: Option<Request>,
    answer: Option<Result<(), ClusterError>>,
    stop: Stop,
}

/// Each number is the tick at which the request is given up.
#[derive(Clone, Copy, Debug)]
enum Request {
    /// CLUSTER FAILOVER TAKEOVER, or CLUSTER SYNC ACCEPT-LOSS.
    Lead,
    /// CLUSTER SYNC OFF.
    End(u64),
    /// CLUSTER REPLICATE of a primary in another shard.
    Replicate(NodeKey, u64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stop {
    #[default]
    No,
    /// The process is about to end.
    Soon,
    /// This node has asked to be dropped since this tick.
    Asked(u64),
}

impl Requests {
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub fn wants_end(&self) -> bool {
        matches!(self.open, Some(Request::End(_)))
    }
}

impl Cluster {
    /// CLUSTER SYNC ACCEPT-LOSS: makes this node's copy the only member, and this node the leader. A leader ends its
    /// hand-overs with shards that are lost.
    pub fn accept_loss(&mut self, now_ms: u64) -> Result<(), ClusterError> {
        if self.give_up_deals() {
            self.finish_turn(now_ms);
            return Ok(());
        }
        self.may_accept_loss()?;
        self.open_request(Request::Lead)?;
        self.stand_despite_loss();
        self.finish_turn(now_ms);
        Ok(())
    }

    /// Refuses ACCEPT-LOSS unless this shard has no member up.
    pub(super) fn may_accept_loss(&self) -> Result<(), ClusterError> {
        let shard = self.sync.shard.as_ref().filter(|_| self.sync.is_on()).ok_or(ClusterError::SyncIsOff)?;
        if !self.is_outsider() {
            return Err(ClusterError::NoLossToAccept(self.my_id()));
        }
        if let Some((member, _)) = shard.live_member.filter(|&(_, tick)| self.ticks < tick + HEARD) {
            return Err(ClusterError::NoLossToAccept(member));
        }
        if self.is_replica() && self.me().replica_of().is_none() {
            return Err(ClusterError::FailoverWithoutPrimary);
        }
        Ok(())
    }

    pub(super) fn stand_despite_loss(&mut self) {
        let text = "Sync commit: making this copy the only member, whatever it lacks (user request).";
        self.log(LogLevel::Warning, text.to_owned());
        let (promotion, until) = (self.is_replica().then_some(Promotion::TakeOver), Some(self.deadline()));
        self.stand(Candidacy { promotion, until, accepts_loss: true, ..Candidacy::default() });
    }

    /// CLUSTER SYNC OFF. With `force`, the voters are not asked, and this node need not lead.
    pub fn end_sync(&mut self, now_ms: u64, force: bool) -> Result<(), ClusterError> {
        if self.settings.sync_commit {
            return Err(ClusterError::SyncIsWanted);
        }
        let Some(record) = self.sync.known().cloned() else { return Ok(()) };
        if force {
            self.log(
                LogLevel::Warning,
                "Sync commit: ending the mode without the voters (user request).".to_owned(),
            );
            self.end_everywhere(&record);
        } else if self.transfers.is_busy() {
            return Err(ClusterError::SyncOffWhileSlotsMove);
        } else if self.sync.leader().is_some() {
            self.open_request(Request::End(self.deadline()))?;
        } else {
            return Err(ClusterError::SyncOffWithoutLeading);
        }
        self.finish_turn(now_ms);
        Ok(())
    }

    /// Returns whether a request waits for the record, or has an answer that was not taken.
    pub fn has_sync_request(&self) -> bool {
        self.sync.requests.is_open() || self.sync.requests.answer.is_some()
    }

    /// Returns the answer to the request that has waited for the record, once it is there.
    pub fn take_sync_answer(&mut self) -> Option<Result<(), ClusterError>> {
        self.sync.requests.answer.take()
    }

    /// Returns whether this replica, which is about to stop, waits to be dropped from its set and from lists of voters. Otherwise
    /// its shard would wait for it, and a list of one or two could not change until it is back.
    pub fn awaits_drop(&self) -> bool {
        let is_patient = match self.sync.requests.stop {
            Stop::No => false,
            Stop::Soon => true,
            Stop::Asked(tick) => self.ticks < tick + FAREWELL,
        };
        let Some(primary) = self.me().replica_of().filter(|_| is_patient) else { return false };
        let can_drop_us = |key: NodeKey| self.nodes[key].is_primary() && self.is_linked(key);
        let mut makers = self.sync.votes.makers_listing(self.my_id()).filter_map(|id| self.nodes.find(&id));
        (self.is_member() && can_drop_us(primary)) || makers.any(can_drop_us)
    }

    /// Notes whether the process is about to end.
    pub(crate) fn note_stop(&mut self, stops: bool) {
        self.sync.requests.stop = if stops { Stop::Soon } else { Stop::No };
        self.ask_to_be_dropped();
    }

    /// CLUSTER FAILOVER TAKEOVER in a shard with a record: the reply waits for the change.
    pub(crate) fn await_takeover(&mut self) -> Result<(), ClusterError> {
        match self.sync.has_record() {
            true => self.open_request(Request::Lead),
            false => Ok(()),
        }
    }

    /// CLUSTER REPLICATE. Returns whether this node is a member, and follows `primary` only when it has been dropped.
    pub(crate) fn leave_set_for(&mut self, primary: NodeKey) -> Result<bool, ClusterError> {
        if self.nodes[primary].shard == self.me().shard || !self.is_replica() || !self.is_member() {
            return Ok(false);
        }
        self.open_request(Request::Replicate(primary, self.deadline()))?;
        self.ask_to_be_dropped();
        Ok(true)
    }

    /// Asks our leader to drop us, if we are a member. Returns whether we are.
    pub(crate) fn leave_set(&mut self) -> bool {
        let primary = self.me().replica_of().filter(|_| self.is_member());
        primary.inspect(|&primary| self.send_sync(self.nodes[primary].id, &Message::Leave)).is_some()
    }

    /// Repeats the request to be dropped while there is a reason for it.
    pub(super) fn ask_to_be_dropped(&mut self) {
        let Requests { open, stop, .. } = self.sync.requests;
        if let Some(primary) = self.me().replica_of().filter(|_| stop != Stop::No && self.sync.is_on()) {
            // A node that is dropped goes on asking. Otherwise it would be a member again while it redirects its clients.
            self.send_sync(self.nodes[primary].id, &Message::Leave);
        } else if stop != Stop::No || matches!(open, Some(Request::Replicate(..))) {
            self.leave_set();
        }
        if stop == Stop::Soon && self.is_replica() {
            self.sync.requests.stop = Stop::Asked(self.ticks);
        }
    }

    /// Answers the open request if it has ended.
    pub(super) fn review_request(&mut self) {
        let Some(request) = self.sync.requests.open else { return };
        let part = self.sync.shard.as_ref().map(|shard| &shard.part);
        let answer = match (request, part) {
            (Request::Lead, Some(Part::Leader(_))) | (Request::End(_), None) => Ok(()),
            (Request::Lead, None) if self.is_being_promoted() || !self.is_replica() => Ok(()),
            (Request::Lead, Some(Part::Candidate(_) | Part::Successor(_))) => return,
            (Request::End(until), Some(Part::Leader(_))) if self.ticks < until => return,
            (Request::Lead | Request::End(_), _) => Err(ClusterError::RecordNotChanged),
            (Request::Replicate(primary, _), _) if self.is_replica() && !self.is_member() => {
                let id = self.nodes.get(primary).map(|node| node.id.to_string()).unwrap_or_default();
                self.may_replicate(id.as_bytes()).map(|primary| self.become_replica_of(primary))
            }
            (Request::Replicate(_, until), _) if self.is_replica() && self.ticks < until => return,
            (Request::Replicate(..), _) => Err(ClusterError::MemberNotDropped),
        };
        (self.sync.requests.open, self.sync.requests.answer) = (None, Some(answer));
    }

    fn open_request(&mut self, request: Request) -> Result<(), ClusterError> {
        if self.has_sync_request() {
            return Err(ClusterError::SyncRequestOpen);
        }
        self.sync.requests.open = Some(request);
        Ok(())
    }
}
