//! Replies: what a handler answers, in the client's version of the protocol.
//!
//! A handler calls one method for each element. If RESP2 does not have the type, the method writes what Redis sends
//! instead: a map becomes a flat array, a double a bulk string, and a push an array. A large value is not copied: a
//! [`Splice`] says which value is sent at which place of the bytes.
//!
//! ```text
//!     bytes    $100000\r\n | \r\n:1\r\n
//!     splices            at 9: value[0..100000]
//! ```
//!
//! 1. `splices` are in the order of `at`, which is an offset into `bytes` (not into the bytes that are sent).
//! 2. Arrays, maps and sets whose length is not known at first can be nested. The one that was begun last must be ended
//!    first.
//! 3. A `Mark` is valid until something before it changes, that is, until an array, map or set that was begun before it
//!    is ended.
//! 4. A reply can be [cut](Reply::cut_after): beyond some length, strings are only measured. What was cut is never sent.

use crate::integer::{format_integer, push_number_line};
use std::ops::Range;
use std::sync::Arc;

/// Values from this length on are sent by reference. Copying a shorter one costs less than sending several pieces.
pub const SPLICE_FROM: usize = 16 * 1024;

/// What is assumed of elements that are left out: the bytes around a string, and the text of a double.
const AROUND_STRING: usize = 8;
const LONGEST_DOUBLE: usize = 24;

/// [`Reply::write_within`] measures a reply that has more bytes before it makes it.
const UNMEASURED: usize = 16 << 20;

/// The version of the protocol that a client uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocol {
    /// The version with which a connection starts.
    #[default]
    Resp2,
    /// The version after `HELLO 3`.
    Resp3,
}

/// A value that is sent by reference.
#[derive(Clone, Debug)]
pub struct Splice {
    /// The value is sent before the byte at this offset.
    pub at: usize,
    /// The value.
    pub value: Arc<Vec<u8>>,
    /// The part of the value that is sent.
    pub range: Range<usize>,
}

impl Splice {
    fn memory(&self) -> usize {
        // The one who stored the value counts it, too.
        self.value.len() / (Arc::strong_count(&self.value) - 1).max(1)
    }

    /// Returns the bytes of the value, unless another splice has it, too.
    fn kept_alive(&self) -> usize {
        if Arc::strong_count(&self.value) <= 2 { self.value.len() } else { 0 }
    }
}

/// The replies to one or more commands.
#[derive(Clone, Debug)]
pub struct Reply {
    bytes: Vec<u8>,
    splices: Vec<Splice>,
    /// How many bytes will be sent that are not in `bytes`: those of all splices, and those that were left out.
    spliced: usize,
    /// The bytes of the values in `splices` that no reply had before, about.
    kept_alive: usize,
    /// Strings are left out that would make `bytes` longer than this.
    most: usize,
    /// How many bytes were left out, about.
    left_out: usize,
    protocol: Protocol,
}

impl Default for Reply {
    fn default() -> Reply {
        Reply::new(Protocol::default())
    }
}

/// A place in a reply. [`Reply::truncate`] returns to it, and two marks enclose a part. The default is the beginning.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mark {
    bytes: usize,
    splices: usize,
}

/// An array, map or set that was begun before its length was known.
#[derive(Debug)]
#[must_use = "an aggregate that was begun has to be ended with its length"]
pub struct Deferred {
    at: usize,
}

impl Reply {
    /// Returns an empty reply.
    pub fn new(protocol: Protocol) -> Reply {
        Reply {
            bytes: Vec::new(),
            splices: Vec::new(),
            spliced: 0,
            kept_alive: 0,
            most: usize::MAX,
            left_out: 0,
            protocol,
        }
    }

    /// Returns the client's version of the protocol.
    #[inline]
    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Changes the version of the protocol for everything that follows (HELLO).
    pub fn set_protocol(&mut self, protocol: Protocol) {
        self.protocol = protocol;
    }

    /// Returns the text of the error that begins at `start`, without its `-`.
    pub fn error_at(&self, start: Mark) -> Vec<u8> {
        let mut text = Reply::new(self.protocol);
        text.append_part(self, start, self.end_of_element(start));
        let text = text.to_vec();
        text.strip_prefix(b"-").unwrap_or_default().trim_ascii_end().to_vec()
    }

    /// Returns whether the client uses RESP3.
    #[inline]
    pub fn is_resp3(&self) -> bool {
        self.protocol == Protocol::Resp3
    }

    /// Returns how many bytes will be sent.
    #[inline]
    pub fn len(&self) -> usize {
        self.bytes.len() + self.spliced
    }

    /// Returns how many bytes of memory it takes, about. A value that several replies send by reference is divided among them.
    #[inline]
    pub fn memory(&self) -> usize {
        self.bytes.len() + self.splices.iter().map(Splice::memory).sum::<usize>()
    }

    /// Returns the part of [`Reply::memory`] that values take which somebody else has, too.
    #[inline]
    pub fn shared_memory(&self) -> usize {
        self.splices.iter().filter(|it| Arc::strong_count(&it.value) > 1).map(Splice::memory).sum()
    }

    /// Returns how many of the bytes are in the reply's own buffer.
    #[inline]
    pub fn copied(&self) -> usize {
        self.bytes.len()
    }

    /// Returns about how many bytes the reply would hold if the values that it sends by reference were replaced. Each counts once.
    #[inline]
    pub fn held(&self) -> usize {
        self.bytes.len() + self.kept_alive
    }

    /// Returns whether nothing has been written.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    // Simple types.

    /// Writes `+OK`.
    #[inline]
    pub fn ok(&mut self) {
        self.bytes.extend_from_slice(b"+OK\r\n");
    }

    /// Writes a status, which must be a single line.
    pub fn simple(&mut self, status: &str) {
        debug_assert!(!status.contains(['\r', '\n']), "a status is a line");
        self.line(b'+', status.as_bytes());
    }

    /// Writes an error: its code and its message, without the dash.
    pub fn error(&mut self, text: &str) {
        self.error_bytes(text.as_bytes());
    }

    /// Writes an error that may quote what a client has sent. As in Redis, line ends around the text are dropped, and
    /// those inside it become spaces.
    pub fn error_bytes(&mut self, text: &[u8]) {
        let is_line_end = |byte: &u8| matches!(byte, b'\r' | b'\n');
        let start = text.iter().position(|byte| !is_line_end(byte)).unwrap_or(text.len());
        let end = text.iter().rposition(|byte| !is_line_end(byte)).map_or(start, |last| last + 1);
        self.bytes.push(b'-');
        self.bytes.extend(text[start..end].iter().map(|byte| if is_line_end(byte) { b' ' } else { *byte }));
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Writes an integer.
    #[inline]
    pub fn integer(&mut self, number: i64) {
        if (0..10).contains(&number) {
            self.bytes.extend_from_slice(&[b':', b'0' + number as u8, b'\r', b'\n']);
        } else {
            self.number(b':', number);
        }
    }

    /// Writes an integer. One beyond the range of `i64` is a big number, as in Redis.
    #[inline]
    pub fn unsigned(&mut self, number: u64) {
        match i64::try_from(number) {
            Ok(number) => self.integer(number),
            Err(_) => self.big_number(number.to_string().as_bytes()),
        }
    }

    /// Returns whether so many bytes may be written to a reply that [may be cut](Reply::cut_after). If not, they count as left out.
    /// Strings ask by themselves. This is for replies that may have millions of other elements.
    #[inline]
    pub fn has_room(&mut self, bytes: usize) -> bool {
        let has_room = self.bytes.len() + bytes <= self.most;
        if !has_room {
            self.leave_out(bytes);
        }
        has_room
    }

    /// Writes a string.
    #[inline]
    pub fn bulk(&mut self, value: &[u8]) {
        if self.bytes.len() + value.len() > self.most {
            return self.leave_out(value.len() + AROUND_STRING);
        }
        self.bytes.reserve(value.len() + 16);
        self.header(b'$', value.len());
        self.bytes.extend_from_slice(value);
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Writes a string. A large one is sent by reference.
    pub fn bulk_shared(&mut self, value: &Arc<Vec<u8>>) {
        self.bulk_shared_range(value, 0..value.len());
    }

    /// Writes a string that was made for this reply. A large one is sent by reference, unless the reply may be cut.
    pub fn bulk_owned(&mut self, value: Vec<u8>) {
        match self.most {
            usize::MAX => self.bulk_shared(&Arc::new(value)),
            _ => self.bulk(&value),
        }
    }

    /// Writes a part of a string. A large part is sent by reference, unless the reply may be cut and would keep much more alive.
    pub fn bulk_shared_range(&mut self, value: &Arc<Vec<u8>>, range: Range<usize>) {
        if range.len() < SPLICE_FROM || self.most != usize::MAX && range.len() < value.len() / 2 {
            return self.bulk(&value[range]);
        }
        assert!(range.end <= value.len(), "a part of the value");
        self.header(b'$', range.len());
        self.add_splice(Arc::clone(value), range);
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Writes a string that consists of pieces. Large pieces are sent by reference, unless the reply may be cut.
    pub fn bulk_pieces(&mut self, pieces: Vec<Arc<Vec<u8>>>) {
        self.header(b'$', pieces.iter().map(|piece| piece.len()).sum());
        for piece in pieces {
            if piece.len() < SPLICE_FROM || self.most != usize::MAX {
                self.raw(&piece);
                continue;
            }
            let all = 0..piece.len();
            self.add_splice(piece, all);
        }
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Writes an integer as a string.
    pub fn bulk_integer(&mut self, number: i64) {
        self.bulk(&format_integer(number));
    }

    /// Writes a null, for a missing value.
    #[inline]
    pub fn null(&mut self) {
        self.bytes.extend_from_slice(match self.protocol {
            Protocol::Resp2 => b"$-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// Writes a null, for a missing array.
    pub fn null_array(&mut self) {
        self.bytes.extend_from_slice(match self.protocol {
            Protocol::Resp2 => b"*-1\r\n",
            Protocol::Resp3 => b"_\r\n",
        });
    }

    /// Writes a double; for RESP2 a string. `write` appends its text, which has at most 99 bytes.
    #[inline]
    pub fn double(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        if self.bytes.len() > self.most {
            return self.leave_out(LONGEST_DOUBLE + AROUND_STRING);
        }
        match self.protocol {
            Protocol::Resp2 => {
                // The length has at most two digits, so it can be filled in afterwards.
                let at = self.bytes.len();
                self.bytes.extend_from_slice(b"$00\r\n");
                write(&mut self.bytes);
                let len = self.bytes.len() - at - 5;
                if len < 10 {
                    self.bytes[at + 2] = b'0' + len as u8;
                    self.bytes.remove(at + 1);
                } else {
                    assert!(len < 100, "a double's text is short");
                    self.bytes[at + 1] += len as u8 / 10;
                    self.bytes[at + 2] += len as u8 % 10;
                }
            }
            Protocol::Resp3 => {
                self.bytes.push(b',');
                write(&mut self.bytes);
            }
        }
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Writes a double whose text is given and may be long; for RESP2 a string.
    pub fn double_text(&mut self, text: &[u8]) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => self.line(b',', text),
        }
    }

    /// Writes a boolean; for RESP2 the integer 1 or 0.
    pub fn bool(&mut self, value: bool) {
        match self.protocol {
            Protocol::Resp2 => self.integer(i64::from(value)),
            Protocol::Resp3 => self.bytes.extend_from_slice(if value { b"#t\r\n" } else { b"#f\r\n" }),
        }
    }

    /// Writes an integer of any size from its decimal digits; for RESP2 a string.
    pub fn big_number(&mut self, digits: &[u8]) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(digits),
            Protocol::Resp3 => self.line(b'(', digits),
        }
    }

    /// Writes a text with its format (`txt`, `mkd`: three letters, filled up with spaces); for RESP2 a string.
    pub fn verbatim(&mut self, format: &str, text: &[u8]) {
        match self.protocol {
            Protocol::Resp2 => self.bulk(text),
            Protocol::Resp3 => {
                let mut three = *b"   :";
                for (to, from) in three[..3].iter_mut().zip(format.bytes()) {
                    *to = from;
                }
                self.header(b'=', text.len() + three.len());
                self.bytes.extend_from_slice(&three);
                self.bytes.extend_from_slice(text);
                self.bytes.extend_from_slice(b"\r\n");
            }
        }
    }

    /// Writes bytes that are in the format of the protocol already.
    pub fn raw(&mut self, bytes: &[u8]) {
        if self.bytes.len() + bytes.len() > self.most {
            return self.leave_out(bytes.len());
        }
        self.bytes.extend_from_slice(bytes);
    }

    // Arrays, maps and the like. These methods write the header, and the elements follow.

    /// Begins an array with this many elements.
    #[inline]
    pub fn array(&mut self, elements: usize) {
        self.header(b'*', elements);
    }

    /// Begins a map with this many pairs; for RESP2 an array of twice as many elements.
    pub fn map(&mut self, pairs: usize) {
        match self.protocol {
            Protocol::Resp2 => self.header(b'*', pairs * 2),
            Protocol::Resp3 => self.header(b'%', pairs),
        }
    }

    /// Begins a set with this many elements; for RESP2 an array.
    pub fn set(&mut self, elements: usize) {
        self.header(self.mark_of(b'~'), elements);
    }

    /// Begins a push message with this many elements, which is no reply to a command; for RESP2 an array.
    pub fn push(&mut self, elements: usize) {
        self.header(self.mark_of(b'>'), elements);
    }

    /// Begins the attributes of the reply that follows, with this many pairs. RESP2 has no attributes: check
    /// [`is_resp3`](Reply::is_resp3) first.
    pub fn attribute(&mut self, pairs: usize) {
        assert!(self.is_resp3(), "attributes are RESP3's");
        self.header(b'|', pairs);
    }

    /// Begins an array whose length is not known yet.
    pub fn begin_array(&mut self) -> Deferred {
        // Most lengths have one digit. Then no bytes have to be moved at the end.
        let at = self.bytes.len();
        self.bytes.extend_from_slice(b"*0\r\n");
        Deferred { at }
    }

    /// Begins a map whose length is not known yet. End it with [`end_map`](Reply::end_map).
    pub fn begin_map(&mut self) -> Deferred {
        self.begin_array()
    }

    /// Begins a set whose length is not known yet. End it with [`end_set`](Reply::end_set).
    pub fn begin_set(&mut self) -> Deferred {
        self.begin_array()
    }

    /// Ends an array that has this many elements.
    pub fn end_array(&mut self, begun: Deferred, elements: usize) {
        self.end(begun, b'*', elements);
    }

    /// Ends a map that has this many pairs.
    pub fn end_map(&mut self, begun: Deferred, pairs: usize) {
        match self.protocol {
            Protocol::Resp2 => self.end(begun, b'*', pairs * 2),
            Protocol::Resp3 => self.end(begun, b'%', pairs),
        }
    }

    /// Ends a set that has this many elements.
    pub fn end_set(&mut self, begun: Deferred, elements: usize) {
        self.end(begun, self.mark_of(b'~'), elements);
    }

    // The reply as a whole.

    /// Returns the place at which the next element will stand.
    pub fn mark(&self) -> Mark {
        Mark { bytes: self.bytes.len(), splices: self.splices.len() }
    }

    /// Returns how many bytes were written since the mark.
    pub fn len_since(&self, mark: Mark) -> usize {
        let spliced = self.splices[mark.splices..].iter().map(|splice| splice.range.len());
        self.bytes.len() - mark.bytes + spliced.sum::<usize>()
    }

    /// Removes everything that was written since the mark (CLIENT REPLY OFF, a handler that fails half-way).
    pub fn truncate(&mut self, mark: Mark) {
        self.bytes.truncate(mark.bytes);
        for splice in self.splices.drain(mark.splices..) {
            self.spliced -= splice.range.len();
            // Other replies may have got the value meanwhile, so only an empty list is exact.
            self.kept_alive =
                if mark.splices == 0 { 0 } else { self.kept_alive.saturating_sub(splice.kept_alive()) };
        }
    }

    /// Lets the buffer grow by about so many bytes, until [`Reply::end_cut`] is called.
    #[inline]
    pub fn cut_after(&mut self, bytes: usize) {
        self.most = self.bytes.len().saturating_add(bytes);
    }

    /// Lets the buffer grow freely again. If something was left out, this removes all that was written since the mark, and returns
    /// how many bytes of the buffer it would have taken, about.
    #[inline]
    pub fn end_cut(&mut self, mark: Mark) -> Option<usize> {
        self.most = usize::MAX;
        if self.left_out == 0 {
            return None;
        }
        let needed = self.bytes.len() - mark.bytes + self.left_out;
        self.spliced -= std::mem::take(&mut self.left_out);
        self.discard_from(mark);
        Some(needed)
    }

    /// Lets `write` append up to `most` bytes. Returns `Ok(false)` if they are more, or if there is no memory for them. Then, and
    /// after an error, nothing is appended. `write` runs twice for a long reply, whose first try is cut and only measured.
    pub fn write_within<E>(
        &mut self,
        most: usize,
        mut write: impl FnMut(&mut Reply) -> Result<(), E>,
    ) -> Result<bool, E> {
        let (mark, len, outer, left_out) = (self.mark(), self.len(), self.most, self.left_out);
        self.most = outer.min(mark.bytes + most.min(UNMEASURED));
        let result = write(self);
        let (needed, is_cut) = (self.len() - len, self.left_out > left_out);
        self.most = outer;
        // A reply that also exceeds the caller's cut is measured for the caller.
        if result.is_ok() && needed <= most && (!is_cut || mark.bytes + needed > outer) {
            return Ok(true);
        }
        self.spliced -= std::mem::replace(&mut self.left_out, left_out) - left_out;
        self.discard_from(mark);
        result?;
        // The measure is rough, and a buffer that grows by itself doubles.
        if needed > most || !self.try_grow_to(mark.bytes + needed + needed / 64) {
            return Ok(false);
        }
        write(self).inspect_err(|_| self.discard_from(mark)).map(|()| true)
    }

    /// Removes everything that was written since the mark, and gives its memory back.
    #[cold]
    pub fn discard_from(&mut self, mark: Mark) {
        let was_long = self.bytes.len() - mark.bytes > SPLICE_FROM;
        self.truncate(mark);
        if was_long {
            self.bytes.shrink_to_fit();
        }
    }

    /// Returns the same reply in a form of which copies take little memory: all long pieces are sent by reference.
    pub fn into_shared(self) -> Reply {
        let mut shared = Reply::new(self.protocol);
        let (mut splices, mut from) = (self.splices.into_iter(), 0);
        loop {
            let next = splices.next();
            // A reply is never without bytes of its own, so the last line end stays in the buffer.
            let to = next.as_ref().map_or(self.bytes.len().saturating_sub(2).max(from), |splice| splice.at);
            match &self.bytes[from..to] {
                short if short.len() < SPLICE_FROM => shared.bytes.extend_from_slice(short),
                long => shared.add_splice(Arc::new(long.to_vec()), 0..long.len()),
            }
            from = to;
            let Some(Splice { value, range, .. }) = next else { break };
            shared.add_splice(value, range);
        }
        shared.bytes.extend_from_slice(&self.bytes[from..]);
        shared
    }

    /// Removes everything, and keeps the memory.
    pub fn clear(&mut self) {
        self.truncate(Mark { bytes: 0, splices: 0 });
    }

    /// Appends the contents of another reply.
    pub fn append(&mut self, segments: Segments) {
        let shift = self.bytes.len();
        if shift == 0 && self.bytes.capacity() < segments.bytes.capacity() {
            self.bytes = segments.bytes;
        } else {
            self.bytes.extend_from_slice(&segments.bytes);
        }
        for splice in segments.splices {
            self.spliced += splice.range.len();
            self.splices.push(Splice { at: splice.at + shift, ..splice });
        }
    }

    /// Appends the part of another reply between two marks.
    #[inline]
    pub fn append_part(&mut self, other: &Reply, from: Mark, to: Mark) {
        let shift = self.bytes.len();
        self.bytes.extend_from_slice(&other.bytes[from.bytes..to.bytes]);
        for splice in &other.splices[from.splices..to.splices] {
            self.spliced += splice.range.len();
            self.splices.push(Splice { at: splice.at - from.bytes + shift, ..splice.clone() });
        }
    }

    /// Returns the start of the first element of the array that begins at a mark.
    pub fn first_element(&self, array: Mark) -> Mark {
        Mark { bytes: self.end_of_line(array.bytes), ..array }
    }

    /// Returns the end of the element that begins at a mark: a number, a null, or a string that was not written in
    /// pieces.
    pub fn end_of_element(&self, start: Mark) -> Mark {
        let bytes = self.end_of_line(start.bytes);
        let Some(len) = self.number_at(start).filter(|_| self.bytes[start.bytes] == b'$') else {
            return Mark { bytes, ..start };
        };
        match self.splices.get(start.splices) {
            _ if len < 0 => Mark { bytes, ..start },
            Some(splice) if splice.at == bytes => Mark { bytes: bytes + 2, splices: start.splices + 1 },
            _ => Mark { bytes: bytes + len as usize + 2, ..start },
        }
    }

    /// Returns the number after the first byte of the line that begins at a mark.
    pub fn number_at(&self, start: Mark) -> Option<i64> {
        let line = self.bytes.get(start.bytes + 1..self.end_of_line(start.bytes) - 2)?;
        crate::parse_integer(line)
    }

    /// Returns where errors begin, also within aggregates.
    pub fn errors(&self) -> impl Iterator<Item = Mark> + '_ {
        let within = |mark: Mark| (mark.bytes < self.bytes.len()).then_some(mark);
        let next = move |&start: &Mark| {
            let mut end = self.end_of_element(start);
            if self.bytes[start.bytes] == b'=' {
                end.bytes += self.number_at(start)? as usize + 2;
            }
            within(end)
        };
        std::iter::successors(within(Mark::default()), next).filter(|mark| self.is_error_at(*mark))
    }

    /// Returns whether an error begins at a mark.
    pub fn is_error_at(&self, start: Mark) -> bool {
        self.bytes.get(start.bytes) == Some(&b'-')
    }

    fn end_of_line(&self, start: usize) -> usize {
        let line = self.bytes[start..].iter().position(|&byte| byte == b'\n');
        start + line.expect("every line of a reply has an end") + 1
    }

    /// Takes everything that was written, for sending.
    pub fn take_segments(&mut self) -> Segments {
        (self.spliced, self.kept_alive) = (0, 0);
        Segments { bytes: std::mem::take(&mut self.bytes), splices: std::mem::take(&mut self.splices) }
    }

    /// Gives an empty reply a buffer that was used before.
    pub fn reuse(&mut self, mut buffer: Vec<u8>) {
        if self.bytes.capacity() == 0 {
            buffer.clear();
            self.bytes = buffer;
        }
    }

    /// Returns the capacity of the buffer in bytes.
    pub fn capacity(&self) -> usize {
        self.bytes.capacity()
    }

    /// Makes the buffer at least this large. Returns false if there is no memory for that.
    pub fn try_grow_to(&mut self, capacity: usize) -> bool {
        self.bytes.try_reserve_exact(capacity.saturating_sub(self.bytes.len())).is_ok()
    }

    /// Takes the buffer of an empty reply, so that other replies can use it.
    pub fn spare_buffer(&mut self) -> Option<Vec<u8>> {
        (self.is_empty() && self.bytes.capacity() > 0).then(|| std::mem::take(&mut self.bytes))
    }

    /// Returns a copy of all bytes that will be sent.
    pub fn to_vec(&self) -> Vec<u8> {
        pieces(&self.bytes, &self.splices).collect::<Vec<_>>().concat()
    }

    /// Returns the bytes, if nothing is sent by reference.
    pub fn as_bytes(&self) -> Option<&[u8]> {
        self.splices.is_empty().then_some(&self.bytes)
    }

    fn add_splice(&mut self, value: Arc<Vec<u8>>, range: Range<usize>) {
        self.spliced += range.len();
        let splice = Splice { at: self.bytes.len(), value, range };
        self.kept_alive += splice.kept_alive();
        self.splices.push(splice);
    }

    #[cold]
    fn leave_out(&mut self, bytes: usize) {
        // The reply is of no use any more, so shorter strings are left out, too.
        self.most = 0;
        self.left_out += bytes;
        self.spliced += bytes;
    }

    fn mark_of(&self, resp3: u8) -> u8 {
        match self.protocol {
            Protocol::Resp2 => b'*',
            Protocol::Resp3 => resp3,
        }
    }

    fn line(&mut self, mark: u8, text: &[u8]) {
        self.bytes.push(mark);
        self.bytes.extend_from_slice(text);
        self.bytes.extend_from_slice(b"\r\n");
    }

    #[inline]
    fn header(&mut self, mark: u8, number: usize) {
        if number < 10 {
            self.bytes.extend_from_slice(&[mark, b'0' + number as u8, b'\r', b'\n']);
        } else if number < 100 {
            let (tens, ones) = (number as u8 / 10, number as u8 % 10);
            self.bytes.extend_from_slice(&[mark, b'0' + tens, b'0' + ones, b'\r', b'\n']);
        } else {
            self.number(mark, number as i64);
        }
    }

    #[inline]
    fn number(&mut self, mark: u8, number: i64) {
        push_number_line(&mut self.bytes, mark, number);
    }

    fn end(&mut self, begun: Deferred, mark: u8, number: usize) {
        let at = begun.at;
        self.bytes[at] = mark;
        let text = format_integer(number as i64);
        if let [digit] = *text {
            self.bytes[at + 1] = digit;
            return;
        }
        self.bytes.splice(at + 1..at + 2, text.iter().copied());
        let moved = text.len() - 1;
        for splice in self.splices.iter_mut().rev().take_while(|splice| splice.at > at) {
            splice.at += moved;
        }
    }
}

/// Bytes to send, and values that are sent between them.
#[derive(Clone, Debug, Default)]
pub struct Segments {
    bytes: Vec<u8>,
    splices: Vec<Splice>,
}

impl From<Vec<u8>> for Segments {
    fn from(bytes: Vec<u8>) -> Segments {
        Segments { bytes, splices: Vec::new() }
    }
}

impl Segments {
    /// Returns how many bytes will be sent.
    pub fn len(&self) -> usize {
        self.bytes.len() + self.splices.iter().map(|splice| splice.range.len()).sum::<usize>()
    }

    /// Returns whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Returns the pieces in the order of sending. None of them is empty.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        pieces(&self.bytes, &self.splices)
    }

    /// Puts bytes in front of all others.
    pub fn prepend(&mut self, bytes: &[u8]) {
        self.bytes.splice(..0, bytes.iter().copied());
        self.splices.iter_mut().for_each(|splice| splice.at += bytes.len());
    }

    /// Returns the bytes, and the splices that belong between them, in order.
    pub fn into_parts(self) -> (Vec<u8>, Vec<Splice>) {
        (self.bytes, self.splices)
    }
}

fn pieces<'a>(bytes: &'a [u8], splices: &'a [Splice]) -> impl Iterator<Item = &'a [u8]> {
    let starts = std::iter::once(0).chain(splices.iter().map(|splice| splice.at));
    let ends = splices.iter().map(|splice| splice.at).chain([bytes.len()]);
    let values = splices.iter().map(|splice| &splice.value[splice.range.clone()]).chain([&[][..]]);
    starts
        .zip(ends)
        .zip(values)
        .flat_map(move |((start, end), value)| [&bytes[start..end], value])
        .filter(|piece| !piece.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_write_within_a_limit_is_whole_or_absent_and_measured_for_a_cut_around_it() {
        let write = |reply: &mut Reply| {
            (0..10).for_each(|_| reply.bulk(&[b'x'; 100]));
            Ok::<(), ()>(())
        };
        let mut reply = Reply::default();
        assert_eq!((reply.write_within(1000, write), reply.len()), (Ok(false), 0));
        assert_eq!((reply.write_within(1000, |reply| write(reply).and(Err(()))), reply.len()), (Err(()), 0));
        assert_eq!((reply.write_within(1080, write), reply.to_vec().len()), (Ok(true), 1080));
        for (most, needed) in [(2000, Some(1080)), (1000, None)] {
            let mark = reply.mark();
            reply.cut_after(300);
            assert_eq!(reply.write_within(most, write), Ok(needed.is_some()));
            assert_eq!((reply.end_cut(mark), reply.len()), (needed, 1080));
        }
    }

    #[test]
    fn a_reply_that_is_cut_is_removed_and_measured() {
        let mut reply = Reply::default();
        reply.ok();
        let mark = reply.mark();
        let write = |reply: &mut Reply| {
            let array = reply.begin_array();
            (0..1000).for_each(|_| reply.bulk(&[b'x'; 100]));
            reply.end_array(array, 1000);
        };
        reply.cut_after(5000);
        write(&mut reply);
        assert!(reply.copied() < 5100 && reply.len() > 100_000, "a loop that looks at the length ends");
        let needed = reply.end_cut(mark).expect("it was cut");
        assert_eq!((reply.to_vec(), reply.len()), (b"+OK\r\n".to_vec(), 5));
        reply.cut_after(needed);
        write(&mut reply);
        assert_eq!((reply.end_cut(mark), reply.len_since(mark)), (None, needed));
    }

    #[test]
    fn a_shared_reply_has_the_same_bytes() {
        let mut reply = Reply::default();
        for _ in 0..2 {
            (0..100).for_each(|_| reply.bulk(&[b'x'; 1000]));
            reply.bulk_shared(&Arc::new(vec![b'y'; SPLICE_FROM]));
            let shared = reply.clone().into_shared();
            assert_eq!((shared.to_vec(), shared.len()), (reply.to_vec(), reply.len()));
            assert_eq!(shared.copied(), 2);
        }
    }

    #[test]
    fn parts_of_a_reply_are_appended_with_their_splices() {
        let big = Arc::new(b"big".to_vec());
        let mut other = Reply::new(Protocol::Resp2);
        let mut marks = vec![other.mark()];
        other.bulk_shared(&big);
        marks.push(other.mark());
        other.integer(7);
        marks.push(other.mark());
        other.bulk_shared(&big);
        marks.push(other.mark());
        let mut reply = Reply::new(Protocol::Resp2);
        for part in [1, 2, 0] {
            reply.append_part(&other, marks[part], marks[part + 1]);
        }
        assert_eq!(reply.to_vec(), b":7\r\n$3\r\nbig\r\n$3\r\nbig\r\n");
        assert_eq!(reply.len(), reply.to_vec().len());
    }

    #[test]
    fn a_value_counts_once_in_all_replies_that_share_it() {
        let stored = Arc::new(vec![b'x'; SPLICE_FROM]);
        let replies: Vec<Reply> = (0..4)
            .map(|_| {
                let mut reply = Reply::new(Protocol::Resp2);
                reply.bulk_shared(&stored);
                reply
            })
            .collect();
        let memory = || replies.iter().map(Reply::memory).sum::<usize>();
        assert!((SPLICE_FROM..SPLICE_FROM + 100).contains(&memory()), "{}", memory());
        // The value is stored nowhere else, so the replies count all of it.
        drop(stored);
        assert!(memory() >= SPLICE_FROM, "{}", memory());
    }

    #[test]
    fn elements_of_an_array_are_found() {
        let big = Arc::new(vec![b'x'; 100]);
        let mut reply = Reply::new(Protocol::Resp2);
        reply.ok();
        let array = reply.mark();
        reply.array(5);
        let mut ends = vec![reply.mark()];
        let say: [&dyn Fn(&mut Reply); 5] = [
            &|reply| reply.bulk(b"a\r\nb"),
            &|reply| reply.null(),
            &|reply| reply.bulk_shared(&big),
            &|reply| reply.bulk(b""),
            &|reply| reply.integer(-12),
        ];
        for say in say {
            say(&mut reply);
            ends.push(reply.mark());
        }
        let place = |mark: Mark| (mark.bytes, mark.splices);
        let mut at = reply.first_element(array);
        for end in &ends[1..] {
            at = reply.end_of_element(at);
            assert_eq!(place(at), place(*end));
        }
        assert_eq!((reply.number_at(ends[4]), reply.number_at(array)), (Some(-12), Some(5)));
    }

    fn said(protocol: Protocol, say: impl FnOnce(&mut Reply)) -> String {
        let mut reply = Reply::new(protocol);
        say(&mut reply);
        assert_eq!(reply.len(), reply.to_vec().len());
        String::from_utf8(reply.to_vec()).unwrap()
    }

    #[track_caller]
    fn check(say: impl Fn(&mut Reply), resp2: &str, resp3: &str) {
        assert_eq!(said(Protocol::Resp2, &say), resp2);
        assert_eq!(said(Protocol::Resp3, &say), resp3);
    }

    #[test]
    fn each_verb_has_its_words_in_both_protocols() {
        check(|r| r.ok(), "+OK\r\n", "+OK\r\n");
        check(|r| r.simple("PONG"), "+PONG\r\n", "+PONG\r\n");
        check(|r| r.integer(7), ":7\r\n", ":7\r\n");
        check(|r| r.integer(-10), ":-10\r\n", ":-10\r\n");
        check(|r| r.bulk(b""), "$0\r\n\r\n", "$0\r\n\r\n");
        check(
            |r| r.bulk_integer(i64::MIN),
            "$20\r\n-9223372036854775808\r\n",
            "$20\r\n-9223372036854775808\r\n",
        );
        let pieces =
            || vec![Arc::new(vec![b'a'; 5]), Arc::new(vec![b'b'; SPLICE_FROM]), Arc::new(vec![b'c'])];
        let whole = format!("${}\r\naaaaa{}c\r\n", SPLICE_FROM + 6, "b".repeat(SPLICE_FROM));
        check(|r| r.bulk_pieces(pieces()), &whole, &whole);
        check(|r| r.null(), "$-1\r\n", "_\r\n");
        check(|r| r.null_array(), "*-1\r\n", "_\r\n");
        check(|r| r.array(100), "*100\r\n", "*100\r\n");
        check(|r| r.map(6), "*12\r\n", "%6\r\n");
        check(|r| r.set(3), "*3\r\n", "~3\r\n");
        check(|r| r.push(3), "*3\r\n", ">3\r\n");
        check(|r| r.double(|text| text.extend(b"1.5")), "$3\r\n1.5\r\n", ",1.5\r\n");
        check(|r| r.double(|text| text.extend(b"-1.5e-200")), "$9\r\n-1.5e-200\r\n", ",-1.5e-200\r\n");
        check(|r| r.double(|text| text.extend(b"1234567.25")), "$10\r\n1234567.25\r\n", ",1234567.25\r\n");
        check(|r| r.double_text(b"10.5"), "$4\r\n10.5\r\n", ",10.5\r\n");
        check(|r| r.bool(true), ":1\r\n", "#t\r\n");
        check(|r| r.bool(false), ":0\r\n", "#f\r\n");
        check(|r| r.big_number(b"123"), "$3\r\n123\r\n", "(123\r\n");
        check(|r| r.verbatim("txt", b"hello"), "$5\r\nhello\r\n", "=9\r\ntxt:hello\r\n");
        check(|r| r.verbatim("a", b""), "$0\r\n\r\n", "=4\r\na  :\r\n");
        assert_eq!(said(Protocol::Resp3, |r| r.attribute(1)), "|1\r\n");
    }

    #[test]
    fn an_error_stays_on_its_line() {
        check(|r| r.error("ERR a\r\nb\nc\r\n"), "-ERR a  b c\r\n", "-ERR a  b c\r\n");
        check(|r| r.error("\r\n"), "-\r\n", "-\r\n");
        let mut reply = Reply::default();
        reply.error_bytes(b"ERR got '\xff'");
        assert_eq!(reply.to_vec(), b"-ERR got '\xff'\r\n");
    }

    #[test]
    fn lengths_learnt_late_nest() {
        for elements in [0, 1, 9, 10, 100, 12345] {
            let say = |r: &mut Reply| {
                r.ok();
                let outer = r.begin_array();
                r.integer(1);
                let inner = r.begin_map();
                for i in 0..elements {
                    r.integer(i as i64);
                }
                r.end_map(inner, elements);
                let set = r.begin_set();
                r.end_set(set, 0);
                r.end_array(outer, elements);
            };
            let body: String = (0..elements).map(|i| format!(":{i}\r\n")).collect();
            check(
                say,
                &format!("+OK\r\n*{elements}\r\n:1\r\n*{}\r\n{body}*0\r\n", elements * 2),
                &format!("+OK\r\n*{elements}\r\n:1\r\n%{elements}\r\n{body}~0\r\n"),
            );
        }
    }

    #[test]
    fn a_large_value_is_sent_by_reference_and_a_small_one_copied() {
        let large = Arc::new(vec![b'x'; SPLICE_FROM]);
        let mut reply = Reply::default();
        reply.bulk_shared(&Arc::new(b"small".to_vec()));
        assert!(reply.as_bytes().is_some());
        let outer = reply.begin_array();
        reply.bulk_shared(&large);
        reply.bulk_shared_range(&large, 1..3);
        reply.end_array(outer, 11);
        let expected = [&b"$5\r\nsmall\r\n*11\r\n$16384\r\n"[..], &large[..], b"\r\n$2\r\nxx\r\n"].concat();
        assert_eq!(reply.as_bytes(), None);
        assert_eq!((reply.len(), reply.to_vec()), (expected.len(), expected.clone()));

        let segments = reply.take_segments();
        assert_eq!((reply.is_empty(), reply.len(), segments.len()), (true, 0, expected.len()));
        let pieces: Vec<&[u8]> = segments.iter().collect();
        assert_eq!(pieces.len(), 3);
        assert!(std::ptr::eq(pieces[1].as_ptr(), large.as_ptr()), "not a copy");
        assert_eq!(pieces.concat(), expected);

        reply.ok();
        reply.append(segments);
        assert_eq!(reply.to_vec(), [&b"+OK\r\n"[..], &expected].concat());
        assert_eq!(reply.len(), 5 + expected.len());
    }

    #[test]
    fn what_was_said_can_be_unsaid() {
        let large = Arc::new(vec![b'x'; SPLICE_FROM]);
        let mut reply = Reply::default();
        reply.bulk_shared(&large);
        let (mark, before) = (reply.mark(), reply.to_vec());
        reply.bulk_shared(&large);
        reply.error("ERR");
        reply.truncate(mark);
        assert_eq!((reply.to_vec(), reply.len()), (before.clone(), before.len()));
        reply.clear();
        assert_eq!((reply.len(), Arc::strong_count(&large)), (0, 1));
    }

    /// The steps of a random handler.
    #[derive(Clone, Debug)]
    enum Say {
        Bulk(usize),
        Shared(usize),
        Begin,
        End,
        UndoneShared,
    }

    proptest! {
        #[test]
        fn splices_stay_in_place_whatever_moves(steps in proptest::collection::vec(prop_oneof![
            (0..200usize).prop_map(Say::Bulk),
            (0..3usize).prop_map(|more| Say::Shared(SPLICE_FROM - 1 + more)),
            Just(Say::Begin),
            Just(Say::End),
            Just(Say::UndoneShared),
        ], 0..60)) {
            let mut reply = Reply::default();
            // The model is a stack of texts, with the innermost array last.
            let mut open: Vec<Deferred> = Vec::new();
            let mut texts: Vec<(Vec<u8>, usize)> = vec![(Vec::new(), 0)];
            let bulk = |len: usize| [format!("${len}\r\n").into_bytes(), vec![b'v'; len], b"\r\n".to_vec()].concat();
            let mut steps = steps;
            steps.extend(std::iter::repeat_n(Say::End, 60));
            for step in steps {
                let top = texts.last_mut().unwrap();
                match step {
                    Say::Bulk(len) => {
                        reply.bulk(&vec![b'v'; len]);
                        top.0.extend(bulk(len));
                        top.1 += 1;
                    }
                    Say::Shared(len) => {
                        reply.bulk_shared(&Arc::new(vec![b'v'; len]));
                        top.0.extend(bulk(len));
                        // Count many elements, so that headers of several lengths occur.
                        top.1 += 7;
                    }
                    Say::UndoneShared => {
                        let mark = reply.mark();
                        reply.bulk_shared(&Arc::new(vec![b'v'; SPLICE_FROM]));
                        reply.truncate(mark);
                    }
                    Say::Begin => {
                        open.push(reply.begin_array());
                        texts.push((Vec::new(), 0));
                    }
                    Say::End => {
                        if let Some(begun) = open.pop() {
                            let (body, count) = texts.pop().unwrap();
                            reply.end_array(begun, count);
                            let top = texts.last_mut().unwrap();
                            top.0.extend(format!("*{count}\r\n").into_bytes());
                            top.0.extend(body);
                            top.1 += 1;
                        }
                    }
                }
            }
            prop_assert_eq!(reply.to_vec(), texts.pop().unwrap().0);
            prop_assert_eq!(reply.len(), reply.to_vec().len());
        }
    }
}
