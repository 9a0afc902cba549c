//! The walk over the fields of a further type's value, in steps.

use super::field_of;
use crate::walk::Sink;
use datatypes::extension::{ExtensionRef, Field};

/// Strings up to this length are one part. A printed string comes in pieces of about this length.
const WHOLE: usize = 32 << 10;

/// The parts of a value.
#[derive(Clone, Copy)]
pub enum ModulePart<'a> {
    /// A field that is an integer.
    Integer(u64),
    /// A field that is a floating-point number.
    Double(f64),
    /// A field that is a short string.
    String(&'a [u8]),
    /// A field that is a string of so many bytes. Its pieces follow.
    LongString(usize),
    /// A piece of that string, which is not empty.
    Piece(&'a [u8]),
    /// The end of the fields.
    End,
}

/// How much of a value is written.
#[derive(Clone, Default)]
pub(crate) struct ModuleCursor {
    field: usize,
    /// How many bytes of that field are written, if it is a long string that is begun.
    written: Option<usize>,
    /// Where the value goes on printing.
    place: Vec<usize>,
}

impl ModuleCursor {
    /// Hands parts to the sink until its step is over. Returns where the next step goes on, or `None` at the end.
    pub(crate) fn advance(mut self, value: ExtensionRef<'_>, sink: &mut impl Sink) -> Option<ModuleCursor> {
        let mut printed = Vec::new();
        while self.next(value, &mut printed, &mut |part| sink.module_part(part)) {
            // What is left of a value in a record is its end, which takes no step of its own.
            if matches!(value, ExtensionRef::Large(_)) && sink.is_step_over() {
                return Some(self);
            }
        }
        None
    }

    /// Hands over one part. Returns whether more follow.
    fn next(
        &mut self,
        value: ExtensionRef<'_>,
        printed: &mut Vec<u8>,
        each: &mut dyn FnMut(ModulePart<'_>),
    ) -> bool {
        let (part, length) = match (field_of(value, self.field), self.written) {
            (None, _) => {
                each(ModulePart::End);
                return false;
            }
            (Some(Field::Integer(number)), _) => (ModulePart::Integer(number), 0),
            (Some(Field::Double(number)), _) => (ModulePart::Double(number), 0),
            (Some(Field::Bytes(bytes)), _) if bytes.len() <= WHOLE => (ModulePart::String(bytes), 0),
            (Some(Field::Bytes(bytes)), None) => (ModulePart::LongString(bytes.len()), bytes.len()),
            (Some(Field::Bytes(bytes)), Some(from)) => {
                (ModulePart::Piece(&bytes[from..bytes.len().min(from + WHOLE)]), bytes.len())
            }
            (Some(Field::Printed(length)), None) => (ModulePart::LongString(length), length),
            (Some(Field::Printed(length)), Some(from)) => {
                let ExtensionRef::Large(boxed) = value else { unreachable!("a compact form has its bytes") };
                printed.clear();
                boxed.print(self.field, &mut self.place, WHOLE, printed);
                assert!(
                    (1..=length - from).contains(&printed.len()),
                    "a value prints the length that it has told"
                );
                (ModulePart::Piece(printed), length)
            }
        };
        each(part);
        let written =
            self.written.unwrap_or(0) + if let ModulePart::Piece(piece) = part { piece.len() } else { 0 };
        self.written = (written < length).then_some(written);
        if self.written.is_none() {
            self.field = match value {
                ExtensionRef::Large(boxed) => boxed.next_field(self.field),
                ExtensionRef::Compact(..) => self.field + 1,
            };
            self.place.clear();
        }
        true
    }
}

/// Hands the fields of a value to a hash function, as bytes that do not depend on how the value is held.
pub fn hash_fields(value: ExtensionRef<'_>, mut update: impl FnMut(&[u8])) {
    update(&super::id_of(value).0.to_le_bytes());
    let mut each = |part: ModulePart<'_>| match part {
        ModulePart::Integer(number) => update(&number.to_le_bytes()),
        ModulePart::Double(number) => update(&number.to_le_bytes()),
        ModulePart::String(bytes) => {
            update(&(bytes.len() as u64).to_le_bytes());
            update(bytes);
        }
        ModulePart::LongString(length) => update(&(length as u64).to_le_bytes()),
        ModulePart::Piece(bytes) => update(bytes),
        ModulePart::End => {}
    };
    let (mut cursor, mut printed) = (ModuleCursor::default(), Vec::new());
    while cursor.next(value, &mut printed, &mut each) {}
}
