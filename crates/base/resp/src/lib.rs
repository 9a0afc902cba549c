//! RESP, the protocol between clients and this node: it parses requests and writes replies.
//!
//! These are pure functions over bytes. [`parse`] turns the bytes of a connection into a [`Batch`] of commands, which
//! refers to those bytes. The handler of a command gets its arguments as [`Args`] and writes the answer to a [`Reply`],
//! which knows whether the client uses RESP2 or RESP3.
//!
//! ```text
//!     bytes --parse--> Batch --args(i)--> Args --handler--> Reply --take--> Segments --> socket
//! ```
//!
//! Where this program is the client, [`ResponseReader`] reads the replies of the other server.
//!
//! Not here: what commands do, and their error texts (`commands`); the buffers for receiving and sending, which the
//! caller has.

mod args;
mod integer;
mod login;
mod reply;
mod request;
mod response;

pub use args::{Arg, Args, ArgsIter, Batch, CommandFrame, OwnedBatch};
pub use integer::{IntegerText, format_integer, parse_integer};
pub use login::{Login, refusal_of_login};
pub use reply::{Deferred, Mark, Protocol, Reply, SPLICE_FROM, Segments, Splice};
pub use request::{
    Limits, MAX_OFFSET, Partial, Progress, ProtocolError, State, for_each_command, parse, write_bulk,
    write_command,
};
pub use response::{BadResponse, Response, ResponseReader, read_response};
