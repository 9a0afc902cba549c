//! How much memory the process may use: that of the machine, or less where a control group (docker run --memory, MemoryHigh= of
//! systemd) or a resource limit (ulimit -v) says so.

use crate::simulated;
use std::path::Path;

/// Address space that allocators and stacks reserve beside what holds data, at most.
const RESERVED: u64 = 2 << 30;

/// The memory of the machine and the limits of the process, in bytes. Each is 0 if there is none, or if it cannot be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryLimits {
    /// The physical memory of the machine.
    pub machine: u64,
    /// The lowest limit of the control group and those above it.
    pub container: u64,
    /// The memory that fits into the resource limits on address space and on data.
    pub process: u64,
}

/// What differs between the two versions of control groups.
struct Version {
    file_system: &'static str,
    usual_mount: &'static str,
    /// Each file of a group that has a limit, with the text in front of the number.
    limits: [(&'static str, &'static str); 2],
    /// The text in `memory.stat` in front of the memory that the kernel cannot take back.
    used: &'static str,
}

/// `memory.stat` also tells of the groups above, which a container cannot see.
const FIRST: Version = Version {
    file_system: "cgroup",
    usual_mount: "/sys/fs/cgroup/memory",
    limits: [("memory.limit_in_bytes", ""), ("memory.stat", "hierarchical_memory_limit ")],
    used: "total_rss ",
};
/// Above `memory.high` the kernel slows a process down until it hardly runs.
const SECOND: Version = Version {
    file_system: "cgroup2",
    usual_mount: "/sys/fs/cgroup",
    limits: [("memory.max", ""), ("memory.high", "")],
    used: "anon ",
};

/// Whether the limits are wanted, or what the processes have left of them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Limits,
    Left,
}

/// Returns how much more memory this process could take before the machine or its control group runs out.
pub fn available() -> u64 {
    MemoryLimits::read(Wanted::Left, |file| std::fs::read(file).ok()).usable()
}

impl MemoryLimits {
    /// Asks the system. A simulated host has no limit.
    pub fn find() -> MemoryLimits {
        let is_real = simulated::here().is_none();
        let is_read = |file: &Path| is_real || file.ends_with("meminfo");
        MemoryLimits::read(Wanted::Limits, |file| is_read(file).then(|| std::fs::read(file).ok()).flatten())
    }

    /// Returns the lowest one.
    pub fn usable(self) -> u64 {
        [self.machine, self.container, self.process]
            .into_iter()
            .filter(|&bytes| bytes != 0)
            .min()
            .unwrap_or(0)
    }

    fn read(wanted: Wanted, bytes_of: impl Fn(&Path) -> Option<Vec<u8>>) -> MemoryLimits {
        let text = |file: &Path| String::from_utf8_lossy(&bytes_of(file).unwrap_or_default()).into_owned();
        let [memory, limits, groups, mounts] =
            ["/proc/meminfo", "/proc/self/limits", "/proc/self/cgroup", "/proc/self/mountinfo"]
                .map(|file| text(Path::new(file)));
        let container = groups.lines().filter_map(|line| limit_of_group(line, &mounts, wanted, text)).min();
        let space =
            ["Max address space", "Max data size"].iter().filter_map(|name| number(&limits, name)).min();
        MemoryLimits {
            machine: number(&memory, if wanted == Wanted::Limits { "MemTotal:" } else { "MemAvailable:" })
                .map_or(0, |kib| kib * 1024),
            container: container.unwrap_or(0),
            process: space.map_or(0, |bytes| bytes.saturating_sub(RESERVED).max(bytes / 4)),
        }
    }
}

/// Returns the number behind `name` at the start of a line. Version 1 of control groups has a huge number for no limit.
fn number(text: &str, name: &str) -> Option<u64> {
    let word = text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?;
    word.parse().ok().filter(|&number| number < 1 << 62)
}

/// Returns the lowest limit of the group in a line of /proc/self/cgroup, and of the groups above it.
fn limit_of_group(line: &str, mounts: &str, wanted: Wanted, text: impl Fn(&Path) -> String) -> Option<u64> {
    let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
    let version = match controllers {
        "" => SECOND,
        _ if controllers.split(',').any(|it| it == "memory") => FIRST,
        _ => return None,
    };
    // A mount shows the groups below its root. Where the root is not known, the top of the mount may be the own group.
    let mut places = vec![("/", version.usual_mount)];
    for mount in mounts.lines() {
        let fields: Vec<&str> = mount.split(' ').collect();
        if let [_, _, _, root, directory, .., "-", kind, _, options] = fields[..] {
            let has_memory = controllers.is_empty() || options.split(',').any(|it| it == "memory");
            places.extend((kind == version.file_system && has_memory).then_some((root, directory)));
        }
    }
    places.dedup();
    let directories = places.into_iter().flat_map(|(root, mount)| {
        let groups = Path::new(group).strip_prefix(root).into_iter().flat_map(Path::ancestors);
        groups.map(move |group| Path::new(mount).join(group))
    });
    let limits = directories.flat_map(|it| {
        let used =
            (wanted == Wanted::Left).then(|| number(&text(&it.join("memory.stat")), version.used)).flatten();
        let less_used = |limit: u64| used.map_or(limit, |used| limit.saturating_sub(used).max(1));
        version.limits.map(|(file, name)| number(&text(&it.join(file)), name).map(less_used))
    });
    limits.flatten().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(groups: &str, files: &[(&str, &str)]) -> MemoryLimits {
        let system =
            [("/proc/self/cgroup", groups), ("/proc/meminfo", "MemTotal:       4 kB\nMemFree: 1 kB")];
        MemoryLimits::read(Wanted::Limits, |path| {
            let is_it = |(name, _): &&(&str, &str)| Path::new("/sys/fs/cgroup").join(name) == path;
            files.iter().chain(&system).find(is_it).map(|(_, text)| format!("{text}\n").into_bytes())
        })
    }

    #[test]
    fn the_lowest_limit_above_the_process_counts() {
        let nested = [("pods/memory.max", "3000"), ("pods/a/memory.max", "max"), ("pods/b/memory.max", "10")];
        assert_eq!(
            limits("0::/pods/a\n", &nested),
            MemoryLimits { machine: 4096, container: 3000, process: 0 }
        );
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
        let hidden_parent = ("memory/memory.stat", "rss 5\nhierarchical_memory_limit 3000");
        assert_eq!(limits(groups, &[(file, "9223372036854771712"), hidden_parent]).container, 3000);
    }

    #[test]
    fn the_limit_at_which_the_kernel_throttles_counts() {
        let files = [("a/b/memory.max", "3000"), ("a/b/memory.high", "max"), ("a/memory.high", "2000")];
        assert_eq!(limits("0::/a/b\n", &files).container, 2000);
    }

    #[test]
    fn a_group_is_found_below_the_root_of_its_mount() {
        let mounts = "30 25 0:26 /docker/1 /groups rw shared:4 - cgroup2 cgroup2 rw\n\
                      31 25 0:27 /docker/2 /other rw - cgroup2 cgroup2 rw";
        let files = [
            ("/proc/self/mountinfo", mounts),
            ("/groups/unit/memory.max", "3000"),
            ("/other/memory.max", "9"),
        ];
        assert_eq!(limits("0::/docker/1/unit\n", &files).container, 3000);
    }

    #[test]
    fn a_resource_limit_leaves_room_for_reserved_address_space() {
        let gib = |number: u64| (number << 30).to_string();
        for (data, space, expected) in
            [("unlimited", "unlimited", 0), ("unlimited", &*gib(2), 512), (&*gib(10), &*gib(20), 8192)]
        {
            let text = format!(
                "Max data size  {data}  unlimited  bytes\nMax address space  {space}  unlimited  bytes"
            );
            assert_eq!(limits("", &[("/proc/self/limits", &text)]).process, expected << 20);
        }
    }
}
