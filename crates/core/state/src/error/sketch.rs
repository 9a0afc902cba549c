//! The errors of the commands on sketches. A text is that of Redis where its documentation or the tests of clients show it.

use super::{CommandError, fixed};
use sketches::Refused;
use sketches::chunks::BadChunk;

impl From<Refused> for CommandError {
    fn from(refused: Refused) -> CommandError {
        match refused {
            Refused::TooLarge => fixed("ERR the sketch would need an array of more than 512 MB"),
            Refused::NoMemory => CommandError::NoMemory,
            Refused::Full => fixed("ERR filter is full"),
            Refused::Overflow => fixed("ERR a count of the sketch would overflow"),
        }
    }
}

impl From<BadChunk> for CommandError {
    fn from(bad: BadChunk) -> CommandError {
        match bad {
            BadChunk::Foreign => fixed(
                "ERR the chunk is not from Ringslot's SCANDUMP of this type. Chunks of Redis cannot be loaded",
            ),
            BadChunk::Broken => fixed("ERR the chunk is damaged, or does not fit its iterator or the filter"),
            BadChunk::Refused(refused) => refused.into(),
        }
    }
}

impl CommandError {
    /// There is no filter under the key.
    pub fn no_filter() -> CommandError {
        fixed("ERR not found")
    }

    /// RESERVE finds a filter under the key.
    pub fn filter_exists() -> CommandError {
        fixed("ERR item exists")
    }

    /// The error rate of a Bloom filter is no number, or out of range.
    pub fn bad_error_rate() -> CommandError {
        fixed("ERR error rate must be at least 1e-60 and below 1")
    }

    /// The capacity of a filter is no positive integer.
    pub fn bad_capacity() -> CommandError {
        fixed("ERR capacity must be a positive integer")
    }

    /// The expansion of a filter is no integer, or out of range.
    pub fn bad_expansion() -> CommandError {
        fixed("ERR expansion must be from 0 to 32768")
    }

    /// BF.RESERVE has both NONSCALING and EXPANSION.
    pub fn fixed_bloom_with_expansion() -> CommandError {
        fixed("ERR nonscaling filters cannot expand")
    }

    /// A Bloom filter that does not scale has its capacity.
    pub fn fixed_bloom_is_full() -> CommandError {
        fixed("ERR non scaling filter is full")
    }

    /// BUCKETSIZE is no integer, or out of range.
    pub fn bad_bucket_size() -> CommandError {
        fixed("ERR BUCKETSIZE must be from 1 to 255")
    }

    /// MAXITERATIONS is no integer, or out of range.
    pub fn bad_iterations() -> CommandError {
        fixed("ERR MAXITERATIONS must be from 1 to 65535")
    }

    /// A Cuckoo filter would have fewer than two buckets.
    pub fn too_few_buckets() -> CommandError {
        fixed("ERR capacity must be at least twice the bucket size")
    }

    /// A Cuckoo filter has no place for an item, and may not grow.
    pub fn cuckoo_is_full() -> CommandError {
        fixed("Filter is full")
    }

    /// CF.DEL or CF.COMPACT finds no key.
    pub fn no_cuckoo_to_change() -> CommandError {
        fixed("Not found")
    }

    /// There is no Count-Min sketch under a key.
    pub fn no_count_min() -> CommandError {
        fixed("CMS: key does not exist")
    }

    /// CMS.INITBYDIM or CMS.INITBYPROB finds a sketch under the key.
    pub fn count_min_exists() -> CommandError {
        fixed("CMS: key already exists")
    }

    /// The width or the depth is no integer, or out of range.
    pub fn bad_count_min_size() -> CommandError {
        fixed("CMS: width must be positive, and depth from 1 to 256")
    }

    /// An argument of CMS.INITBYPROB is no number, or out of range.
    pub fn bad_count_min_probability() -> CommandError {
        fixed("CMS: error and probability must be between 0 and 1")
    }

    /// An increment of CMS.INCRBY is no integer, or negative.
    pub fn bad_count_min_increment() -> CommandError {
        fixed("CMS: increment must be an integer that is not negative")
    }

    /// The count of an item has reached the highest value of a counter.
    pub fn count_overflow() -> CommandError {
        fixed("CMS: INCRBY overflow")
    }

    /// The sketches of CMS.MERGE have different dimensions.
    pub fn count_min_sizes_differ() -> CommandError {
        fixed("CMS: width/depth is not equal")
    }

    /// There is no Top-K sketch under the key.
    pub fn no_top_k() -> CommandError {
        fixed("TopK: key does not exist")
    }

    /// TOPK.RESERVE finds a sketch under the key.
    pub fn top_k_exists() -> CommandError {
        fixed("TopK: key already exists")
    }

    /// A dimension of TOPK.RESERVE is no integer, or out of range.
    pub fn bad_top_k_size() -> CommandError {
        fixed("TopK: k must be from 1 to 100000, width positive, and depth from 1 to 256")
    }

    /// The decay is no number, or out of range.
    pub fn bad_decay() -> CommandError {
        fixed("TopK: decay must be above 0 and at most 1")
    }

    /// An increment of TOPK.INCRBY is no integer, or out of range.
    pub fn bad_top_k_increment() -> CommandError {
        fixed("TopK: increment must be an integer from 0 to 100000")
    }

    /// There is no t-digest under a key.
    pub fn no_t_digest() -> CommandError {
        fixed("ERR T-Digest: key does not exist")
    }

    /// TDIGEST.CREATE finds a digest under the key.
    pub fn t_digest_exists() -> CommandError {
        fixed("ERR T-Digest: key already exists")
    }

    /// The compression is no integer, or out of range.
    pub fn bad_compression() -> CommandError {
        fixed("ERR T-Digest: compression must be an integer from 1 to 10000")
    }

    /// A value is no number, or one that is to be added is infinite.
    pub fn bad_observation() -> CommandError {
        fixed("ERR T-Digest: error parsing val parameter")
    }

    /// A quantile is no number, or out of range.
    pub fn bad_quantile() -> CommandError {
        fixed("ERR T-Digest: quantile must be from 0 to 1")
    }

    /// A rank is no integer, or negative.
    pub fn bad_rank() -> CommandError {
        fixed("ERR T-Digest: rank must be an integer that is not negative")
    }

    /// The low quantile of TDIGEST.TRIMMED_MEAN is not below the high one.
    pub fn cuts_out_of_order() -> CommandError {
        fixed("ERR T-Digest: the low cut must be below the high cut")
    }
}
