//! What newer servers store and this one does not have. Such a value is refused by its name.

use crate::module::Assembly;
use crate::read::Reader;
use crate::value::kind;
use crate::{Corrupt, ModuleId};
use std::fmt;

/// Something that this server does not have. Displayed, it is the part of a sentence that follows "the key".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// The value belongs to a module that is not built in, or has a version of its format that is not known.
    Module(ModuleId),
    /// The value has a type that is here, in a variant whose hash or layout is not known. The text names it.
    Unconfirmed(&'static str),
    /// The value is a path hash of Valkey 9.2.
    PathHash,
    /// The value is a set of Redis 8.12 with a member that expires.
    ExpiringMembers,
    /// The value is a bitmap of Redis 8.12 that is no string.
    Bitmap,
    /// The value is the state of a rate limit (GCRA) of Redis 8.12.
    RateLimit,
    /// A module has attached data to the key.
    Metadata,
}

impl Lack {
    /// Returns what is missing for a value of this kind, whatever the value is. The `input` stands where the value begins.
    pub(crate) fn of_value(kind: u8, input: &mut Reader<'_>) -> Result<Option<Lack>, Corrupt> {
        Ok(Some(match kind {
            kind::MODULE => match Assembly::new(ModuleId(input.length()?)) {
                Err(Corrupt::Lacking(lack)) => lack,
                _ => return Ok(None),
            },
            kind::PATH_HASH => Lack::PathHash,
            kind::BITMAP => Lack::Bitmap,
            kind::RATE_LIMIT => Lack::RateLimit,
            kind::METADATA => Lack::Metadata,
            _ => return Ok(None),
        }))
    }
}

impl fmt::Display for Lack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = match self {
            Lack::Module(id) if id.has_known_name() => {
                return write!(
                    f,
                    "has the type '{id}' in version {}, which this server cannot read",
                    id.version()
                );
            }
            Lack::Module(id) => {
                return write!(f, "needs a module with the type '{id}', which this server does not have");
            }
            Lack::Unconfirmed(what) => return write!(f, "is {what}, which this server cannot read"),
            Lack::Metadata => return f.write_str("has data of a module that this server does not have"),
            Lack::PathHash => "a path hash",
            Lack::ExpiringMembers => "a set whose members expire",
            Lack::Bitmap => "a roaring bitmap",
            Lack::RateLimit => "a rate limit",
        };
        write!(f, "is {value}, which this server does not have")
    }
}
