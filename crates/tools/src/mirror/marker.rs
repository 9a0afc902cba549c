//! The key by which a mirror claims its target, from its start until the switch.
//!
//! 1. A later run finds the key, and knows that the target's keys are its own. After the switch, the key is gone, so a mirror that
//!    starts again by mistake overwrites nothing.
//! 2. A source with the key is refused, so only one direction runs at a time.
//! 3. A new run writes its number into the key, and closes the connections of the old one. That looks at the key before it writes
//!    again, and stops.

use super::fault::{Fault, Step};
use super::lineage::Lineage;
use super::nodes::{Listing, Side};
use crate::restore::payloads::now_ms;
use resp::Response;
use serde::{Deserialize, Serialize};
use slot::{Slot, SlotSet};
use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

const KEY: &str = "ringslot:mirror";
const VERSION: u32 = 1;

/// The value of the key, as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    version: u32,
    /// The hosts of the source's URL.
    source: String,
    /// A later run has a higher number.
    run: u64,
    pub lineage: Lineage,
    /// The libraries and indexes that the source has had. Only these are deleted when it has them no more.
    pub definitions: BTreeSet<String>,
    #[serde(skip)]
    claim: Claim,
}

/// What this run expects to find in the key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Claim {
    /// This run has not written the key yet, or has deleted it.
    #[default]
    Unwritten,
    Held,
    /// The key's node has restarted or was replaced. That node may be empty, or have the key of an earlier run. If it has only
    /// other keys, it is not ours.
    Shaken,
}

pub fn is_its_key(database: u64, name: &[u8]) -> bool {
    database == 0 && name == KEY.as_bytes()
}

/// Returns the refusal of a source that has the key.
pub fn in_source() -> Fault {
    Fault::Fatal(format!(
        "The source is the target of another mirror, and only one direction can run at a time. Let that mirror finish. If it \
         cannot, stop it and delete the key {KEY} in this source."
    ))
}

fn its_slot() -> Slot {
    slot::slot_of(KEY.as_bytes())
}

fn call(side: &mut Side, args: &[&str]) -> Step<Response> {
    side.ask(side.home(its_slot()), 0, args)
}

fn parse(json: &[u8]) -> Step<Marker> {
    let marker = serde_json::from_slice(json).ok().filter(|marker: &Marker| marker.version == VERSION);
    marker
        .ok_or_else(|| Fault::Fatal(format!("The target has a key {KEY} that this version has not written.")))
}

fn read(target: &mut Side) -> Step<Option<Marker>> {
    match call(target, &["GET", KEY])? {
        Response::Text(json) => parse(&json).map(Some),
        _ => Ok(None),
    }
}

impl Marker {
    /// Returns the marker of a new run, and writes nothing. Fails if the target must not be overwritten from this source.
    pub fn new(source: &mut Side, target: &mut Side, replaces: bool) -> Step<Marker> {
        if call(source, &["EXISTS", KEY])? != Response::Integer(0) {
            return Err(in_source());
        }
        let (name, found) = (source.url.name(), read(target)?);
        let fresh = now_ms() * 1000 + RandomState::new().hash_one(0) % 1000;
        let run = found.as_ref().map_or(fresh, |found| fresh.max(found.run.saturating_add(1)));
        let remedy = "With --replace, the mirror overwrites its keys, and deletes those that the source does not have.";
        let earlier = match found {
            Some(found) if found.source == name => found,
            _ if replaces => Marker::default(),
            Some(found) => {
                return Err(Fault::Fatal(format!("The target is a mirror of {:?}. {remedy}", found.source)))
            }
            None if Listing::new(target, &SlotSet::full()).count(target, 1)? > 0 => {
                return Err(Fault::Fatal(format!("The target has keys. {remedy}")))
            }
            None => Marker::default(),
        };
        Ok(Marker { version: VERSION, source: name, run, ..earlier })
    }

    /// Notes that these slots of the target may have lost writes.
    pub fn handle_loss(&mut self, slots: &SlotSet) {
        if self.claim == Claim::Held && slots.contains(its_slot()) {
            self.claim = Claim::Shaken;
        }
    }

    /// Brings the key up to date. Fails if the target does not belong to this run any more.
    pub fn keep(&mut self, target: &mut Side) -> Step {
        let has_keys = target.nodes()[target.home(its_slot())].keys > 0;
        let is_outdated = match read(target)? {
            Some(found) if found.run == self.run => {
                found.lineage.primaries != self.lineage.primaries || found.definitions != self.definitions
            }
            Some(found) if found.run > self.run || found.source != self.source && self.claim == Claim::Shaken || self.claim == Claim::Held => {
                return Err(Fault::Fatal(format!(
                    "Another mirror, from {:?}, has taken the target over.",
                    found.source
                )))
            }
            None if self.claim == Claim::Held || self.claim == Claim::Shaken && has_keys => {
                return Err(Fault::Fatal(format!(
                    "The key {KEY} was deleted or evicted, or the target is another server. So the mirror stops."
                )))
            }
            _ => true,
        };
        if is_outdated {
            call(target, &["SET", KEY, &serde_json::to_string(self).expect("a marker is plain data")])?;
        }
        self.claim = Claim::Held;
        target.close_other_writers()
    }

    /// Deletes the key, also in the replicas, so that no failover brings it back.
    pub fn remove(&mut self, target: &mut Side) -> Step {
        self.claim = Claim::Unwritten;
        call(target, &["DEL", KEY])?;
        target.await_replicas()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION_1: &str = r#"{"version":1,"source":"a:6379","run":7,"lineage":{"primaries":[{"run_id":"r","replication_id":"i","slots":"0-16383"}]},"definitions":["library l"]}"#;

    #[test]
    fn version_1_is_read_whole_and_a_later_one_is_refused() {
        let marker = parse(VERSION_1.as_bytes()).expect("the sample is valid");
        assert_eq!(serde_json::to_string(&marker).ok().as_deref(), Some(VERSION_1));
        assert!(parse(VERSION_1.replace(":1,", ":2,").as_bytes()).is_err());
    }
}
