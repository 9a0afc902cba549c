//! The uncompressed bytes of compressed values, while somebody reads them.
//!
//! An [`Entry`] lends the bytes of its value for as long as it borrows the keyspace, and a command may hold several entries. So the
//! bytes stay here until the keyspace is borrowed mutably.
//!
//! 1. A record is known by its address. So all is cleared when a compressed record is freed or moved, and when slots arrive.
//! 2. It is also cleared before a command reads another key, and after each command and turn. So it holds what one command needs at once.

#![allow(unsafe_code)]

use crate::entry::Entry;
use crate::memory::NodeMemory;
use crate::record::Record;
use compression::Learner;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The uncompressed bytes of compressed values.
pub(crate) struct Decompressed {
    learner: Arc<Learner>,
    /// Most commands read one value.
    first: OnceCell<(Record, Vec<u8>)>,
    others: RefCell<BTreeMap<u64, Vec<u8>>>,
    /// The memory of the last first value.
    spare: Cell<Vec<u8>>,
}

impl Decompressed {
    pub fn new(node: &NodeMemory) -> Decompressed {
        Decompressed {
            learner: Arc::clone(node.learner()),
            first: OnceCell::new(),
            others: RefCell::default(),
            spare: Cell::default(),
        }
    }

    /// Returns the entry of a record, which has to stay as long as this is borrowed.
    #[inline]
    pub fn entry(&self, record: Record) -> Entry<'_> {
        Entry { record, decompressed: Some(self) }
    }

    /// Returns the uncompressed bytes of a compressed value.
    pub fn of(&self, record: Record) -> &[u8] {
        let read = |mut bytes: Vec<u8>| {
            record.read_uncompressed(&self.learner.shelf, &mut bytes);
            bytes
        };
        let (first, bytes) = self.first.get_or_init(|| (record, read(self.spare.take())));
        if *first == record {
            return bytes;
        }
        let mut others = self.others.borrow_mut();
        let bytes: *const [u8] =
            others.entry(record.to_bits()).or_insert_with(|| read(Vec::new())).as_slice();
        // SAFETY: the bytes stay where they are when their vector moves. Only `clear` changes or removes it, with `&mut self`.
        unsafe { &*bytes }
    }

    #[inline]
    pub fn clear(&mut self) {
        if self.first.get().is_some() {
            self.clear_all();
        }
    }

    #[inline(never)]
    fn clear_all(&mut self) {
        self.spare.set(self.first.take().map(|(_, bytes)| bytes).unwrap_or_default());
        self.others.get_mut().clear();
    }
}
