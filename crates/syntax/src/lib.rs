//! Two small languages of Redis that commands, configuration files and ACL rules share: glob patterns, and lines of quoted
//! arguments.

pub mod arguments;
pub mod glob;
