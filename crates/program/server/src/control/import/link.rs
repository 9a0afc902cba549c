//! The link of an import: its commands go to the cores, and its steps to the state machine.
//!
//! ```text
//!     socket --> reader --> Applier --errands--> cores --> log --> replicas, AOF
//!        ^                     '--steps--> Import <--secured--------'
//!        '-----------------------------------'
//! ```
//!
//! The socket is not read while the cores or a replica are behind, and the cores hold the errands while the AOF is. The source
//! then slows down its snapshot.

use super::{Imports, LINK_LOST, Open};
use crate::control::stream::{ReadHalf, WriteHalf};
use crate::messages::FromImport;
use apply::applier::{Applier, Rules, Step};
use cluster::ImportError;
use config::{AppendFsync, Id};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use migration::FAREWELL;
use migration::import::{Import, Output};
use node::{FromControl, Ran};
use runtime::clock::{mono_us, unix_ms};
use runtime::control::Task;
use slot::SlotSet;
use state::error::CommandError;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

/// Bytes read from the link at once.
const READ: usize = 256 << 10;
/// Bytes that may wait to be applied.
const UNAPPLIED: usize = 2 << 20;
/// Bytes of the stream that may wait for a replica: well below `client-output-buffer-limit replica`.
const UNSENT: u64 = 16 << 20;

const OUT_OF_MEMORY: &str = "Ran out of memory (OOM) during slot import";
const NOT_APPLIED: &str = "Failed to process command during slot migration";

/// What the tasks that read and secure tell the task of the import.
#[derive(Default)]
struct Progress {
    /// Bytes that were read.
    received: Cell<u64>,
    /// Whether the link is not read for now.
    is_held: Cell<bool>,
    /// How many replicas have confirmed the keys, when these have just been secured.
    secured: Cell<Option<usize>>,
}

fn now_ms() -> u64 {
    mono_us() / 1000
}

impl Open {
    pub(super) fn handle_ran(&self, ran: Ran) {
        match ran.errors.first {
            Some(CommandError::OutOfMemory | CommandError::NoMemory) => self.fail(OUT_OF_MEMORY),
            Some(CommandError::ReadOnly) => self.fail(&ImportError::Failover.to_string()),
            _ => {}
        }
        let result = self.applier.borrow_mut().handle_ran(ran);
        result.err().into_iter().for_each(|error| self.refuse(&error));
    }

    fn handle_bytes(&self, bytes: &[u8]) {
        let result = self.applier.borrow_mut().handle_bytes(bytes);
        result.err().into_iter().for_each(|error| self.refuse(&error));
    }

    fn refuse(&self, what: &dyn std::fmt::Display) {
        self.fail(&format!("{NOT_APPLIED}: {what}"));
    }
}

impl Imports {
    /// Returns the applier for a link that may change these slots.
    pub(super) fn applier(&self, slots: &Arc<SlotSet>, first_ticket: u64) -> Applier {
        let config = self.env.config();
        let rules =
            Rules { cores: self.env.outbox.cores(), databases: config.usable_databases(), skips: false };
        Applier::of_import(rules, Arc::clone(slots), first_ticket)
            .with_active_cores(&self.env.node.active_cores)
    }

    /// Takes the connection of the source, applies what comes, and takes the slots. Fails with the message for operators.
    pub(super) async fn receive(self: &Rc<Self>, open: &Rc<Open>) -> Result<(), String> {
        let timeout_ms = self.env.config().number(Id::ReplTimeout) as u64 * 1000;
        self.env.outbox.send(open.client.0, FromControl::HandOver(open.client.1));
        let by_ms = now_ms() + timeout_ms;
        self.env.until(|| open.connection.borrow().is_some() || open.is_gone.get() || now_ms() > by_ms).await;
        open.is_gone.set(true);
        let (stream, received) = open.connection.take().ok_or(LINK_LOST)?;
        self.replication.list_import(&open.link, true);
        let (reader, mut writer) = stream.split();
        writer.write_all(b"+OK\r\n").await.map_err(|_| LINK_LOST)?;
        open.handle_bytes(&received);
        let progress = Rc::new(Progress::default());
        let reader = self.env.cx.spawn(Rc::clone(self).read(Rc::clone(open), reader, Rc::clone(&progress)));
        let result =
            match self.converse(open, Import::new(now_ms(), timeout_ms), &mut writer, &progress).await {
                Ok(take) => self.take(open, take).await,
                Err(why) => Err(why),
            };
        if let Err(why) = &result {
            open.fail(why);
            self.say_farewell(why, writer, reader);
        }
        result
    }

    /// Asks the cluster for the slots. From here on only the cluster decides.
    async fn take(&self, open: &Open, take: FromImport) -> Result<(), String> {
        self.tell_cluster(open, take).await;
        self.env.until(|| open.outcome.get().is_some()).await;
        open.outcome.get().expect("just awaited").map_err(|error| error.to_string())
    }

    /// Tells the source why the import has failed, and keeps the link until the source closes it, or for [`FAREWELL`].
    fn say_farewell(&self, why: &str, mut writer: WriteHalf, reader: Task<()>) {
        let (env, mut command) = (Rc::clone(&self.env), Vec::new());
        migration::Step::failure(why).write(&mut command);
        let farewell = async move {
            if writer.write_all(&command).await.is_ok() && writer.close().await.is_ok() {
                let _ = reader.await;
            }
        };
        self.env.cx.spawn_kept(async move { _ = env.cx.timeout(FAREWELL, farewell).await });
    }

    /// Runs the state machine until the source has granted the slots. Returns the request to take them.
    async fn converse(
        self: &Rc<Self>,
        open: &Rc<Open>,
        mut import: Import,
        writer: &mut WriteHalf,
        progress: &Rc<Progress>,
    ) -> Result<FromImport, String> {
        let (mut _securing, mut replicas, mut received) = (None, 0, 0);
        loop {
            if self.replication.is_replica() {
                open.fail(&ImportError::Failover.to_string());
            }
            if open.outcome.get() == Some(Ok(())) {
                // The cluster has found the gift in the source's record.
                return Ok(FromImport::Unanswered);
            }
            open.check()?;
            self.apply(open, &mut import)?;
            let has_heard = std::mem::replace(&mut received, progress.received.get()) != received;
            if has_heard || progress.is_held.get() {
                import.handle_heard(now_ms());
            }
            if let Some(confirmed) = progress.secured.take() {
                replicas = confirmed;
                import.handle_secured(now_ms());
            }
            // A link that is not read has an unknown number of bytes in its sockets.
            let applied = open.applier.borrow().processed();
            let unapplied = if progress.is_held.get() { u64::MAX } else { received.saturating_sub(applied) };
            import.handle_unapplied(now_ms(), unapplied);
            import.handle_time(now_ms());
            open.is_source_silent.set(import.is_source_silent(now_ms()));
            self.env.node.migrations.update(&open.name, |job| {
                job.set_state(import.state(), unix_ms());
                job.progress.bytes_done = received;
                job.acked_ms = if has_heard { unix_ms() } else { job.acked_ms };
            });
            match import.poll_output() {
                None => self.env.changed.changed().await,
                Some(Output::Send(step)) => {
                    if step == migration::Step::RequestFailover && self.replication.has_sync_commit() {
                        open.has_asked.set(true);
                        self.tell_cluster(open, FromImport::Asked(self.log.offset())).await;
                    }
                    let mut command = Vec::new();
                    step.write(&mut command);
                    writer.write_all(&command).await.map_err(|_| LINK_LOST)?;
                }
                Some(Output::Secure { has_time }) => {
                    let secure = Rc::clone(self).secure(Rc::clone(open), has_time, Rc::clone(progress));
                    _securing = Some(self.env.cx.spawn(secure));
                }
                Some(Output::Take { epoch, asked_ms }) => {
                    return Ok(FromImport::Take { epoch, replicas, asked_ms });
                }
                Some(Output::Fail(why)) => return Err(why),
            }
        }
    }

    /// Sends the applier's errands to the cores, and its steps to the state machine.
    fn apply(&self, open: &Open, import: &mut Import) -> Result<(), String> {
        let mut applier = open.applier.borrow_mut();
        while let Some(step) = applier.poll_step() {
            match step {
                Step::Run(core, errand) => {
                    import.handle_write();
                    open.has_keys.set(true);
                    open.errands.update(|errands| errands + 1);
                    self.env.outbox.send_errand(core, Box::new(errand));
                }
                Step::Import(Some(step)) => import.handle_step(now_ms(), &step),
                Step::Import(None) => open.refuse(&"the source has sent an unknown CLUSTER SYNCSLOTS"),
                Step::Acknowledge(_) | Step::SetSlot(_) => {}
            }
        }
        applier.stop().into_iter().for_each(|problem| open.refuse(&problem.shown(&self.env.config())));
        open.check()
    }

    async fn read(self: Rc<Self>, open: Rc<Open>, mut reader: ReadHalf, progress: Rc<Progress>) {
        let mut buffer = vec![0; READ];
        let is_behind = || {
            let applier = open.applier.borrow();
            applier.buffered() >= self.env.node.scale.of(UNAPPLIED) && !applier.is_idle()
                || self.replication.most_unsent() > UNSENT
                || self.storage.holds_streams()
        };
        let has_failed = || open.failure.borrow().is_some();
        while let Ok(length @ 1..) = reader.read(&mut buffer).await {
            progress.received.update(|received| received + length as u64);
            self.env.node.hub_counters.received.add(length as u64);
            self.env.node.hub_counters.imported.add(length as u64);
            if !has_failed() {
                open.handle_bytes(&buffer[..length]);
            }
            self.env.changed.notify();
            progress.is_held.set(true);
            self.env.until(|| has_failed() || !is_behind()).await;
            progress.is_held.set(false);
            // A socket that always has bytes must not keep the other tasks from running.
            self.env.cx.yield_now().await;
        }
        // The last command may tell why the source has given up.
        self.env.until(|| has_failed() || open.applier.borrow().is_idle()).await;
        open.fail(LINK_LOST);
        self.env.changed.notify();
    }

    /// Waits until the AOF and enough replicas, or the in-sync set, have everything that the cores have done so far.
    async fn secure(self: Rc<Self>, open: Rc<Open>, has_time: bool, progress: Rc<Progress>) {
        let highest = self.cores.applied(self.cores.tell()).await;
        self.env.until(|| self.log.stream().has_passed(highest) && !self.log.is_held()).await;
        // Without a log, a replica gets the keys by a full synchronisation that has not begun.
        let offset = if self.log.is_kept() { self.log.offset() } else { 1 };
        self.replication.ask_for_offsets();
        let syncs = match self.env.config().appendfsync() {
            AppendFsync::Always => true,
            AppendFsync::EverySec => has_time,
            AppendFsync::No => false,
        };
        self.storage.await_aof(highest, syncs).await;
        let must_commit =
            self.replication.has_sync_commit() && !canary::is_planted(canary::Bug::HandsOverUncommitted);
        if must_commit && !self.log.confirm(highest).await {
            open.fail(&ImportError::Failover.to_string());
            return self.env.changed.notify();
        }
        let confirmed = || self.replication.count_acknowledged(offset);
        self.env.until(|| Some(confirmed()) >= open.replicas.get()).await;
        progress.secured.set(Some(confirmed()));
        self.env.changed.notify();
    }
}
