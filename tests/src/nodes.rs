//! Asks cluster nodes what they know of their cluster, and runs redis-cli.

use std::collections::BTreeMap;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use crate::client::{Client, ClientError};
use crate::needs::redis_tool;
use crate::reply::Value;
use crate::server::Server;
use crate::wait;

/// How long all nodes may take to agree on the cluster.
pub const AGREE: Duration = Duration::from_secs(30);
/// How long a single node with all slots may take until its state is ok.
const STATE_DEADLINE: Duration = Duration::from_secs(20);
/// A manual failover is called off after five seconds, and the manual says to ask again.
const ASK_AGAIN: Duration = Duration::from_secs(6);

/// The part of a line of CLUSTER NODES on which all nodes should agree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeLine {
    /// The node's client port.
    pub port: u16,
    /// The node's flags without `myself`.
    pub flags: Vec<String>,
    /// The id of the node's primary, if the node is a replica.
    pub primary: Option<String>,
    /// The node's config epoch.
    pub config_epoch: u64,
    /// Whether the link to the node is up.
    pub connected: bool,
    /// The node's slot ranges, as text.
    pub slots: Vec<String>,
}

impl NodeLine {
    /// Returns whether the node has this flag.
    pub fn is(&self, flag: &str) -> bool {
        self.flags.iter().any(|f| f == flag)
    }
}

/// Gives a single node all slots, and waits until its state is ok.
#[track_caller]
pub fn own_all_slots(server: &Server) {
    let mut client = server.client();
    client.call(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]).ok();
    wait::until_ok("cluster_state:ok of a lone node", STATE_DEADLINE, || {
        match info(&mut client, "cluster_state") {
            Ok(state) if state == "ok" => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
}

/// Returns how many commands the cores of a node have run, and how many of these came from other cores.
#[track_caller]
pub fn commands_of_cores(client: &mut Client) -> (u64, u64) {
    let cores = client.call(&["INFO", "cores"]).text();
    (sum_of_cores(&cores, "commands="), sum_of_cores(&cores, "commands_from_cores="))
}

/// Adds up a field of INFO cores, which is named with its `=`.
pub fn sum_of_cores(info: &str, field: &str) -> u64 {
    let values = info.split([',', '\n', ':']).filter_map(|part| part.trim().strip_prefix(field));
    values.map(|value| value.parse::<u64>().expect("a number")).sum()
}

/// Returns a field of CLUSTER INFO.
pub fn info(client: &mut Client, field: &str) -> Result<String, ClientError> {
    let text = client.try_call(&["CLUSTER", "INFO"])?.text();
    let value = text.lines().find_map(|l| l.strip_prefix(field)?.strip_prefix(':'));
    Ok(value.unwrap_or("").trim().to_string())
}

/// Returns the lines of CLUSTER NODES by node id.
pub fn nodes(client: &mut Client) -> Result<BTreeMap<String, NodeLine>, String> {
    let reply = client.try_call(&["CLUSTER", "NODES"]).map_err(|e| e.to_string())?;
    reply.text().lines().map(node_line).collect()
}

fn node_line(line: &str) -> Result<(String, NodeLine), String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [id, address, flags, primary, _ping, _pong, epoch, link, slots @ ..] = words.as_slice() else {
        return Err(format!("not a line of CLUSTER NODES: {line}"));
    };
    // ip:port@bus-port[,hostname]
    let port = address.split('@').next().and_then(|a| a.rsplit(':').next()).and_then(|p| p.parse().ok());
    let node = NodeLine {
        port: port.ok_or_else(|| format!("no port in {address}"))?,
        flags: flags.split(',').filter(|f| *f != "myself").map(String::from).collect(),
        primary: (*primary != "-").then(|| primary.to_string()),
        config_epoch: epoch.parse().map_err(|_| format!("no epoch in {line}"))?,
        connected: *link == "connected",
        slots: slots.iter().map(|s| s.to_string()).collect(),
    };
    Ok((id.to_string(), node))
}

/// Returns CLUSTER SLOTS as (first, last, port, id) in the order of the slots.
pub fn slots(client: &mut Client) -> Result<Vec<(i64, i64, i64, String)>, String> {
    let reply = client.try_call(&["CLUSTER", "SLOTS"]).map_err(|e| e.to_string())?;
    let Value::Array(ranges) = reply else { return Err(format!("{reply:?}")) };
    let mut all = Vec::new();
    for range in &ranges {
        match range {
            Value::Array(parts) if parts.len() >= 3 => {
                let node = parts[2].items();
                all.push((parts[0].integer(), parts[1].integer(), node[1].integer(), node[2].text()));
            }
            other => return Err(format!("{other:?}")),
        }
    }
    all.sort();
    Ok(all)
}

/// Returns the node's id.
#[track_caller]
pub fn my_id(client: &mut Client) -> String {
    client.call(&["CLUSTER", "MYID"]).text()
}

/// Runs redis-cli, and waits for its end.
#[track_caller]
pub fn redis_cli(args: &[&str]) -> Output {
    let program = redis_tool("redis-cli");
    Command::new(program).args(args).output().unwrap_or_else(|e| panic!("redis-cli: {e}"))
}

/// Runs redis-cli, and returns what it printed. Panics if it fails.
#[track_caller]
pub fn redis_cli_ok(args: &[&str]) -> String {
    let output = redis_cli(args);
    let text =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "redis-cli {}: {}\n{text}", args.join(" "), output.status);
    text
}

/// Joins empty nodes to a cluster of primaries with redis-cli, and waits until all nodes agree on it.
#[track_caller]
pub fn create(servers: &[&Server]) {
    let addresses: Vec<String> = servers.iter().map(|s| format!("127.0.0.1:{}", s.port())).collect();
    let mut args = vec!["--cluster", "create"];
    args.extend(addresses.iter().map(String::as_str));
    args.extend(["--cluster-replicas", "0", "--cluster-yes"]);
    let text = redis_cli_ok(&args);
    assert!(text.contains("[OK] All 16384 slots covered."), "{text}");
    wait::until_ok("the nodes agree after create", AGREE, || agree(servers));
}

/// Joins two empty nodes to a cluster in which each has half of the slots, and waits until they agree on it.
#[track_caller]
pub fn join_halves(first: &Server, second: &Server) {
    for (server, [from, to], epoch) in [(first, ["0", "8191"], "1"), (second, ["8192", "16383"], "2")] {
        server.client().call(&["CLUSTER", "ADDSLOTSRANGE", from, to]).ok();
        server.client().call(&["CLUSTER", "SET-CONFIG-EPOCH", epoch]).ok();
    }
    first.client().call(&["CLUSTER", "MEET", "127.0.0.1", &second.port().to_string()]).ok();
    wait::until_ok("the primaries know each other", AGREE, || agree(&[first, second]));
}

/// Returns how many databases a node of a cluster has.
#[track_caller]
pub fn databases(client: &mut Client) -> usize {
    let setting = client.call(&["CONFIG", "GET", "cluster-databases"]);
    setting.items().get(1).map_or(1, |number| number.text().parse().expect("a number"))
}

/// Returns the port to which a MOVED sends a client, if the reply is one.
pub fn moved_to(reply: &Value) -> Option<u16> {
    let text = reply.is_error().then(|| reply.text()).filter(|text| text.starts_with("MOVED "))?;
    text.rsplit(':').next()?.parse().ok()
}

/// Makes a new node a replica of a member.
#[track_caller]
pub fn add_replica(replica: &Server, primary: &Server) {
    let id = my_id(&mut primary.client());
    let mut client = replica.client();
    client.call(&["CLUSTER", "MEET", "127.0.0.1", &primary.port().to_string()]).ok();
    wait::until_ok("the replica knows its primary", AGREE, || {
        match client.call(&["CLUSTER", "REPLICATE", &id]) {
            reply if reply.is_error() => Err(format!("{reply:?}")),
            _ => Ok(()),
        }
    });
}

/// Waits until a replica has its primary's data. Before that, it cannot be elected.
#[track_caller]
pub fn await_synchronization(replica: &Server) {
    wait::until_ok("the replica has synchronized", AGREE, || {
        let info = replica.client().call(&["INFO", "replication"]).text();
        if info.contains("master_link_status:up") { Ok(()) } else { Err(info) }
    });
}

/// Returns what the node `teller` knows of the node with the id `about`.
pub fn line_of(teller: &Server, about: &str) -> Result<NodeLine, String> {
    nodes(&mut teller.client())?.remove(about).ok_or_else(|| format!("{about} is unknown"))
}

/// Fails unless all nodes agree on a healthy cluster: each says that the state is ok, all know the same ids, ports,
/// epochs and slots, and every link is up.
pub fn agree(servers: &[&Server]) -> Result<(), String> {
    let mut views = Vec::new();
    for server in servers {
        let mut client =
            Client::connect(&server.address()).map_err(|e| format!("port {}: {e}", server.port()))?;
        let state = info(&mut client, "cluster_state").map_err(|e| e.to_string())?;
        if state != "ok" {
            return Err(format!("port {} says cluster_state:{state}", server.port()));
        }
        let view = nodes(&mut client)?;
        for (id, node) in &view {
            if !node.connected || (node.flags != ["master"] && node.flags != ["slave"]) {
                return Err(format!("port {} sees {id} as {node:?}", server.port()));
            }
        }
        if view.len() != servers.len() {
            return Err(format!("port {} knows {} nodes", server.port(), view.len()));
        }
        views.push((server.port(), view, slots(&mut client)?));
    }
    match views.windows(2).find(|w| w[0].1 != w[1].1 || w[0].2 != w[1].2) {
        Some(w) => Err(format!("ports {} and {} differ:\n{:?}\n{:?}", w[0].0, w[1].0, w[0], w[1])),
        None => Ok(()),
    }
}

/// Waits until a node has sync commit, and is one of so many members of its in-sync set.
#[track_caller]
pub fn await_in_sync_set(server: &Server, members: usize) {
    wait::until_ok("the node is in its in-sync set", AGREE, || {
        let info = server.client().call(&["INFO", "replication"]).text();
        let lines = ["sync_commit_is_member:1", &format!("sync_commit_members:{members}")];
        lines.iter().all(|line| info.contains(line)).then_some(()).ok_or(info)
    });
}

/// Returns whether ROLE says that the node is a primary.
pub fn is_primary(server: &Server) -> bool {
    server.client().call(&["ROLE"]).items()[0].text() == "master"
}

/// Repeats CLUSTER FAILOVER with these options until a node is a primary. Without options, the former primary also has to
/// step down: on a busy machine an election can time out, and its winner can give the role back.
#[track_caller]
pub fn promote(node: &Server, options: &[&str]) {
    let (mut client, mut asked) = (node.client(), None::<Instant>);
    let (command, mut reply) = ([&["CLUSTER", "FAILOVER"], options].concat(), String::new());
    let lines = nodes(&mut client).expect("the node answers");
    let former = lines[&my_id(&mut client)].primary.clone().filter(|_| options.is_empty());
    wait::until_ok("the replica is promoted", 4 * AGREE, || {
        if client.call(&["ROLE"]).items()[0].text() == "master" {
            return match &former {
                Some(id) if nodes(&mut client)?[id].is("master") => Err(format!("{id} is still a primary")),
                _ => Ok(()),
            };
        }
        if asked.is_none_or(|time| time.elapsed() > ASK_AGAIN) {
            reply = client.call(&command).text();
            asked = (reply == "OK").then(Instant::now);
        }
        Err(reply.clone())
    });
}

/// Waits until the nodes agree, and each replica has the data of its primary.
#[track_caller]
pub fn await_cluster(nodes: &[Server]) {
    wait::until_ok("all agree", 4 * AGREE, || agree(&nodes.iter().collect::<Vec<_>>()));
    wait::until_ok("the replicas follow", 4 * AGREE, || {
        let mut infos = nodes.iter().map(|node| node.client().call(&["INFO", "replication"]).text());
        infos.find(|info| info.contains("master_link_status:down")).map_or(Ok(()), Err)
    });
}
