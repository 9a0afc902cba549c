//! nodes.conf: the file in which a node keeps what it knows of its cluster, in the format of Redis 7.2 (section 11).
//!
//! ```text
//!     <id> <ip>:<port>@<bus port>,<hostname>,tls-port=<n>[,nodename=<x>],shard-id=<id> <flags> <primary|->
//!          <ping sent> <pong received> <config epoch> <connected|disconnected> <slots and ranges> <open slots>
//!     vars currentEpoch <n> lastVoteEpoch <n>
//! ```
//!
//! We read the files of Redis 7.0 and 7.2 and of Valkey. We write the format of Redis 7.2, which all of them read. If a
//! file has something that we do not understand, the node does not start: with a wrong guess it could claim slots of
//! another node. Nodes in handshake are not written. Nor are the zones that Valkey 9.1 writes: other servers would not
//! start with them, and each heartbeat tells the zone again. The functions here take and return bytes; the shell reads
//! and writes the file.

use crate::failover::behind::Behind;
use crate::failover::histories::Histories;
use crate::failover::stale::StaleReplicas;
use crate::failover::stopped::StoppedReplicas;
use crate::forming::{self, Forming, Phase, Promise};
use crate::machine::Cluster;
use crate::membership::nodes::{Health, Node, NodeKey, Nodes, Role};
use crate::operator::views::Reader;
use crate::rng::Rng;
use crate::settings::BUS_PORT_OFFSET;
use crate::sync::{Stored, SyncCommit};
use crate::voters::Voters;
use crate::wire::text;
use crate::{Family, LogLevel, NodeFlags, NodeId, Settings, ShardId};
use slot::{Slot, SlotRange, SlotSet};

/// Why a file cannot be read, and in which line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cluster config file, line {line}: {problem}")]
pub struct LoadError {
    /// The number of the line, from 1; 0 means the file as a whole.
    pub line: usize,
    /// What is wrong there.
    pub problem: LoadProblem,
}

/// What is wrong with a line of nodes.conf.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadProblem {
    /// A node's line has fewer than eight fields, or the `vars` line has a name without a value.
    #[error("wrong number of fields")]
    Fields,
    /// A node id is not forty lower-case letters or digits.
    #[error("{0:?} is no node id")]
    Id(String),
    /// An address is not of the form `ip:port@bus-port`.
    #[error("{0:?} is no address")]
    Address(String),
    /// An auxiliary field is not known, or its value is not valid.
    #[error("{0:?} is no valid auxiliary field")]
    Auxiliary(String),
    /// A flag is not known.
    #[error("{0:?} is no flag of a node")]
    Flag(String),
    /// A number is not valid.
    #[error("{0:?} is no number")]
    Number(String),
    /// A field is not a slot, a range or an open slot.
    #[error("{0:?} is no slot")]
    Slot(String),
    /// The variable `promised` is not of the form `founder,ballot,part`.
    #[error("{0:?} is no promise")]
    Promise(String),
    /// A variable of sync commit is damaged, or of a later version.
    #[error("the variable {0:?} of sync commit cannot be read")]
    Sync(String),
    /// A variable with the voters of a small cluster is damaged, or of a later version.
    #[error("the variable {0:?} with the voters cannot be read")]
    Voters(String),
    /// This node has `cluster-witness yes`, and slots or a primary.
    #[error("a node with slots or a primary cannot be a witness: start the witness in an empty directory")]
    Witness,
    /// An earlier line gives the slot to another node.
    #[error("slot {0} has two owners")]
    SlotTwice(u16),
    /// No line is marked `myself`, or more than one.
    #[error("not exactly one node is marked as myself")]
    Myself,
    /// A replica owns slots, or is its own primary.
    #[error("replica {0} has slots, or replicates itself")]
    Replica(NodeId),
    /// The file has more nodes than this version can keep.
    #[error("too many nodes")]
    TooMany,
}

struct Line {
    key: NodeKey,
    number: usize,
    is_myself: bool,
    has_shard: bool,
    primary: Option<NodeId>,
    slots: Vec<SlotRange>,
    migrating: Vec<(Slot, NodeId)>,
    importing: Vec<(Slot, NodeId)>,
}

impl Cluster {
    /// Makes a node that has run before from its nodes.conf. (If the file is empty, the node is new: call
    /// [`Cluster::new`].)
    pub fn load(file: &[u8], settings: Settings, seed: u64, now_ms: u64) -> Result<Cluster, LoadError> {
        let mut loader = Loader {
            rng: Rng::new(seed),
            nodes: Nodes::default(),
            now_ms,
            tls_cluster: settings.tls_cluster,
            current_epoch: 0,
            last_vote_epoch: 0,
            elected_epoch: 0,
            not_claimed: Vec::new(),
            moved_away: Vec::new(),
            atomic: Vec::new(),
            offers: Vec::new(),
            forming: forming::Stored::default(),
            behind: Behind::default(),
            sync: Stored::default(),
            voters: Voters::default(),
            stale: StaleReplicas::default(),
            stopped: StoppedReplicas::default(),
            histories: Histories::default(),
        };
        let mut lines = Vec::new();
        for (index, line) in without_invalid_names(&String::from_utf8_lossy(file)).split('\n').enumerate() {
            let number = index + 1;
            let fields: Vec<&str> = line.split_ascii_whitespace().collect();
            match fields.first() {
                None => {}
                Some(first) if first.eq_ignore_ascii_case("vars") => {
                    loader.read_vars(&fields).map_err(at(number))?
                }
                Some(_) => lines.push(loader.read_node(number, &fields).map_err(at(number))?),
            }
        }
        let mut mine = lines.iter().filter(|line| line.is_myself);
        let (Some(myself), None) = (mine.next(), mine.next()) else {
            return Err(LoadError { line: 0, problem: LoadProblem::Myself });
        };
        let (myself, behind) = (myself.key, std::mem::take(&mut loader.behind));
        loader.resolve_primaries(&lines)?;
        let (current_epoch, last_vote_epoch) = (loader.current_epoch, loader.last_vote_epoch);
        let (elected_epoch, not_claimed) = (loader.elected_epoch, std::mem::take(&mut loader.not_claimed));
        let moved_away = std::mem::take(&mut loader.moved_away);
        let mut open = Vec::new();
        for line in &lines {
            for (slot, id, is_import) in line
                .migrating
                .iter()
                .map(|&(slot, id)| (slot, id, false))
                .chain(line.importing.iter().map(|&(slot, id)| (slot, id, true)))
            {
                open.push((slot, loader.find_or_add(id).map_err(at(line.number))?, is_import));
            }
        }
        let mut cluster = Cluster::assemble(settings, loader.rng, loader.nodes, myself);
        cluster.forming = Forming::from_stored(loader.forming);
        cluster.sync = SyncCommit::from_stored(loader.sync);
        cluster.nodes.set_electorate(loader.voters.electorate());
        (cluster.voters, cluster.stale, cluster.histories) = (loader.voters, loader.stale, loader.histories);
        cluster.stopped = loader.stopped;
        for line in &lines {
            for slot in line.slots.iter().flat_map(|range| range.slots()) {
                match cluster.slots.owner(slot) {
                    None => cluster.bind_slot(slot, line.key),
                    Some(owner) if owner == line.key => {}
                    Some(_) => return Err(at(line.number)(LoadProblem::SlotTwice(slot.get()))),
                }
            }
        }
        for slot in not_claimed.iter().flat_map(|range| range.slots()) {
            cluster.slots.mark_not_claimed(slot);
        }
        cluster.step(|parts, cx| {
            set_of(&moved_away).iter().for_each(|slot| parts.moves.given.note_moved_away(cx, slot))
        });
        if !loader.atomic.is_empty() {
            cluster.step(|parts, cx| parts.moves.atomic.note_move(cx, &set_of(&loader.atomic)));
        }
        for (slots, target, epoch) in loader.offers {
            cluster.moves.exports.restore_offer(slots, target, epoch);
        }
        for (slot, key, is_import) in open {
            let table =
                if is_import { &mut cluster.slots.importing_from } else { &mut cluster.slots.migrating_to };
            table.insert(slot, key);
        }
        if cluster.settings.is_witness && cluster.view().is_placed(myself) {
            return Err(LoadError { line: 0, problem: LoadProblem::Witness });
        }
        cluster.behind = behind;
        cluster.last_vote_epoch = last_vote_epoch;
        cluster.elected_epoch = elected_epoch;
        cluster.current_epoch = current_epoch;
        // The file should never have a lower number here than any config epoch, but people do edit it.
        cluster.current_epoch = cluster.greatest_epoch();
        cluster.announce_settings();
        if lines.iter().any(|line| line.is_myself && !line.has_shard) {
            // A file of 7.0 has no shard id. The one that we have just made up must be kept.
            cluster.todo.save_first();
        }
        let id = cluster.my_id();
        cluster.log(LogLevel::Notice, format!("Node configuration loaded, I'm {id}"));
        cluster.finish_turn(now_ms);
        Ok(cluster)
    }

    /// Returns the contents of the file.
    pub(crate) fn nodes_conf(&self) -> Vec<u8> {
        let mut out = String::new();
        for (key, node) in self.nodes.iter().filter(|(_, node)| !node.in_handshake) {
            self.describe(&mut out, key, node, Reader::File);
            out.push('\n');
        }
        out.push_str(&format!(
            "vars currentEpoch {} lastVoteEpoch {}",
            self.current_epoch, self.last_vote_epoch
        ));
        if self.elected_epoch != 0 && self.elected_epoch == self.me().config_epoch {
            // Only we write this variable and the next ones. Redis skips variables that it does not know.
            out.push_str(&format!(" electedEpoch {}", self.elected_epoch));
        }
        // Without the first we would, after a restart, claim such slots for their former owner, and with a newer epoch
        // than that of its claim. Without the second we would not take back slots that no node claims. The digit in a name is the version of its value.
        for (name, slots) in [
            ("notClaimed", self.slots.not_claimed()),
            ("movedAway", self.moves.given.slots()),
            ("atomicSlots1", self.moves.atomic.slots()),
        ] {
            if !slots.is_empty() {
                out.push_str(&format!(" {name} {}", text_of(slots)));
            }
        }
        for (slots, target, epoch) in
            self.moves.exports.stored_offers(&self.view()).filter(|_| !self.sync.has_record())
        {
            out.push_str(&format!(" offered1 {target}:{epoch}:{}", text_of(slots)));
        }
        self.histories.write_variables(&mut out);
        self.voters.write_variables(&mut out);
        let forming = self.forming.stored();
        if let Some(phase) = forming.phase.word() {
            out.push_str(&format!(" growth1 {phase}"));
        }
        if let Some(promise) = forming.promise {
            out.push_str(&format!(" promised {promise}"));
        }
        if forming.founded != 0 {
            out.push_str(&format!(" founded {}", forming.founded));
        }
        if self.is_replica() {
            self.behind.write_variables(&mut out);
        }
        self.stale.write_variables(&mut out);
        self.stopped.write_variables(&mut out);
        self.sync.write_variables(&mut out);
        out.push('\n');
        out.into_bytes()
    }
}

/// Returns a file without the human names that we would not take from a node. Redis 7.2, Valkey and version 0.9 write such a name as it
/// is, even with blanks, commas or line breaks. A name has no `@`, and each node's line has one in front of it.
fn without_invalid_names(file: &str) -> String {
    let mut pieces = file.split(",nodename=");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let name = piece.find(",shard-id=").map(|end| &piece[..end]).filter(|name| !name.contains('@'));
        match name.filter(|name| !text::is_nodename(name.as_bytes())) {
            Some(name) => text.push_str(&piece[name.len()..]),
            None => text.extend([",nodename=", piece]),
        }
    }
    text
}

fn at(line: usize) -> impl Fn(LoadProblem) -> LoadError {
    move |problem| LoadError { line, problem }
}

struct Loader {
    rng: Rng,
    nodes: Nodes,
    now_ms: u64,
    tls_cluster: bool,
    current_epoch: u64,
    last_vote_epoch: u64,
    elected_epoch: u64,
    not_claimed: Vec<SlotRange>,
    moved_away: Vec<SlotRange>,
    atomic: Vec<SlotRange>,
    offers: Vec<(SlotSet, NodeId, u64)>,
    forming: forming::Stored,
    behind: Behind,
    sync: Stored,
    voters: Voters,
    stale: StaleReplicas,
    stopped: StoppedReplicas,
    histories: Histories,
}

impl Loader {
    fn read_vars(&mut self, fields: &[&str]) -> Result<(), LoadProblem> {
        if fields.len().is_multiple_of(2) {
            return Err(LoadProblem::Fields);
        }
        for pair in fields[1..].as_chunks::<2>().0 {
            if pair[0].eq_ignore_ascii_case("currentEpoch") {
                self.current_epoch = number(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("lastVoteEpoch") {
                self.last_vote_epoch = number(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("electedEpoch") {
                self.elected_epoch = number(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("notClaimed") {
                self.not_claimed = ranges(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("movedAway") {
                self.moved_away = ranges(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("atomicSlots1") {
                self.atomic = ranges(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("offered1") {
                let [target, epoch, slots] = pair[1].split(':').collect::<Vec<_>>()[..] else {
                    return Err(LoadProblem::Fields);
                };
                self.offers.push((set_of(&ranges(slots)?), id(target)?, number(epoch)?));
            } else if pair[0].eq_ignore_ascii_case("promised") {
                self.forming.promise =
                    Some(Promise::parse(pair[1]).ok_or_else(|| LoadProblem::Promise(pair[1].to_owned()))?);
            } else if pair[0].eq_ignore_ascii_case("founded") {
                self.forming.founded = number(pair[1])?;
            } else if pair[0].eq_ignore_ascii_case("missed1") {
                self.stale.read(pair[1]).ok_or(LoadProblem::Fields)?;
            } else if pair[0].eq_ignore_ascii_case("stopped1") {
                self.stopped.read(pair[1]).ok_or(LoadProblem::Fields)?;
            } else if pair[0].eq_ignore_ascii_case("growth1") {
                self.forming.phase = Phase::parse(pair[1]);
            } else {
                self.behind.read(pair[0], pair[1]).ok_or(LoadProblem::Fields)?;
                self.histories.read(pair[0], pair[1]).ok_or(LoadProblem::Fields)?;
                self.sync.read(pair[0], pair[1])?;
                self.voters.read(pair[0], pair[1])?;
            }
            // Other versions write other variables, which we do not need.
        }
        Ok(())
    }

    fn find_or_add(&mut self, id: NodeId) -> Result<NodeKey, LoadProblem> {
        if let Some(key) = self.nodes.find(&id) {
            return Ok(key);
        }
        if self.nodes.is_full() {
            return Err(LoadProblem::TooMany);
        }
        let shard = ShardId::random(&mut self.rng);
        Ok(self.nodes.insert(Node::new(id, shard, self.now_ms)))
    }

    fn read_node(&mut self, number_of_line: usize, fields: &[&str]) -> Result<Line, LoadProblem> {
        if fields.len() < 8 {
            return Err(LoadProblem::Fields);
        }
        let key = self.find_or_add(id(fields[0])?)?;
        let now_ms = self.now_ms;
        let node = self.nodes.get_mut(key).expect("it has just been found or added");
        let has_shard = read_address(node, fields[1], self.tls_cluster)?;
        let is_myself = read_flags(node, fields[2], now_ms)?;
        let primary = if fields[3] == "-" { None } else { Some(id(fields[3])?) };
        node.ping_sent_ms = if fields[4] == "0" { 0 } else { now_ms };
        node.pong_received_ms = if fields[5] == "0" { 0 } else { now_ms };
        // The line of a replica shows the epoch of its primary.
        node.config_epoch = if primary.is_some() { 0 } else { number(fields[6])? };
        let mut line = Line {
            key,
            number: number_of_line,
            is_myself,
            has_shard,
            primary,
            slots: Vec::new(),
            migrating: Vec::new(),
            importing: Vec::new(),
        };
        for field in &fields[8..] {
            read_slots(&mut line, field)?;
        }
        Ok(line)
    }

    fn resolve_primaries(&mut self, lines: &[Line]) -> Result<(), LoadError> {
        for line in lines {
            let Some(primary) = line.primary else { continue };
            let primary = self.find_or_add(primary).map_err(at(line.number))?;
            if primary == line.key || !line.slots.is_empty() {
                return Err(at(line.number)(LoadProblem::Replica(self.nodes[line.key].id)));
            }
            let shard = self.nodes[primary].shard;
            let has_primary_a_line = lines.iter().any(|other| other.key == primary && other.has_shard);
            let node = self.nodes.get_mut(line.key).expect("every line's node is in the table");
            if !line.has_shard || has_primary_a_line {
                // A replica is in the shard of its primary, whatever shard it was in before.
                node.shard = shard;
            }
            let shard = node.shard;
            node.role = Role::Replica { of: Some(primary) };
            let primary = self.nodes.get_mut(primary).expect("it has just been found or added");
            primary.migrate_to = true;
            if !has_primary_a_line {
                primary.shard = shard;
            }
        }
        Ok(())
    }
}

/// Reads `ip:port@bus-port,hostname,name=value...`. Returns whether it has a shard id.
fn read_address(node: &mut Node, field: &str, tls_cluster: bool) -> Result<bool, LoadProblem> {
    let mut parts = field.split(',');
    let address = parts.next().unwrap_or_default();
    let bad = || LoadProblem::Address(address.to_owned());
    let hostname = parts.next().unwrap_or_default();
    node.hostname = text::accept(hostname.as_bytes(), text::is_hostname)
        .ok_or_else(|| LoadProblem::Auxiliary(hostname.to_owned()))?;
    let mut has_shard = false;
    let (mut tcp_port, mut tls_port) = (None, None);
    for part in parts {
        let bad_field = || LoadProblem::Auxiliary(part.to_owned());
        let (name, value) = part.split_once('=').ok_or_else(bad_field)?;
        match name {
            "shard-id" => {
                node.shard = ShardId::parse(value.as_bytes()).ok_or_else(bad_field)?;
                has_shard = true;
            }
            "nodename" => {
                node.human_nodename =
                    text::accept(value.as_bytes(), text::is_nodename).ok_or_else(bad_field)?;
            }
            "tls-port" => tls_port = Some(value.parse::<u16>().map_err(|_| bad_field())?),
            "tcp-port" => tcp_port = Some(value.parse::<u16>().map_err(|_| bad_field())?),
            "client-ipv4" => node.client_addresses.set(Family::Ipv4, value.as_bytes()),
            "client-ipv6" => node.client_addresses.set(Family::Ipv6, value.as_bytes()),
            "availability-zone" => node.zone = text::zone(value.as_bytes()),
            _ => return Err(bad_field()),
        }
    }
    let (ip, ports) = address.rsplit_once(':').ok_or_else(bad)?;
    node.ip = text::accept(ip.as_bytes(), text::is_address).ok_or_else(bad)?;
    let (port, bus_port) = match ports.split_once('@') {
        Some((port, bus_port)) => (port, Some(bus_port)),
        None => (ports, None),
    };
    let port: u16 = port.parse().map_err(|_| bad())?;
    (node.port, node.tls_port) = match (tcp_port, tls_port) {
        // This is the file of a node whose cluster ran over TLS.
        (Some(tcp_port), _) => (tcp_port, port),
        // Redis 7.0 stores only the port of the kind that its bus has.
        (None, None) if tls_cluster => (0, port),
        (None, tls_port) => (port, tls_port.unwrap_or(0)),
    };
    node.bus_port = match bus_port {
        Some(bus_port) => bus_port.parse().map_err(|_| bad())?,
        None => port.saturating_add(BUS_PORT_OFFSET),
    };
    Ok(has_shard)
}

/// Reads the flags. Returns whether the node is this one.
fn read_flags(node: &mut Node, field: &str, now_ms: u64) -> Result<bool, LoadProblem> {
    let mut flags = NodeFlags::default();
    for given in field.split(',') {
        let given = match given {
            // Valkey has these names.
            "primary" => "master",
            "replica" => "slave",
            other => other,
        };
        let known = NodeFlags::NAMES.iter().find(|(_, name)| name.eq_ignore_ascii_case(given));
        match known {
            Some((flag, _)) => flags = flags.with(*flag),
            None if given.eq_ignore_ascii_case("noflags") => {}
            None => return Err(LoadProblem::Flag(given.to_owned())),
        }
    }
    if flags.has(NodeFlags::SLAVE) {
        node.role = Role::Replica { of: None };
    } else if flags.has(NodeFlags::MASTER) {
        node.role = Role::Primary;
    }
    if flags.has(NodeFlags::FAIL) {
        (node.health, node.is_failure_outdated) = (Health::Failed { since_ms: now_ms }, true);
    } else if flags.has(NodeFlags::PFAIL) {
        node.health = Health::Suspected;
    }
    node.in_handshake = flags.has(NodeFlags::HANDSHAKE);
    node.no_address = flags.has(NodeFlags::NOADDR);
    node.no_failover = flags.has(NodeFlags::NOFAILOVER);
    Ok(flags.has(NodeFlags::MYSELF))
}

/// Reads `5`, `0-99`, `[5->-id]` or `[5-<-id]`.
fn read_slots(line: &mut Line, field: &str) -> Result<(), LoadProblem> {
    let bad = || LoadProblem::Slot(field.to_owned());
    let Some(open) = field.strip_prefix('[') else {
        line.slots.push(field.parse().map_err(|_| bad())?);
        return Ok(());
    };
    let open = open.strip_suffix(']').ok_or_else(bad)?;
    let (list, (slot, node)) = if let Some(parts) = open.split_once("->-") {
        (&mut line.migrating, parts)
    } else {
        (&mut line.importing, open.split_once("-<-").ok_or_else(bad)?)
    };
    let slot = slot.parse().ok().and_then(Slot::new).ok_or_else(bad)?;
    list.push((slot, id(node)?));
    Ok(())
}

pub(crate) fn text_of(slots: &SlotSet) -> String {
    let ranges = slots.ranges().filter_map(|(first, last)| SlotRange::new(first, last));
    ranges.map(|range| range.to_string()).collect::<Vec<_>>().join(",")
}

/// Reads what [`text_of`] writes.
pub(crate) fn slots_of_text(text: &str) -> Option<SlotSet> {
    let mut slots = SlotSet::new();
    for range in text.split_terminator(',') {
        slots.insert_range(range.parse().ok()?);
    }
    Some(slots)
}

fn set_of(ranges: &[SlotRange]) -> SlotSet {
    ranges.iter().flat_map(|range| range.slots()).collect()
}

fn ranges(field: &str) -> Result<Vec<SlotRange>, LoadProblem> {
    let ranges = field.split(',').map(|range| range.parse::<SlotRange>());
    ranges.collect::<Result<_, _>>().map_err(|_| LoadProblem::Slot(field.to_owned()))
}

fn id(field: &str) -> Result<NodeId, LoadProblem> {
    NodeId::parse(field.as_bytes()).ok_or_else(|| LoadProblem::Id(field.to_owned()))
}

fn number(field: &str) -> Result<u64, LoadProblem> {
    field.parse().map_err(|_| LoadProblem::Number(field.to_owned()))
}

#[cfg(test)]
mod tests;
