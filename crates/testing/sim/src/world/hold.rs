//! Holds writes in the middle of a run, as the control plane does for a failover or a stop.
//!
//! The cores hear of the hold one by one. When all have answered, the log must be complete up to the highest number in
//! their answers, and must not grow until the release. A failover would lose any other write.

use super::World;
use node::{FromControl, HeldBy, WritesHeld};

/// For how many of its steps the hold goes on after the last answer.
const HELD_STEPS: u64 = 50;

/// The stage of a run's hold.
#[derive(Debug)]
pub(super) enum Hold {
    /// The hold begins at this step.
    Planned(u64),
    /// Some cores have not answered.
    Asking {
        unasked: Vec<usize>,
        answers: Vec<WritesHeld>,
    },
    /// All cores have answered. The log had so many bytes up to the highest number then.
    Held {
        steps_left: u64,
        bytes: usize,
    },
    /// These cores have not heard of the release.
    Releasing(Vec<usize>),
    Over,
}

impl Hold {
    pub fn is_under_way(&self) -> bool {
        !matches!(self, Hold::Planned(_) | Hold::Over)
    }
}

impl World {
    /// Sometimes takes the next step of the hold. Panics if a write has escaped it.
    pub(super) fn advance_hold(&mut self) {
        if matches!(self.hold, Hold::Over) || self.random.below(4) > 0 {
            return;
        }
        let all = 0..self.cores.len();
        let mut pick =
            |cores: &mut Vec<usize>| cores.swap_remove(self.random.below(cores.len() as u64) as usize);
        match self.hold {
            Hold::Planned(step) if step <= self.step => {
                self.hold = Hold::Asking { unasked: all.collect(), answers: Vec::new() };
            }
            Hold::Asking { ref mut unasked, .. } if !unasked.is_empty() => {
                let core = pick(unasked);
                self.turn(core, |core| core.handle_control(FromControl::HoldWrites(HeldBy::Replication, 1)));
            }
            Hold::Held { steps_left: 0, bytes } => {
                assert_eq!(
                    self.logged_bytes(u64::MAX),
                    bytes,
                    "a write has escaped the hold\n{}",
                    self.described()
                );
                self.hold = Hold::Releasing(all.collect());
            }
            Hold::Held { ref mut steps_left, .. } => *steps_left -= 1,
            Hold::Releasing(ref mut cores) if !cores.is_empty() => {
                let core = pick(cores);
                self.turn(core, |core| core.handle_control(FromControl::ReleaseWrites(HeldBy::Replication)));
            }
            Hold::Releasing(_) => self.hold = Hold::Over,
            _ => {}
        }
    }

    /// Takes a core's answer.
    pub(super) fn writes_are_held(&mut self, answer: WritesHeld) {
        let Hold::Asking { answers, .. } = &mut self.hold else { panic!("no core was asked: {answer:?}") };
        answers.push(answer);
        if answers.len() == self.cores.len() {
            let highest = answers.iter().map(|answer| answer.highest).max().expect("there is a core");
            self.hold = Hold::Held { steps_left: HELD_STEPS, bytes: self.logged_bytes(highest) };
        }
    }

    fn logged_bytes(&self, highest: u64) -> usize {
        self.log.range(..=highest).map(|(_, sealed)| sealed.bytes.len()).sum()
    }
}
