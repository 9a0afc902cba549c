//! The work and the memory that changes take, and damaged fields. The results are compared with a model in `crates/testing/structures`.

use crate::fields::{OF_CHUNK, OF_OLD_REDIS};
use crate::{Aggregator, Buckets, KIND, LATEST_TIME, Options, Policy, Rule, Sample, Series};
use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Loaded, ReadField, Value};
use std::cell::Cell;
use std::collections::BTreeSet;

const DAY: u64 = 86_400_000;

thread_local! {
    /// The samples that were read, and the nodes that were visited.
    static WORK: Cell<u64> = const { Cell::new(0) };
}

pub(crate) fn count_work() {
    WORK.set(WORK.get() + 1);
}

/// Returns a series with a rule for each day, and with a sample for each of so many seconds.
fn filled(
    aggregator: Aggregator,
    (chunk_size, retention): (u32, u64),
    seconds: u64,
    value: fn(u64) -> f64,
) -> Series {
    let options = Options {
        retention,
        chunk_size,
        is_uncompressed: false,
        policy: None,
        ignored_time: 0,
        ignored_value: 0.0,
    };
    let mut series = Series::new(b"k", options, Box::default());
    series.add_rule(Rule::new(b"d", aggregator, Buckets { duration: DAY, align: 0 }));
    (0..seconds).for_each(|second| add(&mut series, 1000 * second, value(second)));
    series
}

fn add(series: &mut Series, time: u64, value: f64) {
    series.add(Sample { time, value }, Policy::Last, &mut Vec::new()).expect("it is within the retention");
}

fn work_of(change: impl FnOnce()) -> u64 {
    let before = WORK.get();
    change();
    WORK.get() - before
}

#[test]
fn a_rule_that_is_made_again_refuses_a_closed_bucket_that_has_lost_samples() {
    let mut series = filled(Aggregator::Sum, (4096, 3_600_000), 87_000, |_| 1.0);
    series.set_links(None, Vec::new());
    series.add_rule(Rule::new(b"d", Aggregator::Sum, Buckets { duration: DAY, align: 0 }));
    let mut late = |time| series.add(Sample { time, value: 1.0 }, Policy::Last, &mut Vec::new()).map(drop);
    assert_eq!((late(DAY - 1), late(DAY + 1)), (Err(crate::Refused::BucketLost), Ok(())));
}

#[test]
fn twa_refuses_to_correct_the_first_number_behind_a_bucket_that_has_lost_samples() {
    let mut series = filled(Aggregator::Twa, (4096, 3_600_000), 87_000, |_| 1.0);
    series.set_links(None, Vec::new());
    series.add_rule(Rule::new(b"d", Aggregator::Twa, Buckets { duration: DAY, align: 0 }));
    let refused = Err(crate::Refused::BucketLost);
    assert_eq!(series.delete(DAY, DAY, &mut Vec::new()).map(drop), refused);
    let mut late = |time| series.add(Sample { time, value: 2.0 }, Policy::Last, &mut Vec::new()).map(drop);
    assert_eq!([DAY, DAY + 1, 2 * DAY].map(&mut late), [refused, Ok(()), Ok(())]);
}

#[test]
fn late_changes_take_no_more_work_in_a_fuller_bucket() {
    type Values = fn(u64) -> f64;
    type Change = fn(&mut Series, u64, u64);
    let kinds: [(Aggregator, u32, Values); 4] = [
        (Aggregator::Avg, 4096, |second| (second % 97) as f64),
        (Aggregator::Min, 48, |second| (second % 97) as f64),
        (Aggregator::Twa, 4096, |_| 1.0),
        (Aggregator::Twa, 256, |_| f64::NAN),
    ];
    let changes: [(&str, Change); 5] = [
        ("forwards", |series, seconds, nth| add(series, 1000 * (seconds + nth), 5.0)),
        ("backwards", |series, seconds, nth| add(series, 1000 * (seconds - nth) - 1, 5.0)),
        ("replacing", |series, seconds, nth| add(series, 1000 * (nth * 7919 % seconds), -1.0)),
        ("the same one", |series, seconds, nth| add(series, 500 * seconds, nth as f64)),
        ("deleting", |series, seconds, nth| {
            let time = 1000 * (nth * 7919 % seconds);
            assert_eq!(series.delete(time, time, &mut Vec::new()), Ok(1));
        }),
    ];
    for (aggregator, chunk_size, value) in kinds {
        let sizes =
            [8_000, 80_000].map(|seconds| (seconds, filled(aggregator, (chunk_size, 0), seconds, value)));
        for ((name, change), last) in changes.into_iter().zip([DAY, DAY - 1].into_iter().cycle()) {
            let [few, many] = sizes.clone().map(|(seconds, mut series)| {
                add(&mut series, last, 1.0);
                work_of(|| (0..300).for_each(|nth| change(&mut series, seconds, nth)))
            });
            assert!(many < 2 * few, "{aggregator:?} in chunks of {chunk_size}, {name}: {few} and {many}");
        }
    }
}

#[test]
fn the_first_late_sample_does_not_read_its_bucket() {
    let mut series = filled(Aggregator::Max, (1024, 0), 80_000, |second| (second % 97) as f64);
    add(&mut series, DAY, 1.0);
    let work = work_of(|| add(&mut series, 40_000_000, 0.0));
    assert!(work < 4_000, "{work}");
}

#[test]
fn a_bucket_that_is_longer_than_the_retention_keeps_no_samples() {
    let series = filled(Aggregator::Sum, (256, 60_000), 80_000, |second| (second % 2) as f64);
    assert_eq!(series.latest_for(b"d"), Some(Sample { time: 0, value: 40_000.0 }));
    assert!(series.memory() < 2_000, "{}", series.memory());
}

fn fields_of(series: &Series) -> Vec<ReadField> {
    let read = |field| match field {
        Field::Integer(number) => ReadField::Integer(number),
        Field::Double(number) => ReadField::Double(number),
        Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
        Field::Printed(_) => unreachable!("a series has its bytes"),
    };
    (0..).map_while(|index| series.field(index)).map(read).collect()
}

fn load(format: Format, fields: Vec<ReadField>) -> Result<Extension, Invalid> {
    let Loaded::Unfinished(mut loader) = (KIND.load)(format, &mut Fields::from(fields))? else {
        unreachable!("a series takes its fields as they come")
    };
    Ok(loader.step(1)?.expect("one step is enough"))
}

#[test]
fn twa_of_a_file_without_notes_begins_at_the_sample_that_has_expired() {
    let mut series = filled(Aggregator::Twa, (48, 20_000), 1, |_| 0.0);
    [DAY + 1000, DAY + 2000].into_iter().for_each(|time| add(&mut series, time, 8.0));
    let without_notes = |field| match field {
        ReadField::Bytes(bytes) if bytes.starts_with(b"rule note") => ReadField::Bytes(Vec::new()),
        other => other,
    };
    let fields = fields_of(&series).into_iter().map(without_notes).collect();
    let mut loaded = load(series.format(), fields).expect("a series");
    let loaded = loaded.downcast_mut::<Series>().expect("a series");
    let after_late_sample = |series: &mut Series| {
        add(series, DAY + 1500, 2.0);
        series.latest_for(b"d").expect("an open bucket")
    };
    assert_eq!(after_late_sample(loaded), after_late_sample(&mut series));
}

#[test]
fn damaged_fields_are_refused_or_make_a_series_that_works() {
    let mut series = filled(Aggregator::Twa, (48, 20_000), 60, |second| second as f64 / 3.0);
    series.set_labels([(b"a"[..].into(), b"b"[..].into())].into());
    series.set_links(Some(b"s"[..].into()), series.rules().to_vec());
    let (fields, mut reasons) = (fields_of(&series), BTreeSet::new());
    let numbers = [0, 1, 3, 4, 7, 9, 5000, LATEST_TIME, u64::MAX].map(ReadField::Integer);
    let others = [ReadField::Double(f64::NAN), ReadField::Bytes(vec![0xff; 9]), ReadField::Bytes(Vec::new())];
    for (at, field) in (0..fields.len()).flat_map(|at| numbers.iter().chain(&others).map(move |it| (at, it)))
    {
        let mut changed = fields.clone();
        changed[at] = field.clone();
        match load(series.format(), changed) {
            Err(Invalid::Broken(reason) | Invalid::Unconfirmed(reason)) => _ = reasons.insert(reason),
            Ok(mut value) => {
                let series: &mut Series = value.downcast_mut().expect("a series");
                for time in [50_001, 59_000, DAY, LATEST_TIME] {
                    _ = series.add(Sample { time, value: 1.0 }, Policy::Sum, &mut Vec::new());
                    _ = series.delete(time, time, &mut Vec::new());
                }
                series.samples.check_invariants();
            }
        }
    }
    for word in [
        "missing",
        "too large",
        "size",
        "option",
        "policy",
        "aggregator",
        "many rules",
        "many samples",
        "tells",
        "note",
    ] {
        assert!(reasons.iter().any(|reason| reason.contains(word)), "{word}: {reasons:?}");
    }
    assert_eq!(
        load(series.format(), fields[1..].to_vec()).err(),
        Some(Invalid::Broken("a string is missing"))
    );
}

#[test]
fn chunks_and_notes_have_to_be_in_their_places() {
    let series = filled(Aggregator::Sum, (48, 50_000), 60, |second| second as f64 / 3.0);
    let (fields, notes) = (fields_of(&series), 2 * OF_CHUNK);
    let end = fields.len() - notes;
    let (last_chunk, first_note) = (end - OF_CHUNK..end, end..end + OF_CHUNK);
    let count_at = end - series.chunks().len() * OF_CHUNK - 1;
    for (repeated, reason) in
        [(last_chunk, "its chunks are out of order"), (first_note, "a note has no rule")]
    {
        let mut changed = [&fields[..], &fields[repeated]].concat();
        changed[count_at] = ReadField::Integer(series.chunks().len() as u64 + 3);
        assert_eq!(load(series.format(), changed).err(), Some(Invalid::Broken(reason)));
    }
}

#[test]
fn version_7_of_redis_has_no_limits_of_ignore() {
    let mut series = filled(Aggregator::Sum, (48, 0), 30, |second| second as f64);
    series.set_links(None, Vec::new());
    let mut fields = fields_of(&series);
    fields.drain(9..11);
    let loaded = load(OF_OLD_REDIS, fields).expect("a series");
    assert!(loaded.downcast().is_some_and(|loaded| series.means_same_as(loaded)));
}
