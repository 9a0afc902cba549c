//! The stream of a node: its history, and the merge that appends the changes of the cores to it.
//!
//! ```text
//!     cores --Sealed--> Merge --.                 .--> History: replicas read it
//!     a primary's stream -------+--> Stream ------+
//!     pings, REPLCONF GETACK ---'                 '--> Appended: the AOF gets it
//! ```
//!
//! 1. The cores keep a log only while there is a merge. Without one, every log number counts as passed.
//! 2. While the stream is held, nothing may be added to it, not even a ping: a replica that takes over compares offsets.

use crate::log::Sealed;
use crate::{History, Merge, Offsets, Passed, ReplicationId};

/// Bytes of the log that may wait for a busy core. When there are more, writes wait as well.
const LOG_WAITING: usize = 256 << 20;
/// The same for a late command. All these bytes become one transaction, and new late commands would prolong it without end.
const LOG_IN_SPAN: usize = 1 << 20;

/// A point of the stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The last log number before the point.
    pub number: u64,
    /// The replication offset.
    pub offset: u64,
}

/// What has happened to the stream, for a reader that keeps a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Appended<'a> {
    /// The stream has got these commands.
    Bytes(&'a [u8]),
    /// All changes are whole up to this point. The stream goes on in this database, if all readers know it.
    Whole(Position, Option<u16>),
    /// A change lacks a part, with which a core is late.
    Partial,
    /// The stream has grown to this offset by something that is no change, such as a ping.
    Offset(u64),
    /// The history has this id from this offset on.
    Renamed(ReplicationId, u64),
}

/// Whether the stream may grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The stream may grow.
    No,
    /// The stream may only get the changes of the cores up to this log number.
    Until(u64),
    /// The stream does not grow.
    Ended,
}

/// The stream of a node.
#[derive(Debug)]
pub struct Stream {
    /// The ids, the offset and the backlog.
    pub history: History,
    /// The offsets of log numbers.
    pub offsets: Offsets,
    /// Whether the stream may grow.
    pub hold: Hold,
    /// Puts the logs of the cores into one order. There is none while the cores keep no log.
    pub merge: Option<Merge>,
    passed: u64,
}

impl Stream {
    /// Returns an empty stream, for which the cores keep no log.
    pub fn new(id: ReplicationId) -> Stream {
        Stream {
            history: History::new(id),
            offsets: Offsets::default(),
            hold: Hold::No,
            merge: None,
            passed: 0,
        }
    }

    /// Returns the end of the stream.
    pub fn position(&self) -> Position {
        Position { number: self.passed, offset: self.history.offset() }
    }

    /// Returns whether the stream has all that it will get of the log up to this number.
    pub fn has_passed(&self, number: u64) -> bool {
        self.merge.is_none() || self.passed >= number
    }

    /// Returns whether too much of the log waits for a busy core or a late command, or more than `most` bytes.
    pub fn is_behind(&self, most: usize) -> bool {
        let is_behind =
            |merge: &Merge| merge.waiting_bytes() > LOG_WAITING.min(most) || merge.span_bytes() > LOG_IN_SPAN;
        self.merge.as_ref().is_some_and(is_behind)
    }

    /// Takes a batch that a core has sealed.
    pub fn handle_sealed(&mut self, sealed: Sealed) {
        if let Some(merge) = &mut self.merge {
            merge.push(sealed);
        }
    }

    /// Sets whether the stream goes on without the late parts of changes. Returns what readers learn by that, before
    /// [`Stream::poll_cut`] gives them what was kept back.
    pub fn set_stuck(&mut self, is_stuck: bool) -> Option<Appended<'static>> {
        let (position, merge) = (self.position(), self.merge.as_mut()?);
        let gives_up = is_stuck && !merge.is_stuck() && !merge.is_whole();
        merge.set_stuck(is_stuck);
        gives_up.then_some(Appended::Whole(position, merge.database()))
    }

    /// Appends everything that is in order, up to the next cut. Returns that cut, if there is one.
    pub fn poll_cut(&mut self, mut reader: impl FnMut(Appended<'_>)) -> Option<u64> {
        let Stream { history, merge, offsets, passed, .. } = self;
        let merge = merge.as_mut()?;
        loop {
            let write = |bytes: &[u8]| {
                history.append(bytes);
                reader(Appended::Bytes(bytes));
            };
            *passed = match merge.poll(write)? {
                Passed::Cut(cut) => return Some(cut),
                Passed::Number(number) => number,
            };
            let position = Position { number: *passed, offset: history.offset() };
            offsets.passed(position.number, position.offset);
            if merge.is_stuck() && !merge.is_whole() {
                history.mark_torn();
            }
            reader(match merge.is_whole() || merge.is_stuck() {
                true => Appended::Whole(position, merge.database()),
                false => Appended::Partial,
            });
        }
    }

    /// Returns the offset at which the stream ends, once, when it has reached the number of [`Hold::Until`].
    pub fn poll_final_offset(&mut self) -> Option<u64> {
        matches!(self.hold, Hold::Until(number) if self.has_passed(number)).then(|| {
            self.hold = Hold::Ended;
            self.history.offset()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Unit;

    const CUT: u64 = 7;

    /// Returns a stream whose log has begun with the number 1.
    fn begun() -> Stream {
        let mut stream = Stream::new(ReplicationId::NONE);
        stream.history.begin(ReplicationId::NONE, 1024);
        stream.merge = Some(Merge::starting_at(CUT));
        let units = vec![Unit { cut: Some(CUT), ..Unit::default() }];
        stream.handle_sealed(Sealed { number: 1, units, ..Sealed::default() });
        assert_eq!(stream.poll_cut(|_| {}), Some(CUT));
        assert_eq!(whole(&mut stream), [Some(1)]);
        stream
    }

    fn change(number: u64, len: usize) -> Sealed {
        let units = vec![Unit { commands: 1, len, ..Unit::default() }];
        Sealed { number, units, bytes: vec![0; len], ..Sealed::default() }
    }

    /// Returns for each batch that is in order its number, or `None` if a change lacks a part there.
    fn whole(stream: &mut Stream) -> Vec<Option<u64>> {
        let mut numbers = Vec::new();
        stream.poll_cut(|appended| match appended {
            Appended::Whole(position, _) => numbers.push(Some(position.number)),
            Appended::Partial => numbers.push(None),
            _ => {}
        });
        numbers
    }

    #[test]
    fn without_a_log_every_number_is_passed() {
        let mut stream = Stream::new(ReplicationId::NONE);
        stream.hold = Hold::Until(9);
        assert!(stream.has_passed(9) && !stream.is_behind(usize::MAX));
        assert_eq!(stream.poll_final_offset(), Some(0));
    }

    #[test]
    fn the_final_offset_is_told_once_when_its_number_is_passed() {
        let mut stream = begun();
        stream.hold = Hold::Until(3);
        stream.handle_sealed(change(3, 5));
        assert_eq!((whole(&mut stream), stream.poll_final_offset()), (vec![], None));
        stream.handle_sealed(change(2, 5));
        assert_eq!(whole(&mut stream), [Some(2), Some(3)]);
        assert_eq!(stream.poll_final_offset(), stream.offsets.of(3));
        assert_eq!((stream.poll_final_offset(), stream.hold), (None, Hold::Ended));
    }

    #[test]
    fn the_log_is_behind_while_too_much_waits_for_a_missing_number() {
        let mut stream = begun();
        stream.handle_sealed(change(3, LOG_WAITING));
        assert!(!stream.is_behind(usize::MAX) && stream.is_behind(LOG_WAITING / 2));
        stream.handle_sealed(change(4, 1));
        assert!(stream.is_behind(usize::MAX));
    }

    #[test]
    fn readers_wait_for_a_late_part_unless_its_core_is_stuck() {
        let mut stream = begun();
        stream.handle_sealed(Sealed { late: 1, ..change(2, 5) });
        assert_eq!(whole(&mut stream), []);
        assert_eq!(stream.set_stuck(true), Some(Appended::Whole(stream.position(), None)));
        assert_eq!(stream.set_stuck(true), None);
        stream.handle_sealed(change(3, 5));
        assert_eq!(whole(&mut stream), [Some(3)]);
        assert_eq!(stream.set_stuck(false), None);
        stream.handle_sealed(change(4, 5));
        stream.handle_sealed(Sealed { completes: 1, ..change(5, 5) });
        assert_eq!(whole(&mut stream), [Some(5)]);
    }

    #[test]
    fn no_replica_continues_through_writes_that_have_passed_a_stuck_core() {
        let mut stream = begun();
        stream.history.begin(ReplicationId::random(|| 7), 1 << 20);
        let next = |stream: &Stream| stream.history.offset() + 1;
        let resume = |stream: &Stream, from: u64| {
            stream.history.can_continue(stream.history.id().as_str().as_bytes(), from as i64)
        };
        let before = next(&stream);
        stream.set_stuck(true);
        stream.handle_sealed(change(2, 5));
        whole(&mut stream);
        assert_eq!(resume(&stream, before), Ok(before));
        stream.handle_sealed(Sealed { late: 1, ..change(3, 5) });
        stream.handle_sealed(Sealed { completes: 1, ..change(4, 5) });
        whole(&mut stream);
        assert_eq!(resume(&stream, before), Err(crate::FullSyncNeeded::Torn));
        assert_eq!(resume(&stream, next(&stream)), Ok(next(&stream)));
    }

    #[test]
    fn the_log_is_behind_while_much_waits_for_a_late_command() {
        let mut stream = begun();
        stream.handle_sealed(Sealed { late: 1, ..change(2, LOG_IN_SPAN) });
        assert_eq!((whole(&mut stream), stream.is_behind(usize::MAX)), (vec![], false));
        stream.handle_sealed(change(3, 1));
        assert_eq!((whole(&mut stream), stream.is_behind(usize::MAX)), (vec![], true));
        stream.handle_sealed(Sealed { completes: 1, ..change(4, 1) });
        assert_eq!((whole(&mut stream), stream.is_behind(usize::MAX)), (vec![Some(4)], false));
    }
}
