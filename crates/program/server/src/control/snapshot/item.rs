//! The pieces in which a snapshot travels to a replica or to a file.

use super::overflow::Overflow;
use super::spool::send_file;
use crate::control::hub::env::Env;
use crate::control::stream::WriteHalf;
use futures_lite::AsyncWriteExt;
use node::FromControl;
use node::{SnapshotPart, SnapshotState};
use runtime::control::{Ctx, DataFile};
use std::cell::RefCell;
use std::io;
use std::rc::{Rc, Weak};
use std::sync::Arc;

/// Something that a replica gets before the stream. Items are cheap to clone.
#[derive(Clone)]
pub enum Item {
    /// A reply, or bytes that frame the snapshot.
    Bytes(Rc<Vec<u8>>),
    /// A part of the snapshot, from a core.
    Part(Rc<Part>),
    /// Bytes that replace the first ones of a native file. Replicas never get that format.
    Start(Rc<Vec<u8>>),
    /// A complete snapshot.
    File(Arc<DataFile>),
    /// The end of the snapshot.
    SnapshotEnds {
        /// Whether the snapshot ended with a mark. Then the stream waits until the replica has found the mark.
        marked: bool,
    },
}

/// Entries of a core. When the last replica drops them, or when they move to a file, the core is told to continue.
pub struct Part {
    place: RefCell<Place>,
    length: usize,
    core: u8,
    snapshot: u64,
    /// Whether the part ends within a huge value.
    is_within: bool,
    overflow: Rc<Overflow>,
    env: Weak<Env>,
}

/// Where the bytes of a part are.
#[derive(Clone)]
enum Place {
    Memory(Arc<Vec<u8>>),
    /// In a file, from this position on.
    File(Arc<DataFile>, u64),
}

impl Part {
    /// Returns a part whose bytes `overflow` has counted.
    pub fn new(part: SnapshotPart, overflow: &Rc<Overflow>, env: &Rc<Env>) -> Part {
        Part {
            length: part.bytes.len(),
            place: RefCell::new(Place::Memory(Arc::new(part.bytes))),
            core: part.core,
            snapshot: part.id,
            is_within: part.state == SnapshotState::Within,
            overflow: Rc::clone(overflow),
            env: Rc::downgrade(env),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.length
    }

    /// Returns the bytes, unless they are in a file.
    pub(super) fn in_memory(&self) -> Option<Arc<Vec<u8>>> {
        match &*self.place.borrow() {
            Place::Memory(bytes) => Some(Arc::clone(bytes)),
            Place::File(..) => None,
        }
    }

    /// Returns the bytes. Fails if their file cannot be read.
    pub(super) async fn bytes(&self, cx: &Ctx) -> io::Result<Arc<Vec<u8>>> {
        let (place, length) = (self.place.borrow().clone(), self.length);
        match place {
            Place::Memory(bytes) => Ok(bytes),
            Place::File(file, at) => cx.spawn_io(move || file.read_at(at, length)).await.map(Arc::new),
        }
    }

    /// Frees the bytes, which a file has from this position on.
    pub(super) fn move_to(&self, file: &Arc<DataFile>, at: u64) {
        self.count_as_taken();
        self.place.replace(Place::File(Arc::clone(file), at));
    }

    fn count_as_taken(&self) {
        if let (Place::Memory(_), Some(env)) = (&*self.place.borrow(), self.env.upgrade()) {
            self.overflow.count_out(self.length);
            env.outbox.send(self.core, FromControl::SnapshotTaken { id: self.snapshot, bytes: self.length });
        }
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        self.count_as_taken();
    }
}

impl Item {
    pub fn text(text: String) -> Item {
        Item::Bytes(Rc::new(text.into_bytes()))
    }

    /// Returns how many bytes the item has, unless it is a complete file.
    pub fn len(&self) -> u64 {
        match self {
            Item::Bytes(bytes) => bytes.len() as u64,
            Item::Part(part) => part.length as u64,
            Item::Start(_) | Item::File(_) | Item::SnapshotEnds { .. } => 0,
        }
    }

    /// Returns how many bytes count for the output limit of a replica. A huge value does not: if it were larger than the limit
    /// and written to all the time, no full synchronisation could end.
    pub fn counted(&self) -> u64 {
        match self {
            Item::Part(part) if part.is_within => 0,
            _ => self.len(),
        }
    }

    /// Returns how many bytes the replica gets, without the line that tells the length of a file.
    pub fn size(&self) -> u64 {
        match self {
            Item::File(file) => file.length(),
            _ => self.len(),
        }
    }

    /// Writes the item to a replica. Fails if the connection is broken or the file cannot be read.
    pub async fn write(self, cx: &Ctx, writer: &mut WriteHalf) -> io::Result<()> {
        match self {
            Item::Bytes(bytes) => writer.write_all(&bytes).await,
            Item::Part(part) => writer.write_all(&part.bytes(cx).await?).await,
            Item::File(file) => send_file(file, cx, writer).await,
            Item::Start(_) | Item::SnapshotEnds { .. } => Ok(()),
        }
    }
}
