//! The changes of the source: how they are received, kept and replayed.

mod expiries;
mod feed;
mod meaning;
mod replay;
mod spool;
mod stream;

pub use expiries::Expiries;
pub use feed::{Feed, Start, Wish};
pub use replay::{Reach, Replay, Seen};
pub use spool::Room;
pub use stream::Stream;
