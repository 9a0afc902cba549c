//! The simulator: runs the cores of a node on one thread, interleaves them from a seed, and checks the answers to
//! clients.
//!
//! ```text
//!     seed -> workload -> clients --bytes--> cores <--messages, in any order between rings--> cores
//!                            '--- history ---> linearizable? in order? nothing left locked?
//!                                              the merged log replayed = the keys that are there?
//! ```
//!
//! The cores are the same `node::Core` as in production. Between two turns of a core, other cores may have any number
//! of turns. Each ring delivers its messages in order, but different rings deliver in any order. Rings are short, so
//! that messages have to wait. Clients send pipelines, and some disconnect before the answers come.
//!
//! `run(seed)` does exactly the same each time. [`fleet`] runs whole clusters, with simulated networks, disks and
//! clocks.

pub mod busy;
pub mod client;
pub mod crowd;
pub mod cut;
pub mod figures;
pub mod fleet;
pub mod history;
pub mod listeners;
pub mod log;
pub mod model;
mod queues;
mod random;
pub mod results;
mod shipping;
pub mod world;

pub use world::{Failure, run, run_crossing, run_linked_keys, run_with_long_hold, run_with_tight_budget};

/// Runs the workloads of one node for a seed, on cores that park and wake all the time.
pub fn run_with_parking(seed: u64) -> Result<(), Failure> {
    let parking = seed | world::PARKING;
    let result = run(parking).and_then(|()| match seed % 10 {
        0 => crowd::run(parking),
        1 | 4 => listeners::run(parking),
        2 => run_with_long_hold(parking),
        3 => run_with_tight_budget(parking),
        5 => results::run(parking),
        6 => figures::run(parking),
        _ => Ok(()),
    });
    result.map_err(|failure| Failure { seed, ..failure })
}
