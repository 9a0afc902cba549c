//! The pieces in which a snapshot travels to a replica or to a file.

use super::spool::send_file;
use crate::control::hub::env::Env;
use crate::control::stream::WriteHalf;
use futures_lite::AsyncWriteExt;
use node::FromControl;
use runtime::control::{Ctx, DataFile};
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

/// Entries of a core. When the last replica drops them, the core is told to continue.
pub struct Part {
    pub bytes: Vec<u8>,
    pub core: u8,
    pub snapshot: u64,
    pub env: Weak<Env>,
}

impl Drop for Part {
    fn drop(&mut self) {
        if let Some(env) = self.env.upgrade() {
            let taken = FromControl::SnapshotTaken { id: self.snapshot, bytes: self.bytes.len() };
            env.outbox.send(self.core, taken);
        }
    }
}

impl Item {
    pub fn text(text: String) -> Item {
        Item::Bytes(Rc::new(text.into_bytes()))
    }

    /// Returns about how many bytes of memory the item takes.
    pub fn len(&self) -> u64 {
        match self {
            Item::Bytes(bytes) => bytes.len() as u64,
            Item::Part(part) => part.bytes.len() as u64,
            Item::Start(_) | Item::File(_) | Item::SnapshotEnds { .. } => 0,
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
            Item::Part(part) => writer.write_all(&part.bytes).await,
            Item::File(file) => send_file(file, cx, writer).await,
            Item::Start(_) | Item::SnapshotEnds { .. } => Ok(()),
        }
    }
}
