//! What nodes tell each other while a shard grows, in a MODULE message, which other servers ignore.
//!
//! ```text
//!     version 1, a letter for the kind; a request goes on: cluster-shards (2 bytes), room (8 bytes), a count, so many ranges
//! ```

use crate::moves::open_slots::{read_ranges, write_ranges};
use slot::SlotSet;

/// The version of the messages. Others are ignored.
const VERSION: u8 = 1;
const ASK: u8 = b'A';

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// A growing primary asks for the first of these slots that fit into `room` bytes.
    Ask {
        shards: u16,
        room: u64,
        slots: Box<SlotSet>,
    },
    Answer(Answer),
    /// A primary tells its replicas that their shard grows.
    Growing,
    /// A primary tells a replica that their shard does not grow.
    Grown,
    /// A replica asks its primary whether their shard still grows.
    StillGrowing,
}

/// What a giver does about a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// A migration begins.
    Giving,
    /// The giver moves other slots, or sees the cluster in another way.
    Busy,
    /// The giver pauses after a migration that has failed.
    Failed,
    /// Not even one slot fits.
    NoRoom,
}

/// The messages that are a letter alone.
const LETTERS: [(u8, Message); 7] = [
    (b'g', Message::Answer(Answer::Giving)),
    (b'b', Message::Answer(Answer::Busy)),
    (b'f', Message::Answer(Answer::Failed)),
    (b'n', Message::Answer(Answer::NoRoom)),
    (b'+', Message::Growing),
    (b'-', Message::Grown),
    (b'?', Message::StillGrowing),
];

impl Message {
    pub fn encode(&self) -> Vec<u8> {
        let letter = LETTERS.iter().find(|(_, message)| message == self).map_or(ASK, |(letter, _)| *letter);
        let mut bytes = vec![VERSION, letter];
        if let Message::Ask { shards, room, slots } = self {
            bytes.extend(shards.to_be_bytes().into_iter().chain(room.to_be_bytes()));
            write_ranges(slots, &mut bytes);
        }
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        match bytes {
            [VERSION, ASK, rest @ ..] => {
                let (shards, rest) = rest.split_first_chunk()?;
                let (room, mut rest) = rest.split_first_chunk()?;
                let slots = Box::new(read_ranges(&mut rest)?);
                Some(Message::Ask {
                    shards: u16::from_be_bytes(*shards),
                    room: u64::from_be_bytes(*room),
                    slots,
                })
            }
            [VERSION, letter] => {
                LETTERS.into_iter().find(|(its, _)| its == letter).map(|(_, message)| message)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use slot::Slot;

    #[test]
    fn stored_messages_are_read_and_written_back() {
        let ask = Message::Ask { shards: 5, room: 256, slots: Box::new(Slot::all().take(3).collect()) };
        let stored: [(&[u8], Message); 3] = [
            (b"\x01A\0\x05\0\0\0\0\0\0\x01\0\0\x01\0\0\0\x02", ask),
            (b"\x01n", Message::Answer(Answer::NoRoom)),
            (b"\x01+", Message::Growing),
        ];
        for (bytes, message) in stored {
            assert_eq!(message.encode(), bytes);
            assert_eq!(Message::decode(bytes), Some(message));
            assert!((0..bytes.len()).all(|length| Message::decode(&bytes[..length]).is_none()));
            assert_eq!(Message::decode(&[&[2], &bytes[1..]].concat()), None, "another version");
        }
    }
}
