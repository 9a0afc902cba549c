//! The library `struct`: binary records from values and back. It follows the library of Roberto Ierusalimschy as Redis
//! has it.
//!
//! | in a format | meaning |
//! |---|---|
//! | `>` `<` | the next numbers are big-endian, or little-endian as at the start |
//! | `!n` | the next numbers are aligned to their size, but at most to n (default 8); at the start n is 1 |
//! | `x` | a zero byte |
//! | `b` `h` `l` `in` | an integer of 1, 2, 8 or n bytes (default 4); a capital letter makes it unsigned |
//! | `T` | an unsigned integer of 8 bytes |
//! | `f` `d` | a number of 4 or 8 bytes |
//! | `s` | a string with a zero byte after it |
//! | `cn` | a string of n bytes (default 1); `c0` is a whole string, or one as long as the number before it says |
//! | space | nothing |

use super::cast::{to_i64, to_u64};
use super::stack::{Failure, Function, Index, Lent, Outcome, Stack, Value};
use super::until_zero;
use crate::bounded::Bounded;

/// The largest integer in a record, in bytes.
const MAX_INTEGER: usize = 32;
/// The alignment of `!` without a number.
const DEFAULT_ALIGNMENT: i32 = 8;

/// What the functions share: the record that is being written.
type State = Lent<Bounded>;

/// Pushes the library.
pub(super) fn push(stack: &mut Stack<'_>) {
    let functions =
        [Function::new("pack", pack), Function::new("unpack", unpack), Function::new("size", size)];
    stack.push_library(&functions, functions.len() as Index);
}

/// struct.pack(format, value ...)
fn pack(stack: &mut Stack<'_>, state: &State) -> Outcome {
    stack.with_buffer(state, |stack, record| {
        record.set_limit(stack.memory_limit());
        write(stack, record)?;
        stack.push_output(record)?;
        Ok(1)
    })
}

fn write(stack: &mut Stack<'_>, record: &mut Bounded) -> Result<(), Failure> {
    let mut format = Format::of_call(stack)?;
    // The first missing argument is reported as nil.
    stack.push_nil();
    let mut argument = 2;
    while let Some(option) = format.next(stack)? {
        let padding = format.padding(record.bytes().len(), option);
        record.append(padding, |bytes| bytes.resize(bytes.len() + padding, 0));
        match option.letter {
            b'b' | b'B' | b'h' | b'H' | b'l' | b'L' | b'T' | b'i' | b'I' => {
                write_integer(record, stack.number_argument(argument)?, option.size, format.big_endian);
            }
            b'x' => {
                record.push(0);
                continue;
            }
            b'f' => {
                let number = stack.number_argument(argument)? as f32;
                record.extend_from_slice(&format.ordered(number.to_le_bytes()));
            }
            b'd' => {
                let number = stack.number_argument(argument)?;
                record.extend_from_slice(&format.ordered(number.to_le_bytes()));
            }
            b'c' | b's' => {
                let text = stack.text_argument(argument)?;
                let size = if option.size == 0 { text.len() } else { option.size };
                let Some(text) = text.get(..size) else {
                    // The argument after the one that is too short is blamed.
                    return Err(stack.fail_argument(argument + 1, &[b"string too short"]));
                };
                record.extend_from_slice(text);
                if option.letter == b's' {
                    record.push(0);
                }
            }
            _ => {
                format.control(stack, option)?;
                continue;
            }
        }
        stack.check_output(record)?;
        argument += 1;
    }
    Ok(())
}

fn write_integer(record: &mut Bounded, number: f64, size: usize, big_endian: bool) {
    let value = if number < 0.0 { to_i64(number) as u64 } else { to_u64(number) };
    // Bytes beyond the eighth are zero, also for negative numbers.
    let mut bytes = [0; MAX_INTEGER];
    bytes[..8].copy_from_slice(&value.to_le_bytes());
    let bytes = &mut bytes[..size];
    if big_endian {
        bytes.reverse();
    }
    record.extend_from_slice(bytes);
}

/// struct.unpack(format, record [, position]): the values, and the position after them.
fn unpack(stack: &mut Stack<'_>, _: &State) -> Outcome {
    let mut format = Format::of_call(stack)?;
    let record = stack.text_argument(2)?;
    let mut at = match stack.value(3) {
        Value::None | Value::Nil => 0,
        _ => match to_i64(stack.number_argument(3)?) as usize {
            0 => return Err(stack.fail_argument(3, &[b"offset must be 1 or greater"])),
            position => position - 1,
        },
    };
    let arguments = stack.height();
    while let Some(option) = format.next(stack)? {
        at = at.wrapping_add(format.padding(at, option));
        let mut bytes = part(stack, record, at, option.size)?;
        if !stack.reserve(2) {
            return Err(stack.fail(format_args!("stack overflow (too many results)")));
        }
        let mut size = option.size;
        match option.letter {
            b'b' | b'B' | b'h' | b'H' | b'l' | b'L' | b'T' | b'i' | b'I' => {
                let signed = option.letter.is_ascii_lowercase();
                stack.push_number(read_integer(bytes, format.big_endian, signed));
            }
            b'f' => {
                let bytes = bytes.try_into().expect("this option has four bytes");
                stack.push_number(f32::from_le_bytes(format.ordered(bytes)).into());
            }
            b'd' => {
                let bytes = bytes.try_into().expect("this option has eight bytes");
                stack.push_number(f64::from_le_bytes(format.ordered(bytes)));
            }
            b'c' => {
                if size == 0 {
                    let top = stack.height();
                    let Some(length) = stack.number(top).filter(|_| top > arguments) else {
                        return Err(stack.fail(format_args!("format 'c0' needs a previous size")));
                    };
                    stack.pop(1);
                    size = to_u64(length) as usize;
                    bytes = part(stack, record, at, size)?;
                }
                stack.push_string(bytes);
            }
            b's' => {
                let Some(length) = record[at..].iter().position(|&byte| byte == 0) else {
                    stack.count_work(record.len() - at);
                    return Err(stack.fail(format_args!("unfinished string in data")));
                };
                stack.push_string(&record[at..at + length]);
                size = length + 1;
            }
            b'x' => {}
            _ => format.control(stack, option)?,
        }
        at += size;
    }
    stack.push_number(at.wrapping_add(1) as i64 as f64);
    Ok(stack.height() - arguments)
}

/// Returns a part of a record. Fails if the record ends before.
fn part<'a>(stack: &mut Stack<'_>, record: &'a [u8], at: usize, size: usize) -> Result<&'a [u8], Failure> {
    let found = at.checked_add(size).and_then(|end| record.get(at..end));
    found.ok_or_else(|| stack.fail_argument(2, &[b"data string too short"]))
}

fn read_integer(bytes: &[u8], big_endian: bool, signed: bool) -> f64 {
    let add = |value: u64, byte: &u8| value << 8 | u64::from(*byte);
    // Of integers beyond eight bytes, only the lowest eight count.
    let mut value = if big_endian { bytes.iter().fold(0, add) } else { bytes.iter().rev().fold(0, add) };
    if !signed {
        return value as f64;
    }
    // The sign bit of a larger integer wraps round, as the processor shifts.
    let sign = u64::MAX.wrapping_shl((bytes.len() as u32 * 8).wrapping_sub(1));
    if value & sign != 0 {
        value |= sign;
    }
    value as i64 as f64
}

/// struct.size(format)
fn size(stack: &mut Stack<'_>, _: &State) -> Outcome {
    let mut format = Format::of_call(stack)?;
    let mut size = 0;
    while let Some(option) = format.next(stack)? {
        size += format.padding(size, option);
        match option.letter {
            b's' => return Err(stack.fail_argument(1, &[b"option 's' has no fixed size"])),
            b'c' if option.size == 0 => {
                return Err(stack.fail_argument(1, &[b"option 'c0' has no fixed size"]));
            }
            // Unknown letters and digits count nothing.
            letter if letter.is_ascii_alphanumeric() => size += option.size,
            _ => format.control(stack, option)?,
        }
    }
    stack.push_number(size as f64);
    Ok(1)
}

/// A letter of a format, and how many bytes it stands for. Control characters and strings have 0.
#[derive(Clone, Copy, Debug)]
struct FormatOption {
    letter: u8,
    size: usize,
}

/// The rest of a format, and what its control characters have set.
#[derive(Debug)]
struct Format<'a> {
    rest: &'a [u8],
    big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    /// Returns the format that is the first argument.
    fn of_call(stack: &mut Stack<'a>) -> Result<Self, Failure> {
        let text = stack.text_argument(1)?;
        stack.count_work(text.len());
        Ok(Format { rest: until_zero(text), big_endian: false, alignment: 1 })
    }

    /// Takes the next option.
    fn next(&mut self, stack: &mut Stack<'_>) -> Result<Option<FormatOption>, Failure> {
        let Some((&letter, rest)) = self.rest.split_first() else { return Ok(None) };
        self.rest = rest;
        stack.count_work(0);
        let size = match letter {
            b'b' | b'B' | b'x' => 1,
            b'h' | b'H' => 2,
            b'f' => 4,
            b'l' | b'L' | b'T' | b'd' => 8,
            b'c' => self.number(stack, 1)? as usize,
            b'i' | b'I' => {
                let size = self.number(stack, 4)?;
                if size > MAX_INTEGER as i32 {
                    return Err(stack
                        .fail(format_args!("integral size {size} is larger than limit of {MAX_INTEGER}")));
                }
                size as usize
            }
            _ => 0,
        };
        Ok(Some(FormatOption { letter, size }))
    }

    /// Takes a number, if there is one.
    fn number(&mut self, stack: &mut Stack<'_>, default: i32) -> Result<i32, Failure> {
        let length = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(length);
        if digits.is_empty() {
            return Ok(default);
        }
        self.rest = rest;
        digits
            .iter()
            .try_fold(0_i32, |number, digit| number.checked_mul(10)?.checked_add(i32::from(digit - b'0')))
            .ok_or_else(|| stack.fail(format_args!("integral size overflow")))
    }

    /// Returns how many bytes there must be at a position before an option.
    fn padding(&self, at: usize, option: FormatOption) -> usize {
        if option.size == 0 || option.letter == b'c' {
            return 0;
        }
        // A size that is no power of two gives odd results, which are those of the C library.
        let size = option.size.min(self.alignment);
        size.wrapping_sub(at & (size - 1)) & (size - 1)
    }

    /// Turns the bytes of a number round if the format says so.
    fn ordered<const SIZE: usize>(&self, mut bytes: [u8; SIZE]) -> [u8; SIZE] {
        if self.big_endian {
            bytes.reverse();
        }
        bytes
    }

    /// Obeys a control character, or fails because the option is unknown.
    fn control(&mut self, stack: &mut Stack<'_>, option: FormatOption) -> Result<(), Failure> {
        match option.letter {
            b' ' => {}
            b'>' => self.big_endian = true,
            b'<' => self.big_endian = false,
            b'!' => {
                let alignment = self.number(stack, DEFAULT_ALIGNMENT)?;
                if alignment.count_ones() != 1 {
                    return Err(stack.fail(format_args!("alignment {alignment} is not a power of 2")));
                }
                self.alignment = alignment as usize;
            }
            letter => return Err(stack.fail_argument(1, &[b"invalid format option '", &[letter], b"'"])),
        }
        Ok(())
    }
}
