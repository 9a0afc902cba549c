//! What each thread of a server does during some work.

use ringslot_tests::server::Server;
use std::collections::BTreeMap;
use std::fs::{read_dir, read_to_string};
use std::path::{Path, PathBuf};

/// The work of the threads of a process.
#[derive(Default)]
pub struct Usage {
    /// The CPU time of all threads.
    pub cpu_us: f64,
    /// The CPU time of the busiest thread, and its name.
    pub busiest_us: f64,
    pub busiest: String,
    /// How often a thread has gone to sleep.
    pub sleeps: f64,
}

/// Returns what the threads of a server do during some work, and the result of that work.
pub fn usage_of<T>(server: &Server, work: impl FnOnce() -> T) -> (Usage, T) {
    let (before, result, mut usage) = (threads(server), work(), Usage::default());
    for (thread, (cpu_us, sleeps)) in threads(server) {
        let (cpu_us_before, sleeps_before) = before.get(&thread).copied().unwrap_or_default();
        let cpu_us = cpu_us - cpu_us_before;
        usage.cpu_us += cpu_us;
        usage.sleeps += sleeps - sleeps_before;
        if cpu_us > usage.busiest_us {
            usage.busiest_us = cpu_us;
            usage.busiest = read_to_string(thread.join("comm")).unwrap_or_default().trim().to_owned();
        }
    }
    (usage, result)
}

/// Returns the CPU time and the sleeps of each thread, by its folder.
fn threads(server: &Server) -> BTreeMap<PathBuf, (f64, f64)> {
    let counters = |thread: &Path| {
        let ns: f64 = read_to_string(thread.join("schedstat")).ok()?.split(' ').next()?.parse().ok()?;
        let status = read_to_string(thread.join("status")).ok()?;
        let sleeps = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
        Some((ns / 1e3, sleeps.trim().parse().ok()?))
    };
    let folders = read_dir(format!("/proc/{}/task", server.pid())).expect("the server lives").flatten();
    folders.filter_map(|folder| Some((folder.path(), counters(&folder.path())?))).collect()
}
