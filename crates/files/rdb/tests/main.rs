//! The integration tests of this package. They are one program, so that they are linked once.

#[path = "support/faults.rs"]
mod faults;
mod support;

mod file;
mod mutated;
mod newer;
mod rare_forms;
mod redis;
mod round_trip;
mod samples;
mod series;
mod vectors;
