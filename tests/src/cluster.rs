//! A cluster of servers on the loopback address: how it forms, and what an operator does to it.
//!
//! Not here: the questions and commands to single nodes ([`crate::nodes`]), and nodes that a network can cut off ([`crate::failovers`]).

use crate::client::Client;
use crate::nodes::{self, AGREE, is_primary};
use crate::router::SLOTS;
use crate::server::{Server, Setup, Stopped, free_port};
use crate::wait;

/// The nodes of a cluster. The primaries of the start come first.
#[derive(Debug)]
pub struct Cluster {
    /// The servers.
    pub servers: Vec<Server>,
    /// The plain port of each server in a cluster with one address. Other clusters have none.
    pub plain_ports: Vec<u16>,
}

impl Cluster {
    /// Starts three or more primaries, and joins them with `redis-cli --cluster create`.
    #[track_caller]
    pub fn create(setups: impl IntoIterator<Item = Setup>) -> Cluster {
        let cluster = Cluster::of_strangers(setups);
        nodes::create(&cluster.servers.iter().collect::<Vec<_>>());
        cluster
    }

    /// Starts any number of primaries, and joins them without redis-cli. They get equal shares of the slots.
    #[track_caller]
    pub fn join(setups: impl IntoIterator<Item = Setup>) -> Cluster {
        let cluster = Cluster::of_strangers(setups);
        let shards = cluster.servers.len();
        for (at, server) in cluster.servers.iter().enumerate() {
            let [first, last, epoch] =
                [at * SLOTS / shards, (at + 1) * SLOTS / shards - 1, at + 1].map(|number| number.to_string());
            server.client().call(&["CLUSTER", "ADDSLOTSRANGE", &first, &last]).ok();
            server.client().call(&["CLUSTER", "SET-CONFIG-EPOCH", &epoch]).ok();
            meet(server, &cluster.servers[..at]);
        }
        cluster.await_whole();
        cluster
    }

    /// Starts one shard of so many nodes with plain ports, and waits until the replicas have the data. Three or more vote.
    #[track_caller]
    pub fn one_address(setup: &Setup, count: usize) -> Cluster {
        Cluster::one_address_by("plain-port", setup, count)
    }

    /// Does the same with this directive for the plain ports.
    #[track_caller]
    pub fn one_address_by(directive: &str, setup: &Setup, count: usize) -> Cluster {
        let setup = setup.clone().with("cluster-replicas-vote", "yes").with("repl-diskless-sync-delay", "0");
        let plain_ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let setups = plain_ports.iter().map(|port| setup.clone().with(directive, &port.to_string()));
        let shard = Cluster { servers: Cluster::of_strangers(setups).servers, plain_ports };
        nodes::own_all_slots(&shard.servers[0]);
        shard.servers[1..].iter().for_each(|replica| nodes::add_replica(replica, &shard.servers[0]));
        shard.await_primary(0);
        for server in shard.servers.iter().filter(|_| count >= 3) {
            wait::until_ok("all nodes vote", AGREE, || {
                let info = server.client().call(&["CLUSTER", "INFO"]).text();
                (info.matches("state=up").count() == count).then_some(()).ok_or(info)
            });
        }
        shard
    }

    /// Starts nodes that do not know each other yet.
    #[track_caller]
    fn of_strangers(setups: impl IntoIterator<Item = Setup>) -> Cluster {
        let servers = setups.into_iter().map(|setup| setup.cluster().start()).collect();
        Cluster { servers, plain_ports: Vec::new() }
    }

    /// Starts a replica for each of the nodes at these places, and waits until the cluster is whole.
    #[track_caller]
    pub fn with_replicas(mut self, setup: &Setup, primaries: &[usize]) -> Cluster {
        for &primary in primaries {
            let replica = setup.clone().cluster().start();
            meet(&replica, self.servers[..primary].iter().chain(&self.servers[primary + 1..]));
            nodes::add_replica(&replica, &self.servers[primary]);
            self.servers.push(replica);
        }
        self.await_whole();
        self
    }

    /// Returns the port of each node.
    pub fn ports(&self) -> Vec<u16> {
        self.servers.iter().map(Server::port).collect()
    }

    /// Returns the nodes that say that they are primaries.
    pub fn primaries(&self) -> Vec<&Server> {
        self.servers.iter().filter(|server| is_primary(server)).collect()
    }

    /// Connects to the plain port of a node.
    #[track_caller]
    pub fn plain_client(&self, node: usize) -> Client {
        Client::to_port(self.plain_ports[node])
    }

    /// Waits until the nodes agree, and each replica has the data of its primary.
    #[track_caller]
    pub fn await_whole(&self) {
        nodes::await_cluster(&self.servers);
    }

    /// Has `end` end a node, and starts it again at its place. `end` also gets the cluster without that node.
    #[track_caller]
    pub fn restart(&mut self, node: usize, end: impl FnOnce(Server, &Cluster) -> Stopped) {
        let stopped = end(self.servers.remove(node), self);
        self.servers.insert(node, stopped.start_again());
    }

    /// In a cluster of one shard, promotes a replica and waits until all other nodes follow it.
    #[track_caller]
    pub fn hand_over(&self, successor: usize) {
        nodes::promote(&self.servers[successor], &[]);
        self.await_primary(successor);
    }

    #[track_caller]
    fn await_primary(&self, primary: usize) {
        let followed = format!("master_port:{}\r\nmaster_link_status:up", self.servers[primary].port());
        for (_, replica) in self.servers.iter().enumerate().filter(|(node, _)| *node != primary) {
            wait::until_ok("a replica follows", AGREE, || {
                let info = replica.client().call(&["INFO", "replication"]).text();
                info.contains(&followed).then_some(()).ok_or(info)
            });
        }
    }
}

/// Introduces a node to others, which is quicker than gossip.
#[track_caller]
fn meet<'a>(server: &Server, others: impl IntoIterator<Item = &'a Server>) {
    for other in others {
        server.client().call(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()]).ok();
    }
}
