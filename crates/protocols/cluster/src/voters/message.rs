//! The messages about voters, in MODULE messages to `RINGVOTE`.
//!
//! ```text
//!     1 here node|witness asks|answers [<record>]
//! ```
//!
//! Those of the two rounds are the same as in sync commit.

use crate::sync::{self, Record};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// The sender knows lists of voters, and this is its newest record. It `asks` for the same of the receiver.
    Here {
        is_witness: bool,
        asks: bool,
        record: Option<Record>,
    },
    Round(sync::Message),
}

impl Message {
    /// Returns whether the sender is a witness, if the message tells that.
    pub fn is_of_witness(&self) -> Option<bool> {
        match self {
            Message::Here { is_witness, .. } => Some(*is_witness),
            Message::Round(_) => None,
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        match self {
            Message::Here { is_witness, asks, record } => {
                let (kind, way) =
                    (if *is_witness { "witness" } else { "node" }, if *asks { "asks" } else { "answers" });
                let record = record.as_ref().map(|record| format!(" {record}")).unwrap_or_default();
                format!("1 here {kind} {way}{record}").into_bytes()
            }
            Message::Round(message) => message.encode(),
        }
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        match std::str::from_utf8(bytes).ok()?.splitn(5, ' ').collect::<Vec<_>>()[..] {
            ["1", "here", kind @ ("node" | "witness"), way @ ("asks" | "answers"), ref record @ ..] => {
                Some(Message::Here {
                    is_witness: kind == "witness",
                    asks: way == "asks",
                    record: match record.first() {
                        Some(record) => Some(Record::parse(record)?),
                        None => None,
                    },
                })
            }
            _ => sync::Message::decode(bytes).map(Message::Round),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_messages_are_read_and_written_back() {
        for line in include_str!("samples/messages-1.txt").lines() {
            assert_eq!(Message::decode(line.as_bytes()).expect(line).encode(), line.as_bytes());
            assert_eq!(Message::decode(format!("2{}", &line[1..]).as_bytes()), None, "another version");
            assert_eq!(Message::decode(format!("{line} more").as_bytes()), None, "{line} more");
        }
    }
}
