//! What operators ask of sync commit, and how a member leaves its set.
//!
//! A request that needs a change of the record is answered later, by [`SyncCommit::take_answer`]. One is open at a time.

use super::SyncCommit;
use super::changes::Candidacy;
use super::message::Message;
use super::{HEARD, Part};
use crate::failover::replication::Promotion;
use crate::membership::crashes::Crashes;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Action, Step, View};
use crate::{ClusterError, LogLevel, NodeId};

/// For how many ticks a replica that stops waits to be taken off lists of voters.
const FAREWELL: u64 = 20;
/// The same for its in-sync set. The leader may keep it, and can also drop it afterwards.
const SHORT_FAREWELL: u64 = 5;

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

impl SyncCommit {
    /// CLUSTER SYNC ACCEPT-LOSS: makes this node's copy the only member, and this node the leader. A leader ends its
    /// hand-overs with shards that are lost.
    pub fn accept_loss(&mut self, cx: &mut Step<'_>) -> Result<(), ClusterError> {
        let mut deals = self.known().into_iter().flat_map(|record| record.holdings.deals());
        deals.try_for_each(|deal| cx.may_give_up(deal.other.shard))?;
        drop(deals);
        if self.give_up_deals(cx) {
            return Ok(());
        }
        self.may_accept_loss(cx)?;
        self.open_request(Request::Lead)?;
        self.stand_despite_loss(cx);
        Ok(())
    }

    /// Refuses ACCEPT-LOSS unless this shard has no member up, and no node that loads.
    pub(super) fn may_accept_loss(&self, cx: &View<'_>) -> Result<(), ClusterError> {
        let shard = self.shard.as_ref().filter(|_| self.is_on()).ok_or(ClusterError::SyncIsOff)?;
        if !self.is_outsider(cx) {
            return Err(ClusterError::NoLossToAccept(cx.my_id()));
        }
        if let Some((member, _)) = shard.live_member.filter(|&(_, tick)| cx.ticks < tick + HEARD) {
            return Err(ClusterError::NoLossToAccept(member));
        }
        self.may_give_up_copies(cx)?;
        if cx.is_replica() && cx.me().replica_of().is_none() {
            return Err(ClusterError::FailoverWithoutPrimary);
        }
        Ok(())
    }

    /// Returns a node of this shard that loads its data, or has seemed to and has not told since whether it is a member.
    pub(super) fn loader<'a>(&self, cx: &View<'a>) -> Option<&'a Node> {
        let told_at = |key| self.shard.as_ref().and_then(|shard| shard.standings_at.get(&key).copied());
        let may_load = |&(key, node): &(NodeKey, &Node)| {
            node.shard == cx.me().shard && (cx.loads(node) || cx.seemed_to_load_at(node) > told_at(key))
        };
        cx.others().find(may_load).map(|(_, node)| node)
    }

    fn may_give_up_copies(&self, cx: &View<'_>) -> Result<(), ClusterError> {
        cx.may_give_up(cx.me().shard)?;
        self.loader(cx).map_or(Ok(()), |node| Err(ClusterError::NodeSeemsToLoad(node.id)))
    }

    pub(super) fn stand_despite_loss(&mut self, cx: &mut Step<'_>) {
        let text = "Sync commit: making this copy the only member, whatever it lacks (user request).";
        cx.log(LogLevel::Warning, text.to_owned());
        let (promotion, until) = (cx.is_replica().then_some(Promotion::TakeOver), Some(self.deadline(cx)));
        self.stand(cx, Candidacy { promotion, until, accepts_loss: true, ..Candidacy::default() });
    }

    /// CLUSTER SYNC OFF. With `force`, the voters are not asked, and this node need not lead.
    pub fn end_sync(&mut self, cx: &mut Step<'_>, force: bool) -> Result<(), ClusterError> {
        if cx.settings.sync_commit {
            return Err(ClusterError::SyncIsWanted);
        }
        let Some(record) = self.known().cloned() else { return Ok(()) };
        if force {
            self.may_give_up_copies(cx)?;
            cx.log(
                LogLevel::Warning,
                "Sync commit: ending the mode without the voters (user request).".to_owned(),
            );
            self.end_everywhere(cx, &record);
        } else if self.transfers.is_busy() {
            return Err(ClusterError::SyncOffWhileSlotsMove);
        } else if self.leader().is_some() {
            self.open_request(Request::End(self.deadline(cx)))?;
        } else {
            return Err(ClusterError::SyncOffWithoutLeading);
        }
        Ok(())
    }

    /// Returns whether a request waits for the record, or has an answer that was not taken.
    pub fn has_request(&self) -> bool {
        self.requests.is_open() || self.requests.answer.is_some()
    }

    /// Returns the answer to the request that has waited for the record, once it is there.
    pub fn take_answer(&mut self) -> Option<Result<(), ClusterError>> {
        self.requests.answer.take()
    }

    /// Returns whether this replica, which is about to stop, waits to be dropped from its set and from lists of voters. Otherwise
    /// its shard would wait for it, and a list of one or two could not change until it is back.
    pub fn awaits_drop(&self, cx: &View<'_>) -> bool {
        let waited = match self.requests.stop {
            Stop::No => return false,
            Stop::Soon => 0,
            Stop::Asked(tick) => cx.ticks - tick,
        };
        let Some(primary) = cx.me().replica_of() else { return false };
        let can_drop_us = |key: NodeKey| cx.nodes[key].is_primary() && cx.is_linked(key);
        let mut makers = self.votes.makers_listing(cx.my_id()).filter_map(|id| cx.nodes.find(&id));
        waited < SHORT_FAREWELL && self.is_member(cx) && can_drop_us(primary)
            || waited < FAREWELL && !cx.me().is_listed && makers.any(can_drop_us)
    }

    /// Returns how many replicas a change keeps in the set. A leader that stops, or cannot store writes, keeps one to succeed it,
    /// however slow that is.
    pub(super) fn fewest_replicas(&self, cx: &View<'_>) -> usize {
        let needs_successor = self.requests.stop != Stop::No || self.report.refuses_writes;
        cx.settings.min_sync_replicas.max(usize::from(needs_successor))
    }

    /// Tells a leader which replicas stop or have crashed, and whether they hold up its clients or its hand-over to another replica.
    pub fn review_stops(&mut self, cx: &View<'_>, crashes: &Crashes) {
        let has_clients = !self.report.is_idle && self.requests.stop == Stop::No;
        let Some(leader) = self.leader_mut() else { return };
        // After a failover, a replica that has stopped is still listed under the former primary.
        let shard = cx.others().filter(|(_, node)| node.shard == cx.me().shard);
        let stopping = shard.filter(|&(key, node)| node.is_stopping() || crashes.is_gone(cx, key));
        let stays = |(key, node): (NodeKey, &Node)| cx.answers(key) && !node.no_failover;
        let hands_over = cx.facts.is_in_manual_failover && cx.replicas().any(stays);
        let hold_up = has_clients || hands_over;
        let answers = |id: &NodeId| cx.nodes.find(id).is_some_and(|key| key == cx.myself || cx.answers(key));
        leader.review_stops(stopping.map(|(_, node)| node.id).collect(), hold_up, answers);
    }

    /// Notes whether the process is about to end.
    pub fn note_stop(&mut self, cx: &mut Step<'_>, stops: bool) {
        self.requests.stop = if stops { Stop::Soon } else { Stop::No };
        self.ask_to_be_dropped(cx);
    }

    /// CLUSTER FAILOVER TAKEOVER in a shard with a record: the reply waits for the change.
    pub fn await_takeover(&mut self) -> Result<(), ClusterError> {
        match self.has_record() {
            true => self.open_request(Request::Lead),
            false => Ok(()),
        }
    }

    /// CLUSTER REPLICATE. Returns whether this node is a member, and follows `primary` only when it has been dropped.
    pub fn leave_set_for(&mut self, cx: &mut Step<'_>, primary: NodeKey) -> Result<bool, ClusterError> {
        if cx.nodes[primary].shard == cx.me().shard || !cx.is_replica() || !self.is_member(cx) {
            return Ok(false);
        }
        self.open_request(Request::Replicate(primary, self.deadline(cx)))?;
        self.ask_to_be_dropped(cx);
        Ok(true)
    }

    /// Asks our leader to drop us, if we are a member. Returns whether we are.
    pub fn leave_set(&mut self, cx: &mut Step<'_>) -> bool {
        let primary = cx.me().replica_of().filter(|_| self.is_member(cx));
        primary.inspect(|&primary| self.send_sync(cx, cx.nodes[primary].id, &Message::Leave)).is_some()
    }

    /// Repeats the request to be dropped while there is a reason for it.
    pub(super) fn ask_to_be_dropped(&mut self, cx: &mut Step<'_>) {
        let Requests { open, stop, .. } = self.requests;
        if let Some(primary) = cx.me().replica_of().filter(|_| stop != Stop::No && self.is_on()) {
            // A node that is dropped goes on asking. Otherwise it would be a member again while it redirects its clients.
            self.send_sync(cx, cx.nodes[primary].id, &Message::Leave);
        } else if stop != Stop::No || matches!(open, Some(Request::Replicate(..))) {
            self.leave_set(cx);
        }
        if stop == Stop::Soon && cx.is_replica() {
            self.requests.stop = Stop::Asked(cx.ticks);
        }
    }

    /// Answers the open request if it has ended.
    pub fn review_request(&mut self, cx: &mut Step<'_>) {
        let Some(request) = self.requests.open else { return };
        let part = self.shard.as_ref().map(|shard| &shard.part);
        let answer = match (request, part) {
            (Request::Lead, Some(Part::Leader(_))) | (Request::End(_), None) => Ok(()),
            (Request::Lead, None) if self.is_promoted(cx) || !cx.is_replica() => Ok(()),
            (Request::Lead, Some(Part::Candidate(_) | Part::Successor(_))) => return,
            (Request::End(until), Some(Part::Leader(_))) if cx.ticks < until => return,
            (Request::Lead | Request::End(_), _) => Err(ClusterError::RecordNotChanged),
            (Request::Replicate(primary, _), _) if cx.is_replica() && !self.is_member(cx) => {
                let id = cx.nodes.get(primary).map(|node| node.id.to_string()).unwrap_or_default();
                cx.may_replicate(id.as_bytes()).map(|primary| cx.act(Action::Replicate(primary)))
            }
            (Request::Replicate(_, until), _) if cx.is_replica() && cx.ticks < until => return,
            (Request::Replicate(..), _) => Err(ClusterError::MemberNotDropped),
        };
        (self.requests.open, self.requests.answer) = (None, Some(answer));
    }

    fn open_request(&mut self, request: Request) -> Result<(), ClusterError> {
        if self.has_request() {
            return Err(ClusterError::SyncRequestOpen);
        }
        self.requests.open = Some(request);
        Ok(())
    }
}
