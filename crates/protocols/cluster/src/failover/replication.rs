//! Replication as the machine sees it: which primary this node follows, and what the shell is told to do.
//!
//! The machine decides which node this one replicates, and the shell copies the data. There is one rule for each
//! direction. The shell is told to follow a primary only when the data cores know that this node is a replica. And this
//! node calls itself a primary only when the shell has applied everything that it received:
//!
//! ```text
//!     claim of another, REPLICATE     role, Routing --applied--> Follow(primary)
//!     elected, TAKEOVER, RESET        Lead --handle_led--> role, Routing --applied--> claimed on the bus
//! ```
//!
//! 1. A node that follows a replica changes to the primary at the top (7.2).
//! 2. A replica speaks for its primary: its headers carry the primary's slots and epoch.
//! 3. A full synchronisation replaces the data of this node. `accepts_empty` says whether it may do so when the primary
//!    has no keys. It may if an operator or an election has sent us to this primary. It may not if we have followed
//!    this primary before: then it has come back without its data (see `election.rs`).

use super::best_copy::{DataCopy, HistoryId};
use super::copy_messages::{self, CopyMessage};
use crate::machine::Cluster;
use crate::membership::nodes::NodeKey;
use crate::wire::protocols::ModuleMessage;
use crate::{ClusterError, LinkId, LogLevel, NodeId, Output, ShardId};
use slot::SlotSet;

/// The state of replication, as the shell tells it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replication {
    /// On a primary, the length of its replication stream. On a replica, how much of its primary's stream it has
    /// processed: 0 without a whole data set, and [`Replication::OLD_COPY`] with a copy of another history.
    pub offset: u64,
    /// When the last byte of the primary arrived, in unix milliseconds; 0 if none ever did.
    pub last_heard_ms: u64,
    /// Whether the link to the primary is up, and the first synchronisation done.
    pub is_linked: bool,
    /// The primary that the shell follows. It may not have obeyed the last `Follow` yet.
    pub primary: Option<NodeId>,
    /// Where the data stands that this node has, or that it is loading from its primary.
    pub position: Option<Position>,
    /// Whether a running node is loading data: its primary's, or its own again.
    pub is_loading: bool,
    /// Whether the disk keeps this node from taking writes, or would if it were a primary.
    pub is_sick: bool,
    /// Whether the disk is sick only because it is slow.
    pub is_slow: bool,
    /// Whether an index is being built, so that queries would wait or be slow.
    pub lacks_indexes: bool,
    /// Whether a replica has asked for data, and is still connected. The bus may not have heard of that node yet.
    pub has_replicas: bool,
    /// On a primary, an offset that its stopped Redis and Valkey replicas have not reached; 0 if it has stopped none.
    pub stopped_before: u64,
    /// What this node would load after a crash.
    pub files: Files,
}

/// How a node stores its data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// Whether `appendonly` is on.
    pub has_aof: bool,
    /// How many snapshots for its own disk this process has begun.
    pub snapshots: u64,
}

/// A place in a replication stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The replication id.
    pub id: HistoryId,
    /// The id that the data had before, if it has come to `id` by a restart or a promotion.
    pub parent: Option<HistoryId>,
    /// The offset under that id.
    pub offset: u64,
}

impl Replication {
    /// The offset of a replica whose copy belongs to another history than its primary's. It is more than that of a
    /// replica without data, and less than that of every replica that follows.
    pub const OLD_COPY: u64 = 1;

    /// Returns whether a replica has a whole data set, however old. It has none while it loads one, and before its
    /// first synchronisation.
    pub(crate) fn has_data(&self) -> bool {
        self.offset > 0 || self.last_heard_ms > 0
    }
}

/// Why this node is becoming a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Promotion {
    /// This node was elected in this epoch.
    Elected(u64),
    /// An operator asked for it, and no node has voted.
    TakeOver,
    /// CLUSTER RESET or REPLICATE NO ONE. This node is a primary already, without slots.
    Reset,
}

/// What the shell was told about replication, and what it still has to be told.
#[derive(Debug, Default)]
pub(crate) struct ReplicationOrders {
    following: Option<(String, u16)>,
    accepts_empty: bool,
    /// The routing version from which on the data cores know our role.
    role_version: u64,
    promotion: Option<Promotion>,
}

impl Cluster {
    /// Returns whether this node is a replica.
    pub fn is_replica(&self) -> bool {
        self.me().is_replica()
    }

    /// Returns whether this node is about to become a primary. A reply to TAKEOVER or RESET waits for that.
    pub fn is_being_promoted(&self) -> bool {
        self.is_told_to_lead() || self.sync.has_part() && self.is_replica()
    }

    /// Returns whether `Lead` was put out and `handle_led` has not been called yet.
    pub(crate) fn is_told_to_lead(&self) -> bool {
        self.replication_orders.promotion.is_some()
    }

    /// Tells the state of replication. Call this at each tick, when a snapshot for the disk begins, when a replica
    /// has caught up with its primary, and before `handle_led` and `handle_keys_loaded`.
    pub fn set_replication(&mut self, now_ms: u64, mut replication: Replication) {
        let primary = self.me().replica_of();
        replication.is_linked &= replication.primary == primary.map(|key| self.nodes[key].id);
        let has_lost_link = self.replication.is_linked && !replication.is_linked;
        self.replication = replication;
        self.locate_copy();
        if replication.is_linked {
            // From now on our data is that of this primary. After the first sync, the primary and the voters have to know this
            // replica at once, or a crash costs the node timeout.
            self.todo.announce |= std::mem::take(&mut self.replication_orders.accepts_empty);
            self.election.primary_is_empty = false;
        }
        self.tell_stored_offset(now_ms);
        self.step(|parts, cx| parts.stopped.tell(cx, replication.stopped_before));
        self.step_manual_failover(now_ms);
        // With the rest of the stream, this replica may have all that its crashed primary has stored.
        primary.into_iter().for_each(|primary| self.fail_if_agreed(now_ms, primary));
        // The candidates of several shards would stand at the same moment, before they have heard of each other.
        if has_lost_link && self.others().all(|(key, node)| !node.is_suspected() || Some(key) == primary) {
            self.stand_for_election(now_ms);
        }
        self.finish_turn(now_ms);
    }

    /// Tells the replicas how far this node's files reach, if that is due (`evidence.rs`).
    pub(crate) fn tell_stored_offset(&mut self, now_ms: u64) {
        let Replication { files, offset, .. } = self.replication;
        self.step(|parts, cx| parts.stored_offset.tell(cx, now_ms, files, offset));
    }

    /// Finds out where this node's copy stands.
    pub(super) fn locate_copy(&mut self) {
        self.replication.position.into_iter().for_each(|position| self.note_history(position));
        if self.histories.is_foreign() && (self.is_replica() || self.came_back()) {
            (self.replication.offset, self.replication.last_heard_ms) = (0, 0);
        }
        let Replication { mut offset, mut position, is_linked, is_sick, .. } = self.replication;
        if let Some(comeback) = &self.comeback {
            // Keys that expire make the stream longer, and the copy no better.
            offset = comeback.loaded().filter(|_| !self.histories.is_foreign()).unwrap_or(0);
            position = position.map(|position| Position { offset, ..position });
        }
        let own = self.histories.own().zip(position);
        self.me_mut().offset = offset;
        self.me_mut().copy = DataCopy {
            history: own.map(|(history, _)| history),
            offset: own.map_or(0, |(_, position)| position.offset),
            is_unlinked: self.is_replica() && !is_linked,
            is_sick,
            is_slow: self.replication.is_slow,
            lacks_indexes: self.is_replica() && self.replication.lacks_indexes,
            never_stands: self.settings.no_failover,
            ..self.me().copy
        };
    }

    /// Tells the shard what this turn has changed about this node's copy.
    pub(crate) fn review_copy(&mut self, now_ms: u64) {
        // A new role, epoch or configuration sets one of these marks, and so does the end of the wait after a restart.
        if self.todo.save || self.todo.state {
            self.locate_copy();
        }
        self.me_mut().copy.is_recent = self.has_recent_copy(now_ms);
        self.me_mut().copy.is_cut_off =
            self.nodes[self.primary_or_myself()].has_failed() && self.is_cut_off(now_ms);
        self.me_mut().copy.is_taking_over = self.is_taking_over(now_ms);
        let before = std::mem::replace(&mut self.told_copy, self.nodes[self.myself].copy);
        self.step(|_, cx| copy_messages::tell_change(cx, before));
    }

    /// Notes what the replication id of this node's data stands for.
    fn note_history(&mut self, position: Position) {
        let leads = self.me().is_primary() && !self.came_back() && !self.is_told_to_lead();
        let primary = &self.nodes[self.primary_or_myself()];
        let told = primary.copy.history.filter(|told| {
            told.id == position.id && told.id != HistoryId::UNCOUNTED && primary.id != self.my_id()
        });
        let (histories, todo) = (&mut self.histories, &mut self.todo);
        if self.comeback.as_ref().is_some_and(|comeback| comeback.loaded().is_none()) {
            return histories.note_empty(todo, position.id);
        }
        histories.note_position(todo, position);
        // Sync commit does not rely on the AOF being intact.
        let is_doubted = self.replication.is_sick && !self.sync.is_on();
        if is_doubted {
            histories.doubt_aof(todo);
        }
        if leads {
            let aof_outlasts = self.settings.aof_outlasts.as_deref().filter(|_| !is_doubted);
            histories.lead(todo, position.id, primary.config_epoch, aof_outlasts);
        } else if let Some(history) = told {
            histories.follow(todo, history);
        } else if self.replication.is_linked
            && (primary.copy.history.is_none() || histories.own().is_none_or(|own| own.id != position.id))
        {
            histories.follow_untold(todo, position.id, primary.config_epoch);
        }
    }

    /// Tells of this node's copy, if a node of its shard is about to get a heartbeat on this link.
    pub(crate) fn tell_copy(&mut self, link: LinkId) {
        let receiver = self.links.get(link).and_then(|link| self.nodes.get(link.node?));
        if receiver.is_some_and(|node| node.shard == self.me().shard) {
            self.send_module(
                [link],
                ModuleMessage::Copy(CopyMessage { copy: self.me().copy, stored: None }),
                false,
            );
        }
    }

    pub(crate) fn receive_copy(&mut self, now_ms: u64, sender: NodeKey, link: LinkId, message: &CopyMessage) {
        self.links.get_mut(link).into_iter().for_each(|link| link.has_told_copy = true);
        let had_won = self.view().has_won(sender);
        self.nodes.get_mut(sender).into_iter().for_each(|node| node.copy = message.copy);
        if !had_won && self.view().has_won(sender) {
            self.hold_writes_for_candidate(sender);
        }
        if self.me().replica_of() == Some(sender) {
            self.locate_copy();
            self.evidence.receive(now_ms, link, message);
        } else if let Some(primary) = self.me().replica_of() {
            // A fast failover waits for the last offset of each sibling.
            self.fail_if_agreed(now_ms, primary);
        }
    }

    /// Notes that `Lead` is done: all received changes are applied, and this node follows no primary. `with_keys` are
    /// the slots that have keys.
    pub fn handle_led(&mut self, now_ms: u64, with_keys: &SlotSet) {
        match self.replication_orders.promotion.take() {
            None | Some(Promotion::Reset) => {}
            Some(Promotion::Elected(epoch)) => self.replace_primary(Some(epoch), with_keys),
            Some(Promotion::TakeOver) => self.replace_primary(None, with_keys),
        }
        self.finish_turn(now_ms);
    }

    /// CLUSTER REPLICATE. `has_keys` says whether this node holds any keys.
    pub fn replicate(&mut self, now_ms: u64, id: &[u8], has_keys: bool) -> Result<u64, ClusterError> {
        let primary = self.view().may_replicate(id)?;
        self.view().may_hold_data(self.myself).and(self.view().may_hold_data(primary))?;
        if self.me().is_primary()
            && (has_keys || !self.me().slots.is_empty() || self.sync.is_bound_by_record())
        {
            return Err(ClusterError::ReplicateNeedsEmptyNode);
        }
        if !self.step(|parts, cx| parts.sync.leave_set_for(cx, primary))? {
            self.become_replica_of(primary);
        }
        self.step(|parts, cx| parts.spread.note_order(cx, parts.reports, None));
        self.finish_turn(now_ms);
        Ok(self.routing_version())
    }

    /// CLUSTER REPLICATE NO ONE. A replica becomes a primary without keys and slots, in a shard of its own. The reply waits
    /// until the keys are deleted ([`Cluster::is_being_promoted`]). A primary stays as it is.
    pub fn replicate_no_one(&mut self, now_ms: u64) -> u64 {
        if self.is_replica() {
            self.become_empty_primary();
            self.end_manual_failover();
            self.election = Default::default();
            self.forget_moves();
            self.me_mut().shard = ShardId::random(&mut self.rng);
            self.log(LogLevel::Notice, "This node leaves its shard, and is an empty primary".to_owned());
            self.todo.announce = true;
            self.todo.save_first();
            self.finish_turn(now_ms);
        }
        self.routing_version()
    }

    /// Makes this replica a primary without slots, and has the shell delete its keys.
    pub(crate) fn become_empty_primary(&mut self) {
        self.step(|parts, cx| parts.sync.forget_record(cx));
        self.set_primary(self.myself);
        self.histories.leave_shard();
        self.lead(Promotion::Reset);
        self.todo.role = true;
    }

    /// Makes this node, which has no slots, a replica of `primary`.
    pub(crate) fn become_replica_of(&mut self, primary: NodeKey) {
        assert!(self.me().slots.is_empty(), "a replica owns no slots");
        self.step(|parts, cx| parts.sync.note_new_primary(cx, primary));
        self.forget_moves();
        let changes_shard = self.me().shard != self.nodes[primary].shard;
        // A replica that stays behind must not count on this one when it decides to migrate.
        self.todo.announce |= changes_shard && self.is_replica();
        // A successor tells its stored offset only to the replicas that it knows, and voters suspect a crash only if they know one.
        self.todo.announce |= !changes_shard && self.me().replica_of() != Some(primary);
        // Within a shard, the keys here are an older copy of the primary's. From another shard, they are of no use.
        match changes_shard {
            true => self.histories.leave_shard(),
            false => self.histories.end_lead(),
        }
        if changes_shard {
            self.behind.leave_shard();
        } else if self.me().replica_of() != Some(primary) {
            self.behind.note_replaced(self.replication.last_heard_ms);
        }
        if self.me().replica_of() != Some(primary) {
            (self.replication.is_linked, self.evidence) = Default::default();
            self.moves.open.forget_stream();
        }
        self.set_replica_of(self.myself, primary);
        self.me_mut().migrate_to = false;
        self.end_manual_failover();
        self.election = Default::default();
        self.replication_orders.promotion = None;
        self.replication_orders.following = None;
        self.replication_orders.accepts_empty = true;
        self.todo.role = true;
        self.todo.membership();
        self.todo.save_first();
    }

    /// Asks the shell to end replication. Our role changes in `handle_led`.
    pub(crate) fn lead(&mut self, promotion: Promotion) {
        self.replication_orders.promotion = Some(promotion);
        self.replication_orders.following = None;
        self.stage(Output::Lead { keeps_data: promotion != Promotion::Reset });
    }

    /// Takes the primary's place and slots: the last step of every failover. `epoch` is the one of the election;
    /// without an election a new one is drawn.
    fn replace_primary(&mut self, epoch: Option<u64>, with_keys: &SlotSet) {
        let Some(former) = self.me().replica_of() else { return };
        if let Some(epoch) = epoch {
            self.elected_epoch = epoch;
            let myself = self.me_mut();
            myself.config_epoch = myself.config_epoch.max(epoch);
            self.log(LogLevel::Notice, format!("configEpoch set to {epoch} after successful failover"));
        } else {
            self.current_epoch = self.current_epoch.saturating_add(self.unheard_epochs());
            self.bump_without_consensus();
        }
        self.set_primary(self.myself);
        self.assign_slots(&self.nodes[former].slots.clone(), Some(self.myself));
        self.withhold_claim();
        self.inherit_moves(former, with_keys);
        self.end_manual_failover();
        self.election = Default::default();
        self.todo.role = true;
        self.todo.announce = true;
        self.todo.membership();
        self.todo.save_first();
    }

    /// Takes back a promotion that no node has heard a claim of, and in which no write has run.
    pub(crate) fn return_to(&mut self, former: NodeKey) {
        self.assign_slots(&self.me().slots.clone(), Some(former));
        self.histories.take_back(&mut self.todo);
        let behind = std::mem::take(&mut self.behind);
        self.become_replica_of(former);
        self.behind = behind;
        // Rule 3: this node has followed that primary before.
        self.replication_orders.accepts_empty = false;
        self.todo.announce = true;
    }

    /// Rule 1: follows the primary at the top if our primary has become a replica itself.
    pub(crate) fn follow_top_primary(&mut self) {
        let Some(primary) = self.me().replica_of() else { return };
        let mut top = primary;
        // After a TAKEOVER, replicas may follow each other in a ring, which only an operator can open.
        for _ in 0..self.nodes.len() {
            match self.nodes[top].replica_of() {
                Some(above) if above == self.myself => return,
                Some(above) => top = above,
                None if top == primary => return,
                None => {
                    let label = self.nodes[top].label();
                    self.log(
                        LogLevel::Notice,
                        format!(
                            "I'm a sub-replica! Reconfiguring myself as a replica of grandmaster {label}"
                        ),
                    );
                    return self.become_replica_of(top);
                }
            }
        }
    }

    /// Notes the routing version that tells the data cores our new role.
    pub(crate) fn note_role_version(&mut self) {
        self.replication_orders.role_version = self.routing_version();
    }

    /// Returns whether the data cores have applied our role.
    pub(crate) fn is_role_applied(&self) -> bool {
        self.applied_routing_version() >= self.replication_orders.role_version.max(1)
    }

    /// Tells the shell which primary to follow, if that has changed, or if the primary has another address.
    pub(crate) fn tell_shell_to_follow(&mut self) {
        if !self.is_role_applied() || self.replication_orders.promotion.is_some() {
            return;
        }
        let Some(primary) = self.me().replica_of().map(|key| &self.nodes[key]) else { return };
        let port = self.settings.replication_port(primary);
        let is_there = |(ip, at): &(String, u16)| *ip == primary.ip && *at == port;
        if primary.ip.is_empty() || self.replication_orders.following.as_ref().is_some_and(is_there) {
            return;
        }
        let (ip, id) = (primary.ip.clone(), primary.id);
        self.replication_orders.following = Some((ip.clone(), port));
        self.stage(Output::Follow { ip, port, id, accepts_empty: self.replication_orders.accepts_empty });
    }

    /// Tells the shell to accept whatever data the primary has, because this node has nothing to lose.
    pub(crate) fn accept_empty_primary(&mut self) {
        self.replication_orders.following = None;
        self.replication_orders.accepts_empty = true;
    }

    /// Returns whether a full synchronisation may leave this node with less data than it has.
    pub(crate) fn accepts_empty(&self) -> bool {
        self.replication_orders.accepts_empty
    }

    /// Returns the node whose slots and epoch our headers carry: our primary, or this node.
    pub(crate) fn primary_or_myself(&self) -> NodeKey {
        self.me().replica_of().unwrap_or(self.myself)
    }

    /// Returns the other replicas of our primary, but for those that sync commit does not let succeed it.
    pub(crate) fn siblings(&self) -> Vec<NodeKey> {
        let Some(primary) = self.me().replica_of() else { return Vec::new() };
        let replicas = self.nodes.replicas_of(primary).filter(|(_, node)| self.sync.may_succeed(node.id));
        replicas.map(|(key, _)| key).filter(|&key| key != self.myself).collect()
    }
}
