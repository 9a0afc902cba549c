//! What all tasks of the hub have around them: the executor, the configuration, and the ways to other threads.

use super::operations::Operations;
use super::outbox::Outbox;
use super::signal::Signal;
use crate::control::export::Exports;
use crate::control::replication::Replication;
use crate::control::snapshot::Snapshots;
use crate::control::storage::Storage;
use crate::core::lines::Lines;
use crate::messages::{ToAdmin, ToBus};
use config::Config;
use runtime::control::Ctx;
use runtime::mailbox::Sender;
use state::facts::NodeFacts;
use std::cell::{Cell, OnceCell, RefCell};
use std::future::Future;
use std::rc::{Rc, Weak};
use std::sync::Arc;

/// The surroundings of the hub's tasks.
pub struct Env {
    pub cx: Ctx,
    pub node: Arc<NodeFacts>,
    pub lines: Arc<Lines>,
    pub tls: Arc<crate::encryption::Tls>,
    pub admin: Sender<ToAdmin>,
    /// The mailbox of the cluster's executor, in cluster mode.
    pub bus: Option<Sender<ToBus>>,
    pub outbox: Outbox,
    pub operations: Operations,
    /// Wakes the tasks that wait in [`Env::until`]. The hub gives this signal after each message and each tick.
    pub changed: Signal,
    pub(super) config: RefCell<Arc<Config>>,
    pub(super) last_number: Cell<u64>,
}

impl Env {
    /// Returns the configuration in force.
    pub fn config(&self) -> Arc<Config> {
        Arc::clone(&self.config.borrow())
    }

    /// Returns a number that nothing else in the hub has: for a cut, a connection, an errand or a question to the cores.
    pub fn new_number(&self) -> u64 {
        self.last_number.update(|last| last + 1);
        self.last_number.get()
    }

    /// Waits until a condition is true.
    pub async fn until(&self, mut holds: impl FnMut() -> bool) {
        while !holds() {
            self.changed.changed().await;
        }
    }

    /// Sends the cluster a message that must not be lost: waits in a task for room in the mailbox.
    pub fn tell_bus(&self, message: ToBus) {
        if let Some(bus) = self.bus.clone() {
            self.cx.spawn_kept(async move { drop(bus.push(message).await) });
        }
    }
}

/// The parts that are called by parts below them.
#[derive(Default)]
pub struct Peers {
    pub snapshots: Peer<Snapshots>,
    pub storage: Peer<Storage>,
    pub replication: Peer<Replication>,
    pub exports: Peer<Exports>,
}

/// A reference to a part that is made after its caller. The reference is weak, so that a simulated node can be dropped.
pub struct Peer<T>(Rc<OnceCell<Weak<T>>>);

impl<T> Peer<T> {
    pub(super) fn set(&self, part: T) -> Rc<T> {
        let part = Rc::new(part);
        self.0.get_or_init(|| Rc::downgrade(&part));
        part
    }

    /// Returns the part.
    pub fn get(&self) -> Rc<T> {
        self.0.get().and_then(Weak::upgrade).expect("each task that calls a part keeps it")
    }

    /// Keeps the part as long as a task runs. An executor that ends cancels its tasks one by one, and the hub's go first.
    pub fn keep_for<F: Future<Output = ()>>(&self, task: F) -> impl Future<Output = ()> + use<T, F> {
        let part = self.get();
        async move {
            task.await;
            drop(part);
        }
    }
}

impl<T> Default for Peer<T> {
    fn default() -> Peer<T> {
        Peer(Rc::default())
    }
}

impl<T> Clone for Peer<T> {
    fn clone(&self) -> Peer<T> {
        Peer(Rc::clone(&self.0))
    }
}
