//! The nodes of a cluster, each on a host of its own.
//!
//! Unlike those of a [`crate::cluster::Cluster`], these nodes are often down or cut off. So any thread reaches them by their
//! numbers, and a missing reply is an error and not a panic.

use super::network::{Network, ip_of};
use crate::client::Client;
use crate::nodes::{nodes, redis_cli_ok, slots};
use crate::reply::Value;
use crate::server::{Server, Setup, TempDir};
use crate::wait;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

pub const NODES: usize = 6;
/// The port of the first node. Each node has another one, so that a port tells the node.
const FIRST_PORT: u16 = 7000;
/// The plain port of each node, if there is one shard.
pub const PLAIN_PORT: u16 = 6380;
/// `cluster-node-timeout`, once the cluster is formed.
const NODE_TIMEOUT_MS: &str = "1000";
/// How long a node may take to answer an operator.
const ANSWER: Duration = Duration::from_secs(5);
/// How long the cluster may take to become whole. The machine may be busy.
pub const RECOVERY: Duration = Duration::from_secs(120);

/// Returns the port of a node.
pub fn port_of(node: usize) -> u16 {
    FIRST_PORT + node as u16
}

/// Opens a connection to a node.
pub fn connect(node: usize) -> Result<Client, String> {
    let client = Client::connect_to((ip_of(node), port_of(node)).into(), ANSWER);
    client.map_err(|error| format!("node {node}: {error}"))
}

/// Opens a connection to the node with this port.
pub fn connect_at(port: u16) -> Result<Client, String> {
    connect(node_of(port))
}

fn node_of(port: u16) -> usize {
    usize::from(port - FIRST_PORT)
}

/// Sends a command on a new connection. Fails without a reply, or if that is an error.
pub fn call(node: usize, command: &[&str]) -> Result<Value, String> {
    match connect(node)?.try_call(command) {
        Ok(reply) if !reply.is_error() => Ok(reply),
        other => Err(format!("node {node} answers {command:?} with {other:?}")),
    }
}

/// Fails unless the node's INFO has this line.
pub fn shows(node: usize, line: &str) -> Result<(), String> {
    let info = call(node, &["INFO"])?.text();
    info.lines()
        .any(|other| other == line)
        .then_some(())
        .ok_or_else(|| format!("node {node} lacks {line}: {info}"))
}

/// The line of INFO that tells that both nodes of a shard are in its in-sync set.
pub const BOTH_IN_SYNC: &str = "sync_commit_members:2";

/// A shard of a whole cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    pub primary: usize,
    pub replica: usize,
    /// The node id of the primary.
    pub name: String,
    /// The first and the last slot of each range.
    pub slots: Vec<(i64, i64)>,
}

pub struct Hosts {
    pub network: Network,
    setups: Vec<Setup>,
    is_sync: bool,
    /// The nodes that were not killed. They do not listen on the loopback address, so [`connect`] leads to them.
    servers: Vec<Option<Server>>,
    /// This is `None` only when the value is dropped.
    dir: Option<TempDir>,
}

impl Hosts {
    fn start(setup: Setup, nodes: usize, is_sync: bool) -> Hosts {
        let setup = setup
            .cluster()
            .with("protected-mode", "no")
            .with("appendonly", "yes")
            .with("cluster-allow-replica-migration", "no")
            .with("repl-diskless-sync-delay", "0");
        let setup = if is_sync { setup.with("sync-commit", "yes") } else { setup };
        Hosts::of(vec![setup; nodes], is_sync)
    }

    /// Starts a node with each of these settings.
    pub fn of(setups: Vec<Setup>, is_sync: bool) -> Hosts {
        let nodes = setups.len();
        let (network, dir) = (Network::new(nodes), Some(TempDir::new("failovers")));
        let mut hosts = Hosts { network, setups, is_sync, servers: (0..nodes).map(|_| None).collect(), dir };
        hosts.start_all();
        hosts
    }

    /// Starts three nodes with sync commit and plain ports, which form one shard by themselves.
    pub fn of_one_shard() -> Hosts {
        let setup = Setup::subject(2)
            .with("plain-port", &PLAIN_PORT.to_string())
            .with("cluster-join", &format!("{}:{FIRST_PORT}", ip_of(0)))
            .with("cluster-shards", "1")
            .with("cluster-replicas", "2")
            .with("cluster-node-timeout", NODE_TIMEOUT_MS);
        Hosts::start(setup, 3, true)
    }

    /// Starts six nodes, and joins them with redis-cli.
    pub fn create(is_sync: bool) -> Hosts {
        let mut hosts = Hosts::start(Setup::subject(2), NODES, is_sync);
        let addresses: Vec<String> =
            (0..NODES).map(|node| format!("{}:{}", ip_of(node), port_of(node))).collect();
        (0..NODES)
            .for_each(|node| drop(wait::until_ok("a node starts", RECOVERY, || call(node, &["DBSIZE"]))));
        let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
        redis_cli_ok(
            &[&["--cluster", "create"], &addresses[..], &["--cluster-replicas", "1", "--cluster-yes"]]
                .concat(),
        );
        // A handshake has one node timeout. If a busy machine misses a short one, redis-cli waits for ever.
        for node in 0..NODES {
            let shorten = || call(node, &["CONFIG", "SET", "cluster-node-timeout", NODE_TIMEOUT_MS]);
            wait::until_ok("a node takes the timeout", RECOVERY, shorten);
        }
        for setup in &mut hosts.setups {
            *setup = setup.clone().with("cluster-node-timeout", NODE_TIMEOUT_MS);
        }
        hosts
    }

    pub(super) fn dir_of(&self, node: usize) -> PathBuf {
        self.dir.as_ref().expect("it is there until the end").path().join(node.to_string())
    }

    /// Starts the nodes that were killed.
    pub fn start_all(&mut self) {
        (0..self.servers.len()).for_each(|node| self.start_again(node));
    }

    /// Starts a node, unless it runs.
    pub fn start_again(&mut self, node: usize) {
        if self.servers[node].is_none() {
            let setup = self.network.place(node, self.setups[node].clone());
            self.servers[node] = Some(setup.spawn_in(port_of(node), &self.dir_of(node)));
        }
    }

    /// Returns the process id of a node that runs.
    pub fn pid(&self, node: usize) -> u32 {
        self.servers[node].as_ref().expect("the node runs").pid()
    }

    /// Ends a node with SIGKILL.
    pub fn kill(&mut self, node: usize) {
        self.servers[node] = None;
    }

    /// Waits so long for a node to end by itself, and returns whether it has. It then counts as killed.
    pub fn await_end(&mut self, node: usize, patience: Duration) -> bool {
        self.servers[node].take_if(|server| server.wait_end(patience).is_some()).is_some()
    }

    /// Removes the data of a node that was killed. Its nodes.conf stays.
    pub fn remove_data(&self, node: usize) {
        fs::remove_dir_all(self.dir_of(node).join("appendonlydir")).expect("the node has an AOF");
    }

    /// Waits until all nodes agree, no slot is moving, and each shard has a replica that may take over. Returns the shards, in
    /// an order that failovers do not change.
    pub fn await_whole(&self) -> Vec<Shard> {
        wait::until_ok("the cluster is whole", RECOVERY, || {
            std::thread::sleep(Duration::from_millis(100));
            let shards = shards_of(0)?;
            for node in 1..NODES {
                match shards_of(node)? {
                    same if same == shards => {}
                    other => return Err(format!("node 0 sees {shards:?}, and node {node} sees {other:?}")),
                }
            }
            for shard in &shards {
                shows(shard.replica, "master_link_status:up")?;
                if self.is_sync {
                    shows(shard.primary, BOTH_IN_SYNC)?;
                }
                if let Some(state) = state_of_move(shard.primary)? {
                    return Err(format!("a move of node {} is in the state {state}", shard.primary));
                }
            }
            Ok(shards)
        })
    }
}

/// Returns the state of a node's newest migration, unless that has ended.
pub fn state_of_move(node: usize) -> Result<Option<String>, String> {
    let jobs = call(node, &["CLUSTER", "GETSLOTMIGRATIONS"])?;
    let fields = jobs.items().first().map_or(&[][..], Value::items);
    let state = fields.chunks(2).find(|pair| pair[0].text() == "state").map(|pair| pair[1].text());
    Ok(state.filter(|state| !["success", "failed", "cancelled"].contains(&state.as_str())))
}

/// Returns the shards as a node sees them. Fails unless it sees a whole cluster.
fn shards_of(node: usize) -> Result<Vec<Shard>, String> {
    let mut client = connect(node)?;
    let (lines, ranges) = (nodes(&mut client)?, slots(&mut client)?);
    let shard = |(_, replica): (_, &crate::nodes::NodeLine)| {
        let name = replica.primary.clone().filter(|_| replica.flags == ["slave"])?;
        let primary = lines.get(&name).filter(|primary| primary.flags == ["master"])?;
        let slots = ranges.iter().filter(|range| range.3 == name).map(|range| (range.0, range.1)).collect();
        Some(Shard { primary: node_of(primary.port), replica: node_of(replica.port), name, slots })
    };
    let mut shards: Vec<Shard> = lines.iter().filter_map(shard).collect();
    shards.sort_by_key(|shard| shard.primary.min(shard.replica));
    let is_ok = crate::nodes::info(&mut client, "cluster_state").is_ok_and(|state| state == "ok");
    match is_ok && 2 * shards.len() == NODES {
        true => Ok(shards),
        false => Err(format!("node {node} sees {lines:#?}")),
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.servers.clear();
        if let Some(dir) = self.dir.take_if(|_| std::thread::panicking()) {
            eprintln!("The files and logs of the nodes stay in {}", dir.path().display());
            std::mem::forget(dir);
        }
    }
}
