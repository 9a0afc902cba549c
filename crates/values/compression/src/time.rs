//! The time that the process has spent on compression. It is only shown: no decision depends on it.

use std::cell::Cell;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

/// A thread adds to the sum when it has so much, so that the cores seldom write the same cache line.
const BATCH_NS: u64 = 100_000;

static CLOCK: OnceLock<fn() -> u64> = OnceLock::new();
static SPENT_NS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    static UNTOLD_NS: Cell<u64> = const { Cell::new(0) };
}

/// Sets the clock, in nanoseconds. Without one, as in the simulator, no time is counted.
pub fn measure_with(clock: fn() -> u64) {
    CLOCK.get_or_init(|| clock);
}

/// Returns how long all threads have compressed, decompressed and trained, in nanoseconds.
pub fn spent_ns() -> u64 {
    SPENT_NS.load(Ordering::Relaxed)
}

/// Does some work, and counts its time.
pub(crate) fn measured<T>(work: impl FnOnce() -> T) -> T {
    let Some(clock) = CLOCK.get() else { return work() };
    let begun = clock();
    let result = work();
    let untold = UNTOLD_NS.take() + clock().saturating_sub(begun);
    match untold >= BATCH_NS {
        true => _ = SPENT_NS.fetch_add(untold, Ordering::Relaxed),
        false => UNTOLD_NS.set(untold),
    }
    result
}
