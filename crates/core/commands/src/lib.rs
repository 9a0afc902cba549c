//! The commands: from arguments to reply and effects.
//!
//! There is one file for each published group of commands. Each begins with its part of the command
//! table (arity, keys, flags), from which routing, ACL categories and COMMAND take all facts. A
//! handler sees the keys of the core on which it runs, the session of its client, the time and a
//! source of random numbers. It never sees a connection, a socket or another core. The row says
//! where the command runs ([`Run`]), and `node` brings it there.
//!
//! ```text
//!     bytes -> resp::parse -> Table::find -> node routes -> handler -> node settles -> bytes
//! ```
//!
//! 1. A handler that returns an error has changed nothing, and what it wrote to the reply is undone.
//! 2. A handler states once what it changed ([`Exec::changed`], [`Exec::remove`], [`Exec::log`]). `node` then logs it
//!    and wakes waiting clients.
//!
//! The folders are layers. Each imports only from the lines below its own, and never through the short paths of this file.
//!
//! ```text
//!     catalog                      the table of all commands, and the commands that read it
//!     admin                        commands of operators
//!     data, application            commands on keys; the connection, Pub/Sub and scripts
//!     framework                    rows, the contexts of handlers, their effects
//!     spec                         the texts of commands, and where their keys are
//! ```
//!
//! Not here: sessions, what the cores of a node share, the flags of commands and the texts of errors (the crate `state`).

mod admin;
mod application;
mod catalog;
mod data;
mod framework;
#[cfg(test)]
mod scenario;
mod spec;
#[cfg(test)]
mod testing;

pub use admin::cluster::only_shows_cluster;
pub use admin::persistence::{REWRITE_SCHEDULED, SAVE_SCHEDULED};
pub use admin::slot_export::begin_export;
pub use admin::{debug, monitor};
pub use application::scripting;
pub use catalog::info::{
    add_parked_cores, needs_all_slots, needs_hub, needs_no_counters, report, shows_clients, whole_report,
};
pub use catalog::transaction::Queued;
pub use catalog::{TABLE, acl_catalog, carried, problems, revocation};
pub use data::json::KEEPS_EMPTIED;
pub use data::migrate;
pub use data::put_back::{ReturnedElements, put_back};
pub use framework::further;
pub use framework::{
    ClientRow, Clients, ClusterExec, Command, ControlAction, ControlExec, Effects, Event, Exec, Gathered,
    Happened, Later, NoClients, Now, Onward, RankedKey, Removal, ReplicationAction, ReplicationExec, Row,
    Run, SlotFigures, Steps, Table, ToCount, Told, TypeLimits, Visit, Wait,
};
pub use framework::{blocking, dump, event, exec, joined, later, patch, rights, table};
pub use replication::Product;
pub use resp::write_command;
pub use spec::docs::origin;
