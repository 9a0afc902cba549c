//! HyperLogLogs: they tell how many different elements were seen, in at most 12 KB. Redis reads and writes
//! the same strings.
//!
//! An element's hash picks one of 16384 registers, and the register keeps the longest run of zeros seen
//! ([`pattern`]). Many long runs mean many elements (`estimate.rs`). A value is a header and the
//! registers, in one of two encodings:
//!
//! ```text
//!     0      4          5      8             16
//!     "HYLL" encoding   zeros  cardinality   registers
//!            0 dense           last counted,   dense.rs: 16384 numbers of 6 bits, 12288 bytes
//!            1 sparse          little endian   sparse.rs: runs of equal registers
//!                              top bit: the cardinality is out of date
//! ```
//!
//! 1. The same value may be changed by Redis and by Ringslot in turn. So not only the count is the same
//!    but every byte: where a run is split, which neighbours are merged, and when a sparse value becomes
//!    dense.
//! 2. Any client can SET any bytes. A value is only trusted as far as [`HllRef::of`] has checked it. An
//!    error behind the header is found where it is read, as [`Corrupted`], and then nothing has changed.
//! 3. A dense value is changed in place by a [`dense::Patch`] of two bytes. A sparse one is short, so it
//!    is edited as a whole.

pub mod dense;
mod estimate;
mod self_test;
mod sparse;

pub use self_test::{Fault, self_test};

/// The number of registers.
pub const REGISTERS: usize = 1 << INDEX_BITS;

/// The bits of the hash that pick the register.
const INDEX_BITS: u32 = 14;
/// The longest pattern that the other bits can have.
const LONGEST: usize = 64 - INDEX_BITS as usize + 1;
/// The seed of all HyperLogLogs.
const SEED: u64 = 0xadc8_3b19;

const MAGIC: &[u8] = b"HYLL";
const ENCODING_AT: usize = 4;
const CACHE_AT: usize = 8;
const HEADER: usize = 16;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const DENSE_LEN: usize = HEADER + dense::LEN;

/// The offset of the byte whose top bit says that the cached cardinality is out of date.
pub const STALE_AT: usize = CACHE_AT + 7;
const STALE: u8 = 0x80;

/// How often each value occurs among the registers. A dense register can hold up to 63, though none should
/// be above [`LONGEST`].
type Histogram = [u32; 64];

/// A number for each register: the union of several values, or one value to look at.
pub type Registers = [u8; REGISTERS];

/// The header is right, but the bytes behind it are no HyperLogLog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Corrupted;

/// How registers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Each register has six bits.
    Dense,
    /// Equal registers are stored as runs.
    Sparse,
}

impl Encoding {
    /// Returns the name that PFDEBUG ENCODING answers.
    pub fn name(self) -> &'static str {
        match self {
            Encoding::Dense => "dense",
            Encoding::Sparse => "sparse",
        }
    }
}

/// Returns the register of an element and the length of its pattern: the number of zeros in the remaining
/// hash, from the lowest bit up to the first one, plus one.
pub fn pattern(element: &[u8]) -> (usize, u8) {
    let hash = crate::murmur::hash(element, SEED);
    let rest = hash >> INDEX_BITS | 1 << (LONGEST - 1);
    (hash as usize & (REGISTERS - 1), rest.trailing_zeros() as u8 + 1)
}

/// Returns the cardinality for these registers, none of which is above 63.
pub fn count(registers: &Registers) -> u64 {
    let mut histogram = [0; 64];
    dense::tally(registers, &mut histogram);
    estimate::cardinality(&histogram)
}

/// A value, to be read.
#[derive(Clone, Copy)]
pub struct HllRef<'a> {
    bytes: &'a [u8],
    encoding: Encoding,
}

impl<'a> HllRef<'a> {
    /// Returns the value in a string, if it has the right header and, for a dense value, the right length.
    /// The runs of a sparse value are not checked.
    pub fn of(bytes: &'a [u8]) -> Option<HllRef<'a>> {
        let encoding = match *bytes.get(ENCODING_AT)? {
            DENSE if bytes.len() == DENSE_LEN => Encoding::Dense,
            SPARSE if bytes.len() >= HEADER => Encoding::Sparse,
            _ => return None,
        };
        bytes.starts_with(MAGIC).then_some(HllRef { bytes, encoding })
    }

    /// Returns the whole string.
    pub fn bytes(self) -> &'a [u8] {
        self.bytes
    }

    /// Returns how the registers are stored.
    pub fn encoding(self) -> Encoding {
        self.encoding
    }

    /// Returns the cardinality that was counted last, if the value has not changed since.
    pub fn cached_count(self) -> Option<u64> {
        let cache: [u8; 8] = self.bytes[CACHE_AT..HEADER].try_into().expect("eight bytes");
        (cache[7] & STALE == 0).then(|| u64::from_le_bytes(cache))
    }

    /// Counts the cardinality. Fails if the runs of a sparse value are corrupted.
    pub fn count(self) -> Result<u64, Corrupted> {
        let mut histogram = [0; 64];
        match self.encoding {
            Encoding::Dense => dense::histogram(self.body(), &mut histogram),
            Encoding::Sparse => sparse::histogram(self.body(), &mut histogram)?,
        }
        Ok(estimate::cardinality(&histogram))
    }

    /// Raises `registers` to those of this value. Fails if the runs of a sparse value are corrupted.
    pub fn merge_into(self, registers: &mut Registers) -> Result<(), Corrupted> {
        match self.encoding {
            Encoding::Dense => dense::merge_into(self.body(), registers),
            Encoding::Sparse => sparse::merge_into(self.body(), registers)?,
        }
        Ok(())
    }

    /// Returns the runs of a sparse value in letters: `z` and `Z` are zeros, `v` are values. Returns
    /// `None` for a dense value.
    pub fn decoded(self) -> Option<String> {
        (self.encoding == Encoding::Sparse).then(|| sparse::decoded(self.body()))
    }

    fn body(self) -> &'a [u8] {
        &self.bytes[HEADER..]
    }
}

/// A value, to be changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hll(Vec<u8>);

impl Default for Hll {
    fn default() -> Hll {
        Hll::new()
    }
}

impl Hll {
    /// Makes a value without elements: it is sparse and has one run of zeros.
    pub fn new() -> Hll {
        let mut bytes = vec![0; HEADER];
        bytes[..MAGIC.len()].copy_from_slice(MAGIC);
        bytes[ENCODING_AT] = SPARSE;
        sparse::push_zeros(&mut bytes, REGISTERS);
        Hll(bytes)
    }

    /// Copies a value.
    pub fn copy_of(hll: HllRef<'_>) -> Hll {
        Hll(hll.bytes.to_vec())
    }

    /// Returns the value to be read.
    pub fn as_ref(&self) -> HllRef<'_> {
        let encoding = if self.0[ENCODING_AT] == DENSE { Encoding::Dense } else { Encoding::Sparse };
        HllRef { bytes: &self.0, encoding }
    }

    /// Returns the string to be stored.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }

    /// Adds an element. Returns whether a register was raised, which may change the cardinality. A sparse
    /// value longer than `sparse_max_bytes` becomes dense. Fails if the runs of a sparse value are
    /// corrupted.
    pub fn add(&mut self, element: &[u8], sparse_max_bytes: usize) -> Result<bool, Corrupted> {
        let (register, length) = pattern(element);
        self.raise(register, length, sparse_max_bytes, &mut sparse::Cursor::default())
    }

    /// Raises the registers of the value to those of a union that includes it ([`HllRef::merge_into`]). Fails if the runs of
    /// a sparse value are corrupted.
    pub fn raise_to(&mut self, union: &Registers, sparse_max_bytes: usize) -> Result<(), Corrupted> {
        // The registers come in order, so the search in a sparse value goes on where the last one ended.
        let mut cursor = sparse::Cursor::default();
        for (register, &length) in union.iter().enumerate().filter(|(_, length)| **length > 0) {
            if self.as_ref().encoding == Encoding::Dense {
                break;
            }
            self.raise(register, length, sparse_max_bytes, &mut cursor)?;
        }
        if self.as_ref().encoding == Encoding::Dense {
            dense::write(&mut self.0[HEADER..], union);
        }
        Ok(())
    }

    fn raise(
        &mut self,
        register: usize,
        length: u8,
        sparse_max_bytes: usize,
        cursor: &mut sparse::Cursor,
    ) -> Result<bool, Corrupted> {
        if self.as_ref().encoding == Encoding::Sparse {
            match sparse::raise(&mut self.0, register, length, sparse_max_bytes, cursor)? {
                sparse::Raised::No => return Ok(false),
                sparse::Raised::Yes => {
                    self.forget_count();
                    return Ok(true);
                }
                sparse::Raised::NeedsDense => self.to_dense()?,
            }
        }
        let Some(patch) = dense::raise(&self.0, register, length) else { return Ok(false) };
        self.0[patch.at..patch.at + patch.bytes().len()].copy_from_slice(patch.bytes());
        Ok(true)
    }

    /// Makes the value dense. The cached cardinality stays, because it is the same.
    pub fn to_dense(&mut self) -> Result<(), Corrupted> {
        if self.as_ref().encoding == Encoding::Dense {
            return Ok(());
        }
        let mut registers = [0; REGISTERS];
        self.as_ref().merge_into(&mut registers)?;
        self.0.resize(DENSE_LEN, 0);
        self.0[ENCODING_AT] = DENSE;
        dense::write(&mut self.0[HEADER..], &registers);
        Ok(())
    }

    /// Marks the cached cardinality as out of date.
    pub fn forget_count(&mut self) {
        self.0[STALE_AT] |= STALE;
    }
}

/// Returns the byte at [`STALE_AT`] that marks the cached cardinality as out of date.
pub fn stale_byte(hll: HllRef<'_>) -> u8 {
    hll.bytes[STALE_AT] | STALE
}

/// Returns the offset of the cached cardinality, and the bytes that store this one.
pub fn cache_patch(count: u64) -> (usize, [u8; 8]) {
    (CACHE_AT, count.to_le_bytes())
}

#[cfg(test)]
mod tests;
