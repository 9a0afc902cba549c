//! Which thread would limit the writes of a node on a large machine?

use crate::clients::open_loop::{CLIENTS, closed_loop};
use crate::clients::shapes::Shape;
use crate::options::{decimal, positive};
use crate::programs::ringslot_at;
use crate::rounds::in_turns;
use crate::servers::{self, replica, with_aof};
use crate::table::{cells, figure, head};
use crate::threads::{Usage, usage_of};
use crate::{Outcome, demand};
use std::path::PathBuf;

/// CPU time of the busiest thread for a SET, with all cores active
///
/// 50 clients send pipelines of 16. No node is faster than its busiest thread, so the figure has a meaning even with fewer processors
/// than cores. Each row is the round with the median figure.
#[derive(clap::Args)]
pub struct Options {
    /// The program to measure; by default that of `make bench`
    #[arg(long, value_name = "PATH")]
    ringslot: Option<PathBuf>,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 8, value_parser = positive)]
    cores: usize,
    /// The value of Ringslot's directive io-engine
    #[arg(long, default_value = "auto")]
    io_engine: String,
    /// Pipelines of one measurement
    #[arg(long, default_value_t = 50_000, value_parser = positive)]
    requests: usize,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Exit with 1 if a thread takes more than this part of the time of a node with one core
    #[arg(long, value_name = "RATIO", value_parser = decimal)]
    max: Option<f64>,
}

const DEPTH: usize = 16;

pub fn run(options: Options) -> Outcome {
    let program = ringslot_at(options.ringslot.as_deref())?;
    let setup = |cores| servers::setup(&program, cores).with("io-engine", &options.io_engine);
    let many = || setup(options.cores).with("min-active-cores", "all");
    // The name of a setting, its server, and whether that has a replica.
    let settings = [
        ("one core", setup(1), false),
        ("plain", many(), false),
        ("replica", many(), true),
        ("AOF", with_aof(many(), Some("everysec")).with("auto-aof-rewrite-percentage", "0"), false),
        ("keyspace events", many().with("notify-keyspace-events", "Ex"), false),
    ];
    println!(
        "{}",
        head("setting | busiest thread", "CPU µs of all threads | of the busiest | over one core")
    );
    let results = in_turns(&settings, options.rounds, |(_, primary, has_replica)| {
        let server = primary.clone().start();
        let _replica = has_replica.then(|| replica(&server, setup(1), &[]));
        let shape = Shape::new(&"SET KEY VALUE;".repeat(DEPTH), &server);
        usage_of(&server, || closed_loop(server.port(), CLIENTS, &shape, |_, done| done >= options.requests))
            .0
    });
    let median = |mut rounds: Vec<Usage>| {
        rounds.sort_by(|one, other| one.busiest_us.total_cmp(&other.busiest_us));
        rounds.swap_remove(options.rounds / 2)
    };
    let results: Vec<Usage> = results.into_iter().map(median).collect();
    let (of_one, writes) = (results[0].busiest_us, (options.requests * DEPTH) as f64);
    for ((name, ..), usage) in settings.iter().zip(&results) {
        let figures = [usage.cpu_us / writes, usage.busiest_us / writes, usage.busiest_us / of_one];
        println!("| {name} | {} | {} |", usage.busiest, cells(figures, figure));
    }
    let most = of_one * options.max.unwrap_or(f64::INFINITY);
    demand(results[1..].iter().all(|usage| usage.busiest_us <= most), "A thread takes too much time.")
}
