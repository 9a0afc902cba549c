//! Samples: what a node has done between two readings of its counters.

use crate::info::Info;
use crate::replies::{Answer, Command, array, array_reply, bytes, field, number, text_reply};
use resp::Response;

/// The commands by which a node tells its counters.
pub const READING: [Command; 2] = [&["INFO", "stats", "memory", "replication"], &["LATENCY", "HISTOGRAM"]];

/// The limits of LATENCY HISTOGRAM are 1.024 µs, twice that, and so on up to a second.
pub const BUCKETS: usize = 21;
const FIRST_LIMIT_US: f64 = 1.024;
/// Commands by which tools watch a node, as the console does. On a quiet node they would be all of the percentiles.
const WATCHING: &[&str] = &[
    "info",
    "cluster|",
    "latency|",
    "slowlog|",
    "hotkeys|",
    "bigkeys|",
    "browse|",
    "config|get",
    "statshistory",
    "client|list",
    "client|setinfo",
    "auth",
    "reset",
    "replconf",
];
/// Readings that are further apart give no sample.
const LONGEST_MS: u64 = 4 * super::STEP_MS;

/// A node during one step of the history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    pub(super) is_replica: bool,
    pub(super) ops_per_s: u64,
    pub(super) memory: u64,
    /// How many calls took up to each limit, and longer than the one before.
    pub(super) calls: [u64; BUCKETS],
}

impl Sample {
    /// Returns the sample as the numbers that STATSHISTORY has behind the age.
    pub fn to_numbers(&self) -> Vec<u64> {
        let used = self.calls.iter().rposition(|calls| *calls > 0).map_or(0, |last| last + 1);
        [&[self.is_replica.into(), self.ops_per_s, self.memory], &self.calls[..used]].concat()
    }

    /// Reads a row of STATSHISTORY. Returns its age in milliseconds, and the sample.
    pub(super) fn from_row(row: &Response) -> Option<(u64, Sample)> {
        let numbers: Vec<u64> = array(row)?.iter().map(number).collect::<Option<_>>()?;
        let [age_ms, role, ops_per_s, memory, ref calls @ ..] = numbers[..] else { return None };
        let calls = std::array::from_fn(|bucket| calls.get(bucket).copied().unwrap_or(0));
        Some((age_ms, Sample { is_replica: role == 1, ops_per_s, memory, calls }))
    }
}

/// Makes samples of the readings of one node.
#[derive(Debug, Default)]
pub struct Sampler {
    last: Option<Reading>,
}

#[derive(Clone, Copy, Debug)]
struct Reading {
    at_ms: u64,
    commands: u64,
    calls: [u64; BUCKETS],
}

impl Sampler {
    /// Takes the answer to [`READING`]. Returns the sample since the reading before, unless that is too old or the counters
    /// have been reset.
    pub fn handle_answer(&mut self, now_ms: u64, answer: &Answer) -> Option<Sample> {
        let info = Info::parse(text_reply(answer, 0).ok()?);
        let calls = buckets(array_reply(answer, 1).unwrap_or_default());
        let new = Reading { at_ms: now_ms, commands: info.number("total_commands_processed"), calls };
        let old = self.last.replace(new)?;
        let took_ms = now_ms.checked_sub(old.at_ms).filter(|ms| (1..=LONGEST_MS).contains(ms))?;
        Some(Sample {
            is_replica: info.text("role") == "slave",
            ops_per_s: new.commands.checked_sub(old.commands)?.saturating_mul(1000) / took_ms,
            memory: info.number("used_memory"),
            calls: std::array::from_fn(|bucket| new.calls[bucket].saturating_sub(old.calls[bucket])),
        })
    }
}

/// Adds up the histograms of all commands in a reply to LATENCY HISTOGRAM.
fn buckets(reply: &[Response]) -> [u64; BUCKETS] {
    let mut calls = [0_u64; BUCKETS];
    let is_watching = |name: &[u8]| WATCHING.iter().any(|start| name.starts_with(start.as_bytes()));
    for command in
        reply.as_chunks::<2>().0.iter().filter(|command| !bytes(&command[0]).is_some_and(is_watching))
    {
        let steps = field(&command[1], "histogram_usec").and_then(array).unwrap_or_default();
        let mut below = 0;
        for (limit_us, within) in
            steps.as_chunks::<2>().0.iter().filter_map(|step| number(&step[0]).zip(number(&step[1])))
        {
            let bucket = &mut calls[(limit_us.max(1).ilog2() as usize).min(BUCKETS - 1)];
            *bucket = bucket.saturating_add(within.saturating_sub(below));
            below = within;
        }
    }
    calls
}

/// Estimates the microseconds within which this part of the calls ended. Returns `None` if there were no calls.
pub(super) fn percentile(calls: &[u64; BUCKETS], part: f64) -> Option<f32> {
    let mut wanted = calls.iter().map(|&calls| calls as f64).sum::<f64>() * part;
    for (bucket, &calls) in calls.iter().enumerate().filter(|(_, calls)| **calls > 0) {
        if wanted <= calls as f64 {
            let limit = FIRST_LIMIT_US * f64::from(1 << bucket);
            let from = if bucket == 0 { 0.0 } else { limit / 2.0 };
            return Some((from + (limit - from) * wanted / calls as f64) as f32);
        }
        wanted -= calls as f64;
    }
    None
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::testing::{text, words};

    /// Returns the answer of a node whose GET has this histogram.
    pub fn reading(commands: u64, histogram: &str) -> Answer {
        let of = |steps: &str| Response::Array(vec![text("histogram_usec"), words(steps)]);
        let histograms =
            vec![text("get"), of(histogram), text("cluster|nodes"), of(&format!("528 {commands}"))];
        Ok(vec![
            text(&format!("total_commands_processed:{commands}\nused_memory:7")),
            Response::Array(histograms),
        ])
    }

    #[test]
    fn a_sample_has_what_happened_between_two_readings() {
        let mut sampler = Sampler::default();
        assert_eq!(sampler.handle_answer(0, &reading(100, "1 90 33 100")), None);
        let sample = sampler.handle_answer(5000, &reading(600, "1 580 4 590 33 600")).expect("a sample");
        assert_eq!(sample.to_numbers(), [0, 100, 7, 490, 0, 10]);
        assert_eq!(Sample::from_row(&words("9 0 100 7 490 0 10")), Some((9, sample)));
        assert_eq!(sampler.handle_answer(10_000, &reading(5, "1 5")), None, "CONFIG RESETSTAT");
        assert_eq!(sampler.handle_answer(99_000, &reading(9, "1 9")), None, "a long gap");
        assert_eq!(sampler.handle_answer(90_000, &reading(9, "1 9")), None, "a clock that was set back");
    }

    #[test]
    fn a_percentile_lies_within_its_bucket() {
        let mut calls = [0; BUCKETS];
        assert_eq!(percentile(&calls, 0.5), None);
        (calls[1], calls[10]) = (980, 20);
        assert_eq!(percentile(&calls, 0.49), Some(1.536));
        assert_eq!(percentile(&calls, 0.99), Some(786.432));
    }
}
