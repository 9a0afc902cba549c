//! The commands that change an array.

use super::{Outcome, index, indexes, unsigned};
use crate::framework::patch::Call;
use crate::framework::{Event, Exec};
use arrays::{Array, Before, LAST_INDEX};
use datatypes::collection::{Collection, Parts};
use datatypes::extension::{Extension, Undo, Value};
use keyspace::{ExpiryChange, Key, NewValue, ValueRef};
use resp::{Args, Reply, parse_integer};
use state::error::{ArrayError, CommandError};
use std::ops::RangeInclusive;

type Kept = Option<Box<dyn Undo>>;

/// Lets `write` put elements into the array under a key, which is made if it is not there. If `write` fails, it has changed nothing.
fn put<T>(
    cx: &mut Exec,
    key: &Key,
    write: impl FnOnce(&mut Array) -> Result<T, ArrayError>,
) -> Result<T, CommandError> {
    let mut edit = cx.keys.edit::<Extension>(key)?;
    if !edit.was_there() {
        let mut array = Array::default();
        let result = write(&mut array)?;
        *edit = Extension::of(array);
        return Ok(result);
    }
    let mut outcome = Err(CommandError::WrongType);
    edit.change_if(|value| {
        outcome = value.downcast_mut().ok_or(CommandError::WrongType).and_then(|array| Ok(write(array)?));
        outcome.is_ok()
    });
    outcome
}

/// Returns the array under a key that may be changed next.
fn look<'a>(cx: &'a mut Exec, key: &Key) -> Result<Option<&'a Array>, CommandError> {
    let array = cx.keys.find_for_write(key).map(|entry| match entry.value() {
        ValueRef::Extension(value) => value.downcast(),
        _ => None,
    });
    array.map(|array| array.ok_or(CommandError::WrongType)).transpose()
}

/// Returns the indexes of so many values from `first` on, unless the last one would be too high.
fn run(first: u64, values: usize) -> Option<RangeInclusive<u64>> {
    first.checked_add(values as u64 - 1).filter(|&last| last <= LAST_INDEX).map(|last| first..=last)
}

/// Sets elements, and returns how many of their indexes were empty.
fn set_all<'a>(array: &mut Array, elements: impl Iterator<Item = (u64, &'a [u8])>) -> u64 {
    elements.map(|(index, value)| u64::from(array.set(index, value))).sum()
}

/// ARSET key index value [value ...]: how many of the indexes were empty.
pub(super) fn arset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, values) = (cx.key(args, 1), args.from(3));
    let places = run(index(args.get(2))?, values.len()).ok_or(ArrayError::IndexOverflow)?;
    reply.unsigned(put(cx, &key, |array| Ok(set_all(array, places.zip(values.iter()))))?);
    cx.changed(key, Event::ARSET, values.len() as u64);
    Ok(())
}

/// ARMSET key index value [index value ...]: how many of the indexes were empty.
pub(super) fn armset(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::WrongArity("armset"));
    }
    let (key, places) = (cx.key(args, 1), indexes(args, (2..args.len()).step_by(2))?);
    let elements = places.zip(args.from(3).iter().step_by(2));
    reply.unsigned(put(cx, &key, |array| Ok(set_all(array, elements)))?);
    cx.changed(key, Event::ARMSET, args.len() as u64 / 2 - 1);
    Ok(())
}

/// ARINSERT key value [value ...]: the index of the last value.
pub(super) fn arinsert(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, values) = (cx.key(args, 1), args.from(2));
    let last = put(cx, &key, |array| {
        let places = run(array.cursor(), values.len()).ok_or(ArrayError::InsertOverflow)?;
        let last = *places.end();
        set_all(array, places.zip(values.iter()));
        array.seek(last + 1);
        Ok(last)
    })?;
    cx.changed(key, Event::ARINSERT, values.len() as u64);
    reply.unsigned(last);
    Ok(())
}

fn ring_size(args: Args) -> Result<u64, ArrayError> {
    let size = parse_integer(args.get(2)).ok_or(ArrayError::Size)?;
    u64::try_from(size).ok().filter(|&size| size > 0).ok_or(ArrayError::SizeNotPositive)
}

/// Returns the indexes at which a ring of this size gets its next values.
fn ring_places(array: &Array, size: u64) -> impl Iterator<Item = u64> + use<> {
    std::iter::successors(Some(array.cursor() % size), move |index| Some((index + 1) % size))
}

/// ARRING key size value [value ...]: the index of the last value.
pub(super) fn arring(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, size, values) = (cx.key(args, 1), ring_size(args)?, args.from(3));
    if let Some(array) = look(cx, &key)?.filter(|array| array.needs_resize(size)) {
        let Parts::Large(ring) = Extension::of(array.as_ring(size)).into_parts() else {
            unreachable!("an array has no compact form")
        };
        // The old array is freed in steps.
        cx.keys.set(&key, NewValue::Large(ring), ExpiryChange::Keep);
    }
    let last = put(cx, &key, |array| {
        for (value, index) in values.iter().zip(ring_places(array, size)) {
            array.set(index, value);
            array.seek(index + 1);
        }
        Ok(array.cursor() - 1)
    })?;
    cx.changed(key, Event::ARRING, values.len() as u64);
    reply.unsigned(last);
    Ok(())
}

/// ARSEEK key index: whether the key is there.
pub(super) fn arseek(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    let (key, cursor) = (cx.key(args, 1), unsigned(args.get(2))?);
    let is_there = look(cx, &key)?.is_some();
    if is_there {
        put(cx, &key, |array| {
            array.seek(cursor);
            Ok(())
        })?;
        cx.changed(key, Event::ARSEEK, 1);
    }
    reply.integer(is_there.into());
    Ok(())
}

/// ARDEL key index [index ...]: how many elements were removed.
pub(super) fn ardel(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    remove(cx, args, indexes(args, 2..args.len())?.map(|index| index..=index), Event::ARDEL, reply)
}

fn ranges(args: Args<'_>) -> Result<impl Iterator<Item = RangeInclusive<u64>> + '_, CommandError> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::WrongArity("ardelrange"));
    }
    let ends = |first| indexes(args, (first..args.len()).step_by(2));
    Ok(ends(2)?.zip(ends(3)?).map(|(one, other)| one.min(other)..=one.max(other)))
}

/// ARDELRANGE key start end [start end ...]: how many elements were removed.
pub(super) fn ardelrange(cx: &mut Exec, args: Args, reply: &mut Reply) -> Outcome {
    remove(cx, args, ranges(args)?, Event::ARDELRANGE, reply)
}

fn remove(
    cx: &mut Exec,
    args: Args,
    ranges: impl Iterator<Item = RangeInclusive<u64>>,
    event: Event,
    reply: &mut Reply,
) -> Outcome {
    let key = cx.key(args, 1);
    let mut edit = cx.keys.edit::<Extension>(&key)?;
    if edit.was_there() && edit.downcast::<Array>().is_none() {
        return Err(CommandError::WrongType);
    }
    let (mut removed, mut is_gone) = (0, false);
    edit.change_if(|value| {
        let Some(array) = value.downcast_mut::<Array>() else { return false };
        for range in ranges {
            // The last elements go with their key, so that many are freed in steps.
            is_gone = array.lies_in(&range);
            if is_gone {
                removed += array.count();
                break;
            }
            removed += array.remove(range);
        }
        removed > 0
    });
    edit.store();
    if is_gone {
        cx.keys.remove(&key);
    }
    cx.shrunk(key, event, removed, is_gone);
    reply.unsigned(removed);
    Ok(())
}

/// Keeps the ranges that a command may change. Without them the command is wrong, and changes nothing.
fn keep(value: &dyn Value, ranges: Option<impl IntoIterator<Item = RangeInclusive<u64>>>) -> Kept {
    Before::keep(value.downcast()?, ranges.into_iter().flatten())
}

fn each(indexes: impl Iterator<Item = u64>) -> impl Iterator<Item = RangeInclusive<u64>> {
    indexes.map(|index| index..=index)
}

pub(super) fn undo_of_arset(value: &dyn Value, &Call { args, .. }: &Call<'_>) -> Kept {
    keep(value, index(args.get(2)).ok().map(|first| run(first, args.len() - 3)))
}

pub(super) fn undo_of_armset(value: &dyn Value, &Call { args, .. }: &Call<'_>) -> Kept {
    keep(value, indexes(args, (2..args.len()).step_by(2)).ok().map(each))
}

pub(super) fn undo_of_arinsert(value: &dyn Value, &Call { args, .. }: &Call<'_>) -> Kept {
    keep(value, Some(run(value.downcast::<Array>()?.cursor(), args.len() - 2)))
}

pub(super) fn undo_of_arring(value: &dyn Value, &Call { args, .. }: &Call<'_>) -> Kept {
    let array = value.downcast::<Array>()?;
    match ring_size(args).ok() {
        Some(size) if array.needs_resize(size) => None,
        size => keep(value, size.map(|size| each(ring_places(array, size).take(args.len() - 3)))),
    }
}

pub(super) fn undo_of_arseek(value: &dyn Value, _: &Call<'_>) -> Kept {
    keep(value, Some([]))
}

pub(super) fn undo_of_ardel(value: &dyn Value, &Call { args, .. }: &Call<'_>) -> Kept {
    keep(value, indexes(args, 2..args.len()).ok().map(each))
}

pub(super) fn undo_of_ardelrange(value: &dyn Value, &Call { args, .. }: &Call<'_>) -> Kept {
    keep(value, ranges(args).ok())
}
