//! What the handlers of all sketches share: their values in the keyspace, numbers in arguments, and parts of replies.

use super::Outcome;
use crate::framework::Exec;
pub(super) use crate::framework::words::write_double;
use datatypes::collection::{Collection, Parts};
use datatypes::extension::{Extension, ExtensionRef, Value};
use datatypes::parse_i64;
use datatypes::sorted_set::parse_score;
use keyspace::{Entry, ExpiryChange, Key, NewValue, ValueRef};
use resp::{Args, Reply};
use sketches::{Refused, Room};
use state::error::CommandError;
use std::ops::{Range, RangeBounds};

fn sketch_of<T: Value>(entry: Entry<'_>) -> Result<&T, CommandError> {
    match entry.value() {
        ValueRef::Extension(value) => value.downcast().ok_or(CommandError::WrongType),
        _ => Err(CommandError::WrongType),
    }
}

/// Reads the sketch under the first key of a command.
#[inline]
pub(super) fn read<'a, T: Value>(cx: &'a mut Exec, args: Args) -> Result<Option<&'a T>, CommandError> {
    let key = cx.key(args, 1);
    let value = cx.keys.read::<ExtensionRef>(&key)?;
    value.map(|value| value.downcast().ok_or(CommandError::WrongType)).transpose()
}

/// Reads a sketch that may be replaced next.
pub(super) fn read_for_write<'a, T: Value>(
    cx: &'a mut Exec,
    key: &Key,
) -> Result<Option<&'a T>, CommandError> {
    cx.keys.find_for_write(key).map(sketch_of).transpose()
}

/// Reads the sketches that the arguments with these indexes name. Fails with `missing` if one is not there.
pub(super) fn read_all<'a, T: Value>(
    cx: &'a mut Exec,
    args: Args,
    keys: Range<usize>,
    missing: fn() -> CommandError,
) -> Result<Vec<&'a T>, CommandError> {
    let keys: Vec<Key> = keys.map(|at| cx.key(args, at)).collect();
    for key in &keys {
        sketch_of::<T>(cx.keys.find(key).ok_or_else(missing)?)?;
    }
    keys.iter().map(|key| sketch_of(cx.keys.peek(key).ok_or_else(missing)?)).collect()
}

/// Lets `change` change a sketch. That returns whether it did, and so does this function, or `None` if there is no key. If
/// `change` fails, it has changed nothing.
#[inline]
pub(super) fn change<T: Value>(
    cx: &mut Exec,
    key: &Key,
    change: impl FnOnce(&mut T) -> Result<bool, CommandError>,
) -> Result<Option<bool>, CommandError> {
    crate::data::extension::change(cx, key, |sketch| {
        change(sketch).map(|has_changed| (has_changed, has_changed))
    })
}

/// Runs `make` with the room that the node has.
pub(super) fn with_room<T, E: Into<CommandError>>(
    cx: &mut Exec,
    make: impl FnOnce(Room<'_>) -> Result<T, E>,
) -> Result<T, CommandError> {
    let mut answer = Ok(());
    let made = make(&mut |bytes| {
        answer = cx.room_for(bytes);
        answer.is_ok()
    });
    answer.and(made.map_err(Into::into))
}

/// Makes a key with a new sketch. Fails with `exists` if the key has such a sketch.
pub(super) fn create<T: Value>(
    cx: &mut Exec,
    key: &Key,
    exists: fn() -> CommandError,
    make: impl FnOnce(Room<'_>) -> Result<T, Refused>,
) -> Outcome {
    if read_for_write::<T>(cx, key)?.is_some() {
        return Err(exists());
    }
    let sketch = with_room(cx, make)?;
    store(cx, key, Extension::of(sketch));
    Ok(())
}

/// Stores a sketch. An old value is freed in steps, and its expiry stays.
pub(super) fn store(cx: &mut Exec, key: &Key, sketch: Extension) {
    let Parts::Large(large) = sketch.into_parts() else { unreachable!("a sketch has no compact form") };
    cx.keys.set(key, NewValue::Large(large), ExpiryChange::Keep);
}

/// Returns the integer that a text means, if it is in a range.
#[inline]
pub(super) fn integer_in<T: TryFrom<i64> + PartialOrd>(text: &[u8], range: impl RangeBounds<T>) -> Option<T> {
    T::try_from(parse_i64(text)?).ok().filter(|number| range.contains(number))
}

/// Returns the number that a text means, if it is above 0 and below 1.
pub(super) fn probability(text: &[u8]) -> Option<f64> {
    parse_score(text).filter(|&number| 0.0 < number && number < 1.0)
}

/// Returns the indexes of the source keys of a merge, which follow their number.
pub(super) fn source_keys(args: Args) -> Result<Range<usize>, CommandError> {
    let count: usize = integer_in(args.get(2), 1..).ok_or_else(CommandError::numkeys_not_positive)?;
    (count <= args.len() - 3).then(|| 3..3 + count).ok_or_else(CommandError::more_keys_than_arguments)
}

/// Returns the items and increments that follow the key in pairs. Fails unless all increments are from 0 to `most`.
#[inline]
pub(super) fn increments<'a>(
    args: Args<'a>,
    command: &'static str,
    most: u64,
    invalid: fn() -> CommandError,
) -> Result<impl ExactSizeIterator<Item = (&'a [u8], u64)> + Clone, CommandError> {
    if !args.len().is_multiple_of(2) {
        return Err(CommandError::WrongArity(command));
    }
    let (items, by) =
        ((2..args.len()).step_by(2), move |item: usize| integer_in(args.get(item + 1), ..=most));
    if items.clone().any(|item| by(item).is_none()) {
        return Err(invalid());
    }
    Ok(items.map(move |item| (args.get(item), by(item).expect("it was checked"))))
}

/// Writes names and numbers, as the pairs of a map that is begun.
pub(super) fn write_pairs(reply: &mut Reply, pairs: &[(&str, u64)]) {
    for &(name, number) in pairs {
        reply.simple(name);
        reply.integer(number as i64);
    }
}

/// Writes the reply of an INFO command.
pub(super) fn write_info(reply: &mut Reply, pairs: &[(&str, u64)]) {
    reply.map(pairs.len());
    write_pairs(reply, pairs);
}
