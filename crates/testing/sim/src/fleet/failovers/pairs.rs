//! Enumerates pairs of faults: each first fault, each step of the recovery from it, and there each second fault on each node.
//!
//! ```text
//!     seed -> a shape and a first fault -> one run finds the steps -> one run for each step, second fault and node
//! ```
//!
//! The rules of `losses.rs` and `outages.rs` hold in each run, and so do these:
//!
//! 1. If a majority of the voters runs, and each shard has a running node that can know that it has all writes, all shards serve.
//!    Without sync commit, a former primary with data is enough. A node with a full disk votes and holds a copy, but each shard needs
//!    one working disk. With `min-sync-replicas 1` it needs two, whose fsyncs take half a node timeout at most. Without sync commit,
//!    the successor of a full primary has to save `nodes.conf` twice within a manual failover, so its fsyncs may take a second at most.
//! 2. An orderly stop ends no worse than `kill -9` at the same moment: it leaves no shard down, and loses no earlier write, unless
//!    the kill does. A shard may stay down if it keeps writes that the kill loses. With sync commit, it may also if the nodes that
//!    run lack an acknowledged write, or if a shard has no record yet: the first one needs all nodes, however one of them has ended.
//! 3. If the first fault hits a primary, and all nodes come back with their whole AOF, only the last writes before a crash are lost. On a
//!    slow disk, a primary takes longer than the node timeout to start, so the crash of its replica counts, too. With sync commit, no
//!    write is ever lost, and no operator is needed. The exception is a power loss of all members without `appendfsync always`.
//! 4. An operator forces a shard to serve that is down while one of its nodes loads, or after such a power loss. That loses no write
//!    which a running or a loading node has (`operator.rs`).
//! 5. When the last passing trouble is over, the shards need few elections, however slow the disks of the replicas are. If all disks
//!    are slow, each primary tries to hand over, and those attempts cannot be told from elections. A voter that has just started refuses
//!    its vote until it has missed a frozen node for a node timeout, so the elections of that time do not count either.
//! 6. A node becomes a member only when a restart would find its copy (`site.rs`).
//!
//! Nodes with the same part get the same faults, so only one of them is tried.

mod fault;

use super::layout::{Layout, Recipe, Shape};
use super::losses::FAST_LOSS_US;
use super::site::{Node, Site, Trouble};
use super::writers::Write;
use super::{Run, seconds};
use crate::Failure;
use crate::fleet::{SECOND_US, Summary};
use fault::{Fault, IN_TURN_US, Kind, REBOOT_US, RESTART_US, Victim};
use runtime::simulated::World;

const SHAPES: [Shape; 16] = [
    Shape { recipe: Recipe::Snapshots, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::Aof, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::Everysec, shards: 1, replicas: 2 },
    Shape { recipe: Recipe::Everysec, shards: 1, replicas: 1 },
    Shape { recipe: Recipe::Everysec, shards: 2, replicas: 1 },
    Shape { recipe: Recipe::Everysec, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 1, replicas: 2 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 1, replicas: 1 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::InitWithoutSync, shards: 2, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 1, replicas: 2 },
    Shape { recipe: Recipe::Init, shards: 1, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 2, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 3, replicas: 1 },
    Shape { recipe: Recipe::Init, shards: 2, replicas: 2 },
    Shape { recipe: Recipe::Init, shards: 3, replicas: 2 },
];

/// Steps that are closer together count as one, microseconds. A founding takes its steps much faster.
const SAME_STEP_US: u64 = 20_000;
const SAME_FOUNDING_STEP_US: u64 = 200;
/// The middle of a longer time between two steps is a step, too; microseconds.
const LONG_WAIT_US: u64 = SECOND_US / 2;
/// Rule 1: within how many node timeouts the shards serve, and the same with slow fsyncs. A stale copy waits for ten.
const SERVES_WITHIN: u64 = 14;
const SERVES_SLOWLY_WITHIN: u64 = 40;
/// Rule 4: for how long nothing has happened when the operator acts, microseconds.
const OPERATOR_US: u64 = 8 * SECOND_US;
/// Rule 5: so many elections are too many, beside one for each shard.
const SPARE_ELECTIONS: u64 = 2;

/// Returns the shape and the first fault of each seed.
fn beginnings() -> Vec<(Shape, Fault)> {
    let in_each_shape = |group: Vec<Fault>| {
        SHAPES.into_iter().flat_map(move |shape| group.clone().into_iter().map(move |first| (shape, first)))
    };
    let can_be = |&(shape, first): &(Shape, Fault)| match first.0 {
        Kind::Founding => shape.recipe.has_cluster_join(),
        Kind::Addition => !shape.recipe.has_cluster_join(),
        _ => true,
    };
    Fault::groups().into_iter().flat_map(in_each_shape).filter(can_be).collect()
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
    /// Whether each shard had a running node with all acknowledged writes, and a record if it needs one.
    has_all_writes: bool,
    /// How many writes are lost that were acknowledged before the second fault.
    lost_before: usize,
}

/// The pairs of faults that begin with one first fault, in one shape of cluster.
pub struct Pairs {
    seed: u64,
    shape: Shape,
    /// The layout before the first fault.
    layout: Layout,
    pairs: Vec<Pair>,
}

impl Pairs {
    /// Returns how many seeds in a row have each shape with each first fault. Further seeds repeat them with other timings.
    pub fn seeds() -> u64 {
        beginnings().len() as u64
    }

    /// Returns the shape and the first fault of a seed, as in `Init 1x3: Crash of Primary`.
    pub fn name_of_seed(seed: u64) -> String {
        let (Shape { recipe, shards, replicas }, first) = beginnings()[(seed % Pairs::seeds()) as usize];
        format!("{recipe:?} {shards}x{}: {first}", 1 + replicas)
    }

    /// Plays the first fault of a seed alone, to find the steps of the recovery from it.
    pub fn of(seed: u64) -> Result<Pairs, Failure> {
        let (shape, first) = beginnings()[(seed % Pairs::seeds()) as usize];
        let mut layout = Layout::of(shape);
        match first.0 {
            Kind::Founding => layout.newcomers = layout.cast.clone(),
            Kind::Addition => layout.leave_replica_out(),
            _ => {}
        }
        let mut found = Pairs { seed, shape, layout, pairs: Vec::new() };
        let mut steps_us = vec![0];
        found.new_run().judge(seed, |run| {
            let began_us = begin(run, first)?;
            await_service(run, shape)?;
            let end_us = run.site.now_us() + 2 * SECOND_US;
            run.pass_while(|run| run.site.now_us() < end_us)?;
            if first.0 == Kind::Founding {
                run.recover()?;
                found.layout.cast = cast_of(&run.site);
            }
            steps_us.extend(run.site.steps_us.iter().filter_map(|us| (us + 1).checked_sub(began_us)));
            steps_us.push(run.site.now_us().max(end_us) - began_us);
            repair(run).map(drop)
        })?;
        let same_us = if found.layout.is_founded() { SAME_STEP_US } else { SAME_FOUNDING_STEP_US };
        steps_us.dedup_by(|later, earlier| *later < *earlier + same_us);
        let long_waits = steps_us.windows(2).filter(|ends| ends[1] - ends[0] > LONG_WAIT_US);
        steps_us.extend(long_waits.map(|ends| ends[0].midpoint(ends[1])).collect::<Vec<_>>());
        steps_us.sort_unstable();
        let mut pairs = Vec::new();
        found.new_run().judge(seed, |run| {
            let began_us = begin(run, first)?;
            for after_us in steps_us {
                run.pass((began_us + after_us).saturating_sub(run.site.now_us()))?;
                let is_new = |second: &Fault| !(first.is_for_good() && first.1 == second.1);
                let faults = Fault::groups().into_iter().flatten();
                let faults = faults.filter(|second| second.matters(&run.site) && is_new(second));
                pairs.extend(faults.map(|second| Pair { first, after_us, second }));
            }
            repair(run).map(drop)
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
        let Pair { after_us, second, .. } = self.pairs[number];
        format!("{}, after {} s {second}", Pairs::name_of_seed(self.seed), seconds(after_us))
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
        Run::new(World::new(self.seed), self.layout.clone())
    }

    /// Makes the second fault, and checks the rules that need no second run.
    fn finish(&self, run: &mut Run, pair: Pair) -> Result<Outcome, String> {
        let second_us = run.site.now_us();
        pair.second.make(run, REBOOT_US)?;
        let serves = await_service(run, self.shape)?;
        let has_all_writes =
            each_shard_has(run, |host| has_all_writes(run, host) && run.site.has_record(host));
        let has_lost_members = repair(run)?;
        lost(run).try_for_each(|write| run.operator.check_loss(write))?;
        if !has_lost_members {
            self.check_losses(run, pair)?;
        }
        let lost_before = lost(run).filter(|write| write.acknowledged_us < second_us).count();
        Ok(Outcome { serves, has_all_writes, lost_before })
    }

    /// Rule 2. After a stop of one node, a recovery has other steps than after a kill, so a later fault could not hit the same one.
    fn compare_with_kills(&self, pair: Pair, stopped: Outcome) -> Result<(), String> {
        let is_down = !stopped.serves && (stopped.has_all_writes || !self.shape.recipe.has_sync_commit());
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
        let keeps_aof = |fault: Fault| !fault.is_for_good() && fault.0 != Kind::PowerLoss;
        let all_return = first.1 == Victim::Primary && keeps_aof(first) && keeps_aof(second);
        let is_before_crash = |write: &Write| {
            let starts_late = first.0 == Kind::SlowFsyncs && second == Fault(Kind::Crash, Victim::All);
            let without_replica_us = if starts_late { IN_TURN_US * self.shape.shards as u64 } else { 0 };
            let moment = write.sent_us..=write.acknowledged_us + FAST_LOSS_US + without_replica_us;
            run.site.nodes[write.host].crashes_us.iter().any(|at_us| moment.contains(at_us))
        };
        let is_promised = |write: &&Write| match self.shape.recipe {
            Recipe::Everysec | Recipe::Init => true,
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

/// Returns which host has got the part of each host in a layout that is founded.
fn cast_of(site: &Site) -> Vec<usize> {
    let of_part = |part: usize| {
        let (shard, rank) = (site.layout.homes[part], part / site.layout.shards);
        let replicas = site.members(shard).filter(|&host| host != site.leaders[shard]);
        let host = [site.leaders[shard]].into_iter().chain(replicas).nth(rank);
        host.filter(|_| site.layout.witness != Some(part)).unwrap_or(part)
    };
    (0..site.nodes.len()).map(of_part).collect()
}

/// Waits until the passing troubles are over, and all shards serve. Returns whether they do. Fails if that breaks rule 1 or 5.
fn await_service(run: &mut Run, shape: Shape) -> Result<bool, String> {
    outlast_troubles(run)?;
    let is_slow = run.site.nodes.iter().any(Node::has_slow_fsyncs);
    let patience_us =
        run.site.layout.node_timeout_us * if is_slow { SERVES_SLOWLY_WITHIN } else { SERVES_WITHIN };
    let serves = |run: &Run| run.outages.have_served_since(run.site.disturbed_us + SECOND_US);
    // A node that has just been started may still load its files.
    let is_up = |node: &Node| node.is_up() && !node.has(|it| it == Trouble::Paused);
    let has_voters = |run: &Run| run.site.most_of_all_voters(|host| is_up(&run.site.nodes[host]));
    let has_nodes = |run: &Run| (0..shape.shards).all(|shard| can_take_writes(&run.site, shard, is_up));
    let is_patient = |run: &Run| run.site.now_us() < run.site.disturbed_us + patience_us;
    let epoch = run.site.epoch();
    run.pass_while(|run| {
        run.site.has_passing_troubles()
            || !serves(run) && has_voters(run) && has_nodes(run) && is_patient(run)
    })?;
    run.await_keys()?;
    let is_enough = |host: usize| {
        let node = &run.site.nodes[host];
        match shape.recipe.has_sync_commit() {
            true => run.site.may_lead(host) && has_all_writes(run, host),
            false => {
                run.outages.is_current(&run.site, host)
                    || run.outages.has_led(&run.site, host) && !run.site.copy_of(host).is_empty()
                    || node.has_synced && run.writers.acknowledged(node.shard).is_empty()
            }
        }
    };
    let elections = run.site.epoch().saturating_sub(epoch);
    let misses_frozen = run.site.nodes.iter().any(|node| node.has(|it| it == Trouble::Paused))
        && run.site.now_us() < run.site.disturbed_us + run.site.layout.node_timeout_us + 2 * SECOND_US;
    let counts_elections =
        run.site.layout.is_founded() && !run.site.nodes.iter().all(Node::has_slow_fsyncs) && !misses_frozen;
    let at = seconds(run.site.now_us());
    match serves(run) {
        false if has_voters(run) && has_nodes(run) && each_shard_has(run, is_enough) => {
            Err(format!("the cluster has its data, and is still down at {at}"))
        }
        true if counts_elections && elections >= shape.shards as u64 + SPARE_ELECTIONS => {
            Err(format!("the cluster needs {elections} elections, and serves at {at}"))
        }
        serves => Ok(serves),
    }
}

/// Rule 1: returns whether such nodes of a shard have a working disk, and can hold as many copies as a write needs.
fn can_take_writes(site: &Site, shard: usize, is_up: impl Fn(&Node) -> bool) -> bool {
    let up = || site.members(shard).filter(|&host| is_up(&site.nodes[host]));
    let has_disk = |host: &usize| !site.nodes[*host].has_sick_disk();
    let fewest = site.layout.fewest_copies();
    let is_quick =
        |&host: &usize| fewest == 1 || !site.nodes[host].fsyncs_take_over(site.layout.node_timeout_us / 2);
    let leader = site.leaders[shard];
    let needs_pause = !site.layout.has_sync_commit() && is_up(&site.nodes[leader]) && !has_disk(&leader);
    let fits_pause = |&host: &usize| !needs_pause || !site.nodes[host].fsyncs_take_over(SECOND_US);
    up().filter(has_disk).filter(is_quick).filter(fits_pause).count() >= fewest
        && !site.has_lost_all_members(shard)
}

/// Waits until the passing troubles are over. The operator of rule 4 acts once meanwhile, when nothing but loads is going to end.
fn outlast_troubles(run: &mut Run) -> Result<(), String> {
    let stuck_shard = |run: &Run| {
        let site = &run.site;
        let is_stuck = |&shard: &usize| {
            site.members(shard).any(|host| site.nodes[host].loads())
                && !site.members(shard).any(|host| site.nodes[host].has(|it| it == Trouble::Paused))
                && !run.outages.has_served_since(shard, site.disturbed_us)
                && !run.writers.acknowledged(shard).is_empty()
        };
        (0..site.layout.shards).find(is_stuck).filter(|_| site.now_us() > site.disturbed_us + OPERATOR_US)
    };
    run.pass_while(|run| run.site.has_passing_troubles() && stuck_shard(run).is_none())?;
    stuck_shard(run).into_iter().try_for_each(|shard| run.force_service(shard))?;
    run.pass_while(|run| run.site.has_passing_troubles())
}

/// Ends the lasting troubles, and waits until the cluster is calm. Returns whether a shard had lost all members, so that the operator
/// had to accept the loss.
fn repair(run: &mut Run) -> Result<bool, String> {
    run.site.repair();
    let is_lost = |run: &Run, shard: usize| run.site.has_lost_all_members(shard);
    if (0..run.site.layout.shards).any(|shard| is_lost(run, shard)) {
        run.pass_while(|run| {
            run.site.has_passing_troubles() || run.site.now_us() < run.site.disturbed_us + OPERATOR_US
        })?;
    }
    let lost: Vec<usize> = (0..run.site.layout.shards).filter(|&shard| is_lost(run, shard)).collect();
    lost.iter().try_for_each(|&shard| run.force_service(shard))?;
    run.recover()?;
    Ok(!lost.is_empty())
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
