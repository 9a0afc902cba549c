//! Lists: a small list is a listpack, a larger one a quicklist.
//!
//! ```text
//!     listpack --new elements would exceed the limit--> quicklist
//!     quicklist --one node, of at most half the limit, after a removal or replacement--> listpack
//! ```
//!
//! The limit is list-max-listpack-size ([`Limits`]): a number of bytes, or a number of elements with at most 8 KB. It
//! applies to a whole small list and to each node of a large one.
//!
//! 1. A list becomes a quicklist before elements are added. What counts is the total length of all elements of one
//!    command, so LINSERT may convert a list without inserting. `t_list.c` of Redis 7.2 counts in this way.
//! 2. Removals and replacements may convert a quicklist back to a listpack; additions never do. Because only half of
//!    the limit counts then, a list that grows and shrinks again and again is not converted each time.
//! 3. A list without elements must be removed by its owner: no key holds one.
//!
//! Not here: the replies of commands, and clients that wait. The methods that read are on [`ListRef`], which borrows.
//! The quicklist itself is in `list/quicklist.rs`.

mod iter;
mod node;
mod quicklist;
#[cfg(test)]
mod tests;
mod tree;

use crate::listpack::{self, Item, Listpack, Pos};

pub use iter::{Element, Iter};
pub use quicklist::{Contents, NodeRef, Quicklist};

/// An element of this length gets a node of its own, since no listpack may be that long.
pub const UNPACKED_FROM: usize = 1 << 30;
/// The greatest number of elements that a trim frees itself.
const MOST_FREED: usize = 10_000;
/// The greatest length in bytes under a limit on elements.
const MOST_BYTES_BY_COUNT: usize = 8192;

/// The limits of a listpack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The setting list-max-listpack-size: a number of elements, or -1 to -5 for 4, 8, 16, 32 and 64 KB.
    pub listpack_size: i32,
    /// Elements of this many bytes get nodes of their own ([`UNPACKED_FROM`]). Only tests use a smaller number.
    pub unpacked_from: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { listpack_size: -2, unpacked_from: UNPACKED_FROM }
    }
}

impl Limits {
    /// Returns whether a listpack of this size would be too large.
    #[inline]
    fn are_exceeded_by(&self, bytes: usize, count: usize) -> bool {
        match self.most() {
            Most::Bytes(most) => bytes > most,
            Most::Elements(most) => bytes > MOST_BYTES_BY_COUNT || count > most,
        }
    }

    /// Returns whether a quicklist that consists of one listpack of this size may become the listpack. `divisor` makes the limit
    /// stricter.
    fn allow_listpack(&self, bytes: usize, count: usize, divisor: usize) -> bool {
        match self.most() {
            Most::Bytes(most) => bytes <= most / divisor,
            Most::Elements(most) => count <= most / divisor,
        }
    }

    #[inline]
    fn is_unpacked(&self, value: &[u8]) -> bool {
        value.len() >= self.unpacked_from
    }

    #[inline]
    fn most(&self) -> Most {
        match self.listpack_size {
            size @ 1.. => Most::Elements(size as usize),
            0 => Most::Elements(1),
            size => Most::Bytes(4096 << (-(i64::from(size)) - 1).min(4)),
        }
    }
}

enum Most {
    Bytes(usize),
    Elements(usize),
}

/// An end of a list, or the direction to it. Towards the back, an iteration goes forward.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The end with the first element. Names of commands call it left.
    Front,
    /// The end with the last element.
    Back,
}

impl End {
    /// Returns the other end.
    pub fn opposite(self) -> End {
        match self {
            End::Back => End::Front,
            End::Front => End::Back,
        }
    }
}

/// A list.
#[derive(Clone, Debug)]
pub enum List {
    /// A list up to the limit: the bytes of a listpack.
    Listpack(Vec<u8>),
    /// A list beyond the limit.
    Large(Box<Quicklist>),
}

impl Default for List {
    fn default() -> List {
        List::new()
    }
}

impl List {
    /// Makes a list without elements.
    pub fn new() -> List {
        List::Listpack(listpack::create())
    }

    /// Returns the list to be read.
    #[inline]
    pub fn as_ref(&self) -> ListRef<'_> {
        match self {
            List::Listpack(bytes) => ListRef::Listpack(bytes),
            List::Large(list) => ListRef::Large(list),
        }
    }

    /// Makes a list of all these values, as SORT does, and then chooses its encoding.
    pub fn of<'v>(values: impl Iterator<Item = &'v [u8]>, limits: &Limits) -> List {
        let mut list = Quicklist::new();
        // Redis divides such a list into nodes of the default size, whatever the setting is.
        let nodes = Limits { unpacked_from: limits.unpacked_from, ..Limits::default() };
        values.for_each(|value| list.push(value, End::Back, &nodes));
        let mut list = List::Large(Box::new(list));
        list.choose_encoding(limits);
        list
    }

    /// Adds elements at an end, one after the other. So the last of them is the outermost.
    pub fn push<'v, I>(&mut self, values: I, at: End, limits: &Limits)
    where
        I: Iterator<Item = &'v [u8]> + Clone,
    {
        if let List::Listpack(_) = self {
            let (bytes, count) =
                values.clone().fold((0, 0), |(bytes, count), value| (bytes + value.len(), count + 1));
            self.enlarge_for(bytes, count, limits);
        }
        match self {
            List::Listpack(listpack) => values.for_each(|value| match at {
                End::Back => listpack::push_back(listpack, value),
                End::Front => listpack::push_front(listpack, value),
            }),
            List::Large(list) => values.for_each(|value| list.push(value, at, limits)),
        }
    }

    /// Removes the element at an end and returns what `read` makes of it. Returns `None` if there are no elements.
    pub fn pop<R>(&mut self, from: End, limits: &Limits, read: impl FnOnce(Item<'_>) -> R) -> Option<R> {
        match self {
            List::Listpack(bytes) => {
                let listpack = Listpack::new(bytes);
                let pos = if from == End::Back { listpack.last()? } else { listpack.first()? };
                let result = read(listpack.get(pos));
                listpack::remove(bytes, pos);
                Some(result)
            }
            List::Large(list) => {
                let result = list.pop(from, read)?;
                self.shrink(limits);
                Some(result)
            }
        }
    }

    /// Replaces the element at an index. A negative index counts from the end. Returns false if there is no such
    /// element.
    pub fn set(&mut self, index: i64, value: &[u8], limits: &Limits) -> bool {
        self.enlarge_for(value.len(), 1, limits);
        let Some(index) = self.as_ref().absolute(index) else { return false };
        match self {
            List::Listpack(bytes) => {
                let pos = Listpack::new(bytes).at(index as isize).expect("an element of the list");
                listpack::replace(bytes, pos, value);
            }
            List::Large(list) => {
                list.replace(index, value, limits);
            }
        }
        self.shrink(limits);
        true
    }

    /// Inserts an element next to the first one that equals `pivot`: behind it if `toward` is the back, else before
    /// it. Returns false if there is no such element.
    pub fn insert(&mut self, pivot: &[u8], value: &[u8], toward: End, limits: &Limits) -> bool {
        self.enlarge_for(value.len(), 1, limits);
        match self {
            List::Listpack(bytes) => {
                let listpack = Listpack::new(bytes);
                let Some(pos) = listpack.first().and_then(|first| listpack.find(pivot, first, 1)) else {
                    return false;
                };
                match toward {
                    End::Back => listpack::insert_after(bytes, pos, value),
                    End::Front => listpack::insert_before(bytes, pos, value),
                };
                true
            }
            List::Large(list) => list.insert_at(pivot, value, toward, limits),
        }
    }

    /// Removes elements that equal `value`: the first `count`, the last `-count`, or all if `count` is 0. Returns how
    /// many they were.
    pub fn remove_equal(&mut self, value: &[u8], count: i64, limits: &Limits) -> usize {
        let toward = if count < 0 { End::Front } else { End::Back };
        let most = match usize::try_from(count.unsigned_abs()) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(most) => most,
        };
        let removed = match self {
            List::Listpack(bytes) => {
                let mut places = Vec::new();
                equal_places(Listpack::new(bytes), value, toward, most, &mut places);
                listpack::remove_all(bytes, &places);
                places.len()
            }
            List::Large(list) => list.remove_equal(value, toward, most),
        };
        if removed > 0 {
            self.shrink(limits);
        }
        removed
    }

    /// Removes all elements but those from `first` to `last`. Negative indexes count from the end.
    pub fn trim(&mut self, first: i64, last: i64, limits: &Limits) -> Trimmed {
        let length = self.as_ref().len();
        let range = self.as_ref().range_of(first, last);
        let mut trimmed = Trimmed { count: length - range.len(), parts: Vec::new() };
        match self {
            List::Listpack(bytes) => {
                // The cast is safe: a listpack has fewer elements than an isize can count.
                listpack::remove_range(bytes, range.end as isize, length - range.end);
                listpack::remove_range(bytes, 0, range.start);
            }
            List::Large(list) => {
                if length - range.end > MOST_FREED {
                    trimmed.parts.push(Box::new(list.split_off(range.end)));
                } else {
                    list.remove_range(range.end, length - range.end);
                }
                if range.start > MOST_FREED {
                    let rest = list.split_off(range.start);
                    trimmed.parts.push(Box::new(std::mem::replace(&mut **list, rest)));
                } else {
                    list.remove_range(0, range.start);
                }
            }
        }
        self.shrink(limits);
        trimmed
    }

    /// Removes `count` elements, or as many as there are, from an index on.
    pub fn remove_range(&mut self, from: usize, count: usize, limits: &Limits) {
        match self {
            List::Listpack(bytes) => {
                if let Ok(from) = isize::try_from(from) {
                    listpack::remove_range(bytes, from, count);
                }
            }
            List::Large(list) => list.remove_range(from, count),
        }
        self.shrink(limits);
    }

    /// Chooses the encoding of a list that was built as a whole: loaded, restored, or stored by SORT.
    pub fn choose_encoding(&mut self, limits: &Limits) {
        self.enlarge_for(0, 0, limits);
        self.become_listpack(limits, 1);
    }

    /// Converts a listpack to a quicklist if so many more bytes and elements would exceed the limit.
    fn enlarge_for(&mut self, bytes: usize, count: usize, limits: &Limits) {
        let List::Listpack(listpack) = self else { return };
        if limits.are_exceeded_by(listpack.len() + bytes, Listpack::new(listpack).len() + count) {
            let mut list = Box::new(Quicklist::new());
            list.push_packed_node(std::mem::take(listpack));
            *self = List::Large(list);
        }
    }

    /// Converts a quicklist to a listpack if it is far below the limit.
    fn shrink(&mut self, limits: &Limits) {
        self.become_listpack(limits, 2);
    }

    fn become_listpack(&mut self, limits: &Limits, divisor: usize) {
        let List::Large(list) = self else { return };
        if list.is_empty() {
            *self = List::new();
        } else if list.only_listpack().is_some_and(|bytes| limits.allow_listpack(bytes, list.len(), divisor))
        {
            *self = List::Listpack(list.take_listpack().expect("just looked at"));
        }
    }
}

/// Collects the places of the first `most` elements that equal `value`, counted from the end opposite to `toward`.
/// The places are in ascending order.
fn equal_places(listpack: Listpack<'_>, value: &[u8], toward: End, most: usize, places: &mut Vec<Pos>) {
    let limit = if toward == End::Back { most } else { usize::MAX };
    let mut found = listpack.first().and_then(|first| listpack.find(value, first, 1));
    while let Some(pos) = found.filter(|_| places.len() < limit) {
        places.push(pos);
        found = listpack.next(pos).and_then(|next| listpack.find(value, next, 1));
    }
    // Towards the front, the last of the found places are wanted.
    places.drain(..places.len().saturating_sub(most));
}

/// The elements that [`List::trim`] removed.
#[derive(Debug)]
pub struct Trimmed {
    /// The number of removed elements.
    pub count: usize,
    /// The elements that are too many to be freed at once. The caller must dismantle them in steps.
    pub parts: Vec<Box<Quicklist>>,
}

/// A list to be read.
#[derive(Clone, Copy, Debug)]
pub enum ListRef<'a> {
    /// The bytes of a listpack.
    Listpack(&'a [u8]),
    /// A quicklist.
    Large(&'a Quicklist),
}

impl<'a> ListRef<'a> {
    /// Returns the name that OBJECT ENCODING answers.
    pub fn encoding(&self) -> &'static str {
        match self {
            ListRef::Listpack(_) => "listpack",
            ListRef::Large(_) => "quicklist",
        }
    }

    /// Returns the number of elements.
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            ListRef::Listpack(bytes) => Listpack::new(bytes).len(),
            ListRef::Large(list) => list.len(),
        }
    }

    /// Returns whether there are no elements.
    pub fn is_empty(&self) -> bool {
        match self {
            ListRef::Listpack(bytes) => Listpack::new(bytes).is_empty(),
            ListRef::Large(list) => list.is_empty(),
        }
    }

    /// Returns the element at an index. A negative index counts from the end.
    pub fn get(&self, index: i64) -> Option<Element<'a>> {
        self.iter_from(self.absolute(index)?, End::Back).next()
    }

    /// Returns all elements from the first to the last.
    pub fn iter(&self) -> Iter<'a> {
        self.iter_from(0, End::Back)
    }

    /// Returns the element at an index, counted from the first, and those from there towards an end. Returns none if
    /// there is no such element.
    pub fn iter_from(&self, index: usize, toward: End) -> Iter<'a> {
        match *self {
            ListRef::Listpack(bytes) => {
                let listpack = Listpack::new(bytes);
                let pos = isize::try_from(index).ok().and_then(|index| listpack.at(index));
                pos.map_or(Iter::empty(toward), |pos| Iter::in_listpack(listpack, pos, toward))
            }
            ListRef::Large(list) if index < list.len() => {
                let (ordinal, offset) = list.locate(index);
                Iter::in_quicklist(list, ordinal, Some(offset), toward)
            }
            ListRef::Large(_) => Iter::empty(toward),
        }
    }

    /// Returns the range of indexes that LRANGE means by these two. Negative ones count from the end, and too large
    /// ones are cut. The range is empty if no elements are meant.
    pub fn range_of(&self, first: i64, last: i64) -> std::ops::Range<usize> {
        let length = self.len() as i64;
        let absolute = |index: i64| if index < 0 { index.saturating_add(length).max(-1) } else { index };
        let (first, last) = (absolute(first).max(0), absolute(last).min(length - 1));
        if first > last {
            return 0..0;
        }
        first as usize..last as usize + 1
    }

    /// Returns the elements that LRANGE answers for these indexes.
    pub fn range(&self, first: i64, last: i64) -> std::iter::Take<Iter<'a>> {
        let range = self.range_of(first, last);
        self.iter_from(range.start, End::Back).take(range.len())
    }

    /// Returns the indexes of the elements that equal `value`, on the way towards an end and among the first `most`
    /// elements on it. LPOS skips as many of them as its rank says, and takes its count.
    pub fn positions<'v>(
        &self,
        value: &'v [u8],
        toward: End,
        most: usize,
    ) -> impl Iterator<Item = usize> + use<'a, 'v> {
        let last = self.len().saturating_sub(1);
        let from = if toward == End::Back { 0 } else { last };
        let number = crate::integer::parse_i64(value);
        self.iter_from(from, toward).take(most).enumerate().filter_map(move |(steps, element)| {
            let is_equal = match element.item() {
                Item::Int(stored) => number == Some(stored),
                Item::Str(text) => text == value,
            };
            is_equal.then(|| if toward == End::Back { steps } else { last - steps })
        })
    }

    /// Panics unless the encoding is intact.
    pub fn check_invariants(&self) {
        match self {
            ListRef::Listpack(bytes) => Listpack::new(bytes).check_invariants(),
            ListRef::Large(list) => list.check_invariants(),
        }
    }

    /// Returns the index counted from the first element, if there is such an element.
    fn absolute(&self, index: i64) -> Option<usize> {
        let length = self.len();
        let absolute = if index < 0 { index.checked_add(length as i64)? } else { index };
        usize::try_from(absolute).ok().filter(|&index| index < length)
    }
}
