//! What does a full synchronisation cost the primary's other clients, and how much memory does it take?
//!
//! ```text
//!     fill | load alone | load, and a replica gets everything
//! ```
//!
//! One client writes a few thousand values a second. Another one sends small requests, one at a time, and is measured
//! (`prober.rs` says what an own wait is). The program exits with 1 if a synchronisation from a Ringslot primary more than
//! doubles the 99th percentile of own waits, or takes more memory than a tenth of the data.

use crate::memory::with_child;
use crate::options::{one_of, positive};
use crate::clients::prober::{Prober, Waits};
use ringslot_tests::client::Client;
use ringslot_tests::program::Program;
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{follow, info, server};
use ringslot_tests::server::Server;
use std::process::ExitCode;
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
const PATIENCE: Duration = Duration::from_secs(600);

/// The bounds: by which factor the 99th percentile may grow, and how much more memory may be taken, as a part of the data.
const MOST_TIMES: f64 = 2.0;
const MOST_MEMORY: f64 = 0.1;

/// Tail latency and memory of a primary during a full sync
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

fn program(side: &str) -> Program {
    match side {
        "ours" => Program::subject(),
        _ => Program::reference(),
    }
}

fn write(random: &mut Random, keys: usize) -> Vec<String> {
    // Half of the value does not compress.
    let value: String = (0..VALUE / 32).map(|_| format!("{:016x}{:016}", random.next_u64(), 0)).collect();
    vec!["SET".into(), format!("key:{}", random.below(keys)), value]
}

fn fill(client: &mut Client, keys: usize) {
    let mut random = Random::new(1);
    for from in (0..keys).step_by(PIPELINE) {
        let mut commands: Vec<_> = (0..PIPELINE).map(|_| write(&mut random, keys)).collect();
        commands.iter_mut().enumerate().for_each(|(at, words)| words[1] = format!("key:{}", from + at));
        assert!(client.pipeline(&commands).iter().all(|reply| !reply.is_error()));
    }
    client.call(&["SET", SMALL, "v"]).ok();
}

/// The measurements of one synchronisation.
struct Cost {
    took: Duration,
    alone: Waits,
    during: Waits,
    more_memory: f64,
}

fn measure(primary: &Server, replica: &Server, keys: usize) -> Cost {
    let (mut client, mut follower) = (primary.client(), replica.client().with_deadline(PATIENCE));
    fill(&mut client, keys);
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut writer, mut random) = (primary.client().with_deadline(PATIENCE), Random::new(2));
            while !over.load(Ordering::Relaxed) {
                let commands: Vec<_> = (0..WRITES).map(|_| write(&mut random, keys)).collect();
                writer.pipeline(&commands);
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
        Cost { took, alone, during, more_memory: (most - before) as f64 / (keys * VALUE) as f64 }
    })
}

pub fn run(options: Options) -> ExitCode {
    let keys = (options.megabytes << 20) / VALUE / PIPELINE * PIPELINE;
    println!("{keys} values of {VALUE} bytes; primaries have one core. Waits in ms: own (as seen).\n");
    println!("| primary | replica | seconds | p99 before | p99 during | times | longest | more memory |");
    println!("|---|---|---:|---:|---:|---:|---:|---:|");
    let mut is_borne = true;
    for side in &options.primaries {
        for other in &options.replicas {
            let (primary, replica) = (server(program(side), 1, &[]), server(program(other), 1, &[]));
            let Cost { took, alone, during, more_memory } = measure(&primary, &replica, keys);
            let [before, now] = [&alone, &during].map(Waits::p99);
            let times = now.0.as_secs_f64() / before.0.as_secs_f64();
            let ms = |(own, seen): (Duration, Duration)| {
                format!("{:.3} ({:.3})", own.as_secs_f64() * 1000.0, seen.as_secs_f64() * 1000.0)
            };
            println!(
                "| {side} | {other} | {:.1} | {} | {} | {times:.2} | {} | {:.1} % |",
                took.as_secs_f64(),
                ms(before),
                ms(now),
                ms((during.longest_own, during.longest)),
                more_memory * 100.0
            );
            is_borne &= side != "ours" || (times <= MOST_TIMES && more_memory <= MOST_MEMORY);
        }
    }
    match is_borne {
        true => ExitCode::SUCCESS,
        false => {
            println!(
                "\nOurs costs more than {MOST_TIMES} times, or {:.0} % of the data.",
                MOST_MEMORY * 100.0
            );
            ExitCode::FAILURE
        }
    }
}
