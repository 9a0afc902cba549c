//! The trimming of XADD and XTRIM, and the form in which every replica understands it.
//!
//! ```text
//!     ~         the exact trim with the same result
//!     DELREF    XACK for each group that had removed entries pending, XTRIM
//!     ACKED     XTRIM for the entries at the front, XDEL for those behind an entry that stays, XSETID
//! ```
//!
//! 1. What an approximate trim removes depends on how entries are spread over nodes, and on a limit. So it is never logged.
//! 2. XDEL raises the highest deleted id, which makes the lag of groups unknown, and a trim does not. XSETID sets it back.
//!    It cannot set 0-0, so primary and replicas then all get 0-1.

use super::delete::References;
use super::effects::{Named, log_deleted};
use super::id_text;
use crate::framework::Effects;
use datatypes::stream::{Counters, StreamId, StreamLarge, Trim, Trimmed, Trimming};
use resp::format_integer;

/// The lowest id that XSETID takes as the highest deleted one.
const LOWEST_DELETED: StreamId = StreamId { ms: 0, seq: 1 };

/// Trims the stream with DELREF or ACKED, and logs the result. `is_copy` says that the command comes from a primary or
/// the AOF.
pub(super) fn trim_with(
    trim: Trimming,
    references: References,
    stream: &mut StreamLarge,
    key: &[u8],
    is_copy: bool,
    effects: &mut Effects,
) -> Trimmed {
    let (trimmed, holes) = if references == References::Respected {
        stream.trim_acknowledged(trim.to, trim.limit)
    } else {
        let (trimmed, pending) = stream.trim_referenced(trim.to, trim.limit);
        stream.drop_references(&pending, |group, ids| Named { key, group }.log_acknowledged(effects, ids));
        (trimmed, Vec::new())
    };
    if trimmed.removed > holes.len() as u64 {
        let behind_front = stream.len() + holes.len() as u64;
        effects.log(&[b"XTRIM", key, b"MAXLEN", b"=", &format_integer(behind_front as i64)]);
    }
    log_deleted(effects, key, &holes);
    let Counters { last_id, max_deleted_id, .. } = *stream.counters();
    if holes.last().is_some_and(|&hole| hole > max_deleted_id) {
        let kept = max_deleted_id.max(LOWEST_DELETED);
        if !is_copy {
            stream.set_max_deleted_id(kept);
        }
        effects.log(&[b"XSETID", key, &id_text(last_id), b"MAXDELETEDID", &id_text(kept)]);
    }
    trimmed
}

/// Returns the arguments of the exact trim that has the same result (rule 1).
pub(super) fn exact_arguments(trim: Trimming, stream: &StreamLarge) -> [Vec<u8>; 3] {
    let (strategy, threshold) = match (trim.to, trim.approximate) {
        (Trim::MaxLen(_), true) => ("MAXLEN", stream.len().to_string().into_bytes()),
        (Trim::MaxLen(most), false) => ("MAXLEN", format_integer(most as i64).to_vec()),
        (Trim::MinId(_), true) => ("MINID", id_text(stream.first_place())),
        (Trim::MinId(least), false) => ("MINID", id_text(least)),
    };
    [strategy.into(), b"=".to_vec(), threshold]
}
