//! Changes a value of one of the types behind [`Extension`].

use crate::framework::Exec;
use datatypes::extension::{Extension, Value};
use keyspace::Key;
use state::error::CommandError;

/// Lets `change` change a value of the type `V`. That returns a result, and whether it has changed anything. Returns `None` if there is no key.
#[inline]
pub(super) fn change<V: Value, T>(
    cx: &mut Exec,
    key: &Key,
    change: impl FnOnce(&mut V) -> Result<(T, bool), CommandError>,
) -> Result<Option<T>, CommandError> {
    let mut edit = cx.keys.edit::<Extension>(key)?;
    if !edit.was_there() {
        return Ok(None);
    }
    let mut outcome = Err(CommandError::WrongType);
    edit.change_if(|value| {
        outcome = value.downcast_mut().ok_or(CommandError::WrongType).and_then(change);
        matches!(outcome, Ok((_, true)))
    });
    outcome.map(|(result, _)| Some(result))
}
