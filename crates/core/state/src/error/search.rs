//! The errors of the commands on indexes. Those of definitions and queries are in the crate `search`.

use super::{CommandError, first_bytes, fixed};
use search::Family;

/// Returns an error with the beginning of a name, as one line.
fn about_index(before: &str, name: &[u8], behind: &str) -> CommandError {
    let name = String::from_utf8_lossy(first_bytes(name, 256)).replace(char::is_control, " ");
    CommandError::Bytes(format!("{before}{name}{behind}").into())
}

impl From<search::Error> for CommandError {
    fn from(error: search::Error) -> CommandError {
        CommandError::Bytes(error.text().into())
    }
}

impl CommandError {
    /// There is no index of this name. The libraries of each family look for its words.
    pub fn unknown_index(family: Family, name: &[u8]) -> CommandError {
        match family {
            Family::Redis => fixed("Unknown index name"),
            Family::Valkey => about_index("Index with name '", name, "' not found in database 0"),
        }
    }

    /// FT.CREATE with the name of an index, or of an alias.
    pub fn index_exists(family: Family, name: &[u8]) -> CommandError {
        match family {
            Family::Redis => fixed("Index already exists"),
            Family::Valkey => about_index("Index ", name, " in database 0 already exists."),
        }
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

    /// A query needs an index whose build is paused.
    pub fn index_lacks_memory() -> CommandError {
        fixed(
            "OOM the index is incomplete, because it does not fit into 'maxmemory'. Raise the limit, delete keys, or drop the index",
        )
    }

    /// A command on indexes in another database than 0.
    pub fn index_outside_of_first_database() -> CommandError {
        fixed("Cannot create index on db != 0")
    }

    /// A query in a transaction or a script, on a node that does not serve all slots.
    pub fn query_needs_other_shards() -> CommandError {
        fixed("ERR a transaction or a script can search only on a primary that serves all slots")
    }

    /// A client at the cluster port of a node with a plain port has used `what`, which works only with a single shard.
    pub fn needs_one_shard(what: &str) -> CommandError {
        CommandError::Bytes(
            format!("ERR only the plain port allows {what}, because that fails with several shards").into(),
        )
    }

    /// Some slots of a cluster have no answer to a query.
    pub fn shard_missing(why: &str) -> CommandError {
        CommandError::Bytes(format!("CLUSTERDOWN The query lacks a shard: {why}").into())
    }

    /// A node will not give its part of a query, for a reason that lasts.
    pub fn shard_refuses(node: cluster::NodeId, why: &str) -> CommandError {
        // The error for an unknown command goes on with its arguments, which are not text.
        let why = why.split(", with args").next().unwrap_or(why);
        let text = format!(
            "ERR node {node} refuses its part of the query. It needs a version that has this query, and to let masteruser and masterauth in with +ft._part +ft._purge ~*: {why}"
        );
        CommandError::Bytes(text.into())
    }

    /// Another node asks for an index that this one lacks, or defines otherwise.
    pub fn other_definition() -> CommandError {
        fixed("TRYAGAIN it does not have this definition of the index")
    }

    /// The arguments of FT._PART or FT._PURGE cannot be read.
    pub fn unknown_order() -> CommandError {
        fixed("ERR this version cannot read the request")
    }

    /// A node's part of a query is too large for the link.
    pub fn part_too_large() -> CommandError {
        fixed("ERR the part of a shard in the result has more than 60 MB")
    }

    /// Too many keys would have to be told apart between the two ends of a move.
    pub fn too_many_moving_matches() -> CommandError {
        fixed("TRYAGAIN The query has more than 100000 candidates in slots that move key by key")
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
