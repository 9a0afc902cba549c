//! The sum of the counters of parked cores, so that INFO wakes none of them.
//!
//! An INFO that visits an idle parked core adds the core's counters here. Later ones begin with this sum and leave the core out. The sum
//! is dropped before any of these cores does something that a client could notice.

use super::{Latencies, Totals};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The counters of some cores.
#[derive(Debug, Default)]
struct Sum {
    /// One bit each.
    cores: u64,
    totals: Totals,
    latencies: Latencies,
}

/// The counters of the parked cores that have nothing to do.
#[derive(Debug, Default)]
pub struct ParkedCounters(Mutex<Sum>);

impl ParkedCounters {
    /// Adds the counters of a core, unless the sum has them.
    pub fn add(&self, core: u8, totals: &Totals, latencies: &Latencies) {
        let mut sum = self.lock();
        if sum.cores & 1 << core == 0 {
            sum.cores |= 1 << core;
            sum.totals.add(totals);
            sum.latencies.add(latencies);
        }
    }

    /// Drops the sum if it has the counters of this core, which are about to change.
    pub fn outdate(&self, core: u8) {
        let mut sum = self.lock();
        if sum.cores & 1 << core != 0 {
            *sum = Sum::default();
        }
    }

    /// Adds the sum to other counters. Returns the cores that it stands for, one bit each.
    pub fn add_to(&self, totals: &mut Totals, latencies: Option<&mut Latencies>) -> u64 {
        let sum = self.lock();
        totals.add(&sum.totals);
        latencies.into_iter().for_each(|latencies| latencies.add(&sum.latencies));
        sum.cores
    }

    fn lock(&self) -> MutexGuard<'_, Sum> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
