//! How much throughput do the cores of a parked node add when heavy commands come?

use crate::clients::open_loop::capacity;
use crate::clients::shapes::{Shape, fill};
use crate::options::{decimal, positive};
use crate::programs::{Choice, setting, with_cores};
use crate::rounds::medians;
use crate::servers::wait_for;
use crate::table::{head, thousands};
use crate::threads::usage_of;
use crate::{Outcome, demand};
use ringslot_tests::program::Kind;
use std::time::Duration;

/// Throughput of heavy commands, from a parked start
///
/// 50 clients send LCS for random keys, which costs them little beside the server. The time in which the cores wake counts. Each cell
/// is the median of the rounds.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// Data cores of Ringslot, besides 1; 0 is its default
    #[arg(long, value_delimiter = ',', default_value = "2,16")]
    cores: Vec<usize>,
    /// The value of Ringslot's directive io-engine
    #[arg(long, default_value = "auto")]
    io_engine: String,
    /// Length of one measurement
    #[arg(long, default_value_t = 2.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Exit with 1 if several cores give less than this times the throughput of one
    #[arg(long, value_name = "RATIO", value_parser = decimal)]
    min: Option<f64>,
}

/// LCS takes some hundred microseconds for values of this size. With half of it, the clients take a fifth of a processor.
const VALUE_BYTES: usize = 800;

pub fn run(options: Options) -> Outcome {
    let (sides, time) = (options.servers.sides()?, Duration::from_secs_f64(options.seconds));
    let kinds = with_cores(&sides, &[&[1], &options.cores[..]].concat(), &options.io_engine);
    println!("{}\n", setting(&sides));
    println!("{}", head("server", "op/s | over one core | part of the busiest thread"));
    let results = medians(&kinds, options.rounds, |kind| {
        let server = kind.setup().start();
        fill(&server, VALUE_BYTES);
        let shape = Shape::new("LCS KEY SAME LEN;", &server);
        if server.program().kind == Kind::Ringslot {
            wait_for(&server, "INFO server", "active_cores:1\r");
        }
        let (usage, rate) = usage_of(&server, || capacity(server.port(), &shape, time));
        [rate, usage.busiest_us / usage.cpu_us]
    });
    let of_one = results[0][0];
    for (kind, [rate, part]) in kinds.iter().zip(&results) {
        println!("| {} | {} | {:.2} | {part:.2} |", kind.name, thousands(*rate), rate / of_one);
    }
    let least = of_one * options.min.unwrap_or(0.0);
    demand(
        results[1..=options.cores.len()].iter().all(|[rate, _]| *rate >= least),
        "Several cores gain too little.",
    )
}
