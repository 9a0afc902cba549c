//! What do clients get from a server with its default settings: how many requests a second, and at which latency?

use crate::Outcome;
use crate::clients::loads::{Load, by_name};
use crate::clients::mixed::Mixed;
use crate::clients::open_loop::in_rotation;
use crate::clients::redis_benchmark::{Figures, Target};
use crate::machine::Placement;
use crate::measurements::cost::compare::Transport;
use crate::options::{decimal, positive};
use crate::programs::{Choice, Side, setting};
use crate::rounds::{geometric_mean, in_turns, median};
use crate::servers::cpu_us_of;
use crate::table::{cells, figure, head, thousands};
use std::time::Duration;

const LOADS: &str = "get-one-client,get-p1,set-p1,get-20k,set-20k,eval-limiter-p1,set-everysec-p1,set-always-p1,\
    set-replica-p1,get-p16,set-p16";
/// The length of a round of the cheap generator at a scale of 1.
const CHEAP_ROUND: Duration = Duration::from_secs(2);

/// Requests a second, median latency and CPU time with default settings; `make bench` begins with this
///
/// All processes share all processors, as in a first test with redis-benchmark. That program is often the limit, so the last row has
/// a cheaper generator. The servers take turns, and each cell is the median of the rounds. A ratio is Ringslot's figure over that
/// of the best other server: the median of the ratios within a round.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    #[command(flatten)]
    transport: Transport,
    /// The loads, of those that `compare --list` names
    #[arg(long, value_name = "LOADS", value_delimiter = ',', default_value = LOADS, value_parser = by_name)]
    only: Vec<Load>,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
    /// The part of each load's operations to send in a round
    #[arg(long, default_value_t = 0.3, value_parser = decimal)]
    scale: f64,
}

/// Requests a second, p50 in microseconds, and the CPU time of a request in microseconds.
type Round = [f64; 3];

/// Prints the row of a load from the rounds of each server, and returns its ratios.
fn print_row(name: &str, pipeline: usize, results: &[Vec<Round>]) -> Round {
    let ratio = |at: usize, worse: fn(f64, f64) -> f64| {
        let over =
            |other: &Vec<Round>| median(results[0].iter().zip(other).map(|(ours, its)| ours[at] / its[at]));
        results[1..].iter().map(over).reduce(worse).expect("there is another server")
    };
    let ratios = [ratio(0, f64::min), ratio(1, f64::max), ratio(2, f64::max)];
    let of_server = |rounds: &Vec<Round>| {
        let [rate, p50_us, cpu_us] = [0, 1, 2].map(|at| median(rounds.iter().map(|round| round[at])));
        format!("{} / {} / {}", thousands(rate), thousands(p50_us), figure(cpu_us))
    };
    let (figures, over_best) = (cells(results, of_server), cells(ratios, |ratio| format!("{ratio:.2}")));
    println!("| {name} | {pipeline} | {figures} | {over_best} |");
    ratios
}

fn with_redis_benchmark(load: &Load, sides: &[Side], options: &Options) -> Round {
    let start = |side| {
        Target::for_load(load, options.transport.setup(side), &Placement::default(), options.transport.tls)
    };
    let results = in_turns(&sides.iter().map(start).collect::<Vec<_>>(), options.rounds, |target| {
        let Figures { rate, p50_ms, cpu_us, .. } = target.measure(load);
        [rate, p50_ms * 1e3, cpu_us]
    });
    print_row(load.title, load.pipeline, &results)
}

fn with_cheap_generator(sides: &[Side], options: &Options) -> Round {
    let (mixed, time) = (Mixed::new(10_000, 200), CHEAP_ROUND.mul_f64(options.scale));
    let servers: Vec<_> = sides.iter().map(|side| options.transport.setup(side).start()).collect();
    servers.iter().for_each(|server| mixed.fill(server));
    let results = in_turns(&servers, options.rounds, |server| {
        let (cpu_us, waits) = cpu_us_of(server, || in_rotation(server.port(), &mixed, time));
        let requests = waits.len() as f64;
        [
            requests / time.as_secs_f64(),
            median(waits.iter().map(|wait| wait.as_secs_f64() * 1e6)),
            cpu_us / requests,
        ]
    });
    print_row("GET and SET, cheap generator", 1, &results)
}

pub fn run(options: Options) -> Outcome {
    let sides = options.servers.sides()?;
    let columns = format!("pipeline | {} | rate | p50 | CPU", cells(&sides, |side| side.name.clone()));
    println!(
        "{}\n\nA cell has requests a second / p50 in µs / CPU time of a request in µs.\n",
        setting(&sides)
    );
    println!("{}", head("operation", &columns));
    let row = |load: &Load| with_redis_benchmark(&load.scaled(options.scale), &sides, &options);
    let mut ratios: Vec<Round> = options.only.iter().map(row).collect();
    // The cheap generator speaks no TLS.
    ratios.extend((!options.transport.tls).then(|| with_cheap_generator(&sides, &options)));
    let [rate, p50, cpu] = [0, 1, 2].map(|at| geometric_mean(ratios.iter().map(|row| row[at])));
    println!("\nGeometric means of the ratios: rate {rate:.2}, p50 {p50:.2}, CPU time {cpu:.2}");
    Ok(())
}
