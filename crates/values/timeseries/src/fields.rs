//! A series as a value of the keyspace, and the fields in which it is stored.
//!
//! ```text
//!     head     name, retention, chunk size, encoding, last time, last value, samples, policy, has a source, [source], two limits of IGNORE
//!     labels   a count, then a name and a value for each
//!     rules    a count, then for each: destination, aggregator, duration, alignment, and the open bucket
//!     chunks   a count, then for each: size, samples, bits, first value and time, last time, distance and value, window, bytes
//!              behind them, and counted with them: the notes of the rules (`notes.rs`)
//! ```
//!
//! These are the fields of Redis, as far as samples of its files confirm them. A series with a rule, a source, uncompressed chunks or another
//! policy than BLOCK has them under a name of our own, so that Redis refuses it and does not misread it.

use crate::chunk::{Chunk, End};
use crate::notes;
use crate::rule::{Figures, Open, Rule};
use crate::series::{Policy, Series};
use crate::{LATEST_TIME, Sample};
use datatypes::extension::{Field, Format, Kind, Label, Value};
use datatypes::repack::Repacking;
use std::fmt::Write;

pub(crate) const OF_REDIS: Format = Format { name: "TSDB-TYPE", version: 9 };
/// The same without the limits of IGNORE.
pub(crate) const OF_OLD_REDIS: Format = Format { name: "TSDB-TYPE", version: 7 };
pub(crate) const OWN: Format = Format { name: "RSlot-TS-", version: 1 };

/// The numbers of the encodings.
pub(crate) const UNCOMPRESSED: u64 = 1;
pub(crate) const COMPRESSED: u64 = 2;
/// How many fields a rule has, and a chunk.
pub(crate) const OF_RULE: usize = 18;
pub(crate) const OF_CHUNK: usize = 11;

/// The type of time series.
pub static KIND: Kind = Kind {
    name: "TSDB-TYPE",
    read_by: "ts.range",
    formats: &[OF_REDIS, OF_OLD_REDIS, OWN],
    load: crate::load::begin,
    compact: None,
};

fn of_rule(rule: &Rule, at: usize) -> Field<'_> {
    use Field::{Bytes, Double, Integer};
    let open = match rule.open {
        Open::Counting(open) => Some(open),
        Open::Unseen | Open::Written => None,
    };
    let Figures { summary, before } = open.unwrap_or_default();
    let fields: [Field<'_>; OF_RULE] = [
        Bytes(&rule.destination),
        Integer(rule.aggregator as u64),
        Integer(rule.buckets.duration),
        Integer(rule.buckets.align),
        Integer(u64::from(open.is_some()) + u64::from(before.is_some())),
        Integer(before.unwrap_or_default().time),
        Double(before.unwrap_or_default().value),
        Integer(summary.count),
        Integer(summary.nans),
        Double(summary.sum),
        Double(summary.min),
        Double(summary.max),
        Double(summary.squares),
        Double(summary.area),
        Integer(summary.first.time),
        Double(summary.first.value),
        Integer(summary.last.time),
        Double(summary.last.value),
    ];
    fields[at]
}

/// Returns a field of a chunk. A series without samples has an empty chunk in Redis.
fn of_chunk(chunk: Option<&Chunk>, at: usize) -> Field<'_> {
    let (bytes, first, len) =
        chunk.map_or((&[0; 48][..], Sample::default(), 0), |it| (&it.bytes, it.first, it.len));
    let End { time, distance, value, bits, leading, trailing } =
        chunk.map_or(End::at(first), |chunk| chunk.end);
    let sizes = [bytes.len() as u64, len.into(), bits.into()];
    let rest = [first.value.to_bits(), first.time, time, distance, value, leading.into(), trailing.into()];
    sizes.into_iter().chain(rest).nth(at).map_or(Field::Bytes(bytes), Field::Integer)
}

/// Returns the field with this index, if it is the count of a list or belongs to an item. Otherwise takes the list's fields off the index.
fn of_list<'a>(
    index: &mut usize,
    (count, width): (usize, usize),
    item: impl FnOnce(usize, usize) -> Field<'a>,
) -> Option<Field<'a>> {
    let Some(at) = index.checked_sub(1) else { return Some(Field::Integer(count as u64)) };
    *index = at.saturating_sub(count * width);
    (at < count * width).then(|| item(at / width, at % width))
}

impl Value for Series {
    fn kind(&self) -> &'static Kind {
        &KIND
    }

    fn format(&self) -> Format {
        let is_confirmed =
            matches!(self.options.policy, None | Some(Policy::Block)) && !self.options.is_uncompressed;
        if is_confirmed && self.links.is_none() { OF_REDIS } else { OWN }
    }

    fn memory(&self) -> usize {
        Series::memory(self)
    }

    fn copy(&self) -> Box<dyn Value> {
        Box::new(self.clone())
    }

    fn labels(&self) -> &[Label] {
        &self.labels
    }

    fn links_to(&self, is_meant: &dyn Fn(&[u8]) -> bool) -> bool {
        self.rules().iter().any(|rule| is_meant(&rule.destination))
    }

    fn field(&self, index: usize) -> Option<Field<'_>> {
        use Field::{Bytes, Double, Integer};
        let (options, last) = (self.options, self.last().unwrap_or_default());
        let start = [
            Bytes(&self.name),
            Integer(options.retention),
            Integer(options.chunk_size.into()),
            Integer(if options.is_uncompressed { UNCOMPRESSED } else { COMPRESSED }),
            Integer(last.time),
            Double(last.value),
            Integer(self.samples.len()),
            Integer(options.policy.map_or(0, |policy| policy as u64)),
            Integer(self.source().is_some().into()),
        ];
        let ignored = [Integer(options.ignored_time), Double(options.ignored_value)];
        let length = start.len() + usize::from(self.source().is_some()) + ignored.len();
        let Some(mut index) = index.checked_sub(length) else {
            return start.into_iter().chain(self.source().map(Bytes)).chain(ignored).nth(index);
        };
        let of_label =
            |label: usize, at| Bytes(if at == 0 { &self.labels[label].0 } else { &self.labels[label].1 });
        of_list(&mut index, (self.labels.len(), 2), of_label)
            .or_else(|| {
                of_list(&mut index, (self.rules().len(), OF_RULE), |rule, at| {
                    of_rule(&self.rules()[rule], at)
                })
            })
            .or_else(|| {
                let chunks = self.samples.chunk_count();
                of_list(&mut index, (chunks.max(1) + notes::count(self), OF_CHUNK), |item, at| {
                    match item.checked_sub(chunks.max(1)) {
                        Some(note) => notes::field(self.rules(), note, at),
                        None => of_chunk((item < chunks).then(|| self.samples.chunk(item)), at),
                    }
                })
            })
    }

    fn size(&self) -> u64 {
        self.count()
    }

    /// The latest samples, each as a line with its time and its value. The latest comes first.
    fn preview(&self, most: usize) -> Vec<u8> {
        const SHOWN: usize = 200;
        let mut text = String::new();
        for Sample { time, value } in self.between(0, LATEST_TIME, true).take(SHOWN) {
            let before = text.len();
            writeln!(text, "{time} {value:?}").expect("a string has room");
            if text.len() >= most {
                text.truncate(before);
                break;
            }
        }
        text.into_bytes()
    }

    fn repack(&mut self, repacking: &mut Repacking) {
        self.samples.repack(repacking);
    }

    fn dismantle(&mut self, steps: usize) -> bool {
        let left = self.samples.chunk_count().saturating_sub(steps);
        self.samples.truncate(left);
        left == 0
    }
}
