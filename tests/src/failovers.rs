//! Forces failovers of real processes in network namespaces, under clients that keep account.
//!
//! ```text
//!     the cluster is whole --> perhaps a move begins --> a fault of a primary --> its replica serves --> the fault ends --.
//!              ^----------------------------------------------------------------------------------------------------------'
//!     in the end: the last value of each key, and all replies --> audit: lost writes, stale reads
//! ```
//!
//! 1. Clients reach all nodes, also those that are cut off.
//! 2. Beside the random clients, one aims: it writes to the primary as soon as the fault has begun, and reads there when the
//!    successor has acknowledged a write.
//! 3. On a busy machine a primary may drop its replica just before the fault. Then no failover may happen, and the round is
//!    not counted.

pub mod balanced;
pub mod comparison;
pub mod firewall;
mod hosts;
mod load;
mod network;
pub mod queue;

use crate::history::Access;
use crate::random::Random;
use crate::router::{Router, slot_of};
use crate::{process, wait};
use history_check::Verdict;
use hosts::{BOTH_IN_SYNC, Hosts, NODES, Shard, call, connect_at, port_of, shows, state_of_move};
use load::{Load, TAGS};
use std::time::Duration;

/// How long a round waits for its failover.
const FAILOVER: Duration = Duration::from_secs(20);
/// How long the client that aims waits for a reply.
const PATIENCE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The primary is cut off, alone or with the replica of another shard.
    Partition,
    /// SIGSTOP.
    Pause,
    /// Nothing passes from the primary to the other nodes, or nothing from them to the primary.
    OneWayCut,
    /// SIGKILL, and a start at once without data.
    EmptyRestart,
    /// SIGKILL, and a start after the failover.
    Kill,
}

const FAULTS: [Fault; 5] =
    [Fault::Partition, Fault::Pause, Fault::OneWayCut, Fault::EmptyRestart, Fault::Kill];

/// Runs a cluster until it has had so many failovers, and gives `check` the verdict while the logs of the nodes are still there.
/// Prints each round. Panics if the cluster does not recover.
pub fn run(is_sync: bool, failovers: usize, seed: u64, check: impl FnOnce(&Verdict)) {
    let (hosts, load) = (Hosts::create(is_sync), &Load::new(NODES, connect_at));
    hosts.await_whole();
    let slots = (0..TAGS).map(|tag| slot_of(load.key(tag).as_bytes()) as i64).collect();
    let mut run =
        Run { hosts, is_sync, load, router: load.router(PATIENCE), random: Random::new(seed), slots };
    load.during(run.random.next_u64(), || {
        let (mut done, mut missed) = (0, 0);
        while done < failovers {
            match run.round(done) {
                true => done += 1,
                false => missed += 1,
            }
            assert!(missed <= 3 + done / 5, "{missed} faults have led to no failover, and {done} have");
        }
        run.hosts.await_whole();
    });
    print!("seed {seed}, {failovers} failovers: ");
    check(&load.judge());
}

struct Run<'a> {
    hosts: Hosts,
    is_sync: bool,
    load: &'a Load,
    /// The client that aims.
    router: Router<'static>,
    random: Random,
    /// The slot of each hash tag.
    slots: Vec<i64>,
}

impl Run<'_> {
    /// Makes the fault with this number, and ends it. Returns whether there was a failover. Any 30 numbers in a row have each fault
    /// in each shard, with a move and without.
    fn round(&mut self, number: usize) -> bool {
        let shards = self.hosts.await_whole();
        self.load.next_round();
        let (fault, shard) = (FAULTS[number % FAULTS.len()], &shards[number % shards.len()]);
        let other = &shards[(number + 1 + self.random.below(2)) % shards.len()];
        let tags = self.tags_of(shard);
        if fault == Fault::EmptyRestart && self.is_sync && !self.keep_replica(shard, tags[0]) {
            return false;
        }
        tags.iter().for_each(|&tag| _ = self.load.append(&mut self.router, shard.primary, tag));
        let state = if number % 2 == 1 { self.begin_move(shard, other) } else { None };
        let began_us = self.load.history.now_us();
        self.make(fault, shard.primary, other.replica);
        if matches!(fault, Fault::Partition | Fault::OneWayCut) {
            self.load.append(&mut self.router, shard.primary, tags[0]);
        }

        let has_failed_over = wait::until(FAILOVER, || {
            std::thread::sleep(Duration::from_millis(20));
            tags.iter().copied().find(|&tag| self.load.append(&mut self.router, shard.replica, tag))
        });
        let (at, took) = (began_us as f64 / 1e6, (self.load.history.now_us() - began_us) as f64 / 1e6);
        let during = state.map(|state| format!(", during a move ({state})")).unwrap_or_default();
        let outcome = if has_failed_over.is_some() { "a failover" } else { "no failover" };
        println!("{at:8.3} {fault:?} of node {}{during}: {outcome} after {took:.1} s", shard.primary);

        let read = (self.load.key(has_failed_over.unwrap_or(tags[0])), Access::Read);
        self.load.history.send(&mut self.router, port_of(shard.primary), &[read], || {
            if fault == Fault::Pause {
                process::thaw(self.hosts.pid(shard.primary));
            }
        });
        self.hosts.network.mend();
        self.hosts.start_all();
        has_failed_over.is_some()
    }

    fn tags_of(&self, shard: &Shard) -> Vec<usize> {
        let has =
            |tag: &usize| shard.slots.iter().any(|(first, last)| (first..=last).contains(&&self.slots[*tag]));
        (0..TAGS).filter(has).collect()
    }

    /// Keeps a primary from dropping its replica until its next start. Returns whether the replica is still in the set.
    fn keep_replica(&self, shard: &Shard, tag: usize) -> bool {
        call(shard.primary, &["CONFIG", "SET", "min-sync-replicas", "1"]).is_ok()
            && self.load.append(&mut self.load.router(FAILOVER), shard.primary, tag)
            && shows(shard.primary, BOTH_IN_SYNC).is_ok()
    }

    /// Begins to move a slot with keys, from the shard that has more of them. Returns after some steps of the move, with its
    /// state if it has not ended.
    fn begin_move(&mut self, one: &Shard, other: &Shard) -> Option<String> {
        let mut ends = [one, other];
        ends.sort_by_key(|shard| self.tags_of(shard).len());
        let ([target, source], steps) = (ends, self.random.below(5));
        let tags = self.tags_of(source);
        let slot = self.slots[*self.random.pick(&tags)].to_string();
        call(source.primary, &["CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", &slot, &slot, "NODE", &target.name])
            .ok()?;
        let mut seen = Vec::new();
        while seen.len() <= steps {
            seen.push(state_of_move(source.primary).ok()??);
            seen.dedup();
        }
        seen.pop()
    }

    /// Makes a fault of a primary. A partition may take the `stranger` along.
    fn make(&mut self, fault: Fault, primary: usize, stranger: usize) {
        let is_second_form = self.random.one_in(2);
        let inside =
            if fault == Fault::Partition && is_second_form { vec![primary, stranger] } else { vec![primary] };
        let outside: Vec<usize> = (0..NODES).filter(|node| !inside.contains(node)).collect();
        match fault {
            Fault::Partition => {
                self.hosts.network.cut(&inside, &outside);
                self.hosts.network.cut(&outside, &inside);
            }
            Fault::Pause => process::freeze(self.hosts.pid(primary)),
            Fault::OneWayCut if is_second_form => self.hosts.network.cut(&outside, &inside),
            Fault::OneWayCut => self.hosts.network.cut(&inside, &outside),
            Fault::EmptyRestart => {
                self.hosts.kill(primary);
                self.hosts.remove_data(primary);
                self.hosts.start_all();
            }
            Fault::Kill => self.hosts.kill(primary),
        }
    }
}
