//! Tests that an idle node does not count as waiting for a disk. The counters of iowait belong to the whole machine, so this
//! looks at the flags with which the node's threads sleep.

use ringslot_tests::server::Setup;
use ringslot_tests::{process, wait};
use std::fs;
use std::time::Duration;

const IO_URING_ENTER: &str = "426";
const IORING_ENTER_NO_IOWAIT: u64 = 1 << 7;

/// Returns the flags of each thread of a process that sleeps in `io_uring_enter`.
fn flags_of_sleeps(pid: u32) -> Vec<u64> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).expect("the server runs").flatten();
    let calls = threads.filter_map(|thread| fs::read_to_string(thread.path().join("syscall")).ok());
    let flags = |call: String| match call.split(" 0x").collect::<Vec<_>>()[..] {
        [IO_URING_ENTER, _, _, _, flags, ..] => u64::from_str_radix(flags, 16).ok(),
        _ => None,
    };
    calls.filter_map(flags).collect()
}

#[test]
fn the_cores_and_the_bus_sleep_without_iowait_on_io_uring_only() {
    let server = Setup::subject(2).with("cores", "2").cluster().start();
    let flags = wait::until_ok("both cores and the bus sleep", Duration::from_secs(60), || {
        <[u64; 3]>::try_from(flags_of_sleeps(server.pid())).map_err(|found| format!("{found:?}"))
    });
    let have_flag = flags.map(|flags| flags & IORING_ENTER_NO_IOWAIT != 0);
    // A distribution may have added the flag to an older kernel.
    let is_known = process::has_linux(6, 15) || have_flag.contains(&true);
    assert_eq!(have_flag, [is_known; 3]);
}
