//! Reads anything as writes to an array or, after an `R`, as a line with a regular expression and then a text.

use arrays::grep::{EXPRESSION_MAX, Grep, Test};
use arrays::number::{Operation, Total};
use arrays::{Array, Item, LAST_INDEX};
use datatypes::extension::Extension;
use std::collections::BTreeMap;

/// Checks that nothing panics, that an array has what a map has after the same writes, and that its payload has that, too.
pub fn check(input: &[u8]) {
    match input {
        [b'R', text @ ..] => search(text),
        writes => write(writes),
    }
}

fn search(text: &[u8]) {
    let (expression, text) = text.split_at(text.iter().position(|&byte| byte == b'\n').unwrap_or(0));
    let expression = &expression[..expression.len().min(EXPRESSION_MAX)];
    for ignores_case in [false, true] {
        _ = Grep::new(&[(Test::Expression, expression)], false, ignores_case)
            .map(|mut grep| grep.passes(text));
    }
    if let Total::Number(number) = Operation::Sum.apply(Total::None, Item::Str(expression), &mut Vec::new()) {
        assert!(number.to_short_text().len() < 30);
    }
}

/// A write has four bytes: what it does, an index with its shift, and a count. The input that follows is its values.
fn write(mut input: &[u8]) {
    let (mut array, mut model) = (Array::default(), BTreeMap::new());
    while let Some((&[what, index, shift, count], rest)) = input.split_first_chunk() {
        let first = (u64::from(index) << (shift % 64)).min(LAST_INDEX);
        let range = first..=first.saturating_add(count.into()).min(LAST_INDEX);
        if what.is_multiple_of(4) {
            let before = model.len();
            model.retain(|index, _| !range.contains(index));
            assert_eq!(array.remove(range), (before - model.len()) as u64);
        } else {
            let value = &rest[..rest.len().min(usize::from(what / 4).pow(2))];
            range.for_each(|index| assert_eq!(array.set(index, value), model.insert(index, value).is_none()));
        }
        input = rest;
    }
    if model.is_empty() {
        return assert_eq!(array.length(), 0);
    }
    let mut payload = Vec::new();
    rdb::dump(rdb::Value::Extension(Extension::of(array)).as_ref(), &mut payload);
    let Ok(rdb::Value::Extension(loaded)) = rdb::restore(&payload, &rdb::Limits::with_seed(1)) else {
        panic!("what was dumped can be restored")
    };
    let mut expected = model.into_iter().rev();
    loaded.downcast::<Array>().expect("it is an array").scan(LAST_INDEX, 0, |index, element| {
        assert!(expected.next().is_some_and(|(at, value)| at == index && element.is(value)));
        true
    });
    assert_eq!(expected.next(), None);
}
