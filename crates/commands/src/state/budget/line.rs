//! The order of the reads that wait for memory, on all cores.
//!
//! Only the first one may take more than is left. It reserves its bytes before it gives up its ticket, so the next one sees them.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::{Arc, Mutex, PoisonError};

/// A wait counts as over when no core has told of it for so many milliseconds.
const TOLD_MS: u64 = 300;

/// The tickets of a node.
#[derive(Debug, Default)]
pub struct Line {
    /// The last number that was drawn, and the numbers that wait.
    tickets: Mutex<(u64, BTreeSet<u64>)>,
    /// The lowest of these, or 0.
    first: AtomicU64,
    /// When a core has last told that one of its commands waits for memory, unix milliseconds.
    awaited_ms: AtomicU64,
}

impl Line {
    /// Draws a ticket behind all others.
    pub fn join(self: &Arc<Line>) -> Ticket {
        let mut number = 0;
        self.change(|(last, waiting)| {
            *last += 1;
            number = *last;
            waiting.insert(number);
        });
        Ticket { line: Arc::clone(self), number }
    }

    /// Returns the number of the first ticket. Lower ones are given up.
    pub fn first(&self) -> u64 {
        match self.first.load(Acquire) {
            0 => u64::MAX,
            number => number,
        }
    }

    /// Notes at a tick that a command waits for memory, with a ticket or at the gate.
    pub fn note_awaited(&self, now_ms: u64) {
        self.awaited_ms.store(now_ms, Relaxed);
    }

    /// Returns whether a command of any core waits for memory.
    pub fn is_awaited(&self, now_ms: u64) -> bool {
        self.awaited_ms.load(Relaxed).abs_diff(now_ms) <= TOLD_MS
    }

    fn change(&self, change: impl FnOnce(&mut (u64, BTreeSet<u64>))) {
        let mut tickets = self.tickets.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut tickets);
        self.first.store(tickets.1.first().copied().unwrap_or(0), Release);
    }
}

/// A place in the line. It is given up when the ticket is dropped.
#[derive(Debug)]
pub struct Ticket {
    line: Arc<Line>,
    number: u64,
}

impl Ticket {
    /// Returns its number. Earlier tickets have lower ones.
    pub fn number(&self) -> u64 {
        self.number
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.line.change(|(_, waiting)| _ = waiting.remove(&self.number));
    }
}
