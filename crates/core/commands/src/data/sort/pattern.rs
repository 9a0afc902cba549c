//! The keys that SORT's patterns name, and their values.
//!
//! ```text
//!     weight_*            the string under weight_<element>
//!     object_*->name      the field `name` of the hash under object_<element>
//!     #                   the element
//! ```
//!
//! 1. Only the first star counts. An arrow counts only after the star and with the name of a field; the text between
//!    the star and the arrow belongs to the key.
//! 2. Star and arrow are searched only up to a zero byte, as in C strings, but the key includes the text after it.
//! 3. A pattern without a star names nothing.

use crate::framework::Exec;
use datatypes::hash::HashRef;
use keyspace::ValueRef;
use slot::Slot;
use std::borrow::Cow;

/// Returns the text up to its first zero byte, as C reads it.
pub(super) fn c_string(text: &[u8]) -> &[u8] {
    &text[..text.iter().position(|&byte| byte == 0).unwrap_or(text.len())]
}

/// Whether the pattern names keys.
pub(super) fn has_star(pattern: &[u8]) -> bool {
    c_string(pattern).contains(&b'*')
}

/// A pattern, split into its parts.
pub(super) enum Pattern<'a> {
    /// `#`
    Element,
    /// The pattern has no star.
    Nothing,
    /// The pattern names a key, or a field of a hash.
    Key { before: &'a [u8], behind: &'a [u8], field: Option<&'a [u8]> },
}

impl<'a> Pattern<'a> {
    pub(super) fn new(text: &'a [u8]) -> Pattern<'a> {
        let seen = c_string(text);
        if seen == b"#" {
            return Pattern::Element;
        }
        let Some(star) = seen.iter().position(|&byte| byte == b'*') else { return Pattern::Nothing };
        let arrow = seen[star + 1..].windows(2).position(|two| two == b"->").map(|at| star + 1 + at);
        let arrow = arrow.filter(|&at| at + 2 < seen.len());
        Pattern::Key {
            before: &text[..star],
            behind: &text[star + 1..arrow.unwrap_or(text.len())],
            field: arrow.map(|at| &text[at + 2..]),
        }
    }

    /// Returns whether each key that the pattern can name is in this slot.
    pub(super) fn stays_in(&self, slot: Slot) -> bool {
        let Pattern::Key { before, .. } = self else { return true };
        slot::hashed_part(before).len() < before.len() && slot::slot_of(before) == slot
    }

    /// Writes the key that the pattern names for an element into `name`. Returns false if it names none.
    pub(super) fn write_key(&self, element: &[u8], name: &mut Vec<u8>) -> bool {
        let Pattern::Key { before, behind, .. } = self else { return false };
        name.clear();
        for part in [before, element, behind] {
            name.extend_from_slice(part);
        }
        true
    }
}

/// Looks up the values that patterns name.
pub(super) struct Lookup<'c, 'e> {
    cx: &'c mut Exec<'e>,
    name: Vec<u8>,
}

impl<'c, 'e> Lookup<'c, 'e> {
    /// Looks among the keys that the command can see.
    pub(super) fn new(cx: &'c mut Exec<'e>) -> Lookup<'c, 'e> {
        Lookup { cx, name: Vec::new() }
    }

    /// Returns the value that a pattern names for an element, if there is one.
    pub(super) fn look_up<'a>(&'a mut self, pattern: &Pattern, element: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        if !pattern.write_key(element, &mut self.name) {
            return matches!(pattern, Pattern::Element).then_some(Cow::Borrowed(element));
        }
        // A field is there until the primary says that it is not.
        let now_ms = if self.cx.keys.shows_expired() { 0 } else { self.cx.keys.now_ms() };
        let key = self.cx.keys.locate(&self.name);
        match (self.cx.keys.find(&key)?.value(), pattern) {
            (ValueRef::Str(text), Pattern::Key { field: None, .. }) => Some(Cow::Borrowed(text.bytes())),
            (ValueRef::Hash(hash), Pattern::Key { field: Some(field), .. }) => field_of(hash, field, now_ms),
            _ => None,
        }
    }
}

fn field_of<'a>(hash: HashRef<'a>, field: &[u8], now_ms: u64) -> Option<Cow<'a, [u8]>> {
    hash.get(field, now_ms).map(|value| value.to_bytes())
}
