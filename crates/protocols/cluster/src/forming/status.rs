//! What nodes tell each other while a cluster forms: one line of text in a MODULE message, which other servers ignore.
//!
//! ```text
//!     1 <stage> <shards> <replicas> <founder,ballot promised> <ballot founded> <ballot void> <ballot,part offered> <machine> <zone>
//! ```
//!
//! The first field is the version; other versions are ignored. A missing pair is `-`, a missing ballot 0.

use crate::NodeId;
use slot::SlotRange;
use std::fmt;

const VERSION: &str = "1";
/// How many characters of a zone or a machine count.
const MAX_NAME: usize = 255;

/// How far a node is from having a part.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// The node has a part, or does not look for one.
    #[default]
    Settled,
    /// The node cannot take a part yet.
    Waiting,
    /// The node has found no cluster, and is ready to found one.
    Founding,
    /// The node has found a cluster, and is ready to become a replica.
    Joining,
}

const STAGES: [(Stage, &str); 4] = [
    (Stage::Settled, "settled"),
    (Stage::Waiting, "waiting"),
    (Stage::Founding, "founding"),
    (Stage::Joining, "joining"),
];

/// What a node is in a new cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Primary(SlotRange),
    Replica(NodeId),
    /// The cluster is founded without it, and it joins then.
    Spare,
}

impl Part {
    fn parse(text: &str) -> Option<Part> {
        match text {
            "spare" => Some(Part::Spare),
            _ => NodeId::parse(text.as_bytes())
                .map(Part::Replica)
                .or_else(|| text.parse().ok().map(Part::Primary)),
        }
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Part::Primary(slots) => slots.fmt(f),
            Part::Replica(primary) => primary.fmt(f),
            Part::Spare => f.write_str("spare"),
        }
    }
}

/// A part that a node takes if the founder says so. nodes.conf has it as `founder,ballot,part`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Promise {
    pub(super) founder: NodeId,
    pub(super) ballot: u64,
    pub(super) part: Part,
}

impl Promise {
    pub fn parse(text: &str) -> Option<Promise> {
        let (founder, offer) = text.split_once(',')?;
        let (ballot, part) = parse_offer(offer)?;
        Some(Promise { founder: NodeId::parse(founder.as_bytes())?, ballot, part })
    }
}

impl fmt::Display for Promise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{},{}", self.founder, self.ballot, self.part)
    }
}

fn parse_offer(text: &str) -> Option<(u64, Part)> {
    let (ballot, part) = text.split_once(',')?;
    Some((ballot.parse().ok().filter(|&ballot| ballot != 0)?, Part::parse(part)?))
}

/// Where a node runs. Only equality counts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    pub zone: String,
    pub machine: String,
}

impl Place {
    pub fn new(zone: &str, machine: &str) -> Place {
        let machine = machine.chars().filter(|&letter| letter != ' ');
        Place { zone: zone.chars().take(MAX_NAME).collect(), machine: machine.take(MAX_NAME).collect() }
    }
}

/// The state of the sender, and what it has to say to the receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Status {
    pub stage: Stage,
    pub shards: u16,
    pub replicas: u16,
    /// The founder and the ballot of the sender's promise.
    pub promised: Option<(NodeId, u64)>,
    /// The ballot by which the sender's cluster was founded.
    pub founded: u64,
    /// A ballot of the sender that the receiver's promise need not wait for.
    pub void: u64,
    /// The sender's ballot, and the receiver's part in it.
    pub offer: Option<(u64, Part)>,
    pub place: Place,
}

impl Status {
    pub fn encode(&self) -> Vec<u8> {
        let Status { shards, replicas, founded, void, place: Place { zone, machine }, .. } = self;
        let stage = STAGES[self.stage as usize].1;
        let promised =
            self.promised.map_or("-".to_owned(), |(founder, ballot)| format!("{founder},{ballot}"));
        let offer = self.offer.map_or("-".to_owned(), |(ballot, part)| format!("{ballot},{part}"));
        format!("{VERSION} {stage} {shards} {replicas} {promised} {founded} {void} {offer} {machine} {zone}")
            .into_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<Status> {
        let fields: Vec<&str> = std::str::from_utf8(bytes).ok()?.splitn(10, ' ').collect();
        let [VERSION, stage, shards, replicas, promised, founded, void, offer, machine, zone] = fields[..]
        else {
            return None;
        };
        Some(Status {
            stage: STAGES.iter().find(|(_, name)| *name == stage)?.0,
            shards: shards.parse().ok()?,
            replicas: replicas.parse().ok()?,
            promised: match promised.split_once(',') {
                Some((founder, ballot)) => Some((NodeId::parse(founder.as_bytes())?, ballot.parse().ok()?)),
                None => None,
            },
            founded: founded.parse().ok()?,
            void: void.parse().ok()?,
            offer: if offer == "-" { None } else { Some(parse_offer(offer)?) },
            place: Place::new(zone, machine),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Messages of the first version, as nodes of that version send them.
    const STORED: [&str; 3] = [
        "1 founding 3 1 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa,7 0 5 9,0-5460 6f1c2a eu west 1",
        "1 joining 3 1 - 0 0 9,bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb  ",
        "1 settled 0 1 - 18446744073709551615 0 - 6f1c2a ",
    ];

    #[test]
    fn stored_messages_are_read_and_written_back() {
        for stored in STORED {
            assert_eq!(Status::decode(stored.as_bytes()).expect("a status").encode(), stored.as_bytes());
            assert_eq!(Status::decode(stored.replacen('1', "2", 1).as_bytes()), None, "another version");
            assert_eq!(Status::decode(&stored.as_bytes()[..20]), None);
        }
        let status = Status::decode(STORED[0].as_bytes()).expect("a status");
        assert_eq!((status.stage, status.shards, status.replicas, status.void), (Stage::Founding, 3, 1, 5));
        assert_eq!(status.offer, Some((9, Part::Primary("0-5460".parse().expect("slots")))));
        assert_eq!(status.place, Place::new("eu west 1", "6f1c2a"));
    }
}
