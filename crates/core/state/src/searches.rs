//! Search on a node: the definitions that all cores share, and the indexes that each slice has of its own keys.
//!
//! ```text
//!     FT.CREATE --tour--> Definitions --each core's visit--> Indexes <--changed keys-- the keyspace's observer
//!     FT.SEARCH --> Query --an Ask for each active core--> Job, in steps --Told--> Query --> the reply
//! ```
//!
//! Not here: what is in an index, and the language of queries (the crate `search`); how asks reach the cores (`node`).

mod cursors;
mod definitions;
mod held;
mod indexes;
mod job;
pub mod part;
mod query;
mod scope;
pub mod series;
mod things;
mod waves;

pub use cursors::Cursor;
pub use cursors::Cursors;
pub use definitions::{Catalog, Defined, Definitions};
pub use held::Held;
pub use indexes::{IndexStatus, Indexes, LentIndexes, Room, Usage};
pub use job::{Answer, Job, Step};
pub use query::Reading;
pub use query::{Ask, Cancel, Next, Query, Task, Told, Wave};
pub use scope::{Gaps, Scope};
pub use scope::{check_alone, has_all_slots};
pub use things::{Changes, Kind, Meaning, Thing};
pub use waves::Owners;
