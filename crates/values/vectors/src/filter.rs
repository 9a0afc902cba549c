//! The expressions of VSIM's FILTER, such as `.year >= 1980 and .genre in ["drama", "crime"]`.
//!
//! ```text
//!     weakest   or ||    and &&    == != < <= > >= in    + -    * / %    ** (from the right)    not !   strongest
//! ```
//!
//! 1. An expression becomes steps in postfix order. Neither parsing nor evaluating recurses.
//! 2. If any field that the expression names is missing, or is an object, the element does not pass.
//! 3. Two strings are equal by their bytes, and `null` only equals itself. Otherwise values count as numbers: a string as the
//!    number that it spells, or else as 0.

mod attributes;
mod parse;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

/// The most bytes of an expression.
pub const LENGTH_MAX: usize = 64 << 10;

/// The most values and operators of an expression. A list counts as one.
pub const STEPS_MAX: usize = 1024;

/// Why a text is no expression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadFilter {
    /// The text is wrong at or before this offset.
    Syntax(usize),
    /// The text is beyond [`LENGTH_MAX`] or [`STEPS_MAX`].
    TooLarge,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operator {
    Or,
    And,
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    In,
    Plus,
    Minus,
    Times,
    Divided,
    Remainder,
    Power,
    Not,
}

#[derive(Clone, Debug)]
pub(crate) enum Operand<'a> {
    Null,
    Number(f64),
    Text(Cow<'a, [u8]>),
    /// A list in the expression, by its index in [`Filter::lists`].
    List(usize),
    /// What stands between the brackets of an array in the attributes.
    Array(&'a [u8]),
}

#[derive(Debug)]
enum Step<'a> {
    Constant(Operand<'a>),
    Field(&'a [u8]),
    Apply(Operator),
}

/// A parsed expression.
#[derive(Debug)]
pub struct Filter<'a> {
    steps: Vec<Step<'a>>,
    lists: Vec<Vec<Operand<'a>>>,
}

impl<'a> Filter<'a> {
    /// Parses an expression.
    pub fn parse(text: &'a [u8]) -> Result<Filter<'a>, BadFilter> {
        parse::parse(text)
    }

    /// Returns whether attributes, which may be any bytes, satisfy the expression.
    pub fn accepts(&self, attributes: &[u8]) -> bool {
        self.holds(attributes, &mut Vec::new())
    }

    /// Does the same with a stack that is used again for each element.
    pub(crate) fn holds<'s>(&'s self, attributes: &'s [u8], stack: &mut Vec<Operand<'s>>) -> bool {
        const PARSED: &str = "the parser has counted the operands";
        stack.clear();
        for step in &self.steps {
            let value = match step {
                Step::Constant(Operand::Text(text)) => Operand::Text(Cow::Borrowed(text)),
                Step::Constant(constant) => constant.clone(),
                Step::Field(name) => match attributes::field(attributes, name) {
                    Some(value) => value,
                    None => return false,
                },
                Step::Apply(Operator::Not) => Operand::Number((!stack.pop().expect(PARSED).is_true()).into()),
                Step::Apply(operator) => {
                    let (right, left) = (stack.pop().expect(PARSED), stack.pop().expect(PARSED));
                    Operand::Number(self.apply(*operator, &left, &right))
                }
            };
            stack.push(value);
        }
        stack.pop().expect(PARSED).is_true()
    }

    fn apply(&self, operator: Operator, left: &Operand<'_>, right: &Operand<'_>) -> f64 {
        match operator {
            Operator::Or => (left.is_true() || right.is_true()).into(),
            Operator::And => (left.is_true() && right.is_true()).into(),
            Operator::Equal => left.equals(right).into(),
            Operator::Unequal => (!left.equals(right)).into(),
            Operator::Less => (left.number() < right.number()).into(),
            Operator::AtMost => (left.number() <= right.number()).into(),
            Operator::Greater => (left.number() > right.number()).into(),
            Operator::AtLeast => (left.number() >= right.number()).into(),
            Operator::In => f64::from(match (left, right) {
                (_, Operand::List(index)) => self.lists[*index].iter().any(|item| left.equals(item)),
                (_, Operand::Array(items)) => attributes::items(items).any(|item| left.equals(&item)),
                (Operand::Text(part), Operand::Text(whole)) => memchr::memmem::find(whole, part).is_some(),
                _ => false,
            }),
            Operator::Plus => left.number() + right.number(),
            Operator::Minus => left.number() - right.number(),
            Operator::Times => left.number() * right.number(),
            Operator::Divided => left.number() / right.number(),
            Operator::Remainder => left.number() % right.number(),
            Operator::Power => left.number().powf(right.number()),
            Operator::Not => unreachable!("it has one operand"),
        }
    }
}

impl Operand<'_> {
    fn is_true(&self) -> bool {
        match self {
            Operand::Null => false,
            Operand::Number(number) => *number != 0.0,
            Operand::Text(text) => !text.is_empty(),
            Operand::List(_) | Operand::Array(_) => true,
        }
    }

    fn number(&self) -> f64 {
        match self {
            Operand::Number(number) => *number,
            // The limit keeps a long text cheap, which is compared with each number of a list.
            Operand::Text(text) if text.len() < 256 => number(text.trim_ascii_start()).unwrap_or(0.0),
            _ => 0.0,
        }
    }

    fn equals(&self, other: &Operand<'_>) -> bool {
        match (self, other) {
            (Operand::Text(a), Operand::Text(b)) => a == b,
            (Operand::Null, Operand::Null) => true,
            (Operand::Null, _) | (_, Operand::Null) => false,
            _ => self.number() == other.number(),
        }
    }
}

fn number(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

/// Takes the bytes at the beginning of `rest` that pass a test.
fn take_while<'a>(rest: &mut &'a [u8], test: impl Fn(u8) -> bool) -> &'a [u8] {
    let (taken, after) = rest.split_at(rest.iter().position(|&byte| !test(byte)).unwrap_or(rest.len()));
    *rest = after;
    taken
}

/// Takes `start`, and the space before it. Returns whether it is there.
fn take(rest: &mut &[u8], start: &[u8]) -> bool {
    *rest = rest.trim_ascii_start();
    rest.strip_prefix(start).map(|after| *rest = after).is_some()
}

/// Takes a string, whose quote is the first byte of `rest`. Returns what stands between the quotes.
fn take_quoted<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (text, mut at) = (std::mem::take(rest), 1);
    while *text.get(at)? != text[0] {
        at += if text[at] == b'\\' { 2 } else { 1 };
    }
    *rest = &text[at + 1..];
    Some(&text[1..at])
}

/// Replaces the escapes of JSON in what stood between quotes. With `only_unicode`, all but `\u` stay as they are.
fn unescape(text: &[u8], only_unicode: bool) -> Cow<'_, [u8]> {
    if !text.contains(&b'\\') {
        return Cow::Borrowed(text);
    }
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits.iter().try_fold(0, |unit, &digit| Some(unit << 4 | char::from(digit).to_digit(16)? as u16))
    };
    let (mut literal, mut at) = (Vec::with_capacity(text.len()), 0);
    while at < text.len() {
        let units = unit(at).into_iter().flat_map(|first| [Some(first), unit(at + 6)]).flatten();
        if let Some(Ok(letter)) = char::decode_utf16(units).next() {
            literal.extend(letter.encode_utf8(&mut [0; 4]).bytes());
            at += 6 * letter.len_utf16();
        } else if let [b'\\', escaped, ..] = text[at..] {
            let known = b"bfnrt".iter().position(|&letter| letter == escaped);
            match only_unicode {
                true => literal.extend([b'\\', escaped]),
                false => literal.push(known.map_or(escaped, |index| b"\x08\x0c\n\r\t"[index])),
            }
            at += 2;
        } else {
            literal.push(text[at]);
            at += 1;
        }
    }
    Cow::Owned(literal)
}
