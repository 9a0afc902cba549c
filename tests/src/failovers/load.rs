//! Random clients that append and read while nodes fail.

use super::hosts::{connect_at, port_of};
use crate::client::Client;
use crate::history::{Access, History, repeat_during};
use crate::random::Random;
use crate::router::Router;
use history_check::Verdict;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

/// The number of hash tags, and so of slots with keys.
pub const TAGS: usize = 18;
/// The number of random clients. Every third one only reads.
const CLIENTS: u64 = 6;
/// The pause of a client between two pipelines.
const PAUSE: Duration = Duration::from_millis(15);

pub struct Load {
    pub history: History,
    ports: Vec<u16>,
    connect: fn(u16) -> Result<Client, String>,
    /// A part of each key's name. It changes with each failover, so that values stay short.
    round: AtomicU32,
}

impl Load {
    /// Returns a load on so many nodes. `connect` leads the clients to a node, or to what stands before all of them.
    pub fn new(nodes: usize, connect: fn(u16) -> Result<Client, String>) -> Load {
        let ports: Vec<u16> = (0..nodes).map(port_of).collect();
        Load { history: History::new(ports.clone(), connect_at), ports, connect, round: AtomicU32::new(0) }
    }

    /// Returns the present key of a hash tag.
    pub fn key(&self, tag: usize) -> String {
        format!("{{{tag}}}{}", self.round.load(Relaxed))
    }

    /// Gives each hash tag a new key.
    pub fn next_round(&self) {
        self.round.fetch_add(1, Relaxed);
    }

    /// Returns a client that waits so long for each reply.
    pub fn router(&self, patience: Duration) -> Router<'static> {
        let mut router = Router::new(&self.ports, self.connect);
        router.patience = patience;
        router
    }

    /// Sends an APPEND to a node, and returns whether it was acknowledged.
    pub fn append(&self, router: &mut Router, node: usize, tag: usize) -> bool {
        self.history.append(router, port_of(node), &self.key(tag))
    }

    /// Lets the random clients work until a task is done.
    pub fn during(&self, seed: u64, task: impl FnOnce()) {
        let mut seeds = Random::new(seed);
        let clients = (0..CLIENTS).map(|number| {
            let mut random = Random::new(seeds.next_u64());
            // Some clients give up soon, and some are still there when a fault ends.
            let mut router = self.router(Duration::from_millis(200 << random.below(5)));
            move || self.send_some(&mut router, &mut random, number % 3 != 0)
        });
        repeat_during(clients, PAUSE, task);
    }

    /// Sends a random pipeline to the home of a random key.
    fn send_some(&self, router: &mut Router, random: &mut Random, may_write: bool) {
        let mut keys: Vec<String> = (0..=random.below(4)).map(|_| self.key(random.below(TAGS))).collect();
        let home = router.home_of(&keys[0]);
        keys.retain(|key| router.home_of(key) == home);
        let mut access = || if may_write && !random.one_in(3) { Access::Append } else { Access::Read };
        let commands: Vec<_> = keys.into_iter().map(|key| (key, access())).collect();
        self.history.send(router, home, &commands, || {});
    }

    /// Judges the history, and prints the counts.
    pub fn judge(&self) -> Verdict {
        let verdict = self.history.judge();
        let Verdict { acknowledged, reads, unknown, lost, taken_back, stale, wrong } = &verdict;
        println!(
            "{acknowledged} writes acknowledged, {} lost, {} wrong, {unknown} without a reply; {reads} reads, {} stale, {} taken back",
            lost.len(),
            wrong.len(),
            stale.len(),
            taken_back.len()
        );
        verdict
    }
}
