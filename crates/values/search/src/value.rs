//! The values in rows, and ranks.
//!
//! A *rank* is a string of bytes that sorts as its values do. Hits, rows and groups are kept, cut and merged by their ranks alone.
//! The rank of a document ends with its key, so no two are equal, and the order does not depend on where documents lie.

use std::borrow::Cow;

#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    #[default]
    Null,
    Number(f64),
    Text(Vec<u8>),
    List(Vec<Value>),
    /// Names and values, in turns.
    Map(Vec<Value>),
}

impl From<bool> for Value {
    fn from(truth: bool) -> Value {
        Value::Number(f64::from(u8::from(truth)))
    }
}

impl Value {
    /// Returns the number that the value is or spells.
    pub fn number(&self) -> Option<f64> {
        match self {
            Value::Number(number) => Some(*number),
            Value::Text(text) => parse_number(text),
            _ => None,
        }
    }

    /// Returns the text of a string or a number.
    pub fn text(&self) -> Option<Cow<'_, [u8]>> {
        match self {
            Value::Number(number) => Some(Cow::Owned(format_number(*number).into_bytes())),
            Value::Text(text) => Some(Cow::Borrowed(text)),
            _ => None,
        }
    }

    pub fn is_true(&self) -> bool {
        match self {
            Value::Null => false,
            Value::Number(number) => *number != 0.0,
            Value::Text(text) => !text.is_empty(),
            Value::List(items) | Value::Map(items) => !items.is_empty(),
        }
    }

    /// Returns the items of a list, or else the value itself.
    pub fn items(&self) -> &[Value] {
        match self {
            Value::List(items) => items,
            other => std::slice::from_ref(other),
        }
    }

    pub fn memory(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::Null | Value::Number(_) => 0,
                Value::Text(text) => text.capacity(),
                Value::List(items) | Value::Map(items) => items.iter().map(Value::memory).sum(),
            }
    }

    /// Appends the value to a rank. A missing value comes last in both directions.
    pub fn rank(&self, descending: bool, rank: &mut Vec<u8>) {
        let start = rank.len();
        match self {
            Value::Null => return rank.push(u8::MAX),
            Value::Number(number) => {
                rank.push(1);
                rank.extend_from_slice(&number_rank(*number).to_be_bytes());
            }
            Value::Text(text) => {
                rank.push(2);
                for part in text.split(|&byte| byte == 0) {
                    rank.extend_from_slice(part);
                    rank.extend_from_slice(&[0, 1]);
                }
                *rank.last_mut().expect("a text has a part") = 0;
            }
            Value::List(items) | Value::Map(items) => {
                rank.push(3);
                items.iter().for_each(|item| item.rank(false, rank));
                rank.push(0);
            }
        }
        if descending {
            rank[start..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

/// Returns an integer that sorts as the number does. NaN comes last.
pub fn number_rank(number: f64) -> u64 {
    // Adding zero turns -0 into 0.
    let bits = if number.is_nan() { u64::MAX >> 1 } else { (number + 0.0).to_bits() };
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

pub fn number_of_rank(rank: u64) -> f64 {
    f64::from_bits(if rank >> 63 == 1 { rank & !(1 << 63) } else { !rank })
}

/// Parses a number, which may be infinite.
pub fn parse_number(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok().filter(|number: &f64| !number.is_nan())
}

/// Writes an integer in full, and any other number as C's `%.12g` does.
pub fn format_number(number: f64) -> String {
    if !number.is_finite() {
        return number.to_string().to_lowercase();
    }
    if number.fract() == 0.0 && number.abs() < i64::MAX as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:.11e}");
    let (digits, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("the exponent is an integer");
    if (-4..12).contains(&exponent) {
        return scientific.parse::<f64>().expect("the format is that of a number").to_string();
    }
    format!("{}e{exponent:+03}", digits.trim_end_matches('0').trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_redis_does() {
        let numbers = [-0.0, 1e15, 0.1 + 0.2, -2.384185791015625e-7, 1e30, f64::NEG_INFINITY, f64::NAN];
        let texts = ["0", "1000000000000000", "0.3", "-2.38418579102e-07", "1e+30", "-inf", "nan"];
        assert_eq!(numbers.map(format_number), texts);
    }

    #[test]
    fn ranks_sort_as_values_do_whatever_follows() {
        let numbers = [f64::NEG_INFINITY, -1.5, 0.0, 2.0, f64::INFINITY].map(Value::Number);
        let texts = ["", "\0", "a", "a\0", "a\0b", "ab"].map(|text| Value::Text(text.into()));
        let rank = |value: &Value, descending, tail| {
            let mut rank = Vec::new();
            value.rank(descending, &mut rank);
            rank.push(tail);
            rank
        };
        for pair in [&numbers[..], &texts[..]].concat().windows(2) {
            assert!(rank(&pair[0], false, 255) < rank(&pair[1], false, 0), "{pair:?}");
            assert!(rank(&pair[0], true, 0) > rank(&pair[1], true, 255), "{pair:?}");
            assert!(rank(&pair[0], true, 255) < rank(&Value::Null, true, 0));
        }
    }
}
