//! Answers WAIT and WAITAOF.

use super::{Downstream, Replication};
use crate::control::hub::outbox::{Answer, Client};
use node::FromControl;
use replication::{GET_ACK, Wait, Waits};
use resp::{Protocol, Reply};
use state::error::CommandError;
use std::rc::Rc;
use std::time::Duration;

/// A client that waits, and the protocol of its reply.
pub type Waiter = (Client, Protocol);

impl Downstream {
    /// Returns the offsets that each online replica has acknowledged: received, and on disk.
    fn acknowledged(&self) -> Vec<(u64, u64)> {
        self.online().map(|replica| (replica.feeder.received(), replica.feeder.on_disk())).collect()
    }
}

impl Replication {
    /// Returns whether a client waits in WAIT or WAITAOF.
    pub fn has_waits(&self) -> bool {
        !self.downstream.borrow().waits.is_empty()
    }

    /// Runs WAIT: answers at once if enough replicas have acknowledged, and otherwise when they have or the time is up.
    pub fn wait(self: &Rc<Self>, wait: Wait<Waiter>) {
        let until_ms = wait.until_ms;
        if wait.here {
            // The AOF need not wait for its next second.
            self.storage.wake_writer();
        }
        self.downstream.borrow_mut().waits.add(wait);
        self.answer_finished_waits();
        if let Some(until_ms) = until_ms {
            let this = Rc::clone(self);
            self.env.cx.spawn_kept(async move {
                let left_ms = until_ms.saturating_sub(runtime::clock::unix_ms());
                this.env.cx.sleep(Duration::from_millis(left_ms)).await;
                this.answer_finished_waits();
            });
        }
    }

    /// Answers the clients whose WAIT is over: enough replicas have acknowledged, or the time is up. Asks the replicas how
    /// far they are, if clients wait for more of the stream than the last such question had before it.
    pub fn answer_finished_waits(&self) {
        let mut down = self.downstream.borrow_mut();
        if down.waits.is_empty() {
            return;
        }
        let (stream, acknowledged, now_ms) =
            (self.log.stream(), down.acknowledged(), runtime::clock::unix_ms());
        for (wait, count) in
            down.waits.finished(now_ms, &stream.offsets, &acknowledged, self.fsynced_number())
        {
            self.answer_wait(&wait, count);
        }
        let Some(wanted) = down.waits.wanted(&stream.offsets) else { return };
        let is_asked = (wanted..=stream.history.offset()).contains(&down.asked_at);
        drop((down, stream));
        if !is_asked {
            self.ask_for_offsets();
        }
    }

    /// Asks the replicas how far they are, unless the stream may not grow.
    pub fn ask_for_offsets(&self) {
        if !self.log.is_held() && self.has_replicas() && !self.has_primary() && self.log.has_backlog() {
            self.log.append_unstored(GET_ACK);
            self.downstream.borrow_mut().asked_at = self.log.offset();
            self.wake_writers();
        }
    }

    /// Returns how many replicas have acknowledged the stream up to this offset.
    pub fn count_acknowledged(&self, offset: u64) -> usize {
        self.downstream.borrow().online().filter(|replica| replica.feeder.received() >= offset).count()
    }

    /// Ends a client's WAIT because the client is gone or was unblocked. Answers with the number of replicas so far, or
    /// `with_error`.
    pub fn end_wait(&self, client: Client, with_error: bool) {
        let mut down = self.downstream.borrow_mut();
        down.arriving.remove(&client);
        let acknowledged = down.acknowledged();
        for wait in down.waits.remove(|wait| wait.client.0 == client) {
            match with_error {
                true => self.refuse_wait(&wait, &CommandError::unblocked()),
                false => {
                    self.answer_wait(&wait, Waits::count(&wait, &self.log.stream().offsets, &acknowledged))
                }
            }
        }
    }

    /// Answers a client's WAIT with an error.
    pub(super) fn refuse_wait(&self, wait: &Wait<Waiter>, error: &CommandError) {
        let ((core, conn), _) = wait.client;
        self.env.outbox.send(core, FromControl::Unblocked(conn, error.clone()));
    }

    fn answer_wait(&self, wait: &Wait<Waiter>, count: u64) {
        let ((client, protocol), fsynced) = (wait.client, self.fsynced_number());
        let mut reply = Reply::new(protocol);
        if wait.on_disk {
            reply.array(2);
            reply.integer(i64::from(fsynced > 0 && wait.number <= fsynced));
        }
        reply.integer(count as i64);
        self.env.outbox.answer(Answer { client, reply });
    }

    fn fsynced_number(&self) -> u64 {
        self.storage.fsynced().unwrap_or_default().number
    }
}
