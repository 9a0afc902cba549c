//! How a core shares its processor: when it steps aside for other threads, and where it may run while it is contended.

use crate::clock;
use crate::data::contention::Contention;
use crate::thread::{pin_to, Awake};

/// After others have had the processor for so long when a core stepped aside, it does not do so for a while.
const LONG_ASIDE_US: u64 = 2_500;
const STAY_US: u64 = 20_000;

/// The processor of one core.
pub(super) struct Processor {
    /// The processor to which the thread is pinned while it need not share it.
    cpu: Option<usize>,
    contention: Contention,
    /// The core does not step aside before this time.
    stays_until: u64,
}

impl Processor {
    pub(super) fn new(cpu: Option<usize>) -> Processor {
        Processor { cpu, contention: Contention::default(), stays_until: 0 }
    }

    /// Takes the times of the core's thread. A contended core may run on all of `cpus`, the processors of the cores.
    pub(super) fn note_awake(&mut self, now_us: u64, awake: Awake, cpus: &[usize]) {
        if let (true, Some(cpu)) = (self.contention.look(now_us, awake), self.cpu) {
            // The processors of the control threads stay free (rule R12). If the system refuses, the thread stays where it is.
            let _ = match self.is_contended() {
                true => pin_to(cpus),
                false => pin_to(&[cpu]),
            };
        }
    }

    pub(super) fn is_contended(&self) -> bool {
        self.contention.is_contended()
    }

    pub(super) fn may_step_aside(&self, now_us: u64) -> bool {
        now_us >= self.stays_until
    }

    /// Lets the threads run that wait for this processor.
    pub(super) fn step_aside(&mut self) {
        let before = clock::mono_us();
        std::thread::yield_now();
        let after = clock::mono_us();
        if after - before > LONG_ASIDE_US {
            // Somebody had long work to do, and would have more.
            self.stays_until = after + STAY_US;
        }
    }
}
