//! Random queries of a series, beside a map of its samples. Values are small integers, so that sums are exact.
//!
//! The model of changes and compactions is in `crates/testing/structures`.

use datatypes::extension::Value;
use proptest::prelude::*;
use std::collections::BTreeMap;
use timeseries::*;

type Model = BTreeMap<u64, f64>;

const OPTIONS: Options = Options {
    retention: 0,
    chunk_size: 48,
    is_uncompressed: false,
    policy: Some(Policy::Block),
    ignored_time: 0,
    ignored_value: 0.0,
};
const AGGREGATORS: [&str; 9] = ["avg", "sum", "min", "range", "count", "first", "last", "var.s", "twa"];

fn aggregator() -> impl Strategy<Value = Aggregator> {
    prop::sample::select(&AGGREGATORS[..])
        .prop_map(|name| Aggregator::named(name.as_bytes()).expect("a name"))
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A sample so far behind the last one, or at its time.
    Next(u64, u8),
    At(u64, u8),
    Delete(u64, u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0..12_u64, any::<u8>()).prop_map(|(ahead, value)| Step::Next(ahead, value)),
        4 => (0..500_u64, any::<u8>()).prop_map(|(time, value)| Step::At(time, value)),
        1 => (0..500_u64, 0..90_u64).prop_map(|(from, length)| Step::Delete(from, from + length)),
    ];
    prop::collection::vec(step, 0..150)
}

/// Does the steps with a series, and returns the samples that it should have.
fn play(series: &mut Series, steps: &[Step]) -> Model {
    let mut model = Model::new();
    for &step in steps {
        let last = series.last().map_or(0, |last| last.time);
        match step {
            Step::Next(time, value) | Step::At(time, value) => {
                let time = if matches!(step, Step::Next(..)) { last + time } else { time };
                let sample = Sample { time, value: value.into() };
                series.add(sample, Policy::Sum, &mut Vec::new()).expect("there is no retention");
                *model.entry(time).or_default() += sample.value;
            }
            Step::Delete(from, to) => {
                let count = model.extract_if(from..=to, |_, _| true).count() as u64;
                assert_eq!(series.delete(from, to, &mut Vec::new()), Ok(count));
            }
        }
    }
    model
}

fn rows(range: &Range, series: &Series, latest: Option<Sample>) -> Vec<(u64, f64)> {
    let mut rows = Vec::new();
    range.run(series, latest, &mut |time, values| rows.push((time, values[0]))).expect("few buckets");
    rows
}

/// Returns the value of a bucket that counts from one time to another, and has samples before `end`.
fn expected(model: &Model, aggregator: Aggregator, (from, to, end): (u64, u64, u64)) -> f64 {
    let values: Vec<f64> = model.range(from..end).map(|(_, value)| *value).collect();
    let (count, sum) = (values.len() as f64, values.iter().sum::<f64>());
    let extreme = |pick: fn(f64, f64) -> f64| values.iter().copied().fold(values[0], pick);
    let at = |time: u64| {
        let ((&left, &low), (&right, &high)) =
            (model.range(..=time).next_back()?, model.range(time..).next()?);
        Some(low + (high - low) * (time - left) as f64 / (right - left).max(1) as f64)
    };
    match aggregator {
        Aggregator::Avg => sum / count,
        Aggregator::Sum => sum,
        Aggregator::Min => extreme(f64::min),
        Aggregator::Range => extreme(f64::max) - extreme(f64::min),
        Aggregator::Count => count,
        Aggregator::First => values[0],
        Aggregator::Last => values[values.len() - 1],
        Aggregator::VarS => {
            values.iter().map(|value| (value - sum / count).powi(2)).sum::<f64>() / (count - 1.0).max(1.0)
        }
        _ => {
            let means: Vec<f64> =
                (from..to).filter_map(|time| Some((at(time)? + at(time + 1)?) / 2.0)).collect();
            if means.is_empty() { values[0] } else { means.iter().sum::<f64>() / means.len() as f64 }
        }
    }
}

fn expected_rows(
    model: &Model,
    aggregator: Aggregator,
    buckets: Buckets,
    (from, to): (u64, u64),
) -> Vec<(u64, f64)> {
    let mut all: Vec<_> = model.range(from..=to).map(|(&time, _)| buckets.of(time)).collect();
    all.dedup();
    let frame =
        |bucket: &std::ops::Range<u64>| (bucket.start.max(from), bucket.end.min(to), bucket.end.min(to + 1));
    all.iter().map(|bucket| (bucket.start, expected(model, aggregator, frame(bucket)))).collect()
}

#[track_caller]
fn assert_near(rows: &[(u64, f64)], expected: &[(u64, f64)]) {
    let is_near =
        |(one, other): (&(u64, f64), &(u64, f64))| one.0 == other.0 && (one.1 - other.1).abs() < 1e-6;
    assert!(rows.len() == expected.len() && rows.iter().zip(expected).all(is_near), "{rows:?}\n{expected:?}");
}

fn new(options: Options) -> Series {
    Series::new(b"k", options, Box::default())
}

proptest! {
    #[test]
    fn buckets_are_equal_in_both_directions(
        steps in steps(), aggregator in aggregator(), duration in 1..60_u64, align in 0..100_u64, from in 0..400_u64, length in 0..400_u64,
    ) {
        let mut series = new(OPTIONS);
        let (model, buckets) = (play(&mut series, &steps), Buckets { duration, align });
        let how = |shows_empty| Some(Aggregation { aggregators: vec![aggregator], buckets, stamp: Stamp::Start, shows_empty });
        let range = Range { from, to: from + length, aggregation: how(false), ..Range::ALL };
        assert_near(&rows(&range, &series, None), &expected_rows(&model, aggregator, buckets, (from, from + length)));
        let without_nan = |rows: Vec<(u64, f64)>| Vec::from_iter(rows.into_iter().map(|(time, value)| (time, value.max(-1.0))));
        for range in [Range { aggregation: how(true), ..range.clone() }, range] {
            let mut backwards = rows(&Range { is_reverse: true, ..range.clone() }, &series, None);
            backwards.reverse();
            assert_near(&without_nan(backwards), &without_nan(rows(&range, &series, None)));
        }
    }
}

#[test]
fn a_slow_gauge_takes_less_than_two_bytes_a_sample() {
    let mut series = new(Options { chunk_size: 4096, ..OPTIONS });
    assert!(series.memory() < 300, "{}", series.memory());
    for second in 0..100_000_u64 {
        let sample = Sample {
            time: 1_700_000_000_000 + second * 1000 + second * 7 % 3,
            value: 20.0 + (second / 60 % 50) as f64 / 10.0,
        };
        assert_eq!(series.add(sample, Policy::Block, &mut Vec::new()), Ok(Added::Last));
    }
    assert!(series.memory() < 200_000, "{}", series.memory());
}

#[test]
fn samples_that_come_backwards_fill_their_chunks() {
    let mut series = new(Options { chunk_size: 256, ..OPTIONS });
    for time in (0..3000).rev() {
        series
            .add(Sample { time, value: (time % 7) as f64 }, Policy::Block, &mut Vec::new())
            .expect("it is new");
    }
    assert!(series.chunks().all(|chunk| chunk.samples > 20));
}
