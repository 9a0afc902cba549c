//! System calls that neither the standard library nor io-uring's crate has: one thin function each, with
//! nothing decided here. The only module, beside the rings, that may say `unsafe`.
#![allow(unsafe_code)]

use crate::data::Moved;
use std::ffi::CString;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

/// Lets two files of a file system change their names.
pub(crate) fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    let name = |path: &Path| CString::new(path.as_os_str().as_bytes()).map_err(io::Error::from);
    let (one, other) = (name(one)?, name(other)?);
    // SAFETY: both names end with a zero byte and live until the call returns.
    let result = unsafe {
        libc::syscall(
            libc::SYS_renameat2,
            libc::AT_FDCWD,
            one.as_ptr(),
            libc::AT_FDCWD,
            other.as_ptr(),
            libc::RENAME_EXCHANGE,
        )
    };
    match result {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Gives a name to an open file that has none (`O_TMPFILE`). Fails if the name is taken.
pub(crate) fn give_name(file: &std::fs::File, path: &Path) -> io::Result<()> {
    let open = CString::new(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
    let path = CString::new(path.as_os_str().as_bytes())?;
    let (here, follow) = (libc::AT_FDCWD, libc::AT_SYMLINK_FOLLOW);
    // SAFETY: both names end with a zero byte and live until the call returns.
    check(unsafe { libc::linkat(here, open.as_ptr(), here, path.as_ptr(), follow) }).map(drop)
}

/// Looks what can be read, without waiting. A negative descriptor is left out; after an error nothing can be read.
pub(crate) fn poll_at_once(files: &mut [libc::pollfd]) {
    // SAFETY: `files` is ours and outlives the call, which writes to as many as there are.
    unsafe { libc::poll(files.as_mut_ptr(), files.len() as libc::nfds_t, 0) };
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

pub(crate) fn clock_ns(clock: libc::clockid_t) -> u64 {
    let mut at = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `at` is ours and outlives the call. The clocks in use exist on every Linux, so it cannot fail.
    unsafe { libc::clock_gettime(clock, &mut at) };
    at.tv_sec as u64 * 1_000_000_000 + at.tv_nsec as u64
}

/// The clock of the processor time that this thread has used, for other threads to read.
pub(crate) fn own_clock() -> io::Result<libc::clockid_t> {
    let mut clock = 0;
    // SAFETY: `clock` is ours and outlives the call; the thread is this one.
    match unsafe { pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) } {
        0 => Ok(clock),
        error => Err(io::Error::from_raw_os_error(error)),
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
    HugePages,
}

pub(crate) fn advise(start: *mut u8, length: usize, advice: Advice) -> io::Result<()> {
    let advice = match advice {
        Advice::Populate => libc::MADV_POPULATE_WRITE,
        Advice::HugePages => libc::MADV_HUGEPAGE,
    };
    // SAFETY: neither advice changes the contents of memory; a range that is not mapped is an error.
    check(unsafe { libc::madvise(start.cast(), length, advice) }).map(drop)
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
        let (prot, flags) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: a new anonymous mapping at an address of the kernel's choice touches nothing that exists.
        let start = unsafe { libc::mmap(std::ptr::null_mut(), length, prot, flags, -1, 0) };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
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
        unsafe { libc::munmap(self.start.cast(), self.length) };
    }
}

pub(crate) fn set_option<T>(fd: &impl AsRawFd, level: i32, name: i32, value: T) -> io::Result<()> {
    let size = size_of::<T>() as libc::socklen_t;
    // SAFETY: the option value is live and its size is given.
    check(unsafe { libc::setsockopt(fd.as_raw_fd(), level, name, (&raw const value).cast(), size) }).map(drop)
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

fn socket(family: i32) -> io::Result<OwnedFd> {
    // SAFETY: no pointers; the descriptor that comes back is owned by nobody else.
    unsafe {
        let fd = check(libc::socket(family, libc::SOCK_STREAM | libc::SOCK_CLOEXEC, 0))?;
        Ok(OwnedFd::from_raw_fd(fd))
    }
}

/// A bound TCP socket. `prepare` sets options between making and binding it.
pub(crate) fn bind_tcp(
    addr: SocketAddr,
    prepare: impl FnOnce(&OwnedFd) -> io::Result<()>,
) -> io::Result<OwnedFd> {
    let family = if addr.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let fd = socket(family)?;
    if addr.is_ipv6() {
        // Else `::` would take the IPv4 port too, and a bind of both would fail.
        set_option(&fd, libc::IPPROTO_IPV6, libc::IPV6_V6ONLY, 1)?;
    }
    prepare(&fd)?;
    let (store, length) = sockaddr(addr);
    // SAFETY: `store` is a live sockaddr of at least `length` bytes.
    check(unsafe { libc::bind(fd.as_raw_fd(), (&raw const store).cast(), length) })?;
    Ok(fd)
}

/// A socket address as the kernel wants it, with its length.
pub(crate) fn sockaddr(addr: SocketAddr) -> (libc::sockaddr_storage, libc::socklen_t) {
    // SAFETY: all zeroes is a valid sockaddr_storage.
    let mut store: libc::sockaddr_storage = unsafe { std::mem::zeroed() };
    let length = match addr {
        SocketAddr::V4(v4) => {
            let sin = libc::sockaddr_in {
                sin_family: libc::AF_INET as libc::sa_family_t,
                sin_port: v4.port().to_be(),
                sin_addr: libc::in_addr { s_addr: u32::from_ne_bytes(v4.ip().octets()) },
                sin_zero: [0; 8],
            };
            // SAFETY: a storage is made to hold any address, and is aligned for each.
            unsafe { (&raw mut store).cast::<libc::sockaddr_in>().write(sin) };
            size_of::<libc::sockaddr_in>()
        }
        SocketAddr::V6(v6) => {
            let sin6 = libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: v6.port().to_be(),
                sin6_flowinfo: v6.flowinfo(),
                sin6_addr: libc::in6_addr { s6_addr: v6.ip().octets() },
                sin6_scope_id: v6.scope_id(),
            };
            // SAFETY: as above.
            unsafe { (&raw mut store).cast::<libc::sockaddr_in6>().write(sin6) };
            size_of::<libc::sockaddr_in6>()
        }
    };
    (store, length as libc::socklen_t)
}

/// Ends a listening socket's listening at once, whoever else holds it or waits for it.
pub(crate) fn stop_listening(fd: &impl AsRawFd) -> io::Result<()> {
    // SAFETY: no pointers.
    check(unsafe { libc::shutdown(fd.as_raw_fd(), libc::SHUT_RDWR) }).map(drop)
}

/// Ends the stream that a socket sends.
pub(crate) fn stop_sending(fd: &impl AsRawFd) -> io::Result<()> {
    // SAFETY: no pointers.
    check(unsafe { libc::shutdown(fd.as_raw_fd(), libc::SHUT_WR) }).map(drop)
}

/// Listens, with so many connections that may wait; a socket that listens already gets the new number.
pub(crate) fn listen(fd: &impl AsRawFd, backlog: i32) -> io::Result<()> {
    // SAFETY: no pointers.
    check(unsafe { libc::listen(fd.as_raw_fd(), backlog) }).map(drop)
}

pub(crate) fn eventfd() -> io::Result<OwnedFd> {
    // SAFETY: no pointers; the descriptor is new.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::eventfd(0, libc::EFD_CLOEXEC | libc::EFD_NONBLOCK))?)) }
}

pub(crate) fn epoll() -> io::Result<OwnedFd> {
    // SAFETY: no pointers; the descriptor is new.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::epoll_create1(libc::EPOLL_CLOEXEC))?)) }
}

/// Adds, changes or removes the watch of a descriptor. Its events will carry `token`.
pub(crate) fn epoll_control(
    epoll: &OwnedFd,
    operation: i32,
    fd: RawFd,
    events: i32,
    token: u64,
) -> io::Result<()> {
    let mut event = libc::epoll_event { events: events as u32, u64: token };
    // SAFETY: `event` is live.
    check(unsafe { libc::epoll_ctl(epoll.as_raw_fd(), operation, fd, &mut event) }).map(drop)
}

/// Waits for events, without end if the timeout is negative. Returns how many of `events` it has filled.
pub(crate) fn epoll_wait(
    epoll: &OwnedFd,
    events: &mut [libc::epoll_event],
    timeout_ms: i32,
) -> io::Result<usize> {
    // SAFETY: `events` is ours and outlives the call, which writes to as many as there are at most.
    let count =
        unsafe { libc::epoll_wait(epoll.as_raw_fd(), events.as_mut_ptr(), events.len() as i32, timeout_ms) };
    check_count(count as isize)
}

/// Makes a timer of the monotonic clock, which is readable when it has expired.
pub(crate) fn timer() -> io::Result<OwnedFd> {
    let flags = libc::TFD_CLOEXEC | libc::TFD_NONBLOCK;
    // SAFETY: no pointers; the descriptor is new.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::timerfd_create(libc::CLOCK_MONOTONIC, flags))?)) }
}

/// Lets a timer expire once, at a time of its clock that is not 0.
pub(crate) fn set_timer(timer: &OwnedFd, at_us: u64) -> io::Result<()> {
    let time =
        |us: u64| libc::timespec { tv_sec: (us / 1_000_000) as _, tv_nsec: (us % 1_000_000 * 1_000) as _ };
    let value = libc::itimerspec { it_interval: time(0), it_value: time(at_us) };
    // SAFETY: `value` is live; the old value is not wanted.
    check(unsafe {
        libc::timerfd_settime(timer.as_raw_fd(), libc::TFD_TIMER_ABSTIME, &value, std::ptr::null_mut())
    })
    .map(drop)
}

/// Sets by how much the kernel may lengthen the sleeps of the calling thread.
pub(crate) fn set_timer_slack(ns: u64) -> io::Result<()> {
    // SAFETY: no pointers.
    check(unsafe { libc::prctl(libc::PR_SET_TIMERSLACK, ns as libc::c_ulong) }).map(drop)
}

pub(crate) fn set_nonblocking(fd: &OwnedFd) -> io::Result<()> {
    let on: libc::c_int = 1;
    // SAFETY: this request reads one int, which is live.
    check(unsafe { libc::ioctl(fd.as_raw_fd(), libc::FIONBIO, &raw const on) }).map(drop)
}

/// Takes a connection from a listener. The new socket is in blocking mode, whatever the listener's is.
pub(crate) fn accept(listener: &OwnedFd) -> io::Result<OwnedFd> {
    let (address, length) = (std::ptr::null_mut(), std::ptr::null_mut());
    // SAFETY: the address is not wanted; the descriptor is new.
    unsafe {
        Ok(OwnedFd::from_raw_fd(check(libc::accept4(
            listener.as_raw_fd(),
            address,
            length,
            libc::SOCK_CLOEXEC,
        ))?))
    }
}

/// Reads what a socket has, without waiting.
pub(crate) fn receive(socket: &OwnedFd, buffer: &mut [u8]) -> io::Result<usize> {
    // SAFETY: `buffer` is ours and outlives the call, which writes to its length at most.
    check_count(unsafe {
        libc::recv(socket.as_raw_fd(), buffer.as_mut_ptr().cast(), buffer.len(), libc::MSG_DONTWAIT)
    })
}

/// Sends as much as a socket takes without waiting.
pub(crate) fn send(socket: &OwnedFd, bytes: &[u8]) -> io::Result<usize> {
    let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
    // SAFETY: `bytes` outlive the call, which reads their length at most.
    check_count(unsafe { libc::send(socket.as_raw_fd(), bytes.as_ptr().cast(), bytes.len(), flags) })
}

/// Returns a second descriptor of a file.
pub(crate) fn duplicate(fd: &impl AsRawFd) -> io::Result<OwnedFd> {
    // SAFETY: no pointers; the descriptor is new.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::fcntl(fd.as_raw_fd(), libc::F_DUPFD_CLOEXEC, 0))?)) }
}

/// Makes a file that is in memory only.
pub(crate) fn memory_file() -> io::Result<OwnedFd> {
    // SAFETY: the name ends with a zero byte; the descriptor is new.
    unsafe { Ok(OwnedFd::from_raw_fd(check(libc::memfd_create(c"ringslot".as_ptr(), libc::MFD_CLOEXEC))?)) }
}

/// Takes over a descriptor that the kernel has just given us (an accept's result).
pub(crate) fn own_fd(fd: RawFd) -> OwnedFd {
    assert!(fd >= 0);
    // SAFETY: callers pass the result of an accept on their own ring, once; nobody else knows its number.
    unsafe { OwnedFd::from_raw_fd(fd) }
}

fn cpu_set(cpus: &[usize]) -> libc::cpu_set_t {
    // SAFETY: all zeroes is the empty set; CPU_SET ignores what is beyond the set's size.
    unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        for &cpu in cpus.iter().filter(|cpu| **cpu < libc::CPU_SETSIZE as usize) {
            libc::CPU_SET(cpu, &mut set);
        }
        set
    }
}

/// Binds the calling thread to these processors.
pub(crate) fn set_affinity(cpus: &[usize]) -> io::Result<()> {
    let set = cpu_set(cpus);
    // SAFETY: `set` is a live set of the given size; 0 means the calling thread.
    check(unsafe { libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &set) }).map(drop)
}

/// The processors that the calling thread may run on.
pub(crate) fn affinity() -> io::Result<Vec<usize>> {
    let mut set = cpu_set(&[]);
    // SAFETY: `set` is live and of the given size.
    check(unsafe { libc::sched_getaffinity(0, size_of::<libc::cpu_set_t>(), &mut set) })?;
    // SAFETY: CPU_ISSET reads within the set for these numbers.
    Ok((0..libc::CPU_SETSIZE as usize).filter(|&cpu| unsafe { libc::CPU_ISSET(cpu, &set) }).collect())
}

/// Soft and hard value of a limit.
pub(crate) fn limit(resource: libc::__rlimit_resource_t) -> io::Result<(u64, u64)> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is live.
    check(unsafe { libc::getrlimit(resource, &mut limit) })?;
    Ok((limit.rlim_cur, limit.rlim_max))
}

pub(crate) fn set_limit(resource: libc::__rlimit_resource_t, soft: u64, hard: u64) -> io::Result<()> {
    let limit = libc::rlimit { rlim_cur: soft, rlim_max: hard };
    // SAFETY: `limit` is live.
    check(unsafe { libc::setrlimit(resource, &limit) }).map(drop)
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

pub(crate) fn page_size() -> usize {
    // SAFETY: no pointers.
    unsafe { libc::sysconf(libc::_SC_PAGESIZE) as usize }
}

/// An advisory lock on an open file, of the whole file. Fails at once where another holds it.
pub(crate) fn lock_exclusive(fd: &impl AsRawFd) -> io::Result<()> {
    // SAFETY: no pointers.
    check(unsafe { libc::flock(fd.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB) }).map(drop)
}

/// Forks; true in the child. For `daemonize` alone, which runs before there is any other thread.
pub(crate) fn fork() -> io::Result<bool> {
    // SAFETY: the caller has checked that this is the only thread, so the child is a whole copy.
    Ok(check(unsafe { libc::fork() })? == 0)
}

/// A new session, without a terminal.
pub(crate) fn new_session() -> io::Result<()> {
    // SAFETY: no pointers.
    check(unsafe { libc::setsid() }).map(drop)
}

/// Makes descriptor `to` mean what `from` does.
pub(crate) fn duplicate_onto(from: &impl AsRawFd, to: RawFd) -> io::Result<()> {
    // SAFETY: no pointers; the callers replace standard input, output and error only.
    check(unsafe { libc::dup2(from.as_raw_fd(), to) }).map(drop)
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
            event.sigev_notify_thread_id = libc::syscall(libc::SYS_gettid) as _;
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

/// Asks the peer whether it lives after so many seconds of silence, and gives up after three questions a
/// third of that apart. 0 never asks.
pub(crate) fn keepalive(fd: &impl AsRawFd, seconds: u32) -> io::Result<()> {
    if seconds == 0 {
        return set_option(fd, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 0);
    }
    let seconds = seconds.min(i16::MAX as u32) as i32;
    set_option(fd, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1)?;
    set_option(fd, libc::IPPROTO_TCP, libc::TCP_KEEPIDLE, seconds)?;
    set_option(fd, libc::IPPROTO_TCP, libc::TCP_KEEPINTVL, (seconds / 3).max(1))?;
    set_option(fd, libc::IPPROTO_TCP, libc::TCP_KEEPCNT, 3)
}

/// Has the last close of a TCP socket send a reset instead of a FIN.
pub(crate) fn reset_at_close(fd: &impl AsRawFd) -> io::Result<()> {
    set_option(fd, libc::SOL_SOCKET, libc::SO_LINGER, libc::linger { l_onoff: 1, l_linger: 0 })
}

/// Has a TCP socket take no more while so many bytes are unsent. Bytes in flight do not count.
pub(crate) fn limit_unsent(fd: &impl AsRawFd, bytes: u32) -> io::Result<()> {
    set_option(fd, libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, bytes)
}

pub(crate) fn is_root() -> bool {
    // SAFETY: no pointers.
    unsafe { libc::geteuid() == 0 }
}
