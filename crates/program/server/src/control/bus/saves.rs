//! Writes nodes.conf on another thread, and reads it at the start.
//!
//! ```text
//!     Save 5 --> written                     .-> written --> handle_saved(8)
//!     Save 6, 7, 8 --> wait, and become one -'
//! ```
//!
//! 1. One save runs at a time. All saves that are asked for meanwhile become one, with the newest text.
//! 2. A save that fails is repeated until it succeeds, and the node promises other nodes nothing meanwhile. The process goes on,
//!    because its memory may have the only copy of the last writes. It ends only if the node serves under a claim that it
//!    cannot tell, because another node may serve the same slots.
//! 3. If a save has to survive the end of the process but not a power cut, the file is not synced. A power cut may
//!    leave only a part of such a file. Then the node reads the last file that was synced: `replace_file` keeps it
//!    beside.
//! 4. The file is synced at the start. Other nodes hear of its contents from then on, and rely on them.
//! 5. Spare files hold the room for the next saves, so a node whose disk is full still starts, votes and changes its role.

use super::Driver;
use crate::messages::ToBus;
use runtime::control::{
    DataFile, Durability, SYNCED, is_forbidden, read_file, remove_file, replace_reserved_file, sync_name,
    unless_missing,
};
use state::error::CommandError;
use state::health::FileSigns;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The pause after a save that has failed.
const RETRY: Duration = Duration::from_millis(500);

/// The saves that are not done.
#[derive(Default)]
pub(super) struct Saves {
    under_way: Option<Save>,
    has_failed: bool,
    next: Option<Save>,
}

#[derive(Clone)]
struct Save {
    version: u64,
    text: Vec<u8>,
    durability: Durability,
}

impl Saves {
    /// Returns whether every save is done, or there is no use in waiting for that.
    pub fn are_done(&self) -> bool {
        self.has_failed || self.under_way.is_none() && self.next.is_none()
    }
}

impl Driver {
    /// Saves this text as nodes.conf, as soon as no other save runs. [`ToBus::Saved`] tells when that is done.
    pub(super) fn save(&mut self, version: u64, text: Vec<u8>, fsync: bool) {
        let must_sync = fsync
            || self.saves.next.as_ref().is_some_and(|earlier| earlier.durability == Durability::PowerLoss);
        let durability = if must_sync { Durability::PowerLoss } else { Durability::Process };
        self.saves.next = Some(Save { version, text, durability });
        self.begin_save();
    }

    fn begin_save(&mut self) {
        if self.saves.under_way.is_some() {
            return;
        }
        self.saves.under_way = self.saves.next.take();
        let (save, fails) = (self.saves.under_way.clone(), self.saves.has_failed);
        self.facts.health.set_nodes_conf(FileSigns { step: save.as_ref().map(|save| save.version), fails });
        let Some(Save { version, text, durability }) = save else { return };
        // This save stands for the one that has failed, after which nobody knows what is on the disk.
        let durability = if fails { Durability::PowerLoss } else { durability };
        let (cx, file, events) = (self.cx.clone(), self.file.clone(), self.events.clone());
        self.cx.spawn_kept(async move {
            if fails {
                cx.sleep(RETRY).await;
            }
            let write = move || replace_reserved_file(&file, &text, durability);
            let _ = events.push(ToBus::Saved(version, cx.spawn_io(write).await)).await;
        });
    }

    /// Begins the next save after one has ended, or repeats one that has failed.
    pub(super) fn handle_saved(&mut self, now_ms: u64, version: u64, result: io::Result<()>) {
        let (ended, had_failed) = (self.saves.under_way.take(), self.saves.has_failed);
        self.saves.has_failed = result.is_err();
        match result {
            Ok(()) => self.cluster.handle_saved(now_ms, version),
            Err(error) if self.cluster.has_unsaved_claim() => {
                tracing::error!(
                    "Fatal: can't update cluster config file {}: {error}. Check disk space, its rights and the limit on open files, \
                     then start again.",
                    self.file.display()
                );
                crate::logging::finish();
                runtime::thread::exit_with_failure();
            }
            Err(error) => {
                if !had_failed {
                    tracing::error!(
                        "Can't update cluster config file {}: {error}. Check disk space, its rights and the limit on open files.",
                        self.file.display()
                    );
                }
                self.saves.next = self.saves.next.take().or(ended);
                let unsaved = self.cluster.saved_version() + 1..=version;
                self.requests.fail_saves(unsaved, &CommandError::nodes_conf_not_saved(&error));
            }
        }
        self.begin_save();
    }
}

/// Brings nodes.conf to the disk, and reads it. If a power cut has left only a part of it, reads the last one that was synced.
pub(super) fn read_nodes_conf(file: &Path) -> io::Result<Vec<u8>> {
    let text = read_file(file)?;
    // The line with the variables is the last one that a node writes. An operator may have moved it.
    let has_variables = text.split(|&byte| byte == b'\n').any(|line| line.starts_with(b"vars "));
    let is_whole = has_variables && text.ends_with(b"\n") && !text.contains(&0);
    let mut name = file.as_os_str().to_owned();
    name.push(SYNCED);
    let copy = PathBuf::from(name);
    if !is_whole && let Some(synced) = unless_missing(read_file(&copy))? {
        tracing::warn!("{} is torn, and the last one that was synced is used", file.display());
        return sync_name(file).map(|()| synced);
    }
    let mut opened = DataFile::open(file)?;
    opened.write_again(0)?;
    opened.sync()?;
    sync_name(file)?;
    // The copy may be older than what other nodes will hear of.
    match unless_missing(remove_file(&copy)) {
        Err(error) if !is_forbidden(&error) => Err(error),
        _ => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use runtime::control::replace_file;
    use runtime::simulated::{Crash, World};

    #[test]
    fn what_a_start_has_read_survives_a_power_cut() {
        let (file, new) = (Path::new("nodes.conf"), b"vars currentEpoch 8 lastVoteEpoch 0\n");
        for seed in 0..20 {
            let world = World::new(seed);
            let host = world.add_host();
            world.on(host, || {
                replace_file(file, b"vars currentEpoch 7 lastVoteEpoch 0\n", Durability::PowerLoss)
                    .expect("there is room");
                replace_file(file, new, Durability::Process).expect("there is room");
            });
            for crash in [Crash::Killed, Crash::PowerLoss] {
                world.crash(host, crash);
                assert_eq!(
                    world.on(host, || read_nodes_conf(file)).expect("it is there"),
                    new,
                    "seed {seed}"
                );
            }
        }
    }

    #[test]
    fn a_torn_file_is_passed_over_for_the_last_one_that_was_synced() {
        let directory = std::env::temp_dir().join(format!("ringslot-torn-{}", std::process::id()));
        std::fs::create_dir_all(&directory).expect("a directory of our own");
        let file = directory.join("nodes.conf");
        let (whole, synced) =
            (b"vars currentEpoch 8 lastVoteEpoch 0\n", b"vars currentEpoch 7 lastVoteEpoch 0\n");
        for (text, read) in [
            (&whole[..], &whole[..]),
            (b"vars currentEpoch 8\na node\n\n", b"vars currentEpoch 8\na node\n\n"),
            (b"", synced),
            (b"vars curr", synced),
            (b"a node\n", synced),
            (b"\0\0\n", synced),
        ] {
            std::fs::write(directory.join("nodes.conf.synced"), synced).expect("there is room");
            std::fs::write(&file, text).expect("there is room");
            assert_eq!(read_nodes_conf(&file).expect("it is there"), read);
        }
        // An operator who removes nodes.conf wants a new node.
        std::fs::remove_file(&file).expect("it is there");
        assert_eq!(read_nodes_conf(&file).unwrap_err().kind(), io::ErrorKind::NotFound);
        std::fs::remove_dir_all(&directory).expect("it is ours");
    }
}
