//! The primaries of the source or of the target, and the way to send them commands.

mod hosts;
mod info;
mod listing;
mod pipeline;
mod side;
mod url;

pub use info::Info;
pub use listing::Listing;
pub use pipeline::Pipeline;
pub use side::{Changes, Node, Purpose, Side};
pub use url::Url;
