//! What the handlers of time series share: their values in the keyspace, and numbers in arguments.

use super::Outcome;
use crate::framework::Exec;
use crate::framework::further::Outlook;
use datatypes::collection::Large;
use datatypes::sorted_set::parse_score;
use keyspace::{Entry, Key, OwnedValue};
use resp::parse_integer;
use state::error::CommandError;
pub(super) use state::searches::series::series_of;
use timeseries::Series;

/// Returns the series that a command will find under a key, unless that has expired.
pub(super) fn foresee<'a>(outlook: Outlook<'a>, key: &[u8]) -> Option<&'a Series> {
    outlook.keyspace.find(outlook.db, outlook.keyspace.locate(key), key).and_then(series_of)
}

/// Fails if a key is missing or has another type.
pub(super) fn existing(entry: Option<Entry<'_>>) -> Outcome<&Series> {
    series_of(entry.ok_or_else(CommandError::no_series)?).ok_or(CommandError::WrongType)
}

/// Lets `change` change a series. That returns a result, and whether it has changed anything. Returns `None` if there is no key.
#[inline]
pub(super) fn change<T>(
    cx: &mut Exec,
    key: &Key,
    change: impl FnOnce(&mut Series) -> Outcome<(T, bool)>,
) -> Outcome<Option<T>> {
    crate::data::extension::change(cx, key, change)
}

/// Returns the series in a value that is under no key.
pub(super) fn taken(value: &mut OwnedValue) -> Option<&mut Series> {
    match value {
        OwnedValue::Large(Large::Extension(boxed)) => boxed.downcast_mut(),
        _ => None,
    }
}

/// Tells a series its new key. Other values stay as they are.
pub(crate) fn rename(value: &mut OwnedValue, key: &[u8]) {
    taken(value).into_iter().for_each(|series| series.set_name(key));
}

/// Returns whether a value is a series with rules.
pub(crate) fn has_rules(value: &mut OwnedValue) -> bool {
    taken(value).is_some_and(|series| !series.rules().is_empty())
}

/// Refuses to rename or move a series that a rule names, which would end the compaction in silence.
pub(crate) fn check_name_may_change(entry: Entry<'_>) -> Outcome {
    match series_of(entry) {
        Some(series) if series.source().is_some() || !series.rules().is_empty() => {
            Err(CommandError::of_series(
                "the key has or had a compaction rule; TS.DELETERULE key key removes all of them",
            ))
        }
        _ => Ok(()),
    }
}

/// Reads a time or a duration in milliseconds, or a count.
#[inline]
pub(super) fn natural(text: &[u8]) -> Option<u64> {
    parse_integer(text)?.try_into().ok()
}

/// Reads a finite number.
#[inline]
pub(super) fn finite(text: &[u8]) -> Option<f64> {
    parse_score(text).filter(|number| number.is_finite())
}

/// Returns the error for the value of an option.
pub(super) fn unparsed(option: &str) -> CommandError {
    CommandError::of_series(&format!("Couldn't parse {option}"))
}
