//! What the commands that work at the ends of a list may change of it.

use super::not_below;
use super::take::end_named;
use crate::framework::patch::{Changes, ListChange};
use datatypes::list::{End, ListRef};
use resp::{Args, parse_integer};

pub(super) const PUSHES_LEFT: Changes = Changes::ListEnds(|_, _, _| Some(ListChange::Pushes(End::Front)));
pub(super) const PUSHES_RIGHT: Changes = Changes::ListEnds(|_, _, _| Some(ListChange::Pushes(End::Back)));
pub(super) const POPS_LEFT: Changes =
    Changes::ListEnds(|list, args, _| Some(pops(list, End::Front, count(args)?)));
pub(super) const POPS_RIGHT: Changes =
    Changes::ListEnds(|list, args, _| Some(pops(list, End::Back, count(args)?)));
pub(super) const TRIMS: Changes = Changes::ListEnds(|list, args, _| {
    Some(ListChange::Keeps(list.range_of(parse_integer(args.get(2))?, parse_integer(args.get(3))?)))
});
pub(super) const MOVES: Changes = Changes::ListEnds(|list, args, at| {
    moves(list, args, at, end_named(args.get(3)).ok()?, end_named(args.get(4)).ok()?)
});
pub(super) const MOVES_RIGHT_TO_LEFT: Changes =
    Changes::ListEnds(|list, args, at| moves(list, args, at, End::Back, End::Front));

fn count(args: Args<'_>) -> Option<usize> {
    args.try_get(2).map_or(Some(1), |count| not_below(0, count))
}

fn pops(list: ListRef<'_>, from: End, count: usize) -> ListChange {
    let (len, count) = (list.len(), count.min(list.len()));
    ListChange::Keeps(if from == End::Front { count..len } else { 0..len - count })
}

/// A move within one list changes both of its ends, and not its length.
fn moves(list: ListRef<'_>, args: Args<'_>, at: usize, from: End, to: End) -> Option<ListChange> {
    (args.get(1) != args.get(2)).then(|| if at == 1 { pops(list, from, 1) } else { ListChange::Pushes(to) })
}
