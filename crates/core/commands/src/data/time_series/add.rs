//! The commands that change samples: TS.ADD, TS.MADD, TS.INCRBY, TS.DECRBY and TS.DEL.

use super::access::{existing, finite, foresee, natural, series_of};
use super::create::{Named, defaults, make};
use super::links::{self, NO_COMPACTION};
use super::{Outcome, request};
use crate::framework::further::Outlook;
use crate::framework::patch::Call;
use crate::framework::words::is;
use crate::framework::{Event, Exec};
use datatypes::Decimal;
use datatypes::extension::{Undo, Value};
use datatypes::sorted_set::parse_score;
use keyspace::Key;
use resp::{Args, Reply, parse_integer};
use state::error::CommandError;
use timeseries::{Added, Policy, Sample, Series};

fn read_time(text: &[u8], now_ms: u64) -> Outcome<u64> {
    match text {
        b"*" => Ok(now_ms),
        _ => natural(text).ok_or_else(|| match parse_integer(text) {
            Some(_) => CommandError::of_series("invalid timestamp, must be a nonnegative integer"),
            None => CommandError::of_series("invalid timestamp"),
        }),
    }
}

/// A compaction may have an infinite value, so a primary or the AOF may send one.
fn read_sample(cx: &Exec<'_>, args: Args<'_>, at: usize) -> Outcome<Sample> {
    let (text, now_ms) = (args.get(at + 1), cx.now.unix_ms());
    let number = parse_score(text).filter(|number| number.is_finite() || cx.session.stream.is_some());
    let value = number.or_else(|| is(text.strip_prefix(b"-").unwrap_or(text), "NAN").then_some(f64::NAN));
    let value = value.ok_or_else(|| CommandError::of_series("invalid value"))?;
    Ok(Sample { time: read_time(args.get(at), now_ms)?, value })
}

/// Returns the time of the sample of TS.ADD, TS.INCRBY or TS.DECRBY. `last` is that of the series.
fn time_of(args: Args<'_>, now_ms: u64, last: Option<Sample>) -> Outcome<u64> {
    match is(args.get(0), "TS.ADD") {
        true => read_time(args.get(2), now_ms),
        false => time_of_increment(Named::read(args, 3)?.time, now_ms, last),
    }
}

/// A counter goes on at the time of its last sample while the clock is behind that, as after a failover.
fn time_of_increment(named: Option<&[u8]>, now_ms: u64, last: Option<Sample>) -> Outcome<u64> {
    read_time(named.unwrap_or(b"*"), last.map_or(now_ms, |last| last.time.max(now_ms)))
}

/// Names the destinations that TS.ADD, TS.INCRBY or TS.DECRBY may create or change.
pub(super) fn further_of_one(outlook: Outlook<'_>, args: Args<'_>, each: &mut dyn FnMut(&[u8])) {
    let (key, now_ms) = (args.get(1), outlook.now_ms);
    let entry = outlook.keyspace.find(outlook.db, outlook.keyspace.locate(key), key);
    if entry.is_none_or(|entry| entry.expiry().is_some_and(|at| at <= now_ms)) {
        outlook.config.series_compactions().iter().for_each(|rule| each(&links::destination_of(key, rule)));
    }
    let Some(series) = entry.and_then(series_of).filter(|series| !series.rules().is_empty()) else { return };
    if time_of(args, now_ms, series.last()).is_ok_and(|time| series.may_compact(time, true)) {
        series.rules().iter().for_each(|rule| each(&rule.destination));
    }
}

/// Names the destinations that TS.MADD may change.
pub(super) fn further_of_many(outlook: Outlook<'_>, args: Args<'_>, each: &mut dyn FnMut(&[u8])) {
    let mut named = std::collections::BTreeSet::new();
    for at in (1..args.len() - 1).step_by(3) {
        let Some(series) = foresee(outlook, args.get(at)) else { continue };
        let time = read_time(args.get(at + 1), outlook.now_ms);
        if time.is_ok_and(|time| series.may_compact(time, false)) && named.insert(args.get(at)) {
            series.rules().iter().for_each(|rule| each(&rule.destination));
        }
    }
}

/// Keeps what undoes TS.ADD, TS.INCRBY or TS.DECRBY.
pub(super) fn before_adding(value: &dyn Value, call: &Call<'_>) -> Option<Box<dyn Undo>> {
    let series: &Series = value.downcast()?;
    Some(series.undo_of_add(time_of(call.args, call.now_ms, series.last()).ok()?))
}

/// A sample that is to be added.
#[derive(Clone, Copy)]
struct Addition {
    sample: Sample,
    on_duplicate: Option<Policy>,
    event: Event,
    /// Whether the command has [`NO_COMPACTION`].
    leaves_destinations: bool,
}

/// What has become of a sample, by which policy, and whether that has concerned a destination.
#[derive(Clone, Copy)]
struct Done {
    added: Added,
    policy: Policy,
    has_compacted: bool,
}

/// Logs a command. If it has changed destinations, these changes stand before it.
fn log<'a>(cx: &mut Exec, words: impl IntoIterator<Item = &'a [u8]>, has_compacted: bool) {
    if cx.effects.wanted {
        let words = words.into_iter().chain(has_compacted.then_some(NO_COMPACTION.as_bytes()));
        cx.log(&smallvec::SmallVec::<&[u8], 8>::from_iter(words));
    }
}

/// Adds a sample, and does the compactions. Returns `None` if there is no key.
#[inline]
fn add_to(cx: &mut Exec, key: Key, addition: Addition) -> Outcome<Option<Done>> {
    let Addition { sample, on_duplicate, event, leaves_destinations } = addition;
    links::check_destinations(cx, &key, |series| {
        !leaves_destinations && series.may_compact(sample.time, true)
    })?;
    let (config, mut compacted) = (cx.config, Vec::new());
    let added = links::change_samples(cx, &key, leaves_destinations, |series, if_lost| {
        let policy = on_duplicate
            .or(series.options().policy)
            .or_else(|| defaults(config).policy)
            .unwrap_or(Policy::Block);
        let added = series.add_or(if_lost, sample, policy, &mut compacted)?;
        Ok((
            Done { added, policy, has_compacted: !compacted.is_empty() },
            !matches!(added, Added::Ignored(_)),
        ))
    });
    let added = added.map_err(|error| match error {
        CommandError::WrongType => CommandError::of_series("the key is not a TSDB key"),
        other => other,
    })?;
    if !leaves_destinations {
        links::compact(cx, &key, compacted);
    }
    if matches!(added, Some(Done { added: Added::Last | Added::Late, .. })) {
        cx.changed(key, event, 1);
    }
    Ok(added)
}

/// Does the same, and first creates a series that is not there.
#[inline]
fn add_or_create(cx: &mut Exec, key: Key, named: &Named, addition: Addition) -> Outcome<Done> {
    if let Some(added) = add_to(cx, key, addition)? {
        return Ok(added);
    }
    let (options, rules) = (named.over(defaults(cx.config)), links::rules_of_policy(cx, &key, named)?);
    make(cx, key, options, named.labels());
    links::follow_policy(cx, key, rules, named);
    Ok(add_to(cx, key, addition)?.expect("it was made"))
}

/// Logs a sample whose arguments are known, unless it is ignored. Returns the time of the reply.
fn log_sample(cx: &mut Exec, key: Key, (time, value): (u64, &[u8]), done: Done) -> i64 {
    let text = Decimal::new(time as i64);
    let words =
        [b"TS.ADD", key.bytes, text.as_bytes(), value, b"ON_DUPLICATE", done.policy.name().as_bytes()];
    match done.added {
        Added::Ignored(last) => return last as i64,
        Added::Last => log(cx, words.into_iter().take(4), done.has_compacted),
        Added::Late => log(cx, words, done.has_compacted),
    }
    time as i64
}

/// TS.ADD key timestamp value [ON_DUPLICATE policy], and the options of TS.CREATE.
pub(super) fn add(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (sample, named, key) = (read_sample(cx, args, 2)?, Named::read(args, 4)?, cx.key(args, 1));
    let Named { on_duplicate, leaves_destinations, .. } = named;
    let addition = Addition { sample, on_duplicate, event: Event::TS_ADD, leaves_destinations };
    let added = add_or_create(cx, key, &named, addition)?;
    reply.integer(log_sample(cx, key, (sample.time, args.get(3)), added));
    Ok(())
}

/// TS.MADD key timestamp value [key timestamp value ...]. Each sample has its own reply, which may be an error.
pub(super) fn madd(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if args.len() % 3 != 1 {
        return Err(CommandError::WrongArity("ts.madd"));
    }
    reply.array(args.len() / 3);
    for at in (1..args.len()).step_by(3) {
        let key = cx.key(args, at);
        let time = read_sample(cx, args, at + 1).and_then(|sample| {
            let addition =
                Addition { sample, on_duplicate: None, event: Event::TS_ADD, leaves_destinations: false };
            let added = add_to(cx, key, addition)?;
            let added = added.ok_or_else(|| CommandError::of_series("the key is not a TSDB key"))?;
            Ok(log_sample(cx, key, (sample.time, args.get(at + 2)), added))
        });
        match time {
            Ok(time) => reply.integer(time),
            Err(error) => reply.error_bytes(&error.text()),
        }
    }
    Ok(())
}

/// TS.INCRBY key addend [TIMESTAMP timestamp], and the options of TS.CREATE.
pub(super) fn incrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    increment(cx, args, (1.0, Event::TS_INCRBY), reply)
}

/// TS.DECRBY key subtrahend [TIMESTAMP timestamp], and the options of TS.CREATE.
pub(super) fn decrby(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    increment(cx, args, (-1.0, Event::TS_DECRBY), reply)
}

fn increment(cx: &mut Exec, args: Args, (sign, event): (f64, Event), reply: &mut Reply) -> Outcome {
    let by = finite(args.get(2)).ok_or_else(|| CommandError::of_series("invalid increase/decrease value"))?;
    let (named, key) = (Named::read(args, 3)?, cx.key(args, 1));
    let last =
        cx.keys.find_for_write(&key).map(|entry| existing(Some(entry))).transpose()?.and_then(Series::last);
    let time = time_of_increment(named.time, cx.now.unix_ms(), last)?;
    if last.is_some_and(|last| time < last.time) {
        return Err(CommandError::of_series(
            "timestamp must be equal to or higher than the maximum existing timestamp",
        ));
    }
    let value = last.map_or(0.0, |last| last.value) + sign * by;
    if !value.is_finite() {
        return Err(CommandError::of_series("the result would be NaN or infinite"));
    }
    let (sample, leaves_destinations) = (Sample { time, value }, named.leaves_destinations);
    let addition = Addition { sample, on_duplicate: Some(Policy::Last), event, leaves_destinations };
    let done = add_or_create(cx, key, &named, addition)?;
    if let Added::Ignored(last) = done.added {
        reply.integer(last as i64);
        return Ok(());
    }
    let text = Decimal::new(time as i64);
    log(cx, [args.get(0), key.bytes, args.get(2), b"TIMESTAMP", text.as_bytes()], done.has_compacted);
    reply.integer(time as i64);
    Ok(())
}

/// TS.DEL key fromTimestamp toTimestamp
pub(super) fn del(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let ((from, to), key, mut compacted) =
        (request::span(args.get(2), args.get(3))?, cx.key(args, 1), Vec::new());
    let leaves_destinations = args.len() == 5 && is(args.get(4), NO_COMPACTION);
    if args.len() > 4 && !leaves_destinations {
        return Err(CommandError::WrongArity("ts.del"));
    }
    links::check_destinations(cx, &key, |_| !leaves_destinations)?;
    let count = links::change_samples(cx, &key, leaves_destinations, |series, if_lost| {
        series.delete_or(if_lost, (from, to), &mut compacted).map(|count| (count, count > 0))
    })?;
    let count = count.ok_or_else(CommandError::no_series)?;
    if !leaves_destinations && !compacted.is_empty() {
        links::compact(cx, &key, compacted);
        log(cx, args.iter(), true);
    }
    cx.changed(key, Event::TS_DEL, count);
    reply.integer(count as i64);
    Ok(())
}
