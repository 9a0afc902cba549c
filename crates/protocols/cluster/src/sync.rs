//! Sync commit: the record that says which copies of a shard have all acknowledged writes, and so may lead it.
//!
//! ```text
//!     idle --elected, or a primary--> candidate --its change succeeds--> successor --leases are over--> leader
//!       ^------------ the record is another node's, lacks this copy, or this node follows another ---------'
//! ```
//!
//! The election of Redis still chooses a successor, but safety does not depend on it. The numbers are those of
//! `docs/internals/design/0022-sync-commit.md`; the shell keeps rules 1, 2 and 9.
//!
//! 3. A successor leads when every lease that its node has given is over, also one from before a restart.
//! 4. Every change of the record is two rounds of Paxos (`proposer.rs`, `votes.rs`). Proposals and votes leave when nodes.conf is on disk.
//! 5. Only a member changes the set while the record has slots, and a node leads only after a change of its own (`changes.rs`).
//! 6. A member is awaited until the change that drops it has succeeded (`leader.rs`).
//! 7. A replica is awaited before it is proposed.
//! 8. The record names its voters, and the first one needs the consent of all primaries and the whole shard (`founding.rs`).
//! 10. A node follows no older term than its last one, and saves a term before it leads or follows (`receive.rs`).
//! 11. The record has the shard's slots, and a hand-over changes the records of both shards (`transfers.rs`).
//! 13. Claims on the bus only route.
//! 14. A primary that has started again makes way for a member with more data (`came_back.rs`).
//!
//! A node whose shard has no record, and that has no `sync-commit yes`, only answers.

mod changes;
mod founding;
mod holdings;
mod leader;
mod message;
mod proposer;
mod receive;
mod record;
mod requests;
mod shell;
mod status;
mod stored;
#[cfg(test)]
mod tests;
mod transfers;
mod votes;

pub(crate) use message::Message;
pub(crate) use proposer::Proposer;
pub(crate) use record::{Ballot, MAX_VOTERS, Record, Stage};
pub use shell::{Member, Progress, SyncOrders, SyncReport, SyncRole, SyncStatus, Term};
pub(crate) use stored::Stored;
pub(crate) use transfers::{Admission, Message as TransferMessage};
pub(crate) use votes::{Vote, Votes};

use crate::machine::TICK_MS;
use crate::membership::nodes::{Health, Node, NodeKey};
use crate::step::{Action, Step, View};
use crate::wire::protocols::ModuleMessage;
use crate::{NodeId, Output};
use changes::{Candidacy, Successor};
use leader::{Leader, Primary};
use message::Standing;
use requests::Requests;
use slot::SlotSet;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use transfers::{Marks, Transfers};

/// The ticks after which a question without an answer is repeated.
const REPEAT: u64 = 2;
/// The ticks after which a node tells its shard the record again.
const TELL_EVERY: u64 = 10;
/// For how many ticks it counts that a node has called itself a member, or an outsider.
const HEARD: u64 = 3 * TELL_EVERY;

/// This node's part in sync commit.
#[derive(Debug, Default)]
pub(crate) struct SyncCommit {
    /// The state of this node's own shard, if that has a record.
    shard: Option<Shard>,
    votes: Votes,
    /// Messages of this node to itself as a voter, and back, each with the save for which it waits.
    own_mail: VecDeque<(u64, Message)>,
    requests: Requests,
    marks: Marks,
    transfers: Transfers,
    /// The last orders to the shell.
    orders: Option<SyncOrders>,
    report: SyncReport,
    /// The version of the first orders with the present record, or `u64::MAX` if they are still to come.
    record_since: u64,
    status: SyncStatus,
    /// Whether the shard has served clients without the mode. Then it goes on while the mode is being turned on.
    has_served: bool,
    holds_clients: bool,
    /// The tick at which the leases are over that this node gave before its start.
    old_leases_end: u64,
}

#[derive(Debug)]
struct Shard {
    proposer: Proposer,
    /// The ballot with which the last leader began whom this node has followed, or has been.
    term: Option<Ballot>,
    /// The save that has the term.
    term_save: u64,
    /// The longest lease that this node may have given in that term.
    lease_ms: u64,
    part: Part,
    /// The tick before which no change begins.
    next_try: u64,
    /// The tick at which the change under way began.
    began_at: u64,
    /// The tick at which another node has last told a newer record.
    learned_at: Option<u64>,
    /// The nodes that have agreed to the draft, or on a leader the primaries that keep a record of its term without being voters.
    consents: BTreeSet<NodeId>,
    /// The nodes that have lately been told the record.
    told: BTreeSet<NodeKey>,
    /// Another node that has said that it is a member, and the tick at which it did.
    live_member: Option<(NodeId, u64)>,
    /// The tick at which each node of the shard has last told whether it is a member.
    standings_at: BTreeMap<NodeKey, u64>,
    /// The nodes of members that have said that their copy is another one.
    outsiders: BTreeSet<NodeId>,
    /// Whether our primary has last said that it is no member. A slow disk may hold its next word back for long.
    has_resigned: bool,
}

#[derive(Debug)]
enum Part {
    Idle,
    Candidate(Candidacy),
    Successor(Successor),
    Leader(Leader),
}

impl Shard {
    fn new(known: Record) -> Shard {
        Shard {
            proposer: Proposer::new(known, 0),
            term: None,
            term_save: 0,
            lease_ms: 0,
            part: Part::Idle,
            next_try: 0,
            began_at: 0,
            learned_at: None,
            consents: BTreeSet::new(),
            told: BTreeSet::new(),
            live_member: None,
            standings_at: BTreeMap::new(),
            outsiders: BTreeSet::new(),
            has_resigned: false,
        }
    }

    /// Returns after how many ticks a lease has ended on every node. Their clocks may differ by a tenth.
    fn lease_ticks(&self) -> u64 {
        let ticks = self.lease_ms.div_ceil(TICK_MS);
        ticks + ticks.div_ceil(10)
    }

    fn known(&self) -> &Record {
        &self.proposer.known
    }
}

impl SyncCommit {
    pub fn status(&self) -> &SyncStatus {
        &self.status
    }

    /// Returns whether this node has slots, and may not serve them.
    pub fn holds_clients(&self) -> bool {
        self.holds_clients
    }

    /// Returns whether the mode is on in this node's shard.
    pub fn is_on(&self) -> bool {
        self.known().is_some_and(|record| record.stage != Stage::Draft)
    }

    /// Returns whether the mode is on in this node's shard, or may be at any moment.
    pub fn has_record(&self) -> bool {
        self.shard.is_some()
    }

    /// Returns whether a node of this shard may succeed its primary, as far as we know.
    pub fn may_succeed(&self, node: NodeId) -> bool {
        let has_it = |members: &BTreeSet<Member>| {
            members.is_empty() || members.iter().any(|member| member.node == node)
        };
        self.shard
            .as_ref()
            .is_none_or(|shard| has_it(&shard.known().members) && !shard.outsiders.contains(&node))
    }

    /// Returns the slots that the record has as gifts.
    pub fn gifts(&self) -> SlotSet {
        let Some(record) = self.known() else { return SlotSet::new() };
        let mut gifts = record.holdings.kept();
        gifts.difference_with(&record.holdings.slots);
        gifts
    }

    fn known(&self) -> Option<&Record> {
        self.shard.as_ref().map(Shard::known)
    }

    fn leader(&self) -> Option<&Leader> {
        match &self.shard.as_ref()?.part {
            Part::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    fn leader_mut(&mut self) -> Option<&mut Leader> {
        match &mut self.shard.as_mut()?.part {
            Part::Leader(leader) => Some(leader),
            _ => None,
        }
    }

    /// Returns whether nothing is left to do or to take back, if the shard has no record.
    fn is_at_rest(&self) -> bool {
        let has_no_orders = self.orders.as_ref().is_none_or(|orders| orders.record.is_none());
        has_no_orders
            && self.own_mail.is_empty()
            && !self.requests.is_open()
            && self.status == SyncStatus::default()
    }

    fn next_version(&self) -> u64 {
        self.orders.as_ref().map_or(1, |orders| orders.version + 1)
    }

    /// Takes what the shell knows of sync commit. Returns whether the primary has offered a new term.
    pub fn handle_report(&mut self, report: SyncReport) -> bool {
        // A report about another record has the name of another copy.
        if report.version < self.record_since {
            return false;
        }
        let is_offered = report.offered.is_some() && report.offered != self.report.offered;
        self.report = report;
        // The next tick takes in the slow replicas that are needed.
        self.review_replicas(0);
        is_offered
    }

    /// Returns whether this node's copy is in its shard's in-sync set, as far as it knows.
    pub fn is_member(&self, cx: &View<'_>) -> bool {
        self.known().zip(self.own_copy(cx)).is_some_and(|(record, own)| record.members.contains(&own))
    }

    /// Returns whether this node's shard has a record that this node may not change.
    pub fn is_outsider(&self, cx: &View<'_>) -> bool {
        self.known().is_some_and(|record| !self.own_copy(cx).is_some_and(|own| record.admits(own)))
    }

    /// Returns whether our primary is up, but has said that its copy is not in the set.
    pub fn has_primary_resigned(&self) -> bool {
        self.shard.as_ref().is_some_and(|shard| shard.has_resigned)
    }

    /// Rule 13: returns whether this node leads, and the node that has claimed its slots cannot have changed the record. A replica
    /// without sync commit does that on CLUSTER FAILOVER TAKEOVER, whatever it lacks.
    pub fn must_answer_claim_of(&self, cx: &View<'_>, claimant: NodeKey) -> bool {
        self.leader().is_some() && !cx.nodes[claimant].knows_sync
    }

    /// Notes that this node is about to become a replica of `primary`.
    pub fn note_new_primary(&mut self, cx: &mut Step<'_>, primary: NodeKey) {
        // A primary that waits for the mode learns of its replicas at once.
        cx.todo.announce |= cx.settings.sync_commit || self.shard.is_some();
        self.step_down(cx);
        if let Some(shard) = &mut self.shard {
            (shard.has_resigned, shard.live_member) = (false, None);
            let name = shard.known().name;
            self.send_sync(cx, cx.nodes[primary].id, &Message::Query { name });
        }
    }

    /// Forgets the record, because this node leaves its shard or the mode has ended. The name of its copy ends with that.
    pub fn forget_record(&mut self, cx: &mut Step<'_>) {
        self.step_down(cx);
        if self.shard.take().is_some() {
            self.transfers.forget_added();
            self.marks = Marks::default();
            self.report = SyncReport::default();
            self.record_since = u64::MAX;
            cx.todo.save_first();
        }
    }

    /// Forgets what this node has promised as a voter, because it has taken another name.
    pub fn forget_votes(&mut self) {
        self.votes = Votes::default();
    }

    /// Repeats what has no answer, and tells the shard the record. Called at each tick.
    pub fn tick(&mut self, cx: &mut Step<'_>) {
        self.ask_to_be_dropped(cx);
        if self.shard.is_none() && !self.wants_record(cx) {
            return;
        }
        let (primaries, is_covered) = (self.primaries(cx), cx.served_slots() == slot::SLOT_COUNT);
        if let Some(leader) = self.leader_mut() {
            leader.handle_tick(&primaries, is_covered);
        }
        self.review_replicas(cx.settings.min_sync_replicas);
        if cx.ticks.is_multiple_of(REPEAT) {
            self.ask_voters(cx);
            self.ask_for_consent(cx);
        }
        if cx.ticks.is_multiple_of(TELL_EVERY / 2) {
            self.greet_strangers(cx);
            self.inform_other_primaries(cx);
            self.query_voters(cx);
        }
        if let Some(shard) = self.shard.as_mut().filter(|_| cx.ticks.is_multiple_of(TELL_EVERY)) {
            shard.told.clear();
        }
        self.tell_shard(cx);
    }

    /// Begins the review at the end of a turn. Returns whether it has further steps: [`Self::take_own_mail`],
    /// [`Self::draft_record`], [`Self::review_stops`], [`Self::review_part`], [`Self::review_request`] and [`Self::end_review`].
    pub fn begin_review(&mut self, cx: &View<'_>) -> bool {
        self.note_service(cx);
        self.shard.is_some() || cx.settings.sync_commit || !self.is_at_rest()
    }

    /// Handles a message of this node to itself whose save has ended. Returns whether there was one.
    pub fn take_own_mail(&mut self, cx: &mut Step<'_>) -> bool {
        let mail = self.own_mail.pop_front_if(|(save, _)| *save <= cx.saves.done);
        mail.map(|(_, message)| self.handle_sync(cx, cx.myself, message)).is_some()
    }

    /// Gives the shell its orders, and brings the status up to date. `has_open_moves` is as for [`Self::draft_record`].
    pub fn end_review(&mut self, cx: &mut Step<'_>, has_open_moves: bool) {
        if self.is_in_another_shard(cx) {
            self.forget_record(cx);
        }
        self.give_orders(cx);
        self.review_status(cx, has_open_moves);
    }

    fn review_replicas(&mut self, min: usize) {
        let version = self.next_version();
        if let Some(Shard { part: Part::Leader(leader), .. }) = &mut self.shard {
            leader.handle_report(&self.report, min, version);
        }
    }

    fn give_orders(&mut self, cx: &mut Step<'_>) {
        let Some(role) = self.sync_role(cx) else { return };
        let (node, record) = (cx.my_id(), self.known().map(|record| record.name));
        let is_member = matches!(role, SyncRole::Follower(_)) && self.is_member(cx);
        let last = self.orders.as_ref().map(|last| (last.record, &last.role, last.is_member));
        if last.unwrap_or((None, &SyncRole::Off, false)) == (record, &role, is_member) {
            return;
        }
        let orders = SyncOrders { version: self.next_version(), node, record, role, is_member };
        if record.is_some() && self.record_since == u64::MAX {
            self.record_since = orders.version;
        }
        self.orders = Some(orders.clone());
        // The shell knows that it leads before the cores serve.
        cx.act(Action::Emit(Output::Sync(orders)));
    }

    /// Returns the role that the shell should have, or `None` if it has to keep its orders for a moment.
    fn sync_role(&self, cx: &View<'_>) -> Option<SyncRole> {
        let Some(shard) = self.shard.as_ref().filter(|_| self.is_on()) else {
            // Cores that still serve the slots of a former leader would acknowledge writes.
            let has_waited = self.orders.as_ref().is_some_and(|orders| orders.role == SyncRole::Waiting);
            return (!has_waited || (!cx.facts.has_new_role && cx.facts.is_role_applied))
                .then_some(SyncRole::Off);
        };
        let is_saved = cx.saves.done >= shard.term_save;
        let term = |number| Term { record: shard.known().name, number };
        Some(match (&shard.part, shard.term) {
            (Part::Leader(_), _) if !is_saved => return None,
            (Part::Leader(leader), _) => {
                SyncRole::Leader { term: term(leader.term), awaited: leader.awaited() }
            }
            (Part::Successor(successor), _) => SyncRole::Successor { paused_at: successor.paused_at },
            (_, Some(last)) if is_saved && cx.is_replica() && last.node != cx.my_id() => {
                SyncRole::Follower(term(last.number))
            }
            _ => SyncRole::Waiting,
        })
    }

    fn own_copy(&self, cx: &View<'_>) -> Option<Member> {
        self.report.copy.map(|copy| Member { node: cx.my_id(), copy })
    }

    /// Returns whether this node follows a primary of another shard than its record's. The shard id of a node that we know only
    /// by gossip is made up.
    fn is_in_another_shard(&self, cx: &View<'_>) -> bool {
        let primary = cx.me().replica_of().map(|key| &cx.nodes[key]).filter(|primary| primary.has_told_shard);
        primary.zip(self.known()).is_some_and(|(primary, record)| primary.shard != record.shard)
    }

    fn primaries(&self, cx: &View<'_>) -> Vec<Primary> {
        // A source that has given its last slots away stays a voter until its gift ends. The target may be lost before that.
        let has_gift = |key: NodeKey, node: &Node| {
            let record = match key == cx.myself {
                true => self.known(),
                false => {
                    self.votes.of_primary(node.shard, node.id).filter(|it| it.voters.contains(&cx.my_id()))
                }
            };
            node.is_primary() && record.is_some_and(|record| !record.holdings.gifts.is_empty())
        };
        let primaries = cx.nodes.iter().filter(|&(key, node)| node.is_voter() || has_gift(key, node));
        primaries.map(|(key, node)| Primary { id: node.id, answers: self.can_vote(cx, key, node) }).collect()
    }

    fn can_vote(&self, cx: &View<'_>, key: NodeKey, node: &Node) -> bool {
        key == cx.myself || (node.knows_sync && node.health == Health::Online && cx.is_linked(key))
    }

    /// Asks the nodes that could be voters, or have to agree to a record, whether they know sync commit.
    fn greet_strangers(&mut self, cx: &mut Step<'_>) {
        let matters = |node: &Node| node.is_voter() || node.replica_of() == Some(cx.myself);
        let strangers = cx.others().filter(|(_, node)| !node.knows_sync && matters(node));
        for id in strangers.map(|(_, node)| node.id).collect::<Vec<_>>() {
            self.send_sync(cx, id, &Message::Hello);
        }
    }

    /// Has the primaries that are no voters keep a record of this term. In a large cluster, they alone could elect a replica that
    /// has not heard of the record.
    fn inform_other_primaries(&mut self, cx: &mut Step<'_>) {
        let Some(Shard { part: Part::Leader(leader), consents, .. }) = &self.shard else { return };
        let is_informed = |id| consents.contains(&id) || leader.settled.all_voters().any(|voter| voter == id);
        let others =
            cx.others().filter(|(_, node)| node.is_voter() && node.knows_sync && !is_informed(node.id));
        let (others, keep): (Vec<NodeId>, _) =
            (others.map(|(_, node)| node.id).collect(), Message::Keep(leader.settled.clone()));
        others.into_iter().for_each(|id| self.send_sync(cx, id, &keep));
    }

    /// Returns the record as this node tells it to its shard.
    fn own_tell(&self, cx: &View<'_>) -> Option<Message> {
        let shard = self.shard.as_ref()?;
        Some(match &shard.part {
            Part::Leader(leader) => Message::Tell(leader.settled.clone(), Standing::Leader(leader.term)),
            _ if self.is_outsider(cx) && self.own_copy(cx).is_some() => {
                Message::Tell(shard.known().clone(), Standing::Outsider)
            }
            _ => Message::Tell(shard.known().clone(), Standing::Member),
        })
    }

    /// Tells the record to the nodes of the shard that have not been told lately.
    fn tell_shard(&mut self, cx: &mut Step<'_>) {
        // A new leader claims its slots first, so that the old one redirects its clients and does not refuse them.
        if !self.is_on() || !cx.facts.is_role_applied || self.is_promoted(cx) || cx.facts.is_announcing {
            return;
        }
        let Some(tell) = self.own_tell(cx) else { return };
        let peers = cx.others().filter(|&(key, node)| node.shard == cx.me().shard && cx.is_linked(key));
        for (key, id) in peers.map(|(key, node)| (key, node.id)).collect::<Vec<_>>() {
            if self.shard.as_mut().is_some_and(|shard| shard.told.insert(key)) {
                self.send_sync(cx, id, &tell);
            }
        }
    }

    /// Asks our primary for the record whose term it has offered.
    pub fn query_primary(&mut self, cx: &mut Step<'_>) {
        if let Some((primary, term)) = cx.me().replica_of().zip(self.report.offered) {
            self.send_sync(cx, cx.nodes[primary].id, &Message::Query { name: term.record });
        }
    }

    /// Asks the voters for the record while no leader tells it: a newer one may have this node's copy, or may have ended.
    fn query_voters(&mut self, cx: &mut Step<'_>) {
        self.query_primary(cx);
        let Some(shard) = self.shard.as_ref().filter(|shard| matches!(shard.part, Part::Idle)) else {
            return;
        };
        let primary = &cx.nodes[cx.primary_or_myself()];
        let has_leader = cx.is_replica()
            && shard.term.is_some_and(|term| term.node == primary.id)
            && primary.health == Health::Online
            && self.report.offered.is_none()
            && !self.has_primary_resigned();
        if !has_leader {
            let query = Message::Query { name: shard.known().name };
            for voter in shard.known().all_voters().collect::<Vec<_>>() {
                self.send_sync(cx, voter, &query);
            }
        }
    }

    /// Sends a message when all that this node has noted so far is on disk. A node without a link does not get it.
    fn send_sync(&mut self, cx: &mut Step<'_>, to: NodeId, message: &Message) {
        // A ballot that a crash makes us draw again has had no proposal. So the voters may save while we do.
        let waits = !matches!(message, Message::Ask { .. });
        if to == cx.my_id() && !waits {
            self.handle_sync(cx, cx.myself, message.clone());
        } else if to == cx.my_id() {
            let save = if cx.todo.fsync { cx.saves.asked + 1 } else { cx.saves.due() };
            if self.own_mail.iter().all(|(_, waiting)| waiting != message) {
                self.own_mail.push_back((save, message.clone()));
            }
        } else if let Some(key) = cx.nodes.find(&to) {
            let passes = cx.me().copy.is_sick && self.leader().is_some_and(|it| it.needs_no_save(message));
            cx.send(key, ModuleMessage::Sync(message.clone()), waits && !passes);
        }
    }
}
