//! Nearest neighbours of vectors, without keys, clients or time.
//!
//! ```text
//!     store       the vectors of a search index, by document number: exact, or with a graph
//!     space       element types and metrics of such an index
//!     set         Redis's vector sets, a further type
//!     filter      the expressions of VSIM's FILTER
//!     graph       HNSW with real removal
//!     distance    the inner loops, with the vector instructions of the processor
//!     rows        an array in chunks, so that growing never copies much
//! ```

mod distance;
pub mod filter;
mod graph;
mod random;
mod rows;
pub mod set;
mod space;
mod store;

pub use space::{BadVector, Element, Metric, Space, Vector};
pub use store::{Best, Hit, Hnsw, Store};
