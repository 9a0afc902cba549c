//! Exports: this node as the source of atomic slot migrations. The decisions are those of [`Export`].
//!
//! ```text
//!     cores --keys of the slots at a cut--> Snapshots --.
//!     cores --Sealed--> Log --> SlotReader --> Export ---+--> the queue of the link --> the target
//!     the cluster --orders, routing, the hand-over--> Export --> cores: the slots whose writes wait
//! ```
//!
//! 1. The queue of a link has no bound of its own. The cores stop a snapshot that is not taken, and `Export` bounds the writes.
//! 2. The cluster sends the cores a routing map before it tells of its decision. So writes that have waited find the new owner.
//! 3. If the cores keep a log for exports alone, it ends with the last job.

mod link;

use self::link::LastWords;
use super::hub::cores::Cores;
use super::hub::env::{Env, Peer, Peers};
use super::hub::operations::Operation;
use super::log::Log;
use super::replication::{Replication, uncompressed_lag};
use super::snapshot::{Item, Plan, Purpose, Snapshots, Way};
use crate::messages::{ForExports, ToBus};
use apply::slot_reader::{SlotReader, Unreadable};
use cluster::{Handover, RoutingMap};
use commands::exec::ExportOrder;
use config::Id;
use migration::export::{Export, Limits, Output};
use migration::{FAREWELL, Job, State};
use node::FromControl;
use node::SnapshotFormat;
use runtime::clock::{mono_us, unix_ms};
use runtime::control::Task;
use runtime::mailbox::{Notify, Sender, mailbox};
use slot::SlotSet;
use state::scripting::functions::Libraries;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

/// How long writes wait at most before the target asks for the slots: twice the time of a manual failover, as in Valkey.
const LONGEST_PAUSE_MS: u64 = 10_000;

/// Why a job fails when keys vanish at once.
pub const FLUSHED: &str = "Data was flushed";
const NOT_LEADING: &str = "This node no longer leads its shard. The next leader finds out who has the slots";
const SLOTS_LOST: &str = "Slots are no longer owned by myself";

/// The exports of a node that have not ended.
pub struct Exports {
    env: Rc<Env>,
    cores: Rc<Cores>,
    log: Rc<Log>,
    snapshots: Rc<Snapshots>,
    /// Keeps all other parts while a task of an export runs.
    replication: Peer<Replication>,
    /// By a number that grows, so the oldest is first.
    open: RefCell<BTreeMap<u64, Open>>,
    /// Whether the log was begun for an export (rule 3).
    has_begun_log: Cell<bool>,
    /// The links of jobs that have ended, and until when they may say why, on the monotonic clock. They are dropped at a tick,
    /// because a task cannot drop itself.
    ended: RefCell<Vec<(Task<()>, u64)>>,
}

struct Open {
    export: Export,
    slots: Arc<SlotSet>,
    reader: SlotReader,
    /// The libraries that the target has got, if it is a new shard.
    libraries: Option<Libraries>,
    /// The number of the job's snapshot, once that is planned.
    snapshot: Option<u64>,
    /// Whether the target had all of the slots in the last routing map.
    has_arrived: bool,
    queue: Sender<Item>,
    last_words: LastWords,
    link: Task<()>,
}

impl Open {
    fn wants_snapshot(&self) -> bool {
        self.export.job().state == State::WaitingToSnapshot && self.snapshot.is_none()
    }
}

impl Exports {
    pub fn new(
        env: &Rc<Env>,
        cores: &Rc<Cores>,
        log: &Rc<Log>,
        snapshots: &Rc<Snapshots>,
        peers: &Peers,
    ) -> Exports {
        Exports {
            env: Rc::clone(env),
            cores: Rc::clone(cores),
            log: Rc::clone(log),
            snapshots: Rc::clone(snapshots),
            replication: peers.replication.clone(),
            open: RefCell::default(),
            has_begun_log: Cell::new(false),
            ended: RefCell::default(),
        }
    }

    /// Returns whether a job waits for its snapshot.
    pub fn wants_snapshot(&self) -> bool {
        self.open.borrow().values().any(Open::wants_snapshot)
    }

    /// Gives the snapshot with this number to the oldest job that waits for one.
    pub fn plan_snapshot(&self, snapshot: u64) -> Option<Plan> {
        let mut jobs = self.open.borrow_mut();
        let (&job, open) = jobs.iter_mut().find(|(_, open)| open.wants_snapshot())?;
        open.snapshot = Some(snapshot);
        self.has_begun_log.update(|has| has || !self.log.has_backlog());
        let way = Way::Target { job, slots: Arc::clone(&open.slots) };
        Some(Plan {
            purpose: Purpose::Export,
            way,
            members: Vec::new(),
            writer: None,
            entries: Some(SnapshotFormat::Commands),
        })
    }

    /// Queues a part of a job's snapshot. It begins `keys` of the `expected` keys.
    pub fn handle_part(&self, job: u64, part: Item, keys: u64, expected: u64) {
        if let Some(open) = self.open.borrow_mut().get_mut(&job) {
            open.export.handle_part(keys, part.len() as usize, expected);
            drop(open.queue.try_push(part));
        }
    }

    /// Returns whether no export is under way.
    pub fn is_idle(&self) -> bool {
        self.open.borrow().is_empty()
    }

    /// Takes the next bytes of the stream. The caller has the stream borrowed, and calls [`Exports::advance`] afterwards.
    pub fn append(&self, bytes: &[u8]) {
        for open in self.open.borrow_mut().values_mut().filter(|open| open.export.wants_writes()) {
            let mut writes = Vec::new();
            match open.reader.read(bytes, &mut writes) {
                Ok(()) => open.export.handle_writes(unix_ms(), &writes),
                Err(Unreadable::Flushed) => open.export.fail(unix_ms(), FLUSHED),
                Err(Unreadable::Crossed) => {
                    open.export.fail(unix_ms(), "A command has changed keys of other slots, too")
                }
            }
        }
    }

    /// Handles a message of the cluster.
    pub fn handle_cluster(self: &Rc<Self>, message: ForExports) {
        let now_ms = unix_ms();
        match message {
            ForExports::Order(ExportOrder::Begin { job, ip, port, libraries }) => {
                let mut export = Export::new(*job, self.limits());
                libraries
                    .iter()
                    .flat_map(|all| all.iter())
                    .for_each(|library| export.add_library(&library.code));
                self.begin(export, ip, port, libraries)
            }
            ForExports::Order(ExportOrder::Cancel(name)) => {
                let is_meant =
                    |open: &&mut Open| name.as_ref().is_none_or(|name| *name == open.export.job().name);
                self.open
                    .borrow_mut()
                    .values_mut()
                    .filter(is_meant)
                    .for_each(|open| open.export.cancel(now_ms))
            }
            ForExports::Routing(map) => {
                self.open.borrow_mut().values_mut().for_each(|open| handle_routing(open, &map, now_ms))
            }
            ForExports::Handover(slots, step) => {
                let mut jobs = self.open.borrow_mut();
                let is_answer =
                    !matches!(step, Handover::TargetFailed | Handover::OtherMode | Handover::Undecided);
                let is_meant = |open: &&mut Open| {
                    (open.export.has_asked_cluster() || !is_answer) && slots.intersects(&open.slots)
                };
                jobs.values_mut().filter(is_meant).for_each(|open| handle_handover(open, step, now_ms));
            }
        }
        self.advance();
    }

    /// Looks at the time, and shows operators how far the jobs are.
    pub fn handle_tick(self: &Rc<Self>) {
        self.ended.borrow_mut().retain(|(_, until_us)| mono_us() < *until_us);
        for open in self.open.borrow_mut().values_mut() {
            open.export.handle_tick(unix_ms(), self.limits());
            self.show(open.export.job());
        }
        self.advance();
    }

    /// Fails all jobs that may still fail.
    pub fn fail_all(self: &Rc<Self>, message: &str) {
        self.open.borrow_mut().values_mut().for_each(|open| open.export.fail(unix_ms(), message));
        self.advance();
    }

    /// Gives the machine of a job an event and the time, unless the job has ended, and does what follows.
    pub fn with_job(self: &Rc<Self>, job: u64, event: impl FnOnce(&mut Export, u64)) {
        if let Some(open) = self.open.borrow_mut().get_mut(&job) {
            let before = open.export.job().state;
            event(&mut open.export, unix_ms());
            if open.export.job().state != before {
                self.show(open.export.job());
            }
        }
        self.advance();
    }

    /// Carries out the outputs of all jobs.
    pub fn advance(self: &Rc<Self>) {
        let next = || {
            self.open.borrow_mut().iter_mut().find_map(|(&job, open)| Some((job, open.export.poll_output()?)))
        };
        while let Some((job, output)) = next() {
            match output {
                Output::Send(bytes) => {
                    drop(self.open.borrow()[&job].queue.try_push(Item::Bytes(Rc::new(bytes))))
                }
                Output::Snapshot => self.snapshots.consider(),
                Output::StopMigrate => self.stop_migrate(job),
                Output::Hold => self.hold(job),
                Output::AskCluster => {
                    self.env.tell_bus(ToBus::GrantSlots(Arc::clone(&self.open.borrow()[&job].slots)))
                }
                Output::End => self.end(job),
            }
        }
    }

    /// Tells the cores which slots are still exported.
    pub fn tell_exported(&self) {
        let slots = self.slots_of(|_| true);
        self.env.outbox.send_all(|| FromControl::KeepExports(Arc::clone(&slots)));
    }

    fn begin(self: &Rc<Self>, export: Export, ip: String, port: u16, libraries: Option<Libraries>) {
        let job = export.job();
        tracing::info!("Slot migration {} begins: slots {} go to {ip}:{port}", job.name, job.ranges);
        let (id, slots, (queue, items)) =
            (self.env.new_number(), Arc::new(job.ranges.set()), mailbox(usize::MAX, Notify::Task));
        let last_words = LastWords::default();
        let link = Rc::clone(self).run_link(id, (ip, port), items, Rc::clone(&last_words));
        let link = self.env.cx.spawn(self.replication.keep_for(link));
        let reader = SlotReader::new(Arc::clone(&slots));
        self.open.borrow_mut().insert(
            id,
            Open {
                export,
                slots,
                reader,
                libraries,
                snapshot: None,
                has_arrived: false,
                queue,
                last_words,
                link,
            },
        );
    }

    /// Stops MIGRATE in the slots of a job, and tells its machine when no key is on its way.
    fn stop_migrate(self: &Rc<Self>, job: u64) {
        let (exports, version) =
            (Rc::clone(self), self.cores.stop_migrate(self.slots_of(Export::stops_migrate)));
        self.env.cx.spawn_kept(self.replication.keep_for(async move {
            exports.cores.migrate_stopped(version).await;
            exports.with_job(job, Export::handle_migrate_stopped);
        }));
    }

    /// Holds the writes to the slots of a job, and tells its machine when it has got all earlier ones.
    fn hold(self: &Rc<Self>, job: u64) {
        let (exports, version) =
            (Rc::clone(self), self.cores.hold_slots(self.slots_of(Export::holds_writes)));
        self.env.cx.spawn_kept(self.replication.keep_for(async move {
            let highest = exports.cores.slots_held(version).await;
            exports.env.until(|| exports.log.stream().has_passed(highest)).await;
            // A transaction may have changed other slots, too. The target must not get a half that this shard could lose.
            match !exports.replication.get().has_sync_commit() || exports.log.confirm(highest).await {
                true => {
                    exports.renew_libraries(job);
                    exports.with_job(job, Export::handle_held)
                }
                false => exports.with_job(job, |export, now_ms| export.fail(now_ms, NOT_LEADING)),
            }
        }));
    }

    /// Tells a new shard how the libraries have changed since its job began. They do not change while the job holds writes.
    fn renew_libraries(&self, job: u64) {
        let mut jobs = self.open.borrow_mut();
        let Some(Open { export, libraries: Some(sent), .. }) = jobs.get_mut(&job) else { return };
        let now = self.env.node.functions.all().0;
        let gone = sent.iter().filter(|old| now.iter().all(|library| library.name != old.name));
        gone.for_each(|library| export.remove_library(&library.name));
        now.iter()
            .filter(|library| !sent.contains(library))
            .for_each(|library| export.add_library(&library.code));
    }

    fn end(&self, job: u64) {
        let Some(Open { export, slots, snapshot, last_words, link, .. }) =
            self.open.borrow_mut().remove(&job)
        else {
            return;
        };
        self.cores.hold_slots(self.slots_of(Export::holds_writes));
        self.cores.stop_migrate(self.slots_of(Export::stops_migrate));
        self.tell_exported();
        let is_silent = last_words.get_or_init(|| export.last_words().to_vec()).is_empty();
        let until_us = if is_silent { 0 } else { mono_us() + FAREWELL.as_micros() as u64 };
        self.ended.borrow_mut().push((link, until_us));
        if snapshot.is_some_and(|snapshot| self.snapshots.abort(snapshot)) {
            self.snapshots.consider();
        }
        if self.open.borrow().is_empty() && self.has_begun_log.take() {
            self.env.operations.push(Operation::Forget);
        }
        let job = export.job();
        match job.state {
            State::Failed => tracing::warn!("Slot migration {} has failed: {}", job.name, job.message),
            state => tracing::info!("Slot migration {} has ended: {}", job.name, state.word()),
        }
        // The cluster shows the end, so that no new job of these slots comes before it knows.
        self.env.tell_bus(ToBus::ExportEnded(slots, Box::new(job.clone())));
    }

    /// Returns whether a job needs the log of the cores.
    pub fn needs_log(&self) -> bool {
        self.open.borrow().values().any(|open| open.snapshot.is_some())
    }

    fn slots_of(&self, is_meant: fn(&Export) -> bool) -> Arc<SlotSet> {
        let mut slots = SlotSet::new();
        self.open
            .borrow()
            .values()
            .filter(|open| is_meant(&open.export))
            .for_each(|open| slots.union_with(&open.slots));
        Arc::new(slots)
    }

    /// Shows operators a job that has not ended.
    fn show(&self, job: &Job) {
        if !job.state.is_final() {
            self.env.node.migrations.update(&job.name, |shown| shown.clone_from(job));
        }
    }

    fn limits(&self) -> Limits {
        let config = self.env.config();
        let output = config.client_output_buffer_limit().replica;
        Limits {
            silence_ms: config.number(Id::ReplTimeout) as u64 * 1000,
            pause_ms: LONGEST_PAUSE_MS,
            unsent_at_pause: u64::try_from(config.number(Id::SlotMigrationMaxFailoverReplBytes))
                .unwrap_or(u64::MAX),
            hard_bytes: output.hard_bytes,
            soft_bytes: output.soft_bytes,
            soft_ms: u64::from(output.soft_seconds) * 1000,
            uncompressed_bytes: uncompressed_lag(&config),
        }
    }
}

fn handle_routing(open: &mut Open, map: &RoutingMap, now_ms: u64) {
    let target = open.export.job().target.as_deref();
    open.has_arrived = open.slots.iter().all(|slot| map.owner(slot).map(|owner| owner.id.as_str()) == target);
    if !open.slots.is_subset(&map.mine) {
        open.export.fail(now_ms, SLOTS_LOST);
    }
}

fn handle_handover(open: &mut Open, step: Handover, now_ms: u64) {
    let decision = match step {
        Handover::Granted { epoch } => return open.export.handle_granted(now_ms, epoch),
        Handover::Moved if open.has_arrived => Ok(()),
        Handover::Moved => Err(SLOTS_LOST),
        Handover::Refused => Err("A failover is under way, or the cluster is down"),
        Handover::TargetFailed => return open.export.fail(now_ms, "The target node has failed"),
        Handover::Kept => Err("The target did not take the slots"),
        Handover::OtherMode => {
            Err("With sync commit, both shards must be in the mode, and their primaries must lead")
        }
        Handover::Undecided => Err(NOT_LEADING),
    };
    open.export.handle_decision(now_ms, decision);
}
