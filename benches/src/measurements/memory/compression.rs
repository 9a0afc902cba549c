//! What does compression cost in throughput, tail latency and CPU time?

use crate::Outcome;
use crate::clients::cache::{CONTENTS, Cache, Connection, SKEW, is_miss};
use crate::clients::open_loop::{CLIENTS, percentile};
use crate::footprint::Loaded;
use crate::machine::{Placement, pinned};
use crate::memory::anonymous;
use crate::options::{decimal, one_of, positive};
use crate::programs::WithCompression;
use crate::rounds::{in_turns, median};
use crate::servers::cpu_us_of;
use crate::table::{cells, figure, head, thousands};
use ringslot_tests::process::{freeze, thaw};
use ringslot_tests::random::Random;
use ringslot_tests::server::Server;
use std::time::{Duration, Instant};

/// The name of each load, its exponent of Zipf's law, and its writes in percent.
const LOADS: [(&str, f64, usize); 3] = [("zipf", SKEW, 10), ("reads", 0.0, 0), ("writes", 0.0, 100)];
const LOAD_NAMES: &str = "zipf,reads,writes";
/// The place of the compressing server among all.
const COMPRESSING: usize = 1;
/// The longest warm-up of the other servers, which have nothing to learn.
const SHORT_WARM_UP: Duration = Duration::from_secs(2);

/// Requests a second, p99 and CPU time of sessions and API replies, with compression and without
///
/// The servers are filled, and get time to compress. Then 50 clients send GET and SET, and each SET has a new value. The load `zipf`
/// follows Zipf 0.99 with a tenth of writes. `reads` and `writes` are the worst cases: all keys are equally likely. The servers have one
/// processor, and the clients another. The servers take turns and are stopped between them, so that background work counts for its own
/// server. A cell is the median of the rounds. A ratio is the figure with compression over that without, within a round.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: WithCompression,
    /// What the servers hold
    #[arg(long, value_delimiter = ',', default_value = CONTENTS, value_parser = one_of(CONTENTS))]
    data: Vec<String>,
    /// The loads
    #[arg(long, value_name = "LOADS", value_delimiter = ',', default_value = LOAD_NAMES, value_parser = one_of(LOAD_NAMES))]
    only: Vec<String>,
    /// Depths of the pipelines
    #[arg(long, value_delimiter = ',', default_value = "1,16", value_parser = positive)]
    pipelines: Vec<usize>,
    /// The size of the data
    #[arg(long, default_value_t = 200.0, value_parser = decimal)]
    megabytes: f64,
    /// The least number of seconds between filling the servers and the first load
    #[arg(long, default_value_t = 35)]
    wait: u64,
    /// Seconds of each load before its rounds, in which the server learns which values are hot
    #[arg(long, default_value_t = 15.0, value_parser = decimal)]
    warm_up: f64,
    /// Seconds of each round
    #[arg(long, default_value_t = 2.0, value_parser = decimal)]
    seconds: f64,
    /// How often to measure
    #[arg(long, default_value_t = 5, value_parser = positive)]
    rounds: usize,
}

/// Requests a second, p99 in microseconds, and the CPU time of a request in microseconds.
type Round = [f64; 3];

struct Load<'a> {
    cache: &'a Cache,
    trace: &'a [usize],
    writes_percent: usize,
    pipeline: usize,
    random: Random,
}

impl Load<'_> {
    /// Lets each client send its next pipeline as soon as its replies are read. Returns how long each pipeline has taken.
    fn send(&mut self, clients: &mut [Connection], time: Duration) -> Vec<Duration> {
        let mut keys = self.trace.iter().cycle().skip(self.random.below(self.trace.len()));
        let (mut sent, mut waits, mut requests) =
            (vec![None::<Instant>; clients.len()], Vec::new(), Vec::new());
        let (start, mut is_over) = (Instant::now(), false);
        while !is_over {
            is_over = !waits.is_empty() && start.elapsed() >= time;
            for (client, sent) in clients.iter_mut().zip(&mut sent) {
                if let Some(sent) = sent {
                    client.receive(self.pipeline, |reply| assert!(!is_miss(reply), "a key is missing"));
                    waits.push(sent.elapsed());
                }
                if !is_over {
                    requests.clear();
                    for &key in keys.by_ref().take(self.pipeline) {
                        match self.random.below(100) < self.writes_percent {
                            true => self.cache.set(key, &mut self.random, &mut requests),
                            false => self.cache.get(key, &mut requests),
                        }
                    }
                    *sent = Some(Instant::now());
                    client.send(&requests);
                }
            }
        }
        waits
    }

    /// Lets a stopped server run under the load for some time.
    fn round(&mut self, server: &Server, time: Duration) -> Round {
        thaw(server.pid());
        let mut clients: Vec<_> = (0..CLIENTS).map(|_| Connection::open(server.port())).collect();
        // The first requests of a connection cost more.
        self.send(&mut clients, time / 20);
        let start = Instant::now();
        let (cpu_us, waits) = cpu_us_of(server, || self.send(&mut clients, time));
        let (requests, seconds) = ((waits.len() * self.pipeline) as f64, start.elapsed().as_secs_f64());
        freeze(server.pid());
        [requests / seconds, percentile(&waits, 0.99).as_secs_f64() * 1e6, cpu_us / requests]
    }

    /// Warms the servers up, and returns the cells of their figures.
    fn measure(&mut self, servers: &[Server], options: &Options) -> String {
        let warm_up = Duration::from_secs_f64(options.warm_up);
        for (at, server) in servers.iter().enumerate() {
            self.round(server, if at == COMPRESSING { warm_up } else { warm_up.min(SHORT_WARM_UP) });
        }
        let time = Duration::from_secs_f64(options.seconds);
        let results = in_turns(servers, options.rounds, |server| self.round(server, time));
        let figures = cells(results.iter().zip(servers), |(rounds, server)| {
            let [rate, p99_us, cpu_us] = [0, 1, 2].map(|at| median(rounds.iter().map(|round| round[at])));
            let megabytes = anonymous(server) as f64 / 1e6;
            format!("{} / {} / {} / {megabytes:.0}", thousands(rate), thousands(p99_us), figure(cpu_us))
        });
        let ratio = |at: usize| {
            median(results[COMPRESSING].iter().zip(&results[0]).map(|(with, without)| with[at] / without[at]))
        };
        format!("{figures} | {}", cells(0..3, |at| format!("{:.2}", ratio(at))))
    }
}

pub fn run(options: Options) -> Outcome {
    let (placement, sides) = (Placement::one_each()?, options.servers.announce(1)?);
    println!(
        "A cell has requests a second / p99 in µs / CPU time of a request in µs / resident MB at the end.\n"
    );
    let names = cells(&sides, |(name, _)| name.clone());
    println!("{}", head("data | load", &format!("pipeline | {names} | rate | p99 | CPU")));
    for content in &options.data {
        let cache = Cache::new(content, options.megabytes);
        let loaded =
            pinned(&placement.server, || Loaded::new(sides.iter().map(|(_, setup)| setup), cache.fill()));
        loaded.settle(Duration::from_secs(options.wait))?;
        loaded.servers().iter().for_each(|server| freeze(server.pid()));
        for (name, exponent, writes_percent) in
            LOADS.into_iter().filter(|load| options.only.contains(&load.0.into()))
        {
            let trace = cache.trace(exponent);
            for &pipeline in &options.pipelines {
                let mut load =
                    Load { cache: &cache, trace: &trace, writes_percent, pipeline, random: Random::new(1) };
                let figures = pinned(&placement.generators, || load.measure(loaded.servers(), &options));
                println!("| {content} | {name} | {pipeline} | {figures} |");
            }
        }
    }
    Ok(())
}
