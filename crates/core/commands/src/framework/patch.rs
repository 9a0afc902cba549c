//! Undoes a command on a large collection by the elements that it has changed, without a copy of the others.
//!
//! ```text
//!     the row's Changes, the arguments, the value --Patch::before--> the command runs --Patch::apply--> the value as it was
//! ```
//!
//! 1. A patch may hold more than the command changes, and is right also if the command fails.
//! 2. The patches of one key have to be applied in reverse order.
//! 3. There is no patch if it would take more than a quarter of the value's memory, or if the command may empty the collection,
//!    which would come back in another encoding. Nor is there one if the key or a field has expired, and may be removed.

use crate::framework::TypeLimits;
use datatypes::extension::{Extension, ExtensionRef, Undo, Value};
use datatypes::hash::{Hash, SetExpiry};
use datatypes::list::{End, List, ListRef};
use datatypes::set::Set;
use datatypes::sorted_set::{Conditions, SortedSet, SortedSetRef};
use datatypes::stream::{Ends, Stream, Trimming};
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
    StreamEnds(fn(&Call<'_>) -> Option<Option<Trimming>>),
    /// What the function keeps of a further type's value, which may be of any kind. The command leaves the value on the heap.
    Extension(fn(&dyn Value, &Call<'_>) -> Option<Box<dyn Undo>>),
    /// Nothing else, if the function says that the key outlives the command at this time.
    Expiry(fn(Args<'_>, u64) -> bool),
}

/// A command that is about to run.
pub struct Call<'a> {
    /// The command.
    pub args: Args<'a>,
    /// The time at which it runs.
    pub now_ms: u64,
    /// Whether it comes from a primary or the AOF.
    pub is_copy: bool,
    /// The server that the node announces, by which some writes of clients differ.
    pub announced: config::Announcement,
    /// The limits under which it runs.
    pub limits: &'a TypeLimits,
}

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
    Extension(Box<dyn Undo>),
}

/// What is needed to undo one command on one key.
#[derive(Debug)]
pub struct Patch {
    expiry: Option<u64>,
    clock: AccessClock,
    parts: Parts,
    bytes: usize,
}

/// The bytes that a patch may still take.
struct Budget(usize);

impl Budget {
    /// What an element takes beside its bytes, about.
    const ELEMENT: usize = 48;

    fn spend(&mut self, bytes: usize) -> Option<()> {
        self.0 = self.0.checked_sub(bytes)?;
        Some(())
    }

    /// Pays for the places of so many elements of a collection that has `len`. Fails if they may be all (rule 3).
    fn reserve(&mut self, elements: usize, len: usize) -> Option<()> {
        self.spend(elements * Budget::ELEMENT).filter(|()| elements < len)
    }

    fn copy(&mut self, bytes: &[u8]) -> Option<Bytes> {
        self.spend(bytes.len()).map(|()| bytes.to_vec())
    }
}

impl Patch {
    /// Keeps what a command may change of the key that is its argument `at`, if rule 3 allows that.
    pub fn before(changes: Changes, call: &Call<'_>, at: usize, entry: Entry<'_>) -> Option<Patch> {
        let Call { args, now_ms, .. } = *call;
        let is_due = |expiry: Option<u64>| expiry.is_some_and(|expiry| expiry <= now_ms);
        if !entry.can_be_pinned() || is_due(entry.expiry()) {
            return None;
        }
        let most = entry.uncompressed_memory() / 4;
        let budget = &mut Budget(most);
        let parts = match (changes, entry.value()) {
            (_, ValueRef::Hash(hash)) if is_due(hash.next_expiry()) => return None,
            (Changes::Named, value) => named(value, args.from(2), 1, budget)?,
            (Changes::NamedInPairs, value) => named(value, args.from(2), 2, budget)?,
            (Changes::Ranks(ranks), ValueRef::SortedSet(set)) => {
                let ranks = ranks(set, args)?;
                budget.reserve(ranks.len(), set.len())?;
                let kept = set
                    .range(ranks)
                    .map(|(member, score)| Some((budget.copy(&member.to_bytes())?, Some(score))));
                Parts::SortedSet(kept.collect::<Option<_>>()?)
            }
            (Changes::ListEnds(change), ValueRef::List(list)) => {
                of_list(list, change(list, args, at)?, budget)?
            }
            (Changes::StreamEnds(trim), ValueRef::Stream(stream)) => {
                Parts::Stream(stream.copy_ends(trim(call)?, |bytes| budget.spend(bytes))?)
            }
            (Changes::Extension(keep), ValueRef::Extension(ExtensionRef::Large(boxed))) => {
                let undo = keep(&**boxed, call)?;
                budget.spend(undo.memory())?;
                Parts::Extension(undo)
            }
            (Changes::Expiry(outlives), _) if outlives(args, now_ms) => Parts::None,
            _ => return None,
        };
        Some(Patch { expiry: entry.expiry(), clock: entry.clock(), parts, bytes: most - budget.0 })
    }

    /// Returns about how many bytes the patch takes.
    pub fn memory(&self) -> usize {
        size_of::<Patch>() + self.bytes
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
            Parts::Extension(undo) => match &mut *keys.edit::<Extension>(key).expect(KEPT) {
                Extension::Large(boxed) => undo.apply(&mut ***boxed),
                _ => unreachable!("a command with a patch leaves its value on the heap"),
            },
        }
        keyspace.set_expiry(db, key.place, key.bytes, self.expiry);
        keyspace.set_clock(db, key.place, key.bytes, self.clock);
    }
}

/// Keeps what a collection has under the first of these names, and under those that follow at a distance of `step`.
fn named(value: ValueRef<'_>, names: Args<'_>, step: usize, budget: &mut Budget) -> Option<Parts> {
    let (count, names) = (names.len().div_ceil(step), names.iter().step_by(step));
    Some(match value {
        ValueRef::Set(set) => {
            budget.reserve(count, set.len())?;
            Parts::Set(
                names.map(|name| Some((budget.copy(name)?, set.contains(name)))).collect::<Option<_>>()?,
            )
        }
        ValueRef::SortedSet(set) => {
            budget.reserve(count, set.len())?;
            Parts::SortedSet(
                names.map(|name| Some((budget.copy(name)?, set.score(name)))).collect::<Option<_>>()?,
            )
        }
        ValueRef::Hash(hash) => {
            budget.reserve(count, hash.len())?;
            let field = |name| {
                let old = match hash.get(name, 0).zip(hash.expiry(name, 0)) {
                    Some((value, at)) => {
                        Some((budget.copy(&value.to_bytes())?, at.map_or(SetExpiry::End, SetExpiry::At)))
                    }
                    None => None,
                };
                Some((budget.copy(name)?, old))
            };
            Parts::Hash(names.map(field).collect::<Option<_>>()?)
        }
        _ => return None,
    })
}

fn of_list(list: ListRef<'_>, change: ListChange, budget: &mut Budget) -> Option<Parts> {
    let len = list.len();
    let kept = match change {
        ListChange::Pushes(end) => return Some(Parts::Pushed(len, end)),
        ListChange::Keeps(kept) => kept,
    };
    budget.reserve(len - kept.len(), len)?;
    let mut outside = |from: Option<usize>, toward| match from.filter(|&from| from < len) {
        Some(from) => list.iter_from(from, toward).map(|element| budget.copy(&element.to_bytes())).collect(),
        None => Some(Vec::new()),
    };
    Some(Parts::Removed(
        len,
        [outside(kept.start.checked_sub(1), End::Front)?, outside(Some(kept.end), End::Back)?],
    ))
}
