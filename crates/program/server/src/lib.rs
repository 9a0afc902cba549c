//! The parts of the `ringslot` program. They are a library so that the simulator can run them, too.
//!
//! ```text
//!     cli            reads the command line and starts what it asks for
//!     start          makes a running node of a configuration: files, sockets, threads; and ends it
//!     data_directory enters `dir`, unless a service would then run without its data
//!     listening      opens the sockets to which clients connect
//!     encryption     has the certificates in force, for all threads
//!     supervision    tells systemd or upstart about the state of the node
//!     health         is `ringslot health`, and the node's answer to it
//!     admin_port     answers HTTP: metrics, probes and the console
//!     assembly       starts the executors and cores of a node, and joins them by mailboxes
//!     core           runs one data core: the pure `node::Core` in the loop of its thread
//!     control        runs beside the cores: the cluster bus, configuration, the log, replication, storage, MIGRATE
//!     messages       has the messages between the cores and the parts of the control plane
//!     logging        writes the log on a thread of its own
//!     config_check   is `ringslot check` of a configuration file
//!     doctor_report  reports what the machine lacks to run a node
//!     local_cluster  is `ringslot cluster`: several nodes on one machine
//! ```
//!
//! Decisions are made in `node`, in the crates below it, and in a few pure modules of `control`. The rest of this crate joins
//! them to threads, files and a terminal.

mod admin_port;
pub mod assembly;
pub mod cli;
mod config_check;
mod control;
pub mod core;
mod data_directory;
mod doctor_report;
pub mod encryption;
mod health;
mod listening;
mod local_cluster;
mod logging;
mod messages;
mod panics;
mod start;
mod supervision;
