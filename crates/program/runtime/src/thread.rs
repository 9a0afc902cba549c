//! Pinning, limits, signals, and what the process uses.
//!
//! Data cores may be pinned, one to a processor (see `processors.rs`). Control threads run wherever the kernel finds
//! room. Signals are blocked in every thread (they inherit it from the first) and waited
//! for by one thread of their own.

use crate::{clock, simulated, sys};
use rustix::param::page_size;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use rustix::time::ClockId;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

/// The processors that this process may run on, ascending.
pub fn allowed_cpus() -> io::Result<Vec<usize>> {
    let set = sched_getaffinity(None)?;
    Ok((0..CpuSet::MAX_CPU).filter(|&cpu| set.is_set(cpu)).collect())
}

/// Pins the calling thread to these processors.
pub(crate) fn pin_to(cpus: &[usize]) -> io::Result<()> {
    let mut set = CpuSet::new();
    cpus.iter().filter(|&&cpu| cpu < CpuSet::MAX_CPU).for_each(|&cpu| set.set(cpu));
    Ok(sched_setaffinity(None, &set)?)
}

/// Returns the soft and the hard value of a limit. `u64::MAX` is no limit.
pub(crate) fn limit(resource: Resource) -> (u64, u64) {
    let Rlimit { current, maximum } = getrlimit(resource);
    (current.unwrap_or(u64::MAX), maximum.unwrap_or(u64::MAX))
}

/// Raises the limit of open files to at least `wanted`, the hard limit too where we may. Returns what the
/// soft limit is now, which may be less.
pub fn raise_nofile(wanted: u64) -> io::Result<u64> {
    let (soft, hard) = limit(Resource::Nofile);
    let set = |soft, hard| setrlimit(Resource::Nofile, Rlimit { current: Some(soft), maximum: Some(hard) });
    if soft >= wanted {
        return Ok(soft);
    }
    if wanted > hard {
        // Root may go beyond the hard limit, up to the kernel's.
        let kernels =
            fs::read_to_string("/proc/sys/fs/nr_open").ok().and_then(|text| text.trim().parse().ok());
        let most = wanted.min(kernels.unwrap_or(u64::MAX));
        if most > hard && set(most, most).is_ok() {
            return Ok(most);
        }
    }
    let reachable = wanted.min(hard);
    set(reachable, hard)?;
    Ok(reachable)
}

/// Processor time and memory that the process has used so far.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Usage {
    /// Bytes of memory in use now.
    pub rss_bytes: u64,
    /// Bytes of memory in use at most.
    pub peak_rss_bytes: u64,
    /// Microseconds of processor time outside the kernel.
    pub user_us: u64,
    /// Microseconds of processor time inside the kernel.
    pub system_us: u64,
    /// The `user_us` of children that have ended.
    pub children_user_us: u64,
    /// The `system_us` of children that have ended.
    pub children_system_us: u64,
}

/// Reads what the process has used. On a simulated host that is nothing, so that runs can be replayed.
pub fn usage() -> Usage {
    if simulated::here().is_some() {
        return Usage::default();
    }
    let (own, children) = (sys::usage(libc::RUSAGE_SELF), sys::usage(libc::RUSAGE_CHILDREN));
    Usage {
        rss_bytes: rss_bytes().unwrap_or(0),
        peak_rss_bytes: own.ru_maxrss as u64 * 1024,
        user_us: microseconds(own.ru_utime),
        system_us: microseconds(own.ru_stime),
        children_user_us: microseconds(children.ru_utime),
        children_system_us: microseconds(children.ru_stime),
    }
}

fn microseconds(time: libc::timeval) -> u64 {
    time.tv_sec as u64 * 1_000_000 + time.tv_usec as u64
}

/// The time for which a thread did not sleep, microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Awake {
    /// The time in which the thread ran, also in the kernel.
    pub ran_us: u64,
    /// The part of that time in the kernel.
    pub system_us: u64,
    /// The time in which the thread could have run, but others had its processor, or a CPU quota was used up.
    pub waited_us: u64,
}

/// How long the calling thread has been awake so far: a few microseconds' work. Always the same on simulated hosts, whose
/// runs can be replayed.
pub fn awake() -> Awake {
    if simulated::here().is_some() {
        return Awake::default();
    }
    let ran_us = clock::read_us(ClockId::ThreadCPUTime);
    let system = sys::usage(libc::RUSAGE_THREAD).ru_stime;
    Awake { ran_us, system_us: microseconds(system), waited_us: waited_ns().unwrap_or(0) / 1_000 }
}

/// Nanoseconds for which the thread waited for a processor. A few kernels are built without this count.
fn waited_ns() -> Option<u64> {
    // "nanoseconds that it ran, nanoseconds that it waited, how many times it ran"
    let mut text = [0; 64];
    let length = fs::File::open("/proc/thread-self/schedstat").ok()?.read(&mut text).ok()?;
    std::str::from_utf8(&text[..length]).ok()?.split(' ').nth(1)?.parse().ok()
}

/// Returns how many bytes of memory the process takes, or `None` if the system does not tell.
pub fn rss_bytes() -> Option<u64> {
    let statm = fs::read_to_string("/proc/self/statm").ok()?;
    let pages: u64 = statm.split(' ').nth(1)?.parse().ok()?;
    Some(pages * page_size() as u64)
}

/// Major and minor version of the running kernel; (0, 0) where it cannot be told.
pub fn kernel_version() -> (u32, u32) {
    let text = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = text.split(|c: char| !c.is_ascii_digit()).map_while(|digits| digits.parse().ok());
    (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
}

/// Overwrites some of the last `count` arguments of the process, so that `ps` does not show them. `hidden` has their indexes
/// among those. What was read from [`std::env::args_os`] before stays as it is.
pub fn hide_arguments(hidden: &[usize], count: usize) -> io::Result<()> {
    if hidden.is_empty() {
        return Ok(());
    }
    // Field 48 is the address of the arguments. The second field is a name, which may have spaces.
    let stat = fs::read_to_string("/proc/self/stat")?;
    let address =
        stat.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(45)?.parse::<u64>().ok());
    let mut address =
        address.ok_or_else(|| io::Error::other("/proc/self/stat does not tell where they are"))?;
    let (line, memory) =
        (fs::read("/proc/self/cmdline")?, fs::OpenOptions::new().write(true).open("/proc/self/mem")?);
    let arguments: Vec<&[u8]> = line.split_inclusive(|&byte| byte == 0).collect();
    for (at, argument) in arguments.iter().enumerate() {
        if (at + count).checked_sub(arguments.len()).is_some_and(|at| hidden.contains(&at)) {
            memory.write_all_at(&vec![b'*'; argument.len() - 1], address)?;
        }
        address += argument.len() as u64;
    }
    Ok(())
}

/// Goes on as a child without terminal, its standard streams on /dev/null. To be called before any thread is
/// started: a fork takes only the calling one along, so it is refused where there are others.
pub fn daemonize() -> io::Result<()> {
    if fs::read_dir("/proc/self/task")?.count() != 1 {
        return Err(io::Error::other("daemonize comes before the first thread"));
    }
    if !sys::fork()? {
        sys::exit_now(0);
    }
    rustix::process::setsid()?;
    let null = fs::OpenOptions::new().read(true).write(true).open("/dev/null")?;
    rustix::stdio::dup2_stdin(&null)?;
    rustix::stdio::dup2_stdout(&null)?;
    Ok(rustix::stdio::dup2_stderr(&null)?)
}

/// Ends the process at once with the status 1. On a simulated host, ends the process of that host.
pub fn exit_with_failure() -> ! {
    let Some(here) = simulated::here() else { std::process::exit(1) };
    here.end_process(simulated::Ending::Exit);
    std::panic::resume_unwind(Box::new("the process has ended"))
}

/// The signals that ask for the end.
const STOP_SIGNALS: [i32; 2] = [libc::SIGTERM, libc::SIGINT];

/// Prepares for signals: SIGHUP, SIGPIPE and SIGXFSZ are ignored, SIGTERM and SIGINT held back from this thread and
/// all that it starts. Called first of all; `wait_for_stop` is where they arrive.
pub fn prepare_signals() -> io::Result<()> {
    sys::ignore_signal(libc::SIGHUP)?;
    sys::ignore_signal(libc::SIGPIPE)?;
    sys::ignore_signal(libc::SIGXFSZ)?;
    sys::block_signals(&STOP_SIGNALS)
}

/// Waits until somebody asks the process to end; returns the signal's number. For a thread of its own, after
/// `prepare_signals`.
pub fn wait_for_stop() -> io::Result<i32> {
    sys::wait_signal(&STOP_SIGNALS)
}

/// Returns the path by which other threads can read the state of this one.
pub(crate) fn own_stat() -> Option<std::path::PathBuf> {
    fs::canonicalize("/proc/thread-self/stat").ok()
}

/// Returns whether the thread of such a path runs, or waits for a processor.
pub(crate) fn is_runnable(stat: &std::path::Path) -> bool {
    // The state follows the thread's name, which stands in parentheses and has 15 bytes at most.
    let mut text = [0; 64];
    let _ = fs::File::open(stat).and_then(|mut file| file.read(&mut text));
    text.iter().rposition(|&byte| byte == b')').and_then(|end| text.get(end + 2)) == Some(&b'R')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_thread_has_been_awake_for_a_time_of_its_own() {
        while awake().ran_us < 5_000 {}
        let of_another = std::thread::spawn(awake).join().unwrap();
        assert!(of_another.ran_us < awake().ran_us);
        assert!(waited_ns().is_some());
    }

    #[test]
    fn a_thread_is_runnable_until_it_sleeps() {
        assert!(is_runnable(&own_stat().expect("a path")));
        let ((tell, told), (stop, stopped)) = (std::sync::mpsc::channel(), std::sync::mpsc::channel::<()>());
        let sleeper = std::thread::spawn(move || (tell.send(own_stat()), stopped.recv()));
        let stat = told.recv().ok().flatten().expect("a path");
        while is_runnable(&stat) {
            std::thread::yield_now();
        }
        assert!(stat.exists());
        drop((stop, sleeper));
    }
}
