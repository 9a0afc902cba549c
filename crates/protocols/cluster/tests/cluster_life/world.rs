//! Several machines, and a network between them (`network.rs`) that delivers in order and takes a millisecond. Time
//! passes only in `run_for` and `run_until`. The referee (`referee.rs`) checks all the time that no machine breaks a
//! rule.

use crate::network::{Network, Wire};
use crate::referee::Referee;
use crate::shell::{Data, Disk};
use cluster::{Cluster, ClusterState, FailoverKind, LinkEnd, LinkId, Settings};
use slot::{SLOTS, Slot, SlotSet};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

pub const START: u64 = 1_800_000_000_000;
pub const NODE_TIMEOUT: u64 = 2000;
pub const LATENCY: u64 = 1;
/// The host name that has the addresses of all members that run. No other name has any.
pub const NAME: &str = "nodes.example";

pub struct World {
    pub now: u64,
    pub members: Vec<Member>,
    events: BTreeMap<(u64, u64), Event>,
    sequence: u64,
    seed: u64,
    pub network: Network,
    pub referee: Referee,
}

pub struct Member {
    pub cluster: Option<Cluster>,
    pub incarnation: u32,
    pub ip: String,
    pub settings: Settings,
    /// How many milliseconds the member's clock is ahead of the others.
    pub skew_ms: i64,
    pub disk: Disk,
    pub data: Data,
    /// The wire of each link, and which end of it is this member's.
    pub links: BTreeMap<LinkId, (usize, usize)>,
    pub inbound: u64,
    /// Outbound links that the machine has asked for and that are not up yet.
    pub dialing: BTreeSet<LinkId>,
    /// Whether new routing versions are applied a moment later without the test's help.
    pub applies_routing: bool,
    /// Whether the process is stopped, as by SIGSTOP. It receives and sends nothing, and its sockets stay.
    pub frozen: bool,
    /// Whether the member behaves like Redis: as a primary it serves whatever data it finds on its disk.
    pub is_redis: bool,
    pub dropped: SlotSet,
    /// The slots whose keys the member has saved to a file, and whether it can write one.
    pub saved: SlotSet,
    pub can_save: bool,
    /// The slots in which the member has keys, as far as a test says so.
    pub with_keys: SlotSet,
    pub published: Vec<(bool, String, String)>,
    /// What clients have been told of slots that move.
    pub notices: Vec<std::sync::Arc<cluster::SlotNotice>>,
    /// The migrations that the machine has asked for, each with its target. None of them is carried out.
    pub exports: Vec<(SlotSet, cluster::NodeId)>,
    /// The last news for an export, and for an import.
    pub handover: Option<cluster::Handover>,
    pub takeover: Option<cluster::Takeover>,
    pub log: String,
}

pub enum Event {
    Tick(usize, u32),
    Stream(usize, u32),
    Dial {
        from: usize,
        incarnation: u32,
        link: LinkId,
        ip: String,
        port: u16,
    },
    DialFailed {
        to: usize,
        incarnation: u32,
        link: LinkId,
    },
    Connected {
        wire: usize,
    },
    Bytes {
        wire: usize,
        end: usize,
        bytes: std::sync::Arc<[u8]>,
    },
    Closed {
        wire: usize,
        end: usize,
    },
    Applied {
        to: usize,
        incarnation: u32,
        version: u64,
    },
    Saved {
        to: usize,
        incarnation: u32,
        version: u64,
    },
    Led {
        to: usize,
        incarnation: u32,
    },
    Paused {
        to: usize,
        incarnation: u32,
    },
    Resolved {
        to: usize,
        incarnation: u32,
        name: String,
    },
    /// A member sends CLUSTER NODES to another one.
    AskedForNodes {
        by: usize,
        incarnation: u32,
        ip: String,
        port: u16,
    },
    /// A member sends CLUSTER FAILOVER to another one.
    Asked {
        by: usize,
        ip: String,
        port: u16,
        force: bool,
    },
}

impl World {
    pub fn new(count: usize) -> World {
        World::with(count, |_| Settings::default())
    }

    pub fn with(count: usize, settings: impl Fn(usize) -> Settings) -> World {
        World::seeded(0, count, settings)
    }

    pub fn seeded(seed: u64, count: usize, settings: impl Fn(usize) -> Settings) -> World {
        let mut world = World {
            now: START,
            members: Vec::new(),
            events: BTreeMap::new(),
            sequence: 0,
            seed,
            network: Network::default(),
            referee: Referee::default(),
        };
        (0..count).for_each(|index| world.add(settings(index)));
        world
    }

    /// Adds a new node, which knows no other node yet.
    pub fn add(&mut self, settings: Settings) {
        let index = self.members.len();
        self.members.push(Member {
            cluster: None,
            incarnation: 0,
            ip: format!("10.0.0.{}", index + 1),
            settings: Settings { node_timeout_ms: NODE_TIMEOUT, client_port: 7000, ..settings },
            skew_ms: 0,
            disk: Disk::default(),
            data: Data::default(),
            links: BTreeMap::new(),
            inbound: 0,
            dialing: BTreeSet::new(),
            applies_routing: true,
            frozen: false,
            is_redis: false,
            dropped: SlotSet::new(),
            saved: SlotSet::new(),
            can_save: true,
            with_keys: SlotSet::new(),
            published: Vec::new(),
            notices: Vec::new(),
            exports: Vec::new(),
            handover: None,
            takeover: None,
            log: String::new(),
        });
        self.start(index);
    }

    /// Adds a new node and makes it a replica of this primary.
    pub fn join_replica(&mut self, primary: usize) {
        let index = self.members.len();
        self.add(self.members[primary].settings.clone());
        self.meet(index, primary);
        let id = self.id(primary);
        self.run_until(2000, "it is met", |world| world.line(index, &id).is_some());
        self.replicate(index, primary);
    }

    /// Returns a cluster of primaries that share all slots and have settled down.
    pub fn formed(count: usize) -> World {
        let mut world = World::new(count);
        world.form(count);
        world
    }

    /// Returns a cluster with this many primaries, each with `each` replicas. Member 0 has the replicas `primaries`, `2
    /// * primaries` and so on. All have data.
    pub fn with_replicas(primaries: usize, each: usize) -> World {
        World::with_replicas_seeded(0, primaries, each, |_| Settings::default())
    }

    pub fn with_replicas_seeded(
        seed: u64,
        primaries: usize,
        each: usize,
        settings: impl Fn(usize) -> Settings,
    ) -> World {
        let mut world = World::seeded(seed, primaries * (1 + each), settings);
        world.form(primaries);
        for index in primaries..world.members.len() {
            world.replicate(index, index % primaries);
        }
        let all: Vec<usize> = (0..world.members.len()).collect();
        world.run_until(10_000, "all replicas have synchronized", |world| {
            world.agree(&all)
                && world.all_ok(&all)
                && all.iter().all(|&index| world.members[index].data.offset() > 0)
                && all.iter().all(|&index| !world.node(index).routing_map().holds_writes)
        });
        world
    }

    /// Gives the first `primaries` members equal shares of the slots, and lets all members meet.
    pub fn form(&mut self, primaries: usize) {
        let count = self.members.len();
        for index in 0..primaries {
            self.with_node(index, |cluster, now| {
                cluster.set_config_epoch(now, index as i64 + 1).unwrap();
                cluster.add_slots(now, &share(index, primaries)).unwrap();
            });
        }
        for index in 1..count {
            self.meet(index, 0);
        }
        let members: Vec<usize> = (0..count).collect();
        self.run_until(30_000, "the cluster forms", |world| world.agree(&members) && world.all_ok(&members));
    }

    // Actions of a test.

    /// Starts a member, from its disk if there is anything on it.
    pub fn start(&mut self, index: usize) {
        let seed = 1_000_000 * self.seed + 1000 * index as u64 + u64::from(self.members[index].incarnation);
        let now = self.clock(index);
        let member = &mut self.members[index];
        let settings = member.settings.clone();
        member.incarnation += 1;
        member.dialing.clear();
        member.data.restart();
        let text = member.disk.text();
        member.cluster = Some(match text.is_empty() {
            true => Cluster::new(settings, seed, now),
            false => Cluster::load(text, settings, seed, now).expect("it wrote the file itself"),
        });
        let offset = Some(member.data.offset()).filter(|&offset| offset > 0);
        let incarnation = member.incarnation;
        if !member.is_redis {
            member.cluster.as_mut().expect("it has just started").handle_loaded(now, offset);
        }
        if !self.node(index).is_replica() {
            self.members[index].data.branch(self.now * 1000 + index as u64);
        }
        let replication = self.members[index].data.replication();
        self.with_node(index, |cluster, now| cluster.set_replication(now, replication));
        // Every machine ticks at a moment of its own.
        self.after(1 + 37 * index as u64 % 100, Event::Tick(index, incarnation));
        self.after(1 + 7 * index as u64 % 20, Event::Stream(index, incarnation));
    }

    /// Kills a member as SIGKILL does: the kernel closes its sockets, and what was written to files is there.
    pub fn kill(&mut self, index: usize) {
        self.members[index].cluster = None;
        for (_, (wire, end)) in std::mem::take(&mut self.members[index].links) {
            self.network.wires[wire].open = false;
            self.after(LATENCY, Event::Closed { wire, end: 1 - end });
        }
    }

    /// Cuts the power of a member's machine. Only files that were synced are sure to be there, and no peer is told that
    /// the sockets are gone.
    pub fn cut_power(&mut self, index: usize, loses_files: bool) {
        self.members[index].cluster = None;
        self.members[index].disk.cut_power(loses_files);
        for (_, (wire, _)) in std::mem::take(&mut self.members[index].links) {
            self.network.wires[wire].open = false;
        }
    }

    pub fn is_up(&self, index: usize) -> bool {
        self.members[index].cluster.is_some()
    }

    pub fn freeze(&mut self, index: usize) {
        self.members[index].frozen = true;
    }

    pub fn thaw(&mut self, index: usize) {
        self.members[index].frozen = false;
    }

    /// Cuts all traffic between two groups of members.
    pub fn cut(&mut self, these: &[usize], those: &[usize]) {
        self.network.cut(these, those);
        self.network.cut(those, these);
    }

    /// Drops everything that `these` send to `those`. The other way still works.
    pub fn cut_one_way(&mut self, these: &[usize], those: &[usize]) {
        self.network.cut(these, those);
    }

    pub fn heal(&mut self) {
        self.network.heal();
    }

    pub fn meet(&mut self, index: usize, other: usize) {
        let ip = self.members[other].ip.clone();
        let port = i64::from(self.members[other].settings.client_port);
        self.with_node(index, |cluster, now| cluster.meet(now, ip.as_bytes(), port, None).unwrap());
    }

    pub fn replicate(&mut self, index: usize, primary: usize) {
        let id = self.id(primary);
        self.with_node(index, |cluster, now| cluster.replicate(now, id.as_bytes(), false).unwrap());
    }

    pub fn with_node<T>(&mut self, index: usize, act: impl FnOnce(&mut Cluster, u64) -> T) -> T {
        let now = self.clock(index);
        let result = act(self.members[index].cluster.as_mut().expect("the member is up"), now);
        self.pump(index);
        result
    }

    // Observations of a test.

    /// Returns the time that a member's clock shows.
    pub fn clock(&self, index: usize) -> u64 {
        self.now.saturating_add_signed(self.members[index].skew_ms)
    }

    pub fn node(&self, index: usize) -> &Cluster {
        self.members[index].cluster.as_ref().expect("the member is up")
    }

    pub fn id(&self, index: usize) -> String {
        self.node(index).my_id().to_string()
    }

    /// Returns the member's line about another node, as fields: id, address, flags, primary, ping, pong, epoch, link,
    /// slots...
    pub fn line(&self, index: usize, id: &str) -> Option<Vec<String>> {
        let text = self.node(index).nodes_text();
        let line = text.lines().find(|line| line.starts_with(id))?;
        Some(line.split(' ').map(str::to_owned).collect())
    }

    pub fn flags(&self, index: usize, id: &str) -> String {
        self.line(index, id).map(|line| line[2].clone()).unwrap_or_default()
    }

    pub fn slots_of(&self, index: usize, id: &str) -> String {
        self.line(index, id).map(|line| line[8..].join(" ")).unwrap_or_default()
    }

    pub fn is_ok(&self, index: usize) -> bool {
        self.node(index).state() == ClusterState::Ok
    }

    pub fn all_ok(&self, members: &[usize]) -> bool {
        members.iter().all(|&index| self.is_ok(index))
    }

    /// Returns the primary that a member replicates.
    pub fn primary_of(&self, index: usize) -> Option<usize> {
        let map = self.node(index).routing_map();
        let id = map.nodes[usize::from(map.primary?)].id;
        (0..self.members.len()).find(|&other| self.is_up(other) && self.node(other).my_id() == id)
    }

    /// Returns whether a replica has what its primary has, except for the last moment.
    pub fn is_copied(&self, primary: usize, replica: usize) -> bool {
        let (theirs, copy) = (self.members[primary].data.writes(), self.members[replica].data.writes());
        copy.len() + 3 >= theirs.len() && copy.last().is_some_and(|last| theirs.contains(last))
    }

    /// Returns how many running members replicate this one.
    pub fn replicas_of(&self, primary: usize) -> usize {
        let follows = |&index: &usize| self.is_up(index) && self.primary_of(index) == Some(primary);
        (0..self.members.len()).filter(follows).count()
    }

    /// Returns whether a member serves slots of its own.
    pub fn leads(&self, index: usize) -> bool {
        self.is_up(index) && !self.node(index).routing_map().mine.is_empty()
    }

    /// Returns whether these members know the same names, addresses, roles, epochs and slots, with no node in
    /// handshake.
    pub fn agree(&self, members: &[usize]) -> bool {
        let picture = |index: usize| -> BTreeSet<String> {
            let text = self.node(index).nodes_text();
            let line = |line: &str| {
                let fields: Vec<&str> = line.split(' ').collect();
                let flags = fields[2].replace("myself,", "");
                format!(
                    "{} {} {flags} {} {} {}",
                    fields[0],
                    fields[1],
                    fields[3],
                    fields[6],
                    fields[8..].join(" ")
                )
            };
            text.lines().map(line).collect()
        };
        let first = picture(members[0]);
        first.len() == members.len() && members.iter().all(|&index| picture(index) == first)
    }

    pub fn describe(&self) -> String {
        let mut out = String::new();
        for (index, member) in self.members.iter().enumerate() {
            let state = member.cluster.as_ref().map(Cluster::state);
            let nodes = member.cluster.as_ref().map(Cluster::nodes_text).unwrap_or_default();
            let _ = writeln!(out, "member {index} {state:?} {:?}\n{nodes}{}", member.data, member.log);
        }
        out
    }

    // Time.

    pub fn run_for(&mut self, ms: u64) {
        let end = self.now + ms;
        while self.events.first_key_value().is_some_and(|(&(at, _), _)| at <= end) {
            let ((at, _), event) = self.events.pop_first().expect("there is a first");
            self.now = at;
            self.handle(event);
        }
        self.now = end;
    }

    /// Runs until the condition holds, and returns how long that took.
    #[track_caller]
    pub fn run_until(&mut self, within_ms: u64, what: &str, mut holds: impl FnMut(&World) -> bool) -> u64 {
        let begin = self.now;
        while !holds(self) {
            assert!(self.now - begin < within_ms, "{what}: not within {within_ms} ms\n{}", self.describe());
            self.run_for(20);
        }
        self.now - begin
    }

    /// Runs for this time, and checks that the condition always holds.
    #[track_caller]
    pub fn run_while(&mut self, ms: u64, what: &str, holds: impl Fn(&World) -> bool) {
        let end = self.now + ms;
        while self.now < end {
            self.run_for(20);
            assert!(holds(self), "{what}: no longer after {} ms\n{}", ms - (end - self.now), self.describe());
        }
    }

    pub fn after(&mut self, ms: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + ms, self.sequence), event);
    }

    pub fn runs(&self, index: usize, incarnation: u32) -> bool {
        let member = &self.members[index];
        member.cluster.is_some() && member.incarnation == incarnation
    }

    /// Returns the member that answers another one at this client address.
    fn reached_by(&self, by: usize, ip: &str, port: u16) -> Option<usize> {
        let is_it = |member: &Member| member.ip == ip && member.settings.client_port == port;
        self.members.iter().position(is_it).filter(|&asked| {
            self.is_up(asked) && !self.members[asked].frozen && !self.network.is_apart(by, asked)
        })
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Tick(index, incarnation) => {
                if self.runs(index, incarnation) {
                    if !self.members[index].frozen {
                        self.with_node(index, |cluster, now| cluster.handle_tick(now));
                    }
                    self.after(100, Event::Tick(index, incarnation));
                }
            }
            Event::Stream(index, incarnation) => {
                if self.runs(index, incarnation) {
                    if !self.members[index].frozen {
                        self.stream(index);
                    }
                    self.after(20, Event::Stream(index, incarnation));
                }
            }
            Event::Dial { from, incarnation, link, ip, port } => {
                self.dial(from, incarnation, link, &ip, port)
            }
            Event::DialFailed { to, incarnation, link } => {
                if self.runs(to, incarnation) {
                    self.with_node(to, |cluster, now| cluster.handle_connect_refused(now, link));
                }
            }
            Event::Connected { wire } => {
                let Wire { ends: [(index, incarnation, link), _], open } = self.network.wires[wire];
                if open && self.runs(index, incarnation) {
                    let ip = self.members[index].ip.clone();
                    self.with_node(index, |cluster, now| cluster.handle_connected(now, link, &ip));
                }
            }
            Event::Bytes { wire, end, bytes } => {
                let (index, incarnation, link) = self.network.wires[wire].ends[end];
                let other = self.network.wires[wire].ends[1 - end].0;
                let is_lost = self.network.is_cut(other, index) || self.members[index].frozen;
                if self.network.wires[wire].open && self.runs(index, incarnation) && !is_lost {
                    self.with_node(index, |cluster, now| cluster.handle_bytes(now, link, &bytes));
                }
            }
            Event::Closed { wire, end } => {
                let (index, incarnation, link) = self.network.wires[wire].ends[end];
                let other = self.network.wires[wire].ends[1 - end].0;
                if self.runs(index, incarnation) && !self.network.is_cut(other, index) {
                    self.members[index].links.remove(&link);
                    self.with_node(index, |cluster, now| {
                        cluster.handle_link_closed(now, link, LinkEnd::InOrder)
                    });
                }
            }
            Event::Applied { to, incarnation, version } => {
                if self.runs(to, incarnation) {
                    self.with_node(to, |cluster, now| cluster.handle_routing_applied(now, version));
                }
            }
            Event::Saved { to, incarnation, version } => {
                if self.runs(to, incarnation) {
                    self.with_node(to, |cluster, now| cluster.handle_saved(now, version));
                }
            }
            Event::Led { to, incarnation } => {
                if self.runs(to, incarnation) {
                    let (with_keys, replication) =
                        (self.members[to].with_keys.clone(), self.members[to].data.replication());
                    self.with_node(to, |cluster, now| cluster.set_replication(now, replication));
                    self.with_node(to, |cluster, now| cluster.handle_led(now, &with_keys));
                }
            }
            Event::Resolved { to, incarnation, name } => {
                let named = self.members.iter().filter(|member| name == NAME && member.cluster.is_some());
                let addresses: Vec<_> = named.map(|member| member.ip.parse().expect("an address")).collect();
                if self.runs(to, incarnation) {
                    self.with_node(to, |cluster, now| cluster.handle_resolved(now, &name, &addresses));
                }
            }
            Event::AskedForNodes { by, incarnation, ip, port } => {
                if let Some(asked) = self.reached_by(by, &ip, port).filter(|_| self.runs(by, incarnation)) {
                    let text = self.node(asked).nodes_text();
                    self.with_node(by, |cluster, now| cluster.handle_nodes_told(now, &text));
                }
            }
            Event::Asked { by, ip, port, force } => {
                if self.members[by].data.is_refused && self.is_up(by) {
                    self.with_node(by, |cluster, now| cluster.handle_failover_refused(now, &ip, port));
                } else if let Some(asked) = self.reached_by(by, &ip, port) {
                    let kind = if force { FailoverKind::Force } else { FailoverKind::Coordinated };
                    let _ = self.with_node(asked, |cluster, now| cluster.failover(now, kind));
                }
            }
            Event::Paused { to, incarnation } => {
                if self.runs(to, incarnation) {
                    let offset = self.members[to].data.offset();
                    self.with_node(to, |cluster, now| cluster.handle_writes_paused(now, offset));
                }
            }
        }
    }
}

/// Returns the `index`th of `count` equal parts of all slots.
pub fn share(index: usize, count: usize) -> Vec<Slot> {
    let bound = |part: usize| (usize::from(SLOTS) * part / count) as u16;
    (bound(index)..bound(index + 1)).filter_map(Slot::new).collect()
}
