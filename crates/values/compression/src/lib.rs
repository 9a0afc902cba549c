//! Compression of values in memory: the codec, its dictionaries, and the policy that says which values stay uncompressed.
//!
//! ```text
//!     codec      bytes to zstd frames and back
//!     shelf      the dictionaries that values refer to, by a number of four bits
//!     learner    when a new dictionary is due, and the samples for it
//!     train      makes a dictionary from samples, without what only few of them have
//!     policy     what becomes of a value, by the next three
//!     heat       what the value has lately cost
//!     room       how much memory the node has left
//!     budget     how much time the core has left
//! ```
//!
//! Nothing here is ever saved or sent, so there is no format to keep. Not here: records and the walk over them (`keyspace`),
//! and the nodes of lists and streams (`datatypes`).

mod budget;
mod codec;
mod heat;
mod learner;
mod policy;
mod room;
mod shelf;
mod time;
mod train;

pub use budget::Budget;
pub use codec::{Compressor, Effort, LONGEST, SHORTEST, decompress, decompression_ns};
pub use heat::Heat;
pub use learner::{Learner, Sampling, Training, Urgency};
pub use policy::{Policy, Seen, Settings, State, Verdict};
pub use room::{AtLimit, Room};
pub use shelf::{Dictionary, DictionaryId, Shelf};
pub use time::{estimated_ns, measure_with, spent_ns};

/// Sums over compressed values, or parts of values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Savings {
    /// The bytes that they would take without compression.
    pub uncompressed: i64,
    /// The bytes that they take.
    pub stored: i64,
}

impl Savings {
    /// Returns the savings of one value.
    #[inline]
    pub fn of(uncompressed: usize, stored: usize) -> Savings {
        Savings { uncompressed: uncompressed as i64, stored: stored as i64 }
    }

    /// Returns how many bytes are saved.
    #[inline]
    pub fn saved(self) -> usize {
        (self.uncompressed - self.stored).max(0) as usize
    }
}

impl std::ops::Add for Savings {
    type Output = Savings;

    #[inline]
    fn add(self, other: Savings) -> Savings {
        Savings { uncompressed: self.uncompressed + other.uncompressed, stored: self.stored + other.stored }
    }
}

impl std::ops::Sub for Savings {
    type Output = Savings;

    #[inline]
    fn sub(self, other: Savings) -> Savings {
        Savings { uncompressed: self.uncompressed - other.uncompressed, stored: self.stored - other.stored }
    }
}

#[cfg(test)]
pub(crate) mod samples {
    /// Returns bytes that do not compress.
    pub fn random(seed: u64, len: usize) -> Vec<u8> {
        (0..len as u64).map(|at| crate::learner::mix(seed << 32 | at) as u8).collect()
    }

    /// Returns a token of 32 hexadecimal digits.
    pub fn token(seed: u64) -> String {
        random(seed, 16).iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// Returns a session with a token of its own.
    pub fn session(seed: u64) -> Vec<u8> {
        let cookie = r#""cookie":{"originalMaxAge":86400000,"secure":true,"httpOnly":true,"path":"/"}"#;
        format!(r#"{{{cookie},"csrfSecret":"{}","passport":{{"user":{seed}}}}}"#, token(seed)).into_bytes()
    }
}
