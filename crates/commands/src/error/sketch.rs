//! The errors of the commands on sketches.
