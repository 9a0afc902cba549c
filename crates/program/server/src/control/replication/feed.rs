//! Feeds the replicas: accepts their connections, sends them the stream, and closes the connections of slow ones.
//!
//! ```text
//!     the client's core --socket--> replica_arrives --+CONTINUE--------------------> the stream
//!                                                   '--waits--> full_sync.rs ------^
//! ```
//!
//! Each replica has a task that writes and one that reads. The writer first sends the items of the replica's queue
//! (replies, the snapshot), and then the stream. It reads the stream from the history, which all replicas share.
//! For a Redis or Valkey replica, both go through a filter (`foreign.rs`).

use super::{Downstream, Replication};
use crate::control::hub::operations::Operation;
use crate::control::hub::outbox::{Answer, Client};
use crate::control::log::Feed;
use crate::control::snapshot::Item;
use crate::control::stream::{Outlet, ReadHalf, Stream, WriteHalf};
use crate::messages::ToHub;
use apply::foreign::{Admission, Filter, Lack};
use commands::revocation::is_revoked;
use config::Id;
use futures_lite::{AsyncReadExt, AsyncWriteExt};
use node::FromControl;
use node::SNAPSHOT_AHEAD;
use replication::{Feeder, FullSyncNeeded, Hold, Intake, OutputLimit, PING, ReplicaFacts, ReplicaStage};
use resp::{Args, write_command};
use runtime::control::Task;
use state::clients::Session;
use state::error::CommandError;
use state::replication::{LinkClient, Traffic};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

/// Most bytes of the stream that are sent at once.
const PIECE: usize = 256 << 10;

/// Returns how many bytes may wait for a replica, or for the target of a migration, before the others are compressed.
pub fn uncompressed_lag(config: &config::Config) -> Option<u64> {
    if config.compress_everything() { Some(0) } else { config.value_compression().then_some(8 << 20) }
}

/// What a replica has asked for, while its core hands over the connection.
#[derive(Debug)]
pub struct Attach {
    pub(super) facts: Arc<ReplicaFacts>,
    pub(super) client: LinkClient,
    /// The id of the replica's history and the first offset that it lacks. `None` if the replica speaks the old
    /// protocol (SYNC).
    known: Option<(Vec<u8>, i64)>,
}

/// A replica of this node.
pub struct Replica {
    pub feeder: Feeder,
    pub intake: Intake,
    peer: SocketAddr,
    /// The connection as CLIENT LIST shows it.
    pub client: LinkClient,
    /// The items that have to be sent before the stream.
    queue: VecDeque<Item>,
    /// How many bytes of the queue count for the output limit.
    queued: u64,
    /// When the writer began to wait for the socket, unix milliseconds.
    writing_since_ms: Option<u64>,
    /// When the replica connected, unix milliseconds.
    pub since_ms: u64,
    /// With sync commit, the round trip to the in-sync set for which its snapshot waits, or 0.
    pub round: u64,
    /// Whether the replica comes back to a shard that has had a failover, so that its snapshot does not wait for further replicas.
    pub has_returned: bool,
    /// Whether the replica's snapshot is being written to a file.
    pub awaits_file: bool,
    /// Whether the history has got a new id that the replica does not know. Such a replica gets nothing more, and has
    /// to connect again.
    pub is_outdated: bool,
    /// Checks what a Redis or Valkey replica is sent.
    pub filter: Option<Filter>,
    /// The way by which cores send the stream, at the log's desk. They pass no filter.
    outlet: Option<Arc<Outlet>>,
    /// The tasks that read and write. They end when the replica is dropped.
    tasks: Vec<Task<()>>,
}

impl Replica {
    /// Returns the address at which clients find the replica.
    pub fn address(&self) -> String {
        self.feeder.facts().address.clone().unwrap_or_else(|| self.peer.ip().to_canonical().to_string())
    }

    /// Returns the replica's address and port for the log.
    pub fn name(&self) -> String {
        let port = match self.feeder.facts().port {
            0 => "<unknown-replica-port>".to_string(),
            port => port.to_string(),
        };
        format!("{}:{port}", self.address())
    }

    /// Returns the replica's state as INFO shows it.
    pub fn state(&self) -> &'static str {
        match self.feeder.stage() {
            ReplicaStage::Waiting => "wait_bgsave",
            ReplicaStage::Snapshot if self.queue.iter().any(|item| matches!(item, Item::File(_))) => {
                "send_bulk"
            }
            ReplicaStage::Snapshot => "wait_bgsave",
            ReplicaStage::Online => "online",
        }
    }

    /// Returns how many bytes wait to be sent before the stream.
    pub fn queued(&self) -> u64 {
        self.queued
    }

    /// Queues an item, to be sent before the stream.
    pub fn queue(&mut self, item: Item) {
        self.queued += item.counted();
        self.queue.push_back(item);
    }
}

/// The next step of a writer.
enum Next {
    Item(Item),
    Stream,
    /// The last piece of the stream, which may be empty. The replica lacks something for the byte at this offset.
    Stop(Lack, u64),
    Nothing,
    End,
}

impl Downstream {
    /// Returns the replicas that get the stream.
    pub fn online(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.values().filter(|replica| replica.feeder.stage() == ReplicaStage::Online)
    }
}

impl Replication {
    /// Runs PSYNC or SYNC. The client gets `answer` only if it is refused.
    pub fn attach(&self, answer: Answer, session: Session, known: Option<(Vec<u8>, i64)>, takes_over: bool) {
        // The last snapshot of a node that stops may lack the last writes of its primary.
        if self.downstream.borrow().refuses_replicas || takes_over && self.env.node.stop.is_set() {
            return self.env.outbox.answer(answer.with_error(&CommandError::no_sync_in_failover()));
        }
        if !self.may_feed(session.replica.as_ref().is_some_and(|facts| facts.copy.is_some())) {
            return self.env.outbox.answer(answer.with_error(&CommandError::no_sync_without_term()));
        }
        let command = if known.is_some() { "psync" } else { "sync" };
        let client = LinkClient::of(&session, command, runtime::clock::unix_ms());
        let mut attach = Attach { facts: session.replica.unwrap_or_default(), client, known };
        match self.admit(&attach) {
            _ if takes_over => {}
            Admission::Free => {}
            Admission::Refused(lack) => {
                return self.env.outbox.answer(answer.with_error(&CommandError::no_sync_while_lacking(lack)));
            }
            Admission::FullSync => attach.known.iter_mut().for_each(|known| *known = (b"?".to_vec(), -1)),
        }
        match takes_over {
            true => self.env.operations.push(Operation::TakeOver(answer.client, attach)),
            false => self.fetch_connection(answer.client, attach),
        }
    }

    /// Has a core hand over the connection of a replica.
    pub(super) fn fetch_connection(&self, client: Client, attach: Attach) {
        self.downstream.borrow_mut().arriving.insert(client, attach);
        // The lease of a primary has to begin before its first replica has data.
        self.tell_cluster_in_order();
        self.env.outbox.send(client.0, FromControl::HandOver(client.1));
    }

    /// Has the replicas get what the stream has got.
    pub fn send_stream(&self) {
        self.trim();
        self.review_throttle();
        self.wake_writers();
    }

    /// Lets the writers of the replicas look for something to send.
    pub fn wake_writers(&self) {
        self.to_send.notify();
    }

    /// Returns whether this node is a primary whose replicas have been sent everything, and for which no client waits.
    pub fn may_lend(&self) -> bool {
        let (down, history) = (self.downstream.borrow(), self.log.history());
        let is_fed = |replica: &Replica| {
            let is_writing = replica.writing_since_ms.is_some() || !replica.queue.is_empty();
            replica.feeder.is_fed(&history) && replica.outlet.is_some() && !is_writing && !replica.is_outdated
        };
        !self.is_replica() && down.waits.is_empty() && down.replicas.values().all(is_fed)
    }

    /// Adds a feed for each replica, after [`Replication::may_lend`].
    pub fn lend_feeds(&self, feeds: &mut Vec<Feed>) {
        feeds.extend(self.downstream.borrow().replicas.iter().filter_map(|(&id, replica)| {
            Some(Feed { id, next: replica.feeder.needs()?, outlet: replica.outlet.clone()? })
        }));
    }

    /// Notes what the cores have sent.
    pub fn take_feeds(&self, feeds: impl Iterator<Item = Feed>) {
        let replicas = &mut self.downstream.borrow_mut().replicas;
        for Feed { id, next, .. } in feeds {
            let feeder = &mut replicas.get_mut(&id).expect("no task has run during the loan").feeder;
            let sent = feeder.needs().map_or(0, |before| next - before);
            feeder.sent(sent as usize);
            self.env.node.hub_counters.sent.add(sent);
        }
    }

    /// Returns how many bytes of the stream wait for the replica that is furthest behind.
    pub fn most_unsent(&self) -> u64 {
        let (down, history) = (self.downstream.borrow(), self.log.history());
        down.replicas.values().map(|replica| replica.feeder.pending(&history)).max().unwrap_or(0)
    }

    /// Appends a command to the stream for DEBUG REPLICATE, if this node is a primary whose stream may grow.
    pub fn replicate(&self, command: Args<'_>) {
        if !self.has_primary() && self.may_append() {
            let mut bytes = Vec::new();
            write_command(&mut bytes, command.iter());
            self.log.append_unstored(&bytes);
            self.wake_writers();
        }
    }

    /// Returns whether this node may add commands of its own to the stream. That of a replica is its primary's.
    fn may_append(&self) -> bool {
        self.log.is_kept() && self.log.stream().hold == Hold::No
    }

    /// Removes the part of the history that no replica needs and that is more than the backlog has to hold. Compresses what waits for long.
    fn trim(&self) {
        let needed =
            self.downstream.borrow().replicas.values().filter_map(|replica| replica.feeder.needs()).min();
        self.log.trim(needed.unwrap_or(u64::MAX));
        if let Some(beyond) = uncompressed_lag(&self.env.config()) {
            self.log.compress_some(beyond);
        }
    }

    /// Takes the connection of a replica from its core. If the history has what the replica lacks, continues with the
    /// stream. Otherwise the replica waits for a snapshot.
    pub fn replica_arrives(
        self: &Rc<Self>,
        client: Client,
        stream: std::io::Result<Stream>,
        received: Vec<u8>,
    ) {
        let Some(attach) = self.downstream.borrow_mut().arriving.remove(&client) else { return };
        let stream = match stream {
            Ok(stream) => stream,
            Err(error) => return tracing::warn!("A replica's connection cannot be used: {error}"),
        };
        if is_revoked(&attach.client, self.env.config().users()) {
            return tracing::warn!("A replica was turned away: {}", super::REVOKED);
        }
        let now_ms = runtime::clock::unix_ms();
        let id = self.env.new_number();
        let Attach { facts, client, known } = attach;
        let mut feeder = Feeder::new(facts, known.is_none(), now_ms);
        if let Err(misuse) = feeder.handle_bytes(&received, now_ms) {
            return tracing::warn!("A replica was turned away: {misuse}");
        }
        let (term, round) = match &feeder.facts().copy {
            copy if !self.may_feed(copy.is_some()) => return,
            Some(copy) => (self.link_copy(id, copy), 0),
            None => (None, self.ask_round_for_snapshot()),
        };
        let has_data = known.as_ref().is_some_and(|(id, _)| id != b"?");
        let has_returned = self.env.config().cluster_enabled()
            && self.log.history().former().is_some()
            && (has_data || !self.has_replicas());
        let filter = feeder.facts().is_foreign_server().then(Filter::default);
        let mut replica = Replica {
            feeder,
            intake: Intake::default(),
            peer: stream.peer_addr(),
            client,
            queue: VecDeque::new(),
            queued: 0,
            writing_since_ms: None,
            since_ms: now_ms,
            round,
            has_returned,
            awaits_file: false,
            is_outdated: false,
            outlet: stream.outlet().filter(|_| filter.is_none()).map(Arc::new),
            filter,
            tasks: Vec::new(),
        };
        term.into_iter().for_each(|term| replica.queue(Item::text(term.line())));
        tracing::info!("Replica {} asks for synchronization", replica.name());
        let (mut down, history) = (self.downstream.borrow_mut(), self.log.history());
        down.has_unknown_id = false;
        let wanted =
            known.ok_or(FullSyncNeeded::Asked).and_then(|(id, from)| history.can_continue(&id, from));
        match wanted {
            Ok(from) => {
                self.env.node.hub_counters.partial_syncs.add(1);
                let reply = match replica.feeder.facts().psync2 {
                    true => format!("+CONTINUE {}\r\n", history.id()),
                    false => "+CONTINUE\r\n".to_string(),
                };
                replica.queue(Item::text(reply));
                replica.feeder.go_online(from, false, now_ms);
                tracing::info!(
                    "Partial resynchronization request from {} accepted. Sending {} bytes of backlog starting from \
                     offset {from}.",
                    replica.name(),
                    history.offset() + 1 - from
                );
            }
            Err(why) => {
                self.env.node.hub_counters.full_syncs.add(1);
                self.env.node.hub_counters.refused_partial_syncs.add(u64::from(why != FullSyncNeeded::Asked));
                tracing::info!("Replica {} gets a full sync: {why}", replica.name());
            }
        }
        if down.replicas.is_empty() {
            // The first replica gets its first ping after a whole period.
            down.timers.pinged_ms = now_ms;
        }
        down.replicas.insert(id, replica);
        drop((down, history));
        // The tasks begin at once and look for the replica, so it is in the map already.
        let tasks = self.serve(id, stream);
        if let Some(replica) = self.downstream.borrow_mut().replicas.get_mut(&id) {
            replica.tasks = tasks;
        }
        // CLIENT LIST and CLIENT KILL know the link from here on.
        self.cores.tell();
        self.snapshots.consider();
    }

    /// Starts the tasks that read and write on a replica's connection.
    fn serve(self: &Rc<Self>, id: u64, stream: Stream) -> Vec<Task<()>> {
        let (reader, writer) = stream.split();
        let (reading, writing) = (Rc::clone(self), Rc::clone(self));
        let ended = move |this: &Replication, why: String| {
            let events = this.events.clone();
            async move { drop(events.push(ToHub::ReplicaEnded(id, why)).await) }
        };
        let reader = async move {
            let why = reading.read_from(id, reader).await;
            ended(&reading, why).await;
        };
        let writer = async move {
            let why = writing.write_to(id, writer).await;
            ended(&writing, why).await;
        };
        vec![self.env.cx.spawn(reader), self.env.cx.spawn(writer)]
    }

    /// Handles what a replica sends, until the connection ends. Returns why it ended.
    async fn read_from(&self, id: u64, mut reader: ReadHalf) -> String {
        let mut buffer = vec![0; 4096];
        loop {
            match reader.read(&mut buffer).await {
                Ok(0) => return "it has closed the connection".to_string(),
                Err(error) => return error.to_string(),
                Ok(length) => {
                    let now_ms = runtime::clock::unix_ms();
                    let said = match self.downstream.borrow_mut().replicas.get_mut(&id) {
                        Some(replica) => replica.feeder.handle_bytes(&buffer[..length], now_ms),
                        None => return "it is gone".to_string(),
                    };
                    if let Err(misuse) = said {
                        return misuse.to_string();
                    }
                    self.take_held(id);
                    // The writer or clients may have waited for this acknowledgement.
                    self.wake_writers();
                    self.answer_finished_waits();
                    self.env.changed.notify();
                }
            }
        }
    }

    /// Sends a replica its queue and the stream, until the connection ends. Returns why it ended.
    async fn write_to(&self, id: u64, mut writer: WriteHalf) -> String {
        self.learn_abilities(id).await;
        let mut stream = Vec::new();
        loop {
            let next = self.next_for(id, &mut stream);
            let length = match &next {
                Next::Item(item) => item.size(),
                _ => stream.len() as u64,
            };
            let written = match next {
                Next::Nothing => {
                    self.to_send.changed().await;
                    continue;
                }
                Next::End => return "it got the snapshot that it asked for".to_string(),
                Next::Stop(lack, offset) => {
                    self.stop_replica(id, lack, offset);
                    // The link ends in any case.
                    let _ = writer.write_all(&stream).await;
                    return format!("it lacks {lack}");
                }
                Next::Stream => writer.write_all(&stream).await,
                Next::Item(item) => item.write(&self.env.cx, &mut writer).await,
            };
            if let Err(error) = written {
                return error.to_string();
            }
            self.env.node.hub_counters.sent.add(length);
        }
    }

    /// Returns the next step of a replica's writer. A piece of the stream is copied into `stream`.
    fn next_for(&self, id: u64, stream: &mut Vec<u8>) -> Next {
        let (mut down, history) = (self.downstream.borrow_mut(), self.log.history());
        let Downstream { replicas, stops, .. } = &mut *down;
        let Some(replica) = replicas.get_mut(&id) else { return Next::End };
        let now_ms = runtime::clock::unix_ms();
        replica.writing_since_ms = None;
        if replica.is_outdated {
            return Next::Nothing;
        }
        stream.clear();
        let is_in_snapshot = replica.feeder.stage() == ReplicaStage::Snapshot;
        if let Some(Err(lack)) =
            replica.filter.as_ref().filter(|_| is_in_snapshot).map(Filter::check_snapshot)
        {
            return Next::Stop(lack, history.offset());
        }
        while let Some(item) = replica.queue.pop_front() {
            replica.queued -= item.counted();
            if let Item::SnapshotEnds { marked } = item {
                if replica.feeder.facts().snapshot_only {
                    return Next::End;
                }
                replica.feeder.end_snapshot(marked, now_ms);
                replica.foreign_name().into_iter().for_each(|name| stops.handle_synced(&name));
                tracing::info!("Synchronization with replica {} succeeded", replica.name());
                continue;
            }
            replica.writing_since_ms = Some(now_ms);
            return Next::Item(item);
        }
        let first = replica.feeder.needs().unwrap_or(0);
        loop {
            let more = replica.feeder.to_send(&history);
            let more = &more[..more.len().min(PIECE - stream.len())];
            if more.is_empty() {
                break;
            }
            stream.extend_from_slice(more);
            let length = more.len();
            replica.feeder.sent(length);
        }
        if stream.is_empty() {
            return Next::Nothing;
        }
        replica.writing_since_ms = Some(now_ms);
        match replica.filter.as_mut().map(|filter| filter.check_stream(stream)) {
            Some(Err(lack)) => Next::Stop(lack, first + stream.len() as u64),
            _ => Next::Stream,
        }
    }

    /// Removes a replica, because its connection has ended or has to end.
    pub fn replica_ended(&self, id: u64, why: &str) {
        let Some(replica) = self.downstream.borrow_mut().replicas.remove(&id) else { return };
        tracing::info!("Connection with replica {} lost: {why}", replica.name());
        // The parts of a snapshot in its queue count as sent when they are dropped.
        drop(replica);
        self.log.change_copies(|copies| copies.handle_link_lost(id, runtime::clock::boot_us()));
        if !self.has_replicas() {
            self.downstream.borrow_mut().timers.alone_since_ms = runtime::clock::unix_ms();
        }
        self.trim();
        self.snapshots.leave(id);
        self.answer_finished_waits();
    }

    /// Ends the connections of all replicas. They connect again, and so learn what has changed.
    pub(super) fn disconnect_replicas(&self, why: &str) {
        let all: Vec<u64> = self.downstream.borrow().replicas.keys().copied().collect();
        all.into_iter().for_each(|id| self.replica_ended(id, why));
    }

    /// Checks the links, and sends pings. Ends the history if there have been no replicas for `repl-backlog-ttl`.
    pub fn handle_tick(self: &Rc<Self>) {
        let (config, counters, now_ms) =
            (self.env.config(), &self.env.node.hub_counters, runtime::clock::unix_ms());
        let carried = Traffic { received: counters.received.get(), sent: counters.sent.get() };
        let second = self.downstream.borrow_mut().timers.poll_second(carried, now_ms);
        let ended = self.check_replicas(second, now_ms);
        self.tick_stops();
        let mut down = self.downstream.borrow_mut();
        let (is_alone, ping_ms) =
            (down.replicas.is_empty(), config.number(Id::ReplPingReplicaPeriod) as u64 * 1000);
        if self.may_append() && !is_alone && down.timers.poll_ping(ping_ms, now_ms) {
            self.log.append_unstored(PING);
            self.log.store_offset();
        }
        let is_expired =
            down.timers.is_backlog_expired(config.number(Id::ReplBacklogTtl) as u64 * 1000, now_ms);
        drop(down);
        self.send_stream();
        ended.into_iter().for_each(|(id, why)| self.replica_ended(id, why));
        self.snapshots.consider();
        self.check_primary(second);
        self.handle_sync_tick();
        if second && is_alone && is_expired && self.log.has_backlog() && !self.has_primary() {
            self.env.operations.push(Operation::Forget);
        }
    }

    /// Returns `client-output-buffer-limit replica`.
    pub(super) fn output_limit(&self) -> OutputLimit {
        let limit = self.env.config().client_output_buffer_limit().replica;
        let soft_ms = u64::from(limit.soft_seconds) * 1000;
        OutputLimit { hard: limit.hard_bytes, soft: limit.soft_bytes, soft_ms }
    }

    /// Returns the replicas that are silent or too slow, with the reason. Keeps waiting ones alive, once a `second`.
    fn check_replicas(&self, second: bool, now_ms: u64) -> Vec<(u64, &'static str)> {
        let config = self.env.config();
        let timeout_ms = config.number(Id::ReplTimeout) as u64 * 1000;
        let limit = self.output_limit();
        let ahead = u64::from(self.env.outbox.cores()) * SNAPSHOT_AHEAD as u64;
        let (confirmed, patience_ms) =
            (self.confirmed_round(), config.cluster_node_timeout().saturating_mul(2));
        let mut ended = Vec::new();
        let (replicas, history) = (&mut self.downstream.borrow_mut().replicas, &self.log.history());
        for (&id, replica) in replicas.iter_mut() {
            let stuck = |since: u64| now_ms.saturating_sub(since) > timeout_ms;
            // The cores send up to `ahead` bytes of a snapshot before the replica takes them. Only writes can add more.
            let (feeder, queued) = (&mut replica.feeder, replica.queued.saturating_sub(ahead));
            if feeder.is_overdue(now_ms, timeout_ms) || replica.writing_since_ms.is_some_and(stuck) {
                ended.push((id, "it was silent for longer than repl-timeout"));
            } else if feeder.stage() == ReplicaStage::Waiting
                && replica.round > confirmed
                && now_ms.saturating_sub(replica.since_ms) > patience_ms
            {
                ended.push((id, "the in-sync set has not confirmed that this node still leads"));
            } else if feeder.is_too_slow(history, queued, limit, now_ms) {
                self.env.node.hub_counters.closed_replicas.add(1);
                ended.push((id, "it is too slow: its output reached client-output-buffer-limit"));
            } else if second
                && (feeder.stage() == ReplicaStage::Waiting || replica.awaits_file)
                && replica.queue.is_empty()
            {
                // A line feed keeps the connection while the replica waits.
                replica.queue(Item::text("\n".to_string()));
            }
        }
        let is_urgent = replicas.values().any(|replica| replica.feeder.is_snapshot_urgent(history, limit));
        if !self.env.lines.set_snapshot_urgent(is_urgent) && is_urgent {
            tracing::info!(
                "The writes behind a replica's snapshot approach client-output-buffer-limit: the snapshot gets more \
                 processor time, and clients may wait longer"
            );
        }
        ended
    }
}
