//! The table of all commands, and the commands that read this table.
//!
//! COMMAND shows the rows. INFO, LATENCY and CLIENT LIST name the commands that they count or that a client sent last, and EXEC
//! finds the rows of what is queued. The rules of ACL name rows, and BROWSE asks them for other commands.
//! These families stand here so that no other folder needs the assembled table.

mod acl_cmd;
mod browse;
pub mod carried;
pub(crate) mod client;
pub(crate) mod command;
pub(crate) mod info;
pub(crate) mod latency;
pub mod problems;
pub mod revocation;
pub(crate) mod transaction;

use crate::framework::table::Categories;
use crate::framework::{Command, Table};
use crate::{admin, application, data};
use std::sync::LazyLock;

/// The command table, in parts. A command that is in none of them is unknown.
const FAMILIES: &[&[Command]] = &[
    data::string::TABLE,
    data::bitmap::TABLE,
    data::hyperloglog::TABLE,
    data::hash::TABLE,
    data::list::TABLE,
    data::set::TABLE,
    data::sorted_set::TABLE,
    data::stream::TABLE,
    data::geo::TABLE,
    data::array::TABLE,
    data::json::TABLE,
    data::sketch::TABLE,
    data::search::TABLE,
    data::time_series::TABLE,
    data::vector_set::TABLE,
    data::sort::TABLE,
    data::keys::TABLE,
    data::expire::TABLE,
    data::dump::TABLE,
    data::migrate::TABLE,
    data::scan::TABLE,
    browse::TABLE,
    application::pubsub::TABLE,
    admin::monitor::TABLE,
    application::connection::TABLE,
    client::TABLE,
    admin::lolwut::TABLE,
    admin::server::TABLE,
    application::functions::TABLE,
    application::scripting::TABLE,
    info::TABLE,
    admin::config_cmd::TABLE,
    command::TABLE,
    acl_cmd::TABLE,
    admin::debug::TABLE,
    admin::memory::TABLE,
    admin::module::TABLE,
    admin::command_log::TABLE,
    latency::TABLE,
    admin::hot_keys::TABLE,
    admin::big_keys::TABLE,
    admin::stats_history::TABLE,
    admin::persistence::TABLE,
    admin::replication::TABLE,
    admin::cluster::TABLE,
    admin::slot_removal::TABLE,
    transaction::TABLE,
    carried::TABLE,
];

/// The table of all commands that this server has.
pub static TABLE: LazyLock<Table> = LazyLock::new(|| Table::new(FAMILIES));

/// Returns the commands and categories that the rules of users can name. Its indexes are those of the table.
pub fn acl_catalog() -> &'static acl::Catalog {
    static CATALOG: LazyLock<acl::Catalog> = LazyLock::new(|| {
        let entry = |row: &Command| acl::Entry {
            name: row.name,
            categories: row.categories.0,
            subcommands: row.subcommands.len(),
        };
        let categories = Categories::NAMES.iter().map(|(category, name)| (*name, category.0));
        // Stored rules for the user of the nodes name only CLUSTER SYNCSLOTS, and that user needs these commands, too.
        acl::Catalog::new(TABLE.rows().map(entry).collect(), categories.collect())
            .with_companions("cluster|syncslots", &["ft._part", "ft._purge", "ts._part"])
    });
    &CATALOG
}

impl Table {
    /// Returns the table of all commands that this server has. Keep the reference, because each call
    /// costs a test.
    pub fn standard() -> &'static Table {
        &TABLE
    }
}
