//! The names of the backups in a series, and the decision which of them are removed.
//!
//! 1. The last complete backups stay, of which the new one is the last. A backup that is later than the new one stays and does not
//!    count: it comes from a wrong clock, or from a run on another machine.
//! 2. A backup of another server stays and does not count. So does one whose manifest cannot be read.
//! 3. Two backups are of one cluster if they have a node id in common, also through the backups between them. A standalone node has
//!    no id, so it is known by its address and by the machine that has reached it there.
//! 4. A backup without keys replaces only backups without keys, because its cluster may have lost the data.
//! 5. What a killed run has left is removed when it is as old as an outdated backup, unless it may be another server's.

use super::Manifest;
use chrono::{DateTime, NaiveDateTime, Utc};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::time::SystemTime;

/// Later backups have greater names. A colon is avoided, because some remotes refuse it.
const NAME: &str = "ringslot-%Y-%m-%dT%H%M%S%.3fZ";

/// The names of the directories in one place, and whether each of them has a manifest.
pub type Listing = BTreeMap<String, bool>;

/// Returns the name of the backup that begins at this time.
pub fn name_at(time: SystemTime) -> String {
    DateTime::<Utc>::from(time).format(NAME).to_string()
}

/// What becomes of the older backups in one place.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Rotation<'l> {
    /// The backups to remove, the oldest first.
    pub outdated: Vec<&'l str>,
    /// The backups that stay because of rule 2.
    pub foreign: Vec<&'l str>,
}

/// Decides about the backups before `new`. `manifest_of` reads the manifest of a backup, if it can.
pub fn rotate<'l>(
    listing: &'l Listing,
    (name_of_new, new): (&str, &Manifest),
    keep: NonZeroUsize,
    manifest_of: impl Fn(&str) -> Option<Manifest>,
) -> Rotation<'l> {
    let (mut rotation, mut origin, mut kept) = (Rotation::default(), Origin::of(new), 1);
    let earlier = listing.iter().rev().filter(|(name, _)| is_of_series(name) && name.as_str() < name_of_new);
    for (name, is_complete) in earlier {
        match is_complete.then(|| manifest_of(name).filter(|old| origin.admit(old))) {
            Some(None) => rotation.foreign.push(name),
            Some(Some(old)) if new.lacks_keys() && !old.lacks_keys() => {}
            Some(Some(_)) if kept < keep.get() => kept += 1,
            None if kept < keep.get() => {}
            _ => rotation.outdated.push(name),
        }
    }
    if !rotation.foreign.is_empty() {
        rotation.outdated.retain(|name| listing[*name]);
    }
    rotation.outdated.reverse();
    rotation
}

/// The server or cluster of a series.
struct Origin<'m> {
    newest: &'m Manifest,
    /// The ids of the nodes of a cluster, in all its backups so far.
    members: BTreeSet<String>,
}

impl Origin<'_> {
    fn of(newest: &Manifest) -> Origin<'_> {
        Origin { newest, members: newest.node_ids().cloned().collect() }
    }

    /// Returns whether the next older backup has this origin (rule 3). If so, its nodes count for the backups before it.
    fn admit(&mut self, old: &Manifest) -> bool {
        let new = self.newest;
        if !new.is_cluster || !old.is_cluster {
            let machines = old.machine.as_ref().zip(new.machine.as_ref());
            return new.is_cluster == old.is_cluster
                && old.files.iter().map(|file| &file.node).eq(new.files.iter().map(|file| &file.node))
                && machines.is_none_or(|(old, new)| old == new);
        }
        let is_same = old.node_ids().any(|id| self.members.contains(id));
        if is_same {
            self.members.extend(old.node_ids().cloned());
        }
        is_same
    }
}

/// Returns whether [`name_at`] makes such a name.
pub fn is_of_series(name: &str) -> bool {
    NaiveDateTime::parse_from_str(name, NAME).is_ok_and(|time| time.format(NAME).to_string() == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::manifest::{BackupFile, tests::file};
    use std::time::Duration;

    fn day(number: u64) -> String {
        name_at(SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86_400))
    }

    /// Returns a backup with keys: of a standalone node for an address, and otherwise of a cluster. Each letter is a node there, and
    /// the first one is its primary.
    fn backup_of(source: &str) -> Manifest {
        let (file, is_alone) = (file("a.rdb"), source.contains(':'));
        let members = source.chars().filter(|_| !is_alone).map(String::from).collect();
        let file = BackupFile { node: source.into(), node_id: source[..1].into(), ..file };
        Manifest { machine: None, ..Manifest::new(SystemTime::UNIX_EPOCH, members, vec![file]) }
    }

    /// Returns the days of the outdated and of the foreign backups, if the last of these daily backups is the new one.
    fn rotated(backups: &[Manifest], keep: usize) -> (Vec<usize>, Vec<usize>) {
        let names: Vec<String> = (0..backups.len() as u64).map(day).collect();
        let listing: Listing = names.iter().map(|name| (name.clone(), true)).collect();
        let at = |name: &str| names.iter().position(|one| one == name).expect("a name");
        let new = (names.last().expect("a name").as_str(), backups.last().expect("a backup"));
        let keep = NonZeroUsize::new(keep).expect("not 0");
        let rotation = rotate(&listing, new, keep, |name| Some(backups[at(name)].clone()));
        (
            rotation.outdated.into_iter().map(at).collect(),
            rotation.foreign.into_iter().rev().map(at).collect(),
        )
    }

    #[test]
    fn only_complete_backups_up_to_the_new_one_count() {
        assert_eq!(day(1), "ringslot-1970-01-02T000000.000Z");
        let days = [(1, false), (2, true), (3, true), (4, false), (5, true), (9, true)];
        let mut listing: Listing = days.into_iter().map(|(at, is_complete)| (day(at), is_complete)).collect();
        let foreign = ["monday".into(), day(0) + ".saved", "ringslot-1970-01-01T000000Z".into()];
        listing.extend(foreign.map(|name| (name, true)));
        let own = backup_of("a");
        let keeping = |keep, unreadable: u64| {
            let read = |name: &str| (name != day(unreadable)).then(|| own.clone());
            rotate(&listing, (&day(5), &own), NonZeroUsize::new(keep).expect("not 0"), read).outdated
        };
        assert_eq!(keeping(1, 0), [1, 2, 3, 4].map(day));
        assert_eq!(keeping(2, 0), [1, 2].map(day));
        assert_eq!(keeping(3, 0), [day(1)]);
        assert!(keeping(4, 0).is_empty());
        assert_eq!(keeping(1, 3), [day(2)], "nobody knows whose the others are");
    }

    #[test]
    fn each_server_keeps_its_own_backups() {
        let backups = ["x:1", "x:2", "ab", "x:1", "x:2", "x:1"].map(backup_of);
        assert_eq!(rotated(&backups, 2), (vec![0], vec![1, 2, 4]));
        let on = |machine: Option<&str>| Manifest { machine: machine.map(String::from), ..backup_of("x:1") };
        assert_eq!(
            rotated(&[None, Some("one"), Some("other"), Some("one")].map(on), 1),
            (vec![0, 1], vec![2])
        );
    }

    #[test]
    fn a_cluster_stays_the_same_through_failovers_and_new_nodes() {
        let mut backups = ["a", "ba", "xy", "bc", "x:1", "dc"].map(backup_of);
        // A manifest may name only the primaries.
        backups[0].members.clear();
        assert_eq!(rotated(&backups, 2), (vec![0, 1], vec![2, 4]));
    }

    #[test]
    fn a_backup_without_keys_replaces_only_such_backups() {
        let mut backups = ["a"; 4].map(backup_of);
        for empty in [0, 2, 3] {
            backups[empty].files[0].keys = 0;
        }
        assert_eq!(rotated(&backups, 1), (vec![0, 2], vec![]));
    }
}
