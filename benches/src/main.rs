//! The benchmark program: what Ringslot costs, beside what Redis and Valkey cost.
//!
//! `benches/run` builds and starts this program, and `docs/manual/performance.md` holds the current figures. Each subcommand
//! is a file in `measurements`. Servers and simple clients are those of the black-box suites (`ringslot_tests`), so a server
//! that fails ends the program with a panic that shows its log. Micro benches of inner loops live beside their crates.

mod alone;
mod chart;
mod clients;
mod interrupt;
mod machine;
mod measurements;
mod memory;
mod options;
mod programs;
mod rounds;
mod servers;
mod table;
mod train;

use clap::{Parser, Subcommand};
use measurements::Measurement;
use std::process::ExitCode;

/// The allocator of the server, because `command-cost` and `turns` run a core in this process.
#[global_allocator]
static ALLOCATOR: runtime::memory::Allocator = runtime::memory::Allocator;

/// How a subcommand ends. An error tells which program is missing, or which bound Ringslot exceeds.
type Outcome = Result<(), String>;

/// Fails with this text unless a bound holds.
fn demand(holds: bool, otherwise: &str) -> Outcome {
    holds.then_some(()).ok_or(otherwise.into())
}

fn main() -> ExitCode {
    let mut words: Vec<String> = std::env::args().collect();
    // A subcommand may be written like an option: `--compare`.
    let name = words.get(1).and_then(|first| first.strip_prefix("--"));
    if let Some(name) = name.filter(|name| Measurement::has_subcommand(name)) {
        words[1] = name.to_owned();
    }
    let measurement = Measurement::parse_from(words);
    let _files = interrupt::clean_up_at_signals();
    let outcome = measurement.run().inspect_err(|why| eprintln!("{why}"));
    ExitCode::from(u8::from(outcome.is_err()))
}
