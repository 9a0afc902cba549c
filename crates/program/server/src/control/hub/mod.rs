//! The hub starts the merged log, replication and storage on the admin executor, and gives each of them its messages and
//! ticks. It has no state of its own, and carries out what concerns several of them: a start, a reload and a stop.
//!
//! ```text
//!     cores --Sealed--> Log --stream--> Replication --> replicas           Replication <-- the primary
//!       ^                |  '---------> Storage ------> the AOF
//!       '-- commit point-'<--written, fsynced--'
//!     cores --keys at a cut--> Snapshots --> Replication (full synchronisation), Storage (RDB file, AOF rewrite)
//! ```
//!
//! The three share the small types of this folder: [`Env`], [`Cores`], [`WriteHolds`] and the queue of operations.
//!
//! 1. A change that needs several steps on the cores (a new role, a cut) is an operation. Operations run one after the
//!    other, so there is never more than one cut, or a role that is changed in part.
//! 2. No part has its state borrowed while it waits, or while it calls another part that may call back.

pub mod cores;
mod disk;
pub mod env;
pub mod holds;
mod lender;
pub mod operations;
pub mod outbox;
mod requests;
mod restore;
pub mod signal;
mod stalls;
mod stop;
pub mod watchdog;

use self::cores::Cores;
use self::env::{Env, Peers};
use self::holds::WriteHolds;
use self::lender::{Hook, Lender};
use self::operations::{Operation, Operations};
use self::outbox::Outbox;
use self::watchdog::Watchdog;
use super::export::Exports;
use super::import::Imports;
use super::log::{Desk, Log, LogInbox};
use super::replication::Replication;
use super::snapshot::Snapshots;
use super::storage::{Loading, Storage, Stored};
use super::stream::Stream;
use crate::core::Sleepers;
use crate::core::lines::Lines;
use crate::messages::{Inbound, ToAdmin, ToBus, ToHub};
use config::Config;
use node::ToReplication;
use runtime::control::{Ctx, Task};
use runtime::mailbox::{Receiver, Sender};
use state::facts::NodeFacts;
use state::health::DiskJudge;
use state::replication::PrimaryFacts;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How often limits and timeouts are checked, and the cores are told what INFO shows.
const TICK: Duration = Duration::from_millis(100);

/// What the hub needs at its start.
pub struct Parts {
    /// Facts of the node.
    pub node: Arc<NodeFacts>,
    /// The configuration in force.
    pub config: Arc<Config>,
    /// The mailboxes of the cores.
    pub cores: Vec<Sender<Inbound>>,
    /// The cores while they sleep.
    pub sleepers: Sleepers,
    /// The mailbox of the admin executor.
    pub admin: Sender<ToAdmin>,
    /// The mailbox of the cluster's executor, in cluster mode.
    pub bus: Option<Sender<ToBus>>,
    /// The hub's mailbox.
    pub inbox: Receiver<ToHub>,
    /// A sender to the hub's mailbox, for its own tasks.
    pub sender: Sender<ToHub>,
    /// The log: everything that the cores change.
    pub log: Arc<LogInbox>,
    /// Where the cores find the stream while the hub sleeps.
    pub desk: Arc<Desk>,
    /// The lines by which the cores see the commit point, and whether too much of the log waits.
    pub lines: Arc<Lines>,
    /// The certificates in force.
    pub tls: Arc<crate::encryption::Tls>,
    /// The stored data that has to be loaded first, if there is any.
    pub stored: Option<Stored>,
    /// The primary that the node will follow, if it starts as a replica.
    pub first_primary: Option<PrimaryFacts>,
}

/// The parts on which both replication and storage stand.
pub struct Base {
    pub env: Rc<Env>,
    pub cores: Rc<Cores>,
    pub log: Rc<Log>,
    pub holds: Rc<WriteHolds>,
    pub loading: Rc<Loading>,
    pub snapshots: Rc<Snapshots>,
    pub exports: Rc<Exports>,
}

struct Hub {
    env: Rc<Env>,
    cores: Rc<Cores>,
    log: Rc<Log>,
    holds: Rc<WriteHolds>,
    loading: Rc<Loading>,
    snapshots: Rc<Snapshots>,
    storage: Rc<Storage>,
    replication: Rc<Replication>,
    exports: Rc<Exports>,
    imports: Rc<Imports>,
    /// The task that prepares the stop of the node. It ends when it is dropped.
    stop: RefCell<Option<Task<()>>>,
}

/// Starts the hub, which runs until the executor ends.
pub fn start(cx: &Ctx, parts: Parts) {
    let hook = Rc::new(Hook::default());
    let cx = cx.around(hook.clone());
    cx.spawn_kept(run(cx.clone(), parts, hook));
}

async fn run(cx: Ctx, parts: Parts, hook: Rc<Hook>) {
    let Parts { node, config, cores, admin, bus, mut inbox, sender, log, desk, lines, tls, .. } = parts;
    let (stored, first_primary) = (parts.stored, parts.first_primary);
    let follows = first_primary.is_some();
    let ((operations, queued), outbox) = (Operations::new(&cx), Outbox::new(&cx, cores, parts.sleepers));
    let (config, changed, last_number) = (RefCell::new(config), Default::default(), Default::default());
    let env = Env {
        cx: cx.clone(),
        node,
        lines,
        tls,
        admin,
        bus,
        outbox,
        operations,
        changed,
        config,
        last_number,
    };
    let hub = Rc::new(Hub::new(Rc::new(env), log, desk, sender, first_primary));
    let lender = Rc::new(hub.lender());
    hook.0.get_or_init(|| Rc::downgrade(&lender));
    cx.spawn_kept(lender.answer_calls());
    let merging = Rc::clone(&hub);
    cx.spawn_kept(async move { merging.log.merge().await });
    cx.spawn_kept(Rc::clone(&hub).run_operations(queued));
    cx.spawn_kept(Rc::clone(&hub).tick());
    if let Some(stored) = stored {
        hub.loading.expect_stored(stored.length);
        // The first orders of sync commit are in the inbox, and are obeyed before the operation begins.
        hub.storage.expect_stored_name();
        hub.env.operations.push(Operation::Restore { stored, follows });
    }
    if let Some((host, port)) = hub.env.config().replicaof() {
        let host = String::from_utf8_lossy(host).into_owned();
        hub.env.operations.push(Operation::Follow {
            host,
            port,
            id: None,
            accepts_empty: true,
            answer: None,
        });
    }
    while let Some(message) = inbox.recv().await {
        hub.log.await_writer().await;
        hub.handle(message);
        hub.env.changed.notify();
    }
}

impl Hub {
    fn new(
        env: Rc<Env>,
        log: Arc<LogInbox>,
        desk: Arc<Desk>,
        events: Sender<ToHub>,
        primary: Option<PrimaryFacts>,
    ) -> Hub {
        let peers = Peers::default();
        let cores = Rc::new(Cores::new(&env, &peers));
        let log = Rc::new(Log::new(&env, &cores, &peers, log, desk));
        let holds = Rc::new(WriteHolds::new(&env, &log));
        let loading = Rc::new(Loading::new(&env, &cores));
        let snapshots = peers.snapshots.set(Snapshots::new(&env, &cores, &log, &loading, &peers));
        let exports = peers.exports.set(Exports::new(&env, &cores, &log, &snapshots, &peers));
        let base = Base { env, cores, log, holds, loading, snapshots, exports };
        let storage = peers.storage.set(Storage::new(&base, &peers));
        let replication = peers.replication.set(Replication::new(&base, &storage, events, primary));
        let imports = Rc::new(Imports::new(&base, &storage, &replication));
        let Base { env, cores, log, holds, loading, snapshots, exports } = base;
        Hub {
            env,
            cores,
            log,
            holds,
            loading,
            snapshots,
            storage,
            replication,
            exports,
            imports,
            stop: RefCell::default(),
        }
    }

    fn lender(&self) -> Lender {
        Lender {
            env: Rc::clone(&self.env),
            log: Rc::clone(&self.log),
            storage: Rc::clone(&self.storage),
            replication: Rc::clone(&self.replication),
            exports: Rc::clone(&self.exports),
            is_lent: false.into(),
        }
    }

    async fn tick(self: Rc<Self>) {
        let (mut interval, mut watchdog) = (self.env.cx.interval(TICK), Watchdog::default());
        let mut judge = DiskJudge::default();
        loop {
            interval.tick(&self.env.cx).await;
            self.log.desk().relieve_stalled_core();
            self.log.handle_tick();
            self.replication.handle_tick();
            self.storage.handle_tick();
            self.exports.handle_tick();
            if self.loading.is_under_way() {
                // Commands wait only for a short load. The cores look at the time when they get this message.
                self.cores.tell();
            }
            self.log.tell_whether_behind();
            self.judge_disk(&mut judge);
            let facts = self.replication.facts();
            self.cores.tell_if_changed(&facts);
            self.replication.tell_cluster();
            self.look_for_stalls(&facts, &mut watchdog);
            self.env.changed.notify();
        }
    }

    fn handle(self: &Rc<Self>, message: ToHub) {
        match message {
            ToHub::Core { core, message } => self.handle_core(core, message),
            ToHub::Config(config) => {
                self.env.config.replace(config);
                self.log.handle_config();
                self.storage.handle_config();
                self.replication.handle_config();
                self.replication.end_revoked_links();
                self.imports.end_revoked_links();
            }
            ToHub::Replica { core, conn, socket, tls, received } => {
                let stream = self.env.cx.adopt(socket).map(Stream::from).map(|stream| match tls {
                    Some(session) => stream.resume_tls(session),
                    None => stream,
                });
                match self.imports.awaits((core, conn)) {
                    true => self.imports.handle_connection((core, conn), stream, received),
                    false => self.replication.replica_arrives((core, conn), stream, received),
                }
            }
            ToHub::Cluster(request) => self.replication.handle_cluster(request),
            ToHub::ChangeLibraries(commands) => self.follow_ledger(commands, ToAdmin::LibrariesChanged),
            ToHub::ChangeIndexes(commands) => self.follow_ledger(commands, ToAdmin::IndexesChanged),
            ToHub::Exports(message) => self.exports.handle_cluster(message),
            ToHub::Import(number, news) => self.imports.handle_cluster(number, news),
            ToHub::CancelImports(name) => self.imports.cancel(name.as_deref()),
            ToHub::SaveKeys(slots) => self.env.operations.push(Operation::SaveKeys(slots)),
            ToHub::RoundAsked => self.log.handle_round_asked(),
            ToHub::DemoteImports => self.imports.handle_demoted(),
            ToHub::ReplicaEnded(id, why) => self.replication.replica_ended(id, &why),
            ToHub::Stopping(how) => {
                drop(self.stop.replace(Some(self.env.cx.spawn(Rc::clone(self).prepare_stop(how)))))
            }
            ToHub::AbortStop => self.abort_stop(),
        }
    }

    /// Runs the commands of a ledger, and tells the admin executor their first error.
    fn follow_ledger(self: &Rc<Self>, commands: resp::OwnedBatch, answer: fn(Option<String>) -> ToAdmin) {
        let hub = Rc::clone(self);
        self.env.cx.spawn_kept(async move {
            let error = hub.cores.run_as_writes(commands).await;
            drop(hub.env.admin.push(answer(error)).await)
        })
    }

    fn handle_core(self: &Rc<Self>, core: u8, message: ToReplication) {
        match message {
            ToReplication::Request(request) => {
                self.log.hurry(request.highest);
                self.handle_request(core, *request)
            }
            ToReplication::EndWait { conn, with_error } => {
                self.imports.handle_gone((core, conn));
                self.replication.end_wait((core, conn), with_error)
            }
            ToReplication::Ran(ran) if Cores::is_own(&ran) => self.cores.handle_ran(ran),
            ToReplication::Ran(ran) if Imports::is_own(&ran) => self.imports.handle_ran(ran),
            ToReplication::Ran(ran) if self.loading.replays() => self.loading.handle_ran(ran),
            ToReplication::Ran(ran) => self.replication.handle_ran(ran),
            ToReplication::Loaded(loaded) => self.loading.handle_loaded(loaded),
            ToReplication::KillLinks(ids) => ids.into_iter().for_each(|id| {
                self.replication.kill_link(id);
                self.imports.kill_link(id);
            }),
            ToReplication::ChangeReplicationId => self.log.rename_history(),
            ToReplication::SnapshotBegins { id, keys, changes } => {
                self.snapshots.handle_counts(id, keys, changes)
            }
            ToReplication::Flushed { all } => {
                self.imports.handle_flushed();
                self.storage.handle_flushed(all)
            }
            ToReplication::Snapshot(part) => self.snapshots.handle_part(part),
            ToReplication::Keys { version, count } => self.cores.handle_keys(core, version, count),
            ToReplication::CutTaken(cut) => self.cores.handle_cut_taken(cut),
            ToReplication::Dropped { version, highest } => {
                self.log.hurry(highest);
                self.cores.handle_dropped(core, version, highest)
            }
            ToReplication::MigrateStopped(version) => self.cores.handle_migrate_stopped(core, version),
            ToReplication::SlotsHeld(held) => {
                self.log.hurry(held.highest);
                self.cores.handle_slots_held(core, held)
            }
            ToReplication::WritesHeld(held) => {
                self.log.hurry(held.highest);
                self.holds.handle_held(core, held)
            }
            ToReplication::RoleApplied { version, highest } => {
                self.log.hurry(highest);
                self.cores.handle_applied(core, version, highest)
            }
        }
    }
}
