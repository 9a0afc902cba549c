//! The buffers into which a core parses commands.

use engine::Found;

/// The commands of one connection that run together. It is kept from turn to turn, so that parsing allocates nothing.
#[derive(Default)]
pub(crate) struct Scratch {
    pub batch: resp::Batch,
    /// The row and the first key of each command.
    pub found: Vec<Found>,
    /// The commands whose first key is another than that of the command before.
    pub runs: Vec<usize>,
}
