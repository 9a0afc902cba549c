//! How many of the processors that the process may use are idle. None counts as free while a CPU quota throttles the process.

use crate::{simulated, thread};
use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// The unit of the times in `/proc/stat`.
const TICK_US: u64 = 10_000;

/// Measures the free processors from one call to the next.
#[derive(Debug, Default)]
pub struct FreeProcessors {
    /// The processors on which the process may run, ascending.
    allowed: Vec<usize>,
    at_a_time: usize,
    /// The files `cpu.stat` of the process's control group and of those above it.
    group_files: Vec<PathBuf>,
    last: Counters,
}

#[derive(Clone, Copy, Debug, Default)]
struct Counters {
    at_us: u64,
    idle_ticks: Option<u64>,
    throttlings: u64,
}

impl FreeProcessors {
    /// Asks the system. The calling thread must not be pinned. A simulated host has one processor, so that its runs can be replayed.
    pub fn find() -> FreeProcessors {
        if simulated::here().is_some() {
            return FreeProcessors { at_a_time: 1, ..FreeProcessors::default() };
        }
        let mut group_files = group_files(&read_to_string("/proc/self/cgroup").unwrap_or_default());
        group_files.retain(|file| throttlings(file).is_some());
        FreeProcessors {
            allowed: thread::allowed_cpus().unwrap_or_default(),
            at_a_time: std::thread::available_parallelism().map_or(1, usize::from),
            group_files,
            last: Counters::default(),
        }
    }

    /// Returns how many threads can run at the same time, by the affinity and the quota at the start.
    pub fn at_a_time(&self) -> usize {
        self.at_a_time
    }

    /// Returns how many processors were free since the last call, on average. All count as free where the system does not tell.
    /// This reads some files of the kernel, which counts the idle time of each processor in steps of 10 ms.
    pub fn since_last_call(&mut self, now_us: u64) -> f64 {
        let idle_ticks = read_to_string("/proc/stat").ok().and_then(|stat| idle_ticks(&stat, &self.allowed));
        let throttlings = self.group_files.iter().filter_map(|file| throttlings(file)).sum();
        self.note(Counters { at_us: now_us, idle_ticks, throttlings })
    }

    fn note(&mut self, now: Counters) -> f64 {
        let last = std::mem::replace(&mut self.last, now);
        match last.idle_ticks.zip(now.idle_ticks) {
            _ if now.throttlings > last.throttlings => 0.0,
            Some((before, after)) => {
                (after.saturating_sub(before) * TICK_US) as f64 / (now.at_us - last.at_us).max(1) as f64
            }
            None => self.at_a_time as f64,
        }
    }
}

/// Adds up the idle time and the iowait of these processors. Some sandboxes show other processors, or only zeros.
fn idle_ticks(stat: &str, allowed: &[usize]) -> Option<u64> {
    let of_line = |line: &str| {
        let mut fields = line.strip_prefix("cpu")?.split(' ');
        allowed.binary_search(&fields.next()?.parse().ok()?).ok()?;
        fields.skip(3).take(2).map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<u64>>()
    };
    let (count, sum) =
        stat.lines().filter_map(of_line).fold((0, 0), |(count, sum), ticks| (count + 1, sum + ticks));
    (count == allowed.len() && sum > 0).then_some(sum)
}

/// Returns where the statistics of these control groups may be. A container may have its own group at the top of the mount.
fn group_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for (controllers, group) in groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')) {
        let mount = match controllers {
            "" => "/sys/fs/cgroup",
            _ if controllers.split(',').any(|name| name == "cpu") => "/sys/fs/cgroup/cpu",
            _ => continue,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        files.extend(groups.map(|group| Path::new(mount).join(group).join("cpu.stat")));
    }
    files
}

/// Returns how often a control group has used up its quota.
fn throttlings(file: &Path) -> Option<u64> {
    read_to_string(file).ok()?.lines().find_map(|line| line.strip_prefix("nr_throttled ")?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allowed_processors_count() {
        let stat = "cpu  9 9 9 999 9 9\ncpu0 1 1 1 100 1 1\ncpu1 1 1 1 20 3 1\ncpu2 0 0 0 0 0 0\nintr 5\n";
        let ticks = [&[1][..], &[0, 1], &[2], &[1, 7]].map(|allowed| idle_ticks(stat, allowed));
        assert_eq!(ticks, [Some(23), Some(124), None, None]);
    }

    #[test]
    fn a_throttled_process_has_no_free_processor() {
        let mut processors = FreeProcessors { at_a_time: 8, ..FreeProcessors::default() };
        let free = [(0, 10, 0), (20_000, 13, 0), (40_000, 19, 1)].map(|(at_us, idle, throttlings)| {
            processors.note(Counters { at_us, idle_ticks: Some(idle), throttlings })
        });
        assert_eq!(free, [8.0, 1.5, 0.0]);
    }

    #[test]
    fn both_versions_of_control_groups_are_found() {
        let files =
            ["cpu/a/cpu.stat", "cpu/cpu.stat", "cpu.stat"].map(|file| Path::new("/sys/fs/cgroup").join(file));
        assert_eq!(group_files("3:cpuset:/b\n2:cpu,cpuacct:/a\n0::/\n"), files);
    }
}
