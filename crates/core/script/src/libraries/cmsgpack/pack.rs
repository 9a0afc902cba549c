//! cmsgpack.pack: the MessagePack of values.

use super::super::cast::{to_i32, to_i64};
use super::super::stack::{Failure, Index, Outcome, Stack, Value};
use super::State;
use crate::bounded::Bounded;

/// How many tables may be nested.
const MAX_NESTING: usize = 16;

/// The first bytes of the forms of an array or map, by the size of their length.
struct Forms {
    fix: u8,
    short: u8,
    long: u8,
}

const ARRAY: Forms = Forms { fix: 0x90, short: 0xdc, long: 0xdd };
const MAP: Forms = Forms { fix: 0x80, short: 0xde, long: 0xdf };

/// cmsgpack.pack(value [, value ...]): the values one after the other.
pub(super) fn pack(stack: &mut Stack<'_>, state: &State) -> Outcome {
    let values = stack.height();
    if values == 0 {
        return Err(stack.fail_argument(0, &[b"MessagePack pack needs input."]));
    }
    if !stack.reserve(values) {
        return Err(stack.fail_argument(0, &[b"Too many arguments for MessagePack pack."]));
    }
    stack.with_buffer(&state.packed, |stack, packed| {
        packed.set_limit(stack.memory_limit());
        for index in 1..=values {
            write(stack, packed, index, 0)?;
        }
        stack.push_output(packed)?;
        Ok(1)
    })
}

/// Writes the value at an index, which is in `nesting` tables.
fn write(stack: &mut Stack<'_>, packed: &mut Bounded, index: Index, nesting: usize) -> Result<(), Failure> {
    stack.check_output(packed)?;
    match stack.value(index) {
        Value::String(bytes) => write_string(packed, bytes),
        Value::Number(number) => write_number(packed, number),
        Value::Boolean(value) => packed.push(if value { 0xc3 } else { 0xc2 }),
        Value::Table if nesting < MAX_NESTING => return write_table(stack, packed, index, nesting + 1),
        _ => packed.push(0xc0),
    }
    Ok(())
}

fn write_table(
    stack: &mut Stack<'_>,
    packed: &mut Bounded,
    table: Index,
    nesting: usize,
) -> Result<(), Failure> {
    if !stack.reserve(3) {
        return Err(stack.fail(format_args!("stack overflow (in function table_is_an_array)")));
    }
    let top = stack.height();
    if let Some(length) = array_length(stack, table) {
        write_length(packed, &ARRAY, length as usize);
        for position in 1..=length {
            stack.push_element(table, position);
            write(stack, packed, top + 1, nesting)?;
            stack.pop(1);
        }
        return Ok(());
    }
    let mut entries = 0;
    stack.push_nil();
    while stack.next_entry(table) {
        entries += 1;
        stack.pop(1);
    }
    write_length(packed, &MAP, entries);
    stack.push_nil();
    while stack.next_entry(table) {
        write(stack, packed, top + 1, nesting)?;
        write(stack, packed, top + 2, nesting)?;
        stack.pop(1);
    }
    Ok(())
}

/// Returns the length of a table whose keys are 1 to n, or none if it has others.
fn array_length(stack: &mut Stack<'_>, table: Index) -> Option<i32> {
    let mut largest = 0;
    let mut elements = 0;
    stack.push_nil();
    while stack.next_entry(table) {
        stack.pop(1);
        match stack.value(stack.height()) {
            Value::Number(key) if key > 0.0 && f64::from(to_i32(key)) == key => {
                largest = largest.max(to_i32(key));
                elements += 1;
            }
            _ => {
                stack.pop(1);
                return None;
            }
        }
    }
    (largest == elements).then_some(largest)
}

fn write_string(packed: &mut Bounded, bytes: &[u8]) {
    match bytes.len() {
        length @ 0..32 => packed.push(0xa0 | length as u8),
        length @ 32..=0xff => packed.extend_from_slice(&[0xd9, length as u8]),
        length @ 0x100..=0xffff => write_long(packed, 0xda, (length as u16).to_be_bytes()),
        length => write_long(packed, 0xdb, (length as u32).to_be_bytes()),
    }
    packed.extend_from_slice(bytes);
}

fn write_length(packed: &mut Bounded, forms: &Forms, length: usize) {
    match length {
        0..=15 => packed.push(forms.fix | length as u8),
        16..=0xffff => write_long(packed, forms.short, (length as u16).to_be_bytes()),
        _ => write_long(packed, forms.long, (length as u32).to_be_bytes()),
    }
}

fn write_number(packed: &mut Bounded, number: f64) {
    let integer = to_i64(number);
    if integer as f64 == number {
        write_integer(packed, integer);
    } else if f64::from(number as f32) == number {
        write_long(packed, 0xca, (number as f32).to_be_bytes());
    } else {
        write_long(packed, 0xcb, number.to_be_bytes());
    }
}

fn write_integer(packed: &mut Bounded, integer: i64) {
    match integer {
        -32..=0x7f => packed.push(integer as u8),
        0x80..=0xff => packed.extend_from_slice(&[0xcc, integer as u8]),
        0x100..=0xffff => write_long(packed, 0xcd, (integer as u16).to_be_bytes()),
        0x1_0000..=0xffff_ffff => write_long(packed, 0xce, (integer as u32).to_be_bytes()),
        0x1_0000_0000.. => write_long(packed, 0xcf, integer.to_be_bytes()),
        -0x80..=-33 => packed.extend_from_slice(&[0xd0, integer as u8]),
        -0x8000..=-0x81 => write_long(packed, 0xd1, (integer as i16).to_be_bytes()),
        -0x8000_0000..=-0x8001 => write_long(packed, 0xd2, (integer as i32).to_be_bytes()),
        _ => write_long(packed, 0xd3, integer.to_be_bytes()),
    }
}

/// Writes the first byte of a form, and the number after it.
#[inline]
fn write_long<const SIZE: usize>(packed: &mut Bounded, form: u8, number: [u8; SIZE]) {
    packed.push(form);
    packed.extend_from_slice(&number);
}
