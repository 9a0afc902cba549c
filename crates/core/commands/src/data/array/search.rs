//! The commands that look at the elements in a range, and pass over its empty indexes.

use super::{Outcome, array_of, bounds, index, write_element, write_list};
use crate::framework::Exec;
use crate::framework::words::is;
use arrays::grep::{EXPRESSION_MAX, Grep, PREDICATES_MAX, Test};
use arrays::number::{Operation, Total};
use arrays::{Array, Item};
use resp::{Args, Reply, parse_integer};
use state::error::{ArrayError, CommandError};

const TESTS: [(&str, Test); 4] =
    [("EXACT", Test::Exact), ("MATCH", Test::Contains), ("GLOB", Test::Glob), ("RE", Test::Expression)];
const OPERATIONS: [(&str, Operation); 6] = [
    ("SUM", Operation::Sum),
    ("MIN", Operation::Min),
    ("MAX", Operation::Max),
    ("AND", Operation::And),
    ("OR", Operation::Or),
    ("XOR", Operation::Xor),
];

fn named<T: Copy>(all: &[(&str, T)], word: &[u8]) -> Option<T> {
    all.iter().find(|(name, _)| is(word, name)).map(|&(_, one)| one)
}

fn parse_limit(text: &[u8]) -> Result<usize, CommandError> {
    let limit = usize::try_from(parse_integer(text).ok_or(CommandError::NotInteger)?);
    Ok(limit.ok().filter(|&limit| limit > 0).ok_or(ArrayError::Limit)?)
}

/// Which elements a reply lists, and how.
struct Listing {
    from: u64,
    to: u64,
    limit: usize,
    with_values: bool,
}

impl Listing {
    /// Writes the elements that pass a test. If the test fails, this writes nothing.
    fn write(
        &self,
        reply: &mut Reply,
        array: Option<&Array>,
        mut test: impl FnMut(Item<'_>) -> Result<bool, ArrayError>,
    ) -> Outcome {
        write_list(reply, |reply| {
            let (list, mut count, mut outcome) = (reply.begin_array(), 0, Ok(false));
            if let Some(array) = array {
                array.scan(self.from, self.to, |index, element| {
                    outcome = test(element);
                    if matches!(outcome, Ok(true)) {
                        self.write_one(reply, index, element);
                        count += 1;
                    }
                    outcome.is_ok() && count < self.limit
                });
            }
            reply.end_array(list, count);
            outcome.map(drop)
        })
    }

    fn write_one(&self, reply: &mut Reply, index: u64, element: Item<'_>) {
        let digits = index.max(1).ilog10() as usize + 1;
        if reply.has_room(digits + if self.with_values { b"*2\r\n:\r\n".len() } else { b":\r\n".len() }) {
            if self.with_values {
                reply.array(2);
            }
            reply.unsigned(index);
        }
        if self.with_values {
            write_element(reply, Some(element));
        }
    }
}

/// ARSCAN key start end [LIMIT limit]: pairs of an index and an element.
pub(super) fn arscan(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (from, to) = bounds(args)?;
    let limit = match args.len() {
        4 => usize::MAX,
        6 if is(args.get(4), "LIMIT") => parse_limit(args.get(5))?,
        6 => return Err(CommandError::Syntax),
        _ => return Err(CommandError::WrongArity("arscan")),
    };
    Listing { from, to, limit, with_values: true }.write(reply, array_of(cx, args)?, |_| Ok(true))
}

/// `ARGREP key start end (EXACT string | MATCH string | GLOB pattern | RE pattern) ... [AND | OR] [LIMIT limit] [WITHVALUES]
/// [NOCASE]`: indexes, or pairs of an index and an element.
pub(super) fn argrep(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    // `None` is the last index of the array.
    let bound = |at| match args.get(at) {
        b"-" => Ok(Some(0)),
        b"+" => Ok(None),
        text => index(text).map(Some),
    };
    let (from, to) = (bound(2)?, bound(3)?);
    let (mut tests, mut limit) = (Vec::new(), usize::MAX);
    let (mut needs_all, mut with_values, mut ignores_case) = (false, false, false);
    let mut words = args.from(4).iter();
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or(CommandError::Syntax);
        match named(&TESTS, word) {
            Some(test) => match value()? {
                _ if tests.len() == PREDICATES_MAX => return Err(ArrayError::ManyPredicates.into()),
                text if test == Test::Expression && text.len() > EXPRESSION_MAX => {
                    return Err(ArrayError::LongExpression.into());
                }
                text => tests.push((test, text)),
            },
            None if is(word, "AND") => needs_all = true,
            None if is(word, "OR") => needs_all = false,
            None if is(word, "LIMIT") => limit = parse_limit(value()?)?,
            None if is(word, "WITHVALUES") => with_values = true,
            None if is(word, "NOCASE") => ignores_case = true,
            None => return Err(CommandError::Syntax),
        }
    }
    if tests.is_empty() {
        return Err(CommandError::Syntax);
    }
    let mut grep = Grep::new(&tests, needs_all, ignores_case).map_err(ArrayError::Expression)?;
    let array = array_of(cx, args)?;
    let last = array.map_or(0, |array| array.length() - 1);
    let listing = Listing { from: from.unwrap_or(last), to: to.unwrap_or(last), limit, with_values };
    listing.write(reply, array, |element| {
        element.with_bytes(|bytes| grep.passes(bytes)).map_err(ArrayError::Expression)
    })
}

/// AROP key start end (SUM | MIN | MAX | AND | OR | XOR | MATCH value | USED)
pub(super) fn arop(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let ((from, to), word) = (bounds(args)?, args.get(4));
    let operation = named(&OPERATIONS, word);
    let wanted = match args.len() {
        6 if is(word, "MATCH") => Some(args.get(5)),
        _ if is(word, "MATCH") => return Err(ArrayError::MatchWithoutValue.into()),
        _ if operation.is_none() && !is(word, "USED") => return Err(ArrayError::Operation.into()),
        5 => None,
        _ => return Err(CommandError::WrongArity("arop")),
    };
    let (mut total, mut count, mut printed) = (Total::None, 0, Vec::new());
    if let Some(array) = array_of(cx, args)? {
        // The direction shows in the rounding of a sum.
        array.scan(from, to, |_, element| {
            match operation {
                Some(operation) => total = operation.apply(total, element, &mut printed),
                None => count += u64::from(wanted.is_none_or(|wanted| element.is(wanted))),
            }
            true
        });
    }
    match total {
        Total::None if operation.is_none() => reply.unsigned(count),
        Total::None => reply.null(),
        Total::Bits(bits) => reply.integer(bits),
        Total::Number(number) => reply.bulk(number.to_short_text().as_bytes()),
        Total::NotANumber => reply.bulk(b"nan"),
    }
    Ok(())
}
