//! How long do clients wait when GET and SET come at a fixed rate (`open_loop.rs`)?
//!
//! This is the load generator of `benches/latency.py`, which starts the servers and reads the line of JSON that this prints.
//! Without `--rate`, the program sets the keys and measures the server's capacity. With it, the keys have to be there.

use crate::clients::mixed::Mixed;
use crate::clients::open_loop::{capacity, percentile, waits};
use crate::options::positive;
use ringslot_tests::client::Client;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Latency at a fixed rate, of a server that runs on this machine
#[derive(clap::Args)]
pub struct Options {
    /// Port of the server, whose keys are overwritten
    #[arg(long)]
    port: u16,
    /// Number of keys
    #[arg(long, value_parser = positive)]
    keys: usize,
    /// Bytes of a value
    #[arg(long, value_parser = positive)]
    size: usize,
    /// How long to measure
    #[arg(long, value_parser = positive)]
    milliseconds: usize,
    /// Requests a second
    #[arg(long, value_parser = positive)]
    rate: Option<usize>,
}

pub fn run(options: Options) -> ExitCode {
    let Options { port, keys, size, milliseconds, rate } = options;
    let (mixed, time) = (Mixed::new(keys, size), Duration::from_millis(milliseconds as u64));
    let Some(rate) = rate else {
        mixed.fill(&mut Client::to_port(port));
        println!(r#"{{"capacity": {:.0}}}"#, capacity(port, &mixed, time));
        return ExitCode::SUCCESS;
    };
    // By default the kernel ends a sleep up to 50 microseconds late, and that would count as the server's latency.
    if let Err(error) = std::fs::write("/proc/self/timerslack_ns", "1") {
        eprintln!("Latencies are up to 50 microseconds too high: the timer slack cannot be set: {error}");
    }
    // The time begins with the first request, when the clients have connected.
    let start = std::cell::OnceCell::new();
    let waits = waits(port, &mixed, rate as f64, || start.get_or_init(Instant::now).elapsed() > time);
    let [p50, p99, p999] = [0.5, 0.99, 0.999].map(|part| percentile(&waits, part).as_secs_f64() * 1e6);
    println!(r#"{{"requests": {}, "p50_us": {p50}, "p99_us": {p99}, "p999_us": {p999}}}"#, waits.len());
    ExitCode::SUCCESS
}
