//! The memory that a server takes.

use ringslot_tests::client::Client;
use ringslot_tests::process::resident_bytes;
use ringslot_tests::program::Kind;
use ringslot_tests::replicas::count;
use ringslot_tests::server::Server;
use std::time::Duration;

/// Returns the server's resident bytes, with the changed pages of a child that it forked.
pub fn with_child(server: &Server, client: &mut Client) -> u64 {
    let copied = match server.program().kind {
        Kind::Redis => count(client, "persistence", "current_cow_size"),
        _ => 0,
    };
    resident_bytes(server.pid()) + copied
}

/// Returns the kernel's figure for the bytes of a server and its children together (PSS). A shared page counts once.
pub fn proportional(server: &Server) -> u64 {
    let kilobytes = |pid: u32| {
        let sums = std::fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).ok()?;
        sums.lines()
            .find_map(|line| line.strip_prefix("Pss:"))?
            .trim()
            .strip_suffix(" kB")?
            .parse::<u64>()
            .ok()
    };
    // In this order, a child that begins or ends meanwhile makes the sum too low, and never too high.
    let children = crate::machine::children(server.pid());
    [server.pid()].into_iter().chain(children).filter_map(kilobytes).sum::<u64>() * 1024
}

/// Returns the bytes that a server has allocated and touched. Unlike its resident bytes, they leave out the pages of its program.
pub fn anonymous(server: &Server) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", server.pid())).expect("the server lives");
    let kilobytes = |field: &str| {
        status
            .lines()
            .find_map(|line| line.strip_prefix(field)?.trim().strip_suffix(" kB")?.parse::<u64>().ok())
    };
    ["RssAnon:", "RssShmem:", "VmSwap:"].into_iter().filter_map(kilobytes).sum::<u64>() * 1024
}

/// Returns the server's resident bytes when they no longer change, or after five seconds.
pub fn settled(server: &Server) -> u64 {
    let mut now = resident_bytes(server.pid());
    for _ in 0..25 {
        std::thread::sleep(Duration::from_millis(200));
        let last = std::mem::replace(&mut now, resident_bytes(server.pid()));
        if now.abs_diff(last) < 64 << 10 {
            break;
        }
    }
    now
}
