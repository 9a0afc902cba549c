//! Values that are too large to be read in one go (rule R13): for a snapshot, DUMP or MIGRATE. Writes of their keys wait meanwhile.

pub(crate) mod needs;
pub(crate) mod prepare;

pub(crate) mod busy;
pub(crate) mod huge_slots;
pub(crate) mod jobs;
pub(crate) mod migrate;
