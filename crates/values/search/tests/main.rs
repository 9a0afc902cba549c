//! The crate as a node uses it.

// The check of the fuzzer has the support module too.
#![allow(clippy::duplicate_mod)]

mod commands;
mod hybrid;
mod model;
mod mutated;
mod recorded;
mod rounds;
mod support;
mod words;
