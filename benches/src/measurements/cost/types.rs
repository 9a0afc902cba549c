//! How much CPU time do the commands of the data types take, and transactions and scripts, beside the other servers?

use super::compare::Single;
use crate::clients::loads::Load;
use crate::clients::open_loop::percentile;
use crate::clients::redis_benchmark::{TIMEOUT, Target};
use crate::machine::Placement;
use crate::options::{Bound, bound, positive, within};
use crate::programs::{Choice, Side, setting};
use crate::rounds::{in_turns, median};
use crate::servers::{ask, connect, cpu_us_of, send_all};
use crate::table::{cells, head, ms, thousands};
use crate::{Outcome, demand};
use ringslot_tests::reply::encode;
use ringslot_tests::server::Server;
use ringslot_tests::values::args;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// The tests of redis-benchmark for the data types.
const TYPES: &str = "lpush,rpush,lpop,sadd,hset,spop,zadd,zpopmin,lrange_100,mset";
const ELEMENTS: usize = 1_000_000;
/// The tests on large collections: the name, what adds an element, and the command that is measured. `%` stands for a number,
/// `#` for one of twelve digits, and `$` for a value of 64 bytes.
const LARGE: [(&str, &str, &str); 6] = [
    ("zrank", "ZADD bigzset % member:#", "ZRANK bigzset member:#"),
    ("zrange", "ZADD bigzset % member:#", "ZRANGE bigzset 700000 700009"),
    ("hget", "HSET bighash member:# $", "HGET bighash member:#"),
    ("sismember", "SADD bigset member:#", "SISMEMBER bigset member:#"),
    ("xadd", "XADD bigstream * field $", "XADD bigstream * field $"),
    ("xreadgroup", "XADD bigstream * field $", "XREADGROUP GROUP group consumer COUNT 1 STREAMS bigstream >"),
];
/// The SETs of a transaction.
const SETS: usize = 5;

/// CPU time of the data types, of large collections, and of transactions
///
/// The server has one processor, and redis-benchmark another. In each round one process of each server gets all tests, so a test
/// finds the keys of those before it. A ratio is taken within a round, to the cheapest other server. The table has the medians.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    #[command(flatten)]
    single: Single,
    /// Tests of redis-benchmark. Or zrank, zrange, hget, sismember, xadd and xreadgroup, on a million elements. Or multi, a
    /// transaction of five SETs, and eval, a script that gets one key. `get@c400p1` has its own clients and pipeline
    #[arg(long, value_name = "TESTS", value_delimiter = ',', default_value = TYPES, value_parser = test)]
    only: Vec<Test>,
    /// Number of clients
    #[arg(long, default_value_t = 50, value_parser = positive)]
    clients: usize,
    /// Depths of the pipelines
    #[arg(long, value_delimiter = ',', default_value = "16", value_parser = positive)]
    pipelines: Vec<usize>,
    /// Bytes of a value, except in the large collections
    #[arg(long, default_value_t = 64, value_parser = positive)]
    size: usize,
    /// Send a tenth of the operations
    #[arg(long)]
    quick: bool,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Number of random keys
    #[arg(long, default_value_t = 1_000_000)]
    key_range: usize,
    /// How long one run of redis-benchmark may take
    #[arg(long, value_name = "SECONDS", default_value_t = TIMEOUT.as_secs())]
    timeout: u64,
    /// Exit with 1 if a test, written as in --only, is above this ratio
    #[arg(long, value_name = "TEST=RATIO", value_parser = bound)]
    max: Vec<Bound>,
}

/// An item of `--only`.
#[derive(Clone)]
struct Test {
    written: String,
    name: String,
    clients_and_pipeline: Option<(usize, usize)>,
}

fn test(text: &str) -> Result<Test, &'static str> {
    let (name, clients_and_pipeline) = match text.split_once("@c") {
        None => (text, None),
        Some((name, load)) => {
            let (clients, pipeline) = load.split_once('p').ok_or("a load is written like c50p16")?;
            (name, Some((positive(clients)?, positive(pipeline)?)))
        }
    };
    Ok(Test { written: text.into(), name: name.into(), clients_and_pipeline })
}

/// Adds the elements to a collection, unless it has them.
fn fill(server: &Server, adding: &str) {
    let key = adding.split(' ').nth(1).expect("the command has a key");
    if ask(server, &format!("EXISTS {key}")).integer() == 0 {
        // Add them in another order than that of their names.
        let numbers = (0..ELEMENTS).map(|number| number * 7919 % ELEMENTS);
        let add = |n: usize| args(&adding.replace('%', &n.to_string()).replace('#', &format!("{n:012}")));
        send_all(&mut connect(server), 500, numbers.map(add));
        if adding.starts_with("XADD") {
            ask(server, &format!("XGROUP CREATE {key} group 0")).ok();
        }
    }
}

/// Sends transactions, which redis-benchmark cannot do. Returns the figures of [`Target::run`].
fn send_transactions(server: &Server, load: &Load) -> [f64; 3] {
    let sets = (0..SETS).flat_map(|key| encode(&["SET", &format!("{{t}}{key}"), &"x".repeat(load.size)]));
    let request = [encode(&["MULTI"]), sets.collect(), encode(&["EXEC"])].concat().repeat(load.pipeline);
    let replies = format!("+OK\r\n{}*{SETS}\r\n{}", "+QUEUED\r\n".repeat(SETS), "+OK\r\n".repeat(SETS));
    let (expected, mut found) = (replies.repeat(load.pipeline), vec![0; replies.len() * load.pipeline]);
    let open = |_| TcpStream::connect(("127.0.0.1", server.port())).expect("the server accepts");
    let mut clients: Vec<_> = (0..load.clients).map(open).collect();
    let (mut waits, start) = (Vec::new(), Instant::now());
    let (cpu_us, ()) = cpu_us_of(server, || {
        for _ in 0..(load.operations / (load.clients * load.pipeline)).max(1) {
            let sent = Instant::now();
            clients.iter_mut().for_each(|client| client.write_all(&request).expect("the server reads"));
            for client in &mut clients {
                client.read_exact(&mut found).expect("replies");
                assert_eq!(String::from_utf8_lossy(&found), expected);
                waits.push(sent.elapsed());
            }
        }
    });
    let rate = (waits.len() * load.pipeline) as f64 / start.elapsed().as_secs_f64();
    [cpu_us / load.operations as f64, rate, ms(percentile(&waits, 0.99))]
}

/// Returns the figures of [`Target::run`].
fn measure(target: &Target, test: &str, (clients, pipeline): (usize, usize), options: &Options) -> [f64; 3] {
    let for_some_seconds = match pipeline {
        1 => 200_000,
        16 => 1_500_000,
        64 => 3_000_000,
        _ => 1_000_000,
    };
    let operations = for_some_seconds / if options.quick { 10 } else { 1 };
    let load = |operations, command| {
        Load::new(operations, pipeline, options.key_range, options.size, command).clients(clients)
    };
    match (test, LARGE.iter().find(|large| large.0 == test)) {
        ("multi", _) => send_transactions(&target.server, &load(operations / SETS, "")),
        ("eval", _) => {
            target.run(&load(operations / SETS, "{t}1").script("return redis.call('get', KEYS[1])"))
        }
        (_, Some((_, adding, command))) => {
            let value = "x".repeat(64);
            fill(&target.server, &adding.replace('$', &value));
            let load = load(operations.min(ELEMENTS), command.replace('$', &value).leak());
            target.run(&Load { keys: ELEMENTS, ..load })
        }
        _ => target.run(&load(operations, format!("-t {test}").leak())),
    }
}

pub fn run(options: Options) -> Outcome {
    let (sides, placement, by_tls) =
        (options.servers.sides()?, Placement::one_each()?, options.single.transport.tls);
    demand(
        !by_tls || options.only.iter().all(|test| test.name != "multi"),
        "Transactions are not sent by TLS.",
    )?;
    let mut rows = Vec::new();
    for test in &options.only {
        match test.clients_and_pipeline {
            Some(own) => rows.push((test, own)),
            None => rows.extend(options.pipelines.iter().map(|&depth| (test, (options.clients, depth)))),
        }
    }
    let round = |side: &Side| {
        let mut target = options.single.start(side, &placement);
        target.timeout = Duration::from_secs(options.timeout);
        rows.iter().map(|(test, load)| measure(&target, &test.name, *load, &options)).collect()
    };
    let titles = |unit| cells(&sides, |side| format!("{} {unit}", side.name));
    let columns =
        format!("clients | pipeline | {} | ratio | {} | {}", titles("µs"), titles("op/s"), titles("p99 ms"));
    println!("{}\n\n{}", setting(&sides), head("test", &columns));
    // The figures by side, round and row.
    let results: Vec<Vec<Vec<[f64; 3]>>> = in_turns(&sides, options.rounds, round);
    let mut ratios = Vec::new();
    for (row, (Test { written, name, .. }, (clients, pipeline))) in rows.iter().enumerate() {
        let medians = |figure: usize| {
            results.iter().map(move |side| median(side.iter().map(|round| round[row][figure])))
        };
        let costs = cells(medians(0), |us| format!("{us:.3}"));
        let (rates, tails) = (cells(medians(1), thousands), cells(medians(2), |ms| format!("{ms:.2}")));
        let least =
            |round: usize| results[1..].iter().map(|side| side[round][row][0]).fold(f64::MAX, f64::min);
        let ratio = median((0..options.rounds).map(|round| results[0][round][row][0] / least(round)));
        println!("| {name} | {clients} | {pipeline} | {costs} | **{ratio:.2}** | {rates} | {tails} |");
        ratios.push((written.as_str(), ratio));
    }
    within(&options.max, &ratios)
}
