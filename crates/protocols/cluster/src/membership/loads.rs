//! A node that loads its data says so, and no operator's command gives that data up meanwhile.
//!
//! ```text
//!     1 <node id>
//! ```
//!
//! That is the text of a MODULE message. The first field is the version of the format; other versions are ignored.
//!
//! 1. The message has links of its own, and its header names no sender. A named message would be a sign of life, and a primary
//!    whose load is long, or never ends, would not be replaced.
//! 2. The message counts for a node timeout while its link is open. After the link has ended, it counts for a moment more, until the node
//!    speaks under its name. So an operator ends the refusals by stopping the node.
//! 3. Older versions only accept links and close them while they load. So does a proxy before a dead node. That sign counts only for
//!    sync commit, and for a limited time.

use crate::machine::Cluster;
use crate::membership::links::Link;
use crate::membership::nodes::{Node, NodeKey};
use crate::view::View;
use crate::wire::protocols::ModuleMessage;
use crate::{ClusterError, LinkId, NodeId, Output, ShardId};
use canary::{Bug, is_planted};
use slot::SlotSet;
use std::collections::BTreeMap;

const VERSION: &str = "1";
/// The ticks after which the message is repeated.
const TELL_EVERY: u64 = 5;
/// Rule 2: for how many ticks a sign of a load counts at least.
const LINGERS: u64 = 20;
/// Rule 3: the limit, in node timeouts.
const MOST_TIMEOUTS: u64 = 40;

/// The message that this node loads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Loads {
    node: NodeId,
}

impl Loads {
    pub fn encode(self) -> Vec<u8> {
        format!("{VERSION} {}", self.node).into_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<Loads> {
        let (VERSION, node) = std::str::from_utf8(bytes).ok()?.split_once(' ')? else { return None };
        Some(Loads { node: NodeId::parse(node.as_bytes())? })
    }
}

/// This node's own load.
#[derive(Debug, Default)]
pub(crate) struct OwnLoad {
    /// Whether the node has started with stored data.
    pub has_files: bool,
    /// The link to each node that is told.
    links: BTreeMap<NodeKey, LinkId>,
    /// The ticks of the load. The machine counts none before its start.
    ticks: u64,
}

/// The signs that another node loads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LoadSigns {
    /// The link and the tick of its last message.
    said: Option<(LinkId, u64)>,
    /// Rule 3: the first and the last tick of the time in which it has closed each link of ours without an answer.
    turned_away: Option<(u64, u64)>,
}

impl LoadSigns {
    /// Notes that the node has closed a link of ours without an answer.
    pub fn note_turned_away(&mut self, tick: u64) {
        let going_on = self.turned_away.filter(|&(_, last)| tick < last + LINGERS);
        self.turned_away = Some((going_on.map_or(tick, |(first, _)| first), tick));
    }
}

impl View<'_> {
    /// Returns whether a node says that it loads its data (rule 2).
    pub fn loads(&self, node: &Node) -> bool {
        let speaks = || {
            let link = node.outbound.and_then(|link| self.links.get(link));
            node.inbound.is_some() || link.is_some_and(|link| link.pongs > 0)
        };
        node.load.said.is_some_and(|(link, tick)| match self.links.is_up(link) {
            true => self.ticks < tick + self.timeout_ticks().max(LINGERS),
            false => self.ticks < tick + LINGERS && !speaks(),
        })
    }

    /// Returns the tick of the last sign that a node loads, if that is recent. The signs of rule 3 count, too.
    pub fn seemed_to_load_at(&self, node: &Node) -> Option<u64> {
        let longest = self.timeout_ticks().saturating_mul(MOST_TIMEOUTS);
        let turned_away = node.load.turned_away.filter(|&(first, last)| last - first < longest);
        let last = turned_away.map(|(_, last)| last).max(node.load.said.map(|(_, tick)| tick));
        last.filter(|&tick| self.ticks < tick + LINGERS && !is_planted(Bug::LoadsAreIgnored))
    }

    /// Refuses a command that may give up data of a shard, while one of its nodes loads.
    pub fn may_give_up(&self, shard: ShardId) -> Result<(), ClusterError> {
        let loader = self.others().find(|(_, node)| node.shard == shard && self.loads(node));
        loader.map_or(Ok(()), |(_, node)| Err(ClusterError::NodeLoads(node.id)))
    }

    /// Checks that an operator may give a slot of this node to another. If it answers, it has moved the keys, whatever its replicas do.
    pub fn may_take_slots(&self, owner: NodeKey) -> Result<(), ClusterError> {
        let node = &self.nodes[owner];
        if self.answers(owner) && !self.loads(node) { Ok(()) } else { self.may_give_up(node.shard) }
    }
}

impl Cluster {
    /// Tells all nodes that this one loads, while it does. Called at each tick, also before the machine has started.
    pub(crate) fn tell_load(&mut self, now_ms: u64) {
        if !(self.routing.is_loading && self.own_load.has_files || self.replication.is_loading) {
            return self.end_telling_load();
        }
        self.own_load.ticks += 1;
        for key in self.nodes.keys() {
            let node = &self.nodes[key];
            match self.own_load.links.get(&key).copied().filter(|&link| self.links.get(link).is_some()) {
                Some(link) if self.own_load.ticks.is_multiple_of(TELL_EVERY) => self.send_load(link),
                None if key != self.myself && !node.in_handshake && !node.ip.is_empty() => {
                    let (ip, port) = (node.ip.clone(), node.bus_port);
                    let link = self.links.new_id();
                    self.links.insert(link, Link::outbound(None, ip.clone(), now_ms));
                    self.own_load.links.insert(key, link);
                    self.stage(Output::Connect { link, ip, port });
                }
                _ => {}
            }
        }
    }

    /// Closes the links on which this node has told of its load.
    pub(crate) fn end_telling_load(&mut self) {
        std::mem::take(&mut self.own_load.links).into_values().for_each(|link| self.close_link(link));
    }

    /// Returns whether a link only tells of this node's load.
    pub(crate) fn is_link_of_load(&self, link: LinkId) -> bool {
        self.own_load.links.values().any(|&own| own == link)
    }

    pub(crate) fn send_load(&mut self, link: LinkId) {
        let mut message = self.message(ModuleMessage::Loads(Loads { node: self.my_id() }).into_body());
        (message.header.sender, message.header.slots) = (None, SlotSet::new());
        self.send(link, message.body.kind(), message.encode().into());
    }

    pub(crate) fn receive_load(&mut self, link: LinkId, loads: Loads) {
        let key = self
            .nodes
            .find(&loads.node)
            .filter(|&key| key != self.myself && !is_planted(Bug::LoadsAreIgnored));
        if let Some(node) = key.and_then(|key| self.nodes.get_mut(key)) {
            node.load.said = Some((link, self.ticks));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_message_is_read_and_written_back() {
        let stored = format!("1 {}", "a".repeat(40));
        assert_eq!(Loads::decode(stored.as_bytes()).map(Loads::encode), Some(stored.clone().into_bytes()));
        assert_eq!(Loads::decode(stored.replacen('1', "2", 1).as_bytes()), None, "another version");
        assert_eq!(Loads::decode(&stored.as_bytes()[..20]), None);
    }
}
