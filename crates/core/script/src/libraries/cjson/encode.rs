//! cjson.encode: a JSON text of a value.
//!
//! Tables are followed without recursion, so that the nesting of a script's tables needs no native stack. A table with
//! only positive integers as keys is an array, any other and the empty one is an object. A table whose
//! metatable has `__is_cjson_array` is always an array, of the length that `#` gives.

use super::super::cast::to_i32;
use super::super::stack::{Buffer, Failure, Outcome, Stack, Value};
use super::{ARRAY_MARK, Settings, State, number, run_length};
use crate::bounded::Bounded;

/// No number takes more bytes.
const LONGEST_NUMBER: usize = 32;

/// What `encode` needs while it runs.
#[derive(Debug, Default)]
pub(super) struct Buffers {
    output: Bounded,
    /// The tables that are being written, from the outermost.
    open: Vec<Open>,
}

impl Buffer for Buffers {
    fn empty(&mut self) {
        self.output.empty();
        self.open.clear();
    }
}

/// A table of which some members are written. The table itself is on the stack.
#[derive(Debug)]
enum Open {
    /// `next` is the position of the next element. The array is on top of the stack.
    Array { next: i32, length: i32 },
    /// The last key is on top of the stack, and the table below it.
    Object { empty: bool },
}

/// cjson.encode(value)
pub(super) fn encode(stack: &mut Stack<'_>, state: &State) -> Outcome {
    if stack.height() != 1 {
        return Err(stack.fail_argument(1, &[b"expected 1 argument"]));
    }
    stack.with_buffer(&state.encoder, |stack, buffers| {
        buffers.output.set_limit(stack.memory_limit());
        write(stack, state.settings(), buffers)?;
        stack.push_output(&buffers.output)?;
        if state.settings().encode_keep_buffer.get() == 0 {
            *buffers = Buffers::default();
        }
        Ok(1)
    })
}

/// Writes the value on top of the stack, and removes it.
fn write(stack: &mut Stack<'_>, settings: &Settings, buffers: &mut Buffers) -> Result<(), Failure> {
    let Buffers { output, open } = buffers;
    loop {
        stack.check_output(output)?;
        if write_simple(stack, settings, output)? {
            stack.pop(1);
        } else {
            open.push(open_table(stack, settings, output, open.len() + 1)?);
        }
        // Tables whose last member was written end here.
        loop {
            let Some(table) = open.last_mut() else { return Ok(()) };
            if push_member(stack, settings, output, table)? {
                break;
            }
            open.pop();
            stack.pop(1);
        }
    }
}

/// Writes the value on top of the stack. Returns false if it is a table.
#[inline]
fn write_simple(stack: &mut Stack<'_>, settings: &Settings, output: &mut Bounded) -> Result<bool, Failure> {
    let top = stack.height();
    match stack.value(top) {
        Value::String(bytes) => write_string(output, bytes),
        Value::Number(number) => write_number(stack, settings, output, number)?,
        Value::Boolean(true) => output.extend_from_slice(b"true"),
        Value::Boolean(false) => output.extend_from_slice(b"false"),
        Value::Nil | Value::Null => output.extend_from_slice(b"null"),
        Value::Table => return Ok(false),
        Value::None | Value::Other => {
            let kind = stack.type_name(top);
            return Err(cannot_write(stack, kind, "type not supported"));
        }
    }
    Ok(true)
}

/// Writes the start of the table on top of the stack. `depth` is 1 for the outermost table.
fn open_table(
    stack: &mut Stack<'_>,
    settings: &Settings,
    output: &mut Bounded,
    depth: usize,
) -> Result<Open, Failure> {
    if depth > settings.encode_max_depth.get() as usize || !stack.reserve(3) {
        return Err(stack.fail(format_args!("Cannot serialise, excessive nesting ({depth})")));
    }
    let table = stack.height();
    let is_marked = stack.has_metafield(table, ARRAY_MARK);
    let length = if is_marked { stack.length(table) } else { array_length(stack, settings)? };
    if is_marked || length > 0 {
        output.push(b'[');
        Ok(Open::Array { next: 1, length })
    } else {
        output.push(b'{');
        stack.push_nil();
        Ok(Open::Object { empty: true })
    }
}

/// Pushes the next member of a table, after writing what comes before it. After the last member writes the end of the
/// table, and returns false.
#[inline]
fn push_member(
    stack: &mut Stack<'_>,
    settings: &Settings,
    output: &mut Bounded,
    table: &mut Open,
) -> Result<bool, Failure> {
    let top = stack.height();
    match table {
        Open::Array { next, length } => {
            if *next > *length {
                output.push(b']');
                return Ok(false);
            }
            if *next > 1 {
                output.push(b',');
            }
            stack.push_element(top, *next);
            // The length may be the largest number.
            *next = next.saturating_add(1);
        }
        Open::Object { empty } => {
            if !stack.next_entry(top - 1) {
                output.push(b'}');
                return Ok(false);
            }
            if !*empty {
                output.push(b',');
            }
            *empty = false;
            write_key(stack, settings, output)?;
        }
    }
    Ok(true)
}

/// Writes the key below the value on top of the stack.
#[inline]
fn write_key(stack: &mut Stack<'_>, settings: &Settings, output: &mut Bounded) -> Result<(), Failure> {
    let index = stack.height() - 1;
    match stack.value(index) {
        Value::String(key) => write_string(output, key),
        Value::Number(key) => {
            output.push(b'"');
            write_number(stack, settings, output, key)?;
            output.push(b'"');
        }
        _ => {
            let kind = stack.type_name(index);
            return Err(cannot_write(stack, kind, "table key must be a number or string"));
        }
    }
    output.push(b':');
    Ok(())
}

/// Returns the largest key of the table on top of the stack, if it is to be written as an array. Returns 0 or less if
/// it is to be written as an object.
fn array_length(stack: &mut Stack<'_>, settings: &Settings) -> Result<i32, Failure> {
    let table = stack.height();
    let mut largest = 0_i32;
    let mut elements = 0_i32;
    stack.push_nil();
    while stack.next_entry(table) {
        match stack.value(table + 1) {
            Value::Number(key) if key >= 1.0 && key.floor() == key => {
                if key > largest.into() {
                    // A key beyond the range of C's `int` becomes the smallest one, and the table an object.
                    largest = to_i32(key);
                }
                elements += 1;
                stack.pop(1);
            }
            _ => {
                stack.pop(2);
                return Ok(-1);
            }
        }
    }
    let ratio = settings.sparse_ratio.get();
    if ratio > 0 && largest > elements.wrapping_mul(ratio) && largest > settings.sparse_safe.get() {
        if settings.sparse_convert.get() == 0 {
            return Err(cannot_write(stack, "table", "excessively sparse array"));
        }
        return Ok(-1);
    }
    Ok(largest)
}

fn write_number(
    stack: &mut Stack<'_>,
    settings: &Settings,
    output: &mut Bounded,
    value: f64,
) -> Result<(), Failure> {
    if !value.is_finite() {
        match settings.encode_invalid_numbers.get() {
            0 => return Err(cannot_write(stack, "number", "must not be NaN or Inf")),
            1 => {}
            _ => {
                output.extend_from_slice(b"null");
                return Ok(());
            }
        }
    }
    let precision = settings.encode_number_precision.get() as usize;
    output.append(LONGEST_NUMBER, |bytes| number::write(bytes, value, precision));
    Ok(())
}

/// Writes a string in quotes. Bytes that are not ASCII stay as they are.
#[inline]
fn write_string(output: &mut Bounded, mut bytes: &[u8]) {
    output.push(b'"');
    loop {
        let literal = run_length(bytes, is_escaped);
        output.extend_from_slice(&bytes[..literal]);
        let Some(&byte) = bytes.get(literal) else { break };
        write_escape(output, byte);
        bytes = &bytes[literal + 1..];
    }
    output.push(b'"');
}

#[inline]
fn is_escaped(byte: u8) -> bool {
    (byte < b' ') | (byte == b'"') | (byte == b'\\') | (byte == b'/') | (byte == 0x7f)
}

fn write_escape(output: &mut Bounded, byte: u8) {
    let letter = match byte {
        b'"' | b'\\' | b'/' => byte,
        8 => b'b',
        b'\t' => b't',
        b'\n' => b'n',
        12 => b'f',
        b'\r' => b'r',
        _ => {
            let digit = |value: u8| b"0123456789abcdef"[usize::from(value)];
            output.extend_from_slice(&[b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte & 15)]);
            return;
        }
    };
    output.extend_from_slice(&[b'\\', letter]);
}

#[cold]
fn cannot_write(stack: &mut Stack<'_>, kind: &str, reason: &str) -> Failure {
    stack.fail(format_args!("Cannot serialise {kind}: {reason}"))
}
