//! From any text to normalized text or to a tree, in one pass. `jiter` reads the tokens.
//!
//! ```text
//!     {"a":[1,2, .. ,{"b":[3,4|            the input, read so far
//!     `-- wide --'   `- open -'            large containers are nodes already; the small ones within are text in `out`
//! ```
//!
//! 1. The parser does not recurse, and can pause before any value.
//! 2. Of two members with one name, the first gives the place and the last gives the value.

use crate::tree::{Container, ITEM_MAX, Node};
use crate::{Error, Json, Number, limits, text};
use jiter::{Jiter, JiterError, Peek};
use smallvec::SmallVec;
use std::ops::Range;

/// How numbers are spelled in the result.
#[derive(Clone, Copy, PartialEq)]
pub enum Spelling {
    Shortest,
    AsWritten,
}

/// A longer number is never kept as it was written, so that reading one takes no time.
const NUMBER_MAX: usize = 64;

/// Values that a command has brought, as normalized text with commas between them.
#[derive(Clone, Debug, Default)]
pub struct Fragment {
    pub(crate) text: Vec<u8>,
    pub(crate) depth: usize,
    pub(crate) count: usize,
}

impl Fragment {
    /// Parses one value.
    pub fn parse(input: &[u8]) -> Result<Fragment, Error> {
        let mut parser = Parser::new(Spelling::Shortest, usize::MAX, Vec::with_capacity(input.len()));
        parser.run(input, usize::MAX)?;
        Ok(Fragment { text: parser.out, depth: parser.deepest, count: 1 })
    }

    /// Parses the new elements of an array.
    pub fn parse_all<'a>(inputs: impl Iterator<Item = &'a [u8]>) -> Result<Fragment, Error> {
        let mut all = Fragment::default();
        for input in inputs {
            let one = Fragment::parse(input)?;
            if all.count == 0 {
                all = one;
                continue;
            }
            all.text.push(b',');
            all.text.extend_from_slice(&one.text);
            (all.depth, all.count) = (all.depth.max(one.depth), all.count + 1);
        }
        Ok(all)
    }

    /// Views the value, of which there has to be one.
    pub fn json(&self) -> Json<'_> {
        assert_eq!(self.count, 1);
        Json::of(&self.text)
    }
}

/// What the parser has made.
pub enum Parsed {
    Text(Vec<u8>),
    Container(Container),
}

/// An array or object that is being written as text.
#[derive(Clone, Copy)]
struct Open {
    /// The offset of its bracket.
    start: usize,
    /// The index of its first item in [`Parser::labels`].
    first: usize,
}

/// The state between two values of the input.
pub struct Parser {
    spelling: Spelling,
    /// The outermost container becomes a node above so many bytes.
    text_max: usize,
    read: usize,
    deepest: usize,
    /// The unfinished nodes, each with its label.
    wide: Vec<(Vec<u8>, Container)>,
    /// The unfinished item of the innermost node, or the whole text if there is no node.
    out: Vec<u8>,
    open: SmallVec<Open, 8>,
    /// Where the labels of the items of `open` are. That of an element is empty.
    labels: SmallVec<Range<usize>, 32>,
    root: Option<Container>,
}

impl Parser {
    /// Returns a parser that writes into `out`, which is empty.
    pub fn new(spelling: Spelling, text_max: usize, out: Vec<u8>) -> Parser {
        let (wide, open, labels) = Default::default();
        Parser { spelling, text_max, read: 0, deepest: 0, wide, out, open, labels, root: None }
    }

    /// Reads about `budget` more bytes. Returns whether the input is at its end.
    pub fn run(&mut self, input: &[u8], budget: usize) -> Result<bool, Error> {
        if input.len() > limits::DOCUMENT_BYTES {
            return Err(Error::TooLarge);
        }
        let mut jiter = Jiter::new(&input[self.read..]);
        let error = loop {
            match self.value(&mut jiter, input) {
                Ok(true) => return Ok(true),
                Ok(false) if jiter.current_index() < budget => {}
                Ok(false) => {
                    self.read += jiter.current_index();
                    return Ok(false);
                }
                Err(error) => break error,
            }
        };
        let (what, at) = match error {
            Stop::TooDeep => return Err(Error::TooDeep),
            Stop::Infinite => ("number out of range".to_string(), jiter.current_index().saturating_sub(1)),
            Stop::Syntax(error) => (error.error_type.to_string(), error.index),
        };
        let position = Jiter::new(input).error_position(self.read + at);
        Err(Error::Syntax(format!("{what} at {position}").into()))
    }

    /// Takes the result, once the input is at its end.
    pub fn finish(&mut self) -> Parsed {
        self.root.take().map_or_else(|| Parsed::Text(std::mem::take(&mut self.out)), Parsed::Container)
    }

    /// Reads from the beginning of a value to that of the next. Returns whether the input has ended instead.
    #[inline]
    fn value(&mut self, jiter: &mut Jiter<'_>, input: &[u8]) -> Result<bool, Stop> {
        match jiter.peek()? {
            Peek::Array => {
                self.begin(b'[')?;
                if jiter.known_array()?.is_some() {
                    self.label(None, input);
                    return Ok(false);
                }
                self.close_text();
            }
            Peek::Object => {
                self.begin(b'{')?;
                if let Some(name) = jiter.known_object()? {
                    self.label(Some(name), input);
                    return Ok(false);
                }
                self.close_text();
            }
            Peek::String => self.string(jiter.known_str()?, input),
            Peek::Null => {
                jiter.known_null()?;
                self.out.extend_from_slice(b"null");
            }
            peek @ (Peek::True | Peek::False) => {
                self.out.extend_from_slice(if jiter.known_bool(peek)? { b"true" } else { b"false" });
            }
            peek => self.number(jiter.known_number_bytes(peek)?)?,
        }
        self.after_value(jiter, input)
    }

    /// Closes the containers that end behind a value, and begins the next item.
    #[inline]
    fn after_value(&mut self, jiter: &mut Jiter<'_>, input: &[u8]) -> Result<bool, Stop> {
        loop {
            if self.out.len() > self.limit() {
                self.widen();
            }
            let is_object = match (self.open.last(), self.wide.last_mut()) {
                (Some(open), _) => self.out[open.start] == b'{',
                (None, Some((_, container))) => {
                    if !self.out.is_empty() {
                        container.put(&self.out);
                        self.out.clear();
                    }
                    container.is_object()
                }
                (None, None) => return Ok(jiter.finish().map(|()| true)?),
            };
            let next =
                if is_object { jiter.next_key()?.map(Some) } else { jiter.array_step()?.map(|_| None) };
            match next {
                Some(name) => {
                    if !self.open.is_empty() {
                        self.out.push(b',');
                    }
                    self.label(name, input);
                    return Ok(false);
                }
                None if self.open.is_empty() => self.close_wide(),
                None => self.close_text(),
            }
        }
    }

    fn limit(&self) -> usize {
        if self.wide.is_empty() { self.text_max } else { ITEM_MAX }
    }

    fn begin(&mut self, bracket: u8) -> Result<(), Stop> {
        self.open.push(Open { start: self.out.len(), first: self.labels.len() });
        self.out.push(bracket);
        self.deepest = self.deepest.max(self.wide.len() + self.open.len());
        if self.deepest > limits::DEPTH {
            return Err(Stop::TooDeep);
        }
        Ok(())
    }

    #[inline]
    fn label(&mut self, name: Option<&str>, input: &[u8]) {
        let start = self.out.len();
        if let Some(name) = name {
            self.string(name, input);
            self.out.push(b':');
        }
        // The elements of an array are only looked at if it becomes a node.
        if !self.open.is_empty() && (name.is_some() || self.text_max != usize::MAX) {
            self.labels.push(start..self.out.len());
        }
    }

    #[inline]
    fn string(&mut self, string: &str, input: &[u8]) {
        self.out.push(b'"');
        // jiter lends a string from the input only if it has no escapes.
        if input.as_ptr_range().contains(&string.as_ptr()) {
            self.out.extend_from_slice(string.as_bytes());
        } else {
            text::escape(string.as_bytes(), &mut self.out);
        }
        self.out.push(b'"');
    }

    #[inline]
    fn number(&mut self, written: &[u8]) -> Result<(), Stop> {
        let may_stay = self.spelling == Spelling::AsWritten && written.len() <= NUMBER_MAX;
        if (may_stay || is_shortest(written)) && !written.iter().any(|byte| byte | 0x20 == b'e') {
            self.out.extend_from_slice(written);
            return Ok(());
        }
        match Number::read(written) {
            Number::Float(float) if !float.is_finite() => return Err(Stop::Infinite),
            _ if may_stay => self.out.extend_from_slice(written),
            number => number.print(&mut self.out),
        }
        Ok(())
    }

    fn close_text(&mut self) {
        let Open { start, first } = self.open.pop().expect("a container is open");
        let is_object = self.out[start] == b'{';
        if is_object {
            drop_repeated_names(&mut self.out, &self.labels[first..]);
        }
        self.labels.truncate(first);
        self.out.push(if is_object { b'}' } else { b']' });
    }

    fn close_wide(&mut self) {
        let (label, mut container) = self.wide.pop().expect("a container is open");
        container.shrink();
        match self.wide.last_mut() {
            Some((_, parent)) => parent.put_node(&label, Node::Container(Box::new(container))),
            None => self.root = Some(container),
        }
    }

    /// Turns the open containers that have become too long into nodes. The last item of each stays to be finished.
    #[cold]
    fn widen(&mut self) {
        let (mut from, mut widened) = (0, 0);
        while widened < self.open.len() && self.out.len() - from > self.limit() {
            let Open { start, first } = self.open[widened];
            widened += 1;
            let labels =
                &self.labels[first..self.open.get(widened).map_or(self.labels.len(), |next| next.first)];
            let mut container = Container::new(self.out[start] == b'{');
            labels.windows(2).for_each(|pair| container.put(&self.out[pair[0].start..pair[1].start - 1]));
            self.wide.push((self.out[from..start].to_vec(), container));
            from = labels.last().expect("an open container has an item").start;
        }
        self.out.drain(..from);
        self.open.drain(..widened);
        let gone = self.open.first().map_or(self.labels.len(), |open| open.first);
        self.labels.drain(..gone);
        self.open
            .iter_mut()
            .for_each(|open| *open = Open { start: open.start - from, first: open.first - gone });
        self.labels.iter_mut().for_each(|label| *label = label.start - from..label.end - from);
    }
}

enum Stop {
    Syntax(JiterError),
    TooDeep,
    Infinite,
}

impl From<JiterError> for Stop {
    fn from(error: JiterError) -> Stop {
        Stop::Syntax(error)
    }
}

/// Returns whether a number without an exponent is surely written as it would be printed. A double keeps any 15 digits.
#[inline]
fn is_shortest(written: &[u8]) -> bool {
    let digits = written.strip_prefix(b"-").unwrap_or(written);
    if digits.len() > 16 {
        return false;
    }
    if !digits.contains(&b'.') {
        return written != b"-0";
    }
    (!digits.ends_with(b"0") || digits.ends_with(b".0")) && !digits.starts_with(b"0.0000")
}

/// Applies rule 2 to the members at the end of a text.
fn drop_repeated_names(out: &mut Vec<u8>, labels: &[Range<usize>]) {
    let label = |index: usize| &out[labels[index].clone()];
    let is_new = |index: usize| (0..index).all(|earlier| label(earlier) != label(index));
    if labels.len() <= 16 && (1..labels.len()).all(is_new) {
        return;
    }
    let mut order: Vec<usize> = (0..labels.len()).collect();
    order.sort_unstable_by_key(|&index| (label(index), index));
    let same_name = || order.chunk_by(|&a, &b| label(a) == label(b));
    if same_name().count() == labels.len() {
        return;
    }
    let mut kept: Vec<_> = same_name().map(|same| (same[0], same[same.len() - 1])).collect();
    kept.sort_unstable();
    let item = |index: usize| {
        &out[labels[index].start..labels.get(index + 1).map_or(out.len(), |next| next.start - 1)]
    };
    let members = kept.iter().map(|&(_, last)| item(last)).collect::<Vec<_>>().join(&b',');
    out.truncate(labels[0].start);
    out.extend_from_slice(&members);
}
