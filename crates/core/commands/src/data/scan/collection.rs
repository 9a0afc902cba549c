//! The common part of HSCAN, SSCAN and ZSCAN: `key cursor [MATCH pattern] [COUNT n]`, and the form of the reply.
//!
//! ```text
//!     let (cursor, mut page) = collection::begin(cx, args)?;           // 1
//!     let key = cx.key(args, 1);
//!     let Some(set) = cx.keys.read::<SetRef>(&key)? else { .. }        // 2  page.answer(0, reply)
//!     let options = collection::Options::read(args, None)?;            // 3
//!     let next = set.scan(cursor, options.count, &mut |item| item.with_bytes(|member| {
//!         if options.wants(member) {
//!             page.push(member);
//!         }
//!     }));
//!     page.answer(next, reply);
//! ```
//!
//! 1. Arguments must be checked in this order: Redis refuses a bad cursor before anything else, and does not read the
//!    options if the key is missing or holds another type.
//! 2. A collection in a compact encoding is returned as a whole, whatever the cursor and COUNT, and the iteration ends.
//!    The types themselves do that.
//! 3. In both protocols the reply is an array within an array, and the scores of ZSCAN are strings.
//!
//! Not here: what a cursor means (`datatypes::dict`), and SCAN, which iterates over slots (`scan.rs`).

use super::stamp::Stamp;
use crate::framework::Exec;
use config::glob;
use resp::{Args, Protocol, Reply, parse_integer};
use state::error::CommandError;

/// The options of HSCAN, SSCAN or ZSCAN.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Options<'a> {
    /// The approximate number of elements in one step, at least one.
    pub count: usize,
    /// Whether the reply has values or scores, too: false with NOVALUES or NOSCORES.
    pub values: bool,
    pattern: Option<&'a [u8]>,
}

impl<'a> Options<'a> {
    /// Reads the options, which follow the cursor. If an option is repeated, the last one counts. `no_values` is the
    /// command's option that leaves values or scores out, if it has one.
    pub fn read(args: Args<'a>, no_values: Option<&[u8]>) -> Result<Options<'a>, CommandError> {
        let mut options = Options { count: 10, values: true, pattern: None };
        let mut i = 3;
        while let Some(option) = args.try_get(i) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            match args.try_get(i + 1) {
                _ if no_values.is_some_and(is) => {
                    options.values = false;
                    i += 1;
                }
                Some(value) if is(b"count") => {
                    options.count = count(value)?;
                    i += 2;
                }
                Some(value) if is(b"match") => {
                    options.pattern = (value != b"*").then_some(value);
                    i += 2;
                }
                _ => return Err(CommandError::Syntax),
            }
        }
        Ok(options)
    }

    /// Whether a member or field matches the pattern.
    pub fn wants(&self, name: &[u8]) -> bool {
        self.pattern.is_none_or(|pattern| glob::matches(pattern, name))
    }
}

/// Reads the argument of COUNT.
pub(super) fn count(text: &[u8]) -> Result<usize, CommandError> {
    let count = parse_integer(text).ok_or(CommandError::NotInteger)?;
    usize::try_from(count).ok().filter(|count| *count > 0).ok_or(CommandError::Syntax)
}

/// Reads the cursor, which follows the key. Returns it with an empty page for the step.
pub(crate) fn begin(cx: &Exec<'_>, args: Args<'_>) -> Result<(u64, Page), CommandError> {
    let (stamp, number) = (Stamp::of(cx.session, cx.facts), read_cursor(args.get(2)));
    let page = Page { elements: Reply::new(Protocol::Resp2), count: 0, stamp };
    Ok((stamp.read_collection(number.ok_or(CommandError::InvalidCursor)?), page))
}

/// Reads a number as C's `strtoul` does, except that leading blanks are refused, as in Redis.
pub(crate) fn read_cursor(text: &[u8]) -> Option<u64> {
    let text = text.split(|&byte| byte == 0).next().unwrap_or_default();
    let (negative, digits) = match text {
        [] => return Some(0),
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] => (false, digits),
        digits => (false, digits),
    };
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number: u64 = std::str::from_utf8(digits).ok()?.parse().ok()?;
    Some(if negative { number.wrapping_neg() } else { number })
}

/// The elements that one step has found. They are collected, because the reply begins with the cursor, which is
/// known last.
pub(crate) struct Page {
    elements: Reply,
    count: usize,
    stamp: Stamp,
}

impl Page {
    /// Adds a member, a field, a value, or a score as text.
    pub fn push(&mut self, element: &[u8]) {
        self.elements.bulk(element);
        self.count += 1;
    }

    /// Writes the reply: the cursor for the next step, and what was found.
    pub fn answer(mut self, next: u64, reply: &mut Reply) {
        reply.array(2);
        reply.bulk(self.stamp.write_collection(next).to_string().as_bytes());
        reply.array(self.count);
        reply.append(self.elements.take_segments());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use resp::OwnedBatch;

    fn read(line: &str, no_values: Option<&[u8]>) -> Result<(usize, bool, bool, bool), CommandError> {
        let elements: Vec<&str> = line.split(' ').collect();
        let batch = OwnedBatch::of(&elements);
        let options = Options::read(batch.args(0), no_values)?;
        Ok((options.count, options.values, options.wants(b"ab"), options.wants(b"c")))
    }

    #[test]
    fn options_are_read_in_any_order_and_the_last_one_counts() {
        assert_eq!(read("sscan k 0", None), Ok((10, true, true, true)));
        assert_eq!(read("sscan k 0 match a* COUNT 5", None), Ok((5, true, true, false)));
        assert_eq!(read("sscan k 0 COUNT 5 count 7 MATCH c MATCH *", None), Ok((7, true, true, true)));
        assert_eq!(
            read("hscan k 0 novalues COUNT 5 MATCH ?", Some(b"novalues")),
            Ok((5, false, false, true))
        );
        assert_eq!(
            read("hscan k 0 COUNT 5 NOVALUES NOVALUES", Some(b"novalues")),
            Ok((5, false, true, true))
        );
        assert_eq!(
            read("sscan k 0 COUNT 9223372036854775807", None),
            Ok((i64::MAX as usize, true, true, true))
        );
    }

    #[test]
    fn other_options_are_refused() {
        for (line, error) in [
            ("sscan k 0 NOVALUES", CommandError::Syntax),
            ("sscan k 0 COUNT", CommandError::Syntax),
            ("sscan k 0 MATCH", CommandError::Syntax),
            ("sscan k 0 TYPE set", CommandError::Syntax),
            ("sscan k 0 COUNT 0", CommandError::Syntax),
            ("sscan k 0 COUNT -1", CommandError::Syntax),
            ("sscan k 0 COUNT x", CommandError::NotInteger),
            ("sscan k 0 COUNT x NOSUCH", CommandError::NotInteger),
            ("sscan k 0 COUNT 9223372036854775808", CommandError::NotInteger),
            ("sscan k 0 COUNT 1 1", CommandError::Syntax),
        ] {
            assert_eq!(read(line, None), Err(error), "{line}");
        }
        assert_eq!(read("hscan k 0 COUNT NOVALUES", Some(b"novalues")), Err(CommandError::NotInteger));
    }

    #[test]
    fn cursors_are_read_as_strtoul_does() {
        for (text, cursor) in [
            ("0", Some(0)),
            ("", Some(0)),
            ("+7", Some(7)),
            ("007", Some(7)),
            ("-1", Some(u64::MAX)),
            ("7\0x", Some(7)),
            ("18446744073709551615", Some(u64::MAX)),
            ("18446744073709551616", None),
            (" 1", None),
            ("1 ", None),
            ("-", None),
            ("x", None),
        ] {
            assert_eq!(read_cursor(text.as_bytes()), cursor, "{text:?}");
        }
    }

    #[test]
    fn the_cursor_comes_first() {
        let empty = || Page { elements: Reply::new(Protocol::Resp2), count: 0, stamp: Stamp::default() };
        let mut page = empty();
        page.push(b"a");
        page.push(b"");
        let mut reply = Reply::new(Protocol::Resp3);
        page.answer(1 << 31, &mut reply);
        empty().answer(0, &mut reply);
        let expected: &[u8] = b"*2\r\n$10\r\n1073743871\r\n*2\r\n$1\r\na\r\n$0\r\n\r\n\
            *2\r\n$1\r\n0\r\n*0\r\n";
        assert_eq!(reply.to_vec(), expected);
    }
}
