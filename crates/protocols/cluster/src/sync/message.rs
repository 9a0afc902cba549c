//! The messages of sync commit. They travel in MODULE messages, which other servers ignore.
//!
//! A message is the version `1`, its kind and its values, as words with one space between them.

use super::record::{Ballot, Record};

/// The first word of each message. Messages of other versions are ignored.
const VERSION: &str = "1";
/// The most words of a message.
const MAX_WORDS: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// Do you know sync commit? Any message says that its sender does.
    Hello,
    /// The answer to `Hello`, and to the `Tell` of a voter.
    Here,
    /// A primary asks for consent to a first record: that of its replica, or that of another primary.
    Offer {
        draft: Record,
        to_replica: bool,
    },
    /// A leader asks a primary that is no voter to keep a record which a majority has stored.
    Keep(Record),
    /// The answer to either.
    Consent {
        name: u64,
    },
    /// The first round of a change.
    Ask {
        name: u64,
        ballot: Ballot,
    },
    Promise {
        name: u64,
        ballot: Ballot,
        record: Option<Record>,
    },
    /// The second round of a change.
    Store(Record),
    Stored {
        name: u64,
        ballot: Ballot,
    },
    /// The answer to either round, if the voter has promised another ballot that is not lower.
    Refused {
        name: u64,
        promised: Ballot,
    },
    /// Asks a voter for its record, without a promise. The answer is `Tell`.
    Query {
        name: u64,
    },
    Tell(Record, Standing),
    /// A member asks its leader to drop it.
    Leave,
    /// A leader tells its replicas the offset at which the stream has all keys of an import.
    Imported {
        job: u64,
        offset: u64,
    },
    /// A node that is no member adds to its answer to a `Query` that its copy has the keys of this import.
    Intact {
        name: u64,
        job: u64,
    },
    /// The source of a hand-over passes CLUSTER SYNC ACCEPT-LOSS on to such a node.
    AcceptLoss {
        name: u64,
    },
}

/// What the sender of a `Tell` has to do with the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The sender only stores the record.
    Voter,
    /// The sender is in the shard, and its copy is not in the record.
    Outsider,
    /// The sender's copy is in the record, or is still being loaded.
    Member,
    /// The sender leads in the term with this number, and a majority has stored the record.
    Leader(u64),
}

impl Message {
    pub fn encode(&self) -> Vec<u8> {
        let words = match self {
            Message::Hello => "hello".to_owned(),
            Message::Here => "here".to_owned(),
            Message::Offer { draft, to_replica: true } => format!("offer {draft} replica"),
            Message::Offer { draft, to_replica: false } => format!("offer {draft} primary"),
            Message::Keep(record) => format!("keep {record}"),
            Message::Consent { name } => format!("consent {name}"),
            Message::Ask { name, ballot } => format!("ask {name} {ballot}"),
            Message::Promise { name, ballot, record: None } => format!("promise {name} {ballot}"),
            Message::Promise { name, ballot, record: Some(record) } => {
                format!("promise {name} {ballot} {record}")
            }
            Message::Store(record) => format!("store {record}"),
            Message::Stored { name, ballot } => format!("stored {name} {ballot}"),
            Message::Refused { name, promised } => format!("refused {name} {promised}"),
            Message::Query { name } => format!("query {name}"),
            Message::Tell(record, Standing::Voter) => format!("tell {record} voter"),
            Message::Tell(record, Standing::Outsider) => format!("tell {record} outsider"),
            Message::Tell(record, Standing::Member) => format!("tell {record} member"),
            Message::Tell(record, Standing::Leader(term)) => format!("tell {record} leader {term}"),
            Message::Leave => "leave".to_owned(),
            Message::Imported { job, offset } => format!("imported {job} {offset}"),
            Message::Intact { name, job } => format!("intact {name} {job}"),
            Message::AcceptLoss { name } => format!("accept-loss {name}"),
        };
        format!("{VERSION} {words}").into_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<Message> {
        let words: Vec<&str> = std::str::from_utf8(bytes).ok()?.splitn(MAX_WORDS, ' ').collect();
        let number = |text: &str| text.parse::<u64>().ok();
        Some(match *words.strip_prefix(&[VERSION])? {
            ["hello"] => Message::Hello,
            ["here"] => Message::Here,
            ["offer", draft, to @ ("replica" | "primary")] => {
                Message::Offer { draft: Record::parse(draft)?, to_replica: to == "replica" }
            }
            ["keep", record] => Message::Keep(Record::parse(record)?),
            ["consent", name] => Message::Consent { name: number(name)? },
            ["ask", name, ballot] => Message::Ask { name: number(name)?, ballot: Ballot::parse(ballot)? },
            ["promise", name, ballot, ref record @ ..] => Message::Promise {
                name: number(name)?,
                ballot: Ballot::parse(ballot)?,
                record: match record.first() {
                    Some(record) => Some(Record::parse(record)?),
                    None => None,
                },
            },
            ["store", record] => Message::Store(Record::parse(record)?),
            ["stored", name, ballot] => {
                Message::Stored { name: number(name)?, ballot: Ballot::parse(ballot)? }
            }
            ["refused", name, ballot] => {
                Message::Refused { name: number(name)?, promised: Ballot::parse(ballot)? }
            }
            ["query", name] => Message::Query { name: number(name)? },
            ["tell", record, ref standing @ ..] => {
                let standing = match *standing {
                    ["voter"] => Standing::Voter,
                    ["outsider"] => Standing::Outsider,
                    ["member"] => Standing::Member,
                    ["leader", term] => Standing::Leader(number(term)?),
                    _ => return None,
                };
                Message::Tell(Record::parse(record)?, standing)
            }
            ["leave"] => Message::Leave,
            ["imported", job, offset] => Message::Imported { job: number(job)?, offset: number(offset)? },
            ["intact", name, job] => Message::Intact { name: number(name)?, job: number(job)? },
            ["accept-loss", name] => Message::AcceptLoss { name: number(name)? },
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each kind of message of the first version, one on a line.
    const STORED: &str = include_str!("samples/messages-1.txt");

    #[test]
    fn stored_messages_are_read_and_written_back() {
        for line in STORED.lines() {
            assert_eq!(Message::decode(line.as_bytes()).expect(line).encode(), line.as_bytes());
            assert_eq!(Message::decode(format!("2{}", &line[1..]).as_bytes()), None, "another version");
            assert_eq!(Message::decode(format!("{line} more").as_bytes()), None, "{line} more");
        }
    }
}
