//! Runs a whole cluster on one thread: the real server, with one to four cores in each node, on simulated hosts that crash,
//! lose power, are cut off, and have wrong clocks and failing disks.
//!
//! ```text
//!     seed -> faults, one after the other -> hosts: bus, replication, files, cores <--connections--> writers
//!     the faults end, the cluster recovers -> checks: one owner a slot, all agree, replicas equal, keys at home, lost writes
//! ```
//!
//! Time is simulated: minutes of a cluster pass in a second. `run(seed, ..)` does exactly the same each time.
//!
//! 1. Each key has only one writer, and each value is greater than the last. So the values in the end tell which
//!    acknowledged writes are lost.
//! 2. In half of the seeds, faults overlap. In the others, the cluster recovers from each fault before the next one,
//!    and may lose far less (`losses.rs`).
//! 3. After each fault, a node has to be able to start from the disk, with what it has confirmed (`promises.rs`).

mod aside;
mod atomic_moves;
mod cache;
mod checks;
mod connection;
mod disks;
mod failovers;
mod faults;
mod foreign;
mod forming;
mod further_types;
mod growing;
mod guests;
mod homes;
mod host;
mod kept;
mod kills;
mod light_load;
mod loads;
mod losses;
mod lost_disk;
mod moves;
mod process;
mod progress;
mod promises;
mod reports;
mod request;
mod rivals;
mod rollouts;
mod search;
mod search_in_cluster;
mod secrets;
mod settings;
mod shared_settings;
mod slow_replica;
mod spreading;
mod sync;
mod users;
mod votes;
mod writer;

use crate::Failure;
use crate::model::Answer;
use crate::world::catch_panic;
use atomic_moves::Aim;
use connection::Connection;
pub use failovers::{Pairs, run_failovers, run_mass_failure};
use guests::Guests;
use host::Host;
use losses::Holdings;
pub use reports::{run_early_standstill, run_reports, run_standstill};
use runtime::simulated::{Crash, World};
use settings::Settings;
use std::collections::{BTreeMap, BTreeSet};
use sync::SyncState;
pub use sync::{Plot, SYNC_CANARIES, SyncRun, run_group_commit, run_small};
use votes::Votes;
use writer::Writer;

/// The number of primaries. Each has one replica.
const PRIMARIES: usize = 3;
/// How long a cluster may take to recover after all faults have ended, microseconds. A replica whose primary loses power
/// during their handshake waits for `repl-timeout` first, which is a minute.
const RECOVERY_US: u64 = 90_000_000;
const SECOND_US: u64 = 1_000_000;

/// The numbers of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Faults that were made.
    pub faults: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Acknowledged writes that are lost, as asynchronous replication allows.
    pub lost: u64,
    /// Slots that were moved completely to another node.
    pub moved: u64,
    /// Replicas that were elected.
    pub failovers: u64,
    /// Seconds in which a cluster has changed roles to spread them.
    pub role_changes: u64,
    /// Planned hand-overs that the clients of plain ports have outlasted.
    pub hand_overs: u64,
    /// Starts of nodes with more than one core.
    pub starts_with_cores: u64,
    /// Snapshots that were saved.
    pub snapshots: u64,
    /// Rewrites of an AOF that were completed.
    pub rewrites: u64,
    /// Calls of disks that failed.
    pub failed_calls: u64,
    /// Disks from whose copy a node was started.
    pub disks_checked: u64,
    /// Confirmed values that such nodes had.
    pub promises_checked: u64,
    /// With sync commit: stale reads, as wild clocks with a lease allow.
    pub stale: u64,
    /// With sync commit: shards whose members had all lost their copies.
    pub accepted_losses: u64,
    /// The longest time for which a failover has stopped writes, or with sync commit a dead replica; microseconds.
    pub longest_stall_us: u64,
}

/// Ends a primary while its replica is loading all of its data, and checks that the replica takes over with that data.
pub fn run_load(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::lose_primary_during_load)
}

/// Ends a primary whose data its replica cannot read, and checks that the replica takes over with the data that it had.
pub fn run_damaged_load(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::lose_primary_with_damaged_data)
}

/// Lets a primary lose its disk and so its node id, and checks that its replica takes over.
pub fn run_lost_disk(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::lose_disk_of_primary)
}

/// Ends the target of a move as soon as it has answered, and checks that its replica serves the slots.
pub fn run_lost_target(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::lose_target_after_move)
}

/// Takes slots from a primary that is down, and checks that it has none of their keys after its start.
pub fn run_lost_slots(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::lose_slots_before_load)
}

/// Lets two replicas ask for votes at the same moment, and checks that no epoch has two winners.
pub fn run_rivals(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::let_rivals_stand)
}

/// Sends a replica a command that it cannot apply, and checks that it neither acknowledges nor takes over.
pub fn run_impossible_command(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::send_impossible_command)
}

/// Writes what a replica of another server does not know, and checks that neither WAIT nor a failover counts on it.
pub fn run_foreign_replica(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::stop_foreign_replica)
}

/// Sends a replica an atomic slot migration that fails, and checks that none of its keys is seen or stays.
pub fn run_failed_import(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::send_import_that_fails)
}

/// Moves slots atomically under load, with a fault at one step, and checks that they have one owner with all keys.
pub fn run_atomic_move(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::cluster(seed);
    fleet.settings.databases = 1 + (seed % 3) as usize;
    fleet.run_scenario(|fleet| fleet.move_slots_with_a_fault(None))
}

/// Does the same as [`run_atomic_move`], and the fault is the death of a target that its replica has not heard lately.
pub fn run_unheard_target(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| fleet.move_slots_with_a_fault(Some(Aim::UnheardTarget)))
}

/// Does the same as [`run_atomic_move`], and the fault is the death of a target whose claim can overtake its keys.
pub fn run_early_claim(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| fleet.move_slots_with_a_fault(Some(Aim::EarlyClaim)))
}

/// Runs a cluster with `cluster-secret` and faults for this number of simulated seconds, and changes the secret all the time.
pub fn run_secret(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| fleet.live_with_secret(seconds))
}

/// Runs a cluster with `acl-cluster` and faults for this number of simulated seconds, and checks that all have the same users.
pub fn run_users(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| fleet.live_with_shared_users(seconds))
}

/// Does the same as [`run_users`] with `config-cluster`, directives and libraries.
pub fn run_settings(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| fleet.live_with_shared_settings(seconds))
}

/// Changes documents and sketches among faults and moves, and checks that all copies are equal.
pub fn run_further_types(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::cluster(seed);
    fleet.shrink_limits();
    fleet.run_scenario(|fleet| fleet.live_with_further_types(4))
}

/// Moves nodes between machines and zones, and checks that the cluster ends spread and then changes no role.
pub fn run_spreading(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::spread_after_moves)
}

/// Restarts nodes as a StatefulSet does, with a mishap, and checks that no shard loses its last current copy.
pub fn run_rollout(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::roll_out_with_a_mishap)
}

/// Runs a cluster with three databases and faults for this number of simulated seconds, and checks it as [`run`] does.
pub fn run_databases(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::cluster(seed);
    (fleet.settings.databases, fleet.settings.others) = (3, kept::DIRECTIVES);
    fleet.run_scenario(|fleet| fleet.live_with_faults(seconds))
}

/// Starts nodes with `cluster-join` in any order and among faults, and checks that they form one cluster.
pub fn run_forming(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::form_among_faults)
}

/// Starts further nodes with a higher `cluster-shards` among faults, and checks that the cluster grows.
pub fn run_growing(seed: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(Fleet::grow_among_faults)
}

/// Kills a standalone node again and again, and checks that its AOF has all acknowledged writes.
pub fn run_kills(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    fleet.settings.appendfsync.get_or_insert("everysec");
    fleet.run_scenario(Fleet::kill_again_and_again)
}

/// Gives a node with writes of its own full syncs among faults, and checks that it has put these writes aside.
pub fn run_aside(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    if fleet.settings.appendfsync.is_none() {
        fleet.settings.save = "3600 1";
    }
    fleet.run_scenario(Fleet::diverge_again_and_again)
}

/// Lets the clients of a standalone node send one request at a time, and checks that none has to wait for a core's tick.
pub fn run_light_load(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    fleet.settings.appendfsync = None;
    fleet.run_scenario(Fleet::serve_light_load)
}

/// Writes faster than a replica takes the stream, and checks that `repl-throttling-enabled` keeps it until it freezes.
pub fn run_slow_replica(seed: u64) -> Result<Summary, Failure> {
    Fleet::new(seed, false).run_scenario(Fleet::outrun_replica)
}

/// Fills a standalone node that has an adaptive policy of eviction, and checks what stays.
pub fn run_cache(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    fleet.settings.appendfsync.get_or_insert("everysec");
    fleet.run_scenario(Fleet::serve_as_cache)
}

/// Fills a standalone node whose victims are in a locked slot, and checks that it refuses no write.
pub fn run_locked_cache(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    fleet.settings.appendfsync.get_or_insert("everysec");
    fleet.run_scenario(Fleet::evict_from_locked_slot)
}

/// Changes the documents of a standalone node in many ways, and compares its queries with a scan of the keys.
pub fn run_search(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    fleet.settings.appendfsync.get_or_insert("everysec");
    fleet.shrink_limits();
    fleet.run_scenario(|fleet| fleet.search_beside_writes(10))
}

/// Queries a cluster while slots move and primaries change, and compares with a scan of the keys.
pub fn run_search_in_cluster(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::cluster(seed);
    fleet.shrink_limits();
    fleet.run_scenario(|fleet| fleet.search_among_moves_and_failovers(5))
}

/// Runs background jobs with shrunk limits beside a load that never rests, and checks that each of them ends.
pub fn run_progress(seed: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, seed / 4 % 3 == 2);
    fleet.shrink_limits();
    fleet.run_scenario(Fleet::finish_jobs_under_load)
}

/// Does the same as [`run`], with shrunk limits.
pub fn run_shrunk(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::cluster(seed);
    fleet.shrink_limits();
    fleet.run_scenario(|fleet| fleet.live_with_faults(seconds))
}

/// Runs a standalone node with a failing disk for this number of simulated seconds, and checks its files.
pub fn run_disk(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    let mut fleet = Fleet::new(seed, false);
    fleet.settings.others = if seed % 2 == 1 { kept::DIRECTIVES } else { &[] };
    fleet.run_scenario(|fleet| fleet.live_with_failing_disk(seconds))
}

/// A cluster or a single node with its writers, and what the checks remember.
struct Fleet {
    seed: u64,
    world: World,
    settings: Settings,
    hosts: Vec<Host>,
    writers: Vec<Writer>,
    guests: Guests,
    summary: Summary,
    /// The pairs of hosts between which nothing passes, from the first to the second.
    cuts: BTreeSet<(usize, usize)>,
    /// The time of the next planned crash in microseconds, and its host.
    planned_crash: Option<(u64, usize)>,
    /// The hosts whose disks fail, each with the end of its fault, microseconds.
    failing_disks: BTreeMap<usize, u64>,
    /// The hosts whose disks have failed, and have not been checked since.
    unchecked_disks: BTreeSet<usize>,
    /// The slots that an operator has begun to move.
    moved_slots: BTreeSet<u16>,
    /// The first failure that was found in the middle of something else.
    failure: Option<String>,
    holdings: Holdings,
    votes: Votes,
    sync: SyncState,
    /// The faults and other events of the run. They are printed with a failure.
    events: Vec<String>,
}

/// Runs a cluster with faults for this number of simulated seconds, and checks it.
pub fn run(seed: u64, seconds: u64) -> Result<Summary, Failure> {
    Fleet::cluster(seed).run_scenario(|fleet| fleet.live_with_faults(seconds))
}

impl Fleet {
    fn cluster(seed: u64) -> Fleet {
        Fleet::new(seed, true)
    }

    fn new(seed: u64, is_cluster: bool) -> Fleet {
        let world = World::new(seed);
        world.tap(host::PORT + 10_000);
        let settings = Settings::new(&world, seed, is_cluster);
        let nodes = if is_cluster { 2 * PRIMARIES } else { 1 };
        let hosts = (0..nodes).map(|_| Host::new(world.add_host())).collect();
        Fleet {
            seed,
            world,
            events: vec![format!("{settings:?}")],
            settings,
            hosts,
            writers: Vec::new(),
            guests: Guests::default(),
            summary: Summary::default(),
            cuts: BTreeSet::new(),
            planned_crash: None,
            failing_disks: BTreeMap::new(),
            unchecked_disks: BTreeSet::new(),
            moved_slots: BTreeSet::new(),
            failure: None,
            holdings: Holdings::default(),
            votes: Votes::default(),
            sync: SyncState::default(),
        }
    }

    /// Runs a scenario, and returns its numbers. Fails if a check fails or the scenario panics.
    fn run_scenario(
        mut self,
        scenario: impl FnOnce(&mut Fleet) -> Result<(), String>,
    ) -> Result<Summary, Failure> {
        let result = catch_panic(|| scenario(&mut self)).unwrap_or_else(Err);
        for host in 0..self.hosts.len() {
            self.end_process(host, Crash::Killed);
            self.summary.failed_calls += self.world.failed_disk_calls(self.hosts[host].id);
        }
        match self.failure.take().map_or(result, Err) {
            Ok(()) => Ok(self.summary.clone()),
            Err(what) => {
                Err(Failure { seed: self.seed, what: format!("{what}\n{}", self.events.join("\n")) })
            }
        }
    }

    /// Runs the cluster with random faults.
    fn live_with_faults(&mut self, seconds: u64) -> Result<(), String> {
        self.start_all();
        self.form()?;
        self.start_writers(20_000 << self.random(4));
        let end = self.world.now_us() + seconds * SECOND_US;
        let is_calm = self.random(2) == 0;
        while self.world.now_us() < end {
            match is_calm {
                true => self.one_fault()?,
                false => self.some_fault()?,
            }
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.final_checks()
    }

    /// Makes or ends a fault while others may last, and sometimes moves a slot while a host crashes.
    fn some_fault(&mut self) -> Result<(), String> {
        let pause = SECOND_US + self.random(10 * SECOND_US);
        self.pass(pause)?;
        self.check_troubled_disks()?;
        if self.random(3) == 0 {
            let host = self.any_host();
            self.plan_crash(host);
            self.move_a_slot();
        }
        self.make_or_end_a_fault();
        Ok(())
    }

    /// Makes a single fault in a healthy cluster, waits until the cluster has recovered, and checks its data.
    fn one_fault(&mut self) -> Result<(), String> {
        if self.random(2) == 0 {
            self.move_a_slot();
        }
        self.pass(SECOND_US)?;
        let secured = self.secured_values();
        self.make_or_end_a_fault();
        let pause = self.random(15 * SECOND_US);
        self.pass(pause)?;
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.check_troubled_disks()?;
        self.check_still_held(&secured)
    }

    /// Joins all nodes to one cluster.
    fn form(&mut self) -> Result<(), String> {
        self.introduce(self.hosts.len())?;
        for replica in PRIMARIES..self.hosts.len() {
            let primary = self.hosts[replica - PRIMARIES].name.clone();
            self.expect_ok(replica, &["CLUSTER", "REPLICATE", &primary])?;
        }
        self.wait_until_healthy()
    }

    /// Gives the primaries their slots, and lets so many of the first hosts meet.
    fn introduce(&mut self, hosts: usize) -> Result<(), String> {
        for primary in 0..PRIMARIES {
            let (first, last) = (primary * 16384 / PRIMARIES, (primary + 1) * 16384 / PRIMARIES - 1);
            let range = [first.to_string(), last.to_string()];
            self.expect_ok(primary, &["CLUSTER", "ADDSLOTSRANGE", &range[0], &range[1]])?;
            self.expect_ok(primary, &["CLUSTER", "SET-CONFIG-EPOCH", &(primary + 1).to_string()])?;
        }
        (1..hosts).try_for_each(|host| self.meet(host, 0))?;
        self.pass(10 * SECOND_US)
    }

    fn meet(&mut self, host: usize, other: usize) -> Result<(), String> {
        let ip = self.hosts[other].id.ip().to_string();
        self.expect_ok(host, &["CLUSTER", "MEET", &ip, &host::PORT.to_string()])
    }

    fn random(&self, bound: u64) -> u64 {
        self.world.random_below(bound)
    }

    /// Adds an event to the list that is printed with a failure.
    fn log(&mut self, what: String) {
        let at = self.world.now_us() as f64 / 1e6;
        self.events.push(format!("{at:10.3} {what}"));
    }

    /// Keeps a failure until the next checks, unless there is an earlier one.
    fn fail(&mut self, what: String) {
        self.failure.get_or_insert(what);
    }

    /// Starts three writers, which pause for so many microseconds after each answer.
    fn start_writers(&mut self, pause_us: u64) {
        self.writers =
            (0..3).map(|number| Writer::new(&self.world, number, pause_us, &self.settings)).collect();
    }

    /// Starts the node of a host.
    fn start(&mut self, host: usize) {
        match self.hosts[host].start(&self.world, &self.settings) {
            Ok(cores) => {
                self.log(format!("host {host} starts with {cores} cores"));
                self.summary.starts_with_cores += u64::from(cores > 1);
            }
            Err(why) => self.end_node(host, &why, Crash::Killed),
        }
    }

    /// Ends the process of a host, and counts the files that it has written.
    fn end_process(&mut self, host: usize, how: Crash) {
        if let Some(process) = &self.hosts[host].process {
            self.summary.snapshots += process.facts.hub_counters.saves.get();
            self.summary.rewrites += process.facts.hub_counters.rewrites.get();
        }
        self.hosts[host].crash(&self.world, how);
    }

    /// Runs the cluster for this time, and then does the checks that have to hold during faults.
    fn pass(&mut self, us: u64) -> Result<(), String> {
        let end = self.world.now_us() + us;
        while self.world.now_us() < end {
            self.step(end)?;
        }
        if !self.settings.is_cluster {
            return Ok(());
        }
        (0..self.hosts.len()).for_each(|host| self.forget_dropped_keys(host));
        match self.settings.secret.is_empty() {
            true => self.watch_votes()?,
            false => self.watch_secrecy()?,
        }
        if self.sync.is_audited() {
            return self.watch_members();
        }
        self.watch_holdings()?;
        self.watch_epochs()
    }

    /// Does everything that is due now, and moves the time to the next event, but not beyond `end_us`.
    fn step(&mut self, end_us: u64) -> Result<(), String> {
        self.crash_as_planned();
        self.repair_disks(self.world.now_us());
        let mut rounds = 0;
        loop {
            let mut happened = self.world.run_task();
            for host in 0..self.hosts.len() {
                happened |= self.hosts[host].turn(&self.world) | self.bury(host);
            }
            for writer in &mut self.writers {
                happened |= writer.turn(&self.world, &mut self.hosts);
            }
            happened |= self.sync.clients.turn(&self.world, &self.hosts);
            happened |= self.guests.turn(&self.world, &self.hosts)?;
            if !happened {
                break;
            }
            rounds += 1;
            if rounds > 1_000_000 {
                self.fail("the cluster does not come to rest within an instant".to_owned());
                break;
            }
        }
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let deadlines = self
            .hosts
            .iter()
            .filter_map(Host::deadline_us)
            .chain(self.sync.clients.deadline_us())
            .chain(self.guests.deadline_us());
        let next = deadlines.chain(self.writers.iter().map(Writer::deadline_us)).min();
        self.world.advance(end_us.min(next.unwrap_or(end_us).max(self.world.now_us() + 1)));
        Ok(())
    }

    /// Sends a command to a node, and returns the answer. Fails if the node does not answer.
    fn ask(&mut self, host: usize, command: &[&str]) -> Result<Answer, String> {
        self.ask_in_turn(host, &[command])
    }

    /// Sends several commands over one connection, one after the other, and returns the last answer.
    fn ask_in_turn(&mut self, host: usize, commands: &[&[&str]]) -> Result<Answer, String> {
        let mut connection = Connection::open(&self.world, None, self.hosts[host].address())
            .ok_or_else(|| format!("host {host} takes no connection"))?;
        let mut last = Err("nothing was asked".to_owned());
        for command in commands {
            connection.send(command);
            last = Ok(self.await_answer(&mut connection, host, command)?);
        }
        last
    }

    /// Does the same as [`Fleet::ask_in_turn`] in a database.
    fn ask_in(&mut self, host: usize, database: &str, commands: &[&[&str]]) -> Result<Answer, String> {
        let select: &[&[&str]] = if database == "0" { &[] } else { &[&["SELECT", database]] };
        self.ask_in_turn(host, &[select, commands].concat())
    }

    fn await_answer(&mut self, from: &mut Connection, host: usize, to: &[&str]) -> Result<Answer, String> {
        let end = self.world.now_us() + 5 * SECOND_US;
        while self.world.now_us() < end && !from.is_over() {
            if let Some(answer) = from.answer() {
                return Ok(answer);
            }
            self.step(end)?;
        }
        Err(format!("host {host} does not answer {to:?}"))
    }

    fn expect_ok(&mut self, host: usize, command: &[&str]) -> Result<(), String> {
        match self.ask(host, command)? {
            Answer::Status(status) if status == "OK" => Ok(()),
            other => Err(format!("host {host} answers {command:?} with {other:?}")),
        }
    }
}
