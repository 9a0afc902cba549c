//! The part of core 0 in a change of the active cores.
//!
//! ```text
//!     idle --another number is wanted--> preparing: parked cores, then active ones --> moving --> idle
//!                                            '--a core is late, or the control plane has news--> idle, after a rest
//! ```

use super::long_work::LongWork;
use crate::message::parking::{Instruction, Progress};
use crate::parking::Period;
use canary::{Bug, is_planted};
use slot::{Homes, ones};
use std::collections::VecDeque;

/// For how long the cores may prepare. Commands for several cores wait meanwhile.
const PATIENCE_MS: u64 = 100;
/// The rest after a change that has failed, whole or in part. It doubles with each further failure.
const REST_MS: u64 = 10;
const MOST_DOUBLINGS: u32 = 7;
/// The rest is also this many times as long as the change has lasted, so that attempts take a small part of the time.
const REST_TIMES: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Idle,
    /// `unasked` are the active cores while the parked ones prepare: these have to wake first, and hold nobody up.
    Preparing {
        unasked: u64,
        digest: Option<u64>,
    },
    /// `missing` are the slices that no core has reported yet.
    Moving {
        missing: u64,
    },
}

/// Leads the changes, one at a time.
#[derive(Debug)]
pub struct Coordinator {
    cores: u8,
    homes: Homes,
    active: u8,
    wanted: u8,
    long_work: LongWork,
    stage: Stage,
    /// The number of active cores at which the last change has aimed, and when that change began.
    target: u8,
    began_ms: u64,
    /// How many changes in a row have missed their target.
    failures: u32,
    rest: Period,
    /// The cores that owe an answer to `Prepare`. No change begins meanwhile, so a stuck core delays the others only once.
    unanswered: u64,
    instructions: VecDeque<(u8, Instruction)>,
}

impl Coordinator {
    /// Returns the coordinator of a node whose cores are all active.
    pub fn new(cores: u8) -> Coordinator {
        Coordinator {
            cores,
            homes: Homes::new(cores),
            active: cores,
            wanted: cores,
            long_work: LongWork::default(),
            stage: Stage::Idle,
            target: cores,
            began_ms: 0,
            failures: 0,
            rest: Period::default(),
            unanswered: 0,
            instructions: VecDeque::new(),
        }
    }

    /// Returns whether no change is under way.
    pub fn is_idle(&self) -> bool {
        self.stage == Stage::Idle && self.instructions.is_empty()
    }

    /// Returns whether [`Coordinator::poll_instruction`] has something to do.
    #[inline]
    pub fn is_due(&self, now_ms: u64, is_loading: bool) -> bool {
        !self.instructions.is_empty()
            || match self.stage {
                Stage::Idle => {
                    let tries_again = self.failures > 0 && self.rest.is_over(now_ms);
                    (self.needed(now_ms, is_loading) != self.target || tries_again) && self.unanswered == 0
                }
                // Cores with long turns get more time at later attempts.
                Stage::Preparing { .. } => {
                    now_ms.abs_diff(self.began_ms) >= PATIENCE_MS << self.failures.min(2)
                }
                Stage::Moving { .. } => false,
            }
    }

    /// Takes a message of a core.
    pub fn handle_progress(&mut self, from: u8, progress: Progress, now_ms: u64) {
        match (progress, self.stage) {
            (Progress::WantsAll(has_work), stage) => {
                self.long_work.set(from, has_work, now_ms);
                if has_work && self.active == self.cores && matches!(stage, Stage::Preparing { .. }) {
                    // The cores would wait for that work to end, only to stay as they are.
                    self.target = self.cores;
                    self.end(now_ms);
                }
            }
            (Progress::Prepared(digest), _) => self.handle_prepared(from, digest, now_ms),
            (Progress::DelaysControl, Stage::Preparing { .. }) => self.end(now_ms),
            (Progress::DelaysControl, _) => {}
            (Progress::Holds(slices), Stage::Moving { missing }) => {
                self.homes.set(slices, from);
                self.await_slices(missing & !slices, now_ms);
            }
            (Progress::Holds(_), _) => unreachable!("a change lasts until all its slices are reported"),
        }
    }

    /// Gives the cores their whole time to prepare again, because nobody has waited for the change so far.
    pub fn renew_patience(&mut self, now_ms: u64) {
        if matches!(self.stage, Stage::Preparing { .. }) {
            self.began_ms = now_ms;
        }
    }

    /// Sets how many cores the load needs.
    pub fn set_wanted(&mut self, cores: u8) {
        self.wanted = cores.clamp(1, self.cores);
    }

    /// Returns the next instruction with its receiver. While the node `is_loading` its data, all cores are needed.
    pub fn poll_instruction(&mut self, now_ms: u64, is_loading: bool) -> Option<(u8, Instruction)> {
        if self.instructions.is_empty() && self.is_due(now_ms, is_loading) {
            match self.stage {
                Stage::Idle => self.begin(self.needed(now_ms, is_loading), now_ms),
                _ => self.end(now_ms),
            }
        }
        self.instructions.pop_front()
    }

    fn needed(&self, now_ms: u64, is_loading: bool) -> u8 {
        if is_loading || self.long_work.wants_all(now_ms) {
            return self.cores;
        }
        self.wanted
    }

    fn begin(&mut self, target: u8, now_ms: u64) {
        (self.target, self.began_ms) = (target, now_ms);
        let holders = self.homes.holders();
        match self.homes.all_cores() & !holders {
            0 => self.ask(holders, 0, None),
            parked => self.ask(parked, holders, None),
        }
    }

    fn ask(&mut self, cores: u64, unasked: u64, digest: Option<u64>) {
        (self.stage, self.unanswered) = (Stage::Preparing { unasked, digest }, cores);
        self.instruct(cores, &Instruction::Prepare);
    }

    fn handle_prepared(&mut self, from: u8, told: u64, now_ms: u64) {
        self.unanswered &= !(1 << from);
        let Stage::Preparing { unasked, digest } = self.stage else { return };
        if digest.is_some_and(|digest| digest != told) {
            self.end(now_ms);
        } else if self.unanswered != 0 && !is_planted(Bug::SlicesMoveUnprepared) {
            self.stage = Stage::Preparing { unasked, digest: Some(told) };
        } else if unasked != 0 {
            self.ask(unasked, 0, Some(told));
        } else {
            self.active = self.target;
            self.instruct(self.homes.holders(), &Instruction::Give(self.target));
            self.await_slices(self.misplaced(), now_ms);
        }
    }

    /// Returns the slices that are not where the target has them.
    fn misplaced(&self) -> u64 {
        let target = Homes::with_active(self.cores, self.target);
        let misplaced = (0..self.cores).filter(|&slice| self.homes.of_slice(slice) != target.of_slice(slice));
        misplaced.fold(0, |slices, slice| slices | 1 << slice)
    }

    fn await_slices(&mut self, missing: u64, now_ms: u64) {
        self.stage = Stage::Moving { missing };
        if missing == 0 {
            self.end(now_ms);
        }
    }

    fn end(&mut self, now_ms: u64) {
        let lasted_ms = now_ms.abs_diff(self.began_ms).min(4 * PATIENCE_MS);
        let length_ms = (REST_MS << self.failures).max(REST_TIMES * lasted_ms);
        let has_failed = self.active != self.target || self.misplaced() != 0;
        self.failures = if has_failed { MOST_DOUBLINGS.min(self.failures + 1) } else { 0 };
        (self.stage, self.rest) = (Stage::Idle, Period { since_ms: now_ms, length_ms });
        let resume = Instruction::Resume { homes: Box::new(self.homes.clone()), active: self.active };
        self.instruct(self.homes.all_cores(), &resume);
    }

    fn instruct(&mut self, cores: u64, instruction: &Instruction) {
        self.instructions.extend(ones(cores).map(|core| (core, instruction.clone())));
    }
}
