//! How good is eviction? A cache with a full memory is asked for keys, and gets those that it lacks.

use crate::options::positive;
use crate::servers::{cpu_us_of, send_all, setup};
use crate::{programs, Outcome};
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;

const POLICIES: &str =
    "allkeys-lru,allkeys-lfu,allkeys-random,volatile-lru,volatile-lfu,volatile-random,volatile-ttl";
const PIPELINE: usize = 64;
const VALUE: usize = 100;
/// The longest expiry of a key, seconds. None expires while the program runs.
const LONGEST_S: usize = 100_000;
const SHORTEST_S: usize = 10_000;
const TRACES: [Trace; 4] =
    [Trace::Zipf(0.7), Trace::Zipf(0.99), Trace::Zipf(1.2), Trace::Scan { hot: 0.99, one_in: 3 }];

/// Hit rate of a full cache, by maxmemory-policy
///
/// The program prints the hit rates of Redis and Ringslot with the same `maxmemory`, for keys that are drawn by Zipf's law and
/// for a scan that crosses a hot set. Then it prints the CPU time of a SET of a new key, which evicts another.
#[derive(clap::Args)]
pub struct Options {
    /// How many different keys are asked for
    #[arg(long, default_value_t = 400_000, value_parser = positive)]
    keys: usize,
    /// Requests of each trace
    #[arg(long, default_value_t = 2_000_000, value_parser = positive)]
    requests: usize,
    /// The value of maxmemory
    #[arg(long, default_value_t = 16, value_parser = positive)]
    megabytes: usize,
    /// Values of maxmemory-policy
    #[arg(long, value_delimiter = ',', default_value = POLICIES)]
    policies: Vec<String>,
}

/// Which keys are asked for.
#[derive(Clone, Copy, Debug)]
enum Trace {
    /// The nth key with a probability of 1 / n^s.
    Zipf(f64),
    /// The same, but one of so many requests belongs to a scan over keys that nobody else wants.
    Scan { hot: f64, one_in: usize },
}

/// Draws the keys of a trace.
struct Keys {
    /// For each key, the probability of it or one before it.
    sums: Vec<f64>,
    random: Random,
    trace: Trace,
    scanned: usize,
}

impl Keys {
    fn new(trace: Trace, count: usize) -> Keys {
        let (Trace::Zipf(s) | Trace::Scan { hot: s, .. }) = trace;
        let mut sum = 0.0;
        let mut add = |rank: usize| {
            sum += (rank as f64).powf(-s);
            sum
        };
        let sums: Vec<f64> = (1..=count).map(&mut add).collect();
        Keys { sums: sums.iter().map(|part| part / sum).collect(), random: Random::new(7), trace, scanned: 0 }
    }

    fn next(&mut self) -> String {
        if let Trace::Scan { one_in, .. } = self.trace {
            if self.random.one_in(one_in) {
                self.scanned += 1;
                return format!("scanned:{}", self.scanned);
            }
        }
        let at = (self.random.next_u64() >> 11) as f64 / (1u64 << 53) as f64;
        format!("key:{}", self.sums.partition_point(|sum| *sum < at))
    }
}

fn start(program: &Program, options: &Options, policy: &str) -> Server {
    let limit = format!("{}mb", options.megabytes);
    setup(program, 1).with("maxmemory", &limit).with("maxmemory-policy", policy).start()
}

fn set(key: String, random: &mut Random) -> Vec<String> {
    let seconds = (SHORTEST_S + random.below(LONGEST_S - SHORTEST_S)).to_string();
    vec!["SET".into(), key, "x".repeat(VALUE), "EX".into(), seconds]
}

/// Returns the hit rate of the second half of the requests.
fn hit_rate(client: &mut Client, mut keys: Keys, requests: usize) -> f64 {
    let (mut random, mut hits, mut asked) = (Random::new(11), 0, 0);
    for round in 0..requests / PIPELINE {
        let names: Vec<String> = (0..PIPELINE).map(|_| keys.next()).collect();
        let gets: Vec<Vec<String>> = names.iter().map(|name| vec!["GET".to_owned(), name.clone()]).collect();
        let replies = client.pipeline(&gets);
        let missing = names.into_iter().zip(&replies).filter(|(_, reply)| **reply == Value::Null);
        let sets: Vec<Vec<String>> = missing.map(|(name, _)| set(name, &mut random)).collect();
        if round >= requests / PIPELINE / 2 {
            (hits, asked) = (hits + PIPELINE - sets.len(), asked + PIPELINE);
        }
        client.pipeline(&sets).iter().for_each(Value::ok);
    }
    hits as f64 / asked as f64
}

/// Returns the CPU time of a SET that evicts another key, in microseconds.
fn cost(server: &Server, requests: usize) -> f64 {
    let (mut client, mut random) = (server.client(), Random::new(3));
    let mut store = |numbers: std::ops::Range<usize>| {
        send_all(&mut client, PIPELINE, numbers.map(|number| set(format!("new:{number}"), &mut random)));
    };
    store(0..requests / 4);
    cpu_us_of(server, || store(requests / 4..requests / 2)).0 / (requests / 4) as f64
}

pub fn run(options: Options) -> Outcome {
    let (ours, theirs) = (programs::ringslot()?, programs::reference()?);
    println!(
        "{ours} beside {theirs}: {} keys, values of {VALUE} bytes, maxmemory {}mb\n",
        options.keys, options.megabytes
    );
    println!("| policy | Zipf 0.7 | Zipf 0.99 | Zipf 1.2 | scan | SET, us |\n|---|---:|---:|---:|---:|---:|");
    for policy in &options.policies {
        let both = |measure: &dyn Fn(&Server) -> f64| {
            let [theirs, ours] = [&theirs, &ours].map(|program| measure(&start(program, &options, policy)));
            (theirs, ours)
        };
        let rates = TRACES.map(|trace| {
            let rate = |server: &Server| {
                hit_rate(&mut server.client(), Keys::new(trace, options.keys), options.requests)
            };
            let (theirs, ours) = both(&rate);
            format!("{:.1} / **{:.1}**", 100.0 * theirs, 100.0 * ours)
        });
        let (theirs, ours) = both(&|server| cost(server, options.requests));
        println!("| {policy} | {} | {theirs:.2} / **{ours:.2}** |", rates.join(" | "));
    }
    Ok(())
}
