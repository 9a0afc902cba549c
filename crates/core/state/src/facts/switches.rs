//! Settings of DEBUG that hold for the whole node.

use std::sync::atomic::{AtomicU8, AtomicU32, Ordering::Relaxed};

/// How the number of active cores is chosen (DEBUG ACTIVE-CORES).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoreChoice {
    /// The load and `min-active-cores` decide.
    Auto,
    /// This number of cores is active, from 1 to the node's cores.
    Fixed(u8),
    /// The number changes several times a second.
    Random,
}

/// What DEBUG has set for the whole node.
#[derive(Debug, Default)]
pub struct Switches {
    /// One more than the number of the dropped type; 0 if none is dropped.
    dropped: AtomicU32,
    /// A fixed number of active cores, 0 for [`CoreChoice::Auto`], or `u8::MAX` for [`CoreChoice::Random`].
    active_cores: AtomicU8,
}

impl Switches {
    /// Lets the node ignore messages of this type from other nodes of the cluster (DEBUG DROP-CLUSTER-PACKET-FILTER). A
    /// number that no type has, such as -1, ends that.
    pub fn drop_messages(&self, kind: i64) {
        self.dropped.store(u16::try_from(kind).map_or(0, |kind| u32::from(kind) + 1), Relaxed);
    }

    /// Returns the type of the messages that are ignored.
    pub fn dropped_messages(&self) -> Option<u16> {
        self.dropped.load(Relaxed).checked_sub(1).map(|kind| kind as u16)
    }

    /// Sets how the number of active cores is chosen. Core 0 follows at its next tick, or earlier.
    pub fn choose_cores(&self, choice: CoreChoice) {
        let code = match choice {
            CoreChoice::Auto => 0,
            CoreChoice::Fixed(cores) => cores,
            CoreChoice::Random => u8::MAX,
        };
        self.active_cores.store(code, Relaxed);
    }

    /// Returns how the number of active cores is chosen.
    pub fn core_choice(&self) -> CoreChoice {
        match self.active_cores.load(Relaxed) {
            0 => CoreChoice::Auto,
            u8::MAX => CoreChoice::Random,
            cores => CoreChoice::Fixed(cores),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_of_types_are_dropped() {
        let switches = Switches::default();
        assert_eq!(switches.dropped_messages(), None);
        for (kind, dropped) in [(0, Some(0)), (9, Some(9)), (-1, None), (1 << 20, None)] {
            switches.drop_messages(kind);
            assert_eq!(switches.dropped_messages(), dropped);
        }
    }
}
