//! The processors that a node has for its data cores, and the number of cores that they can carry.
//!
//! ```text
//!     allowed     what the process may run on: all, or those of taskset or a container's cpuset
//!     physical    hardware threads of one physical processor share its units: together they count as one
//!     at a time   as many as allowed, or fewer where a control group has a CPU quota (docker run --cpus)
//! ```
//!
//! 1. There is one data core for each physical processor, and never more cores than processors at a time.
//! 2. From four up, one of the processors at a time is left to the cluster bus, the other control threads and the kernel
//!    (rule R12). Where processors have several hardware threads, the other threads are left.
//! 3. Cores are pinned, to different physical processors first, where the node takes all that it may use. With a quota or
//!    fewer cores the processors are also there for others. Several nodes would all choose the first ones: so the kernel
//!    chooses. A core that has to share its processor may leave it for that of another core (`data/contention.rs`).
//!    While any core is parked, the active ones are not pinned (`data/processor.rs`).
//! 4. Where the system refuses to pin threads, the kernel chooses, too.

use crate::thread;
use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, fs, io};

/// The most data cores that a node can have.
pub const MOST_CORES: usize = 64;

/// The processors of this process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Processors {
    /// Processors on which the process may run: of each physical one the first hardware thread, then the second ones,
    /// and so on.
    allowed: Vec<usize>,
    physical: usize,
    at_a_time: usize,
    may_pin: bool,
}

impl Processors {
    /// Asks the system. To be called before the calling thread is pinned.
    pub fn find() -> io::Result<Processors> {
        let at_a_time = std::thread::available_parallelism()?.get();
        let allowed = thread::allowed_cpus()?;
        let may_pin = thread::pin_to(&allowed).is_ok();
        Ok(Processors { may_pin, ..Processors::new(allowed, at_a_time, siblings) })
    }

    /// `siblings` names the hardware threads that share a physical processor with this one.
    fn new(allowed: Vec<usize>, at_a_time: usize, siblings: impl Fn(usize) -> String) -> Processors {
        let mut threads: BTreeMap<String, usize> = BTreeMap::new();
        let mut ranked = BTreeSet::new();
        for cpu in allowed {
            let thread = threads.entry(siblings(cpu)).or_default();
            ranked.insert((*thread, cpu));
            *thread += 1;
        }
        let allowed: Vec<usize> = ranked.into_iter().map(|(_, cpu)| cpu).collect();
        Processors {
            at_a_time: at_a_time.min(allowed.len()),
            allowed,
            physical: threads.len(),
            may_pin: true,
        }
    }

    /// How many data cores a node has that is not told (`cores 0`).
    pub fn best_cores(&self) -> usize {
        let left = usize::from(self.at_a_time >= 4);
        self.physical.min(self.at_a_time - left).clamp(1, MOST_CORES)
    }

    /// How many cores can run at the same time.
    pub fn at_a_time(&self) -> usize {
        self.at_a_time
    }

    /// Whether the system lets threads choose their processors. A seccomp filter may refuse that.
    pub(crate) fn may_pin(&self) -> bool {
        self.may_pin
    }

    /// To which processors so many cores are pinned, one to each. Cores for which there is none run on any.
    pub fn to_pin(&self, cores: usize) -> &[usize] {
        match !self.may_pin || self.has_quota() || cores < self.best_cores() {
            true => &[],
            false => &self.allowed[..cores.min(self.allowed.len())],
        }
    }

    fn has_quota(&self) -> bool {
        self.at_a_time < self.allowed.len()
    }
}

impl fmt::Display for Processors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = self.allowed.len();
        write!(f, "{all} processor{}", if all == 1 { "" } else { "s" })?;
        if self.physical < all {
            write!(f, " ({} physical)", self.physical)?;
        }
        if self.has_quota() {
            write!(f, " with a CPU quota of {}", self.at_a_time)?;
        }
        Ok(())
    }
}

/// The hardware threads of a processor's physical processor, as the kernel writes them (`0,32`); itself if the kernel does
/// not tell.
fn siblings(cpu: usize) -> String {
    let file = format!("/sys/devices/system/cpu/cpu{cpu}/topology/thread_siblings_list");
    fs::read_to_string(file).map_or_else(|_| cpu.to_string(), |list| list.trim().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// So many processors, each a physical one.
    fn ordinary(count: usize, at_a_time: usize) -> Processors {
        Processors::new((0..count).collect(), at_a_time, |cpu| cpu.to_string())
    }

    #[test]
    fn one_is_left_over_where_there_are_four() {
        let cores = |count| ordinary(count, count).best_cores();
        assert_eq!([1, 2, 3, 4, 8, 65, 200].map(cores), [1, 2, 3, 3, 7, 64, 64]);
    }

    #[test]
    fn a_quota_counts_as_fewer_processors() {
        let cores = |quota| ordinary(64, quota).best_cores();
        assert_eq!([1, 2, 3, 4, 8].map(cores), [1, 2, 3, 3, 7]);
        assert_eq!(ordinary(64, 2).to_string(), "64 processors with a CPU quota of 2");
        assert_eq!(ordinary(1, 1).to_string(), "1 processor");
    }

    #[test]
    fn cores_are_pinned_where_the_node_takes_all_processors() {
        assert_eq!(ordinary(4, 4).to_pin(3), [0, 1, 2]);
        assert_eq!(ordinary(4, 4).to_pin(9), [0, 1, 2, 3]);
        assert_eq!(ordinary(1, 1).to_pin(1), [0]);
        assert_eq!(ordinary(4, 4).to_pin(2), [0_usize; 0], "another node may have the other two");
        assert_eq!(ordinary(4, 2).to_pin(2), [0_usize; 0], "other containers run on the same four");
    }

    #[test]
    fn hardware_threads_of_a_processor_count_once() {
        // Virtual machines often number both threads of a processor in a row, and real ones the first threads first.
        let in_a_row = Processors::new((0..8).collect(), 8, |cpu| format!("{}-{}", cpu & !1, cpu | 1));
        assert_eq!((in_a_row.best_cores(), in_a_row.to_pin(4)), (4, &[0, 2, 4, 6][..]));
        assert_eq!(in_a_row.to_pin(8), [0, 2, 4, 6, 1, 3, 5, 7]);
        assert_eq!(in_a_row.to_string(), "8 processors (4 physical)");
        let apart = Processors::new((0..8).collect(), 8, |cpu| format!("{},{}", cpu % 4, cpu % 4 + 4));
        assert_eq!((apart.best_cores(), apart.to_pin(4)), (4, &[0, 1, 2, 3][..]));
        // Some of them are somebody else's.
        let some = Processors::new(vec![1, 2, 3, 5], 4, |cpu| format!("{},{}", cpu % 4, cpu % 4 + 4));
        assert_eq!((some.best_cores(), some.to_pin(3)), (3, &[1, 2, 3][..]));
    }

    #[test]
    fn this_machine_has_processors() {
        let here = Processors::find().unwrap();
        assert!(here.physical >= 1 && here.physical <= here.allowed.len());
        assert!((1..=here.allowed.len()).contains(&here.best_cores()));
    }
}
