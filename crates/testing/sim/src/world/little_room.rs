//! Runs clients on a node whose passing memory is nearly used up, by a client that the world does not have.
//!
//! The limits are shrunk, so that replies of a few bytes count as long. Reads are cut and repeated, pipelines rest at their connections,
//! shares put reads off, and scripts wait at the gate. One order still has to explain all answers, and nothing may stay claimed.

use super::{catch_panic, check_history, Failure, World};
use commands::facts::{NodeFacts, Scale};
use commands::passing::{Claim, Passing, Use};
use node::FromControl;
use std::sync::Arc;

/// With this, a reply is short up to 16 bytes.
const HALVINGS: u8 = 11;
/// For how many steps the room changes at random. Afterwards there is none, and clients go on by the pass alone.
const CHANGING_STEPS: u64 = 300;

/// Runs a seed, and fails if no order of the commands explains the answers and the keys, or if memory stays claimed.
pub fn run_with_little_room(seed: u64) -> Result<(), Failure> {
    let run = || {
        let model = NodeFacts { scale: Scale { halvings: HALVINGS }, ..NodeFacts::default() };
        let mut world = World::like(&model, seed, if seed % 4 == 1 { World::leaving_op } else { World::op });
        world.use_scripts_sometimes(seed);
        world.use_trials_sometimes(seed);
        let checked = world.run_beside_hoarder(&model.passing);
        let checked = checked.and_then(|()| check_history(&world)).and_then(|()| world.check_log());
        checked.map_err(|what| format!("{what}\n{}", world.described()))
    };
    catch_panic(run).flatten().map_err(|what| Failure { seed, what })
}

impl World {
    fn run_beside_hoarder(&mut self, passing: &Arc<Passing>) -> Result<(), String> {
        let mut config = config::Config::default();
        config.set(&[("maxmemory", "1gb")], config::SetContext::default()).expect("a directive");
        let config = Arc::new(config);
        for core in 0..self.cores.len() {
            self.turn(core, |core| core.handle_control(FromControl::Config(0, Arc::clone(&config))));
        }
        // That is all room with the reserve.
        let (mut hoarder, most) = (Claim::default(), passing.most() as usize / 8 * 9);
        for step in 0..CHANGING_STEPS {
            if step % 20 == 0 {
                let bytes = [most - (64 << 10), most, most, 2 * most][self.random.below(4) as usize];
                hoarder.hold(passing, Use::Travelling, bytes);
            }
            self.count_step()?;
            self.one_step();
        }
        hoarder.hold(passing, Use::Travelling, most);
        self.run_to_rest()?;
        // Behind commands that have rested, a client that is gone may have more. No answer shows that, but its core asks for a turn.
        while self.cores.iter().any(|core| core.next_wait_ms().is_some_and(|at| at <= core.now().unix_ms())) {
            self.count_step()?;
            self.run_all_cores();
            self.run_to_rest()?;
        }
        drop(hoarder);
        self.tick_all_cores();
        match (passing.total(), passing.take_pass()) {
            (0, Some(_)) => Ok(()),
            (bytes, pass) => Err(format!("{bytes} bytes stay claimed; the pass is free: {}", pass.is_some())),
        }
    }
}
