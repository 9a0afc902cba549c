//! Keeps the parts of a snapshot in a file while its receivers are far behind.
//!
//! ```text
//!     cores --parts--> memory ------------------> the sockets of replicas, or of a target
//!                         '--the oldest--> file --^
//! ```
//!
//! 1. The walk of a core stops by itself, but commands add what they are about to change, and must not wait for a receiver.
//!    So only they can fill the memory.
//! 2. A part in the file counts as taken for its core. The file has no name, and goes with its last part.
//! 3. If the file cannot be written, the parts stay in memory, and the cores bound them.

use super::item::Part;
use super::spool::{BLOCK, unnamed_file};
use crate::control::hub::env::Env;
use node::SNAPSHOT_AHEAD;
use runtime::control::DataFile;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::rc::{Rc, Weak};
use std::sync::Arc;

/// Bytes that stay in memory beside those that the walks are ahead.
const MARGIN: usize = 8 << 20;

/// What one snapshot has on its way.
#[derive(Default)]
pub struct Overflow {
    /// Bytes that the cores have sent and that are in memory, also those that the joiner keeps back.
    in_memory: Cell<usize>,
    /// The cores that have sent parts, one bit each. A core that stays parked sends none.
    writers: Cell<u64>,
    /// The parts that may go to the file, oldest first. Those that are sent are gone.
    parts: RefCell<VecDeque<Weak<Part>>>,
    file: Cell<Option<DataFile>>,
    /// Whether a task writes the file, or has failed to.
    is_taken: Cell<bool>,
}

impl Overflow {
    /// Notes that a core has sent so many bytes.
    pub fn count_in(&self, core: u8, bytes: usize) {
        self.writers.update(|cores| cores | 1 << core);
        self.in_memory.update(|all| all + bytes);
    }

    /// Notes that so many bytes have left the memory.
    pub fn count_out(&self, bytes: usize) {
        self.in_memory.update(|all| all - bytes);
    }

    /// Notes a part that waits for a socket.
    pub fn add(&self, part: &Rc<Part>) {
        let mut parts = self.parts.borrow_mut();
        while parts.pop_front_if(|oldest| oldest.strong_count() == 0).is_some() {}
        parts.push_back(Rc::downgrade(part));
    }

    /// Begins to move parts to the file, if there are too many.
    pub fn consider(self: &Rc<Self>, env: &Rc<Env>) {
        if !self.is_full() || self.parts.borrow().is_empty() || self.is_taken.replace(true) {
            return;
        }
        let (overflow, kept) = (Rc::clone(self), Rc::clone(env));
        env.cx.spawn_kept(async move {
            match overflow.write(&kept).await {
                Ok(()) => overflow.is_taken.set(false),
                Err(error) => {
                    tracing::warn!("A snapshot waits in memory, because no file can be written: {error}")
                }
            }
        });
    }

    fn is_full(&self) -> bool {
        self.in_memory.get() > self.writers.get().count_ones() as usize * SNAPSHOT_AHEAD + MARGIN
    }

    async fn write(&self, env: &Env) -> io::Result<()> {
        let mut file = match self.file.take() {
            Some(file) => file,
            None => {
                tracing::info!(
                    "The receiver of a snapshot is behind: old values of changed keys wait for it in a file"
                );
                unnamed_file(env).await?
            }
        };
        while self.is_full() {
            let (parts, pieces) = self.take_oldest();
            if parts.is_empty() {
                break;
            }
            let mut at = file.length();
            let append = move || pieces.iter().try_for_each(|bytes| file.append(bytes)).map(|()| file);
            file = env.cx.spawn_io(append).await?;
            let reader = Arc::new(file.reader());
            for part in parts {
                part.move_to(&reader, at);
                at += part.len() as u64;
            }
        }
        self.file.set(Some(file));
        Ok(())
    }

    /// Returns the next parts for the file, and their bytes.
    fn take_oldest(&self) -> (Vec<Rc<Part>>, Vec<Arc<Vec<u8>>>) {
        let (mut parts, mut size) = (self.parts.borrow_mut(), 0);
        let oldest = std::iter::from_fn(|| {
            let part = std::iter::from_fn(|| parts.pop_front_if(|_| size < BLOCK))
                .find_map(|part| part.upgrade())?;
            size += part.len();
            Some(part)
        });
        oldest.filter_map(|part| Some((Rc::clone(&part), part.in_memory()?))).unzip()
    }
}
