//! The request parser: it turns the bytes of a connection into commands.
//!
//! ```text
//!     *2\r\n $3\r\nGET\r\n $1\r\nk\r\n     a multibulk: a count, then as many bulks
//!     GET k\r\n                            an inline command: arguments on a line, quoted as in a shell
//! ```
//!
//! [`parse`] reads as many commands as the buffer has, and allocates nothing for them. The caller removes `consumed`
//! bytes from the front, receives more at the end, and calls again. So an unfinished command always starts at the
//! front. A command with a million arguments may arrive in small pieces; [`Partial`] remembers how far it has been
//! parsed, so that no call begins at its start again.
//!
//! ```text
//!                 NeedMore: receive, append                    a bulk of big_threshold or more, cut
//!      +--------+ <------------------------ +-------+ short of its end: Big    +-------------------+
//!      | buffer |                           | parse | ----------------------> | the value's own   |
//!      +--------+ ------------------------> +-------+ <---------------------- | buffer, received  |
//!                                             |   ^        big_received       | into directly     |
//!                                    commands v   | Complete, more in the     +-------------------+
//!                                                 | buffer
//! ```
//!
//! 1. Offsets count from the front of the buffer. At the next call, an unfinished command must be at the front, and
//!    while [`Partial::in_progress`] is true its bytes must not change.
//! 2. The commands and errors do not depend on how the bytes were cut into pieces. The only exception is `max_query`,
//!    which limits unfinished commands: a longer command that arrives at once is executed.
//! 3. Commands before a protocol error are in the batch. They are executed, then the error is answered, and then the
//!    connection is closed.
//! 4. Before authentication, one command is parsed at a time, because it may be the AUTH that ends the limits for the
//!    next.
//! 5. No offset reaches 2^30: an unfinished command that would need one is refused.
//!
//! The parser accepts the same as Redis 7.2, even where Redis does not check: a line of a multibulk ends at `\r`, and
//! the byte after it is skipped, and so are the two bytes after a bulk. A NUL byte hides the end of its line, so such a
//! line ends only at the size limit. There is one difference on purpose: Redis notices a line that is too long only if
//! a read ends inside it. By rule 2 we always notice it.

use crate::Reply;
use crate::args::{Arg, Args, Batch, CommandFrame};
use crate::integer::{format_integer, parse_integer};
use std::sync::Arc;

/// The highest offset into a buffer. `Arg` needs the two highest bits for itself.
pub const MAX_OFFSET: usize = (1 << 30) - 1;

/// An unfinished command with fewer bytes than this is parsed again from its start. Most are unfinished because the
/// receive buffer ended, and remembering the place costs two allocations.
const REMEMBER_FROM: usize = 1024;

/// How many arguments a command may have before authentication.
const UNAUTHENTICATED_ARGS: i64 = 10;
/// How long an argument may be before authentication.
const UNAUTHENTICATED_BULK: usize = 16384;

/// The limits on what a connection may send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The longest argument (`proto-max-bulk-len`). Arguments below 1000 bytes are never refused.
    pub max_bulk: usize,
    /// The longest line. This is an inline command, or the header of a multibulk or a bulk.
    pub max_inline: usize,
    /// The most bytes of one unfinished command (`client-query-buffer-limit`).
    pub max_query: usize,
    /// If an argument has at least this length and is not complete yet, it is received into a buffer of its own.
    pub big_threshold: usize,
    /// A batch with this many arguments takes no more commands.
    pub batch_args: usize,
    /// Neither does a batch with this many bytes.
    pub batch_bytes: usize,
    /// Whether the client has authenticated, or does not have to.
    pub authenticated: bool,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            max_bulk: 512 << 20,
            max_inline: 64 << 10,
            max_query: 1 << 30,
            big_threshold: 32 << 10,
            batch_args: usize::MAX,
            batch_bytes: usize::MAX,
            authenticated: true,
        }
    }
}

/// How far [`parse`] has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// How many bytes at the front of the buffer belong to the commands in the batch. The bytes after them are not
    /// parsed yet, or are an unfinished command, and must stay.
    pub consumed: usize,
    /// What the caller has to do next.
    pub state: State,
}

/// What the caller of [`parse`] has to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// No command is unfinished. If the buffer has more bytes, the batch was full: call again.
    Complete,
    /// The command after `consumed` is unfinished: receive more.
    NeedMore,
    /// The command after `consumed` is unfinished, and its next argument has `len` bytes. The last `already` bytes of
    /// the buffer are the first of this argument. Move them into a vector with room for `len + 2`, remove them from the
    /// buffer, receive into the vector until it has `len + 2` bytes, and pass it to [`Partial::big_received`].
    /// `already` may be `len + 1`, which is everything except the last byte of the line end.
    Big {
        /// The length of the argument, without its line end.
        len: usize,
        /// How many bytes of the argument and its line end are at the end of the buffer.
        already: usize,
    },
}

/// An error in the protocol. It is answered, and then the connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProtocolError {
    /// An inline command is longer than `max_inline`.
    TooBigInline,
    /// An inline command has a quote that is not closed, or text directly after a closing quote.
    UnbalancedQuotes,
    /// The header of a multibulk is longer than `max_inline`.
    TooBigMultibulkCount,
    /// The count of a multibulk is not a number, or is above 2^31 - 1.
    InvalidMultibulkLength,
    /// A command has more than ten arguments before authentication.
    UnauthenticatedMultibulkLength,
    /// The header of a bulk is longer than `max_inline`.
    TooBigBulkCount,
    /// This byte stands where a bulk should begin.
    ExpectedDollar(u8),
    /// The length of a bulk is not a number, is negative, or is above `max_bulk`.
    InvalidBulkLength,
    /// An argument is longer than 16 KiB before authentication.
    UnauthenticatedBulkLength,
    /// An unfinished command is longer than `max_query`. Redis closes the connection without an answer.
    QueryTooBig,
    /// The system has no memory for an argument of the announced length.
    NoMemory,
}

impl ProtocolError {
    /// Returns Redis's text for the error. It is bytes and not a `str` because it may quote a byte of the client.
    pub fn text(self) -> Vec<u8> {
        let text: &[u8] = match self {
            ProtocolError::TooBigInline => b"too big inline request",
            ProtocolError::UnbalancedQuotes => b"unbalanced quotes in request",
            ProtocolError::TooBigMultibulkCount => b"too big mbulk count string",
            ProtocolError::InvalidMultibulkLength => b"invalid multibulk length",
            ProtocolError::UnauthenticatedMultibulkLength => b"unauthenticated multibulk length",
            ProtocolError::TooBigBulkCount => b"too big bulk count string",
            ProtocolError::ExpectedDollar(got) => &[b"expected '$', got '", &[got][..], b"'"].concat(),
            ProtocolError::InvalidBulkLength => b"invalid bulk length",
            ProtocolError::UnauthenticatedBulkLength => b"unauthenticated bulk length",
            ProtocolError::QueryTooBig => b"max query buffer length reached",
            ProtocolError::NoMemory => b"insufficient memory",
        };
        [b"Protocol error: ", text].concat()
    }

    /// Writes the error to the reply, if Redis answers it.
    pub fn write(self, reply: &mut Reply) {
        match self {
            ProtocolError::QueryTooBig => {}
            // This is not an error of the client. Clients know this code from `maxmemory`.
            ProtocolError::NoMemory => reply.error("OOM insufficient memory"),
            _ => reply.error_bytes(&[b"ERR ", &self.text()[..]].concat()),
        }
    }
}

impl std::fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.text()))
    }
}

impl std::error::Error for ProtocolError {}

/// Appends a command as a RESP array, as clients send it.
pub fn write_command<W>(into: &mut Vec<u8>, args: W)
where
    W: IntoIterator<IntoIter: ExactSizeIterator>,
    W::Item: AsRef<[u8]>,
{
    let args = args.into_iter();
    into.push(b'*');
    into.extend_from_slice(&format_integer(args.len() as i64));
    into.extend_from_slice(b"\r\n");
    for arg in args {
        write_bulk(into, arg.as_ref());
    }
}

/// Appends one argument of a command.
#[inline]
pub fn write_bulk(into: &mut Vec<u8>, arg: &[u8]) {
    into.push(b'$');
    into.extend_from_slice(&format_integer(arg.len() as i64));
    into.extend_from_slice(b"\r\n");
    into.extend_from_slice(arg);
    into.extend_from_slice(b"\r\n");
}

/// Calls `f` with the arguments and the bytes of each whole command at the front of `bytes`, however long it is. Returns how
/// many bytes these commands have.
pub fn for_each_command(bytes: &[u8], mut f: impl FnMut(Args<'_>, &[u8])) -> Result<usize, ProtocolError> {
    let most = MAX_OFFSET;
    let limits = Limits { max_bulk: most, max_query: most, big_threshold: most, ..Limits::default() };
    let (mut batch, mut at) = (Batch::new(), 0);
    loop {
        let rest = &bytes[at..];
        let consumed = parse(rest, &mut Partial::default(), &limits, 1, &mut batch)?.consumed;
        if batch.is_empty() {
            return Ok(at + consumed);
        }
        f(batch.args(rest, 0), &rest[..consumed]);
        at += consumed;
    }
}

/// How far a connection's unfinished command has been parsed. This is one pointer, which is null if there is no such
/// command.
#[derive(Debug, Default)]
pub struct Partial(Option<Box<Unfinished>>);

#[derive(Debug)]
struct Unfinished {
    /// How many arguments the command will have.
    argc: u32,
    /// The arguments that are complete. Offsets count from the first byte of the command.
    args: Vec<Arg>,
    /// The offset of the next argument's header, counted from the first byte of the command. While `awaited` is set,
    /// the offset of what follows that argument.
    at: usize,
    /// Big arguments that were received into buffers of their own.
    bigs: Vec<Arc<Vec<u8>>>,
    /// The length of the big argument that is being received.
    awaited: Option<usize>,
}

impl Unfinished {
    fn big_bytes(&self) -> usize {
        self.bigs.iter().map(|big| big.len()).sum::<usize>() + self.awaited.unwrap_or(0)
    }
}

impl Partial {
    /// Returns whether there is an unfinished command.
    pub fn in_progress(&self) -> bool {
        self.0.is_some()
    }

    /// Takes the big argument that [`State::Big`] asked for, with the two bytes of its line end. Panics if none was
    /// asked for, or if the length is wrong.
    pub fn big_received(&mut self, mut value: Vec<u8>) {
        let unfinished = self.0.as_deref_mut().expect("a big argument was asked for");
        let len = unfinished.awaited.take().expect("a big argument was asked for");
        assert_eq!(value.len(), len + 2, "a big argument comes back with its line end");
        value.truncate(len);
        unfinished.args.push(Arg::big(unfinished.bigs.len()));
        unfinished.bigs.push(Arc::new(value));
    }

    /// Returns how many bytes the big arguments have that are complete.
    #[inline]
    pub fn received_big_bytes(&self) -> usize {
        self.0.as_deref().map_or(0, |unfinished| unfinished.bigs.iter().map(|big| big.len()).sum())
    }

    /// Appends the bytes that the client has sent since the first one of `buffer`, with the big arguments in their places. No big
    /// argument may be awaited.
    pub fn write_whole(&self, buffer: &[u8], into: &mut Vec<u8>) {
        let Some(unfinished) = self.0.as_deref().filter(|unfinished| !unfinished.bigs.is_empty()) else {
            return into.extend_from_slice(buffer);
        };
        into.extend_from_slice(format!("*{}\r\n", unfinished.argc).as_bytes());
        unfinished.args.iter().for_each(|arg| write_bulk(into, arg.bytes(buffer, &unfinished.bigs)));
        into.extend_from_slice(&buffer[unfinished.at..]);
    }

    /// Returns how many bytes of memory this uses, with big arguments.
    pub fn memory(&self) -> usize {
        self.0.as_deref().map_or(0, |unfinished| {
            size_of::<Unfinished>() + unfinished.args.capacity() * size_of::<Arg>() + unfinished.big_bytes()
        })
    }
}

/// Parses up to `max_commands` commands from the front of `buffer`, and replaces the contents of `out` by them.
///
/// `max_commands` and [`Limits::batch_args`] limit how long one client is served before the next. A command without
/// arguments (an empty line, `*0`) is skipped and does not count.
pub fn parse(
    buffer: &[u8],
    partial: &mut Partial,
    limits: &Limits,
    max_commands: usize,
    out: &mut Batch,
) -> Result<Progress, ProtocolError> {
    out.clear();
    let window = &buffer[..buffer.len().min(MAX_OFFSET)];
    let max_commands = if limits.authenticated { max_commands } else { max_commands.min(1) };
    let (mut at, full_at) = (0, window.len().min(limits.batch_bytes));
    while out.frames.len() < max_commands && out.args.len() < limits.batch_args && at < full_at {
        let found = if partial.in_progress() {
            resume(window, partial, limits, out)?
        } else if window[at] == b'*' {
            multibulk(window, at, partial, limits, out)?
        } else {
            inline(window, at, limits, out)?
        };
        match found {
            Found::Command { end } => at = end,
            Found::Unfinished(state) => {
                // The buffer is longer than the highest offset. Its end can be parsed when the first `at` bytes are
                // gone.
                if at > 0 && buffer.len() > MAX_OFFSET {
                    *partial = Partial::default();
                    return Ok(Progress { consumed: at, state: State::Complete });
                }
                let here = match state {
                    State::Big { already, .. } => buffer.len() - at - already,
                    _ => buffer.len() - at,
                };
                let apart = partial.0.as_deref().map_or(0, Unfinished::big_bytes);
                if buffer.len() > MAX_OFFSET || here + apart > limits.max_query {
                    return Err(ProtocolError::QueryTooBig);
                }
                return Ok(Progress { consumed: at, state });
            }
        }
    }
    Ok(Progress { consumed: at, state: State::Complete })
}

enum Found {
    /// A command that is in the batch now, or one without arguments. It ends at `end`.
    Command {
        end: usize,
    },
    Unfinished(State),
}

/// Parses a multibulk from its first byte.
#[inline]
fn multibulk(
    buffer: &[u8],
    start: usize,
    partial: &mut Partial,
    limits: &Limits,
    out: &mut Batch,
) -> Result<Found, ProtocolError> {
    let (argc, after) = match short_header(buffer, start, b'*') {
        Some((count, after)) if count <= UNAUTHENTICATED_ARGS as usize => (count, after),
        _ => match multibulk_header(buffer, start, limits)? {
            Some(header) => header,
            None => return Ok(Found::Unfinished(State::NeedMore)),
        },
    };
    if argc == 0 {
        return Ok(Found::Command { end: after });
    }
    let first_arg = out.args.len();
    match bulks(buffer, after, argc, limits, &mut out.args)? {
        Bulks::All { end } => {
            out.frames.push(CommandFrame {
                start: start as u32,
                end: end as u32,
                first_arg: first_arg as u32,
                argc: argc as u32,
            });
            Ok(Found::Command { end })
        }
        Bulks::Short { at, big } => {
            if big.is_some() || buffer.len() - start > REMEMBER_FROM {
                let args = out.args[first_arg..].iter().map(|arg| arg.moved_down(start)).collect();
                partial.0 = Some(Box::new(Unfinished {
                    argc: argc as u32,
                    args,
                    at: at - start,
                    bigs: Vec::new(),
                    awaited: big,
                }));
            }
            out.args.truncate(first_arg);
            Ok(Found::Unfinished(waiting_for(buffer, at, big)))
        }
    }
}

/// Parses a multibulk from where the last call stopped. It begins at the front of the buffer.
#[cold]
fn resume(
    buffer: &[u8],
    partial: &mut Partial,
    limits: &Limits,
    out: &mut Batch,
) -> Result<Found, ProtocolError> {
    let unfinished = partial.0.as_deref_mut().expect("called for one");
    assert_eq!(unfinished.awaited, None, "a big argument is parsed after it has been received");
    let left = unfinished.argc as usize - unfinished.args.len();
    match bulks(buffer, unfinished.at, left, limits, &mut unfinished.args)? {
        Bulks::All { end } => {
            // An unfinished command is the first in its batch, so the numbers of its big values stay the same.
            debug_assert!(out.args.is_empty() && out.bigs.is_empty());
            out.frames.push(CommandFrame { start: 0, end: end as u32, first_arg: 0, argc: unfinished.argc });
            out.args.append(&mut unfinished.args);
            out.bigs.append(&mut unfinished.bigs);
            partial.0 = None;
            Ok(Found::Command { end })
        }
        Bulks::Short { at, big } => {
            unfinished.at = at;
            unfinished.awaited = big;
            Ok(Found::Unfinished(waiting_for(buffer, at, big)))
        }
    }
}

fn waiting_for(buffer: &[u8], at: usize, big: Option<usize>) -> State {
    match big {
        Some(len) => State::Big { len, already: buffer.len() - at },
        None => State::NeedMore,
    }
}

enum Bulks {
    All {
        end: usize,
    },
    /// The bulks are not complete. `at` is the offset of the next header. If the argument is to be received into its
    /// own buffer, `big` is its length and `at` the offset after its header.
    Short {
        at: usize,
        big: Option<usize>,
    },
}

/// Parses `left` bulks from `at` on. Every command goes through this loop.
#[inline(always)]
fn bulks(
    buffer: &[u8],
    mut at: usize,
    left: usize,
    limits: &Limits,
    args: &mut Vec<Arg>,
) -> Result<Bulks, ProtocolError> {
    // No memory is reserved for the announced count, because any client can send a huge one. Usually `args` is large
    // enough from earlier calls.
    for _ in 0..left {
        let (len, body) = match short_header(buffer, at, b'$') {
            Some(header) => header,
            None => match bulk_header(buffer, at, limits)? {
                Some(header) => header,
                None => return Ok(Bulks::Short { at, big: None }),
            },
        };
        // `len` is at most 2^63 - 1, so the sum cannot overflow.
        if buffer.len() < body + len + 2 {
            return Ok(if len >= limits.big_threshold {
                Bulks::Short { at: body, big: Some(len) }
            } else {
                Bulks::Short { at, big: None }
            });
        }
        args.push(Arg::in_buffer(body, len));
        at = body + len + 2;
    }
    Ok(Bulks::All { end: at })
}

/// Reads a header of one to three digits, as nearly all are. Returns the number and the offset after the header, or
/// `None` if the general function has to read the header. It needs six bytes, which is what the shortest bulk takes, so
/// it can read the last argument of a buffer, too.
#[inline(always)]
fn short_header(buffer: &[u8], at: usize, mark: u8) -> Option<(usize, usize)> {
    let header: &[u8; 6] = buffer.get(at..)?.first_chunk()?;
    let digit = |i: usize| header[i].wrapping_sub(b'0') as usize;
    if header[0] != mark || digit(1) > 9 {
        return None;
    }
    if header[2] == b'\r' {
        return Some((digit(1), at + 4));
    }
    if digit(1) == 0 || digit(2) > 9 {
        return None;
    }
    if header[3] == b'\r' {
        return Some((digit(1) * 10 + digit(2), at + 5));
    }
    if digit(3) > 9 || header[4] != b'\r' {
        return None;
    }
    Some((digit(1) * 100 + digit(2) * 10 + digit(3), at + 6))
}

/// Reads any header of a multibulk. Returns the count, which is 0 if the header has none or a negative one, and the
/// offset after the header. Returns `None` if the header is not complete.
#[cold]
fn multibulk_header(
    buffer: &[u8],
    start: usize,
    limits: &Limits,
) -> Result<Option<(usize, usize)>, ProtocolError> {
    let Some((line, after)) = header_line(buffer, start, limits, ProtocolError::TooBigMultibulkCount)? else {
        return Ok(None);
    };
    let count = parse_integer(&line[1..])
        .filter(|&count| count <= i64::from(i32::MAX))
        .ok_or(ProtocolError::InvalidMultibulkLength)?;
    if count > UNAUTHENTICATED_ARGS && !limits.authenticated {
        return Err(ProtocolError::UnauthenticatedMultibulkLength);
    }
    Ok(Some((count.max(0) as usize, after)))
}

/// Reads any header of a bulk. Returns the length, and the offset of the bytes. Returns `None` if the header is not
/// complete.
#[cold]
fn bulk_header(
    buffer: &[u8],
    start: usize,
    limits: &Limits,
) -> Result<Option<(usize, usize)>, ProtocolError> {
    let Some((line, after)) = header_line(buffer, start, limits, ProtocolError::TooBigBulkCount)? else {
        return Ok(None);
    };
    // If the line is empty, its `\r` is the byte that stands in the place of the `$`.
    if buffer[start] != b'$' {
        return Err(ProtocolError::ExpectedDollar(buffer[start]));
    }
    let len = parse_integer(&line[1..])
        .and_then(|len| usize::try_from(len).ok())
        .filter(|&len| len <= limits.max_bulk)
        .ok_or(ProtocolError::InvalidBulkLength)?;
    if len > UNAUTHENTICATED_BULK && !limits.authenticated {
        return Err(ProtocolError::UnauthenticatedBulkLength);
    }
    Ok(Some((len, after)))
}

/// Returns the line of a header without its end, and the offset after it, or `None` if the end has not arrived yet.
fn header_line<'a>(
    buffer: &'a [u8],
    start: usize,
    limits: &Limits,
    too_big: ProtocolError,
) -> Result<Option<(&'a [u8], usize)>, ProtocolError> {
    match line_end(&buffer[start..], b'\r', limits.max_inline) {
        LineEnd::At(length) if start + length + 2 <= buffer.len() => {
            Ok(Some((&buffer[start..start + length], start + length + 2)))
        }
        LineEnd::At(_) | LineEnd::NotYet => Ok(None),
        LineEnd::TooFar => Err(too_big),
    }
}

enum LineEnd {
    At(usize),
    NotYet,
    TooFar,
}

/// Finds the end of a line. As in Redis, a NUL byte hides the end.
fn line_end(bytes: &[u8], end: u8, max: usize) -> LineEnd {
    let searched = &bytes[..bytes.len().min(max.saturating_add(1))];
    match searched.iter().position(|&byte| byte == end || byte == 0) {
        Some(at) if searched[at] == end => LineEnd::At(at),
        _ if bytes.len() > max => LineEnd::TooFar,
        _ => LineEnd::NotYet,
    }
}

/// Parses an inline command from its first byte.
#[cold]
fn inline(buffer: &[u8], start: usize, limits: &Limits, out: &mut Batch) -> Result<Found, ProtocolError> {
    let length = match line_end(&buffer[start..], b'\n', limits.max_inline) {
        LineEnd::At(length) => length,
        LineEnd::NotYet => return Ok(Found::Unfinished(State::NeedMore)),
        LineEnd::TooFar => return Err(ProtocolError::TooBigInline),
    };
    let end = start + length + 1;
    let line = &buffer[start..start + length];
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    let first_arg = out.args.len();
    let mut at = 0;
    while let Some(skipped) = line[at..].iter().position(|&byte| !is_space(byte)) {
        at += skipped;
        at = inline_argument(line, at, start, out).ok_or_else(|| {
            out.args.truncate(first_arg);
            ProtocolError::UnbalancedQuotes
        })?;
    }
    let argc = out.args.len() - first_arg;
    if argc > 0 {
        out.frames.push(CommandFrame {
            start: start as u32,
            end: end as u32,
            first_arg: first_arg as u32,
            argc: argc as u32,
        });
    }
    Ok(Found::Command { end })
}

/// Adds one argument of an inline command to the batch. It starts at `at`, which is not a space. Returns the offset
/// after it, or `None` if the quotes are not balanced.
fn inline_argument(line: &[u8], at: usize, line_start: usize, out: &mut Batch) -> Option<usize> {
    let rest = &line[at..];
    let literal = rest.iter().position(|&byte| ends_argument(byte) || is_quote(byte)).unwrap_or(rest.len());
    if !rest.get(literal).is_some_and(|&byte| is_quote(byte)) {
        out.args.push(Arg::in_buffer(line_start + at, literal));
        return Some(at + literal);
    }
    let start = out.unescaped.len();
    out.unescaped.extend_from_slice(&rest[..literal]);
    let used = unescape(&rest[literal..], &mut out.unescaped)?;
    out.args.push(Arg::unescaped(start, out.unescaped.len() - start));
    Some(at + literal + used)
}

/// Reads the rest of an argument from its first quote on, and appends it without quotes and escapes. Returns how many
/// bytes it took, or `None` if the quotes are not balanced.
fn unescape(text: &[u8], into: &mut Vec<u8>) -> Option<usize> {
    let peek = |at: usize| text.get(at).copied();
    let mut at = 0;
    loop {
        match peek(at) {
            None => return Some(at),
            Some(byte) if ends_argument(byte) => return Some(at),
            Some(quote @ (b'"' | b'\'')) => {
                at += 1;
                loop {
                    match (peek(at)?, peek(at + 1)) {
                        (byte, next) if byte == quote => {
                            // A closing quote also ends the argument.
                            return next.is_none_or(is_space).then_some(at + 1);
                        }
                        (b'\\', Some(b'\'')) if quote == b'\'' => {
                            into.push(b'\'');
                            at += 2;
                        }
                        (b'\\', Some(escaped)) if quote == b'"' => {
                            let hex = |at: usize| peek(at).and_then(|byte| char::from(byte).to_digit(16));
                            match (escaped, hex(at + 2), hex(at + 3)) {
                                (b'x', Some(high), Some(low)) => {
                                    into.push((high * 16 + low) as u8);
                                    at += 4;
                                }
                                _ => {
                                    into.push(match escaped {
                                        b'n' => b'\n',
                                        b'r' => b'\r',
                                        b't' => b'\t',
                                        b'b' => 8,
                                        b'a' => 7,
                                        other => other,
                                    });
                                    at += 2;
                                }
                            }
                        }
                        (byte, _) => {
                            into.push(byte);
                            at += 1;
                        }
                    }
                }
            }
            Some(byte) => {
                into.push(byte);
                at += 1;
            }
        }
    }
}

/// Returns whether a byte separates arguments. This is C's `isspace`, which has two bytes more than `ends_argument`.
fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | 11 | 12 | b'\r')
}

fn ends_argument(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

fn is_quote(byte: u8) -> bool {
    matches!(byte, b'"' | b'\'')
}
