//! Search: indexes over hashes and JSON documents, and the queries of FT.SEARCH, FT.AGGREGATE and FT.HYBRID, without keys, cores or time.
//!
//! ```text
//!     FT.CREATE --> Definition --> an Index for each slice <-- update, remove: the keys that have changed
//!                       |               |
//!     FT.SEARCH ---> Request --> Answer --a Round--> a Run on each core, in steps --Parts--> Answer --> reply
//!
//!     definition   text   index        what is indexed, how text becomes words, and where they are kept
//!     query   request   pipeline       the query language, the options of the commands, and the stages of an aggregation
//!     run   part   answer   info   wire   finding and scoring, merging and replying, FT.INFO, and bytes for other nodes
//! ```
//!
//! 1. Arguments begin behind the name of the command, with the name of the index.
//! 2. An index has document numbers and key names. What a reply has of a value is read through [`Documents`].
//! 3. An exact answer does not depend on how the documents are spread over indexes: statistics are summed, and keys break ties.
//! 4. Work is counted in units of about 50 ns. [`STEP`] of them are a step.
//!
//! Not here: which keys have changed, the names of indexes and their aliases, cursors by number, and the clock for TIMEOUT.

mod answer;
mod arguments;
mod content;
mod definition;
mod error;
mod index;
mod info;
mod limits;
mod part;
mod pipeline;
mod query;
mod request;
mod run;
mod text;
mod value;
mod wire;

pub use answer::{Answer, Need, PAGE_ROWS};
pub use content::{Content, Documents};
pub use definition::{Definition, Source};
pub use error::Error;
pub use index::Index;
pub use info::{CursorCounts, Figures, InfoOptions, Status, write_info};
pub use part::{Part, Round, Window};
pub use request::{CursorOptions, Hybrid, Request};
pub use run::{Corpus, Run, Statistics};

/// The server whose clients a reply is for. It decides their form and the defaults of a command, and never what a stored definition means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Family {
    /// Redis, which answers with maps and sets in RESP3.
    #[default]
    Redis,
    /// valkey-search, which answers with arrays in both protocols.
    Valkey,
}

/// So many bytes are copied for one unit of work.
const BYTES_A_UNIT: usize = 128;

/// The budget for which a step takes about a millisecond.
pub const STEP: usize = 20_000;
