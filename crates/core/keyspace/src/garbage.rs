//! Garbage: values and tables that were dropped at once and are freed step by step.
//!
//! To free a huge value or a whole table takes long, and a data core must not pause. So what FLUSHALL, a dropped slot
//! or a removed key leaves is put aside here, and [`Keyspace::background`](crate::Keyspace::background) frees it.
//!
//! Commands can make garbage faster than that. So while much of it waits, a command that takes memory frees as much
//! ([`Keyspace::keep_pace_with_garbage`]). Keys and garbage together then take no more than the keys alone have taken, and a command that only
//! deletes stays quick.

use crate::Keyspace;
use crate::chunk::give_back_within;
use crate::labels::SlotLabels;
use crate::memory::MemoryId;
use crate::record::Boxed;
use crate::removed::{Removed, RemovedTable};
use crate::reuse::Reusable;
use crate::table::Table;
use datatypes::collection::Large;
use slot::Slot;
use std::sync::Arc;

/// A buffer up to this size is freed at once, a larger one in steps.
pub(crate) const HUGE: usize = 1 << 20;
/// The pages of a longer buffer can be given back when it is freed.
const LONG: usize = 64 << 10;
/// Collections up to this size are freed at once.
const FREE_AT_ONCE: usize = 64 << 10;
/// Streams of more nodes are not: each node is a block of its own, however small. Redis has the same limit.
const NODES_AT_ONCE: usize = 64;
/// Pieces of a collection that one step frees.
const DISMANTLE_STEPS: usize = 512;
/// The bytes that such a step is taken to free at least.
const LEAST_STEP: usize = 16 * DISMANTLE_STEPS;
/// Bytes of a huge buffer that one step gives back: some 0.1 ms of the kernel's time.
pub(crate) const FREE_STEP: usize = 2 << 20;
/// So many bytes of values may wait before commands have to free some.
const UNPACED: usize = 1 << 20;
/// Records of tables that they free at a time.
const RECORDS_A_STEP: usize = 16;

/// Tables and values that nobody needs any more and that are not freed yet.
#[derive(Default)]
pub(crate) struct Garbage {
    pub tables: Vec<(Slot, Table)>,
    /// Tables whose keys are named before they are freed.
    pub dropped: Vec<RemovedTable>,
    /// What is removed, while a snapshot may need it.
    pub kept: Option<Removed>,
    /// The labels of tables that were removed.
    pub labels: Vec<SlotLabels>,
    buffers: Vec<Arc<Vec<u8>>>,
    /// Each with the bytes of it that are not freed.
    collections: Vec<(Large, usize)>,
    /// The huge buffer that is being freed, and how many of its bytes were given back.
    going: Option<(Vec<u8>, usize)>,
    /// The bytes of these buffers and collections.
    bytes: usize,
    /// While much waits: the fewest bytes that keys and garbage have taken together, and the slices that the core had then.
    level: Option<(i64, u64)>,
    /// Whether that buffer was kept for reuse. Its value was counted as freed then.
    was_kept: bool,
    /// Huge buffers for the next values.
    pub reusable: Reusable,
    /// How many values were freed step by step.
    pub freed: u64,
    /// Whether the pages of a long buffer go back to the system when it is freed. Defragmentation moves such buffers slowly,
    /// and the allocator keeps their pages as long as one of their neighbours lives.
    pub is_thrifty: bool,
}

impl Keyspace {
    /// To be called after each command: while much waits to be freed, frees as much as the command has taken.
    #[inline]
    pub fn keep_pace_with_garbage(&mut self) {
        if self.garbage.is_much() {
            self.free_growth();
        }
    }

    /// Returns how many bytes of values [`Keyspace::background`] has yet to free. They are not a part of [`Keyspace::used_memory`].
    pub fn garbage_memory(&self) -> usize {
        self.garbage.bytes
    }

    /// Returns the bytes of the strings that were changed or removed since the last call while others had them, such as unsent replies.
    #[inline]
    pub fn take_orphaned(&mut self) -> usize {
        std::mem::take(&mut self.memory.orphaned)
    }

    /// Frees as many bytes as keys and garbage have grown by together.
    #[cold]
    fn free_growth(&mut self) {
        let sum = |keyspace: &Keyspace| keyspace.own_memory() + keyspace.garbage.bytes as i64;
        // Keys that have come with a slice are no growth.
        let slices = self.memory.slices();
        let level =
            self.garbage.level.filter(|(_, then)| *then == slices).map_or(sum(self), |(level, _)| level);
        while self.garbage.is_much() && sum(self) > level && self.background(RECORDS_A_STEP) {}
        // A step frees more than is owed, and the next commands get the rest.
        let level = level.min(sum(self) + FREE_STEP as i64);
        self.garbage.level = self.garbage.is_much().then_some((level, slices));
    }
}

fn takes_long_to_free(large: &Large) -> bool {
    large.memory() > FREE_AT_ONCE
        || matches!(large, Large::Stream(stream) if stream.nodes().len() > NODES_AT_ONCE)
}

impl Garbage {
    /// Frees a value: at once if that is quick, else step by step.
    #[inline]
    pub fn discard(&mut self, boxed: Option<Boxed>) {
        match boxed {
            Some(Boxed::Buffer(buffer)) if buffer.capacity() > HUGE => self.discard_huge(buffer),
            Some(Boxed::Buffer(buffer)) if self.is_thrifty && buffer.len() > LONG => {
                if let Some(mut buffer) = Arc::into_inner(buffer) {
                    buffer.clear();
                    give_back_within(&mut buffer, 0, HUGE);
                }
            }
            Some(Boxed::Large(large)) if takes_long_to_free(&large) => {
                let bytes = large.memory();
                self.bytes += bytes;
                self.collections.push((large, bytes));
            }
            _ => {}
        }
    }

    /// Puts aside the table that a slot had in a database.
    pub fn discard_table(&mut self, node: MemoryId, db: u16, slot: Slot, table: Table) {
        match &mut self.kept {
            Some(kept) => kept.tables.push(RemovedTable::new(node, db, slot, table)),
            None => self.tables.push((slot, table)),
        }
    }

    /// Keeps a huge buffer for reuse, or puts it aside.
    fn discard_huge(&mut self, buffer: Arc<Vec<u8>>) {
        if self.is_thrifty || !self.reusable.wants(buffer.capacity()) {
            return self.put_aside(buffer);
        }
        match Arc::try_unwrap(buffer) {
            Ok(buffer) => {
                self.reusable.keep(buffer);
                self.freed += 1;
            }
            Err(shared) => self.put_aside(shared),
        }
    }

    fn put_aside(&mut self, buffer: Arc<Vec<u8>>) {
        self.bytes += buffer.capacity();
        self.buffers.push(buffer);
    }

    /// Returns whether commands have to keep pace with it. Nobody knows how much the values of a table take.
    #[inline]
    fn is_much(&self) -> bool {
        self.bytes > UNPACED || !self.tables.is_empty()
    }

    /// Returns how many values wait to be freed.
    pub fn waiting(&self) -> usize {
        let dropped = self.dropped.iter().map(|dropped| dropped.table().keys);
        let in_tables: usize =
            self.tables.iter().map(|(_, table)| table.keys).chain(dropped).map(|n| n as usize).sum();
        in_tables
            + self.buffers.len()
            + self.collections.len()
            + usize::from(self.going.is_some() && !self.was_kept)
    }

    /// Panics unless the count of bytes is the sum over the values that wait.
    pub fn check_invariants(&self) {
        let buffers = self.buffers.iter().map(|buffer| buffer.capacity());
        let going = self.going.iter().map(|(buffer, gone)| buffer.capacity() - gone);
        let collections = self.collections.iter().map(|(_, bytes)| *bytes);
        assert_eq!(self.bytes, buffers.chain(going).chain(collections).sum::<usize>());
    }

    /// Frees a piece of a huge buffer or of a collection. Returns whether there was one.
    pub fn step(&mut self) -> bool {
        if !self.is_much() {
            self.level = None;
        }
        if let Some((buffer, gone)) = &mut self.going {
            // This buffer has no other owner. One that has is freed by its last owner, not here.
            let before = *gone;
            *gone = give_back_within(buffer, before, FREE_STEP);
            self.bytes -= *gone - before;
            if *gone >= buffer.capacity() {
                self.going = None;
                self.freed += u64::from(!std::mem::take(&mut self.was_kept));
            }
            return true;
        }
        if let Some((collection, bytes)) = self.collections.last_mut() {
            let is_gone = collection.dismantle(DISMANTLE_STEPS);
            // Some types do not count what they take while they are dismantled.
            let left = if is_gone { 0 } else { collection.memory().min(bytes.saturating_sub(LEAST_STEP)) };
            self.bytes -= std::mem::replace(bytes, left) - left;
            if is_gone {
                self.collections.pop();
                self.freed += 1;
            }
            return true;
        }
        if !self.labels.is_empty() {
            let mut freed = 0;
            while let Some(labels) = self.labels.pop_if(|_| freed < LEAST_STEP) {
                freed += labels.len();
            }
            self.labels.shrink_to(2 * self.labels.len());
            return true;
        }
        if let Some(buffer) = self.reusable.poll_unwanted() {
            self.bytes += buffer.capacity();
            (self.going, self.was_kept) = (Some((buffer, 0)), true);
            return true;
        }
        let Some(buffer) = self.buffers.pop() else { return false };
        let bytes = buffer.capacity();
        self.going = Arc::into_inner(buffer).map(|mut buffer| {
            buffer.clear();
            (buffer, 0)
        });
        // A buffer that has other owners is theirs.
        if self.going.is_none() {
            self.bytes -= bytes;
            self.freed += 1;
        }
        true
    }
}
