//! What the cores show each other of their connections. Each core writes its own bits, and only when they change.

use slot::ones;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// What one core shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClientFlags {
    /// The core has a connection.
    pub has_clients: bool,
    /// A command may arrive at the core: it is active, or has a client that is not blocked.
    pub reads: bool,
    /// A connection is moving away from the core.
    pub has_moves: bool,
}

/// Sets of cores, with one bit for each, and counts of the connections that move between them.
#[derive(Debug)]
pub struct ClientCores {
    with_clients: AtomicU64,
    reading: AtomicU64,
    with_moves: AtomicU64,
    assigned: AtomicU32,
    departures: AtomicU64,
    arrivals: AtomicU64,
    /// How many tours keep connections from moving.
    holds: AtomicU32,
    unauthenticated: [AtomicU32; 64],
}

impl Default for ClientCores {
    fn default() -> ClientCores {
        ClientCores {
            with_clients: 0.into(),
            reading: 0.into(),
            with_moves: 0.into(),
            assigned: 0.into(),
            departures: 0.into(),
            arrivals: 0.into(),
            holds: 0.into(),
            unauthenticated: [const { AtomicU32::new(0) }; 64],
        }
    }
}

impl ClientCores {
    /// Returns the cores with [`ClientFlags::has_clients`].
    #[inline]
    pub fn with_clients(&self) -> u64 {
        self.with_clients.load(Ordering::Acquire)
    }

    /// Returns the cores with [`ClientFlags::reads`].
    #[inline]
    pub fn reading(&self) -> u64 {
        self.reading.load(Ordering::Acquire)
    }

    /// Returns the cores with [`ClientFlags::has_moves`].
    #[inline]
    pub fn with_moves(&self) -> u64 {
        self.with_moves.load(Ordering::Acquire)
    }

    /// Returns whether commands can arrive at no other core than this one.
    #[inline]
    pub fn is_only_reader(&self, core: u8) -> bool {
        self.reading() & !(1 << core) | self.with_moves() == 0
    }

    /// Replaces the flags of a core.
    pub fn show(&self, core: u8, old: ClientFlags, new: ClientFlags) {
        for (set, has_changed) in [
            (&self.with_clients, old.has_clients != new.has_clients),
            (&self.reading, old.reads != new.reads),
            (&self.with_moves, old.has_moves != new.has_moves),
        ] {
            if has_changed {
                set.fetch_xor(1 << core, Ordering::AcqRel);
            }
        }
    }

    /// Picks one of these cores for a connection, round-robin.
    pub fn assign(&self, cores: u64) -> u8 {
        let nth = self.assigned.fetch_add(1, Ordering::Relaxed) % cores.count_ones();
        ones(cores).nth(nth as usize).expect("the set has more cores")
    }

    /// Counts a connection that has left its core.
    pub fn count_departure(&self) {
        self.departures.fetch_add(1, Ordering::AcqRel);
    }

    /// Counts a connection that has reached its new core.
    pub fn count_arrival(&self) {
        self.arrivals.fetch_add(1, Ordering::AcqRel);
    }

    /// Returns whether a tour needs the connections to stay where they are.
    pub fn are_moves_held(&self) -> bool {
        self.holds.load(Ordering::Relaxed) > 0
    }

    /// Sets how many clients of a core have not logged in. Returns how many it may keep if the node may keep `most`: what the other
    /// cores leave of that, and at least an equal share.
    pub fn room_for_unauthenticated(&self, core: u8, count: u32, most: u32) -> u32 {
        self.unauthenticated[usize::from(core)].store(count, Ordering::Relaxed);
        let others = self.with_clients() & !(1 << core);
        let count_of = |other: u8| self.unauthenticated[usize::from(other)].load(Ordering::Relaxed);
        most.saturating_sub(ones(others).map(count_of).sum()).max(most.div_ceil(others.count_ones() + 1))
    }
}

/// Finds out whether a tour may have met a client twice or not at all, because the client was moving.
#[derive(Debug, Default)]
pub struct MoveCheck {
    /// The count of arrivals at the first visit that looked at clients.
    arrivals: Option<u64>,
    holds_moves: bool,
}

impl MoveCheck {
    /// Notes that a visit has looked at the clients of its core.
    pub fn note_visit(&mut self, cores: &ClientCores) {
        self.arrivals.get_or_insert_with(|| cores.arrivals.load(Ordering::Acquire));
    }

    /// Returns whether the tour, which has ended, has to be repeated. Then no move begins until it has succeeded.
    pub fn must_repeat(&mut self, cores: &ClientCores) -> bool {
        let repeats = self.arrivals.take().is_some_and(|it| it != cores.departures.load(Ordering::Acquire));
        match (std::mem::replace(&mut self.holds_moves, repeats), repeats) {
            (false, true) => drop(cores.holds.fetch_add(1, Ordering::Relaxed)),
            (true, false) => drop(cores.holds.fetch_sub(1, Ordering::Relaxed)),
            _ => {}
        }
        repeats
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_on_unauthenticated_clients_is_that_of_the_node() {
        let (cores, none) = (ClientCores::default(), ClientFlags::default());
        (0..4).for_each(|core| cores.show(core, none, ClientFlags { has_clients: true, ..none }));
        assert_eq!(cores.room_for_unauthenticated(0, 100, 100), 100);
        assert_eq!(cores.room_for_unauthenticated(1, 10, 100), 25);
        assert_eq!(cores.room_for_unauthenticated(0, 100, 100), 90);
    }
}
