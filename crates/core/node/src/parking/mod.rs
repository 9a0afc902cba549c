//! How cores park and wake: their slices move to other cores, and come back (rule R15).
//!
//! ```text
//!     core 0                      every core
//!     Prepare ------------------> begins no entry, loan, tour or script, and finishes those that it has begun
//!     <------------------ Prepared
//!     Give ---------------------> sends slices straight to their new cores
//!     <------------------ Holds   from the core that has got a slice, or from the one that cannot give it
//!     Resume -------------------> takes the new table of homes
//! ```
//!
//! 1. Work for several cores is planned by the table of homes, so none is under way while slices move. Commands for one core
//!    go on all the time: a core always knows which slices it holds, and passes on what comes for another one (rule R3).
//! 2. The control plane tells every core to count or drop its keys, for example. A slice must meet such a message exactly once.
//!    So slices move only if all cores have handled the same ones, and a prepared core keeps further ones until it resumes.
//! 3. A slice with a locked slot or a busy key stays where it is, and a later change moves it.
//! 4. A change is called off if a core takes too long to prepare. Nothing has moved then.
//! 5. All cores are active during long work, and as long again afterwards (`long_work.rs`).
//!
//! Not here: how many cores are wanted (`server`); what moves with a slice (`parking/move_slices.rs`). Pure: no clock, no I/O.

mod move_slices;

mod coordinator;
mod long_work;
mod participant;

pub use coordinator::Coordinator;
pub(crate) use move_slices::Slices;
pub use participant::Participant;

/// The core that leads all changes. It never parks.
pub const COORDINATOR: u8 = 0;

/// A period on the wall clock. A clock that is set back ends it, too.
#[derive(Clone, Copy, Debug, Default)]
struct Period {
    since_ms: u64,
    length_ms: u64,
}

impl Period {
    fn left_ms(self, now_ms: u64) -> u64 {
        self.length_ms.saturating_sub(now_ms.abs_diff(self.since_ms))
    }

    fn is_over(self, now_ms: u64) -> bool {
        self.left_ms(now_ms) == 0
    }
}
