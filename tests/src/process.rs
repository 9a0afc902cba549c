//! Reads what the kernel knows of a process, and sends signals to it.

use std::fs;
use std::process::{Child, ExitStatus};
use std::sync::{Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{
    Pid, PidfdFlags, Resource, Rlimit, Signal, getrlimit, kill_process, pidfd_open, setrlimit,
};

/// Returns the resident memory of a process in bytes.
#[track_caller]
pub fn resident_bytes(pid: u32) -> u64 {
    status_bytes(pid, "VmRSS:")
}

/// Returns the part of these that is not mapped from a file, such as the program's code.
#[track_caller]
pub fn private_bytes(pid: u32) -> u64 {
    status_bytes(pid, "RssAnon:")
}

/// Returns the most bytes that a process has ever had in memory.
#[track_caller]
pub fn peak_resident_bytes(pid: u32) -> u64 {
    status_bytes(pid, "VmHWM:")
}

/// Lets [`peak_resident_bytes`] begin anew, at what the process has now.
#[track_caller]
pub fn reset_peak_resident_bytes(pid: u32) {
    fs::write(format!("/proc/{pid}/clear_refs"), "5").expect("the process lives, and is ours");
}

#[track_caller]
fn status_bytes(pid: u32, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("the process lives");
    let line =
        status.lines().find_map(|line| line.strip_prefix(field)).expect("a live process has this field");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("kilobytes") * 1024
}

/// Returns how many files a process has open.
#[track_caller]
pub fn open_files(pid: u32) -> usize {
    fs::read_dir(format!("/proc/{pid}/fd")).expect("the process lives").count()
}

/// Returns the user and system time that a process has used.
#[track_caller]
pub fn cpu_time(pid: u32) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process lives");
    let after_name = stat.rsplit_once(')').expect("a name in parentheses").1;
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    let ticks: u64 = [11, 12].iter().map(|&i| fields[i].parse::<u64>().expect("ticks")).sum();
    // The unit of these numbers is USER_HZ, which is 100 on all architectures that the tests run on.
    Duration::from_millis(ticks * 10)
}

/// Describes each thread of a process: name, state, CPU ticks so far and what it waits for. Tests print that when a
/// process hangs.
pub fn threads(pid: u32) -> Vec<String> {
    let Ok(tasks) = fs::read_dir(format!("/proc/{pid}/task")) else { return Vec::new() };
    let mut shown: Vec<String> = tasks
        .flatten()
        .map(|task| {
            let read = |file: &str| fs::read_to_string(task.path().join(file)).unwrap_or_default();
            let stat = read("stat");
            let fields: Vec<&str> =
                stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace().collect();
            let field = |i: usize| fields.get(i).copied().unwrap_or("?");
            format!(
                "{} {}: state {}, user {} system {} ticks, in {}",
                task.file_name().to_string_lossy(),
                read("comm").trim(),
                field(0),
                field(11),
                field(12),
                read("wchan").trim()
            )
        })
        .collect();
    shown.sort();
    shown
}

/// Waits until a child has ended, and returns its status at once. Returns `None` after the deadline.
pub fn wait_end(child: &mut Child, deadline: Duration) -> Option<ExitStatus> {
    let pid = Pid::from_raw(child.id() as i32).expect("a process has a number");
    // This fails if the child has already been waited for. Then its status is known.
    if let Ok(end) = pidfd_open(pid, PidfdFlags::empty()) {
        let deadline = Timespec::try_from(deadline).expect("a deadline of a test");
        let _ = poll(&mut [PollFd::new(&end, PollFlags::IN)], Some(&deadline));
    }
    child.try_wait().ok().flatten()
}

/// Asks a process to end (SIGTERM).
pub fn terminate(pid: u32) {
    signal(pid, Signal::TERM);
}

/// Interrupts a process (SIGINT), as Ctrl-C does.
pub fn interrupt(pid: u32) {
    signal(pid, Signal::INT);
}

/// Tells a process that its terminal is closed (SIGHUP).
pub fn hang_up(pid: u32) {
    signal(pid, Signal::HUP);
}

/// Ends a process at once (SIGKILL).
pub fn kill(pid: u32) {
    signal(pid, Signal::KILL);
}

/// Stops a process without ending it (SIGSTOP), and waits until all its threads stand still. [`thaw`] lets it continue.
pub fn freeze(pid: u32) {
    signal(pid, Signal::STOP);
    crate::wait::until_ok("the process is stopped", Duration::from_secs(60), || {
        let has_stopped = |thread: &String| thread.contains("state T") || thread.contains("state Z");
        threads(pid).into_iter().find(|thread| !has_stopped(thread)).map_or(Ok(()), Err)
    });
}

/// Lets a stopped process continue (SIGCONT).
pub fn thaw(pid: u32) {
    signal(pid, Signal::CONT);
}

fn signal(pid: u32, signal: Signal) {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).expect("a pid is above zero");
    // This fails if the process has ended by itself, and that is fine.
    let _ = kill_process(pid, signal);
}

/// Returns whether this machine runs a version of Linux, or a newer one.
pub fn has_linux(major: u32, minor: u32) -> bool {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").expect("Linux tells its version");
    release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok()).ge([major, minor])
}

/// Raises this process's limit of open files to 8,192, or as near to that as is allowed. Under plain `cargo test`, one process
/// has the sockets of all tests.
pub(crate) fn allow_files_of_all_tests() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let now = getrlimit(Resource::Nofile);
        let limit = now.maximum.unwrap_or(u64::MAX).min(8192);
        if now.current.is_some_and(|current| current < limit) {
            setrlimit(Resource::Nofile, Rlimit { current: Some(limit), ..now })
                .expect("it is within the hard limit");
        }
    });
}

/// Raises this process's limit of open files to at least `wanted`. Children inherit it. Fails if the hard limit is
/// lower.
///
/// The tests of a process share the limit. So the next caller waits until the returned guard is dropped, and the limit
/// leaves as many files again to the other tests, where the hard limit allows that.
pub fn raise_open_files(wanted: u64) -> Result<MutexGuard<'static, ()>, String> {
    static MANY_FILES: Mutex<()> = Mutex::new(());
    crate::needs::beyond_the_build("thousands of open files");
    allow_files_of_all_tests();
    let guard = MANY_FILES.lock().unwrap_or_else(PoisonError::into_inner);
    let now = getrlimit(Resource::Nofile);
    if now.maximum.is_some_and(|hard| hard < wanted) {
        return Err(format!(
            "this test needs {wanted} open files, but the hard limit is {}: raise it (ulimit -Hn, or \
             /etc/security/limits.conf) and run it again",
            now.maximum.unwrap_or(0)
        ));
    }
    let limit = now.maximum.unwrap_or(u64::MAX).min(2 * wanted);
    if now.current.is_some_and(|current| current < limit) {
        setrlimit(Resource::Nofile, Rlimit { current: Some(limit), maximum: now.maximum })
            .map_err(|e| format!("raising the limit of open files to {limit}: {e}"))?;
    }
    Ok(guard)
}
