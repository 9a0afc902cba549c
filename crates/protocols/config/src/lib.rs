//! Configuration: every directive of Redis 8.8 and Valkey 9.1, and a few of our own.
//!
//! This crate reads no file, no clock and no environment: it turns text into values. So it can be fuzzed, and CONFIG
//! SET can be tried on a copy first. The shell reads the files, changes the working directory, binds the ports, and
//! publishes a [`Config`] as an immutable version that the cores read.
//!
//! ```text
//! file, stdin, --options --load.rs--> Config --getters.rs--> the code that follows the configuration
//! CONFIG SET name value  ----set----> Changed, or SetError and nothing has changed
//! CONFIG REWRITE  <--rewrite.rs-- old text of the file
//! ```
//!
//! 1. `table.rs` alone defines names, kinds, bounds and defaults.
//! 2. A [`Config`] (`store.rs`) always has a valid value for each directive. [`Config::set`] changes all the values
//!    that it is given, or none.
//! 3. No input makes this crate panic.
//!
//! Not here: checks that only the machine can answer (whether a port is free, whether a directory exists). The shell
//! tries the value, and reports a failure as [`SetError::Failed`]. What the rules of a user mean is in `acl`.

mod access;
mod announcement;
mod directive;
mod getters;
mod headroom;
mod included;
mod load;
pub mod modules;
mod rewrite;
mod secrets;
mod seeds;
pub mod series;
mod store;
mod table;
mod value;

pub use announcement::{Announcement, Version};
pub use directive::{Check, Directive, Effect, Kind, NumberForm, Special};
pub use getters::{
    Allowed, AppendFsync, EndpointType, IoEngine, LogFormat, LogLevel, LogTimestampFormat, MaxmemoryPolicy,
    OutputLimits, Shutdown, Supervised, TlsAuthClients, TlsUserField, is_about_tls,
};
pub use load::{ConfigFileError, DEFAULTS, Launch, LoadError, Loader, Sources, from_command_line};
pub use secrets::secret_arguments;
pub use store::{Changed, Config, SetContext, SetError};
pub use syntax::{arguments, glob, lines};
pub use table::{Id, TABLE};
pub use value::{BadValue, OutputLimit, SavePoint, Value, events, memory as parse_memory};

#[cfg(test)]
mod tests;
