//! Plays the same faults to Ringslot and to Valkey with their default settings, and compares what clients lose.
//!
//! ```text
//!     a new cluster --> writers begin --> the fault --> its repair --> the cluster is whole --> the writes are read back
//! ```
//!
//! 1. Each fault gets a new cluster, so that both servers meet it in the same state. Its seed decides its pauses.
//! 2. A fault uses only signals, the network, the disk and commands that both servers have.
//! 3. Only what the writers see counts. They reach all nodes, also those that are cut off.

mod faults;
mod report;
mod scene;
mod writer;

pub use faults::{KINDS, Kind};
pub use report::{Pair, report};
pub use writer::Outcome;

use crate::program::Program;
use crate::random::Random;
use scene::Scene;
use writer::Writer;

/// An entry of the schedule.
#[derive(Clone, Copy)]
pub struct Fault {
    /// What happens.
    pub kind: &'static Kind,
    /// The seed of its pauses.
    pub seed: u64,
}

/// Returns so many faults, of each kind in turn. The faults of a kind do not depend on the choice of the other kinds.
pub fn schedule(kinds: &[&'static Kind], count: usize, seed: u64) -> Vec<Fault> {
    let mut random = Random::new(seed);
    let rounds = std::iter::repeat_with(|| random.next_u64()).take(count);
    rounds.flat_map(|seed| kinds.iter().map(move |&kind| Fault { kind, seed })).take(count).collect()
}

/// Plays a fault to a new cluster, and prints its steps and the logs of the nodes on standard error. The process needs a network
/// and mounts of its own. Panics if the cluster does not recover.
pub fn play(Fault { kind, seed }: Fault, server: &Program) -> Outcome {
    let mut scene = Scene::start(kind, server, seed);
    let writers: Vec<Writer> =
        (0..kind.victims).map(|shard| Writer::start(scene.key_of(shard), shard, kind.nodes())).collect();
    scene.pause(2000..4000);
    (kind.play)(&mut scene);
    scene.start_all();
    scene.await_whole();
    scene.pause(1000..2000);
    writers.into_iter().map(Writer::finish).fold(Outcome::default(), Outcome::beside)
}
