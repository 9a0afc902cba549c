//! What the adaptive policy knows of one key: the tick of its last use, and a class that tells how it was used.
//!
//! ```text
//!     the 24 bits of the clock:   tick (16) | counter (8)         as under LFU, where the tick is a minute
//!     the classes:                new --used again at once--> burst --used later--> reused once --> .. --> seven times
//! ```

use crate::value::{AccessClock, LFU_CREDIT};

/// How many classes there are. The last one has the clocks that another policy has left.
pub(super) const CLASSES: usize = 10;
const BURST: u32 = 1;
const ONCE: u32 = 2;
const MOST: u32 = 8;
const FOREIGN: u32 = CLASSES as u32 - 1;
/// A first reuse within so many ticks is a burst, which proves little.
const BURST_TICKS: u16 = 8;
/// One in so many uses counts although it comes too soon. So keys earn something while nothing is inserted, and time stands still.
const COUNTED_ANYWAY: u64 = 16;
/// The tick of another core may be ahead by so many.
const AHEAD: u16 = 256;

/// The uses of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Uses {
    pub class: u32,
    pub tick: u16,
}

impl Uses {
    #[inline]
    pub fn of(clock: AccessClock) -> Uses {
        let class = (clock.get() & 0xFF).wrapping_sub(LFU_CREDIT).min(FOREIGN);
        Uses { class, tick: (clock.get() >> 8) as u16 }
    }

    /// Returns the uses of a key that comes with a counter of LFU, or of this policy.
    pub fn with_counter(counter: u8, tick: u16) -> Uses {
        Uses { class: u32::from(counter).saturating_sub(LFU_CREDIT).min(MOST), tick }
    }

    /// Returns the uses of a key that comes back after it was evicted from this class.
    pub fn returned(class: u32, tick: u16) -> Uses {
        Uses { class: next(class), tick }
    }

    #[inline]
    pub fn clock(self) -> AccessClock {
        AccessClock::new(u32::from(self.tick) << 8 | (self.class + LFU_CREDIT))
    }

    /// Returns the counter that clients and files get.
    pub fn counter(self) -> u8 {
        (LFU_CREDIT + if self.class == FOREIGN { 0 } else { self.class }) as u8
    }

    /// Returns how many ticks ago the key was used. After 65,280 of them, it seems to have been used just now.
    #[inline]
    pub fn age(self, now: u16) -> u16 {
        now.wrapping_add(AHEAD).wrapping_sub(self.tick).saturating_sub(AHEAD)
    }

    /// Returns the uses after one more. `random` is any number, all equally likely.
    #[inline]
    pub fn used(self, now: u16, random: impl FnOnce() -> u64) -> Uses {
        let class = match self.class {
            MOST => MOST,
            class if self.age(now) >= if class < ONCE { BURST_TICKS } else { 1 } => next(class),
            0 => BURST,
            class if random().is_multiple_of(COUNTED_ANYWAY) => next(class),
            class => class,
        };
        Uses { class, tick: now }
    }
}

fn next(class: u32) -> u32 {
    match class {
        ..ONCE | FOREIGN => ONCE,
        class => (class + 1).min(MOST),
    }
}
