//! Values of further types, which RDB has as values of modules.
//!
//! ```text
//!     7 | id: name and version | tag, field | tag, field | .. | 0
//! ```
//!
//! The native snapshot has the same parts in its columns. Not here: what the fields mean ([`datatypes::extension`]).

mod decode;
mod kinds;
mod walk;

pub use decode::Assembly;
pub(crate) use decode::ModuleDecoder;
pub use kinds::KINDS;
pub(crate) use walk::ModuleCursor;
pub use walk::{ModulePart, hash_fields};

use datatypes::extension::{Compact, ExtensionRef, Field, Format, Kind};
use std::fmt;

/// The numbers before the fields of a module's value.
pub mod tag {
    /// There is no field any more.
    pub const END: u64 = 0;
    /// A signed integer.
    pub const SIGNED: u64 = 1;
    /// An unsigned integer.
    pub const UNSIGNED: u64 = 2;
    /// A floating-point number of 4 bytes.
    pub const FLOAT: u64 = 3;
    /// A floating-point number of 8 bytes.
    pub const DOUBLE: u64 = 4;
    /// A string.
    pub const STRING: u64 = 5;
}

/// The number of a module's type: nine characters of six bits, and ten bits for the version of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModuleId(pub u64);

const CHARACTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const VERSION_BITS: u32 = 10;

impl ModuleId {
    /// Returns the number of a format.
    pub fn of(format: Format) -> ModuleId {
        let place = |character: u8| match character {
            b'A'..=b'Z' => character - b'A',
            b'a'..=b'z' => character - b'a' + 26,
            b'0'..=b'9' => character - b'0' + 52,
            b'-' => 62,
            _ => 63,
        };
        let name = format.name.bytes().fold(0, |name, character| name << 6 | u64::from(place(character)));
        ModuleId(name << VERSION_BITS | u64::from(format.version))
    }

    /// Returns the version of the format.
    pub fn version(self) -> u16 {
        (self.0 & ((1 << VERSION_BITS) - 1)) as u16
    }

    /// Returns whether the type has this name, in whichever version.
    pub(crate) fn is_named(self, name: &'static str) -> bool {
        self == ModuleId::of(Format { name, version: self.version() })
    }

    /// Returns the type and the format that have this number, if this server has them.
    pub fn find(self) -> Option<(&'static Kind, Format)> {
        formats().find(|(_, format)| ModuleId::of(*format) == self)
    }

    /// Returns whether this server has the type in some version.
    pub(crate) fn has_known_name(self) -> bool {
        formats().any(|(_, format)| self.is_named(format.name))
    }
}

impl fmt::Display for ModuleId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (0..9).try_for_each(|index| {
            let character = self.0 >> (58 - 6 * index) & 63;
            write!(f, "{}", char::from(CHARACTERS[character as usize]))
        })
    }
}

pub(crate) fn formats() -> impl Iterator<Item = (&'static Kind, Format)> {
    KINDS.iter().flat_map(|&kind| kind.formats.iter().map(move |&format| (kind, format)))
}

fn compact(form: u8) -> (&'static Kind, Compact) {
    let has_form = |&kind: &&'static Kind| Some((kind, kind.compact.filter(|compact| compact.form == form)?));
    KINDS.iter().find_map(has_form).expect("a listed kind has made the value")
}

/// Returns the type of a value.
pub fn kind_of(value: ExtensionRef<'_>) -> &'static Kind {
    match value {
        ExtensionRef::Compact(form, _) => compact(form).0,
        ExtensionRef::Large(boxed) => boxed.kind(),
    }
}

/// Returns the format in which a value is stored.
pub fn format_of(value: ExtensionRef<'_>) -> Format {
    match value {
        ExtensionRef::Compact(form, _) => compact(form).0.formats[0],
        ExtensionRef::Large(boxed) => boxed.format(),
    }
}

/// Returns the number under which a value is stored.
pub fn id_of(value: ExtensionRef<'_>) -> ModuleId {
    ModuleId::of(format_of(value))
}

/// Returns the string that a value in a compact form stands for.
pub fn compact_text(form: u8, bytes: &[u8]) -> &[u8] {
    (compact(form).1.text)(bytes)
}

/// Returns the field of a value that has this index.
fn field_of(value: ExtensionRef<'_>, index: usize) -> Option<Field<'_>> {
    match value {
        ExtensionRef::Compact(form, bytes) => (index == 0).then(|| Field::Bytes(compact_text(form, bytes))),
        ExtensionRef::Large(boxed) => boxed.field(index),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_format_has_a_number_of_its_own_that_shows_its_name() {
        assert_eq!(ModuleId::of(Format { name: "ReJSON-RL", version: 3 }), ModuleId(0x45e2_5238_df91_2c03));
        for (kind, format) in formats() {
            let id = ModuleId::of(format);
            assert_eq!((id.to_string().as_str(), id.version()), (format.name, format.version));
            assert!(id.find().is_some_and(|(found, _)| std::ptr::eq(found, kind)), "{format:?}");
        }
    }

    #[test]
    fn each_compact_form_fits_into_a_record_and_has_one_kind() {
        for (kind, Compact { form, .. }) in KINDS.iter().filter_map(|&kind| Some((kind, kind.compact?))) {
            assert!(form < 4 && std::ptr::eq(compact(form).0, kind), "{}", kind.name);
        }
    }
}
