//! The subcommands of CLUSTER.

pub mod listing;
pub mod resharding;
pub mod verbs;
pub mod views;
