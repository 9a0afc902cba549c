//! Decides whether the snapshot of a full sync has all writes of the replica that gets it.
//!
//! ```text
//!     replica  ..........+-------> the replica's offset     writes after the fork exist only here
//!                         \ fork
//!     primary              '------------> the snapshot
//! ```
//!
//! Each side knows its replication id and the one before it. Offsets are compared only under an id that both know. Whatever
//! cannot be proved counts as missing.

use crate::{GET_ACK, History, PING, ReplicationId};

/// The most bytes after the fork that are searched for a write. The pings of a day have about half as many.
const SEARCHED: u64 = 256 << 10;

/// The place in its history of the snapshot that a primary offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offered {
    /// The replication id in `+FULLRESYNC`.
    pub id: ReplicationId,
    /// The offset there.
    pub offset: u64,
    /// What [`History::former`] returns on the primary, if that is known.
    former: Option<(ReplicationId, u64)>,
}

impl Offered {
    /// Returns what `+FULLRESYNC` tells.
    pub fn new(id: ReplicationId, offset: u64) -> Offered {
        Offered { id, offset, former: None }
    }

    /// Returns the reply to `REPLCONF history 1`: the lines of INFO with the ids of a history.
    pub fn info(id: ReplicationId, former: Option<(ReplicationId, u64)>) -> String {
        let (former, until) = former.map_or((ReplicationId::NONE, -1), |(id, until)| (id, until as i64));
        format!("master_replid:{id}\r\nmaster_replid2:{former}\r\nsecond_repl_offset:{until}\r\n")
    }

    /// Takes the former id from the primary's INFO, unless that describes another history than the snapshot's.
    pub fn handle_info(&mut self, info: &str) {
        let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name));
        let id = |name| ReplicationId::parse(field(name)?.as_bytes());
        if id("master_replid:") == Some(self.id) {
            let until = field("second_repl_offset:").and_then(|text| text.parse().ok());
            self.former = id("master_replid2:").zip(until);
        }
    }

    /// Returns whether the snapshot is known to have every write of this history.
    pub fn has_all_of(&self, own: &History) -> bool {
        // Without a backlog, the offset does not count writes.
        let (Some(backlog), Some(shared)) = (own.backlog(), self.shared_with(own)) else { return false };
        let beyond = own.offset() - shared;
        if beyond > SEARCHED || shared + 1 < backlog.first() {
            return false;
        }
        let mut bytes = Vec::new();
        while (bytes.len() as u64) < beyond {
            bytes.extend_from_slice(backlog.read(shared + 1 + bytes.len() as u64));
        }
        has_no_write(&bytes)
    }

    /// Returns the offset up to which both histories are the same.
    fn shared_with(&self, own: &History) -> Option<u64> {
        let shared = |(id, end): (ReplicationId, u64)| {
            ends(self.id, self.offset, self.former)
                .find(|theirs| theirs.0 == id)
                .map(|theirs| end.min(theirs.1))
        };
        ends(own.id(), own.offset(), own.former()).filter_map(shared).max()
    }
}

/// Returns the ids of a history, each with the offset of its last byte.
fn ends(
    id: ReplicationId,
    offset: u64,
    former: Option<(ReplicationId, u64)>,
) -> impl Iterator<Item = (ReplicationId, u64)> {
    let former = former.map(|(id, until)| (id, until.saturating_sub(1).min(offset)));
    [(id, offset)].into_iter().chain(former)
}

/// Returns whether a part of a stream only keeps the link alive.
fn has_no_write(mut bytes: &[u8]) -> bool {
    let begins =
        |bytes: &[u8], with: &[u8]| bytes.get(..with.len()).is_some_and(|it| it.eq_ignore_ascii_case(with));
    while let Some(command) = [PING, GET_ACK].into_iter().find(|command| begins(bytes, command)) {
        bytes = &bytes[command.len()..];
    }
    bytes.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITE: &[u8] = b"*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n";

    fn id(digit: u8) -> ReplicationId {
        ReplicationId::parse(&[digit; 40]).expect("forty digits")
    }

    /// Returns the history `a` at the offset 100.
    fn own() -> History {
        let mut history = History::new(id(b'x'));
        history.adopt(id(b'a'), 100, 1 << 20);
        history
    }

    /// Returns the snapshot of a primary that has left the history `a` after this offset.
    fn forked_at(offset: u64) -> Offered {
        let mut offered = Offered::new(id(b'b'), 9_000);
        offered.handle_info(&Offered::info(id(b'b'), Some((id(b'a'), offset + 1))));
        offered
    }

    #[test]
    fn a_replica_that_is_only_behind_loses_nothing() {
        for offset in [99, 100, 5_000] {
            assert_eq!(Offered::new(id(b'a'), offset).has_all_of(&own()), offset >= 100);
            assert_eq!(forked_at(offset).has_all_of(&own()), offset >= 100);
        }
    }

    #[test]
    fn only_writes_after_the_fork_count() {
        let mut own = own();
        own.branch(id(b'c'));
        [PING, GET_ACK, &PING.to_ascii_uppercase()].repeat(2_000).iter().for_each(|bytes| own.append(bytes));
        let offers = [forked_at(100), forked_at(5_000), Offered::new(id(b'a'), u64::MAX)];
        assert!(offers.iter().all(|offered| offered.has_all_of(&own)));
        [WRITE, PING].iter().for_each(|bytes| own.append(bytes));
        assert!(!offers.iter().any(|offered| offered.has_all_of(&own)));
    }

    #[test]
    fn what_is_not_known_counts_as_missing() {
        assert!(!Offered::new(id(b'a'), 100).has_all_of(&History::new(id(b'a'))));
        let of_other_history = Offered::info(id(b'c'), Some((id(b'a'), 500)));
        let from_zero = Offered::info(id(b'b'), Some((id(b'a'), 0)));
        for info in ["OK", &Offered::info(id(b'b'), None), &of_other_history, &from_zero] {
            let mut offered = Offered::new(id(b'b'), 9_000);
            offered.handle_info(info);
            assert!(!offered.has_all_of(&own()), "{info}");
        }
    }

    #[test]
    fn version_1_of_the_reply_stays() {
        let (b, a) = ("b".repeat(40), "a".repeat(40));
        let sample = format!("master_replid:{b}\r\nmaster_replid2:{a}\r\nsecond_repl_offset:7\r\n");
        assert_eq!(Offered::info(id(b'b'), Some((id(b'a'), 7))), sample);
    }
}
