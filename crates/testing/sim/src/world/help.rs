//! Helped turns (rule R15): a core that sleeps has its turn on another thread, without its sockets.
//!
//! Other cores have turns at each point where real ones could, so shares also come between the check and the seal.

use super::{take_shares, World, KEYS};
use crate::model::Op;
use node::Random;

/// The commands of each client in [`World::with_cheap_commands`].
const COMMANDS: usize = 10;

impl World {
    /// Makes a world in which nearly all turns may be helped. One client writes three keys together, and the others use one at a
    /// time, so their batches meet its shares.
    pub(super) fn with_cheap_commands(seed: u64) -> World {
        let mut world = World::of(3 + seed as usize / 4 % 2, Random::new(seed));
        world.awaits_answers = true;
        for client in 0..3 {
            let mut command = |number: usize| {
                let key = KEYS[world.random.below(3) as usize];
                match client {
                    0 => Op::MSet(KEYS[..3].iter().map(|key| (*key, format!("{number}00"))).collect()),
                    _ if world.random.below(4) == 0 => Op::Incr(key),
                    _ => Op::Get(key),
                }
            };
            let plan = (1..=COMMANDS).map(|number| vec![command(number)]).collect();
            world.connect(client, plan);
        }
        world
    }

    /// Gives a core a helped turn with all that has come, and a turn of its own if it needs one then.
    pub(super) fn help(&mut self, number: usize) {
        let mut messages = self.take_messages(number);
        self.depth += 1;
        self.in_turn[number] = true;
        let last = self.order.now();
        self.run_another_core(number);
        take_shares(&mut self.shares, &mut self.cores[number]);
        let mut sleeps_on = self.cores[number].may_be_helped(self.now(), &messages);
        if sleeps_on {
            self.cores[number].begin_help();
            self.begin_turn(number);
            self.cores[number].run_helped(last, &mut messages, None);
            self.run_another_core(number);
            sleeps_on =
                self.cores[number].seal_helped(&self.order, |core| take_shares(&mut self.shares, core));
        }
        if sleeps_on {
            self.hand_out(number);
            sleeps_on = !self.cores[number].needs_own_turn();
        }
        self.run_another_core(number);
        self.depth -= 1;
        self.in_turn[number] = false;
        let core = &mut self.cores[number];
        if sleeps_on {
            let has_work =
                core.poll_send().is_some() || core.poll_output().is_some() || core.is_due_in_order();
            assert!(!has_work, "a core sleeps on its work");
            self.collect_outputs(number);
        } else {
            core.end_helped_turn();
            self.turn(number, |core| {
                messages.into_iter().for_each(|(from, message)| core.handle_message(from, message))
            });
        }
        (0..self.cores.len()).for_each(|from| self.fill_rings(from));
    }
}
