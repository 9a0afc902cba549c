//! Finds nodes by the names and addresses of `cluster-join`, and by the names that CLUSTER MEET is given.
//!
//! ```text
//!     name --Resolve--> addresses --probe: a PING--> PONG of  a node that we know and cannot reach: its new address
//!                                                             a node that we do not know: MEET, if we look for a cluster
//! ```
//!
//! 1. A probe has a made-up sender, so it changes nothing for the node that answers. An address may have passed to a node of
//!    another cluster.
//! 2. Names are resolved anew for each round. There are rounds only while this node looks for a cluster, or cannot reach a member.
//! 3. A node that is in a cluster meets no stranger: that would merge two clusters. For the same reason, a new node meets one
//!    member at a time.
//! 4. An address at which a known node has answered counts as explored while the next probe is under way. A node probes its own
//!    address in each round, and on a busy machine that would withdraw it from the founding again and again.

use crate::membership::nodes::Node;
use crate::rng::Rng;
use crate::step::{Step, View};
use crate::wire::codec::{ClaimedRole, Header};
use crate::{ClusterError, LinkId, LogLevel, NodeId, Output, Seed};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The ticks from one round to the next, while this node looks for a cluster. A member takes twice as many.
const ROUND_TICKS: u64 = 5;
/// How many ticks a member that we have met gets to answer, before we meet another.
const MEETING_TICKS: u64 = 50;
/// How long a probe waits for its answer, milliseconds.
const PROBE_MS: u64 = 5_000;
/// How many calls of CLUSTER MEET may wait for their names.
const MAX_MEETS: usize = 64;

/// What the last probe of an address has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// This node has answered there, or one that it knows.
    Known,
    /// Nothing takes a connection there, or the probe after `Known` has no answer yet (rule 4).
    NoStranger,
    /// A node that we do not know, or one that does not tell who it is, as during its load.
    Stranger,
}

#[derive(Debug, Default)]
pub(crate) struct Discovery {
    /// The sender that our probes name.
    alias: Option<NodeId>,
    /// The names that the shell is resolving.
    asked: BTreeSet<String>,
    /// The addresses that the names of `cluster-join` had last.
    addresses: BTreeMap<String, Vec<IpAddr>>,
    findings: BTreeMap<SocketAddr, Finding>,
    probes: BTreeMap<LinkId, SocketAddr>,
    /// The last member of a cluster that we have met, and the tick of that.
    met: Option<(NodeId, u64)>,
    /// Whether a member of a cluster has answered a probe since the start.
    has_seen_cluster: bool,
    /// Name, client port and bus port of each CLUSTER MEET that waits for its name.
    meets: Vec<(String, u16, u16)>,
}

fn bus_address(node: &Node) -> Option<SocketAddr> {
    Some(SocketAddr::new(node.ip.parse().ok()?, node.bus_port))
}

impl Discovery {
    /// Returns the sender that our probes name, once one has been sent.
    pub fn alias(&self) -> Option<NodeId> {
        self.alias
    }

    pub fn is_probe(&self, link: LinkId) -> bool {
        self.probes.contains_key(&link)
    }

    /// Returns whether a member of a cluster has answered a probe since the start.
    pub fn has_seen_cluster(&self) -> bool {
        self.has_seen_cluster
    }

    /// Forgets that a cluster was seen, for CLUSTER RESET.
    pub fn reset(&mut self) {
        self.has_seen_cluster = false;
    }

    /// Has a name of CLUSTER MEET resolved.
    pub fn meet_name(
        &mut self,
        cx: &mut Step<'_>,
        name: &str,
        port: u16,
        bus_port: u16,
    ) -> Result<(), ClusterError> {
        if self.meets.len() >= MAX_MEETS {
            return Err(ClusterError::TooManyNames);
        }
        self.meets.push((name.to_owned(), port, bus_port));
        self.resolve(cx, name);
        Ok(())
    }

    pub fn resolve(&mut self, cx: &mut Step<'_>, name: &str) {
        if self.asked.insert(name.to_owned()) {
            cx.stage(Output::Resolve(name.to_owned()));
        }
    }

    /// Notes that a name is resolved. Returns the client port and the bus port of each CLUSTER MEET that has waited for it.
    pub fn handle_resolved(&mut self, name: &str) -> Vec<(u16, u16)> {
        self.asked.remove(name);
        self.meets
            .extract_if(.., |(waiting, ..)| waiting == name)
            .map(|(_, port, bus_port)| (port, bus_port))
            .collect()
    }

    /// Returns the probes that have waited too long for an answer.
    pub fn unanswered(&self, cx: &View<'_>, now_ms: u64) -> Vec<LinkId> {
        let is_old = |link: &LinkId| {
            cx.links.get(*link).is_some_and(|link| link.up && now_ms.abs_diff(link.created_ms) > PROBE_MS)
        };
        self.probes.keys().copied().filter(is_old).collect()
    }

    /// Begins a round if one is due, and returns its names and addresses. Called at each tick.
    pub fn begin_round(&mut self, cx: &View<'_>, seeks_cluster: bool) -> BTreeSet<String> {
        let misses_member = || cx.others().any(|(key, _)| !cx.answers(key));
        let is_due = cx.ticks % ROUND_TICKS == 1
            && (seeks_cluster || (cx.ticks % (2 * ROUND_TICKS) == 1 && misses_member()));
        if cx.settings.join.is_empty() || !is_due {
            return BTreeSet::new();
        }
        let names: BTreeSet<String> = cx.settings.join.iter().map(|seed| seed.host.clone()).collect();
        self.addresses.retain(|name, _| names.contains(name));
        let listed: BTreeSet<SocketAddr> = self.listed_addresses(cx).collect();
        self.findings.retain(|address, _| listed.contains(address));
        names
    }

    /// Takes the addresses of a name of `cluster-join`. Returns those that need a probe: no member answers there.
    pub fn handle_addresses(&mut self, cx: &View<'_>, name: &str, ips: &[IpAddr]) -> Vec<SocketAddr> {
        let ports: Vec<u16> =
            cx.settings.join.iter().filter(|seed| seed.host == name).map(|seed| seed.bus_port).collect();
        if ports.is_empty() {
            return Vec::new();
        }
        self.addresses.insert(name.to_owned(), ips.to_vec());
        let answering = cx.others().filter(|&(key, _)| cx.answers(key));
        let of_members: BTreeSet<SocketAddr> = answering.filter_map(|(_, node)| bus_address(node)).collect();
        let mut under_way: BTreeSet<SocketAddr> = self.probes.values().copied().collect();
        let mut wanted = Vec::new();
        for address in ports.into_iter().flat_map(|port| ips.iter().map(move |&ip| SocketAddr::new(ip, port)))
        {
            if of_members.contains(&address) {
                self.findings.insert(address, Finding::Known);
            } else if under_way.insert(address) {
                wanted.push(address);
            }
        }
        wanted
    }

    /// Notes the link of a probe.
    pub fn note_probe(&mut self, link: LinkId, address: SocketAddr) {
        self.probes.insert(link, address);
    }

    /// Notes that the link of a probe is up. Returns the sender that its PING names.
    pub fn handle_connected(&mut self, rng: &mut Rng, link: LinkId) -> NodeId {
        let last = self.probes.get(&link).and_then(|address| self.findings.get(address));
        self.note_finding(
            link,
            if last == Some(&Finding::Known) { Finding::NoStranger } else { Finding::Stranger },
        );
        *self.alias.get_or_insert_with(|| NodeId::random(rng))
    }

    /// Notes that a link could not be made. It may be a probe's.
    pub fn handle_unreachable(&mut self, link: LinkId) {
        self.note_finding(link, Finding::NoStranger);
    }

    /// Notes that a link is gone. It may be a probe's.
    pub fn handle_closed(&mut self, link: LinkId) {
        self.probes.remove(&link);
    }

    /// Takes the answer to a probe. Returns the address of the bus of a stranger that is to be met. `may_join` says whether this
    /// node is empty, and looks for a cluster.
    pub fn handle_answer(
        &mut self,
        cx: &mut Step<'_>,
        link: LinkId,
        header: &Header,
        may_join: bool,
    ) -> Option<SocketAddr> {
        let stranger = header.sender.filter(|id| cx.nodes.find(id).is_none());
        let is_known = header.sender.is_some() && stranger.is_none();
        self.note_finding(link, if is_known { Finding::Known } else { Finding::Stranger });
        let id = stranger?;
        let is_member =
            !header.slots.is_empty() || header.role != ClaimedRole::Primary || !header.state_is_fail;
        self.has_seen_cluster |= is_member;
        if !may_join || !self.may_meet(cx, id, is_member) {
            return None;
        }
        let address = self.probes[&link];
        cx.log(LogLevel::Verbose, format!("Meeting node {id} at {address}, by cluster-join"));
        Some(address)
    }

    /// Rule 3.
    fn may_meet(&mut self, cx: &View<'_>, id: NodeId, is_member: bool) -> bool {
        if !is_member {
            // New nodes that replace a whole cluster have nobody else to meet.
            return !self.has_seen_cluster || cx.replaces_lost_shards();
        }
        let is_busy = self.met.is_some_and(|(met, tick)| {
            met != id
                && (cx.ticks < tick + MEETING_TICKS || cx.nodes.find(&met).is_some_and(|key| cx.answers(key)))
        });
        if !is_busy && self.met.is_none_or(|(met, _)| met != id) {
            self.met = Some((id, cx.ticks));
        }
        !is_busy
    }

    fn note_finding(&mut self, link: LinkId, finding: Finding) {
        let Some(&address) = self.probes.get(&link) else { return };
        self.findings.insert(address, finding);
    }

    /// Returns a name or an address of `cluster-join` behind which there may be a node that we do not know.
    pub fn unexplored(&self, cx: &View<'_>) -> Option<String> {
        let Discovery { addresses, findings, .. } = self;
        let unresolved = cx.settings.join.iter().find(|seed| !addresses.contains_key(&seed.host));
        let is_open = |address: &SocketAddr| matches!(findings.get(address), None | Some(Finding::Stranger));
        let open = || {
            self.listed_addresses(cx)
                .find(is_open)
                .map(|address| format!("{} port {}", address.ip(), address.port()))
        };
        unresolved.map(|seed| seed.host.clone()).or_else(open)
    }

    /// Returns a name or an address of `cluster-join` at which no known node has answered.
    pub fn unanswered_address(&self, cx: &View<'_>) -> Option<String> {
        let is_unresolved = |seed: &&Seed| self.addresses.get(&seed.host).is_none_or(Vec::is_empty);
        if let Some(seed) = cx.settings.join.iter().find(is_unresolved) {
            return Some(seed.host.clone());
        }
        let alive = cx.nodes.iter().filter(|&(key, _)| key == cx.myself || cx.answers(key));
        let alive: BTreeSet<SocketAddr> = alive.filter_map(|(_, node)| bus_address(node)).collect();
        let silent = self.listed_addresses(cx).find(|address| !alive.contains(address))?;
        Some(format!("{} port {}", silent.ip(), silent.port()))
    }

    /// Returns the addresses of the buses that `cluster-join` stands for.
    fn listed_addresses<'a>(&'a self, cx: &View<'a>) -> impl Iterator<Item = SocketAddr> + use<'a> {
        cx.settings.join.iter().flat_map(|seed| {
            let ips = self.addresses.get(&seed.host).into_iter().flatten();
            ips.map(|&ip| SocketAddr::new(ip, seed.bus_port))
        })
    }
}
