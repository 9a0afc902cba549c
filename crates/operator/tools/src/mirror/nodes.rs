//! The primaries of the source or of the target, and the connections to them.

mod hosts;
mod info;
mod listing;
mod side;
mod url;

pub use info::Info;
pub use listing::Listing;
pub use side::{Changes, Node, Purpose, SOURCE, Side, TARGET};
pub use url::Url;
