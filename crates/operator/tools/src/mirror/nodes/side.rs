//! The source or the target: a single server, the primary of some Sentinels, or the primaries of a cluster.
//!
//! 1. A *survey* asks each primary what it is and which slots it has. Only a survey opens connections, so no command reaches a
//!    process that has restarted unnoticed.
//! 2. After a broken connection, a redirect or the like, the side is in *trouble*, and takes no commands until a survey succeeds.

use super::hosts::Hosts;
use super::{Info, Url};
use crate::client::{ANSWER_WITHIN, Address, Client};
use crate::error_codes::{LOST, NO_DATABASE, concerns_node};
use crate::filter::Filter;
use crate::members::{self, Primary, ranges};
use crate::mirror::fault::{Fault, Step};
use crate::mirror::territory;
use crate::pipeline::{Nodes, Pipeline};
use crate::restore::abilities::{Formats, Limits, setting};
use crate::terminal::printable;
use resp::{Response, write_command};
use slot::{SLOT_COUNT, Slot, SlotSet};
use std::collections::{BTreeMap, VecDeque};
use std::error::Error;
use std::time::Duration;

/// How long a survey waits for a node. A frozen primary is replaced meanwhile.
pub(super) const SURVEY_WITHIN: Duration = Duration::from_secs(5);
pub const SOURCE: &str = "source";
pub const TARGET: &str = "target";
/// The names of connections in CLIENT LIST.
const WRITER: &str = "ringslot-mirror";
const READER: &str = "ringslot-mirror-reader";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Reading,
    Writing,
}

/// A primary, as the last survey has seen it.
pub struct Node {
    /// The name of its process, which changes at a restart.
    pub id: String,
    pub address: Address,
    pub slots: SlotSet,
    pub info: Info,
    pub keys: u64,
    pub formats: Formats,
    pub limits: Limits,
    pub is_ringslot: bool,
    /// Whether the node has PEXPIRETIME.
    pub tells_expiry: bool,
    /// Whether a command may have keys of several slots.
    pub crosses_slots: bool,
    /// Whether the node has a `ts-compaction-policy`, so that a sample for a missing series makes further keys.
    pub compacts_new_series: bool,
}

struct Connection {
    /// Between two pipelines, database 0 is selected.
    client: Client,
    /// The highest database that the node is known to have.
    highest_database: u64,
    limits: Limits,
    crosses_slots: bool,
    compacts_new_series: bool,
    is_only_writer: bool,
}

/// What has happened between two surveys.
pub struct Changes {
    /// The slots that may have lost writes, because their primary has restarted or was replaced.
    pub lost: SlotSet,
    /// Whether commands may have run in a wrong database, in some of these slots.
    pub is_spoiled: bool,
    /// The slots that have moved, or are moving.
    pub moved: SlotSet,
    /// A node that has evicted keys.
    pub evicting: Option<Address>,
}

pub struct Side {
    /// [`SOURCE`] or [`TARGET`].
    pub name: &'static str,
    pub url: Url,
    pub filter: Filter,
    purpose: Purpose,
    hosts: Hosts,
    /// The node or Sentinel that is asked for the primaries, and the addresses that are tried in turn if it fails.
    guide: Option<Client>,
    guides: VecDeque<Address>,
    connections: BTreeMap<Address, Connection>,
    nodes: Vec<Node>,
    /// The index of each slot's node.
    homes: Vec<usize>,
    moving: SlotSet,
    /// Slots in which commands may have run in a wrong database.
    spoiled: SlotSet,
    trouble: Option<String>,
}

impl Side {
    /// Returns a side that awaits its first survey. Fails if no host of the URL lets the user in, or if its hosts have different data.
    pub fn open(name: &'static str, url: Url, purpose: Purpose, filter: &Filter) -> Step<Side> {
        let hosts = Hosts::ask(name, &url)?;
        let mut guides: VecDeque<Address> = hosts.members.iter().cloned().collect();
        if url.sentinel.is_some() {
            guides.extend(url.seeds.iter().filter(|seed| !hosts.members.contains(seed)).cloned());
        }
        Ok(Side {
            name,
            purpose,
            hosts,
            guide: None,
            guides,
            url,
            filter: filter.clone(),
            connections: BTreeMap::new(),
            nodes: Vec::new(),
            homes: vec![0; SLOT_COUNT],
            moving: SlotSet::new(),
            spoiled: SlotSet::new(),
            trouble: Some("connecting".into()),
        })
    }

    pub fn is_cluster(&self) -> bool {
        self.hosts.is_cluster
    }

    /// Returns whether a key of the source is the mirror's business.
    pub fn takes(&self, database: u64, name: &[u8]) -> bool {
        territory::takes(&self.filter, database, name)
    }

    /// Returns the number that a database of the source has on this side.
    pub fn database(&self, of_source: u64) -> u64 {
        if self.name == TARGET { self.filter.target_database(of_source) } else { of_source }
    }

    /// Returns the number that a database of this side has in the source, unless the filter leaves it out.
    pub fn source_database(&self, own: u64) -> Option<u64> {
        if self.name == TARGET {
            self.filter.source_database(own)
        } else {
            self.filter.takes_database(own).then_some(own)
        }
    }

    /// Returns the name of the connections that write. Mirrors of other keys have other names.
    fn writer_name(&self) -> String {
        territory::tag(&self.filter).map_or(WRITER.into(), |tag| format!("{WRITER}-{tag}"))
    }

    /// Returns the tags of the mirrors with filters that are writing to a node. There are none where CLIENT is not allowed.
    pub fn writing_tags(&mut self, node: usize, of_user: Option<&str>) -> Vec<String> {
        let command =
            ["CLIENT", "LIST"].into_iter().chain(of_user.into_iter().flat_map(|user| ["USER", user]));
        let Response::Text(list) = self.call(node, 0, &Vec::from_iter(command)) else { return Vec::new() };
        let list = String::from_utf8_lossy(&list);
        let names =
            list.split(' ').filter_map(|field| field.strip_prefix("name=")).filter(|name| *name != READER);
        names.filter_map(|name| name.strip_prefix(WRITER)?.strip_prefix('-')).map(String::from).collect()
    }

    /// Returns whether the side is a server outside of a cluster, and without Sentinels.
    fn is_single(&self) -> bool {
        !self.is_cluster() && self.url.sentinel.is_none()
    }

    /// Returns why nothing is known of some hosts of the URL.
    pub fn unknown_hosts(&self) -> &[String] {
        &self.hosts.unknown
    }

    /// Fails if a host that does not answer may be an independent server. A cluster and Sentinels name all of their nodes themselves.
    pub fn refuse_unknown_hosts(&self) -> Step {
        match self.hosts.unknown.first().filter(|_| self.is_single()) {
            Some(why) => Err(Fault::Passing(format!(
                "The {}: {why}. That host may have other keys. If it has none, take it out of the URL.",
                self.name
            ))),
            None => Ok(()),
        }
    }

    /// Fails if a host of the URL has turned out to have other data.
    pub fn check_hosts(&self) -> Step {
        if !self.hosts.unknown.is_empty() || self.is_single() && self.url.seeds.len() > 1 {
            Hosts::ask(self.name, &self.url)?;
        }
        Ok(())
    }

    /// Returns how many keys the primaries have evicted since their start.
    pub fn evicted_keys(&self) -> u64 {
        self.nodes.iter().map(|node| node.info.number("evicted_keys")).fold(0, u64::saturating_add)
    }

    /// Returns the primaries. Their indexes hold until the next survey.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the indexes of the primaries that have slots.
    pub fn serving(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|&node| !self.nodes[node].slots.is_empty()).collect()
    }

    /// Returns the index of a slot's primary.
    pub fn home(&self, slot: Slot) -> usize {
        self.homes[slot.index()]
    }

    /// Returns the slots that are moving key by key.
    pub fn moving(&self) -> &SlotSet {
        &self.moving
    }

    /// Returns the number of keys in all databases.
    pub fn keys(&self) -> u64 {
        self.nodes.iter().map(|node| node.keys).fold(0, u64::saturating_add)
    }

    pub fn trouble(&self) -> Option<&str> {
        self.trouble.as_deref()
    }

    /// Lets the side take no commands until the next survey.
    pub fn set_trouble(&mut self, why: &str) {
        self.trouble.get_or_insert_with(|| why.to_owned());
    }

    /// Closes the connection to a node.
    pub fn disconnect(&mut self, node: usize, why: &str) {
        self.connections.remove(&self.nodes[node].address);
        self.set_trouble(why);
    }

    fn connection(&mut self, node: usize) -> Option<&mut Connection> {
        self.connections.get_mut(&self.nodes[node].address)
    }

    /// Returns the connection to a node, unless the side is in trouble. The caller leaves database 0 selected.
    pub fn client(&mut self, node: usize) -> Option<&mut Client> {
        let is_well = self.trouble.is_none();
        self.connection(node).filter(|_| is_well).map(|connection| &mut connection.client)
    }

    /// Sends one command, and returns its reply.
    pub fn call<A: AsRef<[u8]>>(&mut self, node: usize, database: u64, args: &[A]) -> Response {
        let (mut pipeline, mut answer) = (Pipeline::default(), Response::Null);
        write_command(pipeline.push(node, database, ()), args);
        pipeline.run(self, |(), reply| answer = reply);
        answer
    }

    /// Does the same, and fails if the reply is an error.
    pub fn ask<A: AsRef<[u8]>>(&mut self, node: usize, database: u64, args: &[A]) -> Step<Response> {
        match self.call(node, database, args) {
            Response::Error(error) => {
                let (address, command) = (&self.nodes[node].address, printable(args[0].as_ref()));
                Err(Fault::of_reply(format!("{command} fails at {address} of the {}", self.name), &error))
            }
            reply => Ok(reply),
        }
    }

    /// Fails if the two sides share a primary.
    pub fn refuse_same(&self, other: &Side) -> Step {
        match self.nodes.iter().find(|node| other.nodes.iter().any(|other| other.id == node.id)) {
            Some(node) => Err(Fault::Fatal(format!(
                "The source and the target are the same: both have {}.",
                node.address
            ))),
            None => Ok(()),
        }
    }

    /// Returns whether an atomic migration is under way, of which CLUSTER NODES shows nothing. Redis and Valkey are asked differently.
    pub fn is_migrating(&mut self) -> bool {
        const ENDS: [&[u8]; 5] = [b"completed", b"success", b"failed", b"canceled", b"cancelled"];
        let is_active = |field: &[Response]| matches!(field, [Response::Text(name), Response::Text(state)] if name == b"state" && !ENDS.contains(&&state[..]));
        let questions: [&[&str]; 2] =
            [&["CLUSTER", "MIGRATION", "STATUS", "ALL"], &["CLUSTER", "GETSLOTMIGRATIONS"]];
        (0..self.nodes.len()).any(|node| {
            questions.iter().any(|question| {
                let Response::Array(jobs) = self.call(node, 0, question) else { return false };
                jobs.iter()
                    .any(|job| matches!(job, Response::Array(fields) if fields.chunks(2).any(is_active)))
            })
        })
    }

    /// Waits until the connected replicas have what was written, so that a failover does not lose it.
    pub fn await_replicas(&mut self) -> Step {
        for node in self.serving() {
            let replicas = self.nodes[node].info.replica_offsets().count() as i64;
            if matches!(self.call(node, 0, &["WAIT", &replicas.to_string(), "1000"]), Response::Integer(count) if count < replicas)
            {
                return Err(Fault::Passing(format!("a replica of {} is behind", self.nodes[node].address)));
            }
        }
        Ok(())
    }

    /// Closes the connections of earlier runs, and broken ones of this run, whose commands may still be on their way. Does nothing
    /// where CLIENT is not allowed.
    pub fn close_other_writers(&mut self) -> Step {
        let mut connections = std::mem::take(&mut self.connections);
        for connection in connections.values_mut().filter(|connection| !connection.is_only_writer) {
            let client = &mut connection.client;
            let replies = (client.try_call(&["CLIENT", "ID"])?, client.try_call(&["CLIENT", "LIST"])?);
            if let (Response::Integer(own), Response::Text(list)) = replies {
                let (list, name) = (String::from_utf8_lossy(&list), format!(" name={} ", self.writer_name()));
                let writers = list.lines().filter(|line| line.contains(&name));
                let ids = writers.filter_map(|line| line.strip_prefix("id=")?.split(' ').next());
                for id in ids.filter(|id| id.parse() != Ok(own)) {
                    client.try_call(&["CLIENT", "KILL", "ID", id])?;
                }
            }
            connection.is_only_writer = true;
        }
        self.connections = connections;
        Ok(())
    }

    /// Asks all primaries about themselves. Fails unless each slot has exactly one that works.
    pub fn survey(&mut self) -> Step<Changes> {
        let (nodes, moving) = self.ask_primaries().inspect_err(|fault| {
            self.trouble = Some(fault.to_string());
            // Replies may be unread, and the guide may be cut off from its cluster.
            self.connections.clear();
            self.guide = None;
            self.guides.rotate_left(1);
        })?;
        let mut changes = changes(&self.nodes, &nodes, [&self.moving, &moving]);
        changes.is_spoiled = !self.spoiled.is_empty();
        changes.lost.union_with(&std::mem::replace(&mut self.spoiled, SlotSet::new()));
        for (index, node) in nodes.iter().enumerate() {
            node.slots
                .ranges()
                .for_each(|(first, last)| self.homes[first.index()..=last.index()].fill(index));
        }
        self.connections.retain(|address, _| nodes.iter().any(|node| node.address == *address));
        (self.nodes, self.moving, self.trouble) = (nodes, moving, None);
        Ok(changes)
    }

    /// Returns the primaries, and the slots that move.
    fn ask_primaries(&mut self) -> Step<(Vec<Node>, SlotSet)> {
        let mut questions = Vec::new();
        // INFO comes first: a slot that the node has afterwards had not left at that offset.
        write_command(&mut questions, ["INFO"]);
        let (is_cluster, purpose) = (self.is_cluster(), self.purpose);
        if purpose == Purpose::Writing {
            write_command(&mut questions, ["INFO", "commandstats"]);
        }
        if is_cluster {
            write_command(&mut questions, ["CLUSTER", "INFO"]);
            write_command(&mut questions, ["CLUSTER", "NODES"]);
        }
        let addresses = self.ask_guide()?;
        for address in &addresses {
            self.connect(address)?.client.send(&questions)?;
        }
        let (mut nodes, mut moving, mut missing) = (Vec::new(), SlotSet::new(), SlotSet::full());
        for address in &addresses {
            let node = read_node(self.connect(address)?, is_cluster, purpose, &mut moving)?;
            if !node.slots.is_subset(&missing) {
                return Err(Fault::Passing(format!("{address} and another node claim the same slots")));
            }
            missing.difference_with(&node.slots);
            nodes.push(node);
        }
        match missing.is_empty() {
            true => Ok((nodes, moving)),
            false => Err(Fault::Passing(format!("no node serves the slots {}", ranges(&missing)))),
        }
    }

    /// Returns the addresses of the primaries.
    fn ask_guide(&mut self) -> Step<Vec<Address>> {
        let address = self.guides[0].clone();
        let login = match &self.url.sentinel {
            Some((_, login)) => login,
            None if self.is_cluster() => &self.url.login,
            None => return Ok(vec![self.single_primary()?]),
        };
        let guide = match &mut self.guide {
            Some(guide) => guide,
            none => none.insert(Client::connect_within(&address, login, SURVEY_WITHIN)?),
        };
        if let Some((name, _)) = &self.url.sentinel {
            let primary = ask_sentinel(guide, name)?;
            self.url.login.names().add_listed(primary.clone(), None);
            return Ok(vec![primary]);
        }
        let primaries = members::primaries(guide)?.unwrap_or_default();
        let replicas =
            primaries.iter().flat_map(|primary| primary.replicas.iter().map(|(_, address)| address));
        let known: Vec<_> =
            primaries.iter().map(|one| &one.address).chain(replicas).chain(&self.hosts.members).collect();
        self.guides.retain(|guide| *guide == address || known.contains(&guide));
        for other in known {
            if !self.guides.contains(other) {
                self.guides.push_back(other.clone());
            }
        }
        let mut addresses: Vec<_> =
            primaries.into_iter().filter(Primary::is_needed).map(|primary| primary.address).collect();
        addresses.sort();
        Ok(addresses)
    }

    /// Returns the host that is connected. Otherwise all hosts are asked, because another one may have been promoted.
    fn single_primary(&self) -> Step<Address> {
        match (self.connections.keys().next(), &self.url.seeds[..]) {
            (Some(address), _) | (None, [address]) => Ok(address.clone()),
            // After a failover, the old primary may be one for a while, too.
            _ => match Hosts::ask(self.name, &self.url) {
                Ok(mut hosts) => Ok(hosts.members.swap_remove(0)),
                Err(fault) => Err(Fault::Passing(fault.to_string())),
            },
        }
    }

    fn connect(&mut self, address: &Address) -> Step<&mut Connection> {
        if !self.connections.contains_key(address) {
            let mut client = Client::connect_within(address, &self.url.login, SURVEY_WITHIN)?;
            let writes = self.purpose == Purpose::Writing;
            client.try_call(&[
                "CLIENT",
                "SETNAME",
                &if writes { self.writer_name() } else { READER.into() },
            ])?;
            // With this name, the port of a core describes whole nodes.
            client.try_call(&["CLIENT", "SETINFO", "LIB-NAME", "ringslot"])?;
            // Reads must not change which keys are evicted.
            client.try_call(&["CLIENT", "NO-TOUCH", if writes { "OFF" } else { "ON" }])?;
            let limits = Limits::of_all([&mut client].into_iter())?;
            let crosses_slots = !self.is_cluster() || writes && may_cross_slots(&mut client)?;
            let compacts_new_series = writes
                && setting(&mut client, "ts-compaction-policy")?.is_some_and(|rules| !rules.is_empty());
            let connection = Connection {
                client,
                highest_database: 0,
                limits,
                crosses_slots,
                compacts_new_series,
                is_only_writer: false,
            };
            self.connections.insert(address.clone(), connection);
        }
        Ok(self.connections.get_mut(address).expect("the connection was just made"))
    }
}

impl Nodes for Side {
    /// Refuses in trouble, and if a SELECT would fail and leave the commands in another database.
    fn refusal(&mut self, node: usize, highest_database: u64) -> Result<Option<String>, Box<dyn Error>> {
        if let Some(why) = self.trouble() {
            return Ok(Some(format!("{LOST} {why}")));
        }
        let connection = self.connection(node).ok_or("not connected")?;
        if highest_database > connection.highest_database {
            match connection.client.try_call(&["SELECT", &highest_database.to_string()])? {
                Response::Error(error) if error.starts_with("ERR") => {
                    return Ok(Some(format!("{NO_DATABASE} {error}")));
                }
                Response::Error(error) => return Ok(Some(error)),
                _ => connection.client.call(&["SELECT", "0"])?,
            };
            connection.highest_database = highest_database;
        }
        Ok(None)
    }

    fn link(&mut self, node: usize) -> (&mut Client, bool) {
        let is_valkey = self.nodes[node].formats.is_valkey;
        (&mut self.connection(node).expect("a node that has not refused is connected").client, is_valkey)
    }

    fn handle_error(&mut self, node: usize, error: &str) {
        if concerns_node(error) {
            self.set_trouble(&format!("{} answers: {error}", self.nodes[node].address));
        }
    }

    /// Lets the next survey count the slots of the node as lost.
    fn handle_wrong_database(&mut self, node: usize) {
        self.spoiled.union_with(&self.nodes[node].slots);
    }

    fn handle_loss(&mut self, node: usize, why: &str) {
        self.disconnect(node, why);
    }
}

/// Returns whether a node of a cluster takes commands over several of its slots. One with a plain port does so on request.
fn may_cross_slots(node: &mut Client) -> Step<bool> {
    node.try_call(&["CLIENT", "CAPA", "cross-slot"])?;
    let allowed = node.try_call(&["CONFIG", "GET", "cluster-allow-cross-slot"])?;
    Ok(matches!(allowed, Response::Array(pair) if pair.contains(&Response::Text(b"yes".into())))
        || matches!(node.try_call(&["EXISTS", "a", "b"])?, Response::Integer(_)))
}

pub(super) fn ask_sentinel(sentinel: &mut Client, name: &str) -> Step<Address> {
    let primary = match sentinel.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])? {
        Response::Array(parts) => match &parts[..] {
            [Response::Text(host), Response::Text(port)] => {
                format!("{}:{}", host.escape_ascii(), port.escape_ascii()).parse().ok()
            }
            _ => None,
        },
        _ => None,
    };
    primary.ok_or_else(|| {
        Fault::Passing(format!("the Sentinel {} knows no primary {name:?}", sentinel.address()))
    })
}

/// Reads the answers of a node to a survey, and adds its slots that move.
fn read_node(
    connection: &mut Connection,
    is_cluster: bool,
    purpose: Purpose,
    moving: &mut SlotSet,
) -> Step<Node> {
    let client = &mut connection.client;
    let address = client.address().clone();
    let unfit = |why: &str| Fault::Passing(format!("{address} {why}"));
    client.set_patience(SURVEY_WITHIN)?;
    let read = |client: &mut Client| match client.read()? {
        Response::Text(text) => Ok(Info::of(&text)),
        Response::Error(error) => Err(unfit(&format!("answers: {error}"))),
        _ => Err(unfit("does not describe itself")),
    };
    let (mut info, mut slots) = (read(client)?, SlotSet::full());
    if purpose == Purpose::Writing {
        // A managed server may keep its statistics to itself.
        if let Response::Text(statistics) = client.read()? {
            info.0 += &Info::of(&statistics).0;
        }
    }
    if info.is_replica() {
        return Err(unfit("is a replica, and the mirror needs its primary"));
    }
    if info.number("loading") == 1 {
        return Err(unfit("is loading its data"));
    }
    if is_cluster {
        let is_ok = read(client)?.text("cluster_state") == "ok";
        let own =
            members::own(&read(client)?.0, &address).ok_or_else(|| unfit("is not a primary any more"))?;
        if !is_ok && !own.slots.is_empty() {
            return Err(unfit("says that its cluster is down"));
        }
        moving.union_with(&own.leaving.keys().chain(&own.arriving).copied().collect());
        slots = own.slots;
    }
    client.set_patience(ANSWER_WITHIN)?;
    let major = info.text("redis_version").split('.').next().and_then(|major| major.parse::<u32>().ok());
    Ok(Node {
        id: Node::id_of(&address, &info),
        address,
        slots,
        keys: info.databases().map(|(_, keys)| keys).fold(0, u64::saturating_add),
        formats: Formats::of_info(&info.0),
        limits: connection.limits,
        is_ringslot: !info.text("ringslot_version").is_empty(),
        tells_expiry: major >= Some(7),
        crosses_slots: connection.crosses_slots,
        compacts_new_series: connection.compacts_new_series,
        info,
    })
}

impl Node {
    /// Returns whether the node is Valkey, or a Ringslot that answers like it.
    pub fn announces_valkey(&self) -> bool {
        self.info.text("server_name") == "valkey"
    }

    /// Returns the name of the process that has sent an INFO.
    pub fn id_of(address: &Address, info: &Info) -> String {
        match info.text("run_id") {
            "" => address.to_string(),
            id => id.to_owned(),
        }
    }
}

fn changes(before: &[Node], now: &[Node], moving: [&SlotSet; 2]) -> Changes {
    let mut changes =
        Changes { lost: SlotSet::new(), is_spoiled: false, moved: moving[0].clone(), evicting: None };
    changes.moved.union_with(moving[1]);
    let mut is_any_gone = false;
    for old in before {
        let mut left = old.slots.clone();
        // A node also takes a new replication id when its first replica comes, or its last one has gone.
        let has_stayed_primary =
            |new: &Info| new.replication_id() == old.info.replication_id() || new.former_id().is_none();
        match now.iter().find(|new| new.id == old.id && has_stayed_primary(&new.info)) {
            Some(new) => {
                left.difference_with(&new.slots);
                if new.info.number("evicted_keys") > old.info.number("evicted_keys") {
                    changes.evicting = Some(new.address.clone());
                }
            }
            None => is_any_gone = true,
        }
        changes.moved.union_with(&left);
    }
    // A slot may have moved to a primary just before that was replaced.
    if is_any_gone {
        changes.lost = changes.moved.clone();
    }
    changes
}
