//! TS.CREATE and TS.ALTER, and the options by which other commands create a series.

use super::Outcome;
use super::access::{change, existing, finite, natural, taken, unparsed};
use crate::framework::words::is;
use crate::framework::{Event, Exec};
use config::Config;
use datatypes::collection::{Collection, Parts};
use datatypes::extension::{Extension, Label};
use keyspace::{ExpiryChange, Key, NewValue};
use resp::{Args, Reply};
use state::error::CommandError;
use timeseries::{Options, Policy, Series};

/// The most labels of a series.
pub(super) const MOST_LABELS: usize = 1_024;

/// The options that a command names.
#[derive(Default)]
pub(super) struct Named<'a> {
    retention: Option<u64>,
    chunk_size: Option<u32>,
    is_uncompressed: Option<bool>,
    policy: Option<Policy>,
    ignored: Option<(u64, f64)>,
    /// Names and values.
    labels: Option<Vec<&'a [u8]>>,
    pub on_duplicate: Option<Policy>,
    pub leaves_destinations: bool,
    /// The argument of TIMESTAMP.
    pub time: Option<&'a [u8]>,
}

impl<'a> Named<'a> {
    /// Reads the options from an argument on.
    ///
    /// Clients send IGNORE, ON_DUPLICATE and others behind the labels, too. So the name of an option in upper case is no label's name.
    pub fn read(args: Args<'a>, from: usize) -> Outcome<Named<'a>> {
        let (mut named, mut words) = (Named::default(), (from..args.len()).map(|at| args.get(at)));
        while let Some(word) = words.next() {
            let is_in_labels = named.labels.is_some();
            let says = |option: &str| if is_in_labels { word == option.as_bytes() } else { is(word, option) };
            let policy = |name: Option<&[u8]>| {
                name.and_then(Policy::named)
                    .ok_or_else(|| CommandError::of_series("Unknown DUPLICATE_POLICY"))
            };
            match () {
                () if says("RETENTION") => {
                    named.retention =
                        Some(words.next().and_then(natural).ok_or_else(|| unparsed("RETENTION"))?)
                }
                () if says("CHUNK_SIZE") => named.chunk_size = Some(chunk_size(words.next())?),
                () if says("ENCODING") => named.is_uncompressed = Some(is_uncompressed(words.next())?),
                () if says("UNCOMPRESSED") || says("COMPRESSED") => {
                    named.is_uncompressed = Some(is_uncompressed(Some(word))?)
                }
                () if says("DUPLICATE_POLICY") => named.policy = Some(policy(words.next())?),
                () if says("ON_DUPLICATE") => named.on_duplicate = Some(policy(words.next())?),
                () if says("IGNORE") => {
                    let limits = words.next().and_then(natural).zip(words.next().and_then(finite));
                    named.ignored =
                        Some(limits.filter(|(_, value)| *value >= 0.0).ok_or_else(|| unparsed("IGNORE"))?);
                }
                () if !is_in_labels && says(super::links::NO_COMPACTION) => named.leaves_destinations = true,
                () if says("TIMESTAMP") => named.time = Some(words.next().ok_or(CommandError::Syntax)?),
                () if !is_in_labels && says("LABELS") => named.labels = Some(Vec::new()),
                () => {
                    let labels = named.labels.as_mut().ok_or(CommandError::Syntax)?;
                    let value = words.next().filter(|value| !word.is_empty() && !value.is_empty());
                    labels.extend([word, value.ok_or_else(|| unparsed("LABELS"))?]);
                    if labels.len() > 2 * MOST_LABELS {
                        return Err(CommandError::of_series(&format!(
                            "a series has at most {MOST_LABELS} labels"
                        )));
                    }
                }
            }
        }
        Ok(named)
    }

    /// Returns these options in place of those that a series has.
    pub fn over(&self, old: Options) -> Options {
        let (ignored_time, ignored_value) = self.ignored.unwrap_or((old.ignored_time, old.ignored_value));
        Options {
            retention: self.retention.unwrap_or(old.retention),
            chunk_size: self.chunk_size.unwrap_or(old.chunk_size),
            is_uncompressed: self.is_uncompressed.unwrap_or(old.is_uncompressed),
            policy: self.policy.or(old.policy),
            ignored_time,
            ignored_value,
        }
    }

    pub fn labels(&self) -> Box<[Label]> {
        self.label_words().as_chunks::<2>().0.iter().map(|pair| (pair[0].into(), pair[1].into())).collect()
    }

    /// Returns the names and the values of the labels in turn.
    pub fn label_words(&self) -> &[&[u8]] {
        self.labels.as_deref().unwrap_or_default()
    }
}

fn chunk_size(word: Option<&[u8]>) -> Outcome<u32> {
    let size = word.and_then(natural).ok_or_else(|| unparsed("CHUNK_SIZE"))?;
    let out_of_range =
        || CommandError::of_series("CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]");
    Options::is_chunk_size(size).then_some(size as u32).ok_or_else(out_of_range)
}

fn is_uncompressed(word: Option<&[u8]>) -> Outcome<bool> {
    let known = word.filter(|word| is(word, "UNCOMPRESSED") || is(word, "COMPRESSED"));
    known
        .map(|word| is(word, "UNCOMPRESSED"))
        .ok_or_else(|| CommandError::of_series("unknown ENCODING parameter"))
}

/// Returns the options that the configuration gives a new series.
pub(super) fn defaults(config: &Config) -> Options {
    let config::series::Defaults {
        retention,
        policy,
        chunk_size,
        is_uncompressed,
        ignored_time,
        ignored_value,
    } = config.series_defaults();
    Options {
        retention,
        chunk_size,
        is_uncompressed,
        policy: Policy::named(policy.as_bytes()),
        ignored_time,
        ignored_value,
    }
}

/// Makes a key that is not there, and logs that with all options.
pub(super) fn make(cx: &mut Exec, key: Key, options: Options, labels: Box<[Label]>) {
    if cx.effects.wanted {
        let Options { retention, chunk_size, is_uncompressed, policy, ignored_time, ignored_value } = options;
        let (encoding, policy) =
            (if is_uncompressed { "UNCOMPRESSED" } else { "COMPRESSED" }, policy.unwrap_or(Policy::Block));
        let text = format!(
            "RETENTION {retention} ENCODING {encoding} CHUNK_SIZE {chunk_size} DUPLICATE_POLICY {} IGNORE {ignored_time} {ignored_value:?}",
            policy.name()
        );
        let mut words = vec![b"TS.CREATE", key.bytes];
        words.extend(text.split(' ').chain((!labels.is_empty()).then_some("LABELS")).map(str::as_bytes));
        words.extend(labels.iter().flat_map(|(name, value)| [&name[..], &value[..]]));
        cx.log(&words);
    }
    let Parts::Large(large) = Extension::of(Series::new(key.bytes, options, labels)).into_parts() else {
        unreachable!("a series has no compact form")
    };
    cx.keys.set(&key, NewValue::Large(large), ExpiryChange::Keep);
}

/// TS.CREATE key [RETENTION ms] [ENCODING name] [CHUNK_SIZE bytes] [DUPLICATE_POLICY policy] [IGNORE ms difference] [LABELS name value ...]
pub(super) fn create(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (named, key) = (Named::read(args, 2)?, cx.key(args, 1));
    if cx.keys.find_for_write(&key).is_some() {
        return Err(CommandError::of_series("key already exists"));
    }
    make(cx, key, named.over(defaults(cx.config)), named.labels());
    cx.changed(key, Event::TS_CREATE, 1);
    reply.ok();
    Ok(())
}

/// TS.ALTER key, with the options of TS.CREATE. The encoding stays.
pub(super) fn alter(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (named, key) = (Named { is_uncompressed: None, ..Named::read(args, 2)? }, cx.key(args, 1));
    let options = named.over(existing(cx.keys.find_for_write(&key))?.options());
    change(cx, &key, |series| Ok((series.set_options(options), true)))?;
    if named.labels.is_some() {
        // The keyspace reads the labels when a value is stored.
        let mut record = cx.keys.take(&key).expect("it was there just now");
        taken(&mut record.value).expect("it is a series").set_labels(named.labels());
        let db = cx.keys.db();
        cx.keys.keyspace().put(db, key.place, key.bytes, record);
    }
    cx.changed(key, Event::TS_ALTER, 1);
    reply.ok();
    Ok(())
}
