//! The stored fields of a time series with any changes: they are refused, or every operation works on the series.

use datatypes::extension::{Field, Fields, Loaded, ReadField, Value};
use timeseries::{
    Aggregation, Aggregator, Buckets, Filter, LATEST_TIME, Options, Policy, Range, Rule, Sample, Series,
    Stamp,
};

const BUCKETS: Buckets = Buckets { duration: 7, align: 3 };

/// Returns the fields of a series with several chunks, and a rule with notes.
fn fields() -> (Series, Vec<ReadField>) {
    let options = Options {
        retention: 800,
        chunk_size: 48,
        is_uncompressed: false,
        policy: None,
        ignored_time: 0,
        ignored_value: 0.0,
    };
    let mut series = Series::new(b"k", options, [(b"a"[..].into(), b"b"[..].into())].into());
    series.set_links(None, vec![Rule::new(b"d", Aggregator::Twa, BUCKETS)]);
    (0..40).for_each(|n| {
        _ = series.add(Sample { time: n * n, value: n as f64 / 3.0 }, Policy::Last, &mut Vec::new())
    });
    let read = |field| match field {
        Field::Integer(number) => ReadField::Integer(number),
        Field::Double(number) => ReadField::Double(number),
        Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
        Field::Printed(_) => unreachable!("a series has its bytes"),
    };
    let fields = (0..).map_while(|index| series.field(index)).map(read).collect();
    (series, fields)
}

/// Each nine bytes of the input name a field and give it a new number. That is also the time of a sample.
pub fn check(input: &[u8]) {
    let _ = Filter::parse(input.split(|&byte| byte == b' ')).map(|filter| filter.matches(&[]));
    let ((original, mut fields), changes) = (fields(), input.as_chunks::<9>().0);
    let changes = changes.iter().map(|[at, number @ ..]| (usize::from(*at), u64::from_le_bytes(*number)));
    for (at, number) in changes.clone() {
        match fields.get_mut(at) {
            Some(ReadField::Integer(old)) => *old = number,
            Some(ReadField::Double(old)) => *old = f64::from_bits(number),
            Some(ReadField::Bytes(old)) => {
                old.iter_mut().zip(number.to_le_bytes()).for_each(|(old, new)| *old ^= new)
            }
            None => {}
        }
    }
    let Ok(Loaded::Unfinished(mut loader)) =
        (timeseries::KIND.load)(original.format(), &mut Fields::from(fields))
    else {
        return;
    };
    let Ok(Some(mut value)) = loader.step(1) else { return };
    let series: &mut Series = value.downcast_mut().expect("a series");
    let aggregators = vec![Aggregator::Twa, Aggregator::StdS];
    let aggregation =
        Some(Aggregation { aggregators, buckets: BUCKETS, stamp: Stamp::Middle, shows_empty: false });
    for (at, number) in changes {
        let time = number & LATEST_TIME;
        match at % 4 {
            0 => _ = series.delete(time / 2, time, &mut Vec::new()),
            _ => _ = series.add(Sample { time, value: f64::from_bits(number) }, Policy::Sum, &mut Vec::new()),
        }
        let range =
            Range { from: time / 3, is_reverse: at % 2 == 0, aggregation: aggregation.clone(), ..Range::ALL };
        range.run(series, series.latest_for(b"d"), &mut |_, _| {}).expect("it has no empty buckets");
    }
    let times = Vec::from_iter(series.between(0, LATEST_TIME, false).map(|sample| sample.time));
    assert!(times.is_sorted_by(|one, next| one < next) && times.len() as u64 == series.count());
}
