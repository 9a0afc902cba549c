//! Operations: changes that take several steps on all cores. They run one after the other.

use super::Hub;
use super::outbox::{Answer, Client};
use crate::control::export::FLUSHED;
use crate::control::replication::{Attach, Handover};
use crate::control::storage::Stored;
use crate::messages::ToBus;
use commands::debug::Loads;
use runtime::control::Ctx;
use runtime::mailbox::{Notify, Receiver, Refused, Sender, mailbox};
use state::error::CommandError;
use std::cell::Cell;
use std::rc::Rc;

/// Operations that may wait for earlier ones.
const OPERATIONS: usize = 1024;

/// A change that has to be complete before the next one begins.
#[derive(Debug)]
pub enum Operation {
    /// Load the data that this node has stored.
    Restore {
        /// The files.
        stored: Stored,
        /// Whether the node will be a replica.
        follows: bool,
    },
    /// Load stored data in place of what is here, and send the reply when that is done.
    Reload(Loads, Answer),
    /// Turn the AOF on or off, if the configuration says so by then.
    TurnAof,
    /// Write an AOF that ends with its first base, if there is none.
    SingleAof,
    /// Take the snapshot that is wanted.
    Snapshot,
    /// Write the keys of these slots of other nodes to a file, and tell the cluster.
    SaveKeys(Box<slot::SlotSet>),
    /// Write the keys of an import that has failed to a file, and note whether that is done.
    SaveImport(Box<slot::SlotSet>, Rc<Cell<Option<bool>>>),
    /// Follow this primary.
    Follow {
        host: String,
        port: u16,
        /// Its node id, in a cluster.
        id: Option<String>,
        /// Whether the first full synchronisation may leave this node without keys.
        accepts_empty: bool,
        /// The reply to send when that is done.
        answer: Option<Answer>,
    },
    /// Follow no node.
    Lead {
        /// Whether this node keeps its keys. Otherwise all are deleted.
        keeps_data: bool,
        /// The reply to send when that is done.
        answer: Option<Answer>,
    },
    /// Begin the term in which this node has to lead (sync commit).
    BeginTerm,
    /// End the log and the history, because there have been no replicas for long, or only an export has needed them.
    Forget,
    /// Let a replica take this node's place.
    HandOver(Handover),
    /// Take the place of this node's primary, which has connected as this client.
    TakeOver(Client, Attach),
}

/// The queue of operations.
pub struct Operations {
    cx: Ctx,
    sender: Sender<Operation>,
}

impl Operations {
    pub(super) fn new(cx: &Ctx) -> (Operations, Receiver<Operation>) {
        let (sender, queued) = mailbox(OPERATIONS, Notify::Task);
        (Operations { cx: cx.clone(), sender }, queued)
    }

    /// Queues an operation. It is carried out after all earlier ones.
    pub fn push(&self, operation: Operation) {
        if let Err(Refused::Full(operation) | Refused::Closed(operation)) = self.sender.try_push(operation) {
            let sender = self.sender.clone();
            self.cx.spawn_kept(async move { drop(sender.push(operation).await) });
        }
    }

    /// Queues an operation if there is room. Returns whether there was.
    pub fn try_push(&self, operation: Operation) -> bool {
        self.sender.try_push(operation).is_ok()
    }
}

impl Hub {
    /// Carries out operations, one after the other.
    pub async fn run_operations(self: Rc<Self>, mut operations: Receiver<Operation>) {
        let reply =
            |answer: Option<Answer>| answer.into_iter().for_each(|answer| self.env.outbox.answer(answer));
        while let Some(operation) = operations.recv().await {
            match operation {
                Operation::Restore { stored, follows } => self.restore(stored, follows).await,
                Operation::Reload(_, answer) if self.replication.has_sync_commit() => {
                    reply(Some(answer.with_error(&CommandError::reload_in_sync_commit())))
                }
                Operation::Reload(what, answer) => {
                    self.exports.fail_all(FLUSHED);
                    self.imports.handle_flushed();
                    reply(Some(self.reload(what, answer).await))
                }
                Operation::TurnAof => self.storage.turn_aof().await,
                Operation::SingleAof => self.storage.begin_single_aof(),
                Operation::Snapshot => self.snapshots.take().await,
                save @ (Operation::SaveKeys(_) | Operation::SaveImport(..))
                    if !self.storage.may_save_stray_keys() =>
                {
                    // Another snapshot may take minutes, and a change of the role must not wait behind it.
                    let hub = Rc::clone(&self);
                    self.env.cx.spawn_kept(async move {
                        hub.env.until(|| hub.storage.may_save_stray_keys()).await;
                        hub.env.operations.push(save);
                    });
                }
                Operation::SaveKeys(slots) => {
                    let are_saved = self.storage.save_stray_keys(&slots).await;
                    self.env.tell_bus(ToBus::KeysSaved(slots, are_saved));
                }
                Operation::SaveImport(slots, are_saved) => {
                    are_saved.set(Some(self.storage.save_stray_keys(&slots).await));
                    self.env.changed.notify();
                }
                Operation::Follow { host, port, id, accepts_empty, answer } => {
                    self.replication.follow(host, port, id, accepts_empty).await;
                    reply(answer);
                }
                Operation::Lead { keeps_data, answer } => {
                    self.replication.lead(keeps_data).await;
                    reply(answer);
                }
                Operation::HandOver(handover) => self.replication.hand_over(handover).await,
                Operation::TakeOver(client, attach) => self.replication.take_over(client, attach).await,
                Operation::BeginTerm => self.replication.begin_term().await,
                Operation::Forget => self.replication.forget_history().await,
            }
        }
    }
}
