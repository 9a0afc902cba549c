//! Checks progress: each snapshot, rewrite, full synchronisation, move and expiry ends while the load goes on.
//!
//! ```text
//!     a primary with a replica, alone or in a cluster --> the load begins --> jobs, in the seed's order --> the load ends --> checks
//! ```
//!
//! The seed shrinks windows, budgets and thresholds, so that a hundred kilobytes take as many steps as gigabytes do.
//!
//! 1. No fault is made, so each job has to succeed within [`JOB_US`], and no node may report a stalled one.
//! 2. No request waits for longer than [`REQUEST_US`]: the jobs do not stop the load either.
//! 3. In the end each replica equals its primary.

mod load;

use super::host::{Host, PORT};
use super::process::Process;
use super::{Fleet, PRIMARIES, SECOND_US};
use load::{Client, Command, command, key};
use migration::State;
use state::facts::Scale;
use state::replication::ReplicationFacts;
use std::sync::Arc;

/// How long a job may take, and a request, microseconds. A node reports a stalled job before the first is over.
const JOB_US: u64 = 15 * SECOND_US;
const REQUEST_US: u64 = 3 * SECOND_US;
/// How long the load runs between two looks at a job, microseconds.
const LOOK_US: u64 = 10_000;
/// The longest pause of a client, microseconds, for a moment after a job begins and afterwards.
const BUSY_US: u64 = 1_000;
const CALM_US: u64 = 60_000;
const MOMENT_US: u64 = 100_000;
const CLIENTS: usize = 3;
const TAGS: usize = 6;
/// How many keys of each hash tag expire.
const EXPIRING: u64 = 10;
/// The host of the primary that gets the load.
const PRIMARY: usize = 0;

#[derive(Clone, Copy, Debug)]
enum Job {
    Save(usize),
    /// A snapshot is given up in its middle. Its end is that no core writes it.
    CancelledSave(usize),
    Rewrite(usize),
    FullSync,
    Expiry,
    Move,
}

/// The clients, and what they work on.
struct Load {
    clients: Vec<Client>,
    tags: Vec<u64>,
    replica: usize,
}

fn slot_of(tag: u64) -> u16 {
    slot::slot_of(tag.to_string().as_bytes()).get()
}

/// Returns the facts that the first core of a node has.
fn facts(process: &Process) -> Arc<ReplicationFacts> {
    process.of_cores(|core| Arc::clone(&core.facts().replication)).next().expect("a node has a core")
}

impl Fleet {
    /// Has the seed choose by how much the nodes' limits are shrunk.
    pub(super) fn shrink_limits(&mut self) {
        self.settings.scale = Scale { halvings: 8 + self.random(7) as u8 };
        self.log(format!("{:?}", self.settings.scale));
    }

    pub(super) fn finish_jobs_under_load(&mut self) -> Result<(), String> {
        let mut load = self.prepare_load()?;
        let mut jobs = vec![Job::FullSync, Job::Expiry, Job::CancelledSave(PRIMARY)];
        for host in [PRIMARY, load.replica] {
            self.hosts[host].rest_us = [0, 20, 200][self.random(3) as usize];
            jobs.push(Job::Save(host));
            jobs.extend(self.settings.appendfsync.map(|_| Job::Rewrite(host)));
        }
        jobs.extend(self.settings.is_cluster.then_some(Job::Move));
        while !jobs.is_empty() {
            let job = jobs.swap_remove(self.random(jobs.len() as u64) as usize);
            self.log(format!("{job:?} begins"));
            self.finish(job, &mut load).map_err(|why| format!("{job:?}: {why}"))?;
        }
        self.summary.acknowledged = load.clients.iter().map(|client| client.answered).sum();
        self.pass(3 * SECOND_US)?;
        if self.settings.is_cluster {
            return self.replicas_are_equal();
        }
        match self.text(PRIMARY, &["DEBUG", "DIGEST"])? == self.text(load.replica, &["DEBUG", "DIGEST"])? {
            true => Ok(()),
            false => Err("the replica differs from its primary".to_owned()),
        }
    }

    /// Starts the nodes, and gives the primary its data.
    fn prepare_load(&mut self) -> Result<Load, String> {
        // The jobs are those of this scenario, and no others.
        (self.settings.save, self.settings.rewrite_size) = ("", "1gb");
        let is_cluster = self.settings.is_cluster;
        let replica = if is_cluster { PRIMARIES } else { 1 };
        if is_cluster {
            self.form_shards(PRIMARIES)?;
        } else {
            self.hosts.push(Host::new(self.world.add_host()));
            self.start_all();
            let ip = self.hosts[PRIMARY].id.ip().to_string();
            self.expect_ok(replica, &["REPLICAOF", &ip, &PORT.to_string()])?;
            self.pass(3 * SECOND_US)?;
        }
        let is_its_own = |tag: &u64| !is_cluster || usize::from(slot_of(*tag)) < slot::SLOT_COUNT / PRIMARIES;
        let tags: Vec<u64> =
            std::iter::repeat_with(|| self.world.random()).filter(is_its_own).take(TAGS).collect();
        self.send_to_primary(tags.iter().flat_map(|&tag| load::data(tag)).collect())?;
        let client = |_| Client::new(self.hosts[PRIMARY].address(), tags.clone(), is_cluster);
        Ok(Load { clients: (0..CLIENTS).map(client).collect(), tags, replica })
    }

    fn send_to_primary(&mut self, commands: Vec<Command>) -> Result<(), String> {
        let commands: Vec<Vec<&str>> =
            commands.iter().map(|words| words.iter().map(String::as_str).collect()).collect();
        self.ask_in_turn(PRIMARY, &commands.iter().map(Vec::as_slice).collect::<Vec<_>>()).map(drop)
    }

    /// Begins a job, and runs the load until the job has ended.
    fn finish(&mut self, job: Job, load: &mut Load) -> Result<(), String> {
        let is_saving = |process: &Process| facts(process).persistence.save.is_some();
        match job {
            Job::Save(host) => {
                let before = self.node(host).facts.hub_counters.saves.get();
                self.text(host, &["BGSAVE", "SCHEDULE"])?;
                self.await_job(load, host, |node| {
                    node.facts.hub_counters.saves.get() > before && !is_saving(node)
                })
            }
            Job::CancelledSave(host) => {
                self.text(host, &["BGSAVE", "SCHEDULE"])?;
                self.run_clients(load, BUSY_US, self.random(LOOK_US))?;
                // The snapshot may have ended already.
                self.ask(host, &["BGSAVE", "CANCEL"])?;
                let has_no_snapshot =
                    |node: &Process| node.of_cores(node::Core::has_snapshot).all(|has| !has);
                self.await_job(load, host, |node| !is_saving(node) && has_no_snapshot(node))
            }
            Job::Rewrite(host) => {
                let before = self.node(host).facts.hub_counters.rewrites.get();
                self.ask(host, &["BGREWRITEAOF"])?;
                let is_over = |node: &Process| {
                    facts(node).persistence.journal.as_ref().is_some_and(|journal| journal.rewrite.is_none())
                };
                self.await_job(load, host, |node| {
                    node.facts.hub_counters.rewrites.get() > before && is_over(node)
                })
            }
            Job::FullSync => {
                let before = facts(self.node(load.replica)).id;
                self.force_full_sync(PRIMARY)?;
                self.await_job(load, load.replica, |node| facts(node).id != before && facts(node).link_up)
            }
            Job::Expiry => {
                let expired = |node: &Process| node.of_cores(|core| core.facts().totals.expired).sum::<u64>();
                let all = expired(self.node(PRIMARY)) + EXPIRING * load.tags.len() as u64;
                let set = |tag, number| command(["SET", &key(tag, "expiring", number), "v", "PX", "200"]);
                let of_tag = |&tag: &u64| (0..EXPIRING).map(move |number| set(tag, number));
                self.send_to_primary(load.tags.iter().flat_map(of_tag).collect())?;
                self.await_job(load, PRIMARY, |node| expired(node) >= all)
            }
            Job::Move => {
                let mut slots: Vec<u16> = load.tags.iter().map(|&tag| slot_of(tag)).collect();
                slots.sort_unstable();
                let (first, last) = (slots[0], slots[TAGS / 2 - 1]);
                self.begin_move(PRIMARY, (first, last), PRIMARY + 1)?;
                load.tags.retain(|&tag| slot_of(tag) > last);
                self.summary.moved += 1;
                self.await_job(load, PRIMARY, |node| node.facts.migrations.all()[0].state == State::Success)
            }
        }
    }

    fn node(&self, host: usize) -> &Process {
        self.hosts[host].process.as_ref().expect("no node ends here")
    }

    /// Runs the load until something is true of a node (rule 1).
    fn await_job(
        &mut self,
        load: &mut Load,
        host: usize,
        is_over: impl Fn(&Process) -> bool,
    ) -> Result<(), String> {
        let since_us = self.world.now_us();
        while !is_over(self.node(host)) {
            let age_us = self.world.now_us() - since_us;
            for host in 0..self.hosts.len() {
                if let Some((kind, _)) = self.node(host).facts.stalls.stalled().first() {
                    return Err(format!(
                        "it does not end, and host {host} reports a stalled {}",
                        kind.name()
                    ));
                }
            }
            if age_us > JOB_US {
                return Err("it does not end, and no node reports that".to_owned());
            }
            self.run_clients(load, if age_us < MOMENT_US { BUSY_US } else { CALM_US }, LOOK_US)?;
        }
        Ok(())
    }

    /// Runs the nodes with their clients for so many microseconds (rule 2).
    fn run_clients(&mut self, load: &mut Load, pause_us: u64, us: u64) -> Result<(), String> {
        let end_us = self.world.now_us() + us;
        while self.world.now_us() < end_us {
            for client in &mut load.clients {
                client.listen(&self.world, pause_us)?;
                client.due_us = client.due_us.min(self.world.now_us() + pause_us);
                client.speak(&self.world);
                if client.waits() && self.world.now_us() > client.asked_us + REQUEST_US {
                    return Err("a client gets no answer".to_owned());
                }
            }
            let due = load.clients.iter().filter(|client| !client.waits()).map(|client| client.due_us);
            self.step(due.fold(end_us, u64::min))?;
        }
        Ok(())
    }
}
