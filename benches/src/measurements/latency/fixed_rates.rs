//! How long do clients wait when GET and SET come at a fixed rate (`open_loop.rs`)?

use crate::Outcome;
use crate::clients::mixed::Mixed;
use crate::clients::open_loop::{capacity, end_sleeps_on_time, is_past, percentile, waits};
use crate::machine::{Placement, pinned};
use crate::options::{decimal, positive};
use crate::programs::{Choice, Side, ringslot_at, setting};
use crate::rounds::medians;
use crate::servers::{cpu_us_of, setup};
use crate::table::{cells, figure, head, thousands};
use ringslot_tests::server::Server;
use std::path::PathBuf;
use std::time::Duration;

/// Latency at fixed rates of requests
///
/// 50 clients send GET and SET in turn, at a rate that does not depend on the replies. A latency counts from the time at which
/// its request was due, so there is no coordinated omission. All servers get the same rates: parts of the capacity of the slowest
/// one, which is its throughput for 50 clients that wait for each reply. Each cell is the median of the rounds. The server and
/// the clients have different processors if there are enough.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// One more server, or another build
    #[arg(long, value_name = "PATH")]
    also: Vec<PathBuf>,
    /// Parts of the capacity
    #[arg(long, value_delimiter = ',', default_value = "10,50", value_parser = positive)]
    percent: Vec<usize>,
    /// Requests a second, in place of --percent
    #[arg(long, value_delimiter = ',', value_parser = positive)]
    rates: Vec<usize>,
    /// Bytes of a value
    #[arg(long, default_value_t = 1024, value_parser = positive)]
    size: usize,
    /// Number of keys
    #[arg(long, default_value_t = 100_000, value_parser = positive)]
    keys: usize,
    /// Length of one measurement
    #[arg(long, default_value_t = 5.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
}

/// Returns p50, p99, p99.9 and the server's CPU time for a request, all in microseconds.
fn latencies(server: &Server, mixed: &Mixed, rate: f64, time: Duration) -> [f64; 4] {
    let (cpu_us, waits) = cpu_us_of(server, || waits(server.port(), mixed, rate, is_past(time)));
    let us = |part| percentile(&waits, part).as_secs_f64() * 1e6;
    [us(0.5), us(0.99), us(0.999), cpu_us / waits.len().max(1) as f64]
}

fn measure(sides: &[Side], servers: &[Server], options: &Options) {
    let (mixed, time) = (Mixed::new(options.keys, options.size), Duration::from_secs_f64(options.seconds));
    let (mut slowest, mut capacities) = (f64::INFINITY, Vec::new());
    for (side, server) in sides.iter().zip(servers) {
        mixed.fill(server);
        let rate = capacity(server.port(), &mixed, time);
        slowest = slowest.min(rate);
        capacities.push(format!("{} {}", side.name, thousands(rate)));
    }
    println!("\nCapacity, requests a second: {}\n", capacities.join("; "));
    println!("{}", head("server", "requests a second | p50 µs | p99 µs | p99.9 µs | CPU µs per request"));
    let part = |&percent: &usize| (slowest * percent as f64 / 10_000.0).round().max(1.0) as usize * 100;
    let rates = if options.rates.is_empty() {
        options.percent.iter().map(part).collect()
    } else {
        options.rates.clone()
    };
    for rate in rates.into_iter().map(|rate| rate as f64) {
        let results = medians(servers, options.rounds, |server| latencies(server, &mixed, rate, time));
        for (side, figures) in sides.iter().zip(results) {
            println!("| {} | {} | {} |", side.name, thousands(rate), cells(figures, figure));
        }
    }
}

pub fn run(options: Options) -> Outcome {
    let (mut sides, placement) = (options.servers.sides()?, Placement::of_cores(options.cores));
    for path in &options.also {
        sides.push(Side { name: path.display().to_string(), program: ringslot_at(Some(path))? });
    }
    println!("{}", setting(&sides));
    let start = |side: &Side| pinned(&placement.server, || setup(&side.program, options.cores).start());
    let servers: Vec<Server> = sides.iter().map(start).collect();
    end_sleeps_on_time(|| pinned(&placement.generators, || measure(&sides, &servers, &options)));
    Ok(())
}
