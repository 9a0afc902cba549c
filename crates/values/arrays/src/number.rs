//! Elements as numbers.
//!
//! Redis keeps an element as a double if that prints as the same text, and if the last two bits of the double are zero. This shows in
//! RDB, and in the last digits of sums: such an element counts as its double, and any other as a `long double`.

use crate::{Item, grisu};
use datatypes::sorted_set::{format_score, format_score_digits, parse_score};
use datatypes::{Decimal, LongDouble};

/// Appends the element that a double of Redis stands for.
pub fn write_double(number: f64, into: &mut Vec<u8>) {
    let start = into.len();
    // Redis prints a whole number of up to 62 bits with all its digits.
    if !number.is_finite() || number.fract() == 0.0 && number.abs() <= (1u64 << 62) as f64 {
        format_score(number, into);
    } else {
        let (digits, scale) = grisu::digits(number.abs());
        format_score_digits(number < 0.0, Decimal::new(digits as i64).as_bytes(), scale, into);
    }
    if into[start..].iter().all(|&byte| byte == b'-' || byte.is_ascii_digit()) {
        into.extend_from_slice(b".0");
    }
}

/// Returns the double as which Redis keeps an element, if it does. `printed` is a buffer for this function.
pub fn as_double(text: &[u8], printed: &mut Vec<u8>) -> Option<f64> {
    let is_simple = |byte: &u8| matches!(byte, b'-' | b'.' | b'0'..=b'9');
    if text.len() > 32 || !text.contains(&b'.') || !text.iter().all(is_simple) {
        return None;
    }
    let number = parse_score(text).filter(|number| number.to_bits() & 3 == 0)?;
    printed.clear();
    write_double(number, printed);
    (printed == text).then_some(number)
}

/// An operation of AROP on numbers. Elements that are no numbers do not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// The sum.
    Sum,
    /// The lowest number.
    Min,
    /// The highest number.
    Max,
    /// The bits that all numbers have, without their fractions.
    And,
    /// The bits that any number has.
    Or,
    /// The bits that an odd count of numbers has.
    Xor,
}

/// The result of an [`Operation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Total {
    /// No element was a number.
    None,
    /// The result of an operation on bits.
    Bits(i64),
    /// The result of another operation.
    Number(LongDouble),
    /// The sum of both infinities.
    NotANumber,
}

impl Operation {
    /// Returns the total with one more element. `printed` is a buffer for this function.
    pub fn apply(self, total: Total, item: Item<'_>, printed: &mut Vec<u8>) -> Total {
        let number = match item {
            Item::Int(integer) => Some(LongDouble::from(integer)),
            Item::Str(text) => {
                as_double(text, printed).map(LongDouble::of_finite).or_else(|| LongDouble::parse(text))
            }
        };
        let Some(number) = number else { return total };
        if matches!(self, Operation::And | Operation::Or | Operation::Xor) {
            let Some(bits) = number.truncated() else { return total };
            return Total::Bits(match (self, total) {
                (Operation::And, Total::Bits(all)) => all & bits,
                (Operation::Or, Total::Bits(all)) => all | bits,
                (_, Total::Bits(all)) => all ^ bits,
                _ => bits,
            });
        }
        match (self, total) {
            (_, Total::None) => Total::Number(number),
            (Operation::Sum, Total::Number(sum)) => sum.plus(number).map_or(Total::NotANumber, Total::Number),
            (Operation::Min, Total::Number(least)) if number.is_below(least) => Total::Number(number),
            (Operation::Max, Total::Number(most)) if most.is_below(number) => Total::Number(number),
            _ => total,
        }
    }
}
