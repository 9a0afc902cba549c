//! nodes.conf, and what waits for its saves.

pub mod disk;
pub mod nodes_conf;
