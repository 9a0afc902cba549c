//! Which keys of the target belong to a mirror: those that its filter takes. So several mirrors can share a target.
//!
//! 1. The name of a mirror's [marker] depends only on these keys. All markers are in one slot of database 0.
//! 2. No mirror lists, copies or deletes a marker as if it were data.
//! 3. A mirror does not begin beside one whose keys may be its own, because each would delete the other's.
//! 4. Nor does it begin while another mirror carries such keys the other way, because each write would go round for ever.

use super::fault::{Fault, Step};
use super::marker;
use super::nodes::{Listing, Side};
use crate::filter::Filter;
use crate::snapshot::hexadecimal;
use sha2::{Digest, Sha256};
use slot::Slot;
use std::collections::BTreeSet;

/// The marker of a mirror without a filter.
pub const KEY: &str = "ringslot:mirror";
/// How the markers of other mirrors begin.
const PREFIX: &str = "{ringslot:mirror}:";
const ALL_KEYS: &str = "*ringslot:mirror*";

pub fn slot() -> Slot {
    slot::slot_of(KEY.as_bytes())
}

/// Returns a short name for the keys that a filter writes, or `None` for all keys.
pub fn tag(filter: &Filter) -> Option<String> {
    let json = serde_json::to_string(&filter.at_target()).expect("a filter is plain data");
    filter.is_active().then(|| hexadecimal(&Sha256::digest(json)[..8]))
}

/// Returns the name of a mirror's marker.
pub fn key(filter: &Filter) -> String {
    tag(filter).map_or(KEY.into(), |tag| format!("{PREFIX}{tag}"))
}

/// Returns whether a key is the marker of a mirror without a filter.
pub fn is_main_marker(database: u64, name: &[u8]) -> bool {
    database == 0 && name == KEY.as_bytes()
}

pub fn is_marker(database: u64, name: &[u8]) -> bool {
    is_main_marker(database, name) || database == 0 && name.starts_with(PREFIX.as_bytes())
}

/// Returns whether a key of the source is a mirror's business. The main marker is, because it has to stop the mirror.
pub fn takes(filter: &Filter, database: u64, name: &[u8]) -> bool {
    is_main_marker(database, name)
        || filter.takes(database, name)
            && !is_marker(database, name)
            && !is_marker(filter.target_database(database), name)
}

/// Returns the names of all markers of a side.
pub fn markers(side: &mut Side) -> Step<BTreeSet<String>> {
    let (node, mut cursor, mut names) = (side.home(slot()), b"0".to_vec(), BTreeSet::new());
    loop {
        let page = Listing::scan(side, node, 0, &mut cursor, Some(ALL_KEYS))?;
        names.extend(page.into_iter().filter(|name| is_marker(0, name)).flat_map(String::from_utf8));
        if cursor == b"0" {
            return Ok(names);
        }
    }
}

/// Returns the names of the markers whose mirrors have a filter and are connected. That needs no scan of all keys.
pub fn running(side: &mut Side, of_user: Option<&str>) -> BTreeSet<String> {
    side.writing_tags(side.home(slot()), of_user).iter().map(|tag| format!("{PREFIX}{tag}")).collect()
}

/// Rule 4. The filters of the two mirrors may differ.
pub fn refuse_circle(source: &mut Side, target: &Side) -> Step {
    for name in running(source, None) {
        let Some(other) = marker::read(source, &name)? else { continue };
        if other.lineage.has_any(target) && other.filter.may_overlap(&source.filter.at_source()) {
            return Err(marker::in_source(&name));
        }
    }
    Ok(())
}

/// Rule 3. With `replaces`, returns the markers that earlier runs from this source have left with other filters.
pub fn refuse_rivals(target: &mut Side, source_name: &str, replaces: bool) -> Step<Vec<String>> {
    let (own, mut outdated) = (key(&target.filter), Vec::new());
    for name in markers(target)?.into_iter().filter(|name| *name != own) {
        let Some(rival) = marker::read(target, &name)? else { continue };
        match rival.filter.may_overlap(&target.filter) {
            false => {}
            true if rival.has_source(source_name) && replaces => outdated.push(name),
            true => {
                let remedy = match rival.has_source(source_name) {
                    true => "To change the filters of that mirror, add --replace.".into(),
                    false => format!(
                        "Choose filters that keep the two apart. If that mirror is over, delete the key {name}."
                    ),
                };
                return Err(Fault::Fatal(format!(
                    "The target is a mirror of {:?}, with filters that may take the same keys. {remedy}",
                    rival.source
                )));
            }
        }
    }
    Ok(outdated)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A later release has to find the markers of this one.
    #[test]
    fn the_name_of_a_marker_is_stable_and_in_the_common_slot() {
        let filter = r#"{"databases":[5],"matches":["a:*"],"excludes":[],"to_database":2}"#;
        let name = key(&serde_json::from_str(filter).expect("the sample is valid"));
        assert_eq!(
            (name.as_str(), slot::slot_of(name.as_bytes())),
            ("{ringslot:mirror}:9c4b01a5910e3ca4", slot())
        );
    }
}
