//! Looks, before anything is started, for what this machine lacks, and tells the command that adds it.
//!
//! The node needs descriptors for its clients, and runs better with some kernel settings. To use io_uring it needs Linux 6.1
//! with io_uring allowed, and memory that may be locked for its rings. Each probe asks the machine itself and reports what
//! it found beside what is needed. Printing is the server's, and so is the choice of a backend.

use crate::data::RingSizes;
use crate::processors::{MOST_CORES, Processors};
use crate::{sys, thread};
use io_uring::{IoUring, Probe, opcode};
use rustix::param::page_size;
use rustix::process::{Resource, geteuid};
use std::fs;
use std::io;

/// Something that stands in the way, or could be better.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The name of what was examined.
    pub what: &'static str,
    /// What the machine has.
    pub found: String,
    /// What the node needs.
    pub needed: String,
    /// A command or setting that mends it.
    pub mend: String,
}

/// What keeps a node from using io_uring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    /// One word for programs: `refused`, `absent`, `too_old`, `locked_memory` or `failed`.
    pub reason: &'static str,
    /// The same for people.
    pub finding: Finding,
}

/// The needs of the node.
#[derive(Debug, Clone, Copy)]
pub struct Needs {
    /// Data cores.
    pub cores: usize,
    /// Executors of the control plane.
    pub executors: usize,
    /// Clients of the whole node.
    pub max_clients: u64,
    /// Connections that may wait to be accepted.
    pub backlog: u32,
}

/// Why io_uring cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum IoUringRefused {
    /// The system call is refused: the sysctl, or a seccomp profile as containers have it.
    #[error("io_uring is refused by this system (kernel.io_uring_disabled or a seccomp profile)")]
    Forbidden,
    /// A seccomp filter answers as if the system call did not exist, as that of Podman does.
    #[error("io_uring is hidden by a seccomp profile")]
    Hidden,
    /// The kernel was built without it.
    #[error("this kernel has no io_uring")]
    Absent,
    /// No memory may be locked for it.
    #[error("io_uring may lock no memory (RLIMIT_MEMLOCK)")]
    NoMemory,
    /// Operations are missing.
    #[error("this kernel's io_uring lacks {0}: Linux 6.1 or newer is needed")]
    Lacks(String),
    /// Something else, with its errno.
    #[error("io_uring cannot be set up: {}", io::Error::from_raw_os_error(*.0))]
    Other(i32),
}

/// The operations that the data plane and the executors use.
const OPERATIONS: [(u8, &str); 15] = [
    (opcode::Accept::CODE, "accept"),
    (opcode::AsyncCancel::CODE, "async_cancel"),
    (opcode::Close::CODE, "close"),
    (opcode::Connect::CODE, "connect"),
    (opcode::Fsync::CODE, "fsync"),
    (opcode::MsgRingData::CODE, "msg_ring"),
    (opcode::OpenAt::CODE, "openat"),
    (opcode::PollAdd::CODE, "poll_add"),
    (opcode::Read::CODE, "read"),
    (opcode::Recv::CODE, "recv"),
    (opcode::Send::CODE, "send"),
    (opcode::SendMsg::CODE, "sendmsg"),
    (opcode::Shutdown::CODE, "shutdown"),
    (opcode::Timeout::CODE, "timeout"),
    (opcode::Write::CODE, "write"),
];

/// Sets up a small ring and asks what it can do.
fn small_ring() -> Result<IoUring, IoUringRefused> {
    let ring = IoUring::new(2).map_err(|error| match error.raw_os_error() {
        Some(libc::EPERM | libc::EACCES) => IoUringRefused::Forbidden,
        Some(libc::ENOSYS) if is_hidden_by_filter() => IoUringRefused::Hidden,
        Some(libc::ENOSYS) => IoUringRefused::Absent,
        Some(libc::ENOMEM) => IoUringRefused::NoMemory,
        other => IoUringRefused::Other(other.unwrap_or(0)),
    })?;
    let mut probe = Probe::new();
    if ring.submitter().register_probe(&mut probe).is_err() {
        return Err(IoUringRefused::Lacks("a way to ask what it can do".into()));
    }
    let missing: Vec<&str> =
        OPERATIONS.iter().filter(|(code, _)| !probe.is_supported(*code)).map(|(_, name)| *name).collect();
    match missing.is_empty() {
        true => Ok(ring),
        false => Err(IoUringRefused::Lacks(missing.join(", "))),
    }
}

/// Returns whether ENOSYS comes from a seccomp filter: this thread has one, and nothing shows that the kernel lacks io_uring.
fn is_hidden_by_filter() -> bool {
    let status = setting("/proc/thread-self/status").unwrap_or_default();
    let has_filter = status.lines().any(|line| line.split_whitespace().eq(["Seccomp:", "2"]));
    // From Linux 6.6 on, a kernel with io_uring has this setting.
    let is_known_to_lack = thread::kernel_version() >= (6, 6)
        && setting("/proc/sys/kernel/ostype").is_some()
        && setting("/proc/sys/kernel/io_uring_disabled").is_none();
    has_filter && !is_known_to_lack
}

/// Descriptors that a node uses beside its clients: listeners, rings, files, the cluster's links.
const OTHER_FILES: u64 = 1024;

/// The size of a page on x86-64. On arm64 it may be larger.
const SMALL_PAGE: u64 = 4096;
/// Memory that one executor of the control plane locks with such pages (measured: 215 KiB).
const EXECUTOR_MEMLOCK: u64 = 256 << 10;
/// The pieces of that memory, each of which is rounded up to whole pages: two for each of three rings, and the buffers.
const EXECUTOR_PIECES: u64 = 7;
/// With a lower limit on locked memory glommio refuses to start, even for root.
const LEAST_MEMLOCK: u64 = 512 << 10;

/// Bytes of locked memory that one core's ring is charged with, where pages have this size.
fn core_memlock(ring: &RingSizes, page_size: u64) -> u64 {
    let page = |bytes: u64| bytes.next_multiple_of(page_size);
    let (submissions, completions) = (u64::from(ring.submissions), u64::from(ring.completions));
    page(submissions * 64)
        + page(completions * 16 + submissions * 4)
        + page(u64::from(ring.receive_buffers) * 16)
}

/// Returns what keeps this node from using io_uring, if anything does. It makes calls of io_uring to find out.
pub fn io_uring_obstacle(needs: &Needs) -> Option<Obstacle> {
    if let Some(obstacle) = kernel(thread::kernel_version()) {
        return Some(obstacle);
    }
    let (limit, _) = thread::limit(Resource::Memlock);
    match small_ring() {
        Ok(ring) if limit >= LEAST_MEMLOCK && can_lock(&ring, memlock(needs)) => None,
        Ok(_) | Err(IoUringRefused::NoMemory) => Some(locked_memory(needs, limit)),
        Err(refused) => {
            let disabled = setting("/proc/sys/kernel/io_uring_disabled").is_some_and(|value| value != "0");
            Some(io_uring_refused(&refused, disabled))
        }
    }
}

/// Returns how many bytes of locked memory a node with io_uring is charged with.
fn memlock(needs: &Needs) -> u64 {
    memlock_with(needs, page_size() as u64)
}

fn memlock_with(needs: &Needs, page_size: u64) -> u64 {
    let executor = EXECUTOR_MEMLOCK + EXECUTOR_PIECES * page_size.saturating_sub(SMALL_PAGE);
    let cores = needs.cores.min(MOST_CORES);
    (0..cores).map(|core| core_memlock(&RingSizes::of_core(core, cores), page_size)).sum::<u64>()
        + needs.executors as u64 * executor
}

/// Returns whether io_uring may lock so many bytes more. The limit alone does not tell: all processes of a user share it,
/// and it does not hold for a process with CAP_IPC_LOCK.
///
/// Registered buffers are charged to the same account as rings, and unlike rings they are released at once. So this
/// registers one page many times.
#[allow(unsafe_code)]
fn can_lock(ring: &IoUring, bytes: u64) -> bool {
    let Ok(page) = sys::Pages::new(page_size()) else { return false };
    let buffer = libc::iovec { iov_base: page.start().cast(), iov_len: page.len() };
    let buffers = vec![buffer; (bytes as usize).div_ceil(page.len())];
    // SAFETY: no operation uses the buffers, and they are unregistered before the page is unmapped.
    let registered = unsafe { ring.submitter().register_buffers(&buffers) };
    let _ = ring.submitter().unregister_buffers();
    registered.err().and_then(|error| error.raw_os_error()) != Some(libc::ENOMEM)
}

/// Returns what could be better on this machine, with either backend. A node runs in spite of it.
pub fn examine(needs: &Needs) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Ok(processors) = Processors::find() {
        findings.extend(too_many_cores(needs.cores, &processors));
        findings.extend(pinning(&processors));
    }
    let (soft, hard) = thread::limit(Resource::Nofile);
    findings.extend(files(needs, soft, hard));
    findings.extend(setting("/proc/sys/vm/overcommit_memory").and_then(|value| overcommit(&value)));
    // With larger pages, the keyspace asks for no huge ones.
    if page_size() as u64 == SMALL_PAGE {
        findings.extend(
            setting("/sys/kernel/mm/transparent_hugepage/enabled").and_then(|value| huge_pages(&value)),
        );
    }
    findings.extend(setting("/proc/sys/net/core/somaxconn").and_then(|value| backlog(needs, &value)));
    findings
}

fn setting(path: &str) -> Option<String> {
    fs::read_to_string(path).ok().map(|text| text.trim().to_string())
}

fn kernel(version: (u32, u32)) -> Option<Obstacle> {
    let finding = Finding {
        what: "kernel",
        found: format!("Linux {}.{}", version.0, version.1),
        needed: "Linux 6.1 or newer for io_uring".into(),
        mend: "install a newer kernel".into(),
    };
    (version < (6, 1)).then_some(Obstacle { reason: "too_old", finding })
}

fn io_uring_refused(refused: &IoUringRefused, disabled: bool) -> Obstacle {
    let mend = match (refused, disabled) {
        (IoUringRefused::Forbidden, true) => "sysctl -w kernel.io_uring_disabled=0",
        (IoUringRefused::Forbidden | IoUringRefused::Hidden, _) => {
            "give the container a seccomp profile that allows io_uring, such as the one in Ringslot's source \
             (docker or podman run --security-opt seccomp=deploy/seccomp.json)"
        }
        _ => {
            "run a kernel of 6.1 or newer with CONFIG_IO_URING, and allow io_uring in a container's seccomp profile"
        }
    };
    let reason = match refused {
        IoUringRefused::Forbidden | IoUringRefused::Hidden => "refused",
        IoUringRefused::Absent => "absent",
        IoUringRefused::NoMemory => "locked_memory",
        IoUringRefused::Lacks(_) => "too_old",
        IoUringRefused::Other(_) => "failed",
    };
    let finding = Finding {
        what: "io_uring",
        found: refused.to_string(),
        needed: "io_uring with all operations in use".into(),
        mend: mend.into(),
    };
    Obstacle { reason, finding }
}

fn too_many_cores(cores: usize, processors: &Processors) -> Option<Finding> {
    let most = processors.at_a_time();
    (cores > most).then(|| Finding {
        what: "data cores",
        found: format!("{cores} for {processors}"),
        needed: format!("{most} at most: cores that wait for a processor hold up the others"),
        mend: format!("cores {} (`cores 0` takes as many)", processors.best_cores()),
    })
}

fn pinning(processors: &Processors) -> Option<Finding> {
    (!processors.may_pin()).then(|| Finding {
        what: "CPU affinity",
        found: "that sched_setaffinity is refused, so no thread is pinned".into(),
        needed: "that call, to keep each data core on a processor of its own".into(),
        mend: "allow it in the seccomp profile (systemd: SystemCallFilter=sched_setaffinity)".into(),
    })
}

fn locked_memory(needs: &Needs, limit: u64) -> Obstacle {
    let needed_kib = memlock(needs).max(LEAST_MEMLOCK).div_ceil(1024);
    let finding = Finding {
        what: "locked memory",
        found: format!("a limit of {} KiB, which all processes of this user share", limit / 1024),
        needed: format!("{needed_kib} KiB of it for io_uring"),
        mend: format!("ulimit -l {} (systemd: LimitMEMLOCK=infinity)", limit / 1024 + needed_kib),
    };
    Obstacle { reason: "locked_memory", finding }
}

fn files(needs: &Needs, soft: u64, hard: u64) -> Option<Finding> {
    let needed = needs.max_clients + OTHER_FILES;
    // A soft limit that is too low is raised at start.
    (hard < needed && !geteuid().is_root()).then(|| Finding {
        what: "open files",
        found: format!("{soft}, at most {hard}"),
        needed: format!("{needed} for {} clients", needs.max_clients),
        mend: format!("ulimit -n {needed} (systemd: LimitNOFILE={needed}), or lower maxclients"),
    })
}

fn overcommit(value: &str) -> Option<Finding> {
    (value == "2").then(|| Finding {
        what: "vm.overcommit_memory",
        found: value.into(),
        needed: "0 or 1: room for huge values is reserved before it is used".into(),
        mend: "sysctl -w vm.overcommit_memory=1".into(),
    })
}

fn huge_pages(value: &str) -> Option<Finding> {
    value.contains("[never]").then(|| Finding {
        what: "transparent huge pages",
        found: value.into(),
        needed: "madvise: batched reads of many keys are a fifth faster".into(),
        mend: "echo madvise > /sys/kernel/mm/transparent_hugepage/enabled".into(),
    })
}

fn backlog(needs: &Needs, value: &str) -> Option<Finding> {
    let limit: u32 = value.parse().ok()?;
    (limit < needs.backlog).then(|| Finding {
        what: "net.core.somaxconn",
        found: value.into(),
        needed: format!("{} as tcp-backlog has it", needs.backlog),
        mend: format!("sysctl -w net.core.somaxconn={}", needs.backlog),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needs() -> Needs {
        Needs { cores: 4, executors: 2, max_clients: 10_000, backlog: 511 }
    }

    #[test]
    fn nothing_is_in_the_way_on_io_uring_only() {
        assert_eq!(io_uring_obstacle(&needs()), None);
    }

    #[test]
    fn the_seccomp_profile_that_is_named_exists_and_allows_io_uring() {
        let mend = io_uring_refused(&IoUringRefused::Forbidden, false).finding.mend;
        let (_, name) = mend.split_once("seccomp=").expect("a profile is named");
        let source = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let profile = fs::read_to_string(source.join(name.trim_end_matches(')'))).expect("it is there");
        assert!(
            profile.contains(r#""defaultAction": "SCMP_ACT_ERRNO""#) && profile.contains("io_uring_setup")
        );
        assert!(io_uring_refused(&IoUringRefused::Forbidden, true).finding.mend.contains("sysctl"));
    }

    #[test]
    fn the_io_uring_of_old_kernels_is_not_used() {
        assert_eq!(kernel((6, 1)), None);
        assert_eq!(kernel((7, 0)), None);
        assert_eq!(kernel((5, 19)).unwrap().reason, "too_old");
    }

    #[test]
    fn more_cores_than_processors_are_found() {
        let here = Processors::find().unwrap();
        assert_eq!(too_many_cores(here.at_a_time(), &here), None);
        let finding = too_many_cores(here.at_a_time() + 1, &here).unwrap();
        assert!(finding.mend.starts_with(&format!("cores {} ", here.best_cores())), "{finding:?}");
    }

    #[test]
    fn locked_memory_counts_cores_and_executors() {
        // 1024 submissions of 64, 4096 completions of 16 with the index array, 512 buffers of 16 bytes.
        assert_eq!(core_memlock(&RingSizes::default(), 4 << 10), 65_536 + 69_632 + 8_192);
        assert_eq!(memlock_with(&needs(), 4 << 10), (4 * 136 + 2 * 256) << 10);
        assert_eq!(memlock_with(&needs(), 64 << 10), (4 * 256 + 2 * 676) << 10);
        assert!((1..=64).all(|cores| memlock_with(&Needs { cores, ..needs() }, 4 << 10) < 4 << 20));
        let finding = locked_memory(&needs(), 64 << 10).finding;
        let wanted = format!("ulimit -l {}", (memlock(&needs()) >> 10) + 64);
        assert!(finding.mend.contains(&wanted), "{finding:?}");
    }

    #[test]
    fn settings_are_judged() {
        assert_eq!(overcommit("0"), None);
        assert!(overcommit("2").is_some());
        assert_eq!(huge_pages("always [madvise] never"), None);
        assert!(huge_pages("always madvise [never]").is_some());
        assert_eq!(backlog(&needs(), "4096"), None);
        assert_eq!(backlog(&needs(), "128").unwrap().mend, "sysctl -w net.core.somaxconn=511");
    }
}
