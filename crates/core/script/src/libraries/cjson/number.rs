//! Numbers in JSON texts, written as C's `printf` does with `%.14g`, and read as its `strtod` does.

use super::super::stack::Line;

/// Appends a number with at most `precision` digits, which are 1 to 14.
pub(super) fn write(output: &mut Vec<u8>, number: f64, precision: usize) {
    if number.is_nan() {
        output.extend_from_slice(b"nan");
        return;
    }
    if number.is_sign_negative() {
        output.push(b'-');
    }
    let number = number.abs();
    if number.is_infinite() {
        output.extend_from_slice(b"inf");
    } else if number < 10_u64.pow(precision as u32) as f64 && number.fract() == 0.0 {
        write_integer(output, number as u64);
    } else {
        write_rounded(output, number, precision);
    }
}

fn write_integer(output: &mut Vec<u8>, mut number: u64) {
    let mut digits = [0; 20];
    let mut start = digits.len();
    loop {
        start -= 1;
        digits[start] = b'0' + (number % 10) as u8;
        number /= 10;
        if number == 0 {
            break;
        }
    }
    output.extend_from_slice(&digits[start..]);
}

/// Appends a positive number that is no short integer.
fn write_rounded(output: &mut Vec<u8>, number: f64, precision: usize) {
    // This has one digit before the point: 1.2300e-5
    let line = Line::of(format_args!("{number:.*e}", precision - 1));
    let text = line.bytes();
    let mark = text.iter().position(|&byte| byte == b'e').expect("this format has an exponent");
    let exponent: i32 = std::str::from_utf8(&text[mark + 1..])
        .ok()
        .and_then(|digits| digits.parse().ok())
        .expect("the exponent is a small number");
    let mut digits = [b'0'; 14];
    let mut count = 0;
    for &digit in text[..mark].iter().filter(|&&byte| byte != b'.') {
        digits[count] = digit;
        count += 1;
    }
    while count > 1 && digits[count - 1] == b'0' {
        count -= 1;
    }
    let digits = &digits[..count];
    if exponent < -4 || exponent >= precision as i32 {
        write_point(output, digits, 1);
        output.extend_from_slice(if exponent < 0 { b"e-" } else { b"e+" });
        if exponent.unsigned_abs() < 10 {
            output.push(b'0');
        }
        write_integer(output, exponent.unsigned_abs().into());
    } else if exponent < 0 {
        output.extend_from_slice(&b"0.000"[..1 + exponent.unsigned_abs() as usize]);
        output.extend_from_slice(digits);
    } else {
        write_point(output, digits, exponent as usize + 1);
    }
}

/// Appends digits with a point after the first `whole` ones, if there are more.
fn write_point(output: &mut Vec<u8>, digits: &[u8], whole: usize) {
    if digits.len() <= whole {
        output.extend_from_slice(digits);
        output.extend(std::iter::repeat_n(b'0', whole - digits.len()));
        return;
    }
    output.extend_from_slice(&digits[..whole]);
    output.push(b'.');
    output.extend_from_slice(&digits[whole..]);
}

/// What a text starts with.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Start {
    /// A decimal number, and its length.
    Decimal(f64, usize),
    /// A hexadecimal number, infinity or NaN of this length. C must read it.
    Unusual(usize),
    /// No number.
    Other,
}

/// Reads the longest number at the start of a text.
pub(super) fn read(text: &[u8]) -> Start {
    let sign = usize::from(matches!(text.first(), Some(b'-' | b'+')));
    let unsigned = &text[sign..];
    let whole = digits(unsigned);
    let next = unsigned.get(whole).copied().unwrap_or(0);
    if whole > 0 && whole <= 18 && !matches!(next, b'.' | b'e' | b'E' | b'x' | b'X') {
        let number = unsigned[..whole].iter().fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0')) as f64;
        return Start::Decimal(if text[0] == b'-' { -number } else { number }, sign + whole);
    }
    if (whole == 0 || matches!(next, b'x' | b'X'))
        && let Some(length) = unusual(unsigned)
    {
        return Start::Unusual(sign + length);
    }
    let mut length = whole;
    let mut count = whole;
    if next == b'.' {
        let fraction = digits(&unsigned[whole + 1..]);
        count += fraction;
        length += 1 + fraction;
    }
    if count == 0 {
        return Start::Other;
    }
    let length = sign + length + exponent(&unsigned[length..], b'e');
    let number = std::str::from_utf8(&text[..length]).ok().and_then(|number| number.parse().ok());
    Start::Decimal(number.expect("a number in this form can be parsed"), length)
}

fn digits(text: &[u8]) -> usize {
    text.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

/// Returns the length of an exponent, or 0 if there is none. `mark` is its first letter in lower case.
fn exponent(text: &[u8], mark: u8) -> usize {
    if text.first().map(u8::to_ascii_lowercase) != Some(mark) {
        return 0;
    }
    let sign = usize::from(matches!(text.get(1), Some(b'-' | b'+')));
    match digits(&text[1 + sign..]) {
        0 => 0,
        length => 1 + sign + length,
    }
}

/// Returns the length of a number that is not decimal.
fn unusual(text: &[u8]) -> Option<usize> {
    let starts = |word: &[u8]| text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    if starts(b"infinity") {
        return Some(8);
    }
    if starts(b"inf") {
        return Some(3);
    }
    if starts(b"nan") {
        // NaN may be followed by a word in parentheses.
        let word = text[3..].iter().skip(1).take_while(|b| b.is_ascii_alphanumeric() || **b == b'_').count();
        let complete = text.get(3) == Some(&b'(') && text.get(4 + word) == Some(&b')');
        return Some(if complete { 5 + word } else { 3 });
    }
    if !starts(b"0x") {
        return None;
    }
    let hexadecimal = |text: &[u8]| text.iter().take_while(|byte| byte.is_ascii_hexdigit()).count();
    let whole = hexadecimal(&text[2..]);
    let mut length = 2 + whole;
    let mut count = whole;
    if text.get(length) == Some(&b'.') {
        let fraction = hexadecimal(&text[length + 1..]);
        count += fraction;
        length += 1 + fraction;
    }
    // Without a digit, the number is the 0 before the x.
    (count > 0).then(|| length + exponent(&text[length..], b'p'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_written_as_by_printf() {
        let cases = [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.0, "1"),
            (-12345678901234.0, "-12345678901234"),
            (99999999999999.0, "99999999999999"),
            (100000000000000.0, "1e+14"),
            (123456789012345678.0, "1.2345678901235e+17"),
            (0.1, "0.1"),
            (1.0 / 3.0, "0.33333333333333"),
            (0.0001, "0.0001"),
            (0.00001234, "1.234e-05"),
            (99999999999999.5, "1e+14"),
            (12345678901234.5, "12345678901234"),
            (12345678901235.5, "12345678901236"),
            (1e300, "1e+300"),
            (5e-324, "4.9406564584125e-324"),
            (f64::INFINITY, "inf"),
            (f64::NEG_INFINITY, "-inf"),
        ];
        for (number, expected) in cases {
            let mut output = Vec::new();
            write(&mut output, number, 14);
            assert_eq!(String::from_utf8(output).unwrap(), expected);
        }
    }

    #[test]
    fn the_longest_number_is_read() {
        let cases = [
            ("12,", Start::Decimal(12.0, 2)),
            ("-1.5e2]", Start::Decimal(-150.0, 6)),
            ("1e+", Start::Decimal(1.0, 1)),
            ("1.", Start::Decimal(1.0, 2)),
            ("-.5", Start::Decimal(-0.5, 3)),
            ("-", Start::Other),
            (".", Start::Other),
            ("0x", Start::Decimal(0.0, 1)),
            ("0x1.8p3 ", Start::Unusual(7)),
            ("-Infinite", Start::Unusual(4)),
            ("nan(1_a)", Start::Unusual(8)),
            ("nan(1-)", Start::Unusual(3)),
        ];
        for (text, expected) in cases {
            assert_eq!(read(text.as_bytes()), expected, "{text}");
        }
    }
}
