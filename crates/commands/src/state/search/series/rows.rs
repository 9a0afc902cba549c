//! The rows of a time series, while a query holds them and in its reply.

use crate::error::CommandError;
use datatypes::sorted_set::format_score;
use resp::Reply;
use timeseries::{Range, Sample, Series};

/// Rows ask for room whenever they have become so many more.
const ASKED_FOR: usize = 1 << 14;

/// Times, each with the same number of values.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Rows {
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
        range.run(series, latest, &mut |time, values| {
            if room.is_ok() {
                rows.times.push(time);
                rows.values.extend(values);
                if rows.times.len().is_multiple_of(ASKED_FOR) {
                    room = fit(rows.memory());
                }
            }
        })?;
        room.and_then(|()| fit(rows.memory())).map(|()| rows)
    }

    pub fn of_one(sample: Option<Sample>) -> Rows {
        Rows {
            times: sample.iter().map(|it| it.time).collect(),
            values: sample.iter().map(|it| it.value).collect(),
        }
    }

    pub fn memory(&self) -> usize {
        8 * (self.times.capacity() + self.values.capacity())
    }

    pub fn len(&self) -> usize {
        self.times.len()
    }

    pub fn get(&self, at: usize) -> Option<(u64, &[f64])> {
        let (time, width) = (*self.times.get(at)?, self.values.len() / self.times.len());
        Some((time, &self.values[at * width..][..width]))
    }

    pub fn iter(&self) -> impl Iterator<Item = (u64, &[f64])> {
        (0..self.len()).filter_map(|at| self.get(at))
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

/// Writes rows, within the limit of a reply that may be cut. It has the memory in which their values are printed.
#[derive(Default)]
pub(crate) struct RowWriter(Vec<u8>);

impl RowWriter {
    /// Begins a row of so many elements with its time. Returns whether the reply has room for that.
    pub fn begin(elements: usize, time: u64, reply: &mut Reply) -> bool {
        let digits = time.checked_ilog10().unwrap_or(0) as usize + 1;
        let has_room = reply.has_room(b"*2\r\n:\r\n".len() + digits);
        if has_room {
            reply.array(elements);
            reply.integer(time as i64);
        }
        has_room
    }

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
pub(crate) fn write_labels<'a>(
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
