//! Kills and cuts off the nodes of one shard with sync commit. The clients know only HAProxy, which has deploy/haproxy.cfg.

use super::PATIENCE;
use super::hosts::{Hosts, PLAIN_PORT, RECOVERY, shows};
use super::load::Load;
use super::network::ip_of;
use crate::client::Client;
use crate::random::Random;
use crate::server::TempDir;
use crate::wait;
use history_check::Verdict;
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const NODES: usize = 3;

/// HAProxy, which ends when this value is dropped.
#[derive(Debug)]
pub struct Balancer {
    /// The last process takes new clients.
    processes: Vec<Child>,
    dir: TempDir,
}

impl Balancer {
    /// Starts it at port 6379, before three nodes with these plain ports.
    pub fn start(address_of: impl Fn(usize) -> String) -> Balancer {
        let text = (0..NODES).fold(include_str!("../../../deploy/haproxy.cfg").to_owned(), |text, node| {
            text.replace(&format!("127.0.0.1:{}", 6381 + node), &address_of(node))
        });
        let dir = TempDir::new("balancer");
        std::fs::write(dir.path().join("haproxy.cfg"), text).expect("our own directory");
        let mut balancer = Balancer { processes: Vec::new(), dir };
        balancer.reload();
        balancer
    }

    /// Starts a process, which tells the earlier one to take no more clients.
    pub fn reload(&mut self) {
        let mut command = Command::new("/usr/sbin/haproxy");
        command.arg("-f").arg(self.dir.path().join("haproxy.cfg")).stderr(Stdio::null());
        if let Some(old) = self.processes.last() {
            command.args(["-sf", &old.id().to_string()]);
        }
        self.processes
            .push(command.spawn().expect("HAProxy is missing: run `make test-all`, which installs it"));
    }

    fn connect(_: u16) -> Result<Client, String> {
        Client::connect_to((Ipv4Addr::LOCALHOST, 6379).into(), PATIENCE).map_err(|error| error.to_string())
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Returns the node among these that leads its shard.
fn leader(nodes: &[usize]) -> Result<usize, String> {
    std::thread::sleep(Duration::from_millis(50));
    nodes
        .iter()
        .copied()
        .find(|&node| shows(node, "sync_commit_leads:1").is_ok())
        .ok_or("nobody leads".into())
}

/// Waits until all nodes vote and are in the in-sync set. Returns the primary.
fn await_whole() -> usize {
    wait::until_ok("the shard is whole", RECOVERY, || {
        let lines = ["sync_commit_members:3", "sync_commit_voters:3", "sync_commit_is_member:1"];
        let primary = leader(&[0, 1, 2])?;
        (0..NODES).try_for_each(|node| lines.iter().try_for_each(|line| shows(node, line)))?;
        (1..NODES)
            .try_for_each(|step| shows((primary + step) % NODES, "master_link_status:up"))
            .map(|()| primary)
    })
}

/// Makes so many faults, of which each fifth hits a replica. Gives `check` the verdict while the logs are still there.
pub fn run(faults: usize, seed: u64, check: impl FnOnce(&Verdict)) {
    let (mut hosts, _balancer) =
        (Hosts::of_one_shard(), Balancer::start(|node| format!("{}:{PLAIN_PORT}", ip_of(node))));
    let (load, mut random) = (Load::new(NODES, Balancer::connect), Random::new(seed));
    await_whole();
    load.during(random.next_u64(), || {
        let serves =
            || load.append(&mut load.router(PATIENCE), 0, 0).then_some(()).ok_or("no write".to_owned());
        for number in 0..faults {
            wait::until_ok("the balancer serves", RECOVERY, serves);
            load.next_round();
            std::thread::sleep(Duration::from_millis(200 + random.below(400) as u64));
            let victim = (await_whole() + usize::from(number % 5 == 4)) % NODES;
            let (others, began_us) = ([1, 2].map(|step| (victim + step) % NODES), load.history.now_us());
            let is_kill = number % 2 == 0;
            if is_kill {
                hosts.kill(victim);
            } else {
                hosts.network.cut(&[victim], &others);
                hosts.network.cut(&others, &[victim]);
            }
            wait::until_ok("the others go on", RECOVERY, || leader(&others).and_then(|_| serves()));
            let (fault, took_ms) =
                (if is_kill { "kill" } else { "partition" }, (load.history.now_us() - began_us) / 1000);
            println!("{fault} of node {victim}: writes go on after {took_ms} ms");
            hosts.network.mend();
            hosts.start_all();
        }
        await_whole();
    });
    print!("seed {seed}, {faults} faults: ");
    check(&load.judge());
}
