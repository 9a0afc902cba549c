//! Timers of the kernel that epoll can watch. They are exact to the microsecond, which the timeout of epoll is not.

use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create, timerfd_settime,
};
use std::io;
use std::os::fd::OwnedFd;

/// Makes a timer of the monotonic clock, which is readable when it has expired.
pub(crate) fn new() -> io::Result<OwnedFd> {
    Ok(timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC | TimerfdFlags::NONBLOCK)?)
}

/// Lets a timer expire once, at a time of its clock that is not 0.
pub(crate) fn set(timer: &OwnedFd, at_us: u64) -> io::Result<()> {
    let at = Timespec { tv_sec: (at_us / 1_000_000) as _, tv_nsec: (at_us % 1_000_000 * 1_000) as _ };
    let once = Itimerspec { it_interval: Timespec::default(), it_value: at };
    timerfd_settime(timer, TimerfdTimerFlags::ABSTIME, &once)?;
    Ok(())
}
