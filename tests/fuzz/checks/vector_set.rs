//! Reads anything as the fields of a vector set or, after an `F`, as a line with a filter and then attributes.

use datatypes::extension::{Field, Loaded, ReadField, Value};
use vectors::filter::Filter;
use vectors::set::{KIND, Query, VectorSet};

/// Checks that nothing panics, and that a set which is accepted can be searched, changed, saved and loaded.
pub fn check(input: &[u8]) {
    match input {
        [b'F', text @ ..] => {
            let (filter, attributes) =
                text.split_at(text.iter().position(|&byte| byte == b'\n').unwrap_or(0));
            _ = Filter::parse(filter).map(|filter| filter.accepts(attributes));
        }
        [_, fields @ ..] => load(parse(fields)).into_iter().for_each(use_up),
        [] => {}
    }
}

/// A byte below 127 is an integer, 127 stands before one of eight bytes, and 128 plus a length stands before a string.
fn parse(mut input: &[u8]) -> Vec<ReadField> {
    let mut fields = Vec::new();
    while let Some(&first) = input.split_off_first() {
        let length = if first == 127 { 8 } else { usize::from(first.saturating_sub(128)) };
        let Some(bytes) = input.split_off(..length) else { break };
        fields.push(match first {
            ..127 => ReadField::Integer(first.into()),
            127 => ReadField::Integer(u64::from_le_bytes(bytes.try_into().expect("eight bytes"))),
            _ => ReadField::Bytes(bytes.to_vec()),
        });
    }
    fields
}

fn load(fields: Vec<ReadField>) -> Option<VectorSet> {
    let Loaded::Unfinished(mut loader) = (KIND.load)(KIND.formats[0], &mut fields.into()).ok()? else {
        unreachable!("a set is loaded in steps")
    };
    loop {
        if let Some(value) = loader.step(100).ok()? {
            return value.downcast().cloned();
        }
    }
}

fn fields_of(set: &VectorSet) -> Vec<ReadField> {
    let indexes = std::iter::successors(Some(0), |&index| set.field(index).map(|_| set.next_field(index)));
    let fields = indexes.map_while(|index| set.field(index)).map(|field| match field {
        Field::Integer(number) => ReadField::Integer(number),
        Field::Bytes(bytes) => ReadField::Bytes(bytes.to_vec()),
        other => unreachable!("{other:?}"),
    });
    fields.collect()
}

fn use_up(mut set: VectorSet) {
    let query = Query { count: 1, ef: 1, epsilon: None, filter: None, filter_effort: 1, is_exact: false };
    let values = vec![0.5; set.shape().reduced_from.unwrap_or(set.shape().dimensions)];
    set.insert(b"new", &values, 4, None);
    while !set.is_empty() {
        let fields = fields_of(&set);
        assert_eq!(fields_of(&load(fields.clone()).expect("what was saved can be loaded")), fields);
        assert!(set.nth(0).values().iter().all(|value| !value.is_nan()));
        let nearest = set.similar_to_values(&values, &query)[0];
        assert!((0.0..=1.0).contains(&nearest.score));
        let name = nearest.item.name().to_vec();
        assert!(set.remove(&name));
    }
}
