//! The keys and values of one core's slots.
//!
//! [`Keyspace`] holds a table of records for each database and slot. [`View`] shows a database as a
//! command sees it at a given time: without the keys that have expired.

mod adaptive;
mod biggest;
mod bulk;
mod chunk;
mod compress;
mod cursor;
mod database;
mod defragment;
mod dropped;
mod edit;
mod entry;
mod evict;
mod expire;
mod garbage;
mod invariants;
mod keyspace;
mod labels;
mod lend;
mod memory;
mod notes;
mod observer;
mod pin;
mod place;
mod record;
#[cfg(not(miri))]
mod region;
mod removed;
mod reuse;
mod sizes;
mod slice;
mod spot;
mod table;
mod tally;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod twin;
mod value;
mod view;
mod volatile;
mod watch;

pub use adaptive::{Misses, SIZES};
pub use biggest::BigKey;
pub use bulk::Bulk;
pub use chunk::has_room;
pub use compress::{Compressed, Source, Stepped, Usage};
pub use compression::{Settings as CompressionSettings, Training};
pub use cursor::Cursor;
pub use edit::{Edit, Stored, WrongType};
pub use entry::Entry;
pub use evict::{Beside, Demand, Evicted, Victims, Worth};
pub use expire::{ExpiryPlace, Gone};
pub use keyspace::{
    Chunk, ExpiredKey, FreeChain, Keyspace, Mark, MemoryUse, Moves, Setup, Stats, Touched, follow_swap,
};
pub use labels::{LabelWalk, Term, Walked};
pub use lend::{LentKeys, LentSlot};
pub use memory::NodeMemory;
pub use notes::{Note, Noted};
pub use observer::Change;
pub use pin::{Pin, Pinned};
pub use place::{Key, Place, are_equal, hash, locate_in};
pub use removed::{Removed, RemovedKey, RemovedTable};
pub use sizes::Sizes;
pub use slice::Slice;
pub use spot::Spot;
pub use table::{prefetch, prefetch_for_write};
pub use tally::KeyCounts;
pub use value::{
    AccessClock, Form, INLINE_MAX, NewValue, OwnedRecord, OwnedValue, Progress, Readable, Replaced, StrRef,
    ValueRef, ValueType,
};
pub use view::{Access, Expired, ExpiryChange, Touch, View};
pub use volatile::PartlyVolatile;
