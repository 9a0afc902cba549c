//! What does a request cost at an ordinary rate, on a node with several cores, an AOF and a replica?

use crate::Outcome;
use crate::clients::mixed::Mixed;
use crate::clients::open_loop::{end_sleeps_on_time, percentile, waits_at_random};
use crate::options::{decimal, positive};
use crate::programs::{Choice, WithCores, setting, with_cores};
use crate::rounds::medians;
use crate::servers::{cpu_us_of, replica, with_aof};
use crate::table::{cells, figure, head, thousands};
use ringslot_tests::server::Server;
use std::time::Duration;

/// CPU time and latency at ordinary rates, with and without an AOF and a replica
///
/// 50 clients without pipelines send GET and SET in turn, with values of 200 bytes, at random times. Each cell is the median of
/// the rounds. All processes share all processors.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Requests a second
    #[arg(long, value_delimiter = ',', default_value = "1000,10000", value_parser = positive)]
    rates: Vec<usize>,
    /// Data cores of Ringslot; 0 is its default
    #[arg(long, value_delimiter = ',', default_value = "0,1,16")]
    cores: Vec<usize>,
    /// The value of Ringslot's directive io-engine
    #[arg(long, default_value = "auto")]
    io_engine: String,
    /// Measure only the setting with an AOF and a replica
    #[arg(long)]
    only_replicated: bool,
    /// Length of one measurement
    #[arg(long, default_value_t = 2.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

/// The name of a setting, its `appendfsync`, and whether it has a replica.
const SETTINGS: [(&str, Option<&str>, bool); 3] = [
    ("plain", None, false),
    ("AOF everysec", Some("everysec"), false),
    ("AOF and replica", Some("everysec"), true),
];

/// A server, and its replica if it has one.
type Shard = (Server, Option<Server>);

/// Returns the CPU time of the primary and of the replica for a request, then p50, p99 and p99.9, all in microseconds.
fn measure((primary, replica): &Shard, mixed: &Mixed, rate: f64, time: Duration) -> [f64; 5] {
    let load = || cpu_us_of(primary, || waits_at_random(primary.port(), mixed, rate, time));
    let (of_replica, (of_primary, waits)) =
        replica.as_ref().map_or_else(|| (0.0, load()), |it| cpu_us_of(it, load));
    let (us, requests) = (|part| percentile(&waits, part).as_secs_f64() * 1e6, waits.len().max(1) as f64);
    [of_primary / requests, of_replica / requests, us(0.5), us(0.99), us(0.999)]
}

pub fn run(options: Options) -> Outcome {
    let sides = options.servers.sides()?;
    let (servers, mixed) = (with_cores(&sides, &options.cores, &options.io_engine), Mixed::new(10_000, 200));
    let time = Duration::from_secs_f64(options.seconds);
    println!("{}\n", setting(&sides));
    let figures = "requests a second | CPU µs | CPU µs of the replica | p50 µs | p99 µs | p99.9 µs";
    println!("{}", head("setting | server", figures));
    for (name, appendfsync, has_replica) in SETTINGS {
        if options.only_replicated && !has_replica {
            continue;
        }
        let start = |server: &WithCores<'_>| {
            let primary = with_aof(server.setup(), appendfsync).start();
            mixed.fill(&primary);
            let replica = has_replica.then(|| replica(&primary, with_aof(server.setup(), appendfsync), &[]));
            (primary, replica)
        };
        let shards: Vec<Shard> = servers.iter().map(start).collect();
        for rate in options.rates.iter().map(|&rate| rate as f64) {
            let results = end_sleeps_on_time(|| {
                medians(&shards, options.rounds, |shard| measure(shard, &mixed, rate, time))
            });
            for (server, figures) in servers.iter().zip(results) {
                println!("| {name} | {} | {} | {} |", server.name, thousands(rate), cells(figures, figure));
            }
        }
    }
    Ok(())
}
