//! On which processors a core may run.

use crate::data::contention::Contention;
use crate::thread::{Awake, pin_to};

/// The processors of a data plane.
pub(super) struct Cpus {
    /// The processors to which cores are pinned.
    pub of_cores: Vec<usize>,
    /// The processors on which the process may run.
    pub allowed: Vec<usize>,
}

/// Where the thread of a core may run that has a processor of its own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Affinity {
    Own,
    /// A contended core may use the processors of all cores. The others stay free for the control threads (rule R12).
    OfCores,
    /// While cores are parked, the kernel chooses. Otherwise all nodes of a machine would crowd on its first processors.
    Anywhere,
}

/// The processor of one core.
pub(super) struct Processor {
    /// The processor to which the thread is pinned while it need not share it.
    cpu: Option<usize>,
    affinity: Affinity,
    contention: Contention,
}

impl Processor {
    pub(super) fn new(cpu: Option<usize>) -> Processor {
        Processor { cpu, affinity: Affinity::Own, contention: Contention::default() }
    }

    /// Takes the times of the core's thread, and sets where the thread may run.
    pub(super) fn note_awake(&mut self, now_us: u64, awake: Awake, are_all_active: bool, cpus: &Cpus) {
        self.contention.look(now_us, awake);
        let (affinity, cpus) = match (are_all_active, self.contention.is_contended()) {
            (true, false) => (Affinity::Own, self.cpu.as_slice()),
            (true, true) => (Affinity::OfCores, &cpus.of_cores[..]),
            (false, _) => (Affinity::Anywhere, &cpus.allowed[..]),
        };
        if self.cpu.is_some() && std::mem::replace(&mut self.affinity, affinity) != affinity {
            // If the system refuses, the thread stays where it is.
            let _ = pin_to(cpus);
        }
    }
}
