//! Tells probes whether a node is alive, and whether it is ready for clients.
//!
//!     ringslot health --connects--> [`socket`]'s thread --asks--> every core: [`Verdict::of`] its facts
//!                     <-- one line --------'
//!
//! 1. A node is alive if all of its cores answer. They do so between the steps of a load or a script, too.
//! 2. A probe needs no password and no certificate, and takes no place among `maxclients`. So the answer has no keys, names
//!    or addresses in it, and the node reads nothing that a probe sends.

pub mod command;
pub mod socket;
mod verdict;

pub use verdict::Verdict;
