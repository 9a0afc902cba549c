//! Fields that no server writes are refused, or make a value on which every operation works.

use crate::counts::top_k;
use crate::digests::{check_estimates, digest};
use crate::filters::{bloom, cuckoo};
use crate::support::{any, fields, item, load, reloaded};
use datatypes::extension::{Extension, ReadField, Value};
use sketches::{Bloom, CountMin, Cuckoo, TDigest, TopK};

/// Returns values of each format that have some items.
fn values() -> Vec<Box<dyn Value>> {
    let mut values = [
        Extension::of(bloom(0.01, 10, 2)),
        Extension::of(bloom(0.01, 100, 0)),
        Extension::of(cuckoo(16, 2, 20, 2)),
        Extension::of(CountMin::new(4, 2, &mut any).unwrap()),
        Extension::of(top_k(3, 4, 2, 0.9)),
        Extension::of(digest(5, &[])),
        Extension::of(digest(5, &[1.0])),
    ];
    values[..6].iter_mut().for_each(|value| operate(value, 0));
    let copy = |value| match value {
        Extension::Large(boxed) => boxed.copy(),
        _ => unreachable!("a sketch has no compact form"),
    };
    values.map(copy).into()
}

/// Uses a value in every way. Afterwards it can still be stored and loaded.
fn operate(value: &mut Extension, first: u32) {
    let room = &mut |bytes| bytes < 1 << 20;
    let items = (first..first + 30).map(item);
    if let Some(filter) = value.downcast_mut::<Bloom>() {
        items.for_each(|item| assert!(filter.add(&item, room).is_err() || filter.contains(&item)));
        reloaded(filter).preview(100);
    } else if let Some(filter) = value.downcast_mut::<Cuckoo>() {
        items.for_each(|item| assert!(filter.add(&item, 9, room).is_err() || filter.count(&item) > 0));
        filter.delete(&item(first));
        filter.compact();
        reloaded(filter).preview(100);
    } else if let Some(sketch) = value.downcast_mut::<CountMin>() {
        items.for_each(|item| assert!(sketch.increment(&item, 2) >= 2));
        _ = CountMin::merged(&[(sketch, 3)], room);
        reloaded(sketch).preview(100);
    } else if let Some(sketch) = value.downcast_mut::<TopK>() {
        items.zip([1, 100_000].into_iter().cycle()).for_each(|(item, times)| _ = sketch.add(&item, times));
        reloaded(sketch).preview(100);
    } else if let Some(digest) = value.downcast_mut::<TDigest>() {
        digest.preview(100);
        (0..30).for_each(|number| _ = digest.add(&[number.into()]));
        check_estimates(&reloaded(digest));
    }
}

fn replacements(field: &ReadField) -> Vec<ReadField> {
    match field {
        ReadField::Integer(number) => {
            let near = [number.wrapping_sub(1), number + 1, number * 2];
            let far = [0, 1, 255, 256, 512, 65_535, u32::MAX.into(), 1 << 32, i64::MAX as u64, u64::MAX];
            near.into_iter().chain(far).map(ReadField::Integer).collect()
        }
        ReadField::Double(_) => {
            let finite = [0.0, -1.0, 0.5, 1.0, 1.0 - f64::EPSILON, 5e-324, 1e-300, 9e15, f64::MAX, f64::MIN];
            finite.into_iter().chain([f64::NAN, f64::INFINITY]).map(ReadField::Double).collect()
        }
        ReadField::Bytes(bytes) => {
            let len = bytes.len();
            [vec![], vec![0; len], vec![255; len], bytes[1..].into(), bytes.repeat(2)]
                .map(ReadField::Bytes)
                .into()
        }
    }
}

#[test]
fn any_field_may_be_wrong_or_missing() {
    for value in values() {
        let stored = fields(&*value);
        for (index, field) in stored.iter().enumerate() {
            assert!(load(value.kind(), value.format(), stored[..index].into()).is_err());
            for replacement in replacements(field) {
                let mut changed = stored.clone();
                changed[index] = replacement;
                if let Ok(mut loaded) = load(value.kind(), value.format(), changed) {
                    operate(&mut loaded, 100);
                }
            }
        }
    }
}

#[test]
fn a_value_can_be_moved_and_freed_in_steps() {
    for mut value in values() {
        let (stored, memory) = (fields(&*value), value.memory());
        assert_eq!(value.gather(|_| false), 0);
        assert!(value.gather(|_| true) > 0);
        assert_eq!((fields(&*value), value.memory()), (stored, memory));
        assert!((0..10).any(|_| value.dismantle(1)));
    }
}
