//! A primary whose disk has blocked it for a node timeout asks a sound replica to take its place.
//!
//! ```text
//!     CLUSTER FAILOVER --> replica: manual failover, no write is lost
//!         '--refused--> MFSTART --> a replica that runs Ringslot begins the same
//! ```
//!
//! 1. Only a replica that follows, and is not sick, is asked. So roles stay as they are when all disks of a shard are sick.
//!    With sync commit, a disk that fails also makes way for one that is only slow.
//! 2. No step waits for this node's disk (rule 4 of `disk.rs`), but its vote does. If the election needs that vote, a save of nodes.conf
//!    has to succeed first.
//! 3. An attempt that fails has held clients for five seconds. The other replicas come next, and the pause between two rounds grows.
//! 4. With sync commit, each member has all acknowledged writes. So all attempts but the first do without this node, which may not
//!    even lead. They have the time that slow disks need.
//! 5. Without sync commit, no failover is forced: only this node may have the last acknowledged writes, and it cannot store them.
//!
//! Not here: when a disk is sick. The shell tells that.

use super::best_copy;
use super::rotation::Rotation;
use crate::LogLevel;
use crate::membership::nodes::{Node, NodeKey};
use crate::step::{Step, View};
use crate::sync::SyncCommit;

/// The ticks in which a replica has to begin its failover.
const BEGINNING: u64 = 20;
/// The node timeouts that a replica with a slow disk has instead. Two candidates would split the votes.
const SLOW_BEGINNING: u64 = 4;
/// The ticks between the first two rounds, and the most between two later ones.
const PAUSES: (u64, u64) = (10, 300);

/// The search for a successor, while the disk demands one.
#[derive(Debug, Default)]
pub(crate) struct SickPrimary(Option<Search>);

#[derive(Debug, Default)]
struct Search {
    rotation: Rotation,
    /// The last pause between two rounds; 0 in the first round.
    pause: u64,
    /// The save of rule 2.
    trial_save: Option<u64>,
    /// The last obstacle that was logged.
    obstacle: Option<&'static str>,
}

impl SickPrimary {
    /// Begins or ends the search. A replica that was asked may still take over.
    pub fn set_wanted(&mut self, is_wanted: bool) {
        self.0 = is_wanted.then(|| self.0.take().unwrap_or_default());
    }

    /// Returns whether this replica is the one that was asked last.
    pub fn has_asked(&self, replica: NodeKey) -> bool {
        self.0.as_ref().is_some_and(|search| search.rotation.asked().last() == Some(&replica))
    }

    /// Asks a replica if it is time to. Called at each tick, unless this node holds its writes for a replica.
    pub fn tick(&mut self, cx: &mut Step<'_>, sync: &SyncCommit) {
        let Some(search) = self.0.as_mut().filter(|search| search.rotation.is_due(cx.ticks)) else { return };
        if cx.replicas().any(|(key, node)| node.copy.is_taking_over && cx.answers(key)) {
            return;
        }
        let is_able = |&(key, node): &(NodeKey, &Node)| {
            let has_better_disk = !node.copy.is_sick || node.copy.is_slow && !cx.me().copy.is_slow;
            let has_all = sync.is_on() && has_better_disk;
            (best_copy::is_fit(node) || has_all)
                && cx.answers(key)
                && !node.no_failover
                && sync.may_succeed(node.id)
        };
        let unasked = cx.replicas().filter(is_able).filter(|(key, _)| !search.rotation.asked().contains(key));
        match best_copy::best_for_hand_over(unasked) {
            None if search.rotation.asked().is_empty() => {
                search.log_obstacle(cx, "no healthy replica follows it")
            }
            None => {
                search.log_obstacle(cx, "no replica has caught up and won the election");
                search.pause = (2 * search.pause).clamp(PAUSES.0, PAUSES.1);
                search.rotation.end_round(cx.ticks + search.pause);
            }
            Some(_) if !has_majority(cx, true) => search.log_obstacle(cx, "too few voters answer"),
            Some(replica) => {
                if has_majority(cx, false) || search.can_vote(cx) {
                    let is_first = search.pause == 0 && search.rotation.asked().is_empty();
                    search.ask(cx, replica, sync.is_on() && (!is_first || cx.nodes[replica].copy.is_slow));
                }
            }
        }
    }
}

impl Search {
    /// Rule 2: returns whether nodes.conf can be written, and finds that out at the first call.
    fn can_vote(&mut self, cx: &mut Step<'_>) -> bool {
        let Some(save) = self.trial_save else {
            self.trial_save = Some(cx.saves.asked + 1);
            cx.todo.save_first();
            return false;
        };
        if cx.saves.done < save {
            self.log_obstacle(cx, "the election needs its vote, which waits for nodes.conf");
        }
        cx.saves.done >= save
    }

    fn ask(&mut self, cx: &mut Step<'_>, replica: NodeKey, force: bool) {
        (self.trial_save, self.obstacle) = (None, None);
        let label = cx.nodes[replica].label();
        let text = format!("Asking replica {label} to take over, because this node's disk is sick");
        let patience =
            if cx.nodes[replica].copy.is_slow { SLOW_BEGINNING * cx.timeout_ticks() } else { BEGINNING };
        self.rotation.ask(cx, replica, force, patience, text);
    }

    fn log_obstacle(&mut self, cx: &mut Step<'_>, obstacle: &'static str) {
        if self.obstacle.replace(obstacle) != Some(obstacle) {
            cx.log(
                LogLevel::Warning,
                format!(
                    "This node has a sick disk, and cannot hand over: {obstacle}. Repair the disk or the links, or promote a replica \
                     by hand, which gives up the writes that it lacks."
                ),
            );
        }
    }
}

/// Returns whether the voters that answer are a majority, with or without this node. One whose disk is full can still vote.
fn has_majority(cx: &View<'_>, with_myself: bool) -> bool {
    cx.has_quorum(|key, _| if key == cx.myself { with_myself } else { cx.answers(key) })
}
