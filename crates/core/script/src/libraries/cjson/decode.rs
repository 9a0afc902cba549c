//! cjson.decode: the value of a JSON text.
//!
//! ```text
//!     text ── Reader::next ──► tokens ── read_value ──► values on Lua's stack
//! ```
//!
//! 1. A zero byte ends the text, and what follows is ignored. So it is in the C library, which reads C strings.
//! 2. Nested values are followed without recursion, so that a text needs no native stack.
//! 3. Bytes that are not ASCII are taken as they are. Only `\u` escapes are checked.

use super::super::stack::{Buffer, Failure, Outcome, Stack};
use super::super::until_zero;
use super::number::{self, Start};
use super::{ARRAY_MARK, Settings, State, run_length};

/// What `decode` needs while it runs.
#[derive(Debug, Default)]
pub(super) struct Buffers {
    /// The last string that had escapes, without them.
    unescaped: Vec<u8>,
    /// For each array that is being read, from the outermost, the position of its next element. Objects have 0.
    open: Vec<i32>,
}

impl Buffer for Buffers {
    fn empty(&mut self) {
        self.unescaped.empty();
        self.open.clear();
    }
}

/// cjson.decode(text)
pub(super) fn decode(stack: &mut Stack<'_>, state: &State) -> Outcome {
    if stack.height() != 1 {
        return Err(stack.fail_argument(1, &[b"expected 1 argument"]));
    }
    stack.with_buffer(&state.decoder, |stack, buffers| {
        let text = stack.text_argument(1)?;
        stack.count_work(text.len());
        if text.len() >= 2 && text[..2].contains(&0) {
            return Err(stack.fail(format_args!("JSON parser does not support UTF-16 or UTF-32")));
        }
        let Buffers { unescaped, open } = buffers;
        let mut reader = Reader { text: until_zero(text), at: 0, start: 0, unescaped };
        read_value(stack, state.settings(), &mut reader, open)?;
        match reader.next(stack, state.settings()) {
            Token::End => Ok(1),
            found => Err(reader.unexpected(stack, "the end", found)),
        }
    })
}

/// Reads a value, and pushes it.
fn read_value(
    stack: &mut Stack<'_>,
    settings: &Settings,
    reader: &mut Reader<'_>,
    open: &mut Vec<i32>,
) -> Result<(), Failure> {
    let mut token = reader.next(stack, settings);
    loop {
        stack.count_work(0);
        match token {
            Token::String(bytes) => stack.push_string(bytes),
            Token::Unescaped => stack.push_string(reader.unescaped),
            Token::Number(number) => stack.push_number(number),
            Token::Boolean(value) => stack.push_boolean(value),
            Token::Null => stack.push_null(),
            Token::ObjectStart => {
                open_table(stack, settings, reader, open, 3)?;
                token = reader.next(stack, settings);
                if !matches!(token, Token::ObjectEnd) {
                    open.push(0);
                    read_key(stack, settings, reader, token)?;
                    token = reader.next(stack, settings);
                    continue;
                }
            }
            Token::ArrayStart => {
                let is_marked = settings.decode_array_with_array_mt.get() != 0;
                open_table(stack, settings, reader, open, if is_marked { 4 } else { 2 })?;
                if is_marked {
                    mark_array(stack);
                }
                token = reader.next(stack, settings);
                if !matches!(token, Token::ArrayEnd) {
                    open.push(1);
                    continue;
                }
            }
            _ => return Err(reader.unexpected(stack, "value", token)),
        }
        // The value on top is complete. It belongs to the innermost table, which may be complete with it.
        loop {
            let Some(position) = open.last_mut() else { return Ok(()) };
            if *position == 0 {
                stack.set_entry(stack.height() - 2);
                match reader.next(stack, settings) {
                    Token::ObjectEnd => {}
                    Token::Comma => {
                        token = reader.next(stack, settings);
                        read_key(stack, settings, reader, token)?;
                        break;
                    }
                    found => return Err(reader.unexpected(stack, "comma or object end", found)),
                }
            } else {
                stack.set_element(stack.height() - 1, *position);
                *position = position.wrapping_add(1);
                match reader.next(stack, settings) {
                    Token::ArrayEnd => {}
                    Token::Comma => break,
                    found => return Err(reader.unexpected(stack, "comma or array end", found)),
                }
            }
            open.pop();
        }
        token = reader.next(stack, settings);
    }
}

/// Pushes an empty table for an array or object that has just started. Its members need that many places on the stack.
fn open_table(
    stack: &mut Stack<'_>,
    settings: &Settings,
    reader: &Reader<'_>,
    open: &[i32],
    places: i32,
) -> Result<(), Failure> {
    let depth = open.len() + 1;
    if depth > settings.decode_max_depth.get() as usize || !stack.reserve(places) {
        let at = reader.at;
        return Err(
            stack.fail(format_args!("Found too many nested data structures ({depth}) at character {at}"))
        );
    }
    stack.push_table();
    Ok(())
}

/// Gives the table on top a metatable of its own, by which `encode` knows an array.
fn mark_array(stack: &mut Stack<'_>) {
    let array = stack.height();
    stack.push_table();
    stack.push_string(ARRAY_MARK.to_bytes());
    stack.push_boolean(true);
    stack.set_entry(array + 1);
    stack.set_metatable(array);
}

/// Pushes the key of a member of an object, and reads the colon after it.
fn read_key(
    stack: &mut Stack<'_>,
    settings: &Settings,
    reader: &mut Reader<'_>,
    key: Token<'_>,
) -> Result<(), Failure> {
    match key {
        Token::String(bytes) => stack.push_string(bytes),
        Token::Unescaped => stack.push_string(reader.unescaped),
        found => return Err(reader.unexpected(stack, "object key string", found)),
    }
    match reader.next(stack, settings) {
        Token::Colon => Ok(()),
        found => Err(reader.unexpected(stack, "colon", found)),
    }
}

/// A part of a JSON text.
#[derive(Clone, Copy, Debug)]
enum Token<'text> {
    ObjectStart,
    ObjectEnd,
    ArrayStart,
    ArrayEnd,
    /// A string without escapes.
    String(&'text [u8]),
    /// A string that had escapes. It is in [`Reader::unescaped`].
    Unescaped,
    Number(f64),
    Boolean(bool),
    Null,
    Colon,
    Comma,
    End,
    Error(&'static str),
}

impl Token<'_> {
    /// Returns how errors call the token.
    fn name(self) -> &'static str {
        match self {
            Token::ObjectStart => "T_OBJ_BEGIN",
            Token::ObjectEnd => "T_OBJ_END",
            Token::ArrayStart => "T_ARR_BEGIN",
            Token::ArrayEnd => "T_ARR_END",
            Token::String(_) | Token::Unescaped => "T_STRING",
            Token::Number(_) => "T_NUMBER",
            Token::Boolean(_) => "T_BOOLEAN",
            Token::Null => "T_NULL",
            Token::Colon => "T_COLON",
            Token::Comma => "T_COMMA",
            Token::End => "T_END",
            Token::Error(error) => error,
        }
    }
}

/// Splits a text into tokens.
#[derive(Debug)]
struct Reader<'text> {
    text: &'text [u8],
    at: usize,
    /// Where the last token started, or where the error in it is.
    start: usize,
    unescaped: &'text mut Vec<u8>,
}

impl<'text> Reader<'text> {
    /// Reads the next token.
    #[inline]
    fn next(&mut self, stack: &mut Stack<'_>, settings: &Settings) -> Token<'text> {
        while matches!(self.byte(0), b' ' | b'\t' | b'\n' | b'\r') {
            self.at += 1;
        }
        self.start = self.at;
        let token = match self.byte(0) {
            b'{' => Token::ObjectStart,
            b'}' => Token::ObjectEnd,
            b'[' => Token::ArrayStart,
            b']' => Token::ArrayEnd,
            b',' => Token::Comma,
            b':' => Token::Colon,
            b'"' => return self.string(),
            0 => return Token::End,
            _ => return self.word(stack, settings),
        };
        self.at += 1;
        token
    }

    /// Returns the byte that many places ahead, or 0 at the end.
    #[inline]
    fn byte(&self, ahead: usize) -> u8 {
        self.text.get(self.at + ahead).copied().unwrap_or(0)
    }

    /// Reads a number, `true`, `false` or `null`.
    fn word(&mut self, stack: &mut Stack<'_>, settings: &Settings) -> Token<'text> {
        let rest = &self.text[self.at..];
        let any_number = settings.decode_invalid_numbers.get() != 0;
        if matches!(rest[0], b'-' | b'0'..=b'9') {
            return if any_number || !is_invalid_number(rest) {
                self.number(stack)
            } else {
                Token::Error("invalid number")
            };
        }
        for (word, token) in
            [(&b"true"[..], Token::Boolean(true)), (b"false", Token::Boolean(false)), (b"null", Token::Null)]
        {
            if rest.starts_with(word) {
                self.at += word.len();
                return token;
            }
        }
        if any_number && is_invalid_number(rest) { self.number(stack) } else { Token::Error("invalid token") }
    }

    fn number(&mut self, stack: &mut Stack<'_>) -> Token<'text> {
        let rest = &self.text[self.at..];
        let (number, length) = match number::read(rest) {
            Start::Decimal(number, length) => (number, length),
            Start::Unusual(length) => (stack.parse_number(&rest[..length]), length),
            Start::Other => return Token::Error("invalid number"),
        };
        self.at += length;
        Token::Number(number)
    }

    fn string(&mut self) -> Token<'text> {
        self.at += 1;
        let rest = &self.text[self.at..];
        let literal = run_length(rest, is_special);
        if rest.get(literal) == Some(&b'"') {
            self.at += literal + 1;
            return Token::String(&rest[..literal]);
        }
        self.unescaped.clear();
        match self.unescape() {
            Ok(()) => Token::Unescaped,
            Err(error) => {
                self.start = self.at;
                Token::Error(error)
            }
        }
    }

    /// Reads the rest of a string into `unescaped`.
    fn unescape(&mut self) -> Result<(), &'static str> {
        loop {
            let rest = &self.text[self.at..];
            let literal = run_length(rest, is_special);
            self.unescaped.extend_from_slice(&rest[..literal]);
            self.at += literal;
            match self.byte(0) {
                0 => return Err("unexpected end of string"),
                b'"' => {
                    self.at += 1;
                    return Ok(());
                }
                _ => {}
            }
            let byte = match self.byte(1) {
                byte @ (b'"' | b'\\' | b'/') => byte,
                b'b' => 8,
                b't' => b'\t',
                b'n' => b'\n',
                b'f' => 12,
                b'r' => b'\r',
                b'u' => {
                    let (character, length) = self.unicode().ok_or("invalid unicode escape code")?;
                    self.unescaped.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
                    self.at += length;
                    continue;
                }
                _ => return Err("invalid escape code"),
            };
            self.unescaped.push(byte);
            self.at += 2;
        }
    }

    /// Reads a `\u` escape, or two for a character beyond U+FFFF. Returns the character and the length of the escapes.
    fn unicode(&self) -> Option<(char, usize)> {
        let first = self.code_unit(2)?;
        match char::from_u32(first) {
            Some(character) => Some((character, 6)),
            // The code unit is a surrogate: the higher half must come first.
            None if first < 0xdc00 && self.byte(6) == b'\\' && self.byte(7) == b'u' => {
                let second = self.code_unit(8).filter(|unit| (0xdc00..0xe000).contains(unit))?;
                let character = 0x10000 + ((first & 0x3ff) << 10 | second & 0x3ff);
                Some((char::from_u32(character)?, 12))
            }
            None => None,
        }
    }

    /// Reads four hexadecimal digits that many places ahead.
    fn code_unit(&self, ahead: usize) -> Option<u32> {
        (0..4).try_fold(0, |unit, place| Some(unit << 4 | char::from(self.byte(ahead + place)).to_digit(16)?))
    }

    /// Fails because another token was expected.
    #[cold]
    fn unexpected(&self, stack: &mut Stack<'_>, expected: &str, found: Token<'_>) -> Failure {
        let (found, at) = (found.name(), self.start + 1);
        stack.fail(format_args!("Expected {expected} but found {found} at character {at}"))
    }
}

#[inline]
fn is_special(byte: u8) -> bool {
    (byte == b'"') | (byte == b'\\')
}

/// Returns whether a text starts like a number that JSON does not have: one with a plus sign or leading zeros, a
/// hexadecimal one, infinity or NaN.
fn is_invalid_number(text: &[u8]) -> bool {
    let unsigned = match text[0] {
        b'+' => return true,
        b'-' => &text[1..],
        _ => text,
    };
    match unsigned {
        [b'0', next, ..] => matches!(next, b'x' | b'X' | b'0'..=b'9'),
        [_, _, _, ..] => {
            unsigned[..3].eq_ignore_ascii_case(b"inf") || unsigned[..3].eq_ignore_ascii_case(b"nan")
        }
        _ => false,
    }
}
