//! Measurements: what Ringslot costs, beside what Redis costs.
//!
//! `benches/run` is the entry: it measures CPU time per operation and resident bytes per key, of both servers in
//! the same run, and starts the subcommands of this program. Its rules stand at its top. `docs/manual/performance.md` holds
//! the current figures. Micro benches of a crate's inner loops live beside the crate that they measure.
//!
//! `fixed-rate` is only a load generator, for `benches/latency.py`.
//!
//! Two subcommands ask whether one client waits while another builds and deletes huge values: `turns` measures a core
//! alone in CPU time, `stalls` a server from outside.

mod alone;
mod clients;
mod measurements;
mod memory;
mod numbers;
mod options;

use clap::Parser;
use measurements::Measurement;
use std::process::ExitCode;

/// The allocator of the server, because `command-cost` and `turns` run a core in this process.
#[global_allocator]
static ALLOCATOR: runtime::memory::Allocator = runtime::memory::Allocator;

fn main() -> ExitCode {
    Measurement::parse().run()
}
