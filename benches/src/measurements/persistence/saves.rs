//! What does BGSAVE cost the clients, and how much memory does it take?
//!
//! ```text
//!     fill | capacity | half of it | half of it, and BGSAVE
//! ```

use crate::clients::mixed::Mixed;
use crate::clients::open_loop::{CAPACITY, capacity, percentile, waits};
use crate::memory::with_child;
use crate::options::positive;
use crate::rounds::median;
use crate::servers::{connect, setup};
use crate::table::{cells, ms};
use crate::{Outcome, demand, programs};
use ringslot_tests::replicas::count;
use ringslot_tests::server::Server;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// The bytes of a value.
const VALUE: usize = 1000;
/// How long the waits without BGSAVE are measured.
const ALONE: Duration = Duration::from_secs(20);
const P999: f64 = 0.999;

/// The bounds: by which factor the percentile may grow, and how much more memory may be taken, in percent of the data.
const MOST_TIMES: f64 = 1.5;
const MOST_MEMORY: f64 = 5.0;

/// Returns the 99.9th percentile of waits in milliseconds, and the median of those of single seconds. The pauses of a virtual
/// machine decide the first, and not the second.
fn tails(waits: &[Duration], rate: f64) -> (f64, f64) {
    let tail = |waits: &[Duration]| ms(percentile(waits, P999));
    (tail(waits), median(waits.chunks(rate as usize).map(tail)))
}

/// Prints the row of one BGSAVE. Returns by which factor the percentile has grown, and the percent of more memory.
fn measure(server: &Server, keys: usize) -> (f64, f64) {
    let (mut client, mixed) = (connect(server), Mixed::new(keys, VALUE));
    mixed.fill(server);
    let rate = capacity(server.port(), &mixed, CAPACITY) / 2.0;
    let start = Instant::now();
    let alone = tails(&waits(server.port(), &mixed, rate, || start.elapsed() > ALONE), rate);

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
        let during = tails(&waits(server.port(), &mixed, rate, || is_over.load(Ordering::Relaxed)), rate);
        let (most, took) = watcher.join().expect("it does not panic");
        let (times, more_memory) =
            (during.0 / alone.0, (most - before) as f64 * 100.0 / (keys * VALUE) as f64);
        let tails = cells([alone, during], |(whole, usual)| format!("{whole:.1} ({usual:.1})"));
        let (kind, seconds) = (server.program().kind, took.as_secs_f64());
        println!("| {kind:?} | {rate:.0} | {tails} | {times:.2} | {seconds:.1} | {more_memory:.1} % |");
        (times, more_memory)
    })
}

/// Tail latency and memory during BGSAVE
///
/// Half of the requests read, the other half write, at a steady rate. The program exits with 1 if BGSAVE of Ringslot lengthens
/// the 99.9th percentile of the waits by more than a half, or takes more than 5 % more memory: in the median of the rounds.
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

pub fn run(options: Options) -> Outcome {
    let Options { megabytes, rounds, cores } = options;
    let keys = (megabytes << 20) / VALUE;
    println!(
        "{keys} values of {VALUE} bytes. Waits in ms, {cores} cores. In parentheses: those of the median second.\n"
    );
    println!("| server | requests a second | p99.9 before | p99.9 during | times | seconds | more memory |");
    println!("|---|---:|---:|---:|---:|---:|---:|");
    let programs = [programs::ringslot()?, programs::reference()?];
    let round = |_| programs.each_ref().map(|program| measure(&setup(program, cores).start(), keys));
    let (times, more_memory): (Vec<f64>, Vec<f64>) = (0..rounds).map(round).map(|[ours, _]| ours).unzip();
    let is_borne = median(times) <= MOST_TIMES && median(more_memory) <= MOST_MEMORY;
    demand(is_borne, &format!("Ours costs more than {MOST_TIMES} times, or {MOST_MEMORY} % of the data."))
}
