//! Numbers of Lua as text.
//!
//! A whole number is written as an integer. Any other number has the fewest digits that read back as the same number:
//! without an exponent (`0.001`, `123.5`) while that takes few zeros, else with one (`1.5e-7`, `1e+300`).

use std::io::Write;

/// Returns a number as an integer if it is one, and not so large that a double skips integers far beside it.
#[inline]
pub fn as_integer(number: f64) -> Option<i64> {
    const HIGHEST: f64 = (i64::MAX / 2) as f64;
    (number.abs() <= HIGHEST && number.trunc() == number).then_some(number as i64)
}

/// Returns the integer part of a number as C converts it on x86: what does not fit becomes the lowest integer.
#[inline]
pub fn truncated(number: f64) -> i64 {
    const END: f64 = 9_223_372_036_854_775_808.0;
    if (-END..END).contains(&number) { number as i64 } else { i64::MIN }
}

/// Appends a number's text.
pub fn format(number: f64, into: &mut Vec<u8>) {
    if number.is_sign_negative() {
        into.push(b'-');
    }
    let number = number.abs();
    if number.is_nan() {
        into.extend_from_slice(b"nan");
    } else if number.is_infinite() {
        into.extend_from_slice(b"inf");
    } else if let Some(integer) = as_integer(number) {
        into.extend_from_slice(&resp::format_integer(integer));
    } else {
        format_digits(number, into);
    }
}

fn format_digits(number: f64, into: &mut Vec<u8>) {
    // Rust writes the fewest digits, in the form `d.ddde-x`.
    let mut text = Vec::with_capacity(32);
    write!(text, "{number:e}").expect("memory takes all writes");
    let split = text.iter().position(|&byte| byte == b'e').expect("written so");
    let exponent = resp::parse_integer(&text[split + 1..]).expect("written so");
    text.truncate(split);
    text.retain(|&byte| byte != b'.');
    let digits = text;
    let count = digits.len() as i64;

    if exponent + 1 >= count && exponent < count + 7 {
        into.extend_from_slice(&digits);
        into.resize(into.len() + (exponent + 1 - count) as usize, b'0');
    } else if exponent + 1 < count && (count - 1 - exponent < 7 || exponent.abs() < 4) {
        if exponent < 0 {
            into.extend_from_slice(b"0.");
            into.resize(into.len() + (-exponent - 1) as usize, b'0');
            into.extend_from_slice(&digits);
        } else {
            let (whole, fraction) = digits.split_at(exponent as usize + 1);
            into.extend_from_slice(&[whole, b".", fraction].concat());
        }
    } else {
        into.push(digits[0]);
        if count > 1 {
            into.push(b'.');
            into.extend_from_slice(&digits[1..]);
        }
        let sign = if exponent < 0 { '-' } else { '+' };
        write!(into, "e{sign}{}", exponent.abs()).expect("memory takes all writes");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_few_digits() {
        let text = |number: f64| {
            let mut text = Vec::new();
            format(number, &mut text);
            String::from_utf8(text).unwrap()
        };
        let cases = [
            (0.0, "0"),
            (-0.0, "-0"),
            (3.0, "3"),
            (-17.5, "-17.5"),
            (0.1, "0.1"),
            (0.001, "0.001"),
            (1.5e-7, "1.5e-7"),
            (1e300, "1e+300"),
            (1e17, "100000000000000000"),
            (1e20, "1e+20"),
            (1.2345678901234567e19, "12345678901234567000"),
            (f64::INFINITY, "inf"),
            (f64::NEG_INFINITY, "-inf"),
            (f64::NAN, "nan"),
        ];
        for (number, expected) in cases {
            assert_eq!(text(number), expected);
        }
    }

    #[test]
    fn integers_are_cut_as_in_c() {
        assert_eq!(truncated(-3.99), -3);
        assert_eq!(truncated(1e300), i64::MIN);
        assert_eq!(truncated(f64::NAN), i64::MIN);
        assert_eq!(as_integer(3.5), None);
        assert_eq!(as_integer(1e18), Some(1_000_000_000_000_000_000));
        assert_eq!(as_integer(1e19), None);
    }
}
