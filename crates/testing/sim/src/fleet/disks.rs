//! Lets disks fail while the nodes write their files, and ends the nodes that give up.
//!
//! A fault that lasts a few calls is worth most when it meets the steps of a rewrite, a snapshot or a start. So an operator
//! usually asks for one of them at the same moment.

use super::{Fleet, SECOND_US};
use runtime::simulated::{Crash, DiskError, DiskFault, Ending};

const ERRORS: [DiskError; 7] = [
    DiskError::NoSpace,
    DiskError::NoSpace,
    DiskError::Io,
    DiskError::Io,
    DiskError::TooManyFiles,
    DiskError::Exists,
    DiskError::Crash,
];
/// How long a fault of a disk lasts at most, microseconds.
const LONGEST_US: u64 = 5 * SECOND_US;

impl Fleet {
    /// Lets the disk of a host fail for a while, and gives it work.
    pub(super) fn fail_disk(&mut self, host: usize) {
        let error = ERRORS[self.random(ERRORS.len() as u64) as usize];
        // A rewrite has about so many calls that can have this error.
        let calls = match error {
            DiskError::Exists => 4,
            DiskError::TooManyFiles => 10,
            DiskError::NoSpace => 25,
            DiskError::Io | DiskError::Crash => 50,
        };
        let (one_in, times) = match self.random(4) {
            _ if error == DiskError::Crash => (1, 1),
            0 => (1, u64::MAX),
            1 => (2 + self.random(6), u64::MAX),
            _ => (1, 1 + self.random(2)),
        };
        let fault = DiskFault { error, after: self.random(calls), one_in, times };
        let lasts_us = self.random(LONGEST_US);
        self.log(format!("the disk of host {host} fails for {lasts_us} us: {fault:?}"));
        self.world.set_disk_fault(self.hosts[host].id, Some(fault));
        self.failing_disks.insert(host, self.world.now_us() + lasts_us);
        self.unchecked_disks.insert(host);
        self.use_disk(host);
    }

    /// Does something to a host that an operator does, and that has the node use its disk.
    pub(super) fn use_disk(&mut self, host: usize) {
        let has_aof = self.settings.appendfsync.is_some();
        let commands: &[&[&str]] = match self.random(if self.settings.is_cluster { 13 } else { 10 }) {
            _ if !self.hosts[host].is_up() => return self.start(host),
            0 => return,
            1 => {
                self.crash(host, Crash::Killed);
                return self.start(host);
            }
            2 if has_aof => {
                // Replies do not wait for an AOF that an operator has just turned on, as in Redis. WAITAOF does.
                self.hosts[host].promises.by_each_reply_from_us = None;
                &[&["CONFIG", "SET", "appendonly", "no"], &["CONFIG", "SET", "appendonly", "yes"]]
            }
            10 => &[&["CLUSTER", "SAVECONFIG"]],
            // A full synchronisation follows, from this host or to it. A new id without the end of the links would stay
            // unknown to the replicas, and the node may close this connection after any command.
            11..=12 => &[
                &["MULTI"],
                &["DEBUG", "CHANGE-REPL-ID"],
                &["CLIENT", "KILL", "TYPE", "replica"],
                &["CLIENT", "KILL", "TYPE", "master"],
                &["EXEC"],
            ],
            3..=8 if has_aof => &[&["BGREWRITEAOF"]],
            3 => &[&["BGREWRITEAOF"]],
            _ => &[&["BGSAVE", "SCHEDULE"]],
        };
        self.log(format!("host {host} gets {commands:?}"));
        // The node may refuse, or end.
        let _ = self.ask_in_turn(host, commands);
    }

    /// Ends the faults of disks that last until this time, microseconds.
    pub(super) fn repair_disks(&mut self, until_us: u64) {
        let (world, hosts) = (&self.world, &self.hosts);
        self.failing_disks.retain(|&host, &mut end_us| {
            if end_us <= until_us {
                world.set_disk_fault(hosts[host].id, None);
            }
            end_us > until_us
        });
    }

    /// Checks the disks that have failed since the last call.
    pub(super) fn check_troubled_disks(&mut self) -> Result<(), String> {
        let still_failing = self.failing_disks.keys().copied().collect();
        std::mem::replace(&mut self.unchecked_disks, still_failing)
            .into_iter()
            .try_for_each(|host| self.check_disk(host))
    }

    /// Removes the process of a host if it has ended by itself. Returns whether it has.
    pub(super) fn bury(&mut self, host: usize) -> bool {
        let Some(process) = &self.hosts[host].process else { return false };
        let (why, how) = match self.world.ending(self.hosts[host].id) {
            Some(Ending::Panic(message)) => {
                self.fail(format!("a task panics: {message} (host {host})"));
                (message, Crash::Killed)
            }
            Some(Ending::Exit) => ("it exits".to_owned(), Crash::Killed),
            Some(Ending::InDiskCall) => ("it dies in a call of the disk".to_owned(), self.any_crash()),
            None => match process.stop_reason() {
                Some(why) => (why, Crash::Killed),
                None => return false,
            },
        };
        self.end_node(host, &why, how);
        true
    }

    /// Removes the process of a node that has given up. That is a failure, unless its disk or an operator has given it a reason.
    pub(super) fn end_node(&mut self, host: usize, why: &str, how: Crash) {
        self.log(format!("host {host} ends: {why}"));
        if !self.hosts[host].has_met_disk_fault(&self.world) && !self.hosts[host].is_told_to_stop {
            self.fail(format!("the node cannot start: {why} (host {host}, whose disk works)"));
        }
        self.crash(host, how);
    }

    /// Fails unless a node says that its files are written.
    pub(super) fn check_files_are_written(&mut self, host: usize) -> Result<(), String> {
        let info = self.text(host, &["INFO", "persistence"])?;
        let stops_writes = !self.settings.save.is_empty() && !info.contains("rdb_last_bgsave_status:ok");
        match info.contains("loading:0") && info.contains("aof_last_write_status:ok") && !stops_writes {
            true => Ok(()),
            false => Err(format!("host {host} does not write its files: {info}")),
        }
    }

    /// Runs a single node whose disk fails again and again. Its files are checked far more often than those of a cluster.
    pub(super) fn live_with_failing_disk(&mut self, seconds: u64) -> Result<(), String> {
        self.start(0);
        self.start_writers(2_000 << self.random(4));
        let end = self.world.now_us() + seconds * SECOND_US;
        while self.world.now_us() < end {
            self.summary.faults += 1;
            match self.random(8) {
                0 if self.hosts[0].is_up() => self.crash(0, self.any_crash()),
                1 => self.use_disk(0),
                _ => self.fail_disk(0),
            }
            for _ in 0..2 {
                let longest_us = 10_000 << self.random(8);
                self.pass(self.random(longest_us))?;
                self.check_disk(0)?;
            }
            if self.random(2) == 0 {
                self.end_all_faults();
                self.wait_until_healthy()?;
            }
        }
        self.end_all_faults();
        self.wait_until_healthy()?;
        self.final_checks()
    }
}
