//! What the flow control of all cores shares.

pub mod budget;
