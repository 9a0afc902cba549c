//! The nodes that the console shows: what the cluster bus knows of each, and what each says about itself.
//!
//! ```text
//!     cluster      our CLUSTER NODES --> Node, Node, ... <-- INFO, CLUSTER INFO and CLUSTER NODES of each node
//!     standalone   our INFO          --> this node, its primary, its replicas
//! ```
//!
//! A question to another node carries the user's password. So only members of the cluster are asked, and only while the bus
//! has a link to them: another program may have the address of a lost node. The replicas of a standalone node are never
//! asked, because a replica can announce any address.

use crate::figures::Figures;
use crate::info::Info;
use crate::replies::{Answer, Command, Gap, UNKNOWN_FORM, array, array_reply, bytes, field, text_reply};
use crate::standing::Standing;
use crate::text::printable;
use cluster::{ListedNode, NodeFlags};
use serde::{Serialize, Serializer};
use slot::SlotRange;
use std::collections::{HashMap, HashSet};

/// The most nodes that are asked. Of further ones the console shows what the bus knows.
const MOST_ASKED: usize = 300;

const CLUSTER_NODES: Command = &["CLUSTER", "NODES"];
const CLUSTER_INFO: Command = &["CLUSTER", "INFO"];
const CLUSTER_SHARDS: Command = &["CLUSTER", "SHARDS"];
const INFO: Command = &["INFO", "default", "cores", "waits", "stops", "sharding"];

/// A node.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Node {
    /// The node's name in the cluster. Outside of a cluster this is its address.
    pub id: String,
    /// The host and the client port, for people.
    pub address: String,
    /// The node's `cluster-announce-hostname`.
    pub hostname: Option<String>,
    /// The node's `availability-zone`.
    pub(crate) zone: Option<String>,
    /// How the node is asked.
    #[serde(skip)]
    pub way: Way,
    pub(crate) is_myself: bool,
    /// The id of a replica's primary.
    pub(crate) primary: Option<String>,
    pub(crate) health: Health,
    /// Whether the bus suspects the node, or has no link to it.
    #[serde(skip)]
    pub(crate) is_unreachable: bool,
    #[serde(skip)]
    pub(crate) standing: Standing,
    #[serde(serialize_with = "write_ranges")]
    pub(crate) slots: Vec<SlotRange>,
    /// The slots that are migrating or importing.
    pub(crate) open_slots: Vec<u16>,
    /// The atomic migrations in which a primary has a part.
    pub(crate) migrations: Vec<Migration>,
    /// A replica's link to its primary.
    pub(crate) link: Option<Link>,
    /// How many bytes of its primary's stream a replica lacks.
    pub(crate) lag: Option<u64>,
    /// What the node tells of sync commit, if the mode is on or about to be.
    pub(crate) sync_commit: Option<SyncCommit>,
    /// Whether the node is among the voters of a small cluster.
    pub(crate) votes: bool,
    /// Whether it is a voter without data.
    pub(crate) is_witness: bool,
    pub(crate) figures: Option<Figures>,
    /// Why a node that should have figures has none.
    pub(crate) silence: Option<String>,
}

/// An atomic migration that runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Migration {
    /// The same on both nodes.
    name: String,
    /// The id of the source.
    source: String,
    /// The id of the target.
    target: String,
    slots: u64,
    state: String,
    keys_done: u64,
    /// 0 if the node does not know it.
    keys_expected: u64,
}

impl Migration {
    fn read(line: Info<'_>) -> Migration {
        let [name, source, target, state] =
            ["name", "source", "target", "state"].map(|name| printable(line.text(name).as_bytes()));
        let [slots, keys_done, keys_expected] =
            ["slots", "keys_done", "keys_expected"].map(|name| line.number(name));
        Migration { name, source, target, slots, state, keys_done, keys_expected }
    }
}

/// Sync commit in a shard, as one of its nodes sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct SyncCommit {
    pub is_on: bool,
    pub leads: bool,
    pub lacks_replicas: bool,
    /// The ids of the in-sync set.
    pub members: Vec<String>,
    pub waits_for: Option<String>,
    /// On a leader, the id of each replica that replies wait for, and how many milliseconds its answers take.
    #[serde(skip)]
    pub answers_ms: Vec<(String, u64)>,
}

impl SyncCommit {
    fn read(info: &Info<'_>) -> Option<SyncCommit> {
        let field = |name: &str| info.text(&format!("sync_commit_{name}"));
        let member = |line: Info<'_>| printable(line.text("node").as_bytes());
        let answer = |line: Info<'_>| (printable(line.text("node").as_bytes()), line.number("answer_ms"));
        (!field("enabled").is_empty()).then(|| SyncCommit {
            is_on: field("enabled") == "1",
            leads: field("leads") == "1",
            lacks_replicas: field("lacks_replicas") == "1",
            members: info.numbered("sync_commit_member").take(MOST_ASKED).map(member).collect(),
            waits_for: Some(printable(field("waits_for").as_bytes())).filter(|reason| !reason.is_empty()),
            answers_ms: info.numbered("sync_commit_awaited").take(MOST_ASKED).map(answer).collect(),
        })
    }
}

/// How a node is asked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Way {
    /// The node is not asked.
    #[default]
    None,
    /// The node is the one that serves the console.
    Here,
    /// The node has this host and client port.
    Port(String, u16),
}

/// What the bus thinks of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Health {
    #[default]
    Online,
    Suspected,
    Failed,
    /// The node does not answer, and has told others that it is loading its data.
    Loading,
}

/// The state of a replica's link to its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Link {
    Up,
    Syncing,
    Down,
    /// The replica has stopped at a command that it cannot apply.
    Stopped,
}

/// How the reason begins if a node has let the time for its answer pass.
pub const TOO_LATE: &str = "it has not answered";

/// The reason if a node answers a malformed command at once, and has let the time for others pass.
pub const HOLDS_COMMANDS: &str = "it runs, and lets its commands wait";
/// How the error begins with which a node refuses a connection at `maxclients`.
pub const TOO_MANY_CLIENTS: &str = "ERR max number of clients";

/// The command by which a client finds out whether a node is in a cluster.
pub const MODE_QUESTION: Command = &["INFO"];

/// Reads the answer to [`MODE_QUESTION`]. Fails if it is a refusal, or comes from a port that does not show the nodes.
pub fn is_cluster(answer: &Answer) -> Result<bool, String> {
    let info = Info::parse(text_reply(answer, 0)?);
    match info.text("cluster_enabled") {
        "1" => Ok(true),
        _ if info.text("health") == "serves_slots" => Err(format!(
            "it is a plain port or its load balancer, which hides the cluster. Name the nodes with their own port, such as {}",
            info.number::<u16>("tcp_port")
        )),
        _ if info.text("role").is_empty() => Err("it is neither a primary nor a replica".into()),
        _ => Ok(false),
    }
}

/// Returns the command by which a node tells which nodes there are.
pub fn first_question(is_cluster: bool) -> Command {
    match is_cluster {
        true => CLUSTER_NODES,
        false => &["INFO", "server", "replication"],
    }
}

/// Returns the nodes in the answer to [`first_question`]. Fails if the answer is a refusal.
pub fn list(is_cluster: bool, answer: &Answer) -> Result<Vec<Node>, String> {
    let reply = text_reply(answer, 0)?;
    match is_cluster {
        true => of_cluster(&String::from_utf8_lossy(reply)).ok_or_else(|| UNKNOWN_FORM.into()),
        false => Ok(around_standalone(&Info::parse(reply))),
    }
}

fn of_cluster(reply: &str) -> Option<Vec<Node>> {
    let mut listed = ListedNode::parse_all(reply)?;
    listed.retain(|node| !node.flags.has(NodeFlags::HANDSHAKE));
    listed.sort_by_key(|node| (node.ip, node.port));
    Some(listed.into_iter().enumerate().map(|(index, node)| member(node, index < MOST_ASKED)).collect())
}

/// Returns the zones in a reply to CLUSTER SHARDS, by the ids of the nodes.
fn zones(shards: &[resp::Response]) -> HashMap<&[u8], &[u8]> {
    let nodes = shards.iter().filter_map(|shard| array(field(shard, "nodes")?)).flatten();
    nodes
        .filter_map(|node| Some((bytes(field(node, "id")?)?, bytes(field(node, "availability-zone")?)?)))
        .collect()
}

fn member(listed: ListedNode<'_>, may_be_asked: bool) -> Node {
    let is = |flag| listed.flags.has(flag);
    let is_lost = is(NodeFlags::FAIL) || is(NodeFlags::PFAIL) || is(NodeFlags::NOADDR);
    let is_unreachable = !is(NodeFlags::MYSELF) && (is_lost || !listed.is_linked);
    let (way, silence) = match () {
        () if is(NodeFlags::MYSELF) => (Way::Here, None),
        () if is_unreachable => (Way::None, Some("the cluster bus does not reach it".into())),
        () if may_be_asked => (Way::Port(listed.ip.into(), listed.port), None),
        () => (Way::None, Some(format!("the console asks {MOST_ASKED} nodes at most"))),
    };
    Node {
        id: listed.id.into(),
        address: address(listed.ip, listed.port),
        hostname: listed.hostname.map(|name| printable(name.as_bytes())),
        way,
        silence,
        is_unreachable,
        is_myself: is(NodeFlags::MYSELF),
        primary: listed.primary.map(String::from),
        health: match () {
            () if is(NodeFlags::FAIL) => Health::Failed,
            () if is(NodeFlags::PFAIL) => Health::Suspected,
            () => Health::Online,
        },
        slots: listed.slots,
        ..Node::default()
    }
}

fn around_standalone(info: &Info<'_>) -> Vec<Node> {
    let at = |host: &str, port: u16| Node {
        id: address(host, port),
        address: address(host, port),
        ..Node::default()
    };
    let primary =
        (info.text("role") == "slave").then(|| at(info.text("master_host"), info.number("master_port")));
    let myself = Node {
        way: Way::Here,
        is_myself: true,
        primary: primary.as_ref().map(|primary| primary.id.clone()),
        ..at("", info.number("tcp_port"))
    };
    let replica = |line: Info<'_>| {
        let is_online = line.text("state") == "online";
        Node {
            primary: Some(myself.id.clone()),
            link: Some(if is_online { Link::Up } else { Link::Syncing }),
            lag: is_online
                .then(|| info.number::<u64>("master_repl_offset").saturating_sub(line.number("offset"))),
            ..at(line.text("ip"), line.number("port"))
        }
    };
    let replicas: Vec<Node> = info.numbered("slave").map(replica).collect();
    primary.into_iter().chain([myself]).chain(replicas).collect()
}

/// Returns an address for people. A node that is alone does not know its host.
fn address(host: &str, port: u16) -> String {
    match printable(host.as_bytes()) {
        host if host.is_empty() => format!("localhost:{port}"),
        host if host.contains(':') => format!("[{host}]:{port}"),
        host => format!("{host}:{port}"),
    }
}

impl Node {
    /// Returns the commands by which the node tells about itself.
    pub fn questions(&self, is_cluster: bool) -> Vec<Command> {
        match self.way {
            Way::None => Vec::new(),
            Way::Here if is_cluster => vec![INFO, CLUSTER_INFO, CLUSTER_NODES, CLUSTER_SHARDS],
            _ if is_cluster && self.primary.is_none() => vec![INFO, CLUSTER_INFO, CLUSTER_NODES],
            _ if is_cluster => vec![INFO, CLUSTER_INFO],
            _ => vec![INFO],
        }
    }

    /// Takes the answer to [`Node::questions`].
    fn handle_answer(&mut self, answer: &Answer) {
        self.standing = Standing::read(&Info::parse(text_reply(answer, 1).unwrap_or_default()));
        let info = match text_reply(answer, 0) {
            Ok(reply) => Info::parse(reply),
            Err(reason) => return self.silence = Some(reason),
        };
        self.figures = Some(Figures::read(&info));
        self.link = (info.text("role") == "slave").then(|| match () {
            () if info.text("stream_stopped") == "1" => Link::Stopped,
            () if info.text("master_link_status") == "up" => Link::Up,
            () if info.text("master_sync_in_progress") == "1" => Link::Syncing,
            () => Link::Down,
        });
        self.sync_commit = SyncCommit::read(&info);
        if self.primary.is_none() {
            self.migrations = info.numbered("slot_migration").map(Migration::read).collect();
        }
        let listing = String::from_utf8_lossy(text_reply(answer, 2).unwrap_or_default());
        if let Some(own) = listing.lines().find(|line| line.starts_with(&self.id)).and_then(ListedNode::parse)
        {
            self.open_slots =
                own.migrating.iter().chain(&own.importing).map(|(slot, _)| slot.get()).collect();
        }
    }

    pub(crate) fn is_ringslot(&self) -> bool {
        self.figures.as_ref().is_some_and(|figures| figures.product == "Ringslot")
    }

    pub(crate) fn is_stopped_by_sync_commit(&self) -> bool {
        let stops = |sync: &SyncCommit| sync.is_on && (!sync.leads || sync.lacks_replicas);
        !self.slots.is_empty() && self.sync_commit.as_ref().is_some_and(stops)
    }

    pub(crate) fn slot_count(&self) -> usize {
        self.slots.iter().map(|range| range.len()).sum()
    }

    pub(crate) fn gap(&self, reason: impl Into<String>) -> Gap {
        Gap { node: self.address.clone(), reason: reason.into() }
    }
}

/// Completes the nodes with their answers to [`Node::questions`], which are in the same order.
pub fn handle_answers(nodes: &mut [Node], answers: &[Answer]) {
    for (node, answer) in nodes.iter_mut().zip(answers).filter(|(node, _)| node.way != Way::None) {
        node.handle_answer(answer);
    }
    let loading: HashSet<String> = nodes.iter().flat_map(|node| node.standing.loading.clone()).collect();
    for node in nodes.iter_mut().filter(|node| node.is_unreachable && loading.contains(&node.id)) {
        (node.health, node.silence) = (Health::Loading, Some("it is loading its data".into()));
    }
    let own = nodes.iter().position(|node| node.way == Way::Here).and_then(|at| answers.get(at));
    let zones = zones(own.and_then(|answer| array_reply(answer, 3).ok()).unwrap_or_default());
    for node in nodes.iter_mut() {
        node.zone = zones.get(node.id.as_bytes()).filter(|zone| !zone.is_empty()).map(|zone| printable(zone));
    }
    let cluster = Info::parse(own.and_then(|answer| text_reply(answer, 1).ok()).unwrap_or_default());
    for voter in cluster.numbered("cluster_voter") {
        for node in nodes.iter_mut().filter(|node| node.id == voter.text("id")) {
            (node.votes, node.is_witness) = (true, voter.text("role") == "witness");
        }
    }
    let offset = |node: &Node| Some((node.id.clone(), node.figures.as_ref()?.signs.offset));
    let offsets: HashMap<String, u64> = nodes.iter().filter_map(offset).collect();
    for node in nodes.iter_mut().filter(|node| node.link == Some(Link::Up)) {
        let of_primary = node.primary.as_ref().and_then(|id| offsets.get(id));
        // The two nodes answer at different moments, so the replica may seem to be ahead.
        let lag = of_primary.zip(offsets.get(&node.id)).map(|(primary, own)| primary.saturating_sub(*own));
        node.lag = lag.or(node.lag);
    }
}

fn write_ranges<S: Serializer>(ranges: &[SlotRange], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(ranges.iter().map(|range| [range.first.get(), range.last.get()]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, texts};
    use resp::Response;

    #[test]
    fn only_members_that_the_bus_reaches_are_asked() {
        let nodes =
            cluster(&["a myself,master - 0-9", "b master,fail - 10-19", "c slave,fail? a", "d slave a"]);
        let ways: Vec<&Way> = nodes.iter().map(|node| &node.way).collect();
        assert_eq!(ways, [&Way::Here, &Way::None, &Way::None, &Way::Port("h".into(), 4)]);
        let others = "e h:5@1 handshake - 0 0 0 connected\nf ::1:6@1 master - 0 0 0 disconnected\n";
        let nodes = list(true, &texts(&[others])).expect("nodes");
        assert_eq!((nodes.len(), nodes[0].address.as_str()), (1, "[::1]:6"));
        assert!(nodes[0].questions(true).is_empty() && nodes[0].silence.is_some());
        assert_eq!(list(true, &Ok(vec![Response::Error("NOPERM no".into())])), Err("NOPERM no".into()));
    }

    #[test]
    fn answers_give_figures_lag_and_open_slots() {
        let mut nodes = cluster(&["a myself,master - 0-9", "b slave a", "c slave a"]);
        let answers = [
            texts(&[
                "ringslot_version:1.0\r\nmaster_repl_offset:500\r\ndb0:keys=3,expires=1\r\ndb12:keys=4\r\n\
                 core1:busy_perc=2.50\r\ncore0:busy_perc=90.00\r\ncores:2\r\n\
                 slot_migration0:name=j,source=a,target=x,slots=2,state=snapshotting,keys_done=1,keys_expected=3\r\n",
                "cluster_voters:2\r\ncluster_voter0:id=a,role=primary\r\ncluster_voter1:id=c,role=witness\r\n",
                "a h:1@1 myself,master - 0 0 0 connected 0-9 [4->-x]\n",
            ]),
            texts(&[
                "redis_version:7.2.4\nvalkey_version:9.1.0\nrole:slave\nmaster_link_status:up\nslave_repl_offset:420",
            ]),
            Err("it does not answer".into()),
        ];
        handle_answers(&mut nodes, &answers);
        let voters: Vec<_> = nodes.iter().map(|node| (node.votes, node.is_witness)).collect();
        assert_eq!(voters, [(true, false), (false, false), (true, true)]);
        let [own, other] = [0, 1].map(|index| nodes[index].figures.clone().expect("figures"));
        assert_eq!((own.product, own.keys, &nodes[0].open_slots[..]), ("Ringslot", 7, &[4][..]));
        let [job] = &nodes[0].migrations[..] else { panic!("{:?}", nodes[0].migrations) };
        assert_eq!((job.target.as_str(), job.slots, job.keys_done, job.keys_expected), ("x", 2, 1, 3));
        assert_eq!(own.cores.iter().map(|core| core.busy).collect::<Vec<_>>(), [90.0, 2.5]);
        assert_eq!((other.product, other.version.as_str(), nodes[1].lag), ("Valkey", "9.1.0", Some(80)));
        assert_eq!((nodes[2].silence.as_deref(), nodes[2].lag), (Some("it does not answer"), None));
    }

    #[test]
    fn a_standalone_node_tells_of_its_replicas_which_are_not_asked() {
        let info = "tcp_port:6379\nrole:master\nmaster_repl_offset:90\nslave0:ip=r,port=1,state=online,offset=70\n\
                    slave1:ip=s,port=2,state=wait_bgsave,offset=0\n";
        let mut nodes = list(false, &texts(&[info])).expect("nodes");
        handle_answers(&mut nodes, &[texts(&[info]), texts(&[]), texts(&[])]);
        let seen: Vec<_> =
            nodes.iter().map(|node| (node.id.as_str(), &node.way, node.link, node.lag)).collect();
        let replicas =
            [("r:1", &Way::None, Some(Link::Up), Some(20)), ("s:2", &Way::None, Some(Link::Syncing), None)];
        assert_eq!((seen[0], &seen[1..]), (("localhost:6379", &Way::Here, None, None), &replicas[..]));
    }
}
