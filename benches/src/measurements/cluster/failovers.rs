//! How long does a shard take no writes when it loses its primary?

use crate::options::{decimal, positive};
use crate::programs::{Choice, Side};
use crate::rounds::spread;
use crate::servers::{connect, setup};
use crate::table::head;
use crate::{Outcome, demand};
use ringslot_tests::client::Client;
use ringslot_tests::nodes::{agree, await_synchronization, nodes, redis_cli_ok};
use ringslot_tests::random::Random;
use ringslot_tests::server::{Server, free_port};
use ringslot_tests::{process, wait};
use std::thread::sleep;
use std::time::{Duration, Instant};

const PRIMARIES: usize = 3;
const PATIENCE: Duration = Duration::from_secs(60);
const PROBE: Duration = Duration::from_millis(2);
/// The longest random wait before a run. Without it, each run would begin at the same point of the servers' timers.
const JITTER_MS: usize = 500;

/// The time without writes when a primary is killed or hands over
///
/// Each server forms a cluster of three primaries with a replica each. In each run a client sends SET to a primary until that
/// fails, and then to its replica until the answer is OK. The figure is the longest time between two writes. The old primary
/// becomes a replica, and the next run takes another shard.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// What happens to the primary
    #[arg(long, default_value = "kill")]
    by: Cause,
    /// Failovers of each server
    #[arg(long, default_value_t = 20, value_parser = positive)]
    runs: usize,
    /// The value of cluster-node-timeout
    #[arg(long, value_name = "MS", default_value_t = 1000, value_parser = positive)]
    node_timeout: usize,
    /// The first of six ports; by default the nodes get any free ones
    #[arg(long)]
    port: Option<u16>,
    /// Exit with 1 if Ringslot's median is above this
    #[arg(long, value_name = "SECONDS", value_parser = decimal)]
    max: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, clap::ValueEnum)]
enum Cause {
    /// The primary gets SIGKILL
    Kill,
    /// The primary gets SIGTERM. Ringslot and Valkey have `shutdown-on-sigterm failover`, which Redis lacks
    Sigterm,
    /// Its replica gets CLUSTER FAILOVER
    Command,
}

fn create(side: &Side, options: &Options) -> Vec<Server> {
    let mut setup =
        setup(&side.program, 0).cluster().with("cluster-node-timeout", &options.node_timeout.to_string());
    if side.name.starts_with("Valkey") {
        setup = setup.with("shutdown-on-sigterm", "failover");
    }
    let ports = (0..2 * PRIMARIES as u16).map(|at| options.port.map_or_else(free_port, |first| first + at));
    let servers: Vec<Server> = ports.map(|port| setup.clone().start_at(port)).collect();
    let addresses: String = servers.iter().map(|server| format!("127.0.0.1:{} ", server.port())).collect();
    let words = format!("--cluster create {addresses}--cluster-replicas 1 --cluster-yes");
    redis_cli_ok(&words.split(' ').collect::<Vec<_>>());
    servers
}

/// Returns the places of the primary and the replica of each shard, as soon as the cluster is healthy.
fn shards(servers: &[Server]) -> Vec<(usize, usize)> {
    let place = |port| servers.iter().position(|server| server.port() == port).expect("it is one of ours");
    let mut shards = wait::until_ok("the cluster is healthy", PATIENCE, || {
        agree(&servers.iter().collect::<Vec<_>>())?;
        let lines = nodes(&mut servers[0].client())?;
        let pairs = lines
            .values()
            .filter_map(|line| Some((place(lines[line.primary.as_ref()?].port), place(line.port))));
        Some(pairs.collect::<Vec<_>>()).filter(|pairs| pairs.len() == PRIMARIES).ok_or(format!("{lines:?}"))
    });
    shards.iter().for_each(|&(_, replica)| await_synchronization(&servers[replica]));
    shards.sort_by_key(|&(primary, replica)| primary.min(replica));
    shards
}

/// Has a replica promoted, and returns the longest time between two writes, in seconds.
fn fail_over(primary: &Server, replica: &Server, by: Cause) -> f64 {
    let takes = |client: &mut Client, key: &str| {
        client.try_call(&["SET", key, "v"]).is_ok_and(|reply| !reply.is_error())
    };
    let (mut old, mut new) = (connect(primary), connect(replica));
    let key =
        (0..1000).map(|number| number.to_string()).find(|key| takes(&mut old, key)).expect("it has slots");
    let start = Instant::now();
    let mut written = vec![start];
    let pause = || {
        assert!(start.elapsed() < PATIENCE, "no failover within {PATIENCE:?}");
        sleep(PROBE);
    };
    match by {
        Cause::Kill => process::kill(primary.pid()),
        Cause::Sigterm => process::terminate(primary.pid()),
        Cause::Command => new.call(&["CLUSTER", "FAILOVER"]).ok(),
    }
    while takes(&mut old, &key) {
        written.push(Instant::now());
        pause();
    }
    while !takes(&mut new, &key) {
        pause();
    }
    written.push(Instant::now());
    written.windows(2).map(|pair| (pair[1] - pair[0]).as_secs_f64()).fold(0.0, f64::max)
}

/// Prints the row of a server, and returns its median.
fn measure(side: &Side, options: &Options) -> f64 {
    let (mut servers, mut random) = (create(side, options), Random::new(std::process::id().into()));
    let [shortest, median, longest] = spread((0..options.runs).map(|number| {
        let (primary, replica) = shards(&servers)[number % PRIMARIES];
        // A Redis node stands for election once in four node timeouts, or four seconds. Here its turn is every sixth run.
        sleep(Duration::from_millis((options.node_timeout.max(1000) + random.below(JITTER_MS)) as u64));
        let seconds = fail_over(&servers[primary], &servers[replica], options.by);
        if options.by != Cause::Command {
            let restarted = servers.remove(primary).into_stopped().start_again();
            servers.insert(primary, restarted);
        }
        seconds
    }));
    println!("| {} | **{median:.3}** | {shortest:.3} | {longest:.3} |", side.name);
    median
}

pub fn run(options: Options) -> Outcome {
    let (sides, by) = (options.servers.sides()?, format!("{:?}", options.by).to_lowercase());
    let Options { node_timeout, runs, .. } = options;
    println!("Seconds without writes, by {by}; node timeout {node_timeout} ms, {runs} runs\n");
    println!("{}", head("server", "median | shortest | longest"));
    let medians: Vec<f64> = sides.iter().map(|side| measure(side, &options)).collect();
    let max = options.max.unwrap_or(f64::INFINITY);
    demand(medians[0] <= max, &format!("Ringslot's median is above {max} s."))
}
