//! Commands that need another core, several, or all.

pub(crate) mod alone;
pub(crate) mod divide;
pub(crate) mod lease;
pub(crate) mod mixed;
pub(crate) mod order;
mod parking;
pub(crate) mod tour;
pub(crate) mod travel;
