//! Stored values: fields that Redis 8.2 has written for the same commands, and our own formats, which must stay readable.

use crate::counts::top_k;
use crate::digests::digest;
use crate::filters::{bloom, cuckoo};
use crate::support::{any, fields, item, load};
use datatypes::extension::{Format, Invalid, ReadField, Value};
use sketches::{Bloom, CountMin, Cuckoo, TDigest, TopK, chunks};

fn hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

/// Reads fields from a text: integers, numbers with a point, and strings in hex behind `x`.
fn parse(text: &str) -> Vec<ReadField> {
    let field = |word: &str| match word.strip_prefix('x') {
        Some(digits) => ReadField::Bytes(hex(digits)),
        None if word.contains('.') => ReadField::Double(word.parse().unwrap()),
        None => ReadField::Integer(word.parse().unwrap()),
    };
    text.split_whitespace().map(field).collect()
}

/// Checks that a value is stored as these fields, and that these are loaded as the same value.
#[track_caller]
fn check<T: Value>(value: &T, name: &'static str, version: u16, stored: &str) {
    assert_eq!((value.format(), fields(value)), (Format { name, version }, parse(stored)));
    let loaded = load(value.kind(), value.format(), parse(stored)).unwrap();
    assert_eq!(fields(loaded.downcast::<T>().unwrap()), parse(stored));
}

#[test]
fn a_bloom_filter_is_stored_as_by_redis() {
    let mut filter = bloom(0.01, 10, 2);
    (1..=25).for_each(|number| _ = filter.add(&item(number), &mut any));
    let stored = "25 2 5 2  10 0.005 8 11.027753418256411 128 0 xe5d8fd9a8d69a0c68607d084d1c42a1b 10
        20 0.0025 9 12.470448459145377 256 0 x551a2554cd55743c15d60e981641d0b4ef04c5c900c5c155a9538421678057c5 15";
    check(&filter, "MBbloom--", 4, stored);
}

#[test]
fn a_count_min_sketch_is_stored_as_by_redis() {
    let mut sketch = CountMin::new(4, 2, &mut any).unwrap();
    sketch.increment(b"a", 3);
    check(&sketch, "CMSk-TYPE", 0, "4 2 3 x0000000000000000030000000000000003000000000000000000000000000000");
}

#[test]
fn a_t_digest_is_stored_as_by_redis() {
    let digest = digest(10, &(1..=20).map(f64::from).collect::<Vec<_>>());
    let stored = "10. 1. 20. 70 8 0 1 20. 0.  1. 2. 4. 9. 14.5 17.5 19. 20.  1. 1. 3. 7. 4. 2. 1. 1.";
    check(&digest, "TDIS-TYPE", 0, stored);
    assert_eq!([digest.quantile(0.5), digest.quantile(0.9)], [Some(10.5), Some(19.0)]);
}

#[test]
fn a_top_k_sketch_is_stored_as_by_redis_but_for_its_pointers() {
    let stored = |[first, second, third]: [&str; 3]| {
        format!(
            "3 8 2 1. x000000000000000010dea5ae0100000000000000000000000000000000000000\
            97eddf2a02000000000000000000000017f53cf2020000000000000000000000\
            000000000000000097eddf2a0200000000000000000000000000000000000000\
            17f53cf2020000000000000000000000e36c9ac0010000000000000000000000 \
            xe36c9ac001000000{first}0100000000000000\
            17f53cf201000000{second}0300000000000000\
            97eddf2a01000000{third}0200000000000000 x6400 x6100 x6200"
        )
    };
    let mut sketch = top_k(3, 8, 2, 1.0);
    b"abacabd".chunks(1).for_each(|item| _ = sketch.add(item, 1));
    check(&sketch, "TopK-TYPE", 0, &stored(["0300000000000000"; 3]));
    let of_redis = parse(&stored(["788725e531730000", "488825e531730000", "588825e531730000"]));
    let loaded = load(sketch.kind(), sketch.format(), of_redis).unwrap();
    assert_eq!(loaded.downcast::<TopK>().unwrap().list(), [(&b"a"[..], 3), (b"b", 2), (b"d", 1)]);
}

#[test]
fn layouts_that_no_sample_confirms_are_refused_by_name() {
    for (kind, name, version, stored, named) in [
        (&sketches::cuckoo::KIND, "MBbloomCF", 4, "1 4 1 0 2 20 1 4 x0000c40000000000", "Cuckoo"),
        (&sketches::bloom::KIND, "MBbloom--", 4, "0 1 1 2 1 0.01 7 9.5 64 0 x0000000000000000 0", "options"),
        (&sketches::bloom::KIND, "MBbloom--", 4, "0 1 5 2 1 0.01 7 9.5 64 6 x0000000000000000 0", "bitmap"),
        (&sketches::t_digest::KIND, "TDIS-TYPE", 0, "10. 1. 3. 70 0 3 0 0. 3.", "unmerged"),
    ] {
        let refusal = load(kind, Format { name, version }, parse(stored)).err();
        assert!(matches!(refusal, Some(Invalid::Unconfirmed(text)) if text.contains(named)), "{refusal:?}");
    }
}

#[test]
fn a_t_digest_gets_the_observation_back_that_redis_stack_does_not_store() {
    for (stored, values) in [
        ("100. -3. -3. 610 0 1 0 0. 1.", &[-3.0][..]),
        // Redis has restarted behind the first value.
        ("100. 3. 5. 610 2 0 1 2. 0.  0. 5.  0. 1.", &[3.0, 5.0]),
        ("100. 3. 5. 610 2 0 1 2. 0.  0. 3.  0. 1.", &[3.0, 5.0]),
    ] {
        let expected = digest(100, values);
        let loaded = load(expected.kind(), expected.format(), parse(stored)).unwrap();
        let loaded = loaded.downcast::<TDigest>().unwrap();
        assert_eq!((loaded.range(), &fields(loaded)[7..]), (expected.range(), &fields(&expected)[7..]));
    }
}

#[test]
fn a_top_k_sketch_of_redis_loads_after_an_increment_of_0() {
    let stored = "1 1 1 0.9 x17f53cf200000000 x17f53cf201000000908265be507f00000000000000000000 x6100";
    let kind = &sketches::top_k::KIND;
    assert!(
        load(kind, kind.formats[0], parse(stored)).unwrap().downcast::<TopK>().unwrap().list().is_empty()
    );
}

#[test]
fn a_bloom_filter_that_does_not_scale_keeps_the_format_of_its_maker() {
    let mut filter = bloom(0.01, 10, 0);
    (1..=5).for_each(|number| _ = filter.add(&item(number), &mut any));
    let bits = "128 0 x051865000160004684065080d1442813 5";
    let ours = format!("10 0.009000000000000001 7 9.804352486480402 {bits}");
    check(&filter, "RSlot-BF-", 1, &format!("5 1 0 0 {ours}"));
    let of_redis = format!("5 1 13 2 10 0.01 7 9.585058377367446 {bits}");
    for (name, version, stored) in [("MBbloom--", 4, of_redis), ("RSlot-BF-", 1, format!("5 1 0 0 {ours}"))] {
        let loaded = load(filter.kind(), Format { name, version }, parse(&stored)).unwrap();
        let loaded = loaded.downcast::<Bloom>().unwrap();
        check(loaded, name, version, &stored);
        assert!(
            loaded.expansion().is_none() && (1..=5).all(|number| loaded.contains(&item(number))),
            "{name}"
        );
    }
    assert_eq!(
        chunks::next(&filter, 1),
        Some((17, [&b"RSlot-BF\x01\x11\0\0\0\0\0\0\0"[..], &filter.filters()[0].bitmap].concat()))
    );
    assert!(chunks::body::<Bloom>(9, b"\x01\x08\x00\x80\x00\x04 \x00").is_err());
}

#[test]
fn a_cuckoo_filter_and_its_chunks_have_our_formats() {
    let mut filter = cuckoo(8, 2, 20, 2);
    (1..=20).for_each(|number| filter.add(&item(number), 9, &mut any).unwrap());
    filter.delete(&item(20));
    check(&filter, "RSlot-CF-", 1, "2 19 1 2 20 2 x96b439b407ad8319 x0400e6009ca200612a00380034b99c1e");

    let first = b"RSlot-CF\x01\x01\0\0\0\0\0\0\0\0i\x02\0\0\0\0\0\0\0i\x13\0\0\0\0\0\0\0i\x01\0\0\0\0\0\0\0\
        i\x02\0\0\0\0\0\0\0i\x14\0\0\0\0\0\0\0i\x02\0\0\0\0\0\0\0a\x08\0\0\0\0\0\0\0a\x10\0\0\0\0\0\0\0";
    assert_eq!(chunks::next(&filter, 0), Some((1, first.into())));
    let begun = chunks::begin::<Cuckoo>(chunks::body::<Cuckoo>(1, first).unwrap(), &mut any).unwrap();
    assert_eq!(begun.downcast::<Cuckoo>().unwrap().shape(), filter.shape());
}
