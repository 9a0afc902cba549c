//! Reads the regular expressions of ARGREP: extended ones of POSIX over bytes, with the additions that Redis takes.
//!
//! The syntax of the crate `regex` differs in ways that would change results in silence: there a backslash in brackets is an
//! escape, `[a[b]]` is one class, and a dot is no line end. So this file builds that crate's tree itself.

use crate::grep::BadExpression::{self, BackReference, Empty, Invalid, TooComplex};
use regex_syntax::hir::{Class, ClassBytes, ClassBytesRange, Dot, Hir, Look, Repetition};

/// The most groups and repetitions within each other. Parser and compiler recurse over them.
const NESTING: usize = 48;
/// The highest count of a repetition.
const REPEAT_MAX: u32 = 255;

/// The named classes, as pairs of a first and a last byte.
const CLASSES: &[(&str, &[u8])] = &[
    ("alnum", b"09AZaz"),
    ("alpha", b"AZaz"),
    ("ascii", b"\0\x7f"),
    ("blank", b"\t\t  "),
    ("cntrl", b"\0\x1f\x7f\x7f"),
    ("digit", b"09"),
    ("graph", b"!~"),
    ("lower", b"az"),
    ("print", b" ~"),
    ("punct", b"!/:@[`{~"),
    ("space", b"\t\r  "),
    ("upper", b"AZ"),
    ("xdigit", b"09AFaf"),
];

/// A part of an expression, and how deep its repetitions and groups are.
type Part = (Hir, usize);

/// Returns the tree of an expression.
pub(crate) fn parse(text: &[u8], ignores_case: bool) -> Result<Hir, BadExpression> {
    if text.is_empty() {
        return Err(Empty);
    }
    let mut parser = Parser { rest: text, ignores_case, groups: 0, depth: 0, has_reference: false };
    let (tree, _) = parser.alternatives()?;
    if parser.has_reference {
        return Err(BackReference);
    }
    Ok(tree)
}

struct Parser<'a> {
    rest: &'a [u8],
    ignores_case: bool,
    /// How many groups are open.
    groups: usize,
    /// The same, with the groups that flags begin.
    depth: usize,
    has_reference: bool,
}

fn ranges(pairs: &[u8]) -> impl Iterator<Item = ClassBytesRange> + '_ {
    pairs.chunks(2).map(|pair| ClassBytesRange::new(pair[0], pair[1]))
}

impl<'a> Parser<'a> {
    fn take(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn skip(&mut self, text: &[u8]) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    fn take_while(&mut self, most: usize, goes_on: impl Fn(&u8) -> bool) -> &'a [u8] {
        let taken;
        (taken, self.rest) =
            self.rest.split_at(self.rest.iter().take(most).take_while(|byte| goes_on(byte)).count());
        taken
    }

    /// Takes up to so many digits. Returns `None` if there is none.
    fn number(&mut self, most: usize, radix: u32) -> Option<u32> {
        let digits = self.take_while(most, |&byte| char::from(byte).is_digit(radix));
        let values = digits.iter().filter_map(|&byte| char::from(byte).to_digit(radix));
        values.reduce(|number, digit| number.saturating_mul(radix).saturating_add(digit))
    }

    /// Reads up to the end of the text or of the open group.
    fn alternatives(&mut self) -> Result<Part, BadExpression> {
        let (mut branches, mut pieces, mut depth) = (Vec::new(), Vec::new(), 0);
        while !(self.rest.is_empty() || self.groups > 0 && self.rest[0] == b')') {
            if self.skip(b"|") {
                branches.push(Hir::concat(std::mem::take(&mut pieces)));
                continue;
            }
            let atom = self.atom()?;
            let (piece, own) = self.repeated(atom)?;
            pieces.push(piece);
            depth = depth.max(own);
        }
        branches.push(Hir::concat(pieces));
        Ok((Hir::alternation(branches), depth))
    }

    /// Reads the repetitions behind an atom.
    fn repeated(&mut self, (mut tree, mut depth): Part) -> Result<Part, BadExpression> {
        while depth <= NESTING {
            let (min, max) = match () {
                _ if self.skip(b"*") => (0, None),
                _ if self.skip(b"+") => (1, None),
                _ if self.skip(b"?") => (0, Some(1)),
                _ if self.skip(b"{") => self.bounds()?,
                _ => return Ok((tree, depth)),
            };
            // Whether a repetition is lazy does not decide whether there is a match.
            if !self.skip(b"?") && matches!(self.rest.first(), Some(b'*' | b'+')) {
                return Err(Invalid("Invalid use of repetition operators"));
            }
            tree = Hir::repetition(Repetition { min, max, greedy: true, sub: Box::new(tree) });
            depth += 1;
        }
        Err(TooComplex)
    }

    fn bounds(&mut self) -> Result<(u32, Option<u32>), BadExpression> {
        const CONTENTS: BadExpression = Invalid("Invalid contents of {}");
        let min = self.number(usize::MAX, 10);
        let has_comma = self.skip(b",");
        let max = if has_comma { self.number(usize::MAX, 10) } else { min };
        match self.take() {
            _ if max.is_some() && min > max => Err(CONTENTS),
            _ if min.max(max) > Some(REPEAT_MAX) => Err(Invalid("Maximum repetition in {} larger than 255")),
            None => Err(Invalid("Missing '}'")),
            Some(b'}') if has_comma || min.is_some() => Ok((min.unwrap_or(0), max)),
            Some(_) => Err(CONTENTS),
        }
    }

    fn atom(&mut self) -> Result<Part, BadExpression> {
        // A repetition of nothing is allowed.
        if matches!(self.rest[0], b'*' | b'+' | b'?' | b'{') {
            return Ok((Hir::empty(), 0));
        }
        let tree = match self.take().expect("the text goes on") {
            b'(' => return self.group(),
            b'[' => self.brackets()?,
            b'\\' => self.escape()?,
            b'.' => Hir::dot(Dot::AnyByte),
            b'^' => Hir::look(Look::Start),
            b'$' => Hir::look(Look::End),
            byte => self.byte(byte),
        };
        Ok((tree, 0))
    }

    /// Reads a group from behind its parenthesis. Flags without a colon begin a group that ends with the enclosing one.
    fn group(&mut self) -> Result<Part, BadExpression> {
        const FLAGS: BadExpression = Invalid("Invalid regexp");
        let (ignored_case, mut has_end) = (self.ignores_case, true);
        if self.skip(b"?") {
            let mut is_on = true;
            loop {
                match self.take().ok_or(FLAGS)? {
                    b'i' => self.ignores_case = is_on,
                    b'-' => is_on = false,
                    // These choose among matches.
                    b'r' | b'U' => {}
                    b'#' => {
                        self.take_while(usize::MAX, |&byte| byte != b')');
                        return self.take().map(|_| (Hir::empty(), 0)).ok_or(FLAGS);
                    }
                    end @ (b':' | b')') => {
                        has_end = end == b':';
                        break;
                    }
                    _ => return Err(FLAGS),
                }
            }
        }
        if self.depth == NESTING {
            return Err(TooComplex);
        }
        let outside = (self.groups, self.depth, ignored_case);
        (self.groups, self.depth) = (self.groups + usize::from(has_end), self.depth + 1);
        let (tree, depth) = self.alternatives()?;
        (self.groups, self.depth, self.ignores_case) = outside;
        (!has_end || self.skip(b")")).then_some((tree, depth + 1)).ok_or(Invalid("Missing ')'"))
    }

    fn escape(&mut self) -> Result<Hir, BadExpression> {
        let letter = self.take().ok_or(Invalid("Trailing backslash"))?;
        let class = |pairs: &[u8]| self.class(ClassBytes::new(ranges(pairs)), letter.is_ascii_uppercase());
        Ok(match letter {
            b'd' | b'D' => class(b"09"),
            b's' | b'S' => class(b"\t\r  "),
            b'w' | b'W' => class(b"09AZ__az"),
            b'a' => self.byte(7),
            b'e' => self.byte(27),
            b'f' => self.byte(12),
            b'n' => self.byte(b'\n'),
            b'r' => self.byte(b'\r'),
            b't' => self.byte(b'\t'),
            b'<' => Hir::look(Look::WordStartAscii),
            b'>' => Hir::look(Look::WordEndAscii),
            b'b' => Hir::alternation([Look::Start, Look::End, Look::WordAscii].map(Hir::look).into()),
            b'B' => Hir::look(Look::WordAsciiNegate),
            b'x' => {
                let has_braces = self.skip(b"{");
                let code = self.number(if has_braces { usize::MAX } else { 2 }, 16).unwrap_or(0);
                if has_braces && !self.skip(b"}") {
                    return Err(Invalid("Missing '}'"));
                }
                u8::try_from(code).map_or(Hir::fail(), |byte| self.byte(byte))
            }
            b'Q' => {
                let mut bytes = Vec::new();
                while let Some(byte) = (!self.skip(b"\\E")).then(|| self.take()).flatten() {
                    bytes.push(self.byte(byte));
                }
                // A repetition that follows belongs to the last byte.
                if bytes.len() > 1 && matches!(self.rest.first(), Some(b'*' | b'+' | b'?' | b'{')) {
                    let last = bytes.pop().expect("there are some");
                    bytes.push(self.repeated((last, 0))?.0);
                }
                Hir::concat(bytes)
            }
            b'0'..=b'9' => {
                self.has_reference = true;
                Hir::empty()
            }
            byte => self.byte(byte),
        })
    }

    /// Reads a class from behind its bracket.
    fn brackets(&mut self) -> Result<Hir, BadExpression> {
        const RANGE: BadExpression = Invalid("Invalid character range");
        let (is_negated, mut all) = (self.skip(b"^"), Vec::new());
        loop {
            let (range, taken) = match *self.rest {
                [] => return Err(Invalid("Missing ']'")),
                [b']', ..] if !all.is_empty() => break,
                [first, b'-', last, ..] if last != b']' && first > last => return Err(RANGE),
                [first, b'-', last, ..] if last != b']' => (ClassBytesRange::new(first, last), 3),
                [b'[', b'.' | b'=', ..] => return Err(Invalid("Unknown collating element")),
                [b'[', b':', ..] => {
                    self.skip(b"[:");
                    let name = self.take_while(usize::MAX, |&byte| byte != b':');
                    let class = CLASSES.iter().find(|class| class.0.as_bytes() == name && self.skip(b":]"));
                    all.extend(ranges(class.ok_or(Invalid("Unknown character class name"))?.1));
                    continue;
                }
                [b'-', next, ..] if next != b']' && !all.is_empty() => return Err(RANGE),
                [byte, ..] => (ClassBytesRange::new(byte, byte), 1),
            };
            all.push(range);
            self.rest = &self.rest[taken..];
        }
        self.take();
        Ok(self.class(ClassBytes::new(all), is_negated))
    }

    fn byte(&self, byte: u8) -> Hir {
        self.class(ClassBytes::new([ClassBytesRange::new(byte, byte)]), false)
    }

    fn class(&self, mut class: ClassBytes, is_negated: bool) -> Hir {
        if self.ignores_case {
            class.case_fold_simple();
        }
        if is_negated {
            class.negate();
        }
        Hir::class(Class::Bytes(class))
    }
}
