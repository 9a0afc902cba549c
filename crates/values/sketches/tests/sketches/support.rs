//! Stores and loads values, as `rdb` does, and uses them. The fuzz target `sketch` runs [`check`].

#![allow(dead_code, reason = "the fuzz target uses a part")]

use datatypes::extension::{Extension, Field, Fields, Format, Invalid, Kind, Loaded, ReadField, Value};
use sketches::chunks::{self, Chunked};
use sketches::{Bloom, CountMin, Cuckoo, TDigest, TopK, bloom, count_min, cuckoo, t_digest, top_k};

/// A room that has every size.
pub fn any(_: usize) -> bool {
    true
}

/// Returns the fields of a value.
pub fn fields(value: &dyn Value) -> Vec<ReadField> {
    let read = |index| {
        Some(match value.field(index)? {
            Field::Integer(number) => ReadField::Integer(number),
            Field::Double(number) => ReadField::Double(number),
            Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
            Field::Printed(len) => {
                let (mut place, mut bytes) = (Vec::new(), Vec::new());
                while bytes.len() < len {
                    value.print(index, &mut place, 50, &mut bytes);
                }
                assert_eq!(bytes.len(), len);
                ReadField::Bytes(bytes)
            }
        })
    };
    (0..).map_while(read).collect()
}

/// Makes a value from fields.
pub fn load(kind: &Kind, format: Format, fields: Vec<ReadField>) -> Result<Extension, Invalid> {
    let mut fields = Fields::from(fields);
    match (kind.load)(format, &mut fields)? {
        Loaded::Value(value) if fields.left() == 0 => Ok(value),
        _ => Err(Invalid::Broken("fields are left")),
    }
}

/// Returns a value after it was stored and loaded.
pub fn reloaded<T: Value + Clone>(value: &T) -> T {
    let loaded = load(value.kind(), value.format(), fields(value)).expect("what was stored can be loaded");
    let loaded: &T = loaded.downcast().expect("the type stays");
    assert_eq!((loaded.format(), fields(loaded)), (value.format(), fields(value)));
    loaded.clone()
}

/// Returns the name of an item.
pub fn item(number: impl std::fmt::Display) -> Vec<u8> {
    format!("item{number}").into_bytes()
}

/// Returns numbers from 0 to below 1 that look random.
pub fn uniform() -> impl Iterator<Item = f64> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(1 << 63), next).map(|state| (state >> 11) as f64 / (1u64 << 53) as f64)
}

/// Checks that all estimates are numbers in their range, and rise with their argument.
pub fn check_estimates(digest: &TDigest) {
    let Some((min, max)) = digest.range() else { return assert_eq!(digest.quantile(0.5), None) };
    let values: Vec<f64> = (0..=20).map(|step| digest.quantile(f64::from(step) / 20.0).unwrap()).collect();
    assert!(values.is_sorted() && (values[0], values[20]) == (min, max), "{values:?}");
    let shares: Vec<f64> = values.iter().map(|&value| digest.cdf(value).unwrap()).collect();
    assert!(shares.is_sorted() && shares[0] >= 0.0 && shares[20] <= 1.0, "{shares:?}");
    assert!((0.0..=1.0).contains(&digest.cdf(0.0).unwrap()));
    for (low, high) in [(0.0, 1.0), (0.0, 1e-300), (0.3, 0.6), (1.0 - f64::EPSILON, 1.0)] {
        assert!((min..=max).contains(&digest.trimmed_mean(low, high).unwrap()));
    }
}

/// A room for arrays that are quick to compare.
fn small(bytes: usize) -> bool {
    bytes < 1 << 16
}

/// Changes a value by one operation for each step. Afterwards it can still be read, stored and loaded.
pub fn operate(value: &mut Extension, steps: &[u8]) {
    for &step in steps {
        let item = item(step / 2);
        if let Some(filter) = value.downcast_mut::<Bloom>() {
            assert!(filter.add(&item, &mut small).is_err() || filter.contains(&item));
        } else if let Some(filter) = value.downcast_mut::<Cuckoo>() {
            match step % 16 {
                1 | 3 | 5 => _ = filter.delete(&item),
                7 => filter.compact(),
                _ => assert!(filter.add(&item, 9, &mut small).is_err() || filter.count(&item) > 0),
            }
        } else if let Some(sketch) = value.downcast_mut::<CountMin>() {
            assert!(sketch.increment(&item, 1 << (step % 40)) > 0);
            _ = CountMin::merged(&[(sketch, (step as i8).into())], &mut small);
        } else if let Some(sketch) = value.downcast_mut::<TopK>() {
            sketch.add(&item, if step % 2 == 0 { 1 } else { 100_000 >> (step % 16) });
        } else if let Some(digest) = value.downcast_mut::<TDigest>() {
            match step % 16 {
                1 => _ = digest.absorb(&digest.with_compression(step.into())),
                _ => _ = digest.add(&[f64::from(step as i8) * if step % 16 == 3 { 1e306 } else { 1.0 }]),
            }
        }
    }
    value.downcast().into_iter().for_each(check_estimates);
    let Extension::Large(value) = value else { unreachable!("a sketch has no compact form") };
    value.preview(100);
    let Ok(Extension::Large(loaded)) = load(value.kind(), value.format(), fields(&***value)) else {
        panic!("what was stored is refused")
    };
    assert_eq!(fields(&**loaded), fields(&***value));
}

/// Makes a value from any input, and operates on it. Returns whether there was a value.
///
/// The first byte chooses a format, whose fields follow, or one of the two filters, whose chunks follow. The rest are steps.
pub fn check(input: &[u8]) -> bool {
    let kinds = [&bloom::KIND, &cuckoo::KIND, &count_min::KIND, &top_k::KIND, &t_digest::KIND];
    let mut formats =
        kinds.into_iter().flat_map(|kind| kind.formats.iter().map(move |&format| (kind, format)));
    let Some((&choice, mut rest)) = input.split_first() else { return false };
    let fields: Vec<_> = std::iter::from_fn(|| take_field(&mut rest)).collect();
    let value = match formats.nth(usize::from(choice % 9)) {
        Some((kind, format)) => load(kind, format, fields).ok(),
        None if choice % 9 == 7 => from_chunks::<Bloom>(&fields),
        None => from_chunks::<Cuckoo>(&fields),
    };
    value.map(|mut value| operate(&mut value, &rest[..rest.len().min(300)])).is_some()
}

/// Takes `i` or `d` and eight bytes, or `s`, a length and so many bytes. Takes nothing else.
fn take_field(input: &mut &[u8]) -> Option<ReadField> {
    let (field, rest) = match input.split_first()? {
        (b'i', rest) => rest
            .split_first_chunk()
            .map(|(number, rest)| (ReadField::Integer(u64::from_le_bytes(*number)), rest))?,
        (b'd', rest) => rest
            .split_first_chunk()
            .map(|(number, rest)| (ReadField::Double(f64::from_le_bytes(*number)), rest))?,
        (b's', [len, rest @ ..]) => rest
            .split_at_checked(usize::from(*len))
            .map(|(bytes, rest)| (ReadField::Bytes(bytes.into()), rest))?,
        _ => return None,
    };
    *input = rest;
    Some(field)
}

/// Loads pairs of an iterator and a chunk, as LOADCHUNK does.
fn from_chunks<T: Chunked>(fields: &[ReadField]) -> Option<Extension> {
    let mut value = None;
    for pair in fields.chunks(2) {
        let [ReadField::Integer(iterator), ReadField::Bytes(chunk)] = pair else { continue };
        match chunks::body::<T>(*iterator, chunk) {
            Ok(body) if *iterator == chunks::FIRST => value = chunks::begin::<T>(body, &mut small).ok(),
            Ok(body) => _ = chunks::fill::<T>(value.as_mut()?.downcast_mut()?, *iterator, body),
            Err(_) => {}
        }
    }
    value
}
