//! A standalone node leaves its primary, takes a write, and follows again, while it crashes or its disk fails or stalls.
//!
//! Once the full sync has replaced the write, the newest set of files has it, also after a power cut. The only excuse is a failed
//! call of the disk that the node has reported.

use super::host::{Host, PORT};
use super::{Fleet, SECOND_US};
use runtime::control::{DataFile, list_files, make_directory, read_file};
use runtime::simulated::{Crash, DiskError, DiskFault};
use std::path::{Path, PathBuf};

const NODE: usize = 0;
const PRIMARY: usize = 1;
const ROUNDS: u64 = 5;
const AOF: &str = "appendonlydir";
/// `repl-aside-ttl` in the end, seconds.
const TTL: &[(&str, &str)] = &[("repl-aside-ttl", "1")];

impl Fleet {
    pub(super) fn diverge_again_and_again(&mut self) -> Result<(), String> {
        self.hosts.push(Host::new(self.world.add_host()));
        self.start_loaded(NODE)?;
        self.start_loaded(PRIMARY)?;
        self.expect_ok(PRIMARY, &["SET", "shared", "1"])?;
        let mut oldest = None;
        for round in 1..=ROUNDS {
            self.write_durably(round)?;
            let is_excused = self.follow_with_a_fault()?;
            self.crash(NODE, Crash::PowerLoss);
            self.start_loaded(NODE)?;
            let sets = self.sets();
            oldest = oldest.or(sets.first().cloned());
            if sets.len() > 2 || sets.first() != oldest.as_ref() {
                return Err(format!("the sets are {sets:?}, and the oldest was {oldest:?}"));
            }
            let found = sets.iter().map(|set| self.value_in(set)).collect::<Result<Vec<_>, _>>()?;
            if !is_excused && found.last() != Some(&round) {
                return Err(format!(
                    "a full sync has destroyed the only copy of {round}: the sets have {found:?}"
                ));
            }
            self.summary.promises_checked += u64::from(!is_excused);
        }
        self.crash(NODE, self.any_crash());
        self.settings.others = TTL;
        self.start_loaded(NODE)?;
        self.sets().first().map_or(Ok(()), |set| Err(format!("{} does not expire", set.display())))
    }

    /// Writes the key `own`. Without an AOF only BGSAVE keeps it, which must not see the write after its reply.
    fn write_durably(&mut self, value: u64) -> Result<(), String> {
        let set: &[&str] = &["SET", "own", &value.to_string()];
        match self.settings.appendfsync {
            Some(_) => self.ask_in_turn(NODE, &[set, &["BGREWRITEAOF"], set, &["WAITAOF", "1", "0", "1"]])?,
            None => self.ask_in_turn(NODE, &[set, &["BGSAVE"], &["DEL", "own"], set])?,
        };
        self.pass(2 * SECOND_US)?;
        match self.values_after(NODE, Crash::PowerLoss)?.get("own") {
            Some(found) if *found == value => Ok(()),
            found => Err(format!("the snapshot has {found:?} for {value}")),
        }
    }

    /// Lets the node follow until it has the primary's data. Returns whether it has reported a loss for a good reason.
    fn follow_with_a_fault(&mut self) -> Result<bool, String> {
        let (id, ip) = (self.hosts[NODE].id, self.hosts[PRIMARY].id.ip().to_string());
        let follow = ["REPLICAOF", &ip, &PORT.to_string()];
        let error =
            [DiskError::Crash, DiskError::Crash, DiskError::Io, DiskError::NoSpace][self.random(4) as usize];
        let after = self.random(if error == DiskError::NoSpace { 25 } else { 100 });
        let fault = DiskFault { error, after, one_in: 1, times: 1 + self.random(8) };
        self.log(format!("the node follows with {fault:?}"));
        self.expect_ok(NODE, &follow)?;
        self.world.set_disk_fault(id, Some(fault));
        self.pass(self.random(30_000))?;
        self.world.stall_disk(id, self.random(2) * SECOND_US / 2);
        self.pass(SECOND_US)?;
        self.world.set_disk_fault(id, None);
        if !self.hosts[NODE].is_up() {
            self.summary.faults += 1;
            self.start_loaded(NODE)?;
            self.expect_ok(NODE, &follow)?;
        }
        for _ in 0..30 {
            let info = self.text(NODE, &["INFO"])?;
            if info.contains("master_link_status:up") {
                return Ok(
                    !info.contains("aside_failures:0") && self.hosts[NODE].has_met_disk_fault(&self.world)
                );
            }
            self.pass(SECOND_US)?;
        }
        Err("the node does not synchronise".to_owned())
    }

    fn start_loaded(&mut self, host: usize) -> Result<(), String> {
        self.start(host);
        self.pass(SECOND_US)
    }

    /// Returns the node's sets, oldest first.
    fn sets(&self) -> Vec<PathBuf> {
        let mut all =
            self.world.on(self.hosts[NODE].id, || list_files(".".as_ref())).expect("the disk works");
        all.retain(|path| path.to_string_lossy().contains(".aside-"));
        all.sort();
        all
    }

    /// Returns the key `own` of a node that starts in a copy of a set. Fails if it lacks that.
    fn value_in(&mut self, set: &Path) -> Result<u64, String> {
        let files: Vec<_> = self.world.on(self.hosts[NODE].id, || {
            let paths =
                list_files(&set.join(AOF)).expect("the disk works").into_iter().chain([set.join("dump.rdb")]);
            paths.filter_map(|path| Some((read_file(&path).ok()?, path))).collect()
        });
        let reader = self.world.add_host();
        self.world.on(reader, || {
            make_directory(AOF.as_ref()).expect("the disk works");
            for (bytes, path) in &files {
                let file = DataFile::create(path.strip_prefix(set).expect("it is in the set"));
                file.and_then(|mut file| file.append(bytes)).expect("the disk works");
            }
        });
        self.hosts.push(Host::new(reader));
        let values = self.values_after(self.hosts.len() - 1, Crash::Killed);
        self.hosts.pop();
        values?.get("own").copied().ok_or_else(|| format!("{} has no write of the node", set.display()))
    }
}
