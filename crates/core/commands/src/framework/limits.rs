//! How large a collection may grow in its compact encoding: the configuration as `datatypes` wants it.
//!
//! `TypeLimits` is made once for each version of the configuration, because every change of a collection reads it.

use config::Config;
use datatypes::{hash, list, set, sorted_set, stream};
use resp::Reply;
use state::error::CommandError;
use state::facts::CoreFacts;

/// The limits of all types.
#[derive(Clone, Copy, Debug)]
pub struct TypeLimits {
    /// Limits of lists.
    pub list: list::Limits,
    /// Limits of sets.
    pub set: set::Limits,
    /// Limits of sorted sets.
    pub sorted_set: sorted_set::Limits,
    /// Limits of hashes.
    pub hash: hash::Limits,
    /// Limits of the nodes of streams.
    pub stream: stream::Limits,
}

impl TypeLimits {
    /// Takes the limits from the configuration of a node whose hash tables use this seed.
    pub fn of(config: &Config, hash_seed: u64) -> TypeLimits {
        let size = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        TypeLimits {
            list: list::Limits { listpack_size: config.list_max_listpack_size(), ..list::Limits::default() },
            set: set::Limits {
                intset_entries: size(config.set_max_intset_entries()),
                listpack_entries: size(config.set_max_listpack_entries()),
                listpack_value: size(config.set_max_listpack_value()),
                hash_seed,
            },
            sorted_set: sorted_set::Limits {
                listpack_entries: size(config.zset_max_listpack_entries()),
                listpack_value: size(config.zset_max_listpack_value()),
                hash_seed,
            },
            hash: hash::Limits {
                listpack_entries: size(config.hash_max_listpack_entries()),
                listpack_value: size(config.hash_max_listpack_value()),
                hash_seed,
            },
            stream: stream::Limits {
                node_bytes: size(config.stream_node_max_bytes()),
                node_entries: config.stream_node_max_entries(),
            },
        }
    }
}

/// The bytes of the shortest string in a reply.
const SHORTEST_ELEMENT: usize = 6;

/// Returns up to which length `reply` may grow for a command that is asked for any number of `elements`. At
/// `client-output-buffer-limit normal` it stops writing, because the client will not read them. Fails if `maxmemory` leaves no room
/// for so many.
pub fn longest_reply(
    config: &Config,
    facts: &CoreFacts,
    reply: &Reply,
    elements: usize,
) -> Result<usize, CommandError> {
    let has_no_room = elements > facts.node.budget.balance().most() as usize / SHORTEST_ELEMENT;
    match config.client_output_buffer_limit().normal.hard_bytes {
        0 if has_no_room && config.maxmemory() != 0 => Err(CommandError::reply_too_long()),
        0 => Ok(usize::MAX),
        limit => Ok(reply.len().saturating_add(usize::try_from(limit).unwrap_or(usize::MAX))),
    }
}
