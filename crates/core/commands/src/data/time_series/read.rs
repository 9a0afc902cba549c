//! The commands that read the samples of keys that they name: TS.GET, TS.RANGE, TS.NRANGE and TS.READ.

use super::access::{existing, foresee, natural};
use super::request::Request;
use super::{Outcome, links};
use crate::framework::Exec;
use crate::framework::blocking::{Timeout, Wait, until_of_milliseconds};
use crate::framework::further::Outlook;
use crate::framework::words::is;
use keyspace::ValueType;
use resp::{Args, Reply};
use state::error::CommandError;
use state::searches::Held;
use state::searches::series::{RESULT_BYTES, RowWriter, Rows, fit};
use timeseries::{Range, Sample, Series};

/// The most keys of TS.NRANGE.
const MOST_KEYS: u64 = 1_024;
/// The most values in its reply. A row has one for each key and aggregator, also where a series has no sample.
const MOST_VALUES: usize = 10_000_000;

fn name_sources(
    outlook: Outlook<'_>,
    args: Args<'_>,
    keys: std::ops::Range<usize>,
    each: &mut dyn FnMut(&[u8]),
) {
    if args.iter().skip(keys.end).any(|word| is(word, "LATEST")) {
        keys.filter_map(|at| foresee(outlook, args.get(at))?.source()).for_each(each);
    }
}

/// Names the source that LATEST reads.
pub(super) fn further(outlook: Outlook<'_>, args: Args<'_>, each: &mut dyn FnMut(&[u8])) {
    name_sources(outlook, args, 1..2, each);
}

/// Does the same for TS.NRANGE.
pub(super) fn further_of_several(outlook: Outlook<'_>, args: Args<'_>, each: &mut dyn FnMut(&[u8])) {
    name_sources(outlook, args, keys_of(args).unwrap_or_default(), each);
}

fn keys_of(args: Args<'_>) -> Outcome<std::ops::Range<usize>> {
    let count = natural(args.get(1)).filter(|count| (1..=MOST_KEYS).contains(count));
    let count = count
        .ok_or_else(|| CommandError::of_series(&format!("numkeys must be from 1 to {MOST_KEYS}")))?
        as usize;
    (count <= args.len() - 4).then(|| 2..2 + count).ok_or_else(CommandError::more_keys_than_arguments)
}

/// Returns the series under an argument, and its open bucket if that is wanted.
fn series_at<'a>(
    cx: &'a mut Exec,
    args: Args,
    at: usize,
    wants_latest: bool,
) -> Outcome<(&'a Series, Option<Sample>)> {
    let key = cx.key(args, at);
    if !wants_latest {
        return Ok((existing(cx.keys.find(&key))?, None));
    }
    existing(cx.keys.find(&key))?;
    Ok((existing(cx.keys.peek(&key))?, links::latest(&cx.keys, key.bytes)))
}

/// Writes the rows of a series, unless they take more than `most` bytes.
fn write_range(
    range: &Range,
    (series, latest): (&Series, Option<Sample>),
    most: usize,
    reply: &mut Reply,
) -> Outcome {
    let (before, end, mut writer, mut fits) = (reply.mark(), reply.len() + most, RowWriter::default(), true);
    let rows = reply.begin_array();
    let count = range.run_while(series, latest, &mut |time, values| {
        writer.write(time, values, reply);
        fits = reply.len() <= end && RowWriter::make_room(1 + values.len(), reply);
        fits
    });
    reply.end_array(rows, count.unwrap_or(0));
    if count.is_err() || !fits {
        reply.discard_from(before);
    }
    count?;
    fits.then_some(()).ok_or_else(CommandError::series_result_too_large)
}

/// `TS.GET key [LATEST]`
pub(super) fn get(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let wants_latest = args.len() == 3 && is(args.get(2), "LATEST");
    if args.len() > 2 && !wants_latest {
        return Err(CommandError::WrongArity("ts.get"));
    }
    let (series, latest) = series_at(cx, args, 1, wants_latest)?;
    match series.last_with(latest) {
        Some(last) => RowWriter::default().write(last.time, &[last.value], reply),
        None => reply.array(0),
    }
    Ok(())
}

/// TS.RANGE and TS.REVRANGE key fromTimestamp toTimestamp [option ...]
pub(super) fn range(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let request = Request::read(args, 2, 1)?;
    let most = cx.facts.node.scale.of(RESULT_BYTES);
    write_range(&request.ranges[0], series_at(cx, args, 1, request.wants_latest)?, most, reply)
}

/// TS.NRANGE and TS.NREVRANGE numkeys key [key ...] fromTimestamp toTimestamp [option ...]
pub(super) fn nrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let keys = keys_of(args)?;
    let Request { mut ranges, wants_latest, .. } = Request::read(args, keys.end, keys.len())?;
    let width: usize = ranges.iter().map(Range::width).sum();
    let most_rows = MOST_VALUES / width;
    ranges.iter_mut().for_each(|range| range.count = range.count.min(most_rows + 1));
    let (mut columns, mut held, mut bytes) = (Vec::new(), Held::default(), 0);
    for (at, range) in keys.zip(&ranges) {
        let budget = std::sync::Arc::clone(&cx.facts.node.budget);
        let (series, latest) = series_at(cx, args, at, wants_latest)?;
        let rows = Rows::of(range, series, latest, &mut |more| fit(&mut held, &budget, bytes + more))?;
        if rows.len() > most_rows {
            return Err(too_many_values());
        }
        bytes += rows.memory();
        columns.push(rows);
    }
    let mut columns: Vec<_> =
        columns.iter().zip(&ranges).map(|(rows, range)| (rows.iter().peekable(), range.width())).collect();
    let (before, rows, mut count, mut writer) = (reply.mark(), reply.begin_array(), 0, RowWriter::default());
    while count < ranges[0].count {
        let times = columns.iter_mut().filter_map(|(rows, _)| Some(rows.peek()?.0));
        let Some(time) = (if ranges[0].is_reverse { times.max() } else { times.min() }) else { break };
        if count == most_rows || !RowWriter::make_room(1 + width, reply) {
            reply.end_array(rows, count);
            reply.discard_from(before);
            return Err(if count == most_rows {
                too_many_values()
            } else {
                CommandError::series_result_too_large()
            });
        }
        if RowWriter::begin(2, time, reply) {
            reply.array(width);
        }
        for (rows, width) in &mut columns {
            let values = rows.next_if(|row| row.0 == time).map_or(&[][..], |row| row.1);
            (0..*width).for_each(|at| writer.write_value(values.get(at).copied().unwrap_or(f64::NAN), reply));
        }
        count += 1;
    }
    reply.end_array(rows, count);
    Ok(())
}

fn too_many_values() -> CommandError {
    CommandError::of_series(&format!(
        "the reply would have more than {MOST_VALUES} values; use COUNT or a shorter range"
    ))
}

/// The option BLOCK of TS.READ.
struct Block {
    /// The index of its timeout among the arguments.
    at: usize,
    until_ms: Option<u64>,
    least: usize,
}

/// Returns the options BLOCK and MAX_COUNT. A command that runs again has `@` and its deadline in place of its timeout.
fn read_options(args: Args<'_>, now_ms: u64) -> Outcome<(Option<Block>, usize)> {
    let (mut block, mut most, mut at) = (None, usize::MAX, 3);
    let count = |at| natural(args.get(at)).filter(|&count| count > 0).ok_or(CommandError::NotInteger);
    while let Some(option) = args.try_get(at) {
        if is(option, "BLOCK") && at + 2 < args.len() {
            let until_ms = match args.get(at + 1).strip_prefix(b"@").and_then(natural) {
                None => until_of_milliseconds(args.get(at + 1), now_ms)?,
                deadline => deadline,
            };
            block = Some(Block { at: at + 1, until_ms, least: count(at + 2)? as usize });
            at += 3;
        } else if is(option, "MAX_COUNT") && at + 1 < args.len() {
            most = count(at + 1)? as usize;
            at += 2;
        } else {
            return Err(CommandError::WrongArity("ts.read"));
        }
    }
    match &block {
        Some(block) if block.least > most => {
            Err(CommandError::of_series("min_count must not be greater than max_count"))
        }
        _ => Ok((block, most)),
    }
}

/// TS.READ key timestamp [BLOCK milliseconds min_count] [MAX_COUNT max_count]
pub(super) fn read(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, now_ms) = (cx.key(args, 1), cx.now.unix_ms());
    let (block, count) = read_options(args, now_ms)?;
    let most = cx.facts.node.scale.of(RESULT_BYTES);
    let may_wait = !cx.session.in_exec && !cx.session.in_script;
    let series = cx.keys.find(&key).map(|entry| existing(Some(entry))).transpose()?;
    let last = series.and_then(Series::last);
    // A command that runs again has `=` before its time if the key was there.
    let (was_there, time) = args.get(2).strip_prefix(b"=").map_or((false, args.get(2)), |time| (true, time));
    let from = match time {
        b"-" => 0,
        b"+" => last.map_or(0, |last| last.time),
        b"$" => last.map_or(0, |last| last.time + 1),
        time => natural(time).ok_or_else(|| CommandError::of_series("invalid timestamp"))?,
    };
    let range = Range { from, count, ..Range::ALL };
    let waits = |block: &Block| {
        let is_over =
            block.until_ms.is_some_and(|until_ms| until_ms <= now_ms) || was_there && series.is_none();
        may_wait && !is_over && !series.is_some_and(|series| range.has_samples(series, block.least))
    };
    let Some(Block { at, until_ms, .. }) = block.filter(waits) else {
        match series {
            Some(series) => write_range(&range, (series, None), most, reply)?,
            None => reply.array(0),
        }
        return Ok(());
    };
    let mut replaced =
        vec![(2, format!("{}{}", if series.is_some() { "=" } else { "" }, from.min(range.to)).into_bytes())];
    replaced.extend(until_ms.map(|until_ms| (at, format!("@{until_ms}").into_bytes())));
    // At its timeout, the command answers with the samples that are there. So it runs again then.
    cx.wait(Wait {
        keys: vec![key.bytes.to_vec()],
        wants: ValueType::Extension,
        on_deletion: true,
        group: None,
        until_ms: None,
        timeout: Timeout::Milliseconds(at),
        retry_ms: until_ms,
        replaced,
    });
    Ok(())
}
