//! What does a full synchronisation cost the primary's other clients, and how much memory does it take?
//!
//! ```text
//!     fill | load alone | load, and a replica gets everything
//! ```

use crate::clients::mixed::half_random;
use crate::clients::open_loop::percentile;
use crate::clients::prober::Prober;
use crate::memory::with_child;
use crate::options::{one_of, positive};
use crate::servers::{PATIENCE, connect, send_all, set, setup};
use crate::{Outcome, demand, programs};
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{follow, info};
use ringslot_tests::server::Server;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const SIDES: &str = "ours,redis";

/// The bytes of a value, and the values of one pipeline while the server is filled.
const VALUE: usize = 1000;
const PIPELINE: usize = 1000;
/// The first client writes so many values, and then rests.
const WRITES: usize = 10;
const REST: Duration = Duration::from_millis(2);
/// The key that the prober reads.
const SMALL: &str = "small";
const ALONE: Duration = Duration::from_secs(15);

/// The bounds: by which factor the 99th percentile may grow, and how much more memory may be taken, in percent of the data.
const MOST_TIMES: f64 = 2.0;
const MOST_MEMORY: f64 = 10.0;

/// Tail latency and memory of a primary during a full sync
///
/// One client writes a few thousand values a second. Another one sends small requests, one at a time, and is measured. An own
/// wait leaves out the time in which a thread waited for a processor. The program exits with 1 if a synchronisation from a
/// Ringslot primary more than doubles the 99th percentile of own waits, or takes more memory than a tenth of the data.
#[derive(clap::Args)]
pub struct Options {
    /// Size of the data
    #[arg(long, default_value_t = 2048, value_parser = positive)]
    megabytes: usize,
    /// Servers that are the primary
    #[arg(long, value_delimiter = ',', default_value = SIDES, value_parser = one_of(SIDES))]
    primaries: Vec<String>,
    /// Servers that are the replica
    #[arg(long, value_delimiter = ',', default_value = "redis,ours", value_parser = one_of(SIDES))]
    replicas: Vec<String>,
}

fn write(number: usize, random: &mut Random) -> Vec<String> {
    set(format!("key:{number}"), &half_random(random, VALUE / 32 * 32))
}

/// Returns the cells of one synchronisation, and whether it is within the bounds.
fn measure(primary: &Server, replica: &Server, keys: usize) -> (String, bool) {
    let (mut client, mut follower, mut random) = (connect(primary), connect(replica), Random::new(1));
    send_all(&mut client, PIPELINE, (0..keys).map(|number| write(number, &mut random)));
    client.call(&["SET", SMALL, "v"]).ok();
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut writer, mut random) = (connect(primary), Random::new(2));
            while !over.load(Ordering::Relaxed) {
                send_all(&mut writer, WRITES, (0..WRITES).map(|_| write(random.below(keys), &mut random)));
                std::thread::sleep(REST);
            }
        });
        let prober = Prober::start(primary, SMALL);
        std::thread::sleep(ALONE);
        let alone = prober.take();

        let before = with_child(primary, &mut client);
        let (start, mut most) = (Instant::now(), before);
        follow(&mut follower, primary.port());
        // Wait until the replica has loaded everything and follows.
        while info(&mut follower, "replication", "master_link_status") != "up" {
            assert!(start.elapsed() < PATIENCE, "no synchronisation within {PATIENCE:?}");
            most = most.max(with_child(primary, &mut client));
            std::thread::sleep(Duration::from_millis(50));
        }
        let (took, during) = (start.elapsed(), prober.take());
        over.store(true, Ordering::Relaxed);
        let times = percentile(&during.own, 0.99).div_duration_f64(percentile(&alone.own, 0.99));
        let more_memory = (most - before) as f64 * 100.0 / (keys * VALUE) as f64;
        let (p99, longest) =
            (format!("{} | {}", alone.shown(0.99, 3), during.shown(0.99, 3)), during.shown(1.0, 3));
        let cells =
            format!("{:.1} | {p99} | {times:.2} | {longest} | {more_memory:.1} %", took.as_secs_f64());
        (cells, times <= MOST_TIMES && more_memory <= MOST_MEMORY)
    })
}

pub fn run(options: Options) -> Outcome {
    let keys = (options.megabytes << 20) / VALUE / PIPELINE * PIPELINE;
    println!("{keys} values of {VALUE} bytes; primaries have one core. Waits in ms: own (as seen).\n");
    println!("| primary | replica | seconds | p99 before | p99 during | times | longest | more memory |");
    println!("|---|---|---:|---:|---:|---:|---:|---:|");
    let start = |side: &str| programs::chosen(side != "ours").map(|program| setup(&program, 1).start());
    let mut is_borne = true;
    for side in &options.primaries {
        for other in &options.replicas {
            let (cells, is_within_bounds) = measure(&start(side)?, &start(other)?, keys);
            println!("| {side} | {other} | {cells} |");
            is_borne &= side != "ours" || is_within_bounds;
        }
    }
    demand(is_borne, &format!("Ours costs more than {MOST_TIMES} times, or {MOST_MEMORY} % of the data."))
}
