//! The expressions of APPLY and FILTER. An operation on a value of the wrong type gives null.

use super::functions::Function;
use crate::error::{Error, Result, shown};
use crate::limits::{EXPRESSION_BYTES, NESTING, RESULT_BYTES};
use crate::text;
use crate::value::{Value, parse_number};
use std::borrow::Cow;
use std::cmp::Ordering;

/// What the names in an expression mean.
pub trait Names {
    /// Returns the column of a property.
    fn column(&mut self, name: &[u8]) -> Result<usize>;

    fn parameter(&mut self, name: &[u8]) -> Result<Value> {
        Err(Error::new(format_args!("No such parameter `{}`", shown(name))))
    }

    /// Returns the column that has the words of the query that the document has.
    fn matched_terms(&mut self) -> Result<usize> {
        Err(Error::unsupported("matched_terms() in this place"))
    }
}

#[derive(Clone, Debug)]
pub enum Expression {
    Constant(Value),
    Column(usize),
    Not(Box<Expression>),
    /// Operations from left to right. So a long sum or a long list of conditions is not deep.
    Chain(Box<Expression>, Vec<(Operator, Expression)>),
    Call(Function, Vec<Expression>),
}

#[derive(Clone, Copy, Debug)]
pub enum Operator {
    Or,
    And,
    Compare(fn(Option<Ordering>) -> bool),
    Arithmetic(fn(f64, f64) -> f64),
}

/// The operators with their precedence. Of two that begin alike the longer is first.
const OPERATORS: [(&str, u8, Operator); 14] = [
    ("||", 0, Operator::Or),
    ("&&", 1, Operator::And),
    ("==", 2, Operator::Compare(|order| order.is_some_and(Ordering::is_eq))),
    ("!=", 2, Operator::Compare(|order| order.is_none_or(Ordering::is_ne))),
    ("<=", 2, Operator::Compare(|order| order.is_some_and(Ordering::is_le))),
    (">=", 2, Operator::Compare(|order| order.is_some_and(Ordering::is_ge))),
    ("<", 2, Operator::Compare(|order| order.is_some_and(Ordering::is_lt))),
    (">", 2, Operator::Compare(|order| order.is_some_and(Ordering::is_gt))),
    ("+", 3, Operator::Arithmetic(|a, b| a + b)),
    ("-", 3, Operator::Arithmetic(|a, b| a - b)),
    ("*", 4, Operator::Arithmetic(|a, b| a * b)),
    ("/", 4, Operator::Arithmetic(|a, b| if b == 0.0 { f64::NAN } else { a / b })),
    ("%", 4, Operator::Arithmetic(|a, b| a % b)),
    ("^", POWER, Operator::Arithmetic(f64::powf)),
];
/// The precedence of `^`, which binds from right to left.
const POWER: u8 = 5;

impl Expression {
    pub fn parse(text: &[u8], names: &mut dyn Names) -> Result<Expression> {
        EXPRESSION_BYTES.check(text.len())?;
        let mut parser = Parser { length: text.len(), rest: text, names, depth: 0 };
        let expression = parser.chain(0)?;
        if parser.rest.trim_ascii().is_empty() { Ok(expression) } else { Err(parser.error()) }
    }

    /// Returns the work of one evaluation.
    pub fn cost(&self) -> usize {
        match self {
            Expression::Constant(_) | Expression::Column(_) => 0,
            Expression::Not(inner) => inner.cost(),
            Expression::Chain(first, rest) => {
                first.cost() + rest.iter().map(|(_, next)| 1 + next.cost()).sum::<usize>()
            }
            Expression::Call(_, args) => 4 + args.iter().map(Expression::cost).sum::<usize>(),
        }
    }

    pub fn evaluate(&self, columns: &[Value]) -> Result<Value> {
        self.borrow(columns).map(Cow::into_owned)
    }

    fn borrow<'a>(&'a self, columns: &'a [Value]) -> Result<Cow<'a, Value>> {
        Ok(match self {
            Expression::Constant(value) => Cow::Borrowed(value),
            Expression::Column(column) => Cow::Borrowed(columns.get(*column).unwrap_or(&Value::Null)),
            Expression::Not(inner) => Cow::Owned((!inner.borrow(columns)?.is_true()).into()),
            Expression::Chain(first, rest) => {
                let mut left = first.borrow(columns)?;
                for (operator, right) in rest {
                    left = Cow::Owned(match operator {
                        Operator::Or => (left.is_true() || right.borrow(columns)?.is_true()).into(),
                        Operator::And => (left.is_true() && right.borrow(columns)?.is_true()).into(),
                        Operator::Compare(holds) => holds(compare(&left, &*right.borrow(columns)?)).into(),
                        Operator::Arithmetic(compute) => {
                            match (left.number(), right.borrow(columns)?.number()) {
                                (Some(a), Some(b)) => Value::Number(compute(a, b)),
                                _ => Value::Null,
                            }
                        }
                    });
                }
                left
            }
            Expression::Call(function, args) => {
                let (mut values, mut bytes) = (Vec::with_capacity(args.len()), 0);
                for arg in args {
                    let value = arg.borrow(columns)?;
                    bytes += if let Cow::Owned(made) = &value { made.memory() } else { 0 };
                    RESULT_BYTES.check(bytes)?;
                    values.push(value);
                }
                Cow::Owned(function.call(&values)?)
            }
        })
    }
}

/// Compares as numbers if one value is a number and the other spells one, and else as texts.
fn compare(a: &Value, b: &Value) -> Option<Ordering> {
    if (matches!(a, Value::Number(_)) || matches!(b, Value::Number(_)))
        && let (Some(a), Some(b)) = (a.number(), b.number())
    {
        return a.partial_cmp(&b);
    }
    match (a.text(), b.text()) {
        (Some(a), Some(b)) => Some(a.cmp(&b)),
        _ => (a == b).then_some(Ordering::Equal),
    }
}

struct Parser<'a> {
    length: usize,
    rest: &'a [u8],
    names: &'a mut dyn Names,
    depth: usize,
}

impl Parser<'_> {
    fn error(&self) -> Error {
        let offset = self.length - self.rest.len();
        Error::new(format_args!("Syntax error at offset {offset} near '{}'", shown(self.rest)))
    }

    fn take(&mut self, sign: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(sign.as_bytes()).map(|rest| self.rest = rest).is_some()
    }

    fn name(&mut self) -> Result<Vec<u8>> {
        let mut name = Vec::new();
        self.rest = &self.rest[text::take_word(self.rest, text::Punctuation::default(), &mut name)..];
        if name.is_empty() { Err(self.error()) } else { Ok(name) }
    }

    /// Parses operations that have at least this precedence.
    fn chain(&mut self, least: u8) -> Result<Expression> {
        self.depth += 1;
        NESTING.check(self.depth)?;
        let (first, mut rest) = (self.operand()?, Vec::new());
        while let Some(&(_, precedence, operator)) =
            OPERATORS.iter().find(|(sign, precedence, _)| *precedence >= least && self.take(sign))
        {
            rest.push((operator, self.chain(POWER.min(precedence + 1))?));
        }
        self.depth -= 1;
        Ok(if rest.is_empty() { first } else { Expression::Chain(Box::new(first), rest) })
    }

    fn operand(&mut self) -> Result<Expression> {
        if self.take("(") {
            let inner = self.chain(0)?;
            return if self.take(")") { Ok(inner) } else { Err(self.error()) };
        }
        let Some(&next) = self.rest.first() else { return Err(self.error()) };
        if b"!-+@$\"'".contains(&next) {
            self.rest = &self.rest[1..];
        }
        Ok(match next {
            b'!' => Expression::Not(Box::new(self.chain(POWER + 1)?)),
            b'-' | b'+' => {
                let sign = Expression::Constant(Value::Number(if next == b'-' { -1.0 } else { 1.0 }));
                Expression::Chain(
                    Box::new(sign),
                    vec![(Operator::Arithmetic(|a, b| a * b), self.chain(POWER + 1)?)],
                )
            }
            b'@' => Expression::Column(self.name().and_then(|name| self.names.column(&name))?),
            b'$' => Expression::Constant(self.name().and_then(|name| self.names.parameter(&name))?),
            b'"' | b'\'' => Expression::Constant(Value::Text(self.string(next)?)),
            b'0'..=b'9' | b'.' => Expression::Constant(Value::Number(self.number()?)),
            _ => self.named()?,
        })
    }

    fn number(&mut self) -> Result<f64> {
        let belongs = |&at: &usize| match self.rest[at] {
            b'0'..=b'9' | b'.' | b'e' | b'E' => true,
            b'-' | b'+' => at > 0 && self.rest[at - 1].eq_ignore_ascii_case(&b'e'),
            _ => false,
        };
        let (text, rest) = self.rest.split_at((0..self.rest.len()).take_while(belongs).count());
        let number = parse_number(text).ok_or_else(|| self.error())?;
        self.rest = rest;
        Ok(number)
    }

    /// Takes the rest of a string, with the quote at its end.
    fn string(&mut self, quote: u8) -> Result<Vec<u8>> {
        let mut string = Vec::new();
        loop {
            let (byte, rest) = match self.rest {
                [b'\\', byte, rest @ ..] if text::can_be_escaped(*byte) => (*byte, rest),
                [byte, rest @ ..] if *byte == quote => {
                    self.rest = rest;
                    return Ok(string);
                }
                [byte, rest @ ..] => (*byte, rest),
                [] => return Err(self.error()),
            };
            string.push(byte);
            self.rest = rest;
        }
    }

    /// Parses a call, `inf` or `NULL`.
    fn named(&mut self) -> Result<Expression> {
        let name = self.name()?.to_ascii_lowercase();
        if !self.take("(") {
            return match &name[..] {
                b"inf" => Ok(Expression::Constant(Value::Number(f64::INFINITY))),
                b"null" => Ok(Expression::Constant(Value::Null)),
                _ => Err(Error::new(format_args!("Unknown symbol '{}'", shown(&name)))),
            };
        }
        let mut args = Vec::new();
        if name == b"matched_terms" {
            args.push(Expression::Column(self.names.matched_terms()?));
        }
        let implied = args.len();
        while !self.take(")") {
            if args.len() > implied && !self.take(",") {
                return Err(self.error());
            }
            args.push(self.chain(0)?);
        }
        Ok(Expression::Call(Function::named(&name, args.len())?, args))
    }
}
