//! ZUNION, ZINTER, ZDIFF and their variants: commands that combine several sorted sets. An ordinary set can take part:
//! its members have the score 1.
//!
//! ```text
//!     Request::read --keys are sets or missing--> sources --> elements, in order --> to the client
//!                                                                                --> a SortedSet to store
//! ```
//!
//! 1. Arguments are checked in Redis's order: the number of keys, the keys and their types, and the options last.
//! 2. Sets are combined from the smallest to the largest, except for a difference. Sums of floats depend on this
//!    order. Sets of equal size keep the order of the arguments.
//! 3. Where infinities would give a score that is not a number, the score is 0.
//! 4. Elements are borrowed from the sets until the result is written or stored.
//! 5. Only Redis 8 has AGGREGATE COUNT, so its result is logged instead of the command.

use super::{Outcome, begin, gather, log_result, store_result, write_element};
use crate::framework::{Event, Exec};
use datatypes::listpack::Item;
use datatypes::set::SetRef;
use datatypes::sorted_set::{SortedSetRef, parse_score};
use keyspace::{Entry, Key, ValueRef, ValueType, View};
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use std::borrow::Cow;
use std::collections::hash_map::{self, HashMap};

type Elements<'a> = Vec<(Item<'a>, f64)>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Union,
    Intersection,
    Difference,
    /// The number of elements that all sets have in common.
    Count,
}
use Operation::{Count, Difference, Intersection, Union};

/// `ZUNION numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX | COUNT] [WITHSCORES]`
pub(super) fn zunion(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Union, "zunion")
}

/// `ZINTER numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX | COUNT] [WITHSCORES]`
pub(super) fn zinter(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Intersection, "zinter")
}

/// `ZDIFF numkeys key [key ...] [WITHSCORES]`. The reply has the elements that are only in the first set.
pub(super) fn zdiff(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    answer(cx, args, reply, Difference, "zdiff")
}

fn answer(cx: &mut Exec, args: Args, reply: &mut Reply, operation: Operation, name: &'static str) -> Outcome {
    let request = Request::read(cx, args, 1, operation, name)?;
    let result = request.result(&cx.keys);
    begin(reply, result.len(), request.with_scores);
    result.into_iter().for_each(|element| write_element(reply, element, request.with_scores));
    Ok(())
}

/// ZUNIONSTORE destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX | COUNT]
pub(super) fn zunionstore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    store(cx, args, reply, Union, Event::ZUNIONSTORE)
}

/// ZINTERSTORE destination numkeys key [key ...] [WEIGHTS weight [weight ...]] [AGGREGATE SUM | MIN | MAX | COUNT]
pub(super) fn zinterstore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    store(cx, args, reply, Intersection, Event::ZINTERSTORE)
}

/// ZDIFFSTORE destination numkeys key [key ...]
pub(super) fn zdiffstore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    store(cx, args, reply, Difference, Event::ZDIFFSTORE)
}

/// Stores the result of an operation. The event has the name of the command.
fn store(cx: &mut Exec, args: Args, reply: &mut Reply, operation: Operation, event: Event) -> Outcome {
    let request = Request::read(cx, args, 2, operation, event.name())?;
    let result = gather(request.result(&cx.keys).into_iter(), &cx.limits.sorted_set);
    if request.aggregate == Aggregate::Count {
        log_result(cx, cx.key(args, 1), result.as_ref());
    }
    store_result(cx, args, event, result, reply)
}

/// ZINTERCARD numkeys key [key ...] [LIMIT limit]. The reply is the number of elements that all sets have in common,
/// at most the limit.
pub(super) fn zintercard(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let request = Request::read(cx, args, 1, Count, "zintercard")?;
    let mut count = 0;
    intersect(&request.sources(&cx.keys), request.aggregate, &mut |_, _| {
        count += 1;
        count != request.limit
    });
    reply.integer(count as i64);
    Ok(())
}

/// How several scores of a member become one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Aggregate {
    Sum,
    Min,
    Max,
    /// The sum of the weights of the sets that have the member.
    Count,
}

impl Aggregate {
    fn of(name: &[u8]) -> Option<Aggregate> {
        match name {
            _ if name.eq_ignore_ascii_case(b"sum") => Some(Aggregate::Sum),
            _ if name.eq_ignore_ascii_case(b"min") => Some(Aggregate::Min),
            _ if name.eq_ignore_ascii_case(b"max") => Some(Aggregate::Max),
            _ if name.eq_ignore_ascii_case(b"count") => Some(Aggregate::Count),
            _ => None,
        }
    }

    /// Returns what a score in a set of this weight counts.
    fn weigh(self, score: f64, weight: f64) -> f64 {
        match self {
            Aggregate::Count => weight,
            _ => score * weight,
        }
    }

    fn join(self, score: f64, next: f64) -> f64 {
        match self {
            Aggregate::Sum | Aggregate::Count => or_zero(score + next),
            // `f64::min` would treat zeros and NaN differently: here the first of two zeros stays, and a NaN is
            // ignored.
            Aggregate::Min if next < score => next,
            Aggregate::Max if next > score => next,
            Aggregate::Min | Aggregate::Max => score,
        }
    }
}

/// Replaces a score that is not a number by 0 (rule 3).
fn or_zero(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// The arguments of a command. Every key holds a set, a sorted set, or nothing.
struct Request<'k> {
    operation: Operation,
    keys: Vec<Key<'k>>,
    /// One weight for each key.
    weights: Vec<f64>,
    aggregate: Aggregate,
    with_scores: bool,
    /// The LIMIT of ZINTERCARD; 0 means no limit.
    limit: usize,
}

impl<'k> Request<'k> {
    /// Reads the arguments; `at` is the index of the number of keys (rule 1).
    fn read(
        cx: &mut Exec,
        args: Args<'k>,
        at: usize,
        operation: Operation,
        name: &'static str,
    ) -> Result<Request<'k>, CommandError> {
        let numkeys = parse_integer(args.get(at)).ok_or(CommandError::NotInteger)?;
        if numkeys < 1 {
            return Err(CommandError::no_input_key(name));
        }
        let first = at + 1;
        let numkeys = numkeys as usize;
        if numkeys > args.len() - first {
            return Err(CommandError::Syntax);
        }
        let mut keys = Vec::with_capacity(numkeys);
        for i in first..first + numkeys {
            let key = cx.key(args, i);
            match cx.keys.find(&key).map(Entry::value_type) {
                None | Some(ValueType::SortedSet | ValueType::Set) => keys.push(key),
                Some(_) => return Err(CommandError::WrongType),
            }
        }
        let mut request = Request {
            operation,
            keys,
            weights: vec![1.0; numkeys],
            aggregate: Aggregate::Sum,
            with_scores: false,
            limit: 0,
        };
        request.read_options(args.from(first + numkeys), at == 2)?;
        Ok(request)
    }

    fn read_options(&mut self, options: Args, is_stored: bool) -> Result<(), CommandError> {
        let has_scores = matches!(self.operation, Union | Intersection);
        let mut i = 0;
        while let Some(option) = options.try_get(i) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let behind = options.len() - i - 1;
            i += 1;
            match option {
                _ if has_scores && behind >= self.weights.len() && is(b"weights") => {
                    for weight in &mut self.weights {
                        *weight = parse_score(options.get(i)).ok_or_else(CommandError::weight_not_float)?;
                        i += 1;
                    }
                }
                _ if has_scores && behind >= 1 && is(b"aggregate") => {
                    self.aggregate = Aggregate::of(options.get(i)).ok_or(CommandError::Syntax)?;
                    i += 1;
                }
                _ if !is_stored && self.operation != Count && is(b"withscores") => self.with_scores = true,
                _ if self.operation == Count && behind >= 1 && is(b"limit") => {
                    let limit = parse_integer(options.get(i)).and_then(|limit| usize::try_from(limit).ok());
                    self.limit = limit.ok_or_else(CommandError::negative_limit)?;
                    i += 1;
                }
                _ => return Err(CommandError::Syntax),
            }
        }
        Ok(())
    }

    /// Returns the sets in the order in which they are combined (rule 2).
    fn sources<'a>(&self, keys: &'a View) -> Vec<Weighted<'a>> {
        let weighted = |(key, weight): (&Key, &f64)| {
            let source = match keys.peek(key).map(Entry::value) {
                Some(ValueRef::SortedSet(set)) => Source::SortedSet(set),
                Some(ValueRef::Set(set)) => Source::Set(set),
                _ => Source::Nothing,
            };
            Weighted { source, weight: *weight }
        };
        let mut sources: Vec<Weighted> = self.keys.iter().zip(&self.weights).map(weighted).collect();
        if self.operation != Difference {
            sources.sort_by_key(|set| set.source.len());
        }
        sources
    }

    /// Returns the elements of the result, in the order of a sorted set.
    fn result<'a>(&self, keys: &'a View) -> Elements<'a> {
        let sources = self.sources(keys);
        let mut elements = match self.operation {
            Union => union(&sources, self.aggregate),
            Difference => difference(&sources),
            Intersection | Count => {
                let mut elements = Elements::new();
                intersect(&sources, self.aggregate, &mut |member, score| {
                    elements.push((member, score));
                    true
                });
                elements
            }
        };
        elements.sort_unstable_by(|(a, first), (b, second)| {
            let by_score = first.partial_cmp(second).expect("no score is NaN");
            by_score.then_with(|| a.with_bytes(|a| b.with_bytes(|b| a.cmp(b))))
        });
        elements
    }
}

/// The value under a key.
#[derive(Clone, Copy)]
enum Source<'a> {
    Nothing,
    Set(SetRef<'a>),
    SortedSet(SortedSetRef<'a>),
}

struct Weighted<'a> {
    source: Source<'a>,
    weight: f64,
}

impl<'a> Source<'a> {
    fn len(self) -> usize {
        match self {
            Source::Nothing => 0,
            Source::Set(set) => set.len(),
            Source::SortedSet(set) => set.len(),
        }
    }

    fn score(self, member: Item) -> Option<f64> {
        match self {
            Source::Nothing => None,
            Source::Set(set) => set.contains_item(member).then_some(1.0),
            Source::SortedSet(set) => member.with_bytes(|member| set.score(member)),
        }
    }

    /// Returns the elements in any order.
    fn iter(self) -> Box<dyn Iterator<Item = (Item<'a>, f64)> + 'a> {
        match self {
            Source::Nothing => Box::new(std::iter::empty()),
            Source::Set(set) => Box::new(set.iter().map(|member| (member, 1.0))),
            Source::SortedSet(set) => Box::new(set.iter()),
        }
    }
}

/// Calls `f` for each member that all sources have, with the joined score, until `f` returns false.
fn intersect<'a>(sources: &[Weighted<'a>], how: Aggregate, f: &mut dyn FnMut(Item<'a>, f64) -> bool) {
    let (smallest, others) = sources.split_first().expect("there is a key");
    for (member, score) in smallest.source.iter() {
        let first = or_zero(how.weigh(score, smallest.weight));
        let joined = others.iter().try_fold(first, |joined, other| {
            Some(how.join(joined, how.weigh(other.source.score(member)?, other.weight)))
        });
        if joined.is_some_and(|score| !f(member, score)) {
            return;
        }
    }
}

fn union<'a>(sources: &[Weighted<'a>], how: Aggregate) -> Elements<'a> {
    // The union is at least as large as the largest set, which is the last.
    let expected = sources.last().map_or(0, |set| set.source.len());
    let mut elements = Elements::with_capacity(expected);
    let mut places: HashMap<Cow<'a, [u8]>, usize> = HashMap::with_capacity(expected);
    for set in sources {
        for (member, score) in set.source.iter() {
            let score = or_zero(how.weigh(score, set.weight));
            match places.entry(member.to_bytes()) {
                hash_map::Entry::Vacant(place) => {
                    place.insert(elements.len());
                    elements.push((member, score));
                }
                hash_map::Entry::Occupied(place) => {
                    let joined = &mut elements[*place.get()].1;
                    *joined = how.join(*joined, score);
                }
            }
        }
    }
    elements
}

fn difference<'a>(sources: &[Weighted<'a>]) -> Elements<'a> {
    let (first, others) = sources.split_first().expect("there is a key");
    let is_alone = |member| others.iter().all(|other| other.source.score(member).is_none());
    first.source.iter().filter(|(member, _)| is_alone(*member)).collect()
}
