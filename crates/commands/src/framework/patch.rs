//! Undoes a command on a large collection by the elements that it has changed, without a copy of the others.
//!
//! ```text
//!     the row's Changes, the arguments, the value --Patch::before--> the command runs --Patch::apply--> the value as it was
//! ```
//!
//! 1. A patch may hold more than the command changes, and is right also if the command fails.
//! 2. The patches of one key have to be applied in reverse order.
//! 3. There is no patch where a copy is as cheap, or where the command may change more than its row says: if the key or a field
//!    has expired.

use crate::framework::TypeLimits;
use datatypes::hash::{Hash, HashRef, SetExpiry};
use datatypes::list::{End, List, ListRef};
use datatypes::set::Set;
use datatypes::sorted_set::{Conditions, SortedSet, SortedSetRef};
use datatypes::stream::{Ends, Stream, Trim};
use keyspace::{Access, AccessClock, Entry, Expired, Key, Keyspace, Touch, ValueRef, View};
use resp::Args;
use std::ops::Range;

/// What a command may change of a collection, beside the time of its key. A function returns `None` if it cannot tell.
#[derive(Clone, Copy)]
pub enum Changes {
    /// Members or fields that are named by the second argument behind the command's name, or by later ones.
    Named,
    /// The same, by every other argument.
    NamedInPairs,
    /// The members of a sorted set that have these ranks.
    Ranks(fn(SortedSetRef<'_>, Args<'_>) -> Option<Range<usize>>),
    /// The ends of the list whose key is the argument with this index.
    ListEnds(fn(ListRef<'_>, Args<'_>, usize) -> Option<ListChange>),
    /// The ends of a stream: see [`datatypes::stream::StreamLarge::copy_ends`].
    StreamEnds(fn(Args<'_>) -> Option<StreamTrim>),
    /// Nothing else, if the function says that the key outlives the command at this time.
    Expiry(fn(Args<'_>, u64) -> bool),
}

/// The trim of a stream, if there is one, and whether it is approximate.
pub type StreamTrim = Option<(Trim, bool)>;

/// What a command does to a list unless it fails.
#[derive(Clone, Debug)]
pub enum ListChange {
    /// The command adds elements at this end.
    Pushes(End),
    /// The command removes all elements but those with these indexes.
    Keeps(Range<usize>),
}

type Bytes = Vec<u8>;

/// Parts of a value, as they were before a command.
#[derive(Debug)]
enum Parts {
    None,
    /// Names, and whether they were members.
    Set(Vec<(Bytes, bool)>),
    SortedSet(Vec<(Bytes, Option<f64>)>),
    Hash(Vec<(Bytes, Option<(Bytes, SetExpiry)>)>),
    /// The length of a list, and the end at which it grows.
    Pushed(usize, End),
    /// The length of a list, and the elements that it loses at the front and at the back, each from the inside out.
    Removed(usize, [Vec<Bytes>; 2]),
    Stream(Ends),
}

/// What is needed to undo one command on one key.
#[derive(Debug)]
pub struct Patch {
    expiry: Option<u64>,
    clock: AccessClock,
    parts: Parts,
}

impl Patch {
    /// Keeps what a command may change of the key that is its argument `at`, if rule 3 allows that.
    pub fn before(
        changes: Changes,
        entry: Entry<'_>,
        args: Args<'_>,
        at: usize,
        now_ms: u64,
    ) -> Option<Patch> {
        let is_due = |expiry: Option<u64>| expiry.is_some_and(|expiry| expiry <= now_ms);
        if !entry.can_be_pinned() || is_due(entry.expiry()) {
            return None;
        }
        let names = |step| args.from(2).iter().step_by(step);
        let parts = match (changes, entry.value()) {
            (_, ValueRef::Hash(hash)) if is_due(hash.next_expiry()) => return None,
            (Changes::Named, value) => named(value, names(1))?,
            (Changes::NamedInPairs, value) => named(value, names(2))?,
            (Changes::Ranks(ranks), ValueRef::SortedSet(set)) => {
                let ranks = ranks(set, args).filter(|ranks| ranks.len() <= set.len() / 2)?;
                let kept =
                    set.range(ranks).map(|(member, score)| (member.to_bytes().into_owned(), Some(score)));
                Parts::SortedSet(kept.collect())
            }
            (Changes::ListEnds(change), ValueRef::List(list)) => of_list(list, change(list, args, at)?)?,
            (Changes::StreamEnds(trim), ValueRef::Stream(stream)) => {
                Parts::Stream(stream.copy_ends(trim(args)?))
            }
            (Changes::Expiry(outlives), _) if outlives(args, now_ms) => Parts::None,
            _ => return None,
        };
        Some(Patch { expiry: entry.expiry(), clock: entry.clock(), parts })
    }

    /// Returns about how many bytes the patch takes.
    pub fn memory(&self) -> usize {
        fn sum<T>(all: &[T], bytes: impl Fn(&T) -> usize) -> usize {
            size_of_val(all) + all.iter().map(bytes).sum::<usize>()
        }
        size_of::<Patch>()
            + match &self.parts {
                Parts::None | Parts::Pushed(..) => 0,
                Parts::Set(all) => sum(all, |(name, _)| name.len()),
                Parts::SortedSet(all) => sum(all, |(name, _)| name.len()),
                Parts::Hash(all) => {
                    sum(all, |(name, old)| name.len() + old.as_ref().map_or(0, |old| old.0.len()))
                }
                Parts::Removed(_, ends) => sum(ends, |end| sum(end, Vec::len)),
                Parts::Stream(ends) => ends.memory(),
            }
    }

    /// Undoes the command. The key has to be as that has left it.
    pub fn apply(self, keyspace: &mut Keyspace, db: u16, key: &Key<'_>, limits: &TypeLimits) {
        const KEPT: &str = "no command with a patch changes the type of its key";
        let mut keys = View::new(keyspace, db, 0, Access { touch: Touch::No, expired: Expired::Show });
        match self.parts {
            Parts::None => {}
            Parts::Set(all) => {
                let mut set = keys.edit::<Set>(key).expect(KEPT);
                for (member, was_there) in all {
                    let _ = if was_there { set.add(&member, &limits.set) } else { set.remove(&member) };
                }
            }
            Parts::SortedSet(all) => {
                let mut set = keys.edit::<SortedSet>(key).expect(KEPT);
                for (member, score) in all {
                    // Setting the score would leave 0 where it was -0.
                    set.remove(&member);
                    if let Some(score) = score {
                        set.add(&member, score, Conditions::default(), &limits.sorted_set)
                            .expect("it was a score");
                    }
                }
            }
            Parts::Hash(all) => {
                let mut hash = keys.edit::<Hash>(key).expect(KEPT);
                for (field, old) in all {
                    let _ = match old {
                        Some((value, expiry)) => hash.set(&field, &value, expiry, 0, &limits.hash),
                        None => hash.remove(&field, 0),
                    };
                }
            }
            Parts::Pushed(len, end) => {
                let mut list = keys.edit::<List>(key).expect(KEPT);
                let added = list.as_ref().len() - len;
                list.remove_range(if end == End::Front { 0 } else { len }, added, &limits.list);
            }
            Parts::Removed(len, ends) => {
                let mut list = keys.edit::<List>(key).expect(KEPT);
                if list.as_ref().len() < len {
                    for (elements, end) in ends.iter().zip([End::Front, End::Back]) {
                        list.push(elements.iter().map(Vec::as_slice), end, &limits.list);
                    }
                }
                assert_eq!(list.as_ref().len(), len, "the command has removed what its row says");
            }
            Parts::Stream(ends) => keys.edit::<Stream>(key).expect(KEPT).restore_ends(ends),
        }
        keyspace.set_expiry(db, key.place, key.bytes, self.expiry);
        keyspace.set_clock(db, key.place, key.bytes, self.clock);
    }
}

/// Keeps what a collection has under these names.
fn named<'a>(value: ValueRef<'_>, names: impl Iterator<Item = &'a [u8]>) -> Option<Parts> {
    let field = |hash: HashRef<'_>, name| {
        let expiry = hash.expiry(name, 0)?.map_or(SetExpiry::End, SetExpiry::At);
        Some((hash.get(name, 0)?.to_bytes().into_owned(), expiry))
    };
    Some(match value {
        ValueRef::Set(set) => Parts::Set(names.map(|name| (name.to_vec(), set.contains(name))).collect()),
        ValueRef::SortedSet(set) => {
            Parts::SortedSet(names.map(|name| (name.to_vec(), set.score(name))).collect())
        }
        ValueRef::Hash(hash) => Parts::Hash(names.map(|name| (name.to_vec(), field(hash, name))).collect()),
        _ => return None,
    })
}

fn of_list(list: ListRef<'_>, change: ListChange) -> Option<Parts> {
    let len = list.len();
    let outside = |from: Option<usize>, toward| match from.filter(|&from| from < len) {
        Some(from) => list.iter_from(from, toward).map(|element| element.to_bytes().into_owned()).collect(),
        None => Vec::new(),
    };
    match change {
        ListChange::Pushes(end) => Some(Parts::Pushed(len, end)),
        ListChange::Keeps(kept) => (kept.len() > len / 2).then(|| {
            Parts::Removed(
                len,
                [outside(kept.start.checked_sub(1), End::Front), outside(Some(kept.end), End::Back)],
            )
        }),
    }
}
