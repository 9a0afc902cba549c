//! Small languages of Redis that commands, configuration files and ACL rules share: glob patterns, lines of quoted
//! arguments, and files of such lines.

pub mod arguments;
pub mod glob;
pub mod lines;
