//! How good is eviction? A cache with a full memory is asked for keys, and gets those that it lacks.

use crate::Outcome;
use crate::options::positive;
use crate::programs::{Choice, Side, setting};
use crate::servers::{cpu_us_of, send_all, setup};
use crate::table::{cells, figure, head};
use ringslot_tests::client::Client;
use ringslot_tests::program::Kind;
use ringslot_tests::random::Random;
use ringslot_tests::reply::Value;
use ringslot_tests::server::Server;
use std::path::PathBuf;
use workloads::Zipf;

const PIPELINE: usize = 64;
const VALUE: usize = 100;
/// The longest expiry of a key, seconds. None expires while the program runs.
const LONGEST_S: usize = 100_000;
const SHORTEST_S: usize = 10_000;

/// Misses of a full cache, by maxmemory-policy
///
/// Each key of a trace is read, and written if it was missing. The figures are the misses in percent, in the second half of each trace.
/// The last two columns have the CPU time of a GET, and of a SET of a new key, which evicts another.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    /// How many different keys are asked for
    #[arg(long, default_value_t = 400_000, value_parser = positive)]
    keys: usize,
    /// Requests of each trace
    #[arg(long, default_value_t = 2_000_000, value_parser = positive)]
    requests: usize,
    /// The value of maxmemory
    #[arg(long, default_value_t = 16, value_parser = positive)]
    megabytes: usize,
    /// Values of maxmemory-policy. Only Ringslot gets the adaptive ones
    #[arg(long, value_delimiter = ',', default_value = "allkeys-adaptive,allkeys-lru,allkeys-lfu")]
    policies: Vec<String>,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 1, value_parser = positive)]
    cores: usize,
    /// A file with a key in each line, in place of the generated traces
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
}

/// The keys that are asked for, each with the bytes of its value.
struct Trace {
    name: String,
    requests: Vec<(String, usize)>,
}

fn below_one(random: &mut Random) -> f64 {
    (random.next_u64() >> 11) as f64 / (1u64 << 53) as f64
}

fn generated(&Options { keys, requests, .. }: &Options) -> Vec<Trace> {
    let trace = |name: &str, exponent: f64, request: &dyn Fn(usize, usize) -> (usize, usize)| {
        let (zipf, mut random) = (Zipf::new(exponent, keys), Random::new(7));
        let requests = (0..requests).map(|at| request(at, zipf.rank(random.next_u64())));
        Trace {
            name: name.into(),
            requests: requests.map(|(key, bytes)| (format!("key:{key}"), bytes)).collect(),
        }
    };
    let any_size = |key: usize| (100.0 * 1000_f64.powf(below_one(&mut Random::new(key as u64)))) as usize;
    vec![
        trace("Zipf 0.7", 0.7, &|_, key| (key, VALUE)),
        trace("Zipf 0.99", 0.99, &|_, key| (key, VALUE)),
        trace("Zipf 1.2", 1.2, &|_, key| (key, VALUE)),
        trace("scan", 0.99, &|at, key| (if at % 3 == 0 { keys + at } else { key }, VALUE)),
        trace("loop", 1.0, &|at, _| (at % keys.div_ceil(3), VALUE)),
        trace("moving", 0.99, &|at, key| (at * 8 / requests * keys + key, VALUE)),
        trace("sizes", 1.2, &|_, key| (key, any_size(key))),
    ]
}

fn set(key: &str, bytes: usize, random: &mut Random) -> Vec<String> {
    let seconds = (SHORTEST_S + random.below(LONGEST_S - SHORTEST_S)).to_string();
    vec!["SET".into(), key.into(), "x".repeat(bytes), "EX".into(), seconds]
}

/// Returns the misses of the second half of the requests, in percent.
fn misses(server: &Server, requests: &[(String, usize)]) -> f64 {
    // Redis can refuse a SET of a pipeline with large values, although it may evict. The key then stays missing.
    let may_refuse = server.program().kind != Kind::Ringslot;
    let is_refusal = |reply: &Value| reply.text().starts_with("OOM");
    let mut client = server.client();
    let (mut random, (first, second)) = (Random::new(11), requests.split_at(requests.len() / 2));
    let mut ask = |keys: &[(String, usize)]| {
        let replies = client.pipeline(&keys.iter().map(|(key, _)| vec!["STRLEN", key]).collect::<Vec<_>>());
        let missing = keys.iter().zip(&replies).filter(|(_, reply)| reply.integer() == 0);
        let sets: Vec<_> = missing.map(|((key, bytes), _)| set(key, *bytes, &mut random)).collect();
        client.pipeline(&sets).iter().filter(|reply| !(may_refuse && is_refusal(reply))).for_each(Value::ok);
        sets.len()
    };
    let [_, missed] = [first, second].map(|half| half.chunks(PIPELINE).map(&mut ask).sum::<usize>());
    100.0 * missed as f64 / second.len().max(1) as f64
}

/// Returns the CPU time of a GET, and of a SET that evicts another key, in microseconds.
fn costs(server: &Server, requests: usize) -> [f64; 2] {
    let (mut client, mut random, count) = (server.client(), Random::new(3), requests.div_ceil(4));
    let mut store = |client: &mut Client, from: usize| {
        send_all(
            client,
            PIPELINE,
            (from..from + count).map(|number| set(&format!("new:{number}"), VALUE, &mut random)),
        );
    };
    store(&mut client, 0);
    let of_sets = cpu_us_of(server, || store(&mut client, count)).0;
    let gets =
        (0..count).map(|number| vec!["GET".into(), format!("new:{}", 2 * count - 1 - number % 10_000)]);
    let of_gets = cpu_us_of(server, || send_all(&mut client, PIPELINE, gets)).0;
    [of_gets, of_sets].map(|us| us / count as f64)
}

pub fn run(options: Options) -> Outcome {
    let sides = options.servers.sides()?;
    let traces = match &options.trace {
        None => generated(&options),
        Some(file) => {
            let text =
                std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
            vec![Trace {
                name: "misses".into(),
                requests: text.lines().map(|key| (key.into(), VALUE)).collect(),
            }]
        }
    };
    println!("{}\n", setting(&sides));
    let names: Vec<&str> =
        traces.iter().map(|trace| trace.name.as_str()).chain(["GET µs", "SET µs"]).collect();
    println!("{}", head("policy | server", &names.join(" | ")));
    for policy in &options.policies {
        let has_policy = |side: &&Side| side.program.kind == Kind::Ringslot || !policy.ends_with("adaptive");
        for Side { name, program } in sides.iter().filter(has_policy) {
            let setup =
                || setup(program, options.cores).with("maxmemory", &format!("{}mb", options.megabytes));
            let start = || setup().with("maxmemory-policy", policy).start();
            let missed = traces.iter().map(|trace| misses(&start(), &trace.requests));
            let figures: Vec<f64> = missed.chain(costs(&start(), options.requests)).collect();
            println!("| `{policy}` | {name} | {} |", cells(figures, figure));
        }
    }
    Ok(())
}
