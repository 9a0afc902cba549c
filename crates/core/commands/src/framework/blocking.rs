//! Commands that wait for a key: how a handler asks to wait, and how its timeout is read.
//!
//! ```text
//!     handler finds nothing --> Exec::wait(Wait { keys, wants, until_ms }) --> no reply; `node` parks the command
//!     any command changes one of these keys --> the handler runs again, from the beginning
//! ```
//!
//! A handler is written as if each run were the first. Arguments that mean "now" (XREAD's `$`) are the
//! exception: before the second run they are replaced by what they meant in the first.

use crate::framework::Exec;
use datatypes::LongDouble;
use datatypes::sorted_set::parse_score;
use keyspace::{Entry, ValueRef, ValueType};
use resp::parse_integer;
use state::error::CommandError;
use std::sync::Arc;

/// How long a command waits, and for what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The command waits for any of these keys of the session's database.
    pub keys: Vec<Vec<u8>>,
    /// The type that a key must hold before the command runs again.
    pub wants: ValueType,
    /// Whether the command also runs again when a key is deleted or gets another type (XREADGROUP: the group
    /// is gone).
    pub on_deletion: bool,
    /// The group of streams for whose new entries the command waits. It need not run again while the group [has read all](has_read_all).
    pub group: Option<Arc<[u8]>>,
    /// When the command stops waiting, in unix milliseconds; `None` if it waits without end.
    pub until_ms: Option<u64>,
    /// The argument that has set `until_ms`.
    pub timeout: Timeout,
    /// When the command runs again although no key has changed, in unix milliseconds (XREADGROUP with CLAIM).
    pub retry_ms: Option<u64>,
    /// Arguments to replace before the command runs again: the place and the new value of each.
    pub replaced: Vec<(usize, Vec<u8>)>,
}

/// The place of a timeout among the arguments, by its unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    /// Seconds.
    Seconds(usize),
    /// Milliseconds.
    Milliseconds(usize),
}

impl Timeout {
    /// Returns the timeout of a command that has it behind its keys, unless there is room before them.
    pub(crate) fn beside_keys(first_key: usize, arguments: usize) -> Timeout {
        Timeout::Seconds(if first_key == 1 { arguments - 1 } else { 1 })
    }

    /// Returns the place and the value of an argument with which the command waits until this time, and not for ever.
    pub fn until(self, until_ms: u64, now_ms: u64) -> (usize, Vec<u8>) {
        let left_ms = until_ms.saturating_sub(now_ms).clamp(1, i64::MAX as u64 / 2);
        match self {
            Timeout::Seconds(at) => (at, format!("{}.{:03}", left_ms / 1000, left_ms % 1000).into()),
            Timeout::Milliseconds(at) => (at, left_ms.to_string().into()),
        }
    }
}

/// Returns whether a key is a stream that has this group, and no entry that is new for it.
pub fn has_read_all(entry: Entry<'_>, group: &[u8]) -> bool {
    let ValueRef::Stream(stream) = entry.value() else { return false };
    stream.get().group(group).is_some_and(|group| !stream.get().has_after(group.last_id()))
}

impl Exec<'_> {
    /// Makes the command wait until one of the keys changes. The handler must not have replied or changed
    /// anything.
    pub fn wait(&mut self, wait: Wait) {
        *self.later = Some(crate::framework::Later::Key(wait));
    }
}

/// Reads a timeout in seconds, which may have a fraction. Returns when it ends, in unix milliseconds, or
/// `None` for 0, which means never. Fails if the text is no number, negative or out of range.
pub fn until_of_seconds(seconds: &[u8], now_ms: u64) -> Result<Option<u64>, CommandError> {
    // Redis reads a long double, of which the largest and smallest are no doubles.
    let seconds = parse_score(seconds)
        .or_else(|| LongDouble::parse(seconds).map(LongDouble::to_f64))
        .ok_or_else(CommandError::timeout_not_float)?;
    // The timeout is rounded up, so that no client waits less than it asked for.
    let ms = (seconds * 1000.0).ceil();
    if ms >= i64::MAX as f64 {
        return Err(CommandError::timeout_out_of_range());
    }
    until(ms as i64, now_ms)
}

/// Reads a timeout in milliseconds. Returns when it ends, in unix milliseconds, or `None` for 0, which means
/// never. Fails if the text is no integer, negative or out of range.
pub fn until_of_milliseconds(ms: &[u8], now_ms: u64) -> Result<Option<u64>, CommandError> {
    until(parse_integer(ms).ok_or_else(CommandError::timeout_not_integer)?, now_ms)
}

fn until(ms: i64, now_ms: u64) -> Result<Option<u64>, CommandError> {
    match ms {
        ..0 => Err(CommandError::timeout_negative()),
        0 => Ok(None),
        _ => match ms.checked_add(now_ms as i64) {
            // Up to a millisecond has passed since `now_ms`.
            Some(at) => Ok(Some(at as u64 + 1)),
            None => Err(CommandError::timeout_out_of_range()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_are_rounded_up_and_bounded() {
        let seconds = |text: &str| until_of_seconds(text.as_bytes(), 1_000);
        assert_eq!(seconds("0"), Ok(None));
        assert_eq!(seconds("0.0001"), Ok(Some(1_002)));
        assert_eq!(seconds("2"), Ok(Some(3_001)));
        assert_eq!(seconds("x"), Err(CommandError::timeout_not_float()));
        assert_eq!(seconds("nan"), Err(CommandError::timeout_not_float()));
        assert_eq!(seconds("-1"), Err(CommandError::timeout_negative()));
        assert_eq!(seconds("inf"), Err(CommandError::timeout_out_of_range()));
        assert_eq!(seconds("1e400"), Err(CommandError::timeout_out_of_range()));
        assert_eq!(seconds("-1e400"), Err(CommandError::timeout_negative()));
        assert_eq!(seconds("1e-400"), Ok(Some(1_002)));
        assert_eq!(seconds("9223372036854775"), Err(CommandError::timeout_out_of_range()));
        let ms = |text: &str| until_of_milliseconds(text.as_bytes(), 1_000);
        assert_eq!(ms("5"), Ok(Some(1_006)));
        assert_eq!(ms("0"), Ok(None));
        assert_eq!(ms("1.5"), Err(CommandError::timeout_not_integer()));
        assert_eq!(ms("-5"), Err(CommandError::timeout_negative()));
        assert_eq!(ms("9223372036854775807"), Err(CommandError::timeout_out_of_range()));
    }
}
