//! The latest samples of the node's load. The admin port adds them, and STATSHISTORY reads them.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// When a sample was taken, in unix milliseconds, and its numbers.
type Sample = (u64, Vec<u64>);

/// The latest samples, beginning with the newest. The crate `console` knows what their numbers mean.
#[derive(Debug, Default)]
pub struct RecentSamples(Mutex<Option<VecDeque<Sample>>>);

impl RecentSamples {
    /// Notes that samples will come.
    pub fn begin(&self) {
        self.all().get_or_insert_default();
    }

    /// Adds a sample, and keeps the newest `most`.
    pub fn add(&self, now_ms: u64, numbers: Vec<u64>, most: usize) {
        let mut all = self.all();
        let samples = all.get_or_insert_default();
        samples.push_front((now_ms, numbers));
        samples.truncate(most);
    }

    /// Returns `None` if the node takes no samples. Nobody panics while holding this lock, so what it guards is whole.
    pub fn all(&self) -> MutexGuard<'_, Option<VecDeque<Sample>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
