//! Reading a hash, whose fields may have expiry times.
//!
//! ```text
//!     simple           n  { field value }*                         or a blob of the same
//!     expiring         earliest 8  n  { t field value }*           expires at earliest + t - 1, or never if t is 0
//!     expiring, blob   earliest 8  listpack of field, value, time  never expires if the time is 0
//!     drafts           the same without the earliest; t is the time
//!     Valkey's         n  { field value time 8 }*                  never expires if the time is -1
//! ```
//!
//! 1. Fields that have expired are read as well, because only the caller knows the time.

use crate::blob;
use crate::decode::{from_ziplist, not_zero, push};
use crate::read::Reader;
use crate::value::kind;
use crate::zipmap;
use crate::{Corrupt, Limits};
use datatypes::hash::{Hash, LATEST_EXPIRY, SetExpiry};
use datatypes::listpack;

/// A time at which no field has expired.
pub(crate) const NEVER_EXPIRED: u64 = 0;

/// The state of reading a hash field by field.
pub(crate) struct HashDecoder {
    hash: Hash,
    left: u64,
    times: Times,
}

/// How the expiry time of a field is written.
#[derive(Clone, Copy)]
enum Times {
    Absent,
    Simple,
    /// The time stands behind the value.
    Behind,
    /// The time since this earliest time, plus one.
    SinceEarliest(u64),
}

impl HashDecoder {
    /// Reads the bytes before the first field.
    pub(crate) fn start(kind: u8, input: &mut Reader<'_>) -> Result<HashDecoder, Corrupt> {
        let times = match kind {
            kind::HASH_EXPIRING => Times::SinceEarliest(earliest(input)?),
            kind::HASH_EXPIRING_DRAFT => Times::Simple,
            kind::HASH_OF_VALKEY => Times::Behind,
            _ => Times::Absent,
        };
        Ok(HashDecoder { hash: Hash::new(), left: not_zero(input.length()?)?, times })
    }

    /// Reads a field. Returns the hash if there are no more.
    pub(crate) fn advance(
        &mut self,
        input: &mut Reader<'_>,
        limits: &Limits,
    ) -> Result<Option<Hash>, Corrupt> {
        if self.left == 0 {
            return Ok(Some(std::mem::take(&mut self.hash)));
        }
        let expiry = self.times.read(input)?;
        let field = input.string()?;
        let value = input.string()?;
        let expiry = if let Times::Behind = self.times { behind(input)? } else { expiry };
        if self.hash.is_empty() {
            choose_encoding(&mut self.hash, &field, usize::try_from(self.left).unwrap_or(usize::MAX), limits);
        }
        set(&mut self.hash, &field, &value, expiry, limits)?;
        self.left -= 1;
        Ok(None)
    }
}

impl Times {
    /// Reads the expiry time of one field, if it has one.
    fn read(self, input: &mut Reader<'_>) -> Result<Option<u64>, Corrupt> {
        let time = match self {
            Times::Absent | Times::Behind => return Ok(None),
            Times::Simple => Some(input.length()?).filter(|&time| time != 0),
            Times::SinceEarliest(earliest) => match input.length()?.checked_sub(1) {
                None => None,
                Some(more) => {
                    Some(earliest.checked_add(more).filter(|&time| time != 0).ok_or(Corrupt::Expiry)?)
                }
            },
        };
        Ok(time.map(|time| time.min(LATEST_EXPIRY)))
    }
}

/// Reads a hash that is one blob.
pub(crate) fn hash_of_blob(kind: u8, input: &mut Reader<'_>, limits: &Limits) -> Result<Hash, Corrupt> {
    if kind == kind::HASH_EXPIRING_LISTPACK {
        earliest(input)?;
    }
    let bytes = match kind {
        kind::HASH_ZIPMAP | kind::HASH_ZIPLIST => input.string()?,
        _ => input.listpack()?,
    };
    let mut longest = 0;
    let hash = match kind {
        kind::HASH_EXPIRING_LISTPACK | kind::HASH_EXPIRING_LISTPACK_DRAFT => {
            blob::expiring_fields(&bytes)?;
            Hash::ListpackEx(bytes.into_owned())
        }
        kind::HASH_ZIPLIST => pairs(from_ziplist(&bytes)?)?,
        kind::HASH_ZIPMAP => {
            let mut pack = listpack::create();
            zipmap::read(&bytes, |field, value| {
                longest = longest.max(field.len()).max(value.len());
                push(&mut pack, field)?;
                push(&mut pack, value)
            })?;
            pairs(pack)?
        }
        _ => pairs(bytes.into_owned())?,
    };
    // As in Redis, the lengths of strings are only checked where they must be read anyway.
    if hash.len() > limits.hash.listpack_entries || longest > limits.hash.listpack_value {
        return enlarged(&hash, limits);
    }
    Ok(hash)
}

fn pairs(bytes: Vec<u8>) -> Result<Hash, Corrupt> {
    blob::fields(&bytes)?;
    Ok(Hash::Listpack(bytes))
}

/// Returns a hash with the same fields that is not a listpack.
fn enlarged(hash: &Hash, limits: &Limits) -> Result<Hash, Corrupt> {
    let mut large = Hash::new();
    for entry in hash.as_ref().entries() {
        let (field, value) = (entry.field.to_bytes(), entry.value.to_bytes());
        if large.is_empty() {
            choose_encoding(&mut large, &field, usize::MAX, limits);
        }
        set(&mut large, &field, &value, entry.expiry, limits)?;
    }
    Ok(large)
}

/// Lets an empty hash choose its encoding for this many fields. `field` is one of them.
pub(crate) fn choose_encoding(hash: &mut Hash, field: &[u8], count: usize, limits: &Limits) {
    // More fields than this make no difference.
    let count = count.min(limits.hash.listpack_entries.saturating_add(1)).saturating_mul(2);
    hash.prepare_for(std::iter::repeat_n(field, count), &limits.hash);
}

/// Adds a field, which must be new.
pub(crate) fn set(
    hash: &mut Hash,
    field: &[u8],
    value: &[u8],
    expiry: Option<u64>,
    limits: &Limits,
) -> Result<(), Corrupt> {
    let expiry = expiry.map_or(SetExpiry::End, SetExpiry::At);
    if hash.set(field, value, expiry, NEVER_EXPIRED, &limits.hash) { Ok(()) } else { Err(Corrupt::Duplicate) }
}

/// Reads a time that stands behind a value.
fn behind(input: &mut Reader<'_>) -> Result<Option<u64>, Corrupt> {
    match input.milliseconds()? {
        -1 => Ok(None),
        time => match u64::try_from(time) {
            // Our hashes have no time 0.
            Ok(time) => Ok(Some(time.clamp(1, LATEST_EXPIRY))),
            Err(_) => Err(Corrupt::Expiry),
        },
    }
}

/// Reads the earliest of the expiry times in a value.
pub(crate) fn earliest(input: &mut Reader<'_>) -> Result<u64, Corrupt> {
    u64::try_from(input.milliseconds()?).map_err(|_| Corrupt::Expiry)
}
