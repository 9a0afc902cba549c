//! Sorted set commands. `datatypes::sorted_set` keeps the order and picks the encoding; this file reads the
//! arguments, calls it, records what changed, and writes the reply.
//!
//! ```text
//!     sorted_set.rs    single members: scores, ranks, ZADD, ZREM, ZSCAN
//!     range.rs         ZRANGE and its many forms, ZCOUNT, ZREMRANGEBY..   a range becomes ranks
//!     pop.rs           ZPOPMIN, ZMPOP and the commands that wait          either end of the ranks
//!     algebra.rs       ZUNION, ZINTER, ZDIFF                              several sets, ordinary ones too
//!     random.rs        ZRANDMEMBER
//! ```
//!
//! 1. A command that changes nothing does not touch the set, because a touched set ends the transactions of
//!    clients that WATCH it.
//! 2. A reply with scores is an array of pairs in RESP3 and a flat array in RESP2 ([`begin`], [`write_element`]).
//! 3. A key whose set would become empty is removed as a whole, so that a large set is freed in the background.

mod algebra;
mod pop;
mod random;
mod range;
#[cfg(test)]
mod tests;

use crate::data::scan::collection::{self, Options};
use crate::framework::patch::Changes;
use crate::framework::table::{Begin, Categories, Command, Find, Flags, KeyFlags, KeySpec, at, through};
use crate::framework::words::write_double;
use crate::framework::{Event, Exec, Removal};
use datatypes::listpack::Item;
use datatypes::sorted_set::{Added, Conditions, Limits, SortedSet, SortedSetRef, format_score, parse_score};
use keyspace::{ExpiryChange, Key, OwnedValue, Stored, ValueType};
use resp::{Args, Reply};
use state::error::CommandError;
use state::flags::key_flags::{ACCESS, DELETE, OW, RO, RW, UPDATE};
use std::borrow::Cow;
use std::io::Write;

type Outcome = Result<(), CommandError>;

const ZSET: Categories = Categories::SORTEDSET;
const READONLY: Flags = Flags::READONLY;
const WRITE: Flags = Flags::WRITE;
const DENYOOM: Flags = Flags::DENYOOM;
const FAST: Flags = Flags::FAST;
const BLOCKING: Flags = Flags::BLOCKING;

const READS: &[KeySpec] = &[at(1, &[RO, ACCESS])];
const DELETES: &[KeySpec] = &[at(1, &[RW, DELETE])];
const TAKES: &[KeySpec] = &[at(1, &[RW, ACCESS, DELETE])];
const TAKES_FROM_ANY: &[KeySpec] = &[through(1, -2, 1, &[RW, ACCESS, DELETE])];
const TAKES_FROM_COUNTED: &[KeySpec] = &[counted(1, &[RW, ACCESS, DELETE])];
const TAKES_FROM_COUNTED_LATER: &[KeySpec] = &[counted(2, &[RW, ACCESS, DELETE])];
const READS_COUNTED: &[KeySpec] = &[counted(1, &[RO, ACCESS])];
const STORES_COUNTED: &[KeySpec] = &[at(1, &[OW, UPDATE]), counted(2, &[RO, ACCESS])];

/// Specifies keys that follow their number, which is the argument with the index `at`.
const fn counted(at: u8, flags: &[KeyFlags]) -> KeySpec {
    KeySpec {
        flags: KeyFlags::of(flags),
        begin: Begin::Index(at),
        find: Find::KeyNum { at: 0, first: 1, step: 1 },
        notes: None,
    }
}

const ANY_OUTPUT: &[&str] = &["nondeterministic_output"];

pub const TABLE: &[Command] = &[
    Command::new("bzmpop", pop::bzmpop)
        .arity(-5)
        .keys(TAKES_FROM_COUNTED_LATER)
        .flags(&[WRITE, BLOCKING])
        .acl(ZSET),
    Command::new("bzpopmax", pop::bzpopmax)
        .arity(-3)
        .keys(TAKES_FROM_ANY)
        .flags(&[WRITE, FAST, BLOCKING])
        .acl(ZSET),
    Command::new("bzpopmin", pop::bzpopmin)
        .arity(-3)
        .keys(TAKES_FROM_ANY)
        .flags(&[WRITE, FAST, BLOCKING])
        .acl(ZSET),
    Command::new("zadd", zadd)
        .arity(-4)
        .changing(Changes::Named)
        .member(3)
        .keys(&[at(1, &[RW, UPDATE])])
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(ZSET),
    Command::new("zcard", zcard).arity(2).keys(&[at(1, &[RO])]).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zcount", range::zcount).arity(4).keys(READS).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zdiff", algebra::zdiff).arity(-3).keys(READS_COUNTED).flags(&[READONLY]).acl(ZSET),
    Command::new("zdiffstore", algebra::zdiffstore)
        .arity(-4)
        .keys(STORES_COUNTED)
        .flags(&[WRITE, DENYOOM])
        .acl(ZSET),
    Command::new("zincrby", zincrby)
        .arity(4)
        .changing(Changes::Named)
        .member(3)
        .keys(&[at(1, &[RW, ACCESS, UPDATE])])
        .flags(&[WRITE, DENYOOM, FAST])
        .acl(ZSET),
    Command::new("zinter", algebra::zinter).arity(-3).keys(READS_COUNTED).flags(&[READONLY]).acl(ZSET),
    Command::new("zintercard", algebra::zintercard)
        .arity(-3)
        .keys(READS_COUNTED)
        .flags(&[READONLY])
        .acl(ZSET),
    Command::new("zinterstore", algebra::zinterstore)
        .arity(-4)
        .keys(STORES_COUNTED)
        .flags(&[WRITE, DENYOOM])
        .acl(ZSET),
    Command::new("zlexcount", range::zlexcount).arity(4).keys(READS).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zmpop", pop::zmpop).arity(-4).keys(TAKES_FROM_COUNTED).flags(&[WRITE]).acl(ZSET),
    Command::new("zmscore", zmscore).arity(-3).member(2).keys(READS).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zpopmax", pop::zpopmax)
        .arity(-2)
        .changing(pop::HIGHEST)
        .keys(TAKES)
        .flags(&[WRITE, FAST])
        .acl(ZSET),
    Command::new("zpopmin", pop::zpopmin)
        .arity(-2)
        .changing(pop::LOWEST)
        .keys(TAKES)
        .flags(&[WRITE, FAST])
        .acl(ZSET),
    Command::new("zrandmember", random::zrandmember)
        .arity(-2)
        .keys(READS)
        .flags(&[READONLY])
        .acl(ZSET)
        .tips(ANY_OUTPUT),
    Command::new("zrange", range::zrange).arity(-4).keys(READS).flags(&[READONLY]).acl(ZSET),
    Command::new("zrangebylex", range::zrangebylex).arity(-4).keys(READS).flags(&[READONLY]).acl(ZSET),
    Command::new("zrangebyscore", range::zrangebyscore).arity(-4).keys(READS).flags(&[READONLY]).acl(ZSET),
    Command::new("zrangestore", range::zrangestore)
        .arity(-5)
        .keys(&[at(1, &[OW, UPDATE]), at(2, &[RO, ACCESS])])
        .flags(&[WRITE, DENYOOM])
        .acl(ZSET),
    Command::new("zrank", zrank).arity(-3).member(2).keys(READS).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zrem", zrem)
        .arity(-3)
        .changing(Changes::Named)
        .member(2)
        .keys(DELETES)
        .flags(&[WRITE, FAST])
        .acl(ZSET),
    Command::new("zremrangebylex", range::zremrangebylex)
        .arity(4)
        .changing(range::IN_LEX_RANGE)
        .keys(DELETES)
        .flags(&[WRITE])
        .acl(ZSET),
    Command::new("zremrangebyrank", range::zremrangebyrank)
        .arity(4)
        .changing(range::IN_RANKS)
        .keys(DELETES)
        .flags(&[WRITE])
        .acl(ZSET),
    Command::new("zremrangebyscore", range::zremrangebyscore)
        .arity(4)
        .changing(range::IN_SCORES)
        .keys(DELETES)
        .flags(&[WRITE])
        .acl(ZSET),
    Command::new("zrevrange", range::zrevrange).arity(-4).keys(READS).flags(&[READONLY]).acl(ZSET),
    Command::new("zrevrangebylex", range::zrevrangebylex).arity(-4).keys(READS).flags(&[READONLY]).acl(ZSET),
    Command::new("zrevrangebyscore", range::zrevrangebyscore)
        .arity(-4)
        .keys(READS)
        .flags(&[READONLY])
        .acl(ZSET),
    Command::new("zrevrank", zrevrank).arity(-3).member(2).keys(READS).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zscan", zscan).arity(-3).keys(READS).flags(&[READONLY]).acl(ZSET).tips(ANY_OUTPUT),
    Command::new("zscore", zscore).arity(3).member(2).keys(READS).flags(&[READONLY, FAST]).acl(ZSET),
    Command::new("zunion", algebra::zunion).arity(-3).keys(READS_COUNTED).flags(&[READONLY]).acl(ZSET),
    Command::new("zunionstore", algebra::zunionstore)
        .arity(-4)
        .keys(STORES_COUNTED)
        .flags(&[WRITE, DENYOOM])
        .acl(ZSET),
];

/// `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]`. The reply is the number of new members;
/// with CH also of changed ones; with INCR it is the new score.
fn zadd(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    add(cx, args, reply, false)
}

/// ZINCRBY key increment member. The reply is the new score.
fn zincrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    // As in Redis, an increment that looks like an option of ZADD is read as one. Then an argument is missing, which
    // is a syntax error.
    add(cx, args, reply, true)
}

fn add(cx: &mut Exec, args: Args, reply: &mut Reply, mut increment: bool) -> Outcome {
    let mut conditions = Conditions::default();
    let mut says_changes = false;
    let mut first = 2;
    while let Some(option) = args.try_get(first) {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        match option {
            _ if is(b"nx") => conditions.only_new = true,
            _ if is(b"xx") => conditions.only_existing = true,
            _ if is(b"gt") => conditions.only_greater = true,
            _ if is(b"lt") => conditions.only_less = true,
            _ if is(b"ch") => says_changes = true,
            _ if is(b"incr") => increment = true,
            _ => break,
        }
        first += 1;
    }
    let count = (args.len() - first) / 2;
    if count == 0 || !(args.len() - first).is_multiple_of(2) {
        return Err(CommandError::Syntax);
    }
    let Conditions { only_new, only_existing, only_greater, only_less } = conditions;
    if only_new && only_existing {
        return Err(CommandError::nx_and_xx());
    }
    if only_greater && only_less || only_new && (only_greater || only_less) {
        return Err(CommandError::gt_lt_and_nx());
    }
    if increment && count > 1 {
        return Err(CommandError::incr_of_several());
    }
    // All scores are checked before the key is looked up. The first is kept, so that the usual single score is parsed
    // only once.
    let score_of = |i: usize| parse_score(args.get(first + 2 * i)).ok_or(CommandError::NotFloat);
    let first_score = score_of(0)?;
    (1..count).try_for_each(|i| score_of(i).map(drop))?;

    let key = cx.key(args, 1);
    let limits = &cx.limits.sorted_set;
    let mut set = cx.keys.edit::<SortedSet>(&key)?;
    if !set.was_there() {
        if !only_existing {
            *set = SortedSet::for_members(args.get(first + 1), count, limits);
        }
    } else if count > limits.listpack_entries && matches!(set.as_ref(), SortedSetRef::Listpack(_)) {
        set.prepare_for(count, limits);
    }
    let (mut added, mut updated, mut last) = (0, 0, Added::Refused);
    for i in 0..count {
        let (member, score) = (args.get(first + 1 + 2 * i), if i == 0 { first_score } else { score_of(i)? });
        let mut done = Ok(last);
        set.change_if(|set| {
            done = match increment {
                true => set.increment(member, score, conditions, limits),
                false => set.add(member, score, conditions, limits),
            };
            matches!(done, Ok(Added::New(_) | Added::Updated(_)))
        });
        last = done.map_err(|_| CommandError::not_a_number())?;
        added += u64::from(matches!(last, Added::New(_)));
        updated += u64::from(matches!(last, Added::Updated(_)));
    }
    set.store();
    cx.changed(key, if increment { Event::ZINCR } else { Event::ZADD }, added + updated);
    match (increment, last.score()) {
        (true, Some(score)) => write_double(reply, score),
        (true, None) => reply.null(),
        (false, _) if says_changes => reply.integer((added + updated) as i64),
        (false, _) => reply.integer(added as i64),
    }
    Ok(())
}

/// ZREM key member [member ...]. The reply is the number of removed members.
fn zrem(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let members = args.from(2);
    let mut set = cx.keys.edit::<SortedSet>(&key)?;
    let mut removed = 0;
    set.change_if(|set| {
        for member in members.iter() {
            removed += u64::from(set.remove(member).is_some());
            if set.is_empty() {
                break;
            }
        }
        removed > 0
    });
    let is_gone = set.store() == Stored::Removed;
    cx.shrunk(key, Event::ZREM, removed, is_gone);
    reply.integer(removed as i64);
    Ok(())
}

/// ZCARD key
fn zcard(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    reply.integer(cx.keys.length(&key, ValueType::SortedSet)? as i64);
    Ok(())
}

/// ZSCORE key member
fn zscore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let set = cx.keys.read::<SortedSetRef>(&key)?;
    write_score_of(reply, set, args.get(2));
    Ok(())
}

/// ZMSCORE key member [member ...]
fn zmscore(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let set = cx.keys.read::<SortedSetRef>(&key)?;
    let members = args.from(2);
    reply.array(members.len());
    members.iter().for_each(|member| write_score_of(reply, set, member));
    Ok(())
}

fn write_score_of(reply: &mut Reply, set: Option<SortedSetRef>, member: &[u8]) {
    match set.and_then(|set| set.score(member)) {
        Some(score) => write_double(reply, score),
        None => reply.null(),
    }
}

/// `ZRANK key member [WITHSCORE]`
fn zrank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    rank(cx, args, reply, "zrank", |rank, _| rank)
}

/// `ZREVRANK key member [WITHSCORE]`
fn zrevrank(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    rank(cx, args, reply, "zrevrank", |rank, len| len - 1 - rank)
}

fn rank(
    cx: &mut Exec,
    args: Args,
    reply: &mut Reply,
    name: &'static str,
    counted: fn(usize, usize) -> usize,
) -> Outcome {
    if args.len() > 4 {
        return Err(CommandError::WrongArity(name));
    }
    let with_score = args.len() == 4;
    if with_score && !args.get(3).eq_ignore_ascii_case(b"withscore") {
        return Err(CommandError::Syntax);
    }
    let key = cx.key(args, 1);
    let set = cx.keys.read::<SortedSetRef>(&key)?;
    match set.and_then(|set| Some((set.rank(args.get(2))?, set.len()))) {
        Some(((rank, score), len)) => {
            if with_score {
                reply.array(2);
            }
            reply.integer(counted(rank, len) as i64);
            if with_score {
                write_double(reply, score);
            }
        }
        None if with_score => reply.null_array(),
        None => reply.null(),
    }
    Ok(())
}

/// `ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES]`
fn zscan(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (cursor, mut page) = collection::begin(cx, args)?;
    let key = cx.key(args, 1);
    let Some(set) = cx.keys.read::<SortedSetRef>(&key)? else {
        page.answer(0, reply);
        return Ok(());
    };
    let options = Options::read(args, Some(b"noscores"))?;
    // Redis replies with the text in a listpack, but prints the scores of a skiplist in another format.
    let write: fn(f64, &mut Vec<u8>) = match set {
        SortedSetRef::Listpack(_) => format_score,
        SortedSetRef::Flat(_) | SortedSetRef::Large(_) => format_17_digits,
    };
    let mut text = Vec::new();
    let next = set.scan(cursor, options.count, &mut |item, score| {
        item.with_bytes(|member| {
            if options.wants(member) {
                page.push(member);
                if options.values {
                    text.clear();
                    write(score, &mut text);
                    page.push(&text);
                }
            }
        })
    });
    page.answer(next, reply);
    Ok(())
}

/// Appends what C's `%.17g` prints: up to 17 significant digits, without zeros at the end.
fn format_17_digits(score: f64, into: &mut Vec<u8>) {
    if score == 0.0 || !score.is_finite() {
        return format_score(score, into);
    }
    let text = format!("{:.16e}", score.abs());
    let (digits, exponent) = text.split_once('e').expect("written so");
    let exponent: i32 = exponent.parse().expect("written so");
    let digits: Vec<u8> = digits.bytes().filter(u8::is_ascii_digit).collect();
    let count = digits.iter().rposition(|&digit| digit != b'0').map_or(1, |last| last + 1);
    let digits = &digits[..count];
    if score < 0.0 {
        into.push(b'-');
    }
    // `whole` is the number of digits before the point.
    let whole = match exponent {
        -4..=-1 => {
            into.extend_from_slice(&b"0.000"[..1 + exponent.unsigned_abs() as usize]);
            into.extend_from_slice(digits);
            return;
        }
        0..=16 => exponent as usize + 1,
        _ => 1,
    };
    into.extend_from_slice(&digits[..whole.min(count)]);
    if whole < count {
        into.push(b'.');
        into.extend_from_slice(&digits[whole..]);
    }
    into.extend(std::iter::repeat_n(b'0', whole.saturating_sub(count)));
    if !(-4..=16).contains(&exponent) {
        let sign = if exponent < 0 { '-' } else { '+' };
        write!(into, "e{sign}{:02}", exponent.abs()).expect("a Vec takes all");
    }
}

/// Begins the array of members in a reply (rule 2).
fn begin(reply: &mut Reply, members: usize, with_scores: bool) {
    reply.array(if with_scores && !reply.is_resp3() { 2 * members } else { members });
}

/// Writes one member of such an array.
fn write_element(reply: &mut Reply, (member, score): (Item, f64), with_scores: bool) {
    if with_scores && reply.is_resp3() {
        reply.array(2);
    }
    write_member(reply, member);
    if with_scores {
        write_double(reply, score);
    }
}

fn write_member(reply: &mut Reply, member: Item) {
    match member {
        Item::Int(number) => reply.bulk_integer(number),
        Item::Str(member) => reply.bulk(member),
    }
}

/// Makes a sorted set of elements whose members all differ. A set that will be large is large from the beginning,
/// because a listpack would lose the sign of a zero.
fn gather<'a>(
    elements: impl ExactSizeIterator<Item = (Item<'a>, f64)> + Clone,
    limits: &Limits,
) -> SortedSet {
    let Some((longest, _)) = elements.clone().max_by_key(|(member, _)| member.len()) else {
        return SortedSet::new();
    };
    let mut set = longest.with_bytes(|member| SortedSet::for_members(member, elements.len(), limits));
    for (member, score) in elements {
        member.with_bytes(|member| set.add(member, score, Conditions::default(), limits)).expect("no NaN");
    }
    set
}

/// Logs a result that is about to be stored under a key, for commands that not every replica knows.
pub(crate) fn log_result(cx: &mut Exec, key: Key, result: SortedSetRef) {
    /// The members of one ZADD. A replica holds all arguments of a command at once.
    const TOGETHER: usize = 128;
    if !cx.effects.wanted {
        return;
    }
    if cx.keys.peek(&key).is_some() {
        cx.log(&[Removal::Implied.command(cx.config), key.bytes]);
    }
    let mut elements = result.iter().peekable();
    while elements.peek().is_some() {
        let mut texts: Vec<Cow<[u8]>> = vec![b"ZADD".into(), key.bytes.into()];
        for (member, score) in elements.by_ref().take(TOGETHER) {
            let mut text = Vec::new();
            format_score(score, &mut text);
            texts.extend([text.into(), member.to_bytes()]);
        }
        cx.log(&texts.iter().map(AsRef::as_ref).collect::<Vec<_>>());
    }
}

/// Stores the result under the first key, in place of whatever it held, and replies with the number of members. An
/// empty result removes the key.
fn store_result(cx: &mut Exec, args: Args, event: Event, result: SortedSet, reply: &mut Reply) -> Outcome {
    let key = cx.key(args, 1);
    let len = result.len();
    if len > 0 {
        cx.overwrite(key, OwnedValue::of(result).into_new(&mut Vec::new()), ExpiryChange::Clear, event, 1);
    } else {
        cx.remove(key, Removal::Deleted);
    }
    reply.integer(len as i64);
    Ok(())
}
