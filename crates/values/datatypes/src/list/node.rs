//! A node of a quicklist: a listpack of neighbouring elements, or one element too large for a listpack.
//!
//! ```text
//!     room, up to 64 KB | listpack | unused capacity
//! ```
//!
//! A list is mostly changed at its ends, so there is room before the listpack as there is behind it: no element
//! moves when the first one is added or removed. Every other change of a node first removes the room before the
//! listpack.
//!
//! A node may be compressed (`stored.rs`). Then it has no room, and has to be opened before its listpack is used.
//!
//! A packed node is never empty. Estimates of sizes ([`Limits`]) decide whether an element may still be added to a
//! node. They are the same as in Redis, so that nodes are the same. So the payloads of DUMP are the same too, and a
//! quicklist becomes a listpack at the same moment.

use super::{Contents, End, Limits, NodeRef};
use crate::footprint::{SPARE_PART, allocated, for_growth, of_vector};
use crate::listpack::{self, Encoded, Item, Listpack, Pos};
use crate::repack::Repacking;
use crate::stored::{Recoding, Storage};
use compression::{Compressor, Savings};

/// The bytes that Redis estimates for the tag, length and backlen of one more element.
const ELEMENT_ESTIMATE: usize = 8;
/// The greatest number of bytes before a listpack.
const MOST_ROOM: usize = u16::MAX as usize;

/// A node: some neighbouring elements.
#[derive(Clone, Debug)]
pub(super) struct Node {
    /// The listpack and the room before it, or the single element itself.
    bytes: Vec<u8>,
    count: u32,
    room: u16,
    /// Whether the node is a single element. Redis calls that a plain node.
    unpacked: bool,
    storage: Storage,
}

impl Node {
    /// Makes a node that has only this element.
    pub fn of(value: &[u8], limits: &Limits) -> Node {
        if limits.is_unpacked(value) {
            return Node::unpacked(value.to_vec());
        }
        let mut bytes = Vec::with_capacity(allocated(listpack::EMPTY_BYTES + listpack::entry_size(value)));
        bytes.extend_from_slice(&listpack::create());
        listpack::push_back(&mut bytes, value);
        Node { bytes, count: 1, room: 0, unpacked: false, storage: Storage::Uncompressed }
    }

    /// Moves the block if it lies in a sparse page.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.bytes)
    }

    /// Makes an unpacked node: one that is this element.
    pub fn unpacked(element: Vec<u8>) -> Node {
        Node { bytes: element, count: 1, room: 0, unpacked: true, storage: Storage::Uncompressed }
    }

    /// Makes a node of the elements of a listpack, or returns `None` if there are none.
    pub fn packed(mut bytes: Vec<u8>) -> Option<Node> {
        bytes.shrink_to_fit();
        let count = Listpack::new(&bytes).len();
        let count = u32::try_from(count).expect("a listpack has fewer bytes than that");
        (count > 0).then_some(Node { bytes, count, room: 0, unpacked: false, storage: Storage::Uncompressed })
    }

    /// Returns the number of elements.
    #[inline]
    pub fn count(&self) -> usize {
        self.count as usize
    }

    /// Returns the bytes of heap that the node takes.
    #[inline]
    pub fn heap(&self) -> usize {
        of_vector(&self.bytes)
    }

    pub fn is_unpacked(&self) -> bool {
        self.unpacked
    }

    /// Returns the length of the listpack or of the single element.
    #[inline]
    pub fn len(&self) -> usize {
        self.storage.len(&self.bytes) - usize::from(self.room)
    }

    #[inline]
    pub fn storage(&self) -> Storage {
        self.storage
    }

    pub fn savings(&self) -> Savings {
        self.storage.savings(&self.bytes)
    }

    /// Makes the node ready for a change.
    #[inline]
    pub fn open(&mut self) {
        self.storage.open(&mut self.bytes);
    }

    /// Compresses the node, or makes it uncompressed if it is compressed.
    pub fn recode(&mut self, recoding: &Recoding, compressor: &mut Compressor) {
        self.close_room();
        recoding.apply(&mut self.storage, &mut self.bytes, compressor);
    }

    /// Returns the contents of the node.
    #[inline]
    pub fn contents(&self) -> Contents<'_> {
        Contents {
            bytes: self.storage.read(&self.bytes[usize::from(self.room)..]),
            is_unpacked: self.unpacked,
        }
    }

    /// Returns the listpack of a packed node.
    #[inline]
    pub fn listpack(&self) -> Listpack<'_> {
        debug_assert!(!self.unpacked && self.storage != Storage::Compressed);
        Listpack::new(&self.bytes[usize::from(self.room)..])
    }

    /// Turns a packed node into the bytes of its listpack.
    pub fn into_listpack(mut self) -> Vec<u8> {
        assert!(!self.unpacked, "no listpack");
        self.open();
        self.close_room();
        self.bytes
    }

    /// Returns the outermost element on one side.
    pub fn end(&self, end: End) -> Item<'_> {
        if self.unpacked {
            return Item::Str(&self.bytes);
        }
        self.listpack().get(self.place_of_end(end))
    }

    /// Returns whether one more element may be added.
    #[inline]
    pub fn allows(&self, value: &[u8], limits: &Limits) -> bool {
        let bytes = self.len() + value.len() + ELEMENT_ESTIMATE;
        !self.unpacked && !limits.is_unpacked(value) && !limits.are_exceeded_by(bytes, self.count() + 1)
    }

    /// Returns whether the elements of the next node may be added.
    pub fn allows_merge(&self, next: &Node, limits: &Limits) -> bool {
        let bytes = self.len() + next.len() - listpack::EMPTY_BYTES.min(self.len());
        !self.unpacked && !next.unpacked && !limits.are_exceeded_by(bytes, self.count() + next.count())
    }

    /// Adds an element at an end of a packed node. The list can afford so many `spare` bytes.
    #[inline(always)]
    pub fn push(&mut self, value: &[u8], at: End, spare: usize) {
        let element = Encoded::of(value);
        let needed = element.entry_size();
        match at {
            End::Back => {
                if self.bytes.capacity() - self.bytes.len() < needed {
                    self.make_room(needed, End::Back, spare);
                }
                listpack::push_back_from(&mut self.bytes, usize::from(self.room), &element);
            }
            End::Front if needed > MOST_ROOM => {
                self.close_room();
                listpack::push_front(&mut self.bytes, value);
            }
            End::Front => {
                if usize::from(self.room) < needed {
                    self.make_room(needed, End::Front, spare);
                }
                let start = listpack::push_front_from(&mut self.bytes, usize::from(self.room), &element);
                self.room = start as u16;
            }
        }
        self.count += 1;
    }

    pub fn insert(&mut self, pos: Pos, value: &[u8], toward: End) {
        self.close_room();
        self.bytes.reserve_exact(listpack::entry_size(value));
        match toward {
            End::Back => listpack::insert_after(&mut self.bytes, pos, value),
            End::Front => listpack::insert_before(&mut self.bytes, pos, value),
        };
        self.count += 1;
    }

    pub fn replace(&mut self, pos: Pos, value: &[u8]) {
        self.close_room();
        let more = listpack::entry_size(value)
            .saturating_sub(self.listpack().get(pos).with_bytes(listpack::entry_size));
        self.bytes.reserve_exact(more);
        listpack::replace(&mut self.bytes, pos, value);
        self.give_back(0);
    }

    /// Removes the outermost element of a packed node. It must not be the only one.
    #[inline]
    pub fn pop(&mut self, from: End, spare: usize) {
        debug_assert!(self.count() > 1);
        let room = usize::from(self.room);
        match from {
            End::Back => {
                let last = self.place_of_end(End::Back);
                listpack::pop_back_from(&mut self.bytes, room, last);
            }
            End::Front => {
                let start = listpack::pop_front_from(&mut self.bytes, room);
                if start > MOST_ROOM {
                    self.bytes.drain(..start);
                }
                self.room = if start > MOST_ROOM { 0 } else { start as u16 };
            }
        }
        self.count -= 1;
        self.give_back(spare);
    }

    /// Removes elements of a packed node, but not all of them.
    pub fn remove_range(&mut self, offset: usize, count: usize) {
        debug_assert!(count < self.count());
        self.close_room();
        listpack::remove_range(&mut self.bytes, offset as isize, count);
        self.count -= count as u32;
        self.give_back(0);
    }

    /// Removes the elements at these places, which ascend, of a packed node, but not all elements.
    pub fn remove_all(&mut self, places: &[Pos]) {
        debug_assert!(places.len() < self.count());
        self.close_room();
        listpack::remove_all(&mut self.bytes, places);
        self.count -= places.len() as u32;
        self.give_back(0);
    }

    /// Moves the elements of a packed node from a place on to a new node, which is returned.
    pub fn split_off(&mut self, pos: Pos) -> Node {
        debug_assert!(pos != Pos::FIRST, "no node is empty");
        let leaving = self.listpack().iter_from(pos).count();
        self.close_room();
        let bytes = listpack::split_off(&mut self.bytes, pos, leaving);
        self.count -= leaving as u32;
        self.seal();
        Node { bytes, count: leaving as u32, room: 0, unpacked: false, storage: Storage::Uncompressed }
    }

    /// Adds the elements of the next node.
    pub fn append(&mut self, mut next: Node) {
        next.open();
        self.close_room();
        listpack::append(&mut self.bytes, next.listpack());
        self.count += next.count;
        self.seal();
    }

    /// Frees the memory that was allocated for growth.
    pub fn seal(&mut self) {
        self.close_room();
        self.bytes.shrink_to_fit();
    }

    /// Panics unless the node has as many elements as it counts, at least one, and has room only where it may.
    pub fn check_invariants(&self) {
        assert!(self.room == 0 || !self.unpacked && self.storage == Storage::Uncompressed);
        let contents = self.contents();
        let count = match contents.get() {
            NodeRef::Unpacked(_) => 1,
            NodeRef::Packed(listpack) => {
                listpack.check_invariants();
                listpack.len()
            }
        };
        assert!(count > 0, "a node is empty");
        assert_eq!((self.count(), self.len()), (count, contents.bytes.len()));
    }

    fn place_of_end(&self, end: End) -> Pos {
        match end {
            End::Front => Pos::FIRST,
            End::Back => self.listpack().last().expect("a node is not empty"),
        }
    }

    /// Moves the listpack to the beginning of its memory.
    fn close_room(&mut self) {
        self.bytes.drain(..usize::from(std::mem::take(&mut self.room)));
    }

    /// Moves the listpack so that its free memory is at one end. That memory is first made larger if there is too little.
    #[cold]
    fn make_room(&mut self, needed: usize, at: End, spare: usize) {
        let wanted = self.len() + needed;
        let capacity = match self.bytes.capacity() {
            capacity if capacity >= wanted + wanted / SPARE_PART => capacity,
            capacity => for_growth(wanted, spare).max(capacity),
        };
        if at == End::Back {
            self.close_room();
            return self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        let room = (capacity - self.len()).min(MOST_ROOM);
        let mut bytes = Vec::with_capacity(capacity);
        bytes.resize(room, 0);
        bytes.extend_from_slice(&self.bytes[usize::from(self.room)..]);
        (self.bytes, self.room) = (bytes, room as u16);
    }

    /// Frees memory if more is unused than a node gets when it grows, and so many `spare` bytes.
    #[inline]
    fn give_back(&mut self, spare: usize) {
        if self.bytes.capacity() > self.len() + self.len() / 3 + spare + 16 {
            self.seal();
        }
    }
}
