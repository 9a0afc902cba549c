//! Streams: entries in the order of their ids, and groups of consumers that read them together.
//!
//! ```text
//!     nodes    1-0 -> | 1-0  1-1  1-7 .. |     9-3 -> | 9-3 .. |     first id of a node -> its entries
//!     groups   name -> last delivered id, entries read, pending: id -> time, count, consumer
//!                      consumers: name -> seen, active, pending ids
//!     producers, if XADD with IDMP or XCFGSET was ever used: name -> the latest messages
//! ```
//!
//! The nodes have the same bytes as in Redis (`node.rs`) and end at the same entries, and entries are removed as in
//! Redis 7.2. So DUMP copies the nodes, and approximate trimming removes the same entries. There is no compact form:
//! a stream of one entry is one node.
//!
//! 1. `len` is the number of live entries in all nodes. A new entry is added to the last node, or to a new one.
//! 2. `last_id` is never below a live entry or the key of a node. No id is given twice, unless XSETID goes back.
//! 3. `first_id` is the id of the first live entry, or 0-0 in an empty stream. `max_deleted_id` is the highest id
//!    that XDEL removed; trimming does not change it. The lag of groups (`counters.rs`) is computed from these and
//!    from `entries_added`.
//! 4. Pending entries outlive the entries of the stream: XDEL and trimming leave them, and XCLAIM and XAUTOCLAIM
//!    find that the entry is gone.
//! 5. No operation on one entry touches more than a node, a path of the tree and a chunk of pending entries.
//!    Operations that free many nodes or a group return them as a stream of their own, which the caller must
//!    dismantle in steps.
//!
//! Not here: time (`now` is always an argument), blocking, and what is sent to replicas.

mod counters;
mod delivery;
mod ends;
mod group;
mod id;
mod id_map;
mod idle;
mod node;
mod producers;
mod range;
mod references;
mod sizes;
#[cfg(test)]
mod tests;
mod trim;

pub use counters::Counters;
pub use delivery::{Claim, Claimed, Delivered, Reclaimed};
pub use ends::Ends;
pub use group::{Consumer, ConsumerId, Deliveries, Delivery, Group, MOST_DELIVERIES, RELEASED};
pub use id::{BoundError, NewId, StreamId};
pub(crate) use id_map::IdMap;
pub use node::{Entry, Fields};
pub use producers::{Producer, Producers, Window};
pub use range::Entries;
pub use trim::{Trim, Trimmed, Trimming};

use crate::footprint::{SPARE_PART, allocated, of_tree};
use crate::repack::Repacking;
use crate::stored::{NodeBytes, Recoding, Storage};
use compression::{Compressor, Effort};
use node::{Node, NodeView};
use sizes::NodeSizes;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

/// The greatest length of one entry's fields and values, and of a node if the configuration sets no limit.
const MOST_BYTES: usize = 1 << 30;
/// Up to this many nodes, the size of Redis's radix tree is computed exactly. Beyond, it is estimated from these.
const MOST_SHAPED: usize = 16_384;

/// A stream to be changed.
#[derive(Clone, Debug)]
pub enum Stream {
    /// The only form of a stream.
    Large(Box<StreamLarge>),
}

/// A stream to be read.
#[derive(Clone, Copy, Debug)]
pub enum StreamRef<'a> {
    /// The only form of a stream.
    Large(&'a StreamLarge),
}

impl Stream {
    /// Makes an empty stream.
    pub fn new() -> Stream {
        Stream::Large(Box::default())
    }

    /// Returns the stream to be read.
    pub fn as_ref(&self) -> StreamRef<'_> {
        StreamRef::Large(self)
    }
}

impl Default for Stream {
    fn default() -> Stream {
        Stream::new()
    }
}

impl Deref for Stream {
    type Target = StreamLarge;

    fn deref(&self) -> &StreamLarge {
        let Stream::Large(stream) = self;
        stream
    }
}

impl DerefMut for Stream {
    fn deref_mut(&mut self) -> &mut StreamLarge {
        let Stream::Large(stream) = self;
        stream
    }
}

impl<'a> StreamRef<'a> {
    /// Returns the name that OBJECT ENCODING answers.
    pub fn encoding(self) -> &'static str {
        "stream"
    }

    /// Returns the stream, for as long as it is borrowed.
    pub fn get(self) -> &'a StreamLarge {
        let StreamRef::Large(stream) = self;
        stream
    }
}

impl Deref for StreamRef<'_> {
    type Target = StreamLarge;

    fn deref(&self) -> &StreamLarge {
        self.get()
    }
}

/// The limits of a node: `stream-node-max-bytes` and `stream-node-max-entries`, where 0 means no limit.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// A node with this many bytes takes no more entries.
    pub node_bytes: usize,
    /// A node with this many entries, deleted ones included, takes no more.
    pub node_entries: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { node_bytes: 4096, node_entries: 100 }
    }
}

impl Limits {
    /// Returns how many entries an approximate trimming by XADD or XTRIM removes at most if the client does not say:
    /// those of a hundred nodes.
    pub fn trim_limit(&self) -> u64 {
        match self.node_entries.saturating_mul(100) {
            0 => 10_000,
            limit => limit.min(1_000_000),
        }
    }
}

/// The reason why an entry was not added.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AddError {
    /// The stream's last id is the highest there is.
    Exhausted,
    /// The id is not above the last one.
    NotAbove,
    /// The entry has more bytes than a node can hold.
    TooLarge,
}

/// The reason why XSETID was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SetIdError {
    /// The id is below an entry.
    BelowTop,
    /// The number of entries added is below the number of entries.
    AddedBelowLength,
}

/// A stream.
#[derive(Clone, Debug, Default)]
pub struct StreamLarge {
    nodes: BTreeMap<StreamId, Node>,
    counters: Counters,
    groups: BTreeMap<Box<[u8]>, Group>,
    producers: Option<Box<Producers>>,
    node_sizes: NodeSizes,
    /// The bytes of heap of the groups, without the tree that has them.
    groups_heap: usize,
}

// Reading.
impl StreamLarge {
    /// Returns the number of entries.
    pub fn len(&self) -> u64 {
        self.counters.len
    }

    /// Returns whether there are no entries. (A stream without entries keeps its key.)
    pub fn is_empty(&self) -> bool {
        self.counters.len == 0
    }

    /// Returns the counters: length, last id, first id and the rest.
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Returns the entries from `start` to `end`, both included.
    pub fn range(&self, start: StreamId, end: StreamId) -> Entries<'_> {
        Entries::new(&self.nodes, start, end, false)
    }

    /// Returns the entries from `start` to `end`, both included, in reverse order.
    pub fn range_reversed(&self, start: StreamId, end: StreamId) -> Entries<'_> {
        Entries::new(&self.nodes, start, end, true)
    }

    /// Returns all entries.
    pub fn iter(&self) -> Entries<'_> {
        self.range(StreamId::MIN, StreamId::MAX)
    }

    /// Returns the entry with this id.
    pub fn get(&self, id: StreamId) -> Option<Entry<'_>> {
        self.range(id, id).next()
    }

    /// Returns the id of the last entry.
    pub fn last_entry_id(&self) -> Option<StreamId> {
        self.range_reversed(StreamId::MIN, StreamId::MAX).next().map(|entry| entry.id())
    }

    /// Returns whether there is an entry above `id`, so that a reader that saw `id` gets an answer at once.
    pub fn has_after(&self, id: StreamId) -> bool {
        self.last_entry_id().is_some_and(|last| last > id)
    }

    /// Returns the key of the first node, or the highest id if there is none. Replicas get this id instead of that of an
    /// approximate MINID.
    pub fn first_place(&self) -> StreamId {
        self.nodes.keys().next().copied().unwrap_or(StreamId::MAX)
    }

    /// Returns the nodes as payloads have them: key and listpack.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = (StreamId, NodeBytes<'_>)> {
        self.nodes.iter().map(|(&master, node)| (master, node.bytes()))
    }

    /// Returns the nodes from a key on. Writing a payload in steps goes on there.
    pub fn nodes_from(&self, master: StreamId) -> impl Iterator<Item = (StreamId, NodeBytes<'_>)> {
        self.nodes.range(master..).map(|(&master, node)| (master, node.bytes()))
    }

    /// Returns how many nodes Redis's radix tree would have for these keys, which XINFO shows. The number is exact
    /// for streams of a million small entries. Beyond that it is estimated, because a core must not pause.
    pub fn radix_tree_nodes(&self) -> u64 {
        let keys = self.nodes.len();
        let shaped = radix_tree_nodes(self.nodes.keys().take(MOST_SHAPED).map(|id| id.to_bytes()));
        if keys <= MOST_SHAPED {
            shaped
        } else {
            (u128::from(shaped) * keys as u128 / MOST_SHAPED as u128) as u64
        }
    }

    /// Returns the groups in the order of their names.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (&[u8], &Group)> {
        self.groups.iter().map(|(name, group)| (&**name, group))
    }

    /// Returns the group with this name.
    pub fn group(&self, name: &[u8]) -> Option<&Group> {
        self.groups.get(name)
    }

    /// Returns what the stream remembers of its producers, if it was ever asked to.
    pub fn producers(&self) -> Option<&Producers> {
        self.producers.as_deref()
    }

    /// Returns the bytes of heap that the stream takes, itself included.
    pub fn memory(&self) -> usize {
        // A tree keeps its last node.
        allocated(size_of::<StreamLarge>())
            + of_tree::<StreamId, Node>(self.nodes.len().max(1))
            + of_tree::<Box<[u8]>, Group>(self.groups.len())
            + self.node_sizes.heap
            + self.groups_heap
            + self.producers().map_or(0, Producers::memory)
    }

    /// Panics unless invariants 1 to 3, those of the nodes, groups and producers, and all sums hold.
    pub fn check_invariants(&self) {
        let (mut sizes, mut len, mut below) = (NodeSizes::default(), 0, None);
        for (&master, node) in &self.nodes {
            assert!(below < Some(master), "node {master:?} begins among the entries of the one before");
            below = node.check_invariants(master).or(below);
            sizes.add(node);
            len += node.live();
        }
        assert_eq!((self.counters.len, self.node_sizes), (len, sizes));
        assert_eq!(self.counters.first_id, self.iter().next().map_or(StreamId::MIN, |entry| entry.id()));
        let highest = below.max(self.nodes.keys().next_back().copied());
        assert!(highest <= Some(self.counters.last_id), "an entry or a node is above the last id");
        self.groups.values().for_each(Group::check_invariants);
        let groups = self.groups.iter().map(|(name, group)| allocated(name.len()) + group.memory());
        assert_eq!(self.groups_heap, groups.sum());
        self.producers.iter().for_each(|producers| producers.check_invariants());
    }
}

// Writing.
impl StreamLarge {
    /// Adds an entry of these fields and values (XADD). `now_ms` is the time for an id that the stream chooses.
    pub fn add<'a>(
        &mut self,
        id: NewId,
        pairs: impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone,
        limits: Limits,
        now_ms: u64,
    ) -> Result<StreamId, AddError> {
        let id = self.counters.new_id(id, now_ms)?;
        let (count, size) = pairs.clone().fold((0, 0usize), |(count, sum), (field, value)| {
            (count + 1, sum.saturating_add(field.len() + value.len()))
        });
        if size > MOST_BYTES {
            return Err(AddError::TooLarge);
        }
        let tail = self.nodes.last_entry().filter(|tail| !is_full(tail.get(), size, limits));
        match tail {
            Some(mut tail) => {
                let master = *tail.key();
                let spare = self.node_sizes.heap / SPARE_PART;
                self.node_sizes.change(tail.get_mut(), |node| {
                    node.reserve(count, size, spare);
                    node.append(master, id, pairs);
                });
            }
            None => {
                if let Some(mut full) = self.nodes.last_entry() {
                    self.node_sizes.alter(full.get_mut(), Node::close);
                }
                self.insert_node(id, Node::create(pairs));
            }
        }
        self.counters.added(id);
        Ok(id)
    }

    /// Removes these entries (XDEL). Returns how many of them there were.
    pub fn delete(&mut self, ids: impl IntoIterator<Item = StreamId>) -> usize {
        let (mut deleted, mut first_gone) = (0, false);
        for id in ids {
            if self.delete_one(id) {
                deleted += 1;
                first_gone |= id == self.counters.first_id;
                self.counters.max_deleted_id = self.counters.max_deleted_id.max(id);
            }
        }
        if first_gone || self.is_empty() {
            self.find_first_id();
        }
        deleted
    }

    fn delete_one(&mut self, id: StreamId) -> bool {
        let ends = [self.nodes.keys().next().copied(), self.nodes.keys().next_back().copied()];
        let Some((&master, node)) = self.nodes.range_mut(..=id).next_back() else { return false };
        let Some(entry) = NodeView::new(master, &node.bytes()).find(id) else { return false };
        if node.live() == 1 {
            self.remove_node(master);
        } else {
            let stays_compressed = node.storage() == Storage::Compressed && !ends.contains(&Some(master));
            self.node_sizes.change(node, |node| {
                node.delete(entry.flags_at);
                if stays_compressed {
                    node.recode(&Recoding::new(0, false, Effort::Quick), &mut Compressor::default());
                }
            });
        }
        self.counters.len -= 1;
        true
    }

    /// Sets the last id and the counters (XSETID). The id may be above or below the highest one that was deleted. A
    /// `max_deleted_id` of 0-0 leaves the old one.
    pub fn set_id(
        &mut self,
        id: StreamId,
        entries_added: Option<u64>,
        max_deleted_id: StreamId,
    ) -> Result<(), SetIdError> {
        if self.last_entry_id().is_some_and(|last| id < last) {
            return Err(SetIdError::BelowTop);
        }
        if !self.is_empty() && entries_added.is_some_and(|added| self.len() > added) {
            return Err(SetIdError::AddedBelowLength);
        }
        self.counters.last_id = id;
        self.remove_empty_nodes_ahead();
        if let Some(entries_added) = entries_added {
            self.counters.entries_added = entries_added;
        }
        if max_deleted_id != StreamId::MIN {
            self.counters.max_deleted_id = max_deleted_id;
        }
        Ok(())
    }

    /// Sets the highest deleted id.
    pub fn set_max_deleted_id(&mut self, id: StreamId) {
        self.counters.max_deleted_id = id;
    }

    /// Counts a message that was not added again.
    pub fn count_duplicate(&mut self) {
        if let Some(producers) = &mut self.producers {
            producers.duplicates = producers.duplicates.wrapping_add(1);
        }
    }

    /// Returns the producers, to be changed. A stream that has none yet gets this window.
    pub fn producers_mut(&mut self, window: Window) -> &mut Producers {
        self.producers.get_or_insert_with(|| Box::new(Producers::new(window)))
    }

    /// Sets the window and forgets all messages (XCFGSET). Returns a stream that has only these, which the caller must
    /// dismantle in steps.
    pub fn set_window(&mut self, window: Window) -> Option<Stream> {
        let old = self.producers.take();
        let new = self.producers_mut(window);
        let old = old?;
        (new.added, new.duplicates) = (old.added, old.duplicates);
        Some(Stream::Large(Box::new(StreamLarge { producers: Some(old), ..StreamLarge::default() })))
    }

    /// Removes up to `most` messages of producers whose time is over. Returns how many it has removed.
    pub fn expire_messages(&mut self, now_ms: u64, most: usize) -> usize {
        self.producers.as_mut().map_or(0, |producers| producers.expire(now_ms, most))
    }

    fn find_first_id(&mut self) {
        self.counters.first_id = self.iter().next().map_or(StreamId::MIN, |entry| entry.id());
    }

    /// Removes the nodes whose keys are above the last id. They have no live entries, and new ones would lie below these keys.
    fn remove_empty_nodes_ahead(&mut self) {
        while let Some(&master) = self.nodes.keys().next_back().filter(|&&key| key > self.counters.last_id) {
            self.remove_node(master);
        }
    }

    fn insert_node(&mut self, master: StreamId, node: Node) {
        self.node_sizes.add(&node);
        self.nodes.insert(master, node);
    }

    fn remove_node(&mut self, master: StreamId) -> Option<Node> {
        let node = self.nodes.remove(&master)?;
        self.node_sizes.remove(&node);
        Some(node)
    }

    /// Moves the blocks that lie in sparse pages.
    pub fn repack(&mut self, repacking: &mut Repacking) {
        let nodes = &mut self.nodes;
        repacking.numbered(
            move |from| {
                nodes.range_mut(StreamId::from_number(from)..).map(|(id, node)| (id.to_number(), node))
            },
            Node::repack,
        );
    }

    /// Frees about `steps` nodes, chunks of pending entries and messages of producers. Returns whether nothing is left.
    pub fn dismantle(&mut self, mut steps: usize) -> bool {
        while steps > 0 {
            let Some((&master, _)) = self.nodes.first_key_value() else { break };
            self.remove_node(master);
            steps -= 1;
        }
        while steps > 0 {
            let Some(mut group) = self.groups.first_entry() else { break };
            let (name, before) = (allocated(group.key().len()), group.get().memory());
            if group.get_mut().dismantle(&mut steps) {
                group.remove();
                self.groups_heap -= name + before;
                steps = steps.saturating_sub(1);
            } else {
                self.groups_heap = self.groups_heap + group.get().memory() - before;
            }
        }
        while steps > 0 && self.producers.as_mut().is_some_and(|producers| producers.forget_oldest()) {
            steps -= 1;
        }
        self.nodes.is_empty()
            && self.groups.is_empty()
            && self.producers().is_none_or(|left| left.messages() == 0)
    }
}

// Groups.
impl StreamLarge {
    /// Creates a group (XGROUP CREATE). Returns false if there is a group with this name.
    pub fn create_group(&mut self, name: &[u8], last_id: StreamId, entries_read: Option<u64>) -> bool {
        if self.groups.contains_key(name) {
            return false;
        }
        let group = Group::new(last_id, entries_read);
        self.groups_heap += allocated(name.len()) + group.memory();
        self.groups.insert(name.into(), group);
        true
    }

    /// Returns the group with this name, to be changed.
    pub fn group_mut(&mut self, name: &[u8]) -> Option<GroupMut<'_>> {
        let group = self.groups.get_mut(name)?;
        Some(GroupMut { before: group.memory(), group, groups_heap: &mut self.groups_heap })
    }

    /// Removes a group (XGROUP DESTROY). Returns a stream that has only this group, which the caller must dismantle
    /// in steps.
    pub fn destroy_group(&mut self, name: &[u8]) -> Option<Stream> {
        let (name, group) = self.groups.remove_entry(name)?;
        let heap = allocated(name.len()) + group.memory();
        self.groups_heap -= heap;
        let mut rest = StreamLarge { groups_heap: heap, ..StreamLarge::default() };
        rest.groups.insert(name, group);
        Some(Stream::Large(Box::new(rest)))
    }
}

// These functions restore a stream from a payload. Each returns whether its arguments can be true.
impl StreamLarge {
    /// Adds a node of a payload after a complete check. If its first entry is below its key, as XSETID can cause in Redis, that
    /// entry's id becomes the key.
    pub fn restore_node(&mut self, mut master: StreamId, bytes: Vec<u8>) -> bool {
        let Some(mut node) = Node::validate(master, bytes) else { return false };
        let (first, last) = node.span(master).unwrap_or((master, StreamId::MIN));
        if first < master {
            node.change_key(master, first);
            master = first;
        }
        if self.nodes.contains_key(&master) {
            return false;
        }
        self.counters.last_id = self.counters.last_id.max(last);
        self.counters.len += node.live();
        self.insert_node(master, node);
        true
    }

    /// Sets the window of the producers from a payload.
    pub fn restore_window(&mut self, window: Window) -> bool {
        self.producers = window.is_valid().then(|| Box::new(Producers::new(window)));
        self.producers.is_some()
    }

    /// Adds a message of a producer from a payload, after the window was set.
    pub fn restore_message(&mut self, producer: &[u8], message: &[u8], entry: StreamId) -> bool {
        let producers = self.producers.as_mut().filter(|known| known.find(producer, message, 0).is_none());
        producers.map(|producers| producers.record(producer, message, entry)).is_some()
    }

    /// Sets the counters of the producers from a payload, after their messages were added.
    pub fn restore_message_counters(&mut self, added: u64, duplicates: u64) {
        if let Some(producers) = &mut self.producers {
            (producers.added, producers.duplicates) = (added, duplicates);
        }
    }

    /// Drops the state of producers if it says nothing. Redis 8.8 writes it for every stream.
    pub fn drop_unused_producers(&mut self) {
        self.producers
            .take_if(|all| all.window() == Window::DEFAULT && all.added == 0 && all.messages() == 0);
    }

    /// Sets the counters from a payload, after its nodes were added. A last id below an entry is raised.
    pub fn restore_counters(&mut self, counters: Counters) -> bool {
        let right = counters.len == self.counters.len;
        if right {
            self.counters = Counters { last_id: counters.last_id.max(self.counters.last_id), ..counters };
            self.remove_empty_nodes_ahead();
        }
        right
    }
}

fn is_full(node: &Node, more: usize, limits: Limits) -> bool {
    let most_bytes = if limits.node_bytes == 0 { MOST_BYTES } else { limits.node_bytes.min(MOST_BYTES) };
    node.len() + more >= most_bytes || (limits.node_entries > 0 && node.entries() >= limits.node_entries)
}

/// A group to be changed. Dropping this updates the memory that the stream counts.
#[derive(Debug)]
pub struct GroupMut<'a> {
    group: &'a mut Group,
    before: usize,
    groups_heap: &'a mut usize,
}

impl Deref for GroupMut<'_> {
    type Target = Group;

    fn deref(&self) -> &Group {
        self.group
    }
}

impl DerefMut for GroupMut<'_> {
    fn deref_mut(&mut self) -> &mut Group {
        self.group
    }
}

impl Drop for GroupMut<'_> {
    fn drop(&mut self) {
        *self.groups_heap = *self.groups_heap + self.group.memory() - self.before;
    }
}

/// Returns the number of nodes in a radix tree with compressed chains, for sorted keys of 16 bytes.
///
/// Each key has a leaf, and each place where keys differ has a branching node. Each stretch between these that is
/// longer than the byte of its edge is one chain.
fn radix_tree_nodes(mut keys: impl Iterator<Item = [u8; 16]>) -> u64 {
    // These are the depths of the branching nodes on the path of the last key. A chain is counted when its lower end
    // is left.
    let mut branches: Vec<usize> = Vec::new();
    let Some(mut last) = keys.next() else { return 1 };
    let mut nodes = 1;
    let chain = |above: Option<&usize>, below: usize| u64::from(above.map_or(0, |depth| depth + 1) < below);
    for key in keys {
        let shared = last.iter().zip(&key).take_while(|(a, b)| a == b).count();
        let mut below = 16;
        while branches.last().is_some_and(|&depth| depth > shared) {
            let depth = branches.pop().expect("just seen");
            nodes += chain(Some(&depth), below);
            below = depth;
        }
        if branches.last() != Some(&shared) {
            branches.push(shared);
            nodes += 1;
        }
        nodes += chain(branches.last(), below) + 1;
        last = key;
    }
    let mut below = 16;
    while let Some(depth) = branches.pop() {
        nodes += chain(Some(&depth), below);
        below = depth;
    }
    nodes + chain(None, below)
}
