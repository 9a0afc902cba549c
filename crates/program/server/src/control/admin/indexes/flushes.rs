//! FLUSHALL on all primaries drops the indexes of a cluster, as it does in Redis. On some of them it does not.
//!
//! A primary that is flushed makes an entry with its slots. When those of one minute cover all slots, the definitions from before
//! the first of them are deleted, and so are these entries. Each primary comes to the same deletions.

use ledger::{Entry, Ledger};
use slot::{SlotRange, SlotSet};
use state::searches::Kind;
use std::sync::Arc;

/// The kind of the entries. The name is the first slot, and the words are the ranges.
const FLUSH: &str = "flush";
/// Flushes that are further apart are not one flush of the cluster.
const TOGETHER_MS: u64 = 60_000;

/// Returns the entry for a flush of these slots, if there are any.
pub fn entry(slots: &SlotSet, stamp: u64) -> Option<Arc<Entry>> {
    let name = slots.iter().next()?.get().to_string();
    let ranges = slots.ranges().filter_map(|(first, last)| SlotRange::new(first, last));
    Some(Entry::new(
        FLUSH,
        stamp,
        name.as_bytes(),
        Some(ranges.map(|it| it.to_string().into_bytes()).collect()),
    ))
}

/// Returns the deletions that follow from the flushes in a ledger.
pub fn deletions(ledger: &Ledger) -> Vec<Arc<Entry>> {
    let present = |kind| ledger.of_kind(kind).filter(|entry| entry.words().is_some());
    let last = present(FLUSH).map(|entry| entry.stamp()).max().unwrap_or(0);
    let (mut slots, mut first) = (SlotSet::new(), last);
    for flush in present(FLUSH).filter(|entry| entry.stamp() + TOGETHER_MS >= last) {
        let words = flush.words().into_iter().flatten();
        words
            .filter_map(|word| str::from_utf8(word).ok()?.parse().ok())
            .for_each(|range| slots.insert_range(range));
        first = first.min(flush.stamp());
    }
    if slots != SlotSet::full() {
        return Vec::new();
    }
    let things =
        present(Kind::Index.name()).chain(present(Kind::Alias.name())).filter(|it| it.stamp() < first);
    let things = things.map(|entry| Entry::new(entry.kind(), last, entry.name(), None));
    things
        .chain(present(FLUSH).map(|entry| Entry::new(FLUSH, entry.stamp() + 1, entry.name(), None)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ledger::Book;

    #[test]
    fn flushes_of_all_slots_within_a_minute_delete_what_was_there_before() {
        let deleted = |flushes: &str| {
            let text =
                format!("ringslot-indexes 1\nindex 5 old\nalias 6 a old\nindex 20 new\n{flushes}end\n");
            let mut ledger = Ledger::from_text(Book::Indexes, text.as_bytes()).expect("version 1");
            let deleted = deletions(&ledger);
            assert_eq!((ledger.merge(deleted.clone()).len(), deletions(&ledger).len()), (deleted.len(), 0));
            deleted.iter().map(|entry| entry.name().escape_ascii().to_string()).collect::<Vec<_>>()
        };
        assert_eq!(deleted("flush 10 0 0-99 200-16383\nflush 30 100 100-199\n"), ["old", "a", "0", "100"]);
        assert!(deleted("flush 10 0 0-99 200-16383\nflush 30 100 100-198\n").is_empty());
        assert!(deleted("flush 10 0 0-99 200-16383\nflush 60011 100 100-199\n").is_empty());
    }
}
