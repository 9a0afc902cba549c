//! Counts the jobs of BRPOP that a crash loses or doubles, and how long it holds the producer.
//!
//! Ringslot runs as three nodes with one address and the durability of `ringslot init`, and has workers at each node. Valkey runs as a primary
//! with two replicas and the same AOF. Its clients go to the primary, and its best replica is promoted at once.

use crate::client::{Address, Client};
use crate::cluster::Cluster;
use crate::nodes::{AGREE, await_in_sync_set, await_synchronization};
use crate::program::Program;
use crate::reply::Value;
use crate::server::{Server, Setup};
use crate::{replicas, wait};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// How many workers there are.
pub const WORKERS: usize = 9;
/// How many jobs the producer adds at a time.
const BUNCH: usize = 20;
/// How many bunches are added before the crash, and again after it.
const BUNCHES: usize = 30;
const PAUSE: Duration = Duration::from_millis(2);

/// The node that crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Victim {
    /// The primary.
    Primary,
    /// A replica, which on Ringslot relays for a third of the workers.
    Replica,
}

/// What a crash has cost.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The acknowledged jobs that no worker has got.
    pub lost: usize,
    /// The jobs that were got twice.
    pub doubled: usize,
    /// The longest time between two acknowledgements of the producer.
    pub held: Duration,
}

/// What the clients share.
#[derive(Default)]
struct Queue {
    /// Where the clients of each node connect.
    ports: [AtomicU16; 3],
    bunches: AtomicUsize,
    stops_adding: AtomicBool,
    stops_working: AtomicBool,
    done: Mutex<Vec<usize>>,
}

impl Queue {
    /// Sends a command to a node. Returns `None`, and closes the link, unless it succeeds.
    fn call(&self, link: &mut Option<Client>, node: usize, command: &[String]) -> Option<Value> {
        let connect = || Client::connect(&Address::Port(self.ports[node].load(Relaxed))).ok();
        *link = link.take().or_else(connect);
        let reply = link.as_mut().and_then(|link| link.try_call(command).ok()).filter(|it| !it.is_error());
        if reply.is_none() {
            *link = None;
            std::thread::sleep(PAUSE);
        }
        reply
    }

    /// Adds jobs through the last node. Returns those that were acknowledged, and the longest wait.
    fn produce(&self) -> (Vec<usize>, Duration) {
        let (mut link, mut added, mut held, mut last) = (None, Vec::new(), Duration::ZERO, Instant::now());
        for first in (0..).step_by(BUNCH).take_while(|_| !self.stops_adding.load(Relaxed)) {
            let jobs = (first..first + BUNCH).map(|job: usize| job.to_string());
            let command: Vec<_> = ["LPUSH", "jobs"].map(String::from).into_iter().chain(jobs).collect();
            if self.call(&mut link, 2, &command).is_some() {
                added.extend(first..first + BUNCH);
                held = held.max(std::mem::replace(&mut last, Instant::now()).elapsed());
                self.bunches.fetch_add(1, Relaxed);
                std::thread::sleep(PAUSE);
            }
        }
        (added, held)
    }

    fn work(&self, node: usize) {
        let (mut link, command) = (None, ["BRPOP", "jobs", "0.2"].map(String::from));
        loop {
            let stops = self.stops_working.load(Relaxed);
            match self.call(&mut link, node, &command) {
                Some(Value::Array(popped)) => {
                    self.done.lock().expect("no worker panics").push(popped[1].text().parse().expect("a job"))
                }
                _ if stops => return,
                _ => {}
            }
        }
    }

    /// Returns whether more bunches are added in time.
    fn goes_on(&self) -> bool {
        let wanted = self.bunches.load(Relaxed) + BUNCHES;
        wait::until(4 * AGREE, || (self.bunches.load(Relaxed) >= wanted).then_some(())).is_some()
    }
}

/// Returns three nodes, the primary first, and the port for the clients of each.
fn start(program: &Program, lease_ms: &str) -> (Vec<Server>, Vec<u16>) {
    let setup = Setup::of(program).with("appendonly", "yes").with("appendfsync", "always");
    if program.is_subject {
        let setup = setup.cores(2).with("cluster-node-timeout", "5000").with("sync-commit-lease", lease_ms);
        let shard = Cluster::one_address(&setup.with("sync-commit", "yes").with("min-sync-replicas", "1"), 3);
        shard.servers.iter().for_each(|server| await_in_sync_set(server, 3));
        // A node that has been without a majority, as at its start, serves no slots for one node timeout.
        std::thread::sleep(Duration::from_secs(5));
        return (shard.servers, shard.plain_ports);
    }
    let servers: Vec<_> =
        (0..3).map(|_| setup.clone().with("repl-diskless-sync-delay", "0").start()).collect();
    let port = servers[0].port();
    servers[1..].iter().for_each(|replica| replicas::follow(&mut replica.client(), port));
    servers[1..].iter().for_each(await_synchronization);
    // A replica gets the stream only after its first acknowledgement.
    servers[0].client().pipeline(&[vec!["SET", "k", "v"], vec!["WAIT", "2", "5000"]]);
    (servers, vec![port; 3])
}

/// Crashes a node of a new cluster under a busy queue. Ringslot gets this `sync-commit-lease`.
pub fn crash(program: &Program, victim: Victim, lease_ms: &str) -> Cost {
    let ((mut servers, ports), queue) = (start(program, lease_ms), &Queue::default());
    queue.ports.iter().zip(ports).for_each(|(shared, port)| shared.store(port, Relaxed));
    let (has_recovered, (added, held)) = std::thread::scope(|scope| {
        (0..WORKERS).for_each(|worker| drop(scope.spawn(move || queue.work(worker % 3))));
        let producer = scope.spawn(|| queue.produce());
        let has_begun = queue.goes_on();
        drop(servers.remove(usize::from(victim == Victim::Replica)).crash());
        if victim == Victim::Primary && !program.is_subject {
            let offset = |it: &&Server| replicas::count(&mut it.client(), "replication", "slave_repl_offset");
            let best = servers.iter().max_by_key(offset).expect("there are replicas");
            best.client().call(&["REPLICAOF", "NO", "ONE"]);
            queue.ports.iter().for_each(|port| port.store(best.port(), Relaxed));
        }
        let has_recovered = has_begun && queue.goes_on();
        queue.stops_adding.store(true, Relaxed);
        let produced = producer.join();
        queue.stops_working.store(true, Relaxed);
        (has_recovered, produced.expect("the producer does not panic"))
    });
    assert!(has_recovered, "{program} takes no jobs:\n{}", servers[0].log_tail());
    let mut done = std::mem::take(&mut *queue.done.lock().expect("no worker panics"));
    done.sort_unstable();
    let lost = added.iter().filter(|job| done.binary_search(job).is_err()).count();
    Cost { lost, doubled: done.windows(2).filter(|two| two[0] == two[1]).count(), held }
}
