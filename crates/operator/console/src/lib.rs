//! The console: a page that shows a whole cluster, and the figures behind it.
//!
//! ```text
//!     page --GET api/...--> server --questions--> this node, and the others by their client ports
//!       ^                     |                                 |
//!       '------- JSON --------'<--------- this crate <--- replies
//! ```
//!
//! Each subject of the page has a module that names the commands to send to a node, and makes figures of the replies:
//! [`nodes`], [`history`], [`slots`], [`keys`], [`browser`], [`clients`] and [`directives`]. [`service`], [`rates`],
//! [`advice`] and [`timeline`] draw conclusions from the nodes. [`page`] has the files of the page, and [`summary`] the
//! output of `ringslot status`.
//!
//! 1. Replies may be anything. What cannot be read is left out or reported as a [`Gap`], and never causes a panic.
//! 2. Text that users have stored passes `text::printable`. The page puts it into text nodes only.
//!
//! Not here: sockets, clocks, users and caches (`server`).

pub mod advice;
pub mod browser;
pub mod clients;
pub mod directives;
mod figures;
pub mod history;
mod info;
pub mod keys;
pub mod nodes;
pub mod page;
pub mod rates;
mod replies;
pub mod service;
pub mod slots;
mod standby;
mod standing;
mod stops;
pub mod summary;
#[cfg(test)]
mod testing;
pub mod text;
pub mod timeline;
mod waits;

pub use replies::{Answer, Call, Command, Gap, call};
