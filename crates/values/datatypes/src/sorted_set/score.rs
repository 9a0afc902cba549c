//! Scores as text: how they are written, and which texts are scores.
//!
//! Scores are written as by Redis 7.2, in replies and inside a listpack. A whole number is written as an integer. Any
//! other number has the fewest digits that read back as the same number: without an exponent (`0.001`, `123.5`) while
//! that takes few zeros, else with one (`1.5e-7`, `1e+300`). Redis 7.0 wrote 17 significant digits instead (`0.1` was
//! `0.10000000000000001`). The algorithm of 7.2 (Grisu2) misses the shortest or nearest text for 8 numbers in 10,000
//! (measured); this module never does. All these texts read back as the same number.
//!
//! Scores are read as by C's `strtod`: white space, a sign, decimal or hexadecimal digits, `inf`, `infinity`. A score
//! as an argument may have no white space and must be in range ([`parse`]). The end of a range may be any text that
//! `strtod` reads ([`parse_bound`]).

use crate::integer::Decimal;
use std::io::Write;

/// Returns the integer as which a score is written, if it is written as one.
#[inline]
pub(super) fn as_integer(score: f64) -> Option<i64> {
    /// A double without a fraction is written as an integer if it is within these bounds.
    const WHOLE: f64 = (i64::MAX / 2) as f64;
    (score.abs() <= WHOLE && score.trunc() == score).then_some(score as i64)
}

/// Appends a score's text.
pub fn format(score: f64, into: &mut Vec<u8>) {
    if score.is_nan() {
        into.extend_from_slice(b"nan");
    } else if score.is_infinite() {
        into.extend_from_slice(if score < 0.0 { b"-inf" } else { b"inf" });
    } else if score == 0.0 {
        into.extend_from_slice(if score.is_sign_negative() { b"-0" } else { b"0" });
    } else if let Some(integer) = as_integer(score) {
        into.extend_from_slice(Decimal::new(integer).as_bytes());
    } else {
        format_digits(score, into);
    }
}

fn format_digits(score: f64, into: &mut Vec<u8>) {
    // Rust writes the fewest digits, in the form `d.ddde-x`.
    let mut text = [0u8; 32];
    let mut rest = &mut text[..];
    write!(rest, "{:e}", score.abs()).expect("at most 17 digits and an exponent");
    let unused = rest.len();
    let text = &text[..text.len() - unused];
    let split = text.iter().position(|&byte| byte == b'e').expect("written so");
    let exponent = crate::integer::parse_i64(&text[split + 1..]).expect("written so");
    let mut digits = [0u8; 17];
    let mut count = 0;
    for &byte in text[..split].iter().filter(|&&byte| byte != b'.') {
        digits[count] = byte;
        count += 1;
    }
    lay_out(score < 0.0, &digits[..count], exponent - (count as i64 - 1), into);
}

/// Appends the number `digits * 10^scale` in the notation that Redis chooses for a score.
pub fn lay_out(is_negative: bool, digits: &[u8], scale: i64, into: &mut Vec<u8>) {
    let count = digits.len() as i64;
    let exponent = scale + count - 1;
    if is_negative {
        into.push(b'-');
    }
    if scale >= 0 && exponent < count + 7 {
        into.extend_from_slice(digits);
        into.resize(into.len() + scale as usize, b'0');
    } else if scale < 0 && (scale > -7 || exponent.abs() < 4) {
        if exponent < 0 {
            into.extend_from_slice(b"0.");
            into.resize(into.len() + (-exponent - 1) as usize, b'0');
            into.extend_from_slice(digits);
        } else {
            let (whole, fraction) = digits.split_at(exponent as usize + 1);
            into.extend_from_slice(whole);
            into.push(b'.');
            into.extend_from_slice(fraction);
        }
    } else {
        into.push(digits[0]);
        if count > 1 {
            into.push(b'.');
            into.extend_from_slice(&digits[1..]);
        }
        into.push(b'e');
        into.push(if exponent < 0 { b'-' } else { b'+' });
        into.extend_from_slice(Decimal::new(exponent.abs()).as_bytes());
    }
}

/// Returns the score that an argument means. Infinities are scores, NaN is not.
pub fn parse(text: &[u8]) -> Option<f64> {
    if let Some(number) = short_whole(text) {
        return Some(number);
    }
    let number = read(text)?;
    let strict = !text.first()?.is_ascii_whitespace() && text[0] != 0x0b;
    (strict && number.end == text.len() && number.in_range && !number.value.is_nan()).then_some(number.value)
}

/// Returns the number of a text that consists of up to fifteen digits. Most scores are such texts, and a double holds
/// them exactly.
#[inline]
fn short_whole(text: &[u8]) -> Option<f64> {
    if text.is_empty() || text.len() > 15 {
        return None;
    }
    let mut number = 0u64;
    for &byte in text {
        let digit = byte.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        number = number * 10 + u64::from(digit);
    }
    Some(number as f64)
}

/// Returns the score at the end of a range. `strtod` sees the text up to a zero byte, and reads an empty text as 0.
pub(super) fn parse_bound(text: &[u8]) -> Option<f64> {
    let text = text.split(|&byte| byte == 0).next()?;
    if text.is_empty() {
        return Some(0.0);
    }
    let number = read(text)?;
    (number.end == text.len() && !number.value.is_nan()).then_some(number.value)
}

/// Returns the score that an element of a listpack has as text.
pub(super) fn parse_stored(text: &[u8]) -> f64 {
    read(text).map_or(0.0, |number| number.value)
}

/// Returns whether text from outside may be a score in a listpack.
pub(super) fn is_number(text: &[u8]) -> bool {
    read(text).is_some_and(|number| number.end == text.len() && !number.value.is_nan())
}

/// The number that `strtod` reads at the beginning of a text.
struct Number {
    value: f64,
    end: usize,
    /// Whether the number is neither too large nor too small to differ from zero.
    in_range: bool,
}

fn read(text: &[u8]) -> Option<Number> {
    let blank = |byte: &u8| byte.is_ascii_whitespace() || *byte == 0x0b;
    let start = text.iter().position(|byte| !blank(byte))?;
    let (negative, signed) = match text[start] {
        b'-' => (true, 1),
        b'+' => (false, 1),
        _ => (false, 0),
    };
    let body = &text[start + signed..];
    let begins = |word: &[u8]| body.get(..word.len()).is_some_and(|found| found.eq_ignore_ascii_case(word));
    let (size, length, in_range) = if begins(b"infinity") {
        (f64::INFINITY, 8, true)
    } else if begins(b"inf") {
        (f64::INFINITY, 3, true)
    } else if begins(b"nan") {
        (f64::NAN, 3, true)
    } else if begins(b"0x") && hexadecimal(&body[2..]).is_some() {
        let (size, length, in_range) = hexadecimal(&body[2..])?;
        (size, length + 2, in_range)
    } else {
        decimal(body)?
    };
    let value = if negative { -size } else { size };
    Some(Number { value, end: start + signed + length, in_range })
}

/// Returns where the digits around an optional point end, and how many there are behind the point.
fn digits(text: &[u8], is_digit: impl Fn(u8) -> bool) -> Option<(usize, usize)> {
    let whole = text.iter().take_while(|&&byte| is_digit(byte)).count();
    let fraction = match text.get(whole) {
        Some(b'.') => text[whole + 1..].iter().take_while(|&&byte| is_digit(byte)).count(),
        _ => 0,
    };
    let point = usize::from(text.get(whole) == Some(&b'.'));
    (whole + fraction > 0).then_some((whole + point + fraction, fraction))
}

/// Returns the exponent after this letter, and its length. Without digits there is none.
fn exponent(text: &[u8], letter: u8) -> Option<(i64, usize)> {
    if !text.first()?.eq_ignore_ascii_case(&letter) {
        return None;
    }
    let (negative, signed) = match text.get(1)? {
        b'-' => (true, 1),
        b'+' => (false, 1),
        _ => (false, 0),
    };
    let digits = text[1 + signed..].iter().take_while(|byte| byte.is_ascii_digit());
    let mut length = 0;
    let mut value = 0i64;
    for &digit in digits {
        // The limit is far beyond every double, so further digits change nothing.
        value = (value * 10 + i64::from(digit - b'0')).min(1 << 40);
        length += 1;
    }
    (length > 0).then_some((if negative { -value } else { value }, 1 + signed + length))
}

fn decimal(text: &[u8]) -> Option<(f64, usize, bool)> {
    let (mut end, _) = digits(text, |byte| byte.is_ascii_digit())?;
    let nonzero = text[..end].iter().any(|byte| matches!(byte, b'1'..=b'9'));
    if let Some((_, length)) = exponent(&text[end..], b'e') {
        end += length;
    }
    let value: f64 = std::str::from_utf8(&text[..end]).ok()?.parse().ok()?;
    Some((value, end, value.is_finite() && (value != 0.0 || !nonzero)))
}

fn hexadecimal(text: &[u8]) -> Option<(f64, usize, bool)> {
    let (mut end, fraction) = digits(text, |byte| byte.is_ascii_hexdigit())?;
    // The first sixteen digits are kept. Of the others it only matters whether one is not zero, and how many there are.
    let mut mantissa = 0u64;
    let mut power = -4 * fraction as i64;
    for &digit in text[..end].iter().filter(|&&byte| byte != b'.') {
        let digit = char::from(digit).to_digit(16).map_or(0, u64::from);
        if mantissa >> 60 == 0 {
            mantissa = mantissa << 4 | digit;
        } else {
            mantissa |= u64::from(digit != 0);
            power += 4;
        }
    }
    if let Some((exponent, length)) = exponent(&text[end..], b'p') {
        end += length;
        power += exponent;
    }
    if mantissa == 0 {
        return Some((0.0, end, true));
    }
    // Here the value is `mantissa * 2^power`, with 64 bits in the mantissa. A double keeps 53 of them, or fewer where
    // the last one would be below 2^-1074.
    power -= i64::from(mantissa.leading_zeros());
    mantissa <<= mantissa.leading_zeros();
    let dropped = (-1074 - power).max(11);
    if dropped > 64 {
        return Some((0.0, end, false));
    }
    let wide = u128::from(mantissa);
    let half = 1u128 << (dropped - 1);
    let mut kept = wide >> dropped;
    let rest = wide & ((1 << dropped) - 1);
    if rest > half || rest == half && kept & 1 == 1 {
        kept += 1;
    }
    power += dropped;
    let value = if power > 1024 {
        f64::INFINITY
    } else {
        // This takes two steps, because 2^-1074 is below every normal number and cannot be the factor.
        let first = power.max(-1000);
        kept as f64 * 2f64.powi(first as i32) * 2f64.powi((power - first) as i32)
    };
    Some((value, end, value.is_finite() && value != 0.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn text(score: f64) -> String {
        let mut bytes = Vec::new();
        format(score, &mut bytes);
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn hexadecimal_scores_are_rounded_to_the_nearest_and_refused_out_of_range() {
        let texts = [
            "0x0",
            "0x10000000000000800",
            "0x10000000000008000",
            "0x100000000000008001",
            "0x1p2000",
            "0x1p-2000",
        ];
        let scores = [0.0, 2f64.powi(64), 2f64.powi(64) + 32768.0, 2f64.powi(68) + 65536.0].map(Some);
        assert_eq!(texts.map(|text| parse(text.as_bytes()))[..], [&scores[..], &[None; 2]].concat());
    }

    #[test]
    fn scores_are_written_as_redis_7_2_writes_them() {
        for (score, expected) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.0, "1"),
            (-17.0, "-17"),
            (0.1, "0.1"),
            (-1.5, "-1.5"),
            (3.25, "3.25"),
            (1e15, "1000000000000000"),
            (1e18, "1000000000000000000"),
            (1e19, "1e+19"),
            (1.2345678901234567e19, "12345678901234567000"),
            (1e300, "1e+300"),
            (-2.5e-200, "-2.5e-200"),
            (0.001, "0.001"),
            (0.0001, "0.0001"),
            (0.000001, "0.000001"),
            (0.0000001, "1e-7"),
            (0.00000123, "1.23e-6"),
            (0.0000123, "1.23e-5"),
            (0.000123, "0.000123"),
            (1.0 / 3.0, "0.3333333333333333"),
            (123456.789, "123456.789"),
            (f64::INFINITY, "inf"),
            (f64::NEG_INFINITY, "-inf"),
            (f64::NAN, "nan"),
            (5e-324, "5e-324"),
            (f64::MAX, "1.7976931348623157e+308"),
        ] {
            assert_eq!(text(score), expected);
        }
    }

    #[test]
    fn arguments_are_read_as_strtod_reads_them() {
        for (text, expected) in [
            ("1", 1.0),
            ("000000123456", 123456.0),
            ("999999999999999", 999999999999999.0),
            ("9999999999999999", 1e16),
            ("+1.5", 1.5),
            ("-.5", -0.5),
            ("5.", 5.0),
            ("1e3", 1000.0),
            ("1E-2", 0.01),
            ("inf", f64::INFINITY),
            ("-Infinity", f64::NEG_INFINITY),
            ("0x10", 16.0),
            ("-0x1.8p1", -3.0),
            ("0x.1", 0.0625),
            ("0x1p-1074", 5e-324),
            ("0x1.fffffffffffffp1023", f64::MAX),
            ("0x1.00000000000008p0", 1.0),
            ("0x1.000000000000081p0", 1.0 + f64::EPSILON),
            ("0x1.8p-1074", 1e-323),
            ("4.9e-324", 5e-324),
        ] {
            assert_eq!(parse(text.as_bytes()), Some(expected), "{text}");
        }
        for text in [
            "",
            " 1",
            "\x0b1",
            "1 ",
            "nan",
            "-nan",
            "1e",
            "e5",
            ".",
            "+",
            "0x",
            "0xg",
            "1_0",
            "1e400",
            "-1e400",
            "1e-400",
            "0x1p1024",
            "0x1p-1076",
            "in",
            "infin",
            "1\0",
            "--1",
            "1,5",
        ] {
            assert_eq!(parse(text.as_bytes()), None, "{text:?}");
        }
    }

    #[test]
    fn the_end_of_a_range_is_read_up_to_a_zero_byte_and_may_be_out_of_range() {
        for (text, expected) in [
            ("", 0.0),
            ("\0x", 0.0),
            (" 1", 1.0),
            ("1\0junk", 1.0),
            ("1e400", f64::INFINITY),
            ("-1e400", f64::NEG_INFINITY),
            ("1e-400", 0.0),
        ] {
            assert_eq!(parse_bound(text.as_bytes()), Some(expected), "{text:?}");
        }
        for text in [" ", "1 ", "nan", "x", "(1", "1x\0"] {
            assert_eq!(parse_bound(text.as_bytes()), None, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn what_is_written_reads_back_as_the_score(score: f64) {
            if !score.is_nan() {
                prop_assert_eq!(parse(text(score).as_bytes()).unwrap().to_bits(), score.to_bits());
            }
        }

        #[test]
        fn decimal_fractions_keep_their_digits(whole in 0..1000u32, fraction in 1..999u32) {
            let written = format!("{whole}.{fraction:03}");
            prop_assert_eq!(text(written.parse().unwrap()), written.trim_end_matches('0'));
        }

        #[test]
        fn hexadecimal_digits_read_back_exactly(bits in 1..0x7ff0_0000_0000_0000u64) {
            let value = f64::from_bits(bits);
            let (exponent, fraction) = (bits >> 52, bits & ((1 << 52) - 1));
            let text = if exponent == 0 {
                format!("0x0.{fraction:013x}p-1022")
            } else {
                format!("0x1.{fraction:013x}p{}", exponent as i64 - 1023)
            };
            prop_assert_eq!(parse(text.as_bytes()), Some(value));
        }
    }
}
