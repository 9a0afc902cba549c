//! The subcommands. Each file answers one question, and has its options and a function `run`.

mod cluster {
    pub mod huge_move;
    pub mod rebalance;
    pub mod sync;
}
mod cost {
    pub mod command_cost;
    pub mod core_ports;
    pub mod publish;
}
mod latency {
    pub mod fixed_rate;
    pub mod stalls;
    pub mod turns;
}
mod memory {
    pub mod hits;
    pub mod overfull;
}
mod persistence {
    pub mod fsyncs;
    pub mod saves;
}

use cluster::{huge_move, rebalance, sync};
use cost::{command_cost, core_ports, publish};
use latency::{fixed_rate, stalls, turns};
use memory::{hits, overfull};
use persistence::{fsyncs, saves};
use std::process::ExitCode;

/// Measurements of Ringslot beside Redis. `make bench` builds the server that they start.
#[derive(clap::Parser)]
pub enum Measurement {
    CommandCost(command_cost::Options),
    CorePorts(core_ports::Options),
    FixedRate(fixed_rate::Options),
    Fsyncs(fsyncs::Options),
    Hits(hits::Options),
    HugeMove(huge_move::Options),
    Overfull(overfull::Options),
    Publish(publish::Options),
    Rebalance(rebalance::Options),
    Saves(saves::Options),
    Stalls(stalls::Options),
    Sync(sync::Options),
    Turns(turns::Options),
}

impl Measurement {
    /// Measures and prints the results. Returns a failure if they exceed the bounds of the measurement.
    pub fn run(self) -> ExitCode {
        match self {
            Measurement::CommandCost(options) => command_cost::run(options),
            Measurement::CorePorts(options) => core_ports::run(options),
            Measurement::FixedRate(options) => fixed_rate::run(options),
            Measurement::Fsyncs(options) => fsyncs::run(options),
            Measurement::Hits(options) => hits::run(options),
            Measurement::HugeMove(options) => huge_move::run(options),
            Measurement::Overfull(options) => overfull::run(options),
            Measurement::Publish(options) => publish::run(options),
            Measurement::Rebalance(options) => rebalance::run(options),
            Measurement::Saves(options) => saves::run(options),
            Measurement::Stalls(options) => stalls::run(options),
            Measurement::Sync(options) => sync::run(options),
            Measurement::Turns(options) => turns::run(options),
        }
    }
}
