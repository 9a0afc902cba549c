//! How much memory the process may use: that of the machine, or less where a control group has a limit (docker run --memory).

use crate::simulated;
use std::path::Path;

/// The memory of the machine and the limit of the control group, in bytes. Each is 0 if there is none, or if it cannot be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryLimits {
    /// The physical memory of the machine.
    pub machine: u64,
    /// The lowest limit of the control group and those above it.
    pub container: u64,
}

impl MemoryLimits {
    /// Asks the system. A simulated host has no limit.
    pub fn find() -> MemoryLimits {
        let limits = MemoryLimits::read(|file| std::fs::read_to_string(file).ok());
        MemoryLimits { container: simulated::here().map_or(limits.container, |_| 0), ..limits }
    }

    /// Returns the lower one of the two.
    pub fn usable(self) -> u64 {
        [self.machine, self.container].into_iter().filter(|&bytes| bytes != 0).min().unwrap_or(0)
    }

    fn read(text_of: impl Fn(&Path) -> Option<String>) -> MemoryLimits {
        let text = |file: &str| text_of(Path::new(file)).unwrap_or_default();
        let kib =
            |line: &str| line.strip_prefix("MemTotal:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok();
        let limit = |line: &str| {
            let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
            let (mount, file) = match controllers {
                "" => ("/sys/fs/cgroup", "memory.max"),
                _ if controllers.split(',').any(|it| it == "memory") => {
                    ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
                }
                _ => return None,
            };
            // A container may have its own group at the top of the mount, and not the directories of its path.
            let groups = Path::new(group.trim_start_matches('/')).ancestors();
            let limits = groups.filter_map(|group| text_of(&Path::new(mount).join(group).join(file)));
            limits.filter_map(|limit| limit.trim().parse::<u64>().ok()).min()
        };
        // Version 1 has a huge number for no limit.
        let container =
            text("/proc/self/cgroup").lines().filter_map(limit).min().filter(|&bytes| bytes < 1 << 62);
        let machine = text("/proc/meminfo").lines().find_map(kib).map_or(0, |kib| kib * 1024);
        MemoryLimits { machine, container: container.unwrap_or(0) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(groups: &str, files: &[(&str, &str)]) -> MemoryLimits {
        MemoryLimits::read(|path| match path.strip_prefix("/sys/fs/cgroup") {
            Ok(path) => {
                files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| format!("{text}\n"))
            }
            Err(_) if path.ends_with("cgroup") => Some(groups.to_owned()),
            Err(_) => Some("MemTotal:       4 kB\nMemFree: 1 kB\n".to_owned()),
        })
    }

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        let nested = [("pods/memory.max", "3000"), ("pods/a/memory.max", "max"), ("pods/b/memory.max", "10")];
        assert_eq!(limits("0::/pods/a\n", &nested), MemoryLimits { machine: 4096, container: 3000 });
        assert_eq!(limits("0::/\n", &[("memory.max", "2000")]).usable(), 2000);
        assert_eq!(limits("0::/\n", &[("memory.max", "9000")]).usable(), 4096);
        assert_eq!(limits("0::/\n", &[("memory.max", "max")]).container, 0);
    }

    #[test]
    fn the_first_version_of_control_groups_is_read() {
        let (groups, file) =
            ("5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/\n", "memory/memory.limit_in_bytes");
        assert_eq!(limits(groups, &[(file, "2000")]).container, 2000);
        assert_eq!(limits(groups, &[(file, "9223372036854771712")]).container, 0);
    }
}
