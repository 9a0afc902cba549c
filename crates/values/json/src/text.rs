//! Reading and writing normalized text. Such text is trusted: the parser has made it.

use std::borrow::Cow;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::sync::LazyLock;

/// Returns the offset behind the string whose opening quote is at `start`.
#[inline]
pub fn string_end(text: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    loop {
        // Most strings end before a vector search has paid for its call.
        let near = &text[at..text.len().min(at + 16)];
        at += match near.iter().position(|&byte| byte == b'"' || byte == b'\\') {
            Some(found) => found,
            None => memchr::memchr2(b'"', b'\\', &text[at..]).expect("a string is closed"),
        };
        if text[at] == b'"' {
            return at + 1;
        }
        at += 2;
    }
}

/// Returns the offset behind the value that begins at `start`.
#[inline]
pub fn value_end(text: &[u8], start: usize) -> usize {
    match text[start] {
        b'"' => string_end(text, start),
        b'[' | b'{' => container_end(text, start),
        _ => {
            // Only a long number pays for a vector search.
            let rest = &text[start..];
            let near = rest.iter().take(6).position(|byte| matches!(byte, b',' | b']' | b'}'));
            near.or_else(|| memchr::memchr3(b',', b']', b'}', rest)).map_or(text.len(), |len| start + len)
        }
    }
}

fn container_end(text: &[u8], start: usize) -> usize {
    let (mut at, mut depth) = (start + 1, 1);
    while depth > 0 {
        match text[at] {
            b'"' => at = string_end(text, at) - 1,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
        at += 1;
    }
    at
}

/// Returns whether a text begins with an array or an object.
pub fn is_container(text: &[u8]) -> bool {
    matches!(text[0], b'[' | b'{')
}

/// Splits an item, which is a member `"name":value` or an element, into its label `"name":` and its value.
#[inline]
pub fn split_item(item: &[u8], is_member: bool) -> (&[u8], &[u8]) {
    item.split_at(if is_member { string_end(item, 0) + 1 } else { 0 })
}

/// Returns the name in a label, still escaped. An element has an empty label and an empty name.
#[inline]
pub fn name_of(label: &[u8]) -> &[u8] {
    label.get(1..label.len().saturating_sub(2)).unwrap_or_default()
}

/// Returns whether a text begins with the label of this escaped name.
#[inline]
pub fn has_name(item: &[u8], name: &[u8]) -> bool {
    item.get(name.len() + 1) == Some(&b'"') && &item[1..=name.len()] == name
}

/// Returns the items of a list in which commas separate them.
pub fn items(mut list: &[u8], are_members: bool) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        if list.is_empty() {
            return None;
        }
        let (item, rest) = list.split_at(value_end(list, split_item(list, are_members).0.len()));
        list = rest.get(1..).unwrap_or_default();
        Some(item)
    })
}

/// Appends a string as JSON text, with its quotes.
pub fn quote(string: &[u8], into: &mut Vec<u8>) {
    into.push(b'"');
    escape(string, into);
    into.push(b'"');
}

/// Returns whether a byte of a string is written with a backslash.
pub fn needs_escape(byte: u8) -> bool {
    byte < b' ' || byte == b'"' || byte == b'\\'
}

const SHORT_ESCAPES: [(u8, u8); 7] =
    [(b'"', b'"'), (b'\\', b'\\'), (b'\n', b'n'), (b'\r', b'r'), (b'\t', b't'), (8, b'b'), (12, b'f')];

/// Appends a string as it stands between quotes.
pub fn escape(mut string: &[u8], into: &mut Vec<u8>) {
    while let Some(at) = string.iter().position(|&byte| needs_escape(byte)) {
        into.extend_from_slice(&string[..at]);
        let byte = string[at];
        match SHORT_ESCAPES.iter().find(|pair| pair.0 == byte) {
            Some(&(_, letter)) => into.extend([b'\\', letter]),
            None => {
                into.extend_from_slice(b"\\u00");
                into.extend([byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)]));
            }
        }
        string = &string[at + 1..];
    }
    into.extend_from_slice(string);
}

/// Returns the string that stands between the quotes of normalized text.
pub fn unescape(mut escaped: &[u8]) -> Cow<'_, [u8]> {
    let mut string = Vec::new();
    while let Some(at) = memchr::memchr(b'\\', escaped) {
        string.extend_from_slice(&escaped[..at]);
        let short = SHORT_ESCAPES.iter().find(|pair| pair.1 == escaped[at + 1]);
        let digit = |at: usize| char::from(escaped[at]).to_digit(16).expect("normalized text") as u8;
        string.push(short.map_or_else(|| digit(at + 4) << 4 | digit(at + 5), |pair| pair.0));
        escaped = &escaped[at + if short.is_some() { 2 } else { 6 }..];
    }
    if string.is_empty() {
        return Cow::Borrowed(escaped);
    }
    string.extend_from_slice(escaped);
    Cow::Owned(string)
}

/// Returns the length of what [`unescape`] returns.
pub fn unescaped_len(mut escaped: &[u8]) -> usize {
    let mut len = 0;
    while let Some(at) = memchr::memchr(b'\\', escaped) {
        len += at + 1;
        escaped = &escaped[at + if escaped[at + 1] == b'u' { 6 } else { 2 }..];
    }
    len + escaped.len()
}

/// Replaces a range of a text by some parts. The capacity stays near the length.
pub fn splice(text: &mut Vec<u8>, range: Range<usize>, parts: &[&[u8]]) {
    let (old_len, added) = (text.len(), parts.iter().map(|part| part.len()).sum::<usize>());
    let len = old_len - range.len() + added;
    if len > text.capacity() {
        text.reserve_exact(len + old_len / 8 - old_len);
    }
    if len != old_len {
        text.resize(len.max(old_len), 0);
        text.copy_within(range.end..old_len, range.start + added);
        text.truncate(len);
    }
    let mut at = range.start;
    for part in parts {
        text[at..at + part.len()].copy_from_slice(part);
        at += part.len();
    }
}

/// Returns the hash of a name in a large object. The seed is secret, so that nobody can choose names that collide. No result
/// and no figure depends on it.
pub fn secret_hash(name: &[u8]) -> u32 {
    static SEED: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0u8));
    datatypes::dict::keyed_hash(*SEED, name) as u32
}
