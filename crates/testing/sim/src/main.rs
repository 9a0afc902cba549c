//! Runs seeds of the simulator until one fails, and prints that failure.

mod enumeration;

use canary::{Bug, with_bug};
use clap::{Parser, ValueEnum};
use sim::Failure;
use sim::fleet::{self, Pairs, Plot, SYNC_CANARIES, Summary, SyncRun};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// A standalone node with a failing disk runs for this part of `--length`: its writers and faults are so much faster.
const DISK_PART: u64 = 20;

/// A cluster with a secret runs for this part of `--length`: its handshakes take much CPU time.
const SECRET_PART: u64 = 5;

/// The number of nodes in a large cluster.
const LARGE: usize = 200;

/// What a seed runs.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// The cores of one node; in some seeds also a crowd on the same keys, a client that listens, or a light load
    Cores,
    /// The same for cores that park and wake all the time
    Parking,
    /// Only crowds on the same keys
    Crowds,
    /// Only time series whose rules link keys of different cores, and a replica that has to get the same keys
    Links,
    /// A standalone node that is killed, and whose disk fails
    Disks,
    /// A whole cluster; in every fifth seed also one with a secret, one that shares its users, one that shares its settings, one that grows, one with shrunk limits, and one with three databases
    Clusters,
    /// Only clusters that form themselves
    Forming,
    /// Only clusters that grow
    Growing,
    /// Only clusters that spread their roles over machines and zones
    Spreading,
    /// Only reports that clients poll, and buses that stand still
    Reports,
    /// Only rollouts, each with a mishap
    Rollouts,
    /// Only clusters that share directives and libraries
    Settings,
    /// Only clusters with JSON documents and sketches
    Types,
    /// Only a node and a cluster with indexes, whose queries are compared with a scan
    Search,
    /// Only atomic slot migrations, each with a fault
    Moves,
    /// Only background jobs, which have to end under load
    Progress,
    /// Only clusters with sync commit, whose histories have to be linearizable
    Sync,
    /// Only clusters with one or two shards, in which replicas and witnesses vote
    Small,
    /// Only clusters with default settings, whose lost writes and time without service are judged
    Failovers,
    /// Only pairs of faults. A seed has one first fault in one kind of cluster, and tries each second fault at each step of the recovery
    Pairs,
    /// Only clusters of 200 nodes, in which a third of the primaries die at once. A seed needs minutes, and 8 GB
    Large,
}

/// Runs seeds of the simulator until one fails, and prints that failure
#[derive(Parser)]
struct Options {
    /// What each seed runs [default: cores, parking, disks, progress, clusters, sync, small and failovers]
    part: Option<Part>,
    /// Run this one seed
    #[arg(long)]
    seed: Option<u64>,
    /// The first seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many seeds to run [default: 1000, all different ones of pairs, or no limit with --hours]
    #[arg(long)]
    seeds: Option<u64>,
    /// Begin no seed after so many hours
    #[arg(long)]
    hours: Option<u64>,
    /// How long a cluster runs, in seconds of simulated time
    #[arg(long, default_value_t = 600)]
    length: u64,
    /// With sync: play only this plot
    #[arg(long)]
    plot: Option<Plot>,
    /// With sync: leave the mode off, and so let the checks fail
    #[arg(long)]
    off: bool,
    /// With sync: plant this bug, and play the plot that finds it. It needs a build with debug assertions
    #[arg(long, value_parser = find_canary)]
    plant: Option<(Bug, Plot)>,
    /// With pairs: play only the pair with this number
    #[arg(long)]
    pair: Option<usize>,
    /// With pairs: play only the seeds whose shape and first fault have this text, such as "Init 1x3: PowerLoss"
    #[arg(long, default_value = "")]
    first: String,
    /// With pairs: play only the pairs whose names end with one of these texts, such as "Crash of Replica"
    #[arg(long, value_delimiter = ',')]
    second: Vec<String>,
    /// With pairs: play only one in so many
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    one_in: u64,
    /// Print the log of the nodes
    #[arg(long)]
    log: bool,
    /// Go on after a failure, and print only its first line
    #[arg(long)]
    keep_going: bool,
}

fn find_canary(name: &str) -> Result<(Bug, Plot), String> {
    let found = SYNC_CANARIES.into_iter().find(|(bug, _)| format!("{bug:?}") == name);
    found.ok_or_else(|| format!("the bugs are {:?}", SYNC_CANARIES.map(|(bug, _)| bug)))
}

fn main() -> ExitCode {
    let options = Options::parse();
    let usual = if options.part == Some(Part::Pairs) { Pairs::seeds() } else { 1_000 };
    let (from, count) = match options.seed {
        Some(seed) => (seed, 1),
        None => (options.from, options.seeds.unwrap_or(options.hours.map_or(usual, |_| u64::MAX))),
    };
    if options.log {
        sim::log::start();
    }
    let end = options.hours.map(|hours| Instant::now() + Duration::from_secs(3_600 * hours));
    let (mut ran, mut failed) = (0, 0);
    for seed in (from..from.saturating_add(count)).take_while(|_| end.is_none_or(|end| Instant::now() <= end))
    {
        ran += 1;
        let Err(Failure { what, .. }) = run(seed, &options) else { continue };
        if !options.keep_going {
            println!("seed {seed} fails: {what}");
            return ExitCode::FAILURE;
        }
        println!("seed {seed} fails: {}", what.lines().next().unwrap_or_default());
        failed += 1;
    }
    if failed > 0 {
        println!("{ran} seeds from {from}: {failed} fail");
        return ExitCode::FAILURE;
    }
    println!("{ran} seeds from {from}: all checkers are quiet");
    ExitCode::SUCCESS
}

fn run(seed: u64, options: &Options) -> Result<(), Failure> {
    let print = |summary: Summary| println!("seed {seed}: {summary:?}");
    let parts = options.part.map_or(
        vec![
            Part::Cores,
            Part::Parking,
            Part::Disks,
            Part::Progress,
            Part::Clusters,
            Part::Sync,
            Part::Small,
            Part::Failovers,
        ],
        |part| vec![part],
    );
    parts.into_iter().try_for_each(|part| match part {
        Part::Cores => sim::run(seed).and_then(|()| sim::run_crossing(seed)).and_then(|_| match seed % 100 {
            0 => sim::busy::run(seed),
            1..=20 => sim::crowd::run(seed),
            21..=30 => sim::listeners::run(seed)
                .and_then(|()| sim::results::run(seed))
                .and_then(|()| sim::figures::run(seed)),
            31..=35 => fleet::run_light_load(seed).map(drop),
            36 => fleet::run_cache(seed).map(drop),
            37 => fleet::run_locked_cache(seed).map(drop),
            38..=46 => fleet::run_search(seed).map(drop),
            47 => fleet::run_slow_replica(seed).map(drop),
            48..=57 => sim::world::run_throttled_crossing(seed).map(drop),
            58..=79 => sim::run_with_long_hold(seed),
            80..=99 => sim::run_with_tight_budget(seed),
            _ => Ok(()),
        }),
        Part::Parking => sim::run_with_parking(seed)
            .and_then(|()| sim::run_crossing(seed | sim::world::PARKING).map(drop))
            .and_then(|()| sim::world::run_variables(seed | sim::world::PARKING)),
        Part::Links => {
            sim::run_linked_keys(seed).and_then(|()| sim::run_linked_keys(seed | sim::world::PARKING))
        }
        Part::Crowds => sim::crowd::run(seed),
        Part::Forming => fleet::run_forming(seed).map(print),
        Part::Growing => fleet::run_growing(seed).map(print),
        Part::Spreading => fleet::run_spreading(seed).map(print),
        Part::Reports => fleet::run_reports(seed).and_then(|_| fleet::run_standstill(seed)).map(print),
        Part::Rollouts => fleet::run_rollout(seed).map(print),
        Part::Settings => fleet::run_settings(seed, options.length / SECRET_PART).map(print),
        Part::Types => fleet::run_further_types(seed).map(print),
        Part::Search => fleet::run_search(seed).and_then(|_| fleet::run_search_in_cluster(seed)).map(print),
        Part::Small => fleet::run_small(seed).map(print),
        Part::Failovers => fleet::run_failovers(seed).map(print),
        Part::Pairs => enumeration::run(seed, options),
        Part::Large => fleet::run_mass_failure(seed, LARGE).map(print),
        Part::Progress => fleet::run_progress(seed).map(print),
        Part::Moves => fleet::run_atomic_move(seed).map(print),
        Part::Sync => {
            let plot = options.plot.or(options.plant.map(|(_, plot)| plot));
            let run = || SyncRun { plot, is_off: options.off }.run(seed).map(print);
            options.plant.map_or_else(run, |(bug, _)| with_bug(bug, run))
        }
        Part::Disks => fleet::run_aside(seed)
            .and_then(|_| fleet::run_kills(seed))
            .and_then(|_| fleet::run_disk(seed, options.length / DISK_PART))
            .map(print),
        Part::Clusters => {
            for scenario in [
                fleet::run_load,
                fleet::run_lost_target,
                fleet::run_lost_slots,
                fleet::run_forming,
                fleet::run_atomic_move,
                fleet::run_reports,
                fleet::run_standstill,
                fleet::run_early_standstill,
                fleet::run_spreading,
                fleet::run_rollout,
            ] {
                scenario(seed)?;
            }
            if seed.is_multiple_of(5) {
                fleet::run_growing(seed)?;
                fleet::run_further_types(seed)?;
                fleet::run_shrunk(seed, options.length / SECRET_PART)?;
                fleet::run_secret(seed, options.length / SECRET_PART)?;
                fleet::run_users(seed, options.length / SECRET_PART)?;
                fleet::run_settings(seed, options.length / SECRET_PART)?;
                fleet::run_databases(seed, options.length)?;
            }
            fleet::run(seed, options.length).map(print)
        }
    })
}
