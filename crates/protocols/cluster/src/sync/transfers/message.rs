//! The messages of a hand-over, in MODULE messages to `RINGDEED`.
//!
//! ```text
//!     version 1, kind, job, the sender's record and shard, the receiver's record and shard; numbers have eight bytes
//! ```

use crate::sync::holdings::Party;
use crate::{NodeId, ShardId};

/// The version of the messages. Others are ignored.
const VERSION: u8 = 1;
/// Stands for the record of a shard that has none, or whose record the sender does not know.
pub(super) const NO_RECORD: u64 = 0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The target has begun the import.
    Expected = 1,
    /// The source has the job, and will make its slots a gift to the record that this message names.
    Offered,
    /// The source has the gift, and asks what has become of it.
    Given,
    /// The target has the receipt.
    Taken,
    /// The target has not taken the gift, and never will.
    Refused,
    /// The source has the gift no more.
    Closed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub kind: Kind,
    pub job: u64,
    pub from: Party,
    pub to: Party,
}

impl Message {
    /// Returns the answer of this kind.
    pub fn answer(self, kind: Kind) -> Message {
        Message { kind, job: self.job, from: self.to, to: self.from }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![VERSION, self.kind as u8];
        bytes.extend(self.job.to_be_bytes());
        for party in [self.from, self.to] {
            bytes.extend(party.record.to_be_bytes());
            bytes.extend(party.shard.as_bytes());
        }
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        use Kind::*;
        let (&kind, rest) = bytes.strip_prefix(&[VERSION])?.split_first()?;
        let kind =
            [Expected, Offered, Given, Taken, Refused, Closed].into_iter().find(|one| *one as u8 == kind)?;
        let (job, rest) = rest.split_first_chunk()?;
        let (from, to) = rest.split_at_checked(8 + NodeId::LEN)?;
        let party = |bytes: &[u8]| {
            let (record, shard) = bytes.split_first_chunk()?;
            Some(Party { record: u64::from_be_bytes(*record), shard: ShardId::parse(shard)? })
        };
        Some(Message { kind, job: u64::from_be_bytes(*job), from: party(from)?, to: party(to)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first version of the message, as nodes of that version send it.
    const STORED: &[u8] =
        b"\x01\x04\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\x01\0aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\
                            \0\0\0\0\0\0\0\x02bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";

    #[test]
    fn a_stored_message_is_read_and_written_back() {
        let message = Message::decode(STORED).expect("a message");
        assert_eq!(
            (message.kind, message.job, message.from.record, message.to.record),
            (Kind::Taken, 7, 256, 2)
        );
        assert_eq!(message.encode(), STORED);
        assert!((0..STORED.len()).all(|len| Message::decode(&STORED[..len]).is_none()));
        assert_eq!(Message::decode(&[&[2], &STORED[1..]].concat()), None, "another version");
    }
}
