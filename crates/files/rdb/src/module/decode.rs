//! Reading the value of a further type in steps: its fields are collected, and then its kind makes the value of them.
//! A kind whose values may have millions of fields takes them as they come.

use super::{ModuleId, tag};
use crate::decode_string::LongString;
use crate::read::Reader;
use crate::{Corrupt, Lack};
use datatypes::extension::{Extension, Fields, Format, Invalid, Kind, Loaded, ReadField, Unfinished};

/// No type whose fields are collected has more. The limit keeps a short payload from taking much memory.
const MOST_FIELDS: usize = 1 << 21;

/// A value whose fields are coming, from whichever format.
pub struct Assembly {
    kind: &'static Kind,
    format: Format,
    fields: Vec<ReadField>,
    unfinished: Option<Box<dyn Unfinished>>,
}

impl Assembly {
    /// About how many bytes of work a call of [`Assembly::build`] is.
    pub const STEP: usize = 32 << 10;

    /// Returns the state before the first field. Fails if this server can read no value of this format.
    pub fn new(id: ModuleId) -> Result<Assembly, Corrupt> {
        let (kind, format) = id.find().ok_or(Corrupt::Lacking(Lack::Module(id)))?;
        let unfinished = match (kind.load)(format, &mut Fields::from(Vec::new())) {
            Ok(Loaded::Unfinished(unfinished)) => Some(unfinished),
            Err(Invalid::Unconfirmed(what)) => return Err(Corrupt::Lacking(Lack::Unconfirmed(what))),
            _ => None,
        };
        Ok(Assembly { kind, format, fields: Vec::new(), unfinished })
    }

    /// Adds a field.
    pub fn push(&mut self, field: ReadField) -> Result<(), Corrupt> {
        if let Some(unfinished) = &mut self.unfinished {
            return unfinished.take(field).map_err(|why| self.refuse(why));
        }
        if self.fields.len() == MOST_FIELDS {
            return Err(self.refuse(Invalid::Broken("it has too many fields")));
        }
        self.fields.push(field);
        Ok(())
    }

    /// Does a step of the work that follows the last field. Returns the value if it is complete.
    pub fn build(&mut self) -> Result<Option<Extension>, Corrupt> {
        if let Some(unfinished) = &mut self.unfinished {
            return unfinished.step(Assembly::STEP).map_err(|why| self.refuse(why));
        }
        let mut fields = Fields::from(std::mem::take(&mut self.fields));
        match (self.kind.load)(self.format, &mut fields).map_err(|why| self.refuse(why))? {
            _ if fields.left() > 0 => Err(self.refuse(Invalid::Broken("it has too many fields"))),
            Loaded::Value(value) => Ok(Some(value)),
            Loaded::Unfinished(unfinished) => {
                self.unfinished = Some(unfinished);
                Ok(None)
            }
        }
    }

    fn refuse(&self, why: Invalid) -> Corrupt {
        match why {
            Invalid::Broken(why) => Corrupt::Module(ModuleId::of(self.format), why),
            Invalid::Unconfirmed(what) => Corrupt::Lacking(Lack::Unconfirmed(what)),
        }
    }
}

/// The state of reading a value from RDB.
pub(crate) struct ModuleDecoder {
    assembly: Assembly,
    long: Option<LongString>,
}

impl ModuleDecoder {
    pub(crate) fn start(input: &mut Reader<'_>) -> Result<ModuleDecoder, Corrupt> {
        Ok(ModuleDecoder { assembly: Assembly::new(ModuleId(input.length()?))?, long: None })
    }

    /// Reads a field, or a piece of one. Returns the value if it is complete.
    pub(crate) fn advance(&mut self, input: &mut Reader<'_>) -> Result<Option<Extension>, Corrupt> {
        if let Some(long) = &mut self.long {
            if let Some(bytes) = long.advance(input)? {
                self.long = None;
                self.assembly.push(ReadField::Bytes(bytes))?;
            }
            return Ok(None);
        }
        let start = input.position();
        let field = match input.length()? {
            tag::END => {
                let value = self.assembly.build()?;
                if value.is_none() {
                    // The end stays unread until the value is complete, so that nobody takes the input for finished.
                    input.set_position(start);
                    input.note_expanded(Assembly::STEP);
                }
                return Ok(value);
            }
            tag::SIGNED | tag::UNSIGNED => ReadField::Integer(input.length()?),
            tag::FLOAT => ReadField::Double(f32::from_le_bytes(input.array()?).into()),
            tag::DOUBLE => ReadField::Double(input.binary_double()?),
            tag::STRING => {
                self.long = LongString::start(input)?;
                if self.long.is_some() {
                    return Ok(None);
                }
                ReadField::Bytes(input.string()?.into_owned())
            }
            other => return Err(Corrupt::Container(other)),
        };
        self.assembly.push(field).map(|()| None)
    }
}
