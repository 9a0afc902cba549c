//! Small helpers for the words of a command, and the numbers of a reply.

use datatypes::sorted_set::format_score;
use resp::Reply;

/// Returns whether an argument is this word, in any case.
pub(crate) fn is(arg: &[u8], word: &str) -> bool {
    arg.eq_ignore_ascii_case(word.as_bytes())
}

/// Writes a number as a score is written.
pub(crate) fn write_double(reply: &mut Reply, number: impl Into<f64>) {
    reply.double(|text| format_score(number.into(), text));
}
