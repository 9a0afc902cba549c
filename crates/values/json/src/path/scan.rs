//! Parses the segments of a path. `expression.rs` parses what stands in filters.

use super::Path;
use super::syntax::{Expression, Segment, Segments, Selector};
use crate::{Error, limits, text};
use std::borrow::Cow;

/// A place in the text of a path, which is UTF-8.
pub struct Scanner<'p> {
    pub(super) text: &'p [u8],
    pub(super) at: usize,
    pub(super) nesting: usize,
}

/// Returns whether a byte may stand in a name without quotes. As in Redis, `a-b` and `a+1` are names.
fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"_-+/%$^:@#;`".contains(&byte)
}

impl<'p> Scanner<'p> {
    pub fn new(text: &'p [u8]) -> Scanner<'p> {
        Scanner { text, at: 0, nesting: 0 }
    }

    /// Parses the whole text. With `implies_dot`, `$a` is `$.a` and no old path.
    pub fn path(mut self, implies_dot: bool) -> Result<Path<'p>, Error> {
        let first = self.word();
        let is_legacy = !(matches!(first, b"$" | b"-$" | b"+$") || matches!(self.peek(), Some(b'(' | b' ')));
        let mut path = Path { text: self.text, is_legacy, segments: Segments::new(), projection: None };
        if is_legacy && !first.is_empty() {
            let behind_root = first.strip_prefix(b"$").filter(|_| implies_dot);
            path.is_legacy = behind_root.is_none();
            path.segments.push(Segment {
                descends: false,
                selector: Selector::Name(behind_root.unwrap_or(first).into()),
            });
        } else if is_legacy && self.eat("*") {
            path.segments.push(Segment { descends: false, selector: Selector::Wildcard });
        }
        if is_legacy || first == b"$" {
            while let Some(segment) = self.segment()? {
                path.segments.push(segment);
            }
            if self.peek().is_none() && !self.text.is_empty() {
                return Ok(path);
            }
        }
        if is_legacy || !self.text.contains(&b'$') {
            return Err(self.error());
        }
        self.at = 0;
        path.segments.clear();
        match self.expression()? {
            _ if self.peek().is_some() => return Err(self.error()),
            Expression::Query { segments, .. } => path.segments.extend(segments),
            expression => path.projection = Some(Box::new(expression)),
        }
        Ok(path)
    }

    /// Parses the next segment, if one follows. A name before `(` is none: it is a function.
    pub(super) fn segment(&mut self) -> Result<Option<Segment<'p>>, Error> {
        let start = self.at;
        self.skip_space();
        let descends = self.eat("..");
        let has_dot = descends || self.eat(".");
        let selector = if self.eat("[") {
            Some(self.brackets()?)
        } else if descends && self.peek().is_none() {
            Some(Selector::Container)
        } else if !has_dot {
            None
        } else if self.eat("*") {
            Some(Selector::Wildcard)
        } else {
            match self.word() {
                b"" => return Err(self.error()),
                name => (self.peek() != Some(b'(')).then(|| Selector::Name(name.into())),
            }
        };
        if selector.is_none() {
            self.at = start;
        }
        Ok(selector.map(|selector| Segment { descends, selector }))
    }

    fn brackets(&mut self) -> Result<Selector<'p>, Error> {
        let first = self.selector()?;
        if self.token("]") {
            return Ok(first);
        }
        let mut all = vec![first];
        while self.token(",") {
            all.push(self.selector()?);
        }
        self.expect("]").map(|()| Selector::Union(all))
    }

    fn selector(&mut self) -> Result<Selector<'p>, Error> {
        if self.token("*") {
            return Ok(Selector::Wildcard);
        }
        if self.token("?") {
            return Ok(Selector::Filter(Box::new(self.expression()?)));
        }
        self.skip_space();
        if matches!(self.peek(), Some(b'"' | b'\'')) {
            return self.string().map(Selector::Name);
        }
        let start = self.integer()?;
        if !self.token(":") {
            return start.map(Selector::Index).ok_or_else(|| self.error());
        }
        let end = self.integer()?;
        let step = if self.token(":") { self.integer()? } else { None };
        Ok(Selector::Slice { start, end, step: step.unwrap_or(1) })
    }

    fn integer(&mut self) -> Result<Option<i64>, Error> {
        self.skip_space();
        match self.take_while(|byte| byte.is_ascii_digit() || byte == b'-' || byte == b'+') {
            b"" => Ok(None),
            digits => String::from_utf8_lossy(digits).parse().map(Some).map_err(|_| self.error()),
        }
    }

    /// Parses a string in single or double quotes. Returns it escaped as in normalized text.
    pub(super) fn string(&mut self) -> Result<Cow<'p, [u8]>, Error> {
        let quote = self.peek().filter(|byte| matches!(byte, b'"' | b'\'')).ok_or_else(|| self.error())?;
        self.at += 1;
        let literal = self.take_while(|byte| byte != quote && !text::needs_escape(byte));
        let mut escaped = Cow::Borrowed(literal);
        loop {
            let byte = self.peek().ok_or_else(|| self.error())?;
            self.at += 1;
            match byte {
                _ if byte == quote => return Ok(escaped),
                b'\\' => text::escape(self.escape()?.encode_utf8(&mut [0; 4]).as_bytes(), escaped.to_mut()),
                _ => text::escape(&[byte], escaped.to_mut()),
            }
        }
    }

    /// Parses what follows a backslash. Before any other character the backslash stands for itself, as in `"\d+"`.
    fn escape(&mut self) -> Result<char, Error> {
        let letter = self.peek().ok_or_else(|| self.error())?;
        self.at += 1;
        Ok(match letter {
            b'"' | b'\'' | b'\\' | b'/' => letter.into(),
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => {
                let first = self.code_unit()?;
                let second =
                    if (0xd800..0xdc00).contains(&first) && self.eat("\\u") { self.code_unit()? } else { 0 };
                char::decode_utf16([first, second]).next().and_then(Result::ok).ok_or_else(|| self.error())?
            }
            _ => {
                self.at -= 1;
                '\\'
            }
        })
    }

    fn code_unit(&mut self) -> Result<u16, Error> {
        let digits = self.text.get(self.at..self.at + 4).ok_or_else(|| self.error())?;
        let unit = digits
            .iter()
            .try_fold(0, |unit, &digit| Some(unit << 4 | char::from(digit).to_digit(16)? as u16));
        let unit = unit.ok_or_else(|| self.error())?;
        self.at += 4;
        Ok(unit)
    }

    /// Counts one more level of nested expressions.
    pub(super) fn nest(&mut self) -> Result<(), Error> {
        self.nesting += 1;
        if self.nesting > limits::PATH_NESTING {
            return Err(Error::PathTooDeep);
        }
        Ok(())
    }

    pub(super) fn error(&self) -> Error {
        Error::Path(self.at + 1)
    }

    pub(super) fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    pub(super) fn take_while(&mut self, belongs: impl Fn(u8) -> bool) -> &'p [u8] {
        let rest = &self.text[self.at..];
        let len = rest.iter().position(|&byte| !belongs(byte)).unwrap_or(rest.len());
        self.at += len;
        &rest[..len]
    }

    pub(super) fn word(&mut self) -> &'p [u8] {
        self.take_while(is_name_byte)
    }

    pub(super) fn skip_space(&mut self) {
        self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
    }

    /// Passes these characters if they come next.
    #[inline]
    pub(super) fn eat(&mut self, token: &str) -> bool {
        let is_next = self.text[self.at..].starts_with(token.as_bytes());
        self.at += if is_next { token.len() } else { 0 };
        is_next
    }

    /// Passes white space, and then these characters if they come next.
    #[inline]
    pub(super) fn token(&mut self, token: &str) -> bool {
        self.skip_space();
        self.eat(token)
    }

    pub(super) fn expect(&mut self, token: &str) -> Result<(), Error> {
        self.token(token).then_some(()).ok_or_else(|| self.error())
    }
}
