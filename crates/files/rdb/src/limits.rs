//! The limits of the node that reads a value.

use datatypes::{hash, list, set, sorted_set};

/// The longest string that a node loads from a snapshot. Its own `proto-max-bulk-len` is no bound for what the primary has.
pub const MAX_STRING: usize = u32::MAX as usize;

/// The longest string if the configuration does not set one (`proto-max-bulk-len`).
const STRING_BYTES: usize = 512 << 20;

/// The sizes at which values change their encoding, and the size at which strings are refused.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The limits of lists.
    pub list: list::Limits,
    /// The limits of sets.
    pub set: set::Limits,
    /// The limits of hashes.
    pub hash: hash::Limits,
    /// The limits of sorted sets.
    pub sorted_set: sorted_set::Limits,
    /// Longer strings and blobs are refused.
    pub string_bytes: usize,
    /// Whether a payload may have zeros in place of its checksum, as Redis 8 sends it in an atomic slot migration.
    pub checksum_is_optional: bool,
    /// Whether the nodes of lists are compressed as they come. A list may be larger than the memory without that.
    pub compresses_lists: bool,
    /// The same for streams.
    pub compresses_streams: bool,
    /// So many bytes of such a value stay uncompressed all the same.
    pub uncompressed_bytes: usize,
}

impl Limits {
    /// Returns the default limits. `hash_seed` is the seed of hash tables.
    pub fn with_seed(hash_seed: u64) -> Limits {
        Limits {
            list: list::Limits::default(),
            set: set::Limits::with_seed(hash_seed),
            hash: hash::Limits::with_seed(hash_seed),
            sorted_set: sorted_set::Limits::with_seed(hash_seed),
            string_bytes: STRING_BYTES,
            checksum_is_optional: false,
            compresses_lists: false,
            compresses_streams: false,
            uncompressed_bytes: 0,
        }
    }
}
