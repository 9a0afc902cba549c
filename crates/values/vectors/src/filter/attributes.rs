//! Finding a field at the top of a JSON object, without building the object.
//!
//! Attributes are not checked when they are set. As in Redis, only the text up to the field has to be well-formed, and the first
//! of two fields with one name counts.

use super::{Operand, number, take, take_quoted, take_while, unescape};

/// Returns the value of a field, unless it is missing or an object.
pub(super) fn field<'a>(mut json: &'a [u8], name: &[u8]) -> Option<Operand<'a>> {
    let rest = &mut json;
    take(rest, b"{").then_some(())?;
    loop {
        let key = take_value(rest)?.strip_prefix(b"\"")?;
        take(rest, b":").then_some(())?;
        let value = take_value(rest)?;
        if key.strip_suffix(b"\"") == Some(name) {
            return operand(value);
        }
        take(rest, b",").then_some(())?;
    }
}

/// Returns the items of an array, up to the first that is malformed or an object.
pub(super) fn items(mut rest: &[u8]) -> impl Iterator<Item = Operand<'_>> {
    std::iter::from_fn(move || {
        let item = operand(take_value(&mut rest)?);
        take(&mut rest, b",");
        item
    })
}

fn operand(value: &[u8]) -> Option<Operand<'_>> {
    Some(match value {
        [b'"', text @ .., _] => Operand::Text(unescape(text, false)),
        [b'[', items @ .., _] => Operand::Array(items),
        b"true" => Operand::Number(1.0),
        b"false" => Operand::Number(0.0),
        b"null" => Operand::Null,
        [b'{', ..] => return None,
        _ => Operand::Number(number(value)?),
    })
}

/// Takes the text of a value.
fn take_value<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    *rest = rest.trim_ascii_start();
    let start = *rest;
    match rest.first()? {
        b'"' => _ = take_quoted(rest)?,
        b'[' | b'{' => skip_nested(rest)?,
        b't' | b'f' | b'n' => {
            let word = take_while(rest, |byte| byte.is_ascii_alphabetic());
            matches!(word, b"true" | b"false" | b"null").then_some(())?;
        }
        _ => {
            _ = take_while(rest, |byte| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E'))
                .first()?
        }
    }
    Some(&start[..start.len() - rest.len()])
}

fn skip_nested(rest: &mut &[u8]) -> Option<()> {
    let mut depth = 0usize;
    loop {
        match rest.first()? {
            b'"' => {
                take_quoted(rest)?;
                continue;
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            _ => {}
        }
        *rest = &rest[1..];
        if depth == 0 {
            return Some(());
        }
    }
}
