//! How much CPU time does an operation take on one core, beside the other servers, over many kinds of load?

use crate::clients::loads::{LOADS, Load, by_name};
use crate::clients::redis_benchmark::Target;
use crate::machine::Placement;
use crate::options::{decimal, one_of, positive};
use crate::programs::{Choice, Side, setting};
use crate::rounds::{geometric_mean, medians};
use crate::table::{cells, figure, head, thousands};
use crate::{Outcome, demand, servers};
use ringslot_tests::nodes::own_all_slots;
use ringslot_tests::program::Kind;
use ringslot_tests::server::Setup;

/// CPU time per operation under 30 loads
///
/// Each measurement has a new server on one processor. redis-benchmark, and a replica if the load has one, run on another. The
/// figure is the user and system time of all threads of the server, divided by the operations: the median of the rounds. The
/// ratio is Ringslot's figure over that of the cheapest other server.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    #[command(flatten)]
    transport: Transport,
    /// The loads to measure; all by default
    #[arg(long, value_name = "LOADS", value_delimiter = ',', value_parser = by_name)]
    only: Vec<Load>,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// The part of each load's operations to send
    #[arg(long, default_value_t = 1.0, value_parser = decimal)]
    scale: f64,
    /// Exit with 1 if a load is above this ratio
    #[arg(long, value_name = "RATIO", value_parser = decimal)]
    max: Option<f64>,
    /// Print the command of each load, and measure nothing
    #[arg(long)]
    list: bool,
}

// The options for the way from redis-benchmark to a core.
#[derive(clap::Args)]
pub struct Transport {
    /// redis-benchmark connects by TLS, and both sides show a certificate
    #[arg(long)]
    pub tls: bool,
    /// The value of Ringslot's directive io-engine
    #[arg(long, value_parser = one_of("uring,epoll"))]
    io_engine: Option<String>,
}

impl Transport {
    /// Sets up a server with the default number of cores, which is one on a single processor.
    pub fn setup(&self, side: &Side) -> Setup {
        let engine = self.io_engine.iter().filter(|_| side.program.kind == Kind::Ringslot);
        engine.fold(servers::setup(&side.program, 0), |setup, engine| setup.with("io-engine", engine))
    }
}

// The options for a server that has no replica.
#[derive(clap::Args)]
pub struct Single {
    #[command(flatten)]
    pub transport: Transport,
    /// The servers are cluster nodes with all slots
    #[arg(long)]
    cluster: bool,
}

impl Single {
    /// Starts an empty server.
    pub fn start(&self, side: &Side, placement: &Placement) -> Target {
        let setup = self.transport.setup(side);
        let setup = if self.cluster { setup.cluster() } else { setup };
        let target = Target::start(setup, placement, self.transport.tls);
        if self.cluster {
            own_all_slots(&target.server);
        }
        target
    }
}

/// Returns a word as a shell needs it.
fn quoted(word: String) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_alphanumeric() || "_@%+=:,./-".contains(c));
    match is_plain {
        true => word,
        false => format!("'{}'", word.replace('\'', r#"'"'"'"#)),
    }
}

/// Prints the row of a load, and returns its ratio.
fn compare(load: Load, sides: &[Side], placement: &Placement, options: &Options) -> f64 {
    let results = medians(sides, options.rounds, |side| {
        Target::for_load(&load, options.transport.setup(side), placement, options.transport.tls).run(&load)
    });
    let ratio = results[0][0] / results[1..].iter().map(|[cost, ..]| *cost).fold(f64::INFINITY, f64::min);
    let (costs, rates) =
        (cells(&results, |[cost, ..]| figure(*cost)), cells(&results, |[_, rate, _]| thousands(*rate)));
    println!("| `{}` | {} | {} | {costs} | **{ratio:.2}** | {rates} |", load.name, load.title, load.pipeline);
    ratio
}

pub fn run(options: Options) -> Outcome {
    let loads = if options.only.is_empty() { &LOADS[..] } else { &options.only };
    if options.list {
        for load in loads {
            let words: Vec<String> = load.arguments().into_iter().map(quoted).collect();
            println!("{}: redis-benchmark --csv -p 6379 {}", load.name, words.join(" "));
        }
        return Ok(());
    }
    let (sides, placement) = (options.servers.sides()?, Placement::one_each()?);
    let [costs, rates] = ["µs", "op/s"].map(|unit| cells(&sides, |side| format!("{} {unit}", side.name)));
    let columns = format!("pipeline | {costs} | ratio | {rates}");
    println!("{}\n\n{}", setting(&sides), head("load | operation", &columns));
    let row = |load: &Load| (load.name, compare(load.scaled(options.scale), &sides, &placement, &options));
    let ratios: Vec<(&str, f64)> = loads.iter().map(row).collect();
    println!("\nGeometric mean of the ratios: {:.2}", geometric_mean(ratios.iter().map(|row| row.1)));
    let bound = options.max.unwrap_or(1.0);
    let above = ratios.iter().filter(|(_, ratio)| (ratio * 100.0).round() / 100.0 > bound);
    let above: Vec<String> = above.map(|(name, ratio)| format!("{name} {ratio:.2}")).collect();
    if !above.is_empty() {
        println!("Above {bound:.2}: {}", above.join(", "));
    }
    demand(above.is_empty() || options.max.is_none(), "That exceeds --max.")
}
