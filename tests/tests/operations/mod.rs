//! What operators set and see.

mod admin_port;
mod changes_under_load;
mod command_logs;
mod config_check;
mod config_cluster;
mod configuration;
mod console;
mod console_browser;
mod health;
mod hot_and_big;
mod init;
mod operators;
mod slow;
mod status;
mod stops;
pub mod tool_names;
