//! The data of all cores as one stream, and back: what travels between the cores of this node and other nodes.
//!
//! ```text
//!     a primary's stream       --applier::Applier-> errands, core by core
//!     a primary's keys, a file --load::Loader-----> parts, core by core
//!     snapshots of all cores   --joiner::Joiner---> one run of entries --FileWriter--> a file
//!     snapshots and the stream --foreign::Filter--> a replica that runs Redis or Valkey
//! ```
//!
//! This runs on the control plane, beside the links; the cores know nothing of it. Pure: bytes and messages in, bytes and
//! messages out.

pub mod applier;
mod facts;
mod file_reader;
mod file_writer;
pub mod foreign;
pub mod imports;
pub mod joiner;
mod lanes;
pub mod load;
pub mod slot_reader;

pub use file_writer::FileWriter;
