//! The system calls for which the standard library, rustix and socket2 have no safe function: signals, fork, mappings, and a
//! few counters. Each has one thin function, and nothing is decided here.
#![allow(unsafe_code)]

use crate::data::Moved;
use rustix::mm::{self, MapFlags, ProtFlags};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::time::Duration;

/// Looks what can be read, without waiting. A negative descriptor is left out; after an error nothing can be read.
/// Unlike the `poll` of rustix, this takes descriptors that their owner may close meanwhile.
pub(crate) fn poll_at_once(files: &mut [libc::pollfd]) {
    // SAFETY: `files` is ours and outlives the call, which writes to as many as there are.
    unsafe { libc::poll(files.as_mut_ptr(), files.len() as libc::nfds_t, 0) };
}

/// Sets the classic BPF program that chooses among the sockets which share a listener's address.
pub(crate) fn attach_reuseport_program(
    listener: &OwnedFd,
    program: &mut [libc::sock_filter],
) -> io::Result<()> {
    let value = libc::sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
    let (name, length) = (libc::SO_ATTACH_REUSEPORT_CBPF, size_of_val(&value) as libc::socklen_t);
    // SAFETY: `value` and the program outlive the call, which copies them.
    check(unsafe {
        libc::setsockopt(listener.as_raw_fd(), libc::SOL_SOCKET, name, (&raw const value).cast(), length)
    })
    .map(drop)
}

/// The result of a call that says -1 and sets errno.
pub(crate) fn check(result: libc::c_int) -> io::Result<libc::c_int> {
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(result)
}

/// Does the same as `check` for a call that returns a count.
pub(crate) fn check_count(result: isize) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}

/// The clock of the processor time that one thread has used. Other threads can read it.
pub(crate) struct ThreadClock(libc::clockid_t);

impl ThreadClock {
    /// Returns the clock of the calling thread.
    pub(crate) fn own() -> io::Result<ThreadClock> {
        let mut clock = 0;
        // SAFETY: `clock` is ours and outlives the call; the thread is this one.
        match unsafe { pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) } {
            0 => Ok(ThreadClock(clock)),
            error => Err(io::Error::from_raw_os_error(error)),
        }
    }

    /// Returns the time, or 0 if the thread has ended.
    pub(crate) fn read_ns(&self) -> u64 {
        let mut at = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: `at` is ours and outlives the call.
        unsafe { libc::clock_gettime(self.0, &mut at) };
        at.tv_sec as u64 * 1_000_000_000 + at.tv_nsec as u64
    }
}

unsafe extern "C" {
    /// POSIX has it, and the crate of libc has it not.
    fn pthread_getcpuclockid(thread: libc::pthread_t, clock: *mut libc::clockid_t) -> libc::c_int;
}

/// Advice about pages that does not change their contents.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Advice {
    Populate,
    SmallPages,
}

pub(crate) fn advise(start: *mut u8, length: usize, advice: Advice) -> io::Result<()> {
    let advice = match advice {
        Advice::Populate => mm::Advice::LinuxPopulateWrite,
        Advice::SmallPages => mm::Advice::LinuxNoHugepage,
    };
    // SAFETY: neither advice changes the contents of memory; a range that is not mapped is an error.
    Ok(unsafe { mm::madvise(start.cast(), length, advice) }?)
}

/// Memory straight from the kernel, zeroed, page aligned, unmapped when dropped.
pub(crate) struct Pages {
    start: *mut u8,
    length: usize,
}

// SAFETY: a `Pages` owns its mapping; nothing about it belongs to a thread.
unsafe impl Send for Pages {}

impl Pages {
    pub(crate) fn new(length: usize) -> io::Result<Pages> {
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: a new anonymous mapping at an address of the kernel's choice touches nothing that exists.
        let start = unsafe { mm::mmap_anonymous(std::ptr::null_mut(), length, access, MapFlags::PRIVATE) }?;
        Ok(Pages { start: start.cast(), length })
    }

    pub(crate) fn start(&self) -> *mut u8 {
        self.start
    }

    pub(crate) fn len(&self) -> usize {
        self.length
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        // SAFETY: the mapping is ours, and whoever borrowed from it borrowed from `self`.
        let _ = unsafe { mm::munmap(self.start.cast(), self.length) };
    }
}

/// Bytes that came from the peer of a TCP connection and bytes that it has confirmed.
pub(crate) fn tcp_bytes(fd: &impl AsRawFd) -> io::Result<Moved> {
    // The kernel's `tcp_info` as far as the two counters, which are its words 15 and 16. The structure only grows.
    let mut info = [0_u64; 17];
    let mut size = size_of_val(&info) as libc::socklen_t;
    // SAFETY: `info` is live, of the size that is given, and any bytes are valid in it.
    check(unsafe {
        libc::getsockopt(
            fd.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &mut size,
        )
    })?;
    Ok(Moved { received: info[16], sent: info[15] })
}

/// Takes over a descriptor that the kernel has just given us (an accept's result).
pub(crate) fn own_fd(fd: RawFd) -> OwnedFd {
    assert!(fd >= 0);
    // SAFETY: callers pass the result of an accept on their own ring, once; nobody else knows its number.
    unsafe { OwnedFd::from_raw_fd(fd) }
}

/// Returns what this process, this thread, or the children that have ended, used.
pub(crate) fn usage(who: libc::c_int) -> libc::rusage {
    // SAFETY: all zeroes is a valid rusage, it is live, and `who` is one of those that exist.
    unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(who, &mut usage);
        usage
    }
}

/// Forks; true in the child. For `daemonize` alone, which runs before there is any other thread.
pub(crate) fn fork() -> io::Result<bool> {
    // SAFETY: the caller has checked that this is the only thread, so the child is a whole copy.
    Ok(check(unsafe { libc::fork() })? == 0)
}

/// The process ends at once, without running anything at exit.
pub(crate) fn exit_now(code: i32) -> ! {
    // SAFETY: no pointers.
    unsafe { libc::_exit(code) }
}

fn signal_set(signals: &[i32]) -> libc::sigset_t {
    // SAFETY: sigemptyset initialises the set, sigaddset refuses numbers that are none.
    unsafe {
        let mut set = std::mem::zeroed();
        libc::sigemptyset(&mut set);
        for &signal in signals {
            libc::sigaddset(&mut set, signal);
        }
        set
    }
}

/// Holds these signals back from the calling thread and the threads that it will start.
pub(crate) fn block_signals(signals: &[i32]) -> io::Result<()> {
    mask_signals(libc::SIG_BLOCK, signals)
}

fn mask_signals(how: i32, signals: &[i32]) -> io::Result<()> {
    let set = signal_set(signals);
    // SAFETY: `set` is live; the old set is not wanted.
    match unsafe { libc::pthread_sigmask(how, &set, std::ptr::null_mut()) } {
        0 => Ok(()),
        errno => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Lets this signal end a wait of the calling thread, and do nothing else. Calls that can be restarted go on.
pub(crate) fn interrupt_by(signal: i32) -> io::Result<()> {
    extern "C" fn do_nothing(_: libc::c_int) {}
    // SAFETY: all zeros are a valid action with an empty mask, and the handler touches nothing.
    check(unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = do_nothing as extern "C" fn(libc::c_int) as libc::sighandler_t;
        action.sa_flags = libc::SA_RESTART;
        libc::sigaction(signal, &action, std::ptr::null_mut())
    })?;
    mask_signals(libc::SIG_UNBLOCK, &[signal])
}

/// A timer that sends a signal to the thread that has made it.
pub(crate) struct SignalTimer(libc::timer_t);

impl SignalTimer {
    pub(crate) fn new(signal: i32) -> io::Result<SignalTimer> {
        let mut timer = std::ptr::null_mut();
        // SAFETY: all zeros are a valid event. It and `timer` are live during the call.
        check(unsafe {
            let mut event: libc::sigevent = std::mem::zeroed();
            event.sigev_notify = libc::SIGEV_THREAD_ID;
            event.sigev_signo = signal;
            event.sigev_notify_thread_id = rustix::thread::gettid().as_raw_pid();
            libc::timer_create(libc::CLOCK_MONOTONIC, &mut event, &mut timer)
        })?;
        Ok(SignalTimer(timer))
    }

    /// Has the signal sent every `period`, the first time one period from now.
    pub(crate) fn restart(&self, period: Duration) {
        let period = libc::timespec { tv_sec: period.as_secs() as _, tv_nsec: period.subsec_nanos() as _ };
        let times = libc::itimerspec { it_interval: period, it_value: period };
        // SAFETY: the timer exists and `times` is live and valid, so the call cannot fail.
        unsafe { libc::timer_settime(self.0, 0, &times, std::ptr::null_mut()) };
    }
}

impl Drop for SignalTimer {
    fn drop(&mut self) {
        // SAFETY: the timer is ours, and is not used again.
        unsafe { libc::timer_delete(self.0) };
    }
}

/// Waits for one of these signals, which must be blocked.
pub(crate) fn wait_signal(signals: &[i32]) -> io::Result<i32> {
    let set = signal_set(signals);
    let mut signal = 0;
    // SAFETY: both are live.
    match unsafe { libc::sigwait(&set, &mut signal) } {
        0 => Ok(signal),
        errno => Err(io::Error::from_raw_os_error(errno)),
    }
}

pub(crate) fn ignore_signal(signal: i32) -> io::Result<()> {
    // SAFETY: ignoring needs no handler.
    if unsafe { libc::signal(signal, libc::SIG_IGN) } == libc::SIG_ERR {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
