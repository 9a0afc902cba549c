//! The primary that this node follows: the state of its link and of its stream.

use super::Replication;
use super::sync_commit::SyncLink;
use crate::control::stream::Stream;
use apply::applier::Applier;
use replication::Product;
use runtime::control::Task;
use runtime::mailbox::Sender;
use state::replication::{LinkClient, LinkState, PrimaryFacts};
use std::cell::Cell;
use std::collections::VecDeque;

/// Bytes that [`Primary::unapplied`] keeps room for.
const UNAPPLIED_KEPT: usize = 2 << 20;

/// The primary that this node follows.
#[derive(Default)]
pub struct Primary {
    pub host: String,
    pub port: u16,
    pub link: LinkState,
    /// The last connection, as CLIENT LIST shows it.
    pub client: LinkClient,
    /// When the last bytes came from the primary, unix milliseconds.
    pub heard_ms: u64,
    /// The node id of the primary, in a cluster.
    pub id: Option<String>,
    /// When the link was lost, unix milliseconds.
    pub down_since_ms: Option<u64>,
    /// When the link last came up, in unix milliseconds.
    pub up_since_ms: u64,
    /// How many times the node has begun to connect since the link was last lost.
    pub attempts: u64,
    /// The length of the snapshot that is being received, if the primary has told it, and how much of it is here.
    pub snapshot: (Option<u64>, u64),
    /// Whether PSYNC has to tell the other node to become a primary (FAILOVER). Until then it is this node's replica.
    pub takes_over: bool,
    /// Whether the other node has refused to become a primary.
    pub has_refused: bool,
    /// Whether the first synchronisation may leave this node without keys.
    pub accepts_empty: bool,
    pub applier: Option<Applier>,
    /// The failed and the unknown commands that the applier had counted when it was asked last.
    pub counted: (u64, u64),
    /// Whether replication has stopped at a command of this primary (`halt.rs`).
    pub is_halted: bool,
    /// Bytes that the applier has got and not applied yet.
    pub unapplied: VecDeque<u8>,
    /// The fsynced offset of the last acknowledgement.
    pub told_on_disk: Cell<Option<u64>>,
    /// How many times in a row this node could not use the primary's data.
    pub useless: u32,
    /// What the link has told for sync commit.
    pub sync: SyncLink,
    /// Whether the primary has asked this node to come back later, in sync commit.
    pub retries_soon: bool,
    /// What kind of server the primary is, by the last handshake.
    pub product: Product,
    /// The queue of the task that writes to the primary.
    pub outgoing: Option<Sender<Vec<u8>>>,
    /// The task that keeps the link. The link ends when the task is dropped.
    pub task: Option<Task<()>>,
}

impl Primary {
    /// Gives back the memory that a large command or a delay has left unused.
    pub fn shrink(&mut self) {
        self.unapplied.shrink_to(UNAPPLIED_KEPT.max(2 * self.unapplied.len()));
        self.applier.iter_mut().for_each(Applier::shrink);
    }

    /// Returns what INFO shows, if the stream is applied up to the offset `processed`.
    pub fn facts(&self, processed: u64) -> PrimaryFacts {
        PrimaryFacts {
            id: self.id.as_ref().and_then(|id| cluster::NodeId::parse(id.as_bytes())),
            host: self.host.clone(),
            port: self.port,
            link: self.link,
            heard_ms: self.heard_ms,
            received: processed + self.unapplied.len() as u64,
            processed,
            snapshot: self.snapshot,
            down_since_ms: self.down_since_ms,
            up_since_ms: self.up_since_ms,
            attempts: self.attempts,
            client: self.client.clone(),
        }
    }

    /// Records that there is no link any more, and returns whether it was up.
    pub fn note_link_lost(&mut self) -> bool {
        let was_up = std::mem::take(&mut self.link) == LinkState::Connected;
        if was_up {
            (self.down_since_ms, self.attempts) = (Some(runtime::clock::unix_ms()), 0);
        }
        was_up
    }

    /// Sends bytes to the primary, unless too many wait already.
    pub fn tell(&self, bytes: Vec<u8>) {
        if let Some(outgoing) = &self.outgoing {
            let _ = outgoing.try_push(bytes);
        }
    }
}

impl Replication {
    /// Returns the database that the primary's stream has selected now. A snapshot tells it to its replicas.
    pub fn current_db(&self) -> u16 {
        let db = self.with_primary(|primary| primary.applier.as_ref().map(Applier::db));
        db.unwrap_or(self.upstream.borrow().db)
    }

    /// Moves the bytes that the cores have applied into this node's history. Returns whether there were any.
    pub(super) fn take_applied(&self) -> bool {
        self.with_primary(|primary| {
            let Some(applier) = &mut primary.applier else { return false };
            applier.mark_deletions(&mut primary.unapplied, self.log.offset());
            let applied = (applier.processed() - self.log.offset()) as usize;
            let (front, back) = primary.unapplied.as_slices();
            match front.get(..applied) {
                Some(commands) => self.log.append_changes(commands),
                None => self.log.append_changes(&[front, &back[..applied - front.len()]].concat()),
            }
            primary.unapplied.drain(..applied);
            applied > 0
        })
    }

    /// Ends the primary's stream after the cores have applied all complete commands, and drops the rest.
    pub(super) fn end_stream(&self) {
        self.take_applied();
        let db = self.current_db();
        self.upstream.borrow_mut().db = db;
        self.with_primary(|primary| (primary.applier, primary.unapplied) = (None, VecDeque::new()));
    }

    /// Counts the commands of the stream that failed here, or that this version does not know. Logs the first of each link
    /// that is skipped.
    pub(super) fn count_stream_problems(&self) {
        let up = &mut *self.upstream.borrow_mut();
        let Some(primary) = &mut up.primary else { return };
        let Some(problems) = primary.applier.as_ref().map(Applier::problems) else { return };
        let (failed, unknown) = std::mem::replace(&mut primary.counted, (problems.failed, problems.unknown));
        let is_news = |_: &_| failed + unknown == 0 && self.env.config().skips_replay_errors();
        if let Some(first) = problems.first.as_ref().filter(is_news) {
            let first = first.shown(&self.env.config());
            tracing::warn!(
                "replay-errors is skip, so this replica goes on with other data than its master: {first}"
            );
        }
        if (failed, unknown) != primary.counted {
            self.storage.lose_copy("a command of the master could not be applied");
        }
        up.commands_failed += problems.failed - failed;
        up.commands_unknown += problems.unknown - unknown;
    }

    /// Makes a new connection to the primary a client.
    pub(super) fn note_connected(&self, stream: &Stream) {
        let client = LinkClient {
            id: self.env.node.new_client_id(),
            peer: stream.peer_addr().to_string().into(),
            local: stream.local_addr().to_string().into(),
            since_ms: runtime::clock::unix_ms(),
            ..LinkClient::default()
        };
        self.with_primary(|primary| primary.client = client);
    }

    /// Calls `change` with the primary, and returns the result. Without a primary, returns the default.
    pub(super) fn with_primary<R: Default>(&self, change: impl FnOnce(&mut Primary) -> R) -> R {
        self.upstream.borrow_mut().primary.as_mut().map(change).unwrap_or_default()
    }
}
