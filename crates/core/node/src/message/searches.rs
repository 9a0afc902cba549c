//! The waves of a query, their answers, and the jobs that move with a slice. `searches` runs them.

use state::searches::{Answer, Ask, Job};

/// The wave of a query: its core, and its number there.
#[derive(Clone, Copy)]
pub(crate) struct WaveId {
    pub(crate) core: u8,
    pub(crate) number: u64,
}

/// A wave of a query, for some slices.
pub struct Asked {
    pub(crate) wave: WaveId,
    pub(crate) slices: u64,
    pub(crate) ask: Ask,
}

/// The answer of some slices to a wave.
pub struct Answered {
    pub(crate) wave: u64,
    pub(crate) answer: Answer,
    /// No change that it shows has a higher log number.
    pub highest: u64,
}

/// A job, with the wave that waits for it and the budget that it has taken.
pub(crate) struct Queued {
    pub(crate) wave: WaveId,
    pub(crate) job: Job,
    pub(crate) spent: usize,
}

/// The jobs of slices that move to another core. They must arrive there.
#[must_use]
pub struct SliceJobs(pub(crate) Vec<Queued>);
