//! How do throughput, CPU time and the latency of one client change with the number of Ringslot's cores?

use crate::Outcome;
use crate::clients::loads::{Load, by_name, named};
use crate::clients::redis_benchmark::{Generator, Target};
use crate::machine::{Placement, cpu_seconds, physical_processors};
use crate::options::{decimal, positive};
use crate::programs::{Side, ringslot_at, setting};
use crate::rounds::medians;
use crate::servers::setup;
use crate::table::{cells, figure, head, thousands};
use ringslot_tests::program::Program;
use ringslot_tests::replicas::info;
use ringslot_tests::server::Setup;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The part of the time from which a server or a generator is the limit.
const BUSY: f64 = 0.85;
/// More generators than this for each core would only wait for the server.
const GENERATORS_PER_CORE: usize = 3;
/// Fewer physical processors cannot give two cores a generator each.
const ENOUGH_PROCESSORS: usize = 4;
const MOST_CORES: usize = 64;
const WARM_UP: Duration = Duration::from_millis(300);
/// The most operations that redis-benchmark can count.
const ENDLESS: usize = 2_000_000_000;

/// Throughput, CPU time and latency by the number of cores; this is `make bench-cores`
///
/// The server gets one physical processor for each core, and the load generators get all others. A generator is a process of
/// redis-benchmark, which needs about as much CPU time for a request as the server. A server with a core for every processor
/// shares them with the generators: its row shows what cores cost, and not how they scale. The clients know nothing of cores.
///
/// The column `limit` tells who was busy for at least 85 % of the time: the processors of the server, or the busiest generator.
/// Each cell is the median of the rounds.
#[derive(clap::Args)]
pub struct Options {
    /// The program to measure; by default that of `make bench`
    #[arg(long, value_name = "PATH")]
    ringslot: Option<PathBuf>,
    /// The numbers of cores; by default up to half of the physical processors
    #[arg(long, value_delimiter = ',', value_parser = positive)]
    cores: Vec<usize>,
    /// Keep all cores active; by default the load decides
    #[arg(long)]
    all_active: bool,
    /// Loads of `compare --list`
    #[arg(long, value_delimiter = ',', default_value = "get-p1,get-p16,set-p16", value_parser = by_name)]
    only: Vec<Load>,
    /// Length of one measurement
    #[arg(long, default_value_t = 3.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Processes of redis-benchmark
    #[arg(long, value_parser = positive)]
    generators: Option<usize>,
}

/// Where a server with so many cores runs, and how much load it gets.
struct Plan {
    cores: usize,
    all_active: bool,
    placement: Placement,
    /// The physical processors that the server can use.
    processors: usize,
    generators: usize,
    /// By this factor the clients of a load grow, so that the cores have as many each as a single core.
    more_clients: usize,
}

impl Plan {
    fn setup(&self, program: &Program) -> Setup {
        match self.all_active {
            true => setup(program, self.cores).with("min-active-cores", "all"),
            false => setup(program, self.cores),
        }
    }
}

fn plans(physical: usize, options: &Options) -> Vec<Plan> {
    let (mut cores, half) = (BTreeSet::from_iter(options.cores.clone()), (physical / 2).max(1));
    if cores.is_empty() {
        let most = half.clamp(2, MOST_CORES);
        cores.extend((0..=most.ilog2()).map(|power| 1 << power).chain([most]));
    }
    let plan = |cores: usize| {
        let placement = Placement::of_cores(cores);
        let free = if placement.generators.is_empty() { half } else { placement.generators.len() };
        let generators = options.generators.unwrap_or(free.min(GENERATORS_PER_CORE * cores));
        Plan {
            cores,
            all_active: options.all_active,
            placement,
            processors: cores.min(physical),
            generators,
            more_clients: cores.min(half),
        }
    };
    cores.into_iter().map(plan).collect()
}

/// Returns the operations a second, the microseconds of CPU time for each, and the parts of the time in which the server's
/// processors and the busiest generator worked.
fn under_load(program: &Program, load: &Load, plan: &Plan, seconds: f64) -> [f64; 4] {
    let target = Target::for_load(load, plan.setup(program), &plan.placement, false);
    let clients = load.clients * plan.more_clients;
    let count = plan.generators.min(clients);
    let share = |number| Load { operations: ENDLESS, clients: (clients + number) / count, ..*load };
    let mut generators: Vec<Generator> = (0..count).map(|number| target.spawn(&share(number))).collect();
    let (mut client, field) = (target.server.client(), format!("cmdstat_{}", load.name_of_command()));
    let mut counters = |after: Duration| {
        sleep(after);
        assert!(generators.iter_mut().all(|one| one.output(Duration::ZERO).is_none()), "the load has ended");
        let calls = info(&mut client, "commandstats", &field);
        let calls = calls.split(['=', ',']).nth(1).map_or(0.0, |calls| calls.parse().expect("a number"));
        let pids = [target.server.pid()].into_iter().chain(generators.iter().map(Generator::pid));
        (calls, Instant::now(), pids.map(cpu_seconds).collect::<Vec<_>>())
    };
    let (early, late) = (counters(WARM_UP), counters(Duration::from_secs_f64(seconds)));
    let (done, took) = (late.0 - early.0, (late.1 - early.1).as_secs_f64());
    assert!(done > 0.0, "the server has executed no {} in {seconds} seconds", load.name_of_command());
    let cpu = |process: usize| late.2[process] - early.2[process];
    let busiest = (1..=count).map(cpu).fold(0.0, f64::max);
    [done / took, cpu(0) * 1e6 / done, cpu(0) / took / plan.processors as f64, busiest / took]
}

fn throughput_table(program: &Program, plans: &[Plan], options: &Options) {
    let columns =
        "cores | generators | op/s | speed-up | CPU µs per op | server busy | generator busy | limit";
    println!("\n{}", head("load", columns));
    let mut limits = Vec::new();
    for load in &options.only {
        let samples = medians(plans, options.rounds, |plan| under_load(program, load, plan, options.seconds));
        for (plan, &[rate, cpu_us, server, generator]) in plans.iter().zip(&samples) {
            let limit = match (server >= BUSY, generator >= BUSY) {
                _ if plan.placement.server.is_empty() => "shared processors",
                (true, true) => "server and generator",
                (true, false) => "server",
                (false, true) => "generator",
                (false, false) => "neither",
            };
            limits.push(limit);
            let speed = format!("{} | {:.2} | {}", thousands(rate), rate / samples[0][0], figure(cpu_us));
            let busy = cells([server, generator], |part| format!("{:.0} %", part * 100.0));
            println!(
                "| `{}` | {} | {} | {speed} | {busy} | {limit} |",
                load.name, plan.cores, plan.generators
            );
        }
    }
    if limits.iter().any(|limit| limit.contains("generator")) {
        println!("\nWhere a generator was the limit, the server can do more than the row shows.");
    }
    if limits.contains(&"neither") {
        println!(
            "\nWhere neither was the limit, each side waited for the other, or for one busy thread, a disk, a CPU quota or other programs."
        );
    }
}

fn one_client_table(program: &Program, plans: &[Plan], options: &Options) {
    // A round trip takes some 50 microseconds, so each of these takes about a second.
    let loads =
        ["get-p1", "mget10"].map(|name| Load { operations: 20_000, clients: 1, pipeline: 1, ..named(name) });
    println!("\nOne client that waits for each reply. The latency is the mean time of a round trip.\n");
    let columns = cells(&loads, |load| format!("{0}, latency µs | {0}, CPU µs", load.title));
    println!("{}", head("", &format!("cores | {columns}")));
    let results = medians(plans, options.rounds, |plan| {
        // One client leaves the machine idle, so the kernel may choose the processors, as it does in production.
        let target = Target::for_load(&loads[0], plan.setup(program), &Placement::default(), false);
        let [get, mget] = loads.map(|load| target.run(&load.scaled(options.seconds)));
        [1e6 / get[1], get[0], 1e6 / mget[1], mget[0]]
    });
    for (plan, figures) in plans.iter().zip(results) {
        println!("| {} | {} |", plan.cores, cells(figures, figure));
    }
}

pub fn run(options: Options) -> Outcome {
    let (program, physical) = (ringslot_at(options.ringslot.as_deref())?, physical_processors().len());
    println!("{}", setting(&[Side { name: "Ringslot".into(), program: program.clone() }]));
    if physical < ENOUGH_PROCESSORS {
        println!(
            "\nThis machine is too small to show scaling: that takes {ENOUGH_PROCESSORS} physical processors or more, and it \
             has {physical}.\nThe tables show what more cores cost, and not what they gain."
        );
    }
    let plans = plans(physical, &options);
    throughput_table(&program, &plans, &options);
    one_client_table(&program, &plans, &options);
    Ok(())
}
