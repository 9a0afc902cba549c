//! One reply of those to the parts of a command that each core, or each key, has answered for itself.

use crate::framework::table::Joined;
use resp::{Mark, Reply};
use std::ops::Range;

/// Appends the reply to the whole command. `keys` tells, key by key, which of the parts has it; a part has its keys in the
/// same order.
pub fn join(
    how: Joined,
    parts: &[(&Reply, Range<Mark>)],
    keys: impl ExactSizeIterator<Item = usize>,
    out: &mut Reply,
) {
    if let Some((reply, range)) = parts.iter().find(|(reply, range)| reply.is_error_at(range.start)) {
        return out.append_part(reply, range.start, range.end);
    }
    match how {
        Joined::Same => out.append_part(parts[0].0, parts[0].1.start, parts[0].1.end),
        Joined::Sum => {
            out.integer(parts.iter().filter_map(|(reply, range)| reply.number_at(range.start)).sum())
        }
        Joined::Elements => {
            // Where the next element of each part begins.
            let mut next: smallvec::SmallVec<Mark, 8> =
                parts.iter().map(|(reply, range)| reply.first_element(range.start)).collect();
            out.array(keys.len());
            for part in keys {
                let (reply, start) = (parts[part].0, next[part]);
                next[part] = reply.end_of_element(start);
                out.append_part(reply, start, next[part]);
            }
        }
    }
}
