//! Enumerates pairs of faults: each first fault, each step of the recovery from it, and there each second fault on each node.
//!
//! ```text
//!     seed -> a shape and a first fault -> one run finds the steps -> one run for each step, second fault and node
//! ```
//!
//! The rules of `losses.rs` and `outages.rs` hold in each run, and so do these:
//!
//! 1. If a majority of the voters runs, and each shard has a running node that can know that it has all writes, all shards serve.
//!    Without sync commit, a former primary with data is enough.
//! 2. An orderly stop ends no worse than `kill -9` at the same moment: it leaves no shard down, and loses no earlier write, unless
//!    the kill does. A shard may stay down if it keeps writes that the kill loses. With sync commit, it may also if the nodes that
//!    run lack an acknowledged write.
//! 3. If the first fault hits a primary, and all nodes come back with their AOF, only the last writes before a crash are lost. On a
//!    slow disk, a primary takes longer than the node timeout to start, so the crash of its replica counts, too. With sync commit, no
//!    write is ever lost.
//!
//! Nodes with the same part get the same faults, so only one of them is tried.

use super::layout::{Layout, Recipe, Shape};
use super::losses::FAST_LOSS_US;
use super::site::{Site, Trouble, LASTING};
use super::writers::Write;
use super::{seconds, Run};
use crate::fleet::{Summary, SECOND_US};
use crate::Failure;
use runtime::simulated::World;

const SHAPES: [Shape; 9] = [
    Shape { recipe: Recipe::Snapshots, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::Aof, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 1, replicas: 2 },
    Shape { recipe: Recipe::Init, shards: 1, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 2, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 1, replicas: 2 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 1, replicas: 1 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 3, replicas: 1 },
];

/// How long a node is down after a first fault, microseconds. It is back within the node timeout, as when a supervisor starts it.
const RESTART_US: u64 = 4 * SECOND_US;
/// The same after a second fault, as when its host boots. A pause and a full disk last as long.
const REBOOT_US: u64 = 12 * SECOND_US;
/// How long a supervisor waits after SIGTERM, microseconds.
const GRACE_US: u64 = 30 * SECOND_US;
/// The time between the faults of all hosts, microseconds. The replicas come first.
const IN_TURN_US: u64 = 100_000;
const SLOW_FSYNC_US: u64 = 3 * SECOND_US;
/// Steps that are closer together count as one, microseconds.
const SAME_STEP_US: u64 = 20_000;
/// Rule 1: within how many node timeouts the shards serve, and the same with slow fsyncs. A stale copy waits for ten.
const SERVES_WITHIN: u64 = 14;
const SERVES_SLOWLY_WITHIN: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Crash,
    Stop,
    CrashForGood,
    StopForGood,
    Pause,
    FullDisk,
    SlowFsyncs,
}

/// The node that a fault hits, by its part at the beginning of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Victim {
    /// The primary of the first shard.
    Primary,
    /// Its first replica.
    Replica,
    /// A further voter: another primary, the second replica, or the witness.
    Voter,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Fault(Kind, Victim);

/// The number of different faults.
const FAULTS: usize = 3 * 7 + 4;

impl Fault {
    fn all() -> impl Iterator<Item = Fault> {
        use Kind::{Crash, CrashForGood, FullDisk, Pause, SlowFsyncs, Stop, StopForGood};
        let kinds = [Crash, Stop, CrashForGood, StopForGood, Pause, FullDisk, SlowFsyncs];
        let on_one =
            [Victim::Primary, Victim::Replica, Victim::Voter].map(|it| kinds.map(|kind| Fault(kind, it)));
        on_one
            .into_iter()
            .flatten()
            .chain([Crash, Stop, FullDisk, SlowFsyncs].map(|kind| Fault(kind, Victim::All)))
    }

    fn hosts(self, layout: &Layout) -> Vec<usize> {
        match self.1 {
            Victim::Primary => vec![0],
            Victim::Replica => vec![layout.shards],
            Victim::Voter => vec![if layout.shards == 1 { 2 } else { 1 }],
            Victim::All => (0..layout.homes.len()).rev().collect(),
        }
    }

    /// Returns whether this fault would change anything now.
    fn matters(self, site: &Site) -> bool {
        let matters = |host: usize| {
            let node = &site.nodes[host];
            match self.0 {
                Kind::SlowFsyncs => !node.has(|it| matches!(it, Trouble::SlowFsyncs(_))),
                Kind::CrashForGood => true,
                Kind::Crash => node.is_up(),
                Kind::FullDisk => node.is_up() && !node.has_sick_disk(),
                Kind::Stop | Kind::StopForGood => node.runs() && !node.has(|it| it == Trouble::Stopping),
                Kind::Pause => node.runs(),
            }
        };
        self.hosts(&site.layout).into_iter().any(matters)
    }

    /// Returns `kill -9` of the same nodes, if this is an orderly stop.
    fn as_kill(self) -> Option<Fault> {
        match self.0 {
            Kind::Stop => Some(Fault(Kind::Crash, self.1)),
            Kind::StopForGood => Some(Fault(Kind::CrashForGood, self.1)),
            _ => None,
        }
    }

    fn is_for_good(self) -> bool {
        matches!(self.0, Kind::CrashForGood | Kind::StopForGood)
    }

    /// Makes the fault. A node that comes back is down for so many microseconds.
    fn make(self, run: &mut Run, down_us: u64) -> Result<(), String> {
        for (turn, host) in self.hosts(&run.site.layout).into_iter().enumerate() {
            run.pass(if turn == 0 { 0 } else { IN_TURN_US })?;
            let site = &mut run.site;
            let ends = !matches!(self.0, Kind::Pause | Kind::FullDisk | Kind::SlowFsyncs);
            if ends && (self.is_for_good() || site.nodes[host].is_up()) {
                site.begin(host, Trouble::Unattended, if self.is_for_good() { LASTING } else { down_us });
            }
            match self.0 {
                Kind::Crash | Kind::CrashForGood => site.afflict(host, Trouble::Killed, 0),
                Kind::Stop | Kind::StopForGood => site.afflict(host, Trouble::Stopping, GRACE_US),
                Kind::Pause => site.afflict(host, Trouble::Paused, REBOOT_US),
                Kind::FullDisk => site.afflict(host, Trouble::FullDisk, REBOOT_US),
                Kind::SlowFsyncs => site.begin(host, Trouble::SlowFsyncs(SLOW_FSYNC_US), LASTING),
            }
        }
        Ok(())
    }
}

/// Two faults, and the microseconds between them.
#[derive(Clone, Copy, Debug)]
struct Pair {
    first: Fault,
    after_us: u64,
    second: Fault,
}

impl Pair {
    /// Plays all that comes before the second fault.
    fn begin(self, run: &mut Run) -> Result<(), String> {
        begin(run, self.first)?;
        run.pass(self.after_us)
    }
}

/// How a pair of faults has ended, before the nodes came back that were gone for good.
#[derive(Debug, Default)]
struct Outcome {
    serves: bool,
    /// Whether each shard had a running node with all acknowledged writes.
    has_all_writes: bool,
    /// How many writes are lost that were acknowledged before the second fault.
    lost_before: usize,
}

/// The pairs of faults that begin with one first fault, in one shape of cluster.
pub struct Pairs {
    seed: u64,
    shape: Shape,
    pairs: Vec<Pair>,
}

impl Pairs {
    /// So many seeds in a row have each shape with each first fault. Further seeds repeat them with other timings.
    pub const SEEDS: u64 = (SHAPES.len() * FAULTS) as u64;

    /// Plays the first fault of a seed alone, to find the steps of the recovery from it.
    pub fn of(seed: u64) -> Result<Pairs, Failure> {
        let shape = SHAPES[seed as usize / FAULTS % SHAPES.len()];
        let first = Fault::all().nth(seed as usize % FAULTS).expect("there are so many");
        let mut found = Pairs { seed, shape, pairs: Vec::new() };
        let mut steps_us = vec![0];
        found.new_run().judge(seed, |run| {
            let began_us = begin(run, first)?;
            await_service(run, shape)?;
            let end_us = run.site.now_us() + 2 * SECOND_US;
            run.pass_while(|run| run.site.now_us() < end_us)?;
            steps_us.extend(run.site.steps_us.iter().filter_map(|us| (us + 1).checked_sub(began_us)));
            steps_us.push(end_us - began_us);
            run.site.repair();
            Ok(())
        })?;
        steps_us.dedup_by(|later, earlier| *later < *earlier + SAME_STEP_US);
        let mut pairs = Vec::new();
        found.new_run().judge(seed, |run| {
            let began_us = begin(run, first)?;
            for after_us in steps_us {
                run.pass((began_us + after_us).saturating_sub(run.site.now_us()))?;
                let is_new = |second: &Fault| !(first.is_for_good() && first.1 == second.1);
                let faults = Fault::all().filter(|second| second.matters(&run.site) && is_new(second));
                pairs.extend(faults.map(|second| Pair { first, after_us, second }));
            }
            run.site.repair();
            Ok(())
        })?;
        found.pairs = pairs;
        Ok(found)
    }

    /// Returns the number of pairs.
    pub fn count(&self) -> usize {
        self.pairs.len()
    }

    /// Returns the shape and the faults of the pair with this number.
    pub fn name(&self, number: usize) -> String {
        let (Shape { recipe, shards, replicas }, Pair { first, after_us, second }) =
            (self.shape, self.pairs[number]);
        let (first, second) =
            (format!("{:?} of {:?}", first.0, first.1), format!("{:?} of {:?}", second.0, second.1));
        format!("{recipe:?} {shards}x{}: {first}, after {} s {second}", 1 + replicas, seconds(after_us))
    }

    /// Returns the numbers of the pairs whose names end with this text.
    pub fn ending_with<'a>(&'a self, text: &'a str) -> impl Iterator<Item = usize> + 'a {
        (0..self.count()).filter(move |&number| self.name(number).ends_with(text))
    }

    /// Returns whether two pairs are the same up to their second faults.
    pub fn begin_alike(&self, one: usize, other: usize) -> bool {
        self.pairs[one].after_us == self.pairs[other].after_us
    }

    /// Plays the pair with this number, and checks all rules.
    pub fn run(&self, number: usize) -> Result<Summary, Failure> {
        self.run_chosen(number, || number)
    }

    /// Plays a pair up to its second fault. There `choose` tells with which pair to go on, among those that begin alike.
    pub fn run_chosen(&self, mut number: usize, choose: impl FnOnce() -> usize) -> Result<Summary, Failure> {
        let judged = self.new_run().judge(self.seed, |run| {
            self.pairs[number].begin(run)?;
            number = choose();
            let outcome = self.finish(run, self.pairs[number])?;
            self.compare_with_kills(self.pairs[number], outcome)
        });
        let named = |what| format!("pair {number} ({}): {what}", self.name(number));
        judged.map_err(|Failure { seed, what }| Failure { seed, what: named(what) })
    }

    fn new_run(&self) -> Run {
        Run::new(World::new(self.seed), Layout::of(self.shape))
    }

    /// Makes the second fault, and checks rules 1 and 3.
    fn finish(&self, run: &mut Run, pair: Pair) -> Result<Outcome, String> {
        let second_us = run.site.now_us();
        pair.second.make(run, REBOOT_US)?;
        let serves = await_service(run, self.shape)?;
        let has_all_writes = each_shard_has(run, |host| has_all_writes(run, host));
        run.site.repair();
        run.recover()?;
        self.check_losses(run, pair)?;
        let lost_before = lost(run).filter(|write| write.acknowledged_us < second_us).count();
        Ok(Outcome { serves, has_all_writes, lost_before })
    }

    /// Rule 2. After a stop of one node, a recovery has other steps than after a kill, so a later fault could not hit the same one.
    fn compare_with_kills(&self, pair: Pair, stopped: Outcome) -> Result<(), String> {
        let is_down = !stopped.serves && (stopped.has_all_writes || self.shape.recipe != Recipe::Init);
        let first =
            pair.first.as_kill().filter(|first| first.1 == Victim::All && pair.after_us < RESTART_US / 2);
        let twins = [
            first.map(|first| Pair { first, ..pair }),
            pair.second.as_kill().map(|second| Pair { second, ..pair }),
        ];
        for twin in twins.into_iter().flatten().filter(|_| is_down || stopped.lost_before > 0) {
            let mut killed = Outcome::default();
            let played = self.new_run().judge(self.seed, |run| {
                twin.begin(run)?;
                killed = self.finish(run, twin)?;
                Ok(())
            });
            played.map_err(|failure| format!("with a kill in place of the stop: {}", failure.what))?;
            // A crash may lose the few writes of its last moment, or none.
            let few = (FAST_LOSS_US / super::TICK_US) as usize;
            let is_down_in_vain = is_down && killed.lost_before <= stopped.lost_before + few;
            if killed.serves && (is_down_in_vain || stopped.lost_before > killed.lost_before + few) {
                return Err(format!("a stop ends worse than a kill: {stopped:?}, and {killed:?}"));
            }
        }
        Ok(())
    }

    /// Rule 3.
    fn check_losses(&self, run: &Run, Pair { first, second, .. }: Pair) -> Result<(), String> {
        let all_return = first.1 == Victim::Primary && !first.is_for_good() && !second.is_for_good();
        let is_before_crash = |write: &Write| {
            let starts_late = first.0 == Kind::SlowFsyncs && second == Fault(Kind::Crash, Victim::All);
            let without_replica_us = if starts_late { IN_TURN_US * self.shape.shards as u64 } else { 0 };
            let moment = write.sent_us..=write.acknowledged_us + FAST_LOSS_US + without_replica_us;
            run.site.nodes[write.host].crashes_us.iter().any(|at_us| moment.contains(at_us))
        };
        let is_promised = |write: &&Write| match self.shape.recipe {
            Recipe::Init => true,
            Recipe::Aof | Recipe::InitWithoutSync => all_return && !is_before_crash(write),
            Recipe::Snapshots => false,
        };
        lost(run).find(is_promised).map_or(Ok(()), |Write { host, acknowledged_us, .. }| {
            Err(format!(
                "a write is erased that host {host} has acknowledged at {}",
                seconds(*acknowledged_us)
            ))
        })
    }
}

/// Makes the first fault, and returns the time afterwards. Applications are stopped before a whole cluster is.
fn begin(run: &mut Run, first: Fault) -> Result<u64, String> {
    if first.1 == Victim::All && matches!(first.0, Kind::Stop | Kind::Crash) {
        run.writers.resting_until_us = run.site.now_us() + RESTART_US;
        run.pass(SECOND_US)?;
    }
    first.make(run, RESTART_US)?;
    Ok(run.site.now_us())
}

/// Waits until the passing troubles are over, and all shards serve. Returns whether they do. Fails if that breaks rule 1.
fn await_service(run: &mut Run, shape: Shape) -> Result<bool, String> {
    run.pass_while(|run| run.site.has_passing_troubles())?;
    let is_slow = run.site.nodes.iter().any(|node| node.has(|it| matches!(it, Trouble::SlowFsyncs(_))));
    let patience_us =
        run.site.layout.node_timeout_us * if is_slow { SERVES_SLOWLY_WITHIN } else { SERVES_WITHIN };
    let serves = |run: &Run| run.outages.have_served_since(run.site.disturbed_us + SECOND_US);
    // A node that has just been started may still load its files.
    let has_voters = |run: &Run| run.site.most_of_all_voters(|host| run.site.nodes[host].is_up());
    let has_nodes =
        |run: &Run| (0..shape.shards).all(|it| run.site.members(it).any(|host| run.site.nodes[host].is_up()));
    let is_patient = |run: &Run| run.site.now_us() < run.site.disturbed_us + patience_us;
    run.pass_while(|run| {
        run.site.has_passing_troubles()
            || !serves(run) && has_voters(run) && has_nodes(run) && is_patient(run)
    })?;
    run.await_keys()?;
    let is_enough = |host| match shape.recipe {
        Recipe::Init => run.site.may_lead(host) && has_all_writes(run, host),
        _ => {
            run.outages.is_current(&run.site, host)
                || run.outages.has_led(&run.site, host) && !run.site.copy_of(host).is_empty()
        }
    };
    match !serves(run) && has_voters(run) && each_shard_has(run, is_enough) {
        true => Err(format!("the cluster has its data, and is still down at {}", seconds(run.site.now_us()))),
        false => Ok(serves(run)),
    }
}

/// Returns whether something is true of a running node in each shard.
fn each_shard_has(run: &Run, is: impl Fn(usize) -> bool) -> bool {
    (0..run.site.layout.shards)
        .all(|shard| run.site.members(shard).any(|host| run.site.nodes[host].runs() && is(host)))
}

fn has_all_writes(run: &Run, host: usize) -> bool {
    let copy = run.site.copy_of(host);
    run.writers.acknowledged(run.site.nodes[host].shard).iter().all(|write| write.is_in(&copy))
}

/// Returns the acknowledged writes that the leaders lack.
fn lost(run: &Run) -> impl Iterator<Item = &Write> {
    run.site.leaders.iter().enumerate().flat_map(|(shard, &leader)| {
        let kept = run.site.copy_of(leader);
        run.writers.acknowledged(shard).iter().filter(move |write| !write.is_in(&kept))
    })
}
