//! Marks the JSON deletions of a primary that keeps emptied documents, before the replica passes its stream on.
//! [`KEEPS_EMPTIED`] is the mark, and its file has the reason.

use commands::KEEPS_EMPTIED;
use std::collections::VecDeque;

/// Returns whether the command of this name may have to be marked.
pub fn is_deletion(name: &str) -> bool {
    matches!(name, "json.del" | "json.forget")
}

/// The offsets of the deletions that are parsed and not marked yet, in their order.
#[derive(Default)]
pub struct Deletions(VecDeque<u64>);

impl Deletions {
    /// Notes a command, if it is a deletion.
    pub fn note(&mut self, name: &str, offset: u64) {
        if is_deletion(name) {
            self.0.push_back(offset);
        }
    }

    /// Marks the noted commands in the bytes of the stream, which begin at the offset `first`.
    pub fn mark(&mut self, stream: &mut VecDeque<u8>, first: u64) {
        for offset in self.0.drain(..) {
            // The name follows the number of arguments and its own length.
            let start = (offset - first) as usize;
            let Some(end) = (start..stream.len()).filter(|&at| stream[at] == b'\n').nth(1) else { continue };
            let name = stream.range(end + 1..).take(KEEPS_EMPTIED.len()).map(u8::to_ascii_lowercase);
            if stream[start] == b'*' && name.eq(KEEPS_EMPTIED.iter().map(u8::to_ascii_lowercase)) {
                stream.range_mut(end + 1..).zip(KEEPS_EMPTIED).for_each(|(byte, mark)| *byte = *mark);
            }
        }
    }
}
