//! The items of a file: everything except the values. An item is read when it is complete.

use super::skip::module_value;
use super::{opcode, slot_import};
use crate::module::tag;
use crate::read::Reader;
use crate::{Corrupt, Family, Lack, ModuleId};
use std::borrow::Cow;

/// An item of a file, or of a part.
pub(super) enum Item<'a> {
    /// A fact about the next key.
    Property(Property),
    /// Modules have attached data to the next key.
    Metadata,
    /// A key, and the kind of the value that follows.
    Key { kind: u8, key: Cow<'a, [u8]> },
    /// The database of the keys that follow.
    Database(u64),
    /// The entries of the part are those of Valkey.
    OfValkey,
    /// A fact about the file.
    Aux { name: Cow<'a, [u8]>, value: Cow<'a, [u8]> },
    /// The source of a library of functions.
    Function(Cow<'a, [u8]>),
    /// The names of the fields of hashes that refer to this number. So many names follow.
    Template { number: u64, names: u64 },
    /// Data of a module that belongs to no key. Its values follow.
    Module(ModuleId),
    /// An item that may be skipped. It can also stand among the properties of a key.
    Hint,
    /// The end of the entries. A checksum may follow.
    End,
}

/// A fact about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Property {
    /// When the key expires, in unix milliseconds.
    Expiry(i64),
    /// How many seconds ago the key was used.
    Idle(u64),
    /// How often the key is used.
    Frequency(u8),
}

/// The highest number that can be the type of a value. The codes of other items are above.
const LAST_KIND: u8 = 99;
/// The most modules that can attach data to a key.
const MOST_METADATA: u64 = 7;
/// The most values that a module can attach to a key. Metadata is read again when more of it has come, so it must be short.
const MOST_METADATA_VALUES: usize = 1000;

/// Reads the next item of this family.
pub(super) fn read<'a>(input: &mut Reader<'a>, family: Family) -> Result<Item<'a>, Corrupt> {
    Ok(match input.byte()? {
        opcode::EXPIRY_MS => Item::Property(Property::Expiry(input.milliseconds()?)),
        opcode::EXPIRY => {
            let seconds = i32::from_le_bytes(input.array()?);
            Item::Property(Property::Expiry(i64::from(seconds) * 1000))
        }
        opcode::IDLE => Item::Property(Property::Idle(input.length()?)),
        opcode::FREQUENCY => Item::Property(Property::Frequency(input.byte()?)),
        opcode::DATABASE => Item::Database(input.length()?),
        opcode::AUX => Item::Aux { name: input.string()?, value: input.string()? },
        opcode::FUNCTION => Item::Function(input.string()?),
        opcode::SIZES => {
            input.length()?;
            input.length()?;
            Item::Hint
        }
        opcode::SLOT => {
            input.length()?;
            input.length()?;
            input.length()?;
            Item::Hint
        }
        opcode::USE_IN_ENTERPRISE | opcode::SLOT_IN_ENTERPRISE if family == Family::Redis => {
            input.length()?;
            Item::Hint
        }
        opcode::KEPT if family == Family::Redis => Item::Hint,
        opcode::TEMPLATE if family == Family::Redis => {
            Item::Template { number: input.length()?, names: input.length()? }
        }
        opcode::METADATA if family == Family::Redis => metadata(input)?,
        opcode::SLOT_IMPORT => {
            Item::Aux { name: slot_import::FACT.into(), value: slot_import::read(input)?.into() }
        }
        opcode::MODULE => {
            let id = ModuleId(input.length()?);
            // A number tells whether the data belongs before or behind the keys. Its type stands before it since the first
            // release that has such data. What preview versions wrote cannot be passed over.
            if input.length()? != tag::UNSIGNED {
                return Err(Corrupt::Lacking(Lack::Module(id)));
            }
            input.length()?;
            let values_at = input.position();
            if is_empty_section(id, input)? {
                Item::Hint
            } else {
                input.set_position(values_at);
                Item::Module(id)
            }
        }
        opcode::OF_VALKEY => Item::OfValkey,
        opcode::END => Item::End,
        number @ ..=LAST_KIND => Item::Key { kind: family.kind(number), key: input.string()? },
        unknown => return Err(Corrupt::Type(unknown)),
    })
}

/// Reads the values of a module that belong to no key, as far as they say that it has nothing to save. Returns whether they do.
fn is_empty_section(id: ModuleId, input: &mut Reader<'_>) -> Result<bool, Corrupt> {
    /// These count their indexes and dictionaries.
    const COUNTING: [&str; 2] = ["ft_index0", "scdtype00"];
    Ok(match input.length()? {
        tag::END => true,
        tag::UNSIGNED if COUNTING.iter().any(|name| id.is_named(name)) => {
            input.length()? == 0 && input.length()? == tag::END
        }
        _ => false,
    })
}

/// Reads what modules have attached to a key: for each module its number in 4 bytes, and values.
fn metadata<'a>(input: &mut Reader<'a>) -> Result<Item<'a>, Corrupt> {
    let modules = input.length()?;
    if modules > MOST_METADATA {
        return Err(Corrupt::Stray);
    }
    for _ in 0..modules {
        input.take(4)?;
        let mut values = 0;
        while let Some(bytes) = module_value(input)? {
            input.take(bytes)?;
            values += 1;
            if values > MOST_METADATA_VALUES {
                return Err(Corrupt::Stray);
            }
        }
    }
    Ok(if modules == 0 { Item::Hint } else { Item::Metadata })
}

/// The longest code of a library, in bytes.
const MOST_CODE: usize = 512 << 20;

/// Reads the libraries of a payload of FUNCTION DUMP, without its footer. Fails if it has anything else.
pub fn read_functions(payload: &[u8]) -> Result<Vec<Vec<u8>>, Corrupt> {
    let (mut input, mut codes) = (Reader::new(payload, MOST_CODE), Vec::new());
    while input.remaining() > 0 {
        match read(&mut input, Family::Redis)? {
            Item::Function(code) => codes.push(code.into_owned()),
            _ => return Err(Corrupt::Type(payload[0])),
        }
    }
    Ok(codes)
}
