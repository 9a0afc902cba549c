//! Whether words stand close enough to each other.

use crate::query::Proximity;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Returns whether one position can be taken from each list so that they are as near as asked. Each list is sorted and not empty.
pub fn holds(lists: &[Vec<u64>], proximity: Proximity) -> bool {
    if lists.len() < 2 {
        return true;
    }
    let widest = proximity.slop.map_or(u64::MAX, |slop| (slop as u64).saturating_add(lists.len() as u64 - 1));
    if proximity.in_order { in_order(lists, widest) } else { in_any_order(lists, widest) }
}

fn in_order(lists: &[Vec<u64>], widest: u64) -> bool {
    lists[0].iter().any(|&first| {
        let next = |last: u64, list: &Vec<u64>| {
            list.get(list.partition_point(|&position| position <= last))
                .copied()
                .filter(|next| next - first <= widest)
        };
        lists[1..].iter().try_fold(first, next).is_some()
    })
}

/// Moves a window over the positions, always by the list that is furthest behind.
fn in_any_order(lists: &[Vec<u64>], widest: u64) -> bool {
    let mut window: BinaryHeap<_> =
        lists.iter().enumerate().map(|(list, all)| Reverse((all[0], list, 0))).collect();
    let mut last = lists.iter().map(|list| list[0]).max().unwrap_or(0);
    while let Some(Reverse((first, list, at))) = window.pop() {
        if last - first <= widest {
            return true;
        }
        let Some(&next) = lists[list].get(at + 1) else { break };
        last = last.max(next);
        window.push(Reverse((next, list, at + 1)));
    }
    false
}
