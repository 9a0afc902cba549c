//! Follows one shard of the source, through the failovers of its primary.
//!
//! ```text
//!     connecting --+FULLRESYNC--> snapshot --loaded--> stream --the feed ends, and its spool is replayed--> connecting
//!          |------+CONTINUE-----------------------------^
//!          '------PSYNC is refused--> events --the feed ends: all slots are stale--> connecting
//! ```

use super::changes::{Feed, Reach, Replay, Room, Seen, Start, Stream, Wish};
use super::copy::{Copier, Load};
use super::fault::{Fault, Step};
use super::nodes::{Node, Side};
use super::report::{Report, has_all_events};
use super::standby::Position;
use super::tracker::Tracker;
use crate::client::Address;
use crate::members::ranges;
use replication::ReplicationId;
use slot::SlotSet;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The least time between two connections. Each snapshot that breaks doubles it, because the source forks for each.
const RECONNECT_AFTER: Duration = Duration::from_secs(1);
const RECONNECT_AT_LATEST: Duration = Duration::from_secs(64);
/// How many surveys are remembered while the stream is behind them.
const MARKS: usize = 1024;
/// A command may judge expiry by a time that is so much older than an INFO before it, as in a script on another core.
const CLOCK_SLACK_MS: u64 = 1000;

enum Stage {
    Connecting,
    Snapshot(Option<Box<Load>>),
    Stream,
    Events,
}

/// Where the stream was at a survey.
#[derive(Clone, Copy)]
struct Mark {
    offset: u64,
    at: Instant,
    source_time_ms: u64,
}

pub struct Shard {
    /// The id and the address of the primary.
    id: String,
    address: Address,
    is_ringslot: bool,
    /// The slots of the primary, without those that move.
    slots: SlotSet,
    /// The slots that it has had since the feed was opened, and so in the snapshot.
    kept_slots: SlotSet,
    feed: Feed,
    reconnect_after: Duration,
    opened: Instant,
    stage: Stage,
    history: Option<ReplicationId>,
    stream: Stream,
    /// The surveys that the stream has not reached, and the last one that it has.
    marks: VecDeque<Mark>,
    reached: Option<Mark>,
    /// The offset at the latest survey of this feed. After the feed's end, a survey vouches for all that it has brought.
    surveyed_offset: Option<u64>,
}

/// How feeds are opened.
pub struct Feeding {
    pub room: Room,
    pub uses_psync: bool,
}

impl Feeding {
    fn open(&self, source: &Side, node: &Node, known: Option<(ReplicationId, u64)>) -> Feed {
        // Without the offsets of INFO, dumps and the stream could not be put in order.
        let can_psync = self.uses_psync && !node.info.replication_id().is_empty();
        Feed::open(
            node,
            &source.url.login,
            if can_psync { Wish::Stream(known) } else { Wish::Events },
            &self.room,
        )
    }
}

pub fn resting_slots(source: &Side, node: &Node) -> SlotSet {
    let mut slots = node.slots.clone();
    slots.difference_with(source.moving());
    slots
}

impl Shard {
    /// Asks a primary for its stream from a position on, or else for a snapshot.
    pub fn open(source: &Side, node: &Node, feeding: &Feeding, position: Option<&Position>) -> Shard {
        let history = position.and_then(|position| ReplicationId::parse(position.history.as_bytes()));
        let stream =
            position.map_or_else(Stream::default, |position| Stream::at(position.offset, position.database));
        Shard {
            id: node.id.clone(),
            address: node.address.clone(),
            is_ringslot: node.is_ringslot,
            slots: resting_slots(source, node),
            kept_slots: resting_slots(source, node),
            feed: feeding.open(source, node, history.map(|id| (id, stream.offset))),
            reconnect_after: RECONNECT_AFTER,
            opened: Instant::now(),
            stage: Stage::Connecting,
            history,
            stream,
            marks: VecDeque::new(),
            reached: None,
            surveyed_offset: None,
        }
    }

    pub fn slots(&self) -> &SlotSet {
        &self.slots
    }

    /// Returns how far the stream has been carried, for the slots that are not `unsettled`.
    pub fn position(&self, unsettled: &SlotSet) -> Option<Position> {
        let (history, mut slots) = (self.history.filter(|_| !self.has_snapshot())?, self.slots.clone());
        slots.difference_with(unsettled);
        let Stream { offset, database, .. } = self.stream;
        Some(Position { history: history.as_str().into(), offset, database, slots: ranges(&slots) })
    }

    pub fn follows(&self, node: &Node) -> bool {
        self.id == node.id
    }

    /// Returns whether a node has been promoted in this shard.
    pub fn is_continued_by(&self, node: &Node) -> bool {
        self.history.is_some_and(|id| Some(id.as_str()) == node.info.former_id())
            && node.slots.intersects(&self.slots)
    }

    pub fn uses_events(&self) -> bool {
        matches!(self.stage, Stage::Events)
    }

    pub fn has_snapshot(&self) -> bool {
        matches!(self.stage, Stage::Snapshot(_))
    }

    pub fn is_starting(&self) -> bool {
        matches!(self.stage, Stage::Connecting | Stage::Snapshot(_))
    }

    pub fn load(&mut self) -> Option<&mut Load> {
        match &mut self.stage {
            Stage::Snapshot(load) => load.as_deref_mut(),
            _ => None,
        }
    }

    /// Returns why the feed has ended.
    pub fn end(&self) -> Option<Fault> {
        self.feed.received().end.clone()
    }

    /// Returns whether the feed will bring every write that comes after a dump from the surveyed primary.
    pub fn is_in_step(&self) -> bool {
        !self.is_starting() && self.surveyed_offset.is_some() && self.end().is_none()
    }

    /// Returns the time before which all changes have been handled.
    pub fn caught_up_to(&self) -> Option<Instant> {
        self.reached.map(|mark| mark.at)
    }

    /// Returns the offset at the latest survey.
    pub fn surveyed_offset(&self) -> u64 {
        self.surveyed_offset.unwrap_or(0)
    }

    pub fn spooled_bytes(&self) -> u64 {
        let received = self.feed.received();
        received.snapshot.waiting() + received.stream.waiting()
    }

    /// Takes what a survey that began `at` says about the shard's primary.
    pub fn handle_survey(
        &mut self,
        source: &Side,
        node: &Node,
        at: Instant,
        feeding: &Feeding,
        copier: &mut Copier,
    ) {
        self.set_slots(resting_slots(source, node), &mut copier.tracker);
        let is_renamed = self.history.is_some_and(|id| id.as_str() != node.info.replication_id());
        if !self.follows(node) || is_renamed && !matches!(self.stage, Stage::Connecting) {
            self.feed.end(&format!("{} has taken over", node.address));
        }
        (self.id, self.address) = (node.id.clone(), node.address.clone());
        if self.end().is_some() {
            self.surveyed_offset = Some(u64::MAX);
            return self.reconnect(source, node, feeding, &mut copier.tracker);
        }
        let (offset, passed) = match self.stage {
            Stage::Connecting => return,
            Stage::Events => (self.stream.taken() + self.spooled_bytes(), u64::MAX),
            _ => (node.info.offset(), self.stream.offset),
        };
        copier.tracker.handle_progress(&self.slots, passed, copier.clock_ms());
        if self.marks.len() == MARKS {
            self.marks = self.marks.iter().copied().step_by(2).collect();
        }
        self.marks.push_back(Mark {
            offset,
            at,
            source_time_ms: node.info.number("server_time_usec") / 1000,
        });
        self.surveyed_offset = Some(offset);
    }

    /// Ends the feed. What it has brought can still be followed.
    pub fn close(&self) {
        self.feed.end("the mirror stops");
    }

    /// Makes the slots stale that have come or gone.
    fn set_slots(&mut self, slots: SlotSet, tracker: &mut Tracker) {
        for (one, other) in [(&slots, &self.slots), (&self.slots, &slots)] {
            let mut changed = one.clone();
            changed.difference_with(other);
            tracker.doubt_slots(&changed);
        }
        self.kept_slots.intersect_with(&slots);
        self.slots = slots;
    }

    /// Opens another feed, once all is done that the old one has brought.
    fn reconnect(&mut self, source: &Side, node: &Node, feeding: &Feeding, tracker: &mut Tracker) {
        match self.stage {
            _ if self.opened.elapsed() < self.reconnect_after => return,
            Stage::Stream if self.feed.received().stream.waiting() > 0 => return,
            Stage::Snapshot(_) if self.feed.received().has_whole_snapshot => return,
            // A shard that begins at a checkpoint is unsure of writes, which the next primary may lack.
            Stage::Stream | Stage::Connecting => tracker.handle_failover(&self.slots, self.stream.offset),
            Stage::Snapshot(_) => {
                self.reconnect_after = RECONNECT_AT_LATEST.min(self.reconnect_after * 2);
                self.begin_anew(None, 0, tracker);
            }
            Stage::Events => self.begin_anew(None, 0, tracker),
        }
        self.stream = Stream::at(self.stream.offset, self.stream.database);
        self.feed = feeding.open(source, node, self.history.map(|id| (id, self.stream.offset)));
        (self.stage, self.opened, self.is_ringslot) = (Stage::Connecting, Instant::now(), node.is_ringslot);
        (self.kept_slots, self.surveyed_offset) = (self.slots.clone(), None);
        self.marks.clear();
    }

    fn begin_anew(&mut self, history: Option<ReplicationId>, offset: u64, tracker: &mut Tracker) {
        tracker.doubt_slots(&self.slots);
        (self.history, self.stream, self.reached) = (history, Stream::at(offset, 0), None);
    }

    /// Takes the source's answer to a new feed. Fails if the feed cannot keep what it receives, or if a standby would get no changes.
    pub fn poll_feed(&mut self, tracker: &mut Tracker, report: &mut Report, is_standby: bool) -> Step {
        let start = self.feed.received().start.take();
        match start {
            Some(Start::Continued(id)) => {
                if id.is_some() && id != self.history {
                    tracker.handle_failover(&self.slots, self.stream.offset);
                }
                (self.history, self.stage) = (id.or(self.history), Stage::Stream)
            }
            Some(Start::Snapshot(id, offset)) => {
                if self.history.is_some() {
                    report.note(&format!(
                        "{} cannot continue its stream, so its slots are copied again.",
                        self.address
                    ));
                }
                self.begin_anew(Some(id), offset, tracker);
                self.stage = Stage::Snapshot(None);
            }
            Some(Start::Events { refusal, classes }) => {
                // A standby has no last comparison, so it would keep its first copy, and show no lag.
                if is_standby && classes.as_deref().is_some_and(|classes| !has_all_events(classes)) {
                    return Err(Fault::Fatal(format!(
                        "A standby needs PSYNC or all keyspace events of {}. Allow PSYNC there, or set notify-keyspace-events to EA, \
                         and allow PSUBSCRIBE.",
                        self.address
                    )));
                }
                report.note_events(&self.address, refusal.as_deref(), classes.as_deref());
                self.begin_anew(None, 0, tracker);
                self.stage = Stage::Events;
            }
            None => {}
        }
        self.end().filter(|fault| matches!(fault, Fault::Fatal(_))).map_or(Ok(()), Err)
    }

    /// Loads a part of the snapshot. Returns whether there was work.
    pub fn load_some(&mut self, source: &mut Side, copier: &mut Copier, room: &Room) -> Step<bool> {
        let Stage::Snapshot(load) = &mut self.stage else { return Ok(false) };
        let load = load.get_or_insert_with(|| Box::new(Load::begin(&self.kept_slots, copier)));
        let has_worked = load.step(&self.feed, source, copier, room)?;
        if load.is_done() {
            (self.stage, self.reconnect_after) = (Stage::Stream, RECONNECT_AFTER);
        }
        Ok(has_worked)
    }

    /// Handles the next changes, if there are any.
    ///
    /// A node deletes the keys of a slot that leaves it. With `awaits_survey`, the stream goes only as far as a survey has shown
    /// the slots to stay, so that the target keeps such keys.
    pub fn follow(&mut self, copier: &mut Copier, awaits_survey: bool) -> Step<Option<Seen>> {
        if self.is_starting() {
            return Ok(None);
        }
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.offset <= self.stream.offset) {
            self.reached = Some(mark);
        }
        let limit = if awaits_survey && !self.uses_events() { self.surveyed_offset() } else { u64::MAX };
        let Some(commands) = self.stream.next_commands(&self.feed, limit)? else { return Ok(None) };
        let replay = Replay {
            target: &mut copier.target,
            tracker: &mut copier.tracker,
            expiries: &mut copier.expiries,
            marker: &mut copier.marker,
            allows_evictions: copier.allows_evictions,
            reach: Reach { slots: &self.slots, filter: &copier.filter },
            since: self.reached.map(|mark| mark.at),
            since_ms: self.reached.map_or(0, |mark| mark.source_time_ms.saturating_sub(CLOCK_SLACK_MS)),
            is_from_ringslot: self.is_ringslot,
        };
        match self.stage {
            Stage::Events => Ok(Some(replay.events(&commands))),
            _ => replay.commands(&commands, &mut self.stream.database).map(Some),
        }
    }
}
