//! Reading the value of a further type from columns. [`Kind::Extension`](crate::v1::Kind::Extension) tells the order of the items.

use crate::Corrupt;
use crate::columns::Input;
use crate::decode::LongText;
use datatypes::extension::{Extension, ReadField};
use rdb::module::{Assembly, tag};
use rdb::{Limits, ModuleId};

/// A value of which some fields are read.
pub(crate) struct ExtensionDecoder {
    assembly: Assembly,
    string: Option<LongText>,
    /// Whether the end of the fields is read.
    has_all: bool,
}

impl ExtensionDecoder {
    pub fn new(id: u64) -> Result<ExtensionDecoder, Corrupt> {
        Ok(ExtensionDecoder { assembly: Assembly::new(ModuleId(id))?, string: None, has_all: false })
    }

    /// Returns whether the rest of the work needs no input.
    pub fn has_all(&self) -> bool {
        self.has_all
    }

    /// Builds the value, once all fields are there, for as long as the budget lasts. Returns it if it is complete.
    pub fn build(&mut self, budget: &mut usize) -> Result<Option<Extension>, Corrupt> {
        loop {
            if let Some(value) = self.assembly.build()? {
                return Ok(Some(value));
            }
            *budget = budget.saturating_sub(Assembly::STEP);
            if *budget == 0 {
                return Ok(None);
            }
        }
    }

    /// Reads a field, or a piece of one.
    pub fn advance(&mut self, input: &mut Input<'_>, limits: &Limits) -> Result<(), Corrupt> {
        match &mut self.string {
            Some(string) => string.push(input.text()?)?,
            None => match input.number()? {
                tag::END => self.has_all = true,
                tag::UNSIGNED => self.assembly.push(ReadField::Integer(input.number()?))?,
                tag::DOUBLE => self.assembly.push(ReadField::Double(f64::from_bits(input.number()?)))?,
                tag::STRING => self.string = Some(LongText::new(input.number()?, limits)?),
                _ => return Err(Corrupt::Columns),
            },
        }
        if let Some(string) = self.string.take_if(|string| string.is_complete()) {
            self.assembly.push(ReadField::Bytes(string.text))?;
        }
        Ok(())
    }
}
