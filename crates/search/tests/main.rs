//! The crate as a node uses it.

mod commands;
mod model;
mod recorded;
mod support;
