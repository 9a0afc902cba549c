//! Imports: this node as the target of atomic slot migrations. Each import is a task.
//!
//! ```text
//!     ESTABLISH --> the cluster opens the import --> old keys go --> ESTABLISH in the stream --> the link (link.rs)
//!         --> the cluster takes the slots --> FINISH in the stream          or: the keys go --> FINISH in the stream
//! ```
//!
//! 1. The cores run the link's commands as errands, and log them as they log the writes of clients. So replicas and the AOF
//!    need nothing but the two steps, which Valkey replicas want.
//! 2. The cluster keeps the slots for an import until it hears of its end. So no other import meets keys that are being deleted.
//! 3. A node that has become a replica deletes and appends nothing: its new primary does.
//! 4. If the source has failed, is silent, or has left without a reason, no other node may have the keys. They are deleted only
//!    when they are in a file (but see [`Imports::save_in_doubt`]).
//!
//! The decisions are those of [`migration::import`] and of the cluster's `moves/imports.rs`.

mod link;

use super::export::FLUSHED;
use super::hub::Base;
use super::hub::cores::Cores;
use super::hub::env::Env;
use super::hub::operations;
use super::hub::outbox::{Answer, Client};
use super::log::Log;
use super::replication::{REVOKED, Replication};
use super::storage::Storage;
use super::stream::Stream;
use crate::messages::{FromImport, ToBus};
use apply::applier::Applier;
use cluster::{ImportError, Takeover};
use commands::revocation::is_revoked;
use config::Id;
use migration::{CANCELLED, Job, Operation, SlotRanges, State, Step};
use node::Ran;
use runtime::clock::unix_ms;
use slot::SlotSet;
use state::clients::Session;
use state::error::CommandError;
use state::replication::LinkClient;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The tickets of an import's errands are this number, and the import's number times [`TICKETS_EACH`], and more.
const FIRST_TICKET: u64 = 1 << 61;
const TICKETS_EACH: u64 = 1 << 32;
/// The pause after the keys of an import could not be written to a file.
const SAVE_AGAIN: Duration = Duration::from_secs(10);
/// How many files a row of broken links leaves. The row ends with a success, or after so long without another such link.
const MOST_DOUBTFUL_FILES: u32 = 3;
const DOUBTS_LAST_MS: u64 = 3_600_000;

const LINK_LOST: &str =
    "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information.";

/// The imports of a node that have not ended.
pub struct Imports {
    env: Rc<Env>,
    cores: Rc<Cores>,
    log: Rc<Log>,
    storage: Rc<Storage>,
    replication: Rc<Replication>,
    open: RefCell<BTreeMap<u64, Rc<Open>>>,
    last_number: Cell<u64>,
    /// How many files were written in a row for sources that only may have been lost, and when the last such import has ended.
    doubtful_files: Cell<(u32, u64)>,
}

/// What the task of an import shares with the hub's own task.
struct Open {
    number: u64,
    name: String,
    slots: Arc<SlotSet>,
    /// The client that has sent ESTABLISH.
    client: Client,
    /// That client with its user.
    link: LinkClient,
    /// Its connection and the bytes behind ESTABLISH, from when the core has handed them over until the task takes them.
    connection: RefCell<Option<(Stream, Vec<u8>)>>,
    /// Whether the connection is awaited no more.
    is_gone: Cell<bool>,
    /// The id of this node, as the cluster tells it.
    target: Cell<Option<String>>,
    applier: RefCell<Applier>,
    /// How many errands are out.
    errands: Cell<usize>,
    /// Whether the cores have been given a write of the source.
    has_keys: Cell<bool>,
    /// Whether the source has sent nothing for some seconds.
    is_source_silent: Cell<bool>,
    /// How many replicas must have the keys, once the cluster has opened the import.
    replicas: Cell<Option<usize>>,
    /// The cluster's last word: it has taken the slots, or never will.
    outcome: Cell<Option<Result<(), ImportError>>>,
    /// Whether the source was asked for the slots with sync commit. Then only the cluster ends the import.
    has_asked: Cell<bool>,
    /// Whether the cluster has made this node a replica.
    is_demoted: Cell<bool>,
    /// The first reason why the import cannot go on.
    failure: RefCell<Option<String>>,
}

impl Open {
    fn fail(&self, why: &str) {
        self.failure.borrow_mut().get_or_insert_with(|| why.to_owned());
    }

    fn check(&self) -> Result<(), String> {
        self.failure.borrow().clone().map_or(Ok(()), Err)
    }
}

impl Imports {
    pub fn new(base: &Base, storage: &Rc<Storage>, replication: &Rc<Replication>) -> Imports {
        Imports {
            env: Rc::clone(&base.env),
            cores: Rc::clone(&base.cores),
            log: Rc::clone(&base.log),
            storage: Rc::clone(storage),
            replication: Rc::clone(replication),
            open: RefCell::default(),
            last_number: Cell::new(0),
            doubtful_files: Cell::default(),
        }
    }

    /// Returns whether an errand was one of an import. Those of the hub itself have higher tickets.
    pub fn is_own(ran: &Ran) -> bool {
        ran.ticket >= FIRST_TICKET
    }

    /// Returns whether an import waits for the connection of this client.
    pub fn awaits(&self, client: Client) -> bool {
        self.of_client(client).is_some()
    }

    /// Runs CLUSTER SYNCSLOTS ESTABLISH. The client gets `answer` only if it is refused.
    pub fn establish(
        self: &Rc<Self>,
        answer: Answer,
        session: &Session,
        source: String,
        name: String,
        ranges: SlotRanges,
    ) {
        if self.env.node.stop.is_set() {
            // The last snapshot would lack the keys.
            return self
                .env
                .outbox
                .answer(answer.with_error(&CommandError::import("The node is shutting down")));
        }
        if self.open.borrow().values().any(|open| open.name == name) {
            return self
                .env
                .outbox
                .answer(answer.with_error(&CommandError::import(ImportError::AlreadyImported)));
        }
        self.last_number.update(|last| last % (FIRST_TICKET / TICKETS_EACH - 1) + 1);
        let (number, slots) = (self.last_number.get(), Arc::new(ranges.set()));
        let applier = self.applier(&slots, FIRST_TICKET + number * TICKETS_EACH);
        let open = Rc::new(Open {
            number,
            name,
            slots,
            client: answer.client,
            link: LinkClient::of(session, "cluster|syncslots", unix_ms()),
            connection: RefCell::default(),
            is_gone: Cell::new(false),
            target: Cell::new(None),
            applier: RefCell::new(applier),
            errands: Cell::new(0),
            has_keys: Cell::new(false),
            is_source_silent: Cell::new(false),
            replicas: Cell::new(None),
            outcome: Cell::new(None),
            has_asked: Cell::new(false),
            is_demoted: Cell::new(false),
            failure: RefCell::default(),
        });
        self.open.borrow_mut().insert(number, Rc::clone(&open));
        // The client's core may have had older users.
        self.end_revoked_links();
        let this = Rc::clone(self);
        self.env.cx.spawn_kept(async move {
            this.run(&open, answer, source, ranges).await;
            this.open.borrow_mut().remove(&number);
        });
    }

    /// Takes the connection of a source from its core.
    pub fn handle_connection(&self, client: Client, stream: std::io::Result<Stream>, received: Vec<u8>) {
        match (self.of_client(client), stream) {
            (Some(open), Ok(stream)) => drop(open.connection.replace(Some((stream, received)))),
            (Some(open), Err(_)) => open.is_gone.set(true),
            (None, _) => {}
        }
    }

    /// Notes that a client which has waited for the hub is gone.
    pub fn handle_gone(&self, client: Client) {
        self.of_client(client).into_iter().for_each(|open| open.is_gone.set(true));
    }

    /// Takes what the cluster tells of an import.
    pub fn handle_cluster(&self, number: u64, news: Takeover) {
        let Some(open) = self.open.borrow().get(&number).cloned() else { return };
        match news {
            Takeover::Open { replicas, target } => {
                open.replicas.set(Some(replicas));
                open.target.set(Some(target.to_string()));
            }
            Takeover::Taken => open.outcome.set(Some(Ok(()))),
            Takeover::Failed(error) => {
                open.outcome.set(Some(Err(error)));
                open.fail(&error.to_string());
            }
        }
    }

    /// Handles the message that a core has run commands of an import.
    pub fn handle_ran(&self, ran: Ran) {
        let Some(open) = self.open.borrow().get(&((ran.ticket - FIRST_TICKET) / TICKETS_EACH)).cloned()
        else {
            return;
        };
        open.errands.update(|errands| errands - 1);
        open.handle_ran(ran);
    }

    /// Ends all imports, because keys have vanished.
    pub fn handle_flushed(&self) {
        self.open.borrow().values().for_each(|open| open.fail(FLUSHED));
        self.env.changed.notify();
    }

    /// Ends all imports, because this node becomes a replica (rule 3).
    pub fn handle_demoted(&self) {
        for open in self.open.borrow().values() {
            open.is_demoted.set(true);
            open.fail(&ImportError::Failover.to_string());
        }
    }

    /// Ends the import with this name, or all, unless they are taking their slots.
    pub fn cancel(&self, name: Option<&str>) {
        let all = self.open.borrow();
        all.values()
            .filter(|open| name.is_none_or(|name| name == open.name))
            .for_each(|open| open.fail(CANCELLED));
    }

    /// Ends the imports whose users have lost the right to them, unless they are taking their slots.
    pub fn end_revoked_links(&self) {
        let config = self.env.config();
        for open in self.open.borrow().values().filter(|open| is_revoked(&open.link, config.users())) {
            open.fail(&format!("The link of the source is closed: {REVOKED}"));
        }
    }

    /// Ends the import whose link has this client id, unless it is taking its slots.
    pub fn kill_link(&self, id: u64) {
        for open in self.open.borrow().values().filter(|open| open.link.id == id) {
            open.fail("The link of the source is closed by CLIENT KILL");
            self.replication.list_import(&open.link, false);
        }
    }

    fn of_client(&self, client: Client) -> Option<Rc<Open>> {
        self.open.borrow().values().find(|open| open.client == client && !open.is_gone.get()).cloned()
    }

    async fn run(self: &Rc<Self>, open: &Rc<Open>, answer: Answer, source: String, ranges: SlotRanges) {
        self.tell_cluster(
            open,
            FromImport::Begin {
                name: open.name.clone(),
                slots: Arc::clone(&open.slots),
                source: source.clone(),
            },
        )
        .await;
        self.env.until(|| open.replicas.get().is_some() || open.failure.borrow().is_some()).await;
        if let Err(why) = open.check() {
            self.tell_cluster(open, FromImport::End).await;
            return self.env.outbox.answer(answer.with_error(&CommandError::import(why)));
        }
        let name = open.name.clone();
        tracing::info!("Importing slots {ranges} from {source}, as the job {name}");
        let mut job =
            Job::new(name.clone(), Operation::Import, ranges.clone(), State::WaitingForAck, unix_ms());
        (job.source, job.target) = (Some(source.clone()), open.target.take());
        self.env
            .node
            .migrations
            .add(job, self.env.config().number(Id::ClusterSlotMigrationLogMaxLen) as usize);

        self.clear(open).await;
        self.append(open, Step::Establish { source, name: name.clone(), ranges }).await;
        let result = self.receive(open).await;
        self.replication.list_import(&open.link, false);
        let is_source_lost =
            open.is_source_silent.get() || result.as_ref().is_err_and(|why| why == LINK_LOST);
        let result = match result {
            Err(why) if open.has_asked.get() => self.await_decision(open, why).await,
            result => result,
        };
        if let Err(why) = &result {
            tracing::warn!("The import {name} has failed: {why}");
            self.env.node.migrations.update(&name, |job| job.set_state(State::CleaningUp, unix_ms()));
            self.env.until(|| open.errands.get() == 0).await;
            self.discard(open, is_source_lost).await;
        }
        if result.is_ok() {
            self.doubtful_files.take();
        }
        let (has_succeeded, message) = (result.is_ok(), result.err().unwrap_or_default());
        self.append(open, Step::Finish { name: name.clone(), has_succeeded, message: message.clone() }).await;
        self.tell_cluster(open, FromImport::End).await;
        let state = match () {
            () if has_succeeded => State::Success,
            () if message == CANCELLED => State::Cancelled,
            () => State::Failed,
        };
        self.env.node.migrations.update(&name, |job| {
            job.set_state(state, unix_ms());
            job.message = message;
        });
    }

    /// Waits for the cluster's last word on an import whose link has ended for this reason. A source that is lost may have
    /// given the slots away, and left no other copy. Any other reason, also a later one, withdraws the import.
    async fn await_decision(&self, open: &Open, mut why: String) -> Result<(), String> {
        let is_decided = || open.outcome.get().is_some();
        while why == LINK_LOST && !is_decided() {
            open.failure.take();
            self.tell_cluster(open, FromImport::Unanswered).await;
            self.env.until(|| is_decided() || open.failure.borrow().is_some()).await;
            why = open.check().err().filter(|_| !is_decided()).unwrap_or(why);
        }
        self.tell_cluster(open, FromImport::Withdraw).await;
        self.env.until(is_decided).await;
        open.outcome.get().expect("just awaited").map_err(|_| why)
    }

    /// Deletes the keys of an import that has failed, unless the record may have its slots. Keeps rule 4.
    async fn discard(&self, open: &Open, is_source_lost: bool) {
        match open.outcome.get() {
            Some(Err(ImportError::Undecided)) => return,
            _ if !open.has_keys.get() => {}
            Some(Err(ImportError::SourceFailed)) => {
                while self.may_write(open).await && !self.save(open).await {
                    self.env.cx.sleep(SAVE_AGAIN).await;
                }
            }
            _ if is_source_lost && self.may_write(open).await => self.save_in_doubt(open).await,
            _ => {}
        }
        self.clear(open).await;
    }

    /// Saves the keys of a source that most likely has them still. So neither a full disk may keep its next migration from
    /// beginning, nor may a link that breaks each time fill the disk.
    async fn save_in_doubt(&self, open: &Open) {
        let (files, last_ms) = self.doubtful_files.get();
        let files = if unix_ms().saturating_sub(last_ms) < DOUBTS_LAST_MS { files } else { 0 };
        let is_saved = files < MOST_DOUBTFUL_FILES && self.save(open).await;
        self.doubtful_files.set((files + u32::from(is_saved), unix_ms()));
        if !is_saved {
            tracing::warn!(
                "The keys of the import {} are deleted without a file. Its source had all of them",
                open.name
            );
        }
    }

    /// Writes the keys of the slots to a file of stray keys. Returns whether that is on the disk.
    async fn save(&self, open: &Open) -> bool {
        let (slots, are_saved) = (Box::new(SlotSet::clone(&open.slots)), Rc::new(Cell::new(None)));
        self.env.operations.push(operations::Operation::SaveImport(slots, Rc::clone(&are_saved)));
        self.env.until(|| are_saved.get().is_some()).await;
        are_saved.get() == Some(true)
    }

    /// Deletes the keys of the slots, and waits until the stream has that.
    async fn clear(&self, open: &Open) {
        if self.may_write(open).await {
            let highest = self.cores.drop_slots(Arc::clone(&open.slots)).await;
            self.env.until(|| self.log.stream().has_passed(highest)).await;
        }
    }

    async fn append(&self, open: &Open, step: Step) {
        if self.may_write(open).await {
            self.log.append_import(&step);
        }
    }

    /// Waits while the stream is held for a failover. Returns whether this node is a primary then (rule 3).
    async fn may_write(&self, open: &Open) -> bool {
        self.env.until(|| !self.log.is_held()).await;
        !open.is_demoted.get() && !self.replication.is_replica()
    }

    async fn tell_cluster(&self, open: &Open, message: FromImport) {
        let bus = self.env.bus.as_ref().expect("only a node of a cluster imports slots");
        drop(bus.push(ToBus::Import(open.number, message)).await);
    }
}
