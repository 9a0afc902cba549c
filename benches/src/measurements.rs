//! The subcommands. Each file answers one question, and has a function `run` and its options, whose comment is its `--help`.

mod cluster {
    pub mod durable;
    pub mod failovers;
    pub mod huge_move;
    pub mod mirror;
    pub mod moves;
    pub mod rebalance;
    pub mod sync;
    pub mod sync_commit;
}
mod cores {
    pub mod busiest_thread;
    pub mod instructions;
    pub mod many_cores;
    pub mod waking;
}
mod cost {
    pub mod command_cost;
    pub mod compare;
    pub mod core_ports;
    pub mod further_types;
    pub mod growth;
    pub mod jobs;
    pub mod publish;
    pub mod scaling;
    pub mod search;
    pub mod shipped;
    pub mod types;
    pub mod vectors;
}
mod latency {
    pub mod clients;
    pub mod fixed_rates;
    pub mod stalls;
    pub mod turns;
}
mod memory {
    pub mod bgsave;
    pub mod compression;
    pub mod compression_commands;
    pub mod compression_misses;
    pub mod data_sets;
    pub mod hits;
    pub mod key_memory;
    pub mod overfull;
    pub mod shapes;
}
mod persistence {
    pub mod fsyncs;
    pub mod saves;
    pub mod starts;
}

use crate::{Outcome, chart, train};

/// Measurements of Ringslot beside Redis and Valkey
///
/// They print Markdown tables, and some exit with 1 if Ringslot exceeds a bound. Ringslot is the program that RINGSLOT_BIN
/// names, or else the one that `make bench` builds. A subcommand with the option --peers compares it with every server that is
/// installed, by `make peers` or on the PATH. The others have only redis-server. For both kinds, RINGSLOT_REFERENCE may name
/// a single server. The files of all servers are in TMPDIR.
#[derive(clap::Parser)]
#[command(bin_name = "benches/run", infer_long_args = true, args_override_self = true)]
pub enum Measurement {
    Clients(latency::clients::Options),
    Compare(cost::compare::Options),
    Shipped(cost::shipped::Options),
    Jobs(cost::jobs::Options),
    Scaling(cost::scaling::Options),
    ManyCores(cores::many_cores::Options),
    Waking(cores::waking::Options),
    BusiestThread(cores::busiest_thread::Options),
    Instructions(cores::instructions::Options),
    Types(cost::types::Options),
    FurtherTypes(cost::further_types::Options),
    Vectors(cost::vectors::Options),
    Search(cost::search::Options),
    CommandCost(cost::command_cost::Options),
    CorePorts(cost::core_ports::Options),
    Growth(cost::growth::Options),
    Publish(cost::publish::Options),
    Latency(latency::fixed_rates::Options),
    Stalls(latency::stalls::Options),
    Turns(latency::turns::Options),
    DataSets(memory::data_sets::Options),
    Shapes(memory::shapes::Options),
    Compression(memory::compression::Options),
    CompressionCommands(memory::compression_commands::Options),
    CompressionMisses(memory::compression_misses::Options),
    KeyMemory(memory::key_memory::Options),
    Bgsave(memory::bgsave::Options),
    Hits(memory::hits::Options),
    Overfull(memory::overfull::Options),
    Fsyncs(persistence::fsyncs::Options),
    Saves(persistence::saves::Options),
    Starts(persistence::starts::Options),
    Failovers(cluster::failovers::Options),
    Moves(cluster::moves::Options),
    HugeMove(cluster::huge_move::Options),
    Rebalance(cluster::rebalance::Options),
    Sync(cluster::sync::Options),
    SyncCommit(cluster::sync_commit::Options),
    Durable(cluster::durable::Options),
    Mirror(cluster::mirror::Options),
    Chart(chart::Options),
    Train(train::Options),
}

impl Measurement {
    /// Measures and prints the results.
    pub fn run(self) -> Outcome {
        match self {
            Measurement::Clients(options) => latency::clients::run(options),
            Measurement::Compare(options) => cost::compare::run(options),
            Measurement::Shipped(options) => cost::shipped::run(options),
            Measurement::Jobs(options) => cost::jobs::run(options),
            Measurement::Scaling(options) => cost::scaling::run(options),
            Measurement::ManyCores(options) => cores::many_cores::run(options),
            Measurement::Waking(options) => cores::waking::run(options),
            Measurement::BusiestThread(options) => cores::busiest_thread::run(options),
            Measurement::Instructions(options) => cores::instructions::run(options),
            Measurement::Types(options) => cost::types::run(options),
            Measurement::FurtherTypes(options) => cost::further_types::run(options),
            Measurement::Vectors(options) => cost::vectors::run(options),
            Measurement::Search(options) => cost::search::run(options),
            Measurement::CommandCost(options) => cost::command_cost::run(options),
            Measurement::CorePorts(options) => cost::core_ports::run(options),
            Measurement::Growth(options) => cost::growth::run(options),
            Measurement::Publish(options) => cost::publish::run(options),
            Measurement::Latency(options) => latency::fixed_rates::run(options),
            Measurement::Stalls(options) => latency::stalls::run(options),
            Measurement::Turns(options) => latency::turns::run(options),
            Measurement::DataSets(options) => memory::data_sets::run(options),
            Measurement::Shapes(options) => memory::shapes::run(options),
            Measurement::Compression(options) => memory::compression::run(options),
            Measurement::CompressionCommands(options) => memory::compression_commands::run(options),
            Measurement::CompressionMisses(options) => memory::compression_misses::run(options),
            Measurement::KeyMemory(options) => memory::key_memory::run(options),
            Measurement::Bgsave(options) => memory::bgsave::run(options),
            Measurement::Hits(options) => memory::hits::run(options),
            Measurement::Overfull(options) => memory::overfull::run(options),
            Measurement::Fsyncs(options) => persistence::fsyncs::run(options),
            Measurement::Saves(options) => persistence::saves::run(options),
            Measurement::Starts(options) => persistence::starts::run(options),
            Measurement::Failovers(options) => cluster::failovers::run(options),
            Measurement::Moves(options) => cluster::moves::run(options),
            Measurement::HugeMove(options) => cluster::huge_move::run(options),
            Measurement::Rebalance(options) => cluster::rebalance::run(options),
            Measurement::Sync(options) => cluster::sync::run(options),
            Measurement::SyncCommit(options) => cluster::sync_commit::run(options),
            Measurement::Durable(options) => cluster::durable::run(options),
            Measurement::Mirror(options) => cluster::mirror::run(options),
            Measurement::Chart(options) => chart::run(options),
            Measurement::Train(options) => train::run(options),
        }
    }
}
