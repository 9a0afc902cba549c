//! What a node tells the others of itself beside its heartbeats: where it runs, and whether it has something under way.
//!
//! ```text
//!     1 <program's version> <signs> <mood> <digest> <floor> <missed> <machine> <zone>
//! ```
//!
//! That is one line of text in a MODULE message. The first field is the version of the format; other versions are ignored.
//!
//! 1. A report is sent when it changes, on each new link, and once in a node timeout.
//! 2. A report counts while the link lasts on which it came, because its node may have started again since.
//!
//! Not here: what follows from reports (`forming/spread.rs`, `failover/last_copy.rs`, `failover/stale.rs`).

use crate::LinkId;
use crate::forming::Place;
use crate::membership::nodes::NodeKey;
use crate::step::{Step, View};
use crate::wire::protocols::ModuleMessage;
use std::collections::BTreeMap;

const VERSION: &str = "1";
/// How many characters of a program's version count.
const MAX_RELEASE: usize = 64;
/// For how many ticks a node that has made way still says that it came back. It may have done so before its first link was up.
const MADE_WAY: u64 = 3_000 / crate::machine::TICK_MS;

/// Whether a node lets the cluster change roles to spread them. Later ones weigh more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mood {
    Calm,
    /// The node changes its role, or is a replica that has not caught up.
    Busy,
    /// Slots move, or the node sees another one that is down, stops or has no part.
    Disturbed,
    /// An operator has lately given the node its role.
    Ordered,
    /// The node has `cluster-spread no`.
    Off,
}

const MOODS: [(Mood, &str); 5] = [
    (Mood::Calm, "calm"),
    (Mood::Busy, "busy"),
    (Mood::Disturbed, "disturbed"),
    (Mood::Ordered, "ordered"),
    (Mood::Off, "off"),
];

/// The state of the sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    /// The version of the program.
    pub release: String,
    /// `f`: the sender is a replica that follows its primary's stream.
    pub follows: bool,
    /// `l`: the sender has been told to stop.
    pub is_leaving: bool,
    /// `b`: the sender is a primary that has started again, and a replica may have more data. Or it has just made way for that.
    pub came_back: bool,
    pub mood: Mood,
    /// A number that is equal on nodes that see the same layout.
    pub digest: u64,
    /// How many replicas the sender's shard has to keep.
    pub floor: u16,
    /// The offset that the receiver needs to get the sender's vote.
    pub missed: u64,
    pub place: Place,
}

impl Report {
    pub fn encode(&self) -> Vec<u8> {
        let Report { release, digest, floor, missed, place: Place { zone, machine }, .. } = self;
        let signs = [(self.follows, 'f'), (self.is_leaving, 'l'), (self.came_back, 'b')];
        let signs: String = signs.into_iter().map(|(is_set, sign)| if is_set { sign } else { '-' }).collect();
        let mood = MOODS[self.mood as usize].1;
        format!("{VERSION} {release} {signs} {mood} {digest:x} {floor} {missed} {machine} {zone}")
            .into_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Option<Report> {
        let fields: Vec<&str> = std::str::from_utf8(bytes).ok()?.splitn(9, ' ').collect();
        let [VERSION, release, signs, mood, digest, floor, missed, machine, zone] = fields[..] else {
            return None;
        };
        Some(Report {
            release: release.chars().take(MAX_RELEASE).collect(),
            follows: signs.contains('f'),
            is_leaving: signs.contains('l'),
            came_back: signs.contains('b'),
            mood: MOODS.iter().find(|(_, name)| *name == mood)?.0,
            digest: u64::from_str_radix(digest, 16).ok()?,
            floor: floor.parse().ok()?,
            missed: missed.parse().ok()?,
            place: Place::new(zone, machine),
        })
    }
}

/// The last report of each node, and the last one to it. Each has its link.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    heard: BTreeMap<NodeKey, (LinkId, Report)>,
    /// These have the node's link to us and the tick, too.
    told: BTreeMap<NodeKey, ([Option<LinkId>; 2], Report, u64)>,
    /// The last tick at which this node was a primary that came back.
    came_back_at: Option<u64>,
}

impl Reports {
    /// Returns the report of a node if it counts (rule 2).
    pub fn of(&self, cx: &View<'_>, key: NodeKey) -> Option<&Report> {
        let (link, report) = self.heard.get(&key)?;
        (cx.nodes.get(key)?.inbound == Some(*link)).then_some(report)
    }

    /// Returns the last report of a node, however old it is.
    pub fn last_of(&self, key: NodeKey) -> Option<&Report> {
        self.heard.get(&key).map(|(_, report)| report)
    }

    /// Returns whether a node has been told to stop.
    pub fn is_leaving(&self, cx: &View<'_>, key: NodeKey) -> bool {
        self.of(cx, key).is_some_and(|report| report.is_leaving)
    }

    /// Returns whether a replica follows its primary's stream. Of one without a report, the bus tells only that it has data.
    pub fn follows(&self, cx: &View<'_>, key: NodeKey) -> bool {
        match key == cx.myself {
            true => cx.facts.follows,
            false => cx.answers(key) && self.of(cx, key).map_or(cx.nodes[key].offset > 0, |it| it.follows),
        }
    }

    pub fn receive(&mut self, sender: NodeKey, link: LinkId, report: Report) {
        self.heard.insert(sender, (link, report));
    }

    /// Sends this node's report to the nodes that lack it (rule 1). `missed` gives that field for each.
    pub fn tell(&mut self, cx: &mut Step<'_>, own: &Report, missed: impl Fn(&View<'_>, NodeKey) -> u64) {
        self.heard.retain(|&key, _| cx.nodes.get(key).is_some());
        self.told
            .retain(|&key, (.., tick)| cx.nodes.get(key).is_some() && cx.ticks < *tick + cx.timeout_ticks());
        self.came_back_at = own.came_back.then_some(cx.ticks).or(self.came_back_at);
        let has_made_way =
            cx.is_replica() && self.came_back_at.is_some_and(|tick| cx.ticks < tick + MADE_WAY);
        for (key, node) in cx.others() {
            if !cx.is_linked(key) {
                continue;
            }
            // A node that has no link to us may not know us yet, and drops the report then.
            let links = [node.outbound, node.inbound];
            let report =
                Report { missed: missed(cx, key), came_back: own.came_back || has_made_way, ..own.clone() };
            if self.told.get(&key).is_none_or(|(on, told, _)| *on != links || *told != report) {
                self.told.insert(key, (links, report.clone(), cx.ticks));
                cx.send(key, ModuleMessage::Report(report), false);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Messages of the first version, as nodes of that version send them.
    const STORED: [&str; 2] =
        ["1 0.7.0 f-- calm 9c1f00ab12cd34ef 1 0 6f1c2a eu west 1", "1 0.7.0 -lb disturbed 0 65535 8812  "];

    #[test]
    fn stored_messages_are_read_and_written_back() {
        for stored in STORED {
            assert_eq!(Report::decode(stored.as_bytes()).expect("a report").encode(), stored.as_bytes());
            assert_eq!(Report::decode(stored.replacen('1', "2", 1).as_bytes()), None, "another version");
            assert_eq!(Report::decode(&stored.as_bytes()[..20]), None);
        }
        let report = Report::decode(STORED[0].as_bytes()).expect("a report");
        assert_eq!((report.follows, report.is_leaving, report.mood), (true, false, Mood::Calm));
        assert_eq!((report.floor, report.place), (1, Place::new("eu west 1", "6f1c2a")));
    }
}
