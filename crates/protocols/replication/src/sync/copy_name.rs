//! The name of a node's copy, as a file keeps it for the next start.
//!
//! ```text
//!     ringslot-copy 1
//!     record 77
//!     name 1234
//!     written <boot id> <manifest>    or: fsynced <manifest>    or: snapshot <replication id> <offset>
//!     failed 4096                     only after a start that could not load these 4096 bytes
//! ```
//!
//! 1. Acknowledgements count for a name. So while the file may be there, the node acknowledges only what a start that takes the name
//!    would find ([`Lasts::holds`]).
//! 2. A start takes the name only if it finds the data that the file speaks of ([`CopyName::fits`]). Otherwise the copy gets a new
//!    name, and is no member.

use crate::{Position, ReplicationId};

const HEAD: &str = "ringslot-copy 1";

/// Which starts find all that the copy has acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lasts {
    /// Those under the same kernel that load the AOF with this manifest.
    Written {
        /// The kernel's boot id.
        boot: String,
        /// The path of the manifest.
        manifest: String,
    },
    /// All that load the AOF with the manifest at this path.
    Fsynced(String),
    /// One that loads a snapshot of this history, from this offset or a later one.
    Snapshot(ReplicationId, u64),
}

impl Lasts {
    /// Returns the path of the AOF's manifest, if the name depends on an AOF.
    pub fn manifest(&self) -> Option<&str> {
        match self {
            Lasts::Written { manifest, .. } | Lasts::Fsynced(manifest) => Some(manifest),
            Lasts::Snapshot(..) => None,
        }
    }

    /// Returns the point up to which the stream may be acknowledged, if the AOF is so far.
    pub fn holds(&self, written: Position, fsynced: Position) -> Position {
        match self {
            Lasts::Written { .. } => written,
            Lasts::Fsynced(_) => fsynced,
            Lasts::Snapshot(..) => Position::default(),
        }
    }
}

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyName {
    /// The name of the shard's record.
    pub record: u64,
    /// The name of the copy.
    pub name: u64,
    /// Which starts may take it.
    pub lasts: Lasts,
    /// How long the files were when a start could not load them. A repair changes that, and may lose writes.
    pub failed_length: Option<u64>,
}

impl CopyName {
    /// Reads the file. Returns `None` if it is torn, or of another version. On a full disk, empty lines follow the text.
    pub fn parse(text: &[u8]) -> Option<CopyName> {
        let mut lines =
            std::str::from_utf8(text).ok()?.strip_suffix('\n')?.trim_end_matches('\n').split('\n');
        lines.next().filter(|head| *head == HEAD)?;
        let number = |line: &str, word: &str| line.strip_prefix(word)?.parse::<u64>().ok();
        let (record, name) = (number(lines.next()?, "record ")?, number(lines.next()?, "name ")?);
        let lasts = match lines.next()?.split_once(' ')? {
            ("fsynced", manifest) => Lasts::Fsynced(manifest.to_owned()),
            ("written", rest) => {
                let (boot, manifest) = rest.split_once(' ')?;
                Lasts::Written { boot: boot.to_owned(), manifest: manifest.to_owned() }
            }
            ("snapshot", rest) => {
                let (id, offset) = rest.split_once(' ')?;
                Lasts::Snapshot(ReplicationId::parse(id.as_bytes())?, offset.parse().ok()?)
            }
            _ => return None,
        };
        let failed_length = match lines.next() {
            Some(line) => Some(number(line, "failed ")?),
            None => None,
        };
        Some(CopyName { record, name, lasts, failed_length })
    }

    /// Returns the contents of the file.
    pub fn text(&self) -> String {
        let lasts = match &self.lasts {
            Lasts::Written { boot, manifest } => format!("written {boot} {manifest}"),
            Lasts::Fsynced(manifest) => format!("fsynced {manifest}"),
            Lasts::Snapshot(id, offset) => format!("snapshot {id} {offset}"),
        };
        let failed = self.failed_length.map(|length| format!("failed {length}\n")).unwrap_or_default();
        format!("{HEAD}\nrecord {}\nname {}\n{lasts}\n{failed}", self.record, self.name)
    }

    /// Returns whether a start may take the name. `found` tells the files that it loads, and `length` their bytes. An AOF is found as
    /// [`Lasts::Written`] with the present boot id.
    pub fn fits(&self, found: &Lasts, length: u64) -> bool {
        let is_same = match (&self.lasts, found) {
            (Lasts::Snapshot(id, offset), Lasts::Snapshot(loaded, reached)) => {
                id == loaded && offset <= reached
            }
            (Lasts::Written { boot, .. }, _) => self.lasts == *found && !boot.is_empty(),
            (Lasts::Fsynced(manifest), _) => found.manifest() == Some(manifest),
            (Lasts::Snapshot(..), _) => false,
        };
        is_same && self.failed_length.is_none_or(|failed| failed == length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(boot: &str, manifest: &str) -> Lasts {
        Lasts::Written { boot: boot.to_owned(), manifest: manifest.to_owned() }
    }

    fn snapshot(digit: u8, offset: u64) -> Lasts {
        Lasts::Snapshot(ReplicationId::parse(&[digit; 40]).expect("an id"), offset)
    }

    fn named(lasts: Lasts) -> CopyName {
        CopyName { record: 77, name: 1234, lasts, failed_length: None }
    }

    #[test]
    fn files_of_version_1_are_read_and_written() {
        let samples = [
            ("written b-1 my dir/a.manifest\n", named(written("b-1", "my dir/a.manifest"))),
            ("snapshot 1111111111111111111111111111111111111111 90\n", named(snapshot(b'1', 90))),
            (
                "fsynced m\nfailed 4096\n",
                CopyName { failed_length: Some(4096), ..named(Lasts::Fsynced("m".into())) },
            ),
        ];
        for (end, name) in samples {
            let text = format!("ringslot-copy 1\nrecord 77\nname 1234\n{end}");
            assert_eq!((CopyName::parse(text.as_bytes()).as_ref(), &name.text()), (Some(&name), &text));
            assert_eq!(CopyName::parse(format!("{text}\n\n").as_bytes()).as_ref(), Some(&name));
            assert_eq!(CopyName::parse(text.trim_end().as_bytes()), None);
            assert_eq!(CopyName::parse(text.replace("copy 1", "copy 2").as_bytes()), None);
        }
    }

    #[test]
    fn a_name_lasts_only_if_the_start_finds_all_that_was_acknowledged() {
        let found = [written("a", "m"), written("b", "m"), written("a", "n"), snapshot(b'1', 90)];
        let fits = |lasts| found.each_ref().map(|found| named(Lasts::clone(lasts)).fits(found, 0));
        let (always, everysec) = (Lasts::Fsynced("m".into()), written("a", "m"));
        let snapshots = [snapshot(b'1', 90), snapshot(b'1', 91), snapshot(b'2', 90)];
        assert_eq!(fits(&always), [true, true, false, false]);
        assert_eq!(fits(&everysec), [true, false, false, false]);
        assert_eq!(snapshots.each_ref().map(fits), [[false, false, false, true], [false; 4], [false; 4]]);
        assert!(!named(written("", "m")).fits(&written("", "m"), 0), "the boot id is not known");
    }

    #[test]
    fn a_repair_after_a_failed_start_ends_the_name() {
        let name = CopyName { failed_length: Some(500), ..named(written("a", "m")) };
        assert!(name.fits(&written("a", "m"), 500) && !name.fits(&written("a", "m"), 400));
    }
}
