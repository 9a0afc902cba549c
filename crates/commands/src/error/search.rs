//! The errors of the commands on indexes. Those of definitions and queries are in the crate `search`.

use super::{fixed, CommandError};

impl From<search::Error> for CommandError {
    fn from(error: search::Error) -> CommandError {
        CommandError::Bytes(error.text().into())
    }
}

impl CommandError {
    /// There is no index of this name. Libraries look for these words.
    pub fn unknown_index() -> CommandError {
        fixed("Unknown index name")
    }

    /// FT.CREATE with the name of an index, or of an alias.
    pub fn index_exists() -> CommandError {
        fixed("Index already exists")
    }

    /// FT.ALIASADD with the name of an alias, or an alias with that of an index.
    pub fn alias_exists() -> CommandError {
        fixed("Alias already exists")
    }

    /// FT.ALIASDEL of what is no alias.
    pub fn unknown_alias() -> CommandError {
        fixed("Alias does not exist")
    }

    /// A node has as many indexes or aliases as it may, or an alias is too long.
    pub fn too_many_indexes() -> CommandError {
        fixed("ERR a node has at most 1024 indexes, and as many aliases of up to 1024 bytes")
    }

    /// A command on indexes in another database than 0.
    pub fn index_outside_of_first_database() -> CommandError {
        fixed("Cannot create index on db != 0")
    }

    /// FT.CREATE in a cluster.
    pub fn index_in_cluster() -> CommandError {
        fixed("ERR Ringslot has no search in cluster mode")
    }

    /// A query has not ended within its TIMEOUT, or within `search-timeout`.
    pub fn query_timeout() -> CommandError {
        fixed("Timeout limit was reached")
    }

    /// The cursor of FT.CURSOR has ended, or is another user's.
    pub fn unknown_cursor() -> CommandError {
        fixed("Cursor not found")
    }

    /// There is no room for another cursor.
    pub fn too_many_cursors() -> CommandError {
        fixed("ERR a node keeps at most 1024 cursors, with 256 MB in all")
    }
}
