//! A cluster of one shard whose nodes have plain ports.

use std::time::{Duration, Instant};

use crate::client::Client;
use crate::nodes::{self, AGREE};
use crate::server::{Server, Setup, free_port};
use crate::wait;

/// A manual failover is called off after five seconds, and the manual says to ask again.
const ASK_AGAIN: Duration = Duration::from_secs(6);

/// The nodes. The first one is the primary at the start.
#[derive(Debug)]
pub struct Shard {
    /// The servers.
    pub servers: Vec<Server>,
    /// The plain port of each.
    pub ports: Vec<u16>,
}

impl Shard {
    /// Starts so many nodes, and waits until the replicas have the data. Three or more vote.
    #[track_caller]
    pub fn start(setup: &Setup, count: usize) -> Shard {
        Shard::with_directive("plain-port", setup, count)
    }

    /// Does the same with this directive for the plain ports.
    #[track_caller]
    pub fn with_directive(directive: &str, setup: &Setup, count: usize) -> Shard {
        let setup = setup
            .clone()
            .cluster()
            .with("cluster-replicas-vote", "yes")
            .with("repl-diskless-sync-delay", "0");
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let start = |port: &u16| setup.clone().with(directive, &port.to_string()).start();
        let shard = Shard { servers: ports.iter().map(start).collect(), ports };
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

    /// Connects to the plain port of a node.
    #[track_caller]
    pub fn client(&self, node: usize) -> Client {
        Client::to_port(self.ports[node])
    }

    /// Has a replica take over by CLUSTER FAILOVER, and waits until all others follow it.
    #[track_caller]
    pub fn hand_over(&self, successor: usize) {
        let (mut client, mut asked) = (self.servers[successor].client(), None::<Instant>);
        wait::until_ok("a hand-over", 4 * AGREE, || {
            if client.call(&["ROLE"]).items()[0].text() == "master" {
                return Ok(());
            }
            if asked.is_none_or(|time| time.elapsed() > ASK_AGAIN) {
                asked = (!client.call(&["CLUSTER", "FAILOVER"]).is_error()).then(Instant::now);
            }
            Err(self.servers[successor].log_tail())
        });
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
