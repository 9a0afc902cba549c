//! The order of the reads that wait for memory, on all cores.
//!
//! Only the first one may take more than is left. It reserves its bytes before it gives up its ticket, so the next one sees them.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::{Arc, Mutex, PoisonError};

/// The tickets of a node.
#[derive(Debug, Default)]
pub struct Line {
    /// The last number that was drawn, and the numbers that wait.
    tickets: Mutex<(u64, BTreeSet<u64>)>,
    /// The lowest of these, or 0.
    first: AtomicU64,
    /// The cores on which commands wait for memory, with a ticket or at the gate, and those on which that has stood still for long.
    cores: [AtomicU64; 2],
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

    /// Notes at a tick whether commands of a core wait for memory, and whether that has stood still for long.
    pub fn handle_tick(&self, core: u8, waits: bool, is_overdue: bool) {
        for (cores, holds) in self.cores.iter().zip([waits, is_overdue]) {
            if (cores.load(Relaxed) >> core & 1 == 1) != holds {
                cores.fetch_xor(1 << core, Relaxed);
            }
        }
    }

    /// Returns whether a command of any core waits for memory.
    pub fn is_awaited(&self) -> bool {
        self.cores[0].load(Relaxed) != 0
    }

    #[inline]
    pub(super) fn is_overdue(&self) -> bool {
        self.cores[1].load(Relaxed) != 0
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
