//! Makes the system calls of the io-uring crate, so that glommio's sleep does not count as iowait.
//!
//! Linux counts a thread that sleeps in `io_uring_enter` as waiting for a disk, unless the call has the flag
//! IORING_ENTER_NO_IOWAIT. The data cores pass it. glommio has no setting for it, so the thread of an idle cluster bus would
//! keep one processor at 100 % iowait.
//!
//! With its feature `direct-syscall`, the io-uring crate leaves its three system calls to a package named `sc`. This is that
//! package in our build. It passes each call on, and adds the flag if the kernel knows it. Delete it when glommio does that.
//!
//! Each function returns the kernel's result, in which an error is the negative errno.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

const IORING_FEAT_NO_IOWAIT: u32 = 1 << 17;
const IORING_ENTER_NO_IOWAIT: usize = 1 << 7;
/// The index of `features` among the 32-bit fields with which `io_uring_params` begins.
const FEATURES: usize = 5;

/// Whether the kernel knows the flag, as Linux 6.15 does. An older one would refuse the whole call.
static HAS_NO_IOWAIT: AtomicBool = AtomicBool::new(false);

/// Calls `io_uring_setup`, and notes whether the kernel knows the flag.
///
/// # Safety
/// The arguments are valid for the system call `number`.
pub unsafe fn syscall2(number: usize, entries: usize, params: usize) -> isize {
    // SAFETY: passed on to our caller.
    let result = or_errno(unsafe { libc::syscall(number as _, entries, params) });
    if number == libc::SYS_io_uring_setup as usize && result >= 0 {
        // SAFETY: `params` is the address of the `io_uring_params` that the kernel has just filled.
        let features = unsafe { std::ptr::with_exposed_provenance::<u32>(params).add(FEATURES).read() };
        HAS_NO_IOWAIT.store(features & IORING_FEAT_NO_IOWAIT != 0, Ordering::Relaxed);
    }
    result
}

/// Calls `io_uring_register`.
///
/// # Safety
/// The arguments are valid for the system call `number`.
pub unsafe fn syscall4(number: usize, ring: usize, opcode: usize, argument: usize, count: usize) -> isize {
    // SAFETY: passed on to our caller.
    or_errno(unsafe { libc::syscall(number as _, ring, opcode, argument, count) })
}

/// Calls `io_uring_enter`, with the flag if the kernel knows it.
///
/// # Safety
/// The arguments are valid for the system call `number`.
pub unsafe fn syscall6(
    number: usize,
    ring: usize,
    to_submit: usize,
    to_await: usize,
    mut flags: usize,
    argument: usize,
    size: usize,
) -> isize {
    if number == libc::SYS_io_uring_enter as usize && HAS_NO_IOWAIT.load(Ordering::Relaxed) {
        flags |= IORING_ENTER_NO_IOWAIT;
    }
    // SAFETY: passed on to our caller. The flag changes only how the kernel accounts for the sleep.
    or_errno(unsafe { libc::syscall(number as _, ring, to_submit, to_await, flags, argument, size) })
}

fn or_errno(result: libc::c_long) -> isize {
    match result {
        0.. => result as isize,
        _ => -(io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO) as isize),
    }
}
