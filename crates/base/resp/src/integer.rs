//! Decimal integers: Redis's way of writing and reading them.

use std::ops::Deref;

/// A number as decimal text, on the stack.
#[derive(Clone, Copy)]
pub struct IntegerText {
    // The text ends at the end of the array.
    bytes: [u8; 20],
    start: u8,
}

impl Deref for IntegerText {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[self.start as usize..]
    }
}

/// All numbers from 00 to 99, so that one division gives two digits.
static PAIRS: [u8; 200] = pairs();

const fn pairs() -> [u8; 200] {
    let mut table = [0; 200];
    let mut n = 0;
    while n < 100 {
        table[n * 2] = b'0' + (n / 10) as u8;
        table[n * 2 + 1] = b'0' + (n % 10) as u8;
        n += 1;
    }
    table
}

/// Returns the number as decimal text.
#[inline]
pub fn format_integer(number: i64) -> IntegerText {
    let mut bytes = [0; 20];
    let start = write_backwards(number, &mut bytes);
    IntegerText { bytes, start: start as u8 }
}

/// Appends a line of the protocol with a number: the mark of its type, the number, and the line end.
///
/// Nearly all lines fit into sixteen bytes, which are put together in registers and written at once. Writing single
/// bytes would be slower: code that then reads them in larger pieces, such as a copy, has to wait until they reach the
/// cache.
#[inline]
pub(crate) fn push_number_line(to: &mut Vec<u8>, mark: u8, number: i64) {
    if !(0..100_000_000).contains(&number) {
        to.push(mark);
        to.extend_from_slice(&format_integer(number));
        return to.extend_from_slice(b"\r\n");
    }
    let (digits, count) = digits_of(number as u32);
    let line_end = u128::from(u16::from_le_bytes(*b"\r\n")) << (8 * (1 + count));
    let line = u128::from(mark) | u128::from(digits) << 8 | line_end;
    let end = to.len() + count + 3;
    to.extend_from_slice(&line.to_le_bytes());
    to.truncate(end);
}

/// Returns the digits of a number below 10^8, with the first digit in the lowest byte, and how many there are. All
/// digits are computed in parallel, each in its own part of the 64 bits: first two halves of four digits, then four
/// pairs, then eight digits.
#[inline]
fn digits_of(number: u32) -> (u64, usize) {
    let halves = u64::from(number / 10_000) | u64::from(number % 10_000) << 32;
    // 10486 / 2^20 is 1/100, and 103 / 2^10 is 1/10, exactly enough for numbers of four and of two digits.
    let hundreds = (halves * 10_486) >> 20 & 0x0000_007f_0000_007f;
    let pairs = hundreds | (halves - 100 * hundreds) << 16;
    let tens = (pairs * 103) >> 10 & 0x000f_000f_000f_000f;
    let digits = tens | (pairs - 10 * tens) << 8;
    let zeros_before = (digits.trailing_zeros() as usize / 8).min(7);
    ((digits | 0x3030_3030_3030_3030) >> (8 * zeros_before), 8 - zeros_before)
}

/// Writes the number at the end of the slice. Returns where it starts.
#[inline]
fn write_backwards(number: i64, bytes: &mut [u8]) -> usize {
    let mut at = bytes.len();
    let mut rest = number.unsigned_abs();
    while rest >= 100 {
        let pair = (rest % 100) as usize * 2;
        rest /= 100;
        at -= 2;
        bytes[at..at + 2].copy_from_slice(&PAIRS[pair..pair + 2]);
    }
    if rest >= 10 {
        let pair = rest as usize * 2;
        at -= 2;
        bytes[at..at + 2].copy_from_slice(&PAIRS[pair..pair + 2]);
    } else {
        at -= 1;
        bytes[at] = b'0' + rest as u8;
    }
    if number < 0 {
        at -= 1;
        bytes[at] = b'-';
    }
    at
}

/// Reads a number if the text is exactly what [`format_integer`] writes: without spaces, plus sign, leading zeros or
/// `-0`. So a string that is such a text can be stored as an integer.
#[inline]
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let (negative, digits) = match text {
        [b'0'] => return Some(0),
        [b'-', digits @ ..] => (true, digits),
        digits => (false, digits),
    };
    if digits.len() > 19 || !matches!(digits.first(), Some(b'1'..=b'9')) {
        return None;
    }
    let mut value: u64 = 0;
    for &byte in digits {
        let digit = byte.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        // Nineteen digits fit in 64 bits.
        value = value * 10 + u64::from(digit);
    }
    if negative { 0i64.checked_sub_unsigned(value) } else { i64::try_from(value).ok() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_ends_of_the_range_are_read_and_written() {
        for number in [i64::MIN, i64::MIN + 1, -100, -99, -10, -1, 0, 1, 9, 10, 99, 100, 101, i64::MAX] {
            assert_eq!(&*format_integer(number), number.to_string().as_bytes());
            assert_eq!(parse_integer(number.to_string().as_bytes()), Some(number));
        }
    }

    #[test]
    fn only_the_canonical_text_is_an_integer() {
        for text in
            ["", "-", "+1", " 1", "1 ", "01", "-0", "-01", "00", "1a", "0x1", "9223372036854775808", "1.0"]
        {
            assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
        }
        for text in ["-9223372036854775809", "99999999999999999999", "18446744073709551617"] {
            assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
        }
    }

    fn line(number: i64) -> Vec<u8> {
        let mut line = b"before".to_vec();
        push_number_line(&mut line, b':', number);
        line
    }

    #[test]
    fn lines_of_any_length_are_whole() {
        let powers = (0..=18).map(|exponent| 10i64.pow(exponent));
        for number in powers.flat_map(|power| [power - 1, power, -power, power + 1, power / 3]) {
            assert_eq!(line(number), format!("before:{number}\r\n").as_bytes());
        }
    }

    proptest! {
        #[test]
        fn a_line_agrees_with_the_standard_library(number in 0..200_000_000i64) {
            prop_assert_eq!(line(number), format!("before:{number}\r\n").into_bytes());
        }

        #[test]
        fn it_agrees_with_the_standard_library(number: i64, shift in 0..63) {
            let number: i64 = number >> shift;
            let expected = number.to_string();
            prop_assert_eq!(&*format_integer(number), expected.as_bytes());
            prop_assert_eq!(parse_integer(expected.as_bytes()), Some(number));
        }

        #[test]
        fn a_text_that_is_read_is_written_the_same(text in "-?[0-9]{1,20}") {
            if let Some(number) = parse_integer(text.as_bytes()) {
                prop_assert_eq!(&*format_integer(number), text.as_bytes());
            }
        }
    }
}
