//! The hosts of a cluster: runs their nodes, keeps the list of their troubles, and sees which node leads each shard.
//!
//! Only a host that something has woken gets a turn, so that hundreds of nodes cost no more than their own work.

use super::layout::Layout;
use super::seconds;
use crate::fleet::connection::Connection;
use crate::fleet::host::Host;
use crate::fleet::{SECOND_US, Summary};
use replication::sync::{CopyName, Lasts};
use runtime::control::{Durability, read_file, replace_file};
use runtime::simulated::{Crash, Ending, HostId, World};
use slot::slot_of;
use state::facts::Scale;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The writer of host `n` is on the host with the number `WRITERS + n`, which no fault concerns.
const WRITERS: usize = 2_048;
/// How long a node waits for a connection at most, microseconds. The simulated network does not repeat a lost SYN.
const CONNECT_US: u64 = 5 * SECOND_US;
/// The duration of a trouble that only [`Site::repair`] ends.
pub(super) const LASTING: u64 = u64::MAX;

/// What can be wrong with a host. The numbers are other hosts, or microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    Killed,
    PowerLoss,
    /// The node has got SIGTERM. It is killed if it still runs at the end.
    Stopping,
    /// Nobody starts the node if it is down.
    Unattended,
    Paused,
    Isolated,
    CutFrom(usize),
    SlowTo(usize, u64),
    /// A cut from one host or from all is over, but an attempt to connect may still hang.
    Reconnecting(Option<usize>),
    StalledDisk,
    FullDisk,
    SlowDisk(u64),
    /// Each fsync takes so much longer.
    SlowFsyncs(u64),
    /// A load of the next process does not end.
    SlowLoad,
}

/// The role of a node, as its clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// The node is down, or has not loaded its files.
    Absent,
    Primary,
    /// The node has no slots. If it follows the owner of a shard, this is that host.
    Replica(Option<usize>),
}

pub(super) enum Event {
    /// The writer of this host may have a reply.
    Reply { from: usize },
    /// A node has loaded its files.
    Loaded,
    /// A node begins to lead its shard: it was promoted, or it serves again after a restart.
    Leads { host: usize, is_promoted: bool },
}

pub(super) struct Node {
    host: Host,
    pub role: Role,
    pub shard: usize,
    /// When the process was started, or has last changed its shard.
    pub joined_us: u64,
    /// When its processes have ended.
    pub crashes_us: Vec<u64>,
    /// Whether this process has had a link to a primary, with all its data.
    pub has_synced: bool,
    /// The troubles of the host, each with the time of its end.
    troubles: BTreeMap<Trouble, u64>,
    /// Whether the node is down after an orderly stop, which has fsynced its files.
    has_stopped: bool,
    /// Whether the node had no slots when it was seen last.
    was_replica: bool,
    /// Whether this process has led its shard.
    has_led: bool,
    routing_version: u64,
    /// Whether the cluster is up for the node, and how many members of an in-sync set it knows.
    outlook: (bool, usize),
}

impl Node {
    pub fn has(&self, is: impl Fn(Trouble) -> bool) -> bool {
        self.troubles.keys().any(|&trouble| is(trouble))
    }

    pub fn is_up(&self) -> bool {
        self.host.is_up()
    }

    /// Returns whether the node has loaded its files, and is not paused.
    pub fn runs(&self) -> bool {
        self.role != Role::Absent && !self.has(|it| it == Trouble::Paused)
    }

    pub fn loads(&self) -> bool {
        self.is_up() && self.role == Role::Absent
    }

    pub fn has_slow_fsyncs(&self) -> bool {
        self.has(|it| matches!(it, Trouble::SlowFsyncs(_)))
    }

    /// Returns whether an fsync takes longer than so many microseconds.
    pub fn fsyncs_take_over(&self, most_us: u64) -> bool {
        self.has(|it| matches!(it, Trouble::SlowFsyncs(us) if us > most_us))
    }

    pub fn has_sick_disk(&self) -> bool {
        self.has(|it| matches!(it, Trouble::StalledDisk | Trouble::FullDisk))
    }

    /// Returns whether the node runs, and has no trouble but a slow disk.
    pub fn is_sound(&self) -> bool {
        self.runs() && !self.has(|it| !matches!(it, Trouble::SlowDisk(_)))
    }

    fn has_bad_way_to(&self, other: usize) -> bool {
        self.has(|trouble| match trouble {
            Trouble::Isolated | Trouble::Reconnecting(None) => true,
            Trouble::CutFrom(host) | Trouble::SlowTo(host, _) | Trouble::Reconnecting(Some(host)) => {
                host == other
            }
            _ => false,
        })
    }
}

pub(super) struct Site {
    world: World,
    /// A world without hosts, which draws the faults. So a seed keeps its faults when a change makes the nodes draw other numbers.
    dice: World,
    pub layout: Layout,
    pub nodes: Vec<Node>,
    /// The host that has last begun to lead each shard.
    pub leaders: Vec<usize>,
    /// With sync commit, the record that a leader of each shard has shown last.
    records: Vec<cluster::SyncStatus>,
    /// The names of the copies that a power loss has ended, because their AOF is not fsynced for each write.
    ended_copies: BTreeSet<u64>,
    /// When anything has happened to a node of the first shard that the story tells.
    pub steps_us: Vec<u64>,
    /// The key of each shard to which the writers append.
    pub keys: Vec<String>,
    /// When a trouble has last begun or ended, or an operator has sent a command.
    pub disturbed_us: u64,
    pub summary: Summary,
    /// When a core of each host wants its next turn.
    deadlines_us: Vec<u64>,
    /// The hosts that get a turn before the time moves.
    due: BTreeSet<usize>,
    /// The connections of the operator, who reads no replies.
    operators: Vec<Connection>,
    story: Vec<String>,
}

impl Site {
    pub fn new(world: World, layout: Layout) -> Site {
        let names: Vec<String> =
            (0..layout.homes.len()).map(|host| format!("{:016x}{host:024}", world.random())).collect();
        let node = |(number, &shard): (usize, &usize)| {
            let host = Host::new(world.add_host());
            let text = layout.nodes_conf(number, &names);
            let save = || replace_file(Path::new("nodes.conf"), text.as_bytes(), Durability::PowerLoss);
            if !layout.newcomers.contains(&number) {
                world.on(host.id, save).expect("the disk works");
            }
            Node {
                host,
                role: Role::Absent,
                shard,
                joined_us: 0,
                crashes_us: Vec::new(),
                has_synced: false,
                troubles: BTreeMap::new(),
                has_stopped: false,
                was_replica: number != shard || layout.newcomers.contains(&number),
                has_led: false,
                routing_version: 0,
                outlook: (false, 0),
            }
        };
        Site {
            dice: World::new(world.random()),
            nodes: layout.homes.iter().enumerate().map(node).collect(),
            leaders: (0..layout.shards).collect(),
            records: vec![Default::default(); layout.shards],
            ended_copies: BTreeSet::new(),
            steps_us: Vec::new(),
            keys: (0..layout.shards).map(|shard| layout.key("tokens:", shard)).collect(),
            disturbed_us: world.now_us(),
            summary: Summary::default(),
            deadlines_us: vec![u64::MAX; names.len()],
            due: BTreeSet::new(),
            operators: Vec::new(),
            story: vec![format!("{layout:?}")],
            world,
            layout,
        }
    }

    pub fn now_us(&self) -> u64 {
        self.world.now_us()
    }

    pub fn random(&self, bound: u64) -> u64 {
        self.dice.random_below(bound)
    }

    pub fn name(&self, host: usize) -> String {
        self.nodes[host].host.name.clone()
    }

    pub fn members(&self, shard: usize) -> impl Iterator<Item = usize> + '_ {
        let is_member =
            move |&host: &usize| self.nodes[host].shard == shard && self.layout.witness != Some(host);
        (0..self.nodes.len()).filter(is_member)
    }

    /// Returns whether sync commit allows a node to lead its shard, or is off.
    pub fn may_lead(&self, host: usize) -> bool {
        let node = &self.nodes[host];
        let is_it = |member: &cluster::Member| {
            member.node.to_string() == node.host.name && !self.ended_copies.contains(&member.copy)
        };
        !self.layout.has_sync_commit() || self.records[node.shard].members.iter().any(is_it)
    }

    /// Returns whether sync commit has begun in the shard of a host, or is not wanted.
    pub fn has_record(&self, host: usize) -> bool {
        !self.layout.has_sync_commit() || !self.records[self.nodes[host].shard].members.is_empty()
    }

    /// Returns whether power losses have ended the copies of all members of a shard.
    pub fn has_lost_all_members(&self, shard: usize) -> bool {
        let members = &self.records[shard].members;
        !members.is_empty() && members.iter().all(|member| self.ended_copies.contains(&member.copy))
    }

    /// Returns the highest epoch that a node has stored. Each election takes a new one.
    pub fn epoch(&self) -> u64 {
        let of_host = |host| {
            let text = self.file(host, "nodes.conf")?;
            text.split_once("vars currentEpoch ")?.1.split(' ').next()?.parse().ok()
        };
        (0..self.nodes.len()).filter_map(of_host).max().unwrap_or(0)
    }

    fn file(&self, host: usize, name: &str) -> Option<String> {
        String::from_utf8(self.world.on(HostId(host), || read_file(Path::new(name))).ok()?).ok()
    }

    /// Returns whether something is true of a majority of the voters. With one or two shards all nodes vote, and otherwise
    /// the leaders.
    pub fn most_voters(&self, are: impl Fn(usize) -> bool) -> bool {
        match self.layout.shards {
            1 | 2 => 2 * (0..self.nodes.len()).filter(|&host| are(host)).count() > self.nodes.len(),
            shards => 2 * self.leaders.iter().filter(|&&host| are(host)).count() > shards,
        }
    }

    /// Does the same as [`Site::most_voters`], and also counts the voters that each record of sync commit names. They may be former primaries.
    pub fn most_of_all_voters(&self, are: impl Fn(usize) -> bool) -> bool {
        let is = |id: &&cluster::NodeId| {
            (0..self.nodes.len()).any(|host| are(host) && self.nodes[host].host.name == id.to_string())
        };
        let has_most = |voters: &[cluster::NodeId]| {
            voters.is_empty() || 2 * voters.iter().filter(is).count() > voters.len()
        };
        self.most_voters(&are) && self.records.iter().all(|record| has_most(&record.voters))
    }

    /// Returns whether a node runs, and the network works between it and a majority of the voters.
    pub fn reaches_voters(&self, host: usize) -> bool {
        let is_bad =
            |voter: usize| self.nodes[host].has_bad_way_to(voter) || self.nodes[voter].has_bad_way_to(host);
        self.nodes[host].runs() && self.most_voters(|voter| voter == host || !is_bad(voter))
    }

    /// Returns whether a trouble is going to end by itself.
    pub fn has_passing_troubles(&self) -> bool {
        self.nodes.iter().flat_map(|node| node.troubles.values()).any(|&end_us| end_us != LASTING)
    }

    /// Returns the tokens of its shard that a node has in memory.
    pub fn copy_of(&self, host: usize) -> Vec<u8> {
        self.nodes[host].host.string(&self.keys[self.nodes[host].shard])
    }

    /// Returns whether [`Site::copy_of`] would miss a key, because that is on its way from one core to another.
    pub fn has_key_between_cores(&self) -> bool {
        self.nodes.iter().any(|node| node.host.is_between_cores(&self.keys[node.shard]))
    }

    /// Connects the writer of a host. Its replies are told by [`Event::Reply`].
    pub fn connect_writer(&self, host: usize) -> Option<Connection> {
        Connection::open(&self.world, Some(HostId(WRITERS + host)), self.nodes[host].host.address())
    }

    pub fn connect_operator(&self, host: usize) -> Option<Connection> {
        Connection::open(&self.world, None, self.nodes[host].host.address())
    }

    /// Keeps a connection open until the run ends.
    pub fn keep_open(&mut self, connection: Connection) {
        self.operators.push(connection);
    }

    /// Sends a command to a node, unless that does not run.
    pub fn send(&mut self, host: usize, command: &[&str]) {
        if self.nodes[host].runs() {
            self.send_if_up(host, command);
        }
    }

    fn send_if_up(&mut self, host: usize, command: &[&str]) {
        if let Some(mut connection) = self.connect_operator(host) {
            connection.send(command);
            self.keep_open(connection);
            let shown: Vec<String> = command.iter().map(|argument| format!("{argument:.40}")).collect();
            self.disturb(host, format!("gets {}", shown.join(" ")));
        }
    }

    pub fn log(&mut self, host: usize, what: String) {
        if self.nodes[host].shard == 0 {
            self.steps_us.push(self.now_us());
        }
        self.story.push(format!("{:>10} host {host} {what}", seconds(self.now_us())));
    }

    fn disturb(&mut self, host: usize, what: String) {
        self.disturbed_us = self.now_us();
        self.due.insert(host);
        self.log(host, what);
    }

    /// Gives a host a trouble for so many microseconds, unless it has that trouble or is down.
    pub fn afflict(&mut self, host: usize, trouble: Trouble, us: u64) {
        if self.nodes[host].host.is_up() && !self.nodes[host].has(|it| it == trouble) {
            self.summary.faults += 1;
            self.begin(host, trouble, us);
        }
    }

    /// Gives a host a trouble for so many microseconds from now, even if it is down.
    pub fn begin(&mut self, host: usize, trouble: Trouble, us: u64) {
        self.disturb(host, format!("begins {trouble:?}"));
        let (world, node, id) = (&self.world, &mut self.nodes[host], HostId(host));
        node.troubles.insert(trouble, world.now_us().saturating_add(us));
        match trouble {
            Trouble::Killed => self.crash(host, Crash::Killed),
            Trouble::PowerLoss => self.crash(host, Crash::PowerLoss),
            Trouble::Stopping => node.host.process.iter().for_each(|it| world.on(id, || it.terminate())),
            Trouble::Paused => node.host.process.iter_mut().for_each(|it| it.pause(world)),
            Trouble::Isolated | Trouble::CutFrom(_) => self.set_cuts(host),
            Trouble::SlowTo(other, most_us) => world.set_latency(id, HostId(other), Some(most_us)),
            Trouble::Reconnecting(_) | Trouble::Unattended | Trouble::SlowLoad => {}
            Trouble::StalledDisk => world.stall_disk(id, us),
            Trouble::FullDisk => world.set_disk_full(id, true),
            Trouble::SlowDisk(most_us) => world.set_disk_latency(id, Some(most_us)),
            Trouble::SlowFsyncs(each_us) => world.set_fsync_time(id, each_us),
        }
    }

    fn end(&mut self, host: usize, trouble: Trouble) {
        self.disturb(host, format!("ends {trouble:?}"));
        let (world, node, id) = (&self.world, &mut self.nodes[host], HostId(host));
        node.troubles.remove(&trouble);
        match trouble {
            Trouble::Killed | Trouble::PowerLoss | Trouble::Unattended => {}
            Trouble::Reconnecting(_) | Trouble::StalledDisk => {}
            Trouble::Stopping => self.crash(host, Crash::Killed),
            Trouble::Paused => node.host.process.iter_mut().for_each(|it| it.resume(world)),
            Trouble::Isolated => self.reconnect(host, None),
            Trouble::CutFrom(other) => self.reconnect(host, Some(other)),
            Trouble::SlowTo(other, most_us) => {
                world.set_latency(id, HostId(other), None);
                self.begin(host, Trouble::Reconnecting(Some(other)), most_us);
            }
            Trouble::FullDisk => world.set_disk_full(id, false),
            Trouble::SlowDisk(_) => world.set_disk_latency(id, None),
            Trouble::SlowFsyncs(_) => world.set_fsync_time(id, 0),
            Trouble::SlowLoad => self.send_if_up(host, &["CONFIG", "SET", "key-load-delay", "0"]),
        }
    }

    /// Ends the troubles whose time is over, and starts the nodes that can start.
    pub fn end_due_troubles(&mut self) -> Result<(), String> {
        let now_us = self.now_us();
        for host in 0..self.nodes.len() {
            while let Some((&trouble, _)) = self.nodes[host].troubles.iter().find(|&(_, &us)| us <= now_us) {
                self.end(host, trouble);
            }
        }
        self.start_all()
    }

    /// Lets all lasting troubles end within a second.
    pub fn repair(&mut self) {
        let ends_us = self.nodes.iter_mut().flat_map(|node| node.troubles.values_mut());
        for end_us in ends_us.filter(|end_us| **end_us == LASTING) {
            *end_us = self.world.now_us() + self.dice.random_below(SECOND_US);
        }
    }

    fn reconnect(&mut self, host: usize, to: Option<usize>) {
        self.set_cuts(host);
        self.begin(host, Trouble::Reconnecting(to), self.layout.node_timeout_us.min(CONNECT_US));
    }

    fn set_cuts(&self, host: usize) {
        let cuts = |one: usize, other| {
            self.nodes[one].has(|it| it == Trouble::Isolated || it == Trouble::CutFrom(other))
        };
        for other in (0..self.nodes.len()).filter(|&other| other != host) {
            let is_cut = cuts(host, other) || cuts(other, host);
            self.world.set_cut(HostId(host), HostId(other), is_cut);
            self.world.set_cut(HostId(other), HostId(host), is_cut);
        }
    }

    fn crash(&mut self, host: usize, how: Crash) {
        if how == Crash::PowerLoss && !self.layout.fsyncs_always() && !self.nodes[host].has_stopped {
            let node = &self.nodes[host].host;
            let members = self.records.iter().flat_map(|record| &record.members);
            let listed = members.filter(|it| it.node.to_string() == node.name).map(|it| it.copy);
            // A node that is about to stop, or has just started after that, acknowledges only what it has fsynced.
            let stored = self.file(host, "nodes.conf.copy").and_then(|text| CopyName::parse(text.as_bytes()));
            let lasting = stored.filter(|it| !matches!(it.lasts, Lasts::Written { .. })).map(|it| it.name);
            let copies = listed.chain(node.routing().and_then(|map| map.sync.copy));
            self.ended_copies.extend(copies.filter(|&copy| Some(copy) != lasting));
        }
        let node = &mut self.nodes[host];
        node.host.crash(&self.world, how);
        (node.role, node.has_led, node.has_synced) = (Role::Absent, false, false);
        node.crashes_us.push(self.world.now_us());
        node.troubles.retain(|trouble, _| !matches!(trouble, Trouble::Paused | Trouble::Stopping));
    }

    /// Starts each node that is down, unless it is to stay down or its disk is sick.
    pub fn start_all(&mut self) -> Result<(), String> {
        for host in 0..self.nodes.len() {
            let node = &mut self.nodes[host];
            let stays_down =
                node.has(|it| matches!(it, Trouble::Killed | Trouble::PowerLoss | Trouble::Unattended));
            if node.host.is_up() || stays_down || node.has_sick_disk() {
                continue;
            }
            let loads_slowly = node.has(|it| it == Trouble::SlowLoad);
            let config = |cores| self.layout.config(HostId(host), cores, loads_slowly);
            let started = node.host.start_with(&self.world, config, Scale::default());
            let cores = started.map_err(|why| format!("the node cannot start: {why} (host {host})"))?;
            (node.joined_us, node.has_stopped) = (self.world.now_us(), false);
            self.summary.starts_with_cores += u64::from(cores > 1);
            self.disturb(host, format!("starts with {cores} cores"));
        }
        Ok(())
    }

    /// Runs the nodes until the next event, or else until `end_us`.
    pub fn run_until(&mut self, end_us: u64) -> Result<Option<Event>, String> {
        while self.now_us() < end_us {
            while let Some(host) = self.due.pop_first().or_else(|| self.world.take_woken().map(|id| id.0)) {
                let event = match host < self.nodes.len() {
                    true => self.run_host(host)?,
                    false => host.checked_sub(WRITERS).map(|from| Event::Reply { from }),
                };
                if event.is_some() {
                    return Ok(event);
                }
            }
            let next_us = self.deadlines_us.iter().copied().fold(end_us, u64::min);
            self.world.advance(next_us.max(self.now_us() + 1));
            let now_us = self.now_us();
            if now_us >= next_us {
                self.due.extend((0..self.nodes.len()).filter(|&host| self.deadlines_us[host] <= now_us));
            }
        }
        Ok(None)
    }

    /// Runs a host until it rests. A node that has ended is started again soon, as by a supervisor.
    fn run_host(&mut self, host: usize) -> Result<Option<Event>, String> {
        let (world, node) = (&self.world, &mut self.nodes[host]);
        let mut has_had_turn = false;
        let rests = (0..1_000_000).any(|_| {
            let (task, turn) = (world.run_task_of(HostId(host)), node.host.turn(world));
            has_had_turn |= turn;
            !task && !turn
        });
        if !rests {
            return Err(format!("host {host} does not come to rest within an instant"));
        }
        self.deadlines_us[host] = node.host.deadline_us().unwrap_or(u64::MAX);
        let why = match world.ending(HostId(host)) {
            Some(Ending::Panic(message)) => return Err(format!("a task panics: {message} (host {host})")),
            Some(_) => Some("it exits".to_owned()),
            None => node.host.process.as_ref().and_then(|process| process.stop_reason()),
        };
        let Some(why) = why else {
            if !has_had_turn {
                return Ok(None);
            }
            self.look_at_link(host);
            self.look_at_record(host)?;
            return Ok(self.look_at(host));
        };
        if !node.host.has_met_disk_fault(world) && !node.has(|it| it == Trouble::Stopping) {
            return Err(format!("a node whose disk works gives up: {why} (host {host})"));
        }
        node.has_stopped = !node.host.has_met_disk_fault(world);
        self.log(host, format!("stops: {why}"));
        self.begin(host, Trouble::Killed, self.world.random_below(2 * SECOND_US));
        Ok(None)
    }

    /// Notes the first sync of a new node.
    fn look_at_link(&mut self, host: usize) {
        let node = &mut self.nodes[host];
        let is_up = |core: &node::Core| core.facts().replication.link_up;
        if self.layout.newcomers.contains(&host)
            && !node.has_synced
            && node.host.process.iter().any(|it| it.any_core(is_up))
        {
            node.has_synced = true;
            self.log(host, "has synced".to_owned());
        }
    }

    /// Notes the record that a leader shows. Fails if it has a new member that would be none after a restart.
    fn look_at_record(&mut self, host: usize) -> Result<(), String> {
        let Some(map) = self.nodes[host].host.routing().filter(|map| map.sync.leads) else { return Ok(()) };
        let owns = |key: &String| map.mine.contains(slot_of(key.as_bytes()));
        let Some(shard) = self.keys.iter().position(owns) else { return Ok(()) };
        if map.sync.term < self.records[shard].term || map.sync == self.records[shard] {
            return Ok(());
        }
        let former = std::mem::replace(&mut self.records[shard], map.sync.clone());
        for member in map.sync.members.iter().filter(|member| !former.members.contains(member)) {
            let is_sound = |node: &Node| {
                // A disk may fill while the record changes.
                node.host.name == member.node.to_string()
                    && !node.host.has_met_disk_fault(&self.world)
                    && !self.ended_copies.contains(&member.copy)
            };
            let Some(joiner) = self.nodes.iter().position(is_sound) else { continue };
            let name = format!("name {}\n", member.copy);
            if !self.file(joiner, "nodes.conf.copy").is_some_and(|text| text.contains(&name)) {
                return Err(format!("host {joiner} becomes a member before its AOF could bring it back"));
            }
        }
        Ok(())
    }

    /// Notes the role that a node shows to its clients.
    fn look_at(&mut self, host: usize) -> Option<Event> {
        let node = &self.nodes[host];
        let (map, was_absent) = (node.host.routing()?, node.role == Role::Absent);
        let is_loading = || node.host.process.iter().any(|it| it.any_core(node::Core::is_loading));
        let has_news = if was_absent { !is_loading() } else { map.version != node.routing_version };
        if !has_news && (node.role != Role::Primary || self.leaders[node.shard] == host) {
            return None;
        }
        let slots = || self.keys.iter().map(|key| slot_of(key.as_bytes()));
        let followed = map.primary.and_then(|index| {
            let name = map.nodes[usize::from(index)].id.to_string();
            self.nodes.iter().position(|other| other.host.name == name)
        });
        let (role, shard) = match slots().position(|slot| map.mine.contains(slot)) {
            Some(shard) => (Role::Primary, shard),
            None => {
                (Role::Replica(followed), slots().position(|slot| map.replicates(slot)).unwrap_or(node.shard))
            }
        };
        let leader = self.leaders[shard];
        // A winner holds writes until its role is on disk. If it ends before that, it has never led.
        let is_promoted = role == Role::Primary && node.was_replica && !map.holds_writes;
        // A primary also leads again when its successor has given up.
        let is_next = if leader == host { !node.has_led } else { self.nodes[leader].was_replica };
        let leads = is_promoted || role == Role::Primary && is_next && map.state == cluster::ClusterState::Ok;
        if leads || (role, shard) != (node.role, node.shard) {
            let (bytes, verb) =
                (node.host.length_of(&self.keys[shard]), if leads { "leads as" } else { "is" });
            self.log(host, format!("{verb} {role:?} in shard {shard}, with {bytes} bytes"));
        }
        let outlook @ (is_up, members) = (map.state == cluster::ClusterState::Ok, map.sync.members.len());
        if std::mem::replace(&mut self.nodes[host].outlook, outlook) != outlook && shard == 0 {
            let state = if is_up { "up" } else { "down" };
            self.log(host, format!("sees the cluster {state}, and {members} members"));
        }
        let node = &mut self.nodes[host];
        if shard != node.shard {
            node.joined_us = self.world.now_us();
        }
        (node.role, node.shard, node.routing_version) = (role, shard, map.version);
        node.was_replica = role != Role::Primary || node.was_replica && !leads;
        if !leads {
            return was_absent.then_some(Event::Loaded);
        }
        (node.has_led, self.leaders[shard]) = (true, host);
        self.summary.failovers += u64::from(is_promoted);
        Some(Event::Leads { host, is_promoted })
    }

    /// Ends all nodes, and returns what has happened to them.
    pub fn finish(mut self) -> String {
        self.nodes.iter_mut().for_each(|node| node.host.crash(&self.world, Crash::Killed));
        self.story.join("\n")
    }
}
