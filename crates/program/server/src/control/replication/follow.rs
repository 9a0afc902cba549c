//! Follows a primary: keeps the link, and gives the stream to the cores.
//!
//! ```text
//!     connect --> greet --+FULLRESYNC--> replace all keys (replace.rs) --.
//!        ^                '+CONTINUE-----------------------------------> stream
//!        '-------- the link is lost, or nothing came for repl-timeout -----'
//!
//!     stream --> Applier --windows--> cores;  applied bytes --> this node's history --> its replicas
//! ```
//!
//! 1. This node's history has the applied bytes exactly as they came, so its replicas have the offsets of the primary.
//! 2. Before the next link begins, or the role changes, the cores have done everything that came by the last one
//!    ([`Replication::drain_received`]).
//! 3. While the cores or the AOF are far behind, the link is not read. The stream then waits at the primary, within its limit.

use super::Replication;
use super::replace::Payload;
use crate::control::dial::{Dialer, address_of};
use crate::control::stream::WriteHalf;
use apply::applier::{Applier, Step};
use config::{Config, Id};
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use node::Ran;
use peer_client::{Purpose, login_of_node};
use replication::{Event, Greeting, Link, LinkError, ReplicationId, acknowledgement};
use runtime::mailbox::{Notify, Receiver, mailbox};
use state::replication::LinkState;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

/// How long one try to connect may take. Without this limit, the kernel would repeat its tries less and less often
/// while a network is cut. A replica that comes late may find that a primary without data has taken new writes.
const CONNECTING: Duration = Duration::from_secs(5);
/// The pause before the next try to connect.
const RETRY: Duration = Duration::from_secs(1);
/// The same if a successor does not lead yet. It will soon, and its writes wait for this replica.
const RETRY_SOON: Duration = Duration::from_millis(100);
/// The longest pause after data that this node cannot use, seconds. Each try costs the primary a snapshot.
const LONGEST_PAUSE_S: u64 = 300;
/// Bytes read from the link at once.
const READ: usize = 256 << 10;
/// Bytes of the stream that may wait to be applied. While there are more, the link is not read.
const BEHIND: usize = 16 << 20;
/// Messages to the primary that may wait for the socket. A primary that does not read them is about to time out.
const UNSENT: usize = 64;

/// Why a link ended.
pub enum End {
    /// The link is lost, or the primary asks this node to come back later.
    Link(String),
    /// This node cannot use the primary's data. It will hardly be better after a second.
    Data(String),
}

impl From<String> for End {
    fn from(why: String) -> End {
        End::Link(why)
    }
}

impl Replication {
    /// Keeps a link to the primary until the task is dropped.
    pub(super) async fn keep_link(self: Rc<Self>) {
        // The caller stores the task first.
        self.env.cx.yield_now().await;
        loop {
            self.wait_while_halted().await;
            self.prepare_sync_link().await;
            let end = match self.link().await {
                Ok(never) => match never {},
                Err(end) => end,
            };
            self.drain_received().await;
            let was_up = self.with_primary(|primary| {
                primary.outgoing = None;
                primary.note_link_lost()
            });
            self.cores.tell();
            // The election after a crash waits for this.
            self.tell_cluster();
            match end {
                End::Link(why) => {
                    tracing::warn!("Connection with master lost: {why}");
                    if !was_up {
                        let is_soon = self.with_primary(|primary| std::mem::take(&mut primary.retries_soon));
                        self.env.cx.sleep(if is_soon { RETRY_SOON } else { RETRY }).await;
                    }
                }
                End::Data(why) => self.pause_after_useless_data(&why).await,
            }
        }
    }

    /// Logs an error, because an operator has to solve the problem, and waits before the next try. Each pause is longer
    /// than the last one.
    async fn pause_after_useless_data(&self, why: &str) {
        let tries = self.with_primary(|primary| {
            primary.useless += 1;
            primary.useless
        });
        let pause_s = 1u64.checked_shl(tries).unwrap_or(u64::MAX).min(LONGEST_PAUSE_S);
        let kept = match self.loading.has_whole_data() {
            true => "The data that was here is kept.",
            false => "This replica has no data.",
        };
        tracing::error!("Synchronization failed: {why}. {kept} The next try is in {pause_s} seconds.");
        self.env.cx.sleep(Duration::from_secs(pause_s)).await;
    }

    /// Connects to the primary and handles what comes, until the link ends. Returns why it ended.
    async fn link(self: &Rc<Self>) -> Result<std::convert::Infallible, End> {
        let config = self.env.config();
        self.env.node.hub_counters.sync_attempts.add(1);
        let (host, port) = self.with_primary(|primary| {
            primary.attempts += 1;
            primary.link = LinkState::Connecting;
            primary.heard_ms = runtime::clock::unix_ms();
            (primary.host.clone(), primary.port)
        });
        tracing::info!("Connecting to MASTER {host}:{port}");
        let timeout = Duration::from_secs(config.number(Id::ReplTimeout) as u64).min(CONNECTING);
        let dialer = Dialer::new(Purpose::Replication, &self.env.cx, &config, &self.env.tls);
        let address = address_of(&host, port).await.map_err(|error| error.to_string())?;
        let stream = dialer.connect(&host, address, timeout).await.map_err(|error| error.to_string())?;
        self.note_connected(&stream);
        let (mut reader, writer) = stream.split();
        let (outgoing, outbox) = mailbox(UNSENT, Notify::Task);
        let _writer = self.env.cx.spawn(write(writer, outbox));
        let mut link = Link::new(self.greeting(&config));
        self.with_primary(|primary| {
            primary.link = LinkState::Handshake;
            primary.outgoing = Some(outgoing.clone());
        });
        let (mut buffer, mut payload) = (vec![0; READ], None);
        loop {
            let output = link.take_output();
            if !output.is_empty() {
                let _ = outgoing.push(output).await;
            }
            let length = reader.read(&mut buffer).await.map_err(|error| error.to_string())?;
            if length == 0 {
                return Err(End::Link("it has closed the connection".to_string()));
            }
            self.with_primary(|primary| primary.heard_ms = runtime::clock::unix_ms());
            self.env.node.hub_counters.received.add(length as u64);
            let mut input = &buffer[..length];
            while let Some(event) = link.next(&mut input).map_err(|error| self.refused(&error))? {
                self.handle_event(event, &mut payload).await?;
            }
            // PSYNC is sent only after this, when all replies of the greeting are read.
            self.with_primary(|primary| primary.product = link.product());
        }
    }

    /// Handles an event of the link. `payload` has the snapshot while it is being received. Fails if the link has to
    /// end.
    async fn handle_event(
        self: &Rc<Self>,
        event: Event<'_>,
        payload: &mut Option<Payload>,
    ) -> Result<(), End> {
        if let Event::Continue(_) | Event::FullSync(..) = event {
            self.check_term()?;
        }
        match event {
            Event::Term(term) => self.await_term(term).await,
            Event::Refused { what, reply } => {
                tracing::info!("(Non critical) Master does not understand {what}: {reply}");
            }
            Event::Continue(id) => self.continue_stream(id)?,
            Event::FullSync(id, offset) => {
                tracing::info!("Full resync from master: {id}:{offset}");
                self.with_primary(|primary| (primary.link, primary.snapshot) = (LinkState::Sync, (None, 0)));
                self.upstream.borrow_mut().standing.is_old_copy |= id != self.log.history().id();
                self.upstream.borrow_mut().standing.offered = Some((id, offset));
                *payload = Some(self.begin_payload(id, offset).await?);
            }
            Event::Payload(length) => self.with_primary(|primary| primary.snapshot.0 = length),
            Event::Snapshot(bytes) => {
                let Some(open) = payload.take() else { return Ok(()) };
                *payload = Some(self.receive_payload(open, bytes).await?);
            }
            Event::SnapshotEnds => {
                let Some(last) = payload.take() else { return Ok(()) };
                let whole = self.save_block(last).await?;
                self.replace_keys(whole).await?;
            }
            Event::Stream(bytes) => self.apply(bytes).await?,
        }
        Ok(())
    }

    /// Returns the text of an error that ends the link. If the error is a refusal to take over, records that, so that
    /// the other node is not asked again.
    fn refused(&self, error: &LinkError) -> String {
        self.with_primary(|primary| {
            let is_answer =
                matches!(error, LinkError::Psync(_) | LinkError::Later(_) | LinkError::Unexpected(_));
            primary.has_refused |= primary.takes_over && is_answer;
            primary.retries_soon = matches!(error, LinkError::Later(_)) && primary.sync.copy.is_some();
        });
        error.to_string()
    }

    /// Returns what this node tells the primary at the start of a link.
    fn greeting(&self, config: &Config) -> Greeting {
        let history = self.log.history();
        let port = match config.number(Id::ReplicaAnnouncePort) {
            0 if config.tls_replication() && config.tls_port() != 0 => config.tls_port(),
            0 => config.port(),
            port => port as u16,
        };
        Greeting {
            login: login_of_node(config),
            port,
            address: config.text(Id::ReplicaAnnounceIp).filter(|text| !text.is_empty()).map(<[u8]>::to_vec),
            known: history.backlog().map(|_| (history.id(), history.offset() + 1)),
            failover: self.with_primary(|primary| primary.takes_over),
            primary_id: self.with_primary(|primary| primary.id.clone()),
            copy: self.with_primary(|primary| primary.sync.copy.clone()),
        }
    }

    /// Continues the stream where this node's history ends, because the primary has accepted a partial synchronisation.
    /// The history may have got another id. Fails if this node has no history.
    fn continue_stream(&self, id: Option<ReplicationId>) -> Result<(), String> {
        if !self.log.has_backlog() {
            return Err("it continues what we have not begun".to_string());
        }
        let own = self.log.history().id();
        let id = id.unwrap_or(own);
        self.log.continue_history(id);
        self.upstream.borrow_mut().standing.is_old_copy = false;
        tracing::info!("MASTER <-> REPLICA sync: Master accepted a Partial Resynchronization.");
        if id != own {
            tracing::info!("Master replication ID changed to {id}");
            self.disconnect_replicas("the replication ID has changed");
        }
        self.begin_stream();
        Ok(())
    }

    /// Begins to apply the stream: from here on, the link brings nothing else.
    pub(super) fn begin_stream(&self) {
        let applier = Applier::new(self.loading.replay_rules(), self.log.offset(), self.upstream.borrow().db);
        let applier =
            applier.with_renames(self.env.config().renames()).with_active_cores(&self.env.node.active_cores);
        self.with_primary(|primary| {
            (primary.applier, primary.counted) = (Some(applier.with_product(primary.product)), (0, 0));
            (primary.link, primary.up_since_ms) = (LinkState::Connected, runtime::clock::unix_ms());
            let down_ms =
                primary.down_since_ms.map_or(0, |since_ms| primary.up_since_ms.saturating_sub(since_ms));
            self.env.node.hub_counters.link_down_ms.add(down_ms);
            (primary.down_since_ms, primary.takes_over, primary.useless) = (None, false, 0);
        });
        self.acknowledge();
        self.cores.tell();
        // The next tick may be too late: if the primary fails before, the cluster has to know that this replica has its
        // data.
        self.tell_cluster_in_order();
    }

    /// Gives bytes of the stream to the cores, and waits while too many of them are not applied or not in the AOF. Fails if the bytes are
    /// not a valid stream.
    async fn apply(self: &Rc<Self>, bytes: &[u8]) -> Result<(), String> {
        // A snapshot for a replica of this node needs all cores at one offset.
        self.env.until(|| !self.upstream.borrow().is_paused).await;
        let result = self.with_primary(|primary| {
            let applier = primary.applier.as_mut()?;
            primary.unapplied.extend(bytes);
            Some(applier.handle_bytes(bytes))
        });
        if let Some(Err(error)) = result {
            return Err(format!("its stream is wrong: {error}"));
        }
        self.advance_applier();
        self.env
            .until(|| {
                !self.applier_is(|applier| {
                    applier.buffered() >= self.env.node.scale.of(BEHIND) && !applier.is_idle()
                })
            })
            .await;
        self.env.until(|| !self.storage.holds_streams()).await;
        Ok(())
    }

    /// Handles the message that a core has run commands of the stream.
    pub fn handle_ran(self: &Rc<Self>, ran: Ran) {
        let result =
            self.with_primary(|primary| primary.applier.as_mut().map(|applier| applier.handle_ran(ran)));
        if let Some(Err(error)) = result {
            self.restart_link(&format!("its stream is wrong: {error}"));
        }
        self.advance_applier();
    }

    /// Sends the applier's errands to the cores, and moves applied bytes into this node's history.
    fn advance_applier(self: &Rc<Self>) {
        let mut wants_offset = false;
        while let Some(step) = self.with_primary(|primary| primary.applier.as_mut()?.poll_step()) {
            match step {
                Step::Run(core, errand) => self.env.outbox.run(core, Box::new(errand)),
                Step::Acknowledge(_) => wants_offset = true,
                Step::Import(import) => {
                    let is_first = !self.log.imports().are_used;
                    self.log.note_import(import.as_ref());
                    if is_first {
                        // The cores hide the keys before the first one comes.
                        self.cores.tell();
                    }
                }
                Step::SetSlot(command) => self.tell_slot_of_primary(command.args(0)),
            }
        }
        let has_more = self.take_applied();
        self.count_stream_problems();
        self.halt_if_stopped();
        if wants_offset {
            self.acknowledge();
        } else if has_more {
            self.acknowledge_held();
        }
        if has_more {
            self.tell_awaited_offset();
            self.send_stream();
            self.storage.wake_writer();
        }
    }

    /// Tells the primary up to which offset this node has applied the stream.
    fn acknowledge(&self) {
        self.send_acknowledgement(self.poll_held().map(|(held, _)| held));
    }

    /// With sync commit, acknowledges unasked whenever this node's copy holds more.
    pub fn acknowledge_held(&self) {
        if let Some((held, true)) = self.poll_held() {
            self.send_acknowledgement(Some(held));
        }
    }

    /// Acknowledges unasked if an fsync has covered more than the primary knows. Clients may wait for that in WAITAOF.
    pub fn acknowledge_fsync(&self) {
        let on_disk = self.storage.fsynced().map(|fsynced| fsynced.offset);
        if self.with_primary(|primary| primary.told_on_disk.get() != on_disk) {
            self.acknowledge();
        }
    }

    fn send_acknowledgement(&self, held: Option<u64>) {
        if let Some(primary) =
            self.upstream.borrow().primary.as_ref().filter(|p| p.link == LinkState::Connected)
        {
            let on_disk = self.storage.fsynced().map(|fsynced| fsynced.offset);
            primary.told_on_disk.set(on_disk);
            primary.tell(acknowledgement(self.log.offset(), on_disk, held));
        }
    }

    /// Checks the link to the primary at each tick. Once a `second`, sends an acknowledgement, or while the primary's keys are
    /// loaded a line feed, which keeps the connection. Ends a link that was silent for longer than `repl-timeout`.
    pub(super) fn check_primary(self: &Rc<Self>, second: bool) {
        let timeout_ms = self.env.config().number(Id::ReplTimeout) as u64 * 1000;
        let up = self.upstream.borrow();
        let Some(primary) = &up.primary else { return };
        let silent_ms = runtime::clock::unix_ms().saturating_sub(primary.heard_ms);
        let is_loading = self.loading.is_under_way() || self.storage.is_putting_aside();
        let is_read = !is_loading && !self.storage.holds_streams();
        let is_silent = primary.link != LinkState::Connect && is_read && silent_ms > timeout_ms;
        if second && is_loading {
            primary.tell(b"\n".to_vec());
        }
        drop(up);
        if second {
            self.acknowledge();
            self.with_primary(|primary| primary.shrink());
        }
        if is_silent {
            self.restart_link("it was silent for longer than repl-timeout");
        }
    }

    /// Ends the link, and begins another one after a pause.
    pub(super) fn restart_link(self: &Rc<Self>, why: &str) {
        self.restart_link_after(RETRY, why);
    }

    pub(super) fn restart_link_after(self: &Rc<Self>, pause: Duration, why: &str) {
        // A load needs no link (rule 2 of `replace.rs`).
        if !self.has_primary() || self.loading.is_under_way() {
            return;
        }
        tracing::warn!("Connection with master lost: {why}");
        let old = self.with_primary(|primary| {
            primary.outgoing = None;
            primary.note_link_lost();
            primary.task.take()
        });
        drop(old);
        let this = Rc::clone(self);
        let task = self.env.cx.spawn(async move {
            this.env.cx.sleep(pause).await;
            this.drain_received().await;
            this.keep_link().await;
        });
        self.with_primary(|primary| primary.task = Some(task));
    }

    /// Waits until the cores have done everything that came from the primary, and drops an incomplete rest. Keys of an
    /// incomplete load are deleted.
    pub(super) async fn drain_received(&self) {
        self.wait_until_applied().await;
        self.end_stream();
        self.wake_writers();
        if self.loading.is_under_way() {
            self.storage.lose_copy("the master's data was loaded in part");
            self.loading.abandon_file().await;
            self.cores.run_everywhere(&[b"FLUSHALL"]).await;
            self.loading.end();
        }
    }

    /// Does some work while all cores are at one offset of the primary's stream.
    pub async fn with_stream_paused<R>(&self, work: impl Future<Output = R>) -> R {
        let was_paused = std::mem::replace(&mut self.upstream.borrow_mut().is_paused, true);
        self.wait_until_applied().await;
        let result = work.await;
        self.upstream.borrow_mut().is_paused = was_paused;
        self.env.changed.notify();
        result
    }

    /// Waits until the cores have applied everything that they got of the primary's stream.
    async fn wait_until_applied(&self) {
        self.env.until(|| !self.applier_is(|applier| !applier.is_idle())).await;
    }

    fn applier_is(&self, is: impl FnOnce(&Applier) -> bool) -> bool {
        self.with_primary(|primary| primary.applier.as_ref().is_some_and(is))
    }
}

/// Writes the queued messages to the primary.
async fn write(mut writer: WriteHalf, mut outbox: Receiver<Vec<u8>>) {
    while let Some(bytes) = outbox.recv().await {
        if writer.write_all(&bytes).await.is_err() {
            // The task that reads notices the error, too, and ends the link.
            return;
        }
    }
}
