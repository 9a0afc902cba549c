//! Small languages of Redis that commands, configuration files and ACL rules share: glob patterns, lines of quoted
//! arguments, files of such lines, and the names of nodes.

pub mod arguments;
pub mod glob;
pub mod lines;
pub mod names;
