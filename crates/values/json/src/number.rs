//! Numbers: integers of 64 bits, with or without a sign, and finite doubles.

use crate::Error;
use std::cmp::Ordering;

/// A number of a document.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    /// A number that is written without a fraction and an exponent, from `i64::MIN` to `u64::MAX`.
    Integer(i128),
    /// Any other number.
    Float(f64),
}

/// An operation on two numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arithmetic {
    /// The sum.
    Add,
    /// The difference.
    Subtract,
    /// The product.
    Multiply,
    /// The quotient, which is never an integer.
    Divide,
    /// What the division leaves.
    Remainder,
    /// The first to the power of the second.
    Power,
}

impl Number {
    /// Reads a number whose syntax is that of JSON. The result is infinite if the number is too large.
    pub(crate) fn read(text: &[u8]) -> Number {
        let (sign, digits) = text.strip_prefix(b"-").map_or((1, text), |digits| (-1, digits));
        if digits.len() <= 20 && digits.iter().all(u8::is_ascii_digit) && text != b"-0" {
            let value = digits.iter().fold(0, |value, digit| value * 10 + i128::from(digit - b'0'));
            if let Some(integer) = Number::integer(sign * value) {
                return integer;
            }
        }
        Number::Float(jiter::NumberFloat::from_bytes(text, false).map_or(f64::INFINITY, f64::from))
    }

    fn integer(value: i128) -> Option<Number> {
        (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&value).then_some(Number::Integer(value))
    }

    /// Returns the nearest double.
    pub fn to_f64(self) -> f64 {
        match self {
            Number::Integer(integer) => integer as f64,
            Number::Float(float) => float,
        }
    }

    /// Returns the number if it is an integer with a sign.
    pub fn to_i64(self) -> Option<i64> {
        match self {
            Number::Integer(integer) => integer.try_into().ok(),
            Number::Float(_) => None,
        }
    }

    /// Returns the integer for a double that has no fraction and fits an `i64`.
    pub(crate) fn as_whole(self) -> Option<Number> {
        match self {
            Number::Float(float) if float.fract() == 0.0 && float.abs() < i64::MAX as f64 => {
                Some(Number::Integer(float as i128))
            }
            _ => None,
        }
    }

    /// Appends the shortest text that reads as this number.
    pub fn print(self, into: &mut impl Extend<u8>) {
        match self {
            Number::Integer(integer) => into.extend(itoa::Buffer::new().format(integer).bytes()),
            Number::Float(float) if float.abs() < 1e15 => {
                into.extend(zmij::Buffer::new().format_finite(float).bytes())
            }
            Number::Float(float) => {
                // Redis writes 1e16 without a plus sign.
                for part in zmij::Buffer::new().format_finite(float).split('+') {
                    into.extend(part.bytes());
                }
            }
        }
    }

    /// Compares by value, so that 1 equals 1.0.
    pub(crate) fn compare(self, other: Number) -> Ordering {
        match (self, other) {
            (Number::Integer(left), Number::Integer(right)) => left.cmp(&right),
            _ => self.to_f64().partial_cmp(&other.to_f64()).expect("numbers are finite"),
        }
    }
}

impl Arithmetic {
    /// Computes the result, which is an integer if both numbers are. Fails if a document could not hold it.
    pub(crate) fn of(self, left: Number, right: Number) -> Result<Number, Error> {
        let (Number::Integer(a), Number::Integer(b)) = (left, right) else {
            return self.of_floats(left, right).map(Number::Float);
        };
        let exact = match self {
            Arithmetic::Add => a.checked_add(b),
            Arithmetic::Subtract => a.checked_sub(b),
            Arithmetic::Multiply => a.checked_mul(b),
            Arithmetic::Remainder => a.checked_rem(b),
            Arithmetic::Power if b >= 0 => u32::try_from(b).ok().and_then(|b| a.checked_pow(b)),
            Arithmetic::Power | Arithmetic::Divide => return self.of_floats(left, right).map(Number::Float),
        };
        exact.and_then(Number::integer).ok_or(Error::Overflow)
    }

    fn of_floats(self, left: Number, right: Number) -> Result<f64, Error> {
        let (a, b) = (left.to_f64(), right.to_f64());
        let result = match self {
            Arithmetic::Add => a + b,
            Arithmetic::Subtract => a - b,
            Arithmetic::Multiply => a * b,
            Arithmetic::Divide => a / b,
            Arithmetic::Remainder => a % b,
            // The system's pow may round differently on a replica.
            Arithmetic::Power => libm::pow(a, b),
        };
        result.is_finite().then_some(result).ok_or(Error::NotFinite)
    }

    /// Returns whether RedisJSON gets the same result. Its integers are `i64`, wrap around, and stay integers in any power.
    pub(crate) fn is_like_redis(left: Number, right: Number, result: Number) -> bool {
        let is_unsigned = |number: Number| matches!(number, Number::Integer(_)) && number.to_i64().is_none();
        let are_integers = matches!((left, right), (Number::Integer(_), Number::Integer(_)));
        !(is_unsigned(left) || is_unsigned(right) || (are_integers && result.to_i64().is_none()))
    }

    /// Returns whether valkey-json gets a result of the same value. It uses doubles for all but sums that fit into an `i64`.
    pub(crate) fn is_like_valkey(self, left: Number, right: Number, result: Number) -> bool {
        let Number::Integer(exact) = result else { return true };
        let all_fit = [left, right, result].iter().all(|number| number.to_i64().is_some());
        (self == Arithmetic::Add && all_fit)
            || self.of_floats(left, right).is_ok_and(|float| float as i128 == exact)
    }
}
