//! What does a command of a cluster client cost on a node with the ports of its cores, beside a node with one core?

use crate::options::positive;
use crate::rounds::median;
use crate::servers::{cpu_us_of, setup};
use crate::{Outcome, demand, programs};
use ringslot_tests::launcher::free_row;
use ringslot_tests::nodes::{commands_of_cores, own_all_slots};
use ringslot_tests::program::Program;
use ringslot_tests::scripts::{Load, tell_all};
use ringslot_tests::server::Server;
use std::time::Duration;

const KEYS: usize = 10_000;
const PATIENCE: Duration = Duration::from_secs(60);

/// The bounds: the ratio of the CPU times, and the part of the commands that cross cores.
const MOST_TIMES: f64 = 1.05;
const MOST_CROSSED: f64 = 0.01;

/// Starts the only node of a cluster, and both clients with their keys.
fn start(program: &Program, cores: usize) -> (Server, [Load; 2]) {
    let setup = setup(program, cores)
        .with("min-active-cores", "all")
        .cluster()
        .with("cluster-announce-ip", "127.0.0.1");
    let base = free_row(cores as u16).to_string();
    let server = setup.with("cluster-core-ports", "yes").with("cluster-core-base-port", &base).start();
    own_all_slots(&server);
    let mut loads = Load::both(server.port(), KEYS);
    tell_all(&mut loads, "fill", PATIENCE);
    (server, loads)
}

/// The measurements of one client in one round.
struct Cost {
    client: &'static str,
    /// The server's CPU time for each command, in microseconds.
    us: f64,
    /// The part of the commands that crossed cores.
    crossed: f64,
}

fn measure(server: &Server, load: &mut Load, time: Duration) -> Cost {
    let mut client = server.client();
    client.call(&["CONFIG", "RESETSTAT"]).ok();
    let loads = std::slice::from_mut(load);
    let (us, tally) = cpu_us_of(server, || {
        tell_all(loads, "run", PATIENCE);
        std::thread::sleep(time);
        tell_all(loads, "rest", PATIENCE).remove(0)
    });
    assert_eq!((tally.errors, tally.lost), (0, 0), "{tally:?}");
    let (all, crossed) = commands_of_cores(&mut client);
    Cost { client: tally.client, us: us / all as f64, crossed: crossed as f64 / all as f64 }
}

/// CPU time of a command at the ports of cores, beside that of one core
///
/// redis-py and ioredis each read and write key after key, and wait for each reply. The program exits with 1 if a command costs
/// more than 1.05 times the CPU time of one core in the median of the rounds, or if 1 % of them cross cores.
#[derive(clap::Args)]
pub struct Options {
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 2, value_parser = positive)]
    cores: usize,
    /// How often to measure
    #[arg(long, default_value_t = 7, value_parser = positive)]
    rounds: usize,
    /// Length of a round
    #[arg(long, default_value_t = 4, value_parser = positive)]
    seconds: usize,
}

pub fn run(options: Options) -> Outcome {
    let Options { cores, rounds, seconds } = options;
    let (program, time) = (programs::ringslot()?, Duration::from_secs(seconds as u64));
    let mut nodes = [start(&program, 1), start(&program, cores)];
    println!(
        "| client | 1 core, us | {cores} cores, us | ratio | commands that cross cores |\n|---|---:|---:|---:|---:|"
    );
    let mut is_within_bounds = true;
    for client in 0..2 {
        let round = |_| nodes.each_mut().map(|(server, loads)| measure(server, &mut loads[client], time));
        let rounds: Vec<[Cost; 2]> = (0..rounds).map(round).collect();
        let median = |value: fn(&[Cost; 2]) -> f64| median(rounds.iter().map(value));
        let (times, crossed) = (median(|[one, more]| more.us / one.us), median(|[_, more]| more.crossed));
        println!(
            "| {} | {:.1} | {:.1} | **{times:.2}** | {:.2} % |",
            rounds[0][0].client,
            median(|[one, _]| one.us),
            median(|[_, more]| more.us),
            crossed * 100.0
        );
        is_within_bounds &= times <= MOST_TIMES && crossed < MOST_CROSSED;
    }
    demand(is_within_bounds, "That costs too much, or too many commands cross cores.")
}
