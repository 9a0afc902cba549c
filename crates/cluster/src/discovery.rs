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

use crate::codec::{Body, ClaimedRole, Header, Heartbeat};
use crate::links::Link;
use crate::machine::Cluster;
use crate::nodes::NodeKey;
use crate::{ClusterError, LinkId, LogLevel, NodeId, Output};
use slot::SlotSet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

/// The ticks from one round to the next, while this node looks for a cluster. A member takes twice as many.
const ROUND_TICKS: u64 = 5;
/// How many ticks a member that we have met gets to answer, before we meet another.
const MEETING_TICKS: u64 = 50;
/// How long a probe waits for its answer, milliseconds.
const PROBE_MS: u64 = 5_000;
/// How many addresses of a name count.
const MAX_ADDRESSES: usize = 1024;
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
    pub alias: Option<NodeId>,
    /// The names that the shell is resolving.
    asked: BTreeSet<String>,
    /// The addresses that the names of `cluster-join` had last.
    addresses: BTreeMap<String, Vec<IpAddr>>,
    findings: BTreeMap<SocketAddr, Finding>,
    pub probes: BTreeMap<LinkId, SocketAddr>,
    /// The last member of a cluster that we have met, and the tick of that.
    met: Option<(NodeId, u64)>,
    /// Whether a member of a cluster has answered a probe since the start.
    pub has_seen_cluster: bool,
    /// Name, client port and bus port of each CLUSTER MEET that waits for its name.
    meets: Vec<(String, u16, u16)>,
}

impl Cluster {
    /// Tells the addresses of a name, or that it has none. This answers `Resolve`.
    pub fn handle_resolved(&mut self, now_ms: u64, name: &str, addresses: &[IpAddr]) {
        let addresses = &addresses[..addresses.len().min(MAX_ADDRESSES)];
        self.discovery.asked.remove(name);
        let meets: Vec<_> = self.discovery.meets.extract_if(.., |(waiting, ..)| waiting == name).collect();
        for (_, port, bus_port) in meets {
            for ip in addresses {
                self.begin_handshake(now_ms, ip.to_string(), port, bus_port);
            }
        }
        self.probe_all(now_ms, name, addresses);
        self.finish_turn(now_ms);
    }

    /// Begins a handshake with each address of a name, once the shell has resolved it.
    pub(crate) fn meet_name(&mut self, name: &str, port: u16, bus_port: u16) -> Result<(), ClusterError> {
        if self.discovery.meets.len() >= MAX_MEETS {
            return Err(ClusterError::TooManyNames);
        }
        self.discovery.meets.push((name.to_owned(), port, bus_port));
        self.resolve(name);
        Ok(())
    }

    /// Begins a round if one is due. Called at each tick.
    pub(crate) fn discover(&mut self, now_ms: u64) {
        let is_old = |link: &LinkId| {
            self.links.get(*link).is_some_and(|link| link.up && now_ms.abs_diff(link.created_ms) > PROBE_MS)
        };
        let unanswered: Vec<LinkId> = self.discovery.probes.keys().copied().filter(is_old).collect();
        unanswered.into_iter().for_each(|link| self.close_link(link));
        if self.settings.join.is_empty() || self.ticks % ROUND_TICKS != 1 {
            return;
        }
        let misses_member = || self.others().any(|(key, _)| !self.answers(key));
        if !(self.seeks_cluster() || (self.ticks % (2 * ROUND_TICKS) == 1 && misses_member())) {
            return;
        }
        let names: BTreeSet<String> = self.settings.join.iter().map(|seed| seed.host.clone()).collect();
        self.discovery.addresses.retain(|name, _| names.contains(name));
        let listed: BTreeSet<SocketAddr> = self.listed_addresses().collect();
        self.discovery.findings.retain(|address, _| listed.contains(address));
        for name in names {
            match name.parse() {
                Ok(ip) => self.probe_all(now_ms, &name, &[ip]),
                Err(_) => self.resolve(&name),
            }
        }
    }

    /// Returns a name or an address of `cluster-join` behind which there may be a node that we do not know.
    pub(crate) fn unexplored(&self) -> Option<String> {
        let Discovery { addresses, findings, .. } = &self.discovery;
        let unresolved = self.settings.join.iter().find(|seed| !addresses.contains_key(&seed.host));
        let is_open = |address: &SocketAddr| matches!(findings.get(address), None | Some(Finding::Stranger));
        let open = || {
            self.listed_addresses()
                .find(is_open)
                .map(|address| format!("{} port {}", address.ip(), address.port()))
        };
        unresolved.map(|seed| seed.host.clone()).or_else(open)
    }

    /// Returns whether a node has answered on the link that we have to it, and is not suspected.
    pub(crate) fn answers(&self, key: NodeKey) -> bool {
        let node = &self.nodes[key];
        let link = node.outbound.and_then(|link| self.links.get(link));
        !node.is_suspected() && !node.has_failed() && link.is_some_and(|link| link.pongs > 0)
    }

    /// Sends the PING of a probe whose link is up.
    pub(crate) fn send_probe(&mut self, link: LinkId) {
        let last = self.discovery.probes.get(&link).and_then(|address| self.discovery.findings.get(address));
        self.note_finding(
            link,
            if last == Some(&Finding::Known) { Finding::NoStranger } else { Finding::Stranger },
        );
        let heartbeat = Heartbeat { gossip: Vec::new(), gossip_dropped: 0, extensions: Vec::new() };
        let mut message = self.message(Body::Ping(heartbeat));
        message.header.sender =
            Some(*self.discovery.alias.get_or_insert_with(|| NodeId::random(&mut self.rng)));
        message.header.slots = SlotSet::new();
        self.send(link, message.body.kind(), message.encode().into());
    }

    /// Notes that a link could not be made. It may be a probe's.
    pub(crate) fn note_unreachable(&mut self, link: LinkId) {
        self.note_finding(link, Finding::NoStranger);
    }

    /// Handles the answer to a probe, and ends the probe.
    pub(crate) fn receive_probed(&mut self, now_ms: u64, link: LinkId, header: &Header) {
        let is_member =
            !header.slots.is_empty() || header.role != ClaimedRole::Primary || !header.state_is_fail;
        let known = self.find_id(header.sender);
        self.note_finding(link, if known.is_some() { Finding::Known } else { Finding::Stranger });
        match (known, header.sender) {
            (Some(key), _) => {
                if key != self.myself && !self.answers(key) {
                    self.update_address(key, link, header);
                }
            }
            (None, Some(id)) => {
                self.discovery.has_seen_cluster |= is_member;
                if self.may_meet(id, is_member) {
                    let address = self.discovery.probes[&link];
                    self.log(LogLevel::Verbose, format!("Meeting node {id} at {address}, by cluster-join"));
                    self.begin_handshake(now_ms, address.ip().to_string(), header.port, address.port());
                }
            }
            (None, None) => {}
        }
        self.close_link(link);
    }

    /// Rule 3.
    fn may_meet(&mut self, id: NodeId, is_member: bool) -> bool {
        if !self.seeks_cluster() || !self.is_known_to_be_empty() {
            return false;
        }
        if !is_member {
            return !self.discovery.has_seen_cluster;
        }
        let is_busy = self.discovery.met.is_some_and(|(met, tick)| {
            met != id
                && (self.ticks < tick + MEETING_TICKS
                    || self.nodes.find(&met).is_some_and(|key| self.answers(key)))
        });
        if !is_busy && self.discovery.met.is_none_or(|(met, _)| met != id) {
            self.discovery.met = Some((id, self.ticks));
        }
        !is_busy
    }

    fn note_finding(&mut self, link: LinkId, finding: Finding) {
        let Some(&address) = self.discovery.probes.get(&link) else { return };
        self.discovery.findings.insert(address, finding);
    }

    fn resolve(&mut self, name: &str) {
        if self.discovery.asked.insert(name.to_owned()) {
            self.stage(Output::Resolve(name.to_owned()));
        }
    }

    /// Returns the addresses of the buses that `cluster-join` stands for.
    fn listed_addresses(&self) -> impl Iterator<Item = SocketAddr> + '_ {
        self.settings.join.iter().flat_map(|seed| {
            let ips = self.discovery.addresses.get(&seed.host).into_iter().flatten();
            ips.map(|&ip| SocketAddr::new(ip, seed.bus_port))
        })
    }

    /// Probes the addresses of a name of `cluster-join`, but for those at which a member answers.
    fn probe_all(&mut self, now_ms: u64, name: &str, ips: &[IpAddr]) {
        let ports: Vec<u16> =
            self.settings.join.iter().filter(|seed| seed.host == name).map(|seed| seed.bus_port).collect();
        if ports.is_empty() || self.is_silent {
            return;
        }
        self.discovery.addresses.insert(name.to_owned(), ips.to_vec());
        let answering = self.others().filter(|&(key, _)| self.answers(key));
        let of_members: BTreeSet<SocketAddr> = answering
            .filter_map(|(_, node)| Some(SocketAddr::new(node.ip.parse().ok()?, node.bus_port)))
            .collect();
        let mut under_way: BTreeSet<SocketAddr> = self.discovery.probes.values().copied().collect();
        for address in ports.into_iter().flat_map(|port| ips.iter().map(move |&ip| SocketAddr::new(ip, port)))
        {
            if of_members.contains(&address) {
                self.discovery.findings.insert(address, Finding::Known);
            } else if under_way.insert(address) {
                let (link, ip) = (self.links.new_id(), address.ip().to_string());
                self.links.insert(link, Link::outbound(None, ip.clone(), now_ms));
                self.discovery.probes.insert(link, address);
                self.stage(Output::Connect { link, ip, port: address.port() });
            }
        }
    }
}
