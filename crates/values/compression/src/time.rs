//! The time that compression takes. Decisions follow the estimates. The measured CPU time is only shown.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// A CPU clock takes a system call. So one piece of work in so many nanoseconds is measured, and stands for those before it.
const SAMPLED_NS: u64 = 100_000;

static CLOCK: OnceLock<fn() -> u64> = OnceLock::new();
static SPENT_NS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static ESTIMATED_NS: Cell<u64> = const { Cell::new(0) };
    /// What that was after the last piece that was measured.
    static SAMPLED_AT_NS: Cell<u64> = const { Cell::new(0) };
}

/// Sets the clock for the CPU time of the calling thread, in nanoseconds. Without one, as in the simulator, no time is counted.
pub fn measure_with(clock: fn() -> u64) {
    CLOCK.get_or_init(|| clock);
}

/// Returns the CPU time in which all threads have compressed, decompressed and trained, in nanoseconds.
pub fn spent_ns() -> u64 {
    SPENT_NS.load(Ordering::Relaxed)
}

/// Returns the estimates for all such work of this thread. Only the difference of two results has a meaning.
#[inline]
pub fn estimated_ns() -> u64 {
    ESTIMATED_NS.get()
}

/// Does some work that should take so many nanoseconds, and counts its time.
pub(crate) fn measured<T>(estimate_ns: u64, work: impl FnOnce() -> T) -> T {
    ESTIMATED_NS.update(|ns| ns + estimate_ns);
    let stands_for_ns = ESTIMATED_NS.get() - SAMPLED_AT_NS.get();
    let Some(clock) = CLOCK.get().filter(|_| stands_for_ns >= SAMPLED_NS) else { return work() };
    SAMPLED_AT_NS.set(ESTIMATED_NS.get());
    let (before, begun) = (clock(), clock());
    let result = work();
    let ns = (clock() - begun).saturating_sub(begun - before);
    SPENT_NS.fetch_add((ns as f64 * stands_for_ns as f64 / estimate_ns as f64) as u64, Ordering::Relaxed);
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    thread_local! {
        static NOW_NS: Cell<u64> = const { Cell::new(0) };
    }

    #[test]
    fn samples_add_up_to_the_time_of_all_work_without_that_of_the_clock() {
        measure_with(|| NOW_NS.replace(NOW_NS.get() + 300));
        (0..100_000).for_each(|_| measured(1_000, || NOW_NS.update(|ns| ns + 2_500)));
        assert_eq!(spent_ns(), 250_000_000);
    }
}
