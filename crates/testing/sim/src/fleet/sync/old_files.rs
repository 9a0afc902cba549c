//! The plots in which a primary comes back with less than it has acknowledged: its files are old, cut or damaged.

use super::plots::{BOTH_WAYS, Pair, RUSH_US};
use crate::fleet::{Fleet, SECOND_US};
use runtime::control::{DataFile, list_files, read_file, remove_file};
use runtime::simulated::Crash;
use std::path::PathBuf;

/// The directory of the AOF.
const AOF: &str = "appendonlydir";
/// The other files that tell of a node's data.
const BESIDE: [&str; 3] = ["dump.rdb", "nodes.conf.copy", "nodes.conf.offset"];

/// Files with their contents, or `None` for one that is not there.
type Files = Vec<(PathBuf, Option<Vec<u8>>)>;

impl Fleet {
    /// The AOF is spoiled, and the replica is away for longer than the leader would wait. Only the watermark tells of the loss.
    pub(super) fn spoil_aof(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        let old = self.read_files(leader, &[]);
        self.write_and_strike(leader, Crash::Killed)?;
        let mut files = self.read_files(leader, &[]);
        let increments = files.iter_mut().filter(|(path, _)| path.to_string_lossy().ends_with(".incr.aof"));
        let last = increments.max_by_key(|(path, _)| (path.as_os_str().len(), path.clone()));
        match (self.random(3), last.and_then(|(_, bytes)| bytes.as_mut())) {
            (0, Some(bytes)) => bytes.truncate(self.random(bytes.len() as u64 + 1) as usize),
            // Damage anywhere else would stop the node.
            (1, Some(bytes)) if bytes.ends_with(b"\r\n") => {
                bytes.iter_mut().rev().take(3).for_each(|byte| *byte ^= 1)
            }
            _ => files = old,
        }
        self.put_files(leader, files);
        self.isolate(&[replica], BOTH_WAYS);
        self.start(leader);
        self.pass(4 * SECOND_US)?;
        self.aim(leader, true)
    }

    /// All files but nodes.conf are old. Only the replica's offset tells of the loss.
    pub(super) fn put_old_files_back(&mut self, Pair { leader, replica }: Pair) -> Result<(), String> {
        let old = self.read_files(leader, &BESIDE);
        self.write_and_strike(leader, self.any_crash())?;
        self.put_files(leader, old);
        self.start(leader);
        self.await_takeover(replica)
    }

    fn write_and_strike(&mut self, leader: usize, how: Crash) -> Result<(), String> {
        self.aim(leader, true)?;
        self.pass(RUSH_US + self.any_time(SECOND_US))?;
        self.strike(leader, how);
        self.sync.shaken.insert(leader);
        Ok(())
    }

    /// Returns the files of a host's AOF, and these others.
    fn read_files(&self, host: usize, others: &[&str]) -> Files {
        self.world.on(self.hosts[host].id, || {
            let paths = list_files(AOF.as_ref()).expect("the disk works");
            let paths = paths.into_iter().chain(others.iter().map(PathBuf::from));
            paths.map(|path| (path.clone(), read_file(&path).ok())).collect()
        })
    }

    /// Replaces the AOF of a host that is down, and the other files among these.
    fn put_files(&mut self, host: usize, files: Files) {
        self.log(format!("host {host} gets {} old or spoiled files", files.len()));
        self.world.on(self.hosts[host].id, || {
            let present = list_files(AOF.as_ref()).expect("the disk works");
            // An old file need not be there any more.
            present.iter().chain(files.iter().map(|(path, _)| path)).for_each(|path| _ = remove_file(path));
            for (path, bytes) in files.iter().filter_map(|(path, bytes)| Some((path, bytes.as_ref()?))) {
                let mut file = DataFile::create(path).expect("the disk works");
                file.append(bytes).and_then(|()| file.sync()).expect("the disk works");
                runtime::control::sync_name(path).expect("the disk works");
            }
        });
    }
}
