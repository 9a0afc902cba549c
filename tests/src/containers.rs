//! Refuses io_uring to servers with a seccomp filter, as Docker, containerd and Kubernetes do by default.
//!
//! A filter belongs to a thread, and to all threads and processes that this thread starts later. It cannot be taken away.
//!
//! `RINGSLOT_TEST_ENGINE=epoll` runs any suite that way. Each test that asks for the subject then gets the filter, and each
//! server of a [`Setup`](crate::server::Setup) gets `io-engine epoll`. Nodes that a test starts in another way find the
//! filter, and take epoll by themselves. `make test` sets the variable where io_uring cannot be used, and then leaves out the
//! tests whose names end with `io_uring_only`.

use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
use std::cell::Cell;
use std::env;

/// The numbers of `io_uring_setup`, `io_uring_enter` and `io_uring_register`, which are the same on all processors.
const IO_URING_CALLS: [i64; 3] = [425, 426, 427];
/// The number of `sched_setaffinity`. arm64 and RISC-V have the same one.
const SET_AFFINITY: i64 = if cfg!(target_arch = "x86_64") { 203 } else { 122 };

/// What a filter does about a call.
#[derive(Clone, Copy, Debug)]
pub enum Refusal {
    /// The call fails with EPERM, as in Docker.
    Forbidden,
    /// The call fails with ENOSYS, as in Podman and gVisor.
    Absent,
    /// The process is killed, as by `SystemCallFilter` of systemd.
    Kill,
}

/// Returns whether this run of the suites is one with epoll.
pub fn suites_use_epoll() -> bool {
    match env::var("RINGSLOT_TEST_ENGINE").unwrap_or_default().as_str() {
        "" | "uring" => false,
        "epoll" => true,
        other => panic!("RINGSLOT_TEST_ENGINE={other}: neither uring nor epoll"),
    }
}

/// Runs `start` on a thread with a filter, so that the processes which it starts have the filter, too.
pub fn refusing_io_uring<T: Send>(refusal: Refusal, start: impl FnOnce() -> T + Send) -> T {
    on_filtered_thread(|| refuse_io_uring(refusal), start)
}

/// Does the same with a filter that lets `sched_setaffinity` fail.
pub fn refusing_affinity<T: Send>(start: impl FnOnce() -> T + Send) -> T {
    on_filtered_thread(|| refuse(&[SET_AFFINITY], Refusal::Forbidden), start)
}

fn on_filtered_thread<T: Send>(filter: impl FnOnce() + Send, start: impl FnOnce() -> T + Send) -> T {
    let filtered = || {
        filter();
        start()
    };
    std::thread::scope(|scope| scope.spawn(filtered).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// Gives the calling thread a filter in a run with epoll, unless it has one.
pub(crate) fn follow_the_run() {
    if suites_use_epoll() && !IS_FILTERED.get() {
        refuse_io_uring(Refusal::Forbidden);
    }
}

thread_local! {
    /// Of two filters that make a call fail, the later one gives the errno. So a test's own filter has to be the last.
    static IS_FILTERED: Cell<bool> = const { Cell::new(false) };
}

fn refuse_io_uring(refusal: Refusal) {
    refuse(&IO_URING_CALLS, refusal);
    IS_FILTERED.set(true);
}

fn refuse(calls: &[i64], refusal: Refusal) {
    let errno = |errno: rustix::io::Errno| SeccompAction::Errno(errno.raw_os_error() as u32);
    let action = match refusal {
        Refusal::Forbidden => errno(rustix::io::Errno::PERM),
        Refusal::Absent => errno(rustix::io::Errno::NOSYS),
        Refusal::Kill => SeccompAction::KillProcess,
    };
    let calls = calls.iter().map(|&call| (call, Vec::new())).collect();
    let processor = env::consts::ARCH.try_into().expect("seccompiler knows this processor");
    let filter =
        SeccompFilter::new(calls, SeccompAction::Allow, action, processor).and_then(BpfProgram::try_from);
    seccompiler::apply_filter(&filter.expect("the filter is valid")).expect("this kernel has seccomp");
}
