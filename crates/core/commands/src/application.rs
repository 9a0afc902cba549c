//! The commands of applications that belong to no type of data: the connection, Pub/Sub, scripts and functions.

pub(crate) mod connection;
pub(crate) mod functions;
pub(crate) mod pubsub;
pub mod scripting;
