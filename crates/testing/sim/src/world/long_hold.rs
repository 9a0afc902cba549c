//! Holds writes for so long that all clients give up. They have to make way for new ones before the hold ends.
//!
//! Every other seed holds them as for a failover. The others have a log that is behind, and no room for closed clients.

use super::hold::Hold;
use super::{Failure, TICKS, World, catch_panic, check_history};
use node::Core;

/// For how many steps the clients go on after the hold is in force.
const PATIENCE_STEPS: u64 = 100;

/// Runs a seed, and fails if a client is left, or if no order of the commands explains the answers and the keys.
pub fn run_with_long_hold(seed: u64) -> Result<(), Failure> {
    let run = || {
        let mut world = World::new(seed, World::op);
        world.use_scripts_sometimes(seed);
        let checked = match seed % 2 {
            0 => world.give_up_in_hold(),
            _ => world.give_up_under_back_pressure(),
        };
        let checked = checked.and_then(|()| world.run_to_rest());
        let checked = checked.and_then(|()| check_history(&world)).and_then(|()| world.check_log());
        checked.map_err(|what| format!("{what}\n{}", world.described()))
    };
    catch_panic(run).flatten().map_err(|what| Failure { seed, what })
}

impl World {
    fn give_up_under_back_pressure(&mut self) -> Result<(), String> {
        self.configure(&[("maxclients", "1")]);
        self.hold = Hold::Over;
        self.cores.iter_mut().for_each(|core| core.set_log_behind(true));
        self.give_up()?;
        self.cores.iter_mut().for_each(|core| core.set_log_behind(false));
        Ok(())
    }

    fn give_up_in_hold(&mut self) -> Result<(), String> {
        self.hold = Hold::Planned(self.random.below(50));
        while !matches!(self.hold, Hold::Held { .. }) {
            self.count_step()?;
            self.one_step();
        }
        let held = std::mem::replace(&mut self.hold, Hold::Over);
        self.give_up()?;
        self.hold = held;
        Ok(())
    }

    fn give_up(&mut self) -> Result<(), String> {
        for _ in 0..PATIENCE_STEPS {
            self.count_step()?;
            self.one_step();
        }
        self.hang_up_all();
        let left = |world: &World| world.cores.iter().map(Core::connections).sum::<usize>();
        for _ in 0..TICKS {
            if left(self) == 0 {
                return Ok(());
            }
            self.tick_all_cores();
        }
        let under_way: Vec<_> = self.cores.iter().map(Core::under_way).collect();
        Err(format!("{} closed clients are left: {under_way:?}", left(self)))
    }
}
