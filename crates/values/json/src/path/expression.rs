//! Parses the expressions of filters and projections.
//!
//! ```text
//!     weakest   ||   &&   !   == != < <= > >= =~ in ..   + -   * / %   - + (signs)   .function() ~   strongest
//! ```

use super::functions::Function;
use super::scan::Scanner;
use super::syntax::{Expression, RELATIONS};
use crate::{Arithmetic, Error, Fragment};

type Parsed<'p> = Result<Expression<'p>, Error>;

const SUMS: &[(&str, Arithmetic)] = &[("+", Arithmetic::Add), ("-", Arithmetic::Subtract)];
const PRODUCTS: &[(&str, Arithmetic)] =
    &[("*", Arithmetic::Multiply), ("/", Arithmetic::Divide), ("%", Arithmetic::Remainder)];

impl<'p> Scanner<'p> {
    pub(super) fn expression(&mut self) -> Parsed<'p> {
        self.nested(|this| {
            this.list("||", Expression::Or, |this| this.list("&&", Expression::And, Self::negation))
        })
    }

    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        let outer = self.nesting;
        self.nest()?;
        let parsed = parse(self);
        self.nesting = outer;
        parsed
    }

    fn list(
        &mut self,
        operator: &str,
        join: fn(Vec<Expression<'p>>) -> Expression<'p>,
        operand: fn(&mut Self) -> Parsed<'p>,
    ) -> Parsed<'p> {
        let first = operand(self)?;
        if !self.token(operator) {
            return Ok(first);
        }
        let mut all = vec![first, operand(self)?];
        while self.token(operator) {
            all.push(operand(self)?);
        }
        Ok(join(all))
    }

    fn negation(&mut self) -> Parsed<'p> {
        if self.token("!") {
            return Ok(Expression::Not(Box::new(self.nested(Self::negation)?)));
        }
        let left = self.sum()?;
        Ok(match RELATIONS.iter().find(|(operator, _)| self.token(operator)) {
            Some(&(_, relation)) => Expression::Relation(relation, Box::new([left, self.sum()?])),
            None => left,
        })
    }

    fn sum(&mut self) -> Parsed<'p> {
        self.chain(SUMS, |this| this.chain(PRODUCTS, Self::signed))
    }

    fn chain(
        &mut self,
        operators: &[(&str, Arithmetic)],
        operand: fn(&mut Self) -> Parsed<'p>,
    ) -> Parsed<'p> {
        let (first, mut rest) = (operand(self)?, Vec::new());
        while let Some(&(_, arithmetic)) = operators.iter().find(|(operator, _)| self.token(operator)) {
            rest.push((arithmetic, operand(self)?));
        }
        Ok(if rest.is_empty() { first } else { Expression::Chain(Box::new(first), rest) })
    }

    fn signed(&mut self) -> Parsed<'p> {
        self.skip_space();
        let factor: &[u8] = match self.text[self.at..] {
            [b'-', b'0'..=b'9', ..] => return self.calls(),
            [b'-', ..] => b"-1",
            [b'+', ..] => b"1",
            _ => return self.calls(),
        };
        self.at += 1;
        let product = (Arithmetic::Multiply, Expression::Literal(factor.to_vec()));
        Ok(Expression::Chain(Box::new(self.nested(Self::signed)?), vec![product]))
    }

    /// Parses a value and the functions that are applied to it from behind.
    fn calls(&mut self) -> Parsed<'p> {
        let (mut value, outer) = (self.primary()?, self.nesting);
        if matches!(value, Expression::Query { .. }) && self.eat("~") {
            return Ok(Expression::Call(Function::Keys, vec![value]));
        }
        while self.eat(".") {
            self.nest()?;
            let name = self.word();
            value = self.call(name, vec![value])?;
        }
        self.nesting = outer;
        Ok(value)
    }

    fn call(&mut self, name: &[u8], mut arguments: Vec<Expression<'p>>) -> Parsed<'p> {
        let function = Function::named(name).filter(|_| self.eat("(")).ok_or_else(|| self.error())?;
        self.separated(")", |this| this.expression().map(|argument| arguments.push(argument)))?;
        Ok(Expression::Call(function, arguments))
    }

    /// Parses items with commas between them, and the bracket behind them.
    fn separated(
        &mut self,
        close: &str,
        mut item: impl FnMut(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        if self.token(close) {
            return Ok(());
        }
        item(self)?;
        while self.token(",") {
            item(self)?;
        }
        self.expect(close)
    }

    fn primary(&mut self) -> Parsed<'p> {
        if self.eat("(") {
            let inner = self.expression()?;
            return self.expect(")").map(|()| inner);
        }
        let from_root = self.eat("$");
        if from_root || self.eat("@") {
            let mut segments = Vec::new();
            while let Some(segment) = self.segment()? {
                segments.push(segment);
            }
            return Ok(Expression::Query { from_root, segments });
        }
        let start = self.at;
        let name = self.take_while(|byte| byte.is_ascii_lowercase());
        if self.peek() == Some(b'(') {
            return self.call(name, Vec::new());
        }
        self.at = start;
        let mut text = Vec::new();
        self.literal(&mut text)?;
        let literal = Fragment::parse(&text).map_err(|_| Error::Path(start + 1))?;
        Ok(Expression::Literal(literal.text))
    }

    /// Copies a literal as JSON text, which is still to be checked. Its strings may have single quotes.
    fn literal(&mut self, into: &mut Vec<u8>) -> Result<(), Error> {
        self.skip_space();
        match self.peek() {
            Some(b'"' | b'\'') => into.extend([&b"\""[..], &self.string()?, b"\""].concat()),
            Some(open @ (b'[' | b'{')) => {
                let close = if open == b'[' { "]" } else { "}" };
                self.at += 1;
                into.push(open);
                let first = into.len();
                let item = |this: &mut Self| {
                    if into.len() > first {
                        into.push(b',');
                    }
                    if open == b'{' {
                        this.literal(into)?;
                        this.expect(":")?;
                        into.push(b':');
                    }
                    this.literal(into)
                };
                self.nested(|this| this.separated(close, item))?;
                into.extend(close.bytes());
            }
            Some(b'-' | b'0'..=b'9') => {
                into.extend(self.take_while(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte)));
            }
            Some(b'a'..=b'z') => into.extend(self.take_while(|byte| byte.is_ascii_lowercase())),
            _ => return Err(self.error()),
        }
        Ok(())
    }
}
