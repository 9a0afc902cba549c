//! The benchmark program: what Ringslot costs, beside what Redis and Valkey cost.
//!
//! `benches/run` builds and starts this program, and `docs/reference/measurements.md` holds the current figures. Each subcommand
//! is a file in `measurements`. Servers and simple clients are those of the black-box suites (`ringslot_tests`), so a server
//! that fails ends the program with a panic that shows its log.

mod alone;
mod chart;
mod clients;
mod footprint;
mod interrupt;
mod machine;
mod measurements;
mod memory;
mod options;
mod programs;
mod rounds;
mod servers;
mod table;
mod threads;
mod train;

use clap::Parser;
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
    let measurement = measurements::Measurement::parse();
    let _files = interrupt::clean_up_at_signals();
    ExitCode::from(u8::from(measurement.run().inspect_err(|why| eprintln!("{why}")).is_err()))
}
