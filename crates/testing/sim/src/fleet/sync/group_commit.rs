//! Counts the fsyncs of a primary and two replicas with sync commit and `appendfsync always`.
//!
//! 1. The fsyncs of all nodes overlap: a write takes less time than two in a row, and costs each node one.
//! 2. Clients that write again as soon as they have their replies share one fsync on each node, also if they begin apart.

use crate::Failure;
use crate::fleet::connection::Connection;
use crate::fleet::settings::SyncCommit;
use crate::fleet::{Fleet, SECOND_US, Summary};
use crate::model::Answer;

/// How long an fsync takes, microseconds. That is well above the delays of the network and of preempted threads.
const FSYNC_US: u64 = 8_000;
const CLIENTS: u64 = 20;

/// Runs a seed, and returns its numbers.
pub fn run_group_commit(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::share_fsyncs)
}

impl Fleet {
    fn share_fsyncs(&mut self) -> Result<(), String> {
        self.hosts.truncate(3);
        let settings = &mut self.settings;
        (settings.shards, settings.replicas) = (1, 2);
        (settings.appendfsync, settings.save, settings.rewrite_size) = (Some("always"), "", "1gb");
        settings.sync_commit = Some(SyncCommit { has_lease: true, min_replicas: 1 });
        self.start_all();
        self.wait_for_shards()?;
        self.wait_until_whole()?;
        for host in &self.hosts {
            self.world.set_fsync_time(host.id, FSYNC_US);
            self.world.set_disk_latency(host.id, Some(FSYNC_US / 10));
        }

        let (writes, fsyncs) = self.write_for_a_second(1)?;
        if writes * 2 * FSYNC_US <= SECOND_US || fsyncs * 10 > writes * 11 {
            return Err(format!("a lone client gets {writes} writes, with {fsyncs} fsyncs on a node"));
        }
        let (writes, fsyncs) = self.write_for_a_second(CLIENTS)?;
        if writes * 4 < fsyncs * CLIENTS * 3 {
            return Err(format!("{CLIENTS} clients get {writes} writes, with {fsyncs} fsyncs on a node"));
        }
        Ok(())
    }

    /// Returns how many writes so many clients have got acknowledged, and the most fsyncs that a node has made meanwhile.
    fn write_for_a_second(&mut self, count: u64) -> Result<(u64, u64), String> {
        let address = self.hosts[self.any_primary()?].address();
        let before: Vec<u64> = self.hosts.iter().map(|host| self.world.fsyncs(host.id)).collect();
        let (mut clients, mut writes, end_us) = (Vec::new(), 0, self.world.now_us() + SECOND_US);
        let write = |client: &mut Connection, number: usize| client.send(&["SET", &number.to_string(), "v"]);
        while self.world.now_us() < end_us {
            if (clients.len() as u64) < count.min(writes + 1) {
                let mut client = Connection::open(&self.world, None, address).ok_or("no connection")?;
                write(&mut client, clients.len());
                clients.push(client);
            }
            self.step(end_us)?;
            for (number, client) in clients.iter_mut().enumerate() {
                match client.answer() {
                    Some(Answer::Status(_)) => write(client, number),
                    Some(other) => return Err(format!("a write gets {other:?}")),
                    None => continue,
                }
                writes += 1;
            }
        }
        let fsyncs = self.hosts.iter().zip(before).map(|(host, before)| self.world.fsyncs(host.id) - before);
        Ok((writes, fsyncs.max().unwrap_or(0)))
    }
}
