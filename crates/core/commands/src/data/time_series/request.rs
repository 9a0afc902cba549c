//! The arguments of the commands that read a span of time, or choose series by their labels.

use super::Outcome;
use super::access::{natural, unparsed};
use crate::framework::words::is;
use datatypes::sorted_set::parse_score;
use resp::Args;
use state::error::CommandError;
use state::searches::series::{Selection, Shown, Wanted};
use timeseries::{Aggregation, Aggregator, Buckets, Filter, LATEST_TIME, Range, Reducer, Stamp};

/// The most aggregators of one series, and the most words of a filter or a list of labels.
const MOST_AGGREGATORS: usize = 16;
const MOST_WORDS: usize = 1_024;

/// The options that end a list of words.
const OPTIONS: [&str; 13] = [
    "LATEST",
    "FILTER_BY_TS",
    "FILTER_BY_VALUE",
    "COUNT",
    "ALIGN",
    "AGGREGATION",
    "BUCKETTIMESTAMP",
    "EMPTY",
    "WITHLABELS",
    "SELECTED_LABELS",
    "FILTER",
    "GROUPBY",
    "EXCLUDEEMPTY",
];

fn refuse<T>(text: &str) -> Outcome<T> {
    Err(CommandError::of_series(text))
}

/// Reads the first and the last time of a span.
pub(super) fn span(from: &[u8], to: &[u8]) -> Outcome<(u64, u64)> {
    let from = if from == b"-" { Some(0) } else { natural(from) };
    let to = if to == b"+" { Some(LATEST_TIME) } else { natural(to) };
    Ok((
        from.map_or_else(|| refuse("wrong fromTimestamp"), Ok)?,
        to.map_or_else(|| refuse("wrong toTimestamp"), Ok)?,
    ))
}

pub(super) fn aggregator(name: &[u8]) -> Outcome<Aggregator> {
    Aggregator::named(name).map_or_else(|| refuse("Unknown aggregation type"), Ok)
}

/// Reads the length of a bucket.
pub(super) fn duration(text: Option<&[u8]>) -> Outcome<u64> {
    match text.and_then(resp::parse_integer).ok_or_else(|| unparsed("AGGREGATION"))? {
        ..=0 => refuse("bucketDuration must be greater than zero"),
        duration => Ok(duration as u64),
    }
}

/// The arguments that are not read yet.
struct Words<'a> {
    args: Args<'a>,
    at: usize,
}

impl<'a> Words<'a> {
    fn next(&mut self) -> Option<&'a [u8]> {
        self.next_if(|_| true)
    }

    fn next_if(&mut self, fits: impl Fn(&[u8]) -> bool) -> Option<&'a [u8]> {
        self.args.try_get(self.at).filter(|word| fits(word)).inspect(|_| self.at += 1)
    }

    /// Takes the words up to the next option.
    fn list(&mut self) -> Outcome<Vec<&'a [u8]>> {
        let is_simple = |word: &[u8]| !OPTIONS.iter().any(|option| is(word, option));
        let words: Vec<&[u8]> = std::iter::from_fn(|| self.next_if(is_simple)).take(MOST_WORDS + 1).collect();
        match words.len() {
            0..=MOST_WORDS => Ok(words),
            _ => refuse(&format!("a list has at most {MOST_WORDS} labels or expressions")),
        }
    }
}

/// The options of a command that reads samples.
pub(super) struct Request {
    /// One for each key that is named, or a single one for the series of a filter.
    pub ranges: Vec<Range>,
    pub wants_latest: bool,
    filter: Option<Filter>,
    shown: Shown,
    group: Option<(Vec<u8>, Reducer)>,
    excludes_empty: bool,
    /// The index of an argument that means nothing.
    skipped: Option<usize>,
}

impl Request {
    /// Reads a span from the argument `at` on, and the options behind it, for so many keys. Without keys there has to be a filter.
    pub fn read(args: Args<'_>, at: usize, keys: usize) -> Outcome<Request> {
        let ends = args.try_get(at).zip(args.try_get(at + 1)).ok_or(CommandError::Syntax)?;
        let (from, to) = span(ends.0, ends.1)?;
        let is_reverse = args.get(0).to_ascii_lowercase().ends_with(b"revrange");
        let mut words = Words { args, at: at + 2 };
        // Grafana's data source sends the bucket of a panel also without an aggregation, and Redis skips it.
        let skipped = words.next_if(|word| resp::parse_integer(word).is_some()).map(|_| at + 2);
        let range = Range { from, to, is_reverse, ..Range::ALL };
        Ok(Request { skipped, ..Request::with_options(range, Some(ends), words, keys)? })
    }

    /// `ends` are the arguments of the span, if the command has one.
    fn with_options(
        mut range: Range,
        ends: Option<(&[u8], &[u8])>,
        mut words: Words<'_>,
        keys: usize,
    ) -> Outcome<Request> {
        let (ranges, filter, group, skipped) = Default::default();
        let mut request = Request {
            ranges,
            wants_latest: false,
            filter,
            shown: Shown::None,
            group,
            excludes_empty: false,
            skipped,
        };
        let (mut align, mut lists, mut duration_ms, mut stamp, mut shows_empty) =
            (None, Vec::new(), 0, Stamp::Start, false);
        while let Some(word) = words.next() {
            let (of_span, of_filter) =
                (|name| ends.is_some() && is(word, name), |name| keys == 0 && is(word, name));
            match () {
                () if is(word, "LATEST") => request.wants_latest = true,
                () if of_span("FILTER_BY_TS") => range.times = Some(read_times(&mut words)?),
                () if of_span("FILTER_BY_VALUE") => {
                    let mut limit = |name| words.next().and_then(parse_score).ok_or_else(|| unparsed(name));
                    range.values = Some((limit("MIN")?, limit("MAX")?));
                }
                () if of_span("COUNT") => {
                    match words.next().and_then(resp::parse_integer).ok_or_else(|| unparsed("COUNT"))? {
                        ..=0 => return refuse("Invalid COUNT value"),
                        count => range.count = count as usize,
                    }
                }
                () if of_span("ALIGN") => align = Some(words.next().ok_or(CommandError::Syntax)?),
                () if of_span("AGGREGATION") => {
                    lists =
                        (0..keys.max(1)).map(|_| read_aggregators(words.next())).collect::<Outcome<_>>()?;
                    duration_ms = duration(words.next())?;
                }
                () if of_span("BUCKETTIMESTAMP") && !lists.is_empty() => stamp = read_stamp(words.next())?,
                () if of_span("EMPTY") && !lists.is_empty() => shows_empty = true,
                () if of_span("BUCKETTIMESTAMP") || of_span("EMPTY") => {
                    return refuse("BUCKETTIMESTAMP and EMPTY have to follow AGGREGATION");
                }
                () if of_filter("WITHLABELS") || of_filter("SELECTED_LABELS") => {
                    request.read_shown(word, &mut words)?
                }
                () if of_filter("FILTER") => request.filter = Some(Filter::parse(words.list()?.into_iter())?),
                () if of_filter("GROUPBY") && ends.is_some() => request.group = Some(read_group(&mut words)?),
                () if of_filter("EXCLUDEEMPTY") && ends.is_some() => request.excludes_empty = true,
                () => return Err(CommandError::Syntax),
            }
        }
        if align.is_some() && lists.is_empty() {
            return refuse("ALIGN parameter can only be used with AGGREGATION");
        }
        let align = align.zip(ends).map_or(Ok(0), |(align, ends)| read_align(align, ends, &range))?;
        let buckets = Buckets { duration: duration_ms, align };
        let mut aggregations =
            lists.into_iter().map(|aggregators| Aggregation { aggregators, buckets, stamp, shows_empty });
        request.ranges =
            (0..keys.max(1)).map(|_| Range { aggregation: aggregations.next(), ..range.clone() }).collect();
        Ok(request)
    }

    fn read_shown(&mut self, option: &[u8], words: &mut Words<'_>) -> Outcome {
        if !matches!(self.shown, Shown::None) {
            return refuse("cannot accept WITHLABELS and SELECT_LABELS together");
        }
        self.shown = match is(option, "WITHLABELS") {
            true => Shown::All,
            false => {
                let names = words.list()?.into_iter().map(<[u8]>::to_vec);
                Shown::Selected(names.clone().collect(), names.collect())
            }
        };
        match &self.shown {
            Shown::Selected(names, _) if names.is_empty() => {
                refuse("SELECT_LABELS should have at least 1 parameter")
            }
            _ => Ok(()),
        }
    }
}

fn read_times(words: &mut Words<'_>) -> Outcome<Vec<u64>> {
    let numbers = std::iter::from_fn(|| words.next_if(|word| natural(word).is_some()).and_then(natural));
    let mut times: Vec<u64> = numbers.take(MOST_WORDS + 1).collect();
    times.sort_unstable();
    match times.len() {
        0 => refuse("FILTER_BY_TS one or more arguments are missing"),
        1..=MOST_WORDS => Ok(times),
        _ => refuse(&format!("FILTER_BY_TS takes at most {MOST_WORDS} timestamps")),
    }
}

fn read_aggregators(word: Option<&[u8]>) -> Outcome<Vec<Aggregator>> {
    let names = word.ok_or_else(|| unparsed("AGGREGATION"))?.split(|&byte| byte == b',');
    let aggregators: Vec<Aggregator> =
        names.take(MOST_AGGREGATORS + 1).map(aggregator).collect::<Outcome<_>>()?;
    match aggregators.len() {
        0..=MOST_AGGREGATORS => Ok(aggregators),
        _ => refuse(&format!("a series has at most {MOST_AGGREGATORS} aggregators")),
    }
}

fn read_stamp(word: Option<&[u8]>) -> Outcome<Stamp> {
    Ok(match &word.unwrap_or_default().to_ascii_lowercase()[..] {
        b"-" | b"start" | b"low" => Stamp::Start,
        b"~" | b"mid" => Stamp::Middle,
        b"+" | b"end" | b"high" => Stamp::End,
        _ => return refuse("unknown BUCKETTIMESTAMP parameter"),
    })
}

fn read_align(word: &[u8], (from, to): (&[u8], &[u8]), range: &Range) -> Outcome<u64> {
    match &word.to_ascii_lowercase()[..] {
        b"-" | b"start" if from == b"-" => {
            refuse("start alignment can only be used with explicit start timestamp")
        }
        b"+" | b"end" if to == b"+" => refuse("end alignment can only be used with explicit end timestamp"),
        b"-" | b"start" => Ok(range.from),
        b"+" | b"end" => Ok(range.to),
        time => natural(time).map_or_else(|| refuse("unknown ALIGN parameter"), Ok),
    }
}

fn read_group(words: &mut Words<'_>) -> Outcome<(Vec<u8>, Reducer)> {
    let label = words
        .next()
        .filter(|_| words.next_if(|word| is(word, "REDUCE")).is_some())
        .ok_or(CommandError::Syntax)?;
    let reducer = words.next().and_then(Reducer::named);
    reducer.map_or_else(|| refuse("Invalid reducer type"), |reducer| Ok((label.to_vec(), reducer)))
}

/// Reads a command that chooses series of a database by their labels.
pub(super) fn selection(args: Args<'_>, db: u16) -> Outcome<Selection> {
    let mut words = Words { args, at: 1 };
    let simple = |filter, wanted| Selection::new(db, filter, wanted);
    let request = match &args.get(0).to_ascii_lowercase()[..] {
        b"ts.mget" => Request::with_options(Range::ALL, None, words, 0)?,
        b"ts.mrange" | b"ts.mrevrange" => Request::read(args, 1, 0)?,
        b"ts.queryindex" => return Ok(simple(last_filter(words)?, Wanted::Keys)),
        b"ts.querylabels" => {
            let wanted = match words.next() {
                Some(word) if is(word, "LABELS") => Wanted::Names,
                Some(word) if is(word, "VALUES") => {
                    Wanted::Values(words.next().ok_or(CommandError::Syntax)?.to_vec())
                }
                _ => return Err(CommandError::Syntax),
            };
            return match words.next() {
                None => Ok(simple(Filter::default(), wanted)),
                Some(word) if is(word, "FILTER") => Ok(simple(last_filter(words)?, wanted)),
                Some(_) => Err(CommandError::Syntax),
            };
        }
        _ => return Err(CommandError::unknown_order()),
    };
    let Request { mut ranges, wants_latest, filter, shown, group, excludes_empty, skipped } = request;
    let (filter, range) = (filter.map_or_else(|| refuse("missing FILTER argument"), Ok)?, ranges.remove(0));
    let wanted = match group {
        _ if is(args.get(0), "TS.MGET") => Wanted::Last,
        Some(_) if excludes_empty => return refuse("EXCLUDEEMPTY is not allowed with GROUPBY"),
        Some(_) if range.width() > 1 => return refuse("GROUPBY is not allowed with multiple aggregators"),
        Some((label, reducer)) => Wanted::Groups { range, label, reducer },
        None => Wanted::Rows { range, excludes_empty },
    };
    let mut selection = simple(filter, wanted);
    (selection.shown, selection.wants_latest, selection.skipped) = (shown, wants_latest, skipped);
    Ok(selection)
}

/// Reads a filter with which a command ends.
fn last_filter(mut words: Words<'_>) -> Outcome<Filter> {
    let filter = Filter::parse(words.list()?.into_iter())?;
    words.next().map_or(Ok(filter), |_| Err(timeseries::BadFilter::Syntax.into()))
}
