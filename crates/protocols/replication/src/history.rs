//! The history of a node's data: its names, its offset, and its last bytes.
//!
//! ```text
//!     id2 ...........+                     a replica may ask for bytes under either name;
//!                     \ promoted here      under the older one only up to this point
//!     id  .............+-------------->
//!                      ^ second offset    ^ offset
//!                 [ backlog              ]
//! ```
//!
//! 1. Two nodes with the same id and the same offset have the same data.
//! 2. The offset counts the bytes of the stream, and the first byte has offset 1. A request names the first byte that
//!    the replica wants.
//! 3. Without a backlog, bytes are not counted. So the name must be given up with the backlog: the old name with an
//!    offset that no longer grows would promise data that is not there.

use crate::backlog::Backlog;
use canary::{Bug, is_planted};
use std::fmt;

/// The name of a history: forty random characters.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ReplicationId([u8; 40]);

impl ReplicationId {
    /// The name that means "no history".
    pub const NONE: ReplicationId = ReplicationId([b'0'; 40]);

    /// Draws a new name.
    pub fn random(mut random: impl FnMut() -> u64) -> ReplicationId {
        let mut digits = [0; 40];
        for part in digits.chunks_mut(16) {
            let word = random();
            for (at, digit) in part.iter_mut().enumerate() {
                *digit = b"0123456789abcdef"[(word >> (4 * at) & 15) as usize];
            }
        }
        ReplicationId(digits)
    }

    /// Reads the name that another node gives its history. Returns `None` if the text cannot be a name.
    pub fn parse(text: &[u8]) -> Option<ReplicationId> {
        let id = ReplicationId(text.try_into().ok()?);
        text.iter().all(u8::is_ascii_graphic).then_some(id)
    }

    /// Returns the forty characters.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("it is made of ASCII only")
    }

    /// Returns whether a text is this name. Upper and lower case are equal.
    pub fn is(&self, text: &[u8]) -> bool {
        self.0.eq_ignore_ascii_case(text)
    }
}

impl Default for ReplicationId {
    fn default() -> ReplicationId {
        ReplicationId::NONE
    }
}

impl fmt::Display for ReplicationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for ReplicationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Why a replica needs a full synchronisation. Displayed, it is a text for the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FullSyncNeeded {
    /// The replica asks for all data.
    #[error("it asks for one")]
    Asked,
    /// The replica follows another history.
    #[error("it has the replication ID '{0}', which is not one of this node's")]
    OtherHistory(String),
    /// The replica has followed our former history further than we have.
    #[error("it asks for offset {asked} of the former replication ID, which is valid up to {shared}")]
    Parted {
        /// The first byte that the replica wants.
        asked: i64,
        /// The last byte with which it could have begun.
        shared: u64,
    },
    /// The backlog no longer has the bytes, or does not have them yet.
    #[error("the backlog does not reach from offset {0} on")]
    NotInBacklog(i64),
    /// The replica would show a part of a change.
    #[error("the backlog has writes that have passed a stuck script")]
    Torn,
}

/// The history of one node.
#[derive(Debug)]
pub struct History {
    id: ReplicationId,
    /// The former name, and the first byte that does not belong to it.
    former: Option<(ReplicationId, u64)>,
    offset: u64,
    backlog: Option<Backlog>,
}

impl History {
    /// Returns a history that begins here.
    pub fn new(id: ReplicationId) -> History {
        History { id, former: None, offset: 0, backlog: None }
    }

    /// Returns the name of the history.
    pub fn id(&self) -> ReplicationId {
        self.id
    }

    /// Returns the former name, and the highest offset that a replica may ask for under it.
    pub fn former(&self) -> Option<(ReplicationId, u64)> {
        self.former
    }

    /// Returns the offset of the last byte.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the last bytes, if they are kept.
    pub fn backlog(&self) -> Option<&Backlog> {
        self.backlog.as_ref()
    }

    /// Checks whether a replica with the history `id` can continue from the byte `from`. Returns the offset of that
    /// byte, or why a full synchronisation is needed.
    pub fn can_continue(&self, id: &[u8], from: i64) -> Result<u64, FullSyncNeeded> {
        let shared = match self.former {
            _ if self.id.is(id) => u64::MAX,
            Some((former, until)) if former.is(id) => until,
            _ if id.first() == Some(&b'?') => return Err(FullSyncNeeded::Asked),
            _ => return Err(FullSyncNeeded::OtherHistory(String::from_utf8_lossy(id).into_owned())),
        };
        let Ok(wanted) = u64::try_from(from) else { return Err(FullSyncNeeded::NotInBacklog(from)) };
        if wanted > shared && !is_planted(Bug::ForkIgnored) {
            return Err(FullSyncNeeded::Parted { asked: from, shared });
        }
        match self.backlog.as_ref().filter(|backlog| (backlog.first()..=self.offset + 1).contains(&wanted)) {
            Some(backlog) if backlog.is_torn_from(wanted) => Err(FullSyncNeeded::Torn),
            Some(_) => Ok(wanted),
            None => Err(FullSyncNeeded::NotInBacklog(from)),
        }
    }

    /// Notes that the stream ends within a change. No replica may continue from before this point.
    pub fn mark_torn(&mut self) {
        self.backlog.iter_mut().for_each(Backlog::mark_torn);
    }

    /// Adds bytes to the stream. Without a backlog they are not counted (invariant 3).
    pub fn append(&mut self, bytes: &[u8]) {
        if let Some(backlog) = &mut self.backlog {
            backlog.append(bytes);
            self.offset += bytes.len() as u64;
        }
    }

    /// Drops bytes that the backlog need not keep. Those from `needed` on are kept even beyond its size.
    pub fn trim(&mut self, needed: u64) {
        if let Some(backlog) = &mut self.backlog {
            backlog.trim(needed);
        }
    }

    /// Compresses some of the bytes that are kept beyond the backlog's size and so many more.
    pub fn compress_some(&mut self, beyond: u64) {
        if let Some(backlog) = &mut self.backlog {
            backlog.compress_some(backlog.size().saturating_add(beyond));
        }
    }

    /// Applies another `repl-backlog-size`.
    pub fn resize(&mut self, size: u64) {
        if let Some(backlog) = &mut self.backlog {
            backlog.resize(size);
        }
    }

    /// Begins a history under a new name, with a backlog. Called when the first replica comes and there is no backlog
    /// yet.
    pub fn begin(&mut self, id: ReplicationId, backlog_size: u64) {
        self.rename(id);
        self.backlog = Some(Backlog::new(self.offset + 1, backlog_size));
    }

    /// Gives up the backlog and with it the name. Called when there has been no replica for a long time.
    pub fn end(&mut self, id: ReplicationId) {
        self.rename(id);
        self.backlog = None;
    }

    /// Takes over the history of the primary, all of whose data up to this offset this node has.
    pub fn adopt(&mut self, id: ReplicationId, offset: u64, backlog_size: u64) {
        self.offset = offset;
        self.begin(id, backlog_size);
    }

    /// Takes over the new name of the primary's history. The bytes go on as before, because the primary has only been
    /// promoted.
    pub fn renamed(&mut self, id: ReplicationId, backlog_size: u64) {
        if self.id != id {
            self.branch(id);
        }
        if self.backlog.is_none() {
            self.backlog = Some(Backlog::new(self.offset + 1, backlog_size));
        }
    }

    /// Gives the history another name, under which no replica follows it yet.
    pub fn rename(&mut self, id: ReplicationId) {
        self.id = id;
        self.former = None;
    }

    /// Begins a history of this node's own. Replicas that follow the old name can continue here, up to the present
    /// offset.
    pub fn branch(&mut self, id: ReplicationId) {
        self.former = Some((self.id, self.offset + 1));
        self.id = id;
    }

    /// Undoes [`History::branch`] if no byte has come since. Returns whether it has.
    pub fn take_back_branch(&mut self) -> bool {
        let former = self.former.take_if(|(_, until)| *until == self.offset + 1);
        former.inspect(|&(id, _)| self.id = id).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(digit: u8) -> ReplicationId {
        ReplicationId([digit; 40])
    }

    fn asks(history: &History, digit: u8, from: i64) -> Result<u64, FullSyncNeeded> {
        history.can_continue(&[digit.to_ascii_uppercase(); 40], from)
    }

    #[test]
    fn names_are_forty_digits() {
        let drawn = ReplicationId::random(|| 0x0123_4567_89ab_cdef);
        assert_eq!(drawn.as_str(), "fedcba9876543210fedcba9876543210fedcba98");
        assert_eq!(ReplicationId::parse(drawn.as_str().as_bytes()), Some(drawn));
        assert_eq!(ReplicationId::parse(b"too short"), None);
        assert_eq!(ReplicationId::parse(&[b' '; 40]), None);
    }

    #[test]
    fn a_replica_goes_on_within_the_backlog() {
        let mut history = History::new(id(b'a'));
        assert_eq!(asks(&history, b'a', 1), Err(FullSyncNeeded::NotInBacklog(1)));
        history.begin(id(b'b'), 1 << 20);
        history.append(b"0123456789");
        assert_eq!(history.offset(), 10);
        assert_eq!(asks(&history, b'b', 1), Ok(1));
        // The replica has all bytes, and gets the next one first.
        assert_eq!(asks(&history, b'b', 11), Ok(11));
        for outside in [0, 12, -1, i64::MIN] {
            assert_eq!(asks(&history, b'b', outside), Err(FullSyncNeeded::NotInBacklog(outside)));
        }
        assert!(matches!(asks(&history, b'a', 5), Err(FullSyncNeeded::OtherHistory(_))));
        assert_eq!(history.can_continue(b"?", -1), Err(FullSyncNeeded::Asked));
    }

    #[test]
    fn the_former_name_holds_up_to_the_promotion() {
        let mut history = History::new(id(b'a'));
        history.adopt(id(b'b'), 100, 1 << 20);
        history.append(&[0; 20]);
        history.branch(id(b'c'));
        assert_eq!(history.former(), Some((id(b'b'), 121)));
        history.append(&[0; 20]);
        assert_eq!(asks(&history, b'b', 121), Ok(121));
        assert_eq!(asks(&history, b'b', 122), Err(FullSyncNeeded::Parted { asked: 122, shared: 121 }));
        assert_eq!(asks(&history, b'c', 141), Ok(141));
        // The node had nothing of this history before the full synchronisation.
        assert_eq!(asks(&history, b'b', 100), Err(FullSyncNeeded::NotInBacklog(100)));
    }

    #[test]
    fn only_a_branch_without_bytes_is_taken_back() {
        for (bytes, name) in [(0, b'b'), (1, b'c')] {
            let mut history = History::new(id(b'a'));
            history.adopt(id(b'b'), 100, 1 << 20);
            history.branch(id(b'c'));
            history.append(&vec![0; bytes]);
            assert_eq!((history.take_back_branch(), history.id()), (bytes == 0, id(name)));
        }
    }

    #[test]
    fn a_renamed_primary_is_followed_with_the_backlog_kept() {
        let mut history = History::new(id(b'a'));
        history.adopt(id(b'b'), 0, 1 << 20);
        history.append(&[0; 9]);
        history.renamed(id(b'b'), 1 << 20);
        assert_eq!(history.former(), None);
        history.renamed(id(b'c'), 1 << 20);
        assert_eq!(history.former(), Some((id(b'b'), 10)));
        assert_eq!(asks(&history, b'b', 1), Ok(1));
    }

    #[test]
    fn without_a_backlog_the_name_goes() {
        let mut history = History::new(id(b'a'));
        history.begin(id(b'b'), 1 << 20);
        history.append(b"x");
        history.end(id(b'c'));
        history.append(b"not counted");
        assert_eq!((history.offset(), history.id()), (1, id(b'c')));
        assert!(matches!(asks(&history, b'b', 2), Err(FullSyncNeeded::OtherHistory(_))));
    }
}
