//! Fields that no server writes are refused, or make a value on which every operation works.

use crate::counts::top_k;
use crate::digests::digest;
use crate::filters::{bloom, cuckoo};
use crate::support::{any, check, fields, load, operate};
use datatypes::extension::{Extension, ReadField, Value};
use datatypes::repack::Repacking;
use sketches::CountMin;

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
    values[..6].iter_mut().for_each(|value| operate(value, &(0..30).collect::<Vec<_>>()));
    let copy = |value| match value {
        Extension::Large(boxed) => boxed.copy(),
        _ => unreachable!("a sketch has no compact form"),
    };
    values.map(copy).into()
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
                    operate(&mut loaded, &(100..130).collect::<Vec<_>>());
                }
            }
        }
    }
}

#[test]
fn a_value_can_be_moved_and_freed_in_steps() {
    for mut value in values() {
        let (stored, memory) = (fields(&*value), value.memory());
        assert_eq!(Repacking::all(|_| false, 1, |repacking| value.repack(repacking)).0, 0);
        assert!(Repacking::all(|_| true, 1, |repacking| value.repack(repacking)).0 > 0);
        assert_eq!((fields(&*value), value.memory()), (stored, memory));
        assert!((0..10).any(|_| value.dismantle(1)));
    }
}

#[test]
fn the_seeds_of_the_fuzz_target_are_loaded_and_may_have_any_byte_wrong() {
    let seeds =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/fuzz/seeds/sketch")).unwrap();
    for path in seeds.map(|entry| entry.unwrap().path()) {
        let seed = std::fs::read(&path).unwrap();
        assert!(check(&seed), "{}", path.display());
        for (at, flip) in (0..seed.len()).flat_map(|at| [1, 8, 64, 128, 255].map(|flip| (at, flip))) {
            let mut changed = seed.clone();
            changed[at] ^= flip;
            check(&changed);
        }
    }
}
