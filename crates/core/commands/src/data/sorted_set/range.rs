//! Ranges of sorted sets by rank, by score and by member: to reply with, store, count or remove.
//!
//! ```text
//!     ZRANGE key (1 5 BYSCORE REV LIMIT 2 3 --> Query --> ranks of the range --LIMIT--> ranks --> reply or a new set
//!     ZCOUNT, ZREMRANGEBYSCORE              --> Range --> ranks of the range ---------> their number, or removal
//! ```
//!
//! 1. Arguments are checked in Redis's order: first all options, then contradictions between them, then the ends of
//!    the range, and the key last.
//! 2. A negative offset of LIMIT skips all elements; a negative count means all of them.
//! 3. In a range by rank, LIMIT with the count -1 is accepted and has no effect.

use super::{Outcome, begin, gather, store_result, write_element};
use crate::framework::patch::Changes;
use crate::framework::{Event, Exec};
use datatypes::sorted_set::{LexRange, ScoreRange, SortedSet, SortedSetRef, ranks_between};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;

/// The kind of range: its two ends are ranks, scores or members.
#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Lex,
}

/// A range, given by its two ends.
enum Range<'a> {
    Rank(i64, i64),
    Score(ScoreRange),
    Lex(LexRange<'a>),
}

impl<'a> Range<'a> {
    fn parse(by: By, min: &'a [u8], max: &'a [u8]) -> Result<Range<'a>, CommandError> {
        Ok(match by {
            By::Rank => Range::Rank(integer(min)?, integer(max)?),
            By::Score => Range::Score(ScoreRange::parse(min, max).ok_or_else(CommandError::end_not_float)?),
            By::Lex => Range::Lex(LexRange::parse(min, max).ok_or_else(CommandError::end_not_lex)?),
        })
    }

    /// Returns the ranks of the elements in the range. With `reverse`, a range by rank counts from the highest
    /// element.
    fn ranks(&self, set: SortedSetRef, reverse: bool) -> std::ops::Range<usize> {
        match self {
            Range::Rank(start, stop) => {
                let len = set.len();
                let ranks = ranks_between(*start, *stop, len);
                if reverse { len - ranks.end..len - ranks.start } else { ranks }
            }
            Range::Score(range) => set.ranks_by_score(range),
            Range::Lex(range) => set.ranks_by_lex(range, reverse),
        }
    }
}

fn integer(text: &[u8]) -> Result<i64, CommandError> {
    parse_integer(text).ok_or(CommandError::NotInteger)
}

/// The parts of a query that a command's name decides. ZRANGE decides neither.
#[derive(Clone, Copy)]
struct Form {
    by: Option<By>,
    reverse: Option<bool>,
}

impl Form {
    const fn new(by: By, reverse: bool) -> Form {
        Form { by: Some(by), reverse: Some(reverse) }
    }
}

/// A query of ZRANGE or one of its variants.
struct Query<'a> {
    range: Range<'a>,
    reverse: bool,
    with_scores: bool,
    offset: i64,
    count: i64,
}

impl<'a> Query<'a> {
    /// Reads the arguments; `at` is the index of the key that is read. WITHSCORES is not allowed if the result is
    /// stored.
    fn parse(args: Args<'a>, at: usize, form: Form, is_stored: bool) -> Result<Query<'a>, CommandError> {
        let Form { mut by, mut reverse } = form;
        let (mut with_scores, mut offset, mut count) = (false, 0, -1);
        let mut i = at + 3;
        while let Some(option) = args.try_get(i) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            match option {
                _ if !is_stored && is(b"withscores") => with_scores = true,
                _ if is(b"limit") && i + 2 < args.len() => {
                    offset = integer(args.get(i + 1))?;
                    count = integer(args.get(i + 2))?;
                    i += 2;
                }
                _ if reverse.is_none() && is(b"rev") => reverse = Some(true),
                _ if by.is_none() && is(b"bylex") => by = Some(By::Lex),
                _ if by.is_none() && is(b"byscore") => by = Some(By::Score),
                _ => return Err(CommandError::Syntax),
            }
            i += 1;
        }
        let (by, reverse) = (by.unwrap_or(By::Rank), reverse.unwrap_or(false));
        if count != -1 && by == By::Rank {
            return Err(CommandError::limit_by_rank());
        }
        if with_scores && by == By::Lex {
            return Err(CommandError::scores_by_lex());
        }
        let (mut min, mut max) = (args.get(at + 1), args.get(at + 2));
        if reverse && by != By::Rank {
            (min, max) = (max, min);
        }
        Ok(Query { range: Range::parse(by, min, max)?, reverse, with_scores, offset, count })
    }

    /// Returns the ranks in the range after LIMIT (rules 2 and 3).
    fn ranks(&self, set: SortedSetRef) -> std::ops::Range<usize> {
        let ranks = self.range.ranks(set, self.reverse);
        if matches!(self.range, Range::Rank(..)) {
            return ranks;
        }
        let skipped = usize::try_from(self.offset).map_or(ranks.len(), |offset| offset.min(ranks.len()));
        let left = ranks.len() - skipped;
        let taken = usize::try_from(self.count).map_or(left, |count| count.min(left));
        if self.reverse {
            let end = ranks.end - skipped;
            end - taken..end
        } else {
            let start = ranks.start + skipped;
            start..start + taken
        }
    }
}

/// `ZRANGE key start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]`
pub(super) fn zrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Form { by: None, reverse: None })
}

/// `ZREVRANGE key start stop [WITHSCORES]`
pub(super) fn zrevrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Form::new(By::Rank, true))
}

/// `ZRANGEBYSCORE key min max [WITHSCORES] [LIMIT offset count]`
pub(super) fn zrangebyscore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Form::new(By::Score, false))
}

/// `ZREVRANGEBYSCORE key max min [WITHSCORES] [LIMIT offset count]`
pub(super) fn zrevrangebyscore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Form::new(By::Score, true))
}

/// ZRANGEBYLEX key min max [LIMIT offset count]
pub(super) fn zrangebylex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Form::new(By::Lex, false))
}

/// ZREVRANGEBYLEX key max min [LIMIT offset count]
pub(super) fn zrevrangebylex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Form::new(By::Lex, true))
}

fn answer(cx: &mut Exec, args: Args, reply: &mut Reply, form: Form) -> Outcome {
    let query = Query::parse(args, 1, form, false)?;
    let key = cx.key(args, 1);
    let Some(set) = cx.keys.read::<SortedSetRef>(&key)? else {
        reply.array(0);
        return Ok(());
    };
    let elements = set.range(query.ranks(set));
    begin(reply, elements.len(), query.with_scores);
    let mut write = |element| write_element(reply, element, query.with_scores);
    if query.reverse {
        elements.rev().for_each(&mut write);
    } else {
        elements.for_each(&mut write);
    }
    Ok(())
}

/// `ZRANGESTORE dst src min max [BYSCORE | BYLEX] [REV] [LIMIT offset count]`. The reply is the number of stored
/// members.
pub(super) fn zrangestore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let query = Query::parse(args, 2, Form { by: None, reverse: None }, true)?;
    let source = cx.key(args, 2);
    let limits = &cx.limits.sorted_set;
    let result = match cx.keys.read::<SortedSetRef>(&source)? {
        // The order of the query does not matter for the result.
        Some(set) => gather(set.range(query.ranks(set)), limits),
        None => SortedSet::new(),
    };
    store_result(cx, args, Event::ZRANGESTORE, result, reply)
}

/// ZCOUNT key min max
pub(super) fn zcount(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    count(cx, args, reply, By::Score)
}

/// ZLEXCOUNT key min max
pub(super) fn zlexcount(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    count(cx, args, reply, By::Lex)
}

fn count(cx: &mut Exec, args: Args, reply: &mut Reply, by: By) -> Outcome {
    let range = Range::parse(by, args.get(2), args.get(3))?;
    let key = cx.key(args, 1);
    let set = cx.keys.read::<SortedSetRef>(&key)?;
    reply.integer(set.map_or(0, |set| range.ranks(set, false).len()) as i64);
    Ok(())
}

/// What ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX may change.
pub(super) const IN_RANKS: Changes = Changes::Ranks(|set, args| to_remove(set, args, By::Rank));
pub(super) const IN_SCORES: Changes = Changes::Ranks(|set, args| to_remove(set, args, By::Score));
pub(super) const IN_LEX_RANGE: Changes = Changes::Ranks(|set, args| to_remove(set, args, By::Lex));

fn to_remove(set: SortedSetRef<'_>, args: Args<'_>, by: By) -> Option<std::ops::Range<usize>> {
    Some(Range::parse(by, args.get(2), args.get(3)).ok()?.ranks(set, false))
}

/// ZREMRANGEBYRANK key start stop. The reply is the number of removed members.
pub(super) fn zremrangebyrank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    remove(cx, args, reply, By::Rank)
}

/// ZREMRANGEBYSCORE key min max. The reply is the number of removed members.
pub(super) fn zremrangebyscore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    remove(cx, args, reply, By::Score)
}

/// ZREMRANGEBYLEX key min max. The reply is the number of removed members.
pub(super) fn zremrangebylex(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    remove(cx, args, reply, By::Lex)
}

fn remove(cx: &mut Exec, args: Args, reply: &mut Reply, by: By) -> Outcome {
    let range = Range::parse(by, args.get(2), args.get(3))?;
    let key = cx.key(args, 1);
    let mut set = cx.keys.edit::<SortedSet>(&key)?;
    let ranks = range.ranks(set.as_ref(), false);
    let removed = ranks.len();
    let is_gone = removed == set.len();
    if is_gone {
        drop(set);
        cx.keys.remove(&key);
    } else {
        if removed > 0 {
            set.remove_ranks(ranks, |_, _| ());
        }
        set.store();
    }
    let event = match by {
        By::Rank => Event::ZREMRANGEBYRANK,
        By::Score => Event::ZREMRANGEBYSCORE,
        By::Lex => Event::ZREMRANGEBYLEX,
    };
    cx.shrunk(key, event, removed as u64, is_gone);
    reply.integer(removed as i64);
    Ok(())
}
