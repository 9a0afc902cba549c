//! The integration tests of this package. They are one program, so that they are linked once.

#[path = "../../node/tests/harness/mod.rs"]
mod harness;

mod apply;
mod load;
mod prefixes;
mod rare_commands;
mod snapshot;
