//! Do clients notice that slots move? A cluster gives a quarter of its slots to a new node, and takes half of them back.
//!
//! ```text
//!     writes alone | rebalance: a quarter of all slots | reshard: half of them back | every key once more
//! ```

use crate::options::positive;
use crate::servers::setup;
use crate::{Outcome, programs};
use ringslot_tests::counters::Counters;
use ringslot_tests::nodes::{AGREE, agree, create, my_id, redis_cli_ok};
use ringslot_tests::server::Server;
use ringslot_tests::wait;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

const WRITERS: usize = 2;
/// How many writes one pipeline has.
const PIPELINE: usize = 100;
const ALONE: Duration = Duration::from_secs(10);

/// Throughput and errors while a quarter of a cluster's slots moves
///
/// A few clients send `--writes` INCRs a second. An error, a lost write and a write done twice end the program. The program
/// prints the number of writes, and how long the slowest pipeline took.
#[derive(clap::Args)]
pub struct Options {
    /// Writes in a second
    #[arg(long, default_value_t = 30_000, value_parser = positive)]
    writes: usize,
    /// How many different keys are written
    #[arg(long, default_value_t = 100_000, value_parser = positive)]
    keys: usize,
    /// Measure redis-server instead of Ringslot
    #[arg(long)]
    reference: bool,
}

/// What the writers have done since these numbers were last read.
#[derive(Default)]
struct Done {
    writes: AtomicU64,
    slowest_us: AtomicU64,
}

/// Writes until told to stop, and then writes each key once more.
fn write(port: u16, writer: usize, options: &Options, done: &Done, stop: &AtomicBool) {
    let keys = options.keys / WRITERS / PIPELINE * PIPELINE;
    let mut counters = Counters::new(port, (0..keys).map(|key| format!("counter:{writer}:{key}")));
    let pause = Duration::from_secs_f64((PIPELINE * WRITERS) as f64 / options.writes as f64);
    let (mut next, mut from) = (Instant::now(), 0);
    while !stop.load(Relaxed) {
        std::thread::sleep(next.saturating_duration_since(Instant::now()));
        // A writer that was held up writes faster afterwards, to make up for one second at most.
        next = next.max(Instant::now() - Duration::from_secs(1)) + pause;
        let start = Instant::now();
        counters.count_up(from..from + PIPELINE);
        done.slowest_us.fetch_max(start.elapsed().as_micros() as u64, Relaxed);
        done.writes.fetch_add(PIPELINE as u64, Relaxed);
        from = (from + PIPELINE) % keys;
    }
    (0..keys).step_by(PIPELINE).for_each(|from| counters.count_up(from..from + PIPELINE));
}

fn measure(servers: &[Server], options: &Options) {
    let (done, stop) = (Done::default(), AtomicBool::new(false));
    let address = |server: &Server| format!("127.0.0.1:{}", server.port());
    let row = |what: &str, work: &dyn Fn()| {
        done.writes.store(0, Relaxed);
        done.slowest_us.store(0, Relaxed);
        let start = Instant::now();
        work();
        let took = start.elapsed().as_secs_f64();
        let rate = done.writes.load(Relaxed) as f64 / took;
        println!("| {what} | {took:.1} | {rate:.0} | {:.1} |", done.slowest_us.load(Relaxed) as f64 / 1000.0);
    };
    println!("| | seconds | writes/s | slowest pipeline, ms |\n|---|---:|---:|---:|");
    std::thread::scope(|threads| {
        for (writer, server) in servers.iter().take(WRITERS).enumerate() {
            let (port, done, stop) = (server.port(), &done, &stop);
            threads.spawn(move || write(port, writer, options, done, stop));
        }
        row("alone", &|| std::thread::sleep(ALONE));
        let (entry, new) = (address(&servers[0]), servers.last().expect("there are four"));
        redis_cli_ok(&["--cluster", "add-node", &address(new), &entry]);
        let all: Vec<&Server> = servers.iter().collect();
        wait::until_ok("the new node is known", AGREE, || agree(&all));
        row("rebalance, 4096 slots", &|| {
            redis_cli_ok(&["--cluster", "rebalance", &entry, "--cluster-use-empty-masters"]);
        });
        wait::until_ok("all agree", AGREE, || agree(&all));
        let [from, to] = [new, &servers[0]].map(|server| my_id(&mut server.client()));
        row("reshard, 2048 slots", &|| {
            let words = ["--cluster", "reshard", &entry, "--cluster-from", &from, "--cluster-to", &to];
            redis_cli_ok(&[&words[..], &["--cluster-slots", "2048", "--cluster-yes"]].concat());
        });
        stop.store(true, Relaxed);
    });
    println!("\nNo error, and no write lost or done twice.");
}

pub fn run(options: Options) -> Outcome {
    let program = programs::chosen(options.reference)?;
    println!("{program}, one core a node; {} keys, {} writes/s wanted\n", options.keys, options.writes);
    let servers: Vec<Server> = (0..4).map(|_| setup(&program, 1).cluster().start()).collect();
    create(&servers[..3].iter().collect::<Vec<_>>());
    measure(&servers, &options);
    Ok(())
}
