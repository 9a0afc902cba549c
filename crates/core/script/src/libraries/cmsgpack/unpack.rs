//! cmsgpack.unpack and its variants: the values of a MessagePack.
//!
//! Nested values are followed without recursion, so that a MessagePack needs no native stack. What bounds the nesting
//! is that Lua allows 8,000 values on the stack of a function.

use super::super::cast::to_i64;
use super::super::stack::{Buffer, Failure, Index, Outcome, Stack, Value};
use super::State;

/// A table of which some entries are read. The table itself is on the stack.
#[derive(Clone, Copy, Debug)]
pub(super) enum Open {
    Array {
        /// How many elements are to come.
        left: u32,
        /// The position of the next one.
        next: i32,
    },
    Map {
        /// How many entries are to come.
        left: u32,
        /// Whether the next value is the value for the key on the stack.
        has_key: bool,
    },
}

impl Buffer for Vec<Open> {
    fn empty(&mut self) {
        self.clear();
    }
}

/// Which values to unpack, and where they start.
#[derive(Clone, Copy)]
struct Part {
    limit: i64,
    offset: i64,
}

/// cmsgpack.unpack(text): all values.
pub(super) fn unpack(stack: &mut Stack<'_>, state: &State) -> Outcome {
    unpack_part(stack, state, |_| Ok(Part { limit: 0, offset: 0 }))
}

/// cmsgpack.unpack_one(text [, offset]): the offset of the next value, or -1 at the end, and one value.
pub(super) fn unpack_one(stack: &mut Stack<'_>, state: &State) -> Outcome {
    unpack_part(stack, state, |stack| Ok(Part { limit: 1, offset: offset(stack, 2)? }))
}

/// cmsgpack.unpack_limit(text, limit [, offset]): the offset of the next value, or -1 at the end, and up to that many
/// values.
pub(super) fn unpack_limit(stack: &mut Stack<'_>, state: &State) -> Outcome {
    unpack_part(stack, state, |stack| {
        Ok(Part { limit: to_i64(stack.number_argument(2)?), offset: offset(stack, 3)? })
    })
}

/// Returns an optional argument that is an offset.
fn offset(stack: &mut Stack<'_>, index: Index) -> Result<i64, Failure> {
    match stack.value(index) {
        Value::None | Value::Nil => Ok(0),
        _ => Ok(to_i64(stack.number_argument(index)?)),
    }
}

fn unpack_part(
    stack: &mut Stack<'_>,
    state: &State,
    part: fn(&mut Stack<'_>) -> Result<Part, Failure>,
) -> Outcome {
    stack.with_buffer(&state.open, |stack, open| {
        let part = part(stack)?;
        read_part(stack, part, open)
    })
}

fn read_part(stack: &mut Stack<'_>, part: Part, open: &mut Vec<Open>) -> Outcome {
    let Part { limit, offset } = part;
    let packed = stack.text_argument(1)?;
    stack.pop(stack.height() - 1);
    let length = packed.len();
    if offset < 0 || limit < 0 {
        // The second number is the length, although the message speaks of the limit.
        return Err(stack.fail(format_args!(
            "Invalid request to unpack with offset of {} and limit of {}.",
            offset as i32, length as i32
        )));
    }
    let Some(rest) = usize::try_from(offset).ok().and_then(|offset| packed.get(offset..)) else {
        return Err(stack.fail(format_args!(
            "Start offset {} greater than input length {}.",
            offset as i32, length as i32
        )));
    };
    let all = limit == 0 && offset == 0;
    let limit = if all { i64::from(i32::MAX) } else { limit };
    let mut rest = rest;
    let mut values = 0;
    while !rest.is_empty() && i64::from(values) < limit {
        read(stack, &mut rest, open)?;
        values += 1;
    }
    if all {
        return Ok(values);
    }
    if !stack.reserve(1) {
        return Err(stack.fail(format_args!("stack overflow (in function mp_unpack_full)")));
    }
    stack.push_number(if rest.is_empty() { -1.0 } else { (length - rest.len()) as f64 });
    stack.insert(2);
    Ok(values + 1)
}

/// Reads one value with all that is in it, and pushes it.
fn read(stack: &mut Stack<'_>, packed: &mut &[u8], open: &mut Vec<Open>) -> Result<(), Failure> {
    // The C library also has the position in each array on the stack. That decides how deep arrays can be.
    let mut arrays = 0;
    loop {
        // Lua counts the bytes of the strings that it makes.
        stack.count_work(0);
        match read_start(stack, packed, arrays)? {
            Some(Open::Array { .. }) if !stack.reserve(1 + arrays) => {
                return Err(stack.fail(format_args!("stack overflow (in function mp_decode_to_lua_array)")));
            }
            None | Some(Open::Array { left: 0, .. } | Open::Map { left: 0, .. }) => {}
            Some(table) => {
                arrays += Index::from(matches!(table, Open::Array { .. }));
                open.push(table);
                continue;
            }
        }
        // The value on top is complete. It belongs to the innermost table, which may be complete with it.
        loop {
            match open.last_mut() {
                None => return Ok(()),
                Some(Open::Map { has_key: has_key @ false, .. }) => {
                    *has_key = true;
                    break;
                }
                Some(Open::Map { left, has_key }) => {
                    stack.set_entry(stack.height() - 2);
                    *has_key = false;
                    *left -= 1;
                    if *left > 0 {
                        break;
                    }
                }
                Some(Open::Array { left, next }) => {
                    stack.set_element(stack.height() - 1, *next);
                    *next = next.wrapping_add(1);
                    *left -= 1;
                    if *left > 0 {
                        break;
                    }
                    arrays -= 1;
                }
            }
            open.pop();
        }
    }
}

/// Reads a value that is inside of that many arrays, and pushes it. If the value is an array or map, only reads its
/// start, pushes an empty table, and returns what is to come.
#[inline]
fn read_start(stack: &mut Stack<'_>, packed: &mut &[u8], arrays: Index) -> Result<Option<Open>, Failure> {
    let [form] = take(stack, packed)?;
    if !stack.reserve(1 + arrays) {
        return Err(stack.fail(format_args!(
            "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)"
        )));
    }
    let length = match form {
        0x00..=0x7f | 0xe0..=0xff => {
            stack.push_number((form as i8).into());
            return Ok(None);
        }
        0xa0..=0xbf => usize::from(form & 0x1f),
        0x80..=0x8f => return Ok(Some(map(stack, u32::from(form & 0xf)))),
        0x90..=0x9f => return Ok(Some(array(stack, u32::from(form & 0xf)))),
        0xd9 => usize::from(u8::from_be_bytes(take(stack, packed)?)),
        0xda => usize::from(u16::from_be_bytes(take(stack, packed)?)),
        0xdb => u32::from_be_bytes(take(stack, packed)?) as usize,
        0xdc => {
            let length = u16::from_be_bytes(take(stack, packed)?).into();
            return Ok(Some(array(stack, length)));
        }
        0xdd => {
            let length = u32::from_be_bytes(take(stack, packed)?);
            return Ok(Some(array(stack, length)));
        }
        0xde => {
            let length = u16::from_be_bytes(take(stack, packed)?).into();
            return Ok(Some(map(stack, length)));
        }
        0xdf => {
            let length = u32::from_be_bytes(take(stack, packed)?);
            return Ok(Some(map(stack, length)));
        }
        0xc0 => {
            stack.push_nil();
            return Ok(None);
        }
        0xc2 | 0xc3 => {
            stack.push_boolean(form == 0xc3);
            return Ok(None);
        }
        _ => {
            let number = read_number(stack, packed, form)?;
            stack.push_number(number);
            return Ok(None);
        }
    };
    let Some((bytes, rest)) = packed.split_at_checked(length) else { return Err(too_short(stack)) };
    stack.push_string(bytes);
    *packed = rest;
    Ok(None)
}

/// Reads the number after its first byte.
fn read_number(stack: &mut Stack<'_>, packed: &mut &[u8], form: u8) -> Result<f64, Failure> {
    Ok(match form {
        0xca => f32::from_be_bytes(take(stack, packed)?).into(),
        0xcb => f64::from_be_bytes(take(stack, packed)?),
        0xcc => u8::from_be_bytes(take(stack, packed)?).into(),
        0xcd => u16::from_be_bytes(take(stack, packed)?).into(),
        0xce => u32::from_be_bytes(take(stack, packed)?).into(),
        0xd0 => i8::from_be_bytes(take(stack, packed)?).into(),
        0xd1 => i16::from_be_bytes(take(stack, packed)?).into(),
        0xd2 => i32::from_be_bytes(take(stack, packed)?).into(),
        // Lua's integers are signed, so an unsigned one from 2^63 becomes negative.
        0xcf | 0xd3 => i64::from_be_bytes(take(stack, packed)?) as f64,
        _ => return Err(stack.fail(format_args!("Bad data format in input."))),
    })
}

fn array(stack: &mut Stack<'_>, left: u32) -> Open {
    stack.push_table();
    Open::Array { left, next: 1 }
}

fn map(stack: &mut Stack<'_>, left: u32) -> Open {
    stack.push_table();
    Open::Map { left, has_key: false }
}

/// Takes bytes from the start of the input.
#[inline]
fn take<const SIZE: usize>(stack: &mut Stack<'_>, packed: &mut &[u8]) -> Result<[u8; SIZE], Failure> {
    match packed.split_first_chunk() {
        Some((bytes, rest)) => {
            *packed = rest;
            Ok(*bytes)
        }
        None => Err(too_short(stack)),
    }
}

#[cold]
fn too_short(stack: &mut Stack<'_>) -> Failure {
    stack.fail(format_args!("Missing bytes in input."))
}
