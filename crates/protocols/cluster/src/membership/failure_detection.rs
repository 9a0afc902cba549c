//! Failure detection: how a silent node becomes a failed one, and comes back (section 5).
//!
//! A peer that leaves a ping unanswered for `node_timeout`, and sends nothing else either, is in state PFAIL: this node
//! alone suspects it, and tells so by gossip. A node that suspects the peer, too, and has recently heard the same from
//! a majority of the voters, declares FAIL and tells every node. The others take over FAIL without counting again.
//!
//! ```text
//!     online --silent--> PFAIL --majority of voters-----> FAIL --answers us--> online, unless it has slots:
//!        ^                 |                                      then only after 2 * node_timeout, when
//!        +--answers us-----+                                      evidently nobody took them over (5.4)
//! ```
//!
//! 1. Only voters count (`electorate.rs`), both as reporters and as the node that declares FAIL. A report is valid for 2 *
//!    node_timeout.
//! 2. A node takes FAIL back only when it has itself heard from the peer.
//! 3. A suspicion is sent at once to the replicas of the suspected primary. They are the ones that can help, and would
//!    otherwise hear of it only by the next pings.
//! 4. A crash is suspected before the timeout (`crashes.rs`).

use crate::machine::Cluster;
use crate::membership::crashes;
use crate::membership::nodes::{Health, NodeKey};
use crate::wire::codec::{Body, kind};
use crate::{LogLevel, MessageFlags};

/// A node sends on two links, so its report can overtake an older heartbeat that denies it, by about so long.
const OVERTAKING_MS: u64 = 200;
/// A primary is back from a silence when it has answered each ping within `PROMPT_MS`, for `STEADY_MS`. One that runs only now and then
/// has to be replaced.
pub(super) const PROMPT_MS: u64 = 500;
const STEADY_MS: u64 = 1_000;

impl Cluster {
    fn report_validity_ms(&self) -> u64 {
        self.settings.node_timeout_ms.saturating_mul(2)
    }

    /// Takes a primary's report on whether `about` is failing (section 5.2).
    pub(crate) fn take_report(&mut self, now_ms: u64, reporter: NodeKey, about: NodeKey, is_failing: bool) {
        if !self.nodes[reporter].is_voter() {
            return;
        }
        let is_unlinked = !self.view().is_linked(about);
        let Some(node) = self.nodes.get_mut(about) else { return };
        let is_news = if is_failing {
            node.failure_reports.insert(reporter, now_ms).is_none()
        } else {
            let is_fresh = node.failure_reports.get(&reporter).is_some_and(|&ms| now_ms < ms + OVERTAKING_MS);
            let stays = is_unlinked && is_fresh;
            !stays && node.failure_reports.remove(&reporter).is_some()
        };
        if is_news {
            let what = if is_failing { "as not reachable" } else { "is back online" };
            let text = format!(
                "Node {} reported node {} {what}.",
                self.nodes[reporter].label(),
                self.nodes[about].label()
            );
            self.log(LogLevel::Verbose, text);
        }
        if is_failing {
            self.fail_if_agreed(now_ms, about);
        }
    }

    /// Returns how many primaries report this node as failing, without reports that are too old.
    pub(crate) fn count_reports(&self, now_ms: u64, about: NodeKey) -> usize {
        let validity = self.report_validity_ms();
        let is_valid = |&time: &u64| now_ms.saturating_sub(time) <= validity;
        self.nodes[about].failure_reports.values().filter(|&time| is_valid(time)).count()
    }

    /// Declares FAIL if we suspect the node and a majority agrees (section 5.3).
    pub(crate) fn fail_if_agreed(&mut self, now_ms: u64, key: NodeKey) {
        let validity = self.report_validity_ms();
        let Some(node) = self.nodes.get_mut(key) else { return };
        node.failure_reports.retain(|_, &mut time| now_ms.saturating_sub(time) <= validity);
        if !node.is_suspected() {
            return;
        }
        let is_early = self.crashes.is_early(&self.view(), key, now_ms);
        if is_early && !self.may_declare_crash(now_ms, key) {
            return;
        }
        let reports = &self.nodes[key].failure_reports;
        if !self.view().has_quorum(|voter, _| voter == self.myself || reports.contains_key(&voter)) {
            return;
        }
        let text = format!("Marking node {} as failing (quorum reached).", self.nodes[key].label());
        self.log(LogLevel::Notice, text);
        self.mark_failed(now_ms, key);
        let mut message = self.message(Body::Fail(Some(self.nodes[key].id)));
        if is_early {
            message.header.message_flags = message.header.message_flags.with(MessageFlags::NOTICES_CRASHES);
        }
        self.broadcast(kind::FAIL, message.encode());
    }

    /// Marks a node as failed: the end of 5.3, and what a FAIL message does (section 5.5).
    pub(crate) fn mark_failed(&mut self, now_ms: u64, key: NodeKey) {
        let Some(node) = self.nodes.get_mut(key) else { return };
        (node.health, node.is_failure_outdated) = (Health::Failed { since_ms: now_ms }, false);
        self.todo.membership();
    }

    /// Suspects a node if it has crashed (`crashes.rs`).
    pub(crate) fn suspect_if_crashed(&mut self, now_ms: u64, key: NodeKey) {
        // The sockets of a relay can outlast its process for longer than its drop from the in-sync set takes.
        self.todo.routing |= self.settings.has_plain_port && self.crashes.is_gone(&self.view(), key);
        if self.crashes.suspects(&self.view(), key) && self.nodes[key].health == Health::Online {
            let text =
                format!("Node {} has closed its links, and refuses new ones.", self.nodes[key].label());
            self.log(LogLevel::Notice, text);
            self.suspect(now_ms, key);
        }
    }

    pub(crate) fn suspect(&mut self, now_ms: u64, key: NodeKey) {
        let Some(node) = self.nodes.get_mut(key) else { return };
        if node.health != Health::Online {
            // After a crash, a majority may have agreed long before the node timeout.
            return self.fail_if_agreed(now_ms, key);
        }
        node.health = Health::Suspected;
        let text = format!("*** NODE {} possibly failing", node.id);
        self.log(LogLevel::Debug, text);
        self.todo.state = true;
        if self.me().is_voter() {
            // The replicas of the suspected primary need to know at once.
            self.broadcast_pong(now_ms, |_, node| node.replica_of() == Some(key));
        }
        // Others may have suspected the node before us. In a cluster of one primary no other node ever will.
        self.fail_if_agreed(now_ms, key);
    }

    /// Returns whether this is a failed node for which rule 4 of `crashes.rs` holds.
    pub(super) fn awaits_steady_answers(&self, key: NodeKey) -> bool {
        self.settings.notices_crashes
            && self.nodes.get(key).is_some_and(|node| node.notices_crashes && node.has_failed())
    }

    /// Ends a suspicion or a failure, because the node has answered a ping of ours (sections 5.1 and 5.4).
    pub(crate) fn clear_failure(&mut self, now_ms: u64, key: NodeKey) {
        let is_back =
            self.awaits_steady_answers(key) && now_ms.abs_diff(self.nodes[key].steady_since_ms) >= STEADY_MS;
        let longest =
            if is_back || self.crashes.has_crashed(key) { crashes::UNDO_DELAY_MS } else { u64::MAX };
        let undo_delay = self.settings.node_timeout_ms.saturating_mul(2).min(longest);
        let Some(node) = self.nodes.get_mut(key) else { return };
        match node.health {
            Health::Online => return,
            Health::Suspected => {}
            Health::Failed { since_ms } => {
                let reason = if node.is_replica() {
                    "replica is reachable again"
                } else if node.slots.is_empty() {
                    "master without slots is reachable again"
                } else if node.is_failure_outdated {
                    "master is reachable, and its failure is from an earlier time"
                } else if now_ms.saturating_sub(since_ms) > undo_delay {
                    "is reachable again and nobody is serving its slots after some time"
                } else {
                    return;
                };
                let text = format!("Clear FAIL state for node {}: {reason}.", node.label());
                node.health = Health::Online;
                self.log(LogLevel::Notice, text);
            }
        }
        if let Some(node) = self.nodes.get_mut(key) {
            node.health = Health::Online;
        }
        self.todo.membership();
    }
}
