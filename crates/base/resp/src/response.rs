//! Reads the replies of another server, in RESP2. The tools and the local cluster are clients.
//!
//! ```text
//!     bytes, in pieces of any size --ResponseReader::feed--> Response
//! ```
//!
//! 1. The bytes may be anything. They are read or refused ([`BadResponse`]), and never cause a panic.
//! 2. Nothing is reserved for a length before the bytes have come, and a reply has a bound in bytes, elements and depth.
//! 3. No byte behind a reply is taken: a snapshot may follow it.

use crate::parse_integer;
use std::io::{self, BufRead};

/// The longest line in a reply.
const LONGEST_LINE: usize = 64 << 10;
/// The most bytes of a reply. CLUSTER NODES of a thousand nodes has some 200 KB.
const LONGEST_REPLY: usize = 64 << 20;
/// The most values in a reply. Each takes more memory than it has bytes.
const MOST_VALUES: usize = 1 << 20;
/// The most arrays around a value.
const DEEPEST: usize = 8;

/// A reply of another server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// A status or a bulk string.
    Text(Vec<u8>),
    /// An integer.
    Integer(i64),
    /// The null string or the null array.
    Null,
    /// An array.
    Array(Vec<Response>),
    /// An error, without its minus sign.
    Error(String),
}

/// Why bytes are no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadResponse {
    /// A line does not end with CR LF.
    CutShort,
    /// A line is empty.
    Empty,
    /// A length or an integer is no number.
    NoNumber,
    /// The reply exceeds a bound.
    TooLong,
    /// A line begins with no type of RESP2.
    UnknownType,
}

impl From<BadResponse> for io::Error {
    fn from(bad: BadResponse) -> io::Error {
        let text = match bad {
            BadResponse::CutShort => "a reply is cut short",
            BadResponse::Empty => "a reply is empty",
            BadResponse::NoNumber => "a reply has no number where one belongs",
            BadResponse::TooLong => "a reply is too long",
            BadResponse::UnknownType => "a reply has an unknown type",
        };
        io::Error::new(io::ErrorKind::InvalidData, text)
    }
}

/// A reply that is being read.
#[derive(Debug, Default)]
pub struct ResponseReader {
    /// What has come of the current line or bulk string.
    part: Vec<u8>,
    /// The length of the current bulk string with its line end; `None` while a line is read.
    bulk: Option<usize>,
    /// The arrays that are not complete, outermost first, each with its length.
    arrays: Vec<(u64, Vec<Response>)>,
    bytes: usize,
    values: usize,
}

impl ResponseReader {
    /// Takes bytes from the front of `input`. Returns the reply once it is complete, and is then ready for the next one. Fails if
    /// the bytes are no reply; the connection is of no use after that.
    pub fn feed(&mut self, input: &mut &[u8]) -> Result<Option<Response>, BadResponse> {
        while !input.is_empty() {
            let value = match self.bulk {
                Some(length) => self.take_bulk(length, input),
                None => self.take_line(input)?,
            };
            if let Some(response) = value.and_then(|value| self.add(value)) {
                *self = ResponseReader::default();
                return Ok(Some(response));
            }
        }
        Ok(None)
    }

    fn take(&mut self, count: usize, input: &mut &[u8]) {
        self.part.extend_from_slice(&input[..count]);
        self.bytes += count;
        *input = &input[count..];
    }

    fn take_bulk(&mut self, length: usize, input: &mut &[u8]) -> Option<Response> {
        self.take(input.len().min(length - self.part.len()), input);
        if self.part.len() < length {
            return None;
        }
        self.bulk = None;
        self.part.truncate(length - 2);
        Some(Response::Text(std::mem::take(&mut self.part)))
    }

    /// Takes bytes up to the end of a line. Returns a value if the line is all of one.
    fn take_line(&mut self, input: &mut &[u8]) -> Result<Option<Response>, BadResponse> {
        let end = input.iter().position(|&byte| byte == b'\n');
        let count = end.map_or(input.len(), |end| end + 1);
        if self.part.len() + count > LONGEST_LINE
            || self.bytes + count > LONGEST_REPLY
            || self.values == MOST_VALUES
        {
            return Err(BadResponse::TooLong);
        }
        self.take(count, input);
        if end.is_none() {
            return Ok(None);
        }
        self.values += 1;
        let line = std::mem::take(&mut self.part);
        let line = line.strip_suffix(b"\r\n").ok_or(BadResponse::CutShort)?;
        let (&kind, rest) = line.split_first().ok_or(BadResponse::Empty)?;
        let number = || parse_integer(rest).ok_or(BadResponse::NoNumber);
        Ok(match kind {
            b'+' => Some(Response::Text(rest.to_vec())),
            b'-' => Some(Response::Error(String::from_utf8_lossy(rest).into_owned())),
            b':' => Some(Response::Integer(number()?)),
            b'$' | b'*' if number()? < 0 => Some(Response::Null),
            b'$' if number()? > (LONGEST_REPLY - self.bytes) as i64 => return Err(BadResponse::TooLong),
            b'$' => {
                self.bulk = Some(number()? as usize + 2);
                None
            }
            b'*' if self.arrays.len() == DEEPEST => return Err(BadResponse::TooLong),
            b'*' if number()? == 0 => Some(Response::Array(Vec::new())),
            b'*' => {
                self.arrays.push((number()? as u64, Vec::new()));
                None
            }
            _ => return Err(BadResponse::UnknownType),
        })
    }

    /// Adds a value to the innermost array. Returns the reply if the value completes it.
    fn add(&mut self, mut value: Response) -> Option<Response> {
        while let Some((length, mut elements)) = self.arrays.pop() {
            elements.push(value);
            if (elements.len() as u64) < length {
                self.arrays.push((length, elements));
                return None;
            }
            value = Response::Array(elements);
        }
        Some(value)
    }
}

/// Feeds a reader from the caller's source until it has one reply, and returns it. Fails if the source fails or ends before, or if
/// its bytes are no reply.
pub fn read_response(source: &mut impl BufRead) -> io::Result<Response> {
    let mut reader = ResponseReader::default();
    loop {
        let mut input = match source.fill_buf() {
            Ok([]) if reader.bulk.is_none() && !reader.part.is_empty() => {
                return Err(BadResponse::CutShort.into());
            }
            Ok([]) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(input) => input,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(error),
        };
        let offered = input.len();
        let response = reader.feed(&mut input)?;
        let taken = offered - input.len();
        source.consume(taken);
        if let Some(response) = response {
            return Ok(response);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn text(text: &str) -> Response {
        Response::Text(text.into())
    }

    fn feed(bytes: impl AsRef<[u8]>) -> Result<Option<Response>, BadResponse> {
        ResponseReader::default().feed(&mut bytes.as_ref())
    }

    #[test]
    fn replies_are_read_or_refused() {
        let read = |text: &str| read_response(&mut text.as_bytes()).map_err(|error| error.kind());
        assert_eq!(read("+OK\r\n"), Ok(text("OK")));
        assert_eq!(read("$4\r\na\r\nb\r\n"), Ok(text("a\r\nb")));
        assert_eq!(read("-ERR no\r\n"), Ok(Response::Error("ERR no".into())));
        assert_eq!(
            read("*2\r\n:-5\r\n*-1\r\n"),
            Ok(Response::Array(vec![Response::Integer(-5), Response::Null]))
        );
        for wrong in ["\r\n", "x\r\n", "$x\r\n", "+OK", "$999999999999\r\n", &"*1\r\n".repeat(100)] {
            assert_eq!(read(wrong), Err(io::ErrorKind::InvalidData), "{wrong:?}");
        }
        for cut in ["", "$4\r\nab", "*1000000000\r\n:1\r\n"] {
            assert_eq!(read(cut), Err(io::ErrorKind::UnexpectedEof), "{cut:?}");
        }
    }

    #[test]
    fn a_reply_comes_in_any_pieces_and_leaves_what_follows() {
        let bytes = b"*3\r\n*2\r\n$0\r\n\r\n*0\r\n$2\r\nab\r\n+c\r\nREDIS";
        let inner = Response::Array(vec![text(""), Response::Array(Vec::new())]);
        let expected = Response::Array(vec![inner, text("ab"), text("c")]);
        for piece in 1..=bytes.len() {
            let mut source = io::BufReader::with_capacity(piece, &bytes[..]);
            assert_eq!(read_response(&mut source).expect("a reply"), expected, "{piece}");
            assert_eq!(io::read_to_string(source).expect("text"), "REDIS", "{piece}");
        }
    }

    #[test]
    fn a_reply_has_bounds() {
        let too_long = Err(BadResponse::TooLong);
        assert_eq!(feed("+".repeat(LONGEST_LINE)), Ok(None));
        assert_eq!(feed("+".repeat(LONGEST_LINE + 1)), too_long);
        assert_eq!(feed("*1\r\n".repeat(DEEPEST)), Ok(None));
        assert_eq!(feed("*1\r\n".repeat(DEEPEST + 1)), too_long);
        assert_eq!(feed(format!("*9999999\r\n{}", "+\r\n".repeat(MOST_VALUES))), too_long);
        let half = LONGEST_REPLY / 2;
        assert_eq!(feed(format!("*2\r\n${half}\r\n{}\r\n${half}\r\n", "x".repeat(half))), too_long);
    }

    proptest! {
        #[test]
        fn any_bytes_mean_the_same_whole_and_one_by_one(bytes in "([-+:$*x]-?[0-3]{0,2}\r?\n|\r\n){0,12}") {
            let mut reader = ResponseReader::default();
            let one_by_one = bytes.as_bytes().chunks(1).find_map(|mut byte| reader.feed(&mut byte).transpose());
            prop_assert_eq!(one_by_one.transpose(), feed(&bytes));
        }
    }
}
