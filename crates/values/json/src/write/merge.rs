//! JSON Merge Patch (RFC 7396), as edits of the members that the patch names.

use super::{Planner, removal};
use crate::edit::{Change, Place};
use crate::{Error, Fragment, Json, Type, text};
use std::borrow::Cow;

impl<'w> Planner<'w, '_> {
    /// Plans the merge of a patch, which is text, into the value at a place.
    pub(super) fn merge(&mut self, place: Place, target: Json<'_>, patch: Json<'w>) -> Result<(), Error> {
        self.budget.read(patch.text_len())?;
        if !(patch.is_object() && target.is_object()) {
            return self.change(&place, target, Change::Replace(without_nulls(patch).into()));
        }
        let mut added = Vec::new();
        for member in patch.children() {
            // The groups of a record let a search pass most of its text.
            self.budget.read(target.scanned_bytes() / 4)?;
            match (target.member(member.name), member.value.type_of() == Type::Null) {
                (None, true) => {}
                (None, false) => {
                    let comma: &[u8] = if added.is_empty() { b"" } else { b"," };
                    for part in [comma, b"\"", member.name, b"\":", &without_nulls(member.value)] {
                        added.extend_from_slice(part);
                    }
                }
                (Some((rank, _)), true) => self.change(&place, target, removal(rank..rank + 1))?,
                (Some((rank, old)), false) => {
                    let mut inner = place.clone();
                    inner.push(rank as u32);
                    self.merge(inner, old, member.value)?;
                }
            }
        }
        if added.is_empty() {
            return Ok(());
        }
        let len = self.count(target)?;
        self.change(&place, target, Change::Splice { ranks: len..len, items: added.into() })
    }
}

impl Fragment {
    /// Returns whether this patch has members that are null. Where it becomes a new value, Valkey leaves them out.
    pub fn removes(&self) -> bool {
        without_nulls(self.json()).len() != self.text.len()
    }
}

/// Returns what a patch makes of a value that is no object.
fn without_nulls(patch: Json<'_>) -> Cow<'_, [u8]> {
    let text = patch.text().expect("a patch is text");
    if !patch.is_object() {
        return Cow::Borrowed(text);
    }
    let mut kept = Vec::with_capacity(text.len());
    copy_object(text, 0, &mut kept);
    Cow::Owned(kept)
}

/// Copies the object at `start` without the members that are null, also in the objects within it. Returns its end.
fn copy_object(text: &[u8], start: usize, into: &mut Vec<u8>) -> usize {
    into.push(b'{');
    let (mut at, first) = (start + 1, into.len());
    while text[at] != b'}' {
        at += usize::from(text[at] == b',');
        let value = text::string_end(text, at) + 1;
        if text[value] == b'n' {
            at = value + "null".len();
            continue;
        }
        if into.len() > first {
            into.push(b',');
        }
        if text[value] == b'{' {
            into.extend_from_slice(&text[at..value]);
            at = copy_object(text, value, into);
        } else {
            let end = text::value_end(text, value);
            into.extend_from_slice(&text[at..end]);
            at = end;
        }
    }
    into.push(b'}');
    at + 1
}
