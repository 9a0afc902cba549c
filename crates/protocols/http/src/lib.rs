//! As much of HTTP/1.1 as the admin port needs: GET and HEAD, without a body. `httparse` reads the syntax.
//!
//! ```text
//!     bytes --> Reader --> Request --> guard --> (the server's routes) --> Response --> bytes
//! ```
//!
//! 1. The bytes may be anything. They are read or refused, within a bound on memory and on work.
//! 2. No response repeats a part of its request, and no header has text from outside.
//!
//! Not here: sockets, time, users, and what the paths mean.

mod guard;
mod request;
mod response;
mod roster;

pub use guard::guard;
pub use request::{Login, Reader, Request};
pub use response::{Response, Status};
pub use roster::Roster;
