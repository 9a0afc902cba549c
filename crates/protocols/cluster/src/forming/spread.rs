//! `cluster-spread`: a cluster that has formed itself changes roles until it survives the loss of any host or zone.
//!
//! ```text
//!     picture.rs --> plan.rs --> the next move --it is this node's, and all nodes are calm--> CLUSTER FAILOVER, or CLUSTER REPLICATE
//! ```
//!
//! 1. No node leads. Each makes the same plan of the same picture, and the replica that the plan names makes the move. It does so
//!    only while all nodes report that picture, so there is one move at a time.
//! 2. A move needs [`CALM`] node timeouts in which no node was down, sick or stopping and no slot moved, and one in which the picture
//!    stayed and all replicas followed. So the pauses of a rollout are too short for it.
//! 3. All nodes have to run one version. Nodes that send no reports count as another one.
//! 4. A role that an operator has given stays for [`ORDER_LASTS`]. A primary that stops asks for its failover as an operator does, so
//!    its report tells the two apart.
//! 5. A node pauses after each of its moves, for twice as long each time. A failover that fails again and again holds writes each time.
//! 6. Half an exchange may leave a shard without a replica. If the other half is held up for a node timeout, the replica goes back.

mod picture;
mod plan;

use super::SECOND;
use crate::failover::best_copy;
use crate::membership::nodes::NodeKey;
use crate::membership::reports::{Mood, Reports};
use crate::step::{Step, View};
use crate::{ClusterState, LogLevel};
use canary::{Bug, is_planted};
use picture::Picture;
use plan::{Ground, Move};

/// Rule 2.
const CALM: u64 = 4;
/// Rule 4, in ticks.
const ORDER_LASTS: u64 = 600 * SECOND;
/// For how many ticks a failover and the report of the primary that has asked for it may be apart.
const ASKED_WITHIN: u64 = 10 * SECOND;
/// The longest pause of rule 5, in ticks. After twice as long without a move, the pauses begin anew.
const LONGEST_PAUSE: u64 = 3600 * SECOND;
/// For how many ticks a replica asks to be dropped from its in-sync set, before it gives a move up.
const DROPPED_WITHIN: u64 = 5 * SECOND;

/// What this node has to do for the spread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    /// Take its primary's place.
    Lead,
    /// Become a replica of this primary. This comes at each tick, until the node has left its in-sync set.
    Join(NodeKey),
}

/// This node's part in keeping the cluster spread.
#[derive(Debug, Default)]
pub(crate) struct Spread {
    picture: Picture,
    /// The next move and the risk, once the picture has lasted.
    outlook: Option<(Option<Move>, Option<String>)>,
    pictured_at: u64,
    /// The last ticks at which a node was disturbed, and at which one was busy or had another picture.
    disturbed_at: u64,
    busy_at: u64,
    /// What keeps a move from beginning.
    hindrance: Option<&'static str>,
    /// The tick of the last order of an operator, and the primary that it has replaced.
    order: Option<(u64, Option<NodeKey>)>,
    /// The tick of this node's last move, and the pause after it.
    moved: Option<(u64, u64)>,
    /// The primary that this node is about to follow.
    joins: Option<NodeKey>,
    /// The primary that this node has left, while that has no other replica.
    left: Option<NodeKey>,
    /// The last tick at which no node was disturbed.
    undisturbed_at: u64,
}

impl Spread {
    pub fn digest(&self) -> u64 {
        self.picture.digest
    }

    pub fn floor(cx: &View<'_>) -> u16 {
        picture::own_floor(cx)
    }

    /// Returns a risk that another layout would lower, and what the move towards that waits for, in words.
    pub fn risk(&self) -> Option<(&str, &'static str)> {
        let (next, risk) = self.outlook.as_ref()?;
        let without_move = "a spare replica, or replicas that may change their shard";
        Some((risk.as_deref()?, self.hindrance.unwrap_or(next.map_or(without_move, |_| "the next move"))))
    }

    /// Returns whether this node lets the cluster change roles. `is_lagging` says whether it is a replica outside of its in-sync set.
    pub fn mood(&self, cx: &View<'_>, is_lagging: bool) -> Mood {
        let facts = &cx.facts;
        let is_sound = |key: NodeKey| {
            (key == cx.myself || cx.answers(key)) && (cx.is_placed(key) || cx.nodes[key].is_witness)
        };
        let is_whole = cx.state == ClusterState::Ok && cx.others().all(|(key, _)| is_sound(key));
        let slots_move = facts.is_exporting || facts.is_importing || facts.is_growing || cx.has_open_slots();
        let changes_role = facts.is_in_manual_failover || facts.is_being_promoted || self.joins.is_some();
        match () {
            () if !cx.settings.spreads || !cx.settings.forms() => Mood::Off,
            () if self.order.is_some_and(|(tick, _)| cx.ticks < tick + ORDER_LASTS) => Mood::Ordered,
            () if !is_whole || slots_move || facts.is_leaving || facts.came_back || cx.me().copy.is_sick => {
                Mood::Disturbed
            }
            () if changes_role || is_lagging || cx.is_replica() && !best_copy::is_fit(cx.me()) => Mood::Busy,
            () => Mood::Calm,
        }
    }

    /// Notes that an operator changes this node's role. In a failover, it replaces the `former` primary.
    pub fn note_order(&mut self, cx: &View<'_>, reports: &Reports, former: Option<NodeKey>) {
        (self.order, self.joins, self.left) = (Some((cx.ticks, former)), None, None);
        self.review_order(cx, reports);
    }

    /// Takes a failover for no order if the former primary has asked for it (rule 4).
    pub fn review_order(&mut self, cx: &View<'_>, reports: &Reports) {
        let has_asked = |key| reports.of(cx, key).is_some_and(|report| report.is_leaving || report.came_back);
        self.order
            .take_if(|&mut (tick, former)| cx.ticks <= tick + ASKED_WITHIN && former.is_some_and(has_asked));
    }

    /// Looks at the cluster, while this node is in this mood. Returns what it has to do now.
    pub fn tick(&mut self, cx: &mut Step<'_>, reports: &Reports, mood: Mood) -> Option<Duty> {
        self.look(cx, reports);
        self.hindrance = self.find_hindrance(cx, reports, mood);
        if let Some(primary) = self.joins.take() {
            let is_wanted = mood == Mood::Busy
                && self.moved.is_some_and(|(tick, _)| cx.ticks < tick + DROPPED_WITHIN)
                && cx.me().replica_of().is_some_and(|own| own != primary && cx.answers(own))
                && cx.nodes.get(primary).is_some_and(|node| node.owns_slots() && cx.answers(primary));
            self.joins = is_wanted.then_some(primary);
            return self.joins.map(Duty::Join);
        }
        if let Some(primary) = self.way_back(cx, reports) {
            return Some(Duty::Join(primary));
        }
        let (next, risk) = self.outlook.as_ref().filter(|_| self.hindrance.is_none())?;
        let Picture { keys, shards, .. } = &self.picture;
        let (duty, what) = match (*next)? {
            Move::Lead(member) if keys[member] == cx.myself => {
                (Duty::Lead, "takes its primary's place".to_owned())
            }
            Move::Join(member, shard) if keys[member] == cx.myself => {
                let primary = keys[shards[shard][0]];
                (self.joins, self.left) = (Some(primary), cx.me().replica_of());
                (Duty::Join(primary), format!("becomes a replica of {}", cx.nodes[primary].id))
            }
            _ => return None,
        };
        let why = risk.as_deref().unwrap_or("a shard lacks a replica");
        cx.log(LogLevel::Notice, format!("This replica {what}, to spread the cluster: {why}"));
        let last = self.moved.filter(|(tick, _)| cx.ticks < tick + 2 * LONGEST_PAUSE);
        self.moved =
            Some((cx.ticks, last.map_or(2 * cx.timeout_ticks(), |(_, pause)| 2 * pause).min(LONGEST_PAUSE)));
        Some(duty)
    }

    /// Rule 6: returns the primary to which this node has to go back.
    fn way_back(&mut self, cx: &View<'_>, reports: &Reports) -> Option<NodeKey> {
        let is_alone = |&key: &NodeKey| {
            cx.nodes.get(key).is_some_and(|node| node.owns_slots())
                && cx.nodes.replicas_of(key).next().is_none()
        };
        self.left = self.left.filter(is_alone);
        let (former, own) = (self.left?, cx.me().replica_of()?);
        let is_spare = cx
            .nodes
            .replicas_of(own)
            .any(|(key, node)| key != cx.myself && reports.follows(cx, key) && best_copy::is_fit(node));
        let is_held_up = cx.ticks > self.undisturbed_at + cx.timeout_ticks();
        (is_held_up && is_spare && cx.answers(own) && cx.answers(former)).then_some(former)
    }

    /// Renews the picture. Plans when it has lasted, so that the search delays no failover.
    fn look(&mut self, cx: &View<'_>, reports: &Reports) {
        let picture = Picture::new(cx, reports);
        if picture != self.picture {
            (self.picture, self.outlook, self.pictured_at) = (picture, None, cx.ticks);
        }
        let Picture { ground, shards, .. } = &self.picture;
        if self.outlook.is_none() && !shards.is_empty() && cx.ticks >= self.pictured_at + SECOND {
            let risk = Ground { floor: 0, ..ground.clone() }.risk(shards);
            let risk = risk.map(|risk| self.picture.describe(cx, reports, risk));
            self.outlook = Some((ground.next_move(shards), risk));
        }
    }

    /// Returns what keeps a move from beginning (rules 1 to 5).
    fn find_hindrance(&mut self, cx: &View<'_>, reports: &Reports, own: Mood) -> Option<&'static str> {
        let (mut mood, mut is_mixed, mut differs) = (own, false, false);
        for (key, _) in cx.others().filter(|&(key, _)| cx.answers(key)) {
            let report = reports.of(cx, key).filter(|report| report.release == cx.settings.release);
            is_mixed |= report.is_none();
            differs |= report.is_some_and(|report| report.digest != self.picture.digest);
            mood = report.map_or(mood, |report| mood.max(report.mood));
        }
        if is_planted(Bug::SpreadsWhileDown)
            && mood == Mood::Disturbed
            && cx.ticks > self.undisturbed_at + 5 * SECOND
        {
            return None;
        }
        if mood > Mood::Busy || is_mixed {
            self.disturbed_at = cx.ticks;
        } else {
            self.undisturbed_at = cx.ticks;
        }
        if mood == Mood::Busy || differs {
            self.busy_at = cx.ticks;
        }
        let timeout = cx.timeout_ticks().max(SECOND);
        let calm_at = (self.disturbed_at + CALM * timeout).max(self.busy_at.max(self.pictured_at) + timeout);
        Some(match mood {
            Mood::Off => "all nodes to have cluster-spread yes",
            Mood::Ordered => "ten minutes to pass after an operator has changed a role",
            Mood::Disturbed => "all nodes to be up, and no slots to move",
            _ if is_mixed => "all nodes to run one version of Ringslot with cluster-join",
            Mood::Busy => "all replicas to follow their primaries",
            _ if differs => "all nodes to have the same cluster-replicas, and to see the same roles",
            _ if cx.ticks < calm_at.max(self.moved.map_or(0, |(tick, pause)| tick + pause)) => {
                "a calm moment"
            }
            _ => return None,
        })
    }
}
