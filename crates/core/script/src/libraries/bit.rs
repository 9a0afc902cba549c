//! The library `bit`: operations on numbers as 32 bits. It follows Lua BitOp 1.0.2.
//!
//! A number is first rounded to an integer, of which the lowest 32 bits count. Results are signed.

use super::stack::{Failure, Function, Index, Outcome, Stack};

/// This number moves the lowest 32 bits of an integer to the lowest bits of the double: 2^52 + 2^51.
const SHIFT: f64 = 6_755_399_441_055_744.0;

/// Pushes the library.
pub(super) fn push(stack: &mut Stack<'_>) {
    let functions = [
        Function::new("tobit", |stack, ()| unary(stack, |a| a)),
        Function::new("bnot", |stack, ()| unary(stack, |a| !a)),
        Function::new("band", |stack, ()| fold(stack, |a, b| a & b)),
        Function::new("bor", |stack, ()| fold(stack, |a, b| a | b)),
        Function::new("bxor", |stack, ()| fold(stack, |a, b| a ^ b)),
        Function::new("lshift", |stack, ()| shift(stack, |a, n| a << n)),
        Function::new("rshift", |stack, ()| shift(stack, |a, n| a >> n)),
        Function::new("arshift", |stack, ()| shift(stack, |a, n| (a as i32 >> n) as u32)),
        Function::new("rol", |stack, ()| shift(stack, u32::rotate_left)),
        Function::new("ror", |stack, ()| shift(stack, u32::rotate_right)),
        Function::new("bswap", |stack, ()| unary(stack, u32::swap_bytes)),
        Function::new("tohex", tohex),
    ];
    stack.push_library(&functions, functions.len() as Index);
}

fn unary(stack: &mut Stack<'_>, operation: impl Fn(u32) -> u32) -> Outcome {
    let bits = argument(stack, 1)?;
    answer(stack, operation(bits))
}

fn fold(stack: &mut Stack<'_>, operation: impl Fn(u32, u32) -> u32) -> Outcome {
    let mut bits = argument(stack, 1)?;
    // From the last to the second: of several wrong arguments, the last one is named.
    for index in (2..=stack.height()).rev() {
        bits = operation(bits, argument(stack, index)?);
    }
    answer(stack, bits)
}

fn shift(stack: &mut Stack<'_>, operation: impl Fn(u32, u32) -> u32) -> Outcome {
    let bits = argument(stack, 1)?;
    let places = argument(stack, 2)? & 31;
    answer(stack, operation(bits, places))
}

/// bit.tohex(x [, n]): the last `n` hexadecimal digits, in upper case if `n` is negative.
fn tohex(stack: &mut Stack<'_>, (): &()) -> Outcome {
    let bits = argument(stack, 1)?;
    let wanted = if stack.height() < 2 { 8 } else { argument(stack, 2)? as i32 };
    let alphabet = if wanted < 0 { b"0123456789ABCDEF" } else { b"0123456789abcdef" };
    let digits: [u8; 8] = std::array::from_fn(|place| alphabet[(bits >> (28 - 4 * place) & 15) as usize]);
    let length = wanted.unsigned_abs().min(8) as usize;
    stack.push_string(&digits[8 - length..]);
    Ok(1)
}

/// Returns the bits of an argument.
#[inline]
fn argument(stack: &mut Stack<'_>, index: Index) -> Result<u32, Failure> {
    Ok((stack.number_argument(index)? + SHIFT).to_bits() as u32)
}

#[inline]
fn answer(stack: &mut Stack<'_>, bits: u32) -> Outcome {
    stack.push_number((bits as i32).into());
    Ok(1)
}
