//! How much memory does a snapshot take while a client writes? `saves` measures the latency meanwhile.

use crate::Outcome;
use crate::machine::Placement;
use crate::measurements::cost::compare::Single;
use crate::memory::{proportional, settled};
use crate::options::positive;
use crate::programs::{Choice, Side, setting};
use crate::rounds::{in_turns, median, spread};
use crate::servers::{connect, send_all, set};
use crate::table::{head, thousands};
use ringslot_tests::random::Random;
use ringslot_tests::replicas::{count, info};
use std::time::{Duration, Instant};

const VALUE: usize = 1000;
const PIPELINE: usize = 500;
/// The time between two looks at the memory.
const LOOK: Duration = Duration::from_millis(250);

/// Memory during BGSAVE, at a fixed rate of writes
///
/// The figure is the kernel's, for the server and its children together, as a part of the data. `current_cow_size` of INFO would
/// be too low: a child updates it rarely on a busy machine. The table has the medians of the rounds.
#[derive(clap::Args)]
pub struct Options {
    #[command(flatten)]
    servers: Choice,
    #[command(flatten)]
    single: Single,
    /// Number of values, of 1,000 bytes each
    #[arg(long, default_value_t = 1_000_000, value_parser = positive)]
    keys: usize,
    /// Writes a second
    #[arg(long, default_value_t = 20_000, value_parser = positive)]
    writes: usize,
    /// How often to measure
    #[arg(long, default_value_t = 3, value_parser = positive)]
    rounds: usize,
}

/// Returns the peak of extra memory in percent of the values, the seconds of BGSAVE, and the writes a second.
fn measure(side: &Side, options: &Options) -> [f64; 3] {
    let target = options.single.start(side, &Placement::default());
    let server = &target.server;
    let (mut client, mut random) = (connect(server), Random::new(1));
    // Half of the value does not compress.
    let digits = (0..VALUE).map(|at| if at % 40 < 20 { random.below(16) } else { 0 });
    let value: String = digits.map(|digit| format!("{digit:x}")).collect();
    let write = |number: usize| set(format!("key:{number:012}"), &value);
    send_all(&mut client, PIPELINE, (0..options.keys).map(write));
    settled(server);
    let before = proportional(server);
    let (start, mut most, mut written) = (Instant::now(), before, 0.0);
    assert!(!client.call(&["BGSAVE"]).is_error());
    while count(&mut client, "persistence", "rdb_bgsave_in_progress") == 1 {
        let last_look = Instant::now();
        while last_look.elapsed() < LOOK {
            let due = Duration::from_secs_f64(written / options.writes as f64);
            std::thread::sleep(due.saturating_sub(start.elapsed()));
            send_all(&mut client, PIPELINE, (0..PIPELINE).map(|_| write(random.below(options.keys))));
            written += PIPELINE as f64;
        }
        most = most.max(proportional(server));
    }
    let seconds = start.elapsed().as_secs_f64();
    assert_eq!(info(&mut client, "persistence", "rdb_last_bgsave_status"), "ok");
    [(most - before) as f64 * 100.0 / (options.keys * VALUE) as f64, seconds, written / seconds]
}

pub fn run(options: Options) -> Outcome {
    let sides = options.servers.sides()?;
    println!("{}\n\n{}", setting(&sides), head("server", "extra memory | least | most | seconds | writes/s"));
    let results = in_turns(&sides, options.rounds, |side| measure(side, &options));
    for (Side { name, .. }, rounds) in sides.iter().zip(results) {
        let column = |at: usize| rounds.iter().map(move |round| round[at]);
        let [least, extra, most] = spread(column(0));
        let (seconds, rate) = (median(column(1)), thousands(median(column(2))));
        println!("| {name} | **{extra:.1} %** | {least:.1} % | {most:.1} % | {seconds:.1} | {rate} |");
    }
    Ok(())
}
