//! The rows of a time series, while a query holds them and in its reply.

use crate::error::CommandError;
use datatypes::sorted_set::format_score;
use resp::Reply;
use timeseries::{Range, Sample, Series};

/// Rows ask for room whenever they have become so many more.
const ASKED_FOR: usize = 1 << 14;
/// A reply up to this length grows by itself.
const SHORT: usize = 1 << 20;
/// No time or value takes more bytes in a reply.
const NUMBER_BYTES: usize = 32;

/// Times, each with the same number of values.
#[derive(Debug, Default, PartialEq)]
pub struct Rows {
    times: Vec<u64>,
    values: Vec<f64>,
}

impl Rows {
    /// Returns the rows of a query. Fails if `fit` has no room for the bytes that they take.
    pub fn of(
        range: &Range,
        series: &Series,
        latest: Option<Sample>,
        fit: &mut dyn FnMut(usize) -> Result<(), CommandError>,
    ) -> Result<Rows, CommandError> {
        let (mut rows, mut room) = (Rows::default(), Ok(()));
        range.run_while(series, latest, &mut |time, values| {
            room = rows.push(time, values);
            if room.is_ok() && rows.len().is_multiple_of(ASKED_FOR) {
                room = fit(rows.memory());
            }
            room.is_ok()
        })?;
        room.and_then(|()| fit(rows.memory())).map(|()| rows)
    }

    /// Takes the memory for so many rows in all. Fails if the system has none.
    pub fn reserve(&mut self, rows: usize, width: usize) -> Result<(), CommandError> {
        let more = rows.saturating_sub(self.len());
        let reserved = self.times.try_reserve_exact(more).and(self.values.try_reserve_exact(more * width));
        reserved.map_err(|_| CommandError::series_result_too_large())
    }

    /// Appends a row. Fails if the system has no memory for it.
    #[inline]
    pub fn push(&mut self, time: u64, values: &[f64]) -> Result<(), CommandError> {
        if self.len() == self.times.capacity() {
            self.reserve((self.len() + self.len() / 2).max(4), values.len())?;
        }
        self.times.push(time);
        self.values.extend_from_slice(values);
        Ok(())
    }

    /// Returns one row for a sample, or no row.
    pub fn of_one(sample: Option<Sample>) -> Rows {
        Rows {
            times: sample.iter().map(|it| it.time).collect(),
            values: sample.iter().map(|it| it.value).collect(),
        }
    }

    /// Returns how many bytes the rows take.
    pub fn memory(&self) -> usize {
        8 * (self.times.capacity() + self.values.capacity())
    }

    /// Returns how many rows there are.
    pub fn len(&self) -> usize {
        self.times.len()
    }

    /// Returns whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Returns the time and the values of each row.
    pub fn iter(&self) -> impl Iterator<Item = (u64, &[f64])> {
        self.iter_from(0)
    }

    /// Returns the rows behind the first so many.
    pub fn iter_from(&self, first: usize) -> impl Iterator<Item = (u64, &[f64])> {
        let width = self.values.len().checked_div(self.len()).unwrap_or(1);
        self.times[first..].iter().copied().zip(self.values[first * width..].chunks_exact(width))
    }

    /// Returns how many bytes the rows take in a reply at least.
    pub fn least_written(&self) -> usize {
        let earliest = self.times.first().min(self.times.last());
        self.len() * earliest.map_or(0, |&time| head_len(time)) + self.values.len() * b"+0\r\n".len()
    }

    pub(super) fn encoded_len(&self) -> usize {
        8 * (self.times.len() + self.values.len())
    }

    pub(super) fn to_bytes(&self) -> [Vec<u8>; 2] {
        let times = self.times.iter().flat_map(|time| time.to_le_bytes());
        [times.collect(), self.values.iter().flat_map(|value| value.to_le_bytes()).collect()]
    }

    pub(super) fn from_bytes(times: &[u8], values: &[u8], width: usize) -> Option<Rows> {
        let ((times, []), (values, [])) = (times.as_chunks(), values.as_chunks()) else { return None };
        (values.len() == times.len() * width).then(|| Rows {
            times: times.iter().copied().map(u64::from_le_bytes).collect(),
            values: values.iter().copied().map(f64::from_le_bytes).collect(),
        })
    }
}

/// Returns the bytes of a row in a reply, up to its values.
fn head_len(time: u64) -> usize {
    b"*2\r\n:\r\n".len() + time.checked_ilog10().unwrap_or(0) as usize + 1
}

/// Writes rows, within the limit of a reply that may be cut. It has the memory in which their values are printed.
#[derive(Default)]
pub struct RowWriter(Vec<u8>);

impl RowWriter {
    /// Makes room in a long reply for so many more times and values. Returns false if the system has no memory for them: a buffer
    /// that grows by itself would end the process then.
    #[inline]
    pub fn make_room(numbers: usize, reply: &mut Reply) -> bool {
        let needed = reply.copied() + numbers * NUMBER_BYTES;
        reply.copied() <= SHORT || needed <= reply.capacity() || reply.try_grow_to(needed + needed / 4)
    }

    /// Begins a row of so many elements with its time. Returns whether the reply has room for that.
    pub fn begin(elements: usize, time: u64, reply: &mut Reply) -> bool {
        let has_room = reply.has_room(head_len(time));
        if has_room {
            reply.array(elements);
            reply.integer(time as i64);
        }
        has_room
    }

    /// Writes one row.
    pub fn write(&mut self, time: u64, values: &[f64], reply: &mut Reply) {
        RowWriter::begin(1 + values.len(), time, reply);
        values.iter().for_each(|&value| self.write_value(value, reply));
    }

    /// In RESP2, a value is a simple string.
    pub fn write_value(&mut self, value: f64, reply: &mut Reply) {
        self.0.clear();
        match value.is_nan() {
            true => self.0.extend(if reply.is_resp3() { b"nan" } else { b"NaN" }),
            false => format_score(value, &mut self.0),
        }
        match reply.is_resp3() {
            _ if !reply.has_room(b"+\r\n".len() + self.0.len()) => {}
            true => reply.double_text(&self.0),
            false => reply.simple(std::str::from_utf8(&self.0).expect("a number is text")),
        }
    }
}

/// Writes labels, of which some may have no value: as a map, or as pairs in RESP2.
pub fn write_labels<'a>(
    labels: impl ExactSizeIterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    reply: &mut Reply,
) {
    let is_map = reply.is_resp3();
    match is_map {
        true => reply.map(labels.len()),
        false => reply.array(labels.len()),
    }
    for (name, value) in labels {
        if !is_map {
            reply.array(2);
        }
        reply.bulk(name);
        match value {
            Some(value) => reply.bulk(value),
            None => reply.null(),
        }
    }
}
