//! One node of a stream: some hundred entries in a listpack, in the same format as in Redis.
//!
//! ```text
//!     master   count | deleted | n | field 1 .. field n | 0
//!     entry    flags | ms - master's | seq - master's | value 1 .. value n | pieces          same fields
//!              flags | ms - master's | seq - master's | m | field 1 | value 1 | .. | pieces  others
//!     flags    1 deleted, 2 same fields as the master
//! ```
//!
//! The master entry has the fields of the first entry but is no entry itself. The other ids are stored as
//! differences to the node's key in the stream, which is the id of its first entry. `pieces` is the number of
//! elements before it in its entry. With it a walk from the end finds where each entry begins, and ends at
//! the 0 of the master entry.
//!
//! 1. `count` and `deleted` of the master entry equal [`Node::live`] and [`Node::deleted`], and agree with
//!    the flags of the entries.
//! 2. A deleted entry keeps its place. A node may have no live entry left: after trimming by id, if its last
//!    entry is a deleted one that is not below the given id.
//! 3. Live entries stand in the order of their ids. A deleted one may be above later ones, if XSETID has gone back.
//! 4. A node may be compressed (`stored.rs`). It has to be opened before it is changed.
//!
//! Not here: which node an entry is added to, and when a node is removed as a whole (`stream.rs`, `trim.rs`).

use super::id::StreamId;
use crate::footprint::{for_growth, of_vector, with_same_capacity};
use crate::listpack::{self, Item, Iter, Listpack, Pos};
use crate::repack::Repacking;
use crate::stored::{NodeBytes, Recoding, Storage};
use compression::{Compressor, Savings};
use std::iter::successors;

const DELETED: i64 = 1;
const SAME_FIELDS: i64 = 2;
/// The elements before the fields of an entry: flags and the two halves of the id.
const FIXED_PIECES: usize = 3;

/// A node: its listpack, and the counts of its master entry.
#[derive(Debug)]
pub(super) struct Node {
    bytes: Vec<u8>,
    live: u32,
    deleted: u32,
    storage: Storage,
}

impl Clone for Node {
    fn clone(&self) -> Node {
        Node { bytes: with_same_capacity(&self.bytes), ..*self }
    }
}

impl Node {
    /// Makes a node with its first entry, whose id is the node's key.
    pub(super) fn create<'a>(pairs: impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone) -> Node {
        let mut bytes = listpack::create();
        let count = pairs.clone().count();
        for number in [1, 0, count as i64] {
            listpack::push_back_int(&mut bytes, number);
        }
        for (field, _) in pairs.clone() {
            listpack::push_back(&mut bytes, field);
        }
        listpack::push_back_int(&mut bytes, 0);
        let mut node = Node { bytes, live: 1, deleted: 0, storage: Storage::Uncompressed };
        node.write_entry((0, 0), pairs, count, true);
        node.close();
        node
    }

    /// Moves the block if it lies in a sparse page.
    pub(super) fn repack(&mut self, repacking: &mut Repacking) {
        repacking.block(&mut self.bytes)
    }

    /// Makes room for an entry of so many `pairs`, which have `size` bytes. The stream can afford so many `spare` bytes.
    #[inline]
    pub(super) fn reserve(&mut self, pairs: usize, size: usize, spare: usize) {
        // An element takes four further bytes if it is short, and ten at most. So do the numbers of the entry.
        let wanted = self.bytes.len() + size + pairs * if size < 4096 { 8 } else { 20 } + 32;
        if wanted > self.bytes.capacity() {
            self.bytes.reserve_exact(for_growth(wanted, spare) - self.bytes.len());
        }
    }

    /// Adds an entry behind the others.
    pub(super) fn append<'a>(
        &mut self,
        master: StreamId,
        id: StreamId,
        pairs: impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone,
    ) {
        self.live += 1;
        let first = Listpack::new(&self.bytes).first().expect("a node has a master entry");
        listpack::replace_int(&mut self.bytes, first, i64::from(self.live));
        let count = pairs.clone().count();
        let view = NodeView::new(master, &self.bytes);
        let same = view.master_pairs == count
            && view
                .pack
                .iter_from(view.master_fields)
                .zip(pairs.clone())
                .all(|(item, (field, _))| item.is(field));
        self.write_entry(to_delta(master, id), pairs, count, same);
    }

    fn write_entry<'a>(
        &mut self,
        (ms, seq): (i64, i64),
        pairs: impl Iterator<Item = (&'a [u8], &'a [u8])>,
        count: usize,
        same: bool,
    ) {
        let bytes = &mut self.bytes;
        listpack::push_back_int(bytes, if same { SAME_FIELDS } else { 0 });
        listpack::push_back_int(bytes, ms);
        listpack::push_back_int(bytes, seq);
        if !same {
            listpack::push_back_int(bytes, count as i64);
        }
        for (field, value) in pairs {
            if !same {
                listpack::push_back(bytes, field);
            }
            listpack::push_back(bytes, value);
        }
        listpack::push_back_int(bytes, pieces(count, same) as i64);
    }

    /// Returns a node from outside, if the bytes are one. Its live entries must be in order, which Redis does
    /// not check.
    pub(super) fn validate(master: StreamId, bytes: Vec<u8>) -> Option<Node> {
        let pack = Listpack::validate(&bytes)?;
        let mut items = pack.iter();
        let mut number = || items.next().and_then(|item| item.as_i64());
        let count = u32::try_from(number()?).ok()?;
        let deleted = u32::try_from(number()?).ok()?;
        let fields = usize::try_from(number()?).ok()?;
        skip(&mut items, fields)?;
        if items.next()?.as_i64()? != 0 {
            return None;
        }
        let (mut seen_live, mut seen_deleted, mut last) = (0u32, 0u32, None);
        while let Some(flags) = items.next() {
            let flags = flags.as_i64()?;
            let mut number = || items.next().and_then(|item| item.as_i64());
            let id = from_delta(master, number()?, number()?);
            let same = flags & SAME_FIELDS != 0;
            let entry_fields = if same { fields } else { usize::try_from(number()?).ok()? };
            skip(&mut items, if same { fields } else { entry_fields.checked_mul(2)? })?;
            let stored = items.next()?.as_i64()?;
            if usize::try_from(stored).ok()? != pieces(entry_fields, same) {
                return None;
            }
            if flags & DELETED != 0 {
                seen_deleted += 1;
            } else {
                seen_live += 1;
                if last.is_some_and(|last| last >= id) {
                    return None;
                }
                last = Some(id);
            }
        }
        let right = (seen_live, seen_deleted) == (count, deleted) && count.checked_add(deleted)? > 0;
        right.then_some(Node { bytes, live: count, deleted, storage: Storage::Uncompressed })
    }

    /// Returns the ids of the first and the last live entry.
    pub(super) fn span(&self, master: StreamId) -> Option<(StreamId, StreamId)> {
        let bytes = self.bytes();
        let view = NodeView::new(master, &bytes);
        let first = successors(view.first(), |entry| view.after(entry)).find(|entry| !entry.deleted)?;
        Some((first.id, view.last_live()?.id))
    }

    /// Writes the ids of an uncompressed node as differences to another key.
    pub(super) fn change_key(&mut self, from: StreamId, to: StreamId) {
        let (view, mut bytes) = (NodeView::new(from, &self.bytes), listpack::create());
        let mut entries = successors(view.first(), |entry| view.after(entry)).peekable();
        let mut places = successors(view.pack.first(), |&pos| view.pack.next(pos));
        while let Some(pos) = places.next() {
            view.pack.get(pos).with_bytes(|element| listpack::push_back(&mut bytes, element));
            if let Some(entry) = entries.next_if(|entry| entry.flags_at == pos) {
                let (ms, seq) = to_delta(to, entry.id);
                [ms, seq].into_iter().for_each(|number| listpack::push_back_int(&mut bytes, number));
                places.nth(1);
            }
        }
        self.bytes = bytes;
    }

    /// Marks the entry whose flags are at this place as deleted.
    pub(super) fn delete(&mut self, flags_at: Pos) {
        self.mark(flags_at);
        self.write_counts();
    }

    /// Marks entries as deleted, from the first one on, while `wanted` accepts them. It gets the id of each,
    /// and whether it is deleted already. Returns how many of them were live.
    pub(super) fn delete_while(
        &mut self,
        master: StreamId,
        mut wanted: impl FnMut(StreamId, bool) -> bool,
    ) -> u64 {
        let before = self.live;
        let mut next = NodeView::new(master, &self.bytes).first();
        while let Some(entry) = next {
            if !wanted(entry.id, entry.deleted) {
                break;
            }
            let len = self.bytes.len();
            if !entry.deleted {
                self.mark(entry.flags_at);
            }
            let view = NodeView::new(master, &self.bytes);
            next = view.after(&if self.bytes.len() == len { entry } else { view.entry(entry.flags_at) });
        }
        self.write_counts();
        u64::from(before - self.live)
    }

    /// Sets the flag of a deleted entry. What is behind the flags moves only if a payload had them in a longer form.
    fn mark(&mut self, flags_at: Pos) {
        let flags = number_at(Listpack::new(&self.bytes), flags_at);
        debug_assert_eq!(flags & DELETED, 0, "deleted twice");
        listpack::replace_int(&mut self.bytes, flags_at, flags | DELETED);
        self.live -= 1;
        self.deleted += 1;
    }

    fn write_counts(&mut self) {
        let first = Listpack::new(&self.bytes).first().expect("a node has a master entry");
        let first = listpack::replace_int(&mut self.bytes, first, i64::from(self.live));
        let second = Listpack::new(&self.bytes).next(first).expect("a master entry has two counts");
        listpack::replace_int(&mut self.bytes, second, i64::from(self.deleted));
    }

    /// Returns the number of entries that are not deleted.
    pub(super) fn live(&self) -> u64 {
        u64::from(self.live)
    }

    /// Returns the number of all entries, including deleted ones.
    pub(super) fn entries(&self) -> u64 {
        u64::from(self.live) + u64::from(self.deleted)
    }

    /// Returns the listpack.
    #[inline]
    pub(super) fn bytes(&self) -> NodeBytes<'_> {
        self.storage.read(&self.bytes)
    }

    /// Returns the length of the listpack.
    pub(super) fn len(&self) -> usize {
        self.storage.len(&self.bytes)
    }

    pub(super) fn storage(&self) -> Storage {
        self.storage
    }

    pub(super) fn savings(&self) -> Savings {
        self.storage.savings(&self.bytes)
    }

    /// Makes the node ready for a change.
    #[inline]
    pub(super) fn open(&mut self) {
        self.storage.open(&mut self.bytes);
    }

    /// Compresses the node, or makes it uncompressed if it is compressed.
    pub(super) fn recode(&mut self, recoding: &Recoding, compressor: &mut Compressor) {
        recoding.apply(&mut self.storage, &mut self.bytes, compressor);
    }

    /// Returns the bytes of heap that the node takes.
    pub(super) fn heap(&self) -> usize {
        of_vector(&self.bytes)
    }

    /// Frees memory that was kept for further entries, as none will be added.
    pub(super) fn close(&mut self) {
        self.bytes.shrink_to_fit();
    }

    /// Panics unless the invariants hold, and no live entry is below the node's key. Returns the id of the last live entry.
    pub(super) fn check_invariants(&self, master: StreamId) -> Option<StreamId> {
        let read = Node::validate(master, self.bytes().to_vec()).expect("the bytes are a node");
        assert_eq!((self.live, self.deleted, self.len()), (read.live, read.deleted, read.len()));
        let (first, last) = read.span(master)?;
        assert!(first >= master, "an entry is below its node");
        Some(last)
    }
}

fn pieces(fields: usize, same: bool) -> usize {
    if same { FIXED_PIECES + fields } else { FIXED_PIECES + 1 + 2 * fields }
}

fn skip(items: &mut Iter<'_>, count: usize) -> Option<()> {
    // This does not use `nth`, because a count from outside may be huge while the items are finite.
    for _ in 0..count {
        items.next()?;
    }
    Some(())
}

fn to_delta(master: StreamId, id: StreamId) -> (i64, i64) {
    (id.ms.wrapping_sub(master.ms) as i64, id.seq.wrapping_sub(master.seq) as i64)
}

fn from_delta(master: StreamId, ms: i64, seq: i64) -> StreamId {
    StreamId::new(master.ms.wrapping_add(ms as u64), master.seq.wrapping_add(seq as u64))
}

fn number_at(pack: Listpack<'_>, pos: Pos) -> i64 {
    pack.get(pos).as_i64().expect("our own bytes or validated ones")
}

/// A node to be read.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeView<'a> {
    pack: Listpack<'a>,
    master: StreamId,
    master_pairs: usize,
    /// The place of the master entry's first field, or of its 0.
    master_fields: Pos,
}

/// The bytes of a node that is being read, and what its master entry says.
#[derive(Clone, Debug)]
pub(super) struct OpenNode<'a> {
    bytes: NodeBytes<'a>,
    master: StreamId,
    master_pairs: usize,
    master_fields: Pos,
}

impl<'a> OpenNode<'a> {
    pub(super) fn new(master: StreamId, node: &'a Node) -> OpenNode<'a> {
        let bytes = node.bytes();
        let NodeView { master_pairs, master_fields, .. } = NodeView::new(master, &bytes);
        OpenNode { bytes, master, master_pairs, master_fields }
    }

    #[inline]
    pub(super) fn view(&self) -> NodeView<'_> {
        let OpenNode { master, master_pairs, master_fields, .. } = *self;
        NodeView { pack: Listpack::new(&self.bytes), master, master_pairs, master_fields }
    }

    /// Returns an entry with its fields.
    #[inline]
    pub(super) fn entry(&self, raw: &RawEntry) -> Entry<'a> {
        let names = raw.same.then_some(self.master_fields);
        Entry { bytes: self.bytes.clone(), id: raw.id, pairs: raw.pairs, names, data: raw.data }
    }
}

/// The place of an entry, and what is needed to read it.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawEntry {
    pub(super) id: StreamId,
    pub(super) deleted: bool,
    pub(super) flags_at: Pos,
    same: bool,
    pairs: usize,
    /// The place of its first field or value.
    data: Pos,
}

impl<'a> NodeView<'a> {
    pub(super) fn new(master: StreamId, bytes: &'a [u8]) -> NodeView<'a> {
        let pack = Listpack::new(bytes);
        let fields_count = pack.at(2).expect("a master entry has three counts");
        let master_pairs = number_at(pack, fields_count) as usize;
        let master_fields = pack.next(fields_count).expect("a master entry ends with 0");
        NodeView { pack, master, master_pairs, master_fields }
    }

    /// Returns the key of the node, to which the ids of the entries are differences.
    pub(super) fn key(&self) -> StreamId {
        self.master
    }

    /// Returns the first entry, which may be deleted.
    pub(super) fn first(&self) -> Option<RawEntry> {
        let zero = self.forward(self.master_fields, self.master_pairs);
        self.pack.next(zero).map(|pos| self.entry(pos))
    }

    /// Returns the last entry, which may be deleted.
    pub(super) fn last(&self) -> Option<RawEntry> {
        self.ending(self.pack.last()?)
    }

    /// Returns the live entry with this id.
    pub(super) fn find(&self, id: StreamId) -> Option<RawEntry> {
        self.seek(id).filter(|entry| entry.id == id)
    }

    /// Returns the first live entry at or above an id.
    ///
    /// The search begins at the end that is probably nearer: most readers are close to the last entry.
    pub(super) fn seek(&self, id: StreamId) -> Option<RawEntry> {
        let last = self.last_live()?;
        if last.id < id {
            return None;
        }
        if self.is_nearer_front(id, last.id) {
            let mut next = self.first();
            while let Some(entry) = next.filter(|entry| entry.deleted || entry.id < id) {
                next = self.after(&entry);
            }
            return next;
        }
        let (mut best, mut next) = (last, self.before(&last));
        while let Some(entry) = next.filter(|entry| entry.deleted || entry.id >= id) {
            if !entry.deleted {
                best = entry;
            }
            next = self.before(&entry);
        }
        Some(best)
    }

    /// Returns the last live entry at or below an id.
    pub(super) fn seek_back(&self, id: StreamId) -> Option<RawEntry> {
        let last = self.last_live()?;
        if last.id <= id {
            return Some(last);
        }
        if self.is_nearer_front(id, last.id) {
            let (mut best, mut next) = (None, self.first());
            while let Some(entry) = next.filter(|entry| entry.deleted || entry.id <= id) {
                if !entry.deleted {
                    best = next;
                }
                next = self.after(&entry);
            }
            return best;
        }
        let mut next = self.before(&last);
        while let Some(entry) = next.filter(|entry| entry.deleted || entry.id > id) {
            next = self.before(&entry);
        }
        next
    }

    fn last_live(&self) -> Option<RawEntry> {
        let mut last = self.last();
        while let Some(entry) = last.filter(|entry| entry.deleted) {
            last = self.before(&entry);
        }
        last
    }

    /// Returns whether an id lies in the lower half of the ids from the node's key to this one.
    fn is_nearer_front(&self, id: StreamId, last: StreamId) -> bool {
        let master = self.master.to_number();
        id.to_number().saturating_sub(master) < last.to_number().saturating_sub(master) / 2
    }

    /// Returns the next entry.
    pub(super) fn after(&self, entry: &RawEntry) -> Option<RawEntry> {
        let pieces = self.forward(entry.data, if entry.same { entry.pairs } else { entry.pairs * 2 });
        self.pack.next(pieces).map(|pos| self.entry(pos))
    }

    /// Returns the entry before.
    pub(super) fn before(&self, entry: &RawEntry) -> Option<RawEntry> {
        self.ending(self.pack.prev(entry.flags_at)?)
    }

    /// Returns the entry whose `pieces` are at this place, or `None` if it is the master entry.
    fn ending(&self, pieces: Pos) -> Option<RawEntry> {
        let count = number_at(self.pack, pieces);
        if count == 0 {
            return None;
        }
        let mut pos = pieces;
        for _ in 0..count {
            pos = self.pack.prev(pos).expect("an entry is whole");
        }
        Some(self.entry(pos))
    }

    fn entry(&self, flags_at: Pos) -> RawEntry {
        let step = |pos| self.pack.next(pos).expect("an entry is whole");
        let flags = number_at(self.pack, flags_at);
        let ms_at = step(flags_at);
        let seq_at = step(ms_at);
        let mut data = step(seq_at);
        let id = from_delta(self.master, number_at(self.pack, ms_at), number_at(self.pack, seq_at));
        let same = flags & SAME_FIELDS != 0;
        let mut pairs = self.master_pairs;
        if !same {
            pairs = number_at(self.pack, data) as usize;
            data = step(data);
        }
        RawEntry { id, deleted: flags & DELETED != 0, flags_at, same, pairs, data }
    }

    fn forward(&self, from: Pos, count: usize) -> Pos {
        let mut pos = from;
        for _ in 0..count {
            pos = self.pack.next(pos).expect("an entry is whole");
        }
        pos
    }
}

/// An entry of a stream.
#[derive(Clone, Debug)]
pub struct Entry<'a> {
    /// The bytes of its node.
    bytes: NodeBytes<'a>,
    id: StreamId,
    pairs: usize,
    /// The place of the master entry's fields, if the entry has the same.
    names: Option<Pos>,
    data: Pos,
}

impl Entry<'_> {
    /// Returns the id.
    pub fn id(&self) -> StreamId {
        self.id
    }

    /// Returns the number of pairs of field and value.
    pub fn pairs(&self) -> usize {
        self.pairs
    }

    /// Returns the fields and values.
    pub fn fields(&self) -> Fields<'_> {
        let pack = Listpack::new(&self.bytes);
        Fields {
            left: self.pairs,
            names: self.names.map(|names| pack.iter_from(names)),
            data: pack.iter_from(self.data),
        }
    }
}

/// The fields and values of an entry.
#[derive(Clone, Debug)]
pub struct Fields<'a> {
    left: usize,
    names: Option<Iter<'a>>,
    data: Iter<'a>,
}

impl<'a> Iterator for Fields<'a> {
    type Item = (Item<'a>, Item<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let field = match &mut self.names {
            Some(names) => names.next()?,
            None => self.data.next()?,
        };
        Some((field, self.data.next()?))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Fields<'_> {}
