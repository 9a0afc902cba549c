//! The time. Only `runtime` and `server` read it; everyone else gets it as an argument.

use crate::simulated;
use rustix::time::{ClockId, clock_gettime};

/// One reading of both clocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Now {
    /// Microseconds on a clock that never goes back (since the machine started). For deadlines and measuring.
    pub mono_us: u64,
    /// Milliseconds since 1970, as the machine's clock has it. For expiry times.
    pub unix_ms: u64,
}

/// Reads both clocks (two calls into the vDSO, no system call).
pub fn now() -> Now {
    Now { mono_us: mono_us(), unix_ms: unix_ms() }
}

/// Returns a clock that measures short times without a call into the system, where the processor allows that. On a simulated
/// host it stands still. The first call takes some milliseconds, in which the clock is compared with the system's.
pub fn stopwatch() -> quanta::Clock {
    match simulated::here() {
        None => quanta::Clock::new(),
        Some(_) => quanta::Clock::mock().0,
    }
}

/// Milliseconds since 1970.
pub fn unix_ms() -> u64 {
    unix_us() / 1_000
}

/// Microseconds since 1970.
pub fn unix_us() -> u64 {
    match simulated::here() {
        None => read_us(ClockId::Realtime),
        Some(here) => here.unix_us(),
    }
}

/// Microseconds on the clock that never goes back.
pub fn mono_us() -> u64 {
    match simulated::here() {
        None => read_us(ClockId::Monotonic),
        Some(here) => here.mono_us(),
    }
}

/// Microseconds on a clock that never goes back, and that goes on while the machine is suspended. For leases.
pub fn boot_us() -> u64 {
    match simulated::here() {
        None => read_us(ClockId::Boottime),
        Some(here) => here.mono_us(),
    }
}

/// Returns the CPU time of the calling thread on the real machine, in nanoseconds. This takes a system call.
pub fn thread_cpu_ns() -> u64 {
    read_ns(ClockId::ThreadCPUTime)
}

/// Reads a clock of the real machine, in microseconds.
pub(crate) fn read_us(clock: ClockId) -> u64 {
    read_ns(clock) / 1_000
}

fn read_ns(clock: ClockId) -> u64 {
    let at = clock_gettime(clock);
    at.tv_sec as u64 * 1_000_000_000 + at.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_move_forward_and_agree_with_std() {
        let (a, b) = (mono_us(), mono_us());
        assert!(a > 0 && b >= a);
        let std_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64;
        assert!(unix_ms().abs_diff(std_ms) < 5_000);
    }
}
