//! From the text of an expression to its steps, by Dijkstra's shunting yard.

use super::Operator::{self, *};
use super::{BadFilter, Filter, Operand, Step, number, take, take_quoted, take_while, unescape};
use super::{LENGTH_MAX, STEPS_MAX};

/// The operators. One that begins with another stands before it.
const OPERATORS: [(&[u8], Operator); 19] = [
    (b"or", Or),
    (b"||", Or),
    (b"and", And),
    (b"&&", And),
    (b"==", Equal),
    (b"!=", Unequal),
    (b"<=", AtMost),
    (b"<", Less),
    (b">=", AtLeast),
    (b">", Greater),
    (b"in", In),
    (b"+", Plus),
    (b"-", Minus),
    (b"**", Power),
    (b"*", Times),
    (b"/", Divided),
    (b"%", Remainder),
    (b"not", Not),
    (b"!", Not),
];

fn strength(operator: Operator) -> u8 {
    match operator {
        Or => 0,
        And => 1,
        Equal | Unequal | Less | AtMost | Greater | AtLeast | In => 2,
        Plus | Minus => 3,
        Times | Divided | Remainder => 4,
        Power => 5,
        Not => 6,
    }
}

enum Token<'a> {
    Value(Step<'a>),
    Operator(Operator),
    Open,
    Close,
}

pub(super) fn parse(text: &[u8]) -> Result<Filter<'_>, BadFilter> {
    // A mistake in the order of the tokens has no place.
    const ORDER: BadFilter = BadFilter::Syntax(0);
    if text.len() > LENGTH_MAX {
        return Err(BadFilter::TooLarge);
    }
    let mut filter = Filter { steps: Vec::new(), lists: Vec::new() };
    // The operators that wait for their right operand. `None` is an open parenthesis.
    let mut waiting: Vec<Option<Operator>> = Vec::new();
    let (mut rest, mut wants_value) = (text.trim_ascii_start(), true);
    while !rest.is_empty() {
        let token = token(&mut rest, wants_value, &mut filter.lists);
        let mut apply_while = |goes_first: &dyn Fn(Operator) -> bool| {
            while let Some(Some(operator)) = waiting.pop_if(|top| top.is_some_and(goes_first)) {
                filter.steps.push(Step::Apply(operator));
            }
        };
        match (token.ok_or(BadFilter::Syntax(text.len() - rest.len()))?, wants_value) {
            (Token::Value(step), true) => {
                filter.steps.push(step);
                wants_value = false;
            }
            (Token::Open, true) => waiting.push(None),
            (Token::Operator(Not), true) => waiting.push(Some(Not)),
            (Token::Close, false) => {
                apply_while(&|_| true);
                waiting.pop().ok_or(ORDER)?;
            }
            (Token::Operator(new), false) if new != Not => {
                apply_while(&|old| strength(old) >= strength(new) + u8::from(new == Power));
                waiting.push(Some(new));
                wants_value = true;
            }
            _ => return Err(ORDER),
        }
        if filter.steps.len() + waiting.len() > STEPS_MAX {
            return Err(BadFilter::TooLarge);
        }
        rest = rest.trim_ascii_start();
    }
    for operator in waiting.into_iter().rev() {
        filter.steps.push(Step::Apply(operator.ok_or(ORDER)?));
    }
    (!wants_value).then_some(filter).ok_or(ORDER)
}

/// Takes a token. If there is none, `rest` is left where the error message begins to quote.
fn token<'a>(rest: &mut &'a [u8], wants_value: bool, lists: &mut Vec<Vec<Operand<'a>>>) -> Option<Token<'a>> {
    let constant = |operand| Some(Token::Value(Step::Constant(operand)));
    let start = *rest;
    match start {
        [b'"' | b'\'' | b'0'..=b'9', ..] => constant(literal(rest)?),
        [b'-', b'0'..=b'9', ..] if wants_value => constant(literal(rest)?),
        _ if take(rest, b"(") => Some(Token::Open),
        _ if take(rest, b")") => Some(Token::Close),
        _ if take(rest, b"null") => constant(Operand::Null),
        _ if take(rest, b".") => {
            let name = take_while(rest, |byte| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-'));
            Some(Token::Value(Step::Field(name)))
        }
        _ if take(rest, b"[") => {
            let mut list = Vec::new();
            while !take(rest, b"]") {
                list.push(literal(rest)?);
                (take(rest, b",") || rest.starts_with(b"]")).then_some(())?;
            }
            lists.push(list);
            constant(Operand::List(lists.len() - 1))
        }
        _ => {
            let operator = OPERATORS.iter().find(|(text, _)| take(rest, text));
            if operator.is_none() {
                take_while(rest, |byte| byte.is_ascii_alphabetic() || b"=&|".contains(&byte));
            }
            Some(Token::Operator(operator?.1))
        }
    }
}

/// Takes a string or a number.
fn literal<'a>(rest: &mut &'a [u8]) -> Option<Operand<'a>> {
    if matches!(rest.first()?, b'"' | b'\'') {
        return Some(Operand::Text(unescape(take_quoted(rest)?, true)));
    }
    let sign = if take(rest, b"-") { -1.0 } else { 1.0 };
    rest.first().filter(|byte| byte.is_ascii_digit())?;
    let digits = take_while(rest, |byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E'));
    Some(Operand::Number(sign * number(digits)?))
}
