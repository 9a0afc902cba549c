//! Equality and order of values.

use crate::{Budget, Error, Json};
use std::cmp::Ordering;

/// Whether an integer equals a float of the same value.
#[derive(Clone, Copy, PartialEq)]
pub enum Numbers {
    ByValue,
    ByTypeAndValue,
}

/// Returns whether two values are equal. The order of members does not count.
pub fn equal(left: Json<'_>, right: Json<'_>, numbers: Numbers, budget: &mut Budget) -> Result<bool, Error> {
    if !(left.is_container() && left.type_of() == right.type_of()) {
        budget.read(if left.text_len() == right.text_len() { left.text_len() } else { 0 })?;
        return Ok(match (left.number(), right.number()) {
            (Some(left), Some(right)) if numbers == Numbers::ByValue => left.compare(right).is_eq(),
            (Some(left), Some(right)) => left == right,
            _ => left.text().is_some() && left.text() == right.text(),
        });
    }
    budget.read(left.scanned_bytes() + right.scanned_bytes())?;
    if left.count() != right.count() {
        return Ok(false);
    }
    for (ours, theirs) in left.children().zip(right.children()) {
        budget.read(ours.name.len())?;
        let other = if ours.name == theirs.name {
            Some(theirs.value)
        } else {
            budget.read(right.scanned_bytes())?;
            right.member(ours.name).map(|(_, value)| value)
        };
        if !other.map_or(Ok(false), |other| equal(ours.value, other, numbers, budget))? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Compares two numbers or two strings. Other scalars are only ever equal, and arrays and objects have no order.
pub fn order(left: Json<'_>, right: Json<'_>, budget: &mut Budget) -> Result<Option<Ordering>, Error> {
    if let (Some(left), Some(right)) = (left.number(), right.number()) {
        return Ok(Some(left.compare(right)));
    }
    if left.is_container() || right.is_container() {
        return Ok(None);
    }
    budget.read(left.text_len() + right.text_len())?;
    Ok(match (left.string(), right.string()) {
        (Some(left), Some(right)) => Some(left.cmp(&right)),
        _ => (left.text() == right.text()).then_some(Ordering::Equal),
    })
}

/// Returns the index of the first element that equals `wanted`, as JSON.ARRINDEX does: from `start` to before `stop`, which
/// count from the end if they are negative. A `stop` of 0 is the end.
pub fn position(
    array: Json<'_>,
    wanted: Json<'_>,
    (start, stop): (i64, i64),
    budget: &mut Budget,
) -> Result<Option<usize>, Error> {
    budget.read(array.scanned_bytes())?;
    let len = array.count() as i64;
    let from_start = |index: i64| if index < 0 { (index + len).max(0) } else { index };
    let start = from_start(start).min(len - 1).max(0) as usize;
    let stop = if stop == 0 { len } else { from_start(stop).min(len) } as usize;
    for (index, element) in (start..stop).zip(array.children_from(start)) {
        if equal(element.value, wanted, Numbers::ByTypeAndValue, budget)? {
            return Ok(Some(index));
        }
    }
    Ok(None)
}
