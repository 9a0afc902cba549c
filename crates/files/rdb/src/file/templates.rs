//! The templates of a file: the names of fields that many hashes have, so that each of them needs only its values.
//!
//! ```text
//!     in the file     template  number  n  { name }*
//!                     kind 30   key  listpack of the template's number and the values
//!                     kind 32   key  the template's number  { value }*
//!     passed on       kind 29   key  1  n  { name }*  listpack of any number and the values
//!                     kind 31   key  1  n  { name }*  { value }*
//! ```
//!
//! 1. Hashes get longer when the names are put in place, by [`NAME_BYTES`] for each value at most. A template with longer names is
//!    refused, so that a short file cannot fill the memory.

use crate::decode_template::NAMES_ONE_BY_ONE;
use crate::read::Reader;
use crate::value::kind;
use crate::{Corrupt, write};
use datatypes::listpack::Listpack;
use std::collections::BTreeMap;

/// The greatest average length of the names in a template.
const NAME_BYTES: u64 = 512;

/// A template, as much of it as has been read.
pub(super) struct Template {
    number: u64,
    count: u64,
    left: u64,
    /// The names as they are in the file: each is a string with its prefix.
    names: Vec<u8>,
    /// The length of all names without prefixes and compression.
    length: u64,
}

impl Template {
    /// Returns a template of so many names that have not been read yet.
    pub(super) fn new(number: u64, count: u64) -> Result<Template, Corrupt> {
        if count == 0 {
            return Err(Corrupt::Template("it has no names"));
        }
        Ok(Template { number, count, left: count, names: Vec::new(), length: 0 })
    }

    /// Reads a name. Returns whether that was the last.
    pub(super) fn read_name(&mut self, input: &mut Reader<'_>) -> Result<bool, Corrupt> {
        let start = input.position();
        self.length += input.string()?.len() as u64;
        self.names.extend_from_slice(&input.taken()[start..]);
        self.left -= 1;
        if self.left == 0 && self.length / self.count > NAME_BYTES {
            return Err(Corrupt::Template("its names are too long"));
        }
        Ok(self.left == 0)
    }
}

/// The templates of a file by their numbers.
#[derive(Default)]
pub(super) struct Templates {
    all: BTreeMap<u64, Template>,
}

impl Templates {
    /// Adds a template that is complete.
    pub(super) fn add(&mut self, template: Template) -> Result<(), Corrupt> {
        match self.all.insert(template.number, template) {
            None => Ok(()),
            Some(_) => Err(Corrupt::Template("two have the same number")),
        }
    }

    /// Reads the beginning of a hash that refers to a template, and writes it with the names in place. Returns how many values
    /// still follow in the input, one by one. `before` is what stands before the kind of the value, and `key` is the key with its
    /// prefix.
    pub(super) fn resolve(
        &self,
        of: u8,
        before: &[u8],
        key: &[u8],
        input: &mut Reader<'_>,
        into: &mut Vec<u8>,
    ) -> Result<u64, Corrupt> {
        let start = input.position();
        let (number, in_place) = match of {
            kind::HASH_TEMPLATE_REFERENCE => (input.length()?, kind::HASH_TEMPLATE),
            _ => (number_in(&input.listpack()?)?, kind::HASH_TEMPLATE_LISTPACK),
        };
        let template =
            self.all.get(&number).ok_or(Corrupt::Template("a hash refers to one that is not there"))?;
        into.clear();
        into.extend_from_slice(before);
        into.push(in_place);
        into.extend_from_slice(key);
        write::length(NAMES_ONE_BY_ONE, into);
        write::length(template.count, into);
        into.extend_from_slice(&template.names);
        if in_place == kind::HASH_TEMPLATE {
            return Ok(template.count);
        }
        into.extend_from_slice(&input.taken()[start..]);
        Ok(0)
    }
}

/// Returns the first element of a listpack, which is the number of a template.
fn number_in(bytes: &[u8]) -> Result<u64, Corrupt> {
    let pack = Listpack::validate(bytes).ok_or(Corrupt::Listpack)?;
    let number = pack.iter().next().and_then(|number| number.as_i64());
    number
        .and_then(|number| u64::try_from(number).ok())
        .ok_or(Corrupt::Template("a hash has no number of one"))
}
