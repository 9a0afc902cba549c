//! What does BGSAVE cost the clients, and how much memory does it take?
//!
//! ```text
//!     fill | capacity | half of it | half of it, and BGSAVE
//! ```
//!
//! Half of the requests read, the other half write, at a steady rate (`open_loop.rs`). The program exits with 1 if BGSAVE
//! of Ringslot lengthens the 99.9th percentile of the waits by more than a half, or takes more than 5 % more memory: in the
//! median of the rounds.

use crate::memory::with_child;
use crate::clients::mixed::Mixed;
use crate::numbers::median;
use crate::clients::open_loop::{capacity, percentile, waits, CAPACITY};
use crate::options::positive;
use ringslot_tests::program::{Kind, Program};
use ringslot_tests::replicas::{count, server};
use ringslot_tests::server::Server;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The bytes of a value.
const VALUE: usize = 1000;
/// How long the waits without BGSAVE are measured.
const ALONE: Duration = Duration::from_secs(20);
const PATIENCE: Duration = Duration::from_secs(600);
const P999: f64 = 0.999;

/// The bounds: by which factor the percentile may grow, and how much more memory may be taken, as a part of the data.
const MOST_TIMES: f64 = 1.5;
const MOST_MEMORY: f64 = 0.05;

/// The 99.9th percentile of waits, in milliseconds.
struct Tail {
    whole: f64,
    /// The median of the percentiles of single seconds. The pauses of a virtual machine decide `whole`, and not this one.
    usual: f64,
}

impl Tail {
    fn of(waits: &[Duration], rate: f64) -> Tail {
        let ms = |waits: &[Duration]| percentile(waits, P999).as_secs_f64() * 1000.0;
        Tail { whole: ms(waits), usual: median(waits.chunks(rate as usize).map(ms)) }
    }
}

impl std::fmt::Display for Tail {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.1} ({:.1})", self.whole, self.usual)
    }
}

/// The measurements of one BGSAVE.
struct Cost {
    rate: f64,
    took: Duration,
    alone: Tail,
    during: Tail,
    more_memory: f64,
}

impl Cost {
    fn times(&self) -> f64 {
        self.during.whole / self.alone.whole
    }
}

fn measure(server: &Server, keys: usize) -> Cost {
    let (mut client, mixed) = (server.client().with_deadline(PATIENCE), Mixed::new(keys, VALUE));
    mixed.fill(&mut client);
    let rate = capacity(server.port(), &mixed, CAPACITY) / 2.0;
    let start = Instant::now();
    let alone = Tail::of(&waits(server.port(), &mixed, rate, || start.elapsed() > ALONE), rate);

    let (before, start, is_over) = (with_child(server, &mut client), Instant::now(), AtomicBool::new(false));
    client.call(&["BGSAVE"]);
    std::thread::scope(|threads| {
        let watcher = threads.spawn(|| {
            let mut most = before;
            while count(&mut client, "persistence", "rdb_bgsave_in_progress") == 1 {
                most = most.max(with_child(server, &mut client));
                std::thread::sleep(Duration::from_millis(100));
            }
            is_over.store(true, Ordering::Relaxed);
            (most, start.elapsed())
        });
        let during = Tail::of(&waits(server.port(), &mixed, rate, || is_over.load(Ordering::Relaxed)), rate);
        let (most, took) = watcher.join().expect("it does not panic");
        let more_memory = (most - before) as f64 / (keys * VALUE) as f64;
        Cost { rate, took, alone, during, more_memory }
    })
}

/// Tail latency and memory during BGSAVE
#[derive(clap::Args)]
pub struct Options {
    /// Size of the data
    #[arg(long, default_value_t = 2048, value_parser = positive)]
    megabytes: usize,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
    /// Data cores of Ringslot
    #[arg(long, default_value_t = 2, value_parser = positive)]
    cores: usize,
}

pub fn run(options: Options) -> ExitCode {
    let Options { megabytes, rounds, cores } = options;
    let keys = (megabytes << 20) / VALUE;
    println!("{keys} values of {VALUE} bytes. Waits in ms, {cores} cores. In parentheses: those of the median second.\n");
    println!("| server | requests a second | p99.9 before | p99.9 during | times | seconds | more memory |");
    println!("|---|---:|---:|---:|---:|---:|---:|");
    let mut ours = Vec::new();
    for _ in 0..rounds {
        for program in [Program::subject(), Program::reference()] {
            let (kind, server) = (program.kind, server(program, cores, &[]));
            let cost = measure(&server, keys);
            println!(
                "| {kind:?} | {:.0} | {} | {} | {:.2} | {:.1} | {:.1} % |",
                cost.rate,
                cost.alone,
                cost.during,
                cost.times(),
                cost.took.as_secs_f64(),
                cost.more_memory * 100.0
            );
            if kind != Kind::Redis {
                ours.push(cost);
            }
        }
    }
    let times = median(ours.iter().map(Cost::times));
    let more_memory = median(ours.iter().map(|cost| cost.more_memory));
    match times <= MOST_TIMES && more_memory <= MOST_MEMORY {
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
