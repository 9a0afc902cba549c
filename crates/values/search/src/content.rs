//! The values of keys, as this crate reads them.

use crate::definition::Source;
use crate::error::{Error, Result, shown};
use crate::value::{Value, parse_number};
use datatypes::extension::ExtensionRef;
use datatypes::geo::Position;
use datatypes::hash::HashRef;
use json::{Budget, Json, Path, Type};
use slot::{Slot, SlotSet};
use smallvec::SmallVec;

/// The value of a key.
#[derive(Clone, Copy)]
pub enum Content<'a> {
    /// A hash, and the time at which its fields are read.
    Hash(HashRef<'a>, u64),
    /// A value of a further type. One that is no JSON document is not indexed.
    Json(ExtensionRef<'a>),
}

/// The keys behind an index. The index must have been told of every change of them, except that time has passed.
pub trait Documents {
    /// Returns the value of a key, or `None` if the key is missing or has expired.
    fn content(&self, key: &[u8]) -> Option<Content<'_>>;

    /// Returns whether the query shows this document. Unless all are shown, it is asked for each document that is counted.
    fn is_visible(&self, slot: Slot, key: &[u8]) -> bool;

    /// Returns whether all documents of these slots are visible. Matches are then counted without a look at each.
    fn shows_all(&self, slots: &SlotSet) -> bool;
}

/// A value that has the type of its index.
#[derive(Clone, Copy)]
pub enum Root<'a> {
    Hash(HashRef<'a>, u64),
    Json(Json<'a>),
}

impl<'a> Root<'a> {
    /// Returns `None` for another type, and for a hash all of whose fields have expired.
    pub fn of(content: Content<'a>, source: Source) -> Option<Root<'a>> {
        match (content, source) {
            (Content::Hash(hash, now_ms), Source::Hash) => {
                let is_there = hash.next_expiry().is_none_or(|first_ms| first_ms > now_ms)
                    || hash.iter(now_ms).next().is_some();
                is_there.then_some(Root::Hash(hash, now_ms))
            }
            (Content::Json(value), Source::Json) => json::view(value).map(Root::Json),
            _ => None,
        }
    }

    /// Returns the bytes that are read to find a value.
    pub fn scanned_bytes(self) -> usize {
        match self {
            Root::Hash(..) => 0,
            Root::Json(root) => root.scanned_bytes(),
        }
    }

    /// Returns a field of a hash, or the first value that a path selects.
    pub fn value(self, path: &[u8]) -> Value {
        match self {
            Root::Hash(..) => self.text(path, false).map_or(Value::Null, Value::Text),
            Root::Json(root) => {
                let Some(first) = select(root, path).and_then(|found| found.first().copied()) else {
                    return Value::Null;
                };
                match (first.number(), first.boolean()) {
                    (Some(number), _) => Value::Number(number.to_f64()),
                    (_, Some(truth)) => truth.into(),
                    _ => text_of(first).map_or(Value::Null, Value::Text),
                }
            }
        }
    }

    /// Returns the same as a text. With `as_array`, it is a JSON array of all values that a path selects.
    pub fn text(self, path: &[u8], as_array: bool) -> Option<Vec<u8>> {
        let found = match self {
            Root::Hash(hash, now_ms) => {
                return hash.get(path, now_ms).map(|item| item.to_bytes().into_owned());
            }
            Root::Json(root) => select(root, path)?,
        };
        let first = *found.first()?;
        if !as_array {
            return text_of(first);
        }
        let mut array = Vec::new();
        for value in found {
            array.push(if array.is_empty() { b'[' } else { b',' });
            value.print(&mut array);
            // The caller refuses a row of this size.
            if array.len() > crate::limits::RESULT_BYTES.most {
                break;
            }
        }
        array.push(b']');
        Some(array)
    }

    /// Returns whether the first value that a path selects is an array or an object.
    pub fn has_container_at(self, path: &[u8]) -> bool {
        let Root::Json(root) = self else { return false };
        select(root, path)
            .and_then(|found| found.first().copied())
            .is_some_and(|it| it.is_array() || it.is_object())
    }

    /// Passes the fields of a hash to `f`, or a whole document under the name `$`.
    pub fn for_each_field(self, as_array: bool, mut f: impl FnMut(&[u8], &[u8])) {
        match self {
            Root::Hash(hash, now_ms) => {
                for (name, value) in hash.iter(now_ms) {
                    name.with_bytes(|name| value.with_bytes(|value| f(name, value)));
                }
            }
            Root::Json(_) => self.text(b"$", as_array).iter().for_each(|text| f(b"$", text)),
        }
    }
}

/// Returns a string without its quotes, a boolean as 1 or 0, nothing for null, and anything else as JSON.
fn text_of(value: Json<'_>) -> Option<Vec<u8>> {
    match value.type_of() {
        Type::Null => None,
        Type::Boolean => value.boolean().map(|truth| vec![b'0' + u8::from(truth)]),
        Type::String => value.string().map(|string| string.into_owned()),
        _ => {
            let mut text = Vec::with_capacity(value.text_len());
            value.print(&mut text);
            Some(text)
        }
    }
}

/// Returns the values that a path selects, or `None` if it is no path or takes too much work.
pub fn select<'a>(root: Json<'a>, path: &[u8]) -> Option<SmallVec<Json<'a>, 1>> {
    Path::parse(path).ok()?.select(root, &mut Budget::limited()).ok()
}

pub fn check_path(path: &[u8]) -> Result<()> {
    Path::parse(path).map(drop).map_err(|_| Error::new(format_args!("Invalid JSONPath `{}`", shown(path))))
}

/// Parses a longitude and a latitude, with a comma or a space between them.
pub fn parse_position(text: &[u8]) -> Option<Position> {
    let text = text.trim_ascii();
    let at = memchr::memchr(b',', text).or_else(|| memchr::memchr(b' ', text))?;
    Position::new(parse_number(text[..at].trim_ascii())?, parse_number(text[at + 1..].trim_ascii())?)
}
