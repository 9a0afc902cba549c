//! Lets a number of tasks of one executor work at once. The others wait for their turn.

use runtime::mailbox::{Notify, Receiver, Sender, mailbox};
use std::cell::RefCell;

/// A mailbox with one message for each task that works.
pub struct Turns(Sender<()>, RefCell<Receiver<()>>);

/// A task's turn, which ends when this is dropped.
pub struct Turn<'a>(&'a Turns);

impl Turns {
    /// Makes turns for so many tasks at once.
    pub fn new(at_once: usize) -> Turns {
        let (begun, ended) = mailbox(at_once, Notify::Task);
        Turns(begun, ended.into())
    }

    /// Waits for a turn.
    pub async fn take(&self) -> Turn<'_> {
        self.0.push(()).await.expect("the receiver lies beside it");
        Turn(self)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.1.borrow_mut().try_pop();
    }
}
