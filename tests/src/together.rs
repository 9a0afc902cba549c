//! Runs clients side by side, for a number of rounds.
//!
//! Each worker does at least that number, and goes on until all others have done it, too. So the slowest worker meets the
//! others in all its rounds, and a slow machine tests as much as a quick one. `RINGSLOT_TIMES=100` multiplies the rounds.

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The work of one client. It asks [`Rounds::goes_on`] before each round.
pub type Worker<'a> = Box<dyn FnOnce(&Rounds<'_>) + Send + 'a>;

/// The rounds of one worker.
#[derive(Debug)]
pub struct Rounds<'a> {
    /// How many are left to this worker, until it has told the others that it has done enough.
    left: Cell<Option<u64>>,
    /// How many workers have not done enough.
    busy: &'a AtomicUsize,
    is_over: &'a AtomicBool,
}

impl Rounds<'_> {
    /// Counts a round, and returns whether it is to be done.
    pub fn goes_on(&self) -> bool {
        if let Some(left) = self.left.get() {
            self.left.set(left.checked_sub(1));
            if left == 0 && self.busy.fetch_sub(1, Ordering::Relaxed) == 1 {
                self.end_all();
            }
        }
        !self.is_over.load(Ordering::Relaxed)
    }

    /// Lets all workers end after their present round. Returns whether nobody had done so before.
    pub fn end_all(&self) -> bool {
        !self.is_over.swap(true, Ordering::Relaxed)
    }
}

impl Drop for Rounds<'_> {
    fn drop(&mut self) {
        self.end_all();
    }
}

/// Runs the workers until each has done `rounds`, or until one of them returns or fails.
pub fn together(rounds: u64, workers: Vec<Worker<'_>>) {
    let times =
        std::env::var("RINGSLOT_TIMES").map_or(1, |text| text.parse().expect("RINGSLOT_TIMES is a number"));
    let (busy, is_over) = (&AtomicUsize::new(workers.len()), &AtomicBool::new(false));
    std::thread::scope(|scope| {
        for work in workers {
            scope.spawn(move || {
                work(&Rounds { left: Cell::new(Some(rounds.saturating_mul(times))), busy, is_over })
            });
        }
    });
}

/// Runs `count` workers as [`together`] does. All have the same work, and each has its number.
pub fn numbered(count: usize, rounds: u64, work: impl Fn(usize, &Rounds<'_>) + Sync) {
    let work = &work;
    together(
        rounds,
        (0..count).map(|number| -> Worker<'_> { Box::new(move |rounds| work(number, rounds)) }).collect(),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_worker_does_its_rounds() {
        numbered(4, 50, |_, rounds| assert!((0..).take_while(|_| rounds.goes_on()).count() >= 50));
    }

    #[test]
    #[should_panic(expected = "a scoped thread panicked")]
    fn a_worker_that_fails_ends_the_others() {
        numbered(2, u64::MAX, |number, rounds| {
            while rounds.goes_on() {
                assert_eq!(number, 0);
            }
        });
    }
}
