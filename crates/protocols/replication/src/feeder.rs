//! The primary's side of one replica: what it gets next, what it has acknowledged, and when it is given up.
//!
//! ```text
//!     PSYNC --> [ Waiting ] --a cut is taken: +FULLRESYNC--> [ Snapshot ] --all of it sent--> [ Online ]
//!        '------------ +CONTINUE, the backlog has what it misses -------------------------------^
//! ```
//!
//! 1. From the cut on, the backlog keeps the bytes that the replica needs next, so that the stream waits for it.
//!    `client-output-buffer-limit replica` limits how much may wait.
//! 2. If the end of a snapshot is marked (`$EOF:`), the stream waits until the replica has acknowledged the snapshot.
//!    The replica looks for the mark at the end of the bytes that it has received, so nothing may follow the mark.
//! 3. A replica may send REPLCONF ACK and empty lines. Any command that needs a reply ends the link, because the reply
//!    would stand in the middle of the stream.

use crate::history::History;
use crate::sync::CopyFacts;
use crate::throttle::Lag;
use resp::{Args, Batch, Limits, Partial, ProtocolError, State, parse, parse_integer};
use std::sync::Arc;

/// What a replica tells about itself by REPLCONF before it asks for data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaFacts {
    /// The port on which clients reach the replica; 0 if it has told none.
    pub port: i64,
    /// The address at which clients reach the replica, if not the one that it connects from.
    pub address: Option<String>,
    /// Whether the replica accepts snapshots of unknown length, with a mark at the end.
    pub eof: bool,
    /// Whether the replica understands that the name of a history may change.
    pub psync2: bool,
    /// Whether the replica wants a snapshot and no stream after it.
    pub snapshot_only: bool,
    /// What the snapshot shall leave out.
    pub without: Without,
    /// The version of RDB files that the replica is known to read, and that holds most.
    pub rdb_version: u16,
    /// Whether the replica is a node or a tool of Ringslot.
    pub is_ringslot: bool,
    /// The replica's copy, if it takes part in sync commit.
    pub copy: Option<CopyFacts>,
}

/// The parts that a snapshot leaves out (REPLCONF rdb-filter-only).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Without {
    /// Whether the snapshot has no keys.
    pub keys: bool,
    /// Whether the snapshot has no functions.
    pub functions: bool,
}

/// The command that a primary sends when there are no changes to send.
pub const PING: &[u8] = b"*1\r\n$4\r\nping\r\n";
/// The command that asks all replicas to acknowledge at once.
pub const GET_ACK: &[u8] = b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n";

/// How many commands are parsed at once.
const AT_ONCE: usize = 16;
/// The version that Redis 7.0 reads. A replica that does not tell its version may be one.
const RDB_OF_UNKNOWN: u16 = 10;

impl Default for ReplicaFacts {
    fn default() -> ReplicaFacts {
        ReplicaFacts {
            port: 0,
            address: None,
            eof: false,
            psync2: false,
            snapshot_only: false,
            without: Without::default(),
            rdb_version: RDB_OF_UNKNOWN,
            is_ringslot: false,
            copy: None,
        }
    }
}

impl ReplicaFacts {
    /// Returns whether the replica is a Redis or Valkey server. Tools tell no port, or do not follow a history to its next name.
    pub fn is_foreign_server(&self) -> bool {
        !self.is_ringslot && self.psync2 && self.port != 0 && !self.snapshot_only
    }
}

/// The state of a replica, as its primary sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicaStage {
    /// The replica waits for the next snapshot to begin.
    Waiting,
    /// A snapshot is being made and sent.
    Snapshot,
    /// The replica gets the stream.
    Online,
}

/// The limit on waiting output (`client-output-buffer-limit replica`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutputLimit {
    /// More bytes than this may never wait; 0 means no limit.
    pub hard: u64,
    /// More bytes than this may wait only for `soft_ms`; 0 means no limit.
    pub soft: u64,
    /// The time for `soft`, in milliseconds.
    pub soft_ms: u64,
}

impl OutputLimit {
    /// Returns the lower one of the two limits in bytes, if there is any.
    pub fn lowest(self, history: &History) -> Option<u64> {
        [self.soft, self.hard].into_iter().filter_map(|limit| in_force(limit, history)).min()
    }
}

/// Why a replica is no longer served. Displayed, it is a text for the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misuse {
    /// The replica has sent a command that needs a reply.
    #[error("it sent the command '{0}', whose reply would stand in the stream")]
    Command(String),
    /// The replica has sent something that is not a command.
    #[error("{0}")]
    Protocol(#[from] ProtocolError),
}

/// The primary's side of one replica; see the top of this file.
#[derive(Debug)]
pub struct Feeder {
    facts: Arc<ReplicaFacts>,
    stage: ReplicaStage,
    /// The offset of the first byte of the stream that has not been sent.
    next: u64,
    received: u64,
    on_disk: u64,
    /// The offset that the replica's copy holds, until that is taken.
    held: Option<u64>,
    /// When the replica was last heard from, in unix milliseconds.
    heard_ms: u64,
    awaits_ack: bool,
    /// Whether the replica came with the old SYNC. It then never acknowledges anything.
    silent: bool,
    above_soft_since_ms: Option<u64>,
    input: Vec<u8>,
    partial: Partial,
    batch: Batch,
}

impl Feeder {
    /// Returns the feeder of a replica that wants a snapshot. `silent` says that it came with the old SYNC.
    pub fn new(facts: Arc<ReplicaFacts>, silent: bool, now_ms: u64) -> Feeder {
        Feeder {
            facts,
            stage: ReplicaStage::Waiting,
            next: 0,
            received: 0,
            on_disk: 0,
            held: None,
            heard_ms: now_ms,
            awaits_ack: false,
            silent,
            above_soft_since_ms: None,
            input: Vec::new(),
            partial: Partial::default(),
            batch: Batch::new(),
        }
    }

    /// Returns what the replica has told about itself.
    pub fn facts(&self) -> &Arc<ReplicaFacts> {
        &self.facts
    }

    /// Returns the state of the replica.
    pub fn stage(&self) -> ReplicaStage {
        self.stage
    }

    /// Returns whether the replica came with the old SYNC. It is told no offsets, and acknowledges nothing.
    pub fn is_silent(&self) -> bool {
        self.silent
    }

    /// Returns the offset that the replica has acknowledged.
    pub fn received(&self) -> u64 {
        self.received
    }

    /// Returns the offset up to which the replica has the data on its disk, as it has acknowledged.
    pub fn on_disk(&self) -> u64 {
        self.on_disk
    }

    /// Returns how many milliseconds ago the replica was last heard from.
    pub fn lag_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.heard_ms)
    }

    /// Returns the offset of the first byte of the stream that the replica still needs, if it needs any.
    pub fn needs(&self) -> Option<u64> {
        (self.stage != ReplicaStage::Waiting && !self.facts.snapshot_only).then_some(self.next)
    }

    /// Notes that a snapshot is being made for the replica, taken when the stream was `offset` bytes long.
    pub fn begin_snapshot(&mut self, offset: u64) {
        self.stage = ReplicaStage::Snapshot;
        self.next = offset + 1;
    }

    /// Notes that the snapshot has failed. The replica waits for another.
    pub fn lose_snapshot(&mut self) {
        self.stage = ReplicaStage::Waiting;
    }

    /// Begins to send the stream from this byte on. If `awaits_ack` is set, the first byte is sent after the replica's
    /// next acknowledgement.
    pub fn go_online(&mut self, next: u64, awaits_ack: bool, now_ms: u64) {
        self.stage = ReplicaStage::Online;
        self.next = next;
        self.awaits_ack = awaits_ack && !self.silent;
        self.heard_ms = now_ms;
    }

    /// Begins to send the stream after the snapshot, as `go_online` does.
    pub fn end_snapshot(&mut self, awaits_ack: bool, now_ms: u64) {
        self.go_online(self.next, awaits_ack, now_ms);
    }

    /// Returns the bytes to send next, as far as they lie in one piece.
    pub fn to_send<'a>(&self, history: &'a History) -> &'a [u8] {
        match history.backlog() {
            Some(backlog) if self.stage == ReplicaStage::Online && !self.awaits_ack => {
                backlog.read(self.next)
            }
            _ => &[],
        }
    }

    /// Returns whether the replica has been sent all of the stream, and may be sent more at once.
    pub fn is_fed(&self, history: &History) -> bool {
        self.stage == ReplicaStage::Online && !self.awaits_ack && self.needs() == Some(history.offset() + 1)
    }

    /// Notes that this many of those bytes have been sent.
    pub fn sent(&mut self, bytes: usize) {
        self.next += bytes as u64;
    }

    /// Handles bytes that the replica has sent. Fails if the link must end.
    pub fn handle_bytes(&mut self, bytes: &[u8], now_ms: u64) -> Result<(), Misuse> {
        self.heard_ms = now_ms;
        self.input.extend_from_slice(bytes);
        loop {
            let limits = Limits { max_query: 64 << 10, big_threshold: usize::MAX, ..Limits::default() };
            let progress = parse(&self.input, &mut self.partial, &limits, AT_ONCE, &mut self.batch)?;
            for at in 0..self.batch.len() {
                let args = self.batch.args(&self.input, at);
                match ReplicaMessage::of(args)? {
                    ReplicaMessage::Acknowledged { received, on_disk, held } => {
                        self.held = self.held.max(held.filter(|_| self.stage == ReplicaStage::Online));
                        self.received = self.received.max(received);
                        self.on_disk = self.on_disk.max(on_disk);
                        self.awaits_ack = false;
                    }
                    ReplicaMessage::Nothing => {}
                }
            }
            self.input.drain(..progress.consumed);
            match progress.state {
                State::Complete if !self.input.is_empty() => {}
                State::Complete | State::NeedMore => return Ok(()),
                State::Big { .. } => return Err(Misuse::Protocol(ProtocolError::QueryTooBig)),
            }
        }
    }

    /// Takes the offset up to which the replica's copy holds the stream, if it has told one since the last call.
    pub fn poll_held(&mut self) -> Option<u64> {
        self.held.take()
    }

    /// Returns whether the replica has been silent for longer than `repl-timeout`.
    pub fn is_overdue(&self, now_ms: u64, timeout_ms: u64) -> bool {
        self.stage == ReplicaStage::Online && !self.silent && self.lag_ms(now_ms) > timeout_ms
    }

    /// Returns how many bytes of the stream wait for the replica.
    pub fn pending(&self, history: &History) -> u64 {
        self.needs().map_or(0, |next| (history.offset() + 1).saturating_sub(next))
    }

    /// Returns how much memory these bytes take.
    fn pending_memory(&self, history: &History) -> u64 {
        let saved = history.backlog().zip(self.needs()).map_or(0, |(backlog, next)| backlog.saved_from(next));
        self.pending(history) - saved
    }

    /// Returns how far the replica is, unless it still receives or loads a snapshot.
    pub fn lag(&self, history: &History) -> Option<Lag> {
        let gets_stream = self.stage == ReplicaStage::Online && !self.awaits_ack;
        gets_stream.then(|| Lag { sent: self.next - 1, pending: self.pending(history) })
    }

    /// Returns whether too many bytes wait for the replica, or many for too long. `queued` bytes wait besides the
    /// stream.
    pub fn is_too_slow(&mut self, history: &History, queued: u64, limit: OutputLimit, now_ms: u64) -> bool {
        let pending = self.pending_memory(history) + queued;
        let reaches = |limit: u64| in_force(limit, history).is_some_and(|limit| pending >= limit);
        if !reaches(limit.soft) {
            self.above_soft_since_ms = None;
            return reaches(limit.hard);
        }
        let since = *self.above_soft_since_ms.get_or_insert(now_ms);
        reaches(limit.hard) || now_ms.saturating_sub(since) > limit.soft_ms
    }

    /// Returns whether so much of the stream waits behind the replica's snapshot that the snapshot has to end soon: the soft
    /// limit, or a quarter of the hard one. More comes while the replica loads the snapshot.
    pub fn is_snapshot_urgent(&self, history: &History, limit: OutputLimit) -> bool {
        let marks = [in_force(limit.soft, history), in_force(limit.hard, history).map(|hard| hard / 4)];
        self.stage == ReplicaStage::Snapshot
            && marks.into_iter().flatten().any(|mark| self.pending_memory(history) >= mark)
    }
}

/// Returns the bytes that a limit of [`OutputLimit`] stands for, if it is one. They are at least the size of the backlog:
/// otherwise it would end the link of a replica that has just been granted a partial synchronisation.
fn in_force(limit: u64, history: &History) -> Option<u64> {
    (limit != 0).then(|| limit.max(history.backlog().map_or(0, |backlog| backlog.size())))
}

/// A message of a replica.
enum ReplicaMessage {
    Acknowledged { received: u64, on_disk: u64, held: Option<u64> },
    Nothing,
}

impl ReplicaMessage {
    fn of(args: Args<'_>) -> Result<ReplicaMessage, Misuse> {
        let is =
            |at: usize, word: &str| at < args.len() && args.get(at).eq_ignore_ascii_case(word.as_bytes());
        let offset = |at: usize| parse_integer(args.get(at)).and_then(|offset| u64::try_from(offset).ok());
        if is(0, "replconf") && is(1, "ack") && args.len() >= 3 {
            let Some(received) = offset(2) else { return Ok(ReplicaMessage::Nothing) };
            let after =
                |word| (3..args.len() - 1).step_by(2).find(|&at| is(at, word)).and_then(|at| offset(at + 1));
            let (on_disk, held) = (after("fack").unwrap_or(0), after("held"));
            return Ok(ReplicaMessage::Acknowledged { received, on_disk, held });
        }
        match (is(0, "replconf") && is(1, "getack")) || is(0, "psync") || is(0, "sync") {
            true => Ok(ReplicaMessage::Nothing),
            false => Err(Misuse::Command(String::from_utf8_lossy(args.get(0)).into_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::ReplicationId;

    fn history(bytes: usize) -> History {
        let mut history = History::new(ReplicationId::NONE);
        history.begin(ReplicationId::NONE, 100);
        history.append(&vec![b'x'; bytes]);
        history
    }

    fn feeder() -> Feeder {
        Feeder::new(Arc::default(), false, 0)
    }

    const ACK: &[u8] = b"*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n$2\r\n42\r\n";

    #[test]
    fn the_stream_follows_the_snapshot() {
        let history = history(60);
        let mut replica = feeder();
        assert_eq!((replica.needs(), replica.pending(&history)), (None, 0));
        replica.begin_snapshot(42);
        assert_eq!((replica.needs(), replica.pending(&history)), (Some(43), 18));
        assert_eq!(replica.to_send(&history), b"");
        replica.end_snapshot(true, 0);
        assert_eq!(replica.to_send(&history), b"");
        replica.handle_bytes(&ACK[..20], 1).expect("a part of a command");
        assert_eq!(replica.to_send(&history), b"");
        replica.handle_bytes(&ACK[20..], 2).expect("the rest");
        assert_eq!((replica.received(), replica.on_disk()), (42, 0));
        assert_eq!(replica.to_send(&history).len(), 18);
        replica.sent(10);
        assert_eq!((replica.to_send(&history).len(), replica.needs()), (8, Some(53)));
    }

    #[test]
    fn it_says_acknowledgements_and_empty_lines() {
        let mut replica = feeder();
        replica.handle_bytes(b"\n\r\n\n", 5).expect("keep-alives");
        replica
            .handle_bytes(b"replconf ack 10 fack 7\r\nREPLCONF ACK 9\r\nreplconf getack *\r\nSYNC\r\n", 7)
            .expect("all is well");
        assert_eq!((replica.received(), replica.on_disk(), replica.lag_ms(10)), (10, 7, 3));
        assert_eq!(replica.handle_bytes(b"GET k\r\n", 0), Err(Misuse::Command("GET".to_string())));
        assert!(matches!(feeder().handle_bytes(b"*1\r\n:3\r\n", 0), Err(Misuse::Protocol(_))));
        assert!(matches!(feeder().handle_bytes(&[b'x'; 70_000], 0), Err(Misuse::Protocol(_))));
    }

    #[test]
    fn what_a_copy_holds_counts_once_the_replica_gets_the_stream() {
        let mut replica = feeder();
        replica.handle_bytes(&crate::acknowledgement(9, None, Some(9)), 0).expect("an acknowledgement");
        assert_eq!(replica.poll_held(), None);
        replica.go_online(1, false, 0);
        replica.handle_bytes(&crate::acknowledgement(9, Some(7), Some(8)), 0).expect("an acknowledgement");
        assert_eq!((replica.on_disk(), replica.poll_held(), replica.poll_held()), (7, Some(8), None));
    }

    #[test]
    fn silence_ends_it_once_it_is_online() {
        let mut replica = feeder();
        assert!(!replica.is_overdue(100_000, 60_000));
        replica.go_online(1, false, 100_000);
        assert!(!replica.is_overdue(160_000, 60_000));
        assert!(replica.is_overdue(160_001, 60_000));
        let mut old = Feeder::new(Arc::default(), true, 0);
        old.go_online(1, true, 0);
        assert!(!old.is_overdue(160_001, 60_000) && !old.awaits_ack);
    }

    #[test]
    fn a_long_stream_makes_the_snapshot_urgent() {
        let history = history(1000);
        let limit = |hard, soft| OutputLimit { hard, soft, soft_ms: 10 };
        let mut replica = feeder();
        replica.begin_snapshot(500);
        for (hard, soft, is_urgent) in [(2000, 0, true), (0, 500, true), (2004, 501, false), (0, 0, false)] {
            assert_eq!(replica.is_snapshot_urgent(&history, limit(hard, soft)), is_urgent, "{hard}, {soft}");
        }
        replica.end_snapshot(true, 0);
        assert!(!replica.is_snapshot_urgent(&history, limit(2000, 500)), "it has been sent");
    }

    #[test]
    fn too_much_that_waits_ends_it() {
        let history = history(1000);
        let limit = |hard, soft| OutputLimit { hard, soft, soft_ms: 10 };
        let mut replica = feeder();
        assert!(!replica.is_too_slow(&history, 0, limit(1, 1), 0));
        replica.begin_snapshot(500);
        assert!(replica.is_too_slow(&history, 0, limit(500, 0), 0));
        assert!(!replica.is_too_slow(&history, 0, limit(501, 501), 0));
        for (now_ms, too_slow) in [(0, false), (10, false), (11, true)] {
            assert_eq!(replica.is_too_slow(&history, 0, limit(0, 400), now_ms), too_slow);
        }
        replica.sent(450);
        // As long as less waits than the backlog's size, no limit applies.
        assert!(!replica.is_too_slow(&history, 0, limit(1, 1), 12) && replica.above_soft_since_ms.is_none());
    }
}
