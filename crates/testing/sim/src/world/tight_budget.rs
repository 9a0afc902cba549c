//! Runs clients on a node whose buffer budget is nearly used up, by slow readers that the world does not have.
//!
//! The limits are shrunk, so that replies of a few bytes count as long. Reads are cut and repeated, pipelines wait at their connections,
//! shares put reads off, and scripts wait at the gate. One order still has to explain all answers, and nothing may stay claimed.

use super::{Failure, World, catch_panic, check_history};
use state::facts::{NodeFacts, Scale};
use state::flow::budget::{Budget, Buffers, Claim, Holding, Use};
use std::sync::Arc;

/// With this, a reply is short up to 16 bytes.
pub(super) const HALVINGS: u8 = 11;
/// For how many steps the free part of the budget changes at random. Afterwards only the first in line may go on.
const CHANGING_STEPS: u64 = 300;
/// What the slow readers leave to large replies, bytes. With these, nobody waits, reads do, pops do, or all long replies do.
const ROOMS: [i64; 5] = [1 << 20, -1 << 20, -24 << 20, -32 << 20, -40 << 20];
/// The bytes of each of the two largest readers.
const LARGE: usize = 8 << 20;

/// The buffers of clients that never read.
#[derive(Default)]
pub(super) struct SlowReaders {
    large: [Holding; 2],
    /// All that hold little.
    small: Claim,
}

impl SlowReaders {
    /// Takes so much that large replies have this `room`.
    pub fn leave(&mut self, budget: &Arc<Budget>, room: i64) {
        self.large
            .iter_mut()
            .for_each(|it| it.hold(budget, Buffers { replies: LARGE, ..Buffers::default() }));
        let bytes = self.small.bytes() as i64 + budget.balance().room_for_replies() - room;
        self.small.hold(budget, Use::Replies, bytes as usize);
    }

    /// Leaves nothing, but in a way that lets the first in line go on.
    fn leave_to_first(&mut self, budget: &Arc<Budget>) {
        self.leave(budget, -64 << 20);
        self.large = Default::default();
    }
}

/// Runs a seed, and fails if no order of the commands explains the answers and the keys, or if memory stays claimed.
pub fn run_with_tight_budget(seed: u64) -> Result<(), Failure> {
    let run = || {
        let model = NodeFacts { scale: Scale { halvings: HALVINGS }, ..NodeFacts::default() };
        let mut world = World::like(&model, seed, if seed % 4 == 1 { World::leaving_op } else { World::op });
        world.use_scripts_sometimes(seed);
        world.use_trials_sometimes(seed);
        let checked = world.run_beside_slow_readers(&model.budget);
        let checked = checked.and_then(|()| check_history(&world)).and_then(|()| world.check_log());
        checked.map_err(|what| format!("{what}\n{}", world.described()))
    };
    catch_panic(run).flatten().map_err(|what| Failure { seed, what })
}

impl World {
    fn run_beside_slow_readers(&mut self, budget: &Arc<Budget>) -> Result<(), String> {
        self.configure(&[("maxmemory", "1gb")]);
        let mut readers = SlowReaders::default();
        for step in 0..CHANGING_STEPS {
            if step % 20 == 0 {
                readers.leave(budget, ROOMS[self.random.below(ROOMS.len() as u64) as usize]);
            }
            self.count_step()?;
            self.one_step();
        }
        readers.leave_to_first(budget);
        self.run_until_no_turn_is_due()?;
        drop(readers);
        self.tick_all_cores();
        match (budget.total(), budget.line.first()) {
            (0, u64::MAX) => Ok(()),
            (bytes, first) => Err(format!("{bytes} bytes stay claimed; the first ticket is {first}")),
        }
    }
}
