//! Stored time series: what Redis has written, what no sample of it confirms, and our own format.

use datatypes::extension::Value as _;
use rdb::{Corrupt, Lack, Limits, Value};
use timeseries::{Aggregator, LATEST_TIME, Policy, Refused, Sample, Series};

/// Redis 8.6 has written this value, but for the 4,088 zeros at the end of its chunk. It has the samples (100, 1.5) and (200, 2.5).
pub const OF_REDIS: &str = "07 814d20c1f9360f1009 05016b 02800000ea60 025000 0202 0240c8 040000000000000440 0202 0201 0200 0200 040000000000000000 \
    0201 050673656e736f72 05027331 0200 0201 025000 0202 0225 02813ff8000000000000 0240 64 0240c8 024064 02814004000000000000 0201 0232 \
    0508233b30ff1f000000 00";

/// A series with the policy `last`, the samples (1, 2) and (3, 4), and a rule that sums them for the key `d`.
const OWN: &str = "0781452968b7e4d2f80105016b02000250000202020304000000000000104002020203020002000400000000000000000200\
    02010501640201020a0200020102000400000000000000000201020004000000000000004004000000000000004004000000\
    0000000040040000000000000000040000000000000000020104000000000000004002010400000000000000400201020802\
    0202150281400000000000000002010203020202814010000000000000020b02340508891710000000000000";

/// A series with the samples (3, 4) and (4, 8), whose sample (1, 2) has expired. A rule sums them for the key `d`. Ringslot 0.9 has written it.
const WITHOUT_NOTES: &str = "0781452968b7e4d2f80105016b02010250000202020404000000000000204002020201020002000400000000000000000200\
    02010501640201020a0200020102000400000000000000000202020004000000000000184004000000000000004004000000\
    0000001040040000000000000040040000000000001840020104000000000000004002030400000000000010400201020802\
    0202160281401000000000000002030204020102814020000000000000020a02340508855530000000000000";

/// The same with the notes of its rule, in version 1.
const WITH_NOTES: &str = "0781452968b7e4d2f80105016b02010250000202020404000000000000204002020201020002000400000000000000000200\
    02010501640201020a0200020102000400000000000000000202020004000000000000184004000000000000004004000000\
    0000001040040000000000000040040000000000001840020104000000000000004002030400000000000010400203020802\
    0202160281401000000000000002030204020102814020000000000000020a02340508855530000000000002000200020002\
    02020002000200020002010200050b72756c65206e6f74652031028140000000000000000200028140000000000000000281\
    400000000000000002000200020102814000000000000000020102814000000000000000050b72756c65206e6f7465203100";

fn restore(hex: &str) -> Result<Series, Corrupt> {
    let digits: Vec<u8> = hex.chars().filter_map(|digit| Some(digit.to_digit(16)? as u8)).collect();
    let mut payload: Vec<u8> = digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect();
    rdb::dump::seal(rdb::dump::COMMON_VERSION, 0, &mut payload);
    let Value::Extension(value) = rdb::restore(&payload, &Limits::with_seed(1))? else {
        panic!("another type")
    };
    Ok(value.downcast::<Series>().expect("a series").clone())
}

#[test]
fn a_series_of_redis_is_read() {
    let series = restore(OF_REDIS).expect("a series");
    let samples = [Sample { time: 100, value: 1.5 }, Sample { time: 200, value: 2.5 }];
    assert_eq!(Vec::from_iter(series.between(0, LATEST_TIME, false)), samples);
    assert_eq!((series.options().retention, series.labels().len()), (60_000, 1));
    assert_eq!((series.format().name, series.format().version), ("TSDB-TYPE", 9));
}

#[test]
fn what_no_sample_confirms_is_refused_by_name() {
    for (field, changed, name) in [
        ("025000 0202 0240c8", "025000 0201 0240c8", "without compression"),
        ("0202 0201 0200 0200", "0202 0202 0200 0200", "DUPLICATE_POLICY"),
        ("0202 0201 0200 0200", "0202 0201 0201 050161 0200", "compacted"),
        ("05027331 0200", "05027331 0201", "compaction rule"),
    ] {
        let refusal = restore(&OF_REDIS.replace(field, changed)).expect_err(name);
        assert!(
            matches!(refusal, Corrupt::Lacking(Lack::Unconfirmed(what)) if what.contains(name)),
            "{refusal:?}"
        );
    }
    assert!(matches!(restore(&OF_REDIS.replace("ff1f", "ff0f")), Err(Corrupt::Module(..))));
}

#[test]
fn a_bucket_with_expired_samples_can_be_corrected_only_with_the_notes_of_its_rule() {
    for (hex, replaced, sum) in [(WITH_NOTES, Ok(()), 46.0), (WITHOUT_NOTES, Err(Refused::BucketLost), 30.0)]
    {
        let mut series = restore(hex).expect("a series");
        let mut add =
            |time, value| series.add(Sample { time, value }, Policy::Last, &mut Vec::new()).map(drop);
        assert_eq!((add(3, 20.0), add(5, 16.0)), (replaced, Ok(())));
        assert_eq!(series.latest_for(b"d"), Some(Sample { time: 0, value: sum }));
    }
}

#[test]
fn version_1_of_our_own_format_is_kept() {
    let series = restore(OWN).expect("a series");
    assert_eq!((series.rules()[0].aggregator, series.count()), (Aggregator::Sum, 2));
    assert_eq!(series.latest_for(b"d"), Some(Sample { time: 0, value: 6.0 }));
    assert_eq!(series.options().policy.map(|policy| policy.name()), Some("last"));
}
