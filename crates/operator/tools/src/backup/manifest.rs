//! The manifest of a backup: `manifest.json`.
//!
//! The file is written last. It names every other file with its length and its SHA-256.

use crate::members::{Primary, ranges};
use crate::output::create;
use crate::progress::Progress;
use crate::snapshot::{Received, hexadecimal};
use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::error::Error;
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The name of the manifest in the directory of a backup.
pub const NAME: &str = "manifest.json";
/// The version of the format that is written here. Others are refused.
const FORMAT: u32 = 1;
/// The longest manifest that is read. A thousand nodes need some 500 KB.
const LONGEST: u64 = 64 << 20;

/// A backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The version of this format.
    pub format: u32,
    /// The program that has written the backup.
    pub program: String,
    /// When the command began. Every write that was acknowledged before is in the backup.
    pub began: String,
    /// Whether the nodes are those of a cluster.
    pub is_cluster: bool,
    /// The ids of all primaries and replicas of a cluster.
    #[serde(default)]
    pub members: BTreeSet<String>,
    /// Stands for the machine that has taken the backup, if that has an id.
    #[serde(default)]
    pub machine: Option<String>,
    /// The files, in the order in which their snapshots began.
    pub files: Vec<BackupFile>,
}

/// A file with the keys of a primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupFile {
    /// The name of the file in the directory.
    pub name: String,
    /// The address of the node.
    pub node: String,
    /// The id of the node in its cluster.
    pub node_id: String,
    /// The slots that the node had.
    pub slots: String,
    /// When the snapshot began.
    pub began: String,
    /// The replication id of the node.
    pub replication_id: String,
    /// The offset of the replication stream whose state the file has.
    pub offset: u64,
    /// The magic and the version of the RDB file.
    pub rdb: String,
    /// How many keys the file has.
    pub keys: u64,
    /// The length of the file.
    pub bytes: u64,
    /// The SHA-256 of the file, hexadecimal.
    pub sha256: String,
}

impl BackupFile {
    /// Describes a file that is complete. `place` is when and at which place of the replication stream the snapshot began.
    pub fn new(
        name: String,
        primary: &Primary,
        place: (SystemTime, String, u64),
        received: Received,
    ) -> BackupFile {
        let (began, replication_id, offset) = place;
        BackupFile {
            name,
            node: primary.address.to_string(),
            node_id: primary.id.clone(),
            slots: ranges(&primary.slots),
            began: moment(began),
            replication_id,
            offset,
            rdb: received.header,
            keys: received.keys,
            bytes: received.bytes,
            sha256: received.sha256,
        }
    }

    /// Returns the path of the file, which lies beside the manifest.
    pub fn path(&self, manifest: &Path) -> PathBuf {
        manifest.with_file_name(&self.name)
    }

    /// Reads the file, and shows its bytes to `each`. Fails unless its length and its checksum are those of the manifest.
    pub fn verify(
        &self,
        manifest: &Path,
        progress: &Progress,
        mut each: impl FnMut(&[u8]),
    ) -> Result<(), Box<dyn Error>> {
        let (mut hash, mut bytes) = (Sha256::new(), 0);
        progress.read(&format!("Checking {}", self.name), &self.path(manifest), |piece| {
            hash.update(piece);
            bytes += piece.len() as u64;
            each(piece);
            Ok(())
        })?;
        match bytes == self.bytes && hexadecimal(&hash.finalize()) == self.sha256 {
            true => Ok(()),
            false => Err("the file has changed since the backup: its checksum is wrong".into()),
        }
    }
}

impl Manifest {
    /// Describes a backup that has all its files. A standalone node has no `members`.
    pub fn new(began: SystemTime, members: BTreeSet<String>, mut files: Vec<BackupFile>) -> Manifest {
        files.sort_by(|a, b| a.began.cmp(&b.began));
        let program = format!("ringslot {}", env!("CARGO_PKG_VERSION"));
        let is_cluster = !members.is_empty();
        Manifest {
            format: FORMAT,
            program,
            began: moment(began),
            is_cluster,
            members,
            machine: machine(),
            files,
        }
    }

    /// Returns how many keys and bytes all files have together.
    pub fn totals(&self) -> (u64, u64) {
        self.files.iter().fold((0, 0), |(keys, bytes), file| (keys + file.keys, bytes + file.bytes))
    }

    /// Returns whether no file has a key.
    pub fn lacks_keys(&self) -> bool {
        self.files.iter().all(|file| file.keys == 0)
    }

    /// Returns the ids of the nodes of a cluster, some of them twice.
    pub fn node_ids(&self) -> impl Iterator<Item = &String> {
        self.members.iter().chain(self.files.iter().map(|file| &file.node_id))
    }

    /// Writes the manifest into a directory, and brings it and the names of all files to the disk.
    pub fn save(&self, directory: &Path) -> Result<(), Box<dyn Error>> {
        let mut file = create(&directory.join(NAME))?;
        file.write_all(&serde_json::to_vec_pretty(self)?)?;
        file.write_all(b"\n")?;
        file.sync_all()?;
        Ok(File::open(directory)?.sync_all()?)
    }

    /// Returns the path of the manifest if this path is a backup or its manifest.
    pub fn find(path: &Path) -> Option<PathBuf> {
        let manifest = if path.is_dir() { path.join(NAME) } else { path.to_owned() };
        (manifest.is_file() && manifest.extension() == Path::new(NAME).extension()).then_some(manifest)
    }

    /// Reads a manifest. Fails if this version cannot read it.
    pub fn load(path: &Path) -> Result<Manifest, Box<dyn Error>> {
        let mut text = Vec::new();
        File::open(path)?.take(LONGEST).read_to_end(&mut text)?;
        Manifest::parse(&text)
    }

    /// Does the same with the text of a manifest.
    pub fn parse(text: &[u8]) -> Result<Manifest, Box<dyn Error>> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }
        let Version { format } = serde_json::from_slice(text)?;
        if format != FORMAT {
            return Err(
                format!("the backup has format {format}, and this version reads format {FORMAT}").into()
            );
        }
        let manifest: Manifest = serde_json::from_slice(text)?;
        let is_elsewhere = |name: &str| {
            name.is_empty() || name.starts_with('.') || name.contains('/') || name.contains(char::is_control)
        };
        match manifest.files.iter().find(|file| is_elsewhere(&file.name)) {
            Some(file) => Err(format!("{:?} is not the name of a file in the directory", file.name).into()),
            None => Ok(manifest),
        }
    }
}

/// Returns a hash of the id of this machine. The id itself is not to leave the machine. Containers have none.
fn machine() -> Option<String> {
    let id = std::fs::read_to_string("/etc/machine-id").ok().filter(|id| id.trim().len() == 32)?;
    Some(hexadecimal(&Sha256::digest(format!("ringslot backup {}", id.trim()))[..16]))
}

/// Returns a moment as text. Later moments are greater texts.
fn moment(at: SystemTime) -> String {
    DateTime::<Utc>::from(at).to_rfc3339_opts(SecondsFormat::Millis, true)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn file(name: &str) -> BackupFile {
        BackupFile {
            name: name.into(),
            node: "127.0.0.1:7000".into(),
            node_id: "a".into(),
            slots: "0-16383".into(),
            began: moment(SystemTime::UNIX_EPOCH),
            replication_id: "b".into(),
            offset: 5,
            rdb: "REDIS0011".into(),
            keys: 3,
            bytes: 100,
            sha256: "c".into(),
        }
    }

    #[test]
    fn a_manifest_may_lack_the_members_and_the_machine() {
        let text =
            br#"{"format": 1, "program": "ringslot 0.9.0", "began": "", "is_cluster": true, "files": []}"#;
        let manifest = Manifest::parse(text).expect("a manifest");
        assert_eq!((manifest.members.len(), manifest.machine), (0, None));
    }

    #[test]
    fn a_manifest_reads_back_and_anything_else_is_refused() {
        let read = |manifest: &Manifest| {
            Manifest::parse(&serde_json::to_vec(manifest).expect("text")).map_err(|error| error.to_string())
        };
        let manifest =
            Manifest::new(SystemTime::now(), ["a".into()].into(), vec![file("a.rdb"), file("b.rdb")]);
        assert_eq!(read(&manifest), Ok(manifest.clone()));
        assert_eq!(manifest.totals(), (6, 200));
        let newer = Manifest { format: 2, ..manifest.clone() };
        assert!(read(&newer).is_err_and(|error| error.contains("format 2")));
        for name in ["../a.rdb", "/etc/passwd", "", "..", "a\0"] {
            let elsewhere = Manifest { files: vec![file(name)], ..manifest.clone() };
            assert!(read(&elsewhere).is_err_and(|error| error.contains("not the name")), "{name:?}");
        }
        assert!(Manifest::parse(b"").is_err() && Manifest::parse(&b"[".repeat(100_000)).is_err());
    }
}
