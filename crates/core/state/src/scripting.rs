//! The scripts and the libraries of functions that all cores share. The crate `script` runs them.

pub mod functions;
pub mod leftovers;
pub mod scripts;

pub use leftovers::Leftovers;
pub use scripts::{ScriptName, Scripts, script_name};
