//! What the text of a path alone tells about how RedisJSON reads it. `select.rs` and `evaluate.rs` find what depends on the document.

use super::Path;
use super::syntax::{Segment, Selector};
use crate::text;

impl Path<'_> {
    /// Returns whether the path has only names, indexes, wildcards and descents, in a spelling that RedisJSON 2.8 accepts.
    pub fn is_simple(&self) -> bool {
        let mut rest = self.text;
        while let Some((&byte, behind)) = rest.split_first() {
            let is_bare = byte.is_ascii_alphanumeric() || b"$.*_-+/%^:#`".contains(&byte);
            match if byte == b'[' { behind_brackets(behind) } else { is_bare.then_some(behind) } {
                Some(behind) => rest = behind,
                None => return false,
            }
        }
        let implies_dot = !self.is_legacy && !matches!(self.text, [_] | [_, b'.' | b'[', ..]);
        self.projection.is_none() && !implies_dot
    }

    /// Returns whether the path names one place, which is the same for RedisJSON in every document.
    pub fn is_portable(&self) -> bool {
        let may_precede_array = |segment: &Segment<'_>| matches!(segment.selector, Selector::Index(..-1));
        self.is_simple() && self.is_singular() && !self.segments.iter().any(may_precede_array)
    }

    /// Returns whether RedisJSON may take the path for another one. That module keeps the backslashes of a name that it adds,
    /// drops the spaces with which a quoted name or string begins, and takes `$` before a space for a name.
    pub(super) fn has_disputed_spelling(&self) -> bool {
        let is_escaped = |segment: &Segment<'_>| matches!(&segment.selector, Selector::Name(name) if name.contains(&b'\\'));
        self.text.contains(&b'\\')
            || self.text.starts_with(b"$ ")
            || self.segments.iter().any(is_escaped)
            || quotes_leading_space(self.text)
    }

    /// Returns bytes for the value within which the path reads and selects. Writes to two paths are independent of each other,
    /// unless the bytes of one begin with those of the other.
    pub fn scope(&self) -> Vec<u8> {
        let mut scope = Vec::new();
        // A filter may refer to the root.
        if self.text.contains(&b'?') && self.text[1..].contains(&b'$') {
            return scope;
        }
        for segment in self.segments.iter().take_while(|segment| !segment.descends) {
            match &segment.selector {
                Selector::Name(name) => scope.extend_from_slice(name),
                Selector::Index(index @ 0..) => scope.extend(itoa::Buffer::new().format(*index).bytes()),
                _ => break,
            }
            scope.push(0);
        }
        scope
    }
}

/// Returns whether a space follows an opening quote, in a path without backslashes.
fn quotes_leading_space(text: &[u8]) -> bool {
    let mut open = None;
    for pair in text.windows(2) {
        match (open, pair[0]) {
            (None, b'"' | b'\'') if pair[1] == b' ' => return true,
            (None, quote @ (b'"' | b'\'')) => open = Some(quote),
            (Some(quote), byte) if byte == quote => open = None,
            _ => {}
        }
    }
    false
}

/// Passes a wildcard, an index or a name without escapes or a leading space, and the closing bracket. Returns what follows.
fn behind_brackets(inside: &[u8]) -> Option<&[u8]> {
    let behind = match inside {
        [b'*' | b'0', rest @ ..] => rest,
        [b'1'..=b'9', rest @ ..] | [b'-', b'1'..=b'9', rest @ ..] => {
            &rest[rest.iter().position(|byte| !byte.is_ascii_digit())?..]
        }
        [quote @ (b'"' | b'\''), rest @ ..] if !rest.starts_with(b" ") => {
            let end = rest.iter().position(|byte| byte == quote || text::needs_escape(*byte))?;
            rest[end..].strip_prefix(&[*quote])?
        }
        _ => return None,
    };
    behind.strip_prefix(b"]")
}
