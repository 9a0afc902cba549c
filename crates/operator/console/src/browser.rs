//! The browser for keys: a search by pattern over all databases and shards, in pages, and the view of one value.
//!
//! ```text
//!     place --poll_question--> BROWSE KEYS at the owner of its slot --handle_answer--> rows, gaps, the next place
//! ```
//!
//! 1. A search goes through the databases, and in each through the slots in ascending order. So its place holds through moves
//!    of slots and failovers. A key that exists all the time is found, perhaps twice, or its slot is named in a gap.
//! 2. The list of the nodes may be old. When a node denies having a slot, the page ends, and the next one asks for a new list.
//!    Only a second denial makes a gap.
//! 3. A page has bounds for its rows and its steps. It may be empty although the search goes on.
//! 4. The owner leaves out the keys that the user may not read there, and this module those that the user may not read here.

mod key;
pub(crate) mod names;
pub mod value;

use crate::keys::Rights;
use crate::nodes::{Node, Way};
use crate::replies::{Answer, Call, Gap, UNKNOWN_FORM, array, bytes, number, reply};
use crate::service::Service;
use key::Key;
use serde::Serialize;
use slot::{SLOTS, Slot, SlotRange};
use std::collections::BTreeSet;

/// A page ends when it has so many rows or gaps, or has taken so many steps.
const ROWS: usize = 100;
const MOST_STEPS: usize = 64;
/// The most keys of one reply. A node returns far fewer.
const MOST_OF_A_STEP: usize = 1000;
/// The most bytes of a pattern, and of a node's position in a slot.
const LONGEST_PATTERN: usize = 1024;
const LONGEST_POSITION: usize = 80;

/// What a user may see and run on the node that serves the console.
pub trait BrowsingRights: Rights {
    /// Returns whether the user may use a database.
    fn has_database(&self, db: u64) -> bool;
    /// Returns whether the user may run a command in a database.
    fn may_run(&self, db: u64, command: &[&[u8]]) -> bool;
}

/// The work for one page of a search.
#[derive(Debug)]
pub struct Search {
    pattern: Vec<u8>,
    /// `None` at the end.
    place: Option<Place>,
    /// The last slot of the question that is out.
    last_asked: u16,
    steps_left: usize,
    rows: Vec<Key>,
    gaps: Vec<Gap>,
}

/// Where a search goes on. As a cursor it is `db.slot.position.is_retry`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Place {
    db: u64,
    slot: u16,
    /// What the owner has told of the place within the slot.
    position: String,
    /// Whether a node has denied having the slot (rule 2).
    is_retry: bool,
}

/// A page of a search.
#[derive(Debug, Serialize)]
pub struct Page {
    rows: Vec<Key>,
    gaps: Vec<Gap>,
    /// Gives the next page. `None` at the end.
    cursor: Option<String>,
    /// The database and the slot that the search has come to.
    reached: Option<(u64, u16)>,
}

/// Which node has which slots.
pub struct Owners<'a> {
    /// Each range with its owner, and why that cannot be asked.
    ranges: Vec<(SlotRange, &'a Node, Option<String>)>,
    /// The databases that have keys on some node.
    databases: BTreeSet<u64>,
}

impl<'a> Owners<'a> {
    /// Reads the nodes. A standalone node has all slots itself, also if it is a replica.
    pub fn new(is_cluster: bool, nodes: &'a [Node]) -> Owners<'a> {
        let service = Service::of(nodes);
        let all = [SlotRange { first: Slot::MIN, last: Slot::MAX }];
        let mut ranges = Vec::new();
        for node in nodes {
            let obstacle = match service.unserved.get(&node.id) {
                Some(obstacle) => Some(obstacle.words().into()),
                None if node.figures.is_none() => Some(node.silence.clone().unwrap_or_default()),
                None => (!node.is_ringslot()).then(|| "only Ringslot nodes show their keys".into()),
            };
            let own = if !is_cluster && node.way == Way::Here { &all[..] } else { &node.slots[..] };
            ranges.extend(own.iter().map(|range| (*range, node, obstacle.clone())));
        }
        ranges.sort_by_key(|(range, ..)| range.first);
        let used = nodes.iter().filter_map(|node| node.figures.as_ref()).flat_map(|it| &it.signs.databases);
        Owners { ranges, databases: used.copied().chain([0]).collect() }
    }

    /// Returns the last slot of the range that has this slot, and the owner to ask. Without one, it returns why.
    fn find(&self, slot: u16) -> (u16, Result<&'a Node, Gap>) {
        match self.ranges.get(self.ranges.partition_point(|(range, ..)| range.last.get() < slot)) {
            Some((range, node, obstacle)) if range.first.get() <= slot => {
                (range.last.get(), obstacle.as_ref().map_or(Ok(*node), |why| Err(node.gap(why))))
            }
            next => (
                next.map_or(SLOTS, |(range, ..)| range.first.get()) - 1,
                Err(Gap { node: "the cluster".into(), reason: "slots have no owner".into() }),
            ),
        }
    }
}

impl Place {
    fn at(db: u64, slot: u16) -> Place {
        Place { db, slot, position: "0".into(), is_retry: false }
    }

    fn read(cursor: &str) -> Option<Place> {
        let [db, slot, position, retry] = cursor.split('.').collect::<Vec<_>>()[..] else { return None };
        Some(Place {
            db: db.parse::<u32>().ok()?.into(),
            slot: slot.parse().ok().filter(|slot| *slot <= SLOTS)?,
            position: read_position(position.as_bytes())?,
            is_retry: retry == "1",
        })
    }
}

fn read_position(text: &[u8]) -> Option<String> {
    let is_simple = text.len() <= LONGEST_POSITION && text.iter().all(u8::is_ascii_alphanumeric);
    is_simple.then(|| String::from_utf8_lossy(text).into_owned())
}

impl Search {
    /// Begins a page: the first one, or that of a cursor. Fails with a sentence if the pattern or the cursor is wrong.
    pub fn new(pattern: &str, cursor: Option<&str>) -> Result<Search, String> {
        let pattern = names::pattern(if pattern.is_empty() { "*" } else { pattern });
        if pattern.len() > LONGEST_PATTERN {
            return Err(format!("A pattern may have {LONGEST_PATTERN} bytes."));
        }
        let place =
            cursor.map_or(Some(Place::at(0, 0)), Place::read).ok_or("This is no cursor of a search.")?;
        let (rows, gaps) = Default::default();
        Ok(Search { pattern, place: Some(place), last_asked: 0, steps_left: MOST_STEPS, rows, gaps })
    }

    /// Returns whether the list of the nodes has to be renewed for this page (rule 2).
    pub fn needs_new_nodes(&self) -> bool {
        self.place.as_ref().is_some_and(|place| place.is_retry)
    }

    /// Returns the next node to ask with its question, or `None` when the page is complete. Fails with a sentence if the user
    /// may not search.
    pub fn poll_question<'a>(
        &mut self,
        owners: &Owners<'a>,
        rights: &impl BrowsingRights,
    ) -> Result<Option<(&'a Node, Call)>, String> {
        while let Some(place) = self.place.clone() {
            if place.slot == SLOTS || !rights.has_database(place.db) {
                let next = owners.databases.range(place.db + 1..).next();
                self.place = next.map(|db| Place::at(*db, 0));
                continue;
            }
            if self.steps_left == 0 || self.rows.len() >= ROWS || self.gaps.len() >= ROWS {
                break;
            }
            let (last, owner) = owners.find(place.slot);
            let numbers = [place.db, place.slot.into(), last.into()].map(|it| it.to_string());
            let [db, first, end] = numbers.each_ref().map(String::as_bytes);
            let question: [&[u8]; 7] =
                [b"BROWSE", b"KEYS", db, first, end, place.position.as_bytes(), &self.pattern];
            if !rights.may_run(place.db, &question) || !rights.may_run(place.db, &[b"SCAN", b"0"]) {
                return Err("This user may not list keys. That needs +scan and +browse|keys (NOPERM).".into());
            }
            match owner {
                Ok(node) => {
                    (self.last_asked, self.steps_left) = (last, self.steps_left - 1);
                    return Ok(Some((node, question.map(<[u8]>::to_vec).to_vec())));
                }
                Err(gap) => self.pass_over(place.db, last, gap),
            }
        }
        Ok(None)
    }

    /// Takes the answer of the node that [`Search::poll_question`] has named.
    pub fn handle_answer(&mut self, node: &Node, answer: &Answer, rights: &impl BrowsingRights) {
        let Some(place) = self.place.clone() else { return };
        let step = reply(answer, 0)
            .and_then(|reply| self.take_step(node, &place, reply, rights).ok_or_else(|| UNKNOWN_FORM.into()));
        match step {
            Ok(()) => {}
            Err(why) if is_denial(&why) && !place.is_retry => {
                (self.place, self.steps_left) = (Some(Place { is_retry: true, ..place }), 0);
            }
            Err(why) => self.pass_over(place.db, self.last_asked, node.gap(explain(why))),
        }
    }

    /// Returns the page.
    pub fn finish(self) -> Page {
        let cursor = |it: &Place| format!("{}.{}.{}.{}", it.db, it.slot, it.position, u8::from(it.is_retry));
        Page {
            rows: self.rows,
            gaps: self.gaps,
            cursor: self.place.as_ref().map(cursor),
            reached: self.place.map(|place| (place.db, place.slot)),
        }
    }

    /// Takes a reply to BROWSE KEYS. Returns `None` if it has another form.
    fn take_step(
        &mut self,
        node: &Node,
        place: &Place,
        reply: &resp::Response,
        rights: &impl BrowsingRights,
    ) -> Option<()> {
        let [next, position, rows, migrating, ..] = array(reply)? else { return None };
        let slot =
            u16::try_from(number(next)?).ok().filter(|it| (place.slot..=self.last_asked + 1).contains(it))?;
        let position = read_position(bytes(position)?)?;
        for row in array(rows).filter(|rows| rows.len() <= MOST_OF_A_STEP)? {
            let (name, key) = Key::read(node, place.db, row)?;
            match rights.may_read(place.db, name) {
                true => self.rows.push(key),
                // The rest of the name might have made it readable.
                false if key.is_cut() => self.note(node.gap("keys with very long names are left out")),
                false => {}
            }
        }
        for slot in array(migrating)?.iter().filter_map(number).take(ROWS) {
            self.note(
                node.gap(format!("slot {slot} is being moved, and the keys that have left are missing")),
            );
        }
        self.place = Some(Place { position, ..Place::at(place.db, slot) });
        Some(())
    }

    /// Goes on behind a slot, and notes that keys are missing.
    fn pass_over(&mut self, db: u64, last: u16, gap: Gap) {
        self.note(gap);
        self.place = Some(Place::at(db, last + 1));
    }

    fn note(&mut self, gap: Gap) {
        if !self.gaps.contains(&gap) {
            self.gaps.push(gap);
        }
    }
}

/// Returns whether an error says that the node does not have the slot or the key, or not for sure.
fn is_denial(error: &str) -> bool {
    ["CLUSTERDOWN Hash slot", "MOVED ", "ASK ", "TRYAGAIN"].iter().any(|start| error.starts_with(start))
}

/// Returns the reason for an error of BROWSE. Some errors quote the arguments.
fn explain(error: String) -> String {
    match () {
        () if is_denial(&error) => "slots are moving to another node, so try again".into(),
        () if error.starts_with("ERR unknown command") => "its version cannot show keys".into(),
        () => error,
    }
}

#[cfg(test)]
mod tests;
